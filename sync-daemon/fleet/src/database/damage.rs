//! Tells all members of a document whose rows are damaged, so that those which hold it read it back.
//!
//! The reports go through the database, because the bus may lose them. Reading back reports nothing, and stores only
//! what the database lacks, so damage that nobody can repair costs each holder one read for each report.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use sync_daemon_store::storage::shared::Page;
use tokio::sync::Notify;
use tokio_postgres::types::Type;

use super::documents::{name, number, page};
use super::{Database, Epoch, QueryError};

/// How often a member looks for the reports of others.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The damaged documents that this member has yet to report.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    docs: Mutex<SortedSet<DocId>>,
    added: Notify,
}

impl Findings {
    pub(crate) fn add(&self, doc: &DocId) {
        self.docs().insert(doc.clone());
        self.added.notify_one();
    }

    fn docs(&self) -> MutexGuard<'_, SortedSet<DocId>> {
        self.docs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Database {
    pub(crate) fn findings(&self) -> &Findings {
        &self.findings
    }

    /// Reports the findings, and calls `tell` with the generation and the document of each report, also of other members.
    pub(crate) async fn watch_damage(&self, tell: impl Fn(u64, DocId)) {
        let (mut generation, mut since, mut told) = (0, 0, SortedMap::new());
        loop {
            let _ = tokio::time::timeout(POLL_INTERVAL, self.findings.added.notified()).await;
            self.report_findings().await;
            let epoch = self.epoch();
            if generation != epoch.generation() {
                // The positions may have gone back, and the lanes have dropped their queries.
                (generation, since, told) = (epoch.generation(), 0, SortedMap::new());
            }
            let Ok(Page { docs, horizon }) = self.damage_since(&epoch, since).await else { continue };
            // A report comes up again until the horizon has passed it.
            for (doc, _) in docs.iter().filter(|(doc, position)| told.get(doc) != Some(position)) {
                tell(generation, doc.clone());
            }
            (since, told) = (horizon, SortedMap::from_iter(docs));
        }
    }

    /// Keeps those that fail for the next attempt.
    async fn report_findings(&self) {
        let mut docs = std::mem::take(&mut *self.findings.docs());
        while let Some(doc) = docs.first().map(DocId::as_str)
            && self.query("SELECT true FROM sync_report_damage($1)", &[(&doc, Type::TEXT)]).await.is_ok()
        {
            docs.pop_first();
        }
        self.findings.docs().append(&mut docs);
    }

    async fn damage_since(&self, epoch: &Epoch, since: u64) -> Result<Page<u64>, QueryError> {
        let statement = "
            SELECT n.name, n.damage_found, horizon
            FROM sync_horizon() horizon LEFT JOIN sync_names n ON n.damage_found >= $1";
        let rows = self.query_in(epoch, statement, &[(&since.cast_signed(), Type::INT8)]).await?;
        page(&rows, |row| Ok((name(row)?, number(row, 1)?)))
    }
}
