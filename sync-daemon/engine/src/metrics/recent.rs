//! [`Recent`]: the names of what was refused in the last minutes, for the status.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use tokio::time::Instant;

/// How long a name stays listed after its last refusal.
const LISTED_FOR: Duration = Duration::from_mins(10);
/// How many names are listed.
const MAX_LISTED: usize = 100;

#[derive(Debug, Default)]
pub(crate) struct Recent(Mutex<SortedMap<String, Instant>>);

impl Recent {
    fn recent(&self) -> MutexGuard<'_, SortedMap<String, Instant>> {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, at| at.elapsed() < LISTED_FOR);
        recent
    }

    pub(crate) fn record(&self, name: &impl ToString) {
        let name = name.to_string();
        let mut recent = self.recent();
        if recent.len() < MAX_LISTED || recent.contains_key(&name) {
            recent.insert(name, Instant::now());
        }
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.recent().keys().cloned().collect()
    }
}
