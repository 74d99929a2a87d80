//! The sync protocol as a state machine without I/O. A [`Node`] takes [`Input`]s and the time, and returns
//! messages and [`Output`]s. The program around it, called the *shell*, owns the sockets, clocks and disks.
//!
//! Apps do not need this: `sync-daemon-client` is such a shell. Write your own to sync over another transport.
//!
//! # Read next
//!
//! 1. [`Node`] has a program that syncs two nodes.
//! 2. [`Config`] and [`Interest`] say what a node is, and which documents it wants.
//! 3. [`Output`] lists what the shell has to do.
//! 4. [`Mux`] speaks to a daemon.
//! 5. [`guide`] explains how the protocol works, and how to extend it.

// The vocabulary.
mod access;
mod conceal;
mod config;
#[doc(hidden)]
pub mod deleted_prefixes;
mod doc_id;
mod document;
pub(crate) mod frame;
mod gate;
mod index;
mod interest;
mod io;
mod jitter;
mod outbox;
mod quota;
pub mod reconcile;
pub mod sketch;
mod traffic;

// The documents, and the state of each connection.
mod docs;
mod link;

// The parts that span links.
mod ack_query;
mod authors;
mod broadcast;
mod clock_skew;
mod cursors;
mod plumtree;
mod presence;
mod progress;

// The entry points.
#[cfg(feature = "testkit")]
mod fuzzing;
pub mod guide;
pub mod internal;
#[doc(hidden)]
pub mod mesh;
mod mux;
mod node;
#[cfg(test)]
mod test_doc;

pub use access::Access;
pub use ack_query::QueryTarget;
pub use authors::{Forgery, IdUser, IdUsers, Sender};
pub use config::{Config, Lane, Role};
pub use crdt_core::authors::{Attribution, Authors, Basis};
pub use doc_id::{BadDocId, DocId};
pub use docs::offload::Offloaded;
pub use docs::tombstone::{Deleted, DeletionConflict};
pub use document::{Document, Kind, OpenError};
pub use gate::Gate;
pub use index::catalogue::{Catalogue, Entry, Page};
pub use interest::Interest;
pub use io::{Input, LinkId, Output, PeerInfo};
pub use link::broadcasts::Broadcast;
pub use link::withholding::Withholding;
pub use mux::Mux;
#[cfg(feature = "testkit")]
pub use node::model_check::InjectedBug;
pub use node::{ForgetError, Node, Stuck};
pub use outbox::Outbox;
pub use presence::RelayedPresence;
pub use sketch::Fleet;
pub use traffic::Traffic;

/// The protocol version of this program.
pub const PROTOCOL: u64 = 1;
/// The largest message, in bytes; a shell should set this limit for its sockets.
pub const MAX_MESSAGE: usize = 1 << 20;
/// The maximum number of documents that a node creates.
pub const MAX_DOCS: usize = 1 << 20;
/// The maximum number of prefixes and names in the interest of one peer.
pub const MAX_INTERESTS: usize = 1024;
/// The maximum size of the presence of one replica in one document, in bytes.
pub const MAX_PRESENCE_BYTES: usize = 128 << 10;
/// Presence up to this size does not count toward the limit for large values.
pub const SMALL_PRESENCE_BYTES: usize = 4096;
/// The maximum size of the data in a [`Broadcast`], in bytes.
pub const MAX_BROADCAST_BYTES: usize = 512 << 10;
/// The minimum time between presence messages on one link, in ms: of rapid changes, only the last is sent.
pub const PRESENCE_INTERVAL: Millis = 30;
/// The maximum number of writers of a document that the protocol can name.
pub const MAX_VERSION_ENTRIES: usize = 1 << 22;
/// The maximum number of version entries in one frame.
const MAX_FRAME_ENTRIES: usize = 65_536;
/// A document with this many writers accepts no new local writer.
const MAX_LOCAL_WRITERS: usize = MAX_VERSION_ENTRIES - 1024;
/// A document with this many writers accepts no new remote writer. The limit is higher than the local one
/// because several replicas may take the last places concurrently, and it leaves room for deletions.
const MAX_REMOTE_WRITERS: usize = MAX_VERSION_ENTRIES - 256;
/// The maximum number of Yjs or automerge-repo clients that write in a document. Each takes a version entry.
#[doc(hidden)]
pub const MAX_CLIENTS: usize = MAX_VERSION_ENTRIES - 4096;
/// The size of the largest edit that cannot be divided, such as one value, in bytes. A larger difference between
/// two peers is sent in steps, or as one transfer of up to 1 GiB.
pub const MAX_TRANSFER: usize = 64 << 20;

/// Milliseconds since any fixed moment; only differences matter.
pub type Millis = u64;
