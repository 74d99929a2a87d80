//! Simulations that test this project's own sync node and documents. The crate is not published.
//!
//! [`network`] runs nodes in virtual time, under faults, and the program `crdt-sim` prints what that costs. [`intent`]
//! lets simulated users edit documents, and checks that each merge keeps what they meant.

pub mod intent;
pub mod network;
