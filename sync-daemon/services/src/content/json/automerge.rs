//! An automerge document as the [`Target`] of a JSON edit.
//!
//! New strings become texts, which is what Automerge's JavaScript clients read and write as strings. A text
//! takes an operation for each character, so the options can ask for plain strings instead.

use std::collections::HashMap;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ObjId, ObjType, Prop, ROOT, ReadDoc, ScalarValue, TextEncoding, hydrate};
use crdt::doc::{ElementMatch, Scalar, Value, match_elements, match_elements_by};
use crdt::internal::sorted::SortedMap;
use json_patch::jsonptr::{Pointer, PointerBuf};

use super::options::Rule;
use super::rich::{NewValue, RichText, not_a_text};
use super::target::{Outline, Source, Target, Views, check_shape, not_found};
use super::{JsonError, JsonErrorKind, JsonOptions};
use crate::content::automerge::node::{Content, Node};
use crate::content::automerge::plan::{Element, Plan};
use crate::content::automerge::text::set_string;
use crate::content::automerge::{Error, Slot, commit, paste, runs};

/// Appending starts another change after this many operations, because each takes 200 bytes until it is committed.
const CHANGE_OPERATIONS: usize = crdt::automerge::AutomergeDoc::FULL_CHANGE;

pub(super) struct AutomergeTarget<'a> {
    doc: &'a mut AutoCommit,
    now: u64,
    copies: SortedMap<PointerBuf, Node>,
    has_own_markers: bool,
}

impl<'a> AutomergeTarget<'a> {
    pub(super) fn new(doc: &'a mut AutoCommit, now: u64, options: &JsonOptions) -> Self {
        AutomergeTarget { doc, now, copies: SortedMap::new(), has_own_markers: options.has_own_markers() }
    }

    fn commit_if_full(&mut self) {
        if self.doc.pending_ops() >= CHANGE_OPERATIONS {
            commit(self.doc, self.now);
        }
    }

    /// The map, list or text at a path.
    fn object(&self, path: &Pointer) -> Result<ObjId, JsonError> {
        if path.is_root() {
            return Ok(ROOT);
        }
        let Slot { parent, prop } = self.slot(path)?;
        let found = self.doc.get(parent, prop).map_err(Error::from)?;
        found.map(|(_, id)| id).ok_or_else(|| not_found(path))
    }

    /// The slot of any path but the root.
    fn slot(&self, path: &Pointer) -> Result<Slot, JsonError> {
        let follow = || {
            let (first, rest) = path.split_front()?;
            rest.tokens().try_fold(Slot::in_root(&first.decoded()), |slot, key| {
                match self.doc.get(&slot.parent, slot.prop).ok()?? {
                    (automerge::Value::Object(ObjType::List), list) => {
                        Some(Slot::new(&list, key.decoded().parse::<usize>().ok()?))
                    }
                    (_, map) => Some(Slot::new(&map, &*key.decoded())),
                }
            })
        };
        follow().ok_or_else(|| not_found(path))
    }

    /// The list and the index that a path names.
    fn element(&self, path: &Pointer) -> Result<(ObjId, usize), JsonError> {
        match self.slot(path)? {
            Slot { parent, prop: Prop::Seq(index) } => Ok((parent, index)),
            _ => Err(not_found(path)),
        }
    }

    fn node(&self, path: &Pointer) -> Result<Option<Node>, JsonError> {
        Ok(if path.is_root() { Some(Node::root(self.doc)?) } else { Node::at(self.doc, &self.slot(path)?)? })
    }
}

impl Source for AutomergeTarget<'_> {
    fn outline(&self, path: &Pointer) -> Outline {
        if path.is_root() {
            return Outline::Map;
        }
        match self.slot(path).ok().and_then(|slot| self.doc.get(&slot.parent, slot.prop).ok()?) {
            Some((automerge::Value::Object(ObjType::Map | ObjType::Table), _)) => Outline::Map,
            Some((automerge::Value::Object(ObjType::List), list)) => Outline::List(self.doc.length(list)),
            Some(_) => Outline::Other,
            None => Outline::Absent,
        }
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        Ok(self.node(path)?.as_ref().map(Node::value))
    }

    fn formatted(&self, path: &Pointer) -> Result<Option<Views>, JsonError> {
        let Some(node) = self.node(path)?.filter(Node::has_formatting) else { return Ok(None) };
        let plain = node.value();
        let rich = crdt::internal::with_formatting(self.doc, &node.id, plain.clone());
        Ok(Some(Views { plain, rich }))
    }
}

impl Target for AutomergeTarget<'_> {
    /// Unlike a `Doc`, an automerge document has no sets, but has counters in lists.
    fn check(&self, path: &Pointer, value: &Value, _: bool, options: &JsonOptions) -> Result<(), JsonError> {
        if options.only(|rule, _| *rule == Rule::Set).is_some() {
            return Err(JsonError::new(JsonErrorKind::InvalidValue, "an automerge document has no sets"));
        }
        if let Some(others) = options.only(|rule, _| *rule != Rule::Counter) {
            check_shape(path, value, false, &others)?;
        }
        let counters =
            options.only(|rule, pattern| *rule == Rule::Counter && pattern.split('/').all(|key| key != "**"));
        counters.map_or(Ok(()), |counters| check_counters(path, value, &counters.at(path)))
    }

    fn has_blocks(&self) -> bool {
        false
    }

    fn is_text(&self, path: &Pointer) -> bool {
        self.object(path).is_ok_and(|id| self.doc.object_type(id) == Ok(ObjType::Text))
    }

    fn check_text(&self, text: &RichText) -> Result<(), JsonError> {
        let is_marker = |value: &Value| value.as_map().is_some_and(|fields| fields.contains_key("type"));
        let is_valid = text.runs()?.iter().all(|run| run.insert.as_str().is_some() || is_marker(run.insert));
        if is_valid { Ok(()) } else { Err(not_a_text()) }
    }

    fn set(&mut self, path: &Pointer, value: &NewValue, options: &JsonOptions) -> Result<(), JsonError> {
        let old = self.node(path)?;
        let plan = plan_json(old.as_ref(), &value.plain, &options.at(path));
        if let Some(root) = old.as_ref().filter(|_| path.is_root()) {
            return Ok(paste::apply_to_root(self.doc, root, plan)?);
        }
        let slot = self.slot(path)?;
        Ok(paste::apply(self.doc, &slot, old.as_ref(), plan)?)
    }

    fn insert(&mut self, path: &Pointer, value: &NewValue, options: &JsonOptions) -> Result<(), JsonError> {
        let (list, index) = self.element(path)?;
        let element = create(&value.plain, &options.at(path));
        Ok(self.doc.splice(&list, index, 0, vec![element]).map_err(Error::from)?)
    }

    fn set_text(&mut self, path: &Pointer, text: &RichText) -> Result<(), JsonError> {
        let (slot, old) = (self.slot(path)?, self.node(path)?);
        let new = runs::text_of(&text.runs()?, old.as_ref());
        // A plain string reuses no marker, and the second write turns its new characters into markers.
        if self.has_own_markers
            && let (Some(Node { id, content: Content::Text(now), .. }), Content::Text(then)) =
                (&old, &new.content)
        {
            set_string(self.doc, id, now, &then.string)?;
        }
        Ok(paste::at(self.doc, &slot, &new)?)
    }

    fn append(&mut self, path: &Pointer, more: Value, options: &JsonOptions) -> Result<(), JsonError> {
        let (object, options) = (self.object(path)?, options.at(path));
        match &more {
            Value::List(items) if items.is_empty() => {}
            Value::List(items) => {
                self.commit_if_full();
                let len = self.doc.length(&object);
                let values = (len..).zip(items).map(|(index, item)| create(item, &options.below(index)));
                self.doc.splice(&object, len, 0, Vec::from_iter(values)).map_err(Error::from)?;
            }
            Value::Map(entries) => {
                for (key, entry) in entries {
                    self.commit_if_full();
                    Slot::new(&object, key).put(self.doc, create(entry, &options.below(key)))?;
                }
            }
            Value::Scalar(_) => {
                let mut chars = more.as_str().unwrap_or_default().chars();
                while !chars.as_str().is_empty() {
                    self.commit_if_full();
                    let part: String = chars.by_ref().take(CHANGE_OPERATIONS).collect();
                    self.doc.splice_text(&object, self.doc.length(&object), 0, &part).map_err(Error::from)?;
                }
            }
        }
        Ok(())
    }

    fn wants_string_appended(&self, path: &Pointer, options: &JsonOptions) -> bool {
        !options.at(path).wants_plain_string()
    }

    fn remove(&mut self, path: &Pointer) -> Result<(), JsonError> {
        let slot = self.slot(path)?;
        Ok(self.doc.delete(&slot.parent, slot.prop).map_err(Error::from)?)
    }

    /// Automerge has no move, so the element is deleted and inserted again.
    fn move_element(&mut self, path: &Pointer, to: usize) -> Result<(), JsonError> {
        let ((list, _), node) = (self.element(path)?, self.node(path)?.ok_or_else(|| not_found(path))?);
        self.remove(path)?;
        Ok(paste::insert(self.doc, &list, to, &node)?)
    }

    fn copy(&mut self, path: &Pointer) -> Result<(), JsonError> {
        let node = self.node(path)?.ok_or_else(|| not_found(path))?;
        self.copies.insert(path.to_buf(), node);
        Ok(())
    }

    fn paste(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError> {
        let node = self.copies.get(from).ok_or_else(|| not_found(from))?;
        if path.is_root() {
            return Ok(paste::at_root(self.doc, node)?);
        }
        let slot = self.slot(path)?;
        Ok(paste::at(self.doc, &slot, node)?)
    }

    fn create_if_empty(&mut self) {
        if self.doc.pending_ops() == 0 {
            self.doc.empty_change(Default::default());
        }
    }
}

impl From<Error> for JsonError {
    fn from(error: Error) -> Self {
        let kind = if matches!(error, Error::TooDeep) {
            JsonErrorKind::TooDeep
        } else {
            JsonErrorKind::InvalidValue
        };
        JsonError::new(kind, error.to_string())
    }
}

/// The patterns of `counters` start at the value.
fn check_counters(path: &Pointer, value: &Value, counters: &JsonOptions) -> Result<(), JsonError> {
    let below =
        |key: &str, value| check_counters(&path.with_trailing_token(key), value, &counters.below(key));
    match value {
        Value::Scalar(Scalar::Null | Scalar::Int(_)) => Ok(()),
        _ if counters.is_empty() => Ok(()),
        _ if counters.selects(Rule::Counter) => {
            Err(JsonError::new(JsonErrorKind::InvalidValue, "a counter needs an integer").at(path))
        }
        Value::Scalar(_) => Ok(()),
        Value::List(items) => {
            items.iter().zip(0_usize..).try_for_each(|(item, index)| below(&index.to_string(), item))
        }
        Value::Map(entries) => entries.iter().try_for_each(|(key, entry)| below(key, entry)),
    }
}

/// The plan that makes `old` read as `new`. It keeps what JSON does not show, such as types and formatting.
fn plan_json<'a>(old: Option<&Node>, new: &'a Value, options: &JsonOptions) -> Plan<'a> {
    match (old.map(|old| &old.content), new) {
        (Some(Content::Map(old)), Value::Map(new)) => {
            let entries =
                new.iter().map(|(key, new)| (key, plan_json(old.get(key), new, &options.below(key))));
            Plan::Map(entries.collect())
        }
        (Some(Content::List(old)), Value::List(new)) => plan_list(old, new, options),
        (Some(Content::Text(_)), Value::Scalar(Scalar::Str(new))) => Plan::Characters(new),
        (Some(Content::Scalar(old)), Value::Scalar(new)) if Scalar::from(old) == *new => Plan::Keep,
        (Some(Content::Scalar(ScalarValue::Counter(_))), Value::Scalar(Scalar::Int(n))) => Plan::Counter(*n),
        (Some(Content::Scalar(old)), Value::Scalar(scalar)) => {
            Plan::Put(with_type_of(old, scalar, options).map_or_else(|| create(new, options), Into::into))
        }
        _ => Plan::Put(create(new, options)),
    }
}

fn plan_list<'a>(old: &[Node], new: &'a [Value], options: &JsonOptions) -> Plan<'a> {
    let old_values: Vec<Value> = old.iter().map(Node::value).collect();
    if old_values == new {
        return Plan::Keep;
    }
    let matches = match options.key_field() {
        Some(key) => match_elements_by(&old_values, new, key),
        None => match_elements(&old_values, new),
    };
    let mut elements = Vec::new();
    for (index, new) in new.iter().enumerate() {
        let plan = |from: usize| plan_json(Some(&old[from]), new, &options.below(index));
        match matches[index] {
            ElementMatch::Kept(from) if old_values[from] == *new => {
                elements.push(Element::Kept(from, Plan::Keep))
            }
            ElementMatch::Kept(from) => elements.push(Element::Kept(from, plan(from))),
            ElementMatch::Moved(from) => elements.push(Element::Moved(from, plan(from))),
            _ => match elements.last_mut() {
                Some(Element::New(batch)) => batch.push(create(new, &options.below(index))),
                _ => elements.push(Element::New(vec![create(new, &options.below(index))])),
            },
        }
    }
    Plan::List(elements)
}

/// The new value with the type of the old one, if JSON does not show that type and the options name no other.
fn with_type_of(old: &ScalarValue, new: &Scalar, options: &JsonOptions) -> Option<ScalarValue> {
    match (old, new) {
        (ScalarValue::Str(_), Scalar::Str(new)) if !options.selects(Rule::Text) => Some(new.as_str().into()),
        _ if options.selects(Rule::Counter) => None,
        (ScalarValue::Timestamp(_), Scalar::Int(n)) => Some(ScalarValue::Timestamp(*n)),
        (ScalarValue::Uint(_), Scalar::Int(n)) => u64::try_from(*n).ok().map(ScalarValue::Uint),
        (ScalarValue::F64(_), Scalar::Int(n)) if n.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => {
            Some(ScalarValue::F64(*n as f64))
        }
        _ => None,
    }
}

fn create(value: &Value, options: &JsonOptions) -> hydrate::Value {
    match value {
        Value::Scalar(Scalar::Int(n)) if options.selects(Rule::Counter) => ScalarValue::counter(*n).into(),
        Value::Scalar(Scalar::Str(string)) if !options.wants_plain_string() => {
            hydrate::Value::text(TextEncoding::UnicodeCodePoint, string)
        }
        Value::Scalar(scalar) => runs::scalar(scalar).into(),
        Value::List(items) => items
            .iter()
            .enumerate()
            .map(|(index, item)| create(item, &options.below(index)))
            .collect::<Vec<_>>()
            .into(),
        Value::Map(entries) => {
            let entries =
                entries.iter().map(|(key, entry)| (key.as_str(), create(entry, &options.below(key))));
            entries.collect::<HashMap<_, _>>().into()
        }
    }
}

/// Whether the number at a JSON pointer is a counter.
pub(super) fn is_counter(doc: &AutoCommit, path: &str) -> bool {
    let Ok(path) = Pointer::parse(path) else { return false };
    let mut object = automerge::ROOT;
    for token in path.tokens() {
        let key = token.decoded();
        let found = match (doc.object_type(&object), key.parse::<usize>()) {
            (Ok(automerge::ObjType::List), Ok(index)) => doc.get(&object, index),
            _ => doc.get(&object, &*key),
        };
        match found {
            Ok(Some((automerge::Value::Object(_), inner))) => object = inner,
            Ok(Some((value, _))) => return value.is_counter(),
            _ => return false,
        }
    }
    false
}
