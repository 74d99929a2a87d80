//! Maps and lists.

use crdt::doc::{Scalar, Value};
use wasm_bindgen::prelude::*;

use crate::address::{Place, Resolved, Slot, Target, bind_to_record, pointer_of};
use crate::anchor;
use crate::convert::scalar_from_js;
use crate::doc::RawDoc;
use crate::error::{Result, check_index, check_position, no_element, type_error};
use crate::handle::Handle;
use crate::pack::to_js;
use crate::trash::trash_entry;
use crate::unpack::Unpacker;
use crate::values::unpack_shape;

/// The containers that can be elements of a list, or be kept while they are empty.
#[wasm_bindgen]
#[derive(Clone, Copy)]
pub enum Nested {
    Map,
    List,
    Text,
}

impl RawDoc {
    pub(crate) fn length_of_list(&self, at: &Resolved) -> Result<usize> {
        if let Resolved::Node(list) = at {
            return Ok(list.length());
        }
        Ok(self.inspect(at, |doc, pointer| doc.at_pointer(pointer).list_len())?.unwrap_or(0))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = mapKeys)]
    pub fn map_keys(&self, handle: &Handle) -> Result<JsValue> {
        let at = &self.resolve(handle);
        let mut keys = Vec::new();
        if self.inspect(at, |doc, pointer| Some(doc.at_pointer(pointer).is_map()))? == Some(true) {
            self.peek(at, &mut |slot| {
                slot.with_map(|map| {
                    keys.extend(map.keys());
                    Ok(())
                })
            })?;
        }
        Ok(to_js(&keys))
    }

    #[wasm_bindgen(js_name = mapPut)]
    pub fn map_put(&mut self, handle: &Handle, key: &str, value: &JsValue) -> Result<()> {
        let mut value = scalar_from_js(value)?;
        self.edit_map(handle, 1, &mut |map| {
            map.put(key, std::mem::take(&mut value));
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = mapDelete)]
    pub fn map_delete(&mut self, handle: &Handle, key: &str, keeps_concurrent_edits: bool) -> Result<()> {
        self.edit_map(handle, 1, &mut |map| {
            if keeps_concurrent_edits {
                map.remove(key);
            } else {
                map.delete(key);
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = recordAddress)]
    pub fn record_address(&self, handle: &Handle) -> Result<String> {
        let mut record = handle.address();
        let at = Resolved::Address(record.clone());
        let doc = self.read();
        if let Some(pointer) = pointer_of(&doc, &at)? {
            bind_to_record(&mut record, &doc, &pointer);
        }
        Ok(record)
    }

    /// Keeps the container at an address while it is empty.
    pub fn create(&mut self, handle: &Handle, kind: Nested) -> Result<()> {
        let at = &self.resolve(handle);
        let hides_maps = self.would_hide_maps(&Place::for_edit(&self.read(), at, Target::Shown)?, kind);
        self.edit(at, Target::Shown, &mut |slot| {
            let (map, key) = slot.key()?;
            if hides_maps {
                trash_entry(Slot::Key(map, key))?;
            }
            match kind {
                Nested::Map => _ = map.create_map(key),
                Nested::List => _ = map.create_list(key),
                Nested::Text => _ = map.create_text(key),
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = listLength)]
    pub fn list_length(&self, handle: &Handle) -> Result<usize> {
        self.length_of_list(&self.resolve(handle))
    }

    #[wasm_bindgen(js_name = listGet)]
    pub fn list_get(&self, handle: &Handle, index: usize) -> Result<JsValue> {
        let at = &self.resolve(handle);
        let value = self.inspect(at, |doc, pointer| {
            let list = doc.at_pointer(pointer);
            list.list_len().and_then(|_| list.at(index).value())
        })?;
        Ok(to_js(&value))
    }

    /// Inserts the elements of an array.
    #[wasm_bindgen(js_name = listInsert)]
    pub fn list_insert(&mut self, handle: &Handle, index: usize, values: &[u8], shape: &[u8]) -> Result<()> {
        let values = Unpacker::new(values).each(Unpacker::value)?;
        let shape = unpack_shape(shape)?;
        if shape.is_some() || values.iter().any(|value| !matches!(value, Value::Scalar(_))) {
            let at = &self.resolve(handle);
            let len = self.length_of_list(at)?;
            check_position(index, len)?;
            return self.insert_values(at, (index < len).then_some(index), &values, shape);
        }
        let scalar = |value| if let Value::Scalar(scalar) = value { Some(scalar) } else { None };
        let mut scalars: Vec<Scalar> = values.into_iter().filter_map(scalar).collect();
        self.edit_list(handle, index, 1, &mut |list| {
            list.insert_all(index, std::mem::take(&mut scalars));
            Ok(())
        })
    }

    /// Inserts an empty container.
    #[wasm_bindgen(js_name = listInsertNested)]
    pub fn list_insert_nested(&mut self, handle: &Handle, index: usize, kind: Nested) -> Result<()> {
        self.edit_list(handle, index, 1, &mut |list| {
            match kind {
                Nested::Map => _ = list.insert_map(index),
                Nested::List => _ = list.insert_list(index),
                Nested::Text => _ = list.insert_text(index),
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = listDelete)]
    pub fn list_delete(&mut self, handle: &Handle, index: usize, count: usize) -> Result<()> {
        self.edit_list(handle, index.saturating_add(count), 1, &mut |list| {
            for _ in 0..count {
                list.delete(index);
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = listMove)]
    pub fn list_move(&mut self, handle: &Handle, from: usize, to: usize) -> Result<()> {
        let at = &self.resolve(handle);
        check_index(from.max(to), self.length_of_list(at)?)?;
        self.edit(at, Target::List, &mut |slot| slot.list().map(|mut list| _ = list.move_to(from, to)))
    }

    #[wasm_bindgen(js_name = listId)]
    pub fn list_id(&self, handle: &Handle, index: usize) -> Result<String> {
        let at = &self.resolve(handle);
        match self.inspect(at, |doc, pointer| doc.element_id(pointer, index))? {
            Some(id) => Ok(id.to_string()),
            None => Err(no_element(index, self.length_of_list(at)?)),
        }
    }

    /// The id and the anchor of an element, which must be of this kind if one is given.
    #[wasm_bindgen(js_name = listElement)]
    pub fn list_element(&self, handle: &Handle, index: usize, kind: Option<Nested>) -> Result<String> {
        let at = &self.resolve(handle);
        let found = self.inspect(at, |doc, pointer| {
            let mut step = doc.element_id(pointer, index)?.to_string();
            let element = format!("{pointer}/{index}");
            let mismatch = match kind {
                Some(Nested::Map) if !doc.at_pointer(&element).is_map() => Some("a map"),
                Some(Nested::List) if doc.at_pointer(&element).list_len().is_none() => Some("a list"),
                Some(Nested::Text)
                    if doc.text(&element).is_none()
                        && !matches!(doc.get(&element), Some(Value::Scalar(Scalar::Str(_)))) =>
                {
                    Some("a text")
                }
                _ => None,
            };
            anchor::push(&mut step, doc, &element);
            Some((step, mismatch))
        })?;
        match found {
            Some((_, Some(expected))) => Err(type_error(format_args!("element {index} is not {expected}"))),
            Some((step, None)) => Ok(step),
            None => Err(no_element(index, self.length_of_list(at)?)),
        }
    }
}
