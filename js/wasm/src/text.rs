//! Texts, their marks, and cursors. All positions count UTF-16 code units.

use crdt::doc::{Cursor, Expand, Scalar};
use crdt::text::{Side, Text};
use crdt::{Doc, ReplicaId};
use js_sys::{Array, Object};
use wasm_bindgen::prelude::*;

use crate::address::Resolved;
use crate::convert::scalar_from_js;
use crate::doc::RawDoc;
use crate::error::{Result, check_position, type_error};
use crate::handle::Handle;
use crate::pack::{Packer, to_js};
use crate::unpack::Unpacker;

/// The author and the pointer of the text in a document that exists only for one read.
const SCRATCH_AUTHOR: ReplicaId = ReplicaId::from_u128(u128::MAX);
const ONLY_TEXT: &str = "/text";

pub(crate) fn plain_string<'a>(doc: &'a Doc, pointer: &str) -> Option<&'a str> {
    if doc.text(pointer).is_some_and(|text| !text.is_empty()) {
        None
    } else {
        doc.at_pointer(pointer).plain_string()
    }
}

fn text_of(string: &str) -> Doc {
    let mut doc = Doc::new(SCRATCH_AUTHOR);
    doc.transact(0, |tx| tx.text(&ONLY_TEXT[1..]).insert(0, string));
    doc
}

fn parse_expand(name: &str) -> Result<Expand> {
    match name {
        "none" => Ok(Expand::None),
        "before" => Ok(Expand::Before),
        "after" => Ok(Expand::After),
        "both" => Ok(Expand::Both),
        _ => Err(type_error(format_args!(
            "expand must be \"none\", \"before\", \"after\" or \"both\", not {name:?}"
        ))),
    }
}

impl RawDoc {
    /// Reads a text by its JSON pointer. A plain string in its place is read as the text that an edit would make of it.
    pub(crate) fn inspect_text<R>(
        &self,
        at: &Resolved,
        read: impl FnOnce(&Doc, &str) -> Option<R>,
    ) -> Result<Option<R>> {
        self.inspect(at, |doc, pointer| match plain_string(doc, pointer) {
            Some(string) => read(&text_of(string), ONLY_TEXT),
            None => read(doc, pointer),
        })
    }

    /// Like [`inspect_text`](Self::inspect_text), for cursors. They need the ids that the characters of a plain string
    /// will have, so it is converted in a copy of the document.
    fn inspect_ids<R>(
        &self,
        handle: &Handle,
        read: impl FnOnce(&Doc, &str) -> Option<R>,
    ) -> Result<Option<R>> {
        let at = &self.resolve(handle);
        let is_plain = self.inspect(at, |doc, pointer| plain_string(doc, pointer).map(drop))?.is_some();
        if !is_plain {
            return self.inspect(at, read);
        }
        let copy = RawDoc::of(self.read().fork(SCRATCH_AUTHOR));
        copy.peek(&copy.resolve(handle), &mut |slot| slot.text().map(drop))?;
        copy.inspect(&copy.resolve(handle), read)
    }

    pub(crate) fn length_of_text(&self, at: &Resolved) -> Result<usize> {
        // An empty text may stand for a plain string.
        if let Resolved::Node(text) = at
            && text.length() > 0
        {
            return Ok(text.length());
        }
        Ok(self.inspect_text(at, |doc, pointer| doc.text(pointer).map(Text::len_utf16))?.unwrap_or(0))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = textLength)]
    pub fn text_length(&self, handle: &Handle) -> Result<usize> {
        self.length_of_text(&self.resolve(handle))
    }

    #[wasm_bindgen(js_name = textString)]
    pub fn text_string(&self, handle: &Handle) -> Result<String> {
        let at = &self.resolve(handle);
        Ok(self.inspect_text(at, |doc, pointer| doc.text(pointer).map(Text::to_string))?.unwrap_or_default())
    }

    #[wasm_bindgen(js_name = textSlice)]
    pub fn text_slice(&self, handle: &Handle, from: usize, to: usize) -> Result<String> {
        let at = &self.resolve(handle);
        check_position(to, self.length_of_text(at)?)?;
        Ok(self
            .inspect_text(at, |doc, pointer| Some(doc.text(pointer)?.slice_utf16(from..to)))?
            .unwrap_or_default())
    }

    #[wasm_bindgen(js_name = textReplace)]
    pub fn text_replace(&mut self, handle: &Handle, from: usize, to: usize, inserted: &str) -> Result<()> {
        self.edit_text(handle, to, &mut |text| text.replace_utf16(from..to, inserted))
    }

    /// Inserts text that has exactly these attributes. `expands` maps their keys to their rules.
    #[wasm_bindgen(js_name = textInsertWith)]
    pub fn text_insert_with(
        &mut self,
        handle: &Handle,
        index: usize,
        inserted: &str,
        attributes: &[u8],
        expands: &[u8],
    ) -> Result<()> {
        let marks = Unpacker::new(attributes).fields()?;
        let mut rules: Vec<(&str, Expand)> = Vec::new();
        for (key, rule) in Unpacker::new(expands).fields()? {
            rules.push((key, parse_expand(if let Scalar::Str(name) = &rule { name } else { "" })?));
        }
        let expand =
            |key: &str| rules.iter().find(|(name, _)| *name == key).map_or(Expand::After, |(_, rule)| *rule);
        self.edit_text(handle, index, &mut |text| {
            let marks = marks.iter().map(|(key, value)| (*key, value.clone()));
            text.insert_with_utf16(index, inserted, marks, expand);
        })
    }

    #[wasm_bindgen(js_name = textSet)]
    pub fn text_set(&mut self, handle: &Handle, content: &str) -> Result<()> {
        self.edit_text(handle, 0, &mut |text| text.set(content))
    }

    /// Removes the mark if the value is undefined.
    #[wasm_bindgen(js_name = textMark)]
    pub fn text_mark(
        &mut self,
        handle: &Handle,
        from: usize,
        to: usize,
        key: &str,
        value: &JsValue,
        expand: &str,
    ) -> Result<()> {
        let value = if value.is_undefined() { None } else { Some(scalar_from_js(value)?) };
        let expand = parse_expand(expand)?;
        self.edit_text(handle, to, &mut |text| match &value {
            Some(value) => text.mark_utf16(from..to, key, value.clone(), expand),
            None => text.unmark_utf16(from..to, key, expand),
        })
    }

    #[wasm_bindgen(js_name = textSpans)]
    pub fn text_spans(&self, handle: &Handle, from: usize, to: usize) -> Result<JsValue> {
        let at = &self.resolve(handle);
        check_position(to, self.length_of_text(at)?)?;
        let spans = self.inspect_text(at, |doc, pointer| {
            let spans = doc.spans_in_utf16(pointer, from..to)?;
            Some(Packer::build(|out| {
                out.array_of(spans, |span, out| {
                    out.object(&[("text", &span.to_string()), ("attributes", span.attributes())]);
                });
            }))
        })?;
        Ok(spans.unwrap_or_else(|| Array::new().into()))
    }

    /// The attributes that text typed at this position would get.
    #[wasm_bindgen(js_name = textAttributesForInsert)]
    pub fn text_attributes_for_insert(&self, handle: &Handle, index: usize) -> Result<JsValue> {
        let at = &self.resolve(handle);
        check_position(index, self.length_of_text(at)?)?;
        let found = self.inspect(at, |doc, pointer| {
            doc.attributes_for_insert_utf16(pointer, index).map(|attributes| to_js(&attributes))
        })?;
        Ok(found.unwrap_or_else(|| Object::new().into()))
    }

    /// A cursor in a text or list; `None` if that has never been written.
    pub fn cursor(&self, handle: &Handle, index: usize, sticks_to_previous: bool) -> Result<Option<Vec<u8>>> {
        let side = if sticks_to_previous { Side::After } else { Side::Before };
        self.inspect_ids(handle, |doc, pointer| {
            // The package has its own cursor for an unwritten text, which the editors of all releases can place.
            if doc.text(pointer).is_none() && doc.at_pointer(pointer).list_len().is_none() {
                return None;
            }
            Some(doc.cursor_utf16(pointer, index, side)?.to_bytes())
        })
    }

    /// The index of a cursor, if it is in the text or list at this address.
    pub fn position(&self, handle: &Handle, cursor: &[u8]) -> Result<Option<usize>> {
        let Ok(cursor) = Cursor::from_bytes(cursor) else { return Ok(None) };
        self.inspect_ids(handle, |doc, pointer| {
            doc.position_utf16(&cursor).filter(|(found, _)| found == pointer).map(|(_, index)| index)
        })
    }
}
