//! Reads side records, and compares and sets them. Other writes go with a [`Batch`](super::Batch).

use crdt::sync::DocId;
use sync_daemon_store::storage::{SideRecord, SideScan, SideWrite, Space, Swap};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::documents::number;
use super::{Database, QueryError};

/// The SQLSTATE for a lease whose fencing number is not above the floor.
const BELOW_FLOOR: &str = "SY004";

impl Database {
    /// The value of a record, and the time on the database's clock.
    pub(crate) async fn record(
        &self,
        space: Space,
        key: &[u8],
    ) -> Result<(Option<Vec<u8>>, u64), QueryError> {
        // `xmin` has the lower half of the id of the transaction that has written the row.
        let statement = "
            SELECT r.value, sync_now(), s.next_position - (((s.next_xid - r.xmin::text::bigint) & 4294967295) << 16)
            FROM (SELECT next::text::bigint, sync_position(next) FROM pg_snapshot_xmax(pg_current_snapshot()) next)
                s (next_xid, next_position)
            LEFT JOIN sync_records r ON r.key = $1";
        let (epoch, row) = self.query_one(statement, &[(&space.key(key), Type::BYTEA)]).await?;
        // Daemons confirm nothing to their clients on the strength of their own leases and reports.
        if !matches!(space, Space::Roles | Space::Quotas) {
            self.await_standbys(&epoch, number(&row, 2).unwrap_or_default()).await?;
        }
        Ok((row.try_get(0)?, number(&row, 1)?))
    }

    pub(crate) async fn records(&self, scan: SideScan) -> Result<Vec<SideRecord>, QueryError> {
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
        self.query(statement, &parameters).await?.1.iter().map(record).collect()
    }

    pub(crate) async fn remove_unchanged(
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

    pub(crate) async fn swap(&self, Swap { space, key, old, new }: Swap) -> Result<bool, QueryError> {
        let key = space.key(&key);
        let parameters = [(&key as _, Type::BYTEA), (&old as _, Type::BYTEA), (&new as _, Type::BYTEA)];
        let (epoch, row) =
            match self.query_one("SELECT sync_swap($1, $2, $3), sync_horizon()", &parameters).await {
                Err(error) if error.code() == Some(BELOW_FLOOR) => return Ok(false),
                answer => answer?,
            };
        let is_swapped = row.try_get(0)?;
        if is_swapped {
            epoch.mark_replicated(number(&row, 1)?);
            if space == Space::Leases {
                self.history.confirm_lease(key, &new);
            }
        }
        Ok(is_swapped)
    }

    /// See [`Services::side_write_if`](sync_daemon_store::storage::services::Services::side_write_if).
    pub(crate) async fn write_if(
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
        let (_, row) = self.query_one("SELECT sync_write_if($1, $2, $3, $4, $5, $6)", &parameters).await?;
        Ok(row.try_get(0)?)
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
