//! Collaborative text.
//!
//! [`Text`] orders its characters with FugueMax (Weidner, Kleppmann, "The Art of the Fugue", 2023), which
//! minimizes interleaving: passages that two people type concurrently at the same position each stay in one
//! piece. Every inserted or deleted character is one event of the document that contains the text.
//!
//! Read a text with [`Doc::text`](crate::Doc::text), and edit it with [`TextMut`](crate::doc::TextMut).

// A text has one of three representations: a `draft` while it has one author and is not shared, a lazily
// decoded one after loading, and otherwise the full CRDT in `core`.
//
// core.rs     the CRDT: a sequence and an operation log
// sequence/   all characters in order, including tombstones
// oplog/      the operations of each replica, from which deltas are built
// fugue/      the order of concurrent insertions
// draft/      a text without character ids
// rope/       plain text in pieces, and the B-tree and metrics that all representations use
// encoding/   the history in files, and lazy loading
// gc/         garbage collection of operations and tombstones
// cursor.rs, patch.rs: stable positions, and changes as editors see them

mod core;
mod cursor;
mod draft;
mod encoding;
mod fugue;
mod gc;
mod oplog;
mod patch;
mod rope;
mod sequence;

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use smallvec::SmallVec;

use crate::clock::context::DotRanges;
use crate::clock::id::{Dot, ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::codec::compress::Compressed;
use crate::codec::{DecodeError, Reader, Writer};
use crate::graph::{LinearOrder, StoredGraph};

use self::core::Core;
pub use cursor::{Cursor, Side};
use draft::Draft;
use encoding::lazy::LazyText;
pub(crate) use oplog::op::{Op, Ops};
pub use patch::TextPatch;
pub use rope::metrics::Extent;
use rope::metrics::Unit;
use rope::view::Pieces;
use sequence::pending_edit::PendingEdit;

/// A text of a [`Doc`](crate::Doc), for reading. Positions count characters (Unicode scalar values).
///
/// [`TextMut`](crate::doc::TextMut) edits it, and says how concurrent edits merge. Finding a place costs `O(log n)`.
///
/// ```
/// use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.text("note").insert(0, "grüße 👋"));
/// let note = doc.text("note").unwrap();
/// assert_eq!((note.len(), note.len_utf8(), note.len_utf16()), (7, 12, 8));
/// assert_eq!(note.slice(6..7), "👋");
/// ```
#[derive(Clone, Default)]
pub struct Text {
    /// The full CRDT. It is built by the first edit that a draft or a lazily loaded text cannot take. At most
    /// one of these three fields is set.
    materialized: Option<Box<Materialized>>,
    /// The text as loaded from a file, until its first edit.
    stored: Option<Box<LazyText>>,
    /// The text while it has a single author and has not been edited since its characters first needed ids.
    draft: Option<Box<Draft>>,
}

/// The characters with their ids, and the pending edit.
#[derive(Clone, Default)]
struct Materialized {
    core: Core,
    pending: PendingEdit,
}

impl Materialized {
    /// The number of characters.
    fn len(&self) -> usize {
        self.pending.shown(self.core.sequence.total().chars())
    }
}

/// The contents of a text in which nothing was ever written.
static EMPTY: LazyLock<Materialized> = LazyLock::new(Materialized::default);

impl Text {
    /// A text read from a file; its history is decoded when first needed.
    pub(crate) fn stored(
        visible: String,
        history: [Compressed; 2],
        short: bool,
        order: Arc<StoredGraph>,
    ) -> Text {
        Text { stored: Some(Box::new(LazyText::new(visible, history, short, order))), ..Text::default() }
    }

    /// Whether the history of a text read from a file can be decoded.
    pub(crate) fn has_readable_history(&self) -> bool {
        self.stored.as_ref().is_none_or(|stored| stored.is_readable())
    }

    /// Whether anything was ever written here.
    pub(crate) fn is_written(&self) -> bool {
        self.stored.is_some()
            || self.draft.is_some()
            || self.core().sequence.has_runs()
            || !self.pending().is_none()
    }

    fn materialized(&self) -> &Materialized {
        self.materialized.as_ref().map_or(&*EMPTY, |materialized| materialized)
    }

    fn core(&self) -> &Core {
        match (&self.stored, &self.draft) {
            (Some(stored), _) => stored.core(),
            (_, Some(draft)) => draft.core(),
            _ => &self.materialized().core,
        }
    }

    fn pending(&self) -> &PendingEdit {
        &self.materialized().pending
    }

    /// The characters and the operation log, with the pending edit merged in.
    fn settled(&self) -> Cow<'_, Core> {
        let mut core = Cow::Borrowed(self.core());
        if !self.pending().is_none() {
            self.pending().clone().settle(core.to_mut());
        }
        core
    }

    /// The draft of `author`; a new one if nothing was written yet.
    #[inline]
    fn draft_of(&mut self, author: ReplicaId) -> Option<&mut Draft> {
        if self.draft.is_none() && self.stored.is_none() && self.materialized.is_none() {
            self.draft = Some(Box::new(Draft::new(author)));
        }
        self.draft.as_deref_mut().filter(|draft| draft.is_of(author))
    }

    #[inline]
    fn edit(&mut self) -> (&mut Core, &mut PendingEdit) {
        let Text { materialized, stored, draft } = self;
        let materialized = materialized.get_or_insert_with(|| {
            let stored = stored.take().map(|stored| stored.into_core());
            let core = stored.or_else(|| draft.take().map(|draft| draft.into_core()));
            Box::new(Materialized { core: core.unwrap_or_default(), pending: PendingEdit::None })
        });
        (&mut materialized.core, &mut materialized.pending)
    }

    /// The whole text, if it is still as read from a file.
    fn stored_text(&self) -> Option<&str> {
        self.stored.as_ref().map(|stored| stored.visible.as_str())
    }

    /// The number of characters.
    #[inline]
    pub fn len(&self) -> usize {
        match (&self.stored, &self.draft) {
            (Some(stored), _) => stored.total().chars(),
            (_, Some(draft)) => draft.len(),
            _ => self.materialized.as_ref().map_or(0, |materialized| materialized.len()),
        }
    }

    /// Whether there are none.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße\n👋"));
    /// let note = doc.text("note").unwrap();
    /// assert!(!note.is_empty());
    /// ```
    pub fn is_empty(&self) -> bool {
        self.stored_text().map_or_else(|| self.len() == 0, str::is_empty)
    }

    /// How many bytes the text has in UTF-8.
    pub fn len_utf8(&self) -> usize {
        self.char_to_utf8(self.len())
    }

    /// How many code units the text has in UTF-16.
    pub fn len_utf16(&self) -> usize {
        self.char_to_utf16(self.len())
    }

    /// How many lines the text has: its line feeds plus one.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße\n👋"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!((note.len_lines(), note.line_to_char(1)), (2, 6));
    /// ```
    pub fn len_lines(&self) -> usize {
        self.char_to_line(self.len()) + 1
    }

    /// The UTF-8 byte offset of the character at `pos`; past the end, the length. `O(log n)`.
    ///
    /// ```
    /// use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "über\n👋!"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!((note.char_to_utf8(6), note.char_to_utf16(6), note.char_to_line(6)), (10, 7, 1));
    /// assert_eq!((note.utf8_to_char(10), note.utf16_to_char(7), note.line_to_char(1)), (6, 6, 5));
    /// ```
    pub fn char_to_utf8(&self, pos: usize) -> usize {
        self.measure(pos, Unit::Utf8)
    }

    /// The UTF-16 offset of the character at `pos`; past the end, the length. `O(log n)`.
    pub fn char_to_utf16(&self, pos: usize) -> usize {
        self.measure(pos, Unit::Utf16)
    }

    /// The line of the character at `pos`, counted from 0. `O(log n)`.
    pub fn char_to_line(&self, pos: usize) -> usize {
        self.measure(pos, Unit::Lines)
    }

    /// The character that contains the given byte; past the end, the length. `O(log n)`.
    pub fn utf8_to_char(&self, byte: usize) -> usize {
        self.find(Unit::Utf8, byte)
    }

    /// The character that contains the given UTF-16 code unit; past the end, the length. `O(log n)`.
    pub fn utf16_to_char(&self, unit: usize) -> usize {
        self.find(Unit::Utf16, unit)
    }

    /// The first character of a line, counted from 0; past the last line, the length. `O(log n)`.
    pub fn line_to_char(&self, line: usize) -> usize {
        self.find(Unit::Lines, line)
    }

    fn measure(&self, pos: usize, unit: Unit) -> usize {
        self.extent_to(pos).get(unit)
    }

    /// The length of the text before the character at `pos`; past the end, the whole length. `O(log n)`.
    pub(crate) fn extent_to(&self, pos: usize) -> Extent {
        let within = pos.min(self.len());
        match (&self.stored, &self.draft) {
            (Some(stored), _) => stored.extent_to(within),
            (_, Some(draft)) => draft.view().extent_to(draft.rope(), within),
            _ => self.pending().view(self.core()).extent_to(&self.core().sequence, within),
        }
    }

    /// The patch for a deletion of the characters in a range. `O(log n)`.
    pub(crate) fn deletion(&self, range: Range<usize>) -> TextPatch {
        let pos = self.extent_to(range.start);
        TextPatch::Delete { pos, len: self.extent_to(range.end).minus(pos) }
    }

    fn find(&self, unit: Unit, n: usize) -> usize {
        match (&self.stored, &self.draft) {
            (Some(stored), _) => stored.chars_in(unit, n),
            (_, Some(draft)) => draft.view().find(draft.rope(), unit, n),
            _ => self.pending().view(self.core()).find(&self.core().sequence, unit, n),
        }
    }

    /// The text in pieces, without copying.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße\n👋"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!(note.chunks().map(str::len).sum::<usize>(), note.len_utf8());
    /// ```
    pub fn chunks(&self) -> impl Iterator<Item = &str> {
        // An unedited text from a file is one piece, so no place needs to be found.
        let end = if self.stored.is_some() { 0 } else { self.len() };
        self.stored_text().into_iter().chain(self.chunks_in(0..end)).filter(|piece| !piece.is_empty())
    }

    /// The characters in a range that exist, in pieces, without copying.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße\n👋"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!(note.chunks_in(3..5).collect::<String>(), "ße");
    /// ```
    pub fn chunks_in(&self, range: Range<usize>) -> impl Iterator<Item = &str> {
        let Range { start, end } = range;
        let cut = move |len: usize| start.min(end.min(len))..end.min(len);
        let stored = self.stored.iter().filter(move |_| start < end);
        let stored = stored.flat_map(move |stored| stored.pieces(cut(stored.total().chars())));
        let draft = self.draft.iter().flat_map(move |d| d.view().pieces(d.rope(), cut(d.len())));
        let materialized = self.materialized.iter().flat_map(move |materialized| {
            let Materialized { core, pending } = &**materialized;
            pending.view(core).pieces(&core.sequence, cut(materialized.len()))
        });
        stored.chain(draft).chain(materialized).filter(|piece| !piece.is_empty())
    }

    /// The characters, one by one.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße 👋"));
    /// assert_eq!(doc.text("note").unwrap().chars().filter(|c| !c.is_ascii()).count(), 3);
    /// ```
    pub fn chars(&self) -> impl Iterator<Item = char> {
        self.chunks().flat_map(str::chars)
    }

    /// The characters from `pos` on. `O(log n)` to start.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße 👋"));
    /// let word: String = doc.text("note").unwrap().chars_at(2).take_while(|c| *c != ' ').collect();
    /// assert_eq!(word, "üße");
    /// ```
    pub fn chars_at(&self, pos: usize) -> impl Iterator<Item = char> {
        self.chunks_in(pos..usize::MAX).flat_map(str::chars)
    }

    /// The character at `pos`; `None` past the end. `O(log n)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße 👋"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!((note.char_at(6), note.char_at(7)), (Some('👋'), None));
    /// ```
    pub fn char_at(&self, pos: usize) -> Option<char> {
        self.chars_at(pos).next()
    }

    /// The lines without their line feeds: [`len_lines`](Self::len_lines) of them; the last is empty if the text ends
    /// with a line feed. Only lines that span several [`chunks`](Self::chunks) are copied.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "milk\nbread\n"));
    /// assert!(doc.text("note").unwrap().lines().eq(["milk", "bread", ""]));
    /// ```
    pub fn lines(&self) -> impl Iterator<Item = Cow<'_, str>> {
        self.lines_at(0)
    }

    /// The [`lines`](Self::lines) from a given one on, counted from 0. `O(log n)` to start.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "milk\nbread\neggs"));
    /// assert!(doc.text("note").unwrap().lines_at(1).eq(["bread", "eggs"]));
    /// ```
    pub fn lines_at(&self, line: usize) -> impl Iterator<Item = Cow<'_, str>> {
        let mut chunks = self.chunks_in(self.line_to_char(line)..usize::MAX);
        let mut rest = (line < self.len_lines()).then_some("");
        std::iter::from_fn(move || {
            let mut line = Cow::Borrowed("");
            loop {
                match rest?.split_once('\n') {
                    Some((end, behind)) => {
                        rest = Some(behind);
                        return Some(line + end);
                    }
                    None => {
                        line += rest?;
                        rest = chunks.next();
                        if rest.is_none() {
                            return Some(line);
                        }
                    }
                }
            }
        })
    }

    /// One of the [`lines`](Self::lines), counted from 0; `None` past the last. `O(log n)`, plus the copy if there is
    /// one.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "milk\nbread"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!((note.line(1).as_deref(), note.line(2)), (Some("bread"), None));
    /// ```
    pub fn line(&self, line: usize) -> Option<Cow<'_, str>> {
        self.lines_at(line).next()
    }

    /// The characters in a range that exist.
    pub fn slice(&self, range: Range<usize>) -> String {
        self.chunks_in(range).collect()
    }

    /// The id of each visible character, in order. The id is the event that inserted the character, and never
    /// changes.
    ///
    /// ```
    /// use crdt::{Doc, Dot, ReplicaId};
    /// let alice = ReplicaId::from_u128(1);
    /// let mut doc = Doc::new(alice);
    /// doc.transact(0, |tx| tx.text("note").insert(0, "ac"));
    /// doc.transact(0, |tx| tx.text("note").insert(1, "b"));
    /// let note = doc.text("note").unwrap();
    /// assert!(note.dots().eq([Dot::new(alice, 1), Dot::new(alice, 3), Dot::new(alice, 2)]));
    /// assert_eq!(note.dot_at(1), Some(Dot::new(alice, 3)));
    /// assert_eq!(note.position_of(Dot::new(alice, 2)), Some(2));
    /// ```
    pub fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        let core = self.core();
        self.pending().ids(core).inspect(|_| core.count_step()).map(|id| core.dot(id))
    }

    /// The event that inserted the character at `pos`; `None` past the end. `O(log n)`.
    pub fn dot_at(&self, pos: usize) -> Option<Dot> {
        let core = self.core();
        self.pending().id_at(core, pos).map(|id| core.dot(id))
    }

    /// The position of the character that an event inserted; `None` if it was deleted, or is not in this text. `O(log
    /// n)`.
    pub fn position_of(&self, dot: Dot) -> Option<usize> {
        self.place_of(dot).and_then(|(pos, visible)| visible.then_some(pos))
    }

    /// The position of a character, or its former position if it was deleted; and whether it is visible.
    pub(crate) fn place_of(&self, dot: Dot) -> Option<(usize, bool)> {
        let core = self.core();
        core.count_step();
        self.pending().place_of(core, core.replicas.id(dot)?)
    }

    /// The visible characters of a range as runs without anything in between, not even deleted characters.
    pub(crate) fn stretches(&self, range: Range<usize>) -> SmallVec<[Span; 2]> {
        let core = self.core();
        let mut runs: SmallVec<[Span; 2]> = SmallVec::new();
        let mut last = None;
        for id in range.map_while(|pos| self.pending().id_at(core, pos)) {
            let dot = core.dot(id);
            match runs.last_mut().filter(|_| last.is_some_and(|last| self.pending().adjoin(core, last, id))) {
                Some(run) => run.to = dot.seq,
                None => runs.push(Span { replica: dot.replica, after: dot.seq - 1, to: dot.seq }),
            }
            last = Some(id);
        }
        runs
    }

    /// How many places have been looked up, and characters passed, to find characters by id.
    #[cfg(test)]
    pub(crate) fn steps(&self) -> u64 {
        self.core().steps.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Whether two characters adjoin, without even a deleted one between them, and the second is numbered after the
    /// first.
    pub(crate) fn adjoin(&self, left: Dot, right: Dot) -> bool {
        let core = self.core();
        let ids = core.replicas.id(left).zip(core.replicas.id(right));
        ids.is_some_and(|(left, right)| self.pending().adjoin(core, left, right))
    }

    /// The number of runs in which the text and its deleted characters are kept: a measure of its memory.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "grüße\n👋"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!(note.runs(), 1); // typed in one go
    /// ```
    pub fn runs(&self) -> usize {
        self.core().sequence.runs() + usize::from(!self.pending().is_none())
    }

    /// Inserts for `author` before the character at `pos`; the new characters are the events from `first` on.
    #[inline]
    pub(crate) fn insert(&mut self, author: ReplicaId, first: u64, pos: usize, text: &str, len: usize) {
        if let Some(draft) = self.draft_of(author) {
            return draft.insert(first, pos, text, len);
        }
        let (core, pending) = self.edit();
        pending.insert(core, Dot::new(author, first), pos, text, len);
    }

    /// Like [`insert`](Self::insert), but right after a character that is here, visible or not. Returns the position.
    pub(crate) fn insert_after(&mut self, author: ReplicaId, first: u64, left: Dot, text: &str) -> usize {
        let (core, pending) = self.edit();
        pending.settle(core);
        core.insert_after(Dot::new(author, first), left, text)
    }

    /// Deletes `len` characters from `pos` on for `author`; the events are those from `first` on.
    pub(crate) fn delete(&mut self, author: ReplicaId, first: u64, pos: usize, len: usize) {
        if let Some(draft) = self.draft_of(author) {
            return draft.delete(first, pos, len);
        }
        let (core, pending) = self.edit();
        pending.delete(core, Dot::new(author, first), pos, len);
    }

    /// Whether every character in `span` exists in `text` or is in `coming`.
    pub(crate) fn has_all(text: Option<&Text>, span: Span, coming: &DotRanges) -> bool {
        match text {
            Some(text) => text.core().has_all(span, coming),
            None => coming.contains_span(span),
        }
    }

    /// Applies another replica's operation. Returns `None` and changes nothing if it refers to unknown
    /// characters. To check a batch beforehand, use [`has_all`](Self::has_all).
    pub(crate) fn apply(&mut self, at: Dot, op: Op<'_>, patches: Option<&mut Vec<TextPatch>>) -> Option<()> {
        let (core, pending) = self.edit();
        pending.take(core, at, op, patches)
    }

    /// Whether the text is known to have been written in at most `most` operations.
    pub(crate) fn has_at_most_ops(&self, most: usize) -> bool {
        match (&self.stored, &self.draft) {
            (Some(_), _) => false,
            (_, Some(draft)) => draft.has_at_most_edits(most),
            _ => self.core().log.is_of(most),
        }
    }

    /// Whether this text has operations among these events.
    pub(crate) fn touches(&self, spans: &[Span]) -> bool {
        // A text from a file contains no later events; an edit would have changed it into another kind.
        let reaches = |stored: &LazyText| spans.iter().any(|span| stored.has_some_of(span));
        self.stored.as_deref().is_none_or(reaches) && spans.iter().any(|span| self.core().touches(*span))
    }

    /// The operations among these events, by number.
    pub(crate) fn ops(&self, span: Span) -> impl Iterator<Item = (Dot, Op<'_>)> {
        self.core().ops(span)
    }

    /// The characters that these events deleted.
    pub(crate) fn deleted_by(&self, spans: &[Span]) -> Vec<Span> {
        let ops = spans.iter().flat_map(|span| self.core().ops(*span));
        ops.filter_map(|(_, op)| op.targets()).collect()
    }

    /// Writes the operations among these events, by replica and number.
    pub(crate) fn encode(&self, spans: &[Span], w: &mut Writer) {
        self.core().encode(spans, w);
    }

    /// Encodes all operations and the deleted text, for a file. `linear_order` is [`StoredGraph::of`] all
    /// events of the document, and `replicas` are their authors.
    pub(crate) fn history(&self, linear_order: &LinearOrder, replicas: &[ReplicaId]) -> [Compressed; 2] {
        let (ops, deleted) = encoding::columns::encode(&self.settled(), linear_order, replicas);
        [Compressed::numbers(ops), Compressed::new(deleted.into_bytes())]
    }

    /// Garbage-collects the operations up to `cut`, which must include the previous horizon. Also drops the
    /// tombstones that those events have expired (`ended`), except for the `anchors` of marks.
    pub(crate) fn forget(&mut self, cut: &VersionVector, ended: &DotRanges, anchors: &DotRanges) {
        let (core, pending) = self.edit();
        pending.settle(core);
        core.forget(cut);
        core.expire(ended, anchors);
    }

    /// Encodes the order of the characters and the operations in `spans`, for a shallow file. All other
    /// operations must have been garbage-collected.
    pub(crate) fn shallow(
        &self,
        spans: &[Span],
        replicas: &[ReplicaId],
        anchors: &DotRanges,
    ) -> [Compressed; 2] {
        let [places, ops] = gc::history::encode(&self.settled(), spans, replicas, anchors);
        [Compressed::numbers(places), Compressed::new(ops)]
    }

    /// Reads what [`encode`](Self::encode) wrote.
    pub(crate) fn decode<'a>(spans: &[Span], r: &mut Reader<'a>) -> Result<Ops<'a>, DecodeError> {
        oplog::op::decode(spans, r)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.chunks().try_for_each(|chunk| f.write_str(chunk))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Text").field(&self.to_string()).finish()
    }
}
