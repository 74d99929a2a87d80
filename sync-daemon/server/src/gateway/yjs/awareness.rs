//! Awareness: what clients say about themselves, such as names and cursor positions.
//!
//! Each client is present in the document like a peer, under the replica id that it writes as. So the latest state wins at all
//! daemons, and ends when the client does not renew it. The state of all clients is read as often as presence is sent to peers,
//! and changes are encoded once for all clients that are up to date. A client that falls behind later gets everything it missed.

use std::cmp::Reverse;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{Authors, DocId, Document, MAX_PRESENCE_BYTES, Millis, PRESENCE_INTERVAL};
use crdt::yjs::{Awareness, Message};
use crdt::{ReplicaId, Span};
use serde::Serialize;
use serde::de::IgnoredAny;
use sync_daemon_engine::authors::{Identity, may_show_as, report_refusal};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::gateway::{Shown, show};

/// For how many clients a connection may speak; apps also pass on what they hear from others.
const MAX_CLIENTS: usize = 8;
/// The largest state of one client, in bytes of JSON; the rest of a presence value is for the message around it.
const MAX_STATE: usize = MAX_PRESENCE_BYTES - (1 << 10);
/// How long a departed client is remembered; a connection that received nothing for that long is gone itself.
const KEPT: Duration = Duration::from_secs(60);
/// How many encoded changes are kept, each for all clients at the same turn.
const MAX_MADE: usize = 8;

/// The awareness states of a document's clients.
#[derive(Debug, Default)]
pub(super) struct Board {
    said: Mutex<Said>,
    /// The number of changes so far.
    turn: watch::Sender<u64>,
    /// Signals that somebody's presence in the document has changed.
    pub(super) stirred: Notify,
}

#[derive(Debug, Default)]
struct Said {
    clients: SortedMap<u64, Word>,
    /// The changes since each earlier turn, as requested during this one.
    made: SortedMap<u64, News>,
}

/// A client's last state.
#[derive(Debug)]
struct Word {
    said: Awareness,
    turn: u64,
    at: Instant,
}

#[derive(Clone, Debug)]
struct News {
    message: Arc<[u8]>,
    /// The client, if the message is about a single one that is present.
    only: Option<u64>,
}

impl Board {
    fn said(&self) -> MutexGuard<'_, Said> {
        self.said.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the states of everyone in the document, each with the replica whose presence has it.
    fn read(&self, all: &[(ReplicaId, Awareness)]) {
        let mut here = SortedMap::new();
        for (_, said) in all {
            let known = here.entry(said.client).or_insert(said);
            if known.clock < said.clock {
                *known = said;
            }
        }
        let (mut said, turn, at) = (self.said(), *self.turn.borrow() + 1, Instant::now());
        let clients = &mut said.clients;
        clients.retain(|_, word| word.said.state.is_some() || at - word.at < KEPT);
        let mut is_new = false;
        for (client, word) in &mut *clients {
            if word.said.state.is_some() && !here.contains_key(client) {
                (word.said.state, word.turn, word.at, is_new) = (None, turn, at, true);
            }
        }
        for (client, said) in here {
            if clients.get(&client).is_none_or(|word| word.said != *said) && is_readable(said) {
                clients.insert(client, Word { said: said.clone(), turn, at });
                is_new = true;
            }
        }
        if is_new {
            said.made.clear();
            self.turn.send_replace(turn);
        }
    }

    /// The changes since a turn, and the current turn.
    fn since(&self, turn: u64) -> (News, u64) {
        let (mut said, now) = (self.said(), *self.turn.borrow());
        let Said { clients, made } = &mut *said;
        if made.len() >= MAX_MADE {
            made.clear();
        }
        let news = made.entry(turn).or_insert_with(|| {
            let new = clients.values().filter(|word| word.turn > turn).map(|word| word.said.clone());
            let new: Vec<Awareness> = new.collect();
            let only = if let [one] = &*new { one.state.as_ref().map(|_| one.client) } else { None };
            News { message: Message::Awareness(new).to_bytes().into(), only }
        });
        (news.clone(), now)
    }

    /// Whether a state is no echo. Apps also send the end of a state that they have not heard of for long.
    fn is_original(&self, said: &Awareness) -> bool {
        self.said()
            .clients
            .get(&said.client)
            .map_or(said.state.is_some(), |word| word.said.clock < said.clock)
    }

    /// Removes the states that all others already know or that are out of date: apps send back what they hear from others.
    fn retain_new(&self, all: &mut SortedMap<u64, Awareness>) {
        let clients = &self.said().clients;
        all.retain(|client, said| {
            clients.get(client).is_none_or(|word| match (&word.said.state, &said.state) {
                (Some(_), None) => word.said.clock <= said.clock,
                (Some(_), Some(_)) | (None, None) => word.said.clock < said.clock,
                (None, Some(_)) => true,
            })
        });
    }
}

/// Reads the states as long as anyone listens.
pub(super) async fn follow(board: Arc<Board>, documents: Documents, doc: DocId) {
    let mut reported = SortedSet::new();
    loop {
        let Ok(all) = documents.presence(&doc).await else { return };
        let mut all: Vec<_> =
            all.iter().flat_map(|(from, value)| states(value).map(|said| (*from, said))).collect();
        // The presence of a native app may have the state of any client id.
        let borrowed =
            all.iter().map(|(from, said)| (*from, said.replica())).filter(|(from, shown)| from != shown);
        let mut forged: SortedSet<_> = borrowed.collect();
        if !forged.is_empty() {
            let id = doc.clone();
            let check = move |driver: &mut Driver, _| {
                forged.retain(|(from, shown)| !may_show_as(&driver.node, &id, *from, *shown));
                for (from, shown) in forged.difference(&reported) {
                    let subject = driver.node.present_subject(&id, *from).map(|subject| &**subject);
                    report_refusal(&driver.metrics, &id, *shown, subject);
                }
                forged
            };
            let Ok(checked) = documents.with_doc(&doc, check).await else { return };
            all.retain(|(from, said)| !checked.contains(&(*from, said.replica())));
            forged = checked;
        }
        reported = forged;
        board.read(&all);
        tokio::time::sleep(Duration::from_millis(PRESENCE_INTERVAL)).await;
        board.stirred.notified().await;
    }
}

/// The state of a client, as a backend gets it.
#[derive(Debug, Serialize)]
pub(crate) struct Present {
    yjs_client: u64,
    subject: Option<String>,
    /// Null if it is nested too deeply, or has half of a surrogate pair.
    state: serde_json::Value,
}

/// The states that the clients of a document see, in the order of their ids.
pub(super) async fn list(documents: &Documents, doc: &DocId) -> Result<Vec<Present>, PeerError> {
    let id = doc.clone();
    let read = move |driver: &mut Driver, _| {
        let mut all = Vec::new();
        for (from, value) in driver.node.presence(&id) {
            let subject = driver.node.present_subject(&id, from).map(ToString::to_string);
            let is_genuine = |said: &Awareness| {
                said.replica() == from || may_show_as(&driver.node, &id, from, said.replica())
            };
            all.extend(states(&value).filter(is_genuine).map(|said| (said, subject.clone())));
        }
        all
    };
    // The document says whose an id is, so it has to be in memory, unless nobody is there.
    if documents.presence(doc).await?.is_empty() {
        return Ok(Vec::new());
    }
    let mut all = documents.with_doc(doc, read).await?;
    all.retain(|(said, _)| is_readable(said));
    all.sort_by_key(|(said, _)| (said.client, Reverse(said.clock)));
    all.dedup_by_key(|(said, _)| said.client);
    let describe = |(said, subject): (Awareness, _)| {
        let state = said.state.and_then(|state| serde_json::from_str(&state).ok()).unwrap_or_default();
        Present { yjs_client: said.client, subject, state }
    };
    Ok(all.into_iter().map(describe).collect())
}

/// The states in a presence; none if it is not a Yjs message.
fn states(presence: &[u8]) -> impl Iterator<Item = Awareness> {
    let of = |message| if let Message::Awareness(all) = message { all } else { Vec::new() };
    Message::read(presence).unwrap_or_default().into_iter().flat_map(of).filter(|said| said.state.is_some())
}

/// The seat of a connection, through which its clients send and receive states.
pub(super) struct Seat {
    board: Arc<Board>,
    turn: watch::Receiver<u64>,
    /// The turn up to which it has received everything.
    told: u64,
    /// What it has sent since others were last told: the latest state of each client.
    heard: SortedMap<u64, Awareness>,
    /// The clients it speaks for, with the final state of each.
    ends: SortedMap<u64, Awareness>,
    /// The first of them, which is the app itself. It may only be passing on the others.
    own: Option<u64>,
    /// The id in the first message with a single state, even if that state was not passed on.
    introduced: Option<ReplicaId>,
    /// The app's own state, while its id is that of another subject who may have gone.
    postponed: Option<Awareness>,
}

impl Seat {
    pub(super) fn at(board: &Arc<Board>) -> Self {
        let turn = board.turn.subscribe();
        Seat {
            board: Arc::clone(board),
            turn,
            told: 0,
            heard: SortedMap::new(),
            ends: SortedMap::new(),
            own: None,
            introduced: None,
            postponed: None,
        }
    }

    /// Whether the app has shown which client id it uses.
    pub(super) fn has_shown_id(&self) -> bool {
        self.own.is_some()
    }

    /// The id with which the app has introduced itself.
    pub(super) fn introduced(&self) -> Option<ReplicaId> {
        self.introduced
    }

    /// Whether [`pass_on`](Self::pass_on) should be called again after a moment.
    pub(super) fn has_postponed(&self) -> bool {
        self.postponed.is_some()
    }

    /// The next message with changes. Cancel safe.
    pub(super) async fn next(&mut self) -> Arc<[u8]> {
        loop {
            if self.turn.wait_for(|turn| *turn > self.told).await.is_err() {
                return std::future::pending().await;
            }
            let (news, turn) = self.board.since(self.told);
            self.told = turn;
            if news.only.is_none_or(|client| !self.ends.contains_key(&client)) {
                return news.message;
            }
        }
    }

    /// Sends everything again.
    pub(super) fn tell_all(&mut self) {
        self.told = 0;
    }

    /// Takes states from the connection.
    pub(super) fn hear(&mut self, all: Vec<Awareness>) {
        if let [only @ Awareness { state: Some(_), .. }] = &*all {
            self.introduced.get_or_insert(only.replica());
        }
        for said in all {
            if self.heard.get(&said.client).is_none_or(|before| clock(before) < clock(&said)) {
                self.heard.insert(said.client, said);
            }
        }
    }

    /// Passes the new states on to others. Returns the final states of clients that others consider gone: one that is still there
    /// answers with a higher clock.
    pub(super) async fn pass_on(
        &mut self,
        documents: &Documents,
        doc: &DocId,
        identity: Identity,
    ) -> Vec<Awareness> {
        let (mut all, mut room) = (std::mem::take(&mut self.heard), MAX_CLIENTS - self.ends.len());
        if let Some(said) = self.postponed.take() {
            all.entry(said.client).or_insert(said);
        }
        self.board.retain_new(&mut all);
        all.retain(|client, said| {
            let bytes = said.state.as_ref().map_or(0, String::len);
            if bytes > MAX_STATE {
                warn_throttled!(%doc, bytes, limit = MAX_STATE, "dropped an awareness state that is too large");
                return false;
            }
            let is_one_more = said.state.is_some() && !self.ends.contains_key(client);
            let fits = !is_one_more || room > 0;
            room -= usize::from(is_one_more && fits);
            if !fits {
                warn_throttled!(%doc, limit = MAX_CLIENTS, "dropped an awareness state: too many clients on one connection");
            }
            fits && is_readable(said)
        });
        let mut late = Vec::new();
        let own = self.own.or_else(|| all.keys().next().copied().filter(|_| all.len() == 1));
        for (said, known) in all.values().zip(self.show(documents, doc, &all, own, identity).await) {
            let known = match known {
                Showing::Known(clock) => clock,
                Showing::Undecided => {
                    self.postponed = Some(said.clone());
                    continue;
                }
                Showing::Refused => continue,
            };
            let end = Awareness { clock: known / 2, state: None, client: said.client };
            if known == clock(said) && said.state.is_some() {
                self.ends.insert(said.client, end);
                self.own = own;
            } else if known > clock(said) && known == clock(&end) {
                late.push(end);
            } else if known < clock(said) && said.state.is_some() {
                warn_throttled!(%doc, "dropped an awareness state: the memory for all states is full");
            }
        }
        late
    }

    /// Publishes states, and reserves the id `own` for the client's subject.
    async fn show(
        &self,
        documents: &Documents,
        doc: &DocId,
        all: &SortedMap<u64, Awareness>,
        own: Option<u64>,
        identity: Identity,
    ) -> Vec<Showing> {
        if all.is_empty() {
            return Vec::new();
        }
        // The document says whose an id is, so it is loaded for those that this connection has not used yet.
        let needs_doc = !identity.may_relay && all.keys().any(|client| !self.ends.contains_key(client));
        let states: Vec<_> = all.values().map(|said| (shown(said), Some(said.client) == own)).collect();
        let (id, subject) = (doc.clone(), identity.subject.clone());
        let show = move |driver: &mut Driver, now| -> Vec<Showing> {
            states
                .into_iter()
                .map(|(shown, is_own)| show_in(driver, now, &id, &identity, shown, is_own))
                .collect()
        };
        let known =
            if needs_doc { documents.with_doc(doc, show).await } else { documents.with(doc, show).await };
        let known = known.unwrap_or_default();
        for (said, _) in all
            .values()
            .zip(&known)
            .filter(|(said, known)| **known == Showing::Refused && self.board.is_original(said))
        {
            report_refusal(documents.metrics(), doc, said.replica(), subject.as_deref());
        }
        known
    }

    /// Ends the presence of the clients of this connection.
    pub(super) async fn leave(&mut self, documents: &Documents, doc: &DocId) {
        show(documents, doc, std::mem::take(&mut self.ends).values().map(shown).collect()).await;
    }
}

/// What has become of a state.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Showing {
    /// The latest known clock of its client.
    Known(u64),
    /// Its id belongs to someone else, who may have gone.
    Undecided,
    /// Its id belongs to someone else.
    Refused,
}

/// Publishes a state if the client may use its id. `is_own` says whether it is that of the app itself.
fn show_in(
    driver: &mut Driver,
    now: Millis,
    doc: &DocId,
    identity: &Identity,
    (replica, clock, value): Shown,
    is_own: bool,
) -> Showing {
    let subject = identity.subject.clone().filter(|_| is_own);
    if identity.sender(&driver.node, doc).is_some_and(|it| !driver.node.may_be_present(doc, replica, &it)) {
        if subject.is_none() || value.is_none() {
            return Showing::Refused;
        }
        driver.inquire(now, doc, [replica]);
        let (sender, nobody) = (driver.node.sender(doc, subject.clone(), false), Authors::default());
        let authors = driver.node.doc(doc).and_then(Document::authors).unwrap_or(&nobody);
        if sender.is_denied(authors, Span { replica, after: 0, to: u64::MAX }) {
            return Showing::Refused;
        } else if !sender.may_take_over(authors, replica) {
            return Showing::Undecided;
        }
    }
    Showing::Known(driver.node.set_presence_as(now, doc, replica, clock, value, subject))
}

/// Whether apps can read it; one that cannot ignores the rest of the message too.
fn is_readable(said: &Awareness) -> bool {
    const GREATEST: u64 = (1 << 53) - 1; // the greatest safe integer in JavaScript
    let is_json = |state| serde_json::from_str::<IgnoredAny>(state).is_ok();
    said.client.max(said.clock) <= GREATEST && said.state.as_deref().is_none_or(is_json)
}

/// The clock as presence has it. In Yjs, of two states with the same clock, the final one is later.
fn clock(said: &Awareness) -> u64 {
    said.clock.saturating_mul(2).saturating_add(said.state.is_none().into())
}

/// The presence of a client, as others see it.
fn shown(said: &Awareness) -> Shown {
    let value = said.state.is_some().then(|| Message::Awareness(vec![said.clone()]).to_bytes());
    (said.replica(), clock(said), value)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn here(client: u64, clock: u64, state: &str) -> (ReplicaId, Awareness) {
        let said = Awareness { client, clock, state: Some(state.to_owned()) };
        (said.replica(), said)
    }

    /// What a connection receives next: for each client the clock, and whether it is present.
    fn told(seat: &mut Seat) -> Vec<(u64, u64, bool)> {
        let message = seat.next().now_or_never().unwrap_or_default();
        let messages = Message::read(&message).unwrap();
        let [Message::Awareness(all)] = &*messages else { return Vec::new() };
        all.iter().map(|said| (said.client, said.clock, said.state.is_some())).collect()
    }

    #[test]
    fn a_slow_reader_gets_each_latest_awareness_state_once() {
        let board = Arc::<Board>::default();
        let (mut quick, mut slow) = (Seat::at(&board), Seat::at(&board));
        board.read(&[here(2, 1, "{}")]);
        assert_eq!(told(&mut quick), [(2, 1, true)]);
        for clock in 1..100 {
            board.read(&[here(1, clock, "{}"), here(2, 1, "{}")]);
            assert_eq!(told(&mut quick), [(1, clock, true)]);
        }
        assert_eq!(told(&mut slow), [(1, 99, true), (2, 1, true)]);
        // One client leaves; another one sends what no app could read.
        board.read(&[here(2, 1, "{}"), here(3, 1, "{"), here(4, 1 << 53, "{}")]);
        assert_eq!([told(&mut quick), told(&mut slow)], [[(1, 99, false)], [(1, 99, false)]]);
        assert_eq!(told(&mut slow), []);
        slow.tell_all();
        assert_eq!(told(&mut slow), [(1, 99, false), (2, 1, true)]);
    }
}
