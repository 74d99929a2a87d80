//! Reads side records, and compares and sets them. Other writes go with a [`Batch`](super::Batch).

use crdt::sync::DocId;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::documents::number;
use super::{Database, QueryError};
use crate::storage::{SideScan, Swap};
use crate::store::{SideRecord, SideWrite, Space};

impl Database {
    /// The value of a record, and the time on the database's clock.
    pub(in crate::fleet) async fn record(
        &self,
        space: Space,
        key: &[u8],
    ) -> Result<(Option<Vec<u8>>, u64), QueryError> {
        let statement = "SELECT (SELECT value FROM sync_records WHERE key = $1), sync_now()";
        let row = self.pool.query_one(statement, &[(&space.key(key), Type::BYTEA)]).await?;
        Ok((row.try_get(0)?, number(&row, 1)?))
    }

    pub(in crate::fleet) async fn records(&self, scan: SideScan) -> Result<Vec<SideRecord>, QueryError> {
        let statement = "
            SELECT substr(key, 2), CASE WHEN $5 THEN value ELSE '' END FROM sync_records
            WHERE key >= $1 AND key < $2 AND key > $3 ORDER BY key LIMIT $4";
        let prefix = scan.space.key(&scan.prefix);
        let (end, limit) = (after_prefix(prefix.clone()), i64::try_from(scan.limit).unwrap_or(i64::MAX));
        let after = scan.after.map(|after| scan.space.key(&after)).unwrap_or_default();
        let parameters = [
            (&prefix as _, Type::BYTEA),
            (&end as _, Type::BYTEA),
            (&after as _, Type::BYTEA),
            (&limit as _, Type::INT8),
            (&scan.with_values as _, Type::BOOL),
        ];
        let record = |row: &Row| Ok((row.try_get(0)?, row.try_get(1)?));
        self.pool.query(statement, &parameters).await?.iter().map(record).collect()
    }

    pub(in crate::fleet) async fn remove_unchanged(
        &self,
        space: Space,
        records: Vec<SideRecord>,
    ) -> Result<(), QueryError> {
        let statement = "
            DELETE FROM sync_records WHERE key IN (
                SELECT s.key FROM sync_records s JOIN unnest($1, $2) r (key, value) USING (key, value)
                FOR UPDATE OF s SKIP LOCKED)";
        let (keys, values): (Vec<_>, Vec<_>) =
            records.into_iter().map(|(key, value)| (space.key(&key), value)).unzip();
        let parameters = [(&keys as _, Type::BYTEA_ARRAY), (&values as _, Type::BYTEA_ARRAY)];
        self.pool.query(statement, &parameters).await.map(drop)
    }

    pub(in crate::fleet) async fn swap(
        &self,
        Swap { space, key, old, new }: Swap,
    ) -> Result<bool, QueryError> {
        let key = space.key(&key);
        let parameters = [(&key as _, Type::BYTEA), (&old as _, Type::BYTEA), (&new as _, Type::BYTEA)];
        Ok(self.pool.query_one("SELECT sync_swap($1, $2, $3)", &parameters).await?.try_get(0)?)
    }

    /// See [`Services::side_write_if`](crate::storage::services::Services::side_write_if).
    pub(in crate::fleet) async fn write_if(
        &self,
        Swap { space, key, old, new }: Swap,
        doc: Option<DocId>,
        writes: Vec<SideWrite>,
    ) -> Result<bool, QueryError> {
        let split = |write| match write {
            SideWrite::Put(space, key, value) => (space.key(&key), Some(value)),
            SideWrite::Delete(space, key) => (space.key(&key), None),
        };
        let (keys, values): (Vec<_>, Vec<_>) = writes.into_iter().map(split).unzip();
        let (key, doc) = (space.key(&key), doc.as_ref().map(DocId::as_str));
        let parameters = [
            (&key as _, Type::BYTEA),
            (&old as _, Type::BYTEA),
            (&new as _, Type::BYTEA),
            (&doc as _, Type::TEXT),
            (&keys as _, Type::BYTEA_ARRAY),
            (&values as _, Type::BYTEA_ARRAY),
        ];
        Ok(self
            .pool
            .query_one("SELECT sync_write_if($1, $2, $3, $4, $5, $6)", &parameters)
            .await?
            .try_get(0)?)
    }
}

/// The first key after all that start with `prefix`, whose first byte is that of a space and so not 255.
fn after_prefix(mut prefix: Vec<u8>) -> Vec<u8> {
    while prefix.pop_if(|byte| *byte == u8::MAX).is_some() {}
    if let Some(last) = prefix.last_mut() {
        *last += 1;
    }
    prefix
}
