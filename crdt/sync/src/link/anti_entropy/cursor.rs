//! [`FeedCursor`]: how much of our change feed has been delivered on one link.

use crate::frame::Frame;

/// The position in our feed of the peer on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct FeedCursor {
    /// The peer has, or was told of, all changes up to here; `None` if that is unknown.
    position: Option<u64>,
    /// The position in the last Cursor frame.
    sent: u64,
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
    pub(super) fn advance(&mut self, position: u64) {
        self.position = Some(position);
        self.send = position > self.sent;
    }

    pub(crate) fn has_work(&self) -> bool {
        self.send
    }

    pub(super) fn next_frame(&mut self) -> Frame {
        (self.send, self.sent) = (false, self.position.unwrap_or_default());
        Frame::Cursor(self.sent)
    }
}
