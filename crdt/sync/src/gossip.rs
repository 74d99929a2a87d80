//! Gossip: how new events spread while links are up.
//!
//! A node [pushes](push) each delta along a [tree per author](plumtree). On the other links it only
//! [announces](announce) the new version, and a peer [requests] what does not reach it in time.

pub(super) mod announce;
pub(super) mod atomic;
pub(super) mod link_tree;
pub(super) mod plumtree;
mod push;
pub(super) mod requests;
pub(super) mod steps;
