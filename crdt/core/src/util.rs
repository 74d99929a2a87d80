//! Helpers for the parts of `crdt`: the macro for error messages, sorts and sorted collections.

#[macro_use]
pub(crate) mod error_macro;
pub(crate) mod gallop;
pub(crate) mod ranked_set;
pub mod sort;
pub mod sorted;
