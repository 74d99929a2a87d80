//! [`View`]: reads the marks of a text, in a document or in a transaction.

use std::ops::Range;

use super::format::{END, NODE};
use crate::api::doc::Doc;
use crate::api::edit::TextMut;
use crate::api::read::spans::{Attributes, Spans};
use crate::state::marks::{Index, Mark, Placed, Rank};
use crate::text::{Text, byte_of_char};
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

    /// The characters in a range, with the attributes that describe the structure.
    pub(super) fn structure(self, range: Range<usize>) -> Spans<'a> {
        Spans::matching(self.text, self.index, range, &|mark| mark.key.starts_with('$') && mark.key != END)
    }

    /// The characters in a range, with their formatting and inline nodes.
    fn content(self, range: Range<usize>) -> Spans<'a> {
        Spans::matching(self.text, self.index, range, &|mark| {
            !mark.key.starts_with('$') || mark.key.starts_with(NODE)
        })
    }

    /// All marks, also those on deleted characters alone.
    pub(super) fn all_marks(self) -> impl Iterator<Item = &'a Mark> {
        self.index.into_iter().flat_map(Index::iter).map(|(_, mark)| &**mark)
    }

    /// The marks that touch a range, also those on deleted characters alone.
    pub(super) fn marks(self, from: Rank, to: Rank) -> impl Iterator<Item = Placed<'a>> {
        self.index.into_iter().flat_map(move |index| index.touching(from, to, self.text))
    }

    /// Calls a function for each part of these numbered ranges that has uniform formatting. Ranges with only a marker
    /// between them share one search for marks.
    pub(super) fn visit(
        self,
        ranges: &[(usize, Range<usize>)],
        mut visit: impl FnMut(usize, Range<usize>, &str, &Attributes<'a>),
    ) {
        for mut run in ranges.chunk_by(|(_, a), (_, b)| (a.end..=a.end + 1).contains(&b.start)) {
            let whole = run[0].1.start..run[run.len() - 1].1.end;
            let text = self.text.slice(whole.clone());
            let (mut rest, mut pos) = (text.as_str(), whole.start);
            for span in self.content(whole) {
                let Range { start, end } = span.range();
                for (number, range) in run.iter().take_while(|(_, range)| range.start < end) {
                    let part = range.start.max(start)..range.end.min(end);
                    if part.is_empty() {
                        continue;
                    }
                    rest = &rest[byte_of_char(rest, part.start - pos)..];
                    let (own, later) = rest.split_at(byte_of_char(rest, part.len()));
                    (rest, pos) = (later, part.end);
                    visit(*number, part, own, span.attributes());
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
