//! The convergence kit: randomized and exhaustive testing for CRDTs, including your own.
//!
//! Implement [`Model`] for your type, and `fuzz_crdt!` turns it into a test. The kit runs
//! *schedules* of edits, exchanges and faults on several replicas, and checks each [`Law`] along the way.
//! When a law fails, the kit shrinks the schedule to a small counterexample and draws it.
//!
//! This shopping cart has a bug: it keeps no tombstones, so a merge brings removed items back.
//!
//! ```
//! use crdt::testkit::{Kit, Model, Pick};
//!
//! #[derive(Clone, Default)]
//! struct Cart(std::collections::BTreeSet<u8>);
//!
//! impl Model for Cart {
//!     type Command = (bool, u8);
//!     type View = Vec<u8>;
//!     fn new(_me: u8) -> Self {
//!         Cart::default()
//!     }
//!     fn command(&self, pick: &mut Pick<'_>) -> (bool, u8) {
//!         (pick.flip(), pick.below(3) as u8)
//!     }
//!     fn edit(&mut self, _now: u64, (remove, thing): &(bool, u8)) {
//!         if *remove { self.0.remove(thing) } else { self.0.insert(*thing) };
//!     }
//!     fn merge(&mut self, other: &Self) {
//!         self.0.extend(&other.0);
//!     }
//!     fn view(&self) -> Vec<u8> {
//!         self.0.iter().copied().collect()
//!     }
//! }
//!
//! // In a test: crdt::fuzz_crdt!(cart: Cart);
//! let report = Kit::<Cart>::new().run(1, 1_000);
//! assert!(report.to_string().contains("law broken: inflation"), "{report}");
//! ```
//!
//! # Read next
//!
//! 1. [`reading`] explains a failure report.
//! 2. [`Deltas`], [`Ops`] and [`Codec`] test more than the merge.
//! 3. [`semantics`] checks a type against a specification.
//! 4. [`Kit::exhaustive`] runs every small schedule.
//! 5. [`tasks`] lists the call for each other task.

#[cfg(feature = "arbitrary")]
pub mod arbitrary;
mod by_ops;
mod cli;
mod damage;
mod engine;
mod erased;
mod exhaustive;
mod faces;
mod files;
#[cfg(feature = "documents")]
mod frames;
mod fugue;
mod guide;
mod identity;
mod isolate;
mod kit;
mod law;
#[doc(hidden)]
pub mod live;
mod model;
mod own;
mod panics;
mod picture;
mod plan;
mod play;
#[cfg(feature = "proptest")]
pub mod strategy;
pub mod reading {
    #![doc = include_str!("reading.md")]
}
pub mod internal;
mod raised;
mod replayed;
mod report;
mod rng;
mod saved_commands;
mod schedule;
pub mod semantics;
mod shrink;
pub mod sim {
    //! The topologies of the networks that schedules simulate.

    pub use crate::topology::{BadTopology, Topology};
}
mod specified;
mod steering;
mod story;
mod subject;
pub mod tasks;
mod tester;
mod threads;
mod time;
mod topology;
mod trace;
mod two_builds;
mod world;

pub use by_ops::{ByOps, OpModel, TaggedOp};
pub use cli::{Cli, cli};
#[doc(inline)]
pub use crdt_core::testkit::situation::{Situations, reach, reach_if};
#[doc(inline)]
pub use crdt_core::testkit::{Edited, Pick};
pub use damage::damaged;
pub use exhaustive::{Coverage, ExhaustiveReport, Scope};
#[cfg(feature = "documents")]
pub use frames::frames;
pub use fugue::{FugueMax, FugueOp, FugueSide};
pub use kit::Kit;
pub use law::Law;
pub use model::{Codec, CombineDeltas, CombineOps, Deltas, Event, History, Model, Ops, Reload, Spec};
#[cfg(feature = "documents")]
pub use own::edit_doc;
pub use replayed::Replayed;
pub use report::Report;
pub use schedule::{Form, Kind, Schedule, Step};
pub use story::{BadReplay, Counterexample, ReplayError};
pub use subject::Subject;
pub use tester::test;
pub use two_builds::TwoBuilds;
