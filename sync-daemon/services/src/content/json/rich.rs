//! Finds the formatted texts in a new value. Each is written in place, after the rest has been written as plain data.

use std::collections::BTreeMap;

use crdt::doc::{ElementMatch, Scalar, Value, match_elements, match_elements_by};
use crdt::internal::sorted::{SortedMap, SortedSet};
use json_patch::jsonptr::{Pointer, PointerBuf};

use super::target::{Target, Views, invalid};
use super::{JsonError, JsonOptions, convert, nesting};

/// A value to write, with a string in place of each formatted text.
pub(super) struct NewValue {
    pub(super) plain: Value,
    pub(super) texts: Vec<NewText>,
}

pub(super) struct NewText {
    /// Its path within the value.
    pub(super) inner: PointerBuf,
    pub(super) content: RichText,
    /// Whether the text that it continues has this content.
    pub(super) is_unchanged: bool,
}

impl From<Value> for NewValue {
    fn from(plain: Value) -> Self {
        NewValue { plain, texts: Vec::new() }
    }
}

/// A text in the rich view: a ProseMirror document, or runs.
pub(super) struct RichText(pub(super) Value);

/// Characters or a block marker, and their marks.
pub(in crate::content) struct Run<'v> {
    pub(in crate::content) insert: &'v Value,
    pub(in crate::content) marks: BTreeMap<String, Scalar>,
}

impl RichText {
    pub(super) fn has_blocks(&self) -> bool {
        is_document(&self.0)
    }

    pub(super) fn runs(&self) -> Result<Vec<Run<'_>>, JsonError> {
        let Some(items) = runs_in(&self.0) else { return Err(not_a_text()) };
        let mut runs = Vec::new();
        for item in items {
            let insert = field(item, "insert").unwrap_or(item);
            let is_text_or_block = insert.as_str().is_some() || insert.as_map().is_some();
            // The operations of a change would be taken for block markers.
            if !is_text_or_block || field(item, "retain").or(field(item, "delete")).is_some() {
                return Err(not_a_text());
            }
            let attributes = field(item, "insert").and(field(item, "attributes"));
            runs.push(Run { insert, marks: attributes.map(marks).transpose()?.unwrap_or_default() });
        }
        Ok(runs)
    }
}

fn marks(attributes: &Value) -> Result<BTreeMap<String, Scalar>, JsonError> {
    let mut marks = BTreeMap::new();
    for (name, value) in attributes.as_map().ok_or_else(not_a_text)? {
        match value {
            Value::Scalar(Scalar::Null) => {}
            Value::Scalar(value) => _ = marks.insert(name.clone(), value.clone()),
            _ => {
                return Err(invalid(format!("the mark {name:?} must be a string, a number or a boolean")));
            }
        }
    }
    Ok(marks)
}

pub(super) fn not_a_text() -> JsonError {
    invalid(
        "this is a formatted text, and the value is none; send it in the form that `?view=rich` shows, or remove it \
         in an earlier request",
    )
}

/// Separates the texts from a value that goes to `path`, and checks them. `old_path` is where the value that it
/// replaces is before the edit.
pub(super) fn split(
    mut value: Value,
    path: &Pointer,
    old_path: Option<&Pointer>,
    target: &dyn Target,
    options: &JsonOptions,
) -> Result<NewValue, JsonError> {
    if matches!(value, Value::Scalar(_)) {
        return Ok(value.into());
    }
    let formatted = old_path.map(|path| target.formatted(path)).transpose()?.flatten();
    if formatted.is_none() && !options.is_rich() && !contains_text(&value, target) && !has_bare_runs(&value) {
        return Ok(value.into());
    }
    let unformatted = old_path.filter(|_| formatted.is_none()).map(|path| target.value(path)).transpose()?;
    let views = match (&formatted, &unformatted) {
        (Some(Views { plain, rich }), _) => Some((plain, rich)),
        (_, Some(Some(plain))) => Some((plain, plain)),
        _ => None,
    };
    let old = views.zip(old_path).map(|((plain, rich), path)| Old { plain, rich, path: path.to_buf() });
    let mut splitter = Splitter::new(target, options, path);
    splitter.visit(&mut value, PointerBuf::new(), old.clone())?;
    if let Some(old) = old.filter(|_| formatted.is_some()) {
        splitter.follow_moved_texts(&mut value, &old);
    }

    // Without `?view=rich`, such a value may be the app's data. But if the value replaces formatted texts, and shows
    // none of them as a string, it was read in the rich view, and its texts may have moved.
    if options.is_rich() || formatted.is_some() && !splitter.is_plain_view {
        for inner in std::mem::take(&mut splitter.unplaced) {
            if let Some(new) = find(&mut value, &inner) {
                let characters = characters(new).into();
                splitter.take(new, inner, characters, None)?;
            }
        }
    }
    Ok(NewValue { plain: value, texts: splitter.texts })
}

/// The stored value that a new one continues.
#[derive(Clone)]
struct Old<'v> {
    plain: &'v Value,
    rich: &'v Value,
    path: PointerBuf,
}

impl<'v> Old<'v> {
    fn child(&self, key: &str) -> Option<Old<'v>> {
        let child = |value: &'v Value| match value {
            Value::Map(entries) => entries.get(key),
            Value::List(items) => items.get(key.parse::<usize>().ok()?),
            Value::Scalar(_) => None,
        };
        Some(Old {
            plain: child(self.plain)?,
            rich: child(self.rich)?,
            path: self.path.with_trailing_token(key),
        })
    }

    fn is_formatted_text(&self) -> bool {
        self.plain.as_str().is_some() && self.rich.as_str().is_none()
    }
}

struct Splitter<'s> {
    target: &'s dyn Target,
    options: &'s JsonOptions,
    /// Where the whole value goes. The other paths start there.
    path: &'s Pointer,
    texts: Vec<NewText>,
    /// The values that have the form of a text, but do not continue one.
    unplaced: Vec<PointerBuf>,
    /// Whether a formatted text was given as a string.
    is_plain_view: bool,
    /// The old paths of the formatted texts that stay in their places.
    continued: SortedSet<PointerBuf>,
    /// The strings that are not in their places yet.
    new_strings: Vec<PointerBuf>,
}

impl<'s> Splitter<'s> {
    fn new(target: &'s dyn Target, options: &'s JsonOptions, path: &'s Pointer) -> Self {
        let (texts, unplaced, new_strings) = (Vec::new(), Vec::new(), Vec::new());
        let continued = SortedSet::new();
        Splitter { target, options, path, texts, unplaced, is_plain_view: false, continued, new_strings }
    }

    /// The plain view shows a formatted text as a string. If that turns up elsewhere, its formatting goes with it.
    fn follow_moved_texts(&mut self, value: &mut Value, old: &Old<'_>) {
        let (mut gone, mut open) = (SortedMap::new(), vec![old.clone()]);
        while let Some(old) = open.pop().filter(|_| !self.new_strings.is_empty()) {
            match old.plain {
                Value::Map(entries) => open.extend(entries.keys().filter_map(|key| old.child(key))),
                Value::List(items) => {
                    open.extend((0..items.len()).filter_map(|at| old.child(&at.to_string())))
                }
                string if old.is_formatted_text() && !self.continued.contains(&old.path) => {
                    gone.insert(string.as_str().unwrap_or_default(), old.rich);
                }
                Value::Scalar(_) => {}
            }
        }
        for inner in std::mem::take(&mut self.new_strings) {
            let Some(new) = find(value, &inner) else { continue };
            let Some(rich) = new.as_str().and_then(|string| gone.get(string)) else { continue };
            let content = RichText(Value::clone(rich));
            *new = characters(rich).into();
            self.texts.push(NewText { inner, content, is_unchanged: false });
        }
    }

    fn visit(&mut self, new: &mut Value, inner: PointerBuf, old: Option<Old<'_>>) -> Result<(), JsonError> {
        if let Some(old) = old.as_ref().filter(|old| old.is_formatted_text()) {
            self.continued.insert(old.path.clone());
            self.is_plain_view |= new.as_str().is_some();
        } else if new
            .as_str()
            .is_some_and(|string| old.as_ref().is_none_or(|old| old.plain.as_str() != Some(string)))
        {
            self.new_strings.push(inner.clone());
        }
        if matches!(new, Value::Scalar(_)) {
            return Ok(());
        }
        let is_root = self.path.is_root() && inner.is_root();
        let looks_like_text = !is_root && is_text(new, self.target);
        // Runs without any mark are only a list of strings, unless the view or Quill's `ops` says otherwise.
        let may_be_text =
            looks_like_text || has_bare_runs(new) && (self.options.is_rich() || new.as_map().is_some());
        if let Some(old) = &old
            && (old.is_formatted_text() || may_be_text && self.target.is_text(&old.path))
        {
            // The old string keeps the text out of the plain write.
            return self.take(new, inner, old.plain.clone(), Some(old));
        }
        let old = old.filter(|old| std::mem::discriminant(old.plain) == std::mem::discriminant(new));
        if old.is_none() && looks_like_text {
            self.unplaced.push(inner);
            return Ok(());
        }
        match new {
            Value::Map(entries) => {
                for (key, entry) in entries {
                    let old = old.as_ref().and_then(|old| old.child(key));
                    self.visit(entry, inner.with_trailing_token(key), old)?;
                }
            }
            Value::List(items) => {
                let sources = old.as_ref().map(|old| self.sources(old, items, &inner)).unwrap_or_default();
                for (index, item) in items.iter_mut().enumerate() {
                    let source = sources.get(index).copied().flatten();
                    let old = old.as_ref().zip(source).and_then(|(old, from)| old.child(&from.to_string()));
                    self.visit(item, inner.with_trailing_token(index), old)?;
                }
            }
            Value::Scalar(_) => {}
        }
        Ok(())
    }

    /// The old element that each new one continues. Formatting makes no difference.
    fn sources(&self, old: &Old<'_>, new: &[Value], inner: &Pointer) -> Vec<Option<usize>> {
        let is_rich = new.iter().any(|item| contains_text(item, self.target));
        let old = if is_rich { old.rich } else { old.plain };
        let [old, new] = [old.as_list().unwrap_or_default(), new]
            .map(|items| Vec::from_iter(items.iter().map(|item| unformatted(item, self.target))));
        let matches = match self.options.at(&self.path.concat(inner)).key_field() {
            Some(key) => match_elements_by(&old, &new, key),
            None => match_elements(&old, &new),
        };
        let source = |matched| match matched {
            ElementMatch::Kept(from) | ElementMatch::Moved(from) => Some(from),
            _ => None,
        };
        matches.into_iter().map(source).collect()
    }

    /// Takes a text out of the value, and leaves `stand_in`. `old` is the text that it continues.
    fn take(
        &mut self,
        new: &mut Value,
        inner: PointerBuf,
        stand_in: Value,
        old: Option<&Old<'_>>,
    ) -> Result<(), JsonError> {
        let mut text = RichText(std::mem::replace(new, stand_in));
        if let Some(old) = old {
            convert::keep_equivalent(&mut text.0, old.rich);
        }
        let is_unchanged = old.is_some_and(|old| *old.rich == text.0 && !self.needs_repair(old));
        let old = old.map(|old| old.rich);
        if !is_unchanged {
            nesting::check(&text.0, old, &self.path.concat(&inner))?;
            let loses_blocks = old.is_some_and(is_document) && !text.has_blocks();
            let checked = if loses_blocks { Err(not_a_text()) } else { self.target.check_text(&text) };
            checked.map_err(|error| error.at(&self.path.concat(&inner)))?;
        }
        self.texts.push(NewText { inner, content: text, is_unchanged });
        Ok(())
    }

    fn needs_repair(&self, old: &Old<'_>) -> bool {
        // Most texts have no inline node, and need not be read again.
        let has_inline_nodes = old.plain.as_str().is_some_and(|text| text.contains('\u{fffc}'));
        has_inline_nodes && self.target.has_blocks_in_text(&old.path)
    }
}

fn find<'v>(value: &'v mut Value, path: &Pointer) -> Option<&'v mut Value> {
    path.tokens().try_fold(value, |value, key| match value {
        Value::Map(entries) => entries.get_mut(&*key.decoded()),
        Value::List(items) => items.get_mut(key.decoded().parse::<usize>().ok()?),
        Value::Scalar(_) => None,
    })
}

fn field<'v>(value: &'v Value, key: &str) -> Option<&'v Value> {
    value.as_map()?.get(key)
}

fn is_document(value: &Value) -> bool {
    let has_only_its_fields = |fields: &BTreeMap<String, Value>| {
        fields.keys().all(|key| matches!(key.as_str(), "type" | "attrs" | "content"))
    };
    field(value, "type").and_then(Value::as_str) == Some("doc")
        && value.as_map().is_some_and(has_only_its_fields)
}

/// The array of runs, which Quill puts under `ops`.
fn runs_in(value: &Value) -> Option<&[Value]> {
    let is_wrapped = value.as_map().is_some_and(|fields| fields.len() == 1);
    field(value, "ops").filter(|_| is_wrapped).unwrap_or(value).as_list()
}

/// Whether a value has a form that the rich view of this kind of document gives to formatted texts.
fn is_text(value: &Value, target: &dyn Target) -> bool {
    if is_document(value) {
        return target.has_blocks();
    }
    let is_marked = |run: &Value| {
        let has_two_fields = run.as_map().is_some_and(|fields| fields.len() == 2);
        has_two_fields && field(run, "insert").is_some() && field(run, "attributes").is_some()
    };
    // Automerge marks the start of each block instead.
    let is_marker =
        |run: &Value| !target.has_blocks() && field(run, "type").and(field(run, "parents")).is_some();
    let runs = runs_in(value).unwrap_or_default();
    runs.iter().all(|run| is_bare(run) || is_marker(run))
        && runs.iter().any(|run| is_marked(run) || is_marker(run))
}

fn has_bare_runs(value: &Value) -> bool {
    runs_in(value).is_some_and(|runs| !runs.is_empty() && runs.iter().all(is_bare))
}

fn is_bare(run: &Value) -> bool {
    run.as_str().is_some() || field(run, "insert").is_some()
}

fn contains_text(value: &Value, target: &dyn Target) -> bool {
    match value {
        Value::Scalar(_) => false,
        _ if is_text(value, target) => true,
        Value::List(items) => items.iter().any(|item| contains_text(item, target)),
        Value::Map(entries) => entries.values().any(|entry| contains_text(entry, target)),
    }
}

/// A value with the words of each text in place of its formatted form.
fn unformatted(value: &Value, target: &dyn Target) -> Value {
    match value {
        Value::Scalar(_) => value.clone(),
        _ if is_text(value, target) => {
            let mut words = String::new();
            collect_words(value, &mut words);
            words.into()
        }
        Value::List(items) => Value::List(items.iter().map(|item| unformatted(item, target)).collect()),
        Value::Map(entries) => {
            Value::map_of(entries.iter().map(|(key, entry)| (key.clone(), unformatted(entry, target))))
        }
    }
}

fn collect_words(value: &Value, words: &mut String) {
    match value {
        Value::Scalar(_) => words.push_str(value.as_str().unwrap_or_default()),
        Value::List(items) => {
            for item in items {
                collect_words(item, words);
            }
        }
        Value::Map(fields) => {
            for inner in ["ops", "insert", "text", "content"].iter().filter_map(|key| fields.get(*key)) {
                collect_words(inner, words);
            }
            if fields.contains_key("content") {
                words.push('\n');
            }
        }
    }
}

/// The string that a new text starts with. Blocks are stored with markers, which only `set_blocks` can write.
fn characters(text: &Value) -> String {
    let mut characters = String::new();
    if !is_document(text) {
        collect_words(text, &mut characters);
    }
    characters
}
