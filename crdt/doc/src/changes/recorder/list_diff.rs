//! [`ListDiff`] and [`LogDiff`]: compute what a transaction or merge changed in a list or a log.
//!
//! Placeholders and log entries never change their relative order. It is therefore enough to record which
//! elements were at the placeholders that a change touches, and to compare them with the elements there
//! afterwards. The cost does not depend on the length of the list.

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::log::Log;
use crdt_core::{Dot, Hlc, Span};

use crate::state::list::List;
use crate::state::nodes::{NodeRef, View};
use crate::value::Scalar;

/// The state of the touched part of a list before a change.
#[derive(Clone, Debug)]
pub(super) struct ListDiff {
    /// Whether there was any element.
    pub(super) was_shown: bool,
    /// For each placeholder that was touched: the element there.
    at: SortedMap<Dot, Option<Dot>>,
    /// The placeholders of the first insertion, which had no elements. They are not in `at`.
    inserted: Option<Span>,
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
    #[inline]
    pub(super) fn new(list: &View<'_>) -> Self {
        ListDiff { was_shown: list.list_len() > 0, at: SortedMap::new(), inserted: None }
    }

    /// Records which element is at a placeholder before that may change; the first record of each counts.
    pub(super) fn note(&mut self, list: &View<'_>, placeholder: Dot) {
        if self.inserted.is_some_and(|inserted| inserted.includes(&placeholder.into())) {
            return;
        }
        self.at.entry(placeholder).or_insert_with(|| {
            list.text()?.position_of(placeholder)?;
            element(list.moves(), placeholder)
        });
    }

    /// Records placeholders that are not in the list yet.
    pub(super) fn note_new(&mut self, placeholders: Span) {
        if self.inserted.is_none() && self.at.is_empty() {
            self.inserted = Some(placeholders);
            return;
        }
        for placeholder in placeholders.dots() {
            self.at.entry(placeholder).or_insert(None);
        }
    }

    /// Whether it is evident that no element has gone.
    #[inline]
    pub(super) fn has_only_grown(&self, list: NodeRef<'_>) -> bool {
        self.at.is_empty() && list.moves().is_none()
    }

    /// The index and the ids of the new elements, if one insertion is all that has happened.
    #[inline]
    pub(super) fn only_insertion(&self, now: &View<'_>) -> Option<(usize, Span)> {
        let inserted = self.inserted.filter(|_| self.at.is_empty() && now.moves().is_none())?;
        let order = now.text()?;
        let index = order.position_of(Dot::new(inserted.replica, inserted.after + 1))?;
        // Some of them may have been deleted again.
        let more = inserted.len() as usize - 1;
        let is_whole =
            more == 0 || order.position_of(Dot::new(inserted.replica, inserted.to)) == Some(index + more);
        is_whole.then_some((index, inserted))
    }

    /// The elements that were at touched placeholders.
    pub(super) fn elements(&self) -> impl Iterator<Item = Dot> + '_ {
        self.at.values().copied().flatten()
    }

    /// What has changed since, from the start of the list to its end. `O(log n)` for each touched placeholder.
    pub(super) fn splices(&self, now: &View<'_>) -> Vec<Splice> {
        let Some(order) = now.text() else { return Vec::new() };
        let list = now.moves();
        let inserted = self.inserted.into_iter().flat_map(Span::dots).filter(|id| !self.at.contains_key(id));
        // Finding the place of a placeholder that was deleted long ago would decode the past of the list.
        let touched =
            self.at.iter().filter(|(id, stood)| stood.is_some() || order.position_of(**id).is_some());
        let mut all: Vec<Splice> = Vec::new();
        for (placeholder, pos, is_visible) in order.in_order(touched.map(|(id, _)| *id).chain(inserted)) {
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

/// A longest common subsequence of both orders: the longest increasing run of new places, in the old order. `O(n log
/// n)`.
pub(crate) fn common(old: &[Dot], new: &[Dot]) -> Vec<Dot> {
    if old.is_empty() || new.is_empty() {
        return Vec::new();
    }
    let prefix = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let (old, rest) = (&old[prefix..], &new[prefix..]);
    let place: SortedMap<Dot, usize> = rest.iter().enumerate().map(|(i, dot)| (*dot, i)).collect();
    // `tails[n]`: the run of length n + 1 that ends earliest, as an index into `links`.
    let (mut tails, mut links): (Vec<usize>, Vec<(usize, Option<usize>)>) = (Vec::new(), Vec::new());
    for at in old.iter().filter_map(|dot| place.get(dot)).copied() {
        let length = tails.partition_point(|tail| links[*tail].0 < at);
        links.push((at, length.checked_sub(1).map(|i| tails[i])));
        let link = links.len() - 1;
        match tails.get_mut(length) {
            Some(tail) => *tail = link,
            None => tails.push(link),
        }
    }
    let mut run = Vec::new();
    let mut link = tails.last().copied();
    while let Some((at, before)) = link.map(|link| links[link]) {
        run.push(rest[at]);
        link = before;
    }
    run.reverse();
    new[..prefix].iter().copied().chain(run).collect()
}
