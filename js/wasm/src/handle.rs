//! [`Handle`]: how JavaScript names a container in every call.
//!
//! An edit of a map, list or text leaves the number of its node in the handle. The [address](crate::address) stays in
//! JavaScript, unless that number is missing or no longer leads to a shown container.

use crdt::doc::{ListMut, MapMut, TextMut, Tx};
use crdt::internal::{NodeNumber, ShownNode};
use wasm_bindgen::prelude::*;

use crate::address::{Place, Resolved, Slot, Target, check_depth};
use crate::collections::Nested;
use crate::doc::RawDoc;
use crate::error::{Result, check_position};
use crate::trash::trash_entry;
use crate::unpack::malformed;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(typescript_type = "import('../locator.js').Locator")]
    pub type Handle;

    #[wasm_bindgen(method, getter)]
    pub(crate) fn address(this: &Handle) -> String;
    #[wasm_bindgen(method, getter)]
    fn node(this: &Handle) -> f64;
    #[wasm_bindgen(method, setter)]
    fn set_node(this: &Handle, node: f64);
}

/// Edits a container, and returns its number.
type NumberedEdit<'e> = &'e mut dyn FnMut(Slot<'_, '_>) -> Result<NodeNumber>;

impl RawDoc {
    /// Every read and edit starts here. The result holds until the document changes.
    pub(crate) fn resolve(&self, handle: &Handle) -> Resolved {
        let number = NodeNumber::from_bits(handle.node() as u64);
        match self.read().shown_node(number) {
            Some(node) => Resolved::Node(node),
            None => Resolved::Address(handle.address()),
        }
    }

    /// Edits a map, below which `height` levels must fit.
    pub(crate) fn edit_map(
        &mut self,
        handle: &Handle,
        height: usize,
        edit: &mut dyn FnMut(&mut MapMut<'_>) -> Result<()>,
    ) -> Result<()> {
        let at = self.resolve(handle);
        if let Resolved::Node(node) = at {
            return self.edit_node(node, height, &mut |tx| edit(&mut tx.map_at(node).ok_or_else(malformed)?));
        }
        self.edit_and_number(handle, &at, Target::Map, height, &mut |slot| {
            slot.with_map(|map| edit(map).map(|()| map.node_number()))
        })
    }

    /// Edits a list, which must reach at least up to `end`, and below which `height` levels must fit.
    pub(crate) fn edit_list(
        &mut self,
        handle: &Handle,
        end: usize,
        height: usize,
        edit: &mut dyn FnMut(&mut ListMut<'_>) -> Result<()>,
    ) -> Result<()> {
        let at = self.resolve(handle);
        check_position(end, self.length_of_list(&at)?)?;
        if let Resolved::Node(node) = at {
            return self
                .edit_node(node, height, &mut |tx| edit(&mut tx.list_at(node).ok_or_else(malformed)?));
        }
        self.edit_and_number(handle, &at, Target::List, height, &mut |slot| {
            let mut list = slot.list()?;
            edit(&mut list)?;
            Ok(list.node_number())
        })
    }

    /// Edits a text, which must reach at least up to `end`.
    pub(crate) fn edit_text(
        &mut self,
        handle: &Handle,
        end: usize,
        edit: &mut dyn FnMut(&mut TextMut<'_>),
    ) -> Result<()> {
        let at = self.resolve(handle);
        if let Resolved::Node(node) = at {
            check_position(end, node.length())?;
            return self.edit_node(node, 0, &mut |tx| {
                edit(&mut tx.text_at(node).ok_or_else(malformed)?);
                Ok(())
            });
        }
        check_position(end, self.length_of_text(&at)?)?;
        self.edit_and_number(handle, &at, Target::Shown, 0, &mut |slot| {
            let mut text = slot.text()?;
            edit(&mut text);
            Ok(text.node_number())
        })
    }

    fn edit_node(
        &mut self,
        node: ShownNode,
        height: usize,
        edit: &mut dyn FnMut(&mut Tx<'_>) -> Result<()>,
    ) -> Result<()> {
        check_depth(node.depth() + height)?;
        self.transact(edit)
    }

    /// Edits a container that may have no node yet, and gives the handle the number of that node.
    fn edit_and_number(
        &mut self,
        handle: &Handle,
        at: &Resolved,
        target: Target,
        height: usize,
        edit: NumberedEdit<'_>,
    ) -> Result<()> {
        let place = Place::for_edit(&self.read(), at, target)?;
        check_depth(place.depth() + height)?;
        let kind = match target {
            Target::Map => Nested::Map,
            Target::List => Nested::List,
            _ => Nested::Text,
        };
        let hides_maps = self.would_hide_maps(&place, kind);
        let mut node = NodeNumber::NONE;
        self.transact(&mut |tx| {
            if hides_maps {
                place.edit(tx, &mut trash_entry)?;
            }
            place.edit(tx, &mut |slot| {
                node = edit(slot)?;
                Ok(())
            })
        })?;
        // An undo may restore the handle's own container elsewhere, and the address then leads there again.
        if place.is_adrift() {
            node = NodeNumber::NONE;
        }
        handle.set_node(node.to_bits() as f64);
        Ok(())
    }
}
