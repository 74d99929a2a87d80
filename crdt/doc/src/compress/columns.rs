//! [`Columns`]: a block of a compact file whose values are stored by kind, because similar values compress better.
//!
//! ```text
//! body = the number of writers that the values name
//! rest = plain(their indexes in the block's sorted table, in as few bits as that table needs)  packed column*
//! ```

use crdt_core::ReplicaId;
use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::sort::LeanSort;

use super::Compressed;
use super::file_block::{BlockWriter, FileBlock, SaveMode};

/// The decompressed columns of a block.
#[derive(Debug)]
pub(crate) struct Columns<const N: usize> {
    table: Vec<ReplicaId>,
    writers: Vec<u32>,
    columns: [Vec<u8>; N],
}

impl<const N: usize> Columns<N> {
    /// Encodes a column of writers and some others.
    pub(crate) fn encode(writers: &[ReplicaId], columns: &[Compressed; N]) -> FileBlock {
        let mut table = writers.to_vec();
        table.lean_sort_unstable();
        table.dedup();

        let width = bits_for(&table);
        let mut bytes = Vec::new();
        let mut pending = 0_u64;
        let mut filled = 0;
        for writer in writers {
            pending |= (table.partition_point(|id| id < writer) as u64) << filled;
            filled += width;
            while filled >= 8 {
                bytes.push(pending as u8);
                pending >>= 8;
                filled -= 8;
            }
        }
        if filled > 0 {
            bytes.push(pending as u8);
        }

        let mut out = BlockWriter::after(Writer::with_table(table)).in_mode(SaveMode::Canonical);
        out.body.u64(writers.len() as u64);
        Compressed::plain(bytes).encode(&mut out.rest);
        for column in columns {
            column.encode(&mut out.rest);
        }
        out.finish()
    }

    pub(crate) fn decode(block: &FileBlock) -> Result<Self, DecodeError> {
        block.read(|r| {
            let table = r.table().to_vec();
            let writers = read_indexes(&Compressed::read(&mut r.rest)?, r.body.u64()?, &table)?;
            let mut columns = [const { Vec::new() }; N];
            for column in &mut columns {
                *column = Compressed::read(&mut r.rest)?.into_owned();
            }
            Ok(Columns { table, writers, columns })
        })
    }

    /// The writers that the block names, each once.
    pub(crate) fn table(&self) -> &[ReplicaId] {
        &self.table
    }

    pub(crate) fn readers(&self) -> (WriterReader<'_>, [Reader<'_>; N]) {
        let writers = WriterReader { table: &self.table, indexes: self.writers.iter() };
        (writers, self.columns.each_ref().map(|column| Reader::new(column, &[])))
    }
}

/// Reads the column of writers.
#[derive(Debug)]
pub(crate) struct WriterReader<'a> {
    table: &'a [ReplicaId],
    indexes: std::slice::Iter<'a, u32>,
}

impl WriterReader<'_> {
    /// The index of the next writer in the [table](Columns::table).
    pub(crate) fn index(&mut self) -> Result<u32, DecodeError> {
        self.indexes.next().copied().ok_or(DecodeError::UnexpectedEnd { at: 0 })
    }

    pub(crate) fn id(&mut self) -> Result<ReplicaId, DecodeError> {
        Ok(self.table[self.index()? as usize])
    }
}

/// An index takes at least one bit, so that a few bytes cannot stand for any number of them.
fn bits_for(table: &[ReplicaId]) -> u32 {
    table.len().next_power_of_two().ilog2().max(1)
}

fn read_indexes(bytes: &[u8], count: u64, table: &[ReplicaId]) -> Result<Vec<u32>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    if !table.is_sorted_by(|a, b| a < b) {
        return Err(r.invalid("the writers of a block must be sorted"));
    }
    let width = bits_for(table);
    let mut indexes = Vec::with_capacity(bytes.len());
    let mut pending = 0_u64;
    let mut filled = 0;
    for _ in 0..count {
        while filled < width {
            pending |= u64::from(r.u8()?) << filled;
            filled += 8;
        }
        let index = pending & ((1 << width) - 1);
        if index >= table.len() as u64 {
            return Err(r.invalid("replica index out of range"));
        }
        indexes.push(index as u32);
        pending >>= width;
        filled -= width;
    }
    r.end()?;
    Ok(indexes)
}
