//! The methods of [`Documents`] that change a document.

use std::time::Duration;

use crdt::doc::{AnyDoc, Tx};
use crdt::sync::{DocId, Kind, MAX_TRANSFER, Role};
use crdt::{Applied, ApplyError, Delta, Doc, Replicated, VersionVector};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::platform::runtime::timeout;
use sync_daemon_store::storage::trimming::Rewrite;
use tokio::sync::oneshot;

use crate::documents::{Documents, Written};
use crate::lane::driver::{Driver, Publish};

/// How long an edit that has collected garbage waits for the store to do the same.
const ERASE_WITHIN: Duration = Duration::from_secs(60);

impl Documents {
    /// Fails with [`PeerError::Mirrored`] or [`PeerError::PrefixDeleted`] for a document that may not be changed here.
    pub fn check_writable(&self, doc: &DocId) -> Result<(), PeerError> {
        self.prefixes().check_open(doc)?;
        self.quotas().check_writable(doc).map_err(|_| PeerError::Mirrored)
    }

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
    /// [`MAX_TRANSFER`] bytes. See [`PeerError`] for the other errors. The document is unchanged, except that
    /// a panic in `edit` keeps what was written before it.
    pub async fn transact<R: Send + 'static>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Tx<'_>) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError> {
        self.edit(doc, move |doc, now| doc.transact(now, edit)).await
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
        let Written { value, version } = self.edit(doc, move |doc, now| doc.try_transact(now, edit)).await?;
        Ok(value.map(|value| Written { value, version }))
    }

    /// Like [`transact`](Self::transact), for edits that need the whole document, such as
    /// [undo](crdt::doc::UndoManager).
    ///
    /// `edit` receives the document and the current time in milliseconds, to pass to [`Doc::transact`]. The
    /// document's subscribers are called after `edit` has returned, and only if the edit is accepted.
    ///
    /// # Errors
    /// [`PeerError::Edit`] if an indivisible part of the edit is larger than [`MAX_TRANSFER`] bytes, or if
    /// `edit` replaces the document with another one, such as a backup. See [`PeerError`] for the other
    /// errors. The document is unchanged, except that a panic in `edit` keeps what was written before it.
    pub async fn edit<R: Send + 'static>(
        &self,
        doc: &DocId,
        edit: impl FnOnce(&mut Doc, u64) -> R + Send + 'static,
    ) -> Result<Written<R>, PeerError> {
        let written =
            self.edit_any(doc, Kind::DOC, |doc, now| doc.as_doc_mut().map(|doc| edit(doc, now))).await?;
        let value = written.value.ok_or(PeerError::OtherKind)?;
        Ok(Written { value, version: written.version })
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
        let doc = &self.find(doc).await?;
        self.check_writable(doc)?;
        let (id, (answer, written)) = (doc.clone(), oneshot::channel());
        let begin = move |driver: &mut Driver, now| {
            let may_write = !driver.is_stranded(&id, true);
            let edit = move |doc: &mut AnyDoc| {
                let before = doc.version().clone();
                let (value, collected) = edit_hosted(doc, may_write, edit);
                let written = Written { value, version: doc.version_with_heads(&before) };
                ((written, collected), Publish::AtOnce)
            };
            driver.edit(now, &id, kind, edit, answer)
        };
        self.with_doc(doc, begin).await??;
        let (written, collected) = written.await.map_err(|_| PeerError::Stopped)??;
        if let Some(collected) = collected {
            self.erase_collected(doc, collected).await;
        }
        Ok(written)
    }

    /// Follows an edit that has collected garbage. That has succeeded, so an error would make the caller repeat it.
    pub(super) async fn erase_collected(&self, doc: &DocId, collected: VersionVector) {
        let erased = timeout(ERASE_WITHIN, self.erase_in_store(doc, collected)).await;
        if !matches!(erased, Ok(Ok(true))) {
            tracing::warn!(%doc, "the store has not erased the collected text, so a restart brings it back");
        }
    }

    /// Makes the store erase the text that was deleted up to a version. Returns whether it has.
    fn erase_in_store<'a>(
        &'a self,
        doc: &'a DocId,
        before: VersionVector,
    ) -> BoxFuture<'a, Result<bool, PeerError>> {
        Box::pin(async move {
            self.wait_saved(doc, &before, ERASE_WITHIN).await?;
            if let Some(store) = self.store().embedded() {
                return Ok(store.request_erasure(doc.clone(), before).await.is_ok());
            }
            let Some(store) = self.store().shared() else { return Ok(true) };
            Ok(matches!(store.trim(doc, &before).await?, Rewrite::Done { .. }))
        })
    }

    /// Applies a delta from outside the sync protocol, such as an import. It is saved and replicated like an
    /// edit.
    ///
    /// # Errors
    /// [`PeerError::Edit`] if the new part of the delta cannot be split into steps of at most
    /// [`MAX_TRANSFER`] bytes. See [`PeerError`] for the other errors. The document is unchanged.
    pub async fn apply(&self, doc: &DocId, kind: Kind, delta: Delta) -> Result<Applied, PeerError> {
        let doc = &self.find(doc).await?;
        self.check_writable(doc)?;
        let id = doc.clone();
        if delta.encoded_len() > MAX_TRANSFER {
            let prepare =
                move |driver: &mut Driver, _| prepare_import(driver, &id, kind, &delta).map(|()| delta);
            let delta = self.with_doc(doc, prepare).await??;
            // Whether it can be divided shows only once it is applied, so it may have to be rolled back.
            let apply = move |doc: &mut AnyDoc, _| doc.verify(&delta).and_then(|()| doc.apply(&delta));
            return Ok(self.by_id().edit_any(doc, kind, apply).await?.value?);
        }
        let apply = move |driver: &mut Driver, now| {
            prepare_import(driver, &id, kind, &delta)?;
            driver.node.apply(now, &id, kind, &delta)
        };
        Ok(self.with_doc(doc, apply).await??)
    }
}

/// Runs an app's closure. Also returns the version up to which that has erased text, if the store has to do the same.
pub(super) fn edit_hosted<R>(
    doc: &mut AnyDoc,
    may_write: bool,
    edit: impl FnOnce(&mut AnyDoc, u64) -> R,
) -> (R, Option<VersionVector>) {
    take_collection(doc);
    let value = edit(doc, platform::wall_clock_ms());
    let collected = take_collection(doc);
    // Only an event gets a new history stored and sent, but an app that may only read must not write one. The version
    // of the edit includes the event, so that the caller can wait for it.
    if let Some(doc) = doc.as_doc_mut().filter(|_| may_write) {
        doc.announce_history();
    }
    (value, collected)
}

/// Makes garbage collection safe for a synced document, and returns the version up to which it has erased text since the
/// last call. A kept history has that text too, and only retention may drop it.
fn take_collection(doc: &mut AnyDoc) -> Option<VersionVector> {
    let doc = doc.as_doc_mut()?;
    let collected = doc.take_hosted_collection();
    (!collected.is_empty() && !doc.keeps_history()).then_some(collected)
}

/// A peer writes all documents under one id, and the delta may come from another of them. This keeps their events apart.
fn prepare_import(driver: &mut Driver, id: &DocId, kind: Kind, delta: &Delta) -> Result<(), ApplyError> {
    let node = &mut driver.node;
    if let Some(doc) = node.doc(id).and_then(AnyDoc::as_doc) {
        doc.check_same_events(delta)?;
    }
    let author = node.author_of(id);
    let has_written_here = node.version(id).is_some_and(|version| version.get(author) > 0);
    let has_written_there = delta.spans.iter().any(|span| span.replica == author && span.after == 0);
    if kind == Kind::DOC && has_written_there && !has_written_here {
        // The original goes on under the old id, so the two can still be merged later.
        let fresh = match node.config().role {
            Role::Daemon => platform::new_daemon(platform::store_of(node.config().id)),
            _ => platform::new_identity(),
        };
        node.set_author_of(id, fresh);
        if let Some(doc) = node.doc_mut(id) {
            doc.set_author(fresh);
        }
    }
    Ok(())
}
