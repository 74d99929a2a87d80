//! Movable trees.

use crdt::Dot;
use crdt::doc::TreeView;
use crdt::tree::Position;
use wasm_bindgen::prelude::*;

use crate::address::{Target, other_type};
use crate::convert::parse_dot;
use crate::doc::RawDoc;
use crate::error::{Result, check_position, range_error};
use crate::pack::to_js;
use crate::values::is_empty_collection;

impl RawDoc {
    fn view<R>(&self, address: &str, read: impl FnOnce(TreeView<'_>) -> R) -> Result<Option<R>> {
        self.inspect(address, |doc, pointer| doc.tree(pointer).map(read))
    }

    /// Fails unless the tree shows the node.
    fn existing(&self, address: &str, node: &str) -> Result<Dot> {
        if !self.tree_has(address, node)? {
            return Err(range_error(format_args!("the tree has no node {node}")));
        }
        parse_dot(node)
    }

    /// Checks a place among the children of `parent`, not counting the node that is being `moved`.
    fn destination(
        &self,
        address: &str,
        parent: Option<String>,
        index: Option<usize>,
        moved: Option<Dot>,
    ) -> Result<(Option<Dot>, Position)> {
        let parent = parent.map(|parent| self.existing(address, &parent)).transpose()?;
        let Some(index) = index else { return Ok((parent, Position::Last)) };
        let siblings = self.view(address, |tree| {
            tree.children(parent).filter(|node| Some(*node) != moved).take(index).count()
        })?;
        check_position(index, siblings.unwrap_or(0))?;
        Ok((parent, Position::At(index)))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = treeHas)]
    pub fn tree_has(&self, address: &str, node: &str) -> Result<bool> {
        let Ok(node) = parse_dot(node) else { return Ok(false) };
        Ok(self.view(address, |tree| tree.contains(node))?.unwrap_or(false))
    }

    #[wasm_bindgen(js_name = treeChildren)]
    pub fn tree_children(&self, address: &str, parent: Option<String>) -> Result<JsValue> {
        let parent = parent.map(|parent| self.existing(address, &parent)).transpose()?;
        let children = self.view(address, |tree| tree.children(parent).collect::<Vec<_>>())?;
        Ok(to_js(&children.unwrap_or_default()))
    }

    #[wasm_bindgen(js_name = treeParent)]
    pub fn tree_parent(&self, address: &str, node: &str) -> Result<Option<String>> {
        let node = self.existing(address, node)?;
        Ok(self.view(address, |tree| tree.parent(node))?.flatten().map(|parent| parent.to_string()))
    }

    #[wasm_bindgen(js_name = treeCreate)]
    pub fn tree_create(
        &mut self,
        address: &str,
        parent: Option<String>,
        index: Option<usize>,
    ) -> Result<String> {
        let ((parent, position), mut id) = (self.destination(address, parent, index, None)?, String::new());
        let taken = self.inspect(address, |doc, pointer| {
            let is_taken = doc.tree(pointer).is_none() && !is_empty_collection(&doc.get(pointer)?);
            is_taken.then(|| other_type(pointer))
        })?;
        taken.map_or(Ok(()), Err)?;
        self.edit(address, Target::Tree, &mut |slot| {
            slot.tree().map(|mut tree| id = tree.create(parent, position).to_string())
        })?;
        Ok(id)
    }

    #[wasm_bindgen(js_name = treeMove)]
    pub fn tree_move(
        &mut self,
        address: &str,
        node: &str,
        parent: Option<String>,
        index: Option<usize>,
    ) -> Result<()> {
        let node = self.existing(address, node)?;
        let (parent, position) = self.destination(address, parent, index, Some(node))?;
        self.edit(address, Target::Tree, &mut |slot| {
            let has_moved = slot.tree()?.move_to(node, parent, position);
            has_moved.then_some(()).ok_or_else(|| range_error("a node cannot be moved below itself"))
        })
    }

    #[wasm_bindgen(js_name = treeDelete)]
    pub fn tree_delete(&mut self, address: &str, node: &str) -> Result<()> {
        let node = self.existing(address, node)?;
        self.edit(address, Target::Tree, &mut |slot| slot.tree().map(|mut tree| _ = tree.remove(node)))
    }
}
