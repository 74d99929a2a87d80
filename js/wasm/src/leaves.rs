//! The containers that hold only plain values.

use crdt::doc::Scalar;
use wasm_bindgen::prelude::*;

use crate::convert::scalar_from_js;
use crate::doc::RawDoc;
use crate::error::{Result, type_error};

/// Each kind of edit of such a container.
#[wasm_bindgen]
#[derive(Clone, Copy)]
pub enum LeafEdit {
    CounterAdd,
    SetAdd,
    SetDelete,
    RemoveWinsSetAdd,
    RemoveWinsSetDelete,
    Flag,
    DisableWinsFlag,
    Max,
    Min,
    LogAppend,
    MultiValue,
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = editLeaf)]
    pub fn edit_leaf(&mut self, address: &str, edit: LeafEdit, value: &JsValue) -> Result<()> {
        let mut value = scalar_from_js(value)?;
        self.edit(address, &mut |slot| {
            let (map, key) = slot.key()?;
            match (edit, std::mem::take(&mut value)) {
                (LeafEdit::CounterAdd, Scalar::Int(n)) => map.counter(key).add(n),
                (LeafEdit::Max, Scalar::Int(n)) => map.max(key).set(n),
                (LeafEdit::Min, Scalar::Int(n)) => map.min(key).set(n),
                (LeafEdit::CounterAdd | LeafEdit::Max | LeafEdit::Min, _) => {
                    return Err(type_error("expected an integer"));
                }
                (LeafEdit::Flag, Scalar::Bool(true)) => map.flag(key).enable(),
                (LeafEdit::Flag, Scalar::Bool(false)) => map.flag(key).disable(),
                (LeafEdit::DisableWinsFlag, Scalar::Bool(true)) => map.dw_flag(key).enable(),
                (LeafEdit::DisableWinsFlag, Scalar::Bool(false)) => map.dw_flag(key).disable(),
                (LeafEdit::Flag | LeafEdit::DisableWinsFlag, _) => {
                    return Err(type_error("expected a boolean"));
                }
                (LeafEdit::SetAdd, member) => map.set(key).insert(member),
                (LeafEdit::SetDelete, member) => map.set(key).remove(member),
                (LeafEdit::RemoveWinsSetAdd, member) => map.rw_set(key).insert(member),
                (LeafEdit::RemoveWinsSetDelete, member) => map.rw_set(key).remove(member),
                (LeafEdit::LogAppend, entry) => map.log(key).append(entry),
                (LeafEdit::MultiValue, value) => map.offer(key, value),
            }
            Ok(())
        })
    }
}
