//! Gives a stopped store a new id, so that a copied data directory counts as a disk of its own.

use std::path::Path;
use std::sync::Arc;

use redb::Database;

use super::checkpoint::Checkpointer;
use super::files::{self, Directory, Options};
use super::tables::panic_guard::close;
use super::tables::{self, ID, LOG, META, NEXT, TURN};
use super::wal::{Generations, LOG_BYTES};
use super::{Error, StoreState, guarded};
use crate::error::StartError;
use crate::platform;

/// Gives the store in a directory a new id, and keeps its documents. Returns the old id and the new one. Blocks.
///
/// The rights of bounded counters stay with the old id.
///
/// # Errors
/// [`StartError::InUse`] if a peer is running on it, and [`StartError::Store`] if the directory has no store or it
/// cannot be written.
pub fn renew_store_id(dir: &Path) -> Result<(u64, u64), StartError> {
    files::check_exists(dir)?;
    renew(dir, Some(dir)).map_err(|error| files::start_error(dir, &error))
}

pub(super) fn renew(files: &(impl Directory + ?Sized), path: Option<&Path>) -> Result<(u64, u64), Error> {
    let new = platform::new_number();
    let old = with_empty_log(files, path, |db| {
        let (old, tx) = (tables::id(db)?, tables::begin(db)?);
        // The log's headers still have the old id. That is no damage in a store whose log was never used.
        let Generations { older, next, turn } = Generations::unused();
        for (key, value) in [(ID, new), (LOG, older), (NEXT, next), (TURN, turn)] {
            META.write(&tx)?.insert(key, value)?;
        }
        tx.commit()?;
        Ok(old)
    })?;
    // Opening the store writes the new headers.
    with_empty_log(files, path, |_| Ok((old, new)))
}

/// Opens a store, moves its log into the tables, runs `work` on them, and closes it.
fn with_empty_log<R>(
    dir: &(impl Directory + ?Sized),
    path: Option<&Path>,
    work: impl FnOnce(&Database) -> Result<R, Error>,
) -> Result<R, Error> {
    let state = Arc::new(StoreState::new(path.map(Path::to_owned), Default::default()));
    let (db, halves) = files::open(dir, Options::default(), &state)?;
    let started = Checkpointer::open(db, halves, LOG_BYTES, Arc::clone(&state))?;
    files::started(dir);
    let result = state.health().check().and_then(|()| guarded(|| work(&started.checkpointer.db)));
    close(started);
    state.health().check().and(result)
}
