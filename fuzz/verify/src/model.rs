//! Small networks of sync nodes as state machines, which `gossip-model` explores.

mod graphs;
mod network;
mod peers;
#[path = "../../../crdt/tests/sync/toy.rs"]
#[allow(dead_code)] // The tests of `crdt` own this document type, and use more of it.
mod toy;

pub use graphs::{Graph, graphs};
pub use network::{AGREE, Action, Network, RECOVER, SAFE, Scope, State};
