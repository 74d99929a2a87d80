//! [`Shared`]: indexes of the documents that both sides of a link want, if these are only a part of all, such as an
//! app's prefix.
//!
//! So a client with ten thousand documents and its daemon find the ten that differ as two daemons do, and neither
//! mentions documents that the other does not want. Many clients want the same, so an index belongs to an interest,
//! not to a link, and is updated with each edit.
//!
//! Of documents on disk an index has only the [totals](crate::sync::Catalogue::totals). For a prefix without totals they
//! are listed in steps, with each [`Input::Wake`](crate::sync::Input::Wake), so that others can continue in between. Until
//! such an index is complete, it is not used, and what the peer reports waits.

use std::collections::VecDeque;

use crate::sync::anti_entropy::reconcile::{Index, Item};
use crate::sync::docs::Part;
use crate::sync::frame::Frame;
use crate::sync::link::Link;
use crate::sync::node::Node;
use crate::sync::{DocId, Document, Interest, LinkId, Millis, Role};

/// The maximum number of interests with an index, because each edit checks all of them,
const MOST: usize = 32;
/// the maximum number of further ones that are not complete yet,
const MOST_BEGUN: usize = 1024;
/// and how many indexes may contain a document on average; it takes about 40 bytes in each.
const TIMES: usize = 4;
/// The maximum number of entries in all incomplete indexes together.
const MOST_LISTED: usize = 1 << 22;
/// How many frames of a peer wait for an index. Dropped ones do no harm: differences are reported again.
const WAITING: usize = 16;

/// For the interests that were compared last, the documents here that are within them and that this node wants.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared(VecDeque<(Interest, Part)>);

impl Shared {
    /// Moves the index of an interest to the end, and creates it if there is none.
    fn renew(&mut self, interest: &Interest, docs: usize, make: impl FnOnce() -> Part) {
        let at = self.0.iter().position(|(other, _)| other == interest);
        let entry = at.and_then(|at| self.0.remove(at));
        self.0.push_back(entry.unwrap_or_else(|| (interest.clone(), make())));
        let listed =
            |all: &VecDeque<(Interest, Part)>| all.iter().map(|(_, part)| part.listed()).sum::<usize>();
        while self.0.len() > MOST || self.0.len() > 1 && listed(&self.0) > TIMES * docs {
            // Somebody is waiting for an incomplete one, and would not ask again soon.
            let before = self.0.len() - 1;
            let whole = self.0.iter().take(before).position(|(_, part)| part.is_whole());
            let too_many = before >= MOST_BEGUN || listed(&self.0) > MOST_LISTED;
            let Some(at) = whole.or_else(|| too_many.then_some(0)) else { return };
            self.0.remove(at);
        }
    }

    /// This node wants something else now.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// The indexes that contain a document.
    fn around(&mut self, doc: &DocId) -> impl Iterator<Item = &mut Part> {
        self.0.iter_mut().filter(|(interest, _)| interest.includes(doc)).map(|(_, part)| part)
    }

    /// A document is only on disk from now on.
    pub(crate) fn rest(&mut self, doc: &DocId, item: Item) {
        self.around(doc).for_each(|part| part.rest(doc, item));
    }

    /// Whether something is still to be looked up.
    pub(crate) fn has_more(&self) -> bool {
        self.0.iter().any(|(_, part)| !part.is_whole())
    }
}

impl<D: Document> Node<D> {
    /// A peer does not want this any more: an index that nobody needs is not completed.
    pub(crate) fn wants_no_more(&mut self, interest: &Interest) {
        let begun = |(of, part): &(Interest, Part)| of == interest && !part.is_whole();
        if self.shared.0.iter().any(begun) && self.links.values().all(|link| link.peer_interest != *interest)
        {
            self.shared.0.retain(|entry| !begun(entry));
        }
    }

    /// Whether both sides of a link want everything, so that all documents are reconciled at once.
    pub(crate) fn shares_all(&self, link: &Link) -> bool {
        let all = |interest: &Interest| interest.prefixes.iter().any(String::is_empty);
        all(&self.config.interest) && all(&link.peer_interest)
    }

    /// What is compared by ranges on a link: all documents, or those that both sides want. `None` if these are few
    /// and named one by one, and while they are being [looked up](Self::is_looking_up).
    pub(crate) fn compared_on(&mut self, id: LinkId) -> Option<&Index> {
        if self.compares_all(id)? {
            return Some(&self.docs.index);
        }
        let (_, part) = self.shared.0.back()?;
        part.is_whole().then_some(&part.index)
    }

    /// Whether the documents to be compared on a link are still being looked up.
    pub(crate) fn is_looking_up(&mut self, id: LinkId) -> bool {
        self.compares_all(id) == Some(false) && self.shared.0.back().is_some_and(|(_, part)| !part.is_whole())
    }

    /// Whether a link compares all documents here or a part, whose index is then the last one. `None` if it does not
    /// compare by ranges.
    fn compares_all(&mut self, id: LinkId) -> Option<bool> {
        let link = self.links.get(&id)?;
        if self.shares_all(link) {
            return Some(true);
        }
        // Both sides know both interests, and so agree on this.
        let both = self.config.interest.meet(&link.peer_interest);
        if link.accepted_names(both.clone()).prefixes.is_empty() {
            return None;
        }
        // A daemon has only what it wants.
        if self.config.role == Role::Daemon && link.peer_interest.includes_all(&self.config.interest) {
            return Some(true);
        }
        let mut shared = std::mem::take(&mut self.shared);
        shared.renew(&link.peer_interest, self.docs.len(), || self.docs.begin_part(&both));
        self.shared = shared;
        Some(false)
    }

    /// Looks up more for an incomplete index. When it is complete, the links that want these documents continue with
    /// what waited for it.
    pub(crate) fn look_further(&mut self, now: Millis) {
        let Some((interest, part)) = self.shared.0.iter_mut().find(|(_, part)| !part.is_whole()) else {
            return;
        };
        self.docs.look_further(part);
        if !part.is_whole() {
            return;
        }
        let wanting = self.links.iter().filter(|(_, link)| link.peer_interest == *interest);
        for id in wanting.map(|(id, _)| id).collect::<Vec<_>>() {
            let Some(link) = self.links.get_mut(&id) else { continue };
            link.tell_digest |= std::mem::take(&mut link.meeting.put_off);
            let waiting = std::mem::take(&mut link.waiting);
            waiting.into_iter().for_each(|frame| self.take_compared(now, id, frame));
        }
    }

    /// Handles what a peer reports about the documents that both want, or keeps it until these have been looked up.
    pub(crate) fn take_compared(&mut self, now: Millis, id: LinkId, frame: Frame) {
        if self.is_looking_up(id) {
            if let Some(link) = self.links.get_mut(&id).filter(|link| link.waiting.len() < WAITING) {
                link.waiting.push(frame);
            }
            return;
        }
        match frame {
            Frame::Digest(digest) => {
                self.take_digest(now, id, &digest);
                self.name_unconfirmed(id);
            }
            Frame::Reconcile(message) => self.take_reconcile(now, id, &message),
            Frame::Safe(digest) => self.take_safe(now, id, digest),
            _ => {}
        }
    }

    /// Updates the indexes that contain a document after it changed.
    pub(crate) fn share(&mut self, doc: &DocId, old: Option<Item>, new: Option<Item>) {
        if !self.shared.0.is_empty() && self.config.interest.includes(doc) {
            self.shared.around(doc).for_each(|part| part.change(doc, old, new));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;
    use crate::ReplicaId;
    use crate::doc::AnyDoc;
    use crate::sync::anti_entropy::reconcile::{Total, VersionHash};
    use crate::sync::frame::Digest;
    use crate::sync::limit_tests::met;
    use crate::sync::{Catalogue, Entry, Input, Kind, Page};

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
        let mut node: Node<AnyDoc> = met(0);
        node.set_catalogue(Arc::new(Slow));
        let (name, mut total): (DocId, _) = ("n".parse().unwrap(), Total::default());
        (0..100_000).for_each(|_| total.add(&Item::new(&name, Kind::DOC, VersionHash::default())));
        node.park_all([(name.part(), total)], None);
        let mut say = |frame: Frame| {
            node.handle(0, Input::Frame { link: LinkId(1), bytes: frame.to_bytes() });
            node.shared.0.len()
        };
        for n in 0..50 {
            say(Frame::Interest(Interest { prefixes: vec!["n".into(), format!("x{n}")], names: vec![] }));
            assert_eq!(say(Frame::Digest(Digest { hash: [0; 16], cursor: 0, estimate: None })), 1);
        }
        assert!(node.shared.has_more());
        node.handle(0, Input::LinkDown { link: LinkId(1) });
        assert!(!node.shared.has_more());
    }
}
