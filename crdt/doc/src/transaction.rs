//! Transactions that can fail: [`Doc::try_transact`].
//!
//! Such a transaction edits the document directly, like any other. If it fails, the replicated state is
//! restored from a backup (`transaction/backup.rs`), and what the observers have recorded is dropped.

pub(super) mod backup;
pub(super) mod open;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crdt_core::{Hlc, Replicated};

use super::undo::InversesEnd;
use super::{Doc, Tx};
use backup::Backup;

/// What is needed to commit or roll back a running transaction.
#[derive(Debug)]
struct Attempt {
    backup: Box<Backup>,
    inverses: Option<InversesEnd>,
}

impl Doc {
    /// Runs `edit` as one transaction like [`transact`](Self::transact), but keeps its edits only if it
    /// returns `Ok`.
    ///
    /// If `edit` returns an error or panics, the document is as it was before: its content, version, saved
    /// bytes, undo steps, history and buffered patches. No subscriber is called. The next transaction reuses
    /// the event ids, so do not keep a cursor or the id of a tree node that a failed transaction made.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(1_000, |tx| tx.counter("stock").add(2));
    /// let before = doc.save();
    ///
    /// let sold = doc.try_transact(2_000, |tx| {
    ///     tx.list("orders").push("three tents");
    ///     tx.counter("stock").add(-3);
    ///     if tx.counter("stock").get() < 0 { Err("out of stock") } else { Ok(()) }
    /// });
    /// assert_eq!(sold, Err("out of stock"));
    /// assert_eq!(doc.save(), before);
    /// ```
    ///
    /// # Cost
    /// The first call copies the document as a backup, which can double its memory. So does the first call
    /// after loading, cloning or a [garbage collection](Self::collect_garbage). Each later call only adds the
    /// changes since the previous one to the backup, so its time does not depend on the amount of content.
    ///
    /// A failure takes time in proportion to the document, unless `edit` has not written anything yet.
    ///
    /// # Errors
    /// The error that `edit` returns. The document is unchanged.
    pub fn try_transact<R, E>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut Tx<'_>) -> Result<R, E>,
    ) -> Result<R, E> {
        self.try_transact_with_origin("", now_ms, edit)
    }

    /// Runs a transaction like [`try_transact`](Self::try_transact), and labels it with an origin like
    /// [`transact_with_origin`](Self::transact_with_origin).
    ///
    /// # Errors
    /// The error that `edit` returns. The document is unchanged.
    pub fn try_transact_with_origin<R, E>(
        &mut self,
        origin: &str,
        now_ms: u64,
        edit: impl FnOnce(&mut Tx<'_>) -> Result<R, E>,
    ) -> Result<R, E> {
        let attempt = self.begin_attempt(origin, now_ms);
        let result = catch_unwind(AssertUnwindSafe(|| edit(&mut Tx::new(self, Hlc::new(now_ms, 0)))));
        match result {
            Ok(Ok(_)) => self.commit(attempt, origin, now_ms),
            _ => self.roll_back(attempt, now_ms),
        }
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn begin_attempt(&mut self, origin: &str, now_ms: u64) -> Attempt {
        let backup = Backup::updated(self.backup.take(), self);
        self.observers.begin_transaction(origin, now_ms);
        Attempt { backup, inverses: self.observers.inverses_end() }
    }

    fn commit(&mut self, Attempt { backup, .. }: Attempt, origin: &str, now_ms: u64) {
        if backup.version() != self.version() {
            if !self.expiring.is_empty() {
                self.write_expiry();
            }
            self.add_to_history(self.history.is_some().then(|| backup.version().clone()));
        }
        self.backup.put(backup);
        self.report_transaction(origin, now_ms);
    }

    fn roll_back(&mut self, Attempt { mut backup, inverses }: Attempt, now_ms: u64) {
        self.observers.abort_transaction(now_ms, inverses);
        if backup.version() != self.version() {
            let Doc { graph, root, removals, texts, marks, .. } = backup.rebuild(self);
            (self.graph, self.root, self.removals) = (graph, root, removals);
            (self.texts, self.marks) = (texts, marks);
        }
        self.backup.put(backup);
    }
}
