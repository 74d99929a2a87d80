//! Private helpers: the macro for error messages, a compact sorted map, and `Display` for the data types.

#[macro_use]
pub(crate) mod error_macro;
pub(crate) mod display;
pub(crate) mod sorted_map;
