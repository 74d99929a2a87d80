//! [`Search`]: links for documents that a member does not carry. Its usual neighbours may not carry them either.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::DocId;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{sleep, timeout};

use super::Driver;

/// How long the links may take, and how often that is checked.
const LINK_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Keeps links to members that carry certain documents, until it is dropped.
pub struct Search {
    driver: Arc<Driver>,
    _turn: OwnedMutexGuard<()>,
}

impl Search {
    /// Waits for the end of any other search.
    pub(crate) async fn begin(driver: Arc<Driver>) -> Self {
        let turn = Arc::clone(&driver.search_turn).lock_owned().await;
        Search { driver, _turn: turn }
    }

    /// Replaces the documents, and returns once each has a link to a member that carries it, or no member is left to try.
    pub async fn link_to_carriers(&self, docs: &[DocId]) {
        self.driver.change(|mesh| mesh.set_sought(docs.iter().map(|doc| doc.as_str().to_owned()).collect()));
        let linking = async {
            // A dial that fails is followed by the next one only after a poll.
            self.driver.poll();
            while self.is_dialing() {
                sleep(LOOK_EVERY).await;
                self.driver.poll();
            }
        };
        let _ = timeout(LINK_WITHIN, linking).await; // the caller finds out which links there are
    }

    /// A seed that was resting is dialed again if no neighbour can stand in for it.
    fn is_dialing(&self) -> bool {
        let neighbours = self.driver.peers.0.lanes.neighbours().all();
        let is_linked = |url: &str| neighbours.iter().any(|neighbour| neighbour.url() == Some(url));
        let seeds = self.driver.peers.statuses();
        self.driver.mesh().is_dialing()
            || seeds.iter().any(|seed| seed.error.is_none() && !is_linked(&seed.url))
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.driver.change(|mesh| mesh.set_sought(Vec::new()));
    }
}
