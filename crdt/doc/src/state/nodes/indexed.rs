//! The encoding of a table in an indexed file.
//!
//! ```text
//! children = group* last | directory
//! group    = 4 × n + 1  { key container }*  |  4 × n + 2  run
//! last     = 4 × n      { key container }*
//! run      = first element  step  distance  timestamp*  values
//! ```
//!
//! Children with many dots are a directory of blocks, each of which has groups. A *run* consists of list elements with
//! evenly spaced ids, each of which has the plain value that it was inserted with. Its values form a column.

use std::sync::Arc;

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::internal::DuplicateCheck;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc};

use super::Nodes;
use super::closed::{Closed, Origin};
use super::elements::{Elements, FirstWrite};
use super::node::{Content, NodeIdx};
use super::node_ref::{Bounds, NodeRef};
use super::rows;
use super::saved::{BlockKey, Directory, Saved};
use super::table::Table;
use crate::compress::file_block::{BlockReader, BlockWriter, FileBlock, SaveMode};
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::text::{SavedHistory, Text, small};
use crate::value::{Scalar, Value};

/// Children with at least this many dots have blocks of their own.
const MIN_DOTS: usize = small(256, 12);
/// Fewer elements are shorter as ordinary entries.
const MIN_RUN: usize = 3;

const LAST: u64 = 0;
const MORE: u64 = 1;
const RUN: u64 = 2;
const DIRECTORY: u64 = 3;

impl Nodes {
    /// Writes the containers and the directory of the texts. `history` encodes the history of a text that has changed.
    /// Returns the blocks of the texts.
    pub(crate) fn save<'w>(
        &self,
        out: &'w mut BlockWriter,
        history: &dyn Fn(&Path, &Text) -> SavedHistory,
    ) -> &'w mut [FileBlock] {
        GroupWriter { out, has_blocks: true }.children(self.root());
        let blocks = self.texts().save(out, history);
        out.last_nested(blocks)
    }
}

impl Table {
    /// Writes the containers of a delta with runs, but without any blocks.
    pub(crate) fn save_with_runs(&self, out: &mut BlockWriter) {
        GroupWriter { out, has_blocks: false }.children(self.root());
    }
}

/// Its methods return the number of dots that they have written.
struct GroupWriter<'w> {
    out: &'w mut BlockWriter,
    has_blocks: bool,
}

impl GroupWriter<'_> {
    fn children(&mut self, parent: NodeRef<'_>) -> usize {
        if !self.has_blocks || count_dots(parent, MIN_DOTS) < MIN_DOTS {
            return self.entries(&entries_in(parent, Bounds::ALL));
        }
        let mode = self.out.mode();
        let encode = |from: Option<&Key>, to: Option<&Key>| {
            let entries = entries_in(parent, Bounds::Between(from, to));
            entries
                .chunk_by(|_, next| !next.key().is_boundary())
                .map(|entries| write_block(entries, mode))
                .collect()
        };
        let saved = parent.table.saved();
        let directory = saved.get(parent.number).updated(mode, &encode);
        self.out.body.u64((directory.blocks().len() as u64) << 2 | DIRECTORY);
        directory.write(self.out);
        let dots = directory.blocks().map(|block| block.dots).fold(0, usize::saturating_add);
        saved.set(parent.number, directory);
        dots
    }

    fn entries(&mut self, entries: &[NodeRef<'_>]) -> usize {
        let mut dots = 0_usize;
        // The entries before `written` are done, and those from there to `next` wait for their group.
        let mut written = 0;
        let mut next = 0;
        while next < entries.len() {
            let run = &entries[next..next + run_length(&entries[next..])];
            if run.len() < MIN_RUN {
                next += 1;
                continue;
            }
            if written < next {
                dots = dots.saturating_add(self.group(MORE, &entries[written..next]));
            }
            self.run(run);
            dots = dots.saturating_add(run.len());
            next += run.len();
            written = next;
        }
        dots.saturating_add(self.group(LAST, &entries[written..]))
    }

    fn group(&mut self, kind: u64, entries: &[NodeRef<'_>]) -> usize {
        let mut dots = 0_usize;
        self.out.body.u64((entries.len() as u64) << 2 | kind);
        for entry in entries {
            self.out.body.key(&*entry.key());
            if entry.ty().nests() {
                dots = dots.saturating_add(self.children(*entry));
            }
            entry.encode_own(&mut self.out.body);
            entry.for_each_own_dot(|dot| {
                dots = dots.saturating_add(1);
                self.out.note(dot.into());
            });
        }
        dots
    }

    fn run(&mut self, run: &[NodeRef<'_>]) {
        let out = &mut *self.out;
        let (Some(first), Some(second)) = (Element::of(run[0]), Element::of(run[1])) else { return };
        out.body.u64((run.len() as u64) << 2 | RUN);
        out.body.dot(first.id);
        out.body.u64(second.id.seq - first.id.seq);
        out.body.u64(first.distance);
        for entry in run {
            if let Some(Element { id, distance, stamp }) = Element::of(*entry) {
                stamp.encode(&mut out.body);
                out.note(Dot::new(id.replica, id.seq - distance).into());
            }
        }
        write_values(run, &mut out.body);
    }
}

fn entries_in<'a>(parent: NodeRef<'a>, bounds: Bounds<'_>) -> Vec<NodeRef<'a>> {
    let mut entries = Vec::with_capacity(8);
    let mut children = parent.children_in(bounds);
    while let Some(child) = children.next() {
        if child.has_dots() {
            entries.push(child);
        }
        if let Some(elements) = children.rest_of_run() {
            entries.extend(elements);
        }
    }
    entries
}

/// The number of dots below a node. Counting may stop once it has reached `enough`.
fn count_dots(parent: NodeRef<'_>, enough: usize) -> usize {
    let mut dots = 0_usize;
    for child in parent.child_nodes() {
        if dots >= enough {
            break;
        }
        let child = parent.table.get(child);
        dots = dots.saturating_add(match &child.node.content {
            Content::Elements(run) => run.len(),
            Content::Closed(closed) => closed.saved().dots,
            Content::Branch(branch) if branch.filled > 0 => count_dots(child, enough),
            _ => 0,
        });
        if child.run().is_none() {
            child.for_each_own_dot(|_| dots = dots.saturating_add(1));
        }
    }
    dots
}

/// Encodes entries, of which there must be at least one, as a block.
fn write_block(entries: &[NodeRef<'_>], mode: SaveMode) -> Saved<Key> {
    let mut out = BlockWriter::new().in_mode(mode);
    let dots =
        rows::write(entries, &mut out, |entries, out| GroupWriter { out, has_blocks: true }.entries(entries));
    Saved {
        first: entries[0].key().into_owned(),
        last: entries[entries.len() - 1].key().into_owned(),
        len: entries.len(),
        dots: dots.min(u32::MAX as usize),
        block: out.finish(),
    }
}

/// A list element with one plain value, which its author wrote `distance` events before its placeholder.
#[derive(Clone, Copy)]
struct Element {
    id: Dot,
    distance: u64,
    stamp: Hlc,
}

impl Element {
    #[inline(always)]
    fn of(entry: NodeRef<'_>) -> Option<Self> {
        match &entry.node.content {
            Content::Elements(run) => {
                let write = run.write(entry.row());
                Some(Element { id: write.element, distance: write.distance.into(), stamp: write.stamp })
            }
            // A file allows any distance.
            Content::Leaf(Container::Register(register)) => {
                let id = entry.node.key.item_name()?;
                let (event, stamp, _) = register.only().filter(|(event, ..)| event.replica == id.replica)?;
                Some(Element { id, distance: id.seq.checked_sub(event.seq)?, stamp })
            }
            _ => None,
        }
    }
}

/// The length of the longest run with which these entries start.
#[inline]
fn run_length(entries: &[NodeRef<'_>]) -> usize {
    let mut elements = entries.iter().map_while(|entry| Element::of(*entry));
    let Some(first) = elements.next() else { return 0 };
    let mut len = 1;
    let mut last = first.id.seq;
    let mut step = None;
    for next in elements {
        let is_alike = next.id.replica == first.id.replica && next.distance == first.distance;
        if !is_alike || *step.get_or_insert(next.id.seq - last) != next.id.seq - last {
            break;
        }
        last = next.id.seq;
        len += 1;
    }
    len
}

/// Integers are written as their differences, which are short for ids, times and measurements.
fn write_values(run: &[NodeRef<'_>], w: &mut Writer) {
    let integers: Vec<i64> = run.iter().map_while(|entry| entry.integer()).collect();
    let are_integers = integers.len() == run.len();
    are_integers.encode(w);
    if are_integers {
        let mut previous = 0;
        for n in integers {
            w.i64(n.wrapping_sub(previous));
            previous = n;
        }
        return;
    }
    for entry in run {
        if let Some(Value::Scalar(value)) = entry.leaf() {
            value.encode(w);
        }
    }
}

/// How far a block is decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Opening {
    /// If it has rows, each becomes a closed node.
    Rows,
    Containers,
}

impl Table {
    /// Reads the children of the root, without opening any block.
    pub(crate) fn load(r: &mut BlockReader<'_>, origin: &Origin<'_>) -> Result<Table, DecodeError> {
        let mut table = Table::with_root(None);
        table.read_children(NodeIdx::ROOT, r, origin)?;
        Ok(table)
    }

    /// Decodes and checks a block.
    pub(super) fn read_block(
        saved: &Saved<Key>,
        origin: &Origin<'_>,
        opening: Opening,
    ) -> Result<Table, DecodeError> {
        saved.block.read(|r| {
            let mut table = Table::default();
            let has_rows = saved.block.is_compact() && r.rest.remaining() > 0;
            if has_rows && opening == Opening::Rows {
                let rows = rows::split(saved, r)?;
                table.add_root(origin.above, rows.len() + 1);
                for row in rows {
                    table.push_closed(NodeIdx::ROOT, Arc::new(row), origin);
                }
                return Ok(table);
            }
            // A leaf takes several bytes, and the elements of a run need no nodes.
            let is_list = origin.above == Some(ContainerType::List);
            table.add_root(origin.above, if is_list { 8 } else { r.body.remaining() / 8 + 1 });
            if has_rows || saved.block.is_row() {
                // The sizes of the rows serve only to skip them.
                r.rest.raw(r.rest.remaining())?;
                while r.body.remaining() > 0 {
                    rows::begin(&mut r.body)?;
                    table.read_groups(NodeIdx::ROOT, r.body.u64()?, r, origin)?;
                }
            } else {
                table.read_groups(NodeIdx::ROOT, r.body.u64()?, r, origin)?;
            }

            let root = table.root();
            let first = root.child_nodes().next().map(|first| &table.node(first).key);
            let last = table.branch(NodeIdx::ROOT).children.last().map(|last| table.node(last));
            let last = last.map(|last| last.last_key().unwrap_or_else(|| last.key.clone()));
            if first != Some(&saved.first) || last.as_ref() != Some(&saved.last) || root.len() != saved.len {
                return Err(r.body.invalid("a block does not match its directory"));
            }
            Ok(table)
        })
    }

    fn read_children(
        &mut self,
        parent: NodeIdx,
        r: &mut BlockReader<'_>,
        origin: &Origin<'_>,
    ) -> Result<(), DecodeError> {
        let head = r.body.u64()?;
        if head & 3 != DIRECTORY {
            return self.read_groups(parent, head, r, origin);
        }
        let directory = Directory::<Key>::read(head >> 2, r)?;
        for saved in directory.blocks() {
            self.push_closed(parent, Arc::clone(saved), origin);
        }
        self.saved().set(parent, directory);
        Ok(())
    }

    fn push_closed(&mut self, parent: NodeIdx, saved: Arc<Saved<Key>>, origin: &Origin<'_>) {
        self.branch_mut(parent).has_renewed_registers |= matches!(saved.last.name, Name::Renewed(_));
        self.push(parent, saved.first.clone(), Content::Closed(Box::new(Closed::new(saved, origin))));
    }

    /// Reads groups, of which the first has this `head`.
    fn read_groups(
        &mut self,
        parent: NodeIdx,
        mut head: u64,
        r: &mut BlockReader<'_>,
        origin: &Origin<'_>,
    ) -> Result<(), DecodeError> {
        loop {
            let count = head >> 2;
            if count > r.body.remaining() as u64 {
                return Err(r.body.limit("item count exceeds the remaining input"));
            }
            match head & 3 {
                RUN => self.read_run(parent, count as usize, &mut r.body, origin)?,
                DIRECTORY => return Err(r.body.invalid("a directory of blocks is among the entries")),
                _ => {
                    for _ in 0..count {
                        self.read_entry(parent, r, origin)?;
                    }
                }
            }
            if head & 3 == LAST {
                return Ok(());
            }
            head = r.body.u64()?;
        }
    }

    #[inline]
    fn read_entry(
        &mut self,
        parent: NodeIdx,
        r: &mut BlockReader<'_>,
        origin: &Origin<'_>,
    ) -> Result<(), DecodeError> {
        let key: Key = r.body.key()?;
        self.check_next_key(parent, &key, origin.above, &r.body)?;
        let version = origin.file().version();
        let is_valid = if key.ty.nests() {
            if origin.depth == Reader::MAX_DEPTH {
                return Err(r.body.limit("levels of nesting"));
            }
            let below = origin.below(key.ty);
            let node = self.begin_branch(parent, key);
            self.read_children(node, r, &below)?;
            self.decode_own(node, &mut r.body)?;
            self.end_branch(node) && self.node(node).own_container().is_none_or(|own| own.is_within(version))
        } else {
            let container =
                r.body.with_duplicate_check(DuplicateCheck::Each, |r| Container::decode(key.ty, r))?;
            container.is_within(version) && self.push_leaf(parent, key, container)
        };
        if is_valid {
            Ok(())
        } else {
            Err(r.body.invalid("an entry is empty, or has an event that is not in the document"))
        }
    }

    fn read_run(
        &mut self,
        list: NodeIdx,
        count: usize,
        r: &mut Reader<'_>,
        origin: &Origin<'_>,
    ) -> Result<(), DecodeError> {
        let first = r.dot()?;
        let step = r.u64()?;
        let distance = r.u64()?;
        self.check_next_key(list, &Key::item(first, ContainerType::Register), origin.above, r)?;
        let last =
            (count as u64).checked_sub(1).and_then(|more| more.checked_mul(step)?.checked_add(first.seq));
        let is_known = last.is_some_and(|last| last <= origin.file().version().get(first.replica));
        if step == 0 || distance >= first.seq || !is_known {
            return Err(r.invalid("a run of elements has events that are not in the document"));
        }

        let stamps = r.stamps(count)?;
        let integers = if bool::decode(r)? { Some(r.sums(count, 0)?) } else { None };
        let event_of = |element: Dot| Dot::new(element.replica, element.seq - distance);
        if let Some(integers) = &integers
            && let Some(write) = FirstWrite::new(first, event_of(first), Hlc::ZERO)
            && let Some(runs) = Elements::of_integers(write, step, &stamps, integers)
        {
            self.note_distance(write.distance);
            for run in runs {
                self.push(list, run.key(0), Content::Elements(Box::new(run)));
            }
            return Ok(());
        }
        for (n, stamp) in stamps.into_iter().enumerate() {
            let value = match &integers {
                Some(integers) => Scalar::Int(integers[n]),
                None => Scalar::decode(r)?,
            };
            let element = Dot::new(first.replica, first.seq + n as u64 * step);
            match FirstWrite::new(element, event_of(element), stamp) {
                Some(write) => self.push_element(list, write, value),
                None => {
                    let register = Container::Register(LwwRegister::single(event_of(element), stamp, value));
                    self.push(list, Key::item(element, ContainerType::Register), Content::Leaf(register));
                }
            }
        }
        Ok(())
    }
}
