//! Backup files: their format, damage to them, and what a failed command leaves behind.

use std::process::Stdio;

use ring::digest::{SHA256, digest};
use sync_daemon::Peer;
use sync_daemon::internal::backup::{self, Incomplete, ReadError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::{all_durable, assert_every_kind, names, run, start, value_at, write_every_kind};
use crate::support::{daemon, damage, free_address, id, note, program, until, url, within};

/// A backup of [`write_every_kind`] with retention marks and a revoked user. Every later version must restore it.
const FORMAT_1: &[u8] = include_bytes!("../../released/backup-format-1.bin");
const MAGIC: &[u8] = b"\x89SDB\r\n\x1a\n";
const END: u8 = 2;

/// The type and payload of each record but the last. This and [`assemble`] follow `docs/internals/formats.md`.
pub(super) fn records(backup: &[u8]) -> Vec<(u8, Vec<u8>)> {
    let (mut rest, mut records) = (backup.strip_prefix(MAGIC).unwrap(), Vec::new());
    while rest[0] != END {
        let len = u64::from_le_bytes(rest[1..9].try_into().unwrap()) as usize;
        records.push((rest[0], rest[13..13 + len].to_vec()));
        rest = &rest[17 + len..];
    }
    records
}

fn frame(tag: u8, payload: &[u8]) -> Vec<u8> {
    let head = [&[tag][..], &(payload.len() as u64).to_le_bytes()].concat();
    [&head[..], &crc32fast::hash(&head).to_le_bytes(), payload, &crc32fast::hash(payload).to_le_bytes()]
        .concat()
}

pub(super) fn assemble(records: &[(u8, Vec<u8>)]) -> Vec<u8> {
    let mut backup = MAGIC.to_vec();
    backup.extend(records.iter().flat_map(|(tag, payload)| frame(*tag, payload)));
    backup.extend(frame(END, digest(&SHA256, &backup).as_ref()));
    backup
}

fn refusal(backup: &[u8]) -> String {
    backup::check(backup, |_| ()).unwrap_err().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_format_1_is_restored() {
    assert_eq!(assemble(&records(FORMAT_1)), FORMAT_1);
    let dir = tempfile::tempdir().unwrap();
    backup::restore(FORMAT_1, &dir.path().join("n1"), Incomplete::Refuse, |_| ()).unwrap();
    assert!(std::fs::read_to_string(dir.path().join("n1/revocations.json")).unwrap().contains("\"eve\""));
    let restored = start(&dir, "n1", &[]).await;
    assert_every_kind(&restored).await;
    let now = restored.version(&note()).await.unwrap();
    let past = now.iter().map(|(author, seq)| (author, seq - 1)).collect();
    assert_eq!(value_at(&restored, past).await, r#"{"n":1}"#);
}

#[test]
fn a_version_that_cannot_be_loaded_counts_as_missing_with_those_that_share_its_snapshot() {
    let mut all = records(include_bytes!("../../released/backup-with-versions.bin"));
    // The first of the two named versions of `notes/a` has their snapshot, which ends with a checksum.
    let is_named = |payload: &[u8]| {
        payload.starts_with(b"\x07notes/a") && payload.windows(7).any(|it| it == b"\"named\"")
    };
    let (_, payload) = all.iter_mut().find(|(tag, payload)| *tag == 128 && is_named(payload)).unwrap();
    *payload.last_mut().unwrap() ^= 1;
    let summary = backup::check(&assemble(&all)[..], |_| ()).unwrap();
    assert_eq!((summary.documents, summary.versions), (3, 5));
    let [first, second] = &summary.missing[..] else { panic!("{:?}", summary.missing) };
    assert!(first.ends_with("cannot be loaded") && second.ends_with("has no snapshot"), "{first}; {second}");
}

/// A restore writes 8,192 documents in one transaction.
#[test]
fn a_restore_of_several_transactions_is_complete() {
    let (dir, all) = (tempfile::tempdir().unwrap(), records(FORMAT_1));
    let tombstone = all.iter().find_map(|(_, payload)| payload.strip_prefix(b"\x07deleted")).unwrap();
    let mut many = vec![all[0].clone()];
    many.extend((0..8_200).map(|n| (4, [format!("\x04{n:04}").as_bytes(), tombstone].concat())));
    backup::restore(&assemble(&many)[..], dir.path(), Incomplete::Refuse, |_| ()).unwrap();
    let found = backup::verify_store(dir.path(), |_| ()).unwrap();
    assert_eq!((found.deleted, found.problems), (8_200, vec![]));
}

#[test]
fn every_changed_byte_and_every_truncation_is_refused() {
    for at in 0..FORMAT_1.len() {
        let mut damaged = FORMAT_1.to_vec();
        damaged[at] ^= 1 << (at % 8);
        let expected = if at < MAGIC.len() { "not a backup" } else { "damaged at byte" };
        assert!(refusal(&damaged).contains(expected), "byte {at}: {}", refusal(&damaged));
        let expected = if at == 0 { "empty" } else { "truncated" };
        assert!(refusal(&FORMAT_1[..at]).contains(expected), "{at} bytes: {}", refusal(&FORMAT_1[..at]));
    }
}

#[test]
fn intact_records_in_the_wrong_place_are_refused() {
    let all = records(FORMAT_1);
    let second = frame(all[2].0, &all[2].1);
    let at = FORMAT_1.windows(second.len()).position(|bytes| bytes == second).unwrap();
    let without = [&FORMAT_1[..at], &FORMAT_1[at + second.len()..]].concat();
    assert!(refusal(&without).contains("the checksum of the whole backup is wrong"));
    assert!(refusal(&FORMAT_1.repeat(2)).contains("bytes follow the last record"));
    assert!(refusal(&assemble(&[&all[..2], &all[1..]].concat())).contains("repeated"));
    assert!(refusal(&assemble(&all[1..])).contains("the header is missing"));
    // A length that no memory could hold is not allocated.
    let head = [&[4][..], &u64::MAX.to_le_bytes()].concat();
    let endless = [&FORMAT_1[..at], &head, &crc32fast::hash(&head).to_le_bytes()].concat();
    assert!(refusal(&endless).contains("truncated"));
}

#[test]
fn later_formats_are_refused_and_optional_records_are_skipped() {
    let with = |tag| assemble(&[records(FORMAT_1), vec![(tag, b"new".to_vec())]].concat());
    assert!(matches!(backup::check(&with(127)[..], |_| ()), Err(ReadError::Newer(_))));
    assert_eq!(backup::check(&with(255)[..], |_| ()).unwrap().documents, 5);
    assert!(
        refusal(&assemble(&[(1, br#"{"format":2}"#.to_vec())])).contains("format 2, which needs a newer")
    );
}

/// Checksums cannot catch content that was wrong when it was written.
#[test]
fn a_document_that_cannot_be_loaded_counts_as_missing() {
    let mut all = records(FORMAT_1);
    let (_, payload) = all.iter_mut().find(|(_, payload)| payload.starts_with(b"\x07counter")).unwrap();
    payload[8] = 1; // the kind
    let summary = backup::check(&assemble(&all)[..], |_| ()).unwrap();
    assert!(summary.documents == 4 && summary.missing[0].starts_with("counter: "), "{summary:?}");
}

#[tokio::test]
async fn a_refused_restore_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let mut damaged = FORMAT_1.to_vec();
    damaged[FORMAT_1.len() - 10] ^= 1;
    let truncated = &FORMAT_1[..FORMAT_1.len() - 1];
    for (name, bytes) in [("good", FORMAT_1), ("damaged", &damaged), ("truncated", truncated), ("empty", b"")]
    {
        std::fs::write(path(name), bytes).unwrap();
    }
    std::fs::create_dir_all(path("volume/lost+found")).unwrap();
    for file in ["damaged", "truncated", "empty"] {
        run(&dir, &["verify", "--backup", file]).await.says(1, &format!("it is {file}"));
        for target in ["new/data", "volume"] {
            run(&dir, &["restore", file, "--data-dir", target]).await.says(1, &format!("it is {file}"));
        }
        assert!(!path("new").exists() && names(&path("volume")) == ["lost+found"]);
    }
    run(&dir, &["restore", "absent", "--data-dir", "volume"]).await.says(1, "cannot open absent");
    run(&dir, &["restore", "good", "--data-dir", "volume"]).await.says(0, "5 documents");
    let store = std::fs::read(path("volume/store.redb")).unwrap();
    run(&dir, &["restore", "good", "--data-dir", "volume"]).await.says(1, "already holds a store");
    assert!(std::fs::read(path("volume/store.redb")).unwrap() == store);
}

#[cfg(unix)]
#[tokio::test]
async fn an_interrupted_restore_leaves_nothing_behind() {
    let dir = tempfile::tempdir().unwrap();
    let mut restore = program(&["restore", "-", "--data-dir", "data"]).in_dir(&dir).async_command();
    let mut restore = restore.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut input = restore.stdin.take().unwrap();
    input.write_all(&FORMAT_1[..FORMAT_1.len() / 2]).await.unwrap();
    until("the start of the restore", async || dir.path().join("data/store.new").exists()).await;
    let pid = restore.id().unwrap().to_string();
    assert!(std::process::Command::new("kill").arg(pid).status().unwrap().success());
    assert_eq!(within("the restore", restore.wait()).await.unwrap().code(), Some(1));
    assert_eq!(names(dir.path()), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_can_be_piped_into_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    write_every_kind(&peer).await;
    let mut backup = program(&["backup", "--to", &url(&peer), "-"]).in_dir(&dir).async_command();
    let mut backup = backup.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let pipe: Stdio = backup.stdout.take().unwrap().try_into().unwrap();
    let restore = program(&["restore", "-", "--data-dir", "n2"])
        .in_dir(&dir)
        .async_command()
        .stdin(pipe)
        .output()
        .await
        .unwrap();
    let backup = backup.wait_with_output().await.unwrap();
    assert!(backup.status.success() && restore.status.success(), "{backup:?} {restore:?}");
    assert!(String::from_utf8_lossy(&backup.stderr).contains("backing up: 1 of about"), "{backup:?}");
    assert_every_kind(&start(&dir, "n2", &[]).await).await;
}

/// Stands in for a proxy that answers one request with these bytes, and calls the response complete.
async fn serve_once(body: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
        let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
        stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_backup_does_not_replace_a_good_one() {
    let dir = tempfile::tempdir().unwrap();
    let (file, peer) = (dir.path().join("backup"), Peer::start(daemon("n1", &[])).await.unwrap());
    run(&dir, &["backup", "--to", &url(&peer), "backup"]).await.says(0, "saved 0 documents");
    #[cfg(unix)]
    assert_eq!(
        std::os::unix::fs::PermissionsExt::mode(&file.metadata().unwrap().permissions()) & 0o777,
        0o600
    );
    let good = std::fs::read(&file).unwrap();

    for (body, says) in [(&FORMAT_1[..FORMAT_1.len() / 2], "truncated"), (b"<html>", "not a backup")] {
        run(&dir, &["backup", "--to", &serve_once(body).await, "backup"]).await.says(1, says);
    }
    assert_eq!(run(&dir, &["backup", "--to", &free_address().to_string(), "backup"]).await.code, Some(4));
    run(&dir, &["backup", "--to", &url(&peer), "."]).await.says(1, "it is a directory");
    run(&dir, &["backup", "--to", &url(&peer), "absent/backup"]).await.says(1, "cannot write");
    assert!(names(dir.path()) == ["backup"] && std::fs::read(&file).unwrap() == good);

    std::fs::write(dir.path().join("keys"), "a secret").unwrap();
    run(&dir, &["backup", "--to", &url(&peer), "keys"]).await.says(1, "is not a backup");
    assert_eq!(std::fs::read(dir.path().join("keys")).unwrap(), b"a secret");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_without_a_quarantined_document_fails_and_is_kept_aside() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start(&dir, "n1", &[]).await;
    write_every_kind(&peer).await;
    peer.transact(&id("account"), |tx| tx.put("amount", "EUR-1000")).await.unwrap().into_value();
    all_durable(&peer).await;
    run(&dir, &["backup", "--to", &url(&peer), "backup"]).await.says(0, "6 documents");
    let good = std::fs::read(dir.path().join("backup")).unwrap();
    peer.shutdown().await;
    damage(&dir.path().join("n1/store.redb"), "EUR-1000", "EUR-9000");

    let peer = start(&dir, "n1", &[]).await;
    let missing = "MISSING from the backup: account: ";
    run(&dir, &["backup", "--to", &url(&peer), "backup"]).await.says(1, missing);
    run(&dir, &["backup", "--to", &url(&peer), "-"]).await.says(1, missing);
    assert!(std::fs::read(dir.path().join("backup")).unwrap() == good);
    run(&dir, &["verify", "--backup", "backup.incomplete"]).await.says(1, missing);
    run(&dir, &["restore", "backup.incomplete", "--data-dir", "n2"]).await.says(1, "--allow-incomplete");
    run(&dir, &["restore", "backup.incomplete", "--data-dir", "n2", "--allow-incomplete"])
        .await
        .says(0, missing);
    assert_every_kind(&start(&dir, "n2", &[]).await).await;
}

/// Damage that appears while the daemon runs is found by the backup, which reads every document.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_finds_new_damage() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start(&dir, "n1", &[]).await;
    // This is more than the page cache holds, and it does not compress.
    let mut filler = vec![0; 5 << 20];
    fastrand::fill(&mut filler);
    filler.splice(..8, *b"EUR-1000");
    peer.transact(&id("account"), move |tx| tx.put("scan", filler)).await.unwrap().into_value();
    write_every_kind(&peer).await;
    peer.shutdown().await;
    let config = sync_daemon::PeerConfig { cache_bytes: 1, ..super::stored(&dir, "n1", &[]) };
    let peer = Peer::start(config).await.unwrap();
    damage(&dir.path().join("n1/store.redb"), "EUR-1000", "EUR-9000");

    let outcome = run(&dir, &["backup", "--to", &url(&peer), "backup"]).await;
    outcome.says(1, "MISSING from the backup: account: ");
    assert_eq!(outcome.text().matches("MISSING").count(), 1, "{outcome:?}");
    assert_eq!(peer.status().await.unwrap().quarantined.len(), 1);
    run(&dir, &["verify", "--backup", "backup.incomplete"]).await.says(1, "5 documents and 1 tombstone");
}
