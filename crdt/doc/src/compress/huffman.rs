//! Huffman coding of bytes, with codes of at most [`BITS`] bits.
//!
//! On data without repetition it compresses as well as deflate, and decodes several times faster. The data is
//! split into [`STREAMS`] streams that are decoded in parallel by the processor, because within one stream
//! each code depends on the length of the previous one.
//!
//! Package-merge finds the optimal code lengths: Larmore and Hirschberg, *A fast algorithm for optimal
//! length-limited Huffman codes*, 1990.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::sort::LeanSort;

/// The low three bits of the first byte. Deflate reserves this block type, so the two cannot be confused.
pub(super) const MARK: u8 = 0b111;
const BITS: usize = 11;
const STREAMS: usize = 4;

/// Encodes `bytes`. Returns `None` if they have fewer than two distinct values.
pub(super) fn pack(bytes: &[u8]) -> Option<Vec<u8>> {
    let lengths = lengths(bytes);
    if lengths == [0; 256] {
        return None;
    }
    let mut codes = [(0, 0); 256];
    let mut w = Writer::with_capacity(bytes.len());
    w.u8(MARK);
    let mut next = 0;
    for bits in 1..=BITS {
        let symbols: Vec<u8> = (0..=255).filter(|byte| lengths[usize::from(*byte)] == bits).collect();
        w.bytes(&symbols);
        for symbol in symbols {
            codes[usize::from(symbol)] = (next >> (BITS - bits), bits);
            next += 1 << (BITS - bits);
        }
    }
    let mut streams = bytes.chunks(bytes.len().div_ceil(STREAMS).max(1));
    (0..STREAMS).for_each(|_| w.bytes(&encode_stream(streams.next().unwrap_or_default(), &codes)));
    Some(w.into_body())
}

/// Returns the code length of each byte value: 0 if it does not occur, or is the only one that does.
fn lengths(bytes: &[u8]) -> [usize; 256] {
    let mut counts = [0_usize; 256];
    bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    // An item is a symbol or, without one, a package of two neighbouring items of the level before.
    let mut symbols: Vec<(usize, Option<u8>)> = counts.into_iter().zip((0..=255).map(Some)).collect();
    symbols.retain(|(count, _)| *count > 0);
    let sort = |items: &mut [(usize, Option<u8>)]| items.lean_sort_by_key(|(count, _)| *count);
    sort(&mut symbols);
    let mut levels: Vec<Vec<(usize, Option<u8>)>> = Vec::with_capacity(BITS);
    for _ in 0..BITS {
        let before = levels.last().map_or(&[][..], Vec::as_slice);
        let mut items = symbols.clone();
        items.extend(before.as_chunks().0.iter().map(|[first, second]| (first.0 + second.0, None)));
        sort(&mut items);
        levels.push(items);
    }
    // The cheapest packages of a level consist of the cheapest items of the level before.
    let (mut lengths, mut chosen) = ([0; 256], 2 * symbols.len().saturating_sub(1));
    for items in levels.iter().rev() {
        for (_, symbol) in items.iter().take(std::mem::take(&mut chosen)) {
            match symbol {
                Some(byte) => lengths[usize::from(*byte)] += 1,
                None => chosen += 2,
            }
        }
    }
    lengths
}

/// Encodes one stream, most significant bit first.
fn encode_stream(bytes: &[u8], codes: &[(u64, usize); 256]) -> Vec<u8> {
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

/// Maps the next [`BITS`] bits to the one or two symbols that they start with. From its lowest byte up, an
/// entry holds the bits consumed, the number of symbols, and the symbols. It is a single integer because
/// unpacking entries dominates decoding time.
type Table = [u32; 1 << BITS];

/// Decodes `len` bytes.
pub(super) fn unpack(bytes: &[u8], len: usize) -> Result<Vec<u8>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    r.u8()?;
    let mut table = Vec::with_capacity(1 << BITS);
    for bits in 1..=BITS {
        for symbol in r.bytes()? {
            let entry = [bits as u8, 1, *symbol, 0];
            table.resize(table.len() + (1 << (BITS - bits)), u32::from_le_bytes(entry));
            if table.len() > 1 << BITS {
                return Err(r.invalid("Huffman table has too many codes"));
            }
        }
    }
    let single = <&Table>::try_from(&*table).map_err(|_| r.invalid("Huffman table is incomplete"))?;
    let double: Table = std::array::from_fn(|next| {
        let [bits, _, first, _] = single[next].to_le_bytes();
        let [more, _, second, _] = single[(next << bits) % (1 << BITS)].to_le_bytes();
        let both = [bits + more, 2, first, second];
        if usize::from(both[0]) <= BITS { u32::from_le_bytes(both) } else { single[next] }
    });

    if len / 8 > bytes.len() {
        return Err(r.invalid("Huffman data is too short"));
    }
    let mut out = vec![0; len];
    let mut room = out.chunks_mut(len.div_ceil(STREAMS).max(1));
    let mut stream = || Ok(Stream { codes: r.bytes()?, bit: 0, out: room.next().unwrap_or_default(), at: 0 });
    let mut streams: [Stream<'_>; STREAMS] = [stream()?, stream()?, stream()?, stream()?];
    while streams.iter_mut().all(|stream| stream.decode_ten(&double)) {}
    for stream in &mut streams {
        while stream.decode_ten(&double) {}
        while stream.decode_one(single) {}
        if stream.bit.div_ceil(8) != stream.codes.len() {
            return Err(r.invalid("Huffman stream has the wrong length"));
        }
    }
    Ok(out)
}

struct Stream<'a> {
    codes: &'a [u8],
    /// The number of bits consumed.
    bit: usize,
    out: &'a mut [u8],
    at: usize,
}

impl Stream<'_> {
    /// Decodes up to ten symbols. Returns `false` near the end of the input or the output.
    fn decode_ten(&mut self, table: &Table) -> bool {
        let codes = self.codes.get(self.bit / 8..).and_then(|codes| codes.first_chunk());
        let out = self.out.get_mut(self.at..).and_then(|out| out.first_chunk_mut::<17>());
        let (Some(codes), Some(out)) = (codes, out) else { return false };
        let mut next = u64::from_be_bytes(*codes) << (self.bit % 8);
        let mut read = 0; // as an entry: bits, and symbols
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

    /// Decodes one symbol. Returns `false` if the output is full.
    fn decode_one(&mut self, table: &Table) -> bool {
        let Some(out) = self.out.get_mut(self.at) else { return false };
        let byte = |n| self.codes.get(self.bit / 8 + n).copied().unwrap_or_default(); // zeros past the end
        let next = u32::from_be_bytes([byte(0), byte(1), byte(2), 0]) << (self.bit % 8);
        let [bits, _, symbol, _] = table[(next >> (32 - BITS)) as usize].to_le_bytes();
        *out = symbol;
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
        fn compression_round_trips(symbols in 2_u8.., picks: Vec<u8>, others: Vec<u8>) {
            let symbols = picks.iter().map(|pick| (pick % symbols).wrapping_mul(77));
            let bytes: Vec<u8> = symbols.chain(others).collect();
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
            let symbols: Vec<u8> = (1..=BITS).flat_map(|bits| if bits == BITS { vec![2, 1, 2] } else { vec![1, 0] }).collect();
            for bytes in [bytes.clone(), [vec![MARK], symbols, bytes, codes].concat()] {
                prop_assert!(unpack(&bytes, len).is_ok_and(|out| out.len() == len) || unpack(&bytes, len).is_err());
            }
        }
    }

    #[test]
    fn frequent_bytes_get_short_codes() {
        // Twice as many of each as of the one before: as many bits as there are symbols, until there are no
        // more.
        let bytes: Vec<u8> = (0..16_u8).flat_map(|n| vec![n; 1 << n]).collect();
        let lengths = lengths(&bytes);
        assert_eq!(lengths[9..16], [7, 6, 5, 4, 3, 2, 1]);
        let slots: usize = lengths[..16].iter().map(|bits| 1 << (BITS - bits)).sum();
        assert_eq!(slots, 1 << BITS, "{lengths:?}");
        assert_eq!(unpack(&pack(&bytes).unwrap(), bytes.len()), Ok(bytes));
    }
}
