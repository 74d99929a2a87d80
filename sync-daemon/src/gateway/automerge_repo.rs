//! Clients of automerge-repo. [`crdt::automerge::repo`] has the protocol; this is the socket, the documents' lanes, and the room
//! of clients that have a document open.

mod rooms;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::automerge::AutomergeDoc;
use crdt::automerge::repo::{self, Behind, Ephemeral, Event, News, Session};
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, Lent, MAX_TRANSFER, Millis};
use crdt::{ApplyError, ReplicaId, Replicated};
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use futures_util::{FutureExt, StreamExt};
use tokio::io::AsyncRead;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_tungstenite::WebSocketStream;

use super::news::Told;
use super::{AT_ONCE, SEARCH, when};
use crate::conn::{Code, End, Incoming, Pipe, Refusal, Wire};
use crate::driver::Driver;
use crate::lanes::ASIDE_BYTES;
use crate::machine;
use crate::peer::WeakPeer;
use crate::share::{Pool, Share};
pub(crate) use rooms::Rooms;
use rooms::{MAX_SAID, SHOWN, Said};

/// How many bytes all connections together may keep of changes whose dependencies are missing, and of what clients say they have.
static WAITING: Pool = Pool::new(4 * MAX_TRANSFER);
/// For how many authors per connection presence is passed on to other daemons.
const MAX_SPEAKERS: usize = 16;

const OTHER: ApplyError = ApplyError::Refused("it is not an automerge document here, or it was deleted");
const CLOSED: ApplyError = ApplyError::Refused("the document cannot be opened");

/// What a connection waits for, besides messages.
enum Wake {
    /// A document has changed, or changes were missed. The receiver will get more.
    News(DocId, broadcast::Receiver<Told<News>>, Result<Told<News>, RecvError>),
    /// Nobody provided the document in time.
    Missing(DocId),
}

type Wakes = FuturesUnordered<Pin<Box<dyn Future<Output = Wake> + Send>>>;

/// Messages that wait until what they acknowledge is on disk, and messages behind them.
type Waiting = FuturesOrdered<Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>>>;

/// The result of a message exchange between a client and a document.
struct Talk {
    session: Session,
    /// Whether the client sent something new.
    wrote: bool,
    reply: Result<Option<Vec<u8>>, ApplyError>,
}

/// Serves a connection until either side ends it.
pub(crate) async fn serve<R>(
    ws: WebSocketStream<Pipe<R>>,
    wire: Arc<Wire>,
    peer: WeakPeer,
    rooms: Arc<Rooms>,
    refusal: Option<Refusal>,
) where
    R: AsyncRead + Unpin,
{
    rooms.listen(&peer);
    let (said, inbox) = broadcast::channel(MAX_SAID);
    let mut client = Client {
        peer,
        rooms,
        said,
        wire,
        wakes: Wakes::new(),
        unsent: Waiting::new(),
        unsent_bytes: 0,
        open: BTreeSet::new(),
        has_joined: false,
        waiting: WAITING.share(),
        authors: BTreeMap::new(),
    };
    let mut incoming = Incoming::new(ws);
    let end = match refusal {
        Some(refusal) => Err(refusal),
        None => client.talk(&mut incoming, inbox).await,
    };
    client.rooms.leave(client.open.iter(), &client.said);
    if let Err(refusal) = &end {
        let _ = client.wire.send_whole(&repo::error(refusal.reason())).await;
    }
    super::close(incoming, "automerge-repo", end).await;
}

struct Client {
    peer: WeakPeer,
    rooms: Arc<Rooms>,
    said: Said,
    wire: Arc<Wire>,
    wakes: Wakes,
    /// Messages about documents, in order. Each one says what the daemon has, which must be on disk first.
    unsent: Waiting,
    unsent_bytes: usize,
    /// The client's open documents.
    open: BTreeSet<DocId>,
    /// Whether it has identified itself.
    has_joined: bool,
    /// The share for what is kept of what the client said.
    waiting: Share,
    /// The authors that spoke recently over this connection, and when.
    authors: BTreeMap<ReplicaId, Instant>,
}

impl Client {
    async fn talk<R>(
        &mut self,
        incoming: &mut Incoming<R>,
        mut inbox: broadcast::Receiver<Arc<Ephemeral>>,
    ) -> End
    where
        R: AsyncRead + Unpin,
    {
        let Some(peer) = self.peer.upgrade() else { return Ok("stopped".to_owned()) };
        let mut session = Session::new(&peer.id().to_string());
        drop(peer);
        loop {
            let has_room = self.unsent_bytes < AT_ONCE;
            tokio::select! {
                Some(message) = self.unsent.next() => {
                    if let Some(message) = message {
                        self.unsent_bytes -= message.len();
                        self.wire.send_whole(&message).await?;
                    }
                }
                first = incoming.next(), if has_room => {
                    let (due, end) = self.hear_all(&mut session, first, incoming).await;
                    let has_asked = !due.is_empty();
                    session = self.sync(session, due, Some(incoming.take_share())).await?;
                    if has_asked {
                        self.wire.has_arrived();
                    }
                    if let Some(end) = end {
                        return end;
                    }
                }
                message = inbox.recv() => {
                    // A client that does not keep up misses the oldest.
                    if let Ok(message) = message && let Some(message) = session.pass_on(&message) {
                        self.wire.send_whole(&message).await?;
                    }
                }
                Some(wake) = self.wakes.next(), if has_room => match wake {
                    Wake::News(doc, more, news) => {
                        let told = match news {
                            Ok(Some(news)) => session.tell(&doc, &news),
                            Ok(None) | Err(RecvError::Lagged(_)) => Err(Behind),
                            Err(RecvError::Closed) => return Err(Refusal::stopping()),
                        };
                        self.listen(doc.clone(), more);
                        match told {
                            Ok(message) => self.tell(message, None).await?,
                            Err(Behind) => session = self.sync(session, [(doc, false)].into(), None).await?,
                        }
                    }
                    Wake::Missing(doc) => self.miss(&mut session, &doc).await?,
                },
            }
        }
    }

    /// Processes a message and those already received after it. Returns the documents they are about, whether each one got a long
    /// message, and how the connection ended, if it did.
    async fn hear_all<R>(
        &mut self,
        session: &mut Session,
        first: Result<Option<Bytes>, End>,
        incoming: &mut Incoming<R>,
    ) -> (BTreeMap<DocId, bool>, Option<End>)
    where
        R: AsyncRead + Unpin,
    {
        let (mut due, mut size, mut next) = (BTreeMap::new(), 0, Some(first));
        while let Some(message) = next {
            let message = match message {
                Ok(Some(message)) => message,
                Ok(None) => return (due, self.look().await.err().map(Err)),
                Err(end) => return (due, Some(end)),
            };
            size += message.len();
            let long = message.len() >= ASIDE_BYTES;
            let taken = match receive(&self.wire, session, message).await {
                Ok(Event::Sync { doc }) if self.wire.access().reads(&doc) => {
                    *due.entry(doc).or_default() |= long;
                    Ok(())
                }
                Ok(Event::Left) => return (due, Some(Ok("the client left".to_owned()))),
                Ok(event) => self.take(session, event).await,
                Err(fault) => Err(fault),
            };
            if let Err(fault) = taken {
                return (due, Some(Err(fault)));
            }
            next = if size < AT_ONCE { incoming.next().now_or_never() } else { None };
        }
        (due, None)
    }

    /// Checks whether a silent client may stay.
    async fn look(&mut self) -> Result<(), Refusal> {
        if !self.has_joined {
            return Err("the client did not identify itself in time".to_owned().into());
        } else if self.peer.upgrade().is_none_or(|peer| peer.is_stopped()) {
            return Err(Refusal::stopping());
        }
        Ok(self.wire.drain().await?)
    }

    /// Handles messages that are not about the content of a document.
    async fn take(&mut self, session: &mut Session, event: Event) -> Result<(), Refusal> {
        match event {
            Event::Joined { reply, .. } => {
                self.has_joined = true;
                self.wire.send_whole(&reply).await?;
            }
            // The client may not read it: answer as if it were not here, and keep nothing more that is said about it.
            Event::Sync { doc } => {
                self.miss(session, &doc).await?;
                session.give_up(&doc);
            }
            Event::Ephemeral(message) if self.wire.access().reads(&message.doc) => {
                let doc = message.doc.clone();
                if let Some(shown) = self.rooms.pass_on(message, Some(&self.said))
                    && self.speaks_for(shown.0)
                {
                    super::show(&self.peer, &doc, vec![shown]).await;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether to pass an author's presence on to other daemons. A connection may speak for several authors, as a worker does for
    /// its tabs, but only for some at a time.
    fn speaks_for(&mut self, author: ReplicaId) -> bool {
        self.authors.retain(|_, at| at.elapsed() < SHOWN);
        let fits = self.authors.len() < MAX_SPEAKERS || self.authors.contains_key(&author);
        if fits {
            self.authors.insert(author, Instant::now());
        }
        fits
    }

    /// Tells the client that a document is not here, if it waits for that.
    async fn miss(&mut self, session: &mut Session, doc: &DocId) -> Result<(), Refusal> {
        match session.unavailable(doc) {
            Some(message) => Ok(self.wire.send_whole(&message).await?),
            None => Ok(()),
        }
    }

    /// Waits for the next change of a document.
    fn listen(&self, doc: DocId, mut news: broadcast::Receiver<Told<News>>) {
        self.wakes.push(Box::pin(async move {
            let told = news.recv().await;
            Wake::News(doc, news, told)
        }));
    }

    /// Sends a message about a document, after the previous ones, and only once `saved` has fired.
    async fn tell(
        &mut self,
        message: Option<Vec<u8>>,
        saved: Option<oneshot::Receiver<()>>,
    ) -> Result<(), Refusal> {
        if saved.is_none() && self.unsent.is_empty() {
            return match message {
                Some(message) => Ok(self.wire.send_whole(&message).await?),
                None => Ok(()),
            };
        }
        self.unsent_bytes += message.as_ref().map_or(0, Vec::len);
        self.unsent.push_back(Box::pin(async move {
            if let Some(saved) = saved {
                let _ = saved.await;
            }
            message
        }));
        Ok(())
    }

    /// Exchanges messages between the client and these documents; the flag says whether a document got a long message. What the
    /// client wrote is applied even if it no longer reads the answers. `share` belongs to the last message, the only one that may
    /// be long.
    async fn sync(
        &mut self,
        mut session: Session,
        due: BTreeMap<DocId, bool>,
        mut share: Option<Share>,
    ) -> Result<Session, Refusal> {
        let mut told = Ok(());
        for (doc, long) in due {
            let talk = self.exchange(session, &doc, long).await?;
            session = talk.session;
            share = share.filter(|_| !long);
            if told.is_ok() {
                told = self.answer(&mut session, doc, talk.wrote, talk.reply).await;
            }
        }
        told.map(|()| session)
    }

    /// Exchanges messages between the client and a document. A `long` exchange does not block other documents.
    async fn exchange(&mut self, session: Session, doc: &DocId, long: bool) -> Result<Talk, Refusal> {
        if self.open.insert(doc.clone()) {
            let news = self.rooms.enter(&self.peer, doc, &self.said);
            self.listen(doc.clone(), news);
        }
        let Some(peer) = self.peer.upgrade() else { return Err(Refusal::stopping()) };
        let (answer, talk) = oneshot::channel();
        let (id, may_write) = (doc.clone(), self.wire.access().writes(doc));
        let talks =
            move |driver: &mut Driver, now| talk_in(driver, now, session, id, may_write, long, answer);
        peer.with_doc(doc, talks).await?;
        talk.await.map_err(|_| Refusal::stopping())
    }

    /// Sends the result of an exchange.
    async fn answer(
        &mut self,
        session: &mut Session,
        doc: DocId,
        wrote: bool,
        reply: Result<Option<Vec<u8>>, ApplyError>,
    ) -> Result<(), Refusal> {
        let saved = if wrote { Some(when_saved(&self.peer, &doc).await?) } else { None };
        if !self.waiting.hold(session.waiting()) {
            return Err("too many changes with missing dependencies, or too long lists of what clients have"
                .to_owned()
                .into());
        }
        let reply = match reply {
            Ok(reply) => reply,
            Err(ApplyError::Engine(why)) => return Err(format!("{doc}: {why}").into()),
            Err(error) => {
                if error != OTHER {
                    tracing::error!(%doc, %error, "a document did not accept what an automerge-repo client sent");
                }
                let missing = session.unavailable(&doc);
                session.give_up(&doc);
                missing
            }
        };
        if session.asks(&doc) {
            let Some(peer) = self.peer.upgrade() else { return Err(Refusal::stopping()) };
            let search = peer.with(&doc, |driver, _| driver.has_daemons()).await?;
            let within = if search { SEARCH } else { Duration::ZERO };
            self.wakes.push(Box::pin(async move {
                tokio::time::sleep(within).await;
                Wake::Missing(doc)
            }));
        }
        self.tell(reply, saved).await
    }
}

/// Lets a session process a message. A long one is decoded on another thread, since that may take seconds.
async fn receive(wire: &Arc<Wire>, session: &mut Session, message: Bytes) -> Result<Event, Refusal> {
    if message.len() < ASIDE_BYTES {
        return session.receive(&message).map_err(|fault| Code::Invalid.because(fault));
    }
    let (mut taken, wire) = (std::mem::replace(session, Session::new("")), Arc::clone(wire));
    let receive = move || {
        let event = taken.receive(&message);
        if let Ok(Event::Sync { doc }) = &event
            && !wire.access().writes(doc)
        {
            // Nothing is kept of it; this happens here, not in the document's lane.
            let _ = taken.news(doc, &AutomergeDoc::new(ReplicaId::MIN));
        }
        (taken, event)
    };
    let (taken, event) = machine::beside(receive)
        .await
        .ok_or_else(|| Code::Invalid.because("a message could not be decoded"))?;
    *session = taken;
    event.map_err(|fault| Code::Invalid.because(fault))
}

/// Notifies once everything in a document now is on disk, or never will be, since the daemon then continues in memory.
async fn when_saved(peer: &WeakPeer, doc: &DocId) -> Result<oneshot::Receiver<()>, Refusal> {
    when(peer, doc, |driver, doc| {
        let (doc, version) = (doc.clone(), driver.node.version(doc).cloned().unwrap_or_default());
        Box::new(move |driver| driver.is_decided(&doc, &version))
    })
    .await
}

/// Applies what the client sent to a document, and computes the answer.
fn talk_in(
    driver: &mut Driver,
    now: Millis,
    mut session: Session,
    id: DocId,
    may_write: bool,
    long: bool,
    answer: oneshot::Sender<Talk>,
) {
    let mut news = None;
    if !may_write {
        session.only_tell(&id);
    }
    if driver.node.version(&id).is_none() {
        // A missing document counts as empty, and is created once it gets content. Long messages are not checked for that.
        let mut nothing = AutomergeDoc::new(ReplicaId::MIN);
        let found = if long && may_write { Ok(None) } else { session.news(&id, &nothing) };
        let made = found.and_then(|delta| {
            let is_new = may_write && (long || delta.is_some());
            news = delta;
            if is_new {
                driver.node.open(&id, Kind::AUTOMERGE).map_err(|_| CLOSED)?;
            }
            Ok(is_new)
        });
        if made != Ok(true) {
            let reply = made.and_then(|_| session.reply(&id, &mut nothing));
            let _ = answer.send(Talk { session, wrote: false, reply });
            return;
        }
    }
    let name = id.clone();
    let talk = move |lent: &mut Lent<AnyDoc>| {
        let mut wrote = false;
        let reply = lent.edit(|doc| {
            doc.as_automerge_mut().ok_or(OTHER).and_then(|doc| {
                let news = news.map_or_else(|| session.news(&name, doc), |delta| Ok(Some(delta)))?;
                match news {
                    Some(delta) if may_write => wrote = !doc.apply(&delta)?.novel.is_empty(),
                    // Changes that the client may not make are ignored; it can still read.
                    _ => {}
                }
                session.reply(&name, doc)
            })
        });
        Talk { session, wrote, reply }
    };
    driver.work_in(now, &id, long, talk, answer);
}
