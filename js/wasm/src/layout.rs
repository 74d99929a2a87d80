//! [`Layout`]: packs a value as its schema expects it, so that JavaScript builds each object once and decodes no field names.

use crdt::doc::Value;
use crdt::internal::{BorrowedValue, LazyValue};
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;
use crate::error::Result;
use crate::handle::Handle;
use crate::pack::{Pack, Packer, tag};
use crate::unpack::Unpacker;
use crate::values::Expected;

/// The objects, records and lists of a schema.
enum Layout<'a> {
    Other,
    Object(Vec<(&'a str, Layout<'a>)>),
    Record(Box<Layout<'a>>),
    List(Box<Layout<'a>>),
}

impl<'a> Layout<'a> {
    /// TypeScript has checked the depth of the schema.
    fn unpack(from: &mut Unpacker<'a>) -> Result<Self> {
        Ok(match from.byte()? {
            tag::OBJECT => Layout::Object(from.items(|field| Ok((field.string()?, Layout::unpack(field)?)))?),
            tag::MAP => Layout::Record(Layout::unpack(from)?.into()),
            tag::ARRAY => Layout::List(Layout::unpack(from)?.into()),
            _ => Layout::Other,
        })
    }

    /// Packs a value, and returns whether it exists. One that has another type is packed as it is stored.
    #[inline(always)]
    fn pack(&self, value: LazyValue<'_>, out: &mut Packer) -> bool {
        if matches!(self, Layout::Other)
            && let Some(borrowed) = value.borrowed()
        {
            match borrowed {
                BorrowedValue::Scalar(scalar) => scalar.pack(out),
                BorrowedValue::Text(text) => text.pack(out),
                BorrowedValue::Set(set) => out.array(set.iter()),
            }
            return true;
        }
        self.pack_other(value, out)
    }

    fn pack_other(&self, value: LazyValue<'_>, out: &mut Packer) -> bool {
        if matches!(self, Layout::Object(_) | Layout::Record(_)) && value.has_entries() {
            return self.pack_map(value, out);
        }
        match (self, value.into_value()) {
            (_, None) => return false,
            (Layout::List(layout), Some(Value::List(elements))) => {
                out.counted(tag::LAID_OUT, elements, |element, out| {
                    _ = layout.pack_other(element.into(), out)
                });
            }
            (_, Some(value)) => value.pack(out),
        }
        true
    }

    fn pack_map(&self, map: LazyValue<'_>, out: &mut Packer) -> bool {
        let start = out.begin_counted(tag::LAID_OUT);
        let mut count = 0;
        let exists = map.visit_entries(&mut |key, value| {
            let before = out.position();
            // A field that the schema does not know still makes its object exist.
            let Some(layout) = self.pack_key(key, out) else { return value.into_value().is_some() };
            let exists = layout.pack(value, out);
            if exists {
                count += 1;
            } else {
                out.truncate(before);
            }
            exists
        });
        out.set_count(start, count);
        exists
    }

    /// Packs the key of a record or the number of a field, and returns the layout of its value.
    fn pack_key(&self, key: &str, out: &mut Packer) -> Option<&Layout<'a>> {
        match self {
            Layout::Object(fields) => {
                let number = fields.iter().position(|(name, _)| is_same(name, key))?;
                out.length(number);
                Some(&fields[number].1)
            }
            Layout::Record(entry) => {
                out.string(key);
                Some(entry)
            }
            Layout::List(_) | Layout::Other => None,
        }
    }
}

/// For names as short as those of fields, this is faster than the call that `==` makes.
#[inline(always)]
fn is_same(a: &str, b: &str) -> bool {
    let (mut a, mut b) = (a.as_bytes(), b.as_bytes());
    while let ([x, after_x @ ..], [y, after_y @ ..]) = (a, b)
        && x == y
    {
        (a, b) = (after_x, after_y);
    }
    a.is_empty() && b.is_empty()
}

#[wasm_bindgen]
impl RawDoc {
    /// Returns what `reader` makes of the value at an address.
    #[wasm_bindgen(js_name = getTyped)]
    pub fn get_typed(
        &self,
        handle: &Handle,
        expected: Expected,
        layout: &[u8],
        reader: &JsValue,
    ) -> Result<JsValue> {
        let at = &self.resolve(handle);
        let layout = Layout::unpack(&mut Unpacker::new(layout))?;
        let mut out = Packer::default();
        let start = out.position();
        let exists = self.inspect(at, |doc, pointer| {
            let found = expected.find(doc, pointer)?;
            Some(found.read_lazily(&mut |value| {
                out.truncate(start);
                layout.pack_other(value, &mut out)
            }))
        })?;
        if exists != Some(true) {
            out.truncate(start);
            None::<Value>.pack(&mut out);
        }
        Ok(out.finish_with(reader))
    }
}
