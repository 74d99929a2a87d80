//! The entries and pages of the change feed: which documents were created, changed or deleted, in the order in which
//! that became durable.

mod activity;
mod cursor;

use crdt::sync::DocId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::version_token::VersionToken;

pub use activity::{Activity, Edited, Stamp};
pub use cursor::{BadCursor, Cursor};

/// The [kind](Change::kind) of the entry for a prefix that was deleted as a whole.
pub const PREFIX_KIND: &str = "prefix";

/// Which changes `Peer::changes` returns. The default asks for the first hundred.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChangeQuery {
    /// Only documents whose names start with this.
    pub prefix: String,
    /// Only changes after this cursor. Without one, the feed starts at its beginning and lists every document.
    pub cursor: Option<Cursor>,
    /// The most changes in the page, from 1 to [`MAX_LIMIT`](Self::MAX_LIMIT). Other numbers are clamped.
    pub limit: usize,
}

impl ChangeQuery {
    /// The size of the largest page.
    pub const MAX_LIMIT: usize = 10_000;

    /// The first hundred changes to documents whose names start with `prefix`.
    pub fn starting_with(prefix: &str) -> Self {
        ChangeQuery { prefix: prefix.to_owned(), cursor: None, limit: 100 }
    }
}

impl Default for ChangeQuery {
    fn default() -> Self {
        ChangeQuery::starting_with("")
    }
}

/// A part of the feed. `GET /v1/changes` returns it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangePage {
    /// The changes, oldest first, with at most one for each document.
    pub changes: Vec<Change>,
    /// Where to continue. It also moves past the changes that the query filtered out.
    pub cursor: Cursor,
    /// Whether the feed continues after this page. A page can be short or empty although it does.
    pub more: bool,
}

impl ChangePage {
    #[doc(hidden)]
    pub fn new(changes: Vec<Change>, cursor: Cursor, more: bool) -> Self {
        ChangePage { changes, cursor, more }
    }
}

/// The latest change to a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Change {
    /// The document's name.
    #[serde(with = "as_text")]
    pub doc: DocId,
    /// `doc`, `typed`, `automerge`, `yjs`, or `deleted` for a deleted document. With `prefix`, all documents whose names start
    /// with `doc` were deleted, and get no entries of their own.
    pub kind: String,
    /// What happened to the document.
    pub change: ChangeKind,
    /// The version that is on disk. A read at any daemon can wait for it. Its text is
    /// under 1 KiB, but `Peer::changes` returns it with the whole [`version`](VersionToken::version).
    #[serde(with = "as_text")]
    pub version: VersionToken,
    /// When the document was changed, and by whom since the reader's previous entry for it. A reader that is catching
    /// up may be told of a writer again.
    #[serde(flatten)]
    pub edited: Edited,
    /// Where to continue after this change.
    pub cursor: Cursor,
}

impl Change {
    #[doc(hidden)]
    pub fn new(
        doc: DocId,
        kind: &str,
        change: ChangeKind,
        version: VersionToken,
        edited: Edited,
        cursor: Cursor,
    ) -> Self {
        Change { doc, kind: kind.to_owned(), change, version, edited, cursor }
    }
}

/// What happened to a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ChangeKind {
    /// The document is new since the reader last reached the end of the feed. A reader that is catching up may
    /// get this more than once for a document.
    Created,
    /// The document was edited, and the reader has seen it before.
    Changed,
    /// The document was deleted. The reader may never have seen it.
    Deleted,
}

impl ChangeKind {
    /// Its name in JSON: `created`, `changed` or `deleted`.
    pub fn as_str(self) -> &'static str {
        match self {
            ChangeKind::Created => "created",
            ChangeKind::Changed => "changed",
            ChangeKind::Deleted => "deleted",
        }
    }
}

/// Why the feed could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FeedError {
    /// The peer has neither a data directory nor a database, and so no feed.
    #[error("this daemon has no data directory, so it has no change feed")]
    NoStore,
    /// The cursor is not from this store's history. The reader has to start again without a cursor.
    #[error(
        "the cursor is from another store, or this store has since been restored or repaired; start again \
         without a cursor"
    )]
    UnknownCursor,
    /// The store cannot be read at the moment. The reader can try again with the same cursor.
    #[error("the store has failed: {0}")]
    Store(String),
    /// The peer has been shut down.
    #[error("the peer has been shut down")]
    Stopped,
}

/// Serializes a value as its text.
mod as_text {
    use std::fmt::Display;
    use std::str::FromStr;

    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub(super) fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: FromStr<Err: Display>,
        D: Deserializer<'de>,
    {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
