//! [`TextField`]: one text of a document, as a text box shows it.
//!
//! | module | job |
//! |---|---|
//! | [`place`] | finds the text, wherever its record has moved |
//! | [`shown`] | keeps the text that the user sees, and relates it to that of the document |
//! | [`ids`] | holds the id of each character that the user sees |
//! | [`unit`](mod@unit) | converts positions |

mod ids;
mod place;
mod shown;
mod unit;

use std::fmt;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use crdt::doc::Cursor;
use crdt::text::Side;
use crdt::{Doc, Replicated};
use data_encoding::BASE64;
use tokio::sync::watch;

pub(crate) use self::place::Place;
use self::place::Stored;
pub use self::place::records_with;
use self::shown::{AtCaret, Identity, Shown, Splice, typed_splices};
pub use self::unit::Unit;
use crate::error::HandleError;

/// The document of a field, whatever the app's type for it is.
pub(crate) trait Source: Send + Sync {
    /// How often the name had been reused before it got the document that the closures see.
    fn generation(&self) -> u64;
    /// How many steps this app has undone or redone.
    fn reversals(&self) -> u64;
    fn read(&self, read: &mut dyn FnMut(&Doc) -> Result<(), HandleError>) -> Result<(), HandleError>;
    fn edit(&self, edit: &mut dyn FnMut(&mut Doc, u64) -> Result<(), HandleError>)
    -> Result<(), HandleError>;
    /// The string that the app's type reads at a pointer whose key is absent.
    fn default_at(&self, pointer: &str) -> Option<String>;
    /// Changes that string as an update does. The caller must be inside an edit.
    fn write_over_default(
        &self,
        doc: &mut Doc,
        now: u64,
        pointer: &str,
        text: &str,
    ) -> Result<(), HandleError>;
}

/// A change that a text box has to make. Its range counts in the text as the changes before it have left that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextChange {
    /// What to replace, in the field's unit.
    pub range: Range<usize>,
    /// What to put there.
    pub text: String,
}

/// The selection of a text box, in the field's unit. It is a caret if both ends are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The end at which the user has begun to select.
    pub anchor: usize,
    /// The end that has the caret.
    pub head: usize,
}

/// One text of a document, for one text box, from [`Handle::field`](crate::Handle::field). It keeps its document open.
///
/// The field has the [text](Self::text) that the user sees. That changes only when the user edits it, or when the app
/// [takes the changes](Self::take_changes) of others, and all positions count in it. So an edit lands where the user made it and
/// deletes only characters that the user saw, whatever has arrived meanwhile. While an input method is composing, put off taking
/// the changes.
///
/// Its calls work at once on the caller's thread, like those of [`Immediate`](crate::Immediate).
///
/// ```
#[doc = include_str!("doctest.txt")]
/// let mut mine = note.field("/body")?;
/// mine.replace(0..0, "tent")?;
///
/// // Somebody else types, and the box does not show that yet.
/// note.field("/body")?.replace(0..0, "a big ")?;
/// mine.replace(4..4, "!")?;
///
/// assert_eq!(mine.take_changes()?, [TextChange { range: 0..0, text: "a big ".into() }]);
/// assert_eq!((mine.text(), mine.selection().head), ("a big tent!", 11));
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub struct TextField {
    source: Arc<dyn Source>,
    place: Place,
    unit: Unit,
    shown: Shown,
    /// It tells without a lock that nothing has changed, which is the answer in most frames.
    changes: watch::Receiver<()>,
    /// What the document was like when the shown text last equalled its own, so that the user's keys cause no comparison.
    level: Option<Level>,
    /// The generation of the document that the shown text is from.
    generation: u64,
    /// The source's count of reversals when the changes were last taken.
    reversals: u64,
    /// What the app's type reads while the key is absent. Finding that takes a reading of the whole document, so it is kept.
    default: OnceLock<Option<String>>,
}

/// Tells the states of a handle's documents apart. Each change adds events, and each reuse of the name a generation.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Level {
    generation: u64,
    events: u64,
}

impl Level {
    fn of(source: &dyn Source, doc: &Doc) -> Self {
        Level { generation: source.generation(), events: doc.version().total() }
    }
}

impl TextField {
    pub(crate) fn open(
        source: Arc<dyn Source>,
        place: Place,
        mut changes: watch::Receiver<()>,
    ) -> Result<Self, HandleError> {
        changes.mark_changed();
        let mut field = TextField {
            source,
            place,
            unit: Unit::Chars,
            shown: Shown::default(),
            changes,
            level: None,
            generation: 0,
            reversals: 0,
            default: OnceLock::new(),
        };
        field.take_changes()?;
        Ok(field)
    }

    /// The same field, with positions in the unit that the toolkit counts. At first they count characters.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?.counting(Unit::Utf16);
    /// body.replace(0..0, "👋")?;
    /// assert_eq!(body.selection().head, 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn counting(self, unit: Unit) -> Self {
        TextField { unit, ..self }
    }

    /// The text that the user sees.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// assert_eq!(note.field("/body")?.text(), "");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn text(&self) -> &str {
        self.shown.text()
    }

    /// Replaces a range of the shown text, and puts the caret after the new text.
    ///
    /// # Errors
    /// [`HandleError::Position`], [`HandleError::FieldGone`], and those of [`Immediate::edit`](crate::Immediate::edit). The
    /// field and the document are unchanged.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// body.replace(0..0, "Bring a tent.")?;
    /// body.replace(6..7, "the")?;
    /// assert_eq!(body.text(), "Bring the tent.");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn replace(&mut self, range: Range<usize>, text: &str) -> Result<(), HandleError> {
        let (start, end) = (self.to_chars(range.start)?, self.to_chars(range.end)?);
        if start > end {
            return Err(self.misplaced(range.start));
        }
        self.write(&[Splice { range: start..end, text: text.to_owned() }])
    }

    /// Takes the whole string of a text box, for a toolkit that does not report what was replaced. `caret` is where the box has
    /// its caret now, which tells which of several equal letters was typed or deleted.
    ///
    /// # Errors
    /// Those of [`replace`](Self::replace).
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// let mut buffer = body.text().to_owned();
    /// buffer.push('a'); // as a widget does
    /// body.set_text(&buffer, 1)?;
    /// assert_eq!(note.get()?.body, "a");
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn set_text(&mut self, text: &str, caret: usize) -> Result<(), HandleError> {
        let misplaced = || HandleError::Position { position: caret, len: self.unit.len_of(text) };
        let caret_byte = self.unit.byte_offset(text, caret).ok_or_else(misplaced)?;
        let splices = typed_splices(self.text(), text, caret_byte);
        self.write(&splices)?;
        self.select(Selection { anchor: caret, head: caret })
    }

    /// Brings the shown text up to date, and returns the changes for the text box in their order. They come from other users, from
    /// undo, and from the app's other edits. The [selection](Self::selection) moves with its characters.
    ///
    /// Call it when the handle [reports a change](crate::Handle::on_change), or at the start of each frame.
    ///
    /// # Errors
    /// [`HandleError::FieldGone`], and those of [`Immediate::read`](crate::Immediate::read). The field is unchanged.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// note.now().update(|note| Ok(note.body.push_str("tent")))?;
    /// assert_eq!(body.take_changes()?, [TextChange { range: 0..0, text: "tent".into() }]);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn take_changes(&mut self) -> Result<Vec<TextChange>, HandleError> {
        if matches!(self.changes.has_changed(), Ok(false)) {
            return Ok(Vec::new());
        }
        let mut taken = Vec::new();
        Arc::clone(&self.source).read(&mut |doc| {
            let level = Level::of(&*self.source, doc);
            if Some(level) != self.level {
                let default;
                let stored = match self.place.read(doc)? {
                    Some(stored) => stored,
                    None => {
                        default = self.default_in(doc).unwrap_or_default().to_owned();
                        Stored::Plain(&default)
                    }
                };
                let reversals = self.source.reversals();
                let at_caret = if reversals == self.reversals { AtCaret::After } else { AtCaret::Before };
                taken = self.shown.catch_up(stored, self.unit, at_caret);
                self.level = Some(level);
                self.generation = level.generation;
                self.reversals = reversals;
            }
            // Nothing can change the document during this closure, so no later change is marked as seen.
            self.changes.mark_unchanged();
            Ok(())
        })?;
        Ok(taken)
    }

    /// Tells the field where the user has put the selection, so that [`take_changes`](Self::take_changes) can keep it in place.
    ///
    /// # Errors
    /// [`HandleError::Position`].
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// body.replace(0..0, "Bring a tent.")?;
    /// body.select(Selection { anchor: 8, head: 12 })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn select(&mut self, selection: Selection) -> Result<(), HandleError> {
        let (anchor, head) = (self.to_chars(selection.anchor)?, self.to_chars(selection.head)?);
        self.shown.select(Selection { anchor, head });
        Ok(())
    }

    /// Where the selection is in the shown text. What others type at the caret appears after it, what undo or redo restores there
    /// appears before it, and a selection does not grow at its ends.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// body.replace(0..0, "tent")?;
    /// assert_eq!(body.selection(), Selection { anchor: 4, head: 4 });
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn selection(&self) -> Selection {
        let Selection { anchor, head } = self.shown.selection();
        Selection { anchor: self.shown.to_unit(anchor, self.unit), head: self.shown.to_unit(head, self.unit) }
    }

    /// A position as a string that means the same place on every device, for [presence](crate::Handle::set_presence). The npm
    /// package's cursors are the same strings. In a text that nobody has edited yet, every cursor means the start.
    ///
    /// # Errors
    /// Those of [`take_changes`](Self::take_changes), and [`HandleError::Position`].
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// body.replace(0..0, "tent")?;
    /// let caret = body.cursor(body.selection().head)?;
    /// note.set_presence(&serde_json::json!({"user": {"name": "Ada"}, "selection": {"anchor": caret, "head": caret}}))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn cursor(&self, position: usize) -> Result<String, HandleError> {
        let position = self.to_chars(position)?;
        let mut bytes = Vec::new();
        self.source.read(&mut |doc| {
            let pointer = self.place.pointer(doc).ok_or(HandleError::FieldGone)?;
            let index = doc.text(&pointer).map(|text| self.shown.index_in(text, position));
            if let Some(cursor) = index.and_then(|index| doc.cursor(&pointer, index, Side::After)) {
                bytes = cursor.to_bytes();
            }
            Ok(())
        })?;
        Ok(BASE64.encode(&bytes))
    }

    /// Where a [cursor](Self::cursor) is in the shown text. `None` if it belongs to another text or to edits that have not
    /// arrived. It comes from another user, so one that is not valid also gives `None`.
    ///
    /// ```
    #[doc = include_str!("doctest.txt")]
    /// let mut body = note.field("/body")?;
    /// body.replace(0..0, "tent")?;
    /// let cursor = body.cursor(4)?;
    /// body.replace(0..0, "a ")?;
    /// assert_eq!(body.position(&cursor), Some(6));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn position(&self, cursor: &str) -> Option<usize> {
        if cursor.is_empty() {
            return Some(0);
        }
        let cursor = Cursor::from_bytes(&BASE64.decode(cursor.as_bytes()).ok()?).ok()?;
        let mut found = None;
        let find = &mut |doc: &Doc| {
            let place = doc
                .position(&cursor)
                .filter(|(pointer, _)| Some(pointer) == self.place.pointer(doc).as_ref());
            found =
                place.and_then(|(pointer, index)| Some(self.shown.position_of(doc.text(&pointer)?, index)));
            Ok(())
        };
        self.source.read(find).ok()?;
        Some(self.shown.to_unit(found?, self.unit))
    }

    /// Writes the user's edits in one transaction.
    fn write(&mut self, splices: &[Splice]) -> Result<(), HandleError> {
        if splices.iter().all(Splice::is_empty) {
            return Ok(());
        }
        let (mut written, mut level) = (None, None);
        self.source.edit(&mut |doc, now| {
            // The user has not seen the document that has the name now, so no key is meant for it.
            if self.generation != self.source.generation() {
                return Err(HandleError::FieldGone);
            }
            if self.place.read(doc)?.is_none()
                && let Some(default) = self.default_in(doc)
            {
                written = Some(self.write_over(default, doc, now, splices)?);
                return Ok(());
            }
            let was_level = self.level == Some(Level::of(&*self.source, doc));
            let edited = self.place.edit(doc, now, |text| self.shown.write(text, splices));
            written = Some(edited.ok_or(HandleError::FieldGone)?);
            level = was_level.then(|| Level::of(&*self.source, doc));
            Ok(())
        })?;
        // The client may have refused the edit after the closure, so the shown text changes only now.
        if let Some(written) = written {
            self.shown.keep(splices, written);
        }
        self.level = level;
        Ok(())
    }

    /// What the app's type reads in the place of the text while its key is absent.
    fn default_in(&self, doc: &Doc) -> Option<&str> {
        let find = || self.source.default_at(&self.place.pointer(doc)?);
        self.default.get_or_init(find).as_deref()
    }

    /// Makes the first edit of a default through the app's type. The default then counts once if several users edit it, and an
    /// absent struct around it gets the fields that it needs.
    fn write_over(
        &self,
        default: &str,
        doc: &mut Doc,
        now: u64,
        splices: &[Splice],
    ) -> Result<Identity, HandleError> {
        let pointer = self.place.pointer(doc).ok_or(HandleError::FieldGone)?;
        let shown = self.shown.after(splices);
        let mut edited = shown.clone();
        if self.text() != default {
            // The box still shows a text that has been removed. Only the new keys count, or that text would come back.
            edited = default.to_owned();
            edited.extend(splices.iter().map(|splice| splice.text.as_str()));
        }
        self.source.write_over_default(doc, now, &pointer, &edited)?;
        Ok(doc.text(&pointer).map(|text| Identity::by_diff(text, &shown)).unwrap_or_default())
    }

    fn to_chars(&self, position: usize) -> Result<usize, HandleError> {
        self.shown.to_chars(position, self.unit).ok_or_else(|| self.misplaced(position))
    }

    fn misplaced(&self, position: usize) -> HandleError {
        HandleError::Position { position, len: self.unit.len_of(self.text()) }
    }
}

impl fmt::Debug for TextField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TextField")
            .field("text", &self.text())
            .field("unit", &self.unit)
            .finish_non_exhaustive()
    }
}
