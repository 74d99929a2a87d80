//! What connections have in common: addresses, TLS, and the limits that they share.

pub mod address;
pub mod admission;
pub mod budget;
pub mod cluster;
pub mod greeting;
pub mod pulse;
pub mod size;
pub mod tls;
