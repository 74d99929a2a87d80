//! [`Handle`]: an open document, as a struct of the app.

use std::any::Any;
use std::sync::{Arc, Weak};

use crdt::Doc;
use crdt::doc::{Overlap, Trashed, Unfit};
use crdt::sync::{DocId, Interest};
use sync_daemon_engine::internal::documents::doc_status::DocStatus;
use sync_daemon_engine::internal::engine::Engine;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::binding::{Binding, deleted};
use crate::error::{Abort, HandleError};
use crate::options::{Content, OpenOptions};

/// An open document, from [`Client::open`](crate::Client::open). It keeps the client running.
///
/// Cloning it is cheap. Opening the document again returns a clone, with the first options and one undo history.
/// If the name is reused after a deletion, the handle goes on with the new document, and an empty undo history.
///
/// Closures run on the client's own tasks, so they should not block.
#[derive(Debug)]
pub struct Handle<T>(Arc<Shared<T>>);

#[derive(Debug)]
struct Shared<T> {
    engine: Arc<Engine>,
    binding: Arc<Binding<T>>,
    follower: AbortHandle,
}

impl<T: Content> Handle<T> {
    pub(crate) async fn open(
        engine: Arc<Engine>,
        name: &DocId,
        options: OpenOptions<T>,
    ) -> Result<Self, HandleError> {
        options.check()?;
        let documents = engine.documents_by_name();
        documents.subscribe(Interest::one(name.clone())).await?;
        let binding = Arc::new(Binding::new(documents, name, options).await);
        binding.refresh().await?;
        let follower = tokio::spawn(Arc::clone(&binding).keep_following());
        Ok(Handle(Arc::new(Shared { engine, binding, follower: follower.abort_handle() })))
    }

    pub(crate) fn downgrade(&self) -> Weak<dyn Any + Send + Sync> {
        Arc::<Shared<T>>::downgrade(&self.0)
    }

    pub(crate) fn downcast(shared: Arc<dyn Any + Send + Sync>) -> Option<Self> {
        shared.downcast().ok().map(Handle)
    }

    /// The content, with every update that has returned. After a deletion, it is the last content.
    ///
    /// Any thread can call this. The first call after a change builds the whole `T`, and later ones share it. A field
    /// that is stored under both its name and a serde alias is read by its name, unlike in [`Doc::hydrate`].
    ///
    /// Records that do not fit the type, such as those of a later release, are [hidden](Self::hidden). Updates keep them, and
    /// the indices in paths do not count them.
    ///
    /// # Errors
    /// [`HandleError::Value`] for as long as the rest does not read as a `T`; [`HandleError::Unreadable`].
    pub fn get(&self) -> Result<Arc<T>, HandleError> {
        self.0.binding.view().get()
    }

    /// Like [`get`](Self::get), but reads only the part at a JSON pointer. `None` if there is no such part.
    ///
    /// # Errors
    /// Those of [`get`](Self::get).
    pub fn get_at<P: Content>(&self, path: &str) -> Result<Option<P>, HandleError> {
        self.0.binding.view().get_at(path)
    }

    /// The parts that [`get`](Self::get) leaves out, by the rules of [`Value::hydrate_fitting`](crdt::doc::Value::hydrate_fitting).
    ///
    /// # Errors
    /// Those of [`get`](Self::get).
    pub fn hidden(&self) -> Result<Vec<Unfit>, HandleError> {
        self.0.binding.view().hidden()
    }

    /// A receiver whose `changed` returns when there is something new to [`get`](Self::get).
    pub fn watch(&self) -> watch::Receiver<()> {
        self.0.binding.view().watch()
    }

    /// Where the document's edits are now.
    pub fn status(&self) -> DocStatus {
        self.watch_status().borrow().clone()
    }

    /// A receiver that always has the latest status. Borrow from it only briefly, because the client waits meanwhile.
    pub fn watch_status(&self) -> watch::Receiver<DocStatus> {
        self.0.binding.status()
    }

    /// Lets `change` edit the content, and writes the difference. The cost grows with the document.
    ///
    /// # Errors
    /// [`HandleError::Aborted`] if `change` fails; see [`HandleError`] for the others. Nothing is written.
    pub async fn update<R: Send + 'static>(
        &self,
        change: impl FnOnce(&mut T) -> Result<R, Abort> + Send + 'static,
    ) -> Result<R, HandleError> {
        self.update_at::<T, R>("", change).await
    }

    /// Like [`update`](Self::update), but reads and compares only the part at a JSON pointer. A list index means the
    /// element that is there when `change` runs, so check its id if others may have moved it.
    ///
    /// # Errors
    /// Those of [`update`](Self::update). If the path leads into a record that is gone, the error has the kind `NotFound`,
    /// unless the part alone makes a readable record.
    pub async fn update_at<P: Content, R: Send + 'static>(
        &self,
        path: &str,
        change: impl FnOnce(&mut P) -> Result<R, Abort> + Send + 'static,
    ) -> Result<R, HandleError> {
        let change = move |part: &mut P| change(part).map_err(HandleError::Aborted);
        self.0.binding.write_at(path, move |map, path, shape| map.try_update_with(path, shape, change)).await
    }

    /// Saves a form: writes what has changed between `base`, which [`get`](Self::get) returned when the form was opened,
    /// and `edited`. The edits that have arrived since then stay. Returns the parts that both sides have changed.
    ///
    /// # Errors
    /// Those of [`MapMut::update_from`](crdt::doc::MapMut::update_from) and of [`edit`](Self::edit). Nothing is written.
    pub async fn update_from(&self, base: impl Into<Arc<T>>, edited: T) -> Result<Vec<Overlap>, HandleError> {
        self.update_from_at("", base, edited).await
    }

    /// Like [`update_from`](Self::update_from), for the part at a JSON pointer. The paths of the overlaps start there.
    ///
    /// # Errors
    /// Those of [`update_from`](Self::update_from).
    pub async fn update_from_at<P: Content>(
        &self,
        path: &str,
        base: impl Into<Arc<P>>,
        edited: P,
    ) -> Result<Vec<Overlap>, HandleError> {
        let base = base.into();
        self.0
            .binding
            .write_at(path, move |map, path, shape| Ok(map.update_from(path, shape, &*base, &edited)?))
            .await
    }

    /// Undoes this device's last step, and returns whether there was one.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit).
    pub async fn undo(&self) -> Result<bool, HandleError> {
        self.0.binding.edit(|doc, undo, now| undo.undo(doc, now)).await
    }

    /// Redoes the last undone step, and returns whether there was one.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit).
    pub async fn redo(&self) -> Result<bool, HandleError> {
        self.0.binding.edit(|doc, undo, now| undo.redo(doc, now)).await
    }

    /// The deleted records, the latest first. An update that writes one of them again restores it.
    ///
    /// # Errors
    /// Those of [`edit`](Self::edit).
    pub async fn trash(&self) -> Result<Vec<Trashed>, HandleError> {
        self.edit(|doc, _| {
            doc.load_trash();
            doc.trash()
        })
        .await
    }

    /// Calls `edit` with the raw document and the time in milliseconds, as for rich text or to empty the trash.
    ///
    /// # Errors
    /// Those of [`Documents::edit`](crate::Documents::edit).
    pub async fn edit<R: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Doc, u64) -> R + Send + 'static,
    ) -> Result<R, HandleError> {
        self.0.binding.edit(move |doc, _, now| edit(doc, now)).await
    }

    /// Waits until the handle has caught up with a daemon, and that has the edits so far on its disk. Offline, it
    /// waits indefinitely.
    ///
    /// # Errors
    /// Those of [`Documents::wait_durable`](crate::Documents::wait_durable). It also fails if the document is deleted.
    pub async fn wait_synced(&self) -> Result<(), HandleError> {
        let binding = &self.0.binding;
        let documents = self.0.engine.documents_by_name();
        documents.wait_synced(binding.name()).await?;
        binding.refresh().await?;
        if self.status().is_unsent() {
            let version = documents.version(binding.name()).await?;
            documents.wait_durable(binding.name(), &version).await?;
            binding.refresh().await?;
        }
        if self.status().is_deleted() { Err(deleted()) } else { Ok(()) }
    }
}

impl<T> Clone for Handle<T> {
    fn clone(&self) -> Self {
        Handle(Arc::clone(&self.0))
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        self.follower.abort();
    }
}
