//! [`RawDraft`]: one update, whose closure runs in the app's language.
//!
//! The document goes on merging while the closure runs, so an update is saved like a form:
//!
//! ```text
//! stored   {title: "Tent", votes: 1, color: "red"}   the part when the update began
//! before   {title: "Tent", votes: 1, done: false}    what the app's type has read from that
//! after    {title: "Tent", votes: 2, done: false}    what the closure has made of it
//! edited   {title: "Tent", votes: 2, color: "red"}   `stored` with the closure's changes
//! ```
//!
//! The difference between `stored` and `edited` is then merged with whatever has arrived since. So the closure runs once, however
//! busy the document is. Keys that the type does not know stay, and defaults that nobody has changed are not written.

use std::sync::Arc;

use crdt::doc::{Overlap, Shape, Value};
use crdt::internal::{Reading, merge_readings};
use serde_json::{Value as Json, json};

use crate::address::Address;
use crate::closable::Closable;
use crate::content::{Content, to_json};
use crate::error::RawErrorKind::Closed;
use crate::error::Result;
use crate::opened::Opened;
use crate::turns::Turn;

/// An update that has begun. Other updates of the document wait until it is committed or abandoned.
#[derive(Debug, uniffi::Object)]
pub struct RawDraft(Closable<Draft>);

#[derive(Debug)]
struct Draft {
    opened: Arc<Opened>,
    address: Address,
    undoable: bool,
    /// Where the part was when the update began.
    pointer: String,
    stored: Value,
    _turn: Turn,
}

impl RawDraft {
    pub(crate) fn begin(opened: Arc<Opened>, address: Address, undoable: bool) -> Result<Self> {
        let turn = opened.wait_for_turn()?;
        let copy = |root: &Value| address.find(root).map(|(pointer, part)| (pointer, part.clone()));
        let (pointer, stored) = opened.handle().with_value(copy)??;
        let draft = Draft { opened, address, undoable, pointer, stored, _turn: turn };
        Ok(RawDraft(Closable::new("update", draft)))
    }

    fn end(&self) -> Result<Draft> {
        self.0.close()?.ok_or_else(|| Closed.because("the update has ended"))
    }
}

#[uniffi::export]
impl RawDraft {
    /// The part as JSON, as it was when the update began.
    pub fn read(&self) -> Result<String> {
        self.0.with(|draft| to_json(&draft.stored))
    }

    /// Writes the difference between two values of the app's type, and ends the update. `before` is what the type has read.
    pub fn commit(&self, before: String, after: String) -> Result<()> {
        let draft = self.end()?;
        if before != after {
            draft.write(&before, None, &after)?;
        }
        Ok(())
    }

    /// Like `commit` for a form, which has made `edited` of the earlier value `base`. Returns the parts that others have changed
    /// too, as the JSON of `[{path, base, mine, theirs}]`.
    pub fn commit_form(&self, before: String, base: String, edited: String) -> Result<String> {
        let overlaps = self.end()?.write(&before, Some(&base), &edited)?;
        let mut listed = Vec::new();
        for Overlap { path, base, mine, theirs, .. } in overlaps {
            let [base, mine, theirs] =
                [base, mine, theirs].map(|side| side.as_ref().map(Value::to_json).transpose());
            listed.push(json!({"path": path, "base": base?, "mine": mine?, "theirs": theirs?}));
        }
        Ok(Json::Array(listed).to_string())
    }

    /// Ends the update without writing, unless it has ended already.
    pub fn abandon(&self) -> Result<()> {
        self.0.close().map(drop)
    }
}

impl Draft {
    fn write(self, before: &str, base: Option<&str>, after: &str) -> Result<Vec<Overlap>> {
        let shape = self.opened.shape_at(&self.pointer);
        let after = reading(after, &shape)?;
        // Only the app's new value has to fit the shape. What others have written must not keep the app from editing.
        let lenient = shape.lenient();
        let before = reading(before, &lenient)?;
        let base = base.map(|base| reading(base, &lenient)).transpose()?;
        let (edited, mut overlaps) = merge_readings(&self.stored, &before, base.as_ref(), after)?;

        let (stored, edited) = (Content(self.stored), Content(edited));
        let handle = self.opened.handle();
        let handle = if self.undoable { handle.clone() } else { handle.without_undo() };
        let late_overlaps = handle.now().edit(|doc, now| -> Result<_> {
            // The record may have moved, and only inside an edit does it stay where it is found.
            let pointer = handle.with_value(|root| self.address.find(root).map(|(pointer, _)| pointer))??;
            let shape = self.opened.shape_at(&pointer).lenient();
            Ok(doc.transact(now, |tx| tx.update_from(&pointer, &shape, &stored, &edited))?)
        })??;
        overlaps.extend(late_overlaps);
        Ok(overlaps)
    }
}

fn reading(json: &str, shape: &Shape) -> Result<Reading> {
    Ok(Reading::of_serialized(&Content::parse(json)?, shape)?)
}
