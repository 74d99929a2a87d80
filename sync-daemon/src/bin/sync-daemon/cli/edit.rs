//! The `edit` command, which changes a text field either as its flags say or in the user's editor.

use anyhow::{Context, bail};
use clap::Args;
use crdt::doc::TextMut;
use crdt::{Doc, Replicated};

use super::SUCCESS;
use super::editor::Draft;
use super::path::{normalize, to_pointer, with_parent};
use super::session::{Session, WriteArgs};
use crate::output::{WriteError, outln};

#[derive(Debug, Args)]
#[command(after_help = r#"Examples:
  sync-daemon edit notes/a body
  sync-daemon edit notes/a body --append "one more line"
  sync-daemon edit notes/a body --insert 0 "Title: "

Without --insert, --delete or --append, the text opens in $VISUAL or $EDITOR (by default vi, or
Notepad on Windows). Your changes are merged with any that others make in the meantime.

Positions and lengths count Unicode code points, starting at 0."#)]
pub(crate) struct EditArgs {
    /// Name of the document, which is created if it does not exist
    doc: String,
    /// Text field to edit: key or map/key
    path: String,
    /// Insert TEXT before the character at POS
    #[arg(long, num_args = 2, allow_hyphen_values = true, value_names = ["POS", "TEXT"], conflicts_with_all = ["delete", "append"])]
    insert: Option<Vec<String>>,
    /// Delete LEN characters, starting at POS
    #[arg(long, num_args = 2, value_names = ["POS", "LEN"], conflicts_with = "append")]
    delete: Option<Vec<usize>>,
    /// Append TEXT
    #[arg(long, allow_hyphen_values = true, value_name = "TEXT")]
    append: Option<String>,
    #[command(flatten)]
    write: WriteArgs,
}

pub(crate) async fn edit(args: EditArgs) -> anyhow::Result<u8> {
    let session = Session::open(&args.doc, args.write).await?;
    let path = normalize(&args.path);
    if path.is_empty() {
        bail!("PATH is empty: expected the name of a text field, such as body");
    }
    session.check_parents(vec![path.clone()]).await?;
    let target = to_pointer(&path);
    let is_other_type = move |doc: &Doc| {
        let written = doc.text(&target).is_some_and(|text| !text.is_empty());
        !written && doc.get(&target).is_some()
    };
    if session.peer().read(session.doc(), is_other_type).await?.unwrap_or_default() {
        bail!("{path} is not a text field; overwrite it with `put`, or remove it with `rm` first");
    }
    let change: Box<dyn Fn(&mut TextMut<'_>) + Send> = if let Some(text) = args.append {
        Box::new(move |body| body.insert(body.len(), &text))
    } else if let Some([pos, text]) = args.insert.as_deref() {
        let (pos, text) = (pos.parse::<usize>().context("POS must be a non-negative integer")?, text.clone());
        Box::new(move |body| body.insert(pos, &text))
    } else if let Some([pos, len]) = args.delete.as_deref() {
        let range = *pos..pos.saturating_add(*len);
        Box::new(move |body| body.delete(range.clone()))
    } else {
        return edit_interactively(session, path).await;
    };
    session.write(move |doc, now| edit_text(doc, now, &path, &*change)).await?;
    Ok(SUCCESS)
}

/// Applies `change` to the text at `path`, in one transaction.
fn edit_text(doc: &mut Doc, now: u64, path: &str, change: &dyn Fn(&mut TextMut<'_>)) {
    doc.transact(now, |tx| with_parent(tx, path, &mut |map, key| change(&mut map.text(key))));
}

/// Lets the user change the text in an editor, and merges the result with concurrent edits.
async fn edit_interactively(session: Session, path: String) -> anyhow::Result<u8> {
    // The user edits a snapshot, so the positions of the change refer to a fork that receives no remote
    // edits.
    let snapshot = session.peer().read(session.doc(), |doc| doc.save()).await?;
    let snapshot = snapshot.context("the document was deleted or is of an unsupported kind")?;
    let mut fork = Doc::load(&snapshot, uuid::Uuid::now_v7().into())?;
    let before = fork.text(&to_pointer(&path)).map(ToString::to_string).unwrap_or_default();
    let (draft, after) = Draft::edit(&before).await?;
    let (start, deleted, inserted) = changed_range(&before, &after);
    if deleted == 0 && inserted.is_empty() {
        outln!("nothing has changed")?;
        return Ok(SUCCESS);
    }
    let version = fork.version().clone();
    let replace = |text: &mut TextMut<'_>| text.replace(start..start + deleted, &inserted);
    edit_text(&mut fork, sync_daemon::wall_clock_ms(), &path, &replace);
    let delta = fork.delta_since(&version);
    let written = session.write(move |doc, _| doc.apply(&delta)).await;
    if let Err(error) = written.and_then(|applied| Ok(applied.map(drop)?)) {
        // The edit was saved, and only printing the confirmation failed.
        if error.is::<WriteError>() {
            return Err(error);
        }
        return Err(error.context(format!("your text is in {}", draft.keep()?.display())));
    }
    Ok(SUCCESS)
}

/// Describes the difference between two texts as one replacement: its start and the number of deleted
/// characters, and the inserted text.
fn changed_range(before: &str, after: &str) -> (usize, usize, String) {
    let (a, b): (Vec<char>, Vec<char>) = (before.chars().collect(), after.chars().collect());
    let prefix = a.iter().zip(&b).take_while(|(a, b)| a == b).count();
    let suffix = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count();
    let suffix = suffix.min(a.len() - prefix).min(b.len() - prefix);
    (prefix, a.len() - prefix - suffix, b.iter().take(b.len() - suffix).skip(prefix).collect())
}
