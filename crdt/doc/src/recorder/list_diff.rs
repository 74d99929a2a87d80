//! [`ListDiff`] and [`LogDiff`]: compute what a transaction or merge changed in a list or a log.
//!
//! Placeholders and log entries never change their relative order. It is therefore enough to record which
//! elements were at the placeholders that a change touches, and to compare them with the elements there
//! afterwards. The cost does not depend on the length of the list.

use crdt_core::log::Log;
use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted::SortedMap;
use crdt_core::{Dot, Hlc};

use crate::state::list::List;
use crate::text::Text;
use crate::value::Scalar;

/// The state of the touched part of a list before a change.
#[derive(Clone, Debug)]
pub(super) struct ListDiff {
    /// Whether there was any element.
    pub(super) was_shown: bool,
    /// For each placeholder that was touched: the element there.
    at: SortedMap<Dot, Option<Dot>>,
}

/// A splice: adjacent elements that were removed (`gone`), and those inserted in their place (`come`).
#[derive(Debug)]
pub(super) struct Splice {
    /// How many elements precede it now.
    pub(super) index: usize,
    pub(super) gone: Vec<Dot>,
    pub(super) come: Vec<Dot>,
}

impl Splice {
    /// Adds what was removed and inserted at an index to the changes before it.
    pub(super) fn add(all: &mut Vec<Splice>, index: usize, gone: Option<Dot>, come: Option<Dot>) {
        // Unless the two touch, there are unchanged elements between them.
        match all.last_mut().filter(|last| last.index + last.come.len() == index) {
            Some(last) => {
                last.gone.extend(gone);
                last.come.extend(come);
            }
            None => {
                let [gone, come] = [gone, come].map(|element| element.into_iter().collect());
                all.push(Splice { index, gone, come });
            }
        }
    }
}

/// The element at a placeholder.
fn element(list: Option<&List>, placeholder: Dot) -> Option<Dot> {
    list.map_or(Some(placeholder), |list| list.element(placeholder))
}

impl ListDiff {
    /// The state before a change of the list with this order, if there is one.
    pub(super) fn new(list: Option<&List>, order: Option<&Text>) -> Self {
        let len = order.map_or(0, |order| list.map_or(order.len(), |list| list.len(order)));
        ListDiff { was_shown: len > 0, at: SortedMap::new() }
    }

    /// Records which elements are at placeholders before that may change; the first record of each counts.
    pub(super) fn note(
        &mut self,
        list: Option<&List>,
        order: Option<&Text>,
        placeholders: impl Iterator<Item = Dot>,
    ) {
        for placeholder in placeholders {
            let is_here = || order.is_some_and(|order| order.position_of(placeholder).is_some());
            let stood = || is_here().then(|| element(list, placeholder)).flatten();
            self.at.entry(placeholder).or_insert_with(stood);
        }
    }

    /// The elements that were at touched placeholders.
    pub(super) fn elements(&self) -> impl Iterator<Item = Dot> + '_ {
        self.at.values().copied().flatten()
    }

    /// What has changed since, from the start of the list to its end. `O(log n)` for each touched placeholder.
    pub(super) fn splices(&self, list: Option<&List>, order: &Text) -> Vec<Splice> {
        let mut all: Vec<Splice> = Vec::new();
        for (placeholder, pos, is_visible) in order.in_order(self.at.keys().copied()) {
            let stood = self.at.get(&placeholder).copied().flatten();
            let stands = element(list, placeholder).filter(|_| is_visible);
            if stood != stands {
                let index = list.map_or(pos, |list| list.before(order, pos));
                Splice::add(&mut all, index, stood, stands);
            }
        }
        all
    }
}

/// What was in a log before it changed.
#[derive(Clone, Debug)]
pub(super) struct LogDiff {
    /// Whether there was any entry.
    pub(super) was_shown: bool,
    /// For each entry that was touched: its stamp, if it was there.
    at: SortedMap<Dot, Option<Hlc>>,
}

impl LogDiff {
    pub(super) fn new(log: Option<&Log<Scalar>>) -> Self {
        LogDiff { was_shown: log.is_some_and(|log| !log.is_empty()), at: SortedMap::new() }
    }

    /// Records entries before they are added or removed; the first record of each counts.
    pub(super) fn note(&mut self, log: Option<&Log<Scalar>>, entries: impl Iterator<Item = Dot>) {
        for entry in entries {
            self.at.entry(entry).or_insert_with(|| log?.stamp(entry));
        }
    }

    /// What has changed since, from the start of the log to its end. `O(log n)` for each touched entry.
    pub(super) fn splices(&self, log: &Log<Scalar>) -> Vec<Splice> {
        let changed = self.at.iter().filter_map(|(entry, before)| {
            let now = log.stamp(*entry);
            (before.is_some() != now.is_some()).then_some((before.or(now)?, *entry, now.is_some()))
        });
        let mut changed: Vec<(Hlc, Dot, bool)> = changed.collect();
        changed.lean_sort_unstable();
        let mut all = Vec::new();
        for (stamp, entry, came) in changed {
            Splice::add(&mut all, log.rank(stamp, entry), (!came).then_some(entry), came.then_some(entry));
        }
        all
    }
}
