//! The driver's part in repairing a damaged store.

use std::collections::BTreeMap;
use std::sync::Arc;

use crdt::sync::{DocId, Kind, Role};
use crdt::{Replicated, VersionVector};

use super::Driver;
use crate::store::Record;

/// The damage that a lane is repairing.
#[derive(Debug, Default)]
pub(super) struct Repair {
    /// Documents that could not be loaded, with the number of this peer's own events in each. Local edits are
    /// refused until those events are back, because a new event would otherwise reuse one of their ids.
    own_events: BTreeMap<DocId, u64>,
    /// Documents that compaction could not read, with the reasons, until they are in memory or in quarantine.
    suspects: BTreeMap<DocId, String>,
    /// Whether a link has come into step since the last check.
    is_in_step: bool,
}

impl Repair {
    pub(super) fn new() -> Self {
        // A lane that wants no documents has caught up without any link.
        Repair { is_in_step: true, ..Repair::default() }
    }

    pub(super) fn mark_in_sync(&mut self) {
        self.is_in_step = true;
    }
}

impl Driver {
    /// Whether all of a document's earlier content is missing because its stored copy is damaged. Such a
    /// document must not be served as if it did not exist, or as if it had only the edits made since.
    pub(crate) fn is_lost(&self, doc: &DocId) -> bool {
        let nothing = VersionVector::new();
        let version = self.node.version(doc).unwrap_or(&nothing);
        self.node.kind(doc) != Some(Kind::DELETED)
            && (self.store.as_ref().is_some_and(|store| store.state.health().is_lost(doc, version))
                || self.is_wholly_damaged(doc))
    }

    /// Records that a document could not be read, before the node drops it.
    pub(super) fn mark_unreadable(&mut self, doc: &DocId) {
        let own = self.own_events(doc);
        let known = self.repair.own_events.entry(doc.clone()).or_default();
        *known = own.max(*known);
    }

    fn own_events(&self, doc: &DocId) -> u64 {
        self.node.version(doc).map_or(0, |version| version.get(self.node.author()))
    }

    /// Ends the quarantine of a document once everything that it lost is durable again, and allows edits to it as soon as that
    /// is safe.
    pub(super) fn check_restored(&mut self, doc: &DocId) {
        let author = self.node.author();
        if self.repair.own_events.get(doc).is_some_and(|had| self.own_events(doc) >= *had)
            && self.node.allow_edits(doc)
        {
            self.repair.own_events.remove(doc);
            if let Some(held) = self.node.doc_mut(doc) {
                held.set_author(author);
            }
        }
        if let Some(store) = self.store.as_ref().filter(|store| store.state.health().has_damage())
            && let (Some(kind), Some(durable)) = (self.node.kind(doc), self.node.durable(doc))
        {
            store.state.health().release_if_restored(doc, kind, durable);
        }
    }

    /// Stores documents again that are damaged on disk but intact in memory, and tells the store when the lane has caught up.
    /// Everything that the node has output must be with the store.
    pub(super) async fn repair(&mut self) {
        let Some(store) = &self.store else { return };
        self.repair.suspects.extend(store.state.take_suspects(self.lane));
        for (doc, why) in std::mem::take(&mut self.repair.suspects) {
            match (self.node.kind(&doc), self.node.doc(&doc)) {
                (None | Some(Kind::DELETED), _) => {}
                (Some(kind), Some(held)) => {
                    let delta = Arc::new(held.delta_since(&VersionVector::new()));
                    store.rewrite(Record { doc, kind, delta }, &why).await;
                }
                (Some(_), None) => drop(self.repair.suspects.insert(doc, why)),
            }
        }
        if std::mem::take(&mut self.repair.is_in_step)
            && store.state.health().has_damage()
            && self.is_caught_up()
        {
            store.mark_caught_up(self.lane).await;
        }
        // A lent document comes back by itself. An evicted one is loaded now, which quarantines it.
        for doc in Vec::from_iter(self.repair.suspects.keys().cloned()) {
            self.node.ensure(&doc);
            self.handle_outputs();
        }
    }

    /// Whether the lane has been in step with a daemon that carries all its documents, or wants none.
    fn is_caught_up(&self) -> bool {
        let wanted = &self.node.config().interest;
        let mut daemons = self.node.links().filter(|(_, peer, _)| peer.role == Role::Daemon);
        let carries_all =
            |link| self.node.peer_interest(link).is_some_and(|theirs| theirs.includes_all(wanted));
        wanted.prefixes.is_empty() && wanted.names.is_empty()
            || daemons.any(|(link, ..)| self.node.is_in_step(link) && carries_all(link))
    }
}
