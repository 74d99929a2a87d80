//! The trash of a declared document, and the edits that move records into it and out of it.

use crdt::doc::{ContainerId, MoveError, Shape, Trashed, Value};
use crdt::internal::escape_key;
use wasm_bindgen::prelude::*;

use crate::address::{Place, Slot, Target};
use crate::anchor;
use crate::collections::Nested;
use crate::doc::RawDoc;
use crate::error::{Result, check_position};
use crate::handle::Handle;
use crate::moves::refused;
use crate::pack::Packer;
use crate::readings::{SchemaReader, with_reader};
use crate::values::{unpack_shape, value_error};

fn parse_id(id: &str) -> Result<ContainerId> {
    anchor::parse_id(id).ok_or_else(|| refused(MoveError::NotFound))
}

/// The id under which JavaScript knows an entry of the trash.
pub(crate) fn entry_id(record: &ContainerId) -> String {
    let mut id = String::new();
    anchor::push_id(&mut id, record);
    id
}

fn pack_trashed(record: Trashed, out: &mut Packer) {
    let id = entry_id(&record.id);
    out.object(&[
        ("id", &id),
        ("value", &record.value),
        ("from", &record.from),
        ("deletedAt", &(record.deleted_at_ms as f64)),
        ("deletedBy", &record.deleted_by),
    ]);
}

/// Whether deleting a value with a declared shape puts something into the trash.
fn holds_maps(value: &Value) -> bool {
    match value {
        Value::Scalar(_) => false,
        Value::List(elements) => elements.iter().any(holds_maps),
        Value::Map(entries) => !entries.is_empty(),
    }
}

/// Deletes the value under a key, and sends its maps to the trash.
pub(crate) fn trash_entry(slot: Slot<'_, '_>) -> Result<()> {
    let (map, key) = slot.key()?;
    let pointer = format!("/{}", escape_key(key));
    map.delete_value_with(&pointer, &Shape::new().declared()).map_err(value_error)
}

impl RawDoc {
    /// Refuses a record that the document shows, because somebody has restored it already.
    fn hidden_id(&self, id: &str) -> Result<ContainerId> {
        let id = parse_id(id)?;
        if self.read().locate(&id).is_some() { Err(refused(MoveError::NotFound)) } else { Ok(id) }
    }

    /// Whether a container of this kind would hide a value of another kind, which has to go to the trash first.
    pub(crate) fn would_hide_maps(&self, place: &Place, kind: Nested) -> bool {
        let doc = self.read();
        if !doc.is_declared() || !place.is_under_key() {
            return false;
        }
        let found = doc.at_pointer(place.pointer());
        let is_other_kind = match kind {
            Nested::Map => found.list_len().is_some(),
            Nested::List => found.is_map(),
            Nested::Text => found.is_map() || found.list_len().is_some(),
        };
        is_other_kind && found.value().is_some_and(|value| holds_maps(&value))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = isDeclared)]
    pub fn is_declared(&self) -> bool {
        self.read().is_declared()
    }

    /// Fails if the container at the address cannot be edited.
    pub fn declare(&mut self, handle: &Handle) -> Result<()> {
        let at = &self.resolve(handle);
        Place::for_edit(&self.read(), at, Target::Shown)?;
        self.transact(&mut |tx| {
            tx.declare();
            Ok(())
        })
    }

    /// Deletes the entry or element at an address. The shape says whether it goes to the trash.
    #[wasm_bindgen(js_name = deleteValue)]
    pub fn delete_value(
        &mut self,
        handle: &Handle,
        rules: &[u8],
        schema: Option<SchemaReader>,
    ) -> Result<()> {
        let at = &self.resolve(handle);
        let shape = unpack_shape(rules)?.unwrap_or_default();
        let (map, path) = Place::for_edit(&self.read(), at, Target::Shown)?.in_enclosing_map();
        with_reader(schema.as_ref(), |reader| {
            self.write(&map, &|map| map.delete_as_read(&path, &shape, reader))
        })
    }

    /// Brings back the records whose ids are in the value that has just been created at an address.
    pub fn adopt(&mut self, handle: &Handle, rules: &[u8], schema: Option<SchemaReader>) -> Result<()> {
        let at = &self.resolve(handle);
        let shape = unpack_shape(rules)?.unwrap_or_default();
        let (map, path) = Place::for_edit(&self.read(), at, Target::Shown)?.in_enclosing_map();
        with_reader(schema.as_ref(), |reader| {
            self.write(&map, &|map| map.adopt_as_read(&path, &shape, reader))
        })
    }

    pub fn trash(&self) -> JsValue {
        let records = self.read_with_trash().trash();
        Packer::build(|out| out.array_of(records, pack_trashed))
    }

    #[wasm_bindgen(js_name = restoreFromTrash)]
    pub fn restore_from_trash(&mut self, id: &str) -> Result<()> {
        let id = parse_id(id)?;
        self.transact(&mut |tx| tx.restore_from_trash(&id).map_err(refused))
    }

    #[wasm_bindgen(js_name = restoreToIndex)]
    pub fn restore_to_index(&mut self, id: &str, list: &Handle, index: usize) -> Result<()> {
        let list = &self.resolve(list);
        check_position(index, self.length_of_list(list)?)?;
        let id = self.hidden_id(id)?;
        self.edit(list, Target::List, &mut |slot| slot.list()?.move_here(index, &id).map_err(refused))
    }

    #[wasm_bindgen(js_name = restoreToKey)]
    pub fn restore_to_key(&mut self, id: &str, map: &Handle, key: &str) -> Result<()> {
        let map = &self.resolve(map);
        let id = self.hidden_id(id)?;
        self.edit(map, Target::Map, &mut |slot| slot.with_map(|map| map.move_here(key, &id).map_err(refused)))
    }

    #[wasm_bindgen(js_name = deleteFromTrash)]
    pub fn delete_from_trash(&mut self, id: &str) -> Result<()> {
        let id = parse_id(id)?;
        self.transact(&mut |tx| tx.delete_from_trash(&id).map_err(refused))
    }

    #[wasm_bindgen(js_name = emptyTrash)]
    pub fn empty_trash(&mut self, before_ms: f64) -> Result<usize> {
        let mut count = 0;
        self.transact(&mut |tx| {
            count = tx.empty_trash(before_ms as u64);
            Ok(())
        })?;
        Ok(count)
    }
}
