//! Have frames, by which peers announce their versions of a document.

use std::collections::BTreeSet;

use crdt_core::VersionVector;

use crate::frame::{AGE_STEP, Entry, Frame};
use crate::link::Fault;
use crate::link::handshake::Capabilities;
use crate::node::Node;
use crate::summaries::Subject;
use crate::{DocId, Document, Kind, LinkId, MAX_VERSION_ENTRIES, Millis};

/// A peer that lacks at most this many events of a document is served like one that is up to date.
const NEARLY_CAUGHT_UP: u64 = 32;

/// The documents to announce on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Announcements {
    /// Documents to announce now.
    due: BTreeSet<DocId>,
    /// Documents to announce at `flush_at`, so that one Have covers many changes.
    delayed: BTreeSet<DocId>,
    flush_at: Option<Millis>,
    /// Documents with events that were not pushed because the peer pruned their authors.
    withheld: BTreeSet<DocId>,
}

impl Announcements {
    /// Announces a document as soon as possible. Returns `false` if it was due already.
    pub(crate) fn push(&mut self, doc: &DocId) -> bool {
        self.due.insert(doc.clone())
    }

    /// Announces a document with the next batch, which is sent at `at` unless it has a time already.
    pub(crate) fn push_delayed(&mut self, at: Millis, doc: &DocId) {
        if !self.delayed.contains(doc) {
            self.delayed.insert(doc.clone());
            self.flush_at.get_or_insert(at);
        }
    }

    /// Records that events of a document are announced instead of pushed.
    pub(super) fn withhold(&mut self, at: Millis, doc: &DocId) {
        self.withheld.insert(doc.clone());
        self.push_delayed(at, doc);
    }

    /// Records that nothing of a document is withheld any more.
    pub(super) fn release(&mut self, doc: &DocId) {
        self.withheld.remove(doc);
    }

    pub(super) fn withheld(&self) -> impl Iterator<Item = &DocId> {
        self.withheld.iter()
    }

    /// Makes the delayed announcements due now.
    pub(crate) fn flush_delayed(&mut self) {
        self.due.append(&mut self.delayed);
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.due.is_empty()
    }

    fn next(&mut self) -> Option<DocId> {
        self.due.pop_first()
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.flush_at
    }

    pub(crate) fn handle_timeout(&mut self, now: Millis) {
        if self.flush_at.take_if(|at| *at <= now).is_some() {
            self.due.extend(std::mem::take(&mut self.delayed));
        }
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        [&self.due, &self.delayed, &self.withheld].iter().any(|set| set.contains(doc))
    }

    /// Whether nothing is due or withheld. A delayed announcement recreates the state that it needs.
    pub(crate) fn is_idle(&self) -> bool {
        self.due.is_empty() && self.withheld.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.due.len()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.flush_at = self.flush_at.map(|at| at.saturating_sub(now));
    }

    /// Loses the delayed announcements, as an injected bug.
    #[cfg(feature = "testkit")]
    pub(crate) fn drop_delayed(&mut self) {
        (self.flush_at, self.delayed) = Default::default();
    }
}

/// What to announce to a peer that cannot hold all writers of `version`: the events that it has `reported`, so
/// that it still sends its own edits, and one that it lacks, so that it does not consider itself in sync.
fn for_older_peer(version: &VersionVector, reported: &VersionVector) -> VersionVector {
    let lacked = version.iter().find(|(replica, _)| reported.get(*replica) == 0);
    version.meet(reported).merged(&lacked.into_iter().collect())
}

impl<D: Document> Node<D> {
    pub(crate) fn stage_have(&mut self, now: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some(doc) = link.announcements.next() else { return Ok(()) };
        if !link.scope.accepts_name(&doc) {
            self.outputs.extend(link.scope.hide(id, &doc));
            return Ok(());
        }
        let Some(kind) = self.docs.kind(&doc).or_else(|| link.docs.kind(&doc)) else { return Ok(()) };
        let version = self.docs.version(&doc);
        link.infer_version(&self.config.interest, &doc, version, &[]);
        // A client whose last edits are not durable yet is at least told that they have arrived.
        let confirm_receipt = !link.handshake.is_daemon() && self.acks.is_owed(&doc, id);
        let reduced = (!link.accepts_writers(version))
            .then(|| for_older_peer(version, link.docs.entry(&doc).reported()));
        let version = reduced.as_ref().unwrap_or(version);
        let Some(have) = link.docs.entry(&doc).next_have(version, confirm_receipt) else { return Ok(()) };
        let index = link.doc_index(&doc, kind)?;
        if link.stage_summary(index, Subject::Have, version, &have.entries) {
            return Ok(());
        }
        // Ages let the peer see whether the events would have arrived sooner over this link.
        let slot =
            self.docs.get(&doc).filter(|_| have.is_update && link.handshake.supports(Capabilities::AGES));
        let age = |(replica, seq)| slot.and_then(|slot| slot.age(now, replica, seq));
        let mut ages: Vec<u64> =
            have.entries.iter().map(|entry| age(entry).map_or(0, |(age, _)| age / AGE_STEP + 1)).collect();
        if ages.iter().all(|age| *age == 0) {
            ages.clear();
        }
        let frame = Frame::Have { doc: index, version: link.wire.encode_version(&have.entries)?, ages };
        link.wire.stage(&frame);
        self.compact_peer_doc(id, &doc);
        Ok(())
    }

    pub(crate) fn handle_have(
        &mut self,
        now: Millis,
        id: LinkId,
        index: u64,
        entries: &[Entry],
        ages: &[u64],
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        let theirs = link.wire.decode_version(entries)?;
        if !self.admit_have(id, &doc, kind, !theirs.is_empty()) {
            return Ok(());
        }
        self.record_have(now, id, &doc, kind, &theirs, usize::MAX)?;
        for ((replica, seq), age) in entries.iter().zip(ages).filter(|(_, age)| **age > 0) {
            let Some(link) = self.links.get(&id) else { break };
            let author = link.wire.replica_at(*replica)?;
            self.compare_paths(now, id, &doc, author, *seq, (age - 1).saturating_mul(AGE_STEP));
        }
        self.compact_peer_doc(id, &doc);
        Ok(())
    }

    /// Whether to record the version that a peer announces for a document of this kind.
    pub(crate) fn admit_have(&mut self, id: LinkId, doc: &DocId, kind: Kind, has_events: bool) -> bool {
        let Some(link) = self.links.get(&id) else { return false };
        // Near the peer's memory limit, new documents are skipped. The next digest finds them again.
        let is_full = link.docs.charged_entries() > self.max_charged_entries() / 4 * 3;
        if is_full && !link.docs.contains(doc) {
            return false;
        }
        let is_admitted = self.admit_doc(id, doc, kind);
        if !is_admitted && has_events {
            self.report_other_kind(id, doc, kind);
        }
        is_admitted
    }

    /// Reports that the peer has written a document of the same name and another kind, which cannot be merged.
    fn report_other_kind(&mut self, id: LinkId, doc: &DocId, theirs: Kind) {
        // An empty document can still become one of the peer's kind, if this program supports that.
        let is_final = !self.docs.version(doc).is_empty() || D::create(theirs, self.config.id).is_none();
        let may_know = self.links.get(&id).is_some_and(|link| link.scope.may_read(doc));
        let Some(ours) = self.docs.kind(doc).filter(|_| is_final && may_know) else { return };
        if ours != theirs && ours != Kind::DELETED && theirs != Kind::DELETED {
            self.mark_incompatible(id, doc);
            let (ours, theirs) = (ours.describe(), theirs.describe());
            self.refuse(
                id,
                doc,
                &format!("the document is {ours} here, but {theirs} at the peer; it is unchanged"),
            );
        }
    }

    /// Records entries of the peer's version, charges for at most `max_charge` of them, and schedules our own Have.
    pub(crate) fn record_entries(
        &mut self,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        theirs: &VersionVector,
        max_charge: usize,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.infer_version(&self.config.interest, doc, self.docs.version(doc), &[]);
        if link.docs.charge_up_to(doc, max_charge, |state| state.record_have(kind, theirs)) {
            link.announcements.push(doc);
        }
        if link.docs.entry(doc).reported().len() > MAX_VERSION_ENTRIES {
            return Err("the peer announced more writers than a document may have".into());
        }
        Ok(())
    }

    /// Records an announced version, and schedules what follows: our own Have, a delta, or a request.
    pub(crate) fn record_have(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        theirs: &VersionVector,
        max_charge: usize,
    ) -> Result<(), Fault> {
        self.record_entries(id, doc, kind, theirs, max_charge)?;
        // While a summary is being expanded, these entries are only a part of the peer's version.
        let Some(link) = self.links.get_mut(&id).filter(|link| !link.summaries.awaits(doc)) else {
            return Ok(());
        };
        let (version, state) = (self.docs.version(doc), link.docs.entry(doc));
        match version.since(state.known()).fold(0, |sum: u64, span| sum.saturating_add(span.len())) {
            0 => {}
            1..=NEARLY_CAUGHT_UP if !state.known().is_empty() => link.queue.push_live(doc),
            _ => link.queue.push_backlog(doc),
        }
        // A client may hold documents that it writes but does not want to receive.
        let wanted = link.scope.may_write(doc) && self.config.interest.includes(doc);
        if wanted && !version.covers(state.reported()) && !state.is_refused() {
            link.requests.schedule(doc, now, self.plumtree.graft_timeout(), state.reported(), version);
        }
        self.mark_version_known(id, doc);
        Ok(())
    }
}
