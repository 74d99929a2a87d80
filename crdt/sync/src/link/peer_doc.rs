//! [`PeerDocState`]: what the peer on a link has of one document, and what it has been told about it.

use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Delta, ReplicaId, Span, VersionVector};

use crate::docs::DocSlot;
use crate::docs::steps::StepSize;
use crate::link::gossip::atomic::Dropped;
use crate::link::receipts::InFlight;
use crate::link::refusal::Refusal;
use crate::{DeletionConflict, Document, Kind, Millis};

/// What each document that a peer mentions is charged, in version entries, on top of its versions.
pub(crate) const DOC_OVERHEAD: usize = 6;

/// A charge above this is refunded once the peer's versions can share their memory with ours.
const MIN_REFUND: usize = 1024;

/// Version entries that are set aside for pages, and how many of them have arrived.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reservation {
    entries: usize,
    used: usize,
}

impl Reservation {
    pub(super) fn entries(self) -> usize {
        self.entries
    }

    pub(super) fn used(self) -> usize {
        self.used
    }

    /// This sum of reservations, after one of them has changed.
    pub(super) fn replace(self, old: Self, new: Self) -> Self {
        Reservation {
            entries: self.entries - old.entries + new.entries,
            used: self.used - old.used + new.used,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct PeerDocState {
    /// The kind that the peer gave the document.
    kind: Option<Kind>,
    /// The events that the peer has reported or sent.
    reported: VersionVector,
    /// `reported`, plus the events sent to the peer on this link. The next delta starts here.
    known: VersionVector,
    in_flight: InFlight,
    /// The document's event count when `known` last covered all of it, or 0. This finds the missing events
    /// without a scan of all writers.
    caught_up_at: u64,
    /// The events that the peer has acknowledged as durable.
    durable: VersionVector,
    /// The version in our Have frames so far; `None` if the next one must contain the whole version.
    announced: Option<VersionVector>,
    /// The version in our Ack frames so far.
    acked: VersionVector,
    /// The memory charged to the peer for this document, in version entries.
    charged_entries: usize,
    reservation: Reservation,
    /// Whether we have sent a Have, so that a Have from the peer needs no reply.
    have_sent: bool,
    /// Whether the peer's version is known, so that deltas can be sent.
    has_version: bool,
    /// Whether `Output::Synced` has been reported.
    synced: bool,
    /// Whether the peer has not stated its version since this node began to want the document again.
    is_outdated: bool,
    /// Whether an edit exceeds the maximum size of a transfer. No further deltas are sent then.
    too_large: bool,
    /// Set if the peer's deltas are not accepted, or have failed and are being tried again.
    refusal: Option<Box<Refusal>>,
    /// Whether the peer's document has another kind or type, so that it refuses our deltas too.
    incompatible: bool,
    /// Set while the peer has a tombstone that does not cover our document.
    deletion_conflict: Option<DeletionConflict>,
    /// Whether the last delta was computed for [atomic delivery](crate::link::gossip::atomic).
    atomic: bool,
    dropped: Dropped,
    step: StepSize,
}

/// The contents of a Have frame.
pub(crate) struct Announcement {
    pub(crate) entries: VersionVector,
    /// Whether the entries are only those that changed since the last Have.
    pub(crate) is_update: bool,
}

impl PeerDocState {
    /// The state of a new document, of which the peer cannot have any events.
    pub(super) fn without_events() -> Self {
        PeerDocState { has_version: true, ..Self::default() }
    }

    /// The state of a document that both sides know to have this version.
    pub(super) fn in_sync(version: VersionVector) -> Self {
        let (known, reported) = (version.clone(), version.clone());
        PeerDocState { known, reported, announced: Some(version), ..Self::without_events() }
    }

    /// The state of a document that was compacted at this version. Two daemons that both compact it would reply to each
    /// other's Have for ever, so a daemon counts as told.
    pub(super) fn restored(version: VersionVector, is_durable: bool, is_daemon: bool) -> Self {
        let durable = if is_durable { version.clone() } else { VersionVector::new() };
        PeerDocState { durable, synced: true, have_sent: is_daemon, ..Self::in_sync(version) }
    }

    pub(crate) fn kind(&self) -> Option<Kind> {
        self.kind
    }

    pub(crate) fn reported(&self) -> &VersionVector {
        &self.reported
    }

    pub(crate) fn known(&self) -> &VersionVector {
        &self.known
    }

    pub(crate) fn durable(&self) -> &VersionVector {
        &self.durable
    }

    /// The events that the peer has said it has. It does not announce those that it acknowledges.
    pub(crate) fn confirmed(&self) -> VersionVector {
        self.reported.clone().merged(&self.durable)
    }

    pub(crate) fn announced(&self) -> Option<&VersionVector> {
        self.announced.as_ref()
    }

    pub(crate) fn has_version(&self) -> bool {
        self.has_version
    }

    pub(crate) fn is_have_sent(&self) -> bool {
        self.have_sent
    }

    /// Whether neither side has told the other its version yet.
    pub(crate) fn is_unintroduced(&self) -> bool {
        !self.has_version && !self.have_sent
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.synced
    }

    /// Whether the peer's deltas are dropped unread.
    pub(crate) fn is_refused(&self) -> bool {
        self.refusal().is_some_and(Refusal::drops_deltas)
    }

    /// Why the peer's deltas have been refused, if they have. It is empty unless the peer is a daemon.
    pub(crate) fn cause_of_refusal(&self) -> Option<&str> {
        self.refusal().map(Refusal::cause)
    }

    pub(super) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_deref()
    }

    pub(crate) fn is_incompatible(&self) -> bool {
        self.is_refused() && self.incompatible
    }

    pub(crate) fn mark_incompatible(&mut self) {
        self.incompatible = true;
    }

    pub(crate) fn deletion_conflict(&self) -> Option<DeletionConflict> {
        self.deletion_conflict
    }

    pub(crate) fn set_deletion_conflict(&mut self, conflict: DeletionConflict) {
        self.deletion_conflict = Some(conflict);
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.too_large
    }

    /// Whether the peer has events that we have not acknowledged.
    pub(crate) fn has_unacked(&self) -> bool {
        !self.acked.covers(&self.reported)
    }

    /// Whether each of these events is at the peer or has been announced to it.
    pub(crate) fn is_aware_of(&self, version: &VersionVector) -> bool {
        let announced = |replica| self.announced.as_ref().map_or(0, |announced| announced.get(replica));
        version.since(&self.known).all(|span| announced(span.replica) >= span.to)
    }

    pub(super) fn is_settled(&self, kind: Kind, version: &VersionVector) -> bool {
        self.has_version
            && self.synced
            && self.refusal.is_none()
            && self.deletion_conflict.is_none()
            && self.kind.is_none_or(|theirs| theirs == kind)
            && self.known.covers(version)
            && version.covers(&self.reported)
    }

    pub(super) fn charged_entries(&self) -> usize {
        self.charged_entries
    }

    pub(super) fn reservation(&self) -> Reservation {
        self.reservation
    }

    pub(super) fn reserve(&mut self, entries: usize) {
        self.reservation.entries += entries;
    }

    /// Whether the peer's versions take much memory, and have no events beyond `ours`.
    pub(super) fn can_share(&self, ours: &VersionVector) -> bool {
        let is_large = self.reservation.entries > 0 || self.charged_entries > MIN_REFUND;
        is_large && ours.covers(&self.reported) && ours.covers(&self.durable)
    }

    /// Rebuilds the peer's versions from the nodes of `ours`, and refunds their charge.
    pub(super) fn share(&mut self, ours: &VersionVector) {
        for version in [&mut self.reported, &mut self.known, &mut self.durable] {
            *version = ours.meet(version).merged(version);
        }
        (self.charged_entries, self.reservation) = (DOC_OVERHEAD, Reservation::default());
    }

    /// Runs `record`, and charges for the entries that it adds, up to `most`. A reservation is used up first.
    pub(super) fn charge<R>(&mut self, most: usize, record: impl FnOnce(&mut Self) -> R) -> R {
        let entries = |state: &Self| state.reported.len() + state.durable.len();
        let before = entries(self);
        let result = record(self);
        let overhead = if self.charged_entries == 0 { DOC_OVERHEAD } else { 0 };
        let added = (entries(self) - before).min(most);
        let reserved = added.min(self.reservation.entries - self.reservation.used);
        self.reservation.used += reserved;
        self.charged_entries += added - reserved + overhead;
        result
    }

    /// Returns whether the document had no refusal before.
    pub(super) fn set_refusal(&mut self, refusal: Refusal) -> bool {
        self.refusal.replace(Box::new(refusal)).is_none()
    }

    /// Returns whether the document had a refusal.
    pub(super) fn accept_again(&mut self) -> bool {
        self.refusal.take().is_some()
    }

    /// See [`Refusal::end_pause`].
    pub(super) fn end_pause(&mut self, now: Millis) -> bool {
        self.refusal.as_mut().is_some_and(|refusal| refusal.end_pause(now))
    }

    /// Records a delta that has failed or is dropped unread, if the document will be requested again. The peer counts it
    /// as sent, so that request must name its authors.
    pub(crate) fn record_refused(&mut self, delta: &Delta) {
        if self.refusal().is_some_and(Refusal::is_temporary) {
            self.record_received(&delta.spans);
            self.record_dropped(delta);
        }
    }

    /// Forgets what was announced and refused, because it concerned a document that has been replaced.
    pub(super) fn restart(&mut self) {
        (self.have_sent, self.announced, self.too_large, self.refusal) = (false, None, false, None);
        self.deletion_conflict = None;
        // A peer that had the tombstone first has ignored the earlier acknowledgements.
        self.acked = VersionVector::new();
    }

    /// Starts afresh with a document that was forgotten here at a version that is durable elsewhere. The peer does not know of
    /// that, and may never announce those events again, so the document is synced only once they are back.
    pub(super) fn forget(&mut self, had: &VersionVector) {
        self.reported.merge(had);
        (self.has_version, self.synced, self.caught_up_at) = (true, false, 0);
    }

    /// Records that the peer may have events which it has not mentioned, because this node did not want them.
    pub(super) fn mark_outdated(&mut self) {
        (self.is_outdated, self.synced) = (true, false);
    }

    /// Records a Have from the peer. Returns whether it needs a Have in reply.
    pub(crate) fn record_have(&mut self, kind: Kind, version: &VersionVector) -> bool {
        self.kind = Some(kind);
        self.reported.merge(version);
        self.known.merge(version);
        if !self.have_sent {
            self.announced = None;
        }
        !self.have_sent
    }

    /// Counts the version that both sides have inferred as announced.
    pub(crate) fn mark_inferred_by_peer(&mut self) {
        self.have_sent |= self.announced.is_some();
    }

    /// Records that equal digests have shown both sides to have this version.
    pub(crate) fn record_equal(&mut self, version: &VersionVector) {
        self.reported.merge(version);
        self.known.merge(version);
        self.announced.get_or_insert_default().merge(version);
    }

    /// Records a delta from the peer, which proves that the peer has these events.
    pub(crate) fn record_received(&mut self, spans: &[Span]) {
        for span in spans {
            self.reported.advance(span.replica, span.to);
            self.known.advance(span.replica, span.to);
        }
    }

    /// Records that the peer has each author's events up to a number, and wants the rest. Later events that were sent
    /// count as lost, unless they may follow the `delivered` frames or are part of the current transfer.
    pub(crate) fn record_want(
        &mut self,
        wanted: &[(ReplicaId, u64)],
        delivered: u64,
        is_in_transfer: impl Fn(ReplicaId, u64) -> bool,
    ) {
        let mut is_transferring = false;
        for &(author, seq) in wanted {
            self.reported.advance(author, seq);
            self.known.advance(author, seq);
            if is_in_transfer(author, seq) {
                is_transferring = true;
            } else if !self.in_flight.may_carry(author, seq, delivered) {
                self.resend_after(author, seq);
            }
        }
        // `known` includes all of a transfer, whose last frame has no number yet.
        if is_transferring {
            self.in_flight.clear_checkpoint();
        } else {
            self.in_flight.set_checkpoint(&self.known, delivered);
        }
    }

    fn resend_after(&mut self, author: ReplicaId, seq: u64) {
        self.caught_up_at = 0;
        self.known.lower(author, seq);
    }

    /// The number of the last frame with content of this document.
    pub(super) fn last_frame(&self) -> u64 {
        self.in_flight.last_frame()
    }

    pub(super) fn record_frame(&mut self, number: u64) {
        self.in_flight.record_frame(number);
    }

    /// Records an Ack from the peer.
    pub(crate) fn record_ack(&mut self, version: &VersionVector) {
        self.durable.merge(version);
    }

    /// Records that the peer's version is known. Returns whether that is new.
    pub(crate) fn mark_version_known(&mut self) -> bool {
        self.is_outdated = false;
        !std::mem::replace(&mut self.has_version, true)
    }

    /// Checks whether the local `version` now covers what the peer reported. Returns `None` if the peer's
    /// version is unknown or outdated, or if an earlier check succeeded.
    pub(crate) fn check_synced(&mut self, version: &VersionVector) -> Option<bool> {
        if !self.has_version || self.is_outdated || self.synced {
            return None;
        }
        self.synced = version.covers(&self.reported);
        Some(self.synced)
    }

    /// Supplies the kind for asking about a document that the peer has not announced.
    pub(crate) fn assume_kind(&mut self, kind: Kind) {
        self.kind.get_or_insert(kind);
    }

    /// Makes the next Have contain the whole version.
    pub(crate) fn reannounce(&mut self) {
        self.announced = None;
    }

    /// The next Have for the local `version`, which then counts as announced; `None` if it would say nothing
    /// new. With `confirm_receipt`, it also lists the peer's own events unless they have been acknowledged.
    pub(crate) fn next_have(
        &mut self,
        version: &VersionVector,
        confirm_receipt: bool,
    ) -> Option<Announcement> {
        let announcement = match &self.announced {
            None => Announcement { entries: version.clone(), is_update: false },
            Some(announced) => {
                let told = announced.clone().merged(if confirm_receipt { &self.acked } else { &self.known });
                let entries = version.since(&told).map(|span| (span.replica, span.to)).collect();
                Announcement { entries, is_update: true }
            }
        };
        if announcement.is_update && announcement.entries.is_empty() {
            return None;
        }
        (self.announced, self.have_sent) = (Some(version.clone()), true);
        Some(announcement)
    }

    /// The entries of the next Ack for the locally `durable` version, which then count as acknowledged.
    pub(crate) fn next_ack(&mut self, durable: &VersionVector) -> Option<VersionVector> {
        let entries = if self.acked.is_empty() {
            durable.clone()
        } else {
            durable.since(&self.acked).map(|span| (span.replica, span.to)).collect()
        };
        self.acked.merge(durable);
        (!entries.is_empty()).then_some(entries)
    }

    /// Begins a delta: returns the events that the peer lacks, and whether they need atomic delivery.
    pub(crate) fn begin_delta<D: Document>(&mut self, slot: &DocSlot<D>) -> (Vec<Span>, bool) {
        let spans = slot.missing_from(&self.known, self.caught_up_at);
        debug_assert!(slot.version().since(&self.known).eq(spans.iter().copied()));
        self.atomic = D::needs_atomic_delivery(slot.kind());
        (spans, self.atomic)
    }

    /// Where the next delta starts, and the limit for its size.
    pub(crate) fn next_step(&mut self) -> (&VersionVector, &mut StepSize) {
        (&self.known, &mut self.step)
    }

    /// Records that these events are being sent.
    pub(crate) fn record_sent(&mut self, spans: &[Span]) {
        for span in spans {
            self.known.advance(span.replica, span.to);
        }
    }

    /// Records that the peer is being sent everything that it lacks of this version. Unlike the spans of a large
    /// delta, this takes no memory of its own.
    pub(crate) fn record_sent_all(&mut self, version: &VersionVector) {
        self.known = version.clone().merged(&self.known);
    }

    /// Records the document's event count if the peer now has all of it, and `None` otherwise.
    pub(crate) fn set_caught_up(&mut self, events: Option<u64>) {
        self.caught_up_at = events.unwrap_or(0);
    }

    /// Stops sending deltas.
    pub(crate) fn mark_too_large(&mut self) {
        self.too_large = true;
    }

    /// Makes the next delta a snapshot of the whole document.
    pub(crate) fn resend_all(&mut self) {
        (self.known, self.caught_up_at) = (VersionVector::new(), 0);
    }

    /// Skips the announced events of authors that the peer has just grafted: it has received them by another
    /// path, or will request them.
    pub(crate) fn skip_announced(&mut self, authors: &SortedSet<ReplicaId>) {
        // Atomic delivery must know for certain what the peer has.
        let Some(announced) = self.announced.as_ref().filter(|_| !self.atomic) else { return };
        for (author, seq) in announced.iter().filter(|(author, _)| authors.contains(author)) {
            self.known.advance(author, seq);
        }
        // The deltas that follow must not hide that these events were never sent.
        self.in_flight.set_checkpoint(&self.known, u64::MAX);
    }

    /// Records that an atomic delta from the peer was dropped.
    pub(crate) fn record_dropped(&mut self, delta: &Delta) {
        self.dropped.add(delta);
    }

    /// Whether an atomic delta makes up for all dropped ones. If not, it counts as dropped too, and the usual
    /// request for missing events brings them again together.
    pub(crate) fn admit_atomic(&mut self, version: &VersionVector, delta: &Delta) -> bool {
        let is_repaired = self.dropped.is_repaired_by(version, delta);
        if !is_repaired {
            self.dropped.add(delta);
        }
        is_repaired
    }
}
