//! Reads back a written document before the lane forgets it, and any document in which a daemon has found damage. If a
//! row was damaged while the document was in memory, the commits that build on that row could not be read again, and the
//! lane may have the last good copy.

use crdt::VersionVector;
use crdt::sync::DocId;

use super::working_set::ReadBack;
use crate::lane::driver::Driver;

impl Driver {
    /// Whether a document in memory has yet to be read back. During an outage, nothing waits for that.
    pub(super) fn awaits_read_back(&self, doc: &DocId) -> bool {
        let Some(follower) = &self.follower else { return false };
        follower.set().read_back(doc) != ReadBack::Done
            && self.node.doc(doc).is_some()
            && follower.store().outage().is_none()
    }

    /// Starts to read back those of these documents for which that is due.
    pub(super) fn read_back(&mut self, mut docs: Vec<DocId>) {
        docs.retain(|doc| self.awaits_read_back(doc) && !self.is_unsaved(doc));
        if let Some(follower) = &mut self.follower {
            follower.read_back(docs);
        }
    }

    /// Starts to read back the documents in memory that were reported as damaged.
    pub(super) fn read_back_suspects(&mut self) {
        if let Some(follower) = &mut self.follower {
            follower.read_back_suspects(&|doc| self.node.is_in_use(doc), &|doc| self.node.doc(doc).is_some());
        }
    }

    /// Stores again what cannot be read of the `damaged` documents, which come with their readable versions.
    pub(super) fn finish_read_back(&mut self, docs: &[DocId], damaged: Vec<(DocId, VersionVector)>) {
        if let Some(follower) = &mut self.follower {
            follower.finish_read_back(docs);
        }
        self.handle_outputs();
        for (doc, readable) in damaged {
            if self.node.doc(&doc).is_none() || self.is_doubted(&doc) {
                // Nothing of it can be queued now.
                if let Some(follower) = &mut self.follower {
                    follower.suspect(doc);
                }
            } else if self.node.durable(&doc).is_some_and(|durable| !readable.covers(durable)) {
                tracing::error!(%doc, "a document in the database is damaged; the copy in memory is stored again");
                self.store_again(&doc, &readable, false);
            }
        }
    }
}
