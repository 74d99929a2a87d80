//! The part of the [`Ledger`] that only a member of a fleet has.
//!
//! A member knows only the documents in use. Its own usage covers just the room that is reserved, and everything that is
//! stored is in the [`Totals`].

use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use sync_daemon_store::storage::accounts::{Account, Amount};
use sync_daemon_store::storage::services::Owned;
use tokio::time::Instant;

use super::Ledger;
use crate::access::fingerprint;
use crate::quota::totals::Totals;

/// A number of connections or of edits for each account, as the members of a fleet exchange them.
pub type Counts = Vec<(Account, u64)>;

/// The longest owner that the database keeps as it is, in bytes.
const MAX_OWNER: usize = 255;

#[derive(Default, Debug)]
pub(super) struct Fleet {
    pub(super) totals: Totals,
    /// The documents in use that the database has been asked about.
    pub(super) looked_up: SortedSet<DocId>,
    /// The documents to ask about, each with the subject that should get it if it has no owner.
    unresolved: SortedMap<DocId, Option<Arc<str>>>,
    /// The connections at other members.
    pub(super) connections: SortedMap<Account, u64>,
    /// The edits that this member has not reported yet.
    pub(super) edits: SortedMap<Account, u64>,
}

/// The name under which a subject owns documents. An unwieldy one is replaced by its hash.
pub(super) fn owner_name(subject: &Arc<str>) -> Arc<str> {
    let is_plain = subject.len() <= MAX_OWNER && !subject.contains('\0');
    if is_plain { Arc::clone(subject) } else { fingerprint(subject).into() }
}

impl Ledger {
    pub fn join_fleet(&mut self) {
        self.fleet = Some(Fleet::default());
    }

    pub fn totals(&mut self) -> Option<&mut Totals> {
        self.fleet.as_mut().map(|fleet| &mut fleet.totals)
    }

    /// Adds a write to the totals of a document's accounts, and has the database asked for an owner that is not certain.
    pub(super) fn add_to_totals(&mut self, doc: &DocId, amount: Amount) {
        let Some(fleet) = &mut self.fleet else { return };
        let known = self.documents.get(doc);
        let owner = known.and_then(|document| document.owner.as_ref());
        for account in self.rules.accounts(Some(doc.as_str()), owner) {
            if self.rules.limits(&account).limits_storage() {
                fleet.totals.add(account, amount);
            }
        }
        if self.rules.has_owners() && !known.is_some_and(|document| document.has_saved_owner) {
            let claim = fleet.unresolved.entry(doc.clone()).or_default();
            *claim = claim.take().or(owner.cloned());
        }
    }

    /// Takes bytes that the database drops out of the totals of a document's accounts, and has these counted again.
    pub(in crate::quota) fn free_in_totals(&mut self, doc: &DocId, owner: Option<&Arc<str>>, bytes: u64) {
        let Some(fleet) = &mut self.fleet else { return };
        for account in self.rules.accounts(Some(doc.as_str()), owner) {
            if self.rules.limits(&account).limits_storage() {
                fleet.totals.free(account, bytes);
            }
        }
    }

    /// Has the database check a refusal, which may rest on an old count or on a document that this member did not know.
    pub(super) fn doubt_refusal(&mut self, doc: &DocId, account: &Account) {
        let Some(fleet) = &mut self.fleet else { return };
        fleet.totals.add(account.clone(), Amount::default());
        if !fleet.looked_up.contains(doc) {
            fleet.unresolved.entry(doc.clone()).or_default();
        }
    }

    /// Records that the store has a document.
    pub(in crate::quota) fn record_existing(&mut self, doc: &DocId) {
        let is_known = self.documents.get(doc).is_some_and(|document| document.stored.is_some());
        if !is_known && self.rules.counts(doc.as_str()) {
            self.update(doc, |document| document.stored = Some(0));
        }
    }

    /// Forgets a document that is no longer in use.
    pub(in crate::quota) fn forget(&mut self, doc: &DocId) {
        self.remove(doc);
        if let Some(fleet) = &mut self.fleet {
            fleet.looked_up.remove(doc);
        }
    }

    /// Whether the database has to be asked about a document before a write to it is checked.
    pub(in crate::quota) fn needs_lookup(&self, doc: &DocId) -> bool {
        self.fleet.as_ref().is_some_and(|fleet| !fleet.looked_up.contains(doc))
            && self.rules.counts(doc.as_str())
    }

    pub(in crate::quota) fn record_lookup(&mut self, doc: &DocId, found: Option<Owned>) {
        if let Some(fleet) = &mut self.fleet {
            fleet.looked_up.insert(doc.clone());
        }
        found.into_iter().for_each(|found| self.record_owner(found));
    }

    fn record_owner(&mut self, (doc, owner): Owned) {
        self.record_existing(&doc);
        if owner.is_some() && self.documents.contains_key(&doc) {
            self.update(&doc, |document| (document.owner, document.has_saved_owner) = (owner, true));
        }
    }

    /// The documents to ask about, each with the subject that claims it.
    pub fn unresolved(&self) -> Vec<Owned> {
        Vec::from_iter(self.fleet.iter().flat_map(|fleet| fleet.unresolved.clone()))
    }

    /// Takes the answer about [unresolved](Self::unresolved) documents. Their owners' accounts become due.
    pub fn resolve(&mut self, asked: &[Owned], found: Vec<Owned>) {
        let Some(fleet) = &mut self.fleet else { return };
        for (doc, claim) in asked {
            if fleet.unresolved.get(doc) == Some(claim) {
                fleet.unresolved.remove(doc);
            }
        }
        for account in found.iter().filter_map(|(_, owner)| self.rules.of_subject(owner.as_ref())) {
            fleet.totals.add(account, Amount::default());
        }
        found.into_iter().for_each(|found| self.record_owner(found));
    }

    /// This member's connections in the accounts that limit them.
    pub fn own_connections(&self) -> Counts {
        let open = self.usage.iter().filter(|(_, usage)| usage.connections > 0);
        let limited = open.filter(|(account, _)| self.rules.limits(account).connections.is_some());
        limited.map(|(account, usage)| (account.clone(), usage.connections)).collect()
    }

    /// This member's edits since the last call.
    pub fn take_own_edits(&mut self) -> Counts {
        self.fleet.iter_mut().flat_map(|fleet| std::mem::take(&mut fleet.edits)).collect()
    }

    /// Sets the connections of the other members, and counts their new edits. An account may be listed more than once.
    pub fn record_others(&mut self, now: Instant, connections: Counts, edits: Counts) {
        for (account, edits) in edits {
            self.spend(now, &account, edits);
        }
        let Some(fleet) = &mut self.fleet else { return };
        fleet.connections.clear();
        for (account, open) in connections {
            let sum = fleet.connections.entry(account).or_default();
            *sum = sum.saturating_add(open);
        }
    }
}
