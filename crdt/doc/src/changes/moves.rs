//! The inverses, patches and conflicts of [moves to other lists and keys](crate::state::nodes::moves).

mod conflicts;
pub(crate) mod inverse;
pub(super) mod recording;
