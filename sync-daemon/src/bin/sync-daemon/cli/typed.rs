//! The `add` command, and the part of `watch` that deals with typed documents.

use anyhow::Context;
use clap::Args;
use sync_daemon::internal::builtin;
use sync_daemon::internal::command::Command;

use super::session::Session;
use super::write::{Destination, WriteArgs};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon add --type counter likes/a 5
  sync-daemon add likes/a -2
  sync-daemon add --type set tags/a red green
  sync-daemon rm tags/a red

The document is a single counter or set. To write to a document with named fields, use `put`.")]
pub(crate) struct AddArgs {
    /// Name of the document
    doc: String,
    /// The number to add to a counter, or the elements to add to a set
    #[arg(required = true, value_name = "VALUE", allow_negative_numbers = true)]
    values: Vec<String>,
    /// Type of the document, which is needed to create it: counter (a PnCounter), set (an add-wins set of
    /// strings), or the Rust name of another built-in type, such as GCounter
    #[arg(long, value_name = "TYPE", value_parser = parse_type)]
    r#type: Option<String>,
    #[command(flatten)]
    write: WriteArgs,
}

fn parse_type(text: &str) -> Result<String, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "counter" => Ok("PnCounter".to_owned()),
        "set" => Ok("AwSet<String>".to_owned()),
        _ if builtin::is_built_in(text) => Ok(text.trim().to_owned()),
        _ => Err("expected counter, set, or a built-in type such as GCounter or 'RwSet<u64>'".to_owned()),
    }
}

pub(crate) async fn add(args: AddArgs) -> anyhow::Result<u8> {
    let command = Command::Add { values: args.values, type_name: args.r#type };
    Destination::new(&args.doc, args.write).await?.run(command).await
}

/// The current value of the session's document as JSON, or `None` if it has none.
pub(super) async fn value(session: &Session) -> anyhow::Result<Option<serde_json::Value>> {
    let json = session.peer().read_any(session.doc(), |doc| doc.as_typed().map(builtin::to_json)).await?;
    let json = json.flatten().transpose().with_context(|| format!("cannot show {}", session.doc()))?;
    json.flatten().map(|json| super::json::parse_document(&json)).transpose()
}
