//! [`TextPatch`]: an insertion or deletion, as reported to an editor.

use super::rope::metrics::Extent;

/// A change of a text. Its position and length are given in every common unit, and refer to the text just before the
/// change: take the unit of your editor from the [`Extent`].
///
/// ```
/// use crdt::text::{Extent, TextPatch};
///
/// /// What an editor does with each that keeps its text in UTF-16, as those in browsers do.
/// fn play(screen: &mut Vec<u16>, patch: &TextPatch) {
///     match patch {
///         TextPatch::Insert { pos, text } => {
///             drop(screen.splice(pos.utf16()..pos.utf16(), text.encode_utf16()));
///         }
///         TextPatch::Delete { pos, len } => drop(screen.drain(pos.utf16()..(*pos + *len).utf16())),
///     }
/// }
///
/// let mut screen: Vec<u16> = "👋 helo".encode_utf16().collect();
/// let pos = Extent::of("👋 hel");
/// play(&mut screen, &TextPatch::Delete { pos, len: Extent::of("o") });
/// play(&mut screen, &TextPatch::Insert { pos, text: "lo".into() });
/// assert_eq!(String::from_utf16_lossy(&screen), "👋 hello");
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TextPatch {
    /// Characters were inserted.
    Insert {
        /// The length of the text before them.
        pos: Extent,
        /// The characters.
        text: String,
    },
    /// Characters were deleted.
    Delete {
        /// The length of the text before them.
        pos: Extent,
        /// Their length.
        len: Extent,
    },
}

impl TextPatch {
    /// Whether `next` can be merged into this patch.
    pub(crate) fn goes_on(&self, next: &TextPatch) -> bool {
        match (self, next) {
            (TextPatch::Insert { pos, text }, TextPatch::Insert { pos: next, .. }) => {
                text.len() < 4096 && next.utf8() == pos.utf8() + text.len()
            }
            (TextPatch::Delete { pos, .. }, TextPatch::Delete { pos: next, len }) => {
                next == pos || *next + *len == *pos
            }
            _ => false,
        }
    }

    /// Merges `next`, which must [continue](Self::goes_on) this patch, into it.
    pub(crate) fn extend(&mut self, next: TextPatch) {
        match (self, next) {
            (TextPatch::Insert { text, .. }, TextPatch::Insert { text: more, .. }) => text.push_str(&more),
            (TextPatch::Delete { pos, len }, TextPatch::Delete { pos: next, len: more }) => {
                // At the same place, or right before it.
                *pos = next;
                *len = *len + more;
            }
            _ => {}
        }
    }
}
