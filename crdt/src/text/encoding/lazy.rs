//! [`LazyText`]: a text loaded from a file. It can be read at once, and decodes its history when first needed.

use std::sync::{Arc, OnceLock};

use crate::clock::id::Span;
use crate::codec::DecodeError;
use crate::codec::compress::Compressed;
use crate::graph::StoredGraph;

use super::columns;
use crate::text::core::Core;
use crate::text::gc::history;
use crate::text::rope::btree::BTree;
use crate::text::rope::flat::FlatIndex;
use crate::text::rope::view::Pieces;

/// A text whose history is not decoded yet.
#[derive(Clone, Debug)]
pub(in crate::text) struct LazyText {
    pub(in crate::text) visible: String,
    /// The operations and what they deleted; if the document has forgotten events, the places of all characters and
    /// the operations.
    history: [Compressed; 2],
    /// Whether the operations name characters in the brief form, and places are given by runs.
    short: bool,
    order: Arc<StoredGraph>,
    core: OnceLock<Box<Core>>,
    /// Finds places in the text; built when first needed.
    blocks: OnceLock<Box<FlatIndex>>,
}

impl Pieces for LazyText {
    fn tree(&self) -> &BTree {
        self.blocks().tree()
    }

    fn piece(&self, number: usize) -> (&str, usize) {
        self.blocks().block(&self.visible, number)
    }
}

impl LazyText {
    pub(in crate::text) fn new(
        visible: String,
        history: [Compressed; 2],
        short: bool,
        order: Arc<StoredGraph>,
    ) -> LazyText {
        LazyText { visible, history, short, order, core: OnceLock::new(), blocks: OnceLock::new() }
    }

    /// Whether some of these events are in the file.
    pub(in crate::text) fn has_some_of(&self, span: &Span) -> bool {
        let events = self.order.events();
        let of = events.binary_search_by_key(&span.replica, |known| known.replica);
        of.is_ok_and(|at| events[at].after.max(span.after) < events[at].to.min(span.to))
    }

    fn blocks(&self) -> &FlatIndex {
        self.blocks.get_or_init(|| Box::new(FlatIndex::of(&self.visible)))
    }

    /// The text with its history, decoded on the first call. If the history is malformed despite the file's
    /// checksum, the result is empty.
    pub(in crate::text) fn core(&self) -> &Core {
        self.core.get_or_init(|| Box::new(self.decode().unwrap_or_default()))
    }

    /// Decodes the history now; returns whether that succeeded, and will succeed again after more edits and a save.
    pub(in crate::text) fn is_readable(&self) -> bool {
        self.decode().is_ok_and(|core| !self.core.get_or_init(|| Box::new(core)).has_forged_neighbours())
    }

    pub(in crate::text) fn into_core(mut self) -> Core {
        self.core();
        self.core.take().map_or_else(Core::default, |core| *core)
    }

    fn decode(&self) -> Result<Core, DecodeError> {
        if self.order.is_cut() {
            let [places, ops] = [self.history[0].unpack()?, self.history[1].unpack()?];
            let replicas = self.order.replicas();
            return history::decode(&places, self.short, &ops, &self.visible, self.order.events(), &replicas);
        }
        let (ops, deleted) = (self.history[0].unpack()?, self.history[1].unpack_text()?);
        let (linear_order, replicas) = (self.order.linear_order(), self.order.replicas());
        columns::decode(&ops, self.short, &self.visible, &deleted, linear_order, &replicas)
    }
}
