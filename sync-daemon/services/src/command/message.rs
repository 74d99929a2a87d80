//! The JSON bodies of `POST /v1/command/NAME`; the OpenAPI document specifies them.

use crdt::VersionVector;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::write_concern::{Outcome, WriteConcern};
use sync_daemon_store::version_token::VersionToken;

use super::Command;

/// The path of the route, which the name of the document follows.
pub const ROUTE: &str = "/v1/command/";
/// The largest body of a request. Linux limits a command line to 6 MiB, and other systems to less.
pub const MAX_REQUEST_BYTES: usize = 16 << 20;
/// The most disks that a write can wait for.
pub const MAX_DISKS: usize = 1000;

/// Parses a write concern as `--disks` and `?disks=` take it.
///
/// # Errors
/// A description of the values that are valid.
pub fn parse_disks(text: &str) -> Result<WriteConcern, String> {
    let text = text.trim().to_ascii_lowercase();
    match (text.as_str(), text.parse()) {
        ("majority", _) => Ok(WriteConcern::Majority),
        ("all", _) => Ok(WriteConcern::All),
        (_, Ok(n @ 1..=MAX_DISKS)) => Ok(WriteConcern::N(n)),
        _ => Err(format!("a number from 1 to {MAX_DISKS}, majority, or all")),
    }
}

/// A request to run a command, or to report on one that was sent before.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommandRequest {
    /// A random string that identifies the command, so that a repeated request does not run it again.
    pub id: String,
    /// Without a command, the request changes nothing and only asks about `id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Command>,
    /// How many daemons must have the write on disk. The default, 1, means the daemon that is asked.
    pub disks: Option<usize>,
    /// How long to wait for that, in seconds.
    pub wait: Option<f64>,
}

/// What has become of a command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CommandReply {
    /// How far the command has got.
    pub outcome: CommandOutcome,
    /// The version token of the write, if there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// How many daemons are known to have the write on disk.
    pub disks: usize,
    /// Why the command has failed, or why the write is in memory only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// How far a command has got.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommandOutcome {
    /// The daemon does not know a command with this id.
    Unknown,
    /// The command does not apply to the document, which is unchanged.
    Failed,
    /// There was nothing to change.
    Unchanged,
    /// The daemon has the write and replicates it, but cannot store it.
    InMemory,
    /// Too few daemons have the write on disk so far. It continues to replicate.
    Pending,
    /// Enough daemons have the write on disk.
    Durable,
}

impl CommandReply {
    /// A reply without a token, disks or a reason.
    pub fn new(outcome: CommandOutcome) -> Self {
        CommandReply { outcome, token: None, disks: 0, reason: None }
    }

    /// The reply for a write with these [new events](super::new_events), after waiting for disks.
    pub fn after_wait(events: &VersionVector, waited: &Outcome) -> Self {
        let (outcome, by) = match waited {
            Outcome::Acked { by } => (CommandOutcome::Durable, by),
            Outcome::Pending { by } => (CommandOutcome::Pending, by),
        };
        CommandReply {
            outcome,
            token: Some(VersionToken::short(events.clone()).to_string()),
            disks: by.len(),
            reason: None,
        }
    }

    /// The reply for a write that the daemon cannot store.
    pub fn in_memory(events: &VersionVector, reason: String) -> Self {
        let token = Some(VersionToken::short(events.clone()).to_string());
        CommandReply { outcome: CommandOutcome::InMemory, token, disks: 0, reason: Some(reason) }
    }
}
