//! [`RawOutline`]: the blocks of a rich text, for an editor. [`Outline`] explains rows and offsets.

use crdt::doc::{BlocksError, Cursor};
use crdt::internal::{Outline, Runs, Splice};
use crdt::text::Side;
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;
use crate::error::{Result, error, range_error};
use crate::handle::Handle;
use crate::pack::{Pack, Packer, With};

#[wasm_bindgen]
pub struct RawOutline(Outline);

fn refused(cause: BlocksError) -> JsValue {
    if cause == BlocksError::TooDeep { range_error(cause) } else { error(cause) }
}

/// Packs a `PackedRow` of `js/src/prosemirror/mirror.ts`.
fn pack_row((continues, nodes, is_in_hidden): (usize, Vec<String>, bool), runs: &Runs<'_>, out: &mut Packer) {
    let texts = With(|out| out.array(runs.iter().map(|(text, _)| text)));
    let attributes = With(|out| {
        out.array_of(runs, |(_, attributes), out| {
            out.entries(attributes.iter().map(|(key, value)| (key, &**value)))
        });
    });
    out.array([&continues as &dyn Pack, &nodes, &is_in_hidden, &texts, &attributes]);
}

#[wasm_bindgen]
impl RawOutline {
    #[wasm_bindgen(constructor)]
    pub fn new(schema: &str) -> Result<RawOutline> {
        Outline::new(schema).map(RawOutline).map_err(refused)
    }

    /// Reads the text again. Returns the first changed row, how many there were, and the new ones.
    pub fn refresh(&mut self, doc: &RawDoc, handle: &Handle, head: usize, tail: usize) -> Result<JsValue> {
        let mut read = |doc: &crdt::Doc, pointer: Option<&str>| {
            let Splice { from, removed, inserted } = self.0.refresh(doc, pointer, head, tail);
            let content = pointer
                .map(|pointer| self.0.content(doc, pointer, from..from + inserted))
                .unwrap_or_default();
            let row = |(row, runs): (usize, &Runs<'_>), out: &mut Packer| {
                pack_row(self.0.description(row), runs, out)
            };
            let rows = With(|out| out.array_of((from..).zip(&content), row));
            Packer::build(|out| out.object(&[("from", &from), ("removed", &removed), ("rows", &rows)]))
        };
        let found = doc.inspect_text(&doc.resolve(handle), |doc, pointer| Some(read(doc, Some(pointer))))?;
        Ok(found.unwrap_or_else(|| read(&doc.read(), None)))
    }

    pub fn write(&self, doc: &mut RawDoc, handle: &Handle, edit: &str) -> Result<()> {
        let mut result = Ok(());
        doc.edit_text(handle, 0, &mut |text| result = self.0.write(text, edit))?;
        result.map_err(refused)
    }

    pub fn splice(
        &self,
        doc: &mut RawDoc,
        handle: &Handle,
        from: usize,
        to: usize,
        nodes: &str,
    ) -> Result<bool> {
        let mut result = Ok(false);
        doc.edit_text(handle, 0, &mut |text| result = self.0.splice(text, from, to, nodes))?;
        result.map_err(refused)
    }

    pub fn initialize(&self, doc: &RawDoc, handle: &Handle, edit: &str) -> Result<bool> {
        let pointer = doc.pointer(handle)?.ok_or_else(|| refused(BlocksError::NotInMap))?;
        self.0.initialize(&mut *doc.settled()?, &pointer, edit).map_err(refused)
    }

    /// The index in the text for a cursor at an offset, doubled, and one more if it must stay with the previous character.
    #[wasm_bindgen(js_name = indexAt)]
    pub fn index_at(&self, offset: usize, sticks_to_previous: bool) -> Option<usize> {
        let (index, side) =
            self.0.index_at(offset, if sticks_to_previous { Side::After } else { Side::Before })?;
        Some(2 * index + usize::from(side == Side::After))
    }

    /// The offset of a cursor, if it is in the text at this address.
    #[wasm_bindgen(js_name = offsetOf)]
    pub fn offset_of(&self, doc: &RawDoc, handle: &Handle, cursor: &[u8]) -> Result<Option<usize>> {
        let Ok(parsed) = Cursor::from_bytes(cursor) else { return Ok(None) };
        // If others have typed in a deleted block, the cursor stays with their text.
        let side = if doc.is_in_deleted_block(handle, cursor)? { Side::Before } else { parsed.side() };
        Ok(doc.position(handle, cursor)?.map(|index| self.0.offset_at(index, side)))
    }
}

#[wasm_bindgen]
impl RawDoc {
    /// The cursor must be one of the text at this address.
    #[wasm_bindgen(js_name = isInDeletedBlock)]
    pub fn is_in_deleted_block(&self, handle: &Handle, cursor: &[u8]) -> Result<bool> {
        let at = &self.resolve(handle);
        let Ok(cursor) = Cursor::from_bytes(cursor) else { return Ok(false) };
        Ok(self.inspect(at, |doc, pointer| Some(Outline::is_in_deleted_block(doc, pointer, &cursor)))?
            == Some(true))
    }

    #[wasm_bindgen(js_name = typeInDeletedBlock)]
    pub fn type_in_deleted_block(
        &mut self,
        handle: &Handle,
        cursor: &[u8],
        typed: &str,
    ) -> Result<Option<usize>> {
        let (cursor, mut end) = (Cursor::from_bytes(cursor).map_err(error)?, None);
        self.edit_text(handle, 0, &mut |text| end = Outline::type_in_deleted_block(text, &cursor, typed))?;
        Ok(end)
    }
}
