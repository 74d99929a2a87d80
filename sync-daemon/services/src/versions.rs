//! Versions: saved states of a document, which can be read, compared and restored.

// | module | job |
// |---|---|
// | `methods`, `restore` | the methods of `Versions` |
// | `history` | the versions of one document and their limits, without I/O |
// | `records`, `keeper` | the keys in the store; serialized updates of a history |
// | `snapshot` | the content of a version as bytes |
// | `diff` | the JSON patch between two states |
// | `periodic`, `cleanup` | the background tasks that save versions, and that remove them |
// | `bookmark` | how far these tasks have read the change feed |
// | `archive` | versions on their way into and out of a backup |

pub(crate) mod archive;
pub(crate) mod bookmark;
mod cleanup;
mod copy;
pub mod diff;
mod history;
mod keeper;
mod methods;
mod periodic;
mod records;
mod restore;
mod snapshot;
#[cfg(all(test, not(feature = "simulation")))]
mod testing;

use std::collections::BTreeMap;
use std::time::Duration;

use crdt::doc::AnyDoc;
use serde::{Deserialize, Serialize};
use sync_daemon_store::error::PeerError;
use thiserror::Error;

pub use diff::diff;
pub use json_patch::Patch;
pub use keeper::Versions;
pub use restore::{PendingRestore, Undo};

/// The longest name of a version, in bytes.
pub const MAX_NAME_BYTES: usize = 256;
/// How many named versions a document can have.
pub const MAX_NAMED: usize = 1000;
/// The upper limit for [`VersionOptions::keep`].
pub const MAX_PERIODIC: usize = 1000;
/// How many of the versions that were saved before a restore are kept for each document.
pub const MAX_BEFORE_RESTORE: usize = 20;

/// Which documents get periodic versions. They need a data directory or a database.
///
/// ```
/// let mut options = sync_daemon::PeerOptions::default();
/// options.versions.intervals.insert("notes/".into(), std::time::Duration::from_hours(1));
/// options.versions.keep = 48;
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionOptions {
    /// How often a version is saved of each document that has changed, by prefix of document names. The longest
    /// matching prefix wins. The empty prefix matches all documents, and [`Duration::MAX`] exempts a prefix.
    pub intervals: BTreeMap<String, Duration>,
    /// How many periodic versions are kept for each document: 100 by default, and from 1 to [`MAX_PERIODIC`].
    /// Other numbers are clamped.
    pub keep: usize,
}

impl Default for VersionOptions {
    fn default() -> Self {
        VersionOptions { intervals: BTreeMap::new(), keep: 100 }
    }
}

/// Describes a version. The HTTP API returns it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionInfo {
    /// Ten random hexadecimal digits.
    pub id: String,
    /// The name of a [named](Reason::Named) version.
    pub name: Option<String>,
    /// Why it was saved.
    pub reason: Reason,
    /// When it was saved, in milliseconds since 1970.
    pub created_ms: u64,
    /// The subject of the access token whose request saved it.
    pub subject: Option<String>,
    /// The kind of the document: `doc`, `automerge` or `yjs`.
    pub kind: String,
    /// The edits that it includes, as the text of a [`VersionToken`](sync_daemon_store::version_token::VersionToken).
    pub version: String,
    /// The size of its compressed snapshot. Versions of the same state share one.
    pub bytes: u64,
}

/// Why a version was saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reason {
    /// Somebody saved it under a name. It stays until it or its document is deleted.
    Named,
    /// The document had changed during an [interval](VersionOptions::intervals).
    Periodic,
    /// Another version was restored. Restoring this one undoes that.
    BeforeRestore,
}

/// Which versions `Peer::list_versions` lists. The default asks for the newest
/// hundred.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionQuery {
    /// The [`next`](VersionPage::next) of the previous page.
    pub after: Option<String>,
    /// The most versions in the page, from 1 to [`MAX_LIMIT`](Self::MAX_LIMIT). Other numbers are clamped.
    pub limit: usize,
}

impl VersionQuery {
    /// The size of the largest page.
    pub const MAX_LIMIT: usize = 1000;
}

impl Default for VersionQuery {
    fn default() -> Self {
        VersionQuery { after: None, limit: 100 }
    }
}

/// A part of the list of a document's versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionPage {
    /// The versions, newest first.
    pub versions: Vec<VersionInfo>,
    /// The [`after`](VersionQuery::after) of the next page; `None` on the last one.
    pub next: Option<String>,
}

/// How a document is shown as JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum View {
    /// As `GET /v1/doc/NAME` shows it. A text is a string without its formatting, and Yjs XML is one string.
    #[default]
    Plain,
    /// With formatting. A formatted text is a list of runs, each a string or `{"insert", "attributes"}`. One with
    /// blocks is the JSON of a ProseMirror document, and so is Yjs XML. A Yjs text is a Quill delta.
    Rich,
}

impl View {
    /// The content of a document in this view.
    pub fn value(self, doc: &AnyDoc) -> crdt::doc::Value {
        match self {
            View::Plain => doc.value(),
            View::Rich => doc.rich_value(),
        }
    }
}

/// An operation on versions has failed. The document and its versions are unchanged, except that a write that
/// was interrupted by a full disk is completed once there is room, and one that a database did not confirm may have been made.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum VersionError {
    /// The peer has neither a data directory nor a database.
    #[error("versions need a data directory, and this daemon has none")]
    NoStore,
    /// The peer does not have the document.
    #[error("no such document")]
    NoDocument,
    /// The document was deleted, and its versions with it.
    #[error("the document was deleted")]
    Deleted,
    /// The document is a typed one.
    #[error("only Doc, automerge and Yjs documents have versions")]
    UnsupportedKind,
    /// The document has no version with this id or name.
    #[error("this daemon has no version of the document with the id or name {0:?}")]
    NotFound(String),
    /// The name is empty or too long, or has a control character.
    #[error("the name of a version must have 1 to {MAX_NAME_BYTES} bytes, and no control characters")]
    InvalidName,
    /// Another state of the document was saved under this name.
    #[error("the document already has a version named {0:?}; delete it, or choose another name")]
    NameTaken(String),
    /// The document has [`MAX_NAMED`] named versions.
    #[error("a document can have at most {MAX_NAMED} named versions; delete one first")]
    TooMany,
    /// [`VersionQuery::after`] does not come from a page.
    #[error("`after` must be the `next` of the previous page")]
    InvalidPage,
    /// The edits that would restore the version cannot be made, for this reason.
    #[error("{0}")]
    NotRestorable(String),
    /// The document or a version cannot be read from the store, for this reason.
    #[error("cannot read from the store: {0}")]
    Unreadable(String),
    /// The latest edits to the document did not reach the disk within a minute.
    #[error("the document's latest edits have not reached the disk; try again later")]
    NotDurable,
    /// The peer has stopped, its store has failed, or it has refused the edit.
    #[error(transparent)]
    Peer(#[from] PeerError),
}

/// The longest prefix of `name` among the keys of `rules`, and its duration, unless that exempts the name.
fn rule_for<'a>(rules: &'a BTreeMap<String, Duration>, name: &str) -> Option<(&'a str, Duration)> {
    // Of two prefixes of one name, the longer one sorts last.
    let (prefix, duration) = rules.iter().rfind(|(prefix, _)| name.starts_with(*prefix))?;
    (*duration < Duration::MAX).then_some((prefix, *duration))
}
