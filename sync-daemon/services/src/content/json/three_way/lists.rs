//! Reviews the elements that a write has added, removed and moved in a list.

use std::collections::BTreeMap;
use std::ops::Range;

use crdt::doc::{ElementMatch, Value, match_elements, match_elements_by};
use crdt::internal::{Passage, block_id, match_passages};

use super::review::{Change, Review, Side, readable};
use super::text::{Text, field, node_type};

/// How the list of one side continues that of the base.
struct Alignment {
    matches: Vec<ElementMatch>,
    /// For each element of the base, its index on this side.
    targets: Vec<Option<usize>>,
    gaps: Vec<Gap>,
}

/// The elements of both lists before one that stays in its place, or before the end.
struct Gap {
    old: Range<usize>,
    new: Range<usize>,
}

impl Alignment {
    fn new(old: &[Value], new: &[Value], key: Option<&str>) -> Self {
        let are_blocks = old.iter().chain(new).all(|element| node_type(element).is_some());
        let matches = match key {
            Some(key) => match_elements_by(old, new, key),
            None if are_blocks => match_blocks(old, new),
            None => match_elements(old, new),
        };

        let mut targets = vec![None; old.len()];
        let mut gaps = Vec::new();
        let (mut old_start, mut new_start) = (0, 0);
        for (to, matched) in matches.iter().enumerate() {
            if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = *matched {
                targets[from] = Some(to);
            }
            if let ElementMatch::Kept(from) = *matched {
                gaps.push(Gap { old: old_start..from, new: new_start..to });
                old_start = from + 1;
                new_start = to + 1;
            }
        }
        gaps.push(Gap { old: old_start..old.len(), new: new_start..new.len() });
        Alignment { matches, targets, gaps }
    }

    /// The indices of the new elements in a gap.
    fn added(&self, gap: &Gap) -> Vec<usize> {
        gap.new.clone().filter(|to| self.matches[*to] == ElementMatch::New).collect()
    }
}

fn match_blocks(old: &[Value], new: &[Value]) -> Vec<ElementMatch> {
    let has_blocks = |block: &Value| Text::of(field(block, "content")).is_none();
    let mut matches = match_passages(&passages(old), &passages(new), &[]);
    for (matched, block) in matches.iter_mut().zip(new) {
        let (ElementMatch::Kept(from) | ElementMatch::Moved(from)) = *matched else { continue };
        // The content of a list does not fit a paragraph, so neither can be taken back without its type.
        if node_type(&old[from]) != node_type(block) && (has_blocks(&old[from]) || has_blocks(block)) {
            *matched = ElementMatch::New;
        }
    }
    matches
}

fn passages(blocks: &[Value]) -> Vec<Passage> {
    let mut passages = Vec::new();
    for block in blocks {
        let text = readable(block);
        passages.push(Passage {
            id: block_id(block).map(Value::to_string).unwrap_or_default(),
            kind: node_type(block).unwrap_or_default().to_owned(),
            form: block.to_string(),
            content: (!text.is_empty()).then(|| text.into()),
        });
    }
    passages
}

/// One list in the base, the write and the document.
struct Lists<'v> {
    base: &'v [Value],
    written: &'v [Value],
    current: &'v [Value],
    ours: Alignment,
    theirs: Alignment,
    /// For the JSON of each element that others have added, the gaps in the base where they did so.
    their_additions: BTreeMap<String, Vec<Range<usize>>>,
}

impl<'v> Lists<'v> {
    fn new([base, written, current]: [&'v [Value]; 3], key: Option<&str>) -> Self {
        let ours = Alignment::new(base, written, key);
        let theirs = Alignment::new(base, current, key);
        let mut their_additions: BTreeMap<String, Vec<Range<usize>>> = BTreeMap::new();
        for gap in &theirs.gaps {
            for index in theirs.added(gap) {
                their_additions.entry(current[index].to_string()).or_default().push(gap.old.clone());
            }
        }
        Lists { base, written, current, ours, theirs, their_additions }
    }

    /// What the document has of an element of the base.
    fn current(&self, index: usize) -> Option<&'v Value> {
        self.theirs.targets[index].map(|target| &self.current[target])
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
        let mut rest = Vec::new();
        for gap in std::mem::take(&mut lists.ours.gaps) {
            self.gap(&mut lists, &gap, &mut rest);
            if gap.old.end < lists.base.len() {
                rest.extend(self.element(&lists, gap.old.end));
            }
        }
        Value::List(rest)
    }

    /// Reviews an element of the base that the write has too.
    fn element(&mut self, lists: &Lists<'_>, index: usize) -> Option<Value> {
        let written = lists.ours.targets[index].map(|target| &lists.written[target]);
        self.at_index(index, |review| review.value([Some(&lists.base[index]), written, lists.current(index)]))
    }

    fn gap(&mut self, lists: &mut Lists<'_>, gap: &Gap, rest: &mut Vec<Value>) {
        let mut removals = BTreeMap::new();
        for index in gap.old.clone().filter(|index| lists.ours.targets[*index].is_none()) {
            let change = self.change(Side::Ours, Some(&lists.base[index]), None);
            removals.insert(index, (self.judge_removal(lists, index, &change), change));
        }
        let mut additions = BTreeMap::new();
        for index in lists.ours.added(gap) {
            additions.insert(index, self.change(Side::Ours, None, Some(&lists.written[index])));
        }

        // New elements in the place of removed ones replace them, as a summary does. That is one change.
        let is_contested = removals.values().any(|(removal, _)| *removal == Removal::Conflicts)
            || additions.values().any(|change| self.is_unwanted_move(change));
        let is_refused = is_contested && !removals.is_empty() && !additions.is_empty();
        if is_refused {
            let base = Value::List(removals.keys().map(|index| lists.base[*index].clone()).collect());
            let written = Value::List(additions.keys().map(|index| lists.written[*index].clone()).collect());
            let current =
                Value::List(removals.keys().filter_map(|index| lists.current(*index)).cloned().collect());
            let change = self.change(Side::Ours, Some(&base), Some(&written));
            let first = removals.keys().next().copied().unwrap_or_default();
            self.at_index(first, |review| {
                review.refuse(&change, [Some(&base), Some(&written), Some(&current)])
            });
        }

        for index in gap.old.clone() {
            let element = &lists.base[index];
            match removals.get(&index) {
                None if self.takes_back_moves() => rest.extend(self.element(lists, index)),
                None => {}
                Some((Removal::Stands, _)) if !is_refused => {}
                Some((Removal::Conflicts, change)) if !is_refused => {
                    self.at_index(index, |review| {
                        review.refuse(change, [Some(element), None, lists.current(index)])
                    });
                    rest.push(element.clone());
                }
                Some(_) => {
                    if !is_refused {
                        self.take_back(&removals[&index].1);
                    }
                    rest.push(element.clone());
                }
            }
        }
        for index in gap.new.clone() {
            if let ElementMatch::Moved(from) = lists.ours.matches[index] {
                rest.extend(self.moved(lists, from));
            } else if let Some(change) = additions.get(&index).filter(|_| !is_refused) {
                rest.extend(self.added(lists, index, &gap.old, change));
            }
        }
    }

    fn judge_removal(&self, lists: &Lists<'_>, index: usize, ours: &Change) -> Removal {
        let (element, current) = (&lists.base[index], lists.current(index));
        let theirs = self.change(Side::Theirs, Some(element), current);
        let is_conflict = match current {
            // Both have deleted it, or both have moved it.
            None if ours.is_move == theirs.is_move => {
                let is_repeated = ours.is_suspect || self.is_unwanted_move(ours);
                return if is_repeated { Removal::Repeated } else { Removal::Stands };
            }
            None => theirs.is_suspect,
            Some(current) => current != element && (theirs.is_suspect || !ours.is_move),
        };
        if is_conflict || self.is_unwanted_move(ours) { Removal::Conflicts } else { Removal::Stands }
    }

    /// Returns a moved element, unless it is to stay in its old place.
    fn moved(&mut self, lists: &Lists<'_>, index: usize) -> Option<Value> {
        let (element, current) = (&lists.base[index], lists.current(index));
        // A kind of document without moves has made a copy, which lacks their change.
        let is_lost = self.change(Side::Theirs, Some(element), current).is_suspect;
        if is_lost || self.takes_back_moves() {
            let written = lists.ours.targets[index].map(|target| &lists.written[target]);
            self.at_index(index, |review| {
                review.refuse(&Change::reordering(), [Some(element), written, current])
            });
            return None;
        }
        self.element(lists, index)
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
        if self.is_unwanted_move(change) {
            self.at_index(gap.start, |review| review.refuse(change, [None, Some(element), None]));
            return None;
        }
        Some(element.clone())
    }
}
