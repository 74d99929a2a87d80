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
//! 2. [`Immediate`] and [`TextField`] edit from the thread of a window, which needs no Tokio.
//! 3. [`ClientConfig`] sets the user and the access token, and further daemons for a failover.
//! 4. [`Event`] tells you of changes and refusals.
//! 5. [`Progress`] says whether to show "offline" or "syncing".
//! 6. [`Attachments`] stores files beside a document.
//!
//! An app needs `sync_daemon::Peer` to listen, for leases, saved versions and the change feed, and for Yjs and automerge
//! documents. Each opens the other's data directory, unless that holds such a document.

mod binding;
mod client;
mod config;
mod error;
mod field;
mod handle;
mod local_data;
mod open_as;
mod open_handles;
mod options;
mod owners;
mod signal;
mod uploads;
mod view;

pub use sync_daemon_engine::access::AccessToken;
pub use sync_daemon_engine::attachments::{Attachment, AttachmentError, Attachments, FileHash};
pub use sync_daemon_engine::authors::{Author, AuthorRole};
pub use sync_daemon_engine::dial::Credentials;
pub use sync_daemon_engine::documents::doc_status::DocStatus;
pub use sync_daemon_engine::documents::listing::{DocInfo, DocPage, DocQuery};
pub use sync_daemon_engine::documents::typed::Observer;
pub use sync_daemon_engine::documents::{Documents, Written};
pub use sync_daemon_engine::dropped::DroppedCopy;
pub use sync_daemon_engine::event::Event;
pub use sync_daemon_engine::status::{PeerStatus, Phase, Progress};
pub use sync_daemon_engine::store_handle::DroppedEdits;
pub use sync_daemon_engine::write_concern::{Outcome, WriteConcern};
pub use sync_daemon_store::error::{PeerError, StartError, UserError};
pub use sync_daemon_store::version_token::{BadVersionToken, VersionToken};

pub use crate::client::Client;
pub use crate::config::ClientConfig;
pub use crate::error::{Abort, HandleError, LogOutError};
#[doc(hidden)]
pub use crate::field::records_with;
pub use crate::field::{Selection, TextChange, TextField, Unit};
pub use crate::handle::{AttachmentRef, Handle, Immediate, Listener};
#[doc(hidden)]
pub use crate::local_data::LocalData;
pub use crate::open_as::OpenAs;
pub use crate::options::{Content, OpenOptions};
