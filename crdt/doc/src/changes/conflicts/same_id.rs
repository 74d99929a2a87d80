//! Finds the list elements that replicas have created concurrently with one id.

use crdt_core::Dot;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::{ConflictFinder, is_initial};
use crate::changes::change::{Candidate, Conflict, Rule};
use crate::matching::ids::{IdScope, read_id};
use crate::state::path::Path;
use crate::value::Scalar;

/// The event that wrote the id of a record, and the record's path.
type Record = (Dot, Path);

impl ConflictFinder<'_> {
    pub(super) fn same_id_conflicts(&self) -> Vec<Conflict> {
        if !self.state.is_declared() {
            return Vec::new();
        }
        let mut by_id = SortedMap::<(String, &Scalar), Vec<Record>>::new();
        for record in self.state.listed_maps(&Path::default()) {
            if let Some((event, id)) = self.id_of(&record) {
                by_id.entry((self.state.keys_to(&record), id)).or_default().push((event, record));
            }
        }
        // Once an id repeats on purpose, as in the answers of two rooms, the ids of that kind count only within a list.
        let mut scoped_kinds = SortedSet::new();
        for ((kind, _), records) in &by_id {
            if self.repeats_on_purpose(records) {
                scoped_kinds.insert(kind);
            }
        }
        let mut conflicts = Vec::new();
        for ((kind, _), records) in by_id.iter().filter(|(_, records)| records.len() > 1) {
            if !scoped_kinds.contains(&kind) {
                conflicts.extend(self.same_id_conflict(records));
                continue;
            }
            let mut by_list = SortedMap::<_, Vec<Record>>::new();
            for record in records {
                by_list.entry(self.parent_of(&record.1)).or_default().push(record.clone());
            }
            conflicts.extend(by_list.values().filter_map(|records| self.same_id_conflict(records)));
        }
        conflicts
    }

    /// Whether two lists have records with one id that are no accident: an author knew of the other record, or each
    /// record came with a parent of its own that the other author did not know.
    fn repeats_on_purpose(&self, records: &[Record]) -> bool {
        let Some(((first, first_path), others)) = records.split_first() else { return false };
        let mut elsewhere =
            others.iter().filter(|(_, path)| self.parent_of(path) != self.parent_of(first_path));
        elsewhere.any(|(other, other_path)| {
            let owners = self.owner_id_of(first_path).zip(self.owner_id_of(other_path));
            let have_new_owners = owners.is_some_and(|(a, b)| a.1 != b.1 && self.are_rivals(a.0, b.0));
            have_new_owners || !self.are_rivals(*first, *other)
        })
    }

    /// The list or map that shows a container. One in a block of a loaded file has no node, and has never moved.
    fn parent_of(&self, container: &Path) -> Option<Path> {
        let nodes = self.state.nodes();
        match nodes.number_at(container) {
            Some(node) => Some(nodes.path(nodes.shown_in(node)?.parent)),
            None => container.parent().map(|(above, _)| above.into()),
        }
    }

    /// The id of the nearest map around a record that has one.
    fn owner_id_of(&self, record: &Path) -> Option<(Dot, &Scalar)> {
        let mut around = std::iter::successors(self.parent_of(record), |above| self.parent_of(above));
        around.find_map(|above| self.id_of(&above))
    }

    fn are_rivals(&self, a: Dot, b: Dot) -> bool {
        let graph = self.state.graph();
        // The parts of initial content are concurrent even if one device has written them.
        a.replica != b.replica
            && !(is_initial(a.replica) && is_initial(b.replica) || graph.saw(a, b) || graph.saw(b, a))
    }

    /// The id of a record, and the event that wrote it.
    pub(super) fn id_of(&self, record: &Path) -> Option<(Dot, &Scalar)> {
        let field = |name: &str| self.state.plain_field(record, name);
        read_id(IdScope::Document.fields(), field, |(_, id)| Some(id)).map(|(_, id)| id)
    }

    fn same_id_conflict(&self, records: &[Record]) -> Option<Conflict> {
        let candidate = |(event, path): &Record| {
            Some(Candidate { value: self.state.pointer(path)?.into(), author: event.replica, stamp: None })
        };
        let mut rivals =
            records.iter().filter(|(own, _)| records.iter().any(|(other, _)| self.are_rivals(*own, *other)));
        let first = rivals.next()?;
        Some(Conflict {
            path: self.state.pointer(&first.1)?,
            mark: None,
            item: None,
            trashed: None,
            rule: Rule::SameId,
            winner: candidate(first)?,
            losers: rivals.filter_map(candidate).collect(),
        })
    }
}
