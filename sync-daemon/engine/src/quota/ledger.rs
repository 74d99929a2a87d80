//! [`Ledger`]: the usage of each account, and whether a write or a connection fits in. It does no I/O.

pub(super) mod fleet;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;
use sync_daemon_store::storage::accounts::{Account, Amount};
use thiserror::Error;
use tokio::time::Instant;

use super::rules::Rules;
use fleet::{Fleet, owner_name};

/// How long room stays reserved for an accepted write that has not reached the store.
const RESERVED_FOR: Duration = Duration::from_secs(10);
/// The edits of this much time may arrive at once.
const BURST: Duration = Duration::from_secs(1);
/// The same in a fleet, where the edits at other members arrive in batches.
const FLEET_BURST: Duration = Duration::from_secs(2);
/// The longest time for which a connection is paused.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// What a quota limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Limit {
    /// How many documents an account has.
    Documents,
    /// The total size of an account's documents.
    Bytes,
    /// How many connections are open at once.
    Connections,
    /// The rate at which edits arrive.
    Edits,
    /// Any change to a [mirrored](super::Mirrored) document.
    Mirrored,
}

impl Limit {
    fn unit(self) -> &'static str {
        match self {
            Limit::Documents => "documents",
            Limit::Bytes => "bytes",
            Limit::Connections => "connections",
            Limit::Edits => "edits per second",
            Limit::Mirrored => "edits",
        }
    }
}

/// A quota that does not allow something. The account comes last, because a close frame cuts the text short.
#[derive(Clone, Debug, Error)]
#[error("{}", self.explain("quota exceeded:"))]
pub struct Exceeded {
    /// Which of the quota's limits was reached.
    pub limit: Limit,
    most: u64,
    account: Account,
}

impl Exceeded {
    pub(super) fn mirrored(doc: &DocId) -> Self {
        Exceeded { limit: Limit::Mirrored, most: 0, account: Account::Prefix(doc.as_str().into()) }
    }

    /// The reason in words. If it is a quota, it starts with `introduction`.
    pub fn explain(&self, introduction: &str) -> String {
        match self.limit {
            Limit::Mirrored => PeerError::Mirrored.to_string(),
            limit => format!("{introduction} at most {} {} for {}", self.most, limit.unit(), self.account),
        }
    }
}

/// An account that is above its rate of edits, and until when.
#[derive(Debug)]
pub(super) struct Overdrawn {
    pub(super) until: Instant,
    pub(super) exceeded: Exceeded,
}

#[derive(Default, Debug)]
struct Usage {
    documents: u64,
    bytes: u64,
    connections: u64,
    /// When the edits so far would have ended at the allowed rate.
    busy_until: Option<Instant>,
}

/// Identifies the reservations of a document that end together, when a write reaches the store or they expire.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Batch(u64);

/// The room for the accepted writes to a document that have not reached the store.
#[derive(Clone, Copy, Default, Debug)]
struct Reserved {
    batch: Batch,
    writes: usize,
    bytes: u64,
    /// Whether one of the writes has given the document its owner.
    has_set_owner: bool,
}

#[derive(Clone, Default, Debug)]
struct Document {
    /// `None` until a write has reached the store. In a fleet, it is then 0.
    stored: Option<u64>,
    /// Whether content was erased since the last recount, which the store may still have.
    was_erased: bool,
    reserved: Reserved,
    /// The size of its named versions.
    versions: u64,
    /// The subject that it is charged to.
    owner: Option<Arc<str>>,
    /// In a fleet, whether the database has confirmed the owner.
    has_saved_owner: bool,
    /// A deleted document is remembered until the store has it too, or a recount would bring it back.
    is_deleted: bool,
}

#[derive(Default, Debug)]
pub struct Ledger {
    rules: Rules,
    documents: SortedMap<DocId, Document>,
    usage: SortedMap<Account, Usage>,
    /// Documents with reserved room, and when it expires, in that order.
    reservations: VecDeque<(Instant, DocId)>,
    last_batch: Batch,
    /// Owners that have not been saved yet.
    new_owners: Vec<(DocId, Arc<str>)>,
    /// Documents that were compacted, and have not been measured since.
    compacted: SortedSet<DocId>,
    fleet: Option<Fleet>,
}

impl Ledger {
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Documents that only the new rules count are missing until they are [recounted](Self::recount).
    pub(super) fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
        self.fleet.iter_mut().for_each(|fleet| fleet.looked_up.clear());
        for usage in self.usage.values_mut() {
            (usage.documents, usage.bytes) = (0, 0);
        }
        for (doc, document) in std::mem::take(&mut self.documents) {
            if self.rules.counts(doc.as_str()) {
                self.charge(&doc, &document, u64::saturating_add);
                self.documents.insert(doc, document);
            }
        }
    }

    /// Checks that a subject's write of this size fits into all quotas on documents and bytes.
    pub(super) fn check_room(
        &self,
        subject: Option<&Arc<str>>,
        doc: &DocId,
        bytes: u64,
    ) -> Result<(), Exceeded> {
        let (known, subject) = (self.documents.get(doc), self.as_owner(subject, doc));
        let owner = known.and_then(|document| document.owner.as_ref()).or(subject.as_ref());
        for account in self.rules.accounts(Some(doc.as_str()), owner) {
            let (limits, usage) = (self.rules.limits(&account), self.usage.get(&account));
            let own = usage.map(|usage| Amount { documents: usage.documents, bytes: usage.bytes });
            let stored = self.fleet.as_ref().map(|fleet| fleet.totals.get(&account));
            let Amount { documents, bytes: used } = own.unwrap_or_default().plus(stored.unwrap_or_default());
            if let Some(most) =
                limits.documents.filter(|most| known.is_none() && is_document(doc) && documents >= *most)
            {
                return Err(Exceeded { limit: Limit::Documents, most, account });
            }
            if let Some(most) = limits.bytes.filter(|most| used.saturating_add(bytes) > *most) {
                return Err(Exceeded { limit: Limit::Bytes, most, account });
            }
        }
        Ok(())
    }

    /// Who gets a document that has no owner when a subject writes to it. An attachment goes to the owner of its document.
    fn as_owner(&self, subject: Option<&Arc<str>>, doc: &DocId) -> Option<Arc<str>> {
        let inherited = reserved::owner(doc).and_then(|doc| self.documents.get(&doc)?.owner.clone());
        inherited.or_else(|| subject.map(if self.fleet.is_some() { owner_name } else { Arc::clone }))
    }

    /// Reserves room for a write, so that concurrent writes cannot exceed a quota together. Returns `None` if no
    /// quota counts the document.
    pub(super) fn reserve(
        &mut self,
        now: Instant,
        subject: Option<&Arc<str>>,
        doc: &DocId,
        bytes: u64,
    ) -> Result<Option<Batch>, Exceeded> {
        if !self.rules.counts(doc.as_str()) {
            return Ok(None);
        }
        self.check_room(subject, doc, bytes)
            .inspect_err(|exceeded| self.doubt_refusal(doc, &exceeded.account))?;
        let subject = self.as_owner(subject, doc);
        let new_owner = subject.as_ref().filter(|_| self.rules.has_owners());
        let new_owner = new_owner.filter(|_| self.documents.get(doc).is_none_or(|it| it.owner.is_none()));
        if self.fleet.is_none() {
            self.new_owners.extend(new_owner.map(|owner| (doc.clone(), Arc::clone(owner))));
        }
        let mut reserved = self.documents.get(doc).map(|document| document.reserved).unwrap_or_default();
        if reserved.writes == 0 {
            self.last_batch.0 += 1;
            reserved.batch = self.last_batch;
        }
        reserved.writes += 1;
        reserved.bytes = reserved.bytes.saturating_add(bytes);
        reserved.has_set_owner |= new_owner.is_some();
        self.update(doc, |document| {
            document.reserved = reserved;
            document.owner = document.owner.take().or(new_owner.cloned());
        });
        if self.reservations.back().is_none_or(|(_, last)| last != doc) {
            self.reservations.push_back((now + RESERVED_FOR, doc.clone()));
        }
        Ok(Some(reserved.batch))
    }

    /// Undoes the reservation of a write that was not made, unless its batch has ended.
    pub(super) fn release(&mut self, doc: &DocId, batch: Batch, bytes: u64) {
        let Some(document) = self.documents.get(doc).filter(|it| it.reserved.batch == batch) else { return };
        let (writes, has_set_owner) =
            (document.reserved.writes, document.reserved.has_set_owner && !document.has_saved_owner);
        if writes > 1 {
            return self.update(doc, |Document { reserved, .. }| {
                reserved.writes -= 1;
                reserved.bytes = reserved.bytes.saturating_sub(bytes);
            });
        }
        if has_set_owner {
            self.new_owners.retain(|(owned, _)| owned != doc);
            self.update(doc, |document| document.owner = None);
        }
        self.end_batch(doc);
    }

    /// Releases all room that is reserved for a document, and forgets the document if it was never stored.
    fn end_batch(&mut self, doc: &DocId) {
        match self.documents.get(doc) {
            Some(Document { stored: None, is_deleted: false, .. }) => self.remove(doc),
            Some(Document { reserved: Reserved { writes: 1.., .. }, .. }) => {
                self.update(doc, |document| document.reserved = Reserved::default());
            }
            _ => {}
        }
    }

    /// Records that a delta of this size was passed to the store, whoever wrote it.
    pub(super) fn record_stored(&mut self, doc: &DocId, bytes: u64) {
        if self.rules.counts(doc.as_str()) {
            let is_new = self.documents.get(doc).is_none_or(|document| document.stored.is_none());
            self.add_to_totals(doc, Amount { documents: (is_new && is_document(doc)).into(), bytes });
            let bytes = if self.fleet.is_some() { 0 } else { bytes };
            self.update(doc, |document| {
                document.stored = Some(document.stored.unwrap_or(0).saturating_add(bytes));
                document.reserved = Reserved::default();
            });
        }
    }

    /// Sets the size of a document's named versions, which uses up the room that was reserved for one.
    pub(super) fn record_versions(&mut self, doc: &DocId, bytes: u64) {
        if self.fleet.is_some() {
            self.record_stored(doc, self.documents.get(doc).map_or(0, |document| document.reserved.bytes));
        } else if self.documents.contains_key(doc) {
            self.update(doc, |document| {
                let added = bytes.saturating_sub(document.versions);
                document.reserved.bytes = document.reserved.bytes.saturating_sub(added);
                document.versions = bytes;
            });
        }
    }

    pub(super) fn record_deleted(&mut self, doc: &DocId) {
        if self.rules.counts(doc.as_str()) {
            self.add_to_totals(doc, Amount::default());
            self.update(doc, |document| document.is_deleted = true);
        }
    }

    /// Sets the size that a document has in the store; `None` if it is deleted there.
    pub fn recount(&mut self, doc: &DocId, bytes: Option<u64>) {
        if bytes.is_none() {
            self.remove(doc);
        } else if self.rules.counts(doc.as_str()) {
            self.update(doc, |document| {
                let was_erased = std::mem::take(&mut document.was_erased);
                document.stored = bytes.min(document.stored.filter(|_| was_erased).or(bytes));
            });
        }
    }

    /// Frees the room of content that was erased in memory.
    pub(super) fn record_erased(&mut self, doc: &DocId, before: u64, after: u64) {
        let Some(document) = self.documents.get(doc) else { return };
        if self.fleet.is_some() {
            self.free_in_totals(doc, document.owner.clone().as_ref(), before.saturating_sub(after));
        } else {
            self.lower_size(doc, after);
            self.update(doc, |document| document.was_erased = true);
        }
    }

    pub(super) fn record_compacted(&mut self, doc: DocId) {
        if self.documents.contains_key(&doc) {
            self.compacted.insert(doc);
        }
    }

    pub fn take_compacted(&mut self) -> Vec<DocId> {
        Vec::from_iter(std::mem::take(&mut self.compacted))
    }

    /// Records that a stored document takes at most this many bytes.
    pub fn lower_size(&mut self, doc: &DocId, bytes: u64) {
        if self.documents.contains_key(doc) {
            self.update(doc, |document| document.stored = document.stored.min(Some(bytes)));
        }
    }

    /// Restores a saved owner. Returns whether the document still exists and has this owner.
    pub fn restore_owner(&mut self, doc: &DocId, owner: &Arc<str>) -> bool {
        let Some(document) = self.documents.get(doc).filter(|document| !document.is_deleted) else {
            return false;
        };
        if let Some(known) = &document.owner {
            return known == owner;
        }
        self.update(doc, |document| document.owner = Some(Arc::clone(owner)));
        true
    }

    pub fn take_new_owners(&mut self) -> Vec<(DocId, Arc<str>)> {
        std::mem::take(&mut self.new_owners)
    }

    /// Releases the room of writes that never reached the store, and forgets unused accounts.
    pub fn expire(&mut self, now: Instant) {
        let due = self.reservations.partition_point(|(expiry, _)| *expiry <= now);
        for (_, doc) in self.reservations.drain(..due).collect::<Vec<_>>() {
            self.end_batch(&doc);
        }
        self.usage.retain(|_, usage| {
            usage.documents > 0
                || usage.bytes > 0
                || usage.connections > 0
                || usage.busy_until.is_some_and(|until| until > now)
        });
    }

    /// Counts a connection in all of these accounts, or in none.
    pub(super) fn connect(&mut self, accounts: &[Account]) -> Result<(), Exceeded> {
        for account in accounts {
            let elsewhere = self.fleet.as_ref().and_then(|fleet| fleet.connections.get(account).copied());
            let here = self.usage.get(account).map_or(0, |usage| usage.connections);
            let open = here.saturating_add(elsewhere.unwrap_or(0));
            if let Some(most) = self.rules.limits(account).connections.filter(|most| open >= *most) {
                return Err(Exceeded { limit: Limit::Connections, most, account: account.clone() });
            }
        }
        for account in accounts {
            self.usage.entry(account.clone()).or_default().connections += 1;
        }
        Ok(())
    }

    pub(super) fn disconnect(&mut self, account: &Account) {
        if let Some(usage) = self.usage.get_mut(account) {
            usage.connections = usage.connections.saturating_sub(1);
        }
    }

    /// Counts edits, which may be none. Returns the account that is furthest above its rate, if any is.
    pub(super) fn count_edits(
        &mut self,
        now: Instant,
        accounts: &[Account],
        edits: usize,
    ) -> Option<Overdrawn> {
        let overdrawn = accounts.iter().filter_map(|account| {
            if let Some(fleet) = &mut self.fleet
                && edits > 0
                && self.rules.limits(account).edits_per_second.is_some()
            {
                let unreported = fleet.edits.entry(account.clone()).or_default();
                *unreported = unreported.saturating_add(edits as u64);
            }
            self.spend(now, account, edits as u64)
        });
        overdrawn.max_by_key(|overdrawn| overdrawn.until)
    }

    /// Counts edits in one account, wherever they were made.
    fn spend(&mut self, now: Instant, account: &Account, edits: u64) -> Option<Overdrawn> {
        let most = self.rules.limits(account).edits_per_second?;
        let burst = if self.fleet.is_some() { FLEET_BURST } else { BURST };
        let cost = Duration::try_from_secs_f64(edits as f64 / most.max(1) as f64).unwrap_or(MAX_PAUSE);
        let usage = self.usage.entry(account.clone()).or_default();
        let before = usage.busy_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        let busy = before.saturating_add(cost).min(burst + MAX_PAUSE);
        usage.busy_until = Some(now + busy);
        let pause = busy.checked_sub(burst).filter(|pause| !pause.is_zero())?;
        let exceeded = Exceeded { limit: Limit::Edits, most, account: account.clone() };
        Some(Overdrawn { until: now + pause, exceeded })
    }

    /// Changes a document, which is added if it is unknown, and keeps the usage of its accounts up to date.
    fn update(&mut self, doc: &DocId, change: impl FnOnce(&mut Document)) {
        let mut document = self.documents.get(doc).cloned().unwrap_or_default();
        change(&mut document);
        self.charge(doc, &document, u64::saturating_add);
        if let Some(before) = self.documents.insert(doc.clone(), document) {
            self.charge(doc, &before, u64::saturating_sub);
        }
    }

    fn remove(&mut self, doc: &DocId) {
        if let Some(before) = self.documents.remove(doc) {
            self.charge(doc, &before, u64::saturating_sub);
        }
    }

    /// Adds a document to its accounts, or subtracts it.
    fn charge(&mut self, doc: &DocId, document: &Document, operation: fn(u64, u64) -> u64) {
        if document.is_deleted {
            return;
        }
        let bytes = document
            .stored
            .unwrap_or(0)
            .saturating_add(document.reserved.bytes)
            .saturating_add(document.versions);
        let count = u64::from(is_document(doc) && (self.fleet.is_none() || document.stored.is_none()));
        for account in self.rules.accounts(Some(doc.as_str()), document.owner.as_ref()) {
            let usage = self.usage.entry(account).or_default();
            (usage.documents, usage.bytes) =
                (operation(usage.documents, count), operation(usage.bytes, bytes));
        }
    }
}

/// Whether a name counts as a document, which the parts of attachments do not.
fn is_document(name: &DocId) -> bool {
    !reserved::is_reserved(name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quota::{Quota, QuotaScope};

    fn ledger(quotas: &[Quota]) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.set_rules(Rules::new(quotas));
        ledger
    }

    fn doc(name: &str) -> DocId {
        name.parse().unwrap()
    }

    #[test]
    fn each_folder_has_its_own_allowance_within_that_of_the_whole() {
        let documents = |scope, most| Quota { documents: Some(most), ..Quota::new(scope) };
        let mut ledger = ledger(&[
            documents(QuotaScope::EachFolder("teams/".into()), 1),
            documents(QuotaScope::Prefix("teams/big/".into()), u64::MAX),
            documents(QuotaScope::Prefix("teams/".into()), 5),
        ]);
        let mut write =
            |name| ledger.reserve(Instant::now(), None, &doc(name), 1).map(drop).map_err(|it| it.to_string());
        for name in
            ["teams/a/1", "teams/a/1", "teams/é/x/1", "teams/big/1", "teams/big/2", "teams/c", "other"]
        {
            assert_eq!(write(name), Ok(()), "{name}");
        }
        assert_eq!(write("teams/big/3").unwrap_err(), "quota exceeded: at most 5 documents for teams/*");
        ledger.record_deleted(&doc("teams/c"));
        let refused = ledger.check_room(None, &doc("teams/é/y/1"), 1).unwrap_err();
        assert_eq!(refused.to_string(), "quota exceeded: at most 1 documents for teams/é/*");
    }

    #[test]
    fn room_that_was_reserved_in_vain_is_released() {
        let quota = Quota { documents: Some(1), bytes: Some(100), ..Quota::new(QuotaScope::EachSubject) };
        let (mut ledger, now, ada) = (ledger(&[quota]), Instant::now(), "ada".into());
        ledger.reserve(now, Some(&ada), &doc("a"), 100).unwrap();
        assert_eq!(ledger.check_room(Some(&ada), &doc("a"), 1).unwrap_err().limit, Limit::Bytes);
        assert_eq!(ledger.check_room(Some(&ada), &doc("b"), 0).unwrap_err().limit, Limit::Documents);
        ledger.expire(now + RESERVED_FOR);
        assert!(ledger.usage.is_empty() && ledger.documents.is_empty());
    }

    #[test]
    fn a_release_frees_only_the_room_of_its_own_write() {
        let quota = Quota { bytes: Some(100), ..Quota::new(QuotaScope::EachSubject) };
        let (mut ledger, now, ada, a) = (ledger(&[quota]), Instant::now(), "ada".into(), doc("a"));
        let reserve =
            |ledger: &mut Ledger, bytes| ledger.reserve(now, Some(&ada), &a, bytes).unwrap().unwrap();
        let used = |ledger: &Ledger| ledger.usage.values().map(|usage| usage.bytes).sum::<u64>();
        let [first, second] = [10, 20].map(|bytes| reserve(&mut ledger, bytes));
        ledger.release(&a, first, 10);
        assert_eq!(used(&ledger), 20);
        ledger.release(&a, second, 20);
        assert!(ledger.documents.is_empty() && ledger.new_owners.is_empty());

        let ended = reserve(&mut ledger, 30);
        ledger.record_stored(&a, 5);
        reserve(&mut ledger, 40);
        ledger.release(&a, ended, 30);
        assert_eq!(used(&ledger), 45);
    }

    #[test]
    fn a_recount_frees_compacted_bytes_and_does_not_revive_a_deleted_document() {
        let mut ledger =
            ledger(&[Quota { bytes: Some(100), ..Quota::new(QuotaScope::Prefix(String::new())) }]);
        ledger.record_stored(&doc("a"), 90);
        ledger.record_stored(&doc("b"), 90);
        ledger.record_deleted(&doc("b"));
        ledger.recount(&doc("a"), Some(30));
        ledger.recount(&doc("b"), Some(90));
        assert_eq!([70, 71].map(|bytes| ledger.check_room(None, &doc("a"), bytes).is_ok()), [true, false]);
    }

    #[test]
    fn edits_beyond_a_burst_are_paid_for_with_a_pause() {
        let mut ledger =
            ledger(&[Quota { edits_per_second: Some(10), ..Quota::new(QuotaScope::EachSubject) }]);
        let (now, ada) = (Instant::now(), [Account::Subject("ada".into())]);
        assert!(ledger.count_edits(now, &ada, 10).is_none());
        assert_eq!(ledger.count_edits(now, &ada, 20).unwrap().until, now + Duration::from_secs(2));
        assert!(ledger.count_edits(now, &[Account::Subject("bob".into())], 1).is_none());
        assert!(ledger.count_edits(now + Duration::from_secs(2), &ada, 0).is_none());
        assert_eq!(ledger.count_edits(now, &ada, usize::MAX).unwrap().until, now + MAX_PAUSE);
    }
}
