//! Yjs clients: the provider y-websocket, with one document per connection, and the messages about a document that all providers
//! share.

mod audience;
mod awareness;
mod guard;
mod pace;
mod quota;
mod rooms;
mod session;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::codec::{DecodeError, Writer};
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, IdUser, Kind, Millis, Offloaded};
use crdt::yjs::{Message, YjsDoc};
use crdt::{ApplyError, ReplicaId};
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, StreamExt};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::authors::{Identity, refusal_reason, report_refusal};
use sync_daemon_engine::conn::{End, Incoming, Pipe};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::documents::loading::Loading;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::lane::{OFFLOAD_BYTES, OFFLOAD_EVENTS};
use sync_daemon_engine::quota::Exceeded;
use sync_daemon_engine::wire::{Code, Refusal, Wire};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{Mutex, Semaphore, broadcast, oneshot, watch};
use tokio::time::Instant;
use tokio_tungstenite::WebSocketStream;

use super::fanout::{EncodedUpdate, FOR_ALL};
use super::strays::{Greeting, Library};
use super::{AT_ONCE, every, hocuspocus, when_saved, when_saved_in};
use crate::gateway::own_ids::OwnIds;
use crate::services::READ_ONLY;
use audience::{Listener, News};
use awareness::Seat;
use pace::Pace;
use quota::Payer;
use session::{Behind, Deleted, Input, NOTHING, Reply, Session};

pub(crate) use rooms::Rooms;

/// How often to send something: clients close a connection that was silent for 30 seconds.
const ALIVE: Duration = Duration::from_secs(12);
/// The time between two [ticks](Input::Tick) of a session.
const TICK: Duration = Duration::from_secs(1);
/// How many bytes of large updates may wait for clients to read them, for all together; one counts as at most a quarter of that.
const MAX_SENDING: usize = 512 << 20;
static SENDING: Semaphore = Semaphore::const_new(MAX_SENDING);
/// The Hocuspocus message that says whether an update was accepted.
const SYNC_STATUS: u8 = 8;
/// The start of the y-websocket message that denies a permission. The provider logs its reason, and stays connected.
const PERMISSION_DENIED: [u8; 2] = [2, 0];
const MAY_ONLY_READ: &str = "the edits are not saved: the access token only allows reading";

/// Serves a y-websocket connection until either side ends it.
pub(crate) async fn serve(
    ws: WebSocketStream<Pipe>,
    wire: Arc<Wire>,
    documents: Documents,
    rooms: Arc<Rooms>,
    doc: DocId,
) {
    let mut socket = Socket { incoming: Incoming::new(ws), greeting: Greeting::of(Library::YWebsocket) };
    let way = Way { wire: Arc::clone(&wire), turn: Arc::default(), name: Vec::new(), granted: None };
    let end = converse(&mut socket, way, &documents, &rooms, &doc).await;
    socket.greeting.explain(&wire).await;
    super::close(socket.incoming, "y-websocket", end).await;
}

/// Exchanges messages between a client and a document until either side ends it.
pub(super) async fn converse(
    source: &mut impl Source,
    way: Way,
    documents: &Documents,
    rooms: &Arc<Rooms>,
    doc: &DocId,
) -> End {
    let allowance = way.wire.allowance(documents.quotas());
    let payer = Payer { allowance, subject: source.subject(&way.wire) };
    payer.enter(doc)?;
    let deleted = rooms.deleted_in(doc);
    let (mut seat, pace, audience) = rooms.enter(documents, doc, deleted);
    let (listener, news) = audience.join(way.clone());
    let client = Client { documents, way, doc, deleted, payer, pace, listener };
    let end = client.talk(source, &mut seat, news).await;
    drop(client); // the lane must not write to it any more
    rooms.leave(documents, doc, seat).await;
    end
}

/// The source of a client's messages about a document.
pub(super) trait Source: Send {
    /// The next message, or `None` every few seconds. Cancel safe.
    fn next(&mut self) -> impl Future<Output = Result<Option<Bytes>, End>> + Send;

    /// The last message was processed, and no longer takes up room.
    fn mark_processed(&mut self);

    /// Whether the client may write to a document. By default, that depends on the token of its connection.
    fn may_write(&self, wire: &Wire, doc: &DocId) -> bool {
        wire.granted().writes(doc)
    }

    /// Whether the client's token for this document lets it pass on the edits of others.
    fn may_relay(&self, wire: &Wire) -> bool {
        wire.granted().access().daemon
    }

    /// The subject of the client's token for this document.
    fn subject(&self, wire: &Wire) -> Option<Arc<str>> {
        wire.subject().cloned()
    }

    fn identity(&self, wire: &Wire) -> Identity {
        Identity { subject: self.subject(wire), may_relay: self.may_relay(wire) }
    }
}

/// The connection of a y-websocket client.
struct Socket {
    incoming: Incoming,
    greeting: Greeting,
}

impl Source for Socket {
    async fn next(&mut self) -> Result<Option<Bytes>, End> {
        let message = self.incoming.next_message().await?;
        message.iter().try_for_each(|message| self.greeting.check(message)).map_err(Err)?;
        Ok(message)
    }

    fn mark_processed(&mut self) {
        self.incoming.take_permit();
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
    /// The permissions for the document, if the client has shown a token for it alone.
    pub(super) granted: Option<watch::Receiver<Granted>>,
}

impl Way {
    pub(super) async fn send(&self, message: &[u8]) {
        self.send_each(&[message]).await;
    }

    async fn send_each(&self, messages: &[impl AsRef<[u8]>]) {
        let _turn = self.turn.lock().await;
        self.check_expiry();
        self.wire.send_each(&self.name, messages).await;
    }

    /// Sends a message unless it would have to wait behind others, or the document was closed for the client. A part of it may be
    /// left to [drain](Self::drain).
    fn try_send(&self, message: &[u8]) -> bool {
        let Ok(_turn) = self.turn.try_lock() else { return false };
        let is_closed = self.granted.as_ref().is_some_and(|granted| granted.has_changed().is_err());
        if is_closed || self.wire.has_backlog() {
            return false;
        }
        self.check_expiry();
        self.wire.send_now(&self.name, message);
        true
    }

    fn check_expiry(&self) {
        if self.granted.as_ref().is_some_and(|granted| granted.borrow().has_expired()) {
            self.wire.mark_expired();
        }
    }

    async fn drain(&self) {
        let _turn = self.turn.lock().await;
        self.wire.drain().await;
    }

    /// Tells the client that its edits are refused because of an id, or that they no longer are. It stays
    /// connected, so that it can deliver them later.
    async fn tell_refusal(&self, replica: Option<ReplicaId>) {
        match (replica.map(refusal_reason), self.name.is_empty()) {
            (Some(reason), true) => self.send(&permission_denied(&reason)).await,
            (None, true) => {} // y-websocket has no message for that
            (reason, false) => self.send(&hocuspocus::write_permission(reason.as_deref())).await,
        }
    }
}

struct Client<'a> {
    documents: &'a Documents,
    way: Way,
    doc: &'a DocId,
    deleted: Deleted,
    payer: Payer,
    pace: Pace,
    listener: Arc<Listener>,
}

/// How far the lane has got with a session's inputs in one turn.
enum Turn {
    Done(Box<Exchanged>),
    Offloaded(oneshot::Receiver<Result<(Session, Reply), Refusal>>),
}

/// A session that has handled its inputs.
struct Exchanged {
    session: Session,
    reply: Reply,
    /// Tells when the edits are saved, if the lane could be asked for that in the same turn.
    saved: Option<BoxFuture<'static, bool>>,
}

/// Whether updates were accepted, to be sent once they are saved, and whether they were.
type Saving = FuturesOrdered<Pin<Box<dyn Future<Output = (Vec<bool>, bool)> + Send>>>;

impl Client<'_> {
    async fn talk(
        &self,
        source: &mut impl Source,
        seat: &mut Seat,
        mut news: broadcast::Receiver<EncodedUpdate<News>>,
    ) -> End {
        let (mut session, mut inputs) = (Session::new(self.deleted, !self.way.name.is_empty()), Vec::new());
        session.set_earlier_writers(self.documents.writers_of_predecessors(self.doc).await?);
        let loading = Loading::of(self.documents, self.doc).await?;
        session.set_loading(loading.is_some());
        let mut loaded = std::pin::pin!(OptionFuture::from(loading.map(|it| it.wait(
            self.documents,
            self.doc,
            Kind::YJS
        ))));
        let (mut alive, mut ticks) = (every(ALIVE), every(TICK));
        let (mut saving, mut ended) = (Saving::new(), None::<End>);
        // The acknowledgements that a failed store has held up. A full disk may get room again.
        let (mut unsaved, mut retries) = (Vec::new(), every(TICK));
        let mut has_explained = false;
        let (mut own_ids, mut told) = (OwnIds::default(), None);
        loop {
            let mirrored = self.documents.quotas().check_writable(self.doc).err();
            session.set_may_write(source.may_write(&self.way.wire, self.doc) && mirrored.is_none());
            session.guard().set_has_shown_id(seat.has_shown_id());
            let identity = source.identity(&self.way.wire);
            if ended.is_some() {
                inputs.push(if self.way.wire.was_interrupted() { Input::End } else { Input::Goodbye });
            }
            let doubts = session.guard().doubts();
            let (reply, saved);
            Exchanged { session, reply, saved } =
                self.exchange(session, std::mem::take(&mut inputs), Some(identity.clone())).await?;
            source.mark_processed(); // does not wait for the client to read the answer
            if let Some(end) = ended {
                drop(own_ids);
                seat.leave(self.documents, self.doc).await;
                return if end.is_ok() { self.finish(session, identity).await.and(end) } else { end };
            }
            self.declare(&mut own_ids, &mut session, seat, &identity).await;
            session = self.reply(session, reply).await?;
            let refusal = session.guard().refusal();
            if std::mem::replace(&mut told, refusal) != refusal {
                self.way.tell_refusal(refusal).await;
            }
            if session.has_refused_edits() && !std::mem::replace(&mut has_explained, true) {
                self.explain_refusal(mirrored).await;
            }
            if session.is_synced() {
                self.way.wire.release_admission();
            }
            let acks = session.take_acks();
            if !acks.is_empty() {
                let saved = match saved {
                    Some(saved) => saved,
                    None => when_saved(self.documents, self.doc).await?,
                };
                saving.push_back(Box::pin(async move { (acks, saved.await) }));
            }
            if doubts.is_empty() && !session.guard().doubts().is_empty() {
                continue; // the inquiry may have its result at once
            }
            while inputs.is_empty() && ended.is_none() {
                self.listener.resume(session.follows_from());
                tokio::select! {
                    frame = source.next() => match frame {
                        Ok(Some(frame)) => {
                            ended = hear_all(&frame, source, seat, &mut inputs)?;
                            let identity = source.identity(&self.way.wire);
                            self.declare(&mut own_ids, &mut session, seat, &identity).await;
                            self.pass_on(seat, identity).await;
                        }
                        Ok(None) => self.way.drain().await,
                        Err(end) if session.is_holding() || session.has_undecided_updates() => ended = Some(end),
                        Err(end) => return end,
                    },
                    message = seat.next() => self.way.send(&message).await,
                    _ = retries.tick(), if !unsaved.is_empty() => {
                        let (acks, saved) = (std::mem::take(&mut unsaved), when_saved(self.documents, self.doc).await?);
                        saving.push_back(Box::pin(async move { (acks, saved.await) }));
                    }
                    Some((acks, is_saved)) = saving.next(), if !saving.is_empty() => {
                        if !is_saved {
                            unsaved.extend(acks);
                            continue;
                        }
                        let acks: Vec<[u8; 2]> = acks.into_iter().map(|ack| [SYNC_STATUS, ack.into()]).collect();
                        self.way.send_each(&acks).await;
                    }
                    news = news.recv() => match news {
                        Ok(Some(news)) => {
                            if let Err(Behind) = self.follow(&mut session, &news).await {
                                break;
                            }
                        }
                        Ok(None) | Err(RecvError::Lagged(_)) => break,
                        Err(RecvError::Closed) => return Err(Refusal::stopping()),
                    },
                    _ = &mut loaded, if session.is_loading() => {
                        session.set_loading(false);
                        break;
                    }
                    _ = ticks.tick(), if session.needs_ticks() || seat.has_postponed() => {
                        self.pass_on(seat, source.identity(&self.way.wire)).await;
                        inputs.push(Input::Tick);
                    }
                    _ = alive.tick() => self.way.send(&Message::Update(NOTHING.into()).to_bytes()).await,
                }
            }
        }
    }

    /// Sends a change that was encoded for all clients, or what the lane has left unsent of it.
    async fn follow(&self, session: &mut Session, news: &News) -> Result<(), Behind> {
        self.listener.pause(session);
        if session.follow(&news.since, &news.until)? {
            self.way.send(&news.message).await;
        } else if self.way.wire.has_backlog() {
            self.way.drain().await;
        }
        Ok(())
    }

    /// Tells a client that may only read why its edits are not saved.
    async fn explain_refusal(&self, mirrored: Option<Exceeded>) {
        let reason = match mirrored {
            Some(refusal) => {
                // This makes the client reconnect, and send its edits again, once the pairing has changed.
                self.payer.allowance.record_refusal(&refusal, None, self.doc, 0);
                format!("the edits are not saved: {refusal}")
            }
            None if self.documents.is_read_only() => READ_ONLY.to_owned(),
            None => MAY_ONLY_READ.to_owned(),
        };
        // A Hocuspocus client has learned that when it opened the document.
        if self.way.name.is_empty() {
            self.way.send(&permission_denied(&reason)).await;
        }
    }

    /// Passes the client's awareness on, and tells it of the states that others consider gone.
    async fn pass_on(&self, seat: &mut Seat, identity: Identity) {
        let late = seat.pass_on(self.documents, self.doc, identity).await;
        if !late.is_empty() {
            self.way.send(&Message::Awareness(late).to_bytes()).await;
        }
    }

    /// Tells the document's lane which ids the client uses, so that they are protected.
    async fn declare(&self, own_ids: &mut OwnIds, session: &mut Session, seat: &Seat, identity: &Identity) {
        let ids = [seat.introduced(), session.guard().edited_as()].into_iter().flatten();
        let used = ids.filter_map(|replica| {
            let mut user = IdUser::new(Some(identity.subject.clone()?));
            user.claimed = session.claimed(replica);
            Some((replica, user))
        });
        let used = used.collect();
        own_ids.set(self.documents, self.doc, &self.way.wire, session.may_write(), used).await;
    }

    /// Waits until the withheld updates of a client that has left are applied or refused.
    async fn finish(&self, mut session: Session, identity: Identity) -> Result<(), Refusal> {
        let mut ticks = tokio::time::interval(TICK / 4);
        while session.has_undecided_updates() {
            ticks.tick().await;
            session = self.exchange(session, Vec::new(), Some(identity.clone())).await?.session;
        }
        Ok(())
    }

    /// Sends a reply. A large update stays in memory until the client has read it, so it needs room among those of all clients;
    /// if there is none, it is dropped, and made again when there is.
    async fn reply(&self, mut session: Session, mut reply: Reply) -> Result<Session, Refusal> {
        let mut room = None;
        loop {
            if let Some(question) = &reply.question {
                self.way.send(question).await;
            }
            let Some(delta) = reply.delta else { return Ok(session) };
            let size = delta.message.as_ref().map_or(0, Vec::len);
            if size > FOR_ALL && room.is_none() {
                let size = size.min(MAX_SENDING / 4) as u32;
                room = SENDING.try_acquire_many(size).ok();
                if room.is_none() {
                    drop(delta);
                    room = Some(SENDING.acquire_many(size).await.map_err(|_| Refusal::stopping())?);
                    Exchanged { session, reply, .. } = self.exchange(session, Vec::new(), None).await?;
                    continue;
                }
            }
            if let Some(message) = &delta.message {
                self.way.send(message).await;
            }
            session.sent(delta);
            return Ok(session);
        }
    }

    /// Lets a session handle its inputs in the lane of its document. Slow work does not block other documents.
    /// `identity` is needed only with inputs.
    ///
    /// A quick edit needs no other turn: this one also passes it on to the other clients, and starts to wait for the disk.
    async fn exchange(
        &self,
        mut session: Session,
        inputs: Vec<Input>,
        identity: Option<Identity>,
    ) -> Result<Exchanged, Refusal> {
        let documents = self.documents.clone();
        let ((answer, mut handled), id, payer) = (oneshot::channel(), self.doc.clone(), self.payer.clone());
        let subject = identity.as_ref().and_then(|identity| identity.subject.clone());
        let is_edit = session.may_write()
            && !inputs.is_empty()
            && inputs.iter().all(|input| matches!(input, Input::Update(_)));
        let is_busy = is_edit && self.pace.record_edit(Instant::now());
        let (listener, wants_acks) = (Arc::clone(&self.listener), !self.way.name.is_empty());
        let handle = move |driver: &mut Driver, now| {
            listener.pause(&mut session);
            if is_busy {
                driver.gather(now, &id);
            } else if is_edit {
                driver.mark_typed(&id);
            }
            session.set_awaits_news(is_edit && driver.is_gathering(&id));
            driver.inquire(now, &id, session.guard().doubts());
            session.guard().set_sender(identity.and_then(|identity| identity.sender(&driver.node, &id)));
            exchange_in(driver, now, &id, &payer, session, inputs, answer)?;
            let (session, reply) = match handled.try_recv() {
                Ok(result) => result?,
                Err(TryRecvError::Empty) => return Ok(Turn::Offloaded(handled)),
                Err(TryRecvError::Closed) => return Err(Refusal::stopping()),
            };
            if is_edit {
                listener.resume(session.follows_after(&reply).as_ref());
            }
            let saved = (is_edit && wants_acks).then(|| when_saved_in(driver, &id));
            Ok(Turn::Done(Box::new(Exchanged { session, reply, saved })))
        };
        let mut exchanged = match documents.with_doc(self.doc, handle).await?? {
            Turn::Done(exchanged) => *exchanged,
            Turn::Offloaded(handled) => {
                let (session, reply) = handled.await.map_err(|_| Refusal::stopping())??;
                Exchanged { session, reply, saved: None }
            }
        };
        let guard = exchanged.session.guard();
        guard.set_sender(None);
        for replica in guard.take_refused() {
            report_refusal(documents.metrics(), self.doc, replica, subject.as_deref());
        }
        Ok(exchanged)
    }
}

fn permission_denied(reason: &str) -> Vec<u8> {
    let mut message = Writer::new();
    message.raw(&PERMISSION_DENIED);
    message.str(reason);
    message.into_body()
}

/// Processes a message and those already received after it, since many cost little more than one. Returns how the connection
/// ended, if it did.
fn hear_all(
    first: &[u8],
    source: &mut impl Source,
    seat: &mut Seat,
    heard: &mut Vec<Input>,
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
fn hear(frame: &[u8], seat: &mut Seat, heard: &mut Vec<Input>) -> Result<(), Refusal> {
    for message in Message::read(frame).map_err(|error| Code::Invalid.because(error))? {
        match message {
            Message::Ask(version) => heard.push(Input::Has(version)),
            Message::Answer(update) => heard.push(Input::Answer(update.into_owned())),
            Message::Update(update) => heard.push(Input::Update(update.into_owned())),
            Message::Awareness(all) => seat.hear(all),
            Message::AskAwareness => seat.tell_all(),
            _ => {}
        }
    }
    Ok(())
}

fn exchange_in(
    driver: &mut Driver,
    now: Millis,
    id: &DocId,
    payer: &Payer,
    mut session: Session,
    inputs: Vec<Input>,
    answer: oneshot::Sender<Result<(Session, Reply), Refusal>>,
) -> Result<(), Refusal> {
    let written = session.bytes_to_write(&inputs);
    let over_quota = payer.charge(id, if written > 0 { &inputs } else { &[] });
    if written > 0 && over_quota.is_none() {
        driver.open_for_edit(now, id, Kind::YJS)?;
    }
    let asks = inputs.iter().any(|input| matches!(input, Input::Has(_)));
    let lacking = driver.node.version(id).map_or(0, |version| session.lacking_events(version));
    let handle = move |doc: &mut YjsDoc| {
        if inputs.iter().any(|input| session.is_of_earlier_document(doc, input)) {
            return Err(Refusal::not_yjs(Kind::DELETED));
        }
        over_quota.map_or(Ok(()), |over_quota| over_quota.refuse_new(doc, &inputs))?;
        match session.handle(doc, inputs) {
            Ok(reply) => Ok((session, reply)),
            Err(error @ (ApplyError::Refused(_) | ApplyError::Invalid(DecodeError::Limit { .. }))) => {
                Err(Code::OverLimit.because(error))
            }
            Err(error) => Err(Code::Invalid.because(error)),
        }
    };
    if driver.node.version(id).is_none() {
        // A document under a deleted prefix has no tombstone.
        if driver.node.kind(id) == Some(Kind::DELETED) {
            return Err(Refusal::not_yjs(Kind::DELETED));
        }
        let _ = answer.send(handle(&mut YjsDoc::new(ReplicaId::MIN)));
        return Ok(());
    }
    let is_long = written >= OFFLOAD_BYTES || asks && driver.is_large(id) || lacking >= OFFLOAD_EVENTS;
    let work = move |offloaded: &mut Offloaded<AnyDoc>| {
        offloaded.edit(|doc| match (doc.kind(), doc.as_yjs_mut()) {
            (_, Some(doc)) => handle(doc),
            (kind, None) => Err(Refusal::not_yjs(kind)),
        })
    };
    driver.work_in(now, id, is_long, work, answer);
    Ok(())
}
