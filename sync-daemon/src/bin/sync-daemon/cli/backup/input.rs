//! Passes a stream of bytes to blocking code, in such a way that a signal lets that code clean up.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::{Buf, Bytes};
use futures_util::{Stream, StreamExt, stream};
use tokio::sync::mpsc;

use crate::signal;

/// How many bytes are read from a file at once, and how many chunks may wait.
const CHUNK_BYTES: usize = 256 << 10;
const QUEUED_CHUNKS: usize = 4;
/// How long the work may take to clean up after a signal. It may be stuck on a full pipe.
const CLEANUP_TIME: Duration = Duration::from_secs(10);

/// Whether a file argument stands for standard input or output.
pub(super) fn is_standard(file: &Path) -> bool {
    file == Path::new("-")
}

/// The name of an input, for messages.
pub(super) fn name(file: &Path) -> String {
    if is_standard(file) { "standard input".to_owned() } else { file.display().to_string() }
}

/// The bytes of a file, or of standard input.
pub(super) fn open(file: &Path) -> anyhow::Result<impl Stream<Item = io::Result<Bytes>> + use<>> {
    let reader: Box<dyn Read + Send> = if !is_standard(file) {
        Box::new(File::open(file).with_context(|| format!("cannot open {}", file.display()))?)
    } else if io::stdin().is_terminal() {
        bail!("standard input is a terminal; name a backup file, or pipe one in");
    } else {
        Box::new(io::stdin())
    };
    Ok(stream::try_unfold(reader, async |mut reader| {
        let read = tokio::task::spawn_blocking(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            let len = reader.read(&mut chunk)?;
            chunk.truncate(len);
            Ok((len > 0).then(|| (chunk.into(), reader)))
        });
        read.await?
    }))
}

/// Runs `work` on another thread, with the bytes of `chunks` as its input. After a signal, reading fails.
pub(super) async fn consume<R: Send + 'static>(
    chunks: impl Stream<Item = io::Result<Bytes>>,
    work: impl FnOnce(Input) -> R + Send + 'static,
) -> anyhow::Result<R> {
    let (sender, queue) = mpsc::channel(QUEUED_CHUNKS);
    let input = Input { queue, current: Bytes::new(), has_ended: false };
    let mut worker = None;
    let finish = async {
        let worker = worker.insert(tokio::task::spawn_blocking(move || work(input)));
        let feed = async move {
            let mut chunks = pin!(chunks.fuse());
            while sender.send(chunks.next().await.transpose()).await.is_ok() {}
        };
        tokio::select! {
            result = &mut *worker => result,
            () = feed => worker.await,
        }
    };
    // The signal is polled first, so that its handler is installed before the work creates a file.
    tokio::select! {
        biased;
        Ok(()) = signal::shutdown() => {}
        result = finish => return Ok(result?),
    }
    match worker {
        // The work may have had all its input already, and then succeeds.
        Some(worker) => {
            Ok(tokio::time::timeout(CLEANUP_TIME, worker).await.ok().context("interrupted")??)
        }
        None => bail!("interrupted"),
    }
}

/// The reading end of [`consume`].
pub(super) struct Input {
    /// `None` marks the end. A queue that closes without it was interrupted.
    queue: mpsc::Receiver<io::Result<Option<Bytes>>>,
    current: Bytes,
    has_ended: bool,
}

impl Read for Input {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() && !self.has_ended {
            let next = self.queue.blocking_recv().ok_or_else(|| io::Error::other("interrupted"))??;
            self.has_ended = next.is_none();
            self.current = next.unwrap_or_default();
        }
        (&mut self.current).reader().read(out)
    }
}
