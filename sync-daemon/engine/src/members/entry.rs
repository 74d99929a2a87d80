//! The entries of the [table](super::table) of members, as they are sent and saved.

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use serde::{Deserialize, Serialize};

use crate::access::short_fingerprint;
use crate::status::MemberStatus;

/// The start of what a daemon without a store has in the place of the store's id.
const NO_STORE: char = '~';
/// The number of parts among which the links of a daemon are divided. One lost link of a hub then changes a short entry.
pub(super) const PARTS: u8 = 16;

/// A row of the table. Of two rows with one id, the greater one counts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Member {
    /// When the row was written, in milliseconds since 1970, or else one more than that of the row that it has replaced.
    pub(super) serial: u64,
    pub(super) daemon: Daemon,
    /// The id of the store, with a suffix if another daemon was running on that store or on a copy of it.
    pub(super) id: String,
    /// Whether it has had its one chance to replace the member whose disk it succeeds.
    pub(super) has_joined: bool,
    pub(super) is_retired: bool,
}

/// What is known about a daemon.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Daemon {
    /// Empty in the rows that come from a store of 0.5.0, or from a bare link. It comes first, so that a member's own row
    /// outranks those.
    pub(crate) release: String,
    pub(crate) store: String,
    /// Its replica id, which is new at each start.
    pub(crate) replica: String,
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) in_fleet: bool,
    /// The names under which its access token can be revoked.
    pub(crate) user: Option<String>,
    pub(crate) token_id: Option<String>,
    /// Present if the other members may dial it at its address.
    pub(crate) offer: Option<Offered>,
    /// Otherwise, why they may not, if that is known.
    pub(crate) obstacle: Option<String>,
}

/// What decides which members dial a daemon.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Offered {
    /// Counts the member's reloads. In a row from a file of 0.5.0, it is the serial of the offer.
    pub(crate) number: u64,
    pub(crate) prefixes: Vec<String>,
    /// The hashes of its seeds' addresses.
    pub(crate) seeds: Vec<u64>,
    /// Whether it has found its own line to be slow.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_slow: bool,
    /// If it keeps to one link for that reason, the replica id of the member at the other end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) uplink: Option<String>,
}

/// One part of the links of a daemon. Only that daemon writes it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Links {
    pub(super) serial: u64,
    /// The id of the daemon's row.
    pub(super) id: String,
    pub(super) part: u8,
    /// The daemon's replica id. After its next start, the entry no longer means anything.
    pub(super) from: String,
    /// The replica ids of the linked daemons.
    pub(super) to: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) failed: Vec<Failure>,
}

/// A member that a daemon needs a link to, but cannot dial.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) address: String,
    pub(crate) cause: String,
}

/// Some entries of the table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Entries {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) members: Vec<Member>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) links: Vec<Links>,
    /// When the sender last saw those of these members that it misses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) last_seen_ms: Vec<(String, u64)>,
}

impl Entries {
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty() && self.links.is_empty()
    }
}

impl Daemon {
    /// A daemon as it introduces itself on a link.
    pub(crate) fn new(replica: ReplicaId, name: &str, address: &str) -> Self {
        let store = MemberStatus::id_of(replica).unwrap_or_else(|| stand_in_for_store(name, address));
        Daemon {
            store,
            replica: replica.to_string(),
            name: name.to_owned(),
            address: address.to_owned(),
            ..Daemon::default()
        }
    }

    pub(crate) fn uplink(&self) -> Option<&str> {
        self.offer.as_ref()?.uplink.as_deref()
    }

    pub(crate) fn has_store(&self) -> bool {
        !self.store.starts_with(NO_STORE)
    }

    /// Whether it is a trusted member of a mesh, which says itself whether it may be dialed.
    pub(super) fn describes_itself(&self) -> bool {
        self.offer.is_some() || self.obstacle.is_some()
    }

    /// Whether the daemon has named its release. If not, little else is known about it either.
    pub(super) fn has_release(&self) -> bool {
        !self.release.is_empty()
    }
}

impl Links {
    /// Divides the links and the failures of the daemon `from` among its entries. Parts with neither are left out.
    pub(super) fn divide<'a>(
        id: &str,
        from: &str,
        to: impl IntoIterator<Item = &'a String>,
        failed: &[Failure],
    ) -> SortedMap<u8, Links> {
        let mut parts = SortedMap::new();
        for replica in to {
            let part = part_of(replica);
            parts.entry(part).or_insert_with(|| Links::empty(id, part, from)).to.push(replica.clone());
        }
        if !failed.is_empty() {
            parts.entry(0).or_insert_with(|| Links::empty(id, 0, from)).failed = failed.to_vec();
        }
        parts
    }

    pub(super) fn empty(id: &str, part: u8, from: &str) -> Self {
        Links { id: id.to_owned(), part, from: from.to_owned(), ..Links::default() }
    }
}

/// A daemon without a store is recognized after a restart by its name and its address.
pub(super) fn stand_in_for_store(name: &str, address: &str) -> String {
    format!("{NO_STORE}{}", short_fingerprint(&format!("{name}\n{address}")))
}

/// The first digits of a replica id are those of its store, so a restart of a linked daemon changes only one part.
pub(super) fn part_of(replica: &str) -> u8 {
    replica.bytes().take(8).fold(0, u8::wrapping_add) % PARTS
}
