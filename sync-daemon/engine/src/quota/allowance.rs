//! [`Allowance`]: charges one client's connection to the quotas.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Gate};
use sync_daemon_store::reserved::is_reserved;
use sync_daemon_store::storage::accounts::Account;
use tokio::time::Instant;

use super::keeper::Quotas;
use super::ledger::Exceeded;

/// How many refused writes of a connection are remembered, to see when one of them would fit.
const MAX_REFUSED: usize = 16;
/// With this many refused documents, a connection counts as refused in all.
const MAX_REFUSED_DOCS: usize = 1024;

/// A connection's share of the quotas. It counts as a connection until this is dropped.
///
/// Some methods take a subject, because a Hocuspocus client shows a token for each document.
#[derive(Debug)]
pub struct Allowance {
    quotas: Quotas,
    /// The subject of the connection's own token.
    subject: Option<Arc<str>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The accounts in which the connection is counted.
    accounts: SortedSet<Account>,
    paused_until: Option<Instant>,
    refused: Vec<RefusedWrite>,
    /// The documents to which the last write was refused.
    refused_docs: SortedSet<DocId>,
}

#[derive(Debug)]
struct RefusedWrite {
    subject: Option<Arc<str>>,
    doc: DocId,
    bytes: u64,
}

impl Allowance {
    pub(crate) fn new(quotas: Quotas, subject: Option<Arc<str>>) -> Self {
        Allowance { quotas, subject, state: Mutex::default() }
    }

    /// This lock is taken after that of the ledger, if both are held.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the connection for a subject, and for the quotas that include a name or a whole prefix.
    pub fn enter(&self, subject: Option<&Arc<str>>, name: Option<&str>) -> Result<(), Exceeded> {
        let Some(mut ledger) = self.quotas.active() else { return Ok(()) };
        let (mut state, mut accounts) = (self.state(), ledger.rules().accounts(name, subject));
        accounts.retain(|account| !state.accounts.contains(account));
        ledger.connect(&accounts).inspect_err(|exceeded| self.quotas.report(exceeded, subject))?;
        // Reconnecting does not end a pause.
        let overdrawn = ledger.count_edits(Instant::now(), &accounts, 0);
        state.paused_until = state.paused_until.max(overdrawn.map(|overdrawn| overdrawn.until));
        state.accounts.extend(accounts);
        Ok(())
    }

    /// Reserves room for a write. Returns the quota that it would exceed, without reporting it.
    pub fn try_reserve(&self, subject: Option<&Arc<str>>, doc: &DocId, bytes: usize) -> Result<(), Exceeded> {
        self.quotas.check_writable(doc)?;
        let Some(mut ledger) = self.quotas.active() else { return Ok(()) };
        ledger.reserve(Instant::now(), subject, doc, bytes as u64)?;
        self.state().refused_docs.remove(doc);
        Ok(())
    }

    /// Reports that a write was refused, and remembers it for [`has_room_again`](Self::has_room_again).
    pub fn record_refusal(&self, exceeded: &Exceeded, subject: Option<&Arc<str>>, doc: &DocId, bytes: usize) {
        self.quotas.report(exceeded, subject);
        let State { refused, refused_docs, .. } = &mut *self.state();
        if refused_docs.len() < MAX_REFUSED_DOCS {
            refused_docs.insert(doc.clone());
        }
        if refused.len() < MAX_REFUSED {
            refused.push(RefusedWrite { subject: subject.cloned(), doc: doc.clone(), bytes: bytes as u64 });
        }
    }

    /// Whether the connection's last write to a document was refused.
    pub(crate) fn has_refused(&self, doc: &DocId) -> bool {
        let docs = &self.state().refused_docs;
        docs.len() >= MAX_REFUSED_DOCS || docs.contains(doc)
    }

    /// Reserves room for a write, or reports its refusal.
    fn reserve(&self, subject: Option<&Arc<str>>, doc: &DocId, bytes: usize) -> Result<(), Exceeded> {
        self.try_reserve(subject, doc, bytes).inspect_err(|it| self.record_refusal(it, subject, doc, bytes))
    }

    /// Reserves a new document for the connection's own subject.
    pub fn reserve_new(&self, doc: &DocId) -> Result<(), Exceeded> {
        self.reserve(self.subject.as_ref(), doc, 0)
    }

    /// Reserves room for one edit of the connection's own subject, and counts it.
    pub fn charge(&self, doc: &DocId, bytes: usize) -> Result<(), Exceeded> {
        self.reserve(self.subject.as_ref(), doc, bytes)?;
        self.count_edits(self.subject.as_ref(), doc, 1);
        Ok(())
    }

    /// Counts edits, and pauses the connection if there are too many.
    pub fn count_edits(&self, subject: Option<&Arc<str>>, doc: &DocId, edits: usize) {
        let Some(mut ledger) = self.quotas.active().filter(|_| edits > 0) else { return };
        let accounts = ledger.rules().accounts(Some(doc.as_str()), subject);
        let Some(overdrawn) = ledger.count_edits(Instant::now(), &accounts, edits) else { return };
        drop(ledger);
        self.quotas.report(&overdrawn.exceeded, subject);
        let mut state = self.state();
        state.paused_until = state.paused_until.max(Some(overdrawn.until));
    }

    /// Until when nothing should be read from the connection, if that is in the future.
    pub(crate) fn paused_until(&self) -> Option<Instant> {
        self.state().paused_until.filter(|until| *until > Instant::now())
    }

    /// Whether the connection was ever paused.
    #[cfg(feature = "gateways")]
    pub(crate) fn was_paused(&self) -> bool {
        self.state().paused_until.is_some()
    }

    /// Whether a write that was refused would fit now. Clients send it again when they reconnect.
    pub(crate) fn has_room_again(&self) -> bool {
        if self.state().refused.is_empty() {
            return false;
        }
        let ledger = self.quotas.ledger();
        self.state()
            .refused
            .iter()
            .filter(|it| self.quotas.check_writable(&it.doc).is_ok())
            .any(|it| ledger.check_room(it.subject.as_ref(), &it.doc, it.bytes).is_ok())
    }
}

/// The gate for a client of the native protocol.
impl Gate for Allowance {
    fn admit(&self, doc: &DocId, bytes: usize) -> Result<(), String> {
        self.charge(doc, bytes).map_err(|exceeded| exceeded.to_string())
    }

    fn check_writable(&self, doc: &DocId) -> Result<(), String> {
        let checked = self.quotas.check_writable_by(self.subject.as_deref(), doc);
        checked
            .inspect_err(|it| self.record_refusal(it, self.subject.as_ref(), doc, 0))
            .map_err(|it| it.to_string())
    }

    fn has_room(&self, doc: &DocId, bytes: usize) -> bool {
        let Some(ledger) = self.quotas.active() else { return true };
        let fits = ledger.check_room(self.subject.as_ref(), doc, bytes as u64).is_ok();
        // The parts of attachments never change, so loading one would show nothing.
        fits && !self.state().refused_docs.contains(doc) || is_reserved(doc.as_str())
    }
}

impl Drop for Allowance {
    fn drop(&mut self) {
        for account in &self.state.get_mut().unwrap_or_else(PoisonError::into_inner).accounts {
            self.quotas.ledger().disconnect(account);
        }
    }
}
