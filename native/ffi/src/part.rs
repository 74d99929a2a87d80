//! [`RawPart`]: the content of a document, or a part of it.

use std::sync::Arc;

use crdt::doc::Value;

use crate::address::Address;
use crate::changes::RawChanges;
use crate::content::to_json;
use crate::document::RawDocument;
use crate::draft::RawDraft;
use crate::error::Result;
use crate::field::{RawField, RawUnit};

/// A part is looked up for each call, so it follows a record that moves.
#[derive(Debug, uniffi::Object)]
pub struct RawPart {
    document: Arc<RawDocument>,
    address: Address,
}

impl RawPart {
    pub(crate) fn root(document: Arc<RawDocument>) -> Self {
        RawPart { document, address: Address::default() }
    }

    fn with_address(&self, address: Address) -> Arc<RawPart> {
        Arc::new(RawPart { document: Arc::clone(&self.document), address })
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

    /// The present value as JSON.
    pub fn read(&self) -> Result<String> {
        let opened = self.document.opened()?;
        opened.handle().with_value(|root| to_json(self.address.find(root)?.1))?
    }

    /// The stream of `read`.
    pub fn watch(self: Arc<Self>) -> Result<Arc<RawChanges>> {
        let signal = self.document.opened()?.handle().watch();
        Ok(RawChanges::new(signal, self.document.closing(), move || self.read()))
    }

    /// Begins an update, after those that other threads have begun. Undo skips it unless it is `undoable`.
    pub fn begin(&self, undoable: bool) -> Result<Arc<RawDraft>> {
        Ok(Arc::new(RawDraft::begin(self.document.opened()?, self.address.clone(), undoable)?))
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
