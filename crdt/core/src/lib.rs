//! The clocks, the codec and the data types of the `crdt` crate. Without features, they need only `alloc`.
//!
//! Depend on `crdt`, which re-exports the public interface. Everything else here may change in any release.

#![cfg_attr(not(feature = "std"), no_std)]

extern crate alloc;

#[doc(hidden)]
#[allow(missing_debug_implementations)] // users never see these types
#[macro_use]
pub mod util;

#[cfg(feature = "arbitrary")]
mod arbitrary;
#[cfg(feature = "std")]
pub mod authors;
mod clock;
pub mod codec;
pub mod delta;
mod display;
pub mod dots;
mod hlc;
mod id;
pub mod internal;
mod ops;
#[cfg(feature = "serde")]
mod plain;
pub mod replica;
#[cfg(feature = "proptest")]
pub mod strategy;
#[cfg(feature = "testkit")]
pub mod testkit;
pub mod traits;
pub mod typed;
mod types;

pub use clock::version::{VersionVector, VersionVectorIter};
pub use clock::{context, dvv, lease, matrix};
pub use delta::{Applied, ApplyError, Delta, Replicated};
pub use hlc::Hlc;
pub use id::{BadReplicaId, Dot, ReplicaId, Span};
pub use ops::{causal, oplog};
#[cfg(feature = "serde")]
pub use plain::{Snapshot, map_len};
pub use types::{counter, flag, log, map, one_of, register, set, tree};
