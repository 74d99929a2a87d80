//! The `backup` command: downloads a backup, checks it as it arrives, and gives it its name only at the end.

use std::io::{self, BufWriter, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use futures_util::stream;
use hyper::{Method, StatusCode};
use sync_daemon::internal::backup::{self, MAGIC, ROUTE, Summary};
use sync_daemon_store::platform::private;
use tempfile::NamedTempFile;

use super::progress::Progress;
use super::{describe, input, list_missing};
use crate::cli::client::Client;
use crate::output::{errln, outln};

/// The size of the buffer for writing.
const BUFFER_BYTES: usize = 256 << 10;

pub(super) async fn backup(client: &Client, file: &Path) -> anyhow::Result<()> {
    if input::is_standard(file) { to_stdout(client).await } else { to_file(client, file).await }
}

async fn to_stdout(client: &Client) -> anyhow::Result<()> {
    if io::stdout().is_terminal() {
        bail!("standard output is a terminal; name a file, or redirect the output");
    }
    private::tighten_stdout();
    let (summary, _) = download(client, || Ok(io::stdout())).await?;
    if !summary.missing.is_empty() {
        list_missing(&summary.missing);
        bail!("the backup is incomplete, because the daemon's store is damaged");
    }
    errln!("saved {}", describe(&summary));
    Ok(())
}

async fn to_file(client: &Client, file: &Path) -> anyhow::Result<()> {
    let cannot_write = |file: &Path| format!("cannot write {}", file.display());
    let target = resolve(file).with_context(|| cannot_write(file))?;
    let beside = target.clone();
    let create = move || temporary(&beside).with_context(|| cannot_write(&beside));
    let (summary, saved) = download(client, create).await?;
    if summary.missing.is_empty() {
        install(saved, &target).with_context(|| cannot_write(file))?;
        return Ok(outln!("saved {} to {}", describe(&summary), file.display())?);
    }
    list_missing(&summary.missing);
    let mut aside = target.into_os_string();
    aside.push(".incomplete");
    let aside = PathBuf::from(aside);
    install(saved, &aside).with_context(|| cannot_write(&aside))?;
    bail!(
        "the backup is incomplete, because the daemon's store is damaged; it was saved to {}, and {} was not \
         changed",
        aside.display(),
        file.display()
    )
}

/// Checks the daemon's backup while it copies the bytes to the output that `create` makes.
async fn download<W: Write + Send + 'static>(
    client: &Client,
    create: impl FnOnce() -> anyhow::Result<W> + Send + 'static,
) -> anyhow::Result<(Summary, W)> {
    let answer = client.stream(Method::GET, ROUTE).await?;
    let status = answer.status();
    if status != StatusCode::OK {
        return Err(client.refused(status, &answer.text().await.unwrap_or_default()));
    }
    let chunks = stream::try_unfold(answer, async |mut answer| {
        let broken = |error| io::Error::other(format!("the transfer broke off: {error:#}"));
        Ok(answer.chunk().await.map_err(broken)?.map(|chunk| (chunk, answer)))
    });
    let copy = move |input| {
        let mut tee = Tee { input, copy: BufWriter::with_capacity(BUFFER_BYTES, create()?) };
        let mut progress = Progress::new("backing up");
        let summary = backup::check(&mut tee, |summary| progress.show_backup(summary))?;
        tee.copy.flush().map_err(write_error)?;
        anyhow::Ok((summary, tee.copy.into_parts().0))
    };
    input::consume(chunks, copy).await?.context("the backup has failed")
}

/// The path to rename the backup to. A link is followed, and only a backup or an empty file is replaced.
fn resolve(file: &Path) -> anyhow::Result<PathBuf> {
    match file.metadata() {
        Ok(found) if found.is_file() => {
            let mut start = Vec::new();
            std::fs::File::open(file)?.take(MAGIC.len() as u64).read_to_end(&mut start)?;
            ensure!(
                MAGIC.starts_with(&start),
                "it exists and is not a backup; remove it or choose another name"
            );
            Ok(file.canonicalize()?)
        }
        Ok(found) if found.is_dir() => bail!("it is a directory; name a file in it"),
        Ok(_) => bail!("it is not a regular file; use - and redirect standard output"),
        Err(_) if file.to_string_lossy().ends_with(std::path::is_separator) => bail!("it names a directory"),
        Err(_) => {
            let file = std::path::absolute(file)?;
            directory(&file).metadata().with_context(|| directory(&file).display().to_string())?;
            Ok(file)
        }
    }
}

/// Creates a file beside `target` that only its owner can read, and that is removed when it is dropped.
fn temporary(target: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new().prefix(".sync-daemon-backup-").suffix(".tmp").tempfile_in(directory(target))
}

/// Returns once the file is durable under the name `target`.
fn install(saved: NamedTempFile, target: &Path) -> io::Result<()> {
    saved.as_file().sync_all()?;
    saved.persist(target)?;
    if cfg!(unix) { std::fs::File::open(directory(target))?.sync_all() } else { Ok(()) }
}

fn directory(file: &Path) -> &Path {
    file.parent().unwrap_or(file)
}

fn write_error(error: io::Error) -> io::Error {
    io::Error::other(format!("cannot write it: {error}"))
}

/// A reader that copies everything that is read from it.
struct Tee<R, W> {
    input: R,
    copy: W,
}

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let len = self.input.read(out)?;
        self.copy.write_all(out.get(..len).unwrap_or_default()).map_err(write_error)?;
        Ok(len)
    }
}
