//! Tests of damaged files: the store serves the right content or reports the damage.
//!
//! `FLIPS=20000 SEED=2 cargo test --release -p sync-daemon --lib flipped -- --nocapture` flips many more bits.

use std::collections::BTreeMap;

use crdt::sync::Role;
use crdt::{Doc, Replicated};

use super::{id, noise, read};
use crate::embedded::files::{ACCEPT, LOG_FILES, REBUILD, TABLES, VERIFY};
use crate::embedded::testing::sim_disk::Disk;
use crate::embedded::*;

const FILES: [&str; 3] = [TABLES, LOG_FILES[0], LOG_FILES[1]];

/// Replaces every occurrence of some bytes in a file by as many others.
pub(in crate::embedded) fn replace_in(dir: &Path, file: &str, old: &[u8], new: &[u8]) {
    let mut bytes = std::fs::read(dir.join(file)).unwrap();
    let found: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(old)).collect();
    assert!(!found.is_empty(), "{file} does not contain {}", old.escape_ascii());
    found.iter().for_each(|at| bytes[*at..at + old.len()].copy_from_slice(new));
    std::fs::write(dir.join(file), bytes).unwrap();
}

/// The files of a store whose program was killed, and what it had reported as durable.
struct Sample {
    files: [Vec<u8>; 3],
    docs: BTreeMap<String, Doc>,
    id: u64,
}

impl Sample {
    /// `docs/0` to `docs/29` have two edits in the tables, and the last ten of them two more in the log. `docs/30` to `docs/34`
    /// are only in the log, and `gone` is deleted.
    async fn new() -> Self {
        let (dir, mut docs) = (tempfile::tempdir().unwrap(), BTreeMap::new());
        let mut write = async |store: &Store, numbers: std::ops::Range<u32>, place: &str| {
            for (round, n) in (0..2).flat_map(|round| numbers.clone().map(move |n| (round, n))) {
                let name = format!("docs/{n}");
                let doc = docs.entry(name.clone()).or_insert_with(|| Doc::new(id(1)));
                let before = doc.version().clone();
                doc.transact(0, |tx| tx.put(&format!("{place}{round}"), &*format!("{place}-{n}-{round};")));
                let (doc, delta) = (name.parse().unwrap(), doc.delta_since(&before).into());
                store.append(Record { doc, kind: Kind::DOC, delta, stamp: None }).await;
            }
        };
        let opened = Store::open(dir.path()).unwrap();
        write(&opened.store, 0..30, "tables").await;
        let delta = tables::without_content(&[(id(1), 1)].into_iter().collect()).into();
        opened
            .store
            .append(Record { doc: "gone".parse().unwrap(), kind: Kind::DELETED, delta, stamp: None })
            .await;
        opened.close().await;
        let opened = Store::open(dir.path()).unwrap();
        write(&opened.store, 20..35, "log").await;
        let last = "docs/34".parse().unwrap();
        while opened.store.state.memtable().get(&last).is_none_or(|logged| logged.deltas.len() < 2) {
            opened.store.state.changed(usize::from(lane(&last))).await;
        }
        let sample = Sample {
            files: FILES.map(|file| std::fs::read(dir.path().join(file)).unwrap()),
            docs,
            id: opened.id,
        };
        opened.close().await;
        sample
    }

    fn directory(&self) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        FILES
            .iter()
            .zip(&self.files)
            .for_each(|(file, bytes)| std::fs::write(dir.path().join(file), bytes).unwrap());
        dir
    }

    /// Reads everything as a peer does. Each document must be right, or an earlier state of itself or missing with a report
    /// about it. Returns the documents that are not right.
    async fn check(&self, opened: &Opened, story: &str) -> Vec<String> {
        let (store, config) = (&opened.store, Config::new(id(9), "n", Role::Daemon));
        let mut listed = BTreeMap::new();
        for lane in 0..LANES {
            let entries = store.catalogue(lane, &config).between("", 0..=u64::MAX).unwrap_or_default();
            listed.extend(entries.into_iter().map(|(doc, kind, version)| (doc.to_string(), (kind, version))));
        }
        let find = |name: &str| {
            let doc: DocId = name.parse().unwrap();
            store.catalogue(usize::from(lane(&doc)), &config).find(&doc).ok().flatten()
        };
        assert!(
            listed.keys().all(|name| name == "gone" || self.docs.contains_key(name)),
            "{story}: {listed:?}"
        );
        let mut wrong = Vec::new();
        match find("gone") {
            Some((_, kind, _)) => assert_eq!(kind, Kind::DELETED, "{story}"),
            None => wrong.push("gone".to_owned()),
        }
        for (name, right) in &self.docs {
            let stored = match find(name) {
                Some((doc, _, version)) => store.read_at_least(doc, version).await.unwrap(),
                None => None,
            };
            let mut stored =
                stored.map_or_else(|| Doc::new(id(9)), |(doc, _)| doc.as_doc().unwrap().fork(id(9)));
            wrong.extend((stored.version() != right.version()).then(|| name.clone()));
            stored.apply(&right.delta_since(stored.version())).unwrap();
            assert_eq!(
                (stored.value(), stored.version()),
                (right.value(), right.version()),
                "{story}: {name}"
            );
        }
        let reports = store.state.health().quarantined();
        for name in wrong.iter().filter(|_| store.state.health().failure().is_none()) {
            let is_about =
                |report: &String| report.starts_with(&format!("{name}: ")) || report.starts_with("(unknown");
            assert!(reports.iter().any(is_about), "{story}: {name} is lost silently; reports: {reports:?}");
        }
        assert_eq!(opened.id, self.id, "{story}");
        wrong
    }

    /// Opens a directory, and returns the documents that are not right and the reports.
    async fn outcome(&self, dir: &Path, options: Options) -> (Vec<String>, Vec<String>) {
        let opened = Store::open_with(dir, options).unwrap();
        let outcome = (self.check(&opened, "").await, opened.store.state.health().quarantined());
        assert_eq!(opened.store.state.health().failure(), None);
        opened.close().await;
        outcome
    }
}

/// As if the database were too large to be verified at the start.
fn as_large() -> Options {
    Options { verified_bytes: 0, ..Options::default() }
}

/// The offsets of a file that hold data. Runs of padding and the pages that redb has freed are left out.
fn places_with_data(sample: &Sample, file: usize) -> Vec<usize> {
    let bytes = &sample.files[file];
    let is_used = |page: usize| {
        let disk = Disk::default();
        let copy = disk.file(TABLES).unwrap();
        copy.set_len(bytes.len() as u64).unwrap();
        copy.write(0, bytes).unwrap();
        copy.write(page as u64, &[0xaa; 64]).unwrap();
        let Ok(mut db) = guarded(|| files::database(copy, 1 << 20, &Arc::default())) else { return true };
        let is_damaged = guarded(|| recovery::rebuild::verify(&mut db)).is_err();
        tables::panic_guard::abandon(db);
        is_damaged
    };
    let pages = (0..bytes.len()).step_by(4096).filter(|page| bytes[*page..page + 4096] != [0; 4096]);
    let pages = pages.filter(|page| file > 0 || is_used(*page));
    let is_data = |at: &usize| !matches!(bytes[*at], 0 | 0xff) || bytes[at.saturating_sub(1)] != bytes[*at];
    pages.flat_map(|page| page..page + 4096).filter(is_data).collect()
}

/// Flips one bit at a time, and returns how often the store was unharmed, reported damage, and was refused.
async fn flip_bits(options: Options, flips: u64) -> [u64; 3] {
    let (seed, flips) = (testing::crash::number("SEED", 1), testing::crash::number("FLIPS", flips));
    let (sample, mut rng) = (Sample::new().await, fastrand::Rng::with_seed(seed));
    let places = [0, 1].map(|file| places_with_data(&sample, file));
    let [mut unharmed, mut reported, mut refused] = [0; 3];
    for flip in 0..flips {
        let file = usize::from(flip % 3 == 0);
        let (at, bit) = (places[file][rng.usize(..places[file].len())], rng.u8(..8));
        let story = format!("SEED={seed}, flip {flip}: bit {bit} at {at} of {}", FILES[file]);
        let (dir, mut bytes) = (sample.directory(), sample.files[file].clone());
        bytes[at] ^= 1 << bit;
        std::fs::write(dir.path().join(FILES[file]), &bytes).unwrap();
        let mut lost = None;
        // The second start must not forget the damage, and must mend tables that failed during the first.
        for start in 0..2 {
            let opened = match Store::open_with(dir.path(), options) {
                Ok(opened) => opened,
                Err(error) => {
                    assert!(error.to_string().contains("is damaged"), "{story}: {error}");
                    assert!(
                        start > 0
                            || options.verified_bytes == 0
                            || std::fs::read(dir.path().join(TABLES)).unwrap() == bytes
                    );
                    lost = None;
                    break;
                }
            };
            lost = Some(sample.check(&opened, &story).await.len());
            let state = Arc::clone(&opened.store.state);
            opened.close().await;
            assert!(
                options.verified_bytes == 0 || state.health().failure().is_none(),
                "{story}: {:?}",
                state.health().failure()
            );
            if state.health().failure().is_none() && !state.health().has_damage() {
                break;
            }
        }
        *match lost {
            Some(0) => &mut unharmed,
            Some(_) => &mut reported,
            None => &mut refused,
        } += 1;
    }
    println!(
        "SEED={seed}: {flips} flips, {unharmed} lost nothing, {reported} were reported, {refused} refused"
    );
    [unharmed, reported, refused]
}

#[tokio::test]
#[ignore = "slow"]
async fn a_flipped_bit_is_harmless_or_reported() {
    let [unharmed, reported, refused] = flip_bits(Options::default(), 300).await;
    assert!(
        reported > unharmed / 2 && refused < reported / 4,
        "the flips miss the data, or are refused too often"
    );
}

#[tokio::test]
#[ignore = "slow"]
async fn a_flipped_bit_is_harmless_or_reported_in_a_store_too_large_to_verify() {
    let [unharmed, reported, _] = flip_bits(as_large(), 150).await;
    assert!(reported > unharmed / 4, "the flips miss the data");
}

#[tokio::test]
async fn a_damaged_value_costs_one_document_until_the_operator_accepts_the_loss() {
    let sample = Sample::new().await;
    for options in [Options::default(), as_large()] {
        let dir = sample.directory();
        replace_in(dir.path(), TABLES, b"tables-7-1;", b"tables-9-1;");
        for _ in 0..2 {
            let (wrong, reports) = sample.outcome(dir.path(), options).await;
            assert!(
                wrong == ["docs/7"] && reports.len() == 1 && reports[0].starts_with("docs/7: "),
                "{reports:?}"
            );
        }
        assert_eq!(dir.path().has("store.redb.damaged-1"), options.verified_bytes > 0);
        std::fs::write(dir.path().join(ACCEPT), "").unwrap();
        let opened = Store::open_with(dir.path(), options).unwrap();
        assert!(!opened.store.state.health().has_damage() && !dir.path().has(ACCEPT));
        opened.close().await;
    }
}

/// A damaged record ended the log, as a torn one does, and everything after it was dropped without a word.
#[tokio::test]
async fn records_after_a_damaged_one_are_kept() {
    let sample = Sample::new().await;
    // In a value; in the very last record; in a name, where only the next record of the document tells which one it was.
    let cases: [(&[u8], &[u8], &str); 3] = [
        (b"log-22-0;", b"log-22-9;", "docs/22"),
        (b"log-34-1;", b"log-34-9;", "docs/34"),
        (b"docs/31", b"docs/91", "docs/31"),
    ];
    for (old, new, name) in cases {
        let dir = sample.directory();
        replace_in(dir.path(), LOG_FILES[0], old, new);
        let damaged = std::fs::read(dir.path().join(LOG_FILES[0])).unwrap();
        let (wrong, reports) = sample.outcome(dir.path(), Options::default()).await;
        assert!(wrong == [name] && reports.len() == 1, "{wrong:?}: {reports:?}");
        assert!(std::fs::read(dir.path().join("store.log.damaged-1")).unwrap() == damaged);
    }
}

#[tokio::test]
async fn a_missing_or_truncated_file_is_never_taken_for_an_empty_one() {
    let sample = Sample::new().await;
    for (file, len) in
        FILES.into_iter().flat_map(|file| [None, Some(0), Some(40), Some(1_000)].map(|len| (file, len)))
    {
        let dir = sample.directory();
        match len {
            Some(len) => dir.path().file(file).unwrap().set_len(len).unwrap(),
            None => dir.path().remove(file).unwrap(),
        }
        if file == TABLES {
            let error = Store::open(dir.path()).unwrap_err().to_string();
            assert!(error.contains("backup"), "{len:?}: {error}");
            assert_eq!(std::fs::metadata(dir.path().join(TABLES)).ok().map(|file| file.len()), len);
            assert!(std::fs::read(dir.path().join(LOG_FILES[0])).unwrap() == sample.files[1]);
        } else {
            let (_, reports) = sample.outcome(dir.path(), Options::default()).await;
            // The header of the second half says that it has no records.
            let is_harmless = file == LOG_FILES[1] && len == Some(1_000);
            assert_eq!(
                reports.iter().any(|report| report.contains(file)),
                !is_harmless,
                "{file} {len:?}: {reports:?}"
            );
        }
    }
}

/// The database may go back to an earlier commit, or be restored from a backup without its log.
#[tokio::test]
async fn a_database_that_is_older_than_its_log_is_reported() {
    let sample = Sample::new().await;
    let dir = sample.directory();
    // This start moves the log into the tables, and a record then overwrites it.
    let opened = Store::open(dir.path()).unwrap();
    let delta = sample.docs["docs/0"].delta_since(&VersionVector::new()).into();
    opened.store.append(Record { doc: "docs/0".parse().unwrap(), kind: Kind::DOC, delta, stamp: None }).await;
    opened.close().await;
    std::fs::write(dir.path().join(TABLES), &sample.files[0]).unwrap();
    let (wrong, reports) = sample.outcome(dir.path(), Options::default()).await;
    assert!(wrong.len() == 15 && reports[0].contains("older than its log"), "{wrong:?}: {reports:?}");
}

/// A damaged page can hide a row, or show an earlier version of it, and no checksum of a row is wrong then.
#[tokio::test]
async fn an_index_row_that_vanishes_or_goes_back_is_noticed() {
    let sample = Sample::new().await;
    for (vanishes, options) in [(true, Options::default()), (true, as_large()), (false, as_large())] {
        let dir = sample.directory();
        let db = Database::open(dir.path().join(TABLES)).unwrap();
        let (mut row, tx) = (tables::row(&db, "docs/3").unwrap().unwrap(), tables::begin(&db).unwrap());
        (row.next, row.version) = (1, [(id(1), 1)].into_iter().collect());
        let mut index = tables::INDEX.write(&tx).unwrap();
        if vanishes {
            index.remove("docs/3")
        } else {
            index.insert("docs/3", row.value(&row.version_bytes())).map(drop)
        }
        .unwrap();
        drop(index);
        tx.commit().unwrap();
        drop(db);
        let opened = Store::open_with(dir.path(), options).unwrap();
        assert!(sample.check(&opened, "").await.contains(&"docs/3".to_owned()));
        opened.close().await;
        assert_eq!(sample.outcome(dir.path(), options).await.0, ["docs/3"]);
    }
}

#[tokio::test]
async fn a_rebuild_survives_a_power_cut_at_any_operation() {
    let (sample, old, mut rng) = (Sample::new().await, Disk::default(), fastrand::Rng::with_seed(1));
    let dir = sample.directory();
    replace_in(dir.path(), TABLES, b"tables-7-1;", b"tables-9-1;");
    for name in FILES {
        let (file, bytes) = (old.file(name).unwrap(), std::fs::read(dir.path().join(name)).unwrap());
        file.set_len(bytes.len() as u64).and_then(|()| file.write(0, &bytes)).unwrap();
    }
    let open = |disk: &Disk| {
        let state = Arc::default();
        let (db, halves) = files::open(disk, Options::default(), &state)?;
        tables::read_all(&Writer::open(db, halves, LOG_BYTES, state)?.1.db)
    };
    let mut operations = 0;
    loop {
        let disk = old.copy().fuse(Some(operations));
        let finished = open(&disk).is_ok();
        // Most operations write one page of the new file, and are alike.
        operations += if disk.has("store.new") && !finished { 4 } else { 1 };
        let disk = disk.cut_power(&mut rng);
        let (docs, reports) = open(&disk).unwrap();
        assert_eq!((docs.len(), reports.len()), (35, 1), "after {operations} operations: {reports:?}");
        assert!(disk.has("store.redb.damaged-1"));
        if finished {
            return;
        }
    }
}

#[tokio::test]
async fn a_requested_rebuild_of_an_intact_store_changes_no_document() {
    let sample = Sample::new().await;
    let dir = sample.directory();
    std::fs::write(dir.path().join(REBUILD), "").unwrap();
    assert_eq!(sample.outcome(dir.path(), Options::default()).await, (vec![], vec![]));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 3, "no other file stays");
}

#[tokio::test]
async fn a_large_store_is_verified_on_request() {
    let dir = Sample::new().await.directory();
    replace_in(dir.path(), TABLES, b"tables-7-1;", b"tables-9-1;");
    std::fs::write(dir.path().join(VERIFY), "").unwrap();
    let opened = Store::open_with(dir.path(), as_large()).unwrap();
    assert!(opened.store.state.health().quarantined()[0].starts_with("docs/7: ") && !dir.path().has(VERIFY));
    opened.close().await;
}

#[tokio::test]
async fn the_longest_name_is_read_back_from_the_log() {
    let (dir, killed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let name = "n".repeat(DocId::MAX_BYTES);
    let opened = Store::open(dir.path()).unwrap();
    let (record, _) = noise(&name, 10);
    opened.store.append(record.clone()).await;
    opened.store.state.changed(usize::from(lane(&record.doc))).await;
    for file in FILES {
        std::fs::copy(dir.path().join(file), killed.path().join(file)).unwrap();
    }
    opened.close().await;
    let again = Store::open(killed.path()).unwrap();
    assert_eq!(*read(&again.store, &name).await.unwrap().0.version(), record.version());
    again.close().await;
}
