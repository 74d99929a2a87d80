//! The methods of [`Documents`] that wait until an edit has been replicated or is durable.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crdt::sync::{Deleted, DocId, Millis, OpenError, QueryTarget, Role};
use crdt::{ReplicaId, VersionVector};
use futures_util::future::BoxFuture;
use sync_daemon_store::embedded::StoreState;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::runtime;
use sync_daemon_store::reserved;
use sync_daemon_store::version_token::VersionToken;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::documents::Documents;
use crate::lane::driver::Driver;
use crate::write_concern::{Outcome, WriteConcern};

/// How long to wait for acknowledgements from linked daemons before querying the rest of the network.
const LINKED: Duration = Duration::from_millis(250);

/// Whether this peer has these events and no linked daemon is known to. They can then only leave this peer if
/// a daemon accepts its writes.
fn is_only_here(driver: &Driver, doc: &DocId, events: &VersionVector) -> bool {
    let covers = |version: Option<&VersionVector>| version.is_some_and(|version| version.covers(events));
    let mut daemons = driver.node.links().filter(|(_, peer, _)| peer.role == Role::Daemon);
    covers(driver.node.version(doc)) && !daemons.any(|(link, ..)| covers(driver.node.peer_version(link, doc)))
}

/// The error to return if the store has failed.
fn failure(store: &StoreState) -> Option<PeerError> {
    store.health().failure().map(PeerError::Store)
}

/// Whether a document has passed its name on without ever having these events, so that they may be of its successor.
fn is_of_successor(driver: &Driver, doc: &DocId, events: &VersionVector) -> bool {
    driver.node.is_name_reused(doc) && driver.node.version(doc).is_some_and(|last| !last.covers(events))
}

/// Whether an app has dropped these edits because their prefix was deleted. The daemon still acknowledges the tombstone, which
/// has their events.
fn is_dropped(driver: &Driver, doc: &DocId, events: &VersionVector) -> bool {
    driver.node.is_gone(doc) && !Deleted::is_gone(events)
}

impl Documents {
    /// Waits until a condition about this document holds.
    pub(super) async fn when(
        &self,
        doc: &DocId,
        condition: impl Fn(&Driver) -> bool + Send + 'static,
    ) -> Result<(), PeerError> {
        let (id, (reply, answer)) = (doc.clone(), oneshot::channel());
        self.with(doc, move |driver, _| driver.when(id, Box::new(condition), reply)).await?;
        answer.await.map_err(|_| PeerError::Stopped)
    }

    /// Waits until this peer's copy of a document includes `version`.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    #[doc(alias = "wait_for_version")]
    pub async fn wait_covers(&self, doc: &DocId, version: &VersionVector) -> Result<(), PeerError> {
        let version = version.clone();
        self.when_version(doc, move |here| here.covers(&version)).await
    }

    /// Waits until the version of a document meets a condition. For a name, any document that has had it will do.
    async fn when_version(
        &self,
        doc: &DocId,
        condition: impl Fn(&VersionVector) -> bool + Clone + Send + 'static,
    ) -> Result<(), PeerError> {
        let follows_name = self.follows(doc);
        let mut doc = doc.clone();
        loop {
            let (id, condition) = (doc.clone(), condition.clone());
            let is_met = Arc::new(AtomicBool::new(false));
            let seen = Arc::clone(&is_met);
            let is_over = move |driver: &Driver| {
                let is_met = driver.node.version(&id).is_some_and(&condition);
                seen.store(is_met, Ordering::Relaxed);
                is_met || follows_name && driver.node.is_name_reused(&id)
            };
            self.when(&doc, is_over).await?;
            if is_met.load(Ordering::Relaxed) {
                return Ok(());
            }
            doc = doc.successor().ok_or(PeerError::NameTooLong)?;
        }
    }

    /// Waits at most `timeout` until this peer's copy of a document is recent enough for a token, and returns
    /// whether it is. This is what `?covers=` does, and it takes any token of the HTTP API or a webhook.
    ///
    /// # Errors
    /// As [`wait_for`](Self::wait_for).
    pub async fn wait_for_token(
        &self,
        doc: &DocId,
        token: &VersionToken,
        timeout: Duration,
    ) -> Result<bool, PeerError> {
        if !token.is_summary() {
            return Ok(self.wait_for(doc, token.version(), WriteConcern::Memory, timeout).await?.is_acked());
        }
        let wanted = token.clone();
        let reached = self.when_version(doc, move |here| wanted.is_reached_by(here));
        match runtime::timeout(timeout, reached).await {
            Ok(reached) => reached.map(|()| true),
            // The condition is checked once even if there is no time to wait.
            Err(_) => Ok(token.is_reached_by(&self.version(doc).await?)),
        }
    }

    /// Waits for a condition that depends on another peer. Fails once none of an app's daemons carries the
    /// document or, if the app has `written` to it, accepts its edits.
    pub(crate) async fn when_carried(
        &self,
        doc: &DocId,
        written: bool,
        condition: impl Fn(&Driver) -> bool + Clone + Send + 'static,
    ) -> Result<(), PeerError> {
        loop {
            let (id, met) = (doc.clone(), condition.clone());
            self.when(doc, move |driver| met(driver) || driver.stranded(&id, written).is_some()).await?;
            let (id, met) = (doc.clone(), condition.clone());
            let end = move |driver: &mut Driver, _| {
                if met(driver) { Some(Ok(())) } else { driver.stranded(&id, written).map(Err) }
            };
            // A link may have come or gone meanwhile.
            if let Some(end) = self.with(doc, end).await? {
                return end;
            }
        }
    }

    /// Waits until a peer is connected, and this peer has received everything that the other had of a
    /// document.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::NotCarried`] when an app is connected to all its daemons and none carries the document;
    /// [`PeerError::Incompatible`] when they have it with another type.
    pub async fn wait_synced(&self, doc: &DocId) -> Result<(), PeerError> {
        let wait = |doc: DocId| async move {
            let id = doc.clone();
            let synced =
                move |driver: &Driver| driver.node.links().any(|(link, ..)| driver.node.is_synced(link, &id));
            self.when_carried(&doc, false, synced).await
        };
        // The daemon has another document under the name if it has refused the deletion of the predecessor.
        if self.follows(doc)
            && let Some(predecessor) = self.find(doc).await?.predecessor()
        {
            self.follow(doc).await?;
            wait(predecessor).await?;
        }
        self.wait_following(doc, None, wait).await
    }

    /// Waits until `version` of a document is durable.
    ///
    /// For a daemon, that means on its own disk. For an app, it means on the disk of a daemon that the app is
    /// connected to, or that acknowledged the app's edits earlier.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::Store`] when a daemon's store has failed or cannot read the document;
    /// [`PeerError::NoStore`] for a daemon without a store; the errors of [`wait_synced`](Self::wait_synced);
    /// [`PeerError::ReadOnly`] when an app may only read the document; [`PeerError::Refused`] when its daemons
    /// do not accept its edits; [`OpenError::Deleted`] when it has dropped them because their prefix was deleted.
    pub async fn wait_durable(&self, doc: &DocId, version: &VersionVector) -> Result<(), PeerError> {
        let wait = |doc: DocId| async move { self.wait_durable_by_id(&doc, version).await };
        self.wait_following(doc, Some(version), wait).await?;
        // Others find a later document of a name only through the tombstone of its predecessor.
        if self.follows(doc)
            && let Some(predecessor) = self.find_version(doc, version).await?.predecessor()
        {
            let tombstone = self.by_id().version(&predecessor).await?;
            self.wait_durable_by_id(&predecessor, &tombstone).await?;
        }
        Ok(())
    }

    async fn wait_durable_by_id(&self, doc: &DocId, version: &VersionVector) -> Result<(), PeerError> {
        let own = self.0.config.role == Role::Daemon;
        if own && !self.store().exists() {
            return Err(PeerError::NoStore);
        }
        let is_saved = Arc::new(AtomicBool::new(false));
        loop {
            let (id, wanted, seen) = (doc.clone(), version.clone(), Arc::clone(&is_saved));
            self.when_carried(doc, true, move |driver| {
                if !own {
                    seen.store(!is_dropped(driver, &id, &wanted), Ordering::Relaxed);
                    return is_dropped(driver, &id, &wanted) || driver.is_confirmed(&id, &wanted);
                }
                seen.store(driver.is_saved(&id, &wanted), Ordering::Relaxed);
                driver.is_decided(&id, &wanted)
            })
            .await?;
            if !own {
                return if is_saved.load(Ordering::Relaxed) {
                    Ok(())
                } else {
                    Err(OpenError::Deleted.into())
                };
            }
            self.store().embedded().and_then(|store| failure(store)).map_or(Ok(()), Err)?;
            // Otherwise a full disk ended the wait, and has room again already.
            if is_saved.load(Ordering::Relaxed) {
                return Ok(());
            }
        }
    }

    /// The names of the documents in which an app has edits or attachments that are on no daemon's disk.
    #[doc(hidden)]
    pub async fn undelivered(&self) -> Result<BTreeSet<String>, PeerError> {
        let docs = self.lanes().with_each(|driver: &mut Driver| driver.undelivered()).await?.concat();
        Ok(docs.into_iter().map(|doc| reserved::owner(&doc).unwrap_or(doc).name().to_string()).collect())
    }

    /// Whether a daemon has all edits and attachments of an app on its disk. Fails if they refuse one that they lack.
    #[doc(hidden)]
    pub async fn is_delivered(&self) -> Result<bool, PeerError> {
        let look = |driver: &mut Driver| {
            let written = driver.node.versions().filter(|(.., version)| !version.is_empty());
            let mut lacking =
                written.map(|(doc, ..)| doc).filter(|doc| !driver.is_replicated(doc)).peekable();
            let is_delivered = lacking.peek().is_none();
            lacking.find_map(|doc| driver.stranded(doc, true)).map_or(Ok(is_delivered), Err)
        };
        // This makes the lanes count the latest edits.
        self.progress().await?;
        self.lanes().with_each(look).await?.into_iter().try_fold(true, |all, lane| Ok(lane? && all))
    }

    /// Waits at most `timeout` until `version` of a document is on this peer's own disk, and returns whether it is.
    /// It takes one turn of the lane. Without a store there is nothing to wait for.
    #[doc(hidden)]
    pub async fn wait_saved(
        &self,
        doc: &DocId,
        version: &VersionVector,
        timeout: Duration,
    ) -> Result<bool, PeerError> {
        let started = Instant::now();
        loop {
            let (id, wanted, is_saved) = (doc.clone(), version.clone(), Arc::new(AtomicBool::new(false)));
            let (seen, (reply, decided)) = (Arc::clone(&is_saved), oneshot::channel());
            let condition = Box::new(move |driver: &Driver| {
                seen.store(driver.is_saved(&id, &wanted), Ordering::Relaxed);
                driver.is_decided(&id, &wanted)
            });
            // The condition is checked once even if there is no time to wait.
            let id = doc.clone();
            self.with(doc, move |driver, _| driver.when(id, condition, reply)).await?;
            let decided = runtime::timeout(timeout.saturating_sub(started.elapsed()), decided).await;
            let Ok(decided) = decided else { return Ok(false) };
            decided.map_err(|_| PeerError::Stopped)?;
            if is_saved.load(Ordering::Relaxed) {
                return Ok(true);
            }
            // Without an error, a full disk has ended the wait and has room again already.
            self.store().embedded().and_then(|store| failure(store)).map_or(Ok(()), Err)?;
        }
    }

    /// Waits until all edits so far are on this peer's own disk, if it has one.
    #[doc(hidden)]
    pub async fn wait_all_saved(&self) -> Result<(), PeerError> {
        let list_unsaved = |driver: &mut Driver| {
            let all = driver.node.versions().map(|(doc, _, version)| (doc, version));
            let unsaved = all.filter(|(doc, version)| !driver.is_saved(doc, version));
            Vec::from_iter(unsaved.map(|(doc, version)| (doc.clone(), version.clone())))
        };
        for (doc, version) in self.lanes().with_each(list_unsaved).await?.concat() {
            self.wait_saved(&doc, &version, Duration::MAX).await?;
        }
        // The outbox and the rights of the user are saved apart from the documents.
        self.flush_store().await
    }

    /// Waits at most `timeout` until `version` of a document satisfies a write concern.
    ///
    /// After a timeout the result is [`Outcome::Pending`], and the edits continue to replicate. Daemons
    /// beyond the linked ones are queried too if `concern` asks for more disks than this peer is linked to,
    /// or if the linked daemons are slow to acknowledge.
    ///
    /// ```
    /// use std::time::Duration;
    /// use sync_daemon::{Outcome, Peer, PeerConfig, WriteConcern};
    ///
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// let note = "notes/a".parse()?;
    /// let written = peer.transact(&note, |tx| tx.put("x", 1)).await?;
    /// let here = peer.wait_for(&note, &written.version, WriteConcern::Memory, Duration::ZERO).await?;
    /// assert_eq!(here, Outcome::Acked { by: vec![] });
    /// let safe = peer.wait_for(&note, &written.version, WriteConcern::Local, Duration::ZERO).await?;
    /// assert_eq!(safe, Outcome::Pending { by: vec![] });
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Stopped`]. If the concern is not met and waiting cannot help: the errors of
    /// [`wait_synced`](Self::wait_synced); [`PeerError::ReadOnly`] or [`PeerError::Refused`] if only this peer
    /// has the edits and no daemon accepts them; [`PeerError::Store`] if [`WriteConcern::Local`] asks for this peer's own disk
    /// and its store has failed.
    pub async fn wait_for(
        &self,
        doc: &DocId,
        version: &VersionVector,
        concern: WriteConcern,
        timeout: Duration,
    ) -> Result<Outcome, PeerError> {
        let started = Instant::now();
        let wait = |doc: DocId| async move {
            let time_left = timeout.saturating_sub(started.elapsed());
            self.wait_for_concern(&doc, version, concern, time_left).await
        };
        self.wait_following(doc, Some(version), wait).await
    }

    fn wait_for_concern<'a>(
        &'a self,
        doc: &'a DocId,
        version: &'a VersionVector,
        concern: WriteConcern,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Outcome, PeerError>> {
        Box::pin(async move {
            let started = Instant::now();
            let concern = match self.0.cluster_size.map(|daemons| concern.in_cluster(daemons)) {
                // An app's own disk counts too, and is none of the cluster's.
                Some(WriteConcern::N(n)) if !matches!(concern, WriteConcern::N(_)) => WriteConcern::N(
                    n + usize::from(self.0.config.role == Role::Client && self.store().embedded().is_some()),
                ),
                known => known.unwrap_or(concern),
            };
            let durability = |asked| {
                let (id, wanted) = (doc.clone(), version.clone());
                move |driver: &Driver| driver.durability(&id, &wanted, asked)
            };
            let (id, wanted) = (doc.clone(), version.clone());
            let own = self.store().embedded().cloned().filter(|_| concern == WriteConcern::Local);
            let follows_name = self.follows(&doc.name());
            let hopeless = move |driver: &Driver| match &own {
                _ if follows_name && is_of_successor(driver, &id, &wanted) => Some(OpenError::Deleted.into()),
                _ if is_dropped(driver, &id, &wanted) => Some(OpenError::Deleted.into()),
                // This peer's own disk is all that was asked for, whoever carries the document.
                Some(store) => failure(store),
                None if driver.is_decided(&id, &wanted) => {
                    driver.stranded(&id, is_only_here(driver, &id, &wanted))
                }
                None => None,
            };
            let met = |asked, timeout| {
                let (durability, hopeless) = (durability(asked), hopeless.clone());
                let over =
                    move |driver: &Driver| concern.is_met(&durability(driver)) || hopeless(driver).is_some();
                runtime::timeout(timeout, self.when(doc, over))
            };
            let mut asked = None;
            if let WriteConcern::N(disks) = concern {
                // Usually the linked daemons are enough, and confirm soon.
                let linked = durability(None);
                let linked = self.with(doc, move |driver, _| linked(driver).disks).await?;
                let soon = if disks <= linked { LINKED.min(timeout) } else { Duration::ZERO };
                if met(None, soon).await.is_err() {
                    asked = Some(self.ask(doc, version, QueryTarget::Disks(disks), timeout).await?);
                }
            }
            if let Ok(stopped) = met(asked, timeout.saturating_sub(started.elapsed())).await {
                stopped?;
            }
            let durability = durability(asked);
            let (id, wanted) = (doc.clone(), version.clone());
            let end = self.with(doc, move |driver, _| {
                let durability = durability(driver);
                if let Some(question) = asked {
                    driver.node.withdraw(question);
                }
                let met = concern.is_met(&durability) && !is_dropped(driver, &id, &wanted);
                let error = if met { None } else { hopeless(driver) };
                error.map_or(Ok((durability, met)), Err)
            });
            let (durability, met) = end.await??;
            let by = durability.all_replicas();
            Ok(if met { Outcome::Acked { by } } else { Outcome::Pending { by } })
        })
    }

    /// Waits at most `timeout` until a particular peer, anywhere in the network, has received `version` of a
    /// document. Returns `false` if that peer has not confirmed it in time. Use this for delivery receipts.
    ///
    /// `by` is the other peer's current [`id`](Self::id), which also appears in its presence and as the
    /// author of its edits.
    ///
    /// ```
    /// use std::time::Duration;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let address = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    /// let bob = Peer::start(PeerConfig { listen: Some(address), ..PeerConfig::new("bob") }).await?;
    /// let dial = vec![format!("ws://{}", bob.local_addr().unwrap())];
    /// let alice = Peer::start(PeerConfig { peers: dial, ..PeerConfig::new("alice") }).await?;
    /// let note = "notes/a".parse()?;
    /// let written = alice.transact(&note, |tx| tx.put("x", 1)).await?;
    /// assert!(alice.wait_seen(&note, &written.version, bob.id(), Duration::from_secs(60)).await?);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn wait_seen(
        &self,
        doc: &DocId,
        version: &VersionVector,
        by: ReplicaId,
        timeout: Duration,
    ) -> Result<bool, PeerError> {
        if by == self.0.config.id {
            let covers = self.wait_covers(doc, version);
            return runtime::timeout(timeout, covers).await.map_or(Ok(false), |met| met.map(|()| true));
        }
        let doc = &self.find_version(doc, version).await?;
        let asked = self.ask(doc, version, QueryTarget::Peer(by), timeout).await?;
        let said = self.when(doc, move |driver| driver.node.answers(asked).next().is_some());
        let seen = runtime::timeout(timeout, said).await;
        self.with(doc, move |driver, _| driver.node.withdraw(asked)).await?;
        seen.map_or(Ok(false), |met| met.map(|()| true))
    }

    /// Sends an acknowledgement query through the network, and returns its id. The query expires soon after
    /// `timeout`, even if it is never withdrawn.
    async fn ask(
        &self,
        doc: &DocId,
        version: &VersionVector,
        whom: QueryTarget,
        timeout: Duration,
    ) -> Result<u64, PeerError> {
        let (id, wanted) = (doc.clone(), version.clone());
        let lasts = u64::try_from(timeout.as_millis()).unwrap_or(Millis::MAX).saturating_add(1_000);
        let ask = move |driver: &mut Driver, now: Millis| {
            let wanted =
                driver.version_with_heads(&id).filter(|here| wanted.heads() == *here).unwrap_or(wanted);
            driver.node.ask(now, &id, wanted, whom, now.saturating_add(lasts))
        };
        self.with(doc, ask).await
    }
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use crdt::doc::AnyDoc;
    use crdt::sync::{Config, Document, Input, Interest, Kind, LinkId, Node};
    use crdt::{Applied, ApplyError, Delta, Replicated};

    use super::*;
    use crate::engine::Settings;
    use crate::event::Event;
    use crate::testing::{daemon, daemon_in, start};
    use sync_daemon_store::platform;

    /// A distant daemon confirmed an edit, restarted while a peer was waiting for more disks, and confirmed it again as a new
    /// replica: its one disk was counted twice.
    #[tokio::test]
    async fn a_daemon_that_starts_again_has_one_disk() {
        let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let start = async |n: usize, peers: Vec<String>| {
            let dial_backoff_max = Duration::from_millis(100);
            start(Settings { peers, dial_backoff_max, ..daemon_in(dirs[n].path()) }).await
        };
        // A line, in which the last is started again.
        let last = start(2, vec![]).await;
        let address = last.listen("127.0.0.1:0").await;
        let middle = start(1, vec![address.clone()]).await;
        let first = start(0, vec![middle.listen("127.0.0.1:0").await]).await;
        let note: DocId = "notes/a".parse().unwrap();
        let written = first.transact(&note, |tx| tx.put("x", 1)).await.unwrap();
        let asked =
            first.ask(&note, &written.version, QueryTarget::Disks(4), Duration::from_secs(60)).await.unwrap();
        let says = async |id: ReplicaId| {
            let said = first.when(&note, move |driver| driver.node.answers(asked).any(|by| by == id));
            tokio::time::timeout(Duration::from_secs(30), said).await.unwrap().unwrap();
        };
        says(middle.id()).await;
        says(last.id()).await;
        last.shutdown().await;
        let again = start(2, vec![]).await;
        again.listen(&address).await;
        assert_ne!(last.id(), again.id());
        says(again.id()).await;
        first.wait_durable(&note, &written.version).await.unwrap();
        let (id, version) = (note.clone(), written.version.clone());
        let durability =
            first.with(&note, move |driver, _| driver.durability(&id, &version, Some(asked))).await.unwrap();
        assert!(
            WriteConcern::N(3).is_met(&durability) && !WriteConcern::N(4).is_met(&durability),
            "{durability:?}"
        );
    }

    /// An app that was not connected any more waited for what a daemon had confirmed to it.
    #[tokio::test]
    async fn a_confirmation_outlasts_the_connection() {
        let dir = tempfile::tempdir().unwrap();
        let daemon = start(daemon_in(dir.path())).await;
        let peers = vec![daemon.listen("127.0.0.1:0").await];
        let app =
            start(Settings { peers, ..Settings::new("app", Role::Client, Interest::everything()) }).await;
        let note: DocId = "notes/a".parse().unwrap();
        let written = app.transact(&note, |tx| tx.put("x", 1)).await.unwrap();
        for _ in 0..2 {
            let safe = app.wait_durable(&note, &written.version);
            tokio::time::timeout(Duration::from_secs(30), safe).await.unwrap().unwrap();
            daemon.shutdown().await;
            let gone = app.when(&note, |driver| driver.node.links().next().is_none());
            tokio::time::timeout(Duration::from_secs(30), gone).await.unwrap().unwrap();
        }
    }

    /// Waiting for a store that had failed took the whole timeout.
    #[tokio::test]
    async fn a_failed_store_is_an_error_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let (peer, note) = (start(daemon_in(dir.path())).await, "notes/a".parse().unwrap());
        peer.store().embedded().unwrap().fail("no space left".into());
        let written = peer.transact(&note, |tx| tx.put("x", 1)).await.unwrap();
        let saved = peer.wait_for(&note, &written.version, WriteConcern::Local, Duration::MAX);
        let saved = tokio::time::timeout(Duration::from_secs(30), saved).await.unwrap();
        assert!(matches!(saved, Err(PeerError::Store(_))), "{saved:?}");
    }

    /// A daemon is back after a power failure while its old connection still stands.
    #[tokio::test]
    async fn old_and_new_links_to_a_restarted_daemon_count_as_one_disk() {
        let peer = start(daemon()).await;
        let note: DocId = "notes/a".parse().unwrap();
        let written = peer.transact(&note, |tx| tx.put("x", 1)).await.unwrap();
        let (doc, version) = (note.clone(), written.version);
        let link_daemons = move |driver: &mut Driver, now| {
            for (link, store) in [(1, 7), (2, 7), (3, 8), (4, 9), (5, 9)] {
                let mut config = Config::new(platform::new_daemon(store), "daemon", Role::Daemon);
                if store == 9 {
                    config.interest = Interest { prefixes: vec!["photos/".into()], names: vec![] };
                }
                let (mut daemon, link) = (Node::<AnyDoc>::new(config, link), LinkId(link));
                daemon.handle(now, Input::LinkUp { link, dialed: true });
                driver.node.handle(now, Input::LinkUp { link, dialed: false });
                let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
                    let message = from.poll_transmit(now, link);
                    message.map(|bytes| to.handle(now, Input::Frame { link, bytes })).is_some()
                };
                while carry(&mut daemon, &mut driver.node) | carry(&mut driver.node, &mut daemon) {}
                daemon.handle(now, Input::Durable { doc: doc.clone(), version: version.clone() });
                while carry(&mut daemon, &mut driver.node) {}
            }
            driver.durability(&doc, &version, None)
        };
        let durability = peer.with(&note, link_daemons).await.unwrap();
        assert!(
            WriteConcern::N(2).is_met(&durability) && !WriteConcern::N(3).is_met(&durability),
            "{durability:?}"
        );
        assert_eq!(durability.disks, 2, "one daemon does not carry it");
    }

    /// A document that claims to be of the kind in its first field.
    struct Relabelled(Kind, crdt::Doc);

    impl Replicated for Relabelled {
        fn version(&self) -> &VersionVector {
            self.1.version()
        }

        fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
            self.1.delta_between(since, until)
        }

        fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
            self.1.apply(delta)
        }
    }

    impl Document for Relabelled {
        fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
            Some(Relabelled(kind, crdt::Doc::new(author)))
        }

        fn kind(&self) -> Kind {
            self.0
        }
    }

    /// This is what a build without `gateways` does with the Yjs and Automerge documents of its peers.
    #[tokio::test]
    async fn a_document_of_a_missing_kind_is_refused_and_never_acknowledged() {
        let dir = tempfile::tempdir().unwrap();
        let peer = start(daemon_in(dir.path())).await;
        let kinds = [Kind::AUTOMERGE, Kind::YJS, Kind(99)].into_iter();
        for kind in kinds.filter(|kind| AnyDoc::create(*kind, ReplicaId::MIN).is_none()) {
            let name: DocId = format!("foreign/{}", kind.0).parse().unwrap();
            let (doc, link, mut events) = (name.clone(), LinkId(kind.0.into()), peer.events());
            let offer = move |driver: &mut Driver, start| {
                let config = Config::new(platform::new_daemon(7), "sender", Role::Daemon);
                let mut sender = Node::<Relabelled>::new(config, 1);
                sender.edit(start, &doc, kind, |doc| doc.1.transact(0, |tx| tx.put("x", 1))).unwrap();
                sender.handle(start, Input::LinkUp { link, dialed: true });
                driver.node.handle(start, Input::LinkUp { link, dialed: false });
                // Long enough for several rounds of anti-entropy.
                for now in (start..start + 120_000).step_by(250) {
                    sender.handle(now, Input::Wake);
                    driver.node.handle(now, Input::Wake);
                    while let Some(bytes) = sender.poll_transmit(now, link) {
                        driver.node.handle(now, Input::Frame { link, bytes });
                    }
                    while let Some(bytes) = driver.node.poll_transmit(now, link) {
                        sender.handle(now, Input::Frame { link, bytes });
                    }
                }
                (sender.links().count(), sender.peer_durable(link, &doc).map_or(0, VersionVector::total))
            };
            assert_eq!(peer.with(&name, offer).await.unwrap(), (1, 0), "still linked, nothing acknowledged");
            let refused = async { while !matches!(events.recv().await.unwrap(), Event::Refused { .. }) {} };
            tokio::time::timeout(Duration::from_secs(30), refused).await.unwrap();
        }
        let status = peer.status(0).await;
        assert_eq!((status.documents, status.quarantined.len()), (0, 0));
    }
}
