//! [`Offer`]: what a member that can be dialed says about itself, and where that puts it on the rings.

use crate::doc_id;

/// The number of rings. One would connect the mesh, and the second makes its paths short.
pub(super) const RINGS: usize = 2;

/// What a member that can be dialed says about itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Offer {
    /// This changes when the member may have become reachable again, such as after a restart.
    pub serial: u64,
    /// Where to dial it.
    pub address: String,
    /// The prefixes of the documents that it carries.
    pub prefixes: Vec<String>,
    /// The hashes of its seeds' addresses.
    pub seeds: Vec<u64>,
    /// Whether its line is slow, so that no other member should rely on it.
    pub is_slow: bool,
    /// Whether it keeps to its uplink for that reason, and so is no part of the rings.
    pub is_leaf: bool,
}

impl Offer {
    pub(super) fn carries(&self, prefix: &str) -> bool {
        self.prefixes.iter().any(|own| prefix.starts_with(own.as_str()))
    }
}

/// An offer with its places on the rings.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) offer: Offer,
    pub(super) places: [u64; RINGS],
}

pub(super) fn hash(text: &str) -> u64 {
    doc_id::key(text)[0]
}

/// Where an address lies on each ring. All members must agree on this.
pub(super) fn places(address: &str) -> [u64; RINGS] {
    std::array::from_fn(|ring| hash(&format!("{ring} {address}")))
}
