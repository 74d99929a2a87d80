//! [`PeerStatus`]: the state of a configured peer.

use std::fmt;

use crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use sync_daemon_store::platform;

use super::MemberStatus;
use crate::metrics::backlog::Lag;

/// One of the peers to stay connected to.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerStatus {
    /// Its address, without any query.
    pub url: String,
    /// Whether a connection to it is open.
    pub connected: bool,
    /// Why the last attempt to connect failed, or why the last connection ended.
    pub error: Option<String>,
    /// When it last became connected or disconnected, in milliseconds since 1970.
    #[serde(default)]
    pub since_ms: u64,
    /// The id of the daemon that last answered at this address. Only daemons report this and the following fields.
    #[serde(default)]
    pub id: Option<String>,
    /// The name of that daemon.
    #[serde(default)]
    pub name: Option<String>,
    /// Events that it has not confirmed. They keep adding up while it is down.
    #[serde(default)]
    pub behind: u64,
    /// The age of the oldest of these events, in milliseconds; 0 if there is none.
    #[serde(default)]
    pub lag_ms: u64,
    /// Whether the address has turned out to be this daemon's own.
    #[serde(skip)]
    is_own: bool,
}

/// The daemon that last answered at the address of a configured peer.
#[derive(Clone, Debug)]
pub(crate) struct Reached {
    pub(crate) id: ReplicaId,
    pub(crate) name: String,
    pub(crate) lag: Lag,
}

impl PeerStatus {
    /// The status before the first attempt to connect.
    pub(crate) fn new(url: String) -> Self {
        let since_ms = platform::wall_clock_ms();
        PeerStatus {
            url,
            connected: false,
            error: None,
            since_ms,
            id: None,
            name: None,
            behind: 0,
            lag_ms: 0,
            is_own: false,
        }
    }

    pub(super) fn of_member(member: &MemberStatus) -> Self {
        let cause = match member.neighbour {
            true => "its link has ended, and it has not come back",
            false => "no path of links leads to it",
        };
        PeerStatus {
            connected: member.connected,
            error: (!member.connected).then(|| cause.to_owned()),
            since_ms: member.since_ms,
            id: Some(member.replica.clone()),
            name: Some(member.name.clone()),
            ..PeerStatus::new(format!("member:{}/{}", member.name, member.id))
        }
    }

    /// Whether this stands for a [member](MemberStatus), which is not dialed and has no figures for its lag.
    pub fn is_member(&self) -> bool {
        self.url.starts_with("member:")
    }

    #[doc(hidden)] // for the server
    pub fn is_own(&self) -> bool {
        self.is_own
    }

    /// Returns whether that is a change.
    pub(crate) fn mark_own(&mut self, is_own: bool) -> bool {
        if is_own {
            self.error = None;
        }
        std::mem::replace(&mut self.is_own, is_own) != is_own
    }

    /// Records why there is no connection or, with `None`, that there is one.
    pub(crate) fn set(&mut self, error: Option<String>) {
        if self.connected != error.is_none() {
            self.since_ms = platform::wall_clock_ms();
        }
        (self.connected, self.error) = (error.is_none(), error);
    }

    /// Adds what the lanes know. `unreached` is the lag of a peer that has never answered.
    pub(super) fn complete(&mut self, reached: Option<&Reached>, unreached: Lag) {
        self.id = reached.map(|reached| reached.id.to_string());
        self.name = reached.map(|reached| reached.name.clone());
        Lag { events: self.behind, ms: self.lag_ms } = reached.map_or(unreached, |reached| reached.lag);
    }
}

impl fmt::Display for PeerStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", if self.connected { "connected" } else { "not connected" }, self.url)?;
        self.error.as_ref().map_or(Ok(()), |error| write!(f, ": {error}"))
    }
}
