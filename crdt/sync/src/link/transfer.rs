//! [`Transfers`]: large deltas travel in Fragment frames, one delta at a time in each direction, so that
//! other frames can go in between. An interrupted transfer can be [resumed](super::resume).

use std::sync::Arc;

use crdt_core::codec::Reader;
use crdt_core::internal::read_spans;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Delta, ReplicaId, Span, VersionVector};

use crate::frame::{Frame, Offer};
use crate::link::{Fault, Links, Wire};
use crate::{Config, DocId, Kind, LinkId, MAX_TRANSFER, Millis};

/// The size of a fragment, unless the shell sets a smaller one. No larger delta is sent in one frame.
pub(crate) const FRAGMENT_BYTES: usize = 64 * 1024;
/// The maximum size of the incoming transfers of all links and lanes together.
const MAX_TOTAL_INCOMING: usize = 256 << 20;

/// A large delta to be sent in fragments.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    doc: DocId,
    /// The kind of the document when the transfer began.
    kind: Kind,
    /// Shared between the peers that lack the same events.
    delta: Arc<Delta>,
    /// The bytes that precede the body in the delta's stand-alone encoding.
    head: Vec<u8>,
}

impl Transfer {
    pub(crate) fn new(doc: DocId, kind: Kind, delta: Arc<Delta>) -> Self {
        Transfer { head: delta.head(0), doc, kind, delta }
    }

    pub(crate) fn doc(&self) -> &DocId {
        &self.doc
    }

    pub(crate) fn delta(&self) -> &Arc<Delta> {
        &self.delta
    }

    /// The size in bytes.
    pub(crate) fn len(&self) -> usize {
        self.head.len() + self.delta.body.len()
    }

    /// The bytes between two offsets, in two slices; `None` if the range is out of bounds.
    pub(super) fn bytes(&self, from: usize, to: usize) -> Option<[&[u8]; 2]> {
        let (head, body) = (&self.head, &self.delta.body);
        let in_body = |at: usize| at.saturating_sub(head.len());
        let first = head.get(from.min(head.len())..to.min(head.len()))?;
        Some([first, body.get(in_body(from)..in_body(to))?])
    }

    /// Whether the bytes that the peer offers to resume from are a proper prefix of this transfer.
    pub(super) fn matches(&self, offer: Offer) -> bool {
        if self.len() as u64 != offer.total || offer.offset >= offer.total {
            return false;
        }
        let prefix = usize::try_from(offer.offset).ok().and_then(|offset| self.bytes(0, offset));
        prefix.is_some_and(|[head, body]| {
            let mut checksum = crc32fast::Hasher::new();
            checksum.update(head);
            checksum.update(body);
            checksum.finalize() == offer.sum
        })
    }
}

/// A large delta that has arrived in part.
#[derive(Clone, Debug)]
pub(crate) struct Reassembly {
    doc: DocId,
    kind: Kind,
    total: usize,
    bytes: Vec<u8>,
    /// When it last grew by a fragment.
    progress_at: Millis,
    /// Whether all of it arrived on an earlier link, so that the peer may or may not continue it.
    inherited: bool,
    /// Whether the peer is being asked to stop. Fragments that are on the line still arrive.
    declined: bool,
}

impl Reassembly {
    pub(super) fn new(doc: DocId, kind: Kind, total: usize) -> Self {
        Reassembly { doc, kind, total, bytes: Vec::new(), progress_at: 0, inherited: false, declined: false }
    }

    pub(super) fn doc(&self) -> &DocId {
        &self.doc
    }

    /// The number of bytes that have arrived.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The same in full-sized fragments, rounded up.
    fn fragments(&self) -> usize {
        self.len().div_ceil(FRAGMENT_BYTES)
    }

    /// Appends the next fragment, and returns whether it was the last.
    pub(super) fn add(
        &mut self,
        doc: &DocId,
        total: usize,
        offset: u64,
        bytes: &[u8],
    ) -> Result<bool, Fault> {
        let fits = self.bytes.len() as u64 == offset && self.doc == *doc && self.total == total;
        if !fits || bytes.is_empty() || bytes.len() > total - self.bytes.len() {
            return Err("a fragment does not continue the current transfer".into());
        }
        self.inherited = false;
        self.bytes.extend_from_slice(bytes);
        Ok(self.bytes.len() == total)
    }

    /// Whether `version` has all events of the delta, so that the rest is not needed.
    pub(super) fn is_known_to(&self, version: &VersionVector) -> bool {
        self.spans().is_some_and(|spans| spans.iter().all(|span| version.get(span.replica) >= span.to))
    }

    /// Whether both deltas have the same events, as far as they have arrived.
    pub(super) fn has_events_of(&self, other: &Reassembly) -> bool {
        match self.spans().zip(other.spans()) {
            Some((own, others)) => own == others,
            None => self.bytes.starts_with(&other.bytes) || other.bytes.starts_with(&self.bytes),
        }
    }

    /// Whether the delta may have the first event of any of the `missing` spans, which are sorted.
    pub(super) fn may_start(&self, missing: &[Span]) -> bool {
        let starts_one = |span: &Span| {
            let at = missing.binary_search_by_key(&span.replica, |missing| missing.replica);
            let missing = at.ok().and_then(|at| missing.get(at));
            missing.is_some_and(|missing| (span.after..span.to).contains(&missing.after))
        };
        self.spans().is_none_or(|spans| spans.iter().any(starts_one))
    }

    /// The events of the delta. With very many authors, even their list may be incomplete.
    fn spans(&self) -> Option<Vec<Span>> {
        read_spans(&mut Reader::new(&self.bytes, &[])).ok()
    }
}

/// The transfers in progress on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transfers {
    /// The outgoing transfer, and the offset of its next fragment.
    outgoing: Option<(Arc<Transfer>, usize)>,
    incoming: Option<Reassembly>,
    /// Whether a Resume frame is to be sent for `incoming`.
    send_resume: bool,
    send_decline: bool,
    /// Whether the peer has sent its one Resume frame.
    resume_received: bool,
}

impl Transfers {
    /// Starts sending a transfer from an offset. No other may be in progress.
    pub(crate) fn start(&mut self, transfer: Arc<Transfer>, offset: usize) {
        self.outgoing = Some((transfer, offset));
    }

    pub(crate) fn outgoing(&self) -> Option<&Arc<Transfer>> {
        self.outgoing.as_ref().map(|(transfer, _)| transfer)
    }

    pub(crate) fn incoming(&self) -> Option<&Reassembly> {
        self.incoming.as_ref()
    }

    pub(crate) fn is_sending(&self) -> bool {
        self.outgoing.is_some()
    }

    pub(crate) fn is_sending_doc(&self, doc: &DocId) -> bool {
        self.outgoing().is_some_and(|transfer| transfer.doc == *doc)
    }

    /// Whether the outgoing transfer carries an author's events in a document from right after `seq`.
    pub(crate) fn is_sending_after(&self, doc: &DocId, author: ReplicaId, seq: u64) -> bool {
        let Some(transfer) = self.outgoing().filter(|transfer| transfer.doc == *doc) else { return false };
        let spans = &transfer.delta.spans;
        let at = spans.binary_search_by_key(&author, |span| span.replica);
        at.ok().and_then(|at| spans.get(at)).is_some_and(|span| span.after <= seq)
    }

    /// The document of which fragments are arriving.
    pub(crate) fn receiving(&self) -> Option<&DocId> {
        self.incoming.as_ref().filter(|part| !part.inherited).map(|part| &part.doc)
    }

    /// The part of a document's delta that has arrived, if the rest is expected too.
    pub(super) fn arriving(&self, doc: &DocId) -> Option<&Reassembly> {
        self.incoming.as_ref().filter(|part| part.doc == *doc && !part.inherited && !part.declined)
    }

    /// Asks the peer to stop the incoming transfer.
    pub(super) fn decline(&mut self) {
        if let Some(part) = &mut self.incoming {
            part.declined = true;
            self.send_decline = true;
        }
    }

    pub(crate) fn has_decline(&self) -> bool {
        self.send_decline
    }

    /// Stages the Decline frame, unless the transfer has ended since.
    pub(crate) fn stage_decline(&mut self, wire: &mut Wire) -> Result<(), Fault> {
        self.send_decline = false;
        if let Some(part) = self.incoming.as_ref().filter(|part| part.declined) {
            let doc = wire.doc_index(&part.doc, part.kind)?;
            wire.stage(&Frame::Decline { doc });
        }
        Ok(())
    }

    /// Stops the outgoing transfer.
    pub(super) fn abandon(&mut self, wire: &mut Wire) {
        self.outgoing = None;
        wire.stage(&Frame::Abandon);
    }

    pub(crate) fn handle_abandon(&mut self) {
        self.incoming = None;
    }

    pub(super) fn contains(&self, doc: &DocId) -> bool {
        self.is_sending_doc(doc) || self.incoming.as_ref().is_some_and(|part| part.doc == *doc)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.outgoing.is_none() && self.incoming.is_none()
    }

    /// The unfinished transfers of a link that has closed.
    pub(super) fn into_unfinished(self) -> (Option<Arc<Transfer>>, Option<Reassembly>) {
        (self.outgoing.map(|(transfer, _)| transfer), self.incoming)
    }

    /// Takes over what arrived on an earlier link, and schedules a Resume frame for it.
    pub(super) fn inherit(&mut self, now: Millis, part: Reassembly) {
        self.incoming = Some(Reassembly { progress_at: now, inherited: true, declined: false, ..part });
        self.send_resume = true;
    }

    pub(crate) fn has_resume(&self) -> bool {
        self.send_resume
    }

    /// Stages the Resume frame, unless the inherited bytes have been dropped or continued since.
    pub(crate) fn stage_resume(&mut self, wire: &mut Wire) -> Result<(), Fault> {
        self.send_resume = false;
        let Some(part) = self.incoming.as_ref().filter(|part| part.inherited) else { return Ok(()) };
        let offer =
            Offer { total: part.total as u64, offset: part.len() as u64, sum: crc32fast::hash(&part.bytes) };
        let doc = wire.doc_index(&part.doc, part.kind)?;
        wire.stage(&Frame::Resume { doc, offer });
        Ok(())
    }

    /// Whether to consider a Resume frame. Checking one takes time for each offered byte, so only the first
    /// counts, and only while no transfer is in progress.
    pub(super) fn admit_resume(&mut self) -> bool {
        !std::mem::replace(&mut self.resume_received, true) && !self.is_sending()
    }

    pub(super) fn stage_fragment(&mut self, size: usize, wire: &mut Wire) -> Result<(), Fault> {
        let Some((transfer, offset)) = self.outgoing.take() else { return Ok(()) };
        let doc = wire.doc_index(&transfer.doc, transfer.kind)?;
        let end = transfer.len().min(offset + size);
        let bytes = transfer.bytes(offset, end).unwrap_or_default().concat();
        wire.stage(&Frame::Fragment { doc, total: transfer.len() as u64, offset: offset as u64, bytes });
        if end < transfer.len() {
            self.outgoing = Some((transfer, end));
        }
        Ok(())
    }

    /// Adds a fragment. Returns the delta after the last one, and whether the memory in use has changed by a
    /// full-sized fragment.
    pub(crate) fn reassemble(
        &mut self,
        now: Millis,
        doc: &DocId,
        kind: Kind,
        total: usize,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(Option<Delta>, bool), Fault> {
        let before = self.incoming.as_ref().map_or(0, Reassembly::fragments);
        // The peer is free to ignore a Resume frame and start again.
        if offset == 0 && self.incoming.as_ref().is_none_or(|part| part.inherited) {
            self.incoming = Some(Reassembly::new(doc.clone(), kind, total));
        }
        let part = self.incoming.as_mut().ok_or("a fragment arrived without the start of its transfer")?;
        if !part.add(doc, total, offset, bytes)? {
            let has_progressed = part.fragments() != before;
            if has_progressed {
                part.progress_at = now;
            }
            return Ok((None, has_progressed));
        }
        let bytes = self.incoming.take().map(|whole| whole.bytes).unwrap_or_default();
        let delta = Delta::from_bytes(&bytes).map_err(|e| e.to_string())?;
        Ok((Some(delta), before > 0))
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        if let Some(part) = &mut self.incoming {
            part.progress_at = part.progress_at.saturating_sub(now);
        }
    }
}

impl Links {
    /// Picks the incoming transfers that have stalled longest, until the rest fit in memory. Drops those that
    /// were inherited, and returns the links of the others, which must be closed. This scans all links.
    pub(crate) fn shed_transfers(&mut self, config: &Config) -> Vec<LinkId> {
        // The largest transfer comes on top of the limit, so that it does not crowd out all others.
        let largest = self.values().filter_map(|link| link.transfers.incoming()).map(|part| part.total).max();
        let limit = (MAX_TOTAL_INCOMING / config.lane_count()).max(MAX_TRANSFER) + largest.unwrap_or(0);
        let parts = self.iter().filter_map(|(id, link)| Some((link.transfers.incoming()?, id)));
        let mut parts: Vec<_> =
            parts.map(|(part, id)| (part.progress_at, part.len(), id, part.inherited)).collect();
        let mut total: usize = parts.iter().map(|(_, bytes, ..)| bytes).sum();
        let mut stalled = Vec::new();
        if total <= limit {
            return stalled;
        }
        parts.lean_sort_unstable();
        for (_, bytes, id, inherited) in parts {
            if total <= limit {
                break;
            }
            total -= bytes;
            if !inherited {
                stalled.push(id);
            } else if let Some(link) = self.get_mut(&id) {
                link.transfers.incoming = None;
            }
        }
        stalled
    }
}
