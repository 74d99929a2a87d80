//! Restoring a backup into a PostgreSQL database.

use std::io::Read;
use std::path::Path;

use sync_daemon_fleet::{Importer, StoreUrl};
use sync_daemon_store::lease::floor;
use sync_daemon_store::storage::Space;

use super::{Content, Contents, Incomplete, RestoreError, Summary, read};
use crate::auth::revocations;

impl From<sync_daemon_fleet::ImportError> for RestoreError {
    fn from(error: sync_daemon_fleet::ImportError) -> Self {
        RestoreError::Database(error.0)
    }
}

/// Like [`restore`](super::restore), into a PostgreSQL database that has no documents. `authority` has certificates to trust. This
/// blocks, so an async task must not call it.
///
/// No daemon starts on the database until all of the backup is there. If the process is killed before that, the next
/// restore deletes what this one has written.
///
/// # Errors
/// See [`RestoreError`].
pub fn restore_to_database(
    input: impl Read,
    url: &StoreUrl,
    authority: Option<&Path>,
    incomplete: Incomplete,
    progress: impl FnMut(&Summary),
) -> Result<Summary, RestoreError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| RestoreError::Database(error.to_string()))?;
    let mut database = runtime.block_on(Importer::begin(url, authority))?;
    let fill = || {
        let add = |content| match content {
            Content::Document(snapshot) => {
                runtime.block_on(database.add(snapshot)).map_err(RestoreError::from)
            }
            Content::Side(writes) => {
                runtime.block_on(database.add_side_records(writes)).map_err(RestoreError::from)
            }
        };
        let Contents { summary, revoked, highest_fence } = read(input, progress, add)?.accept(incomplete)?;
        let stored = runtime.block_on(database.side_record(Space::Auth, revocations::shared::LIST))?;
        let merged = revocations::shared::records(&revoked, stored.as_deref()).map_err(|error| {
            RestoreError::Database(format!("its list of revocations cannot be read: {error}"))
        })?;
        runtime.block_on(database.add_side_records(merged))?;
        runtime.block_on(database.finish(floor::after_restore(highest_fence)))?;
        Ok(summary)
    };
    fill().inspect_err(|_| runtime.block_on(database.abandon()))
}
