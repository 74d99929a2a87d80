//! [`Words`]: a line as words, and the [`Hunk`]s in which two lines differ.

use std::ops::Range;

use crdt::doc::Value;
use similar::{Algorithm, DiffTag};
use unicode_segmentation::UnicodeSegmentation;

use super::letters::{Letter, OBJECT};

/// These join the parts of a date, an address or a compound into one word.
const CONNECTORS: [&str; 4] = ["-", "@", "/", ":"];

/// Like spaces, these end a run of words. Chinese has nothing else that would.
const SEPARATORS: &str = ".,;:!?。，；：！？、";

pub(super) fn starts_alphanumeric(text: &str) -> bool {
    text.starts_with(char::is_alphanumeric)
}

/// Divides a text by Unicode's rules, except at connectors.
pub(super) fn split_words(text: &str) -> Vec<&str> {
    let parts: Vec<(usize, &str)> = text.split_word_bound_indices().collect();
    let mut words = Vec::new();
    let mut index = 0;
    while let Some(&(start, first)) = parts.get(index) {
        index += 1;
        while starts_alphanumeric(first)
            && let [(_, connector), (_, next), ..] = parts[index..]
            && CONNECTORS.contains(&connector)
            && starts_alphanumeric(next)
        {
            index += 2;
        }
        let end = parts.get(index).map_or(text.len(), |(offset, _)| *offset);
        words.push(&text[start..end]);
    }
    words
}

/// Some words of the base, and those that one side has in their place.
#[derive(Clone)]
pub(super) struct Hunk {
    pub(super) old: Range<usize>,
    pub(super) new: Range<usize>,
}

pub(super) struct Words {
    letters: Vec<Letter>,
    /// Each is a word, a punctuation mark, some spaces or an object with its JSON. Formatting makes no difference.
    all: Vec<String>,
    /// The index of the first letter of each word, and then the number of letters.
    starts: Vec<usize>,
    /// The number of the sentence that each word is in.
    sentences: Vec<usize>,
}

impl Words {
    pub(super) fn new(runs: &[Value]) -> Self {
        let letters = Letter::of_runs(runs);
        let text = Letter::to_string(&letters);
        let sentence_starts = Vec::from_iter(text.split_sentence_bound_indices().map(|(at, _)| at));
        let mut words =
            Words { letters: Vec::new(), all: Vec::new(), starts: vec![0], sentences: Vec::new() };
        let (mut start, mut offset) = (0, 0);
        for word in split_words(&text) {
            let end = start + word.chars().count();
            let objects = letters[start..end].iter().map(Letter::object);
            words.all.push([word].into_iter().chain(objects).collect());
            words.starts.push(end);
            words.sentences.push(sentence_starts.partition_point(|at| *at <= offset));
            start = end;
            offset += word.len();
        }
        Words { letters, ..words }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn get(&self, words: Range<usize>) -> &[String] {
        &self.all[words]
    }

    pub(super) fn letters(&self, words: Range<usize>) -> &[Letter] {
        &self.letters[self.starts[words.start]..self.starts[words.end]]
    }

    /// The number of the sentence that a hunk changes. One that starts with the spaces after a sentence changes the next.
    pub(super) fn sentence_at(&self, index: usize) -> usize {
        let first_word = (index..self.len()).find(|index| !self.all[*index].trim().is_empty());
        first_word
            .map_or(self.sentences.last(), |index| self.sentences.get(index))
            .copied()
            .unwrap_or_default()
    }

    /// Whether a range has a space, a punctuation mark or an object, so that changes on its two sides are of different words.
    pub(super) fn has_separator(&self, words: Range<usize>) -> bool {
        let separates =
            |letter: char| letter.is_whitespace() || letter == OBJECT || SEPARATORS.contains(letter);
        self.all[words].iter().any(|word| word.starts_with(separates))
    }

    /// Whether some words finish a sentence or an object, or are only spaces.
    pub(super) fn is_finished(&self, words: Range<usize>) -> bool {
        let last = self.letters(words).iter().rev().find(|letter| !letter.character().is_whitespace());
        last.is_none_or(|letter| letter.ends_sentence() || letter.character() == OBJECT)
    }

    /// What turns this line into another.
    pub(super) fn hunks(&self, new: &Words) -> Vec<Hunk> {
        let mut hunks: Vec<Hunk> = Vec::new();
        for operation in similar::capture_diff_slices(Algorithm::Myers, &self.all, &new.all) {
            let (tag, old, new) = operation.as_tag_tuple();
            match hunks.last_mut() {
                _ if tag == DiffTag::Equal => {}
                Some(last) if last.old.end == old.start => {
                    last.old.end = old.end;
                    last.new.end = new.end;
                }
                _ => hunks.push(Hunk { old, new }),
            }
        }
        hunks
    }
}
