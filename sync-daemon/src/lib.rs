//! Stores CRDT documents and keeps them in sync over WebSocket. This is the library behind the `sync-daemon`
//! program.
//!
//! A [`Peer`] embeds a daemon in your program. An app that only syncs with a daemon needs just the smaller crate
//! `sync-daemon-client`.
//!
//! ```
//! use sync_daemon::{Peer, PeerConfig};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let mut config = PeerConfig::new("daemon");
//! config.listen = Some("127.0.0.1:0".parse()?); // clients connect to `daemon.local_addr()`
//! config.data_dir = Some(dir.path().into());
//! let daemon = Peer::start(config).await?;
//!
//! let note = "notes/shopping".parse()?;
//! daemon.transact(&note, |tx| tx.text("body").insert(0, "milk")).await?.into_value();
//! let content = daemon.read(&note, |doc| doc.to_string()).await?;
//! assert_eq!(content.as_deref(), Some(r#"{"body":"milk"}"#));
//! daemon.try_shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Read next
//!
//! 1. [`PeerConfig`] links the daemon to others.
//! 2. [`Keys`] and [`Grant`] decide who may read and write.
//! 3. [`Peer::events`] tells you of changes.
//! 4. [`Documents::wait_for`] waits until an edit is safe on other daemons.
//! 5. [`guide`] lists the features, and the call for each other task.

mod config;
pub mod feed;
#[cfg(feature = "fleet")]
pub mod fleet;
pub mod guide;
pub mod internal;
pub mod lease;
mod options;
mod peer;
pub mod versions;
pub mod webhook;

pub use config::PeerConfig;
pub use options::PeerOptions;
pub use peer::Peer;
pub use sync_daemon_engine::access::AccessToken;
pub use sync_daemon_engine::attachments::{Attachment, AttachmentError, Attachments, FileHash};
pub use sync_daemon_engine::authors::{Author, AuthorList, AuthorRole};
pub use sync_daemon_engine::dial::Credentials;
pub use sync_daemon_engine::documents::listing::{DocInfo, DocPage, DocQuery};
pub use sync_daemon_engine::documents::typed::Observer;
pub use sync_daemon_engine::documents::{Documents, Written};
pub use sync_daemon_engine::dropped::DroppedCopy;
pub use sync_daemon_engine::event::Event;
pub use sync_daemon_engine::members::RetireError;
pub use sync_daemon_engine::net::tls::Certificate;
pub use sync_daemon_engine::peers::ReconfigureError;
pub use sync_daemon_engine::prefixes::ExpiringPrefix;
pub use sync_daemon_engine::quota::{Quota, QuotaScope};
pub use sync_daemon_engine::status::{
    BusStatus, DeviceStatus, DocStatus, FleetStatus, LinkStatus, MemberStatus, PeerStatus, Phase, Progress,
    Status, StuckDocument,
};
pub use sync_daemon_engine::store_handle::DroppedEdits;
pub use sync_daemon_engine::write_concern::{Outcome, WriteConcern};
pub use sync_daemon_services::auth::{
    AuthOptions, BadGrant, BadKeys, Grant, Jwks, Keys, Rights, SeparateRights,
};
pub use sync_daemon_services::decision::conditional::Condition;
pub use sync_daemon_services::devices::{
    BadTicket, DeviceOptions, OpenTicket, PairError, SharingChange, Ticket,
};
pub use sync_daemon_services::freeing::{Freed, Kept, KeptReason};
pub use sync_daemon_store::embedded::Compaction;
pub use sync_daemon_store::error::{PeerError, StartError};
pub use sync_daemon_store::platform::wall_clock_ms;
#[cfg(feature = "simulation")]
pub use sync_daemon_store::simulation;
pub use sync_daemon_store::storage::trimming::Trimmed;
pub use sync_daemon_store::version_token::{BadVersionToken, VersionToken};
