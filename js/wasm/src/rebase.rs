//! Lists the edits that a daemon's snapshot lacks, and replays them on it.

use crdt::doc::{Rebase, RebasedChange, RebasedEdit};
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::{Delta, Doc, Replicated};
use wasm_bindgen::prelude::*;

use crate::convert::parse_replica;
use crate::doc::{RawDoc, now};
use crate::error::{Result, error};
use crate::pack::{Pack, Packer};
use crate::spans::encode_version;

fn prepare(ours: &RawDoc, snapshot: &[u8], author: &str) -> Result<Rebase> {
    let snapshot = Delta::from_bytes(snapshot).map_err(error)?;
    let mut onto = Doc::new(parse_replica(author)?);
    onto.apply(&snapshot).map_err(error)?;
    Ok(ours.read().rebase(onto))
}

/// What a user keeps or drops as a whole: an edit, and the removal of the value that it replaces, by their indexes.
struct Choice<'a> {
    edit: &'a RebasedEdit,
    index: usize,
    replaced: Option<usize>,
}

/// The first edit of a plain string removes it, and inserts a text in its place. Either half alone would damage the value.
fn choices(edits: &[RebasedEdit]) -> Vec<Choice<'_>> {
    let is_removal = |edit: &RebasedEdit| matches!(edit.what(), RebasedChange::Removed(_));
    let is_typing = |edit: &RebasedEdit| matches!(edit.what(), RebasedChange::Inserted(_));
    let typed = SortedSet::from_iter(edits.iter().filter(|edit| is_typing(edit)).map(RebasedEdit::path));
    let halves =
        edits.iter().enumerate().filter(|(_, edit)| is_removal(edit) && typed.contains(&edit.path()));
    let removals = SortedMap::from_iter(halves.map(|(index, edit)| (edit.path(), index)));

    let mut choices = Vec::new();
    for (index, edit) in edits.iter().enumerate() {
        let removal = removals.get(&edit.path()).copied();
        if removal != Some(index) {
            choices.push(Choice { edit, index, replaced: removal.filter(|_| is_typing(edit)) });
        }
    }
    choices
}

/// Replays the edits that the snapshot lacks, as the replica `author`. Returns the result as a delta, and describes the
/// edits that it has left out. With `chosen`, it replays only the edits with these indexes in `unsentEdits`.
#[wasm_bindgen]
pub fn rebase(ours: &RawDoc, snapshot: &[u8], author: &str, chosen: Option<Vec<u32>>) -> Result<JsValue> {
    let rebase = prepare(ours, snapshot, author)?;
    let received = encode_version(rebase.document().version());

    let mut approved = vec![chosen.is_none(); rebase.edits().len()];
    if let Some(chosen) = chosen {
        let choices = choices(rebase.edits());
        for choice in chosen.iter().filter_map(|index| choices.get(*index as usize)) {
            for part in [Some(choice.index), choice.replaced].into_iter().flatten() {
                approved[part] = true;
            }
        }
    }
    // `apply` asks only about the edits that have a place, in their order.
    let placed = rebase.edits().iter().zip(approved).filter(|(edit, _)| edit.has_place());
    let mut answers = Vec::from_iter(placed.map(|(_, is_approved)| is_approved)).into_iter();
    let (doc, dropped) = rebase.apply(now(), |_| answers.next() == Some(true));

    let delta = doc.delta_since(&Default::default()).to_bytes();
    let dropped = Vec::from_iter(dropped.iter().map(ToString::to_string));
    Ok(Packer::build(|out| {
        out.object(&[("delta", &&delta[..]), ("received", &&received[..]), ("dropped", &dropped)]);
    }))
}

/// The edits that `rebase` would find. `js/src/review.ts` describes them.
#[wasm_bindgen(js_name = unsentEdits)]
pub fn unsent_edits(ours: &RawDoc, snapshot: &[u8], author: &str) -> Result<JsValue> {
    let rebase = prepare(ours, snapshot, author)?;
    Ok(Packer::build(|out| out.array_of(choices(rebase.edits()), pack_choice)))
}

fn pack_choice(Choice { edit, replaced, .. }: Choice<'_>, out: &mut Packer) {
    let (kind, value): (&str, &dyn Pack) = match edit.what() {
        RebasedChange::Inserted(text) if replaced.is_some() => ("put", text),
        RebasedChange::Inserted(text) => ("insert", text),
        RebasedChange::Deleted(text) => ("remove", text),
        RebasedChange::Marked { text, .. } => ("mark", text),
        RebasedChange::Put { value, .. } => ("put", value),
        RebasedChange::Flagged(is_raised) => ("put", is_raised),
        RebasedChange::Counted(amount) => ("count", amount),
        RebasedChange::Moved(value) => ("move", value),
        RebasedChange::Added(value) | RebasedChange::Appended(value) | RebasedChange::Made(value) => {
            ("insert", value)
        }
        RebasedChange::Removed(value) | RebasedChange::Taken(value) | RebasedChange::Dropped(value) => {
            ("remove", value)
        }
        _ => ("other", &None::<bool>),
    };
    out.object(&[("path", &edit.path()), ("type", &kind), ("value", value), ("canKeep", &edit.has_place())]);
}
