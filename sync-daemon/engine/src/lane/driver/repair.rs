//! [`Repair`]: a lane's part in repairing a damaged store.

use std::sync::Arc;

use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::embedded::Store;
use sync_daemon_store::storage::Record;

use super::Node;
use super::membership::daemon_links;

/// The damage that a lane is repairing.
#[derive(Debug, Default)]
pub(super) struct Repair {
    /// Documents that could not be loaded, with the number of this peer's own events in each. Local edits are
    /// refused until those events are back, because a new event would otherwise reuse one of their ids.
    own_events: SortedMap<DocId, u64>,
}

impl Repair {
    /// Records that a document could not be read, before the node drops it.
    pub(super) fn mark_unreadable(&mut self, node: &Node, doc: &DocId) {
        let own = own_events(node, doc);
        let known = self.own_events.entry(doc.clone()).or_default();
        *known = own.max(*known);
    }

    /// Ends the quarantine of a document once everything that it lost is durable again, and allows edits to it as soon as that
    /// is safe.
    pub(super) fn check_restored(&mut self, node: &mut Node, store: Option<&Store>, doc: &DocId) {
        let author = node.author_of(doc);
        if self.own_events.get(doc).is_some_and(|had| own_events(node, doc) >= *had) && node.allow_edits(doc)
        {
            self.own_events.remove(doc);
            if let Some(held) = node.doc_mut(doc) {
                held.set_author(author);
            }
        }
        if let Some(store) = store.filter(|store| store.state.health().has_damage())
            && let (Some(kind), Some(durable)) = (node.kind(doc), node.durable(doc))
        {
            store.state.health().release_if_restored(doc, kind, durable);
        }
    }
}

/// The part of a repair that only the embedded store needs.
pub(super) struct Rewrites {
    /// Documents that compaction could not read, with the reasons, until they are in memory or in quarantine.
    suspects: SortedMap<DocId, String>,
    /// Whether a link has come into step since the last check.
    is_in_sync: bool,
}

impl Rewrites {
    pub(super) fn new() -> Self {
        // A lane that wants no documents has caught up without any link.
        Rewrites { suspects: SortedMap::new(), is_in_sync: true }
    }

    pub(super) fn mark_in_sync(&mut self) {
        self.is_in_sync = true;
    }

    /// Takes the suspects that are intact in memory, to be stored again.
    pub(super) fn take_repairs(&mut self, node: &Node, store: &Store, lane: usize) -> Repairs {
        self.suspects.extend(store.state.take_suspects(lane));
        let mut rewrites = Vec::new();
        for (doc, why) in std::mem::take(&mut self.suspects) {
            match (node.kind(&doc), node.doc(&doc)) {
                (None | Some(Kind::DELETED), _) => {}
                (Some(kind), Some(held)) => {
                    let delta = Arc::new(held.delta_since(&VersionVector::new()));
                    rewrites.push((Record { doc, kind, delta, stamp: None }, why));
                }
                (Some(_), None) => drop(self.suspects.insert(doc, why)),
            }
        }
        let has_caught_up =
            std::mem::take(&mut self.is_in_sync) && store.state.health().has_damage() && is_caught_up(node);
        Repairs { rewrites, caught_up: has_caught_up.then_some(lane) }
    }

    /// The suspects that are not in memory.
    pub(super) fn absent_suspects(&self) -> Vec<DocId> {
        self.suspects.keys().cloned().collect()
    }
}

/// What a lane has to tell the embedded store about its damage.
pub(super) struct Repairs {
    /// Whole documents, each with the reason why its stored copy cannot be read.
    pub(super) rewrites: Vec<(Record, String)>,
    /// The number of the lane, if that has just caught up with a daemon.
    pub(super) caught_up: Option<usize>,
}

fn own_events(node: &Node, doc: &DocId) -> u64 {
    node.version(doc).map_or(0, |version| version.get(node.author_of(doc)))
}

/// Whether the lane has been in sync with a daemon that carries all its documents, or wants none.
fn is_caught_up(node: &Node) -> bool {
    let wanted = &node.config().interest;
    let carries_all = |link| node.peer_interest(link).is_some_and(|theirs| theirs.includes_all(wanted));
    wanted.prefixes.is_empty() && wanted.names.is_empty()
        || daemon_links(node).any(|link| node.is_in_step(link) && carries_all(link))
}
