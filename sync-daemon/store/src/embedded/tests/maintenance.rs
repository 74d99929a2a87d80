//! Full disks, reclaiming space and new ids, on a simulated disk with a power cut at each operation.

use std::collections::BTreeMap;

use crdt::{ReplicaId, Replicated};

use super::noise;
use crate::embedded::journal::Fault;
use crate::embedded::reclaim::{ReclaimError, Reclaimed};
use crate::embedded::testing::crash::{number, read_again};
use crate::embedded::testing::sim_disk::Disk;
use crate::embedded::*;

type Versions = BTreeMap<DocId, VersionVector>;

/// A store whose threads take turns.
pub(super) struct Stepped {
    pub(super) disk: Disk,
    pub(super) writer: Writer,
    pub(super) checkpointer: Checkpointer,
    written: Versions,
    durable: Versions,
    /// How many power cuts were checked.
    cuts: usize,
}

impl Stepped {
    pub(super) fn open(disk: &Disk) -> Self {
        let state = Arc::default();
        let (db, halves) = files::open(disk, Options::default(), &state).unwrap();
        // About two documents fill half of the log.
        let (writer, mut checkpointer) = Writer::open(db, halves, 5_000, state).unwrap();
        let mut reclaimer = Reclaimer::new(Box::new(disk.clone()), 1 << 20, &checkpointer);
        reclaimer.step_bytes = 8_000;
        checkpointer.reclaimer = Some(reclaimer);
        let (written, durable) = Default::default();
        Stepped { disk: disk.clone(), writer, checkpointer, written, durable, cuts: 0 }
    }

    pub(super) fn state(&self) -> &StoreState {
        &self.writer.state
    }

    /// Runs one task in the writer, and the jobs that it causes in the checkpointer.
    pub(super) fn run(&mut self, task: Task) {
        self.writer.write(self.writer.with_side_records(vec![task]));
        self.check_cuts();
        for (doc, version) in self.state().take_all_durable() {
            self.durable.entry(doc).or_default().merge(&version);
        }
        while let Ok(job) = self.checkpointer.jobs.try_recv() {
            self.checkpointer.step(Some(job));
        }
        self.check_cuts();
    }

    pub(super) fn append(&mut self, record: Record) {
        self.written.entry(record.doc.clone()).or_default().merge(&record.version());
        self.run(Task::Append(record, None));
    }

    pub(super) fn add(&mut self, documents: usize) {
        for _ in 0..documents {
            self.append(noise(&self.written.len().to_string(), 2_000).0);
        }
    }

    /// Moves the whole log into the tables.
    pub(super) fn checkpoint(&mut self) {
        self.writer.switch().unwrap();
        self.run(Task::Forward(Job::Resume));
    }

    fn delete(&mut self, name: usize) {
        let doc: DocId = name.to_string().parse().unwrap();
        let mut version = self.written[&doc].clone();
        version.advance(ReplicaId::from_u128(2), 1);
        self.append(Record {
            doc,
            kind: Kind::DELETED,
            delta: Arc::new(tables::without_content(&version)),
            stamp: None,
        });
    }

    pub(super) fn request(&mut self) -> oneshot::Receiver<Result<Reclaimed, ReclaimError>> {
        let (reply, answer) = oneshot::channel();
        self.run(Task::Reclaim(reply));
        answer
    }

    pub(super) fn finish_work(&mut self) {
        while !self.checkpointer.is_idle() && self.checkpointer.step(None) {}
        self.check_cuts();
    }

    fn check_cuts(&mut self) {
        for disk in self.disk.take_cuts() {
            self.cuts += 1;
            assert_has(&disk, &self.durable);
        }
    }

    fn cut_now(&self) {
        let mut rng = fastrand::Rng::with_seed(number("SEED", 1) + self.written.len() as u64);
        assert_has(&self.disk.if_power_were_cut(&mut rng), &self.durable);
    }

    fn assert_healthy(&self) {
        assert_eq!(self.state().health().failure(), None);
        assert_eq!(self.durable, self.written);
        self.cut_now();
    }
}

/// The disk opens without damage, and has these versions.
fn assert_has(disk: &Disk, durable: &Versions) {
    let (docs, quarantined) = read_again(disk, "").unwrap();
    assert!(quarantined.is_empty() && !disk.has(files::TEMPORARY), "{quarantined:?}");
    let docs: BTreeMap<_, _> = docs.into_iter().collect();
    for (doc, version) in durable {
        assert!(docs.get(doc).is_some_and(|stored| stored.version().covers(version)), "{doc} is lost");
    }
}

fn used_disk() -> Disk {
    let disk = Disk::default();
    Stepped::open(&disk).add(1);
    disk
}

#[test]
fn a_disk_may_fill_up_at_any_write() {
    let used = used_disk();
    for room in 0.. {
        // The first writes are those of the start.
        let disk = used.copy();
        disk.set_room(Some(room));
        let mut store = Stepped::open(&disk);
        store.written.insert("0".parse().unwrap(), VersionVector::new());
        store.durable = store.written.clone();
        store.add(3);
        if !store.state().health().has_failed() {
            assert!(room > 30, "{room}");
            break;
        }
        let durable = store.durable.clone();
        store.add(1);
        store.run(Task::Tick);
        assert!(store.state().health().failure().unwrap().starts_with("the disk is full"));
        assert_eq!(store.durable, durable, "nothing is durable on a full disk");
        assert!(!tables::read_all(&store.checkpointer.db).unwrap().0.is_empty());
        store.cut_now();
        disk.set_room(None);
        store.run(Task::Tick);
        store.assert_healthy();
    }
}

#[test]
fn the_power_may_go_at_any_step_of_a_recovery() {
    // The disk fills up in the log, and in the middle of a checkpoint.
    for (room, is_in_log) in [(0, true), (6, false)] {
        let mut store = Stepped::open(&Disk::default());
        store.add(2);
        store.disk.set_room(Some(room));
        store.add(1);
        assert!(store.state().health().is_full());
        assert_eq!(store.durable.len(), if is_in_log { 2 } else { 3 });
        store.disk.record_cuts(number("SEED", 1));
        store.delete(0);
        store.add(2);
        // The first room that it gets is not enough.
        for room in [Some(2), None] {
            store.disk.set_room(room);
            store.run(Task::Tick);
        }
        store.assert_healthy();
        assert!(store.cuts > 20, "{}", store.cuts);
    }
}

/// The system may have dropped the data of a failed fsync, and report success the next time.
#[test]
fn a_failed_sync_is_final_even_if_it_lacked_room() {
    for during_recovery in [false, true] {
        let mut store = Stepped::open(&Disk::default());
        store.disk.set_room(during_recovery.then_some(0));
        store.disk.refuse_syncs(true);
        store.add(1);
        store.disk.set_room(None);
        store.run(Task::Tick);
        store.disk.refuse_syncs(false);
        store.state().report_fault(Fault::NoRoom(std::io::ErrorKind::StorageFull.into()));
        store.run(Task::Tick);
        store.add(1);
        assert!(store.state().health().is_broken() && store.durable.is_empty());
    }
}

/// A record that a killed program had not synced is served by the next one, so it has to be on the disk.
#[test]
fn a_start_on_a_full_disk_serves_nothing_that_a_power_cut_would_take() {
    let disk = Disk::default();
    let mut killed = Stepped::open(&disk);
    disk.refuse_syncs(true);
    killed.add(1);
    let written = killed.written.clone();
    drop(killed);
    disk.refuse_syncs(false);
    // Room for redb's header and that record.
    disk.set_room(Some(3));
    let mut store = Stepped::open(&disk);
    assert!(store.state().health().is_full());
    assert_eq!(tables::read_all(&store.checkpointer.db).unwrap().0.len(), 1);
    store.durable = written;
    for seed in 0..8 {
        assert_has(&disk.if_power_were_cut(&mut fastrand::Rng::with_seed(seed)), &store.durable);
    }
}

#[test]
fn the_power_may_go_at_any_step_of_reclaiming_space() {
    let mut store = Stepped::open(&Disk::default());
    store.add(8);
    (0..4).for_each(|name| store.delete(name));
    let mut answer = store.request();
    while !store.disk.has(files::TEMPORARY) {
        store.checkpointer.step(None);
    }
    let before = store.checkpointer.shared.begin_read().unwrap();
    store.disk.record_cuts(number("SEED", 1));
    // These are durable, and checkpointed, while the copy is made.
    store.add(2);
    store.delete(4);
    store.add(2);
    assert!(answer.try_recv().is_err() && store.durable == store.written);
    store.finish_work();
    answer.try_recv().unwrap().unwrap();
    store.add(3);
    store.assert_healthy();
    assert!(store.cuts > 100 && !store.disk.has(files::TEMPORARY), "{}", store.cuts);
    assert_eq!(tables::strays(&store.checkpointer.db).unwrap(), 0);
    assert!(tables::load_in(&before, &tables::row_in(&before, "5").unwrap().unwrap()).is_ok());
}

#[tokio::test(start_paused = true)]
async fn an_unasked_copy_waits_for_the_end_of_a_long_removal() {
    let mut store = Stepped::open(&Disk::default());
    store.checkpointer.step(Some(Job::Started));
    for name in 0..16 {
        store.append(noise(&name.to_string(), 512 << 10).0);
    }
    for name in 0..16 {
        store.delete(name);
        store.checkpoint();
        while store.checkpointer.is_replacing() {
            store.checkpointer.step(None);
        }
        tokio::time::advance(std::time::Duration::from_secs(2)).await;
        assert!(store.checkpointer.is_idle() && !store.disk.has(files::TEMPORARY), "{name}");
    }
    tokio::time::advance(std::time::Duration::from_secs(2)).await;
    assert!(!store.checkpointer.is_idle());
    store.checkpointer.step(None);
    assert!(store.disk.has(files::TEMPORARY));
    store.finish_work();
    store.assert_healthy();
}

#[test]
fn a_copy_without_room_is_removed_and_the_store_goes_on() {
    let mut store = Stepped::open(&Disk::default());
    store.add(4);
    let mut answer = store.request();
    store.disk.set_room(Some(5));
    store.finish_work();
    assert!(matches!(answer.try_recv().unwrap(), Err(ReclaimError::NoRoom)));
    assert!(!store.disk.has(files::TEMPORARY));
    store.disk.set_room(None);
    store.add(1);
    store.assert_healthy();
}

#[test]
fn the_power_may_go_at_any_step_of_getting_a_new_id() {
    let disk = Disk::default();
    let mut store = Stepped::open(&disk);
    store.add(3);
    let (id, durable) = (store.checkpointer.id, store.durable.clone());
    drop(store);
    disk.record_cuts(number("SEED", 1));
    let (old, new) = identity::renew(&disk, None).unwrap();
    assert!(old == id && new != id);
    let mut ids = std::collections::BTreeSet::new();
    for cut in disk.take_cuts() {
        ids.insert(Stepped::open(&cut.copy()).checkpointer.id);
        assert_has(&cut, &durable);
    }
    assert_eq!(ids, [old, new].into());
}
