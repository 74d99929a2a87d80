//! Keeps a client from counting as synced with a document of which nothing can be read.
//!
//! A client is synced once it gets a digest that equals its own, and no frame says "not yet". So the lane sends it only
//! its Hello, which the client answers with a digest. If that shows that the client has something of the document, they
//! sync as usual. Otherwise the lane stays silent until the document is back, and then has the client connect again.
//!
//! Silence would also stop the other documents of the lane, so a client that wants any of them is not covered.

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, LinkId, Millis, Node, Role};

use super::Driver;
use crate::lane::lane;

/// Why a lane sends nothing on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Silence {
    AwaitsDigest,
    AwaitsContent,
}

impl Driver {
    /// Counts a message that has arrived. If it is a Hello that names a lost document, sends the lane's own Hello now,
    /// because that would otherwise share a message with the digest.
    pub(super) fn note_message(&mut self, now: Millis, link: LinkId, message: &[u8]) {
        let Some(connection) = self.connections.get_mut(&link) else { return };
        connection.messages = connection.messages.saturating_add(1);
        if connection.messages == 1
            && Node::<AnyDoc>::mentions(message).names.iter().any(|doc| self.is_lost(doc))
            && let Some(connection) = self.connections.get(&link)
            && let Some(hello) = self.node.poll_transmit(now, link)
        {
            connection.wire.send(self.lane, &hello, &mut self.scratch);
        }
    }

    /// Takes the links that must stay silent out of the ready ones, and ends the silence of the others.
    pub(super) fn keep_silence(&mut self) {
        let before = std::mem::take(&mut self.silent);
        self.ready.extend(before.keys());
        for link in Vec::from_iter(self.ready.iter().copied()) {
            let awaited_content = before.get(&link) == Some(&Silence::AwaitsContent);
            if let Some(silence) = self.silence_on(link, awaited_content) {
                self.ready.remove(&link);
                self.silent.insert(link, silence);
            } else if awaited_content {
                // What waits to be sent would confirm the empty document.
                self.send_away(link, "a damaged document has changed; connect again".to_owned());
            }
        }
    }

    fn silence_on(&self, link: LinkId, awaited_content: bool) -> Option<Silence> {
        let doc = self.only_document_of(link)?;
        let is_empty = |version: Option<&VersionVector>| version.is_none_or(VersionVector::is_empty);
        let is_client = || self.node.links().any(|(id, peer, _)| id == link && peer.role == Role::Client);
        if !((awaited_content || is_empty(self.node.version(doc))) && self.is_lost(doc) && is_client()) {
            None
        } else if awaited_content || self.node.is_in_step(link) && is_empty(self.node.peer_version(link, doc))
        {
            Some(Silence::AwaitsContent)
        } else {
            let has_answered = self.connections.get(&link)?.messages > 1 && !self.has_waiting_messages(link);
            (!has_answered).then_some(Silence::AwaitsDigest)
        }
    }

    /// The document that the peer on a link wants in this lane, if it wants no other.
    fn only_document_of(&self, link: LinkId) -> Option<&DocId> {
        let interest = self.node.peer_interest(link).filter(|interest| interest.prefixes.is_empty())?;
        let mut names = interest.names.iter().filter(|doc| usize::from(lane(doc)) == self.lane);
        names.next().filter(|_| names.next().is_none())
    }
}
