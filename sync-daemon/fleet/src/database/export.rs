//! Reads all documents for a backup, a page at a time.

use sync_daemon_store::storage::shared::Exported;
use sync_daemon_store::storage::snapshot::Snapshot;
use tokio_postgres::types::Type;

use super::documents::{HEAD, all_rows, number};
use super::{Built, Database, QueryError, Rows};

/// A page has at most this many documents, and ends with the one that takes it past this size.
const PAGE_DOCUMENTS: i64 = 512;
const PAGE_BYTES: i64 = 256 << 10;

impl Database {
    /// The rows of the documents that follow a name, in order. There are none only after the last document.
    pub(crate) async fn rows_after(&self, after: &str) -> Result<Vec<Rows>, QueryError> {
        let columns = all_rows("deltas");
        let statement = format!(
            "SELECT {HEAD}, {columns} FROM (
                SELECT name, sum(bytes) OVER (ORDER BY name) - bytes AS bytes_before
                FROM (SELECT name, bytes FROM sync_documents WHERE name > $1 ORDER BY name LIMIT $2) first
            ) page, LATERAL (SELECT * FROM sync_heads WHERE name = page.name ORDER BY seq DESC LIMIT 1) h
            WHERE bytes_before < $3 ORDER BY h.name"
        );
        let parameters =
            [(&after as _, Type::TEXT), (&PAGE_DOCUMENTS as _, Type::INT8), (&PAGE_BYTES as _, Type::INT8)];
        self.mend_missing(after, PAGE_DOCUMENTS).await?;
        let (epoch, rows) = self.query(&statement, &parameters).await?;
        rows.iter().map(|row| Rows::read(&epoch, row)).collect()
    }

    /// Counts a small table, and takes the planner's estimate for a large one.
    pub(crate) async fn estimate_documents(&self) -> Result<u64, QueryError> {
        let statement = "
            SELECT greatest(count(*), (SELECT reltuples::bigint FROM pg_class WHERE oid = 'sync_documents'::regclass))
            FROM (SELECT FROM sync_documents LIMIT 100000) first";
        number(&self.pool.query_one(statement, &[]).await?, 0)
    }
}

impl Rows {
    /// Builds the document, and encodes it as a backup has it.
    pub(crate) fn export(self) -> Exported {
        let doc = self.doc().clone();
        match self.build() {
            Some(Built { content, damage, .. }) => {
                let snapshot = Some(Snapshot::of(doc.clone(), &content));
                Exported {
                    doc,
                    snapshot: snapshot.filter(|it| !it.delta.spans.is_empty()),
                    damage: damage.or(self.gap()),
                }
            }
            None => {
                Exported { doc, snapshot: None, damage: Some("the daemon does not know its kind".to_owned()) }
            }
        }
    }
}
