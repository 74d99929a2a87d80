//! [`Elements`]: a run of list elements that hold only the plain value with which they were inserted.
//!
//! Such an element takes a row of 32 bytes instead of a node. An edit of it takes it out of its run.

use std::sync::OnceLock;

use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc};

use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name};
use crate::text::small;
use crate::value::Scalar;

/// The most elements of a run. Dividing one copies a part of it.
const MAX_LEN: usize = small(128, 5);
/// The most bytes of a string in a run.
const MAX_STRING: usize = 1024;
/// The most events between a value and the id of its element. One call inserts at most that many elements at once.
const MAX_DISTANCE: u64 = 1024;

/// The only value of a list element, which its author wrote a few events before its id.
#[derive(Clone, Copy, Debug)]
pub(super) struct FirstWrite {
    pub(super) element: Dot,
    pub(super) distance: u16,
    pub(super) stamp: Hlc,
}

impl FirstWrite {
    /// Returns `None` unless the event is a few before the id of the element.
    #[inline]
    pub(super) fn new(element: Dot, event: Dot, stamp: Hlc) -> Option<FirstWrite> {
        let distance = element.seq.checked_sub(event.seq)?;
        let is_near = (1..=MAX_DISTANCE).contains(&distance) && element.replica == event.replica;
        is_near.then_some(FirstWrite { element, distance: distance as u16, stamp })
    }

    /// The write that a container holds, with its value, if the container could be part of a run.
    #[inline]
    pub(super) fn of<'a>(key: &Key, container: &'a Container) -> Option<(FirstWrite, &'a Scalar)> {
        let element = key.item_name()?;
        let Container::Register(register) = container else { return None };
        let (event, stamp, value) = register.only()?;
        Some((FirstWrite::new(element, event, stamp)?, value))
    }

    #[inline]
    pub(super) fn event(self) -> Dot {
        Dot::new(self.element.replica, self.element.seq - u64::from(self.distance))
    }

    #[inline]
    pub(super) fn key(self) -> Key {
        Key::item(self.element, ContainerType::Register)
    }

    #[inline]
    pub(super) fn register(self, value: Scalar) -> Container {
        Container::Register(LwwRegister::single(self.event(), self.stamp, value))
    }
}

/// Elements of one author, sorted by id. A run in a table is never empty.
#[derive(Clone, Debug)]
pub(crate) struct Elements {
    /// The ids of the rows count from this one.
    base: Dot,
    rows: Vec<Row>,
    strings: String,
    /// The elements as registers, once a reader has needed a reference to one.
    registers: OnceLock<Box<[Container]>>,
}

#[derive(Clone, Copy, Debug)]
struct Row {
    offset: u32,
    distance: u16,
    stamp: Hlc,
    value: RowValue,
}

#[derive(Clone, Copy, Debug)]
enum RowValue {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    /// The position and the length in the strings of the run.
    Str(u32, u32),
}

impl Elements {
    /// An empty run that can take this element and later ones.
    pub(super) fn starting_at(base: Dot) -> Elements {
        Elements { base, rows: Vec::new(), strings: String::new(), registers: OnceLock::new() }
    }

    /// The runs of evenly spaced integers, of which the first is written like `first`. Returns `None` if their ids are
    /// too far apart.
    pub(super) fn of_integers<'a>(
        first: FirstWrite,
        step: u64,
        stamps: &'a [Hlc],
        integers: &'a [i64],
    ) -> Option<impl Iterator<Item = Elements> + 'a> {
        let step = u32::from(u16::try_from(step).ok()?);
        let FirstWrite { element, distance, .. } = first;
        let chunks = stamps.chunks(MAX_LEN).zip(integers.chunks(MAX_LEN)).enumerate();
        Some(chunks.map(move |(number, (stamps, integers))| {
            let seq = element.seq + (number * MAX_LEN) as u64 * u64::from(step);
            let rows = stamps.iter().zip(integers).enumerate().map(|(row, (stamp, n))| Row {
                offset: row as u32 * step,
                distance,
                stamp: *stamp,
                value: RowValue::Int(*n),
            });
            Elements { rows: rows.collect(), ..Elements::starting_at(Dot { seq, ..element }) }
        }))
    }

    /// Whether a run can hold this value.
    #[inline]
    pub(super) fn can_hold(value: &Scalar) -> bool {
        match value {
            Scalar::Str(string) => string.len() <= MAX_STRING,
            Scalar::Bytes(_) => false,
            _ => true,
        }
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    #[inline]
    pub(crate) fn id(&self, row: usize) -> Dot {
        Dot::new(self.base.replica, self.base.seq + u64::from(self.rows[row].offset))
    }

    #[inline]
    pub(crate) fn last_id(&self) -> Dot {
        self.id(self.len() - 1)
    }

    /// The sequence numbers of the ids from a row on.
    #[inline]
    pub(crate) fn seqs_from(&self, row: usize) -> impl Iterator<Item = u64> {
        self.rows[row..].iter().map(|row| self.base.seq + u64::from(row.offset))
    }

    #[inline]
    pub(super) fn key(&self, row: usize) -> Key {
        Key::item(self.id(row), ContainerType::Register)
    }

    #[inline]
    pub(super) fn write(&self, row: usize) -> FirstWrite {
        let Row { distance, stamp, .. } = self.rows[row];
        FirstWrite { element: self.id(row), distance, stamp }
    }

    #[inline]
    pub(crate) fn value(&self, row: usize) -> Scalar {
        self.scalar(self.rows[row].value)
    }

    #[inline]
    pub(super) fn integer(&self, row: usize) -> Option<i64> {
        if let RowValue::Int(n) = self.rows[row].value { Some(n) } else { None }
    }

    #[inline]
    pub(crate) fn values_from(&self, row: usize) -> impl Iterator<Item = Scalar> {
        self.rows[row..].iter().map(|row| self.scalar(row.value))
    }

    #[inline(always)]
    fn scalar(&self, value: RowValue) -> Scalar {
        match value {
            RowValue::Null => Scalar::Null,
            RowValue::Bool(value) => Scalar::Bool(value),
            RowValue::Int(value) => Scalar::Int(value),
            RowValue::Float(value) => Scalar::Float(value),
            RowValue::Str(start, len) => Scalar::Str(self.string(start, len).to_owned()),
        }
    }

    fn string(&self, start: u32, len: u32) -> &str {
        &self.strings[start as usize..][..len as usize]
    }

    pub(super) fn register(&self, row: usize) -> Container {
        self.write(row).register(self.value(row))
    }

    /// Like [`register`](Self::register), but keeps the registers of the whole run until it changes.
    pub(super) fn cached_register(&self, row: usize) -> &Container {
        let registers =
            self.registers.get_or_init(|| (0..self.len()).map(|row| self.register(row)).collect());
        &registers[row]
    }

    /// The number of elements whose id is less than this one.
    #[inline]
    pub(super) fn rows_before(&self, element: Dot) -> usize {
        if element.replica != self.base.replica {
            return if element.replica < self.base.replica { 0 } else { self.len() };
        }
        let offset = element.seq.saturating_sub(self.base.seq);
        let is_before = |row: &Row| u64::from(row.offset) < offset;
        // Most searches are for the newest element.
        match self.rows.as_slice() {
            [.., last] if is_before(last) => self.len(),
            [.., second_last, _] if is_before(second_last) => self.len() - 1,
            rows => rows.partition_point(is_before),
        }
    }

    /// The number of elements whose key is less than this one.
    pub(super) fn rows_before_key(&self, key: &Key) -> usize {
        match key.name {
            Name::Str(_) => 0,
            Name::Item(element) if key.ty <= ContainerType::Register => self.rows_before(element),
            Name::Item(element) => self.rows_before(Dot { seq: element.seq.saturating_add(1), ..element }),
            Name::Renewed(_) => self.len(),
        }
    }

    /// The row of an element.
    #[inline]
    pub(super) fn find(&self, element: Dot) -> Option<usize> {
        Some(self.rows_before(element)).filter(|row| *row < self.len() && self.id(*row) == element)
    }

    /// Appends an element that is later than all others, and whose value [fits](Self::can_hold). Returns `false` if it
    /// needs a run of its own.
    #[inline(always)]
    pub(super) fn push(&mut self, write: FirstWrite, value: &Scalar) -> bool {
        let FirstWrite { element, distance, stamp } = write;
        let Ok(offset) = u32::try_from(element.seq.wrapping_sub(self.base.seq)) else { return false };
        if self.len() == MAX_LEN || element.replica != self.base.replica {
            return false;
        }
        let value = match value {
            Scalar::Null => RowValue::Null,
            Scalar::Bool(value) => RowValue::Bool(*value),
            Scalar::Int(value) => RowValue::Int(*value),
            Scalar::Float(value) => RowValue::Float(*value),
            Scalar::Str(string) => self.add_string(string),
            Scalar::Bytes(_) => return false,
        };
        if self.rows.len() == self.rows.capacity() {
            // Where a run alternates with maps or texts, it has only one element.
            self.rows.reserve_exact(self.rows.len().max(1));
        }
        self.rows.push(Row { offset, distance, stamp, value });
        if self.registers.get().is_some() {
            self.registers.take();
        }
        true
    }

    fn add_string(&mut self, string: &str) -> RowValue {
        let start = self.strings.len() as u32;
        self.strings.push_str(string);
        RowValue::Str(start, string.len() as u32)
    }

    /// Removes the first element, and returns it as a register.
    pub(super) fn take_first(&mut self) -> Container {
        let register = self.register(0);
        self.rows.remove(0);
        self.registers.take();
        register
    }

    /// Removes the elements from a row on, and returns them as a run.
    pub(super) fn split_off(&mut self, row: usize) -> Elements {
        let mut rest = Elements::starting_at(self.base);
        let mut rows = self.rows.split_off(row);
        let mut kept_bytes = self.strings.len();
        for row in &mut rows {
            if let RowValue::Str(start, len) = row.value {
                kept_bytes = kept_bytes.min(start as usize);
                row.value = rest.add_string(self.string(start, len));
            }
        }
        rest.rows = rows;
        self.strings.truncate(kept_bytes);
        self.strings.shrink_to_fit();
        self.rows.shrink_to_fit();
        self.registers.take();
        rest
    }
}
