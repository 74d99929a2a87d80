//! The patches between two states of one document, found by comparing their content.
//!
//! The history has patches only from a version to a later one, so this serves all other pairs. A list or tree gets
//! its final order before its content is compared. The path of every patch is therefore one of the new state.

mod order;
mod text;

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::tree::NodeId;

use crate::api::read::tree::TreeView;
use crate::changes::change::{Patch, TreePatch};
use crate::matching::diff::Hunk;
use crate::state::State;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::value::Value;
use crate::value::pointer::point;

/// The patches that turn the content of `old`, with its marks, into that of `new`.
pub(super) fn patches(old: &State, new: &State) -> Vec<Patch> {
    let (old_value, new_value) = (old.value(), new.value());
    let root = |state, value| Place { state, path: Some(Path::default()), value, has_marks: true };
    let mut comparison = Comparison::default();
    comparison.map(&root(old, &old_value), &root(new, &new_value));
    comparison.patches
}

/// A value in one of the two states.
#[derive(Clone)]
struct Place<'a> {
    state: &'a State,
    /// The container that is shown there, if any.
    path: Option<Path>,
    value: &'a Value,
    /// Whether its marks count. They do not for a value that a patch has just inserted as plain data.
    has_marks: bool,
}

impl<'a> Place<'a> {
    fn ty(&self) -> Option<ContainerType> {
        Some(self.path.as_ref()?.parent()?.1.ty)
    }

    /// Whether the value is a container that patches can change piece by piece, and has some content.
    fn has_pieces(&self) -> bool {
        match (self.ty(), self.value) {
            (Some(ContainerType::Text), text) => text.as_str().is_some_and(|text| !text.is_empty()),
            (Some(ContainerType::List | ContainerType::Tree | ContainerType::Log), Value::List(list)) => {
                !list.is_empty()
            }
            (Some(ContainerType::Map), Value::Map(map)) => !map.is_empty(),
            _ => false,
        }
    }

    fn child(&self, name: &Name, value: &'a Value) -> Place<'a> {
        let path = self.path.as_ref().and_then(|path| self.state.shown_path(path, name));
        Place { path, value, ..*self }
    }

    fn without_marks(&self) -> Place<'a> {
        Place { has_marks: false, ..self.clone() }
    }

    fn items(&self) -> &'a [Value] {
        if let Value::List(items) = self.value { items } else { &[] }
    }

    /// The elements of a list, with their ids.
    fn elements(&self) -> (Vec<Dot>, Vec<Place<'a>>) {
        let ids = self.path.iter().flat_map(|path| self.state.elements(path));
        ids.zip(self.items()).map(|(id, value)| (id, self.child(&Name::Item(id), value))).unzip()
    }

    fn tree(&self) -> Option<TreeView<'a>> {
        TreeView::new(self.state, self.path.clone()?)
    }

    /// The content of each node of a tree, in the order of its rows.
    fn rows(&self, tree: &TreeView<'a>) -> Vec<(NodeId, Place<'a>)> {
        let data = |((_, node), row): ((usize, NodeId), &'a Value)| {
            let path = self.path.as_ref().map(|path| path.child(Key::item(node, ContainerType::Map)));
            Some((node, Place { path, value: row.as_map()?.get("data")?, ..*self }))
        };
        tree.walk().zip(self.items()).filter_map(data).collect()
    }
}

#[derive(Default)]
struct Comparison {
    /// The JSON pointer of what is being compared.
    pointer: String,
    patches: Vec<Patch>,
}

impl Comparison {
    /// Compares what is at some segments below the pointer. `old` is `None` if there was nothing.
    fn below(&mut self, segments: &[&str], old: Option<&Place<'_>>, new: &Place<'_>) {
        let length = self.pointer.len();
        segments.iter().for_each(|segment| point(&mut self.pointer, segment));
        match old {
            // A patch that empties a container removes it from its map, so an empty one is put as a whole.
            Some(old) if old.ty() == new.ty() && new.has_pieces() => self.pieces(old, new),
            Some(old) if old.value == new.value && !old.has_pieces() && !new.has_pieces() => {}
            _ => {
                self.patches
                    .push(Patch::Value { path: self.pointer.clone(), value: Some(new.value.clone()) });
                if new.has_pieces() {
                    self.pieces(&new.without_marks(), new);
                }
            }
        }
        self.pointer.truncate(length);
    }

    fn pieces(&mut self, old: &Place<'_>, new: &Place<'_>) {
        match new.ty() {
            Some(ContainerType::Text) => text::compare(&self.pointer, old, new, &mut self.patches),
            Some(ContainerType::List) => self.list(old, new),
            Some(ContainerType::Tree) => self.tree(old, new),
            Some(ContainerType::Log) => self.log(old.items(), new.items()),
            _ => self.map(old, new),
        }
    }

    fn map(&mut self, old: &Place<'_>, new: &Place<'_>) {
        let (Value::Map(before), Value::Map(after)) = (old.value, new.value) else { return };
        for (key, value) in after {
            let name = Name::from(key.as_str());
            let old = before.get(key).map(|value| old.child(&name, value));
            self.below(&[key], old.as_ref(), &new.child(&name, value));
        }
        for key in before.keys().filter(|key| !after.contains_key(*key)) {
            let mut path = self.pointer.clone();
            point(&mut path, key);
            self.patches.push(Patch::Value { path, value: None });
        }
    }

    fn list(&mut self, old: &Place<'_>, new: &Place<'_>) {
        let ((old_ids, before), (new_ids, after)) = (old.elements(), new.elements());
        let (mut next_old, mut next_new) = (0, 0);
        let kept = order::kept(&old_ids, &new_ids);
        for (at_old, at_new) in kept.into_iter().chain([(before.len(), after.len())]) {
            self.splice(next_new, at_old - next_old, &new.items()[next_new..at_new]);
            for (index, inserted) in after.iter().enumerate().take(at_new).skip(next_new) {
                self.below(&[&index.to_string()], Some(&inserted.without_marks()), inserted);
            }
            if let Some(element) = after.get(at_new) {
                self.below(&[&at_new.to_string()], before.get(at_old), element);
            }
            (next_old, next_new) = (at_old + 1, at_new + 1);
        }
    }

    fn log(&mut self, old: &[Value], new: &[Value]) {
        let changed = Hunk::whole(old, new).trimmed(old, new);
        self.splice(changed.old.start, changed.old.len(), &new[changed.new]);
    }

    fn splice(&mut self, index: usize, removed: usize, inserted: &[Value]) {
        if removed > 0 || !inserted.is_empty() {
            let (path, inserted) = (self.pointer.clone(), inserted.to_vec());
            self.patches.push(Patch::List { path, index, removed, inserted });
        }
    }

    fn tree(&mut self, old: &Place<'_>, new: &Place<'_>) {
        let (Some(old_tree), Some(new_tree)) = (old.tree(), new.tree()) else { return };
        let (before, after) = (old.rows(&old_tree), new.rows(&new_tree));
        let before: SortedMap<NodeId, Place<'_>> = before.into_iter().collect();
        let in_tree = |patch: TreePatch| Patch::Tree { path: self.pointer.clone(), patch };
        self.patches.extend(order::reshape(&old_tree, &new_tree).into_iter().map(in_tree));
        for (row, (node, data)) in after.iter().enumerate() {
            let created = data.without_marks();
            self.below(&[&row.to_string(), "data"], Some(before.get(node).unwrap_or(&created)), data);
        }
    }
}
