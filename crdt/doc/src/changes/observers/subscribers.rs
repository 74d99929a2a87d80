//! [`Subscribers`]: the listeners of a document, and the [`Subscription`]s that keep them.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::changes::change::Change;

pub(crate) type Listener = Box<dyn FnMut(&Change) + Send>;

/// The listeners of a document. A copy of the document starts with none.
#[derive(Default)]
pub(super) struct Subscribers {
    all: Vec<Weak<Mutex<Listener>>>,
}

impl Subscribers {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.all.iter().all(|listener| listener.strong_count() == 0)
    }

    pub(super) fn add(&mut self, listener: Listener) -> Subscription {
        let listener = Arc::new(Mutex::new(listener));
        self.all.retain(|listener| listener.strong_count() > 0);
        self.all.push(Arc::downgrade(&listener));
        Subscription { _listener: listener }
    }

    pub(super) fn contains(&self, subscription: &Subscription) -> bool {
        self.all
            .iter()
            .any(|listener| std::ptr::addr_eq(listener.as_ptr(), Arc::as_ptr(&subscription._listener)))
    }

    /// Adds the listeners of `earlier` in front of these.
    pub(super) fn prepend(&mut self, earlier: &Subscribers) {
        self.all.splice(..0, earlier.all.iter().filter(|listener| listener.strong_count() > 0).cloned());
    }

    pub(super) fn notify(&self, change: &Change) {
        for listener in self.all.iter().filter_map(Weak::upgrade) {
            (listener.lock().unwrap_or_else(PoisonError::into_inner))(change);
        }
    }
}

impl Clone for Subscribers {
    fn clone(&self) -> Self {
        Subscribers::default()
    }
}

impl fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} subscribers", self.all.len())
    }
}

/// Keeps a listener subscribed; dropping this ends the subscription. See [`Doc::subscribe`](crate::Doc::subscribe).
#[must_use = "a subscription ends when this is dropped"]
pub struct Subscription {
    _listener: Arc<Mutex<Listener>>,
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Subscription")
    }
}
