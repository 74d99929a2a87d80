//! [`Tree`]: the lines, nested in their containers.

use std::borrow::Cow;
use std::ops::{Index, IndexMut, Range};
use std::sync::Arc;

use crdt_core::util::sorted::{SortedMap, SortedSet};

use super::format::{ID, JOINS, MAX_PARENTS, Node, PARENTS, Parent, parse_parents, split_time};
use super::lines::{Lines, break_cycles};
use super::pieces::Piece;
use super::schema::Schema;

pub(super) const ROOT: usize = 0;

/// Whether a container is the cell of a table. Its parent is then a row, and the parent of that a table.
pub(super) fn is_cell(node: &Node) -> bool {
    matches!(node.kind(), "tableCell" | "tableHeader" | "table_cell" | "table_header")
        || node.get("attrs.colspan").is_some() && node.get("attrs.rowspan").is_some()
}

/// A node of a tree. One without children is a block of text, or an atom.
#[derive(Clone, Default, Debug)]
pub(super) struct Branch<T> {
    pub(super) node: Arc<Node>,
    pub(super) parent: usize,
    pub(super) children: Vec<usize>,
    pub(super) data: T,
}

/// Nodes that refer to each other by their numbers. The first is the root.
#[derive(Clone, Debug)]
pub(super) struct Tree<T>(Vec<Branch<T>>);

impl<T: Default> Default for Tree<T> {
    fn default() -> Self {
        Tree(vec![Branch::default()])
    }
}

impl<T> Index<usize> for Tree<T> {
    type Output = Branch<T>;

    fn index(&self, index: usize) -> &Branch<T> {
        &self.0[index]
    }
}

impl<T> IndexMut<usize> for Tree<T> {
    fn index_mut(&mut self, index: usize) -> &mut Branch<T> {
        &mut self.0[index]
    }
}

impl<T> Tree<T> {
    /// The numbers of the nodes but the root. A parent has a lower one than its children.
    pub(super) fn numbers(&self) -> Range<usize> {
        1..self.0.len()
    }

    pub(super) fn add(&mut self, parent: usize, node: Arc<Node>, data: T) -> usize {
        let added = self.0.len();
        self.0[parent].children.push(added);
        self.0.push(Branch { node, parent, children: Vec::new(), data });
        added
    }

    /// The ancestors but the root, innermost first.
    pub(super) fn ancestors(&self, index: usize) -> impl Iterator<Item = usize> + '_ {
        std::iter::successors(Some(self.0[index].parent), |above| Some(self.0[*above].parent))
            .take_while(|above| *above != ROOT)
    }

    /// The nodes without children in a node, in order.
    pub(super) fn leaves(&self, index: usize) -> Vec<usize> {
        let (mut leaves, mut pending) = (Vec::new(), vec![index]);
        while let Some(next) = pending.pop() {
            pending.extend(self.0[next].children.iter().rev());
            if self.0[next].children.is_empty() && next != ROOT {
                leaves.push(next);
            }
        }
        leaves
    }

    /// The ancestors of a node that start with it, innermost first.
    pub(super) fn opened_by(&self, index: usize) -> impl Iterator<Item = usize> + '_ {
        let mut child = index;
        self.ancestors(index).take_while(move |above| {
            self.0[*above].children.first() == Some(&std::mem::replace(&mut child, *above))
        })
    }

    /// Whether the children of a node are rows, and all their children are cells.
    pub(super) fn is_table(&self, index: usize) -> bool {
        let mut cells = self.0[index].children.iter().flat_map(|row| &self.0[*row].children).peekable();
        index != ROOT
            && cells.peek().is_some()
            && cells.all(|cell| !self.0[*cell].children.is_empty() && is_cell(&self.0[*cell].node))
    }
}

/// Where a node that is shown comes from.
#[derive(Clone, Default, Debug)]
pub(super) struct Source {
    /// The node as it is stored; `None` if it only completes a table, or the second half of a divided container.
    pub(super) stored: Option<Arc<Node>>,
    /// Its stored parent. That is another than the one shown if two containers are shown as one, or one as two.
    pub(super) stored_parent: Option<Arc<Node>>,
    /// The ancestors between it and its parent that the schema does not know.
    pub(super) unknown: Vec<Arc<Node>>,
    pub(super) line: Option<usize>,
}

struct Container {
    node: Arc<Node>,
    parent: Option<usize>,
    /// The parent that it names, if it is shown at the top level instead because the two contain each other.
    lost_parent: Option<usize>,
    /// Whether it is a table, a row or a cell, which is shown once wherever its lines are.
    is_whole: bool,
}

/// The containers that the lines name, with their changed fields.
struct Containers<'a> {
    all: Vec<Container>,
    by_id: SortedMap<String, usize>,
    /// The time and JSON of each changed field, by the id of its container and its name.
    fields: SortedMap<(&'a str, &'a str), (u64, &'a str)>,
}

impl<'a> Containers<'a> {
    fn new(pieces: &'a [Piece]) -> Self {
        let mut fields = SortedMap::new();
        for (id, field, json) in
            pieces.iter().flat_map(|piece| piece.head.fields()).filter(|(id, ..)| !id.is_empty())
        {
            let (own, latest) = (split_time(json), fields.entry((id, field)).or_insert(split_time(json)));
            if own.0 > latest.0 {
                *latest = own;
            }
        }
        Containers { all: Vec::new(), by_id: SortedMap::new(), fields }
    }

    /// Adds the containers that are new, and returns the innermost. All copies of one agree in its unchanged fields.
    fn add(&mut self, parents: &[Parent]) -> Option<usize> {
        let (mut parents, mut innermost, mut child) = (Cow::Borrowed(parents), None, None::<usize>);
        let mut depth = parents.len();
        while let Some(Parent { node, .. }) = depth.checked_sub(1).map(|last| parents[last].clone()) {
            let known = self.by_id.get(node.id()).copied();
            let index = known.unwrap_or(self.all.len());
            *child.map_or(&mut innermost, |child| &mut self.all[child].parent) = Some(index);
            if known.is_some() {
                break;
            }
            let (id, mut changed) = (node.id(), Arc::clone(&node));
            (depth, child) = (depth - 1, Some(index));
            for ((_, field), (_, json)) in
                self.fields.range((id, "")..).take_while(|((other, _), _)| *other == id)
            {
                match (*field, serde_json::from_str(json).ok()) {
                    (PARENTS, json) => {
                        parents = parse_parents(json).into();
                        depth = parents.len();
                    }
                    (ID, _) => {}
                    (field, json) => Arc::make_mut(&mut changed).set(field, json),
                }
            }
            self.by_id.insert(id.to_owned(), index);
            self.all.push(Container { node: changed, parent: None, lost_parent: None, is_whole: false });
        }
        innermost
    }

    /// Breaks the cycles, and finds the tables.
    fn finish(&mut self) {
        let mut parents: Vec<_> = self.all.iter().map(|container| container.parent).collect();
        break_cycles(&mut parents);
        for (container, parent) in self.all.iter_mut().zip(parents).filter(|(_, parent)| parent.is_none()) {
            container.lost_parent = std::mem::replace(&mut container.parent, parent);
        }
        for cell in 0..self.all.len() {
            let mut next = Some(cell).filter(|_| is_cell(&self.all[cell].node));
            for _ in ["cell", "row", "table"] {
                let Some(container) = next.map(|index| &mut self.all[index]) else { break };
                container.is_whole = true;
                next = container.parent;
            }
        }
    }

    /// A container with its ancestors, outermost first.
    fn path(&self, innermost: Option<usize>) -> Vec<usize> {
        let mut path: Vec<usize> =
            std::iter::successors(innermost, |inner| self.all[*inner].parent).take(MAX_PARENTS).collect();
        path.reverse();
        path
    }
}

/// Nests the lines in order. A container whose lines others interrupt is shown once for each run of them.
pub(super) fn nest(lines: &Lines, pieces: &[Piece], schema: &Schema) -> Tree<Source> {
    let mut containers = Containers::new(pieces);
    let shown = lines.all.iter().enumerate().filter(|(_, line)| !line.is_redundant);
    let parents: Vec<_> = shown.map(|(index, line)| (index, containers.add(&line.parents))).collect();
    containers.finish();
    let mut paths: Vec<(usize, Vec<usize>)> =
        parents.into_iter().map(|(line, parent)| (line, containers.path(parent))).collect();
    gather_tables(&mut paths, &containers);

    let mut tree = Tree::<Source>::default();
    // The node that each container was last shown as.
    let mut nodes: Vec<Option<usize>> = vec![None; containers.all.len()];
    for (line, path) in paths {
        let lost_parent = path.first().and_then(|outermost| containers.all[*outermost].lost_parent);
        let stored_parent = lost_parent.map(|parent| Arc::clone(&containers.all[parent].node));
        let (mut at, mut source) = (ROOT, Source { stored_parent, ..Source::default() });
        for index in path {
            let Container { node, is_whole, .. } = &containers.all[index];
            if !schema.knows_node(node.kind()) {
                source.unknown.push(Arc::clone(node));
                source.stored_parent = Some(Arc::clone(node));
                continue;
            }
            let last = tree[at].children.last().copied();
            let merges = |last: &usize| {
                let Branch { node: other, children, .. } = &tree[*last];
                node.is(JOINS) && !is_whole && !children.is_empty() && other.has_same_markup(node)
            };
            let open =
                nodes[index].filter(|shown| tree[*shown].parent == at && (*is_whole || Some(*shown) == last));
            at = open.or(last.filter(merges)).unwrap_or_else(|| {
                let (source, id) = (std::mem::take(&mut source), lines.all[line].node.id());
                match nodes[index] {
                    None => {
                        tree.add(at, Arc::clone(node), Source { stored: Some(Arc::clone(node)), ..source })
                    }
                    Some(_) => tree.add(at, Arc::new(node.with(ID, format!("{id}~{}", node.id()))), source),
                }
            });
            nodes[index] = Some(at);
            source = Source { stored_parent: Some(Arc::clone(node)), ..Source::default() };
        }
        let node = &lines.all[line].node;
        tree.add(at, Arc::clone(node), Source { stored: Some(Arc::clone(node)), line: Some(line), ..source });
    }
    tree
}

/// Puts the lines of each table where most of them are, so that a cell which was added meanwhile does not hold back a
/// table that moves, or pull it before a new paragraph.
fn gather_tables(paths: &mut Vec<(usize, Vec<usize>)>, containers: &Containers<'_>) {
    let table_of =
        |(_, path): &(usize, Vec<usize>)| path.iter().copied().find(|index| containers.all[*index].is_whole);
    let mut longest: SortedMap<usize, Range<usize>> = SortedMap::new();
    let (mut start, mut scattered) = (0, SortedSet::new());
    for run in paths.chunk_by(|a, b| table_of(a) == table_of(b)) {
        if let Some(table) = table_of(&run[0]) {
            let known = longest.entry(table).or_insert(start..start);
            scattered.extend((known.start != start).then_some(table));
            if run.len() > known.len() {
                *known = start..start + run.len();
            }
        }
        start += run.len();
    }
    if !scattered.is_empty() {
        let mut places: SortedMap<usize, Vec<_>> = SortedMap::new();
        for (index, path) in paths.drain(..).enumerate() {
            let place = table_of(&path).and_then(|table| longest.get(&table)).map_or(index, |run| run.start);
            places.entry(place).or_default().push(path);
        }
        paths.extend(places.into_values().flatten());
    }
}
