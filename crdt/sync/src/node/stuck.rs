//! [`Stuck`]: finds the documents that do not sync over a link, whichever side is the cause.

use crate::link::Link;
use crate::link::peer_doc::PeerDocState;
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId};

const TOO_LARGE: &str = "not sent: the document or one of its edits exceeds the maximum transfer size";
const WE_MAY_NOT_WRITE: &str = "not sent: it was edited here, but the peer lets this side only read it";
const PEER_MAY_NOT_WRITE: &str = "the peer has edits that are not here, but may only read the document";
const HELD_BACK: &str =
    "the edits of the peer are held back, because their timestamps are ahead of the clock";

/// A document that does not sync over a link to a daemon. See [`Node::stuck`](crate::Node::stuck).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Stuck<'a> {
    /// The document.
    pub doc: &'a DocId,
    /// The cause, in words.
    pub cause: &'a str,
    /// How many events of this node the peer does not take. It is 0 if only this node refuses.
    pub unconfirmed: u64,
}

impl<D: Document> Node<D> {
    /// The documents that do not sync with the daemon on a link, because one side does not take the other's edits. Both
    /// ends list such a document. This scans the documents that were mentioned on the link.
    pub fn stuck(&self, link: LinkId) -> impl Iterator<Item = Stuck<'_>> {
        let to_daemon = self.links.get(&link).filter(|link| link.handshake.is_daemon());
        to_daemon.into_iter().flat_map(move |link| {
            link.docs.iter().filter_map(move |(doc, state)| {
                let outwards = self.why_unsent(link, doc, state);
                let cause = self.why_not_taken(link, doc, state).or(outwards)?;
                let unconfirmed = match outwards {
                    Some(_) => self.docs.version(doc).since(&state.confirmed()).map(|span| span.len()).sum(),
                    None => 0,
                };
                Some(Stuck { doc, cause, unconfirmed })
            })
        })
    }

    /// Why the peer's edits do not get into the document here.
    fn why_not_taken<'a>(&self, link: &Link, doc: &DocId, state: &'a PeerDocState) -> Option<&'a str> {
        let lacks_events = || !self.docs.version(doc).covers(state.reported());
        if let Some(cause) = state.cause_of_refusal() {
            Some(cause)
        } else if self.clock_skew.holds(doc) && lacks_events() {
            Some(HELD_BACK)
        } else if !link.scope.may_write(doc) && self.is_expected_to_match(doc) && lacks_events() {
            Some(PEER_MAY_NOT_WRITE)
        } else {
            None
        }
    }

    /// Why the edits here do not get into the peer's document.
    fn why_unsent<'a>(&self, link: &'a Link, doc: &DocId, state: &PeerDocState) -> Option<&'a str> {
        if let Some(why) = link.why_withheld(doc) {
            return Some(&why.reason);
        }
        if state.is_too_large() {
            return Some(TOO_LARGE);
        }
        let is_only_read = link.scope.is_read_only(doc) && link.scope.wants(doc) && state.has_version();
        (is_only_read && self.is_expected_to_match(doc) && self.has_events_of_no_source(doc))
            .then_some(WE_MAY_NOT_WRITE)
    }

    /// Whether this node should have the same version as its peers. Each daemon removes an unused part of an attachment
    /// with an event of its own.
    fn is_expected_to_match(&self, doc: &DocId) -> bool {
        let is_part = doc.as_str().starts_with(DocId::PART_MARK);
        let is_removed_part = is_part && self.docs.kind(doc).is_none_or(|kind| kind == Kind::DELETED);
        self.config.interest.includes(doc) && !is_removed_part
    }

    /// Whether a document has events that came from none of the daemons that let this node only read it. One of two
    /// hubs is always a little behind the other, which is not this node's doing.
    fn has_events_of_no_source(&self, doc: &DocId) -> bool {
        let mut unexplained = Vec::from_iter(self.docs.version(doc).iter());
        for (_, source) in self.links.daemons().filter(|(_, link)| link.scope.is_read_only(doc)) {
            match source.docs.get(doc) {
                Some(state) => unexplained.retain(|(author, seq)| state.known().get(*author) < *seq),
                // A link drops the state of a document only if both sides have the same version.
                None if source.was_in_sync(&self.config.interest, doc) => return false,
                None => {}
            }
        }
        !unexplained.is_empty()
    }
}
