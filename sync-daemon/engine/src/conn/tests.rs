//! Tests of a connection over a stream in memory.

use std::collections::BTreeMap;
use std::task::Waker;

use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::*;
use crate::access::Granted;
use crate::lane::MAX_INFLIGHT_BYTES;
use crate::wire::Haste;
use crate::wire::throttle::Pace;
use crate::wire::{BINARY, CLOSE};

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
async fn a_lane_is_woken_when_the_reader_flushes_the_send_buffer() {
    let (near, mut far) = tokio::io::duplex(64);
    let (read, write) = tokio::io::split(near);
    let wire = Wire::accepted(Box::new(write), Granted::everything());
    let mut pipe = Pipe::new(Box::new(read), Arc::clone(&wire));
    let (commands, mut inputs) = mpsc::channel(8);
    let lanes = Lanes::new(vec![commands]);
    wire.send(0, &[7; 100], &[], Pace::Anything, Haste::Prompt, &mut Vec::new());
    assert!(!wire.has_room(0), "the socket takes 64 bytes");
    let mut flushing = std::pin::pin!(flush(&wire, LinkId(1), &lanes));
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
async fn a_slow_lane_applies_backpressure() {
    const EACH: usize = 20;
    let (commands, mut inputs) = mpsc::channel(1024);
    let lanes = Lanes::new(vec![commands]);
    let mut far_ends = Vec::new();
    for _ in 0..2 {
        let (near, mut far) = tokio::io::duplex(1 << 16);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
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
    let pipe = Pipe::new(
        Box::new(read),
        Wire::accepted(
            Box::new(write),
            Granted::new(crate::access::Permissions::everything(), None, Some(1)),
        ),
    );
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
async fn unauthenticated_clients_may_send_only_short_messages() {
    for (granted, heard) in [(Granted::default(), false), (Granted::everything(), true)] {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let (read, write) = tokio::io::split(near);
        let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), granted));
        let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
        let mut incoming = Incoming::new(ws);
        for (size, heard) in [(100, true), (2 * MAX_UNAUTHENTICATED_MESSAGE as usize, heard)] {
            far.write_all(&frame(BINARY, &vec![0; size])).await.unwrap();
            let next = incoming.next_message().await;
            assert_eq!(matches!(next, Ok(Some(message)) if message.len() == size), heard);
        }
    }
}

/// Nine clients that began a long message quickly and then stalled kept everyone else from sending one for minutes.
#[tokio::test(start_paused = true)]
async fn a_long_message_that_stalls_ends_soon() {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (read, write) = tokio::io::split(near);
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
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
    let ends = async { while incoming.next_message().await.is_ok() {} };
    tokio::select! {
        () = ends => assert!(began.elapsed() < arrival::GROW_WITHIN + 3 * LOOK_EVERY, "{:?}", began.elapsed()),
        () = sends => panic!("the connection did not end"),
    }
}

/// A long message only counted while it arrived, not while it was processed, which is when such messages pile up.
#[tokio::test]
async fn a_long_message_counts_until_the_next_is_asked_for() {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (read, write) = tokio::io::split(near);
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
    let settings = settings_for(crdt::sync::MAX_TRANSFER);
    let mut incoming =
        Incoming::new(WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings)).await);
    let long = frame(BINARY, &vec![0; MAX_MESSAGE + (1 << 20)]);
    let (sent, came) = tokio::join!(far.write_all(&long), incoming.next_message());
    sent.unwrap();
    assert!(came.unwrap().is_some());
    assert!(incoming.ws.get_ref().long.held() >= 1 << 20);
    far.write_all(&frame(BINARY, &[0])).await.unwrap();
    assert!(incoming.next_message().await.unwrap().is_some());
    assert_eq!(incoming.ws.get_ref().long.held(), 0);
}

/// The WebSocket layer kept the buffer of the longest frame: an app that had once uploaded 20 MB cost that until it disconnected.
#[tokio::test]
async fn the_buffer_of_a_long_message_is_released() {
    const LONG: usize = frame_tracker::LONG as usize;
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (read, write) = tokio::io::split(near);
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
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
        let message = incoming.next_message().await.unwrap().unwrap();
        assert!(message.len() == size && message.iter().all(|byte| *byte == 7));
        assert!(size <= LONG || message.is_unique(), "its buffer is still in use");
    }
}

/// Clients wait for the answer to their request before they send messages; otherwise it would not be known where frames begin.
#[tokio::test]
async fn a_long_message_that_began_with_the_request_ends_the_connection() {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (read, write) = tokio::io::split(near);
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
    let mut begun = frame(BINARY, &[7; 200_000]);
    let rest = begun.split_off(10);
    let ws = WebSocketStream::from_partially_read(pipe, begun, Role::Server, Some(settings())).await;
    far.write_all(&rest).await.unwrap();
    assert!(matches!(Incoming::new(ws).next_message().await, Err(Err(_))));
}

/// Pongs counted as parts of an unfinished message: after eleven hours, a client with nothing to say was disconnected.
#[tokio::test(start_paused = true)]
async fn an_idle_client_that_answers_pings_stays_connected() {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (read, write) = tokio::io::split(near);
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
    let mut incoming =
        Incoming::new(WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await);
    for _ in 0..4 * 60 * 24 {
        far.write_all(&[0x8a, 0x84, 0, 0, 0, 0, 1, 2, 3, 4]).await.unwrap();
        let until = Instant::now() + keepalive::PING_EVERY;
        while Instant::now() < until {
            assert_eq!(incoming.next_message().await, Ok(None));
        }
    }
}

/// A peer that read a byte now and then could make the daemon keep what it was owed forever.
#[tokio::test(start_paused = true)]
async fn a_very_slow_reader_is_disconnected() {
    let (near, mut far) = tokio::io::duplex(64);
    let (read, write) = tokio::io::split(near);
    let wire = Wire::accepted(Box::new(write), Granted::everything());
    let pipe = Pipe::new(Box::new(read), Arc::clone(&wire));
    let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
    let (commands, mut inputs) = mpsc::channel(8);
    assert!(wire.mark_identified());
    wire.send(0, &[7; 100_000], &[], Pace::Anything, Haste::Prompt, &mut Vec::new());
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
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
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
    assert!(started.elapsed() > Duration::from_mins(5));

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

/// A message had thirty seconds in all, so a fragment of an earlier release never got over a line below 18 kbit/s.
#[tokio::test(start_paused = true)]
async fn a_message_may_take_minutes_while_it_keeps_coming() {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (read, write) = tokio::io::split(near);
    let pipe = Pipe::new(Box::new(read), Wire::accepted(Box::new(write), Granted::everything()));
    let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(settings())).await;
    let mut incoming = Incoming::new(ws);
    tokio::spawn(async move {
        for packet in frame(BINARY, &[7; 100_000]).chunks(1_000) {
            far.write_all(packet).await.unwrap();
            tokio::time::sleep(Duration::from_secs(4)).await;
        }
    });
    loop {
        if let Some(message) = incoming.next_message().await.unwrap() {
            return assert_eq!(message.len(), 100_000);
        }
    }
}
