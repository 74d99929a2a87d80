//! Writes and reconciles the elements of a list.

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedSet;

use super::map;
use crate::api::edit::{ListMut, Spot};
use crate::matching::elements;
use crate::matching::identity::Identity;
use crate::matching::likeness::is_similar;
use crate::state::State;
use crate::state::path::{ContainerType, Name, Path};
use crate::value::convert::node::{ListKind, Node, ScalarKind};
use crate::value::{Scalar, Value};

/// Inserts a new element into an existing list.
pub(super) fn insert(list: &mut ListMut<'_>, index: usize, new: &Node) {
    insert_all(list, index, std::slice::from_ref(new));
}

/// Inserts new elements into an existing list, at an index within it.
fn insert_all(list: &mut ListMut<'_>, index: usize, new: &[Node]) {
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
            Node::Map(entries, ..) => map::fill(&mut list.insert_map(index), entries),
        }
        index += run.len();
    }
}

/// Fills an empty list.
pub(super) fn fill(list: &mut ListMut<'_>, items: &[Node]) {
    create(list, 0, items);
}

/// The type of the container that an element shows.
pub(super) fn element_type(list: &ListMut<'_>, element: Dot) -> Option<ContainerType> {
    list.0.state().shown(&list.0.path(), &Name::Item(element)).map(|key| key.ty)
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
            keeps_positions(state, &state.stored_path(list, key), old.as_list().unwrap_or_default(), new)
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
    sources: elements::Sources,
    is_tuple: bool,
    /// For a set, whose elements never move, the old elements that are deleted.
    dropped_members: Option<Vec<usize>>,
}

impl<'a> Plan<'a> {
    pub(super) fn new(list: &ListMut<'_>, old: &'a [Value], new: &'a [Node], kind: &ListKind) -> Self {
        let (state, path) = (list.0.state(), list.0.path());
        let elements = state.elements(&path);
        let is_tuple = matches!(kind, ListKind::Tuple);
        let mut sources = elements::sources(old, new, kind);
        for (source, new) in sources.iter_mut().zip(new) {
            source.take_if(|from| {
                let Some((&element, old)) = elements.get(*from).zip(old.get(*from)) else { return true };
                // Concurrent typing makes no sense in an unrelated text.
                let is_other_text = match (old.as_str(), new) {
                    (Some(old), Node::Scalar(Scalar::Str(new), _)) if !is_tuple && old != new => {
                        element_type(list, element) == Some(ContainerType::Text) && !is_similar(old, new)
                    }
                    _ => false,
                };
                is_other_text || !can_hold(state, &path, element, old, new)
            });
        }
        let dropped_members =
            matches!(kind, ListKind::Unordered(_)).then(|| dropped_members(old, new, &sources));
        Plan { old, new, elements, sources, is_tuple, dropped_members }
    }

    pub(super) fn deletes_elements(&self) -> bool {
        match &self.dropped_members {
            Some(dropped) => !dropped.is_empty(),
            None => self.sources.iter().flatten().count() < self.old.len(),
        }
    }

    pub(super) fn apply(self, list: &mut ListMut<'_>) {
        let mut write = |list: &mut ListMut<'_>, index: usize, nth: usize| match self.sources[nth] {
            // Adjacent new elements are inserted together with the first of them.
            None if nth > 0 && self.sources[nth - 1].is_none() => {}
            None => {
                let len = self.sources[nth..].iter().take_while(|source| source.is_none()).count();
                insert_all(list, index, &self.new[nth..nth + len]);
            }
            Some(from) if self.new[nth].matches(&self.old[from]) => {}
            Some(from) => {
                update(list, index, &self.old[from], &self.new[nth]);
                // A boolean means nothing without its place, and so goes with that.
                let is_boolean = matches!(self.new[nth], Node::Scalar(Scalar::Bool(_), _));
                if !self.is_tuple && !is_boolean {
                    outlast_removal(list, self.elements[from]);
                }
            }
        };
        let Some(dropped) = &self.dropped_members else {
            return arrange(list, &self.elements, &self.sources, &mut write);
        };
        for (nth, source) in self.sources.iter().enumerate() {
            source.iter().for_each(|from| write(list, *from, nth));
        }
        dropped.iter().rev().for_each(|index| _ = list.delete(*index));
        for nth in (0..self.new.len()).filter(|nth| self.sources[*nth].is_none()) {
            write(list, nth, nth);
        }
    }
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

/// The old elements that a set no longer has. Copies of a member, which concurrent insertions leave, stay as long
/// as that member is unchanged.
fn dropped_members(old: &[Value], new: &[Node], sources: &[Option<usize>]) -> Vec<usize> {
    let identity = Identity::new(new);
    let members: SortedSet<u64> = new.iter().map(|member| identity.hash(&member.to_value())).collect();
    let kept: SortedSet<usize> = sources.iter().flatten().copied().collect();
    let unchanged = kept.iter().map(|from| identity.hash(&old[*from])).filter(|hash| members.contains(hash));
    let unchanged: SortedSet<u64> = unchanged.collect();
    let is_dropped =
        |index: &usize| !kept.contains(index) && !unchanged.contains(&identity.hash(&old[*index]));
    (0..old.len()).filter(is_dropped).collect()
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
        write(list, index, nth);
        next = index + 1;
    }
}
