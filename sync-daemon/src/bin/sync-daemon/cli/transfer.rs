//! The `import` and `export` commands, which move documents between files and a running daemon.
//!
//! An import reads a [`source`], [validates](validate) each document, and sends it through the [`pool`] of
//! connections. An export fetches documents through the same pool. [`file_name`] maps names to paths and back.

mod automerge_id;
mod collisions;
mod dump;
mod export;
mod file_name;
mod format;
mod import;
mod pool;
mod report;
mod source;
mod validate;

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Import documents from automerge-repo, Hocuspocus, or a folder of files
    Import(import::ImportArgs),
    /// Write documents to a folder, as native files or JSON
    Export(export::ExportArgs),
}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Import(args) => import::run(args).await,
        Command::Export(args) => export::run(args).await,
    }
}
