//! Gossip: which links a new delta is pushed to, and how a node requests one that it has only heard about.

pub(super) mod atomic;
pub(super) mod plumtree;
pub(super) mod requests;
