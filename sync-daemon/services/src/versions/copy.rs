//! Replacing a document by a copy that keeps its saved versions.

use crdt::sync::DocId;

use super::records::{self, Section};
use super::{VersionError, Versions};

impl Versions {
    /// Like `Documents::copy_to_reused_name`, and gives the copy the versions that are saved here.
    pub async fn copy_to_reused_name(&self, doc: &DocId) -> Result<(), VersionError> {
        let target = self.documents().begin_copy(doc).await?;
        if self.store().exists() {
            self.copy_versions(doc, &target).await?;
        }
        Ok(self.documents().move_document(doc, &target).await?)
    }

    async fn copy_versions(&self, from: &DocId, to: &DocId) -> Result<(), VersionError> {
        let _lock = self.lock(to).await;
        // One at a time, because all snapshots together may not fit into memory.
        for entry in self.history(from).await?.entries() {
            let snapshot = records::snapshot(self.store(), from, entry).await?;
            let writes =
                vec![records::put_snapshot(to, &entry.state, snapshot), records::put_entry(to, entry)];
            self.store().side_write(writes).await?;
        }
        let named = records::history(self.store(), to, &[Section::Named]).await?;
        self.documents().quotas().record_versions(to, named.named_bytes());
        Ok(())
    }
}
