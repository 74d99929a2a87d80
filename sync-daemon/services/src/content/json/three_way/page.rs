//! [`Page`]: what the merge should give, and which change of the write is to blame where it gives something else.

use std::collections::{BTreeMap, BTreeSet};

use similar::{Algorithm, DiffTag};

use super::letters::Letter;
use super::lines;
use super::shown::{Block, Content, ListKind, Part};

/// A change of the write that can be taken back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// All that it moves, indents, splits or joins, and its changes of columns. Half of a move would lose its content or repeat it.
    Moves,
    /// Its change of one place.
    At(u64),
}

#[derive(Clone)]
pub(super) struct Page {
    pub(super) expected: Expected,
    pub(super) causes: Vec<Cause>,
}

#[derive(Clone)]
pub(super) enum Expected {
    Absent,
    /// Nothing can be right here.
    Nothing,
    /// The cell that a new column has in a new row.
    BlankCell,
    Exactly(Part),
    Map(BTreeMap<String, Page>),
    /// The elements include the absent ones, because their removal may be to blame for a neighbour.
    List(Vec<Page>, Vec<Insertions>),
    Text(Box<Page>),
    /// The content of the block itself does not count.
    Block(Block, Box<Page>),
    Words(Vec<ExpectedLetter>, Vec<Insertions>),
}

#[derive(Clone)]
pub(super) struct ExpectedLetter {
    letter: Letter,
    /// It must have these marks, and may have others.
    marks: Vec<String>,
    /// It must not have these.
    removed: Vec<String>,
}

impl ExpectedLetter {
    pub(super) fn new(letter: &Letter, marks: Vec<String>) -> Self {
        ExpectedLetter { letter: letter.clone(), marks, removed: Vec::new() }
    }

    /// A letter of the base, with the changes that the two sides have made to its marks.
    pub(super) fn merged(letter: &Letter, sides: [&Letter; 2]) -> Self {
        let marks = sides.iter().flat_map(|side| side.marks());
        let added = marks.filter(|mark| !letter.marks().contains(mark));
        let is_removed = |mark: &&String| sides.iter().any(|side| !side.marks().contains(mark));
        let removed = letter.marks().iter().filter(is_removed).cloned().collect();
        ExpectedLetter { letter: letter.clone(), marks: added.cloned().collect(), removed }
    }

    fn fits(&self, actual: &Letter) -> bool {
        let is_same =
            self.letter.character() == actual.character() && self.letter.object() == actual.object();
        let has = |mark: &String| actual.marks().contains(mark);
        is_same && self.marks.iter().all(has) && !self.removed.iter().any(has)
    }
}

/// What both sides have inserted at one place: theirs from `start` to `middle`, and ours from there to `end`. The ids of
/// the writers decide the order, so ours may also come earlier.
#[derive(Clone, Copy)]
pub(super) struct Insertions {
    start: usize,
    middle: usize,
    end: usize,
}

impl Insertions {
    pub(super) fn new(start: usize, [middle, end]: [usize; 2]) -> Option<Self> {
        (start < middle && middle < end).then_some(Insertions { start, middle, end })
    }

    pub(super) fn shifted(self, by: usize) -> Self {
        Insertions { start: self.start + by, middle: self.middle + by, end: self.end + by }
    }

    /// Puts the expected items in the order that fits, if there is one. `fits` gets an item and an actual index.
    fn arrange<T>(self, items: &mut [&T], fits: &dyn Fn(&T, usize) -> bool, is_break: &dyn Fn(&T) -> bool) {
        let Insertions { start, middle, end } = self;
        let fitting = |items: &[&T]| (start..end).take_while(|index| fits(items[*index], *index)).count();
        // Several people may have inserted theirs, with ours in between.
        let leading = start + fitting(items).min(middle - start);
        let between = (start..leading).rev().find(|index| is_break(items[*index])).map(|index| index + 1);
        for place in [middle, start].into_iter().chain(between) {
            items[place..end].rotate_left(middle - place);
            if fitting(items) == end - start {
                return;
            }
            items[place..end].rotate_right(middle - place);
        }
    }
}

/// The merge differs from the page. The causes are empty as long as none has been found.
pub(super) type Mismatch = Vec<Cause>;

impl Page {
    pub(super) fn new(expected: Expected) -> Self {
        Page { expected, causes: Vec::new() }
    }

    pub(super) fn of(part: Option<&Part>) -> Self {
        Page::new(part.cloned().map_or(Expected::Absent, Expected::Exactly))
    }

    pub(super) fn because(mut self, cause: Cause) -> Self {
        self.causes.push(cause);
        self
    }

    pub(super) fn is_absent(&self) -> bool {
        matches!(self.expected, Expected::Absent)
    }

    /// Compares the result of a merge with this page, and blames the innermost changes around each difference.
    pub(super) fn check(&self, actual: Option<&Part>) -> Result<(), Mismatch> {
        let result = match actual {
            Some(actual) => self.expected.check(actual),
            None => holds(self.is_absent()),
        };
        result.map_err(|causes| if causes.is_empty() { self.causes.clone() } else { causes })
    }
}

fn holds(condition: bool) -> Result<(), Mismatch> {
    if condition { Ok(()) } else { Err(Mismatch::new()) }
}

fn all(results: impl Iterator<Item = Result<(), Mismatch>>) -> Result<(), Mismatch> {
    let mismatches = Vec::from_iter(results.filter_map(Result::err));
    if mismatches.is_empty() { Ok(()) } else { Err(mismatches.concat()) }
}

impl Expected {
    /// A line in a form that leaves room for further marks. A mark of the other side may span several lines.
    pub(super) fn in_detail(part: &Part) -> Option<Expected> {
        Some(match part.content() {
            Content::Block(block) => Expected::Block(block.clone(), Box::new(Page::of(Some(&block.content)))),
            Content::Words(runs) => {
                let letters = Letter::of_runs(runs);
                Expected::Words(
                    letters.iter().map(|it| ExpectedLetter::new(it, it.marks().to_vec())).collect(),
                    Vec::new(),
                )
            }
            _ => return None,
        })
    }

    fn check(&self, actual: &Part) -> Result<(), Mismatch> {
        match (self, actual.content()) {
            (Expected::Exactly(part), _) if part == actual => Ok(()),
            (Expected::Exactly(part), _) => {
                Expected::in_detail(part).unwrap_or(Expected::Nothing).check(actual)
            }
            (Expected::BlankCell, _) => holds(actual.readable().trim().is_empty()),
            (Expected::Map(pages), Content::Map(entries)) => {
                let has_no_others = holds(entries.keys().all(|key| pages.contains_key(key)));
                all(pages.iter().map(|(key, page)| page.check(entries.get(key))).chain([has_no_others]))
            }
            (Expected::List(pages, _), Content::List(elements, ListKind::Unordered)) => {
                check_members(pages, elements)
            }
            (Expected::List(pages, insertions), Content::List(elements, _)) => {
                check_list(pages, insertions, elements)
            }
            (Expected::Text(page), Content::Text(text)) => match &page.expected {
                Expected::List(pages, insertions) => {
                    let result = check_list(pages, insertions, &lines::split(text).1);
                    result.map_err(|causes| if causes.is_empty() { page.causes.clone() } else { causes })
                }
                _ => holds(false),
            },
            (Expected::Block(expected, content), Content::Block(block)) => {
                let heads = |block: &'_ Block| Vec::from_iter(block.within.iter().map(|it| it.head.clone()));
                holds(expected.head == block.head && heads(expected) == heads(block))?;
                content.check(Some(&block.content))
            }
            (Expected::Words(letters, insertions), Content::Words(runs)) => {
                let actual = Letter::of_runs(runs);
                holds(letters.len() == actual.len())?;
                let mut letters = Vec::from_iter(letters);
                for insertion in insertions {
                    insertion.arrange(&mut letters, &|it, index| it.fits(&actual[index]), &|it| {
                        it.letter.ends_sentence()
                    });
                }
                holds(letters.iter().zip(&actual).all(|(expected, actual)| expected.fits(actual)))
            }
            _ => holds(false),
        }
    }

    /// The hash of the part, if it is known exactly.
    fn digest(&self) -> Option<u64> {
        if let Expected::Exactly(part) = self { Some(part.digest()) } else { None }
    }
}

/// A set has no member twice, although both sides may have added one.
fn check_members(pages: &[Page], actual: &[Part]) -> Result<(), Mismatch> {
    let members = BTreeMap::from_iter(actual.iter().map(|member| (member.digest(), member)));
    let exact = BTreeSet::from_iter(pages.iter().filter_map(|page| page.expected.digest()));
    let mut others = Vec::from_iter(actual.iter().filter(|member| !exact.contains(&member.digest())));
    for page in pages.iter().filter(|page| !page.is_absent()) {
        if let Some(digest) = page.expected.digest() {
            page.check(members.get(&digest).copied())?;
        } else {
            let found = others.iter().position(|member| page.check(Some(member)).is_ok());
            page.check(found.map(|index| others.remove(index)))?;
        }
    }
    holds(others.is_empty())
}

fn check_list(pages: &[Page], insertions: &[Insertions], actual: &[Part]) -> Result<(), Mismatch> {
    let mut indices = Vec::from_iter(0..pages.len());
    indices.retain(|index| !pages[*index].is_absent());
    let mut present = Vec::from_iter(&indices);
    // A difference that no change explains has been caused by one beside it, such as a deleted line that took a line feed.
    let beside = |first: usize, end: usize| {
        let start = first.checked_sub(1).map_or(0, |before| indices[before]);
        let around = &pages[start..indices.get(end).map_or(pages.len(), |after| after + 1)];
        Vec::from_iter(around.iter().flat_map(|page| page.causes.iter().copied()))
    };
    let check = |page: usize, position: usize, actual: &Part| {
        let result = pages[page].check(Some(actual));
        result.map_err(|causes| if causes.is_empty() { beside(position, position + 1) } else { causes })
    };

    if present.len() == actual.len() {
        for insertion in insertions {
            insertion.arrange(
                &mut present,
                &|page, index| pages[*page].check(Some(&actual[index])).is_ok(),
                &|_| true,
            );
        }
        return all(present
            .iter()
            .zip(actual)
            .enumerate()
            .map(|(position, (page, actual))| check(**page, position, actual)));
    }
    // Elements are missing or extra. A diff of those that are known exactly narrows down where.
    let expected = Vec::from_iter(indices.iter().map(|index| pages[*index].expected.digest()));
    let found = Vec::from_iter(actual.iter().map(|element| Some(element.digest())));
    let mut causes = Mismatch::new();
    for operation in similar::capture_diff_slices(Algorithm::Myers, &expected, &found) {
        let (tag, old, new) = operation.as_tag_tuple();
        if old.len() != new.len() {
            causes.extend(beside(old.start, old.end));
        } else if tag != DiffTag::Equal {
            let results =
                old.zip(&actual[new]).map(|(position, actual)| check(indices[position], position, actual));
            causes.extend(results.filter_map(Result::err).flatten());
        }
    }
    Err(causes)
}
