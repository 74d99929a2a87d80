//! [`Inbox`]: the ephemeral messages that wait for one client.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::automerge::repo::Ephemeral;
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::Notify;

use crate::gateway::AT_ONCE;

/// How many bytes may wait; beyond that, the oldest messages are dropped. Clients share the memory of a message.
const MAX_BYTES: usize = 8 << 20;

/// A queue of messages from other clients, which holds bursts but does not grow without limit for a client that does not read.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    queue: Mutex<Queue>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    messages: VecDeque<Arc<Ephemeral>>,
    bytes: usize,
}

impl Queue {
    fn pop(&mut self) -> Option<Arc<Ephemeral>> {
        self.messages.pop_front().inspect(|message| self.bytes -= size(message))
    }
}

fn size(message: &Ephemeral) -> usize {
    let Ephemeral { doc, author, session, data, .. } = message;
    size_of::<Ephemeral>() + doc.as_str().len() + author.len() + session.len() + data.len()
}

impl Inbox {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn push(&self, message: Arc<Ephemeral>) {
        let mut queue = self.queue();
        queue.bytes += size(&message);
        queue.messages.push_back(message);
        while queue.bytes > MAX_BYTES
            && let Some(dropped) = queue.pop()
        {
            warn_throttled!(doc = %dropped.doc, "dropped a broadcast for an automerge-repo client that reads too slowly");
        }
        self.filled.notify_one();
    }

    /// The oldest messages, as soon as there are any. Cancel safe.
    pub(super) async fn take(&self) -> Vec<Arc<Ephemeral>> {
        while self.queue().messages.is_empty() {
            self.filled.notified().await;
        }
        let mut queue = self.queue();
        let rest = queue.bytes.saturating_sub(AT_ONCE);
        std::iter::from_fn(|| if queue.bytes > rest { queue.pop() } else { None }).collect()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_client_that_does_not_read_keeps_the_latest_messages() {
        let (inbox, doc) = (Inbox::default(), "automerge:a".parse().unwrap());
        let message = Ephemeral {
            doc,
            author: "ann".into(),
            session: "s".into(),
            count: 0,
            data: vec![0; MAX_BYTES / 32],
        };
        (0..100).for_each(|count| inbox.push(Arc::new(Ephemeral { count, ..message.clone() })));
        let kept = std::iter::from_fn(|| inbox.take().now_or_never()).flatten();
        assert!(kept.map(|message| message.count).eq(69..100));
    }
}
