//! Acknowledgement queries: asking the whole network which peers have certain events.
//!
//! Acks tell a node what is durable at its neighbours, but nothing about the peers behind them. To make sure
//! that an edit is on more disks, or has reached a certain peer, the node sends a Question frame. Documents
//! that nobody asks about cost no memory and no messages.
//!
//! A query floods the network. Each node accepts it from the first link that delivers it, so these links form
//! a tree, and answers once, as soon as it has the events. Answers return along the tree and are lost if a
//! link breaks. The asking node therefore repeats the query in rounds, each with a new tree, and counts
//! distinct peers. Other nodes forget a query after a while.
//!
//! A query for `n` disks crosses at most `n` links at first, because a connected graph has at least `n`
//! daemons within that reach. Some may have no disk, so each round doubles the reach (expanding ring search).

use std::collections::{BTreeMap, BTreeSet};

use crdt_core::util::sort::LeanCollect;
use crdt_core::{ReplicaId, VersionVector};

use crate::docs::slot::DocSlot;
use crate::frame::{Frame, QueryFrame};
use crate::link::{Fault, Link};
use crate::node::Node;
use crate::quota::Quota;
use crate::{DocId, Document, Kind, LinkId, Millis, Output, Role};

/// The maximum size of the open queries from one link, in version entries.
const MAX_QUERY_ENTRIES: usize = 65_536;
/// The maximum number of questions or answers that wait on a link, and of answers counted for one query.
pub(super) const MAX_ANSWERS: usize = 65_536;
/// How long a node keeps a question of another, in ms.
const KEPT_FOR: Millis = 20_000;
/// When the asking node first repeats a query, in ms. The interval then doubles.
const FIRST_REPEAT: Millis = 500;
/// The longest interval between rounds, in ms.
const MAX_REPEAT: Millis = 8_000;

/// Which peers should answer a query made with [`Node::ask`].
///
/// ```
/// use crdt::ReplicaId;
/// use crdt::sync::QueryTarget;
/// let (safe, seen) = (QueryTarget::Disks(3), QueryTarget::Peer(ReplicaId::from_u128(7)));
/// assert_ne!(safe, seen);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QueryTarget {
    /// Daemons on which the events are durable, within this many links. The reach doubles with each round.
    Disks(usize),
    /// This peer, a daemon or a client in its current run, once it has the events.
    Peer(ReplicaId),
}

/// The asking node, and the number that it gave the query.
type QueryId = (ReplicaId, u64);

/// A query as one node stores it.
#[derive(Clone, Debug)]
struct AckQuery {
    doc: DocId,
    /// The kind given by the asking node; `None` if that is this node.
    kind: Option<Kind>,
    wanted: VersionVector,
    target: QueryTarget,
    /// Increased each time the question is repeated.
    round: u64,
    /// The link that it came from; `None` if it was asked here.
    from: Option<LinkId>,
    /// When it is forgotten or, if it was asked here, repeated.
    due: Millis,
    answered: bool,
    /// For a question asked here: until when it is repeated, and who has answered in any round.
    until: Millis,
    by: BTreeSet<ReplicaId>,
}

/// The open queries of this node and of others.
#[derive(Clone, Debug, Default)]
pub(crate) struct AckQueries {
    all: BTreeMap<QueryId, AckQuery>,
    of_doc: BTreeSet<(DocId, QueryId)>,
    due: BTreeSet<(Millis, QueryId)>,
    /// The questions of each link, and their size in version entries, by who asked.
    of_link: BTreeSet<(LinkId, QueryId)>,
    asked: BTreeMap<LinkId, Quota>,
    last: u64,
}

impl AckQueries {
    fn put(&mut self, query_id: QueryId, question: AckQuery) {
        self.remove(query_id);
        self.of_doc.insert((question.doc.clone(), query_id));
        self.due.insert((question.due, query_id));
        if let Some(from) = question.from {
            self.of_link.insert((from, query_id));
            self.asked.entry(from).or_default().add(query_id.0, question.weight());
        }
        self.all.insert(query_id, question);
    }

    fn remove(&mut self, query_id: QueryId) -> Option<AckQuery> {
        let question = self.all.remove(&query_id)?;
        self.of_doc.remove(&(question.doc.clone(), query_id));
        self.due.remove(&(question.due, query_id));
        if let Some(from) = question.from
            && let Some(asked) = self.asked.get_mut(&from)
        {
            self.of_link.remove(&(from, query_id));
            asked.remove(query_id.0, question.weight());
            if asked.all() == 0 {
                self.asked.remove(&from);
            }
        }
        Some(question)
    }

    /// Makes room for `more` entries of an asker on a link, by dropping queries of the replica that has most
    /// there.
    fn make_room(&mut self, link: LinkId, asker: ReplicaId, more: usize) -> bool {
        while let Some(asked) = self.asked.get(&link).filter(|asked| asked.all() + more > MAX_QUERY_ENTRIES) {
            let Some(most) = asked.victim_for(asker, more, None) else { return false };
            let theirs = (link, (most, 0))..=(link, (most, u64::MAX));
            let Some((_, query_id)) = self.of_link.range(theirs).next().copied() else { return false };
            self.remove(query_id);
        }
        more <= MAX_QUERY_ENTRIES
    }

    /// The queries about a document that this node has not answered.
    fn unanswered(&self, doc: &DocId) -> Vec<QueryId> {
        if self.of_doc.is_empty() {
            return Vec::new();
        }
        let from = self.of_doc.range((doc.clone(), (ReplicaId::MIN, 0))..);
        let query_ids = from.take_while(|(of, _)| of == doc).map(|(_, query_id)| *query_id);
        query_ids
            .filter(|query_id| self.all.get(query_id).is_some_and(|question| !question.answered))
            .collect()
    }

    /// Drops the queries that came over a closed link, and repeats our own soon, because answers may be lost.
    pub(crate) fn handle_link_down(&mut self, now: Millis, link: LinkId, our_id: ReplicaId) {
        let from = self.of_link.range((link, (ReplicaId::MIN, 0))..);
        let theirs: Vec<QueryId> =
            from.take_while(|(of, _)| *of == link).map(|(_, query_id)| *query_id).collect();
        for query_id in theirs {
            self.remove(query_id);
        }
        let ours: Vec<QueryId> =
            self.all.range((our_id, 0)..=(our_id, u64::MAX)).map(|(query_id, _)| *query_id).collect();
        for query_id in ours {
            if let Some(question) = self.remove(query_id) {
                let due = question.due.min(now.saturating_add(FIRST_REPEAT));
                self.put(query_id, AckQuery { due, ..question });
            }
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.due.first().map(|(due, _)| *due)
    }
}

impl AckQuery {
    fn weight(&self) -> usize {
        1 + self.wanted.len()
    }

    /// How many more links it may cross.
    fn reach(&self) -> usize {
        match self.target {
            QueryTarget::Disks(links) => links,
            QueryTarget::Peer(_) => usize::MAX,
        }
    }
}

/// The Question and Answer frames to send on one link. What does not fit is sent in a later round.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkQueries {
    questions: BTreeSet<QueryId>,
    answers: BTreeSet<(QueryId, ReplicaId)>,
}

impl LinkQueries {
    fn push_question(&mut self, query_id: QueryId) {
        // An entry may outlive its query, so the set needs a limit of its own.
        if self.questions.len() < MAX_ANSWERS {
            self.questions.insert(query_id);
        }
    }

    fn push_answer(&mut self, query_id: QueryId, by: ReplicaId) {
        if self.answers.len() < MAX_ANSWERS {
            self.answers.insert((query_id, by));
        }
    }

    pub(crate) fn has_question(&self) -> bool {
        !self.questions.is_empty()
    }

    pub(crate) fn has_answer(&self) -> bool {
        !self.answers.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn queued_questions(&self) -> usize {
        self.questions.len()
    }
}

impl<D: Document> Node<D> {
    /// Asks the network which peers have these events of a document, over any number of links, until a moment
    /// or until [`withdraw`](Self::withdraw). Returns the number of the question: [`Output::Answered`] and
    /// [`answers`](Self::answers) report who said yes; this node's own disk does not count. A daemon that
    /// restarts gets a new id, so one disk may be reported twice.
    ///
    /// It costs a frame for each link within reach, repeated after half a second and then less and less
    /// often, and one for each answer and link on its way back. Only the [heads](VersionVector::heads) of `wanted` are sent.
    /// Questions with more than 65,535 of them,
    /// or about a document that is not here, are never answered.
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
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// meet(&mut a, &mut b);
    /// put(&mut a, &note)?;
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
        self.queries.last += 1;
        let number = self.queries.last;
        let question = AckQuery {
            doc: doc.clone(),
            kind: None,
            wanted: wanted.heads(),
            target,
            round: 0,
            from: None,
            due: until.min(now.saturating_add(FIRST_REPEAT)),
            until,
            answered: true,
            by: BTreeSet::new(),
        };
        let query_id = (self.config.id, number);
        self.queries.put(query_id, question);
        self.forward_query(query_id);
        self.mark_links_dirty();
        number
    }

    /// Ends a question.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Node, Role, QueryTarget};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let asked = node.ask(0, &note, VersionVector::new(), QueryTarget::Disks(2), 60_000);
    /// node.withdraw(asked);
    /// assert_eq!(node.next_deadline(), None); // it is not repeated
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn withdraw(&mut self, question: u64) {
        self.queries.remove((self.config.id, question));
    }

    /// The peers that have answered a question of this node with yes, in order; none if there is no such
    /// question. See [`ask`](Self::ask).
    pub fn answers(&self, question: u64) -> impl Iterator<Item = ReplicaId> {
        let question = self.queries.all.get(&(self.config.id, question));
        question.into_iter().flat_map(|question| question.by.iter().copied())
    }

    /// Whether a question may go over a link: peers that do not carry a document know nothing about it.
    fn may_forward(&self, question: &AckQuery, of: LinkId, link: &Link) -> bool {
        let Some(peer) = link.handshake.peer().filter(|_| question.from != Some(of)) else { return false };
        let relays = question.from.is_none() || self.config.role == Role::Daemon;
        let about = question.target == QueryTarget::Peer(peer.id);
        let carries = peer.role == Role::Daemon && link.scope.wants(&question.doc);
        relays && question.reach() > 0 && (about || carries) && link.scope.may_read(&question.doc)
    }

    /// Queues a query on all links that it may cross.
    fn forward_query(&mut self, query_id: QueryId) {
        let Some(question) = self.queries.all.get(&query_id) else { return };
        let over = self.links.iter().filter(|(id, link)| self.may_forward(question, *id, link));
        let over: Vec<LinkId> = over.map(|(id, _)| id).collect();
        for id in over {
            if let Some(link) = self.links.get_mut(&id) {
                link.queries.push_question(query_id);
            }
        }
    }

    /// Queues all queries that may cross a new link.
    pub(crate) fn queue_all_queries(&mut self, id: LinkId) {
        let Some(link) = self.links.get(&id) else { return };
        let all = self.queries.all.iter();
        let query_ids: BTreeSet<QueryId> = all
            .filter(|(_, question)| self.may_forward(question, id, link))
            .map(|(query_id, _)| *query_id)
            .lean_collect();
        if let Some(link) = self.links.get_mut(&id) {
            link.queries.questions = query_ids;
        }
    }

    /// Drops expired queries, and starts the next round of this node's own.
    pub(crate) fn repeat_queries(&mut self, now: Millis) {
        while let Some((due, query_id)) = self.queries.due.first().copied().filter(|(due, _)| *due <= now) {
            let Some(question) = self.queries.remove(query_id) else { return };
            if question.until > now {
                let round = question.round + 1;
                let later = FIRST_REPEAT.saturating_mul(1 << round.min(10)).min(MAX_REPEAT);
                let due = due.max(now).saturating_add(later).min(question.until);
                let target = match question.target {
                    QueryTarget::Disks(links) => QueryTarget::Disks(links.saturating_mul(2)),
                    peer @ QueryTarget::Peer(_) => peer,
                };
                self.queries.put(query_id, AckQuery { round, due, target, ..question });
                self.forward_query(query_id);
            }
        }
    }

    /// Answers the queries that were waiting for a document to change or become durable.
    pub(crate) fn answer_queries_about(&mut self, doc: &DocId) {
        for query_id in self.queries.unanswered(doc) {
            self.answer(query_id);
        }
    }

    fn answer(&mut self, query_id: QueryId) {
        let Some(question) = self.queries.all.get_mut(&query_id).filter(|question| !question.answered) else {
            return;
        };
        let empty = VersionVector::new();
        let slot = self.docs.get(&question.doc);
        let have = match question.target {
            QueryTarget::Peer(peer) if peer == self.config.id => slot.map_or(&empty, DocSlot::version),
            QueryTarget::Disks(_) if self.config.role == Role::Daemon => {
                slot.map_or(&empty, DocSlot::durable)
            }
            _ => return,
        };
        if have.covers(&question.wanted) {
            question.answered = true;
            if let Some(link) = question.from {
                self.send_answer(link, query_id, self.config.id);
            }
        }
    }

    fn send_answer(&mut self, to: LinkId, question: QueryId, by: ReplicaId) {
        if let Some(link) = self.links.get_mut(&to) {
            link.queries.push_answer(question, by);
        }
    }

    pub(crate) fn handle_question(
        &mut self,
        now: Millis,
        id: LinkId,
        asked: &QueryFrame,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(asked.doc)?;
        let (asker, wanted) = (link.wire.replica_at(asked.asker)?, link.wire.decode_version(&asked.wanted)?);
        let target = match asked.peer {
            Some(peer) => QueryTarget::Peer(link.wire.replica_at(peer)?),
            // This link was one of them.
            None => QueryTarget::Disks(usize::try_from(asked.reach).unwrap_or(usize::MAX).saturating_sub(1)),
        };
        if !link.handshake.may_speak_for(asker) || asker == self.config.id || !self.admit_doc(id, &doc, kind)
        {
            return Ok(());
        }
        let query_id = (asker, asked.number);
        let question = AckQuery {
            doc,
            kind: Some(kind),
            wanted,
            target,
            round: asked.round,
            from: Some(id),
            due: now.saturating_add(KEPT_FOR),
            until: 0,
            answered: false,
            by: BTreeSet::new(),
        };
        let old = self.queries.all.get(&query_id);
        if old.is_some_and(|old| (old.round, old.reach()) >= (question.round, question.reach())) {
            return Ok(());
        }
        let replaced = old.filter(|old| old.from == Some(id)).map_or(0, AckQuery::weight);
        if self.queries.make_room(id, asker, question.weight().saturating_sub(replaced)) {
            self.queries.put(query_id, question);
            self.answer(query_id);
            self.forward_query(query_id);
        }
        Ok(())
    }

    pub(crate) fn handle_answer(
        &mut self,
        id: LinkId,
        asker: u64,
        number: u64,
        by: u64,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (query_id, by) = ((link.wire.replica_at(asker)?, number), link.wire.replica_at(by)?);
        let client = link.handshake.peer().filter(|peer| peer.role == Role::Client);
        let Some(question) = self.queries.all.get_mut(&query_id) else { return Ok(()) };
        let fits = match question.target {
            QueryTarget::Disks(_) => client.is_none() && by != query_id.0,
            QueryTarget::Peer(peer) => by == peer && client.is_none_or(|client| client.id == peer),
        };
        if !fits {
            return Ok(());
        }
        match question.from {
            Some(from) => self.send_answer(from, query_id, by),
            None => {
                if question.by.len() < MAX_ANSWERS && question.by.insert(by) {
                    let doc = question.doc.clone();
                    self.outputs.push_back(Output::Answered { question: number, doc, by });
                }
            }
        }
        Ok(())
    }

    pub(crate) fn stage_question(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some(query_id) = link.queries.questions.pop_first() else { return Ok(()) };
        let question =
            self.queries.all.get(&query_id).filter(|question| question.weight() <= MAX_QUERY_ENTRIES);
        let Some(question) = question else { return Ok(()) };
        // A document that does not exist anywhere yet has no kind; it may have one when the question is
        // repeated.
        let slot = self.docs.get(&question.doc).map(DocSlot::kind);
        let Some(kind) = slot.or(question.kind) else { return Ok(()) };
        let doc = link.doc_index(&question.doc, kind)?;
        let asker = link.wire.replica_index(query_id.0)?;
        let peer = match question.target {
            QueryTarget::Peer(peer) => Some(link.wire.replica_index(peer)?),
            QueryTarget::Disks(_) => None,
        };
        let (number, round, reach) = (query_id.1, question.round, question.reach() as u64);
        let wanted = link.wire.encode_version(&question.wanted)?;
        link.wire.stage(&Frame::Question(QueryFrame { doc, asker, number, round, reach, peer, wanted }));
        Ok(())
    }

    pub(crate) fn stage_answer(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some((query_id, by)) = link.queries.answers.pop_first() else { return Ok(()) };
        let (asker, by) = (link.wire.replica_index(query_id.0)?, link.wire.replica_index(by)?);
        link.wire.stage(&Frame::Answer { asker, number: query_id.1, by });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::Hello;
    use crate::{Config, Input};
    use crdt_doc::Doc;

    const LINK: LinkId = LinkId(1);

    fn id(n: u128) -> ReplicaId {
        ReplicaId::from_u128(n)
    }

    /// A node linked to peer 2, of this role, which has named a document, and replicas 1 to 4 with indices
    /// from 0.
    fn met(role: Role) -> Node<Doc> {
        let mut node: Node<Doc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
        node.handle(0, Input::LinkUp { link: LINK, dialed: false });
        let hello = Hello::of(id(2), role);
        say(&mut node, &Frame::Hello(hello));
        say(&mut node, &Frame::DefineDoc { kind: Kind::DOC, name: "doc".parse().unwrap() });
        (1..=4).for_each(|n| say(&mut node, &Frame::DefineReplica(id(n))));
        node
    }

    fn say(node: &mut Node<Doc>, frame: &Frame) {
        node.handle(0, Input::Frame { link: LINK, bytes: frame.to_bytes() });
        assert!(node.links.contains_key(&LINK), "{frame:?}");
    }

    #[test]
    fn a_client_answers_for_itself_alone() {
        for (role, target, by, counts) in [
            (Role::Client, QueryTarget::Disks(2), 2, false),
            (Role::Client, QueryTarget::Disks(2), 3, false),
            (Role::Client, QueryTarget::Peer(id(2)), 2, true),
            (Role::Client, QueryTarget::Peer(id(3)), 3, false),
            (Role::Daemon, QueryTarget::Disks(2), 2, true),
            (Role::Daemon, QueryTarget::Disks(2), 3, true),
            (Role::Daemon, QueryTarget::Disks(2), 1, false), // it knows about its own disk
            (Role::Daemon, QueryTarget::Peer(id(3)), 3, true),
            (Role::Daemon, QueryTarget::Peer(id(3)), 2, false),
        ] {
            let mut node = met(role);
            let number = node.ask(0, &"doc".parse().unwrap(), VersionVector::new(), target, 1_000);
            say(&mut node, &Frame::Answer { asker: 0, number, by: by - 1 });
            assert_eq!(node.answers(number).count(), usize::from(counts), "{role:?} for {by} of {target:?}");
            say(&mut node, &Frame::Answer { asker: 0, number: number + 1, by: by - 1 }); // no such question
        }
    }

    #[test]
    fn a_link_may_have_so_many_questions_open_and_clients_ask_for_themselves() {
        let asked = |number| QueryFrame {
            doc: 0,
            asker: 1,
            number,
            round: 0,
            reach: 3,
            peer: None,
            wanted: (0..4).map(|replica| (replica, 1)).collect(),
        };
        let mut node = met(Role::Client);
        say(&mut node, &Frame::Question(QueryFrame { asker: 2, ..asked(0) }));
        assert_eq!(node.queries.all.len(), 0);
        (0..20_000).for_each(|number| say(&mut node, &Frame::Question(asked(number))));
        assert_eq!(node.queries.all.len(), MAX_QUERY_ENTRIES / 5);
        // A repetition in the same round changes nothing; one in a later round replaces the earlier.
        say(&mut node, &Frame::Question(QueryFrame { round: 1, ..asked(0) }));
        assert_eq!(node.queries.all.get(&(id(2), 0)).map(|question| question.round), Some(1));
        assert_eq!(node.queries.asked.get(&LINK).map(Quota::all), Some(MAX_QUERY_ENTRIES / 5 * 5));
        node.handle(KEPT_FOR, Input::Wake);
        assert!(node.queries.all.is_empty() && node.queries.of_doc.is_empty());
        assert!(node.queries.asked.is_empty() && node.queries.due.is_empty());
        assert!(node.queries.of_link.is_empty());
    }

    /// Regression test: one app's questions took all room on the link between two daemons, so nobody else's
    /// were asked there.
    #[test]
    fn who_asks_most_gives_way_to_others() {
        let asked = |asker, number| {
            Frame::Question(QueryFrame {
                doc: 0,
                asker,
                number,
                round: 0,
                reach: 3,
                peer: None,
                wanted: vec![],
            })
        };
        let mut node = met(Role::Daemon);
        (0..=MAX_QUERY_ENTRIES as u64).for_each(|number| say(&mut node, &asked(2, number)));
        assert_eq!(node.queries.all.len(), MAX_QUERY_ENTRIES);
        (0..100).for_each(|number| say(&mut node, &asked(3, number)));
        assert_eq!(node.queries.all.range((id(4), 0)..).count(), 100);
        assert_eq!(node.queries.all.len(), MAX_QUERY_ENTRIES);
    }
}
