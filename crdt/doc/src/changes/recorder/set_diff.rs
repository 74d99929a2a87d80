//! [`SetDiff`]: computes what a transaction or merge changed in a set.

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::set::{AwSet, RwSet};

use crate::changes::change::Patch;
use crate::state::container::Container;
use crate::value::Scalar;

/// The largest set whose changes are reported by its whole new value.
const MAX_WHOLE_SET: usize = 64;

/// A set of either kind.
#[derive(Clone, Copy, Debug)]
pub(super) enum Set<'a> {
    AddWins(&'a AwSet<Scalar>),
    RemoveWins(&'a RwSet<Scalar>),
}

impl<'a> Set<'a> {
    pub(super) fn of(container: &'a Container) -> Option<Self> {
        match container {
            Container::Set(set) => Some(Set::AddWins(set)),
            Container::RwSet(set) => Some(Set::RemoveWins(set)),
            _ => None,
        }
    }

    fn len(self) -> usize {
        match self {
            Set::AddWins(set) => set.len(),
            Set::RemoveWins(set) => set.len(),
        }
    }

    /// The present and removed members that these events wrote.
    pub(super) fn written_by(self, events: &DotRanges) -> Vec<&'a Scalar> {
        let contains = |dot| events.contains(dot);
        match self {
            Set::AddWins(set) => set.0.find(events.iter_ranges(), contains),
            Set::RemoveWins(set) => set.0.find(events.iter_ranges(), contains),
        }
    }

    /// All present and removed members.
    pub(super) fn written(self) -> Vec<&'a Scalar> {
        match self {
            Set::AddWins(set) => set.iter().collect(),
            Set::RemoveWins(set) => set.0.iter().map(|(member, _)| member).collect(),
        }
    }

    fn contains(self, member: &Scalar) -> bool {
        match self {
            Set::AddWins(set) => set.contains(member),
            Set::RemoveWins(set) => set.contains(member),
        }
    }

    /// The number of members that are less than `member`.
    fn rank(self, member: &Scalar) -> usize {
        match self {
            Set::AddWins(set) => set.0.rank(member),
            Set::RemoveWins(set) => set.rank(member),
        }
    }
}

/// The state of the touched part of a set before a change.
#[derive(Clone, Debug)]
pub(super) struct SetDiff {
    len: usize,
    /// For each touched member, whether it was in the set.
    touched: SortedMap<Scalar, bool>,
}

impl SetDiff {
    pub(super) fn new(set: Option<Set<'_>>) -> Self {
        SetDiff { len: set.map_or(0, Set::len), touched: SortedMap::new() }
    }

    /// Whether the set was too large to be reported by its whole value.
    pub(super) fn was_large(&self) -> bool {
        self.len > MAX_WHOLE_SET
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Scalar> {
        self.touched.keys()
    }

    /// Records members before they are added or removed. The first record of each counts.
    pub(super) fn note(&mut self, set: Option<Set<'_>>, members: &[&Scalar]) {
        for member in members {
            self.touched
                .entry((*member).clone())
                .or_insert_with(|| set.is_some_and(|set| set.contains(member)));
        }
    }

    /// The splices that turn the old members into those of `set`. Returns `None` if no old member has stayed
    /// untouched, in which case the whole new value is no larger than the change.
    pub(super) fn patches(&self, set: Set<'_>, pointer: &str) -> Option<Vec<Patch>> {
        let mut changed = self.touched.iter().filter(|(member, was_in)| set.contains(member) != **was_in);
        // Clearing a set, or a map around it, records no members. It leaves none that are untouched, though.
        if set.len() == self.members().filter(|member| set.contains(member)).count() {
            let knows_all = self.touched.values().filter(|was_in| **was_in).count() == self.len;
            return (knows_all && changed.next().is_none()).then(Vec::new);
        }
        let mut patches = Vec::new();
        for (member, was_in) in changed {
            let at = set.rank(member);
            let (gone, new) = (usize::from(*was_in), (!was_in).then(|| member.clone().into()));
            match patches.last_mut() {
                Some(Patch::List { index, removed, inserted, .. }) if *index + inserted.len() == at => {
                    *removed += gone;
                    inserted.extend(new);
                }
                _ => {
                    let inserted = new.into_iter().collect();
                    patches.push(Patch::List {
                        path: pointer.to_owned(),
                        index: at,
                        removed: gone,
                        inserted,
                    });
                }
            }
        }
        Some(patches)
    }
}
