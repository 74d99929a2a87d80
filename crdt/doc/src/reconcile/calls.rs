//! The public methods that take a path and a whole value.

mod copy;
mod formatted;
mod put;
pub(super) mod restore;
mod slot;
mod update;
