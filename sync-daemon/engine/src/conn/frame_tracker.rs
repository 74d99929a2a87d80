//! [`Frames`]: how far a client's frames have been read (RFC 6455, section 5.2).
//!
//! The WebSocket layer keeps a buffer for as long a frame as it has received. So after a long message that layer is replaced. For
//! this, nothing of the next message may have been read yet.

use std::io::Cursor;

use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::OpCode;

/// A message is long if it has more bytes than this; some more if it ends in the same read.
pub(super) const LONG: u64 = 64 << 10;
/// The longest header of a frame.
const MAX_HEADER: usize = 14;

#[derive(Debug, Default)]
pub(super) struct Frames {
    /// An incomplete header.
    header: Vec<u8>,
    /// How many bytes of the current frame are still to come.
    left: u64,
    /// Whether the current message has further frames, and its size so far.
    goes_on: bool,
    size: u64,
    /// Whether a long message has begun. Since then, each read has ended with a frame at the latest.
    was_long: bool,
}

impl Frames {
    /// How many bytes to read at most: after a long message has begun, none of the next one.
    pub(super) fn room(&self) -> u64 {
        if self.was_long { self.left.max(1) } else { u64::MAX }
    }

    /// Whether there was a long message, and nothing has been read after it.
    pub(super) fn end_long(&self) -> bool {
        self.was_long && self.left == 0 && !self.goes_on && self.header.is_empty()
    }

    /// Follows the bytes that were read.
    pub(super) fn read(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let payload = self.left.min(bytes.len() as u64);
            self.left -= payload;
            bytes = bytes.get(payload as usize..).unwrap_or_default();
            let known = self.header.len();
            self.header.extend(bytes.iter().take(MAX_HEADER - known));
            let mut at = Cursor::new(&self.header);
            let Ok(Some((header, len))) = FrameHeader::parse(&mut at) else { break }; // incomplete, or invalid
            bytes = bytes.get((at.position() as usize).saturating_sub(known)..).unwrap_or_default();
            self.header.clear();
            self.left = len;
            if let OpCode::Data(_) = header.opcode {
                self.size = if self.goes_on { self.size.saturating_add(len) } else { len };
                self.goes_on = !header.is_final;
            }
        }
        let is_whole = self.left == 0 && !self.goes_on;
        self.was_long |= !is_whole && self.size > LONG;
    }
}
