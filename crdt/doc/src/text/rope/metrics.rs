//! [`Extent`]: the length of a text in characters, UTF-8 bytes, UTF-16 code units and lines.

use std::fmt;
use std::ops::Add;

/// A unit of length.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::text) enum Unit {
    /// Characters: Unicode scalar values.
    Chars,
    /// Bytes of UTF-8.
    Utf8,
    /// Code units of UTF-16.
    Utf16,
    /// Line feeds.
    Lines,
}

/// How many units there are.
pub(in crate::text) const UNITS: usize = 4;

/// The length of a piece of text, in each of the common units. As a position: the length of the text before it.
///
/// Use the unit of your editor: UTF-16 in browsers, Java, C#, Qt, and most language servers; UTF-8 in Rust, Go, and
/// Swift's `utf8`; characters (Unicode scalar values) in Python, and in the methods of [`Text`](crate::text::Text).
///
/// ```
/// use crdt::text::Extent;
/// let (greeting, wave) = (Extent::of("grüße "), Extent::of("👋"));
/// assert_eq!((wave.chars(), wave.utf8(), wave.utf16()), (1, 4, 2));
/// assert_eq!((greeting + wave).utf8(), "grüße 👋".len());
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct Extent(pub(in crate::text) [usize; UNITS]);

impl Extent {
    /// The length of a text. `O(n)`.
    pub fn of(text: &str) -> Extent {
        if cfg!(target_family = "wasm") {
            return Extent::by_words(text);
        }
        let (mut chars, mut pairs, mut lines) = (0, 0, 0);
        // Slices so short that each sum fits into a byte: then the compiler can vectorize the loop.
        for slice in text.as_bytes().chunks(192) {
            let mut sums = [0_u8; 3];
            for byte in slice {
                // Counts bytes that start a character, those that start a surrogate pair in UTF-16, and line feeds.
                sums[0] += u8::from(*byte as i8 >= -0x40);
                sums[1] += u8::from(*byte >= 0xf0);
                sums[2] += u8::from(*byte == b'\n');
            }
            let [first, pair, line] = sums.map(usize::from);
            (chars, pairs, lines) = (chars + first, pairs + pair, lines + line);
        }
        Extent([chars, text.len(), chars + pairs, lines])
    }

    /// Like [`of`](Self::of), with eight bytes at a time, for targets without vector instructions.
    fn by_words(text: &str) -> Extent {
        const EACH_BYTE: u64 = u64::MAX / 0xff;
        const HIGH_BITS: u64 = 0x80 * EACH_BYTE;
        let count = |bits: u64| (bits & HIGH_BITS).count_ones() as usize;
        let (mut continuations, mut pairs, mut lines) = (0, 0, 0);
        let (words, rest) = text.as_bytes().as_chunks::<8>();
        let last = rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
        for index in 0..words.len() + 1 {
            let word = words.get(index).map_or(last, |bytes| u64::from_le_bytes(*bytes));
            // Each expression sets the high bit of the bytes that it counts: 10xxxxxx, 1111xxxx and the line feed.
            continuations += count(word & !(word << 1));
            pairs += count(word & word << 1 & word << 2 & word << 3);
            let difference = word ^ (u64::from(b'\n') * EACH_BYTE);
            lines += count(!(((difference & !HIGH_BITS) + !HIGH_BITS) | difference));
        }
        let chars = text.len() - continuations;
        Extent([chars, text.len(), chars + pairs, lines])
    }

    /// This many characters, with the other units unknown.
    pub(in crate::text) fn of_chars(chars: usize) -> Extent {
        Extent([chars, 0, 0, 0])
    }

    pub(in crate::text) fn get(&self, unit: Unit) -> usize {
        self.0[unit as usize]
    }

    /// In characters (Unicode scalar values).
    pub fn chars(&self) -> usize {
        self.get(Unit::Chars)
    }

    /// In bytes of UTF-8.
    pub fn utf8(&self) -> usize {
        self.get(Unit::Utf8)
    }

    /// In code units of UTF-16.
    pub fn utf16(&self) -> usize {
        self.get(Unit::Utf16)
    }

    /// The number of line feeds. For a position: its line, counted from 0.
    ///
    /// ```
    /// assert_eq!(crdt::text::Extent::of("one\ntwo\nthr").lines(), 2);
    /// ```
    pub fn lines(&self) -> usize {
        self.get(Unit::Lines)
    }

    pub(in crate::text) fn minus(mut self, other: Extent) -> Extent {
        self.0.iter_mut().zip(other.0).for_each(|(a, b)| *a -= b);
        self
    }
}

/// The length of both, one after the other.
impl Add for Extent {
    type Output = Extent;

    fn add(mut self, other: Extent) -> Extent {
        self.0.iter_mut().zip(other.0).for_each(|(a, b)| *a += b);
        self
    }
}

impl fmt::Debug for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [chars, utf8, utf16, lines] = self.0;
        write!(f, "{chars} chars/{utf8} utf8/{utf16} utf16/{lines} lines")
    }
}

/// The byte at which the character after `chars` characters starts; the end if there are fewer.
pub(crate) fn byte_of_char(text: &str, chars: usize) -> usize {
    // An ASCII prefix needs no scan of characters.
    match text.as_bytes().get(..chars) {
        Some(start) if start.is_ascii() => chars,
        _ => skip_chars(text, chars),
    }
}

fn skip_chars(text: &str, mut chars: usize) -> usize {
    // Counting characters is much faster than decoding them, and `chars` bytes never hold too many.
    let mut start = 0;
    while chars > 32 && start < text.len() {
        let end = start + text[start..].floor_char_boundary(chars);
        chars -= text[start..end].chars().count();
        start = end;
    }
    text[start..].char_indices().nth(chars).map_or(text.len(), |(byte, _)| start + byte)
}

/// Cuts a text into consecutive pieces, whose lengths are given in characters.
pub(in crate::text) struct Cutter<'a> {
    rest: &'a str,
    is_ascii: bool,
}

impl<'a> Cutter<'a> {
    pub(in crate::text) fn new(text: &'a str) -> Self {
        Cutter { rest: text, is_ascii: text.is_ascii() }
    }

    /// The next piece, which is shorter if the text ends.
    #[inline]
    pub(in crate::text) fn take(&mut self, chars: usize) -> &'a str {
        let bytes = if self.is_ascii { chars.min(self.rest.len()) } else { byte_of_char(self.rest, chars) };
        let (piece, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        piece
    }
}

/// The byte at which the last `chars` characters start, at least one.
pub(in crate::text) fn byte_from_end(text: &str, chars: usize) -> usize {
    text.char_indices().rev().nth(chars - 1).map_or(0, |(byte, _)| byte)
}

/// The longest prefix of `text` with at most `most` of a unit, in bytes. For lines, it ends just behind the `most`-th
/// line feed.
pub(in crate::text) fn byte_within(text: &str, unit: Unit, most: usize) -> usize {
    let (mut start, mut seen) = (0_usize, 0);
    // No character has more units than bytes, so as many bytes as units remain can be counted in bulk.
    while unit != Unit::Lines && (most - seen).min(text.len() - start) >= 16 {
        let end = text.floor_char_boundary(start.saturating_add(most - seen));
        seen += Extent::of(&text[start..end]).get(unit);
        start = end;
    }
    for (offset, c) in text[start..].char_indices() {
        let byte = start + offset;
        if unit == Unit::Lines && seen == most {
            return byte;
        }
        seen += match unit {
            Unit::Chars => 1,
            Unit::Utf8 => c.len_utf8(),
            Unit::Utf16 => c.len_utf16(),
            Unit::Lines => usize::from(c == '\n'),
        };
        if seen > most {
            return byte;
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn an_extent_counts_chars_bytes_code_units_and_lines(text in "[a\né€👋]{0,80}|[a\né€👋]{150,700}") {
            let pairs = text.chars().map(char::len_utf16).sum();
            let count = [text.chars().count(), text.len(), pairs, text.matches('\n').count()];
            prop_assert_eq!(Extent::of(&text), Extent(count));
            prop_assert_eq!(Extent::by_words(&text), Extent(count));
        }

        #[test]
        fn finds_the_longest_prefix(text in "[a\né€👋]{0,120}", most in 0usize..300) {
            for unit in [Unit::Chars, Unit::Utf8, Unit::Utf16] {
                let fits = |end: &usize| text.get(..*end).is_some_and(|start| Extent::of(start).get(unit) <= most);
                prop_assert_eq!(Some(byte_within(&text, unit, most)), (0..=text.len()).rfind(fits));
            }
        }
    }
}
