//! Reviews the elements that a write has added, removed and moved in a list.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crdt::doc::Value;
use crdt::internal::IdScope;

use super::alignment::{Alignment, Gap};
use super::review::{Change, Review, Side};
use super::tally::id_as_json;
use super::text::node_type;

/// One list in the base, the write and the document.
struct Lists<'v> {
    base: &'v [Value],
    written: &'v [Value],
    current: &'v [Value],
    ours: Alignment,
    theirs: Alignment,
    /// For the JSON of each element that others have added, the gaps in the base where they did so.
    their_additions: BTreeMap<String, Vec<Range<usize>>>,
    /// The records among those, by the JSON of their ids.
    their_records: BTreeMap<String, &'v Value>,
    id_scope: IdScope,
}

impl<'v> Lists<'v> {
    fn new([base, written, current]: [&'v [Value]; 3], key: Option<&str>) -> Self {
        let ours = Alignment::new(base, written, key);
        let theirs = Alignment::new(base, current, key);
        let mut their_additions: BTreeMap<String, Vec<Range<usize>>> = BTreeMap::new();
        let id_scope = IdScope::of_lists(&[written, current]);
        let mut their_records = BTreeMap::new();
        for gap in theirs.gaps() {
            for element in theirs.added(gap).into_iter().map(|index| &current[index]) {
                their_additions.entry(element.to_string()).or_default().push(gap.old.clone());
                their_records.extend(id_as_json(element, id_scope).map(|id| (id, element)));
            }
        }
        Lists { base, written, current, ours, theirs, their_additions, their_records, id_scope }
    }

    /// What the write has of an element of the base.
    fn written(&self, index: usize) -> Option<&'v Value> {
        self.ours.target(index).map(|target| &self.written[target])
    }

    /// What the document has of it.
    fn current(&self, index: usize) -> Option<&'v Value> {
        self.theirs.target(index).map(|target| &self.current[target])
    }

    /// Whether each side has put something of its own in the place of an element.
    fn is_replaced_twice(&self, index: usize) -> bool {
        let [ours, theirs] =
            [(&self.ours, self.written), (&self.theirs, self.current)].map(|(side, list)| {
                BTreeSet::from_iter(side.replacements(index).into_iter().map(|added| list[added].to_string()))
            });
        !ours.is_subset(&theirs) && !theirs.is_subset(&ours)
    }

    /// Whether others have added an equal element in the same place. Each of theirs counts for one of ours.
    fn take_addition(&mut self, element: &Value, gap: &Range<usize>) -> bool {
        let Some(places) = self.their_additions.get_mut(&element.to_string()) else { return false };
        let found = places.iter().position(|place| place.start <= gap.end && gap.start <= place.end);
        found.map(|index| places.swap_remove(index)).is_some()
    }
}

/// What becomes of the removal of an element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    Stands,
    /// Others have removed it too.
    Repeated,
    Conflicts,
}

impl Review<'_> {
    /// Returns the written list with the changes that stay.
    pub(super) fn list(&mut self, lists: [&[Value]; 3]) -> Value {
        let mut lists = Lists::new(lists, self.key_field().as_deref());
        if lists.ours.has_moves() && !self.takes_back_moves() {
            self.check_order(&lists);
        }
        let mut rest = Vec::new();
        for gap in lists.ours.gaps().to_vec() {
            self.gap(&mut lists, &gap, &mut rest);
            if gap.old.end < lists.base.len() {
                rest.extend(self.element(&lists, gap.old.end));
            }
        }
        Value::List(rest)
    }

    /// A kind of document without moves reorders a list by copying some elements, and the copies lack what others have
    /// done there. Which ones it copies is its own choice.
    fn check_order(&mut self, lists: &Lists<'_>) {
        for (index, element) in lists.base.iter().enumerate() {
            let (written, current) = (lists.written(index), lists.current(index));
            if written.is_none() || current == Some(element) {
                continue;
            }
            let is_moved = lists.ours.target(index).and_then(|to| lists.ours.moved_from(to)).is_some();
            let is_lost = match current {
                // The write has not edited it, so the merge must have it just as the document does.
                Some(current) if written == Some(element) && !self.reviews_lines() => {
                    !self.merge_has_element(current)
                }
                // If the write has edited it in its place, that edit is the likelier cause.
                _ if !is_moved && written != Some(element) => false,
                _ => self.change(Side::Theirs, Some(element), current).is_suspect,
            };
            let is_misplaced = node_type(element).is_some()
                && current.is_some_and(|current| self.has_left_words_behind(element, current));
            if is_lost || is_misplaced {
                self.take_back(&Change::reordering());
                return;
            }
        }
    }

    /// Reviews an element of the base that the write has too.
    fn element(&mut self, lists: &Lists<'_>, index: usize) -> Option<Value> {
        let versions = [Some(&lists.base[index]), lists.written(index), lists.current(index)];
        if let Some(written) = lists.written(index)
            && lists.theirs.adds_beside(index)
            && self.is_mixed_with_new_line(&lists.base[index], written)
        {
            let change = self.change(Side::Ours, versions[0], versions[1]);
            self.at_index(index, |review| review.refuse(&change, versions));
            return versions[0].cloned();
        }
        self.at_index(index, |review| review.value(versions))
    }

    /// In a single text, words at the edge of a line and a new line beside it compete for one place.
    fn is_mixed_with_new_line(&self, line: &Value, changed: &Value) -> bool {
        self.reviews_lines() && self.has_left_words_behind(line, changed)
    }

    fn gap(&mut self, lists: &mut Lists<'_>, gap: &Gap, rest: &mut Vec<Value>) {
        let mut removals = BTreeMap::new();
        for index in gap.old.clone().filter(|index| lists.written(*index).is_none()) {
            let change = self.change(Side::Ours, Some(&lists.base[index]), None);
            removals.insert(index, (self.judge_removal(lists, index, &change), change));
        }
        let mut additions = BTreeMap::new();
        for index in lists.ours.added(gap) {
            additions.insert(index, self.change(Side::Ours, None, Some(&lists.written[index])));
        }

        // New elements in the place of removed ones replace them, as a summary does. That is one change.
        let is_contested = removals.values().any(|(removal, _)| *removal == Removal::Conflicts)
            || additions.values().any(|change| self.is_unwanted(change));
        let is_refused = is_contested && !removals.is_empty() && !additions.is_empty();
        if is_refused {
            self.refuse_replacement(lists, &Vec::from_iter(removals.keys().copied()), gap);
        }

        for index in gap.old.clone() {
            let element = &lists.base[index];
            match removals.get(&index) {
                Some(_) if is_refused => rest.push(element.clone()),
                Some((Removal::Stands, _)) => {}
                Some((Removal::Repeated, change)) => {
                    self.take_back(change);
                    rest.push(element.clone());
                }
                Some((Removal::Conflicts, change)) => {
                    let versions = [Some(element), None, lists.current(index)];
                    self.at_index(index, |review| review.refuse(change, versions));
                    rest.push(element.clone());
                }
                None if self.takes_back_moves() => {
                    let versions = [Some(element), None, lists.current(index)];
                    self.at_index(index, |review| review.refuse(&Change::reordering(), versions));
                    rest.extend(self.element(lists, index));
                }
                None => {}
            }
        }
        for index in gap.new.clone() {
            if let Some(from) = lists.ours.moved_from(index).filter(|_| !self.takes_back_moves()) {
                rest.extend(self.element(lists, from));
            } else if let Some(change) = additions.get(&index).filter(|_| !is_refused) {
                rest.extend(self.added(lists, index, &gap.old, change));
            }
        }
    }

    fn refuse_replacement(&mut self, lists: &Lists<'_>, removed: &[usize], gap: &Gap) {
        let first = removed.first().copied().unwrap_or_default();
        let base = Value::List(removed.iter().map(|index| lists.base[*index].clone()).collect());
        let written =
            Value::List(lists.ours.added(gap).into_iter().map(|to| lists.written[to].clone()).collect());
        let mut current = Vec::from_iter(removed.iter().filter_map(|index| lists.current(*index)).cloned());
        if lists.current(first).is_none() {
            current.extend(lists.theirs.replacements(first).into_iter().map(|to| lists.current[to].clone()));
        }
        let current = Value::List(current);
        let change = self.change(Side::Ours, Some(&base), Some(&written));
        self.at_index(first, |review| review.refuse(&change, [Some(&base), Some(&written), Some(&current)]));
    }

    fn judge_removal(&self, lists: &Lists<'_>, index: usize, ours: &Change) -> Removal {
        let (element, current) = (&lists.base[index], lists.current(index));
        let theirs = self.change(Side::Theirs, Some(element), current);
        let is_conflict = match current {
            None if !ours.is_move && lists.is_replaced_twice(index) => true,
            // Both have deleted it, or both have moved it.
            None if ours.is_move == theirs.is_move => {
                let is_repeated = ours.is_suspect || self.is_unwanted(ours);
                return if is_repeated { Removal::Repeated } else { Removal::Stands };
            }
            None => theirs.is_suspect,
            Some(current) if current == element => false,
            Some(current) => {
                let is_misplaced =
                    || node_type(element).is_some() && self.has_left_words_behind(element, current);
                theirs.is_suspect || !ours.is_move || is_misplaced()
            }
        };
        if is_conflict || self.is_unwanted(ours) { Removal::Conflicts } else { Removal::Stands }
    }

    /// Returns a new element, unless it is left out.
    fn added(
        &mut self,
        lists: &mut Lists<'_>,
        index: usize,
        gap: &Range<usize>,
        change: &Change,
    ) -> Option<Value> {
        let element = &lists.written[index];
        let may_repeat = change.is_suspect || !change.is_move || self.takes_back_moves();
        if may_repeat && lists.take_addition(element, gap) {
            self.take_back(change);
            return None;
        }
        let namesake = id_as_json(element, lists.id_scope)
            .and_then(|id| lists.their_records.get(&id))
            .filter(|_| !change.is_move);
        let mut neighbours = gap.start.checked_sub(1).into_iter().chain([gap.end]);
        let takes_typing = neighbours.any(|index| {
            let Some(line) = lists.base.get(index) else { return false };
            lists.current(index).is_some_and(|current| self.is_mixed_with_new_line(line, current))
        });
        if namesake.is_some() || takes_typing || self.is_unwanted(change) {
            let versions = [None, Some(element), namesake.copied()];
            self.at_index(gap.start, |review| review.refuse(change, versions));
            return None;
        }
        Some(element.clone())
    }
}
