//! [`MemberStatus`]: the state of a daemon that belongs with this one, and is missed when it is away.

use crdt::ReplicaId;
use serde::{Deserialize, Serialize};
use sync_daemon_store::platform;

use super::Status;

/// A daemon with a store that is in this one's mesh. Without a mesh, it is one that has dialed this daemon, and is neither
/// a configured peer nor a paired device.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MemberStatus {
    /// The id of its data directory, or of its fleet's database. Its replica ids start with the same digits. If several
    /// members run on copies of one directory, all but one of them have a suffix.
    pub id: String,
    /// The name that it last gave.
    pub name: String,
    /// Its replica id when it was last linked.
    pub replica: String,
    /// The address that it last gave; empty if it does not listen.
    pub address: String,
    /// The user that its access token names.
    pub user: Option<String>,
    /// Whether it is linked to this daemon, to another one of this daemon's fleet, or to a connected member of the mesh.
    pub connected: bool,
    /// When it last became connected or disconnected, in milliseconds since 1970.
    pub since_ms: u64,
    /// When it was last connected, in milliseconds since 1970; 0 if that is not known. This can be a minute early.
    pub last_seen_ms: u64,
    /// `connected` or `missing`.
    pub state: String,
    /// The release that it last ran; empty if it has not named one, as releases before 0.6.0 do not.
    pub release: String,
    /// Whether it has a link to this daemon or its fleet, or has lost one. A link that is closed on purpose is not lost.
    pub neighbour: bool,
}

impl MemberStatus {
    pub(crate) const CONNECTED: &str = "connected";
    pub(crate) const MISSING: &str = "missing";

    /// Whether it is not connected.
    pub fn is_missing(&self) -> bool {
        !self.connected
    }

    /// The daemon that has reported a status, if it has a store.
    pub(super) fn of_own(status: &Status) -> Option<Self> {
        let now = platform::wall_clock_ms();
        Some(MemberStatus {
            id: Self::id_of(status.id.parse().ok()?)?,
            name: status.name.clone(),
            replica: status.id.clone(),
            address: status.address.clone(),
            user: None,
            connected: true,
            since_ms: now.saturating_sub(status.uptime_ms),
            last_seen_ms: now,
            state: Self::CONNECTED.to_owned(),
            release: status.version.clone(),
            neighbour: false,
        })
    }

    /// The id of a daemon's store, if it has one.
    pub(crate) fn id_of(daemon: ReplicaId) -> Option<String> {
        // In every release, the id of a daemon without a store is a UUID of version 7, which starts with a time before 2074.
        let has_store = !matches!(daemon.as_bytes(), [0..=2, _, _, _, _, _, 0x70..=0x7f, ..]);
        has_store.then(|| format!("{:016x}", platform::store_of(daemon)))
    }
}
