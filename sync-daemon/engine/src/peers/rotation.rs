//! [`Rotation`]: the order in which a peer that fails over tries its addresses.

use std::collections::VecDeque;

use tokio::sync::watch;

/// The numbers of the addresses. Only the first one may be dialed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rotation(watch::Sender<VecDeque<u64>>);

/// The place of one address in a rotation, which it leaves when this is dropped.
#[derive(Debug)]
pub(super) struct Place {
    rotation: Rotation,
    number: u64,
}

impl Rotation {
    /// Adds an address after all others.
    pub(super) fn join(&self) -> Place {
        let mut number = 0;
        self.0.send_modify(|order| {
            number = order.iter().max().map_or(0, |highest| highest + 1);
            order.push_back(number);
        });
        Place { rotation: self.clone(), number }
    }
}

impl Place {
    pub(super) async fn wait_for_turn(&self) {
        // This holds the sender, so the channel cannot close.
        let _ = self.rotation.0.subscribe().wait_for(|order| order.front() == Some(&self.number)).await;
    }

    /// Lets all other addresses go first.
    pub(super) fn give_way(&self) {
        self.rotation.0.send_modify(|order| {
            order.retain(|number| *number != self.number);
            order.push_back(self.number);
        });
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.rotation.0.send_modify(|order| order.retain(|number| *number != self.number));
    }
}
