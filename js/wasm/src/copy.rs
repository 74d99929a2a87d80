//! [`RawExcerpt`]: a container on its way to another place or document.

use crdt::doc::{Excerpt, Scalar, Shape};
use crdt::internal::unescape_key;
use crdt::{Doc, ReplicaId};
use wasm_bindgen::prelude::*;

use crate::address::{Place, Resolved, Target};
use crate::collections::Nested;
use crate::doc::RawDoc;
use crate::error::{Result, check_position, error};
use crate::handle::Handle;
use crate::pack::to_js;
use crate::unpack::Unpacker;
use crate::values::value_error;

#[wasm_bindgen]
pub struct RawExcerpt {
    excerpt: Excerpt,
    /// The ids of the records in it.
    ids: Vec<Scalar>,
}

#[wasm_bindgen]
impl RawExcerpt {
    #[wasm_bindgen(constructor)]
    pub fn new(doc: &RawDoc, handle: &Handle) -> Result<RawExcerpt> {
        let found = doc.inspect(&doc.resolve(handle), |doc, pointer| doc.excerpt(pointer))?;
        let excerpt = found.ok_or_else(|| error("the source does not exist, or is inside a tree"))?;
        // The app chooses the new ids, but must not be called during an edit. A trial finds out which it has to choose.
        let ids = try_out(&excerpt, 1)?;
        Ok(RawExcerpt { excerpt, ids })
    }

    pub fn ids(&self) -> JsValue {
        to_js(&self.ids)
    }

    /// Inserts a copy into the list at an address, or without an index writes it to that address. `new_ids` has one for each
    /// of [`ids`](Self::ids).
    pub fn write(
        &self,
        doc: &mut RawDoc,
        handle: &Handle,
        index: Option<usize>,
        new_ids: &[u8],
    ) -> Result<()> {
        let new_ids = Unpacker::new(new_ids).each(Unpacker::scalar)?;
        let new_id = |id: &Scalar| {
            let pair = self.ids.iter().zip(&new_ids).find(|(old, _)| *old == id);
            pair.map_or(id, |(_, new)| new).clone()
        };
        let at = &doc.resolve(handle);
        let len = doc.length_of_list(at)?;
        check_position(index.unwrap_or(0), len)?;
        let target = if index.is_some() { Target::List } else { Target::Shown };
        let place = Place::for_edit(&doc.read(), at, target)?;
        let needs_list = index.is_some() && len == 0 && place.is_under_key();
        if needs_list {
            // A copy that is too deep must not leave a new list behind.
            try_out(&self.excerpt, place.depth())?;
        }
        let hides_maps = needs_list && doc.would_hide_maps(&place, Nested::List);
        let (map, outer) = place.in_enclosing_map();
        let path = index.map_or_else(|| outer.clone(), |index| format!("{outer}/{index}"));
        doc.write(&map, &|map| {
            if hides_maps {
                map.delete_value_with(&outer, &Shape::new().declared())?;
            }
            if needs_list {
                map.create_list(&unescape_key(&outer[1..]));
            }
            map.insert_copy(&path, &self.excerpt, &mut &new_id)
        })
    }
}

/// Copies an excerpt into a list at this depth of a scratch document. Returns the ids of its records.
fn try_out(excerpt: &Excerpt, depth: usize) -> Result<Vec<Scalar>> {
    let mut ids = Vec::new();
    let mut note = |id: &Scalar| {
        ids.push(id.clone());
        id.clone()
    };
    let list = Resolved::Address("/trial".repeat(depth));
    RawDoc::of(Doc::new(ReplicaId::MIN)).edit(&list, Target::List, &mut |slot| {
        let (map, key) = slot.key()?;
        map.create_list(key);
        map.insert_copy("/trial/0", excerpt, &mut note).map_err(value_error)
    })?;
    Ok(ids)
}
