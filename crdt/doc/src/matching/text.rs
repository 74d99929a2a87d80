//! The diff of two texts.
//!
//! The diff compares words first. A diff of characters alone would keep stray letters of a rewritten sentence,
//! and concurrent edits would then land in the middle of the new words.

mod lines;

use std::ops::Range;

use crdt_core::internal::sorted::SortedMap;

use super::Share;
use super::diff::{Hunk, hunks};
use super::long_diff::{anchors, long_hunks};

/// The longest run of letters that counts as one word. A longer run is compared character by character.
const MAX_WORD: usize = 32;

/// The most characters, old and new together, in a run of changed words that is compared again by character.
const MAX_REFINED: usize = 1_000;

/// A word is replaced as a whole if more of its characters change: "colour" is corrected to "color", but "mountain"
/// keeps no letter of "stream".
const MAX_CORRECTED: Share = Share(1, 2);

/// The edits by which [`TextMut::set`](crate::TextMut::set) turns `old` into `new`: ranges of characters, each with its
/// replacement. Apply them in order, because each range is a position in the text after the earlier edits.
///
/// ```
/// let edits = crdt::doc::diff_text("a red tent", "one red tent!");
/// assert_eq!(edits, [(0..1, "one".to_owned()), (12..12, "!".to_owned())]);
/// ```
pub fn diff_text(old: &str, new: &str) -> Vec<(Range<usize>, String)> {
    if old == new {
        return Vec::new();
    }
    let (old, new): (Vec<char>, Vec<char>) = (old.chars().collect(), new.chars().collect());
    let edit = |hunk: Hunk| (hunk.new.start..hunk.new.start + hunk.old.len(), new[hunk.new].iter().collect());
    let words = changed_words(&old, &new);
    let mut changed: Vec<Hunk> = words.iter().flat_map(|words| changed_chars(&old, &new, words)).collect();
    lines::align(&old, &new, &mut changed);
    changed.into_iter().map(edit).collect()
}

/// Like [`diff_text`], but first keeps the lines that occur once in each text. A diff of words alone may keep the start
/// of a deleted line for the next one, and move concurrent typing to another line.
pub fn diff_lines(old: &str, new: &str) -> Vec<(Range<usize>, String)> {
    let lines: [Vec<&str>; 2] = [old, new].map(|text| text.split_inclusive('\n').collect());
    let mut numbers: SortedMap<&str, u64> = lines[0].iter().copied().zip(0..).collect();
    // A blank line says nothing about its neighbours, so it gets a number that the other text lacks.
    numbers.retain(|line, _| !line.trim().is_empty());
    let numbered = |side: usize| {
        let unshared = u64::MAX - side as u64;
        Vec::from_iter(lines[side].iter().map(|line| numbers.get(line).copied().unwrap_or(unshared)))
    };
    let kept = anchors(&numbered(1), &numbered(0), 1).into_iter().map(|(to, from)| (from, to));

    let (mut edits, mut next, mut offset) = (Vec::new(), (0, 0), 0);
    for (from, to) in kept.chain([(lines[0].len(), lines[1].len())]) {
        let (before, after) = (lines[0][next.0..from].concat(), lines[1][next.1..to].concat());
        for (range, inserted) in diff_text(&before, &after) {
            edits.push((offset + range.start..offset + range.end, inserted));
        }
        offset += after.chars().count() + lines[1].get(to).map_or(0, |line| line.chars().count());
        next = (from + 1, to + 1);
    }
    edits
}

/// The ranges of characters whose words differ.
fn changed_words(old: &[char], new: &[char]) -> Vec<Hunk> {
    let middle = Hunk::whole(old, new).trimmed(old, new);
    if middle.old.is_empty() || middle.new.is_empty() {
        return vec![middle];
    }
    let mut numbers = SortedMap::new();
    let (old_words, old_starts) = words(old, middle.old, &mut numbers);
    let (new_words, new_starts) = words(new, middle.new, &mut numbers);
    let in_chars = |hunk: Hunk| Hunk {
        old: old_starts[hunk.old.start]..old_starts[hunk.old.end],
        new: new_starts[hunk.new.start]..new_starts[hunk.new.end],
    };
    long_hunks(&old_words, &new_words).into_iter().map(in_chars).collect()
}

/// Splits a range into words and single other characters. Returns a number for each, which is the same for
/// equal words, and the position of each followed by the end of the range.
fn words<'a>(
    text: &'a [char],
    range: Range<usize>,
    numbers: &mut SortedMap<&'a [char], u64>,
) -> (Vec<u64>, Vec<usize>) {
    let (mut words, mut starts) = (Vec::new(), vec![range.start]);
    let mut end = range.start;
    for run in text[range].chunk_by(|a, b| a.is_alphanumeric() && b.is_alphanumeric()) {
        for word in run.chunks(if run.len() > MAX_WORD { 1 } else { MAX_WORD }) {
            let next = numbers.len() as u64;
            words.push(*numbers.entry(word).or_insert(next));
            end += word.len();
            starts.push(end);
        }
    }
    (words, starts)
}

/// Narrows changed words down to the changed characters if they are a correction.
fn changed_chars(old: &[char], new: &[char], words: &Hunk) -> Vec<Hunk> {
    let middle = words.trimmed(old, new);
    let total = words.old.len() + words.new.len();
    if middle.old.is_empty() || middle.new.is_empty() || total > MAX_REFINED {
        return vec![middle];
    }
    let numbers = |chars: &[char]| chars.iter().map(|c| u64::from(*c)).collect::<Vec<_>>();
    let fine = hunks(&numbers(&old[middle.old.clone()]), &numbers(&new[middle.new.clone()]));
    if MAX_CORRECTED.is_exceeded(fine.iter().map(|hunk| hunk.old.len() + hunk.new.len()).sum(), total) {
        return vec![middle];
    }
    fine.into_iter().map(|hunk| hunk.within(&middle)).collect()
}
