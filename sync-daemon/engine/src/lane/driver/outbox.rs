//! [`Outbox`]: tracks which of an app's edits have not reached other peers yet.

use crdt::doc::is_derived_id;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, LinkId, Millis, Role};
use crdt::{Dot, ReplicaId, Span, VersionVector};
use sync_daemon_store::embedded::OutboxState;

use super::membership::Membership;
use super::{Clock, Node};
use crate::status::LaneProgress;

/// The delay before changes to the outbox are saved, so that one write covers all documents.
const FLUSH_DELAY: Millis = 1_000;

/// The outbox state of each document in a lane. It lets an app count its unsynced edits while it is offline,
/// and after a restart. A daemon's outbox stays empty.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    state: SortedMap<DocId, OutboxState>,
    /// The changes that have not been sent to the store yet, and when to send them.
    unsaved: SortedMap<DocId, OutboxState>,
    flush_at: Option<Millis>,
    is_saved: bool,
}

impl Outbox {
    /// Restores the saved state of a document.
    pub(crate) fn load(&mut self, doc: &DocId, state: OutboxState) {
        if !state.is_empty() {
            self.state.insert(doc.clone(), state);
        }
    }

    /// Has the changes from now on saved in the embedded store, if there is one.
    pub(super) fn saved_if(self, is_saved: bool) -> Self {
        Outbox { is_saved, ..self }
    }

    /// When the unsaved changes are due to be sent to the store.
    pub(super) fn flush_at(&self) -> Option<Millis> {
        self.flush_at
    }

    /// The events that came from others, or that a daemon has ever confirmed to be on its disk.
    fn remote_version(&self, doc: &DocId) -> Option<&VersionVector> {
        self.state.get(doc).map(OutboxState::remote_version)
    }

    /// How many edits lie between two versions of a document.
    fn edits(&self, doc: &DocId, version: &VersionVector, since: &VersionVector) -> u64 {
        let state = self.state.get(doc);
        version.since(since).map(|events| state.map_or(1, |state| state.edits_in(&events))).sum()
    }

    /// Records that these events are one local edit.
    pub(super) fn record_edit(&mut self, clock: Clock, node: &Node, doc: &DocId, novel: &[Span]) {
        if is_app(node) {
            self.update(clock, doc, |state| {
                for span in novel {
                    state.record_edit(Dot::new(span.replica, span.to));
                }
            });
        }
    }

    /// Records that other peers have these events.
    pub(super) fn mark_replicated(
        &mut self,
        clock: Clock,
        node: &Node,
        doc: &DocId,
        theirs: impl Iterator<Item = (ReplicaId, u64)>,
    ) {
        // Events that are not here need no record, and a peer may invent them.
        let Some(here) = is_app(node).then(|| node.version(doc)).flatten() else { return };
        let known = |author| self.remote_version(doc).map_or(0, |known| known.get(author));
        let news: VersionVector =
            theirs.filter(|(author, seq)| here.get(*author) > 0 && *seq > known(*author)).collect();
        if !news.is_empty() {
            self.update(clock, doc, |state| state.mark_replicated(&news));
        }
    }

    /// Records that a peer has acknowledged this whole version, of which usually little is new.
    pub(super) fn mark_acked(&mut self, clock: Clock, node: &Node, doc: &DocId, version: &VersionVector) {
        if is_app(node) {
            let known = self.remote_version(doc).cloned().unwrap_or_default();
            self.mark_replicated(clock, node, doc, version.since(&known).map(|span| (span.replica, span.to)));
        }
    }

    fn update(&mut self, clock: Clock, doc: &DocId, update: impl Fn(&mut OutboxState)) {
        update(self.state.entry(doc.clone()).or_default());
        if self.is_saved {
            update(self.unsaved.entry(doc.clone()).or_default());
            self.flush_at.get_or_insert_with(|| clock.now() + FLUSH_DELAY);
        }
    }

    /// Takes the changes that the store does not have yet.
    pub(super) fn take_unsaved(&mut self) -> SortedMap<DocId, OutboxState> {
        self.flush_at = None;
        std::mem::take(&mut self.unsaved)
    }

    /// Makes the unsaved changes due at the end of this turn.
    pub(super) fn hurry(&mut self) {
        self.flush_at = self.flush_at.map(|_| 0);
    }

    /// The events of a document that came from others, or are on the disk of a daemon.
    pub(super) fn replicated(&self, node: &Node, doc: &DocId) -> VersionVector {
        let theirs = node.links().filter_map(|(link, ..)| node.peer_durable(link, doc));
        joined(theirs.chain(self.remote_version(doc)))
    }

    /// The events of a document that an app can drop without a loss. It writes its initial content again when it needs that.
    pub(super) fn dispensable(&self, node: &Node, doc: &DocId) -> VersionVector {
        let initial = node.version(doc).map(|version| initial_content(node, version)).unwrap_or_default();
        self.replicated(node, doc).merged(&initial)
    }

    /// Drops the state of a forgotten document. The store does so by itself.
    pub(super) fn forget(&mut self, doc: &DocId) {
        self.state.remove(doc);
        self.unsaved.remove(doc);
    }

    /// For a client: whether these events are on the disk of a daemon. One that has confirmed its own edits may be gone since.
    pub(super) fn is_confirmed(&self, node: &Node, doc: &DocId, version: &VersionVector) -> bool {
        let own = node.author_of(doc);
        let confirmed = self.remote_version(doc).map_or(0, |version| version.get(own));
        let mut left = version.clone();
        if version.get(own) <= confirmed {
            left.lower(own, 0);
        }
        let covers = |durable_version: &VersionVector| durable_version.covers(&left);
        left.is_empty() || node.links().any(|(link, ..)| node.peer_durable(link, doc).is_some_and(covers))
    }

    /// Counts the edits that other peers lack, and those that are on no disk.
    pub(super) fn progress(
        &self,
        node: &Node,
        membership: &Membership,
        has_store: bool,
        connected: bool,
    ) -> LaneProgress {
        let links: Vec<LinkId> = node.links().map(|(link, _, _)| link).collect();
        let wanted = &node.config().interest;
        let wants = !wanted.prefixes.is_empty() || !wanted.names.is_empty();
        let wants = wants && is_app(node);
        let mut all = !links.iter().any(|link| node.lacks(*link));
        let mut differs_for_good = false;
        let mut unsynced = 0;
        let mut stranded = 0;
        let mut undurable = 0;
        for (name, _, version) in node.versions() {
            let lacking = |have: &VersionVector| self.edits(name, version, have);
            let known = links.iter().filter_map(|link| node.peer_version(*link, name));
            let theirs = links.iter().filter_map(|link| node.peer_durable(*link, name));
            let theirs = joined(theirs.chain(self.remote_version(name)));
            let sent = joined(known.chain([&theirs]));
            let is_sent = sent.covers(version);
            let is_stranded = !is_sent && membership.is_stranded(node, name, true);
            let initial = initial_content(node, version);
            let waits = lacking(&sent.merged(&initial));
            unsynced += waits;
            stranded += if is_stranded { waits } else { 0 };
            // It is still waited for wherever it can be delivered.
            all &= is_sent || is_stranded;
            differs_for_good |= is_stranded;
            let own = node.durable(name).filter(|_| has_store);
            let undeliverable = is_stranded.then_some(&initial);
            undurable += lacking(&joined(own.into_iter().chain([&theirs]).chain(undeliverable)));
            // A document that no daemon carries, and that was only opened, is like one that is not here.
            let is_only_opened = is_stranded && waits == 0 && membership.is_stranded(node, name, false);
            all &= !wanted.includes(name)
                || is_only_opened
                || links.iter().any(|link| node.is_synced(*link, name));
        }
        // Before the first comparison, missing documents are not known.
        let has_compared =
            |link: &LinkId| if differs_for_good { node.has_caught_up(*link) } else { node.is_in_step(*link) };
        let synced = all && (!wants || links.iter().any(has_compared));
        LaneProgress {
            connected,
            linked: !links.is_empty(),
            synced,
            differs_for_good,
            unsynced,
            stranded,
            undurable,
        }
    }
}

/// The events that every app writes for itself, even one that may only read. They are no edits of its user.
fn initial_content(node: &Node, version: &VersionVector) -> VersionVector {
    version.iter().filter(|(author, _)| is_app(node) && is_derived_id(*author)).collect()
}

fn is_app(node: &Node) -> bool {
    node.config().role == Role::Client
}

fn joined<'a>(versions: impl Iterator<Item = &'a VersionVector>) -> VersionVector {
    versions.fold(VersionVector::new(), |joined, version| joined.merged(version))
}
