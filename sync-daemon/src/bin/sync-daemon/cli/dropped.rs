//! `dropped`: the copies with edits that a deletion has dropped.

use std::io::{self, IsTerminal, Write};

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use hyper::Method;
use serde::Deserialize;
use sync_daemon::DroppedCopy;
use sync_daemon::internal::http::{Answer, encode_percent};

use super::SUCCESS;
use super::backup::progress::date;
use super::client::Client;
use crate::output::{self, WriteError, escape};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the copies that the daemon keeps
    List(ListArgs),
    /// Print a copy
    Export(ExportArgs),
    /// Permanently remove a copy, or all copies under a prefix
    Discard(DiscardArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// List only the documents whose names start with this
    prefix: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// Print the binary form that the document's library loads, instead of JSON
    #[arg(long)]
    native: bool,
    #[command(flatten)]
    copy: CopyArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CopyArgs {
    /// Name of the deleted document
    doc: String,
    /// Id of the copy, if the name has several
    id: Option<String>,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
pub(crate) struct DiscardArgs {
    /// Name of the deleted document
    #[arg(required_unless_present = "prefix")]
    doc: Option<String>,
    /// Id of the copy, if the name has several
    id: Option<String>,
    /// Remove the copies of all documents whose names start with this
    #[arg(long, value_name = "PREFIX", value_parser = crate::input::prefix, conflicts_with = "doc")]
    prefix: Option<String>,
    #[command(flatten)]
    client: Client,
}

#[derive(Deserialize)]
struct Listing {
    copies: Vec<DroppedCopy>,
}

pub(crate) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::List(args) => list(args).await?,
        Command::Export(args) => export(args).await?,
        Command::Discard(args) => discard(args).await?,
    }
    Ok(SUCCESS)
}

async fn list(ListArgs { prefix, json, client }: ListArgs) -> anyhow::Result<()> {
    let copies = fetch(&client, &prefix.unwrap_or_default()).await?;
    if json {
        return output::json(&copies);
    }
    if copies.is_empty() {
        return Ok(output::line("no dropped copies")?);
    }
    let rows = copies.into_iter().map(|copy| vec![copy.name, copy.id, copy.kind, date(copy.dropped_ms)]);
    Ok(output::table(&["document", "id", "kind", "dropped"], rows)?)
}

async fn export(ExportArgs { native, copy }: ExportArgs) -> anyhow::Result<()> {
    let is_terminal = io::stdout().is_terminal();
    ensure!(!native || !is_terminal, "the native form could garble the terminal; redirect the output");
    let path = find(&copy).await?;
    let format = if native { "native" } else { "json" };
    let mut answer = send(&copy.client, Method::GET, &format!("{path}&format={format}")).await?;
    if is_terminal {
        let json = answer.text().await?;
        return Ok(output::data(json.trim_end())?);
    }
    while let Some(bytes) = answer.chunk().await.context("the download was cut short")? {
        io::stdout().write_all(&bytes).map_err(WriteError::from)?;
    }
    Ok(io::stdout().flush().map_err(WriteError::from)?)
}

async fn discard(DiscardArgs { doc, id, prefix, client }: DiscardArgs) -> anyhow::Result<()> {
    if let Some(prefix) = prefix {
        return discard_all(&client, &prefix).await;
    }
    let copy = CopyArgs { doc: doc.unwrap_or_default(), id, client };
    let path = find(&copy).await?;
    send(&copy.client, Method::DELETE, &path).await?;
    Ok(output::line(&format!("discarded the dropped copy of {}", copy.doc))?)
}

async fn discard_all(client: &Client, prefix: &str) -> anyhow::Result<()> {
    ensure!(!prefix.is_empty(), "the prefix is empty, and would cover all copies");
    let copies = fetch(client, prefix).await?;
    for copy in &copies {
        send(client, Method::DELETE, &path_of(copy)).await?;
    }
    Ok(output::line(&format!("discarded the dropped copies under {prefix}: {}", copies.len()))?)
}

fn path_of(copy: &DroppedCopy) -> String {
    format!("/v1/doc/{}?dropped={}", encode_percent(&copy.name), encode_percent(&copy.id))
}

/// The path and query of the one copy that the arguments mean.
async fn find(CopyArgs { doc, id, client }: &CopyArgs) -> anyhow::Result<String> {
    let mut copies = fetch(client, doc).await?;
    copies.retain(|copy| copy.name == *doc && id.as_ref().is_none_or(|id| copy.id == *id));
    match copies.as_slice() {
        [copy] => Ok(path_of(copy)),
        [] => bail!("{}: no such dropped copy at {}", escape(doc), client.host()),
        _ => bail!("{} has several dropped copies; add an id from `dropped list`", escape(doc)),
    }
}

async fn fetch(client: &Client, prefix: &str) -> anyhow::Result<Vec<DroppedCopy>> {
    let path = format!("/v1/docs?dropped=true&prefix={}", encode_percent(prefix));
    let body = send(client, Method::GET, &path).await?.bytes().await?;
    let listing: Listing = serde_json::from_slice(&body).context("the daemon's answer is invalid")?;
    Ok(listing.copies)
}

async fn send(client: &Client, method: Method, path: &str) -> anyhow::Result<Answer> {
    let answer = client.stream(method, path).await?;
    let status = answer.status();
    if !status.is_success() {
        return Err(client.refused(status, &answer.text().await?));
    }
    Ok(answer)
}
