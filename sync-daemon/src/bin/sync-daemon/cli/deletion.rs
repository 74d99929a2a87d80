//! `delete` and `reuse`.

use anyhow::{Context, bail};
use clap::Args;
use hyper::Method;
use serde::Deserialize;
use sync_daemon::internal::http;

use super::SUCCESS;
use super::client::Client;
use super::write::FenceArgs;
use crate::output::{self, escape};

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sync-daemon delete notes/a

The deletion replicates to all daemons and apps, and also drops concurrent edits (see `dropped`). It cannot be undone, \
and the name stays taken until `reuse` frees it. To remove values and keep the document, use `rm`.")]
pub(crate) struct DeleteArgs {
    /// Name of the document
    doc: String,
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
    doc: String,
    /// Delete the existing document, and give the name to a copy.
    /// This ends a conflict with a device that has deleted an unrelated document of that name. The copy has the attachments,
    /// and the versions that this daemon has saved. It lacks the edits that other devices have not sent yet
    #[arg(long)]
    copy: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) async fn delete(args: DeleteArgs) -> anyhow::Result<u8> {
    let query = args.fence.query().map(|query| format!("?{query}")).unwrap_or_default();
    let path = format!("/v1/doc/{}{query}", http::encode_percent(&args.doc));
    let (status, body) = args.client.request(Method::DELETE, &path, args.client.timeout()).await?;
    if !status.is_success() && !query.is_empty() {
        return Err(args.client.refused(status, &body));
    } else if !status.is_success() {
        bail!("{}: {}{}", escape(&args.doc), escape(body.trim()), args.client.token_hint(status));
    }
    let place = if query.is_empty() { args.client.host() } else { "the decider" };
    let deleted = format!("deleted {}, {} at {place}", args.doc, body.trim());
    output::line(&deleted).context(escape(&deleted))?;
    Ok(SUCCESS)
}

#[derive(Deserialize)]
struct Reuse {
    reused: bool,
}

pub(crate) async fn reuse(ReuseArgs { doc, copy, client }: ReuseArgs) -> anyhow::Result<u8> {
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
