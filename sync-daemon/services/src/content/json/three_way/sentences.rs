//! Merges the words that both sides have changed in one line. A sentence is written or left out as a whole.

use std::ops::Range;

use crdt::doc::Value;

use super::letters::Letter;
use super::page::{Expected, ExpectedLetter, Insertions};
use super::words::{Hunk, Words, starts_alphanumeric};

/// The line of one side, and how it differs from the base.
struct Edited {
    words: Words,
    hunks: Vec<Hunk>,
    /// The words of the base that each hunk may concern.
    reaches: Vec<Range<usize>>,
}

impl Edited {
    fn new(base: &Words, runs: &[Value]) -> Self {
        let words = Words::new(runs);
        let hunks = base.hunks(&words);
        let mut reaches = Vec::<Range<usize>>::new();
        for hunk in &hunks {
            // "The b. " before "The c." looks like "b. The " after its first word, so the diff cannot tell where it is.
            let changed =
                if hunk.old.is_empty() { words.get(hunk.new.clone()) } else { base.get(hunk.old.clone()) };
            let before = base.get(reaches.last().map_or(0, |previous| previous.end)..hunk.old.start);
            let repeated = before.iter().rev().zip(changed.iter().rev()).take_while(|(a, b)| a == b).count();
            let can_slide = hunk.old.is_empty() || hunk.new.is_empty();
            let passes_word = before[before.len() - repeated..].iter().any(|word| starts_alphanumeric(word));
            let start = if can_slide && passes_word { hunk.old.start - repeated } else { hunk.old.start };
            reaches.push(start..hunk.old.end);
        }
        Edited { words, hunks, reaches }
    }

    fn new_words(&self, hunk: usize) -> Vec<&String> {
        self.words.get(self.hunks[hunk].new.clone()).iter().filter(|word| !word.trim().is_empty()).collect()
    }

    /// The index that each word of the base has here.
    fn targets(&self, len: usize) -> Vec<Option<usize>> {
        let mut targets = Vec::new();
        let mut next = 0;
        for hunk in &self.hunks {
            targets.extend((next..hunk.new.start).map(Some));
            targets.resize(hunk.old.end, None);
            next = hunk.new.end;
        }
        targets.extend((next..).map(Some).take(len - targets.len()));
        targets
    }
}

/// What becomes of one hunk of the write.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Stands,
    /// Others have made the same change.
    Repeated,
    /// It conflicts with this hunk of theirs.
    Conflicts(usize),
}

pub(super) struct Sentences {
    base: Words,
    ours: Edited,
    theirs: Edited,
}

/// The line of the write without some of its changes.
pub(super) struct Rest {
    pub(super) runs: Vec<Value>,
    /// What the base, the write and the document have in the place of each conflict.
    pub(super) conflicts: Vec<[String; 3]>,
}

impl Sentences {
    pub(super) fn new([base, written, current]: [&[Value]; 3]) -> Self {
        let base = Words::new(base);
        Sentences { ours: Edited::new(&base, written), theirs: Edited::new(&base, current), base }
    }

    /// Takes back the changes that conflict or are repeated; `None` if there are none.
    pub(super) fn review(&self) -> Option<Rest> {
        let fates = Vec::from_iter((0..self.ours.hunks.len()).map(|hunk| (hunk, self.fate(hunk))));
        if fates.iter().all(|(_, fate)| *fate == Fate::Stands) {
            return None;
        }
        let sentence = |(hunk, _): &(usize, Fate)| self.base.sentence_at(self.ours.hunks[*hunk].old.start);
        let (mut letters, mut conflicts) = (Vec::new(), Vec::new());
        let mut copied = 0;
        for group in fates.chunk_by(|a, b| sentence(a) == sentence(b)) {
            let conflict = group.iter().find_map(|(ours, fate)| match fate {
                Fate::Conflicts(theirs) => Some(self.quote(*ours, *theirs)),
                _ => None,
            });
            for (hunk, _) in group.iter().filter(|(_, fate)| conflict.is_some() || *fate == Fate::Repeated) {
                let Hunk { old, new } = &self.ours.hunks[*hunk];
                letters.extend_from_slice(self.ours.words.letters(copied..new.start));
                letters.extend_from_slice(self.base.letters(old.clone()));
                copied = new.end;
            }
            conflicts.extend(conflict);
        }
        letters.extend_from_slice(self.ours.words.letters(copied..self.ours.words.len()));
        Some(Rest { runs: Letter::to_runs(&letters), conflicts })
    }

    fn quote(&self, ours: usize, theirs: usize) -> [String; 3] {
        let (ours, theirs) = (&self.ours.hunks[ours], &self.theirs.hunks[theirs]);
        let span = ours.old.start.min(theirs.old.start)..ours.old.end.max(theirs.old.end);
        let version = |words: &Words, hunk: &Hunk| {
            let before = self.base.letters(span.start..hunk.old.start);
            let after = self.base.letters(hunk.old.end..span.end);
            [before, words.letters(hunk.new.clone()), after].map(Letter::to_string).concat()
        };
        let base = Letter::to_string(self.base.letters(span.clone()));
        [base, version(&self.ours.words, ours), version(&self.theirs.words, theirs)]
    }

    fn fate(&self, ours: usize) -> Fate {
        // Those of their hunks that overlap ours, and the next one on each side, are all that can be near it.
        let reach = &self.ours.reaches[ours];
        let first = self.theirs.reaches.partition_point(|other| other.end < reach.start).saturating_sub(1);
        let end = self.theirs.reaches.partition_point(|other| other.start <= reach.end) + 1;
        let mut near = first..end.min(self.theirs.hunks.len());
        if near.clone().any(|theirs| self.is_same(ours, theirs)) {
            return Fate::Repeated;
        }
        near.find(|theirs| self.compete(ours, *theirs)).map_or(Fate::Stands, Fate::Conflicts)
    }

    /// Whether their hunk makes our change. After the same insertion, they may have typed on.
    fn is_same(&self, ours: usize, theirs: usize) -> bool {
        let (our_hunk, their_hunk) = (&self.ours.hunks[ours], &self.theirs.hunks[theirs]);
        let (written, current) =
            (self.ours.words.get(our_hunk.new.clone()), self.theirs.words.get(their_hunk.new.clone()));
        our_hunk.old == their_hunk.old
            && (written == current || our_hunk.old.is_empty() && current.starts_with(written))
    }

    fn compete(&self, ours: usize, theirs: usize) -> bool {
        let (our_hunk, their_hunk) = (&self.ours.hunks[ours], &self.theirs.hunks[theirs]);
        let (written, current) = (self.ours.new_words(ours), self.theirs.new_words(theirs));
        let (our_reach, their_reach) = (&self.ours.reaches[ours], &self.theirs.reaches[theirs]);
        let (first_end, last_start) =
            (our_reach.end.min(their_reach.end), our_reach.start.max(their_reach.start));
        if last_start < first_end || is_inside(our_reach, their_reach) || is_inside(their_reach, our_reach) {
            // Two deletions that share a word make a longer one.
            let shared =
                our_hunk.old.start.max(their_hunk.old.start)..our_hunk.old.end.min(their_hunk.old.end);
            let shares_word =
                !shared.is_empty() && self.base.get(shared).iter().any(|word| starts_alphanumeric(word));
            return !(our_hunk.new.is_empty() && their_hunk.new.is_empty() && shares_word);
        }
        if !self.base.has_separator(first_end..last_start) {
            // Only whole sentences fit side by side. "Total: $" has one gap, and two halves of a Chinese word make a third.
            let are_whole = self.is_whole(&self.ours, our_hunk) && self.is_whole(&self.theirs, their_hunk);
            return !are_whole
                || self.base.len() == 0
                || written.starts_with(&current) && !current.is_empty();
        }
        // If one side inserts "the" where the other writes "the store", the word would be there twice.
        let are_neighbours = self.base.get(first_end..last_start).iter().all(|word| word.trim().is_empty());
        let has_insertion = our_hunk.old.is_empty() || their_hunk.old.is_empty();
        are_neighbours
            && has_insertion
            && written.iter().any(|word| starts_alphanumeric(word) && current.contains(word))
    }

    /// Whether a hunk adds, removes or replaces whole sentences or objects, or adds whole lines to a code block.
    fn is_whole(&self, side: &Edited, hunk: &Hunk) -> bool {
        let is_break = |word: Option<&String>| word.is_none_or(|word| word == "\n");
        let new = side.words.get(hunk.new.clone());
        let (before, after) = self.base.get(0..self.base.len()).split_at(hunk.old.start);
        let adds_lines = is_break(new.first()) && is_break(after.first())
            || is_break(before.last()) && is_break(new.last());
        if hunk.old.is_empty() && adds_lines {
            return true;
        }
        let starts_sentence = self.base.is_finished(0..hunk.old.start);
        starts_sentence && self.base.is_finished(hunk.old.clone()) && side.words.is_finished(hunk.new.clone())
    }

    /// The line with the changes of both sides.
    pub(super) fn predict(&self) -> Expected {
        let sides = [&self.theirs, &self.ours];
        let targets = sides.map(|side| side.targets(self.base.len()));
        let mut hunks = sides.map(|side| side.hunks.iter().peekable());
        let (mut letters, mut insertions) = (Vec::new(), Vec::new());
        for index in 0..=self.base.len() {
            let start = letters.len();
            let mut ends = [start; 2];
            for side in 0..2 {
                if let Some(hunk) = hunks[side].next_if(|hunk| hunk.old.start == index) {
                    // New letters may also get the marks of their neighbours, or lose theirs.
                    let new = sides[side].words.letters(hunk.new.clone());
                    letters.extend(new.iter().map(|letter| ExpectedLetter::new(letter, Vec::new())));
                }
                ends[side] = letters.len();
            }
            insertions.extend(Insertions::new(start, ends));

            let [Some(Some(current)), Some(Some(written))] = targets.each_ref().map(|it| it.get(index))
            else {
                continue;
            };
            let versions = [
                self.theirs.words.letters(*current..current + 1),
                self.ours.words.letters(*written..written + 1),
            ];
            for (offset, letter) in self.base.letters(index..index + 1).iter().enumerate() {
                letters.push(ExpectedLetter::merged(letter, versions.map(|version| &version[offset])));
            }
        }
        Expected::Words(letters, insertions)
    }
}

/// Whether an insertion has changed words on both of its sides.
fn is_inside(inner: &Range<usize>, outer: &Range<usize>) -> bool {
    outer.start < inner.start && inner.end < outer.end
}
