//! [`RawPart`]: the content of a document, or a part of it.

use std::sync::Arc;

use crdt::doc::Value;

use crate::address::Address;
use crate::changes::RawChanges;
use crate::content::{Content, to_json};
use crate::document::RawDocument;
use crate::draft::RawDraft;
use crate::error::RawErrorKind::Invalid;
use crate::error::Result;
use crate::field::{RawField, RawUnit};

/// A part is looked up for each call, so it follows a record that moves.
#[derive(Debug, uniffi::Object)]
pub struct RawPart {
    document: Arc<RawDocument>,
    address: Address,
    /// The JSON that the part reads as while its key is absent.
    default: Option<String>,
}

impl RawPart {
    pub(crate) fn root(document: Arc<RawDocument>) -> Self {
        RawPart { document, address: Address::default(), default: None }
    }

    fn pointer_of_list(&self, root: &Value) -> Result<String> {
        let pointer = self.address.pointer(root)?;
        if root.pointer(&pointer).is_some_and(|value| value.as_list().is_none()) {
            return Err(Invalid.because(format_args!("the value at {} is not a list", self.address)));
        }
        Ok(pointer)
    }

    fn with_address(&self, address: Address) -> Arc<RawPart> {
        Arc::new(RawPart { document: Arc::clone(&self.document), address, default: None })
    }
}

#[uniffi::export]
impl RawPart {
    /// The part at a JSON pointer inside this one. The pointer must not lead into a list.
    pub fn at(&self, path: String) -> Result<Arc<RawPart>> {
        Ok(self.with_address(self.address.at(&path)?))
    }

    /// The record inside this part, at any depth, that has the JSON value `id` under `key`.
    pub fn record(&self, key: String, id: String) -> Result<Arc<RawPart>> {
        Ok(self.with_address(self.address.record(key, Value::parse_json(&id)?)))
    }

    /// The same part, which reads as this JSON while its key is absent.
    pub fn or_default(&self, value: String) -> Result<Arc<RawPart>> {
        let document = Arc::clone(&self.document);
        Ok(Arc::new(RawPart { document, address: self.address.clone(), default: Some(value) }))
    }

    /// The present value as JSON.
    pub fn read(&self) -> Result<String> {
        let opened = self.document.opened()?;
        opened.handle().with_value(|root| match &self.default {
            Some(default) if self.address.is_absent(root)? => Ok(default.clone()),
            _ => to_json(self.address.find(root)?.1),
        })?
    }

    /// The stream of `read`.
    pub fn watch(self: Arc<Self>) -> Result<Arc<RawChanges>> {
        let signal = self.document.opened()?.handle().watch();
        Ok(RawChanges::new(signal, self.document.closing(), move || self.read()))
    }

    /// Begins an update, after those that other threads have begun. Undo skips it unless it is `undoable`.
    pub fn begin(&self, undoable: bool) -> Result<Arc<RawDraft>> {
        Ok(Arc::new(RawDraft::begin(
            self.document.opened()?,
            self.address.clone(),
            self.default.clone(),
            undoable,
        )?))
    }

    /// Adds the elements of a JSON list at the end of this part, without reading it. An absent key gets a new list.
    pub fn append(&self, elements: String, undoable: bool) -> Result<()> {
        let opened = self.document.opened()?;
        let Content(Value::List(elements)) = Content::parse(&elements)? else {
            return Err(Invalid.because("only the elements of a list can be appended"));
        };
        let handle = opened.editor(undoable);
        handle.now().edit(|doc, now| {
            let list = handle.with_value(|root| self.pointer_of_list(root))??;
            let (end, shape) = (format!("{list}/-"), opened.shape_at(&format!("{list}/0")));
            doc.transact(now, |tx| {
                for element in elements {
                    tx.insert_value_with(&end, &Content(element), &shape)?;
                }
                Ok(())
            })
        })?
    }

    /// Opens this part, which the shape must declare as a text, for a text box.
    pub fn open_field(&self, unit: RawUnit) -> Result<Arc<RawField>> {
        let opened = self.document.opened()?;
        let handle = opened.handle();
        let find = || handle.with_value(|root| self.address.pointer(root))?;
        let text = handle.open_field(&self.address.to_string(), find)?;
        let field = Arc::new(RawField::new(opened, text, unit));
        self.document.close_along(&field);
        Ok(field)
    }
}
