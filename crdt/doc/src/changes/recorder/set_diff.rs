//! [`SetDiff`]: computes what a transaction or merge changed in a set.

use crdt_core::internal::sorted::SortedMap;

use crate::changes::change::Patch;
use crate::state::leaf::Set;
use crate::value::Scalar;

/// The largest set whose changes are reported by its whole new value.
const MAX_WHOLE_SET: usize = 64;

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
