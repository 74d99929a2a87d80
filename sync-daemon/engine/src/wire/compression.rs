//! Compresses the messages of a link as one deflate stream in each direction. `docs/internals/formats.md` has the
//! bytes.
//!
//! Tokens and tickets travel in the handshake, so they are never part of a stream. A stream starts with the first
//! message that is worth it and ends when the link is quiet, so that an idle link holds no memory on either side.
//!
//! Bytes that repeat what is in the stream's [window](Window) take less room. Somebody who writes to one document and
//! watches the packets could thus test guesses about another, so the sender forgets the window between the two.

use std::time::Duration;

use crdt::sync::internal::{Part, Subject};
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// The last byte of a compressed message, in the place of a lane's number. By itself, it ends the stream.
pub(crate) const COMPRESSED: u8 = 0x80;
/// Every flush ends with these bytes, so they are not sent.
const FLUSH_MARK: [u8; 4] = [0, 0, 0xff, 0xff];

/// A message of this size starts a stream and keeps it going. The digests of an idle link are shorter.
const WORTH_A_STREAM: usize = 200;
/// A shorter message would only grow.
const WORTH_COMPRESSING: usize = 32;
/// Content that has waited this long belongs to a backlog.
const BACKLOG_AGE: Duration = Duration::from_millis(100);
const END_AFTER: Duration = Duration::from_secs(30);
/// Each outgoing stream takes about 350 KB. While a process has this many, its other links do not compress.
static STREAMS: Semaphore = Semaphore::const_new(256);

/// The sending side.
#[derive(Debug, Default)]
pub(super) struct Deflater(Option<Box<Stream>>);

#[derive(Debug)]
struct Stream {
    state: Compress,
    window: Window,
    used_at: Instant,
    _permit: SemaphorePermit<'static>,
}

/// What later bytes can refer to.
#[derive(Clone, Debug, Default)]
struct Window {
    /// Set while everything in it has one subject.
    only: Option<Subject>,
    /// When it was begun, as long as everything in it was waiting by then. None of that can be a guess that is
    /// based on the size of the rest.
    backlog_since: Option<Instant>,
}

impl Window {
    /// Adds a part. Returns whether it must not share the window, and so has begun a new one.
    fn add(&mut self, Part { subject, age, .. }: &Part, now: Instant) -> bool {
        let waited_at = |since: &Instant| Duration::from_millis(*age) >= now - *since + BACKLOG_AGE;
        self.only.take_if(|only| *only != *subject);
        self.backlog_since.take_if(|since| !waited_at(since));
        let is_new = self.only.is_none() && self.backlog_since.is_none();
        if is_new {
            *self = Window { only: Some(subject.clone()), backlog_since: Some(now).filter(waited_at) };
        }
        is_new
    }

    /// Adds a message, and returns the offsets at which it begins new windows.
    fn add_message(&mut self, parts: &[Part]) -> Vec<usize> {
        // Names may be those of many documents, so they share a window only within a message.
        self.only.take_if(|only| *only == Subject::Names);
        let (now, mut start, mut cuts) = (Instant::now(), 0, Vec::new());
        for part in parts.iter().filter(|part| part.subject != Subject::Numbers) {
            cuts.extend(self.add(part, now).then_some(start));
            start = part.end;
        }
        cuts
    }
}

/// Appends the compressed `input`, up to the end of a flush.
fn compress(state: &mut Compress, input: &[u8], output: &mut Vec<u8>) -> std::io::Result<()> {
    let start = state.total_in();
    loop {
        output.reserve(input.len() + input.len() / 8 + 64);
        let rest = input.get((state.total_in() - start) as usize..).unwrap_or_default();
        state.compress_vec(rest, output, FlushCompress::Sync)?;
        // The flush is complete once it has left room in the output.
        if output.len() < output.capacity() {
            return Ok(());
        }
    }
}

impl Deflater {
    /// Compresses a message and its last byte. Returns `None` if it is better sent as it is.
    pub(super) fn deflate(
        &mut self,
        message: &[u8],
        last: u8,
        parts: &[Part],
    ) -> std::io::Result<Option<Vec<u8>>> {
        let mut window = self.0.as_ref().map(|stream| stream.window.clone()).unwrap_or_default();
        let cuts = window.add_message(parts);
        // A few bytes gain nothing from a new window. Sent as they are, they also leave a backlog its own.
        if message.len() < cuts.len() * WORTH_A_STREAM {
            return Ok(None);
        }
        let Some(stream) = self.stream_for(message.len()) else { return Ok(None) };
        stream.window = window;
        let input = [message, &[last]].concat();
        let (mut start, mut output) = (0, Vec::new());
        for cut in cuts {
            if let Some(before @ [_, ..]) = input.get(start..cut) {
                compress(&mut stream.state, before, &mut output)?;
            }
            // No block was marked as the last one, so for the peer the stream goes on.
            stream.state.reset();
            start = cut;
        }
        compress(&mut stream.state, input.get(start..).unwrap_or_default(), &mut output)?;
        output.truncate(output.len().saturating_sub(FLUSH_MARK.len()));
        Ok(Some(output))
    }

    fn stream_for(&mut self, bytes: usize) -> Option<&mut Stream> {
        if self.0.is_none() && bytes >= WORTH_A_STREAM {
            let permit = STREAMS.try_acquire().ok()?;
            let state = Compress::new(Compression::default(), false);
            self.0 = Some(Box::new(Stream {
                state,
                window: Window::default(),
                used_at: Instant::now(),
                _permit: permit,
            }));
        }
        let stream = self.0.as_mut().filter(|_| bytes >= WORTH_COMPRESSING)?;
        if bytes >= WORTH_A_STREAM {
            stream.used_at = Instant::now();
        }
        Some(&mut **stream)
    }

    /// Ends a stream that is no longer used. Returns whether it did, in which case the peer must be told.
    pub(super) fn end_if_idle(&mut self) -> bool {
        self.0.take_if(|stream| stream.used_at.elapsed() >= END_AFTER).is_some()
    }
}

/// The receiving side.
#[derive(Debug, Default)]
pub(crate) struct Inflater(Option<Box<Decompress>>);

impl Inflater {
    /// Restores a message of at most `limit` bytes. Returns `None` for the end of the stream.
    pub(crate) fn inflate(&mut self, compressed: &[u8], limit: usize) -> Result<Option<Vec<u8>>, String> {
        if compressed.is_empty() {
            self.0 = None;
            return Ok(None);
        }
        let state = self.0.get_or_insert_with(|| Box::new(Decompress::new(false)));
        let input = [compressed, &FLUSH_MARK].concat();
        let start = state.total_in();
        let mut output = Vec::new();
        loop {
            output.reserve_exact(output.len().max(4 * input.len()).min(limit + 1 - output.len()));
            let before = (state.total_in(), output.len());
            let rest = input.get((state.total_in() - start) as usize..).unwrap_or_default();
            let status = state.decompress_vec(rest, &mut output, FlushDecompress::Sync);
            let status = status.map_err(|error| format!("a compressed message is malformed: {error}"))?;
            if output.len() > limit {
                return Err(format!("a compressed message holds more than {limit} bytes"));
            }
            let has_read_all = state.total_in() - start == input.len() as u64;
            if has_read_all && output.len() < output.capacity() {
                return Ok(Some(output));
            }
            if status == Status::StreamEnd || before == (state.total_in(), output.len()) {
                return Err("a compressed message has bytes after the end of its stream".to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noise(len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        fastrand::Rng::with_seed(len as u64).fill(&mut bytes);
        bytes
    }

    fn deflate(deflater: &mut Deflater, message: &[u8]) -> Option<Vec<u8>> {
        deflater.deflate(message, 3, &[Part { end: message.len(), subject: Subject::Shell, age: 0 }]).unwrap()
    }

    /// Every part has the same random bytes, so it shrinks if and only if it can refer to an earlier one.
    #[tokio::test(start_paused = true)]
    async fn only_one_document_or_one_backlog_shares_a_window() {
        const SIZE: usize = 1_000;
        let secret = noise(SIZE);
        for seed in 0..100 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let (mut deflater, mut inflater) = (Deflater::default(), Inflater::default());
            // The documents in the window, and whether each is from before the link.
            let mut window: Vec<(u8, bool)> = Vec::new();
            for _ in 0..6 {
                tokio::time::advance(Duration::from_millis(rng.u64(..500))).await;
                let (mut parts, mut windows) = (Vec::new(), 0);
                for number in 1..=rng.usize(1..4) {
                    let (doc, is_old) = (rng.u8(..3), rng.bool());
                    let is_one_doc = window.iter().all(|it| it.0 == doc);
                    if window.is_empty() || !(is_one_doc || is_old && window.iter().all(|it| it.1)) {
                        window.clear();
                        windows += 1;
                    }
                    window.push((doc, is_old));
                    let subject = Subject::Doc(doc.to_string().parse().unwrap());
                    parts.push(Part { end: number * SIZE, subject, age: if is_old { u64::MAX } else { 0 } });
                }
                let message = secret.repeat(parts.len());
                let compressed = deflater.deflate(&message, 3, &parts).unwrap().unwrap();
                assert_eq!(compressed.len() / SIZE, windows, "seed {seed}: {parts:?}");
                let restored = inflater.inflate(&compressed, 4 * SIZE).unwrap().unwrap();
                assert_eq!(restored.split_last(), Some((&3, &message[..])));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn messages_share_a_stream_until_the_link_is_idle() {
        let mut deflater = Deflater::default();
        let mut inflater = Inflater::default();
        for _ in 0..2 {
            assert_eq!(deflate(&mut deflater, &noise(100)), None, "a digest starts no stream");
            let mut last_size = 0;
            for message in [noise(300_000), vec![7; 1 << 20], noise(40), noise(1_000), noise(1_000)] {
                let compressed = deflate(&mut deflater, &message).unwrap();
                let restored = inflater.inflate(&compressed, message.len() + 1).unwrap().unwrap();
                assert_eq!(restored.split_last(), Some((&3, &message[..])));
                last_size = compressed.len();
            }
            assert!(last_size < 50, "the last message refers to the one before");

            assert!(!deflater.end_if_idle());
            tokio::time::advance(END_AFTER).await;
            assert!(deflater.end_if_idle());
            assert_eq!(inflater.inflate(&[], 0), Ok(None));
            assert!(inflater.0.is_none());
        }
    }

    #[test]
    fn a_message_that_inflates_beyond_the_limit_is_refused() {
        let compressed = deflate(&mut Deflater::default(), &vec![0; 10 << 20]).unwrap();
        let error = Inflater::default().inflate(&compressed, 1_000).unwrap_err();
        assert_eq!(error, "a compressed message holds more than 1000 bytes");
    }

    #[test]
    fn random_bytes_end_in_an_error_or_a_short_message() {
        for len in 1..2_000 {
            if let Ok(message) = Inflater::default().inflate(&noise(len), 500) {
                assert!(message.unwrap().len() <= 500);
            }
        }
    }
}
