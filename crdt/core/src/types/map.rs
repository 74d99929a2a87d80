//! Maps: the observed-remove [`OrMap`], the grow-only [`GMap`] and the last-writer-wins [`LwwMap`].
//!
//! # Nesting
//!
//! Every [`DotStore`](crate::dots::DotStore) nests to any depth. That includes all counters, registers, sets,
//! flags, maps, logs and trees. A store can be a value in an [`OrMap`] or a [`GMap`], a field of a derived
//! struct, a variant of a [`OneOf`](crate::one_of::OneOf), or the data of a [`Tree`](crate::tree::Tree) node.
//! Nested stores share one causal context, so removing a key removes exactly the nested edits that the
//! remover had seen.
//!
//! Removing a key interacts with two guarantees:
//!
//! - Grow-only values can be reset. Removing a key also removes a [`GSet`](crate::set::GSet), a
//!   [`GCounter`](crate::counter::GCounter) or the tombstones of a [`TwoPhaseSet`](crate::set::TwoPhaseSet)
//!   under it, and they start empty again. Use a [`GMap`], whose keys cannot be removed, to prevent this.
//! - A key that holds a [`BoundedCounter`](crate::counter::BoundedCounter) is not removed, because other
//!   replicas may be using their rights.
//!
//! A `GCounter` or `PnCounter` holds one running total for each replica, so an addition that is concurrent with the
//! removal brings back its author's whole total. With an [`OrCounter`](crate::counter::OrCounter), only that
//! addition remains.
//!
//! These types do not nest:
//!
//! | Type | Reason | Alternative |
//! |---|---|---|
//! | values of an [`LwwMap`] | one write replaces the whole value, so there is nothing to merge | [`OrMap`] |
//! | `Text`, lists, marks, `Doc` | they need causal delivery and an event graph, while a dot store accepts events in any order | nest them within a `Doc` |
//! | [`PoLog`](crate::oplog::PoLog) | it has its own causal history | [`MapOp`](crate::oplog::MapOp) nests the operations |
//! | [`DottedVersionVector`](crate::dvv::DottedVersionVector) | it issues its own dots | [`MvRegister`](crate::register::MvRegister) has the same semantics |
//! | [`MatrixClock`](crate::matrix::MatrixClock), [`Leases`](crate::lease::Leases) | they describe a whole replica | keep them next to the replica |
//! | `AutomergeDoc` | it has its own merge rules and encoding | use a separate document |

mod grow;
mod lww;
mod or;

pub use grow::{GMap, GMapIter};
pub use lww::{LwwMap, LwwMapIter};
pub use or::{OrMap, OrMapIter};
