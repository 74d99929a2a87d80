//! Stores again what the store has lost, as after a failover to a standby that was behind.
//!
//! When a generation of the store ends, the lane doubts all its documents, and commits to none of them. For each, it
//! fetches the stored version, and queues one delta from there to what it has. That delta includes the edits that were
//! waiting for the store, so no commit goes ahead of its predecessors.

use crdt::VersionVector;
use crdt::sync::{DocId, Kind, Millis};
use sync_daemon_store::platform;
use sync_daemon_store::storage::Violation;

use super::working_set::Stored;
use crate::lane::driver::write_ahead::Resend;
use crate::lane::driver::{Driver, LaneStore};

impl Driver {
    /// Writes under a new id from now on. The store may lack events of the old one that others still have, and their
    /// numbers must not be used again.
    pub(super) fn renew_author(&mut self) {
        self.node.set_author(platform::new_daemon(platform::store_of(self.node.config().id)));
    }

    /// Handles a guarded change that the store has refused because it was of another generation.
    pub(super) fn handle_outdated_guard(&mut self, now: Millis, doc: &DocId) {
        if self.is_doubted(doc) && self.node.kind(doc) != Some(Kind::DELETED) {
            self.write_ahead.mark_outdated(doc);
            self.apply_updates(now, doc);
        } else {
            self.refuse_write_ahead(now, doc, Violation::Conflict);
        }
    }

    /// Starts again with a document that the node has dropped, because it could not take back a refused edit without
    /// commits that a shared store has lost. Its clients may still have those.
    pub(in crate::lane::driver) fn follow_again(&mut self, now: Millis, doc: &DocId) {
        let Some(follower) = self.store.follower_mut() else { return };
        follower.mark_dropped(now, doc);
        self.restart_links_of(doc);
        self.renew_author();
        self.node.allow_edits(doc);
    }

    /// Closes the links that may have been told of events which a document is about to lose. No frame takes that back.
    pub(super) fn restart_links_of(&mut self, doc: &DocId) {
        let LaneStore::Shared { holds, .. } = &self.store else { return };
        let reason = format!("the database has lost edits of {doc}; connect again to send them");
        for link in holds.users_of(doc, true) {
            self.send_away(link, &reason);
        }
    }

    fn is_doubted(&self, doc: &DocId) -> bool {
        self.store.follower().is_some_and(|follower| follower.is_doubted(doc))
    }

    /// Compares a doubted document with the store, if both are at hand. Returns whether it is free of doubt.
    pub(super) fn settle_doubt(&mut self, now: Millis, doc: &DocId) -> bool {
        if !self.is_doubted(doc) {
            return true;
        }
        let Some(stored) = self.store.follower().and_then(|follower| follower.stored(doc)) else {
            return false;
        };
        // The version from which to store. There is none if the stored document replaces the one here.
        let base = match (self.node.kind(doc), stored.kind) {
            (Some(here), there) if there.is_none_or(|there| there == here) => Some(stored.version.clone()),
            (Some(Kind::DELETED), _) => Some(VersionVector::new()),
            _ => None,
        };
        let has_lost = stored.kind != Some(Kind::DELETED)
            && self.node.durable(doc).is_some_and(|durable| !stored.version.covers(durable));
        if self.node.kind(doc) == Some(Kind::DELETED) {
            self.node.ensure(doc);
        }
        // The deltas of this turn must not be queued after the one that includes them.
        self.handle_outputs();
        if self.node.doc(doc).is_some() {
            if let (Some(follower), Some(base)) = (self.store.follower_mut(), base) {
                follower.store_again(&mut self.node, &mut self.batch, doc, &base, has_lost);
            }
        } else if !self.node.is_in_use(doc) {
            // Only its version is here. Loading it corrects that, and has the clients asked for the rest.
            if has_lost && base.is_some() {
                self.node.ensure(doc);
            }
        } else if !self.resend_write_ahead(now, doc, base.as_ref(), stored) {
            return false;
        }
        if has_lost {
            tracing::error!(%doc, "the database has lost commits; what this daemon and its clients hold is stored again");
        }
        if let Some(follower) = self.store.follower_mut() {
            follower.settle(doc);
        }
        true
    }

    /// Passes the waiting change of an offloaded document to the store again, with all that it has beyond `base`. Returns `false`
    /// if nothing was passed on; the document then comes back to the lane by itself.
    fn resend_write_ahead(
        &mut self,
        now: Millis,
        doc: &DocId,
        base: Option<&VersionVector>,
        stored: Stored,
    ) -> bool {
        match self.write_ahead.resend(&self.node, &mut self.batch, doc, base) {
            Resend::Queued => {
                if let Some(follower) = self.store.follower_mut()
                    && follower.adopt_if_known(&self.node, doc, &stored)
                {
                    self.mark_durable(now, doc, stored.version);
                }
                return true;
            }
            Resend::Undecided => {}
            Resend::Durable => base.into_iter().for_each(|base| self.finish_write_ahead(now, doc, base)),
            Resend::Conflict => self.refuse_write_ahead(now, doc, Violation::Conflict),
        }
        false
    }

    /// Stores again what cannot be read of the `damaged` documents, which come with their readable versions.
    pub(super) fn mend(&mut self, damaged: Vec<(DocId, VersionVector)>) {
        // As above, the deltas of this turn go first.
        self.handle_outputs();
        let Some(follower) = self.store.follower_mut() else { return };
        for (doc, readable) in damaged {
            follower.mend(&mut self.node, &mut self.batch, doc, &readable);
        }
    }

    /// Asks the store about the edits that it has not confirmed yet. Returns whether there are any.
    pub(in crate::lane::driver) fn read_back_unsettled(&mut self) -> bool {
        let Some(follower) = self.store.follower_mut() else { return false };
        let awaited = follower.unsettled(&self.node);
        if awaited.is_empty() {
            return false;
        }
        follower.read_back(&self.node, awaited);
        true
    }
}
