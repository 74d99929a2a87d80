//! The getters of [`Node`]: what it knows about its documents and peers.

use crdt_core::{Delta, VersionVector};

use crate::anti_entropy::reconcile::Index;
use crate::docs::slot::DocSlot;
use crate::node::Node;
use crate::{Config, DocId, Document, Interest, Kind, LinkId, Millis, PeerInfo, Role, Traffic};

impl<D: Document> Node<D> {
    /// The settings; the interest grows with [`subscribe`](Self::subscribe).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert_eq!((node.config().name.as_str(), node.config().role), ("n1", Role::Daemon));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// How many documents are in memory, and roughly how many bytes they take.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// assert_eq!(node.memory().0, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn memory(&self) -> (usize, usize) {
        (self.cache.len(), self.cache.memory())
    }

    /// The name, kind and version of all documents, including evicted ones. They are ordered by [`DocId`],
    /// except that those only in a [`Catalogue`](crate::Catalogue) come last.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// let names: Vec<&str> = node.versions().map(|(doc, _, _)| doc.as_str()).collect();
    /// assert_eq!(names, ["notes/a"]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn versions(&self) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.iter().map(|(id, slot)| (id, slot.kind(), slot.version()))
    }

    /// The documents within an interest, ordered by [`DocId`].
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Interest, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&"notes/a".parse()?, Kind::DOC)?;
    /// node.open(&"todo".parse()?, Kind::DOC)?;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// assert_eq!(node.versions_within(&notes).count(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn versions_within(
        &self,
        interest: &Interest,
    ) -> impl Iterator<Item = (&DocId, Kind, &VersionVector)> {
        self.docs.within(interest).into_iter().map(|(id, slot)| (id, slot.kind(), slot.version()))
    }

    /// The kind of a document.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// assert_eq!(node.kind(&note), Some(Kind::DOC));
    /// node.delete(0, &note);
    /// assert_eq!(node.kind(&note), Some(Kind::DELETED));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn kind(&self, doc: &DocId) -> Option<Kind> {
        self.docs.get(doc).map(DocSlot::kind)
    }

    /// The number of non-empty documents.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// a.open(&note, Kind::DOC)?;
    /// assert_eq!(a.written(), 0); // still empty
    /// put(&mut a, &note)?;
    /// assert_eq!(a.written(), 1);
    /// # let _ = (&b, meet);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn written(&self) -> usize {
        self.docs.index().len()
    }

    /// The version of a document, whether or not it is in memory.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// assert_eq!(a.version(&note).map(VersionVector::total), Some(1));
    /// # let _ = (&b, meet);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn version(&self, id: &DocId) -> Option<&VersionVector> {
        self.docs.get(id).map(DocSlot::version)
    }

    /// A peer's snapshot that was [refused](crate::Output::Refused): the peer has
    /// garbage-collected events that this replica lacks, and this replica has edits
    /// that the peer lacks. Rebase those edits on the snapshot, then
    /// [`replace`](Self::replace) the document. Returns `None` also if there was no room to keep the
    /// snapshot.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// assert!(node.ahead(&note).is_none()); // not behind anybody: see `Doc::rescue`
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ahead(&self, id: &DocId) -> Option<&Delta> {
        self.docs.get(id)?.refused_snapshot()
    }

    /// A hash over all documents and their versions. A store can keep it to recognize this state later.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// assert_ne!(a.fingerprint(), b.fingerprint());
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.fingerprint(), b.fingerprint()); // the same documents at the same versions
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn fingerprint(&self) -> u64 {
        self.docs.index().fingerprint()
    }

    /// The documents within an interest, as peers compare them: if two peers carry this interest and their
    /// [fingerprints](Index::fingerprint) are equal, they have the same versions. Costs as much as it
    /// returns.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut a: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// put(&mut a, &"todo".parse()?)?;
    /// assert_eq!(a.index_of(&Interest::everything()).fingerprint(), a.fingerprint());
    /// assert_eq!(a.index_of(&Interest::one(note)).len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn index_of(&self, interest: &Interest) -> Index {
        self.docs.index_of(interest)
    }

    /// The document, if it is in memory.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// let doc = a.doc(&note).and_then(AnyDoc::as_doc).unwrap();
    /// assert_eq!(doc.get("/x"), Some(1.into()));
    /// # let _ = (&b, meet);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn doc(&self, id: &DocId) -> Option<&D> {
        self.docs.get(id).and_then(DocSlot::doc)
    }

    /// The documents in memory, ordered by [`DocId`].
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// assert!(a.docs().all(|(id, doc)| *id == note && doc.kind() == Kind::DOC));
    /// # let _ = (&b, meet);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn docs(&self) -> impl Iterator<Item = (&DocId, &D)> {
        self.docs.here().filter_map(|(id, slot)| Some((id, slot.doc()?)))
    }

    /// The links with a finished handshake, with their peers and traffic.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// meet(&mut a, &mut b);
    /// let (_, peer, traffic) = a.links().next().unwrap();
    /// assert!(peer.name == "n2" && traffic.bytes_out > 0);
    /// # let _ = (note, put);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn links(&self) -> impl Iterator<Item = (LinkId, &PeerInfo, &Traffic)> {
        self.links
            .iter()
            .filter_map(|(id, link)| link.handshake.peer().map(|peer| (id, peer, link.wire.traffic())))
    }

    /// The traffic over all links, current and past, to peers of this role.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.traffic(Role::Daemon).deltas_out, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn traffic(&self, role: Role) -> Traffic {
        let mut sum = self.closed_traffic.get(role);
        for (_, _, traffic) in self.links().filter(|(_, peer, _)| peer.role == role) {
            sum += *traffic;
        }
        sum
    }

    /// What the peer on this link wants to receive. A daemon carries nothing else.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// use crdt::sync::{Config, Input, Interest, LinkId, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let id = ReplicaId::from_u128;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// let narrow = Config { interest: notes.clone(), ..Config::new(id(1), "n1", Role::Daemon) };
    /// let (mut a, link): (Node<AnyDoc>, _) = (Node::new(narrow, 1), LinkId(1));
    /// let mut b: Node<AnyDoc> = Node::new(Config::new(id(2), "n2", Role::Daemon), 2);
    /// a.handle(0, Input::LinkUp { link, dialed: true });
    /// b.handle(0, Input::LinkUp { link, dialed: false });
    /// b.handle(0, Input::Frame { link, bytes: a.poll_transmit(0, link).unwrap() }); // its greeting
    /// assert_eq!(b.peer_interest(link), Some(&notes));
    /// ```
    pub fn peer_interest(&self, link: LinkId) -> Option<&Interest> {
        self.links.get(&link).filter(|link| link.handshake.peer().is_some()).map(|link| link.scope.interest())
    }

    /// The documents that the peer on this link lets this node write: everything that it
    /// [wants](Self::peer_interest), unless it has [limited](Self::limit) this node to fewer.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// use crdt::sync::{Access, Config, Input, Interest, LinkId, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let node = |n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "n", Role::Daemon), 1);
    /// # let (mut a, mut b, link) = (node(1), node(2), LinkId(1));
    /// a.handle(0, Input::LinkUp { link, dialed: false });
    /// b.handle(0, Input::LinkUp { link, dialed: true });
    /// a.limit(link, Access { read: Interest::everything(), daemon: true, ..Access::default() });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     let message = from.poll_transmit(0, link);
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// # while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// assert_eq!(b.peer_interest(link), Some(&Interest::everything()));
    /// assert_eq!(b.peer_takes(link), Some(&Interest::default())); // nothing
    /// ```
    pub fn peer_takes(&self, link: LinkId) -> Option<&Interest> {
        self.links.get(&link).filter(|link| link.handshake.peer().is_some()).map(|link| link.scope.writable())
    }

    /// What the peer on this link has of a document: for a client what it has confirmed, for a daemon also
    /// what was sent to it.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.peer_version(link, &note), a.version(&note)); // sent, so it will arrive
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.behind(link), 0);
    /// put(&mut a, &note)?;
    /// assert_eq!(a.behind(link), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// assert!(!b.is_synced(link, &note));
    /// meet(&mut a, &mut b);
    /// assert!(b.is_synced(link, &note));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn is_synced(&self, link: LinkId, doc: &DocId) -> bool {
        let Some(link) = self.links.get(&link) else { return false };
        let synced = link.docs.get(doc).is_some_and(|state| state.is_synced());
        synced || link.was_in_sync(&self.config.interest, doc)
    }

    /// Whether the peer has a document of this name with another kind or type. Neither side then accepts the
    /// other's edits of it.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, LinkId, Node, Role};
    /// # let node: Node<AnyDoc> = Node::new(Config::new(crdt::ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert!(!node.is_incompatible(LinkId(1), &"notes/a".parse()?));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn is_incompatible(&self, link: LinkId, doc: &DocId) -> bool {
        self.links.get(&link).and_then(|link| link.docs.get(doc)).is_some_and(|state| state.is_incompatible())
    }

    /// Whether this node and the peer have been in sync on this link: at some time they had the same versions
    /// of everything that both want now. Until then, the peer may have documents that it has not mentioned.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Input, LinkId, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let node = |n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "n", Role::Daemon), 1);
    /// # let (mut a, mut b, link) = (node(1), node(2), LinkId(1));
    /// a.handle(0, Input::LinkUp { link, dialed: false });
    /// b.handle(0, Input::LinkUp { link, dialed: true });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     let message = from.poll_transmit(0, link);
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// assert!(!a.is_in_step(link));
    /// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// assert!(a.is_in_step(link)); // both have nothing
    /// ```
    pub fn is_in_step(&self, link: LinkId) -> bool {
        self.links
            .get(&link)
            .is_some_and(|link| link.docs.is_in_sync(&self.config.interest, link.scope.interest()))
    }

    /// Whether the peer is known to have events that this node wants but lacks: they are in flight, buffered
    /// or refused. This scans the documents that were mentioned on the link.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Input, Kind, LinkId, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let node = |n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "n", Role::Daemon), 1);
    /// # let (mut a, mut b, link) = (node(1), node(2), LinkId(1));
    /// # a.handle(0, Input::LinkUp { link, dialed: false });
    /// # b.handle(0, Input::LinkUp { link, dialed: true });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     let message = from.poll_transmit(0, link);
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// let paste: String = (0..200_000).map(|n: u32| char::from(b'a' + (n.wrapping_mul(n) >> 7) as u8 % 26)).collect();
    /// let write = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.text("body").insert(0, &paste));
    /// a.edit(0, &"notes/a".parse::<DocId>()?, Kind::DOC, write)?;
    /// carry(&mut a, &mut b); // the first part of it
    /// assert!(b.lacks(link));
    /// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// assert!(!b.lacks(link));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lacks(&self, link: LinkId) -> bool {
        let Some(link) = self.links.get(&link) else { return false };
        let mut missing =
            link.docs.iter().filter(|(doc, state)| !self.docs.version(doc).covers(state.reported()));
        link.transfers.receiving().is_some()
            || link.summaries.awaits_any()
            || missing.any(|(doc, _)| self.config.interest.includes(doc) && link.scope.may_write(doc))
    }

    /// The version of a document that the peer on this link has acknowledged as durable.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// meet(&mut a, &mut b);
    /// assert!(a.peer_durable(link, &note).is_some_and(VersionVector::is_empty)); // it has the document, but only in memory
    /// b.handle(0, Input::Durable { doc: note.clone(), version: b.version(&note).unwrap().clone() });
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.peer_durable(link, &note), a.version(&note));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn peer_durable(&self, link: LinkId, doc: &DocId) -> Option<&VersionVector> {
        let link = self.links.get(&link)?;
        let known = link.docs.get(doc).map(|state| state.durable());
        known.or_else(|| self.version(doc).filter(|_| link.docs.is_compacted_durable(doc)))
    }

    /// The version of a document that is durable on this node's own disk.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// put(&mut a, &note)?;
    /// a.handle(0, Input::Durable { doc: note.clone(), version: a.version(&note).unwrap().clone() });
    /// assert_eq!(a.durable(&note), a.version(&note));
    /// # let _ = (&b, meet);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn durable(&self, doc: &DocId) -> Option<&VersionVector> {
        self.docs.get(doc).map(DocSlot::durable)
    }

    /// When to call [`handle`](Self::handle) with [`Input::Wake`](crate::Input::Wake); `None` if
    /// nothing is waiting for a time.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert_eq!(node.next_deadline(), None);
    /// node.set_presence(0, &note, Some(b"cursor".to_vec()));
    /// let at = node.next_deadline().unwrap(); // presence must be renewed
    /// node.handle(at, Input::Wake);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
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
