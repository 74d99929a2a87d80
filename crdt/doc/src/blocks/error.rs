//! [`BlocksError`].

use crdt_core::messages;

/// Why content cannot be stored as rich text. The text is unchanged.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum BlocksError {
    /// The JSON is not a ProseMirror document, for this reason.
    Invalid(String),
    /// A block has more than 100 ancestors, or an attribute is nested more than 64 levels deep.
    TooDeep,
    /// Initial content was given for a text that is not reached through maps alone.
    NotInMap,
    /// The edit was made for another state of the text.
    Stale,
}

messages! { BlocksError {
    Self::Invalid(reason) => "the content is not a ProseMirror document: {reason}",
    Self::TooDeep => "a block can have 100 ancestors, and an attribute can be nested 64 levels deep",
    Self::NotInMap => "only a text in the document or in its maps can have initial content",
    Self::Stale => "the edit was made for another state of the text",
} }

pub(super) fn invalid(reason: impl Into<String>) -> BlocksError {
    BlocksError::Invalid(reason.into())
}

pub(super) fn parse_json(json: &str) -> Result<serde_json::Value, BlocksError> {
    serde_json::from_str(json).map_err(|error| invalid(error.to_string()))
}
