//! Turns a local edit into events.

use std::sync::OnceLock;

use crdt_core::dots::Cx;
use crdt_core::{Dot, Hlc};

use super::State;
use super::marks::Index;
use super::nodes::{NodeIdx, Nodes};
use crate::text::Text;

impl State {
    /// Runs an edit of the containers. The dots that it uses become events in the graph, and the dots that it removes
    /// go into the removal log. Returns whether there were any events.
    #[inline]
    pub(crate) fn write(&mut self, stamp: Hlc, edit: impl FnOnce(&mut Nodes, &mut Cx)) -> bool {
        let mut cx = Cx::new(self.author, self.version().get(self.author), stamp);
        edit(&mut self.nodes, &mut cx);
        self.add_events_of(&cx)
    }

    fn add_events_of(&mut self, cx: &Cx) -> bool {
        let Some(span) = cx.span() else { return false };
        self.graph.append(self.author, span.len());
        let (_, removed) = cx.changes().len();
        if removed > 0 {
            let last = Dot::new(self.author, span.to);
            self.removals.record(last, cx.removed(), self.graph.forgotten());
        }
        true
    }

    /// Adds the events of a text operation to the graph. Returns the first one, and the text of the node or the order
    /// of the list, in which the caller must make that operation.
    #[inline]
    pub(crate) fn write_text(&mut self, node: NodeIdx, events: u64) -> (Dot, &mut Text) {
        let first = Dot::new(self.author, self.graph.append(self.author, events));
        (first, self.nodes.edit_text(node, first))
    }

    /// Whether any text has marks.
    #[inline]
    pub(crate) fn has_any_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Whether the text at a node has marks.
    #[inline]
    pub(crate) fn has_marks_at(&self, text: NodeIdx) -> bool {
        self.has_any_marks() && self.has_marks(&self.nodes.path(text))
    }

    /// The index of the marks of the text at a node; `None` if it has no marks.
    pub(crate) fn mark_index(&self, text: NodeIdx) -> Option<&Index> {
        let path = self.nodes.path(text);
        let build = || Index::new(self.root().marks_at(&path), self.nodes.text(text));
        Some(self.marks.get(&path)?.get_or_init(build))
    }

    /// Like [`mark_index`](Self::mark_index), for a change, and with the text. The index is created if there is none.
    pub(crate) fn mark_index_mut(&mut self, node: NodeIdx) -> Option<(&mut Index, &Text)> {
        let path = self.nodes.path(node);
        let text = self.nodes.text(node);
        let index: &mut OnceLock<Index> = self.marks.entry(path.clone()).or_default();
        index.get_or_init(|| Index::new(self.nodes.root().marks_at(&path), text));
        Some((index.get_mut()?, text))
    }

    /// Drops the index of the marks of a text, and returns whether there was one.
    pub(crate) fn remove_mark_index(&mut self, text: NodeIdx) -> bool {
        self.has_any_marks() && self.marks.remove(&self.nodes.path(text)).is_some()
    }
}
