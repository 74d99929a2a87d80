//! Yjs clients with the Hocuspocus provider; each connection may be about many documents.
//!
//! The messages are those of y-websocket (`yjs.rs`), prefixed with the document's name. The client first shows an access token,
//! and it is told when its changes are on disk. It can also exchange [`stateless`] messages with the app's backend.

mod admissions;
mod stateless;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::codec::{DecodeError, Reader, Writer};
use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use crdt::yjs::Hocuspocus;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::conn::{End, Incoming, Pipe};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::net::admission::Admission;
use sync_daemon_engine::net::budget::Permit;
use sync_daemon_engine::wire::{Code, Refusal, Wire};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval};
use tokio_tungstenite::WebSocketStream;

use super::hub::{Backlog, Hub, Member};
use super::strays::{Greeting, Library};
use super::yjs::{self, Rooms, Source, Way};
use super::{every, log_refusal};
pub(crate) use admissions::Login;
use admissions::{Admissions, Checked, Frame};
use stateless::STATELESS;

/// The name of the library, for the log.
const CLIENT: &str = "Hocuspocus";
/// The type of an answer to a token.
const AUTH: u8 = 2;
const PONG: &[u8] = &[10];
/// The start of a message that asks for a document's content.
const ASK: &[u8] = &[0, 0];
/// Answers to a token.
const DENIED: u8 = 1;
const ADMITTED: u8 = 2;
const READ_WRITE: &str = "read-write";

/// How often the token of a silent client is checked for expiry.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// How many messages about a document may queue before the connection has to wait.
const MAX_WAITING: usize = 16;
/// How many bytes may queue over all documents of a connection; a larger message waits alone.
const MAX_WAITING_BYTES: usize = 1 << 20;
/// How long a connection may have no document open: it takes up a slot, which a client without a token should not keep.
const UNUSED: Duration = Duration::from_secs(60);
/// A longer name than this makes a message invalid; up to here, only the document is refused.
const MAX_ANSWERED_NAME: usize = 64 << 10;
/// How many documents a connection may have open.
const MAX_OPEN: usize = 16_384;

/// Serves a connection until either side ends it.
pub(crate) async fn serve(
    ws: WebSocketStream<Pipe>,
    wire: Arc<Wire>,
    documents: Documents,
    rooms: Arc<Rooms>,
    hub: Arc<Hub>,
    login: Login,
    admission: Admission,
) {
    let mut incoming = Incoming::new(ws);
    let way = Way { wire, turn: Arc::default(), name: Vec::new(), granted: None };
    let mut client = Client {
        way,
        admissions: Admissions::new(login, documents.clone()),
        documents,
        rooms,
        hub,
        backlog: Backlog::default(),
        sends_tokens: false,
        admission,
        open: SortedMap::new(),
        room: Arc::new(Semaphore::new(MAX_WAITING_BYTES)),
        talks: JoinSet::new(),
    };
    let mut greeting = Greeting::of(Library::Hocuspocus);
    let end = client.talk(&mut incoming, &mut greeting).await;
    greeting.explain(&client.way.wire).await;
    client.open.clear(); // ends the talks
    super::close(incoming, CLIENT, end).await;
    while client.talks.join_next().await.is_some() {}
}

struct Client {
    way: Way,
    documents: Documents,
    rooms: Arc<Rooms>,
    hub: Arc<Hub>,
    /// Room for the stateless messages that wait for the client.
    backlog: Backlog,
    admissions: Admissions,
    /// Whether the client has sent a token, which may have been empty.
    sends_tokens: bool,
    admission: Admission,
    /// The client's open documents, by the names that it uses for them.
    open: SortedMap<Vec<u8>, Open>,
    /// Room for queued messages.
    room: Arc<Semaphore>,
    /// For each document: its name, how the exchange ended, and whether that ends the connection.
    talks: JoinSet<(Vec<u8>, End, bool)>,
}

/// An open document.
struct Open {
    messages: mpsc::Sender<Waiting>,
    granted: watch::Sender<Granted>,
}

/// A message, with the room that it takes until the next one is taken.
type Waiting = (Bytes, Room);

/// Room in the connection's queue, and in the memory for long messages of all connections.
type Room = (OwnedSemaphorePermit, Permit);

/// The client's messages about one document.
struct About {
    messages: mpsc::Receiver<Waiting>,
    /// The room of the message in progress.
    room: Option<Room>,
    granted: watch::Receiver<Granted>,
    /// One timer serves all calls of `next`, which is called again after each message to the client.
    look: Interval,
    stateless: stateless::Sender,
}

impl About {
    fn check_token(&self) -> Result<(), End> {
        let granted = self.granted.borrow();
        if granted.has_expired() { Err(Err(Refusal::expired(&granted))) } else { Ok(()) }
    }
}

impl Source for About {
    async fn next(&mut self) -> Result<Option<Bytes>, End> {
        // The caller may cancel this call at any time, and a message may arrive after the token was revoked.
        self.check_token()?;
        self.stateless.flush().await;
        self.room = None;
        let next = tokio::select! {
            biased;
            message = self.messages.recv() => Some(message),
            _ = self.look.tick() => None,
        };
        self.check_token()?;
        match next {
            // It is sent by the next call, which comes after the edits before it were applied.
            Some(Some((message, room))) if message.starts_with(&[STATELESS]) => {
                self.room = Some(room);
                let subject = self.granted.borrow().subject().cloned();
                self.stateless.take(message, subject.as_ref());
                Ok(None)
            }
            Some(Some((message, room))) => {
                self.room = Some(room);
                Ok(Some(message))
            }
            Some(None) => Err(Ok("the client closed the document".to_owned())),
            None => Ok(None),
        }
    }

    fn mark_processed(&mut self) {
        self.room = None;
    }

    fn may_write(&self, _: &Wire, doc: &DocId) -> bool {
        self.granted.borrow().writes(doc)
    }

    fn may_relay(&self, _: &Wire) -> bool {
        self.granted.borrow().access().daemon
    }

    fn subject(&self, _: &Wire) -> Option<Arc<str>> {
        self.granted.borrow().subject().cloned()
    }
}

impl Client {
    async fn talk(&mut self, incoming: &mut Incoming, greeting: &mut Greeting) -> End {
        let mut used = Instant::now();
        loop {
            if !self.open.is_empty() {
                used = Instant::now();
            } else if used.elapsed() > UNUSED {
                return Ok("the client has no document open".to_owned());
            }
            tokio::select! {
                frame = incoming.next_message(), if self.admissions.has_room() => match frame {
                    Ok(Some(frame)) if frame == PONG => {}
                    Ok(Some(frame)) => {
                        greeting.check(&frame)?;
                        self.hear((frame, incoming.take_permit())).await?;
                    }
                    Ok(None) => self.admissions.check_refusals()?,
                    Err(end) => {
                        // Edits may wait behind a token.
                        while self.admissions.is_checking() {
                            let checked = self.admissions.next(true).await?;
                            self.conclude(checked).await?;
                        }
                        return end;
                    }
                },
                checked = self.admissions.next(!self.open.is_empty()) => self.conclude(checked?).await?,
                Some(Ok((name, end, ends_all))) = self.talks.join_next() => {
                    // The client may have opened the document again meanwhile.
                    if self.open.get(&name).is_none_or(|open| !open.messages.is_closed()) {
                        continue;
                    }
                    self.open.remove(&name);
                    match end {
                        // The provider then reconnects.
                        Err(why) if ends_all => return Err(why),
                        Err(why) => self.deny(&name, &why).await,
                        Ok(_) => {}
                    }
                }
            }
        }
    }

    /// The way to the client for messages about a document.
    fn way_to(&self, name: &[u8]) -> Way {
        let mut front = Writer::new();
        front.bytes(name);
        Way { name: front.into_body(), ..self.way.clone() }
    }

    /// Refuses one document. The provider reports that as `authenticationFailed`, and its other documents continue.
    async fn deny(&self, name: &[u8], refusal: &Refusal) {
        log_refusal(CLIENT, refusal);
        self.way_to(name).send(&says(DENIED, refusal.reason())).await;
    }

    async fn hear(&mut self, (frame, permit): Frame) -> Result<(), Refusal> {
        let (name, said) = Hocuspocus::read(&frame).map_err(|error| Code::Invalid.because(error))?;
        if name.len() > MAX_ANSWERED_NAME {
            return Err(Code::Invalid.because("the document name is too long"));
        }
        // Older providers without a token skip the authentication.
        let needs_no_token =
            self.admissions.may_need_no_token(self.sends_tokens) && !self.open.contains_key(name);
        match said {
            _ if self.admissions.is_pending(name) => self.admissions.hold(name, (frame.clone(), permit)),
            Hocuspocus::Token(token) => {
                self.sends_tokens = true;
                self.admissions.start(name, token);
            }
            Hocuspocus::Close => {
                self.open.remove(name);
                self.admissions.forget(name);
            }
            Hocuspocus::Messages(messages) if needs_no_token && messages.starts_with(ASK) => {
                self.admissions.start(name, &[]);
                self.admissions.hold(name, (frame.clone(), permit));
            }
            Hocuspocus::Messages(messages) => self.queue(name, (frame.slice_ref(messages), permit)).await,
            Hocuspocus::Stateless if self.open.contains_key(name) => {
                let message = without_name(&frame).map_err(|error| Code::Invalid.because(error))?;
                self.queue(name, (frame.slice_ref(message), permit)).await;
            }
            Hocuspocus::Stateless => self.admissions.hold_early(name, (frame.clone(), permit)),
            _ => {}
        }
        Ok(())
    }

    /// Passes a message to the exchange about its document, if that is open.
    async fn queue(&self, name: &[u8], (message, permit): Frame) {
        let Some(open) = self.open.get(name) else { return };
        let bytes = message.len().min(MAX_WAITING_BYTES) as u32;
        if let Ok(room) = Arc::clone(&self.room).acquire_many_owned(bytes).await {
            let _ = open.messages.send((message, (room, permit))).await; // an ended exchange reports the reason itself
        }
    }

    /// Answers a token, and handles the messages that have waited for that.
    async fn conclude(&mut self, Checked { name, outcome, mut held }: Checked) -> Result<(), Refusal> {
        let outcome = outcome.and_then(|admitted| {
            if self.open.len() >= MAX_OPEN && !self.open.contains_key(&name) {
                return Err(Code::OverLimit
                    .because(format!("a connection can have at most {MAX_OPEN} documents open")));
            }
            Ok(admitted)
        });
        match outcome {
            Ok((doc, granted)) => self.admit(name.clone(), doc, granted).await,
            Err(refusal) if refusal.code() == Code::Stopping => return Err(refusal),
            // The provider would not ask again after a denial. It does when the connection has been closed.
            Err(refusal) if refusal.code() == Code::Retry => {}
            Err(refusal) => {
                // The latest token counts, also if an earlier one has opened the document.
                self.open.remove(&name);
                self.deny(&name, &refusal).await;
            }
        }
        if !self.open.contains_key(&name) {
            let is_token =
                |(frame, _): &Frame| matches!(Hocuspocus::read(frame), Ok((_, Hocuspocus::Token(_))));
            held.drain(..held.iter().position(is_token).unwrap_or(held.len()));
        }
        for frame in held {
            self.hear(frame).await?;
        }
        Ok(())
    }

    /// Opens a document, or gives an open one the permissions of a new token.
    async fn admit(&mut self, name: Vec<u8>, doc: DocId, granted: Granted) {
        let way = self.way_to(&name);
        self.way.wire.meter().set_subject(granted.subject());
        self.way.wire.add_token(&granted);
        if self.way.wire.mark_identified() {
            self.way.wire.wait_for_admission(&self.admission).await;
        }
        let may_write = granted.writes(&doc) && self.documents.check_writable(&doc).is_ok();
        let may = if may_write { READ_WRITE } else { "readonly" };
        if let Some(open) = self.open.get(&name).filter(|open| !open.messages.is_closed()) {
            open.granted.send_replace(granted);
            way.send(&says(ADMITTED, may)).await;
            return;
        }
        let ((sender, messages), (grants, granted)) = (mpsc::channel(MAX_WAITING), watch::channel(granted));
        // The client joins first, so that it gets whatever a backend sends once it has been told.
        let (member, inbox) = Member::hocuspocus(granted.clone(), &self.backlog);
        let membership = self.hub.join(&doc, member);
        way.send(&says(ADMITTED, may)).await;
        self.open.insert(name.clone(), Open { messages: sender, granted: grants });
        let (documents, rooms) = (self.documents.clone(), Arc::clone(&self.rooms));
        let way = Way { granted: Some(granted.clone()), ..way };
        let allowance = way.wire.allowance(documents.quotas());
        let stateless = stateless::Sender::new(Arc::clone(&self.hub), membership, allowance);
        let mut about = About { messages, room: None, granted, look: every(LOOK_EVERY), stateless };
        let delivering = stateless::deliver(inbox, way.clone());
        self.talks.spawn(async move {
            let end = tokio::select! {
                biased;
                end = yjs::converse(&mut about, way, &documents, &rooms, &doc) => end,
                never = delivering => match never {},
            };
            // The token is no longer valid, or the peer is stopping, which not all of its lanes have done yet.
            let goes_on = documents.version(&doc).await.is_ok();
            let ends_all = !goes_on || about.granted.borrow().has_expired();
            (name, end, ends_all)
        });
    }
}

/// What follows the name of the document in a frame.
fn without_name(frame: &[u8]) -> Result<&[u8], DecodeError> {
    let mut reader = Reader::new(frame, &[]);
    reader.bytes()?;
    reader.raw(reader.remaining())
}

/// The message that the edits to an open document are refused for a reason, or that they are accepted again.
pub(super) fn write_permission(refusal: Option<&str>) -> Vec<u8> {
    refusal.map_or_else(|| says(ADMITTED, READ_WRITE), |reason| says(DENIED, reason))
}

/// An answer to a token, or the reason why a document was closed.
fn says(what: u8, text: &str) -> Vec<u8> {
    let mut answer = Writer::new();
    answer.raw(&[AUTH, what]);
    answer.str(text);
    answer.into_body()
}
