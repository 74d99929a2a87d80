//! The `docs` command, which prints the list of documents page by page, however long it is.

use anyhow::Context;
use clap::Args;
use hyper::Method;
use sync_daemon::internal::http;
use sync_daemon::{DocInfo, DocPage, DocQuery};

use super::SUCCESS;
use super::client::Client;
use crate::output::{self, escape, outln};

/// The first page is small, so that the output starts at once.
const FIRST_PAGE: usize = 1000;
/// The first column is as wide as the longest name so far, but no wider than this.
const MAX_NAME_WIDTH: usize = 60;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon docs
  sync-daemon docs notes/ --json
  sync-daemon docs --contains invoice

Lists all documents that the access token may read, in the order of their names.")]
pub(crate) struct DocsArgs {
    /// List only documents whose names start with this prefix
    #[arg(default_value = "", hide_default_value = true, value_parser = crate::input::prefix)]
    prefix: String,
    /// List only documents whose names contain this text, in upper or lower case
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    contains: String,
    /// Print the list as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) async fn docs(args: DocsArgs) -> anyhow::Result<u8> {
    let (mut after, mut printer) = (String::new(), Printer::default());
    loop {
        let (docs, next) = fetch(&args, &after).await?;
        if args.json {
            printer.json(&docs, next.is_none())?
        } else {
            printer.table(&docs)?
        }
        match next {
            Some(next) if next > after => after = next,
            Some(_) => anyhow::bail!("the daemon at {} repeats a page of its list", args.client.host()),
            None => return Ok(SUCCESS),
        }
    }
}

/// Returns the documents of one page, and where the next one starts.
async fn fetch(args: &DocsArgs, after: &str) -> anyhow::Result<(Vec<DocInfo>, Option<String>)> {
    let [prefix, contains, after] = [&args.prefix, &args.contains, after].map(http::encode_percent);
    let limit = if after.is_empty() { FIRST_PAGE } else { DocQuery::MAX_LIMIT };
    let path = format!("/v1/docs?limit={limit}&prefix={prefix}&contains={contains}&after={after}");
    let (status, body) = args.client.request(Method::GET, &path, args.client.timeout()).await?;
    if !status.is_success() {
        return Err(args.client.refused(status, &body));
    }
    let page: DocPage = serde_json::from_str(&body)
        .with_context(|| format!("unexpected response from {}; is it a sync-daemon?", args.client.host()))?;
    Ok((page.docs, page.next))
}

/// Prints the pages as one table or one JSON array.
#[derive(Default)]
struct Printer {
    has_started: bool,
    name_width: usize,
    /// The last element of the array so far, which gets a comma only if another one follows.
    held: Option<String>,
}

impl Printer {
    fn table(&mut self, docs: &[DocInfo]) -> anyhow::Result<()> {
        let header = ["document", "kind", "events", "durable", "digest", "bytes"].map(str::to_owned);
        let rows = docs.iter().map(|doc| {
            let (events, durable) = (doc.events.to_string(), doc.durable.to_string());
            let bytes = doc.bytes.map_or("-".to_owned(), |bytes| bytes.to_string());
            [escape(&doc.name), doc.kind.clone(), events, durable, doc.digest.clone(), bytes]
        });
        let is_first = !std::mem::replace(&mut self.has_started, true);
        let rows: Vec<[String; 6]> = is_first.then_some(header).into_iter().chain(rows).collect();
        let widths = rows.iter().map(|[name, ..]| name.chars().count().min(MAX_NAME_WIDTH));
        let width = widths.fold(self.name_width, usize::max);
        self.name_width = width;
        for [name, kind, events, durable, digest, bytes] in rows {
            outln!(" {name:<width$}  {kind:<9}  {events:>8}  {durable:>8}  {digest:<8}  {bytes:>9}")?;
        }
        Ok(())
    }

    fn json(&mut self, docs: &[DocInfo], is_last: bool) -> anyhow::Result<()> {
        if !std::mem::replace(&mut self.has_started, true) {
            outln!("[")?;
        }
        for doc in docs {
            if let Some(previous) = self.held.replace(output::escape_json(&serde_json::to_string(doc)?)) {
                outln!("  {previous},")?;
            }
        }
        if is_last {
            self.held.take().map_or(Ok(()), |last| outln!("  {last}"))?;
            outln!("]")?;
        }
        Ok(())
    }
}
