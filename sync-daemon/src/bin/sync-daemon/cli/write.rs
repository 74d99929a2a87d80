//! Runs a command that writes, and reports its outcome.
//!
//! The daemon is asked to run the command itself. If that request cannot get through, as with a proxy that passes only
//! WebSocket, the command runs on a temporary replica, which has to download the document and adds a writer to it.

mod keyed;

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use crdt::sync::DocId;
use sync_daemon::WriteConcern;
use sync_daemon::internal::command::{self, Command, CommandOutcome, CommandReply};
use sync_daemon::internal::http::encode_percent;

use super::SUCCESS;
use super::client::{Client, Refused};
use super::remote::RemoteCommand;
use super::session::Session;
use crate::output::{self, escape, outln};

const UNCERTAIN: &str = "it may or may not have been saved";

/// The options of the commands that write.
#[derive(Clone, Debug, Args)]
pub(super) struct WriteArgs {
    /// Wait until this many daemons have the write on disk: a number, majority or all. The last two require a
    /// daemon that runs with --cluster-size
    #[arg(long, value_name = "N", default_value = "1", value_parser = parse_write_concern)]
    disks: WriteConcern,
    #[command(flatten)]
    fence: FenceArgs,
    #[command(flatten)]
    client: Client,
}

/// The options that make a write depend on a lease.
#[derive(Clone, Debug, Args)]
pub(super) struct FenceArgs {
    /// Write only while this lease is held under the number in --fence. `lock` sets both for its command
    #[arg(long, value_name = "NAME", env = "SYNC_LEASE", requires = "fence")]
    lease: Option<String>,
    /// The fencing number of --lease
    #[arg(long, value_name = "N", env = "SYNC_FENCE", requires = "lease")]
    fence: Option<u64>,
}

impl FenceArgs {
    /// The query parameters that fence a write.
    pub(super) fn query(&self) -> Option<String> {
        Some(format!("lease={}&fence={}", encode_percent(self.lease.as_ref()?), self.fence?))
    }
}

fn parse_write_concern(text: &str) -> Result<WriteConcern, String> {
    command::parse_disks(text).map_err(|valid| format!("expected {valid}"))
}

/// A write was sent, and may be saved or become durable later. This error has its own exit code, because
/// repeating the command could apply the write twice.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unconfirmed(String);

/// Where a write goes: a document, a daemon, and the number of daemons that must have it on disk.
pub(super) struct Destination {
    doc: DocId,
    client: Client,
    disks: usize,
    /// The query parameters that fence the write.
    fence: Option<String>,
}

impl Destination {
    /// A destination for a [`Command`], which cannot edit Yjs and automerge documents.
    pub(super) async fn new(doc: &str, args: WriteArgs) -> anyhow::Result<Self> {
        let doc: DocId = doc.parse()?;
        command::check_name(&doc)?;
        Destination::of_any_kind(doc, args).await
    }

    pub(super) async fn of_any_kind(
        doc: DocId,
        WriteArgs { disks, fence, client }: WriteArgs,
    ) -> anyhow::Result<Self> {
        let disks = match disks {
            WriteConcern::N(disks) => disks,
            quorum => {
                let cluster_size = client.cluster_size().await?;
                let Some(WriteConcern::N(disks)) = cluster_size.map(|size| quorum.in_cluster(size)) else {
                    bail!(
                        "the daemon does not know the cluster size: pass a number to --disks, \
                         or start the daemon with --cluster-size"
                    )
                };
                disks
            }
        };
        Ok(Destination { doc, client, disks, fence: fence.query() })
    }

    /// Runs a command, waits until enough daemons have its write on disk, and prints the outcome.
    pub(super) async fn run(&self, command: Command) -> anyhow::Result<u8> {
        let started = Instant::now();
        let remote = RemoteCommand::new(&self.client, &self.doc, self.disks, self.fence.as_deref());
        let reply = match remote.run(&command).await {
            Ok(reply) => reply,
            Err(refusal) if self.fence.is_some() => return Err(refusal),
            Err(refusal) if refusal.downcast_ref().is_some_and(Refused::is_unavailable) => {
                return Err(refusal);
            }
            Err(refusal) if refusal.downcast_ref().is_some_and(Refused::is_deleted) => return Err(refusal),
            Err(_) => {
                let session = self.connect(started.elapsed()).await?;
                let events = command.run(session.peer().documents(), &self.doc).await?;
                session.finish_write(&events, self.disks).await?
            }
        };
        self.report(reply)
    }

    /// Downloads the document to a temporary replica. `spent` is the part of the timeout that has passed.
    pub(super) async fn connect(&self, spent: Duration) -> anyhow::Result<Session> {
        if self.fence.is_some() {
            bail!(
                "this write merges like that of an app, and cannot be fenced; leave out --lease and --fence, or unset SYNC_LEASE and SYNC_FENCE"
            );
        }
        let timeout = self.client.timeout();
        let left = timeout.saturating_sub(spent).max(timeout / 2);
        Session::connect(self.doc.clone(), self.client.clone(), left).await
    }

    pub(super) fn disks(&self) -> usize {
        self.disks
    }

    /// Prints where a write is durable and its token for `get --covers`, or fails if it is not durable.
    pub(super) fn report(&self, reply: CommandReply) -> anyhow::Result<u8> {
        let (doc, host) = (&self.doc, self.client.host());
        let [token, reason] = [reply.token, reply.reason].map(|text| escape(&text.unwrap_or_default()));
        match (reply.outcome, reply.disks) {
            (CommandOutcome::Unchanged, _) => outln!("nothing to change in {doc}")?,
            (CommandOutcome::Durable, disks) => {
                // The daemon may have forwarded a fenced write, and then does not have it yet.
                let writer = if self.fence.is_some() { "the decider" } else { host };
                let place = if disks > 1 { format!("{disks} daemons") } else { writer.to_owned() };
                // If the output fails, the error must say that the write has succeeded, so that nobody repeats it.
                let saved = format!("saved in {doc}, durable at {place}");
                output::line(&saved).and_then(|()| outln!("token {token}")).context(saved)?;
            }
            (CommandOutcome::Failed, _) => bail!(reason),
            (CommandOutcome::InMemory, _) => {
                bail!(
                    "the daemon at {host} has the write in memory only, but will still replicate it: {reason}"
                )
            }
            (CommandOutcome::Unknown, _) if !reason.is_empty() => {
                bail!(Unconfirmed(format!("{reason}; {UNCERTAIN}")))
            }
            (CommandOutcome::Unknown, _) => bail!(Unconfirmed(format!(
                "the connection to the daemon was lost during the write; {UNCERTAIN}"
            ))),
            (CommandOutcome::Pending, 0) => bail!(Unconfirmed(format!(
                "timed out waiting for the daemon to acknowledge the write; {UNCERTAIN}"
            ))),
            (CommandOutcome::Pending, disks) => bail!(Unconfirmed(format!(
                "saved in {doc}, but durable on {disks} of {} disks so far; replication continues in the background",
                self.disks
            ))),
        }
        Ok(SUCCESS)
    }
}
