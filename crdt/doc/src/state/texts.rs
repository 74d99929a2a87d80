//! [`Texts`]: the texts of a document by path, including the placeholder texts that order its lists.
//!
//! Each text has a number, which never changes. `texts/path_order.rs` finds it by path, and
//! `texts/event_index.rs` by event.

mod event_index;
mod path_order;

use std::collections::VecDeque;
use std::sync::OnceLock;

use crdt_core::context::DotRanges;
use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};
use smallvec::SmallVec;

use super::path::Path;
use crate::text::{Ops, Text, small};
use event_index::EventIndex;
use path_order::PathOrder;

/// This many texts, the first ones, are left out of the event index and are always searched. A document with no
/// more texts than that pays nothing for the index.
const UNINDEXED: usize = small(4, 1);

/// This many texts, those opened last, stay ready for editing. The others are [packed](Text::pack).
const UNPACKED: usize = small(16, 1);

/// A text with its path.
type Entry = (Path, Text);

/// Texts by path. The text edited last is found without a search, because the next edit is usually there too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Texts {
    /// By number.
    all: Vec<Entry>,
    by_path: PathOrder,
    /// Covers all events but those of `loaded`.
    by_event: EventIndex,
    loaded: Option<Box<Loaded>>,
    /// The number of the text that was edited last.
    last: usize,
    /// The numbers of the texts that may not be packed, oldest first.
    unpacked: VecDeque<usize>,
}

/// The events that came from a file or snapshot. They are indexed only when a delta needs some of them.
#[derive(Clone, Debug)]
struct Loaded {
    version: VersionVector,
    by_event: OnceLock<EventIndex>,
}

impl Texts {
    /// The texts of a file at `version`, which must be sorted by path.
    pub(crate) fn loaded(mut all: Vec<Entry>, version: &VersionVector) -> Texts {
        all.shrink_to_fit();
        let loaded = || Box::new(Loaded { version: version.clone(), by_event: OnceLock::new() });
        let (by_path, loaded) = (PathOrder::of_sorted(all.len()), (all.len() > UNINDEXED).then(loaded));
        Texts { last: all.len(), all, by_path, loaded, ..Texts::default() }
    }

    pub(crate) fn get(&self, path: &Path) -> Option<&Text> {
        self.number(path).map(|number| &self.all[number].1)
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.number(path).is_some()
    }

    fn number(&self, path: &Path) -> Option<usize> {
        if self.is_last(|last| last == path) { Some(self.last) } else { self.by_path.get(&self.all, path) }
    }

    #[inline]
    fn is_last(&self, is: impl FnOnce(&Path) -> bool) -> bool {
        self.all.get(self.last).is_some_and(|(last, _)| is(last))
    }

    fn entry(&self, number: usize) -> (&Path, &Text) {
        let (path, text) = &self.all[number];
        (path, text)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// All in the order of their paths.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Path, &Text)> {
        self.by_path.iter().map(|number| self.entry(number))
    }

    /// All paths in order.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.iter().map(|(path, _)| path)
    }

    /// The paths from a given one on, in order.
    pub(crate) fn paths_from<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        self.by_path.onward(&self.all, path).map(|number| &self.all[number].0)
    }

    /// The last path up to a given one.
    pub(crate) fn last_up_to(&self, path: &Path) -> Option<&Path> {
        self.by_path.last_up_to(&self.all, path).map(|number| &self.all[number].0)
    }

    /// The texts that have operations among these events, in the order of their paths. Takes `O(log n)` for each
    /// span and each text found.
    pub(crate) fn touched_by(&self, spans: &[Span]) -> SmallVec<[(&Path, &Text); 2]> {
        let mut found = SmallVec::new();
        for (path, text) in self.all.iter().take(UNINDEXED) {
            if text.touches(spans) {
                found.push((path, text));
            }
        }
        if self.all.len() > UNINDEXED {
            let indexed = self.candidates(spans).into_iter().map(|number| self.entry(number));
            found.extend(indexed.filter(|(_, text)| text.touches(spans)));
        }
        if found.len() > 1 {
            found.lean_sort_unstable_by_key(|(path, _): &(&Path, &Text)| *path);
        }
        found
    }

    /// The numbers of the indexed texts that may have operations among these events, each once.
    fn candidates(&self, spans: &[Span]) -> SmallVec<[usize; 4]> {
        let mut numbers = SmallVec::new();
        for span in spans.iter().filter(|span| span.after < span.to) {
            numbers.extend(self.by_event.texts_in(*span));
            if let Some(loaded) = &self.loaded
                && span.after < loaded.version.get(span.replica)
            {
                numbers.extend(loaded.by_event.get_or_init(|| index(&self.all)).texts_in(*span));
            }
        }
        numbers.lean_sort_unstable();
        numbers.dedup();
        numbers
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
        for (number, (path, text)) in self.all.iter_mut().enumerate() {
            change(path, text);
            if !self.unpacked.contains(&number) {
                text.pack();
            }
        }
        (self.by_event, self.loaded) = (index(&self.all), None);
    }

    /// The text at a path, for applying operations that are also passed to [`note_merge`](Self::note_merge); a
    /// new one if there was none.
    pub(crate) fn edit(&mut self, path: &Path) -> (&Path, &mut Text) {
        self.select(path);
        let (path, text) = &mut self.all[self.last];
        (path, text)
    }

    /// Makes the text at a path the one that [`edit_selected`](Self::edit_selected) returns. Creates it if there
    /// was none.
    #[inline]
    pub(crate) fn select(&mut self, path: &Path) {
        if !self.is_last(|last| last == path) {
            self.switch_to(path);
        }
    }

    /// Like [`select`](Self::select), for a text at a root.
    #[inline]
    pub(crate) fn select_root(&mut self, root: &str) {
        if !self.is_last(|last| last.is_root_text(root)) {
            self.switch_to(&Path::root_text(root));
        }
    }

    fn switch_to(&mut self, path: &Path) {
        self.last = self.by_path.get_or_insert(&self.all, path);
        if self.last == self.all.len() {
            if self.all.len() == self.all.capacity() {
                self.all.reserve_exact(1 + self.all.len() / 8);
            }
            self.all.push((path.clone(), Text::default()));
        }
        if !self.unpacked.contains(&self.last) {
            if self.unpacked.len() == UNPACKED
                && let Some(oldest) = self.unpacked.pop_front()
            {
                self.all[oldest].1.pack();
            }
            self.unpacked.push_back(self.last);
        }
    }

    #[inline]
    pub(crate) fn selected(&self) -> &Text {
        &self.all[self.last].1
    }

    /// The selected text, for edits that take the next events of `author` after `version`.
    #[inline]
    pub(crate) fn edit_selected(&mut self, author: ReplicaId, version: &VersionVector) -> (&Path, &mut Text) {
        if self.last >= UNINDEXED && !self.by_event.continues(author, self.last) {
            self.by_event.note(Dot::new(author, version.get(author) + 1), self.last);
        }
        let (path, text) = &mut self.all[self.last];
        (path, text)
    }

    /// Records which texts a merge has edited. `known` is the version before the merge.
    #[inline]
    pub(crate) fn note_merge(&mut self, known: &VersionVector, texts: &[(Path, Ops<'_>)]) {
        if self.all.len() > UNINDEXED {
            self.index_merge(known, texts);
        }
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

/// Indexes all operations that the texts have now.
fn index(all: &[Entry]) -> EventIndex {
    let texts = all.iter().enumerate().skip(UNINDEXED);
    let starts = texts.flat_map(|(number, (_, text))| {
        text.events().into_iter().map(move |span| (Dot::new(span.replica, span.after + 1), number))
    });
    EventIndex::of(starts)
}
