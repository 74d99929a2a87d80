//! The second step of a write: the edits that carry out a [`Plan`].
//!
//! In this file, `now` is what the document shows and `then` is what it has to show.

use std::mem::discriminant;

use automerge::marks::{ExpandMark, Mark};
use automerge::transaction::Transactable;
use automerge::{AutoCommit, ObjId, ReadDoc, ScalarValue};
use crdt::internal::sorted::{SortedMap, SortedSet};

use super::node::{BLOCK, Content, MAX_DEPTH, Node, RichText};
use super::plan::{Element, Plan, is_same, plan_copy};
use super::text::{set_string, set_text};
use super::{Error, Slot};

/// Writes a copy of a node as the whole document.
pub(in crate::content) fn at_root(doc: &mut AutoCommit, then: &Node) -> Result<(), Error> {
    let now = Node::root(doc)?;
    apply_to_root(doc, &now, plan_copy(Some(&now), then))
}

pub(in crate::content) fn at(doc: &mut AutoCommit, slot: &Slot, then: &Node) -> Result<(), Error> {
    let now = Node::at(doc, slot)?;
    apply(doc, slot, now.as_ref(), plan_copy(now.as_ref(), then))
}

/// Inserts an element into a list.
pub(in crate::content) fn insert(
    doc: &mut AutoCommit,
    list: &ObjId,
    index: usize,
    then: &Node,
) -> Result<(), Error> {
    doc.splice(list, index, 0, vec![then.unformatted()])?;
    format(doc, &Slot::new(list, index), then)
}

/// Adds the marks and blocks to a value that was written without them.
fn format(doc: &mut AutoCommit, slot: &Slot, then: &Node) -> Result<(), Error> {
    if then.has_formatting() { at(doc, slot, then) } else { Ok(()) }
}

pub(in crate::content) fn apply_to_root(doc: &mut AutoCommit, now: &Node, plan: Plan) -> Result<(), Error> {
    match (plan, &now.content) {
        (Plan::Map(then), Content::Map(entries)) => map(doc, &now.id, entries, then),
        _ => Err(Error::NotAMap),
    }
}

/// Carries out a plan that was made for `now`, the value in `slot`.
pub(in crate::content) fn apply(
    doc: &mut AutoCommit,
    slot: &Slot,
    now: Option<&Node>,
    plan: Plan,
) -> Result<(), Error> {
    match (plan, now.map(|now| (&now.id, &now.content))) {
        (Plan::Keep, _) => Ok(()),
        (Plan::Put(value), _) => slot.put(doc, value),
        (Plan::PutCopy(then), _) => {
            slot.put(doc, then.unformatted())?;
            format(doc, slot, then)
        }
        (Plan::Counter(then), Some((_, Content::Scalar(ScalarValue::Counter(now))))) => {
            slot.set_counter(doc, now.into(), then)
        }
        (Plan::Characters(then), Some((id, Content::Text(now)))) => set_string(doc, id, now, then),
        (Plan::Text(then), Some((id, Content::Text(now)))) => text(doc, id, now, then),
        (Plan::Map(then), Some((id, Content::Map(now)))) => map(doc, id, now, then),
        (Plan::List(then), Some((id, Content::List(now)))) => list(doc, id, now, then),
        _ => unreachable!("the plan was made for a value of another type"),
    }
}

fn map(
    doc: &mut AutoCommit,
    id: &ObjId,
    now: &SortedMap<String, Node>,
    then: Vec<(&String, Plan)>,
) -> Result<(), Error> {
    for key in now.keys().filter(|key| then.binary_search_by_key(key, |(key, _)| *key).is_err()) {
        doc.delete(id, key)?;
    }
    for (key, plan) in then.into_iter().filter(|(_, plan)| !matches!(plan, Plan::Keep)) {
        apply(doc, &Slot::new(id, key), now.get(key), plan)?;
    }
    Ok(())
}

fn list(doc: &mut AutoCommit, id: &ObjId, now: &[Node], then: Vec<Element>) -> Result<(), Error> {
    let mut is_kept = vec![false; now.len()];
    for element in &then {
        if let Element::Kept(from, _) = element {
            is_kept[*from] = true;
        }
    }
    // From the end, so that the remaining indices stay valid.
    for index in (0..now.len()).rev().filter(|index| !is_kept[*index]) {
        doc.delete(id, index)?;
    }
    let mut index: usize = 0;
    for element in then {
        let slot = Slot::new(id, index);
        let len = if let Element::New(values) = &element { values.len() } else { 1 };
        match element {
            Element::Kept(from, plan) => apply(doc, &slot, Some(&now[from]), plan)?,
            // Automerge has no move. A copy keeps the types and the formatting, but has new ids.
            Element::Moved(from, plan) => {
                insert(doc, id, index, &now[from])?;
                let copy = Node::at(doc, &slot)?;
                apply(doc, &slot, copy.as_ref(), plan)?;
            }
            Element::New(values) => doc.splice(id, index, 0, values)?,
            Element::Copy(then) => insert(doc, id, index, then)?,
        }
        index += len;
    }
    Ok(())
}

fn text(doc: &mut AutoCommit, id: &ObjId, now: &RichText, then: &RichText) -> Result<(), Error> {
    let edited;
    let now = if now.string == then.string {
        now
    } else {
        set_text(doc, id, now, then)?;
        edited = RichText::read(doc, id, MAX_DEPTH)?;
        &edited
    };
    for pos in now.blocks.keys().filter(|pos| !then.blocks.contains_key(pos)) {
        doc.splice_text(id, *pos, 1, BLOCK.encode_utf8(&mut [0; 4]))?;
    }
    for (pos, then) in &then.blocks {
        let slot = Slot::new(id, *pos);
        match now.blocks.get(pos).filter(|now| discriminant(&now.content) == discriminant(&then.content)) {
            Some(now) => apply(doc, &slot, Some(now), plan_copy(Some(now), then))?,
            None => {
                doc.batch_create_object(id, *pos, &then.unformatted(), true)?;
                doc.delete(id, pos + 1)?;
                format(doc, &slot, then)?;
            }
        }
    }
    marks(doc, id, &then.marks)
}

/// Marks and unmarks the ranges in which an attribute differs.
fn marks(doc: &mut AutoCommit, text: &ObjId, then: &[Mark]) -> Result<(), Error> {
    let now = doc.marks(text)?;
    // For each attribute, its marks on both sides by their starts. Those of one side do not overlap.
    let mut attributes: SortedMap<&str, [SortedMap<usize, &Mark>; 2]> = SortedMap::new();
    for (side, marks) in [&now[..], then].into_iter().enumerate() {
        for mark in marks.iter().filter(|mark| mark.start < mark.end) {
            attributes.entry(mark.name()).or_default()[side].insert(mark.start, mark);
        }
    }
    for (name, sides) in &attributes {
        let edges: SortedSet<usize> =
            sides.iter().flat_map(SortedMap::values).flat_map(|mark| [mark.start, mark.end]).collect();
        for (&start, &end) in edges.iter().zip(edges.iter().skip(1)) {
            let values = sides.each_ref().map(|marks| {
                marks
                    .range(..=start)
                    .next_back()
                    .filter(|(_, mark)| start < mark.end)
                    .map(|(_, mark)| &mark.value)
            });
            match values {
                [Some(now), Some(then)] if is_same(now, then) => {}
                [_, Some(then)] => {
                    doc.mark(text, Mark::new((*name).into(), then.clone(), start, end), expand(then))?
                }
                [Some(now), None] => doc.unmark(text, name, start, end, expand(now))?,
                [None, None] => {}
            }
        }
    }
    Ok(())
}

/// Automerge does not tell how a mark expands. By convention, a switch such as bold grows at its end, and a mark
/// with a value, such as a link or a comment, does not grow.
fn expand(value: &ScalarValue) -> ExpandMark {
    if matches!(value, ScalarValue::Boolean(_)) { ExpandMark::After } else { ExpandMark::None }
}
