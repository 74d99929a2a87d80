//! Merges the elements that the two sides have added, removed and moved in a list.

use std::collections::{BTreeMap, BTreeSet};

use crdt::doc::ElementMatch;

use super::alignment::{Alignment, Gap};
use super::merge::{Merge, Outcome};
use super::moves::Side;
use super::page::{Cause, Expected, Insertions, Page};
use super::shown::{Content, ListKind, Part, Shown};
use super::tables::{self, Columns};
use super::words::starts_alphanumeric;
use super::{cuts, words};

/// One list in the base, the write and the document.
struct Lists<'v> {
    kind: ListKind,
    base: &'v [Part],
    ours: Alignment<'v>,
    theirs: Alignment<'v>,
    /// The records and blocks that others have added, by their ids.
    their_ids: BTreeMap<String, &'v Part>,
    /// Whether the write's moves within the list are left out.
    stays_in_order: bool,
    /// The pages of the elements of the base, and of those that the write adds, by their indices.
    pages: BTreeMap<usize, Page>,
    added_pages: BTreeMap<usize, Page>,
}

impl<'v> Lists<'v> {
    fn new(kind: ListKind, base: &'v [Part], [ours, theirs]: [Alignment<'v>; 2]) -> Self {
        let added = theirs.gaps().iter().flat_map(|gap| theirs.added(gap)).map(|index| &theirs.list()[index]);
        let their_ids = added.filter_map(|element| Some((theirs.id(element)?, element))).collect();
        let (pages, added_pages) = Default::default();
        Lists { kind, base, ours, theirs, their_ids, stays_in_order: false, pages, added_pages }
    }

    fn versions(&self, index: usize) -> [Option<&'v Part>; 3] {
        [Some(&self.base[index]), self.ours.version(index), self.theirs.version(index)]
    }

    /// Whether an edit of one side may be meant for another element than the one that the other side continues.
    fn is_edit_in_doubt(&self, index: usize) -> bool {
        let [base, written, current] = self.versions(index);
        written != current
            && (written != base && self.theirs.may_misplace_edit(index)
                || current != base && self.ours.may_misplace_edit(index))
    }

    /// Whether both sides have the elements that both have kept in the same order.
    fn have_same_order(&self) -> bool {
        let targets =
            (0..self.base.len()).filter_map(|index| self.ours.target(index).zip(self.theirs.target(index)));
        BTreeMap::from_iter(targets).values().is_sorted()
    }

    /// Whether a new line in a gap of one side belongs to lines that the `other` side has moved or removed.
    fn is_left_behind(&self, line: &Part, gap: &Gap, other: &Alignment<'_>) -> bool {
        let Some(before) = gap.old.start.checked_sub(1).filter(|_| self.kind == ListKind::Lines) else {
            return false;
        };
        let after = Some(gap.old.end).filter(|after| *after < self.base.len());
        if other.has_moved(before) || after.is_some_and(|after| other.has_moved(after)) {
            return true;
        }
        let depth = |line: &Part| line.as_block().map_or(0, |block| block.within.len());
        let is_child = depth(line) > depth(&self.base[before]) && depth(&self.base[before]) > 0;
        is_child && other.target(before).is_none()
    }

    /// Whether the write leaves the place of an element that others have added in doubt. `around` is what lies between
    /// the elements that both sides have left in place.
    fn is_their_addition_in_doubt(&self, index: usize, around: &Gap) -> bool {
        let gaps = self.theirs.gaps();
        let own = &gaps[gaps.partition_point(|gap| gap.new.end <= index)];
        self.is_left_behind(&self.theirs.list()[index], own, &self.ours)
            || is_place_in_doubt(self.base, &self.ours, around)
    }

    /// What others have added at the place of one of our gaps.
    fn their_additions(&self, gap: &Gap) -> Vec<&'v Part> {
        let added = self.theirs.gaps_at(&gap.old).iter().flat_map(|gap| self.theirs.added(gap));
        added.map(|index| &self.theirs.list()[index]).collect()
    }
}

/// Whether new elements are in doubt because the other side's match of a changed neighbour is.
fn is_place_in_doubt(base: &[Part], other: &Alignment<'_>, gap: &Gap) -> bool {
    let mut neighbours = gap.old.start.checked_sub(1).into_iter().chain([gap.old.end]);
    neighbours.any(|index| {
        index < base.len() && other.version(index) != Some(&base[index]) && other.is_ambiguous(index)
    })
}

fn as_list(elements: impl IntoIterator<Item = Part>) -> Option<Part> {
    let elements = Vec::from_iter(elements);
    (!elements.is_empty()).then(|| Shown::new(Content::List(elements, ListKind::Data)))
}

impl Merge<'_> {
    pub(super) fn list(&mut self, [base, written, current]: [&[Part]; 3], kind: ListKind) -> Outcome {
        let key = self.key_field();
        let sides = [(written, 0), (current, 1)].map(|(list, side)| match kind {
            ListKind::Cells => tables::align_cells(base, list, self.pass.columns[side].as_ref()),
            _ => Alignment::new(base, list, kind, key.as_deref()),
        });
        if kind == ListKind::Lines
            && let Some([base, written, current]) = cuts::cut(base, &sides)
        {
            let sides = [&written, &current].map(|list| Alignment::new(&base, list, kind, None));
            let Outcome { kept, page } = self.elements(Lists::new(kind, &base, sides));
            return Outcome { kept: kept.map(|pieces| cuts::rejoin(pieces.elements())), page };
        }
        if kind != ListKind::Rows {
            return self.elements(Lists::new(kind, base, sides));
        }
        let columns = sides.each_ref().map(|rows| Columns::of(base, rows));
        let outer = std::mem::replace(&mut self.pass.columns, columns);
        let outcome = self.elements(Lists::new(kind, base, sides));
        self.pass.columns = outer;
        outcome
    }

    fn elements(&mut self, mut lists: Lists<'_>) -> Outcome {
        let moved = Vec::from_iter((0..lists.base.len()).filter(|index| lists.ours.has_moved(*index)));
        let is_ordered = lists.kind != ListKind::Unordered;
        if !moved.is_empty()
            && is_ordered
            && lists.have_same_order()
            && moved.iter().all(|it| lists.theirs.target(*it).is_some())
        {
            // Others have made the same moves.
            lists.stays_in_order = true;
            self.take_back(None);
        } else if is_ordered
            && moved
                .iter()
                .any(|index| lists.theirs.has_moved(*index) || lists.theirs.target(*index).is_none())
        {
            self.refuse_moves();
        }

        let mut kept = Vec::new();
        for gap in lists.ours.gaps().to_vec() {
            self.gap(&mut lists, &gap, &mut kept);
            if gap.old.end < lists.base.len() {
                kept.extend(self.element(&mut lists, gap.old.end));
            }
        }
        let mut page = self.page_of_list(&mut lists);
        // A kind of document without moves reorders a list by copying elements, and which ones is its own choice.
        page.causes.extend(moved.first().map(|_| Cause::Moves));
        Outcome { kept: Some(Shown::new(Content::List(kept, lists.kind))), page }
    }

    /// Merges an element of the base that the write has too, and returns what the write keeps of it.
    fn element(&mut self, lists: &mut Lists<'_>, index: usize) -> Option<Part> {
        let versions = lists.versions(index);
        let outcome = self.below(&index.to_string(), versions[0], |merge| {
            if lists.is_edit_in_doubt(index) {
                merge.refuse_edit(lists, index)
            } else {
                merge.value(versions)
            }
        });
        let is_moved = lists.ours.has_moved(index);
        lists.pages.insert(index, if is_moved { outcome.page.because(Cause::Moves) } else { outcome.page });
        outcome.kept
    }

    /// Taking back one element would not end the doubt if the write has only added its twin.
    fn refuse_edit(&mut self, lists: &Lists<'_>, index: usize) -> Outcome {
        let versions = lists.versions(index);
        if versions[0] != versions[1] {
            return self.refuse(versions);
        }
        Outcome { kept: versions[1].cloned(), page: Page::new(Expected::Nothing) }
    }

    /// Adds what the write keeps of one gap. New elements in the place of removed ones replace them, as a summary does, so
    /// all of that is one change.
    fn gap(&mut self, lists: &mut Lists<'_>, gap: &Gap, kept: &mut Vec<Part>) {
        let is_column = lists.kind == ListKind::Cells;
        let mut removals = BTreeMap::new();
        for index in gap.old.clone().filter(|index| lists.ours.target(*index).is_none()) {
            let versions = lists.versions(index);
            let outcome = self.below(&index.to_string(), versions[0], |merge| merge.removal(versions));
            removals.insert(index, outcome);
        }
        let additions = self.additions(lists, gap, &removals);
        let is_contested = removals.values().any(Option::is_none) || additions.is_none();
        if is_column && is_contested {
            self.refuse_moves();
        }
        let is_replacement = !removals.is_empty() && !lists.ours.added(gap).is_empty();
        let is_refused = is_contested && is_replacement || is_column && self.is_refused(Cause::Moves);
        if is_refused || additions.is_none() {
            self.refuse_gap(lists, gap, &Vec::from_iter(removals.keys().copied()));
        }

        let stays_in_order = lists.stays_in_order || self.is_refused(Cause::Moves);
        for index in gap.old.clone() {
            let versions = lists.versions(index);
            match removals.remove(&index) {
                Some(_) if is_refused => kept.push(lists.base[index].clone()),
                Some(Some(outcome)) => {
                    kept.extend(outcome.kept);
                    lists.pages.insert(
                        index,
                        if is_column { Page::of(None).because(Cause::Moves) } else { outcome.page },
                    );
                }
                Some(None) => {
                    kept.extend(self.below(&index.to_string(), versions[0], |it| it.refuse(versions)).kept)
                }
                None if stays_in_order => {
                    if !lists.stays_in_order {
                        self.below(&index.to_string(), versions[0], |merge| {
                            merge.refuse([versions[0], None, versions[2]])
                        });
                    }
                    kept.extend(self.element(lists, index));
                }
                None => {}
            }
        }
        let mut additions = additions.filter(|_| !is_refused).unwrap_or_default();
        for index in gap.new.clone() {
            match lists.ours.matches()[index] {
                ElementMatch::Moved(from) if !stays_in_order => kept.extend(self.element(lists, from)),
                _ => kept.extend(additions.remove(&index)),
            }
        }
    }

    /// The new elements of a gap that the write keeps, by their indices. Returns `None` for a conflict.
    fn additions(
        &mut self,
        lists: &mut Lists<'_>,
        gap: &Gap,
        removals: &BTreeMap<usize, Option<Outcome>>,
    ) -> Option<BTreeMap<usize, Part>> {
        let indices = lists.ours.added(gap);
        let ours = Vec::from_iter(indices.iter().map(|index| &lists.ours.list()[*index]));
        if ours.is_empty() {
            return Some(BTreeMap::new());
        }
        let theirs = lists.their_additions(gap);
        let shared = BTreeSet::from_iter(theirs.iter().map(|element| element.digest()));
        let is_data = matches!(lists.kind, ListKind::Data | ListKind::Unordered);
        let is_repeated =
            lists.kind != ListKind::Cells && theirs.windows(ours.len()).any(|window| window == ours);
        if !is_repeated && lists.kind != ListKind::Unordered {
            let is_replaced_twice = removals.keys().any(|index| lists.theirs.target(*index).is_none());
            // Two new functions may both end with "}". Where other lines are shared, nobody knows the order of the rest.
            let has_words =
                |line: &Part| words::split_words(&line.readable()).into_iter().any(starts_alphanumeric);
            let shares_line =
                !is_data && ours.iter().any(|line| shared.contains(&line.digest()) && has_words(line));
            let are_rivals =
                !theirs.is_empty() && (is_replaced_twice || shares_line || lists.kind == ListKind::Cells);
            let is_left_behind = lists.is_left_behind(ours[0], gap, &lists.theirs);
            if are_rivals || is_left_behind || is_place_in_doubt(lists.base, &lists.theirs, gap) {
                return None;
            }
        }

        let mut kept = BTreeMap::new();
        for (index, element) in indices.into_iter().zip(ours) {
            // A new block has no place in the base, so the one that follows it stands for it.
            let place = lists.base.get(gap.old.start).or(lists.base.last()).or(Some(element));
            let outcome = self.below(&gap.old.start.to_string(), place, |merge| {
                let is_blamed = merge.is_refused(merge.cause([None, Some(element), None]));
                (!is_blamed || removals.is_empty()).then(|| merge.addition(Side::Ours, element))
            })?;
            let Some(rest) = outcome.kept else { continue };
            let namesake = lists.ours.id(element).and_then(|id| lists.their_ids.get(&id).copied());
            if is_repeated || namesake == Some(element) || is_data && shared.contains(&element.digest()) {
                self.take_back(None);
            } else if namesake.is_some() {
                self.below(&gap.old.start.to_string(), place, |merge| {
                    merge.refuse([None, Some(element), namesake])
                });
            } else {
                kept.insert(index, rest);
                lists
                    .added_pages
                    .insert(index, self.in_columns(lists.kind, Side::Ours, element, outcome.page));
            }
        }
        Some(kept)
    }

    /// Adjusts the page of a new cell or row to the columns of its table.
    fn in_columns(&self, kind: ListKind, side: Side, element: &Part, page: Page) -> Page {
        let [ours, theirs] = self.pass.columns.each_ref().map(Option::as_ref);
        let columns = if side == Side::Ours { [ours, theirs] } else { [theirs, ours] };
        match kind {
            ListKind::Cells if side == Side::Ours => Page { causes: vec![Cause::Moves], ..page },
            ListKind::Rows => match tables::with_other_columns(element, columns) {
                Some(expected) if side == Side::Ours => Page { expected, ..page },
                Some(expected) => Page::new(expected).because(Cause::Moves),
                None => page,
            },
            _ => page,
        }
    }

    fn refuse_gap(&mut self, lists: &Lists<'_>, gap: &Gap, removed: &[usize]) {
        let base = as_list(removed.iter().map(|index| lists.base[*index].clone()));
        let written =
            as_list(lists.ours.added(gap).into_iter().map(|index| lists.ours.list()[index].clone()));
        if base.is_none() && written.is_none() {
            return;
        }
        let edited = removed.iter().filter_map(|index| lists.theirs.version(*index));
        let current = as_list(edited.chain(lists.their_additions(gap)).cloned());
        let first = removed.first().copied().unwrap_or(gap.old.start);
        let place = lists.base.get(first).or(lists.base.last());
        self.below(&first.to_string(), place, |merge| {
            merge.refuse([&base, &written, &current].map(Option::as_ref))
        });
    }

    /// The elements that neither side has moved or removed divide the list. Between two of them comes what others have put
    /// there, and then what the write has.
    fn page_of_list(&mut self, lists: &mut Lists<'_>) -> Page {
        let mut page = ListPage::default();
        let (mut our_next, mut their_next) = (0, 0);
        let is_in_place =
            |side: &Alignment<'_>, index| side.target(index).is_some() && !side.has_moved(index);
        let fixed = Vec::from_iter(
            (0..lists.base.len())
                .filter(|it| is_in_place(&lists.ours, *it) && is_in_place(&lists.theirs, *it)),
        );
        let mut base_next = 0;
        for next_fixed in fixed.into_iter().map(Some).chain([None]) {
            let end = |side: &Alignment<'_>| {
                next_fixed.and_then(|index| side.target(index)).unwrap_or(side.list().len())
            };
            let (our_end, their_end) = (end(&lists.ours), end(&lists.theirs));
            let gap =
                Gap { old: base_next..next_fixed.unwrap_or(lists.base.len()), new: their_next..their_end };
            for index in gap.old.clone().filter(|index| lists.pages.get(index).is_some_and(Page::is_absent)) {
                page.pages.extend(lists.pages.get(&index).cloned());
            }

            let start = page.present;
            for index in their_next..their_end {
                let element = &lists.theirs.list()[index];
                match lists.theirs.matches()[index] {
                    ElementMatch::New if lists.is_their_addition_in_doubt(index, &gap) => {
                        let follows_move = gap.old.clone().any(|index| lists.ours.has_moved(index));
                        let causes = Vec::from_iter(follows_move.then_some(Cause::Moves));
                        page.add(Page { expected: Expected::Nothing, causes })
                    }
                    ElementMatch::New => {
                        let added = self.below(&gap.old.start.to_string(), Some(element), |it| {
                            it.addition(Side::Theirs, element)
                        });
                        page.add(self.in_columns(lists.kind, Side::Theirs, element, added.page));
                    }
                    ElementMatch::Moved(from) if !lists.ours.has_moved(from) => {
                        page.add_if_present(lists.pages.get(&from))
                    }
                    _ => {}
                }
            }
            let middle = page.present;
            for index in our_next..our_end {
                match lists.ours.matches()[index] {
                    ElementMatch::New => page.add_if_present(lists.added_pages.get(&index)),
                    ElementMatch::Moved(from) => page.add_if_present(lists.pages.get(&from)),
                    _ => {}
                }
            }
            page.insertions.extend(Insertions::new(start, [middle, page.present]));
            let follows_neighbour = page.present == start && gap.old.is_empty();
            if let Some(fixed) = next_fixed.and_then(|index| lists.pages.remove(&index)) {
                page.add_fixed(fixed, follows_neighbour);
            }
            (base_next, our_next, their_next) = (gap.old.end + 1, our_end + 1, their_end + 1);
        }
        Page::new(Expected::List(page.pages, page.insertions))
    }
}

#[derive(Default)]
struct ListPage {
    pages: Vec<Page>,
    /// How many of them are not absent.
    present: usize,
    insertions: Vec<Insertions>,
}

impl ListPage {
    fn add(&mut self, page: Page) {
        self.present += usize::from(!page.is_absent());
        self.pages.push(page);
    }

    fn add_if_present(&mut self, page: Option<&Page>) {
        if let Some(page) = page.filter(|page| !page.is_absent()) {
            self.add(page.clone());
        }
    }

    /// The second piece of a line must not be joined to anything but the first.
    fn add_fixed(&mut self, page: Page, follows_neighbour: bool) {
        if !cuts::is_piece(&page) {
            self.add(page);
        } else if let Some(previous) = self.pages.last_mut().filter(|_| follows_neighbour) {
            cuts::join_page(previous, &page);
        } else {
            self.add(Page { expected: Expected::Nothing, ..page });
        }
    }
}
