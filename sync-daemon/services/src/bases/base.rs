//! [`Base`]: one state of a document.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};
use data_encoding::HEXLOWER;
use ring::digest;
use tokio::time::Instant;

/// How many bytes of the version's hash a tag has.
const HASH_BYTES: usize = 12;
/// How long after its snapshot was taken a base serves further reads. Stored records last this much longer than a
/// base has to, so they are never written again.
pub(super) const FRESH: Duration = Duration::from_mins(30);
/// A delta may have this many bytes, or an eighth of its snapshot if that is more. Then a new snapshot is taken.
const SMALL_DELTA_BYTES: usize = 4 << 10;

/// The short name of a version, which is its entity tag in HTTP. It depends on nothing else, so all daemons agree on it.
pub fn tag_of(version: &VersionVector) -> String {
    let mut hash = digest::Context::new(&digest::SHA256);
    for (replica, seq) in version.iter() {
        hash.update(replica.as_bytes());
        hash.update(&seq.to_be_bytes());
    }
    HEXLOWER.encode(&hash.finish().as_ref()[..HASH_BYTES])
}

/// A state of a document, as a delta from its snapshot or from the empty document.
#[derive(Debug)]
pub struct Base {
    kind: Kind,
    tag: String,
    version: VersionVector,
    snapshot: Option<Arc<Base>>,
    delta: Delta,
    /// When its snapshot was taken; `None` if it was read from the store.
    taken_at: Option<Instant>,
    stored_key: OnceLock<Vec<u8>>,
}

impl Base {
    /// Copies a document. It shares the snapshot of the first of `others` that is recent and close enough.
    pub(super) fn of<'o>(
        doc: &AnyDoc,
        tag: String,
        others: impl Iterator<Item = &'o Arc<Base>>,
    ) -> Option<Base> {
        // The other kinds cannot be edited as JSON.
        doc.json_author()?;
        let (kind, version) = (doc.kind(), doc.version().clone());
        let mut snapshots = others.map(|other| other.snapshot.as_ref().unwrap_or(other));
        let shared = snapshots.find(|it| it.is_fresh() && it.kind == kind && version.covers(&it.version));
        let shared = shared.map(|snapshot| (Arc::clone(snapshot), content_since(doc, &snapshot.version)));
        let is_small = |(snapshot, delta): &(Arc<Base>, Delta)| {
            delta.body.len() <= SMALL_DELTA_BYTES.max(snapshot.bytes() / 8)
        };
        let (taken_at, snapshot, delta) = match shared.filter(is_small) {
            Some((snapshot, delta)) => (snapshot.taken_at, Some(snapshot), delta),
            None => (Some(Instant::now()), None, content_since(doc, &VersionVector::new())),
        };
        Some(Base { kind, tag, version, snapshot, delta, taken_at, stored_key: OnceLock::new() })
    }

    /// The base that the store has under a key.
    pub(super) fn stored(key: Vec<u8>, kind: Kind, snapshot: Option<Arc<Base>>, delta: Delta) -> Base {
        let mut version = snapshot.as_ref().map(|snapshot| snapshot.version.clone()).unwrap_or_default();
        for span in &delta.spans {
            version.advance(span.replica, span.to);
        }
        Base { kind, tag: tag_of(&version), version, snapshot, delta, taken_at: None, stored_key: key.into() }
    }

    /// The document in this state; `None` if the copy is damaged. Give it an author before editing it.
    pub fn load(&self) -> Option<AnyDoc> {
        let mut doc = match &self.snapshot {
            Some(snapshot) => snapshot.load()?,
            None => AnyDoc::create(self.kind, ReplicaId::MIN)?,
        };
        doc.apply_stored(&self.delta).ok()?;
        (*doc.version() == self.version).then_some(doc)
    }

    /// The events that the document had in this state.
    pub fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Whether the store has it.
    pub fn is_kept(&self) -> bool {
        self.stored_key().is_some()
    }

    pub(super) fn tag(&self) -> &str {
        &self.tag
    }

    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    pub(super) fn snapshot(&self) -> Option<&Arc<Base>> {
        self.snapshot.as_ref()
    }

    pub(super) fn delta(&self) -> &Delta {
        &self.delta
    }

    /// About how much memory it takes without its snapshot.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Base>() + self.delta.body.len() + 64 * (self.version.len() + self.delta.spans.len())
    }

    pub(super) fn is_fresh(&self) -> bool {
        self.taken_at.is_some_and(|taken_at| taken_at.elapsed() < FRESH)
    }

    pub(super) fn stored_key(&self) -> Option<&[u8]> {
        self.stored_key.get().map(Vec::as_slice)
    }

    /// If two requests have stored it at once, either record will do.
    pub(super) fn mark_stored(&self, key: Vec<u8>) {
        _ = self.stored_key.set(key);
    }
}

fn content_since(doc: &AnyDoc, since: &VersionVector) -> Delta {
    match doc.as_doc() {
        Some(doc) => doc.delta_without_history(since),
        None => doc.delta_since(since),
    }
}
