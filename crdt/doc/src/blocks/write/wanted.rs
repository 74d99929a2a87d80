//! [`Wanted`]: the tree that a text is to have, with what is known about where its parts come from.

use std::ops::Range;
use std::sync::Arc;

use serde_json::Value as Json;

use crate::blocks::error::{BlocksError, invalid};
use crate::blocks::format::{MAX_PARENTS, Node};
use crate::blocks::inline::{Content, list_in};
use crate::blocks::outline::Outline;
use crate::blocks::tree::{ROOT, Tree};

/// Characters of a stored row that stay, and where they are in the wanted content.
#[derive(Clone, Debug)]
pub(super) struct Kept {
    pub(super) row: usize,
    pub(super) range: Range<usize>,
    pub(super) at: usize,
}

#[derive(Default, Debug)]
pub(in crate::blocks) struct Plan {
    /// Whether the edit names the node. The others are as the outline has them.
    pub(super) is_given: bool,
    /// The node of the outline that this one continues.
    pub(super) origin: Option<usize>,
    /// The id, for a node without an origin.
    pub(super) id: String,
    /// The fields that its place in the tree gives it.
    pub(super) fields: Vec<(String, Option<Json>)>,
    /// Its ancestors below its parent that the schema does not know.
    pub(super) unknown: Vec<Arc<Node>>,

    /// For a leaf: the stored row that it continues.
    pub(super) row: Option<usize>,
    /// Its content, unless that is all of the stored row.
    pub(super) content: Option<Content>,
    /// Sorted by their places in the content.
    pub(super) kept: Vec<Kept>,
    /// What the editor has said about those: an offset in the outline, one in the content, and a length.
    pub(super) hints: Vec<[usize; 3]>,
    /// Whether it is certain where the leaf comes from. Otherwise only its content suggests it.
    pub(super) is_certain: bool,
}

impl Plan {
    /// The stored row that the leaf starts with.
    pub(super) fn source(&self) -> Option<usize> {
        self.kept.first().map(|kept| kept.row).or(self.row)
    }

    /// How much the leaf counts when leaves disagree about what has stayed.
    pub(super) fn weight(&self) -> u64 {
        if self.is_certain { 1 << 20 } else { 1 }
    }
}

#[derive(Debug)]
pub(in crate::blocks) struct Wanted {
    pub(super) tree: Tree<Plan>,
    /// The stored rows that the edit replaces.
    pub(super) window: Range<usize>,
    /// The leaves that it gives, in order.
    pub(super) given: Vec<usize>,
    /// The containers of the last leaf, outermost first.
    open: Vec<usize>,
}

impl Wanted {
    /// Reads an edit, `{"from", "to", "rows"}`, which replaces a range of rows. Each new row has these fields:
    ///
    /// | field | value |
    /// |---|---|
    /// | `continues` | how many ancestors it shares with the row before it |
    /// | `opens` | its other ancestors, outermost first |
    /// | `node`, `content` | the block and its inline nodes; without `content`, that of `was` stays |
    /// | `was` | the offset of the stored row that it was, if the editor knows |
    /// | `kept` | the text that the editor knows to have stayed, as [`Plan::hints`] |
    pub(in crate::blocks) fn parse(edit: &Json, outline: &Outline) -> Result<Wanted, BlocksError> {
        let count = outline.rows().len();
        let window = number(&edit["from"]).zip(number(&edit["to"])).map(|(from, to)| from..to);
        let window = window
            .filter(|window| window.start <= window.end && window.end <= count)
            .ok_or(BlocksError::Stale)?;
        let mut wanted =
            Wanted { tree: Tree::default(), window: window.clone(), given: Vec::new(), open: Vec::new() };
        (0..window.start).for_each(|row| wanted.add_stored(outline, row));
        let mut unclaimed = window.clone();
        for row in list_in(edit, "rows")? {
            let was = number(&row["was"]).and_then(|offset| outline.row_at(offset)).map(|(row, _)| row);
            let was = was.filter(|row| unclaimed.contains(row)).inspect(|row| unclaimed.start = row + 1);
            wanted.add_given(row, was, outline)?;
        }
        (window.end..count).for_each(|row| wanted.add_stored(outline, row));
        Ok(wanted)
    }

    fn add_stored(&mut self, outline: &Outline, row: usize) {
        let (tree, leaf) = (outline.tree(), outline.rows()[row]);
        let opened: Vec<usize> = tree.opened_by(leaf).collect();
        self.open.truncate(tree.ancestors(leaf).count() - opened.len());
        for container in opened.into_iter().rev() {
            let added = self
                .add(Arc::clone(&tree[container].node), Plan { origin: Some(container), ..Plan::default() });
            self.open.push(added);
        }
        let plan = Plan { origin: Some(leaf), row: Some(row), is_certain: true, ..Plan::default() };
        self.add(Arc::clone(&tree[leaf].node), plan);
    }

    fn add_given(&mut self, json: &Json, was: Option<usize>, outline: &Outline) -> Result<(), BlocksError> {
        let node = |json: &Json| {
            Node::from_json(json.clone()).map(Arc::new).ok_or_else(|| invalid("a node has no `type`"))
        };
        self.open.truncate(number(&json["continues"]).unwrap_or(0));
        for container in list_in(json, "opens")? {
            let added = self.add(node(container)?, Plan { is_given: true, ..Plan::default() });
            self.open.push(added);
        }
        if self.open.len() > MAX_PARENTS {
            return Err(BlocksError::TooDeep);
        }
        let content = match (json.get("content"), was) {
            (None, Some(_)) => None,
            (None, None) => return Err(BlocksError::Stale),
            _ => Some(Content::parse(list_in(json, "content")?, outline.schema())?),
        };
        let hint = |hint: &Json| Some([number(&hint[0])?, number(&hint[1])?, number(&hint[2])?]);
        let hints = list_in(json, "kept")?.iter().filter_map(hint).collect();
        let plan =
            Plan { is_given: true, row: was, content, hints, is_certain: was.is_some(), ..Plan::default() };
        let leaf = self.add(node(&json["node"])?, plan);
        self.given.push(leaf);
        Ok(())
    }

    fn add(&mut self, node: Arc<Node>, plan: Plan) -> usize {
        self.tree.add(self.open.last().copied().unwrap_or(ROOT), node, plan)
    }
}

fn number(json: &Json) -> Option<usize> {
    json.as_u64().and_then(|number| u32::try_from(number).ok()).map(|number| number as usize)
}
