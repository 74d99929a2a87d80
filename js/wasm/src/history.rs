//! Past versions.

use wasm_bindgen::prelude::*;

use crate::changes::patch_to_js;
use crate::convert::{array, parse_replica, version_from_js};
use crate::doc::RawDoc;
use crate::error::{Result, range_error};

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = keepHistory)]
    pub fn keep_history(&mut self) -> Result<()> {
        self.settled().map(|mut doc| doc.keep_history())
    }

    /// A copy of the document as it was at a version.
    pub fn at(&self, version: &JsValue, author: &str) -> Result<RawDoc> {
        let past = self.settled()?.at(&version_from_js(version)?).map_err(range_error)?;
        Ok(RawDoc::of(past.fork(parse_replica(author)?)))
    }

    pub fn diff(&self, from: &JsValue, to: &JsValue) -> Result<JsValue> {
        let patches =
            self.settled()?.diff(&version_from_js(from)?, &version_from_js(to)?).map_err(range_error)?;
        Ok(array(patches.iter().map(patch_to_js)))
    }
}
