//! [`PeerDocs`]: what the peer on a link has of all documents, in bounded memory.
//!
//! A peer may want a million documents, so most have no entry. Once the digests of the two sides have been
//! equal, a document without an entry is known to be unchanged since then, and its entry is recreated from
//! the local version when it is next needed. Entries that the peer causes are charged to it.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Delta, Span, VersionVector};

use crate::link::peer_doc::{PeerDocState, Reservation};
use crate::link::refusal::Refusal;
use crate::link::scope::Scope;
use crate::{DocId, Interest, Kind, MAX_VERSION_ENTRIES};

/// How many compacted documents are remembered that a daemon has not acknowledged, as is true of all that it has sent.
/// Forgetting one costs at most another exchange of its versions.
const MAX_UNDURABLE: usize = 2048;

#[derive(Clone, Debug, Default)]
pub(crate) struct PeerDocs {
    /// Boxed, because an insertion moves the entries after it.
    states: SortedMap<DocId, Box<PeerDocState>>,
    /// The keys of idle documents that have the same version on both sides, and whether that version is
    /// durable at the peer.
    compacted: SortedMap<[u64; 2], bool>,
    /// How often a document that is not durable at the peer was compacted, since those were last forgotten.
    undurable: usize,
    /// Whether the compacted documents are those of a daemon.
    is_of_daemon: bool,
    /// The last frame that has carried any of the compacted documents.
    last_compacted_frame: u64,
    /// The sum of [`PeerDocState::charged_entries`].
    charged_entries: usize,
    /// The sum of [`PeerDocState::reservation`].
    reservation: Reservation,
    /// The number of documents that have a [`Refusal`].
    refused: usize,
    /// Whether the digests have been equal since either interest last changed.
    in_sync: bool,
    /// If an interest has changed since the digests were equal, the documents that this still holds for.
    in_sync_within: Option<Box<Interest>>,
}

impl PeerDocs {
    pub(crate) fn get(&self, doc: &DocId) -> Option<&PeerDocState> {
        self.states.get(doc).map(Box::as_ref)
    }

    pub(crate) fn get_mut(&mut self, doc: &DocId) -> Option<&mut PeerDocState> {
        self.states.get_mut(doc).map(Box::as_mut)
    }

    /// The state of a document, which is created empty if there is none.
    pub(crate) fn entry(&mut self, doc: &DocId) -> &mut PeerDocState {
        self.states.entry(doc.clone()).or_default()
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        self.states.contains_key(doc)
    }

    /// The kind that the peer gave a document.
    pub(crate) fn kind(&self, doc: &DocId) -> Option<Kind> {
        self.get(doc)?.kind()
    }

    pub(crate) fn len(&self) -> usize {
        self.states.len()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &DocId> {
        self.states.keys()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&DocId, &PeerDocState)> {
        self.states.iter().map(|(doc, state)| (doc, state.as_ref()))
    }

    /// Records something that the peer reported about a document, and charges the peer for the memory.
    pub(crate) fn charge<R>(&mut self, doc: &DocId, record: impl FnOnce(&mut PeerDocState) -> R) -> R {
        self.charge_up_to(doc, usize::MAX, record)
    }

    /// Like [`charge`](Self::charge), for a version that shares all but `most` entries with one that is here.
    pub(crate) fn charge_up_to<R>(
        &mut self,
        doc: &DocId,
        most: usize,
        record: impl FnOnce(&mut PeerDocState) -> R,
    ) -> R {
        self.account(doc, |state| state.charge(most, record))
    }

    /// Changes the state of a document, and keeps the sums of its charges right.
    fn account<R>(&mut self, doc: &DocId, change: impl FnOnce(&mut PeerDocState) -> R) -> R {
        let state = self.entry(doc);
        let (charged, reservation) = (state.charged_entries(), state.reservation());
        let result = change(state);
        let now = (state.charged_entries(), state.reservation());
        self.charged_entries = self.charged_entries - charged + now.0;
        self.reservation = self.reservation.replace(reservation, now.1);
        result
    }

    /// Sets memory aside for the pages of a version, beyond the peer's allowance. Returns `false` if the pages of
    /// other versions still take too much.
    pub(crate) fn reserve(&mut self, doc: &DocId, entries: usize) -> bool {
        let reserved = self.reservation.entries();
        let has_room = reserved == 0 || reserved + entries <= MAX_VERSION_ENTRIES;
        if has_room {
            self.account(doc, |state| state.reserve(entries));
        }
        has_room
    }

    /// See [`PeerDocState::share`]. Returns whether anything was refunded.
    pub(crate) fn share(&mut self, doc: &DocId, ours: &VersionVector) -> bool {
        let can_share = self.get(doc).is_some_and(|state| state.can_share(ours));
        if can_share {
            self.account(doc, |state| state.share(ours));
        }
        can_share
    }

    /// What the peer counts for in the limit for all peers. Entries from pages take half as much as others.
    pub(crate) fn total_charge(&self) -> usize {
        self.charged_entries + self.reservation.used() / 2
    }

    /// The memory charged to the peer, in version entries.
    pub(crate) fn charged_entries(&self) -> usize {
        self.charged_entries
    }

    pub(super) fn set_refusal(&mut self, doc: &DocId, refusal: Refusal) {
        let is_new = self.charge(doc, |state| state.set_refusal(refusal));
        self.refused += usize::from(is_new);
    }

    /// Ends the refusal of a document.
    pub(crate) fn accept_again(&mut self, doc: &DocId) {
        if self.states.get_mut(doc).is_some_and(|state| state.accept_again()) {
            self.refused -= 1;
        }
    }

    /// How many documents are refused.
    pub(crate) fn refused(&self) -> usize {
        self.refused
    }

    pub(crate) fn has_refused(&self) -> bool {
        self.refused > 0
    }

    /// Starts afresh with a document that was replaced by its tombstone.
    pub(crate) fn restart(&mut self, doc: &DocId) {
        if let Some(state) = self.states.get_mut(doc) {
            self.refused -= usize::from(state.refusal().is_some());
            state.restart();
        }
    }

    /// See [`PeerDocState::mark_outdated`].
    pub(crate) fn mark_outdated(&mut self, is_affected: impl Fn(&DocId) -> bool) {
        let affected = self.states.iter_mut().filter(|(doc, state)| state.has_version() && is_affected(doc));
        affected.for_each(|(_, state)| state.mark_outdated());
    }

    /// See [`PeerDocState::forget`].
    pub(crate) fn forget(&mut self, doc: &DocId, had: &VersionVector) {
        self.restart(doc);
        self.compacted.remove(&doc.key);
        self.entry(doc).forget(had);
    }

    /// Forgets a document that no longer exists here, and refunds its charge.
    pub(crate) fn remove(&mut self, doc: &DocId) {
        self.compacted.remove(&doc.key);
        let Some(state) = self.states.remove(doc) else { return };
        self.refused -= usize::from(state.refusal().is_some());
        self.charged_entries -= state.charged_entries();
        self.reservation = self.reservation.replace(state.reservation(), Reservation::default());
    }

    /// Records that the digests are equal. Returns whether that is new.
    pub(crate) fn mark_in_sync(&mut self) -> bool {
        self.in_sync_within = None;
        !std::mem::replace(&mut self.in_sync, true)
    }

    /// Handles a change of either interest, given the documents that both sides wanted `before` and want
    /// `now`.
    pub(crate) fn handle_interest_change(&mut self, before: &Interest, now: &Interest) {
        let within = if std::mem::take(&mut self.in_sync) {
            Some(before.meet(now))
        } else {
            self.in_sync_within.take().map(|within| within.meet(now))
        };
        self.in_sync_within = within.map(Box::new);
        if !now.includes_all(before) {
            // Documents outside the shared interest can change without this link noticing.
            self.compacted.clear();
        }
    }

    /// Whether the digests have been equal for everything that both sides want now.
    pub(crate) fn is_in_sync(&self, ours: &Interest, theirs: &Interest) -> bool {
        self.in_sync
            || self.in_sync_within.as_ref().is_some_and(|within| within.includes_all(&ours.meet(theirs)))
    }

    /// Whether a document is compacted, or was covered by the digests when they were last equal. Digests
    /// leave out documents that a client writes but does not want.
    pub(crate) fn was_in_sync(&self, ours: &Interest, scope: &Scope, doc: &DocId) -> bool {
        let compared = self.in_sync && ours.includes(doc) && scope.wants(doc)
            || self.in_sync_within.as_ref().is_some_and(|within| within.includes(doc));
        compared || self.compacted.contains_key(&doc.key)
    }

    /// Recreates the entry of a document that has none, if the peer's version can be inferred: it is the
    /// local `version` without `new_spans`. A change can then be pushed without first exchanging versions.
    ///
    /// Returns whether an entry was created for which `Output::Synced` is still to be reported.
    pub(crate) fn infer_version(
        &mut self,
        ours: &Interest,
        scope: &Scope,
        doc: &DocId,
        version: &VersionVector,
        new_spans: &[Span],
    ) -> bool {
        if self.contains(doc) {
            return false;
        }
        let compacted = self.compacted.remove(&doc.key);
        if !self.in_sync && self.in_sync_within.is_none() && compacted.is_none() {
            return false;
        }
        let mut before = version.clone();
        for span in new_spans {
            before.lower(span.replica, span.after);
        }
        let state = match compacted {
            Some(is_durable) => {
                let mut state = PeerDocState::restored(before, is_durable, self.is_of_daemon);
                state.record_frame(self.last_compacted_frame);
                state
            }
            None if self.was_in_sync(ours, scope, doc) => PeerDocState::in_sync(before),
            None if before.is_empty() => PeerDocState::without_events(),
            None => return false,
        };
        self.states.insert(doc.clone(), Box::new(state));
        compacted.is_none()
    }

    /// Whether both sides are known to have exactly this version of a document.
    pub(crate) fn is_settled(&self, doc: &DocId, kind: Kind, version: &VersionVector) -> bool {
        self.get(doc).is_some_and(|state| state.is_settled(kind, version))
    }

    /// Shrinks the entry of a [settled](Self::is_settled) document to its key and one bit.
    pub(crate) fn compact(&mut self, doc: &DocId, version: &VersionVector, is_of_daemon: bool) {
        let Some(state) = self.states.remove(doc) else { return };
        self.last_compacted_frame = self.last_compacted_frame.max(state.last_frame());
        self.charged_entries -= state.charged_entries();
        self.reservation = self.reservation.replace(state.reservation(), Reservation::default());

        self.is_of_daemon = is_of_daemon;
        let is_durable = state.durable().covers(version);
        self.undurable += usize::from(is_of_daemon && !is_durable);
        // The durable documents stay, and this scans them too, so it gets rarer as they become more.
        if self.undurable > MAX_UNDURABLE.max(self.compacted.len() / 2) {
            self.compacted.retain(|_, is_durable| *is_durable);
            self.undurable = 0;
        }
        self.compacted.insert(doc.key, is_durable);
    }

    /// Whether a document is compacted and durable at the peer.
    pub(crate) fn is_compacted_durable(&self, doc: &DocId) -> bool {
        self.compacted.get(&doc.key) == Some(&true)
    }

    /// Drops the entries that [can be inferred](Self::infer_version), and returns their documents. Returns
    /// `None`, and drops nothing, unless the digests have been equal and no document is refused.
    pub(crate) fn drop_inferable(&mut self, ours: &Interest, scope: &Scope) -> Option<Vec<DocId>> {
        if !self.in_sync || self.has_refused() {
            return None;
        }
        // A client reports the version of a document that it writes but does not want only once.
        let states = std::mem::take(&mut self.states).into_iter();
        let (dropped, kept): (SortedMap<_, _>, _) =
            states.partition(|(doc, _)| self.was_in_sync(ours, scope, doc));
        self.states = kept;
        self.compacted.clear();
        self.charged_entries = self.states.values().map(|state| state.charged_entries()).sum();
        for state in dropped.values() {
            self.reservation = self.reservation.replace(state.reservation(), Reservation::default());
        }
        Some(dropped.into_keys().collect())
    }

    /// Records that a delta of a document that needs atomic delivery was dropped.
    pub(crate) fn record_dropped(&mut self, doc: &DocId, delta: &Delta) {
        if let Some(state) = self.get_mut(doc) {
            state.record_dropped(delta);
        }
    }

    /// Whether a document has a [`Refusal`], even if its deltas are being read again.
    pub(crate) fn has_failed(&self, doc: &DocId) -> bool {
        self.get(doc).is_some_and(|state| state.refusal().is_some())
    }

    pub(crate) fn is_refused(&self, doc: &DocId) -> bool {
        self.get(doc).is_some_and(PeerDocState::is_refused)
    }
}

/// Entries of a version that a peer has announced or acknowledged.
#[derive(Clone, Copy)]
pub(crate) struct Reported<'a> {
    pub(crate) doc: &'a DocId,
    pub(crate) version: &'a VersionVector,
    /// How many of them the peer is charged for at most. The rest share their memory with another version.
    pub(crate) max_charge: usize,
}

impl<'a> Reported<'a> {
    /// Entries that were listed one by one, and so are all charged.
    pub(crate) fn listed(doc: &'a DocId, version: &'a VersionVector) -> Self {
        Reported { doc, version, max_charge: usize::MAX }
    }
}
