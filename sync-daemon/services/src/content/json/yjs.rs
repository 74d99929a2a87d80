//! Edits a Yjs document. The draft becomes a new rich view, and `yrs` writes the differences.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::error::Error;

use crdt::doc::Value;
use crdt::internal::edit::{self, Op, Reading, Refusal, Script, Sources, Step};
use crdt::internal::sorted::SortedMap;
use crdt::yjs::YjsDoc;
use json_patch::PatchOperation;
use json_patch::jsonptr::{Pointer, PointerBuf};
use serde_json::Value as Json;
use yrs::types::{Attrs, Delta};
use yrs::updates::decoder::Decode;
use yrs::{Any, In, Map, ReadTxn, Text, Transact, Update, WriteTxn};

use super::super::deep::on_large_stack;
use super::super::yjs::scratch_doc;
use super::draft::Draft;
use super::options::Rule;
use super::target::{Outline, Source, Views, invalid, not_found};
use super::{Admit, JsonEdit, JsonError, JsonErrorKind, JsonOptions, convert, nesting, parse, patch};

/// The most JSON values in one request. Each can become an item, which takes hundreds of bytes while it is written.
const MAX_VALUES: usize = 1_000_000;

pub(super) fn write(
    doc: &mut YjsDoc,
    edit: &JsonEdit,
    options: &JsonOptions,
    admit: Admit<'_>,
) -> Result<(), JsonError> {
    if options.only(|rule, _| *rule != Rule::Text).is_some() {
        return Err(invalid("`movable`, `counter`, `set` and `key` do not apply to a Yjs document"));
    }
    // Without a name, nothing tells this document from its copies, so the edit gets a client of its own.
    let name = options.document().map_or_else(|| fastrand::u64(..).to_string(), str::to_owned);
    let options = &options.clone().rich();
    let attempt = |reading: &Reading<'_>| -> Result<(Option<YjsDoc>, usize), JsonError> {
        let wanted = Wanted::of(reading, edit, options)?;
        let run = |script: &Script| run(script).map_err(|error| error.to_string());
        Ok((reading.reconcile(&wanted.roots, &wanted.sources, &name, run)?, wanted.copied))
    };
    let is_patch = matches!(edit, JsonEdit::JsonPatch(_) | JsonEdit::MergePatch(_));
    let reconcile = || -> Result<_, JsonError> {
        let reading = Reading::of(doc)?;
        let needs_deltas = match edit {
            JsonEdit::MergePatch(patch) if !options.is_typed() => {
                removes_delta(patch, Pointer::root(), &Shown::new(&reading, false))
            }
            _ => false,
        };
        let reading = if needs_deltas { reading.with_deltas().unwrap_or(reading) } else { reading };
        let error = match attempt(&reading) {
            Err(error) if is_patch && !options.is_typed() => error,
            result => return result,
        };
        // The patch may address an element of Yjs 14 by its `delta` instead of its `content`.
        let Some(reading) = reading.with_deltas() else { return Err(error) };
        attempt(&reading).map_err(|other| error.or_later(other))
    };
    let (edited, copied) = on_large_stack(reconcile).map_err(invalid)??;
    if let Some(edited) = edited.filter(|_| admit(copied)) {
        *doc = edited;
    }
    Ok(())
}

/// Whether a merge patch removes the `delta` of an element that is shown with `content`. In that view, it would
/// succeed and change nothing.
fn removes_delta(patch: &Json, path: &Pointer, shown: &Shown<'_, '_>) -> bool {
    let Json::Object(entries) = patch else { return false };
    let shows = |key: &str| shown.at(&path.with_trailing_token(key)).is_some();
    let is_removal = entries.get("delta").is_some_and(Json::is_null) && !entries.contains_key("content");
    if is_removal && shows("content") && !shows("delta") {
        return true;
    }
    let mut objects = entries.iter().filter(|(_, entry)| entry.is_object());
    objects.any(|(key, entry)| removes_delta(entry, &path.with_trailing_token(key.as_str()), shown))
}

impl From<Refusal> for JsonError {
    fn from(refusal: Refusal) -> Self {
        match Pointer::parse(&refusal.path) {
            Ok(path) if !path.is_root() => invalid(&refusal.reason).at(path),
            _ => invalid(&refusal.reason),
        }
    }
}

/// The document as an edit leaves it.
struct Wanted {
    roots: BTreeMap<String, Value>,
    sources: Sources,
    /// The length of the JSON text that the edit copies.
    copied: usize,
}

impl Wanted {
    fn of(reading: &Reading<'_>, edit: &JsonEdit, options: &JsonOptions) -> Result<Self, JsonError> {
        if let JsonEdit::LongPut(object) = edit {
            return Wanted::of(reading, &JsonEdit::Put(parse::json(object.text())?), options);
        }
        check_size(edit)?;
        let old = Shown::new(reading, options.is_typed());
        let (draft, copied) = patch::draft(&old, edit, options)?;
        let mut sources = Sources::default();
        collect_sources(&draft, Pointer::root(), &mut sources);
        let mut roots = match &draft {
            Draft::New(Json::Object(entries)) => convert::to_map(entries.clone()),
            draft => old.after(draft)?,
        };
        if !options.is_empty() {
            mark_texts(&mut roots, old.value(Pointer::root())?.as_ref(), options);
        }
        let Value::Map(roots) = roots else { return Err(not_found(Pointer::root())) };
        for (name, root) in &roots {
            let path = PointerBuf::from_tokens([name]);
            nesting::check(root, old.at(&path), &path)?;
        }
        Ok(Wanted { roots, sources, copied })
    }
}

fn check_size(edit: &JsonEdit) -> Result<(), JsonError> {
    fn count(json: &Json) -> usize {
        match json {
            Json::Array(items) => 1 + items.iter().map(count).sum::<usize>(),
            Json::Object(entries) => 1 + entries.values().map(count).sum::<usize>(),
            _ => 1,
        }
    }
    let added = |operation: &PatchOperation| match operation {
        PatchOperation::Add(add) => count(&add.value),
        PatchOperation::Replace(replace) => count(&replace.value),
        _ => 0,
    };
    let values = match edit {
        JsonEdit::Put(json) | JsonEdit::MergePatch(json) => count(json),
        JsonEdit::JsonPatch(operations) => operations.iter().map(added).sum(),
        JsonEdit::Initial(_) | JsonEdit::LongPut(_) => 0,
    };
    if values > MAX_VALUES {
        let reason = format!(
            "the request has {values} values, and the limit for a Yjs document is {MAX_VALUES}; send several patches"
        );
        return Err(JsonError::new(JsonErrorKind::TooLarge, reason));
    }
    Ok(())
}

/// The rich or the typed view of a document. Each root is converted when it is first needed.
struct Shown<'r, 'a> {
    reading: &'r Reading<'a>,
    is_typed: bool,
    roots: SortedMap<&'a str, OnceCell<Option<Value>>>,
}

impl<'r, 'a> Shown<'r, 'a> {
    fn new(reading: &'r Reading<'a>, is_typed: bool) -> Self {
        Shown { reading, is_typed, roots: reading.root_names().map(|name| (name, OnceCell::new())).collect() }
    }

    /// The value at any path but the root.
    fn at(&self, path: &Pointer) -> Option<&Value> {
        let (name, rest) = path.split_front()?;
        let name = name.decoded();
        let root = self.roots.get(&*name)?.get_or_init(|| self.reading.root(&name, self.is_typed));
        root.as_ref()?.pointer(rest.as_str())
    }

    /// The value that a draft stands for. Unlike `Draft::to_json`, this copies each stored part only once.
    fn after(&self, draft: &Draft) -> Result<Value, JsonError> {
        let Some(path) = draft.origin().map(|origin| &origin.path) else {
            return Ok(convert::to_value(draft.to_json(self)?));
        };
        let stored = |path: PointerBuf| self.value(&path)?.ok_or_else(|| not_found(&path));
        match draft {
            Draft::Stored(_) => stored(path.clone()),
            Draft::New(json) | Draft::Rewritten(_, json) => Ok(convert::to_value(json.clone())),
            Draft::Map(map) => {
                let keys: Vec<&str> = match self.at(path).and_then(Value::as_map) {
                    Some(entries) => entries.keys().map(String::as_str).collect(),
                    None => self.roots.keys().copied().collect(),
                };
                let mut entries = BTreeMap::new();
                for key in keys.into_iter().filter(|key| !map.entries.contains_key(*key)) {
                    entries.insert(key.to_owned(), stored(path.with_trailing_token(key))?);
                }
                for (key, entry) in &map.entries {
                    if let Some(entry) = entry {
                        entries.insert(key.clone(), self.after(entry)?);
                    }
                }
                Ok(Value::Map(entries))
            }
            Draft::List(list) => {
                let old = self.at(path).and_then(Value::as_list).unwrap_or_default();
                let mut items = Vec::with_capacity(list.elements.len());
                for element in &list.elements {
                    match &element.draft {
                        Some(draft) => items.push(self.after(draft)?),
                        None => items.extend(element.source.and_then(|index| old.get(index)).cloned()),
                    }
                }
                Ok(Value::List(items))
            }
        }
    }
}

impl Source for Shown<'_, '_> {
    fn outline(&self, path: &Pointer) -> Outline {
        match self.at(path) {
            None if path.is_root() => Outline::Map,
            None => Outline::Absent,
            Some(Value::Map(_)) => Outline::Map,
            Some(Value::List(items)) => Outline::List(items.len()),
            Some(Value::Scalar(_)) => Outline::Other,
        }
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        if !path.is_root() {
            return Ok(self.at(path).cloned());
        }
        let root =
            |name: &&str| Some(((*name).to_owned(), self.at(&PointerBuf::from_tokens([*name]))?.clone()));
        Ok(Some(Value::map_of(self.roots.keys().filter_map(root))))
    }

    /// The values above have their formatting already.
    fn formatted(&self, _: &Pointer) -> Result<Option<Views>, JsonError> {
        Ok(None)
    }
}

/// Notes what a JSON patch has kept, moved and copied, because a diff cannot tell equal values apart.
fn collect_sources(draft: &Draft, path: &Pointer, sources: &mut Sources) {
    let Some(origin) = draft.origin() else { return };
    let keys = |path: &Pointer| {
        let keys = path.tokens().map(|key| key.decoded().into_owned());
        keys.filter(|key| !edit::is_label(key)).collect()
    };
    if origin.is_copy {
        sources.copies.insert(path.to_string(), keys(&origin.path));
        return;
    }
    if let Draft::List(list) = draft {
        let staying = list.elements.iter().map(|element| element.source.filter(|_| !element.is_moved));
        sources.lists.insert(path.to_string(), staying.collect());
        for (index, element) in list.elements.iter().enumerate() {
            if let Some(source) = element.source.filter(|_| element.is_moved) {
                let original = keys(&origin.path.with_trailing_token(source));
                sources.copies.insert(path.with_trailing_token(index).to_string(), original);
            }
        }
    }
    for (key, child) in draft.children() {
        let path = if edit::is_label(&key.decoded()) { path.to_buf() } else { path.with_trailing_token(key) };
        collect_sources(child, &path, sources);
    }
}

/// Asks for a `Y.Text` in place of each new or changed string that a pattern selects.
fn mark_texts(value: &mut Value, old: Option<&Value>, options: &JsonOptions) {
    let is_new_text = value.as_str().is_some() && options.selects(Rule::Text) && old != Some(value);
    match value {
        _ if options.is_empty() => {}
        _ if is_new_text => *value = Value::map_of([("$shared".to_owned(), value.clone())]),
        // The strings inside deltas and nodes belong to a text already.
        Value::Map(entries)
            if entries.contains_key("insert")
                || entries.get("type").and_then(Value::as_str) == Some("doc") => {}
        Value::List(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                mark_texts(item, old.and_then(|old| old.as_list()?.get(index)), &options.below(index));
            }
        }
        Value::Map(entries) => {
            for (key, entry) in entries {
                mark_texts(entry, old.and_then(|old| old.as_map()?.get(key)), &options.below(key));
            }
        }
        Value::Scalar(_) => {}
    }
}

/// Takes the steps of a script, and returns their update.
fn run(script: &Script) -> Result<Vec<u8>, Box<dyn Error>> {
    let doc = scratch_doc(Script::CLIENT);
    doc.transact_mut().apply_update(Update::decode_v1(&script.stand_ins)?)?;
    let mut transaction = doc.transact_mut();
    let (before, entries) = (transaction.state_vector(), transaction.get_or_insert_map(Script::ENTRIES));
    for step in &script.steps {
        match step {
            Step::Entry(key, Some(number)) => _ = entries.insert(&mut transaction, key.as_str(), *number),
            Step::Entry(key, None) => _ = entries.remove(&mut transaction, key),
            Step::Delta(name, ops) => {
                let text = transaction.get_or_insert_text(name.as_str());
                // After a deletion, `yrs` assumes the marks of the next character, and would format an insertion wrongly.
                text.apply_delta(&mut transaction, ops.iter().map(without_deletion));
                text.apply_delta(&mut transaction, deletions(ops));
            }
        }
    }
    Ok(transaction.encode_diff_v1(&before))
}

/// The delta that deletes what is to be deleted, once all else is done.
fn deletions(ops: &[Op]) -> Vec<Delta<In>> {
    let is_deletion = |op: &Op| matches!(op, Op::Delete(_));
    let len = |op: &Op| match op {
        Op::Retain(len, _) | Op::Delete(len) => *len as u32,
        Op::Text(text, _) => text.encode_utf16().count() as u32,
        Op::Embed(..) => 1,
    };
    let delta = |run: &[Op]| {
        let len = run.iter().map(len).sum();
        if run.iter().all(is_deletion) { Delta::Deleted(len) } else { Delta::Retain(len, None) }
    };
    ops.chunk_by(|a, b| is_deletion(a) == is_deletion(b)).map(delta).collect()
}

fn without_deletion(op: &Op) -> Delta<In> {
    let attrs = |marks: &[(String, Option<u32>)]| {
        let attrs =
            marks.iter().map(|(key, number)| (key.as_str().into(), number.map_or(Any::Null, Any::from)));
        Some(Box::new(attrs.collect::<Attrs>()))
    };
    match op {
        Op::Retain(len, marks) => Delta::Retain(*len as u32, attrs(marks)),
        Op::Delete(len) => Delta::Retain(*len as u32, None),
        Op::Text(text, marks) => Delta::Inserted(In::Any(text.as_str().into()), attrs(marks)),
        Op::Embed(number, marks) => Delta::Inserted(In::Any((*number).into()), attrs(marks)),
    }
}
