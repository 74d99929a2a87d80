//! [`Unfinished`]: large differences that had arrived in part when the link broke, so that the next link brings the
//! rest.
//!
//! The receiver keeps what has arrived, and offers it when the same peer connects again (Resume). The sender keeps
//! what it sent until the peer reports it as safe, and continues with exactly these bytes: the document may have
//! changed meanwhile, and a new difference would be another one. Both limit the size and the time. Transfers that
//! were given up start again.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::clock::id::ReplicaId;
use crate::clock::version::VersionVector;
use crate::codec::Reader;
use crate::delta::{Delta, read_spans};
use crate::sync::frame::Frame;
use crate::sync::link::{Bulk, Fault, Link};
use crate::sync::node::Node;
use crate::sync::{DocId, Document, FRAGMENT_BYTES, Kind, LinkId, MAX_TRANSFER, Millis};

/// How long a part of a difference is kept, in ms.
const KEPT_FOR: Millis = 300_000;

/// A large difference to be sent in fragments.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    pub(crate) doc: DocId,
    /// The kind of the document at that time.
    pub(crate) kind: Kind,
    /// Its stand-alone form is `head` and the body; others that lack the same get the same.
    pub(crate) delta: Arc<Delta>,
    head: Vec<u8>,
}

impl Transfer {
    pub(crate) fn new(doc: DocId, kind: Kind, delta: Arc<Delta>) -> Self {
        Transfer { head: delta.head(0), doc, kind, delta }
    }

    /// Its size in bytes.
    pub(crate) fn len(&self) -> usize {
        self.head.len() + self.delta.body.len()
    }

    /// Whether it continues right after this event of its author.
    pub(crate) fn goes_on_from(&self, replica: ReplicaId, seq: u64) -> bool {
        let spans = &self.delta.spans;
        let span =
            spans.binary_search_by_key(&replica, |span| span.replica).ok().and_then(|at| spans.get(at));
        span.is_some_and(|span| span.after <= seq)
    }

    /// The bytes between two offsets, in two parts; `None` if there are not that many.
    pub(crate) fn bytes(&self, from: usize, to: usize) -> Option<[&[u8]; 2]> {
        let (head, body) = (&self.head, &self.delta.body);
        let in_body = |at: usize| at.saturating_sub(head.len());
        let first = head.get(from.min(head.len())..to.min(head.len()))?;
        Some([first, body.get(in_body(from)..in_body(to))?])
    }
}

/// A large incoming difference.
#[derive(Clone, Debug)]
pub(crate) struct Reassembly {
    pub(crate) doc: DocId,
    kind: Kind,
    pub(crate) total: usize,
    pub(crate) bytes: Vec<u8>,
    /// When its last piece arrived.
    pub(crate) grew: Millis,
    /// Whether it came over an earlier link, and nothing of it over this one.
    pub(crate) offered: bool,
}

impl Reassembly {
    pub(crate) fn new(doc: DocId, kind: Kind, total: usize) -> Self {
        Reassembly { doc, kind, total, bytes: Vec::new(), grew: 0, offered: false }
    }

    /// Adds the next fragment; returns whether it was the last.
    pub(crate) fn add(
        &mut self,
        doc: &DocId,
        total: usize,
        offset: u64,
        bytes: &[u8],
    ) -> Result<bool, Fault> {
        let fits = self.bytes.len() as u64 == offset && self.doc == *doc && self.total == total;
        if !fits || bytes.is_empty() || bytes.len() > total - self.bytes.len() {
            return Err("a fragment at the wrong offset".into());
        }
        self.offered = false;
        self.bytes.extend_from_slice(bytes);
        Ok(self.bytes.len() == total)
    }

    /// How many fragments of the usual size have arrived or begun.
    pub(crate) fn pieces(&self) -> usize {
        self.bytes.len().div_ceil(FRAGMENT_BYTES)
    }

    /// Whether everything in it has arrived another way.
    fn is_known_to(&self, version: &VersionVector) -> bool {
        // If there are very many authors, the last ones may not have arrived yet.
        let spans = read_spans(&mut Reader::new(&self.bytes, &[]));
        spans.is_ok_and(|spans| spans.iter().all(|span| version.get(span.replica) >= span.to))
    }
}

/// Something kept for a peer in its current run.
#[derive(Clone, Debug)]
struct Kept<T> {
    peer: ReplicaId,
    until: Millis,
    part: T,
}

/// What was sent or received in part, or is not known to have arrived; the oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unfinished {
    sent: VecDeque<Kept<Arc<Transfer>>>,
    came: VecDeque<Kept<Reassembly>>,
}

/// Forgets the oldest while the total is too large. The newest stays, as an atomic transfer may be larger by itself.
fn bound<T>(kept: &mut VecDeque<Kept<T>>, size: impl Fn(&VecDeque<Kept<T>>) -> usize) {
    while kept.len() > 1 && size(kept) > MAX_TRANSFER {
        kept.pop_front();
    }
}

/// The size of these transfers: peers that lack the same share one.
fn size_of_sent(sent: &VecDeque<Kept<Arc<Transfer>>>) -> usize {
    let mut seen = BTreeSet::new();
    let body = |delta: &Arc<Delta>| if seen.insert(Arc::as_ptr(delta)) { delta.body.len() } else { 0 };
    let heads: usize = sent.iter().map(|kept| kept.part.head.len()).sum();
    heads + sent.iter().map(|kept| &kept.part.delta).map(body).sum::<usize>()
}

impl Unfinished {
    /// Records that this is being sent.
    pub(crate) fn begin(&mut self, now: Millis, peer: ReplicaId, part: Arc<Transfer>) {
        self.sent.retain(|kept| kept.peer != peer || !Arc::ptr_eq(&kept.part.delta, &part.delta));
        self.sent.push_back(Kept { peer, until: now.saturating_add(KEPT_FOR), part });
        bound(&mut self.sent, size_of_sent);
    }

    /// The peer has a document safe up to this version.
    pub(crate) fn arrived(&mut self, peer: ReplicaId, doc: &DocId, safe: &VersionVector) {
        let is_safe =
            |transfer: &Transfer| transfer.delta.spans.iter().all(|span| safe.get(span.replica) >= span.to);
        self.sent.retain(|kept| kept.peer != peer || kept.part.doc != *doc || !is_safe(&kept.part));
    }

    /// The link to a peer broke during this transfer.
    pub(crate) fn broke(
        &mut self,
        now: Millis,
        peer: ReplicaId,
        bulk: Option<Bulk>,
        came: Option<Reassembly>,
    ) {
        let until = now.saturating_add(KEPT_FOR);
        if let Some(Bulk { transfer, .. }) = bulk
            && !self.sent.iter().any(|kept| Arc::ptr_eq(&kept.part, &transfer))
        {
            self.begin(now, peer, transfer);
        }
        self.sent.iter_mut().filter(|kept| kept.peer == peer).for_each(|kept| kept.until = until);
        if let Some(part) = came {
            self.came.push_back(Kept { peer, until, part });
            bound(&mut self.came, |came| came.iter().map(|kept| kept.part.bytes.len()).sum());
        }
    }

    /// What arrived from a peer in part.
    fn take(&mut self, peer: ReplicaId) -> Option<Reassembly> {
        let at = self.came.iter().rposition(|kept| kept.peer == peer)?;
        self.came.remove(at).map(|kept| kept.part)
    }

    /// What was sent to a peer and starts with what it offers.
    fn find(&self, peer: ReplicaId, doc: &DocId, offer: Offer) -> Option<Arc<Transfer>> {
        let mut sent = self.sent.iter().filter(|kept| kept.peer == peer && kept.part.doc == *doc);
        let begins_so = |transfer: &Transfer| {
            let had = usize::try_from(offer.offset).ok().and_then(|offset| transfer.bytes(0, offset));
            let sum = |parts: [&[u8]; 2]| {
                let mut sum = crc32fast::Hasher::new();
                parts.iter().for_each(|part| sum.update(part));
                sum.finalize()
            };
            transfer.len() as u64 == offer.total
                && offer.offset < offer.total
                && had.is_some_and(|had| sum(had) == offer.sum)
        };
        sent.find(|kept| begins_so(&kept.part)).map(|kept| kept.part.clone())
    }

    /// Forgets everything about a document that was replaced.
    pub(crate) fn forget(&mut self, doc: &DocId) {
        self.sent.retain(|kept| kept.part.doc != *doc);
        self.came.retain(|kept| kept.part.doc != *doc);
    }

    pub(crate) fn expire(&mut self, now: Millis) {
        self.sent.retain(|kept| kept.until > now);
        self.came.retain(|kept| kept.until > now);
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let came = self.came.iter().map(|kept| kept.until);
        self.sent.iter().map(|kept| kept.until).chain(came).min()
    }
}

/// What a peer has of a transfer: this many bytes out of the total, and their CRC-32.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Offer {
    pub(crate) total: u64,
    pub(crate) offset: u64,
    pub(crate) sum: u32,
}

impl<D: Document> Node<D> {
    /// A peer has connected: offers it what arrived from it in part. The peer may notice earlier than this side that
    /// its last link broke; a link that the other side dialed is a separate one.
    pub(crate) fn resume_with(&mut self, now: Millis, id: LinkId, peer: ReplicaId) {
        let dialed = self.links.get(&id).is_some_and(|link| link.dialed);
        let last = |link: &&Link| link.dialed == dialed;
        let half_open = || self.links.to(peer).filter(last).find_map(|link| link.reassembly.clone());
        let Some(part) = self.unfinished.take(peer).or_else(half_open) else { return };
        let known = self.docs.get(&part.doc).is_some_and(|held| part.is_known_to(held.version()));
        if let Some(link) = self.links.get_mut(&id).filter(|link| !known && link.may_read(&part.doc)) {
            link.reassembly = Some(Reassembly { grew: now, offered: true, ..part });
            link.offer = true;
            self.bound_transfers(now);
        }
    }

    pub(crate) fn stage_resume(&mut self, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some(part) = link.reassembly.as_ref().filter(|part| part.offered) else { return Ok(()) };
        let (name, kind) = (part.doc.clone(), part.kind);
        let (total, offset) = (part.total as u64, part.bytes.len() as u64);
        let offer = Offer { total, offset, sum: crc32fast::hash(&part.bytes) };
        let doc = link.doc_ix(&name, kind)?;
        link.stage(&Frame::Resume { doc, offer });
        Ok(())
    }

    /// Continues a transfer where the peer says that it broke; if it is no longer known here, it starts again by
    /// itself.
    pub(crate) fn take_resume(&mut self, id: LinkId, doc: u64, offer: Offer) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, _) = link.doc_at(doc)?;
        // The check costs time for each offered byte, so it is allowed once for each link, before anything else was
        // sent.
        let first = !std::mem::replace(&mut link.was_offered, true) && link.bulk.is_none();
        let Some(peer) = link.peer.as_ref().filter(|_| first && link.peer_interest.includes(&doc)) else {
            return Ok(());
        };
        let Some(transfer) = self.unfinished.find(peer.id, &doc, offer) else { return Ok(()) };
        let peered = link.docs.entry(doc).or_default();
        transfer.delta.spans.iter().for_each(|span| {
            peered.known.advance(span.replica, span.to);
        });
        link.bulk = Some(Bulk { transfer, at: usize::try_from(offer.offset).unwrap_or_default() });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::id::Span;

    /// Four of them can be kept, including the headers before their bodies.
    const BIG: usize = MAX_TRANSFER / 4 - 100;

    fn transfer(doc: &str, body: Vec<u8>) -> Arc<Transfer> {
        let span = Span { replica: ReplicaId::from_u128(9), after: 0, to: 5 };
        let delta = Delta { spans: vec![span], others: vec![], body };
        Arc::new(Transfer::new(doc.parse().unwrap(), Kind::DOC, delta.into()))
    }

    #[test]
    fn only_what_was_sent_is_gone_on_with() {
        let [peer, other] = [1, 2].map(ReplicaId::from_u128);
        let (doc, another) = ("doc".parse().unwrap(), "another".parse().unwrap());
        let sent = transfer("doc", (0..100).collect());
        let bytes = sent.delta.to_bytes();
        let total = bytes.len() as u64;
        for (from, to) in [(0, 0), (0, 10), (10, 30), (20, 40), (40, bytes.len()), (0, bytes.len())] {
            assert_eq!(sent.bytes(from, to).unwrap().concat(), bytes[from..to]);
        }
        assert!(sent.bytes(0, bytes.len() + 1).is_none());
        let good = Offer { total, offset: 40, sum: crc32fast::hash(&bytes[..40]) };
        let mut unfinished = Unfinished::default();
        unfinished.begin(0, peer, transfer("doc", vec![0; 100]));
        unfinished.begin(0, peer, sent.clone());
        assert!(Arc::ptr_eq(&unfinished.find(peer, &doc, good).unwrap(), &sent));
        assert!(unfinished.find(other, &doc, good).is_none());
        assert!(unfinished.find(peer, &another, good).is_none());
        let whole = crc32fast::hash(&bytes);
        let bad = [
            Offer { sum: good.sum ^ 1, ..good },
            Offer { offset: 41, ..good },
            Offer { total: total + 1, ..good },
            Offer { offset: total, sum: whole, ..good },
            Offer { offset: total + 1, sum: whole, ..good },
            Offer { total: u64::MAX, offset: u64::MAX, sum: 0 },
        ];
        assert!(bad.into_iter().all(|offer| unfinished.find(peer, &doc, offer).is_none()));
        // What is safe there is not kept.
        unfinished.arrived(peer, &doc, &[(ReplicaId::from_u128(9), 4)].into_iter().collect());
        assert!(unfinished.find(peer, &doc, good).is_some());
        unfinished.arrived(peer, &doc, &[(ReplicaId::from_u128(9), 5)].into_iter().collect());
        assert!(unfinished.sent.is_empty());
    }

    /// Regression test: of thirty peers that were sent one document, only the last could resume after their links
    /// broke.
    #[test]
    fn what_many_are_sent_counts_once() {
        let (mut unfinished, whole) = (Unfinished::default(), transfer("doc", vec![0; BIG]));
        for n in 0..30 {
            unfinished.begin(0, ReplicaId::from_u128(n), (*whole).clone().into());
        }
        assert_eq!(unfinished.sent.len(), 30);
    }

    /// Regression test: if a peer hung up after the first fragment, again and again, the transfer was kept each time.
    #[test]
    fn what_one_peer_is_sent_again_is_kept_once() {
        let (mut unfinished, whole) = (Unfinished::default(), transfer("doc", vec![0; BIG]));
        for now in 0..1_000 {
            unfinished.begin(now, ReplicaId::from_u128(1), (*whole).clone().into());
        }
        assert_eq!((unfinished.sent.len(), unfinished.next_deadline()), (1, Some(999 + KEPT_FOR)));
    }

    /// Whatever many peers start and never finish, the size and the time are limited.
    #[test]
    fn what_is_kept_is_bounded() {
        let mut unfinished = Unfinished::default();
        for n in 0..20 {
            let peer = ReplicaId::from_u128(n);
            let mut part = Reassembly::new("doc".parse().unwrap(), Kind::DOC, MAX_TRANSFER);
            part.add(&part.doc.clone(), MAX_TRANSFER, 0, &vec![0; BIG]).unwrap();
            let bulk = Bulk { transfer: transfer("doc", vec![0; BIG]), at: 0 };
            unfinished.begin(0, peer, bulk.transfer.clone());
            unfinished.broke(n as Millis, peer, Some(bulk), Some(part));
            assert!(unfinished.sent.len() <= 4 && unfinished.came.len() <= 4);
        }
        assert_eq!((unfinished.sent.len(), unfinished.came.len()), (4, 4));
        assert!(unfinished.take(ReplicaId::from_u128(15)).is_none()); // the oldest was dropped
        assert!(unfinished.take(ReplicaId::from_u128(19)).is_some());
        assert_eq!(unfinished.next_deadline(), Some(16 + KEPT_FOR));
        unfinished.expire(18 + KEPT_FOR);
        assert_eq!((unfinished.sent.len(), unfinished.came.len()), (1, 0));
        unfinished.expire(19 + KEPT_FOR);
        assert_eq!(unfinished.next_deadline(), None);
    }
}
