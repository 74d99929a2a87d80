//! Summaries: announcing and acknowledging a version with many writers without listing them.
//!
//! A Have or Ack frame with many entries is replaced by a Summary frame, which has only a fingerprint. A
//! receiver that has the same version needs no more. Otherwise it sends an Expand frame, and gets a Summary
//! with a [table] from which it recovers the differences to its own version. If they are too many for the
//! table it asks for a larger one, and in the end for the entries themselves, which come in Page frames. Each
//! answer describes the sender's version at that moment, so edits in between do no harm.

use crdt_core::VersionVector;
use crdt_core::internal::sorted::SortedMap;

use crate::docs::{DocSlot, Docs};
use crate::frame::table::PARTS;
use crate::frame::version::{Body, MAX_CELLS, Subject, Summary, VersionFrame};
use crate::frame::{Frame, table};
use crate::link::{Fault, Link, Reported};
use crate::{DocId, Document, Interest, Kind};

/// A whole version with more entries is summarized. Digests depend on this number, so it must not change.
pub(crate) const MAX_LISTED: usize = 64;
/// If more entries than this have changed since the last Have or Ack, the whole version is summarized.
const MAX_LISTED_CHANGES: usize = 1024;
/// The number of cells in the smallest table, which reveals about twenty differences.
const MIN_CELLS: usize = 12 * PARTS;
/// The number of entries in a page, which then about fills a message.
const PAGE_ENTRIES: usize = 1024;

/// The exchanges of large versions on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summaries {
    /// The documents whose announced version has not been recovered yet, each with the summaries that have
    /// arrived since. Those are easier to recover afterwards.
    awaited: SortedMap<DocId, SortedMap<Subject, Summary>>,
    to_request: SortedMap<(DocId, Subject), Request>,
    /// Requests for pages that wait until the peer's earlier ones no longer take memory.
    postponed: SortedMap<(DocId, Subject), Request>,
    to_answer: SortedMap<(DocId, Subject), Answer>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    kind: Kind,
    /// The size of the table, or 0 for pages.
    cells: usize,
    writers: usize,
}

#[derive(Clone, Debug)]
struct Answer {
    kind: Kind,
    cells: usize,
    /// Once pages have begun: the version, and how many of its entries have been sent.
    progress: Option<(VersionVector, usize)>,
}

impl Summaries {
    /// Whether the peer has announced a version of this document that has not been recovered yet.
    pub(crate) fn awaits(&self, doc: &DocId) -> bool {
        self.awaited.contains_key(doc)
    }

    pub(crate) fn awaits_any(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Stops waiting for the version of a document, and returns the summaries that waited for it.
    pub(crate) fn finish(&mut self, doc: &DocId) -> SortedMap<Subject, Summary> {
        self.awaited.remove(doc).unwrap_or_default()
    }

    /// Makes the postponed requests try again, because memory has been freed.
    pub(crate) fn resume(&mut self) {
        self.to_request.append(&mut self.postponed);
    }

    pub(crate) fn has_request(&self) -> bool {
        !self.to_request.is_empty()
    }

    pub(crate) fn has_answer(&self) -> bool {
        !self.to_answer.is_empty()
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        let is_open = |subject| {
            let key = (doc.clone(), subject);
            self.to_request.contains_key(&key)
                || self.postponed.contains_key(&key)
                || self.to_answer.contains_key(&key)
        };
        !self.is_idle() && (self.awaits(doc) || is_open(Subject::Have) || is_open(Subject::Ack))
    }

    pub(crate) fn is_idle(&self) -> bool {
        !self.awaits_any() && !self.has_request() && self.postponed.is_empty() && !self.has_answer()
    }
}

impl Link {
    /// Stages a summary of `version` if listing its changed `entries` would take too much. Returns whether it
    /// did.
    pub(crate) fn stage_summary(
        &mut self,
        doc: u64,
        subject: Subject,
        version: &VersionVector,
        entries: &VersionVector,
    ) -> bool {
        let most = if entries.len() == version.len() { MAX_LISTED } else { MAX_LISTED_CHANGES };
        let is_summarized = entries.len() > most;
        if is_summarized {
            let body = Body::Summary(Summary::of(version, Vec::new()));
            self.wire.stage(&Frame::Version(VersionFrame { doc, subject, body }));
        }
        is_summarized
    }

    /// Queues the answer to an Expand frame.
    pub(crate) fn handle_expand(&mut self, doc: DocId, kind: Kind, subject: Subject, cells: usize) {
        // The charge bounds how many answers a peer can leave waiting.
        self.docs.charge(&doc, |_| ());
        self.summaries.to_answer.insert((doc, subject), Answer { kind, cells, progress: None });
    }

    /// Returns the version that a summary describes, if it can be recovered now. Otherwise the summary is
    /// expanded, or waits for the expansion of an earlier one.
    pub(crate) fn handle_summary<D: Document>(
        &mut self,
        doc: &DocId,
        kind: Kind,
        subject: Subject,
        summary: Summary,
        docs: &Docs<D>,
        interest: &Interest,
    ) -> Result<Option<VersionVector>, Fault> {
        if summary.cells.is_empty()
            && let Some(later) = self.summaries.awaited.get_mut(doc)
        {
            later.insert(subject, summary);
            return Ok(None);
        }
        let ours = docs.version(doc);
        self.infer_version(interest, doc, ours, &[]);
        let (known, reported) =
            self.docs.charge(doc, |state| (state.known().clone(), state.reported().clone()));
        let distance = |version: &VersionVector| version.len().abs_diff(summary.writers);
        let similar = if distance(&known) < distance(ours) { &known } else { ours };
        let equal = [ours, &known, &reported].into_iter().find(|version| summary.describes(version));
        let theirs = equal.cloned().or_else(|| {
            let decoded = (!summary.cells.is_empty()).then(|| table::decode(summary.cells.clone(), similar));
            decoded.filter(|version| summary.describes(version))
        });
        if theirs.is_none() {
            let request = Request { kind, cells: cells_after(&summary, similar), writers: summary.writers };
            self.summaries.to_request.insert((doc.clone(), subject), request);
            if subject == Subject::Have {
                self.summaries.awaited.entry(doc.clone()).or_default();
                // The peer need not wait for our own version meanwhile.
                self.record_entries(Reported::listed(doc, &VersionVector::new()), kind, docs, interest)?;
            }
        }
        Ok(theirs)
    }

    pub(crate) fn stage_expand(&mut self) -> Result<(), Fault> {
        let Some(((doc, subject), request)) = self.summaries.to_request.pop_first() else { return Ok(()) };
        if request.cells == 0 && !self.docs.reserve(&doc, request.writers) {
            self.summaries.postponed.insert((doc, subject), request);
            return Ok(());
        }
        let (doc, body) = (self.doc_index(&doc, request.kind)?, Body::Expand { cells: request.cells });
        self.wire.stage(&Frame::Version(VersionFrame { doc, subject, body }));
        Ok(())
    }

    /// Sends a requested table, or the next page. The peer waits for an answer even if the document is gone.
    pub(crate) fn stage_expansion<D: Document>(&mut self, docs: &Docs<D>) -> Result<(), Fault> {
        let Some(((name, subject), answer)) = self.summaries.to_answer.pop_first() else { return Ok(()) };
        let (kind, (version, sent)) = match (answer.progress, docs.get(&name)) {
            (Some(progress), _) => (answer.kind, progress),
            (None, Some(slot)) => (slot.kind(), (version_of(slot, subject).clone(), 0)),
            (None, None) => (answer.kind, Default::default()),
        };
        let doc = self.doc_index(&name, kind)?;
        let body = if answer.cells > 0 {
            Body::Summary(Summary::of(&version, table::encode(&version, answer.cells)))
        } else {
            let entries: Vec<_> = version.iter().skip(sent).take(PAGE_ENTRIES).collect();
            let sent = sent + entries.len();
            let is_last = sent == version.len();
            if !is_last {
                let rest = Answer { kind, cells: 0, progress: Some((version, sent)) };
                self.summaries.to_answer.insert((name, subject), rest);
            }
            Body::Page { entries, is_last }
        };
        self.wire.stage(&Frame::Version(VersionFrame { doc, subject, body }));
        Ok(())
    }

    /// Once the events that a peer has listed are all here, lets its versions share their memory with ours,
    /// and refunds what the peer was charged for them.
    pub(crate) fn share_versions<D: Document>(&mut self, doc: &DocId, docs: &Docs<D>) {
        if !self.summaries.awaits(doc) && self.docs.share(doc, docs.version(doc)) {
            self.summaries.resume();
        }
    }
}

/// The number of cells to request after a summary could not be recovered from a `similar` version; 0 if pages
/// are cheaper.
fn cells_after(summary: &Summary, similar: &VersionVector) -> usize {
    let expected = MIN_CELLS + summary.writers.abs_diff(similar.len()).saturating_mul(PARTS);
    let cells = expected.max(summary.cells.len() * 8);
    if cells <= MAX_CELLS.min(summary.writers / 2) { cells } else { 0 }
}

fn version_of<D: Document>(slot: &DocSlot<D>, subject: Subject) -> &VersionVector {
    match subject {
        Subject::Have => slot.version(),
        Subject::Ack => slot.durable(),
    }
}
