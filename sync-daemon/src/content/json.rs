//! Reading a document as JSON, and editing it with a JSON value or patch.

mod error;

use crdt::doc::{AnyDoc, Shape};
use serde_json::Value as Json;

pub use error::{JsonError, JsonErrorKind};

/// A change to a document, given as JSON.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum JsonEdit {
    /// The new content.
    Put(Json),
    /// A merge patch (RFC 7386).
    MergePatch(Json),
    /// A JSON patch (RFC 6902).
    JsonPatch(json_patch::Patch),
}

impl JsonEdit {
    /// Parses the new content of a document.
    pub fn parse_put(text: &[u8]) -> Result<Self, JsonError> {
        parse(text).map(JsonEdit::Put)
    }

    /// Parses a merge patch.
    pub fn parse_merge_patch(text: &[u8]) -> Result<Self, JsonError> {
        parse(text).map(JsonEdit::MergePatch)
    }

    /// Parses a JSON patch.
    pub fn parse_json_patch(text: &[u8]) -> Result<Self, JsonError> {
        serde_json::from_value(parse(text)?).map(JsonEdit::JsonPatch).map_err(malformed)
    }
}

fn parse(text: &[u8]) -> Result<Json, JsonError> {
    serde_json::from_slice(text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> JsonError {
    JsonError::new(JsonErrorKind::Malformed, error.to_string())
}

/// Says which new values become collaborative texts and counters.
///
/// A pattern is a JSON pointer from the root, in which `*` stands for one key or index and `**` for any number.
#[derive(Clone, Debug, Default)]
pub struct JsonOptions {
    shape: Shape,
}

impl JsonOptions {
    /// Stores the strings at `pattern` as texts.
    #[must_use]
    pub fn text(self, pattern: &str) -> Self {
        JsonOptions { shape: self.shape.text(pattern) }
    }

    /// Stores the integers at `pattern` as counters.
    #[must_use]
    pub fn counter(self, pattern: &str) -> Self {
        JsonOptions { shape: self.shape.counter(pattern) }
    }
}

/// The content of a document, as `GET /v1/doc/NAME` shows it. It is null for a deleted or typed document.
pub fn read(doc: &AnyDoc) -> Json {
    serde_json::from_str(&doc.value().to_string()).unwrap_or_default()
}

/// Applies an edit, all of it or nothing. `now` is the time in milliseconds.
pub fn write(doc: &mut AnyDoc, now: u64, edit: &JsonEdit, options: &JsonOptions) -> Result<(), JsonError> {
    let mut json = read(doc);
    match edit {
        JsonEdit::Put(new) => json.clone_from(new),
        JsonEdit::MergePatch(patch) => json_patch::merge(&mut json, patch),
        JsonEdit::JsonPatch(patch) => json_patch::patch(&mut json, patch)
            .map_err(|error| JsonError::new(JsonErrorKind::TestFailed, error.to_string()))?,
    }
    let unsupported = || JsonError::new(JsonErrorKind::UnsupportedKind, "this kind cannot be edited as JSON");
    let doc = doc.as_doc_mut().ok_or_else(unsupported)?;
    doc.transact(now, |tx| tx.reconcile_with("", &json, &options.shape))
        .map_err(|error| JsonError::new(JsonErrorKind::InvalidValue, error.to_string()))
}
