//! Conflict-free replicated data types (CRDTs): data that several replicas edit, even offline, and that converges once
//! they have exchanged their edits. This program needs the feature `serde`:
//!
//! ```
//! use crdt::{Doc, ReplicaId};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Trip { title: String, packing: Vec<String> }
//!
//! // Each replica needs an id of its own, such as a random UUID.
//! let mut laptop = Doc::new(ReplicaId::from_u128(1));
//! laptop.initialize(&Trip { title: "Untitled".into(), packing: Vec::new() })?;
//! let mut phone = Doc::load(&laptop.save(), ReplicaId::from_u128(2))?;
//!
//! // Both edit offline. The first argument is the wall-clock time in milliseconds.
//! laptop.transact(1_000, |tx| tx.update("", |trip: &mut Trip| trip.title = "Oslo".into()))?;
//! phone.transact(1_000, |tx| tx.update("", |trip: &mut Trip| trip.packing.push("boots".into())))?;
//!
//! laptop.merge(&phone)?;
//! let trip: Trip = laptop.hydrate("")?;
//! assert_eq!(trip.title, "Oslo");
//! assert_eq!(trip.packing, ["boots"]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | If you have | Choose |
//! |---|---|
//! | your own structs, as most apps do | a [`Doc`] with serde types, as above |
//! | fixed fields that you edit in place, such as texts and counters | a `Doc` with a [schema](doc::schema) |
//! | data whose shape is known only at run time | a `Doc` with [keys and containers](doc::MapMut) |
//! | one value without text or lists, or no `std` | a [`Replica`](replica::Replica) of a type with `#[derive(Crdt)]` |
//!
//! # Read next
//!
//! 1. [`doc`] says how concurrent edits of each container merge.
//! 2. [`Replicated`] exchanges deltas over any transport. The crate `sync-daemon-client` does that for you.
//! 3. [`Doc::subscribe`] tells your user interface what has changed.
//! 4. [`UndoManager`](doc::UndoManager) undoes a user's own edits.
//! 5. [`guide`] lists the features, and the call for each other task.

#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "serde-types")]
extern crate alloc;

#[cfg(feature = "doc")]
pub mod doc;
#[cfg(feature = "kit")]
mod fuzz_crdt;
pub mod guide;
pub mod internal;
#[cfg(feature = "serde-types")]
mod serde_value;

#[cfg(feature = "serde-types")]
#[doc(inline)]
pub use crdt_core::Snapshot;
#[doc(inline)]
pub use crdt_core::{
    Applied, ApplyError, BadReplicaId, Delta, Dot, Hlc, ReplicaId, Replicated, Span, VersionVector,
    VersionVectorIter, causal, codec, context, counter, dots, dvv, flag, lease, log, map, matrix, one_of,
    oplog, register, replica, set, traits, tree,
};
#[cfg(feature = "derive")]
#[doc = include_str!("derive.md")]
pub use crdt_derive::Crdt;
#[cfg(feature = "derive")]
pub use crdt_derive::{Decode, Encode};
#[cfg(feature = "serde")]
#[doc(inline)]
pub use crdt_doc::plain;
#[cfg(feature = "doc")]
#[doc(inline)]
pub use crdt_doc::{graph, text};
#[cfg(feature = "automerge")]
#[doc(inline)]
pub use crdt_interop::automerge;
#[cfg(feature = "sync")]
#[doc(inline)]
pub use crdt_interop::typed;
#[cfg(feature = "yjs")]
#[doc(inline)]
pub use crdt_interop::yjs;
#[cfg(feature = "sync")]
#[doc(inline)]
pub use crdt_sync as sync;
#[cfg(feature = "kit")]
#[doc(inline)]
pub use crdt_testkit as testkit;
#[cfg(feature = "arbitrary")]
#[doc(inline)]
pub use crdt_testkit::arbitrary;
#[cfg(feature = "proptest")]
#[doc(inline)]
pub use crdt_testkit::strategy;
#[cfg(feature = "doc")]
#[doc(no_inline)]
pub use doc::Doc;
#[cfg(feature = "serde-types")]
pub use serde_value::{Serde, SerdeError};
