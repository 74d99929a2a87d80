//! [`DeltaCache`]: the recently encoded deltas of a document, so that peers that lack the same events share
//! one encoding.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use crdt_core::authors::section;
use crdt_core::{Delta, Span, VersionVector};

/// How many small deltas are cached.
const SMALL: usize = 4;
/// How many large deltas are cached.
const LARGE: usize = 2;
/// A delta above this size is large: encoding it takes a millisecond or more.
const LARGE_BYTES: usize = 64 << 10;
/// So is one with this many events. The project's own tests use a low limit, so that they all have large
/// deltas.
pub(crate) const LARGE_EVENTS: u64 =
    if cfg!(all(debug_assertions, feature = "small-blocks")) { 12 } else { 1 << 14 };

/// The latest deltas of one document.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeltaCache {
    /// Small deltas, for peers that are nearly up to date.
    small: VecDeque<Arc<Delta>>,
    /// Large deltas, with the versions that they lead to. They are used even if newer events exist.
    large: VecDeque<(VersionVector, Arc<Delta>)>,
    /// Large deltas, with their copies without attributions that are being sent to clients.
    plain: Vec<(Weak<Delta>, Weak<Delta>)>,
}

impl DeltaCache {
    /// The small delta with exactly these spans.
    pub(crate) fn small(&self, spans: &[Span]) -> Option<Arc<Delta>> {
        self.small.iter().find(|delta| delta.spans == spans).cloned()
    }

    /// The latest large delta that a peer at `known` can apply and lacks completely, with the version that it
    /// leads to.
    pub(crate) fn large(&self, known: &VersionVector) -> Option<&(VersionVector, Arc<Delta>)> {
        self.large.iter().rfind(|(until, delta)| until.since(known).eq(delta.spans.iter().copied()))
    }

    /// The delta without its attributions. Peers that receive the same large delta share one copy.
    pub(crate) fn without_authors(&mut self, delta: Arc<Delta>) -> Arc<Delta> {
        if !section::is_present(&delta) {
            return delta;
        }
        self.plain.retain(|(whole, plain)| whole.strong_count() > 0 && plain.strong_count() > 0);
        let known = self.plain.iter().find(|(whole, _)| whole.as_ptr() == Arc::as_ptr(&delta));
        known.and_then(|(_, plain)| plain.upgrade()).unwrap_or_else(|| {
            let plain = Arc::new(section::strip(&delta).into_owned());
            if delta.body.len() > LARGE_BYTES {
                self.plain.push((Arc::downgrade(&delta), Arc::downgrade(&plain)));
            }
            plain
        })
    }

    /// Caches a delta. A large one is cached only if `until` gives the version that it leads to, which a
    /// delta that leaves out pruned authors does not have.
    pub(crate) fn put(&mut self, delta: Arc<Delta>, until: impl FnOnce() -> Option<VersionVector>) {
        if delta.body.len() > LARGE_BYTES || events(&delta.spans) >= LARGE_EVENTS {
            let Some(until) = until() else { return };
            self.large.retain(|(_, old)| !old.spans.iter().map(start).eq(delta.spans.iter().map(start)));
            if self.large.len() >= LARGE {
                // Snapshots take longest to encode, so they are evicted last.
                let is_part =
                    |(until, part): &(VersionVector, Arc<Delta>)| events(&part.spans) < until.total();
                self.large.remove(self.large.iter().position(is_part).unwrap_or_default());
            }
            self.large.push_back((until, delta));
        } else {
            if self.small.len() >= SMALL {
                self.small.pop_front();
            }
            self.small.push_back(delta);
        }
    }
}

/// The number of events in these spans.
pub(crate) fn events(spans: &[Span]) -> u64 {
    spans.iter().fold(0, |sum: u64, span| sum.saturating_add(span.len()))
}

fn start(span: &Span) -> (crdt_core::ReplicaId, u64) {
    (span.replica, span.after)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::docs::slot::DocSlot;
    use crate::frame::Frame;
    use crate::limit_tests::{link_up, met};
    use crate::{Config, DocId, Input, Kind, LinkId, Node, Role};
    use crdt_core::ReplicaId;
    use crdt_doc::Doc;

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);
    const C: ReplicaId = ReplicaId::from_u128(3);

    fn version(entries: &[(ReplicaId, u64)]) -> VersionVector {
        entries.iter().copied().collect()
    }

    fn large(since: &VersionVector, until: &VersionVector) -> Arc<Delta> {
        Arc::new(Delta {
            spans: until.since(since).collect(),
            others: vec![],
            body: vec![0; LARGE_BYTES + 1],
        })
    }

    /// It fits a peer that has everything it builds on, and lacks everything it brings.
    #[test]
    fn a_large_one_fits_who_lacks_the_same() {
        let mut cache = DeltaCache::default();
        let (since, until) = (version(&[(A, 5), (B, 3)]), version(&[(A, 9), (B, 3)]));
        let delta = large(&since, &until);
        cache.put(delta.clone(), || Some(until.clone()));
        let fits = |known: &[(ReplicaId, u64)]| cache.large(&version(known)).is_some();
        assert!(fits(&[(A, 5), (B, 3)]));
        assert!(fits(&[(A, 5), (B, 4), (C, 1)]), "additional events do no harm");
        assert!(!fits(&[(A, 5), (B, 2)]) && !fits(&[(A, 5)]), "it may build on missing events");
        assert!(!fits(&[(A, 4), (B, 3)]) && !fits(&[(A, 6), (B, 3)]) && !fits(&[(A, 9), (B, 3)]));
    }

    /// If it were dropped, a peer that waits for it would have it made again, and lose it again to others.
    #[test]
    fn all_of_a_document_stays_whatever_else_is_made() {
        let mut cache = DeltaCache::default();
        let at = |seq| version(&[(A, seq)]);
        let put = |cache: &mut DeltaCache, since, until| {
            cache.put(large(&at(since), &at(until)), || Some(at(until)))
        };
        put(&mut cache, 0, 9);
        (1..8).for_each(|since| put(&mut cache, since, 9));
        assert!(
            cache.large(&at(0)).is_some() && cache.large(&at(7)).is_some() && cache.large(&at(6)).is_none()
        );
        put(&mut cache, 0, 11);
        assert_eq!(cache.large(&at(0)).unwrap().0, at(11), "a newer one replaces an older one");
        assert!(cache.large(&at(7)).is_some() && cache.large.len() == LARGE);
        // The same by another author: the older one still fits a peer that has nothing.
        let later = version(&[(A, 11), (B, 1)]);
        cache.put(large(&at(0), &later), || Some(later.clone()));
        assert_eq!(cache.large(&at(0)).unwrap().0, later);
    }

    /// Regression test: for a value that takes long to send, each reader had the difference made again, and
    /// kept its own copy.
    #[test]
    fn what_cannot_be_divided_is_made_once() {
        let (mut node, doc): (Node<Doc>, DocId) = (met(0), "a".parse().unwrap());
        let mut state = 1_u64;
        let noise = std::iter::repeat_with(|| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33).to_be_bytes()
        });
        let noise: Vec<u8> = noise.flatten().take(40 << 20).collect();
        node.edit(0, &doc, Kind::DOC, |doc| doc.transact(0, |tx| tx.put("x", noise))).unwrap();
        let sent: Vec<Arc<Delta>> = [LinkId(1), LinkId(2)]
            .into_iter()
            .map(|link| {
                link_up(&mut node, link);
                let define = Frame::DefineDoc { kind: Kind::DOC, name: doc.clone() };
                for frame in [define, Frame::Have { doc: 0, version: vec![], ages: vec![] }] {
                    node.handle(0, Input::Frame { link, bytes: frame.to_bytes() });
                }
                while node.links.get(&link).unwrap().transfers.outgoing().is_none() {
                    node.poll_transmit(0, link).unwrap();
                }
                node.links.get(&link).unwrap().transfers.outgoing().unwrap().delta().clone()
            })
            .collect();
        assert!(sent[0].body.len() > 16 << 20 && Arc::ptr_eq(&sent[0], &sent[1]));
    }

    /// The second peer that opens a large document gets what was encoded for the first, and what is new.
    #[test]
    fn a_large_document_is_written_once() {
        let node = |id: u128| {
            Node::<Doc>::new(Config::new(ReplicaId::from_u128(id), "a node", Role::Daemon), id as u64)
        };
        let (mut a, doc): (_, DocId) = (node(1), "large".parse().unwrap());
        let write = |a: &mut Node<Doc>, text: &str| {
            a.edit(0, &doc, Kind::DOC, |doc| {
                doc.transact(0, |tx| tx.text("t").insert(0, text));
            })
            .unwrap();
        };
        (0..20).for_each(|_| write(&mut a, &"many words ".repeat(100)));
        let mut written: Vec<Arc<Delta>> = Vec::new();
        for n in 0..2 {
            let (link, mut reader) = (LinkId(n), node(2 + u128::from(n)));
            a.handle(0, Input::LinkUp { link, dialed: true });
            reader.handle(0, Input::LinkUp { link, dialed: false });
            while reader.version(&doc) != a.version(&doc) {
                let (to, from) = (a.poll_transmit(0, link), reader.poll_transmit(0, link));
                assert!(to.is_some() || from.is_some());
                to.into_iter().for_each(|bytes| reader.handle(0, Input::Frame { link, bytes }));
                from.into_iter().for_each(|bytes| a.handle(0, Input::Frame { link, bytes }));
            }
            assert_eq!(reader.doc(&doc).unwrap().value(), a.doc(&doc).unwrap().value());
            let resident = a.docs.get_mut(&doc).and_then(DocSlot::resident).unwrap();
            written.extend(resident.cached_large(&VersionVector::new()));
            write(&mut a, "new");
        }
        assert!(Arc::ptr_eq(&written[0], &written[1]));
        assert_eq!(a.memory().1, a.docs.here().map(|(_, slot)| slot.memory()).sum::<usize>());
    }
}
