//! [`Database`]: the tables of a fleet in PostgreSQL.
//!
//! Every operation is one statement with no session state. So it works through a transaction pooler, and a daemon that
//! is paused never holds a lock.

mod commit;
mod damage;
mod documents;
mod encoding;
mod epoch;
mod export;
mod feed;
mod import;
mod mend;
mod pool;
mod records;
mod schema;
mod standbys;
mod url;
mod usage;

use std::path::Path;
use std::sync::atomic::AtomicBool;

pub(super) use commit::{Batch, Entry, Outcome};
pub(super) use documents::{Built, Rows};
pub(super) use encoding::{decode_deltas, decode_version, encode_deltas, encode_version};
pub(super) use epoch::Epoch;
use epoch::History;
pub use import::{ImportError, Importer};
use pool::Pool;
pub(super) use pool::QueryError;
pub use url::StoreUrl;

#[derive(Debug)]
pub(super) struct Database {
    pool: Pool,
    history: History,
    findings: damage::Findings,
    /// Whether commits waited for synchronous standbys at the last poll.
    has_standbys: AtomicBool,
}

impl Database {
    /// Connects, and creates or migrates the tables. `authority` has certificates to trust. `writer` is this daemon's id.
    pub(super) async fn open(
        url: &StoreUrl,
        authority: Option<&Path>,
        writer: u64,
    ) -> Result<Self, QueryError> {
        let pool = Pool::new(url, authority)?;
        let history = History::open(&pool, writer).await?;
        Ok(Database {
            pool,
            history,
            findings: damage::Findings::default(),
            has_standbys: AtomicBool::new(true),
        })
    }

    /// The permanent number of the store.
    pub(super) fn id(&self) -> u64 {
        self.history.store()
    }

    pub(super) fn close(&self) {
        self.pool.close();
    }
}
