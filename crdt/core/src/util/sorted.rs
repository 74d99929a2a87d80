//! [`SortedMap`] and [`SortedSet`], the ordered collections for everything that is not part of a public type.
//!
//! They have the methods, the order and the `Debug` output of `BTreeMap` and `BTreeSet`. The standard B-tree compiles
//! to more than 10 KB of machine code for each pair of key and value types, and to a sort for each `collect`. This
//! project has hundreds of such pairs, so that code would dominate the build and the npm package's download.
//!
//! The entries are kept in sorted vectors of limited length. A lookup takes `O(log n)` time. An insertion or removal
//! also moves the entries after it in its vector, of which there are at most 64 in a map of up to 270,000 entries,
//! and `O(√n)` in a larger one. `cargo bench -p crdt-core` compares the two kinds of map.

mod chunks;
mod entry;
mod iter;
mod list;
mod map;
mod search;
#[cfg(feature = "serde")]
mod serde;
mod set;
#[cfg(test)]
mod tests;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use iter::{IntoIter, IntoKeys, IntoValues, Iter, IterMut, Keys, KeysInRange, Range, Values, ValuesMut};
pub(crate) use list::SortedList;
pub use map::SortedMap;
pub use set::SortedSet;
