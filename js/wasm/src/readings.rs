//! Lets Rust compare what a schema has read with what the app hands back.

use crdt::doc::{Overlap, Value};
use crdt::internal::{Reading, ValueReader, merge_readings};
use wasm_bindgen::prelude::*;

use crate::error::{Result, error};
use crate::pack::{Pack, Packer, to_js};
use crate::unpack::Unpacker;
use crate::values::{unpack_shape, value_error};

#[wasm_bindgen]
extern "C" {
    /// A `SchemaReader` of `js/src/handles/deletion.ts`. It must not use the document, which is being edited.
    #[wasm_bindgen(typescript_type = "{ read(stored: unknown): Uint8Array }")]
    pub type SchemaReader;

    #[wasm_bindgen(method, catch)]
    fn read(this: &SchemaReader, stored: JsValue) -> Result<Vec<u8>>;
}

/// Calls `write` with the reader of a schema, if there is one.
pub(crate) fn with_reader<R>(
    schema: Option<&SchemaReader>,
    write: impl FnOnce(Option<ValueReader<'_>>) -> R,
) -> R {
    let read = |stored: &Value| Unpacker::new(&schema?.read(to_js(stored)).ok()?).value().ok();
    write(schema.is_some().then_some(&read))
}

fn unpack_reading(value: &[u8], rules: &[u8]) -> Result<Reading> {
    // The schema has checked the value, and an unknown variant need not fit the rules of the others.
    let shape = unpack_shape(rules)?.unwrap_or_default().lenient();
    Reading::new(&Unpacker::new(value).value()?, &shape).map_err(value_error)
}

/// Returns `{ value, overlaps }`. Each reading comes with its rules, and an empty `base` stands for none.
#[wasm_bindgen(js_name = mergeReadings)]
pub fn merge_packed_readings(
    stored: &[u8],
    now: &[u8],
    now_rules: &[u8],
    edited: &[u8],
    edited_rules: &[u8],
    base: &[u8],
    base_rules: &[u8],
) -> Result<JsValue> {
    let stored = Unpacker::new(stored).value()?;
    let (now, edited) = (unpack_reading(now, now_rules)?, unpack_reading(edited, edited_rules)?);
    let base = if base.is_empty() { None } else { Some(unpack_reading(base, base_rules)?) };
    let (value, overlaps) = merge_readings(&stored, &now, base.as_ref(), edited).map_err(error)?;
    Ok(Packer::build(|out| out.object(&[("value", &value), ("overlaps", &Overlaps(overlaps))])))
}

struct Overlaps(Vec<Overlap>);

impl Pack for Overlaps {
    fn pack(&self, out: &mut Packer) {
        out.array_of(&self.0, |Overlap { path, base, mine, theirs, .. }, out| {
            out.object(&[("path", path), ("base", base), ("mine", mine), ("theirs", theirs)]);
        });
    }
}
