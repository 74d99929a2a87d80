//! [`Database`]: the tables of a fleet in PostgreSQL.
//!
//! Every operation is one statement with no session state. So it works through a transaction pooler, and a daemon that
//! is paused never holds a lock.

mod commit;
mod documents;
mod encoding;
mod export;
mod feed;
#[cfg(feature = "cli")]
mod import;
mod pool;
mod records;
mod schema;
mod url;
mod usage;

use std::path::Path;

pub(super) use commit::{Batch, Entry, Outcome};
pub(super) use documents::{Built, Rows};
pub(super) use encoding::{decode_deltas, decode_version, encode_deltas, encode_version};
#[cfg(feature = "cli")]
pub(crate) use import::Importer;
use pool::Pool;
pub(super) use pool::QueryError;
pub use url::StoreUrl;

#[derive(Debug)]
pub(super) struct Database {
    pool: Pool,
    /// The permanent number of the store.
    id: u64,
    /// Identifies the history to which the positions in the change feed belong.
    timeline: u64,
}

impl Database {
    /// Connects, and creates or migrates the tables. `authority` has certificates to trust.
    pub(super) async fn open(url: &StoreUrl, authority: Option<&Path>) -> Result<Self, QueryError> {
        let pool = Pool::new(url, authority)?;
        let (id, timeline) = schema::prepare(&pool).await?;
        Ok(Database { pool, id, timeline })
    }

    pub(super) fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn timeline(&self) -> u64 {
        self.timeline
    }

    pub(super) fn close(&self) {
        self.pool.close();
    }
}
