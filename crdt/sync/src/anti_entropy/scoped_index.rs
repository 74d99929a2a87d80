//! [`ScopedIndexes`]: range indexes for links that share only some documents, such as one app's prefix.
//!
//! With one, a client with ten thousand documents and its daemon find the ten that differ as cheaply as two
//! daemons do, and neither mentions documents that the other does not want. Many clients want the same, so an
//! index belongs to an interest, not to a link.
//!
//! For documents on disk, an index uses the [totals](crate::Catalogue::totals) of the catalogue. If a
//! prefix has none, its documents are scanned one page per [`Input::Wake`](crate::Input::Wake), so that
//! other work can go in between. Anti-entropy on the link waits until the index is complete.

use std::collections::VecDeque;

use crate::anti_entropy::reconcile::{Index, Item};
use crate::docs::ScopedIndex;
use crate::node::Node;
use crate::{DocId, Document, Interest, LinkId, Millis, Role};

/// The maximum number of complete indexes. Each edit checks all of them.
const MAX_INDEXES: usize = 32;
/// The maximum number of indexes, including incomplete ones.
const MAX_INCOMPLETE: usize = 1024;
/// How many indexes may list a document on average. An entry takes about 40 bytes.
const MAX_ENTRIES_PER_DOC: usize = 4;
/// The maximum number of entries in all incomplete indexes together.
const MAX_ENTRIES: usize = 1 << 22;

/// An index of the shared documents for each recently compared peer interest, least recently used first.
#[derive(Clone, Debug, Default)]
pub(super) struct ScopedIndexes(VecDeque<(Interest, ScopedIndex)>);

impl ScopedIndexes {
    /// Makes the index of an interest the latest, creating it if necessary, and evicts old ones.
    fn touch(&mut self, interest: &Interest, docs: usize, create: impl FnOnce() -> ScopedIndex) {
        let at = self.0.iter().position(|(other, _)| other == interest);
        let entry = at.and_then(|at| self.0.remove(at));
        self.0.push_back(entry.unwrap_or_else(|| (interest.clone(), create())));
        while self.0.len() > MAX_INDEXES || self.0.len() > 1 && self.entries() > MAX_ENTRIES_PER_DOC * docs {
            // Complete indexes go first: a link is waiting for each incomplete one, and would not ask again
            // soon.
            let older = self.0.len() - 1;
            let complete = self.0.iter().take(older).position(|(_, index)| index.is_complete());
            let too_many = older >= MAX_INCOMPLETE || self.entries() > MAX_ENTRIES;
            let Some(at) = complete.or_else(|| too_many.then_some(0)) else { return };
            self.0.remove(at);
        }
    }

    fn latest(&self) -> Option<&ScopedIndex> {
        self.0.back().map(|(_, index)| index)
    }

    fn entries(&self) -> usize {
        self.0.iter().map(|(_, index)| index.listed()).sum()
    }

    fn containing(&mut self, doc: &DocId) -> impl Iterator<Item = &mut ScopedIndex> {
        self.0.iter_mut().filter(|(interest, _)| interest.includes(doc)).map(|(_, index)| index)
    }

    pub(super) fn update(&mut self, ours: &Interest, doc: &DocId, old: Option<Item>, new: Option<Item>) {
        if !self.0.is_empty() && ours.includes(doc) {
            for index in self.containing(doc) {
                index.update(doc, old, new);
            }
        }
    }

    pub(super) fn move_to_disk(&mut self, doc: &DocId, item: Item) {
        for index in self.containing(doc) {
            index.move_to_disk(doc, item);
        }
    }

    pub(super) fn has_incomplete(&self) -> bool {
        self.0.iter().any(|(_, index)| !index.is_complete())
    }
}

/// Which index a link compares.
#[derive(PartialEq)]
enum Compared {
    /// The index of all documents.
    All,
    /// The [latest](ScopedIndexes::latest) scoped index.
    Scoped,
    /// None: the link shares only documents that were named one by one.
    Unindexed,
}

impl<D: Document> Node<D> {
    /// The index of the documents that a link shares. `None` if it needs none, or while it is being built.
    pub(crate) fn index_for(&mut self, id: LinkId) -> Option<&Index> {
        match self.select_index(id) {
            Compared::All => Some(self.docs.index()),
            Compared::Scoped => self.anti_entropy.scoped.latest()?.complete(),
            Compared::Unindexed => None,
        }
    }

    /// Whether the index of a link is still being built.
    pub(crate) fn is_indexing(&mut self, id: LinkId) -> bool {
        self.select_index(id) == Compared::Scoped
            && self.anti_entropy.scoped.latest().is_some_and(|index| !index.is_complete())
    }

    fn select_index(&mut self, id: LinkId) -> Compared {
        let Some(link) = self.links.get(&id) else { return Compared::Unindexed };
        let (ours, theirs) = (&self.config.interest, link.scope.interest());
        if link.scope.shares_all(ours) {
            return Compared::All;
        }
        // Both sides know both interests, so they decide this alike.
        let shared = ours.meet(theirs);
        if link.scope.accepted_names(shared.clone()).prefixes.is_empty() {
            return Compared::Unindexed;
        }
        // A daemon holds only documents that it wants.
        if self.config.role == Role::Daemon && theirs.includes_all(ours) {
            return Compared::All;
        }
        self.anti_entropy.scoped.touch(theirs, self.docs.len(), || self.docs.begin_scoped_index(&shared));
        Compared::Scoped
    }

    /// Scans one more page for an incomplete index. Once it is complete, the links that waited for it
    /// continue.
    pub(crate) fn continue_indexing(&mut self, now: Millis) {
        let mut indexes = self.anti_entropy.scoped.0.iter_mut();
        let Some((interest, index)) = indexes.find(|(_, index)| !index.is_complete()) else { return };
        self.docs.scan_next_page(index);
        if !index.is_complete() {
            return;
        }
        for id in self.links.matching(|link| link.scope.interest() == &*interest) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            for frame in link.digests.resume() {
                self.handle_comparison(now, id, frame);
            }
        }
    }

    /// Drops the incomplete index of an interest that a peer has given up, unless another peer has it too.
    pub(crate) fn abandon_scoped_index(&mut self, interest: &Interest) {
        let is_it = |(of, index): &(Interest, ScopedIndex)| of == interest && !index.is_complete();
        let indexes = &mut self.anti_entropy.scoped.0;
        if indexes.iter().any(is_it) && self.links.values().all(|link| link.scope.interest() != interest) {
            indexes.retain(|entry| !is_it(entry));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;
    use crate::anti_entropy::reconcile::{Total, VersionHash};
    use crate::frame::{Digest, Frame};
    use crate::limit_tests::met;
    use crate::{Catalogue, Entry, Input, Kind, Page};
    use crdt_core::ReplicaId;
    use crdt_doc::Doc;

    /// A disk with many documents that returns one at a time.
    #[derive(Debug)]
    struct Slow;

    impl Catalogue for Slow {
        fn find(&self, _: &DocId) -> io::Result<Option<Entry>> {
            Ok(None)
        }
        fn between(&self, _: &str, _: std::ops::RangeInclusive<u64>) -> io::Result<Vec<Entry>> {
            Ok(vec![])
        }
        fn beginning(&self, prefix: &str, after: &str) -> io::Result<Page> {
            let next = format!("{prefix}{:03}", after.len() % 100);
            let version = [(ReplicaId::from_u128(7), 1)].into_iter().collect();
            Ok((vec![(next.parse().map_err(io::Error::other)?, Kind::DOC, version)], Some(next + after)))
        }
    }

    /// Regression test: one link could start a thousand indexes, each with all names in memory, and they were
    /// completed after it was gone.
    #[test]
    fn what_nobody_wants_any_more_is_not_looked_up() {
        let mut node: Node<Doc> = met(0);
        node.set_catalogue(Arc::new(Slow));
        let (name, mut total): (DocId, _) = ("n".parse().unwrap(), Total::default());
        (0..100_000).for_each(|_| total.add(&Item::new(&name, Kind::DOC, VersionHash::default())));
        node.park_all([(name.part(), total)], None);
        let mut say = |frame: Frame| {
            node.handle(0, Input::Frame { link: LinkId(1), bytes: frame.to_bytes() });
            node.anti_entropy.scoped.0.len()
        };
        for n in 0..50 {
            say(Frame::Interest(Interest { prefixes: vec!["n".into(), format!("x{n}")], names: vec![] }));
            assert_eq!(say(Frame::Digest(Digest { hash: [0; 16], cursor: 0, estimate: None })), 1);
        }
        assert!(node.anti_entropy.scoped.has_incomplete());
        node.handle(0, Input::LinkDown { link: LinkId(1) });
        assert!(!node.anti_entropy.scoped.has_incomplete());
    }
}
