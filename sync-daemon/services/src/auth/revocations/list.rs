//! [`List`]: revocations as a last-writer-wins map, which daemons merge in any order.
//!
//! Unlike the maps of `crdt`, it records no causal context. Its size therefore depends only on its entries, and each daemon can
//! drop the entry of an expired token without agreeing on that with the others. It does so only for lack of room, because
//! a clock that is ahead makes every token look expired.

use std::cmp::Reverse;

use crdt::internal::sorted::SortedMap;
use crdt::sync::Interest;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::fingerprint;
use thiserror::Error;

use super::withdrawals::MAX_KEPT;
use super::{Target, Withdrawal};
use crate::auth::interest;
use crate::auth::options::MAX_LEEWAY;

/// How many revocations may be in force before a daemon refuses to add one.
const MAX_IN_FORCE: usize = 10_000;
/// The maximum number of entries. There is room for undone and lapsed revocations, and for those that were added during a partition.
const MAX_ENTRIES: usize = 2 * MAX_IN_FORCE;
/// How long the revocation of an expired token stays in force, in seconds. Another daemon may have the longest leeway
/// and a slow clock.
const KEEP_EXPIRED: u64 = 2 * MAX_LEEWAY.as_secs();
/// How far the clocks of two daemons may differ without one of them being wrong, in milliseconds.
const MAX_SKEW_MS: u64 = 60_000;

/// The latest decision about a user or a token.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The user or token, which is the entry's key in the list.
    #[serde(flatten)]
    pub target: Target,
    /// `false` if the revocation was undone.
    pub(crate) revoked: bool,
    /// When this was decided, in milliseconds since 1970. An undo is dated just after the revocation that it ends.
    pub(crate) at_ms: u64,
    /// When the token expires, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) exp: Option<u64>,
    /// The id of the limited device that it came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) via: Option<String>,
    /// The patterns of the documents that such a device shares. The entry refuses only those who may read one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) docs: Vec<String>,
}

/// Each limited device has entries of its own, so that it cannot undo what another source has revoked.
type Key = (Target, Option<String>);

impl Entry {
    fn new(target: Target, revoked: bool, at_ms: u64, exp: Option<u64>) -> Self {
        Entry { target, revoked, at_ms, exp, via: None, docs: Vec::new() }
    }

    /// The documents that this entry protects.
    pub(crate) fn scope(&self) -> Interest {
        match self.via {
            Some(_) => interest(&self.docs).unwrap_or_default(),
            None => Interest::everything(),
        }
    }

    fn widened_by(mut self, other: &Entry) -> Entry {
        self.docs.extend_from_slice(&other.docs);
        self.docs.sort();
        self.docs.dedup();
        self
    }

    /// Whether this undoes a revocation that came from a limited device, although it has taken another path.
    fn ends(&self, limited: &Entry, now_ms: u64) -> bool {
        if self.revoked {
            return false;
        }
        match self.via {
            // The date tells which revocation was meant.
            Some(_) => self.at_ms == limited.at_ms.saturating_add(1),
            None => self.at_ms > limited.at_ms && !self.undoes_by_wrong_clock(limited, now_ms),
        }
    }

    fn key(&self) -> Key {
        (self.target.clone(), self.via.clone())
    }

    /// Of two entries with one key, the greater wins: the later one, and in a tie the one that refuses more.
    fn rank(&self) -> (u64, bool, u64) {
        (self.at_ms, self.revoked, self.exp.unwrap_or(u64::MAX))
    }

    fn withdrawal(&self) -> Option<Withdrawal> {
        Withdrawal::of_target(&self.target).filter(|_| !self.revoked)
    }

    fn is_obsolete(&self, now_ms: u64) -> bool {
        self.exp.is_some_and(|exp| exp.max(self.at_ms / 1_000).saturating_add(KEEP_EXPIRED) < now_ms / 1_000)
    }

    pub(super) fn is_in_force(&self, now_ms: u64) -> bool {
        self.revoked && !self.is_obsolete(now_ms)
    }

    /// Whether this is an undo that was not meant for the revocation `own`, and outranks it only by a date in the future.
    fn undoes_by_wrong_clock(&self, own: &Entry, now_ms: u64) -> bool {
        let is_future = self.at_ms > now_ms.saturating_add(MAX_SKEW_MS);
        !self.revoked && own.is_in_force(now_ms) && is_future && self.at_ms > own.at_ms.saturating_add(1)
    }

    /// Which entries stay if there are too many: the greater. Expired tokens go first, and of those the earliest, which is
    /// the right order whatever the clock says. Undone revocations are next: at worst, a daemon that has been away brings
    /// one back into force.
    fn importance(&self, now_ms: u64) -> (bool, bool, u64, u64) {
        (!self.is_obsolete(now_ms), self.is_in_force(now_ms), self.exp.unwrap_or(u64::MAX), self.at_ms)
    }
}

/// Why a change to the list was not made.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum Rejected {
    /// `MAX_IN_FORCE` revocations are in force already.
    #[error("{MAX_IN_FORCE} revocations are in force already; undo some, or replace the signing key")]
    Full,
    /// There is no such revocation to undo.
    #[error("this daemon knows of no such revocation")]
    NotRevoked,
}

/// What a merge did.
#[derive(Default)]
pub(super) struct Merged {
    /// How many entries were added or replaced.
    pub(super) changed: usize,
    /// How many revocations were dropped for lack of room.
    pub(super) lost: usize,
}

#[derive(Clone, Debug, Default)]
pub(super) struct List {
    entries: SortedMap<Key, Entry>,
    /// Those of the entries that revoke, by their target.
    revoking: SortedMap<Target, Vec<Entry>>,
    digest: String,
}

impl List {
    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// A hash of the entries, or the empty string if there are none.
    pub(super) fn digest(&self) -> &str {
        &self.digest
    }

    fn is_revoked(&self, target: &Target, now_ms: u64) -> bool {
        self.refuses(target, &Interest::everything(), now_ms)
    }

    /// Whether a revocation refuses a user or a token that may read these documents.
    pub(super) fn refuses(&self, target: &Target, readable: &Interest, now_ms: u64) -> bool {
        let applies =
            |entry: &&Entry| entry.via.is_none() || entry.scope().meet(readable) != Interest::default();
        let entries = self.revoking.get(target).into_iter().flatten();
        entries.filter(applies).any(|entry| entry.is_in_force(now_ms))
    }

    pub(super) fn revoke(
        &mut self,
        target: Target,
        exp: Option<u64>,
        now_ms: u64,
    ) -> Result<Entry, Rejected> {
        let in_force = self.entries().filter(|entry| entry.is_in_force(now_ms)).count();
        if in_force >= MAX_IN_FORCE && !self.is_revoked(&target, now_ms) {
            return Err(Rejected::Full);
        }
        Ok(self.decide(Entry::new(target, true, now_ms, exp), now_ms))
    }

    /// Ends the revocations that this list has. A later one, which has not arrived yet, stays in force.
    pub(super) fn undo(&mut self, target: &Target, now_ms: u64) -> Result<Entry, Rejected> {
        let mut undone = Err(Rejected::NotRevoked);
        for entry in self.revoking.get(target).cloned().unwrap_or_default() {
            undone = Ok(self.decide(Entry { revoked: false, ..entry }, now_ms));
        }
        undone
    }

    /// Records a withdrawal as the latest one, whatever the clocks of other daemons have said.
    pub(super) fn withdraw(&mut self, withdrawal: &Withdrawal, now_ms: u64) {
        let latest =
            self.entries().filter(|entry| entry.withdrawal().is_some()).map(|entry| entry.at_ms).max();
        let at_ms = latest.map_or(now_ms, |latest| now_ms.max(latest.saturating_add(1)));
        // With a time of expiry in the past, a daemon of any release drops it before a revocation.
        self.decide(Entry::new(withdrawal.target(), false, at_ms, Some(0)), now_ms);
    }

    /// The withdrawals that an earlier state of this list did not have.
    pub(super) fn withdrawals_since(&self, earlier: &List) -> Vec<Withdrawal> {
        self.changes_since(earlier).filter_map(Entry::withdrawal).collect()
    }

    /// The entries that an earlier state of this list did not have.
    pub(super) fn changes_since<'a>(&'a self, earlier: &'a List) -> impl Iterator<Item = &'a Entry> {
        let changed =
            self.entries.iter().filter(move |&(key, entry)| earlier.entries.get(key) != Some(entry));
        changed.map(|(_, entry)| entry)
    }

    /// Whether this list has neither the entry nor a later one.
    pub(super) fn lacks(&self, entry: &Entry) -> bool {
        self.entries.get(&entry.key()).is_none_or(|own| own != entry && own.rank() <= entry.rank())
    }

    /// Keeps only the latest withdrawals, because a daemon that has missed a change is sent the whole list.
    fn drop_old_withdrawals(&mut self) {
        let withdrawals = self.entries().filter(|entry| entry.withdrawal().is_some());
        let mut by_time = Vec::from_iter(withdrawals.map(|entry| (entry.at_ms, entry.key())));
        by_time.sort();
        for (_, key) in by_time.iter().rev().skip(MAX_KEPT) {
            self.entries.remove(key);
        }
    }

    /// One revocation has an entry for each path on which it has arrived, and pairings change before it is undone.
    fn spread_undos(&mut self, now_ms: u64) {
        let mut undone = Vec::new();
        for limited in self.entries().filter(|entry| entry.revoked && entry.via.is_some()) {
            let following = self.entries.range((limited.target.clone(), None)..).map(|(_, entry)| entry);
            let mut related = following.take_while(|entry| entry.target == limited.target);
            if related.any(|entry| entry.ends(limited, now_ms)) {
                undone.push(Entry {
                    revoked: false,
                    at_ms: limited.at_ms.saturating_add(1),
                    ..limited.clone()
                });
            }
        }
        for entry in undone {
            self.entries.insert(entry.key(), entry);
        }
    }

    /// Records a decision. It overrides the previous one, even if that came from a clock that is ahead.
    fn decide(&mut self, mut entry: Entry, now_ms: u64) -> Entry {
        if let Some(previous) = self.entries.get(&entry.key()) {
            entry.at_ms = entry.at_ms.max(previous.at_ms.saturating_add(1));
        }
        self.merge(vec![entry.clone()], now_ms);
        entry
    }

    /// Takes the entries that win over those here, and drops what exceeds the limit.
    pub(super) fn merge(&mut self, entries: Vec<Entry>, now_ms: u64) -> Merged {
        let mut merged = Merged::default();
        for entry in entries.into_iter().filter(|entry| entry.target.is_valid()) {
            let winner = match self.entries.get(&entry.key()) {
                // One decision can arrive on several paths, each of which shares other documents.
                Some(own)
                    if own.rank() == entry.rank() && !entry.docs.iter().all(|it| own.docs.contains(it)) =>
                {
                    entry.widened_by(own)
                }
                Some(own) if own.rank() >= entry.rank() => continue,
                Some(own) if entry.undoes_by_wrong_clock(own, now_ms) => {
                    Entry { at_ms: entry.at_ms.saturating_add(1), ..own.clone() }
                }
                // This daemon keeps the documents that are no longer shared, so they stay protected.
                Some(own) if own.revoked && entry.revoked => entry.widened_by(own),
                _ => entry,
            };
            self.entries.insert(winner.key(), winner);
            merged.changed += 1;
        }
        self.spread_undos(now_ms);
        self.drop_old_withdrawals();
        if self.entries.len() > MAX_ENTRIES {
            let mut by_importance = Vec::from_iter(self.entries().cloned());
            by_importance.sort_by_key(|entry| Reverse(entry.importance(now_ms)));
            for entry in by_importance.iter().skip(MAX_ENTRIES) {
                self.entries.remove(&entry.key());
                merged.lost += usize::from(entry.is_in_force(now_ms));
            }
        }
        self.revoking.clear();
        for entry in self.entries.values().filter(|entry| entry.revoked) {
            self.revoking.entry(entry.target.clone()).or_default().push(entry.clone());
        }
        let json = serde_json::to_string(&Vec::from_iter(self.entries())).unwrap_or_default();
        self.digest = if self.entries.is_empty() { String::new() } else { fingerprint(&json) };
        merged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    fn entries(list: &List) -> Vec<Entry> {
        list.entries().cloned().collect()
    }

    #[test]
    fn a_limited_device_undoes_only_its_own_revocation_in_any_order() {
        let ada = Target::user("ada");
        let entry = |via: Option<&str>, revoked, at_ms| Entry {
            target: ada.clone(),
            revoked,
            at_ms,
            exp: None,
            via: via.map(str::to_owned),
            docs: vec!["menu/*".into()],
        };
        for other in [None, Some("home")] {
            let all = [entry(other, true, 1), entry(Some("shop"), true, 2), entry(Some("shop"), false, 3)];
            for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
                let mut list = List::default();
                list.merge(order.map(|at| all[at].clone()).to_vec(), NOW);
                assert!(list.is_revoked(&ada, NOW), "{order:?}");
                list.undo(&ada, NOW).unwrap();
                assert!(!list.is_revoked(&ada, NOW), "{order:?}");
            }
        }
    }

    fn about_ada(via: Option<&str>, revoked: bool, at_ms: u64, docs: &str) -> Entry {
        let entry = Entry::new(Target::user("ada"), revoked, at_ms, None);
        Entry { via: via.map(str::to_owned), docs: vec![docs.to_owned()], ..entry }
    }

    #[test]
    fn an_undo_ends_its_revocation_on_whichever_path_it_arrives() {
        for path in [None, Some("branch")] {
            let both = [about_ada(Some("home"), true, NOW, "*"), about_ada(path, false, NOW + 1, "*")];
            for order in [[0, 1], [1, 0]] {
                let mut list = List::default();
                for at in order {
                    list.merge(vec![both[at].clone()], NOW);
                }
                assert!(!list.is_revoked(&Target::user("ada"), NOW), "{path:?}, {order:?}");
            }
        }
    }

    #[test]
    fn revoking_again_keeps_the_documents_of_the_first_revocation_protected() {
        let first = about_ada(Some("home"), true, NOW, "photos/*");
        let mut list = List::default();
        list.merge(vec![first.clone(), about_ada(Some("home"), true, NOW + 5, "notes/*")], NOW);
        assert!(list.refuses(&first.target, &first.scope(), NOW));
    }

    #[test]
    fn an_undo_overrides_what_it_has_seen_whatever_the_clocks_say() {
        let ada = Target::user("ada");
        let (mut ahead, mut behind) = (List::default(), List::default());
        ahead.revoke(ada.clone(), None, NOW + 60_000).unwrap();
        assert_eq!(behind.undo(&ada, NOW), Err(Rejected::NotRevoked));
        behind.merge(entries(&ahead), NOW);
        behind.undo(&ada, NOW).unwrap();
        assert_eq!(behind.merge(entries(&ahead), NOW).changed, 0);
        ahead.merge(entries(&behind), NOW);
        assert!(!ahead.is_revoked(&ada, NOW));
        assert_eq!(ahead.digest(), behind.digest());
    }

    #[test]
    fn a_tie_revokes_in_either_order() {
        let entry = |revoked| Entry::new(Target::user("ada"), revoked, NOW, None);
        for order in [[true, false], [false, true]] {
            let mut list = List::default();
            list.merge(order.map(entry).into(), NOW);
            assert_eq!(entries(&list), [entry(true)]);
        }
    }

    #[test]
    fn a_revocation_lapses_after_its_token_and_is_dropped_only_for_room() {
        let (token, mut list) = (Target::token_id("1"), List::default());
        list.revoke(token.clone(), Some(NOW / 1_000 + 60), NOW).unwrap();
        assert!(list.is_revoked(&token, NOW + 60_000 + MAX_LEEWAY.as_secs() * 1_000));
        let later = NOW + 61_000 + KEEP_EXPIRED * 1_000;
        list.merge(Vec::new(), later);
        assert_eq!([later, NOW].map(|now| list.is_revoked(&token, now)), [false, true]);
        let undone = |n: usize| Entry {
            target: Target::user(&n.to_string()),
            revoked: false,
            at_ms: 0,
            exp: None,
            via: None,
            docs: Vec::new(),
        };
        assert_eq!(list.merge((0..MAX_ENTRIES).map(undone).collect(), later).lost, 0);
        assert!(!list.is_revoked(&token, NOW));
    }

    #[test]
    fn an_undo_under_a_wrong_clock_does_not_end_a_later_revocation() {
        let (ada, next_year) = (Target::user("ada"), NOW + 365 * 86_400_000);
        for revoked_at in [NOW - 1_000, next_year] {
            let (mut wrong, mut right) = (List::default(), List::default());
            wrong.revoke(ada.clone(), None, revoked_at).unwrap();
            wrong.undo(&ada, next_year).unwrap();
            right.revoke(ada.clone(), None, NOW).unwrap();
            right.merge(entries(&wrong), NOW);
            wrong.merge(entries(&right), next_year);
            assert!(right.is_revoked(&ada, NOW) && wrong.digest() == right.digest());
            // An undo that has seen the revocation still ends it.
            wrong.undo(&ada, next_year).unwrap();
            right.merge(entries(&wrong), NOW);
            assert!(!right.is_revoked(&ada, NOW));
        }
    }

    #[test]
    fn a_full_list_refuses_revocations_and_drops_undone_ones_first() {
        let entry = |n: usize| Entry {
            via: None,
            docs: Vec::new(),
            target: Target::user(&n.to_string()),
            revoked: n < MAX_IN_FORCE,
            at_ms: n as u64,
            exp: None,
        };
        let mut list = List::default();
        assert_eq!(list.merge((0..MAX_ENTRIES + 5).map(entry).collect(), NOW).lost, 0);
        assert_eq!(list.entries().count(), MAX_ENTRIES);
        assert!(list.is_revoked(&entry(0).target, NOW));
        assert_eq!(list.revoke(Target::user("ada"), None, NOW), Err(Rejected::Full));
    }
}
