//! The sending half of a [`Node`]: turns marks into frames when a socket can take them.

mod steps;

use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::Delta;
use crate::sync::anti_entropy::reconcile::Message;
use crate::sync::docs::delta_cache::events;
use crate::sync::docs::slot::{Held, Live};
use crate::sync::frame::{
    AGE_STEP, AGES, ATOMIC, BROADCASTS, Frame, Hello, LARGE, PARTS, RENAMES, SHARES, SKETCHES,
};
use crate::sync::link::legacy;
use crate::sync::link::transfer::Transfer;
use crate::sync::link::{Bulk, Fault, Link};
use crate::sync::node::Node;
use crate::sync::{
    BATCH_BYTES, DocId, Document, FRAGMENT_BYTES, Interest, Kind, LinkId, MAX_MESSAGE, MAX_VERSION_ENTRIES,
    Millis, Output, PRESENCE_INTERVAL, PROTOCOL, Role,
};

/// With more replicas than this, a difference is sent in the stand-alone form.
const MAX_INDEXED: usize = 1024;

impl<D: Document> Live<D> {
    /// The difference with exactly these spans for a peer at `known`. It can be shared with others, unless it `rests`
    /// on events that the peer gets elsewhere.
    fn delta(&mut self, known: &VersionVector, spans: &[Span], rests: bool) -> Arc<Delta> {
        let small = || self.made.small(spans).filter(|_| !self.doc.is_behind(known));
        // A difference that cannot be divided is as large for all peers that lack it.
        let large = || self.large(known).filter(|delta| delta.spans == spans);
        if let Some(delta) = small().or_else(large) {
            return delta;
        }
        let mut until = known.clone();
        spans.iter().for_each(|span| {
            until.advance(span.replica, span.to);
        });
        let delta = Arc::new(self.doc.delta_between(known, &until));
        self.made.put(delta.clone(), || (!rests).then_some(until));
        delta
    }
}

impl<D: Document> Node<D> {
    /// The next message for this link, if it is owed anything; at most [`MAX_MESSAGE`] bytes.
    ///
    /// Content is computed here, as the difference from what the peer has by now: a link that is not polled for long
    /// is owed one merged difference for each document, however many edits there were.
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
    /// for n in 0..100 {
    ///     a.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", n)))?;
    /// }
    /// meet(&mut a, &mut b);
    /// assert_eq!(a.traffic(Role::Daemon).deltas_out, 1); // one difference, not one for each edit
    /// # let _ = put;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn poll_transmit(&mut self, now: Millis, link: LinkId) -> Option<Vec<u8>> {
        self.marked = None;
        match self.fill(now, link) {
            Ok(message) if message.is_empty() => {
                self.links.get_mut(&link)?.ready = false;
                None
            }
            Ok(message) => {
                let link = self.links.get_mut(&link)?;
                link.traffic.bytes_out += message.len() as u64;
                link.ready = link.has_work();
                Some(message)
            }
            Err(reason) => {
                self.close(now, link, reason);
                None
            }
        }
    }

    /// Whether there is something to send on a link now.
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
    /// assert!(!a.owes(link));
    /// put(&mut a, &note)?;
    /// assert!(a.owes(link));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn owes(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.has_work())
    }

    fn fill(&mut self, now: Millis, id: LinkId) -> Result<Vec<u8>, Fault> {
        let mut message = Vec::new();
        while let Some(link) = self.links.get_mut(&id) {
            while let Some(frame) = link.staged.front() {
                if !message.is_empty() && message.len() + frame.len() > MAX_MESSAGE {
                    return Ok(message);
                }
                message.extend_from_slice(frame);
                link.staged.pop_front();
            }
            if message.len() >= BATCH_BYTES || !self.stage_next(now, id)? {
                break;
            }
        }
        Ok(message)
    }

    /// Stages the next item in order of priority. Returns `false` if nothing is owed.
    fn stage_next(&mut self, now: Millis, id: LinkId) -> Result<bool, Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(false) };
        link.make_room(self.names_at_once);
        if !link.hello_sent {
            link.hello_sent = true;
            self.stage_hello(id);
        } else if link.peer.is_none() {
            return Ok(false);
        } else if std::mem::take(&mut link.tell_interest) {
            link.stage(&Frame::Interest(link.allowed(&self.config.interest)));
        } else if std::mem::take(&mut link.tell_taken) {
            let written = link.access.as_ref().map(|access| self.config.interest.meet(&access.write));
            link.stage(&Frame::Takes(link.accepted_names(written.unwrap_or_default())));
        } else if std::mem::take(&mut link.offer) {
            self.stage_resume(id)?;
        } else if std::mem::take(&mut link.tell_digest) {
            if self.is_looking_up(id) {
                self.links.get_mut(&id).into_iter().for_each(|link| link.meeting.put_off = true);
            } else {
                let digest = self.digest_for(id);
                self.stage(id, &Frame::Digest(digest));
            }
        } else if let Some(digest) = link.tell_safe.take() {
            link.stage(&Frame::Safe(digest));
        } else if let Some(replica) = link.prune.pop_first() {
            let ix = link.replica_ix(replica)?;
            link.stage(&Frame::Prune(ix));
        } else if let Some((doc, replicas)) = link.want.pop_first() {
            self.stage_want(id, &doc, &replicas)?;
        } else if let Some(doc) = link.have.pop_first() {
            self.stage_have(now, id, &doc)?;
        } else if let Some(replica) = link.graft.pop_first() {
            let ix = link.replica_ix(replica)?;
            link.stage(&Frame::Graft(ix));
        } else if let Some(prefix) = link.describe.pop_first() {
            let message = self.compared_on(id).map(|index| index.describe(prefix));
            message.into_iter().for_each(|message| self.stage(id, &Frame::Reconcile(message)));
        } else if let Some((prefix, hashes)) = link.lacks.pop_first() {
            link.stage(&Frame::Reconcile(Message::Lacks { prefix, hashes }));
        } else if let Some((from, count)) = link.meeting.send.take() {
            self.stage_cells(id, from, count);
        } else if let Some((from, count)) = link.meeting.ask.take() {
            link.stage(&Frame::More { from: from as u64, count: count as u64 });
        } else if let Some(doc) = link.ack.pop_first() {
            self.stage_ack(id, &doc)?;
        } else if let Some(question) = link.questions.pop_first() {
            self.stage_question(id, question)?;
        } else if let Some(answer) = link.answers.pop_first() {
            self.stage_answer(id, answer)?;
        } else if link.has_broadcasts() && !link.is_turn_of_content() {
            self.stage_broadcast(id)?;
        } else if let Some(key) = link.next_presence() {
            if link.presence.is_empty() {
                link.presence_at = now.saturating_add(PRESENCE_INTERVAL);
            }
            self.stage_presence(now, id, key)?;
        } else if link.owes_fragment() {
            self.stage_fragment(id)?;
        } else if let Some(doc) = link.next_large() {
            self.stage_delta(now, id, &doc)?;
        } else if let Some(doc) = link.owed.next() {
            if !link.large.contains(&doc) {
                self.stage_delta(now, id, &doc)?;
            }
        } else if link.can_warm() {
            self.warm(id);
        } else if link.can_name() {
            self.name_next(now, id);
        } else if link.bulk.is_some() {
            self.stage_fragment(id)?;
        } else if let Some(doc) = link.large.pop_first() {
            self.stage_delta(now, id, &doc)?;
        } else if std::mem::take(&mut link.meeting.tell) {
            self.stage_fed(id);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    pub(crate) fn stage(&mut self, id: LinkId, frame: &Frame) {
        if let Some(link) = self.links.get_mut(&id) {
            link.stage(frame);
        }
    }

    fn stage_hello(&mut self, id: LinkId) {
        let Some(link) = self.links.get(&id) else { return };
        let (interest, long) = legacy::split(link.allowed(&self.config.interest));
        let sketches = if self.sketch.is_some() { SKETCHES } else { 0 };
        let hello = Hello {
            oldest: PROTOCOL,
            newest: PROTOCOL,
            id: self.config.id,
            name: printable(&self.config.name),
            address: printable(&self.config.address),
            role: self.config.role,
            interest,
            required: 0,
            optional: RENAMES | SHARES | AGES | PARTS | LARGE | BROADCASTS | ATOMIC | sketches,
        };
        if long != Interest::default() {
            self.stage(id, &Frame::LongInterest(long));
        }
        self.stage(id, &Frame::Hello(hello));
    }

    /// The kind of a document that is held here or that the peer has named on this link.
    pub(crate) fn kind_on(&self, link: &Link, doc: &DocId) -> Option<Kind> {
        self.docs.get(doc).map(|held| held.kind()).or_else(|| link.kind_of(doc))
    }

    fn stage_want(&mut self, id: LinkId, doc: &DocId, replicas: &[ReplicaId]) -> Result<(), Fault> {
        let Some(kind) = self.links.get(&id).and_then(|link| self.kind_on(link, doc)) else { return Ok(()) };
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let version = self.docs.version(doc);
        let entry = |replica: &ReplicaId| Ok((link.replica_ix(*replica)?, version.get(*replica)));
        let entries =
            replicas.iter().take(MAX_VERSION_ENTRIES).map(entry).collect::<Result<Vec<_>, Fault>>()?;
        let frame = Frame::Want { doc: link.doc_ix(doc, kind)?, version: entries };
        link.stage(&frame);
        Ok(())
    }

    fn stage_have(&mut self, now: Millis, id: LinkId, doc: &DocId) -> Result<(), Fault> {
        if self.hides(id, doc) {
            return Ok(());
        }
        let Some(kind) = self.links.get(&id).and_then(|link| self.kind_on(link, doc)) else { return Ok(()) };
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let version = self.docs.version(doc).clone();
        link.expect(&self.config.interest, doc, &version, &[]);
        // An app whose last edits are not on disk yet is told that they have arrived.
        let confirms = !link.is_daemon() && self.unacked.contains(doc, id);
        let peered = link.docs.entry(doc.clone()).or_default();
        let news = match &peered.announced {
            None => version.clone(),
            Some(announced) => {
                let told = announced.clone().merged(if confirms { &peered.acked } else { &peered.known });
                version.since(&told).map(|span| (span.replica, span.to)).collect()
            }
        };
        if peered.announced.is_some() && news.is_empty() {
            return Ok(());
        }
        // So it can see whether the event would have arrived sooner from here.
        let held = self.docs.get(doc).filter(|_| link.ages && peered.announced.is_some());
        let age = |(replica, seq)| held.and_then(|held| held.age(now, replica, seq));
        let mut ages: Vec<u64> =
            news.iter().map(|event| age(event).map_or(0, |(age, _)| age / AGE_STEP + 1)).collect();
        if ages.iter().all(|age| *age == 0) {
            ages.clear();
        }
        peered.announced = Some(version);
        peered.told = true;
        let frame = Frame::Have { doc: link.doc_ix(doc, kind)?, version: link.version_ix(&news)?, ages };
        link.stage(&frame);
        self.rest(id, doc);
        Ok(())
    }

    fn stage_ack(&mut self, id: LinkId, doc: &DocId) -> Result<(), Fault> {
        let (Some(link), Some(held)) = (self.links.get_mut(&id), self.docs.get(doc)) else { return Ok(()) };
        link.expect(&self.config.interest, doc, held.version(), &[]);
        let peered = link.docs.entry(doc.clone()).or_default();
        let news: VersionVector =
            held.durable().since(&peered.acked).map(|span| (span.replica, span.to)).collect();
        if news.is_empty() {
            return Ok(());
        }
        peered.acked.merge(&news);
        let frame = Frame::Ack { doc: link.doc_ix(doc, held.kind())?, version: link.version_ix(&news)? };
        link.stage(&frame);
        self.rest(id, doc);
        Ok(())
    }

    fn stage_presence(
        &mut self,
        now: Millis,
        id: LinkId,
        key: (DocId, crate::ReplicaId),
    ) -> Result<(), Fault> {
        let (Some(link), Some(shown)) = (self.links.get_mut(&id), self.presences.get(&key)) else {
            return Ok(());
        };
        if !link.accepts_presence(&key.0, shown.value.as_deref()) {
            return Ok(());
        }
        let kind = self.docs.get(&key.0).map(|held| held.kind()).or_else(|| link.kind_of(&key.0));
        let doc = link.doc_ix(&key.0, kind.unwrap_or(Kind::DOC))?;
        let replica = link.replica_ix(key.1)?;
        // So that it ends at the same time everywhere, whichever way it went.
        let age = if link.ages { shown.age(now, self.config.presence_ttl) / AGE_STEP } else { 0 };
        let (clock, value) = (shown.clock, shown.value.clone());
        link.stage(&Frame::Presence { doc, replica, clock, age, value });
        Ok(())
    }

    /// Sends the peer what it lacks of a document, except the authors that it pruned.
    fn stage_delta(&mut self, now: Millis, id: LinkId, doc: &DocId) -> Result<(), Fault> {
        if self.hides(id, doc) {
            return Ok(());
        }
        let have_after = self.jitter(self.config.have_interval);
        let (Some(link), Some(held)) = (self.links.get_mut(&id), self.docs.get_mut(doc)) else {
            return Ok(());
        };
        let mut peered = std::mem::take(&mut **link.docs.entry(doc.clone()).or_default());
        let (busy, before) = (link.bulk.is_some(), held.memory());
        let result = push(link, held, &mut peered, doc, now.saturating_add(have_after));
        self.memory = self.memory.saturating_sub(before).saturating_add(held.memory());
        let waits = peered.known.get(self.config.id) > peered.durable.get(self.config.id);
        if waits && self.config.role == Role::Client {
            self.unconfirmed.insert(doc.clone());
        }
        link.docs.entry(doc.clone()).and_modify(|kept| **kept = peered);
        if let (Some(bulk), Some(peer), false) = (&link.bulk, &link.peer, busy) {
            self.unfinished.begin(now, peer.id, bulk.transfer.clone());
        }
        self.rest(id, doc);
        if !result? {
            let reason = "the peer lacks more of it than can be sent at once".to_owned();
            self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason });
        }
        Ok(())
    }

    /// Requests documents that are owed to this link and not in memory: a few at a time, as the link can take them.
    fn warm(&mut self, id: LinkId) {
        while let Some(link) = self.links.get_mut(&id).filter(|link| link.can_warm()) {
            let Some(doc) = link.cold.pop_first() else { return };
            let here = self.ensure(&doc);
            let coming = !here && self.docs.get_mut(&doc).is_some_and(|held| held.wait(id));
            let Some(link) = self.links.get_mut(&id) else { return };
            if here {
                link.owed.lacks(&doc);
            } else if coming {
                link.warming.insert(doc);
            }
        }
    }

    fn stage_fragment(&mut self, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some(mut bulk) = link.bulk.take() else { return Ok(()) };
        let whole = &*bulk.transfer;
        let doc = link.doc_ix(&whole.doc, whole.kind)?;
        let end = whole.len().min(bulk.at + FRAGMENT_BYTES);
        let bytes = whole.bytes(bulk.at, end).unwrap_or_default().concat();
        let (total, offset) = (whole.len() as u64, bulk.at as u64);
        link.stage(&Frame::Fragment { doc, total, offset, bytes });
        bulk.at = end;
        if (end as u64) < total {
            link.bulk = Some(bulk);
        }
        Ok(())
    }
}

/// A name or address as a Hello may carry it: peers close the link on control characters.
fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c }).take(256).collect()
}

/// Stages the difference between a document and what the peer knows of it. Returns `false` if it is too large for any
/// link.
fn push<D: Document>(
    link: &mut Link,
    held: &mut Held<D>,
    peered: &mut crate::sync::link::Peered,
    doc: &DocId,
    have_at: Millis,
) -> Result<bool, Fault> {
    if !link.peer_interest.includes(doc) || peered.too_large {
        return Ok(true);
    }
    if !peered.heard {
        if !peered.told {
            link.have.insert(doc.clone());
        }
        return Ok(true);
    }
    if link.taken.as_ref().is_some_and(|taken| !taken.includes(doc)) {
        return Ok(true);
    }
    if link.bulk.as_ref().is_some_and(|bulk| bulk.transfer.doc == *doc) {
        link.large.insert(doc.clone());
        return Ok(true);
    }
    let mut spans = held.lacking(&peered.known, peered.at);
    debug_assert!(held.version().since(&peered.known).eq(spans.iter().copied()));
    let (lacking, lacks) = (spans.len(), events(&spans));
    let is_pruned = |span: &Span| link.pruned_by_peer.contains(&span.replica);
    peered.atomic = D::needs_atomic_delivery(held.kind());
    if !peered.atomic || spans.iter().all(is_pruned) {
        spans.retain(|span| !is_pruned(span));
    }
    if spans.len() < lacking {
        link.withheld.insert(doc.clone());
        link.announce_at(have_at, doc);
    } else {
        link.withheld.remove(doc);
    }
    let total = held.total();
    if spans.is_empty() {
        peered.at = if lacking == 0 { total } else { 0 };
        return Ok(true);
    }
    let kind = held.kind();
    let Some(live) = held.work() else {
        link.cold.insert(doc.clone());
        return Ok(true);
    };
    let all = spans.len() == lacking;
    let (delta, all) = live.next_delta(peered, spans, all, link.max_transfer());
    let brings_all = all && events(&delta.spans) >= lacks;
    if all && !brings_all {
        link.owed.lacks(doc);
    }
    let small = delta.body.len() <= FRAGMENT_BYTES && delta.spans.len() + delta.others.len() <= MAX_INDEXED;
    if small {
        let ix = link.doc_ix(doc, kind)?;
        let frame = link.delta_ix(ix, &delta)?;
        link.stage(&frame);
    } else if link.bulk.is_some() {
        link.owed.remove(doc);
        link.large.insert(doc.clone());
        return Ok(true);
    } else {
        let transfer = Transfer::new(doc.clone(), kind, delta.clone());
        if transfer.len() > link.max_transfer() {
            peered.too_large = true;
            return Ok(false);
        }
        link.bulk = Some(Bulk { transfer: transfer.into(), at: 0 });
    }
    // A peer that lacks forgotten events gets the whole document, including pruned authors.
    delta.spans.iter().for_each(|span| {
        peered.known.advance(span.replica, span.to);
    });
    peered.at = if brings_all { total } else { 0 };
    Ok(true)
}
