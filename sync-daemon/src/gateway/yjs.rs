//! Yjs clients: the provider y-websocket, with one document per connection, and the messages about a document that all providers
//! share.

mod awareness;
mod rooms;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind, Lent, Millis, Role};
use crdt::yjs::{Message, YjsDoc};
use crdt::{ReplicaId, Replicated, Span, VersionVector};
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, StreamExt};
use tokio::io::AsyncRead;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::{Mutex, oneshot};
use tokio::time::Instant;
use tokio_tungstenite::WebSocketStream;

use super::news::{FOR_ALL, Told};
use super::{AT_ONCE, SEARCH, when};
use crate::conn::{Code, End, Incoming, Pipe, Refusal, Wire};
use crate::driver::Driver;
use crate::lanes::ASIDE_BYTES;
use crate::peer::WeakPeer;
use awareness::Seat;
pub(crate) use rooms::Rooms;

/// How often to send something: clients close a connection that was silent for 30 seconds.
const ALIVE: Duration = Duration::from_secs(12);
/// The approximate size of an update, so that a client of a large document also receives something in that time.
const STEP: u64 = 1 << 18;
/// If a client says that it has changes of more authors than this, and than the document has, only those in the document are
/// remembered. If others bring the rest, the client is sent it, too.
const MAX_AHEAD: usize = 256;
/// An empty update.
const NOTHING: &[u8] = &[0, 0];
/// The Hocuspocus message that says whether an update was accepted.
const SYNC_STATUS: u8 = 8;

/// Serves a y-websocket connection until either side ends it.
pub(crate) async fn serve<R>(
    ws: WebSocketStream<Pipe<R>>,
    wire: Arc<Wire>,
    peer: WeakPeer,
    rooms: Arc<Rooms>,
    doc: DocId,
) where
    R: AsyncRead + Send + Unpin,
{
    let mut incoming = Incoming::new(ws);
    let way = Way { wire, turn: Arc::default(), name: Vec::new() };
    let end = converse(&mut incoming, way, &peer, &rooms, &doc).await;
    super::close(incoming, "y-websocket", end).await;
}

/// Exchanges messages between a client and a document until either side ends it.
pub(super) async fn converse(
    source: &mut impl Source,
    way: Way,
    peer: &WeakPeer,
    rooms: &Arc<Rooms>,
    doc: &DocId,
) -> End {
    let (mut seat, news) = rooms.enter(peer, doc);
    let end = Client { peer, way, doc }.talk(source, &mut seat, news).await;
    rooms.leave(peer, doc, seat).await;
    end
}

/// The source of a client's messages about a document.
pub(super) trait Source: Send {
    /// The next message, or `None` after some seconds without one. Cancel safe.
    fn next(&mut self) -> impl Future<Output = Result<Option<Bytes>, End>> + Send;

    /// The last message was processed, and no longer takes up room.
    fn is_done(&mut self);

    /// Whether the client may write to a document. By default, that depends on the token of its connection.
    fn may_write(&self, wire: &Wire, doc: &DocId) -> bool {
        wire.access().writes(doc)
    }
}

impl<R: AsyncRead + Send + Unpin> Source for Incoming<R> {
    fn next(&mut self) -> impl Future<Output = Result<Option<Bytes>, End>> + Send {
        Incoming::next(self)
    }

    fn is_done(&mut self) {
        self.take_share();
    }
}

/// The way to a client, for messages about one document.
#[derive(Clone)]
pub(super) struct Way {
    pub(super) wire: Arc<Wire>,
    /// Several documents may share a connection; one at a time waits for it.
    pub(super) turn: Arc<Mutex<()>>,
    /// The prefix of each message: the document's name if the connection is about several. Such clients are also told when each
    /// update is saved.
    pub(super) name: Vec<u8>,
}

impl Way {
    pub(super) async fn send(&self, message: &[u8]) -> Result<(), String> {
        self.send_each(&[message]).await
    }

    async fn send_each(&self, messages: &[impl AsRef<[u8]>]) -> Result<(), String> {
        let _turn = self.turn.lock().await;
        self.wire.send_each(&self.name, messages).await
    }

    async fn drain(&self) -> Result<(), String> {
        let _turn = self.turn.lock().await;
        self.wire.drain().await
    }
}

struct Client<'a> {
    peer: &'a WeakPeer,
    way: Way,
    doc: &'a DocId,
}

/// What a connection knows about its client.
#[derive(Default)]
struct Session {
    may_write: bool,
    /// Whether the client wants to hear when its changes are saved.
    is_told: bool,
    /// What the client has, once it has said so.
    has: Option<VersionVector>,
    /// Whether the client waits for an answer to that.
    asks: bool,
    /// Whether the client was asked what it has, and has not answered yet.
    asked: bool,
    /// How many of its questions and updates still need a confirmation that everything is saved; sent once it has said what it
    /// has.
    owed: usize,
    /// Whether other daemons may still provide the document, so that the client is not told yet that it is empty.
    seeks: bool,
    /// Whether they had enough time for that.
    sought: bool,
}

/// A change to a document, as a message for all clients.
#[derive(Debug)]
struct News {
    since: VersionVector,
    until: VersionVector,
    message: Vec<u8>,
}

impl News {
    fn of(doc: &mut AnyDoc, since: &VersionVector) -> Option<Self> {
        let doc = doc.as_yjs_mut()?;
        let until = doc.step(since, STEP);
        let message = Message::Update(doc.update_between(since, &until).into()).to_bytes();
        let is_all = until.covers(doc.version()) && message.len() <= FOR_ALL;
        is_all.then(|| News { since: since.clone(), until, message })
    }
}

/// The client lacks more than this change.
struct Behind;

impl Session {
    /// The message for the client, if it needs one; it then counts as sent.
    fn tell<'a>(&mut self, news: &'a News) -> Result<Option<&'a [u8]>, Behind> {
        let Some(has) = self.has.as_mut().filter(|has| !has.covers(&news.until)) else { return Ok(None) };
        if self.asks || !has.covers(&news.since) {
            return Err(Behind);
        }
        has.merge(&news.until);
        Ok(Some(&news.message))
    }
}

/// A message from the client about the document.
enum Heard {
    Has(VersionVector),
    /// An update, and whether it answers a question.
    Update(Vec<u8>, bool),
}

/// The result of a message exchange between a client and the document.
struct Talk {
    session: Session,
    messages: Vec<Vec<u8>>,
    /// Whether there is more to send.
    more: bool,
    /// For each update whose saving the client wants to hear of: whether it was accepted.
    taken: Vec<bool>,
}

/// Whether updates were accepted, to be sent once they are saved.
type Saving = FuturesOrdered<Pin<Box<dyn Future<Output = Vec<bool>> + Send>>>;

impl Client<'_> {
    async fn talk(
        &self,
        source: &mut impl Source,
        seat: &mut Seat,
        mut news: broadcast::Receiver<Told<News>>,
    ) -> End {
        let is_told = !self.way.name.is_empty();
        let (mut session, mut heard) = (Session { is_told, ..Session::default() }, Vec::new());
        let mut search = std::pin::pin!(self.search());
        let (mut alive, mut saving, mut ended) =
            (tokio::time::interval_at(Instant::now() + ALIVE, ALIVE), Saving::new(), None);
        loop {
            session.may_write = source.may_write(&self.way.wire, self.doc);
            let talk = exchange(self.peer, self.doc, session, std::mem::take(&mut heard));
            let Talk { session: now, messages, more, taken } = talk.await?;
            session = now;
            source.is_done(); // does not wait for the client to read the answer
            if !messages.is_empty() {
                self.way.send_each(&messages).await?;
            }
            if session.has.is_some() && !more {
                self.way.wire.has_arrived();
            }
            if let Some(end) = ended {
                return end;
            }
            if !taken.is_empty() && is_told {
                let saved = self.when_saved().await?;
                saving.push_back(Box::pin(async move { if saved.await { taken } else { Vec::new() } }));
            }
            while !more && heard.is_empty() && ended.is_none() {
                tokio::select! {
                    frame = source.next() => match frame {
                        Ok(Some(frame)) => {
                            ended = hear_all(&frame, source, seat, &mut heard)?;
                            let late = seat.pass_on(self.peer, self.doc).await;
                            // What the client wrote is applied even if it has disconnected.
                            if !late.is_empty()
                                && let Err(fault) = self.way.send(&Message::Awareness(late).to_bytes()).await
                            {
                                ended.get_or_insert(Err(fault.into()));
                            }
                        }
                        Ok(None) => self.way.drain().await?,
                        Err(end) => return end,
                    },
                    message = seat.next() => self.way.send(&message).await?,
                    Some(taken) = saving.next(), if !saving.is_empty() => {
                        let told: Vec<[u8; 2]> =
                            taken.into_iter().map(|taken| [SYNC_STATUS, taken.into()]).collect();
                        self.way.send_each(&told).await?;
                    }
                    news = news.recv() => match news {
                        Ok(Some(news)) => match session.tell(&news) {
                            Ok(Some(message)) => self.way.send(message).await?,
                            Ok(None) => {}
                            Err(Behind) => break,
                        },
                        Ok(None) | Err(RecvError::Lagged(_)) => break,
                        Err(RecvError::Closed) => return Err(Refusal::stopping()),
                    },
                    () = &mut search, if session.seeks => {
                        session.sought = true;
                        break;
                    }
                    _ = alive.tick() => self.way.send(&Message::Update(NOTHING.into()).to_bytes()).await?,
                }
            }
        }
    }

    /// Waits until other daemons have said what they have, or had enough time to.
    async fn search(&self) {
        let told = async {
            let told = when(self.peer, self.doc, |_, _| Box::new(|driver| !may_bring(driver)));
            if let Ok(told) = told.await {
                let _ = told.await;
            }
        };
        let _ = tokio::time::timeout(SEARCH, told).await;
    }

    /// Resolves to `true` once everything in the document now is on disk, or at once without a disk; to `false` if it never will
    /// be.
    async fn when_saved(&self) -> Result<impl Future<Output = bool> + Send + use<>, Refusal> {
        let saved = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&saved);
        let decided = when(self.peer, self.doc, |driver, doc| {
            let (doc, version) = (doc.clone(), driver.node.version(doc).cloned().unwrap_or_default());
            Box::new(move |driver| {
                seen.store(driver.is_saved(&doc, &version), Ordering::Relaxed);
                driver.is_decided(&doc, &version)
            })
        });
        let decided = decided.await?;
        Ok(async move { decided.await.is_ok() && saved.load(Ordering::Relaxed) })
    }
}

/// Whether other daemons may provide a document that is not here: until each linked one has once been in sync with this one.
fn may_bring(driver: &Driver) -> bool {
    let mut links = driver.node.links().filter(|(_, peer, _)| peer.role == Role::Daemon).peekable();
    driver.has_daemons() && (links.peek().is_none() || links.any(|(link, ..)| !driver.node.is_in_step(link)))
}

/// Processes a message and those already received after it, since many cost little more than one. Returns how the connection
/// ended, if it did.
fn hear_all(
    first: &[u8],
    source: &mut impl Source,
    seat: &mut Seat,
    heard: &mut Vec<Heard>,
) -> Result<Option<End>, Refusal> {
    let mut size = first.len();
    hear(first, seat, heard)?;
    while size < AT_ONCE
        && let Some(next) = source.next().now_or_never()
    {
        match next {
            Ok(Some(frame)) => {
                size += frame.len();
                // Valid messages before an invalid one still count.
                if let Err(fault) = hear(&frame, seat, heard) {
                    return Ok(Some(Err(fault)));
                }
            }
            Ok(None) => break,
            Err(end) => return Ok(Some(end)),
        }
    }
    Ok(None)
}

/// Processes a message: about the document, or about the client itself.
fn hear(frame: &[u8], seat: &mut Seat, heard: &mut Vec<Heard>) -> Result<(), Refusal> {
    for message in Message::read(frame).map_err(|error| Code::Invalid.because(error))? {
        match message {
            Message::Ask(version) => heard.push(Heard::Has(version)),
            Message::Answer(update) => heard.push(Heard::Update(update.into_owned(), true)),
            Message::Update(update) => heard.push(Heard::Update(update.into_owned(), false)),
            Message::Awareness(all) => seat.hear(all),
            Message::AskAwareness => seat.tell_all(),
            _ => {}
        }
    }
    Ok(())
}

/// Exchanges messages between a client and a document. Slow work does not block other documents.
async fn exchange(
    peer: &WeakPeer,
    doc: &DocId,
    session: Session,
    heard: Vec<Heard>,
) -> Result<Talk, Refusal> {
    let Some(peer) = peer.upgrade() else { return Err(Refusal::stopping()) };
    let ((answer, talk), id) = (oneshot::channel(), doc.clone());
    let talks = move |driver: &mut Driver, now| talk_in(driver, now, &id, session, heard, answer);
    peer.with_doc(doc, talks).await??;
    talk.await.map_err(|_| Refusal::stopping())?
}

/// Applies the client's messages to the document, and computes the answers.
fn talk_in(
    driver: &mut Driver,
    now: Millis,
    id: &DocId,
    mut session: Session,
    heard: Vec<Heard>,
    answer: oneshot::Sender<Result<Talk, Refusal>>,
) -> Result<(), Refusal> {
    let size = |heard: &Heard| match heard {
        Heard::Update(update, _) if update != NOTHING => update.len(),
        _ => 0,
    };
    let news: usize = heard.iter().map(size).sum();
    if news > 0 && session.may_write {
        // Creates the document if needed; fails if it cannot be written.
        driver.node.edit(now, id, Kind::YJS, |_| ())?;
    }
    let is_here = driver.node.version(id).is_some();
    session.seeks = !is_here && !session.sought && may_bring(driver);
    if !is_here {
        let mut nothing = YjsDoc::new(ReplicaId::MIN);
        let _ = answer.send(talk(&mut nothing, session, heard));
        return Ok(());
    }
    let talk = move |lent: &mut Lent<AnyDoc>| {
        lent.edit(|doc| match (doc.kind(), doc.as_yjs_mut()) {
            (_, Some(doc)) => talk(doc, session, heard),
            (kind, None) => Err(Refusal::not_yjs(kind)),
        })
    };
    driver.work_in(now, id, news >= ASIDE_BYTES, talk, answer);
    Ok(())
}

fn talk(doc: &mut YjsDoc, mut session: Session, heard: Vec<Heard>) -> Result<Talk, Refusal> {
    let mut taken = Vec::new();
    for heard in heard {
        match heard {
            Heard::Has(version) => {
                (session.has, session.asks) = (Some(version), true);
                session.owed += 1;
            }
            Heard::Update(update, is_answer) => {
                let before = doc.version().clone();
                let whole = if session.may_write {
                    doc.take(&update)
                } else if doc.version().is_empty() {
                    Ok(update == NOTHING) // decoding a long update takes seconds, and nothing is here
                } else {
                    doc.has(&update)
                };
                let whole = whole.map_err(|error| Code::Invalid.because(error))?;
                if is_answer {
                    // The answer has everything that the client had at that time, and so all its earlier updates.
                    session.asked = false;
                    let owed = std::mem::take(&mut session.owed);
                    taken.extend(std::iter::repeat_n(whole || session.may_write, owed));
                } else if !whole && session.may_write {
                    session.owed += 1; // it depends on missing updates; the client sends both again
                } else {
                    taken.push(whole);
                }
                if let Some(has) = &mut session.has {
                    let follows = |span: &Span| has.get(span.replica) >= span.after;
                    let new: Vec<Span> = doc.version().since(&before).filter(follows).collect();
                    for span in new {
                        has.advance(span.replica, span.to);
                    }
                }
            }
        }
    }
    let (mut messages, mut more) = (Vec::new(), false);
    // A client that may not write is only asked if it wants to hear that its changes are saved.
    if session.owed > 0 && !session.asked && (session.may_write || session.is_told) {
        session.asked = true;
        messages.push(Message::Ask(doc.version().clone()).to_bytes());
    }
    if let Some(has) = session.has.as_mut().filter(|_| !session.seeks) {
        let until = doc.step(has, STEP);
        more = !until.covers(doc.version());
        let update = doc.update_between(has, &until);
        if session.asks && !more {
            messages.push(Message::Answer(update.into()).to_bytes());
            session.asks = false;
        } else if update != NOTHING {
            messages.push(Message::Update(update.into()).to_bytes());
        }
        if has.len() > doc.version().len().max(MAX_AHEAD) {
            *has = until; // what it has of that, and what it was just sent
        } else {
            has.merge(&until);
        }
    }
    Ok(Talk { session, messages, more, taken })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Granted;
    use crate::{Peer, PeerConfig};

    /// What clients said they had was kept as long as they had the document open, up to 64 MiB for an empty document.
    #[test]
    fn of_what_a_client_has_is_remembered_what_can_be_in_the_document() {
        let mut doc = YjsDoc::new(ReplicaId::MIN);
        let authors = (1..=100_000).map(|n| (ReplicaId::from_u128(n), 1));
        let session = Session { may_write: true, ..Session::default() };
        let has = authors.collect::<VersionVector>();
        let talk = talk(&mut doc, session, vec![Heard::Has(has)]).unwrap();
        assert!(talk.session.has.as_ref().is_some_and(|has| has.len() <= MAX_AHEAD));
        // What it then writes is not sent back to it.
        let update = [1, 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0];
        let talk = super::talk(&mut doc, talk.session, vec![Heard::Update(update.to_vec(), true)]).unwrap();
        assert_eq!((doc.version().total(), talk.messages), (1, Vec::<Vec<u8>>::new()));
    }

    /// With a failed disk, a task waited for each edit to be saved until the connection ended, and each further edit made all of
    /// them check again.
    #[tokio::test]
    async fn nobody_waits_for_a_disk_that_has_failed() {
        let (dir, doc) = (tempfile::tempdir().unwrap(), "yjs/room".parse().unwrap());
        let config = PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") };
        let peer = Peer::start(config).await.unwrap();
        let wire = Wire::taken(Box::new(tokio::io::sink()), Granted::everything());
        let way = Way { wire, turn: Arc::default(), name: Vec::new() };
        let client = Client { peer: &peer.downgrade(), way, doc: &doc };
        for (client_of_yjs, fails) in [(1, false), (2, true)] {
            if fails {
                peer.with(&doc, |driver, _| driver.fail_store()).await.unwrap();
            }
            let update = [1, 1, client_of_yjs, 0, 4, 1, 1, b't', 1, b'a', 0];
            let take = move |doc: &mut AnyDoc, _| doc.as_yjs_mut().map(|doc| doc.take(&update));
            peer.edit_any(&doc, Kind::YJS, take).await.unwrap();
            let saved = client.when_saved().await.unwrap();
            assert_eq!(tokio::time::timeout(SEARCH * 10, saved).await, Ok(!fails));
        }
    }
}
