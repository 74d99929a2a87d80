//! Changes, patches and conflicts as JavaScript objects. `js/src/types.ts` describes them.

use std::sync::mpsc::{Receiver, channel};

use crdt::Doc;
use crdt::doc::{Candidate, Change, Conflict, Origin, Patch, Rule, Subscription, TreePatch};
use crdt::text::TextPatch;
use wasm_bindgen::JsValue;

use crate::convert::{array, dot_to_js, object, scalar_to_js, value_to_js};

/// The name of a variant that `crdt` has gained since this file was last updated.
const UNKNOWN: &str = "unknown";

/// Holds changes until JavaScript asks for them, so that listeners run while the document is not borrowed.
#[derive(Default)]
pub(crate) struct ChangeQueue(Option<(Subscription, Receiver<Change>)>);

impl ChangeQueue {
    pub(crate) fn observe(&mut self, doc: &mut Doc, is_wanted: bool) {
        if !is_wanted {
            self.0 = None;
        } else if self.0.is_none() {
            let (sender, changes) = channel();
            self.0 = Some((doc.subscribe(move |change| drop(sender.send(change.clone()))), changes));
        }
    }

    pub(crate) fn take(&mut self, doc: &Doc) -> JsValue {
        array(
            self.0
                .iter()
                .flat_map(|(_, changes)| changes.try_iter())
                .map(|change| change_to_js(&change, doc)),
        )
    }
}

fn change_to_js(change: &Change, doc: &Doc) -> JsValue {
    let (source, origin) = match &change.origin {
        Origin::Local(origin) => ("local", origin.as_str()),
        Origin::Undo => ("undo", ""),
        _ => ("remote", ""),
    };
    object([
        ("source", source.into()),
        ("origin", origin.into()),
        ("authors", array(change.authors.iter().map(|author| author.to_string().into()))),
        ("patches", array(change.patches.iter().map(patch_to_js))),
        ("conflicts", array(change.conflicts.iter().map(|conflict| conflict_to_js(conflict, doc)))),
    ])
}

pub(crate) fn patch_to_js(patch: &Patch) -> JsValue {
    let (kind, fields): (&str, Vec<(&str, JsValue)>) = match patch {
        Patch::Text { patch: TextPatch::Insert { pos, text }, .. } => {
            ("insert", vec![("index", pos.utf16().into()), ("text", text.into())])
        }
        Patch::Text { patch: TextPatch::Delete { pos, len }, .. } => {
            ("delete", vec![("index", pos.utf16().into()), ("length", len.utf16().into())])
        }
        Patch::Mark { range, key, value, .. } => {
            let (from, to) = (range.start.utf16().into(), range.end.utf16().into());
            let value = value.as_ref().map_or(JsValue::UNDEFINED, scalar_to_js);
            ("mark", vec![("from", from), ("to", to), ("key", key.into()), ("value", value)])
        }
        Patch::List { index, removed, inserted, .. } => {
            let inserted = array(inserted.iter().map(value_to_js));
            (
                "splice",
                vec![("index", (*index).into()), ("removed", (*removed).into()), ("inserted", inserted)],
            )
        }
        Patch::Tree { patch, .. } => tree_fields(patch),
        Patch::Value { value, .. } => {
            ("put", vec![("value", value.as_ref().map_or(JsValue::UNDEFINED, value_to_js))])
        }
        _ => (UNKNOWN, Vec::new()),
    };
    object([("type", kind.into()), ("path", patch.path().into())].into_iter().chain(fields))
}

fn tree_fields(patch: &TreePatch) -> (&'static str, Vec<(&'static str, JsValue)>) {
    let place = |node, parent, index: usize| {
        vec![("node", dot_to_js(Some(node))), ("parent", dot_to_js(parent)), ("index", index.into())]
    };
    match patch {
        TreePatch::Create { node, parent, index, data } => {
            ("createNode", [place(*node, *parent, *index), vec![("data", value_to_js(data))]].concat())
        }
        TreePatch::Move { node, parent, index } => ("moveNode", place(*node, *parent, *index)),
        TreePatch::Remove { node } => ("removeNode", vec![("node", dot_to_js(Some(*node)))]),
        _ => (UNKNOWN, Vec::new()),
    }
}

pub(crate) fn conflict_to_js(conflict: &Conflict, doc: &Doc) -> JsValue {
    let rule = match conflict.rule {
        Rule::Later => "lastWriterWins",
        Rule::Circle => "cycle",
        Rule::EditStays => "editWins",
        Rule::RemovalWins => "removalWins",
        Rule::OtherType => "otherType",
        Rule::ResetTwice => "resetTwice",
        _ => UNKNOWN,
    };
    let mark = conflict.mark.as_ref().map(|mark| {
        let to_utf16 = |pos| doc.text(&conflict.path).map_or(pos, |text| text.char_to_utf16(pos)).into();
        let (from, to) = (to_utf16(mark.range.start), to_utf16(mark.range.end));
        ("mark", object([("key", mark.key.as_str().into()), ("from", from), ("to", to)]))
    });
    let fields = [
        ("path", conflict.path.as_str().into()),
        ("rule", rule.into()),
        ("winner", candidate_to_js(&conflict.winner)),
        ("losers", array(conflict.losers.iter().map(candidate_to_js))),
    ];
    object(fields.into_iter().chain(mark).chain(conflict.item.map(|item| ("item", dot_to_js(Some(item))))))
}

fn candidate_to_js(candidate: &Candidate) -> JsValue {
    let fields = [("value", scalar_to_js(&candidate.value)), ("author", candidate.author.to_string().into())];
    object(fields.into_iter().chain(candidate.stamp.map(|stamp| ("time", (stamp.millis() as f64).into()))))
}
