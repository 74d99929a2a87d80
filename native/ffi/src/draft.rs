//! [`RawDraft`]: one update, whose closure runs in the app's language.
//!
//! ```text
//! stored   {title: "Tent", votes: 1, color: "red"}   the part when the update began
//! before   {title: "Tent", votes: 1, done: false}    what the app's type has read from that
//! after    {title: "Tent", votes: 2, done: false}    what the closure has made of it
//! edited   {title: "Tent", votes: 2, color: "red"}   `stored` with the closure's changes
//! ```
//!
//! Only the difference between `before` and `after` is written. So keys that the type does not know stay, and defaults that nobody
//! has changed are not written.
//!
//! The document goes on merging while the closure runs. If the part has changed by the end, the update is saved like a form, from
//! `stored` to `edited`. So the closure runs once, however busy the document is.

use std::sync::Arc;

use crdt::doc::{Overlap, Value};
use crdt::internal::{Reading, change_structs, merge_readings};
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
    absent: Option<Absent>,
    undoable: bool,
    /// Where the part was when the update began.
    pointer: String,
    stored: Value,
    _turn: Turn,
}

/// A part whose key has no value. It is updated as the only field that the app knows of the map around it.
#[derive(Debug)]
struct Absent {
    key: String,
    default: String,
}

impl RawDraft {
    pub(crate) fn begin(
        opened: Arc<Opened>,
        mut address: Address,
        default: Option<String>,
        undoable: bool,
    ) -> Result<Self> {
        let turn = opened.wait_for_turn()?;
        let mut absent = None;
        let (pointer, stored) = opened.handle().with_value(|root| -> Result<_> {
            if let Some(default) = default
                && address.is_absent(root)?
                && let Some((parent, key)) = address.split_key()
            {
                address = parent;
                absent = Some(Absent { key, default });
            }
            let (pointer, part) = address.find(root)?;
            Ok((pointer, part.clone()))
        })??;
        let draft = Draft { opened, address, absent, undoable, pointer, stored, _turn: turn };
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
        self.0.with(|draft| match &draft.absent {
            Some(absent) => Ok(absent.default.clone()),
            None => to_json(&draft.stored),
        })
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
    /// `after` was made of `before`, or of `base` if there is one.
    fn write(&self, before: &str, base: Option<&str>, after: &str) -> Result<Vec<Overlap>> {
        let (before, mut after) = (self.parse(before)?, self.parse(after)?);
        let mut overlaps = Vec::new();
        if let Some(base) = base {
            let shape = self.opened.shape_at(&self.pointer).lenient();
            let [now, base, edited] =
                [&before, &self.parse(base)?, &after].map(|it| Reading::of_serialized(it, &shape));
            (after.0, overlaps) = merge_readings(&before.0, &now?, Some(&base?), edited?)?;
        }

        let handle = self.opened.editor(self.undoable);
        let late_overlaps = handle.now().edit(|doc, now| -> Result<_> {
            // The record may have moved, and only inside an edit does it stay where it is found.
            let look =
                |root: &Value| self.address.find(root).map(|(pointer, part)| (pointer, *part == self.stored));
            let (pointer, is_unchanged) = handle.with_value(look)??;
            let shape = self.opened.shape_at(&pointer);
            if is_unchanged {
                doc.transact(now, |tx| tx.update_structs(&pointer, &shape, &before, &after))?;
                return Ok(Vec::new());
            }
            let after = Reading::of_serialized(&after, &shape)?;
            // Only the app's new value has to fit the shape. What others have written must not keep the app from editing.
            let shape = shape.lenient();
            let edited =
                Content(change_structs(&self.stored, Reading::of_serialized(&before, &shape)?, after));
            let stored = Content(self.stored.clone());
            Ok(doc.transact(now, |tx| tx.update_from(&pointer, &shape, &stored, &edited))?)
        })??;
        overlaps.extend(late_overlaps);
        Ok(overlaps)
    }

    /// A value of the app, as a value of what `address` names.
    fn parse(&self, json: &str) -> Result<Content> {
        let content = Content::parse(json)?;
        let Some(Absent { key, .. }) = &self.absent else { return Ok(content) };
        Ok(Content(Value::map_of([(key.clone(), content.0)])))
    }
}
