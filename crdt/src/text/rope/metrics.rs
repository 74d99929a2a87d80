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
        let (mut chars, mut pairs, mut lines) = (0, 0, 0);
        // Blocks so short that each sum fits into a byte: then the compiler can vectorize the loop.
        for block in text.as_bytes().chunks(192) {
            let mut sums = [0_u8; 3];
            for byte in block {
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
pub(in crate::text) fn byte_of_char(text: &str, chars: usize) -> usize {
    // An ASCII prefix needs no scan of characters.
    match text.as_bytes().get(..chars) {
        Some(start) if start.is_ascii() => chars,
        _ => text.char_indices().nth(chars).map_or(text.len(), |(byte, _)| byte),
    }
}

/// The byte at which the last `chars` characters start, at least one.
pub(in crate::text) fn byte_from_end(text: &str, chars: usize) -> usize {
    text.char_indices().rev().nth(chars - 1).map_or(0, |(byte, _)| byte)
}

/// The last character boundary that is not beyond `byte`.
pub(in crate::text) fn boundary(text: &str, byte: usize) -> usize {
    (0..=byte.min(text.len())).rev().find(|byte| text.is_char_boundary(*byte)).unwrap_or_default()
}

/// The longest prefix of `text` with at most `most` of a unit, in bytes. For lines, it ends just behind the `most`-th
/// line feed.
pub(in crate::text) fn byte_within(text: &str, unit: Unit, most: usize) -> usize {
    let mut seen = 0;
    for (byte, c) in text.char_indices() {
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
        fn counts_what_is_there(text in "[a\né€👋]{0,80}|[a\né€👋]{150,700}") {
            let pairs = text.chars().map(char::len_utf16).sum();
            let count = [text.chars().count(), text.len(), pairs, text.matches('\n').count()];
            prop_assert_eq!(Extent::of(&text), Extent(count));
        }
    }
}
