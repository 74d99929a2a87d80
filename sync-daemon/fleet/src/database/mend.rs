//! Rebuilds rows of `sync_documents` that are missing or damaged.

use sync_daemon_store::lanes::lane;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::documents::name;
use super::{Database, QueryError};

impl Database {
    /// Mends the documents of those rows whose last column says that they are damaged. Returns whether there were any.
    pub(super) async fn mend(&self, rows: &[Row]) -> Result<bool, QueryError> {
        let mut has_mended = false;
        for row in rows {
            if row.try_get::<_, Option<bool>>(row.len() - 1)? == Some(true) {
                let doc = name(row)?;
                tracing::error!(%doc, "a row of sync_documents is missing or damaged; it is rebuilt from the document's deltas");
                let (name, lane) = (doc.as_str(), i16::from(lane(&doc)));
                self.query("SELECT true FROM sync_mend($1, $2)", &[(&name, Type::TEXT), (&lane, Type::INT2)])
                    .await?;
                has_mended = true;
            }
        }
        Ok(has_mended)
    }

    /// Mends the missing rows among the first `count` documents after a name, so that a scan finds them.
    pub(super) async fn mend_missing(&self, after: &str, count: i64) -> Result<(), QueryError> {
        // The recursion skips from one name in `sync_deltas` to the next.
        let statement = r#"
            WITH RECURSIVE with_deltas (name, n) AS (
                SELECT $1 COLLATE "C", 0
                UNION ALL SELECT (SELECT x.name FROM sync_deltas x WHERE x.name > w.name ORDER BY x.name LIMIT 1), n + 1
                FROM with_deltas w WHERE w.name IS NOT NULL AND n < $2
            )
            SELECT n.name, true FROM (
                (SELECT name FROM sync_names WHERE name > $1 ORDER BY name LIMIT $2)
                UNION SELECT name FROM with_deltas WHERE name > $1
            ) n
            WHERE (SELECT seq FROM sync_documents d WHERE d.name = n.name ORDER BY seq DESC LIMIT 1) IS NULL"#;
        let (_, rows) = self.query(statement, &[(&after, Type::TEXT), (&count, Type::INT8)]).await?;
        self.mend(&rows).await.map(drop)
    }
}
