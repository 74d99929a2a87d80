//! The errors that JavaScript sees.

use std::fmt::Display;

use crdt::ApplyError;
use crdt::doc::BufferError;
use wasm_bindgen::JsValue;

pub(crate) type Result<T> = std::result::Result<T, JsValue>;

pub(crate) fn error(message: impl Display) -> JsValue {
    js_sys::Error::new(&message.to_string()).into()
}

pub(crate) fn type_error(message: impl Display) -> JsValue {
    invalid_argument(js_sys::TypeError::new(&message.to_string()).into())
}

pub(crate) fn range_error(message: impl Display) -> JsValue {
    invalid_argument(js_sys::RangeError::new(&message.to_string()).into())
}

/// The error for a delta that a document has refused. It has a code if garbage collection is the cause.
pub(crate) fn refused_delta(cause: BufferError) -> JsValue {
    let refusal = error(format_args!("cannot apply the delta: {cause}"));
    match cause {
        BufferError::Rejected(ApplyError::Behind) => with_code(refusal, "behind"),
        BufferError::Rejected(ApplyError::Late) => with_code(refusal, "late"),
        _ => refusal,
    }
}

fn invalid_argument(error: JsValue) -> JsValue {
    with_code(error, "invalid-argument")
}

fn with_code(error: JsValue, code: &str) -> JsValue {
    // Setting a property of a new error cannot fail.
    let _ = js_sys::Reflect::set(&error, &"code".into(), &code.into());
    error
}

pub(crate) fn not_a_scalar() -> JsValue {
    type_error("expected null, a boolean, a number, a string or a Uint8Array")
}

/// Checks that a position lies within something of this length, or at its end.
pub(crate) fn check_position(position: usize, len: usize) -> Result<()> {
    if position > len {
        return Err(range_error(format_args!("position {position} is out of range; the length is {len}")));
    }
    Ok(())
}

pub(crate) fn no_element(index: usize, len: usize) -> JsValue {
    range_error(format_args!("index {index} is out of range; the length is {len}"))
}

/// Checks that an element with this index exists.
pub(crate) fn check_index(index: usize, len: usize) -> Result<()> {
    if index >= len {
        return Err(no_element(index, len));
    }
    Ok(())
}
