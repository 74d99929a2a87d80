//! [`Peer`]: the handle that apps use.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crdt::doc::{AnyDoc, Patch, Rescue};
use crdt::sync::{Config, DocId, Interest, Kind, Lane, MAX_INTERESTS, Millis, Node, OpenError, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::auth::AccessToken;
use crate::config::PeerConfig;
use crate::error::{PeerError, StartError};
use crate::lane::driver::{Command, Driver, EVENTS, Event, INPUTS, Work};
use crate::lane::{self, LANES, Lanes};
use crate::net::dial::{self, Dialer, Target};
use crate::net::listener::{self, Gate};
use crate::options::PeerOptions;
use crate::peer::write_concern::Token;
use crate::platform::{self, TcpListener};
use crate::status::{self, PeerStatus, Progress, Status};
use crate::store::{Opened, Shared, Store};
use crate::supervisor::Supervisor;

mod edit;
mod start;
mod wait;
pub(crate) mod write_concern;

/// A running peer: documents, a store, and links to other peers. Clones are cheap handles to the same peer, which stops when the
/// last one is dropped.
///
/// The [front page](crate) has an example with two.
#[derive(Clone, Debug)]
pub struct Peer(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The configuration that all lanes share.
    config: Config,
    options: PeerOptions,
    address: Option<SocketAddr>,
    cluster_size: Option<usize>,
    dialer: Dialer,
    /// The state of the connection to each configured peer.
    peers: Vec<watch::Receiver<PeerStatus>>,
    supervisor: Supervisor,
    lanes: Lanes,
    /// The state of the store, which can be read without waiting for a lane.
    store: Option<Arc<Shared>>,
    /// Closed when all lanes have ended and all writes are on disk.
    running: watch::Receiver<()>,
    events: broadcast::Sender<Event>,
    /// The task that accepts connections.
    listening: Mutex<Option<JoinHandle<()>>>,
}

/// A peer that may have stopped.
#[derive(Clone, Debug)]
pub(crate) struct WeakPeer(Weak<Inner>);

impl WeakPeer {
    pub(crate) fn upgrade(&self) -> Option<Peer> {
        self.0.upgrade().map(Peer)
    }
}

/// The result of an edit.
#[derive(Clone, Debug)]
pub struct Written<R> {
    /// What the edit's closure returned.
    pub value: R,
    /// The document's version after the edit: a peer that covers this version has the edit.
    pub version: VersionVector,
}

impl<R> Written<R> {
    /// The version as text, for a reader elsewhere that must see this edit.
    pub fn token(&self) -> Token {
        Token::from(&self.version)
    }
}

impl Peer {
    /// Starts a peer. Each start writes as a new replica, so that two edits can never get the same id, even after a restored backup
    /// or with a copied data directory.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: PeerConfig) -> Result<Peer, StartError> {
        Peer::start_with(config, PeerOptions::default()).await
    }

    /// Starts a peer as [`start`](Self::start) does, with further options.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start_with(config: PeerConfig, options: PeerOptions) -> Result<Peer, StartError> {
        let targets = config.peers.iter().map(|peer| Target::parse(peer)).collect::<Result<Vec<_>, _>>()?;
        let dialer = Dialer::new(&config.credentials, &targets)?;
        let gate = Gate::new(&config)?;
        let listener = match config.listen {
            Some(address) => Some(listen(address, config.insecure || gate.is_closed()).await?),
            None => None,
        };
        let parts = (0..LANES).map(|number| lane::part(&config.interest, number));
        if parts.map(|part| part.prefixes.len() + part.names.len()).any(|wanted| wanted > MAX_INTERESTS) {
            return Err(StartError::TooManyInterests);
        }
        let address = listener.as_ref().and_then(|listener| listener.local_addr().ok());
        let opened = match config.data_dir.clone() {
            Some(dir) => Some(Store::open_apart(dir, config.cache_bytes).await?),
            None => None,
        };
        let id = match &opened {
            Some(opened) if config.role == Role::Daemon => platform::new_daemon(opened.id),
            // No other peer counts an app's disk, and readers of a document need not learn which edits came from one device.
            _ => platform::new_identity(),
        };
        let cache_bytes = if opened.is_some() { (config.cache_bytes / LANES).max(1) } else { usize::MAX };
        let (senders, inputs): (Vec<_>, Vec<_>) = (0..LANES).map(|_| mpsc::channel(INPUTS)).unzip();
        let common = Config {
            address: address.map(|address| gate.url(address)).unwrap_or_default(),
            interest: config.interest.clone(),
            cache_bytes,
            aside_bytes: lane::ASIDE_BYTES,
            max_drift: u64::try_from(config.max_drift.as_millis()).unwrap_or(u64::MAX),
            fleet: config.fleet,
            ..Config::new(id, &config.name, config.role)
        };
        let mut nodes: Vec<Node<AnyDoc>> = (0..LANES)
            .map(|number| {
                let interest = lane::part(&common.interest, number);
                let lane = Some(Lane { number: number as u8, of: LANES as u8 });
                Node::new(Config { interest, lane, ..common.clone() }, fastrand::u64(..))
            })
            .collect();
        let (store, threads, outboxes) = match opened {
            Some(Opened { store, threads, .. }) => {
                let outboxes = start::park(&store, &common, &mut nodes)?;
                (Some(store), Some(threads), outboxes)
            }
            None => Default::default(),
        };
        let events = broadcast::channel(EVENTS).0;
        let supervisor = store.as_ref().map(|store| store.shared.supervisor()).unwrap_or_default();
        let mut drivers = JoinSet::new();
        let lanes = nodes.into_iter().zip(inputs).zip(&senders).zip(outboxes).enumerate();
        for (number, (((node, inputs), commands), outbox)) in lanes {
            let (store, events) = (store.clone(), events.clone());
            let commands = commands.downgrade();
            let driver = Driver::new(number, node, store, targets.len(), commands, events, outbox);
            drivers.spawn(supervisor.watch(format!("lane {number}"), driver.run(inputs)));
        }
        let store = store.map(|store| store.shared);
        let (still, running) = watch::channel(());
        tokio::spawn(async move {
            while drivers.join_next().await.is_some() {}
            if let Some(threads) = threads {
                threads.ended().await;
            }
            drop(still);
        });
        let lanes = Lanes::new(senders);
        let mut peers = Vec::new();
        for target in targets {
            let (dialer, lanes, events) = (dialer.clone(), lanes.downgrade(), events.clone());
            let (report, status) = watch::channel(target.status());
            peers.push(status);
            let name = format!("the dialer of peer {}", peers.len());
            let task = dial::keep(target, dialer, config.dial_backoff_max, lanes, events, report);
            tokio::spawn(supervisor.watch(name, task));
        }
        let listening = Mutex::new(None);
        let cluster_size = config.cluster_size;
        let inner = Inner {
            config: common,
            options,
            address,
            cluster_size,
            dialer,
            peers,
            supervisor,
            lanes,
            store,
            running,
            events,
            listening,
        };
        let peer = Peer(Arc::new(inner));
        if let Some(listener) = listener {
            let task = listener::accept(listener, gate, peer.downgrade());
            let task = tokio::spawn(peer.supervisor().watch("the accept loop".to_owned(), task));
            *peer.listening() = Some(task);
        }
        Ok(peer)
    }

    /// The replica that this peer writes as.
    pub fn id(&self) -> ReplicaId {
        self.0.config.id
    }

    pub(crate) fn config(&self) -> &Config {
        &self.0.config
    }

    pub(crate) fn options(&self) -> &PeerOptions {
        &self.0.options
    }

    /// The address that it listens on, if any.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.0.address
    }

    /// Sets the access token to show from the next connection on. A daemon closes a connection when its token expires, and
    /// [`Event::TurnedAway`] then tells the app to get a new one.
    pub fn set_access_token(&self, token: Option<AccessToken>) {
        self.0.dialer.show(token);
    }

    fn listening(&self) -> std::sync::MutexGuard<'_, Option<JoinHandle<()>>> {
        self.0.listening.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn downgrade(&self) -> WeakPeer {
        WeakPeer(Arc::downgrade(&self.0))
    }

    pub(crate) fn supervisor(&self) -> &Supervisor {
        &self.0.supervisor
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.0.lanes.is_stopped()
    }

    pub(crate) fn lanes(&self) -> Option<Lanes> {
        (!self.is_stopped()).then(|| self.0.lanes.clone())
    }

    /// Runs `work` in the driver of a document, between two of its inputs.
    pub(crate) async fn with<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> Result<R, PeerError> {
        run(self.0.lanes.of(doc), work, Command::Run).await
    }

    /// Runs `work` in the driver of each lane in turn.
    async fn with_each<R: Send + 'static>(
        &self,
        work: impl Fn(&mut Driver) -> R + Clone + Send + 'static,
    ) -> Result<Vec<R>, PeerError> {
        let mut results = Vec::new();
        for lane in self.0.lanes.all() {
            let work = work.clone();
            results.push(run(Some(lane), move |driver, _| work(driver), Command::Run).await?);
        }
        Ok(results)
    }

    /// Runs `work` once the document is in memory, or at once if this peer does not have it.
    pub(crate) async fn with_doc<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> Result<R, PeerError> {
        run(self.0.lanes.of(doc), work, |work| Command::On { doc: doc.clone(), work }).await
    }

    /// Reads a document; `None` if this peer does not have it or it is of another kind.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn read<R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl FnOnce(&Doc) -> R + Send + 'static,
    ) -> Result<Option<R>, PeerError> {
        let id = doc.clone();
        self.with_doc(doc, move |driver, _| driver.node.doc(&id).and_then(AnyDoc::as_doc).map(read)).await
    }

    /// Opens a document, so that this peer requests it from others. One that it does not have is created empty.
    ///
    /// # Errors
    /// See [`PeerError`].
    pub async fn open(&self, doc: &DocId, kind: Kind) -> Result<(), PeerError> {
        let id = doc.clone();
        self.with_doc(doc, move |driver, _| driver.node.open(&id, kind).map(|_| ())).await??;
        Ok(())
    }

    /// Recovers edits that exist only here, in a document so far behind that it cannot be merged any more ([`Event::Refused`]).
    /// Returns the edits, for review, and the document as the other peer has it. `None` if no peer has sent such a document
    /// since this peer started, or if it did not fit in memory. Changes nothing.
    ///
    /// To continue, [`Rescue::apply`] the edits and [apply](Self::apply) the resulting document to a new peer with an empty data
    /// directory, which gets its other documents from its peers. Once the document is [durable](Self::wait_durable) there, the
    /// old directory can be deleted. The old peer cannot continue with it, as it would use ids of earlier edits again.
    ///
    /// ```no_run
    /// # use sync_daemon::{Peer, PeerConfig, PeerError};
    /// # use crdt::sync::{DocId, Kind};
    /// # use crdt::{Replicated, VersionVector};
    /// # async fn go_on(old: Peer, note: DocId, config: PeerConfig) -> Result<(), Box<dyn std::error::Error>> {
    /// let Some(rescue) = old.rescue(&note).await? else { return Ok(()) };
    /// let (doc, left) = rescue.apply(1_700_000_000_000, |edit| {
    ///     println!("{edit}");
    ///     true
    /// });
    /// assert!(left.is_empty(), "show these to the user: the places they belong to are gone");
    /// let new = Peer::start(config).await?;
    /// new.apply(&note, Kind::DOC, doc.delta_since(&VersionVector::new())).await?;
    /// new.wait_durable(&note, doc.version()).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::OtherKind`] if it is not a [`Doc`]; [`PeerError::Apply`] if the other peer sent
    /// something that is not a valid document.
    pub async fn rescue(&self, doc: &DocId) -> Result<Option<Rescue>, PeerError> {
        let id = doc.clone();
        let found = self.with_doc(doc, move |driver, _| {
            let Some(theirs) = driver.node.ahead(&id) else { return Ok(None) };
            let late = driver.node.doc(&id).and_then(AnyDoc::as_doc).ok_or(PeerError::OtherKind)?;
            let mut onto = Doc::new(platform::new_identity());
            onto.apply(theirs)?;
            Ok(Some(late.rescue(onto)))
        });
        found.await?
    }

    /// Deletes a document of any kind, here and at all other peers as soon as they hear of it ([`Event::Deleted`]). What others write
    /// in it until then is deleted too, and its name cannot be used again. Returns the version to pass to
    /// [`wait_durable`](Self::wait_durable); `None` if there is nothing to delete.
    ///
    /// ```
    /// use sync_daemon::{Peer, PeerConfig, PeerError};
    /// # use crdt::sync::OpenError;
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// let note = "notes/a".parse()?;
    /// peer.transact(&note, |tx| tx.put("x", 1)).await?;
    /// assert!(peer.delete(&note).await?.is_some());
    /// let late = peer.transact(&note, |tx| tx.put("x", 2)).await;
    /// assert!(matches!(late, Err(PeerError::Open(OpenError::Deleted))));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn delete(&self, doc: &DocId) -> Result<Option<VersionVector>, PeerError> {
        let id = doc.clone();
        let delete = move |driver: &mut Driver, now| {
            driver.node.delete(now, &id).then(|| driver.node.version(&id).cloned().unwrap_or_default())
        };
        self.with(doc, delete).await
    }

    /// Takes out a deleted document as it last was here, so that an app can copy edits that nobody else has into another document.
    /// Works once for each document. `None` for a daemon, for a document that this peer deleted itself while it was not in
    /// memory, and after sixteen more deletions.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn take_deleted(&self, doc: &DocId) -> Result<Option<AnyDoc>, PeerError> {
        let id = doc.clone();
        self.with(doc, move |driver, _| driver.node.take_deleted(&id)).await
    }

    pub(crate) async fn is_deleted(&self, doc: &DocId) -> bool {
        let id = doc.clone();
        let kind = self.with(doc, move |driver, _| driver.node.kind(&id)).await;
        kind.is_ok_and(|kind| kind == Some(Kind::DELETED))
    }

    /// The version of a document; empty if this peer does not have it.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn version(&self, doc: &DocId) -> Result<VersionVector, PeerError> {
        let id = doc.clone();
        let version = move |driver: &mut Driver, _| driver.node.version(&id).cloned();
        Ok(self.with(doc, version).await?.unwrap_or_default())
    }

    /// Adds documents to those that this app wants to receive. What a daemon carries cannot change while it runs.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`OpenError::NotCarried`] for a daemon that does not carry all of these;
    /// [`PeerError::TooManyInterests`] for thousands of names or prefixes, of which only some were added.
    pub async fn subscribe(&self, interest: Interest) -> Result<(), PeerError> {
        if self.0.config.role == Role::Daemon {
            let carried = self.0.config.interest.includes_all(&interest);
            return if carried { Ok(()) } else { Err(OpenError::NotCarried.into()) };
        }
        let mut all = true;
        for (number, lane) in self.0.lanes.all().enumerate() {
            let part = lane::part(&interest, number);
            if !part.prefixes.is_empty() || !part.names.is_empty() {
                all &= run(Some(lane), move |driver, _| driver.node.subscribe(part), Command::Run).await?;
            }
        }
        if all { Ok(()) } else { Err(PeerError::TooManyInterests) }
    }

    /// Sets what others see as this peer's presence in a document, such as a user's name and cursor, up to 128 KiB; `None` removes it.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn set_presence(&self, doc: &DocId, value: Option<Vec<u8>>) -> Result<(), PeerError> {
        let id = doc.clone();
        self.with(doc, move |driver, now| driver.node.set_presence(now, &id, value)).await
    }

    /// All peers that are present in a document, this one included, with what each has set.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn presence(&self, doc: &DocId) -> Result<Vec<(ReplicaId, Vec<u8>)>, PeerError> {
        let id = doc.clone();
        self.with(doc, move |driver, _| driver.node.presence(&id)).await
    }

    /// Everything that happens from now on. A receiver that falls thousands of events behind is told how many it missed
    /// ([`RecvError::Lagged`](broadcast::error::RecvError)) and should then read its documents again.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.0.events.subscribe()
    }

    /// Whether this peer is connected, and how many of its edits have not reached others yet. Goes through all documents.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn progress(&self) -> Result<Progress, PeerError> {
        Ok(status::progress(&self.with_each(|driver| driver.standing()).await?))
    }

    /// Whether documents are stored at all.
    pub(crate) fn has_store(&self) -> bool {
        self.0.store.is_some()
    }

    /// The reason why the store has failed, if it has.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn store_failure(&self) -> Result<Option<String>, PeerError> {
        let stopped = self.is_stopped();
        if stopped { Err(PeerError::Stopped) } else { Ok(self.0.store.as_ref().and_then(|s| s.failure())) }
    }

    /// The documents that could not be read from the store, and why.
    pub(crate) fn quarantined(&self) -> Vec<String> {
        self.0.store.as_ref().map(|store| store.quarantined()).unwrap_or_default()
    }

    /// What other peers have changed in a document since the last call. The first call returns nothing and starts the recording.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn patches(&self, doc: &DocId) -> Result<Vec<Patch>, PeerError> {
        let id = doc.clone();
        let take = move |driver: &mut Driver, _: Millis| {
            let doc = driver.node.doc_mut(&id)?.as_doc_mut()?;
            doc.record_patches();
            Some(doc.take_patches())
        };
        Ok(self.with_doc(doc, take).await?.unwrap_or_default())
    }

    /// The state of this peer: its links, documents and store.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn status(&self) -> Result<Status, PeerError> {
        self.status_within("", status::LISTED).await
    }

    /// The same, about the documents whose names start with `prefix`. Lists at most `list` of them.
    pub(crate) async fn status_within(&self, prefix: &str, list: usize) -> Result<Status, PeerError> {
        let prefix: Arc<str> = prefix.into();
        let all = self.with_each(move |driver| driver.status(&prefix, list)).await?;
        let whole = all.into_iter().reduce(|mut whole, lane| {
            whole.add(lane, list);
            whole
        });
        let whole = whole.ok_or(PeerError::Stopped)?;
        let store = self.0.store.as_deref();
        let failed = store.and_then(Shared::failure).map(|reason| format!("failed: {reason}"));
        let fine = if store.is_some() { "ok" } else { "memory" };
        Ok(Status {
            cluster_size: self.0.cluster_size,
            store: failed.unwrap_or_else(|| fine.to_owned()),
            failure: self.supervisor().death().map(ToString::to_string),
            peers: self.0.peers.iter().map(|peer| peer.borrow().clone()).collect(),
            quarantined: self.quarantined(),
            compaction: store.map(Shared::compaction).unwrap_or_default(),
            ..whole
        })
    }

    /// Stops the peer: it accepts no more connections, saves all writes, and closes its links. When this returns, its address and
    /// data directory can be used again.
    pub async fn shutdown(&self) {
        self.supervisor().stopping();
        let listening = self.listening().take();
        if let Some(task) = listening {
            task.abort();
            let _ = task.await;
        }
        for lane in self.0.lanes.all() {
            let _ = lane.send(Command::Stop).await;
        }
        let mut running = self.0.running.clone();
        while running.changed().await.is_ok() {}
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.supervisor.stopping();
        if let Some(task) = self.listening.get_mut().unwrap_or_else(PoisonError::into_inner).take() {
            task.abort();
        }
        // Connections keep the lanes alive too, and without a handle nothing else could stop them.
        for lane in self.lanes.all() {
            if let Err(mpsc::error::TrySendError::Full(stop)) = lane.try_send(Command::Stop)
                && let Ok(runtime) = tokio::runtime::Handle::try_current()
            {
                let lane = lane.clone();
                runtime.spawn(async move { lane.send(stop).await });
            }
        }
    }
}

/// Runs `work` in a driver, when the `command` made of it says.
async fn run<R: Send + 'static>(
    lane: Option<&mpsc::Sender<Command>>,
    work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    command: impl FnOnce(Work) -> Command,
) -> Result<R, PeerError> {
    let (reply, answer) = oneshot::channel();
    let work = Box::new(move |driver: &mut Driver, now| drop(reply.send(work(driver, now))));
    let lane = lane.ok_or(PeerError::Stopped)?;
    lane.send(command(work)).await.map_err(|_| PeerError::Stopped)?;
    answer.await.map_err(|_| PeerError::Stopped)
}

async fn listen(address: SocketAddr, insecure: bool) -> Result<TcpListener, StartError> {
    if !address.ip().is_loopback() && !insecure {
        return Err(StartError::Exposed { address });
    }
    platform::listen(address).await.map_err(|source| StartError::Listen { address, source })
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_dead_store_thread_fails_the_store_and_the_peer() {
        let dir = tempfile::tempdir().unwrap();
        let config = PeerConfig { data_dir: Some(dir.path().to_owned()), ..PeerConfig::new("daemon") };
        let peer = Peer::start(config).await.unwrap();
        peer.0.store.as_ref().unwrap().supervise(|| panic!("overflow"));
        let status = peer.status().await.unwrap();
        assert_eq!(status.failure.unwrap(), "a store thread has panicked: overflow");
        assert_eq!(status.store, "failed: a store thread has panicked");
    }
}
