//! The tables of the change feed, which have one entry for each document with events.

use redb::{ReadOnlyTable, ReadTransaction, WriteTransaction};

use super::Entry;
use crate::embedded::Error;
use crate::embedded::tables::checksum::{Checked, Definition, Writable};
use crate::embedded::tables::{self, INDEX, Index, META, Row};

/// The name of each document, by the number of its latest change.
pub(in crate::embedded) const CHANGES: Definition<u64, &str> = Definition::new("changes.checked");
/// By document number: the numbers of its first and its latest change.
pub(in crate::embedded) const CHANGED: Definition<u64, (u64, u64)> = Definition::new("changed.checked");
/// The key in [`META`] of the number of the last change in the tables.
pub(in crate::embedded) const END: &str = "change";

pub(super) const MISMATCH: &str = "the change feed does not match the index";

/// The number of the last change in the tables.
pub(in crate::embedded) fn end(tx: &ReadTransaction) -> Result<u64, Error> {
    Ok(META.read(tx)?.get(END)?.ok_or("the row `change` is missing")?.value())
}

/// How one checkpoint moves a document's entry.
#[derive(Debug)]
pub(in crate::embedded) struct Move {
    /// The document's number before the checkpoint, if it had one.
    from: Option<u64>,
    /// Whether the document was quarantined, so that it counts as new when it is back.
    is_reset: bool,
    /// The numbers of its first change with content since then, and of its latest change.
    first: Option<u64>,
    latest: Option<u64>,
}

impl Move {
    pub(in crate::embedded) fn new(before: Option<&Row>) -> Self {
        Move { from: before.map(|row| row.number), is_reset: false, first: None, latest: None }
    }

    pub(in crate::embedded) fn add(&mut self, number: u64) {
        self.first.get_or_insert(number);
        self.latest = Some(number);
    }

    pub(in crate::embedded) fn reset(&mut self) {
        (self.is_reset, self.first) = (true, None);
    }
}

/// The feed's tables in a write transaction.
pub(in crate::embedded) struct Tables<'tx> {
    changes: Writable<'tx, u64, &'static str>,
    changed: Writable<'tx, u64, (u64, u64)>,
}

impl<'tx> Tables<'tx> {
    pub(in crate::embedded) fn open(tx: &'tx WriteTransaction) -> Result<Self, Error> {
        Ok(Tables { changes: CHANGES.write(tx)?, changed: CHANGED.write(tx)? })
    }

    /// Moves the entry of a document whose index row is now `row`.
    pub(in crate::embedded) fn update(
        &mut self,
        name: &str,
        moved: &Move,
        row: Option<&Row>,
    ) -> Result<(), Error> {
        let Some(latest) = moved.latest else { return Ok(()) };
        let row = row.filter(|row| !row.version.is_empty());
        let mut created = moved.first.unwrap_or(latest);
        let earlier =
            moved.from.map(|from| self.changed.get(from)).transpose()?.flatten().map(|row| row.value());
        if let Some((from, (first, previous))) = moved.from.zip(earlier) {
            self.changes.remove(previous)?;
            if row.is_none_or(|row| row.number != from) {
                self.changed.remove(from)?;
            }
            if !moved.is_reset {
                created = first;
            }
        }
        if let Some(row) = row {
            self.changes.insert(latest, name)?;
            self.changed.insert(row.number, (created, latest))?;
        }
        Ok(())
    }
}

/// Gives each document in the index an entry, in the order of their names. The feed must be empty.
pub(in crate::embedded) fn add_all(tx: &WriteTransaction) -> Result<(), Error> {
    let (index, mut meta, mut feed) = (INDEX.write(tx)?, META.write(tx)?, Tables::open(tx)?);
    let (mut numbers, mut end) = (Vec::new(), 0);
    for entry in index.iter()? {
        let (name, row) = entry?;
        let row = Row::read(row.value())?;
        if !row.version.is_empty() {
            end += 1;
            feed.changes.insert(end, name.value())?;
            numbers.push((row.number, end));
        }
    }
    numbers.sort_unstable(); // so that each page is written once
    for (doc, change) in numbers {
        feed.changed.insert(doc, (change, change))?;
    }
    meta.insert(END, end).map(drop)
}

type Readable<K> = ReadOnlyTable<K, &'static [u8]>;

/// Finds the entries of documents in a read transaction.
pub(super) struct Lookup {
    index: Index<Readable<&'static str>>,
    changed: Checked<Readable<u64>, u64, (u64, u64)>,
}

impl Lookup {
    pub(super) fn open(tx: &ReadTransaction) -> Result<Self, Error> {
        Ok(Lookup { index: INDEX.read(tx)?, changed: CHANGED.read(tx)? })
    }

    pub(super) fn entry(&self, name: &str) -> Result<Option<Entry>, Error> {
        let found = tables::find_in(&self.index, name)?.filter(|(_, row)| !row.version.is_empty());
        let Some((doc, Row { number, kind, version, .. })) = found else { return Ok(None) };
        let (created, latest) = self.changed.get(number)?.ok_or(MISMATCH)?.value();
        Ok(Some(Entry { doc, kind, version, created, latest }))
    }
}

/// Checks that the feed has one entry for each document with events, and nothing else.
#[cfg(any(test, feature = "tools", feature = "simulation"))]
pub(in crate::embedded) fn check(tx: &ReadTransaction) -> Result<(), Error> {
    let (lookup, changes, end) = (Lookup::open(tx)?, CHANGES.read(tx)?, end(tx)?);
    let mut entries = 0;
    for row in lookup.index.iter()? {
        let (name, _) = row?;
        let Some(Entry { created, latest, .. }) = lookup.entry(name.value())? else { continue };
        let is_listed = changes.get(latest)?.is_some_and(|listed| listed.value() == name.value());
        if !is_listed || created > latest || latest > end {
            return Err(MISMATCH.into());
        }
        entries += 1;
    }
    if changes.len()? == entries && lookup.changed.len()? == entries { Ok(()) } else { Err(MISMATCH.into()) }
}
