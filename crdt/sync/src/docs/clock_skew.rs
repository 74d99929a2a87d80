//! Clock skew: events with timestamps in the future.
//!
//! If `Config::max_drift` is set, events with timestamps further ahead are held back: they stay with the peer that
//! has them, which is told, and are requested once their time has come. Other events of the same document are
//! requested without them.

use std::collections::BTreeMap;

use crdt_core::{Delta, Hlc, ReplicaId, Span};

use crate::gossip::requests::MAX_REQUESTS_AT_ONCE;
use crate::node::Node;
use crate::{DocId, Document, LinkId, Millis, Output, Withholding};

/// The maximum number of pairs of a document and an author for which held-back events are tracked.
const MAX_HELD_BACK: usize = 65_536;

/// The events that are held back, and the wall clock that decides when they are accepted.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClockSkew {
    /// A moment, and the wall clock at that time.
    clock: Option<(Millis, u64)>,
    /// The latest stamp of each author in a document.
    docs: BTreeMap<DocId, BTreeMap<ReplicaId, Hlc>>,
    authors: usize,
    /// The earliest stamp of all, or a lower bound.
    first: Option<Hlc>,
}

impl ClockSkew {
    /// The latest stamp that is accepted now, in milliseconds since 1970; any, if there is no clock.
    pub(crate) fn latest(&self, now: Millis, drift: Millis) -> u64 {
        let Some((at, wall)) = self.clock else { return u64::MAX };
        wall.saturating_add(now.saturating_sub(at)).saturating_add(drift)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.docs.is_empty()
    }

    /// Whether something in a document is held back.
    pub(crate) fn holds(&self, doc: &DocId) -> bool {
        self.docs.contains_key(doc)
    }

    /// Whether an author's events in a document are held back.
    pub(crate) fn holds_of(&self, doc: &DocId, author: ReplicaId) -> bool {
        self.docs.get(doc).is_some_and(|authors| authors.contains_key(&author))
    }

    /// Whether events of any of the authors are held back.
    pub(crate) fn holds_any_of(&self, doc: &DocId, spans: &[Span]) -> bool {
        self.holds(doc) && spans.iter().any(|span| self.holds_of(doc, span.replica))
    }

    /// Records that an author's events are held back; returns whether that is new.
    fn note(&mut self, doc: &DocId, author: ReplicaId, stamp: Hlc) -> bool {
        let known = self.docs.get_mut(doc).and_then(|authors| authors.get_mut(&author));
        if let Some(known) = known {
            known.observe(stamp);
            return false;
        }
        if self.authors < MAX_HELD_BACK {
            self.authors += 1;
            self.first = Some(self.first.map_or(stamp, |first| first.min(stamp)));
            self.docs.entry(doc.clone()).or_default().insert(author, stamp);
        }
        true
    }

    pub(crate) fn forget(&mut self, doc: &DocId) {
        self.authors -= self.docs.remove(doc).map_or(0, |authors| authors.len());
    }

    fn find_first(&mut self) {
        self.first = self.docs.values().flat_map(BTreeMap::values).min().copied();
    }

    /// The documents in which something can be accepted now, limited to as many as are requested at once.
    fn due(&self, latest: u64) -> Vec<DocId> {
        let any = |authors: &BTreeMap<ReplicaId, Hlc>| authors.values().any(|stamp| stamp.millis() <= latest);
        let due = self.docs.iter().filter(|(_, authors)| any(authors));
        due.take(MAX_REQUESTS_AT_ONCE).map(|(doc, _)| doc.clone()).collect()
    }

    /// When the first of them can be accepted.
    pub(crate) fn next_deadline(&self, drift: Millis) -> Option<Millis> {
        let (at, wall) = self.clock?;
        Some(at.saturating_add(self.first?.millis().saturating_sub(drift).saturating_sub(wall)))
    }
}

impl<D: Document> Node<D> {
    /// Tells the node the wall clock at `now`, in milliseconds since 1970. Repeat it from time to time,
    /// because clocks are adjusted. From the first call on, events from links that are stamped more than
    /// [`Config::max_drift`](crate::Config::max_drift) ahead are held back ([`Output::Early`]), and
    /// accepted once their time has come. Without this call, a node accepts all events.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Node, Role};
    /// # use crdt::ReplicaId;
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let start = std::time::Instant::now();
    /// let wall = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH)?;
    /// node.set_clock(start.elapsed().as_millis() as u64, wall.as_millis() as u64);
    /// assert_eq!(node.early().count(), 0); // nothing is held back
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_clock(&mut self, now: Millis, wall_ms: u64) {
        self.clock_skew.clock = Some((now, wall_ms));
    }

    /// What is held back because its time has not come: the document, the author, and the author's latest
    /// stamp.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Node, Role};
    /// # use crdt::ReplicaId;
    /// let node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// for (doc, author, stamp) in node.early() {
    ///     println!("{doc}: {} has a clock that showed {} ms", author.short(), stamp.millis());
    /// }
    /// ```
    pub fn early(&self) -> impl Iterator<Item = (&DocId, ReplicaId, Hlc)> {
        let of = |(doc, authors)| {
            let authors: &BTreeMap<ReplicaId, Hlc> = authors;
            authors.iter().map(move |(author, stamp)| (doc, *author, *stamp))
        };
        self.clock_skew.docs.iter().flat_map(of)
    }

    /// Applies the acceptable part of a delta, and leaves the rest with the peer until its time has come.
    pub(crate) fn hold_back(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: &Delta,
        stamps: &BTreeMap<ReplicaId, Hlc>,
    ) {
        let latest = self.clock_skew.latest(now, self.config.max_drift);
        let part = self.docs.get(doc).and_then(|slot| slot.doc()?.part_until(delta, latest));
        if let Some(part) = part {
            // The part was checked when it was made; if it did not fit, it would come with the rest.
            let _ = self.apply_delta(now, doc, &part, Some(id));
        }
        let wall = self.clock_skew.latest(now, 0);
        for (author, stamp) in stamps {
            if self.clock_skew.note(doc, *author, *stamp) {
                let (doc, ahead) = (doc.clone(), stamp.millis().saturating_sub(wall));
                self.outputs.push_back(Output::Early { link: id, doc, author: *author, ahead });
            }
        }
        // Other authors' events that depend on these are held back with them.
        let last = stamps.values().max().copied().unwrap_or_default();
        self.tell_withheld(id, doc, Withholding::clock_skew(last.millis().saturating_sub(wall)));
        for span in &delta.spans {
            if self.docs.version(doc).get(span.replica) < span.to {
                self.clock_skew.note(doc, span.replica, last);
            }
        }
        self.request_and_ack(now, id, doc);
    }

    /// Stops holding back a document's events, and requests them from every peer that has them. Those that
    /// are still too early are held back again when they arrive.
    pub(crate) fn release(&mut self, now: Millis, doc: &DocId) {
        self.clock_skew.forget(doc);
        for link in self.links.values_mut() {
            if let Some(state) = link.docs.get(doc).filter(|state| !state.is_refused()) {
                link.requests.schedule(doc, now, 0, state.reported(), self.docs.version(doc));
            }
        }
    }

    /// Requests what was held back and can be accepted now.
    pub(crate) fn release_held_back(&mut self, now: Millis) {
        let latest = self.clock_skew.latest(now, self.config.max_drift);
        if self.clock_skew.first.is_none_or(|first| first.millis() > latest) {
            return;
        }
        for doc in self.clock_skew.due(latest) {
            self.release(now, &doc);
        }
        self.clock_skew.find_first();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Input;
    use crate::limit_tests::met;

    /// Regression test: all were requested at once, each with a scan of all others, which took half a minute.
    #[test]
    fn what_was_held_back_is_asked_for_a_few_documents_at_a_time() {
        let (mut node, stamp) = (met(0), Hlc::new(120_000, 0));
        node.config.max_drift = 60_000;
        node.set_clock(0, 0);
        for n in 0..1_000 {
            node.clock_skew.note(&n.to_string().parse().unwrap(), ReplicaId::from_u128(7), stamp);
        }
        let now = node.clock_skew.next_deadline(node.config.max_drift).unwrap();
        node.handle(now, Input::Wake);
        assert!((1..1_000).contains(&node.early().count()));
        assert!(node.next_deadline() <= Some(now));
        (0..10).for_each(|_| node.handle(now, Input::Wake));
        assert_eq!(node.early().count(), 0);
        assert_eq!(node.clock_skew.next_deadline(0), None);
    }
}
