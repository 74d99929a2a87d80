//! The `import` and `export` commands of a build without the feature `transfer`, which only say that they are missing.

use std::ffi::OsString;

use clap::{Args, Subcommand};

use crate::features::LeftOut;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Not in this build
    #[command(hide = true)]
    Import(Ignored),
    /// Not in this build
    #[command(hide = true)]
    Export(Ignored),
}

#[derive(Debug, Args)]
pub(super) struct Ignored {
    #[arg(hide = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

pub(super) async fn run(_: Command) -> anyhow::Result<u8> {
    Err(LeftOut("transfer").into())
}
