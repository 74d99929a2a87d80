//! [`RawField`]: one text of a document, as a text box shows it.

use std::sync::Arc;

use sync_daemon_client::{Selection, TextField, Unit};

use crate::changes::RawChanges;
use crate::closable::Closable;
use crate::error::RawErrorKind::Invalid;
use crate::error::Result;
use crate::opened::Opened;
use crate::tasks::RawStop;

/// What the positions of a field count.
#[derive(Clone, Copy, Debug, uniffi::Enum)]
pub enum RawUnit {
    /// As in Python's strings.
    CodePoints,
    /// As in Kotlin's strings, `NSRange` and Qt.
    Utf16,
}

/// A change that a text box has to make. Its range counts in the text as the changes before it have left that.
#[derive(Debug, PartialEq, Eq, uniffi::Record)]
pub struct RawTextChange {
    /// Where the replaced range starts.
    pub start: i64,
    /// Where it ends.
    pub end: i64,
    /// What to put there.
    pub text: String,
}

/// The selection of a text box.
#[derive(Debug, PartialEq, Eq, uniffi::Record)]
pub struct RawSelection {
    /// The end at which the user has begun to select.
    pub anchor: i64,
    /// The end that has the caret.
    pub head: i64,
}

/// The calls are those of [`TextField`]. Positions are signed, so that a negative one is the same error in every language.
#[derive(Debug, uniffi::Object)]
pub struct RawField {
    open: Closable<OpenField>,
    closing: Arc<RawStop>,
}

#[derive(Debug)]
struct OpenField {
    document: Arc<Opened>,
    text: TextField,
}

impl RawField {
    pub(crate) fn new(document: Arc<Opened>, text: TextField, unit: RawUnit) -> Self {
        let text = text.counting(match unit {
            RawUnit::CodePoints => Unit::Chars,
            RawUnit::Utf16 => Unit::Utf16,
        });
        RawField { open: Closable::new("field", OpenField { document, text }), closing: Arc::default() }
    }
}

#[uniffi::export]
impl RawField {
    /// The text that the user sees.
    pub fn text(&self) -> Result<String> {
        self.open.with(|open| Ok(open.text.text().to_owned()))
    }

    /// Replaces a range of the shown text.
    pub fn replace(&self, start: i64, end: i64, text: String) -> Result<()> {
        let range = unsigned(start)?..unsigned(end)?;
        self.open.with(|open| Ok(open.text.replace(range, &text)?))
    }

    /// Takes the whole string of a text box, and the position of its caret.
    pub fn set_text(&self, text: String, caret: i64) -> Result<()> {
        self.open.with(|open| Ok(open.text.set_text(&text, unsigned(caret)?)?))
    }

    /// Brings the shown text up to date, and returns the changes for the text box.
    pub fn take_changes(&self) -> Result<Vec<RawTextChange>> {
        let changes = self.open.with(|open| Ok(open.text.take_changes()?))?;
        let changes = changes.into_iter().map(|change| RawTextChange {
            start: change.range.start as i64,
            end: change.range.end as i64,
            text: change.text,
        });
        Ok(changes.collect())
    }

    /// A stream that counts the occasions to call `take_changes`.
    ///
    /// It does not take the changes itself, because a key that is pressed while they travel to the window's thread would be misplaced.
    pub fn watch(&self) -> Result<Arc<RawChanges>> {
        let signal = self.open.with(|open| Ok(open.document.handle().watch()))?;
        let mut occasions = 0_u64;
        let count = move || {
            occasions += 1;
            Ok(occasions.to_string())
        };
        Ok(RawChanges::new(signal, Arc::clone(&self.closing), count))
    }

    /// Tells the field where the user has put the selection.
    pub fn select(&self, anchor: i64, head: i64) -> Result<()> {
        let selection = Selection { anchor: unsigned(anchor)?, head: unsigned(head)? };
        self.open.with(|open| Ok(open.text.select(selection)?))
    }

    /// Where the selection is in the shown text.
    pub fn selection(&self) -> Result<RawSelection> {
        let Selection { anchor, head } = self.open.with(|open| Ok(open.text.selection()))?;
        Ok(RawSelection { anchor: anchor as i64, head: head as i64 })
    }

    /// A position as a string that means the same place on every device.
    pub fn cursor(&self, position: i64) -> Result<String> {
        self.open.with(|open| Ok(open.text.cursor(unsigned(position)?)?))
    }

    /// Where a cursor is in the shown text, if it belongs to it.
    pub fn position(&self, cursor: String) -> Result<Option<i64>> {
        self.open.with(|open| Ok(open.text.position(&cursor).map(|position| position as i64)))
    }

    /// Closes the field, and ends its streams.
    pub fn release(&self) -> Result<()> {
        self.open.close()?;
        self.closing.stop();
        Ok(())
    }
}

fn unsigned(position: i64) -> Result<usize> {
    usize::try_from(position)
        .map_err(|_| Invalid.because(format_args!("{position} is not a position in a text")))
}
