//! The methods of [`Documents`] for typed documents, which hold any built-in or derived CRDT.

use std::convert::Infallible;
use std::fmt;

use crdt::codec::{Decode, Encode};
use crdt::doc::AnyDoc;
use crdt::dots::{Cx, DotStore};
use crdt::oplog::PureOp;
use crdt::sync::{DocId, Document, Kind, OpenError};
use crdt::typed::{DocType, Ops, Skipped, TypeError, TypedDoc};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::storage::Guard;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, oneshot};

use crate::documents::{Documents, Written};
use crate::event::Event;
use crate::lane::driver::{Driver, Publish};

impl Documents {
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
        let Ok(written) = self.try_update(doc, |value, cx| Ok::<R, Infallible>(edit(value, cx))).await?;
        Ok(written)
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
        let doc = &self.find(doc).await?;
        let (store, is_shared) = (self.store().storage().ok(), self.store().shared().is_some());
        // All members of a fleet spend the same rights. Other edits go ahead during an outage.
        let is_current = self.try_refresh(doc).await;
        let update = move |doc: &mut TypedDoc, now| {
            let prepared = doc.prepare(now, edit)?;
            let Some(store) = store.filter(|_| prepared.spends_rights() && prepared.result().is_ok()) else {
                return Ok((prepared.commit_if_ok(), Publish::AtOnce));
            };
            match store.failure() {
                Some(reason) => Err(PeerError::Store(reason)),
                None if is_shared => {
                    let guard = Box::new(Guard { if_unchanged: true, ..Guard::default() });
                    is_current.map(|()| (prepared.commit(), Publish::If(guard)))
                }
                None => Ok((prepared.commit(), Publish::WhenDurable)),
            }
        };
        self.edit_typed(doc, update).await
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
        let Ok(written) = self.try_update_ops(doc, |ops| Ok::<R, Infallible>(edit(ops))).await?;
        Ok(written)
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
        let doc = &self.find(doc).await?;
        self.edit_typed(doc, |doc, now| Ok((doc.try_update_ops(now, edit)?, Publish::AtOnce))).await
    }

    async fn edit_typed<R: Send + 'static, E: Send + 'static>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut TypedDoc, u64) -> Result<(Result<R, E>, Publish), PeerError> + Send + 'static,
    ) -> Result<Result<Written<R>, E>, PeerError> {
        let (id, site, (answer, written)) = (doc.clone(), self.site(), oneshot::channel());
        let edit = move |doc: &mut AnyDoc| {
            let before = doc.version().clone();
            let edited = doc.as_typed_mut().ok_or(PeerError::OtherKind).and_then(|doc| {
                doc.set_site(site);
                edit(doc, platform::wall_clock_ms())
            });
            match edited {
                Ok((result, publish)) => (
                    Ok(result.map(|value| Written { value, version: doc.version_with_heads(&before) })),
                    publish,
                ),
                Err(error) => (Err(error), Publish::AtOnce),
            }
        };
        self.check_writable(doc)?;
        self.with_doc(doc, move |driver, now| driver.edit(now, &id, Kind::TYPED, edit, answer)).await??;
        written.await.map_err(|_| PeerError::Stopped)??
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
        self.read_typed(doc, |doc| doc.view(read)).await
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
        Ok(self.read_typed(doc, TypedDoc::skipped::<T>).await?.unwrap_or_default())
    }

    async fn read_typed<R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl FnOnce(&TypedDoc) -> Result<R, TypeError> + Send + 'static,
    ) -> Result<Option<R>, PeerError> {
        let read = |doc: &AnyDoc| match doc.as_typed() {
            _ if doc.version().is_empty() || doc.kind() == Kind::DELETED => Ok(None),
            Some(doc) => Ok(Some(read(doc)?)),
            None => Err(OpenError::OtherKind(doc.kind()).into()),
        };
        self.read_any(doc, read).await?.unwrap_or(Ok(None))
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
        let doc = &self.find(doc).await?;
        let (id, (answer, result)) = (doc.clone(), oneshot::channel());
        let begin = move |driver: &mut Driver, now| {
            let exists = driver.node.doc(&id).is_some();
            driver.read_in(now, &id, |doc| read(doc), answer);
            exists
        };
        if !self.with_doc(doc, begin).await? {
            return Ok(None);
        }
        result
            .await
            .map(Some)
            .map_err(|_| if self.is_stopped() { PeerError::Stopped } else { PeerError::Panicked })
    }

    /// Follows a typed document. The [`Observer`] yields what `read` makes of its value: first of the current
    /// one, and then after each local or remote edit.
    pub fn observe<T: DocType, R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl Fn(&T) -> R + Send + Sync + 'static,
    ) -> Observer<R> {
        let read = std::sync::Arc::new(move |doc: &TypedDoc| Ok(doc.view(&read)?));
        Observer {
            documents: self.clone(),
            _owner: None,
            doc: doc.clone(),
            events: self.events(),
            seen: VersionVector::new(),
            read,
        }
    }
}

/// Follows the value of a typed document; see `observe`. One from a `Peer` or a `Client` keeps that running, like a
/// clone of it.
pub struct Observer<R> {
    documents: Documents,
    /// What keeps the peer running.
    _owner: Option<Box<dyn Send + Sync>>,
    doc: DocId,
    events: broadcast::Receiver<Event>,
    /// The version whose value was returned last.
    seen: VersionVector,
    read: std::sync::Arc<ReadValue<R>>,
}

type ReadValue<R> = dyn Fn(&TypedDoc) -> Result<R, PeerError> + Send + Sync;

impl<R: Send + 'static> Observer<R> {
    /// Keeps `owner` for as long as the observer exists.
    #[doc(hidden)]
    pub fn keeping(self, owner: impl Send + Sync + 'static) -> Self {
        Observer { _owner: Some(Box::new(owner)), ..self }
    }

    /// Waits until the document has edits that were not reported yet, and returns its latest value. Edits that
    /// arrive while the caller is busy are reported together. This method is cancel safe.
    ///
    /// # Errors
    /// Those of `Documents::view`, and [`OpenError::Deleted`] once the document is deleted.
    pub async fn next(&mut self) -> Result<R, PeerError> {
        loop {
            // The document is read after this point, so earlier events need no attention.
            self.events = self.events.resubscribe();
            let (seen, read) = (self.seen.clone(), self.read.clone());
            let read_if_new = move |doc: &AnyDoc| match doc.as_typed() {
                _ if doc.kind() == Kind::DELETED => Err(OpenError::Deleted.into()),
                _ if *doc.version() == seen => Ok(None),
                Some(doc) => read(doc).map(|value| Some((doc.version().clone(), value))),
                None => Err(OpenError::OtherKind(doc.kind()).into()),
            };
            if let Some((version, value)) =
                self.documents.read_any(&self.doc, read_if_new).await?.unwrap_or(Ok(None))?
            {
                self.seen = version;
                return Ok(value);
            }
            self.changed().await?;
        }
    }

    /// Waits until the document may have changed.
    async fn changed(&mut self) -> Result<(), PeerError> {
        loop {
            let event = tokio::select! {
                event = self.events.recv() => event,
                () = self.documents.0.tasks.stopped() => Err(RecvError::Closed),
            };
            match event {
                Ok(Event::Changed { doc, .. } | Event::Deleted { doc }) if doc == self.doc => return Ok(()),
                Ok(_) => {}
                Err(RecvError::Lagged(_)) => return Ok(()),
                Err(RecvError::Closed) => return Err(PeerError::Stopped),
            }
        }
    }
}

impl<R> fmt::Debug for Observer<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer").field("doc", &self.doc).finish_non_exhaustive()
    }
}
