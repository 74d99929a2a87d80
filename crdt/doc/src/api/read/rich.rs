//! A document as plain data that includes the formatting of its texts.

use std::collections::BTreeMap;

use super::spans::Spans;
use crate::state::State;
use crate::value::pointer::point;
use crate::value::{Scalar, Value};

/// Each run repeats the marks that apply to it, so a small document could produce quadratic output. Once about
/// this many bytes of marks have been shown, the remaining runs are shown without theirs.
const MAX_MARK_BYTES: usize = 64 << 20;
/// About how much memory a mark takes besides its name and its string or bytes.
const MARK_OVERHEAD: usize = 64;

/// Makes the runs of the texts in one document.
#[derive(Debug)]
pub struct Formatter {
    /// How many more bytes of marks may be shown.
    mark_bytes: usize,
}

impl Default for Formatter {
    fn default() -> Self {
        Formatter { mark_bytes: MAX_MARK_BYTES }
    }
}

impl Formatter {
    /// One run: its content alone if it has no marks, and otherwise a map with both.
    pub fn run<'a>(&mut self, content: Value, marks: impl Iterator<Item = (&'a str, &'a Scalar)>) -> Value {
        let mut attributes = BTreeMap::new();
        for (name, value) in marks {
            let length = match value {
                Scalar::Str(text) => text.len(),
                Scalar::Bytes(bytes) => bytes.len(),
                _ => 0,
            };
            self.mark_bytes = self.mark_bytes.saturating_sub(MARK_OVERHEAD + name.len() + length);
            if self.mark_bytes == 0 {
                return content;
            }
            attributes.insert(name.to_owned(), Value::Scalar(value.clone()));
        }
        if attributes.is_empty() {
            return content;
        }
        Value::map_of([("insert".to_owned(), content), ("attributes".to_owned(), Value::Map(attributes))])
    }

    /// Replaces each formatted text in `value`, which is at `pointer`, with what `blocks` gives for it, or else
    /// with its runs.
    pub(crate) fn format(
        &mut self,
        state: &State,
        value: &mut Value,
        pointer: &mut String,
        blocks: &dyn Fn(&str) -> Option<Value>,
    ) {
        let length = pointer.len();
        let mut visit = |key: &str, child: &mut Value| {
            point(pointer, key);
            self.format(state, child, pointer, blocks);
            pointer.truncate(length);
        };
        match value {
            Value::Map(entries) => entries.iter_mut().for_each(|(key, child)| visit(key, child)),
            Value::List(elements) => {
                elements.iter_mut().enumerate().for_each(|(index, child)| visit(&index.to_string(), child));
            }
            Value::Scalar(Scalar::Str(_)) => {
                let spans = || Spans::at_pointer(state, pointer, 0..usize::MAX).into_iter().flatten();
                if let Some(blocks) = blocks(pointer) {
                    *value = blocks;
                } else if spans().any(|span| !span.attributes().is_empty()) {
                    let runs =
                        spans().map(|span| self.run(span.to_string().into(), span.attributes().iter()));
                    *value = Value::List(runs.collect());
                }
            }
            Value::Scalar(_) => {}
        }
    }
}
