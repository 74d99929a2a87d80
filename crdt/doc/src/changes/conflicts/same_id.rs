//! Finds the list elements that replicas have created concurrently with one id.

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedMap;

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
        by_id.values().filter_map(|records| self.same_id_conflict(records)).collect()
    }

    /// The id of a record, and the event that wrote it.
    pub(super) fn id_of(&self, record: &Path) -> Option<(Dot, &Scalar)> {
        let field = |name: &str| self.state.plain_field(record, name);
        read_id(IdScope::Document.fields(), field, |(_, id)| Some(id)).map(|(_, id)| id)
    }

    fn same_id_conflict(&self, records: &[Record]) -> Option<Conflict> {
        let graph = self.state.graph();
        // The parts of initial content are concurrent even if one device has written them.
        let are_rivals = |a: Dot, b: Dot| {
            a.replica != b.replica
                && !(is_initial(a.replica) && is_initial(b.replica) || graph.saw(a, b) || graph.saw(b, a))
        };
        let candidate = |(event, path): &Record| {
            Some(Candidate { value: self.state.pointer(path)?.into(), author: event.replica, stamp: None })
        };
        let mut rivals =
            records.iter().filter(|(own, _)| records.iter().any(|(other, _)| are_rivals(*own, *other)));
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
