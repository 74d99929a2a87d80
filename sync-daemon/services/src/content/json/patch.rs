//! Applies a PUT, a merge patch (RFC 7386) or a JSON patch (RFC 6902) to a [`Draft`]. Nothing here writes.

use std::cell::Cell;

use crdt::doc::{Scalar, Value};
use crdt::internal::is_other_record;
use json_patch::jsonptr::{Pointer, PointerBuf};
use json_patch::{PatchOperation, TestOperation};
use serde_json::{Map, Value as Json};

use super::draft::{Draft, Element, not_a_container};
use super::parse::{self, check};
use super::target::{Outline, Source, Views, not_found};
use super::{JsonEdit, JsonError, JsonErrorKind, JsonOptions, convert, mistakes};

/// The most bytes that one patch may copy or move out of their arrays and objects. Each `copy` can double a
/// document.
const MAX_COPIED: usize = 16 << 20;

/// The most bytes that one patch may read. Each `test` can read the whole document.
const MAX_READ: usize = 256 << 20;

/// What a value counts for, in addition to its key and its string.
const BYTES_PER_VALUE: usize = 32;

/// The document as `edit` leaves it, and the length of the JSON text of the values that it copies.
pub(super) fn draft(
    doc: &dyn Source,
    edit: &JsonEdit,
    options: &JsonOptions,
) -> Result<(Draft, usize), JsonError> {
    let doc = &Metered { doc, read: Cell::new(0) };
    let mut patcher = Patcher { root: Draft::of_document(), doc, options, copied: 0, copied_text: 0 };
    match edit {
        JsonEdit::Put(json) | JsonEdit::MergePatch(json) if is_json_patch(json) => {
            let reason = "a document must be a JSON object, not an array; a list of operations needs PATCH with \
                          `Content-Type: application/json-patch+json`, or `put --patch`";
            return Err(JsonError::new(JsonErrorKind::InvalidValue, reason));
        }
        JsonEdit::Put(json) | JsonEdit::Initial(json) => patcher.add_json(Pointer::root(), json)?,
        JsonEdit::LongPut(object) => patcher.add_json(Pointer::root(), &parse::json(object.text())?)?,
        JsonEdit::MergePatch(patch) => {
            patcher.check_new(patch, Pointer::root())?;
            merge(&mut patcher.root, doc, patch)?;
            if options.has_movables() {
                gather_changes(&mut patcher.root, doc)?;
            }
        }
        JsonEdit::JsonPatch(operations) => {
            for (index, operation) in operations.iter().enumerate() {
                let locate =
                    |error: JsonError| error.at(operation.path()).in_operation(index, name(operation));
                patcher.apply(operation).map_err(locate)?;
            }
        }
    }
    Ok((patcher.root, patcher.copied_text))
}

fn merge(draft: &mut Draft, doc: &dyn Source, patch: &Json) -> Result<(), JsonError> {
    if let Json::Object(changes) = patch
        && let Draft::Map(map) = draft.open(doc)?
    {
        for (key, change) in changes {
            match map.get(doc, key) {
                _ if change.is_null() => _ = map.take(doc, key),
                Some(entry) => merge(entry, doc, change)?,
                None => _ = map.entries.insert(key.clone(), Some(merged_into_nothing(change))),
            }
        }
    } else {
        *draft = merged_into_nothing(patch);
    }
    Ok(())
}

/// Makes one new value of the innermost map that has all changes, because moves are found only within a value.
fn gather_changes(draft: &mut Draft, doc: &dyn Source) -> Result<(), JsonError> {
    let Draft::Map(map) = draft else { return Ok(()) };
    if map.entries.len() > 1 {
        *draft = Draft::New(draft.to_json(doc)?);
    } else if let Some(Some(only)) = map.entries.values_mut().next() {
        gather_changes(only, doc)?;
    }
    Ok(())
}

fn merged_into_nothing(patch: &Json) -> Draft {
    let mut json = Json::Null;
    json_patch::merge(&mut json, patch);
    Draft::New(json)
}

struct Patcher<'a> {
    root: Draft,
    doc: &'a dyn Source,
    options: &'a JsonOptions,
    /// The bytes that count towards [`MAX_COPIED`].
    copied: usize,
    /// The length of the same values as JSON text.
    copied_text: usize,
}

impl Patcher<'_> {
    fn apply(&mut self, operation: &PatchOperation) -> Result<(), JsonError> {
        match operation {
            PatchOperation::Add(add) => self.add_json(&add.path, &add.value),
            PatchOperation::Remove(remove) => self.take(&remove.path).map(drop),
            PatchOperation::Replace(replace) => self.replace(&replace.path, &replace.value),
            PatchOperation::Move(relocate) => self.relocate(&relocate.from, &relocate.path),
            PatchOperation::Copy(copy) => {
                let mut draft = self.root.find(self.doc, &copy.from)?.clone();
                draft.mark_duplicate();
                self.add_copy(&copy.path, draft)
            }
            PatchOperation::Test(test) => self.test(&test.path, &test.value),
        }
    }

    /// Checks a value that the request brings.
    fn check_new(&self, json: &Json, path: &Pointer) -> Result<(), JsonError> {
        if path.is_root() {
            mistakes::check_not_bare(check_root(json)?, self.doc, self.options)?;
        }
        check(json, path)?;
        mistakes::check_bytes(json, path, &mut || Draft::of_document().to_json(self.doc))
    }

    fn add_json(&mut self, path: &Pointer, json: &Json) -> Result<(), JsonError> {
        self.check_new(json, path)?;
        self.add(path, Draft::New(json.clone()))
    }

    fn add_copy(&mut self, path: &Pointer, draft: Draft) -> Result<(), JsonError> {
        let (json, mut draft) = (draft.to_json(self.doc)?, draft.into_copy());
        if path.is_root() {
            check_root(&json)?;
            draft.mark_duplicate();
        }
        let can_move = draft.origin().is_some_and(|origin| origin.can_move(self.doc));
        let is_free = can_move && self.has_stored_parents(path);
        self.admit(&json, path, is_free)?;
        self.admit_originals(&draft, path, is_free)?;
        self.add(path, draft)
    }

    /// Whether a path leads through no new value. Such a value is written with a copy of all that has moved into it.
    fn has_stored_parents(&mut self, mut path: &Pointer) -> bool {
        while let Some(parent) = path.parent() {
            let opened = self.root.find(self.doc, parent).and_then(|draft| draft.open(self.doc));
            if !opened.is_ok_and(|draft| draft.origin().is_some()) {
                return false;
            }
            path = parent;
        }
        true
    }

    /// Checks a value at its new place. Unless it `is_free`, it counts as copied.
    fn admit(&mut self, json: &Json, path: &Pointer, is_free: bool) -> Result<(), JsonError> {
        if is_free {
            return check(json, path);
        }
        self.copied += size(&convert::to_value(json.clone()));
        if self.copied > MAX_COPIED {
            let reason = format!("the patch copies and moves more than {} MiB", MAX_COPIED >> 20);
            return Err(JsonError::new(JsonErrorKind::TooLarge, reason));
        }
        self.copied_text += json.to_string().len();
        check(json, path)
    }

    /// A copy with changes is first written as it is stored, which may be larger or deeper than its draft.
    fn admit_originals(&mut self, draft: &Draft, path: &Pointer, is_free: bool) -> Result<(), JsonError> {
        if let Some(origin) =
            draft.origin().filter(|origin| origin.is_copy && !matches!(draft, Draft::Stored(_)))
        {
            self.admit(&Draft::Stored(origin.clone()).to_json(self.doc)?, path, is_free)?;
        }
        let mut children = draft.children().into_iter();
        children
            .try_for_each(|(key, child)| self.admit_originals(child, &path.with_trailing_token(key), is_free))
    }

    fn add(&mut self, path: &Pointer, draft: Draft) -> Result<(), JsonError> {
        let Some((parent, key)) = path.split_back() else {
            self.root = draft;
            return Ok(());
        };
        if self.options.is_rich() {
            self.open_empty_node(parent)?;
        }
        match self.root.find(self.doc, parent)?.open(self.doc)? {
            Draft::Map(map) => _ = map.entries.insert(key.decoded().into_owned(), Some(draft)),
            Draft::List(list) => list.elements.insert(list.gap(&key)?, Element::new(draft)),
            _ => return Err(not_a_container()),
        }
        Ok(())
    }

    /// Gives an empty node the `content` at `path`, which ProseMirror's JSON leaves out.
    fn open_empty_node(&mut self, path: &Pointer) -> Result<(), JsonError> {
        let Some((parent, _)) = path.split_back().filter(|(_, key)| key.decoded() == "content") else {
            return Ok(());
        };
        let node = self.root.find(self.doc, parent)?.open(self.doc)?;
        let lacks_content =
            if let Draft::Map(map) = node { map.get(self.doc, "content").is_none() } else { false };
        if !lacks_content {
            return Ok(());
        }
        let is_node = node.to_json(self.doc)?.as_object().is_some_and(|fields| {
            fields.contains_key("type") && fields.keys().all(|key| key == "type" || key == "attrs")
        });
        if let (true, Draft::Map(map)) = (is_node, node) {
            map.entries.insert("content".to_owned(), Some(Draft::New(Json::Array(Vec::new()))));
        }
        Ok(())
    }

    fn take(&mut self, path: &Pointer) -> Result<Draft, JsonError> {
        let Some((parent, key)) = path.split_back() else {
            return Err(JsonError::new(
                JsonErrorKind::InvalidValue,
                "a patch cannot remove the whole document",
            ));
        };
        match self.root.find(self.doc, parent)?.open(self.doc)? {
            Draft::Map(map) => map.take(self.doc, &key.decoded()).ok_or_else(|| not_found(path)),
            Draft::List(list) => Ok(list.take(list.index(&key).map_err(|error| error.at(path))?)),
            _ => Err(not_a_container().at(path)),
        }
    }

    fn replace(&mut self, path: &Pointer, json: &Json) -> Result<(), JsonError> {
        self.root.find(self.doc, path)?;
        if path.is_root() {
            return self.add_json(path, json);
        }
        // Concurrent edits of a record must not end up in another record that takes its place.
        if self.has_other_id(path, json)? {
            self.take(path)?;
            return self.add_json(path, json);
        }
        self.check_new(json, path)?;
        let draft = self.root.find(self.doc, path)?;
        *draft = match draft.origin().filter(|origin| origin.can_move(self.doc)) {
            Some(origin) => Draft::Rewritten(origin.clone(), json.clone()),
            None => Draft::New(json.clone()),
        };
        Ok(())
    }

    fn has_other_id(&mut self, path: &Pointer, json: &Json) -> Result<bool, JsonError> {
        if !json.is_object() {
            return Ok(false);
        }
        let parent = path.parent().unwrap_or(Pointer::root());
        let is_element = matches!(self.root.find(self.doc, parent)?, Draft::List(_));
        let old = convert::to_value(self.root.find(self.doc, path)?.to_json(self.doc)?);
        let new = convert::to_value(json.clone());
        Ok(is_other_record(&old, &new, self.options.at(parent).key_field(), is_element))
    }

    fn relocate(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError> {
        self.root.find(self.doc, from)?;
        if from == path {
            return Ok(());
        }
        if path.as_str().strip_prefix(from.as_str()).is_some_and(|rest| rest.starts_with('/')) {
            return Err(JsonError::new(JsonErrorKind::InvalidValue, "a value cannot move into itself"));
        }
        if let (Some((parent, old)), Some((new_parent, new))) = (from.split_back(), path.split_back())
            && parent == new_parent
            && let Draft::List(list) = self.root.find(self.doc, parent)?
        {
            let element = list.elements.remove(list.index(&old)?);
            list.elements.insert(list.gap(&new)?, Element { is_moved: true, ..element });
            return Ok(());
        }
        let draft = self.take(from)?;
        self.add_copy(path, draft)
    }

    fn test(&mut self, path: &Pointer, expected: &Json) -> Result<(), JsonError> {
        let mut found = self.root.find(self.doc, path)?.to_json(self.doc)?;
        // Unlike `==`, the operation compares numbers by their value.
        let test = PatchOperation::Test(TestOperation { path: PointerBuf::new(), value: expected.clone() });
        json_patch::patch(&mut found, &[test])
            .map_err(|_| JsonError::new(JsonErrorKind::TestFailed, "the document has another value"))
    }
}

fn is_json_patch(json: &Json) -> bool {
    json.as_array().is_some_and(|elements| elements.iter().all(|element| element.get("op").is_some()))
}

pub(super) fn check_root(json: &Json) -> Result<&Map<String, Json>, JsonError> {
    let found = match json {
        Json::Object(entries) => return Ok(entries),
        Json::Array(_) => "an array",
        Json::String(_) => "a string",
        Json::Number(_) => "a number",
        Json::Bool(_) => "a boolean",
        Json::Null => "null",
    };
    Err(JsonError::new(JsonErrorKind::InvalidValue, format!("a document must be a JSON object, not {found}")))
}

/// Limits how much a patch reads.
struct Metered<'a> {
    doc: &'a dyn Source,
    read: Cell<usize>,
}

impl Source for Metered<'_> {
    fn outline(&self, path: &Pointer) -> Outline {
        self.doc.outline(path)
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        if self.read.get() > MAX_READ {
            let reason = format!("the patch reads more than {} MiB of the document", MAX_READ >> 20);
            return Err(JsonError::new(JsonErrorKind::TooLarge, reason));
        }
        let value = self.doc.value(path)?;
        self.read.set(self.read.get() + value.as_ref().map_or(0, size));
        Ok(value)
    }

    fn formatted(&self, path: &Pointer) -> Result<Option<Views>, JsonError> {
        self.doc.formatted(path)
    }

    fn can_move(&self, path: &Pointer) -> bool {
        self.doc.can_move(path)
    }
}

fn size(value: &Value) -> usize {
    let content = match value {
        Value::Scalar(Scalar::Str(string)) => string.len(),
        Value::Scalar(Scalar::Bytes(bytes)) => bytes.len(),
        Value::Scalar(_) => 0,
        Value::List(items) => items.iter().map(size).sum(),
        Value::Map(entries) => entries.iter().map(|(key, entry)| key.len() + size(entry)).sum(),
    };
    BYTES_PER_VALUE + content
}

fn name(operation: &PatchOperation) -> &'static str {
    match operation {
        PatchOperation::Add(_) => "add",
        PatchOperation::Remove(_) => "remove",
        PatchOperation::Replace(_) => "replace",
        PatchOperation::Move(_) => "move",
        PatchOperation::Copy(_) => "copy",
        PatchOperation::Test(_) => "test",
    }
}
