//! [`MemberStatus`]: the state of a daemon that is remembered because it has been linked.

use crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use sync_daemon_store::internal::platform;

/// A daemon with a store that has been linked to this one, and is neither a configured peer nor a paired device.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The id of its data directory, or of its fleet's database. Its replica ids start with the same digits.
    pub id: String,
    /// The name that it last gave.
    pub name: String,
    /// Its replica id when it was last linked.
    pub replica: String,
    /// The address that it last gave; empty if it does not listen.
    pub address: String,
    /// The user that its access token names.
    pub user: Option<String>,
    /// Whether it is linked to this daemon, or to another one of this daemon's fleet.
    pub connected: bool,
    /// When it last became connected or disconnected, in milliseconds since 1970.
    pub since_ms: u64,
    /// When it was last linked, in milliseconds since 1970. This can be a minute early.
    pub last_seen_ms: u64,
}

impl MemberStatus {
    /// The id of a daemon's store, if it has one.
    pub(crate) fn id_of(daemon: ReplicaId) -> Option<String> {
        // In every release, the id of a daemon without a store is a UUID of version 7, which starts with a time before 2074.
        let has_store = !matches!(daemon.as_bytes(), [0..=2, _, _, _, _, _, 0x70..=0x7f, ..]);
        has_store.then(|| format!("{:016x}", platform::store_of(daemon)))
    }
}
