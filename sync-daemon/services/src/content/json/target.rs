//! [`Target`]: what a JSON edit needs from a document, and how a `Doc` provides it.

use crdt::Replicated;
use crdt::doc::{ContainerId, Excerpt, Scalar, Shape, TextMut, Tx, Value};
use crdt::internal::sorted::{SortedMap, SortedSet};
use json_patch::jsonptr::{Pointer, PointerBuf};

use super::rich::{NewValue, RichText, not_a_text};
use super::{JsonError, JsonErrorKind, JsonOptions, convert};

/// What a document has at a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outline {
    Absent,
    Map,
    /// A list of this length.
    List(usize),
    /// A plain value, or a container that is read and written as a whole, such as a text, a set or a tree.
    Other,
}

/// A document to read. Every path leads through existing maps and lists.
pub(super) trait Source {
    /// Does not read the content of a map or list.
    fn outline(&self, path: &Pointer) -> Outline;

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError>;

    /// Both views of a value, if it has a formatted text inside.
    fn formatted(&self, path: &Pointer) -> Result<Option<Views>, JsonError>;

    /// Whether a value can go to another list or key without being copied.
    fn can_move(&self, _path: &Pointer) -> bool {
        false
    }
}

pub(super) struct Views {
    pub(super) plain: Value,
    pub(super) rich: Value,
}

/// A document in the view that an edit refers to.
pub(super) struct InView<'a> {
    doc: &'a dyn Source,
    is_rich: bool,
}

impl<'a> InView<'a> {
    pub(super) fn new(doc: &'a dyn Source, options: &JsonOptions) -> Self {
        InView { doc, is_rich: options.is_rich() }
    }
}

impl Source for InView<'_> {
    fn outline(&self, path: &Pointer) -> Outline {
        self.doc.outline(path)
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        if self.is_rich
            && let Some(views) = self.doc.formatted(path)?
        {
            return Ok(Some(views.rich));
        }
        self.doc.value(path)
    }

    fn formatted(&self, path: &Pointer) -> Result<Option<Views>, JsonError> {
        self.doc.formatted(path)
    }

    fn can_move(&self, path: &Pointer) -> bool {
        self.doc.can_move(path)
    }
}

/// A document in a transaction. The patterns of `options` start at its root.
pub(super) trait Target: Source {
    /// Refuses a new value to which a rule cannot apply. The other methods pass over such a rule.
    fn check(
        &self,
        path: &Pointer,
        value: &Value,
        is_element: bool,
        options: &JsonOptions,
    ) -> Result<(), JsonError>;

    /// Whether a formatted text can be a ProseMirror document. If not, its runs can have block markers.
    fn has_blocks(&self) -> bool;

    /// Whether the string at a path is a text. Unlike the other paths, this one may lead through a tree.
    fn is_text(&self, path: &Pointer) -> bool;

    /// Whether the text at such a path is stored wrongly, although its rich view is right.
    fn has_blocks_in_text(&self, _path: &Pointer) -> bool {
        false
    }

    /// Refuses what [`set_text`](Self::set_text) cannot write.
    fn check_text(&self, text: &RichText) -> Result<(), JsonError>;

    /// Makes the fewest edits that give a key or an existing element the plain part of this value.
    fn set(&mut self, path: &Pointer, value: &NewValue, options: &JsonOptions) -> Result<(), JsonError>;

    /// Inserts the plain part of a value into a list.
    fn insert(&mut self, path: &Pointer, value: &NewValue, options: &JsonOptions) -> Result<(), JsonError>;

    /// Makes the fewest edits that turn a string into this text.
    fn set_text(&mut self, path: &Pointer, text: &RichText) -> Result<(), JsonError>;

    /// Adds elements to a list, entries with new keys to a map, or characters to a text. The earlier edits may be
    /// committed, so nothing may refuse the edit after this.
    fn append(&mut self, path: &Pointer, more: Value, options: &JsonOptions) -> Result<(), JsonError>;

    /// Whether a long new string takes less memory if it starts empty, and gets its characters from [`append`](Self::append).
    fn wants_string_appended(&self, path: &Pointer, options: &JsonOptions) -> bool;

    fn remove(&mut self, path: &Pointer) -> Result<(), JsonError>;

    /// Moves a list element, so that it has the index `to` afterwards.
    fn move_element(&mut self, path: &Pointer, to: usize) -> Result<(), JsonError>;

    /// Remembers a value with its types and marks, for [`paste`](Self::paste).
    fn copy(&mut self, path: &Pointer) -> Result<(), JsonError>;

    /// Like [`set`](Self::set), with the value that was copied at `from`.
    fn paste(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError>;

    /// Gives a document without any edit one that changes no content, so that it is stored and synced.
    fn create_if_empty(&mut self);

    /// The edits for values that [can move](Source::can_move), if this kind of document has them.
    fn mover(&mut self) -> Option<&mut dyn Mover> {
        None
    }
}

/// Moves values in two steps, between which their old places may be deleted or reused.
pub(super) trait Mover {
    fn enable_moves(&mut self);

    fn declare(&mut self);

    /// Removes a value, and keeps its records in the trash.
    fn trash(&mut self, path: &Pointer, options: &JsonOptions) -> Result<(), JsonError>;

    fn empty_trash(&mut self, before_ms: u64);

    /// Takes the values at these paths out of their lists and maps.
    fn lift(&mut self, paths: &SortedSet<PointerBuf>) -> Result<(), JsonError>;

    /// Inserts the value that was lifted at `from` into a list, or puts it under a key.
    fn put(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError>;

    /// Deletes the values that are still lifted if the edit `is_written`, and otherwise lets them go back.
    fn finish(&mut self, is_written: bool);
}

pub(super) fn not_found(path: &Pointer) -> JsonError {
    JsonError::new(JsonErrorKind::PathNotFound, "there is no such value").at(path)
}

pub(super) struct DocTarget<'a, 'b> {
    tx: &'a mut Tx<'b>,
    copies: SortedMap<PointerBuf, Excerpt>,
    has_moves: bool,
    /// The values that are on their way to another place, by their paths before the edit.
    lifted: SortedMap<PointerBuf, ContainerId>,
    /// Whether those values [wait in the trash](Self::park_lifted).
    are_parked: bool,
}

impl<'a, 'b> DocTarget<'a, 'b> {
    pub(super) fn new(tx: &'a mut Tx<'b>, options: &JsonOptions) -> Self {
        let has_moves = tx.doc().has_moves() || options.allows_moves();
        DocTarget { tx, copies: SortedMap::new(), has_moves, lifted: SortedMap::new(), are_parked: false }
    }

    /// A patch that moves one card and removes another makes a declared write while the first is lifted. Such a write
    /// lifts records of its own and leaves none lifted, so the card waits in the trash until it is put.
    fn park_lifted(&mut self, options: &JsonOptions) {
        if options.is_declared() && !self.lifted.is_empty() {
            self.tx.trash_lifted();
            self.are_parked = true;
        }
    }
}

impl Mover for DocTarget<'_, '_> {
    fn enable_moves(&mut self) {
        self.tx.enable_moves();
    }

    fn declare(&mut self) {
        self.tx.declare();
    }

    fn trash(&mut self, path: &Pointer, options: &JsonOptions) -> Result<(), JsonError> {
        self.park_lifted(options);
        let shape = options.shape().at(path.as_str()).lenient();
        self.tx.delete_value_with(path.as_str(), &shape).map_err(invalid)
    }

    fn empty_trash(&mut self, before_ms: u64) {
        self.tx.empty_trash(before_ms);
    }

    fn lift(&mut self, paths: &SortedSet<PointerBuf>) -> Result<(), JsonError> {
        // Lifting changes the paths, so all are resolved first.
        for path in paths {
            let id = self.tx.doc().container_id(path.as_str()).ok_or_else(|| not_found(path))?;
            self.lifted.insert(path.clone(), id);
        }
        // Inner values leave first, while their parents are still shown.
        for id in self.lifted.values().rev() {
            self.tx.lift(id);
        }
        Ok(())
    }

    fn put(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError> {
        let id = self.lifted.remove(from).ok_or_else(|| not_found(from))?;
        if self.are_parked {
            self.tx.lift(&id);
        }
        self.tx.put_lifted(&id, path.as_str()).map_err(|error| invalid(error).at(path))
    }

    fn finish(&mut self, is_written: bool) {
        let left = std::mem::take(&mut self.lifted);
        if self.are_parked && !is_written {
            for id in left.values() {
                // One whose old place is gone stays in the trash.
                let _ = self.tx.restore_from_trash(id);
            }
        }
        if is_written {
            self.tx.delete_lifted();
        } else {
            self.tx.release_lifted();
        }
    }
}

impl Source for DocTarget<'_, '_> {
    fn outline(&self, path: &Pointer) -> Outline {
        let Some((root, rest)) = path.split_front() else { return Outline::Map };
        let place = rest.tokens().fold(self.tx.root(&root.decoded()), |place, key| place.at(&*key.decoded()));
        match place.list_len() {
            Some(len) => Outline::List(len),
            None if place.is_map() => Outline::Map,
            None if place.exists() => Outline::Other,
            None => Outline::Absent,
        }
    }

    fn value(&self, path: &Pointer) -> Result<Option<Value>, JsonError> {
        Ok(self.tx.doc().get(path.as_str()))
    }

    fn formatted(&self, path: &Pointer) -> Result<Option<Views>, JsonError> {
        let doc = self.tx.doc();
        if !doc.may_have_marks() {
            return Ok(None);
        }
        let Some(plain) = doc.get(path.as_str()) else { return Ok(None) };
        let rich = doc.with_formatting(path.as_str(), plain.clone());
        Ok((rich != plain).then_some(Views { plain, rich }))
    }

    fn can_move(&self, path: &Pointer) -> bool {
        self.has_moves && self.tx.doc().container_id(path.as_str()).is_some()
    }
}

impl Target for DocTarget<'_, '_> {
    fn check(
        &self,
        path: &Pointer,
        value: &Value,
        is_element: bool,
        options: &JsonOptions,
    ) -> Result<(), JsonError> {
        check_shape(path, value, is_element, options)
    }

    fn has_blocks(&self) -> bool {
        true
    }

    fn is_text(&self, path: &Pointer) -> bool {
        self.tx.doc().text(path.as_str()).is_some()
    }

    fn has_blocks_in_text(&self, path: &Pointer) -> bool {
        self.tx.doc().has_blocks_in_text(path.as_str())
    }

    fn check_text(&self, text: &RichText) -> Result<(), JsonError> {
        if text.has_blocks() {
            return TextMut::check_blocks(&convert::to_json(text.0.clone())).map_err(invalid);
        }
        let has_only_characters = text.runs()?.iter().all(|run| run.insert.as_str().is_some());
        if has_only_characters { Ok(()) } else { Err(not_a_text()) }
    }

    fn set(&mut self, path: &Pointer, value: &NewValue, options: &JsonOptions) -> Result<(), JsonError> {
        self.park_lifted(options);
        // A search for moved records would put the lifted ones back.
        let options =
            if self.lifted.is_empty() || self.are_parked { options } else { &options.without_movables() };
        let shape = shape_of(path, value, options);
        self.tx.reconcile_with(path.as_str(), &value.plain, &shape).map_err(invalid)
    }

    fn insert(&mut self, path: &Pointer, value: &NewValue, options: &JsonOptions) -> Result<(), JsonError> {
        self.park_lifted(options);
        let shape = shape_of(path, value, options);
        self.tx.insert_value_with(path.as_str(), &value.plain, &shape).map_err(invalid)
    }

    fn set_text(&mut self, path: &Pointer, text: &RichText) -> Result<(), JsonError> {
        let written = if text.has_blocks() {
            let content = convert::to_json(text.0.clone());
            self.tx.edit_text(path.as_str(), |text| text.set_blocks(&content).map_err(invalid))
        } else {
            let runs = text.runs()?.into_iter();
            let runs =
                Vec::from_iter(runs.map(|run| (run.insert.as_str().unwrap_or_default().into(), run.marks)));
            self.tx.edit_text(path.as_str(), |text| text.set_runs(&runs)).map(Ok)
        };
        written.ok_or_else(|| not_found(path))?
    }

    fn append(&mut self, path: &Pointer, more: Value, options: &JsonOptions) -> Result<(), JsonError> {
        match (more, self.outline(path)) {
            (Value::List(items), Outline::List(len)) => (len..).zip(items).try_for_each(|(index, item)| {
                self.insert(&path.with_trailing_token(index), &item.into(), options)
            }),
            (Value::Map(entries), _) => entries.into_iter().try_for_each(|(key, entry)| {
                self.set(&path.with_trailing_token(key), &entry.into(), options)
            }),
            _ => Err(not_found(path)),
        }
    }

    fn wants_string_appended(&self, _: &Pointer, _: &JsonOptions) -> bool {
        false
    }

    fn remove(&mut self, path: &Pointer) -> Result<(), JsonError> {
        self.tx.delete_value(path.as_str()).map_err(invalid)
    }

    fn move_element(&mut self, path: &Pointer, to: usize) -> Result<(), JsonError> {
        self.tx.move_element(path.as_str(), to).map_err(invalid)
    }

    fn copy(&mut self, path: &Pointer) -> Result<(), JsonError> {
        if self.copies.contains_key(path) {
            return Ok(());
        }
        let excerpt = self.tx.doc().excerpt(path.as_str()).ok_or_else(|| not_found(path))?;
        self.copies.insert(path.to_buf(), excerpt);
        Ok(())
    }

    fn paste(&mut self, from: &Pointer, path: &Pointer) -> Result<(), JsonError> {
        let excerpt = self.copies.get(from).ok_or_else(|| not_found(from))?;
        self.tx.restore(path.as_str(), excerpt).map_err(invalid)
    }

    fn create_if_empty(&mut self) {
        if self.tx.doc().version().is_empty() {
            self.tx.put("", Scalar::Null);
            self.tx.remove("");
        }
    }

    fn mover(&mut self) -> Option<&mut dyn Mover> {
        Some(self)
    }
}

pub(super) fn check_shape(
    path: &Pointer,
    value: &Value,
    is_element: bool,
    options: &JsonOptions,
) -> Result<(), JsonError> {
    options.shape().at(path.as_str()).check(value, is_element).map_err(|error| {
        let inner = Pointer::parse(error.path()).unwrap_or(Pointer::root());
        JsonError::new(JsonErrorKind::InvalidValue, error.kind().to_string()).at(&path.concat(inner))
    })
}

/// A new text is created as one, so that it merges with what an editor writes under its key meanwhile.
fn shape_of(path: &Pointer, value: &NewValue, options: &JsonOptions) -> Shape {
    let mut shape = options.shape().at(path.as_str());
    for text in &value.texts {
        shape = shape.text(text.inner.as_str());
    }
    shape.lenient()
}

pub(super) fn invalid(error: impl ToString) -> JsonError {
    JsonError::new(JsonErrorKind::InvalidValue, error.to_string())
}
