//! [`Binding`]: ties a view, a status and an undo manager to whichever document has a name.

use std::sync::{Arc, Mutex};

use crdt::Doc;
use crdt::doc::{MapMut, Rule, Shape, Subscription, UndoManager};
use crdt::sync::{DocId, OpenError};
use sync_daemon_engine::internal::documents::doc_status::DocStatus;
use sync_daemon_engine::internal::documents::{Documents, Written};
use sync_daemon_store::internal::error::PeerError;
use tokio::sync::{Notify, watch};

use crate::error::HandleError;
use crate::options::{Content, OpenOptions};
use crate::view::{View, lock};

#[derive(Debug)]
pub(crate) struct Binding<T> {
    /// Addresses by id, so that no edit reaches a document that the view does not show.
    documents: Documents,
    name: DocId,
    options: Arc<OpenOptions<T>>,
    view: Arc<View<T>>,
    status: watch::Sender<DocStatus>,
    /// Locked while binding, so that each document is bound once.
    bound: tokio::sync::Mutex<Option<Arc<Bound>>>,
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
            view: Arc::new(View::new(options.hides_all_unfit())),
            options: Arc::new(options),
            status: watch::Sender::new(documents.first_status(name).await),
            bound: tokio::sync::Mutex::new(None),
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
        self.status.subscribe()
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
            let is_reused = self.documents.publish_status(&id, &self.status).await.unwrap_or(false);
            if !is_reused || !result.as_ref().is_err_and(is_deletion) {
                return result;
            }
        }
    }

    /// Runs `write` in a transaction, with the stored path and the shape of the part that the app sees at `path`.
    pub(crate) async fn write_at<R: Send + 'static>(
        &self,
        path: &str,
        write: impl FnOnce(&mut MapMut<'_>, &str, &Shape) -> Result<R, HandleError> + Send + 'static,
    ) -> Result<R, HandleError> {
        let (view, options, path) = (Arc::clone(&self.view), Arc::clone(&self.options), path.to_owned());
        let edit = move |doc: &mut Doc, _: &mut UndoManager, now| {
            // Only here is the view certain to show the document that is being edited.
            let path = view.stored_path(&path);
            doc.transact(now, |tx| write(tx, &path, &options.shape_at(&path)))
        };
        self.edit(edit).await?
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

    /// Follows the name until the client stops.
    pub(crate) async fn keep_following(self: Arc<Self>) -> Result<(), PeerError> {
        let failures = self.documents.keep_publishing_failures(&self.status);
        tokio::join!(self.follow_name(), failures).0
    }

    async fn follow_name(&self) -> Result<(), PeerError> {
        loop {
            let id = self.documents.resolve(&self.name).await?;
            match self.refresh().await {
                Ok(()) | Err(HandleError::Peer(PeerError::Stopped)) => {}
                Err(error) => self.report_if_unbound(&id, error).await,
            }
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                reused = self.documents.keep_publishing_status(&id, &self.status) => reused?,
                () = self.initial_conflict.notified() => {}
            }
        }
    }

    /// Keeps the view from passing off an earlier document as one that cannot be opened.
    async fn report_if_unbound(&self, id: &DocId, error: HandleError) {
        let bound = self.bound.lock().await;
        if bound.as_ref().is_none_or(|bound| bound.id.generation() < id.generation()) {
            self.view.replace(Err(error.to_string()));
        }
    }

    async fn bind(&self, id: &DocId) -> Result<Arc<Bound>, HandleError> {
        let mut current = self.bound.lock().await;
        if let Some(bound) = current.as_ref().filter(|bound| bound.id == *id) {
            return Ok(Arc::clone(bound));
        }
        // Without its subscription, a successor would seem to be a document that no daemon carries.
        self.documents.follow(&self.name).await?;
        // Subscribers hear of an edit when it ends, so the view has to start in a later one.
        let options = Arc::clone(&self.options);
        let initialized = self.documents.edit(id, move |doc, _| options.initialize(doc)).await?;
        initialized.into_value()?;
        let bound = Arc::new(self.subscribe(id).await?);
        *current = Some(Arc::clone(&bound));
        Ok(bound)
    }

    async fn subscribe(&self, doc: &DocId) -> Result<Bound, PeerError> {
        let id = doc.clone();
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
            Bound { id, undo: Mutex::new(options.start_undo(doc)), _subscription: subscription }
        };
        self.documents.edit(doc, subscribe).await.map(Written::into_value)
    }
}

pub(crate) fn deleted() -> HandleError {
    HandleError::Peer(OpenError::Deleted.into())
}

fn is_deletion(error: &HandleError) -> bool {
    matches!(error, HandleError::Peer(PeerError::Open(OpenError::Deleted)))
}
