//! Rebuilds rows of `sync_documents` that are missing or damaged.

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
                self.query("SELECT true FROM sync_mend($1)", &[(&doc.as_str(), Type::TEXT)]).await?;
                has_mended = true;
            }
        }
        Ok(has_mended)
    }

    /// Mends the missing rows among the first `count` documents after a name, so that a scan finds them.
    pub(super) async fn mend_missing(&self, after: &str, count: i64) -> Result<(), QueryError> {
        let statement = "
            SELECT n.name, true FROM (SELECT name FROM sync_names WHERE name > $1 ORDER BY name LIMIT $2) n
            WHERE (SELECT seq FROM sync_documents d WHERE d.name = n.name ORDER BY seq DESC LIMIT 1) IS NULL";
        let (_, rows) = self.query(statement, &[(&after, Type::TEXT), (&count, Type::INT8)]).await?;
        self.mend(&rows).await.map(drop)
    }
}
