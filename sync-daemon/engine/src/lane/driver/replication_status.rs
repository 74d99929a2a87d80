//! Queries about replication: which peers have a version, which daemons carry a document, and a lane's
//! progress.

use std::sync::Arc;

use crdt::sync::reconcile::{Item, VersionHash};
use crdt::sync::{DocId, Interest, Kind};
use crdt::{Hlc, ReplicaId, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::{platform, reserved};

use super::Driver;
use super::membership::daemon_links;
use crate::status::{self, LaneProgress, Status};
use crate::wire::Wire;
use crate::write_concern::Durability;

impl Driver {
    /// Sets the number of dialed peers, on which write concerns depend.
    pub(crate) fn set_configured_peers(&mut self, count: usize) {
        self.membership.set_configured_peers(count);
        self.waiters.mark_all_changed();
    }

    /// Whether this peer is linked to a daemon, or configured to be.
    pub fn has_daemons(&self) -> bool {
        self.membership.has_daemons(&self.node)
    }

    /// The connections to daemons.
    pub(crate) fn daemon_wires(&self) -> Vec<Arc<Wire>> {
        daemon_links(&self.node).filter_map(|link| self.connections.wire(link)).cloned().collect()
    }

    /// Whether the lane has something to send to a daemon, and how many events the daemons are not known to have.
    pub(crate) fn owed_to_daemons(&self) -> (bool, u64) {
        let is_sending = daemon_links(&self.node).any(|link| self.node.owes(link));
        (is_sending, daemon_links(&self.node).map(|link| self.node.behind(link)).sum())
    }

    /// Whether a document's earlier content is missing because its stored copy is damaged.
    pub fn is_lost(&self, doc: &DocId) -> bool {
        self.store.is_lost(&self.node, doc)
    }

    /// The version of a document, with its heads if it is in memory.
    pub(crate) fn version_with_heads(&self, doc: &DocId) -> Option<VersionVector> {
        let version = self.node.version(doc)?;
        Some(self.node.doc(doc).map_or_else(|| version.clone(), |doc| doc.version_with_heads(version)))
    }

    /// Which disks have the `wanted` version of a document, with the answers to the query that was `asked`.
    pub(crate) fn durability(&self, doc: &DocId, wanted: &VersionVector, asked: Option<u64>) -> Durability {
        self.membership.durability(&self.node, &self.connections, doc, wanted, asked)
    }

    /// Whether these events of a document are on this peer's disk. Without a disk there is nothing to wait for. For a deleted document
    /// only the deletion counts, as edits made at the same time are lost.
    pub fn is_saved(&self, doc: &DocId, version: &VersionVector) -> bool {
        let deleted = self.node.kind(doc) == Some(Kind::DELETED);
        let version = if deleted { self.node.version(doc).unwrap_or(version) } else { version };
        // A document under a deleted prefix is removed only after it was saved.
        let saved =
            self.node.durable(doc).map_or(version.is_empty() || deleted, |durable| durable.covers(version));
        !self.has_store() || saved
    }

    /// For a client: whether these events are on the disk of a daemon.
    pub(crate) fn is_confirmed(&self, doc: &DocId, version: &VersionVector) -> bool {
        self.outbox.is_confirmed(&self.node, doc, version)
    }

    /// Whether these events are on the disk or never will be, as the store has failed.
    pub fn is_decided(&self, doc: &DocId, version: &VersionVector) -> bool {
        self.is_saved(doc, version) || self.store.failure().is_some()
    }

    /// Whether no daemon carries an app's document or, if it is `written` here, accepts edits to it.
    pub(crate) fn is_stranded(&self, doc: &DocId, written: bool) -> bool {
        self.membership.is_stranded(&self.node, doc, written)
    }

    /// Whether the linked daemons let an app write a document, if they have said so.
    pub(crate) fn can_write(&self, doc: &DocId) -> Option<bool> {
        self.membership.can_write(&self.node, doc)
    }

    /// The error for a stranded document.
    pub(crate) fn stranded(&self, doc: &DocId, written: bool) -> Option<PeerError> {
        self.membership.stranded(&self.node, doc, written)
    }

    pub(crate) fn progress(&mut self) -> LaneProgress {
        self.handle_outputs(); // edits are counted from these, and their authors have an answer before the burst ends
        let progress = self.outbox.progress(
            &self.node,
            &self.membership,
            self.has_store(),
            !self.connections.is_empty(),
        );
        if progress.differs_for_good && progress.unsynced == 0 {
            self.compare_unless_caught_up();
        }
        progress
    }

    /// The node would learn that it has caught up only at its next regular comparison.
    fn compare_unless_caught_up(&mut self) {
        for link in Vec::from_iter(daemon_links(&self.node).filter(|link| !self.node.has_caught_up(*link))) {
            self.node.compare(link);
        }
    }

    /// The edits that are held back because their timestamps are ahead of the clock.
    fn early(&self) -> Vec<String> {
        let wall = platform::wall_clock_ms();
        let said = |(doc, author, stamp): (&DocId, ReplicaId, Hlc)| {
            let ahead = stamp.millis().saturating_sub(wall).div_ceil(1_000);
            format!("{doc}: edits by {}, {ahead} s ahead", author.short())
        };
        self.node.held_back().take(status::DEFAULT_LISTED).map(said).collect()
    }

    /// The status of the lane, and of its documents whose names start with `prefix`. Lists its share of `list` documents.
    pub(crate) fn status(&mut self, prefix: &str, list: usize) -> Status {
        Status { undurable: status::undurable(&self.node), ..self.brief_status(prefix, list) }
    }

    pub(crate) fn fingerprint_of(&self, docs: &Interest) -> u64 {
        // Each daemon removes the parts of attachments with an event of its own, which a reader cannot send to its source.
        let parts = docs.meet(&Interest { prefixes: vec![reserved::MARK.into()], names: Vec::new() });
        let mut ignored = Vec::new();
        for (part, kind, version) in self.node.versions_within(&parts) {
            if kind == Kind::DELETED && !version.is_empty() {
                ignored.push(Item::new(part, kind, VersionHash::of(version)));
            }
        }
        self.node.index_of(docs).fingerprint_with(&[], &ignored)
    }

    /// The status without [`Status::undurable`], whose cost grows with the number of documents in memory.
    pub(crate) fn brief_status(&mut self, prefix: &str, list: usize) -> Status {
        self.handle_outputs(); // edits are counted from these
        self.compare_unless_caught_up();
        let mut status =
            Status { uptime_ms: self.now(), early: self.early(), ..status::of(&self.node, prefix, list) };
        if prefix.is_empty() {
            status.documents = self.document_count.of(&self.node);
        }
        self.lag.report(&self.connections, &mut status);
        status.add_stuck(&self.node, prefix);
        status
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crdt::ReplicaId;
    use crdt::doc::AnyDoc;
    use crdt::sync::{DocId, Interest, Kind, Role};

    use super::Driver;
    use crate::engine::Settings;
    use crate::testing::{daemon_in, start};

    /// An app that asked right after an edit, before the lane had ended its turn, was told one edit too few.
    #[tokio::test]
    async fn edits_count_at_once() {
        let note: DocId = "notes/a".parse().unwrap();
        let settings = Settings::new("ada", Role::Client, Interest::one(note.clone()));
        let app = start(Settings { peers: vec!["ws://127.0.0.1:1".into()], ..settings }).await;
        let id = note.clone();
        let edit_and_ask = move |driver: &mut Driver, now| {
            for n in 0..3 {
                let put = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", n));
                driver.node.edit(now, &id, Kind::DOC, put).unwrap();
            }
            driver.progress().unsynced
        };
        assert_eq!(app.with_doc(&note, edit_and_ask).await.unwrap(), 3);
    }

    /// An edit made while the deletion arrived is lost, and its author waited for it forever.
    #[tokio::test]
    async fn waiting_for_durability_ends_when_the_document_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let daemon = start(daemon_in(dir.path())).await;
        let note: DocId = "notes/a".parse().unwrap();
        let write = |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("x", 1));
        let mut version = daemon.edit(&note, write).await.unwrap().version;
        daemon.delete(&note).await.unwrap();
        version.advance(ReplicaId::from_u128(7), 1);
        let durable = tokio::time::timeout(Duration::from_secs(60), daemon.wait_durable(&note, &version));
        durable.await.unwrap().unwrap();
    }
}
