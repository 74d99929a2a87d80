//! One WebSocket connection: reading its messages, and enforcing its timeouts and size limits.
//!
//! Incoming messages go to their lane. Lanes write outgoing messages into the socket themselves, so that a message costs one
//! system call and no task switch. What the socket does not take waits here, at most one message per lane, until the connection's
//! own task can write it.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use crdt::sync::LinkId;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use sync_daemon_store::backoff::Backoff;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, Take};
use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::access::Granted;
use crate::lane::Lanes;
use crate::lane::driver::Command;
use crate::neighbours::Channel;
use crate::net::admission::Ticket;
use crate::net::budget::{Budget, Permit};
use crate::wire::compression::{COMPRESSED, Inflater};
use crate::wire::{Code, LOOK_EVERY, Refusal, SILENT_AT_MOST, Wire};
use arrival::Arrival;
use frame_tracker::Frames;
use keepalive::{DEAD_AFTER, Keepalive};
use reading::read;
use spool::Spool;

mod arrival;
mod frame_tracker;
mod keepalive;
mod reading;
mod spool;

async fn until_expired(wire: &Wire) {
    while !wire.has_expired() {
        tokio::time::sleep(CHECK_ANSWERS_EVERY).await;
    }
}

#[cfg(test)]
mod quiet_tests;
#[cfg(test)]
mod tests;

/// How often an idle connection checks whether the answers of the app's backend still hold.
const CHECK_ANSWERS_EVERY: Duration = Duration::from_secs(1);

/// The longest message either side may send: the protocol's limit plus room for framing.
const MAX_MESSAGE: usize = crdt::sync::MAX_MESSAGE + (64 << 10);
/// A peer that sends a message of this size probably has more.
const FULL_MESSAGE: usize = 16 << 10;
/// How long a peer has to receive a close frame.
const GOODBYE_WITHIN: Duration = Duration::from_secs(1);
/// How long a peer has to read the rest and answer the close frame, when this side [leaves](Wire::leave).
const LEAVE_WITHIN: Duration = Duration::from_secs(10);
/// How often a paused connection checks whether its pause has ended early.
const RESUME_WITHIN: Duration = Duration::from_millis(200);
/// The longest message from a client that has not shown an access token yet.
const MAX_UNAUTHENTICATED_MESSAGE: u64 = 64 << 10;
/// What all connections together may hold of messages longer than our own, while they arrive and are processed: clients of other
/// libraries send whole documents in one message. When little is left, the message that began to arrive first is given up.
static LARGE_MESSAGES: Budget = Budget::new(8 * crdt::sync::MAX_TRANSFER);
/// When a new connection is first checked for having finished its initial sync. The interval then doubles.
const FIRST_LOOK: Duration = Duration::from_millis(20);
/// How long a new connection may take to identify itself on a quick line.
const HELLO_WITHIN: Duration = Duration::from_secs(5);

/// The defaults are generous: a read buffer of 128 KiB for each idle connection, an unbounded write buffer, and 64 MiB for a
/// message.
pub fn settings() -> WebSocketConfig {
    settings_for(MAX_MESSAGE)
}

/// The same, for messages of up to this many bytes.
pub fn settings_for(max_message: usize) -> WebSocketConfig {
    WebSocketConfig::default()
        .read_buffer_size(2 << 10) // kept by each connection, see `Incoming::shrink`
        .write_buffer_size(4 << 10)
        .max_write_buffer_size(MAX_MESSAGE)
        .max_message_size(Some(max_message))
        .max_frame_size(Some(max_message))
}

/// The incoming half of a connection, encrypted or not.
pub type Reader = Box<dyn AsyncRead + Send + Unpin>;

/// Counts what the WebSocket layer reads. What that layer writes itself, such as pongs, goes through [`Wire`] like everything
/// else.
pub struct Pipe {
    /// `None` once the connection has moved to another pipe.
    inner: Option<Take<Spool<Reader>>>,
    /// Of a client; a dialed peer sends no longer messages than our own.
    frames: Option<Frames>,
    read: u64,
    /// The bytes read when the last message was complete, and the permit for a large message, which is held
    /// until the next one is requested.
    whole: u64,
    long: Permit,
    wire: Arc<Wire>,
}

impl Pipe {
    /// Wraps the reading half of a socket, whose outgoing half is `wire`.
    pub fn new(inner: Reader, wire: Arc<Wire>) -> Self {
        let frames = (!wire.is_dialed()).then(Frames::default);
        let inner = Some(Spool::new(inner).take(0));
        Pipe { inner, frames, read: 0, whole: 0, long: LARGE_MESSAGES.permit(), wire }
    }

    /// Receives what arrives without passing it on, until that time. Cancel safe.
    async fn spool_until(&mut self, until: Instant) {
        if let Some(inner) = &mut self.inner {
            let _ = tokio::time::timeout_at(until, poll_fn(|cx| inner.get_mut().poll_fill(cx))).await;
        }
        tokio::time::sleep_until(until).await;
    }

    pub(crate) fn wire(&self) -> &Arc<Wire> {
        &self.wire
    }

    /// Sets the permissions of a peer that has just been dialed. Once the wire is shared, they no longer change.
    pub(crate) fn grant(&mut self, granted: Granted) {
        if let Some(wire) = Arc::get_mut(&mut self.wire) {
            wire.grant(granted);
        }
    }

    /// Records that a message is complete.
    fn mark_complete(&mut self) {
        self.whole = self.read;
        self.long.mark_complete();
    }

    /// Moves the connection into a new pipe.
    fn take_connection(&mut self) -> Self {
        let (inner, frames) = (self.inner.take(), Some(Frames::default()));
        let long = std::mem::replace(&mut self.long, LARGE_MESSAGES.permit());
        Pipe { inner, frames, read: self.read, whole: self.whole, long, wire: Arc::clone(&self.wire) }
    }

    /// Accounts for the received part of a long message.
    fn hold(&mut self) {
        self.long.resize(self.beyond());
    }

    /// How much longer the received part of a message is than our own messages.
    fn beyond(&self) -> usize {
        (self.part() as usize).saturating_sub(MAX_MESSAGE)
    }

    /// Records that this many bytes belonged to a control frame.
    fn skip(&mut self, bytes: u64) {
        self.whole = self.read.min(self.whole + bytes);
    }

    /// The bytes of an unfinished message, or what was read ahead.
    fn part(&self) -> u64 {
        self.read - self.whole
    }
}

impl AsyncRead for Pipe {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let Pipe { inner: Some(inner), frames, .. } = &mut *self else { return Poll::Ready(Ok(())) };
        inner.set_limit(frames.as_ref().map_or(u64::MAX, Frames::room));
        let before = buf.filled().len();
        let result = Pin::new(inner).poll_read(cx, buf);
        let new = buf.filled().get(before..).unwrap_or_default();
        frames.iter_mut().for_each(|frames| frames.read(new));
        self.read += new.len() as u64;
        self.wire.read.store(self.read, Ordering::Relaxed);
        let too_long = self.part() > MAX_UNAUTHENTICATED_MESSAGE && self.wire.is_unauthenticated();
        let beyond = self.beyond();
        if too_long || !self.long.grow(beyond, cx.waker()) {
            return Poll::Ready(Err(std::io::ErrorKind::OutOfMemory.into()));
        }
        result
    }
}

impl AsyncWrite for Pipe {
    /// Accepts everything: these are whole frames, which must not be interleaved with others.
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<std::io::Result<usize>> {
        let out = self.wire.out();
        if out.waiting.len() - out.at > MAX_MESSAGE {
            return Poll::Ready(Err(std::io::ErrorKind::OutOfMemory.into()));
        }
        drop(out);
        self.wire.send_control(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    /// Never fails, or else a pong that cannot be sent would hide the messages that follow its ping.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        self.wire.out().flush(cx).map(|_| Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.wire.out().sink).poll_shutdown(cx)
    }
}

/// Serves a link until either side closes it, and returns the reason. `ticket` is its admission slot, which a dialed
/// connection does not need.
pub fn serve(
    ws: WebSocketStream<Pipe>,
    dialed: bool,
    ticket: Option<Ticket>,
    lanes: Lanes,
) -> BoxFuture<'static, String> {
    Box::pin(async move {
        let (wire, link) = (Arc::clone(&ws.get_ref().wire), lanes.new_link());
        if dialed {
            for lane in lanes.all() {
                let up = Command::LinkUp { link, dialed, wire: Arc::clone(&wire) };
                if lane.send(up).await.is_err() {
                    return "stopped".to_owned();
                }
            }
        }
        let (channel, inbox) = wire.has_channel().then(Channel::new).unzip();
        let mut flushing = std::pin::pin!(flush(&wire, link, &lanes));
        let mut reading = std::pin::pin!(read(ws, link, dialed, &wire, &lanes, inbox));
        let reason = tokio::select! {
            biased; // deterministic, so that simulations are reproducible
            end = &mut reading => {
                if let Err(refusal) = &end {
                    wire.close(CloseCode::Policy, refusal.reason());
                }
                if wire.is_closed() {
                    let _ = tokio::time::timeout(GOODBYE_WITHIN, &mut flushing).await;
                }
                end.unwrap_or_else(|refusal| refusal.to_string())
            }
            reason = &mut flushing => {
                // Closing a socket with unread input resets it, which would lose what is still on its way.
                if wire.is_leaving() {
                    let _ = tokio::time::timeout(LEAVE_WITHIN + 4 * wire.round_trip(), &mut reading).await;
                } else if wire.has_failed() && !wire.is_closed() {
                    // The peer has left, and its last edits may still be unread.
                    let _ = (&mut reading).await;
                }
                reason
            }
            () = wire.until_abandoned() => wire.meter().end(),
            never = watch_handshake(link, &wire, &lanes, ticket) => match never {},
            never = lanes.neighbours().attend(link, &wire, channel) => match never {},
        };
        tracing::debug!(link = link.0, reason, "a connection ended");
        wire.meter().set_end(&reason);
        for lane in lanes.all() {
            let _ = lane.send(Command::LinkDown { link }).await;
        }
        reason
    })
}

/// Writes what lanes could not write, until the connection ends; returns the reason.
async fn flush(wire: &Wire, link: LinkId, lanes: &Lanes) -> String {
    loop {
        let writable = tokio::select! {
            biased;
            written = wire.write_backlog() => match written {
                Ok(writable) => writable,
                Err(reason) => return reason,
            },
            waiting = wire.throttle().until_paid() => waiting,
        };
        for (number, lane) in lanes.all().enumerate().filter(|(number, _)| writable & (1 << number) != 0) {
            if lane.send(Command::Writable { link }).await.is_err() {
                return format!("lane {number} has stopped");
            }
        }
    }
}

/// Watches a new connection: releases its admission slot once its initial sync is done or takes too long, and
/// closes it if the peer does not identify itself in time.
async fn watch_handshake(link: LinkId, wire: &Wire, lanes: &Lanes, ticket: Option<Ticket>) -> Infallible {
    let opened = Instant::now();
    // A dialer may have another daemon to try, and knows from its upgrade how slow the line is. An accepted peer has
    // been admitted already, and nothing is known about its line.
    let patience = if wire.is_dialed() { DEAD_AFTER.min(HELLO_WITHIN + 8 * wire.age()) } else { DEAD_AFTER };
    let mut backoff = Backoff::new(FIRST_LOOK, HELLO_WITHIN);
    while ticket.is_some() && opened.elapsed() + backoff.pause() < HELLO_WITHIN {
        tokio::time::sleep(backoff.advance()).await;
        let arriving =
            if wire.is_identified() { owes(link, lanes).await } else { opened.elapsed() < SILENT_AT_MOST };
        if !arriving {
            break;
        }
    }
    drop(ticket);
    tokio::time::sleep_until(opened + patience).await;
    if !wire.is_identified() {
        wire.close(CloseCode::Policy, "the peer did not identify itself in time");
    }
    std::future::pending().await
}

/// Whether some lane has something to send on a link.
async fn owes(link: LinkId, lanes: &Lanes) -> bool {
    for lane in lanes.all() {
        let (reply, owes) = oneshot::channel();
        if lane.send(Command::HasPending { link, reply }).await.is_ok() && owes.await.unwrap_or(false) {
            return true;
        }
    }
    false
}

/// How a connection ended: `Ok` with the reason, or a refusal that the peer is told.
pub type End = Result<String, Refusal>;

/// The messages from a connection, and whether the peer is alive.
pub struct Incoming {
    ws: WebSocketStream<Pipe>,
    wire: Arc<Wire>,
    keepalive: Keepalive,
    arrival: Arrival,
    inflater: Inflater,
    look: Interval,
}

impl Incoming {
    /// Takes over a WebSocket after its handshake. The timeouts count from now.
    pub fn new(mut ws: WebSocketStream<Pipe>) -> Self {
        ws.get_mut().mark_complete(); // the bytes so far were the handshake
        let now = Instant::now();
        let mut look = tokio::time::interval_at(now + LOOK_EVERY, LOOK_EVERY);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let wire = Arc::clone(&ws.get_ref().wire);
        Incoming {
            ws,
            keepalive: Keepalive::new(&wire),
            wire,
            arrival: Arrival::default(),
            inflater: Inflater::default(),
            look,
        }
    }

    /// Takes the permit of the last message. Otherwise it is released when the next message is requested.
    pub fn take_permit(&mut self) -> Permit {
        let pipe = self.ws.get_mut();
        if pipe.long.is_growing() {
            return LARGE_MESSAGES.permit(); // it is for the next message
        }
        let permit = std::mem::replace(&mut pipe.long, LARGE_MESSAGES.permit());
        pipe.hold(); // part of the next message may be here
        permit
    }

    /// After a long message, replaces the WebSocket layer: it would keep the buffer of its longest frame.
    async fn shrink(&mut self, received: usize) -> Result<(), End> {
        let Some(frames) = &self.ws.get_ref().frames else { return Ok(()) };
        if frames.end_long() {
            let (settings, pipe) = (*self.ws.get_config(), self.ws.get_mut().take_connection());
            self.ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings)).await; // never waits
        } else if received as u64 > 2 * frame_tracker::LONG {
            return Err(Err("messages arrived before the handshake was complete".to_owned().into()));
        }
        Ok(())
    }

    /// Ends the connection with a close frame, unless one was sent already. Discards what still arrives for a while: otherwise
    /// the connection would be reset, which can lose the frame and crashes programs in Node.
    pub fn close(mut self, code: CloseCode, reason: &str) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.wire.close(code, reason);
            let pipe = self.ws.get_mut();
            let goodbye = async {
                pipe.flush().await?;
                pipe.shutdown().await?;
                let Some(rest) = &mut pipe.inner else { return Ok(0) };
                tokio::io::copy(rest.get_mut(), &mut tokio::io::sink()).await
            };
            let _ = tokio::time::timeout(GOODBYE_WITHIN, goodbye).await;
        })
    }

    /// The next message, or `None` after some seconds without one. Cancel safe.
    pub fn next_message(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, End>> {
        Box::pin(async move {
            let next = self.receive().await;
            if next.is_err() && !self.wire.is_closed() {
                self.wire.mark_cut();
            }
            next
        })
    }

    /// Inflates a message if it is compressed, and counts it.
    fn unpack(&mut self, mut message: Bytes) -> Result<Option<Bytes>, Refusal> {
        if self.wire.has_channel() {
            self.wire.throttle().record_received(message.len());
        }
        if self.wire.compresses()
            && let Some(compressed) = message.strip_suffix(&[COMPRESSED])
        {
            let limit = if self.wire.is_unauthenticated() {
                MAX_UNAUTHENTICATED_MESSAGE as usize
            } else {
                MAX_MESSAGE
            };
            let Some(inflated) = self.inflater.inflate(compressed, limit)? else { return Ok(None) };
            message = inflated.into();
        }
        // Browsers have no window, so their pongs can wait behind minutes of an upload.
        if !self.wire.compresses() && message.len() >= FULL_MESSAGE {
            self.wire.throttle().waive_answers();
        }
        self.wire.meter().received(&message);
        Ok(Some(message))
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, End> {
        self.ws.get_mut().hold(); // releases the share of the last message
        loop {
            let pause = self.wire.paused_until().map(|until| until.min(Instant::now() + RESUME_WITHIN));
            if pause.is_some() {
                // The peer is not to blame for what is not read.
                self.keepalive.excuse();
                self.arrival = Arrival::default();
                self.wire.throttle().waive_answers();
            }
            let next = match pause {
                None => tokio::select! {
                    biased;
                    next = self.ws.next() => Some(next),
                    _ = self.look.tick() => None,
                    // A client is waiting for a document when the backend has a new answer, and should reconnect soon.
                    () = until_expired(&self.wire), if self.wire.granted().has_arbiter() => None,
                },
                Some(until) => tokio::select! {
                    biased;
                    () = self.ws.get_mut().spool_until(until) => continue,
                    _ = self.look.tick() => None,
                },
            };
            if self.wire.has_expired() {
                return Err(Err(Refusal::expired(self.wire.granted())));
            }
            self.keepalive.listen(&self.wire);
            let message = match next {
                // During a pause, messages may be waiting unread, and would be lost with the connection.
                None if pause.is_none() && self.wire.has_room_again() => {
                    return Err(Err(
                        Code::Retry.because("the quota has room again; reconnect to send the edits")
                    ));
                }
                None if pause.is_none() && (self.wire.is_stuck() || self.wire.has_failed()) => {
                    return Err(Ok("the peer stopped reading".to_owned()));
                }
                None if self.keepalive.is_dead(&self.wire) => {
                    return Err(Ok("the peer stopped responding".to_owned()));
                }
                None => {
                    self.wire.end_idle_compression();
                    self.keepalive.ping_if_due(&self.wire);
                    None
                }
                Some(None) => return Err(Ok("the peer disconnected".to_owned())),
                Some(Some(Err(Error::ConnectionClosed))) => return Err(Ok("closed".to_owned())),
                Some(Some(Err(Error::Capacity(error)))) => {
                    self.wire.metrics.get().inspect(|metrics| metrics.limit_hit("message_size"));
                    return Err(Err(Code::OverLimit.because(error)));
                }
                Some(Some(Err(Error::Io(error)))) if error.kind() == std::io::ErrorKind::OutOfMemory => {
                    self.wire.metrics.get().inspect(|metrics| metrics.limit_hit("message_memory"));
                    return Err(Err(Code::NoRoom.because("the message is too large to accept right now")));
                }
                Some(Some(Err(error))) => return Err(Ok(error.to_string())),
                Some(Some(Ok(message))) => Some(message),
            };
            match &message {
                Some(Message::Binary(bytes)) => {
                    self.arrival = Arrival::default();
                    self.ws.get_mut().mark_complete();
                    self.shrink(bytes.len()).await?;
                }
                Some(Message::Ping(payload) | Message::Pong(payload)) => {
                    self.ws.get_mut().skip(self.wire.control_size(payload));
                }
                _ => {}
            }
            if self.arrival.has_stalled(Instant::now(), self.ws.get_ref().part()) {
                return Err(Err("a message was not completed in time".to_owned().into()));
            }
            let Some(message) = message else { return Ok(None) };
            match message {
                Message::Binary(bytes) => return self.unpack(bytes).map_err(Err),
                Message::Text(_) => {
                    return Err(Err(Code::Invalid.because("the protocol has no text messages")));
                }
                Message::Close(frame) => {
                    // RFC 6455, section 5.5.1: a close frame is answered with one, usually with the same code.
                    self.wire.close(frame.as_ref().map_or(CloseCode::Normal, |frame| frame.code), "");
                    return Err(Ok(frame.map_or_else(String::new, |frame| frame.reason.to_string())));
                }
                Message::Pong(payload) => self.wire.handle_pong(&payload),
                // A daemon that watches a link expects to be watched in turn.
                Message::Ping(payload) if payload.is_empty() => self.wire.expect_life(),
                Message::Ping(_) | Message::Frame(_) => {}
            }
        }
    }
}
