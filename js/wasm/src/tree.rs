//! Movable trees.

use crdt::Dot;
use crdt::doc::TreeView;
use crdt::tree::Position;
use wasm_bindgen::prelude::*;

use crate::address::{Resolved, Target, other_type};
use crate::convert::parse_dot;
use crate::doc::RawDoc;
use crate::error::{Result, check_position, range_error};
use crate::handle::Handle;
use crate::pack::to_js;
use crate::values::is_empty_collection;

impl RawDoc {
    fn view<R>(&self, at: &Resolved, read: impl FnOnce(TreeView<'_>) -> R) -> Result<Option<R>> {
        self.inspect(at, |doc, pointer| doc.tree(pointer).map(read))
    }

    fn has_node(&self, at: &Resolved, node: &str) -> Result<bool> {
        let Ok(node) = parse_dot(node) else { return Ok(false) };
        Ok(self.view(at, |tree| tree.contains(node))?.unwrap_or(false))
    }

    /// Fails unless the tree shows the node.
    fn existing(&self, at: &Resolved, node: &str) -> Result<Dot> {
        if !self.has_node(at, node)? {
            return Err(range_error(format_args!("the tree has no node {node}")));
        }
        parse_dot(node)
    }

    /// Checks a place among the children of `parent`, not counting the node that is being `moved`.
    fn destination(
        &self,
        at: &Resolved,
        parent: Option<String>,
        index: Option<usize>,
        moved: Option<Dot>,
    ) -> Result<(Option<Dot>, Position)> {
        let parent = parent.map(|parent| self.existing(at, &parent)).transpose()?;
        let Some(index) = index else { return Ok((parent, Position::Last)) };
        let siblings = self
            .view(at, |tree| tree.children(parent).filter(|node| Some(*node) != moved).take(index).count())?;
        check_position(index, siblings.unwrap_or(0))?;
        Ok((parent, Position::At(index)))
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(js_name = treeHas)]
    pub fn tree_has(&self, handle: &Handle, node: &str) -> Result<bool> {
        self.has_node(&self.resolve(handle), node)
    }

    #[wasm_bindgen(js_name = treeChildren)]
    pub fn tree_children(&self, handle: &Handle, parent: Option<String>) -> Result<JsValue> {
        let at = &self.resolve(handle);
        let parent = parent.map(|parent| self.existing(at, &parent)).transpose()?;
        let children = self.view(at, |tree| tree.children(parent).collect::<Vec<_>>())?;
        Ok(to_js(&children.unwrap_or_default()))
    }

    #[wasm_bindgen(js_name = treeParent)]
    pub fn tree_parent(&self, handle: &Handle, node: &str) -> Result<Option<String>> {
        let at = &self.resolve(handle);
        let node = self.existing(at, node)?;
        Ok(self.view(at, |tree| tree.parent(node))?.flatten().map(|parent| parent.to_string()))
    }

    #[wasm_bindgen(js_name = treeCreate)]
    pub fn tree_create(
        &mut self,
        handle: &Handle,
        parent: Option<String>,
        index: Option<usize>,
    ) -> Result<String> {
        let at = &self.resolve(handle);
        let ((parent, position), mut id) = (self.destination(at, parent, index, None)?, String::new());
        let taken = self.inspect(at, |doc, pointer| {
            let is_taken = doc.tree(pointer).is_none() && !is_empty_collection(&doc.get(pointer)?);
            is_taken.then(|| other_type(pointer))
        })?;
        taken.map_or(Ok(()), Err)?;
        self.edit(at, Target::Tree, &mut |slot| {
            slot.tree().map(|mut tree| id = tree.create(parent, position).to_string())
        })?;
        Ok(id)
    }

    #[wasm_bindgen(js_name = treeMove)]
    pub fn tree_move(
        &mut self,
        handle: &Handle,
        node: &str,
        parent: Option<String>,
        index: Option<usize>,
    ) -> Result<()> {
        let at = &self.resolve(handle);
        let node = self.existing(at, node)?;
        let (parent, position) = self.destination(at, parent, index, Some(node))?;
        self.edit(at, Target::Tree, &mut |slot| {
            let has_moved = slot.tree()?.move_to(node, parent, position);
            has_moved.then_some(()).ok_or_else(|| range_error("a node cannot be moved below itself"))
        })
    }

    #[wasm_bindgen(js_name = treeDelete)]
    pub fn tree_delete(&mut self, handle: &Handle, node: &str) -> Result<()> {
        let at = &self.resolve(handle);
        let node = self.existing(at, node)?;
        self.edit(at, Target::Tree, &mut |slot| slot.tree().map(|mut tree| _ = tree.remove(node)))
    }
}
