//! Which lane a document belongs to. A peer divides its documents among lanes, and so do the queues of its store.

use crdt::sync::{DocId, Lane};

/// The number of lanes. It is part of the protocol: all peers of a network must agree on it.
pub const LANES: usize = Lane::COUNT as usize;

/// The lane of a document: the last byte of each message about it.
///
/// Only a program that implements the protocol itself needs this; a `Peer` handles lanes on its own. It is
/// [`Lane::of`] with eight lanes.
pub fn lane(doc: &DocId) -> u8 {
    Lane::of(doc, LANES as u8)
}
