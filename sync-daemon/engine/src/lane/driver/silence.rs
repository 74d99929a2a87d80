//! [`Silences`]: keeps a client from counting as synced with a document of which nothing can be read.
//!
//! A client is synced once it gets a digest that equals its own, and no frame says "not yet". So the lane sends it only
//! its Hello, which the client answers with a digest. If that shows that the client has something of the document, they
//! sync as usual. Otherwise the lane stays silent until the document is back, and then has the client connect again.
//!
//! Silence would also stop the other documents of the lane, so a client that wants any of them is not covered.

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, LinkId, Role};
use sync_daemon_store::lanes::lane;

use super::Node;

/// Why a lane sends nothing on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Silence {
    AwaitsDigest,
    AwaitsContent,
}

/// What becomes of a link that has something to send.
pub(super) enum Verdict {
    Send,
    StaySilent,
    /// The document is back, but what waits to be sent would confirm the empty one.
    Reconnect,
}

/// The links that have something to send, but must not.
pub(super) struct Silences {
    lane: usize,
    silent: SortedMap<LinkId, Silence>,
}

impl Silences {
    pub(super) fn new(lane: usize) -> Self {
        Silences { lane, silent: SortedMap::new() }
    }

    pub(super) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.silent.keys().copied()
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        self.silent.remove(&link);
    }

    /// Begins, keeps or ends the silence of a link. `awaits_digest` tells whether the node has yet to get the
    /// peer's answer to the Hello.
    pub(super) fn review(
        &mut self,
        node: &Node,
        link: LinkId,
        is_lost: impl Fn(&DocId) -> bool,
        awaits_digest: impl Fn() -> bool,
    ) -> Verdict {
        let awaited_content = self.silent.remove(&link) == Some(Silence::AwaitsContent);
        let is_empty = |version: Option<&VersionVector>| version.is_none_or(VersionVector::is_empty);
        let is_client = || node.links().any(|(id, peer, _)| id == link && peer.role == Role::Client);
        let is_missing =
            |doc: &&DocId| (awaited_content || is_empty(node.version(doc))) && is_lost(doc) && is_client();
        let Some(doc) = self.only_document_of(node, link).filter(is_missing) else {
            return if awaited_content { Verdict::Reconnect } else { Verdict::Send };
        };
        let silence = if awaited_content || node.is_in_step(link) && is_empty(node.peer_version(link, doc)) {
            Silence::AwaitsContent
        } else if awaits_digest() {
            Silence::AwaitsDigest
        } else {
            return Verdict::Send;
        };
        self.silent.insert(link, silence);
        Verdict::StaySilent
    }

    /// The document that the peer on a link wants in this lane, if it wants no other.
    fn only_document_of<'a>(&self, node: &'a Node, link: LinkId) -> Option<&'a DocId> {
        let interest = node.peer_interest(link).filter(|interest| interest.prefixes.is_empty())?;
        let mut names = interest.names.iter().filter(|doc| usize::from(lane(doc)) == self.lane);
        names.next().filter(|_| names.next().is_none())
    }
}
