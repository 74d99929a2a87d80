//! Moves maps, lists and texts to other lists and keys, and finds them again.

use crdt::Doc;
use crdt::doc::{ContainerId, MoveError};
use crdt::internal::escape_key;
use wasm_bindgen::prelude::*;

use crate::address::{self, Place, Resolved, Target, other_type};
use crate::anchor;
use crate::collections::Nested;
use crate::convert::scalar_from_js;
use crate::doc::RawDoc;
use crate::error::{Result, check_position, error, range_error, type_error};
use crate::handle::Handle;
use crate::text::plain_string;

pub(crate) fn refused(cause: MoveError) -> JsValue {
    match cause {
        MoveError::NotMovable => type_error(cause),
        MoveError::IntoItself | MoveError::TooDeep => range_error(cause),
        _ => error(cause),
    }
}

impl RawDoc {
    /// The id of the container that is to move.
    fn movable(&self, handle: &Handle, kind: Nested) -> Result<ContainerId> {
        let pointer = self.pointer(handle)?.ok_or_else(|| refused(MoveError::NotFound))?;
        let doc = self.read();
        let found = doc.at_pointer(&pointer);
        let Some(id) = doc.container_id(&pointer) else {
            return Err(refused(if found.exists() { MoveError::NotMovable } else { MoveError::NotFound }));
        };
        let fits = match kind {
            Nested::Map => found.is_map(),
            Nested::List => found.list_len().is_some(),
            Nested::Text => !found.is_map() && found.list_len().is_none(),
        };
        if fits { Ok(id) } else { Err(other_type(&pointer)) }
    }

    /// A text of the initial content is a plain string until its first edit, and only a container can move.
    fn convert_plain_string(&mut self, handle: &Handle, kind: Nested) -> Result<()> {
        let at = &self.resolve(handle);
        let is_plain = |doc: &Doc, pointer: &str| plain_string(doc, pointer).map(drop);
        if matches!(kind, Nested::Text) && self.inspect(at, is_plain)?.is_some() {
            self.edit(at, Target::Shown, &mut |slot| slot.text().map(drop))?;
        }
        Ok(())
    }

    /// The container that goes to the trash if another moves to its key. One around the source is only unwrapped.
    fn displaced(&self, source: &ContainerId, map: &Resolved, key: &str) -> Option<ContainerId> {
        let doc = Some(self.read()).filter(|doc| doc.is_declared())?;
        let map = address::pointer_of(&doc, map).ok()??;
        let pointer = format!("{map}/{}", escape_key(key));
        let is_around = format!("{}/", doc.locate(source)?).starts_with(&format!("{pointer}/"));
        if is_around { None } else { doc.container_id(&pointer) }
    }

    fn address_of(&self, id: &ContainerId) -> Result<String> {
        let pointer = self.read().locate(id).ok_or_else(|| refused(MoveError::NotFound))?;
        Ok(self.address_at(&pointer))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = hasMoves)]
    pub fn has_moves(&self) -> bool {
        self.read().has_moves()
    }

    /// Fails if the map or list at the address cannot be edited.
    #[wasm_bindgen(js_name = enableMoves)]
    pub fn enable_moves(&mut self, handle: &Handle, kind: Nested) -> Result<()> {
        let at = &self.resolve(handle);
        let target = if matches!(kind, Nested::List) { Target::List } else { Target::Map };
        Place::for_edit(&self.read(), at, target)?;
        self.transact(&mut |tx| {
            tx.enable_moves();
            Ok(())
        })
    }

    /// Returns the new address of the container.
    #[wasm_bindgen(js_name = moveToKey)]
    pub fn move_to_key(&mut self, source: &Handle, kind: Nested, map: &Handle, key: &str) -> Result<String> {
        let map = &self.resolve(map);
        self.convert_plain_string(source, kind)?;
        let id = self.movable(source, kind)?;
        let displaced = self.displaced(&id, map, key);
        self.edit(map, Target::Map, &mut |slot| {
            slot.with_map(|map| {
                if let Some(displaced) = &displaced {
                    map.move_to_trash(displaced).map_err(refused)?;
                }
                let result = map.move_here(key, &id);
                if let (Err(_), Some(displaced)) = (&result, &displaced) {
                    map.restore_from_trash(displaced).map_err(refused)?;
                }
                result.map_err(refused)
            })
        })?;
        self.address_of(&id)
    }

    /// Returns the new address of the container.
    #[wasm_bindgen(js_name = moveToIndex)]
    pub fn move_to_index(
        &mut self,
        source: &Handle,
        kind: Nested,
        list: &Handle,
        index: usize,
    ) -> Result<String> {
        let list = &self.resolve(list);
        check_position(index, self.length_of_list(list)?)?;
        self.convert_plain_string(source, kind)?;
        let id = self.movable(source, kind)?;
        self.edit(list, Target::List, &mut |slot| slot.list()?.move_here(index, &id).map_err(refused))?;
        self.address_of(&id)
    }

    /// The address of the first map that has this id in a field.
    #[wasm_bindgen(js_name = findRecord)]
    pub fn find_record(&self, field: &str, id: &JsValue) -> Result<Option<String>> {
        let id = scalar_from_js(id)?;
        self.inspect(&Resolved::ROOT, |doc, _| Some(address::of_pointer(doc, &doc.find_record(field, id)?)))
    }

    #[wasm_bindgen(js_name = addressAt)]
    pub fn address_at(&self, pointer: &str) -> String {
        address::of_pointer(&self.read(), pointer)
    }

    /// Lets an address that ends with a key follow the container that is there now.
    pub fn anchored(&self, handle: &Handle) -> Result<String> {
        let mut anchored = handle.address();
        let last = anchored.rsplit_once('/').map_or("", |(_, last)| last);
        if anchor::split(last).1.is_none()
            && let Some(pointer) = self.pointer(handle)?
        {
            anchor::push(&mut anchored, &self.read(), &pointer);
        }
        Ok(anchored)
    }

    #[wasm_bindgen(js_name = isAdrift)]
    pub fn is_adrift(&self, handle: &Handle) -> bool {
        anchor::is_adrift(&self.read(), &handle.address())
    }
}
