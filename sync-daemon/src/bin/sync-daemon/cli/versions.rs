//! The `versions` command.

mod diff;

use std::io::{self, IsTerminal, Write};

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use sync_daemon::internal::command::{CommandOutcome, CommandReply};
use sync_daemon::internal::http::encode_percent;
use sync_daemon::versions::{Patch, Reason, VersionInfo, VersionPage, VersionQuery};

use super::SUCCESS;
use super::backup::progress::{date, size};
use super::client::Client;
use super::json::parse_document;
use super::write::{Destination, WriteArgs};
use crate::output::{self, WriteError, errln, outln};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// List, save, compare and restore the versions of a document
    Versions(Box<VersionsArgs>),
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples:
  sync-daemon versions notes/a                   List the versions, newest first
  sync-daemon versions create notes/a draft      Save the present state as `draft`
  sync-daemon versions diff notes/a draft        Show what has changed since
  sync-daemon versions restore notes/a draft     Return to its content, as a new edit

A VERSION is an id or a name. Versions stay on the daemon that saved them, and do not replicate.
They have deleted content, so even reading them takes the right to write the document.")]
pub(super) struct VersionsArgs {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    list: ListArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the versions of a document, newest first
    List(ListArgs),
    /// Save the present state of a document under a name
    #[command(alias = "save")]
    Create(CreateArgs),
    /// Print a version as JSON
    Show(ShowArgs),
    /// Show the changes from one version to another, or to the present
    Diff(DiffArgs),
    /// Give a document the content of a version, as a new edit that can be undone
    Restore(RestoreArgs),
    /// Delete a version
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
struct ListArgs {
    /// Name of the document
    #[arg(required = true)]
    doc: Option<String>,
    /// Print the list as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
struct CreateArgs {
    /// Name of the document
    doc: String,
    /// Name of the new version
    name: String,
    /// Print the description of the version as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
struct ShowArgs {
    /// Name of the document
    doc: String,
    /// Id or name of the version
    version: String,
    /// Print JSON, which is the default
    #[arg(long)]
    json: bool,
    /// Include the formatting of texts
    #[arg(long)]
    rich: bool,
    /// Write the binary form that the document's own library loads
    #[arg(long, conflicts_with_all = ["json", "rich"])]
    native: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
struct DiffArgs {
    /// Name of the document
    doc: String,
    /// Id or name of the earlier version
    from: String,
    /// Id or name of the later version [default: the present state]
    #[arg(value_name = "TO")]
    later: Option<String>,
    /// Print a JSON patch (RFC 6902)
    #[arg(long)]
    json: bool,
    /// Include the formatting of texts in the JSON patch. The readable form always has it
    #[arg(long)]
    rich: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
struct RestoreArgs {
    /// Name of the document
    doc: String,
    /// Id or name of the version
    version: String,
    /// Print the daemon's answer as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    write: WriteArgs,
}

#[derive(Debug, Args)]
struct DeleteArgs {
    /// Name of the document
    doc: String,
    /// Id or name of the version
    version: String,
    #[command(flatten)]
    client: Client,
}

pub(super) async fn run(Command::Versions(args): Command) -> anyhow::Result<u8> {
    match args.action.unwrap_or(Action::List(args.list)) {
        Action::List(args) => list(args).await?,
        Action::Create(args) => create(args).await?,
        Action::Show(args) => show(args).await?,
        Action::Diff(args) => compare(args).await?,
        Action::Restore(args) => return restore(args).await,
        Action::Delete(args) => delete(args).await?,
    }
    Ok(SUCCESS)
}

async fn list(ListArgs { doc, json, client }: ListArgs) -> anyhow::Result<()> {
    let doc = doc.unwrap_or_default();
    let path = format!("/v1/versions/{}?limit={}", encode_percent(&doc), VersionQuery::MAX_LIMIT);
    let (mut versions, mut next) = (Vec::new(), Some(String::new()));
    while let Some(after) = next {
        let body = request(&client, Method::GET, &format!("{path}&after={}", encode_percent(&after))).await?;
        let page: VersionPage = serde_json::from_str(&body).with_context(|| unexpected(&client))?;
        ensure!(page.next.as_ref() != Some(&after), "the daemon at {} repeats a page", client.host());
        versions.extend(page.versions);
        next = page.next;
    }
    if json {
        output::json(&versions)?;
    } else if versions.is_empty() {
        errln!("{doc} has no versions at {}; save one with `sync-daemon versions create`", client.host());
    } else {
        output::table(&["id", "saved", "reason", "name", "subject", "size"], versions.into_iter().map(row))?;
    }
    Ok(())
}

fn row(version: VersionInfo) -> Vec<String> {
    let reason = match version.reason {
        Reason::Named => "named",
        Reason::Periodic => "periodic",
        Reason::BeforeRestore => "before restore",
        _ => "-",
    };
    let [name, subject] = [version.name, version.subject].map(|text| text.unwrap_or_else(|| "-".to_owned()));
    vec![version.id, date(version.created_ms), reason.to_owned(), name, subject, size(version.bytes)]
}

async fn create(CreateArgs { doc, name, json, client }: CreateArgs) -> anyhow::Result<()> {
    let path = format!("/v1/versions/{}", encode_percent(&doc));
    let answer = client.send_json(Method::POST, &path, &json!({ "name": name }), client.timeout()).await?;
    let version: VersionInfo =
        serde_json::from_str(&accepted(&client, answer)?).with_context(|| unexpected(&client))?;
    if json {
        return output::json(&version);
    }
    Ok(outln!("saved version {} of {doc} as {:?}", version.id, name.trim())?)
}

async fn show(ShowArgs { doc, version, rich, native, client, .. }: ShowArgs) -> anyhow::Result<()> {
    if !native {
        return output::json(&fetch(&client, &doc, &version, rich).await?);
    }
    ensure!(!io::stdout().is_terminal(), "--native writes binary data; redirect it to a file");
    let answer = client.stream(Method::GET, &(path("version", &doc, &version) + "&format=native")).await?;
    if !answer.status().is_success() {
        return Err(client.refused(answer.status(), &answer.text().await?));
    }
    let bytes = answer.bytes().await?;
    let mut out = io::stdout().lock();
    Ok(out.write_all(&bytes).and_then(|()| out.flush()).map_err(WriteError::from)?)
}

async fn compare(DiffArgs { doc, from, later, json, rich, client }: DiffArgs) -> anyhow::Result<()> {
    let [name, earlier, later] = [&doc, &from, &later.unwrap_or_default()].map(|text| encode_percent(text));
    let path = format!("/v1/diff/{name}?from={earlier}&to={later}&view={}", view(rich || !json));
    let patch = parse_document(&request(&client, Method::GET, &path).await?)?;
    if json {
        return output::json(&patch);
    }
    // A patch does not have the old values.
    let (old, patch) = (fetch(&client, &doc, &from, true).await?, serde_json::from_value::<Patch>(patch)?);
    let mut new = old.clone();
    json_patch::patch(&mut new, &patch).context("the version has been replaced meanwhile; try again")?;
    let lines = diff::describe(old, new)?;
    if lines.is_empty() {
        errln!("there are no differences");
    }
    Ok(lines.iter().try_for_each(|line| output::line(line))?)
}

async fn restore(RestoreArgs { doc, version, json, write }: RestoreArgs) -> anyhow::Result<u8> {
    let destination = Destination::of_any_kind(doc.parse()?, write).await?;
    let answer = destination.send(Method::POST, &path("restore", &doc, &version), None).await?;
    let reply = CommandReply::deserialize(&answer).context("unexpected response; is it a sync-daemon?")?;
    if json {
        output::json(&answer)?;
        if matches!(reply.outcome, CommandOutcome::Durable | CommandOutcome::Unchanged) {
            return Ok(SUCCESS);
        }
    } else if let Some(undo) = answer["undo"].as_str() {
        outln!("restored {version:?}; to undo that, restore version {undo}")?;
    }
    destination.report(reply)
}

async fn delete(DeleteArgs { doc, version, client }: DeleteArgs) -> anyhow::Result<()> {
    request(&client, Method::DELETE, &path("version", &doc, &version)).await?;
    Ok(outln!("deleted version {version:?} of {doc}")?)
}

async fn fetch(client: &Client, doc: &str, version: &str, is_rich: bool) -> anyhow::Result<Value> {
    let path = format!("{}&view={}", path("version", doc, version), view(is_rich));
    parse_document(&request(client, Method::GET, &path).await?)
}

/// The path of a route that takes one version.
fn path(route: &str, doc: &str, version: &str) -> String {
    format!("/v1/{route}/{}?id={}", encode_percent(doc), encode_percent(version))
}

fn view(is_rich: bool) -> &'static str {
    if is_rich { "rich" } else { "plain" }
}

async fn request(client: &Client, method: Method, path: &str) -> anyhow::Result<String> {
    accepted(client, client.request(method, path, client.timeout()).await?)
}

fn accepted(client: &Client, (status, body): (StatusCode, String)) -> anyhow::Result<String> {
    if status.is_success() { Ok(body) } else { Err(client.refused(status, &body)) }
}

fn unexpected(client: &Client) -> String {
    format!("unexpected response from {}; is it a sync-daemon?", client.host())
}
