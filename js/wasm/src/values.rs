//! Reads and writes whole values.

use crdt::doc::{Shape, Value};
use js_sys::Array;
use wasm_bindgen::prelude::*;

use crate::address::Place;
use crate::changes::conflict_to_js;
use crate::convert::{array, value_from_js, value_to_js};
use crate::doc::RawDoc;
use crate::error::{Result, type_error};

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

impl RawDoc {
    /// Writes a value at `rest`, which is a JSON pointer that starts at an address.
    pub(crate) fn write(
        &mut self,
        address: &str,
        rest: &str,
        value: &Value,
        shape: &Shape,
        mode: Mode,
    ) -> Result<()> {
        let path = format!("{}{rest}", Place::for_edit(&self.read(), address)?.pointer());
        self.transact(&mut |tx| {
            let written = match mode {
                Mode::Put => tx.put_value_with(&path, value, shape),
                Mode::Insert => tx.insert_value_with(&path, value, shape),
                Mode::Reconcile => tx.reconcile_with(&path, value, shape),
            };
            written.map_err(type_error)
        })
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Mode {
    Put,
    Insert,
    Reconcile,
}

#[wasm_bindgen]
impl RawDoc {
    /// The value at `rest`, which is a JSON pointer that starts at an address.
    pub fn get(&self, address: &str, rest: &str) -> Result<JsValue> {
        let value = self.inspect(address, |doc, pointer| doc.get(&format!("{pointer}{rest}")))?;
        Ok(value.as_ref().map_or(JsValue::UNDEFINED, value_to_js))
    }

    #[wasm_bindgen(js_name = putValue)]
    pub fn put_value(&mut self, address: &str, rest: &str, value: &JsValue, rules: &Array) -> Result<()> {
        self.write(address, rest, &value_from_js(value)?, &shape_from_js(rules)?, Mode::Put)
    }

    pub fn reconcile(&mut self, address: &str, value: &JsValue, rules: &Array) -> Result<()> {
        self.write(address, "", &value_from_js(value)?, &shape_from_js(rules)?, Mode::Reconcile)
    }

    pub fn conflicts(&self) -> JsValue {
        let doc = self.read();
        array(doc.conflicts().iter().map(|conflict| conflict_to_js(conflict, &doc)))
    }
}
