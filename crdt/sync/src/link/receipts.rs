//! Tells a Want for events that were lost from one that has only crossed them on the line.
//!
//! A link delivers every frame in order, so both sides count its content frames, and a Want follows the number that
//! its sender has received. Suppose that a document went out in frame 40. A Want after "Received 25" has crossed it,
//! and is ignored. One after "Received 40" shows that the peer has dropped the delta, which is then sent again.
//!
//! A node that cannot use what it has received asks *afresh*: it claims to have received every frame. The peer then sends
//! all that the Want names again in one delta, including what is still on the line.

use crdt_core::{ReplicaId, VersionVector};

use crate::frame::Frame;

/// The numbers of content frames on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Receipts {
    sent: u64,
    received: u64,
    /// The number in our last Received frame, and that in the peer's.
    told: Option<u64>,
    delivered: Option<u64>,
}

impl Receipts {
    pub(super) fn count_sent(&mut self, frame: &Frame) {
        self.sent += u64::from(frame.is_content());
    }

    pub(super) fn count_received(&mut self, frame: &Frame) {
        self.received += u64::from(frame.is_content());
        if let Frame::Received(frames) = frame {
            self.delivered = Some(*frames);
        }
    }

    /// The number of our latest content frame.
    pub(super) fn sent(&self) -> u64 {
        self.sent
    }

    /// How many of our frames the peer had when it wrote its Want. If it has not said, the Want counts as a loss, since
    /// sending again is always safe.
    pub(super) fn delivered(&self) -> u64 {
        self.delivered.unwrap_or(u64::MAX)
    }

    /// The frame that precedes a Want, unless the peer knows its number already.
    pub(super) fn next_frame(&mut self, is_afresh: bool) -> Option<Frame> {
        let received = if is_afresh { u64::MAX } else { self.received };
        let told = self.told.replace(received);
        (told != self.told).then_some(Frame::Received(received))
    }
}

/// Which frames have carried one document.
#[derive(Clone, Debug, Default)]
pub(super) struct InFlight {
    last_frame: u64,
    /// An earlier frame, and the version that the peer should have after it. A busy document always has a delta on
    /// its way, so `last_frame` alone would never reveal a loss.
    checkpoint: Option<Box<(u64, VersionVector)>>,
}

impl InFlight {
    pub(super) fn last_frame(&self) -> u64 {
        self.last_frame
    }

    pub(super) fn record_frame(&mut self, number: u64) {
        self.last_frame = number;
    }

    /// Whether an author's event after `seq` may be in a frame after the `delivered` ones.
    pub(super) fn may_carry(&self, author: ReplicaId, seq: u64, delivered: u64) -> bool {
        let checkpoint = self.checkpoint.as_deref();
        let was_due = checkpoint.is_some_and(|(frame, due)| *frame <= delivered && due.get(author) > seq);
        self.last_frame > delivered && !was_due
    }

    pub(super) fn clear_checkpoint(&mut self) {
        self.checkpoint = None;
    }

    /// Notes that no later frame will bring any of `known`. A checkpoint stays until the peer has passed it, because
    /// frequent Wants would otherwise keep it out of reach.
    pub(super) fn set_checkpoint(&mut self, known: &VersionVector, delivered: u64) {
        if self.checkpoint.as_deref().is_none_or(|(frame, _)| *frame <= delivered) {
            self.checkpoint = Some(Box::new((self.last_frame, known.clone())));
        }
    }
}

#[cfg(test)]
mod tests {
    use crdt_core::Span;

    use super::*;
    use crate::link::peer_doc::PeerDocState;

    const AUTHOR: ReplicaId = ReplicaId::MIN;

    /// Sends the author's event of this number in the frame of the same number.
    fn send(state: &mut PeerDocState, number: u64) {
        state.record_sent(&[Span { replica: AUTHOR, after: number - 1, to: number }]);
        state.record_frame(number);
    }

    /// Returns where the next delta starts.
    fn want(state: &mut PeerDocState, seq: u64, delivered: u64) -> u64 {
        state.record_want(&[(AUTHOR, seq)], delivered, |_, _| false);
        state.known().get(AUTHOR)
    }

    #[test]
    fn only_a_want_from_after_the_arrival_counts_as_a_loss() {
        let mut state = PeerDocState::default();
        send(&mut state, 1);
        assert_eq!(want(&mut state, 0, 0), 1);
        assert_eq!(want(&mut state, 0, 1), 0);
        send(&mut state, 2);
        assert_eq!(want(&mut state, 0, 1), 2, "the repetition is on its way");
    }

    #[test]
    fn a_loss_is_found_in_a_document_that_always_has_deltas_on_their_way() {
        let mut state = PeerDocState::default();
        for number in 3..5 {
            send(&mut state, number);
            assert_eq!(want(&mut state, 0, number - 2), number);
        }
        send(&mut state, 5);
        assert_eq!(want(&mut state, 0, 3), 0);
    }
}
