//! The `watch` command, which prints the patches of a document as text or JSON.

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use crdt::doc::{Patch, TreePatch, Value};
use crdt::sync::Kind;
use crdt::text::TextPatch;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use serde_json::json;
use sync_daemon::Event;
use tokio::sync::broadcast::error::RecvError;

use super::client::Client;
use super::session::Session;
use super::{SUCCESS, typed};
use crate::output::{self, errln};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon watch notes/a
  sync-daemon watch notes/a --json --count 1

For a counter, a set or another typed document, each change is printed as the whole new value.

Without --count or --for, the command runs until you press Ctrl-C or the document is deleted.")]
pub(crate) struct WatchArgs {
    /// Name of the document
    doc: String,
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
    let session = Session::open_for_reading(&args.doc, args.client.clone()).await?;
    let mut events = session.peer().events();
    let mut source = Source::Absent;
    source.poll(&session, args.json).await?; // what the document has now is not a change
    let until = args.r#for.and_then(|secs| Duration::try_from_secs_f64(secs).ok());
    let end = tokio::time::sleep(until.unwrap_or(Duration::from_secs(u32::MAX.into())));
    tokio::pin!(end);
    let mut seen = 0;
    while args.count.is_none_or(|count| seen < count) {
        let event = tokio::select! {
            event = events.recv() => event,
            () = &mut end => break,
            _ = tokio::signal::ctrl_c() => break,
        };
        match event {
            Ok(Event::Changed { doc, .. }) if doc == *session.doc() => {
                let left = args
                    .count
                    .map_or(usize::MAX, |count| usize::try_from(count - seen).unwrap_or(usize::MAX));
                for change in source.poll(&session, args.json).await?.iter().take(left) {
                    match change {
                        Line::Text(text) => output::line(text)?,
                        Line::Json(json) => output::json_line(json)?,
                    }
                    seen += 1;
                }
            }
            Ok(Event::Deleted { doc }) if doc == *session.doc() => {
                errln!("{doc} was deleted");
                break;
            }
            Ok(Event::Disconnected { .. }) => errln!("lost the connection to the daemon; reconnecting"),
            Ok(Event::TurnedAway { reason, .. }) => {
                bail!("cannot reconnect to the daemon at {}: {reason}", args.client.host())
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(_) => break,
        }
    }
    session.peer().shutdown().await;
    Ok(SUCCESS)
}

/// One change, ready to be printed.
enum Line {
    Text(String),
    Json(serde_json::Value),
}

/// Where the changes come from, which depends on the kind of the document.
enum Source {
    /// The document does not exist yet.
    Absent,
    /// A [`Doc`] that records patches.
    Patches,
    /// A typed document, with its last value.
    Values(Option<serde_json::Value>),
}

impl Source {
    /// Returns the changes since the last call.
    async fn poll(&mut self, session: &Session, json: bool) -> anyhow::Result<Vec<Line>> {
        let (peer, doc) = (session.peer(), session.doc());
        if matches!(self, Source::Absent) {
            match session.kind().await? {
                None => return Ok(Vec::new()),
                Some(Kind::TYPED) => *self = Source::Values(None),
                Some(_) => {}
            }
        }
        let patches = match self {
            Source::Values(last) => {
                let value = typed::value(session).await?.filter(|value| last.as_ref() != Some(value));
                let Some(value) = value else { return Ok(Vec::new()) };
                let value = last.insert(value);
                return Ok(vec![Line::Json(if json {
                    json!({"path": "", "value": value})
                } else {
                    value.clone()
                })]);
            }
            Source::Patches => peer.patches(doc).await?,
            Source::Absent => {
                *self = Source::Patches;
                // This fails if the document is already deleted, in which case no event would report it.
                peer.edit(doc, |doc, _| start_recording(doc)).await?.value?
            }
        };
        let to_line =
            |patch| if json { Line::Json(patch_to_json(patch)) } else { Line::Text(patch_to_line(patch)) };
        Ok(patches.iter().map(to_line).collect())
    }
}

/// Makes a document record its patches, and returns those that lead to its current content.
fn start_recording(doc: &mut Doc) -> Result<Vec<Patch>, crdt::ApplyError> {
    doc.record_patches();
    let mut copy = Doc::new(ReplicaId::MIN);
    copy.record_patches();
    copy.apply(&doc.delta_since(&VersionVector::new()))?;
    Ok(copy.take_patches())
}

fn patch_to_line(patch: &Patch) -> String {
    match patch {
        Patch::Text { path, patch: TextPatch::Insert { pos, text } } => {
            format!("{path}: inserted {text:?} at {}", pos.chars())
        }
        Patch::Text { path, patch: TextPatch::Delete { pos, len } } => {
            format!("{path}: deleted {} characters at {}", len.chars(), pos.chars())
        }
        Patch::Mark { path, range, key, value } => {
            let (from, to) = (range.start.chars(), range.end.chars());
            let change = value.as_ref().map_or("removed".to_owned(), |value| format!("= {value}"));
            format!("{path}: mark {key} {change} at {from}..{to}")
        }
        Patch::List { path, index, removed, inserted } => {
            let inserted = Value::List(inserted.clone());
            format!("{path}: removed {removed} items and inserted {inserted} at {index}")
        }
        Patch::Tree { path, patch } => match patch {
            TreePatch::Create { node, parent, index, data } => {
                format!("{path}: added node {node} {}: {data}", tree_position(*parent, *index))
            }
            TreePatch::Move { node, parent, index } => {
                format!("{path}: moved node {node} {}", tree_position(*parent, *index))
            }
            TreePatch::Remove { node } => format!("{path}: removed node {node}"),
            _ => format!("{path}: changed"),
        },
        Patch::Value { path, value: Some(value) } => format!("{path} = {value}"),
        Patch::Value { path, value: None } => format!("{path} removed"),
        _ => "changed".to_owned(),
    }
}

fn tree_position(parent: Option<crdt::Dot>, index: usize) -> String {
    parent.map_or(format!("at top-level index {index}"), |parent| format!("under {parent} at index {index}"))
}

fn patch_to_json(patch: &Patch) -> serde_json::Value {
    let to_json = |value: &Value| serde_json::from_str::<serde_json::Value>(&value.to_string()).ok();
    match patch {
        Patch::Text { path, patch: TextPatch::Insert { pos, text } } => {
            json!({"text": path, "pos": pos.chars(), "insert": text})
        }
        Patch::Text { path, patch: TextPatch::Delete { pos, len } } => {
            json!({"text": path, "pos": pos.chars(), "delete": len.chars()})
        }
        Patch::Mark { path, range, key, value } => {
            let value = value.clone().map_or_else(|| json!(null), |value| json!(to_json(&value.into())));
            let (pos, end) = (range.start.chars(), range.end.chars());
            json!({"text": path, "pos": pos, "len": end - pos, "mark": key, "value": value})
        }
        Patch::List { path, index, removed, inserted } => {
            let inserted: Vec<_> = inserted.iter().filter_map(to_json).collect();
            json!({"list": path, "index": index, "removed": removed, "inserted": inserted})
        }
        Patch::Tree { path, patch } => {
            let id = |dot: &crdt::Dot| dot.to_string();
            match patch {
                TreePatch::Create { node, parent, index, data } => {
                    let parent = parent.as_ref().map(id);
                    json!({"tree": path, "create": id(node), "parent": parent, "index": index, "data": to_json(data)})
                }
                TreePatch::Move { node, parent, index } => {
                    json!({"tree": path, "move": id(node), "parent": parent.as_ref().map(id), "index": index})
                }
                TreePatch::Remove { node } => json!({"tree": path, "remove": id(node)}),
                _ => json!({"tree": path}),
            }
        }
        Patch::Value { path, value: Some(value) } => json!({"path": path, "value": to_json(value)}),
        Patch::Value { path, value: None } => json!({"path": path, "removed": true}),
        _ => json!({}),
    }
}
