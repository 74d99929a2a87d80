//! Writes a value whose containers a schema has chosen, with the edits that an app would make through their handles.

use crdt::Dot;
use crdt::doc::{ListMut, MapMut, Scalar, TreeMut};
use crdt::tree::Position;
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;
use crate::error::Result;
use crate::handle::Handle;
use crate::leaves::Leaf;
use crate::pack::tag;
use crate::unpack::{Unpacker, malformed};

/// A value that TypeScript has checked against its schema.
enum Typed<'a> {
    Plain(Scalar),
    Text(&'a str),
    /// A leaf, and what is written to it, in order.
    Leaf(Leaf, Vec<Scalar>),
    List(Vec<Typed<'a>>),
    Map(Map<'a>),
    /// The depth and the data of each node, parents first.
    Tree(Vec<(usize, Typed<'a>)>),
}

struct Map<'a> {
    /// Whether its keys are data, which must show even if their values are blank.
    is_record: bool,
    /// Whether it has no content other than empty containers.
    is_empty: bool,
    entries: Vec<(&'a str, Typed<'a>)>,
}

impl<'a> Typed<'a> {
    fn unpack(from: &mut Unpacker<'a>) -> Result<Self> {
        Ok(match from.byte()? {
            tag::TEXT => Typed::Text(from.string()?),
            tag::LEAF => {
                let leaf = Leaf::from_byte(from.byte()?).ok_or_else(malformed)?;
                Typed::Leaf(leaf, from.items(Unpacker::scalar)?)
            }
            tag::ARRAY => Typed::List(from.items(Typed::unpack)?),
            tag::MAP => Typed::Map(Map {
                is_record: from.byte()? != 0,
                is_empty: from.byte()? != 0,
                entries: from.items(|entry| Ok((entry.string()?, Typed::unpack(entry)?)))?,
            }),
            tag::TREE => Typed::Tree(from.items(|row| Ok((row.length()?, Typed::unpack(row)?)))?),
            tag => Typed::Plain(from.scalar_after(tag)?),
        })
    }

    /// How many levels lie below it.
    fn height(&self) -> usize {
        let below = match self {
            Typed::List(elements) => elements.iter().map(Typed::height).max(),
            Typed::Map(map) => map.entries.iter().map(|(_, entry)| entry.height()).max(),
            Typed::Tree(rows) => rows.iter().map(|(_, data)| data.height()).max(),
            _ => return 0,
        };
        1 + below.unwrap_or(0)
    }

    /// Whether it has only disabled flags, for which nothing is written.
    fn is_blank(&self) -> bool {
        match self {
            Typed::Leaf(leaf, writes) => leaf.is_flag() && writes.is_empty(),
            Typed::Map(map) => !map.is_empty && map.entries.iter().all(|(_, entry)| entry.is_blank()),
            _ => false,
        }
    }

    /// Writes it under an empty key. An empty container is kept, so that other programs find it and edit it in place.
    fn fill(&self, map: &mut MapMut<'_>, key: &str) -> Result<()> {
        match self {
            Typed::Plain(value) => map.put(key, value.clone()),
            Typed::Text("") => _ = map.create_text(key),
            Typed::Text(text) => map.text(key).insert(0, text),
            Typed::Leaf(leaf, writes) if writes.is_empty() && !leaf.is_flag() => _ = map.create_list(key),
            Typed::Leaf(leaf, writes) => {
                writes.iter().try_for_each(|value| leaf.write(map, key, value.clone()))?;
            }
            Typed::List(elements) if elements.is_empty() => _ = map.create_list(key),
            Typed::List(elements) => insert_elements(&mut map.new_list(key), 0, elements)?,
            Typed::Map(inner) if inner.is_empty => inner.fill(&mut map.create_map(key))?,
            Typed::Map(inner) => inner.fill(&mut map.new_map(key))?,
            Typed::Tree(rows) if rows.is_empty() => _ = map.create_list(key),
            Typed::Tree(rows) => create_nodes(&mut map.tree(key), rows)?,
        }
        Ok(())
    }

    /// Like [`fill`](Self::fill) in a new map, where the commonest fields need not look for earlier values.
    fn fill_field(&self, map: &mut MapMut<'_>, key: &str) -> Result<()> {
        let integer = |value: &Scalar| if let Scalar::Int(n) = value { Some(*n) } else { None };
        match self {
            Typed::Plain(value) => map.put_unused(key, value.clone()),
            Typed::Text(text) if !text.is_empty() => map.unused_text(key).insert(0, text),
            Typed::Leaf(Leaf::Counter, writes) => map.count_unused(key, writes.iter().filter_map(integer)),
            Typed::Leaf(Leaf::Set, members) if !members.is_empty() => map.insert_unused(key, members),
            _ => return self.fill(map, key),
        }
        Ok(())
    }

    /// Writes a flag, or a container that shows as an object or an array, in place of the value under a key.
    fn replace(&self, map: &mut MapMut<'_>, key: &str) -> Result<()> {
        if let Typed::Leaf(leaf, writes) = self
            && leaf.is_flag()
        {
            return leaf.write(map, key, Scalar::Bool(!writes.is_empty()));
        }
        if let Typed::Map(inner) = self {
            let mut empty =
                if inner.is_record { map.replace_with_map(key) } else { map.replace_with_struct(key) };
            return inner.fill(&mut empty);
        }
        map.begin_replacement(key);
        map.create_list(key);
        self.fill(map, key)
    }

    fn fill_map(&self, map: &mut MapMut<'_>) -> Result<()> {
        if let Typed::Map(inner) = self { inner.fill(map) } else { Err(malformed()) }
    }
}

impl Map<'_> {
    fn fill(&self, map: &mut MapMut<'_>) -> Result<()> {
        for (key, entry) in &self.entries {
            entry.fill_field(map, key)?;
            if self.is_record && entry.is_blank() && map.get(key).is_none() {
                entry.replace(map, key)?;
            }
        }
        Ok(())
    }
}

/// The elements have one schema, so either all are plain or none is.
fn insert_elements(list: &mut ListMut<'_>, start: usize, elements: &[Typed<'_>]) -> Result<()> {
    let mut scalars = Vec::new();
    for (element, index) in elements.iter().zip(start..) {
        match element {
            Typed::Plain(value) => scalars.push(value.clone()),
            Typed::Text(text) => list.insert_text(index).insert(0, text),
            Typed::List(inner) => insert_elements(&mut list.insert_list(index), 0, inner)?,
            element => element.fill_map(&mut list.insert_map(index))?,
        }
    }
    list.insert_all(start, scalars);
    Ok(())
}

fn create_nodes(tree: &mut TreeMut<'_>, rows: &[(usize, Typed<'_>)]) -> Result<()> {
    let mut ancestors: Vec<Dot> = Vec::new();
    for (depth, data) in rows {
        ancestors.truncate(*depth);
        let node = tree.create(ancestors.last().copied(), Position::Last);
        data.fill_map(&mut tree.data(node).ok_or_else(malformed)?)?;
        ancestors.push(node);
    }
    Ok(())
}

// The depth of a schema is checked when it is opened, but its container may have moved down since then. Each of these edits
// therefore passes on the height of its value.
#[wasm_bindgen]
impl RawDoc {
    /// Replaces the value under a key.
    #[wasm_bindgen(js_name = putTyped)]
    pub fn put_typed(&mut self, handle: &Handle, key: &str, value: &[u8]) -> Result<()> {
        let value = Typed::unpack(&mut Unpacker::new(value))?;
        self.edit_map(handle, 1 + value.height(), &mut |map| value.replace(map, key))
    }

    /// Writes the data of a new tree node.
    #[wasm_bindgen(js_name = fillTyped)]
    pub fn fill_typed(&mut self, handle: &Handle, data: &[u8]) -> Result<()> {
        let data = Typed::unpack(&mut Unpacker::new(data))?;
        self.edit_map(handle, data.height(), &mut |map| data.fill_map(map))
    }

    #[wasm_bindgen(js_name = insertTyped)]
    pub fn insert_typed(&mut self, handle: &Handle, index: usize, elements: &[u8]) -> Result<()> {
        let elements = Unpacker::new(elements).each(Typed::unpack)?;
        let height = 1 + elements.iter().map(Typed::height).max().unwrap_or(0);
        self.edit_list(handle, index, height, &mut |list| insert_elements(list, index, &elements))
    }
}
