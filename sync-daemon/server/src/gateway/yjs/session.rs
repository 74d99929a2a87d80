//! [`Session`]: the Yjs sync protocol for one client and one document, without I/O.
//!
//! A client only ever gets whole transactions: everything that it lacks is one update, however large. In the other direction, its
//! updates are applied whole and in the order in which it made them.

use crdt::yjs::{Message, YjsDoc};
use crdt::{ApplyError, ReplicaId, Replicated, Span, VersionVector};

use super::guard::{Guard, Origin};

/// An empty update.
pub(super) const NOTHING: &[u8] = &[0, 0];
/// If a client says that it has changes of more authors than this, and than the document has, only those in the document are
/// remembered. If others bring the rest, the client is sent it, too.
const MAX_AHEAD: usize = 256;
/// How many bytes of updates are kept while the client's answer is awaited. The answer includes them, so more are not lost.
const MAX_HELD: usize = 1 << 20;
/// After how many ticks held updates are applied although the client has not answered: if the document has everything in its
/// state vector, and otherwise, when the answer may be a long upload.
const HOLD_TICKS: u32 = 10;
const HOLD_TICKS_IF_AHEAD: u32 = 60;

/// Whether clients get deleted content, or only its length.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) enum Deleted {
    #[default]
    Omitted,
    Included,
}

impl Deleted {
    /// Everything that a client at `since` lacks.
    pub(super) fn update_since(self, doc: &YjsDoc, since: &VersionVector) -> Vec<u8> {
        match self {
            Deleted::Omitted => doc.live_update_since(since),
            Deleted::Included => doc.update_since(since),
        }
    }
}

/// An input of a session.
pub(super) enum Input {
    /// The client has this version, and asks for the rest (sync step 1).
    Has(VersionVector),
    /// Everything that the client has beyond the version that it was told (sync step 2).
    Answer(Vec<u8>),
    Update(Vec<u8>),
    /// About a second has passed while the session [needs ticks](Session::needs_ticks).
    Tick,
    /// The connection has broken.
    End,
    /// The client has left on purpose.
    Goodbye,
}

/// What to send to the client, in this order.
pub(super) struct Reply {
    pub(super) question: Option<Vec<u8>>,
    pub(super) delta: Option<PendingDelta>,
}

/// Everything that a client lacks. It counts as sent after [`Session::sent`].
pub(super) struct PendingDelta {
    /// `None` if the client needs no message.
    pub(super) message: Option<Vec<u8>>,
    until: VersionVector,
}

/// The client lacks more than a shared change.
pub(super) struct Behind;

/// Updates that wait for the client's answer, because they may follow edits that the document lacks. If the connection breaks
/// during the handshake, they are dropped: the client still has them, and brings them with its next answer.
#[derive(Default)]
struct Held {
    updates: Vec<Vec<u8>>,
    bytes: usize,
    ticks: u32,
    /// Whether the client has just connected, so that these may be updates that it queued while offline.
    is_handshake: bool,
}

impl Held {
    fn for_handshake() -> Self {
        Held { is_handshake: true, ..Held::default() }
    }
}

/// The acknowledgements that a Hocuspocus provider counts to know whether everything is saved.
#[derive(Default)]
struct Acks {
    /// Whether each processed message was accepted; to be sent once the document is on disk.
    ready: Vec<bool>,
    /// How many become ready with the client's next answer.
    after_answer: usize,
    /// Those for updates that the provider may not have counted: it resets its count when it connects, and then sends what it
    /// queued while offline. Sent early, they would pass for those of later edits, so they wait until the client pauses.
    uncertain: usize,
    /// Whether an update has arrived since the last tick.
    is_busy: bool,
}

/// What a connection knows about its client.
#[derive(Default)]
pub(super) struct Session {
    deleted: Deleted,
    may_write: bool,
    /// Whether the client has edits that it may not write.
    has_refused_edits: bool,
    /// Whether the client wants to hear when its changes are saved.
    wants_acks: bool,
    /// Whether other daemons may still provide the document, so that the client must not be told yet that it is in sync.
    is_loading: bool,
    /// Whether the edits of others are being gathered, so that the client gets them with the next change for all.
    awaits_news: bool,
    /// What the client has, once it has said so.
    has: Option<VersionVector>,
    /// Whether the client waits for an answer to that.
    asks: bool,
    /// Whether the client was asked what it has, and has not answered yet.
    asked: bool,
    held: Option<Held>,
    acks: Acks,
    guard: Guard,
    /// The writers of the deleted documents that had the room's name before.
    earlier_writers: VersionVector,
}

impl Session {
    pub(super) fn new(deleted: Deleted, wants_acks: bool) -> Self {
        // y-websocket reports that it is connected, and the app may edit, just before it sends its state vector.
        Session { deleted, wants_acks, held: Some(Held::for_handshake()), ..Session::default() }
    }

    pub(super) fn set_earlier_writers(&mut self, writers: VersionVector) {
        self.earlier_writers = writers;
    }

    /// Whether a message shows that the client has a copy of a deleted document with this name. Yjs knows only the
    /// names of rooms, so the client would merge the two.
    pub(super) fn is_of_earlier_document(&self, doc: &YjsDoc, input: &Input) -> bool {
        // A document that began as a copy of its predecessor has those writers too.
        let is_earlier = |writer| self.earlier_writers.get(writer) > 0 && doc.version().get(writer) == 0;
        match input {
            _ if self.earlier_writers.is_empty() => false,
            Input::Has(version) => version.iter().any(|(writer, _)| is_earlier(writer)),
            Input::Answer(update) | Input::Update(update) => {
                // An invalid update is refused when it is applied.
                let events = doc.new_events(update).unwrap_or_default();
                events.iter().any(|span| is_earlier(span.replica))
            }
            Input::Tick | Input::End | Input::Goodbye => false,
        }
    }

    pub(super) fn set_may_write(&mut self, may_write: bool) {
        self.may_write = may_write;
    }

    pub(super) fn may_write(&self) -> bool {
        self.may_write
    }

    pub(super) fn has_refused_edits(&self) -> bool {
        self.has_refused_edits
    }

    pub(super) fn guard(&mut self) -> &mut Guard {
        &mut self.guard
    }

    /// The last event under an id that the client holds and cannot deliver.
    pub(super) fn claimed(&self, replica: ReplicaId) -> u64 {
        let has = self.has.as_ref().filter(|_| !self.may_write && self.has_refused_edits);
        has.map_or(self.guard.offered(replica), |has| has.get(replica))
    }

    pub(super) fn set_loading(&mut self, is_loading: bool) {
        self.is_loading = is_loading;
    }

    pub(super) fn set_awaits_news(&mut self, awaits_news: bool) {
        self.awaits_news = awaits_news;
    }

    /// How many events of a version the client is known to lack.
    pub(super) fn lacking_events(&self, version: &VersionVector) -> u64 {
        self.has.iter().flat_map(|has| version.since(has)).map(|span| span.len()).fold(0, u64::saturating_add)
    }

    pub(super) fn is_loading(&self) -> bool {
        self.is_loading
    }

    /// Whether the client has got what it first asked for.
    pub(super) fn is_synced(&self) -> bool {
        self.has.is_some() && !self.asks
    }

    /// Whether something waits for time to pass.
    pub(super) fn needs_ticks(&self) -> bool {
        self.is_holding() || self.acks.uncertain > 0 || self.guard.is_waiting()
    }

    /// Whether updates wait for the handshake.
    pub(super) fn is_holding(&self) -> bool {
        self.held.as_ref().is_some_and(|held| !held.updates.is_empty())
    }

    /// Whether withheld updates may still be applied, even if the client leaves.
    pub(super) fn has_undecided_updates(&self) -> bool {
        self.may_write && self.guard.kept_bytes() > 0
    }

    /// How many bytes of updates these inputs may write.
    pub(super) fn bytes_to_write(&self, inputs: &[Input]) -> usize {
        let size = |input: &Input| match input {
            Input::Answer(update) | Input::Update(update) if update != NOTHING => update.len(),
            _ => self.held.as_ref().map_or(0, |held| held.bytes.min(MAX_HELD)),
        };
        if self.may_write { inputs.iter().map(size).sum::<usize>() + self.guard.kept_bytes() } else { 0 }
    }

    /// Whether the client needs a change from `since` to `until` that was encoded for all clients; it then counts as sent.
    pub(super) fn follow(&mut self, since: &VersionVector, until: &VersionVector) -> Result<bool, Behind> {
        let Some(has) = self.has.as_mut().filter(|has| !has.covers(until)) else { return Ok(false) };
        if self.asks || !has.covers(since) {
            return Err(Behind);
        }
        include(has, until);
        Ok(true)
    }

    /// What the client has, if it is ready for the changes that are encoded for all clients.
    pub(super) fn follows_from(&self) -> Option<&VersionVector> {
        self.has.as_ref().filter(|_| !self.asks)
    }

    /// The same once a reply counts as sent; `None` if the reply has a delta that must reach the client first.
    pub(super) fn follows_after(&self, reply: &Reply) -> Option<VersionVector> {
        let mut has = self.follows_from()?.clone();
        match &reply.delta {
            Some(PendingDelta { message: Some(_), .. }) => return None,
            Some(PendingDelta { message: None, until }) => include(&mut has, until),
            None => {}
        }
        Some(has)
    }

    /// The client was sent changes up to this version, without this session.
    pub(super) fn note_received(&mut self, until: &VersionVector) {
        if let Some(has) = &mut self.has {
            include(has, until);
        }
    }

    /// Applies the client's messages to the document, and computes the reply.
    pub(super) fn handle(&mut self, doc: &mut YjsDoc, inputs: Vec<Input>) -> Result<Reply, ApplyError> {
        let before = doc.version().clone();
        for input in inputs {
            match input {
                Input::Has(version) => self.handle_version(doc, version)?,
                Input::Answer(update) => self.handle_answer(doc, &update)?,
                Input::Update(update) => self.handle_update(doc, update)?,
                Input::Tick => self.handle_tick(doc)?,
                Input::End if self.has.is_none() => self.release(doc)?,
                // The updates of a client that is ahead follow edits that it has not sent.
                Input::Goodbye if !self.is_ahead_of(doc) => self.release(doc)?,
                Input::End | Input::Goodbye => {}
            }
        }
        let asks_again = self.may_write && self.guard.review(doc)?;
        self.note_written(doc.version().since(&before));
        // A client that may not write is only asked if it wants to hear that its changes are saved.
        let is_due = asks_again || self.acks.after_answer > 0 && !self.guard.is_waiting();
        let ask = is_due && !self.asked && (self.may_write || self.wants_acks);
        self.asked |= ask;
        let question = ask.then(|| Message::Ask(doc.version().clone()).to_bytes());
        Ok(Reply { question, delta: self.delta(doc) })
    }

    /// The delta was sent.
    pub(super) fn sent(&mut self, PendingDelta { until, .. }: PendingDelta) {
        self.asks = false;
        match &mut self.has {
            Some(has) if has.len() <= until.len().max(MAX_AHEAD) => include(has, &until),
            has => *has = Some(until),
        }
    }

    /// The acknowledgements to send once the document is on disk. The provider also reports "synced" when it has had all that it
    /// waits for, so there are none before it has got the document.
    pub(super) fn take_acks(&mut self) -> Vec<bool> {
        if !self.wants_acks {
            self.acks.ready.clear();
        }
        if self.asks || self.is_loading { Vec::new() } else { std::mem::take(&mut self.acks.ready) }
    }

    fn handle_version(&mut self, doc: &mut YjsDoc, version: VersionVector) -> Result<(), ApplyError> {
        let is_empty = version.is_empty();
        let is_first = self.has.replace(version).is_none();
        self.has_refused_edits |= !self.may_write && self.is_ahead_of(doc);
        self.asks = true;
        self.acks.after_answer += 1;
        // A state vector does not show deletions, so any client with content may have edits that are missing here.
        if is_first && is_empty {
            self.release(doc)?;
        } else if is_first {
            self.held.get_or_insert_with(Held::for_handshake);
        }
        Ok(())
    }

    /// The answer has everything that the client had at that time, and so all its earlier updates.
    fn handle_answer(&mut self, doc: &mut YjsDoc, update: &[u8]) -> Result<(), ApplyError> {
        // It may also have parts that the client could not place. These must not keep out the rest.
        let accepted = if self.may_write {
            self.guard.take(doc, update, Origin::Answer, |doc| doc.take(update).map(|_| true))?
        } else {
            Some(is_known(doc, update)?)
        };
        (self.asked, self.held) = (false, None);
        let Some(accepted) = accepted else {
            // Nothing counts as saved until the client has been asked again.
            self.acks.after_answer += std::mem::take(&mut self.acks.uncertain);
            return Ok(());
        };
        self.acks.ready.extend(std::iter::repeat_n(accepted, std::mem::take(&mut self.acks.after_answer)));
        Ok(())
    }

    fn handle_update(&mut self, doc: &mut YjsDoc, update: Vec<u8>) -> Result<(), ApplyError> {
        self.acks.is_busy = true;
        let is_full = self.held.as_ref().is_some_and(|held| held.bytes + update.len() > MAX_HELD);
        if is_full && self.has.is_none() {
            self.release(doc)?; // a client that only sends will not bring them again
        }
        if !self.may_write {
            let is_known = is_known(doc, &update)?;
            self.has_refused_edits |= !is_known;
            self.acks.ready.push(is_known);
        } else if self.catches_up(doc, &update)? {
            self.held = None;
            self.acks.uncertain += usize::from(self.wants_acks);
        } else if let Some(held) = &mut self.held {
            if !held.is_handshake {
                self.acks.after_answer += 1;
            } else if self.wants_acks {
                self.acks.uncertain += 1;
            }
            held.bytes += update.len();
            if held.bytes <= MAX_HELD {
                held.updates.push(update);
            } else {
                held.updates = Vec::new();
            }
        } else {
            match self.guard.take(doc, &update, Origin::Edit, |doc| doc.take_whole(&update))? {
                Some(true) => self.acks.ready.push(true),
                // It builds on something that is missing here. The client is asked, and sends both.
                Some(false) => {
                    self.held = Some(Held::default());
                    self.acks.after_answer += 1;
                }
                None => self.acks.after_answer += 1,
            }
        }
        Ok(())
    }

    /// Applies the first update after the handshake if it has all the edits that the client's state vector announced: some clients
    /// send their offline edits this way, and never answer.
    fn catches_up(&mut self, doc: &mut YjsDoc, update: &[u8]) -> Result<bool, ApplyError> {
        let is_first = self.held.as_ref().is_some_and(|held| held.is_handshake && held.bytes == 0);
        let may_catch_up = is_first && self.is_ahead_of(doc);
        let Some(has) = self.has.as_ref().filter(|_| may_catch_up) else { return Ok(false) };
        let taken = self.guard.take(doc, update, Origin::Edit, |doc| doc.take_reaching(update, has))?;
        Ok(taken == Some(true))
    }

    fn is_ahead_of(&self, doc: &YjsDoc) -> bool {
        self.has.as_ref().is_some_and(|has| !doc.version().covers(has))
    }

    fn handle_tick(&mut self, doc: &mut YjsDoc) -> Result<(), ApplyError> {
        let patience = match self.has {
            None => 1, // the client only sends
            Some(_) if self.is_ahead_of(doc) => HOLD_TICKS_IF_AHEAD,
            Some(_) => HOLD_TICKS,
        };
        self.guard.tick();
        let was_busy = std::mem::take(&mut self.acks.is_busy);
        if let Some(held) = &mut self.held {
            held.ticks += 1;
            if held.ticks >= patience {
                self.release(doc)?;
            }
        } else if !was_busy && !self.guard.is_withholding() {
            self.acks.ready.extend(std::iter::repeat_n(true, std::mem::take(&mut self.acks.uncertain)));
        }
        Ok(())
    }

    /// Applies the held updates of a client that has not answered the handshake.
    fn release(&mut self, doc: &mut YjsDoc) -> Result<(), ApplyError> {
        let held = self.held.take_if(|held| held.is_handshake && held.bytes <= MAX_HELD);
        let updates = held.filter(|_| self.may_write).map(|held| held.updates);
        for update in updates.unwrap_or_default() {
            if self.guard.take(doc, &update, Origin::Edit, |doc| doc.take_whole(&update))? == Some(false) {
                self.held = Some(Held::default());
                self.acks.after_answer = self.acks.after_answer.max(1); // the client is asked for what is missing
                break;
            }
        }
        Ok(())
    }

    /// Records that the client has what it has just written, so that it is not sent its own events.
    fn note_written(&mut self, written: impl Iterator<Item = Span>) {
        let Some(has) = &mut self.has else { return };
        for span in written {
            if has.get(span.replica) >= span.after {
                has.advance(span.replica, span.to);
            }
        }
    }

    fn delta(&self, doc: &YjsDoc) -> Option<PendingDelta> {
        let has = self.has.as_ref().filter(|_| !self.is_loading && (self.asks || !self.awaits_news))?;
        let update = self.deleted.update_since(doc, has);
        let message = if self.asks {
            Some(Message::Answer(update.into()).to_bytes())
        } else {
            (update != NOTHING).then(|| Message::Update(update.into()).to_bytes())
        };
        Some(PendingDelta { message, until: doc.version().clone() })
    }
}

/// Adds a version of the document to the version that a client has.
///
/// The result starts as a clone of `until`, so it shares its structure with the document's version. Comparing
/// the two then costs only their difference, whereas a decoded state vector is compared writer by writer.
pub(super) fn include(has: &mut VersionVector, until: &VersionVector) {
    let mut both = until.clone();
    for ahead in has.since(until) {
        both.advance(ahead.replica, ahead.to);
    }
    *has = both;
}

/// Whether the document has everything in an update from a client that may not write.
fn is_known(doc: &YjsDoc, update: &[u8]) -> Result<bool, ApplyError> {
    // Decoding a long update takes seconds.
    if doc.version().is_empty() { Ok(update == NOTHING) } else { doc.has(update) }
}

#[cfg(test)]
mod tests;
