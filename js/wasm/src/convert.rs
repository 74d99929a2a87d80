//! Converts single scalars and ids from JavaScript.

use crdt::doc::Scalar;
use crdt::{Dot, ReplicaId};
use js_sys::Uint8Array;
use wasm_bindgen::{JsCast, JsValue};

use crate::error::{Result, not_a_scalar, range_error, type_error};

pub(crate) const MAX_SAFE_INTEGER: i64 = (1 << 53) - 1;

pub(crate) fn number_to_scalar(n: f64) -> Scalar {
    let is_integer = (n as i64 as f64).to_bits() == n.to_bits() && n.abs() <= MAX_SAFE_INTEGER as f64;
    if is_integer { Scalar::Int(n as i64) } else { Scalar::Float(n) }
}

pub(crate) fn scalar_from_js(value: &JsValue) -> Result<Scalar> {
    Ok(if let Some(n) = value.as_f64() {
        number_to_scalar(n)
    } else if let Some(text) = value.as_string() {
        Scalar::Str(text)
    } else if let Some(value) = value.as_bool() {
        Scalar::Bool(value)
    } else if value.is_null() {
        Scalar::Null
    } else if value.is_bigint() {
        Scalar::Int(
            i64::try_from(value.clone()).map_err(|_| range_error("an integer must fit into 64 bits"))?,
        )
    } else {
        Scalar::Bytes(value.dyn_ref::<Uint8Array>().ok_or_else(not_a_scalar)?.to_vec())
    })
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
