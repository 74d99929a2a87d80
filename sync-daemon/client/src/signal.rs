//! [`Signal`]: a value that watchers follow until the client stops.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

/// A watch channel that can be closed while its owner lives on, as a handle does after a shutdown.
#[derive(Debug)]
pub(crate) struct Signal<T> {
    sender: Mutex<Option<watch::Sender<T>>>,
    /// It has the last value even after the channel was closed.
    receiver: watch::Receiver<T>,
}

impl<T> Signal<T> {
    pub(crate) fn new(value: T) -> Self {
        let (sender, receiver) = watch::channel(value);
        Signal { sender: Mutex::new(Some(sender)), receiver }
    }

    /// `None` once the signal is closed. The watchers end only when the senders that it has given out are dropped too.
    pub(crate) fn sender(&self) -> Option<watch::Sender<T>> {
        lock(&self.sender).clone()
    }

    pub(crate) fn send(&self, value: T) {
        if let Some(sender) = self.sender() {
            sender.send_replace(value);
        }
    }

    /// A receiver that has seen the present value.
    pub(crate) fn watch(&self) -> watch::Receiver<T> {
        let mut receiver = self.receiver.clone();
        receiver.mark_unchanged();
        receiver
    }

    pub(crate) fn close(&self) {
        lock(&self.sender).take();
    }
}

/// A panic in the app's code must not make the handle unusable.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
