//! The methods of [`Peer`] for the change feed, saved versions, leases and conditional writes.

use std::time::Duration;

use crdt::Doc;
use crdt::doc::{AnyDoc, Tx};
use crdt::sync::{DocId, Interest};
use sync_daemon_services::decision::conditional;

use super::Peer;
use crate::feed::{ChangePage, ChangeQuery, Cursor, FeedError};
use crate::lease::{Lease, LeaseError, LeaseGuard, LeaseOptions};
use crate::versions::{Patch, VersionError, VersionInfo, VersionPage, VersionQuery, View};
use crate::{Condition, PeerError, Written};

impl Peer {
    /// Reads one page of the change feed. It has only changes that are on this peer's disk.
    ///
    /// ```
    /// use sync_daemon::feed::{ChangeKind, ChangeQuery};
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let dir = tempfile::tempdir()?;
    /// let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("a") }).await?;
    /// let mut query = ChangeQuery::starting_with("notes/");
    /// let caught_up = peer.changes(&query).await?.cursor;
    ///
    /// peer.transact(&"notes/a".parse()?, |tx| tx.put("x", 1)).await?.into_value();
    /// peer.wait_for_changes(&caught_up).await?;
    /// query.cursor = Some(caught_up);
    /// let page = peer.changes(&query).await?;
    /// assert_eq!((page.changes[0].doc.as_str(), page.changes[0].change), ("notes/a", ChangeKind::Created));
    /// # peer.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`FeedError`].
    pub async fn changes(&self, query: &ChangeQuery) -> Result<ChangePage, FeedError> {
        self.0.feed.changes_within(&Interest::everything(), query).await
    }

    /// Waits until the feed has grown past `cursor`. The new changes may be to any document, so a filtered read
    /// can still return an empty page. The future does not keep the peer running.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub fn wait_for_changes(
        &self,
        cursor: &Cursor,
    ) -> impl Future<Output = Result<(), FeedError>> + Send + use<> {
        self.0.feed.wait_for_changes(cursor)
    }

    /// The cursor at the beginning of the feed. Reading from it is the same as reading without a cursor.
    ///
    /// # Errors
    /// [`FeedError::NoStore`]; [`FeedError::Stopped`].
    pub fn feed_start(&self) -> Result<Cursor, FeedError> {
        self.0.feed.feed_start()
    }

    /// The cursor at the current end of the feed, for a reader that wants only later changes. On a member of a fleet
    /// it can be about a second old, so the reader may also get some earlier changes.
    ///
    /// # Errors
    /// [`FeedError::NoStore`]; [`FeedError::Stopped`].
    pub fn feed_end(&self) -> Result<Cursor, FeedError> {
        self.0.feed.feed_end()
    }

    /// An upper bound on the number of changes after `cursor`. It counts several changes to one document
    /// separately, and is 0 only at the end of the feed. On a member of a fleet, it is far above the real number.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub fn feed_backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        self.0.feed.feed_backlog(cursor)
    }

    /// Saves the present state of a document under a name, and returns once that version is durable. It includes
    /// every edit that this peer had when the call began. If the name has this state already, that version is
    /// returned.
    ///
    /// The [`versions`](crate::versions) module has an example.
    ///
    /// # Errors
    /// See [`VersionError`].
    pub async fn create_version(&self, doc: &DocId, name: &str) -> Result<VersionInfo, VersionError> {
        let doc = &self.documents().resolve(doc).await?;
        self.0.versions.create(doc, name).await
    }

    /// Lists one page of the versions that this peer has of a document, newest first.
    ///
    /// # Errors
    /// See [`VersionError`].
    pub async fn list_versions(
        &self,
        doc: &DocId,
        query: &VersionQuery,
    ) -> Result<VersionPage, VersionError> {
        let doc = &self.documents().resolve(doc).await?;
        self.0.versions.list(doc, query).await
    }

    /// Loads a copy of the document as it was in the version with this id or name. The copy is for reading; to
    /// return to its content, use [`restore_version`](Self::restore_version).
    ///
    /// # Errors
    /// See [`VersionError`].
    pub async fn read_version(&self, doc: &DocId, id_or_name: &str) -> Result<AnyDoc, VersionError> {
        let doc = &self.documents().resolve(doc).await?;
        self.0.versions.read(doc, id_or_name).await
    }

    /// Returns a JSON patch (RFC 6902) from one version of a document to another, or to its present state if `to`
    /// is `None`. Each version is given by its id or name.
    ///
    /// # Errors
    /// See [`VersionError`].
    pub async fn compare_versions(
        &self,
        doc: &DocId,
        from: &str,
        to: Option<&str>,
        view: View,
    ) -> Result<Patch, VersionError> {
        let doc = &self.documents().resolve(doc).await?;
        self.0.versions.compare(doc, from, to, view).await
    }

    /// Edits a document so that it has the content of the version with this id or name. The edit replicates and
    /// merges like any other, and concurrent edits are kept.
    ///
    /// The state that it replaces is saved as a version first, which is the `value` of the result. That is `None`
    /// if the document had this content already. The [`versions`](crate::versions) module has an example.
    ///
    /// # Errors
    /// See [`VersionError`].
    pub async fn restore_version(
        &self,
        doc: &DocId,
        id_or_name: &str,
    ) -> Result<Written<Option<VersionInfo>>, VersionError> {
        let doc = &self.documents().resolve(doc).await?;
        self.0.versions.restore(doc, id_or_name).await
    }

    /// Deletes the version with this id or name, and returns once that is durable.
    ///
    /// # Errors
    /// See [`VersionError`].
    pub async fn delete_version(&self, doc: &DocId, id_or_name: &str) -> Result<(), VersionError> {
        let doc = &self.documents().resolve(doc).await?;
        self.0.versions.delete(doc, id_or_name).await
    }

    /// Acquires a lease, and renews it until the returned guard is dropped. This elects a leader:
    ///
    /// ```
    /// use std::time::Duration;
    /// use sync_daemon::lease::LeaseOptions;
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # async fn send_mail(_fence: u64) {}
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// # let dir = tempfile::tempdir()?;
    /// # let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") }).await?;
    /// let leader = peer.hold_lease("jobs/mail", &LeaseOptions::default().wait(Duration::MAX)).await?;
    /// tokio::select! {
    ///     () = send_mail(leader.fence()) => {}
    ///     reason = leader.lost() => return Err(reason.into()),
    /// }
    /// leader.release().await?;
    /// assert_eq!(peer.lease("jobs/mail").await?, None);
    /// # peer.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// As [`acquire_lease`](Self::acquire_lease).
    pub async fn hold_lease(&self, name: &str, options: &LeaseOptions) -> Result<LeaseGuard, LeaseError> {
        self.0.leases.hold(name, options).await
    }

    /// Acquires a lease, or extends it if the same holder has it. A lease is named and authorized like a document.
    ///
    /// ```
    /// use std::time::Duration;
    /// use sync_daemon::lease::{LeaseError, LeaseOptions};
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// # let dir = tempfile::tempdir()?;
    /// # let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") }).await?;
    /// let lease = peer.acquire_lease("jobs/mail", &LeaseOptions::default().holder("ada")).await?;
    /// let second = peer.acquire_lease("jobs/mail", &LeaseOptions::default()).await;
    /// assert!(matches!(second, Err(LeaseError::Held(held)) if held.holder == "ada"));
    ///
    /// peer.renew_lease("jobs/mail", lease.fence, Duration::from_secs(60)).await?;
    /// peer.release_lease("jobs/mail", lease.fence).await?;
    /// assert_eq!(peer.lease("jobs/mail").await?, None);
    /// # peer.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`LeaseError::Held`] if another holder still has it when the wait ends; see [`LeaseError`] for the others.
    pub async fn acquire_lease(&self, name: &str, options: &LeaseOptions) -> Result<Lease, LeaseError> {
        self.0.leases.acquire(name, options).await
    }

    /// Makes a lease last for at least `ttl` from now. A renewal never shortens it.
    ///
    /// # Errors
    /// [`LeaseError::Lost`] if it is not held under this fencing number; see [`LeaseError`] for the others.
    pub async fn renew_lease(&self, name: &str, fence: u64, ttl: Duration) -> Result<Lease, LeaseError> {
        self.0.leases.renew(name, fence, ttl).await
    }

    /// Ends a lease, so that the next holder need not wait for it to expire.
    ///
    /// # Errors
    /// [`LeaseError::Lost`] if it is not held under this fencing number; see [`LeaseError`] for the others.
    pub async fn release_lease(&self, name: &str, fence: u64) -> Result<(), LeaseError> {
        self.0.leases.release(name, fence).await
    }

    /// The lease of this name, or `None` if nobody holds it.
    ///
    /// # Errors
    /// See [`LeaseError`].
    pub async fn lease(&self, name: &str) -> Result<Option<Lease>, LeaseError> {
        self.0.leases.get(name).await
    }

    /// Whether this peer's own store decides leases, conditional writes and linearizable reads.
    ///
    /// That holds for a member of a fleet, for a daemon with [`Decider::ThisDaemon`](crate::lease::Decider::ThisDaemon), and for a daemon without a decider
    /// that has no peers and to which no daemon has linked since it started.
    pub fn decides(&self) -> bool {
        self.0.leases.is_decider()
    }

    /// Like [`transact`](crate::Documents::transact), but only if a condition holds. `edit` sees all edits that the store has
    /// committed before its own, and runs again if another member of the fleet commits first. Nobody sees the edit
    /// until it is durable, which it is when this returns.
    ///
    /// ```
    /// use sync_daemon::{Condition, Peer, PeerConfig, PeerError};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, user) = (Peer::start(PeerConfig::new("daemon")).await?, "users/ada".parse()?);
    /// let is_new = Condition::default().absent();
    /// let created = peer.transact_if(&user, &is_new, |tx| tx.put("id", 1)).await?;
    /// let again = peer.transact_if(&user, &is_new, |tx| tx.put("id", 2)).await;
    /// assert!(matches!(again, Err(PeerError::OtherVersion)));
    ///
    /// let is_unchanged = Condition::default().version(created.version);
    /// peer.transact_if(&user, &is_unchanged, |tx| tx.put("id", 3)).await?.into_value();
    /// assert_eq!(peer.read_linearizable(&user, |doc| doc.get("/id")).await?, Some(Some(3.into())));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`PeerError::OtherVersion`] or [`PeerError::Fenced`] if the condition does not hold, [`PeerError::Conflict`] if
    /// other members kept committing first, and [`PeerError::NotDecider`] unless this peer [decides](Self::decides).
    /// After [`PeerError::Unavailable`] or [`PeerError::Store`], the edit may or may not be made. Otherwise as for
    /// [`try_transact`](crate::Documents::try_transact).
    pub async fn transact_if<R: Send + 'static>(
        &self,
        doc: &DocId,
        condition: &Condition,
        edit: impl Fn(&mut Tx<'_>) -> R + Send + Sync + 'static,
    ) -> Result<Written<R>, PeerError> {
        let doc = &self.documents().resolve(doc).await?;
        self.check_decider()?;
        conditional::transact_if(self.0.engine.documents(), doc, condition, edit).await
    }

    /// Like [`read`](crate::Documents::read), but `read` sees only durable edits, and all that were durable when this was called,
    /// whichever member of a fleet made them. Returns `None` if the document has no edits or was deleted.
    /// [`transact_if`](Self::transact_if) has an example.
    ///
    /// # Errors
    /// [`PeerError::NotDecider`] unless this peer [decides](Self::decides); [`PeerError::Unavailable`] or
    /// [`PeerError::Store`] if the store does not answer; [`PeerError::Open`] if the document is not a [`Doc`].
    pub async fn read_linearizable<R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl FnOnce(&Doc) -> R + Send + 'static,
    ) -> Result<Option<R>, PeerError> {
        let doc = &self.documents().resolve(doc).await?;
        self.check_decider()?;
        conditional::read_linearizable(self.0.engine.documents(), doc, read).await
    }

    fn check_decider(&self) -> Result<(), PeerError> {
        if self.decides() { Ok(()) } else { Err(PeerError::NotDecider) }
    }
}
