//! The second step of a write: makes the edits that a [plan](super::plan) asks for.
//!
//! `map`, `list` and `tree` call each other for the pairs inside a container, down to `text` and `leaf`. A value that
//! continues nothing needs no plan, and goes to `create`.

pub(super) mod create;
mod empty;
pub(super) mod initial_type;
pub(super) mod leaf;
pub(super) mod list;
pub(super) mod map;
mod template;
pub(super) mod text;
mod tree;
mod variant;
