//! Converts values, ids and versions to and from JavaScript.

use std::collections::BTreeMap;

use crdt::doc::{Scalar, Value};
use crdt::{Doc, Dot, ReplicaId, VersionVector};
use js_sys::{Array, Number, Object, Uint8Array};
use wasm_bindgen::{JsCast, JsValue};

use crate::error::{Result, range_error, type_error};

pub(crate) const MAX_SAFE_INTEGER: i64 = (1 << 53) - 1;

/// A number, or a bigint if a number would not be exact.
pub(crate) fn integer_to_js(n: i64) -> JsValue {
    if (-MAX_SAFE_INTEGER..=MAX_SAFE_INTEGER).contains(&n) { (n as f64).into() } else { n.into() }
}

pub(crate) fn scalar_to_js(scalar: &Scalar) -> JsValue {
    match scalar {
        Scalar::Null => JsValue::NULL,
        Scalar::Bool(value) => (*value).into(),
        Scalar::Int(n) => integer_to_js(*n),
        Scalar::Float(n) => (*n).into(),
        Scalar::Str(text) => text.into(),
        Scalar::Bytes(bytes) => Uint8Array::from(&bytes[..]).into(),
    }
}

pub(crate) fn value_to_js(value: &Value) -> JsValue {
    match value {
        Value::Scalar(scalar) => scalar_to_js(scalar),
        Value::List(elements) => array(elements.iter().map(value_to_js)),
        Value::Map(entries) => object(entries.iter().map(|(key, value)| (key.as_str(), value_to_js(value)))),
    }
}

pub(crate) fn array(elements: impl IntoIterator<Item = JsValue>) -> JsValue {
    elements.into_iter().collect::<Array>().into()
}

/// A plain object. Unlike an assignment, `Object.fromEntries` treats the key `__proto__` like any other.
pub(crate) fn object<K: AsRef<str>>(entries: impl IntoIterator<Item = (K, JsValue)>) -> JsValue {
    let pairs = entries.into_iter().map(|(key, value)| Array::of2(&key.as_ref().into(), &value).into());
    Object::from_entries(&array(pairs)).map_or(JsValue::UNDEFINED, JsValue::from)
}

fn as_scalar(value: &JsValue) -> Result<Option<Scalar>> {
    Ok(if let Some(n) = value.as_f64() {
        let is_integer = (n as i64 as f64).to_bits() == n.to_bits() && n.abs() <= MAX_SAFE_INTEGER as f64;
        Some(if is_integer { Scalar::Int(n as i64) } else { Scalar::Float(n) })
    } else if let Some(text) = value.as_string() {
        Some(Scalar::Str(text))
    } else if let Some(value) = value.as_bool() {
        Some(Scalar::Bool(value))
    } else if value.is_null() {
        Some(Scalar::Null)
    } else if value.is_bigint() {
        let n = i64::try_from(value.clone()).map_err(|_| range_error("an integer must fit into 64 bits"))?;
        Some(Scalar::Int(n))
    } else {
        value.dyn_ref::<Uint8Array>().map(|bytes| Scalar::Bytes(bytes.to_vec()))
    })
}

pub(crate) fn scalar_from_js(value: &JsValue) -> Result<Scalar> {
    as_scalar(value)?
        .ok_or_else(|| type_error("expected null, a boolean, a number, a string or a Uint8Array"))
}

/// Converts what `checkValue` has returned: a copy without getters or proxies, whose errors would leave the document
/// borrowed.
pub(crate) fn value_from_js(value: &JsValue) -> Result<Value> {
    nested_from_js(value, Doc::MAX_DEPTH)
}

fn nested_from_js(value: &JsValue, levels: usize) -> Result<Value> {
    if let Some(scalar) = as_scalar(value)? {
        return Ok(scalar.into());
    }
    let levels = levels.checked_sub(1).ok_or_else(|| range_error("the value is nested too deeply"))?;
    if let Some(elements) = value.dyn_ref::<Array>() {
        return elements
            .iter()
            .map(|element| nested_from_js(&element, levels))
            .collect::<Result<_>>()
            .map(Value::List);
    }
    let mut map = BTreeMap::new();
    for (key, value) in entries(value)? {
        map.insert(key, nested_from_js(&value, levels)?);
    }
    Ok(Value::Map(map))
}

pub(crate) fn entries(object: &JsValue) -> Result<Vec<(String, JsValue)>> {
    if !object.is_object() {
        return Err(type_error("expected an object"));
    }
    let pairs = Object::entries(object.unchecked_ref::<Object>());
    let pairs = pairs.iter().map(JsCast::unchecked_into::<Array>);
    Ok(pairs.map(|pair| (pair.get(0).as_string().unwrap_or_default(), pair.get(1))).collect())
}

pub(crate) fn parse_replica(text: &str) -> Result<ReplicaId> {
    text.parse().map_err(type_error)
}

/// Parses the id of a list element or a tree node.
pub(crate) fn parse_dot(text: &str) -> Result<Dot> {
    let parts =
        text.rsplit_once('-').and_then(|(replica, seq)| Some((replica.parse().ok()?, seq.parse().ok()?)));
    let dot = parts.filter(|(_, seq)| *seq > 0).map(|(replica, seq)| Dot::new(replica, seq));
    dot.ok_or_else(|| type_error(format_args!("{text:?} is not the id of a node or an element")))
}

pub(crate) fn dot_to_js(dot: Option<Dot>) -> JsValue {
    dot.map_or(JsValue::NULL, |dot| dot.to_string().into())
}

pub(crate) fn version_to_js(version: &VersionVector) -> JsValue {
    object(version.iter().map(|(replica, seq)| (replica.to_string(), (seq as f64).into())))
}

pub(crate) fn version_from_js(version: &JsValue) -> Result<VersionVector> {
    let mut parsed = VersionVector::new();
    for (replica, seq) in entries(version)? {
        let seq = seq.as_f64().filter(|n| *n >= 0.0 && Number::is_safe_integer(&seq));
        let seq = seq.ok_or_else(|| type_error("a version maps replica ids to whole numbers"))?;
        parsed.advance(parse_replica(&replica)?, seq as u64);
    }
    Ok(parsed)
}
