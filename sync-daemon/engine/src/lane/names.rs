//! [`Names`]: what the lanes of a peer have found out about the documents that names stand for.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Role};
use tokio::sync::Notify;

/// The cache starts afresh when it has this many names.
const MAX_CACHED: usize = 16_384;

/// The latest document that a name is known to have had.
#[derive(Clone, Debug)]
pub(crate) struct Holder {
    pub(crate) doc: DocId,
    /// Whether it is known to have the name still. Otherwise its lane has to be asked.
    pub(crate) is_current: bool,
}

/// A cache that saves most calls a question to a lane, and the names that an app has yet to follow. The tombstones in
/// the lanes have the facts.
#[derive(Debug)]
pub(crate) struct Names {
    role: Role,
    state: Mutex<State>,
    requested: Notify,
}

#[derive(Debug, Default)]
struct State {
    holders: SortedMap<DocId, Holder>,
    to_follow: SortedSet<DocId>,
}

impl Names {
    pub(crate) fn new(role: Role) -> Self {
        Names { role, state: Mutex::default(), requested: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn holder(&self, name: &DocId) -> Holder {
        let cached = self.state().holders.get(name).cloned();
        cached.unwrap_or_else(|| Holder { doc: name.clone(), is_current: false })
    }

    /// Only the lane of the document may call this, so that it cannot overtake [`record_reuse`](Self::record_reuse).
    pub(crate) fn record_holder(&self, holder: Holder) {
        let holders = &mut self.state().holders;
        if holders.len() >= MAX_CACHED {
            holders.clear();
        }
        holders.insert(holder.doc.name(), holder);
    }

    /// Empties the cache, because a prefix was deleted or reused. Each lane calls this once it knows that.
    pub(crate) fn forget_holders(&self) {
        self.state().holders.clear();
    }

    /// Notes that a document has passed its name on.
    pub(crate) fn record_reuse(&self, doc: &DocId) {
        if let Some(holder) = self.state().holders.get_mut(&doc.name()) {
            holder.is_current = false;
        }
        self.request_follow(doc);
    }

    /// Makes an app look at what has become of a document's name. A daemon carries all documents of a name anyway.
    pub(crate) fn request_follow(&self, doc: &DocId) {
        if self.role == Role::Client {
            self.state().to_follow.insert(doc.clone());
            self.requested.notify_one();
        }
    }

    /// Waits until there are such requests.
    pub(crate) async fn take_requests(&self) -> SortedSet<DocId> {
        self.requested.notified().await;
        std::mem::take(&mut self.state().to_follow)
    }
}
