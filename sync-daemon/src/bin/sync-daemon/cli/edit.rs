//! `put`, `rm`, `edit` and `watch`: a client that connects, does one thing, and leaves.

use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use crdt::doc::{MapMut, Patch, Scalar, TextMut, TreePatch, Value};
use crdt::sync::{DocId, Interest, Kind};
use crdt::text::TextPatch;
use crdt::{Doc, Replicated, VersionVector};
use hyper::{Method, StatusCode};
use serde_json::json;
use sync_daemon::{Event, Outcome, Peer, PeerConfig, PeerError, Phase, Token, WriteConcern, http};
use tokio::sync::broadcast::error::RecvError;

use super::{DONE, To, Unreachable};
use crate::output::{self, errln, escape, outln};

/// A healthy daemon has saved a write by then, and need not be asked why it has not.
const USUALLY_SAVED: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
#[command(
    after_help = "A value that is not a number, true, false or null is text, and so is an integer of more than 64 bits; \"quotes\" \
    make any value text.\n\n\
    Examples:\n  sync-daemon put notes/a title=hello\n  sync-daemon put notes/a form/name=Ada form/age=36\n  \
    sync-daemon put --disks majority notes/a title=hello\n\n\
    The token that it prints is for `get --covers`: another daemon then waits until it has this write before it answers."
)]
pub(crate) struct PutArgs {
    /// The document; created if missing
    doc: String,
    /// What to write: name=value, or map/name=value
    #[arg(required = true, value_name = "NAME=VALUE")]
    values: Vec<String>,
    #[command(flatten)]
    how: Written,
}

/// Where to write, and how safe the write must be.
#[derive(Clone, Debug, Args)]
struct Written {
    #[command(flatten)]
    to: To,
    /// Wait until the write is on the disks of this many daemons, anywhere in the network: a number, or majority or all if the
    /// daemon runs with --cluster-size
    #[arg(long, value_name = "N", default_value = "1", value_parser = disks)]
    disks: WriteConcern,
}

/// On how many disks a write must be.
fn disks(text: &str) -> Result<WriteConcern, String> {
    match (text, text.parse()) {
        ("majority", _) => Ok(WriteConcern::Majority),
        ("all", _) => Ok(WriteConcern::All),
        (_, Ok(n @ 1..=1000)) => Ok(WriteConcern::N(n)),
        _ => Err("expected a number from 1 to 1000, majority, or all".to_owned()),
    }
}

#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// The document
    doc: String,
    /// What to remove: name, or map/name
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    how: Written,
}

#[derive(Debug, Args)]
#[command(after_help = "Without options, opens the text in $EDITOR and writes what you change there.\n\n\
    Examples:\n  sync-daemon edit notes/a body --append 'one more line'\n  sync-daemon edit notes/a body --insert 0 'Title: '")]
pub(crate) struct EditArgs {
    /// The document; created if missing
    doc: String,
    /// The text in the document: name, or map/name
    #[arg(value_name = "NAME")]
    root: String,
    /// Insert TEXT before the character at POS
    #[arg(long, num_args = 2, allow_hyphen_values = true, value_names = ["POS", "TEXT"], conflicts_with_all = ["delete", "append"])]
    insert: Option<Vec<String>>,
    /// Delete LEN characters, starting at POS
    #[arg(long, num_args = 2, value_names = ["POS", "LEN"], conflicts_with = "append")]
    delete: Option<Vec<usize>>,
    /// Append TEXT at the end
    #[arg(long, allow_hyphen_values = true, value_name = "TEXT")]
    append: Option<String>,
    #[command(flatten)]
    how: Written,
}

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// The document
    doc: String,
    /// Stop after this many changes
    #[arg(long)]
    count: Option<u64>,
    /// Stop after this many seconds
    #[arg(long, value_name = "SECONDS")]
    r#for: Option<f64>,
    /// Print each change as a JSON object
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    to: To,
}

/// A client with the daemon's current version of a document.
struct Session {
    peer: Peer,
    doc: DocId,
    how: Written,
    /// The same as a number of disks.
    disks: usize,
}

impl Session {
    async fn open(doc: &str, how: Written) -> anyhow::Result<Session> {
        let to = &how.to;
        let doc: DocId = doc.parse()?;
        for (prefix, whose) in [("automerge:", "automerge"), ("yjs/", "Yjs")] {
            if doc.as_str().starts_with(prefix) {
                bail!("{doc} is a document of {whose}: `get` reads it, but only {whose} apps can write it");
            }
        }
        let disks = match how.disks {
            WriteConcern::N(disks) => disks,
            part => {
                let known = super::inspect::ask(to).await?.cluster_size;
                let known = known.map(|daemons| part.in_cluster(daemons));
                let Some(WriteConcern::N(disks)) = known else {
                    bail!(
                        "the daemon does not know how many daemons there are: give a number of disks, or run it with --cluster-size"
                    )
                };
                disks
            }
        };
        let config = PeerConfig {
            credentials: to.credentials(),
            dial_backoff_max: Duration::from_millis(500),
            // The daemon has checked the timestamps already, and this machine's clock may be the wrong one.
            max_drift: Duration::MAX,
            ..PeerConfig::app("command line", &to.address, Interest::one(doc.clone()))
        };
        let peer = Peer::start(config).await?;
        peer.open(&doc, Kind::DOC).await?;
        let mut events = peer.events();
        let turned_away = async {
            loop {
                match events.recv().await {
                    Ok(Event::TurnedAway { reason, .. }) => return reason,
                    Err(RecvError::Closed) => return "this client has stopped".to_owned(),
                    _ => {}
                }
            }
        };
        let synced = tokio::select! {
            synced = tokio::time::timeout(to.within(), peer.wait_synced(&doc)) => synced,
            reason = turned_away => bail!("cannot connect to the daemon at {}: {reason}", to.host()),
        };
        let Ok(synced) = synced else {
            if matches!(peer.progress().await?.phase, Phase::Offline | Phase::Connecting) {
                return Err(Unreachable { host: to.host().to_owned(), source: None }.into());
            }
            bail!("{doc} did not arrive from {} in time; use --timeout to wait longer", to.host());
        };
        if let Err(PeerError::NotCarried { carried }) = &synced {
            bail!(
                "the daemon at {} does not carry {doc}, but only {}; nothing was written",
                to.host(),
                escape(carried)
            );
        }
        synced?;
        Ok(Session { peer, doc, how, disks })
    }

    /// Fails if one of these names is inside something that is not a map.
    async fn has_room_for(&self, names: Vec<String>) -> anyhow::Result<()> {
        let other = move |doc: &Doc| {
            let maps = |name: &String| name.match_indices('/').map(|(end, _)| end).collect::<Vec<_>>();
            let mut maps =
                names.iter().flat_map(|name| maps(name).into_iter().filter_map(|end| name.get(..end)));
            let is_map =
                |name: &str| doc.get(&pointer(name)).is_none_or(|value| matches!(value, Value::Map(_)));
            maps.find(|name| !is_map(name)).map(ToOwned::to_owned)
        };
        if let Some(name) = self.peer.read(&self.doc, other).await?.flatten() {
            bail!("{name} is not a map, so nothing can be written in it; `rm` removes it");
        }
        Ok(())
    }

    /// Writes, waits until the write is on enough disks, and prints the token for reads that must see it.
    async fn write<R: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Doc, u64) -> R + Send + 'static,
    ) -> anyhow::Result<R> {
        let before = self.peer.version(&self.doc).await?;
        let written = self.peer.edit(&self.doc, edit).await?;
        if written.version == before {
            outln!("nothing to change in {}", self.doc)?;
            return Ok(written.value);
        }
        let (disks, within) = (self.disks, self.how.to.within());
        let concern = if disks == 1 { WriteConcern::Local } else { WriteConcern::N(disks) };
        let saved = self.peer.wait_for(&self.doc, &written.version, concern, within);
        let safe = tokio::select! {
            biased;
            safe = saved => safe,
            why = self.in_memory_only(), if disks == 1 => bail!(
                "the daemon at {} has the write in memory only, and continues to replicate it: {why}",
                self.how.to.host()
            ),
        };
        if let Err(PeerError::ReadOnly { .. }) = safe {
            bail!(
                "you may read {} but not write to it; nothing was written at {}",
                self.doc,
                self.how.to.host()
            );
        }
        let durable_at = match safe? {
            Outcome::Pending { by } if by.is_empty() => {
                bail!(
                    "the daemon did not confirm in time that the write is saved; it may or may not have received it"
                )
            }
            Outcome::Pending { by } => bail!(
                "saved in {}, but durable on {} of {disks} disks so far; it continues to replicate",
                self.doc,
                by.len()
            ),
            Outcome::Acked { by } if by.len() > 1 => format!("{} daemons", by.len()),
            Outcome::Acked { .. } => self.how.to.host().to_owned(),
        };
        // A peer that has these events has everything before them.
        let new: VersionVector = written.version.since(&before).map(|span| (span.replica, span.to)).collect();
        self.peer.shutdown().await;
        // If the output fails, the error must say that the write has succeeded, so that nobody repeats it.
        let saved = format!("saved in {}, durable at {durable_at}", self.doc);
        output::line(&saved).and_then(|()| outln!("token {}", Token::from(new))).context(saved)?;
        Ok(written.value)
    }

    /// Returns once the daemon has all writes and says that it cannot save them, with the reason.
    async fn in_memory_only(&self) -> String {
        let to = self.how.to.without_token();
        loop {
            tokio::time::sleep(USUALLY_SAVED).await;
            if !self.peer.progress().await.is_ok_and(|progress| progress.unsynced == 0) {
                continue;
            }
            match http::ask(&to.credentials(), &to.address, Method::GET, "/readyz", to.within()).await {
                Ok((StatusCode::SERVICE_UNAVAILABLE, reason)) => return escape(reason.trim()),
                Ok((_, said)) if said.contains("in memory only") => {
                    return "it runs with --in-memory".to_owned();
                }
                _ => {}
            }
        }
    }
}

fn scalar(text: &str) -> Scalar {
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

/// The JSON pointer for a name such as `title` or `form/name`.
pub(super) fn pointer(name: &str) -> String {
    format!("/{}", name.replace('~', "~0"))
}

/// A name without the leading slash that `get` uses.
fn plain(name: &str) -> String {
    name.trim_start_matches('/').to_owned()
}

/// Finds the map that a name such as `title` or `form/name` is in, and calls `edit` with it and the key there.
fn at(map: &mut MapMut<'_>, name: &str, edit: &mut dyn FnMut(&mut MapMut<'_>, &str)) {
    match name.split_once('/') {
        Some((first, rest)) => at(&mut map.map(first), rest, edit),
        None => edit(map, name),
    }
}

pub(crate) async fn put(args: PutArgs) -> anyhow::Result<u8> {
    let pair = |value: &String| match value.split_once('=') {
        Some((name, value)) if !plain(name).is_empty() => Ok((plain(name), scalar(value))),
        _ => Err(anyhow::anyhow!("{value:?} is not of the form name=value")),
    };
    let values = args.values.iter().map(pair).collect::<anyhow::Result<Vec<_>>>()?;
    let session = Session::open(&args.doc, args.how).await?;
    session.has_room_for(values.iter().map(|(name, _)| name.clone()).collect()).await?;
    let write = move |doc: &mut Doc, now| {
        doc.transact(now, |tx| {
            for (name, value) in values {
                at(tx, &name, &mut |map, key| map.put(key, value.clone()));
            }
        });
    };
    session.write(write).await?;
    Ok(DONE)
}

pub(crate) async fn rm(args: RmArgs) -> anyhow::Result<u8> {
    let session = Session::open(&args.doc, args.how).await?;
    let names: Vec<String> = args.names.iter().map(|name| plain(name)).collect();
    let write = move |doc: &mut Doc, now| {
        doc.transact(now, |tx| {
            for name in &names {
                at(tx, name, &mut |map, key| map.remove(key));
            }
        });
    };
    session.write(write).await?;
    Ok(DONE)
}

pub(crate) async fn edit(args: EditArgs) -> anyhow::Result<u8> {
    let session = Session::open(&args.doc, args.how).await?;
    let root = plain(&args.root);
    if root.is_empty() {
        bail!("say which text in the document to edit, such as body");
    }
    session.has_room_for(vec![root.clone()]).await?;
    let name = pointer(&root);
    let is_other = move |doc: &Doc| {
        let written = doc.text(&name).is_some_and(|text| !text.is_empty());
        !written && doc.get(&name).is_some()
    };
    if session.peer.read(&session.doc, is_other).await?.unwrap_or_default() {
        bail!("{root} is not a text but a value; `put` writes it, and `rm` removes it");
    }
    let change: Box<dyn Fn(&mut TextMut<'_>) + Send> = if let Some(text) = args.append {
        Box::new(move |body| body.insert(body.len(), &text))
    } else if let Some([pos, text]) = args.insert.as_deref() {
        let (pos, text) = (pos.parse::<usize>().context("POS must be a number of characters")?, text.clone());
        Box::new(move |body| body.insert(pos, &text))
    } else if let Some([pos, len]) = args.delete.as_deref() {
        let range = *pos..pos.saturating_add(*len);
        Box::new(move |body| body.delete(range.clone()))
    } else {
        return in_editor(session, root).await;
    };
    session.write(move |doc, now| in_text(doc, now, &root, &*change)).await?;
    Ok(DONE)
}

/// Edits the text with a name such as `body` or `form/body`.
fn in_text(doc: &mut Doc, now: u64, name: &str, change: &dyn Fn(&mut TextMut<'_>)) {
    doc.transact(now, |tx| at(tx, name, &mut |map, key| change(&mut map.text(key))));
}

/// Opens the text in the user's editor, and writes the changes as an edit of the text that was shown: what others wrote
/// meanwhile stays.
async fn in_editor(session: Session, root: String) -> anyhow::Result<u8> {
    // A separate replica keeps the text as it was shown, so that the edit applies to that.
    let shown = session
        .peer
        .read(&session.doc, |doc| doc.save())
        .await?
        .context("the document was deleted, or is of another kind")?;
    let mut copy = Doc::load(&shown, uuid::Uuid::now_v7().into())?;
    let before = copy.text(&pointer(&root)).map(ToString::to_string).unwrap_or_default();
    let file = tempfile::Builder::new().prefix("sync-daemon-").suffix(".txt").tempfile()?;
    std::fs::write(file.path(), &before)?;
    let editor =
        std::env::var("VISUAL").or_else(|_| std::env::var("EDITOR")).unwrap_or_else(|_| "vi".to_owned());
    let run = tokio::process::Command::new("sh")
        .arg("-c")
        .arg(format!("{editor} \"$1\""))
        .arg("sh")
        .arg(file.path())
        .status();
    let status = run.await.with_context(|| format!("cannot run the editor {editor}"))?;
    if !status.success() {
        bail!("the editor failed with {status}; nothing was written");
    }
    let mut after = std::fs::read_to_string(file.path())?;
    // Many editors end the last line when they save.
    if after.ends_with('\n') && !before.ends_with('\n') {
        after.pop();
    }
    let (from, old, new) = difference(&before, &after);
    if old == 0 && new.is_empty() {
        outln!("nothing has changed")?;
        return Ok(DONE);
    }
    let version = copy.version().clone();
    let replace = |body: &mut TextMut<'_>| body.replace(from..from + old, &new);
    in_text(&mut copy, sync_daemon::wall_clock_ms(), &root, &replace);
    let delta = copy.delta_since(&version);
    let written = session.write(move |doc, _| doc.apply(&delta)).await;
    if let Err(error) = written.and_then(|applied| Ok(applied.map(drop)?)) {
        // Only the confirmation is lost; the text is saved.
        if error.is::<output::WriteError>() {
            return Err(error);
        }
        let (_, path) = file.keep()?;
        return Err(error.context(format!("your text is in {}", path.display())));
    }
    Ok(DONE)
}

/// The one range in which two texts differ: where it starts, its length in the first, in characters, and its text in the second.
fn difference(before: &str, after: &str) -> (usize, usize, String) {
    let (a, b): (Vec<char>, Vec<char>) = (before.chars().collect(), after.chars().collect());
    let front = a.iter().zip(&b).take_while(|(a, b)| a == b).count();
    let back = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count();
    let back = back.min(a.len() - front).min(b.len() - front);
    (front, a.len() - front - back, b.iter().take(b.len() - back).skip(front).collect())
}

fn as_line(patch: &Patch) -> String {
    match patch {
        Patch::Text { path, patch: TextPatch::Insert { pos, text } } => {
            format!("{path}: at {} inserted {text:?}", pos.chars())
        }
        Patch::Text { path, patch: TextPatch::Delete { pos, len } } => {
            format!("{path}: at {} deleted {}", pos.chars(), len.chars())
        }
        Patch::Mark { path, range, key, value } => {
            let (from, to) = (range.start.chars(), range.end.chars());
            let now = value.as_ref().map_or("removed".to_owned(), |value| format!("= {value}"));
            format!("{path}: {from}..{to} {key} {now}")
        }
        Patch::List { path, index, removed, inserted } => {
            let inserted = Value::List(inserted.clone());
            format!("{path}: at {index} removed {removed}, inserted {inserted}")
        }
        Patch::Tree { path, patch } => match patch {
            TreePatch::Create { node, parent, index, data } => {
                format!("{path}: {node} added {}: {data}", place(*parent, *index))
            }
            TreePatch::Move { node, parent, index } => {
                format!("{path}: {node} moved {}", place(*parent, *index))
            }
            TreePatch::Remove { node } => format!("{path}: {node} removed"),
            _ => format!("{path}: changed"),
        },
        Patch::Value { path, value: Some(value) } => format!("{path} = {value}"),
        Patch::Value { path, value: None } => format!("{path} removed"),
        _ => "changed".to_owned(),
    }
}

fn place(parent: Option<crdt::Dot>, index: usize) -> String {
    parent.map_or(format!("at the top level, at {index}"), |parent| format!("under {parent}, at {index}"))
}

fn as_json(patch: &Patch) -> serde_json::Value {
    let plain = |value: &Value| serde_json::from_str::<serde_json::Value>(&value.to_string()).ok();
    match patch {
        Patch::Text { path, patch: TextPatch::Insert { pos, text } } => {
            json!({"text": path, "pos": pos.chars(), "insert": text})
        }
        Patch::Text { path, patch: TextPatch::Delete { pos, len } } => {
            json!({"text": path, "pos": pos.chars(), "delete": len.chars()})
        }
        Patch::Mark { path, range, key, value } => {
            let value = value.clone().map_or_else(|| json!(null), |value| json!(plain(&value.into())));
            let (pos, end) = (range.start.chars(), range.end.chars());
            json!({"text": path, "pos": pos, "len": end - pos, "mark": key, "value": value})
        }
        Patch::List { path, index, removed, inserted } => {
            let inserted: Vec<_> = inserted.iter().filter_map(plain).collect();
            json!({"list": path, "index": index, "removed": removed, "inserted": inserted})
        }
        Patch::Tree { path, patch } => {
            let id = |dot: &crdt::Dot| dot.to_string();
            match patch {
                TreePatch::Create { node, parent, index, data } => {
                    let parent = parent.as_ref().map(id);
                    json!({"tree": path, "create": id(node), "parent": parent, "index": index, "data": plain(data)})
                }
                TreePatch::Move { node, parent, index } => {
                    json!({"tree": path, "move": id(node), "parent": parent.as_ref().map(id), "index": index})
                }
                TreePatch::Remove { node } => json!({"tree": path, "remove": id(node)}),
                _ => json!({"tree": path}),
            }
        }
        Patch::Value { path, value: Some(value) } => json!({"path": path, "value": plain(value)}),
        Patch::Value { path, value: None } => json!({"path": path, "removed": true}),
        _ => json!({}),
    }
}

pub(crate) async fn watch(args: WatchArgs) -> anyhow::Result<u8> {
    let session = Session::open(&args.doc, Written { to: args.to, disks: WriteConcern::N(1) }).await?;
    let mut events = session.peer.events();
    // Fails if the document was deleted before: no event will say so.
    session.peer.open(&session.doc, Kind::DOC).await?;
    session.peer.patches(&session.doc).await?;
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
            Ok(Event::Changed { doc, .. }) if doc == session.doc => {
                let left = args
                    .count
                    .map_or(usize::MAX, |count| usize::try_from(count - seen).unwrap_or(usize::MAX));
                for patch in session.peer.patches(&session.doc).await?.iter().take(left) {
                    if args.json {
                        output::json_line(&as_json(patch))?;
                    } else {
                        output::line(&as_line(patch))?;
                    }
                    seen += 1;
                }
            }
            Ok(Event::Deleted { doc }) if doc == session.doc => {
                errln!("{doc} was deleted");
                break;
            }
            Ok(Event::Disconnected { .. }) => errln!("lost the connection to the daemon; reconnecting"),
            Ok(Event::TurnedAway { reason, .. }) => {
                bail!("cannot reconnect to the daemon at {}: {reason}", session.how.to.host())
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(_) => break,
        }
    }
    session.peer.shutdown().await;
    Ok(DONE)
}
