//! Maps and lists.

use crdt::doc::{Scalar, Value};
use wasm_bindgen::prelude::*;

use crate::address::{Target, of_record};
use crate::anchor;
use crate::convert::scalar_from_js;
use crate::doc::RawDoc;
use crate::error::{Result, check_index, check_position, no_element, type_error};
use crate::handle::Handle;
use crate::pack::to_js;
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
    pub(crate) fn list_length_at(&self, address: &str) -> Result<usize> {
        Ok(self.inspect(address, |doc, pointer| doc.at_pointer(pointer).list_len())?.unwrap_or(0))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = mapKeys)]
    pub fn map_keys(&self, address: &str) -> Result<JsValue> {
        let mut keys = Vec::new();
        if self.inspect(address, |doc, pointer| Some(doc.at_pointer(pointer).is_map()))? == Some(true) {
            self.peek(address, &mut |slot| {
                slot.with_map(|map| {
                    keys.extend(map.keys());
                    Ok(())
                })
            })?;
        }
        Ok(to_js(&keys))
    }

    #[wasm_bindgen(js_name = mapPut)]
    pub fn map_put(&mut self, node: f64, address: &JsValue, key: &str, value: &JsValue) -> Result<f64> {
        let mut value = scalar_from_js(value)?;
        self.edit_map(Handle::new(node, address), 1, &mut |map| {
            map.put(key, std::mem::take(&mut value));
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = mapDelete)]
    pub fn map_delete(
        &mut self,
        node: f64,
        address: &JsValue,
        key: &str,
        keeps_concurrent_edits: bool,
    ) -> Result<f64> {
        self.edit_map(Handle::new(node, address), 1, &mut |map| {
            if keeps_concurrent_edits {
                map.remove(key);
            } else {
                map.delete(key);
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = recordAddress)]
    pub fn record_address(&self, address: &str) -> Result<String> {
        of_record(&self.read(), address)
    }

    /// Keeps the container at an address while it is empty.
    pub fn create(&mut self, address: &str, kind: Nested) -> Result<()> {
        self.edit(address, Target::Shown, &mut |slot| {
            let (map, key) = slot.key()?;
            match kind {
                Nested::Map => _ = map.create_map(key),
                Nested::List => _ = map.create_list(key),
                Nested::Text => _ = map.create_text(key),
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = listLength)]
    pub fn list_length(&self, node: f64, address: &JsValue) -> Result<usize> {
        let handle = Handle::new(node, address);
        match self.shown(handle) {
            Some(list) => Ok(list.length()),
            None => self.list_length_at(&handle.address()?),
        }
    }

    #[wasm_bindgen(js_name = listGet)]
    pub fn list_get(&self, address: &str, index: usize) -> Result<JsValue> {
        let value = self.inspect(address, |doc, pointer| {
            let list = doc.at_pointer(pointer);
            list.list_len().and_then(|_| list.at(index).value())
        })?;
        Ok(to_js(&value))
    }

    /// Inserts the elements of an array.
    #[wasm_bindgen(js_name = listInsert)]
    pub fn list_insert(
        &mut self,
        node: f64,
        address: &JsValue,
        index: usize,
        values: &[u8],
        shape: &[u8],
    ) -> Result<f64> {
        let handle = Handle::new(node, address);
        let values = Unpacker::new(values).each(Unpacker::value)?;
        let shape = unpack_shape(shape)?;
        if shape.is_some() || values.iter().any(|value| !matches!(value, Value::Scalar(_))) {
            let len = self.list_length(node, address)?;
            check_position(index, len)?;
            self.insert_values(&handle.address()?, (index < len).then_some(index), &values, shape)?;
            return Ok(node);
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
    pub fn list_insert_nested(
        &mut self,
        node: f64,
        address: &JsValue,
        index: usize,
        kind: Nested,
    ) -> Result<f64> {
        self.edit_list(Handle::new(node, address), index, 1, &mut |list| {
            match kind {
                Nested::Map => _ = list.insert_map(index),
                Nested::List => _ = list.insert_list(index),
                Nested::Text => _ = list.insert_text(index),
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = listDelete)]
    pub fn list_delete(&mut self, node: f64, address: &JsValue, index: usize, count: usize) -> Result<f64> {
        self.edit_list(Handle::new(node, address), index.saturating_add(count), 1, &mut |list| {
            for _ in 0..count {
                list.delete(index);
            }
            Ok(())
        })
    }

    #[wasm_bindgen(js_name = listMove)]
    pub fn list_move(&mut self, address: &str, from: usize, to: usize) -> Result<()> {
        check_index(from.max(to), self.list_length_at(address)?)?;
        self.edit(address, Target::List, &mut |slot| slot.list().map(|mut list| _ = list.move_to(from, to)))
    }

    #[wasm_bindgen(js_name = listId)]
    pub fn list_id(&self, address: &str, index: usize) -> Result<String> {
        match self.inspect(address, |doc, pointer| doc.element_id(pointer, index))? {
            Some(id) => Ok(id.to_string()),
            None => Err(no_element(index, self.list_length_at(address)?)),
        }
    }

    /// The id and the anchor of an element, which must be of this kind if one is given.
    #[wasm_bindgen(js_name = listElement)]
    pub fn list_element(&self, address: &str, index: usize, kind: Option<Nested>) -> Result<String> {
        let found = self.inspect(address, |doc, pointer| {
            let mut step = doc.element_id(pointer, index)?.to_string();
            let at = format!("{pointer}/{index}");
            let mismatch = match kind {
                Some(Nested::Map) if !doc.at_pointer(&at).is_map() => Some("a map"),
                Some(Nested::List) if doc.at_pointer(&at).list_len().is_none() => Some("a list"),
                Some(Nested::Text)
                    if doc.text(&at).is_none()
                        && !matches!(doc.get(&at), Some(Value::Scalar(Scalar::Str(_)))) =>
                {
                    Some("a text")
                }
                _ => None,
            };
            anchor::push(&mut step, doc, &at);
            Some((step, mismatch))
        })?;
        match found {
            Some((_, Some(expected))) => Err(type_error(format_args!("element {index} is not {expected}"))),
            Some((step, None)) => Ok(step),
            None => Err(no_element(index, self.list_length_at(address)?)),
        }
    }
}
