//! Reads the state as plain data, and decides which of the containers with one name is shown.

use std::collections::BTreeMap;

use crdt_core::Dot;
use crdt_core::tree::NodeId;

use super::State;
use super::container::{Children, Container};
use super::generation::{Generation, deleted_among};
use super::list::List;
use super::path::{ContainerType, Key, Name, Path};
use crate::text::Text;
use crate::value::{Scalar, Value, id_of};

impl State {
    /// The whole document.
    pub(crate) fn value(&self) -> Value {
        Value::Map(self.entries(&Path::default(), Some(&self.root)))
    }

    /// The visible entries of a map.
    fn entries(&self, path: &Path, children: Option<&Children>) -> BTreeMap<String, Value> {
        let (mut entries, mut may_show) = (BTreeMap::<String, Value>::new(), showing_among(children));
        self.for_each_child(path, children, &mut |key, container| {
            if may_show(key, container)
                && let Some(name) = key.name.as_str()
                && entries.last_key_value().is_none_or(|(last, _)| last != name)
                && let Some(value) = self.visible_child(path, key, container)
            {
                entries.entry(name.to_owned()).or_insert(value);
            }
        });
        entries
    }

    /// The values of the elements of the list at a path, in order.
    fn element_values(&self, path: &Path, list: Option<&List>) -> Vec<Value> {
        let Some(order) = self.texts.get(path).filter(|order| !order.is_empty()) else { return Vec::new() };
        // One pass over the contents is faster than a search for each element, unless most are of removed ones.
        let many = 16 * order.len();
        if list.is_some_and(|list| list.items().len() > many) || self.texts_below(path).nth(many).is_some() {
            return self
                .elements(path)
                .into_iter()
                .map(|element| self.element_value(path, element))
                .collect();
        }
        let mut shown: Vec<(Dot, Option<Value>)> = Vec::with_capacity(order.len());
        self.for_each_child(path, list.map(List::items), &mut |key, container| {
            if let Some(element) = key.item_name()
                && shown.last().is_none_or(|(last, _)| *last != element)
                && let Some(value) = self.visible_child(path, key, container)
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
                self.texts.get(path).filter(|text| !text.is_empty()).map(|text| string_of(text).into())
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

    pub(crate) fn is_visible(&self, path: &Path) -> bool {
        let Some((_, key)) = path.parent() else { return true };
        let container = || self.container(path.keys());
        match key.ty {
            ContainerType::Text => self.texts.get(path).is_some_and(|text| !text.is_empty()),
            ContainerType::List => self.list_len(path) > 0,
            ContainerType::Map => self.has_visible_entry(path, container().and_then(Container::children)),
            ContainerType::Tree => matches!(container(), Some(Container::Tree(tree)) if !tree.is_empty()),
            ContainerType::Present | ContainerType::Marks => false,
            _ => self.peek(path).is_some_and(|container| container.shows()),
        }
    }

    /// Whether the map at a path, which has these children, has any visible content.
    fn has_visible_entry(&self, path: &Path, children: Option<&Children>) -> bool {
        let (mut may_show, mut is_deleted) = (showing_among(children), deleted_among(children));
        let is_visible = |key: &Key, container: &Container| match container {
            Container::Map(below) => self.has_visible_entry(&path.child(key.clone()), Some(below)),
            Container::List(_) | Container::Tree(_) => self.is_visible(&path.child(key.clone())),
            Container::Present(_) | Container::Marks(_) => false,
            leaf => leaf.shows(),
        };
        let mut stored = children.into_iter().flat_map(Children::iter);
        stored.any(|(key, container)| may_show(key, Some(container)) && is_visible(key, container))
            || self.keys_with_texts(path).any(|key| {
                children.is_none_or(|children| !children.contains(key))
                    && !is_deleted(key)
                    && self.is_visible(&path.child(key.clone()))
            })
    }

    pub(crate) fn value_of(&self, path: &Path) -> Option<Value> {
        self.visible(path, self.peek(path).as_deref())
    }

    /// The value that is shown under a key of the map at `map`.
    pub(crate) fn entry_value(&self, map: &Path, key: &str) -> Option<Value> {
        self.value_of(&map.child(self.first_visible(map, &self.current_name(map, key))?))
    }

    /// The content of an element of a list; an empty container if nothing is visible in it.
    pub(crate) fn element_value(&self, list: &Path, element: Dot) -> Value {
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

    /// The content of a node of a tree.
    pub(crate) fn node_data(&self, tree: &Path, node: NodeId) -> Value {
        let data = self.value_of(&tree.child(Key::item(node, ContainerType::Map)));
        data.unwrap_or_else(|| Value::Map(BTreeMap::new()))
    }

    /// A tree as plain data; `None` if no node is shown.
    fn rows(&self, path: &Path, container: &Container) -> Option<Value> {
        let Container::Tree(tree) = container else { return None };
        let rows: Vec<Value> = tree.walk().map(|(depth, node)| self.row_of_node(path, depth, node)).collect();
        (!rows.is_empty()).then_some(Value::List(rows))
    }

    fn row_of_node(&self, path: &Path, depth: usize, node: NodeId) -> Value {
        let row = [
            ("data", self.node_data(path, node)),
            ("depth", Value::from(depth as i64)),
            ("id", id_of(node).into()),
        ];
        Value::map_of(row.map(|(key, value)| (key.to_owned(), value)))
    }

    pub(super) fn row_value(&self, path: &Path, node: NodeId) -> Option<Value> {
        let tree = self.tree_state(path)?;
        Some(self.row_of_node(path, tree.nodes().depth(node)?, node))
    }

    /// The key that is shown for a name: the first one with visible content, or an empty container that is kept.
    /// A string stands for the current generation of that key.
    pub(crate) fn shown(&self, path: &Path, name: &Name) -> Option<Key> {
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
    pub(crate) fn exists(&self, path: &Path) -> bool {
        self.is_visible(path) || self.placeholder_of(path).is_some()
    }

    /// The path of the value that is shown while the container at `path` is empty, if that is kept.
    pub(crate) fn placeholder_of(&self, path: &Path) -> Option<Path> {
        let (_, key) = path.parent()?;
        let placeholder = path.beside(key.ty.placeholder()?);
        let is_kept = if key.is_text() { self.is_kept_text(path) } else { self.is_visible(&placeholder) };
        is_kept.then_some(placeholder)
    }

    /// Whether a path leads to a text under a key that is shown even while it is empty.
    pub(crate) fn is_kept_text(&self, path: &Path) -> bool {
        path.parent().is_some_and(|(_, key)| key.is_text() && key.item_name().is_none())
            && self.texts.get(path).is_some_and(Text::is_written)
            && matches!(
                self.container(path.beside(ContainerType::Register).keys()),
                Some(Container::Register(register)) if register.get() == Some(&"".into())
            )
    }

    /// Like [`shown`](Self::shown), but for an empty container under a key it returns the placeholder.
    pub(crate) fn first_visible(&self, path: &Path, name: &Name) -> Option<Key> {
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
    pub(crate) fn may_be_hidden(&self, path: &Path) -> bool {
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
    pub(crate) fn is_in_view(&self, path: &Path) -> bool {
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
}

/// For a pass over the children of a map in their order: whether a child is in the current or the greatest generation of
/// its key. The greatest needs no search. If a plain value overrides it, that value has come before.
fn showing_among(children: Option<&Children>) -> impl FnMut(&Key, Option<&Container>) -> bool {
    let (mut greatest, mut is_deleted) = (None::<(Name, Generation)>, deleted_among(children));
    move |key, container| {
        if key.ty == ContainerType::Generation {
            greatest = container.and_then(Generation::held_by).map(|held| (key.name.clone(), held));
            return false;
        }
        let is_greatest = |(register, generation): &(Name, Generation)| {
            *generation == key.name.generation() && register.as_str() == key.name.as_str()
        };
        greatest.as_ref().is_some_and(is_greatest) || !is_deleted(key)
    }
}

fn string_of(text: &Text) -> String {
    let mut string = String::with_capacity(text.len_utf8());
    text.chunks().for_each(|chunk| string.push_str(chunk));
    string
}
