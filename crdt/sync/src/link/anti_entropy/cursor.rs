//! [`FeedCursor`]: how much of our change feed has been delivered on one link.

use crate::frame::Frame;

/// Between daemons, a cursor that has moved by less than this waits for a message to join. Without it, the peer would only
/// hear again of a few documents after a reconnect, which costs less than a packet.
const WORTH_A_MESSAGE: u64 = 16;

/// The position in our feed of the peer on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct FeedCursor {
    /// The peer has, or was told of, all changes up to here; `None` if that is unknown.
    position: Option<u64>,
    /// The position in the last Cursor frame.
    sent: u64,
    /// Whether the position has moved since then, and whether that is worth a message.
    is_new: bool,
    send: bool,
}

impl FeedCursor {
    pub(crate) fn position(&self) -> Option<u64> {
        self.position
    }

    /// Starts from the position that the peer has returned, and so knows already.
    pub(super) fn resume_from(&mut self, position: u64) {
        self.position = Some(position);
    }

    /// Moves the cursor, and schedules a Cursor frame if the peer has not been told this much.
    pub(super) fn advance(&mut self, position: u64, is_between_daemons: bool) {
        self.position = Some(position);
        let may_wait = is_between_daemons && self.sent > 0;
        let least = if may_wait { WORTH_A_MESSAGE } else { 1 };
        self.is_new = position > self.sent;
        self.send = position.saturating_sub(self.sent) >= least;
    }

    /// Whether a Cursor frame should join the next message.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_new
    }

    pub(crate) fn has_work(&self) -> bool {
        self.send
    }

    pub(super) fn next_frame(&mut self) -> Frame {
        self.sent = self.position.unwrap_or_default();
        self.is_new = false;
        self.send = false;
        Frame::Cursor(self.sent)
    }
}
