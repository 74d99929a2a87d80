//! The range fingerprints and sketches that anti-entropy compares, stored next to the documents.
//!
//! They are updated in the same transaction as the rows that they summarize, so neither a start nor a new
//! link has to look at every document. Fingerprints are kept for each large *folder*, which is a prefix of a
//! name that ends in `/` or `:`. The empty folder contains all documents.

use crdt::internal::sorted::{Entry, SortedMap, SortedSet};
use crdt::sync::reconcile::{Item, Total};
use crdt::sync::sketch::Sketch;
use crdt::sync::{DocId, Fleet};
use redb::{Database, ReadTransaction, ReadableDatabase, ReadableTable, WriteTransaction};

use super::checksum::{Checked, Definition, Writable};
use super::{ByName, INDEX, Index};
use crate::embedded::{Error, tables};
use crate::lanes::{LANES, lane};

/// The number of each folder that has totals.
pub(in crate::embedded) const FOLDERS: Definition<&str, u64> = Definition::new("folders.checked");
/// By number of the folder, lane and [part](DocId::bucket): the count and the sum of a [`Total`].
pub(in crate::embedded) const SUMS: Definition<Key, (u64, u128)> = Definition::new("sums.checked");
/// By lane, if the daemon belongs to a fleet.
pub(in crate::embedded) const SKETCHES: Definition<u8, &[u8]> = Definition::new("sketches.checked");

type Key = (u64, u8, u64);

const IS_TEST: bool = cfg!(any(test, feature = "simulation"));
/// A folder gets totals once it has this many documents. Fewer are listed in about a millisecond.
const LARGE: usize = if IS_TEST { 2 } else { 2048 };
/// One of so many new documents has its folders counted.
const COUNT_EVERY: u64 = if IS_TEST { 1 } else { 256 };
/// Folders that are nested deeper get no totals, since each one makes an edit cost a row more.
const DEEPEST: usize = 4;

/// The totals of the documents of a lane, by part.
pub(in crate::embedded) type Totals = SortedMap<u64, Total>;

/// The folders of a document that may have totals, the outermost first.
fn folders(doc: &DocId) -> impl Iterator<Item = &str> {
    let name = doc.as_str();
    let ends = name.match_indices(['/', ':']).map(|(at, _)| at + 1).take(DEEPEST);
    [0].into_iter().chain(ends).filter_map(|end| name.get(..end))
}

/// The sums in a write transaction. Nothing is written before [`finish`](Self::finish).
pub(in crate::embedded) struct Sums<'tx> {
    folders: Writable<'tx, &'static str, u64>,
    sums: Writable<'tx, Key, (u64, u128)>,
    sketches: Writable<'tx, u8, &'static [u8]>,
    /// What was read of these tables, and changed since.
    numbers: SortedMap<String, Option<u64>>,
    totals: SortedMap<Key, Total>,
    sketched: SortedMap<u8, Option<Sketch>>,
    /// Folders that may have become large.
    grown: SortedSet<String>,
}

impl<'tx> Sums<'tx> {
    pub(in crate::embedded) fn open(tx: &'tx WriteTransaction) -> Result<Self, Error> {
        let (folders, sums, sketches) = (FOLDERS.write(tx)?, SUMS.write(tx)?, SKETCHES.write(tx)?);
        let (numbers, totals, sketched, grown) = Default::default();
        Ok(Sums { folders, sums, sketches, numbers, totals, sketched, grown })
    }

    /// A document's row has changed; it has no item while it has no events.
    pub(in crate::embedded) fn change(
        &mut self,
        doc: &DocId,
        old: Option<Item>,
        new: Option<Item>,
    ) -> Result<(), Error> {
        for folder in folders(doc) {
            let Some(number) = self.number(folder)? else {
                if old.is_none() && is_counted(doc) {
                    self.grown.insert(folder.to_owned());
                }
                continue;
            };
            let total = self.total(number, doc)?;
            old.iter().for_each(|old| total.take(old));
            new.iter().for_each(|new| total.add(new));
        }
        let sketch = match self.sketched.entry(lane(doc)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unread) => unread.insert(read_sketch(&self.sketches, lane(doc))?),
        };
        if let Some(sketch) = sketch {
            old.into_iter().for_each(|old| sketch.remove(old));
            new.into_iter().for_each(|new| sketch.add(new));
        }
        Ok(())
    }

    fn number(&mut self, folder: &str) -> Result<Option<u64>, Error> {
        if let Some(number) = self.numbers.get(folder) {
            return Ok(*number);
        }
        let number = self.folders.get(folder)?.map(|number| number.value());
        self.numbers.insert(folder.to_owned(), number);
        Ok(number)
    }

    fn total(&mut self, number: u64, doc: &DocId) -> Result<&mut Total, Error> {
        Ok(match self.totals.entry((number, lane(doc), doc.bucket())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unread) => {
                let stored = self.sums.get(*unread.key())?.map(|total| read_total(total.value()));
                unread.insert(stored.unwrap_or_default())
            }
        })
    }

    /// Forgets all sums and makes them anew, from each document: for a new store, one of an older format, or after damage.
    pub(in crate::embedded) fn recount(mut self, index: &Index<impl ByName>) -> Result<(), Error> {
        for lane in 0..LANES as u8 {
            let fleet = read_sketch(&self.sketches, lane)?.map(|sketch| sketch.fleet());
            self.sketched.insert(lane, fleet.map(Sketch::new));
        }
        (self.numbers, self.totals, self.grown) = Default::default();
        self.sums.clear()?;
        self.folders.clear()?;
        self.folders.insert("", 0)?;
        each_item(index, "", |doc, item| self.change(doc, None, Some(item)))?;
        self.finish(index)
    }

    /// Writes what has changed, and the totals of folders that have become large. `index` must have all changes.
    pub(in crate::embedded) fn finish(mut self, index: &Index<impl ByName>) -> Result<(), Error> {
        for folder in std::mem::take(&mut self.grown) {
            if tables::rows(index, &folder)?.take(LARGE).try_fold(0, |n, row| row.map(|_| n + 1))? == LARGE {
                let number = self.folders.len()?;
                self.folders.insert(folder.as_str(), number)?;
                each_item(index, &folder, |doc, item| self.total(number, doc).map(|total| total.add(&item)))?;
            }
        }
        for (key, total) in self.totals {
            if total.count == 0 {
                self.sums.remove(key)?;
            } else {
                self.sums.insert(key, (total.count as u64, total.sum))?;
            }
        }
        for (lane, sketch) in self.sketched.into_iter().filter_map(|(lane, sketch)| Some((lane, sketch?))) {
            self.sketches.insert(lane, &sketch.to_bytes()[..])?;
        }
        Ok(())
    }
}

/// Whether the folders of a document are counted when it is new. Its part depends on other bits.
fn is_counted(doc: &DocId) -> bool {
    (doc.name_hash() >> 16).is_multiple_of(COUNT_EVERY)
}

/// Visits the documents of a folder, except those without events.
fn each_item(
    index: &Index<impl ByName>,
    folder: &str,
    mut visit: impl FnMut(&DocId, Item) -> Result<(), Error>,
) -> Result<(), Error> {
    for found in tables::rows(index, folder)? {
        let (doc, row) = found?;
        row.item(&doc).map_or(Ok(()), |item| visit(&doc, item))?;
    }
    Ok(())
}

pub(in crate::embedded) fn read_total((count, sum): (u64, u128)) -> Total {
    Total { count: count as usize, sum }
}

/// A sketch that cannot be decoded counts as none, and the next start makes it anew.
fn read_sketch(
    sketches: &Checked<impl ReadableTable<u8, &'static [u8]>, u8, &'static [u8]>,
    lane: u8,
) -> Result<Option<Sketch>, Error> {
    Ok(sketches.get(lane)?.and_then(|bytes| Sketch::from_bytes(bytes.value()).ok()))
}

fn read_sketches(tx: &ReadTransaction) -> Result<Vec<Sketch>, Error> {
    let kept = SKETCHES.read(tx)?;
    (0..LANES as u8).filter_map(|lane| read_sketch(&kept, lane).transpose()).collect()
}

/// The totals of a folder in a lane; `None` if it is not a large folder.
pub(in crate::embedded) fn totals(
    tx: &ReadTransaction,
    folder: &str,
    lane: u8,
) -> Result<Option<Totals>, Error> {
    let Some(number) = FOLDERS.read(tx)?.get(folder)?.map(|number| number.value()) else {
        return Ok(None);
    };
    let mut totals = Totals::new();
    for entry in SUMS.read(tx)?.range((number, lane, 0)..=(number, lane, u64::MAX))? {
        let (key, total) = entry?;
        totals.insert(key.value().2, read_total(total.value()));
    }
    Ok(Some(totals))
}

/// The sketch of each lane for this fleet, or none. They are kept up to date from now on. Looks at each document only if the
/// last start was not in the same fleet.
pub(in crate::embedded) fn sketches(db: &Database, fleet: Option<Fleet>) -> Result<Vec<Sketch>, Error> {
    let read = read_sketches(&db.begin_read()?)?;
    let mut made: Vec<Sketch> = fleet.into_iter().flat_map(|fleet| vec![Sketch::new(fleet); LANES]).collect();
    if read.iter().map(Sketch::fleet).eq(made.iter().map(Sketch::fleet)) {
        return Ok(read);
    }
    let tx = tables::begin(db)?;
    {
        let (index, mut kept) = (INDEX.write(&tx)?, SKETCHES.write(&tx)?);
        if fleet.is_some() {
            sketch_all(&index, &mut made)?;
        }
        kept.clear()?;
        for (lane, sketch) in (0..).zip(&made) {
            kept.insert(lane, &sketch.to_bytes()[..])?;
        }
    }
    tx.commit()?;
    tables::flush_freed_pages(db)?;
    Ok(made)
}

fn sketch_all(index: &Index<impl ByName>, sketches: &mut [Sketch]) -> Result<(), Error> {
    each_item(index, "", |doc, item| {
        sketches.get_mut(usize::from(lane(doc))).into_iter().for_each(|sketch| sketch.add(item));
        Ok(())
    })
}

/// How many sums differ from those of the documents.
#[cfg(any(test, feature = "tools", feature = "simulation"))]
pub(in crate::embedded) fn wrong(tx: &ReadTransaction) -> Result<usize, Error> {
    let (index, mut wrong) = (INDEX.read(tx)?, 0);
    for entry in FOLDERS.read(tx)?.iter()? {
        let (folder, mut right) = (entry?.0.value().to_owned(), [const { Totals::new() }; LANES]);
        each_item(&index, &folder, |doc, item| {
            right[usize::from(lane(doc))].entry(doc.bucket()).or_default().add(&item);
            Ok(())
        })?;
        for (lane, right) in (0..).zip(right) {
            // A range keeps its row when its last document goes into quarantine.
            let mut stored = totals(tx, &folder, lane)?.unwrap_or_default();
            stored.retain(|_, total| *total != Total::default());
            wrong += usize::from(stored != right);
        }
    }
    let read = read_sketches(tx)?;
    let mut right: Vec<Sketch> = read.iter().map(|sketch| Sketch::new(sketch.fleet())).collect();
    sketch_all(&index, &mut right)?;
    Ok(wrong + usize::from(read != right))
}
