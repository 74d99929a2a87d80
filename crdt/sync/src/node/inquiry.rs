//! Finding out whether linked daemons have more of one document than this node, for shells that must tell
//! their own clients when a document is in sync.

use crate::link::Link;
use crate::node::Node;
use crate::{DocId, Document, Kind};

impl<D: Document> Node<D> {
    /// Asks linked daemons for their version of a document, ahead of all others that anti-entropy has yet to
    /// find. Each answer leads to [`Output::Synced`](crate::Output::Synced) once its events are here.
    /// Does not create the document.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Input, Kind, LinkId, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let node = |n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "n", Role::Daemon), 1);
    /// # let (mut a, mut b, link, room) = (node(1), node(2), LinkId(1), "yjs/room".parse()?);
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     let message = from.poll_transmit(0, link);
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// carry(&mut b, &mut a); // the greeting of another daemon
    /// assert!(a.awaits_version(&room));
    /// a.inquire(&room, Kind::YJS);
    /// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// assert!(!a.awaits_version(&room) && !a.awaits_content(&room)); // the document is new
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn inquire(&mut self, doc: &DocId, kind: Kind) {
        let silent: Vec<_> = self
            .links
            .daemons()
            .filter(|(_, link)| self.is_unknown_on(link, doc))
            .map(|(id, _)| id)
            .collect();
        for id in silent {
            let Some(link) = self.links.get_mut(&id) else { continue };
            link.docs.entry(doc).assume_kind(kind);
            link.announcements.push(doc);
            self.mark_links_dirty();
        }
    }

    /// Whether a linked daemon that carries the document has not said yet what it has of it.
    pub fn awaits_version(&self, doc: &DocId) -> bool {
        self.links.daemons().any(|(_, link)| self.is_unknown_on(link, doc))
    }

    /// Whether a linked daemon is sending the document, or has announced events that have not arrived yet.
    /// Only its first announcement on a link counts, so continuous edits do not keep this true.
    pub fn awaits_content(&self, doc: &DocId) -> bool {
        let version = self.docs.version(doc);
        self.links.daemons().any(|(_, link)| {
            let state = link.docs.get(doc).filter(|state| !state.is_refused());
            let is_first = version.is_empty() || state.is_some_and(|state| !state.is_synced());
            is_first
                && (link.transfers.receiving() == Some(doc)
                    || state.is_some_and(|state| !version.covers(state.reported())))
        })
    }

    fn is_unknown_on(&self, link: &Link, doc: &DocId) -> bool {
        link.scope.wants(doc)
            && !link.was_in_sync(&self.config.interest, doc)
            && !link.docs.get(doc).is_some_and(|state| state.has_version())
    }
}
