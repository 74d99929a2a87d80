//! [`LaneStore`]: a lane's store, with the state that only its kind needs.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::sync::{DocId, Kind, LinkId};
use sync_daemon_store::embedded::Store;
use sync_daemon_store::storage::shared::{Mailbox, Predecessor, SharedStore};
use sync_daemon_store::storage::{Guard, Record, Storage, Violation};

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

    pub(super) fn queue(&self, lane: usize) -> StoreQueue {
        match self {
            Self::Memory => StoreQueue::Memory,
            Self::Embedded { store, .. } => StoreQueue::Embedded { store: store.clone(), lane },
            Self::Shared { follower, .. } => {
                StoreQueue::Shared { store: follower.shared_store(), mailbox: Arc::clone(follower.mailbox()) }
            }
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

/// A delta on its way to the store.
pub(super) struct Append {
    pub(super) record: Record,
    pub(super) guard: Option<Box<Guard>>,
    /// Whether it may [share a later commit](Store::append_typed).
    pub(super) is_typed: bool,
    /// The commit that a shared store must have first.
    pub(super) after: Predecessor,
}

/// The calls of a lane's store that wait. The lane's task makes them without holding the driver.
pub(super) enum StoreQueue {
    Memory,
    Embedded { store: Store, lane: usize },
    Shared { store: Arc<dyn SharedStore>, mailbox: Arc<Mailbox> },
}

impl StoreQueue {
    pub(super) fn embedded(&self) -> Option<&Store> {
        if let Self::Embedded { store, .. } = self { Some(store) } else { None }
    }

    /// Waits until the store has news for the lane.
    pub(super) async fn reported(&self) {
        match self {
            Self::Memory => std::future::pending().await,
            Self::Embedded { store, lane } => store.state.changed(*lane).await,
            Self::Shared { mailbox, .. } => mailbox.arrived().await,
        }
    }

    /// Passes a delta to the store. See [`Storage::append`].
    pub(super) async fn append(
        &self,
        Append { record, guard, is_typed, after }: Append,
    ) -> Result<(), Violation> {
        match self {
            Self::Memory => {}
            Self::Embedded { store, .. } if is_typed => store.append_typed(record).await,
            Self::Embedded { store, .. } => Storage::append(store, record, guard).await?,
            // Other members of a fleet get an edit only after its commit, so there it must not wait for a later one.
            Self::Shared { store, .. } => store.append_after(record, guard, after).await,
        }
        Ok(())
    }
}
