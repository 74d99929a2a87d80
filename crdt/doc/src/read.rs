//! Reads a document as plain data, and translates between JSON pointers and internal paths.
//!
//! | file | reads |
//! |---|---|
//! | `names.rs` | the current names of keys that were deleted and created again |
//! | `refs.rs` | a path step by step, with typed results |
//! | `elements.rs` | the ids of list elements |
//! | `tree.rs` | a movable tree |
//! | `spans.rs` | rich text, as runs with equal attributes |
//! | `rich.rs` | the whole document, with the formatting of its texts |
//! | `cursor.rs` | positions in texts and lists that survive edits |
//! | `display.rs` | the whole document, formatted for people |

pub(super) mod cursor;
pub(super) mod display;
mod elements;
mod names;
pub(super) mod refs;
pub(super) mod rich;
pub(super) mod spans;
pub(super) mod tree;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crdt_core::Dot;
use crdt_core::log::Log;
use crdt_core::util::sort::LeanSort;
use smallvec::SmallVec;

use crate::text::Text;

use super::conflicts::{contested_dots, sort_by_path};
use super::events::Conflict;
use super::path::{ContainerType, Key, Name, Path, point, segments};
use super::state::container::{Children, Container};
use super::state::generation::deleted_among;
use super::state::list::List;
use super::state::marks::{self, Index, MarkChanges, Marks, Placed};
use super::{Doc, Scalar, Value};

/// The container at a path.
pub(super) fn container<'a>(root: &'a Children, path: &[Key]) -> Option<&'a Container> {
    let (first, rest) = path.split_first()?;
    rest.iter().try_fold(root.get(first)?, |container, key| container.children()?.get(key))
}

/// The list at a path.
pub(super) fn list<'a>(root: &'a Children, path: &Path) -> Option<&'a List> {
    container(root, path.keys())?.list()
}

/// The list at a path, for changes that add and remove no dots.
pub(super) fn list_mut<'a>(root: &'a mut Children, path: &Path) -> Option<&'a mut List> {
    let (first, rest) = path.keys().split_first()?;
    match rest
        .iter()
        .try_fold(root.get_mut(first)?, |container, key| container.children_mut()?.get_mut(key))?
    {
        Container::List(list) => Some(list),
        _ => None,
    }
}

/// The marks of the text at a path.
pub(super) fn marks_at<'a>(root: &'a Children, text: &Path) -> Option<&'a Marks> {
    container(root, text.beside(ContainerType::Marks).keys())?.marks()
}

impl Doc {
    /// Returns the whole document as plain data. Texts become strings, and trees become lists of rows (see
    /// [`TreeView`](super::TreeView)). Containers without visible content are left out, unless they are list
    /// elements or were made by [`create_map`](super::MapMut::create_map),
    /// [`create_list`](super::MapMut::create_list) or [`create_text`](super::MapMut::create_text).
    ///
    /// If containers of several types share a name, only the first in this order is shown: text, list, map,
    /// set, counter, flag, multi-value register, register, tree, max register, min register,
    /// [`dw_flag`](super::MapMut::dw_flag), [`rw_set`](super::MapMut::rw_set), log. An empty text
    /// counts as a register, and an empty list or map comes last.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "hi");
    ///     tx.map("form").put("name", "Ada");
    /// });
    /// assert_eq!(doc.value().to_string(), r#"{"form":{"name":"Ada"},"note":"hi"}"#);
    /// ```
    pub fn value(&self) -> Value {
        Value::Map(self.entries(&Path::default(), Some(&self.root)))
    }

    /// Returns the value at a JSON pointer (RFC 6901) such as `/form/name`. A string without a leading slash
    /// is a key of the root map, and the empty string selects the whole document.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put("title", "Shopping"));
    /// assert_eq!(doc.get("title"), Some("Shopping".into())); // or "/title"
    /// doc.transact(0, |tx| tx.list("todo").push_map().put("what/when", "milk"));
    /// assert_eq!(doc.get("/todo/0/what~1when"), Some("milk".into())); // `~1` is a slash in a key
    /// assert_eq!(doc.get("/todo/1"), None);
    /// ```
    pub fn get(&self, pointer: &str) -> Option<Value> {
        match self.resolve(pointer)? {
            Found::Whole => Some(self.value()),
            Found::At(path) => self.value_of(&path).or_else(|| match path.parent()? {
                (list, Key { name: Name::Item(element), .. }) => {
                    Some(self.element_value(&Path::from(list), *element))
                }
                _ => self.value_of(&self.placeholder_of(&path)?),
            }),
            Found::Below(value) => Some(value),
        }
    }

    /// Returns the text at a JSON pointer or root key; `None` if no text was ever written there.
    pub fn text(&self, pointer: &str) -> Option<&Text> {
        self.texts.get(&self.text_path(pointer)?).filter(|text| text.is_written())
    }

    /// Returns the log at a JSON pointer or root key; `None` if there is none, or if a container of another
    /// type hides it.
    pub fn log(&self, pointer: &str) -> Option<&Log<Scalar>> {
        let Found::At(path) = self.resolve(pointer)? else { return None };
        self.container(path.keys())?.log()
    }

    /// The path of a tree at a JSON pointer.
    pub(super) fn tree_path(&self, pointer: &str) -> Option<Path> {
        match self.resolve(pointer)? {
            Found::At(path) if path.is_tree() => Some(path),
            _ => None,
        }
    }

    /// The path of a text, which may be empty, at a JSON pointer or at a root by its name alone.
    pub(super) fn text_path(&self, pointer: &str) -> Option<Path> {
        if !pointer.starts_with('/') {
            return Some(self.child_path(&Path::default(), Key::new(pointer, ContainerType::Text)));
        }
        let (above, name) = pointer.rsplit_once('/')?;
        let above = match self.resolve(above)? {
            Found::Whole => Path::default(),
            Found::At(path) => path,
            Found::Below(_) => return None,
        };
        let name = self.name_below(&above, &segments(&format!("/{name}"))?.next()?)?;
        Some(above.child(Key { name, ty: ContainerType::Text }))
    }

    /// The marks of the text at a path, in the order of the text.
    pub(super) fn marks_of(&self, path: &Path) -> Option<&Index> {
        let text = self.texts.get(path)?;
        Some(self.marks.get(path)?.get_or_init(|| Index::new(marks_at(&self.root, path), text)))
    }

    /// Lists the conflicts between concurrent edits that no later edit has resolved. [`Conflict`] describes
    /// which are reported.
    ///
    /// This scans all containers and the removal log, and searches the event graph once for each removed tree
    /// node.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(1_000, |tx| tx.put("title", "Launch"));
    /// bob.transact(2_000, |tx| tx.put("title", "Ship it"));
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// let conflicts = alice.conflicts();
    /// assert_eq!((conflicts[0].path.as_str(), &conflicts[0].winner.value), ("/title", &"Ship it".into()));
    /// assert_eq!(conflicts[0].losers[0].value, "Launch".into());
    /// alice.transact(3_000, |tx| tx.put("title", "Ship the launch")); // settles it
    /// assert!(alice.conflicts().is_empty());
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn conflicts(&self) -> Vec<Conflict> {
        let mut found = Vec::new();
        self.root.walk(&Path::default(), &mut |parent, _, key, container| {
            let path = parent.child(key.clone());
            found.extend(self.move_conflicts(&path, container, None));
            found.extend(self.removed_node_conflicts(&path, container));
            found.extend(self.leaf_conflicts(&path, container, None));
            true
        });
        for path in self.marks.keys() {
            let len = self.texts.get(path).map_or(0, Text::len);
            found.extend(self.mark_conflicts(path, 0..len).into_iter().map(|(conflict, _)| conflict));
        }
        found.extend(self.removal_conflicts(&contested_dots(&self.removals)).0);
        found.extend(self.removed_element_conflicts());
        found.extend(self.deleted_key_conflicts());
        sort_by_path(&mut found);
        found
    }

    /// The conflicts of marks in a range of the text at a path, each with the events that made the marks.
    fn mark_conflicts(&self, path: &Path, range: Range<usize>) -> Vec<(Conflict, BTreeSet<Dot>)> {
        let found = self.texts.get(path).zip(self.marks_of(path)).zip(self.pointer(path));
        found.map_or_else(Vec::new, |(text, pointer)| marks::conflicts(&pointer, text, &self.graph, range))
    }

    /// The conflicts that new marks of the text at a path have with others.
    pub(super) fn new_mark_conflicts(&self, path: &Path, changes: &MarkChanges) -> Vec<Conflict> {
        let Some(text) = self.texts.get(path) else { return Vec::new() };
        let placed: Vec<Placed<'_>> =
            changes.added.iter().filter_map(|made| Placed::new(made, text)).collect();
        let from = placed.iter().map(|placed| placed.start.pos).min().unwrap_or_default();
        let to = placed.iter().map(|placed| placed.end.pos).max().unwrap_or_default();
        let is_new = |dots: &BTreeSet<Dot>| placed.iter().any(|placed| dots.contains(&placed.dot));
        let found = self.mark_conflicts(path, from..to).into_iter();
        found.filter(|(_, dots)| is_new(dots)).map(|(conflict, _)| conflict).collect()
    }

    /// The children of the container at a path, or of the root for the empty path.
    pub(super) fn children(&self, path: &Path) -> Option<&Children> {
        if path.depth() == 0 { Some(&self.root) } else { self.container(path.keys())?.children() }
    }

    pub(super) fn container(&self, path: &[Key]) -> Option<&Container> {
        container(&self.root, path)
    }

    /// Like [`container`](Self::container), but does not cache the container if it is packed.
    fn peek(&self, path: &Path) -> Option<Cow<'_, Container>> {
        let (above, key) = path.parent()?;
        let children = if above.is_empty() { &self.root } else { self.container(above)?.children()? };
        children.peek(key)
    }

    /// Like [`Key::all_named`] for a child of `parent`, but leaves out types that cannot have content.
    pub(super) fn keys_named<'a>(
        &self,
        parent: &Path,
        name: &'a Name,
    ) -> impl Iterator<Item = Key> + use<'a> {
        let stored: SmallVec<[ContainerType; 4]> =
            self.children(parent).into_iter().flat_map(|children| children.types_of(name)).collect();
        let first = parent.child(Key::new(name.clone(), ContainerType::FIRST));
        let text =
            self.texts.paths_from(&first).next().and_then(|text| text.keys().strip_prefix(parent.keys()));
        let has_texts = text.and_then(<[Key]>::first).is_some_and(|key| key.name == *name);
        let may_exist = move |ty: &ContainerType| {
            stored.contains(ty) || has_texts && (*ty == ContainerType::Text || ty.nests())
        };
        name.types().iter().copied().filter(may_exist).map(move |ty| Key::new(name.clone(), ty))
    }

    pub(super) fn list(&self, path: &Path) -> Option<&List> {
        list(&self.root, path)
    }

    /// The elements of the list at a path, in order.
    pub(super) fn elements(&self, path: &Path) -> Vec<Dot> {
        match (self.list(path), self.texts.get(path)) {
            (Some(list), Some(order)) => list.elements(order).collect(),
            (None, Some(order)) => order.dots().collect(),
            (_, None) => Vec::new(),
        }
    }

    /// The path of the list at a JSON pointer, and its length.
    pub(super) fn list_path(&self, pointer: &str) -> Option<(Path, usize)> {
        let Found::At(path) = self.resolve(pointer)? else { return None };
        self.texts.get(&path).filter(|_| path.is_list())?;
        let len = self.list_len(&path);
        Some((path, len))
    }

    /// How many elements the list at a path has.
    pub(super) fn list_len(&self, path: &Path) -> usize {
        let Some(order) = self.texts.get(path) else { return 0 };
        self.list(path).map_or(order.len(), |list| list.len(order))
    }

    /// How many elements of a list precede an element, and whether it is there itself.
    pub(super) fn place_of(&self, path: &Path, element: Dot) -> Option<(usize, bool)> {
        let order = self.texts.get(path)?;
        match self.list(path) {
            Some(list) => list.place(order, element),
            None => order.place_of(element),
        }
    }

    /// The element at an index of the list at a path.
    pub(super) fn element(&self, path: &Path, index: usize) -> Option<Dot> {
        let order = self.texts.get(path)?;
        match self.list(path) {
            Some(list) => list.element(order.dot_at(list.position(order, index))?),
            None => order.dot_at(index),
        }
    }

    fn index(&self, path: &Path, element: Dot) -> Option<usize> {
        self.place_of(path, element).filter(|(_, here)| *here).map(|(index, _)| index)
    }

    /// The nearest occupied placeholder to the left of another one in the order of a list.
    pub(super) fn left_of(&self, list: &Path, slot: Dot) -> Option<Dot> {
        let (order, list) = (self.texts.get(list)?, self.list(list));
        let left = (0..order.place_of(slot)?.0).rev().filter_map(|pos| order.dot_at(pos));
        let mut taken = left.filter(|left| list.is_none_or(|list| list.element(*left).is_some()));
        taken.next()
    }

    /// The paths of the texts and lists at a path and below it.
    pub(super) fn texts_below<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a Path> {
        let from = self.texts.paths_from(path);
        from.take_while(|text| text.keys().starts_with(path.keys()))
    }

    /// The keys of the children at a path, including texts and lists that have only placeholders. Deleted
    /// generations of keys are left out.
    pub(super) fn keys_below(&self, path: &Path, children: Option<&Children>) -> Vec<Key> {
        let mut keys: Vec<Key> = children.into_iter().flat_map(Children::keys).collect();
        let depth = path.depth();
        for key in self.texts_below(path).filter_map(|text| text.keys().get(depth)) {
            if keys.last() != Some(key) {
                keys.push(key.clone());
            }
        }
        keys.lean_sort_unstable();
        keys.dedup();
        let mut is_deleted = deleted_among(children);
        keys.retain(|key| !is_deleted(key));
        keys
    }

    /// Like [`keys_below`](Self::keys_below), but lazily, in no particular order, and with deleted generations.
    pub(super) fn child_keys<'a>(
        &'a self,
        path: &'a Path,
        children: Option<&'a Children>,
    ) -> impl Iterator<Item = &'a Key> {
        let containers = children.into_iter().flat_map(|children| children.iter().map(|(key, _)| key));
        let texts = self.texts_below(path).filter_map(|text| text.keys().get(path.depth()));
        // The texts below one child are adjacent.
        let mut last = None;
        containers.chain(texts.filter(move |key| {
            last.replace(*key) != Some(*key) && children.is_none_or(|children| !children.contains(key))
        }))
    }

    /// Calls `f` with each child at a path in order of their keys, including those that hold only texts.
    fn for_each_child(
        &self,
        path: &Path,
        children: Option<&Children>,
        f: &mut dyn FnMut(Key, Option<&Container>),
    ) {
        let mut last = None;
        let texts = self.texts_below(path).filter_map(|text| text.keys().get(path.depth()));
        let mut texts = texts.filter(|key| last.replace(*key) != Some(*key)).peekable();
        for (key, container) in children.into_iter().flat_map(Children::scan) {
            while let Some(text) = texts.next_if(|text| **text <= key) {
                if *text != key {
                    f(text.clone(), None);
                }
            }
            f(key, Some(&container));
        }
        for text in texts {
            f(text.clone(), None);
        }
    }

    /// The visible entries of a map.
    fn entries(&self, path: &Path, children: Option<&Children>) -> BTreeMap<String, Value> {
        let (mut entries, mut is_deleted) = (BTreeMap::new(), deleted_among(children));
        self.for_each_child(path, children, &mut |key, container| {
            if let Some(name) = key.name.as_str()
                && !is_deleted(&key)
                && !entries.contains_key(name)
                && let Some(value) = self.visible_child(path, &key, container)
            {
                entries.insert(name.to_string(), value);
            }
        });
        entries
    }

    /// The values of the elements of the list at a path, in order.
    fn element_values(&self, path: &Path, list: Option<&List>) -> Vec<Value> {
        let Some(order) = self.texts.get(path).filter(|order| !order.is_empty()) else { return Vec::new() };
        // One pass over the contents is faster than a search for each element.
        let mut shown: Vec<(Dot, Option<Value>)> = Vec::with_capacity(order.len());
        self.for_each_child(path, list.map(List::items), &mut |key, container| {
            if let Some(element) = key.item_name()
                && shown.last().is_none_or(|(last, _)| *last != element)
                && let Some(value) = self.visible_child(path, &key, container)
            {
                shown.push((element, Some(value)));
            }
        });
        let (mut values, mut next) = (Vec::with_capacity(order.len()), 0);
        for element in order.dots().filter_map(|at| list.map_or(Some(at), |list| list.element(at))) {
            // Elements that were appended are in the order of their ids.
            if shown.get(next).is_none_or(|(at, _)| *at != element) {
                next = shown.partition_point(|(at, _)| *at < element);
            }
            let value =
                shown.get_mut(next).filter(|(at, _)| *at == element).and_then(|(_, value)| value.take());
            values.push(value.unwrap_or_else(|| self.empty_value(path, element)));
            next += 1;
        }
        values
    }

    /// Like [`visible`](Self::visible), but builds the path of the child only if that is needed.
    fn visible_child(&self, parent: &Path, key: &Key, container: Option<&Container>) -> Option<Value> {
        if key.is_text() || key.ty.nests() {
            self.visible(&parent.child(key.clone()), container)
        } else {
            container?.leaf()
        }
    }

    /// The value of the container at a path; `None` if it has no visible content.
    fn visible(&self, path: &Path, container: Option<&Container>) -> Option<Value> {
        let (_, key) = path.parent()?;
        match key.ty {
            ContainerType::Text => {
                self.texts.get(path).filter(|text| !text.is_empty()).map(|text| text.to_string().into())
            }
            ContainerType::List => {
                let values = self.element_values(path, container.and_then(Container::list));
                (!values.is_empty()).then_some(Value::List(values))
            }
            ContainerType::Map => {
                let entries = self.entries(path, container.and_then(Container::children));
                (!entries.is_empty()).then_some(Value::Map(entries))
            }
            ContainerType::Tree => self.rows(path, container?),
            _ => container?.leaf(),
        }
    }

    pub(super) fn is_visible(&self, path: &Path) -> bool {
        let Some((_, key)) = path.parent() else { return true };
        let container = || self.container(path.keys());
        match key.ty {
            ContainerType::Text => self.texts.get(path).is_some_and(|text| !text.is_empty()),
            ContainerType::List => self.list_len(path) > 0,
            ContainerType::Map => {
                let children = container().and_then(Container::children);
                let mut is_deleted = deleted_among(children);
                let mut below = self.child_keys(path, children).filter(|key| !is_deleted(key));
                below.any(|key| self.is_visible(&path.child(key.clone())))
            }
            ContainerType::Tree => matches!(container(), Some(Container::Tree(tree)) if !tree.is_empty()),
            ContainerType::Present | ContainerType::Marks => false,
            _ => self.peek(path).is_some_and(|container| container.shows()),
        }
    }

    pub(super) fn value_of(&self, path: &Path) -> Option<Value> {
        self.visible(path, self.peek(path).as_deref())
    }

    /// The value that is shown under a key of the map at `map`.
    pub(super) fn entry_value(&self, map: &Path, key: &str) -> Option<Value> {
        self.value_of(&map.child(self.first_visible(map, &self.current_name(map, key))?))
    }

    /// The content of an element of a list; an empty container if nothing is visible in it.
    pub(super) fn element_value(&self, list: &Path, element: Dot) -> Value {
        let name = Name::Item(element);
        let shown = self.keys_named(list, &name).find_map(|key| self.value_of(&list.child(key)));
        shown.unwrap_or_else(|| self.empty_value(list, element))
    }

    /// What an element without visible content shows.
    fn empty_value(&self, list: &Path, element: Dot) -> Value {
        match self.container_kind(list, element) {
            Some(ContainerType::Text) => "".into(),
            Some(ContainerType::List) => Value::List(Vec::new()),
            Some(ContainerType::Map) => Value::Map(BTreeMap::new()),
            _ => Scalar::Null.into(),
        }
    }

    /// The kind of container that an element of a list was created with.
    pub(super) fn container_kind(&self, list: &Path, element: Dot) -> Option<ContainerType> {
        match &*self.children(list)?.peek(&Key::item(element, ContainerType::Present))? {
            Container::Present(kind) => ContainerType::container(*kind.get()?),
            _ => None,
        }
    }

    /// Resolves a JSON pointer or root key to a container, or to a part of a plain value.
    fn resolve(&self, pointer: &str) -> Option<Found> {
        if !pointer.is_empty() && !pointer.starts_with('/') {
            return self
                .shown(&Path::default(), &Name::from(pointer))
                .map(|root| Found::At(Path::from(root)));
        }
        let mut path = Path::default();
        let mut rest = segments(pointer)?;
        while let Some(segment) = rest.next() {
            if path.is_tree() {
                // A row: its content is below `data`.
                let node = self.row(&path, &segment)?;
                match rest.next() {
                    Some(part) if part == "data" => path.push(Key::item(node, ContainerType::Map)),
                    part => {
                        let row = self.row_value(&path, node)?;
                        return row.pointer_by(part.into_iter().chain(rest)).cloned().map(Found::Below);
                    }
                }
                continue;
            }
            let name = self.name_below(&path, &segment)?;
            let key = self.shown(&path, &name)?;
            path.push(key.clone());
            if !key.ty.nests() {
                let Some(key) = rest.next() else { break };
                if let Some(log) = self.container(path.keys()).and_then(Container::log) {
                    let entry = log.iter().nth(key.parse().ok()?).filter(|_| rest.next().is_none())?;
                    return Some(Found::Below(entry.clone().into()));
                }
                let value = self.value_of(&path)?;
                return value.pointer_by(std::iter::once(key).chain(rest)).cloned().map(Found::Below);
            }
        }
        Some(if path.depth() == 0 { Found::Whole } else { Found::At(path) })
    }

    /// The name that a segment of a JSON pointer refers to in the container at a path.
    fn name_below(&self, path: &Path, segment: &str) -> Option<Name> {
        match path.parent() {
            Some((_, key)) if key.ty == ContainerType::List => {
                self.element(path, segment.parse().ok()?).map(Name::Item)
            }
            _ => Some(self.current_name(path, segment)),
        }
    }

    /// The key that is shown for a name: the first one with visible content, or an empty container that is kept.
    /// A string stands for the current generation of that key.
    pub(super) fn shown(&self, path: &Path, name: &Name) -> Option<Key> {
        let key = match name {
            Name::Str(key) => self.first_visible(path, &self.current_name(path, key)),
            name => self.first_visible(path, name),
        }?;
        let is_text = || self.is_kept_text(&path.child(Key { ty: ContainerType::Text, ..key.clone() }));
        let ty = match key.ty {
            ContainerType::EmptyList => ContainerType::List,
            ContainerType::EmptyMap => ContainerType::Map,
            ContainerType::Register if is_text() => ContainerType::Text,
            ty => ty,
        };
        Some(Key { ty, ..key })
    }

    /// Whether the container at a path has visible content, or is kept while it is empty.
    pub(super) fn exists(&self, path: &Path) -> bool {
        self.is_visible(path) || self.placeholder_of(path).is_some()
    }

    /// The path of the value that is shown while the container at `path` is empty, if that is kept.
    pub(super) fn placeholder_of(&self, path: &Path) -> Option<Path> {
        let (_, key) = path.parent()?;
        let placeholder = path.beside(key.ty.placeholder()?);
        let is_kept = if key.is_text() { self.is_kept_text(path) } else { self.is_visible(&placeholder) };
        is_kept.then_some(placeholder)
    }

    /// Whether a path leads to a text under a key that is shown even while it is empty.
    pub(super) fn is_kept_text(&self, path: &Path) -> bool {
        path.parent().is_some_and(|(_, key)| key.is_text() && key.item_name().is_none())
            && self.texts.get(path).is_some_and(Text::is_written)
            && matches!(
                self.container(path.beside(ContainerType::Register).keys()),
                Some(Container::Register(register)) if register.get() == Some(&"".into())
            )
    }

    /// Like [`shown`](Self::shown), but for an empty container under a key it returns the placeholder.
    pub(super) fn first_visible(&self, path: &Path, name: &Name) -> Option<Key> {
        let visible = |key: &Key| self.is_visible(&path.child(key.clone()));
        let mut keys = self.keys_named(path, name).filter(|key| key.ty != ContainerType::Present);
        match name {
            Name::Str(_) | Name::Renewed(_) => keys.find(visible),
            // An empty container in a list is there, too.
            Name::Item(element) => {
                keys.find(visible).or_else(|| Some(Key::item(*element, self.container_kind(path, *element)?)))
            }
        }
    }

    /// Whether a container with the same name and a type of higher precedence exists.
    pub(super) fn may_be_hidden(&self, path: &Path) -> bool {
        let Some((above, key)) = path.parent() else { return false };
        let Some(last) = key.ty.higher_precedence().last() else { return false };
        let last = path.beside(*last);
        let children = if above.is_empty() {
            Some(&self.root)
        } else {
            self.container(above).and_then(Container::children)
        };
        if children.is_some_and(|children| children.types_of(&key.name).any(|ty| ty < key.ty)) {
            return true;
        }
        // For a text or list, there may be only the order.
        let text = self.texts.last_up_to(&last).filter(|text| text.keys().starts_with(above));
        let text = text.and_then(|text| text.keys().get(above.len()));
        text.is_some_and(|other| other.name == key.name)
    }

    /// Whether no container on the path is hidden by one of another type with the same name.
    pub(super) fn is_in_view(&self, path: &Path) -> bool {
        let mut above = Path::default();
        path.keys().iter().all(|key| {
            let hidden = key.ty != ContainerType::FIRST
                && self
                    .keys_named(&above, &key.name)
                    .take_while(|other| other.ty < key.ty)
                    .any(|other| self.is_visible(&above.child(other)));
            above.push(key.clone());
            !hidden
        })
    }

    /// A path as a JSON pointer; `None` if an element on the way is not in its list, or a key was deleted.
    pub(super) fn pointer(&self, path: &Path) -> Option<String> {
        if self.deleted_on(path).is_some() {
            return None;
        }
        let mut pointer = String::new();
        let mut above = Path::default();
        for key in path.keys() {
            match &key.name {
                Name::Str(name) => point(&mut pointer, name),
                Name::Renewed(renewed) => point(&mut pointer, &renewed.0),
                Name::Item(node) if above.is_tree() => {
                    point(&mut pointer, &self.row_of(&above, *node)?.to_string());
                    point(&mut pointer, "data");
                }
                Name::Item(element) => point(&mut pointer, &self.index(&above, *element)?.to_string()),
            }
            above.push(key.clone());
        }
        Some(pointer)
    }
}

/// What a JSON pointer refers to.
enum Found {
    Whole,
    At(Path),
    /// Within a plain value.
    Below(Value),
}
