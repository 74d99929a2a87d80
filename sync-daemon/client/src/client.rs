//! [`Client`]: a running app, from its start to its shutdown.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crdt::sync::{DocId, ForgetError};
use crdt::typed::DocType;
use sync_daemon_engine::access::AccessToken;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::documents::typed::Observer;
use sync_daemon_engine::engine::{Engine, Launch};
use sync_daemon_engine::status::PeerStatus;
use sync_daemon_engine::store_handle::DroppedEdits;
use sync_daemon_store::embedded::is_store_file;
use sync_daemon_store::error::{PeerError, StartError, UserError};
use sync_daemon_store::platform::runtime;

use crate::config::ClientConfig;
use crate::error::{HandleError, LogOutError};
use crate::handle::Handle;
use crate::local_data::LocalData;
use crate::open_as::OpenAs;
use crate::open_handles::OpenHandles;
use crate::options::{Content, OpenOptions};

/// How long a client that is being suspended waits for a linked daemon. A phone grants an app only a few seconds.
const SUSPEND_WITHIN: Duration = Duration::from_secs(1);
/// How long a client waits for a daemon when it is shut down, or its user logs out.
const DELIVER_WITHIN: Duration = Duration::from_secs(5);
/// How long a starting client waits for another to free the data directory.
const FREED_WITHIN: Duration = Duration::from_secs(3);
/// How often a client looks again while it waits.
const RETRY_EVERY: Duration = Duration::from_millis(50);

/// A running client. Cloning it is cheap, and it stops when the last clone is dropped. Call
/// [`shutdown`](Self::shutdown) to also wait until all edits are on disk.
#[derive(Clone, Debug)]
pub struct Client {
    engine: Arc<Engine>,
    handles: Arc<OpenHandles>,
    local: Arc<LocalData>,
}

impl Client {
    /// Starts a client on the local data of its [user](ClientConfig::user). It can edit before it has connected.
    ///
    /// Inside a Tokio runtime, the client runs there. Otherwise it runs on two threads that all clients of the process share.
    /// Either way, any executor can await its calls and those of its handles.
    ///
    /// # Errors
    /// See [`StartError`]. If another client has the data directory, this waits three seconds for it before it fails.
    pub async fn start(mut config: ClientConfig) -> Result<Client, StartError> {
        let local = LocalData::open(&config, is_store_file).await?;
        config.data_dir = local.directory();
        Client::start_within(local, config).await
    }

    /// Starts a client whose data directory is, or is inside, that of `local`.
    #[doc(hidden)]
    pub async fn start_within(local: Arc<LocalData>, config: ClientConfig) -> Result<Client, StartError> {
        let began = Instant::now();
        loop {
            let start = async {
                let launch = Launch::new(config.clone().into_settings())?;
                launch.dialer().set_holder(Arc::clone(&local) as _);
                let backend = launch.open_data_dir().await?;
                launch.start(backend, String::new()).await
            };
            match runtime::enter(start).await {
                // A client that has just been dropped is still saving its edits, and so is a process that is ending.
                Err(StartError::InUse { .. }) if began.elapsed() < FREED_WITHIN => {
                    runtime::sleep(RETRY_EVERY).await;
                    Arc::clone(&local).check().await?;
                }
                started => {
                    let handles = Arc::new(OpenHandles::new(Arc::clone(&local)));
                    let engine = Arc::new(started?);
                    engine.neighbours().begin_answering();
                    engine.tasks().spawn(local.stop_when_replaced(&engine));
                    return Ok(Client { engine, handles, local });
                }
            }
        }
    }

    /// With [`OpenOptions`], subscribes to a document and returns a [`Handle`], without waiting for the network. After
    /// the last handle is dropped, the document stays subscribed, but can leave memory. With a `Kind`, this is [`Documents::open`].
    ///
    /// # Errors
    /// [`HandleError::Value`] if the shape does not fit the type or the initial content, and those of
    /// [`Documents::subscribe`] and [`Documents::edit`]. A deleted document gets a handle, whose status says so.
    pub async fn open<O: OpenAs>(&self, doc: &DocId, options: O) -> O::Output {
        options.open_in(&self.engine, &self.handles, doc).await
    }

    /// Opens a new document, and writes `content` over the initial content of the options.
    ///
    /// All devices must open a document with the same initial content, or either may win. What sets this document apart, such as
    /// its title or a template, belongs into `content`. That is an edit, so it wins wherever the document is opened, and undo
    /// skips it. Use a name that no other device creates, such as one with a random id.
    ///
    /// # Errors
    /// [`HandleError::Exists`] if this device has edits of the document; those of [`open`](Self::open) and [`Handle::update`].
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let content = Note { title: "Packing".into(), ..Note::default() };
    /// let packing = client.create(&"notes/7".parse()?, content, OpenOptions::new(Note::default())).await?;
    /// assert_eq!(packing.get()?.title, "Packing");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn create<T: Content>(
        &self,
        doc: &DocId,
        content: T,
        options: OpenOptions<T>,
    ) -> Result<Handle<T>, HandleError> {
        let handle = self.open(doc, options).await?;
        handle.create(content).await?;
        Ok(handle)
    }

    /// Like [`Documents::forget`].
    ///
    /// # Errors
    /// Those of [`Documents::forget`]. A document is also busy while it has a [`Handle`].
    pub async fn forget(&self, doc: &DocId) -> Result<(), PeerError> {
        if self.handles.has(doc).await {
            return Err(ForgetError::Busy.into());
        }
        self.engine.documents_by_name().forget(doc).await
    }

    /// Sets the access token, and connects with it at once. The old connection stays until the new one is open, but `None`
    /// closes it.
    ///
    /// A daemon closes a connection when its token expires. [`wait_token_needed`](Self::wait_token_needed),
    /// [`DocStatus::needs_token`](crate::DocStatus::needs_token) and [`Event::TurnedAway`](crate::Event::TurnedAway) then tell the app
    /// to fetch a new one.
    ///
    /// # Errors
    /// See [`UserError`]. The token is then not used. If it is another user's, the client also stops, and its handles can no longer be read.
    /// The same happens later if the token is opaque, and a daemon recognizes another user behind it.
    pub fn set_access_token(&self, token: Option<AccessToken>) -> Result<(), UserError> {
        let text = token.as_ref().map(ToString::to_string).filter(|text| !text.is_empty());
        let admitted = text.map_or(Ok(()), |text| self.local.admit_token(&text));
        if matches!(admitted, Err(UserError::Other)) {
            // Its task would stop the engine only after this call has returned.
            self.engine.stop();
        }
        admitted.map(|()| self.engine.peers().use_token(token))
    }

    /// Waits until a daemon refuses the present access token, or wants one. It returns at once if that has happened already.
    ///
    /// A token that is refused again ends the next wait as quickly, so pause before you fetch another.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn wait_token_needed(&self) -> Result<(), PeerError> {
        self.engine.documents().until_token_is_needed().await
    }

    /// Prepares for the app to be frozen or killed. It waits until all edits are on disk, gives a linked daemon one second to
    /// take them, and closes the connections.
    ///
    /// Until [`resume`](Self::resume), the client works as it does offline. Handles and their undo histories stay.
    ///
    /// # Errors
    /// [`PeerError::Store`] if edits cannot be saved; the connections are closed all the same. [`PeerError::Stopped`].
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// note.now().update(|note| Ok(note.title = "Trip".into()))?;
    /// client.suspend().await?;
    /// assert!(note.status().is_stored());
    /// client.resume();
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn suspend(&self) -> Result<(), PeerError> {
        runtime::enter(self.engine.suspend(SUSPEND_WITHIN)).await
    }

    /// Connects at once. Call it after [`suspend`](Self::suspend), and whenever the device has woken up or changed its network.
    /// It gives up the present connections, because a dead one would otherwise be noticed only after 45 seconds.
    pub fn resume(&self) {
        self.engine.peers().resume();
    }

    /// The state of the connection to each daemon, with the reason if there is none.
    pub fn peers(&self) -> Vec<PeerStatus> {
        self.engine.peers().statuses()
    }

    /// The reason why edits are not being saved to the data directory, if they are not.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn store_failure(&self) -> Result<Option<String>, PeerError> {
        self.store().failure().await
    }

    /// Like [`Documents::observe`], but the observer keeps the client running.
    pub fn observe<T: DocType, R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl Fn(&T) -> R + Send + Sync + 'static,
    ) -> Observer<R> {
        self.engine.documents_by_name().observe(doc, read).keeping(self.clone())
    }

    /// Saves all edits and closes the connections. It first waits up to five seconds for a daemon to take the edits,
    /// unless there is a data directory and no daemon can be reached. The next start sends those that are left.
    ///
    /// When this returns, the data directory is free for reuse, and the watchers of all handles end. Later calls return the same result.
    ///
    /// # Errors
    /// [`DroppedEdits`] if edits are lost: the disk was full or has failed, the data directory was removed or replaced,
    /// or there is none and no linked daemon has confirmed that they are on its disk. Without a data directory, it
    /// also fails if it learns that an edited document has been deleted.
    pub async fn shutdown(&self) -> Result<(), DroppedEdits> {
        runtime::enter(self.engine.deliver(DELIVER_WITHIN)).await;
        runtime::enter(self.engine.shutdown()).await;
        self.engine.dropped_edits().map_or(Ok(()), Err)
    }

    /// Stops the client, and removes its user's data from this device. Its handles can no longer be read. A daemon that can be
    /// reached first gets five seconds to take the edits. To keep the data for the user's return, call [`shutdown`](Self::shutdown) instead.
    ///
    /// # Errors
    /// [`LogOutError::Unsent`] if edits, attachments or [dropped copies](Documents::dropped_copies) would be lost. Ask the user
    /// then, and call [`force_log_out`](Self::force_log_out) if they agree.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// note.update(|note| Ok(note.title = "Trip".into())).await?;
    /// assert!(matches!(client.log_out().await, Err(LogOutError::Unsent(names)) if names == ["notes/a"]));
    /// client.force_log_out().await?;
    /// assert!(note.get().is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn log_out(&self) -> Result<(), LogOutError> {
        let mut unsent = self.deliver_all().await?;
        if self.store().exists() {
            unsent.extend(self.dropped_copies("").await?.into_iter().map(|copy| copy.name));
        }
        if !unsent.is_empty() {
            return Err(LogOutError::Unsent(Vec::from_iter(unsent)));
        }
        self.remove_data().await
    }

    /// Like [`log_out`](Self::log_out), but drops the changes that no daemon has taken.
    ///
    /// # Errors
    /// The others of [`LogOutError`].
    pub async fn force_log_out(&self) -> Result<(), LogOutError> {
        self.deliver_all().await?;
        self.remove_data().await
    }

    /// Returns the documents that are left. Unlike a shutdown, this waits for the daemon's disk, because no other will have them.
    async fn deliver_all(&self) -> Result<BTreeSet<String>, PeerError> {
        let began = Instant::now();
        loop {
            let left = self.undelivered().await?;
            let is_reachable = self.peers().iter().any(|daemon| daemon.error.is_none());
            if left.is_empty() || !is_reachable || began.elapsed() > DELIVER_WITHIN {
                return Ok(left);
            }
            runtime::sleep(RETRY_EVERY).await;
        }
    }

    async fn remove_data(&self) -> Result<(), LogOutError> {
        // The folder is given up while the store still locks it, so a client that waits for it does not get it.
        let released = Arc::clone(&self.local).release().await;
        runtime::enter(self.engine.shutdown()).await;
        released?;
        Ok(Arc::clone(&self.local).sweep().await?)
    }
}

impl Deref for Client {
    type Target = Documents;

    fn deref(&self) -> &Documents {
        self.engine.documents_by_name()
    }
}
