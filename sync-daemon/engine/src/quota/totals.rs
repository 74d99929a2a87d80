//! [`Totals`]: what a whole fleet has stored for each account, as far as one member knows. It does no I/O.
//!
//! The database counts. Until it has counted this member's latest writes, they are added here. Another member's count may
//! include them already, so they raise an estimate, and are never added to a count that arrives after them.

use crdt::internal::sorted::SortedMap;
use sync_daemon_store::storage::accounts::{Account, Amount};

/// For how many recounts an account stays due after content was erased, so that one of them follows the compaction.
const RECOUNTS_AFTER_ERASING: u8 = 10;

/// An account that this member has written to lately.
#[derive(Default, Debug)]
struct Recent {
    /// The total after the last write.
    expected: Amount,
    /// What was added since the last recount ended; `None` if nothing was written.
    latest: Option<Amount>,
    /// What was added before that. The last recount may have begun too early to include it.
    earlier: Amount,
    /// For how many more recounts it stays due even without writes.
    recounts_left: u8,
}

/// What a whole fleet has stored for each account, as far as this member knows.
#[derive(Default, Debug)]
pub struct Totals {
    counted: SortedMap<Account, Amount>,
    recent: SortedMap<Account, Recent>,
}

impl Totals {
    pub(super) fn get(&self, account: &Account) -> Amount {
        let counted = self.counted.get(account).copied().unwrap_or_default();
        let Some(recent) = self.recent.get(account) else { return counted };
        let most = counted.plus(recent.earlier).plus(recent.latest.unwrap_or_default());
        recent.expected.combine(counted, u64::max).combine(most, u64::min)
    }

    /// Records a write, which may add nothing, and makes the account [due](Self::due).
    pub(super) fn add(&mut self, account: Account, amount: Amount) {
        let expected = self.get(&account).plus(amount);
        let recent = self.recent.entry(account).or_default();
        (recent.expected, recent.latest) = (expected, Some(recent.latest.unwrap_or_default().plus(amount)));
    }

    /// Records that the database drops this many bytes, and makes the account [due](Self::due). The total stays at least
    /// what was counted.
    pub(super) fn free(&mut self, account: Account, bytes: u64) {
        let mut expected = self.get(&account);
        expected.bytes = expected.bytes.saturating_sub(bytes);
        let recent = self.recent.entry(account).or_default();
        (recent.expected, recent.recounts_left) = (expected, RECOUNTS_AFTER_ERASING);
    }

    /// The accounts that this member has to recount.
    pub fn due(&self) -> Vec<Account> {
        self.recent.keys().cloned().collect()
    }

    /// Replaces the counted amounts of these accounts. Other accounts keep theirs.
    pub fn set_counted(&mut self, totals: Vec<(Account, Amount)>) {
        self.counted.extend(totals);
    }

    /// Records that the due accounts were recounted, and that the results have been [set](Self::set_counted).
    pub fn finish_recount(&mut self) {
        self.recent.retain(|_, recent| {
            let latest = recent.latest.take();
            recent.earlier = latest.unwrap_or_default();
            recent.recounts_left = recent.recounts_left.saturating_sub(1);
            latest.is_some() || recent.recounts_left > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_counts_once_before_and_after_the_database_has_counted_it() {
        let (mut totals, ada) = (Totals::default(), Account::Subject("ada".into()));
        let bytes = |bytes| Amount { documents: 0, bytes };
        totals.set_counted(vec![(ada.clone(), bytes(100))]);
        totals.add(ada.clone(), bytes(10));
        // The counts are from before the write, from after it, and from after a compaction.
        for (counted, expected) in [(100, 110), (110, 110), (150, 150), (20, 30)] {
            totals.set_counted(vec![(ada.clone(), bytes(counted))]);
            assert_eq!(totals.get(&ada), bytes(expected));
        }
        totals.finish_recount();
        assert_eq!(totals.due(), std::slice::from_ref(&ada));
        totals.finish_recount();
        assert_eq!((totals.get(&ada), totals.due()), (bytes(20), Vec::new()));
    }
}
