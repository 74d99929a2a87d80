//! [`DeviceStatus`]: the state of a paired device.

use serde::{Deserialize, Serialize};

use super::peers::{PeerStatus, Reached};
use crate::metrics::backlog::Lag;

/// A paired device.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DeviceStatus {
    /// The hash of its public key.
    pub id: String,
    /// The name that it last gave.
    pub name: String,
    /// The documents that it may read here, as in a `Grant`.
    pub read: Vec<String>,
    /// The documents that it may read and write here.
    pub write: Vec<String>,
    /// The documents that this daemon may only read there. It refuses changes to them.
    pub mirrored: Vec<String>,
    /// The documents that it shares with this daemon, which does not share them in return. They do not sync.
    pub offered: Vec<String>,
    /// The documents that this daemon shares with it, and that it does not share in return. They do not sync.
    pub unaccepted: Vec<String>,
    /// Whether there is a link to it.
    pub connected: bool,
    /// Where it is looked for, the likeliest address first.
    pub addresses: Vec<String>,
    /// Why the last attempt to connect failed, or why the last link ended. It is `None` while there is a link.
    pub error: Option<String>,
    /// When it last became connected or disconnected, in milliseconds since 1970.
    pub since_ms: u64,
    /// The address at which it is connected, or last was.
    pub address: Option<String>,
    /// When it was last connected, in milliseconds since 1970. It is `None` while there is a link.
    pub last_seen_ms: Option<u64>,
    /// When it was paired, in milliseconds since 1970.
    pub paired_ms: Option<u64>,
    /// The user who made the ticket or joined with it here, if their token names one.
    pub paired_by: Option<String>,
    /// What is wrong with the pairing, although documents may sync.
    pub warning: Option<String>,
    /// Whether the revocations of this daemon do not reach it directly.
    pub misses_revocations: bool,
    /// Its replica id when it last answered. Only a daemon's whole status has this and the following fields.
    pub replica: Option<String>,
    /// Events that it has not confirmed. They keep adding up while it is down. Until it has answered after a start of
    /// this daemon, only the events since that start count.
    pub behind: u64,
    /// The age of the oldest of these events, in milliseconds; 0 if there is none.
    pub lag_ms: u64,
}

impl DeviceStatus {
    /// How many characters of an id are shown to people. That many also name a device in commands.
    pub const SHORT_ID: usize = 12;

    /// The start of its id, as it is shown to people.
    pub fn short_id(&self) -> &str {
        self.id.get(..Self::SHORT_ID).unwrap_or(&self.id)
    }

    /// Adds what the lanes know. `unreached` is the lag of a peer that has never answered.
    pub(super) fn complete(&mut self, reached: Option<&Reached>, unreached: Lag) {
        let lag = reached.map_or(unreached, |reached| reached.lag);
        self.replica = reached.map(|reached| reached.id.to_string());
        self.behind = lag.events;
        self.lag_ms = lag.ms;
    }

    pub(super) fn as_peer(&self) -> PeerStatus {
        let mut peer = PeerStatus::new(format!("device:{}/{}", self.name, self.short_id()));
        peer.connected = self.connected;
        peer.error.clone_from(&self.error);
        peer.since_ms = self.last_seen_ms.unwrap_or(self.since_ms);
        peer.id.clone_from(&self.replica);
        peer.name = Some(self.name.clone());
        peer.behind = self.behind;
        peer.lag_ms = self.lag_ms;
        peer
    }
}
