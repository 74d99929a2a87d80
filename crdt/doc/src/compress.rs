//! Compression for the columns of a snapshot.
//!
//! Repetitive data is deflated. Text gets a real search for matches. Numbers get hardly any, because their
//! accidental matches cost more than they save. Data without repetition, such as base64 images, gains only
//! from entropy coding, which [`huffman`] does faster than deflate. Data that does not shrink is stored as it
//! is.

use std::borrow::Cow;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::FREE_WEIGHT;
use crdt_core::internal::sort::LeanSort;
use miniz_oxide::DataFormat;
use miniz_oxide::deflate::core::{
    CompressionStrategy, CompressorOxide, TDEFLFlush, TDEFLStatus, compress,
    create_comp_flags_from_zip_params,
};
use zune_inflate::{DeflateDecoder, DeflateOptions};

mod ascii;
pub(crate) mod columns;
pub(crate) mod damage;
pub(crate) mod file;
pub(crate) mod file_block;
mod huffman;
pub(crate) mod writers;

/// The highest ratio that deflate can reach. Input that claims more is invalid.
const MAX_RATIO: usize = 1032;
/// Data longer than this may be compressed by at most `MAX_RATIO_OF_LONG`, so that a few bytes cannot expand
/// to gigabytes.
const LONG: usize = FREE_WEIGHT * MAX_RATIO_OF_LONG;
pub(crate) const MAX_RATIO_OF_LONG: usize = 8;
/// Shorter data is not compressed: setting up the compressor costs more than the rest of saving a small
/// document.
pub(crate) const MIN_LEN: usize = 512;
/// Longer data is compressed at the fastest level.
const LARGE: usize = 1 << 20;
/// The deflate level for text. Level 6 saves another 2 to 5 % and takes twice as long.
const LEVEL: i32 = 3;

/// Bytes as they are stored in a snapshot: uncompressed, deflated or [`huffman`]-coded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Compressed {
    len: usize,
    bytes: Vec<u8>,
}

impl Compressed {
    /// Compresses text or mixed data. The result is deterministic.
    pub(crate) fn new(bytes: Vec<u8>) -> Compressed {
        let len = bytes.len();
        if len < MIN_LEN {
            return Compressed { len, bytes };
        }
        let matched = deflate(&bytes, CompressionStrategy::Default);
        // With little repetition, accidental matches cost more than plain entropy coding.
        let repeats = matched.as_ref().is_some_and(|matched| matched.len() <= entropy(&bytes));
        let coded = if repeats { None } else { huffman::pack(&bytes) };
        let packed =
            [matched, coded].into_iter().flatten().filter(|packed| is_ratio_allowed(packed.len(), len));
        let shortest = std::iter::once(bytes).chain(packed).min_by_key(Vec::len);
        Compressed { len, bytes: shortest.unwrap_or_default() }
    }

    /// Stores data that would not shrink.
    pub(crate) fn plain(bytes: Vec<u8>) -> Compressed {
        Compressed { len: bytes.len(), bytes }
    }

    /// Compresses a column of numbers. This is four times as fast as `new`, and the result is as small.
    pub(crate) fn numbers(bytes: Vec<u8>) -> Compressed {
        let packed =
            if bytes.len() < MIN_LEN { None } else { deflate(&bytes, CompressionStrategy::Filtered) };
        let packed = packed.filter(|packed| is_ratio_allowed(packed.len(), bytes.len()));
        Compressed { len: bytes.len(), bytes: packed.unwrap_or(bytes) }
    }

    /// Compresses data that is decoded on every load, favouring decoding speed. Uses deflate if that halves
    /// the size, and otherwise Huffman coding if that saves a quarter and the data is not [`LARGE`].
    pub(crate) fn quick(bytes: Vec<u8>) -> Compressed {
        let len = bytes.len();
        let packed = Compressed::new(bytes.clone());
        if packed.bytes.len() <= len / 2 {
            return packed;
        }
        let coded = if len < LARGE { huffman::pack(&bytes) } else { None };
        Compressed { len, bytes: coded.filter(|coded| coded.len() <= len / 4 * 3).unwrap_or(bytes) }
    }

    /// Decompresses some of `parts` until their combined ratio is within the limit, which peers enforce.
    ///
    /// It prefers parts that grow least: either several small ones, if they suffice together, or else the
    /// smallest one that suffices alone.
    pub(crate) fn limit(parts: &mut [Compressed]) {
        let (mut packed, mut len) = (0, 0);
        for part in &*parts {
            (packed, len) = (packed + part.bytes.len(), len + part.len);
        }
        let mut order: Vec<&mut Compressed> = parts.iter_mut().collect();
        let growth = |part: &&mut Compressed| part.len - part.bytes.len();
        order.lean_sort_by_key(growth);
        let enough = order.partition_point(|part| !is_ratio_allowed(packed + growth(part), len));
        let lesser: usize = order.iter().take(enough).map(growth).sum();
        order.truncate(if is_ratio_allowed(packed + lesser, len) { enough } else { enough + 1 });
        while !is_ratio_allowed(packed, len) {
            let Some(part) = order.pop() else { return };
            if let Ok(bytes) = part.unpack() {
                packed += bytes.len() - part.bytes.len();
                part.bytes = bytes;
            }
        }
    }

    /// Writes the uncompressed length, then the stored bytes with their length.
    pub(crate) fn encode(&self, w: &mut Writer) {
        w.u64(self.len as u64);
        w.bytes(&self.bytes);
    }

    /// The decompressed size.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Compressed, DecodeError> {
        let (len, bytes) = read_parts(r)?;
        Ok(Compressed { len, bytes: bytes.to_vec() })
    }

    /// Like [`decode`](Self::decode) followed by [`unpack`](Self::unpack), but borrows uncompressed data.
    pub(crate) fn read<'a>(r: &mut Reader<'a>) -> Result<Cow<'a, [u8]>, DecodeError> {
        let (len, bytes) = read_parts(r)?;
        if bytes.len() == len { Ok(bytes.into()) } else { unpack(bytes, len).map(Cow::Owned) }
    }

    /// Like [`decode`](Self::decode), but only checks the lengths and advances the reader.
    pub(crate) fn skip(r: &mut Reader<'_>) -> Result<(), DecodeError> {
        read_parts(r).map(drop)
    }

    /// The decompressed size of all sections that are left in `r`.
    pub(crate) fn unpacked_len(r: &mut Reader<'_>) -> Result<usize, DecodeError> {
        let mut all = 0_usize;
        while r.remaining() > 0 {
            all = all.saturating_add(read_parts(r)?.0);
        }
        Ok(all)
    }

    /// Returns the decompressed bytes.
    pub(crate) fn unpack(&self) -> Result<Vec<u8>, DecodeError> {
        if self.bytes.len() == self.len { Ok(self.bytes.clone()) } else { unpack(&self.bytes, self.len) }
    }
}

/// Deflates `bytes`, or returns `None` if they do not shrink. `Filtered` is for numbers, and ignores matches
/// of fewer than five bytes.
fn deflate(bytes: &[u8], strategy: CompressionStrategy) -> Option<Vec<u8>> {
    let searches = strategy == CompressionStrategy::Default && bytes.len() < LARGE;
    let level = if searches { LEVEL } else { 1 };
    let flags = create_comp_flags_from_zip_params(level, DataFormat::Raw.to_window_bits(), strategy as i32);
    // The output buffer is as long as the input, so the compressor cannot finish if the data grows.
    let mut out = vec![0; bytes.len()];
    let mut compressor = Box::new(CompressorOxide::new(flags));
    let (status, _, used) = compress(&mut compressor, bytes, &mut out, TDEFLFlush::Finish);
    out.truncate(used);
    (status == TDEFLStatus::Done && used < bytes.len()).then_some(out)
}

/// Estimates the size in bytes after entropy coding. Integer arithmetic keeps it the same on every platform.
fn entropy(bytes: &[u8]) -> usize {
    let mut counts = [0_u64; 256];
    bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    // In 256ths of a bit, interpolated linearly between powers of two.
    let log2 = |n: u64| u64::from(n.ilog2()) * 256 + ((n << 8) >> n.ilog2()) - 256;
    let seen = counts.into_iter().filter(|count| *count > 0);
    let bits: u64 = seen.map(|count| count * (log2(bytes.len() as u64) - log2(count))).sum();
    (bits / 256 / 8) as usize
}

/// Whether `packed` bytes may decompress to `len` bytes.
pub(crate) fn is_ratio_allowed(packed: usize, len: usize) -> bool {
    len <= packed.saturating_mul(if len <= LONG { MAX_RATIO } else { MAX_RATIO_OF_LONG })
}

/// Reads the uncompressed length and the stored bytes, and checks the ratio between them.
fn read_parts<'a>(r: &mut Reader<'a>) -> Result<(usize, &'a [u8]), DecodeError> {
    let len = usize::try_from(r.u64()?).map_err(|_| r.limit("decompressed size"))?;
    let bytes = r.bytes()?;
    if len < bytes.len() || !is_ratio_allowed(bytes.len(), len) {
        return Err(r.limit("compression ratio"));
    }
    Ok((len, bytes))
}

/// Decompresses `bytes`, whose ratio to `len` has been checked.
fn unpack(bytes: &[u8], len: usize) -> Result<Vec<u8>, DecodeError> {
    let is_coded = bytes.first().is_some_and(|first| first & 0b111 == huffman::MARK);
    if is_coded { huffman::unpack(bytes, len) } else { inflate(bytes, len) }
}

fn inflate(bytes: &[u8], len: usize) -> Result<Vec<u8>, DecodeError> {
    // Do not allocate the claimed length up front; let the buffer grow with the real output.
    let first = len.min(bytes.len().saturating_mul(MAX_RATIO_OF_LONG));
    // The decoder wants room for its longest match beyond the end, or it copies everything into a larger buffer.
    let options = DeflateOptions::default().set_size_hint(first.saturating_add(512)).set_limit(len);
    match DeflateDecoder::new_with_options(bytes, options).decode_deflate() {
        Ok(out) if out.len() == len => Ok(out),
        _ => Err(DecodeError::Invalid { at: 0, what: "compressed data is corrupt" }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn compression_round_trips(bytes: Vec<u8>, n in 0usize..9) {
            let bytes = bytes.repeat(n);
            let mut w = Writer::new();
            Compressed::new(bytes.clone()).encode(&mut w);
            let file = w.into_body();
            prop_assert!(file.len() <= bytes.len() + 20);
            let packed = Compressed::decode(&mut Reader::new(&file, &[])).unwrap();
            prop_assert_eq!(packed.unpack(), Ok(bytes));
        }
    }

    #[test]
    fn random_letters_compress_to_their_entropy() {
        let mut random = 7_u32;
        let mut letter = || {
            random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            b"etaoinshrdlucmfw"[(random >> 28) as usize]
        };
        let letters: Vec<u8> = (0..20_000).map(|_| letter()).collect();
        assert_eq!(entropy(&letters) / 100, 99); // four bits each, nearly
        let packed = Compressed::new(letters.clone());
        assert!(packed.bytes.len() < 10_200, "{}", packed.bytes.len());
        assert_eq!(packed.unpack(), Ok(letters));
    }

    #[test]
    fn input_without_repeats_is_entropy_coded() {
        let mut random = 7_u32;
        let mut spelt = |len| -> Vec<u8> {
            let next = |_| {
                random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                b'0' + (random >> 27) as u8
            };
            (0..len).map(next).collect()
        };
        let (short, long) = (spelt(20_000), spelt(LARGE));
        let repeats = short[..2_000].repeat(600);
        for (packed, coded, bytes) in [
            (Compressed::new(short.clone()), true, &short),
            (Compressed::quick(short.clone()), true, &short),
            (Compressed::new(long.clone()), true, &long),
            (Compressed::new(repeats.clone()), false, &repeats),
        ] {
            assert_eq!(packed.bytes[0] & 0b111 == huffman::MARK, coded);
            let least = bytes.len() * 5 / 8;
            assert!(packed.bytes.len() < least + least / 50, "{} for {least}", packed.bytes.len());
            assert_eq!(packed.unpack().as_ref(), Ok(bytes));
            let damaged =
                Compressed { len: packed.len, bytes: packed.bytes[..packed.bytes.len() - 1].to_vec() };
            assert!(damaged.unpack().is_err());
        }
        assert_eq!(Compressed::quick(long.clone()).bytes, long);
    }

    /// Only what takes more than 64 MiB together, of which so little is left, is changed.
    #[test]
    fn the_expansion_limit_applies_to_all_parts_together() {
        let pack = |len| Compressed::numbers(vec![b'a'; len]);
        let (short, long) = (pack(1 << 20), pack(40 << 20));
        let are_whole = |parts: &mut [Compressed]| -> Vec<bool> {
            Compressed::limit(parts);
            parts.iter().map(|part| part.bytes.len() == part.len).collect()
        };
        assert_eq!(are_whole(&mut [long.clone(), short.clone()]), [false, false]);
        assert_eq!(are_whole(&mut [long.clone(), short, long]), [true, false, false]);
        let mut parts = [pack(60 << 20), pack(5 << 20)]; // the shorter one is not enough
        Compressed::limit(&mut parts);
        assert!(parts.iter().map(|part| part.bytes.len()).sum::<usize>() < LONG);
        // A few short ones are enough, and the long one stays packed.
        let mut parts = vec![pack(60 << 20), Compressed { len: 6 << 20, bytes: vec![0; 6 << 20] }];
        parts.extend(vec![pack(1 << 20); 10]);
        Compressed::limit(&mut parts);
        assert!(parts.iter().map(|part| part.bytes.len()).sum::<usize>() < 16 << 20);
    }

    #[test]
    fn a_bomb_is_refused() {
        let mut w = Writer::new();
        w.u64(1 << 40);
        w.bytes(&[0; 100]);
        assert!(Compressed::decode(&mut Reader::new(&w.into_body(), &[])).is_err());
        // Of what repeats for ever a little is kept as it is.
        let long = vec![b'a'; LONG + 1];
        let packed =
            [Compressed::new(long.clone()), Compressed::numbers(long.clone()), Compressed::quick(long)];
        for packed in packed {
            let mut w = Writer::new();
            packed.encode(&mut w);
            assert!(Compressed::decode(&mut Reader::new(&w.into_body(), &[])).is_ok());
        }
    }
}
