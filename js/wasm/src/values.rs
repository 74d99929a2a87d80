//! Reads and writes whole values.

use crdt::doc::{MapMut, Shape, Value, ValueError, ValueErrorKind};
use crdt::{Doc, ReplicaId};
use js_sys::Array;
use wasm_bindgen::prelude::*;

use crate::address::{Place, Slot, Target, other_type, unescape};
use crate::changes::conflict_to_js;
use crate::convert::{array, value_from_js, value_to_js};
use crate::doc::RawDoc;
use crate::error::{Result, check_index, range_error, type_error};

/// The type of value that a read accepts.
#[wasm_bindgen]
#[derive(Clone, Copy)]
pub enum Expected {
    Any,
    Map,
    List,
    Tree,
    /// A multi-value register is the only container that a transaction cannot read by its type.
    MultiValue,
}

/// Every other container hides an empty map or list under its key.
pub(crate) fn is_empty_collection(value: &Value) -> bool {
    match value {
        Value::Scalar(_) => false,
        Value::List(elements) => elements.is_empty(),
        Value::Map(entries) => entries.is_empty(),
    }
}

fn value_error(error: ValueError) -> JsValue {
    if matches!(error.kind(), ValueErrorKind::TooDeep { .. } | ValueErrorKind::TooManyKeys { .. }) {
        range_error(error)
    } else {
        type_error(error)
    }
}

/// Builds a shape from an array of `[rule, pattern, field]`.
pub(crate) fn shape_from_js(rules: &Array) -> Result<Shape> {
    rules.iter().map(JsCast::unchecked_into::<Array>).try_fold(Shape::new(), |shape, parts| {
        let [rule, pattern, field] = [0, 1, 2].map(|index| parts.get(index).as_string().unwrap_or_default());
        Ok(match rule.as_str() {
            "text" => shape.text(&pattern),
            "counter" => shape.counter(&pattern),
            "flag" => shape.flag(&pattern),
            "set" => shape.set(&pattern),
            "atomic" => shape.atomic(&pattern),
            "key" => shape.key(&pattern, &field),
            "tag" => shape.tag(&pattern, &field),
            _ => return Err(type_error(format_args!("a shape has no rule {rule:?}"))),
        })
    })
}

type Write<'w> = &'w dyn Fn(&mut MapMut<'_>) -> std::result::Result<(), ValueError>;

/// Each write starts at the nearest map, because the pointer from the root would take a key `-` for the end of a list.
impl RawDoc {
    fn write(&mut self, map: &Place<'_>, write: Write<'_>) -> Result<()> {
        self.transact(&mut |tx| {
            map.edit(tx, &mut |slot| slot.with_map(|map| write(map).map_err(value_error)))
        })
    }

    /// Inserts into a list, by default at its end.
    pub(crate) fn insert_value(
        &mut self,
        address: &str,
        index: Option<usize>,
        value: &Value,
        shape: &Shape,
    ) -> Result<()> {
        let place = Place::for_edit(&self.read(), address, Target::List)?;
        let is_taken = {
            let doc = self.read();
            let found = doc.at_pointer(place.pointer());
            found.list_len().is_none() && found.exists()
        };
        if is_taken && !place.is_under_key() {
            return Err(other_type(place.pointer()));
        }
        let last = index.map_or("/-".to_owned(), |index| format!("/{index}"));
        if is_taken {
            // The list takes the place of that value, so first try whether the write would succeed.
            let path = format!("{}{last}", place.pointer());
            let trial = &mut |slot: Slot<'_, '_>| {
                slot.with_map(|map| map.put_value_with(&path, value, shape).map_err(value_error))
            };
            RawDoc::of(Doc::new(ReplicaId::MIN)).edit("", Target::Map, trial)?;
        }
        let (map, list) = place.in_enclosing_map();
        self.write(&map, &|map| {
            if is_taken {
                map.create_list(&unescape(&list[1..]));
            }
            map.insert_value_with(&format!("{list}{last}"), value, shape)
        })
    }
}

#[wasm_bindgen]
impl RawDoc {
    /// The value at an address, if it has the expected type.
    pub fn get(&self, address: &str, expected: Expected) -> Result<JsValue> {
        let value = self.inspect(address, |doc, pointer| {
            let found = doc.at_pointer(pointer);
            let fits = match expected {
                Expected::Any => true,
                Expected::Map => found.is_map(),
                Expected::List => found.list_len().is_some(),
                Expected::Tree => found.tree().is_some(),
                Expected::MultiValue => found.list_len().is_none() && found.tree().is_none(),
            };
            fits.then(|| found.value())?
        })?;
        Ok(value.as_ref().map_or(JsValue::UNDEFINED, value_to_js))
    }

    pub fn exists(&self, address: &str) -> Result<bool> {
        Ok(self.inspect(address, |doc, pointer| Some(doc.at_pointer(pointer).exists()))? == Some(true))
    }

    /// Replaces the value under a key, which is given as a JSON pointer.
    #[wasm_bindgen(js_name = mapPutValue)]
    pub fn map_put_value(&mut self, address: &str, key: &str, value: &JsValue, rules: &Array) -> Result<()> {
        let (value, shape) = (value_from_js(value)?, shape_from_js(rules)?);
        let map = Place::for_edit(&self.read(), address, Target::Map)?;
        self.write(&map, &|map| map.put_value_with(key, &value, &shape))
    }

    #[wasm_bindgen(js_name = listPut)]
    pub fn list_put(&mut self, address: &str, index: usize, value: &JsValue, rules: &Array) -> Result<()> {
        check_index(index, self.list_length(address)?)?;
        let (value, shape) = (value_from_js(value)?, shape_from_js(rules)?);
        let (map, list) = Place::for_edit(&self.read(), address, Target::List)?.in_enclosing_map();
        self.write(&map, &|map| map.put_value_with(&format!("{list}/{index}"), &value, &shape))
    }

    pub fn reconcile(&mut self, address: &str, value: &JsValue, rules: &Array) -> Result<()> {
        let (value, shape) = (value_from_js(value)?, shape_from_js(rules)?);
        let place = Place::for_edit(&self.read(), address, Target::Shown)?;
        // A map under a key is written through that key, so that it replaces another type and stays if it is empty.
        let is_own_map = matches!(value, Value::Map(_)) && !place.is_under_key();
        let (map, path) = if is_own_map { (place, String::new()) } else { place.in_enclosing_map() };
        self.write(&map, &|map| map.reconcile_with(&path, &value, &shape))
    }

    pub fn initialize(&mut self, content: &JsValue, rules: &Array) -> Result<bool> {
        let (content, shape) = (value_from_js(content)?, shape_from_js(rules)?);
        self.settled()?.initialize_with(&content, &shape).map_err(value_error)
    }

    pub fn conflicts(&self) -> JsValue {
        let doc = self.read();
        array(doc.conflicts().iter().map(|conflict| conflict_to_js(conflict, &doc)))
    }
}
