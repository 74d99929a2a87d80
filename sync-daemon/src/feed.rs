//! The change feed: which documents were created, changed or deleted, in the order in which that became durable.
//!
//! Read a page with [`Peer::changes`](crate::Peer::changes), keep its [`Cursor`], and wait for more with
//! [`Peer::wait_for_changes`](crate::Peer::wait_for_changes).
//! The feed lists each document once, at its latest change, so a reader that falls behind costs no memory.
//! A reader that saves its cursor after it has processed a page sees every change at least once, even across
//! crashes of either side.

pub use sync_daemon_store::feed::{
    BadCursor, Change, ChangeKind, ChangePage, ChangeQuery, Cursor, Edited, FeedError,
};
