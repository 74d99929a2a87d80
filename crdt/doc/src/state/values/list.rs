//! Reads a whole list. Its contents are sorted by id, so one pass collects them, and a second puts them in order.

use std::ops::Range;

use crdt_core::{Dot, ReplicaId};

use crate::state::nodes::{Elements, View};
use crate::state::path::ContainerType;
use crate::value::{Scalar, Value};

/// If a list has this many times more contents than elements, most are of removed elements.
const MOSTLY_REMOVED: usize = 16;

impl View<'_> {
    /// The values of the elements of a list, in order.
    pub(super) fn element_values(&self) -> Vec<Value> {
        let Some(order) = self.text().filter(|order| !order.is_empty()) else { return Vec::new() };
        let is_mostly_removed = self.has_more_than(MOSTLY_REMOVED * order.len());
        let contents =
            if is_mostly_removed || self.has_links() { None } else { Contents::of(self, order.len()) };
        let Some(Contents { values, ids, .. }) = contents else {
            return self.elements().into_iter().map(|element| self.element_value(element)).collect();
        };
        let mut finder = Finder::new(&ids);
        let mut result = Arrangement { values, in_place: 0, others: Vec::new() };
        let Some(moves) = self.moves() else {
            order.for_each_dot(|element| match finder.position(element) {
                Some(position) => result.take(position),
                None => result.others.push(self.empty_value(element)),
            });
            return result.finish();
        };
        for element in moves.elements(order) {
            // A forged move can show an element twice, and its value has been taken then.
            match finder.position(element).filter(|position| result.has(*position)) {
                Some(position) => result.take(position),
                None => result.others.push(self.element_value(element)),
            }
        }
        result.finish()
    }
}

/// Puts values in the order of their list.
struct Arrangement {
    /// The values by id. Those that have been taken are null.
    values: Vec<Value>,
    /// How many of them the list starts with. For a list that was only appended to, that is all of them.
    in_place: usize,
    /// The rest of the list so far.
    others: Vec<Value>,
}

impl Arrangement {
    /// Whether it is evident that a value has not been taken.
    fn has(&self, position: usize) -> bool {
        position >= self.in_place && !matches!(self.values[position], Value::Scalar(Scalar::Null))
    }

    /// Makes a value the next one in the list.
    #[inline(always)]
    fn take(&mut self, position: usize) {
        if position == self.in_place && self.others.is_empty() {
            self.in_place += 1;
        } else {
            self.others.push(std::mem::replace(&mut self.values[position], Scalar::Null.into()));
        }
    }

    fn finish(mut self) -> Vec<Value> {
        // The values that were taken own nothing, and calling their destructor would be a tenth of the whole read.
        for value in self.values.drain(self.in_place..) {
            match value {
                Value::Scalar(Scalar::Null) => std::mem::forget(value),
                _ => drop(value),
            }
        }
        if self.in_place == 0 {
            return self.others;
        }
        self.values.append(&mut self.others);
        self.values
    }
}

/// What the elements of a list show, in the order of their ids.
struct Contents {
    values: Vec<Value>,
    ids: Ids,
    /// Whether an element of a run has turned out to be hidden by a container of another type.
    is_wrong: bool,
}

/// Sorted ids.
struct Ids {
    seqs: Vec<u64>,
    /// Each author, and the position of its first id.
    authors: Vec<(ReplicaId, usize)>,
}

impl Contents {
    fn of(list: &View<'_>, expected: usize) -> Option<Contents> {
        let ids = Ids { seqs: Vec::with_capacity(expected), authors: Vec::new() };
        let mut contents = Contents { values: Vec::with_capacity(expected), ids, is_wrong: false };
        let mut end_of_run = None;
        list.for_each_child(&mut |key, child| {
            let Some(element) = key.item_name() else { return };
            // Of the types with one name, the first with a value is shown.
            let has_value = contents.ids.last() >= Some(element);
            if let Some(run) = child.node().and_then(|node| node.run()) {
                contents.add_run(run, usize::from(has_value));
                end_of_run = Some(run.last_id());
            } else if !has_value {
                contents.add(element, child.value());
            } else if key.ty < ContainerType::Register && end_of_run >= Some(element) {
                // A text that is still stored apart from the run comes after all of it.
                contents.is_wrong |= child.is_visible();
            }
        });
        (!contents.is_wrong).then_some(contents)
    }

    fn add(&mut self, element: Dot, value: Option<Value>) {
        if let Some(value) = value {
            self.ids.turn_to(element.replica);
            self.ids.seqs.push(element.seq);
            self.values.push(value);
        }
    }

    fn add_run(&mut self, run: &Elements, first_row: usize) {
        self.ids.turn_to(run.id(0).replica);
        self.ids.seqs.extend(run.seqs_from(first_row));
        self.values.extend(run.values_from(first_row).map(Value::Scalar));
    }
}

impl Ids {
    fn last(&self) -> Option<Dot> {
        Some(Dot::new(self.authors.last()?.0, *self.seqs.last()?))
    }

    fn turn_to(&mut self, author: ReplicaId) {
        if self.authors.last().is_none_or(|(last, _)| *last != author) {
            self.authors.push((author, self.seqs.len()));
        }
    }

    /// The positions of an author's ids.
    fn of(&self, author: ReplicaId) -> Range<usize> {
        let Ok(at) = self.authors.binary_search_by_key(&author, |(author, _)| *author) else { return 0..0 };
        self.authors[at].1..self.authors.get(at + 1).map_or(self.seqs.len(), |(_, start)| *start)
    }
}

/// Finds the positions of ids. It keeps those of the latest author at hand.
struct Finder<'a> {
    ids: &'a Ids,
    author: Option<ReplicaId>,
    /// That author's sequence numbers, and the position of the first.
    seqs: &'a [u64],
    start: usize,
    /// The index in `seqs` after the one that was found last.
    next: usize,
    /// How many ids there are for each event of the author.
    density: f64,
}

impl<'a> Finder<'a> {
    fn new(ids: &'a Ids) -> Self {
        Finder { ids, author: None, seqs: &[], start: 0, next: 0, density: 0.0 }
    }

    #[inline(always)]
    fn position(&mut self, element: Dot) -> Option<usize> {
        if self.author != Some(element.replica) {
            self.turn_to(element.replica);
        }
        let index = if self.seqs.get(self.next) == Some(&element.seq) {
            self.next
        } else {
            self.search(element.seq)?
        };
        self.next = index + 1;
        Some(self.start + index)
    }

    fn turn_to(&mut self, author: ReplicaId) {
        let positions = self.ids.of(author);
        self.author = Some(author);
        self.start = positions.start;
        self.seqs = &self.ids.seqs[positions];
        self.next = 0;
        if let [first, .., last] = self.seqs {
            self.density = (self.seqs.len() - 1) as f64 / (last - first) as f64;
        }
    }

    #[inline]
    fn search(&self, seq: u64) -> Option<usize> {
        // If the author has done little else, the ids are evenly spaced.
        let events = seq.checked_sub(*self.seqs.first()?)?;
        let guess = (f64::from(events as u32) * self.density + 0.5) as u32 as usize;
        if self.seqs.get(guess) == Some(&seq) { Some(guess) } else { self.seqs.binary_search(&seq).ok() }
    }
}
