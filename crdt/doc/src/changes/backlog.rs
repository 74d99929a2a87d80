//! [`Backlog`]: a growing list that can be checkpointed without being copied.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Items that a document collects for an app: patches and undo steps.
#[derive(Debug)]
pub(crate) struct Backlog<T> {
    /// The items from before the last checkpoint, which shares them.
    earlier: Option<Arc<Mutex<Vec<T>>>>,
    recent: Vec<T>,
}

fn lock<T>(items: &Mutex<Vec<T>>) -> MutexGuard<'_, Vec<T>> {
    items.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<T> Backlog<T> {
    /// The items since the last checkpoint.
    pub(crate) fn recent(&mut self) -> &mut Vec<T> {
        &mut self.recent
    }

    /// Removes and returns all items.
    pub(crate) fn take(&mut self) -> Vec<T> {
        let Some(earlier) = self.earlier.take() else { return std::mem::take(&mut self.recent) };
        let mut all = std::mem::take(&mut *lock(&earlier));
        all.append(&mut self.recent);
        all
    }

    /// A backlog with the items that are here now, unless they are taken first. `add` appends one recent item to the
    /// earlier ones.
    pub(crate) fn checkpoint(&mut self, mut add: impl FnMut(&mut Vec<T>, T)) -> Self {
        let mut earlier = lock(self.earlier.get_or_insert_default());
        self.recent.drain(..).for_each(|item| add(&mut earlier, item));
        drop(earlier);
        Backlog { earlier: self.earlier.clone(), recent: Vec::new() }
    }
}

impl<T> Default for Backlog<T> {
    fn default() -> Self {
        Backlog { earlier: None, recent: Vec::new() }
    }
}

/// A clone shares nothing with the original.
impl<T: Clone> Clone for Backlog<T> {
    fn clone(&self) -> Self {
        let earlier = self.earlier.as_deref().map(|items| Arc::new(Mutex::new(lock(items).clone())));
        Backlog { earlier, recent: self.recent.clone() }
    }
}
