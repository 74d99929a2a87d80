//! [`Pieces`]: a text cut at its markers, its slots and the remains of its deleted blocks, in the order of the text.

use std::ops::Range;
use std::sync::Arc;

use smol_str::SmolStr;

use super::description::{Description, parse_parents};
use super::format::{AT, BLOCK, INTO, MARKER, NODE, PARENTS, SLOT, SLOT_CHAR, WAS, split_field_key};
use super::view::{View, string_of};
use crate::api::read::spans::Attributes;
use crate::text::byte_of_char;
use crate::value::Scalar;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// A marker and the text after it.
    Marked,
    /// Text of a block whose marker was deleted.
    Remains,
    /// Text at the start, or after a slot. It continues the piece before it.
    Stray,
    Slot,
}

/// What the first character of a piece says about the structure.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) kind: Kind,
    /// The attributes of the structure, as they are stored.
    attributes: Vec<(SmolStr, String)>,
    /// The block with its changed fields.
    pub(super) description: Description,
    /// The family of the block to which it was joined, or empty.
    pub(super) into: SmolStr,
    /// Whether a changed field of a container covers it.
    pub(super) holds_fields: bool,
}

impl Head {
    fn new(kind: Kind, attributes: &Attributes<'_>) -> Head {
        let structural = attributes.iter().filter_map(|(key, value)| match value {
            Scalar::Str(value) if !key.starts_with(NODE) => Some((key.into(), value.clone())),
            _ => None,
        });
        let source = string_of(attributes, if kind == Kind::Marked { BLOCK } else { WAS });
        let mut description =
            source.filter(|_| kind != Kind::Slot).map(Description::parse).unwrap_or_default();
        let attributes: Vec<(SmolStr, String)> = structural.collect();
        let into = SmolStr::from(description.leaf.text(INTO));
        if !into.is_empty() {
            Arc::make_mut(&mut description.leaf).set(INTO, None);
        }
        // A description without ids is later than the changed fields, which its writer did not know.
        for (key, value) in attributes.iter().filter(|_| kind == Kind::Marked && description.has_ids) {
            match split_field_key(key) {
                Some(("", PARENTS)) => description.parents = parse_parents(serde_json::from_str(value).ok()),
                Some(("", field)) => {
                    Arc::make_mut(&mut description.leaf).set(field, serde_json::from_str(value).ok())
                }
                _ => {}
            }
        }
        let head = Head { kind, attributes, description, into, holds_fields: false };
        let holds_fields = head.fields().any(|(id, ..)| !id.is_empty());
        Head { holds_fields, ..head }
    }

    /// Text that is shown with the piece before it.
    fn stray(at: Option<&str>) -> Head {
        let attributes = at.map(|at| (AT.into(), at.to_owned())).into_iter().collect();
        Head {
            kind: Kind::Stray,
            attributes,
            description: Description::default(),
            into: SmolStr::default(),
            holds_fields: false,
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.attributes.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    /// Whether a mark overrides a field of its block.
    pub(super) fn has_changed(&self, name: &str) -> bool {
        self.fields().any(|(id, field, _)| id.is_empty() && field == name)
    }

    /// The changed fields that cover this piece, each as the id of a container or none, the field, and its JSON.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.attributes
            .iter()
            .filter_map(|(key, json)| split_field_key(key).map(|(id, field)| (id, field, &**json)))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Piece {
    /// Its characters, and the same in UTF-16 code units.
    pub(super) range: Range<usize>,
    pub(super) range16: Range<usize>,
    pub(super) head: Arc<Head>,
}

impl Piece {
    fn marker_len(&self) -> usize {
        usize::from(self.head.kind == Kind::Marked)
    }

    /// Its characters without the marker.
    pub(super) fn content(&self) -> Range<usize> {
        self.range.start + self.marker_len()..self.range.end
    }

    pub(super) fn content16(&self) -> Range<usize> {
        self.range16.start + self.marker_len()..self.range16.end
    }
}

/// What reading again has changed.
pub(super) struct Reread {
    /// The pieces that were read.
    pub(super) pieces: Range<usize>,
    /// How many they have replaced.
    removed: usize,
    /// Whether any of the old or new ones holds a changed field of a container.
    pub(super) has_fields: bool,
    pub(super) has_same_heads: bool,
    /// Whether a piece has got its first character or lost its last.
    pub(super) has_other_blanks: bool,
}

impl Reread {
    /// The number that a piece has now. One that was replaced gets a number that no piece has.
    pub(super) fn renumber(&self, piece: usize) -> usize {
        match piece.checked_sub(self.pieces.start) {
            None => piece,
            Some(offset) if offset < self.removed => usize::MAX,
            Some(offset) => self.pieces.end + (offset - self.removed),
        }
    }
}

#[derive(Clone, Default, Debug)]
pub(super) struct Pieces {
    all: Vec<Piece>,
}

impl Pieces {
    pub(super) fn all(&self) -> &[Piece] {
        &self.all
    }

    /// The length of the text that was read.
    pub(super) fn text_len(&self) -> usize {
        self.all.last().map_or(0, |piece| piece.range.end)
    }

    /// Reads a text again, of which `head` characters at the start and `tail` at the end have not changed.
    pub(super) fn read(&mut self, view: View<'_>, head: usize, tail: usize) -> Reread {
        let (old_len, old_len16) = self.all.last().map_or((0, 0), |last| (last.range.end, last.range16.end));
        let (len, len16) = (view.text.len(), view.text.len_utf16());
        let head = head.min(len).min(old_len);
        let tail = tail.min(len.min(old_len) - head);
        // The range to read starts and ends at markers that have not changed.
        let is_marked = |piece: &Piece| piece.head.kind == Kind::Marked;
        let before = self.all.partition_point(|piece| piece.range.start < head);
        let first = self.all[..before].iter().rposition(is_marked).unwrap_or(0);
        let after = self.all.partition_point(|piece| piece.range.start < old_len - tail).max(first);
        let last = self.all[after..].iter().position(is_marked).map_or(self.all.len(), |found| after + found);
        let from = self.all.get(first).map_or(0, |piece| piece.range.start);
        let to = self.all.get(last).map_or(len, |piece| piece.range.start + len - old_len);

        let mut read = Self::scan(view, from..to);
        for Piece { range, range16, .. } in &mut self.all[last..] {
            *range = range.start + len - old_len..range.end + len - old_len;
            *range16 = (range16.start + len16).saturating_sub(old_len16)
                ..(range16.end + len16).saturating_sub(old_len16);
        }
        let is_same =
            |(a, b): (&Piece, &Piece)| a.head.kind == b.head.kind && a.head.attributes == b.head.attributes;
        // The block before a new one has been read only to find its end. It may be the last cell of a large table.
        let is_untouched =
            |&(a, b): &(&Piece, &Piece)| a.range.end <= head && a.range == b.range && is_same((a, b));
        let untouched = self.all[first..last].iter().zip(&read).take_while(is_untouched).count();
        read.drain(..untouched);
        let first = first + untouched;

        let pairs = || self.all[first..last].iter().zip(&read);
        let reread = Reread {
            removed: last - first,
            has_fields: self.all[first..last].iter().chain(&read).any(|piece| piece.head.holds_fields),
            pieces: first..first + read.len(),
            has_same_heads: last - first == read.len() && pairs().all(is_same),
            has_other_blanks: pairs().any(|(a, b)| a.content().is_empty() != b.content().is_empty()),
        };
        self.all.splice(first..last, read);
        reread
    }

    fn scan(view: View<'_>, range: Range<usize>) -> Vec<Piece> {
        let heads = heads(view, range.clone());
        let ends: Vec<usize> = heads.iter().skip(1).map(|(start, _)| *start).chain([range.end]).collect();
        let is_narrow = view.text.len() == view.text.len_utf16();
        let utf16 = |pos| if is_narrow { pos } else { view.text.char_to_utf16(pos) };
        let piece = |((start, head), end)| Piece {
            range: start..end,
            range16: utf16(start)..utf16(end),
            head: Arc::new(head),
        };
        heads.into_iter().zip(ends).map(piece).collect()
    }
}

/// Where pieces start in a range that starts with a marker, or with the text.
fn heads(view: View<'_>, range: Range<usize>) -> Vec<(usize, Head)> {
    let mut heads: Vec<(usize, Head)> = Vec::new();
    // The attributes of the latest character that is not a slot, and of the start of its piece.
    let (mut previous_was, mut at) = (None, None);
    let text = view.text.slice(range.clone());
    let mut rest = text.as_str();
    for span in view.structure(range) {
        let (own, later) = rest.split_at(byte_of_char(rest, span.range().len()));
        rest = later;
        let attributes = span.attributes();
        let was = string_of(attributes, WAS);
        let is_literal = attributes.get(NODE).is_some() && attributes.get(BLOCK).is_none();
        let has_markers = !is_literal && own.as_bytes().contains(&(MARKER as u8));
        let has_slots = string_of(attributes, SLOT).is_some();
        let mut needs_look = true;
        for (pos, character) in span.range().zip(own.chars()) {
            let kind = match character {
                MARKER if has_markers => Kind::Marked,
                SLOT_CHAR if has_slots => Kind::Slot,
                _ if !needs_look => continue,
                _ if was.is_some() && was != previous_was => Kind::Remains,
                _ => Kind::Stray,
            };
            needs_look = kind == Kind::Slot;
            if kind != Kind::Slot {
                previous_was = was;
            }
            if kind != Kind::Stray {
                heads.push((pos, Head::new(kind, attributes)));
                at = if kind == Kind::Slot { at } else { string_of(attributes, AT) };
            } else if heads.last().is_none_or(|(_, head)| head.kind == Kind::Slot) {
                heads.push((pos, Head::stray(at)));
            }
            if !has_markers && !has_slots {
                break;
            }
        }
    }
    heads
}
