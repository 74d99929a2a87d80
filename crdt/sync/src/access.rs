//! [`Access`]: what the peer on a link may read and write.
//!
//! To a peer with limited access, a node looks like one that carries only what the peer may read: it says so
//! in its greeting, compares only that, and ignores what the peer says about other documents. So a peer
//! cannot find out whether a document exists that it may not read. The peer is also told which documents it
//! may write, so that it does not send what would be rejected.

use crate::node::Node;
use crate::{DocId, Document, Interest, LinkId};

/// What a peer is allowed to do. See [`Node::limit`].
///
/// ```
/// use crdt::sync::{Access, Interest};
/// let below = |prefix: &str| Interest { prefixes: vec![prefix.into()], names: vec![] };
/// let access = Access { read: below("menu/"), write: below("orders/"), daemon: false };
/// assert!(access.reads(&"orders/7".parse()?) && access.writes(&"orders/7".parse()?));
/// assert!(access.reads(&"menu/today".parse()?) && !access.writes(&"menu/today".parse()?));
/// assert!(!access.reads(&"wages".parse()?));
/// # Ok::<(), crdt::sync::BadDocId>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Access {
    /// The documents that it may read.
    pub read: Interest,
    /// The documents that it may read and write.
    pub write: Interest,
    /// Whether it may connect as a daemon. Daemons speak for others: they relay their edits and their
    /// acknowledgements.
    pub daemon: bool,
}

impl Access {
    /// Full access, as on links that were not [limited](Node::limit).
    ///
    /// ```
    /// # use crdt::sync::Access;
    /// assert!(Access::everything().writes(&"notes/a".parse()?));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn everything() -> Self {
        Access { read: Interest::everything(), write: Interest::everything(), daemon: true }
    }

    /// Whether it may read a document.
    pub fn reads(&self, doc: &DocId) -> bool {
        self.read.includes(doc) || self.writes(doc)
    }

    /// Whether it may write in a document.
    pub fn writes(&self, doc: &DocId) -> bool {
        self.write.includes(doc)
    }

    /// Everything that it may read.
    ///
    /// ```
    /// # use crdt::sync::{Access, Interest};
    /// let access = Access { write: Interest::one("notes/a".parse()?), ..Access::default() };
    /// assert_eq!(access.readable(), access.write);
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn readable(&self) -> Interest {
        self.read.join(&self.write)
    }
}

impl<D: Document> Node<D> {
    /// Limits what the peer on a link may do, for as long as the link lasts. Call it right after
    /// [`Input::LinkUp`](crate::Input::LinkUp). The caller has to authenticate the peer: the protocol
    /// proves nothing.
    ///
    /// To this peer, the node carries only what the peer may read. What the peer writes elsewhere is
    /// rejected.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Access, Config, Input, Interest, Kind, LinkId, Node, Role};
    /// let id = ReplicaId::from_u128;
    /// let mut daemon: Node<AnyDoc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    /// let mut app: Node<AnyDoc> = Node::new(Config::new(id(2), "app", Role::Client), 2);
    /// for doc in ["menu", "wages"] {
    ///     daemon.edit(0, &doc.parse()?, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// }
    /// let link = LinkId(1);
    /// daemon.handle(0, Input::LinkUp { link, dialed: false });
    /// daemon.limit(link, Access { read: Interest::one("menu".parse()?), ..Access::default() });
    /// app.handle(0, Input::LinkUp { link, dialed: true });
    /// let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    ///     let message = from.poll_transmit(0, link);
    ///     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// };
    /// while carry(&mut daemon, &mut app) | carry(&mut app, &mut daemon) {}
    /// assert!(app.doc(&"menu".parse()?).is_some() && app.doc(&"wages".parse()?).is_none());
    /// assert!(app.peer_takes(link).is_some_and(|taken| !taken.includes(&"menu".parse().unwrap())));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn limit(&mut self, link: LinkId, access: Access) {
        if let Some(link) = self.links.get_mut(&link).filter(|_| access != Access::everything()) {
            link.scope.limit(access);
        }
    }

    /// Lets clients only read, whatever their [`Access`] says. Daemons can still write. Call it before the first
    /// link is up.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Config, Input, Interest, LinkId, Node, Role};
    /// let node = |n, role| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "n", role), 1);
    /// let (mut follower, mut app, link) = (node(1, Role::Daemon), node(2, Role::Client), LinkId(1));
    /// follower.refuse_client_writes();
    /// follower.handle(0, Input::LinkUp { link, dialed: false });
    /// app.handle(0, Input::LinkUp { link, dialed: true });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     let message = from.poll_transmit(0, link);
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// while carry(&mut follower, &mut app) | carry(&mut app, &mut follower) {}
    /// assert_eq!(app.peer_takes(link), Some(&Interest::default())); // nothing
    /// ```
    pub fn refuse_client_writes(&mut self) {
        self.refuses_client_writes = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::{Frame, Hello};
    use crate::{Config, Input, Kind, Output, Role};
    use crdt_core::ReplicaId;
    use crdt_doc::Doc;

    const LINK: LinkId = LinkId(1);

    fn node(n: u128, role: Role) -> Node<Doc> {
        Node::new(Config::new(ReplicaId::from_u128(n), "a peer", role), n as u64)
    }

    fn doc(name: &str) -> DocId {
        name.parse().unwrap()
    }

    fn write(node: &mut Node<Doc>, name: &str, key: &str) {
        let put = |doc: &mut Doc| doc.transact(0, |tx| tx.put(key, 1));
        node.edit(0, &doc(name), Kind::DOC, put).unwrap();
    }

    fn read_menu_write_orders() -> Access {
        let below = |prefix: &str| Interest { prefixes: vec![prefix.into()], names: vec![] };
        Access { read: below("menu/"), write: below("orders/"), daemon: false }
    }

    fn link(daemon: &mut Node<Doc>, other: &mut Node<Doc>, access: Access) {
        daemon.handle(0, Input::LinkUp { link: LINK, dialed: false });
        daemon.limit(LINK, access);
        other.handle(0, Input::LinkUp { link: LINK, dialed: true });
    }

    /// Carries messages and wakes both nodes, until neither has anything to send.
    fn talk(a: &mut Node<Doc>, b: &mut Node<Doc>) {
        fn carry(now: u64, from: &mut Node<Doc>, to: &mut Node<Doc>) -> bool {
            let message = from.poll_transmit(now, LINK);
            message.map(|bytes| to.handle(now, Input::Frame { link: LINK, bytes })).is_some()
        }
        for now in (0..200_000).step_by(10_000) {
            a.handle(now, Input::Wake);
            b.handle(now, Input::Wake);
            while carry(now, a, b) | carry(now, b, a) {}
        }
    }

    #[test]
    fn a_peer_reads_and_writes_what_it_may() {
        reads_and_writes_what_it_may(Role::Client);
        reads_and_writes_what_it_may(Role::Daemon);
    }

    fn reads_and_writes_what_it_may(role: Role) {
        let (mut daemon, mut app) = (node(1, Role::Daemon), node(2, role));
        for name in ["menu/today", "orders/1", "wages"] {
            write(&mut daemon, name, "daemon");
            write(&mut app, name, "app");
        }
        link(&mut daemon, &mut app, Access { daemon: true, ..read_menu_write_orders() });
        talk(&mut daemon, &mut app);
        let shows = |node: &Node<Doc>, name: &str| node.doc(&doc(name)).unwrap().value().to_string();
        assert_eq!(shows(&app, "orders/1"), r#"{"app":1,"daemon":1}"#);
        assert_eq!(shows(&daemon, "orders/1"), r#"{"app":1,"daemon":1}"#);
        assert_eq!(shows(&app, "menu/today"), r#"{"app":1,"daemon":1}"#);
        assert_eq!(shows(&daemon, "menu/today"), r#"{"daemon":1}"#);
        assert_eq!(shows(&app, "wages"), r#"{"app":1}"#);
        assert_eq!(shows(&daemon, "wages"), r#"{"daemon":1}"#);
        // It knew, and did not even try.
        let refused = std::iter::from_fn(|| daemon.poll_output());
        assert!(
            !refused
                .into_iter()
                .any(|output| matches!(output, Output::Refused { .. } | Output::Close { .. }))
        );

        // With another token it may write, and its edits from before are not lost.
        daemon.handle(0, Input::LinkDown { link: LINK });
        app.handle(0, Input::LinkDown { link: LINK });
        link(&mut daemon, &mut app, Access::everything());
        talk(&mut daemon, &mut app);
        for name in ["menu/today", "wages"] {
            assert_eq!(
                [&daemon, &app].map(|node| shows(node, name)),
                [r#"{"app":1,"daemon":1}"#; 2],
                "{name}"
            );
        }
    }

    /// A peer that speaks the protocol itself, and sends what no honest app would.
    #[test]
    fn nothing_is_told_of_what_may_not_be_read_nor_taken_of_what_may_not_be_written() {
        let mut daemon = node(1, Role::Daemon);
        for name in ["menu/today", "wages"] {
            write(&mut daemon, name, "daemon");
        }
        // Its messages come from a node that does not know of any limit.
        let (mut forger, mut honest) = (node(2, Role::Client), node(3, Role::Daemon));
        for name in ["menu/today", "wages", "new"] {
            write(&mut forger, name, "forged");
        }
        link(&mut honest, &mut forger, Access::everything());
        daemon.handle(0, Input::LinkUp { link: LINK, dialed: false });
        daemon.limit(LINK, read_menu_write_orders());
        let (mut told, mut refused) = (Vec::new(), 0);
        for now in (0..100_000).step_by(10_000) {
            for node in [&mut daemon, &mut forger, &mut honest] {
                node.handle(now, Input::Wake);
            }
            loop {
                let (asks, answers) = (forger.poll_transmit(now, LINK), honest.poll_transmit(now, LINK));
                told.extend(daemon.poll_transmit(now, LINK).into_iter().flatten());
                if asks.is_none() && answers.is_none() {
                    break;
                }
                if let Some(bytes) = asks {
                    daemon.handle(now, Input::Frame { link: LINK, bytes: bytes.clone() });
                    honest.handle(now, Input::Frame { link: LINK, bytes });
                }
                answers.into_iter().for_each(|bytes| forger.handle(now, Input::Frame { link: LINK, bytes }));
            }
        }
        while let Some(output) = daemon.poll_output() {
            refused += usize::from(matches!(output, Output::Refused { .. }));
            assert!(!matches!(output, Output::Close { .. }), "{output:?}");
        }
        let has = |part: &[u8]| told.windows(part.len()).any(|bytes| bytes == part);
        assert!(has(b"menu/today") && !has(b"wages") && !has(b"new"));
        assert_eq!(refused, 1, "menu/today");
        assert!(honest.doc(&doc("wages")).is_some(), "it was sent");
        assert_eq!(daemon.versions().count(), 2);
        assert!(daemon.versions().all(|(_, _, version)| version.get(ReplicaId::from_u128(2)) == 0));
    }

    #[test]
    fn only_who_may_is_a_daemon() {
        for (role, daemon, stays) in
            [(Role::Daemon, false, false), (Role::Daemon, true, true), (Role::Client, false, true)]
        {
            let mut node = node(1, Role::Daemon);
            node.handle(0, Input::LinkUp { link: LINK, dialed: false });
            node.limit(LINK, Access { daemon, ..read_menu_write_orders() });
            let hello = Hello::of(ReplicaId::from_u128(2), role);
            node.handle(0, Input::Frame { link: LINK, bytes: Frame::Hello(hello).to_bytes() });
            assert_eq!(node.links().count() == 1, stays);
        }
    }
}
