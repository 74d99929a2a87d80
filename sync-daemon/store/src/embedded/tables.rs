//! The tables in the redb database: their schema, the queries on them, and the transaction of a checkpoint.

pub(super) mod checksum;
pub(super) mod fingerprints;
pub(super) mod panic_guard;
pub(super) mod redb_file;
pub(super) mod shared;

use std::ops::{Bound, RangeInclusive};

use crdt::doc::AnyDoc;
use crdt::internal::sorted::{Entry, SortedMap};
use crdt::sync::reconcile::{Item, VersionHash};
use crdt::sync::{DocId, Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, Span, VersionVector};
use redb::{Database, ReadTransaction, ReadableDatabase, ReadableTable, TableHandle, WriteTransaction};

use super::feed::{self, timelines};
use super::outbox::{self, OutboxState};
use super::recovery::quarantine::{self, Report};
use super::retention::Retention;
use super::retention::marks::{self, Authors};
use super::wal::Generations;
use super::{Error, OUTBOX, RESET, SIDE, side};
use crate::lanes::lane;
use crate::storage::Record;
use checksum::{Checked, Definition, Writable};
use fingerprints::Sums;

pub(super) const META: Definition<&str, u64> = Definition::new("meta.checked");
pub(super) const INDEX: Definition<&str, Value<'static>> = Definition::new("index.checked");
pub(super) const DELTAS: Definition<(u64, u64), &[u8]> = Definition::new("deltas.checked");
/// The snapshot of a document, in pieces. The key is the document's number, the snapshot's serial number
/// ("turn"), and the piece's number.
pub(super) const PIECES: Definition<(u64, u64, u64), &[u8]> = Definition::new("pieces.checked");
/// By document number: the turn of the valid snapshot, its number of pieces, and the last delta that it
/// replaces.
pub(super) const WHOLE: Definition<u64, (u64, u64, u64)> = Definition::new("whole.checked");
/// The names of all documents in the order in which peers compare them: by lane, and by [place](DocId::name_hash).
pub(super) const PLACES: Definition<(u8, u64, &str), ()> = Definition::new("places.checked");
pub(super) const FORMAT: u64 = 12;
/// The format of release 0.1.0, whose rows have no checksums.
pub(super) const UNCHECKED: u64 = 8;
/// The first format of a release whose rows have checksums. Format 11 adds documents in blocks and the writers in the
/// change feed. Format 12 adds compact deltas.
pub(super) const FIRST_CHECKED: u64 = 10;
/// A smaller document loads quickly in any form.
const BLOCKS_AFTER_BYTES: usize = 32 << 10;
/// Applying more deltas than this takes longer than loading the snapshot before them.
const MAX_QUICK_DELTAS: u64 = 64;
/// The number of the format.
pub(super) const FORMAT_KEY: &str = "format";
/// The fields of [`Generations`].
pub(super) const LOG: &str = "log";
pub(super) const NEXT: &str = "next";
pub(super) const TURN: &str = "turn";
/// The number of the store.
pub(super) const ID: &str = "id";
/// The number for the next new document.
pub(super) const NUMBER: &str = "number";
/// The number of the document whose deltas are being replaced.
pub(super) const COMPACTING: &str = "compacting";
/// An estimate of the free bytes in the file; see [`count_free`].
pub(super) const FREE: &str = "free";

/// How many names are looked at in one go, while a lane waits.
const LOOKED_AT_ONCE: usize = if cfg!(test) { 32 } else { 2048 };
/// A document with more deltas than this is compacted, once they are larger than its snapshot.
const COMPACT_AFTER: u64 = 512;
/// One that can drop overwritten values is compacted with fewer deltas too, once they are this many bytes larger.
const COMPACT_AFTER_BYTES: u64 = 256 << 10;

const UNKNOWN_KIND: &str = "unknown kind of document";
/// `index` and `places` list the same documents, so each reveals a row that the other has lost.
const LOST_ROW: &str = "a document is missing from the index";

/// An index row as stored: number, kind, next, deltas, first and tail bytes, version.
pub(super) type Value<'a> = (u64, u8, u64, u64, u64, u64, &'a [u8]);

/// The index, in a transaction of either kind.
pub(super) type Index<T> = Checked<T, &'static str, Value<'static>>;

/// The table of redb behind an [`Index`].
pub(super) trait ByName: ReadableTable<&'static str, &'static [u8]> {}

impl<T: ReadableTable<&'static str, &'static [u8]>> ByName for T {}

/// A document's row in the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    /// The document's number in the other tables.
    pub(super) number: u64,
    pub(super) kind: Kind,
    /// The number of the next delta.
    pub(super) next: u64,
    /// The number of deltas, the size of the first one, and that of the others.
    pub(super) deltas: u64,
    first_bytes: u64,
    tail_bytes: u64,
    /// The version that they have together.
    pub(super) version: VersionVector,
}

impl Row {
    /// A document without deltas.
    pub(super) fn new(number: u64, kind: Kind) -> Self {
        let version = VersionVector::new();
        Row { number, kind, next: 0, deltas: 0, first_bytes: 0, tail_bytes: 0, version }
    }

    pub(super) fn read(value: Value<'_>) -> Result<Self, Error> {
        let (number, kind, next, deltas, first_bytes, tail_bytes, version) = value;
        let version = version_of(version)?;
        Ok(Row { number, kind: Kind(kind), next, deltas, first_bytes, tail_bytes, version })
    }

    /// The document's item in comparisons with peers, unless it has no events.
    pub(super) fn item(&self, doc: &DocId) -> Option<Item> {
        (!self.version.is_empty()).then(|| Item::new(doc, self.kind, VersionHash::of(&self.version)))
    }

    pub(super) fn version_bytes(&self) -> Vec<u8> {
        without_content(&self.version).to_bytes()
    }

    pub(super) fn value<'a>(&self, version: &'a [u8]) -> Value<'a> {
        (self.number, self.kind.0, self.next, self.deltas, self.first_bytes, self.tail_bytes, version)
    }

    /// Adds a delta of this size, which was stored under the number `next`.
    pub(super) fn add(&mut self, bytes: usize, spans: &[Span]) {
        if self.deltas == 0 {
            self.first_bytes = bytes as u64;
        } else {
            self.tail_bytes += bytes as u64;
        }
        self.deltas += 1;
        self.next += 1;
        for span in spans {
            self.version.advance(span.replica, span.to);
        }
    }

    /// Replaces several deltas, of `before` bytes in total, with one of this size.
    pub(super) fn join(&mut self, deltas: u64, before: usize, bytes: usize) {
        self.tail_bytes = (self.first_bytes + self.tail_bytes).saturating_sub(before as u64);
        self.first_bytes = bytes as u64;
        self.deltas = (self.deltas + 1).saturating_sub(deltas);
    }

    /// The size of all deltas.
    pub(super) fn bytes(&self) -> u64 {
        self.first_bytes + self.tail_bytes
    }

    /// Whether the document should be compacted.
    pub(super) fn is_long(&self) -> bool {
        let excess = self.tail_bytes.saturating_sub(self.first_bytes);
        let can_shrink = matches!(self.kind, Kind::DOC | Kind::YJS);
        excess > 0 && self.deltas > COMPACT_AFTER || can_shrink && excess > COMPACT_AFTER_BYTES
    }
}

/// The stored form of a version: a delta with nothing else.
pub(super) fn without_content(version: &VersionVector) -> Delta {
    Delta { spans: version.since(&VersionVector::new()).collect(), ..Delta::default() }
}

pub(super) fn version_of(bytes: &[u8]) -> Result<VersionVector, Error> {
    let delta = Delta::from_bytes(bytes)?;
    Ok(delta.spans.iter().map(|span| (span.replica, span.to)).collect())
}

/// A document read from its deltas.
#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) doc: AnyDoc,
    /// The number of deltas, and their size.
    pub(super) deltas: u64,
    pub(super) bytes: usize,
    /// What they count for in memory.
    pub(super) weight: usize,
    /// The number of the last one.
    pub(super) last: u64,
    /// Whether the first one is [a compact delta](AnyDoc::in_blocks).
    is_in_blocks: bool,
}

impl Loaded {
    /// Whether the document would load much faster after a compaction, which writes a compact delta.
    pub(super) fn lacks_blocks(&self) -> bool {
        !self.is_in_blocks
            && self.bytes >= BLOCKS_AFTER_BYTES
            && self.doc.as_doc().is_some_and(crdt::Doc::gains_from_compact)
    }

    /// Whether most of the time for loading has gone into the deltas after the snapshot.
    pub(super) fn has_long_tail(&self) -> bool {
        self.deltas > MAX_QUICK_DELTAS && self.doc.as_doc().is_some_and(crdt::Doc::gains_from_compact)
    }
}

/// A document and its index row.
pub(super) type Found = (DocId, Row);

/// Decodes an entry of the index.
pub(super) fn found(name: &str, value: Value<'_>) -> Result<Found, Error> {
    let (doc, row) = (name.parse()?, Row::read(value)?);
    AnyDoc::create(row.kind, ReplicaId::MIN).ok_or(UNKNOWN_KIND)?;
    Ok((doc, row))
}

/// Begins a transaction, with all tables created. Quick repair also records the free pages, at the cost of another sync.
/// Otherwise, opening the file after a crash would read all of it, and fail if one page is damaged.
pub(super) fn begin(db: &Database) -> Result<WriteTransaction, Error> {
    let mut tx = db.begin_write()?;
    tx.set_quick_repair(true);
    // Open them one by one: if opening a table panics because of a damaged page while others are open, the program aborts. For
    // the same reason, all tables that are used together are opened before anything is written.
    META.write(&tx)?;
    INDEX.write(&tx)?;
    DELTAS.write(&tx)?;
    PIECES.write(&tx)?;
    WHOLE.write(&tx)?;
    PLACES.write(&tx)?;
    quarantine::QUARANTINE.write(&tx)?;
    quarantine::SET_ASIDE.write(&tx)?;
    outbox::ELSEWHERE.write(&tx)?;
    outbox::EDITS.write(&tx)?;
    fingerprints::FOLDERS.write(&tx)?;
    fingerprints::SUMS.write(&tx)?;
    fingerprints::SKETCHES.write(&tx)?;
    marks::MARKS.write(&tx)?;
    marks::DUE.write(&tx)?;
    feed::rows::CHANGES.write(&tx)?;
    feed::rows::CHANGED.write(&tx)?;
    timelines::TIMELINES.write(&tx)?;
    side::rows::SIDE.write(&tx)?;
    side::rows::BLOBS.write(&tx)?;
    Ok(tx)
}

/// Writes the tables of a new store into an empty database.
pub(super) fn prepare(db: &Database) -> Result<(), Error> {
    let tx = begin(db)?;
    set_format(&tx)?;
    timelines::create(&tx)?;
    {
        let (mut meta, index) = (META.write(&tx)?, INDEX.write(&tx)?);
        let Generations { older, next, turn } = Generations::unused();
        let id = crate::platform::new_number();
        for (key, value) in [(ID, id), (NUMBER, 0), (LOG, older), (NEXT, next), (TURN, turn)] {
            meta.insert(key, value)?;
        }
        Sums::open(&tx)?.recount(&index)?;
    }
    Ok(tx.commit()?)
}

/// Records that a database has the current format.
pub(super) fn set_format(tx: &WriteTransaction) -> Result<(), Error> {
    // Programs from before the checksums look for the format here, and refuse the store.
    tx.open_table(META.unchecked())?.insert(FORMAT_KEY, FORMAT)?;
    META.write(tx)?.insert(FORMAT_KEY, FORMAT).map(drop)
}

/// The format of a database. The number without a checksum counts only if there are no tables with checksums.
pub(super) fn format(db: &Database) -> Result<u64, Error> {
    let tx = db.begin_read()?;
    if tx.list_tables()?.any(|table| table.name().ends_with(checksum::SUFFIX)) {
        return meta(db, FORMAT_KEY);
    }
    Ok(tx.open_table(META.unchecked())?.get(FORMAT_KEY)?.ok_or("it has no format number")?.value())
}

/// Whether only builds between the releases had this format. Such a store is refused.
pub(super) fn is_unreleased(format: u64) -> bool {
    format < FIRST_CHECKED && format != UNCHECKED
}

/// The index rows whose names begin with `prefix`.
pub(super) fn rows<'a>(
    index: &'a Index<impl ByName>,
    prefix: &'a str,
) -> Result<impl Iterator<Item = Result<Found, Error>> + 'a, Error> {
    Ok(index.range(prefix..)?.map_while(move |entry| match entry {
        Ok((name, row)) => name.value().starts_with(prefix).then(|| found(name.value(), row.value())),
        Err(error) => Some(Err(error)),
    }))
}

/// The document's key in [`PLACES`].
pub(super) fn place_of(doc: &DocId) -> (u8, u64, &str) {
    (lane(doc), doc.name_hash(), doc.as_str())
}

/// Lists all documents in a store, from the index alone, with their outbox state.
pub(super) fn list(db: &Database, each: &mut dyn FnMut(DocId, Row, OutboxState)) -> Result<(), Error> {
    let tx = db.begin_read()?;
    let (mut outbox, mut listed) = (outbox::all(&tx)?, 0);
    for found in rows(&INDEX.read(&tx)?, "")? {
        let (doc, row) = found?;
        let outbox = outbox.remove(doc.as_str()).unwrap_or_default();
        each(doc, row, outbox);
        listed += 1;
    }
    if listed == PLACES.read(&tx)?.len()? { Ok(()) } else { Err(LOST_ROW.into()) }
}

/// A row of [`META`] that every store has.
fn meta(db: &Database, key: &str) -> Result<u64, Error> {
    let meta = META.read(&db.begin_read()?)?;
    Ok(meta.get(key)?.ok_or_else(|| format!("the row `{key}` is missing"))?.value())
}

/// The generations of the halves of the log.
pub(super) fn generations(db: &Database) -> Result<Generations, Error> {
    Ok(Generations { older: meta(db, LOG)?, next: meta(db, NEXT)?, turn: meta(db, TURN)? })
}

/// The permanent number of the store.
pub(super) fn id(db: &Database) -> Result<u64, Error> {
    meta(db, ID)
}

/// The row of a deleted document in [`WHOLE`]: no piece replaces all its deltas. Then they can be removed, a part at a time.
pub(super) const DELETED: (u64, u64, u64) = (u64::MAX - 1, 0, u64::MAX);

/// The result of moving records into the tables.
#[derive(Debug, Default)]
pub(super) struct Checkpointed {
    /// The documents that should be compacted.
    pub(super) long: Vec<DocId>,
    /// The numbers of documents that were deleted by this: their data is to be removed.
    pub(super) deleted: Vec<u64>,
    /// The number of the last change in the tables.
    pub(super) last_change: u64,
}

/// A document's index row before a transaction and now; `None` while it has none.
struct Change {
    was_listed: bool,
    before: Option<Item>,
    row: Option<Row>,
    /// The authors of the new events, if any document has a retention period.
    authors: Authors,
    entry: feed::rows::Move,
}

/// Like [`checkpoint`], for a store without retention periods.
pub(super) fn put<'a>(
    db: &Database,
    records: impl Iterator<Item = &'a Record>,
    generations: Generations,
) -> Result<Checkpointed, Error> {
    checkpoint(db, records, generations, &Retention::default())
}

/// Writes records into the tables and stores the log's new generations, in one transaction.
pub(super) fn checkpoint<'a>(
    db: &Database,
    records: impl Iterator<Item = &'a Record>,
    Generations { older, next, turn }: Generations,
    retention: &Retention,
) -> Result<Checkpointed, Error> {
    let (mut moved, mut next_number) = (Checkpointed::default(), meta(db, NUMBER)?);
    let (mut added, mut removed, mut side_records) = (0, 0, Vec::new());
    moved.last_change = meta(db, feed::rows::END)?;
    let mut outbox: SortedMap<&DocId, OutboxState> = SortedMap::new();
    let mut changes: SortedMap<&DocId, Change> = SortedMap::new();
    let tx = begin(db)?;
    {
        let (mut index, mut deltas) = (INDEX.write(&tx)?, DELTAS.write(&tx)?);
        let (mut whole, mut places, mut meta) = (WHOLE.write(&tx)?, PLACES.write(&tx)?, META.write(&tx)?);
        let (mut sums, mut outbox_tables) = (Sums::open(&tx)?, outbox::Tables::open(&tx)?);
        let (mut reports, mut marks) = (quarantine::Tables::open(&tx)?, marks::Tables::open(&tx, retention)?);
        let (mut feed_tables, mut side_tables) =
            (feed::rows::Tables::open(&tx)?, side::rows::Tables::open(&tx)?);
        for record in records {
            let (doc, name) = (&record.doc, record.doc.as_str());
            if record.kind == OUTBOX {
                outbox.entry(doc).or_default().merge_delta(&record.delta);
                continue;
            }
            if record.kind == SIDE {
                side_records.push(record);
                continue;
            }
            let Change { row, authors, entry, .. } = match changes.entry(doc) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unread) => {
                    let row = index.get(name)?.map(|row| Row::read(row.value())).transpose()?;
                    let before = row.as_ref().and_then(|row| row.item(doc));
                    let entry = feed::rows::Move::new(row.as_ref());
                    unread.insert(Change {
                        was_listed: row.is_some(),
                        before,
                        row,
                        authors: Authors::new(),
                        entry,
                    })
                }
            };
            if record.is_change() {
                moved.last_change += 1;
                entry.add(moved.last_change, record.stamp.as_deref(), row.as_ref());
            }
            if record.is_forgetting() {
                entry.reset();
                outbox.remove(doc);
                outbox_tables.remove(name)?;
                if let Some(old) = row.take() {
                    whole.insert(old.number, DELETED)?;
                    moved.deleted.push(old.number);
                }
                continue;
            }
            if row.as_ref().is_some_and(|row| row.kind == Kind::DELETED && record.kind != Kind::DELETED) {
                continue; // a deletion is final
            }
            if record.kind == RESET {
                let report = Report::of_record(record);
                reports.add(name, &report)?;
                entry.reset();
                row.take().map_or(Ok(()), |row| reports.set_aside(name, &row, &report.why))?;
                continue;
            }
            if let Some(old) = row.take_if(|row| row.kind != record.kind) {
                whole.insert(old.number, DELETED)?;
                moved.deleted.push(old.number);
            }
            let row = row.get_or_insert_with(|| {
                next_number += 1;
                Row::new(next_number - 1, record.kind)
            });
            let bytes = record.delta.to_bytes();
            if deltas.insert((row.number, row.next), &bytes)? {
                return Err("the index is older than the deltas".into());
            }
            if retention.is_on() {
                for span in &record.delta.spans {
                    let had = row.version.get(span.replica);
                    if had < span.to {
                        authors.entry(span.replica).or_insert(had);
                    }
                }
            }
            row.add(bytes.len(), &record.delta.spans);
            added += bytes.len();
        }
        for (doc, Change { was_listed, before, row, authors, entry }) in changes {
            feed_tables.update(doc.as_str(), &entry, row.as_ref())?;
            sums.change(doc, before, row.as_ref().and_then(|row| row.item(doc)))?;
            let Some(row) = row else {
                index.remove(doc.as_str())?;
                places.remove(place_of(doc))?;
                marks.record(doc.as_str(), Kind::DELETED, authors)?;
                removed += if was_listed { listing_bytes(doc) } else { 0 };
                continue;
            };
            if !was_listed {
                if places.insert(place_of(doc), ())? {
                    return Err(LOST_ROW.into());
                }
                added += listing_bytes(doc);
            }
            index.insert(doc.as_str(), row.value(&row.version_bytes()))?;
            reports.release_if_restored(doc.as_str(), &row)?;
            marks.record(doc.as_str(), row.kind, authors)?;
            moved.long.extend(row.is_long().then(|| doc.clone()));
        }
        sums.finish(&index)?;
        marks.save_clock(&mut meta)?;
        count_free(&mut meta, removed, added)?;
        side_tables.apply(&side_records, &mut meta)?;
        meta.insert(feed::rows::END, moved.last_change)?;
        for (doc, outbox) in outbox {
            outbox_tables.add(doc.as_str(), outbox)?;
        }
        for (key, value) in [(LOG, older), (NEXT, next), (TURN, turn), (NUMBER, next_number)] {
            meta.insert(key, value)?;
        }
    }
    tx.commit()?;
    Ok(moved)
}

/// About how much room the rows that list a document take, in half-full pages. That is most of what a small document takes.
fn listing_bytes(doc: &DocId) -> usize {
    2 * (160 + 3 * doc.as_str().len())
}

/// Updates the estimate of the free space: the bytes of rows that were removed and not filled again. redb can
/// tell the exact amount only by reading the whole file.
pub(super) fn count_free(
    meta: &mut Writable<'_, &'static str, u64>,
    removed: usize,
    added: usize,
) -> Result<(), Error> {
    let before = meta.get(FREE)?.map_or(0, |free| free.value());
    let free = before.saturating_add(removed as u64).saturating_sub(added as u64);
    if free != before {
        meta.insert(FREE, free)?;
    }
    Ok(())
}

/// Finishes a series of transactions. After a commit, redb frees pages in a transaction that it does not write, and searches that
/// one's pages whenever it reads a page from the file, which took a quarter of the time of lookups. An empty commit writes them.
pub(super) fn flush_freed_pages(db: &Database) -> Result<(), Error> {
    Ok(begin(db)?.commit()?)
}

/// The index row of a document, if there is one.
pub(super) fn find(db: &Database, doc: &DocId) -> Result<Option<Found>, Error> {
    let tx = db.begin_read()?;
    match find_in(&INDEX.read(&tx)?, doc.as_str())? {
        None if PLACES.read(&tx)?.get(place_of(doc))?.is_some() => Err(LOST_ROW.into()),
        found => Ok(found),
    }
}

pub(super) fn find_in(index: &Index<impl ByName>, name: &str) -> Result<Option<Found>, Error> {
    index.get(name)?.map(|value| found(name, value.value())).transpose()
}

/// Like [`row_in`]: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn row(db: &Database, name: &str) -> Result<Option<Row>, Error> {
    row_in(&db.begin_read()?, name)
}

/// The index row of a document, if there is one. Unreadable rows are an error.
pub(super) fn row_in(tx: &ReadTransaction, name: &str) -> Result<Option<Row>, Error> {
    Ok(find_in(&INDEX.read(tx)?, name)?.map(|(_, row)| row))
}

/// The documents of a lane whose names begin with `prefix`, in this range of places.
pub(super) fn between(
    db: &Database,
    lane: u8,
    prefix: &str,
    places: RangeInclusive<u64>,
) -> Result<Vec<Found>, Error> {
    let tx = db.begin_read()?;
    let index = INDEX.read(&tx)?;
    let mut docs = Vec::new();
    for entry in PLACES.read(&tx)?.range((lane, *places.start(), "")..)? {
        let (key, _) = entry?;
        let (of, place, name) = key.value();
        if (of, place) > (lane, *places.end()) {
            break;
        }
        if name.starts_with(prefix) {
            docs.push(find_in(&index, name)?.ok_or(LOST_ROW)?);
        }
    }
    Ok(docs)
}

/// The documents of a lane whose names begin with `prefix` and come after `after`. Looks at a limited number of names; if there
/// are more, also returns the last one it looked at.
pub(super) fn beginning(
    db: &Database,
    of: u8,
    prefix: &str,
    after: &str,
) -> Result<(Vec<Found>, Option<String>), Error> {
    let (mut docs, mut looked_at) = (Vec::new(), 0);
    let from = if after < prefix { Bound::Included(prefix) } else { Bound::Excluded(after) };
    for entry in INDEX.read(&db.begin_read()?)?.range((from, Bound::Unbounded))? {
        let (name, row) = entry?;
        let name = name.value();
        if !name.starts_with(prefix) {
            break;
        }
        if name.parse().is_ok_and(|doc| lane(&doc) == of) {
            docs.push(found(name, row.value())?);
        }
        looked_at += 1;
        if looked_at == LOOKED_AT_ONCE {
            return Ok((docs, Some(name.to_owned())));
        }
    }
    Ok((docs, None))
}

/// Like [`load_in`]: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn load(db: &Database, row: &Row) -> Result<Loaded, Error> {
    load_in(&db.begin_read()?, row)
}

/// Reads a document, with the nil id as its author.
pub(super) fn load_in(tx: &ReadTransaction, row: &Row) -> Result<Loaded, Error> {
    let doc = AnyDoc::create(row.kind, ReplicaId::MIN).ok_or(UNKNOWN_KIND)?;
    let mut parts = Loaded { doc, deltas: 0, bytes: 0, weight: 0, last: 0, is_in_blocks: false };
    let add = |parts: &mut Loaded, bytes: &[u8]| -> Result<(), Error> {
        parts.deltas += 1;
        parts.bytes += bytes.len();
        let delta = Delta::from_bytes(bytes)?;
        parts.is_in_blocks |= parts.deltas == 1 && AnyDoc::is_in_blocks(&delta);
        parts.weight += parts.doc.weight(&delta);
        parts.doc.apply_stored(&delta)?;
        Ok(())
    };
    let mut from = 0;
    if let Some(whole) = WHOLE.read(tx)?.get(row.number)? {
        if whole.value() == DELETED {
            return Err("the document was deleted".into());
        }
        let (turn, count, last) = whole.value();
        (parts.last, from) = (last, last.saturating_add(1));
        let (mut bytes, mut found) = (Vec::new(), 0);
        for entry in PIECES.read(tx)?.range((row.number, turn, 0)..(row.number, turn, count))? {
            bytes.extend_from_slice(entry?.1.value());
            found += 1;
        }
        if found != count {
            return Err("parts of its snapshot are missing".into());
        }
        add(&mut parts, &bytes)?;
    }
    for entry in DELTAS.read(tx)?.range((row.number, from)..=(row.number, u64::MAX))? {
        let (key, bytes) = entry?;
        parts.last = key.value().1;
        add(&mut parts, bytes.value())?;
    }
    if !parts.doc.version().covers(&row.version) {
        return Err("some of its deltas are missing".into());
    }
    if parts.deltas > 0 && parts.last >= row.next {
        return Err("its index row is older than its deltas".into());
    }
    Ok(parts)
}

/// Reads about this many bytes of what will be removed next for a document, and returns how many it read.
/// A row counts for at least `row_bytes`.
pub(super) fn check_readable(
    db: &Database,
    number: u64,
    bytes: usize,
    row_bytes: usize,
) -> Result<usize, Error> {
    let tx = db.begin_read()?;
    let (pieces, deltas) = (PIECES.read(&tx)?, DELTAS.read(&tx)?);
    let pieces = pieces.range((number, 0, 0)..=(number, u64::MAX, u64::MAX))?.map(|row| row.map(|row| row.1));
    let deltas = deltas.range((number, 0)..=(number, u64::MAX))?.map(|row| row.map(|row| row.1));
    let mut read = 0;
    for row in pieces.chain(deltas) {
        read += row?.value().len().max(row_bytes);
        if read >= bytes {
            break;
        }
    }
    Ok(read)
}

/// The numbers of documents with rows to remove, found by going through [`WHOLE`] at the start: first the one whose compaction
/// was interrupted, then deleted ones. The first one must be finished first, since the next compaction overwrites the only record
/// of it.
pub(super) fn interrupted(db: &Database) -> Result<Vec<u64>, Error> {
    let tx = db.begin_read()?;
    let compacting = META.read(&tx)?.get(COMPACTING)?.map(|number| number.value());
    let mut numbers = Vec::from_iter(compacting);
    for entry in WHOLE.read(&tx)?.iter()? {
        let (number, counts) = entry?;
        numbers.extend(Some(number.value()).filter(|n| counts.value() == DELETED && Some(*n) != compacting));
    }
    Ok(numbers)
}

/// All readable documents, and the reasons why others are not: for tests.
#[cfg(any(test, feature = "simulation"))]
#[allow(clippy::type_complexity)]
pub(super) fn read_all(db: &Database) -> Result<(Vec<(DocId, AnyDoc)>, Vec<(String, String)>), Error> {
    let (mut all, mut docs, mut quarantined) = (Vec::new(), Vec::new(), Vec::new());
    list(db, &mut |doc, row, _| all.push((doc, row)))?;
    for (doc, row) in all {
        match load(db, &row) {
            Ok(parts) => docs.push((doc, parts.doc)),
            Err(error) => quarantined.push((doc.to_string(), error.to_string())),
        }
    }
    quarantined.extend(quarantine::all(db)?.into_iter().map(|(name, report)| (name, report.why)));
    Ok((docs, quarantined))
}

/// The number of unused rows: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn strays(db: &Database) -> Result<usize, Error> {
    let tx = db.begin_read()?;
    let whole = WHOLE.read(&tx)?;
    let mut documents = crdt::internal::sorted::SortedSet::new();
    for entry in INDEX.read(&tx)?.iter()? {
        documents.insert(entry?.1.value().0);
    }
    let mut strays = 0;
    for entry in PIECES.read(&tx)?.iter()? {
        let (number, turn, piece) = entry?.0.value();
        let counts = whole.get(number)?.map(|row| row.value());
        let counts = counts.is_some_and(|(of, pieces, _)| turn == of && piece < pieces);
        strays += usize::from(!counts || !documents.contains(&number));
    }
    for entry in DELTAS.read(&tx)?.iter()? {
        let (number, n) = entry?.0.value();
        let joined = whole.get(number)?.is_some_and(|row| n <= row.value().2);
        strays += usize::from(joined || !documents.contains(&number));
    }
    for entry in whole.iter()? {
        strays += usize::from(!documents.contains(&entry?.0.value()));
    }
    // Each document has one place, and each place a document.
    let (index, places) = (INDEX.read(&tx)?, PLACES.read(&tx)?);
    strays += index.iter()?.count().abs_diff(places.iter()?.count());
    for entry in places.iter()? {
        strays += usize::from(index.get(entry?.0.value().2)?.is_none());
    }
    // The sums and the next number match the documents.
    strays += usize::from(documents.last() >= Some(&meta(db, NUMBER)?));
    strays += usize::from(feed::rows::check(&tx).is_err()) + usize::from(side::rows::check(&tx).is_err());
    Ok(strays + fingerprints::wrong(&tx)?)
}
