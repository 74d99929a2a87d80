//! [`Text`]: a string, a list of runs or the content of a ProseMirror block, as characters with their formatting.

use std::ops::Range;
use std::ptr;

use crdt::doc::Value;
use unicode_segmentation::UnicodeSegmentation;

/// Stands for an inline node, an embed or the marker of a block.
pub(super) const OBJECT: char = '\u{fffc}';

#[derive(Clone, Copy)]
pub(super) struct Character<'v> {
    letter: char,
    /// The run that it is in, or the object that it stands for.
    run: &'v Value,
}

#[derive(Default)]
pub(super) struct Text<'v> {
    characters: Vec<Character<'v>>,
    plain: String,
}

/// A word, a punctuation mark, some spaces or an object. Formatting makes no difference.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Word {
    letters: String,
    /// The JSON of the objects in it.
    objects: String,
}

/// The words of a text.
pub(super) struct Words<'v> {
    text: Text<'v>,
    all: Vec<Word>,
    /// The index of the first character of each word, and then the length of the text.
    starts: Vec<usize>,
}

pub(super) fn field<'v>(value: &'v Value, key: &str) -> Option<&'v Value> {
    value.as_map()?.get(key)
}

/// The type of a ProseMirror node.
pub(super) fn node_type(value: &Value) -> Option<&str> {
    let is_of_node = |key: &String| matches!(key.as_str(), "type" | "attrs" | "content" | "marks" | "text");
    let fields = value.as_map().filter(|fields| fields.keys().all(is_of_node))?;
    fields.get("type")?.as_str()
}

/// The key under which a run that is an object has its characters.
fn key_of_letters(run: &Value) -> Option<&'static str> {
    let key = if node_type(run) == Some("text") { "text" } else { "insert" };
    field(run, key)?.as_str().map(|_| key)
}

/// The characters of a run; `None` for an object.
pub(super) fn letters(run: &Value) -> Option<&str> {
    run.as_str().or_else(|| field(run, key_of_letters(run)?)?.as_str())
}

/// Whether a list has the runs of a text. Strings alone make an ordinary list.
pub(super) fn are_runs(items: &[Value]) -> bool {
    let is_marker = |run: &Value| field(run, "type").is_some() && field(run, "parents").is_some();
    items.iter().any(|run| key_of_letters(run).is_some() || is_marker(run))
}

/// Whether some text in a value contains a string.
pub(super) fn contains(value: &Value, string: &str) -> bool {
    match (Text::of(Some(value)), value) {
        (Some(text), _) => text.plain.contains(string),
        (None, Value::List(items)) => items.iter().any(|item| contains(item, string)),
        (None, Value::Map(entries)) => entries.values().any(|entry| contains(entry, string)),
        (None, Value::Scalar(_)) => false,
    }
}

pub(super) fn split_words(text: &str) -> impl Iterator<Item = &str> {
    text.split_word_bounds()
}

impl<'v> Text<'v> {
    /// `None` if the value is no text. The content of an empty block is missing, or an empty list.
    pub(super) fn of(value: Option<&'v Value>) -> Option<Self> {
        let runs = match value {
            None => &[],
            Some(Value::List(items)) if items.is_empty() || are_runs(items) => &items[..],
            Some(string) => string.as_str().map(|_| std::slice::from_ref(string))?,
        };
        let mut text = Text::default();
        for run in runs {
            for letter in letters(run).unwrap_or("\u{fffc}").chars() {
                text.characters.push(Character { letter, run });
                text.plain.push(letter);
            }
        }
        Some(text)
    }

    pub(super) fn into_words(self) -> Words<'v> {
        let mut all = Vec::new();
        let mut starts = vec![0];
        let mut start = 0;
        for word in split_words(&self.plain) {
            let end = start + word.chars().count();
            let mut objects = String::new();
            for character in &self.characters[start..end] {
                if letters(character.run).is_none() {
                    objects.push_str(&character.run.to_string());
                }
            }
            all.push(Word { letters: word.to_owned(), objects });
            starts.push(end);
            start = end;
        }
        Words { text: self, all, starts }
    }
}

impl<'v> Words<'v> {
    pub(super) fn all(&self) -> &[Word] {
        &self.all
    }

    pub(super) fn characters(&self, words: Range<usize>) -> &[Character<'v>] {
        &self.text.characters[self.starts[words.start]..self.starts[words.end]]
    }

    /// Whether these words are only spaces within one line.
    pub(super) fn are_spaces(&self, words: Range<usize>) -> bool {
        self.characters(words).iter().all(|character| character.letter == ' ')
    }

    /// Some words together with the word before them, and together with the one after them.
    pub(super) fn contexts(&self, words: Range<usize>) -> Vec<String> {
        let is_word = |index: &usize| !self.are_spaces(*index..*index + 1);
        let before = (0..words.start).rev().find(is_word).map(|start| start..words.end);
        let after = (words.end..self.all.len()).find(is_word).map(|last| words.start..last + 1);
        let mut contexts = Vec::new();
        for range in before.into_iter().chain(after) {
            let context = to_string(self.characters(range));
            // The edge of a block says nothing about which block it is.
            if !context.starts_with([OBJECT, '\n']) && !context.ends_with([OBJECT, '\n']) {
                contexts.push(context.trim().to_owned());
            }
        }
        contexts
    }

    pub(super) fn runs(&self, words: Range<usize>) -> Value {
        to_runs(self.characters(words))
    }
}

pub(super) fn to_string(characters: &[Character<'_>]) -> String {
    characters.iter().map(|character| character.letter).collect()
}

pub(super) fn to_runs(characters: &[Character<'_>]) -> Value {
    let mut runs = Vec::new();
    for chunk in characters.chunk_by(|a, b| ptr::eq(a.run, b.run)) {
        let mut run = chunk[0].run.clone();
        match (key_of_letters(&run), &mut run) {
            (Some(key), Value::Map(fields)) => _ = fields.insert(key.to_owned(), to_string(chunk).into()),
            (_, run) if run.as_str().is_some() => *run = to_string(chunk).into(),
            _ => {}
        }
        runs.push(run);
    }
    Value::List(runs)
}
