//! The `import` command. One thread reads the source, a few validate, and the command's own task sends.

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt, stream};
use hyper::header::{CONTENT_TYPE, IF_NONE_MATCH};
use hyper::{Request, StatusCode};
use sync_daemon::internal::command::{CommandOutcome, CommandReply};
use sync_daemon::internal::content::json::JsonOptions;
use sync_daemon::internal::content::native;
use sync_daemon::internal::http::encode_percent;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::task::{JoinHandle, spawn_blocking};

use super::automerge_id::SCHEME;
use super::collisions::{Collision, Collisions};
use super::file_name::Name;
use super::format::Format;
use super::pool::{ByteBudget, DISK_WAIT, MAX_REQUESTS, Pool, Reply, doc_path};
use super::report::{Outcome, Report, Row};
use super::source::{Content, Document, Entry, Source, SourceType};
use super::validate::{Upload, validate};
use crate::cli::client::Client;
use crate::input;

/// How many documents are validated at once, at most. A loaded document is far larger than its file.
const MAX_VALIDATING: usize = 4;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon import db.sqlite --dry-run
  sync-daemon import automerge-repo-data
  sync-daemon import notes --prefix notes/

It is safe to run an import again: native data merges with what the daemon has, and JSON only creates
documents. Each document that cannot be imported whole is named, and the exit code is then 1.")]
pub(in crate::cli) struct ImportArgs {
    /// An automerge-repo storage directory, a Hocuspocus SQLite database, or a folder or file of Yjs updates,
    /// automerge documents, Doc files or JSON
    source: PathBuf,
    /// What the source is, if it should not be detected
    #[arg(long, value_name = "TYPE", ignore_case = true)]
    from: Option<SourceType>,
    /// Put this before each name, such as notes/. For Yjs it goes before the room, and automerge ids have none
    #[arg(long, default_value = "", hide_default_value = true, value_parser = input::prefix)]
    prefix: String,
    /// Read and validate everything and list the names, without connecting to a daemon
    #[arg(long)]
    dry_run: bool,
    /// Change existing documents to the content of their JSON files, which undoes the edits made since
    #[arg(long)]
    overwrite: bool,
    /// Store the strings at this JSON pointer as collaborative texts, such as /body. Can be repeated
    #[arg(long, value_name = "POINTER", value_parser = parse_pointer)]
    text: Vec<String>,
    /// Store the integers at this JSON pointer as counters. Can be repeated
    #[arg(long, value_name = "POINTER", value_parser = parse_pointer)]
    counter: Vec<String>,
    /// Print a line of JSON for each document, and one with the summary. The `outcome` is imported,
    /// unchanged, kept (JSON not applied), deleted, valid (dry run), superseded (JSON beside a native file),
    /// store (to be imported by itself), skipped, incomplete, failed or unread
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

/// Accepts a pointer without its first slash, which is how other commands write paths.
fn parse_pointer(text: &str) -> Result<String, Infallible> {
    Ok(format!("/{}", text.trim_prefix('/')))
}

/// An entry, and its share of the bytes in flight.
type Reserved = (Entry, Option<OwnedSemaphorePermit>);

pub(super) async fn run(args: ImportArgs) -> anyhow::Result<u8> {
    let path = args.source.display();
    let source = Source::open(&args.source, args.from).with_context(|| format!("cannot import {path}"))?;
    if matches!(source, Source::AutomergeRepo(_)) && !args.prefix.is_empty() {
        bail!("--prefix does not apply to automerge-repo, whose clients find a document by its id");
    }
    let pool = if args.dry_run { None } else { Some(Pool::connect(&args.client).await?) };
    let collisions = Collisions::find(&source, &args.prefix)?;
    let mut report =
        Report::new(if args.dry_run { "checking" } else { "importing" }, source.count(), args.json);
    let ended = Importer::new(&args, collisions, pool).import(source, &mut report).await;
    if ended.is_ok() && report.documents() == 0 && !report.has_unread() {
        bail!("found no documents in {path}");
    }
    report.finish(ended)
}

struct Importer<'a> {
    args: &'a ImportArgs,
    json_options: Arc<JsonOptions>,
    collisions: Collisions,
    /// `None` in a dry run.
    pool: Option<Pool<'a>>,
}

impl<'a> Importer<'a> {
    fn new(args: &'a ImportArgs, collisions: Collisions, pool: Option<Pool<'a>>) -> Self {
        let options = args.text.iter().fold(JsonOptions::default(), |options, at| options.text(at));
        let options = args.counter.iter().fold(options, |options, at| options.counter(at));
        Importer { args, json_options: Arc::new(options), collisions, pool }
    }

    async fn import(&self, source: Source, report: &mut Report) -> anyhow::Result<()> {
        let (mut entries, reader) = start_reading(source);
        let mut rows = stream::poll_fn(|context| entries.poll_recv(context))
            .map(|(entry, reserved)| async move { (self.check(entry).await, reserved) })
            .buffer_unordered(MAX_VALIDATING)
            .map(|((row, upload), reserved)| async move {
                let _reserved = reserved;
                self.deliver(row, upload).await
            })
            .buffer_unordered(MAX_REQUESTS);
        while let Some(row) = rows.next().await {
            report.add(&row?)?;
        }
        reader.await.context("reading the source has failed")
    }

    /// Returns the entry's row as a dry run reports it, and what to send.
    async fn check(&self, Entry { origin, content }: Entry) -> (Row, Option<Upload>) {
        let mut row = Row {
            source: Some(origin),
            doc: None,
            outcome: Outcome::Failed,
            reason: None,
            has_new_name: false,
        };
        let skipped =
            |row, outcome, reason| (Row { outcome, reason: Some(reason), has_new_name: false, ..row }, None);
        let validated = match content {
            Content::Document(mut document) => {
                document.name = document.name.with_prefix(&self.args.prefix, document.format);
                note_name(&document.name, &mut row);
                match self.collision(&row, document.format) {
                    Ok(None) => self.validate(document).await,
                    Ok(Some(Collision::Superseded(native))) => {
                        return skipped(
                            row,
                            Outcome::Superseded,
                            format!("the native file {native} is used instead"),
                        );
                    }
                    Ok(Some(Collision::Ambiguous(other))) => Err(anyhow!(
                        "{other} is for the same document, and the two do not merge; rename or remove one of them"
                    )),
                    Err(error) => Err(error),
                }
            }
            Content::Unreadable(error) => Err(error),
            Content::Unlisted(reason) => return skipped(row, Outcome::Unread, reason),
            Content::Skipped(reason) => return skipped(row, Outcome::Skipped, reason.to_owned()),
            Content::Store(reason) => return skipped(row, Outcome::Store, reason),
        };
        match validated {
            Ok(upload) => {
                let outcome = if upload.damage.is_some() { Outcome::Incomplete } else { Outcome::Valid };
                let (doc, reason) = (Some(upload.name.to_string()), upload.damage.clone());
                (Row { doc, outcome, reason, ..row }, Some(upload))
            }
            Err(error) => (Row { reason: Some(format!("{error:#}")), ..row }, None),
        }
    }

    fn collision(&self, row: &Row, format: Format) -> anyhow::Result<Option<Collision>> {
        let (Some(origin), Some(doc)) = (&row.source, &row.doc) else { return Ok(None) };
        self.collisions.of(origin, doc, format)
    }

    async fn validate(&self, document: Document) -> anyhow::Result<Upload> {
        let options = Arc::clone(&self.json_options);
        spawn_blocking(move || validate(document, &options))
            .await
            .map_err(|_| anyhow!("it cannot be parsed"))?
    }

    async fn deliver(&self, row: Row, upload: Option<Upload>) -> anyhow::Result<Row> {
        let (Some(pool), Some(upload)) = (&self.pool, upload) else { return Ok(row) };
        let failed = |reason: String| (Outcome::Failed, Some(reason));
        let (outcome, reason) = match pool.send(&self.request(upload)?).await? {
            Reply::Accepted(body) => match self.read_answer(&body)? {
                CommandOutcome::Durable | CommandOutcome::Unchanged if row.outcome == Outcome::Incomplete => {
                    return Ok(row);
                }
                CommandOutcome::Durable => (Outcome::Imported, None),
                CommandOutcome::Unchanged => (Outcome::Unchanged, None),
                _ => failed("the daemon has it, but not on its disk yet; import it again".to_owned()),
            },
            Reply::Refused { status: StatusCode::PRECONDITION_FAILED, .. } => (Outcome::Kept, None),
            Reply::Refused { status: StatusCode::GONE, .. } => {
                (Outcome::Deleted, Some("it was deleted on the daemon, and stays deleted".to_owned()))
            }
            Reply::Refused { reason, .. } => failed(format!("the daemon refused it: {reason}")),
            Reply::Lost(error) => failed(format!("cannot send it: {error:#}")),
        };
        Ok(Row { outcome, reason, ..row })
    }

    fn request(&self, Upload { name, format, body, .. }: Upload) -> anyhow::Result<Request<Bytes>> {
        let mut uri = format!("{}?wait={}", doc_path(&name), DISK_WAIT.as_secs());
        if let Some((kind, kind_name)) = format.kind() {
            if kind != native::kind_for(&name) {
                uri += &format!("&kind={kind_name}");
            }
            return Ok(Request::post(uri)
                .header(CONTENT_TYPE, "application/octet-stream")
                .body(body.into())?);
        }
        for (parameter, pointers) in [("text", &self.args.text), ("counter", &self.args.counter)] {
            uri.extend(pointers.iter().map(|pointer| format!("&{parameter}={}", encode_percent(pointer))));
        }
        let put = Request::put(uri).header(CONTENT_TYPE, "application/json");
        Ok(if self.args.overwrite { put } else { put.header(IF_NONE_MATCH, "*") }.body(body.into())?)
    }

    fn read_answer(&self, body: &[u8]) -> anyhow::Result<CommandOutcome> {
        let host = self.args.client.host();
        let reply: CommandReply = serde_json::from_slice(body)
            .with_context(|| format!("unexpected response from {host}; is it a sync-daemon?"))?;
        let reason = reply.reason.unwrap_or_default();
        ensure!(
            reply.outcome != CommandOutcome::InMemory,
            "the daemon at {host} cannot store documents: {reason}"
        );
        Ok(reply.outcome)
    }
}

/// Reads the source on a thread of its own, which waits while too much is in flight.
fn start_reading(source: Source) -> (mpsc::Receiver<Reserved>, JoinHandle<()>) {
    let ((sender, entries), budget, runtime) =
        (mpsc::channel(MAX_REQUESTS), ByteBudget::new(), Handle::current());
    let reader = spawn_blocking(move || {
        source.read(&mut |entry| {
            let reserved = runtime.block_on(budget.reserve(entry.size() as u64));
            sender.blocking_send((entry, reserved)).map_or(ControlFlow::Break(()), ControlFlow::Continue)
        });
    });
    (entries, reader)
}

/// Notes a document's name in its row, so that a failure can name it too.
fn note_name(name: &Name, row: &mut Row) {
    match name {
        Name::Known(name) => {
            row.has_new_name = is_converted_uuid(name, row.source.as_deref().unwrap_or_default());
            row.doc = Some(name.clone());
        }
        Name::WithoutId(_) => row.has_new_name = true,
    }
}

/// Whether an Automerge URL has an id that its file or directory does not show.
fn is_converted_uuid(name: &str, origin: &str) -> bool {
    // automerge-repo puts the first two characters of an id into a folder's name.
    name.strip_prefix(SCHEME).and_then(|id| id.get(2..)).is_some_and(|end| !origin.contains(end))
}
