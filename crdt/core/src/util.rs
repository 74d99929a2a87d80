//! Private helpers: the macro for error messages, sorts, sorted collections, and `Display` for the data types.

#[macro_use]
pub(crate) mod error_macro;
pub(crate) mod display;
pub(crate) mod ranked_set;
pub mod sort;
pub mod sorted_map;
