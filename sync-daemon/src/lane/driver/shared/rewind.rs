//! Stores again what the store has lost, as after a failover to a standby that was behind.
//!
//! When a generation of the store ends, the lane doubts all its documents, and commits to none of them. For each, it
//! fetches the stored version, and queues one delta from there to what it has. That delta includes the edits that were
//! waiting for the store, so no commit goes ahead of its predecessors.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, Kind, Millis};
use crdt::{Replicated, VersionVector};
use tokio::time::{Instant, timeout};

use super::working_set::Stored;
use crate::lane::driver::Driver;
use crate::platform;
use crate::storage::Violation;
use crate::storage::shared::Report;
use crate::store::Record;

/// How long a stopping lane waits for the store, and how often it looks at its timers meanwhile.
const STOP_WITHIN: Duration = Duration::from_secs(5);
const STOP_TICK: Duration = Duration::from_millis(50);

impl Driver {
    /// Writes under a new id from now on. The store may lack events of the old one that others still have, and their
    /// numbers must not be used again.
    pub(super) fn renew_author(&mut self) {
        self.node.set_author(platform::new_daemon(platform::store_of(self.node.config().id)));
    }

    /// Handles a guarded change that the store has refused because it was of another generation.
    pub(super) fn handle_outdated_guard(&mut self, now: Millis, doc: &DocId) {
        if self.is_doubted(doc) && self.node.kind(doc) != Some(Kind::DELETED) {
            self.mark_write_ahead_outdated(doc);
            self.apply_updates(now, doc);
        } else {
            self.refuse_write_ahead(now, doc, Violation::Conflict);
        }
    }

    /// Starts again with a document that the node has dropped, because it could not take back a refused edit without
    /// commits that a shared store has lost. Its clients may still have those.
    pub(in crate::lane::driver) fn follow_again(&mut self, now: Millis, doc: &DocId) {
        let Some(follower) = &mut self.follower else { return };
        follower.mark_dropped(now, doc);
        follower.store().reconnect_clients();
        self.restart_links_of(doc);
        self.renew_author();
        self.node.allow_edits(doc);
    }

    pub(super) fn is_doubted(&self, doc: &DocId) -> bool {
        self.follower.as_ref().is_some_and(|follower| follower.set().is_doubted(doc))
    }

    /// Compares a doubted document with the store, if both are at hand. Returns whether it is free of doubt.
    pub(super) fn settle_doubt(&mut self, now: Millis, doc: &DocId) -> bool {
        if !self.is_doubted(doc) {
            return true;
        }
        let Some(stored) = self.follower.as_ref().and_then(|follower| follower.set().stored(doc)) else {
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
            base.into_iter().for_each(|base| self.store_again(doc, &base, has_lost));
        } else if !self.node.is_in_use(doc) {
            // Only its version is here. Loading it corrects that, and has the clients asked for the rest.
            if has_lost && base.is_some() {
                self.node.ensure(doc);
            }
        } else if self.resend_write_ahead(now, doc, base.as_ref()) {
            self.adopt_if_known(now, doc, stored);
        } else {
            return false;
        }
        if has_lost {
            tracing::error!(%doc, "the database has lost commits; what this daemon and its clients hold is stored again");
        }
        if let Some(follower) = &mut self.follower {
            follower.set_mut().settle(doc);
        }
        true
    }

    /// Queues all that a document in memory has beyond `base`.
    pub(super) fn store_again(&mut self, doc: &DocId, base: &VersionVector, has_lost: bool) {
        self.node.lower_durable(doc, base);
        let (Some(content), Some(kind)) = (self.node.doc(doc), self.node.kind(doc)) else { return };
        if base.covers(content.version()) {
            return;
        }
        let delta = Arc::new(content.delta_since(base));
        if let Some(follower) = self.follower.as_mut().filter(|_| has_lost) {
            follower.rescue(Record { doc: doc.clone(), kind, delta: Arc::clone(&delta) });
        }
        self.to_store.insert(doc.clone(), (kind, vec![delta]));
    }

    /// Counts the stored commits of a lent document as applied if it has all their events, so that its guard holds.
    fn adopt_if_known(&mut self, now: Millis, doc: &DocId, stored: Stored) {
        if let Some(follower) = &mut self.follower
            && self.node.version(doc).is_some_and(|here| here.covers(&stored.version))
        {
            follower.set_mut().advance(doc, stored.seq);
            self.mark_durable(now, doc, stored.version);
        }
    }

    /// Waits briefly until the store has all edits, because only the lane can queue them again in a new generation.
    pub(in crate::lane::driver) async fn finish_storing(&mut self) {
        let Some(mailbox) = self.follower.as_ref().map(|follower| follower.mailbox()) else { return };
        let deadline = Instant::now() + STOP_WITHIN;
        let is_awaited = |driver: &Driver, doc: &DocId| {
            driver.is_unsaved(doc)
                || driver.awaits_read_back(doc)
                || driver.is_doubted(doc) && driver.node.is_in_use(doc)
        };
        while Instant::now() < deadline {
            let awaited = self.unsettled(is_awaited);
            if awaited.is_empty() {
                break;
            }
            self.read_back(awaited);
            let _ = timeout(STOP_TICK, mailbox.arrived()).await;
            self.handle_reports(self.now());
            self.flush().await;
        }
        let is_outdated = mailbox.close().iter().any(|(_, report)| matches!(report, Report::Outdated(..)));
        // The store itself reports the deltas that are still in its queue.
        let is_dropped =
            |driver: &Driver, doc: &DocId| driver.is_unsaved(doc) && (is_outdated || driver.is_doubted(doc));
        if let Some(follower) = self.follower.as_ref().filter(|_| !self.unsettled(is_dropped).is_empty()) {
            follower.store().mark_dropped_edits();
        }
    }

    pub(super) fn is_unsaved(&self, doc: &DocId) -> bool {
        self.node.version(doc).is_some_and(|version| !self.is_saved(doc, version))
    }

    /// Those of the doubted and the written documents for which a condition holds.
    fn unsettled(&self, holds: impl Fn(&Driver, &DocId) -> bool) -> Vec<DocId> {
        let docs = self.follower.iter().flat_map(|follower| follower.set().written_or_doubted());
        docs.filter(|doc| holds(self, doc)).cloned().collect()
    }
}
