//! One WebSocket connection: reading its messages, and enforcing its timeouts and size limits.
//!
//! Incoming messages go to their lane. Lanes write outgoing messages into the socket themselves, so that a message costs one
//! system call and no task switch. What the socket does not take waits here, at most one message per lane, until the connection's
//! own task can write it.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use crdt::sync::{Lane, LinkId};
use futures_util::StreamExt;
use futures_util::future::OptionFuture;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, Take};
use tokio::sync::oneshot;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::lane::driver::Command;
use crate::lane::{LANES, Lanes};
use crate::net::admission::Ticket;
use crate::net::budget::{Budget, Permit};

mod frame_tracker;
mod liveness;
mod refusal;
mod sender;

use frame_tracker::Frames;
pub(crate) use liveness::Liveness;
pub(crate) use refusal::{Code, Refusal};
pub(crate) use sender::{Wire, Writer};

/// The longest message either side may send: the protocol's limit plus room for framing.
const MAX_MESSAGE: usize = crdt::sync::MAX_MESSAGE + (64 << 10);
/// How often a quiet connection is pinged.
const PING_EVERY: Duration = Duration::from_secs(15);
/// A connection that has been silent for this long is dead.
const DEAD_AFTER: Duration = Duration::from_secs(45);
/// A message must be complete within this time, plus [`EACH_MEGABYTE`] per megabyte received; each megabyte must arrive within
/// [`MESSAGE_WITHIN`].
const MESSAGE_WITHIN: Duration = Duration::from_secs(30);
const EACH_MEGABYTE: Duration = Duration::from_secs(4);
/// How long a peer has to receive a close frame.
const GOODBYE_WITHIN: Duration = Duration::from_secs(1);
/// How long a peer has to read the rest and answer the close frame, when this side [leaves](Wire::leave).
const LEAVE_WITHIN: Duration = Duration::from_secs(10);
/// How often these limits are checked.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// Bytes that may be read ahead without counting as an unfinished message.
const READ_AHEAD: u64 = 16 << 10;
/// The longest message from a client that has not shown an access token yet.
const MAX_UNAUTHENTICATED_MESSAGE: u64 = 64 << 10;
/// What all connections together may hold of messages longer than our own, while they arrive and are processed: clients of other
/// libraries send whole documents in one message. When little is left, the message that began to arrive first is given up.
static LARGE_MESSAGES: Budget = Budget::new(8 * crdt::sync::MAX_TRANSFER);
/// When a new connection is first checked for having finished its initial sync. The interval then doubles.
const FIRST_LOOK: Duration = Duration::from_millis(20);
/// How long a silent connection keeps its admission slot. Real clients send at once.
const SILENT_AT_MOST: Duration = Duration::from_millis(500);
/// How long a new connection may take to identify itself.
const HELLO_WITHIN: Duration = Duration::from_secs(5);

/// The defaults are generous: a read buffer of 128 KiB for each idle connection, an unbounded write buffer, and 64 MiB for a
/// message.
pub(crate) fn settings() -> WebSocketConfig {
    settings_for(MAX_MESSAGE)
}

/// The same, for messages of up to this many bytes.
pub(crate) fn settings_for(max_message: usize) -> WebSocketConfig {
    WebSocketConfig::default()
        .read_buffer_size(2 << 10) // kept by each connection, see `Incoming::shrink`
        .write_buffer_size(4 << 10)
        .max_write_buffer_size(MAX_MESSAGE)
        .max_message_size(Some(max_message))
        .max_frame_size(Some(max_message))
}

/// The incoming half of a connection, encrypted or not.
pub(crate) type Reader = Box<dyn AsyncRead + Send + Unpin>;

/// Counts what the WebSocket layer reads. What that layer writes itself, such as pongs, goes through [`Wire`] like everything
/// else.
#[derive(Debug)]
pub(crate) struct Pipe<R> {
    /// `None` once the connection has moved to another pipe.
    inner: Option<Take<R>>,
    /// Of a client; a dialed peer sends no longer messages than our own.
    frames: Option<Frames>,
    read: u64,
    /// The bytes read when the last message was complete, and the permit for a large message, which is held
    /// until the next one is requested.
    whole: u64,
    long: Permit,
    wire: Arc<Wire>,
}

impl<R: AsyncRead> Pipe<R> {
    pub(crate) fn new(inner: R, wire: Arc<Wire>) -> Self {
        let frames = (!wire.is_dialed()).then(Frames::default);
        Pipe { inner: Some(inner.take(0)), frames, read: 0, whole: 0, long: LARGE_MESSAGES.permit(), wire }
    }
}

impl<R> Pipe<R> {
    pub(crate) fn wire(&self) -> &Arc<Wire> {
        &self.wire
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

impl<R: AsyncRead + Unpin> AsyncRead for Pipe<R> {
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

impl<R: Unpin> AsyncWrite for Pipe<R> {
    /// Accepts everything: these are whole frames, which must not be interleaved with others.
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<std::io::Result<usize>> {
        let mut out = self.wire.out();
        if out.waiting.len() - out.at > MAX_MESSAGE {
            return Poll::Ready(Err(std::io::ErrorKind::OutOfMemory.into()));
        }
        out.put(bytes);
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

/// Serves a link until either side closes it. `ticket` is its admission slot, which a dialed connection does
/// not need.
pub(crate) async fn serve<R>(ws: WebSocketStream<Pipe<R>>, dialed: bool, ticket: Option<Ticket>, lanes: Lanes)
where
    R: AsyncRead + Unpin,
{
    let (wire, link) = (Arc::clone(&ws.get_ref().wire), lanes.new_link());
    if dialed {
        for lane in lanes.all() {
            let up = Command::LinkUp { link, dialed, wire: Arc::clone(&wire) };
            if lane.send(up).await.is_err() {
                return;
            }
        }
    }
    let mut flushing = std::pin::pin!(wire.flush(link, &lanes));
    let mut reading = std::pin::pin!(read(ws, link, dialed, &wire, &lanes));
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
                let _ = tokio::time::timeout(LEAVE_WITHIN, &mut reading).await;
            } else if wire.has_failed() && !wire.is_closed() {
                // The peer has left, and its last edits may still be unread.
                let _ = (&mut reading).await;
            }
            reason
        }
        never = watch_handshake(link, &wire, &lanes, ticket) => match never {},
    };
    tracing::debug!(link = link.0, reason, "a connection ended");
    wire.meter().set_end(&reason);
    for lane in lanes.all() {
        let _ = lane.send(Command::LinkDown { link }).await;
    }
}

/// Watches a new connection: releases its admission slot once its initial sync is done or takes too long, and
/// closes it if the peer does not identify itself in time.
async fn watch_handshake(link: LinkId, wire: &Wire, lanes: &Lanes, ticket: Option<Ticket>) -> Infallible {
    let opened = Instant::now();
    let mut pause = FIRST_LOOK;
    while ticket.is_some() && opened.elapsed() + pause < HELLO_WITHIN {
        tokio::time::sleep(pause).await;
        pause *= 2;
        let arriving =
            if wire.is_identified() { owes(link, lanes).await } else { opened.elapsed() < SILENT_AT_MOST };
        if !arriving {
            break;
        }
    }
    drop(ticket);
    tokio::time::sleep_until(opened + HELLO_WITHIN).await;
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
pub(crate) type End = Result<String, Refusal>;

/// The messages from a connection, and whether the peer is alive.
pub(crate) struct Incoming<R> {
    ws: WebSocketStream<Pipe<R>>,
    wire: Arc<Wire>,
    /// The bytes read at the last check, and when that number last grew.
    read: u64,
    heard: Instant,
    pinged: Instant,
    /// When the unfinished message began, and when its current megabyte did.
    begun: Option<Instant>,
    megabyte: (u64, Instant),
    look: Interval,
}

impl<R: AsyncRead + Unpin> Incoming<R> {
    pub(crate) fn new(mut ws: WebSocketStream<Pipe<R>>) -> Self {
        ws.get_mut().mark_complete(); // the bytes so far were the handshake
        let now = Instant::now();
        let mut look = tokio::time::interval_at(now + LOOK_EVERY, LOOK_EVERY);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (wire, read) = (Arc::clone(&ws.get_ref().wire), ws.get_ref().read);
        Incoming { ws, wire, read, heard: now, pinged: now, begun: None, megabyte: (0, now), look }
    }

    /// Takes the permit of the last message. Otherwise it is released when the next message is requested.
    pub(crate) fn take_permit(&mut self) -> Permit {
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
    pub(crate) async fn close(mut self, code: CloseCode, reason: &str) {
        self.wire.close(code, reason);
        let pipe = self.ws.get_mut();
        let goodbye = async {
            pipe.flush().await?;
            pipe.shutdown().await?;
            let Some(rest) = &mut pipe.inner else { return Ok(0) };
            tokio::io::copy(rest.get_mut(), &mut tokio::io::sink()).await
        };
        let _ = tokio::time::timeout(GOODBYE_WITHIN, goodbye).await;
    }

    /// The next message, or `None` after some seconds without one. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, End> {
        let next = self.receive().await;
        if next.is_err() && !self.wire.is_closed() {
            self.wire.mark_cut();
        }
        next
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, End> {
        self.ws.get_mut().hold(); // releases the share of the last message
        loop {
            let pause = self.wire.paused_until();
            if pause.is_some() {
                // The peer is not to blame for what is not read.
                (self.heard, self.begun) = (Instant::now(), None);
            }
            let next = tokio::select! {
                biased;
                next = self.ws.next(), if pause.is_none() => Some(next),
                Some(()) = OptionFuture::from(pause.map(tokio::time::sleep_until)) => continue,
                _ = self.look.tick() => None,
            };
            if self.wire.granted.has_expired() {
                return Err(Err(Refusal::expired()));
            }
            // An incomplete message also shows that the peer is alive.
            let read = self.ws.get_ref().read;
            if std::mem::replace(&mut self.read, read) != read {
                self.heard = Instant::now();
            }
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
                None if self.heard.elapsed() > DEAD_AFTER => {
                    return Err(Ok("the peer stopped responding".to_owned()));
                }
                None => {
                    if self.pinged.elapsed() >= PING_EVERY {
                        self.pinged = Instant::now();
                        self.wire.ping();
                    }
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
                    self.wire.meter().received(bytes);
                    self.begun = None;
                    self.ws.get_mut().mark_complete();
                    self.shrink(bytes.len()).await?;
                }
                Some(Message::Ping(payload) | Message::Pong(payload)) => {
                    self.ws.get_mut().skip(self.wire.control_size(payload));
                }
                _ => {}
            }
            let part = self.ws.get_ref().part();
            let unfinished = part > READ_AHEAD;
            self.begun = self.begun.filter(|_| unfinished).or_else(|| unfinished.then(Instant::now));
            if self.megabyte.0 != part >> 20 {
                self.megabyte = (part >> 20, Instant::now());
            }
            let within = MESSAGE_WITHIN + EACH_MEGABYTE * (part >> 20) as u32;
            let stalls = part >> 20 > 0 && self.megabyte.1.elapsed() > MESSAGE_WITHIN;
            if self.begun.is_some_and(|begun| stalls || begun.elapsed() > within) {
                return Err(Err("a message was not completed in time".to_owned().into()));
            }
            let Some(message) = message else { return Ok(None) };
            match message {
                Message::Binary(bytes) => return Ok(Some(bytes)),
                Message::Text(_) => {
                    return Err(Err(Code::Invalid.because("the protocol has no text messages")));
                }
                Message::Close(frame) => {
                    // RFC 6455, section 5.5.1: a close frame is answered with one, usually with the same code.
                    self.wire.close(frame.as_ref().map_or(CloseCode::Normal, |frame| frame.code), "");
                    return Err(Ok(frame.map_or_else(String::new, |frame| frame.reason.to_string())));
                }
                Message::Pong(payload) => self.wire.meter().handle_pong(&payload),
                Message::Ping(_) | Message::Frame(_) => {}
            }
        }
    }
}

/// Passes incoming messages to their lanes until the connection ends.
async fn read<R>(
    ws: WebSocketStream<Pipe<R>>,
    link: LinkId,
    dialed: bool,
    wire: &Arc<Wire>,
    lanes: &Lanes,
) -> End
where
    R: AsyncRead + Unpin,
{
    // A lane learns of an accepted connection when the first message for it arrives.
    let mut open = [dialed; LANES];
    let mut queues = [const { None }; LANES];
    let mut incoming = Incoming::new(ws);
    loop {
        let mut bytes = match incoming.next().await {
            Ok(Some(bytes)) => bytes,
            Ok(None) => continue,
            Err(end) => return end,
        };
        let number = Lane::split(&bytes).map_or(LANES, |(number, _)| number.into());
        let (Some(lane), Some(open), Some(queue)) =
            (lanes.get(number), open.get_mut(number), queues.get_mut(number))
        else {
            return Err("a message has no lane number, or an invalid one".to_owned().into());
        };
        bytes.truncate(bytes.len() - 1);
        if !std::mem::replace(open, true) {
            let up = Command::LinkUp { link, dialed, wire: Arc::clone(wire) };
            if lane.send(up).await.is_err() {
                return Ok("stopped".to_owned());
            }
        }
        if !lanes.deliver(number, link, bytes, queue.get_or_insert_default()).await {
            return Ok("stopped".to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::task::Waker;

    use tokio::sync::mpsc;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::sender::{BINARY, CLOSE};
    use super::*;
    use crate::auth::Granted;
    use crate::lane::MAX_INFLIGHT_BYTES;

    /// A frame from a client, masked with zeros.
    fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
        let mut bytes = vec![first, 0x80 | 127];
        bytes.extend((payload.len() as u64).to_be_bytes());
        bytes.extend([0; 4]);
        bytes.extend(payload);
        bytes
    }

    /// The reading side also writes waiting bytes when it answers a ping. A waiting lane was then not told that there was room.
    #[tokio::test(start_paused = true)]
    async fn a_lane_hears_of_room_whoever_made_it() {
        let (near, mut far) = tokio::io::duplex(64);
        let (read, write) = tokio::io::split(near);
        let wire = Wire::accepted(Box::new(write), Granted::everything());
        let mut pipe = Pipe::new(read, Arc::clone(&wire));
        let (commands, mut inputs) = mpsc::channel(8);
        let lanes = Lanes::new(vec![commands]);
        wire.send(0, &[7; 100], &mut Vec::new());
        assert!(!wire.has_room(0), "the socket takes 64 bytes");
        let mut flushing = std::pin::pin!(wire.flush(LinkId(1), &lanes));
        assert!(flushing.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());

        tokio::io::AsyncReadExt::read_exact(&mut far, &mut [0; 64]).await.unwrap();
        pipe.flush().await.unwrap();
        assert!(flushing.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(matches!(inputs.try_recv(), Ok(Command::Writable { link: LinkId(1) })));
        assert!(wire.has_room(0));
    }

    /// A lane used to take a thousand messages of 1 MB from a link before the link had to wait: with a slow disk, one link held
    /// gigabytes.
    #[tokio::test(start_paused = true)]
    async fn a_lane_that_is_behind_takes_so_much_and_the_rest_comes_later() {
        const EACH: usize = 20;
        let (commands, mut inputs) = mpsc::channel(1024);
        let lanes = Lanes::new(vec![commands]);
        let mut far_ends = Vec::new();
        for _ in 0..2 {
            let (near, mut far) = tokio::io::duplex(1 << 16);
            let (read, write) = tokio::io::split(near);
            let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
            let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
            tokio::spawn(serve(ws, false, None, lanes.clone()));
            far_ends.push(tokio::spawn(async move {
                for n in 0..EACH {
                    let mut message = vec![0; 1 << 20];
                    message[0] = n as u8;
                    far.write_all(&frame(BINARY, &message)).await.unwrap();
                }
                far
            }));
        }
        // Once a lane has looked at a message, the next one of that connection may come. The room stays taken until the content
        // is on disk.
        let look = |command| match command {
            Command::Message { link, bytes, inflight, .. } => Some((link, bytes, inflight)),
            _ => None,
        };
        let (mut held, mut came) = (Vec::new(), BTreeMap::new());
        for turn in 0..MAX_INFLIGHT_BYTES >> 20 {
            // The paused clock only advances when nothing else can run.
            tokio::time::sleep(Duration::from_millis(1)).await;
            let next: Vec<Command> = std::iter::from_fn(|| inputs.try_recv().ok()).collect();
            let before = held.len();
            held.extend(next.into_iter().filter_map(look));
            let one_each = if turn < MAX_INFLIGHT_BYTES >> 21 { 2 } else { 0 };
            assert_eq!(held.len() - before, one_each, "one connection does not block the other");
        }
        assert_eq!(
            held.iter().map(|(_, bytes, _)| bytes.len()).sum::<usize>().div_ceil(1 << 20),
            MAX_INFLIGHT_BYTES >> 20
        );
        while came.values().sum::<usize>() < 2 * EACH {
            if held.is_empty() {
                held.extend(look(inputs.recv().await.unwrap()));
            }
            for (link, bytes, _) in held.drain(..) {
                let next = came.entry(link).or_insert(0);
                assert_eq!(usize::from(bytes[0]), *next, "in order");
                *next += 1;
            }
        }
        assert_eq!((came.len(), lanes.room(0)), (2, MAX_INFLIGHT_BYTES));
    }

    /// Connections end when their access token expires, whatever is sent on them.
    #[tokio::test(start_paused = true)]
    async fn a_connection_ends_with_its_access_token() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::until(1)));
        let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
        serve(ws, false, None, Lanes::new(vec![])).await;
        let mut said = Vec::new();
        tokio::io::AsyncReadExt::read_to_end(&mut far, &mut said).await.unwrap();
        assert!(
            said.starts_with(&[CLOSE]) && said.ends_with(b"the access token has expired or was revoked"),
            "{said:?}"
        );
    }

    /// Clients without a token could use up the memory that all connections share for long messages.
    #[tokio::test(start_paused = true)]
    async fn a_stranger_is_heard_briefly() {
        for (granted, heard) in [(Granted::default(), false), (Granted::everything(), true)] {
            let (near, mut far) = tokio::io::duplex(1 << 20);
            let (read, write) = tokio::io::split(near);
            let pipe = Pipe::new(read, Wire::accepted(Box::new(write), granted));
            let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
            let mut incoming = Incoming::new(ws);
            for (size, heard) in [(100, true), (2 * MAX_UNAUTHENTICATED_MESSAGE as usize, heard)] {
                far.write_all(&frame(BINARY, &vec![0; size])).await.unwrap();
                let next = incoming.next().await;
                assert_eq!(matches!(next, Ok(Some(message)) if message.len() == size), heard);
            }
        }
    }

    /// Nine clients that began a long message quickly and then stalled kept everyone else from sending one for minutes.
    #[tokio::test(start_paused = true)]
    async fn a_long_message_that_stalls_ends_soon() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
        let settings = settings_for(crdt::sync::MAX_TRANSFER);
        let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings)).await;
        let (mut incoming, began) = (Incoming::new(ws), Instant::now());
        let sends = async {
            let message = frame(BINARY, &vec![0; 21 << 20]);
            far.write_all(&message[..20 << 20]).await.unwrap();
            while far.write_all(&[0]).await.is_ok() {
                tokio::time::sleep(Duration::from_secs(10)).await;
            }
        };
        let ends = async { while incoming.next().await.is_ok() {} };
        tokio::select! {
            () = ends => assert!(began.elapsed() < 2 * MESSAGE_WITHIN, "{:?}", began.elapsed()),
            () = sends => panic!("the connection did not end"),
        }
    }

    /// A long message only counted while it arrived, not while it was processed, which is when such messages pile up.
    #[tokio::test]
    async fn a_long_message_counts_until_the_next_is_asked_for() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
        let settings = settings_for(crdt::sync::MAX_TRANSFER);
        let mut incoming =
            Incoming::new(WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings)).await);
        let long = frame(BINARY, &vec![0; MAX_MESSAGE + (1 << 20)]);
        let (sent, came) = tokio::join!(far.write_all(&long), incoming.next());
        sent.unwrap();
        assert!(came.unwrap().is_some());
        assert!(incoming.ws.get_ref().long.held() >= 1 << 20);
        far.write_all(&frame(BINARY, &[0])).await.unwrap();
        assert!(incoming.next().await.unwrap().is_some());
        assert_eq!(incoming.ws.get_ref().long.held(), 0);
    }

    /// The WebSocket layer kept the buffer of the longest frame: an app that had once uploaded 20 MB cost that until it disconnected.
    #[tokio::test]
    async fn of_a_long_message_nothing_is_kept() {
        const LONG: usize = frame_tracker::LONG as usize;
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
        let mut incoming =
            Incoming::new(WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await);
        let sizes = [1, 1 << 20, 2, 100_000, 3];
        let mut sent: Vec<u8> = sizes.iter().flat_map(|size| frame(BINARY, &vec![7; *size])).collect();
        // Messages in several frames: one that is long, two of which the last frame makes the difference, and one in short frames.
        for parts in [vec![100_000, 1], vec![LONG, 1], vec![LONG - 1, 1], vec![1_000; 200]] {
            let last = parts.len() - 1;
            for (n, size) in parts.into_iter().enumerate() {
                sent.extend(frame(
                    if n == 0 { 0x02 } else { 0 } | if n == last { 0x80 } else { 0 },
                    &vec![7; size],
                ));
            }
            sent.extend(frame(BINARY, &[7; 4]));
        }
        tokio::spawn(async move { far.write_all(&sent).await });
        for size in sizes.into_iter().chain([100_001, 4, LONG + 1, 4, LONG, 4, 200_000, 4]) {
            let message = incoming.next().await.unwrap().unwrap();
            assert!(message.len() == size && message.iter().all(|byte| *byte == 7));
            assert!(size <= LONG || message.is_unique(), "its buffer is still in use");
        }
    }

    /// Clients wait for the answer to their request before they send messages; otherwise it would not be known where frames begin.
    #[tokio::test]
    async fn a_long_message_that_began_with_the_request_ends_the_connection() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
        let mut begun = frame(BINARY, &[7; 200_000]);
        let rest = begun.split_off(10);
        let ws = WebSocketStream::from_partially_read(pipe, begun, Role::Server, Some(settings())).await;
        far.write_all(&rest).await.unwrap();
        assert!(matches!(Incoming::new(ws).next().await, Err(Err(_))));
    }

    /// Pongs counted as parts of an unfinished message: after eleven hours, a client with nothing to say was disconnected.
    #[tokio::test(start_paused = true)]
    async fn who_is_there_and_says_nothing_stays() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
        let mut incoming =
            Incoming::new(WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await);
        for _ in 0..4 * 60 * 24 {
            far.write_all(&[0x8a, 0x84, 0, 0, 0, 0, 1, 2, 3, 4]).await.unwrap();
            let until = Instant::now() + PING_EVERY;
            while Instant::now() < until {
                assert_eq!(incoming.next().await, Ok(None));
            }
        }
    }

    /// A peer that read a byte now and then could make the daemon keep what it was owed forever.
    #[tokio::test(start_paused = true)]
    async fn who_takes_next_to_nothing_is_sent_away() {
        let (near, mut far) = tokio::io::duplex(64);
        let (read, write) = tokio::io::split(near);
        let wire = Wire::accepted(Box::new(write), Granted::everything());
        let pipe = Pipe::new(read, Arc::clone(&wire));
        let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
        let (commands, mut inputs) = mpsc::channel(8);
        assert!(wire.mark_identified());
        wire.send(0, &[7; 100_000], &mut Vec::new());
        tokio::spawn(serve(ws, true, None, Lanes::new(vec![commands])));
        assert!(matches!(inputs.recv().await, Some(Command::LinkUp { .. })));
        let reads = async {
            for _ in 0..100 {
                tokio::io::AsyncReadExt::read_exact(&mut far, &mut [0]).await.unwrap();
                far.write_all(&[0x8a, 0x80, 0, 0, 0, 0]).await.unwrap();
                tokio::time::sleep(Duration::from_secs(5)).await;
            }
        };
        tokio::select! {
            end = inputs.recv() => assert!(matches!(end, Some(Command::LinkDown { .. }))),
            () = reads => panic!("the connection did not end"),
        }
    }

    /// Pings between the parts of a message reset the timeout for silent peers; two hundred peers that each began a message held
    /// 400 MiB forever.
    #[tokio::test(start_paused = true)]
    async fn a_message_that_is_begun_must_be_finished() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(read, Wire::accepted(Box::new(write), Granted::everything()));
        let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
        let (commands, mut inputs) = mpsc::channel(8);
        tokio::spawn(serve(ws, false, None, Lanes::new(vec![commands])));

        // Whole messages and pings for minutes: a slow peer may stay.
        let started = Instant::now();
        for _ in 0..20 {
            far.write_all(&frame(0x82, &[0; 40_000])).await.unwrap();
            let mut next = inputs.recv().await;
            if let Some(Command::LinkUp { wire, .. }) = &next {
                assert!(wire.mark_identified());
                next = inputs.recv().await;
            }
            assert!(matches!(next, Some(Command::Message { .. })));
            far.write_all(&[0x89, 0x80, 0, 0, 0, 0]).await.unwrap();
            tokio::time::sleep(Duration::from_secs(20)).await;
        }
        assert!(started.elapsed() > Duration::from_secs(300));

        far.write_all(&frame(0x02, &[1; 40_000])).await.unwrap();
        let begun = Instant::now();
        let pings = async {
            while far.write_all(&[0x89, 0x80, 0, 0, 0, 0]).await.is_ok() {
                tokio::time::sleep(Duration::from_secs(10)).await;
            }
        };
        tokio::select! {
            end = inputs.recv() => assert!(matches!(end, Some(Command::LinkDown { .. }))),
            () = pings => panic!("the connection did not end"),
        }
        assert!(begun.elapsed() < Duration::from_secs(60), "{:?}", begun.elapsed());
    }
}
