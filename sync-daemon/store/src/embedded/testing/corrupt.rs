//! Stores with forged content: the log and the rows are either refused, or read the same way twice.

use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::sync::DocId;
use crdt::{Replicated, VersionVector};
use redb::StorageBackend;

use super::sim_disk::{Disk, Opened};
use crate::embedded::files::{self, Options};
use crate::embedded::wal::writer::Writer;
use crate::embedded::wal::{self, Header};
use crate::embedded::{Error, tables};

/// The generations of the halves of the log.
const OLDER: u64 = 0;
const NEWER: u64 = 1;
/// The id of the store.
const ID: u64 = 7;

type Docs = Vec<(DocId, AnyDoc)>;

/// Cuts the bytes into parts, each prefixed with its length in two bytes. The first part is the version in the row of a document,
/// the second one its delta. The others are log records, with one byte for the length of the name, which get valid heads: the first is in the older half, the rest in the
/// newer one. If such a store opens, it must have the same content when it is opened again.
///
/// # Panics
/// If it does not.
pub(crate) fn opens_or_is_refused(bytes: &[u8]) {
    let mut parts = parts(bytes);
    let disk = Disk::default();
    let made = table_of(&disk, parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let halves = [sealed(OLDER, parts.next()), sealed(NEWER, parts)];
    if made.is_err() {
        return; // not a valid version for a row
    }
    // Only the generations say which file is the older half.
    fill_log(&disk, files::LOG_FILES[1], &halves[0]);
    fill_log(&disk, files::LOG_FILES[0], &halves[1]);
    let Ok((docs, quarantined)) = open(&disk) else { return };
    let (again, and_those) = open(&disk).unwrap_or_default();
    let seen = |docs: &Docs| -> Vec<_> {
        let whole = |doc: &AnyDoc| doc.delta_since(&VersionVector::new()).to_bytes();
        docs.iter().map(|(id, doc)| (id.clone(), doc.version().clone(), whole(doc))).collect()
    };
    assert_eq!(seen(&docs), seen(&again), "the tables have what was in the log");
    assert_eq!(quarantined, and_those);
}

/// The bytes of half of a log with these records, none of which is known to be durable.
fn sealed<'a>(generation: u64, records: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut half = Header { store: ID, generation, turn: generation + 1, synced: 0 }.to_bytes();
    for (name_len, rest) in records.into_iter().filter_map(<[u8]>::split_first) {
        let offset = half.len() as u64;
        wal::seal(&mut half, generation, offset, &[&[*name_len, 0], rest].concat(), 0);
    }
    half
}

fn parts(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (len, rest) = bytes.split_first_chunk::<2>()?;
        let (part, rest) = rest.split_at(usize::from(u16::from_le_bytes(*len)).min(rest.len()));
        bytes = rest;
        Some(part)
    })
}

/// Creates a store with one document, unless its version is empty.
fn table_of(disk: &Disk, version: &[u8], delta: &[u8]) -> Result<(), Error> {
    let db = files::database(Box::new(disk.open(files::TABLES)?), 1 << 20, &Arc::default())?;
    tables::prepare(&db)?;
    let tx = tables::begin(&db)?;
    for (key, value) in [
        (tables::LOG, OLDER),
        (tables::NEXT, NEWER),
        (tables::TURN, 2),
        (tables::NUMBER, 1),
        (tables::ID, ID),
    ] {
        tables::META.write(&tx)?.insert(key, value)?;
    }
    if !version.is_empty() {
        tables::INDEX.write(&tx)?.insert("d", (0, 0, 1, 1, delta.len() as u64, 0, version))?;
        tables::PLACES.write(&tx)?.insert(tables::place_of(&"d".parse()?), ())?;
        tables::DELTAS.write(&tx)?.insert((0, 0), delta)?;
    }
    Ok(tx.commit()?)
}

fn fill_log(disk: &Disk, half: &str, records: &[u8]) {
    let fill = |log: Opened| log.set_len(records.len() as u64).and_then(|()| log.write(0, records));
    let filled = disk.open(half).and_then(|log| Ok(fill(log)?));
    assert!(filled.is_ok(), "a disk without faults");
}

fn open(disk: &Disk) -> Result<(Docs, Vec<(String, String)>), Error> {
    let state = Arc::default();
    let (db, halves) = files::open(disk, Options::default(), &state)?;
    let (_, checkpointer) = Writer::open(db, halves, 0, state)?;
    tables::read_all(&checkpointer.db)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::Record;
    use crdt::sync::Kind;
    use crdt::{Doc, ReplicaId};

    /// The fuzzer's initial input: a document in the tables, and two in the log.
    fn honest() -> Vec<u8> {
        let mut doc = Doc::new(ReplicaId::from_u128(7));
        doc.transact(1, |tx| tx.text("t").insert(0, "kept"));
        let delta = doc.delta_since(&VersionVector::new());
        let version = crdt::Delta { spans: delta.spans.clone(), ..crdt::Delta::default() };
        let record =
            |name: &str| [&[name.len() as u8], name.as_bytes(), &[Kind::DOC.0], &delta.to_bytes()].concat();
        let parts = [version.to_bytes(), delta.to_bytes(), record("d"), record("e")];
        parts.iter().flat_map(|part| [&(part.len() as u16).to_le_bytes(), &part[..]].concat()).collect()
    }

    #[test]
    fn an_honest_store_has_what_was_kept() {
        let bytes = honest();
        opens_or_is_refused(&bytes);
        let all: Vec<&[u8]> = parts(&bytes).collect();
        let disk = Disk::default();
        table_of(&disk, all[0], all[1]).unwrap();
        fill_log(&disk, files::LOG_FILES[0], &sealed(OLDER, all[2..].iter().copied()));
        fill_log(&disk, files::LOG_FILES[1], &sealed(NEWER, None));
        let (docs, quarantined) = open(&disk).unwrap();
        let names: Vec<_> = docs.iter().map(|(id, _)| id.as_str()).collect();
        assert_eq!((names, quarantined), (vec!["d", "e"], vec![]));
        assert!(docs.iter().all(|(_, doc)| doc.as_doc().unwrap().text("t").unwrap().to_string() == "kept"));
    }

    #[test]
    fn damaged_stores_open_or_are_refused() {
        let mut rng = fastrand::Rng::with_seed(5);
        for _ in 0..200 {
            let mut bytes = honest();
            for _ in 0..rng.usize(1..4) {
                let at = rng.usize(..bytes.len());
                bytes[at] = rng.u8(..);
            }
            opens_or_is_refused(&bytes);
        }
    }

    /// A power cut during a write may keep the second of two records and not the first. When new records have come to stand
    /// before it, it must not count again: nobody was told that it is durable, and what it depends on is lost.
    #[test]
    fn records_after_a_torn_one_are_not_revived_by_new_writes() {
        let mut doc = Doc::new(ReplicaId::from_u128(7));
        let mut record = |n: i64| {
            let before = doc.version().clone();
            doc.transact(0, |tx| tx.put("n", n));
            Record {
                doc: "d".parse().unwrap(),
                kind: Kind::DOC,
                delta: doc.delta_since(&before).into(),
                stamp: None,
            }
        };
        let (disk, [first, second]) = (Disk::default(), [1, 2].map(&mut record));
        table_of(&disk, &[], &[]).unwrap();
        let content = |record: &Record| [&[1, b'd', record.kind.0], &record.delta.to_bytes()[..]].concat();
        let mut log = sealed(OLDER, [&content(&first)[..], &content(&second)]);
        log[wal::START..sealed(OLDER, [&content(&first)[..]]).len()].fill(0);
        fill_log(&disk, files::LOG_FILES[0], &log);
        fill_log(&disk, files::LOG_FILES[1], &sealed(NEWER, None));

        let state = Arc::default();
        let (db, halves) = files::open(&disk, Options::default(), &state).unwrap();
        let (mut writer, checkpointer) = Writer::open(db, halves, 1_000, state).unwrap();
        // By another author, and as long as the torn record.
        let mut elsewhere = Doc::new(ReplicaId::from_u128(8));
        elsewhere.transact(0, |tx| tx.put("n", 1));
        let delta = elsewhere.delta_since(&VersionVector::new()).into();
        let new = Record { delta, ..second };
        assert_eq!(content(&new).len(), content(&first).len());
        writer.commit(vec![new]).unwrap();
        drop((writer, checkpointer));
        let (docs, quarantined) = open(&disk).unwrap();
        assert_eq!(quarantined, []);
        assert_eq!(docs[0].1.version(), elsewhere.version());
    }

    /// Inputs that fuzzing found worth keeping.
    #[test]
    fn the_corpus_is_replayed() {
        let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fuzz/corpus/store");
        let files: Vec<_> = std::fs::read_dir(corpus).unwrap().collect();
        assert!(!files.is_empty());
        for file in files {
            opens_or_is_refused(&std::fs::read(file.unwrap().path()).unwrap());
        }
    }
}
