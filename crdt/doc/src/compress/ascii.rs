//! Sections whose characters can be counted and erased without decompressing them.
//!
//! A daemon erases the deleted text of a whole document for each new reader. That text is often half of the file, and
//! inflating it, or deflating what replaces it, would each cost more than all the rest of the download.

use super::{Compressed, MIN_LEN, is_ratio_allowed};

/// An empty stored block, which every inflater skips. A deflate stream that starts with it has only ASCII.
const ASCII: [u8; 5] = [0, 0, 0, 0xff, 0xff];

impl Compressed {
    /// Like [`new`](Self::new), and notes if the text is ASCII.
    pub(crate) fn countable(text: Vec<u8>) -> Compressed {
        let is_ascii = text.is_ascii();
        if let Some(first) = text.first().filter(|first| is_ascii && text.iter().all(|byte| byte == *first)) {
            return Compressed::repeated(*first, text.len());
        }
        let mut packed = Compressed::new(text);
        // The other encodings start with 6 or 7 in their low bits.
        let is_deflated = packed.bytes.len() + ASCII.len() < packed.len && packed.bytes[0] & 7 < 6;
        if is_ascii && is_deflated {
            packed.bytes.splice(..0, ASCII);
        }
        packed
    }

    /// Whether each byte is certainly one character.
    pub(crate) fn is_known_as_ascii(&self) -> bool {
        self.bytes.len() < self.len && self.bytes.starts_with(&ASCII)
    }

    /// One ASCII character, `len` times. This writes a final deflate block with the fixed codes of RFC 1951.
    pub(crate) fn repeated(character: u8, len: usize) -> Compressed {
        debug_assert!(character.is_ascii());
        let (mut bytes, mut pending, mut filled) = (ASCII.to_vec(), 0_u32, 0);
        // A code starts with its highest bit, and a byte is filled from its lowest.
        let mut write = |(code, bits): (u32, u32)| {
            pending |= code.reverse_bits() >> (u32::BITS - bits) << filled;
            filled += bits;
            while filled >= 8 {
                bytes.push(pending as u8);
                (pending, filled) = (pending >> 8, filled - 8);
            }
        };
        let literal = (0x30 + u32::from(character), 8);
        write((0b110, 3));
        write(literal);
        // A match repeats the previous byte. Five zeros after the code of its length say so.
        let mut left = len.saturating_sub(1);
        for (length, code) in [(258, (0xc5 << 5, 13)), (10, (8 << 5, 12)), (1, literal)] {
            (0..left / length).for_each(|_| write(code));
            left %= length;
        }
        // The end of the block, and enough bits to fill its last byte.
        write((0, 14));
        if len < MIN_LEN || !is_ratio_allowed(bytes.len(), len) {
            return Compressed::plain(vec![character; len]);
        }
        Compressed { len, bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_character_unpacks_at_every_length() {
        for len in (0..1_400).chain([100_003]) {
            let packed = Compressed::repeated(0x1a, len);
            assert_eq!(packed.unpack().unwrap(), vec![0x1a; len]);
            assert_eq!(packed.is_known_as_ascii(), len >= MIN_LEN);
        }
    }

    #[test]
    fn only_ascii_is_known_as_such() {
        for (phrase, is_ascii) in [("a cafe ", true), ("a café ", false)] {
            let text = phrase.repeat(200).into_bytes();
            let packed = Compressed::countable(text.clone());
            assert_eq!((packed.unpack().unwrap(), packed.is_known_as_ascii()), (text, is_ascii));
        }
    }
}
