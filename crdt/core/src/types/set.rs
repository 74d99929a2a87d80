//! Sets, which differ in how they resolve a concurrent insertion and removal.
//!
//! | Behaviour | Type |
//! |---|---|
//! | An insertion wins over a concurrent removal. This is the usual choice. | [`AwSet`] |
//! | A removal wins over a concurrent insertion, as for access rights or moderation. | [`RwSet`] |
//! | The edit with the later timestamp wins. | [`LwwSet`] |
//! | Elements cannot be removed. | [`GSet`] |
//! | A removed element can never be inserted again, as for ids or tokens. | [`TwoPhaseSet`] |
//!
//! `contains` and `remove` take a reference to the member's own type, so that `set.contains(&"tea".into())`
//! can infer it. `contains_borrowed` and `remove_borrowed` take a borrowed form:
//!
//! ```
//! use crdt::{ReplicaId, replica::Replica, set::AwSet};
//! let mut tags: Replica<AwSet<String>> = Replica::new(ReplicaId::from_u128(1));
//! tags.update(0, |tags, cx| tags.insert("tea".into(), cx));
//! assert!(tags.value().contains_borrowed("tea"));
//! for tag in tags.value() {
//!     assert_eq!(tag, "tea");
//! }
//! assert!(tags.update(0, |tags, cx| tags.remove_borrowed("tea", cx)));
//! ```

mod aw;
mod grow;
mod lww;
mod rw;
mod two_phase;

pub use aw::{AwSet, AwSetIter};
pub use grow::{GSet, GSetIter};
pub use lww::{LwwSet, LwwSetIter};
pub use rw::{RwSet, RwSetIter};
pub use two_phase::{TwoPhaseSet, TwoPhaseSetIter};
