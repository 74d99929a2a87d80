//! The layout of a text in a compact file: the ids that reading and editing it need.
//!
//! Those are the ids of the visible characters, and of the first tombstone of each gap, which an insertion there names as
//! its right neighbour. Tombstones to which marks are anchored may be listed too.
//!
//! ```text
//! heads  = for each run: 2 × length + whether it has another writer; the length of a tombstone is 0
//! starts = for each run: its distance from the end of its writer's previous run
//! ```

use crdt_core::VersionVector;
use crdt_core::codec::{DecodeError, Writer};
use crdt_core::context::DotRanges;

use crate::compress::Compressed;
use crate::compress::columns::Columns;
use crate::compress::file_block::FileBlock;
use crate::text::core::Core;
use crate::text::sequence::chunk::Id;
use crate::text::sequence::{Sequence, Stretch};

pub(in crate::text) fn encode(core: &Core, anchors: &DotRanges) -> FileBlock {
    let mut writers = Vec::new();
    let mut heads = Writer::new();
    let mut starts = Writer::new();
    let mut ends = vec![0; core.replicas.iter().count()];
    let mut previous = None;
    for Stretch { first, len, deleted } in runs(core, anchors) {
        let is_other = previous.replace(first.replica) != Some(first.replica);
        if is_other {
            writers.push(core.dot(first).replica);
        }
        let shown = if deleted { 0 } else { len as u64 };
        heads.u64(shown << 1 | u64::from(is_other));
        let end = &mut ends[first.replica as usize];
        starts.i64(first.seq.wrapping_sub(*end) as i64);
        *end = first.seq + len as u64;
    }
    Columns::encode(&writers, &[heads, starts].map(|column| Compressed::numbers(column.into_body())))
}

/// The runs of the layout, each as long as possible.
fn runs(core: &Core, anchors: &DotRanges) -> Vec<Stretch> {
    let mut runs: Vec<Stretch> = Vec::new();
    for run in core.sequence.stretches() {
        if !run.deleted {
            match runs.last_mut() {
                Some(last) if !last.deleted && last.first.plus(last.len as u64) == run.first => {
                    last.len += run.len
                }
                _ => runs.push(run),
            }
            continue;
        }
        let mut others = core.span(run.first, run.len as u64);
        if runs.last().is_none_or(|last| !last.deleted) {
            runs.push(Stretch { len: 1, ..run });
            others.after += 1;
        }
        if !anchors.is_empty() && others.after < others.to {
            for anchor in anchors.parts(others).flat_map(crdt_core::Span::dots) {
                runs.push(Stretch { first: Id::new(run.first.replica, anchor.seq), len: 1, deleted: true });
            }
        }
    }
    runs
}

/// The text with this layout, as if all events of `version` had been garbage-collected.
pub(in crate::text) fn decode(
    block: &FileBlock,
    visible: &str,
    version: &VersionVector,
) -> Result<Core, DecodeError> {
    let columns = Columns::decode(block)?;
    let mut core = Core::default();
    for writer in columns.table() {
        let number = core.replicas.intern(*writer);
        core.forgotten.set(number, version.get(*writer));
    }

    let (mut writers, [mut heads, mut starts]) = columns.readers();
    let mismatch = heads.invalid("the text does not match its layout");
    let mut ends = vec![0_u64; columns.table().len()];
    let mut chars_left = visible.chars().count() as u64;
    let mut runs: Vec<Stretch> = Vec::with_capacity(heads.remaining());
    while heads.remaining() > 0 {
        let head = heads.u64()?;
        let writer = match runs.last() {
            Some(previous) if head & 1 == 0 => previous.first.replica,
            _ => writers.index()?,
        };
        let shown = head >> 1;
        let len = shown.max(1);
        let end = &mut ends[writer as usize];
        let first = end.saturating_add_signed(starts.i64()?);
        *end = first.saturating_add(len);
        if first == 0 || *end - 1 > core.forgotten.to(writer) || shown > chars_left {
            return Err(mismatch);
        }
        chars_left -= shown;
        runs.push(Stretch { first: Id::new(writer, first), len: len as usize, deleted: shown == 0 });
    }
    starts.end()?;
    if chars_left > 0 || runs.is_empty() {
        return Err(mismatch);
    }
    core.sequence = Sequence::of(&runs, visible).ok_or(mismatch)?;
    Ok(core)
}
