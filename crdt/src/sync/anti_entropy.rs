//! What two nodes do when they meet: find the documents that differ, and name them to each other.
//!
//! They try, in this order: equal fingerprints, so there is nothing to do; a cursor on both sides, up to which each
//! has all changes of the other, so that only later changes are named; estimates on both sides, which daemons of one
//! fleet send, and a sketch with as many cells as the difference needs; otherwise, and for what a sketch could not
//! resolve, ranges.
//!
//! Very many may differ. They are named a few hundred at a time, as fast as they arrive, and the two do not compare
//! again before all are named: naming goes before content, and would leave no time for it.

pub(super) mod change_feed;
pub mod reconcile;
pub(super) mod scoped_index;
pub mod sketch;

use std::collections::BTreeSet;

use crate::sync::anti_entropy::reconcile::{Index, Item, LISTED, Message, NAMED_AT_ONCE, Prefix};
use crate::sync::anti_entropy::sketch::{
    CELLS, Cell, Estimate, FEWEST, Sketch, cells_for, decode, more_cells,
};
use crate::sync::frame::{Digest, Frame};
use crate::sync::link::Fault;
use crate::sync::node::Node;
use crate::sync::{DocId, Document, LinkId, MAX_CURSORS, MAX_RANGES, Millis, Output, Role};

/// The maximum number of documents that an app names at each digest to hear whether its edits are safe: without a disk,
/// a daemon never says so, and an app may have edited very many.
const MAX_UNCONFIRMED: usize = 128;
/// The maximum number of documents that wait to be named on a link. The next comparison finds the others.
const MAX_UNNAMED: usize = 65_536;

/// What is known about a link's peer while the two meet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meeting {
    /// The moment up to which the peer certainly has all of our own changes; `None` if unknown.
    pub(crate) fed: Option<u64>,
    /// What it was told of that.
    told: u64,
    /// Whether it must be told.
    pub(crate) tell: bool,
    /// Whether the peer supports sketches.
    pub(crate) sketches: bool,
    /// Whether digests of a part name that part.
    pub(crate) says_of_what: bool,
    /// Whether to send the peer a digest as soon as its documents are looked up.
    pub(crate) put_off: bool,
    /// How many times in a row such a part differed, or was not all safe.
    unequal: u32,
    /// What a client was last told to be safe as a whole.
    agreed: Option<[u8; 16]>,
    /// A digest that a client shares but that is not all safe here yet; and since when, or since the client was last
    /// told about each safe document.
    unsaved: Option<(Millis, [u8; 16])>,
    /// The cursor of the last digest sent.
    sent: u64,
    /// Whether the last differences were searched by a sketch.
    sketched: bool,
    /// How many digests arrived.
    digests: u64,
    /// Cells from the peer, while it sends them.
    cells: Vec<Cell>,
    /// Cells to send: the first, and how many.
    pub(crate) send: Option<(usize, usize)>,
    /// Cells to request.
    pub(crate) ask: Option<(usize, usize)>,
}

impl<D: Document> Node<D> {
    /// The digest of all documents that both want, for a peer.
    pub(crate) fn digest_for(&mut self, id: LinkId) -> Digest {
        let hash = self.digest(id);
        let all = self.links.get(&id).is_some_and(|link| self.shares_all(link));
        let Some(link) = self.links.get_mut(&id) else { return Digest { hash, cursor: 0, estimate: None } };
        let peer = link.peer.as_ref().map(|peer| peer.id);
        let cursor = peer.and_then(|peer| self.cursors.get(&peer)).copied().unwrap_or(0);
        // The side that begins sends the cells, so the other one tells it how many.
        let told = all && link.meeting.sketches && peer.is_some_and(|peer| peer < self.config.id);
        let estimate = self.sketch.as_ref().filter(|_| told).map(Sketch::estimate);
        link.meeting.sent = cursor;
        Digest { hash, cursor, estimate }
    }

    pub(crate) fn take_digest(&mut self, now: Millis, id: LinkId, digest: &Digest) {
        let equal = self.digest(id) == digest.hash;
        let (last, compared) = (self.feed.last(), self.compared_on(id).map(Index::len));
        let Some(all) = self.links.get(&id).map(|link| self.shares_all(link)) else { return };
        let Some(link) = self.links.get_mut(&id) else { return };
        let client = link.peer.as_ref().is_some_and(|peer| peer.role == Role::Client);
        let daemons = self.config.role == Role::Daemon && !client;
        link.meeting.digests += 1;
        if !equal && link.is_naming() {
            return self.compare_soon(now, id);
        }
        if equal {
            link.meeting.unequal = 0;
            if link.is_equal() {
                link.tell_digest |= client; // an app waits for this
                self.outputs.push_back(Output::InStep { link: id });
            }
        }
        // An app is told about each document, daemons about those that differ.
        if all || daemons && compared.is_some() {
            if equal {
                link.meeting.sketched = false;
                link.meeting.fed = Some(last);
                link.meeting.tell = last > link.meeting.told;
            } else {
                self.find_differences(id, digest);
            }
            if daemons {
                return;
            } else if !equal {
                return self.compare_soon(now, id);
            }
        } else if !equal && self.find_in_part(now, id) && compared.is_some_and(|docs| docs > LISTED) {
            return;
        }
        if equal {
            return self.take_equal(now, id, digest.hash);
        }
        let docs = self.links.get(&id).map(|link| self.mutual(link)).unwrap_or_default();
        for doc in docs {
            self.name(id, &doc);
        }
    }

    /// An app and its daemon have the same versions, so each knows what the other has of each document.
    fn take_equal(&mut self, now: Millis, id: LinkId, hash: [u8; 16]) {
        if self.agree(now, id, hash) {
            return;
        }
        let by_ranges = self.compared_on(id).is_some();
        let docs = self.links.get(&id).map(|link| self.mutual(link)).unwrap_or_default();
        for doc in docs {
            let (Some(link), Some(held)) = (self.links.get_mut(&id), self.docs.get(&doc)) else { continue };
            let app = !link.is_daemon();
            if app && by_ranges && held.durable().is_empty() {
                continue; // there is nothing to say yet, and there may be very many; the two are compared again soon
            }
            let peered = link.docs.entry(doc.clone()).or_default();
            peered.claims(held.version());
            peered.announced.get_or_insert_default().merge(held.version());
            self.note_heard(id, &doc);
        }
    }

    /// Checks again whether everything that an app and this daemon share is safe, if they still agree.
    pub(crate) fn look_for_safe(&mut self, now: Millis, id: LinkId) {
        let unsaved = self.links.get(&id).and_then(|link| link.meeting.unsaved);
        if let Some((_, hash)) = unsaved.filter(|_| !self.is_looking_up(id))
            && self.digest(id) == hash
        {
            self.take_equal(now, id, hash);
        }
    }

    /// An app and its daemon have the same versions. Returns `true` if no more need be said or recorded for each
    /// document: they were checked when the two agreed before, or everything is safe here, which the app is told at
    /// once, or will be soon.
    fn agree(&mut self, now: Millis, id: LinkId, hash: [u8; 16]) -> bool {
        let ranges = self.config.role == Role::Daemon && self.compared_on(id).is_some();
        let safe = ranges && self.is_safe_for(id);
        let Some(link) = self.links.get_mut(&id) else { return true };
        let before = link.meeting.agreed == Some(hash);
        if safe && !before {
            link.tell_safe = Some(hash);
        }
        if safe || self.config.role == Role::Client {
            link.meeting.agreed = Some(hash);
        }
        if safe {
            link.meeting.unsaved = None;
            let docs = link.forget_docs(&self.config.interest);
            self.unacked.forget(id, docs.keys());
            self.unsynced.forget(id, docs.keys());
        }
        safe || before || ranges && self.is_soon_safe(now, id, hash)
    }

    /// Whether to wait until everything that an app has is safe here. The disk may never accept some document, so
    /// from time to time the app is told about each of the others, which costs a scan of all.
    fn is_soon_safe(&mut self, now: Millis, id: LinkId, hash: [u8; 16]) -> bool {
        let Some(link) = self.links.get_mut(&id) else { return true };
        let since = link.meeting.unsaved.map_or(now, |(since, _)| since);
        let soon = now < since.saturating_add(self.config.anti_entropy_interval);
        link.meeting.unsaved = Some((if soon { since } else { now }, hash));
        self.compare_soon(now, id);
        soon
    }

    /// Whether this daemon has all documents that both want on disk.
    fn is_safe_for(&self, id: LinkId) -> bool {
        let Some(link) = self.links.get(&id) else { return false };
        // Documents that are not in memory are on disk.
        let both = self.config.interest.meet(&link.peer_interest);
        self.docs.here_within(&both).all(|(_, held)| held.durable().covers(held.version()))
    }

    /// The peer has all documents that both want safe, at the versions of this digest, which it was sent.
    pub(crate) fn take_safe(&mut self, now: Millis, id: LinkId, digest: [u8; 16]) {
        if self.digest(id) != digest {
            // Something has changed since, so it must soon be told about the others.
            let soon = now.saturating_add(self.config.have_interval);
            let link = self.links.get_mut(&id);
            link.into_iter().for_each(|link| link.digest_at = link.digest_at.map(|at| at.min(soon)));
            return;
        }
        let docs = self.links.get(&id).map(|link| self.mutual(link)).unwrap_or_default();
        let Some(link) = self.links.get_mut(&id) else { return };
        link.forget_own_names();
        for doc in docs {
            self.unconfirmed.remove(&doc);
            let Some(held) = self.docs.get(&doc) else { continue };
            let peered = link.docs.entry(doc.clone()).or_default();
            if !peered.durable.covers(held.version()) {
                peered.durable.merge(held.version());
                self.acked.insert((id, doc));
            }
        }
    }

    /// Some of the documents that both sides want differ, and these are only a part of all documents: finds them by
    /// ranges. Returns `false` if the two cannot do that. The side with few documents always begins, and names them
    /// as well, which saves one turn.
    fn find_in_part(&mut self, now: Millis, id: LinkId) -> bool {
        self.compare_soon(now, id);
        let Some(index) = self.compared_on(id) else { return false };
        let (opening, few) = (index.opening(), index.len() <= LISTED);
        let me = self.config.id;
        let Some(link) = self.links.get_mut(&id) else { return false };
        if few || link.peer.as_ref().is_some_and(|peer| me < peer.id) {
            link.describe.extend(opening);
        }
        true
    }

    /// Both learn from the next digest that all others are equal, and an app waits for that.
    fn compare_soon(&mut self, now: Millis, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let soon = self.config.have_interval.saturating_mul(1 << link.meeting.unequal.min(16));
        link.meeting.unequal = link.meeting.unequal.saturating_add(1);
        link.digest_at = link.digest_at.map(|at| at.min(now.saturating_add(soon)));
    }

    /// The fingerprints differ: finds out where, by the cheapest way that both sides support.
    fn find_differences(&mut self, id: LinkId, digest: &Digest) {
        let Some(link) = self.links.get(&id) else { return };
        // Only one side begins; otherwise each would say everything twice.
        let begins = link.peer.as_ref().is_some_and(|peer| self.config.id < peer.id);
        let cursors = link.meeting.digests == 1 && digest.cursor > 0 && link.meeting.sent > 0;
        let changed = self.feed.since(digest.cursor).filter(|_| cursors);
        let wanted = |(_, doc): (u64, &DocId)| link.peer_interest.includes(doc).then(|| doc.clone());
        if let Some(changed) = changed.map(|docs| docs.filter_map(wanted).collect::<Vec<_>>()) {
            for doc in &changed {
                self.name(id, doc);
            }
            if let Some(link) = self.links.get_mut(&id) {
                link.meeting.fed = Some(digest.cursor);
            }
            return;
        }
        // Cells cover all documents.
        let estimate = digest.estimate.as_ref().filter(|_| self.shares_all(link));
        let cells = self.cells_needed(estimate);
        let opening = self.compared_on(id).map(Index::opening).unwrap_or_default();
        let Some(link) = self.links.get_mut(&id) else { return };
        let again = std::mem::take(&mut link.meeting.sketched);
        link.meeting.cells.clear();
        match cells.filter(|_| begins && !again) {
            Some(cells) => {
                link.meeting.sketched = true;
                link.meeting.send = Some((0, cells));
            }
            None if begins => link.describe.extend(opening),
            None => {}
        }
    }

    /// How many cells the difference needs; `None` if the two have no sketches, or if it is too large for them.
    fn cells_needed(&self, theirs: Option<&Estimate>) -> Option<usize> {
        let cells = cells_for(self.sketch.as_ref()?.estimate().differing(theirs?));
        (cells <= CELLS).then_some(cells)
    }

    /// Names documents with edits that this app sent on an earlier link and that were not acknowledged, some at each
    /// digest. The peer may have these edits, and then nothing differs for which the documents would be mentioned.
    pub(crate) fn name_unconfirmed(&mut self, id: LinkId) {
        let Some(link) = self.links.get(&id) else { return };
        let untold = |doc: &&DocId| link.docs.get(*doc).is_none_or(|peered| !peered.told);
        let wanted = self.unconfirmed.iter().filter(|doc| link.peer_interest.includes(doc)).filter(untold);
        for doc in wanted.take(MAX_UNCONFIRMED).cloned().collect::<Vec<_>>() {
            self.name(id, &doc);
        }
    }

    /// Names a document to the peer, with its version. Returns whether the peer must answer for the first time.
    fn name(&mut self, id: LinkId, doc: &DocId) -> bool {
        if self.hides(id, doc) {
            return false;
        }
        let Some(link) = self.links.get_mut(&id) else { return false };
        // Where both had the same version, the peer has reported it, and does not report it again.
        if let Some(held) = self.docs.get(doc) {
            link.expect(&self.config.interest, doc, held.version(), &[]);
        }
        let peered = link.docs.entry(doc.clone()).or_default();
        peered.announced = None;
        link.have.insert(doc.clone()) && !peered.told && !peered.heard
    }

    /// Answers what the peer reports about a range in which the two differ.
    pub(crate) fn take_reconcile(&mut self, now: Millis, id: LinkId, message: &Message) {
        if self.links.get(&id).is_none_or(|link| link.describe.len() >= MAX_RANGES) {
            return;
        }
        let Some(index) = self.compared_on(id) else { return };
        let (mut differ, mut lacks, mut named, mut bare) = (Vec::new(), None, Vec::new(), None);
        match message {
            Message::Parts { prefix, parts } => differ = index.differing(*prefix, parts),
            Message::Items { prefix, hashes } if hashes.is_empty() => bare = Some(*prefix),
            Message::Items { prefix, .. } if index.is_large(*prefix) => differ.push(*prefix),
            Message::Items { prefix, hashes } => {
                let (ours, theirs) = index.compare(*prefix, hashes);
                lacks = (!theirs.is_empty()).then_some((*prefix, theirs));
                named = ours;
            }
            // Only small ranges are listed by hashes. This one has grown since; the next digest takes care of it.
            Message::Lacks { prefix, hashes } if hashes.is_empty() || index.is_large(*prefix) => {}
            Message::Lacks { prefix, hashes } => {
                let asked: BTreeSet<u64> = hashes.iter().copied().collect();
                named = index.items(*prefix);
                named.retain(|item| asked.contains(&item.hash()));
            }
        }
        let Some(link) = self.links.get_mut(&id) else { return };
        link.describe.extend(differ);
        if link.lacks.len() < MAX_RANGES {
            link.lacks.extend(lacks);
        }
        if link.bare.len() < MAX_RANGES {
            link.bare.extend(bare);
        }
        if link.is_ready_for_names() {
            self.name_all(now, id, &named);
        } else if link.unnamed.len() < MAX_UNNAMED {
            link.unnamed.extend(named);
        }
    }

    /// Names some of the documents that wait for that: single ones, or else those of a range in which the peer has
    /// none, or only its last part if there are many.
    pub(crate) fn name_next(&mut self, now: Millis, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let items: Vec<Item> = std::iter::from_fn(|| link.unnamed.pop_first()).take(NAMED_AT_ONCE).collect();
        let Some(range) = items.is_empty().then(|| link.bare.pop_last()).flatten() else {
            return self.name_all(now, id, &items);
        };
        let Some(index) = self.compared_on(id) else { return };
        if !index.is_large(range) {
            let items = index.items(range);
            self.name_all(now, id, &items);
        } else if let Some(link) = self.links.get_mut(&id) {
            link.bare.extend(range.parts());
        }
    }

    /// Names documents to the peer by their items, and counts those that it must answer for the first time.
    fn name_all(&mut self, now: Millis, id: LinkId, items: &[Item]) {
        let Some(link) = self.links.get(&id).filter(|_| !items.is_empty()) else { return };
        // Both may have begun, and the side with few documents has named them.
        let first = link.meeting.unequal == 1;
        let told = |doc: &DocId| {
            let told = link.docs.get(doc).and_then(|peered| peered.announced.as_ref());
            first && told.is_some_and(|told| self.docs.get(doc).is_some_and(|held| held.version() == told))
        };
        let named = items.iter().filter_map(|item| self.docs.named(item)).filter(|doc| !told(doc));
        let named: Vec<DocId> = named.collect();
        let unanswered = named.iter().filter(|doc| self.name(id, doc)).count();
        let Some(link) = self.links.get_mut(&id) else { return };
        link.named(unanswered, now.saturating_add(self.config.have_interval.saturating_mul(4)));
    }

    /// Determines from the peer's cells which documents differ, or requests more cells.
    pub(crate) fn take_cells(&mut self, id: LinkId, from: u64, cells: &[Cell]) -> Result<(), Fault> {
        // They cover all documents, including those that a peer does not want.
        if !self.links.get(&id).is_some_and(|link| self.shares_all(link)) {
            return Ok(());
        }
        let (Some(sketch), Some(link)) = (&self.sketch, self.links.get_mut(&id)) else { return Ok(()) };
        let meeting = &mut link.meeting;
        if from == 0 {
            meeting.cells.clear();
        } else if from != meeting.cells.len() as u64 {
            return Ok(()); // too late: another way was taken meanwhile
        }
        let all = meeting.cells.len() + cells.len();
        if all > CELLS || all < CELLS && cells.len() < (meeting.cells.len() / 4).max(FEWEST) {
            return Err("cells that were not requested".into());
        }
        meeting.cells.extend_from_slice(cells);
        let ours = sketch.cells().get(..all).unwrap_or_default();
        match decode(sketch.fleet(), ours, &meeting.cells) {
            Some(ranges) => {
                meeting.cells.clear();
                self.name_or_describe(id, &ranges);
            }
            None if all < CELLS => meeting.ask = Some((all, more_cells(all))),
            None => {
                meeting.cells.clear();
                link.describe.extend(self.docs.index.opening());
            }
        }
        Ok(())
    }

    /// Names the document of each of these ranges; a range with no document or several is described.
    fn name_or_describe(&mut self, id: LinkId, ranges: &[Prefix]) {
        for range in ranges {
            match self.docs.index.items(*range)[..] {
                [item] => {
                    if let Some(doc) = self.docs.named(&item) {
                        self.name(id, &doc);
                    }
                }
                _ => {
                    if let Some(link) = self.links.get_mut(&id) {
                        link.describe.insert(*range);
                    }
                }
            }
        }
    }

    pub(crate) fn take_more(&mut self, id: LinkId, from: u64, count: u64) {
        let all = self.links.get(&id).is_some_and(|link| self.shares_all(link));
        let Some(link) = self.links.get_mut(&id).filter(|_| all && self.sketch.is_some()) else { return };
        let from = usize::try_from(from).unwrap_or(CELLS).min(CELLS);
        let count = usize::try_from(count).unwrap_or(CELLS).min(CELLS - from);
        if count > 0 {
            link.meeting.send = Some((from, count));
        }
    }

    pub(crate) fn stage_cells(&mut self, id: LinkId, from: usize, count: usize) {
        let cells = self.sketch.as_ref().and_then(|sketch| sketch.cells().get(from..from + count));
        let cells = cells.unwrap_or_default().to_vec();
        self.stage(id, &Frame::Cells { from: from as u64, cells });
    }

    /// The peer has sent all of its own changes up to here: it need not mention them when we meet again.
    pub(crate) fn take_fed(&mut self, id: LinkId, moment: u64) {
        let Some(link) = self.links.get(&id) else { return };
        let Some(peer) = &link.peer else { return };
        let all_taken = !link.is_limited()
            && link.wants.is_empty()
            && link.refused == 0
            && self.pending_bytes == 0
            && self.early.is_empty();
        if all_taken && moment > 0 {
            if self.cursors.len() >= MAX_CURSORS && !self.cursors.contains_key(&peer.id) {
                self.cursors.pop_first();
            }
            let cursor = self.cursors.entry(peer.id).or_default();
            *cursor = moment.max(*cursor);
        }
    }

    /// Checks from time to time how far the peers were fed.
    pub(crate) fn look_how_far(&mut self, now: Millis) {
        if self.feed.look_at.is_none_or(|at| at > now) {
            return;
        }
        let fed = self.links.iter().filter(|(_, link)| link.meeting.fed.is_some()).map(|(id, _)| id);
        let fed: Vec<LinkId> = fed.collect();
        let behind = fed.into_iter().filter(|id| !self.feed_further(*id)).count();
        let again = now.saturating_add(self.config.have_interval.saturating_mul(4));
        self.feed.look_at = (behind > 0).then_some(again);
    }

    /// Records how far a peer was fed: past each change that it has or was told of. It wants what it was told of and
    /// lacks, and while it wants something, it accepts no cursor. Returns whether it has all changes.
    fn feed_further(&mut self, id: LinkId) -> bool {
        let Some(link) = self.links.get_mut(&id) else { return true };
        let Some(mut fed) = link.meeting.fed else { return true };
        let Some(changed) = self.feed.since(fed) else { return true };
        let mut all = true;
        for (place, doc) in changed {
            if !link.peer_interest.includes(doc) {
                fed = place;
                continue;
            }
            let version = self.docs.get(doc).map(|held| held.version());
            let bulk = link.bulk.as_ref().is_some_and(|bulk| bulk.transfer.doc == *doc);
            let told = match link.docs.get(doc) {
                Some(peered) => version.is_some_and(|version| peered.was_told(version)),
                None => link.had_equal(&self.config.interest, doc),
            };
            if bulk || !told {
                all = false;
                break;
            }
            fed = place;
        }
        link.meeting.fed = Some(fed);
        link.meeting.tell = fed > link.meeting.told;
        all
    }

    pub(crate) fn stage_fed(&mut self, id: LinkId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.meeting.told = link.meeting.fed.unwrap_or_default();
        if !link.is_limited() {
            link.stage(&Frame::Fed(link.meeting.told));
        }
    }
}
