//! [`Importer`]: fills an empty database with the content of a backup.
//!
//! Each batch is a transaction of its own, because a long one would hold up the change feeds of all databases on the
//! server. Until the last one, `sync_store.restoring` keeps daemons out. `restore.sql` has the statements.

use std::path::Path;
use std::sync::Arc;

use crdt::internal::sorted::SortedMap;
use crdt::sync::Kind;
use sync_daemon_store::lanes::lane;
use sync_daemon_store::platform;
use sync_daemon_store::storage::snapshot::Snapshot;
use sync_daemon_store::storage::{SideWrite, Space};
use tokio_postgres::types::Type;

use super::{Entry, Pool, QueryError, StoreUrl, encode_deltas, encode_version, schema};

/// A batch ends once it has this many documents or bytes. The change feed has room for 65,535 documents.
const BATCH_DOCUMENTS: usize = 4096;
const BATCH_BYTES: usize = 4 << 20;

/// A database that is reserved for one attempt to restore.
pub struct Importer {
    pool: Pool,
    attempt: i64,
    /// The batch that has not been written yet.
    entries: Vec<Entry>,
    records: SortedMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

/// Why the database has not taken a backup.
#[derive(Debug)]
pub struct ImportError(pub String);

impl From<QueryError> for ImportError {
    fn from(error: QueryError) -> Self {
        ImportError(error.to_string())
    }
}

impl Importer {
    /// Creates the tables if necessary, and deletes what an unfinished restore has left.
    pub async fn begin(url: &StoreUrl, authority: Option<&Path>) -> Result<Self, ImportError> {
        let (pool, attempt) = (Pool::new(url, authority)?, platform::new_number().cast_signed());
        schema::migrate(&pool).await?;
        pool.query("SELECT sync_restore_begin($1)", &[(&attempt, Type::INT8)]).await?;
        Ok(Importer { pool, attempt, entries: Vec::new(), records: SortedMap::new(), bytes: 0 })
    }

    /// Adds a document that the database does not have yet.
    pub async fn add(&mut self, snapshot: Snapshot) -> Result<(), ImportError> {
        self.bytes += snapshot.size();
        let Snapshot { doc, kind, delta, .. } = snapshot;
        let version = delta.spans.iter().map(|span| (span.replica, span.to)).collect();
        let deltas = if kind == Kind::DELETED { Vec::new() } else { encode_deltas(&[Arc::new(delta)]) };
        self.entries.push(Entry {
            doc,
            kind,
            version,
            deltas,
            writers: Default::default(),
            guard: None,
            after: Default::default(),
        });
        self.write_if_full().await
    }

    /// Adds each `Put` to the batch, which is written once it is full. Other writes are ignored.
    pub async fn add_side_records(&mut self, writes: Vec<SideWrite>) -> Result<(), ImportError> {
        for write in writes {
            if let SideWrite::Put(space, key, value) = write {
                self.bytes += key.len() + value.len();
                self.records.insert(space.key(&key), value);
            }
        }
        self.write_if_full().await
    }

    /// A record that the database had before the restore.
    pub async fn side_record(&self, space: Space, key: &[u8]) -> Result<Option<Vec<u8>>, ImportError> {
        let statement = "SELECT (SELECT value FROM sync_records WHERE key = $1)";
        Ok(self
            .pool
            .query_one(statement, &[(&space.key(key), Type::BYTEA)])
            .await?
            .try_get(0)
            .map_err(QueryError::from)?)
    }

    /// Makes the restore durable, and lets daemons in. Their fencing numbers will be above `fence_floor`.
    pub async fn finish(&mut self, fence_floor: u64) -> Result<(), ImportError> {
        self.write_batch().await?;
        // Without statistics the first queries may be slow, but they work.
        let _ = self.pool.script("ANALYZE sync_names, sync_documents, sync_deltas, sync_records").await;
        self.end(Some(fence_floor.cast_signed())).await
    }

    /// Empties the database again. If that fails, it stays reserved until the next attempt.
    pub async fn abandon(self) {
        let _ = self.end(None).await;
    }

    async fn end(&self, fence_floor: Option<i64>) -> Result<(), ImportError> {
        let parameters = [(&self.attempt as _, Type::INT8), (&fence_floor as _, Type::INT8)];
        self.pool.query("SELECT sync_restore_end($1, $2)", &parameters).await?;
        Ok(())
    }

    async fn write_if_full(&mut self) -> Result<(), ImportError> {
        if self.entries.len() < BATCH_DOCUMENTS && self.bytes < BATCH_BYTES {
            return Ok(());
        }
        self.write_batch().await
    }

    async fn write_batch(&mut self) -> Result<(), ImportError> {
        let (entries, records) = (std::mem::take(&mut self.entries), std::mem::take(&mut self.records));
        self.bytes = 0;
        let names = Vec::from_iter(entries.iter().map(|entry| entry.doc.as_str()));
        let lanes = Vec::from_iter(entries.iter().map(|entry| i16::from(lane(&entry.doc))));
        let kinds = Vec::from_iter(entries.iter().map(|entry| i16::from(entry.kind.0)));
        let versions = Vec::from_iter(entries.iter().map(|entry| encode_version(&entry.version)));
        let bodies = Vec::from_iter(entries.iter().map(|entry| &entry.deltas));
        let (keys, values) = (Vec::from_iter(records.keys()), Vec::from_iter(records.values()));
        let parameters = [
            (&self.attempt as _, Type::INT8),
            (&names as _, Type::TEXT_ARRAY),
            (&lanes as _, Type::INT2_ARRAY),
            (&kinds as _, Type::INT2_ARRAY),
            (&versions as _, Type::BYTEA_ARRAY),
            (&bodies as _, Type::BYTEA_ARRAY),
            (&keys as _, Type::BYTEA_ARRAY),
            (&values as _, Type::BYTEA_ARRAY),
        ];
        self.pool.query("SELECT sync_restore_add($1, $2, $3, $4, $5, $6, $7, $8)", &parameters).await?;
        Ok(())
    }
}
