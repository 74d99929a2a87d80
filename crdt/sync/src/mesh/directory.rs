//! [`Directory`]: the addresses that the members of a mesh offer. Two that have exchanged their offers are equal.

use std::sync::Arc;

use crdt_core::internal::sorted::SortedMap;

use crate::doc_id;

/// The number of rings. One would connect the mesh, and the second makes its paths short.
pub(super) const RINGS: usize = 2;
/// The most offers that are kept. The oldest makes room, and its member repeats it if it is still running.
pub(super) const MAX_OFFERS: usize = 2048;
/// The largest offer.
const MAX_OFFER_BYTES: usize = 4096;

/// What a member that can be dialed says about itself. Of two offers for an address, the greater one counts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Offer {
    /// Greater than that of every offer that the member knew when it made this one.
    pub serial: u64,
    /// Where to dial it.
    pub address: String,
    /// The prefixes of the documents that it carries.
    pub prefixes: Vec<String>,
    /// The hashes of its seeds' addresses.
    pub seeds: Vec<u64>,
    /// The id of its store; empty if it has none.
    pub store: String,
    /// Its name for people.
    pub name: String,
    /// Whether another member has withdrawn the offer. If its own member is still running, that repeats it.
    pub is_retired: bool,
}

impl Offer {
    pub(super) fn carries(&self, prefix: &str) -> bool {
        self.prefixes.iter().any(|own| prefix.starts_with(own.as_str()))
    }

    fn size(&self) -> usize {
        let prefixes: usize = self.prefixes.iter().map(|prefix| prefix.len() + 8).sum();
        self.address.len() + self.store.len() + self.name.len() + prefixes + 8 * self.seeds.len()
    }

    fn fingerprint(&self) -> u64 {
        let text = format!(
            "{}\n{}\n{}\n{}\n{}",
            self.serial,
            self.address,
            self.store,
            self.name,
            self.prefixes.join("\n")
        );
        self.seeds.iter().copied().fold(hash(&text), u64::wrapping_add)
    }
}

pub(super) fn hash(text: &str) -> u64 {
    doc_id::key(text)[0]
}

/// Where an address lies on each ring. All members must agree on this.
pub(super) fn places(address: &str) -> [u64; RINGS] {
    std::array::from_fn(|ring| hash(&format!("{ring} {address}")))
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) offer: Arc<Offer>,
    pub(super) places: [u64; RINGS],
    /// The directory's cursor once it had this offer.
    cursor: u64,
}

/// The latest offer for each address.
#[derive(Debug, Default)]
pub struct Directory {
    entries: SortedMap<String, Entry>,
    cursor: u64,
    fingerprint: u64,
}

impl Directory {
    /// How often the directory has changed.
    pub fn cursor(&self) -> u64 {
        self.cursor
    }

    /// A hash that is equal for directories with the same offers.
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// The offers that have arrived since the directory had this cursor.
    pub fn since(&self, cursor: u64) -> impl Iterator<Item = &Arc<Offer>> {
        self.entries().filter(move |entry| entry.cursor > cursor).map(|entry| &entry.offer)
    }

    /// Whether the offer of this address has been withdrawn.
    pub fn is_retired(&self, address: &str) -> bool {
        self.get(address).is_some_and(|entry| entry.offer.is_retired)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub(super) fn get(&self, address: &str) -> Option<&Entry> {
        self.entries.get(address)
    }

    pub(super) fn next_serial(&self) -> u64 {
        self.entries().map(|entry| entry.offer.serial.saturating_add(1)).max().unwrap_or(0)
    }

    /// Returns whether the offer is news.
    pub(super) fn insert(&mut self, offer: &Arc<Offer>) -> bool {
        if offer.size() > MAX_OFFER_BYTES {
            return false;
        }
        let rival = match self.get(&offer.address) {
            None if self.entries.len() >= MAX_OFFERS => self.since(0).min().cloned(),
            known => known.map(|entry| Arc::clone(&entry.offer)),
        };
        if let Some(rival) = rival {
            if rival >= *offer {
                return false;
            }
            self.entries.remove(&rival.address);
            self.fingerprint ^= rival.fingerprint();
        }
        self.cursor += 1;
        self.fingerprint ^= offer.fingerprint();
        let entry = Entry { offer: Arc::clone(offer), places: places(&offer.address), cursor: self.cursor };
        self.entries.insert(offer.address.clone(), entry);
        true
    }
}
