//! [`Health`]: whether the database answers queries and takes commits.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// What is watched. A database can answer queries while its commits hang, for example without its synchronous standby.
#[derive(Clone, Copy)]
pub(super) enum Check {
    Queries = 0,
    Commits = 1,
}

#[derive(Debug, Default)]
pub(super) struct Health(Mutex<[Option<String>; 2]>);

impl Health {
    pub(super) fn outage(&self) -> Option<String> {
        self.faults().iter().flatten().next().cloned()
    }

    pub(super) fn fail(&self, check: Check, reason: String) {
        let mut faults = self.faults();
        if faults.iter().all(Option::is_none) {
            tracing::error!(reason, "the database is unavailable; writes are pending until it is back");
        }
        faults[check as usize] = Some(reason);
    }

    /// Returns whether the check had failed before.
    pub(super) fn pass(&self, check: Check) -> bool {
        let mut faults = self.faults();
        let had_failed = faults[check as usize].take().is_some();
        if had_failed && faults.iter().all(Option::is_none) {
            tracing::info!("the database is back");
        }
        had_failed
    }

    fn faults(&self) -> MutexGuard<'_, [Option<String>; 2]> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
