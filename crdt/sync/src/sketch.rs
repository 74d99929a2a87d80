//! Finds the documents that differ between daemons that trust each other, with one message whose size depends
//! only on the number of differences.
//!
//! A [`Sketch`] consists of cells. Each document is in some of them, chosen by a keyed hash of its name: more
//! often in the first cells, then ever more rarely (rateless invertible Bloom lookup table; Yang, Gilad and
//! Alizadeh 2024). A cell has three sums over its documents, modulo the prime 2^31 - 1: one of a hash of each
//! document's version, and two of that hash times either half of the document's key. Subtracting the cells of
//! the other side cancels everything that both have. If one document is left in a cell, the other sums
//! divided by the first give its key, whatever its versions are: a document that both sides have in different
//! versions counts once. It is then removed from its other cells, until all cells are empty. A prefix of the
//! cells is a smaller sketch.
//!
//! Cells become rarer at half the rate that the authors found best for many documents: this takes 1.8 cells
//! for each difference instead of 1.4, but with few documents in few cells, two are hardly ever in the same
//! ones. For twelve differences, it takes more than 47 cells only once in ten thousand times; with the
//! original rate that would be 112.
//!
//! A key consists of the first 40 bits of a document's place in the [`Index`](crate::reconcile::Index),
//! and 20 bits derived from these and the secret of the fleet. If several documents are left in a cell, it
//! looks like a valid key with a probability of 2^-22, and then the cells do not become empty; two versions
//! cancel with a probability of 2^-31. If two documents have the same key, which has a probability of 2^-20
//! for a document among a million, the one that only the other side has is not requested. So differences that
//! the cells did not resolve are found by ranges the next time.
//!
//! The number of cells to send is estimated first, from sums to each of which half of all documents add 1 or
//! -1: twice the mean square of the differences between two sides is the number of documents that differ
//! (after Alon, Matias and Szegedy 1996). The last eight bits of the sums are enough. An [`Estimate`] is sent
//! with the fingerprint.
//!
//! Both are updated with each change of a document, and can be stored; nothing is scanned. The hashes are
//! keyed (SipHash-2-4) with the secret of the [`Fleet`], so that nobody who writes documents can choose names
//! that spoil the cells.

use crdt_core::codec::{DecodeError, Reader, Writer};

use crate::index::{Item, Prefix};

/// The number of cells.
pub(crate) const CELLS: usize = 8192;
/// How many nibbles of a document's place are in its key.
const NIBBLES: u8 = 10;
/// The bits of a place that are in a key.
const PLACE: u64 = u64::MAX << (64 - 4 * NIBBLES);
/// The minimum number of cells sent at once.
pub(crate) const FEWEST: usize = 8;
/// The number of sums in an estimate.
const SUMS: usize = 64;

/// The secret shared by daemons that trust each other to reconcile by sketch. It is not a password and proves
/// nothing: authenticating links is up to the shell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Fleet([u64; 2]);

impl Fleet {
    /// The fleet with this secret.
    pub fn of(secret: &str) -> Self {
        Fleet([0, 1].map(|n| siphash([n, 0x6372_6474_666c_6565], secret.as_bytes())))
    }
}

impl std::fmt::Debug for Fleet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Fleet(secret)")
    }
}

/// SipHash-2-4 (Aumasson and Bernstein 2012).
fn siphash(key: [u64; 2], bytes: &[u8]) -> u64 {
    let mut v = [
        key[0] ^ 0x736f_6d65_7073_6575,
        key[1] ^ 0x646f_7261_6e64_6f6d,
        key[0] ^ 0x6c79_6765_6e65_7261,
        key[1] ^ 0x7465_6462_7974_6573,
    ];
    let (chunks, rest) = bytes.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    let tail = u64::from_le_bytes(last) | (bytes.len() as u64) << 56;
    let words = chunks.iter().copied().map(u64::from_le_bytes);
    for word in words.chain([tail]) {
        v[3] ^= word;
        (0..2).for_each(|_| sip_round(&mut v));
        v[0] ^= word;
    }
    v[2] ^= 0xff;
    (0..4).for_each(|_| sip_round(&mut v));
    v[0] ^ v[1] ^ v[2] ^ v[3]
}

fn sip_round([a, b, c, d]: &mut [u64; 4]) {
    *a = a.wrapping_add(*b);
    *c = c.wrapping_add(*d);
    *b = b.rotate_left(13) ^ *a;
    *d = d.rotate_left(16) ^ *c;
    *a = a.rotate_left(32);
    *c = c.wrapping_add(*b);
    *a = a.wrapping_add(*d);
    *b = b.rotate_left(17) ^ *c;
    *d = d.rotate_left(21) ^ *a;
    *c = c.rotate_left(32);
}

/// The prime modulus of the sums in cells.
const PRIME: u32 = (1 << 31) - 1;

fn plus(a: u32, b: u32) -> u32 {
    (a + b) % PRIME // both are below 2^31
}

fn minus(a: u32) -> u32 {
    if a == 0 { 0 } else { PRIME - a }
}

fn times(a: u32, b: u32) -> u32 {
    (u64::from(a) * u64::from(b) % u64::from(PRIME)) as u32
}

/// The modular inverse of `a`, which must not be 0: `a` to the power of the prime less two.
fn inverse(a: u32) -> u32 {
    let (mut power, mut result) = (a, 1);
    for bit in 0..31 {
        if (PRIME - 2) >> bit & 1 == 1 {
            result = times(result, power);
        }
        power = times(power, power);
    }
    result
}

/// Sums over documents.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Cell([u32; 3]);

impl Cell {
    fn new(version: u32, key: Key) -> Self {
        Cell([version, times(version, key.0), times(version, key.1)])
    }

    fn add(&mut self, other: Cell) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, other)| *sum = plus(*sum, other));
    }

    fn negative(self) -> Self {
        Cell(self.0.map(minus))
    }

    fn is_empty(self) -> bool {
        self == Cell::default()
    }

    /// The key of the document that is left in it, if it is a single one.
    fn key(self) -> Option<Key> {
        let [version, high, low] = self.0;
        (version != 0).then(|| inverse(version)).map(|by| (times(high, by), times(low, by)))
    }

    pub(crate) fn write(self, w: &mut Writer) {
        self.0.iter().for_each(|sum| w.raw(&sum.to_be_bytes()));
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut cell = Cell::default();
        for sum in &mut cell.0 {
            let mut bytes = [0; 4];
            bytes.copy_from_slice(r.raw(4)?);
            *sum = u32::from_be_bytes(bytes);
            if *sum >= PRIME {
                return Err(r.invalid("sketch cell value out of range"));
            }
        }
        Ok(cell)
    }
}

/// What identifies a document in cells: each half has 20 bits of its place, and 10 check bits.
type Key = (u32, u32);

fn key(place: u64, hash: u64) -> Key {
    let half = |place: u64, hash: u64| ((place & 0xf_ffff) << 10 | hash & 0x3ff) as u32; // below the prime
    (half(place >> 44, hash), half(place >> 24, hash >> 10))
}

/// The place in a key.
fn place(key: Key) -> u64 {
    (u64::from(key.0 >> 10) << 44 | u64::from(key.1 >> 10) << 24) & PLACE
}

/// The cells that contain a document, without end.
struct Places {
    state: u64,
    at: f64,
}

impl Places {
    fn of(hash: u64) -> Self {
        Places { state: hash | 1, at: 0.0 }
    }
}

impl Iterator for Places {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        let here = self.at;
        // Cell i contains a document with probability 1 / (1 + i / 4); this gives the distance to the next
        // one.
        self.state = self.state.wrapping_mul(0xda94_2042_e4dd_58b5);
        let uniform = (self.state as f64 + 1.0).sqrt().sqrt();
        self.at += ((here + 2.5) * (65_536.0 / uniform - 1.0)).ceil().max(1.0);
        Some(here.min(1e15) as usize)
    }
}

/// An estimate of how many documents differ, from one made on each side.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Estimate([u8; SUMS]);

impl Estimate {
    /// About how many documents differ between two sides, within a third or so; for many thousands, it is too
    /// low, but still in the thousands.
    pub fn differing(&self, other: &Estimate) -> f64 {
        let differences = self.0.iter().zip(&other.0).map(|(a, b)| a.wrapping_sub(*b) as i8);
        differences.map(|d| f64::from(d).powi(2)).sum::<f64>() * 2.0 / SUMS as f64
    }

    pub(crate) fn write(&self, w: &mut Writer) {
        w.raw(&self.0);
    }

    pub(crate) fn read(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut sums = [0; SUMS];
        sums.copy_from_slice(r.raw(SUMS)?);
        Ok(Estimate(sums))
    }
}

/// The cells of all documents of a repository.
///
/// ```
/// use crdt::sync::reconcile::{Item, VersionHash};
/// use crdt::sync::sketch::{Sketch, decode};
/// use crdt::sync::{Fleet, Kind};
/// let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
/// let (mut a, mut b) = (Sketch::new(Fleet::of("x")), Sketch::new(Fleet::of("x")));
/// (0..1_000).for_each(|n| a.add(item(n)));
/// (1..1_000).for_each(|n| b.add(item(n)));
/// let differ = a.estimate().differing(&b.estimate()); // 1 document
/// assert!(differ > 0.5 && differ < 2.0);
/// assert_eq!(decode(Fleet::of("x"), &a.cells()[..16], &b.cells()[..16]).unwrap().len(), 1);
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sketch {
    fleet: Fleet,
    cells: Vec<Cell>,
    sums: [u8; SUMS],
}

impl Sketch {
    /// A sketch without documents.
    pub fn new(fleet: Fleet) -> Self {
        Sketch { fleet, cells: vec![Cell::default(); CELLS], sums: [0; SUMS] }
    }

    /// Adds an item. `O(log CELLS)`.
    pub fn add(&mut self, item: Item) {
        self.change(item, 1);
    }

    /// Removes an item that was added.
    pub fn remove(&mut self, item: Item) {
        self.change(item, -1);
    }

    fn change(&mut self, item: Item, by: i8) {
        let place = item.place() & PLACE;
        let (hash, version) = (self.fleet.hash([place]), self.fleet.hash([item.place(), item.hash()]));
        let cell = Cell::new((version % u64::from(PRIME)) as u32, key(place, hash));
        let cell = if by > 0 { cell } else { cell.negative() };
        for at in Places::of(hash).take_while(|at| *at < CELLS) {
            self.cells[at].add(cell);
        }
        // Half of all versions count, with a sign that all versions of a document share: so a document makes
        // the same difference whether one side has it or both.
        for (bit, sum) in self.sums.iter_mut().enumerate() {
            let sign = if hash >> bit & 1 == 1 { by } else { -by };
            *sum = sum.wrapping_add_signed(sign * (version >> bit & 1) as i8);
        }
    }

    /// The fleet that it is for.
    pub fn fleet(&self) -> Fleet {
        self.fleet
    }

    /// The cells, starting with the densest.
    pub fn cells(&self) -> &[Cell] {
        &self.cells
    }

    /// Tells the other side how many items differ.
    pub fn estimate(&self) -> Estimate {
        Estimate(self.sums)
    }

    /// Its 96 KiB for a store: the key of the fleet, the estimate and the cells, all big-endian. Not for
    /// peers.
    ///
    /// ```
    /// # use crdt::sync::Fleet;
    /// # use crdt::sync::sketch::Sketch;
    /// let sketch = Sketch::new(Fleet::of("secret"));
    /// assert_eq!(Sketch::from_bytes(&sketch.to_bytes())?, sketch);
    /// assert!(Sketch::from_bytes(&sketch.to_bytes()[1..]).is_err());
    /// # Ok::<(), crdt::codec::DecodeError>(())
    /// ```
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::with_capacity(size_of::<Fleet>() + SUMS + CELLS * size_of::<Cell>());
        w.raw(self.fleet.0.map(u64::to_be_bytes).as_flattened());
        self.estimate().write(&mut w);
        self.cells.iter().for_each(|cell| cell.write(&mut w));
        w.into_body()
    }

    /// Reads what [`to_bytes`](Self::to_bytes) wrote.
    ///
    /// # Errors
    /// For all other bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (mut r, mut key) = (Reader::new(bytes, &[]), [[0; 8]; 2]);
        key.as_flattened_mut().copy_from_slice(r.raw(size_of::<Fleet>())?);
        let Estimate(sums) = Estimate::read(&mut r)?;
        let cells = (0..CELLS).map(|_| Cell::read(&mut r)).collect::<Result<_, _>>()?;
        r.end()?;
        Ok(Sketch { fleet: Fleet(key.map(u64::from_be_bytes)), cells, sums })
    }
}

impl Fleet {
    fn hash<const N: usize>(self, words: [u64; N]) -> u64 {
        siphash(self.0, words.map(u64::to_be_bytes).as_flattened())
    }
}

/// How many cells to send at first for an estimated number of differences. Three for each are too few in one
/// of a hundred comparisons with hundreds of differences, and in one of ten thousand with a dozen: the
/// estimate may be low, and the need varies.
pub(crate) fn cells_for(differing: f64) -> usize {
    (differing * 3.0 + 20.0).min(1e9) as usize
}

/// How many more cells to request after this many were too few. There are never more than [`CELLS`].
pub(crate) fn more_cells(sent: usize) -> usize {
    (sent / 2).max(FEWEST).min(CELLS.saturating_sub(sent).max(1))
}

/// The ranges in which two sides differ, each with one document except in rare cases, from equally many cells
/// of both; `None` if these were too few. `O(cells · log)`, whatever the cells contain.
pub fn decode(fleet: Fleet, ours: &[Cell], theirs: &[Cell]) -> Option<Vec<Prefix>> {
    let mut cells: Vec<Cell> = ours.to_vec();
    cells.iter_mut().zip(theirs).for_each(|(cell, other)| cell.add(other.negative()));
    let count = cells.len();
    let mut found = Vec::new();
    let mut look: Vec<usize> = (0..cells.len()).rev().collect();
    while let Some(at) = look.pop() {
        let cell = cells[at];
        let Some(shown) = cell.key().filter(|_| found.len() <= count) else { continue };
        let place = place(shown);
        let hash = fleet.hash([place]);
        if key(place, hash) != shown {
            continue;
        }
        found.push(Prefix::of(place, NIBBLES));
        for at in Places::of(hash).take_while(|at| *at < count) {
            cells[at].add(cell.negative());
            look.push(at);
        }
    }
    cells.iter().all(|cell| cell.is_empty()).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;
    use crate::index::VersionHash;
    use crdt_core::{ReplicaId, Span};
    use proptest::prelude::*;

    fn item(doc: usize, version: u64) -> Item {
        let mut hash = VersionHash::default();
        hash.advance(&Span { replica: ReplicaId::from_u128(1), after: 0, to: version + 1 });
        Item::new(&format!("doc-{doc}").parse().unwrap(), Kind::DOC, hash)
    }

    fn sketch(items: impl Iterator<Item = (usize, u64)>) -> Sketch {
        let mut sketch = Sketch::new(Fleet::of("secret"));
        items.for_each(|(doc, version)| sketch.add(item(doc, version)));
        sketch
    }

    fn range(item: Item) -> Prefix {
        Prefix::of(item.place() & PLACE, NIBBLES)
    }

    #[test]
    fn cell_arithmetic_has_inverses() {
        for a in [1, 2, 3, PRIME - 1, PRIME / 2, 0x0123_4567] {
            assert_eq!(times(a, inverse(a)), 1);
            assert_eq!(times(a, PRIME - 1), PRIME - a); // times -1
            assert_eq!(plus(a, PRIME - a), 0);
        }
    }

    #[test]
    fn the_hash_is_siphash() {
        let key = [0x0706_0504_0302_0100, 0x0f0e_0d0c_0b0a_0908];
        let bytes: Vec<u8> = (0..15).collect();
        assert_eq!(siphash(key, &bytes), 0xa129_ca61_49be_45e5); // the paper's test vector
    }

    #[test]
    fn a_sketch_needs_few_cells_per_difference() {
        let a = sketch((0..20_000).map(|doc| (doc, 0)));
        for changed in [1usize, 2, 5, 10, 50, 100, 300] {
            let b = sketch((0..20_000).map(|doc| (doc, u64::from(doc * changed % 20_000 < changed))));
            let estimated = a.estimate().differing(&b.estimate());
            assert!(
                estimated > changed as f64 * 0.5 && estimated < changed as f64 * 1.8,
                "{changed}: {estimated}"
            );
            let mut n = cells_for(estimated);
            while decode(a.fleet, &a.cells()[..n], &b.cells()[..n]).is_none() {
                n += n / 2;
            }
            assert!(n < 5 * changed + 40, "{n} cells for {changed} documents");
            let found = decode(a.fleet, &a.cells()[..n], &b.cells()[..n]).unwrap();
            assert_eq!(found.len(), changed);
        }
    }

    proptest! {
        #[test]
        fn decoding_gives_exactly_the_difference_or_nothing(
            both in prop::collection::btree_set(0usize..5_000, 0..300),
            only_a in prop::collection::btree_set(5_000usize..6_000, 0..20),
            only_b in prop::collection::btree_set(6_000usize..7_000, 0..20),
            n in 1usize..200,
        ) {
            let a = sketch(both.iter().chain(&only_a).map(|doc| (*doc, 0)));
            let b = sketch(both.iter().chain(&only_b).map(|doc| (*doc, 0)));
            if let Some(mut found) = decode(a.fleet, &a.cells()[..n], &b.cells()[..n]) {
                let mut expected: Vec<Prefix> =
                    only_a.iter().chain(&only_b).map(|doc| range(item(*doc, 0))).collect();
                found.sort_unstable();
                expected.sort_unstable();
                prop_assert_eq!(found, expected);
            }
        }

        #[test]
        fn removing_all_items_empties_a_sketch(docs in prop::collection::vec(0usize..1_000, 0..50)) {
            let mut s = sketch(docs.iter().map(|doc| (*doc, 0)));
            docs.iter().for_each(|doc| s.remove(item(*doc, 0)));
            prop_assert!(s.cells().iter().all(|cell| cell.is_empty()));
            prop_assert_eq!(s.estimate(), Sketch::new(s.fleet).estimate());
        }

        #[test]
        fn decoding_arbitrary_cells_terminates(sums in prop::collection::vec(prop::array::uniform3(0..PRIME), 1..300)) {
            let theirs: Vec<Cell> = sums.into_iter().map(Cell).collect();
            let ours = vec![Cell::default(); theirs.len()];
            decode(Fleet::of("secret"), &ours, &theirs);
        }
    }
}
