//! [`Shown`]: the text that a user sees, which lags behind that of the document.
//!
//! Each shown character has the id that it has in the document, so the two texts can be related whatever has happened
//! in between. A *position* counts characters of the shown text, and an *index* those of the document's.
//!
//! Ids are of no use between two plain strings, or after another text has taken the place of the first. A diff stands in for them then.

use std::iter::repeat_n;
use std::ops::Range;

use crdt::Dot;
use crdt::doc::{TextMut, diff_text, is_derived_id};
use crdt::text::{self, Side, Text};

use super::ids::Ids;
use super::place::Stored;
use super::{Selection, TextChange, Unit};

/// A replacement of a range of characters. In a list of them, each range counts in the text that the earlier ones have left.
pub(super) struct Splice {
    pub(super) range: Range<usize>,
    pub(super) text: String,
}

impl Splice {
    pub(super) fn is_empty(&self) -> bool {
        self.range.is_empty() && self.text.is_empty()
    }
}

/// On which side of the caret a text appears that is inserted right there.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AtCaret {
    /// The user goes on typing after what their own undo has restored.
    Before,
    /// What others type must not push the caret away.
    After,
}

/// Which characters of the document the shown ones are.
#[derive(Clone, Default)]
pub(super) struct Identity {
    ids: Ids,
    /// A cursor in the text that the ids belong to. No other text has a position for it.
    witness: Option<text::Cursor>,
}

impl Identity {
    fn of(text: &Text) -> Self {
        Identity { ids: text.dots().map(Some).collect(), witness: witness_of(text) }
    }

    /// The first edit of a plain string copies it into a text, with the events of a derived author in the order of its
    /// characters. Returns those ids if `string` is what was copied.
    fn of_converted(text: &Text, string: &str) -> Option<Self> {
        let author = text.dots().map(|dot| dot.replica).find(|author| is_derived_id(*author))?;
        let original = Vec::from_iter(string.chars());
        let character_of = |dot: Dot| original.get(usize::try_from(dot.seq - 1).ok()?).copied();
        let mut copied = text.dots().zip(text.chars()).filter(|(dot, _)| dot.replica == author);
        if !copied.all(|(dot, character)| character_of(dot) == Some(character)) {
            return None;
        }
        let ids = (1..=original.len() as u64).map(|seq| Some(Dot::new(author, seq))).collect();
        Some(Identity { ids, witness: witness_of(text) })
    }

    /// The characters of `shown` that a diff finds in the text get its ids.
    pub(super) fn by_diff(text: &Text, shown: &str) -> Self {
        let mut identity = Identity::of(text);
        for Splice { range, text: only_shown } in diff(&text.to_string(), shown) {
            identity.ids = identity.ids.spliced(range, &repeat_n(None, only_shown.chars().count()).collect());
        }
        identity
    }

    fn belongs_to(&self, text: &Text) -> bool {
        self.witness.is_some_and(|witness| text.position(&witness).is_some())
    }

    /// The index after the last character before a position that the text still has.
    fn index_in(&self, text: &Text, position: usize) -> usize {
        let previous = self.ids.within(0..position).rev().find_map(|id| text.position_of(id?));
        previous.map_or(0, |index| index + 1)
    }

    /// Makes a splice of the shown text in the document's. It deletes only characters that are shown.
    fn write(&mut self, text: &mut TextMut<'_>, splice: &Splice) {
        // What others have inserted into the range divides it.
        let mut deleted: Vec<Range<usize>> = Vec::new();
        for index in self.ids.within(splice.range.clone()).filter_map(|id| text.position_of(id?)) {
            match deleted.last_mut() {
                Some(last) if last.end == index => last.end += 1,
                _ => deleted.push(index..index + 1),
            }
        }
        let replaced = deleted.first().cloned().unwrap_or_else(|| {
            let index = self.index_in(text, splice.range.start);
            index..index
        });
        // The last goes first, which leaves the indices of the others as they are.
        for range in deleted.into_iter().skip(1).rev() {
            text.delete(range);
        }
        text.replace(replaced.clone(), &splice.text);

        let inserted = replaced.start..replaced.start + splice.text.chars().count();
        self.ids =
            self.ids.spliced(splice.range.clone(), &inserted.map(|index| text.dot_at(index)).collect());
        self.witness = witness_of(text).or(self.witness);
    }
}

fn witness_of(text: &Text) -> Option<text::Cursor> {
    (!text.is_empty()).then(|| text.cursor(0, Side::Before))
}

#[derive(Default)]
pub(super) struct Shown {
    text: String,
    identity: Identity,
    /// It counts characters, whatever the field's unit is.
    selection: Selection,
    /// The number of characters in the text.
    len: usize,
}

impl Shown {
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn selection(&self) -> Selection {
        self.selection
    }

    pub(super) fn select(&mut self, selection: Selection) {
        self.selection = selection;
    }

    /// In such a text all units agree, so a key need not count the characters before it.
    fn is_ascii(&self) -> bool {
        self.len == self.text.len()
    }

    fn byte_offset(&self, position: usize) -> usize {
        let unit = if self.is_ascii() { Unit::Utf8 } else { Unit::Chars };
        unit.byte_offset(&self.text, position).unwrap_or(self.text.len())
    }

    pub(super) fn to_chars(&self, position: usize, unit: Unit) -> Option<usize> {
        if self.is_ascii() || unit == Unit::Chars {
            return (position <= self.len).then_some(position);
        }
        Some(self.text[..unit.byte_offset(&self.text, position)?].chars().count())
    }

    pub(super) fn to_unit(&self, position: usize, unit: Unit) -> usize {
        if self.is_ascii() || unit == Unit::Chars {
            return position;
        }
        unit.len_of(&self.text[..self.byte_offset(position)])
    }

    /// The index in the document's text of a position.
    pub(super) fn index_in(&self, text: &Text, position: usize) -> usize {
        self.identity_in(text).index_in(text, position)
    }

    /// The position of an index: after the last character before it that is shown.
    pub(super) fn position_of(&self, text: &Text, index: usize) -> usize {
        let ids = self.identity_in(text).ids;
        let previous = (0..index).rev().find_map(|index| ids.position_of(text.dot_at(index)?));
        previous.map_or(0, |position| position + 1)
    }

    /// Makes the user's edits in the document. The result is for [`keep`](Self::keep).
    pub(super) fn write(&self, text: &mut TextMut<'_>, splices: &[Splice]) -> Identity {
        let mut identity = self.identity_in(text);
        for splice in splices {
            identity.write(text, splice);
        }
        identity
    }

    /// The text that the user's edits lead to.
    pub(super) fn after(&self, splices: &[Splice]) -> String {
        let mut edited = Shown { text: self.text.clone(), len: self.len, ..Shown::default() };
        for splice in splices {
            edited.apply(splice);
        }
        edited.text
    }

    /// Shows the user's edits, once the document has accepted them.
    pub(super) fn keep(&mut self, splices: &[Splice], identity: Identity) {
        for splice in splices {
            let caret = splice.range.start + self.apply(splice);
            self.selection = Selection { anchor: caret, head: caret };
        }
        self.identity = identity;
    }

    /// Makes the shown text that of the document, and returns the changes.
    pub(super) fn catch_up(&mut self, stored: Stored<'_>, unit: Unit, at_caret: AtCaret) -> Vec<TextChange> {
        let (splices, identity) = match stored {
            Stored::Text(text) => (self.splices_to(text), Identity::of(text)),
            Stored::Plain(string) => (diff(&self.text, string), Identity::default()),
        };
        let mut changes = Vec::new();
        for splice in splices {
            let range = self.to_unit(splice.range.start, unit)..self.to_unit(splice.range.end, unit);
            let inserted = self.apply(&splice);
            self.selection = moved(self.selection, &splice.range, inserted, at_caret);
            changes.push(TextChange { range, text: splice.text });
        }
        self.identity = identity;
        changes
    }

    /// Changes the string, and returns how many characters that has inserted.
    fn apply(&mut self, splice: &Splice) -> usize {
        let bytes = self.byte_offset(splice.range.start)..self.byte_offset(splice.range.end);
        let inserted = splice.text.chars().count();
        self.text.replace_range(bytes, &splice.text);
        self.len = self.len - splice.range.len() + inserted;
        inserted
    }

    /// The splices that lead from the shown text to that of the document. The characters that both have are in the same
    /// order in each, so one pass finds them.
    fn splices_to(&self, text: &Text) -> Vec<Splice> {
        let ids = self.identity_in(text).ids;
        let mut stored = text.dots().zip(text.chars()).peekable();
        let mut splices = Vec::new();
        let mut next = Splice { range: 0..0, text: String::new() };
        let mut passed = 0;
        for id in ids.within(0..ids.len()) {
            let is_next = stored.peek().is_some_and(|(dot, _)| Some(*dot) == id);
            if !is_next && id.and_then(|id| text.position_of(id)).is_none() {
                next.range.end += 1;
                continue;
            }
            // Whatever comes before this character in the document is new.
            for (dot, character) in stored.by_ref() {
                passed += 1;
                if Some(dot) == id {
                    break;
                }
                next.text.push(character);
            }
            let ended = std::mem::replace(&mut next, Splice { range: passed..passed, text: String::new() });
            if !ended.is_empty() {
                splices.push(ended);
            }
        }
        next.text.extend(stored.map(|(_, character)| character));
        if !next.is_empty() {
            splices.push(next);
        }
        splices
    }

    /// The ids of the shown characters in a text.
    fn identity_in(&self, text: &Text) -> Identity {
        if self.identity.belongs_to(text) {
            return self.identity.clone();
        }
        if let Some(identity) = Identity::of_converted(text, &self.text) {
            return identity;
        }
        // The text has replaced the one that is shown.
        Identity::by_diff(text, &self.text)
    }
}

fn diff(old: &str, new: &str) -> Vec<Splice> {
    diff_text(old, new).into_iter().map(|(range, text)| Splice { range, text }).collect()
}

/// The edits that turn the string of a text box into another. They end before the caret, if that is possible.
pub(super) fn typed_splices(old: &str, new: &str, caret_byte: usize) -> Vec<Splice> {
    let (old, new) = match old.strip_suffix(&new[caret_byte..]) {
        Some(before) => (before, &new[..caret_byte]),
        None => (old, new),
    };
    diff(old, new)
}

/// Where a selection is after a range was replaced by this many characters.
fn moved(selection: Selection, range: &Range<usize>, inserted: usize, at_caret: AtCaret) -> Selection {
    let shift = |position: usize, other_end: usize| {
        // An insertion at the start of a selection stays outside of it.
        let is_caret_pushed = position == other_end && at_caret == AtCaret::Before;
        let is_pushed = position > range.start || position < other_end || is_caret_pushed;
        if position >= range.end && is_pushed {
            position - range.len() + inserted
        } else {
            position.min(range.start)
        }
    };
    Selection {
        anchor: shift(selection.anchor, selection.head),
        head: shift(selection.head, selection.anchor),
    }
}
