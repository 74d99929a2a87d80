//! [`Text`]: a string, a list of runs or the content of a ProseMirror block, as characters with their formatting.

use std::ptr;

use crdt::doc::Value;

/// Stands for an inline node, an embed or the marker of a block.
pub(super) const OBJECT: char = '\u{fffc}';

#[derive(Clone, Copy)]
pub(super) struct Character<'v> {
    letter: char,
    /// The run that it is in, or the object that it stands for.
    run: &'v Value,
}

impl<'v> Character<'v> {
    pub(super) fn letter(&self) -> char {
        self.letter
    }

    pub(super) fn run(&self) -> &'v Value {
        self.run
    }

    pub(super) fn object(&self) -> Option<&'v Value> {
        letters(self.run).is_none().then_some(self.run)
    }
}

#[derive(Default)]
pub(super) struct Text<'v> {
    characters: Vec<Character<'v>>,
    plain: String,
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

/// Whether a run starts a block in an automerge text.
pub(super) fn is_marker(run: &Value) -> bool {
    field(run, "type").is_some() && field(run, "parents").is_some()
}

pub(super) fn is_cell(node: &Value) -> bool {
    matches!(node_type(node), Some("tableCell" | "tableHeader" | "table_cell" | "table_header"))
}

/// Whether a list has the runs of a text. Strings alone make an ordinary list.
pub(super) fn are_runs(items: &[Value]) -> bool {
    items.iter().any(|run| key_of_letters(run).is_some() || is_marker(run))
}

/// Whether some text in a value contains a string, and not just as the end of a longer word.
pub(super) fn contains(value: &Value, string: &str) -> bool {
    match (Text::of(Some(value)), value) {
        (Some(text), _) => {
            let mut starts = text.plain.match_indices(string).map(|(start, _)| start);
            starts.any(|start| !text.plain[..start].ends_with(|letter: char| letter.is_ascii_alphanumeric()))
        }
        (None, Value::List(items)) => items.iter().any(|item| contains(item, string)),
        (None, Value::Map(entries)) => entries.values().any(|entry| contains(entry, string)),
        (None, Value::Scalar(_)) => false,
    }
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

    pub(super) fn characters(&self) -> &[Character<'v>] {
        &self.characters
    }

    pub(super) fn plain(&self) -> &str {
        &self.plain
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
