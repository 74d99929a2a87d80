//! [`JsonError`]: why a JSON edit was refused.

use std::fmt;

use json_patch::jsonptr::Pointer;

use super::Conflict;

/// How many conflicts the message of an error names.
const MAX_NAMED_CONFLICTS: usize = 3;

/// A JSON edit was refused. The document is unchanged.
///
/// The message names the operation of a JSON patch and the path, as in
/// `operation 2 (remove) at "/cards/7": the array has 3 elements`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct JsonError {
    kind: JsonErrorKind,
    reason: String,
    path: Option<String>,
    operation: Option<(usize, &'static str)>,
    conflicts: Box<[Conflict]>,
}

/// The cause of a [`JsonError`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum JsonErrorKind {
    /// The text is not JSON or not a JSON patch, or a pattern of the options is not allowed.
    Malformed,
    /// A `test` operation found another value.
    TestFailed,
    /// An operation names a path that the document does not have.
    PathNotFound,
    /// The document cannot hold the value.
    InvalidValue,
    /// The value is nested too deeply.
    TooDeep,
    /// The patch has too many operations, or copies too much.
    TooLarge,
    /// Documents of this kind cannot be edited as JSON.
    UnsupportedKind,
    /// The edit was made on an earlier version, and conflicts with what others have written since.
    Conflict,
    /// The edit was made on a version that the document cannot merge.
    UnknownBase,
}

impl JsonError {
    pub(in crate::content) fn new(kind: JsonErrorKind, reason: impl Into<String>) -> Self {
        JsonError { kind, reason: reason.into(), path: None, operation: None, conflicts: Box::default() }
    }

    pub(super) fn of_conflicts(conflicts: Vec<Conflict>) -> Self {
        let mut places = Vec::new();
        for conflict in conflicts.iter().take(MAX_NAMED_CONFLICTS) {
            let Conflict { path, base, written, current, needs_copy, .. } = conflict;
            let ours = if *needs_copy {
                format!("can change {:?} only by copying it", base.to_lowercase())
            } else {
                format!("has {written:?}")
            };
            places.push(format!("at {path:?}, {base:?} has become {current:?}, and the write {ours}"));
        }
        if conflicts.len() > MAX_NAMED_CONFLICTS {
            places.push(format!("and {} more", conflicts.len() - MAX_NAMED_CONFLICTS));
        }
        let reason = format!(
            "this write conflicts with what others have changed since the base: {}; read the document again, or \
             write with `conflicts=skip`",
            places.join("; ")
        );
        JsonError { conflicts: conflicts.into(), ..JsonError::new(JsonErrorKind::Conflict, reason) }
    }

    /// The places of a [conflict](JsonErrorKind::Conflict).
    #[doc(hidden)]
    pub fn conflicts(&self) -> &[Conflict] {
        &self.conflicts
    }

    /// Names the path, unless the error has a more exact one.
    pub(super) fn at(mut self, path: &Pointer) -> Self {
        self.path.get_or_insert_with(|| path.to_string());
        self
    }

    /// Names the operation of a JSON patch, by its index and its `op`.
    pub(super) fn in_operation(self, index: usize, name: &'static str) -> Self {
        JsonError { operation: Some((index, name)), ..self }
    }

    /// Of two attempts at one patch, the error of that which got further, because its view is the one that was meant.
    pub(super) fn or_later(self, other: Self) -> Self {
        let progress = |error: &Self| {
            let applied = error.operation.map_or(usize::MAX, |(index, _)| index);
            (applied, error.kind != JsonErrorKind::PathNotFound)
        };
        if progress(&other) > progress(&self) { other } else { self }
    }

    /// The cause.
    pub fn kind(&self) -> JsonErrorKind {
        self.kind
    }

    /// The HTTP status for this error.
    pub fn status(&self) -> u16 {
        match self.kind {
            JsonErrorKind::Malformed => 400,
            JsonErrorKind::TestFailed | JsonErrorKind::PathNotFound | JsonErrorKind::UnsupportedKind => 409,
            JsonErrorKind::Conflict | JsonErrorKind::UnknownBase => 409,
            JsonErrorKind::InvalidValue | JsonErrorKind::TooDeep | JsonErrorKind::TooLarge => 422,
        }
    }

    /// The `code` of the problem details for this error.
    pub fn code(&self) -> &'static str {
        match self.kind {
            JsonErrorKind::Malformed => "invalid_body",
            JsonErrorKind::TestFailed => "test_failed",
            JsonErrorKind::PathNotFound => "path_not_found",
            JsonErrorKind::InvalidValue => "invalid_value",
            JsonErrorKind::TooDeep => "too_deep",
            JsonErrorKind::TooLarge => "patch_too_large",
            JsonErrorKind::UnsupportedKind => "wrong_kind",
            JsonErrorKind::Conflict => "conflict",
            JsonErrorKind::UnknownBase => "unknown_base",
        }
    }
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.operation, &self.path) {
            (Some((index, name)), Some(path)) => write!(f, "operation {index} ({name}) at {path:?}: ")?,
            (Some((index, name)), None) => write!(f, "operation {index} ({name}): ")?,
            (None, Some(path)) => write!(f, "at {path:?}: ")?,
            (None, None) => {}
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for JsonError {}
