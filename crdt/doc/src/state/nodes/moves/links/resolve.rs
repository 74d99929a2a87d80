//! Chooses the locations of the records that a change may have affected.
//!
//! Each record has one parent, so cycles are disjoint, and breaking one leaves the others as they are. The result
//! therefore does not depend on the order in which the records are visited, or in which a replica got the moves.

use crdt_core::codec::Reader;
use crdt_core::internal::sorted::SortedSet;

use super::probe::Probe;
use super::{Links, Location};
use crate::state::nodes::{NodeIdx, Table};

/// The depth of every record that is beyond the limit on nesting, or inside a deleted one.
pub(super) const TOO_DEEP: usize = Reader::MAX_DEPTH + 1;

impl Links {
    /// Resolves the dirty records, and returns all whose location may have changed.
    pub(super) fn resolve(&mut self, table: &Table) -> SortedSet<NodeIdx> {
        let mut affected = std::mem::take(&mut self.dirty);
        // Any move may have broken the cycle for which another one was reverted.
        affected.append(&mut self.reverted);
        for record in &affected {
            self.unwatch(*record);
            self.choose(table, *record, 0);
        }

        let mut acyclic = SortedSet::new();
        let mut pending: Vec<NodeIdx> = affected.iter().copied().collect();
        while let Some(record) = pending.pop() {
            let cycle = self.cycle_above(table, record, &mut acyclic);
            if let Some(loser) = self.loser_in(table, &cycle) {
                self.choose(table, loser, self.records[&loser].chosen + 1);
                self.reverted.insert(loser);
                affected.insert(loser);
                pending.push(loser);
            }
        }

        self.update_depths(table, &mut affected);
        affected
    }

    pub(super) fn unwatch(&mut self, record: NodeIdx) {
        for slot in std::mem::take(&mut self.record_mut(record).watched) {
            self.watchers.set(slot.parent, &slot.name, record, false);
        }
    }

    /// Gives a record the first usable one of its choices from an index on.
    fn choose(&mut self, table: &Table, node: NodeIdx, first: usize) {
        let record = &self.records[&node];
        let home = table.slot_of(node);
        let mut probe = Probe::new(table, self);
        let count = record.choices.len();
        let mut found = None;
        let mut chosen = if probe.exists(node) { first } else { 2 * count };
        while chosen < 2 * count {
            let slot = &record.choices[chosen % count].slot;
            // Two users who exchange records can each reuse a key of one record, and leave another key vacant.
            found = if chosen < count {
                probe.is_usable(node, slot).then(|| slot.clone())
            } else {
                probe.vacant_key(slot)
            };
            if found.is_some() {
                break;
            }
            chosen += 1;
            // Its home is better than the key of another.
            if chosen == count && probe.is_usable(node, &home) {
                chosen = 2 * count;
            }
        }
        let takes_vacant_key = found.is_some() && chosen >= count;
        let resolved = match found {
            _ if record.is_deleted() => Location::Nowhere,
            Some(slot) if slot != home => Location::Slot(slot),
            _ => Location::Home,
        };
        if resolved == Location::Home {
            // Only the names on the way there are of interest.
            probe.is_usable(node, &home);
        }
        let seen = probe.into_seen();

        for slot in &seen {
            self.watchers.set(slot.parent, &slot.name, node, true);
        }
        if takes_vacant_key {
            self.reverted.insert(node);
        }
        let record = self.record_mut(node);
        record.chosen = chosen;
        record.resolved = resolved;
        record.watched.extend(seen);
    }

    /// The container that a node has been resolved to be in.
    fn resolved_parent(&self, table: &Table, node: NodeIdx) -> Option<NodeIdx> {
        match self.records.get(&node).map(|record| &record.resolved) {
            // Its old place may be gone, and falling back from there must not close a cycle that displaces others.
            _ if self.lifted.contains(&node) => None,
            None | Some(Location::Home) => table.parent(node),
            Some(Location::Slot(slot)) => Some(slot.parent),
            Some(Location::Nowhere) => None,
        }
    }

    /// The nodes of the cycle that the way up from a record leads into, if there is one.
    fn cycle_above(&self, table: &Table, record: NodeIdx, acyclic: &mut SortedSet<NodeIdx>) -> Vec<NodeIdx> {
        let mut way = Vec::new();
        let mut visited = SortedSet::new();
        let mut next = Some(record);
        while let Some(node) = next.filter(|node| !acyclic.contains(node)) {
            if !visited.insert(node) {
                return way.into_iter().skip_while(|earlier| *earlier != node).collect();
            }
            way.push(node);
            next = self.resolved_parent(table, node);
        }
        for node in way {
            acyclic.insert(node);
        }
        Vec::new()
    }

    /// The record whose move is reverted to break a cycle: the latest of those that have somewhere else to go.
    fn loser_in(&mut self, table: &Table, cycle: &[NodeIdx]) -> Option<NodeIdx> {
        let mut loser = None;
        for node in cycle {
            // Homes alone form no cycle, so some record remains.
            let Some(record) = self.records.get(node).filter(|record| record.resolved != Location::Home)
            else {
                continue;
            };
            let mut probe = Probe::new(table, self);
            let mut others = record.choices.iter().skip(record.chosen + 1);
            let can_leave = others.any(|choice| probe.is_usable(*node, &choice.slot))
                || probe.is_usable(*node, &table.slot_of(*node));
            loser = loser.max(Some((
                can_leave,
                record.choices[record.chosen % record.choices.len()].rank,
                *node,
            )));

            // If that answer changes, another record may be the loser.
            for slot in probe.into_seen() {
                if !self.records[node].watched.contains(&slot) {
                    self.watchers.set(slot.parent, &slot.name, *node, true);
                    self.record_mut(*node).watched.push(slot);
                }
            }
        }
        loser.map(|(.., node)| node)
    }

    /// Updates the depths of some records and of those inside them, and adds the records that cross the limit.
    fn update_depths(&mut self, table: &Table, affected: &mut SortedSet<NodeIdx>) {
        let mut pending: Vec<NodeIdx> = affected.iter().copied().collect();
        while let Some(node) = pending.pop() {
            let depth = self.resolved_depth(table, node);
            if depth < TOO_DEEP {
                self.greatest_depth = self.greatest_depth.max(depth);
            }
            let old_depth = std::mem::replace(&mut self.record_mut(node).depth, depth);
            if (old_depth == TOO_DEEP) != (depth == TOO_DEEP) {
                affected.insert(node);
            }
            if old_depth != depth {
                let home = table.slot_of(node);
                pending.extend(self.watchers.at(home.parent, &home.name.without_generation()));
            }
        }
    }

    pub(super) fn resolved_depth(&self, table: &Table, mut node: NodeIdx) -> usize {
        for depth in 0..TOO_DEEP {
            // The guests of a lifted record stay in it, whatever happens to the place that it has left.
            if self.lifted.contains(&node) {
                return TOO_DEEP.min(depth + self.records[&node].depth);
            }
            match self.resolved_parent(table, node) {
                Some(parent) => node = parent,
                None if node == NodeIdx::ROOT => return depth,
                None => break,
            }
        }
        TOO_DEEP
    }

    /// The location at which a resolved record is to be shown.
    pub(super) fn due_location(&self, node: NodeIdx) -> Location {
        let record = &self.records[&node];
        // Readers recurse, so concurrent or forged moves must not nest records without limit.
        let is_too_deep = record.depth == TOO_DEEP && record.resolved != Location::Home;
        if self.lifted.contains(&node) || is_too_deep { Location::Nowhere } else { record.resolved.clone() }
    }
}
