//! A document of any kind as plain data that includes the formatting of its texts.

use std::collections::BTreeMap;

use crdt_interop::AnyDoc;

use crate::path::point;
use crate::{Doc, Scalar, Value};

/// Each run repeats the marks that apply to it, so a small document could produce quadratic output. Once about
/// this many bytes of marks have been shown, the remaining runs are shown without theirs.
const MAX_MARK_BYTES: usize = 64 << 20;
/// About how much memory a mark takes besides its name and its string or bytes.
const MARK_OVERHEAD: usize = 64;

impl AnyDoc {
    /// Like [`value`](Self::value), but two states that differ only in their formatting have different values.
    ///
    /// A text with marks or embedded objects is a list of runs. A run is its content alone if it has no marks,
    /// and otherwise `{"insert", "attributes"}`. A Yjs XML fragment is a list with one string for each child.
    ///
    /// ```
    /// # use crdt::doc::{AnyDoc, Expand};
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "The fox");
    ///     tx.text("note").mark(4..7, "bold", true, Expand::After);
    /// });
    /// let json = r#"{"note":["The ",{"attributes":{"bold":true},"insert":"fox"}]}"#;
    /// assert_eq!(AnyDoc::Doc(doc).rich_value().to_string(), json);
    /// ```
    pub fn rich_value(&self) -> Value {
        let mut formatter = Formatter { mark_bytes: MAX_MARK_BYTES };
        match self {
            AnyDoc::Doc(doc) => {
                let mut value = doc.value();
                doc.add_formatting(&mut value, &mut String::new(), &mut formatter);
                value
            }
            #[cfg(feature = "automerge")]
            AnyDoc::Automerge(doc) => doc.rich_value(&mut formatter),
            #[cfg(feature = "yjs")]
            AnyDoc::Yjs(doc) => doc.rich_value(),
            AnyDoc::Deleted(_) | AnyDoc::Typed(_) => self.value(),
        }
    }
}

/// Makes the runs of the texts in one document.
pub(crate) struct Formatter {
    /// How many more bytes of marks may be shown.
    mark_bytes: usize,
}

impl Formatter {
    pub(crate) fn run<'a>(
        &mut self,
        content: Value,
        marks: impl Iterator<Item = (&'a str, &'a Scalar)>,
    ) -> Value {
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
        Value::Map([("insert".to_owned(), content), ("attributes".to_owned(), Value::Map(attributes))].into())
    }
}

impl Doc {
    /// Replaces each formatted text in `value`, which is at `pointer`, with its runs.
    fn add_formatting(&self, value: &mut Value, pointer: &mut String, formatter: &mut Formatter) {
        let length = pointer.len();
        let mut visit = |key: &str, child: &mut Value| {
            point(pointer, key);
            self.add_formatting(child, pointer, formatter);
            pointer.truncate(length);
        };
        match value {
            Value::Map(entries) => entries.iter_mut().for_each(|(key, child)| visit(key, child)),
            Value::List(elements) => {
                elements.iter_mut().enumerate().for_each(|(index, child)| visit(&index.to_string(), child));
            }
            Value::Scalar(Scalar::Str(_)) => {
                let spans = || self.spans(pointer).into_iter().flatten();
                if spans().any(|span| !span.attributes().is_empty()) {
                    let runs =
                        spans().map(|span| formatter.run(span.to_string().into(), span.attributes().iter()));
                    *value = Value::List(runs.collect());
                }
            }
            Value::Scalar(_) => {}
        }
    }
}
