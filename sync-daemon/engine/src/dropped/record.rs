//! A dropped copy as a side record; `docs/internals/store.md` has the format. The key describes the copy, so that
//! listing and expiry read no content.

use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind};
use crdt::{Delta, Replicated, VersionVector};
use serde::{Deserialize, Serialize};
use sync_daemon_store::platform;
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::storage::{SideWrite, Space, kind_name};
use sync_daemon_store::uptime::Uptime;

/// The largest copy. Neither store can commit 1 GiB at once.
const MAX_BYTES: usize = 512 << 20;

/// Describes the last state of a deleted document that had edits which the deleter had not seen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DroppedCopy {
    /// The name that the document had.
    pub name: String,
    /// Tells the copies of one name apart.
    pub id: String,
    /// `doc`, `typed`, `yjs` or `automerge`.
    pub kind: String,
    /// When the deletion arrived, in milliseconds since 1970.
    pub dropped_ms: u64,
}

pub(super) struct Key {
    bytes: Vec<u8>,
    copy: DroppedCopy,
    kind: Kind,
    uptime_ms: u64,
}

impl Key {
    pub(super) fn parse(bytes: &[u8]) -> Option<Key> {
        let (rest, uptime_ms) = bytes.split_last_chunk::<8>()?;
        let (rest, wall_ms) = rest.split_last_chunk::<8>()?;
        let [text @ .., 0, kind] = rest else { return None };
        let (name, id) = std::str::from_utf8(text).ok()?.split_once('\0')?;
        let kind = Kind(*kind);
        let copy = DroppedCopy {
            name: name.to_owned(),
            id: id.to_owned(),
            kind: kind_name(kind).to_owned(),
            dropped_ms: u64::from_be_bytes(*wall_ms),
        };
        Some(Key { bytes: bytes.to_vec(), copy, kind, uptime_ms: u64::from_be_bytes(*uptime_ms) })
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn has_expired(&self, retention: &Policy, uptime: &Uptime) -> bool {
        // The period also applies to the kinds that cannot be trimmed, because a copy goes as a whole.
        let Some(period) = retention.period(&self.copy.name, Kind::DOC) else { return false };
        uptime.has_passed(Duration::from_millis(period), self.uptime_ms, self.copy.dropped_ms)
    }
}

/// What the keys of all copies of a name start with.
pub(super) fn name_prefix(name: &DocId) -> Vec<u8> {
    format!("{name}\0").into_bytes()
}

/// What the keys of one copy start with. A name has no control characters, so the zero ends it.
pub(super) fn prefix(name: &DocId, id: &str) -> Vec<u8> {
    format!("{name}\0{id}\0").into_bytes()
}

/// The copies that sorted keys stand for. One state has several records if several members of a fleet have kept it,
/// or if a crash has come between the copy and the tombstone.
pub(super) fn describe(keys: Vec<Key>) -> Vec<DroppedCopy> {
    let mut copies = Vec::from_iter(keys.into_iter().map(|key| key.copy));
    copies.dedup_by(|a, b| a.name == b.name && a.id == b.id);
    copies
}

/// The write that stores a copy; `None` if it is too large.
pub(super) fn encode(name: &DocId, content: &AnyDoc, uptime: &Uptime) -> Option<SideWrite> {
    let version = content.version();
    let value = content.delta_since(&VersionVector::new()).to_bytes();

    let mut key = prefix(name, &format!("{:016x}", version.fingerprint() as u64));
    key.push(content.kind().0);
    key.extend(platform::wall_clock_ms().to_be_bytes());
    key.extend(uptime.now_ms().to_be_bytes());
    (value.len() <= MAX_BYTES).then_some(SideWrite::Put(Space::Dropped, key, value))
}

/// `None` if the record is damaged, or of a kind that this build lacks.
pub(super) fn decode(key: &Key, value: &[u8]) -> Option<AnyDoc> {
    let delta = Delta::from_bytes(value).ok()?;
    let mut content = AnyDoc::create(key.kind, platform::new_identity())?;
    content.apply_stored(&delta).ok()?;
    Some(content)
}
