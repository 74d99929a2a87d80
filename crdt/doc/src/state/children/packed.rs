//! [`Packed`]: small containers stored as rows of bytes, with their keys in columns.
//!
//! A row holds the plain encoding of its container, which refers to a shared table of replicas. The content of
//! a list element that was never changed is shorter still: its dot is a little before the element's id, so
//! the dot is not indexed. These bytes never leave memory.

use std::ops::Range;

use crdt_core::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crdt_core::dots::DotStore;
use crdt_core::register::LwwRegister;
use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, Hlc, ReplicaId, Span};

use super::row_cache::RowCache;
use crate::state::container::Container;
use crate::state::dot_column::DotColumn;
use crate::state::path::{ContainerType, Key, Name};
use crate::value::Scalar;

/// The greatest weight of a row, which is the length of its strings plus [`DOT_WEIGHT`] for each dot. This
/// bounds the work of unpacking a row for an edit.
const MAX_ROW_WEIGHT: usize = 1024;
const DOT_WEIGHT: usize = 32;
/// No rows are added beyond this many bytes, so that offsets fit in 32 bits.
const MAX_BYTES: usize = 1 << 30;
/// The length of the longest run of elements that one call inserts.
const MAX_DISTANCE: u64 = 1024;

/// Entries sorted by key. Rows cannot be changed. A new list element can be appended, and a row can be taken out, which
/// leaves it dead.
#[derive(Clone, Default)]
pub(super) struct Packed {
    names: Names,
    rows: Vec<Row>,
    bytes: Vec<u8>,
    replicas: Vec<ReplicaId>,
    /// The timestamps of implicit rows are relative to this one.
    epoch: Option<Hlc>,
    /// The greatest [`Row::distance`].
    max_distance: u16,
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
    /// In an *implicit* row, which is a register with one value, how many events before its name that was written.
    /// Otherwise 0.
    distance: u16,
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
        let elements = Span { to: span.to.saturating_add(self.max_distance.into()), ..span };
        let implicit = self.names.items.within(elements).map(|item| self.names.ends.len() + item);
        let is_within = move |dot: Dot| span.after < dot.seq && dot.seq <= span.to;
        let indexed = self.dot_rows[self.dots.within(span)].iter().map(|row| *row as usize);
        implicit.filter(move |row| self.implicit_dot(*row).is_some_and(is_within)).chain(indexed)
    }

    fn implicit_dot(&self, row: usize) -> Option<Dot> {
        let distance = Some(self.rows[row].distance).filter(|distance| *distance > 0)?;
        Some(before(self.names.items.get(row - self.names.ends.len()), distance))
    }

    /// Calls `f` with each dot of the live rows.
    pub(super) fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        for (element, row) in self.names.items.iter().zip(&self.rows[self.names.ends.len()..]) {
            if row.distance > 0 && row.is_live {
                f(before(element, row.distance));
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
        let ty = self.rows[row].ty;
        let mut r = Reader::new(self.row_bytes(row), &self.replicas);
        let Some(dot) = self.implicit_dot(row) else {
            return r.with_duplicate_check(DuplicateCheck::Whole, |r| Container::decode(ty, r));
        };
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

    /// Whether a key is greater than those of all rows, live or dead.
    pub(super) fn ends_before(&self, key: &Key) -> bool {
        self.rows.len().checked_sub(1).is_none_or(|last| self.precedes(last, key))
    }

    /// Adds a row, which must sort after all others. Returns `false` if there is no room.
    pub(super) fn append(&mut self, new: &NewElement<'_>) -> bool {
        if self.bytes.len() > MAX_BYTES {
            return false;
        }
        let mut bytes = Writer::appending_to(std::mem::take(&mut self.bytes));
        write_implicit(&mut bytes, &mut self.epoch, new.stamp, new.value);
        self.bytes = bytes.into_body();
        self.names.items.push(new.id);
        let (end, distance) = (self.bytes.len() as u32, new.distance);
        self.rows.push(Row { end, ty: ContainerType::Register, distance, is_live: true });
        self.max_distance = self.max_distance.max(distance);
        self.cache.grow_to(self.rows.len());
        true
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.names.text.shrink_to_fit();
        self.names.ends.shrink_to_fit();
        self.names.items.shrink_to_fit();
        self.rows.shrink_to_fit();
        self.bytes.shrink_to_fit();
        self.replicas.shrink_to_fit();
        self.dots.shrink_to_fit();
    }
}

/// A list element that has only the short plain value with which it was inserted.
pub(super) struct NewElement<'a> {
    id: Dot,
    distance: u16,
    stamp: Hlc,
    value: &'a Scalar,
}

impl<'a> NewElement<'a> {
    pub(super) fn of(key: &Key, container: &'a Container) -> Option<Self> {
        let (Some(id), Container::Register(register)) = (key.item_name(), container) else { return None };
        let (dot, stamp, value) = register.only()?;
        let new = NewElement { id, distance: distance(dot, id)?, stamp, value };
        (value.content_len() <= MAX_ROW_WEIGHT - DOT_WEIGHT).then_some(new)
    }
}

/// How many events before the id of an element a dot is, if that is a few.
pub(super) fn distance(dot: Dot, element: Dot) -> Option<u16> {
    let distance = element.seq.checked_sub(dot.seq).filter(|n| (1..=MAX_DISTANCE).contains(n))?;
    element.replica.cmp(&dot.replica).is_eq().then_some(distance as u16)
}

fn write_implicit(bytes: &mut Writer, epoch: &mut Option<Hlc>, stamp: Hlc, value: &impl Encode) {
    bytes.i64(stamp.to_bits().wrapping_sub(epoch.get_or_insert(stamp).to_bits()) as i64);
    value.encode(bytes);
}

/// The event that is a given distance before the id of an element.
fn before(element: Dot, distance: u16) -> Dot {
    Dot::new(element.replica, element.seq - u64::from(distance))
}

/// Builds a [`Packed`] from entries that come in the order of their keys.
#[derive(Default)]
pub(super) struct Packer {
    names: Names,
    rows: Vec<Row>,
    bytes: Writer,
    epoch: Option<Hlc>,
    dots: Vec<(Dot, u32)>,
}

impl Packer {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Adds an entry, and returns whether it could be packed.
    pub(super) fn push(&mut self, key: &Key, container: &Container) -> bool {
        if matches!(key.name, Name::Renewed(_)) {
            return false;
        }
        let name_len = key.name.as_str().map_or(0, str::len);
        let fits =
            MAX_ROW_WEIGHT.checked_sub(name_len).and_then(|room| room_after(container, room)).is_some();
        let is_full = self.bytes.len() + self.names.text.len() > MAX_BYTES;
        if !fits || is_full {
            return false;
        }
        let distance = match container {
            Container::Register(register) => self.write_implicit(key, register.only()),
            Container::Present(register) => self.write_implicit(key, register.only()),
            _ => None,
        };
        if distance.is_none() {
            container.encode(&mut self.bytes);
            container.for_each_dot(&mut |dot| self.dots.push((dot, self.rows.len() as u32)));
        }
        self.names.push(NameRef::from(&key.name));
        let (end, distance) = (self.bytes.len() as u32, distance.unwrap_or(0));
        self.rows.push(Row { end, ty: key.ty, distance, is_live: true });
        true
    }

    /// Writes the only value of a register if it was created with its element, and then returns its distance.
    fn write_implicit(&mut self, key: &Key, only: Option<(Dot, Hlc, &impl Encode)>) -> Option<u16> {
        let (element, (dot, stamp, value)) = key.item_name().zip(only)?;
        let distance = distance(dot, element)?;
        write_implicit(&mut self.bytes, &mut self.epoch, stamp, value);
        Some(distance)
    }

    /// Returns the rows, or `None` if there are none.
    pub(super) fn finish(self) -> Option<Box<Packed>> {
        let Packer { names, rows, bytes, epoch, dots: mut unsorted } = self;
        let max_distance = rows.iter().map(|row| row.distance).max()?;
        unsorted.lean_sort();
        let (mut dots, dot_rows) = (DotColumn::default(), unsorted.iter().map(|(_, row)| *row).collect());
        unsorted.into_iter().for_each(|(dot, _)| dots.push(dot));

        let ((bytes, replicas), cache) = (bytes.into_parts(), RowCache::new(rows.len()));
        let (dead_rows, first_live) = (0, 0);
        let mut packed = Packed {
            names,
            rows,
            bytes,
            replicas,
            epoch,
            max_distance,
            dots,
            dot_rows,
            dead_rows,
            first_live,
            cache,
        };
        packed.shrink_to_fit();
        Some(Box::new(packed))
    }
}

/// Subtracts the weight of a container from `room`. Returns `None` if the container is heavier, or is of a type
/// that is not packed.
fn room_after(container: &Container, room: usize) -> Option<usize> {
    let spend = |room: usize, value: &Scalar| room.checked_sub(value.content_len());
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
    children.few()?.loose().iter().try_fold(room, |room, (key, container)| {
        room_after(container, room.checked_sub(key.name.as_str().map_or(0, str::len))?)
    })
}
