//! `delete` and `reuse`.

use std::io::{self, IsTerminal};

use anyhow::{Context, bail};
use clap::Args;
use hyper::Method;
use serde::Deserialize;
use sync_daemon::internal::http;

use super::SUCCESS;
use super::client::Client;
use super::write::FenceArgs;
use crate::output::{self, errln, escape};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon delete notes/a
  sync-daemon delete --prefix readings/2026-11/ --dry-run

The deletion replicates to all daemons and apps, and also drops concurrent edits (see `dropped`). It cannot be undone, \
and the name stays taken until `reuse` frees it. To remove values and keep the document, use `rm`.")]
pub(crate) struct DeleteArgs {
    /// Name of the document
    #[arg(required_unless_present = "prefix")]
    doc: Option<String>,
    /// Delete all documents whose names start with this, which must end in / or :. Nothing can be written there afterwards, until
    /// `reuse --prefix`. At a terminal, the command asks first
    #[arg(long, value_name = "PREFIX", value_parser = crate::input::prefix, conflicts_with_all = ["doc", "lease", "fence"])]
    prefix: Option<String>,
    /// Only count the documents under the prefix
    #[arg(long, conflicts_with = "doc")]
    dry_run: bool,
    /// Do not ask before deleting the prefix
    #[arg(long, short, conflicts_with = "doc")]
    yes: bool,
    #[command(flatten)]
    fence: FenceArgs,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sync-daemon reuse notes/a

The next write creates a new document, which never gets the content, versions, attachments or late edits of the old one.")]
pub(crate) struct ReuseArgs {
    /// Name of the document
    #[arg(required_unless_present = "prefix")]
    doc: Option<String>,
    /// Allow writes under a prefix that was deleted with `delete --prefix`
    #[arg(long, value_name = "PREFIX", value_parser = crate::input::prefix, conflicts_with_all = ["doc", "copy"])]
    prefix: Option<String>,
    /// Delete the existing document, and give the name to a copy.
    /// This ends a conflict with a device that has deleted an unrelated document of that name. The copy has the attachments,
    /// and the versions that this daemon has saved. It lacks the edits that other devices have not sent yet
    #[arg(long)]
    copy: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) async fn delete(args: DeleteArgs) -> anyhow::Result<u8> {
    if let Some(prefix) = &args.prefix {
        return delete_prefix(&args, prefix).await;
    }
    let doc = args.doc.as_deref().unwrap_or_default();
    let query = args.fence.query().map(|query| format!("?{query}")).unwrap_or_default();
    let path = format!("/v1/doc/{}{query}", http::encode_percent(doc));
    let (status, body) = args.client.request(Method::DELETE, &path, args.client.timeout()).await?;
    if !status.is_success() && !query.is_empty() {
        return Err(args.client.refused(status, &body));
    } else if !status.is_success() {
        bail!("{}: {}{}", escape(doc), escape(body.trim()), args.client.token_hint(status));
    }
    let place = if query.is_empty() { args.client.host() } else { "the decider" };
    let deleted = format!("deleted {doc}, {} at {place}", body.trim());
    output::line(&deleted).context(escape(&deleted))?;
    Ok(SUCCESS)
}

#[derive(Deserialize)]
struct Covered {
    documents: u64,
}

async fn delete_prefix(args: &DeleteArgs, prefix: &str) -> anyhow::Result<u8> {
    let client = &args.client;
    let host = client.host();
    if args.dry_run {
        let covered = request_deletion(client, prefix, true).await?;
        output::line(&format!("would delete {prefix} with {covered} at {host}"))?;
        return Ok(SUCCESS);
    }
    if !args.yes && io::stdin().is_terminal() {
        let covered = request_deletion(client, prefix, true).await?;
        errln!(
            "{prefix} has {covered} at {host}. Delete the prefix on all daemons and apps? This cannot be undone. [y/N]"
        );
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).context("cannot read the answer")?;
        if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
            bail!("nothing was deleted");
        }
    }
    let covered = request_deletion(client, prefix, false).await?;
    let deleted = format!("deleted {prefix} with {covered} at {host}");
    output::line(&deleted).context(escape(&deleted))?;
    Ok(SUCCESS)
}

/// Returns the number of documents under the prefix, in words.
async fn request_deletion(client: &Client, prefix: &str, is_dry_run: bool) -> anyhow::Result<String> {
    let path = format!("/v1/docs?prefix={}&count_only={is_dry_run}", http::encode_percent(prefix));
    let body = request_for_prefix(client, Method::DELETE, &path).await?;
    let Covered { documents } = serde_json::from_str(&body).context("the daemon's answer is invalid")?;
    Ok(if documents == 1 { "1 document".to_owned() } else { format!("{documents} documents") })
}

async fn request_for_prefix(client: &Client, method: Method, path: &str) -> anyhow::Result<String> {
    let (status, body) = client.request(method, path, client.timeout()).await?;
    if status.is_success() { Ok(body) } else { Err(client.refused(status, &body)) }
}

#[derive(Deserialize)]
struct Reuse {
    reused: bool,
}

pub(crate) async fn reuse(ReuseArgs { doc, prefix, copy, client }: ReuseArgs) -> anyhow::Result<u8> {
    if let Some(prefix) = prefix {
        let path = format!("/v1/reuse?prefix={}", http::encode_percent(&prefix));
        let body = request_for_prefix(&client, Method::POST, &path).await?;
        let answer: Reuse = serde_json::from_str(&body).context("the daemon's answer is invalid")?;
        output::line(&format!(
            "{prefix} {}",
            if answer.reused { "can be used again" } else { "is not deleted" }
        ))?;
        return Ok(SUCCESS);
    }
    let doc = doc.unwrap_or_default();
    let path = format!("/v1/reuse/{}?copy={copy}", http::encode_percent(&doc));
    let (status, body) = client.request(Method::POST, &path, client.timeout()).await?;
    if !status.is_success() {
        bail!("{}: {}{}", escape(&doc), escape(body.trim()), client.token_hint(status));
    }
    let answer: Reuse = serde_json::from_str(&body).context("the daemon's answer is invalid")?;
    let result = match (copy, answer.reused) {
        (true, _) => "has been replaced by a copy",
        (false, true) => "can be used again",
        (false, false) => "is free already",
    };
    output::line(&format!("{doc} {result}"))?;
    Ok(SUCCESS)
}
