//! [`ListPlan`]: which old element each new element of a list continues.

use crdt_core::Dot;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::Pair;
use super::by_value::ByValue;
use crate::api::edit::ListMut;
use crate::matching::elements::{self, Sources};
use crate::matching::identity::Identity;
use crate::matching::likeness::is_similar;
use crate::reconcile::part::Part;
use crate::state::State;
use crate::state::path::{ContainerType, Name, Path};
use crate::value::convert::node::{ListKind, Node, ScalarKind};
use crate::value::{Scalar, Value};

pub(crate) struct ListPlan {
    /// The ids of the old elements.
    pub(crate) elements: Vec<Dot>,
    pub(crate) sources: Sources,
    /// For a set, whose elements never move, the old elements that are deleted.
    pub(crate) dropped_members: Option<Vec<usize>>,
    old_len: usize,
}

impl ListPlan {
    /// `None` unless a list is wanted. Opening a list can write events about moves, so only a guess calls `open`.
    pub(crate) fn new<'a>(open: impl FnOnce() -> ListMut<'a>, pair: Pair<'_>) -> Option<Self> {
        match pair {
            Pair::Guessed(old, Node::List(new, kind)) => {
                Some(Self::guessed(&open(), old.and_then(Value::as_list).unwrap_or_default(), new, kind))
            }
            Pair::Known(Some(Part::List(old)), Part::List(new)) => Some(Self::known(old, new)),
            Pair::Known(_, Part::List(new)) => Some(Self::known(&[], new)),
            _ => None,
        }
    }

    fn guessed(list: &ListMut<'_>, old: &[Value], new: &[Node], kind: &ListKind) -> Self {
        let state = list.0.state();
        let path = list.0.path();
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
        ListPlan { elements, sources, dropped_members, old_len: old.len() }
    }

    /// Matches elements by their ids, and the rest if they are equal.
    fn known(old: &[(Dot, Part)], new: &[(Dot, Part)]) -> Self {
        let elements: Vec<Dot> = old.iter().map(|(id, _)| *id).collect();
        let mut unmatched: SortedMap<Dot, usize> = elements.iter().copied().zip(0..).collect();
        let mut sources: Sources = new.iter().map(|(id, _)| unmatched.remove(id)).collect();
        let rest: SortedSet<_> = unmatched.into_values().collect();
        let mut equal = ByValue::new(rest.into_iter().map(|index| (old[index].1.value(), index)));
        for (source, (_, new)) in sources.iter_mut().zip(new) {
            *source = source.or_else(|| equal.take(new)).filter(|from| new.continues(&old[*from].1));
        }
        ListPlan { elements, sources, dropped_members: None, old_len: old.len() }
    }

    pub(crate) fn deletes_elements(&self) -> bool {
        match &self.dropped_members {
            Some(dropped) => !dropped.is_empty(),
            None => self.sources.iter().flatten().count() < self.old_len,
        }
    }
}

/// The type of the container that an element shows.
pub(crate) fn element_type(list: &ListMut<'_>, element: Dot) -> Option<ContainerType> {
    list.0.state().shown(&list.0.path(), &Name::Item(element)).map(|key| key.ty)
}

/// Whether an element of the list at `list`, which shows `old`, can be edited to hold `new`. If not, it has to be
/// replaced.
pub(crate) fn can_hold(state: &State, list: &Path, element: Dot, old: &Value, new: &Node) -> bool {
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
pub(crate) fn keeps_positions(state: &State, list: &Path, old: &[Value], new: &Node) -> bool {
    let Node::List(new, ListKind::Tuple) = new else { return true };
    let mut elements = state.elements(list).into_iter().zip(old).zip(new);
    elements.all(|((element, old), new)| can_hold(state, list, element, old, new))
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
