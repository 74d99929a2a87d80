//! Finds the halves of a change, when a write leaves out its conflicts.
//!
//! A write that moves a sentence removes it in one place and adds it in another. If only one of those is taken back, the
//! sentence is lost or shown twice. A word that the base and the write each have just once shows that.

use std::collections::{BTreeMap, BTreeSet};

use super::shown::{Content, Part};
use super::words::{split_words, starts_alphanumeric};

/// The words that are unique in both the base and the write, and that the rest of the write has lost or repeated.
pub(super) fn misplaced_words(versions: [&Part; 3]) -> BTreeSet<String> {
    let [base, written, rest] = versions.map(|version| count_words(Some(version)));
    let is_unique_in = |counts: &BTreeMap<String, usize>, word: &String| counts.get(word) == Some(&1);
    let unique = base.keys().filter(|word| is_unique_in(&base, word) && is_unique_in(&written, word));
    unique.filter(|word| !is_unique_in(&rest, word)).cloned().collect()
}

/// Whether a change adds or removes one of some words.
pub(super) fn carries(words: &BTreeSet<String>, base: Option<&Part>, written: Option<&Part>) -> bool {
    if words.is_empty() {
        return false;
    }
    let (old, new) = (count_words(base), count_words(written));
    old.keys().chain(new.keys()).any(|word| words.contains(word) && old.get(word) != new.get(word))
}

fn count_words(part: Option<&Part>) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    let mut pending = Vec::from_iter(part);
    while let Some(part) = pending.pop() {
        match part.content() {
            Content::Map(entries) => pending.extend(entries.values()),
            Content::List(elements, _) => pending.extend(elements),
            Content::Counter(_) => {}
            _ => {
                let text = part.readable();
                for word in split_words(&text).into_iter().filter(|word| starts_alphanumeric(word)) {
                    *counts.entry(word.to_owned()).or_default() += 1;
                }
            }
        }
    }
    counts
}
