//! [`Pieces`]: a text cut at its markers, its slots and the remains of its deleted blocks, in the order of the text.

use std::ops::Range;
use std::sync::Arc;

use smol_str::SmolStr;

use super::format::{
    AT, BLOCK, Description, INTO, MARKER, NODE, PARENTS, SLOT, SLOT_CHAR, WAS, parse_parents, split_field_key,
};
use crate::api::doc::Doc;
use crate::api::edit::TextMut;
use crate::read::spans::{Attributes, Spans};
use crate::state::marks::{Index, Placed, Rank};
use crate::text::Text;
use crate::value::Scalar;

/// A text with its marks.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub(super) text: &'a Text,
    index: Option<&'a Index>,
}

impl<'a> View<'a> {
    pub(super) fn of(doc: &'a Doc, pointer: &str) -> Option<Self> {
        doc.state().rich_text(pointer).map(|(text, index)| View { text, index })
    }

    pub(super) fn editing(text: &'a TextMut<'_>) -> Self {
        View { text, index: text.marks() }
    }

    pub(super) fn spans(self, range: Range<usize>) -> Spans<'a> {
        Spans::new(self.text, self.index, range)
    }

    /// The marks that touch a range, also those on deleted characters alone.
    pub(super) fn marks(self, from: Rank, to: Rank) -> impl Iterator<Item = Placed<'a>> {
        self.index.into_iter().flat_map(move |index| index.touching(from, to, self.text))
    }

    /// Calls a function for each part of these numbered ranges that has uniform attributes. Ranges with only a marker
    /// between them share one search for marks.
    pub(super) fn visit(
        self,
        ranges: &[(usize, Range<usize>)],
        mut visit: impl FnMut(usize, Range<usize>, &Attributes<'a>),
    ) {
        for mut run in ranges.chunk_by(|(_, a), (_, b)| (a.end..=a.end + 1).contains(&b.start)) {
            for span in self.spans(run[0].1.start..run[run.len() - 1].1.end) {
                let Range { start, end } = span.range();
                for (number, range) in run.iter().take_while(|(_, range)| range.start < end) {
                    let part = range.start.max(start)..range.end.min(end);
                    if !part.is_empty() {
                        visit(*number, part, span.attributes());
                    }
                }
                run = &run[run.iter().take_while(|(_, range)| range.end <= end).count()..];
            }
        }
    }
}

pub(super) fn string_of<'a>(attributes: &Attributes<'a>, key: &str) -> Option<&'a str> {
    match attributes.get(key) {
        Some(Scalar::Str(value)) => Some(value),
        _ => None,
    }
}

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
}

impl Head {
    fn new(kind: Kind, attributes: &Attributes<'_>) -> Head {
        let structural = attributes.iter().filter_map(|(key, value)| match value {
            Scalar::Str(value) if key.starts_with('$') && key != NODE => Some((key.into(), value.clone())),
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
        Head { kind, attributes, description, into }
    }

    /// Text that is shown with the piece before it.
    fn stray(at: Option<&str>) -> Head {
        let attributes = at.map(|at| (AT.into(), at.to_owned())).into_iter().collect();
        Head { kind: Kind::Stray, attributes, description: Description::default(), into: SmolStr::default() }
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.attributes.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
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
    pub(super) has_same_heads: bool,
    /// Whether a piece has got its first character or lost its last.
    pub(super) has_other_blanks: bool,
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
    pub(super) fn read(&mut self, view: Option<View<'_>>, head: usize, tail: usize) -> Reread {
        let (old_len, old_len16) = self.all.last().map_or((0, 0), |last| (last.range.end, last.range16.end));
        let (len, len16) = view.map_or((0, 0), |view| (view.text.len(), view.text.len_utf16()));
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

        let read = view.map_or_else(Vec::new, |view| Self::scan(view, from..to));
        for Piece { range, range16, .. } in &mut self.all[last..] {
            *range = range.start + len - old_len..range.end + len - old_len;
            *range16 = (range16.start + len16).saturating_sub(old_len16)
                ..(range16.end + len16).saturating_sub(old_len16);
        }
        let pairs = || self.all[first..last].iter().zip(&read);
        let is_same =
            |(a, b): (&Piece, &Piece)| a.head.kind == b.head.kind && a.head.attributes == b.head.attributes;
        let reread = Reread {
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
    for span in view.spans(range) {
        let attributes = span.attributes();
        let was = string_of(attributes, WAS);
        let has_markers = attributes.get(NODE).is_none() || attributes.get(BLOCK).is_some();
        let has_slots = string_of(attributes, SLOT).is_some();
        let mut needs_look = true;
        for (pos, character) in span.range().zip(span.chunks().flat_map(str::chars)) {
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
