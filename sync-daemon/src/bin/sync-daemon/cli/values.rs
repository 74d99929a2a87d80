//! The `put` and `rm` commands, which set and remove values in a document.

use clap::Args;
use crdt::Doc;
use crdt::doc::Scalar;
use crdt::sync::Kind;
use sync_daemon::builtin::Change;

use super::path::{check_depth, normalize, with_parent};
use super::session::{Session, WriteArgs};
use super::{SUCCESS, typed};

#[derive(Debug, Args)]
#[command(after_help = r#"Examples:
  sync-daemon put notes/a title=hello
  sync-daemon put notes/a form/name=Ada form/age=36
  sync-daemon put --disks majority notes/a title=hello

Numbers, true, false and null are stored with their JSON types. Anything else is stored as a string,
including integers that do not fit in 64 bits. To force a string, add double quotes: 'zip="10115"'.

The command prints a token for the write. Pass it to `get --covers` to read your write from another
daemon."#)]
pub(crate) struct PutArgs {
    /// Name of the document, which is created if it does not exist
    doc: String,
    /// Values to set: key=value or map/key=value
    #[arg(required = true, value_name = "PATH=VALUE", value_parser = parse_assignment)]
    values: Vec<(String, Scalar)>,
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
    /// Values to remove: key or map/key. If the document is a set, its members
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) async fn put(args: PutArgs) -> anyhow::Result<u8> {
    let values = args.values;
    let session = Session::open(&args.doc, args.write).await?;
    session.check_parents(values.iter().map(|(path, _)| path.clone()).collect()).await?;
    let write = move |doc: &mut Doc, now| {
        doc.transact(now, |tx| {
            for (path, value) in values {
                with_parent(tx, &path, &mut |map, key| map.put(key, value.clone()));
            }
        });
    };
    session.write(write).await?;
    Ok(SUCCESS)
}

pub(crate) async fn rm(args: RmArgs) -> anyhow::Result<u8> {
    let session = Session::connect(&args.doc, args.write).await?;
    if session.kind().await? == Some(Kind::TYPED) {
        return typed::change(&session, None, Change::Remove, args.paths).await;
    }
    let paths: Vec<String> = args.paths.iter().map(|path| normalize(path)).collect();
    check_depth(&paths)?;
    let write = move |doc: &mut Doc, now| {
        doc.transact(now, |tx| {
            for path in &paths {
                with_parent(tx, path, &mut |map, key| map.remove(key));
            }
        });
    };
    session.write(write).await?;
    Ok(SUCCESS)
}

fn parse_assignment(text: &str) -> Result<(String, Scalar), &'static str> {
    match text.split_once('=') {
        Some((path, value)) if !normalize(path).is_empty() => Ok((normalize(path), parse_scalar(value))),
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
