//! The `put` and `rm` commands, which set and remove values in a document.

mod file;

use clap::Args;
use crdt::doc::Scalar;
use sync_daemon::internal::command::{Command, Literal, normalize};

use super::write::{Destination, WriteArgs};

#[derive(Debug, Args)]
#[command(after_help = r#"Examples:
  sync-daemon put notes/a title=hello
  sync-daemon put notes/a form/name=Ada form/age=36
  sync-daemon put --disks majority notes/a title=hello
  sync-daemon put notes/a --declared --file note.json --text /body
  echo '{"title": "hello"}' | sync-daemon put notes/a --declared --merge --file -

With --file, the document gets the content of the file, and loses the keys that the file lacks. Only the
differences are written, so they merge with concurrent edits. This also works for automerge documents, and
for Yjs documents in the form that `get --rich` prints.

Numbers, true, false and null in PATH=VALUE are stored with their JSON types. Anything else is stored as a
string, including integers that do not fit in 64 bits. To force a string, add double quotes: 'zip="10115"'.

The command prints a token for the write. Pass it to `get --covers` to read your write from another
daemon."#)]
pub(crate) struct PutArgs {
    /// Name of the document, which is created if it does not exist
    doc: String,
    /// Values to set: key=value or map/key=value
    #[arg(required_unless_present = "file", conflicts_with = "FileArgs", value_name = "PATH=VALUE", value_parser = parse_assignment)]
    values: Vec<(String, Literal)>,
    #[command(flatten)]
    json: file::FileArgs,
    #[command(flatten)]
    write: WriteArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon rm notes/a title form/age
  sync-daemon rm tags/a red

To delete a whole document, use `delete`.")]
pub(crate) struct RmArgs {
    /// Name of the document
    doc: String,
    /// Values to remove: key or map/key. If the document is a set, its elements
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) async fn put(args: PutArgs) -> anyhow::Result<u8> {
    if args.values.is_empty() {
        return file::put(&args.doc, args.json, args.write).await;
    }
    Destination::new(&args.doc, args.write).await?.run(Command::Put(args.values)).await
}

pub(crate) async fn rm(args: RmArgs) -> anyhow::Result<u8> {
    Destination::new(&args.doc, args.write).await?.run(Command::Rm(args.paths)).await
}

fn parse_assignment(text: &str) -> Result<(String, Literal), &'static str> {
    match text.split_once('=') {
        Some((path, value)) if !normalize(path).is_empty() => {
            Ok((path.to_owned(), Literal(parse_scalar(value))))
        }
        None if text == "-" || text.ends_with(".json") => {
            Err("it is not of the form name=value; to read JSON from it, put --file before it")
        }
        _ => Err("it is not of the form name=value"),
    }
}

/// Parses a value as a JSON scalar, or else takes it as a string.
fn parse_scalar(text: &str) -> Scalar {
    match serde_json::from_str::<serde_json::Value>(text) {
        Ok(serde_json::Value::Null) => Scalar::Null,
        Ok(serde_json::Value::Bool(b)) => Scalar::Bool(b),
        Ok(serde_json::Value::Number(n)) => match (text.trim().parse(), n.as_f64()) {
            (Ok(n), _) => Scalar::Int(n),
            (_, Some(n)) if text.contains(['.', 'e', 'E']) => Scalar::Float(n),
            // As a floating-point number, an integer this long would lose its last digits.
            _ => text.into(),
        },
        Ok(serde_json::Value::String(s)) => s.into(),
        _ => text.into(),
    }
}
