//! The driver's steps for the node's outputs, and for broadcasts, through which daemons also ask who uses an id.

use std::sync::Weak;
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::deleted_prefixes::is_record;
use crdt::sync::{Broadcast, DocId, LinkId, Millis, Output, PeerInfo, Role};
use crdt::{ReplicaId, Replicated};
use sync_daemon_store::reserved;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::id_users::{Context, IdTracker};
use super::{Driver, LaneStore};
use crate::authors;
use crate::authors::uses::IdUse;
use crate::event::Event;

impl Driver {
    pub(crate) fn handle_outputs(&mut self) {
        while let Some(broadcast) = self.node.poll_broadcast() {
            let own = self.node.config().id;
            let copies = self.store.embedded().map(|store| store.state.copies());
            let is_beacon = copies.is_some_and(|copies| copies.receive(Instant::now(), own, &broadcast));
            self.relay_broadcast(&broadcast);
            if !is_beacon {
                self.deliver_broadcast(broadcast);
            }
        }
        while let Some(forgery) = self.node.poll_forgery() {
            authors::report_refusal(&self.metrics, &forgery.doc, forgery.replica, forgery.subject.as_deref());
        }
        while let Some((doc, subject)) = self.node.poll_deleter() {
            self.record_deleter(&doc, Some(subject));
        }
        while let Some((link, doc, why)) = self.node.poll_withholding() {
            self.report_refusal(link, doc, why.reason);
        }
        if self.node.poll_decisions() {
            self.waiters.mark_all_changed();
        }
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Ready { link } => self.connections.mark_ready(link),
                Output::Load { doc } => self.load(doc),
                Output::Aside { .. } => self.offload_next(),
                Output::Store { doc, kind, delta } => {
                    self.quotas.record_stored(&doc, kind, delta.body.len());
                    self.queue_delta(doc, kind, delta);
                }
                Output::Close { link, reason } => {
                    tracing::warn!(link = link.0, %reason, "closing a link");
                    self.close(link, CloseCode::Policy, &reason);
                }
                Output::Refused { link, doc, reason } => self.report_refusal(link, doc, reason),
                Output::Early { link, doc, author, ahead } => {
                    let ahead = Duration::from_millis(ahead);
                    tracing::warn!(link = link.0, %doc, author = %author.short(), ?ahead,
                        "edits with timestamps ahead of this machine's clock are held back until it catches up");
                    self.emit(Event::Early { link, doc, author, ahead });
                }
                output => self.publish(output),
            }
        }
    }

    fn report_refusal(&mut self, link: LinkId, doc: DocId, reason: String) {
        self.waiters.mark_changed(doc.clone());
        if self.node.deletion_conflict(link, &doc).is_some_and(|conflict| conflict.is_name_reused) {
            self.names.request_follow(&doc);
        }
        let (doc, reason) = match reserved::owner(&doc) {
            None => (doc, reason),
            Some(owner)
                if self.refused_attachment.replace((link, owner.clone())) == Some((link, owner.clone())) =>
            {
                return;
            }
            Some(owner) => (owner, format!("an attachment was refused: {reason}")),
        };
        warn_throttled!(link = link.0, %doc, %reason, "cannot sync a document on this link; the document is unchanged");
        self.emit(Event::Refused { link, doc, reason });
    }

    /// Marks the waiters that an output affects, and sends the matching [`Event`] to the app.
    pub(super) fn publish(&mut self, output: Output) {
        self.lag.track(&self.node, &self.connections, &output);
        match &output {
            Output::Changed { doc, .. }
            | Output::Deleted { doc }
            | Output::Synced { doc, .. }
            | Output::Acked { doc, .. }
            | Output::Answered { doc, .. } => {
                self.waiters.mark_changed(doc.clone());
            }
            // The handles of an app follow presence with waiters. Those of a daemon's rooms must not run for each caret.
            Output::Presence { doc, .. } if self.node.config().role == Role::Client => {
                self.waiters.mark_changed(doc.clone());
            }
            Output::Hello { .. } => self.waiters.mark_all_changed(),
            Output::InStep { .. } => {
                self.waiters.mark_all_changed();
                if let LaneStore::Embedded { rewrites, .. } = &mut self.store {
                    rewrites.mark_in_sync();
                }
            }
            _ => {}
        }
        let event = match output {
            Output::Changed { doc, novel, from } => {
                if self.node.is_name_reused(&doc) {
                    self.names.record_reuse(&doc);
                }
                if is_record(&doc)
                    && self.node.config().role == Role::Daemon
                    && let Some(version) = self.node.version(&doc)
                {
                    self.prefixes.merge(&doc, version);
                }
                if self.suspects.is_some() && self.node.is_gone(&doc) {
                    self.suspects.iter().for_each(|suspects| suspects.add(&doc));
                }
                self.ids.prolong(&self.node, &doc, &novel);
                self.trimmer.mark_changed(&self.node, &doc);
                self.large_values.mark_changed(&self.node, &doc);
                if reserved::is_reserved(doc.as_str()) {
                    if from.is_none() {
                        self.request_upload(&doc);
                    }
                    self.mark_unneeded(&doc);
                    self.suspects.iter().for_each(|suspects| suspects.add(&doc));
                }
                if from.is_some() {
                    // The sender has everything that these authors wrote before.
                    let theirs = novel.iter().map(|span| (span.replica, span.to));
                    self.outbox.mark_replicated(self.clock, &self.node, &doc, theirs);
                } else {
                    self.outbox.record_edit(self.clock, &self.node, &doc, &novel);
                }
                Event::Changed { doc, novel, from }
            }
            Output::Deleted { doc } => {
                // The tombstone is still in this turn's batch, so the store gets the copy first.
                // Under a deleted prefix, only the app knows which edits a daemon had.
                let confirmed = self.node.is_gone(&doc).then(|| self.outbox.replicated(&self.node, &doc));
                let is_confirmed =
                    |content: &AnyDoc| confirmed.as_ref().is_some_and(|it| it.covers(content.version()));
                if let Some(content) = self.node.take_dropped(&doc).filter(|content| !is_confirmed(content)) {
                    self.dropped_copies.keep(&doc, content);
                    if let LaneStore::Embedded { has_unsaved_copy, .. } = &mut self.store {
                        *has_unsaved_copy = true;
                    }
                }
                self.suspects.iter().for_each(|suspects| suspects.add(&doc));
                if reserved::is_reserved(doc.as_str()) {
                    self.node.take_deleted(&doc); // no app would take it
                }
                Event::Deleted { doc }
            }
            Output::Hello { link, peer } => return self.handle_hello(link, peer),
            Output::Synced { link, doc } => Event::Synced { link, doc },
            Output::Acked { link, doc, version } => {
                self.outbox.mark_acked(self.clock, &self.node, &doc, &version);
                Event::Acked { link, doc, version }
            }
            Output::Presence { doc, from, value } => Event::Presence { doc, from, value },
            _ => return,
        };
        self.emit(event);
    }

    fn handle_hello(&mut self, link: LinkId, peer: PeerInfo) {
        let (ids, mut cx) = self.id_tracker();
        ids.protect(&mut cx, peer.id);
        if self.node.peer_decided(link).is_some() {
            self.request_uploads();
        }
        match self.connections.identify(&self.node, link, &peer) {
            Ok(true) => {}
            Ok(false) => return,
            // The connection ends once the close frame is sent, and the client retries.
            Err(exceeded) => return self.close(link, CloseCode::Again, &exceeded.to_string()),
        }
        tracing::info!(link = link.0, peer = %peer.name, "connected");
        if peer.role == Role::Daemon {
            // A device counts for as long as its pairing lets it write, which `Peers::is_alone` looks up.
            let is_device = self.connections.wire(link).is_some_and(|wire| wire.meter().device().is_some());
            if !is_device {
                self.membership.mark_daemon_linked();
            }
            if let Some(store) = self.store.embedded() {
                store.state.copies().mark_linked(self.node.config().id, peer.id);
            }
        }
        self.emit(Event::Connected { link, peer });
    }

    pub(super) fn emit(&self, event: Event) {
        self.events.send(event);
    }

    /// Keeps a part of an attachment that has just come into memory from displacing documents.
    pub(super) fn mark_unneeded(&mut self, part: &DocId) {
        if self.has_store() {
            self.node.evict_early(part);
        }
    }

    /// Sends a broadcast to the linked daemons and to those that share the store.
    pub fn broadcast(&mut self, broadcast: &Broadcast) {
        if self.node.broadcast(broadcast) {
            self.relay_broadcast(broadcast);
        }
    }

    fn relay_broadcast(&mut self, broadcast: &Broadcast) {
        if let Some(follower) = self.store.follower_mut() {
            follower.relay(broadcast);
        }
    }

    /// Handles a broadcast of another daemon.
    pub(super) fn deliver_broadcast(&mut self, broadcast: Broadcast) {
        let (ids, mut cx) = self.id_tracker();
        if ids.receive(&mut cx, &broadcast) {
            return;
        }
        for deliver in &self.on_broadcast {
            deliver(broadcast.clone());
        }
    }

    /// Finds out who uses these ids. On a daemon that is alone, the result is in the next
    /// [`Sender`](crdt::sync::Sender) already.
    pub fn inquire(&mut self, now: Millis, doc: &DocId, ids: impl IntoIterator<Item = ReplicaId>) {
        let (tracker, mut cx) = self.id_tracker();
        tracker.inquire(now, &mut cx, doc, &mut ids.into_iter());
    }

    /// Records that a gateway client uses an id.
    #[cfg_attr(not(feature = "gateways"), allow(dead_code))]
    pub fn add_id_use(&mut self, now: Millis, doc: &DocId, replica: ReplicaId, used: Weak<IdUse>) {
        let (ids, mut cx) = self.id_tracker();
        ids.add_use(now, &mut cx, doc, replica, used);
    }

    pub(super) fn id_tracker(&mut self) -> (&mut IdTracker, Context<'_>) {
        let Driver { ids, node, connections, membership, store, .. } = self;
        (ids, Context { node, connections, membership, follower: store.follower_mut() })
    }
}
