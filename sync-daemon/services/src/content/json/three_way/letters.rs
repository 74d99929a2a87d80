//! [`Letter`]: a character or an inline object of a line, with its formatting.

use std::rc::Rc;

use crdt::doc::Value;

/// Stands for an inline node or an embed.
pub(super) const OBJECT: char = '\u{fffc}';

#[derive(Clone)]
pub(super) struct Letter {
    character: char,
    run: Rc<Run>,
}

/// Characters with the same marks, or one object.
struct Run {
    value: Value,
    marks: Vec<String>,
    /// The JSON of an object without its marks, and nothing for characters.
    object: String,
}

pub(super) fn field<'v>(value: &'v Value, key: &str) -> Option<&'v Value> {
    value.as_map()?.get(key)
}

/// The characters of a run, and the key that they are under; `None` for an object.
pub(super) fn characters(run: &Value) -> Option<(&'static str, &str)> {
    let key = if field(run, "type").and_then(Value::as_str) == Some("text") { "text" } else { "insert" };
    Some((key, field(run, key)?.as_str()?))
}

pub(super) fn plain_text(runs: &[Value]) -> String {
    runs.iter().map(|run| characters(run).map_or("\u{fffc}", |(_, text)| text)).collect()
}

impl Run {
    fn of(value: &Value) -> Rc<Run> {
        let nodes = field(value, "marks").and_then(Value::as_list).unwrap_or_default();
        let attributes = field(value, "attributes").and_then(Value::as_map).into_iter().flatten();
        let mut marks = Vec::from_iter(nodes.iter().map(Value::to_string));
        marks.extend(attributes.map(|(name, value)| format!("{name}={value}")));

        let mut bare = value.clone();
        if let Value::Map(fields) = &mut bare {
            fields.retain(|key, _| key != "marks" && key != "attributes");
        }
        let object = if characters(value).is_some() { String::new() } else { bare.to_string() };
        Rc::new(Run { value: value.clone(), marks, object })
    }
}

impl Letter {
    pub(super) fn of_runs(runs: &[Value]) -> Vec<Letter> {
        let mut letters = Vec::new();
        for value in runs {
            let run = Run::of(value);
            let text = characters(value).map_or("\u{fffc}", |(_, text)| text);
            letters.extend(text.chars().map(|character| Letter { character, run: Rc::clone(&run) }));
        }
        letters
    }

    pub(super) fn to_runs(letters: &[Letter]) -> Vec<Value> {
        let mut runs = Vec::new();
        for chunk in letters.chunk_by(|a, b| Rc::ptr_eq(&a.run, &b.run)) {
            let mut run = chunk[0].run.value.clone();
            if let (Some((key, _)), Value::Map(fields)) = (characters(&chunk[0].run.value), &mut run) {
                fields.insert(key.to_owned(), Letter::to_string(chunk).into());
            }
            runs.push(run);
        }
        runs
    }

    pub(super) fn to_string(letters: &[Letter]) -> String {
        letters.iter().map(|letter| letter.character).collect()
    }

    pub(super) fn character(&self) -> char {
        self.character
    }

    pub(super) fn object(&self) -> &str {
        &self.run.object
    }

    pub(super) fn marks(&self) -> &[String] {
        &self.run.marks
    }

    pub(super) fn ends_sentence(&self) -> bool {
        matches!(self.character, '.' | '!' | '?' | '。' | '！' | '？')
    }
}
