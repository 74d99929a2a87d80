//! What the npm package needs besides the public methods. It decides by itself when to evict documents, and receives only
//! some of those within its interest.

use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, Millis};

#[doc(hidden)]
impl<D: Document> Node<D> {
    /// Evicts a document, unless some of it is not durable or something waits for it. Returns whether it is evicted.
    pub fn evict(&mut self, id: &DocId) -> bool {
        self.docs.evict(id)
    }

    /// Keeps a document that is not here from being received, although the interest includes it. Its deletion still is.
    pub fn ignore(&mut self, id: DocId) {
        self.ignored.insert(id);
    }

    /// Whether this node and the peer on a link have exchanged all that differed when they compared their documents, apart
    /// from what either refuses or ignores. Unlike [`is_in_step`](Self::is_in_step), this also becomes true while some documents differ
    /// for good.
    pub fn has_caught_up(&self, id: LinkId) -> bool {
        self.is_in_step(id)
            || self.links.get(&id).is_some_and(|link| link.has_caught_up(&self.docs, &self.config.interest))
    }

    /// Compares the documents with the peer now, unless some are awaited from it. Returns whether it does.
    pub fn compare(&mut self, id: LinkId) -> bool {
        let Some(link) = self.links.get_mut(&id).filter(|link| link.is_idle()) else { return false };
        link.digests.queue();
        self.mark_links_dirty();
        true
    }

    /// Lets this node follow an earlier one with the same id, whose presence the peers may still remember. `now` must be on
    /// the clock that the earlier one had.
    pub fn succeed(&mut self, now: Millis) {
        // A presence clock advances by two with each change, and there are fewer than two changes in a millisecond.
        self.presences.start_clocks_at(now.saturating_mul(4));
    }

    /// Whether to receive a document that is not here.
    pub(super) fn wants_new(&self, doc: &DocId, kind: Kind) -> bool {
        // The npm package has one document for each name, and adds a later one itself once it has left the earlier ones.
        let is_unwanted = || {
            self.ignored.contains(doc) || doc.generation() > 0 || D::create(kind, self.config.id).is_none()
        };
        self.config.interest.includes(doc) && !(D::IS_CLIENT_ONLY && kind != Kind::DELETED && is_unwanted())
    }
}
