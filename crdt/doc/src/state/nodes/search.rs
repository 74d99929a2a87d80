//! Finds the nodes that hold what some events wrote.
//!
//! An index leads from an event to a node. The first value of a list element is indexed under its list, and is then
//! found by the id of the element, which is a few events later.

use crdt_core::context::DotRanges;
use crdt_core::dots::DotStore;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, Span};
use smallvec::SmallVec;

use super::Nodes;
use super::events::{EventIndex, IndexBuilder, LoadedNodes};
use super::node::{Content, Node, NodeIdx};
use super::table::Table;
use crate::state::path::{ContainerType, Name};
use crate::text::small;

/// This many loaded nodes are searched without an index, if at most one of them is a block.
const MAX_UNINDEXED: usize = small(32, 4);

/// Nodes that may hold what is searched for. They may also be vacant or free.
pub(crate) type Candidates = SmallVec<NodeIdx, 8>;

/// The nodes that may hold the values of some events, and those that may hold their operations on texts.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) values: Candidates,
    pub(crate) texts: Candidates,
}

impl Nodes {
    /// The nodes that may hold a value that these events wrote, each once. A closed block is not looked into.
    #[inline]
    pub(super) fn candidates(&self, events: &DotRanges) -> Candidates {
        let mut found = Candidates::new();
        for span in events.iter_ranges() {
            let mut search = Search::new(&self.table, &mut found);
            self.recent.for_each_place(span, |node| search.visit(node));
            if span.after < self.loaded_version.get(span.replica) {
                self.table.for_each_loaded(&self.loaded, span, &mut |node| search.visit(node));
            }
            search.finish(span);
        }
        sort_out(&mut found);
        found
    }

    /// The nodes that may hold a text with operations among these events, each once.
    pub(super) fn text_candidates(&self, events: &[Span]) -> Candidates {
        self.find(events, false).texts
    }

    /// The nodes that these events may have written values or text to.
    #[inline]
    pub(crate) fn written_by(&self, events: &[Span]) -> Found {
        self.find(events, self.table.has_dots())
    }

    #[inline(always)]
    fn find(&self, events: &[Span], wants_values: bool) -> Found {
        let mut found = Found::default();
        for span in events {
            let mut search = Search::new(&self.table, &mut found.values);
            let mut add = |node, wants_texts: bool| {
                if wants_values {
                    search.visit(node);
                }
                if wants_texts && self.table.node_if_any(node).is_some_and(|node| node.text().is_some()) {
                    found.texts.push(node);
                }
            };
            self.recent.for_each_place(*span, |node| add(node, true));
            // The texts of an indexed file have an index of their own, also after they have moved to their nodes.
            let wants_texts = self.stored_texts.is_none();
            if (wants_values || wants_texts) && span.after < self.loaded_version.get(span.replica) {
                self.table.for_each_loaded(&self.loaded, *span, &mut |node| add(node, wants_texts));
            }
            search.finish(*span);
        }
        sort_out(&mut found.values);
        sort_out(&mut found.texts);
        found
    }
}

#[inline]
fn sort_out(found: &mut Candidates) {
    if found.len() > 1 {
        found.lean_sort_unstable();
        found.dedup();
    }
}

/// Collects the nodes that hold the values of one run of events, from the places that the indexes report.
///
/// An index reports a place each time that the author has returned to it. Lists and adopted blocks need a search of
/// their own, so they are only noted at first, and then searched once each.
struct Search<'a> {
    table: &'a Table,
    found: &'a mut Candidates,
    lists: Candidates,
    adopted: Vec<NodeIdx>,
}

impl<'a> Search<'a> {
    #[inline]
    fn new(table: &'a Table, found: &'a mut Candidates) -> Self {
        Search { table, found, lists: Candidates::new(), adopted: Vec::new() }
    }

    #[inline]
    fn visit(&mut self, place: NodeIdx) {
        let Some(Node { key, content, .. }) = self.table.node_if_any(place) else { return };
        match content {
            Content::Leaf(_) => self.found.push(place),
            Content::Branch(branch) => {
                if branch.own.as_ref().is_some_and(|own| !own.container.is_bottom()) {
                    self.found.push(place);
                }
                if key.ty == ContainerType::List {
                    self.lists.push(place);
                }
            }
            Content::Closed(closed) if closed.adopted().is_some() => self.adopted.push(place),
            Content::Closed(_) => self.found.push(place),
            Content::Text(_) | Content::Elements(_) | Content::Free => {}
        }
    }

    #[inline]
    fn finish(&mut self, events: Span) {
        // An adopted block may have others inside.
        while !self.adopted.is_empty() {
            self.search_adopted(events);
        }
        sort_out(&mut self.lists);
        for list in &self.lists {
            self.table.for_each_element_near(*list, events, &mut |element| self.found.push(element));
        }
    }

    /// Searches the nodes that the noted blocks have become.
    fn search_adopted(&mut self, events: Span) {
        let table = self.table;
        let mut blocks = std::mem::take(&mut self.adopted);
        blocks.lean_sort_unstable();
        blocks.dedup();
        for block in blocks {
            let Node { parent, content: Content::Closed(closed), .. } = table.node(block) else { continue };
            let Some(nodes) = closed.adopted() else { continue };
            table.for_each_loaded(nodes, events, &mut |node| self.visit(node));
            // The runs of the block are indexed under their list, which is not one of those nodes.
            if table.node_if_any(*parent).is_some_and(|parent| parent.key.ty == ContainerType::List) {
                self.lists.push(*parent);
            }
        }
    }
}

impl Table {
    /// Like [`Nodes::candidates`], for the table of a closed block.
    pub(super) fn candidates(&self, loaded: &LoadedNodes, events: &DotRanges) -> Candidates {
        let mut found = Candidates::new();
        for span in events.iter_ranges() {
            let mut search = Search::new(self, &mut found);
            self.for_each_loaded(loaded, span, &mut |node| search.visit(node));
            search.finish(span);
        }
        sort_out(&mut found);
        found
    }

    /// Calls `f` with the runs and registers of a list whose first value may be one of these events.
    #[inline]
    fn for_each_element_near(&self, list: NodeIdx, events: Span, f: &mut dyn FnMut(NodeIdx)) {
        if self.reach() == 0 {
            return;
        }
        let first = Name::Item(Dot { replica: events.replica, seq: events.after.saturating_add(2) });
        let end = Dot { replica: events.replica, seq: events.to.saturating_add(u64::from(self.reach()) + 1) };
        let children = &self.branch(list).children;
        let mut start = self.gap_before_name(children, &first);
        if let Some((position, previous)) = children.before(start)
            && self.node(previous).reaches(&first)
        {
            start = position;
        }
        for child in children.iter_from(start) {
            let node = self.node(child);
            if !node.key.name.is_before_item(end) {
                break;
            }
            if node.key.ty == ContainerType::Register && !matches!(node.content, Content::Closed(_)) {
                f(child);
            }
        }
    }

    /// Calls `f` with the loaded nodes under which these events may be indexed.
    fn for_each_loaded(&self, loaded: &LoadedNodes, events: Span, f: &mut dyn FnMut(NodeIdx)) {
        let is_block = |node: &NodeIdx| {
            self.node_if_any(*node).is_some_and(|node| matches!(node.content, Content::Closed(_)))
        };
        if loaded.numbers().len() <= MAX_UNINDEXED && loaded.numbers().filter(is_block).count() <= 1 {
            loaded.numbers().for_each(f);
        } else {
            loaded.index(|| self.index_of(loaded)).for_each_place(events, f);
        }
    }

    fn index_of(&self, loaded: &LoadedNodes) -> EventIndex<NodeIdx> {
        let mut index = IndexBuilder::new();
        for number in loaded.numbers() {
            let Some(node) = self.node_if_any(number) else { break };
            if let Content::Closed(closed) = &node.content {
                closed.for_each_span(&mut |events| index.add(events, number));
            }
            if let Some(container) = node.own_container() {
                container.for_each_dot(&mut |dot| index.add(dot.into(), number));
            }
            // The texts of a compact file have an index of their own.
            if let Some(own) = node.text().filter(|own| !own.text.has_past_apart()) {
                own.text.for_each_event_run(&mut |events| index.add(events, number));
            }
            if node.key.ty == ContainerType::List {
                self.for_each_first_write(number, &mut |event| index.add(event.into(), number));
            }
        }
        index.finish()
    }

    /// Calls `f` with the events of the elements of a list that are in a run, or may have been taken out of one.
    fn for_each_first_write(&self, list: NodeIdx, f: &mut dyn FnMut(Dot)) {
        for child in self.get(list).child_nodes() {
            let node = self.node(child);
            match (&node.content, node.key.item_name()) {
                (Content::Elements(run), _) => (0..run.len()).for_each(|row| f(run.write(row).event())),
                (Content::Leaf(container), Some(element)) if node.key.ty == ContainerType::Register => {
                    container.for_each_dot(&mut |event| {
                        let distance = element.seq.wrapping_sub(event.seq);
                        if event.replica == element.replica && (1..=self.reach().into()).contains(&distance) {
                            f(event);
                        }
                    });
                }
                _ => {}
            }
        }
    }

    /// Whether an entry of an index that leads from these events to a node is still needed.
    pub(super) fn may_hold(&self, node: NodeIdx, events: Span) -> bool {
        let Some(node_text) = self.node_if_any(node).map(Node::text) else { return false };
        if node_text.is_some_and(|own| own.text.touches(&[events])) {
            return true;
        }
        let mut holders = Candidates::new();
        let mut search = Search::new(self, &mut holders);
        search.visit(node);
        search.finish(events);
        let events: DotRanges = [events].into_iter().collect();
        let holds = |holder: NodeIdx| match self.node(holder).own_container() {
            Some(container) => container.written_by(&events).is_some(),
            None => true,
        };
        holders.into_iter().any(holds)
    }
}
