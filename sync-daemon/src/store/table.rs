//! The tables of the store: what they contain, how they are read, and how older formats are upgraded.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Bound, RangeInclusive};

use crdt::doc::AnyDoc;
use crdt::sync::reconcile::{Item, VersionHash};
use crdt::sync::{DocId, Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, Span, VersionVector};
use redb::{Database, ReadTransaction, ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};

use super::notes::{self, Notes};
use super::sums::{self, Sums};
use super::{Error, Record, reading};
use crate::lanes::lane;

pub(super) const META: TableDefinition<'_, &str, u64> = TableDefinition::new("meta");
pub(super) const INDEX: TableDefinition<'_, &str, Value<'_>> = TableDefinition::new("index");
pub(super) const DELTAS: TableDefinition<'_, (u64, u64), &[u8]> = TableDefinition::new("deltas");
const QUARANTINE: TableDefinition<'_, &str, &str> = TableDefinition::new("quarantine");
/// The joined delta of a document, in pieces. Key: document number, turn, piece number.
pub(super) const PIECES: TableDefinition<'_, (u64, u64, u64), &[u8]> = TableDefinition::new("pieces");
/// By document number: the valid turn of pieces, their number, and the last delta that they replace.
pub(super) const WHOLE: TableDefinition<'_, u64, (u64, u64, u64)> = TableDefinition::new("whole");
/// Format 1 had this instead of an index.
pub(super) const DOCS_1: TableDefinition<'_, &str, (u64, u8)> = TableDefinition::new("docs");
/// The names of all documents in the order in which peers compare them: by lane, and by [place](DocId::place).
pub(super) const PLACES: TableDefinition<'_, (u8, u64, &str), ()> = TableDefinition::new("places");
/// Format 7 had this, the totals of all documents, instead of those of folders.
pub(super) const TOTALS_7: TableDefinition<'_, (u8, u64), (u64, u128)> = TableDefinition::new("totals");
pub(super) const FORMAT: u64 = 8;
/// This format had an index, but no log yet.
const WITHOUT_LOG: u64 = 2;
/// This format had a log with one half.
const ONE_LOG: u64 = 3;
/// This format listed documents by name alone.
const WITHOUT_PLACES: u64 = 5;
/// This format had no totals: each start looked at all documents.
const WITHOUT_TOTALS: u64 = 6;
/// The generation of the older half of the log.
pub(super) const LOG: &str = "log";
/// The generation of the half in use.
pub(super) const NEXT: &str = "next";
/// The number of the store.
const ID: &str = "id";
/// The number for the next new document.
pub(super) const NUMBER: &str = "number";
/// The number of the document whose deltas are being replaced.
pub(super) const COMPACTING: &str = "compacting";

/// The generations of the halves of the log, the older first.
pub(super) type Generations = [u64; 2];

/// How many documents of an older store are upgraded in one transaction.
const MIGRATE_AT_ONCE: usize = 4096;
/// How many names are looked at in one go, while a lane waits.
const LOOKED_AT_ONCE: usize = if cfg!(test) { 32 } else { 2048 };
/// A document with at least this many deltas is compacted, once they outweigh its joined delta.
const COMPACT_AFTER: u64 = 512;

const UNKNOWN_KIND: &str = "unknown kind of document";

/// An index row as stored: number, kind, next, deltas, first and tail bytes, version.
pub(super) type Value<'a> = (u64, u8, u64, u64, u64, u64, &'a [u8]);

/// The index, in a transaction of either kind.
pub(super) trait Index: ReadableTable<&'static str, Value<'static>> {}

impl<T: ReadableTable<&'static str, Value<'static>>> Index for T {}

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
        spans.iter().for_each(|span| {
            self.version.advance(span.replica, span.to);
        });
    }

    /// Replaces several deltas, of `before` bytes in total, with one of this size.
    pub(super) fn join(&mut self, deltas: u64, before: usize, bytes: usize) {
        self.tail_bytes = (self.first_bytes + self.tail_bytes).saturating_sub(before as u64);
        self.first_bytes = bytes as u64;
        self.deltas = (self.deltas + 1).saturating_sub(deltas);
    }

    /// Whether its deltas should be joined.
    pub(super) fn is_long(&self) -> bool {
        self.deltas > COMPACT_AFTER && self.tail_bytes > self.first_bytes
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
pub(super) struct Parts {
    pub(super) doc: AnyDoc,
    /// The number of deltas, and their size.
    pub(super) deltas: u64,
    pub(super) bytes: usize,
    /// What they count for in memory.
    pub(super) weight: usize,
    /// The number of the last one.
    pub(super) last: u64,
}

/// The content of an index row, or the name and the reason if it is unreadable.
pub(super) type Found = Result<(DocId, Row), (String, String)>;

fn found(name: &str, value: Value<'_>) -> Found {
    let read = || -> Result<_, Error> {
        let (doc, row) = (name.parse()?, Row::read(value)?);
        AnyDoc::create(row.kind, ReplicaId::MIN).ok_or(UNKNOWN_KIND)?;
        Ok((doc, row))
    };
    read().map_err(|error| (name.to_owned(), error.to_string()))
}

/// Begins a transaction, with all tables created. Quick repair also records the free pages, at the cost of another sync.
/// Otherwise, opening the file after a crash would read all of it, and fail if one page is damaged.
pub(super) fn begin(db: &Database) -> Result<WriteTransaction, Error> {
    let mut tx = db.begin_write()?;
    tx.set_quick_repair(true);
    // Open them one by one: if opening a table panics because of a damaged page while others are open, the program aborts. For
    // the same reason, all tables that are used together are opened before anything is written.
    tx.open_table(META)?;
    tx.open_table(INDEX)?;
    tx.open_table(DELTAS)?;
    tx.open_table(QUARANTINE)?;
    tx.open_table(PIECES)?;
    tx.open_table(WHOLE)?;
    tx.open_table(PLACES)?;
    tx.open_table(notes::ELSEWHERE)?;
    tx.open_table(notes::EDITS)?;
    tx.open_table(sums::FOLDERS)?;
    tx.open_table(sums::SUMS)?;
    tx.open_table(sums::SKETCHES)?;
    Ok(tx)
}

/// Creates the tables of a new store, and those that an older one lacks.
pub(super) fn prepare(db: &Database) -> Result<(), Error> {
    let tx = begin(db)?;
    let found = tx.open_table(META)?.get("format")?.map(|format| format.value());
    match found {
        Some(format) if format > FORMAT => {
            return Err(
                format!("its format {format} is newer than {FORMAT}, the newest this program reads").into()
            );
        }
        Some(FORMAT) => return Ok(tx.abort()?),
        Some(_) | None => {}
    }
    if found.is_none() {
        name_format(&tx, None, FORMAT)?;
        sum_up(&tx)?;
    }
    tx.commit()?;
    let Some(mut format) = found else { return Ok(()) };
    if format < WITHOUT_LOG {
        migrate(db)?;
        format = WITHOUT_PLACES;
    }
    if format <= WITHOUT_PLACES {
        list_places(db, format)?;
    }
    let tx = begin(db)?;
    tx.delete_table(TOTALS_7)?;
    sum_up(&tx)?;
    name_format(&tx, Some(WITHOUT_TOTALS), FORMAT)?;
    Ok(tx.commit()?)
}

/// Records the store's new format, and the missing generations of the halves of the log.
fn name_format(tx: &WriteTransaction, before: Option<u64>, format: u64) -> Result<(), Error> {
    let mut meta = tx.open_table(META)?;
    meta.insert("format", format)?;
    if before.is_none_or(|format| format <= WITHOUT_LOG) {
        meta.insert(LOG, fastrand::u64(..))?;
    }
    if before.is_none_or(|format| format <= ONE_LOG) {
        meta.insert(NEXT, fastrand::u64(..))?;
    }
    Ok(())
}

/// Lists the documents of an older store by place, some in each transaction. Its format only changes with the last one.
fn list_places(db: &Database, format: u64) -> Result<(), Error> {
    let mut after: Option<String> = None;
    loop {
        let tx = begin(db)?;
        let from = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut names = Vec::new();
        for entry in tx.open_table(INDEX)?.range::<&str>((from, Bound::Unbounded))?.take(MIGRATE_AT_ONCE) {
            names.push(entry?.0.value().to_owned());
        }
        // Invalid names were ignored before, too.
        for doc in names.iter().filter_map(|name| name.parse().ok()) {
            tx.open_table(PLACES)?.insert(place_of(&doc), ())?;
        }
        if names.len() < MIGRATE_AT_ONCE {
            name_format(&tx, Some(format), WITHOUT_TOTALS)?;
            return Ok(tx.commit()?);
        }
        tx.commit()?;
        after = names.pop();
    }
}

/// Writes the sums of a store that has none, and the number for its next document.
fn sum_up(tx: &WriteTransaction) -> Result<(), Error> {
    let (index, mut meta, sums) = (tx.open_table(INDEX)?, tx.open_table(META)?, Sums::open(tx)?);
    let mut number = meta.get(NUMBER)?.map_or(0, |number| number.value());
    for entry in index.iter()? {
        number = number.max(entry?.1.value().0 + 1);
    }
    meta.insert(NUMBER, number)?;
    sums.recount(&index)
}

/// The index rows whose names begin with `prefix`.
pub(super) fn rows<'a>(
    index: &'a impl Index,
    prefix: &'a str,
) -> Result<impl Iterator<Item = Result<Found, Error>> + 'a, Error> {
    Ok(index.range(prefix..)?.map_while(move |entry| match entry {
        Ok((name, row)) => name.value().starts_with(prefix).then(|| Ok(found(name.value(), row.value()))),
        Err(error) => Some(Err(error.into())),
    }))
}

/// The document's key in [`PLACES`].
fn place_of(doc: &DocId) -> (u8, u64, &str) {
    (lane(doc), doc.place(), doc.as_str())
}

/// Builds the index of a store in format 1, some documents in each transaction. Its format only changes with the last one.
fn migrate(db: &Database) -> Result<(), Error> {
    let mut after: Option<String> = None;
    loop {
        let tx = begin(db)?;
        let mut listed = 0;
        {
            let (docs, deltas) = (tx.open_table(DOCS_1)?, tx.open_table(DELTAS)?);
            let (mut index, mut quarantine) = (tx.open_table(INDEX)?, tx.open_table(QUARANTINE)?);
            let from = after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
            let mut last = None;
            for entry in docs.range::<&str>((from, Bound::Unbounded))?.take(MIGRATE_AT_ONCE) {
                let (name, value) = entry?;
                let (number, kind) = value.value();
                let mut row = Row::new(number, Kind(kind));
                if let Err(error) = count(&deltas, &mut row) {
                    quarantine.insert(name.value(), &*error.to_string())?;
                }
                index.insert(name.value(), row.value(&row.version_bytes()))?;
                last = Some(name.value().to_owned());
                listed += 1;
            }
            after = last.or(after);
        }
        if listed < MIGRATE_AT_ONCE {
            tx.delete_table(DOCS_1)?;
            name_format(&tx, Some(1), WITHOUT_PLACES)?;
            tx.commit()?;
            return Ok(());
        }
        tx.commit()?;
    }
}

/// Counts the deltas of a document, and takes its version from their headers.
fn count(deltas: &impl ReadableTable<(u64, u64), &'static [u8]>, row: &mut Row) -> Result<(), Error> {
    for entry in deltas.range((row.number, 0)..=(row.number, u64::MAX))? {
        let (key, bytes) = entry?;
        row.next = key.value().1;
        let delta = Delta::from_bytes(bytes.value())?;
        row.add(bytes.value().len(), &delta.spans);
    }
    Ok(())
}

/// Tries to read the quarantined documents again; returns those that are still unreadable, with reasons.
pub(super) fn quarantined(db: &Database) -> Result<Vec<(String, String)>, Error> {
    let (tx, mut quarantined) = (db.begin_read()?, Vec::new());
    for entry in tx.open_table(QUARANTINE)?.iter()? {
        let name = entry?.0.value().to_owned();
        let read = || {
            let row = row_in(&tx, &name)?.ok_or("it is not in the index")?;
            parts_in(&tx, &row)
        };
        if let Err(error) = reading(read) {
            quarantined.push((name, error.to_string()));
        }
    }
    Ok(quarantined)
}

/// Lists all documents in a store, from the index alone, with the notes about them.
pub(super) fn list(db: &Database, each: &mut dyn FnMut(Found, Notes)) -> Result<(), Error> {
    let tx = db.begin_read()?;
    let mut notes = notes::all(&tx)?;
    for entry in tx.open_table(INDEX)?.iter()? {
        let (name, value) = entry?;
        let name = name.value();
        each(found(name, value.value()), notes.remove(name).unwrap_or_default());
    }
    Ok(())
}

/// The generations of the halves of the log.
pub(super) fn generations(db: &Database) -> Result<Generations, Error> {
    let meta = db.begin_read()?.open_table(META)?;
    let of = |half| -> Result<u64, Error> {
        Ok(meta.get(half)?.ok_or("the log generations are missing")?.value())
    };
    Ok([of(LOG)?, of(NEXT)?])
}

/// The permanent number of the store. Earlier versions assigned none.
pub(super) fn id(db: &Database) -> Result<u64, Error> {
    let known = db.begin_read()?.open_table(META)?.get(ID)?.map(|id| id.value());
    if let Some(id) = known {
        return Ok(id);
    }
    let (tx, id) = (begin(db)?, crate::machine::new_number());
    tx.open_table(META)?.insert(ID, id)?;
    tx.commit()?;
    Ok(id)
}

/// The number for the next new document.
pub(super) fn next_number(db: &Database) -> Result<u64, Error> {
    let number = db.begin_read()?.open_table(META)?.get(NUMBER)?;
    Ok(number.ok_or("the next document number is missing")?.value())
}

/// The row of a deleted document in [`WHOLE`]: no piece replaces all its deltas. Then they can be removed, a part at a time.
pub(super) const DELETED: (u64, u64, u64) = (u64::MAX - 1, 0, u64::MAX);

/// Index rows by document.
pub(super) type Rows = BTreeMap<DocId, Row>;

/// The result of moving records into the tables.
#[derive(Debug, Default)]
pub(super) struct Moved {
    /// The rows of the documents.
    pub(super) rows: Rows,
    /// Documents with an unreadable row, and the reasons.
    pub(super) unreadable: BTreeMap<DocId, String>,
    /// The numbers of documents that were deleted by this: their data is to be removed.
    pub(super) deleted: Vec<u64>,
}

/// Moves records into the tables, and stores the generations of the log. An unreadable document may start anew with a record; its
/// old data stays, but no longer counts. Otherwise, a document whose row is unreadable is quarantined.
pub(super) fn put<'a>(
    db: &Database,
    records: impl Iterator<Item = &'a Record>,
    [older, next]: Generations,
    next_number: &mut u64,
    mut begins_anew: impl FnMut(&Record) -> bool,
) -> Result<Moved, Error> {
    let Moved { mut rows, mut unreadable, mut deleted } = Moved::default();
    let mut notes: BTreeMap<&DocId, Notes> = BTreeMap::new();
    let mut before: BTreeMap<&DocId, Item> = BTreeMap::new();
    let tx = begin(db)?;
    {
        let (mut index, mut deltas) = (tx.open_table(INDEX)?, tx.open_table(DELTAS)?);
        let (mut whole, mut places) = (tx.open_table(WHOLE)?, tx.open_table(PLACES)?);
        let (mut sums, mut noted) = (Sums::open(&tx)?, notes::Tables::open(&tx)?);
        let mut quarantine = tx.open_table(QUARANTINE)?;
        let (mut meta, mut is_miscounted) = (tx.open_table(META)?, false);
        for record in records {
            if !record.is_content() {
                notes.entry(&record.doc).or_default().add(&record.delta);
                continue;
            }
            let row = match rows.entry(record.doc.clone()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => {
                    let found = index.get(record.doc.as_str())?.map(|row| Row::read(row.value()));
                    if found.is_none() {
                        places.insert(place_of(&record.doc), ())?;
                    }
                    let begins = begins_anew(record);
                    // Its part was counted while the row was readable.
                    is_miscounted |= matches!(found, Some(Err(_)));
                    let found = match found {
                        Some(Err(error)) if !begins => {
                            quarantine.insert(record.doc.as_str(), &*error.to_string())?;
                            unreadable.insert(record.doc.clone(), error.to_string());
                            continue;
                        }
                        found => found.and_then(Result::ok),
                    };
                    let item = found.as_ref().and_then(|row| row.item(&record.doc));
                    before.extend(item.map(|item| (&record.doc, item)));
                    if begins {
                        quarantine.remove(record.doc.as_str())?;
                    }
                    new.insert(found.filter(|_| !begins).unwrap_or_else(|| {
                        *next_number += 1;
                        Row::new(*next_number - 1, record.kind)
                    }))
                }
            };
            if row.kind != record.kind {
                whole.insert(row.number, DELETED)?;
                deleted.push(row.number);
                *next_number += 1;
                *row = Row::new(*next_number - 1, record.kind);
            }
            let bytes = record.delta.to_bytes();
            deltas.insert((row.number, row.next), &bytes[..])?;
            row.add(bytes.len(), &record.delta.spans);
        }
        for (doc, row) in &rows {
            index.insert(doc.as_str(), row.value(&row.version_bytes()))?;
            sums.change(doc, before.remove(doc), row.item(doc))?;
        }
        if is_miscounted { sums.recount(&index) } else { sums.finish(&index) }?;
        for (doc, notes) in notes {
            noted.add(doc.as_str(), notes)?;
        }
        meta.insert(LOG, older)?;
        meta.insert(NEXT, next)?;
        meta.insert(NUMBER, *next_number)?;
    }
    tx.commit()?;
    Ok(Moved { rows, unreadable, deleted })
}

/// Finishes a series of transactions. After a commit, redb frees pages in a transaction that it does not write, and searches that
/// one's pages whenever it reads a page from the file, which took a quarter of the time of lookups. An empty commit writes them.
pub(super) fn conclude(db: &Database) -> Result<(), Error> {
    Ok(begin(db)?.commit()?)
}

/// The index row of a document, if there is one.
pub(super) fn find(db: &Database, name: &str) -> Result<Option<Found>, Error> {
    find_in(&db.begin_read()?.open_table(INDEX)?, name)
}

pub(super) fn find_in(index: &impl Index, name: &str) -> Result<Option<Found>, Error> {
    Ok(index.get(name)?.map(|value| found(name, value.value())))
}

/// The same for a readable row: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn row(db: &Database, name: &str) -> Result<Option<Row>, Error> {
    row_in(&db.begin_read()?, name)
}

/// The index row of a document, if there is one. Unreadable rows are an error.
pub(super) fn row_in(tx: &ReadTransaction, name: &str) -> Result<Option<Row>, Error> {
    tx.open_table(INDEX)?.get(name)?.map(|value| Row::read(value.value())).transpose()
}

/// The documents of a lane whose names begin with `prefix`, in this range of places.
pub(super) fn between(
    db: &Database,
    lane: u8,
    prefix: &str,
    places: RangeInclusive<u64>,
) -> Result<Vec<Found>, Error> {
    let tx = db.begin_read()?;
    let index = tx.open_table(INDEX)?;
    let mut docs = Vec::new();
    for entry in tx.open_table(PLACES)?.range((lane, *places.start(), "")..)? {
        let (key, _) = entry?;
        let (of, place, name) = key.value();
        if (of, place) > (lane, *places.end()) {
            break;
        }
        if name.starts_with(prefix) {
            docs.extend(find_in(&index, name)?);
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
    for entry in db.begin_read()?.open_table(INDEX)?.range::<&str>((from, Bound::Unbounded))? {
        let (name, row) = entry?;
        let name = name.value();
        if !name.starts_with(prefix) {
            break;
        }
        if name.parse().is_ok_and(|doc| lane(&doc) == of) {
            docs.push(found(name, row.value()));
        }
        looked_at += 1;
        if looked_at == LOOKED_AT_ONCE {
            return Ok((docs, Some(name.to_owned())));
        }
    }
    Ok((docs, None))
}

/// Like [`parts_in`]: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn parts(db: &Database, row: &Row) -> Result<Parts, Error> {
    parts_in(&db.begin_read()?, row)
}

/// Reads a document, with the nil id as its author.
pub(super) fn parts_in(tx: &ReadTransaction, row: &Row) -> Result<Parts, Error> {
    let doc = AnyDoc::create(row.kind, ReplicaId::MIN).ok_or(UNKNOWN_KIND)?;
    let mut parts = Parts { doc, deltas: 0, bytes: 0, weight: 0, last: 0 };
    let add = |parts: &mut Parts, bytes: &[u8]| -> Result<(), Error> {
        parts.deltas += 1;
        parts.bytes += bytes.len();
        let delta = Delta::from_bytes(bytes)?;
        parts.weight += parts.doc.weight(&delta);
        parts.doc.apply_stored(&delta)?;
        Ok(())
    };
    let mut from = 0;
    if let Some(whole) = tx.open_table(WHOLE)?.get(row.number)? {
        if whole.value() == DELETED {
            return Err("the document was deleted".into());
        }
        let (turn, count, last) = whole.value();
        (parts.last, from) = (last, last.saturating_add(1));
        let (mut bytes, mut found) = (Vec::new(), 0);
        for entry in tx.open_table(PIECES)?.range((row.number, turn, 0)..(row.number, turn, count))? {
            bytes.extend_from_slice(entry?.1.value());
            found += 1;
        }
        if found != count {
            return Err("pieces of its joined delta are missing".into());
        }
        add(&mut parts, &bytes)?;
    }
    for entry in tx.open_table(DELTAS)?.range((row.number, from)..=(row.number, u64::MAX))? {
        let (key, bytes) = entry?;
        parts.last = key.value().1;
        add(&mut parts, bytes.value())?;
    }
    if !parts.doc.version().covers(&row.version) {
        return Err("deltas that the index counts are missing".into());
    }
    Ok(parts)
}

/// Reads about this many bytes of what will be removed next for a document.
pub(super) fn look(db: &Database, number: u64, mut bytes: usize) -> Result<(), Error> {
    let tx = db.begin_read()?;
    let (pieces, deltas) = (tx.open_table(PIECES)?, tx.open_table(DELTAS)?);
    let pieces = pieces.range((number, 0, 0)..=(number, u64::MAX, u64::MAX))?.map(|row| row.map(|row| row.1));
    let deltas = deltas.range((number, 0)..=(number, u64::MAX))?.map(|row| row.map(|row| row.1));
    for row in pieces.chain(deltas) {
        let len = row?.value().len();
        if len >= bytes {
            break;
        }
        bytes -= len;
    }
    Ok(())
}

/// The numbers of documents with rows to remove, found by going through [`WHOLE`] at the start: first the one whose compaction
/// was interrupted, then deleted ones. The first one must be finished first, since the next compaction overwrites the only record
/// of it.
pub(super) fn interrupted(db: &Database) -> Result<Vec<u64>, Error> {
    let tx = db.begin_read()?;
    let compacting = tx.open_table(META)?.get(COMPACTING)?.map(|number| number.value());
    let mut numbers = Vec::from_iter(compacting);
    for entry in tx.open_table(WHOLE)?.iter()? {
        let (number, counts) = entry?;
        numbers.extend(Some(number.value()).filter(|n| counts.value() == DELETED && Some(*n) != compacting));
    }
    Ok(numbers)
}

/// Quarantines a document.
pub(super) fn quarantine(db: &Database, name: &str, why: &str) -> Result<(), Error> {
    let tx = begin(db)?;
    tx.open_table(QUARANTINE)?.insert(name, why)?;
    Ok(tx.commit()?)
}

/// All readable documents, and the reasons why others are not: for tests.
#[cfg(any(test, feature = "simulation"))]
#[allow(clippy::type_complexity)]
pub(super) fn read_all(db: &Database) -> Result<(Vec<(DocId, AnyDoc)>, Vec<(String, String)>), Error> {
    let (mut all, mut docs, mut quarantined) = (Vec::new(), Vec::new(), Vec::new());
    list(db, &mut |found, _| all.push(found))?;
    for found in all {
        let read = found.and_then(|(doc, row)| match parts(db, &row) {
            Ok(parts) => Ok((doc, parts.doc)),
            Err(error) => Err((doc.to_string(), error.to_string())),
        });
        match read {
            Ok(doc) => docs.push(doc),
            Err(why) => quarantined.push(why),
        }
    }
    Ok((docs, quarantined))
}

/// The number of unused rows: for tests.
#[cfg(any(test, feature = "simulation"))]
pub(super) fn strays(db: &Database) -> Result<usize, Error> {
    let tx = db.begin_read()?;
    let whole = tx.open_table(WHOLE)?;
    let mut documents = std::collections::BTreeSet::new();
    for entry in tx.open_table(INDEX)?.iter()? {
        documents.insert(entry?.1.value().0);
    }
    let mut strays = 0;
    for entry in tx.open_table(PIECES)?.iter()? {
        let (number, turn, piece) = entry?.0.value();
        let counts = whole.get(number)?.map(|row| row.value());
        let counts = counts.is_some_and(|(of, pieces, _)| turn == of && piece < pieces);
        strays += usize::from(!counts || !documents.contains(&number));
    }
    for entry in tx.open_table(DELTAS)?.iter()? {
        let (number, n) = entry?.0.value();
        let joined = whole.get(number)?.is_some_and(|row| n <= row.value().2);
        strays += usize::from(joined || !documents.contains(&number));
    }
    for entry in whole.iter()? {
        strays += usize::from(!documents.contains(&entry?.0.value()));
    }
    // Each document has one place, and each place a document.
    let (index, places) = (tx.open_table(INDEX)?, tx.open_table(PLACES)?);
    strays += index.iter()?.count().abs_diff(places.iter()?.count());
    for entry in places.iter()? {
        strays += usize::from(index.get(entry?.0.value().2)?.is_none());
    }
    // The sums and the next number match the documents.
    strays += usize::from(documents.last() >= Some(&next_number(db)?));
    Ok(strays + sums::wrong(&tx)?)
}

/// The names of the existing tables: for tests.
#[cfg(test)]
pub(super) fn names(db: &Database) -> Vec<String> {
    db.begin_read()
        .unwrap()
        .list_tables()
        .unwrap()
        .map(|table| redb::TableHandle::name(&table).to_owned())
        .collect()
}
