//! The public methods that take a path and a whole value.

mod copy;
mod formatted;
mod missing_parents;
mod narrow;
mod put;
pub(super) mod restore;
mod slot;
pub(super) mod untyped;
mod update;
