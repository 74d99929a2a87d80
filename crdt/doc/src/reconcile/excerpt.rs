//! [`Excerpt`]: a copy of a part of a document, with everything that plain data leaves out.

use std::collections::BTreeMap;

use crdt_core::Dot;
use crdt_core::tree::NodeId;

use crate::convert::hydrate::keys_of;
use crate::path::{ContainerType, Key, Name, Path};
use crate::state::marks::{Index, Rank, Style};
use crate::text::Text;
use crate::{Doc, Expand, Scalar, Value};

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
pub struct Excerpt(pub(super) Part);

impl Doc {
    /// Copies the value at a JSON pointer that leads through maps and lists. The empty pointer is the whole
    /// document. [`Excerpt`] has an example.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let doc = Doc::new(ReplicaId::from_u128(1));
    /// assert!(doc.excerpt("").is_some() && doc.excerpt("/draft").is_none());
    /// ```
    pub fn excerpt(&self, pointer: &str) -> Option<Excerpt> {
        let mut path = Path::default();
        for key in keys_of(pointer) {
            let name = match path.parent().map_or(ContainerType::Map, |(_, key)| key.ty) {
                ContainerType::Map => Name::from(key.as_str()),
                ContainerType::List => Name::Item(self.element(&path, key.parse().ok()?)?),
                _ => return None,
            };
            path.push(self.shown(&path, &name)?);
        }
        Some(Excerpt(Part::at(self, &path)))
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

pub(super) type Entries = BTreeMap<String, Part>;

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
pub(super) type Formats = BTreeMap<String, BTreeMap<usize, Option<(Scalar, Expand)>>>;

impl Part {
    /// What a map or list shows under a name.
    pub(super) fn named(doc: &Doc, parent: &Path, name: &Name) -> Option<Part> {
        Some(Part::at(doc, &parent.child(doc.shown(parent, name)?)))
    }

    fn at(doc: &Doc, path: &Path) -> Part {
        match path.parent().map_or(ContainerType::Map, |(_, key)| key.ty) {
            ContainerType::Map => Part::Map(entries(doc, path)),
            ContainerType::Text => {
                let text = doc.texts.get(path);
                Part::Text(RichText {
                    string: text.map(Text::to_string).unwrap_or_default(),
                    formats: text.map(|text| formats(text, doc.marks_of(path))).unwrap_or_default(),
                })
            }
            ContainerType::List => {
                let null = || Part::Leaf(ContainerType::Register, Scalar::Null.into());
                let element = |id| (id, Part::named(doc, path, &Name::Item(id)).unwrap_or_else(null));
                Part::List(doc.elements(path).into_iter().map(element).collect())
            }
            ContainerType::Tree => {
                let row = |(depth, node)| Row { node, depth, data: node_data(doc, path, node) };
                Part::Tree(doc.tree_view(path.clone()).iter().flat_map(|view| view.walk()).map(row).collect())
            }
            ty => Part::Leaf(ty, doc.value_of(path).unwrap_or(Scalar::Null.into())),
        }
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
                Value::List(rows.iter().map(|each| Value::Map(row(each).into())).collect())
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
    Value::Map(entries.iter().map(|(key, part)| (key.clone(), part.value())).collect())
}

pub(super) fn entries(doc: &Doc, map: &Path) -> Entries {
    let mut entries = Entries::new();
    for child in doc.keys_below(map, doc.children(map)) {
        if let Some(key) = child.name.as_str().filter(|key| !entries.contains_key(*key))
            && let Some(part) = Part::named(doc, map, &Name::from(key))
        {
            entries.insert(key.to_owned(), part);
        }
    }
    entries
}

pub(super) fn node_data(doc: &Doc, tree: &Path, node: NodeId) -> Entries {
    entries(doc, &tree.child(Key::item(node, ContainerType::Map)))
}

pub(super) fn formats(text: &Text, index: Option<&Index>) -> Formats {
    let mut formats = Formats::new();
    let Some(index) = index else { return formats };
    let mut edges: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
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
