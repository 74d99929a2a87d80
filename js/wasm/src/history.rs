//! Past versions.

use wasm_bindgen::prelude::*;

use crate::convert::parse_replica;
use crate::doc::RawDoc;
use crate::error::{Result, range_error};
use crate::pack::to_js;
use crate::unpack::Unpacker;

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = keepHistory)]
    pub fn keep_history(&mut self) -> Result<()> {
        self.settled().map(|mut doc| doc.keep_history())
    }

    /// A copy of the document as it was at a version.
    pub fn at(&self, version: &[u8], author: &str) -> Result<RawDoc> {
        let past = self.settled()?.at(&Unpacker::new(version).version()?).map_err(range_error)?;
        Ok(RawDoc::of(past.fork(parse_replica(author)?)))
    }

    pub fn diff(&self, from: &[u8], to: &[u8]) -> Result<JsValue> {
        let patches = self
            .settled()?
            .diff(&Unpacker::new(from).version()?, &Unpacker::new(to).version()?)
            .map_err(range_error)?;
        Ok(to_js(&patches))
    }
}
