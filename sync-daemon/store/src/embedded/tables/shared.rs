//! [`SharedDatabase`]: the open database, which [reclaiming space](crate::embedded::reclaim) replaces by a copy
//! while other threads read it.

use std::ops::Deref;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use redb::{Database, ReadTransaction, ReadableDatabase};

use super::panic_guard::abandon;
use crate::embedded::Error;

/// The current database of a store.
#[derive(Debug)]
pub(in crate::embedded) struct SharedDatabase(RwLock<Handle>);

impl SharedDatabase {
    pub(in crate::embedded) fn new(db: Arc<Database>) -> Self {
        SharedDatabase(RwLock::new(Handle::new(db)))
    }

    /// The database as of now. Keep the handle only briefly, as it keeps the space of a replaced file in use.
    pub(in crate::embedded) fn get(&self) -> Handle {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(in crate::embedded) fn begin_read(&self) -> Result<Reading, Error> {
        let db = self.get();
        Ok(Reading { tx: db.begin_read()?, _db: db })
    }

    /// Puts a database with the same content in the place of the current one, which is closed with its last handle.
    pub(in crate::embedded) fn replace(&self, db: Database) {
        let new = Handle::new(Arc::new(db));
        let old = std::mem::replace(&mut *self.0.write().unwrap_or_else(PoisonError::into_inner), new);
        old.0.replaced.get_or_init(|| Replaced(Some(Arc::clone(&old.0.db))));
    }
}

/// Keeps a database open.
#[derive(Clone, Debug)]
pub(in crate::embedded) struct Handle(Arc<Open>);

#[derive(Debug)]
struct Open {
    db: Arc<Database>,
    /// Dropped after `db`, and so the last owner.
    replaced: OnceLock<Replaced>,
}

/// Closes a database without the commit that redb would write, since its file has no name any more.
#[derive(Debug)]
struct Replaced(Option<Arc<Database>>);

impl Drop for Replaced {
    fn drop(&mut self) {
        abandon(self.0.take());
    }
}

impl Handle {
    fn new(db: Arc<Database>) -> Self {
        Handle(Arc::new(Open { db, replaced: OnceLock::new() }))
    }
}

impl Deref for Handle {
    type Target = Database;

    fn deref(&self) -> &Database {
        &self.0.db
    }
}

/// A read transaction that keeps its database open. It must outlive the tables that are opened in it.
#[derive(Debug)]
pub(in crate::embedded) struct Reading {
    tx: ReadTransaction,
    _db: Handle,
}

impl Deref for Reading {
    type Target = ReadTransaction;

    fn deref(&self) -> &ReadTransaction {
        &self.tx
    }
}
