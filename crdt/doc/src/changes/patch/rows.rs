//! Applies a [`TreePatch`] to a tree as plain data: a list of rows, each followed by those of its descendants.

use std::ops::Range;

use crdt_core::tree::NodeId;

use super::{PatchError, check_length};
use crate::changes::change::TreePatch;
use crate::value::{Value, id_of};

/// Applies a patch to the rows of the tree at `path`. On an error, they are unchanged.
pub(super) fn apply(rows: &mut Vec<Value>, patch: &TreePatch, path: &str) -> Result<(), PatchError> {
    let outline = Outline::read(rows, path)?;
    match patch {
        TreePatch::Create { node, parent, index, data } => {
            if outline.subtree(*node).is_ok() {
                return Err(PatchError::DuplicateNode { path: path.to_owned(), node: *node });
            }
            let (at, depth) = outline.place(*parent, *index, &(0..0))?;
            let row = [("data", data.clone()), ("depth", depth.into()), ("id", id_of(*node).into())];
            rows.insert(at, Value::map_of(row.map(|(key, value)| (key.to_owned(), value))));
        }
        TreePatch::Move { node, parent, index } => {
            let moved = outline.subtree(*node)?;
            let (at, depth) = outline.place(*parent, *index, &moved)?;
            let shift = depth - outline.rows[moved.start].depth;
            for row in &mut rows[moved.clone()] {
                if let Value::Map(row) = row
                    && let Some(depth) = row.get_mut("depth")
                {
                    *depth = (depth.as_i64().unwrap_or_default() + shift).into();
                }
            }
            if at <= moved.start {
                rows[at..moved.end].rotate_right(moved.len());
            } else {
                rows[moved.start..at].rotate_left(moved.len());
            }
        }
        TreePatch::Remove { node } => {
            let removed = outline.subtree(*node)?;
            rows.drain(removed);
        }
    }
    Ok(())
}

/// The shape of a tree.
struct Outline<'a> {
    rows: Vec<Row<'a>>,
    path: &'a str,
}

struct Row<'a> {
    id: &'a str,
    depth: i64,
}

impl<'a> Outline<'a> {
    /// Fails unless each row has an id, and is at most one level deeper than the row before it.
    fn read(values: &'a [Value], path: &'a str) -> Result<Self, PatchError> {
        let mut rows: Vec<Row<'a>> = Vec::with_capacity(values.len());
        for value in values {
            let deepest = rows.last().map_or(0, |row| row.depth + 1);
            let row = value.as_map().and_then(|row| {
                let depth = row.get("depth")?.as_i64().filter(|depth| (0..=deepest).contains(depth))?;
                Some(Row { id: row.get("id")?.as_str()?, depth })
            });
            rows.push(row.ok_or_else(|| PatchError::WrongType { path: path.to_owned(), expected: "tree" })?);
        }
        Ok(Outline { rows, path })
    }

    /// The rows of a node and its descendants.
    fn subtree(&self, node: NodeId) -> Result<Range<usize>, PatchError> {
        let id = id_of(node);
        let start = self.rows.iter().position(|row| row.id == id).ok_or_else(|| self.no_such_node(node))?;
        let below = self.rows[start + 1..].iter().take_while(|row| row.depth > self.rows[start].depth);
        Ok(start..start + 1 + below.count())
    }

    /// The row before which the `index`-th child of `parent` belongs, and its depth. The `moved` rows do not
    /// count as children, and cannot be the parent.
    fn place(
        &self,
        parent: Option<NodeId>,
        index: usize,
        moved: &Range<usize>,
    ) -> Result<(usize, i64), PatchError> {
        let (below, depth) = match parent {
            None => (0..self.rows.len(), 0),
            Some(parent) => {
                let subtree = self.subtree(parent)?;
                if moved.contains(&subtree.start) {
                    return Err(self.no_such_node(parent));
                }
                (subtree.start + 1..subtree.end, self.rows[subtree.start].depth + 1)
            }
        };
        let mut children = below.clone().filter(|row| self.rows[*row].depth == depth && !moved.contains(row));
        check_length(index, children.clone().count(), self.path)?;
        Ok((children.nth(index).unwrap_or(below.end), depth))
    }

    fn no_such_node(&self, node: NodeId) -> PatchError {
        PatchError::NoSuchNode { path: self.path.to_owned(), node }
    }
}
