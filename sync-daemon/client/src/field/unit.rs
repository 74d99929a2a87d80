//! [`Unit`]: what the positions of a text field count.

/// What the positions of a [`TextField`](super::TextField) count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unit {
    /// Unicode scalar values, as in egui, GTK and Python.
    Chars,
    /// Bytes, as in a Rust string and in Slint.
    Utf8,
    /// UTF-16 code units, as in Qt, Swift's `NSRange`, Kotlin and JavaScript.
    Utf16,
}

impl Unit {
    pub(super) fn len_of(self, text: &str) -> usize {
        match self {
            Unit::Chars => text.chars().count(),
            Unit::Utf8 => text.len(),
            Unit::Utf16 => text.chars().map(char::len_utf16).sum(),
        }
    }

    /// `None` if the position is past the end or inside a character.
    pub(super) fn byte_offset(self, text: &str, position: usize) -> Option<usize> {
        let width = match self {
            Unit::Utf8 => return text.is_char_boundary(position).then_some(position),
            Unit::Chars => |_| 1,
            Unit::Utf16 => char::len_utf16,
        };
        let mut passed = 0;
        for (offset, character) in text.char_indices() {
            if passed >= position {
                return (passed == position).then_some(offset);
            }
            passed += width(character);
        }
        (passed == position).then_some(text.len())
    }
}
