//! The tables of the change feed, which have one entry for each document with events.

use crdt::codec::{Reader, Writer};
use crdt::sync::Kind;
use redb::{ReadOnlyTable, ReadTransaction, WriteTransaction};

use super::Entry;
use crate::embedded::Error;
use crate::embedded::tables::checksum::{Checked, Definition, Writable};
use crate::embedded::tables::{self, INDEX, Index, META, Row};
use crate::feed::{Activity, Stamp};

/// The name of each document, by the number of its latest change.
pub(in crate::embedded) const CHANGES: Definition<u64, &str> = Definition::new("changes.checked");
/// The [`Changed`] of each document, by its number.
pub(in crate::embedded) const CHANGED: Definition<u64, &[u8]> = Definition::new("changed.checked");
/// The key in [`META`] of the number of the last change in the tables.
pub(in crate::embedded) const END: &str = "change";

pub(super) const MISMATCH: &str = "the change feed does not match the index";

/// The number of the last change in the tables.
pub(in crate::embedded) fn end(tx: &ReadTransaction) -> Result<u64, Error> {
    Ok(META.read(tx)?.get(END)?.ok_or("the row `change` is missing")?.value())
}

/// A row of [`CHANGED`].
struct Changed {
    /// The numbers of the document's first and latest change.
    created: u64,
    latest: u64,
    activity: Activity,
}

impl Changed {
    fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.raw(&self.created.to_le_bytes());
        w.raw(&self.latest.to_le_bytes());
        self.activity.write(&mut w);
        w.into_body()
    }

    fn read(bytes: &[u8]) -> Result<Self, Error> {
        let mut r = Reader::new(bytes, &[]);
        let created = u64::from_le_bytes(r.raw(8)?.try_into()?);
        let latest = u64::from_le_bytes(r.raw(8)?.try_into()?);
        // A row of format 10 ends here.
        let activity = if r.remaining() == 0 { Activity::unknown(latest) } else { Activity::read(&mut r)? };
        Ok(Changed { created, latest, activity })
    }
}

/// The activity of a document that the tables have with this kind, and the log has more of. It ends with the deletion.
pub(in crate::embedded) fn continued(kind: Kind, stored: Activity, logged: &Activity) -> Activity {
    if kind == Kind::DELETED { stored } else { stored.followed_by(logged) }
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
    activity: Activity,
}

impl Move {
    pub(in crate::embedded) fn new(before: Option<&Row>) -> Self {
        let (from, activity) = (before.map(|row| row.number), Activity::default());
        Move { from, is_reset: false, first: None, latest: None, activity }
    }

    /// Adds a change to a document whose index row is `row` before it.
    pub(in crate::embedded) fn add(&mut self, number: u64, stamp: Option<&Stamp>, row: Option<&Row>) {
        if row.is_none_or(|row| row.kind != Kind::DELETED) {
            self.activity.add(number, stamp);
        }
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
    changed: Writable<'tx, u64, &'static [u8]>,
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
        let earlier = moved.from.map(|from| self.changed.get(from)).transpose()?.flatten();
        let earlier = earlier.map(|row| Changed::read(row.value())).transpose()?;
        let mut activity = Activity::default();
        if let Some((from, earlier)) = moved.from.zip(earlier) {
            self.changes.remove(earlier.latest)?;
            activity = earlier.activity;
            if row.is_none_or(|row| row.number != from) {
                self.changed.remove(from)?;
            }
            if !moved.is_reset {
                created = earlier.created;
            }
        }
        if let Some(row) = row {
            self.changes.insert(latest, name)?;
            let activity = activity.followed_by(&moved.activity);
            self.changed.insert(row.number, &Changed { created, latest, activity }.to_bytes())?;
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
        let changed = Changed { created: change, latest: change, activity: Activity::unknown(change) };
        feed.changed.insert(doc, &changed.to_bytes())?;
    }
    meta.insert(END, end).map(drop)
}

type Readable<K> = ReadOnlyTable<K, &'static [u8]>;

/// Finds the entries of documents in a read transaction.
pub(in crate::embedded) struct Lookup {
    index: Index<Readable<&'static str>>,
    changed: Checked<Readable<u64>, u64, &'static [u8]>,
}

impl Lookup {
    pub(in crate::embedded) fn open(tx: &ReadTransaction) -> Result<Self, Error> {
        Ok(Lookup { index: INDEX.read(tx)?, changed: CHANGED.read(tx)? })
    }

    pub(super) fn entry(&self, name: &str) -> Result<Option<Entry>, Error> {
        let found = tables::find_in(&self.index, name)?.filter(|(_, row)| !row.version.is_empty());
        let Some((doc, Row { number, kind, version, .. })) = found else { return Ok(None) };
        let Changed { created, latest, activity } =
            Changed::read(self.changed.get(number)?.ok_or(MISMATCH)?.value())?;
        Ok(Some(Entry { doc, kind, version, created, latest, activity }))
    }

    pub(in crate::embedded) fn activity(&self, row: &Row) -> Result<Activity, Error> {
        let changed = self.changed.get(row.number)?.map(|bytes| Changed::read(bytes.value())).transpose()?;
        Ok(changed.map(|changed| changed.activity).unwrap_or_default())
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
