//! Finds the documents that differ between two large repositories, without naming the others.
//!
//! Each side keeps an [`Index`]: a trie over a hash of each document's name, in which every node knows the
//! sum over the documents below it. Two ranges are equal if their sums are. If they differ, one side sends
//! the sums of the sixteen parts of the range ([`Message::Parts`]); for each part that differs, the other
//! answers with the sums of its parts or, if few documents are left, with their hashes ([`Message::Items`]).
//! Documents that are missing or differ are then named, and the rest of the protocol exchanges their
//! versions. (Range-based set reconciliation, Meyer 2023, with prefixes as ranges.)
//!
//! Every answer is computed from the message and the current documents: no state is kept between messages, so
//! nothing can get out of step. A message has at most [`MAX_ENTRIES`] entries.
//!
//! The hashes are fast, not cryptographic: somebody who can write documents can make two different
//! repositories look equal. Such a difference is found as soon as either document changes.

mod cost;
mod trie;

use std::ops::RangeInclusive;
use std::sync::Arc;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::util::sort::LeanSort;
use crdt_core::{ReplicaId, Span, VersionVector};

use crate::docs::catalogue::Catalogue;
use crate::{DocId, Kind};

pub use cost::{Cost, simulate, simulate_sketch};
pub use cost::{simulate as rehearse, simulate_sketch as rehearse_sketch};
use trie::{OnDisk, Range, Trie};
pub use trie::{Total, Total as RangeFingerprint};

/// The maximum number of documents in a leaf.
const LEAF: usize = 16;
/// Up to this many documents are listed, not divided.
pub(crate) const LISTED: usize = 32;
/// With at least this many documents, the first message describes the parts of the parts, which saves one
/// turn.
const LARGE: usize = 1 << 16;
/// Hashes of names have 64 bits; each level of the trie takes four.
const MAX_DEPTH: u8 = 16;
/// For documents that are only on disk, there is a sum for each prefix of this many nibbles.
const PART_DEPTH: u8 = 3;
/// The maximum number of documents named at once: each may have to be looked up on disk, while others wait.
pub(crate) const NAMED_AT_ONCE: usize = 256;
/// The maximum number of sums or hashes in one message.
pub const MAX_ENTRIES: usize = 64;

/// Mixes two words into one (folded multiplication).
fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a ^ 0x9e37_79b9_7f4a_7c15) * u128::from(b ^ 0xd1b5_4a32_d192_ed03);
    (product as u64) ^ ((product >> 64) as u64) ^ a.rotate_left(32)
}

/// A hash of one author's progress; the hash of a version is their sum.
fn progress(replica: ReplicaId, seq: u64) -> u64 {
    let id = u128::from_be_bytes(*replica.as_bytes());
    fold(fold(id as u64, (id >> 64) as u64), fold(seq, 0x2545_f491_4f6c_dd1d))
}

/// A hash of a version that is cheap to update: each new span changes one term of a sum.
///
/// ```
/// use crdt::sync::reconcile::VersionHash;
/// use crdt::{ReplicaId, Span, VersionVector};
/// let a = ReplicaId::from_u128(1);
/// let mut hash = VersionHash::of(&VersionVector::new());
/// hash.advance(&Span { replica: a, after: 0, to: 3 });
/// assert_eq!(hash, VersionHash::of(&[(a, 3)].into_iter().collect()));
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct VersionHash(u64);

impl VersionHash {
    /// The hash of a version, computed from all its entries.
    pub fn of(version: &VersionVector) -> Self {
        VersionHash(version.iter().fold(0, |sum, (replica, seq)| sum.wrapping_add(progress(replica, seq))))
    }

    /// Updates the hash after these events were added to the version; before, the author's last event was
    /// `span.after`.
    ///
    /// ```
    /// # use crdt::{ReplicaId, Span, sync::reconcile::VersionHash};
    /// let a = ReplicaId::from_u128(1);
    /// let mut hash = VersionHash::default();
    /// hash.advance(&Span { replica: a, after: 0, to: 2 });
    /// hash.advance(&Span { replica: a, after: 2, to: 3 });
    /// assert_eq!(hash, VersionHash::of(&[(a, 3)].into_iter().collect()));
    /// ```
    pub fn advance(&mut self, span: &Span) {
        let before = if span.after == 0 { 0 } else { progress(span.replica, span.after) };
        self.0 = self.0.wrapping_sub(before).wrapping_add(progress(span.replica, span.to));
    }
}

/// One document in an index: its place, given by its name, and a hash of its name, kind and version.
///
/// ```
/// use crdt::sync::Kind;
/// use crdt::sync::reconcile::{Item, VersionHash};
/// # use crdt::ReplicaId;
/// let item = |version| Item::new(&"notes/a".parse().unwrap(), Kind::DOC, VersionHash::of(&version));
/// let edited = item([(ReplicaId::from_u128(1), 1)].into_iter().collect());
/// assert_ne!(item(Default::default()).hash(), edited.hash());
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Item {
    key: [u64; 2],
    value: u64,
}

/// A hash of a document's name. The first half is the document's place among all.
pub(crate) fn key(name: &str) -> [u64; 2] {
    let (mut high, mut low) = (name.len() as u64, 1);
    for chunk in name.as_bytes().chunks(8) {
        let mut word = [0; 8];
        word.iter_mut().zip(chunk).for_each(|(to, from)| *to = *from);
        let word = u64::from_be_bytes(word);
        high = fold(high, word);
        low = fold(low ^ word, 0xa076_1d64_78bd_642f);
    }
    [fold(high, 0xe703_7ed1_a0b4_28db), low]
}

/// The first place of the part that contains a place.
pub(crate) fn part(place: u64) -> u64 {
    place & !(u64::MAX >> (4 * u32::from(PART_DEPTH)))
}

impl Item {
    /// The item of a document.
    pub fn new(doc: &DocId, kind: Kind, version: VersionHash) -> Self {
        let [high, low] = doc.key;
        Item { key: doc.key, value: fold(fold(high, low), fold(version.0, u64::from(kind.0))) }
    }

    /// The key of the document.
    pub(crate) fn key(&self) -> [u64; 2] {
        self.key
    }

    /// Its place among all documents: the nibbles that ranges are made of.
    pub(crate) fn place(&self) -> u64 {
        self.key[0]
    }

    /// The hash that represents it in [`Message::Items`].
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// assert_eq!(index.compare(Prefix::ROOT, &[item(1).hash()]), (vec![], vec![]));
    /// ```
    pub fn hash(&self) -> u64 {
        self.value
    }
}

/// A range of documents: those whose keys start with the same nibbles.
///
/// ```
/// use crdt::sync::reconcile::{Index, Prefix};
/// assert!(Index::default().items(Prefix::ROOT).is_empty()); // the root is everything
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Prefix {
    depth: u8,
    /// The nibbles, from the highest; zero beyond the depth.
    bits: u64,
}

impl Prefix {
    /// All documents.
    pub const ROOT: Prefix = Prefix { depth: 0, bits: 0 };

    /// The range of documents whose places start with the first `depth` nibbles of `bits`; the others must be
    /// zero.
    pub(crate) fn of(bits: u64, depth: u8) -> Self {
        Prefix { depth, bits }
    }

    fn shift(depth: u8) -> u32 {
        60u32.saturating_sub(4 * u32::from(depth))
    }

    /// The places of the documents in it.
    pub(crate) fn places(self) -> RangeInclusive<u64> {
        let beyond = if self.depth == MAX_DEPTH { 0 } else { u64::MAX >> (4 * u32::from(self.depth)) };
        self.bits..=self.bits | beyond
    }

    /// One of its sixteen parts; itself if it cannot be divided.
    fn child(self, nibble: u8) -> Self {
        if self.depth >= MAX_DEPTH {
            return self;
        }
        Prefix { depth: self.depth + 1, bits: self.bits | u64::from(nibble & 15) << Self::shift(self.depth) }
    }

    /// Its sixteen parts.
    pub(crate) fn parts(self) -> impl Iterator<Item = Self> {
        (0..16).map(move |nibble| self.child(nibble))
    }

    fn write(self, w: &mut Writer) {
        w.u8(self.depth);
        let bytes = self.bits.to_be_bytes();
        w.raw(bytes.get(..usize::from(self.depth.div_ceil(2))).unwrap_or(&bytes));
    }

    fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let depth = r.u8()?;
        if depth > MAX_DEPTH {
            return Err(r.invalid("range prefix is longer than a hash"));
        }
        let mut bytes = [0; 8];
        let given = r.raw(usize::from(depth.div_ceil(2)))?;
        bytes.iter_mut().zip(given).for_each(|(to, from)| *to = *from);
        let range = Prefix { depth, bits: u64::from_be_bytes(bytes) };
        if range.bits & (range.places().end() - range.bits) != 0 {
            return Err(r.invalid("range prefix has bits beyond its length"));
        }
        Ok(range)
    }
}

fn nibble(place: u64, depth: u8) -> u8 {
    (place >> Prefix::shift(depth)) as u8 & 15
}

/// The documents of a repository, with sums over all ranges.
///
/// Setting a document costs `O(log n)`. Two indexes with the same documents have the same fingerprint,
/// whatever the order in which they were added.
///
/// ```
/// use crdt::sync::Kind;
/// use crdt::sync::reconcile::{Index, Item, VersionHash};
/// let (mut a, mut b) = (Index::default(), Index::default());
/// let item = |n: u8| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
/// (0..100).for_each(|n| a.set(item(n)));
/// (0..100).rev().for_each(|n| b.set(item(n)));
/// assert_eq!(a.fingerprint(), b.fingerprint());
/// ```
#[derive(Clone, Default, Debug)]
pub struct Index {
    root: Trie,
    on_disk: Option<OnDisk>,
}

impl Index {
    /// The number of documents.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// assert!(index.len() == 1 && !index.is_empty());
    /// ```
    pub fn len(&self) -> usize {
        self.total(Prefix::ROOT).count
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds a document, or replaces its old item.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// index.set(item(1));
    /// assert_eq!(index.len(), 1);
    /// ```
    pub fn set(&mut self, item: Item) {
        self.replace(item);
    }

    /// Does the same, and returns the old item of the document.
    pub(crate) fn replace(&mut self, item: Item) -> Option<Item> {
        self.root.set(item, 0)
    }

    /// Removes a document that has this item.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// index.remove(item(1));
    /// assert_eq!(index.fingerprint(), Index::default().fingerprint());
    /// ```
    pub fn remove(&mut self, item: Item) {
        self.take(item);
    }

    /// Does the same, and returns whether it was there.
    pub(crate) fn take(&mut self, item: Item) -> bool {
        self.root.remove(&item, 0)
    }

    /// Lets documents whose names start with `prefix` be [kept only on this disk](Self::move_to_disk). No
    /// prefix may start with another one.
    pub(crate) fn allow_on_disk(&mut self, prefix: &str, disk: &Arc<dyn Catalogue>) {
        let (prefixes, parts, all) = Default::default();
        let on_disk = self.on_disk.get_or_insert(OnDisk { disk: disk.clone(), prefixes, parts, all });
        on_disk.prefixes.push(prefix.to_owned());
    }

    /// Whether a document may be kept only on disk.
    pub(crate) fn may_be_on_disk(&self, doc: &DocId) -> bool {
        let mut prefixes = self.on_disk.iter().flat_map(|on_disk| &on_disk.prefixes);
        prefixes.any(|prefix| doc.as_str().starts_with(prefix.as_str()))
    }

    /// The buckets that contain documents which are only on disk.
    pub(crate) fn on_disk_buckets(&self) -> impl Iterator<Item = Prefix> {
        let parts = self.on_disk.iter().flat_map(|on_disk| on_disk.parts.keys());
        parts.map(|first| Prefix { depth: PART_DEPTH, bits: *first })
    }

    /// The number of documents that are only on disk.
    pub(crate) fn on_disk(&self) -> usize {
        self.on_disk.as_ref().map_or(0, |on_disk| on_disk.all.count)
    }

    /// Whether the bucket of this name hash contains documents that are only on disk.
    pub(crate) fn has_on_disk_near(&self, place: u64) -> bool {
        self.on_disk_in(&(place..=place)).is_some()
    }

    /// The documents that are only on disk, if there may be some in this range.
    fn on_disk_in(&self, places: &RangeInclusive<u64>) -> Option<&OnDisk> {
        self.on_disk.as_ref().filter(|on_disk| on_disk.any(places))
    }

    /// A document is only on disk from now on.
    pub(crate) fn move_to_disk(&mut self, item: Item) {
        self.root.remove(&item, 0);
        self.on_disk.iter_mut().for_each(|on_disk| on_disk.add(&item));
    }

    /// Adds documents that are only on disk, by the totals of their parts.
    pub(crate) fn add_on_disk_buckets(&mut self, totals: impl IntoIterator<Item = (u64, Total)>) {
        if let Some(on_disk) = &mut self.on_disk {
            totals.into_iter().for_each(|(part, total)| on_disk.add_part(part, total));
        }
    }

    /// Whether a document has its own entry, and is not just part of a bucket's total.
    pub(crate) fn lists(&self, item: &Item) -> bool {
        self.root.has(item.key)
    }

    /// A document is no longer only on disk.
    pub(crate) fn move_to_memory(&mut self, item: Item) {
        self.on_disk.iter_mut().for_each(|on_disk| on_disk.take(&item));
        self.root.set(item, 0);
    }

    /// A hash over all documents and their versions.
    pub fn fingerprint(&self) -> u64 {
        self.total(Prefix::ROOT).fingerprint()
    }

    /// The fingerprint that it would have without these documents, which it must contain.
    pub(crate) fn fingerprint_without(&self, items: &[Item]) -> u64 {
        let mut total = self.total(Prefix::ROOT);
        items.iter().for_each(|item| total.take(item));
        total.fingerprint()
    }

    fn total(&self, prefix: Prefix) -> Total {
        let here = || self.range(prefix).total();
        match self.on_disk_in(&prefix.places()) {
            None => here(),
            Some(on_disk) if prefix.depth == 0 => here().with(on_disk.all),
            Some(on_disk) if prefix.depth <= PART_DEPTH => {
                on_disk.parts.range(prefix.places()).fold(here(), |total, (_, part)| total.with(*part))
            }
            Some(_) => Total::of(&self.items(prefix)),
        }
    }

    /// Whether a range can be divided, and has too many documents to [name](NAMED_AT_ONCE) at once.
    pub(crate) fn is_large(&self, prefix: Prefix) -> bool {
        prefix.depth < MAX_DEPTH && self.total(prefix).count > NAMED_AT_ONCE
    }

    /// The fingerprints of the sixteen parts of a range.
    fn parts(&self, prefix: Prefix) -> [u64; 16] {
        let mut totals = [Total::default(); 16];
        if prefix.depth >= PART_DEPTH && self.on_disk_in(&prefix.places()).is_some() {
            // The disk is read only once.
            for item in self.items(prefix) {
                totals[usize::from(nibble(item.place(), prefix.depth))].add(&item);
            }
        } else {
            (0..).zip(&mut totals).for_each(|(nibble, part)| *part = self.total(prefix.child(nibble)));
        }
        totals.map(Total::fingerprint)
    }

    fn range(&self, prefix: Prefix) -> Range<'_> {
        let mut trie = &self.root;
        for depth in 0..prefix.depth {
            match trie {
                Trie::Branch { parts, .. } => {
                    let Some(part) = parts.get(usize::from(nibble(prefix.bits, depth))) else {
                        break;
                    };
                    trie = part;
                }
                Trie::Leaf(items) => {
                    let inside = |item: &&Item| {
                        (depth..prefix.depth).all(|d| nibble(item.place(), d) == nibble(prefix.bits, d))
                    };
                    return Range::Some(items.iter().filter(inside).collect());
                }
            }
        }
        Range::Part(trie)
    }

    /// The documents of a range.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// assert_eq!(index.items(Prefix::ROOT), [item(1)]);
    /// ```
    pub fn items(&self, prefix: Prefix) -> Vec<Item> {
        let mut items = Vec::new();
        match self.range(prefix) {
            Range::Part(trie) => trie.each(&mut |item| items.push(*item)),
            Range::Some(some) => items.extend(some),
        }
        if let Some(on_disk) = self.on_disk_in(&prefix.places()) {
            items.extend(on_disk.items(prefix.places(), |item| self.root.has(item.key)));
            items.lean_sort_unstable();
        }
        items
    }

    /// Describes a range in which two repositories differ: by its documents if there are few, otherwise by
    /// its parts.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// assert!(matches!(index.describe(Prefix::ROOT), Message::Items { .. })); // few: listed by hash
    /// (0..1_000).for_each(|n| index.set(item(n)));
    /// assert!(matches!(index.describe(Prefix::ROOT), Message::Parts { .. })); // many: sums of parts
    /// ```
    pub fn describe(&self, prefix: Prefix) -> Message {
        if self.total(prefix).count <= LISTED || prefix.depth == MAX_DEPTH {
            let hashes = self.items(prefix).iter().map(Item::hash).take(MAX_ENTRIES).collect();
            return Message::Items { prefix, hashes };
        }
        Message::Parts { prefix, parts: self.parts(prefix) }
    }

    /// The ranges to describe first if the fingerprints differ.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// assert_eq!(index.opening(), [Prefix::ROOT]); // a small index, all at once
    /// ```
    pub fn opening(&self) -> Vec<Prefix> {
        if self.len() < LARGE {
            return vec![Prefix::ROOT];
        }
        Prefix::ROOT.parts().collect()
    }

    /// The parts of a range that differ from what the other side reported.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// let mut other = Index::default();
    /// (0..1_000).for_each(|n| index.set(item(n)));
    /// (0..999).for_each(|n| other.set(item(n)));
    /// let Message::Parts { prefix, parts } = index.describe(Prefix::ROOT) else { unreachable!() };
    /// assert_eq!(other.differing(prefix, &parts).len(), 1); // one of sixteen
    /// ```
    pub fn differing(&self, prefix: Prefix, parts: &[u64; 16]) -> Vec<Prefix> {
        if prefix.depth >= MAX_DEPTH {
            return Vec::new();
        }
        let both = (0u8..).zip(self.parts(prefix).into_iter().zip(parts));
        both.filter(|(_, (ours, theirs))| ours != *theirs).map(|(nibble, _)| prefix.child(nibble)).collect()
    }

    /// Compares the documents of a range with those of the other side. Returns our documents that it lacks,
    /// and the hashes of those that are not here.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// index.set(item(1));
    /// let (ours, theirs) = index.compare(Prefix::ROOT, &[item(2).hash()]);
    /// assert_eq!((ours, theirs), (vec![item(1)], vec![item(2).hash()]));
    /// ```
    pub fn compare(&self, prefix: Prefix, hashes: &[u64]) -> (Vec<Item>, Vec<u64>) {
        let mut theirs = hashes.to_vec();
        theirs.lean_sort_unstable();
        let mut ours = self.items(prefix);
        let mut here: Vec<u64> = ours.iter().map(Item::hash).collect();
        here.lean_sort_unstable();
        theirs.retain(|hash| here.binary_search(hash).is_err());
        let mut told = hashes.to_vec();
        told.lean_sort_unstable();
        ours.retain(|item| told.binary_search(&item.hash()).is_err());
        (ours, theirs)
    }
}

/// What one side reports to the other about a range in which they differ.
///
/// ```
/// use crdt::sync::reconcile::{Index, Message, Prefix};
/// assert!(matches!(Index::default().describe(Prefix::ROOT), Message::Items { hashes, .. } if hashes.is_empty()));
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// The fingerprints of its sixteen parts.
    Parts {
        /// The range.
        prefix: Prefix,
        /// The fingerprint of each part; 0 if it has no documents.
        parts: [u64; 16],
    },
    /// The hashes of all its documents.
    Items {
        /// The range.
        prefix: Prefix,
        /// One for each document; at most [`MAX_ENTRIES`].
        hashes: Vec<u64>,
    },
    /// Documents of the other side that are not here: it must name them.
    Lacks {
        /// The range.
        prefix: Prefix,
        /// Their hashes from [`Message::Items`].
        hashes: Vec<u64>,
    },
}

impl Message {
    /// Writes it into a frame.
    ///
    /// ```
    /// # use crdt::sync::Kind;
    /// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash};
    /// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
    /// let mut index = Index::default();
    /// # use crdt::codec::{Reader, Writer};
    /// index.set(item(1));
    /// let mut w = Writer::new();
    /// index.describe(Prefix::ROOT).write(&mut w);
    /// let bytes = w.into_body();
    /// assert!(matches!(Message::read(&mut Reader::new(&bytes, &[])), Ok(Message::Items { .. })));
    /// ```
    pub fn write(&self, w: &mut Writer) {
        let (kind, prefix, hashes) = match self {
            Message::Parts { prefix, parts } => (0, prefix, &parts[..]),
            Message::Items { prefix, hashes } => (1, prefix, &hashes[..]),
            Message::Lacks { prefix, hashes } => (2, prefix, &hashes[..]),
        };
        w.u8(kind);
        prefix.write(w);
        if kind != 0 {
            w.u64(hashes.len() as u64);
        }
        hashes.iter().for_each(|hash| w.raw(&hash.to_be_bytes()));
    }

    /// Reads what [`write`](Self::write) wrote.
    ///
    /// # Errors
    /// For all other bytes.
    pub fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = r.u8()?;
        let prefix = Prefix::read(r)?;
        match kind {
            0 => {
                let mut parts = [0; 16];
                for part in &mut parts {
                    *part = read_hash(r)?;
                }
                Ok(Message::Parts { prefix, parts })
            }
            1 => Ok(Message::Items { prefix, hashes: read_hashes(r)? }),
            2 => Ok(Message::Lacks { prefix, hashes: read_hashes(r)? }),
            _ => Err(r.invalid("unknown reconciliation message")),
        }
    }
}

fn read_hash(r: &mut Reader<'_>) -> Result<u64, DecodeError> {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(r.raw(8)?);
    Ok(u64::from_be_bytes(bytes))
}

fn read_hashes(r: &mut Reader<'_>) -> Result<Vec<u64>, DecodeError> {
    let n = r.count(8)?;
    if n > MAX_ENTRIES {
        return Err(r.limit("hashes in a message"));
    }
    (0..n).map(|_| read_hash(r)).collect()
}

/// The answers to a message; documents that must be named are added to `named`.
///
/// ```
/// # use crdt::sync::Kind;
/// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash, answer, simulate};
/// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
/// let (mut a, mut b) = (Index::default(), Index::default());
/// (0..1_000).for_each(|n| a.set(item(n)));
/// (1..1_000).for_each(|n| b.set(item(n)));
///
/// let mut named = Vec::new();
/// let answers = answer(&a, &b.describe(Prefix::ROOT), &mut named);
/// assert!(matches!(answers[..], [Message::Items { .. } | Message::Parts { .. }])); // for the one part that differs
/// ```
pub fn answer(index: &Index, message: &Message, named: &mut Vec<Item>) -> Vec<Message> {
    match message {
        Message::Parts { prefix, parts } => {
            index.differing(*prefix, parts).into_iter().map(|part| index.describe(part)).collect()
        }
        Message::Items { prefix, hashes } if !hashes.is_empty() && index.is_large(*prefix) => {
            vec![index.describe(*prefix)]
        }
        Message::Items { prefix, hashes } => {
            let (ours, theirs) = index.compare(*prefix, hashes);
            named.extend(ours);
            if theirs.is_empty() { vec![] } else { vec![Message::Lacks { prefix: *prefix, hashes: theirs }] }
        }
        Message::Lacks { prefix, hashes } => {
            named.extend(index.items(*prefix).into_iter().filter(|item| hashes.contains(&item.hash())));
            vec![]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::docs::catalogue;
    use proptest::prelude::*;

    fn item(doc: usize, version: u64) -> Item {
        Item::new(&format!("doc-{doc}").parse().unwrap(), Kind::DOC, VersionHash(version))
    }

    #[derive(Debug)]
    struct Rows(Vec<catalogue::Entry>);

    impl Catalogue for Rows {
        fn find(&self, doc: &DocId) -> std::io::Result<Option<catalogue::Entry>> {
            Ok(self.0.iter().find(|row| row.0 == *doc).cloned())
        }
        fn between(&self, _: &str, places: RangeInclusive<u64>) -> std::io::Result<Vec<catalogue::Entry>> {
            Ok(self.0.iter().filter(|row| places.contains(&row.0.place())).cloned().collect())
        }
        fn beginning(&self, prefix: &str, _: &str) -> std::io::Result<catalogue::Page> {
            Ok((self.0.iter().filter(|row| row.0.as_str().starts_with(prefix)).cloned().collect(), None))
        }
    }

    fn index(docs: &[(usize, u64)]) -> Index {
        let mut index = Index::default();
        docs.iter().for_each(|(doc, version)| index.set(item(*doc, *version)));
        index
    }

    proptest! {
        #[test]
        fn exactly_what_differs_is_named(
            docs in prop::collection::btree_map(0usize..4_000, 0u64..2, 0..400),
            other in prop::collection::btree_map(0usize..4_000, 0u64..3, 0..60),
        ) {
            let a: Vec<(usize, u64)> = docs.clone().into_iter().collect();
            let mut theirs = docs.clone();
            theirs.extend(other);
            let b: Vec<(usize, u64)> = theirs.into_iter().collect();
            let only = |x: &[(usize, u64)], y: &[(usize, u64)]| {
                let mut items: Vec<Item> =
                    x.iter().filter(|d| !y.contains(d)).map(|(d, v)| item(*d, *v)).collect();
                items.sort_unstable();
                items
            };
            let (of_a, of_b, _) = simulate(&index(&a), &index(&b));
            prop_assert_eq!(of_a, only(&a, &b));
            prop_assert_eq!(of_b, only(&b, &a));
        }

        #[test]
        fn the_order_of_changes_does_not_matter(
            mut docs in prop::collection::vec((0usize..200, 0u64..9), 0..200),
        ) {
            let mut last = docs.clone();
            last.reverse();
            last.sort_by_key(|d| d.0);
            last.dedup_by_key(|d| d.0);
            let fingerprint = index(&docs).fingerprint();
            docs.sort_by_key(|d| d.0);
            prop_assert_eq!(index(&docs).fingerprint(), fingerprint);
            prop_assert_eq!(index(&last).fingerprint(), fingerprint);
        }

        /// The other side cannot tell whether a document is in memory or only on disk.
        #[test]
        fn what_rests_on_a_disk_is_compared_as_what_is_here(
            docs in prop::collection::btree_map(0usize..4_000, 0u64..4, 0..400),
            other in prop::collection::btree_map(0usize..4_000, 1u64..4, 0..60),
            woken in 0usize..400,
        ) {
            let entry = |(doc, version): (&usize, &u64)| -> catalogue::Entry {
                let version = [(ReplicaId::from_u128(1), *version + 1)].into_iter().collect();
                (format!("doc-{doc}").parse().unwrap(), Kind::DOC, version)
            };
            let disk = Rows(docs.iter().map(entry).collect());
            let items: Vec<Item> = disk.0.iter().filter_map(catalogue::item).collect();
            let (mut here, mut there) = (Index::default(), Index::default());
            items.iter().for_each(|item| here.set(*item));
            there.allow_on_disk("", &(Arc::new(disk) as Arc<dyn Catalogue>));
            items.iter().for_each(|item| there.move_to_disk(*item));
            items.iter().take(woken).for_each(|item| there.move_to_memory(*item));
            prop_assert_eq!((here.len(), here.fingerprint()), (there.len(), there.fingerprint()));
            prop_assert_eq!(there.on_disk(), items.len().saturating_sub(woken));
            let mut theirs = docs.clone();
            theirs.extend(other);
            let mut peer = Index::default();
            theirs.iter().map(entry).filter_map(|entry| catalogue::item(&entry)).for_each(|item| peer.set(item));
            prop_assert_eq!(simulate(&here, &peer), simulate(&there, &peer));
            prop_assert_eq!(simulate(&peer, &here), simulate(&peer, &there));
        }

        #[test]
        fn any_bytes_are_a_message_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let slot: Vec<(usize, u64)> = (0..300).map(|d| (d, 0)).collect();
            let mut r = Reader::new(&bytes, &[]);
            if let Ok(message) = Message::read(&mut r) {
                let mut w = Writer::new();
                message.write(&mut w);
                let read = bytes.len() - r.remaining();
                prop_assert_eq!(&w.into_body()[..], &bytes[..read]);
                let answers = answer(&index(&slot), &message, &mut Vec::new());
                prop_assert!(answers.len() <= 16);
            }
        }
    }

    #[test]
    fn a_hundred_of_many_cost_little() {
        let mut docs: Vec<(usize, u64)> = (0..20_000).map(|d| (d, 0)).collect();
        let a = index(&docs);
        docs.iter_mut().step_by(200).for_each(|d| d.1 = 1);
        let (_, _, cost) = simulate(&a, &index(&docs));
        assert_eq!(cost.named, 200);
        assert!(cost.bytes < 60_000 && cost.turns <= 8, "{cost:?}");
    }
}
