//! The deletion of a prefix, which one daemon makes at some time while all write there. In half of the runs, it reuses it later.

use std::time::Duration;

use sync_daemon::Peer;

use super::ledger::Shared;

pub(crate) const PREFIX: &str = "old/";

#[derive(Debug, Default)]
pub(crate) struct Deletion {
    node: usize,
    delete_at: Duration,
    reuse_at: Option<Duration>,
    is_deleted: bool,
    /// The number of the last edit before the first attempt at the reuse.
    last_before_reuse: Option<u64>,
}

impl Deletion {
    pub(crate) fn plan(nodes: usize, within: Duration, rng: &mut fastrand::Rng) -> Self {
        let delete_at = within.mul_f64(rng.f64());
        let reuse_at = rng.bool().then(|| delete_at + (within - delete_at).mul_f64(rng.f64()));
        Deletion { node: rng.usize(..nodes), delete_at, reuse_at, ..Deletion::default() }
    }

    /// The daemon that deletes the prefix.
    pub(crate) fn node(&self) -> usize {
        self.node
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.is_deleted
    }

    pub(crate) fn is_before_reuse(&self, key: u64) -> bool {
        self.last_before_reuse.is_none_or(|last| key <= last)
    }
}

/// Deletes or reuses the prefix if this daemon is to do so by now. After a failure or a crash, the next call tries again.
pub(crate) async fn advance(i: usize, peer: &Peer, ledger: &Shared) {
    let now = turmoil::sim_elapsed().unwrap_or_default();
    let Deletion { node, delete_at, reuse_at, is_deleted, .. } = ledger.borrow().deletion;
    if node != i || now < delete_at {
        return;
    }
    let step = if !is_deleted {
        let result = peer.delete_prefix(PREFIX).await;
        ledger.borrow_mut().deletion.is_deleted = result.is_ok();
        format!("deletes {PREFIX}: {result:?}")
    } else if reuse_at.is_some_and(|at| at <= now) {
        let last = ledger.borrow().next;
        ledger.borrow_mut().deletion.last_before_reuse.get_or_insert(last);
        let result = peer.reuse_prefix(PREFIX).await;
        if result.is_ok() {
            ledger.borrow_mut().deletion.reuse_at = None;
        }
        format!("reuses {PREFIX}: {result:?}")
    } else {
        return;
    };
    ledger.borrow_mut().story.push(format!("{:7.2} s  n{i} {step}", now.as_secs_f64()));
}
