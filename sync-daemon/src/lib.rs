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

mod access;
mod arrive;
mod concern;
mod config;
mod conn;
mod dial;
mod driver;
mod error;
mod gateway;
#[doc(hidden)] // for the program, tests and benchmarks
pub mod http;
mod lanes;
mod listen;
mod machine;
mod metrics;
mod options;
mod peer;
mod share;
#[cfg(feature = "simulation")]
pub mod simulation;
mod status;
mod store;
mod supervisor;
mod tls;

pub use access::{AccessToken, BadGrant, BadKeys, Grant, Keys};
pub use concern::{BadToken, Outcome, Token, WriteConcern};
pub use config::PeerConfig;
pub use dial::Credentials;
pub use driver::Event;
pub use error::{PeerError, StartError};
#[doc(hidden)] // for tests and benchmarks
pub use lanes::lane;
#[doc(hidden)] // for tests and benchmarks
pub use machine::free_address;
pub use machine::wall_clock_ms;
pub use options::PeerOptions;
pub use peer::{Peer, Written};
pub use status::{DocStatus, LinkStatus, PeerStatus, Phase, Progress, Status};
pub use store::Compaction;
pub use tls::Certificate;
