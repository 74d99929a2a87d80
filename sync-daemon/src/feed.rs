//! The change feed: which documents were created, changed or deleted, in the order in which that became durable.
//!
//! Read a page with [`Peer::changes`], keep its [`Cursor`], and wait for more with [`Peer::wait_for_changes`].
//! The feed lists each document once, at its latest change, so a reader that falls behind costs no memory.
//! A reader that saves its cursor after it has processed a page sees every change at least once, even across
//! crashes of either side.

mod cursor;

use std::sync::Arc;

use crdt::sync::{DocId, Interest, Role};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::storage::Storage;
use crate::{Peer, VersionToken};

pub use cursor::{BadCursor, Cursor};

/// The most changes that a shared store counts for a backlog.
const MAX_COUNTED: u32 = 10_000;

/// Which changes [`Peer::changes`] returns. The default asks for the first hundred.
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

/// The latest change to a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Change {
    /// The document's name.
    #[serde(with = "as_text")]
    pub doc: DocId,
    /// `doc`, `typed`, `automerge`, `yjs`, or `deleted` for a deleted document.
    pub kind: String,
    /// What happened to the document.
    pub change: ChangeKind,
    /// The version that is on disk. A read at any daemon can [wait for it](Peer::wait_for_token). Its text is
    /// under 1 KiB, but [`Peer::changes`] returns it with the whole [`version`](VersionToken::version).
    #[serde(with = "as_text")]
    pub version: VersionToken,
    /// Where to continue after this change.
    pub cursor: Cursor,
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

impl Peer {
    /// Reads one page of the change feed. It has only changes that are on this peer's disk.
    ///
    /// ```
    /// use sync_daemon::feed::{ChangeKind, ChangeQuery};
    /// use sync_daemon::{Peer, PeerConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let dir = tempfile::tempdir()?;
    /// let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("a") }).await?;
    /// let mut query = ChangeQuery::starting_with("notes/");
    /// let caught_up = peer.changes(&query).await?.cursor;
    ///
    /// peer.transact(&"notes/a".parse()?, |tx| tx.put("x", 1)).await?;
    /// peer.wait_for_changes(&caught_up).await?;
    /// query.cursor = Some(caught_up);
    /// let page = peer.changes(&query).await?;
    /// assert_eq!((page.changes[0].doc.as_str(), page.changes[0].change), ("notes/a", ChangeKind::Created));
    /// # peer.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`FeedError`].
    pub async fn changes(&self, query: &ChangeQuery) -> Result<ChangePage, FeedError> {
        self.changes_within(&Interest::everything(), query).await
    }

    /// Like [`changes`](Self::changes). The page reveals no name outside of `readable`.
    pub(crate) async fn changes_within(
        &self,
        readable: &Interest,
        query: &ChangeQuery,
    ) -> Result<ChangePage, FeedError> {
        let mut scope = readable.meet(&Interest { prefixes: vec![query.prefix.clone()], names: vec![] });
        if self.config().role == Role::Daemon {
            scope = scope.meet(&self.config().interest);
        }
        let store = self.store_with_feed()?;
        let cursor = query.cursor.clone().unwrap_or_else(|| store.feed_start());
        store.changes(cursor, scope, query.limit.clamp(1, ChangeQuery::MAX_LIMIT)).await
    }

    /// Waits until the feed has grown past `cursor`. The new changes may be to any document, so a filtered read
    /// can still return an empty page. The future does not keep the peer running.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub fn wait_for_changes(
        &self,
        cursor: &Cursor,
    ) -> impl Future<Output = Result<(), FeedError>> + Send + use<> {
        let grown = self.store_with_feed().map(|store| store.feed_grown_past(cursor));
        async move { grown?.await }
    }

    /// The cursor at the beginning of the feed. Reading from it is the same as reading without a cursor.
    ///
    /// # Errors
    /// [`FeedError::NoStore`]; [`FeedError::Stopped`].
    pub fn feed_start(&self) -> Result<Cursor, FeedError> {
        Ok(self.store_with_feed()?.feed_start())
    }

    /// The cursor at the current end of the feed, for a reader that wants only later changes. On a member of a fleet
    /// it can be about a second old, so the reader may also get some earlier changes.
    ///
    /// # Errors
    /// [`FeedError::NoStore`]; [`FeedError::Stopped`].
    pub fn feed_end(&self) -> Result<Cursor, FeedError> {
        Ok(self.store_with_feed()?.feed_end())
    }

    /// An upper bound on the number of changes after `cursor`. It counts several changes to one document
    /// separately, and is 0 only at the end of the feed. On a member of a fleet, it is far above the real number.
    ///
    /// # Errors
    /// See [`FeedError`].
    pub fn feed_backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        self.store_with_feed()?.feed_backlog(cursor)
    }

    /// Like [`feed_end`](Self::feed_end), but asks a shared store.
    pub(crate) async fn read_feed_end(&self) -> Result<Cursor, FeedError> {
        let known = self.feed_end()?;
        let Some(store) = self.shared_store() else { return Ok(known) };
        store.read_feed_end().await.map_err(|error| FeedError::Store(error.to_string()))
    }

    /// Like [`feed_backlog`](Self::feed_backlog), but a shared store counts the changed documents, up to `MAX_COUNTED`.
    pub(crate) async fn count_changes(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        let bound = self.feed_backlog(cursor)?;
        let Some(store) = self.shared_store() else { return Ok(bound) };
        store.count_changes(cursor, MAX_COUNTED).await.map_err(|error| FeedError::Store(error.to_string()))
    }

    fn store_with_feed(&self) -> Result<Arc<dyn Storage>, FeedError> {
        self.storage().map_err(|_| if self.has_store() { FeedError::Stopped } else { FeedError::NoStore })
    }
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
