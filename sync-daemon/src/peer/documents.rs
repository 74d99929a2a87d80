//! The methods of [`Peer`] that edit and read documents, and wait for them.

use std::time::Duration;

use crdt::codec::{Decode, Encode};
use crdt::doc::{AnyDoc, Patch, Rebase, Tx};
use crdt::dots::{Cx, DotStore};
use crdt::oplog::PureOp;
use crdt::sync::{DocId, Interest, Kind};
use crdt::typed::{DocType, Ops, Skipped};
use crdt::{Applied, Delta, Doc, ReplicaId, VersionVector};

use super::Peer;
use crate::versions::VersionError;
use crate::{
    Attachments, Author, DocInfo, DocPage, DocQuery, Observer, Outcome, PeerError, VersionToken,
    WriteConcern, Written,
};

impl Peer {
    /// Edits a document in one transaction, and creates the document if this peer does not have it.
    ///
    /// When this returns, the edit is visible locally, and is being saved and replicated in the background.
    /// Use [`wait_durable`](Self::wait_durable) to wait until it is on disk.
    ///
    /// ```
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// let note = "notes/a".parse()?;
    /// let written = peer
    ///     .transact(&note, |tx| {
    ///         tx.put("title", "Shopping");
    ///         tx.text("body").insert(0, "milk");
    ///         tx.text("body").len()
    ///     })
    ///     .await?;
    /// assert_eq!(written.value, 4);
    /// assert_eq!(peer.version(&note).await?, written.version);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Edit`] if an indivisible part of the edit, such as one value, is larger than
    /// [`MAX_TRANSFER`](crdt::sync::MAX_TRANSFER) bytes. See [`PeerError`] for the other errors. The document is unchanged, except that
    /// a panic in `edit` keeps what was written before it.
    pub async fn transact<R: Send + 'static>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Tx<'_>) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError> {
        self.documents().transact(doc, edit).await
    }

    /// Like [`transact`](Self::transact), but `edit` can fail. If it returns an error or panics, none of its
    /// edits are kept, stored or sent, and no subscriber is called. [`Doc::try_transact`] describes the cost.
    ///
    /// The outer result reports the errors of the peer, and the inner one holds the result of `edit`.
    ///
    /// ```
    /// use crdt::doc::Tx;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// fn book(tx: &mut Tx<'_>) -> Result<(), &'static str> {
    ///     tx.counter("booked").add(2);
    ///     if tx.counter("booked").get() > 3 { Err("the room is full") } else { Ok(()) }
    /// }
    ///
    /// # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// let room = "rooms/a".parse()?;
    /// let first = peer.try_transact(&room, book).await??;
    /// let second = peer.try_transact(&room, book).await?;
    /// assert_eq!(second.err(), Some("the room is full"));
    /// assert_eq!(peer.version(&room).await?, first.version);
    /// assert_eq!(peer.read(&room, |doc| doc.get("/booked")).await?, Some(Some(2.into())));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Panicked`] if `edit` panics, and otherwise as for [`transact`](Self::transact). The
    /// document is unchanged.
    pub async fn try_transact<R: Send + 'static, E: Send + 'static>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Tx<'_>) -> Result<R, E> + Send + 'static,
    ) -> Result<Result<Written<R>, E>, PeerError> {
        self.documents().try_transact(doc, edit).await
    }

    /// Like [`transact`](Self::transact), for edits that need the whole document, such as
    /// [undo](crdt::doc::UndoManager).
    ///
    /// `edit` receives the document and the current time in milliseconds, to pass to [`Doc::transact`]. The
    /// document's subscribers are called after `edit` has returned, and only if the edit is accepted.
    ///
    /// # Errors
    /// [`PeerError::Edit`] if an indivisible part of the edit is larger than [`MAX_TRANSFER`](crdt::sync::MAX_TRANSFER) bytes, or if
    /// `edit` replaces the document with another one, such as a backup. See [`PeerError`] for the other
    /// errors. The document is unchanged, except that a panic in `edit` keeps what was written before it.
    pub async fn edit<R: Send + 'static>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Doc, u64) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError> {
        self.documents().edit(doc, edit).await
    }

    /// Like [`edit`](Self::edit), for a document of any kind.
    ///
    /// # Errors
    /// See [`PeerError`]. The document is unchanged, except that a panic in `edit` keeps what was written
    /// before it.
    pub async fn edit_any<R: Send + 'static>(
        &self,
        doc: &DocId,
        kind: Kind,
        edit: impl FnOnce(&mut AnyDoc, u64) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError> {
        self.documents().edit_any(doc, kind, edit).await
    }

    /// Applies a delta from outside the sync protocol, such as an import. It is saved and replicated like an
    /// edit.
    ///
    /// # Errors
    /// [`PeerError::Edit`] if the new part of the delta cannot be split into steps of at most
    /// [`MAX_TRANSFER`](crdt::sync::MAX_TRANSFER) bytes. See [`PeerError`] for the other errors. The document is unchanged.
    pub async fn apply(&self, doc: &DocId, kind: Kind, delta: Delta) -> Result<Applied, PeerError> {
        self.documents().apply(doc, kind, delta).await
    }

    /// Edits a typed document, and creates it if this peer does not have it. The closure's first parameter
    /// gives the type: any built-in CRDT, or a struct that derives `Crdt`.
    ///
    /// When this returns, the edit is visible locally, and is being saved and replicated in the background. An
    /// edit that spends rights of a bounded counter is saved first, so it waits for the local disk or the database.
    ///
    /// ```
    /// use crdt::counter::PnCounter;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, likes) = (Peer::start(PeerConfig::new("app")).await?, "likes/a".parse()?);
    /// peer.update(&likes, |n: &mut PnCounter, cx| n.add(1, cx)).await?.into_value();
    /// assert_eq!(peer.view(&likes, PnCounter::get).await?, Some(1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Type`] if the document has another type, and [`PeerError::Store`] if the edit spends rights
    /// and the store has failed. In a fleet, such an edit fails with [`PeerError::Conflict`] if another member has
    /// changed the document at the same time, and can then be repeated. See [`PeerError`] for the others. The document is unchanged, also after a panic
    /// in `edit`, unless the store fails while the edit waits for it.
    pub async fn update<T, R>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut T, &mut Cx) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError>
    where
        T: DotStore + Encode + Decode + Send + 'static,
        R: Send + 'static,
    {
        self.documents().update(doc, edit).await
    }

    /// Like [`update`](Self::update), but `edit` can fail. If it returns an error, nothing is kept, stored or sent.
    ///
    /// The outer result reports the errors of the peer, and the inner one holds the result of `edit`.
    ///
    /// ```
    /// use crdt::counter::BoundedCounter;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, stock) = (Peer::start(PeerConfig::new("shop")).await?, "stock/tea".parse()?);
    /// peer.update(&stock, |boxes: &mut BoundedCounter, cx| boxes.add(3, cx)).await?.into_value();
    /// let order = peer.try_update(&stock, |boxes: &mut BoundedCounter, cx| {
    ///     boxes.take(2, cx)?;
    ///     boxes.take(2, cx)
    /// });
    /// assert!(order.await?.is_err());
    /// assert_eq!(peer.view(&stock, |boxes: &BoundedCounter| boxes.get()).await?, Some(3));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`update`](Self::update).
    pub async fn try_update<T, R, E>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut T, &mut Cx) -> Result<R, E> + Send + 'static,
    ) -> Result<Result<Written<R>, E>, PeerError>
    where
        T: DotStore + Encode + Decode + Send + 'static,
        R: Send + 'static,
        E: Send + 'static,
    {
        self.documents().try_update(doc, edit).await
    }

    /// Like [`update`](Self::update), for an operation-based document. Its type is
    /// [`PoLog<O>`](crdt::oplog::PoLog).
    ///
    /// ```
    /// use crdt::oplog::{Add, PoLog};
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, likes) = (Peer::start(PeerConfig::new("app")).await?, "likes/a".parse()?);
    /// peer.update_ops(&likes, |ops| ops.apply(Add(1))).await?.into_value();
    /// assert_eq!(peer.view(&likes, PoLog::<Add>::value).await?, Some(1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Type`] if the document has another type. See [`PeerError`] for the others. The document is
    /// unchanged, also after a panic in `edit`.
    pub async fn update_ops<O, R>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Ops<O>) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError>
    where
        O: PureOp + Encode + Decode + Send + 'static,
        R: Send + 'static,
    {
        self.documents().update_ops(doc, edit).await
    }

    /// Like [`try_update`](Self::try_update), for an operation-based document.
    ///
    /// ```
    /// use crdt::oplog::Add;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, account) = (Peer::start(PeerConfig::new("app")).await?, "accounts/a".parse()?);
    /// let withdrawal = peer.try_update_ops(&account, |balance| {
    ///     balance.apply(Add(-5));
    ///     if balance.value() < 0 { Err("overdrawn") } else { Ok(()) }
    /// });
    /// assert_eq!(withdrawal.await?.err(), Some("overdrawn"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`update_ops`](Self::update_ops).
    pub async fn try_update_ops<O, R, E>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Ops<O>) -> Result<R, E> + Send + 'static,
    ) -> Result<Result<Written<R>, E>, PeerError>
    where
        O: PureOp + Encode + Decode + Send + 'static,
        R: Send + 'static,
        E: Send + 'static,
    {
        self.documents().try_update_ops(doc, edit).await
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
        self.documents().read(doc, read).await
    }

    /// Like [`read`](Self::read), for a document of any kind.
    ///
    /// # Errors
    /// [`PeerError::Panicked`] and [`PeerError::Stopped`].
    pub async fn read_any<R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl FnOnce(&AnyDoc) -> R + Send + 'static,
    ) -> Result<Option<R>, PeerError> {
        self.documents().read_any(doc, read).await
    }

    /// Calls `read` with the value of a typed document, and returns its result. Returns `None` if this peer does
    /// not have the document, or if it was deleted. [`update`](Self::update) has an example.
    ///
    /// # Errors
    /// [`PeerError::Type`] if the document has another type, [`PeerError::Open`] if it is not a typed document,
    /// [`PeerError::Panicked`] and [`PeerError::Stopped`].
    pub async fn view<T: DocType, R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl FnOnce(&T) -> R + Send + 'static,
    ) -> Result<Option<R>, PeerError> {
        self.documents().view(doc, read).await
    }

    /// Lists the entries of a typed document that the type `T` cannot decode, or only in part. Usually a later
    /// version of the app has written them. The list is empty if this peer does not have the document.
    ///
    /// ```
    /// use crdt::counter::PnCounter;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, likes) = (Peer::start(PeerConfig::new("app")).await?, "likes/a".parse()?);
    /// peer.update(&likes, |n: &mut PnCounter, cx| n.add(1, cx)).await?.into_value();
    /// assert!(peer.skipped::<PnCounter>(&likes).await?.is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`view`](Self::view).
    pub async fn skipped<T: DocType>(&self, doc: &DocId) -> Result<Vec<Skipped>, PeerError> {
        self.documents().skipped::<T>(doc).await
    }

    /// Follows a typed document. The [`Observer`] yields what `read` makes of its value: first of the current
    /// one, and then after each local or remote edit.
    ///
    /// ```
    /// use crdt::counter::PnCounter;
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, likes) = (Peer::start(PeerConfig::new("app")).await?, "likes/a".parse()?);
    /// let mut observer = peer.observe(&likes, PnCounter::get);
    /// peer.update(&likes, |n: &mut PnCounter, cx| n.add(1, cx)).await?.into_value();
    /// assert_eq!(observer.next().await?, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn observe<T: DocType, R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl Fn(&T) -> R + Send + Sync + 'static,
    ) -> Observer<R> {
        self.documents().observe(doc, read).keeping(self.clone())
    }

    /// The changes that other peers have made to a document since the last call. The first call starts the
    /// recording and returns no patches.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn patches(&self, doc: &DocId) -> Result<Vec<Patch>, PeerError> {
        self.documents().patches(doc).await
    }

    /// Opens a document, which makes this peer request it from other peers. If this peer does not have the
    /// document yet, it starts with an empty one.
    ///
    /// # Errors
    /// See [`PeerError`].
    pub async fn open(&self, doc: &DocId, kind: Kind) -> Result<(), PeerError> {
        self.documents().open(doc, kind).await
    }

    /// Subscribes an app to more documents. A daemon's interest is fixed while it runs.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`OpenError::NotCarried`](crdt::sync::OpenError::NotCarried) on a daemon that does not already carry all of these
    /// documents; [`PeerError::TooManyInterests`] if the limit on names and prefixes was reached, in which
    /// case only some were added.
    pub async fn subscribe(&self, interest: Interest) -> Result<(), PeerError> {
        self.documents().subscribe(interest).await
    }

    /// Stops receiving exactly these prefixes and names; a name within a remaining prefix is still received. The documents
    /// stay here, and edits to them are still sent. A daemon's interest is fixed, so the call has no effect there.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn unsubscribe(&self, interest: Interest) -> Result<(), PeerError> {
        self.documents().unsubscribe(interest).await
    }

    /// Drops an app's copy of a document and of its attachments, from memory and from the data directory. Other peers keep
    /// theirs, and subscribing brings it back. The tombstone of a deleted document stays.
    ///
    /// If this run has edited the document, later edits to it have another author than [`id`](Self::id).
    ///
    /// # Errors
    /// [`PeerError::Forget`] on a daemon, while the document is subscribed or one of its attachments is being downloaded,
    /// and while no daemon has confirmed all local edits and attachments.
    pub async fn forget(&self, doc: &DocId) -> Result<(), PeerError> {
        self.documents().forget(doc).await
    }

    /// The files that are attached to a document, which need not exist yet.
    pub fn attachments(&self, doc: &DocId) -> Attachments {
        self.documents().attachments(doc)
    }

    /// The version of a document. It is empty if this peer does not have the document.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn version(&self, doc: &DocId) -> Result<VersionVector, PeerError> {
        self.documents().version(doc).await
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
        self.documents().authors(doc).await
    }

    /// Lists one page of this peer's documents, including deleted ones, in the order of their names.
    ///
    /// With a data directory, the list is read from the store's index: a page costs the same however many
    /// documents there are, and shows an edit once it is [durable](Self::wait_durable). Without one, each
    /// page goes through all names.
    ///
    /// ```
    /// use sync_daemon::{DocQuery, Peer, PeerConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// for name in ["notes/b", "notes/a", "todo"] {
    ///     peer.transact(&name.parse()?, |tx| tx.put("x", 1)).await?.into_value();
    /// }
    /// let (mut query, mut names) = (DocQuery::starting_with("notes/"), Vec::new());
    /// loop {
    ///     let page = peer.list_docs(&query).await?;
    ///     names.extend(page.docs.into_iter().map(|doc| doc.name));
    ///     let Some(next) = page.next else { break };
    ///     query.after = next;
    /// }
    /// assert_eq!(names, ["notes/a", "notes/b"]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::Store`] if the index cannot be read.
    pub async fn list_docs(&self, query: &DocQuery) -> Result<DocPage, PeerError> {
        self.documents().list_docs(query).await
    }

    /// Describes a document as it is now, without loading it. Returns `None` if this peer does not have it.
    ///
    /// # Errors
    /// As [`list_docs`](Self::list_docs).
    pub async fn doc_info(&self, doc: &DocId) -> Result<Option<DocInfo>, PeerError> {
        self.documents().doc_info(doc).await
    }

    /// Deletes a document of any kind. The deletion replicates to all other peers ([`Event::Deleted`](crate::Event::Deleted)).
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
        self.documents().delete(doc).await
    }

    /// Frees the name of a deleted document, on all peers. The next edit under that name creates a new document of any
    /// kind, which never gets the content, versions, attachments or late edits of the old one.
    ///
    /// Returns once that is on this peer's disk, if it has one. Returns `false` if this peer knows no deleted document
    /// with the name, so an app that may not have the deletion yet calls [`wait_synced`](Self::wait_synced) first.
    ///
    /// # Errors
    /// [`PeerError::NameInUse`] if the document exists; [`PeerError::NameTooLong`]; [`PeerError::Mirrored`].
    pub async fn reuse_name(&self, name: &DocId) -> Result<bool, PeerError> {
        self.documents().reuse_name(name).await
    }

    /// Ends a [`PeerError::DeletionConflict`] in favor of the local document. Copies it with its history, its attachments
    /// and this peer's saved versions, deletes the original, and gives the name to the copy.
    ///
    /// Other devices are told that the original was deleted, so let them send their edits first. If another peer has
    /// reused the name already, the copy merges with the document that it has created.
    ///
    /// # Errors
    /// If there is no document to copy, or a part of it cannot be copied. The original then stays.
    pub async fn copy_to_reused_name(&self, name: &DocId) -> Result<(), VersionError> {
        let doc = self.documents().resolve(name).await?;
        self.0.versions.copy_to_reused_name(&doc).await
    }

    /// Returns the last local state of a deleted document, so that an app can copy unsynced edits into
    /// another document.
    ///
    /// Each state can be taken only once, the latest of a name first. If someone else has deleted unsent work of an
    /// app with a data directory, this reads and discards its [dropped copy](Self::dropped_copies), also after a restart.
    /// Any other state is kept in memory, until sixteen further deletions. Returns `None` on a daemon, and if this peer
    /// deleted the document while it was not in memory.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; the errors of the store.
    pub async fn take_deleted(&self, doc: &DocId) -> Result<Option<AnyDoc>, PeerError> {
        self.documents().take_deleted(doc).await
    }

    /// Prepares to rebase local edits that can no longer be merged, because the other peers have
    /// garbage-collected the history that the edits depend on ([`Event::Refused`](crate::Event::Refused)).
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
        self.documents().rebase(doc).await
    }

    /// Sets this peer's presence in a document: ephemeral data of up to 128 KiB, such as a user's name and
    /// cursor. `None` removes it.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn set_presence(&self, doc: &DocId, value: Option<Vec<u8>>) -> Result<(), PeerError> {
        self.documents().set_presence(doc, value).await
    }

    /// The presence of every peer in a document, including this one.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn presence(&self, doc: &DocId) -> Result<Vec<(ReplicaId, Vec<u8>)>, PeerError> {
        self.documents().presence(doc).await
    }

    /// Waits until this peer's copy of a document includes `version`.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    #[doc(alias = "wait_for_version")]
    pub async fn wait_covers(&self, doc: &DocId, version: &VersionVector) -> Result<(), PeerError> {
        self.documents().wait_covers(doc, version).await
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
        self.documents().wait_for_token(doc, token, timeout).await
    }

    /// Waits until a peer is connected, and this peer has received everything that the other had of a
    /// document.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::NotCarried`] when an app is connected to all its daemons and none carries the document;
    /// [`PeerError::Incompatible`] when they have it with another type.
    pub async fn wait_synced(&self, doc: &DocId) -> Result<(), PeerError> {
        self.documents().wait_synced(doc).await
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
    /// do not accept its edits.
    pub async fn wait_durable(&self, doc: &DocId, version: &VersionVector) -> Result<(), PeerError> {
        self.documents().wait_durable(doc, version).await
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
        self.documents().wait_for(doc, version, concern, timeout).await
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
        self.documents().wait_seen(doc, version, by, timeout).await
    }
}
