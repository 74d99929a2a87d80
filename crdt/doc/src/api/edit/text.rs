//! [`TextMut`]: inserts and deletes text in a transaction.

use std::ops::{Deref, Range};

use crdt_core::{Dot, Span};

use super::{Edit, Spot};
use crate::changes::undo::inverse::Inverse;
use crate::graph::EventGraph;
use crate::matching::text::diff_text;
use crate::state::gc::can_reference;
use crate::state::list::PLACEHOLDER;
use crate::state::marks::{Insertion, Style};
use crate::state::nodes::NodeIdx;
use crate::state::path::Path;
use crate::text::{Text, TextPatch};

// A text stores a long list compactly only if it recognizes the placeholders.
const _: () = assert!(matches!(PLACEHOLDER.as_bytes(), [crate::text::PLACEHOLDER]));

/// A text under edit. Positions count characters (Unicode scalar values).
///
/// | A | B, concurrently | both |
/// |---|---|---|
/// | insert at a place | insert at that place | both are there, each in one piece, even if typed backwards |
/// | delete a range | insert within it | what B inserted stays |
/// | delete characters | delete the same | they are deleted once |
/// | delete, or [clear](Self::clear) | insert at its edge | what B inserted stays |
///
/// It can be read like a [`Text`], and shows the edits made so far: [`slice`](Text::slice), [`lines`](Text::lines),
/// [`utf16_to_char`](Text::utf16_to_char) and all its other methods work here, too.
///
/// [`mark`](Self::mark) says how marks merge. `O(log n)` for each edit, less when typing continues at the same place.
/// Source: FugueMax of Weidner, Kleppmann, "The Art of the Fugue", 2023; see [`text`](crate::text).
///
/// ```
/// # use crdt::{Doc, ReplicaId, Replicated};
/// # let mut alice = Doc::new(ReplicaId::from_u128(1));
/// # let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(0, |tx| {
///     let mut note = tx.text("note");
///     note.insert(0, "hello wrld");
///     note.replace(6..10, "world");
///     assert_eq!((note.len(), note.slice(6..11)), (11, "world".into()));
/// });
/// bob.apply(&alice.delta_since(bob.version()))?;
/// alice.transact(0, |tx| tx.text("note").insert(11, "!"));
/// bob.transact(0, |tx| tx.text("note").delete(0..6)); // concurrently
/// alice.apply(&bob.delta_since(alice.version()))?;
/// assert_eq!(alice.text("note").unwrap().to_string(), "world!");
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Debug)]
pub struct TextMut<'a> {
    pub(super) edit: Edit<'a>,
    pub(super) node: NodeIdx,
}

impl Deref for TextMut<'_> {
    type Target = Text;

    #[inline]
    fn deref(&self) -> &Text {
        self.edit.state.nodes().text(self.node)
    }
}

impl TextMut<'_> {
    pub(super) fn path(&self) -> Path {
        self.edit.state.nodes().path(self.node)
    }

    /// Inserts before the character at `pos`; past the end, appends. The inserted text has the attributes of the
    /// marks around it, and of those that grow at this place. It does not inherit the formatting of deleted
    /// text, except from a mark with [`Expand::Both`](crate::Expand::Both) of which exactly the range was
    /// deleted.
    #[inline]
    pub fn insert(&mut self, pos: usize, s: &str) {
        if s.is_empty() {
            return;
        }
        let pos = pos.min(self.len());
        match self.marks() {
            Some(index) => self.insert_at(pos, s, index.insertion(pos, self, |dot| self.can_reference(dot))),
            None => self.insert_plain(pos, s),
        }
    }

    /// Inserts at a place that was chosen for the marks that it has.
    fn insert_at(&mut self, pos: usize, s: &str, Insertion { behind, style }: Insertion) {
        match behind {
            Some(deleted) => drop(self.insert_behind(deleted, s)),
            None => self.insert_plain(pos, s),
        }
        if let Some(style) = style {
            self.set_style(pos..pos + s.chars().count(), &style);
        }
    }

    /// Inserts right behind the visible character before `pos`.
    #[inline]
    pub(super) fn insert_plain(&mut self, pos: usize, s: &str) {
        let first = self.insert_unrecorded(pos, s);
        self.note_insertion(pos, first, s);
    }

    /// Returns the id of the first new character.
    #[inline]
    fn insert_unrecorded(&mut self, pos: usize, s: &str) -> Dot {
        let len = s.chars().count();
        let (first, text) = self.edit.state.write_text(self.node, len as u64);
        text.insert(first.replica, first.seq, pos, s, len);
        first
    }

    /// Whether an edit may refer to a character: it is in this text, and is not an expired tombstone.
    pub(crate) fn can_reference(&self, dot: Dot) -> bool {
        can_reference(self.edit.state.lazy_removals(), self, dot)
    }

    pub(crate) fn graph(&self) -> &EventGraph {
        self.edit.state.graph()
    }

    /// Inserts right behind a character, deleted or not; returns the position.
    pub(super) fn insert_behind(&mut self, left: Dot, s: &str) -> usize {
        let (first, text) = self.edit.state.write_text(self.node, s.chars().count() as u64);
        let pos = text.insert_after(first.replica, first.seq, left, s);
        self.note_insertion(pos, first, s);
        pos
    }

    /// Inserts where a deleted character was, and gives ranges of `s` their styles.
    pub(crate) fn insert_again(
        &mut self,
        (deleted, left): (Dot, Option<Dot>),
        s: &str,
        styles: &[(Range<usize>, Style)],
    ) {
        let pos = match self.anchor(deleted, left) {
            Some(anchor) => self.insert_behind(anchor, s),
            None => {
                self.insert(0, s);
                0
            }
        };
        for (range, style) in styles {
            self.restore_style(pos + range.start..pos + range.end, style);
        }
    }

    /// The character after which deleted content is restored; `None` for the start of the text. Normally this
    /// is its own tombstone. If that has expired or the text was recreated, it is the former left neighbour,
    /// or else the nearest visible character.
    fn anchor(&self, deleted: Dot, left: Option<Dot>) -> Option<Dot> {
        [Some(deleted), left].into_iter().flatten().find(|dot| self.can_reference(*dot)).or_else(|| {
            let place_of = |dot| self.place_of(dot);
            let left = left?;
            let near = place_of(deleted).or_else(|| place_of(left));
            let (pos, is_visible) = near.or_else(|| place_of(self.typed_before(left)?))?;
            self.dot_at((pos + usize::from(is_visible)).checked_sub(1)?)
        })
    }

    #[inline]
    fn note_insertion(&mut self, pos: usize, first: Dot, s: &str) {
        let Some(recorder) = &mut self.edit.recorder else { return };
        let state = &*self.edit.state;
        let len = s.chars().count() as u64;
        if recorder.wants_patches() {
            let pos = state.nodes().text(self.node).extent_to(pos);
            recorder.text(self.node, TextPatch::Insert { pos, text: s.to_owned() });
            if state.has_marks_at(self.node) {
                let span = Span { replica: first.replica, after: first.seq - 1, to: first.seq + len - 1 };
                recorder.inserted(self.node, [span]);
            }
        }
        if let Some(inverses) = recorder.inverses() {
            inverses.note(Inverse::Delete { path: state.nodes().path(self.node), first, len });
        }
    }

    /// Deletes the characters in `range` that exist.
    pub fn delete(&mut self, range: Range<usize>) {
        let range = range.start..range.end.min(self.len());
        if range.is_empty() {
            return;
        }
        self.note_deletion(range.clone());
        self.delete_unrecorded(range);
    }

    /// Records the patch and the inverse of a deletion that is about to be made.
    #[inline]
    fn note_deletion(&mut self, range: Range<usize>) {
        if let Some(recorder) = self.edit.recorder.take() {
            if recorder.wants_patches() {
                recorder.text(self.node, self.deletion(range.clone()));
            }
            if let Some(inverses) = recorder.inverses() {
                inverses.note_deletion(self, self.marks(), &self.path(), range);
            }
            self.edit.recorder = Some(recorder);
        }
    }

    /// Deletes the characters in `range` and inserts `s` there. The new text has the attributes of the first
    /// character that it replaces. An attribute that does not grow at its end, such as a link, is kept only if
    /// the last replaced character has it too.
    ///
    /// A range of [cursors](crate::Cursor) around the replaced characters surrounds the new text afterwards.
    /// If a single character is replaced by a text that starts with it, the character stays and the rest is
    /// inserted after it.
    pub fn replace(&mut self, range: Range<usize>, s: &str) {
        let range = range.start..range.end.min(self.len());
        if range.is_empty() || s.is_empty() {
            self.delete(range.clone());
            return self.insert(range.start, s);
        }
        let style = self.marks().map(|index| index.style_of_replacement(range.clone(), self));
        let inserted = self.replace_characters(range, s);
        if let Some(style) = style.filter(|_| !inserted.is_empty()) {
            self.set_style(inserted, &style);
        }
    }

    /// Replaces a non-empty range by a non-empty text, and returns the range of the new characters. They go
    /// behind the first replaced character, so that they are within the marks and cursors around the range.
    pub(super) fn replace_characters(&mut self, range: Range<usize>, s: &str) -> Range<usize> {
        let Range { start, end } = range;
        let new_end = start + s.chars().count();
        if range.len() > 1 {
            // Cursors would mistake an insertion that follows the deletion for an undo, if it starts with the
            // same characters. The patches and inverses still have the deletion first.
            self.note_deletion(range);
            let first = self.insert_unrecorded(start + 1, s);
            self.delete_unrecorded(start..start + 1);
            self.delete_unrecorded(new_end..new_end + (end - start - 1));
            self.note_insertion(start, first, s);
        } else if let Some(rest) = self.char_at(start).and_then(|old| s.strip_prefix(old)) {
            if !rest.is_empty() {
                self.insert_plain(end, rest);
            }
            return end..new_end;
        } else if let Some(old) = self.dot_at(start) {
            // No tombstone follows the new text, so cursors recognize this case by the order of its events.
            self.delete(range);
            self.insert_behind(old, s);
        }
        start..new_end
    }

    /// Changes the text to `new` by inserting and deleting only where the two differ. The characters that stay
    /// keep their marks and cursors, and concurrent edits among them merge as usual. An equal string writes
    /// nothing. A long passage that has little in common with the old one replaces it as a whole.
    ///
    /// The call reads the whole text. If an editor tells you what has changed, [`replace`](Self::replace) is
    /// faster and exact.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.text("note").set("Bring a tent."));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    /// alice.transact(1, |tx| tx.text("note").set("Please bring a tent!"));
    /// bob.transact(1, |tx| tx.text("note").set("Bring a large tent."));
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.get("/note"), Some("Please bring a large tent!".into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn set(&mut self, new: &str) {
        for (range, inserted) in diff_text(&self.to_string(), new) {
            self.replace(range, &inserted);
        }
    }

    /// Deletes everything.
    pub fn clear(&mut self) {
        self.delete(0..self.len());
    }

    /// Inserts a list placeholder, and returns its id.
    pub(super) fn put_placeholder(&mut self, spot: Spot) -> Dot {
        let (pos, left) = match spot {
            Spot::Again { slot, left } => (0, self.anchor(slot, left)),
            Spot::At(pos) => (pos, None),
        };
        let (id, order) = self.edit.state.write_text(self.node, 1);
        match left {
            Some(left) => drop(order.insert_after(id.replica, id.seq, left, PLACEHOLDER)),
            None => order.insert(id.replica, id.seq, pos.min(order.len()), PLACEHOLDER, 1),
        }
        id
    }

    /// Inserts list placeholders with consecutive ids before the one at `pos`.
    pub(super) fn put_placeholders(&mut self, pos: usize, count: usize) {
        let (first, order) = self.edit.state.write_text(self.node, count as u64);
        order.insert(first.replica, first.seq, pos.min(order.len()), &PLACEHOLDER.repeat(count), count);
    }

    pub(super) fn delete_unrecorded(&mut self, range: Range<usize>) {
        if !range.is_empty() {
            let (first, text) = self.edit.state.write_text(self.node, range.len() as u64);
            text.delete(first.replica, first.seq, range.start, range.len());
        }
    }
}
