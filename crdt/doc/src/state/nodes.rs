//! [`Nodes`]: the containers of a document, each of which is a numbered node in a table.
//!
//! A node knows its parent and its key, and holds its content: the values of a register, the characters of a text, or
//! the numbers of its children. Between replicas a container is identified by its path. Within one replica it is
//! identified by its number, so a handle, the recorder and the index of events reach it without a search.
//!
//! Two kinds of node stand for several containers: a run of plain list elements, and a block of a file that has not
//! been edited. The texts of a file are stored apart from its blocks, and move into their nodes when an edit first
//! names them.
//!
//! A node exists as soon as a handle names it. If it is still vacant at the end of the transaction, it is freed.
//!
//! | file | holds |
//! |---|---|
//! | `table.rs`, `node.rs`, `children.rs` | the table, one node, and the order of its children |
//! | `elements.rs` | a run of plain list elements |
//! | `closed.rs`, `stored_texts.rs` | the parts of a file that no edit has touched |
//! | `events.rs` | the index from events to nodes |
//! | `moves.rs`, `moves/` | the moves of containers to other lists and keys, and where those are shown |
//! | `saved.rs` | the blocks that the next save can copy |
//! | `sparse.rs` | the visible children of maps whose keys are mostly deleted |
//!
//! | file | does |
//! |---|---|
//! | `node_ref.rs`, `view.rs`, `texts.rs` | read a node; read it together with the stored texts; list the texts |
//! | `names.rs` | find or create the node for a key, and free vacant nodes |
//! | `edit.rs`, `typing.rs` | change containers; change texts |
//! | `search.rs`, `part.rs` | find what some events wrote; collect that for a delta |
//! | `numbering.rs` | give out node numbers that outlast a transaction |
//! | `join.rs` | write the fragment of a delta |
//! | `encoding.rs`, `indexed.rs` | encode a table for a delta or snapshot; for a file in blocks |
//! | `text_block.rs` | encode the texts for such a file |
//! | `rows.rs` | divide a block, so that an edit decodes only a part of it |

mod children;
mod closed;
mod edit;
mod elements;
mod encoding;
mod events;
mod indexed;
mod join;
pub(crate) mod moves;
mod names;
mod node;
mod node_ref;
mod numbering;
mod part;
mod rows;
mod saved;
mod search;
mod sparse;
mod stored_texts;
mod table;
mod text_block;
mod texts;
mod typing;
mod view;

use crdt_core::VersionVector;
use crdt_core::codec::DecodeError;
use crdt_core::internal::sort::LeanSort;

use super::path::{Key, Path, Types};
use crate::compress::file_block::BlockReader;
use crate::state::nodes::moves::links::Links;
use crate::text::Text;
use events::{EventIndex, LoadedNodes};
use numbering::Epoch;
use stored_texts::StoredTexts;
use typing::OpenTexts;

#[cfg(feature = "serde")]
pub(crate) use crate::state::nodes::moves::links::trashed_ids::{add_ids, hash_of_id};
pub(crate) use crate::state::nodes::moves::links::{Dormant, Location, Slot};
pub(crate) use closed::Origin;
pub(crate) use elements::Elements;
pub(crate) use encoding::Fragment;
pub(crate) use join::{Join, WrittenNodes};
pub(crate) use node::NodeIdx;
pub(crate) use node_ref::{Bounds, NodeRef};
pub use numbering::{NodeNumber, ShownNode};
pub(crate) use part::Part;
pub(crate) use table::Table;
pub(crate) use text_block::without_deleted_text;
pub(crate) use texts::Texts;
pub(crate) use view::View;

/// The containers of a document, and the indexes that edits and merges keep up to date.
#[derive(Clone, Debug)]
pub(crate) struct Nodes {
    table: Table,
    /// Finds the nodes that the events after `loaded_version` wrote.
    recent: EventIndex<NodeIdx>,
    /// The size of `recent` at which a garbage collection drops its needless entries.
    recent_limit: usize,
    /// Finds the nodes that came from a file or snapshot.
    loaded: LoadedNodes,
    loaded_version: VersionVector,
    stored_texts: Option<Box<StoredTexts>>,
    open_texts: OpenTexts,
    links: Option<Box<Links>>,
    /// The nodes that were created or emptied since the last [sweep](Self::sweep).
    maybe_vacant: Vec<NodeIdx>,
    epoch: Epoch,
}

impl Default for Nodes {
    fn default() -> Self {
        Nodes::of(Table::with_root(None))
    }
}

impl Nodes {
    fn of(table: Table) -> Nodes {
        Nodes {
            table,
            recent: EventIndex::default(),
            recent_limit: 0,
            loaded: LoadedNodes::default(),
            loaded_version: VersionVector::new(),
            stored_texts: None,
            open_texts: OpenTexts::default(),
            links: None,
            maybe_vacant: Vec::new(),
            epoch: Epoch::default(),
        }
    }

    /// The content of a file or snapshot at `version` that has no blocks.
    pub(crate) fn from_snapshot(table: Table, texts: Vec<(Path, Text)>, version: &VersionVector) -> Nodes {
        let mut nodes = if table.is_empty() { Nodes::default() } else { Nodes::of(table) };
        for (path, text) in texts {
            let node = nodes.node_at(&path);
            nodes.table.mark_texts(node);
            nodes.table.text_mut(node).replace(text);
        }
        nodes.maybe_vacant = Vec::new();
        nodes.table.shrink_to_fit();
        nodes.loaded = LoadedNodes::new(nodes.table.numbers());
        nodes.loaded_version = version.clone();
        nodes
    }

    /// Reads what [`save`](Self::save) wrote, without opening any block.
    pub(crate) fn load(r: &mut BlockReader<'_>, origin: &Origin) -> Result<Nodes, DecodeError> {
        let table = Table::load(r, origin)?;
        let stored_texts = StoredTexts::load(r, origin)?;
        let mut nodes = Nodes::from_snapshot(table, Vec::new(), origin.file().version());
        if !stored_texts.is_empty() {
            nodes.open_texts = OpenTexts::saved_as(stored_texts.directory());
            nodes.stored_texts = Some(Box::new(stored_texts));
            nodes.table.mark_texts(NodeIdx::ROOT);
            nodes.table.branch_mut(NodeIdx::ROOT).has_stored_texts = true;
        }
        Ok(nodes)
    }

    /// The root map.
    #[inline]
    pub(crate) fn root(&self) -> NodeRef<'_> {
        self.get(NodeIdx::ROOT)
    }

    #[inline]
    pub(crate) fn get(&self, node: NodeIdx) -> NodeRef<'_> {
        self.table.get(node)
    }

    /// The key of a node in its parent. That of the root has no meaning.
    #[inline]
    pub(crate) fn key(&self, node: NodeIdx) -> &Key {
        &self.table.node(node).key
    }

    #[inline]
    pub(crate) fn parent(&self, node: NodeIdx) -> Option<NodeIdx> {
        self.table.parent(node)
    }

    /// A node and those above it, without the root, each with its parent.
    #[inline]
    pub(crate) fn upwards(&self, node: NodeIdx) -> impl Iterator<Item = (NodeIdx, NodeIdx)> {
        self.table.upwards(node)
    }

    pub(crate) fn path(&self, node: NodeIdx) -> Path {
        self.table.path(node)
    }

    /// Sorts nodes by their paths.
    #[inline]
    pub(crate) fn sort_by_path(&self, nodes: &mut [NodeIdx]) {
        if nodes.len() > 1 {
            nodes.lean_sort_by(|a, b| self.table.compare(*a, *b));
        }
    }

    /// The types of the nodes that have the name of this one, including its own. Some of them may be vacant.
    #[inline]
    pub(crate) fn namesakes(&self, node: NodeIdx) -> Types {
        self.table.node(node).namesakes
    }

    /// The number of a node that was found by reading, unless it is part of a run or of a closed block.
    pub(crate) fn number_of(&self, node: NodeRef<'_>) -> Option<NodeIdx> {
        node.number_in(&self.table)
    }
}

#[cfg(test)]
mod tests;
