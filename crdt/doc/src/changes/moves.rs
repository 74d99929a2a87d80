//! The inverses, patches and conflicts of [moves to other lists and keys](crate::state::nodes::moves).

pub(crate) mod conflicts;
pub(crate) mod inverse;
pub(crate) mod recording;
