//! [`DocSlot`]: one document in a node. It is resident in memory, evicted to disk, or in transit: being
//! loaded, or offloaded to another thread.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crdt_core::internal::apply_as_peer;
use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Applied, ApplyError, Delta, ReplicaId, Span, VersionVector};

use crate::docs::delta_cache::{DeltaCache, LARGE_EVENTS};
use crate::docs::events;
use crate::docs::offload::Journal;
use crate::docs::pending::Pending;
use crate::docs::readers::{Form, Readers};
use crate::index::{Item, VersionHash};
use crate::{DocId, Document, Kind, LinkId, MAX_REMOTE_WRITERS, MAX_VERSION_ENTRIES, Millis};

/// Roughly how many bytes of memory a byte of encoded events takes.
const PER_BYTE: usize = 8;
/// Smaller deltas do not add to the bulk of a document. Their number has it compacted.
const BULKY_DELTA: usize = 4 << 10;
/// A document is measured again after growing by this many bytes, and by its own size.
const MEASURE_AFTER: usize = 64 << 10;

/// How many changes are remembered, so that the cost of an edit for up-to-date peers does not depend on the
/// number of writers.
const RECENT: usize = 32;

/// A document and its state in the node.
#[derive(Clone, Debug)]
pub(crate) struct DocSlot<D> {
    kind: Kind,
    /// The hash of its current version.
    hash: VersionHash,
    state: State<D>,
}

#[derive(Clone, Debug)]
enum State<D> {
    Resident(Box<Resident<D>>),
    /// The whole document is on disk, at this version.
    Evicted(VersionVector),
    /// The document is being loaded from disk, or is offloaded.
    InTransit(Box<InTransit>),
}

/// A document in memory.
#[derive(Clone, Debug)]
pub(crate) struct Resident<D> {
    pub(crate) doc: D,
    durable: VersionVector,
    pub(crate) delta_cache: DeltaCache,
    pub(crate) readers: Option<Box<Readers>>,
    pub(crate) journal: Journal,
    /// How many events it has.
    total: u64,
    /// The latest changes.
    recent: VecDeque<Recent>,
    pending: Pending,
    /// A peer's snapshot that could not be merged, because this replica is behind its garbage collection
    /// horizon.
    refused_snapshot: Option<Delta>,
    /// The encoded size of its events, and of those added since.
    encoded: usize,
    added: usize,
    /// See [`Offloaded::bulk`](crate::Offloaded::bulk).
    pub(crate) bulk: usize,
    /// A snapshot of the present state that was encoded while the document was offloaded.
    pub(crate) prepared: Option<Arc<Delta>>,
    /// Whether it was used since it was last considered for eviction.
    used: bool,
    /// Whether the app has opened it, so that it stays even while empty.
    opened: bool,
}

/// One recent change of a document.
#[derive(Clone, Debug)]
struct Recent {
    /// The number of events before.
    before: u64,
    at: Millis,
    /// The link that brought it; `None` for a local edit.
    from: Option<LinkId>,
    /// Sorted by replica.
    novel: Vec<Span>,
}

/// A document that is on its way into memory.
#[derive(Clone, Debug)]
struct InTransit {
    version: VersionVector,
    durable: VersionVector,
    /// If it is offloaded, its ticket and its approximate size in memory; `None` if it is being loaded.
    offloaded: Option<(u64, usize)>,
    pending: Pending,
    /// The links on which it is dirty.
    links: Vec<LinkId>,
    /// Whether a peer has meanwhile reported it as deleted.
    deleted: bool,
}

/// The result of applying a delta, and a delta of just the new events, to be stored and relayed.
pub(crate) type ApplyResult = (Applied, Option<Arc<Delta>>);

/// The delta of a local edit, and its events.
pub(crate) type LocalDelta = (Arc<Delta>, Vec<Span>);

/// What waited for a document that has arrived.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    pub(crate) pending: Pending,
    pub(crate) links: Vec<LinkId>,
    pub(crate) deleted: bool,
}

impl From<InTransit> for Waiting {
    fn from(InTransit { pending, links, deleted, .. }: InTransit) -> Self {
        Waiting { pending, links, deleted }
    }
}

impl<D: Document> DocSlot<D> {
    /// A document in memory, all of whose events are durable and take this many bytes encoded.
    pub(crate) fn new(doc: D, encoded: usize) -> Self {
        let resident = Resident {
            durable: doc.version().clone(),
            delta_cache: DeltaCache::default(),
            readers: None,
            journal: Journal::new(doc.version()),
            total: doc.version().total(),
            recent: VecDeque::new(),
            pending: Pending::default(),
            refused_snapshot: None,
            encoded,
            added: 0,
            bulk: encoded,
            prepared: None,
            used: true,
            opened: false,
            doc,
        };
        let hash = VersionHash::of(resident.doc.version());
        DocSlot { kind: resident.doc.kind(), hash, state: State::Resident(Box::new(resident)) }
    }

    /// Like [`new`](Self::new), and measures the document.
    pub(crate) fn measured(doc: D) -> Self {
        let encoded = doc.weight(&doc.delta_since(&VersionVector::new()));
        Self::new(doc, encoded)
    }

    /// A document that is only on disk.
    pub(crate) fn evicted(kind: Kind, version: VersionVector) -> Self {
        DocSlot { kind, hash: VersionHash::of(&version), state: State::Evicted(version) }
    }

    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    /// Updates the version hash after these events were added.
    pub(super) fn advance_hash(&mut self, new_spans: &[Span]) {
        for span in new_spans {
            self.hash.advance(span);
        }
    }

    /// Adds stored events to the version of a document that is evicted or being loaded. Returns `false` for
    /// others. Call `Docs::record_events` next.
    pub(crate) fn advance_stored(&mut self, new_spans: &[Span]) -> bool {
        let versions = match &mut self.state {
            State::Evicted(version) => [Some(version), None],
            State::InTransit(transit) if transit.offloaded.is_none() => {
                [Some(&mut transit.version), Some(&mut transit.durable)]
            }
            State::Resident(_) | State::InTransit(_) => return false,
        };
        for version in versions.into_iter().flatten() {
            for span in new_spans {
                version.advance(span.replica, span.to);
            }
        }
        true
    }

    /// Records that the app has opened the document, so that it stays even while it is empty.
    pub(crate) fn mark_opened(&mut self) {
        if let Some(resident) = self.resident() {
            resident.opened = true;
        }
    }

    /// Records that none of the document is on disk.
    pub(crate) fn mark_unstored(&mut self) {
        if let Some(resident) = self.resident() {
            resident.durable = VersionVector::new();
        }
    }

    /// Records that at most this much of a resident document is on disk.
    pub(crate) fn lower_durable(&mut self, stored: &VersionVector) {
        if let Some(resident) = self.resident() {
            resident.durable = resident.durable.meet(stored);
        }
    }

    /// Its item in the index of documents, if it has any content.
    pub(crate) fn item(&self, id: &DocId) -> Option<Item> {
        (!self.version().is_empty()).then(|| Item::new(id, self.kind, self.hash))
    }

    pub(crate) fn version(&self) -> &VersionVector {
        match &self.state {
            State::Resident(resident) => resident.doc.version(),
            State::Evicted(version) => version,
            State::InTransit(transit) => &transit.version,
        }
    }

    /// The events that a peer at `known` lacks. If it had the whole document when that had `at` events, only
    /// the changes since are examined.
    pub(crate) fn missing_from(&self, known: &VersionVector, at: u64) -> Vec<Span> {
        let Some(novel) = self.since(at) else { return self.version().since(known).collect() };
        let authors: SortedSet<ReplicaId> = novel.map(|span| span.replica).collect();
        let span = |replica| Span { replica, after: known.get(replica), to: self.version().get(replica) };
        authors.into_iter().map(span).filter(|span| span.after < span.to).collect()
    }

    /// The events added since the document had `at` events; `None` if that is too long ago.
    fn since(&self, at: u64) -> Option<impl Iterator<Item = &Span>> {
        let State::Resident(resident) = &self.state else { return None };
        let first = resident.recent.iter().position(|change| change.before == at);
        let first = first.or_else(|| (at == resident.total).then_some(resident.recent.len()))?;
        Some(resident.recent.iter().skip(first).flat_map(|change| &change.novel))
    }

    /// The time since the last change, which counts as long ago if it has left memory since. `None` if it is empty.
    pub(crate) fn unchanged_for(&self, now: Millis) -> Option<Millis> {
        let latest = if let State::Resident(resident) = &self.state { resident.recent.back() } else { None };
        (!self.version().is_empty())
            .then(|| latest.map_or(Millis::MAX, |change| now.saturating_sub(change.at)))
    }

    /// How long ago an event arrived, if that was recently, and over which link.
    pub(crate) fn age(&self, now: Millis, replica: ReplicaId, seq: u64) -> Option<(Millis, Option<LinkId>)> {
        let State::Resident(resident) = &self.state else { return None };
        let brought = |change: &&Recent| {
            let span = change.novel.binary_search_by_key(&replica, |span| span.replica);
            span.is_ok_and(|at| change.novel.get(at).is_some_and(|span| span.after < seq && seq <= span.to))
        };
        resident.recent.iter().rfind(brought).map(|change| (now.saturating_sub(change.at), change.from))
    }

    /// How many events it has; 0 when it is not in memory.
    pub(crate) fn total(&self) -> u64 {
        match &self.state {
            State::Resident(resident) => resident.total,
            State::Evicted(_) | State::InTransit(_) => 0,
        }
    }

    /// The version that is on disk.
    pub(crate) fn durable(&self) -> &VersionVector {
        match &self.state {
            State::Resident(resident) => &resident.durable,
            State::Evicted(version) => version,
            State::InTransit(transit) => &transit.durable,
        }
    }

    /// Records that the document is on disk up to this version.
    pub(crate) fn mark_durable(&mut self, version: &VersionVector) {
        match &mut self.state {
            State::Resident(resident) => {
                resident.durable.merge(version);
                resident.journal.trim(&resident.durable);
            }
            State::InTransit(transit) if transit.offloaded.is_some() => transit.durable.merge(version),
            State::Evicted(_) | State::InTransit(_) => {}
        }
    }

    pub(crate) fn doc(&self) -> Option<&D> {
        match &self.state {
            State::Resident(resident) => Some(&resident.doc),
            State::Evicted(_) | State::InTransit(_) => None,
        }
    }

    /// The resident document. This counts as a use, which delays its eviction.
    pub(crate) fn touch(&mut self) -> Option<&mut Resident<D>> {
        let resident = self.resident()?;
        resident.used = true;
        Some(resident)
    }

    /// The document, if it is in memory; this does not count as use.
    pub(crate) fn resident(&mut self) -> Option<&mut Resident<D>> {
        match &mut self.state {
            State::Resident(resident) => Some(resident),
            State::Evicted(_) | State::InTransit(_) => None,
        }
    }

    /// Whether it is evicted and has not been requested from the shell.
    pub(crate) fn is_evicted(&self) -> bool {
        matches!(self.state, State::Evicted(_))
    }

    /// Whether the disk certainly has it just as it is here.
    pub(crate) fn is_settled(&self) -> bool {
        match &self.state {
            // What was durable of a deleted document may have been of the one that it replaced.
            State::Resident(resident) => {
                self.kind != Kind::DELETED && resident.durable.covers(resident.doc.version())
            }
            State::Evicted(_) => true,
            State::InTransit(_) => false,
        }
    }

    /// Whether it is being loaded or is offloaded.
    pub(crate) fn is_in_transit(&self) -> bool {
        matches!(self.state, State::InTransit(_))
    }

    /// Whether it is being worked on in another thread.
    fn is_offloaded(&self) -> bool {
        matches!(&self.state, State::InTransit(transit) if transit.offloaded.is_some())
    }

    /// Whether it is being loaded from disk.
    pub(crate) fn is_loading(&self) -> bool {
        self.is_in_transit() && !self.is_offloaded()
    }

    /// Hands the document out under this ticket; `None` if it is not resident.
    pub(crate) fn offload(&mut self, ticket: u64) -> Option<Box<Resident<D>>> {
        let resident = self.resident()?;
        let transit = InTransit {
            version: resident.doc.version().clone(),
            durable: resident.durable.clone(),
            offloaded: Some((ticket, resident.memory())),
            pending: std::mem::take(&mut resident.pending),
            links: vec![],
            deleted: false,
        };
        match std::mem::replace(&mut self.state, State::InTransit(Box::new(transit))) {
            State::Resident(resident) => Some(resident),
            State::Evicted(_) | State::InTransit(_) => None,
        }
    }

    /// Takes an offloaded document back. Returns `None` if another document has replaced it, which may itself
    /// be offloaded by now.
    pub(crate) fn take_back(&mut self, ticket: u64, resident: Box<Resident<D>>) -> Option<Waiting> {
        let is_this =
            |transit: &InTransit| transit.offloaded.is_some_and(|(offloaded, _)| offloaded == ticket);
        if !matches!(&self.state, State::InTransit(transit) if is_this(transit)) {
            return None;
        }
        let State::InTransit(transit) = std::mem::replace(&mut self.state, State::Resident(resident)) else {
            return None;
        };
        self.mark_durable(&transit.durable);
        Some((*transit).into())
    }

    /// Records that an evicted document was requested from the shell. Returns `false` if it is not evicted.
    pub(crate) fn begin_load(&mut self) -> bool {
        let State::Evicted(version) = &mut self.state else { return false };
        let version = std::mem::take(version);
        let durable = version.clone();
        let (pending, links) = Default::default();
        let transit = InTransit { version, durable, offloaded: None, pending, links, deleted: false };
        self.state = State::InTransit(Box::new(transit));
        true
    }

    /// Records a link to be served when the document arrives. Returns `false` if it is not in transit.
    pub(crate) fn add_waiting_link(&mut self, link: LinkId) -> bool {
        let State::InTransit(transit) = &mut self.state else { return false };
        if !transit.links.contains(&link) {
            transit.links.push(link);
        }
        true
    }

    /// Marks the document to be deleted when it arrives. Returns `false` if it is not in transit.
    pub(crate) fn delete_on_load(&mut self) -> bool {
        let State::InTransit(transit) = &mut self.state else { return false };
        transit.deleted = true;
        true
    }

    pub(crate) fn is_deleted_on_load(&self) -> bool {
        matches!(&self.state, State::InTransit(transit) if transit.deleted)
    }

    /// The waiting deltas.
    pub(crate) fn pending(&mut self) -> Option<&mut Pending> {
        match &mut self.state {
            State::Resident(resident) => Some(&mut resident.pending),
            State::InTransit(transit) => Some(&mut transit.pending),
            State::Evicted(_) => None,
        }
    }

    /// Whether a waiting delta contains the last of these events.
    pub(crate) fn has_pending(&self, events: &Span) -> bool {
        matches!(&self.state, State::Resident(resident) if resident.pending.contains(events))
    }

    /// Whether a delta from this link waits.
    pub(crate) fn has_pending_from(&self, link: LinkId) -> bool {
        match &self.state {
            State::Resident(resident) => resident.pending.has_any_from(link),
            State::InTransit(transit) => transit.pending.has_any_from(link),
            State::Evicted(_) => false,
        }
    }

    /// A peer's snapshot that could not be merged.
    pub(crate) fn refused_snapshot(&self) -> Option<&Delta> {
        match &self.state {
            State::Resident(resident) => resident.refused_snapshot.as_ref(),
            State::Evicted(_) | State::InTransit(_) => None,
        }
    }

    pub(crate) fn set_refused_snapshot(&mut self, refused_snapshot: Option<Delta>) {
        if let Some(resident) = self.resident() {
            resident.refused_snapshot = refused_snapshot;
        }
    }

    /// The document, if it is in memory, and what waited for it, if it was on its way.
    pub(crate) fn into_parts(self) -> (Option<D>, Waiting) {
        match self.state {
            State::InTransit(transit) => (None, (*transit).into()),
            State::Resident(resident) => (Some(resident.doc), Waiting::default()),
            State::Evicted(_) => (None, Waiting::default()),
        }
    }

    /// Its approximate size in memory; 0 if it is evicted.
    pub(crate) fn memory(&self) -> usize {
        match &self.state {
            State::Resident(resident) => resident.memory(),
            State::InTransit(transit) => transit.offloaded.map_or(0, |(_, memory)| memory),
            State::Evicted(_) => 0,
        }
    }

    /// Whether it is large enough to have a large value, or to have had one. An evicted one does not count.
    pub(crate) fn is_bulky(&self) -> bool {
        match &self.state {
            State::Resident(resident) => resident.bulk >= crate::gate::LARGE_VALUE,
            _ => self.memory() >= crate::gate::LARGE_VALUE,
        }
    }

    /// Whether it is empty, nothing waits for it, and the app has not opened it.
    pub(crate) fn is_unused(&self) -> bool {
        let State::Resident(resident) = &self.state else { return false };
        // Events that a client has offered wait for another client, even in an empty document.
        let has_offers = resident.doc.authors().is_some_and(|authors| !authors.is_empty());
        resident.doc.version().is_empty() && resident.is_quiet() && !resident.opened && !has_offers
    }

    /// Whether all of it is durable, and nothing waits for it or listens to it.
    pub(crate) fn is_idle(&self) -> bool {
        match &self.state {
            State::Resident(resident) => {
                resident.durable.covers(resident.doc.version()) && resident.is_quiet()
            }
            State::Evicted(_) => true,
            State::InTransit(_) => false,
        }
    }

    /// Returns the version if the document can be evicted, or removed if it is empty. It cannot if it has
    /// events that are not durable, if anything waits for it, or if it gets a second chance and was used since
    /// the last call.
    pub(crate) fn poll_evictable(&mut self, second_chance: bool) -> Option<VersionVector> {
        let State::Resident(resident) = &mut self.state else { return None };
        let used = std::mem::take(&mut resident.used) && second_chance;
        let version = resident.doc.version();
        let needless = !version.is_empty() || !resident.opened;
        (!used && needless && resident.durable.covers(version) && resident.is_quiet())
            .then(|| version.clone())
    }
}

impl<D: Document> Resident<D> {
    /// How many events it has.
    pub(crate) fn total(&self) -> u64 {
        self.total
    }

    /// Whether nothing waits for it or listens to it.
    fn is_quiet(&self) -> bool {
        self.pending.is_empty() && self.refused_snapshot.is_none() && !self.doc.is_watched()
    }

    fn memory(&self) -> usize {
        D::base_memory(self.doc.kind()).saturating_add((self.encoded + self.added).saturating_mul(PER_BYTE))
    }

    /// Records new events and their delta.
    pub(crate) fn record_change(
        &mut self,
        at: Millis,
        from: Option<LinkId>,
        novel: &[Span],
        delta: &Arc<Delta>,
    ) {
        let is_compact = D::is_compact(self.doc.kind(), delta);
        // Any peer may be sent what is in the cache.
        if !is_compact {
            let begun = self.total > 0; // a whole document has a shorter form
            self.delta_cache.put(delta.clone(), || begun.then(|| self.doc.version().clone()));
        }
        if self.recent.len() >= RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(Recent { before: self.total, at, from, novel: novel.to_vec() });
        self.total += events(novel);
        self.journal.push(delta.clone(), &self.doc);
        if delta.body.len() >= BULKY_DELTA {
            self.bulk = self.bulk.saturating_add(delta.body.len());
        }
        if is_compact {
            // Measuring the document would decode all of it.
            self.encoded += self.doc.weight(delta);
        } else {
            self.grow(self.doc.weight(delta));
        }
    }

    /// Shifts all times so that `now` is 0 and empties the delta cache, for the model checker.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.delta_cache = DeltaCache::default();
        for change in &mut self.recent {
            change.at = change.at.saturating_sub(now);
        }
    }

    /// Whether it is large and has grown by an eighth since its last snapshot was cached.
    pub(crate) fn needs_snapshot(&mut self, form: Form) -> bool {
        let total = self.total;
        let recent = |snapshot: Arc<Delta>| events(&snapshot.spans) >= total - total / 8;
        total >= LARGE_EVENTS && !self.cached_large(&VersionVector::new(), form).is_some_and(recent)
    }

    /// Encodes a snapshot, which also measures the document's size.
    pub(crate) fn encode_snapshot(&mut self) {
        let prepared = self.prepared.take().filter(|snapshot| self.is_snapshot(snapshot));
        let snapshot = prepared.unwrap_or_else(|| Arc::new(self.doc.delta_since(&VersionVector::new())));
        self.journal.compact(&snapshot);
        // A few events may have replaced most of the content.
        self.delta_cache.drop_compact();
        (self.encoded, self.added) = (self.doc.weight(&snapshot), 0);
        if self.total >= LARGE_EVENTS {
            self.delta_cache.put(snapshot, || Some(self.doc.version().clone()));
        }
    }

    /// Whether a delta of this document has all its events.
    pub(crate) fn is_snapshot(&self, delta: &Delta) -> bool {
        events(&delta.spans) == self.doc.version().total()
    }

    /// Whether the document is measured again once it has grown by this many bytes.
    pub(crate) fn outgrows(&self, bytes: usize) -> bool {
        self.added + bytes > self.encoded.max(MEASURE_AFTER)
    }

    /// A large delta that was encoded for a peer with the same version. Newer events must be sent after it.
    pub(crate) fn cached_large(&mut self, known: &VersionVector, form: Form) -> Option<Arc<Delta>> {
        let (cache, doc, _) = self.deltas(form);
        let (until, delta) = cache.large(known)?;
        (!doc.is_behind(until)).then(|| delta.clone())
    }

    /// Adds the encoded size of new events to the estimate, and measures the document again from time to
    /// time.
    fn grow(&mut self, bytes: usize) {
        self.added += bytes;
        if self.outgrows(0) {
            self.encode_snapshot();
        }
    }

    /// Whether this many more replicas may write in it. Edits of writers beyond the protocol's limit could
    /// not be sent.
    fn has_room_for(&self, writers: usize) -> bool {
        let most = if self.doc.kind() == Kind::DELETED { MAX_VERSION_ENTRIES } else { MAX_REMOTE_WRITERS };
        writers == 0 || self.doc.version().len() + writers <= most
    }

    /// Runs an edit and returns its delta. If `edit` panics, the events that it has written are still
    /// returned, because later events will depend on them.
    pub(crate) fn edit<R>(
        &mut self,
        edit: impl FnOnce(&mut D) -> R,
    ) -> (std::thread::Result<R>, Option<LocalDelta>) {
        let before = self.doc.version().clone();
        let result = catch_unwind(AssertUnwindSafe(|| edit(&mut self.doc)));
        let novel: Vec<Span> = self.doc.version().since(&before).collect();
        let change = (!novel.is_empty()).then(|| (Arc::new(self.doc.delta_since(&before)), novel));
        (result, change)
    }

    /// Applies a delta.
    pub(crate) fn apply(&mut self, delta: &Delta, latest: u64) -> Result<ApplyResult, ApplyError> {
        let version = self.doc.version();
        if !self.has_room_for(delta.spans.len()) {
            let new = delta.spans.iter().filter(|span| version.get(span.replica) == 0);
            if !self.has_room_for(new.count()) {
                return Err(ApplyError::Refused("the document would have too many writers"));
            }
        }
        let is_compact = D::is_compact(self.doc.kind(), delta);
        let applied = if is_compact {
            // The node has expanded or refused those that it does not trust.
            self.doc.apply_stored(delta)?
        } else {
            apply_as_peer(&mut self.doc, delta, latest)?
        };
        // A compact delta repeats at most the initial content, and leaving that out would decode all of it.
        let is_kept_whole = is_compact || applied.novel == delta.spans;
        let change = || if is_kept_whole { delta.clone() } else { self.delta_of(&applied.novel) };
        let change = (!applied.novel.is_empty()).then(|| Arc::new(change()));
        Ok((applied, change))
    }

    /// Applies a delta from the store, and returns what was new in it.
    pub(crate) fn apply_stored(&mut self, delta: &Delta) -> Result<Option<LocalDelta>, ApplyError> {
        let Applied { novel } = self.doc.apply_stored(delta)?;
        let change = || if novel == delta.spans { delta.clone() } else { self.delta_of(&novel) };
        Ok((!novel.is_empty()).then(|| Arc::new(change())).map(|change| (change, novel)))
    }

    /// The delta with these spans, which must be the last events of their replicas, or a shorter snapshot.
    fn delta_of(&self, novel: &[Span]) -> Delta {
        let mut before = self.doc.version().clone();
        for span in novel {
            before.lower(span.replica, span.after);
        }
        self.doc.delta_since(&before)
    }
}
