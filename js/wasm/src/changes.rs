//! Changes, patches and conflicts as JavaScript objects. `js/src/types.ts` describes them.

use std::sync::mpsc::{Receiver, channel};

use crdt::doc::{Candidate, Change, Conflict, Move, Origin, Patch, Rule, Scalar, Subscription, TreePatch};
use crdt::text::TextPatch;
use crdt::{Doc, Dot};
use wasm_bindgen::JsValue;

use crate::pack::{Field, Pack, Packer, With};
use crate::trash::entry_id;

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
        let changes = self.0.iter().flat_map(|(_, changes)| changes.try_iter());
        Packer::build(|out| out.array_of(changes, |change, out| pack_change(&change, doc, out)))
    }
}

fn pack_change(change: &Change, doc: &Doc, out: &mut Packer) {
    let (source, origin) = match &change.origin {
        Origin::Local(origin) => ("local", origin.as_str()),
        Origin::Undo => ("undo", ""),
        _ => ("remote", ""),
    };
    let fields: [Field<'_>; 6] = [
        ("source", &source),
        ("origin", &origin),
        ("authors", &With(|out| out.array(&change.authors))),
        ("patches", &change.patches),
        ("conflicts", &With(|out| pack_conflicts(&change.conflicts, doc, out))),
        ("moves", &change.moves),
    ];
    out.object(if change.moves.is_empty() { &fields[..5] } else { &fields });
}

impl Pack for Move {
    fn pack(&self, out: &mut Packer) {
        out.object(&[("from", &self.from), ("to", &self.to)]);
    }
}

impl Pack for Patch {
    fn pack(&self, out: &mut Packer) {
        let path = self.path();
        let mut write = |kind: &str, fields: &[Field<'_>]| {
            out.object(&[&[("type", &kind as &dyn Pack), ("path", &path)], fields].concat());
        };
        let id = |node: &Option<Dot>| node.map_or(Scalar::Null, |node| Scalar::Str(node.to_string()));
        match self {
            Patch::Text { patch: TextPatch::Insert { pos, text }, .. } => {
                write("insert", &[("index", &pos.utf16()), ("text", text)]);
            }
            Patch::Text { patch: TextPatch::Delete { pos, len }, .. } => {
                write("delete", &[("index", &pos.utf16()), ("length", &len.utf16())]);
            }
            Patch::Mark { range, key, value, .. } => {
                let (from, to) = (range.start.utf16(), range.end.utf16());
                write("mark", &[("from", &from), ("to", &to), ("key", key), ("value", value)]);
            }
            Patch::List { index, removed, inserted, .. } => {
                write("splice", &[("index", index), ("removed", removed), ("inserted", inserted)]);
            }
            Patch::Tree { patch: TreePatch::Create { node, parent, index, data }, .. } => {
                write(
                    "createNode",
                    &[("node", node), ("parent", &id(parent)), ("index", index), ("data", data)],
                );
            }
            Patch::Tree { patch: TreePatch::Move { node, parent, index }, .. } => {
                write("moveNode", &[("node", node), ("parent", &id(parent)), ("index", index)]);
            }
            Patch::Tree { patch: TreePatch::Remove { node }, .. } => write("removeNode", &[("node", node)]),
            Patch::Value { value, .. } => write("put", &[("value", value)]),
            _ => write(UNKNOWN, &[]),
        }
    }
}

pub(crate) fn pack_conflicts(conflicts: &[Conflict], doc: &Doc, out: &mut Packer) {
    out.array_of(conflicts, |conflict, out| pack_conflict(conflict, doc, out));
}

fn pack_conflict(conflict: &Conflict, doc: &Doc, out: &mut Packer) {
    let rule = match conflict.rule {
        Rule::Later => "lastWriterWins",
        Rule::Circle => "cycle",
        Rule::EditStays => "editWins",
        Rule::RemovalWins => "removalWins",
        Rule::OtherType => "otherType",
        Rule::ResetTwice => "resetTwice",
        Rule::InitialContent => "initialContent",
        Rule::SameId => "sameId",
        Rule::OtherVariant => "otherVariant",
        Rule::StartedTwice => "startedTwice",
        Rule::OtherInitialContent => "otherInitialContent",
        _ => UNKNOWN,
    };
    let to_utf16 = |pos| doc.text(&conflict.path).map_or(pos, |text| text.char_to_utf16(pos));
    let mark = conflict.mark.as_ref().map(|mark| {
        let (key, from, to) = (mark.key.as_str(), to_utf16(mark.range.start), to_utf16(mark.range.end));
        With(move |out| out.object(&[("key", &key), ("from", &from), ("to", &to)]))
    });
    let entry = conflict.trashed.as_ref().map(entry_id);
    let mut fields: Vec<Field<'_>> = vec![
        ("path", &conflict.path),
        ("rule", &rule),
        ("winner", &conflict.winner),
        ("losers", &conflict.losers),
    ];
    if let Some(mark) = &mark {
        fields.push(("mark", mark));
    }
    if let Some(entry) = &entry {
        fields.push(("item", entry));
    } else if let Some(item) = &conflict.item {
        fields.push(("item", item));
    }
    out.object(&fields);
}

impl Pack for Candidate {
    fn pack(&self, out: &mut Packer) {
        let time = self.stamp.map(|stamp| stamp.millis() as f64);
        let fields: [Field<'_>; 3] = [("value", &self.value), ("author", &self.author), ("time", &time)];
        out.object(if time.is_some() { &fields } else { &fields[..2] });
    }
}
