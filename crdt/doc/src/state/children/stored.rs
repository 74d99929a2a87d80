//! The encoding of [`Children`] in an indexed file.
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

use std::borrow::Cow;
use std::sync::Arc;

use crdt_core::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crdt_core::dots::DotStore;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc};

use super::large::Large;
use super::{Children, Form, check_entry, small};
use crate::block::{BlockReader, BlockWriter};
use crate::state::blocks::{Blocks, Origin, Saved};
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key};
use crate::value::Scalar;

/// Children with at least this many dots have blocks of their own.
const MIN_DOTS: usize = small(256, 12);
/// Fewer elements are shorter as ordinary entries.
const MIN_RUN: usize = 3;

const LAST: u64 = 0;
const MORE: u64 = 1;
const RUN: u64 = 2;
const DIRECTORY: u64 = 3;

type Entry<'a> = (Key, Cow<'a, Container>);

impl Children {
    /// Writes the children to a block, and returns the number of their dots.
    pub(crate) fn save(&self, out: &mut BlockWriter) -> usize {
        let Some(large) = self.large().filter(|large| large.count_dots(MIN_DOTS) >= MIN_DOTS) else {
            return write_entries(&self.scan().collect::<Vec<_>>(), out);
        };
        let blocks = large.save();
        out.body.u64((blocks.len() as u64) << 2 | DIRECTORY);
        blocks.iter().for_each(|saved| saved.write(out));
        blocks.iter().map(|saved| saved.dots).fold(0, usize::saturating_add)
    }

    /// Reads what [`save`](Self::save) wrote, without opening its blocks.
    pub(crate) fn load(r: &mut BlockReader<'_>, origin: &Origin) -> Result<Children, DecodeError> {
        let head = r.body.u64()?;
        if head & 3 != DIRECTORY {
            return read_entries(head, r, origin).map(Children::of);
        }
        Ok(Children(Form::Large(Box::new(Large::new(Blocks::read(head >> 2, r, origin.clone())?)))))
    }
}

/// Encodes entries, of which there must be at least one, as a block.
pub(super) fn write_block(entries: &[Entry<'_>]) -> Saved<Key> {
    let mut out = BlockWriter::new();
    let dots = write_entries(entries, &mut out).min(u32::MAX as usize);
    let [first, last] = [0, entries.len() - 1].map(|at| entries[at].0.clone());
    Saved { first, last, len: entries.len(), dots, block: out.finish() }
}

pub(super) fn read_block(saved: &Saved<Key>, origin: &Origin) -> Result<Vec<(Key, Container)>, DecodeError> {
    saved.block.read(|r| {
        let entries = read_entries(r.body.u64()?, r, origin)?;
        let keys = entries.first().zip(entries.last()).map(|((first, _), (last, _))| (first, last));
        if keys != Some((&saved.first, &saved.last)) || entries.len() != saved.len {
            return Err(r.body.invalid("a block does not match its directory"));
        }
        Ok(entries)
    })
}

fn write_entries(entries: &[Entry<'_>], out: &mut BlockWriter) -> usize {
    let (mut dots, mut written, mut at) = (0_usize, 0, 0);
    while at < entries.len() {
        let run = run_at(&entries[at..]);
        if run.len() < MIN_RUN {
            at += 1;
            continue;
        }
        if written < at {
            dots = dots.saturating_add(write_group(MORE, &entries[written..at], out));
        }
        write_run(&run, out);
        (dots, at) = (dots.saturating_add(run.len()), at + run.len());
        written = at;
    }
    dots.saturating_add(write_group(LAST, &entries[written..], out))
}

fn write_group(kind: u64, entries: &[Entry<'_>], out: &mut BlockWriter) -> usize {
    let mut dots = 0_usize;
    out.body.u64((entries.len() as u64) << 2 | kind);
    for (key, container) in entries {
        out.body.key(key);
        if let Some(children) = container.children() {
            dots = dots.saturating_add(children.save(out));
        }
        container.encode_own(&mut out.body);
        container.for_each_own_dot(&mut |dot| {
            dots = dots.saturating_add(1);
            out.note(dot.into());
        });
    }
    dots
}

/// Reads groups, of which the first has this `head`.
fn read_entries(
    mut head: u64,
    r: &mut BlockReader<'_>,
    origin: &Origin,
) -> Result<Vec<(Key, Container)>, DecodeError> {
    let mut entries = Vec::new();
    loop {
        let count = Some(head >> 2).filter(|count| *count <= r.body.remaining() as u64);
        let count = count.ok_or_else(|| r.body.limit("item count exceeds the remaining input"))? as usize;
        entries.reserve(count.min(1024));
        match head & 3 {
            RUN => read_run(count, &mut r.body, origin, &mut entries)?,
            DIRECTORY => return Err(r.body.invalid("a directory of blocks is among the entries")),
            _ => (0..count).try_for_each(|_| read_entry(r, origin, &mut entries))?,
        }
        if head & 3 == LAST {
            return Ok(entries);
        }
        head = r.body.u64()?;
    }
}

fn read_entry(
    r: &mut BlockReader<'_>,
    origin: &Origin,
    entries: &mut Vec<(Key, Container)>,
) -> Result<(), DecodeError> {
    let key: Key = r.body.key()?;
    let container = if key.ty.nests() {
        if origin.depth == Reader::MAX_DEPTH {
            return Err(r.body.limit("levels of nesting"));
        }
        let inner = Origin { file: Arc::clone(&origin.file), above: Some(key.ty), depth: origin.depth + 1 };
        Container::decode_own(key.ty, Children::load(r, &inner)?, &mut r.body)?
    } else {
        r.body.with_duplicate_check(DuplicateCheck::Each, |r| Container::decode(key.ty, r))?
    };
    check_entry(entries.last().map(|(last, _)| last), &key, origin.above, &r.body)?;
    let mut is_known = true;
    container.for_each_own_dot(&mut |dot| is_known &= origin.file.version().contains(dot));
    if container.is_bottom() || !is_known {
        return Err(r.body.invalid("an entry is empty, or has an event that is not in the document"));
    }
    entries.push((key, container));
    Ok(())
}

/// A list element with one plain value, which its author wrote `distance` events before its placeholder.
#[derive(Clone, Copy)]
struct Element<'a> {
    id: Dot,
    distance: u64,
    stamp: Hlc,
    value: &'a Scalar,
}

impl<'a> Element<'a> {
    fn of((key, container): &'a Entry<'_>) -> Option<Self> {
        let (Some(id), Container::Register(register)) = (key.item_name(), &**container) else { return None };
        let (dot, stamp, value) = register.only().filter(|(dot, ..)| dot.replica == id.replica)?;
        Some(Element { id, distance: id.seq.checked_sub(dot.seq)?, stamp, value })
    }
}

/// The longest run with which these entries start.
fn run_at<'a>(entries: &'a [Entry<'_>]) -> Vec<Element<'a>> {
    let mut run: Vec<Element<'_>> = Vec::new();
    for next in entries.iter().map_while(Element::of) {
        let continues = match run.as_slice() {
            [] => true,
            [first, ..] if (first.id.replica, first.distance) != (next.id.replica, next.distance) => false,
            [_] => true,
            [.., before, last] => next.id.seq - last.id.seq == last.id.seq - before.id.seq,
        };
        if !continues {
            break;
        }
        run.push(next);
    }
    run
}

fn write_run(run: &[Element<'_>], out: &mut BlockWriter) {
    out.body.u64((run.len() as u64) << 2 | RUN);
    out.body.dot(run[0].id);
    out.body.u64(run[1].id.seq - run[0].id.seq);
    out.body.u64(run[0].distance);
    for Element { id, distance, stamp, .. } in run {
        stamp.encode(&mut out.body);
        out.note(Dot::new(id.replica, id.seq - distance).into());
    }
    write_values(run, &mut out.body);
}

/// Integers are written as their differences, which are short for ids, times and measurements.
fn write_values(run: &[Element<'_>], w: &mut Writer) {
    let are_integers = run.iter().all(|element| matches!(element.value, Scalar::Int(_)));
    are_integers.encode(w);
    let mut previous = 0;
    for element in run {
        match element.value {
            Scalar::Int(n) if are_integers => w.i64(n.wrapping_sub(std::mem::replace(&mut previous, *n))),
            value => value.encode(w),
        }
    }
}

fn read_run(
    count: usize,
    r: &mut Reader<'_>,
    origin: &Origin,
    entries: &mut Vec<(Key, Container)>,
) -> Result<(), DecodeError> {
    let (first, step, distance) = (r.dot()?, r.u64()?, r.u64()?);
    let first_key = Key::item(first, ContainerType::Register);
    check_entry(entries.last().map(|(last, _)| last), &first_key, origin.above, r)?;
    let last = (count as u64).checked_sub(1).and_then(|more| more.checked_mul(step)?.checked_add(first.seq));
    if step == 0
        || distance >= first.seq
        || last.is_none_or(|last| last > origin.file.version().get(first.replica))
    {
        return Err(r.invalid("a run of elements has events that are not in the document"));
    }
    let stamps = (0..count).map(|_| Hlc::decode(r)).collect::<Result<Vec<_>, _>>()?;
    let (are_integers, mut integer) = (bool::decode(r)?, 0_i64);
    for (stamp, n) in stamps.into_iter().zip(0..) {
        let value = if are_integers {
            integer = integer.wrapping_add(r.i64()?);
            Scalar::Int(integer)
        } else {
            Scalar::decode(r)?
        };
        let id = Dot::new(first.replica, first.seq + n * step);
        let register = LwwRegister::single(Dot::new(id.replica, id.seq - distance), stamp, value);
        entries.push((Key::item(id, ContainerType::Register), Container::Register(register)));
    }
    Ok(())
}
