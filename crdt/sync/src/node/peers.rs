//! What a node knows about its peers, and the questions that it can ask them.

use crdt_core::{ReplicaId, VersionVector};

use crate::ack_query::QueryTarget;
use crate::link::Link;
use crate::link::withholding::Withholding;
use crate::node::Node;
use crate::{DocId, Document, Interest, Kind, LinkId, Millis, PeerInfo, Role, Traffic};

impl<D: Document> Node<D> {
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
    pub fn peer_writable(&self, link: LinkId) -> Option<&Interest> {
        self.links.get(&link).filter(|link| link.handshake.peer().is_some()).map(|link| link.scope.writable())
    }

    /// Whether the peer on this link lets this node write a document. It is `None` before the handshake, and while a peer
    /// that [decides on request](Self::decide_on_request) has neither granted that nor decided on this very name. `O(interest)`.
    pub fn peer_lets_write(&self, link: LinkId, doc: &DocId) -> Option<bool> {
        let is_granted = self.peer_writable(link)?.includes(doc);
        // A name may get more than the prefix that includes it.
        let is_final = self.peer_decided(link).is_none_or(|decided| decided.names.contains(doc));
        (is_granted || is_final).then_some(is_granted)
    }

    /// If the peer on this link [decides on request](Self::decide_on_request), the interest of this node on which it has
    /// decided. A document that is not in [`peer_interest`](Self::peer_interest) may yet be granted if it is not in this one.
    pub fn peer_decided(&self, link: LinkId) -> Option<&Interest> {
        self.links.get(&link)?.decisions.received()
    }

    /// Whether [`peer_decided`](Self::peer_decided) may have changed for some link since the last call.
    pub fn poll_decisions(&mut self) -> bool {
        std::mem::take(&mut self.has_new_decisions)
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

    /// The version of a document that the peer on this link has acknowledged as durable.
    pub fn peer_durable(&self, link: LinkId, doc: &DocId) -> Option<&VersionVector> {
        let link = self.links.get(&link)?;
        let known = link.docs.get(doc).map(|state| state.durable());
        known.or_else(|| self.version(doc).filter(|_| link.docs.is_compacted_durable(doc)))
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
        let ours = &self.config.interest;
        self.links.get(&link).is_some_and(|link| {
            link.docs.is_in_sync(ours, link.scope.interest()) && !link.decisions.are_pending(ours)
        })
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

    /// Why the daemon on a link does not accept this node's edits to a document, for as long as that lasts.
    pub fn withholding(&self, link: LinkId, doc: &DocId) -> Option<&Withholding> {
        self.links.get(&link)?.why_withheld(doc)
    }

    /// The next time that a daemon has begun to withhold this node's edits, because of their authors or their
    /// timestamps. Unlike after [`Output::Refused`](crate::Output::Refused), it keeps asking for them.
    pub fn poll_withholding(&mut self) -> Option<(LinkId, DocId, Withholding)> {
        self.withheld.pop_front()
    }
}

/// Finding out whether linked daemons have more of a document than this node, for shells that must tell their own
/// clients when it is in sync.
impl<D: Document> Node<D> {
    /// Asks linked daemons for their version of a document, ahead of all others that anti-entropy has yet to
    /// find. Each answer leads to [`Output::Synced`](crate::Output::Synced) once its events are here.
    /// Does not create the document.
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

/// Asking peers beyond the neighbours which events they have.
impl<D: Document> Node<D> {
    /// Asks the network which peers have these events of a document, over any number of links, until a moment
    /// or until [`withdraw`](Self::withdraw). Returns the number of the question:
    /// [`Output::Answered`](crate::Output::Answered) and [`answers`](Self::answers) report who said yes; this
    /// node's own disk does not count. A daemon that restarts gets a new id, so one disk may be reported twice.
    ///
    /// It costs a frame for each link within reach, repeated after half a second and then less and less often,
    /// and one for each answer and link on its way back. Only the [heads](VersionVector::heads) of `wanted` are
    /// sent. Questions with more than 65,535 of them, or about a document that is not here, are never answered.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Kind, LinkId, Node, Output, Role, QueryTarget};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut a: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut b: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(2), "n2", Role::Daemon), 2);
    /// # let link = LinkId(1);
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # fn carry(from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>) -> bool {
    /// #     let message = from.poll_transmit(0, LinkId(1));
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link: LinkId(1), bytes })).is_some()
    /// # }
    /// # let meet = |a: &mut Node<AnyDoc>, b: &mut Node<AnyDoc>| while carry(a, b) | carry(b, a) {};
    /// meet(&mut a, &mut b);
    /// a.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// let version = a.version(&note).unwrap().clone();
    /// let seen = a.ask(0, &note, version.clone(), QueryTarget::Peer(b.config().id), 60_000);
    /// let safe = a.ask(0, &note, version.clone(), QueryTarget::Disks(1), 60_000);
    /// meet(&mut a, &mut b);
    /// assert!(a.answers(seen).eq([b.config().id]));
    /// assert_eq!(a.answers(safe).count(), 0); // it is not on a disk there
    /// b.handle(9, Input::Durable { doc: note, version });
    /// meet(&mut a, &mut b);
    /// assert!(a.answers(safe).eq([b.config().id]));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ask(
        &mut self,
        now: Millis,
        doc: &DocId,
        wanted: VersionVector,
        target: QueryTarget,
        until: Millis,
    ) -> u64 {
        let (asker, number) = self.queries.ask(now, doc, wanted, target, until, self.config.id);
        self.queries.forward((asker, number), &mut self.links, self.config.role);
        self.mark_links_dirty();
        number
    }

    /// Ends a question.
    pub fn withdraw(&mut self, question: u64) {
        self.queries.withdraw((self.config.id, question));
    }

    /// The peers that have answered a question of this node with yes, in order; none if there is no such
    /// question. See [`ask`](Self::ask).
    pub fn answers(&self, question: u64) -> impl Iterator<Item = ReplicaId> {
        self.queries.answers((self.config.id, question))
    }
}
