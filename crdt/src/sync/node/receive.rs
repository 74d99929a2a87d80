//! The receiving half of a [`Node`]: one match, with an arm for each frame.

use std::fmt::Display;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::codec::compress::FREE_WEIGHT;
use crate::codec::{DecodeError, Reader};
use crate::delta::{ApplyError, Delta};
use crate::sync::access::Forbidden;
use crate::sync::anti_entropy::reconcile::NAMED_AT_ONCE;
use crate::sync::docs::slot::Held;
use crate::sync::frame::{
    AGE_STEP, AGES, ATOMIC, BROADCASTS, Entry, Frame, Hello, LARGE, PARTS, RENAMES, SKETCHES,
};
use crate::sync::link::legacy::Legacy;
use crate::sync::link::transfer::Reassembly;
use crate::sync::link::{Fault, Link};
use crate::sync::node::Node;
use crate::sync::presence::Shown;
use crate::sync::{
    BATCH_BYTES, DocId, Document, EACH_PENDING, FOLLOWS, Interest, Kind, LAST_RESORT, LEAST_CLAIMED,
    LOOK_AT_CLAIMS, LinkId, MAX_ALL_CLAIMED, MAX_ALL_PENDING_BYTES, MAX_ALL_TRANSFERS, MAX_CLAIMED,
    MAX_MESSAGE, MAX_PENDING, MAX_PENDING_BYTES, MAX_TRANSFER, MAX_VERSION_ENTRIES, Millis, OpenError,
    Output, PROTOCOL, PeerInfo, Role,
};

impl<D: Document> Node<D> {
    /// Handles a whole message. A fault closes the link; the frames before it still count.
    pub(crate) fn take_message(&mut self, now: Millis, id: LinkId, bytes: &[u8]) {
        if let Err(reason) = self.take_frames(now, id, bytes) {
            self.close(now, id, reason);
        }
    }

    /// Marks all links that want a document, except the one that brought it, as owed what is new in it. In a burst of
    /// edits, only the first one costs this.
    pub(crate) fn mark(&mut self, id: &DocId, novel: &[Span], from: Option<LinkId>) {
        if self.marked.as_ref().is_some_and(|(marked, by)| marked == id && *by == from) {
            return;
        }
        let Some(held) = self.docs.get(id) else { return };
        for link_id in self.links.wanting(id).into_iter().filter(|link| Some(*link) != from) {
            let Some(link) = self.links.get_mut(&link_id) else { continue };
            if link.expect(&self.config.interest, id, held.version(), novel) {
                self.unsynced.insert(id, link_id);
            }
            link.owed.changed(id);
        }
        self.marked = Some((id.clone(), from));
    }

    fn take_frames(&mut self, now: Millis, id: LinkId, bytes: &[u8]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.traffic.bytes_in += bytes.len() as u64;
        let claimed = link.claimed();
        if bytes.len() > MAX_MESSAGE {
            return Err("a message over the maximum size".into());
        }
        let (mut r, mut looks, mut full) = (Reader::new(bytes, &[]), 0, false);
        while r.remaining() > 0 {
            let frame = Frame::read(&mut r).map_err(|e| e.to_string())?;
            let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
            match frame {
                Some(frame) => {
                    // Others have to wait, and a few bytes may cost a scan of very many documents or links.
                    looks += usize::from(matches!(frame, Frame::Interest(_) | Frame::Digest(_)));
                    if full || looks > 2 {
                        return Err("sends too much in one message".into());
                    }
                    full = !frame.defines() && bytes.len() - r.remaining() >= BATCH_BYTES;
                    let content = frame.is_content()
                        && !matches!(&frame, Frame::Fragment { offset, .. } if *offset > 0);
                    link.traffic.deltas_in += u64::from(content);
                    link.traffic.control_in += u64::from(!frame.is_content());
                    if !frame.is_content() {
                        self.marked = None; // the message may change what links are owed
                    }
                    self.take_frame(now, id, frame)?;
                }
                None => link.traffic.control_in += 1,
            }
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.give_withheld();
        let claims = link.claimed();
        if claims > self.most_claimed() {
            return Err("mentions too many documents and writers for one connection".into());
        }
        // Rarely, because it scans all links.
        if claims / LOOK_AT_CLAIMS > claimed / LOOK_AT_CLAIMS {
            self.bound(
                now,
                MAX_ALL_CLAIMED,
                Link::claimed,
                "claims the most events of all peers, which claim too many",
            );
        }
        Ok(())
    }

    /// The number of lanes that share the limit for one peer.
    fn lanes(&self) -> usize {
        self.config.lane.map_or(1, |lane| usize::from(lane.of.max(1)))
    }

    /// The maximum that is [stored on one peer's word](Link::claimed). An app records everything that it wants until
    /// it has it.
    fn most_claimed(&self) -> usize {
        match self.config.role {
            Role::Client => MAX_ALL_CLAIMED,
            Role::Daemon => (MAX_CLAIMED / self.lanes()).max(LEAST_CLAIMED),
        }
    }

    fn take_frame(&mut self, now: Millis, id: LinkId, frame: Frame) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if link.peer.is_some() == matches!(frame, Frame::Hello(_) | Frame::LongInterest(_)) {
            return Err("a connection starts with one hello".into());
        }
        match link.forbids(&frame)? {
            None => {}
            Some(Forbidden::Hidden) => return Ok(()),
            Some(Forbidden::Written(doc)) => {
                self.refuse(
                    id,
                    &doc,
                    &ApplyError::Refused("the peer may read the document but not write it"),
                );
                return Ok(());
            }
        }
        match frame {
            Frame::Hello(hello) => self.take_hello(now, id, hello),
            Frame::LongInterest(interest) => {
                link.long_interest = Some(Box::new(interest));
                Ok(())
            }
            Frame::Interest(interest) => {
                self.take_interest(now, id, &interest);
                Ok(())
            }
            Frame::Takes(taken) => {
                link.taken = Some(taken);
                Ok(())
            }
            Frame::DefineDoc { name, .. } if self.config.lane.is_some_and(|lane| !lane.includes(&name)) => {
                Err("names a document of another lane".into())
            }
            Frame::DefineDoc { kind, name } => link.define_doc(name, kind),
            Frame::DefineReplica(replica) => link.define_replica(replica),
            Frame::Safe(_) if self.config.role == Role::Daemon => Ok(()), // this is only for apps
            Frame::Digest(_) | Frame::Reconcile(_) | Frame::Safe(_) => {
                self.take_compared(now, id, frame);
                Ok(())
            }
            Frame::Cells { from, cells } => self.take_cells(id, from, &cells),
            Frame::More { from, count } => {
                self.take_more(id, from, count);
                Ok(())
            }
            Frame::Fed(moment) => {
                self.take_fed(id, moment);
                Ok(())
            }
            Frame::Have { doc, version, ages } => self.take_have(now, id, doc, &version, &ages),
            Frame::Want { doc, version } => self.take_want(id, doc, &version),
            Frame::Delta { doc, spans, others, body } => {
                let delta = link.delta_at(&spans, &others, body)?;
                self.take_content(now, id, doc, delta)
            }
            Frame::Fragment { doc, total, offset, bytes } => {
                let pieces = |link: &Link| link.reassembly.as_ref().map_or(0, Reassembly::pieces);
                let before = pieces(link);
                let whole = link.reassemble(doc, total, offset, &bytes)?;
                // Not for each byte, because it scans all links.
                if pieces(link) != before {
                    link.reassembly.iter_mut().for_each(|part| part.grew = now);
                    self.bound_transfers(now);
                }
                whole.map_or(Ok(()), |delta| self.take_content(now, id, doc, delta))
            }
            Frame::Resume { doc, offer } => self.take_resume(id, doc, offer),
            Frame::Anew => {
                link.forget_names();
                Ok(())
            }
            Frame::Ack { doc, version } => self.take_ack(id, doc, &version),
            Frame::Question(asked) => self.take_question(now, id, &asked),
            Frame::Answer { asker, number, by } => self.take_answer(id, asker, number, by),
            Frame::Prune(replica) => {
                let replica = link.replica_at(replica)?;
                self.take_prune(id, replica);
                Ok(())
            }
            Frame::Graft(replica) => {
                let replica = link.replica_at(replica)?;
                link.take_graft(replica);
                Ok(())
            }
            Frame::Presence { doc, replica, clock, age, value } => {
                self.take_presence(now, id, [doc, replica, clock, age], value)
            }
            Frame::Broadcast { doc, author, number, hops, data } => {
                self.take_broadcast(id, [doc, author, number], hops, data)
            }
        }
    }

    /// Closes the link for which most is stored, if the total is too large.
    fn bound(&mut self, now: Millis, most: usize, kept: fn(&Link) -> usize, why: &str) {
        let all = self.links.iter().map(|(id, link)| (kept(link), id));
        let all: Vec<(usize, LinkId)> = all.filter(|(kept, _)| *kept > 0).collect();
        if all.iter().map(|(kept, _)| kept).sum::<usize>() > most
            && let Some((_, largest)) = all.into_iter().max()
        {
            self.close(now, largest, why.into());
        }
    }

    /// Drops the transfers that have stalled longest, while the total is too large.
    pub(crate) fn bound_transfers(&mut self, now: Millis) {
        // One large transfer comes on top of the limit, so that it does not crowd out all others.
        let large =
            self.links.iter().filter_map(|(_, link)| link.reassembly.as_ref().filter(|_| link.atomic));
        let largest = large.map(|part| part.total).max().unwrap_or(0);
        let most = (MAX_ALL_TRANSFERS / self.lanes()).max(MAX_TRANSFER) + largest;
        let parts = self.links.iter().filter_map(|(id, link)| Some((link.reassembly.as_ref()?, id)));
        let mut parts: Vec<(Millis, usize, LinkId, bool)> =
            parts.map(|(part, id)| (part.grew, part.bytes.len(), id, part.offered)).collect();
        let mut all: usize = parts.iter().map(|(_, bytes, _, _)| bytes).sum();
        if all <= most {
            return;
        }
        parts.sort_unstable();
        for (_, bytes, id, offered) in parts {
            if all <= most {
                return;
            }
            all -= bytes;
            if offered {
                self.links.get_mut(&id).into_iter().for_each(|link| link.reassembly = None);
            } else {
                self.close(now, id, "has the transfer that stalled longest, and there are too many".into());
            }
        }
    }

    fn take_hello(&mut self, now: Millis, id: LinkId, hello: Hello) -> Result<(), Fault> {
        if hello.oldest > PROTOCOL || hello.newest < PROTOCOL {
            return Err(format!("speaks protocol {} to {}, not {PROTOCOL}", hello.oldest, hello.newest));
        }
        if hello.required != 0 {
            return Err("requires features that this program lacks".into());
        }
        if hello.id == self.config.id {
            return Err("is connected to itself".into());
        }
        if hello.name.chars().chain(hello.address.chars()).any(char::is_control) {
            return Err("has control characters in its name or address".into());
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        if hello.role == Role::Daemon && link.access.as_ref().is_some_and(|access| !access.daemon) {
            return Err("may connect only as an app, not as a daemon".into());
        }
        link.legacy = (hello.optional & LARGE == 0).then(Legacy::default);
        link.broadcasts = (hello.role == Role::Daemon && hello.optional & BROADCASTS != 0).then(Box::default);
        let theirs = link.whole_interest(hello.interest)?;
        let theirs = link.allowed(&theirs);
        let digest_at = now.saturating_add(self.jitter(self.config.anti_entropy_interval));
        let peer = PeerInfo { id: hello.id, name: hello.name, address: hello.address, role: hello.role };
        for doc in self.presences.own() {
            self.renew_presence(now, &doc);
        }
        self.links.set_interest(id, theirs.clone());
        self.links.set_peer(id, peer.clone());
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.meeting.sketches = hello.optional & SKETCHES != 0;
        link.renames = hello.optional & RENAMES != 0;
        link.atomic = hello.optional & ATOMIC != 0;
        link.ages = hello.optional & AGES != 0;
        link.meeting.says_of_what = hello.optional & PARTS != 0;
        link.tell_digest = true;
        link.digest_at = Some(digest_at);
        self.resume_with(now, id, peer.id);
        self.outputs.push_back(Output::Hello { link: id, peer });
        self.docs.keep_names(&theirs);
        // Digests do not cover what only the peer wants. A client may have written such a document.
        let mine = &self.config.interest;
        if self.config.role == Role::Client && *mine != Interest::everything() {
            let only_theirs = self.docs.within(&theirs).into_keys().filter(|doc| !mine.includes(doc));
            let only_theirs: Vec<DocId> = only_theirs.cloned().collect();
            if let Some(link) = self.links.get_mut(&id) {
                link.have.extend(only_theirs);
            }
        }
        self.tell_presences(now, id, &theirs);
        self.ask_again_on(id);
        Ok(())
    }

    /// Marks all presences within an interest for a link.
    fn tell_presences(&mut self, now: Millis, id: LinkId, interest: &Interest) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let client = self.config.role == Role::Client;
        let own = self.config.id;
        let keys = self.presences.iter().map(|(key, _)| key);
        let wanted = keys.filter(|k| interest.includes(&k.0) && (!client || k.1 == own));
        wanted.for_each(|key| link.show(now, key.clone()));
    }

    fn take_interest(&mut self, now: Millis, id: LinkId, interest: &Interest) {
        let Some(link) = self.links.get(&id) else { return };
        let interest = link.allowed(interest);
        self.docs.keep_names(&interest);
        // If there are many, they are compared before they are named. A client may have some that only the peer
        // wants, which no digest covers.
        let most = if self.config.role == Role::Daemon { NAMED_AT_ONCE } else { usize::MAX };
        let new = interest.beyond(&link.peer_interest);
        let wanted = self.docs.each_within(&new).map(|(doc, _)| doc.clone());
        let wanted: Vec<DocId> = wanted.take(most.saturating_add(1)).collect();
        let before = self.links.set_interest(id, interest.clone());
        self.wants_no_more(&before);
        let Some(link) = self.links.get_mut(&id) else { return };
        link.wants_else(&self.config.interest, self.config.interest.meet(&before));
        link.tell_digest = true;
        for doc in wanted.into_iter().take(most) {
            link.owed.lacks(&doc);
            link.have.insert(doc);
        }
        self.tell_presences(now, id, &interest);
    }

    /// The peer has reported its version of a document: content and acks can flow.
    pub(crate) fn note_heard(&mut self, id: LinkId, doc: &DocId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let client = link.peer.as_ref().is_some_and(|peer| peer.role == Role::Client);
        let peered = link.docs.entry(doc.clone()).or_default();
        let first = !std::mem::replace(&mut peered.heard, true);
        link.unanswered = link.unanswered.saturating_sub(usize::from(first));
        // An app is told when each edit is safe, even if the edit came over another link.
        if client && (first || !peered.acked.covers(&peered.theirs)) {
            link.ack.insert(doc.clone());
            if self.docs.get(doc).is_some_and(|held| !held.durable().covers(&peered.theirs)) {
                self.unacked.insert(doc, id);
            }
        }
        self.check_synced(id, doc);
    }

    fn check_synced(&mut self, id: LinkId, doc: &DocId) {
        let Some(peered) = self.links.get_mut(&id).and_then(|link| link.docs.get_mut(doc)) else { return };
        if !peered.heard || peered.synced {
            return;
        }
        let version = self.docs.version(doc);
        peered.synced = version.covers(&peered.theirs);
        if peered.synced {
            self.unsynced.remove(doc, id);
            self.outputs.push_back(Output::Synced { link: id, doc: doc.clone() });
        } else {
            self.unsynced.insert(doc, id);
        }
    }

    /// After a document changed: checks whether everything that some peer claimed to have is now here.
    pub(crate) fn note_progress(&mut self, doc: &DocId) {
        self.unsynced.of(doc).into_iter().for_each(|id| self.check_synced(id, doc));
    }

    fn take_have(
        &mut self,
        now: Millis,
        id: LinkId,
        ix: u64,
        entries: &[Entry],
        ages: &[u64],
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.doc_at(ix)?;
        let claim = link.version_at(entries)?;
        // If there is no room, it is skipped: the next digest finds it again, and by then others have arrived.
        let full = self.links.get(&id).is_some_and(|link| link.claimed() > self.most_claimed() / 4 * 3);
        let new = |link: &Link| !link.docs.contains_key(&doc);
        if full && self.links.get(&id).is_some_and(new) || !self.accepts(id, &doc, kind) {
            return Ok(());
        }
        self.take_claim(now, id, &doc, kind, &claim)?;
        self.note_heard(id, &doc);
        for ((replica, seq), age) in entries.iter().zip(ages).filter(|(_, age)| **age > 0) {
            let Some(link) = self.links.get(&id) else { break };
            let replica = link.replica_at(*replica)?;
            self.note_age(now, id, &doc, replica, *seq, (age - 1).saturating_mul(AGE_STEP));
        }
        self.rest(id, &doc);
        Ok(())
    }

    fn take_claim(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        claim: &VersionVector,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let version = self.docs.version(doc);
        let may_write = link.may_write(doc);
        link.expect(&self.config.interest, doc, version, &[]);
        link.speaks_of(doc, |peered| peered.claims(claim));
        let peered = link.docs.entry(doc.clone()).or_default();
        peered.kind = Some(kind);
        if peered.theirs.len() > MAX_VERSION_ENTRIES {
            return Err("claims more writers than a document may have".into());
        }
        if !peered.told {
            peered.announced = None;
            link.have.insert(doc.clone());
        }
        let lacking = version.since(&peered.known).fold(0, |sum: u64, span| sum.saturating_add(span.len()));
        if lacking > 0 {
            // A peer that has all but the last events of a document now follows it.
            let follows = lacking <= FOLLOWS && !peered.known.is_empty();
            if follows { link.owed.changed(doc) } else { link.owed.lacks(doc) }
        }
        // An app may write documents that it does not read.
        let wanted = may_write && self.config.interest.includes(doc);
        if wanted && !version.covers(&peered.theirs) && !peered.refused {
            link.wants.begin(doc, now, self.patience, &peered.theirs, version);
        }
        Ok(())
    }

    fn take_want(&mut self, id: LinkId, ix: u64, entries: &[Entry]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.doc_at(ix)?;
        let named = entries.iter().map(|(ix, seq)| Ok((link.replica_at(*ix)?, *seq)));
        let mut wanted: Vec<(ReplicaId, u64)> = named.collect::<Result<_, Fault>>()?;
        #[cfg(feature = "testkit")]
        if self.planted == Some(crate::sync::model_check::Planted::ClosedWant) {
            return self.answer_closed(id, &doc, kind, &wanted.into_iter().collect());
        }
        let Some(held) = self.docs.get(&doc).filter(|held| held.kind() == kind) else { return Ok(()) };
        wanted.retain(|(replica, _)| held.version().get(*replica) > 0);
        link.owed.changed(&doc);
        let bulk = link.bulk.as_ref().map(|bulk| &bulk.transfer).filter(|transfer| transfer.doc == doc);
        let on_its_way =
            |(replica, seq): &(ReplicaId, u64)| bulk.is_some_and(|bulk| bulk.goes_on_from(*replica, *seq));
        let lost: Vec<(ReplicaId, u64)> = wanted.iter().filter(|entry| !on_its_way(entry)).copied().collect();
        for (replica, _) in &wanted {
            link.pruned_by_peer.remove(replica);
            link.pruned_by_us.entry(*replica).and_modify(|spare| spare.rank = LAST_RESORT);
        }
        link.expect(&self.config.interest, &doc, held.version(), &[]);
        link.speaks_of(&doc, |peered| {
            for (replica, seq) in &wanted {
                peered.theirs.advance(*replica, *seq);
            }
        });
        let peered = link.docs.entry(doc.clone()).or_default();
        if !lost.is_empty() {
            peered.at = 0;
        }
        for (replica, seq) in lost {
            peered.known.lower(replica, seq);
            peered.known.advance(replica, seq);
        }
        self.note_heard(id, &doc);
        Ok(())
    }

    fn take_ack(&mut self, id: LinkId, ix: u64, entries: &[Entry]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.doc_at(ix)?;
        let safe = link.version_at(entries)?;
        // It may arrive before the document does.
        if !self.accepts(id, &doc, kind) {
            return Ok(());
        }
        let version = self.docs.version(&doc);
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        link.expect(&self.config.interest, &doc, version, &[]);
        link.speaks_of(&doc, |peered| peered.durable.merge(&safe));
        let peered = link.docs.entry(doc.clone()).or_default();
        if peered.durable.len() > MAX_VERSION_ENTRIES {
            return Err("acknowledges more writers than a document may have".into());
        }
        if peered.durable.get(self.config.id) >= version.get(self.config.id) {
            self.unconfirmed.remove(&doc);
        }
        if let Some(peer) = &link.peer {
            self.unfinished.arrived(peer.id, &doc, &peered.durable);
        }
        self.rest(id, &doc);
        self.acked.insert((id, doc));
        Ok(())
    }

    /// If more documents were mentioned on a link than can have names, or if half of the limit for the peer's word is
    /// used, keeps as little as possible about a document for which there is nothing left to say: an app may want a
    /// million, and gets them one by one. The app itself records what is safe of each.
    pub(crate) fn rest(&mut self, id: LinkId, doc: &DocId) {
        let most_claimed = self.most_claimed() / 2;
        let (Some(link), Some(held)) = (self.links.get_mut(&id), self.docs.get(doc)) else { return };
        let many = link.docs.len() > self.names_at_once || link.claimed() > most_claimed;
        let rests = self.config.role == Role::Daemon && many;
        if rests && !self.unacked.contains(doc, id) && !self.unsynced.contains(doc, id) {
            link.rest(&self.config.interest, doc, held.kind(), held.version());
        }
    }

    fn take_presence(
        &mut self,
        now: Millis,
        id: LinkId,
        [doc, replica, clock, age]: [u64; 4],
        value: Option<Vec<u8>>,
    ) -> Result<(), Fault> {
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, _) = link.doc_at(doc)?;
        let replica = link.replica_at(replica)?;
        let stranger = link.peer.as_ref().is_some_and(|p| p.role == Role::Client && p.id != replica);
        let wanted = self.docs.contains_key(&doc) || self.config.interest.includes(&doc);
        let left = self.config.presence_ttl.saturating_sub(age.saturating_mul(AGE_STEP));
        if stranger || replica == self.config.id || !wanted || left == 0 {
            return Ok(());
        }
        self.show(now, (doc, replica), Shown::new(now, clock, value, left), Some(id));
        Ok(())
    }

    /// Handles a delta from a link: content of a document that is wanted here.
    fn take_content(&mut self, now: Millis, id: LinkId, ix: u64, delta: Delta) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.doc_at(ix)?;
        if delta.is_empty() {
            return Err("a delta without events".into());
        }
        if !self.accepts(id, &doc, kind) {
            return Ok(());
        }
        match self.held(&doc, kind) {
            Ok(_) => {}
            // If it were requested, it would arrive again and again.
            Err(error @ (OpenError::UnknownKind(_) | OpenError::TooMany)) => {
                self.refuse(id, &doc, &error);
                return Ok(());
            }
            Err(_) => return Ok(()),
        }
        let taken = self.take_delta_of(now, id, &doc, delta);
        self.drop_nothing(&doc);
        taken
    }

    fn take_delta_of(&mut self, now: Millis, id: LinkId, doc: &DocId, delta: Delta) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let version = self.docs.version(doc);
        if link.expect(&self.config.interest, doc, version, &[]) {
            self.unsynced.insert(doc, id);
        }
        let peered = link.docs.entry(doc.clone()).or_default();
        if peered.refused {
            return Ok(());
        }
        if !peered.heard && !peered.told {
            link.have.insert(doc.clone());
        }
        link.speaks_of(doc, |peered| peered.sent(&delta.spans));
        self.unacked.insert(doc, id);
        if !link.is_daemon() {
            link.announce_at(now.saturating_add(self.config.have_interval), doc);
        }
        self.absorb(now, id, doc, delta)?;
        self.settle(now, id, doc);
        Ok(())
    }

    /// Applies a delta from a link, or keeps it until its predecessors have arrived.
    fn absorb(&mut self, now: Millis, id: LinkId, doc: &DocId, delta: Delta) -> Result<(), Fault> {
        // A few bytes could stand for gigabytes. What earlier versions stored may do so, and is read.
        let weight = self.docs.get(doc).and_then(Held::doc).map_or(0, |doc| doc.weight(&delta));
        if weight > delta.body.len().max(FREE_WEIGHT) {
            let error = DecodeError::Limit { at: 0, what: "bytes from so few" };
            return self.absorbed(now, id, doc, delta, Err(error.into()));
        }
        if !self.admits(id, doc, &delta) {
            return Ok(());
        }
        let Some(delta) = self.put_aside(now, id, doc, delta) else { return Ok(()) };
        let taken = self.take_delta(now, doc, &delta, Some(id));
        self.absorbed(now, id, doc, delta, taken.map(drop))
    }

    /// Handles the result of applying a delta.
    pub(crate) fn absorbed(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: Delta,
        taken: Result<(), ApplyError>,
    ) -> Result<(), Fault> {
        match taken {
            Ok(()) => Ok(()),
            Err(ApplyError::Missing) => {
                // What builds on held-back events arrives with them.
                if !delta.spans.iter().all(|span| self.early.holds_of(doc, span.replica)) {
                    self.keep_pending(id, doc, delta);
                }
                Ok(())
            }
            Err(ApplyError::Early(stamps)) => {
                self.hold_back(now, id, doc, &delta, &stamps);
                Ok(())
            }
            // Data in the format of a later program, or over a limit that another version does not have, is refused
            // for this document only: nothing is wrong with the link.
            Err(ApplyError::Invalid(error))
                if !matches!(error, DecodeError::Version { .. } | DecodeError::Limit { .. }) =>
            {
                Err(format!("{doc}: not a delta of this document: {error}"))
            }
            Err(error) => {
                match error {
                    ApplyError::Behind => self.keep_ahead(doc, delta),
                    ApplyError::Late => self.send_whole(id, doc),
                    _ => {}
                }
                self.refuse(id, doc, &error);
                Ok(())
            }
        }
    }

    /// Marks the whole document to be sent to a peer, once: the peer must learn that it is behind, and needs the
    /// document for a rescue.
    fn send_whole(&mut self, id: LinkId, doc: &DocId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let peered = link.docs.entry(doc.clone()).or_default();
        if !peered.refused {
            (peered.known, peered.at) = (VersionVector::new(), 0);
            link.owed.lacks(doc);
        }
    }

    /// Keeps what a rescue needs.
    fn keep_ahead(&mut self, doc: &DocId, delta: Delta) {
        let Some(held) = self.docs.get_mut(doc) else { return };
        self.pending_bytes -= held.ahead_bytes();
        held.set_ahead(
            Some(delta).filter(|delta| self.pending_bytes + delta.size() <= MAX_ALL_PENDING_BYTES),
        );
        self.pending_bytes += held.ahead_bytes();
    }

    /// Accepts no more of a document from a link: one bad document must not cost the others their link.
    fn refuse(&mut self, id: LinkId, doc: &DocId, error: &dyn Display) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.wants.remove(doc);
        if !link.speaks_of(doc, |peered| std::mem::replace(&mut peered.refused, true)) {
            link.refused += 1;
            let reason = error.to_string();
            self.outputs.push_back(Output::Refused { link: id, doc: doc.clone(), reason });
        }
    }

    fn keep_pending(&mut self, id: LinkId, doc: &DocId, delta: Delta) {
        let Some(held) = self.docs.get_mut(doc) else { return };
        // Deltas that wait for the disk, or while others are applied, will certainly be used; dropping them would
        // mean sending them again.
        let coming = held.is_coming();
        if !coming && !self.links.contains_key(&id) {
            return; // see `drop_pending`
        }
        let atomic = D::needs_atomic_delivery(held.kind());
        let Some(pending) = held.pending() else { return };
        let size = delta.size() + EACH_PENDING;
        let small = coming || pending.bytes + size <= MAX_PENDING_BYTES;
        let most = if coming { MAX_ALL_PENDING_BYTES } else { MAX_ALL_PENDING_BYTES / 2 };
        // A large transfer may be over the limit by itself.
        let counted = if coming && size > MAX_TRANSFER { 0 } else { size };
        let fits = small && self.pending_bytes + counted <= most;
        // With atomic delivery no predecessor is on its way, and later deltas must not overtake this one.
        let link = self.links.get_mut(&id).filter(|link| atomic && link.atomic);
        if fits && pending.deltas.len() < MAX_PENDING && (coming || link.is_none()) {
            self.pending_bytes += size;
            pending.bytes += size;
            pending.deltas.push((id, delta));
        } else if let Some(link) = link {
            link.docs.get_mut(doc).into_iter().for_each(|peered| peered.dropped.add(&delta));
        }
    }

    /// The link on which these documents were mentioned is gone: deltas from it that wait for predecessors may wait
    /// for ever.
    pub(crate) fn drop_pending<'a>(&mut self, id: LinkId, docs: impl Iterator<Item = &'a DocId>) {
        if self.pending_bytes == 0 {
            return;
        }
        let mut gone = false;
        for doc in docs {
            if !self.docs.is_here(doc) {
                continue;
            }
            let Some(live) = self.docs.get_mut(doc).and_then(Held::live) else { continue };
            let size = |(_, delta): &(LinkId, Delta)| delta.size() + EACH_PENDING;
            let before = live.pending.bytes;
            live.pending.deltas.retain(|(from, _)| *from != id);
            live.pending.bytes = live.pending.deltas.iter().map(size).sum();
            self.pending_bytes -= before - live.pending.bytes;
            self.drop_nothing(doc);
            gone |= !self.docs.is_here(doc);
        }
        if gone {
            self.ring.retain(|doc| self.docs.is_here(doc));
        }
    }

    /// Retries a waiting delta. Its link may be gone, but its content is still good.
    pub(crate) fn retry(&mut self, now: Millis, doc: &DocId, id: LinkId, delta: Delta) {
        let end = self.absorb(now, id, doc, delta);
        self.conclude(now, id, doc, end);
    }

    /// Does the same for content that arrived earlier, so that its link may be gone.
    pub(crate) fn conclude(&mut self, now: Millis, id: LinkId, doc: &DocId, end: Result<(), Fault>) {
        match end {
            Ok(()) => self.settle(now, id, doc),
            Err(reason) if self.links.contains_key(&id) => self.close(now, id, reason),
            Err(_) => {}
        }
    }

    /// After content arrived: schedules a request for what is still missing, and acknowledges what is safe.
    pub(crate) fn settle(&mut self, now: Millis, id: LinkId, doc: &DocId) {
        let (Some(link), Some(held)) = (self.links.get_mut(&id), self.docs.get(doc)) else { return };
        let version = held.version();
        let Some(peered) = link.docs.get_mut(doc) else { return };
        if version.covers(&peered.theirs) || peered.refused {
            link.wants.remove(doc);
        } else {
            link.wants.begin(doc, now, self.patience, &peered.theirs, version);
        }
        if held.durable().covers(version) {
            // What arrived may still wait for the document, or for its predecessors.
            if held.durable().covers(&peered.theirs) {
                self.unacked.remove(doc, id);
            }
            link.ack.insert(doc.clone());
        }
    }
}
