//! [`Segment`]: the operations that a save has appended to the past of a text, without opening that past.
//!
//! ```text
//! body = count { first event  length  flags u8  ( [left] [right] | target ) }*  deleted: string
//! ```
//!
//! Inserted text is not stored, because it is either still visible or among the deleted text.

use crdt_core::codec::{DecodeError, Reader};
use crdt_core::{Dot, VersionVector};

use crate::compress::file_block::{BlockWriter, FileBlock, SaveMode};
use crate::text::gc::erase::ERASED;
use crate::text::oplog::op::Op;

const LEFT: u8 = 1;
const RIGHT: u8 = 2;
const DELETE: u8 = 4;
const DELETE_BACK: u8 = 5;

#[derive(Debug, Default)]
pub(in crate::text) struct Segment {
    /// In the order in which they were applied.
    ops: Vec<(Dot, Op<'static>)>,
    /// The character that each deleting event has deleted.
    deleted: String,
}

impl Segment {
    pub(in crate::text) fn new<'a>(ops: impl Iterator<Item = (Dot, Op<'a>)>, deleted: &str) -> Segment {
        let blank = |(at, op)| match op {
            Op::Insert { left, right, len, .. } => (at, Op::Insert { left, right, text: "", len }),
            Op::Delete { target, len, back } => (at, Op::Delete { target, len, back }),
        };
        Segment { ops: ops.map(blank).collect(), deleted: deleted.to_owned() }
    }

    pub(super) fn ops(&self) -> &[(Dot, Op<'static>)] {
        &self.ops
    }

    pub(super) fn deleted(&self) -> &str {
        &self.deleted
    }

    pub(super) fn without_deleted_text(self) -> Segment {
        Segment { deleted: self.deleted.chars().map(|_| ERASED).collect(), ..self }
    }

    pub(super) fn encode(&self) -> FileBlock {
        let mut out = BlockWriter::new().in_mode(SaveMode::Quick);
        out.body.u64(self.ops.len() as u64);
        for (at, op) in &self.ops {
            let (flags, named) = match *op {
                Op::Insert { left, right, .. } => {
                    (left.map_or(0, |_| LEFT) | right.map_or(0, |_| RIGHT), [left, right])
                }
                Op::Delete { target, back, .. } => {
                    (if back { DELETE_BACK } else { DELETE }, [Some(target), None])
                }
            };
            out.note(op.events(*at));
            out.body.dot(*at);
            out.body.u64(op.len());
            out.body.u8(flags);
            for dot in named.into_iter().flatten() {
                out.body.dot(dot);
            }
        }
        out.body.str(&self.deleted);
        out.finish()
    }

    pub(super) fn decode(block: &FileBlock, version: &VersionVector) -> Result<Segment, DecodeError> {
        block.read(|r| {
            let mut ops = Vec::new();
            for _ in 0..r.body.count(3)? {
                ops.push(decode_op(&mut r.body, version)?);
            }
            Ok(Segment { ops, deleted: r.body.str()?.to_owned() })
        })
    }
}

fn decode_op(r: &mut Reader<'_>, version: &VersionVector) -> Result<(Dot, Op<'static>), DecodeError> {
    let at = r.dot()?;
    let len = r.u64()?;
    if len == 0 || at.seq.saturating_add(len - 1) > version.get(at.replica) {
        return Err(r.invalid("the operations of a text have invalid events"));
    }
    let op = match r.u8()? {
        flags @ ..DELETE => {
            let left = if flags & LEFT != 0 { Some(r.dot()?) } else { None };
            let right = if flags & RIGHT != 0 { Some(r.dot()?) } else { None };
            Op::Insert { left, right, text: "", len }
        }
        DELETE => Op::Delete { target: r.dot()?, len, back: false },
        DELETE_BACK if len > 1 => Op::Delete { target: r.dot()?, len, back: true },
        _ => return Err(r.invalid("unknown kind of operation")),
    };
    Ok((at, op))
}
