//! Stores CRDT documents and keeps them in sync over WebSocket. This is the library behind the `sync-daemon`
//! program.
//!
//! A [`Peer`] holds documents, saves them to disk, and replicates them to the peers that it is linked to. It
//! runs either as a *daemon*, which relays documents for others, or as a *client* inside an app. An app can
//! edit while it is offline, and its edits merge with everyone else's when it reconnects.
//!
//! ```
//! use crdt::sync::{DocId, Interest};
//! use sync_daemon::{Peer, PeerConfig};
//!
//! # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
//! // Start a daemon in this process, on a free port and without a data directory.
//! let daemon = Peer::start(PeerConfig { listen: Some("127.0.0.1:0".parse()?), ..PeerConfig::new("daemon") }).await?;
//! let address = format!("ws://{}", daemon.local_addr().unwrap());
//!
//! // Start an app that subscribes to one document. It can edit before it has connected.
//! let note: DocId = "notes/shopping".parse()?;
//! let app = Peer::start(PeerConfig::app("app", &address, Interest::one(note.clone()))).await?;
//! let written = app.transact(&note, |tx| tx.text("body").insert(0, "milk")).await?;
//!
//! daemon.wait_covers(&note, &written.version).await?;
//! let body = daemon.read(&note, |doc| doc.text("body").map(ToString::to_string)).await?.flatten();
//! assert_eq!(body.as_deref(), Some("milk"));
//! app.shutdown().await;
//! daemon.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # }).unwrap();
//! ```
//!
//! | To | use |
//! |---|---|
//! | edit and read a document | [`Peer::transact`], [`Peer::edit`], [`Peer::read`] |
//! | edit and read a counter, a set, or a struct of CRDTs | [`Peer::update`], [`Peer::update_ops`], [`Peer::view`] |
//! | list documents | [`Peer::list_docs`], [`Peer::doc_info`] |
//! | attach files | [`Peer::attachments`] |
//! | drop a local copy | [`Peer::unsubscribe`], [`Peer::forget`] |
//! | save and restore [versions] | [`Peer::create_version`], [`Peer::restore_version`] |
//! | take a lock or elect a leader | [`Peer::hold_lease`], [`Peer::acquire_lease`] |
//! | be notified of changes | [`Peer::events`], [`Peer::patches`], [`Peer::observe`] |
//! | wait until an edit is on disk | [`Peer::wait_durable`], [`Peer::wait_for`] |
//! | wait until another user has an edit | [`Peer::wait_seen`] |
//! | show "offline" or "syncing" | [`Peer::progress`] |
//! | show who is online | [`Peer::set_presence`], [`Peer::presence`] |
//! | keep offline edits across restarts | [`PeerConfig::data_dir`] |
//! | link to another device | [`Peer::pair`], [`Peer::join`], [`Peer::connect_stream`] |
//! | authenticate users | [`PeerConfig::keys`], [`Keys`], [`Grant`] |
//!
//! See [`crdt::Doc`] for the types that a document can contain, and for undo and history.
//!
//! # Features
//!
//! | feature | default | enables |
//! |---|---|---|
//! | `cli` | yes | the `sync-daemon` program; implies `fleet` and `gateways` |
//! | `fault-tests` | yes | the program's commands `soak` and `chaos`; implies `cli` |
//! | `fleet` | yes | the PostgreSQL store and the Redis bus |
//! | `gateways` | yes | Yjs and Automerge documents, and the endpoints for their clients |
//! | `simulation` | no | simulated sockets, clocks and disks, for testing this crate |
//!
//! An app that only syncs can use the crate `sync-daemon-client`, which has no server. One that embeds a [`Peer`]
//! can set `default-features = false`. Such a peer answers the gateway endpoints with status 501. It does not store,
//! relay or acknowledge Yjs and Automerge documents, and reports each one that it is offered as [`Event::Refused`].
//! If its data directory already contains one, [`Peer::start`] fails and leaves the directory unchanged.

mod config;
pub mod feed;
#[cfg(feature = "fleet")]
pub mod fleet;
#[cfg(feature = "small-cli")]
#[doc(hidden)] // for the program, tests and benchmarks
pub mod http;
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
pub use sync_daemon_engine::documents::Written;
pub use sync_daemon_engine::documents::listing::{DocInfo, DocPage, DocQuery};
pub use sync_daemon_engine::documents::typed::Observer;
pub use sync_daemon_engine::event::Event;
pub use sync_daemon_engine::net::tls::Certificate;
pub use sync_daemon_engine::peers::ReconfigureError;
pub use sync_daemon_engine::quota::{Quota, QuotaScope};
pub use sync_daemon_engine::status::{
    BusStatus, DeviceStatus, DocStatus, FleetStatus, LinkStatus, PeerStatus, Phase, Progress, Status,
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
pub use sync_daemon_store::embedded::Compaction;
pub use sync_daemon_store::error::{PeerError, StartError};
pub use sync_daemon_store::platform::wall_clock_ms;
#[cfg(feature = "simulation")]
pub use sync_daemon_store::simulation;
pub use sync_daemon_store::storage::trimming::Trimmed;
pub use sync_daemon_store::version_token::{
    BadToken, BadToken as BadVersionToken, Token, Token as VersionToken,
};

#[doc(hidden)] // for the program, tests and benchmarks
pub use {
    sync_daemon_engine::net::{greeting::cluster_name, size},
    sync_daemon_server::{ReloadReport, ReloadRequest},
    sync_daemon_services::auth::read_text,
    sync_daemon_services::devices::{check_address as check_device_address, forget as forget_devices},
    sync_daemon_services::{backup, builtin, command, content},
    sync_daemon_store::embedded::{Reclaimed, compact_store, renew_store_id},
    sync_daemon_store::{backoff, lanes::lane, platform::free_address},
};
