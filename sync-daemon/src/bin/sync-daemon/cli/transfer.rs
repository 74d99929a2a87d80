//! The `import` and `export` commands.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(super) enum Command {}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {}
}
