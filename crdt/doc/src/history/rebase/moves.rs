//! Finds the unsent moves to other lists and keys, and the unsent deletions of moved records.

use crdt_core::internal::is_within;
use crdt_core::internal::sort::LeanSort;

use super::{Finder, RebasedChange, RebasedEdit, has_place};
use crate::changes::moves::inverse::{RecordEdit, Site};
use crate::changes::undo::inverse::Inverse;
use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::path::{Name, Path};
use crate::value::Scalar;

impl Finder<'_> {
    /// These edits come last, when the containers that they lead into have been created.
    pub(super) fn records(&mut self) {
        let nodes = self.stale.nodes();
        let mut records = nodes.records();
        let has_news =
            |record: NodeIdx| nodes.entry_of(record).is_some_and(|entry| !is_within(entry, self.knows()));
        records.retain(|record| has_news(*record) || self.onto.is_in_trash(&nodes.path(*record)));
        // Outer records go first, and those in one list from left to right, so that each finds its neighbour.
        let index = |record| nodes.view(nodes.shown_in(record)?.parent).index_of(nodes.shown_item(record)?);
        records.lean_sort_by_key(|record| (nodes.shown_depth(*record), index(*record)));
        for record in records {
            let home = nodes.path(record);
            if nodes.is_trashed(record) {
                let value = self.onto.value_of(&home).filter(|_| self.onto.shows(&home));
                if let Some((value, bin)) = value.zip(Site::of(self.stale, record)) {
                    self.note(&home, RebasedChange::Dropped(value), RecordEdit::Put(bin).of(home.clone()));
                }
            } else if !nodes.is_deleted_record(record) {
                self.edits.extend(self.unsent_move(record, home));
            } else if let Some(value) = self.onto.value_of(&home).filter(|_| self.onto.shows(&home)) {
                self.note(&home, RebasedChange::Dropped(value), RecordEdit::Delete.of(home.clone()));
            }
        }
    }

    /// Finds the records that the stale document has deleted without knowing that they have moved.
    pub(super) fn deleted_before_moves(&mut self) {
        for home in moved_by_others(self.stale, self.onto) {
            let is_recorded = self
                .stale
                .nodes()
                .number_at(&home)
                .is_some_and(|node| self.stale.nodes().is_deleted_record(node));
            if !is_recorded
                && self.has_deleted(&home)
                && let Some(value) = self.onto.value_of(&home)
            {
                self.note(&home, RebasedChange::Dropped(value), RecordEdit::Delete.of(home.clone()));
            }
        }
    }

    /// Whether the stale document has deleted a container that the target still has.
    pub(super) fn has_deleted(&self, home: &Path) -> bool {
        let mut is_removed = false;
        if !self.stale.shows(home) && !self.stale.is_in_trash(home) {
            self.onto.for_each_event(home, &mut |event| is_removed |= self.stale.version().contains(event));
        }
        is_removed
    }

    fn unsent_move(&self, record: NodeIdx, home: Path) -> Option<RebasedEdit> {
        let (stale, onto) = (self.stale, self.onto);
        let (placements, _) = stale.nodes().entry_of(record)?;
        let is_away =
            |state: &State| state.nodes().number_at(&home).is_some_and(|node| state.nodes().is_away(node));
        // Restoring a record from the trash removes a move, and writes none.
        let is_restored = onto
            .nodes()
            .number_at(&home)
            .and_then(|node| onto.nodes().deletion_of(node))
            .is_some_and(|(event, _)| stale.version().contains(event));
        if is_within(placements, self.knows()) && !is_restored || !is_away(stale) && !is_away(onto) {
            return None;
        }
        let mut site = Site::of(stale, record)?;
        // Others may have deleted the neighbour, whose tombstone may be gone.
        while let Some(left) =
            site.left.filter(|left| self.knows().contains(*left) && !has_place(onto, &site.parent, *left))
        {
            site.left = stale.left_of(&site.parent, left);
        }
        let pointer = stale.pointer(&home)?;
        let value = stale.get(&pointer).unwrap_or(Scalar::Null.into());
        let has_destination =
            onto.pointer(&site.parent).is_some() || self.is_part_of_another_edit(&site.parent);
        if self.is_unsent_record(&home) {
            let redo = RecordEdit::Restore(site, Inverse::content_of(stale, &home)).of(home);
            return Some(RebasedEdit {
                pointer,
                what: RebasedChange::Made(value),
                has_place: has_destination,
                redo,
            });
        }
        let has_place = has_destination && (onto.shows(&home) || onto.is_in_trash(&home));
        Some(RebasedEdit {
            pointer,
            what: RebasedChange::Moved(value),
            has_place,
            redo: RecordEdit::Put(site).of(home),
        })
    }

    /// Whether the target document has never had the container at a path.
    pub(super) fn is_unsent_record(&self, home: &Path) -> bool {
        let mut is_known = self.onto.shows(home);
        self.stale.for_each_event(home, &mut |event| is_known |= self.knows().contains(event));
        !is_known
    }

    /// Whether the stale document has moved or deleted what the target shows under a name, as a record.
    pub(super) fn has_left(&self, parent: &Path, name: &Name) -> bool {
        let home = self.onto.shown_path(parent, name);
        home.and_then(|home| self.stale.nodes().number_at(&home)).is_some_and(|node| {
            let nodes = self.stale.nodes();
            nodes.is_away(node) || nodes.is_live_record(node)
        })
    }
}

/// The homes of the records that `onto` shows in places of which `stale` knows nothing.
pub(crate) fn moved_by_others(stale: &State, onto: &State) -> Vec<Path> {
    let nodes = onto.nodes();
    let mut homes = Vec::new();
    for record in nodes.records().into_iter().filter(|record| nodes.is_away(*record)) {
        let is_unseen = nodes.entry_of(record).is_some_and(|(moves, _)| !is_within(moves, stale.version()));
        if is_unseen && nodes.shown_in(record).is_some() {
            homes.push(nodes.path(record));
        }
    }
    homes
}

impl RebasedEdit {
    /// The home of the record that the edit moves to another list or key.
    pub(crate) fn moved_record(&self) -> Option<&Path> {
        match &self.redo {
            Inverse::Record { home, edit } if matches!(**edit, RecordEdit::Put(_)) => Some(home),
            _ => None,
        }
    }
}
