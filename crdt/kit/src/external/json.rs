//! [`Json`]: a value from the other process, kept as its text.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use rustc_hash::FxHashSet;
use serde_json::Value;
use serde_json::value::RawValue;

/// Valid JSON text. Two are equal if an [`Interner`] has returned the same one, which is quick to check.
#[derive(Clone)]
pub(super) struct Json(Rc<str>);

impl Json {
    pub(super) fn new(text: &str) -> Self {
        Json(text.into())
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// Whether both are the same value, whatever their spacing, order of keys and notation of numbers.
    pub(super) fn means_same(&self, other: &Json) -> bool {
        let parse = |json: &Json| serde_json::from_str::<Value>(json.text()).ok();
        self == other || self.0 == other.0 || parse(self).zip(parse(other)).is_some_and(|(a, b)| same(&a, &b))
    }
}

fn same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same(a, b)),
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| same(a, b)))
        }
        _ => a == b,
    }
}

impl PartialEq for Json {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Json {}

impl Hash for Json {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.as_ptr().hash(state);
    }
}

/// An object with the key `$label` is shown as the value of that key.
impl fmt::Debug for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(&self.0).unwrap_or_default();
        f.write_str(&printable(fields.get("$label").map_or(self.text(), |label| label.get())))
    }
}

/// Writes a value so that equal values have the same text, which is also safe to print.
pub(super) fn canonical(value: &Value) -> String {
    match value {
        Value::Number(number) => {
            match number.as_f64().filter(|float| number.is_f64() && float.fract() == 0.0) {
                Some(whole) => format!("{:.0}", whole + 0.0), // the sum turns -0 into 0
                None => number.to_string(),
            }
        }
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(canonical)).join(",")),
        Value::Object(entries) => {
            let entry = |(key, value): (&String, &Value)| {
                format!("{}:{}", canonical(&key.as_str().into()), canonical(value))
            };
            format!("{{{}}}", Vec::from_iter(BTreeMap::from_iter(entries).into_iter().map(entry)).join(","))
        }
        // JSON leaves some control characters as they are.
        _ => {
            let escape =
                |c: char| if c.is_control() { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
            value.to_string().chars().map(escape).collect()
        }
    }
}

/// Escapes control characters, so that text from the other process cannot act on a terminal.
pub(super) fn printable(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() })
        .collect()
}

/// Returns the same [`Json`] for the same text.
#[derive(Default)]
pub(super) struct Interner {
    texts: FxHashSet<Rc<str>>,
    bytes: usize,
}

impl Interner {
    pub(super) fn intern(&mut self, text: &str) -> Json {
        if let Some(known) = self.texts.get(text) {
            return Json(Rc::clone(known));
        }
        let text = Rc::<str>::from(text);
        self.bytes += text.len();
        self.texts.insert(Rc::clone(&text));
        Json(text)
    }

    /// The length of all texts.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
