//! A fleet: daemons that keep their documents in one PostgreSQL database, and tell each other of changes over Redis.
//!
//! Set [`PeerOptions::store`](crate::PeerOptions::store) and [`PeerOptions::bus`](crate::PeerOptions::bus). Any member
//! serves any document. An edit is durable once the database has committed it, and only then goes on the bus.

pub use sync_daemon_fleet::{BadUrl, BusUrl, StoreUrl};
