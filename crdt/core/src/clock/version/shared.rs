//! What version trees need in order to share nodes: a pointer that copies on write, and a memo of comparisons.
//!
//! Both need atomic read-modify-write operations. On the few processors without them, nodes are copied and
//! every comparison is computed in full.

use core::sync::atomic::AtomicUsize;
use core::sync::atomic::Ordering::Relaxed;

#[cfg(target_has_atomic = "ptr")]
mod target {
    use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    pub(in crate::clock::version) use alloc::sync::Arc as Shared;

    pub(in crate::clock::version) fn make_mut<T: Clone>(shared: &mut Shared<T>) -> &mut T {
        Shared::make_mut(shared)
    }

    /// A number that has not been returned before, or 0 once all are used up.
    pub(super) fn new_label() -> usize {
        static NEXT: AtomicUsize = AtomicUsize::new(1);
        NEXT.try_update(Relaxed, Relaxed, |label| label.checked_add(1)).unwrap_or(0)
    }
}

#[cfg(not(target_has_atomic = "ptr"))]
mod target {
    pub(in crate::clock::version) use alloc::boxed::Box as Shared;

    pub(in crate::clock::version) fn make_mut<T>(shared: &mut Shared<T>) -> &mut T {
        shared
    }

    pub(super) fn new_label() -> usize {
        0
    }
}

pub(super) use target::{Shared, make_mut};

/// What comparisons have shown about a node, so that they need not be repeated. It affects only speed.
///
/// A label stands for one content for ever, and 0 for none. Every value that is stored is true by itself, so
/// threads may race to store them. A node that changes must get a new memo.
#[derive(Debug, Default)]
pub(super) struct Memo {
    /// The label of this node's content.
    label: AtomicUsize,
    /// The label of some content that covers it.
    covered_by: AtomicUsize,
}

/// A node is cloned in order to be changed, so the clone starts without a memo.
impl Clone for Memo {
    fn clone(&self) -> Self {
        Memo::default()
    }
}

impl Memo {
    /// Whether this node is known to cover the other.
    pub(super) fn covers(&self, other: &Memo) -> bool {
        let label = self.label.load(Relaxed);
        label != 0 && (label == other.label.load(Relaxed) || label == other.covered_by.load(Relaxed))
    }

    /// Records that this node covers the other.
    pub(super) fn record_covers(&self, other: &Memo) {
        other.covered_by.store(self.label(), Relaxed);
    }

    /// Records that the nodes are equal. Both take the older label, so that all equal nodes end with the same.
    pub(super) fn record_equal(&self, other: &Memo) {
        let label = match (self.label(), other.label.load(Relaxed)) {
            (label, 0) | (0, label) => label,
            (ours, theirs) => ours.min(theirs),
        };
        self.label.store(label, Relaxed);
        other.label.store(label, Relaxed);
    }

    fn label(&self) -> usize {
        let mut label = self.label.load(Relaxed);
        if label == 0 {
            label = target::new_label();
            self.label.store(label, Relaxed);
        }
        label
    }
}
