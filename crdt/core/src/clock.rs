//! Logical time: version vectors, causal contexts, matrix clocks, and the leases that decide which versions are
//! causally stable.

pub mod context;
pub mod dvv;
pub mod lease;
pub mod matrix;
pub(crate) mod version;
