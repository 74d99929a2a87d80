//! [`Waiters`]: tasks that wait for a condition on a document, such as "this version is durable".
//!
//! The driver marks the documents that it changes, and only the conditions on those are checked again.

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::DocId;
use tokio::sync::oneshot;

use super::driver::Driver;

/// Cancelled waiters are swept out once at least this many documents have waiters.
const MIN_SWEEP_DOCS: usize = 1024;

/// A condition on a document. It may only become true through a change to that document, a change to the
/// links, or a failure of the store, because it is not checked at other times. It is checked at the end of the
/// turn that has made the change, so it may also do short work that would otherwise need a turn of its own.
pub type Condition = Box<dyn Fn(&Driver) -> bool + Send>;

struct Waiter {
    condition: Condition,
    reply: oneshot::Sender<()>,
}

impl Waiter {
    fn is_cancelled(&self) -> bool {
        self.reply.is_closed()
    }
}

/// The waiters of one lane.
#[derive(Default)]
pub(super) struct Waiters {
    by_doc: SortedMap<DocId, Vec<Waiter>>,
    /// How many documents had waiters after the last sweep. The next sweep comes when that has doubled.
    after_sweep: usize,
    /// The documents whose conditions need to be checked again.
    changed: SortedSet<DocId>,
    all_changed: bool,
}

impl Waiters {
    /// Adds a waiter whose condition does not hold yet.
    pub(super) fn add(&mut self, doc: DocId, condition: Condition, reply: oneshot::Sender<()>) {
        if self.by_doc.len() >= MIN_SWEEP_DOCS.max(2 * self.after_sweep) {
            self.by_doc.retain(|_, waiters| !waiters.iter().all(Waiter::is_cancelled));
            self.after_sweep = self.by_doc.len();
        }
        let waiters = self.by_doc.entry(doc).or_default();
        if waiters.len() == waiters.capacity() {
            waiters.retain(|waiter| !waiter.is_cancelled());
        }
        waiters.push(Waiter { condition, reply });
    }

    /// Whether anything waits for a condition on this document.
    pub(super) fn has_any(&self, doc: &DocId) -> bool {
        self.by_doc.get(doc).is_some_and(|waiters| !waiters.iter().all(Waiter::is_cancelled))
    }

    pub(super) fn mark_changed(&mut self, doc: DocId) {
        self.changed.insert(doc);
    }

    /// Marks every condition for checking, because the links have changed or the store has failed.
    pub(super) fn mark_all_changed(&mut self) {
        self.all_changed = true;
    }

    /// Checks the marked conditions, and wakes the waiters whose conditions hold.
    pub(super) fn wake(&mut self, driver: &Driver) {
        let wake_met = |waiters: &mut Vec<Waiter>| {
            for waiter in waiters.extract_if(.., |waiter| (waiter.condition)(driver) || waiter.is_cancelled())
            {
                let _ = waiter.reply.send(());
            }
            !waiters.is_empty()
        };
        let changed = std::mem::take(&mut self.changed);
        if std::mem::take(&mut self.all_changed) {
            self.by_doc.retain(|_, waiters| wake_met(waiters));
            return;
        }
        for doc in changed {
            if self.by_doc.get_mut(&doc).is_some_and(|waiters| !wake_met(waiters)) {
                self.by_doc.remove(&doc);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clients ask for documents that nobody has, and then disconnect.
    #[test]
    fn cancelled_waiters_do_not_pile_up() {
        let mut waiters = Waiters::default();
        for n in 0..4 * MIN_SWEEP_DOCS {
            waiters.add(format!("none/{n}").parse().unwrap(), Box::new(|_| false), oneshot::channel().0);
        }
        assert!(waiters.by_doc.len() <= MIN_SWEEP_DOCS);
    }
}
