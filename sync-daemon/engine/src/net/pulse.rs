//! [`Pulse`]: the signs of life on connections, so that a wait ends on silence and not on slowness.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep, timeout};

/// How long the other side has for its first sign of life.
pub const FIRST_SIGN_WITHIN: Duration = Duration::from_secs(5);
/// The same where the line may be slow, and no other address waits for its turn.
pub const LATE_SIGN_WITHIN: Duration = Duration::from_secs(15);
/// How long it may be silent after that. On a narrow line, TCP's retransmissions leave long gaps.
pub const NEXT_SIGN_WITHIN: Duration = Duration::from_secs(45);
/// How long a handshake may take in all, so that a trickle cannot keep an unproved connection open.
pub const HANDSHAKE_WITHIN: Duration = Duration::from_mins(2);

/// When the streams that it watches last got anywhere. Clones share that.
#[derive(Clone, Debug, Default)]
pub struct Pulse(Arc<Mutex<Signs>>);

#[derive(Clone, Copy, Debug, Default)]
struct Signs {
    /// When the other side last sent bytes, or made room for some.
    heard: Option<Instant>,
    stepped: Option<Instant>,
}

impl Pulse {
    fn signs(&self) -> MutexGuard<'_, Signs> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a stream report to this pulse, for as long as the pulse exists.
    pub fn watch<S>(&self, stream: S) -> Watched<S> {
        Watched { stream, signs: Arc::downgrade(&self.0), is_full: false }
    }

    /// Restarts the waits after a step that is no sign of life. A machine accepts connections even for a frozen program.
    pub(crate) fn note_step(&self) {
        self.signs().stepped = Some(Instant::now());
    }

    /// Completes once nothing has happened for this long.
    pub async fn silence(&self, length: Duration) {
        sleep(length).await;
        self.until_silent_for(|_| length).await;
    }

    /// Completes when a handshake that begins now is to be given up. Its first sign of life is due within `first`.
    pub fn stalled_handshake(&self, first: Duration) -> impl Future<Output = ()> + Send + Sync + use<> {
        let pulse = self.clone();
        let before = self.signs().heard;
        async move {
            sleep(first).await;
            let allowed = move |signs: Signs| if signs.heard == before { first } else { NEXT_SIGN_WITHIN };
            let _ = timeout(HANDSHAKE_WITHIN.saturating_sub(first), pulse.until_silent_for(allowed)).await;
        }
    }

    async fn until_silent_for(&self, allowed: impl Fn(Signs) -> Duration) {
        loop {
            let signs = *self.signs();
            let Some(last) = signs.heard.max(signs.stepped) else { return };
            let left = allowed(signs).saturating_sub(last.elapsed());
            if left.is_zero() {
                return;
            }
            sleep(left).await;
        }
    }
}

/// Returns the result of `work`, or `None` if `end` completes first.
pub async fn unless<T>(end: impl Future<Output = ()>, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = work => Some(result),
        () = end => None,
    }
}

/// A stream that reports to a [`Pulse`]. It belongs below TLS, which passes on only whole records.
#[derive(Debug)]
pub struct Watched<S> {
    stream: S,
    signs: Weak<Mutex<Signs>>,
    /// Whether the last write had to wait.
    is_full: bool,
}

impl<S> Watched<S> {
    /// The stream itself.
    pub fn into_inner(self) -> S {
        self.stream
    }

    fn note_sign(&self) {
        if let Some(signs) = self.signs.upgrade() {
            Pulse(signs).signs().heard = Some(Instant::now());
        }
    }

    /// A socket with room takes bytes even on a dead line, so only a write that had to wait counts.
    fn note_write(&mut self, written: &Poll<io::Result<usize>>) {
        if self.is_full && written.is_ready() {
            self.note_sign();
        }
        self.is_full = written.is_pending();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.note_sign();
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.note_write(&written);
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.note_write(&written);
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// Whether a handshake completes whose answer has one byte after each of these pauses, in seconds.
    async fn completes(pauses: &'static [u64]) -> bool {
        let (near, mut far) = tokio::io::duplex(64);
        tokio::spawn(async move {
            for pause in pauses {
                sleep(Duration::from_secs(*pause)).await;
                let _ = far.write_u8(0).await;
            }
        });
        let pulse = Pulse::default();
        let mut near = pulse.watch(near);
        let handshake = async {
            near.write_u8(0).await.unwrap();
            near.read_to_end(&mut Vec::new()).await.unwrap();
        };
        unless(pulse.stalled_handshake(FIRST_SIGN_WITHIN), handshake).await.is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn a_handshake_may_be_slow_but_neither_silent_nor_endless() {
        assert!(completes(&[4, 30, 30, 30]).await);
        assert!(!completes(&[6]).await);
        assert!(!completes(&[1, 46]).await);
        assert!(!completes(&[4; 31]).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_step_restarts_the_wait_without_making_it_longer() {
        for (answer_after, is_in_time) in [(4, true), (6, false)] {
            let pulse = Pulse::default();
            let handshake = async {
                sleep(Duration::from_secs(4)).await;
                pulse.note_step();
                sleep(Duration::from_secs(answer_after)).await;
            };
            let result = unless(pulse.stalled_handshake(FIRST_SIGN_WITHIN), handshake).await;
            assert_eq!(result.is_some(), is_in_time);
        }
    }
}
