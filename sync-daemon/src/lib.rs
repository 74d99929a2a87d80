//! A peer that stores documents and keeps them in sync with other peers, as a library; the `sync-daemon` program is built on it.
//!
//! A [`Peer`] has documents, a durable store, and links to other peers. An app embeds one to work offline and sync with a daemon:
//!
//! ```
//! use crdt::sync::{DocId, Interest};
//! use sync_daemon::{Peer, PeerConfig};
//!
//! # tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap().block_on(async {
//! // A daemon in this process, on a free port, in memory only.
//! let daemon = Peer::start(PeerConfig { listen: Some("127.0.0.1:0".parse()?), ..PeerConfig::new("daemon") }).await?;
//! let address = format!("ws://{}", daemon.local_addr().unwrap());
//!
//! // An app that wants one document. It can edit before it is connected.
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
//! | I want to | use |
//! |---|---|
//! | edit and read a document | [`Peer::transact`], [`Peer::edit`], [`Peer::read`] |
//! | hear about changes | [`Peer::events`], [`Peer::patches`] |
//! | know that an edit is safe | [`Peer::wait_durable`], [`Peer::wait_for`] |
//! | know that another user has received it | [`Peer::wait_seen`] |
//! | show "offline" or "syncing" | [`Peer::progress`] |
//! | show who is here | [`Peer::set_presence`], [`Peer::presence`] |
//! | work offline, also after a restart | [`PeerConfig::data_dir`] |
//! | let in only users that I know | [`PeerConfig::keys`], [`Keys`], [`Grant`] |
//!
//! What a document can hold, and how to undo edits in it, is in [`crdt::Doc`].

mod api;
mod auth;
mod config;
mod error;
mod gateway;
mod lane;
mod net;
mod platform;
#[cfg(any(feature = "cli", test))]
#[doc(hidden)] // for the program, tests and benchmarks
pub use api::client as http;
mod options;
mod peer;
#[cfg(feature = "simulation")]
pub use platform::simulation;
mod status;
mod store;
mod supervisor;

pub use auth::{AccessToken, BadGrant, BadKeys, Grant, Keys};
pub use config::PeerConfig;
pub use error::{PeerError, StartError};
pub use lane::driver::Event;
#[doc(hidden)] // for tests and benchmarks
pub use lane::lane;
pub use net::dial::Credentials;
pub use net::tls::Certificate;
pub use options::PeerOptions;
pub use peer::write_concern::{BadToken, Outcome, Token, WriteConcern};
pub use peer::{Peer, Written};
#[doc(hidden)] // for tests and benchmarks
pub use platform::free_address;
pub use platform::wall_clock_ms;
pub use status::{DocStatus, LinkStatus, PeerStatus, Phase, Progress, Status};
pub use store::Compaction;
