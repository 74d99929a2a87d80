//! The `export` command, which writes each document under a prefix to a file of its own.

use std::fs;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use futures_util::{StreamExt, stream};
use hyper::header::ACCEPT;
use hyper::{Request, StatusCode};
use sync_daemon::internal::http::encode_percent;
use sync_daemon::{DocInfo, DocPage};
use sync_daemon_store::platform::private;

use super::file_name::{self, NAME_EXTENSION};
use super::format::Format;
use super::pool::{ByteBudget, MAX_REQUESTS, Pool, Reply, doc_path};
use super::report::{Outcome, Report, Row};
use crate::cli::client::Client;
use crate::input;
use crate::output::errln;

/// How many names are fetched at once.
const PAGE: usize = 2000;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon export yjs/ rooms
  sync-daemon export notes/ notes --format json
  sync-daemon export '' everything

`import DIR` reads the files back under the same names.")]
pub(in crate::cli) struct ExportArgs {
    /// Export the documents whose names start with this, such as notes/ or 'notes/*'; '' exports all that the
    /// access token may read
    #[arg(value_parser = input::prefix)]
    prefix: String,
    /// Folder to write to. It is created if needed, and the files of an earlier export are replaced
    dir: PathBuf,
    /// What the files contain
    #[arg(long, default_value = "native", ignore_case = true)]
    format: ExportFormat,
    #[command(flatten)]
    client: Client,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum ExportFormat {
    /// The binary form that Yjs, Automerge or Doc::load reads, which merges with other copies
    Native,
    /// The current content only
    Json,
}

pub(super) async fn run(args: ExportArgs) -> anyhow::Result<u8> {
    let exporter =
        Exporter { args: &args, pool: Pool::connect(&args.client).await?, budget: ByteBudget::new() };
    let expected = exporter.count().await?;
    if expected == 0 {
        let scope = match args.prefix.as_str() {
            "" => String::new(),
            prefix => format!(" whose names start with '{prefix}'"),
        };
        errln!(
            "found no documents{scope}; a daemon that requires tokens lists only those that the token may read"
        );
    }
    private::create_directory(&args.dir).with_context(|| format!("cannot create {}", args.dir.display()))?;
    let mut report = Report::new("exporting", expected, false);
    let ended = exporter.export_all(&mut report).await;
    report.finish(ended)
}

struct Exporter<'a> {
    args: &'a ExportArgs,
    pool: Pool<'a>,
    budget: ByteBudget,
}

impl Exporter<'_> {
    async fn count(&self) -> anyhow::Result<u64> {
        let (mut after, mut documents) = (Some(String::new()), 0);
        while let Some(page) = self.next_page(&mut after).await? {
            documents += page.len() as u64;
        }
        Ok(documents)
    }

    async fn export_all(&self, report: &mut Report) -> anyhow::Result<()> {
        let mut after = Some(String::new());
        while let Some(page) = self.next_page(&mut after).await? {
            let mut rows = stream::iter(page).map(|doc| self.export(doc)).buffer_unordered(MAX_REQUESTS);
            while let Some(row) = rows.next().await {
                report.add(&row?)?;
            }
        }
        Ok(())
    }

    /// Lists the next documents that are not deleted, and advances `after`. Returns `None` after the last page.
    async fn next_page(&self, after: &mut Option<String>) -> anyhow::Result<Option<Vec<DocInfo>>> {
        let (Some(start), client) = (after.take(), &self.args.client) else { return Ok(None) };
        let [prefix, start_text] = [&self.args.prefix, &start].map(|text| encode_percent(text));
        let list = Request::get(format!("/v1/docs?limit={PAGE}&prefix={prefix}&after={start_text}"));
        let body = match self.pool.send(&list.body(Bytes::new())?).await? {
            Reply::Accepted(body) => body,
            Reply::Refused { status, reason } => return Err(client.refused(status, &reason)),
            Reply::Lost(error) => return Err(client.unreachable(Some(error)).into()),
        };
        let page: DocPage = serde_json::from_slice(&body)
            .with_context(|| format!("unexpected response from {}; is it a sync-daemon?", client.host()))?;
        let advances = page.next.as_ref().is_none_or(|next| *next > start);
        ensure!(advances, "the daemon at {} repeats a page of its list", client.host());
        *after = page.next;
        Ok(Some(page.docs.into_iter().filter(|doc| doc.kind != "deleted").collect()))
    }

    async fn export(&self, doc: DocInfo) -> anyhow::Result<Row> {
        let row = |outcome, reason| Row {
            source: None,
            doc: Some(doc.name.clone()),
            outcome,
            reason,
            has_new_name: false,
        };
        let failed = |reason| row(Outcome::Failed, Some(reason));
        let (format, media_type) = match (self.args.format, Format::of_kind(&doc.kind)) {
            (ExportFormat::Json, _) => (Format::Json, "application/json"),
            (ExportFormat::Native, Some(format)) => (format, "application/octet-stream"),
            (ExportFormat::Native, None) => return Ok(failed(format!("its kind {} is not known", doc.kind))),
        };
        let _reserved = self.budget.reserve(doc.bytes.unwrap_or_default()).await;
        let get = Request::get(doc_path(&doc.name.parse()?)).header(ACCEPT, media_type).body(Bytes::new())?;
        Ok(match self.pool.send(&get).await? {
            Reply::Accepted(body) => {
                let (dir, name) = (self.args.dir.clone(), doc.name.clone());
                match tokio::task::spawn_blocking(move || save(&dir, &name, format, body)).await? {
                    Ok(()) => row(Outcome::Exported, None),
                    Err(error) if is_disk_full(&error) => return Err(error),
                    Err(error) => failed(format!("{error:#}")),
                }
            }
            Reply::Refused { status: StatusCode::GONE, .. } => {
                row(Outcome::Deleted, Some("it was deleted during the export".to_owned()))
            }
            Reply::Refused { reason, .. } => failed(format!("the daemon refused it: {reason}")),
            Reply::Lost(error) => failed(format!("cannot fetch it: {error:#}")),
        })
    }
}

/// Writes the file of a document, and the one with its name if the path does not show that.
fn save(dir: &Path, name: &str, format: Format, mut content: Vec<u8>) -> anyhow::Result<()> {
    let path = file_name::path_of(name, format);
    let (folders, stem) = path.rsplit_once('/').unwrap_or(("", &path));
    let mut dir = dir.to_owned();
    for folder in folders.split_terminator('/') {
        dir.push(folder);
        create_folder(&dir).with_context(|| format!("cannot write to {}", dir.display()))?;
    }
    if file_name::is_hashed(&path) {
        write_file(&dir, &format!("{stem}.{NAME_EXTENSION}"), name.as_bytes())?;
    }
    if format == Format::Json && !content.ends_with(b"\n") {
        content.push(b'\n');
    }
    write_file(&dir, &format!("{stem}.{}", format.extension()), &content)
}

/// Creates a folder, or checks that what is there is one. A link could lead out of the export's folder.
fn create_folder(path: &Path) -> anyhow::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_symlink() => bail!("it is a symbolic link, which an export does not follow"),
        Ok(found) if !found.is_dir() => bail!("it is not a folder"),
        _ => Ok(private::create_directory(path)?),
    }
}

/// Replaces a file atomically. A link of that name is replaced too, and its target is left alone.
fn write_file(dir: &Path, name: &str, content: &[u8]) -> anyhow::Result<()> {
    let path = dir.join(name);
    let write = || -> std::io::Result<()> {
        let mut file = tempfile::Builder::new().prefix(".sync-daemon-export-").tempfile_in(dir)?;
        file.write_all(content)?;
        file.as_file().sync_data()?;
        Ok(file.persist(&path).map(drop)?)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

fn is_disk_full(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    matches!(kind, Some(ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}
