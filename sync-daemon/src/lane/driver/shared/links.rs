//! Follows the documents that links use, and holds back their messages until the node knows these documents.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Input, Interest, LinkId, Millis, Node};
use tokio::sync::OwnedSemaphorePermit;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::Follower;
use super::follower::Unreadable;
use crate::lane::driver::Driver;

/// How many names and prefixes one link may use in one lane. A link that needs more starts again.
const MAX_HELD: usize = 65_536;

#[derive(Default)]
pub(super) struct LinkHolds {
    held: BTreeMap<LinkId, Held>,
    /// The messages that wait, with what each needs. Their permits stop the connections from reading more.
    waiting: BTreeMap<LinkId, VecDeque<(Interest, Bytes, OwnedSemaphorePermit)>>,
}

/// What a link has used.
#[derive(Default)]
struct Held {
    names: BTreeSet<DocId>,
    prefixes: BTreeSet<String>,
}

impl Held {
    fn has_prefix_of(&self, doc: &DocId) -> bool {
        self.prefixes.iter().any(|prefix| doc.as_str().starts_with(prefix))
    }
}

impl Follower {
    /// Follows these documents for as long as the link lasts. Returns `false` if the link uses too many.
    fn hold(&mut self, link: LinkId, needs: &Interest) -> bool {
        let mut held = self.links.held.remove(&link).unwrap_or_default();
        for prefix in &needs.prefixes {
            if held.prefixes.insert(prefix.clone()) {
                self.hold_prefix(prefix);
            }
        }
        for doc in &needs.names {
            if !held.has_prefix_of(doc) && held.names.insert(doc.clone()) {
                self.set_mut().hold(doc);
                self.follow(doc);
            }
        }
        let fits = held.names.len() + held.prefixes.len() <= MAX_HELD;
        self.links.held.insert(link, held);
        fits
    }

    fn knows(&self, needs: &Interest) -> bool {
        needs.prefixes.iter().all(|prefix| self.set().is_listed(prefix))
            && needs.names.iter().all(|doc| self.set().is_followed(doc))
    }

    /// The next waiting message of a link, if the node can take it now.
    fn next_message(&mut self, link: LinkId) -> Option<Bytes> {
        let (needs, ..) = self.links.waiting.get(&link)?.front()?;
        let queue = self.knows(needs).then(|| self.links.waiting.get_mut(&link))??;
        let (_, message, _) = queue.pop_front()?;
        if queue.is_empty() {
            self.links.waiting.remove(&link);
        }
        Some(message)
    }
}

impl Driver {
    /// Returns a message if the node can take it now. Otherwise it waits, together with its permit.
    pub(in crate::lane::driver) fn admit_message(
        &mut self,
        link: LinkId,
        message: Bytes,
        permit: OwnedSemaphorePermit,
    ) -> Option<Bytes> {
        let Some(follower) = &mut self.follower else { return Some(message) };
        let access = self.connections.get(&link)?.wire.access();
        let (config, mut needs) = (self.node.config(), Node::<AnyDoc>::mentions(&message));
        if !needs.prefixes.is_empty() {
            needs = needs.meet(&access.readable()).meet(&config.interest);
        }
        needs.names.retain(|doc| access.reads(doc) && config.carries(doc));
        if !follower.hold(link, &needs) {
            self.send_away(link, "the link has used too many documents; connect again".to_owned());
            return None;
        }
        if !follower.links.waiting.contains_key(&link) && follower.knows(&needs) {
            return Some(message);
        }
        follower.links.waiting.entry(link).or_default().push_back((needs, message, permit));
        None
    }

    /// Whether messages of a link wait for the node to know their documents.
    pub(in crate::lane::driver) fn has_waiting_messages(&self, link: LinkId) -> bool {
        self.follower.as_ref().is_some_and(|follower| follower.links.waiting.contains_key(&link))
    }

    /// Closes the links that use a document which cannot be read. A link that only has its prefix may not need it, and is
    /// closed only once.
    pub(super) fn refuse_links_of(&mut self, doc: &DocId, Unreadable { reason, is_news }: Unreadable) {
        self.refuse_links(&reason, |held| held.names.contains(doc) || is_news && held.has_prefix_of(doc));
    }

    /// Closes the links that wait for a prefix which cannot be listed.
    pub(super) fn refuse_links_of_prefix(&mut self, prefix: &str, reason: &str) {
        self.refuse_links(reason, |held| held.prefixes.contains(prefix));
    }

    /// During an outage, links stay open for their other documents.
    fn refuse_links(&mut self, reason: &str, is_affected: impl Fn(&Held) -> bool) {
        if self.follower.as_ref().is_some_and(|follower| follower.store().outage().is_none()) {
            self.close_links(&format!("the database has failed: {reason}"), is_affected);
        }
    }

    /// Closes the links that may have been told of events which a document is about to lose. No frame takes that back.
    pub(super) fn restart_links_of(&mut self, doc: &DocId) {
        let reason = format!("the database has lost edits of {doc}; connect again to send them");
        self.close_links(&reason, |held| held.names.contains(doc) || held.has_prefix_of(doc));
    }

    fn close_links(&mut self, reason: &str, is_affected: impl Fn(&Held) -> bool) {
        let held = self.follower.iter().flat_map(|follower| &follower.links.held);
        for link in Vec::from_iter(held.filter(|(_, held)| is_affected(held)).map(|(link, _)| *link)) {
            self.send_away(link, reason.to_owned());
        }
    }

    pub(in crate::lane::driver) fn send_away(&mut self, link: LinkId, reason: String) {
        self.node.handle(self.now(), Input::LinkDown { link });
        self.close(link, CloseCode::Again, reason);
    }

    /// Passes the node the waiting messages that it can take now.
    pub(super) fn resume_links(&mut self, now: Millis) {
        let Some(follower) = &mut self.follower else { return };
        for link in Vec::from_iter(follower.links.waiting.keys().copied()) {
            while let Some(message) = follower.next_message(link) {
                self.node.handle(now, Input::Frame { link, bytes: message.into() });
            }
        }
    }

    pub(in crate::lane::driver) fn release_link(&mut self, link: LinkId) {
        let now = self.now();
        let Some(follower) = &mut self.follower else { return };
        follower.links.waiting.remove(&link);
        let Held { names, prefixes } = follower.links.held.remove(&link).unwrap_or_default();
        names.iter().for_each(|doc| follower.set_mut().release(now, doc));
        prefixes.iter().for_each(|prefix| follower.set_mut().release_prefix(now, prefix));
    }
}
