//! The getters of [`Node`]: what it knows about its documents and peers.

use crdt_core::{Delta, VersionVector};

use crate::anti_entropy::reconcile::Index;
use crate::docs::slot::DocSlot;
use crate::node::Node;
use crate::{Config, DocId, Document, Interest, Kind, LinkId, Millis, PeerInfo, Role, Traffic};

impl<D: Document> Node<D> {
    /// The settings; the interest grows with [`subscribe`](Self::subscribe).
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// How many documents are in memory, and roughly how many bytes they take.
    pub fn memory(&self) -> (usize, usize) {
        (self.cache.len(), self.cache.memory())
    }

    /// The name, kind and version of all documents, including evicted ones. They are ordered by [`DocId`],
    /// except that those only in a [`Catalogue`](crate::Catalogue) come last.
    pub fn versions(&self) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.iter().map(|(id, slot)| (id, slot.kind(), slot.version()))
    }

    /// The documents within an interest, ordered by [`DocId`].
    pub fn versions_within(
        &self,
        interest: &Interest,
    ) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.within(interest).into_iter().map(|(id, slot)| (id, slot.kind(), slot.version()))
    }

    /// The kind of a document.
    pub fn kind(&self, doc: &DocId) -> Option<Kind> {
        self.docs.get(doc).map(DocSlot::kind)
    }

    /// The number of non-empty documents.
    pub fn written(&self) -> usize {
        self.docs.index().len()
    }

    /// The version of a document, whether or not it is in memory.
    pub fn version(&self, id: &DocId) -> Option<&VersionVector> {
        self.docs.get(id).map(DocSlot::version)
    }

    /// A peer's snapshot that was [refused](crate::Output::Refused): the peer has
    /// garbage-collected events that this replica lacks, and this replica has edits
    /// that the peer lacks. Rebase those edits on the snapshot, then
    /// [`replace`](Self::replace) the document. Returns `None` also if there was no room to keep the
    /// snapshot.
    pub fn ahead(&self, id: &DocId) -> Option<&Delta> {
        self.docs.get(id)?.refused_snapshot()
    }

    /// A hash over all documents and their versions. A store can keep it to recognize this state later.
    pub fn fingerprint(&self) -> u64 {
        self.docs.index().fingerprint()
    }

    /// The documents within an interest, as peers compare them: if two peers carry this interest and their
    /// [fingerprints](Index::fingerprint) are equal, they have the same versions. Costs as much as it
    /// returns.
    pub fn index_of(&self, interest: &Interest) -> Index {
        self.docs.index_of(interest)
    }

    /// The document, if it is in memory.
    pub fn doc(&self, id: &DocId) -> Option<&D> {
        self.docs.get(id).and_then(DocSlot::doc)
    }

    /// The documents in memory, ordered by [`DocId`].
    pub fn docs(&self) -> impl Iterator<Item = (&DocId, &D)> {
        self.docs.here().filter_map(|(id, slot)| Some((id, slot.doc()?)))
    }

    /// The links with a finished handshake, with their peers and traffic.
    pub fn links(&self) -> impl Iterator<Item = (LinkId, &PeerInfo, &Traffic)> {
        self.links
            .iter()
            .filter_map(|(id, link)| link.handshake.peer().map(|peer| (id, peer, link.wire.traffic())))
    }

    /// The traffic over all links, current and past, to peers of this role.
    pub fn traffic(&self, role: Role) -> Traffic {
        let mut sum = self.closed_traffic.get(role);
        for (_, _, traffic) in self.links().filter(|(_, peer, _)| peer.role == role) {
            sum += *traffic;
        }
        sum
    }

    /// What the peer on this link wants to receive. A daemon carries nothing else.
    pub fn peer_interest(&self, link: LinkId) -> Option<&Interest> {
        self.links.get(&link).filter(|link| link.handshake.peer().is_some()).map(|link| link.scope.interest())
    }

    /// The documents that the peer on this link lets this node write: everything that it
    /// [wants](Self::peer_interest), unless it has [limited](Self::limit) this node to fewer.
    pub fn peer_takes(&self, link: LinkId) -> Option<&Interest> {
        self.links.get(&link).filter(|link| link.handshake.peer().is_some()).map(|link| link.scope.writable())
    }

    /// What the peer on this link has of a document: for a client what it has confirmed, for a daemon also
    /// what was sent to it.
    pub fn peer_version(&self, link: LinkId, doc: &DocId) -> Option<&VersionVector> {
        let link = self.links.get(&link)?;
        match link.docs.get(doc) {
            Some(state) if self.config.role == Role::Client => Some(state.reported()),
            Some(state) => Some(state.known()),
            // The document has not changed since the digests were equal.
            None => self.version(doc).filter(|_| link.was_in_sync(&self.config.interest, doc)),
        }
    }

    /// How many events the peer on this link is not known to have, in the documents that were mentioned on
    /// it. For a document that is not in memory, what was announced to the peer counts.
    pub fn behind(&self, link: LinkId) -> u64 {
        let docs = self.links.get(&link).into_iter().flat_map(|link| link.docs.iter());
        docs.map(|(doc, state)| {
            let version = if self.docs.is_here(doc) { self.version(doc) } else { state.announced() };
            version.map_or(0, |version| version.since(state.known()).map(|span| span.len()).sum())
        })
        .sum()
    }

    /// Whether everything is here that the peer on this link had of a document when it connected, or when
    /// both began to want it.
    pub fn is_synced(&self, link: LinkId, doc: &DocId) -> bool {
        let Some(link) = self.links.get(&link) else { return false };
        let synced = link.docs.get(doc).is_some_and(|state| state.is_synced());
        synced || link.was_in_sync(&self.config.interest, doc)
    }

    /// Whether the peer has a document of this name with another kind or type. Neither side then accepts the
    /// other's edits of it.
    pub fn is_incompatible(&self, link: LinkId, doc: &DocId) -> bool {
        self.links.get(&link).and_then(|link| link.docs.get(doc)).is_some_and(|state| state.is_incompatible())
    }

    /// Whether this node and the peer have been in sync on this link: at some time they had the same versions
    /// of everything that both want now. Until then, the peer may have documents that it has not mentioned.
    pub fn is_in_step(&self, link: LinkId) -> bool {
        self.links
            .get(&link)
            .is_some_and(|link| link.docs.is_in_sync(&self.config.interest, link.scope.interest()))
    }

    /// Whether the peer is known to have events that this node wants but lacks: they are in flight, buffered
    /// or refused. This scans the documents that were mentioned on the link.
    pub fn lacks(&self, link: LinkId) -> bool {
        let Some(link) = self.links.get(&link) else { return false };
        let mut missing =
            link.docs.iter().filter(|(doc, state)| !self.docs.version(doc).covers(state.reported()));
        link.transfers.receiving().is_some()
            || link.summaries.awaits_any()
            || missing.any(|(doc, _)| self.config.interest.includes(doc) && link.scope.may_write(doc))
    }

    /// The version of a document that the peer on this link has acknowledged as durable.
    pub fn peer_durable(&self, link: LinkId, doc: &DocId) -> Option<&VersionVector> {
        let link = self.links.get(&link)?;
        let known = link.docs.get(doc).map(|state| state.durable());
        known.or_else(|| self.version(doc).filter(|_| link.docs.is_compacted_durable(doc)))
    }

    /// The version of a document that is durable on this node's own disk.
    pub fn durable(&self, doc: &DocId) -> Option<&VersionVector> {
        self.docs.get(doc).map(DocSlot::durable)
    }

    /// When to call [`handle`](Self::handle) with [`Input::Wake`](crate::Input::Wake); `None` if
    /// nothing is waiting for a time.
    pub fn next_deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.links.next_deadline(),
            self.anti_entropy.next_deadline(),
            self.unfinished.next_deadline(),
            self.cache.next_deadline(),
            self.presences.next_deadline(),
            self.queries.next_deadline(),
            self.clock_skew.next_deadline(self.config.max_drift),
        ];
        deadlines.into_iter().flatten().min()
    }
}
