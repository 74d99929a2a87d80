//! Identities and logical time: replica ids, dots, version vectors, causal contexts, hybrid logical clocks, matrix
//! clocks, and the leases that decide which versions are causally stable.

pub mod context;
pub mod dvv;
pub(crate) mod hlc;
pub(crate) mod id;
pub mod lease;
pub mod matrix;
pub(crate) mod version;
