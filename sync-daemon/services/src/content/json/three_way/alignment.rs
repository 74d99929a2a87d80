//! [`Alignment`]: how the list of one side continues that of the base, and where that is uncertain.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use crdt::doc::{ElementMatch, Value, match_elements, match_elements_by};
use crdt::internal::{IdScope, Passage, block_id, match_passages, record_id};

use super::letters::field;
use super::shown::{ListKind, Part};
use super::words::{split_words, starts_alphanumeric};

pub(super) struct Alignment<'v> {
    old: &'v [Part],
    new: &'v [Part],
    matches: Vec<ElementMatch>,
    /// For each element of the base, its index on this side.
    targets: Vec<Option<usize>>,
    /// What lies between the elements that stay in their places.
    gaps: Vec<Gap>,
    /// Whether their places alone say which element is which.
    is_certain: bool,
    key: Option<String>,
    changes: OnceCell<Changes>,
}

/// The elements of both lists before one that stays in its place, or before the end.
#[derive(Clone)]
pub(super) struct Gap {
    pub(super) old: Range<usize>,
    pub(super) new: Range<usize>,
}

impl<'v> Alignment<'v> {
    pub(super) fn new(old: &'v [Part], new: &'v [Part], kind: ListKind, key: Option<&str>) -> Self {
        let values = |list: &[Part]| Vec::from_iter(list.iter().map(|element| element.to_value()));
        let matches = match (kind, key) {
            _ if old == new => (0..old.len()).map(ElementMatch::Kept).collect(),
            (ListKind::Lines | ListKind::Rows | ListKind::Cells, _) => match_blocks(old, new),
            (_, Some(key)) => match_elements_by(&values(old), &values(new), key),
            (_, None) => match_elements(&values(old), &values(new)),
        };
        Alignment {
            is_certain: false,
            key: key.map(str::to_owned),
            ..Alignment::of_matches(old, new, matches)
        }
    }

    pub(super) fn of_matches(old: &'v [Part], new: &'v [Part], matches: Vec<ElementMatch>) -> Self {
        let mut targets = vec![None; old.len()];
        for (to, matched) in matches.iter().enumerate() {
            if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = *matched {
                targets[from] = Some(to);
            }
        }
        let gaps = gaps(&matches, old.len(), &|_, _| true);
        Alignment { old, new, matches, targets, gaps, is_certain: true, key: None, changes: OnceCell::new() }
    }

    pub(super) fn list(&self) -> &'v [Part] {
        self.new
    }

    pub(super) fn matches(&self) -> &[ElementMatch] {
        &self.matches
    }

    pub(super) fn gaps(&self) -> &[Gap] {
        &self.gaps
    }

    /// The index that an element of the base has on this side.
    pub(super) fn target(&self, index: usize) -> Option<usize> {
        self.targets[index]
    }

    /// What this side has of an element of the base.
    pub(super) fn version(&self, index: usize) -> Option<&'v Part> {
        self.targets[index].map(|target| &self.new[target])
    }

    pub(super) fn has_moved(&self, index: usize) -> bool {
        self.targets[index].is_some_and(|target| matches!(self.matches[target], ElementMatch::Moved(_)))
    }

    /// The indices of the new elements in a gap.
    pub(super) fn added(&self, gap: &Gap) -> Vec<usize> {
        gap.new.clone().filter(|to| self.matches[*to] == ElementMatch::New).collect()
    }

    /// The gaps that overlap or touch a range of the base.
    pub(super) fn gaps_at(&self, range: &Range<usize>) -> &[Gap] {
        let first = self.gaps.partition_point(|gap| gap.old.end < range.start);
        &self.gaps[first..self.gaps.partition_point(|gap| gap.old.start <= range.end)]
    }

    /// The JSON of the id of a record or a block.
    pub(super) fn id(&self, element: &Part) -> Option<String> {
        match element.as_block() {
            Some(block) => block_id(&block.head.to_value()).map(Value::to_string),
            None => {
                let fields = self.key.as_deref().into_iter().chain(IdScope::Document.fields());
                record_id(&element.to_value(), fields).map(|(_, id)| id.to_string())
            }
        }
    }

    /// Whether the other side's edit of an element of the base may be meant for something else than what continues it here.
    pub(super) fn may_misplace_edit(&self, index: usize) -> bool {
        let (old, Some(new)) = (&self.old[index], self.version(index)) else { return false };
        // A line that has lost most of its words may be another one in the same place, unless there is only that place.
        let has_other_places = old.as_block().is_some() && self.old.len() + self.new.len() > 2;
        let is_replaced = !self.is_sure(old, new) && has_other_places && is_rewritten(old, new);
        is_replaced || self.is_ambiguous(index)
    }

    fn is_sure(&self, old: &Part, new: &Part) -> bool {
        self.is_certain || self.id(old).is_some_and(|id| Some(id) == self.id(new))
    }

    /// Whether another element could just as well continue this one of the base, so that an edit of it may be meant for that.
    ///
    /// If a row is added above "2 | Tom | done" and all are renumbered, both "2 | Ian | done" and "3 | Tom | done" differ from
    /// it in one cell.
    pub(super) fn is_ambiguous(&self, index: usize) -> bool {
        let Some(target) = self.targets[index] else { return false };
        let (old, new) = (&self.old[index], &self.new[target]);
        if self.is_sure(old, new) {
            return false;
        }
        let changes = self.changes.get_or_init(|| Changes::of(self));
        if old == new {
            return changes.has_twin[index];
        }
        let run_of = |position: usize, range: fn(&Gap) -> &Range<usize>| {
            let run = changes.runs.get(changes.runs.partition_point(|run| range(run).end <= position));
            run.map_or(0..0, |run| range(run).clone())
        };
        let shared = changes.old.words[index].intersection(&changes.new.words[target]).count();
        changes.new.has_rival(&changes.old.words[index], shared, run_of(target, |run| &run.new), target)
            || changes.old.has_rival(&changes.new.words[target], shared, run_of(index, |run| &run.old), index)
    }
}

/// The gaps between those elements that stay in their places, and that `is_border` accepts.
fn gaps(matches: &[ElementMatch], old_len: usize, is_border: &dyn Fn(usize, usize) -> bool) -> Vec<Gap> {
    let mut gaps = Vec::new();
    let (mut old_start, mut new_start) = (0, 0);
    for (to, matched) in matches.iter().enumerate() {
        if let ElementMatch::Kept(from) = *matched
            && is_border(from, to)
        {
            gaps.push(Gap { old: old_start..from, new: new_start..to });
            (old_start, new_start) = (from + 1, to + 1);
        }
    }
    gaps.push(Gap { old: old_start..old_len, new: new_start..matches.len() });
    gaps
}

/// What a side has changed, for finding ambiguous matches.
struct Changes {
    /// What lies between the unchanged elements.
    runs: Vec<Gap>,
    old: WordIndex,
    new: WordIndex,
    /// For each unchanged element of the base, whether an equal one that was added or removed could stand in for it.
    has_twin: Vec<bool>,
}

impl Changes {
    fn of(alignment: &Alignment<'_>) -> Self {
        let Alignment { old, new, .. } = *alignment;
        let runs = gaps(&alignment.matches, old.len(), &|from, to| old[from] == new[to]);
        let mut has_twin = vec![false; old.len()];
        for run in runs.iter().filter(|run| !run.old.is_empty() || !run.new.is_empty()) {
            let changed = old[run.old.clone()].iter().chain(&new[run.new.clone()]);
            let changed = BTreeSet::from_iter(changed.map(without_number));
            let is_repeated = |index: &usize| changed.contains(&without_number(&old[*index]));
            // Twins count only beside the run. Further away, other unchanged elements tell them apart.
            let before = (0..run.old.start).rev().take_while(is_repeated);
            for index in before.chain((run.old.end..old.len()).take_while(is_repeated)) {
                has_twin[index] = true;
            }
        }
        // If two sections with equal lines have changed places, only their headings seem to have moved.
        if (0..old.len()).any(|index| old[index].as_block().is_some() && alignment.has_moved(index)) {
            let mut firsts = BTreeMap::new();
            for (index, line) in old.iter().enumerate() {
                let first = *firsts.entry(line.digest()).or_insert(index);
                if first != index {
                    (has_twin[first], has_twin[index]) = (true, true);
                }
            }
        }
        let old = WordIndex::of(old, runs.iter().map(|run| run.old.clone()));
        let new = WordIndex::of(new, runs.iter().map(|run| run.new.clone()));
        Changes { runs, old, new, has_twin }
    }
}

/// The words of the changed elements of one list.
struct WordIndex {
    words: Vec<BTreeSet<String>>,
    /// The indices of the elements that have each word, in order.
    holders: BTreeMap<String, Vec<usize>>,
}

impl WordIndex {
    fn of(list: &[Part], runs: impl Iterator<Item = Range<usize>>) -> Self {
        let mut index = WordIndex { words: vec![BTreeSet::new(); list.len()], holders: BTreeMap::new() };
        for position in runs.flatten() {
            index.words[position] = words_of(&list[position]);
            for word in &index.words[position] {
                index.holders.entry(word.clone()).or_default().push(position);
            }
        }
        index
    }

    /// Whether an element of a run, other than `own`, has at least `shared` of some words.
    fn has_rival(&self, words: &BTreeSet<String>, shared: usize, run: Range<usize>, own: usize) -> bool {
        if shared == 0 {
            return run.len() > 1;
        }
        let in_run = |word: &String| {
            let holders = self.holders.get(word).map_or(&[][..], Vec::as_slice);
            &holders
                [holders.partition_point(|it| *it < run.start)..holders.partition_point(|it| *it < run.end)]
        };
        // A rival cannot lack all of the rarest words, so only their holders are tried.
        let mut holders = Vec::from_iter(words.iter().map(in_run));
        holders.sort_by_key(|holders| holders.len());
        let mut candidates = holders[..=words.len() - shared].iter().copied().flatten();
        candidates.any(|other| *other != own && self.words[*other].intersection(words).count() >= shared)
    }
}

fn words_of(element: &Part) -> BTreeSet<String> {
    let text = element.readable().to_lowercase();
    split_words(&text).into_iter().filter(|word| starts_alphanumeric(word)).map(str::to_owned).collect()
}

/// Whether a block has lost more than half of its words.
fn is_rewritten(old: &Part, new: &Part) -> bool {
    let words = words_of(old);
    2 * words.intersection(&words_of(new)).count() < words.len()
}

/// The text of an element. A number at its start may only count rows or steps, and then changes with those above it.
fn without_number(element: &Part) -> String {
    let text = element.readable();
    let rest = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    if rest.contains(char::is_alphanumeric) { rest.to_owned() } else { text }
}

fn match_blocks(old: &[Part], new: &[Part]) -> Vec<ElementMatch> {
    let (old_passages, new_passages) = (passages(old), passages(new));
    let mut sources =
        Vec::from_iter(match_passages(&old_passages, &new_passages, &[]).into_iter().map(source));
    let is_sure = |from: usize, to: usize| {
        let (old, new) = (&old_passages[from], &new_passages[to]);
        // A line such as "}" says little about its neighbours.
        let has_words = new
            .content
            .as_ref()
            .and_then(Value::as_str)
            .is_some_and(|text| text.contains(char::is_alphanumeric));
        !new.id.is_empty() && old.id == new.id || has_words && old.content == new.content
    };
    let sure = Vec::from_iter((0..new.len()).map(|to| sources[to].filter(|from| is_sure(*from, to))));
    let mut is_removed = vec![true; old.len()];
    for from in sources.iter().flatten() {
        is_removed[*from] = false;
    }

    for gap in gaps(&with_moves(&sure, old.len()), old.len(), &|_, _| true) {
        for to in gap.new.filter(|to| sure[*to].is_none()) {
            let Some(from) = sources[to] else { continue };
            // A block that is rewritten beside a removed one may be a summary of both.
            let adjoins_removal = is_removed[from.saturating_sub(1)..old.len().min(from + 2)].contains(&true);
            // A line that only resembles one elsewhere must not make those in between seem to have moved.
            let is_doubtful =
                !gap.old.contains(&from) || adjoins_removal && is_rewritten(&old[from], &new[to]);
            // Equal lines that are not sure have no words, and are matched once the others have their places.
            if is_doubtful || old[from] == new[to] {
                sources[to] = None;
            }
        }
    }
    match_equal_leftovers(old, new, &mut sources);
    with_moves(&sources, old.len())
}

/// Matches lines such as "}" in their order, between the lines that are matched already.
fn match_equal_leftovers(old: &[Part], new: &[Part], sources: &mut [Option<usize>]) {
    let matched = BTreeSet::from_iter(sources.iter().flatten().copied());
    for gap in gaps(&with_moves(sources, old.len()), old.len(), &|_, _| true) {
        let mut free = BTreeMap::<u64, VecDeque<usize>>::new();
        for from in gap.old.filter(|from| !matched.contains(from)) {
            free.entry(old[from].digest()).or_default().push_back(from);
        }
        for to in gap.new {
            if sources[to].is_none() {
                sources[to] = free.get_mut(&new[to].digest()).and_then(VecDeque::pop_front);
            }
        }
    }
}

fn source(matched: ElementMatch) -> Option<usize> {
    if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = matched { Some(from) } else { None }
}

/// Finds the fewest elements that have to move, by matching their indices in the old list.
fn with_moves(sources: &[Option<usize>], old_len: usize) -> Vec<ElementMatch> {
    let number = |index: usize| Value::from(index as i64);
    let new = sources.iter().enumerate().map(|(to, from)| number(from.unwrap_or(old_len + to)));
    match_elements(&Vec::from_iter((0..old_len).map(number)), &Vec::from_iter(new))
}

fn passages(blocks: &[Part]) -> Vec<Passage> {
    let mut passages = Vec::new();
    for part in blocks {
        let Some(block) = part.as_block() else { continue };
        let head = block.head.to_value();
        // A paragraph in a list is of another kind than one outside, so only equal words make it the same block.
        let nodes = block.within.iter().map(|container| &container.head).chain([&head]);
        let types =
            Vec::from_iter(nodes.map(|node| field(node, "type").and_then(Value::as_str).unwrap_or("line")));
        let text = without_number(part);
        passages.push(Passage {
            id: block_id(&head).map(Value::to_string).unwrap_or_default(),
            kind: types.join("/"),
            form: part.digest().to_string(),
            content: (!text.trim().is_empty()).then(|| text.into()),
        });
    }
    passages
}
