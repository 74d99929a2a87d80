//! [`Containers`]: the ancestors that lines name, each once and with its [`ChangedFields`].

use std::borrow::Cow;
use std::ops::Index;
use std::sync::Arc;

use crdt_core::internal::sorted::SortedMap;
use serde_json::Value as Json;
use smallvec::SmallVec;

use super::description::{Parent, parse_parents};
use super::format::{ID, MAX_PARENTS, PARENTS, split_field_key, split_time};
use super::node::{Node, is_long};
use super::pieces::Piece;
use super::slots::break_cycles;
use super::view::View;
use crate::value::Scalar;

/// The latest value of each changed field, with its time, by the id of its container and its name. The mark for a field
/// counts wherever it is, also on a line that has left the container.
#[derive(Clone, Default, Debug)]
pub(super) struct ChangedFields(SortedMap<String, SortedMap<String, String>>);

impl ChangedFields {
    pub(super) fn of(pieces: &[Piece]) -> ChangedFields {
        let mut all = ChangedFields::default();
        for piece in pieces.iter().filter(|piece| piece.head.holds_fields) {
            for (id, field, value) in piece.head.fields().filter(|(id, ..)| !id.is_empty()) {
                if all.get(id, field).is_none_or(|latest| split_time(value).0 > split_time(latest).0) {
                    all.0.entry(id.to_owned()).or_default().insert(field.to_owned(), value.to_owned());
                }
            }
        }
        all
    }

    pub(super) fn get(&self, id: &str, field: &str) -> Option<&str> {
        self.0.get(id)?.get(field).map(String::as_str)
    }

    /// The ids of the containers whose fields differ between the two.
    pub(super) fn differences<'a>(&'a self, other: &'a ChangedFields) -> impl Iterator<Item = &'a String> {
        self.0.keys().chain(other.0.keys()).filter(|id| self.0.get(*id) != other.0.get(*id))
    }
}

fn json_in(value: &str) -> Option<Json> {
    serde_json::from_str(split_time(value).1).ok()
}

/// The numbers of a container's ancestors, outermost first, and its own.
pub(super) type Path = SmallVec<usize, 4>;

#[derive(Clone)]
pub(super) struct Container {
    pub(super) node: Arc<Node>,
    /// The parent that it names.
    pub(super) parent: Option<usize>,
    /// Whether a user has given it another parent than its first.
    pub(super) is_reparented: bool,
    /// Whether it is a later part of a list, which no line names.
    pub(super) is_part: bool,
    /// The first line in it.
    pub(super) line: usize,
}

pub(super) struct Containers<'a> {
    all: Vec<Container>,
    by_id: SortedMap<String, usize>,
    fields: &'a ChangedFields,
    view: View<'a>,
    /// The latest values of the fields that are only on deleted characters, by their keys. They are seldom needed.
    deleted_fields: Option<SortedMap<&'a str, &'a str>>,
}

impl Index<usize> for Containers<'_> {
    type Output = Container;

    fn index(&self, index: usize) -> &Container {
        &self.all[index]
    }
}

impl<'a> Containers<'a> {
    pub(super) fn new(fields: &'a ChangedFields, view: View<'a>) -> Self {
        Containers { all: Vec::new(), by_id: SortedMap::new(), fields, view, deleted_fields: None }
    }

    pub(super) fn all(&self) -> &[Container] {
        &self.all
    }

    /// Adds the ancestors of a line that are new, and returns the innermost. All copies of a container agree in its
    /// unchanged fields.
    pub(super) fn add(&mut self, line: usize, parents: &[Parent]) -> Option<usize> {
        let mut parents = Cow::Borrowed(parents);
        let mut depth = parents.len();
        let (mut innermost, mut child) = (None, None::<usize>);
        while depth > 0 {
            depth -= 1;
            let node = Arc::clone(&parents[depth].node);
            let known = self.by_id.get(node.id()).copied();
            let index = known.unwrap_or(self.all.len());
            match child.replace(index) {
                Some(child) => self.all[child].parent = Some(index),
                None => innermost = Some(index),
            }
            if known.is_some() {
                break;
            }
            let other_parents = self.fields.get(node.id(), PARENTS);
            if let Some(value) = other_parents {
                parents = parse_parents(json_in(value)).into();
                depth = parents.len();
            }
            self.by_id.insert(node.id().to_owned(), index);
            let node = self.with_changed_fields(&node);
            let is_reparented = other_parents.is_some();
            self.all.push(Container { node, parent: None, is_reparented, is_part: false, line });
        }
        innermost
    }

    fn with_changed_fields(&mut self, described: &Arc<Node>) -> Arc<Node> {
        let mut node = Arc::clone(described);
        for (name, value) in described.attrs() {
            if let Some(long) = value.as_str().and_then(|key| self.referred_by(key, name)) {
                Arc::make_mut(&mut node).set_attr(name, Some(long));
                Arc::make_mut(&mut node).hold(name);
            }
        }
        let changed = self.fields.0.get(described.id()).into_iter().flatten();
        for (field, value) in changed.filter(|(field, _)| *field != ID && *field != PARENTS) {
            let (node, json) = (Arc::make_mut(&mut node), json_in(value));
            if let Some(name) = field.strip_prefix("attrs.").filter(|_| json.as_ref().is_some_and(is_long)) {
                node.hold(name);
            }
            node.set(field, json);
        }
        node
    }

    /// The long value for which an attribute has only the key of its mark.
    fn referred_by(&mut self, key: &str, name: &str) -> Option<Json> {
        let (id, field) =
            split_field_key(key).filter(|(_, field)| field.strip_prefix("attrs.") == Some(name))?;
        if let Some(value) = self.fields.get(id, field) {
            return json_in(value);
        }
        // Another user has deleted the line with the mark, without knowing the lines that are left.
        json_in(self.deleted_fields.get_or_insert_with(|| latest_fields(self.view)).get(key)?)
    }

    /// Adds a later part of a list, which starts with the line that has this id.
    pub(super) fn add_part(&mut self, list: usize, line_id: &str) -> usize {
        let list = &self.all[list];
        let node = Arc::new(list.node.with(ID, format!("{line_id}~{}", list.node.id())));
        self.all.push(Container { node, is_part: true, ..list.clone() });
        self.all.len() - 1
    }

    /// Returns a function that gives the path of a container. Of containers that concurrent moves have put inside each
    /// other, one is at the top level.
    pub(super) fn paths(&self) -> impl Fn(Option<usize>) -> Path + use<> {
        let mut parents: Vec<_> = self.all.iter().map(|container| container.parent).collect();
        break_cycles(&mut parents);
        move |innermost| {
            let mut path: Path =
                std::iter::successors(innermost, |inner| parents[*inner]).take(MAX_PARENTS).collect();
            path.reverse();
            path
        }
    }
}

fn latest_fields(view: View<'_>) -> SortedMap<&str, &str> {
    let mut fields: SortedMap<&str, &str> = SortedMap::new();
    for mark in view.all_marks().filter(|mark| split_field_key(&mark.key).is_some()) {
        let Scalar::Str(value) = &mark.value else { continue };
        let latest = fields.entry(&mark.key).or_insert(value);
        if split_time(value) > split_time(latest) {
            *latest = value;
        }
    }
    fields
}
