//! [`Join`]: writes the fragment of a delta to the nodes of a document.
//!
//! It first finds all nodes that will change, so that a recorder can look at them beforehand. A value that is new and
//! replaces all others in its container is then written directly, as a local edit would write it. Only a container in
//! which concurrent values meet needs the causal join.

use std::cell::OnceCell;

use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, DotStore};
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, Span, VersionVector};
use smallvec::SmallVec;

use super::Nodes;
use super::elements::FirstWrite;
use super::node::{Content, NodeIdx};
use super::node_ref::NodeRef;
use super::table::Table;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key};
use crate::value::Scalar;

/// The nodes that the events of a delta wrote to, for the index of events, which needs them in order.
#[derive(Debug, Default)]
pub(crate) struct WrittenNodes(SmallVec<(Dot, NodeIdx), 8>);

impl WrittenNodes {
    #[inline]
    pub(crate) fn push(&mut self, event: Dot, node: NodeIdx) {
        self.0.push((event, node));
    }
}

/// A node that a join will change, or that is above one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target {
    pub(crate) node: NodeIdx,
    /// The container at the same path of the fragment, if there is one: its node, and its row in a run.
    incoming: Option<(NodeIdx, u8)>,
    /// Whether it is a list that gets elements which have no node of their own.
    pub(crate) gets_elements: bool,
}

/// A join that is under way.
#[derive(Debug)]
pub(crate) struct Join<'f> {
    /// The events of the delta.
    spans: &'f [Span],
    /// The dots that the delta's events have removed.
    removed: &'f DotRanges,
    fragment: &'f Table,
    targets: SmallVec<Target, 8>,
    /// What the document and the delta have seen, once a causal join has needed that.
    contexts: OnceCell<Box<(CausalContext, CausalContext)>>,
    /// Whether values are written directly where that is possible. Tests compare this with the causal join.
    is_direct: bool,
    /// Whether the document has some events of the delta already.
    repeats_events: bool,
}

impl<'f> Join<'f> {
    /// The join of a delta with these events, removed dots and values.
    #[inline]
    pub(crate) fn new(spans: &'f [Span], removed: &'f DotRanges, fragment: &'f Table) -> Self {
        Join {
            spans,
            removed,
            fragment,
            targets: SmallVec::new(),
            contexts: OnceCell::new(),
            is_direct: is_direct(),
            repeats_events: true,
        }
    }

    /// Finds the nodes that will change in a document at `version`. This changes no content.
    #[inline]
    pub(crate) fn find_targets(&mut self, nodes: &mut Nodes, version: &VersionVector) {
        self.repeats_events = self.spans.iter().any(|span| span.after < version.get(span.replica));
        self.add_children(nodes, version, NodeIdx::ROOT, self.fragment.root());
        if self.repeats_events {
            self.add_holders(nodes, &self.ended());
        } else if !self.removed.is_empty() && !self.is_overwrite(nodes) {
            self.add_holders(nodes, self.removed);
        }
    }

    /// Whether all that the delta removes is the value of the last container that it writes to.
    #[inline]
    fn is_overwrite(&self, nodes: &Nodes) -> bool {
        let old_value = |target: &Target| nodes.table.node(target.node).own_container()?.only_event();
        self.removed
            .only_dot()
            .is_some_and(|removed| self.targets.last().and_then(old_value) == Some(removed))
    }

    pub(crate) fn targets(&self) -> &[Target] {
        &self.targets
    }

    /// The container of the fragment at the path of a target, without its children.
    #[inline]
    pub(crate) fn incoming(&self, target: &Target) -> Option<&'f Container> {
        let (node, row) = target.incoming?;
        let node = self.fragment.node(node);
        match &node.content {
            Content::Elements(run) => Some(run.cached_register(row.into())),
            _ => node.own_container(),
        }
    }

    /// The dots that the delta has seen. Those that it does not show have ended.
    pub(crate) fn ended(&self) -> DotRanges {
        let mut ended = self.removed.clone();
        for span in self.spans {
            ended.insert_span(*span);
        }
        ended
    }

    fn contexts(&self, version: &VersionVector) -> &(CausalContext, CausalContext) {
        self.contexts.get_or_init(|| {
            let theirs = self.spans.iter().copied().chain(self.removed.iter_ranges()).collect();
            Box::new((CausalContext::from(version.clone()), theirs))
        })
    }

    /// Adds the targets below a node, and returns whether it gets elements without a node.
    fn add_children(
        &mut self,
        nodes: &mut Nodes,
        version: &VersionVector,
        parent: NodeIdx,
        incoming: NodeRef<'f>,
    ) -> bool {
        let mut gets_elements = false;
        for child in incoming.child_nodes() {
            let child = self.fragment.get(child);
            if let Some(run) = child.run() {
                for row in 0..run.len() {
                    if self.is_new(version, run.write(row).event()) {
                        gets_elements = true;
                        continue;
                    }
                    let node = nodes.child(parent, run.key(row));
                    self.targets.push(Target {
                        node,
                        incoming: Some((child.number, row as u8)),
                        gets_elements: false,
                    });
                }
                continue;
            }
            if self.new_element(version, child).is_some() {
                gets_elements = true;
                continue;
            }
            let node = nodes.child(parent, child.node.key.clone());
            let position = self.targets.len();
            self.targets.push(Target { node, incoming: Some((child.number, 0)), gets_elements: false });
            if child.ty().nests() {
                self.targets[position].gets_elements = self.add_children(nodes, version, node, child);
            }
        }
        gets_elements
    }

    /// Whether the event of an incoming value is new. If it is the first value of an element, that element is new too.
    #[inline]
    fn is_new(&self, version: &VersionVector, event: Dot) -> bool {
        self.is_direct && (!self.repeats_events || !version.contains(event))
    }

    /// The write and the value of a leaf of the fragment, if it is a new list element.
    #[inline]
    fn new_element(&self, version: &VersionVector, leaf: NodeRef<'f>) -> Option<(FirstWrite, &'f Scalar)> {
        let Content::Leaf(container) = &leaf.node.content else { return None };
        FirstWrite::of(&leaf.node.key, container).filter(|(write, _)| self.is_new(version, write.event()))
    }

    /// Adds the nodes that hold one of these dots, and the nodes above them.
    fn add_holders(&mut self, nodes: &mut Nodes, ended: &DotRanges) {
        let holders = nodes.open_holders(ended);
        // Usually that is a container to which the delta also writes.
        if let [holder] = holders[..]
            && self.targets.iter().any(|target| target.node == holder)
        {
            return;
        }
        for holder in holders {
            nodes.resolve_way_to(holder);
            for (node, _) in nodes.upwards(holder) {
                self.targets.push(Target { node, incoming: None, gets_elements: false });
            }
        }
        // The sort is stable, so a target of the fragment stays.
        self.targets.lean_sort_by_key(|target| target.node);
        self.targets.dedup_by_key(|target| target.node);
    }

    /// Makes the changes in the document at `version`.
    #[inline]
    pub(crate) fn apply(&self, nodes: &mut Nodes, version: &VersionVector, written: &mut WrittenNodes) {
        for target in &self.targets {
            let incoming = self.incoming(target);
            let has_own =
                || nodes.table.node(target.node).own_container().is_some_and(|own| !own.is_bottom());
            if incoming.is_some() || has_own() {
                self.write(nodes, version, target.node, incoming.unwrap_or(&Container::Empty), written);
            }
            if let Some((list, _)) = target.incoming.filter(|_| target.gets_elements) {
                self.add_elements(nodes, version, (target.node, list), written);
            }
        }
    }

    /// Adds the new elements of a list of the fragment to a list of the document.
    #[inline]
    fn add_elements(
        &self,
        nodes: &mut Nodes,
        version: &VersionVector,
        (list, incoming): (NodeIdx, NodeIdx),
        written: &mut WrittenNodes,
    ) {
        let mut add = |write: FirstWrite, value: Scalar| {
            let node = nodes.insert_element(list, write, value);
            written.push(write.event(), node);
        };
        for child in self.fragment.get(incoming).child_nodes() {
            let child = self.fragment.get(child);
            if let Some(run) = child.run() {
                for row in (0..run.len()).filter(|row| self.is_new(version, run.write(*row).event())) {
                    add(run.write(row), run.value(row));
                }
            } else if let Some((write, value)) = self.new_element(version, child) {
                add(write, value.clone());
            }
        }
    }

    #[inline(never)]
    fn write(
        &self,
        nodes: &mut Nodes,
        version: &VersionVector,
        node: NodeIdx,
        incoming: &Container,
        written: &mut WrittenNodes,
    ) {
        if let Some(event) = self.replacing_event(nodes, version, node, incoming) {
            nodes.change(node, |container| *container = incoming.clone());
            written.push(event, node);
            return;
        }
        if nodes.key(node).ty == ContainerType::Moves {
            nodes.note_joined_entries(incoming.moves(), &self.ended());
        }
        let (ours, theirs) = self.contexts(version);
        let mut changes = Changes::default();
        let mut join = |nodes: &mut Nodes| {
            nodes.change(node, |container| container.join(ours, incoming, theirs, &mut changes));
        };
        if nodes.is_list(node) {
            let elements = moved_by_join(nodes.get(node), incoming, &self.ended());
            nodes.change_slots(node, &elements, join);
        } else {
            join(nodes);
        }
        let (added, _) = changes.since((0, 0));
        for event in added {
            written.push(*event, node);
        }
    }

    /// The event of an incoming register, if that has one value, which is new and replaces all values of a node.
    #[inline]
    fn replacing_event(
        &self,
        nodes: &Nodes,
        version: &VersionVector,
        node: NodeIdx,
        incoming: &Container,
    ) -> Option<Dot> {
        let event = incoming.only_event().filter(|event| self.is_new(version, *event))?;
        let Content::Leaf(here) = &nodes.table.node(node).content else { return None };
        let is_replaced = here.is_bottom() || here.only_event().is_some_and(|old| self.removed.contains(old));
        is_replaced.then_some(event)
    }
}

/// The elements of a list whose slots may change in a join.
fn moved_by_join(list: NodeRef<'_>, incoming: &Container, ended: &DotRanges) -> Vec<Dot> {
    let mut elements: Vec<Dot> = incoming.list().into_iter().flat_map(|moves| moves.moved()).collect();
    if let Some(moves) = list.moves() {
        elements.extend(moves.moved_by(ended));
    }
    elements
}

impl Nodes {
    /// The nodes that hold a value which these events wrote. This takes them out of their runs and closed blocks.
    fn open_holders(&mut self, events: &DotRanges) -> SmallVec<NodeIdx, 2> {
        let mut candidates = self.candidates(events);
        // A block may have other blocks inside.
        while self.adopt_among(&candidates) {
            candidates = self.candidates(events);
        }
        let mut holders = SmallVec::new();
        let mut in_runs = Vec::new();
        for number in candidates {
            let node = self.table.node(number);
            if let Content::Elements(run) = &node.content {
                let held = (0..run.len()).filter(|row| events.contains(run.write(*row).event()));
                in_runs.extend(held.map(|row| (node.parent, run.id(row))));
            } else if node.own_container().is_some_and(|container| container.written_by(events).is_some()) {
                holders.push(number);
            }
        }
        for (list, element) in in_runs {
            self.resolve_way_to(list);
            holders.push(self.child(list, Key::item(element, ContainerType::Register)));
        }
        holders
    }

    /// Adopts the closed blocks among some nodes, and returns whether there were any.
    pub(super) fn adopt_among(&mut self, nodes: &[NodeIdx]) -> bool {
        let mut any = false;
        for node in nodes {
            if matches!(self.table.node(*node).content, Content::Closed(_)) {
                self.table.adopt(*node);
                any = true;
            }
        }
        any
    }

    /// Adds what a merge has written to the index of events.
    #[inline]
    pub(crate) fn note_written(&mut self, WrittenNodes(written): &mut WrittenNodes) {
        // The order among different replicas does not matter, and comparing them is slow.
        match written.as_mut_slice() {
            [] | [_] => {}
            [a, b] if a.0.seq > b.0.seq => std::mem::swap(a, b),
            all => all.lean_sort_unstable_by_key(|(event, _)| event.seq),
        }
        for (event, node) in &*written {
            self.recent.note(*event, *node);
        }
    }
}

#[cfg(not(test))]
#[inline]
fn is_direct() -> bool {
    true
}

#[cfg(test)]
fn is_direct() -> bool {
    !ALWAYS_JOIN.get()
}

#[cfg(test)]
thread_local! {
    /// Makes this thread use the causal join for every container.
    pub(super) static ALWAYS_JOIN: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}
