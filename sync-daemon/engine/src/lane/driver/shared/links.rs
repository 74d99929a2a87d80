//! [`LinkHolds`]: follows the documents that links use, and holds back their messages until the node knows these documents.

use std::collections::VecDeque;

use bytes::Bytes;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{Access, Config, DocId, Input, Interest, LinkId, Millis};
use tokio::sync::OwnedSemaphorePermit;

use super::follower::Follower;
use crate::lane::driver::Node;

/// How many names and prefixes one link may use in one lane. A link that needs more starts again.
const MAX_HELD: usize = 65_536;

/// When the node can take a message.
pub(in crate::lane::driver) enum Admission {
    Now(Bytes),
    /// The message waits, together with its permit.
    Later,
    TooManyDocuments,
}

/// What the links of a lane use of a shared store.
#[derive(Default)]
pub(in crate::lane::driver) struct LinkHolds {
    held: SortedMap<LinkId, Held>,
    /// The messages that wait, with what each needs. Their permits stop the connections from reading more.
    waiting: SortedMap<LinkId, VecDeque<(Interest, Bytes, OwnedSemaphorePermit)>>,
}

/// What a link has used.
#[derive(Default)]
struct Held {
    names: SortedSet<DocId>,
    prefixes: SortedSet<String>,
}

impl Held {
    fn has_prefix_of(&self, doc: &DocId) -> bool {
        self.prefixes.iter().any(|prefix| doc.as_str().starts_with(prefix))
    }
}

impl LinkHolds {
    /// Follows the documents that a message mentions, and keeps the message if the node does not know them yet.
    pub(in crate::lane::driver) fn admit(
        &mut self,
        follower: &mut Follower,
        config: &Config,
        access: &Access,
        link: LinkId,
        message: Bytes,
        permit: OwnedSemaphorePermit,
    ) -> Admission {
        let mut needs = Node::mentions(&message);
        if !needs.prefixes.is_empty() {
            needs = needs.meet(&access.readable()).meet(&config.interest);
        }
        needs.names.retain(|doc| access.reads(doc) && config.carries(doc));
        if !self.hold(follower, link, &needs) {
            return Admission::TooManyDocuments;
        }
        if !self.has_waiting_messages(link) && follower.knows(&needs) {
            return Admission::Now(message);
        }
        self.waiting.entry(link).or_default().push_back((needs, message, permit));
        Admission::Later
    }

    /// Follows these documents for as long as the link lasts. Returns `false` if the link uses too many.
    fn hold(&mut self, follower: &mut Follower, link: LinkId, needs: &Interest) -> bool {
        let held = self.held.entry(link).or_default();
        for prefix in &needs.prefixes {
            if held.prefixes.insert(prefix.clone()) {
                follower.hold_prefix(prefix);
            }
        }
        for doc in &needs.names {
            if !held.has_prefix_of(doc) && held.names.insert(doc.clone()) {
                follower.hold(doc);
            }
        }
        held.names.len() + held.prefixes.len() <= MAX_HELD
    }

    /// Whether messages of a link wait for the node to know their documents.
    pub(in crate::lane::driver) fn has_waiting_messages(&self, link: LinkId) -> bool {
        self.waiting.contains_key(&link)
    }

    /// Passes the node the waiting messages that it can take now.
    pub(super) fn resume(&mut self, now: Millis, follower: &Follower, node: &mut Node) {
        self.waiting.retain(|&link, queue| {
            while queue.front().is_some_and(|(needs, ..)| follower.knows(needs))
                && let Some((_, message, permit)) = queue.pop_front()
            {
                drop(permit);
                node.handle(now, Input::Frame { link, bytes: message.into() });
            }
            !queue.is_empty()
        });
    }

    /// The links that use a document by its name or, if `by_prefix`, through a prefix.
    pub(super) fn users_of(&self, doc: &DocId, by_prefix: bool) -> Vec<LinkId> {
        self.links_where(|held| held.names.contains(doc) || by_prefix && held.has_prefix_of(doc))
    }

    pub(super) fn users_of_prefix(&self, prefix: &str) -> Vec<LinkId> {
        self.links_where(|held| held.prefixes.contains(prefix))
    }

    fn links_where(&self, is_wanted: impl Fn(&Held) -> bool) -> Vec<LinkId> {
        self.held.iter().filter(|(_, held)| is_wanted(held)).map(|(link, _)| *link).collect()
    }

    /// Forgets a link that has ended.
    pub(in crate::lane::driver) fn release(&mut self, now: Millis, follower: &mut Follower, link: LinkId) {
        self.waiting.remove(&link);
        let Held { names, prefixes } = self.held.remove(&link).unwrap_or_default();
        follower.release(now, &names, &prefixes);
    }
}
