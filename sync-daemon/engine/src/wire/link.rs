//! How lanes and the channel send on a link: their messages are compressed, paced, and followed by the pings that measure the line.

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::sync::PeerInfo;
use crdt::sync::internal::{Part, Subject};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::compression::{COMPRESSED, Deflater};
use super::piggyback::{PING_WITHIN, PONG_WITHIN};
use super::throttle::Pace;
use super::{BINARY, PONG, Refusal, Wire};
use crate::net::greeting::Terms;

const FAR_ROUND_TRIP: Duration = Duration::from_millis(200);
const MAX_GATHERING: Duration = Duration::from_millis(100);
/// The timers of a link's lanes fire within this time of each other.
const LANES_WITHIN: Duration = Duration::from_millis(5);
/// A ping with this byte after its number may be answered with the next packet.
const NO_HURRY: u8 = 0;
const NUMBER_BYTES: usize = 8;

/// The last bytes of the channel's messages, in the place of a lane's number.
pub(crate) const LAST_PART: u8 = 0x40;
pub(crate) const MORE_PARTS: u8 = 0x41;
const MIN_PART_BYTES: usize = 1 << 10;
const MAX_PART_BYTES: usize = 8 << 10;
/// The channel sends nothing while this many bytes wait for the socket, and looks again after a pause.
const MAX_BACKLOG: usize = 1 << 20;
const FULL_PAUSE: Duration = Duration::from_millis(10);

/// Whether somebody may be waiting for a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Haste {
    Prompt,
    /// A timer has caused it. The same timer is about to fire in the other lanes, whose messages can share its packet.
    Routine,
}

impl Wire {
    /// Applies what the two sides of a new link have agreed on in their handshake.
    pub fn agree(&self, terms: Terms) {
        let terms = self.terms.get_or_init(|| terms);
        self.throttle.limit_to(terms.limit);
        if terms.compresses {
            self.deflater.get_or_init(Default::default);
            // The round trip decides whether to compress, so it is measured before there is any content.
            self.measure_round_trip();
        }
    }

    pub(crate) fn terms(&self) -> Option<&Terms> {
        self.terms.get()
    }

    /// Whether both sides are daemons that ask each other questions on the link.
    pub(crate) fn has_channel(&self) -> bool {
        self.terms.get().is_some_and(|terms| terms.has_channel) && self.granted.access().daemon
    }

    /// The time between pings, if one of the two daemons has asked for its own.
    pub(crate) fn keepalive(&self) -> Option<Duration> {
        self.terms.get()?.keepalive.filter(|_| self.has_channel())
    }

    /// Whether the line is long, narrow or limited.
    pub(crate) fn is_slow(&self) -> bool {
        !self.throttle.is_fast()
    }

    pub(crate) fn set_daemon(&self, peer: &PeerInfo) {
        self.daemon.get_or_init(|| Arc::new(peer.clone()));
        self.daemon_is_known.notify_one();
    }

    /// Waits until a daemon has introduced itself. Only the connection's own task may call this.
    pub(crate) async fn until_daemon(&self) -> Arc<PeerInfo> {
        loop {
            if let Some(peer) = self.daemon.get() {
                return Arc::clone(peer);
            }
            self.daemon_is_known.notified().await;
        }
    }

    /// Whether either side may send compressed messages.
    pub(crate) fn compresses(&self) -> bool {
        self.deflater.get().is_some()
    }

    /// Whether the messages of lanes are compressed now, and so must come with their parts.
    pub(crate) fn needs_parts(&self) -> bool {
        self.compresses() && self.is_slow()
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

    /// Sends frames of a lane for which there is room. Without `parts`, they are not compressed. `scratch` is a buffer
    /// that callers reuse.
    pub(crate) fn send(
        &self,
        lane: usize,
        message: &[u8],
        parts: &[Part],
        pace: Pace,
        haste: Haste,
        scratch: &mut Vec<u8>,
    ) {
        let is_routine = haste == Haste::Routine && self.has_channel();
        let gathering = self.gathering_time().or(is_routine.then_some(LANES_WITHIN));
        self.write(message, lane as u8, pace, parts, gathering, scratch);
        let mut out = self.out();
        // A routine message must not make the lane's next edit wait. That one ends the gathering instead.
        let is_only_gathered = is_routine && out.gathers_until.is_some();
        if !out.waiting.is_empty() && !is_only_gathered {
            out.busy |= 1 << lane;
        }
    }

    /// Lets a ping with this number follow the next message, or leave alone after a while. The [`Meter`](super::meter::Meter)
    /// learns of its answer.
    pub(crate) fn probe(&self, number: u64) {
        let frame = self.ping_frame(&[&number.to_be_bytes(), &[NO_HURRY]]);
        self.out().piggyback(|waiting| waiting.set_ping(frame, Instant::now() + PING_WITHIN));
    }

    /// The same for a probe that measures a delay. It waits only for the message that its lane is about to send.
    pub(crate) fn probe_promptly(&self, number: u64) {
        let frame = self.ping_frame(&[&number.to_be_bytes()]);
        self.out().piggyback(|waiting| waiting.set_ping(frame, Instant::now() + LANES_WITHIN));
    }

    /// Sends whole frames that the WebSocket layer has made by itself.
    pub(crate) fn send_control(&self, frames: &[u8]) {
        let payload = NUMBER_BYTES + 1;
        let mask = if self.is_dialed() { 4 } else { 0 };
        let is_one_pong = matches!(frames, [PONG, length, rest @ ..]
            if usize::from(length & 0x7f) == payload && rest.len() == mask + payload);
        if is_one_pong && self.has_channel() {
            self.out().piggyback(|waiting| waiting.set_pong(frames.to_vec(), Instant::now() + PONG_WITHIN));
        } else {
            self.out().put(frames);
        }
    }

    /// Sends a message of the channel. A short one, such as a revocation, waits neither for the window nor for the limit.
    pub(crate) async fn send_in_parts(&self, message: &[u8], is_secret: bool) {
        let mut rest = message;
        let mut scratch = Vec::new();
        while !rest.is_empty() {
            let is_first = rest.len() == message.len();
            if !is_first {
                tokio::time::sleep_until(self.throttle.paid_at()).await;
            }
            let (pace, fragment_bytes) = self.throttle.pace();
            let is_full = pace == Pace::Nothing && !is_first || self.out().waiting.len() > MAX_BACKLOG;
            if is_full {
                tokio::time::sleep(FULL_PAUSE).await;
                continue;
            }
            let size = fragment_bytes.clamp(MIN_PART_BYTES, MAX_PART_BYTES);
            let (part, after) = rest.split_at(size.min(rest.len()));
            let last = if after.is_empty() { LAST_PART } else { MORE_PARTS };
            // The table of members crosses a link before its speed is known, and shrinks to a quarter.
            let compresses = !is_secret && (part.len() >= MIN_PART_BYTES || self.is_slow());
            let whole = compresses.then_some(Part { end: part.len(), subject: Subject::Shell, age: 0 });
            self.write(part, last, pace, whole.as_slice(), self.gathering_time(), &mut scratch);
            rest = after;
        }
    }

    /// Writes a message, followed by the `last` byte that says whose it is. A short one waits for others for the time of `gathering`.
    fn write(
        &self,
        message: &[u8],
        last: u8,
        pace: Pace,
        parts: &[Part],
        gathering: Option<Duration>,
        scratch: &mut Vec<u8>,
    ) {
        if self.has_expired() {
            return self.close(CloseCode::Policy, Refusal::expired(&self.granted).reason());
        }
        if self.terms().is_some_and(Terms::are_outdated) {
            // The next handshake passes the name on, before any document of the cluster follows.
            return self.close(CloseCode::Again, "this daemon has joined a cluster");
        }
        self.meter.sent(1, message);
        scratch.clear();
        // This lock lasts until the message is written, because the peer must inflate in the same order.
        let mut deflater = self.deflater();
        let compressed = match &mut deflater {
            Some(deflater) if !parts.is_empty() => deflater.deflate(message, last, parts),
            _ => Ok(None),
        };
        match compressed {
            Ok(Some(compressed)) => self.frame(BINARY, &[&compressed, &[COMPRESSED]], scratch),
            Ok(None) => self.frame(BINARY, &[message, &[last]], scratch),
            Err(error) => {
                return self.close(CloseCode::Error, &format!("cannot compress a message: {error}"));
            }
        }

        let mut out = self.out();
        if self.throttle.charge(scratch.len(), pace) {
            self.append_ping(scratch);
            out.put(scratch);
        } else if let Some(time) = gathering {
            out.gather(scratch, time);
        } else {
            out.put(scratch);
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
        let Some((number, [] | [NO_HURRY])) = payload.split_first_chunk::<NUMBER_BYTES>() else { return };
        let number = u64::from_be_bytes(*number);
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
        frames.extend(self.ping_frame(&[&number.to_be_bytes()]));
    }

    fn deflater(&self) -> Option<MutexGuard<'_, Deflater>> {
        Some(self.deflater.get()?.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
