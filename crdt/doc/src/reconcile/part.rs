//! [`Part`]: a copy of a container, with everything that plain data leaves out: types, marks and ids.

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::tree::NodeId;

use crate::api::read::tree::TreeView;
use crate::state::State;
use crate::state::marks::{Expand, Index, Rank, Style};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::text::Text;
use crate::value::{Scalar, Value};

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Part {
    /// A container that holds only plain values.
    Leaf(ContainerType, Value),
    Text(String, Formats),
    Map(Entries),
    List(Vec<(Dot, Part)>),
    /// The nodes in depth-first order.
    Tree(Vec<Row>),
}

type Entries = SortedMap<String, Part>;

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Row {
    pub(super) node: NodeId,
    pub(super) depth: usize,
    /// Always a map.
    pub(super) data: Part,
}

/// For each attribute, the positions at which its value changes, with the value from there on.
pub(super) type Formats = SortedMap<String, SortedMap<usize, Option<(Scalar, Expand)>>>;

impl Part {
    /// What a map or list shows under a name.
    pub(super) fn named(state: &State, parent: &Path, name: &Name) -> Option<Part> {
        Some(Part::at(state, &state.shown_path(parent, name)?))
    }

    pub(super) fn at(state: &State, path: &Path) -> Part {
        match path.parent().map_or(ContainerType::Map, |(_, key)| key.ty) {
            ContainerType::Map => Part::Map(entries(state, path)),
            ContainerType::Text => {
                let text = state.texts().get(path);
                let formats = text.map(|text| formats(text, state.marks_of(path))).unwrap_or_default();
                Part::Text(text.map(Text::to_string).unwrap_or_default(), formats)
            }
            ContainerType::List => {
                let null = || Part::Leaf(ContainerType::Register, Scalar::Null.into());
                let element = |id| (id, Part::named(state, path, &Name::Item(id)).unwrap_or_else(null));
                Part::List(state.elements(path).into_iter().map(element).collect())
            }
            ContainerType::Tree => {
                let row = |(depth, node)| Row { node, depth, data: node_data(state, path, node) };
                Part::Tree(
                    TreeView::new(state, path.clone()).iter().flat_map(|view| view.walk()).map(row).collect(),
                )
            }
            ty => Part::Leaf(ty, state.value_of(path).unwrap_or(Scalar::Null.into())),
        }
    }

    /// The part that some keys lead to, through maps and lists.
    pub(super) fn below(&self, keys: &[String]) -> Option<&Part> {
        let mut part = self;
        for key in keys {
            part = match part {
                Part::Map(entries) => entries.get(key)?,
                Part::List(elements) => &elements.get(key.parse::<usize>().ok()?)?.1,
                _ => return None,
            };
        }
        Some(part)
    }

    pub(super) fn ty(&self) -> ContainerType {
        match self {
            Part::Leaf(ty, _) => *ty,
            Part::Text(..) => ContainerType::Text,
            Part::Map(_) => ContainerType::Map,
            Part::List(_) => ContainerType::List,
            Part::Tree(_) => ContainerType::Tree,
        }
    }

    /// Whether a list element that holds `old` can be edited to hold this part.
    pub(super) fn continues(&self, old: &Part) -> bool {
        use ContainerType::{List, Map, Register, Text};
        old.ty() == self.ty() && matches!(self.ty(), Register | Text | Map | List)
    }

    /// The content as plain data, without the ids of tree nodes.
    pub(super) fn value(&self) -> Value {
        match self {
            Part::Leaf(_, value) => value.clone(),
            Part::Text(string, _) => string.as_str().into(),
            Part::Map(entries) => {
                Value::map_of(entries.iter().map(|(key, part)| (key.clone(), part.value())))
            }
            Part::List(elements) => Value::List(elements.iter().map(|(_, part)| part.value()).collect()),
            Part::Tree(rows) => {
                let row = |row: &Row| [("data".into(), row.data.value()), ("depth".into(), row.depth.into())];
                Value::List(rows.iter().map(|each| Value::map_of(row(each))).collect())
            }
        }
    }

    /// How many levels of a document the content takes below this part. A tree takes as many as its rows
    /// have as plain data if `is_element`, because a list cannot hold a tree.
    pub(super) fn height(&self, is_element: bool) -> usize {
        let height = match self {
            Part::Leaf(_, Value::List(_)) if is_element => Some(1),
            Part::Leaf(..) | Part::Text(..) => None,
            Part::Map(entries) => entries.values().map(|part| 1 + part.height(false)).max(),
            Part::List(elements) => elements.iter().map(|(_, part)| 1 + part.height(true)).max(),
            Part::Tree(_) if is_element => Some(height_of(&self.value())),
            Part::Tree(rows) => rows.iter().map(|row| 1 + row.data.height(false)).max(),
        };
        height.unwrap_or(0)
    }
}

fn height_of(value: &Value) -> usize {
    let highest = match value {
        Value::Scalar(_) => None,
        Value::List(items) => items.iter().map(height_of).max(),
        Value::Map(entries) => entries.values().map(height_of).max(),
    };
    highest.map_or(0, |height| height + 1)
}

/// The container that some keys lead to from the one at `path`, through maps and lists.
pub(super) fn path_below(state: &State, mut path: Path, keys: &[String]) -> Option<Path> {
    for key in keys {
        let name = match path.parent().map_or(ContainerType::Map, |(_, key)| key.ty) {
            ContainerType::Map => Name::from(key.as_str()),
            ContainerType::List => Name::Item(state.element(&path, key.parse().ok()?)?),
            _ => return None,
        };
        path = state.shown_path(&path, &name)?;
    }
    Some(path)
}

fn entries(state: &State, map: &Path) -> Entries {
    let mut entries = Entries::new();
    for child in state.view_at(map).candidate_keys() {
        if let Some(key) = child.name.as_str().filter(|key| !entries.contains_key(*key))
            && let Some(part) = Part::named(state, map, &Name::from(key))
        {
            entries.insert(key.to_owned(), part);
        }
    }
    entries
}

pub(super) fn node_data(state: &State, tree: &Path, node: NodeId) -> Part {
    Part::at(state, &tree.child(Key::item(node, ContainerType::Map)))
}

pub(super) fn formats(text: &Text, index: Option<&Index>) -> Formats {
    let mut formats = Formats::new();
    let Some(index) = index else { return formats };
    let mut edges: SortedMap<usize, Vec<&str>> = SortedMap::new();
    for placed in index.between(Rank::before(0), Rank::behind(text.len()), text) {
        for pos in [placed.start.pos, placed.end.pos].into_iter().filter(|pos| *pos < text.len()) {
            edges.entry(pos).or_default().push(&placed.mark.key);
        }
    }
    for (pos, keys) in edges {
        let style = Style::of(index.at(pos, text));
        for key in keys {
            let format = style.get(key).map(|mark| (mark.value.clone(), mark.expand()));
            let before = formats.get(key).and_then(|changes| changes.values().next_back()?.as_ref());
            if before != format.as_ref() {
                formats.entry(key.to_owned()).or_default().insert(pos, format);
            }
        }
    }
    formats
}
