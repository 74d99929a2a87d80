//! Translates between JSON pointers and paths, and reads by pointer.

use crdt_core::log::Log;

use super::State;
use super::container::Container;
use super::generation::is_deleted;
use super::marks::Index;
use super::nodes::{NodeIdx, Slot, View};
use super::path::{ContainerType, Key, Name, Path};
use crate::text::Text;
use crate::value::pointer::{point, point_at, segments};
use crate::value::{Scalar, Value};

/// What a JSON pointer refers to.
pub(crate) enum Found {
    Whole,
    At(Path),
    /// Within a plain value.
    Below(Value),
}

impl State {
    /// The value at a JSON pointer or root key.
    pub(crate) fn get(&self, pointer: &str) -> Option<Value> {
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

    /// The text at a JSON pointer or root key, if one was ever written there.
    pub(crate) fn text(&self, pointer: &str) -> Option<&Text> {
        self.texts().get(&self.text_path(pointer)?)
    }

    /// The log that is shown at a JSON pointer or root key.
    pub(crate) fn log(&self, pointer: &str) -> Option<&Log<Scalar>> {
        let Found::At(path) = self.resolve(pointer)? else { return None };
        self.container(path.keys())?.log()
    }

    /// The text at a JSON pointer, or at a root, with its marks if it has any.
    pub(crate) fn rich_text(&self, pointer: &str) -> Option<(&Text, Option<&Index>)> {
        let path = self.text_path(pointer)?;
        let text = self.texts().get(&path)?;
        Some((text, self.marks_of(&path)))
    }

    /// The path of a tree at a JSON pointer.
    pub(crate) fn tree_path(&self, pointer: &str) -> Option<Path> {
        match self.resolve(pointer)? {
            Found::At(path) if path.is_tree() => Some(path),
            _ => None,
        }
    }

    /// The path of a text, which may be empty, at a JSON pointer or at a root by its name alone.
    pub(crate) fn text_path(&self, pointer: &str) -> Option<Path> {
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
        Some(self.stored_path(&above, Key { name, ty: ContainerType::Text }))
    }

    /// The path that a map at a JSON pointer has, or would have if it were written to.
    pub(crate) fn map_path(&self, pointer: &str) -> Option<Path> {
        match self.resolve(pointer) {
            Some(Found::Whole) => Some(Path::default()),
            Some(Found::At(path)) => Some(path.beside(ContainerType::Map)),
            Some(Found::Below(_)) => None,
            None => {
                let (above, key) = pointer.split_at(pointer.rfind('/')?);
                let key = Key::new(&*segments(key)?.next()?, ContainerType::Map);
                Some(self.child_path(&self.map_path(above)?, key))
            }
        }
    }

    /// The path of the list at a JSON pointer, and its length.
    pub(crate) fn list_path(&self, pointer: &str) -> Option<(Path, usize)> {
        let Found::At(path) = self.resolve(pointer)? else { return None };
        self.texts().get(&path).filter(|_| path.is_list())?;
        let len = self.list_len(&path);
        Some((path, len))
    }

    /// Resolves a JSON pointer or root key to a container, or to a part of a plain value.
    pub(crate) fn resolve(&self, pointer: &str) -> Option<Found> {
        if !pointer.is_empty() && !pointer.starts_with('/') {
            return self.shown_path(&Path::default(), &Name::from(pointer)).map(Found::At);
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
            self.descend(&mut path, key.clone());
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

    /// A path as a JSON pointer; `None` if an element on the way is not in its list, or a key was deleted.
    pub(crate) fn pointer(&self, path: &Path) -> Option<String> {
        self.pointer_from(path, false)
    }

    /// Whether a path has a [pointer](Self::pointer), or would have one if its record came back from the trash.
    pub(crate) fn is_kept(&self, path: &Path) -> bool {
        self.pointer_from(path, true).is_some()
    }

    fn pointer_from(&self, path: &Path, may_start_in_trash: bool) -> Option<String> {
        if self.deleted_on(path).is_some() {
            return None;
        }
        let (mut pointer, start) = match self.nodes.record_on(path) {
            Some((record, depth)) => (self.pointer_of_guest(record, may_start_in_trash)?, depth),
            None => (String::new(), 0),
        };
        let mut above = Path::from(&path.keys()[..start]);
        for key in &path.keys()[start..] {
            match &key.name {
                Name::Str(name) => point(&mut pointer, name),
                Name::Renewed(renewed) => point(&mut pointer, &renewed.0),
                Name::Item(node) if above.is_tree() => {
                    point_at(&mut pointer, self.row_of(&above, *node)?);
                    point(&mut pointer, "data");
                }
                Name::Item(element) => point_at(&mut pointer, self.index(&above, *element)?),
            }
            above.push(key.clone());
        }
        Some(pointer)
    }

    /// The JSON pointer of a record that is away.
    fn pointer_of_guest(&self, record: NodeIdx, may_start_in_trash: bool) -> Option<String> {
        // It has no place for the moment, but it exists and can be edited.
        if self.nodes.is_lifted(record) {
            return Some(String::new());
        }
        let Slot { parent, name } = self.nodes.shown_in(record)?;
        if self.nodes.is_bin(parent) {
            return may_start_in_trash.then(String::new);
        }
        let mut pointer = self.pointer_from(&self.nodes.path(parent), may_start_in_trash)?;
        match name {
            Name::Item(element) => point_at(&mut pointer, self.nodes.view(parent).index_of(element)?),
            key => point(&mut pointer, key.as_str()?),
        }
        Some(pointer)
    }

    /// Like [`pointer`](Self::pointer) for the path of a node, without a search. It is also `None` if a container of
    /// another type hides one on the way.
    #[inline]
    pub(crate) fn shown_pointer(&self, node: NodeIdx) -> Option<String> {
        let mut pointer = String::with_capacity(32);
        self.point_to(node, &mut pointer)?;
        Some(pointer)
    }

    fn point_to(&self, node: NodeIdx, pointer: &mut String) -> Option<()> {
        let Some(parent) = self.nodes.parent(node) else { return Some(()) };
        if self.nodes.has_left(node) {
            return self.point_to_guest(node, pointer);
        }
        if parent != NodeIdx::ROOT {
            self.point_to(parent, pointer)?;
        }
        let (above, key) = (self.nodes.get(parent), self.nodes.key(node));
        let may_be_hidden = !self.nodes.namesakes(node).before(key.ty).is_empty();
        if is_deleted(Some(above), key) || may_be_hidden && self.is_hidden_by_namesake(node, parent) {
            return None;
        }
        match &key.name {
            Name::Str(name) => point(pointer, name),
            Name::Renewed(renewed) => point(pointer, &renewed.0),
            Name::Item(item) if above.ty() == ContainerType::Tree => {
                point_at(pointer, above.container()?.tree()?.nodes().row_of(*item)?);
                point(pointer, "data");
            }
            Name::Item(element) => point_at(pointer, View::of(above).index_of(*element)?),
        }
        Some(())
    }

    #[inline(never)]
    fn point_to_guest(&self, node: NodeIdx, pointer: &mut String) -> Option<()> {
        // The marker and the placeholder of a record show nothing while that is away.
        if !self.nodes.is_away(node) || !self.is_in_view(&self.nodes.path(node)) {
            return None;
        }
        *pointer = self.pointer_of_guest(node, false)?;
        Some(())
    }

    #[cold]
    fn is_hidden_by_namesake(&self, node: NodeIdx, parent: NodeIdx) -> bool {
        let key = self.nodes.key(node);
        let mut in_front =
            self.nodes.namesakes(node).before(key.ty).iter().filter(|ty| key.name.types().contains(ty));
        in_front.any(|ty| self.nodes.view(parent).child(&Key::new(key.name.clone(), ty)).is_visible())
    }
}
