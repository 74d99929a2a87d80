//! [`IdMap`]: the ids that undos have given to restored content, for older inverses and for cursors.
//!
//! A cursor whose character is deleted stays at its tombstone. An undo that restores a whole text as a new one
//! does not restore the tombstones, though, and a redo may leave them in another order. The cursor therefore
//! takes its place from the text in which an ordinary edit deleted the character.

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::field::Restoration;
use super::inverse::{Inverse, Inverses};
use crate::state::State;
use crate::state::authorship::is_foreign;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::state::tree::Spot as NodeSpot;
use crate::text::{Cursor, Text};

/// Maps the ids of deleted content to the ids that it got when it was restored.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdMap {
    /// Characters, and the placeholders of elements.
    characters: IdRuns,
    elements: IdRuns,
    /// The text or list that holds the copies from an event on, up to the next entry.
    containers: SortedMap<Dot, Path>,
    /// The old and the new home of each moved record that does not follow the elements which store it.
    homes: Vec<(Path, Path)>,
    /// The copies that an undo or a redo has deleted again.
    deleted_by_undo: DotRanges,
    /// The list elements that were restored under their own ids, and so can be deleted several times.
    revived: SortedMap<Dot, Revived>,
    /// The deleted keys that were restored: the path of the map and the new name of each.
    keys: SortedSet<(Path, Name)>,
    /// The new values whose undo has left their keys to concurrent ones: the path of the map and the name of each.
    abandoned: Vec<(Path, Name)>,
    /// The marks that have been undone, and those that undoing and redoing wrote.
    own_marks: DotRanges,
    /// The replica ids under which the document has written the steps.
    authors: Vec<ReplicaId>,
    /// The events by which undos have restored what others wrote.
    on_behalf: DotRanges,
    /// The events that the document had before the first step.
    earlier: VersionVector,
    /// The events of all undos and redos.
    by_undo: DotRanges,
    /// The [first event](super::Step::first_event) of the running step.
    step_event: Option<Dot>,
    /// The last local event before it began to run.
    running_after: Option<Dot>,
    /// The resets of counters that have been undone.
    undone_resets: DotRanges,
    /// The events by which undos have taken back additions to counters.
    subtractions: DotRanges,
    /// Whether this is a rebase instead of an undo. Rebased edits also override removals by other replicas.
    is_rebase: bool,
    /// The state of the running step.
    restoration: Restoration,
}

/// Who has deleted an element that was restored under its own id.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Revived {
    /// Only undos and redos have. The element is in its list now, unless an ordinary edit has just deleted it.
    AfterUndo,
    /// An ordinary edit has, at least once.
    AfterEdit,
}

impl IdMap {
    /// An empty mapping for the steps that follow a version.
    pub(crate) fn after(version: &VersionVector) -> Self {
        IdMap { earlier: version.clone(), ..IdMap::default() }
    }

    /// An empty mapping for a rebase.
    pub(crate) fn for_rebase() -> Self {
        IdMap { is_rebase: true, ..IdMap::default() }
    }

    pub(crate) fn path(&self, path: &Path) -> Path {
        let homes = self.homes.iter().filter(|(old, _)| path.keys().starts_with(old.keys()));
        let innermost = homes.max_by_key(|(old, _)| old.depth());
        let (start, mut now) = innermost.map(|(old, new)| (old.depth(), new.clone())).unwrap_or_default();
        for key in &path.keys()[start..] {
            let name = match &key.name {
                Name::Item(element) => Name::Item(self.elements.now(*element)),
                name => name.clone(),
            };
            now.push(Key { name, ty: key.ty });
        }
        now
    }

    pub(crate) fn note_home(&mut self, old: Path, new: Path) {
        // A copy may be copied in its turn.
        for (_, earlier) in self.homes.iter_mut().filter(|(_, earlier)| *earlier == old) {
            earlier.clone_from(&new);
        }
        self.homes.push((old, new));
    }

    /// Records that the moved records which are stored in an element stay there, although that is restored as a copy.
    pub(crate) fn keep_homes_in(&mut self, state: &State, list: &Path, element: Dot) {
        let nodes = state.nodes();
        for ty in [ContainerType::Map, ContainerType::List] {
            let Some(original) = nodes.number_at(&list.child(Key::item(element, ty))) else { continue };
            for record in nodes.records_below(original).absentees {
                self.note_home(nodes.path(record), nodes.path(record));
            }
        }
    }

    pub(crate) fn element(&self, element: Dot) -> Dot {
        self.elements.now(element)
    }

    pub(crate) fn character(&self, dot: Dot) -> Dot {
        self.characters.now(dot)
    }

    pub(crate) fn has_restored_characters(&self) -> bool {
        !self.characters.runs.is_empty()
    }

    pub(crate) fn anchor(&self, anchor: Cursor) -> Cursor {
        Cursor::new(anchor.anchor().map(|dot| self.character(dot)), anchor.side())
    }

    /// Whether a mark was undone, or written by an undo or a redo. Of the marks made since a step that is being
    /// undone, all the rest come from other replicas or from untracked origins.
    pub(crate) fn is_own(&self, mark: Dot) -> bool {
        self.own_marks.contains(mark)
    }

    pub(crate) fn spot(&self, spot: NodeSpot) -> NodeSpot {
        let now = |node: Dot| self.elements.now(node);
        NodeSpot { parent: spot.parent.map(now), left: spot.left.map(now) }
    }

    pub(crate) fn authors(&self) -> &[ReplicaId] {
        &self.authors
    }

    pub(crate) fn note_author(&mut self, author: ReplicaId) {
        if !self.authors.contains(&author) {
            self.authors.push(author);
        }
    }

    /// Whether an event wrote the content of another replica, be it the original or a restored copy.
    pub(crate) fn is_of_others(&self, event: Dot) -> bool {
        is_foreign(event, &self.authors) || self.on_behalf.contains(event)
    }

    /// `last_event` is the last local one before the step is undone or redone.
    pub(crate) fn begin_step(&mut self, first_event: Option<Dot>, last_event: Dot) {
        self.step_event = first_event;
        self.running_after = Some(last_event);
    }

    pub(crate) fn is_of_running_step(&self, event: Dot) -> bool {
        self.running_after.is_some_and(|last| event.replica == last.replica && event.seq > last.seq)
    }

    /// Whether an event was not there when the running step was made. Only such an event can be in the way of its undo.
    pub(crate) fn is_since_step(&self, state: &State, event: Dot) -> bool {
        if self.earlier.contains(event) {
            return false;
        }
        // Garbage collection forgets the order of events, so these may have come at any time.
        let is_forgotten = state.forgotten().contains(event);
        self.step_event.is_none_or(|step| step != event && (is_forgotten || !state.graph().saw(step, event)))
    }

    pub(crate) fn is_by_undo(&self, event: Dot) -> bool {
        self.by_undo.contains(event)
    }

    /// Records that these events have restored the content of another replica.
    pub(crate) fn note_on_behalf(&mut self, events: Span) {
        self.on_behalf.insert_span(events);
    }

    pub(crate) fn is_undone_reset(&self, reset: Dot) -> bool {
        self.undone_resets.contains(reset)
    }

    pub(crate) fn note_undone_reset(&mut self, reset: Dot) {
        self.undone_resets.insert(reset);
    }

    /// Whether an undo has taken back an addition to a counter by this event.
    pub(crate) fn is_subtraction(&self, event: Dot) -> bool {
        self.subtractions.contains(event)
    }

    pub(crate) fn note_subtraction(&mut self, event: Dot) {
        self.subtractions.insert(event);
    }

    pub(crate) fn restoration(&mut self) -> &mut Restoration {
        &mut self.restoration
    }

    pub(crate) fn is_rebase(&self) -> bool {
        self.is_rebase
    }

    /// Records that `len` characters from `old` on were restored from `new` on.
    pub(crate) fn note_characters(&mut self, old: Dot, len: u64, new: Dot) {
        self.characters.note(old, len, new);
    }

    /// Records that a list element or tree node was restored as `new`.
    pub(crate) fn note_element(&mut self, old: Dot, new: Dot) {
        self.elements.note(old, 1, new);
    }

    /// Records that a list element was restored under its own id.
    pub(crate) fn note_revived(&mut self, element: Dot) {
        let how = if self.is_lasting(element) { Revived::AfterEdit } else { Revived::AfterUndo };
        self.revived.insert(element, how);
    }

    /// Whether a copy is still there, or an ordinary edit has deleted it.
    fn is_lasting(&self, copy: Dot) -> bool {
        self.revived.contains_key(&copy) || !self.deleted_by_undo.contains(copy)
    }

    /// Records that the marks of these events are [not the work of others](Self::is_own).
    pub(crate) fn note_own_marks(&mut self, events: Span) {
        self.own_marks.insert_span(events);
    }

    /// Records that the copies from `first` on are in a text or list.
    pub(crate) fn note_container(&mut self, first: Dot, path: &Path) {
        if self.container_of(first) != Some(path) {
            self.containers.insert(first, path.clone());
        }
    }

    /// Records that the key at the end of a path has just been restored.
    pub(crate) fn note_key(&mut self, state: &State, path: &Path) {
        if let Some((map, key)) = path.parent()
            && let Some(key) = key.name.as_str()
        {
            let map = state.current_path(&Path::from(map));
            let name = state.current_name(&map, key);
            self.keys.insert((map, name));
        }
    }

    pub(crate) fn note_abandoned(&mut self, map: Path, name: Name) {
        self.abandoned.push((map, name));
    }

    /// Whether a path leads into a value that has given way. A redo there would edit the value of another user.
    pub(crate) fn is_abandoned(&self, path: &Path) -> bool {
        self.abandoned.iter().any(|(map, name)| {
            let below = path.keys().strip_prefix(map.keys()).and_then(<[Key]>::first);
            below.is_some_and(|key| key.name == *name)
        })
    }

    fn container_of(&self, copy: Dot) -> Option<&Path> {
        let (first, path) = self.containers.range(..=copy).next_back()?;
        (first.replica == copy.replica).then_some(path)
    }

    /// Records what an undo or a redo has written and deleted, given its events and the inverses of its edits.
    pub(crate) fn note_undone(&mut self, events: Option<Span>, inverses: &Inverses) {
        if let Some(events) = events {
            self.by_undo.insert_span(events);
        }
        self.note_deletions(&inverses.all);
        self.restoration = Restoration::default();
    }

    fn note_deletions(&mut self, inverses: &[Inverse]) {
        for inverse in inverses {
            match inverse {
                Inverse::All(all) | Inverse::RestoreKey { content: all, .. } => self.note_deletions(all),
                Inverse::RestoreField(field) => self.note_deletions(&field.content),
                Inverse::Insert { first, text, .. } => {
                    let (after, len) = (first.seq - 1, text.chars().count() as u64);
                    self.deleted_by_undo.insert_span(Span { replica: first.replica, after, to: after + len });
                }
                Inverse::RestoreElement { element, .. }
                    if self.revived.get(element) != Some(&Revived::AfterEdit) =>
                {
                    self.revived.remove(element);
                    self.deleted_by_undo.insert(*element);
                }
                _ => {}
            }
        }
    }

    /// Whether this manager, and not another replica, has restored the content of `old` at `new`.
    pub(crate) fn has_restored(&self, old: &Path, new: &Path) -> bool {
        let mut keys = new.keys().iter().enumerate();
        self.path(old) != *old
            || keys
                .any(|(depth, key)| self.keys.contains(&(Path::from(&new.keys()[..depth]), key.name.clone())))
    }

    /// The latest copy of a character or element that no undo or redo has deleted, with its text or list.
    pub(crate) fn lasting_copy(&self, dot: Dot, is_element: bool) -> Option<(&Path, Dot)> {
        let ids = if is_element { &self.elements } else { &self.characters };
        let copy = ids.later(dot).filter(|copy| self.is_lasting(*copy)).last()?;
        Some((self.container_of(copy)?, copy))
    }

    /// The position of a character of `old` in `new`, the text that an undo has restored it as, and whether the
    /// character is visible there. If it is not, this costs the deleted characters that precede it.
    pub(crate) fn place_in_copy(&self, dot: Dot, old: &Text, new: &Text) -> Option<(usize, bool)> {
        let position = |dot: Dot| new.position_of(self.character(dot));
        if let Some(pos) = position(dot) {
            return Some((pos, true));
        }
        // The tombstones that an undo has left behind are not in order with their copies.
        let is_latest =
            |dot: &Dot| self.characters.next(*dot).is_none_or(|copy| old.place_of(copy).is_none());
        let previous = old.preceding(dot)?.filter(is_latest).find_map(position);
        Some((previous.map_or(0, |pos| pos + 1), false))
    }
}

/// Maps old event ids to new ones.
#[derive(Clone, Debug, Default)]
struct IdRuns {
    /// From the first event of a run to the length of the run and its new first event.
    runs: SortedMap<Dot, (u64, Dot)>,
}

impl IdRuns {
    fn note(&mut self, old: Dot, len: u64, new: Dot) {
        self.runs.insert(old, (len, new));
    }

    /// The current id of an event.
    fn now(&self, dot: Dot) -> Dot {
        self.later(dot).last().unwrap_or(dot)
    }

    /// The ids that an event has been given, oldest first.
    fn later(&self, dot: Dot) -> impl Iterator<Item = Dot> {
        // Each step leads to a later event, so this terminates.
        std::iter::successors(self.next(dot), |dot| self.next(*dot))
    }

    fn next(&self, dot: Dot) -> Option<Dot> {
        let (first, (len, new)) = self.runs.range(..=dot).next_back()?;
        (first.replica == dot.replica && dot.seq - first.seq < *len)
            .then(|| Dot::new(new.replica, new.seq + (dot.seq - first.seq)))
    }
}
