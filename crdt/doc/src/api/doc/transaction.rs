//! Begins and ends transactions.
//!
//! Every transaction edits the state directly. If a fallible one fails, the state is restored from a [`Backup`],
//! and what the observers have recorded is dropped.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crdt_core::{Dot, Hlc, Replicated, VersionVector};
use smol_str::SmolStr;

use super::Doc;
use crate::api::edit::Tx;
use crate::changes::change::Origin;
use crate::changes::undo::inverse::{Inverses, InversesEnd};
use crate::history::backup::Backup;
use crate::state::path::Path;

/// What is needed to commit or roll back a running transaction.
#[derive(Debug)]
struct Attempt {
    backup: Box<Backup>,
    inverses: Option<InversesEnd>,
}

impl Doc {
    /// Runs `edit` as one transaction, and returns its result.
    ///
    /// `now_ms` is the wall clock time in milliseconds since the Unix epoch. It decides which of two
    /// concurrent writes or moves wins, and orders log entries. Convergence does not depend on it.
    ///
    /// Edits take effect at once. If `edit` panics, those that it has already made are kept. Use
    /// [`try_transact`](Self::try_transact) for a transaction that can fail and leave nothing behind.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(1_000, |tx| {
    ///     tx.counter("votes").add(2);
    ///     tx.map("places").map("office").put("city", "Lund");
    /// });
    /// assert_eq!(doc.get("/places/office/city"), Some("Lund".into()));
    /// ```
    pub fn transact<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut Tx<'_>) -> R) -> R {
        self.transact_with_origin("", now_ms, edit)
    }

    /// Runs a transaction like [`transact`](Self::transact), and labels it with an origin. Subscribers
    /// receive the label in [`Origin::Local`], and an [`UndoManager`](crate::UndoManager) can use it to choose
    /// which transactions to track.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Origin};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (sender, changes) = std::sync::mpsc::channel();
    /// let subscription = doc.subscribe(move |change| sender.send(change.clone()).unwrap());
    /// doc.transact_with_origin("import", 1_000, |tx| tx.put("title", "hello"));
    /// drop(subscription);
    /// doc.transact(2_000, |tx| tx.put("title", "nobody hears of this"));
    /// let all: Vec<_> = changes.iter().collect();
    /// assert_eq!((all.len(), &all[0].origin), (1, &Origin::Local("import".into())));
    /// assert_eq!(all[0].patches[0].path(), "/title");
    /// ```
    pub fn transact_with_origin<R>(
        &mut self,
        origin: &str,
        now_ms: u64,
        edit: impl FnOnce(&mut Tx<'_>) -> R,
    ) -> R {
        self.observers.begin_transaction(origin, now_ms);
        let result = self.run(now_ms, edit);
        self.end_transaction(origin, now_ms);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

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
        let start = Start::Plain(self.state.next_event(0), self.start_of_step());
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

    /// Runs a transaction that bypasses the undo log, such as an undo or a redo. Returns its inverse.
    pub(crate) fn transact_with_inverses(
        &mut self,
        now_ms: u64,
        origin: Origin,
        edit: impl FnOnce(&mut Tx<'_>),
    ) -> Inverses {
        // The steps may be older than a load, and name any record in the trash.
        self.load_trash();
        self.observers.begin_undo();
        let result = self.run(now_ms, |tx| {
            edit(tx);
            // An inverse that lifts a record does not know whether the one that puts it back will run.
            tx.place(&Path::default()).release_all();
        });
        let inverses = self.observers.end_undo(&mut self.state, origin);
        result.unwrap_or_else(|panic| resume_unwind(panic));
        inverses
    }

    /// Runs the closure of a transaction. A panic is caught if there is a recorder or a history, because the
    /// edits made before it are kept and must be reported.
    fn run<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut Tx<'_>) -> R) -> std::thread::Result<R> {
        let before = self.start_of_step();
        let last = self.state.is_expiring().then(|| self.state.next_event(0));
        let followed = self.observers.recorder().is_some() || before.is_some();
        let mut tx = Tx::new(self, Hlc::new(now_ms, 0));
        let result =
            if followed { catch_unwind(AssertUnwindSafe(|| edit(&mut tx))) } else { Ok(edit(&mut tx)) };
        if last.is_some_and(|last| last != self.state.next_event(0)) {
            self.state.expire();
        }
        self.add_to_history(before);
        result
    }

    fn begin_attempt(&mut self, origin: &str, now_ms: u64) -> Attempt {
        let backup = Backup::updated(self.backup.take(), &self.state);
        self.observers.begin_transaction(origin, now_ms);
        Attempt { backup, inverses: self.observers.inverses_end() }
    }

    fn commit(&mut self, Attempt { backup, .. }: Attempt, origin: &str, now_ms: u64) {
        if backup.version() != self.version() {
            if self.state.is_expiring() {
                self.state.expire();
            }
            self.add_to_history(self.history.is_some().then(|| backup.version().clone()));
        }
        self.backup.put(backup);
        self.end_transaction(origin, now_ms);
    }

    #[inline]
    fn end_transaction(&mut self, origin: &str, now_ms: u64) {
        #[cfg(feature = "serde")]
        self.new_records.end_transaction(&self.state);
        self.observers.commit_transaction(&mut self.state, origin, now_ms);
        // Typing settles no links, and must not make a reader of the trash copy the document after each key.
        if self.state.nodes().is_trash_wanted() {
            self.load_trash();
        }
    }

    fn roll_back(&mut self, Attempt { mut backup, inverses }: Attempt, now_ms: u64) {
        self.observers.abort_transaction(now_ms, inverses);
        if backup.version() != self.version() {
            let earlier = backup.rebuild(&self.state);
            self.state.roll_back_to(earlier);
        }
        self.state.nodes_mut().sweep();
        self.backup.put(backup);
    }
}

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
                if doc.state.is_expiring() && last != doc.state.next_event(0) {
                    doc.state.expire();
                }
                doc.add_to_history(before);
                doc.end_transaction(&self.origin, self.now_ms);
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
