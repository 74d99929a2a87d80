//! Finds the moves to other lists and keys that have not taken effect, and the edits in deleted records.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, Hlc};

use crate::changes::change::{Candidate, Conflict, Rule};
use crate::changes::conflicts::{ConflictFinder, as_scalar};
use crate::changes::recorder::Recorder;
use crate::graph::derived::Purpose;
use crate::state::container_id::ContainerId;
use crate::state::nodes::moves::{Address, Liveness, Placement};
use crate::state::nodes::{Dormant, NodeIdx};
use crate::state::path::{ContainerType, Key, Path};
use crate::value::Scalar;

/// A conflict, and the events that take part in it.
type Found = (Conflict, Vec<Dot>);

impl ConflictFinder<'_> {
    pub(in crate::changes) fn record_conflicts(&self) -> Vec<Conflict> {
        let nodes = self.state.nodes();
        // The numbers of nodes differ between replicas.
        let mut by_home: SortedMap<Path, Conflict> = SortedMap::new();
        for record in nodes.records() {
            if let Some((conflict, _)) = self.record_conflict(record) {
                by_home.insert(nodes.path(record), conflict);
            }
        }
        for home in nodes.dormant_homes(Dormant::Deleted) {
            if let Some((conflict, _)) = self.dormant_conflict(&home) {
                by_home.insert(home, conflict);
            }
        }
        by_home.into_values().collect()
    }

    /// Like [`deletion_conflict`](Self::deletion_conflict), for a record of which only text can be left.
    fn dormant_conflict(&self, home: &Path) -> Option<Found> {
        let (_, liveness) = self.state.nodes().moves()?.entry(&Address(home.clone()))?;
        let (deletion, ..) = liveness.candidates().find(|(.., liveness)| **liveness == Liveness::Deleted)?;
        let mut lost = self.left_at(home);
        lost.retain(|(event, _)| !self.state.forgotten().contains(*event));
        self.loss(&Path::default(), None, deletion, lost)
    }

    /// Adds the conflicts of this kind that a merge created.
    pub(in crate::changes) fn add_new_record_conflicts(
        &self,
        recorder: &Recorder,
        found: &mut Vec<Conflict>,
    ) {
        let nodes = self.state.nodes();
        let mut records = recorder.resolved_records(nodes);
        for written in recorder.written() {
            if let Some(record) = nodes
                .record_around(written)
                .filter(|record| nodes.is_deleted_record(*record) || nodes.trashed_around(*record).is_some())
                && records.iter().all(|(other, _)| *other != record)
            {
                records.push((record, false));
            }
        }
        for (record, has_moved) in records {
            if let Some((conflict, events)) = self.record_conflict(record)
                && (has_moved || events.iter().any(|event| recorder.new_events().contains(*event)))
            {
                found.push(conflict);
            }
        }
    }

    fn record_conflict(&self, record: NodeIdx) -> Option<Found> {
        let nodes = self.state.nodes();
        let home = nodes.path(record);
        let (placements, _) = nodes.entry_of(record)?;
        let mut moves: Vec<_> = placements.candidates().collect();
        moves.retain(|(_, stamp, _)| !nodes.is_initial_placement(record, *stamp));
        let Some(path) = self.state.pointer(&home).filter(|_| self.state.shows(&home)) else {
            return self.deletion_conflict(record, &moves);
        };

        let slot = nodes.slot_of(record, nodes.location(record)).filter(|_| nodes.is_away(record));
        let here = slot.map_or(Address(home), |slot| nodes.address_of(record, &slot));
        let mut events: Vec<Dot> = moves.iter().map(|(event, ..)| *event).collect();
        let mut losers = Vec::new();
        for (event, stamp, placement) in moves.iter().filter(|(.., placement)| placement.to != here) {
            losers.push(self.move_to(&placement.to, *event, Some(*stamp)));
        }
        if let Some((event, stamp)) = self.unseen_reordering(record, &events) {
            losers.push(self.move_to(&Address(nodes.path(record)), event, Some(stamp)));
            events.push(event);
        }

        let (latest_event, _, latest) = moves.first().filter(|_| !losers.is_empty())?;
        let rule = if latest.to == here {
            Rule::Later
        } else if nodes.has_yielded_to_cycle(record) {
            Rule::Circle
        } else {
            Rule::RemovalWins
        };
        let winner = match moves.iter().find(|(.., placement)| placement.to == here) {
            Some((event, stamp, _)) => self.move_to(&here, *event, Some(*stamp)),
            // The record has stayed where the author of the latest move found it.
            None => self.move_to(&here, *latest_event, None),
        };
        Some((Conflict::new(path, rule, winner, losers), events))
    }

    /// A move within the list of a record's home, of which the moves that took it from there did not know.
    fn unseen_reordering(&self, record: NodeIdx, moves: &[Dot]) -> Option<(Dot, Hlc)> {
        let nodes = self.state.nodes();
        let element = nodes.key(record).item_name().filter(|_| nodes.is_away(record))?;
        let (event, stamp, _) = nodes.get(nodes.parent(record)?).moves()?.moves(element)?.latest()?;
        let was_seen = self.state.forgotten().contains(event)
            || moves.iter().any(|later| self.state.graph().saw(*later, event));
        (!was_seen).then_some((event, stamp))
    }

    /// The moves and edits of a record that is not shown. They are reported at the root, since it has no place.
    fn deletion_conflict(&self, record: NodeIdx, moves: &[(Dot, Hlc, &Placement)]) -> Option<Found> {
        let nodes = self.state.nodes();
        let home = nodes.path(record);
        let mut lost = Vec::new();
        for (event, _, placement) in moves.iter().filter(|(.., placement)| placement.to.0 != home) {
            lost.push((*event, self.destination(&placement.to)));
        }
        // At its home, a record is an ordinary container, whose remains are reported there.
        if nodes.is_away(record) {
            lost.append(&mut self.left_at(&home));
        }
        lost.retain(|(event, _)| !self.state.forgotten().contains(*event));
        // A later release may give a new field to an initial record that is deleted.
        lost.retain(|(event, _)| Purpose::of(event.replica) != Some(Purpose::Initial));

        // The trash loses nothing, but those whose work has gone there unseen have to be told.
        if let Some((entry, deletion)) = self.entry_around(record) {
            let is_deletion = |event: &Dot| {
                moves.iter().any(|(other, _, placement)| other == event && placement.is_deletion())
            };
            // The deleter's own work is no news to it, unless another's has beaten it there.
            let is_news =
                |event: &Dot| event.replica != deletion.replica || self.beaten_value(*event).is_some();
            lost.retain(|(event, _)| is_news(event) && !is_deletion(event));
            // The deleter may have seen a value, and not the write that has beaten it.
            let graph = self.state.graph();
            let is_beaten_unseen =
                |event: Dot| self.victor_over(event).is_some_and(|victor| !graph.saw(deletion, victor));
            let mut beaten: Vec<_> = lost.extract_if(.., |(event, _)| is_beaten_unseen(*event)).collect();
            graph.retain_unseen(deletion, &mut lost)?;
            lost.append(&mut beaten);
            return self.loss_in_entry(entry, deletion, lost);
        }

        // Nobody has deleted this record, but all its places are gone. The conflict is the only way to its content.
        let (_, liveness) = nodes.entry_of(record)?;
        let mut last_move = moves.first().map(|(event, ..)| *event);
        if self.state.is_declared() && nodes.is_live_record(record) {
            // A record that has been restored to its home has no move left.
            last_move = last_move.or(liveness.latest().map(|(event, ..)| event));
            lost.extend(last_move.zip(nodes.view(record).value().map(as_scalar)));
        }

        let deletion = liveness.candidates().find(|(.., liveness)| **liveness == Liveness::Deleted);
        let deletion = deletion.map(|(event, ..)| event).or_else(|| self.deletion_on(&home));
        // A record that is in the trash of a tree, or nested too deeply, is hidden by its own move.
        let cause = deletion.or(last_move)?;
        self.loss(&Path::default(), None, cause, lost)
    }

    /// What a removal inside a record in the trash has dropped, if the user who deleted the record could not know of it.
    /// The entry does not show these edits.
    pub(in crate::changes) fn loss_in_trash(
        &self,
        path: &Path,
        removal: Dot,
        mut lost: Vec<(Dot, Scalar)>,
    ) -> Option<Found> {
        let graph = self.state.graph();
        let is_trashed = self.state.is_declared() && self.state.is_in_trash(path);
        let (record, _) = self.state.nodes().record_on(path).filter(|_| is_trashed)?;
        let (entry, deletion) = self.entry_around(record)?;
        if graph.saw(deletion, removal) {
            return None;
        }
        // The conflict of the record itself has the edits that its deletion had not seen.
        lost.retain(|(event, _)| graph.saw(deletion, *event));
        let (conflict, mut events) = self.loss_in_entry(entry, removal, lost)?;
        events.push(deletion);
        Some((conflict, events))
    }

    /// The record in the trash that is or holds a record, and the event that has moved it there.
    fn entry_around(&self, record: NodeIdx) -> Option<(NodeIdx, Dot)> {
        let nodes = self.state.nodes();
        let entry = nodes.trashed_around(record)?;
        Some((entry, nodes.deletion_of(entry)?.0))
    }

    fn loss_in_entry(&self, entry: NodeIdx, removal: Dot, lost: Vec<(Dot, Scalar)>) -> Option<Found> {
        let (conflict, events) = self.loss(&Path::default(), None, removal, lost)?;
        let trashed = ContainerId::of(self.state.nodes().path(entry));
        Some((Conflict { trashed, ..conflict }, events))
    }

    /// The event that has deleted an element or a key on a path, if it has left a tombstone.
    fn deletion_on(&self, path: &Path) -> Option<Dot> {
        let mut tombstones = Vec::new();
        for (list, element) in path.elements_above() {
            tombstones.push(list.child(Key::item(element, ContainerType::Deleted)));
        }
        if let Some((map, name)) = self.state.deleted_on(path) {
            tombstones.push(map.child(Key::generation_of(name.as_str()?)));
        }
        tombstones.iter().find_map(|tombstone| self.last_event(tombstone))
    }

    fn move_to(&self, slot: &Address, event: Dot, stamp: Option<Hlc>) -> Candidate {
        Candidate { value: self.destination(slot), author: event.replica, stamp }
    }

    /// The JSON pointer of the list or key that a move leads to; null if it is gone.
    fn destination(&self, Address(slot): &Address) -> Scalar {
        let pointer =
            slot.parent().and_then(|(above, key)| self.state.pointer_of_slot(&above.into(), &key.name));
        pointer.map_or(Scalar::Null, Scalar::from)
    }
}
