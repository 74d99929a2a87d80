//! The `backup`, `restore` and `verify` commands.

mod input;
pub(super) mod progress;
mod save;

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use sync_daemon::backup::{self, Incomplete, RestoreError, Summary};

use super::SUCCESS;
use super::client::Client;
use crate::output::{errln, outln};
use progress::{Progress, count, date, size};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Save all documents of a running daemon to a file
    Backup(BackupArgs),
    /// Create a data directory from a backup
    Restore(RestoreArgs),
    /// Check a data directory or a backup for damage, without changing it
    Verify(VerifyArgs),
}

#[derive(Debug, Args)]
pub(super) struct BackupArgs {
    /// File to write, or - for standard output. An existing file is replaced only by a complete backup
    file: PathBuf,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
#[command(after_help = "To return one document to a saved version, use `sync-daemon versions restore`.")]
pub(super) struct RestoreArgs {
    /// The backup, or - for standard input
    file: PathBuf,
    /// Directory to create the store in. It must not hold a store already
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Restore a backup even if it lacks documents that were damaged on the daemon
    #[arg(long)]
    allow_incomplete: bool,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(super) struct VerifyArgs {
    /// Data directory to check. Its daemon must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Backup to check, or - for standard input
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Backup(BackupArgs { file, client }) => save::backup(&client, &file).await?,
        Command::Restore(args) => restore(args).await?,
        Command::Verify(VerifyArgs { data_dir: Some(dir), .. }) => verify_store(dir).await?,
        Command::Verify(VerifyArgs { backup, .. }) => verify_backup(&backup.unwrap_or_default()).await?,
    }
    Ok(SUCCESS)
}

async fn restore(RestoreArgs { file, data_dir, allow_incomplete }: RestoreArgs) -> anyhow::Result<()> {
    let incomplete = if allow_incomplete { Incomplete::Allow } else { Incomplete::Refuse };
    let dir = data_dir.clone();
    let restored = input::consume(input::open(&file)?, move |input| {
        let mut progress = Progress::new("restoring");
        backup::restore(input, &dir, incomplete, |summary| progress.show_backup(summary))
    });
    let summary = match restored.await? {
        Err(RestoreError::Incomplete(missing)) => {
            list_missing(&missing);
            bail!(
                "nothing was restored, because the backup is incomplete; to restore the other documents, add \
                 --allow-incomplete"
            );
        }
        restored => restored.with_context(|| format!("cannot restore {}", input::name(&file)))?,
    };
    list_missing(&summary.missing);
    Ok(outln!("restored {} into {}", describe(&summary), data_dir.display())?)
}

async fn verify_backup(file: &Path) -> anyhow::Result<()> {
    let checked = input::consume(input::open(file)?, |input| {
        let mut progress = Progress::new("checking");
        backup::check(input, |summary| progress.show_backup(summary))
    });
    let name = input::name(file);
    let summary = checked.await?.with_context(|| format!("{name} is not a usable backup"))?;
    if !summary.missing.is_empty() {
        list_missing(&summary.missing);
        bail!("{name} is incomplete; `restore --allow-incomplete` restores the rest: {}", describe(&summary));
    }
    Ok(outln!("{name} is intact: {}", describe(&summary))?)
}

async fn verify_store(dir: PathBuf) -> anyhow::Result<()> {
    let name = dir.display().to_string();
    let checked = tokio::task::spawn_blocking(move || {
        let mut progress = Progress::new("checking");
        backup::verify_store(&dir, |found| {
            progress.show(found.documents + found.deleted, found.estimated, None)
        })
    });
    let mut found = checked.await?.with_context(|| format!("cannot verify {name}"))?;
    let intact = format!("{} and {}", count(found.documents, "document"), count(found.deleted, "tombstone"));
    if found.problems.is_empty() {
        return Ok(outln!("{name} is intact: {intact}")?);
    }
    found.problems.sort_by_key(|problem| problem.remedy);
    for alike in found.problems.chunk_by(|a, b| a.remedy == b.remedy) {
        for problem in alike {
            outln!("damaged: {}", problem.what)?;
        }
        if let Some(problem) = alike.first() {
            outln!("what to do: {}", problem.remedy)?;
        }
    }
    bail!("{name} is damaged; {intact} can be read, and nothing was changed")
}

fn list_missing(missing: &[String]) {
    for line in missing {
        errln!("MISSING from the backup: {line}");
    }
}

/// What a backup has, and where and when it was taken.
fn describe(summary: &Summary) -> String {
    let versions = (summary.versions > 0).then(|| format!(", {}", count(summary.versions, "version")));
    format!(
        "{}{} and {} ({}, taken from {} on {})",
        count(summary.documents, "document"),
        versions.unwrap_or_default(),
        count(summary.deleted, "tombstone"),
        size(summary.bytes),
        summary.daemon,
        date(summary.started_ms),
    )
}
