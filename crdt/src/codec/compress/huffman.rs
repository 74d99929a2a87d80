//! Bytes in codes of up to [`BITS`] bits, the shorter the more frequent they are: what deflate gains where nothing repeats, and
//! read several times as fast. They are in [`PARTS`] that are read side by side, since within one each code must wait for the
//! one before it.
//!
//! The lengths are the best there are, by package-merge: Larmore and Hirschberg, *A fast algorithm for optimal length-limited
//! Huffman codes*, 1990.

use crate::codec::{DecodeError, Reader, Writer};

/// The low three bits of the first byte: no deflated bytes begin so (a kind of block that there is not).
pub(super) const MARK: u8 = 0b111;
const BITS: usize = 11;
const PARTS: usize = 4;

/// `bytes` in codes; of one kind there are none.
pub(super) fn pack(bytes: &[u8]) -> Option<Vec<u8>> {
    let lengths = lengths(bytes);
    let mut codes = [(0, 0); 256];
    let mut w = Writer::with_capacity(bytes.len());
    w.u8(MARK);
    let mut next = 0;
    for bits in 1..=BITS {
        let kinds: Vec<u8> = (0..=255).filter(|byte| lengths[usize::from(*byte)] == bits).collect();
        w.bytes(&kinds);
        for kind in kinds {
            codes[usize::from(kind)] = (next >> (BITS - bits), bits);
            next += 1 << (BITS - bits);
        }
    }
    let mut parts = bytes.chunks(bytes.len().div_ceil(PARTS).max(1));
    (0..PARTS).for_each(|_| w.bytes(&spell(parts.next().unwrap_or_default(), &codes)));
    (next > 0).then(|| w.into_body())
}

/// How many bits the code of each byte has; 0 if it does not occur, or nothing else does.
fn lengths(bytes: &[u8]) -> [usize; 256] {
    let mut counts = [0_usize; 256];
    bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    let mut kinds: Vec<(usize, Vec<u8>)> =
        (0..=255).map(|byte| (counts[usize::from(byte)], vec![byte])).collect();
    kinds.retain(|(count, _)| *count > 0);
    let mut packages: Vec<(usize, Vec<u8>)> = Vec::new();
    for _ in 0..BITS {
        let pairs =
            packages.chunks_exact(2).map(|two| (two[0].0 + two[1].0, [&*two[0].1, &two[1].1].concat()));
        packages = kinds.iter().cloned().chain(pairs).collect();
        packages.sort_by_key(|(count, _)| *count);
    }
    let mut lengths = [0; 256];
    let cheapest = packages.iter().take(2 * kinds.len().saturating_sub(1));
    cheapest.flat_map(|(_, bytes)| bytes).for_each(|byte| lengths[usize::from(*byte)] += 1);
    lengths
}

/// The codes of `bytes`, each from its highest bit.
fn spell(bytes: &[u8], codes: &[(u64, usize); 256]) -> Vec<u8> {
    let mut out = Vec::with_capacity(bytes.len());
    let (mut bits, mut held) = (0, 0);
    for byte in bytes {
        let (code, len) = codes[usize::from(*byte)];
        bits = bits << len | code;
        held += len;
        if held >= 32 {
            held -= 32;
            out.extend_from_slice(&((bits >> held) as u32).to_be_bytes());
        }
    }
    let last = bits << 1 << (63 - held);
    out.extend_from_slice(&last.to_be_bytes()[..held.div_ceil(8)]);
    out
}

/// What the next [`BITS`] bits begin with, a letter or two: from the lowest byte on how many bits that takes, how many letters it
/// is, and these. In one number, as most of the time goes into taking it apart.
type Table = [u32; 1 << BITS];

/// The `len` bytes that were packed.
pub(super) fn unpack(bytes: &[u8], len: usize) -> Result<Vec<u8>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    r.u8()?;
    let mut table = Vec::with_capacity(1 << BITS);
    for bits in 1..=BITS {
        for letter in r.bytes()? {
            let entry = [bits as u8, 1, *letter, 0];
            table.resize(table.len() + (1 << (BITS - bits)), u32::from_le_bytes(entry));
            if table.len() > 1 << BITS {
                return Err(r.invalid("more codes than there can be"));
            }
        }
    }
    let single = <&Table>::try_from(&*table).map_err(|_| r.invalid("fewer codes than there must be"))?;
    let double: Table = std::array::from_fn(|next| {
        let [bits, _, first, _] = single[next].to_le_bytes();
        let [more, _, second, _] = single[(next << bits) % (1 << BITS)].to_le_bytes();
        let both = [bits + more, 2, first, second];
        if usize::from(both[0]) <= BITS { u32::from_le_bytes(both) } else { single[next] }
    });

    if len / 8 > bytes.len() {
        return Err(r.invalid("fewer codes than there should be"));
    }
    let mut out = vec![0; len];
    let mut room = out.chunks_mut(len.div_ceil(PARTS).max(1));
    let mut part = || Ok(Part { codes: r.bytes()?, bit: 0, out: room.next().unwrap_or_default(), at: 0 });
    let mut parts: [Part<'_>; PARTS] = [part()?, part()?, part()?, part()?];
    while parts.iter_mut().all(|part| part.ten(&double)) {}
    for part in &mut parts {
        while part.ten(&double) {}
        while part.one(single) {}
        if part.bit.div_ceil(8) != part.codes.len() {
            return Err(r.invalid("more or fewer codes than there should be"));
        }
    }
    Ok(out)
}

struct Part<'a> {
    codes: &'a [u8],
    /// How many of their bits were read.
    bit: usize,
    out: &'a mut [u8],
    at: usize,
}

impl Part<'_> {
    /// Reads up to ten letters, if there are codes and room for more.
    fn ten(&mut self, table: &Table) -> bool {
        let codes = self.codes.get(self.bit / 8..).and_then(|codes| codes.first_chunk());
        let out = self.out.get_mut(self.at..).and_then(|out| out.first_chunk_mut::<17>());
        let (Some(codes), Some(out)) = (codes, out) else { return false };
        let mut next = u64::from_be_bytes(*codes) << (self.bit % 8);
        let mut read = 0; // as an entry: bits, and letters
        for _ in 0..5 {
            let entry = table[(next >> (64 - BITS)) as usize];
            let at = (read >> 8) as usize % 16;
            [out[at], out[at + 1]] = ((entry >> 16) as u16).to_le_bytes();
            next = next.wrapping_shl(entry);
            read += entry & 0xffff;
        }
        self.at += (read >> 8) as usize;
        self.bit += (read & 0xff) as usize;
        true
    }

    /// Reads one letter, if there is room for it.
    fn one(&mut self, table: &Table) -> bool {
        let Some(out) = self.out.get_mut(self.at) else { return false };
        let byte = |n| self.codes.get(self.bit / 8 + n).copied().unwrap_or_default(); // nothing but 0 behind the end
        let next = u32::from_be_bytes([byte(0), byte(1), byte(2), 0]) << (self.bit % 8);
        let [bits, _, letter, _] = table[(next >> (32 - BITS)) as usize].to_le_bytes();
        *out = letter;
        self.bit += usize::from(bits);
        self.at += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn what_is_packed_comes_out(kinds in 2_u8.., picks: Vec<u8>, others: Vec<u8>) {
            let letters = picks.iter().map(|pick| (pick % kinds).wrapping_mul(77));
            let bytes: Vec<u8> = letters.chain(others).collect();
            if let Some(packed) = pack(&bytes) {
                prop_assert_eq!(packed[0], MARK);
                prop_assert_eq!(unpack(&packed, bytes.len()), Ok(bytes));
            } else {
                prop_assert!(bytes.iter().all(|byte| *byte == bytes[0]));
            }
        }

        #[test]
        fn any_bytes_are_refused_or_read(
            bytes in proptest::collection::vec(0_u8..9, 1..99), codes: Vec<u8>, len in 0_usize..300,
        ) {
            // So that some get past the table: a code of each length, and two of the last.
            let kinds: Vec<u8> = (1..=BITS).flat_map(|bits| if bits == BITS { vec![2, 1, 2] } else { vec![1, 0] }).collect();
            for bytes in [bytes.clone(), [vec![MARK], kinds, bytes, codes].concat()] {
                prop_assert!(unpack(&bytes, len).is_ok_and(|out| out.len() == len) || unpack(&bytes, len).is_err());
            }
        }
    }

    #[test]
    fn the_frequent_are_short() {
        // Twice as many of each as of the one before: as many bits as there are kinds, until there are no more.
        let bytes: Vec<u8> = (0..16_u8).flat_map(|n| vec![n; 1 << n]).collect();
        let lengths = lengths(&bytes);
        assert_eq!(lengths[9..16], [7, 6, 5, 4, 3, 2, 1]);
        let slots: usize = lengths[..16].iter().map(|bits| 1 << (BITS - bits)).sum();
        assert_eq!(slots, 1 << BITS, "{lengths:?}");
        assert_eq!(unpack(&pack(&bytes).unwrap(), bytes.len()), Ok(bytes));
    }
}
