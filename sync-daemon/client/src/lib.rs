//! A light client for [`sync-daemon`](https://docs.rs/sync-daemon): documents that an app edits offline, saves to
//! disk, and syncs with daemons. It has no HTTP server, identity providers or metrics.
//!
//! ```
//! use crdt::sync::{DocId, Interest};
//! use sync_daemon_client::{Client, ClientConfig, OpenOptions};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Shopping {
//!     items: Vec<String>,
//! }
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let note: DocId = "notes/shopping".parse()?;
//! let mut config = ClientConfig::new("my-app", "ws://127.0.0.1:7420", Interest::one(note.clone()));
//! # config.daemons.clear();
//! config.data_dir = Some(dir.path().into()); // keeps offline edits across restarts
//!
//! let client = Client::start(config).await?;
//! let list = client.open(&note, OpenOptions::new(Shopping { items: vec!["milk".into()] })).await?;
//! list.update(|list| Ok(list.items.pop())).await?;
//! assert!(list.get()?.items.is_empty());
//! assert!(list.status().is_unsent());
//! client.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Read next
//!
//! 1. [`Handle`] is an open document. [`Documents`] has the calls beneath it; those of `sync_daemon::Peer` have examples.
//! 2. [`ClientConfig`] sets the access token, and further daemons for a failover.
//! 3. [`Event`] tells you of changes and refusals.
//! 4. [`Progress`] says whether to show "offline" or "syncing".
//! 5. [`Attachments`] stores files beside a document.
//!
//! An app needs `sync_daemon::Peer` to listen, for leases, saved versions and the change feed, and for Yjs and automerge
//! documents. Each opens the other's data directory, unless that holds such a document.

mod binding;
mod error;
mod handle;
mod open_as;
mod open_handles;
mod options;
mod view;

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, ForgetError, Interest, Role};
use crdt::typed::DocType;
pub use sync_daemon_engine::internal::access::AccessToken;
pub use sync_daemon_engine::internal::attachments::{Attachment, AttachmentError, Attachments, FileHash};
pub use sync_daemon_engine::internal::authors::{Author, AuthorRole};
pub use sync_daemon_engine::internal::dial::Credentials;
pub use sync_daemon_engine::internal::documents::doc_status::DocStatus;
pub use sync_daemon_engine::internal::documents::listing::{DocInfo, DocPage, DocQuery};
pub use sync_daemon_engine::internal::documents::typed::Observer;
pub use sync_daemon_engine::internal::documents::{Documents, Written};
pub use sync_daemon_engine::internal::dropped::DroppedCopy;
use sync_daemon_engine::internal::engine::{Engine, Settings};
pub use sync_daemon_engine::internal::event::Event;
pub use sync_daemon_engine::internal::status::{PeerStatus, Phase, Progress};
pub use sync_daemon_engine::internal::store_handle::DroppedEdits;
pub use sync_daemon_engine::internal::write_concern::{Outcome, WriteConcern};
pub use sync_daemon_store::internal::error::{PeerError, StartError};
#[allow(deprecated)]
pub use sync_daemon_store::internal::version_token::{BadToken, Token};
pub use sync_daemon_store::internal::version_token::{BadVersionToken, VersionToken};

pub use crate::error::{Abort, HandleError};
pub use crate::handle::Handle;
pub use crate::open_as::OpenAs;
use crate::open_handles::OpenHandles;
pub use crate::options::{Content, OpenOptions};

/// How long a client waits for a daemon when it is shut down.
const DELIVER_WITHIN: Duration = Duration::from_secs(5);

/// The settings of a [`Client`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientConfig {
    /// The name under which daemons list this client.
    pub name: String,
    /// The addresses of the daemons to sync with, such as `wss://sync.example`.
    pub daemons: Vec<String>,
    /// Keeps a link to only one of the [`daemons`](Self::daemons), and moves to the next when that fails or does not answer. The first is tried
    /// first. They should carry the same documents, since what one does not carry counts as not carried.
    pub failover: bool,
    /// The documents to sync. [`Documents::subscribe`] adds more.
    pub interest: Interest,
    /// The access token, and further certificates to trust.
    pub credentials: Credentials,
    /// Where documents are saved. Without one, edits that no daemon has yet are lost when the app ends.
    pub data_dir: Option<PathBuf>,
    /// The memory for documents, beyond which they are read from the data directory again. The default is 256 MiB.
    pub cache_bytes: usize,
    /// How many daemons there are, for [`WriteConcern::Majority`] and [`WriteConcern::All`].
    pub cluster_size: Option<usize>,
    /// The longest pause between two attempts to reach a daemon.
    pub dial_backoff_max: Duration,
}

impl ClientConfig {
    /// A client that syncs these documents with one daemon, and keeps them in memory.
    pub fn new(name: &str, daemon: &str, interest: Interest) -> Self {
        ClientConfig {
            name: name.to_owned(),
            daemons: vec![daemon.to_owned()],
            failover: false,
            interest,
            credentials: Credentials::default(),
            data_dir: None,
            cache_bytes: Settings::CACHE_BYTES,
            cluster_size: None,
            dial_backoff_max: Settings::DIAL_BACKOFF_MAX,
        }
    }
}

/// A running client. Cloning it is cheap, and it stops when the last clone is dropped. Call
/// [`shutdown`](Self::shutdown) to also wait until all edits are on disk.
#[derive(Clone, Debug)]
pub struct Client {
    engine: Arc<Engine>,
    handles: Arc<OpenHandles>,
}

impl Client {
    /// Starts a client on the current Tokio runtime. It can edit before it has connected.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: ClientConfig) -> Result<Client, StartError> {
        let settings = Settings {
            peers: config.daemons,
            failover: config.failover,
            credentials: config.credentials,
            data_dir: config.data_dir,
            cache_bytes: config.cache_bytes,
            cluster_size: config.cluster_size,
            dial_backoff_max: config.dial_backoff_max,
            ..Settings::new(&config.name, Role::Client, config.interest)
        };
        Ok(Client { engine: Arc::new(Engine::start(settings).await?), handles: Arc::default() })
    }

    /// With [`OpenOptions`], subscribes to a document and returns a [`Handle`], without waiting for the network. The
    /// document stays subscribed and in memory after the handle is dropped. With a `Kind`, this is [`Documents::open`].
    ///
    /// # Errors
    /// [`HandleError::Value`] if the shape does not fit the type or the initial content, and those of
    /// [`Documents::subscribe`] and [`Documents::edit`]. A deleted document gets a handle, whose status says so.
    pub async fn open<O: OpenAs>(&self, doc: &DocId, options: O) -> O::Output {
        options.open_in(&self.engine, &self.handles, doc).await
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

    /// Sets the access token for future connections. A daemon closes a connection when its token expires, and
    /// [`Event::TurnedAway`] then tells the app to fetch a new one.
    pub fn set_access_token(&self, token: Option<AccessToken>) {
        self.engine.peers().dialer().set_token(token);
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
    /// When this returns, the data directory is free for reuse. Later calls return the same result.
    ///
    /// # Errors
    /// [`DroppedEdits`] if edits are lost: the disk was full or has failed, the data directory was removed or replaced,
    /// or there is none and no linked daemon has confirmed that they are on its disk. Without a data directory, it
    /// also fails if it learns that an edited document has been deleted.
    pub async fn shutdown(&self) -> Result<(), DroppedEdits> {
        self.engine.deliver(DELIVER_WITHIN).await;
        self.engine.shutdown().await;
        self.engine.dropped_edits().map_or(Ok(()), Err)
    }
}

impl Deref for Client {
    type Target = Documents;

    fn deref(&self) -> &Documents {
        self.engine.documents_by_name()
    }
}
