//! The `watch` command, which follows the content of one [`document`], or the change [`feed`] of many.

mod document;
mod feed;
mod patch;

use std::time::Duration;

use clap::Args;
use futures_util::future::OptionFuture;

use super::SUCCESS;
use super::client::Client;
use crate::output::{self, WriteError};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon watch notes/a
  sync-daemon watch yjs/room --json --count 1
  sync-daemon watch --prefix notes/
  sync-daemon watch --from-start --json

With a document's name, the command prints what changes in that document. For a counter, a set or another typed
document, each change is printed as the whole new value.

Without a name, it prints which documents are created, changed and deleted. That needs a daemon with a data directory or a database.

Without --count or --for, the command runs until you press Ctrl-C or the named document is deleted.")]
pub(crate) struct WatchArgs {
    /// Name of the document
    #[arg(conflicts_with_all = ["prefix", "cursor", "from_start"])]
    doc: Option<String>,
    /// Watch all documents whose names start with this prefix
    #[arg(long, value_parser = crate::input::prefix)]
    prefix: Option<String>,
    /// Continue after the change with this cursor, which --json prints. If the daemon does not know it, the
    /// command says so and starts at the beginning
    #[arg(long, conflicts_with = "from_start")]
    cursor: Option<String>,
    /// Begin with the latest change of every existing document
    #[arg(long)]
    from_start: bool,
    /// Exit after this many changes
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    /// Exit after this many seconds
    #[arg(long, value_name = "SECONDS")]
    r#for: Option<f64>,
    /// Print each change as one line of JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) async fn watch(args: WatchArgs) -> anyhow::Result<u8> {
    let mut printer = Printer { json: args.json, left: args.count };
    let time = args.r#for.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    if let Some(doc) = &args.doc {
        let mut watcher = document::Watcher::connect(doc, args.client).await?;
        until_stopped(time, watcher.follow(&mut printer)).await?;
        watcher.close().await;
    } else {
        let cursor = args.cursor.unwrap_or_else(|| if args.from_start { "" } else { "now" }.to_owned());
        let watcher = feed::Watcher::connect(args.prefix.unwrap_or_default(), cursor, args.client).await?;
        until_stopped(time, watcher.follow(&mut printer)).await?;
    }
    Ok(SUCCESS)
}

/// Runs `follow` until it ends, the time is up, or the user presses Ctrl-C.
async fn until_stopped(
    time: Option<Duration>,
    follow: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    tokio::select! {
        biased;
        result = follow => result,
        Some(()) = OptionFuture::from(time.map(tokio::time::sleep)) => Ok(()),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}

/// Prints as many changes as the user has asked for, in the format that they have asked for.
struct Printer {
    json: bool,
    left: Option<u64>,
}

impl Printer {
    fn is_done(&self) -> bool {
        self.left == Some(0)
    }

    fn print(
        &mut self,
        text: impl FnOnce() -> String,
        json: impl FnOnce() -> serde_json::Value,
    ) -> Result<(), WriteError> {
        if self.is_done() {
            return Ok(());
        }
        self.left = self.left.map(|left| left - 1);
        if self.json { output::json_line(&json()) } else { output::line(&text()) }
    }
}
