//! [`NodeRef`]: reads a container and its children, wherever they are stored.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::Range;

use crdt_core::Dot;
use crdt_core::dots::DotStore;

use super::children;
use super::elements::{Elements, FirstWrite};
use super::node::{Content, Node, NodeIdx};
use super::table::Table;
use crate::state::container::Container;
use crate::state::list::List;
use crate::state::marks::Marks;
use crate::state::path::{ContainerType, Key, Name, Path, Types};
use crate::value::{Scalar, Value};

/// One container: a node of a table, or an element of a run. It may be vacant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodeRef<'a> {
    pub(super) table: &'a Table,
    pub(super) node: &'a Node,
    pub(super) number: NodeIdx,
    /// Which element of a run it is; otherwise 0.
    row: u32,
}

/// A range of keys.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Bounds<'k> {
    /// From one key up to but not including another. `None` is no limit.
    Between(Option<&'k Key>, Option<&'k Key>),
    /// All types with this name.
    Named(&'k Name),
    /// The generation register of this key of a map, and its generations after the first.
    Renewed(&'k str),
}

impl Bounds<'_> {
    pub(crate) const ALL: Bounds<'static> = Bounds::Between(None, None);

    /// Whether a key is before the range, in it or after it.
    #[inline]
    pub(super) fn place(self, key: &Key) -> Ordering {
        match self {
            Bounds::Between(Some(from), _) if key < from => Ordering::Less,
            Bounds::Between(_, Some(to)) if key >= to => Ordering::Greater,
            Bounds::Between(..) => Ordering::Equal,
            Bounds::Named(name) => key.name.cmp(name),
            Bounds::Renewed(string) => key.name.cmp_to_renewed(string),
        }
    }
}

/// The container itself.
impl<'a> NodeRef<'a> {
    #[inline]
    pub(super) fn new(table: &'a Table, number: NodeIdx) -> Self {
        NodeRef { table, node: table.node(number), number, row: 0 }
    }

    #[inline]
    pub(super) fn at_row(self, row: usize) -> Self {
        NodeRef { row: row as u32, ..self }
    }

    #[inline]
    pub(super) fn row(self) -> usize {
        self.row as usize
    }

    #[inline]
    pub(super) fn number_in(self, table: &Table) -> Option<NodeIdx> {
        (std::ptr::eq(self.table, table) && self.run().is_none()).then_some(self.number)
    }

    /// The run that the container is part of.
    #[inline]
    pub(crate) fn run(self) -> Option<&'a Elements> {
        if let Content::Elements(run) = &self.node.content { Some(run) } else { None }
    }

    #[inline]
    pub(crate) fn key(self) -> Cow<'a, Key> {
        match self.run() {
            Some(run) => Cow::Owned(run.key(self.row as usize)),
            None => Cow::Borrowed(&self.node.key),
        }
    }

    /// The name of a container that is not part of a run.
    #[inline]
    pub(crate) fn name(self) -> &'a Name {
        &self.node.key.name
    }

    /// The order of the keys of two siblings.
    pub(super) fn cmp_keys(self, other: NodeRef<'_>) -> Ordering {
        if std::ptr::eq(self.node, other.node) {
            self.row.cmp(&other.row)
        } else {
            self.node.key.cmp(&other.node.key)
        }
    }

    #[inline]
    pub(crate) fn ty(self) -> ContainerType {
        self.node.key.ty
    }

    /// Whether it or a container below it holds a value. Texts do not count.
    #[inline]
    pub(crate) fn has_dots(self) -> bool {
        self.node.has_dots()
    }

    /// The container of a leaf, which may be empty.
    #[inline]
    pub(crate) fn leaf_container(self) -> Option<&'a Container> {
        if let Content::Leaf(container) = &self.node.content { Some(container) } else { None }
    }

    /// The container, if it [has dots](Self::has_dots). That of a map, list or tree does not include its children.
    #[inline]
    pub(crate) fn container(self) -> Option<&'a Container> {
        match &self.node.content {
            Content::Leaf(container) => (!container.is_bottom()).then_some(container),
            Content::Elements(run) => Some(run.cached_register(self.row as usize)),
            Content::Branch(_) if self.has_dots() => Some(self.branch_container()),
            _ => None,
        }
    }

    fn branch_container(self) -> &'a Container {
        match self.node.own_container() {
            Some(own @ (Container::List(_) | Container::Tree(_))) => own,
            _ => Container::bare(self.ty()),
        }
    }

    /// Like [`container`](Self::container), but keeps nothing that it builds for an element of a run.
    #[inline]
    pub(crate) fn peek(self) -> Option<Cow<'a, Container>> {
        match self.run() {
            Some(run) => Some(Cow::Owned(run.register(self.row as usize))),
            None => self.container().map(Cow::Borrowed),
        }
    }

    /// Like [`peek`](Self::peek), but `None` for a map, and for a list or tree that holds nothing besides its children.
    #[inline]
    pub(crate) fn peek_own(self) -> Option<Cow<'a, Container>> {
        match self.run() {
            Some(run) => Some(Cow::Owned(run.register(self.row as usize))),
            None => self.node.own_container().map(Cow::Borrowed),
        }
    }

    /// The content as plain data; `None` if nothing is visible, or if it is a text or has children.
    #[inline]
    pub(crate) fn leaf(self) -> Option<Value> {
        match &self.node.content {
            Content::Leaf(container) => container.leaf(),
            Content::Elements(run) => Some(Value::Scalar(run.value(self.row as usize))),
            _ => None,
        }
    }

    /// The value of a register, if that is an integer.
    #[inline]
    pub(super) fn integer(self) -> Option<i64> {
        match &self.node.content {
            Content::Elements(run) => run.integer(self.row()),
            Content::Leaf(Container::Register(register)) => match register.get()? {
                Scalar::Int(n) => Some(*n),
                _ => None,
            },
            _ => None,
        }
    }

    /// The event of a list element that could be part of a run.
    #[inline]
    pub(crate) fn first_event(self) -> Option<Dot> {
        match &self.node.content {
            Content::Elements(run) => Some(run.write(self.row as usize).event()),
            Content::Leaf(container) => Some(FirstWrite::of(&self.node.key, container)?.0.event()),
            _ => None,
        }
    }

    /// The moves of a list; `None` if there never were any.
    #[inline]
    pub(crate) fn moves(self) -> Option<&'a List> {
        self.node.own_container()?.list()
    }

    /// Calls `f` with each dot of the container and of those below it.
    pub(crate) fn for_each_dot(self, f: &mut dyn FnMut(Dot)) {
        match self.run() {
            Some(run) => f(run.write(self.row as usize).event()),
            None => self.for_each_dot_of_node(f),
        }
    }

    /// Like [`for_each_dot`](Self::for_each_dot), without the children.
    #[inline]
    pub(super) fn for_each_own_dot(self, mut f: impl FnMut(Dot)) {
        if let Some(run) = self.run() {
            return f(run.write(self.row()).event());
        }
        let Some(own) = self.node.own_container() else { return };
        match own.only_event() {
            Some(event) => f(event),
            None => own.for_each_dot(&mut f),
        }
    }

    /// Like [`for_each_dot`](Self::for_each_dot), for a whole run or closed block.
    fn for_each_dot_of_node(self, f: &mut dyn FnMut(Dot)) {
        match &self.node.content {
            Content::Elements(run) => (0..run.len()).for_each(|row| f(run.write(row).event())),
            Content::Closed(closed) => closed.for_each_span(&mut |span| span.dots().for_each(&mut *f)),
            _ => {
                for child in self.child_nodes() {
                    self.table.get(child).for_each_dot_of_node(f);
                }
                self.for_each_own_dot(f);
            }
        }
    }
}

/// Its children.
impl<'a> NodeRef<'a> {
    #[inline]
    pub(super) fn child_nodes(self) -> children::Iter<'a> {
        self.node.branch().map(|branch| branch.children.iter()).unwrap_or_default()
    }

    /// The nodes among the children from the first one that may have a key within the bounds.
    #[inline]
    pub(super) fn child_nodes_from(self, bounds: Bounds<'_>) -> children::Iter<'a> {
        let Some(branch) = self.node.branch() else { return children::Iter::default() };
        let gap = match bounds {
            Bounds::Between(None, _) => return branch.children.iter(),
            Bounds::Between(Some(from), _) => self.table.gap_before(self.number, from),
            Bounds::Named(name) => self.table.gap_before_name(&branch.children, name),
            Bounds::Renewed(key) => self.table.gap_before_generations(&branch.children, key),
        };
        // A run or block that starts before the bounds may reach into them.
        if let Some((position, previous)) = branch.children.before(gap)
            && let Some(last) = self.table.node(previous).last_key()
            && bounds.place(&last).is_ge()
        {
            return branch.children.iter_from(position);
        }
        branch.children.iter_from(gap)
    }

    pub(crate) fn child(self, key: &Key) -> Option<NodeRef<'a>> {
        let children = &self.node.branch()?.children;
        let start = self.table.gap_before_name(children, &key.name);
        // The child is in the last node whose first key is not greater than its own.
        let mut found = children.before(start).map(|(_, previous)| previous);
        for next in children.iter_from(start) {
            let next_key = &self.table.node(next).key;
            if next_key.ty > key.ty || next_key.name != key.name {
                break;
            }
            found = Some(next);
        }
        let found = self.table.get(found?);
        match &found.node.content {
            Content::Elements(run) if key.ty == ContainerType::Register => {
                Some(found.at_row(run.find(key.item_name()?)?))
            }
            Content::Closed(closed) if *key <= closed.saved().last => {
                closed.decoded().table.root().child(key)
            }
            Content::Elements(_) | Content::Closed(_) => None,
            _ => (found.node.key == *key).then_some(found),
        }
    }

    /// The value of an element of a list, if it is in a run and no container of another type can precede it.
    #[inline]
    pub(crate) fn value_inside_run(self, element: Dot) -> Option<Scalar> {
        let children = &self.node.branch()?.children;
        let mut node = self.table.get(children.last()?);
        // New elements are in the last run.
        if !node.name().is_before_item(element) {
            let gap = self.table.gap_before_name(children, &Name::Item(element));
            node = self.table.get(children.before(gap)?.1);
        }
        let run = node.run()?;
        Some(run.value(run.find(element)?))
    }

    /// The container at a path below this one.
    pub(crate) fn descendant(self, path: &[Key]) -> Option<NodeRef<'a>> {
        path.iter().try_fold(self, |node, key| node.child(key))
    }

    /// The container under a key, if it has dots.
    pub(crate) fn get(self, key: &Key) -> Option<&'a Container> {
        self.child(key)?.container()
    }

    /// Whether the container under a key has dots.
    pub(crate) fn contains(self, key: &Key) -> bool {
        self.child(key).is_some_and(NodeRef::has_dots)
    }

    /// Whether a name is a key whose register holds the empty string, which is the placeholder of a text.
    pub(crate) fn has_empty_string(self, name: &Name) -> bool {
        let register = name.as_str().and_then(|_| self.get(&Key::new(name.clone(), ContainerType::Register)));
        let Some(Container::Register(register)) = register else { return false };
        matches!(register.get(), Some(Scalar::Str(string)) if string.is_empty())
    }

    /// The marks of the text at a path below this container.
    pub(crate) fn marks_at(self, text: &Path) -> Option<&'a Marks> {
        let (above, key) = text.parent()?;
        self.descendant(above)?.get(&Key::new(key.name.clone(), ContainerType::Marks))?.marks()
    }

    /// The children within some bounds, including those without dots. The blocks that it passes stay decoded.
    #[inline]
    pub(crate) fn children_in<'k>(self, bounds: Bounds<'k>) -> ChildIter<'a, 'k> {
        let level = Level { table: self.table, nodes: self.child_nodes_from(bounds) };
        ChildIter { bounds, level, outer: None, run: None }
    }

    /// The children that have dots, in order. The blocks that it passes stay decoded.
    pub(crate) fn children(self) -> impl Iterator<Item = NodeRef<'a>> {
        self.children_in(Bounds::ALL).filter(|child| child.has_dots())
    }

    /// Like [`children`](Self::children), but keeps nothing that it decodes.
    pub(crate) fn for_each_child(self, f: &mut dyn FnMut(NodeRef<'_>)) {
        self.for_each_node(&mut |child| match child.run() {
            Some(run) => (0..run.len()).for_each(|row| f(child.at_row(row))),
            None if child.has_dots() => f(child),
            None => {}
        });
    }

    /// Like [`for_each_child`](Self::for_each_child), but passes a run once, and includes the children without dots.
    #[inline]
    pub(super) fn for_each_node(self, f: &mut dyn FnMut(NodeRef<'_>)) {
        for child in self.child_nodes() {
            let child = self.table.get(child);
            match &child.node.content {
                Content::Closed(closed) => closed.decoded_once().root().for_each_node(f),
                _ => f(child),
            }
        }
    }

    /// Calls `f` with the path of the parent, the parent, and each container with dots below `path`, which leads to
    /// this one. `f` returns whether to visit the children of that container.
    pub(crate) fn walk(self, path: &Path, f: &mut dyn FnMut(&Path, NodeRef<'_>, NodeRef<'_>) -> bool) {
        self.for_each_child(&mut |child| {
            if f(path, self, child) && child.ty().nests() {
                child.walk(&path.child(child.key().into_owned()), f);
            }
        });
    }

    /// The number of children that have dots.
    pub(crate) fn len(self) -> usize {
        let mut len = 0_usize;
        for child in self.child_nodes() {
            let child = self.table.node(child);
            if child.has_dots() {
                len = len.saturating_add(child.entries());
            }
        }
        len
    }

    /// The types of the children with this name that have dots.
    pub(crate) fn types_of(self, name: &Name) -> Types {
        let named = self.children_in(Bounds::Named(name));
        named.filter(|child| child.has_dots()).map(NodeRef::ty).collect()
    }

    /// Whether any name may have a generation. This needs no search, because such names sort last.
    #[inline]
    pub(crate) fn has_generations(self) -> bool {
        let Some(last) = self.node.branch().and_then(|branch| branch.children.last()) else { return false };
        let last = self.table.node(last);
        let key = if let Content::Closed(closed) = &last.content { &closed.saved().last } else { &last.key };
        matches!(key.name, Name::Renewed(_))
    }

    /// Whether any key may have a plain value in a generation after the first.
    #[inline]
    pub(crate) fn has_renewed_registers(self) -> bool {
        self.node.branch().is_some_and(|branch| branch.has_renewed_registers)
    }

    /// Calls `f` with the generation register of a key, and then with the containers of its generations after the first.
    pub(crate) fn for_each_renewed(self, key: &str, f: &mut dyn FnMut(&'a Name, &'a Container)) {
        for child in self.children_in(Bounds::Renewed(key)) {
            if let Some(container) = child.container() {
                f(&child.node.key.name, container);
            }
        }
    }
}

/// The rows of a run whose keys are within some bounds.
pub(super) fn rows_in(run: &Elements, bounds: Bounds<'_>) -> Range<usize> {
    match bounds {
        Bounds::Between(from, to) => {
            from.map_or(0, |from| run.rows_before_key(from))
                ..to.map_or(run.len(), |to| run.rows_before_key(to))
        }
        Bounds::Named(Name::Item(element)) => run.find(*element).map_or(0..0, |row| row..row + 1),
        Bounds::Named(_) | Bounds::Renewed(_) => 0..0,
    }
}

/// Iterates over the children of a container within some bounds.
#[derive(Clone, Debug)]
pub(crate) struct ChildIter<'a, 'k> {
    bounds: Bounds<'k>,
    level: Level<'a>,
    /// Where to continue after the block that is being read.
    outer: Option<Level<'a>>,
    /// The run that is being read, and its remaining rows.
    run: Option<(NodeRef<'a>, Range<usize>)>,
}

#[derive(Clone, Debug)]
struct Level<'a> {
    table: &'a Table,
    nodes: children::Iter<'a>,
}

impl<'a> ChildIter<'a, '_> {
    /// Takes the remaining elements of the run that is being read, which is faster than one by one.
    #[inline]
    pub(super) fn rest_of_run(&mut self) -> Option<impl Iterator<Item = NodeRef<'a>> + use<'a>> {
        let (run, rows) = self.run.take()?;
        Some(rows.map(move |row| run.at_row(row)))
    }
}

impl<'a> Iterator for ChildIter<'a, '_> {
    type Item = NodeRef<'a>;

    #[inline]
    fn next(&mut self) -> Option<NodeRef<'a>> {
        loop {
            if let Some((run, rows)) = &mut self.run {
                match rows.next() {
                    Some(row) => return Some(run.at_row(row)),
                    None => self.run = None,
                }
            }
            let Some(next) = self.level.nodes.next() else {
                self.level = self.outer.take()?;
                continue;
            };
            let child = self.level.table.get(next);
            if self.bounds.place(&child.node.key).is_gt() {
                return None;
            }
            match &child.node.content {
                Content::Elements(run) => self.run = Some((child, rows_in(run, self.bounds))),
                Content::Closed(closed) => {
                    let root = closed.decoded().table.root();
                    let inner = Level { table: root.table, nodes: root.child_nodes_from(self.bounds) };
                    self.outer = Some(std::mem::replace(&mut self.level, inner));
                }
                _ => return Some(child),
            }
        }
    }
}
