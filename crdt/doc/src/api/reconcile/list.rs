//! Writes and reconciles the elements of a list.

use crdt_core::Dot;

use super::{map, matching};
use crate::api::edit::ListMut;
use crate::convert::node::{ListKind, Node, ScalarKind};
use crate::state::State;
use crate::state::path::{ContainerType, Name, Path};
use crate::value::{Scalar, Value};

/// Inserts a new element into an existing list.
pub(super) fn insert(list: &mut ListMut<'_>, index: usize, new: &Node) {
    create(list, index, new);
    if new.as_scalar().is_none() {
        list.0.delete_element_on_undo(index);
    }
}

fn create(list: &mut ListMut<'_>, index: usize, new: &Node) {
    match new {
        Node::Scalar(Scalar::Str(text), ScalarKind::Text) => list.insert_text(index).insert(0, text),
        Node::Scalar(scalar, _) => list.insert(index, scalar.clone()),
        Node::List(items, _) => fill(&mut list.insert_list(index), items),
        Node::Map(entries, ..) => map::fill(&mut list.insert_map(index), entries),
    }
}

/// Fills an empty list.
pub(super) fn fill(list: &mut ListMut<'_>, items: &[Node]) {
    for (index, item) in items.iter().enumerate() {
        create(list, index, item);
    }
}

/// The type of the container that an element shows.
pub(super) fn element_type(list: &ListMut<'_>, element: Dot) -> Option<ContainerType> {
    list.0.state().shown(list.0.path(), &Name::Item(element)).map(|key| key.ty)
}

/// Whether an element of the list at `list`, which shows `old`, can be edited to hold `new`. If not, it has to be
/// replaced.
pub(super) fn can_hold(state: &State, list: &Path, element: Dot, old: &Value, new: &Node) -> bool {
    if new.matches(old) {
        return true;
    }
    let Some(key) = state.shown(list, &Name::Item(element)).filter(|_| !new.replaces(old)) else {
        return false;
    };
    match (key.ty, new) {
        (ContainerType::Register, Node::Scalar(_, kind)) => *kind != ScalarKind::Text,
        (ContainerType::Text, Node::Scalar(Scalar::Str(_), _)) | (ContainerType::Map, Node::Map(..)) => true,
        (ContainerType::List, Node::List(..)) => {
            keeps_positions(state, &list.child(key), old.as_list().unwrap_or_default(), new)
        }
        _ => false,
    }
}

/// Whether `new` is no tuple, or all its elements can be edited in place. Two replicas that each replaced an
/// element would make the tuple longer, so the whole tuple is replaced instead.
pub(super) fn keeps_positions(state: &State, list: &Path, old: &[Value], new: &Node) -> bool {
    let Node::List(new, ListKind::Tuple) = new else { return true };
    let mut elements = state.elements(list).into_iter().zip(old).zip(new);
    elements.all(|((element, old), new)| can_hold(state, list, element, old, new))
}

/// Edits an element that [can hold](can_hold) `new`.
pub(super) fn update(list: &mut ListMut<'_>, index: usize, old: &Value, new: &Node) {
    let is_text =
        list.element(index).and_then(|element| element_type(list, element)) == Some(ContainerType::Text);
    match (old, new) {
        (_, Node::Scalar(Scalar::Str(new), _)) if is_text => {
            if let Some(mut text) = list.text(index) {
                text.set(new);
            }
        }
        (_, Node::Scalar(new, _)) => _ = list.put(index, new.clone()),
        (Value::List(old), Node::List(new, kind)) => {
            if let Some(mut inner) = list.list(index) {
                Plan::new(&inner, old, new, kind).apply(&mut inner);
            }
        }
        (Value::Map(old), Node::Map(new, absent, _)) => {
            if let Some(mut inner) = list.map(index) {
                map::reconcile(&mut inner, old, new, absent);
            }
        }
        _ => {}
    }
}

/// The edits that turn the elements of a list into new ones.
pub(super) struct Plan<'a> {
    old: &'a [Value],
    new: &'a [Node],
    /// The ids of the old elements.
    elements: Vec<Dot>,
    sources: matching::Sources,
}

impl<'a> Plan<'a> {
    pub(super) fn new(list: &ListMut<'_>, old: &'a [Value], new: &'a [Node], kind: &ListKind) -> Self {
        let elements = list.0.state().elements(list.0.path());
        let mut sources = matching::sources(old, new, kind);
        for (source, new) in sources.iter_mut().zip(new) {
            source
                .take_if(|from| !can_hold(list.0.state(), list.0.path(), elements[*from], &old[*from], new));
        }
        Plan { old, new, elements, sources }
    }

    pub(super) fn deletes_elements(&self) -> bool {
        self.sources.iter().flatten().count() < self.old.len()
    }

    pub(super) fn apply(self, list: &mut ListMut<'_>) {
        arrange(list, &self.elements, &self.sources, &mut |list, index, nth| match self.sources[nth] {
            None => insert(list, index, &self.new[nth]),
            Some(from) if self.new[nth].matches(&self.old[from]) => {}
            Some(from) => update(list, index, &self.old[from], &self.new[nth]),
        });
    }
}

/// Deletes and moves `elements`, the ids of all elements, as `sources` says.
///
/// It calls `write` for each new element, with its present index in the list and its index in `sources`. That
/// call must insert the element if it has no source.
pub(super) fn arrange(
    list: &mut ListMut<'_>,
    elements: &[Dot],
    sources: &[Option<usize>],
    write: &mut dyn FnMut(&mut ListMut<'_>, usize, usize),
) {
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
    for (nth, (source, stays)) in sources.iter().zip(matching::staying(sources)).enumerate() {
        let mut index = next;
        if let Some(from) = source {
            let Some((at, _)) = list.0.state().place_of(list.0.path(), elements[*from]) else { continue };
            if stays {
                index = at;
            } else {
                index -= usize::from(at < next);
                list.move_to(at, index);
            }
        }
        write(list, index, nth);
        next = index + 1;
    }
}
