//! [`OpenTransaction`]: a transaction that lasts across calls, for bindings to other languages.

use crdt_core::{Dot, Hlc, Replicated, VersionVector};
use smol_str::SmolStr;

use super::Attempt;
use crate::{Doc, Tx};

/// A transaction that has begun and has not ended. Rust programs use [`Doc::transact`], which cannot be left open.
///
/// Pass each method the document that the transaction began on. Until it has ended, do not save that document, send
/// or apply deltas, undo, or begin another transaction.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// let open = doc.begin_transaction("form", 1_000);
/// open.edit(&mut doc).put("name", "Ada");
/// open.edit(&mut doc).put("born", 1815);
/// open.commit(&mut doc);
/// assert_eq!(doc.value().to_string(), r#"{"born":1815,"name":"Ada"}"#);
/// ```
#[derive(Debug)]
#[must_use = "subscribers and undo hear of a transaction only when it is committed"]
pub struct OpenTransaction {
    origin: SmolStr,
    now_ms: u64,
    start: Start,
}

/// What the end of a transaction needs to know of its start.
#[derive(Debug)]
enum Start {
    /// The author's last event, and the version if the history is kept.
    Plain(Dot, Option<VersionVector>),
    Fallible(Attempt),
}

impl Doc {
    /// Begins a transaction like that of [`transact_with_origin`](Self::transact_with_origin).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let open = doc.begin_transaction("", 1_000);
    /// open.edit(&mut doc).put("x", 1);
    /// assert!(!open.roll_back(&mut doc));
    /// assert_eq!(doc.get("/x"), Some(1.into()));
    /// ```
    pub fn begin_transaction(&mut self, origin: &str, now_ms: u64) -> OpenTransaction {
        self.observers.begin_transaction(origin, now_ms);
        let start = Start::Plain(self.next_event(0), self.history.is_some().then(|| self.version().clone()));
        OpenTransaction { origin: origin.into(), now_ms, start }
    }

    /// Begins a transaction that can be rolled back, at the cost of [`try_transact`](Self::try_transact).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let open = doc.begin_fallible_transaction("", 1_000);
    /// open.edit(&mut doc).put("x", 1);
    /// assert!(open.roll_back(&mut doc));
    /// assert_eq!(doc.get("/x"), None);
    /// ```
    pub fn begin_fallible_transaction(&mut self, origin: &str, now_ms: u64) -> OpenTransaction {
        let start = Start::Fallible(self.begin_attempt(origin, now_ms));
        OpenTransaction { origin: origin.into(), now_ms, start }
    }
}

impl OpenTransaction {
    /// Returns the handle for more edits.
    pub fn edit<'a>(&self, doc: &'a mut Doc) -> Tx<'a> {
        Tx::new(doc, Hlc::new(self.now_ms, 0))
    }

    /// Keeps the edits, and reports them to the subscribers.
    pub fn commit(self, doc: &mut Doc) {
        match self.start {
            Start::Fallible(attempt) => doc.commit(attempt, &self.origin, self.now_ms),
            Start::Plain(last, before) => {
                if !doc.expiring.is_empty() && last != doc.next_event(0) {
                    doc.write_expiry();
                }
                doc.add_to_history(before);
                doc.report_transaction(&self.origin, self.now_ms);
            }
        }
    }

    /// Drops the edits if the transaction is [fallible](Doc::begin_fallible_transaction). Otherwise it commits them,
    /// and returns `false`.
    pub fn roll_back(self, doc: &mut Doc) -> bool {
        let Start::Fallible(attempt) = self.start else {
            self.commit(doc);
            return false;
        };
        doc.roll_back(attempt, self.now_ms);
        true
    }
}
