//! The commands that maintain a store: `compact` and `new-identity`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use clap::{Args, Subcommand};
use hyper::{Method, StatusCode};
use sync_daemon::{Freed, StartError};
use sync_daemon_services::freeing::Compacted;

use super::SUCCESS;
use super::backup::progress::count;
use super::client::Client;
use crate::output::{self, outln};

/// How long a daemon that has answered at all may take to compact its store.
const COMPACT_TIMEOUT: Duration = Duration::from_hours(24);
/// How many of the kept documents are named for each reason.
const NAMES_SHOWN: usize = 10;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Give the space of deleted documents back to the file system
    Compact(CompactArgs),
    /// Make a copied data directory count as a disk of its own
    NewIdentity(NewIdentityArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon compact
  sync-daemon compact --free
  sync-daemon compact --data-dir /var/lib/sync-daemon

A running daemon keeps serving meanwhile, and needs room for a copy of the remaining documents. It also compacts \
its store by itself when about a third of it is free. If it checks tokens, this needs one made with --admin.

Without room for a copy, --data-dir compacts within the store's file. That usually needs less room, but it can fail \
on a full disk too.")]
pub(super) struct CompactArgs {
    /// Compact the store of a stopped daemon, instead of asking a running one
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Also remove the documents outside the daemon's --only, if a linked daemon has stored all their edits
    #[arg(long, conflicts_with = "data_dir")]
    free: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sync-daemon new-identity --data-dir /var/lib/sync-daemon

Run this on the copy, while its daemon is stopped. The documents stay, but the copy forgets the other daemons. \
The rights of bounded counters stay with the original. A directory that was only moved must keep its identity.")]
pub(super) struct NewIdentityArgs {
    /// The copied data directory
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Compact(args) => compact(args).await,
        Command::NewIdentity(args) => new_identity(&args.data_dir),
    }
}

async fn compact(args: CompactArgs) -> anyhow::Result<u8> {
    let compacted = match &args.data_dir {
        Some(dir) => {
            refuse_url(dir, "the daemons compact a PostgreSQL store by themselves")?;
            let result = sync_daemon::internal::compact_store(dir).await;
            let sizes = result
                .map_err(|error| explain(error, dir, "stop it, or use --to ADDRESS instead of --data-dir"))?;
            Compacted { sizes, not_carried: None, freed: None }
        }
        None if args.free => ask_daemon(&args.client, "/v1/compact?free=true").await?,
        None => ask_daemon(&args.client, "/v1/compact").await?,
    };
    if args.json {
        output::json(&compacted)?;
        return Ok(SUCCESS);
    }
    let Compacted { sizes, not_carried, freed } = compacted;
    let [before, after] =
        [sizes.bytes_before, sizes.bytes_after].map(|bytes| bytes as f64 / f64::from(1 << 20));
    outln!("compacted the store from {before:.1} MiB to {after:.1} MiB")?;
    if let Some(freed) = freed {
        print_freed(&freed)?;
    } else if let Some(number) = not_carried {
        let documents = count(number as u64, "document");
        outln!(
            "kept {documents} outside --only; `sync-daemon compact --free` frees what another daemon has"
        )?;
    }
    Ok(SUCCESS)
}

fn print_freed(freed: &Freed) -> anyhow::Result<()> {
    outln!("freed {}", count(freed.documents as u64, "document"))?;
    for kept in &freed.kept {
        outln!("kept {}: {}", count(kept.documents as u64, "document"), kept.reason)?;
        for name in kept.names.iter().take(NAMES_SHOWN) {
            outln!("  {name}")?;
        }
        if kept.documents > NAMES_SHOWN {
            outln!("  and {} more", kept.documents - NAMES_SHOWN)?;
        }
    }
    Ok(())
}

async fn ask_daemon(client: &Client, path: &str) -> anyhow::Result<Compacted> {
    // `--timeout` is for reaching the daemon. The work itself takes as long as the store is large.
    client.request(Method::GET, "/healthz", client.timeout()).await?;
    let (status, body) = client.request(Method::POST, path, COMPACT_TIMEOUT).await?;
    if status == StatusCode::GATEWAY_TIMEOUT {
        bail!("a proxy has stopped waiting; the daemon continues, and logs when it has compacted the store");
    }
    if status == StatusCode::INSUFFICIENT_STORAGE {
        bail!("{}", output::escape(body.trim()));
    }
    if !status.is_success() {
        return Err(client.refused(status, &body));
    }
    serde_json::from_str(&body)
        .with_context(|| format!("unexpected response from {}; is it a sync-daemon?", client.address()))
}

fn new_identity(dir: &Path) -> anyhow::Result<u8> {
    refuse_url(dir, "to copy a PostgreSQL store with a new identity, use `backup` and `restore`")?;
    let (old, new) =
        sync_daemon::internal::renew_store_id(dir).map_err(|error| explain(error, dir, "stop it first"))?;
    outln!("the store in {} now has the id {new:016x} instead of {old:016x}", dir.display())?;
    if sync_daemon::internal::forget_devices(dir).context("cannot remove the device key")? {
        outln!("its device key and its pairings are removed too, so pair it again")?;
    }
    if sync_daemon::internal::forget_peers(dir).context("cannot remove the list of members")? {
        outln!(
            "it has forgotten its members and its added peers, and joins nothing until it is given a peer"
        )?;
    }
    Ok(SUCCESS)
}

/// Refuses the URL of a database in the place of a directory, without quoting its password.
pub(super) fn refuse_url(dir: &Path, advice: &str) -> anyhow::Result<()> {
    let text = dir.to_string_lossy().trim_start().to_ascii_lowercase();
    if text.starts_with("postgres://") || text.starts_with("postgresql://") {
        bail!("--data-dir takes a directory, not the URL of a database; {advice}");
    }
    Ok(())
}

/// Adds `advice` to the error for a directory on which a daemon is running.
fn explain(error: StartError, dir: &Path, advice: &str) -> anyhow::Error {
    match error {
        StartError::InUse { .. } => anyhow!("a daemon is running on {}; {advice}", dir.display()),
        error => error.into(),
    }
}
