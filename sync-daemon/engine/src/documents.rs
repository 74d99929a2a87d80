//! [`Documents`]: the handle through which apps and services use the documents of a running peer.
//!
//! Most methods send a closure to the driver of the document's lane, and wait for its result.

mod direct;
pub mod doc_status;
mod dropped;
mod edit;
mod forget;
mod lanes;
pub mod listing;
pub mod loading;
mod names;
pub mod prefixes;
pub mod presence;
mod reuse;
mod rights;
pub mod typed;
mod wait;

use std::sync::{Arc, Weak};

use crdt::doc::{AnyDoc, Patch, Rebase};
use crdt::sync::{Config, DocId, Interest, Kind, Millis, OpenError, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::lanes::LANES;
use sync_daemon_store::platform;
use sync_daemon_store::version_token::VersionToken;
use tokio::sync::{Mutex, broadcast};

use self::names::Addressing;
use crate::authors::{self, Author};
use crate::dropped::DroppedCopies;
use crate::event::{Event, Events};
use crate::lane::driver::{Driver, SharedDriver};
use crate::lane::names::Names;
use crate::lane::{self, Lanes};
use crate::metrics::Metrics;
use crate::prefixes::KnownPrefixes;
use crate::quota::Quotas;
use crate::status::{self, Progress};
use crate::store_handle::StoreHandle;
use crate::tasks::Tasks;

/// The documents of a running peer. Cloning is cheap, and a clone does not keep the peer running.
///
/// The closures that you pass to [`transact`](Self::transact) and [`read`](Self::read) run on the peer's own
/// tasks, so they should not block.
#[derive(Clone, Debug)]
pub struct Documents(Arc<Parts>, Addressing);

/// The lanes of a peer, and what they have in common.
#[derive(Debug)]
pub(crate) struct Parts {
    pub(crate) config: Config,
    pub(crate) site: ReplicaId,
    pub(crate) cluster_size: Option<usize>,
    pub(crate) is_read_only: bool,
    pub(crate) lanes: Lanes,
    pub(crate) drivers: Vec<Weak<SharedDriver>>,
    pub(crate) store: StoreHandle,
    pub(crate) dropped: Arc<DroppedCopies>,
    pub(crate) quotas: Quotas,
    pub(crate) metrics: Metrics,
    pub(crate) events: Events,
    pub(crate) names: Arc<Names>,
    pub(crate) prefixes: Arc<KnownPrefixes>,
    pub(crate) tasks: Tasks,
    /// The uploads of one file take turns at beginning a copy, so that they share it.
    pub(crate) upload_turns: [Mutex<()>; 16],
}

/// The result of an edit.
///
/// It holds whatever the edit's closure returned, which may be an error, so the compiler warns if it is dropped.
/// End the statement with [`into_value`](Self::into_value), or use [`Documents::try_transact`] for a closure that can fail.
#[derive(Clone, Debug)]
#[must_use = "this holds the closure's result, which may be an error; take it with `.into_value()`"]
pub struct Written<R> {
    /// The value that the edit's closure returned.
    pub value: R,
    /// The document's version after the edit. Any peer whose version covers this one has the edit.
    pub version: VersionVector,
}

impl<R> Written<R> {
    /// The value that the edit's closure returned. The compiler warns if that is an unused `Result`, but not if it is `()`.
    pub fn into_value(self) -> R {
        self.value
    }

    /// A [`VersionToken`] with which a reader on another peer can wait for this edit. Its length does not depend on
    /// the number of the document's writers.
    pub fn token(&self) -> VersionToken {
        VersionToken::from(&self.version)
    }
}

impl Documents {
    pub(crate) fn new(parts: Parts) -> Self {
        Documents(Arc::new(parts), Addressing::ById)
    }

    /// The replica id under which this peer makes its edits. It is new at every start.
    pub fn id(&self) -> ReplicaId {
        self.0.config.id
    }

    /// The id of this peer's site: of its data directory, of its fleet's database or, without either, of this run.
    pub fn site(&self) -> ReplicaId {
        self.0.site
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
        let doc = &self.find(doc).await?;
        let id = doc.clone();
        self.with_doc(doc, move |driver, _| driver.node.doc(&id).and_then(AnyDoc::as_doc).map(read)).await
    }

    /// Opens a document, which makes this peer request it from other peers. If this peer does not have the
    /// document yet, it starts with an empty one.
    ///
    /// # Errors
    /// See [`PeerError`].
    pub async fn open(&self, doc: &DocId, kind: Kind) -> Result<(), PeerError> {
        let doc = &self.find(doc).await?;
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
    /// To continue, call [`Rebase::apply`], and [apply](Self::apply) the resulting document to a new peer
    /// with an empty data directory. The new peer gets its other documents from the network. Once the
    /// document is [durable](Self::wait_durable) there, you can delete the old directory. The old peer cannot
    /// take the rebased document, because it would reuse the ids of its earlier edits.
    ///
    /// ```no_run
    /// # use sync_daemon::{Peer, PeerConfig, PeerError};
    /// # use crdt::sync::{DocId, Kind};
    /// # use crdt::{Replicated, VersionVector};
    /// # async fn go_on(old: Peer, note: DocId, config: PeerConfig) -> Result<(), Box<dyn std::error::Error>> {
    /// let Some(rebase) = old.rebase(&note).await? else { return Ok(()) };
    /// let (doc, left) = rebase.apply(1_700_000_000_000, |edit| {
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
    pub async fn rebase(&self, doc: &DocId) -> Result<Option<Rebase>, PeerError> {
        let doc = &self.find(doc).await?;
        let id = doc.clone();
        let found = self.with_doc(doc, move |driver, _| {
            let Some(theirs) = driver.node.refused_snapshot(&id) else { return Ok(None) };
            let late = driver.node.doc(&id).and_then(AnyDoc::as_doc).ok_or(PeerError::OtherKind)?;
            let mut onto = Doc::new(platform::new_identity());
            onto.apply(theirs)?;
            Ok(Some(late.rebase(onto)))
        });
        found.await?
    }

    /// Deletes a document of any kind. The deletion replicates to all other peers ([`Event::Deleted`]).
    ///
    /// Concurrent edits are deleted too, and the name stays taken until it is [reused](Self::reuse_name).
    /// Returns the version to pass to
    /// [`wait_durable`](Self::wait_durable), or `None` if there was nothing to delete.
    ///
    /// ```
    /// use sync_daemon::{Peer, PeerConfig, PeerError};
    /// # use crdt::sync::OpenError;
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// let note = "notes/a".parse()?;
    /// peer.transact(&note, |tx| tx.put("x", 1)).await?.into_value();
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
        let doc = &self.find(doc).await?;
        self.check_writable(doc)?;
        let id = doc.clone();
        let delete = move |driver: &mut Driver, now| {
            driver.node.delete(now, &id).then(|| driver.node.version(&id).cloned().unwrap_or_default())
        };
        self.with(doc, delete).await
    }

    #[doc(hidden)]
    pub async fn is_deleted(&self, doc: &DocId) -> bool {
        let id = doc.clone();
        let kind = self.with(doc, move |driver, _| driver.node.kind(&id)).await;
        kind.is_ok_and(|kind| kind == Some(Kind::DELETED))
    }

    /// Whether a linked peer has a tombstone that has spared the local document.
    #[doc(hidden)]
    pub async fn has_deletion_conflict(&self, doc: &DocId) -> bool {
        let id = doc.clone();
        let look = move |driver: &mut Driver, _| {
            let node = &driver.node;
            node.links().any(|(link, ..)| node.deletion_conflict(link, &id).is_some())
        };
        self.with(doc, look).await.unwrap_or(false)
    }

    /// The version of a document. It is empty if this peer does not have the document.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn version(&self, doc: &DocId) -> Result<VersionVector, PeerError> {
        let doc = &self.find(doc).await?;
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
        for number in 0..LANES {
            let part = lane::part(&interest, number);
            if !part.prefixes.is_empty() || !part.names.is_empty() {
                all &= self.0.lanes.run(number, move |driver, _| driver.node.subscribe(part)).await?;
            }
        }
        for name in &interest.names {
            self.0.names.request_follow(name);
        }
        if all { Ok(()) } else { Err(PeerError::TooManyInterests) }
    }

    /// Subscribes to this peer's [`Event`]s, from now on.
    ///
    /// A receiver that falls thousands of events behind gets
    /// [`RecvError::Lagged`](broadcast::error::RecvError), and should then read its documents again.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        match self.1 {
            Addressing::ById => self.0.events.subscribe_by_id(),
            Addressing::ByName => self.0.events.subscribe_by_name(),
        }
    }

    /// Reports whether this peer is connected, and how many of its edits have not reached other peers yet.
    /// The cost grows with the number of documents.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn progress(&self) -> Result<Progress, PeerError> {
        Ok(status::progress(&self.lanes().with_each(|driver| driver.progress()).await?))
    }

    /// The changes that other peers have made to a document since the last call. The first call starts the
    /// recording and returns no patches.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn patches(&self, doc: &DocId) -> Result<Vec<Patch>, PeerError> {
        let doc = &self.find(doc).await?;
        let id = doc.clone();
        let take = move |driver: &mut Driver, _: Millis| {
            let doc = driver.node.doc_mut(&id)?.as_doc_mut()?;
            doc.record_patches();
            Some(doc.take_patches())
        };
        Ok(self.with_doc(doc, take).await?.unwrap_or_default())
    }

    /// Lists who wrote a document, sorted by replica, or returns `None` if this peer does not have it.
    ///
    /// Only daemons know the subjects. On an app, each replica is listed without one.
    ///
    /// ```
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// let note = "notes/a".parse()?;
    /// peer.transact(&note, |tx| tx.put("title", "Shopping")).await?.into_value();
    /// let authors = peer.authors(&note).await?.unwrap();
    /// assert_eq!((authors[0].replica, authors[0].events, &authors[0].subject), (peer.id(), 1, &None));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// See [`PeerError`].
    pub async fn authors(&self, doc: &DocId) -> Result<Option<Vec<Author>>, PeerError> {
        Ok(self.read_any(doc, |doc| authors::list(doc, usize::MAX)).await?.map(|list| list.authors))
    }
}
