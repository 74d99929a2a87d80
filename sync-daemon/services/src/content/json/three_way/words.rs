//! [`Words`]: a text as words and sentences, and the [`Hunk`]s in which two texts differ.

use std::ops::Range;

use crdt::doc::Value;
use similar::{Algorithm, DiffTag};
use unicode_segmentation::UnicodeSegmentation;

use super::text::{Character, OBJECT, Text, to_runs, to_string};

/// These join the parts of a date, an address or a compound into one word.
const CONNECTORS: [&str; 4] = ["-", "@", "/", ":"];

/// A word, a punctuation mark, some spaces or an object. Formatting makes no difference.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Word {
    letters: String,
    /// The JSON of the objects in it.
    objects: String,
}

impl Word {
    fn is_space(&self) -> bool {
        self.letters.trim().is_empty()
    }

    pub(super) fn ends_clause(&self) -> bool {
        self.letters.starts_with(['.', '!', '?', ',', ';', ':'])
    }

    pub(super) fn is_alphanumeric(&self) -> bool {
        starts_alphanumeric(&self.letters)
    }
}

fn starts_alphanumeric(text: &str) -> bool {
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

pub(super) struct Words<'v> {
    text: Text<'v>,
    all: Vec<Word>,
    /// The index of the first character of each word, and then the length of the text.
    starts: Vec<usize>,
    /// The number of the sentence that each word is in.
    sentences: Vec<usize>,
}

impl<'v> Words<'v> {
    pub(super) fn new(text: Text<'v>) -> Self {
        let sentence_starts: Vec<usize> =
            text.plain().split_sentence_bound_indices().map(|(at, _)| at).collect();
        let mut all = Vec::new();
        let mut starts = vec![0];
        let mut sentences = Vec::new();
        let (mut start, mut offset) = (0, 0);
        for word in split_words(text.plain()) {
            let end = start + word.chars().count();
            let objects = text.characters()[start..end].iter().filter_map(Character::object);
            all.push(Word { letters: word.to_owned(), objects: objects.map(Value::to_string).collect() });
            starts.push(end);
            sentences.push(sentence_starts.partition_point(|at| *at <= offset));
            start = end;
            offset += word.len();
        }
        Words { text, all, starts, sentences }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn characters(&self, words: Range<usize>) -> &[Character<'v>] {
        &self.text.characters()[self.starts[words.start]..self.starts[words.end]]
    }

    pub(super) fn runs(&self, words: Range<usize>) -> Value {
        to_runs(self.characters(words))
    }

    pub(super) fn without_spaces(&self, words: Range<usize>) -> Vec<&Word> {
        self.all[words].iter().filter(|word| !word.is_space()).collect()
    }

    /// A range together with the spaces on both sides of it.
    pub(super) fn widen(&self, words: &Range<usize>) -> Range<usize> {
        let before = self.all[..words.start].iter().rev().take_while(|word| word.is_space()).count();
        let after = self.all[words.end..].iter().take_while(|word| word.is_space()).count();
        words.start - before..words.end + after
    }

    /// Whether a sentence starts after the gap before a word, or the text ends there. Spaces do not count.
    pub(super) fn is_between_sentences(&self, gap: usize) -> bool {
        let Range { start, end } = self.widen(&(gap..gap));
        let is_first = start == 0 || self.all[start - 1].letters.starts_with(OBJECT);
        is_first || end == self.len() || self.sentences[start - 1] != self.sentences[end]
    }

    /// Joins the hunks of each sentence of this text.
    pub(super) fn by_sentence(&self, hunks: &[Hunk]) -> Vec<Hunk> {
        let sentence_at = |index: usize| self.sentences.get(index).or(self.sentences.last());
        let mut joined: Vec<Hunk> = Vec::new();
        for hunk in hunks {
            // The spaces after a sentence belong to it, but a hunk that starts with them changes the next one.
            let first_word = self.widen(&(hunk.old.start..hunk.old.start)).end;
            match joined.last_mut() {
                Some(last) if sentence_at(last.old.end) == sentence_at(first_word) => {
                    last.old.end = hunk.old.end;
                    last.new.end = hunk.new.end;
                }
                _ => joined.push(hunk.clone()),
            }
        }
        joined
    }

    /// Some words up to the real word before them, and up to the one after them, as far as their block has those.
    pub(super) fn contexts(&self, words: Range<usize>) -> Vec<String> {
        let is_edge = |index: usize| self.all[index].letters.contains([OBJECT, '\n']);
        let is_stop = |index: &usize| is_edge(*index) || self.all[*index].is_alphanumeric();
        let mut ranges = Vec::new();
        if let Some(before) = (0..words.start).rev().find(is_stop).filter(|index| !is_edge(*index)) {
            ranges.push(before..words.end);
        }
        if let Some(after) = (words.end..self.len()).find(is_stop).filter(|index| !is_edge(*index)) {
            ranges.push(words.start..after + 1);
        }
        ranges.into_iter().map(|range| to_string(self.characters(range)).trim().to_owned()).collect()
    }

    /// What turns this text into another.
    pub(super) fn hunks(&self, new: &Words<'_>) -> Vec<Hunk> {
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
