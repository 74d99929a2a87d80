//! [`Packed`]: small containers stored as rows of bytes, with their keys in columns.
//!
//! A row holds the plain encoding of its container, which refers to a shared table of replicas. The content of
//! a list element that was never changed is shorter still: its dot is the event before the element's id, so
//! the dot is neither stored nor indexed. These bytes never leave memory.

use std::ops::{Range, RangeInclusive};

use crdt_core::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crdt_core::dots::DotStore;
use crdt_core::register::LwwRegister;
use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, Hlc, ReplicaId, Span};

use super::dot_column::DotColumn;
use super::row_cache::RowCache;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name};
use crate::value::Scalar;

/// The greatest weight of a row, which is the length of its strings plus [`DOT_WEIGHT`] for each dot. This
/// bounds the work of unpacking a row for an edit.
const MAX_ROW_WEIGHT: usize = 1024;
const DOT_WEIGHT: usize = 32;
/// No rows are added beyond this many bytes, so that offsets fit in 32 bits.
const MAX_BYTES: usize = 1 << 30;

/// Entries sorted by key. Rows cannot be added or changed, but a row can be taken out, which leaves it dead.
#[derive(Clone)]
pub(super) struct Packed {
    names: Names,
    rows: Vec<Row>,
    bytes: Vec<u8>,
    replicas: Vec<ReplicaId>,
    /// The timestamps of implicit rows are relative to this one.
    epoch: Option<Hlc>,
    /// The dots of all rows that are not implicit, and the row of each.
    dots: DotColumn,
    dot_rows: Vec<u32>,
    dead_rows: usize,
    /// All rows before this one are dead.
    first_live: usize,
    cache: RowCache,
}

#[derive(Clone, Copy)]
struct Row {
    /// Where its bytes end.
    end: u32,
    ty: ContainerType,
    /// Whether it is a register with one value, which the event before its name wrote.
    is_implicit: bool,
    is_live: bool,
}

/// The name of each row. Strings sort before items.
#[derive(Clone, Default)]
struct Names {
    text: String,
    /// Where each string ends in `text`.
    ends: Vec<u32>,
    items: DotColumn,
}

/// A borrowed [`Name`], with the same order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NameRef<'a> {
    Str(&'a str),
    Item(Dot),
    /// Any name with a generation. These are never packed.
    Renewed,
}

impl<'a> From<&'a Name> for NameRef<'a> {
    fn from(name: &'a Name) -> Self {
        match name {
            Name::Str(name) => NameRef::Str(name),
            Name::Item(item) => NameRef::Item(*item),
            Name::Renewed(_) => NameRef::Renewed,
        }
    }
}

impl Names {
    fn push(&mut self, name: NameRef<'_>) {
        match name {
            NameRef::Str(name) => {
                self.text.push_str(name);
                self.ends.push(self.text.len() as u32);
            }
            NameRef::Item(item) => self.items.push(item),
            NameRef::Renewed => unreachable!("names with a generation are not packed"),
        }
    }

    fn string_range(&self, row: usize) -> Range<usize> {
        row.checked_sub(1).map_or(0, |before| self.ends[before] as usize)..self.ends[row] as usize
    }

    fn get(&self, row: usize) -> NameRef<'_> {
        match row.checked_sub(self.ends.len()) {
            Some(item) => NameRef::Item(self.items.get(item)),
            None => NameRef::Str(&self.text[self.string_range(row)]),
        }
    }

    /// The number of strings that are less than `name`.
    fn string_rank(&self, name: &str) -> usize {
        let (mut low, mut high) = (0, self.ends.len());
        while low < high {
            let middle = low.midpoint(high);
            if self.text.as_bytes()[self.string_range(middle)] < *name.as_bytes() {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

impl Packed {
    /// The number of live rows.
    pub(super) fn len(&self) -> usize {
        self.rows.len() - self.dead_rows
    }

    pub(super) fn dead_rows(&self) -> usize {
        self.dead_rows
    }

    /// A measure of the work of copying all rows.
    pub(super) fn size(&self) -> usize {
        self.rows.len().max(self.dot_rows.len()) + self.replicas.len()
    }

    /// A range that includes all live rows.
    pub(super) fn all_rows(&self) -> Range<usize> {
        self.first_live..self.rows.len()
    }

    pub(super) fn is_live(&self, row: usize) -> bool {
        self.rows[row].is_live
    }

    pub(super) fn precedes(&self, row: usize, key: &Key) -> bool {
        (self.names.get(row), self.rows[row].ty) < (NameRef::from(&key.name), key.ty)
    }

    /// The rows with this name, or the empty range where they would be.
    fn rows_named(&self, name: &Name) -> Range<usize> {
        let name = NameRef::from(name);
        let start = match name {
            NameRef::Str(name) => self.names.string_rank(name),
            NameRef::Item(item) => self.names.ends.len() + self.names.items.rank(item),
            NameRef::Renewed => self.rows.len(),
        };
        start..start + (start..self.rows.len()).take_while(|row| self.names.get(*row) == name).count()
    }

    pub(super) fn rows_within(&self, keys: &RangeInclusive<Key>) -> Range<usize> {
        let [first, last] = [keys.start(), keys.end()].map(|key| self.rows_named(&key.name));
        let start = first.start + self.rows[first].partition_point(|row| row.ty < keys.start().ty);
        start..last.start + self.rows[last].partition_point(|row| row.ty <= keys.end().ty)
    }

    /// The types of the live rows with this name.
    pub(super) fn types_of<'a>(&'a self, name: &Name) -> impl Iterator<Item = ContainerType> + use<'a> {
        self.rows[self.rows_named(name)].iter().filter(|row| row.is_live).map(|row| row.ty)
    }

    /// The live row with this key.
    pub(super) fn find(&self, key: &Key) -> Option<usize> {
        self.rows_named(&key.name).find(|row| self.rows[*row].ty == key.ty && self.is_live(*row))
    }

    /// The rows, live or dead, that hold a dot in a span. A row may occur more than once.
    pub(super) fn rows_written_by(&self, span: Span) -> impl Iterator<Item = usize> {
        let elements = Span { after: span.after.saturating_add(1), to: span.to.saturating_add(1), ..span };
        let implicit = self.names.items.within(elements).map(|item| self.names.ends.len() + item);
        let indexed = self.dot_rows[self.dots.within(span)].iter().map(|row| *row as usize);
        implicit.filter(|row| self.rows[*row].is_implicit).chain(indexed)
    }

    /// Calls `f` with each dot of the live rows.
    pub(super) fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        for (element, row) in self.names.items.iter().zip(&self.rows[self.names.ends.len()..]) {
            if row.is_implicit && row.is_live {
                f(creator(element));
            }
        }
        for (dot, row) in self.dots.iter().zip(&self.dot_rows) {
            if self.is_live(*row as usize) {
                f(dot);
            }
        }
    }

    pub(super) fn key(&self, row: usize) -> Key {
        let ty = self.rows[row].ty;
        match self.names.get(row) {
            NameRef::Str(name) => Key::new(name, ty),
            NameRef::Item(item) => Key::item(item, ty),
            NameRef::Renewed => unreachable!("names with a generation are not packed"),
        }
    }

    fn row_bytes(&self, row: usize) -> &[u8] {
        let start = row.checked_sub(1).map_or(0, |before| self.rows[before].end);
        &self.bytes[start as usize..self.rows[row].end as usize]
    }

    #[expect(clippy::expect_used, reason = "`Packer::push` encoded these bytes from a valid container")]
    pub(super) fn container(&self, row: usize) -> Container {
        self.decode(row).expect("a packed row can be decoded")
    }

    fn decode(&self, row: usize) -> Result<Container, DecodeError> {
        let Row { ty, is_implicit, .. } = self.rows[row];
        let mut r = Reader::new(self.row_bytes(row), &self.replicas);
        if !is_implicit {
            return r.with_duplicate_check(DuplicateCheck::Whole, |r| Container::decode(ty, r));
        }
        let dot = creator(self.names.items.get(row - self.names.ends.len()));
        let stamp = Hlc::from_bits(self.epoch.unwrap_or_default().to_bits().wrapping_add_signed(r.i64()?));
        Ok(match ty {
            ContainerType::Present => Container::Present(LwwRegister::single(dot, stamp, r.u64()?)),
            _ => Container::Register(LwwRegister::single(dot, stamp, Scalar::decode(&mut r)?)),
        })
    }

    /// Decodes a row, and keeps the result until some later edit.
    pub(super) fn cached(&self, row: usize) -> (&Key, &Container) {
        let (key, container) = self.cache.get(row, || (self.key(row), self.container(row)));
        (key, container)
    }

    /// Takes out the row with this key, if there is one. Every edit calls this, so it also trims the cache.
    pub(super) fn take(&mut self, key: &Key) -> Option<Container> {
        self.cache.trim();
        let row = self.find(key)?;
        self.rows[row].is_live = false;
        self.dead_rows += 1;
        self.first_live += self.rows[self.first_live..].iter().take_while(|row| !row.is_live).count();
        Some(self.container(row))
    }
}

/// The event that wrote the first content of a list element.
fn creator(element: Dot) -> Dot {
    Dot::new(element.replica, element.seq.saturating_sub(1))
}

/// Builds a [`Packed`] from the live rows of an old one and from new entries, which come in order of their keys.
pub(super) struct Packer<'a> {
    old: Option<&'a Packed>,
    /// For each old row that has been passed: its new number, if it is live.
    renumbered: Vec<Option<u32>>,
    names: Names,
    rows: Vec<Row>,
    bytes: Writer,
    epoch: Option<Hlc>,
    dots: Vec<(Dot, u32)>,
    /// How many more bytes new entries may take.
    room: usize,
}

impl<'a> Packer<'a> {
    pub(super) fn new(old: Option<&'a Packed>) -> Self {
        Packer {
            old,
            renumbered: Vec::new(),
            names: Names::default(),
            rows: Vec::new(),
            bytes: Writer::with_table(old.iter().flat_map(|old| &old.replicas).copied()),
            epoch: old.and_then(|old| old.epoch),
            dots: Vec::new(),
            room: MAX_BYTES.saturating_sub(old.map_or(0, |old| old.bytes.len() + old.names.text.len())),
        }
    }

    /// Adds an entry, and returns whether it could be packed.
    pub(super) fn push(&mut self, key: &Key, container: &Container) -> bool {
        let name_len = key.name.as_str().map_or(0, str::len);
        let fits =
            MAX_ROW_WEIGHT.checked_sub(name_len).and_then(|room| room_after(container, room)).is_some();
        if !fits || self.room == 0 || matches!(key.name, Name::Renewed(_)) {
            return false;
        }
        self.copy_old_rows(Some(key));
        let (start, element) = (self.bytes.len(), key.item_name());
        let is_implicit = match container {
            Container::Register(register) => self.write_implicit(element, register.only()),
            Container::Present(register) => self.write_implicit(element, register.only()),
            _ => false,
        };
        if !is_implicit {
            container.encode(&mut self.bytes);
            container.for_each_dot(&mut |dot| self.dots.push((dot, self.rows.len() as u32)));
        }
        self.room = self.room.saturating_sub(self.bytes.len() - start + name_len);
        self.names.push(NameRef::from(&key.name));
        self.rows.push(Row { end: self.bytes.len() as u32, ty: key.ty, is_implicit, is_live: true });
        true
    }

    /// Writes the only value of a register if it was created with its element, and returns whether it did.
    fn write_implicit(&mut self, element: Option<Dot>, only: Option<(Dot, Hlc, &impl Encode)>) -> bool {
        let Some((_, stamp, value)) = only.filter(|(dot, ..)| element.map(creator) == Some(*dot)) else {
            return false;
        };
        self.bytes.i64(stamp.to_bits().wrapping_sub(self.epoch.get_or_insert(stamp).to_bits()) as i64);
        value.encode(&mut self.bytes);
        true
    }

    /// Copies the old rows that precede a key, or all that are left.
    fn copy_old_rows(&mut self, before: Option<&Key>) {
        let Some(old) = self.old else { return };
        let rows = self.renumbered.len()..old.rows.len();
        for row in rows.take_while(|row| before.is_none_or(|key| old.precedes(*row, key))) {
            self.renumbered.push(old.is_live(row).then_some(self.rows.len() as u32));
            if old.is_live(row) {
                self.bytes.raw(old.row_bytes(row));
                self.names.push(old.names.get(row));
                self.rows.push(Row { end: self.bytes.len() as u32, ..old.rows[row] });
            }
        }
    }

    /// Returns the rows, or `None` if there are none.
    pub(super) fn finish(mut self) -> Option<Box<Packed>> {
        self.copy_old_rows(None);
        let Packer { old, renumbered, mut names, mut rows, bytes, epoch, dots: mut new_dots, .. } = self;
        if rows.is_empty() {
            return None;
        }
        new_dots.lean_sort_by_key(|(dot, _)| *dot);
        let mut new_dots = new_dots.into_iter().peekable();
        let old_dots = old.into_iter().flat_map(|old| old.dots.iter().zip(&old.dot_rows));
        let mut old_dots =
            old_dots.filter_map(|(dot, row)| Some((dot, renumbered[*row as usize]?))).peekable();
        let (mut dots, mut dot_rows) = (DotColumn::default(), Vec::new());
        while let Some((dot, row)) = old_dots
            .next_if(|old| new_dots.peek().is_none_or(|new| old.0 < new.0))
            .or_else(|| new_dots.next())
        {
            dots.push(dot);
            dot_rows.push(row);
        }

        let (mut bytes, mut replicas) = bytes.into_parts();
        names.text.shrink_to_fit();
        names.ends.shrink_to_fit();
        names.items.shrink_to_fit();
        rows.shrink_to_fit();
        bytes.shrink_to_fit();
        replicas.shrink_to_fit();
        dots.shrink_to_fit();
        dot_rows.shrink_to_fit();
        let (cache, dead_rows, first_live) = (RowCache::new(rows.len()), 0, 0);
        Some(Box::new(Packed {
            names,
            rows,
            bytes,
            replicas,
            epoch,
            dots,
            dot_rows,
            dead_rows,
            first_live,
            cache,
        }))
    }
}

/// Subtracts the weight of a container from `room`. Returns `None` if the container is heavier, or is of a type
/// that is not packed.
fn room_after(container: &Container, room: usize) -> Option<usize> {
    let spend = |room: usize, value: &Scalar| match value {
        Scalar::Str(text) => room.checked_sub(text.len()),
        Scalar::Bytes(bytes) => room.checked_sub(bytes.len()),
        _ => Some(room),
    };
    let room = match container {
        Container::Map(children) => return room_after_all(children, room),
        Container::List(list) if list.moved().next().is_none() => return room_after_all(list.items(), room),
        Container::Register(register) => spend(room, register.only()?.2)?,
        Container::Values(register) => register.iter().try_fold(room, spend)?,
        Container::Set(set) => set.iter().try_fold(room, spend)?,
        Container::RwSet(set) => set.0.iter().map(|(member, _)| member).try_fold(room, spend)?,
        Container::Counter(_)
        | Container::Flag(_)
        | Container::DwFlag(_)
        | Container::Max(_)
        | Container::Min(_)
        | Container::Present(_)
        | Container::EmptyList(_)
        | Container::EmptyMap(_)
        | Container::Generation(_)
        | Container::Deleted(_) => room,
        Container::Empty
        | Container::List(_)
        | Container::Tree(_)
        | Container::Marks(_)
        | Container::Log(_) => {
            return None;
        }
    };
    let mut dots = 0;
    container.for_each_dot(&mut |_| dots += 1);
    room.checked_sub(DOT_WEIGHT.saturating_mul(dots))
}

fn room_after_all(children: &super::Children, room: usize) -> Option<usize> {
    children.scan().try_fold(room, |room, (key, container)| {
        room_after(&container, room.checked_sub(key.name.as_str().map_or(0, str::len))?)
    })
}
