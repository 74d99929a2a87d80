//! [`Rope`]: plain text in pieces, indexed by a [`BTree`]. An edit takes `O(log n)` and moves at most one piece.
//!
//! The other representations of a text share the files below:
//!
//! | file | purpose |
//! |---|---|
//! | `btree.rs` | a counted B-tree that finds the piece at a position |
//! | `metrics.rs` | lengths in characters, UTF-8, UTF-16 and lines |
//! | `view.rs` | reads any text that is stored in pieces, including a pending edit |
//! | `flat.rs` | indexes a text that is a single string |

pub(super) mod btree;
pub(super) mod flat;
pub(super) mod metrics;
pub(super) mod view;

use super::sequence::chunk::small;
use btree::{BTree, push};
use metrics::{Extent, Unit};
use view::{Pieces, byte_in};

/// The longest piece, in bytes.
const MAX_PIECE: usize = small(2048, 24);

#[derive(Clone, Debug, Default)]
struct Piece {
    text: String,
    /// Its length in characters.
    chars: usize,
}

impl Piece {
    /// The byte at which the character at `pos` starts.
    fn byte(&self, pos: usize) -> usize {
        byte_in(&self.text, self.chars, pos)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Rope {
    /// By number; their order is the tree's.
    pieces: Vec<Piece>,
    tree: BTree,
}

impl Default for Rope {
    fn default() -> Self {
        Rope { pieces: vec![Piece::default()], tree: BTree::default() }
    }
}

impl Pieces for Rope {
    fn tree(&self) -> &BTree {
        &self.tree
    }

    fn piece(&self, number: usize) -> (&str, usize) {
        let piece = &self.pieces[number];
        (&piece.text, piece.chars)
    }
}

impl Rope {
    /// Inserts text before the character at `pos`.
    pub(super) fn insert(&mut self, pos: usize, mut text: &str) {
        let (mut piece, before) = self.tree.find(Unit::Chars, pos);
        let mut byte = self.pieces[piece].byte(pos - before);
        while !text.is_empty() {
            let (slice, rest) = text.split_at(text.floor_char_boundary(MAX_PIECE));
            while self.pieces[piece].text.len() + slice.len() > MAX_PIECE {
                (piece, byte) = self.make_room(piece, byte, slice.len());
            }
            let count = Extent::of(slice);
            self.pieces[piece].text.insert_str(byte, slice);
            self.pieces[piece].chars += count.chars();
            self.tree.add(piece, count);
            byte += slice.len();
            text = rest;
        }
    }

    /// Splits a piece to make room for more bytes at a place in it; returns where that place is now.
    fn make_room(&mut self, piece: usize, byte: usize, wanted: usize) -> (usize, usize) {
        let text = &self.pieces[piece].text;
        // Typing at an end, forwards or backwards, leaves full pieces behind.
        let at_end = byte == 0 || byte == text.len();
        let cut =
            if at_end || wanted > MAX_PIECE / 2 { byte } else { text.floor_char_boundary(text.len() / 2) };
        let rest = match cut {
            0 => std::mem::take(&mut self.pieces[piece].text),
            cut => self.pieces[piece].text.split_off(cut),
        };
        let count = Extent::of(&rest);
        let new = self.tree.split(piece, count);
        self.pieces[piece].chars -= count.chars();
        push(&mut self.pieces, Piece { text: rest, chars: count.chars() });
        let stays = byte < cut || byte == 0 || byte == cut && !at_end;
        if stays { (piece, byte) } else { (new, byte - cut) }
    }

    /// Removes characters, and appends them to `taken`.
    pub(super) fn remove(&mut self, pos: usize, mut chars: usize, taken: &mut String) {
        while chars > 0 {
            let (at, before) = self.tree.find(Unit::Chars, pos + 1);
            let piece = &mut self.pieces[at];
            let start = pos - before;
            let n = chars.min(piece.chars.saturating_sub(start));
            if n == 0 {
                break; // no more characters
            }
            let bytes = piece.byte(start)..piece.byte(start + n);
            let gone = &piece.text[bytes.clone()];
            let count = Extent::of(gone);
            taken.push_str(gone);
            piece.text.replace_range(bytes, "");
            piece.chars -= n;
            if piece.chars == 0 {
                piece.text = String::new();
            }
            self.tree.remove(at, count);
            chars -= n;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::metrics::byte_of_char;
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_rope_behaves_like_a_string(
            edits in prop::collection::vec((any::<u16>(), 0usize..60, "[aé\n👋]{0,70}"), 1..60),
        ) {
            let (mut rope, mut plain) = (Rope::default(), String::new());
            for (pos, gone, text) in edits {
                let chars = plain.chars().count();
                let pos = usize::from(pos) % (chars + 1);
                let end = (pos + gone).min(chars);
                let bytes = byte_of_char(&plain, pos)..byte_of_char(&plain, end);
                let mut taken = String::new();
                rope.remove(pos, end - pos, &mut taken);
                rope.insert(pos, &text);
                prop_assert_eq!(&taken, &plain[bytes.clone()]);
                plain.replace_range(bytes, &text);
                prop_assert_eq!(rope.total(), &Extent::of(&plain));
                prop_assert_eq!(rope.pieces(0..usize::MAX - 1).collect::<String>(), plain.clone());
                prop_assert_eq!(rope.extent_to(pos), Extent::of(&plain[..byte_of_char(&plain, pos)]));
            }
        }
    }
}
