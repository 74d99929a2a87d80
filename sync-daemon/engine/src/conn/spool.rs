//! [`Spool`]: receives what a client sends while a quota keeps its messages from being handled.
//!
//! If the daemon just stopped reading, the rest would wait in the client's socket, and be lost when that is closed.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

use crate::net::budget::{Budget, Permit};

/// The most that one connection spools. Beyond it, the client has to wait.
const MAX_SPOOLED: usize = 16 << 20;
/// What all connections together may spool.
static SPOOLED: Budget = Budget::new(256 << 20);
const CHUNK: usize = 8 << 10;

/// A reader that can be read ahead into memory.
#[derive(Debug)]
pub(super) struct Spool<R> {
    inner: R,
    bytes: VecDeque<u8>,
    /// How the connection has ended after these bytes, if it has.
    end: Option<io::Result<()>>,
    permit: Permit,
}

impl<R> Spool<R> {
    pub(super) fn new(inner: R) -> Self {
        Spool { inner, bytes: VecDeque::new(), end: None, permit: SPOOLED.permit() }
    }
}

impl<R: AsyncRead + Unpin> Spool<R> {
    /// Reads ahead until the connection ends or there is no more room.
    pub(super) fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut chunk = [0; CHUNK];
        while self.end.is_none() && self.bytes.len() < MAX_SPOOLED {
            if !self.permit.resize(self.bytes.len() + CHUNK) {
                self.permit.resize(self.bytes.len());
                break;
            }
            let mut buf = ReadBuf::new(&mut chunk);
            match ready!(Pin::new(&mut self.inner).poll_read(cx, &mut buf)) {
                Ok(()) if !buf.filled().is_empty() => self.bytes.extend(buf.filled()),
                end => self.end = Some(end),
            }
        }
        Poll::Ready(())
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for Spool<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.bytes.is_empty() {
            self.permit.resize(0);
            return match self.end.take() {
                Some(end) => Poll::Ready(end),
                None => Pin::new(&mut self.inner).poll_read(cx, buf),
            };
        }
        let count = self.bytes.read(buf.initialize_unfilled())?;
        buf.advance(count);
        // The permit counts only what is unread, so the allocation has to shrink with it.
        if self.bytes.len() <= self.bytes.capacity() / 4 {
            self.bytes.shrink_to_fit();
        }
        Poll::Ready(Ok(()))
    }
}
