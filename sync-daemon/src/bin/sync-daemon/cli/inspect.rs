//! `status`, `docs`, `get` and `delete`: reads what a daemon has, and deletes documents.

use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use hyper::{Method, StatusCode};
use sync_daemon::{Compaction, DocStatus, LinkStatus, Status, Token, http};

use super::convergence::{self, carries_all_of};
use super::edit::pointer;
use super::{DONE, NOT_YET, To, Unreachable};
use crate::output::{self, errln, escape, outln};

/// How long a daemon may take to answer after the time that it was told to wait.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(
    after_help = "With --cluster, the exit code is 3 if daemons that carry a document have different versions of it, if a \
    daemon is missing or does not answer, or if one has a failed store, a dead task or quarantined documents. \
    Daemons that do not carry a document have an empty cell in its row."
)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    to: To,
    /// Ask all daemons that can be found from this one, and show whether they agree
    #[arg(long)]
    cluster: bool,
    /// Send the access token to all of them. Their addresses come from the daemons themselves, so use this only if nobody else can
    /// connect a daemon
    #[arg(long, requires = "cluster")]
    share_token: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DocsArgs {
    /// List only documents whose names start with this
    #[arg(value_name = "PREFIX", default_value = "")]
    within: String,
    #[command(flatten)]
    to: To,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  sync-daemon get notes/a\n  sync-daemon get notes/a title\n  \
    sync-daemon get notes/a --covers WRITE --to 127.0.0.1:7421   # wait for a write made elsewhere\n\n\
    With --covers, the exit code is 5 if the write has not arrived in time.\n\n\
    A text is printed unchanged to a pipe or file, and with its control characters escaped to a terminal.")]
pub(crate) struct GetArgs {
    /// The document
    doc: String,
    /// The part of it to print: name, map/name, or a JSON pointer such as /list/0
    #[arg(value_name = "NAME")]
    part: Option<String>,
    /// Wait until the daemon has this write, for at most --timeout seconds or a minute. WRITE is a token that `put`, `rm` or `edit`
    /// printed, at any daemon
    #[arg(long, value_name = "WRITE")]
    covers: Option<Token>,
    #[command(flatten)]
    to: To,
    /// Print JSON, with strings in quotes
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
#[command(
    after_help = "All daemons and apps delete the document as soon as they hear of it, with anything written to it until then.\n\
    Its name cannot be used again."
)]
pub(crate) struct DeleteArgs {
    /// The document
    doc: String,
    #[command(flatten)]
    to: To,
}

/// A daemon has answered a request for its status with an error.
#[derive(Debug, thiserror::Error)]
#[error("the daemon at {host} refused: {reason}")]
pub(super) struct Refused {
    host: String,
    status: StatusCode,
    reason: String,
}

impl Refused {
    pub(super) fn is_unauthorized(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED
    }
}

/// Asks a daemon for its status.
pub(super) async fn ask(to: &To) -> anyhow::Result<Status> {
    ask_for(to, "/v1/status").await
}

/// The same, only about documents whose names start with `prefix`, and with at most `list` of them listed.
pub(super) async fn ask_within(to: &To, prefix: &str, list: usize) -> anyhow::Result<Status> {
    ask_for(to, &format!("/v1/status?list={list}&within={}", http::encode_percent(prefix))).await
}

async fn ask_for(to: &To, path: &str) -> anyhow::Result<Status> {
    let (status, mut body) = request(to, Method::GET, path, to.within()).await?;
    // A daemon with a dead lane cannot collect its status, but its readiness check names the cause.
    if status == StatusCode::SERVICE_UNAVAILABLE
        && let Ok((StatusCode::SERVICE_UNAVAILABLE, cause)) =
            request(to, Method::GET, "/readyz", to.within()).await
    {
        body = cause;
    }
    if !status.is_success() {
        bail!(Refused { host: to.address.clone(), status, reason: escape(body.trim()) });
    }
    serde_json::from_str(&body).with_context(|| format!("{} did not answer like a sync-daemon", to.address))
}

/// Returns the status and body of a daemon's answer.
async fn request(
    to: &To,
    method: Method,
    path: &str,
    within: Duration,
) -> Result<(StatusCode, String), Unreachable> {
    let answer = http::ask(&to.credentials(), &to.address, method, path, within).await;
    answer.map_err(|error| Unreachable { host: to.host().to_owned(), source: Some(error) })
}

pub(crate) async fn status(args: StatusArgs) -> anyhow::Result<u8> {
    if args.cluster {
        return convergence::check(&args.to, args.share_token, args.json).await;
    }
    let first = ask(&args.to).await?;
    if args.json {
        output::json(&first)?;
        return Ok(DONE);
    }
    let store = if first.store == "ok" && !first.quarantined.is_empty() { "damaged" } else { &first.store };
    outln!("{} at {}, up {} s, store {store}", first.name, first.address, first.uptime_ms / 1000)?;
    if !carries_all_of(&first, "") {
        outln!("carries only {}", [&*first.prefixes, &*first.names].concat().join(", "))?;
    }
    if let Some(failure) = &first.failure {
        outln!("needs a restart: {failure}")?;
    }
    for peer in first.peers.iter().filter(|peer| !peer.connected) {
        outln!("{peer}")?;
    }
    for what in &first.quarantined {
        outln!("in quarantine: {what}")?;
    }
    for what in &first.early {
        outln!("held back until this machine's clock catches up: {what}")?;
    }
    let row = |link: &LinkStatus| {
        vec![
            link.name.clone(),
            link.role.clone(),
            link.address.clone(),
            format!("{} events", link.behind),
            format!("{} B", link.traffic.bytes_out),
            format!("{} B", link.traffic.bytes_in),
        ]
    };
    output::table(&["peer", "role", "address", "behind", "sent", "received"], first.links.iter().map(row))?;
    let mib = |bytes: usize| bytes.div_ceil(1 << 20);
    outln!(
        "{} documents, {} of them in memory: about {} MiB{}",
        first.documents,
        first.in_memory,
        mib(first.memory_bytes),
        if first.cache_bytes == usize::MAX {
            String::new()
        } else {
            format!(" of {}", mib(first.cache_bytes))
        }
    )?;
    if first.compaction.done > 0 || first.compaction.waiting > 0 {
        let Compaction { waiting, done, bytes_before, bytes_after } = first.compaction;
        outln!("compacted {done} documents, {bytes_before} B to {bytes_after} B; {waiting} to go")?;
    }
    Ok(DONE)
}

pub(crate) async fn docs(args: DocsArgs) -> anyhow::Result<u8> {
    let status = ask_within(&args.to, &args.within, usize::MAX).await?;
    if status.docs.len() < status.documents {
        errln!(
            "showing {} of {} documents: give a PREFIX to see others",
            status.docs.len(),
            status.documents
        );
    }
    if args.json {
        output::json(&status.docs)?;
        return Ok(DONE);
    }
    let row = |doc: &DocStatus| {
        let (events, durable) = (doc.events.to_string(), doc.durable.to_string());
        vec![doc.name.clone(), doc.kind.clone(), events, durable, doc.digest.clone()]
    };
    output::table(&["document", "kind", "events", "durable", "digest"], status.docs.iter().map(row))?;
    Ok(DONE)
}

pub(crate) async fn delete(args: DeleteArgs) -> anyhow::Result<u8> {
    let path = format!("/v1/doc/{}", http::encode_percent(&args.doc));
    let (status, body) = request(&args.to, Method::DELETE, &path, args.to.within()).await?;
    if !status.is_success() {
        bail!("{}: {}", escape(&args.doc), escape(body.trim()));
    }
    let deleted = format!("deleted {}, {} at {}", args.doc, body.trim(), args.to.host());
    output::line(&deleted).context(escape(&deleted))?;
    Ok(DONE)
}

pub(crate) async fn get(args: GetArgs) -> anyhow::Result<u8> {
    let (mut path, within) = (format!("/v1/doc/{}", http::encode_percent(&args.doc)), args.to.within());
    if let Some(token) = &args.covers {
        let token = http::encode_percent(&token.to_string());
        path = format!("{path}?covers={token}&wait={}", within.as_secs_f64());
    }
    // The daemon itself waits for that long, and then answers.
    let longer = if args.covers.is_some() { ANSWER_WITHIN } else { Duration::ZERO };
    let (status, body) = request(&args.to, Method::GET, &path, within + longer).await?;
    if args.covers.is_some() && status == StatusCode::SERVICE_UNAVAILABLE {
        errln!("error: {}: {}", args.doc, body.trim());
        return Ok(NOT_YET);
    }
    if !status.is_success() {
        bail!("{}: {}", escape(&args.doc), escape(body.trim()));
    }
    let value = super::json::parse_document(&body)?;
    let part = args.part.as_deref().unwrap_or_default();
    let pointer = if part.is_empty() || part.starts_with('/') { part.to_owned() } else { pointer(part) };
    let Some(part) = value.pointer(&pointer) else { bail!("{} has nothing at {part}", args.doc) };
    match part {
        serde_json::Value::String(text) if !args.json => output::data(text)?,
        part => output::json(part)?,
    }
    Ok(DONE)
}
