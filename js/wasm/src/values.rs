//! Reads and writes whole values.

use crdt::doc::{MapMut, Ref, Scalar, Shape, Value, ValueError, ValueErrorKind};
use crdt::internal::unescape_key;
use crdt::internal::{IdScope, ShapeRule, UNASSIGNED_IDS};
use crdt::{Doc, ReplicaId};
use wasm_bindgen::prelude::*;

use crate::address::{Place, Resolved, Slot, Target, other_type};
use crate::changes::pack_conflicts;
use crate::collections::Nested;
use crate::doc::RawDoc;
use crate::error::{Result, check_index, range_error, type_error};
use crate::handle::Handle;
use crate::pack::{Packer, to_js};
use crate::readings::{SchemaReader, with_reader};
use crate::unpack::{Unpacker, malformed};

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

impl Expected {
    /// The place at a JSON pointer, unless it has another type.
    pub(crate) fn find<'a>(self, doc: &'a Doc, pointer: &str) -> Option<Ref<'a>> {
        let found = doc.at_pointer(pointer);
        let fits = match self {
            Expected::Any => true,
            Expected::Map => found.is_map(),
            Expected::List => found.list_len().is_some(),
            Expected::Tree => found.tree().is_some(),
            Expected::MultiValue => found.list_len().is_none() && found.tree().is_none(),
        };
        fits.then_some(found)
    }
}

/// What `record_id` goes by. JavaScript asks once, because a call for each record would slow down large lists.
#[wasm_bindgen(js_name = idRule)]
pub fn id_rule() -> JsValue {
    let fields = |scope: IdScope| Value::List(scope.fields().map(Value::from).collect());
    let unassigned = Value::List(UNASSIGNED_IDS.iter().cloned().map(Value::from).collect());
    Packer::build(|out| {
        out.object(&[
            ("document", &fields(IdScope::Document)),
            ("collection", &fields(IdScope::Collection)),
            ("unassigned", &unassigned),
        ]);
    })
}

/// Every other container hides an empty map or list under its key.
pub(crate) fn is_empty_collection(value: &Value) -> bool {
    match value {
        Value::Scalar(_) => false,
        Value::List(elements) => elements.is_empty(),
        Value::Map(entries) => entries.is_empty(),
    }
}

pub(crate) fn value_error(error: ValueError) -> JsValue {
    if matches!(error.kind(), ValueErrorKind::TooDeep { .. } | ValueErrorKind::TooManyKeys { .. }) {
        range_error(error)
    } else {
        type_error(error)
    }
}

/// Builds a shape from an array of `[rule, pattern, field]`; `None` if that is empty.
pub(crate) fn unpack_shape(rules: &[u8]) -> Result<Option<Shape>> {
    Unpacker::new(rules).each(Unpacker::value)?.iter().try_fold(None::<Shape>, |shape, parts| {
        let Value::List(parts) = parts else { return Err(malformed()) };
        let [rule, pattern, field] = [0, 1, 2].map(|index| match parts.get(index) {
            Some(Value::Scalar(Scalar::Str(part))) => part.as_str(),
            _ => "",
        });
        let shape = shape.unwrap_or_default();
        Ok(Some(match rule {
            "declared" => shape.declared(),
            "knows" => shape.knowing(field),
            // The patterns of a schema start at the value, even if they select nothing in it.
            "placed" => shape.at(""),
            name => {
                let Some((_, rule)) = ShapeRule::of_javascript().find(|(known, _)| *known == name) else {
                    return Err(type_error(format_args!("a shape has no rule {name:?}")));
                };
                shape.rule(pattern, rule.with_field(field))
            }
        }))
    })
}

fn unpack_with_shape(value: &[u8], rules: &[u8]) -> Result<(Value, Shape)> {
    Ok((Unpacker::new(value).value()?, unpack_shape(rules)?.unwrap_or_default()))
}

/// How many levels lie below a value.
fn depth_of(value: &Value) -> usize {
    let below = match value {
        Value::Scalar(_) => None,
        Value::List(elements) => elements.iter().map(depth_of).max(),
        Value::Map(entries) => entries.values().map(depth_of).max(),
    };
    below.map_or(0, |below| below + 1)
}

type Write<'w> = &'w dyn Fn(&mut MapMut<'_>) -> std::result::Result<(), ValueError>;

/// Each write starts at the nearest map, because the pointer from the root would take a key `-` for the end of a list.
impl RawDoc {
    pub(crate) fn write(&mut self, map: &Place, write: Write<'_>) -> Result<()> {
        self.transact(&mut |tx| {
            map.edit(tx, &mut |slot| slot.with_map(|map| write(map).map_err(value_error)))
        })
    }

    /// Inserts into a list, by default at its end. If one value is refused, none is inserted.
    pub(crate) fn insert_values(
        &mut self,
        at: &Resolved,
        index: Option<usize>,
        values: &[Value],
        shape: Option<Shape>,
    ) -> Result<()> {
        let place = Place::for_edit(&self.read(), at, Target::List)?;
        let is_taken = {
            let doc = self.read();
            let found = doc.at_pointer(place.pointer());
            found.list_len().is_none() && found.exists()
        };
        if is_taken && !place.is_under_key() {
            return Err(other_type(place.pointer()));
        }
        let may_fail = |value| shape.is_some() || place.depth() + 1 + depth_of(value) > Doc::MAX_DEPTH;
        // A write checks only its own value, so the others are tried first. So is one whose list replaces another type.
        let doubtful: Vec<&Value> =
            values.iter().skip(usize::from(!is_taken)).filter(|value| may_fail(value)).collect();
        let shape = shape.unwrap_or_default();
        for value in doubtful {
            let path = format!("{}/-", place.pointer());
            let trial = &mut |slot: Slot<'_, '_>| {
                slot.with_map(|map| map.put_value_with(&path, value, &shape).map_err(value_error))
            };
            RawDoc::of(Doc::new(ReplicaId::MIN)).edit(&Resolved::ROOT, Target::Map, trial)?;
        }
        let hides_maps = is_taken && self.would_hide_maps(&place, Nested::List);
        let (map, list) = place.in_enclosing_map();
        self.write(&map, &|map| {
            if hides_maps {
                map.delete_value_with(&list, &Shape::new().declared())?;
            }
            if is_taken {
                map.create_list(&unescape_key(&list[1..]));
            }
            values.iter().enumerate().try_for_each(|(offset, value)| {
                let last = index.map_or("-".to_owned(), |index| (index + offset).to_string());
                map.insert_value_with(&format!("{list}/{last}"), value, &shape)
            })
        })
    }
}

#[wasm_bindgen]
impl RawDoc {
    /// The value at an address, if it has the expected type.
    pub fn get(&self, handle: &Handle, expected: Expected) -> Result<JsValue> {
        let at = &self.resolve(handle);
        let value = self.inspect(at, |doc, pointer| expected.find(doc, pointer)?.value())?;
        Ok(to_js(&value))
    }

    pub fn exists(&self, handle: &Handle) -> Result<bool> {
        let at = &self.resolve(handle);
        Ok(self.inspect(at, |doc, pointer| Some(doc.at_pointer(pointer).exists()))? == Some(true))
    }

    /// Replaces the value under a key, which is given as a JSON pointer.
    #[wasm_bindgen(js_name = mapPutValue)]
    pub fn map_put_value(&mut self, handle: &Handle, key: &str, value: &[u8], rules: &[u8]) -> Result<()> {
        let (value, shape) = unpack_with_shape(value, rules)?;
        self.edit_map(handle, 1, &mut |map| map.put_value_with(key, &value, &shape).map_err(value_error))
    }

    #[wasm_bindgen(js_name = listPut)]
    pub fn list_put(&mut self, handle: &Handle, index: usize, value: &[u8], rules: &[u8]) -> Result<()> {
        let at = &self.resolve(handle);
        check_index(index, self.length_of_list(at)?)?;
        let (value, shape) = unpack_with_shape(value, rules)?;
        let (map, list) = Place::for_edit(&self.read(), at, Target::List)?.in_enclosing_map();
        self.write(&map, &|map| map.put_value_with(&format!("{list}/{index}"), &value, &shape))
    }

    pub fn reconcile(
        &mut self,
        handle: &Handle,
        value: &[u8],
        rules: &[u8],
        schema: Option<SchemaReader>,
    ) -> Result<()> {
        let at = &self.resolve(handle);
        let (value, shape) = unpack_with_shape(value, rules)?;
        let place = Place::for_edit(&self.read(), at, Target::Shown)?;
        // A map under a key is written through that key, so that it replaces another type and stays if it is empty.
        let is_own_map = matches!(value, Value::Map(_)) && !place.is_under_key();
        let (map, path) = if is_own_map { (place, String::new()) } else { place.in_enclosing_map() };
        with_reader(schema.as_ref(), |reader| {
            self.write(&map, &|map| map.reconcile_as_read(&path, &value, &shape, reader))
        })
    }

    /// Notes the fields of a variant in the record at an address. `fields` is a packed list of strings.
    #[wasm_bindgen(js_name = noteVariant)]
    pub fn note_variant(
        &mut self,
        handle: &Handle,
        tag: &str,
        name: &str,
        fields: &[u8],
        is_complete: bool,
    ) -> Result<()> {
        let fields = Unpacker::new(fields).value()?;
        let fields = fields.as_list().unwrap_or_default().iter().filter_map(Value::as_str);
        let fields: Vec<String> = fields.map(str::to_owned).collect();
        self.edit_map(handle, 1, &mut |record| {
            record.note_variant(tag, name.into(), fields.clone(), is_complete);
            Ok(())
        })
    }

    pub fn initialize(&mut self, content: &[u8], rules: &[u8]) -> Result<bool> {
        let (content, shape) = unpack_with_shape(content, rules)?;
        self.settled()?.initialize_with(&content, &shape).map_err(value_error)
    }

    pub fn conflicts(&self) -> JsValue {
        let doc = self.read_with_trash();
        Packer::build(|out| pack_conflicts(&doc.conflicts(), &doc, out))
    }
}
