//! The network: accepting and dialing connections, TLS, and the limits that connections share.

pub(crate) mod address;
pub(crate) mod admission;
pub(crate) mod budget;
pub(crate) mod conn;
pub(crate) mod dial;
mod happy_eyeballs;
pub(crate) mod listener;
pub(crate) mod peers;
pub(crate) mod tls;
pub(crate) mod upgrade;
