//! General-purpose helpers that know nothing about replication.

#[macro_use]
pub(crate) mod error_macro;
pub(crate) mod display;
pub(crate) mod sorted_map;
