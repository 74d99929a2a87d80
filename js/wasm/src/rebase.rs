//! Lists the edits that a daemon's snapshot lacks, and replays them on it.

use crdt::doc::{Rebase, RebasedChange, RebasedEdit};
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

/// Replays the edits that the snapshot lacks, as the replica `author`. Returns the result as a delta, and describes the
/// edits that it has left out. With `chosen`, it replays only the edits with these indexes in `unsentEdits`.
#[wasm_bindgen]
pub fn rebase(ours: &RawDoc, snapshot: &[u8], author: &str, chosen: Option<Vec<u32>>) -> Result<JsValue> {
    let rebase = prepare(ours, snapshot, author)?;
    let received = encode_version(rebase.document().version());

    // `apply` asks only about the edits that have a place, in their order.
    let placed = (0..).zip(rebase.edits()).filter(|(_, edit)| edit.has_place());
    let approvals = placed.map(|(index, _)| chosen.as_ref().is_none_or(|chosen| chosen.contains(&index)));
    let mut approvals = Vec::from_iter(approvals).into_iter();
    let (doc, dropped) = rebase.apply(now(), |_| approvals.next() == Some(true));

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
    Ok(Packer::build(|out| out.array_of(rebase.edits(), pack_edit)))
}

fn pack_edit(edit: &RebasedEdit, out: &mut Packer) {
    let (kind, value): (&str, &dyn Pack) = match edit.what() {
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
