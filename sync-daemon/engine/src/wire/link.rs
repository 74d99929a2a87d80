//! How lanes send on a link: their messages are compressed, paced, and followed by the pings that measure the line.

use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::compression::{COMPRESSED, Deflater};
use super::throttle::Pace;
use super::{BINARY, PING, Refusal, Wire};
use crate::net::greeting::Terms;

const FAR_ROUND_TRIP: Duration = Duration::from_millis(200);
const MAX_GATHERING: Duration = Duration::from_millis(100);

impl Wire {
    /// Applies what the two sides of a new link have agreed on in their handshake.
    pub fn agree(&self, terms: Terms) {
        self.throttle.limit_to(terms.limit);
        if terms.compresses {
            self.deflater.get_or_init(Default::default);
            // The round trip decides whether to compress, so it is measured before there is any content.
            self.measure_round_trip();
        }
    }

    /// Whether either side may send compressed messages.
    pub(crate) fn compresses(&self) -> bool {
        self.deflater.get().is_some()
    }

    /// The round trip of the line without this side's own load; zero until it has been measured.
    pub fn round_trip(&self) -> Duration {
        self.throttle.round_trip()
    }

    /// Whether the connection can take a message of a lane now. If not, the lane is notified when it can.
    pub(crate) fn has_room(&self, lane: usize) -> bool {
        let mut out = self.out();
        let bit = 1 << lane;
        if out.busy & bit != 0 {
            out.wanted |= bit;
        }
        out.busy & bit == 0
    }

    /// Sends frames of a lane for which there is room. `scratch` is a buffer that callers reuse.
    pub(crate) fn send(&self, lane: usize, message: &[u8], pace: Pace, scratch: &mut Vec<u8>) {
        if self.has_expired() {
            return self.close(CloseCode::Policy, Refusal::expired(&self.granted).reason());
        }
        self.meter.sent(1, message);
        scratch.clear();
        // This lock lasts until the message is written, because the peer must inflate in the same order.
        let mut deflater = self.deflater();
        let compressed = match &mut deflater {
            Some(deflater) if !self.throttle.is_fast() => deflater.deflate(message, lane as u8),
            _ => Ok(None),
        };
        match compressed {
            Ok(Some(compressed)) => self.frame(BINARY, &[&compressed, &[COMPRESSED]], scratch),
            Ok(None) => self.frame(BINARY, &[message, &[lane as u8]], scratch),
            Err(error) => {
                return self.close(CloseCode::Error, &format!("cannot compress a message: {error}"));
            }
        }

        let mut out = self.out();
        if self.throttle.charge(scratch.len(), pace) {
            self.append_ping(scratch);
            out.put(scratch);
        } else if let Some(time) = self.gathering_time() {
            out.gather(scratch, time);
        } else {
            out.put(scratch);
        }
        if !out.waiting.is_empty() {
            out.busy |= 1 << lane;
        }
    }

    /// Frees the memory for compression on both sides, if the link has not needed it for a while.
    pub(crate) fn end_idle_compression(&self) {
        if let Some(mut deflater) = self.deflater()
            && deflater.end_if_idle()
        {
            let mut frame = Vec::new();
            self.frame(BINARY, &[&[COMPRESSED]], &mut frame);
            self.out().put(&frame);
        }
    }

    pub(crate) fn handle_pong(&self, payload: &[u8]) {
        let Ok(number) = payload.try_into().map(u64::from_be_bytes) else { return };
        self.meter.record_answer(number);
        self.throttle.record_answer(number);
        if self.compresses() && self.throttle.needs_ping() {
            self.measure_round_trip();
        }
    }

    fn measure_round_trip(&self) {
        let mut out = self.out();
        let mut ping = Vec::new();
        self.append_ping(&mut ping);
        out.put(&ping);
    }

    /// How long a short message waits for others. Each packet and its acknowledgement cost over 100 bytes, which is more
    /// than a compressed record. Only a line that is slow anyway is worth that wait.
    fn gathering_time(&self) -> Option<Duration> {
        let round_trip = self.round_trip();
        (round_trip >= FAR_ROUND_TRIP).then(|| MAX_GATHERING.min(round_trip / 10))
    }

    fn append_ping(&self, frames: &mut Vec<u8>) {
        let number = self.meter.next_probe();
        self.throttle.record_ping(number);
        self.frame(PING, &[&number.to_be_bytes()], frames);
    }

    fn deflater(&self) -> Option<MutexGuard<'_, Deflater>> {
        Some(self.deflater.get()?.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
