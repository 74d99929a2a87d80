//! A fleet: daemons that keep their documents in one PostgreSQL database, and tell each other of changes over Redis.
//!
//! Set [`PeerOptions::store`](crate::PeerOptions::store) and [`PeerOptions::bus`](crate::PeerOptions::bus). Any member
//! serves any document. An edit is durable once the database has committed it, and only then goes on the bus.

mod bus;
mod compactor;
mod database;
mod feed;
mod health;
#[cfg(feature = "cli")]
#[doc(hidden)] // for the demo, tests and benchmarks
pub mod local;
mod member;
mod message;
mod relay;
mod services;
mod standby;
mod storage;
mod url;
mod writer;

pub use bus::BusUrl;
#[cfg(feature = "cli")]
pub(crate) use database::Importer;
pub use database::StoreUrl;
pub(crate) use member::Member;

/// The text is not a valid URL of a database or a bus. The message does not quote it, because it may contain a password.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct BadUrl(String);
