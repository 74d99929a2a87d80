//! [`Place`]: the container that a JavaScript handle refers to.
//!
//! A handle holds an *address*, which is a JSON pointer with ids in place of indices: `~#ID` is an element of a list,
//! and `~@ID` the data of a tree node. A handle therefore follows its container when that moves. A key
//! that is followed by `~=NUMBER` is a record that existed when the handle was made, in the generation with that number.
//!
//! A step may end with an [anchor](crate::anchor), `~:ID`, which names the container that was there when the handle was
//! made. While that container exists, the address leads to it wherever it is, and the steps up to there do not count.

use std::borrow::Cow;
use std::ops::Range;

use crdt::doc::{ListMut, MapMut, Ref, Scalar, TextMut, TreeMut, Tx, Value};
use crdt::internal::ShownNode;
use crdt::internal::unescape_key;
use crdt::{Doc, Dot};
use wasm_bindgen::JsValue;

use crate::anchor;
use crate::convert::parse_dot;
use crate::error::{Result, error, range_error, type_error};

/// What a [handle](crate::handle) has been resolved to.
pub(crate) enum Resolved {
    Node(ShownNode),
    /// The container has to be looked up, and need not exist.
    Address(String),
}

impl Resolved {
    pub(crate) const ROOT: Resolved = Resolved::Address(String::new());
}

enum Step {
    /// The bytes of the pointer that have the key, escaped.
    Key(Range<usize>),
    Element(usize),
    Node(Dot),
}

/// The way to a container in the present state of a document.
pub(crate) struct Place {
    /// Each step, with the length of the pointer before it.
    steps: Vec<(usize, Step)>,
    pointer: String,
    is_adrift: bool,
}

/// What an edit expects at its address. Of several containers under one key, a document shows the first in the order
/// of these variants, so an edit of a later one would have no visible effect.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Target {
    /// A text, or a value that replaces whatever is there.
    Shown,
    /// A set, which continues from a list of plain values.
    Set,
    List,
    Map,
    Tree,
    Leaf,
}

/// Where a container is within its parent.
pub(crate) enum Slot<'s, 'a> {
    Root(&'s mut MapMut<'a>),
    Key(&'s mut MapMut<'a>, &'s str),
    Element(&'s mut ListMut<'a>, usize),
    Node(&'s mut TreeMut<'a>, Dot),
}

pub(crate) fn check_depth(depth: usize) -> Result<()> {
    if depth > Doc::MAX_DEPTH {
        return Err(range_error(format_args!("a document nests at most {} levels", Doc::MAX_DEPTH)));
    }
    Ok(())
}

/// The JSON pointer of a container; `None` if a record, an element or a node on the way is gone.
pub(crate) fn pointer_of<'a>(doc: &Doc, at: &'a Resolved) -> Result<Option<Cow<'a, str>>> {
    let address = match at {
        Resolved::Node(node) => return Ok(doc.pointer_of_shown(*node).map(Cow::Owned)),
        Resolved::Address(address) => address,
    };
    if !address.bytes().any(|byte| byte == b'~' || byte.is_ascii_digit()) {
        return Ok(Some(address.into()));
    }
    Ok(Place::find(doc, at)?.filter(|place| place.is_unambiguous(doc)).map(|place| place.pointer.into()))
}

/// The JSON pointer of the innermost container on the way that is known by its id, and the address from there on.
fn start_of<'a>(doc: &Doc, at: &'a Resolved) -> Option<(String, &'a str)> {
    match at {
        Resolved::Node(node) => Some((doc.pointer_of_shown(*node)?, "")),
        Resolved::Address(address) => {
            let anchored = if doc.has_moves() { anchor::innermost(doc, address) } else { None };
            Some(anchored.unwrap_or((String::new(), address)))
        }
    }
}

impl Place {
    fn find(doc: &Doc, at: &Resolved) -> Result<Option<Self>> {
        let Some((mut pointer, rest)) = start_of(doc, at) else { return Ok(None) };
        let mut steps = steps_to(doc, &pointer);
        for segment in rest.split('/').skip(1) {
            let (segment, _) = anchor::split(segment);
            let start = pointer.len();
            let step = if let Some(id) = segment.strip_prefix("~#") {
                let Some(index) = doc.element_index(&pointer, parse_dot(id)?) else { return Ok(None) };
                pointer += &format!("/{index}");
                Step::Element(index)
            } else if let Some(id) = segment.strip_prefix("~@") {
                let node = parse_dot(id)?;
                let Some(row) = doc.tree(&pointer).and_then(|tree| tree.row(node)) else { return Ok(None) };
                pointer += &format!("/{row}/data");
                Step::Node(node)
            } else {
                let (key, generation) = segment.split_once("~=").unzip();
                let key = key.unwrap_or(segment);
                pointer.extend(["/", key]);
                if generation.is_some_and(|generation| is_deleted(doc, &pointer, generation)) {
                    return Ok(None);
                }
                Step::Key(start + 1..pointer.len())
            };
            steps.push((start, step));
        }
        let is_adrift = doc.has_moves() && anchor::is_in(rest);
        Ok(Some(Place { steps, pointer, is_adrift }))
    }

    /// Whether the pointer means this place. Below a list, it would take a key such as `0` for an index.
    fn is_unambiguous(&self, doc: &Doc) -> bool {
        self.steps.iter().all(|(start, step)| {
            let parent = || doc.at_pointer(&self.pointer[..*start]);
            !matches!(step, Step::Key(key) if self.pointer[key.clone()].parse::<usize>().is_ok())
                || parent().is_map()
                || !parent().exists()
        })
    }

    /// `None` if there cannot be anything at the address.
    pub(crate) fn for_read(doc: &Doc, at: &Resolved) -> Result<Option<Self>> {
        Ok(Self::find(doc, at)?.filter(|place| place.depth() <= Doc::MAX_DEPTH))
    }

    /// Fails unless the container can be edited, and the edit would show.
    pub(crate) fn for_edit(doc: &Doc, at: &Resolved, target: Target) -> Result<Self> {
        let place = Self::find(doc, at)?.ok_or_else(removed)?;
        let has_children = matches!(target, Target::List | Target::Map | Target::Tree);
        check_depth(place.depth() + usize::from(has_children))?;
        place.check_shown(doc, target)?;
        Ok(place)
    }

    /// Checks each container from here outwards, until one is shown: those around that one are shown too.
    fn check_shown(&self, doc: &Doc, mut target: Target) -> Result<()> {
        let (mut end, is_unambiguous) = (self.pointer.len(), self.is_unambiguous(doc));
        for (start, step) in self.steps.iter().rev() {
            let pointer = &self.pointer[..end];
            let is_shown = match (step, target) {
                (Step::Node(_), _) => true,
                (_, Target::Map) => doc.at_pointer(pointer).is_map(),
                (_, Target::List) => doc.at_pointer(pointer).list_len().is_some(),
                _ => false,
            };
            if is_shown && is_unambiguous {
                break;
            }
            if !is_shown && is_hidden(doc, pointer, target) {
                return Err(other_type(pointer));
            }
            end = *start;
            target = match step {
                Step::Key(_) => Target::Map,
                Step::Element(_) => Target::List,
                Step::Node(_) => Target::Tree,
            };
        }
        Ok(())
    }

    pub(crate) fn pointer(&self) -> &str {
        &self.pointer
    }

    pub(crate) fn depth(&self) -> usize {
        self.steps.len()
    }

    /// Whether the container of the last anchor is gone, in a document that has moves.
    pub(crate) fn is_adrift(&self) -> bool {
        self.is_adrift
    }

    pub(crate) fn is_under_key(&self) -> bool {
        matches!(self.steps.last(), Some((_, Step::Key(_))))
    }

    /// Splits off the last key and the indices after it. Returns the map that has this key, and the pointer from there.
    pub(crate) fn in_enclosing_map(mut self) -> (Self, String) {
        let last_key = self.steps.iter().rposition(|(_, step)| matches!(step, Step::Key(_))).unwrap_or(0);
        let rest = self.pointer.split_off(self.steps.get(last_key).map_or(0, |(start, _)| *start));
        self.steps.truncate(last_key);
        (self, rest)
    }

    pub(crate) fn edit(&self, tx: &mut Tx<'_>, edit: Edit<'_>) -> Result<()> {
        self.descend(Slot::Root(tx), &self.steps, edit)
    }

    fn descend(&self, slot: Slot<'_, '_>, steps: &[(usize, Step)], edit: Edit<'_>) -> Result<()> {
        let Some(((_, step), rest)) = steps.split_first() else { return edit(slot) };
        match step {
            Step::Key(key) => {
                let key = unescape_key(&self.pointer[key.clone()]);
                slot.with_map(|map| self.descend(Slot::Key(map, &key), rest, edit))
            }
            Step::Element(index) => self.descend(Slot::Element(&mut slot.list()?, *index), rest, edit),
            Step::Node(node) => self.descend(Slot::Node(&mut slot.tree()?, *node), rest, edit),
        }
    }
}

/// The steps of a JSON pointer, each with the length of the pointer before it.
fn steps_to(doc: &Doc, pointer: &str) -> Vec<(usize, Step)> {
    let mut steps = Vec::new();
    let mut end = 0;
    let mut segments = pointer.split('/').skip(1);
    while let Some(segment) = segments.next() {
        let start = end;
        end += 1 + segment.len();
        let item = segment.parse().ok().and_then(|index| item_step(doc, &pointer[..start], index));
        if let Some(Step::Node(_)) = item {
            // The row of a node is followed by `data`.
            end += segments.next().map_or(0, |data| 1 + data.len());
        }
        steps.push((start, item.unwrap_or(Step::Key(start + 1..end))));
    }
    steps
}

/// The step to an index of a list or a tree; `None` if the parent is neither.
fn item_step(doc: &Doc, parent: &str, index: usize) -> Option<Step> {
    if doc.at_pointer(parent).list_len().is_some() {
        return Some(Step::Element(index));
    }
    doc.tree(parent)?;
    match doc.get(&format!("{parent}/{index}/id"))? {
        Value::Scalar(Scalar::Str(node)) => parse_dot(&node).ok().map(Step::Node),
        _ => None,
    }
}

/// The address that follows what is at a JSON pointer now.
pub(crate) fn of_pointer(doc: &Doc, pointer: &str) -> String {
    let steps = steps_to(doc, pointer);
    let mut address = String::new();
    for (nth, (start, step)) in steps.iter().enumerate() {
        let end = steps.get(nth + 1).map_or(pointer.len(), |(next, _)| *next);
        match step {
            Step::Element(index) => {
                if let Some(element) = doc.element_id(&pointer[..*start], *index) {
                    address += &format!("/~#{element}");
                }
            }
            Step::Node(node) => address += &format!("/~@{node}"),
            Step::Key(_) => {
                address += &pointer[*start..end];
                push_generation(&mut address, doc, &pointer[..end]);
            }
        }
        anchor::push(&mut address, doc, &pointer[..end]);
    }
    address
}

/// Extends the address of the map at a JSON pointer, so that edits through it fail once that map has been deleted.
pub(crate) fn bind_to_record(address: &mut String, doc: &Doc, pointer: &str) {
    if push_generation(address, doc, pointer) {
        anchor::push(address, doc, pointer);
    }
}

/// Appends the generation of the map at a JSON pointer. Returns whether there is such a map.
fn push_generation(address: &mut String, doc: &Doc, pointer: &str) -> bool {
    let record = Some(doc.at_pointer(pointer)).filter(Ref::is_map);
    let Some(generation) = record.and_then(|record| record.map_generation()) else { return false };
    *address += &format!("~={generation}");
    true
}

/// A map that has only lost its last key does not exist either, but it keeps its generation.
fn is_deleted(doc: &Doc, pointer: &str, generation: &str) -> bool {
    let record = doc.at_pointer(pointer);
    !record.exists() && record.map_generation() != generation.parse().ok()
}

fn is_hidden(doc: &Doc, pointer: &str, target: Target) -> bool {
    let has_text = || doc.text(pointer).is_some_and(|text| !text.is_empty());
    let has_list = || doc.at_pointer(pointer).list_len().is_some_and(|len| len > 0);
    target > Target::Shown && has_text() || target > Target::List && has_list()
}

pub(crate) fn other_type(pointer: &str) -> JsValue {
    type_error(format_args!("{pointer} holds a value of another type; delete or replace it first"))
}

/// It is not generic, which keeps the module small.
pub(crate) type Edit<'e> = &'e mut dyn FnMut(Slot<'_, '_>) -> Result<()>;

fn removed() -> JsValue {
    error("the record, list element or tree node of this handle has been removed")
}

impl<'s, 'a> Slot<'s, 'a> {
    pub(crate) fn with_map<R>(self, edit: impl FnOnce(&mut MapMut<'_>) -> Result<R>) -> Result<R> {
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
