//! [`Peer`]: the handle through which an app uses a running peer.
//!
//! Most methods send a closure to the driver of the document's lane, and wait for its result.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crdt::doc::{AnyDoc, Patch, Rescue};
use crdt::sync::{Config, DocId, Interest, Kind, Millis, OpenError, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::auth::{AccessToken, Authenticator};
use crate::error::PeerError;
use crate::event::Event;
use crate::jobs::Jobs;
use crate::lane::driver::{Command, Driver, Work};
use crate::lane::{self, Lanes};
use crate::lease::decider::DeciderState;
use crate::metrics::Metrics;
use crate::net::dial::Dialer;
use crate::net::listener::Server;
use crate::net::peers::Peers;
use crate::options::PeerOptions;
use crate::platform;
use crate::quota::Quotas;
use crate::status::{self, Progress, Status};
use crate::storage::Storage;
use crate::storage::shared::SharedStore;
use crate::store::StoreState;
use crate::supervisor::Supervisor;
use crate::topology::Topology;
use crate::uptime::Uptime;
use crate::versions;
use version_token::Token;

mod backend;
pub(crate) mod conditional;
mod copies;
pub(crate) mod decision;
mod edit;
mod linearizable;
pub(crate) mod listing;
pub(crate) mod loading;
pub(crate) mod reconfigure;
mod restore;
mod shared;
pub(crate) mod shutdown;
mod side;
mod start;
pub(crate) mod typed;
pub(crate) mod version_token;
mod wait;
pub(crate) mod write_concern;

/// A running peer, with its documents, its store and its links to other peers.
///
/// Cloning a `Peer` is cheap and gives another handle to the same peer. The peer stops when the last handle
/// is dropped. Call [`shutdown`](Self::shutdown) to also wait until all edits are on disk.
///
/// The closures that you pass to [`transact`](Self::transact) and [`read`](Self::read) run on the peer's own
/// tasks, so they should not block.
///
/// The [crate documentation](crate) has an example with a daemon and an app.
#[derive(Clone, Debug)]
pub struct Peer(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The configuration that all lanes share.
    config: Config,
    options: PeerOptions,
    authenticator: Authenticator,
    metrics: Metrics,
    quotas: Quotas,
    topology: Arc<Topology>,
    versions: versions::Keeper,
    uptime: Arc<Uptime>,
    jobs: Jobs,
    site: ReplicaId,
    address: Option<SocketAddr>,
    server: Option<Server>,
    cluster_size: Option<usize>,
    dialer: Dialer,
    decider: DeciderState,
    peers: Peers,
    changes: reconfigure::Changes,
    sockets: shutdown::Sockets,
    supervisor: Supervisor,
    lanes: Lanes,
    /// The store of either kind. The lanes keep it open.
    storage: Option<Weak<dyn Storage>>,
    /// The same store, if other daemons use it too.
    shared: Option<Arc<dyn SharedStore>>,
    /// The state of an embedded store, which can be read without waiting for a lane.
    store: Option<Arc<StoreState>>,
    /// Closed when all lanes have ended and all writes are on disk.
    running: watch::Receiver<()>,
    events: broadcast::Sender<Event>,
    /// The task that accepts connections.
    listening: Mutex<Option<JoinHandle<()>>>,
}

/// A handle that does not keep the peer running.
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
    /// The value that the edit's closure returned.
    pub value: R,
    /// The document's version after the edit. Any peer whose version covers this one has the edit.
    pub version: VersionVector,
}

impl<R> Written<R> {
    /// A [`Token`] with which a reader on another peer can wait for this edit. Its length does not depend on
    /// the number of the document's writers.
    pub fn token(&self) -> Token {
        Token::from(&self.version)
    }
}

impl Peer {
    /// The replica id under which this peer makes its edits. It is new at every start.
    pub fn id(&self) -> ReplicaId {
        self.0.config.id
    }

    pub(crate) fn config(&self) -> &Config {
        &self.0.config
    }

    pub(crate) fn options(&self) -> &PeerOptions {
        &self.0.options
    }

    pub(crate) fn authenticator(&self) -> &Authenticator {
        &self.0.authenticator
    }

    pub(crate) fn quotas(&self) -> &Quotas {
        &self.0.quotas
    }

    pub(crate) fn decider_state(&self) -> &DeciderState {
        &self.0.decider
    }

    pub(crate) fn topology(&self) -> &Arc<Topology> {
        &self.0.topology
    }

    pub(crate) fn version_keeper(&self) -> &versions::Keeper {
        &self.0.versions
    }

    pub(crate) fn jobs(&self) -> &Jobs {
        &self.0.jobs
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    pub(crate) fn cluster_size(&self) -> Option<usize> {
        self.0.cluster_size
    }

    /// The HTTP server, if this peer listens.
    pub(crate) fn server(&self) -> Option<&Server> {
        self.0.server.as_ref()
    }

    /// The address that this peer listens on, if any.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.0.address
    }

    /// Sets the access token for future connections. A daemon closes a connection when its token expires, and
    /// [`Event::TurnedAway`] then tells the app to fetch a new one.
    pub fn set_access_token(&self, token: Option<AccessToken>) {
        self.0.dialer.set_token(token);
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
        self.run_on(doc, work, Command::Run).await
    }

    /// Like [`with`](Self::with), but the lane does not start to follow the document in a shared store.
    pub(crate) async fn with_lane_of<R: Send + 'static>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> Result<R, PeerError> {
        run(self.0.lanes.of(doc), work, Command::Run).await
    }

    /// Runs `work` in the driver of each lane in turn.
    pub(crate) async fn with_each<R: Send + 'static>(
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
        self.run_on(doc, work, |work| Command::On { doc: doc.clone(), work }).await
    }

    /// Calls `read` with a document, and returns its result. Returns `None` if this peer does not have the
    /// document, or if it is not a [`Doc`].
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

    /// Opens a document, which makes this peer request it from other peers. If this peer does not have the
    /// document yet, it starts with an empty one.
    ///
    /// # Errors
    /// See [`PeerError`].
    pub async fn open(&self, doc: &DocId, kind: Kind) -> Result<(), PeerError> {
        let id = doc.clone();
        self.with_doc(doc, move |driver, _| driver.node.open(&id, kind).map(|_| ())).await??;
        Ok(())
    }

    /// Prepares to rebase local edits that can no longer be merged, because the other peers have
    /// garbage-collected the history that the edits depend on ([`Event::Refused`]).
    ///
    /// Returns the local edits, for review, together with the other peer's snapshot of the document. Returns
    /// `None` if no peer has sent such a snapshot since this peer started, or if the snapshot did not fit in
    /// memory. This call changes nothing.
    ///
    /// To continue, call [`Rescue::apply`], and [apply](Self::apply) the resulting document to a new peer
    /// with an empty data directory. The new peer gets its other documents from the network. Once the
    /// document is [durable](Self::wait_durable) there, you can delete the old directory. The old peer cannot
    /// take the rebased document, because it would reuse the ids of its earlier edits.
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
    #[doc(alias = "rebase")]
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

    /// Deletes a document of any kind. The deletion replicates to all other peers ([`Event::Deleted`]).
    ///
    /// Concurrent edits are deleted too, and the name can never be used again. Returns the version to pass to
    /// [`wait_durable`](Self::wait_durable), or `None` if there was nothing to delete.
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

    /// Returns the last local state of a deleted document, so that an app can copy unsynced edits into
    /// another document.
    ///
    /// The state can be taken only once. Returns `None` on a daemon, if this peer deleted the document while
    /// it was not in memory, and after sixteen further deletions.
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

    /// The version of a document. It is empty if this peer does not have the document.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn version(&self, doc: &DocId) -> Result<VersionVector, PeerError> {
        let id = doc.clone();
        let version = move |driver: &mut Driver, _| driver.version_with_heads(&id);
        Ok(self.with(doc, version).await?.unwrap_or_default())
    }

    /// Subscribes an app to more documents. A daemon's interest is fixed while it runs.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`OpenError::NotCarried`] on a daemon that does not already carry all of these
    /// documents; [`PeerError::TooManyInterests`] if the limit on names and prefixes was reached, in which
    /// case only some were added.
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

    /// Sets this peer's presence in a document: ephemeral data of up to 128 KiB, such as a user's name and
    /// cursor. `None` removes it.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn set_presence(&self, doc: &DocId, value: Option<Vec<u8>>) -> Result<(), PeerError> {
        let id = doc.clone();
        self.with(doc, move |driver, now| driver.node.set_presence(now, &id, value)).await
    }

    /// The presence of every peer in a document, including this one.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn presence(&self, doc: &DocId) -> Result<Vec<(ReplicaId, Vec<u8>)>, PeerError> {
        let id = doc.clone();
        self.with(doc, move |driver, _| driver.node.presence(&id)).await
    }

    /// Subscribes to this peer's [`Event`]s, from now on.
    ///
    /// A receiver that falls thousands of events behind gets
    /// [`RecvError::Lagged`](broadcast::error::RecvError), and should then read its documents again.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.0.events.subscribe()
    }

    /// Reports whether this peer is connected, and how many of its edits have not reached other peers yet.
    /// The cost grows with the number of documents.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn progress(&self) -> Result<Progress, PeerError> {
        Ok(status::progress(&self.with_each(|driver| driver.progress()).await?))
    }

    pub(crate) fn store_state(&self) -> Option<&Arc<StoreState>> {
        self.0.store.as_ref()
    }

    /// Whether documents are stored at all.
    pub(crate) fn has_store(&self) -> bool {
        self.0.storage.is_some()
    }

    /// The store, which stays open while the handle exists.
    pub(crate) fn storage(&self) -> Result<Arc<dyn Storage>, PeerError> {
        let storage = self.0.storage.as_ref().ok_or(PeerError::NoStore)?;
        storage.upgrade().filter(|_| !self.is_stopped()).ok_or(PeerError::Stopped)
    }

    /// The reason why the store has failed, if it has.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn store_failure(&self) -> Result<Option<String>, PeerError> {
        match &self.0.store {
            _ if self.is_stopped() => Err(PeerError::Stopped),
            Some(store) => Ok(store.current_failure().await),
            None => Ok(None),
        }
    }

    /// The documents that could not be read from the store, and why.
    pub(crate) fn quarantined(&self) -> Vec<String> {
        self.0.store.as_ref().map(|store| store.health().quarantined()).unwrap_or_default()
    }

    /// The changes that other peers have made to a document since the last call. The first call starts the
    /// recording and returns no patches.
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
        self.status_within("", status::DEFAULT_LISTED).await
    }

    /// Like [`status`](Self::status), for the documents whose names start with `prefix`. Lists at most `list`
    /// of them.
    pub(crate) async fn status_within(&self, prefix: &str, list: usize) -> Result<Status, PeerError> {
        let prefix: Arc<str> = prefix.into();
        let all = self.with_each(move |driver| driver.status(&prefix, list)).await?;
        let whole = all.into_iter().reduce(|mut whole, lane| {
            whole.add(lane, list);
            whole
        });
        let whole = whole.ok_or(PeerError::Stopped)?;
        let store = self.0.store.as_deref();
        let failed = self.store_failure().await?.map(|reason| format!("failed: {reason}"));
        let failed = failed.or_else(|| self.store_outage().map(|reason| format!("unavailable: {reason}")));
        let fine = if self.has_store() { "ok" } else { "memory" };
        Ok(Status {
            cluster_size: self.0.cluster_size,
            store: failed.unwrap_or_else(|| fine.to_owned()),
            fleet: self.fleet_status(),
            read_only: self.options().read_only,
            failure: self.supervisor().death().map(ToString::to_string),
            peers: self.peers(),
            quarantined: self.quarantined(),
            copies: self.copies(),
            compaction: store.map(StoreState::compaction).unwrap_or_default(),
            ..whole
        }
        .complete(self.metrics()))
    }

    /// Stops the peer: it stops accepting connections, saves all edits, and closes its links. When this
    /// returns, the address and the data directory are free for reuse.
    ///
    /// If some edits cannot be saved, it logs that, and [`has_dropped_edits`](Self::has_dropped_edits) is true
    /// afterwards. [`try_shutdown`](Self::try_shutdown) returns the error.
    pub async fn shutdown(&self) {
        self.0.begin_stopping();
        let listening = self.listening().take();
        if let Some(task) = listening {
            task.abort();
            let _ = task.await;
        }
        tokio::join!(self.jobs().stop(), self.leave_quotas());
        for lane in self.0.lanes.all() {
            let _ = lane.send(Command::Stop).await;
        }
        self.stop_quotas().await;
        let mut running = self.0.running.clone();
        while running.changed().await.is_ok() {}
    }
}

impl Inner {
    fn begin_stopping(&self) {
        self.supervisor.stopping();
        self.shared.iter().for_each(|store| store.begin_closing());
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.begin_stopping();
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

/// Sends `work` to a driver, wrapped in the given kind of `command`, and waits for its result.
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

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use super::*;
    use crate::PeerConfig;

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
