//! Inserts, edits, moves and deletes the elements of a list.

use crdt_core::Dot;

use super::{create, map, text};
use crate::api::edit::{ListMut, Spot};
use crate::matching::elements;
use crate::reconcile::part::Part;
use crate::reconcile::plan::{ListPlan, Pair, element_type};
use crate::state::path::ContainerType;
use crate::value::convert::node::{ListKind, Node, ScalarKind};
use crate::value::{Scalar, Value};

fn edit(list: &mut ListMut<'_>, pair: Pair<'_>) {
    if let Some(plan) = ListPlan::new(|| ListMut(list.0.here()), pair) {
        apply(list, pair, &plan);
    }
}

pub(super) fn apply(list: &mut ListMut<'_>, pair: Pair<'_>, plan: &ListPlan) {
    let Some(dropped) = &plan.dropped_members else { return arrange(list, pair, plan) };
    for (nth, source) in plan.sources.iter().enumerate() {
        if let Some(from) = source {
            write(list, *from, pair, plan, nth);
        }
    }
    for index in dropped.iter().rev() {
        list.delete(*index);
    }
    for nth in (0..plan.sources.len()).filter(|nth| plan.sources[*nth].is_none()) {
        write(list, nth, pair, plan, nth);
    }
}

/// Deletes the old elements that nothing continues, and writes the new ones in their order.
fn arrange(list: &mut ListMut<'_>, pair: Pair<'_>, plan: &ListPlan) {
    let ListPlan { elements, sources, .. } = plan;
    let mut is_kept = vec![false; elements.len()];
    for from in sources.iter().flatten() {
        is_kept[*from] = true;
    }
    for index in (0..elements.len()).rev().filter(|index| !is_kept[*index]) {
        list.delete(index);
    }
    // Each inserted or moved element goes directly behind its predecessor in the new list, at `next`.
    // Elements that have yet to move may still lie before that index.
    let mut next = 0;
    for (nth, (source, stays)) in sources.iter().zip(elements::staying(sources)).enumerate() {
        let mut index = next;
        if let Some(from) = source {
            let Some((at, _)) = list.0.state().place_of(&list.0.path(), elements[*from]) else { continue };
            if stays {
                index = at;
            } else {
                index -= usize::from(at < next);
                list.move_to(at, index);
            }
        }
        write(list, index, pair, plan, nth);
        next = index + 1;
    }
}

/// Writes the `nth` new element of a pair of lists at `index`, where its source is, if it has one.
#[inline]
fn write(list: &mut ListMut<'_>, index: usize, lists: Pair<'_>, plan: &ListPlan, nth: usize) {
    match (lists, plan.sources[nth]) {
        // Adjacent new values are inserted together with the first of them.
        (Pair::Guessed(_, Node::List(new, _)), None) if nth == 0 || plan.sources[nth - 1].is_some() => {
            let len = plan.sources[nth..].iter().take_while(|source| source.is_none()).count();
            insert_all(list, index, &new[nth..nth + len]);
        }
        (Pair::Guessed(Some(Value::List(old)), Node::List(new, kind)), Some(from))
            if !new[nth].matches(&old[from]) =>
        {
            update(list, index, Pair::Guessed(Some(&old[from]), &new[nth]));
            // A boolean means nothing without its place, and so goes with that.
            let is_boolean = matches!(new[nth], Node::Scalar(Scalar::Bool(_), _));
            if !matches!(kind, ListKind::Tuple) && !is_boolean {
                outlast_removal(list, plan.elements[from]);
            }
        }
        (Pair::Known(_, Part::List(new)), None) => insert_part(list, index, &new[nth].1),
        (Pair::Known(Some(Part::List(old)), Part::List(new)), Some(from)) if old[from].1 != new[nth].1 => {
            update(list, index, Pair::Known(Some(&old[from].1), &new[nth].1));
        }
        _ => {}
    }
}

/// Edits an element that can hold the new content.
pub(crate) fn update(list: &mut ListMut<'_>, index: usize, pair: Pair<'_>) {
    let ty = list.element(index).and_then(|element| element_type(list, element));
    if ty == Some(ContainerType::Text)
        && let Some(mut inner) = list.text(index)
    {
        text::edit(&mut inner, pair);
    } else if ty == Some(ContainerType::Map)
        && let Some(mut inner) = list.map(index)
    {
        map::edit(&mut inner, pair);
    } else if ty == Some(ContainerType::List)
        && let Some(mut inner) = list.list(index)
    {
        edit(&mut inner, pair);
    } else if let Some(new) = pair.new_scalar() {
        list.put(index, new.clone());
    }
}

/// Inserts a part of an excerpt. One that a list cannot hold becomes plain data.
pub(crate) fn insert_part(list: &mut ListMut<'_>, index: usize, new: &Part) {
    let pair = Pair::Known(None, new);
    match new {
        Part::Text(..) => text::edit(&mut list.insert_text(index), pair),
        Part::Map(_) => map::edit(&mut list.insert_map(index), pair),
        Part::List(_) => edit(&mut list.insert_list(index), pair),
        Part::Leaf(..) | Part::Tree(_) => insert_all(list, index, &[Node::of_value(&new.value())]),
    }
}

/// Inserts new elements into an existing list, at an index within it.
pub(crate) fn insert_all(list: &mut ListMut<'_>, index: usize, new: &[Node]) {
    create(list, index, new);
    for (index, _) in (index..).zip(new).filter(|(_, new)| new.as_scalar().is_none()) {
        list.0.delete_element_on_undo(index);
    }
}

fn create(list: &mut ListMut<'_>, mut index: usize, new: &[Node]) {
    let is_plain = |new: &Node| matches!(new, Node::Scalar(_, kind) if *kind != ScalarKind::Text);
    for run in new.chunk_by(|a, b| is_plain(a) && is_plain(b)) {
        match &run[0] {
            Node::Scalar(Scalar::Str(text), ScalarKind::Text) => list.insert_text(index).insert(0, text),
            Node::Scalar(..) => list.insert_all(index, run.iter().filter_map(Node::as_scalar).cloned()),
            Node::List(items, _) => fill(&mut list.insert_list(index), items),
            Node::Map(entries, ..) => create::fill(&mut list.insert_map(index), entries),
        }
        index += run.len();
    }
}

/// Fills an empty list.
pub(super) fn fill(list: &mut ListMut<'_>, items: &[Node]) {
    create(list, 0, items);
}

/// Keeps a concurrent removal of an element's old plain value from taking the new one with it.
///
/// An element that is both overwritten and moved stays, so this moves it to where it is. Any real move wins over that.
fn outlast_removal(list: &mut ListMut<'_>, element: Dot) {
    if element_type(list, element) == Some(ContainerType::Register)
        && let Some(spot) = spot_before(list, element)
    {
        ListMut(list.0.yielding()).move_element(element, spot);
    }
}

/// The spot directly before an element. Further left, it could change places with a neighbour that others assign to.
fn spot_before(list: &ListMut<'_>, element: Dot) -> Option<Spot> {
    let view = list.0.view();
    let order = view.text()?;
    let slot = view.slots_of(element).pop()?;
    let pos = order.position_of(slot)?;
    if !order.hides_before(pos) {
        return Some(Spot::At(pos));
    }
    let left = pos.checked_sub(1).and_then(|pos| order.dot_at(pos));
    Some(Spot::Again { slot: order.preceding(slot)?.next()?, left })
}
