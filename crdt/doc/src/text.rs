//! Collaborative text.
//!
//! [`Text`] orders its characters with FugueMax (Weidner, Kleppmann, "The Art of the Fugue", 2023), which
//! minimizes interleaving: passages that two people type concurrently at the same position each stay in one
//! piece. Every inserted or deleted character is one event of the document that contains the text.
//!
//! Read a text with [`Doc::text`](crate::Doc::text), and edit it with [`TextMut`](crate::TextMut).

// representation.rs  the forms that a text takes, and the conversions between them
// core.rs     the CRDT: a sequence and an operation log
// present.rs  a loaded text that is edited without its past
// compact/    the forms of short texts and of appended lists
// sequence/   all characters in order, including tombstones
// oplog/      the operations of each replica, from which deltas are built
// fugue/      the order of concurrent insertions
// draft/      a text without character ids
// rope/       plain text in pieces, and the B-tree and metrics that all representations use
// encoding/   the history in files, and lazy loading
// gc/         garbage collection of operations and tombstones
// cursor.rs, patch.rs: stable positions, and changes as editors see them

mod compact;
mod core;
mod cursor;
mod draft;
mod encoding;
mod fugue;
mod gc;
mod oplog;
mod patch;
mod present;
mod representation;
mod rope;
mod sequence;

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};
use smallvec::SmallVec;

use crate::compress::Compressed;
use crate::graph::LinearOrder;

pub(crate) use compact::appended::PLACEHOLDER;
use compact::{Compact, Either};
pub use cursor::{Cursor, Side};
pub(crate) use encoding::histories::{Histories, History};
use encoding::lazy::LazyText;
pub(crate) use encoding::lazy::TextSource;
pub(crate) use encoding::past::Past;
pub(crate) use encoding::saving::{SavedHistory, Saving};
pub(crate) use encoding::standalone::{CharacterIds, Standalone};
pub(crate) use gc::conceal::DeletedText;
pub(crate) use oplog::op::{Op, Ops};
pub use patch::TextPatch;
use representation::{Materialized, Representation};
pub use rope::metrics::Extent;
use rope::metrics::Unit;
pub(crate) use rope::metrics::byte_of_char;
use rope::view::{Pieces, View};
pub(crate) use sequence::chunk::small;

/// A text of a [`Doc`](crate::Doc), for reading. Positions count characters (Unicode scalar values).
///
/// [`TextMut`](crate::TextMut) edits it, and says how concurrent edits merge. Finding a place costs `O(log n)`.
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
pub struct Text(Representation);

impl Text {
    /// Reads a text of a file, whose history comes next in `r` and is decoded when first needed.
    pub(crate) fn read(
        visible: &str,
        r: &mut Reader<'_>,
        source: &Arc<TextSource>,
    ) -> Result<Text, DecodeError> {
        Ok(Text(Representation::Stored(Box::new(LazyText::read(visible, r, source)?))))
    }

    /// Whether the history of a text read from a file can be decoded.
    pub(crate) fn has_readable_history(&self) -> bool {
        self.stored().is_none_or(LazyText::is_readable)
    }

    /// Whether anything was ever written here.
    pub(crate) fn is_written(&self) -> bool {
        match &self.0 {
            Representation::Empty => false,
            Representation::Materialized(text) => text.core.sequence.has_runs() || !text.pending.is_none(),
            _ => true,
        }
    }

    /// The text as it was read from a file, if it has not been edited since.
    fn stored(&self) -> Option<&LazyText> {
        if let Representation::Stored(stored) = &self.0 { Some(stored) } else { None }
    }

    /// The number of characters.
    #[inline]
    pub fn len(&self) -> usize {
        match &self.0 {
            Representation::Draft(draft) => draft.len(),
            Representation::Materialized(materialized) => materialized.len(),
            _ => self.flat_len(),
        }
    }

    /// The number of characters in the other representations.
    #[inline(never)]
    fn flat_len(&self) -> usize {
        match &self.0 {
            Representation::Stored(stored) => stored.len(),
            Representation::Present(present) => present.text().len(),
            _ => self.flat().map_or(0, |flat| flat.chars),
        }
    }

    /// Whether there are none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        match &self.0 {
            Representation::Draft(draft) => draft.len() == 0,
            Representation::Materialized(materialized) => materialized.len() == 0,
            _ => self.stored().map_or_else(|| self.flat_len() == 0, |stored| stored.visible().is_empty()),
        }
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
        if self.has_no_pairs() { pos.min(self.len()) } else { self.measure(pos, Unit::Utf16) }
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
        if self.has_no_pairs() { unit.min(self.len()) } else { self.find(Unit::Utf16, unit) }
    }

    /// Converts a range of UTF-16 code units to the characters that it touches. An end inside a surrogate
    /// pair therefore includes that whole character. An empty or reversed range gives an empty range at
    /// [`utf16_to_char`](Self::utf16_to_char) of its start. `O(log n)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "a👋b"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!(note.utf16_to_chars(1..3), 1..2);
    /// assert_eq!(note.utf16_to_chars(2..4), 1..3); // starts inside the emoji
    /// assert_eq!(note.utf16_to_chars(2..2), 1..1);
    /// ```
    pub fn utf16_to_chars(&self, range: Range<usize>) -> Range<usize> {
        let start = self.utf16_to_char(range.start);
        if range.is_empty() {
            return start..start;
        }
        start..(self.utf16_to_char(range.end - 1) + 1).min(self.len())
    }

    /// Like [`slice`](Self::slice), for a [range of UTF-16 code units](Self::utf16_to_chars).
    pub fn slice_utf16(&self, range: Range<usize>) -> String {
        self.slice(self.utf16_to_chars(range))
    }

    /// The first character of a line, counted from 0; past the last line, the length. `O(log n)`.
    pub fn line_to_char(&self, line: usize) -> usize {
        self.find(Unit::Lines, line)
    }

    /// Whether each character is known to be one UTF-16 code unit, so that positions need no conversion.
    fn has_no_pairs(&self) -> bool {
        if let Some(flat) = self.flat() {
            return flat.text.len() == flat.chars;
        }
        match &self.0 {
            Representation::Stored(stored) => View::default().has_no_pairs(stored.total()),
            Representation::Draft(draft) => draft.view().has_no_pairs(draft.rope().total()),
            Representation::Present(present) => present.text().has_no_pairs(),
            _ => self.pending().view(self.core()).has_no_pairs(self.core().sequence.total()),
        }
    }

    fn measure(&self, pos: usize, unit: Unit) -> usize {
        self.extent_to(pos).get(unit)
    }

    /// The length of the text before the character at `pos`; past the end, the whole length. `O(log n)`.
    pub(crate) fn extent_to(&self, pos: usize) -> Extent {
        let within = pos.min(self.len());
        if let Some(flat) = self.flat() {
            return flat.extent_to(within);
        }
        match &self.0 {
            Representation::Stored(stored) => stored.extent_to(within),
            Representation::Draft(draft) => draft.view().extent_to(draft.rope(), within),
            Representation::Present(present) => present.text().extent_to(within),
            _ => self.pending().view(self.core()).extent_to(&self.core().sequence, within),
        }
    }

    /// The patch for a deletion of the characters in a range. `O(log n)`.
    pub(crate) fn deletion(&self, range: Range<usize>) -> TextPatch {
        let pos = self.extent_to(range.start);
        TextPatch::Delete { pos, len: self.extent_to(range.end).minus(pos) }
    }

    fn find(&self, unit: Unit, n: usize) -> usize {
        if let Some(flat) = self.flat() {
            return flat.chars_in(unit, n);
        }
        match &self.0 {
            Representation::Stored(stored) => stored.chars_in(unit, n),
            Representation::Draft(draft) => draft.view().find(draft.rope(), unit, n),
            Representation::Present(present) => present.text().find(unit, n),
            _ => self.pending().view(self.core()).find(&self.core().sequence, unit, n),
        }
    }

    /// The text in pieces, without copying.
    pub fn chunks(&self) -> impl Iterator<Item = &str> {
        // An unedited text from a file is one piece, so no place needs to be found.
        match self.stored() {
            Some(stored) => Either::Left(Some(stored.visible()).filter(|text| !text.is_empty()).into_iter()),
            None => Either::Right(self.chunks_in(0..usize::MAX)),
        }
    }

    /// The text, if it is kept as one string.
    #[inline]
    pub(crate) fn as_str(&self) -> Option<&str> {
        match &self.0 {
            Representation::Stored(stored) => Some(stored.visible()),
            _ => self.flat().map(|flat| flat.text),
        }
    }

    /// Calls `f` with the [`chunks`](Self::chunks). This is faster for a short text.
    #[inline]
    pub(crate) fn for_each_chunk(&self, mut f: impl FnMut(&str)) {
        match self.as_str() {
            Some(whole) => f(whole),
            None => self.chunks().for_each(f),
        }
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
        let end = range.end.min(self.len());
        let range = range.start.min(end)..end;
        let text = if let Representation::Present(present) = &self.0 { present.text() } else { self };
        let pieces = match (text.flat(), &text.0) {
            (None, Representation::Stored(stored)) => Either::Left(Either::Left(stored.pieces(range))),
            (None, Representation::Draft(draft)) => {
                Either::Right(Either::Left(draft.view().pieces(draft.rope(), range)))
            }
            (None, Representation::Materialized(materialized)) => {
                let Materialized { core, pending } = &**materialized;
                Either::Right(Either::Right(pending.view(core).pieces(&core.sequence, range)))
            }
            (flat, _) => Either::Left(Either::Right(flat.map(|flat| flat.slice(range)).into_iter())),
        };
        pieces.filter(|piece| !piece.is_empty())
    }

    /// The characters, one by one.
    pub fn chars(&self) -> impl Iterator<Item = char> {
        self.chunks().flat_map(str::chars)
    }

    /// The characters from `pos` on. `O(log n)` to start.
    pub fn chars_at(&self, pos: usize) -> impl Iterator<Item = char> {
        self.chunks_in(pos..usize::MAX).flat_map(str::chars)
    }

    /// The character at `pos`; `None` past the end. `O(log n)`.
    pub fn char_at(&self, pos: usize) -> Option<char> {
        self.chars_at(pos).next()
    }

    /// The lines without their line feeds: [`len_lines`](Self::len_lines) of them; the last is empty if the text ends
    /// with a line feed. Only lines that span several [`chunks`](Self::chunks) are copied.
    pub fn lines(&self) -> impl Iterator<Item = Cow<'_, str>> {
        self.lines_at(0)
    }

    /// The [`lines`](Self::lines) from a given one on, counted from 0. `O(log n)` to start.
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
        let text = self.for_visible();
        if let Some(compact) = text.compact() {
            return Either::Left(compact.dots());
        }
        let core = text.core();
        Either::Right(text.pending().ids(core).inspect(|_| core.count_step()).map(|id| core.dot(id)))
    }

    /// Calls `f` with the [`dots`](Self::dots). This is faster than the iterator, as it goes run by run.
    #[inline]
    pub(crate) fn for_each_dot(&self, f: impl FnMut(Dot)) {
        self.dots().for_each(f);
    }

    /// The event that inserted the character at `pos`; `None` past the end. `O(log n)`.
    pub fn dot_at(&self, pos: usize) -> Option<Dot> {
        let text = self.for_visible();
        if let Some(compact) = text.compact() {
            return compact.dot_at(pos);
        }
        let core = text.core();
        text.pending().id_at(core, pos).map(|id| core.dot(id))
    }

    /// The position of the character that an event inserted; `None` if it was deleted, or is not in this text. `O(log
    /// n)`.
    pub fn position_of(&self, dot: Dot) -> Option<usize> {
        self.for_visible().place_of(dot).and_then(|(pos, visible)| visible.then_some(pos))
    }

    /// The position of a character, or its former position if it was deleted; and whether it is visible.
    pub(crate) fn place_of(&self, dot: Dot) -> Option<(usize, bool)> {
        let text = self.for_characters([dot.into()]);
        if let Some(compact) = text.compact() {
            return compact.locate(dot).map(|found| (found.pos, found.is_visible));
        }
        let core = text.core();
        core.count_step();
        text.pending().place_of(core, core.replicas.id(dot)?)
    }

    /// How many characters from this one on are known to adjoin, and to be all visible or all deleted. It is at least 1.
    pub(crate) fn run_len(&self, dot: Dot) -> usize {
        let text = self.for_characters([dot.into()]);
        if text.compact().is_some() {
            return 1;
        }
        let core = text.core();
        core.replicas.id(dot).map_or(1, |id| text.pending().run_len(core, id))
    }

    /// The visible characters of a range as runs without anything in between, not even deleted characters.
    pub(crate) fn stretches(&self, range: Range<usize>) -> SmallVec<Span, 2> {
        let text = self.for_visible();
        let core = text.core();
        let mut runs: SmallVec<Span, 2> = SmallVec::new();
        let mut last = None;
        let mut pos = range.start;
        while pos < range.end {
            let Some(id) = text.pending().id_at(core, pos) else { break };
            let rest = range.end - pos;
            let len = if rest == 1 { 1 } else { text.pending().run_len(core, id).min(rest) };
            let dot = core.dot(id);
            let to = dot.seq + (len as u64 - 1);
            match runs.last_mut().filter(|_| last.is_some_and(|last| text.pending().adjoin(core, last, id))) {
                Some(run) => run.to = to,
                None => runs.push(Span { replica: dot.replica, after: dot.seq - 1, to }),
            }
            last = Some(id.plus(len as u64 - 1));
            pos += len;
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
        let text = self.for_next_of(left);
        let core = text.core();
        let ids = core.replicas.id(left).zip(core.replicas.id(right));
        ids.is_some_and(|(left, right)| text.pending().adjoin(core, left, right))
    }

    /// The number of runs in which the text and its deleted characters are kept: a measure of its memory.
    pub fn runs(&self) -> usize {
        match self.compact() {
            Some(Compact::Appended(appended)) => appended.spans().count(),
            Some(Compact::Packed(packed)) => packed.pieces().count(),
            None => self.core().sequence.runs() + usize::from(!self.pending().is_none()),
        }
    }

    /// Like [`insert`](Self::insert), but right after a character that is here, visible or not. Returns the position.
    pub(crate) fn insert_after(&mut self, author: ReplicaId, first: u64, left: Dot, text: &str) -> usize {
        if let Some(present) = self.present_mut().filter(|present| present.knows_next(left)) {
            return present
                .write(Dot::new(author, first), text.chars().count())
                .insert_after(author, first, left, text);
        }
        let (core, pending) = self.edit();
        pending.settle(core);
        core.insert_after(Dot::new(author, first), left, text)
    }

    /// Whether every character in `span` exists in `text` or is in `coming`.
    pub(crate) fn has_all(text: Option<&Text>, span: Span, coming: &DotRanges) -> bool {
        let Some(text) = text else { return coming.contains_span(span) };
        // A span may start in the file and end among the coming characters.
        if text.present().is_some_and(|present| present.text().core().has_all(span, coming)) {
            return true;
        }
        let text = text.for_characters([span]);
        match text.compact() {
            Some(compact) => compact.has_all(span, coming),
            None => text.core().has_all(span, coming),
        }
    }

    /// Whether the text is known to have been written in at most `most` operations.
    pub(crate) fn has_at_most_ops(&self, most: usize) -> bool {
        match &self.0 {
            Representation::Empty => true,
            Representation::Appended(appended) => appended.insertions().nth(most).is_none(),
            Representation::Draft(draft) => draft.has_at_most_edits(most),
            Representation::Materialized(materialized) => materialized.core.log.is_of(most),
            Representation::Packed(packed) => packed.entries().nth(most).is_none(),
            Representation::Stored(_) | Representation::Present(_) => false,
        }
    }

    /// Whether this text has operations in these sorted spans.
    pub(crate) fn touches(&self, spans: &[Span]) -> bool {
        // A text from a file contains no later events; an edit would have changed it into another kind.
        if self.stored().is_some_and(|stored| !stored.has_some_of(spans)) {
            return false;
        }
        let spans = &*self.narrowed(spans);
        let text = self.for_events(spans);
        match text.compact() {
            Some(compact) => compact.touches(spans),
            None => spans.iter().any(|span| text.core().touches(*span)),
        }
    }

    /// Leaves the writers of other texts out of many spans. Otherwise a delta would try each writer on each of its texts.
    #[inline]
    pub(in crate::text) fn narrowed<'s>(&self, spans: &'s [Span]) -> Cow<'s, [Span]> {
        const FEW_SPANS: usize = 64;
        if spans.len() > FEW_SPANS { self.spans_of_authors(spans).into() } else { spans.into() }
    }

    /// The operations among these events, by number.
    pub(crate) fn ops(&self, span: Span) -> impl Iterator<Item = (Dot, Op<'_>)> {
        let text = self.for_events(&[span]);
        match text.compact() {
            Some(compact) => Either::Left(compact.ops(span)),
            None => Either::Right(text.core().ops(span)),
        }
    }

    /// All operations that have not been garbage-collected, by replica and number.
    pub(crate) fn all_ops(&self) -> impl Iterator<Item = (Dot, Op<'_>)> {
        self.sorted_authors()
            .into_iter()
            .flat_map(|replica| self.ops(Span { replica, after: 0, to: Dot::MAX_SEQ }))
    }

    /// Those of the sorted `spans` whose replicas have written here.
    pub(crate) fn spans_of_authors(&self, spans: &[Span]) -> Vec<Span> {
        let mut found: Vec<Span> = Vec::new();
        for author in self.for_events(spans).sorted_authors() {
            let first = spans.partition_point(|span| span.replica < author);
            found.extend(spans.iter().skip(first).take_while(|span| span.replica == author));
        }
        found
    }

    fn sorted_authors(&self) -> Vec<ReplicaId> {
        let mut authors = match self.compact() {
            Some(compact) => compact.authors(),
            None => self.core().replicas.iter().map(|(_, author)| author).collect(),
        };
        authors.lean_sort_unstable();
        authors.dedup();
        authors
    }

    /// The events of each operation, in any order. This does not decode the history of a stored text.
    pub(crate) fn events(&self) -> Vec<Span> {
        match self.stored() {
            Some(stored) => stored.events(),
            None => self.all_ops().map(|(at, op)| op.events(at)).collect(),
        }
    }

    /// Calls `f` with the [`events`](Self::events).
    pub(crate) fn for_each_event_run(&self, f: &mut dyn FnMut(Span)) {
        match &self.0 {
            Representation::Empty => {}
            Representation::Appended(appended) => appended.ids().for_each_operation(f),
            Representation::Draft(_) | Representation::Materialized(_) => self.core().events().for_each(f),
            _ => self.events().into_iter().for_each(f),
        }
    }

    /// The characters that these events deleted.
    pub(crate) fn deleted_by(&self, spans: &[Span]) -> Vec<Span> {
        let ops = spans.iter().flat_map(|span| self.ops(*span));
        ops.filter_map(|(_, op)| op.targets()).collect()
    }

    /// Writes the operations among these events, by replica and number.
    pub(crate) fn encode(&self, spans: &[Span], w: &mut Writer) {
        let text = self.for_events(spans);
        match text.compact() {
            Some(compact) => compact.encode(spans, w),
            None => text.core().encode(spans, w),
        }
    }

    /// Encodes all operations and the deleted text, for a file. `linear_order` is
    /// [`StoredGraph::of`](crate::graph::StoredGraph::of) all `events` of the document, and `replicas` are their
    /// authors.
    pub(crate) fn history(
        &self,
        events: &[Span],
        linear_order: &LinearOrder,
        replicas: &[ReplicaId],
        deleted_text: DeletedText,
    ) -> [Compressed; 2] {
        if let Some([ops, deleted]) = self.stored().and_then(|stored| stored.history_among(events))
            && let Ok(deleted) = deleted_text.repack(deleted)
        {
            return [ops, deleted];
        }
        let text = self.decoded();
        if let Some(Compact::Appended(appended)) = text.compact()
            && let Some(ops) = encoding::columns::encode_appended(appended, linear_order)
        {
            return [Compressed::numbers(ops), Compressed::default()];
        }
        let (ops, deleted) = encoding::columns::encode(&text.settled(), linear_order, replicas);
        [Compressed::numbers(ops), deleted_text.pack(deleted)]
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
        let text = self.decoded();
        let core = text.settled();
        let [places, ops] = gc::history::encode(&core, &core.needed(anchors), spans, replicas);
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
