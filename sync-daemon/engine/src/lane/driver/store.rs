//! [`LaneStore`]: a lane's store, with the state that only its kind needs.

use crdt::VersionVector;
use crdt::sync::{DocId, Kind, LinkId};
use sync_daemon_store::internal::embedded::Store;
use sync_daemon_store::internal::storage::Storage;

use super::Node;
use super::repair::Rewrites;
use super::shared::{Follower, LinkHolds};
use crate::backend::Backend;

pub(super) enum LaneStore {
    Memory,
    Embedded { store: Store, rewrites: Rewrites, has_unsaved_copy: bool },
    Shared { follower: Box<Follower>, holds: LinkHolds },
}

impl LaneStore {
    pub(super) fn new(lane: usize, backend: &Backend) -> Self {
        match backend {
            Backend::Memory => Self::Memory,
            Backend::Embedded { opened, .. } => {
                let store = opened.store.clone();
                Self::Embedded { store, rewrites: Rewrites::new(), has_unsaved_copy: false }
            }
            Backend::Shared { store, .. } => {
                let follower = Box::new(Follower::new(lane, store.clone()));
                Self::Shared { follower, holds: LinkHolds::default() }
            }
        }
    }

    /// The interface that both kinds of store have.
    pub(super) fn storage(&self) -> Option<&dyn Storage> {
        match self {
            Self::Memory => None,
            Self::Embedded { store, .. } => Some(store),
            Self::Shared { follower, .. } => Some(follower.store()),
        }
    }

    pub(super) fn embedded(&self) -> Option<&Store> {
        if let Self::Embedded { store, .. } = self { Some(store) } else { None }
    }

    pub(super) fn follower(&self) -> Option<&Follower> {
        if let Self::Shared { follower, .. } = self { Some(follower) } else { None }
    }

    pub(super) fn follower_mut(&mut self) -> Option<&mut Follower> {
        if let Self::Shared { follower, .. } = self { Some(follower) } else { None }
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.storage()?.failure()
    }

    /// Waits until the store has news for the lane. With `&self`, the future would not be `Send`.
    pub(super) async fn reported(&mut self, lane: usize) {
        match self {
            Self::Memory => std::future::pending().await,
            Self::Embedded { store, .. } => store.state.changed(lane).await,
            Self::Shared { follower, .. } => follower.mailbox().arrived().await,
        }
    }

    pub(super) fn request_compaction(&self, doc: DocId) {
        match self {
            Self::Memory => {}
            Self::Embedded { store, .. } => store.state.request_compaction(doc),
            Self::Shared { follower, .. } => follower.store().request_compaction(doc),
        }
    }

    pub(super) fn has_waiting_messages(&self, link: LinkId) -> bool {
        matches!(self, Self::Shared { holds, .. } if holds.has_waiting_messages(link))
    }

    /// Whether all of a document's earlier content is missing because its stored copy is damaged. Such a
    /// document must not be served as if it did not exist, or as if it had only the edits made since.
    pub(super) fn is_lost(&self, node: &Node, doc: &DocId) -> bool {
        match self {
            Self::Memory => false,
            _ if node.kind(doc) == Some(Kind::DELETED) => false,
            Self::Embedded { store, .. } => {
                store.state.health().is_lost(doc, node.version(doc).unwrap_or(&VersionVector::new()))
            }
            Self::Shared { follower, .. } => follower.is_wholly_damaged(node, doc),
        }
    }
}
