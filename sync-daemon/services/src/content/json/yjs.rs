//! Edits a Yjs document. The draft becomes a new rich view, and `yrs` writes the differences.

use std::error::Error;

use crdt::doc::{AnyDoc, Value};
use crdt::yjs::edit::{self, Op, Script, Sources, Step};
use json_patch::PatchOperation;
use json_patch::jsonptr::Pointer;
use serde_json::{Value as Json, json};
use yrs::types::{Attrs, Delta};
use yrs::updates::decoder::Decode;
use yrs::{Any, In, Map, ReadTxn, Text, Transact, Update, WriteTxn};

use super::super::deep::on_large_stack;
use super::super::yjs::scratch_doc;
use super::draft::Draft;
use super::options::Rule;
use super::target::{Outline, Source};
use super::{JsonEdit, JsonError, JsonErrorKind, JsonOptions, convert, parse, patch};

/// The most JSON values in one request. Each can become an item, which takes hundreds of bytes while it is written.
const MAX_VALUES: usize = 1_000_000;

pub(super) fn write(
    doc: &mut AnyDoc,
    edit: &JsonEdit,
    options: &JsonOptions,
    admit: &mut dyn FnMut(usize) -> bool,
) -> Result<(), JsonError> {
    if options.only(|rule, _| *rule != Rule::Text).is_some() {
        return Err(invalid("`counter`, `set` and `key` do not apply to a Yjs document"));
    }
    let draft = || Wanted::of(doc, edit, options);
    let wanted = on_large_stack(draft).map_err(invalid)??;
    let Some(doc) = doc.as_yjs_mut().filter(|_| admit(wanted.copied)) else { return Ok(()) };
    // Without a name, nothing tells this document from its copies, so the edit gets a client of its own.
    let name = options.document().map_or_else(|| fastrand::u64(..).to_string(), str::to_owned);
    let reconcile = move || {
        let Value::Map(roots) = wanted.content else { return Ok(()) };
        edit::reconcile(doc, &roots, &wanted.sources, &name, |script| {
            run(script).map_err(|it| it.to_string())
        })
    };
    on_large_stack(reconcile).map_err(invalid)?.map_err(|refusal| match Pointer::parse(&refusal.path) {
        Ok(path) if !path.is_root() => invalid(refusal.reason).at(path),
        _ => invalid(refusal.reason),
    })
}

fn invalid(reason: impl Into<String>) -> JsonError {
    JsonError::new(JsonErrorKind::InvalidValue, reason)
}

/// The document as an edit leaves it.
struct Wanted {
    content: Value,
    sources: Sources,
    /// The length of the JSON text that the edit copies.
    copied: usize,
}

impl Wanted {
    fn of(doc: &AnyDoc, edit: &JsonEdit, options: &JsonOptions) -> Result<Self, JsonError> {
        if let JsonEdit::LongPut(object) = edit {
            return Wanted::of(doc, &JsonEdit::Put(parse::json(object.text())?), options);
        }
        check_size(edit)?;
        let is_put = matches!(edit, JsonEdit::Put(_));
        let mut old = Shown(if is_put && options.is_empty() { Value::map_of([]) } else { doc.rich_value() });
        if let JsonEdit::JsonPatch(operations) = edit {
            // Other operations may shift the elements, after which a path would name another node than here.
            let only_adds =
                |operation: &&PatchOperation| operation.path().back().is_some_and(|key| key.decoded() == "-");
            let leading = operations.iter().take_while(only_adds).count();
            operations.iter().take(leading + 1).for_each(|operation| old.open_empty_node(operation));
        }
        let (draft, copied) = patch::draft(&old, edit, options)?;
        let mut sources = Sources::default();
        collect_sources(&draft, Pointer::root(), &mut sources);
        let mut json = draft.to_json(&old)?;
        mark_texts(&mut json, Some(&old.0), options);
        let Json::Object(roots) = json else { return Err(invalid("the document is too complex to be read")) };
        Ok(Wanted { content: convert::to_map(roots), sources, copied })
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

/// The rich view of a document.
struct Shown(Value);

impl Shown {
    /// Gives an empty node the `content` that an operation adds to. ProseMirror's JSON leaves it out.
    fn open_empty_node(&mut self, operation: &PatchOperation) {
        let PatchOperation::Add(add) = operation else { return };
        let list = add.path.parent().and_then(Pointer::split_back);
        let Some((path, _)) = list.filter(|(_, key)| key.decoded() == "content") else { return };
        let node = path.tokens().try_fold(&mut self.0, |value, key| match value {
            Value::Map(entries) => entries.get_mut(&*key.decoded()),
            Value::List(items) => items.get_mut(key.decoded().parse::<usize>().ok()?),
            Value::Scalar(_) => None,
        });
        if let Some(Value::Map(fields)) = node
            && fields.contains_key("type")
            && fields.keys().all(|key| key == "type" || key == "attrs")
        {
            fields.insert("content".to_owned(), Value::List(Vec::new()));
        }
    }
}

impl Source for Shown {
    fn outline(&self, path: &Pointer) -> Outline {
        match self.0.pointer(path.as_str()) {
            None => Outline::Absent,
            Some(Value::Map(_)) => Outline::Map,
            Some(Value::List(items)) => Outline::List(items.len()),
            Some(Value::Scalar(_)) => Outline::Other,
        }
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        Ok(self.0.pointer(path.as_str()).cloned())
    }
}

/// Notes what a JSON patch has kept, moved and copied, because a diff cannot tell equal values apart.
fn collect_sources(draft: &Draft, path: &Pointer, sources: &mut Sources) {
    let Some(origin) = draft.origin() else { return };
    let keys = |path: &Pointer| path.tokens().map(|key| key.decoded().into_owned()).collect();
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
        collect_sources(child, &path.with_trailing_token(key), sources);
    }
}

/// Asks for a `Y.Text` in place of each new or changed string that a pattern selects.
fn mark_texts(json: &mut Json, old: Option<&Value>, options: &JsonOptions) {
    match json {
        _ if options.is_empty() => {}
        // The strings inside deltas and nodes belong to a text already.
        Json::Object(entries)
            if entries.contains_key("insert") || entries.get("type").is_some_and(|it| it == "doc") => {}
        Json::String(text) if options.selects(Rule::Text) && old.and_then(Value::as_str) != Some(text) => {
            *json = json!({"$shared": text});
        }
        Json::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                mark_texts(item, old.and_then(|old| old.as_list()?.get(index)), &options.below(index));
            }
        }
        Json::Object(entries) => {
            for (key, entry) in entries {
                mark_texts(entry, old.and_then(|old| old.as_map()?.get(key)), &options.below(key));
            }
        }
        _ => {}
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
