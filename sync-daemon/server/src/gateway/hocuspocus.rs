//! Yjs clients with the Hocuspocus provider; each connection may be about many documents.
//!
//! The messages are those of y-websocket (`yjs.rs`), prefixed with the document's name. The client first shows an access token,
//! and it is told when its changes are on disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::codec::Writer;
use crdt::sync::DocId;
use crdt::yjs::Hocuspocus;
use hyper::{HeaderMap, header};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::conn::{End, Incoming, Pipe};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::net::admission::Admission;
use sync_daemon_engine::net::budget::Permit;
use sync_daemon_engine::wire::{Code, Refusal, Wire};
use sync_daemon_services::auth::{Action, Authenticator, Denied, Question};
use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval};
use tokio_tungstenite::WebSocketStream;

use super::strays::{Greeting, Library};
use super::yjs::{self, Rooms, Source, Way};
use super::{admit, every, log_refusal};
use crate::caller::Caller;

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
/// The longest name that a client may use for a document: the document's, a zero byte, and what follows it.
const MAX_NAME: usize = 2 * DocId::MAX_BYTES;
/// A longer name than this makes a message invalid; up to here, only the document is refused.
const MAX_ANSWERED_NAME: usize = 64 << 10;
/// How many documents a connection may have open.
const MAX_OPEN: usize = 16_384;

/// Checks the tokens that a client shows after its upgrade request.
pub(crate) struct Login {
    authenticator: Authenticator,
    /// The cookies and the origin of that request, if the app's backend decides.
    headers: HeaderMap,
    caller: Caller,
}

impl Login {
    pub(crate) fn new(authenticator: &Authenticator, headers: &HeaderMap, caller: Caller) -> Self {
        Login {
            authenticator: authenticator.clone(),
            headers: authenticator.relevant_headers(headers),
            caller,
        }
    }

    pub(crate) fn is_required(&self) -> bool {
        self.authenticator.is_required()
    }

    fn has_cookies(&self) -> bool {
        self.headers.contains_key(header::COOKIE)
    }

    async fn check(&self, token: &[u8], room: Option<&str>) -> Result<Granted, Denied> {
        let token = String::from_utf8_lossy(token);
        let open = |room| Question::about(&format!("{}{room}", admit::PREFIX), Action::Open);
        self.authenticator.check(Some(&token), &self.headers, &room.map_or(Question::Identify, open)).await
    }
}

/// Serves a connection until either side ends it.
pub(crate) async fn serve<R>(
    ws: WebSocketStream<Pipe<R>>,
    wire: Arc<Wire>,
    documents: Documents,
    rooms: Arc<Rooms>,
    login: Login,
    admission: Admission,
) where
    R: AsyncRead + Send + Unpin,
{
    let mut incoming = Incoming::new(ws);
    let way = Way { wire, turn: Arc::default(), name: Vec::new(), granted: None };
    let mut client = Client {
        way,
        documents,
        rooms,
        login,
        sends_tokens: false,
        admission,
        open: BTreeMap::new(),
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
    login: Login,
    /// Whether the client has sent a token, which may have been empty.
    sends_tokens: bool,
    admission: Admission,
    /// The client's open documents, by the names that it uses for them.
    open: BTreeMap<Vec<u8>, Open>,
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
}

impl About {
    fn check_token(&self) -> Result<(), End> {
        if self.granted.borrow().has_expired() { Err(Err(Refusal::expired())) } else { Ok(()) }
    }
}

impl Source for About {
    async fn next(&mut self) -> Result<Option<Bytes>, End> {
        // The caller may cancel this call at any time, and a message may arrive after the token was revoked.
        self.check_token()?;
        self.room = None;
        let next = tokio::select! {
            biased;
            message = self.messages.recv() => Some(message),
            _ = self.look.tick() => None,
        };
        self.check_token()?;
        match next {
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
    async fn talk<R: AsyncRead + Send + Unpin>(
        &mut self,
        incoming: &mut Incoming<R>,
        greeting: &mut Greeting,
    ) -> End {
        let mut used = Instant::now();
        loop {
            if !self.open.is_empty() {
                used = Instant::now();
            } else if used.elapsed() > UNUSED {
                return Ok("the client has no document open".to_owned());
            }
            tokio::select! {
                frame = incoming.next() => match frame {
                    Ok(Some(frame)) if frame == PONG => {}
                    Ok(Some(frame)) => {
                        greeting.check(&frame)?;
                        self.hear(&frame, incoming.take_permit()).await?;
                    }
                    Ok(None) => {}
                    Err(end) => return end,
                },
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

    async fn hear(&mut self, frame: &Bytes, permit: Permit) -> Result<(), Refusal> {
        let (name, said) = Hocuspocus::read(frame).map_err(|error| Code::Invalid.because(error))?;
        if name.len() > MAX_ANSWERED_NAME {
            return Err(Code::Invalid.because("the document name is too long"));
        }
        match said {
            Hocuspocus::Token(token) => {
                self.sends_tokens = true;
                self.admit(name.to_vec(), token).await?;
            }
            Hocuspocus::Close => drop(self.open.remove(name)),
            Hocuspocus::Messages(messages) => {
                // Older providers without a token skip the authentication.
                let needs_no_token =
                    !self.login.is_required() || self.login.has_cookies() && !self.sends_tokens;
                if needs_no_token && messages.starts_with(ASK) && !self.open.contains_key(name) {
                    self.admit(name.to_vec(), &[]).await?;
                }
                if let Some(open) = self.open.get(name) {
                    let bytes = messages.len().min(MAX_WAITING_BYTES) as u32;
                    if let Ok(room) = Arc::clone(&self.room).acquire_many_owned(bytes).await {
                        let waiting = (frame.slice_ref(messages), (room, permit));
                        let _ = open.messages.send(waiting).await; // an ended exchange reports the reason itself
                    }
                }
            }
            _ => {} // for server-side extensions, which do not exist here
        }
        Ok(())
    }

    /// Opens a document for a client that shows a token, if the token allows it.
    async fn admit(&mut self, name: Vec<u8>, token: &[u8]) -> Result<(), Refusal> {
        let way = self.way_to(&name);
        let (doc, granted) = match self.check(&name, token).await {
            Ok(admitted) => admitted,
            Err(refusal) if matches!(refusal.code(), Code::Stopping | Code::Retry) => return Err(refusal),
            Err(refusal) => {
                self.deny(&name, &refusal).await;
                return Ok(());
            }
        };
        self.way.wire.meter().set_subject(granted.subject());
        self.way.wire.add_token(&granted);
        if self.way.wire.mark_identified() {
            self.way.wire.wait_for_admission(&self.admission).await;
        }
        let may = if granted.writes(&doc) { READ_WRITE } else { "readonly" };
        way.send(&says(ADMITTED, may)).await;
        if let Some(open) = self.open.get(&name).filter(|open| !open.messages.is_closed()) {
            open.granted.send_replace(granted);
            return Ok(());
        }
        let ((sender, messages), (grants, granted)) = (mpsc::channel(MAX_WAITING), watch::channel(granted));
        self.open.insert(name.clone(), Open { messages: sender, granted: grants });
        let (documents, rooms) = (self.documents.clone(), Arc::clone(&self.rooms));
        let way = Way { granted: Some(granted.clone()), ..way };
        let mut about = About { messages, room: None, granted, look: every(LOOK_EVERY) };
        self.talks.spawn(async move {
            let end = yjs::converse(&mut about, way, &documents, &rooms, &doc).await;
            // The token is no longer valid, or the peer is stopping, which not all of its lanes have done yet.
            let goes_on = documents.version(&doc).await.is_ok();
            let ends_all = !goes_on || about.granted.borrow().has_expired();
            (name, end, ends_all)
        });
        Ok(())
    }

    async fn check(&self, name: &[u8], token: &[u8]) -> Result<(DocId, Granted), Refusal> {
        // After a zero byte, clients may number several sessions on one document.
        let room = name.split(|byte| *byte == 0).next().and_then(|room| std::str::from_utf8(room).ok());
        let granted = self
            .login
            .check(token, room)
            .await
            .inspect_err(|denied| self.login.caller.refused_token(denied))?;
        let room = room.ok_or_else(|| Code::Invalid.because("the room name is not UTF-8"))?;
        let documents = self.documents.clone();
        let doc = admit::room(&documents, &self.login.caller, granted.access(), room).await?;
        if name.len() > MAX_NAME {
            return Err(Code::Invalid.because("the session id after the room name is too long"));
        } else if self.open.len() >= MAX_OPEN && !self.open.contains_key(name) {
            let reason = format!("a connection can have at most {MAX_OPEN} documents open");
            return Err(Code::OverLimit.because(reason));
        }
        Ok((doc, admit::permissions(&documents, granted)))
    }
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
