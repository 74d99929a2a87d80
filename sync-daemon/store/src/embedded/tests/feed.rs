//! The change feed on a simulated disk. `tests/daemon/feed.rs` tests it through a peer.

use std::collections::BTreeMap;

use crdt::sync::Interest;

use super::maintenance::Stepped;
use super::{id, noise};
use crate::embedded::feed::read::Query;
use crate::embedded::testing::follower::Follower;
use crate::embedded::testing::sim_disk::Disk;
use crate::embedded::*;
use crate::feed::{ChangeKind, FeedError, Stamp};

/// Reads to the end of the feed.
fn catch_up(reader: &mut Follower, store: &Stepped) -> Vec<(String, ChangeKind, u64)> {
    let mut changes = Vec::new();
    loop {
        let page = reader.read(&store.checkpointer, 3).unwrap();
        let brief =
            page.changes.iter().map(|it| (it.doc.to_string(), it.change, it.version.version().total()));
        changes.extend(brief);
        if !page.more {
            return changes;
        }
    }
}

/// A record with an author's first events, and no content. The feed does not look at content.
fn record(name: &str, kind: Kind, author: u128, events: u64) -> Record {
    let delta = tables::without_content(&[(id(author), events)].into_iter().collect()).into();
    let stamp = Stamp::new(1 + events, [Some(format!("user{author}").into())]);
    Record { doc: name.parse().unwrap(), kind, delta, stamp: Some(stamp.into()) }
}

#[test]
fn the_tail_and_the_tables_tell_the_same_story() {
    let mut rng = fastrand::Rng::with_seed(testing::crash::number("SEED", 1));
    let mut store = Stepped::open(&Disk::default());
    let (mut eager, mut slow) = (Follower::default(), Follower::default());
    for round in 0..40 {
        let before = eager.clone();
        for n in 0..rng.u64(1..8) {
            let name = (round / 2 + rng.u64(0..4)).to_string();
            let kind = [Kind::DELETED, RESET, RESET, OUTBOX].get(rng.usize(0..16)).copied();
            let events = if rng.u8(0..8) == 0 { 0 } else { 10 * round + n + 1 };
            // Only a quarantine or an outbox record can be without events.
            let kind = kind.filter(|kind| events > 0 || *kind != Kind::DELETED).unwrap_or(Kind::DOC);
            store.append(record(&name, kind, rng.u128(1..4), events));
            if rng.bool() {
                catch_up(&mut eager, &store);
            }
        }
        slow.read(&store.checkpointer, 1).unwrap();
        let from_tail = [before.clone(), Follower::default()].map(|mut reader| catch_up(&mut reader, &store));
        if rng.bool() {
            store.checkpoint();
            let from_tables = [before, Follower::default()].map(|mut reader| catch_up(&mut reader, &store));
            assert_eq!(from_tail, from_tables, "round {round}");
            crate::embedded::feed::rows::check(&store.checkpointer.shared.begin_read().unwrap()).unwrap();
        }
    }
    store.checkpoint();
    let mut stored = BTreeMap::new();
    tables::list(&store.checkpointer.db, &mut |doc, row, _| drop(stored.insert(doc, row.version))).unwrap();
    stored.retain(|_, version| !version.is_empty());
    assert!(stored.len() > 10);
    for mut reader in [eager, slow] {
        catch_up(&mut reader, &store);
        assert!(stored.iter().all(|(doc, version)| reader.seen.get(doc) == Some(version)));
    }
}

#[test]
fn a_reader_that_is_catching_up_gets_the_writers_of_the_changes_that_it_has_passed() {
    for checkpoint_after in 0..6 {
        let (mut store, mut reader) = (Stepped::open(&Disk::default()), Follower::default());
        let records = [
            ("d", Kind::DOC),
            ("other", Kind::DOC),
            ("d", Kind::DELETED),
            ("d", Kind::DELETED),
            ("d", Kind::DOC),
        ];
        for (n, (name, kind)) in (1..).zip(records) {
            store.append(record(name, kind, n.into(), n));
            if n == checkpoint_after {
                store.checkpoint();
            }
        }
        let mut changes = Vec::new();
        while changes.len() < 2 {
            changes.extend(reader.read(&store.checkpointer, 1).unwrap().changes);
        }
        // Nothing counts after the first tombstone.
        let edited = &changes[1].edited;
        assert_eq!(
            (edited.by.join(" "), edited.by_others, edited.at_ms),
            ("user1 user3".into(), false, Some(4))
        );
    }
}

#[test]
fn only_records_with_events_are_changes() {
    let (mut store, mut reader) = (Stepped::open(&Disk::default()), Follower::default());
    store.add(1);
    assert_eq!(catch_up(&mut reader, &store), [("0".to_owned(), ChangeKind::Created, 2_000)]);
    let end = store.state().feed().end();
    store.append(record("empty", Kind::DOC, 1, 0));
    store.append(record("0", OUTBOX, 1, 5));
    store.checkpoint();
    let snapshot = compact::snapshot(&store.checkpointer.db, "0".parse().unwrap()).unwrap();
    store.checkpointer.compact("0".parse().unwrap());
    store.checkpointer.step(Some(Job::Replace(Some(snapshot))));
    let mut reclaimed = store.request();
    store.finish_work();
    reclaimed.try_recv().unwrap().unwrap();
    assert_eq!(store.state().feed().end(), end);
    assert_eq!(catch_up(&mut reader, &store), []);
    assert_eq!(catch_up(&mut Follower::default(), &store).len(), 1);
}

#[test]
fn a_document_is_reported_again_when_it_is_back_from_quarantine() {
    let (mut store, mut reader) = (Stepped::open(&Disk::default()), Follower::default());
    store.append(record("d", Kind::DOC, 1, 5));
    store.checkpoint();
    catch_up(&mut reader, &store);
    store.append(record("d", RESET, 1, 5));
    assert_eq!(catch_up(&mut Follower::default(), &store), []);
    assert_eq!(catch_up(&mut reader, &store), []);
    store.append(record("d", Kind::DOC, 1, 4));
    assert_eq!(catch_up(&mut reader, &store), [("d".to_owned(), ChangeKind::Created, 4)]);
}

#[test]
fn a_filtered_read_does_bounded_work_and_still_advances() {
    let mut store = Stepped::open(&Disk::default());
    let names = (0..200).map(|n| format!("other/{n}")).chain(["wanted".to_owned()]);
    store.writer.commit(names.map(|name| record(&name, Kind::DOC, 1, 1)).collect()).unwrap();
    store.checkpoint();
    let scope = Interest::one("wanted".parse().unwrap());
    let (mut query, mut pages) =
        (Query { cursor: store.state().feed().start(), scope, limit: 9 }, Vec::new());
    for _ in 0..4 {
        let page = query.in_store(&store.checkpointer.shared, store.state()).unwrap();
        pages.push((page.changes.len(), page.more));
        query.cursor = page.cursor;
    }
    assert_eq!(pages, [(0, true), (0, true), (0, true), (1, false)]);
}

#[test]
fn a_full_disk_holds_changes_back_until_they_are_durable() {
    for is_checkpointed in [false, true] {
        let (mut store, mut reader) = (Stepped::open(&Disk::default()), Follower::default());
        store.append(record("d", Kind::DOC, 1, 1));
        store.disk.set_room(Some(0));
        let mut tasks = vec![Task::Append(record("d", Kind::DOC, 1, 2), None)];
        // This moves the record into the tables, although it is not on the disk.
        tasks.extend(is_checkpointed.then(|| Task::Reclaim(oneshot::channel().0)));
        store.writer.write(tasks);
        store.append(record("e", Kind::DOC, 1, 1));
        if is_checkpointed {
            let refused = reader.read(&store.checkpointer, 9);
            assert!(matches!(&refused, Err(FeedError::Store(why)) if why.contains("full")), "{refused:?}");
        } else {
            assert_eq!(catch_up(&mut reader, &store), [("d".to_owned(), ChangeKind::Created, 1)]);
        }
        store.disk.set_room(None);
        store.run(Task::Tick);
        let events: Vec<u64> = catch_up(&mut reader, &store).iter().map(|(.., events)| *events).collect();
        assert_eq!(events, [2, 1]);
    }
}

#[test]
fn a_damaged_log_invalidates_cursors() {
    let (mut store, mut reader) = (Stepped::open(&Disk::default()), Follower::default());
    let (damaged, text) = noise("lost", 100);
    store.append(damaged);
    reader.read(&store.checkpointer, 1).unwrap();
    // Without the first record, this one has the number that the reader has passed.
    store.append(noise("kept", 100).0);
    let disk = store.disk.copy();
    let log = disk.file(files::LOG_FILES[0]).unwrap();
    let bytes = wal::contents(&*log).unwrap();
    let at = bytes.windows(16).position(|part| part == &text.as_bytes()[..16]).unwrap();
    log.write(at as u64, b"!").unwrap();
    drop(log);
    let store = Stepped::open(&disk);
    assert_eq!(reader.read(&store.checkpointer, 1), Err(FeedError::UnknownCursor));
    assert_eq!(catch_up(&mut Follower::default(), &store), [("kept".to_owned(), ChangeKind::Created, 100)]);
}
