//! Queues of messages that wait for a client or a backend to read them, with a limit on their bytes.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// How many bytes of messages may wait for one connection.
const MAX_WAITING_BYTES: usize = 8 << 20;
/// What each waiting message counts in addition to its text.
const OVERHEAD: usize = 128;

/// The room for the waiting messages of one connection, which all its queues share.
#[derive(Debug)]
pub(crate) struct Backlog(Arc<Semaphore>);

impl Default for Backlog {
    fn default() -> Self {
        Backlog(Arc::new(Semaphore::new(MAX_WAITING_BYTES)))
    }
}

impl Backlog {
    pub(super) fn queue<T>(&self) -> (Outbox<T>, Inbox<T>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (Outbox { sender, room: Arc::clone(&self.0) }, Inbox(receiver))
    }
}

/// The sending end of a queue.
#[derive(Debug)]
pub(super) struct Outbox<T> {
    sender: mpsc::UnboundedSender<(T, OwnedSemaphorePermit)>,
    room: Arc<Semaphore>,
}

impl<T> Outbox<T> {
    /// Queues a message of this size. Returns `false` if there is no room for it.
    pub(super) fn push(&self, message: T, bytes: usize) -> bool {
        let cost = u32::try_from(bytes + OVERHEAD).unwrap_or(u32::MAX);
        let Ok(room) = Arc::clone(&self.room).try_acquire_many_owned(cost) else { return false };
        let _ = self.sender.send((message, room)); // fails if the reader has left
        true
    }

    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

/// The receiving end of a queue.
pub(crate) struct Inbox<T>(mpsc::UnboundedReceiver<(T, OwnedSemaphorePermit)>);

impl<T> Inbox<T> {
    /// The next message, or `None` if no more will come. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<T> {
        self.0.recv().await.map(|(message, _room)| message)
    }
}
