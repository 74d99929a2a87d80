//! [`Binding`]: ties a view, a status, presence and an undo manager to whichever document has a name.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crdt::Doc;
use crdt::doc::{AnyDoc, MapMut, Rule, Shape, Subscription, UndoManager};
use crdt::sync::{DocId, Kind, OpenError};
use sync_daemon_engine::documents::doc_status::DocStatus;
use sync_daemon_engine::documents::loading::Loading;
use sync_daemon_engine::documents::presence::Presences;
use sync_daemon_engine::documents::{Documents, Written};
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::error::PeerError;
use tokio::sync::{Notify, watch};

use crate::error::HandleError;
use crate::options::{Content, OpenOptions};
use crate::signal::{Signal, lock};
use crate::uploads::Uploads;
use crate::view::View;

#[derive(Debug)]
pub(crate) struct Binding<T> {
    /// Addresses by id, so that no edit reaches a document that the view does not show.
    documents: Documents,
    name: DocId,
    options: Arc<OpenOptions<T>>,
    view: Arc<View<T>>,
    status: Signal<DocStatus>,
    uploads: Uploads,
    /// The values of the other peers.
    presences: Signal<Presences>,
    /// Whether the app has set a presence through its handle.
    is_present: AtomicBool,
    /// How many steps have been undone or redone.
    reversals: AtomicU64,
    bound: Arc<Mutex<Option<Arc<Bound>>>>,
    /// Locked while binding, so that each document is bound once.
    binding_turn: tokio::sync::Mutex<()>,
    /// Asks for the initial content to be written again, which withdraws it where others have content of their own.
    initial_conflict: Arc<Notify>,
}

#[derive(Debug)]
struct Bound {
    id: DocId,
    undo: Mutex<UndoManager>,
    _subscription: Subscription,
}

impl<T: Content> Binding<T> {
    pub(crate) async fn new(documents: &Documents, name: &DocId, options: OpenOptions<T>) -> Self {
        Binding {
            documents: documents.by_id(),
            name: name.clone(),
            view: Arc::new(View::new()),
            options: Arc::new(options),
            status: Signal::new(documents.first_status(name).await),
            uploads: Uploads::new(documents.attachments(name)),
            presences: Signal::new(Vec::new()),
            is_present: AtomicBool::new(false),
            reversals: AtomicU64::new(0),
            bound: Arc::default(),
            binding_turn: tokio::sync::Mutex::new(()),
            initial_conflict: Arc::default(),
        }
    }

    pub(crate) fn name(&self) -> &DocId {
        &self.name
    }

    pub(crate) fn view(&self) -> &View<T> {
        &self.view
    }

    pub(crate) fn status(&self) -> watch::Receiver<DocStatus> {
        self.status.watch()
    }

    pub(crate) fn presences(&self) -> watch::Receiver<Presences> {
        self.presences.watch()
    }

    pub(crate) fn documents(&self) -> &Documents {
        &self.documents
    }

    pub(crate) fn options(&self) -> &OpenOptions<T> {
        &self.options
    }

    /// Edits the document that has the name. When this returns, the view and the status reflect the edit.
    pub(crate) async fn edit<R: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Doc, &mut UndoManager, u64) -> R + Send + 'static,
    ) -> Result<R, HandleError> {
        // If the name passes on before the closure has run, the next document gets it.
        let edit = Arc::new(Mutex::new(Some(edit)));
        loop {
            let id = self.documents.resolve(&self.name).await?;
            let edit = Arc::clone(&edit);
            let attempt = async {
                let bound = self.bind(&id).await?;
                let run = move |doc: &mut Doc, now| {
                    let edit = lock(&edit).take()?;
                    let mut undo = lock(&bound.undo);
                    Some(edit(doc, &mut undo, now))
                };
                let written = self.documents.edit(&id, run).await?;
                written.into_value().ok_or_else(deleted)
            };
            let result = attempt.await;
            // A shutdown just now must not turn an edit that was made into an error.
            let is_reused = match self.status.sender() {
                Some(status) => self.documents.publish_status(&id, &status).await.unwrap_or(false),
                None => false,
            };
            if !is_reused || !result.as_ref().is_err_and(is_deletion) {
                return result;
            }
        }
    }

    /// Like [`edit`](Self::edit), on the caller's thread. It edits the document that the view shows, or none.
    pub(crate) fn edit_now<R>(
        &self,
        edit: impl FnOnce(&mut Doc, &mut UndoManager, u64) -> R,
    ) -> Result<R, HandleError> {
        let bound = self.bound().ok_or_else(deleted)?;
        let run = |doc: &mut Doc, now| edit(doc, &mut lock(&bound.undo), now);
        let edited = self.documents.edit_now(&bound.id, self.status.sender().as_ref(), run);
        edited.map_err(HandleError::of_direct_call)
    }

    /// The same for a closure that writes no events, which therefore works on a document that may not be changed.
    pub(crate) fn read_now<R>(
        &self,
        read: impl FnOnce(&mut Doc, &mut UndoManager) -> R,
    ) -> Result<R, HandleError> {
        let bound = self.bound().ok_or_else(deleted)?;
        let run = |doc: &mut Doc| read(doc, &mut lock(&bound.undo));
        self.documents.read_now(&bound.id, run).map_err(HandleError::of_direct_call)
    }

    /// Runs `write` in a transaction, with the stored path and the shape of the part that the app sees at `path`. Only inside an
    /// edit is the view certain to show the document that is being edited.
    pub(crate) fn write_at<R>(
        &self,
        doc: &mut Doc,
        now: u64,
        path: &str,
        write: impl FnOnce(&mut MapMut<'_>, &str, &Shape) -> R,
    ) -> R {
        let path = self.view.stored_path(path);
        doc.transact(now, |tx| write(tx, &path, &self.options.shape_at(&path)))
    }

    pub(crate) fn set_presence(&self, value: Option<Vec<u8>>) -> Result<(), HandleError> {
        let id = self.bound().map_or_else(|| self.name.clone(), |bound| bound.id.clone());
        let is_present = value.is_some();
        self.documents.set_presence_now(&id, value).map_err(HandleError::of_direct_call)?;
        self.is_present.store(is_present, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn is_present(&self) -> bool {
        self.is_present.load(Ordering::Relaxed)
    }

    /// Counts a call of undo or redo, unless it had no step. Returns `has_reversed`.
    pub(crate) fn count_reversal(&self, has_reversed: bool) -> bool {
        self.reversals.fetch_add(has_reversed.into(), Ordering::Relaxed);
        has_reversed
    }

    pub(crate) fn reversals(&self) -> u64 {
        self.reversals.load(Ordering::Relaxed)
    }

    /// Brings the status up to date with the document's attachments.
    pub(crate) async fn refresh_uploads(&self) -> Result<(), PeerError> {
        let Some(status) = self.status.sender() else { return Ok(()) };
        self.uploads.publish(&status).await
    }

    /// Takes away the undo log, which would keep the document in memory, and ends the presence if the app has set one.
    pub(crate) async fn release(&self, is_present: bool) {
        let Some(bound) = lock(&self.bound).take() else { return };
        let id = bound.id.clone();
        let release = move |driver: &mut Driver, now| {
            if is_present {
                driver.node.set_presence(now, &bound.id, None);
            }
            if let Some(doc) = driver.node.doc_mut(&bound.id).and_then(AnyDoc::as_doc_mut) {
                lock(&bound.undo).pause(doc);
            }
        };
        // A client that has stopped has nothing left to release.
        let _ = self.documents.with_doc(&id, release).await;
    }

    /// Brings the initial content, the view and the status up to date. A deletion shows only in the status.
    pub(crate) async fn refresh(&self) -> Result<(), HandleError> {
        let options = Arc::clone(&self.options);
        match self.edit(move |doc, _, _| options.initialize(doc)).await {
            Ok(initialized) => initialized.map(drop).map_err(HandleError::from),
            Err(error) if is_deletion(&error) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Follows the name until the client stops. However this ends, the watchers end with it.
    pub(crate) fn keep_following(self: Arc<Self>) -> impl Future<Output = ()> {
        let following = Following(self);
        async move {
            let binding = &following.0;
            let Some(status) = binding.status.sender() else { return };
            let failures = binding.documents.keep_publishing_failures(&status);
            let uploads = binding.uploads.keep_publishing(&status);
            // Each fails only because the client has stopped.
            let _ = tokio::try_join!(binding.follow_name(&status), failures, uploads);
        }
    }

    async fn follow_name(&self, status: &watch::Sender<DocStatus>) -> Result<(), PeerError> {
        while let Some(presences) = self.presences.sender() {
            let id = self.documents.resolve(&self.name).await?;
            match self.refresh().await {
                Ok(()) | Err(HandleError::Peer(PeerError::Stopped)) => {}
                Err(error) => self.report_if_unbound(&id, error).await,
            }
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                reused = self.documents.keep_publishing_status(&id, status) => reused?,
                stopped = self.documents.keep_publishing_presence(&id, presences) => stopped?,
                () = self.initial_conflict.notified() => {}
            }
        }
        Ok(())
    }

    /// Keeps the view from passing off an earlier document as one that cannot be opened.
    async fn report_if_unbound(&self, id: &DocId, error: HandleError) {
        let _turn = self.binding_turn.lock().await;
        if self.bound().is_none_or(|bound| bound.id.generation() < id.generation()) {
            self.view.replace(Err(error.to_string()));
        }
    }

    pub(crate) fn generation(&self) -> u64 {
        self.bound().map_or(0, |bound| bound.id.generation().into())
    }

    fn bound(&self) -> Option<Arc<Bound>> {
        lock(&self.bound).clone()
    }

    async fn bind(&self, id: &DocId) -> Result<Arc<Bound>, HandleError> {
        let _turn = self.binding_turn.lock().await;
        if let Some(bound) = self.bound().filter(|bound| bound.id == *id) {
            return Ok(bound);
        }
        // Without its subscription, a successor would seem to be a document that no daemon carries.
        self.documents.follow(&self.name).await?;
        // No new document gets such a name, so one that a daemon has must arrive before the initial content is written.
        if id.is_ambiguous() && self.documents.version(id).await?.is_empty() {
            Loading::Missing.wait(&self.documents, id, Kind::DOC).await;
        }
        // Subscribers hear of an edit when it ends, so the view has to start in a later one.
        let options = Arc::clone(&self.options);
        let initialized = self.documents.edit(id, move |doc, _| options.initialize(doc)).await?;
        initialized.into_value()?;
        Ok(self.subscribe(id).await?)
    }

    async fn subscribe(&self, doc: &DocId) -> Result<Arc<Bound>, PeerError> {
        let id = doc.clone();
        let current = Arc::clone(&self.bound);
        let view = Arc::clone(&self.view);
        let options = Arc::clone(&self.options);
        let initial_conflict = Arc::clone(&self.initial_conflict);
        let subscribe = move |doc: &mut Doc, _| {
            view.replace(Ok(doc.value()));
            let subscription = doc.subscribe(move |change| {
                view.apply(&change.patches);
                if change.conflicts.iter().any(|conflict| conflict.rule == Rule::InitialContent) {
                    initial_conflict.notify_one();
                }
            });
            // A window that sees the new content must be able to edit it, so both change in one turn.
            let bound = Arc::new(Bound {
                id,
                undo: Mutex::new(options.start_undo(doc)),
                _subscription: subscription,
            });
            *lock(&current) = Some(Arc::clone(&bound));
            bound
        };
        self.documents.edit(doc, subscribe).await.map(Written::into_value)
    }
}

/// Ends the watchers of a binding when it is dropped.
struct Following<T: Content>(Arc<Binding<T>>);

impl<T: Content> Drop for Following<T> {
    fn drop(&mut self) {
        let Binding { view, status, presences, .. } = &*self.0;
        if let Some(status) = status.sender() {
            DocStatus::publish_stop(&status);
        }
        if !presences.watch().borrow().is_empty() {
            presences.send(Vec::new());
        }
        view.close();
        status.close();
        presences.close();
    }
}

pub(crate) fn deleted() -> HandleError {
    HandleError::Peer(OpenError::Deleted.into())
}

fn is_deletion(error: &HandleError) -> bool {
    matches!(error, HandleError::Peer(PeerError::Open(OpenError::Deleted)))
}
