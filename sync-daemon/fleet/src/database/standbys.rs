//! Keeps reads from confirming what the synchronous standbys lack.
//!
//! A transaction whose wait for them was cancelled is visible all the same, and a failover can take it back. Its sender
//! gets an error, but another daemon would read it as stored. So a read that returns something newer than this daemon's
//! last write ends with a write of its own, which waits for the standbys.

use std::sync::atomic::Ordering;

use super::documents::number;
use super::epoch::only;
use super::{Database, Epoch, QueryError};

/// Whether commits wait for standbys.
pub(super) const HAS_STANDBYS: &str = "current_setting('synchronous_standby_names') <> ''";

impl Database {
    /// Returns once the synchronous standbys have a visible change at this position of the feed.
    pub(crate) async fn await_standbys(&self, epoch: &Epoch, position: u64) -> Result<(), QueryError> {
        if position == 0 || epoch.is_replicated(position) || !self.has_standbys.load(Ordering::Relaxed) {
            return Ok(());
        }
        let row = only(self.query_in(epoch, "SELECT sync_horizon() FROM sync_await_standbys()", &[]).await?)?;
        epoch.mark_replicated(number(&row, 0)?);
        Ok(())
    }
}
