//! [`Wire`]: the outgoing half of a connection. Lanes write into the socket themselves as long as it accepts data; the
//! rest waits here.

pub mod clients;
pub(crate) mod compression;
mod link;
mod liveness;
pub(crate) mod meter;
mod piggyback;
mod refusal;
pub mod sockets;
pub mod throttle;
pub(crate) mod watch;
mod window;

use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crdt::sync::{Access, PeerInfo};
use sync_daemon_store::platform::wall_clock_ms;
use tokio::io::AsyncWrite;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::access::Granted;
use crate::metrics::Metrics;
use crate::net::admission::{Admission, TimedTicket};
use crate::net::greeting::Terms;
use crate::quota::{Allowance, Quotas};
use compression::Deflater;
pub(crate) use link::{Haste, LAST_PART, MORE_PARTS};
pub(crate) use liveness::Liveness;
use liveness::Probe;
use meter::Meter;
use piggyback::Piggyback;
pub use refusal::{Code, Refusal};
use throttle::Throttle;
use watch::Watch;

/// How often a connection's time limits are checked.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(5);

/// How long a silent connection keeps its admission slot. Real clients send at once.
pub(crate) const SILENT_AT_MOST: Duration = Duration::from_millis(500);
/// How long before its token expires a paused connection is read again, in milliseconds.
const READ_BEFORE_EXPIRY_MS: u64 = 3_000;

/// A peer that reads less than [`LEAST_TAKEN`] bytes of its backlog in this time is dead, or makes others pay for the memory.
const STUCK_AFTER: Duration = Duration::from_secs(45);
const LEAST_TAKEN: usize = 4 << 10;
/// The capacity that an empty buffer for waiting messages may keep.
const KEPT_ROOM: usize = 1 << 10;
const PACKET_BYTES: usize = 1_200;

/// The first byte of WebSocket frames: FIN and the opcode.
pub(crate) const BINARY: u8 = 0x82;
pub(crate) const CLOSE: u8 = 0x88;
const PING: u8 = 0x89;
const PONG: u8 = 0x8a;

/// The sink for outgoing bytes.
pub type Writer = Box<dyn AsyncWrite + Send + Unpin>;

/// The outgoing half of a connection.
pub(crate) struct Out {
    pub(crate) sink: Writer,
    /// Bytes that the socket has not accepted yet, from `at` on; only the first frame may be incomplete.
    pub(crate) waiting: Vec<u8>,
    pub(crate) at: usize,
    /// How many bytes the socket has accepted.
    written: u64,
    /// Whether the sink has accepted bytes but not sent them, as TLS may do.
    holds: bool,
    /// The lanes with a waiting message, and those to notify once it is sent; one bit per lane.
    busy: u8,
    wanted: u8,
    /// If something waits: when the socket last accepted [`LEAST_TAKEN`] bytes, and how many since.
    stuck: Option<Instant>,
    taken: usize,
    /// Nothing is sent after a close frame, or after the socket has failed.
    ends: bool,
    failed: Option<std::io::ErrorKind>,
    /// Until when the waiting bytes are kept back, so that further ones can share their packet.
    gathers_until: Option<Instant>,
    piggyback: Piggyback,
    /// The task that writes the backlog.
    flusher: Option<Waker>,
}

impl Out {
    /// Writes these frames after the backlog, at once if there is none.
    pub(crate) fn put(&mut self, frames: &[u8]) {
        if self.ends || self.failed.is_some() {
            return;
        }
        self.gathers_until = None;
        // No frame may follow a close frame.
        let joined = if frames.first() == Some(&CLOSE) { None } else { self.piggyback.take_after(frames) };
        let frames = joined.as_deref().unwrap_or(frames);
        if frames.is_empty() {
            return;
        }
        let mut rest = frames;
        if self.waiting.is_empty() && !self.holds {
            // This attempt wakes nobody: the flusher waits for the socket, and looks again.
            let mut cx = Context::from_waker(Waker::noop());
            while let Poll::Ready(result) = Pin::new(&mut self.sink).poll_write(&mut cx, rest) {
                match result {
                    Ok(taken @ 1..) => rest = rest.get(taken..).unwrap_or_default(),
                    Ok(0) => self.failed = Some(std::io::ErrorKind::WriteZero),
                    Err(error) => self.failed = Some(error.kind()),
                }
                if rest.is_empty() || self.failed.is_some() {
                    break;
                }
            }
            self.written += (frames.len() - rest.len()) as u64;
            self.send_on(&mut cx);
            if rest.is_empty() && self.failed.is_none() && !self.holds {
                return;
            }
        }
        if self.stuck.is_none() {
            (self.stuck, self.taken) = (Some(Instant::now()), 0);
        }
        self.waiting.extend_from_slice(rest);
        self.wake_flusher();
    }

    fn wake_flusher(&mut self) {
        if let Some(flusher) = self.flusher.take() {
            flusher.wake();
        }
    }

    /// Changes the frames that wait for a packet, and has the flusher look at their deadline if that has moved.
    fn piggyback(&mut self, change: impl FnOnce(&mut Piggyback)) {
        let before = self.piggyback.deadline();
        change(&mut self.piggyback);
        if self.piggyback.deadline() != before {
            self.wake_flusher();
        }
    }

    /// When bytes that are kept back must leave.
    fn deadline(&self) -> Option<Instant> {
        let piggyback = self.piggyback.deadline().filter(|_| !self.ends && self.failed.is_none());
        self.gathers_until.into_iter().chain(piggyback).min()
    }

    /// Like [`put`](Self::put), but what does not fill a packet waits this long for more.
    fn gather(&mut self, frames: &[u8], time: Duration) {
        let is_open = !self.ends && self.failed.is_none();
        if !is_open || self.waiting.len() + frames.len() >= PACKET_BYTES {
            return self.put(frames);
        }
        self.gathers_until.get_or_insert_with(|| Instant::now() + time);
        self.waiting.extend_from_slice(frames);
        self.wake_flusher();
    }

    /// Makes the sink send what it holds.
    fn send_on(&mut self, cx: &mut Context<'_>) {
        let sent = Pin::new(&mut self.sink).poll_flush(cx);
        self.holds = sent.is_pending();
        if let Poll::Ready(Err(error)) = sent {
            self.failed.get_or_insert(error.kind());
        }
    }

    /// Writes the backlog.
    pub(crate) fn flush(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        while self.failed.is_none() && self.at < self.waiting.len() {
            let rest = self.waiting.get(self.at..).unwrap_or_default();
            let Poll::Ready(result) = Pin::new(&mut self.sink).poll_write(cx, rest) else {
                return Poll::Pending;
            };
            match result {
                Ok(taken @ 1..) => {
                    self.at += taken;
                    self.written += taken as u64;
                    self.taken += taken;
                    if self.taken >= LEAST_TAKEN {
                        (self.stuck, self.taken) = (Some(Instant::now()), 0);
                    }
                }
                Ok(0) => self.failed = Some(std::io::ErrorKind::WriteZero),
                Err(error) => self.failed = Some(error.kind()),
            }
        }
        self.waiting.clear();
        self.waiting.shrink_to(KEPT_ROOM);
        self.at = 0;
        self.send_on(cx);
        if self.holds && self.failed.is_none() {
            return Poll::Pending;
        }
        self.stuck = None;
        Poll::Ready(self.failed.map_or(Ok(()), |kind| Err(kind.into())))
    }
}

/// A connection as its lanes see it.
pub struct Wire {
    out: Mutex<Out>,
    /// For the side that must mask what it sends: a key, and the number of masks derived from it.
    masks: Option<(RandomState, AtomicU64)>,
    /// What the peer may do.
    granted: Granted,
    /// Whether its permissions have ended. That is final, because messages have been left out since.
    has_expired: AtomicBool,
    identified: AtomicBool,
    disconnected: AtomicBool,
    leaving: AtomicBool,
    abandoned: tokio::sync::Notify,
    /// Whether one side has ended the connection because it no longer wants it.
    parted: AtomicBool,
    /// Whether the connection has ended without a close frame from the peer.
    cut: AtomicBool,
    /// How many bytes were read, and whether the peer is still there.
    pub(crate) read: AtomicU64,
    probe: Mutex<Probe>,
    watch: Mutex<Watch>,
    /// The admission slot of a gateway client.
    ticket: Mutex<Option<TimedTicket>>,
    allowance: OnceLock<Arc<Allowance>>,
    /// When the next of the connection's tokens expires, in milliseconds since 1970.
    next_expiry: Mutex<Option<u64>>,
    meter: Meter,
    throttle: Throttle,
    /// Set if both sides have agreed on compression.
    deflater: OnceLock<Mutex<Deflater>>,
    terms: OnceLock<Terms>,
    /// The daemon at the other end, once it has introduced itself.
    daemon: OnceLock<Arc<PeerInfo>>,
    daemon_is_known: Notify,
    opened: Instant,
    /// Where a client's messages that exceed a limit are counted.
    pub metrics: OnceLock<Metrics>,
}

impl std::fmt::Debug for Wire {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wire")
            .field("known", &self.identified)
            .field("gone", &self.disconnected)
            .finish_non_exhaustive()
    }
}

impl Wire {
    /// The outgoing half of a dialed connection: this side must mask what it sends.
    pub(crate) fn dialed(sink: Writer, granted: Granted) -> Arc<Self> {
        Self::new(sink, Some(Default::default()), granted)
    }

    /// The outgoing half of an accepted connection.
    pub fn accepted(sink: Writer, granted: Granted) -> Arc<Self> {
        Self::new(sink, None, granted)
    }

    fn new(sink: Writer, masks: Option<(RandomState, AtomicU64)>, granted: Granted) -> Arc<Self> {
        let out = Out {
            sink,
            waiting: Vec::new(),
            at: 0,
            written: 0,
            holds: false,
            busy: 0,
            wanted: 0,
            stuck: None,
            taken: 0,
            ends: false,
            failed: None,
            gathers_until: None,
            piggyback: Piggyback::default(),
            flusher: None,
        };
        let meter = Meter::default();
        meter.set_subject(granted.subject());
        Arc::new(Wire {
            out: Mutex::new(out),
            masks,
            next_expiry: Mutex::new(granted.expires_at()),
            granted,
            has_expired: AtomicBool::new(false),
            identified: AtomicBool::new(false),
            disconnected: AtomicBool::new(false),
            leaving: AtomicBool::new(false),
            abandoned: tokio::sync::Notify::new(),
            parted: AtomicBool::new(false),
            cut: AtomicBool::new(false),
            read: AtomicU64::new(0),
            probe: Mutex::default(),
            watch: Mutex::default(),
            ticket: Mutex::default(),
            allowance: OnceLock::new(),
            meter,
            throttle: Throttle::default(),
            deflater: OnceLock::new(),
            terms: OnceLock::new(),
            daemon: OnceLock::new(),
            daemon_is_known: Notify::new(),
            opened: Instant::now(),
            metrics: OnceLock::new(),
        })
    }

    /// Replaces the permissions, before the connection is served.
    pub(crate) fn grant(&mut self, granted: Granted) {
        self.meter.set_subject(granted.subject());
        self.next_expiry = Mutex::new(granted.expires_at());
        self.granted = granted;
    }

    /// What counts this connection's traffic.
    pub fn meter(&self) -> &Meter {
        &self.meter
    }

    pub(crate) fn bytes_in(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    pub(crate) fn bytes_out(&self) -> u64 {
        self.out().written
    }

    /// What limits the rate of this connection.
    pub fn throttle(&self) -> &Throttle {
        &self.throttle
    }

    /// Waits for an admission slot, and holds it until it is [released](Self::release_admission) or times
    /// out.
    pub async fn wait_for_admission(&self, admission: &Admission) {
        let timed = admission.wait().await.map(|ticket| ticket.expire_after(SILENT_AT_MOST));
        *self.ticket.lock().unwrap_or_else(PoisonError::into_inner) = timed;
    }

    /// Releases the admission slot, because the client has received what it first asked for.
    pub fn release_admission(&self) {
        self.ticket.lock().unwrap_or_else(PoisonError::into_inner).take();
    }

    /// The subject of the connection's token.
    pub fn subject(&self) -> Option<&Arc<str>> {
        self.granted.subject()
    }

    /// The connection's share of these quotas.
    pub fn allowance(&self, quotas: &Quotas) -> Arc<Allowance> {
        Arc::clone(
            self.allowance.get_or_init(|| Arc::new(Allowance::new(quotas.clone(), self.subject().cloned()))),
        )
    }

    /// Notes a token that the client has shown in a message, because its expiry ends the connection too.
    #[cfg(feature = "gateways")]
    pub fn add_token(&self, granted: &Granted) {
        let mut next = self.next_expiry.lock().unwrap_or_else(PoisonError::into_inner);
        *next = next.filter(|at| *at > wall_clock_ms()).into_iter().chain(granted.expires_at()).min();
    }

    /// Until when a quota keeps the connection from being read.
    ///
    /// No pause holds when the connection is about to end, because its client may have left and cannot send the
    /// unread edits again. They still count against the quota.
    pub(crate) fn paused_until(&self) -> Option<Instant> {
        let until = self.allowance.get()?.paused_until()?;
        let expiry = *self.next_expiry.lock().unwrap_or_else(PoisonError::into_inner);
        let left_ms = expiry.and_then(|at| at.checked_sub(wall_clock_ms()));
        let is_ending = self.is_leaving() || left_ms.is_some_and(|left| left < READ_BEFORE_EXPIRY_MS);
        (!is_ending).then_some(until)
    }

    /// Whether the peer is still there. This pings it, so ask again after a moment.
    pub(crate) fn liveness(&self) -> Liveness {
        if self.is_closed() || self.has_failed() || self.cut.load(Ordering::Acquire) {
            return Liveness::Dead;
        } else if self.paused_until().is_some() {
            return Liveness::Responsive; // its answer would not be read
        }
        let mut probe = self.probe.lock().unwrap_or_else(PoisonError::into_inner);
        let (liveness, must_ping) =
            probe.check(Instant::now(), self.read.load(Ordering::Relaxed), self.round_trip());
        drop(probe);
        if must_ping {
            self.ping();
        }
        liveness
    }

    pub(crate) fn mark_cut(&self) {
        self.cut.store(true, Ordering::Release);
    }

    /// Whether the connection has broken, so that the peer will probably be back to finish what it began. A peer
    /// that a quota has kept waiting has more likely given up.
    #[cfg(feature = "gateways")]
    pub fn was_interrupted(&self) -> bool {
        self.cut.load(Ordering::Acquire) && !self.allowance.get().is_some_and(|it| it.was_paused())
    }

    /// Whether nothing can be sent any more. What the peer has sent can still be read.
    pub(crate) fn has_failed(&self) -> bool {
        self.out().failed.is_some()
    }

    /// Whether a write that a quota has refused would fit now.
    pub(crate) fn has_room_again(&self) -> bool {
        self.allowance.get().is_some_and(|allowance| allowance.has_room_again())
    }

    pub(crate) fn out(&self) -> MutexGuard<'_, Out> {
        self.out.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a message that belongs to no lane, and [waits](Self::drain) until the socket has accepted it.
    pub async fn send_whole(&self, message: &[u8]) {
        self.send_each(&[], &[message]).await;
    }

    /// The same for several messages, each prefixed with `front`. Nothing is sent once the permissions have ended, and the
    /// reading side then ends the connection.
    pub async fn send_each(&self, front: &[u8], messages: &[impl AsRef<[u8]>]) {
        if !self.has_expired() {
            self.write_each(front, messages).await;
        }
    }

    /// Like [`send_each`](Self::send_each) for one message, but without waiting. If that leaves a
    /// [backlog](Self::has_backlog), the caller must see to it that the connection is [drained](Self::drain).
    pub fn send_now(&self, front: &[u8], message: &[u8]) {
        if !self.has_expired() {
            self.put_each(front, &[message]);
        }
    }

    /// Whether something waits for the socket to accept it.
    pub fn has_backlog(&self) -> bool {
        let out = self.out();
        !out.waiting.is_empty() || out.holds
    }

    /// Sends the reason why the connection ends, whatever its permissions are.
    pub async fn send_farewell(&self, message: &[u8]) {
        self.write_each(&[], &[message]).await;
    }

    async fn write_each(&self, front: &[u8], messages: &[impl AsRef<[u8]>]) {
        self.put_each(front, messages);
        self.drain().await;
    }

    fn put_each(&self, front: &[u8], messages: &[impl AsRef<[u8]>]) {
        messages.iter().for_each(|message| self.meter.sent(front.len(), message.as_ref()));
        let mut frames = Vec::new();
        messages.iter().for_each(|message| self.frame(BINARY, &[front, message.as_ref()], &mut frames));
        self.out().put(&frames);
    }

    /// Waits until the socket has accepted the backlog, or never will. For connections without lanes.
    ///
    /// A failure is not returned, because the peer may have left with edits still unread here. The reading side
    /// ends the connection once it has passed those on.
    pub async fn drain(&self) {
        while tokio::time::timeout(LOOK_EVERY, poll_fn(|cx| self.out().flush(cx))).await.is_err() {
            if self.is_stuck() {
                self.out().failed.get_or_insert(std::io::ErrorKind::TimedOut);
            }
        }
    }

    /// Sends a close frame after the backlog, unless one was sent already.
    pub(crate) fn close(&self, code: CloseCode, reason: &str) {
        self.meter.set_end(reason);
        // The reason in a close frame has at most 123 bytes.
        let reason = &reason[..reason.floor_char_boundary(120)];
        let mut frame = Vec::new();
        self.frame(CLOSE, &[&u16::from(code).to_be_bytes(), reason.as_bytes()], &mut frame);
        let mut out = self.out();
        let is_alive = !out.ends && out.failed.is_none() && !self.cut.load(Ordering::Acquire);
        if is_alive && code == CloseCode::Normal {
            self.parted.store(true, Ordering::Release);
        }
        out.put(&frame);
        out.ends = true;
        out.wake_flusher();
    }

    /// Like [`close`](Self::close), but the connection keeps reading until the peer has answered.
    pub(crate) fn leave(&self, code: CloseCode, reason: &str) {
        self.leaving.store(true, Ordering::Release);
        self.close(code, reason);
    }

    /// Like [`close`](Self::close), but the connection ends after one attempt to send, because its network may be gone.
    pub(crate) fn abandon(&self, reason: &str) {
        self.close(CloseCode::Normal, reason);
        self.abandoned.notify_one();
    }

    pub(crate) async fn until_abandoned(&self) {
        self.abandoned.notified().await;
    }

    pub(crate) fn has_parted(&self) -> bool {
        self.parted.load(Ordering::Acquire)
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Acquire)
    }

    /// Whether a close frame was sent, or waits to be sent.
    pub(crate) fn is_closed(&self) -> bool {
        self.out().ends
    }

    /// The time since the socket was opened.
    pub(crate) fn age(&self) -> Duration {
        self.opened.elapsed()
    }

    pub(crate) fn is_dialed(&self) -> bool {
        self.masks.is_some()
    }

    /// The size of a ping or pong frame from the peer.
    pub(crate) fn control_size(&self, payload: &[u8]) -> u64 {
        let mask = if self.is_dialed() { 0 } else { 4 }; // the dialing side masks
        2 + mask + payload.len() as u64
    }

    pub(crate) fn ping(&self) {
        if self.throttle.awaits_answer() {
            // The peer may answer only its latest ping, and the window must not miss that answer.
            self.ping_with_number();
        } else {
            self.out().put(&self.ping_frame(&[]));
        }
    }

    /// Sends a ping, and returns the number by which the [`Meter`] knows its answer.
    pub(crate) fn ping_with_number(&self) -> u64 {
        let number = self.meter.next_probe();
        self.out().put(&self.ping_frame(&[&number.to_be_bytes()]));
        number
    }

    /// Makes a ping that is about to be sent.
    fn ping_frame(&self, payload: &[&[u8]]) -> Vec<u8> {
        self.record_ping();
        let mut frame = Vec::new();
        self.frame(PING, payload, &mut frame);
        frame
    }

    /// Appends a whole WebSocket frame with these parts as its payload (RFC 6455, section 5.2).
    fn frame(&self, first: u8, parts: &[&[u8]], frame: &mut Vec<u8>) {
        let len: usize = parts.iter().map(|part| part.len()).sum();
        let masked = if self.masks.is_some() { 0x80 } else { 0 };
        frame.reserve(len + 14);
        frame.push(first);
        match len {
            0..126 => frame.push(masked | len as u8),
            126..0x1_0000 => {
                frame.push(masked | 126);
                frame.extend_from_slice(&(len as u16).to_be_bytes());
            }
            _ => {
                frame.push(masked | 127);
                frame.extend_from_slice(&(len as u64).to_be_bytes());
            }
        }
        // The mask must be unpredictable for whoever chose the content.
        let mask = self.masks.as_ref().map(|(key, made)| {
            let number = made.fetch_add(1, Ordering::Relaxed);
            (key.hash_one(number) as u32).to_be_bytes()
        });
        frame.extend(mask.iter().flatten());
        let start = frame.len();
        parts.iter().for_each(|part| frame.extend_from_slice(part));
        if let (Some(mask), Some(content)) = (mask, frame.get_mut(start..)) {
            apply_mask(content, mask);
        }
    }

    /// Writes what lanes could not write. Returns the lanes that may send again, one bit for each, or why the
    /// connection has ended.
    pub(crate) async fn write_backlog(&self) -> Result<u8, String> {
        let mut timer = std::pin::pin!(tokio::time::sleep(Duration::ZERO));
        poll_fn(|cx| {
            let mut out = self.out();
            if let Some(deadline) = out.deadline() {
                if timer.deadline() != deadline {
                    timer.as_mut().reset(deadline);
                }
                if timer.as_mut().poll(cx).is_ready() {
                    // This ends the gathering, and takes along the frames that have waited for a packet.
                    out.gathers_until = None;
                    out.put(&[]);
                } else if out.gathers_until.is_some() {
                    out.flusher = Some(cx.waker().clone());
                    return Poll::Pending;
                }
            }
            // The reading side may have written the backlog when it answered a ping. The lanes are notified all the same.
            let nothing =
                out.waiting.is_empty() && !out.holds && out.busy == 0 && out.failed.is_none() && !out.ends;
            if nothing || out.flush(cx).is_pending() {
                out.flusher = Some(cx.waker().clone());
                return Poll::Pending;
            }
            let told = std::mem::take(&mut out.wanted) & std::mem::take(&mut out.busy);
            Poll::Ready(match out.failed {
                Some(kind) => Err(std::io::Error::from(kind).to_string()),
                None if out.ends => Err("closed".to_owned()),
                None => Ok(told),
            })
        })
        .await
    }

    /// What the peer may do.
    pub fn granted(&self) -> &Granted {
        &self.granted
    }

    /// Whether the permissions of the connection have ended.
    pub(crate) fn has_expired(&self) -> bool {
        if self.granted.has_expired() {
            self.mark_expired();
        }
        self.has_expired.load(Ordering::Acquire)
    }

    /// Records that the connection's permissions have ended, or those of a token that the client has shown in a message.
    pub fn mark_expired(&self) {
        self.has_expired.store(true, Ordering::Release);
    }

    /// Whether the socket has accepted next to nothing for too long.
    pub(crate) fn is_stuck(&self) -> bool {
        self.out().stuck.is_some_and(|since| since.elapsed() > STUCK_AFTER)
    }

    /// Records that the peer has identified itself, which it does in each lane; returns whether that was the first time.
    pub fn mark_identified(&self) -> bool {
        !self.identified.swap(true, Ordering::AcqRel)
    }

    /// Records that the connection is over; returns whether that is new.
    pub(crate) fn mark_disconnected(&self) -> bool {
        !self.disconnected.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn is_identified(&self) -> bool {
        self.identified.load(Ordering::Acquire)
    }

    /// Whether the peer has neither identified itself nor been granted any access.
    pub fn is_unauthenticated(&self) -> bool {
        !self.is_identified() && *self.granted.access() == Access::default() && !self.granted.has_arbiter()
    }
}

/// Masks the content of a WebSocket frame, sixteen bytes at a time.
fn apply_mask(content: &mut [u8], mask: [u8; 4]) {
    let wide_mask = u128::from(u32::from_ne_bytes(mask)) * 0x1_0000_0001_0000_0001_0000_0001;
    let (blocks, rest) = content.as_chunks_mut::<16>();
    for block in blocks {
        *block = (u128::from_ne_bytes(*block) ^ wide_mask).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(wide_mask.to_ne_bytes()) {
        *byte ^= mask;
    }
}
