//! [`Part`]: the values that some events wrote, which a delta carries.
//!
//! A part only refers to the nodes of its document, so sending a value does not copy it first.

use std::borrow::Cow;

use crdt_core::codec::{Encode, Writer};
use crdt_core::context::DotRanges;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, Span};
use smallvec::SmallVec;

use super::Nodes;
use super::elements::Elements;
use super::encoding::{Fragment, encode_entry};
use super::node::{Content, NodeIdx};
use super::node_ref::NodeRef;
use super::search::Candidates;
use super::table::Table;
use crate::state::container::Container;

/// The values that some events wrote and that still exist, and the containers above them.
#[derive(Debug, Default)]
pub(crate) struct Part<'a> {
    /// Sorted by parent, and then by key.
    entries: SmallVec<Entry<'a>, 8>,
    /// The wanted values of those containers that also have others.
    excerpts: Vec<Container>,
    /// The first id that no table has been given.
    unused_id: Id,
}

/// Identifies a node among those of the document and of its closed blocks. The root has 0.
type Id = u32;

#[derive(Clone, Copy, Debug)]
struct Entry<'a> {
    node: NodeRef<'a>,
    id: Id,
    parent: Id,
    wanted: Wanted,
}

/// How much of a container is wanted, apart from its children.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Wanted {
    All,
    /// The position of the excerpt.
    Excerpt(u32),
    Nothing,
}

/// The table of the document or of one closed block, and the ids of its nodes.
#[derive(Clone, Copy)]
struct Source<'a> {
    table: &'a Table,
    /// The root of a block stands for the parent of that block.
    root: Id,
    /// What the number of any other node is raised by.
    offset: Id,
}

impl Source<'_> {
    #[inline]
    fn id(self, node: NodeIdx) -> Id {
        if node == NodeIdx::ROOT { self.root } else { self.offset + node.0 }
    }
}

impl Nodes {
    /// The values that these events wrote and that still exist. Costs what it returns.
    pub(crate) fn part(&self, events: &DotRanges) -> Part<'_> {
        if self.table.has_dots() {
            self.part_among(&self.candidates(events), events)
        } else {
            Part::default()
        }
    }

    /// Like [`part`](Self::part), once the nodes that may hold those values have been found.
    #[inline]
    pub(crate) fn part_among(&self, candidates: &Candidates, events: &DotRanges) -> Part<'_> {
        let mut part = Part::default();
        if !candidates.is_empty() {
            part.unused_id = self.table.len() as Id;
            part.add_all(Source { table: &self.table, root: 0, offset: 0 }, candidates, events);
            part.sort();
        }
        part
    }

    /// A copy of the [part](Self::part) that these events wrote, which can be read like a document.
    pub(crate) fn fragment(&self, events: &DotRanges) -> Table {
        let mut table = Table::with_root(None);
        self.part(events).copy_children(0, &mut table, NodeIdx::ROOT);
        table
    }
}

/// Collects the entries.
impl<'a> Part<'a> {
    fn add_all(&mut self, source: Source<'a>, candidates: &Candidates, events: &DotRanges) {
        // Containers that are written together are usually siblings, and need the way to their parent only once.
        let mut reached = NodeIdx::ROOT;
        for &number in candidates {
            let node = source.table.get(number);
            let mut add = |part: &mut Self, node: NodeRef<'a>, wanted: Wanted| {
                if std::mem::replace(&mut reached, node.node.parent) != node.node.parent {
                    part.add_way_to(source, node.node.parent);
                }
                part.push(source, node, wanted);
            };
            match &node.node.content {
                Content::Elements(run) => {
                    for_each_row(run, source.table.reach(), events, |row| {
                        add(self, node.at_row(row), Wanted::All)
                    });
                }
                Content::Closed(_) => self.add_block(source, node, events),
                _ => {
                    let own = node.node.own_container();
                    if let Some(wanted) = own.and_then(|own| self.wanted_of(own, events)) {
                        add(self, node, wanted);
                    }
                }
            }
        }
    }

    fn add_block(&mut self, outer: Source<'a>, node: NodeRef<'a>, events: &DotRanges) {
        let Content::Closed(closed) = &node.node.content else { return };
        let block = closed.decoded();
        let source = Source { table: &block.table, root: outer.id(node.node.parent), offset: self.unused_id };
        self.unused_id += block.table.len() as Id;
        let before = self.entries.len();
        self.add_all(source, &block.table.candidates(&block.nodes, events), events);
        if self.entries.len() > before {
            self.add_way_to(outer, node.node.parent);
        }
    }

    fn wanted_of(&mut self, container: &Container, events: &DotRanges) -> Option<Wanted> {
        match container.written_by(events)? {
            Cow::Borrowed(_) => Some(Wanted::All),
            Cow::Owned(excerpt) => {
                self.excerpts.push(excerpt);
                Some(Wanted::Excerpt(self.excerpts.len() as u32 - 1))
            }
        }
    }

    /// Adds a map, list or tree and those above it, from the top down.
    fn add_way_to(&mut self, source: Source<'a>, number: NodeIdx) {
        if let Some(parent) = source.table.parent(number) {
            self.add_way_to(source, parent);
            self.push(source, source.table.get(number), Wanted::Nothing);
        }
    }

    #[inline]
    fn push(&mut self, source: Source<'a>, node: NodeRef<'a>, wanted: Wanted) {
        self.entries.push(Entry {
            node,
            id: source.id(node.number),
            parent: source.id(node.node.parent),
            wanted,
        });
    }

    fn sort(&mut self) {
        // One edit gives one entry for each level, and those are usually in order.
        if self.entries.is_sorted_by(|a, b| a.parent < b.parent) {
            return;
        }
        self.entries.lean_sort_by(|a, b| {
            let by_key = || a.node.cmp_keys(b.node);
            a.parent.cmp(&b.parent).then_with(by_key).then_with(|| a.wanted.cmp(&b.wanted))
        });
        // A map, list or tree may have been added for several of its descendants, and for its own values.
        self.entries
            .dedup_by(|later, kept| later.parent == kept.parent && later.node.cmp_keys(kept.node).is_eq());
    }
}

/// Calls `f` with the rows whose values these events wrote. A value is at most `reach` events before its element.
#[inline]
fn for_each_row(run: &Elements, reach: u16, events: &DotRanges, mut f: impl FnMut(usize)) {
    let reach = u64::from(reach);
    let Dot { replica, seq: first } = run.id(0);
    let possible = Span { replica, after: first.saturating_sub(reach + 1), to: run.last_id().seq };
    let mut row = 0;
    for span in events.parts(possible) {
        row = row.max(run.rows_before(Dot::new(replica, span.after + 2)));
        while row < run.len() && run.id(row).seq <= span.to.saturating_add(reach) {
            if events.contains(run.write(row).event()) {
                f(row);
            }
            row += 1;
        }
    }
}

/// Reads the entries.
impl<'a> Part<'a> {
    #[inline]
    fn children(&self, parent: Id) -> &[Entry<'a>] {
        let later = &self.entries[self.entries.partition_point(|entry| entry.parent < parent)..];
        &later[..later.iter().take_while(|entry| entry.parent == parent).count()]
    }

    fn encode_children(&self, parent: Id, w: &mut Writer) {
        let children = self.children(parent);
        w.u64(children.len() as u64);
        for entry in children {
            let own = |w: &mut Writer| match entry.wanted {
                Wanted::All => entry.node.encode_own(w),
                Wanted::Excerpt(at) => self.excerpts[at as usize].encode(w),
                Wanted::Nothing => Container::bare(entry.node.ty()).encode(w),
            };
            encode_entry(entry.node, w, &own, &|w| self.encode_children(entry.id, w));
        }
    }

    fn copy_children(&self, parent: Id, table: &mut Table, copy: NodeIdx) {
        for entry in self.children(parent) {
            let own = match entry.wanted {
                Wanted::All => entry.node.peek().map(Cow::into_owned),
                Wanted::Excerpt(at) => Some(self.excerpts[at as usize].clone()),
                Wanted::Nothing => None,
            };
            let key = entry.node.key().into_owned();
            if key.ty.nests() {
                let branch = table.begin_branch(copy, key);
                self.copy_children(entry.id, table, branch);
                if let Some(own) = own {
                    *table.container_mut(branch) = own;
                }
            } else {
                table.push_leaf(copy, key, own.unwrap_or_default());
            }
        }
    }
}

impl Fragment for Part<'_> {
    #[inline]
    fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    fn encode(&self, w: &mut Writer) {
        self.encode_children(0, w);
    }
}
