//! Clients of automerge-repo. [`crdt::automerge::repo`] has the protocol; this is the socket, the documents' lanes, and the room
//! of clients that have a document open.
//!
//! A daemon with a store has a storage id, and clients take the heads in its sync messages as saved there. So each of these
//! messages waits until the changes in it are on disk, whoever wrote them.

mod arrivals;
mod cbor;
mod guard;
mod heads;
mod inbox;
mod notices;
mod peer_ids;
mod rooms;

use std::fmt::Display;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use automerge::ChangeHash;
use bytes::Bytes;
use crdt::automerge::AutomergeDoc;
use crdt::automerge::repo::{self, Behind, Ephemeral, Event, Session};
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind, MAX_TRANSFER, Millis, Offloaded, OpenError, Role};
use crdt::{ApplyError, ReplicaId, Replicated};
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use futures_util::{FutureExt, StreamExt};
use sync_daemon_engine::authors::{Identity, refusal_reason, report_refusal};
use sync_daemon_engine::conn::{End, Incoming, Pipe};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::OFFLOAD_BYTES;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::net::budget::{Budget, Permit};
use sync_daemon_engine::quota::{Allowance, Exceeded};
use sync_daemon_engine::wire::{Code, Refusal, Wire};
use sync_daemon_store::platform;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, oneshot};
use tokio_tungstenite::WebSocketStream;

use super::fanout::EncodedUpdate;
use super::strays::{Greeting, Library};
use super::{AT_ONCE, when_saved};
use crate::gateway::own_ids::OwnIds;
use crate::services::READ_ONLY;
use arrivals::{Offer, Search};
use guard::Guard;
use heads::{Report, Standing};
use inbox::Inbox;
use notices::{Notices, is_notice};
use rooms::{Change, Saved};

pub(crate) use rooms::Rooms;

/// How many bytes all connections together may keep of changes whose dependencies are missing, and of what clients say they have.
static WAITING: Budget = Budget::new(4 * MAX_TRANSFER);
/// How often changes are checked again while they wait for the users of their actors to be found, or to leave.
const RECHECK_EVERY: Duration = Duration::from_millis(500);

const OTHER: ApplyError = ApplyError::Refused("it is not an automerge document here, or it was deleted");
const CLOSED: ApplyError = ApplyError::Refused("the document cannot be opened");
const NOT_CARRIED: ApplyError = ApplyError::Refused("this daemon does not carry the document");
const TOO_MUCH: ApplyError =
    ApplyError::Refused("too many changes with missing dependencies, or too much sync state from clients");

/// What a connection waits for, besides messages.
enum Wake {
    /// A document has changed, or changes were missed. The receiver will get more.
    News(DocId, broadcast::Receiver<EncodedUpdate<Change>>, Result<EncodedUpdate<Change>, RecvError>),
    /// It is time to see whether a document that the client has asked for may still come.
    Missing(DocId, Search),
    /// It is time to check the waiting changes to a document again.
    Recheck(DocId),
}

type Wakes = FuturesUnordered<Pin<Box<dyn Future<Output = Wake> + Send>>>;

/// Messages that wait until their heads are on disk, and messages behind them. The flag is `false` if saving has failed.
type Waiting = FuturesOrdered<Pin<Box<dyn Future<Output = (Vec<u8>, bool)> + Send>>>;

/// What a client has sent about a document since their last exchange.
#[derive(Default)]
struct Heard {
    /// Whether there was a long message.
    long: bool,
    /// Whether a message has said what the client's copy has.
    has_report: bool,
    /// The latest heads of the client's copy, if it has reported any.
    heads: Vec<ChangeHash>,
}

/// What comes back from a message exchange between a client and a document.
struct Talk {
    session: Session,
    guard: Guard,
    standing: Standing,
    outcome: Outcome,
}

/// The result of such an exchange.
struct Outcome {
    /// Whether everything in the document is on disk.
    is_saved: bool,
    /// Whether the document still has no content here.
    is_missing: bool,
    reply: Result<Option<Vec<u8>>, ApplyError>,
    /// The quota that has made the document read-only for this client.
    exceeded: Option<Exceeded>,
}

/// A document that the client has open.
#[derive(Default)]
struct Open {
    guard: Guard,
    standing: Standing,
    /// Whether the client was told that its changes are refused because it may only read.
    is_told_read_only: bool,
    own_ids: OwnIds,
    /// Whether a [`Wake::Recheck`] is on its way.
    is_recheck_due: bool,
    /// The actor because of which the client was told that its changes are refused.
    told: Option<ReplicaId>,
    /// Whether a [`Wake::Missing`] is on its way.
    is_searching: bool,
    /// Whether the client has said that it has a copy. Only the first time is an [`Offer`].
    has_reported: bool,
}

/// Serves a connection until either side ends it.
pub(crate) async fn serve(
    ws: WebSocketStream<Pipe>,
    wire: Arc<Wire>,
    documents: Documents,
    rooms: Arc<Rooms>,
    refusal: Option<Refusal>,
) {
    rooms.listen(&documents).await;
    let has_store = documents.store().exists();
    let mut client = Client {
        documents,
        rooms,
        has_store,
        inbox: Arc::default(),
        wire,
        wakes: Wakes::new(),
        unsent: Waiting::new(),
        unsent_bytes: 0,
        open: SortedMap::new(),
        offers: SortedMap::new(),
        notices: Notices::default(),
        joined_as: None,
        waiting: WAITING.permit(),
    };
    let mut incoming = Incoming::new(ws);
    let mut greeting = Greeting::of(Library::AutomergeRepo);
    let end = match refusal {
        Some(refusal) => Err(refusal),
        None => client.talk(&mut incoming, &mut greeting).await,
    };
    client.rooms.leave(client.open.keys(), &client.inbox);
    client.offers.clear();
    client.set_peer_id(None);
    match &end {
        Err(refusal) if refusal.code() == Code::Unsupported => greeting.explain(&client.wire).await,
        Err(refusal) => client.wire.send_farewell(&repo::error(refusal.reason())).await,
        Ok(_) => {}
    }
    super::close(incoming, "automerge-repo", end).await;
}

struct Client {
    documents: Documents,
    rooms: Arc<Rooms>,
    has_store: bool,
    inbox: Arc<Inbox>,
    wire: Arc<Wire>,
    wakes: Wakes,
    /// Messages about documents, in order. Each one says what the daemon has, which must be on disk first.
    unsent: Waiting,
    unsent_bytes: usize,
    /// The client's open documents.
    open: SortedMap<DocId, Open>,
    /// The documents that are missing here, and that the client is about to deliver.
    offers: SortedMap<DocId, Offer>,
    notices: Notices,
    /// Its peer id, once it has identified itself.
    joined_as: Option<String>,
    /// The permit for the memory that the client's sync state and pending changes use.
    waiting: Permit,
}

impl Client {
    async fn talk(&mut self, incoming: &mut Incoming, greeting: &mut Greeting) -> End {
        let documents = self.documents.clone();
        self.wire.allowance(documents.quotas()).enter(self.wire.subject(), None)?;
        let mut session = new_session(documents).await?;
        loop {
            let has_room = self.unsent_bytes < AT_ONCE;
            tokio::select! {
                Some((message, is_saved)) = self.unsent.next() => {
                    if !is_saved && let Some(withdrawal) = session.withdraw_storage_id() {
                        warn_throttled!("a document cannot be saved: an automerge-repo client gets no more remote heads");
                        self.wire.send_whole(&withdrawal).await;
                    }
                    self.unsent_bytes -= message.len();
                    self.wire.send_whole(&message).await;
                }
                first = incoming.next_message(), if has_room => {
                    first.iter().flatten().try_for_each(|message| greeting.check(message))?;
                    let (due, end) = self.hear_all(&mut session, first, incoming).await;
                    let due = self.permitted(&mut session, due).await?;
                    self.note_offers(&due);
                    let has_asked = !due.is_empty();
                    session = self.sync(session, due, Some(incoming.take_permit())).await?;
                    if has_asked {
                        self.wire.release_admission();
                    }
                    match end {
                        Some(Ok(reason)) => return self.finish(session).await.map(|()| reason),
                        Some(end) => return end,
                        None => {}
                    }
                }
                messages = self.inbox.take() => {
                    let messages: Vec<Vec<u8>> = messages.iter().filter_map(|message| session.pass_on(message)).collect();
                    self.wire.send_each(&[], &messages).await;
                }
                Some(wake) = self.wakes.next(), if has_room => match wake {
                    Wake::News(doc, more, news) => {
                        let told = match news {
                            Ok(Some(change)) => session.tell(&doc, change.news()).map(|message| (message, change)),
                            Ok(None) | Err(RecvError::Lagged(_)) => Err(Behind),
                            Err(RecvError::Closed) => return Err(Refusal::stopping()),
                        };
                        self.listen(doc.clone(), more);
                        match told {
                            Ok((Some(message), change)) if self.has_store => {
                                let saved = change.saved(&self.documents, &doc).await?;
                                self.tell(message, Some(saved)).await;
                            }
                            Ok((Some(message), _)) => self.tell(message, None).await,
                            Ok((None, _)) => {}
                            Err(Behind) => session = self.sync(session, [(doc, Heard::default())].into(), None).await?,
                        }
                    }
                    Wake::Missing(doc, search) => self.continue_search(&mut session, doc, search).await?,
                    Wake::Recheck(doc) => {
                        self.open.entry(doc.clone()).and_modify(|open| open.is_recheck_due = false);
                        session = self.sync(session, [(doc, Heard::default())].into(), None).await?;
                    }
                },
            }
        }
    }

    /// Waits until the waiting changes of a client that has left are applied or refused.
    async fn finish(&mut self, mut session: Session) -> Result<(), Refusal> {
        self.open.values_mut().for_each(|open| open.own_ids = OwnIds::default());
        let mut ticks = tokio::time::interval(RECHECK_EVERY);
        loop {
            let is_undecided = |open: &Open| open.guard.is_waiting() && open.guard.refusal().is_none();
            let due = self.open.iter().filter(|(_, open)| is_undecided(open));
            let due = Vec::from_iter(due.map(|(doc, _)| doc.clone()));
            if due.is_empty() {
                return Ok(());
            }
            ticks.tick().await;
            for doc in due {
                session = self.exchange(session, &doc, Heard::default()).await?.0;
            }
        }
    }

    /// Processes a message and those already received after it. Returns the documents they are about, what was heard about each,
    /// and how the connection ended, if it did.
    async fn hear_all(
        &mut self,
        session: &mut Session,
        first: Result<Option<Bytes>, End>,
        incoming: &mut Incoming,
    ) -> (SortedMap<DocId, Heard>, Option<End>) {
        let (mut due, mut size, mut next) = (SortedMap::<DocId, Heard>::new(), 0, Some(first));
        while let Some(message) = next {
            let message = match message {
                Ok(Some(message)) => message,
                Ok(None) => return (due, self.look().await.err().map(Err)),
                Err(end) => return (due, Some(end)),
            };
            size += message.len();
            let long = message.len() >= OFFLOAD_BYTES;
            let report = Report::of(&message);
            let taken = match receive(&self.wire, session, message).await {
                Ok(Event::Sync { doc }) => {
                    let heard = due.entry(doc).or_default();
                    heard.long |= long;
                    heard.has_report |= report.is_some();
                    heard.heads = report.map(|report| report.heads).unwrap_or_default();
                    Ok(())
                }
                Ok(Event::Left) => return (due, Some(Ok("the client left".to_owned()))),
                Ok(event) => self.take(session, event, report).await,
                Err(fault) => Err(fault),
            };
            if let Err(fault) = taken {
                return (due, Some(Err(fault)));
            }
            next = if size < AT_ONCE { incoming.next_message().now_or_never() } else { None };
        }
        (due, None)
    }

    /// Those of these documents that the client may read. The app's backend is asked about them together.
    async fn permitted(
        &mut self,
        session: &mut Session,
        due: SortedMap<DocId, Heard>,
    ) -> Result<SortedMap<DocId, Heard>, Refusal> {
        let wire = Arc::clone(&self.wire);
        wire.granted().decide(due.keys()).await?;
        let (permitted, refused): (_, SortedMap<_, _>) =
            due.into_iter().partition(|(doc, _)| wire.granted().reads(doc));
        for (doc, heard) in refused {
            // Without a decision the client is told nothing. It is made to reconnect once there is one.
            let is_refused = !wire.granted().is_undecided(&doc);
            // The answer is that for a document which is not here, and nothing is kept of what was said about it.
            if is_refused {
                self.miss(session, &doc).await;
            }
            session.give_up(&doc);
            if is_refused && heard.has_report {
                self.tell_unsaved(session, &doc, "the access token does not allow the document").await;
            }
        }
        Ok(permitted)
    }

    /// Notes which documents the client may deliver. This precedes all exchanges, because one of them can spread the URL of another.
    fn note_offers(&mut self, due: &SortedMap<DocId, Heard>) {
        for (doc, heard) in due {
            let has_reported = self.open.get(doc).is_some_and(|open| open.has_reported);
            if !has_reported && !heard.heads.is_empty() && self.wire.granted().writes(doc) {
                self.offers.insert(doc.clone(), self.rooms.arrivals().offer(doc));
            }
        }
    }

    fn identity(&self) -> Identity {
        Identity { subject: self.wire.subject().cloned(), may_relay: self.wire.granted().access().daemon }
    }

    fn set_peer_id(&mut self, id: Option<String>) {
        if let Some(subject) = self.wire.subject() {
            id.iter().for_each(|id| self.rooms.peer_ids().join(id, subject));
            self.joined_as.iter().for_each(|id| self.rooms.peer_ids().leave(id, subject));
        }
        self.joined_as = id;
    }

    /// Checks whether a silent client may stay.
    async fn look(&mut self) -> Result<(), Refusal> {
        if self.joined_as.is_none() {
            return Err("the client did not identify itself in time".to_owned().into());
        } else if self.documents.is_stopped() {
            return Err(Refusal::stopping());
        }
        self.wire.drain().await;
        Ok(())
    }

    /// Handles messages that are not about the content of a document.
    async fn take(
        &mut self,
        session: &mut Session,
        event: Event,
        report: Option<Report>,
    ) -> Result<(), Refusal> {
        match event {
            Event::Joined { peer, reply } => {
                self.set_peer_id(Some(peer));
                self.wire.send_whole(&reply).await;
            }
            Event::Ephemeral(message) if self.wire.granted().reads(&message.doc) => {
                self.publish(message).await?;
            }
            Event::OverLimit { reason, reply } => {
                warn_throttled!(reason, "dropped a message of an automerge-repo client that exceeds a limit");
                if let Some(reply) = reply {
                    self.wire.send_whole(&reply).await;
                }
                match report.map(|report| report.doc) {
                    Some(Some(doc)) => {
                        self.offers.remove(&doc);
                        self.tell_unsaved(session, &doc, reason).await;
                    }
                    Some(None) => self.tell(repo::error(&reason), None).await,
                    None => {}
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Passes an ephemeral message on, unless it is an echo: clients send back what they receive.
    async fn publish(&mut self, message: Ephemeral) -> Result<(), Refusal> {
        if is_notice(&message) || self.rooms.has_seen(&message) {
            return Ok(());
        }
        let documents = self.documents.clone();
        let doc = message.doc.clone();
        let (rooms, from) = (Arc::clone(&self.rooms), Arc::clone(&self.inbox));
        let identity = self.identity();
        let author = identity.subject.clone().filter(|_| self.joined_as.as_ref() == Some(&message.author));
        let publish = move |driver: &mut Driver, now| {
            if rooms.peer_ids().admit(driver, &message, &identity) {
                rooms.publish(driver, now, message, &from, author);
            }
        };
        Ok(documents.with(&doc, publish).await?)
    }

    /// Starts to search for a document that the client has asked for, unless a search is running.
    fn start_search(&mut self, doc: &DocId) {
        let Some(open) = self.open.get_mut(doc).filter(|open| !open.is_searching) else { return };
        open.is_searching = true;
        self.pause_search(doc.clone(), Search::new());
    }

    fn pause_search(&self, doc: DocId, search: Search) {
        self.wakes.push(Box::pin(tokio::time::sleep(search.pause()).map(|()| Wake::Missing(doc, search))));
    }

    /// Lets the client wait for as long as the document may still come. Its arrival is a change like any other.
    async fn continue_search(
        &mut self,
        session: &mut Session,
        doc: DocId,
        mut search: Search,
    ) -> Result<(), Refusal> {
        if session.asks(&doc) && search.look(self.rooms.arrivals(), &self.documents, &doc).await? {
            self.pause_search(doc, search);
            return Ok(());
        }
        self.miss(session, &doc).await;
        self.open.entry(doc).and_modify(|open| open.is_searching = false);
        Ok(())
    }

    /// Tells the client that a document is not here, if it waits for that.
    async fn miss(&mut self, session: &mut Session, doc: &DocId) {
        if let Some(message) = session.unavailable(doc) {
            self.wire.send_whole(&message).await;
        }
    }

    /// Waits for the next change of a document.
    fn listen(&self, doc: DocId, mut news: broadcast::Receiver<EncodedUpdate<Change>>) {
        self.wakes.push(Box::pin(async move {
            let told = news.recv().await;
            Wake::News(doc, news, told)
        }));
    }

    /// Sends a message about a document, after the previous ones, and only once `saved` has fired.
    async fn tell(&mut self, message: Vec<u8>, saved: Option<Saved>) {
        if saved.is_none() && self.unsent.is_empty() {
            return self.wire.send_whole(&message).await;
        }
        self.unsent_bytes += message.len();
        self.unsent.push_back(Box::pin(async move {
            match saved {
                Some(saved) => (message, saved.await),
                None => (message, true),
            }
        }));
    }

    /// Tells the client that its changes to a document are refused: its adapter with an `error`, and its app with a notice.
    async fn tell_refusal(&mut self, session: &Session, doc: &DocId, error: impl Display, reason: &str) {
        self.tell(repo::error(&format!("{doc}: {error}")), None).await;
        self.notify(session, doc, Some(reason)).await;
    }

    /// Tells the app that its changes to a document are ignored.
    async fn tell_unsaved(&mut self, session: &Session, doc: &DocId, cause: impl Display) {
        self.notify(session, doc, Some(&format!("the edits are not saved: {cause}"))).await;
    }

    /// Tells the app why its changes to a document are refused, or that they no longer are.
    async fn notify(&mut self, session: &Session, doc: &DocId, reason: Option<&str>) {
        let notice = self.notices.next(self.documents.id(), doc, reason);
        // The session does not know a document beyond the limit of open ones.
        let message = session.pass_on(&notice).unwrap_or_else(|| notice.encode());
        self.tell(message, None).await;
    }

    /// After an exchange: protects the client's actor, and sees to the changes that wait.
    async fn follow_up(&mut self, session: &Session, doc: &DocId) {
        let Some(open) = self.open.get_mut(doc) else { return };
        let own = Vec::from_iter(open.guard.own_id(self.wire.subject()));
        open.own_ids.set(&self.documents, doc, &self.wire, self.wire.granted().writes(doc), own).await;
        if open.guard.is_waiting() && !std::mem::replace(&mut open.is_recheck_due, true) {
            let doc = doc.clone();
            self.wakes.push(Box::pin(tokio::time::sleep(RECHECK_EVERY).map(|()| Wake::Recheck(doc))));
        }
        let (refusal, has_unstored) = (open.guard.refusal(), open.standing.has_unstored());
        if std::mem::replace(&mut open.is_told_read_only, has_unstored) != has_unstored {
            if !has_unstored {
                self.notify(session, doc, None).await;
            } else if self.documents.is_read_only() {
                self.tell_unsaved(session, doc, READ_ONLY).await;
            } else {
                self.tell_unsaved(session, doc, "the access token only allows reading the document").await;
            }
        } else if std::mem::replace(&mut open.told, refusal) != refusal {
            match refusal.map(refusal_reason) {
                Some(reason) => self.tell_refusal(session, doc, &reason, &reason).await,
                None => self.notify(session, doc, None).await,
            }
        }
    }

    /// Exchanges messages between the client and these documents. What the client wrote is applied even if it no longer reads
    /// the answers. `permit` belongs to the last message, the only one that may be long.
    async fn sync(
        &mut self,
        mut session: Session,
        due: SortedMap<DocId, Heard>,
        mut permit: Option<Permit>,
    ) -> Result<Session, Refusal> {
        let mut told = Ok(());
        for (doc, heard) in due {
            let (long, has_copy) = (heard.long, !heard.heads.is_empty());
            let outcome;
            (session, outcome) = self.exchange(session, &doc, heard).await?;
            if has_copy && outcome.reply == Err(OTHER) {
                self.tell_unsaved(&session, &doc, "the document was deleted, or is of another kind").await;
            }
            permit = permit.filter(|_| !long);
            if told.is_ok() {
                told = self.answer(&mut session, doc.clone(), outcome.is_saved, outcome.reply).await;
            }
            if let Some(exceeded) = outcome.exceeded {
                let reason = format!("the edits are not saved: {}", exceeded.explain("a quota allows"));
                self.tell_refusal(&session, &doc, exceeded, &reason).await;
            }
            self.follow_up(&session, &doc).await;
        }
        told.map(|()| session)
    }

    /// Exchanges messages between the client and a document. A long exchange does not block other documents.
    async fn exchange(
        &mut self,
        session: Session,
        doc: &DocId,
        Heard { long, heads, .. }: Heard,
    ) -> Result<(Session, Outcome), Refusal> {
        let documents = self.documents.clone();
        let allowance = self.wire.allowance(documents.quotas());
        allowance.enter(self.wire.subject(), Some(doc.as_str()))?;
        if documents.is_read_only() && self.open.is_empty() {
            self.tell(repo::error(READ_ONLY), None).await;
        }
        if !self.open.contains_key(doc) {
            self.open.insert(doc.clone(), Open { guard: Guard::new(!session.asks(doc)), ..Open::default() });
            let news = self.rooms.enter(&self.documents, doc, &self.inbox);
            self.listen(doc.clone(), news);
        }
        let (answer, talk) = oneshot::channel();
        let (id, writer) =
            (doc.clone(), self.wire.granted().writes(doc).then(|| (allowance, self.identity())));
        let open = self.open.entry(doc.clone()).or_default();
        open.has_reported |= !heads.is_empty();
        open.standing.report(heads);
        let state = (session, std::mem::take(&mut open.guard), std::mem::take(&mut open.standing));
        let talks = move |driver: &mut Driver, now| talk_in(driver, now, state, id, writer, long, answer);
        documents.with_doc(doc, talks).await?;
        let Talk { session, guard, standing, mut outcome } = talk.await.map_err(|_| Refusal::stopping())?;
        (open.guard, open.standing) = (guard, standing);
        let client = self.joined_as.as_deref().unwrap_or_default();
        if let Some(heads) = open.standing.finish(doc, documents.id(), client) {
            outcome.reply = outcome.reply.map(|_| Some(heads));
        }
        for actor in open.guard.finish() {
            report_refusal(documents.metrics(), doc, actor, self.wire.subject().map(|subject| &**subject));
        }
        if outcome.reply.is_err() {
            open.guard.give_up();
        }
        let is_refused =
            outcome.reply.is_err() || outcome.exceeded.is_some() || open.guard.refusal().is_some();
        if is_refused || !outcome.is_missing {
            self.offers.remove(doc);
        }
        Ok((session, outcome))
    }

    /// Sends the result of an exchange.
    async fn answer(
        &mut self,
        session: &mut Session,
        doc: DocId,
        is_saved: bool,
        reply: Result<Option<Vec<u8>>, ApplyError>,
    ) -> Result<(), Refusal> {
        let reply = if self.waiting.resize(session.waiting()) { reply } else { Err(TOO_MUCH) };
        let reply = match reply {
            Ok(reply) => reply,
            Err(ApplyError::Engine(why)) => return Err(format!("{doc}: {why}").into()),
            Err(error) => {
                if error != OTHER {
                    warn_throttled!(%doc, %error, "rejected changes from an automerge-repo client");
                    self.tell_unsaved(session, &doc, error).await;
                }
                let missing = session.unavailable(&doc);
                session.give_up(&doc);
                self.offers.remove(&doc);
                self.waiting.resize(session.waiting());
                missing
            }
        };
        let waits = reply.is_some() && self.has_store && !is_saved;
        let saved =
            if waits { Some(when_saved(&self.documents, &doc).await?.boxed().shared()) } else { None };
        if session.asks(&doc) {
            self.start_search(&doc);
        }
        let Some(reply) = reply else { return Ok(()) };
        self.tell(reply, saved).await;
        Ok(())
    }
}

/// Lets a session process a message.
async fn receive(wire: &Wire, session: &mut Session, message: Bytes) -> Result<Event, Refusal> {
    let is_long = message.len() >= OFFLOAD_BYTES;
    let event = if is_long {
        offloaded(session, move |session| session.receive(&message)).await?
    } else {
        session.receive(&message)
    };
    let event = event.map_err(|fault| Code::Invalid.because(fault))?;
    if is_long && let Event::Sync { doc } = &event {
        wire.granted().decide([doc]).await?;
        if !wire.granted().writes(doc) {
            // Nothing is kept of it; this happens here, not in the document's lane.
            let doc = doc.clone();
            offloaded(session, move |session| drop(session.news(&doc, &AutomergeDoc::new(ReplicaId::MIN))))
                .await?;
        }
    }
    Ok(event)
}

/// Works on a long message on another thread, since that may take seconds.
async fn offloaded<R: Send + 'static>(
    session: &mut Session,
    work: impl FnOnce(&mut Session) -> R + Send + 'static,
) -> Result<R, Refusal> {
    let mut taken = std::mem::replace(session, Session::new(""));
    let done = platform::offload(move || (work(&mut taken), taken)).await;
    let (result, taken) = done.ok_or_else(|| Code::Invalid.because("a message could not be decoded"))?;
    *session = taken;
    Ok(result)
}

/// The session for a new connection, with a storage id if the daemon has a working store.
async fn new_session(documents: Documents) -> Result<Session, Refusal> {
    let session = Session::new(&documents.id().to_string());
    // Only the id of a daemon begins with the number of its store.
    if !documents.store().exists()
        || documents.config().role != Role::Daemon
        || documents.store().failure().await?.is_some()
    {
        return Ok(session);
    }
    Ok(session.with_storage_id(&format!("{:016x}", platform::store_of(documents.id()))))
}

/// Applies what the client sent to a document, and computes the answer. `writer` is given for a client that may write.
fn talk_in(
    driver: &mut Driver,
    now: Millis,
    (mut session, mut guard, mut standing): (Session, Guard, Standing),
    id: DocId,
    writer: Option<(Arc<Allowance>, Identity)>,
    long: bool,
    answer: oneshot::Sender<Talk>,
) {
    let (mut news, mut exceeded, may_write) = (None, None, writer.is_some());
    let (writer, identity) = writer.unzip();
    guard.prepare(driver, now, &id, &session, identity.as_ref());
    if !may_write {
        session.set_read_only(&id);
    }
    if driver.node.version(&id).is_none() {
        // A missing document counts as empty, and is created once it gets content. Long messages are not checked for that.
        let mut nothing = AutomergeDoc::new(ReplicaId::MIN);
        let found = if long && may_write { Ok(None) } else { guard.news(&mut session, &id, &nothing) };
        let made = found.and_then(|delta| {
            let is_new = may_write && (long || delta.is_some());
            news = delta;
            exceeded =
                writer.as_ref().filter(|_| is_new).and_then(|allowance| allowance.reserve_new(&id).err());
            if exceeded.is_some() {
                session.set_read_only(&id);
                return Ok(false);
            }
            if is_new {
                driver
                    .node
                    .open(&id, Kind::AUTOMERGE)
                    .map_err(|error| if error == OpenError::NotCarried { NOT_CARRIED } else { CLOSED })?;
            }
            Ok(is_new)
        });
        if made != Ok(true) {
            let reply = made.and_then(|_| session.reply(&id, &mut nothing));
            standing.compare(&session, &id, &nothing, may_write, matches!(reply, Ok(Some(_))));
            let _ = answer.send(Talk {
                session,
                guard,
                standing,
                outcome: Outcome { is_saved: true, is_missing: true, reply, exceeded },
            });
            return;
        }
    }
    let name = id.clone();
    let was_saved = driver.node.version(&id).is_some_and(|version| driver.is_saved(&id, version));
    let talk = move |offloaded: &mut Offloaded<AnyDoc>| {
        let (mut wrote, mut is_missing) = (false, false);
        let reply = offloaded.edit(|doc| {
            doc.as_automerge_mut().ok_or(OTHER).and_then(|doc| {
                let news =
                    news.map_or_else(|| guard.news(&mut session, &name, doc), |delta| Ok(Some(delta)))?;
                // Changes that the client may not make are ignored; it can still read.
                if let Some((delta, allowance)) = news.zip(writer) {
                    match allowance.charge(&name, delta.body.len()) {
                        Ok(()) => wrote = guard.apply(doc, &delta)?,
                        Err(quota) => {
                            exceeded = Some(quota);
                            session.set_read_only(&name);
                        }
                    }
                }
                is_missing = doc.version().is_empty();
                let reply = session.reply(&name, doc)?;
                standing.compare(&session, &name, doc, may_write, reply.is_some());
                Ok(reply)
            })
        });
        let outcome = Outcome { is_saved: was_saved && !wrote, is_missing, reply, exceeded };
        Talk { session, guard, standing, outcome }
    };
    driver.work_in(now, &id, long, talk, answer);
}
