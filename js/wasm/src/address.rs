//! [`Place`]: the container that a JavaScript handle refers to.
//!
//! A handle holds an *address*, which is a JSON pointer with ids in place of indices: `~#ID` is an element of a list,
//! and `~@ID` the data of a tree node. A handle therefore follows its container when that moves.

use std::borrow::Cow;

use crdt::doc::{ListMut, MapMut, TextMut, TreeMut, Tx};
use crdt::{Doc, Dot};

use crate::convert::parse_dot;
use crate::error::{Result, error, range_error, type_error};

enum Step<'a> {
    Key(Cow<'a, str>),
    Element(usize),
    Node(Dot),
}

/// An address, resolved in the present state of a document.
pub(crate) struct Place<'a> {
    steps: Vec<Step<'a>>,
    pointer: String,
}

/// Where a container is within its parent.
pub(crate) enum Slot<'s, 'a> {
    Root(&'s mut MapMut<'a>),
    Key(&'s mut MapMut<'a>, &'s str),
    Element(&'s mut ListMut<'a>, usize),
    Node(&'s mut TreeMut<'a>, Dot),
}

/// The key of an address that is directly in the document and needs no unescaping.
pub(crate) fn root_key(address: &str) -> Option<&str> {
    address.strip_prefix('/').filter(|key| !key.bytes().any(|byte| byte == b'/' || byte == b'~'))
}

/// The JSON pointer of an address; `None` if an element or a node on the way is gone.
pub(crate) fn pointer_of<'a>(doc: &Doc, address: &'a str) -> Result<Option<Cow<'a, str>>> {
    if !address.contains('~') {
        return Ok(Some(address.into()));
    }
    Ok(Place::find(doc, address)?.map(|place| place.pointer.into()))
}

impl<'a> Place<'a> {
    fn find(doc: &Doc, address: &'a str) -> Result<Option<Self>> {
        let (mut steps, mut pointer) = (Vec::new(), String::new());
        for segment in address.split('/').skip(1) {
            if let Some(id) = segment.strip_prefix("~#") {
                let Some(index) = doc.element_index(&pointer, parse_dot(id)?) else { return Ok(None) };
                pointer += &format!("/{index}");
                steps.push(Step::Element(index));
            } else if let Some(id) = segment.strip_prefix("~@") {
                let node = parse_dot(id)?;
                let Some(row) = doc.tree(&pointer).and_then(|tree| tree.row(node)) else { return Ok(None) };
                pointer += &format!("/{row}/data");
                steps.push(Step::Node(node));
            } else {
                pointer.extend(["/", segment]);
                let is_escaped = segment.contains('~');
                let key = if is_escaped {
                    segment.replace("~1", "/").replace("~0", "~").into()
                } else {
                    segment.into()
                };
                steps.push(Step::Key(key));
            }
        }
        Ok(Some(Place { steps, pointer }))
    }

    /// Fails unless the container can be edited.
    pub(crate) fn for_edit(doc: &Doc, address: &'a str) -> Result<Self> {
        let place = Self::find(doc, address)?.ok_or_else(removed)?;
        // An edit writes one level below its container.
        if place.steps.len() >= Doc::MAX_DEPTH {
            return Err(range_error(format_args!("a document nests at most {} levels", Doc::MAX_DEPTH)));
        }
        Ok(place)
    }

    pub(crate) fn pointer(&self) -> &str {
        &self.pointer
    }

    pub(crate) fn edit(&self, tx: &mut Tx<'_>, edit: Edit<'_>) -> Result<()> {
        descend(Slot::Root(tx), &self.steps, edit)
    }
}

/// It is not generic, which keeps the module small.
pub(crate) type Edit<'e> = &'e mut dyn FnMut(Slot<'_, '_>) -> Result<()>;

fn descend(slot: Slot<'_, '_>, steps: &[Step<'_>], edit: Edit<'_>) -> Result<()> {
    match steps.split_first() {
        None => edit(slot),
        Some((Step::Key(key), rest)) => slot.with_map(|map| descend(Slot::Key(map, key), rest, edit)),
        Some((Step::Element(index), rest)) => descend(Slot::Element(&mut slot.list()?, *index), rest, edit),
        Some((Step::Node(node), rest)) => descend(Slot::Node(&mut slot.tree()?, *node), rest, edit),
    }
}

fn removed() -> wasm_bindgen::JsValue {
    error("the list element or tree node of this handle has been removed")
}

impl<'s, 'a> Slot<'s, 'a> {
    pub(crate) fn with_map(self, edit: impl FnOnce(&mut MapMut<'_>) -> Result<()>) -> Result<()> {
        let mut map = match self {
            Slot::Root(map) => return edit(map),
            Slot::Key(map, key) => map.map(key),
            Slot::Element(list, index) => list.map(index).ok_or_else(removed)?,
            Slot::Node(tree, node) => tree.data(node).ok_or_else(removed)?,
        };
        edit(&mut map)
    }

    pub(crate) fn list(self) -> Result<ListMut<'s>> {
        match self {
            Slot::Element(list, index) => list.list(index).ok_or_else(removed),
            slot => slot.key().map(|(map, key)| map.list(key)),
        }
    }

    pub(crate) fn text(self) -> Result<TextMut<'s>> {
        match self {
            Slot::Element(list, index) => list.text(index).ok_or_else(removed),
            slot => slot.key().map(|(map, key)| map.text(key)),
        }
    }

    pub(crate) fn tree(self) -> Result<TreeMut<'s>> {
        self.key().map(|(map, key)| map.tree(key))
    }

    pub(crate) fn key(self) -> Result<(&'s mut MapMut<'a>, &'s str)> {
        match self {
            Slot::Key(map, key) => Ok((map, key)),
            _ => Err(type_error("this kind of container must be under a key of a map")),
        }
    }
}
