//! [`Texts`]: the texts of a document by path, including the placeholder texts that order its lists.
//!
//! | file | purpose |
//! |---|---|
//! | `by_path.rs` | stores the texts, and numbers those that are edited |
//! | `slots.rs` | the texts of one block, and their encoding |
//! | `event_index.rs` | finds edited texts by event |

mod by_path;
mod event_index;
mod slots;

use std::collections::VecDeque;
use std::sync::OnceLock;

use crdt_core::codec::DecodeError;
use crdt_core::context::DotRanges;
use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};
use smallvec::SmallVec;

use super::blocks::Origin;
use super::path::Path;
use crate::block::{BlockReader, BlockWriter};
use crate::text::{Ops, Standalone, Text, small};
use by_path::ByPath;
use event_index::EventIndex;
use slots::Slot;

/// This many texts, the first that are edited, are left out of the event index and are always searched. A document
/// with no more texts than that pays nothing for the index.
const UNINDEXED: usize = small(4, 1);

/// This many texts, those opened last, stay ready for editing. The others are [packed](Text::pack).
const UNPACKED: usize = small(16, 1);

/// Texts by path. The text edited last is found without a search, because the next edit is usually there too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Texts {
    all: ByPath,
    /// Covers all events after `loaded`.
    by_event: EventIndex,
    /// The events that came from a file or snapshot. They are indexed only when a delta needs some of them.
    loaded: VersionVector,
    /// The number of the text that was edited last.
    last: usize,
    /// Set while the encoding of that text is kept.
    is_saved: OnceLock<()>,
    /// The numbers of the texts that may not be packed, oldest first.
    unpacked: VecDeque<usize>,
}

impl Texts {
    /// The texts of a file at `version`, which must be sorted by path.
    pub(crate) fn loaded(texts: Vec<(Path, Text)>, version: &VersionVector) -> Texts {
        let loaded = if texts.is_empty() { VersionVector::new() } else { version.clone() };
        let mut all = ByPath::default();
        texts.into_iter().for_each(|(path, text)| all.push(path, text));
        Texts { all, loaded, ..Texts::default() }
    }

    /// Reads what [`save`](Self::save) wrote, without opening its blocks.
    pub(crate) fn load(r: &mut BlockReader<'_>, origin: Origin) -> Result<Texts, DecodeError> {
        let loaded = origin.file.version().clone();
        Ok(Texts { all: ByPath::load(r, origin)?, loaded, ..Texts::default() })
    }

    /// Writes the texts to an indexed file. `history` encodes the history of one that has changed.
    pub(crate) fn save(&self, out: &mut BlockWriter, history: &dyn Fn(&Path, &Text) -> Standalone) {
        self.is_saved.get_or_init(|| ());
        self.all.save(out, history);
    }

    pub(crate) fn get(&self, path: &Path) -> Option<&Text> {
        match self.all.by_number(self.last) {
            Some((last, text)) if last == path => Some(text),
            _ => self.all.get(path).map(|slot| self.all.text(slot)),
        }
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.is_last(|last| last == path) || self.all.get(path).is_some()
    }

    #[inline]
    fn is_last(&self, is: impl FnOnce(&Path) -> bool) -> bool {
        self.all.by_number(self.last).is_some_and(|(last, _)| is(last))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// All in the order of their paths.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Path, &Text)> {
        self.all.iter().map(|slot| (self.all.path(slot), self.all.text(slot)))
    }

    /// All paths in order.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.all.iter().map(|slot| self.all.path(slot))
    }

    /// The paths from a given one on, in order.
    pub(crate) fn paths_from<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        self.all.onward(path)
    }

    /// The last path up to a given one.
    pub(crate) fn last_up_to(&self, path: &Path) -> Option<&Path> {
        self.all.last_up_to(path)
    }

    /// The texts that have operations in these sorted spans, in the order of their paths. Takes `O(log n)` for each
    /// span and each text found.
    pub(crate) fn touched_by(&self, spans: &[Span]) -> SmallVec<[(&Path, &Text); 2]> {
        let mut found = SmallVec::new();
        for (path, text) in (0..UNINDEXED).map_while(|number| self.all.by_number(number)) {
            if text.touches(spans) {
                found.push((path, text));
            }
        }
        if self.all.numbered() > UNINDEXED {
            let indexed = self.candidates(spans).into_iter().filter_map(|number| self.all.by_number(number));
            found.extend(indexed.filter(|(_, text)| text.touches(spans)));
        }
        if !self.loaded.is_empty() {
            self.add_loaded(spans, &mut found);
        }
        if found.len() > 1 {
            found.lean_sort_unstable_by_key(|(path, _): &(&Path, &Text)| *path);
            found.dedup_by_key(|(path, _)| *path);
        }
        found
    }

    /// The numbers of the indexed texts that may have operations among these events, each once.
    fn candidates(&self, spans: &[Span]) -> SmallVec<[usize; 4]> {
        let mut numbers = SmallVec::new();
        for span in spans.iter().filter(|span| span.after < span.to) {
            numbers.extend(self.by_event.texts_in(*span));
        }
        numbers.lean_sort_unstable();
        numbers.dedup();
        numbers
    }

    /// Adds the texts that had operations among these events when they were loaded.
    fn add_loaded<'a>(&'a self, spans: &[Span], found: &mut SmallVec<[(&'a Path, &'a Text); 2]>) {
        let is_loaded = |span: &&Span| span.after < span.to.min(self.loaded.get(span.replica));
        let spans: Vec<Span> = spans.iter().filter(is_loaded).copied().collect();
        if !spans.is_empty() {
            self.all.loaded_candidates(&spans, &mut |slot| {
                let text = self.all.text(slot);
                found.extend(text.touches(&spans).then(|| (self.all.path(slot), text)));
            });
        }
    }

    /// The characters that these events inserted.
    pub(crate) fn inserted_by(&self, events: &DotRanges) -> DotRanges {
        let ops = events
            .iter_ranges()
            .flat_map(|span| self.touched_by(&[span]).into_iter().flat_map(move |(_, text)| text.ops(span)));
        ops.filter_map(|(at, op)| op.inserted(at)).collect()
    }

    /// Changes each text, as a garbage collection does, and then rebuilds the event index.
    pub(crate) fn each(&mut self, mut change: impl FnMut(&Path, &mut Text)) {
        self.all.open_all();
        let mut starts = Vec::new();
        for number in 0..self.all.numbered() {
            let (path, text) = self.all.by_number_mut(number);
            change(path, text);
            if !self.unpacked.contains(&number) {
                text.pack();
            }
            if number >= UNINDEXED {
                let first = |span: Span| (Dot::new(span.replica, span.after + 1), number);
                starts.extend(text.events().into_iter().map(first));
            }
        }
        (self.by_event, self.loaded) = (EventIndex::of(starts.into_iter()), VersionVector::new());
    }

    /// The text at a path, for applying operations that are also passed to [`note_merge`](Self::note_merge); a
    /// new one if there was none.
    pub(crate) fn edit(&mut self, path: &Path) -> (&Path, &mut Text) {
        self.select(path);
        self.all.by_number_mut(self.last)
    }

    /// Makes the text at a path the one that [`edit_selected`](Self::edit_selected) returns. Creates it if there
    /// was none.
    #[inline]
    pub(crate) fn select(&mut self, path: &Path) {
        if !self.is_open(|last| last == path) {
            self.switch_to(path);
        }
    }

    /// Like [`select`](Self::select), for a text at a root.
    #[inline]
    pub(crate) fn select_root(&mut self, root: &str) {
        if !self.is_open(|last| last.is_root_text(root)) {
            self.switch_to(&Path::root_text(root));
        }
    }

    /// Whether the text that was edited last has such a path, and can be changed right away.
    #[inline]
    fn is_open(&self, is: impl FnOnce(&Path) -> bool) -> bool {
        self.is_saved.get().is_none() && self.is_last(is)
    }

    fn switch_to(&mut self, path: &Path) {
        self.is_saved.take();
        self.last = self.all.open(path);
        if !self.unpacked.contains(&self.last) {
            if self.unpacked.len() == UNPACKED
                && let Some(oldest) = self.unpacked.pop_front()
            {
                self.all.by_number_mut(oldest).1.pack();
            }
            self.unpacked.push_back(self.last);
        }
    }

    /// Whether the selected text has no characters.
    #[inline]
    pub(crate) fn is_selected_empty(&self) -> bool {
        self.all.by_number(self.last).is_none_or(|(_, text)| text.is_empty())
    }

    /// The selected text, for edits that take the next events of `author` after `version`.
    #[inline]
    pub(crate) fn edit_selected(&mut self, author: ReplicaId, version: &VersionVector) -> (&Path, &mut Text) {
        if self.last >= UNINDEXED && !self.by_event.continues(author, self.last) {
            self.by_event.note(Dot::new(author, version.get(author) + 1), self.last);
        }
        self.all.by_number_mut(self.last)
    }

    /// Records which texts a merge has edited. `known` is the version before the merge.
    #[inline]
    pub(crate) fn note_merge(&mut self, known: &VersionVector, texts: &[(Path, Ops<'_>)]) {
        if self.all.numbered() > UNINDEXED {
            self.index_merge(known, texts);
        }
    }

    /// The number of the text at a path, if it has been edited.
    fn number(&self, path: &Path) -> Option<usize> {
        if self.is_last(|last| last == path) {
            return Some(self.last);
        }
        if let Slot::Edited(number) = self.all.get(path)? { Some(*number as usize) } else { None }
    }

    fn index_merge(&mut self, known: &VersionVector, texts: &[(Path, Ops<'_>)]) {
        let mut starts: SmallVec<[(Dot, usize); 2]> = SmallVec::new();
        for (path, ops) in texts {
            let Some(number) = self.number(path).filter(|number| *number >= UNINDEXED) else { continue };
            for (at, op) in ops {
                let first = at.seq.max(known.get(at.replica) + 1);
                if first <= op.events(*at).to {
                    starts.push((Dot::new(at.replica, first), number));
                }
            }
        }
        starts.lean_sort_unstable();
        for (first, number) in starts {
            self.by_event.note(first, number);
        }
    }
}
