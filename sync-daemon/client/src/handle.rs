//! [`Handle`]: an open document, as a struct of the app. This file has its reads, its status and its life cycle.
//!
//! | module | calls |
//! |---|---|
//! | [`edits`] | the edits that are awaited |
//! | [`immediate`] | the same edits, made at once on the caller's thread |
//! | [`undo`] | what an edit menu needs |
//! | [`fields`] | opening text fields |
//! | [`presence`] | who else has the document open |
//! | [`files`] | attachments |
//! | [`listener`] | a callback for toolkits without an executor |

mod edits;
mod fields;
mod files;
mod immediate;
mod listener;
mod presence;
mod undo;

use std::any::Any;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crdt::doc::{Unfit, Value};
use crdt::sync::{DocId, Interest};
use sync_daemon_engine::documents::doc_status::DocStatus;
use sync_daemon_engine::engine::Engine;
use sync_daemon_store::error::PeerError;
use tokio::sync::watch;
use tokio::task::AbortHandle;

pub use self::files::AttachmentRef;
pub use self::immediate::Immediate;
pub use self::listener::Listener;
use self::undo::Recording;
use crate::binding::{Binding, deleted};
use crate::error::HandleError;
use crate::local_data::LocalData;
use crate::options::{Content, OpenOptions};
use crate::view::View;

/// An open document, from [`Client::open`](crate::Client::open). It keeps the client running.
///
/// Cloning it is cheap. Opening the document again returns a clone, with the first options and one undo history.
/// If the name is reused after a deletion, the handle goes on with the new document, and an empty undo history.
///
/// The closures of the calls that are awaited run on the client's own tasks. A window edits through [`now`](Self::now) and
/// [`field`](Self::field) instead, which work on its thread. No closure should block.
///
/// The examples use this note:
///
/// ```
/// use crdt::doc::Shape;
/// use sync_daemon_client::{AttachmentRef, Client, ClientConfig, OpenOptions};
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Note { title: String, body: String, items: Vec<Item>, photo: Option<AttachmentRef> }
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Item { id: String, text: String }
///
/// # pollster::block_on(async {
/// # let mut config = ClientConfig::new("app", "", Default::default());
/// # config.daemons.clear();
/// # let client = Client::start(config).await?;
/// let shape = Shape::new().text("/body").text("/items/*/text");
/// let note = client.open(&"notes/a".parse()?, OpenOptions::new(Note::default()).shape(shape)).await?;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Debug)]
pub struct Handle<T> {
    shared: Arc<Shared<T>>,
    recording: Recording,
}

/// What happens to a binding after its last handle.
pub(crate) type OnDrop<T> = Box<dyn FnOnce(Arc<Binding<T>>) + Send + Sync>;

struct Shared<T> {
    engine: Arc<Engine>,
    local: Arc<LocalData>,
    binding: Arc<Binding<T>>,
    follower: AbortHandle,
    on_drop: Option<OnDrop<T>>,
}

impl<T: Content> Handle<T> {
    pub(crate) async fn open(
        engine: Arc<Engine>,
        local: Arc<LocalData>,
        name: &DocId,
        options: OpenOptions<T>,
        on_drop: OnDrop<T>,
    ) -> Result<Self, HandleError> {
        options.check()?;
        let documents = engine.documents_by_name();
        documents.subscribe(Interest::one(name.clone())).await?;
        let binding = Arc::new(Binding::new(documents, name, options).await);
        binding.refresh().await?;
        binding.refresh_uploads().await?;
        let follower = documents.spawn(Arc::clone(&binding).keep_following());
        Ok(Handle::of(Arc::new(Shared { engine, local, binding, follower, on_drop: Some(on_drop) })))
    }

    fn of(shared: Arc<Shared<T>>) -> Self {
        Handle { shared, recording: Recording::On }
    }

    pub(crate) fn downgrade(&self) -> Weak<dyn Any + Send + Sync> {
        Arc::<Shared<T>>::downgrade(&self.shared)
    }

    pub(crate) fn downcast(shared: Arc<dyn Any + Send + Sync>) -> Option<Self> {
        shared.downcast().ok().map(Handle::of)
    }

    fn binding(&self) -> &Arc<Binding<T>> {
        &self.shared.binding
    }

    /// A handle can be read after a shutdown, but not once its user has gone.
    fn content(&self) -> Result<&View<T>, HandleError> {
        if self.shared.local.has_ended() { Err(PeerError::Stopped.into()) } else { Ok(self.binding().view()) }
    }

    /// The content, with every update that has returned. After a deletion, it is the last content.
    ///
    /// Any thread can call this. The first call after a change builds the whole `T`, and later ones share it. A field
    /// that is stored under both its name and a serde alias is read by its name, unlike in [`Doc::hydrate`](crdt::Doc::hydrate).
    ///
    /// Records that do not fit the type, such as those of a later release, are [hidden](Self::hidden). Updates keep them, and
    /// the indices in paths do not count them.
    ///
    /// # Errors
    /// [`HandleError::Value`] for as long as the rest does not read as a `T`; [`HandleError::Unreadable`]; [`PeerError::Stopped`]
    /// once the user has logged out or changed.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// note.update(|note| Ok(note.title = "Trip".into())).await?;
    /// assert_eq!(note.get()?.title, "Trip");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn get(&self) -> Result<Arc<T>, HandleError> {
        self.content()?.get()
    }

    /// Like [`get`](Self::get), but reads only the part at a JSON pointer. `None` if there is no such part.
    ///
    /// # Errors
    /// Those of [`get`](Self::get).
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// assert_eq!(note.get_at::<String>("/title")?.as_deref(), Some(""));
    /// assert!(note.get_at::<Item>("/items/0")?.is_none());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn get_at<P: Content>(&self, path: &str) -> Result<Option<P>, HandleError> {
        self.content()?.get_at(path)
    }

    /// Calls `read` with the content as it is stored, for the bindings of other languages. Edits wait meanwhile.
    #[doc(hidden)]
    pub fn with_value<R>(&self, read: impl FnOnce(&Value) -> R) -> Result<R, HandleError> {
        self.content()?.with_value(read)
    }

    /// The parts that [`get`](Self::get) leaves out, by the rules of [`Value::hydrate_fitting`](crdt::doc::Value::hydrate_fitting).
    ///
    /// # Errors
    /// Those of [`get`](Self::get).
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// // A later release has written an item without a text.
    /// note.edit(|doc, now| doc.transact(now, |tx| tx.list("items").push_map().put("id", "poll"))).await?;
    /// assert!(note.get()?.items.is_empty());
    /// assert_eq!(note.hidden()?[0].path, "/items/0");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn hidden(&self) -> Result<Vec<Unfit>, HandleError> {
        self.content()?.hidden()
    }

    /// A receiver whose `changed` returns when there is something new to [`get`](Self::get). It fails once the client has
    /// stopped, or the last handle was dropped.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut changes = note.watch();
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// client.shutdown().await?;
    /// while changes.changed().await.is_ok() {
    ///     assert_eq!(note.get()?.title, "Trip");
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn watch(&self) -> watch::Receiver<()> {
        self.binding().view().watch()
    }

    /// Where the document's edits are now.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// assert!(note.status().is_unsent());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn status(&self) -> DocStatus {
        self.watch_status().borrow().clone()
    }

    /// A receiver that always has the latest status, and ends like that of [`watch`](Self::watch). Borrow from it only briefly
    /// and make no edit meanwhile, because the client waits for the borrow to end.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// note.watch_status().wait_for(DocStatus::is_stored).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn watch_status(&self) -> watch::Receiver<DocStatus> {
        self.binding().status()
    }

    /// Waits until the edits so far are in the data directory.
    ///
    /// # Errors
    /// [`PeerError::NoStore`] without a data directory; [`PeerError::Store`] if the disk is full or has failed.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// note.wait_stored().await?;
    /// assert!(note.status().is_stored());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn wait_stored(&self) -> Result<(), HandleError> {
        let binding = self.binding();
        let documents = binding.documents();
        if !documents.store().exists() {
            return Err(PeerError::NoStore.into());
        }
        let id = documents.resolve(binding.name()).await?;
        let version = documents.version(&id).await?;
        documents.wait_saved(&id, &version, Duration::MAX).await?;
        binding.refresh().await
    }

    /// Waits until the handle has caught up with a daemon, and that has the edits and attachments so far on its disk. Offline, it
    /// waits indefinitely.
    ///
    /// # Errors
    /// Those of [`Documents::wait_durable`](crate::Documents::wait_durable). It also fails if the document is deleted.
    ///
    /// ```no_run
    #[doc = include_str!("doctest.txt")]
    /// note.update(|note| Ok(note.title = "Trip".into())).await?;
    /// note.wait_synced().await?;
    /// assert!(note.status().is_synced());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn wait_synced(&self) -> Result<(), HandleError> {
        let binding = self.binding();
        let documents = self.shared.engine.documents_by_name();
        documents.wait_synced(binding.name()).await?;
        binding.refresh().await?;
        if self.status().is_unsent() {
            let version = documents.version(binding.name()).await?;
            documents.wait_durable(binding.name(), &version).await?;
            self.attachments().wait_sent().await?;
            binding.refresh_uploads().await?;
            binding.refresh().await?;
        }
        if self.status().is_deleted() { Err(deleted()) } else { Ok(()) }
    }
}

impl<T> Clone for Handle<T> {
    fn clone(&self) -> Self {
        Handle { shared: Arc::clone(&self.shared), recording: self.recording }
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.binding.fmt(f)
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        self.follower.abort();
        if let Some(on_drop) = self.on_drop.take() {
            on_drop(Arc::clone(&self.binding));
        }
    }
}
