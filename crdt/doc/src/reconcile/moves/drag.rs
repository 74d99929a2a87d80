//! Recognizes a drag that has written its new list first, and removes the original only afterwards.
//!
//! Nothing in the two writes says that they belong together, and two records may have one id by design. So the
//! original takes the place of its copy only if the copy is still just that.

use std::cell::LazyCell;

use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span};

use super::namesakes::Namesakes;
use super::records::Records;
use super::revival::{TrashIndex, is_copy_of, is_edited, keep_unseen, would_gain_fields};
use super::unread::{Reader, keep_unread};
use crate::api::doc::new_records::NewRecord;
use crate::api::edit::MapMut;
use crate::reconcile::shape::Shape;
use crate::state::State;
use crate::state::path::Path;
use crate::value::Value;
use crate::value::convert::node::Node;

/// A deleted record that is to take the place of its copy.
pub(super) struct Drag {
    pub(super) copy: Path,
    pub(super) original: Path,
    /// What the original is to hold, because the app may have changed the copy.
    pub(super) value: Node,
    pub(super) shape: Shape,
}

/// Finds each record that a write has deleted, and of which an earlier write has made a copy. `start` is the last event
/// before the write, which has `replaced` a value at `place`.
pub(super) fn drags_from_earlier_copies(
    map: &MapMut<'_>,
    records: &Records,
    start: Dot,
    (place, replaced): (Option<Path>, Option<&Value>),
    reader: Option<Reader<'_>>,
) -> Vec<Drag> {
    let state = map.0.state();
    let events = Span { replica: start.replica, after: start.seq, to: state.next_event(0).seq };
    let mut trash = TrashIndex::new(state, state.nodes().moved_by(&DotRanges::of(events)));
    if trash.is_empty() {
        return Vec::new();
    }
    let ids = trash.ids(state, &records.shape().id_fields());
    let copies = map.0.new_records();
    let reading = LazyCell::new(|| reader?(replaced?));
    let read = LazyCell::new(|| reading.as_ref().map(|reading| Namesakes::of(reading, records)));
    let nodes = state.nodes();
    let written = place.and_then(|place| nodes.number_at(&place));
    let has_old_copy = |copy: &Path| {
        nodes
            .number_at(copy)
            .is_some_and(|copy| nodes.shown_upwards(copy).any(|above| Some(above) == written))
    };
    let mut candidates = Vec::new();
    for (age, copy) in copies.iter().enumerate().filter(|(_, copy)| copy.may_have(&ids)) {
        let Some(value) = state.value_of(&copy.home).filter(|_| state.shows(&copy.home)) else { continue };
        let mut new = Node::of_value(&value);
        let Some(id) = records.id(&value) else { continue };
        // If the old value has held the copy too, the other reading with its id is that of the original.
        let is_copy = |read: &&Value| is_copy_of(&Node::of_value(read), &value);
        let read_original = || {
            let mut readings = read.as_ref()?.holders(id.1, &Node::of_value(&value));
            if has_old_copy(&copy.home) {
                readings.remove(readings.iter().position(is_copy)?);
            }
            readings.pop()
        };
        // The answers of a deleted room go to the trash with it.
        let Some(original) = trash.take(state, id, &new, false, &|_| read_original().cloned()) else {
            continue;
        };
        // Deleting the later of two records only takes a duplicate away.
        let is_later =
            copies.iter().take(age + 1).any(|later| original.keys().starts_with(later.home.keys()));
        if is_later || !is_untouched(state, copy, &original) {
            continue;
        }
        let Some(stored) = state.value_of(&original) else { continue };
        if let Some(read) = read_original() {
            keep_unread(&mut new, read, &stored, &Shape::new());
        }
        let mut written = Vec::new();
        state.for_each_event(&copy.home, &mut |event| written.push(event));
        let late = written.into_iter().min().and_then(|read_at| state.graph().unseen_by(read_at));
        let late = late.into_iter().flatten().filter(|span| span.replica != state.author());
        keep_unseen(state, &original, &mut new, &late.collect());
        // Within one transaction, the app may also change what it drags, such as the status of a card.
        let is_one_action = copy.end.is_none();
        let is_whole = read_original().is_some_and(|read| is_copy(&read))
            || !would_gain_fields(&new, &stored, records.shape());
        if is_whole && (is_one_action || is_copy_of(&new, &stored)) {
            candidates.push((copy.home.clone(), original, id.1.clone(), new));
        }
    }
    if candidates.is_empty() {
        return Vec::new();
    }

    let document = state.value();
    let shown = Namesakes::of(&document, records);
    let mut drags = Vec::new();
    for (copy, original, id, mut value) in candidates {
        // The app may have changed the copy. Only its shape sends removed records to the trash, and notes a new variant.
        let old_keys = replaced.and_then(|replaced| records.find(&[], replaced, &id));
        let shape = old_keys.map_or_else(|| Shape::new().declared(), |keys| records.shape().below(&keys));
        let fits = shape.clone().lenient().apply_at(&mut value, &Vec::new).is_ok();
        if fits && !shown.exceed(1, &id, &value) {
            drags.push(Drag { copy, original, value, shape });
        }
    }
    drags
}

/// Whether the copy holds nothing that its plain value lacks, and this replica has edited neither record since.
fn is_untouched(state: &State, copy: &NewRecord, original: &Path) -> bool {
    let now = state.next_event(0).seq;
    let since = copy.end.map(|end| Span { replica: end.replica, after: end.seq, to: now });
    let since: DotRanges = since.into_iter().filter(|span| span.to > span.after).collect();
    let is_edited = is_edited(state, &copy.home, &since) || is_edited(state, original, &since);
    let has_formatting = state.texts_within(&copy.home).any(|(text, _)| state.marks_of(&text).is_some());
    !is_edited && !has_formatting && !state.is_shared(&copy.home, &[state.author()])
}
