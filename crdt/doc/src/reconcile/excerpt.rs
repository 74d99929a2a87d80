//! [`Excerpt`]: a copy of a part of a document, with everything that plain data leaves out.

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::tree::NodeId;

use super::arrangement::Arrangement;
use crate::api::read::tree::TreeView;
use crate::state::State;
use crate::state::marks::{Expand, Index, Rank, Style};
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::text::Text;
use crate::value::pointer::keys_of;
use crate::value::{Scalar, Value};

/// A copy of a document or of a part of it, for [`restore`](crate::MapMut::restore). Unlike a [`Value`], it
/// has the types of the containers, the marks of the texts, and the ids of list elements and tree nodes.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.map("draft").text("body").insert(0, "milk"));
/// let draft = doc.excerpt("/draft").unwrap();
/// doc.transact(1, |tx| tx.restore("/copy", &draft))?;
/// assert_eq!(doc.text("/copy/body").unwrap().to_string(), "milk");
/// # Ok::<(), crdt::doc::ValueError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Excerpt(pub(super) Part, pub(super) Arrangement);

impl Excerpt {
    pub(crate) fn new(state: &State, pointer: &str) -> Option<Excerpt> {
        let path = Excerpt::path_below(state, Path::default(), &keys_of(pointer))?;
        Some(Excerpt(Part::at(state, &path), Arrangement::of(state, path)))
    }

    /// An excerpt that is only ever restored as a copy.
    pub(super) fn of(part: Part) -> Excerpt {
        Excerpt(part, Arrangement::default())
    }

    /// The content that some keys lead to from the map at `path`.
    pub(super) fn below(state: &State, path: Path, keys: &[String]) -> Option<Excerpt> {
        Some(Excerpt::of(Part::at(state, &Excerpt::path_below(state, path, keys)?)))
    }

    fn path_below(state: &State, mut path: Path, keys: &[String]) -> Option<Path> {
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
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Part {
    /// A container that holds only plain values.
    Leaf(ContainerType, Value),
    Text(RichText),
    Map(Entries),
    List(Vec<(Dot, Part)>),
    /// The nodes in depth-first order.
    Tree(Vec<Row>),
}

pub(super) type Entries = SortedMap<String, Part>;

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Row {
    pub(super) node: NodeId,
    pub(super) depth: usize,
    pub(super) data: Entries,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) struct RichText {
    pub(super) string: String,
    pub(super) formats: Formats,
}

/// For each attribute, the positions at which its value changes, with the value from there on.
pub(super) type Formats = SortedMap<String, SortedMap<usize, Option<(Scalar, Expand)>>>;

impl Part {
    /// What a map or list shows under a name.
    pub(super) fn named(state: &State, parent: &Path, name: &Name) -> Option<Part> {
        Some(Part::at(state, &state.shown_path(parent, name)?))
    }

    fn at(state: &State, path: &Path) -> Part {
        match path.parent().map_or(ContainerType::Map, |(_, key)| key.ty) {
            ContainerType::Map => Part::Map(entries(state, path)),
            ContainerType::Text => {
                let text = state.texts().get(path);
                Part::Text(RichText {
                    string: text.map(Text::to_string).unwrap_or_default(),
                    formats: text.map(|text| formats(text, state.marks_of(path))).unwrap_or_default(),
                })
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
            Part::Text(_) => ContainerType::Text,
            Part::Map(_) => ContainerType::Map,
            Part::List(_) => ContainerType::List,
            Part::Tree(_) => ContainerType::Tree,
        }
    }

    /// The content as plain data, without the ids of tree nodes.
    pub(super) fn value(&self) -> Value {
        match self {
            Part::Leaf(_, value) => value.clone(),
            Part::Text(text) => text.string.as_str().into(),
            Part::Map(entries) => value_of(entries),
            Part::List(elements) => Value::List(elements.iter().map(|(_, part)| part.value()).collect()),
            Part::Tree(rows) => {
                let row =
                    |row: &Row| [("data".into(), value_of(&row.data)), ("depth".into(), row.depth.into())];
                Value::List(rows.iter().map(|each| Value::map_of(row(each))).collect())
            }
        }
    }

    /// How many levels of a document the content takes below this part. A tree takes as many as its rows
    /// have as plain data if `is_element`, because a list cannot hold a tree.
    pub(super) fn height(&self, is_element: bool) -> usize {
        let of_entries = |entries: &Entries| entries.values().map(|part| 1 + part.height(false)).max();
        let height = match self {
            Part::Leaf(_, Value::List(_)) if is_element => Some(1),
            Part::Leaf(..) | Part::Text(_) => None,
            Part::Map(entries) => of_entries(entries),
            Part::List(elements) => elements.iter().map(|(_, part)| 1 + part.height(true)).max(),
            Part::Tree(_) if is_element => Some(height_of(&self.value())),
            Part::Tree(rows) => rows.iter().map(|row| 1 + of_entries(&row.data).unwrap_or(0)).max(),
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

pub(super) fn value_of(entries: &Entries) -> Value {
    Value::map_of(entries.iter().map(|(key, part)| (key.clone(), part.value())))
}

pub(super) fn entries(state: &State, map: &Path) -> Entries {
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

pub(super) fn node_data(state: &State, tree: &Path, node: NodeId) -> Entries {
    entries(state, &tree.child(Key::item(node, ContainerType::Map)))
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
