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
//! | save and restore [versions] | [`Peer::create_version`], [`Peer::restore_version`] |
//! | take a lock or elect a leader | [`Peer::hold_lease`], [`Peer::acquire_lease`] |
//! | be notified of changes | [`Peer::events`], [`Peer::patches`], [`Peer::observe`] |
//! | wait until an edit is on disk | [`Peer::wait_durable`], [`Peer::wait_for`] |
//! | wait until another user has an edit | [`Peer::wait_seen`] |
//! | show "offline" or "syncing" | [`Peer::progress`] |
//! | show who is online | [`Peer::set_presence`], [`Peer::presence`] |
//! | keep offline edits across restarts | [`PeerConfig::data_dir`] |
//! | authenticate users | [`PeerConfig::keys`], [`Keys`], [`Grant`] |
//!
//! See [`crdt::Doc`] for the types that a document can contain, and for undo and history.
//!
//! # Features
//!
//! | feature | default | enables |
//! |---|---|---|
//! | `cli` | yes | the `sync-daemon` program; implies `fleet` and `gateways` |
//! | `fleet` | yes | the PostgreSQL store and the Redis bus |
//! | `gateways` | yes | Yjs and Automerge documents, and the endpoints for their clients |
//! | `simulation` | no | simulated sockets, clocks and disks, for testing this crate |
//!
//! An app that only embeds a [`Peer`] can set `default-features = false`. Such a peer answers the gateway
//! endpoints with status 501. It does not store, relay or acknowledge Yjs and Automerge documents, and
//! reports each one that it is offered as [`Event::Refused`]. If its data directory already contains one,
//! [`Peer::start`] fails and leaves the directory unchanged.

// Some helpers in the shared modules have callers only in the gateways or the fleet.
#![cfg_attr(not(all(feature = "gateways", feature = "fleet")), allow(dead_code))]

mod api;
mod auth;
mod authors;
#[doc(hidden)] // for the program
pub mod backoff;
#[doc(hidden)] // for the program
pub mod backup;
#[doc(hidden)] // for the program
pub mod builtin;
#[doc(hidden)] // for the program
pub mod command;
mod config;
#[doc(hidden)] // for the program
pub mod content;
mod error;
mod event;
pub mod feed;
#[cfg(feature = "fleet")]
pub mod fleet;
#[cfg_attr(not(feature = "gateways"), path = "gateway/disabled.rs")]
mod gateway;
#[cfg(any(feature = "cli", test))]
#[doc(hidden)] // for the program, tests and benchmarks
pub mod http;
mod http_client;
mod jobs;
mod lane;
pub mod lease;
mod metrics;
mod net;
mod options;
mod peer;
mod platform;
#[cfg(feature = "simulation")]
pub use platform::simulation;
mod quota;
mod retention;
mod status;
mod storage;
mod store;
mod supervisor;
mod throttle;
mod topology;
mod uptime;
pub mod versions;
pub mod webhook;

#[doc(hidden)] // for the program
pub use auth::read_text;
pub use auth::{AccessToken, AuthOptions, BadGrant, BadKeys, Grant, Jwks, Keys, Rights};
pub use authors::{Author, AuthorList, AuthorRole};
pub use config::PeerConfig;
pub use error::{PeerError, StartError};
pub use event::Event;
#[doc(hidden)] // for tests and benchmarks
pub use lane::lane;
pub use net::dial::Credentials;
pub use net::tls::Certificate;
pub use options::PeerOptions;
pub use peer::conditional::Condition;
pub use peer::listing::{DocInfo, DocPage, DocQuery};
pub use peer::reconfigure::{ReconfigureError, ReloadReport, ReloadRequest};
pub use peer::shutdown::DroppedEdits;
pub use peer::typed::Observer;
pub use peer::version_token::{BadToken, BadToken as BadVersionToken, Token, Token as VersionToken};
pub use peer::write_concern::{Outcome, WriteConcern};
pub use peer::{Peer, Written};
#[doc(hidden)] // for tests and benchmarks
pub use platform::free_address;
pub use platform::wall_clock_ms;
pub use quota::{Quota, QuotaScope};
pub use status::{BusStatus, DocStatus, FleetStatus, LinkStatus, PeerStatus, Phase, Progress, Status};
pub use store::{Compaction, Trimmed};
#[doc(hidden)] // for the program
pub use store::{Reclaimed, compact_store, renew_store_id};
