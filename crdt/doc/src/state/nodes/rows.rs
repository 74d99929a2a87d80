//! The rows of a block in a compact file. An edit decodes only the row that it needs.
//!
//! ```text
//! body = { last key  first key  groups }*
//! rest = plain({ bytes  nested blocks  entries  dots }*)
//! ```
//!
//! Each row starts the compact encoding anew. A block that would have one row has just its groups.

use crdt_core::codec::{DecodeError, Reader, Writer};

use super::node_ref::NodeRef;
use super::saved::Saved;
use crate::compress::Compressed;
use crate::compress::file_block::{BlockReader, BlockWriter};
use crate::state::path::Key;
use crate::text::small;

/// A row has this many maps, lists and trees. With fewer, its head and the fresh start would cost more than they save.
const NESTING_IN_ROW: usize = small(4, 1);

/// Writes entries, and returns the number of their dots.
pub(super) type WriteGroups = fn(&[NodeRef<'_>], &mut BlockWriter) -> usize;

/// Writes the entries of a block, and returns the number of their dots.
pub(super) fn write(entries: &[NodeRef<'_>], out: &mut BlockWriter, write_groups: WriteGroups) -> usize {
    let nesting = (0..entries.len()).filter(|index| entries[*index].ty().nests());
    let mut cuts = nesting.step_by(NESTING_IN_ROW).skip(1).peekable();
    if !out.mode().is_compact() || cuts.peek().is_none() {
        return write_groups(entries, out);
    }
    let mut sizes = Writer::new();
    let mut all_dots = 0_usize;
    let mut start = 0;
    for end in cuts.chain([entries.len()]) {
        let bytes_before = out.body.len();
        let nested_before = out.nested_len();
        out.body = std::mem::take(&mut out.body).in_compact();
        out.body.key(&*entries[end - 1].key());
        out.body.key(&*entries[start].key());
        let dots = write_groups(&entries[start..end], out).min(u32::MAX as usize);
        for size in [out.body.len() - bytes_before, out.nested_len() - nested_before, end - start, dots] {
            sizes.u64(size as u64);
        }
        all_dots = all_dots.saturating_add(dots);
        start = end;
    }
    Compressed::plain(sizes.into_body()).encode(&mut out.rest);
    all_dots
}

/// Starts to read a row, and returns its first and its last key.
pub(super) fn begin(body: &mut Reader<'_>) -> Result<(Key, Key), DecodeError> {
    body.end_compact();
    *body = body.clone().in_compact();
    let last = body.key()?;
    Ok((body.key()?, last))
}

/// Makes a block of each row.
pub(super) fn split(block: &Saved<Key>, r: &mut BlockReader<'_>) -> Result<Vec<Saved<Key>>, DecodeError> {
    let mismatch = r.body.invalid("a block does not match its directory");
    let sizes = Compressed::read(&mut r.rest)?;
    let mut sizes = Reader::new(&sizes, &[]);
    let mut rows: Vec<Saved<Key>> = Vec::with_capacity(sizes.remaining() / 4);
    while sizes.remaining() > 0 {
        let mut size = || u32::try_from(sizes.u64()?).map_err(|_| sizes.limit("entries of a block"));
        let [bytes, nested, len, dots] = [size()?, size()?, size()?, size()?].map(|size| size as usize);
        let (first, last) = begin(&mut r.body.clone())?;
        let follows = rows.last().map_or(first == block.first, |previous| previous.last < first);
        if !follows || first > last {
            return Err(mismatch);
        }
        rows.push(Saved { first, last, len, dots, block: r.take_row(bytes, nested)? });
    }
    if rows.last().is_none_or(|row| row.last != block.last) {
        return Err(mismatch);
    }
    Ok(rows)
}
