//! Upgrades stores of earlier formats. One of format 10 or 11 only gets the new number. One of format 8, whose rows had no
//! checksums, is copied into a new database.

use crdt::VersionVector;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Kind};
use redb::{
    Database, Key, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, TableError, Value,
};

use super::quarantine::Report;
use super::rebuild::Target;
use crate::embedded::files::LOG_FILES;
use crate::embedded::outbox::{EDITS, ELSEWHERE};
use crate::embedded::tables::checksum::Definition;
use crate::embedded::tables::{self, DELTAS, INDEX, META, PIECES, Row, WHOLE};
use crate::embedded::wal::replay::{self, Reports};
use crate::embedded::wal::{self, Generations, Scan};
use crate::embedded::{Error, StoreState};
use crate::storage::Record;

/// By name: why a document could not be read.
const QUARANTINE_8: TableDefinition<'_, &str, &str> = TableDefinition::new("quarantine");
/// The size of the head of a log record: generation, length and checksum.
const HEAD: usize = 16;

/// Upgrades a database of format 10 or 11 in one transaction, and leaves any other as it is.
pub(in crate::embedded) fn upgrade(db: &Database, state: &StoreState) -> Result<(), Error> {
    let format = tables::format(db)?;
    if !(tables::FIRST_CHECKED..tables::FORMAT).contains(&format) {
        return Ok(());
    }
    tracing::info!(from = format, to = tables::FORMAT, "upgrading the format of the store");
    let tx = tables::begin(db)?;
    tables::set_format(&tx)?;
    tx.commit()?;
    state.health().check()
}

/// Copies the tables and the log of an old store into an empty one. `logs` has the bytes of the halves of the log. Returns
/// whether everything could be copied.
pub(in crate::embedded) fn copy(
    old: &Database,
    logs: &[Vec<u8>; 2],
    new: &Target<'_>,
) -> Result<bool, Error> {
    let old = old.begin_read()?;
    copy_table(&old, new, &DELTAS)?;
    copy_table(&old, new, &PIECES)?;
    copy_table(&old, new, &WHOLE)?;
    copy_table(&old, new, &ELSEWHERE)?;
    copy_table(&old, new, &EDITS)?;
    let (rows, mut reports) = listed(&old)?;
    let mut suspects = SortedSet::new();
    each_row(&old, QUARANTINE_8, |name, _| {
        suspects.insert(name.to_owned());
        Ok(())
    })?;
    new.index(&rows, |doc| suspects.contains(doc.as_str()))?;
    replay::report(new.db, &reports)?;

    let meta = old.open_table(META.unchecked())?;
    let get = |key: &str| -> Result<_, Error> { Ok(meta.get(key)?.map(|value| value.value())) };
    let last_used = old.open_table(DELTAS.unchecked())?.last()?.map(|(key, _)| key.value().0);
    let next_number = rows.values().map(|row| row.number).chain(last_used).max().map(|last| last + 1);
    let kept = [
        (tables::ID, get(tables::ID)?),
        (tables::COMPACTING, get(tables::COMPACTING)?),
        (tables::NUMBER, get(tables::NUMBER)?.max(next_number)),
    ];
    new.fill(&META, |meta| {
        kept.into_iter().try_for_each(|(key, value)| value.map_or(Ok(()), |value| meta.push(key, value)))
    })?;

    let mut scan = scan_logs(&old, logs)?;
    // A store got its id only after both halves had their full size.
    if get(tables::ID)?.is_some() && get(tables::NEXT)?.is_some() {
        for (file, _) in LOG_FILES.iter().zip(logs).filter(|(_, bytes)| (bytes.len() as u64) < wal::LOG_BYTES)
        {
            scan.lost =
                Some(format!("{file} is missing or truncated, so the latest durable edits may be lost"));
        }
    }
    let (records, lost) = replay::applicable(new.db, scan)?;
    replay::report(new.db, &lost)?;
    tables::put(new.db, records.iter(), Generations::unused())?;
    reports.extend(lost);
    Ok(reports.is_empty())
}

/// Visits the name and kind of every document in the tables and the log of an old store.
pub(in crate::embedded) fn each_kind(
    old: &Database,
    logs: &[Vec<u8>; 2],
    visit: impl Fn(&str, Kind) -> Result<(), Error>,
) -> Result<(), Error> {
    let old = old.begin_read()?;
    each_row(&old, INDEX.unchecked(), |name, (_, kind, ..)| visit(name, Kind(kind)))?;
    scan_logs(&old, logs)?.records.iter().try_for_each(|record| visit(record.doc.as_str(), record.kind))
}

/// Reads the records that are not in the tables yet.
fn scan_logs(old: &ReadTransaction, logs: &[Vec<u8>; 2]) -> Result<Scan, Error> {
    let (meta, mut scan) = (old.open_table(META.unchecked())?, Scan::default());
    for key in [tables::LOG, tables::NEXT] {
        let Some(generation) = meta.get(key)? else { continue };
        for (file, bytes) in LOG_FILES.iter().zip(logs) {
            read_log(&mut scan, file, bytes, generation.value());
        }
    }
    Ok(scan)
}

/// Visits the rows of a table, if it exists.
fn each_row<K: Key + 'static, V: Value + 'static>(
    old: &ReadTransaction,
    table: TableDefinition<'_, K, V>,
    mut visit: impl FnMut(K::SelfType<'_>, V::SelfType<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let table = match old.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(()),
        table => table?,
    };
    for entry in table.iter()? {
        let (key, value) = entry?;
        visit(key.value(), value.value())?;
    }
    Ok(())
}

fn copy_table<K: Key + 'static, V: Value + 'static>(
    old: &ReadTransaction,
    new: &Target<'_>,
    table: &Definition<K, V>,
) -> Result<(), Error> {
    new.fill(table, |batch| each_row(old, table.unchecked(), |key, value| batch.push(key, value)))
}

/// The index rows of all documents, and reports about those that are invalid.
fn listed(old: &ReadTransaction) -> Result<(SortedMap<DocId, Row>, Reports), Error> {
    let (mut rows, mut reports) = (SortedMap::new(), Reports::new());
    each_row(old, INDEX.unchecked(), |name, value| {
        match tables::found(name, value) {
            Ok((doc, row)) => drop(rows.insert(doc, row)),
            Err(error) => reports.push((name.to_owned(), Report::new(error, VersionVector::new()))),
        }
        Ok(())
    })?;
    Ok((rows, reports))
}

/// Reads the records of a generation. These logs did not note how far they were durable, so an invalid record counts as damage
/// if a valid one follows it.
fn read_log(scan: &mut Scan, file: &str, bytes: &[u8], generation: u64) {
    let mut at = 0;
    while let Some((start, (record, end))) =
        (at..bytes.len()).find_map(|start| Some((start, record_at(bytes, generation, start)?)))
    {
        if start > at {
            scan.lost = Some(format!("{file} is damaged, and durable edits in it may be lost"));
        }
        scan.records.push(record);
        at = end;
    }
}

/// The record at an offset, and the offset of its end.
fn record_at(bytes: &[u8], generation: u64, at: usize) -> Option<(Record, usize)> {
    let (head, rest) = bytes.get(at..)?.split_at_checked(HEAD)?;
    let (head, expected) = head.split_last_chunk()?;
    let len = head.strip_prefix(&generation.to_le_bytes())?.first_chunk().copied().map(u32::from_le_bytes)?;
    let content = rest.get(..len as usize)?;
    let mut sum = crc32fast::Hasher::new();
    sum.update(head);
    sum.update(content);
    let (name_len, rest) =
        content.split_first().filter(|_| sum.finalize() == u32::from_le_bytes(*expected))?;
    Some((wal::parse(rest, usize::from(*name_len))?, at + HEAD + content.len()))
}
