//! Bytes in a file, compressed where that makes them fewer.
//!
//! What repeats is deflated: text with a search for what repeats, numbers with hardly any, as what repeats in them by chance costs
//! more than it saves. Of what does not repeat (pictures in base 64, random letters) deflate only gains that some bytes
//! are rare, slowly: those are [`huffman`] codes.

use std::borrow::Cow;

use miniz_oxide::DataFormat;
use miniz_oxide::deflate::core::{
    CompressionStrategy, CompressorOxide, TDEFLFlush, TDEFLStatus, compress,
    create_comp_flags_from_zip_params,
};
use zune_inflate::{DeflateDecoder, DeflateOptions};

use crate::codec::{DecodeError, Reader, Writer};

mod bit_packed;
mod huffman;

/// Deflate makes no more than this of one byte: a claim of more is a lie.
const MAX_RATIO: usize = 1032;
/// What is longer than this is packed to no less than a part of it, so that a few bytes cannot stand for gigabytes.
const FREE: usize = 64 << 20;
pub(crate) const MAX_RATIO_OF_LONG: usize = 8;
/// What counts for no more than this may be packed as well as it can be, however short it then is.
#[cfg(feature = "sync")]
pub(crate) const FREE_WEIGHT: usize = FREE / MAX_RATIO_OF_LONG;
/// What is shorter is not worth the try: making the compressor's tables costs more than all else of a small document.
const MIN_LEN: usize = 512;
/// What is longer is compressed quickly.
const LARGE: usize = 1 << 20;
/// How long deflate looks for what repeats, for text. At 6 a text is 2 to 5 % shorter and takes twice the time.
const LEVEL: i32 = 3;

/// Bytes as a file has them: whole, deflated, or in [`huffman`] codes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Packed {
    len: usize,
    bytes: Vec<u8>,
}

impl Packed {
    /// For text and all that is not only numbers. The same bytes always give the same.
    pub(crate) fn new(bytes: Vec<u8>) -> Packed {
        let len = bytes.len();
        if len < MIN_LEN {
            return Packed { len, bytes };
        }
        let matched = deflate(&bytes, CompressionStrategy::Default);
        // Where little repeats, to name what repeats by chance costs more than the bytes themselves.
        let repeats = matched.as_ref().is_some_and(|matched| matched.len() <= entropy(&bytes));
        let coded = if repeats { None } else { huffman::pack(&bytes) };
        let packed = [matched, coded].into_iter().flatten().filter(|packed| may_stand_for(packed.len(), len));
        let shortest = std::iter::once(bytes).chain(packed).min_by_key(Vec::len);
        Packed { len, bytes: shortest.unwrap_or_default() }
    }

    /// For numbers behind each other: a quarter of the time, and as short.
    pub(crate) fn numbers(bytes: Vec<u8>) -> Packed {
        let packed =
            if bytes.len() < MIN_LEN { None } else { deflate(&bytes, CompressionStrategy::Filtered) };
        let packed = packed.filter(|packed| may_stand_for(packed.len(), bytes.len()));
        Packed { len: bytes.len(), bytes: packed.unwrap_or(bytes) }
    }

    /// For what is read at once: deflated where that makes it half as long, else in codes where these save a quarter, else
    /// whole, which is best for what is [`LARGE`].
    pub(crate) fn quick(bytes: Vec<u8>) -> Packed {
        let len = bytes.len();
        let packed = Packed::new(bytes.clone());
        if packed.bytes.len() <= len / 2 {
            return packed;
        }
        let coded = if len < LARGE { huffman::pack(&bytes) } else { None };
        Packed { len, bytes: coded.filter(|coded| coded.len() <= len / 4 * 3).unwrap_or(bytes) }
    }

    /// Makes some of these parts whole, if all together are packed to less than one as long may be: only so they can be sent.
    /// Either the one that grows least of those that are enough by themselves, or, where these are enough, some that grow less.
    pub(crate) fn limit(parts: &mut [Packed]) {
        let (mut packed, mut len) = (0, 0);
        for part in &*parts {
            (packed, len) = (packed + part.bytes.len(), len + part.len);
        }
        let mut order: Vec<&mut Packed> = parts.iter_mut().collect();
        let growth = |part: &&mut Packed| part.len - part.bytes.len();
        order.sort_by_key(growth);
        let enough = order.partition_point(|part| !may_stand_for(packed + growth(part), len));
        let lesser: usize = order.iter().take(enough).map(growth).sum();
        order.truncate(if may_stand_for(packed + lesser, len) { enough } else { enough + 1 });
        while !may_stand_for(packed, len) {
            let Some(part) = order.pop() else { return };
            if let Ok(bytes) = part.unpack() {
                packed += bytes.len() - part.bytes.len();
                part.bytes = bytes;
            }
        }
    }

    /// The length, the length here, the bytes.
    pub(crate) fn encode(&self, w: &mut Writer) {
        w.u64(self.len as u64);
        w.bytes(&self.bytes);
    }

    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<Packed, DecodeError> {
        let (len, bytes) = read_parts(r)?;
        Ok(Packed { len, bytes: bytes.to_vec() })
    }

    /// As [`decode`](Self::decode) and then [`unpack`](Self::unpack), without a copy of what is whole.
    pub(crate) fn read<'a>(r: &mut Reader<'a>) -> Result<Cow<'a, [u8]>, DecodeError> {
        let (len, bytes) = read_parts(r)?;
        if bytes.len() == len { Ok(bytes.into()) } else { unpack(bytes, len).map(Cow::Owned) }
    }

    /// The bytes that went in.
    pub(crate) fn unpack(&self) -> Result<Vec<u8>, DecodeError> {
        if self.bytes.len() == self.len { Ok(self.bytes.clone()) } else { unpack(&self.bytes, self.len) }
    }

    /// The text that went in.
    pub(crate) fn unpack_text(&self) -> Result<String, DecodeError> {
        String::from_utf8(self.unpack()?)
            .map_err(|_| DecodeError::Invalid { at: 0, what: "text is not UTF-8" })
    }
}

/// Deflated, if that is shorter; `Filtered` is for numbers, and takes no match of less than five bytes.
fn deflate(bytes: &[u8], strategy: CompressionStrategy) -> Option<Vec<u8>> {
    let searches = strategy == CompressionStrategy::Default && bytes.len() < LARGE;
    let level = if searches { LEVEL } else { 1 };
    let flags = create_comp_flags_from_zip_params(level, DataFormat::Raw.to_window_bits(), strategy as i32);
    // There is room for no more than the bytes themselves, so it ends only when that is no longer.
    let mut out = vec![0; bytes.len()];
    let mut compressor = Box::new(CompressorOxide::new(flags));
    let (status, _, used) = compress(&mut compressor, bytes, &mut out, TDEFLFlush::Finish);
    out.truncate(used);
    (status == TDEFLStatus::Done && used < bytes.len()).then_some(out)
}

/// To how many bytes codes make them, each byte a code by how frequent it is: about, but everywhere the same.
fn entropy(bytes: &[u8]) -> usize {
    let mut counts = [0_u64; 256];
    bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
    // In 256ths of a bit, straight between the powers of two.
    let log2 = |n: u64| u64::from(n.ilog2()) * 256 + ((n << 8) >> n.ilog2()) - 256;
    let seen = counts.into_iter().filter(|count| *count > 0);
    let bits: u64 = seen.map(|count| count * (log2(bytes.len() as u64) - log2(count))).sum();
    (bits / 256 / 8) as usize
}

/// Whether so many bytes may be unpacked to as many as that.
fn may_stand_for(packed: usize, len: usize) -> bool {
    len <= packed.saturating_mul(if len <= FREE { MAX_RATIO } else { MAX_RATIO_OF_LONG })
}

/// The length and the bytes; no length that they cannot have.
fn read_parts<'a>(r: &mut Reader<'a>) -> Result<(usize, &'a [u8]), DecodeError> {
    let len = usize::try_from(r.u64()?).map_err(|_| r.limit("bytes from so few"))?;
    let bytes = r.bytes()?;
    if len < bytes.len() || !may_stand_for(bytes.len(), len) {
        return Err(r.limit("bytes from so few"));
    }
    Ok((len, bytes))
}

/// What is not whole; `bytes` are not many more than `len`.
fn unpack(bytes: &[u8], len: usize) -> Result<Vec<u8>, DecodeError> {
    match bytes.first().map(|first| first & 0b111) {
        Some(huffman::MARK) => huffman::unpack(bytes, len),
        Some(bit_packed::MARK) => bit_packed::unpack(bytes, len),
        _ => inflate(bytes, len),
    }
}

fn inflate(bytes: &[u8], len: usize) -> Result<Vec<u8>, DecodeError> {
    // What is claimed is not allocated before it is there.
    let first = len.min(bytes.len().saturating_mul(MAX_RATIO_OF_LONG));
    let options = DeflateOptions::default().set_size_hint(first).set_limit(len);
    match DeflateDecoder::new_with_options(bytes, options).decode_deflate() {
        Ok(out) if out.len() == len => Ok(out),
        _ => Err(DecodeError::Invalid { at: 0, what: "compressed bytes that are damaged" }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn what_is_packed_comes_out(bytes: Vec<u8>, n in 0usize..9) {
            let bytes = bytes.repeat(n);
            let mut w = Writer::new();
            Packed::new(bytes.clone()).encode(&mut w);
            let file = w.into_body();
            prop_assert!(file.len() <= bytes.len() + 20);
            let packed = Packed::decode(&mut Reader::new(&file, &[])).unwrap();
            prop_assert_eq!(packed.unpack(), Ok(bytes));
        }
    }

    #[test]
    fn what_repeats_nowhere_is_packed_to_its_entropy() {
        let mut random = 7_u32;
        let mut letter = || {
            random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            b"etaoinshrdlucmfw"[(random >> 28) as usize]
        };
        let letters: Vec<u8> = (0..20_000).map(|_| letter()).collect();
        assert_eq!(entropy(&letters) / 100, 99); // four bits each, nearly
        let packed = Packed::new(letters.clone());
        assert!(packed.bytes.len() < 10_200, "{}", packed.bytes.len());
        assert_eq!(packed.unpack(), Ok(letters));
    }

    #[test]
    fn what_repeats_nowhere_is_in_codes() {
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
            (Packed::new(short.clone()), true, &short),
            (Packed::quick(short.clone()), true, &short),
            (Packed::new(long.clone()), true, &long),
            (Packed::new(repeats.clone()), false, &repeats),
        ] {
            assert_eq!(packed.bytes[0] & 0b111 == huffman::MARK, coded);
            let least = bytes.len() * 5 / 8;
            assert!(packed.bytes.len() < least + least / 50, "{} for {least}", packed.bytes.len());
            assert_eq!(packed.unpack().as_ref(), Ok(bytes));
            let damaged = Packed { len: packed.len, bytes: packed.bytes[..packed.bytes.len() - 1].to_vec() };
            assert!(damaged.unpack().is_err());
        }
        assert_eq!(Packed::quick(long.clone()).bytes, long);
    }

    /// Only what takes more than 64 MiB together, of which so little is left, is changed.
    #[test]
    fn parts_together_are_packed_as_one_may_be() {
        let pack = |len| Packed::numbers(vec![b'a'; len]);
        let (short, long) = (pack(1 << 20), pack(40 << 20));
        let are_whole = |parts: &mut [Packed]| -> Vec<bool> {
            Packed::limit(parts);
            parts.iter().map(|part| part.bytes.len() == part.len).collect()
        };
        assert_eq!(are_whole(&mut [long.clone(), short.clone()]), [false, false]);
        assert_eq!(are_whole(&mut [long.clone(), short, long]), [true, false, false]);
        let mut parts = [pack(60 << 20), pack(5 << 20)]; // the shorter one is not enough
        Packed::limit(&mut parts);
        assert!(parts.iter().map(|part| part.bytes.len()).sum::<usize>() < FREE);
        // A few short ones are enough, and the long one stays packed.
        let mut parts = vec![pack(60 << 20), Packed { len: 6 << 20, bytes: vec![0; 6 << 20] }];
        parts.extend(vec![pack(1 << 20); 10]);
        Packed::limit(&mut parts);
        assert!(parts.iter().map(|part| part.bytes.len()).sum::<usize>() < 16 << 20);
    }

    #[test]
    fn a_bomb_is_refused() {
        let mut w = Writer::new();
        w.u64(1 << 40);
        w.bytes(&[0; 100]);
        assert!(Packed::decode(&mut Reader::new(&w.into_body(), &[])).is_err());
        // Of what repeats for ever a little is kept as it is.
        let long = vec![b'a'; FREE + 1];
        let packed = [Packed::new(long.clone()), Packed::numbers(long.clone()), Packed::quick(long)];
        for packed in packed {
            let mut w = Writer::new();
            packed.encode(&mut w);
            assert!(Packed::decode(&mut Reader::new(&w.into_body(), &[])).is_ok());
        }
    }
}
