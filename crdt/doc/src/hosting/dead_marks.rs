//! Removes *dead* marks: those that hold a user's data, such as a link or an image, and format only deleted text.
//!
//! Deleted characters are erased without an event, because nothing can show them again. A late edit can still insert text
//! under a dead mark, so replicas would differ if only some of them dropped it. Its removal is therefore an ordinary edit.
//! The same holds for the records in the trash, which a late edit can still restore, and for the copies of overwritten
//! attributes in the marks of blocks.

use std::sync::Arc;

use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Replicated, Span, VersionVector};

use crate::api::doc::Doc;
#[cfg(feature = "json")]
use crate::blocks::{changes_attribute, copies_attributes, outdated_copies, spare_structure};
use crate::state::marks::{Index, Mark, MarkEntry, Placed, Rank, pieces};
use crate::state::path::Path;
use crate::text::{Cursor, Side, Text};
#[cfg(not(feature = "json"))]
use without_blocks::{changes_attribute, copies_attributes, outdated_copies, spare_structure};

/// A text, its dead marks, and its outdated marks with their replacements.
type Found = (Path, Vec<MarkEntry>, Vec<(MarkEntry, Mark)>);

impl Doc {
    /// Removes the links, images and other marks with data that format only text which events in `before` deleted. Returns how
    /// many there were. It also deletes, and counts, the records that those events moved to the [trash](Self::trash).
    ///
    /// Unlike [`erase_deleted`](Self::erase_deleted), this writes events, which take the marks from every replica. The
    /// content does not change, and an undo still restores the text with its marks. If another replica has concurrently
    /// inserted or restored text under such a mark, that text stays without the mark.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated, doc::Expand};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     let mut note = tx.text("note");
    ///     note.insert(0, "see here");
    ///     note.mark(4..8, "link", "https://a.example/private", Expand::None);
    ///     note.delete(3..8);
    /// });
    /// assert_eq!(doc.erase_deleted_marks(&doc.version().clone(), 1_000), 1);
    /// ```
    pub fn erase_deleted_marks(&mut self, before: &VersionVector, now_ms: u64) -> usize {
        self.empty_trash_up_to(before, now_ms) + self.remove_marks_dead_at(before, now_ms)
    }

    /// Like [`erase_deleted_marks`](Self::erase_deleted_marks) for all events, but leaves the trash.
    #[doc(hidden)]
    pub fn remove_dead_marks(&mut self) -> usize {
        self.remove_marks_dead_at(&self.version().clone(), 0)
    }

    fn remove_marks_dead_at(&mut self, before: &VersionVector, now_ms: u64) -> usize {
        let dead = self.dead_marks(before);
        let count: usize = dead.iter().map(|(_, dead, outdated)| dead.len() + outdated.len()).sum();
        if count == 0 {
            return 0;
        }
        self.transact(now_ms, |tx| {
            for (path, dead, outdated) in dead {
                // The text may be under a deleted key, whose present value is another one.
                let mut root = tx.place(&Path::default());
                let mut text = root.at(&path).into_text();
                if !dead.is_empty() {
                    text.remove_marks(dead);
                }
                for (old, new) in outdated {
                    text.add_mark(new, vec![old]);
                }
            }
        });
        count
    }

    /// Whether [`erase_deleted_marks`](Self::erase_deleted_marks) would remove any.
    #[doc(hidden)]
    pub fn has_dead_marks(&self, before: &VersionVector) -> bool {
        !self.trashed_before(before).is_empty() || !self.dead_marks(before).is_empty()
    }

    /// Whether these events may have written a mark that is dead now, or with `or_killed` have caused one to die. This
    /// looks only at the marks near the events, and so suits every keystroke.
    #[doc(hidden)]
    pub fn may_have_dead_marks_among(&self, spans: &[Span], or_killed: bool) -> bool {
        let state = self.state();
        if !state.may_have_marks() {
            return false;
        }
        let events: DotRanges = spans.iter().copied().collect();
        let marked = |path: &Path| state.texts().get(path).zip(state.marks_of(path));
        if events.len() == self.version().total() {
            // A part of the document would decode all values, not only the marks.
            let mut texts = state.marked_texts().filter_map(marked);
            return texts.any(|(text, index)| {
                index.iter().any(|(_, mark)| changes_attribute(mark))
                    || index
                        .iter()
                        .filter_map(|entry| Placed::new(entry, text))
                        .any(|placed| may_be_dead(placed, text, index))
            });
        }
        let written = state.nodes().fragment(&events);
        let has_written = written.marks().into_iter().any(|(path, marks)| {
            let Some((text, index)) = marked(&path) else { return false };
            let marks = Vec::from_iter(marks.all());
            let has = |kind: fn(&Mark) -> bool| marks.iter().any(|(_, mark)| kind(mark));
            if has(changes_attribute) && (or_killed || has(copies_attributes)) {
                return true;
            }
            marks.into_iter().any(|entry| {
                let Some(new) = Placed::new(&entry, text) else { return false };
                let mut rivals =
                    or_killed.then(|| index.between(new.start, new.end, text)).into_iter().flatten();
                may_be_dead(new, text, index) || rivals.any(|placed| may_be_dead(placed, text, index))
            })
        });
        let has_deleted_under_mark = |(path, _): &(Path, &Text)| {
            let Some((text, index)) = marked(path) else { return false };
            let mut gaps = Vec::from_iter(places_deleted_by(text, spans).iter().map(|place| place.pos));
            gaps.dedup();
            let mut near =
                gaps.into_iter().flat_map(|pos| index.touching(Rank::behind(pos), Rank::before(pos), text));
            near.any(|placed| may_be_dead(placed, text, index))
        };
        has_written || or_killed && state.texts().touched_by(spans).iter().any(has_deleted_under_mark)
    }

    fn dead_marks(&self, before: &VersionVector) -> Vec<Found> {
        let mut all = Vec::new();
        if !self.state().may_have_marks() {
            return all;
        }
        let recent = Vec::from_iter(self.version().since(before));
        for (path, text) in self.state().texts().iter() {
            let Some(index) = self.state().marks_of(&path) else { continue };
            let dead = dead_marks_in(text, index, before, &recent);
            let mut outdated = outdated_copies(text, index, before);
            let removed: SortedSet<Dot> = dead.iter().map(|(event, _)| *event).collect();
            outdated.retain(|((event, _), _)| !removed.contains(event));
            if !dead.is_empty() || !outdated.is_empty() {
                all.push((path, dead, outdated));
            }
        }
        all
    }
}

fn dead_marks_in(text: &Text, index: &Index, before: &VersionVector, recent: &[Span]) -> Vec<MarkEntry> {
    let in_effect = marks_in_effect(text, index, before, recent);
    let mut dead = Vec::new();
    let mut live: Vec<&Mark> = Vec::new();
    for entry @ (event, mark) in index.iter() {
        if in_effect.contains(event) || !before.contains(*event) {
            live.push(mark);
        } else if mark.holds_data() {
            dead.push(entry.clone());
        }
    }
    spare_structure(&mut dead, &live);
    dead
}

/// Whether a mark is dead, unless the marks of blocks elsewhere refer to it.
fn may_be_dead(placed: Placed<'_>, text: &Text, index: &Index) -> bool {
    let Placed { dot, mark, start, end } = placed;
    let wins_somewhere = || {
        let rivals = Vec::from_iter(index.matching(start, end, text, &|rival| rival.key == mark.key));
        pieces(&rivals, (mark.start, start), (mark.end, end), text).into_iter().any(|piece| {
            piece.start.1.pos < piece.end.1.pos && piece.marks.first().is_some_and(|winner| winner.dot == dot)
        })
    };
    if !mark.holds_data() || start.pos < end.pos && (mark.key.starts_with('$') || wins_somewhere()) {
        return false;
    }
    let mut dead = vec![(dot, Arc::clone(mark))];
    spare_structure(&mut dead, &[]);
    !dead.is_empty()
}

/// The marks in `before` that format a character which is visible, or which a `recent` event has deleted.
fn marks_in_effect(text: &Text, index: &Index, before: &VersionVector, recent: &[Span]) -> SortedSet<Dot> {
    let recently_deleted = places_deleted_by(text, recent);
    let has_characters = |start: &Rank, end: &Rank| {
        let first = recently_deleted.partition_point(|place| place.cmp(start, text).is_lt());
        start.pos < end.pos || recently_deleted.get(first).is_some_and(|place| place.cmp(end, text).is_lt())
    };

    let mut in_effect = SortedSet::new();
    let mut by_key: SortedMap<&str, Vec<Placed<'_>>> = SortedMap::new();
    for placed in index.iter().filter_map(|entry| Placed::new(entry, text)) {
        if !before.contains(placed.dot) || !has_characters(&placed.start, &placed.end) {
            continue;
        }
        if placed.mark.key.starts_with('$') {
            // The readers of blocks also look at marks that have lost.
            in_effect.insert(placed.dot);
        } else {
            by_key.entry(&placed.mark.key).or_default().push(placed);
        }
    }

    // A link may reach over visible text on which a later mark has removed it.
    let start = (Cursor::new(None, Side::After), Rank::behind(0));
    let end = (Cursor::new(None, Side::Before), Rank::before(text.len()));
    for marks in by_key.values() {
        for piece in pieces(marks, start, end, text) {
            if has_characters(&piece.start.1, &piece.end.1) {
                in_effect.extend(piece.marks.first().map(|winner| winner.dot));
            }
        }
    }
    in_effect
}

/// The place before each character that some events have deleted, in order.
fn places_deleted_by(text: &Text, events: &[Span]) -> Vec<Rank> {
    let mut places = Vec::new();
    for Span { replica, after, to } in text.deleted_by(events) {
        for seq in after + 1..=to {
            places.extend(Rank::of(&Cursor::new(Some(Dot::new(replica, seq)), Side::Before), text));
        }
    }
    places.lean_sort_by(|a, b| a.cmp(b, text));
    places
}

/// This build cannot read blocks, so it leaves all their marks.
#[cfg(not(feature = "json"))]
mod without_blocks {
    use super::{Index, Mark, MarkEntry, Text, VersionVector};

    pub(super) fn spare_structure(dead: &mut Vec<MarkEntry>, _live: &[&Mark]) {
        dead.retain(|(_, mark)| !mark.key.starts_with('$'));
    }

    pub(super) fn changes_attribute(_: &Mark) -> bool {
        false
    }

    pub(super) use changes_attribute as copies_attributes;

    pub(super) fn outdated_copies(_: &Text, _: &Index, _: &VersionVector) -> Vec<(MarkEntry, Mark)> {
        Vec::new()
    }
}
