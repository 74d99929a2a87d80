//! [`Pace`]: tells a lone edit, which goes out at once, from one in a busy document, which waits for others.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A document is busy if two clients edit it within this time.
const AFTER_OTHERS: Duration = Duration::from_millis(20);
/// One client alone makes it busy only if its edits are so close that several would be gathered.
const AFTER_OWN: Duration = Duration::from_millis(4);

/// One client's view of how quickly the edits of a document follow each other.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// When the document was last edited, and by which client.
    last: Arc<Mutex<Option<(Instant, u64)>>>,
    client: u64,
}

impl Pace {
    /// The view of a client that none of the earlier calls has returned.
    pub(super) fn next_client(&mut self) -> Pace {
        self.client += 1;
        Pace { last: Arc::clone(&self.last), client: self.client }
    }

    /// Records an edit of this client, and returns whether the document is busy.
    pub(super) fn record_edit(&self, now: Instant) -> bool {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner).replace((now, self.client));
        last.is_some_and(|(at, client)| {
            now - at < if client == self.client { AFTER_OWN } else { AFTER_OTHERS }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_is_lone_unless_another_came_just_before() {
        let (mut room, start) = (Pace::default(), Instant::now());
        let clients = [room.next_client(), room.next_client()];
        let edits = [(0, 0), (0, 10), (0, 11), (1, 21), (0, 40), (1, 60), (1, 70)];
        let busy = edits.map(|(client, ms)| clients[client].record_edit(start + Duration::from_millis(ms)));
        assert_eq!(busy, [false, false, true, true, true, false, false]);
    }
}
