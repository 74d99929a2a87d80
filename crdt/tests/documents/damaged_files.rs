//! A part of a file that is malformed although the checksum matches is reported at its first use, and is not lost.

use crdt::codec::seal;
use crdt::doc::{HistoryError, ValueErrorKind};
use crdt::{ApplyError, Doc, Replicated, VersionVector};

use crate::support::{doc, id, pull, whole};

const FORMAT: usize = 4;
const NOTE: &str = "the only copy";
/// The same, with a byte that is not UTF-8.
const BROKEN: &[u8] = b"the only\xffcopy";

/// The note is too short to be compressed, and is in another block than the title.
fn intact() -> Doc {
    let mut doc = doc(1);
    doc.transact(0, |tx| {
        tx.put("title", "records");
        (0..1_100).for_each(|n| tx.map("numbers").put(&n.to_string(), n));
        tx.text("note").insert(0, NOTE);
    });
    doc
}

fn find(file: &[u8], part: &[u8]) -> Option<usize> {
    file.windows(part.len()).position(|window| window == part)
}

/// Changes the content of a file, and corrects its checksum.
fn forge(file: &[u8], change: impl FnOnce(&mut [u8])) -> Vec<u8> {
    let mut content = file[FORMAT + 1..file.len() - 4].to_vec();
    change(&mut content);
    seal(b"CRDT", file[FORMAT], &content)
}

/// A document that has not used its malformed block yet.
fn unaware(of: &Doc) -> Doc {
    let file = forge(&of.save(), |content| {
        let at = find(content, NOTE.as_bytes()).unwrap();
        content[at..at + BROKEN.len()].copy_from_slice(BROKEN);
    });
    assert!(Doc::load_untrusted(&file, id(2)).is_err());
    let loaded = Doc::load(&file, id(2)).unwrap();
    assert_eq!(loaded.damage(), None);
    loaded
}

#[test]
fn the_first_call_that_uses_a_malformed_block_fails_and_so_do_later_ones() {
    let is_damaged = |kind: &ValueErrorKind| matches!(kind, ValueErrorKind::Damaged(_));
    let (intact, mut peer) = (intact(), intact().fork(id(3)));
    let reader = unaware(&intact);
    let error = reader.hydrate::<Option<String>>("/note").unwrap_err();
    assert!(is_damaged(error.kind()) && error.to_string().contains("not UTF-8"), "{error}");
    assert!(reader.damage().is_some() && reader.fork(id(4)).damage().is_some());
    assert!(is_damaged(reader.hydrate::<String>("/title").unwrap_err().kind()));
    assert_eq!(reader.get("/title"), Some("records".into()));

    let mut writer = unaware(&intact);
    let updated = writer.transact(1, |tx| tx.update("/note", |note: &mut Option<String>| *note = None));
    assert!(is_damaged(updated.unwrap_err().kind()));
    let mut writer = unaware(&intact);
    let reconciled = writer.try_transact(1, |tx| tx.reconcile("/note", "other"));
    assert!(is_damaged(reconciled.unwrap_err().kind()));
    assert_eq!(writer.version(), intact.version());

    let mut receiver = unaware(&intact);
    peer.transact(1, |tx| tx.text("note").insert(3, "!"));
    assert!(matches!(receiver.merge(&peer), Err(ApplyError::Damaged(_))));
    let mut stranger = doc(5);
    stranger.transact(1, |tx| tx.put("unrelated", 1));
    assert!(matches!(receiver.apply(&whole(&stranger)), Err(ApplyError::Damaged(_))));
    assert_eq!(receiver.get("/unrelated"), None);
}

#[test]
fn no_delta_passes_the_missing_content_off_as_complete() {
    let (intact, nothing) = (intact(), VersionVector::new());
    let mut behind = doc(3);
    behind.apply(&intact.delta_between(&nothing, &intact.step(&nothing, 10))).unwrap();
    for mut peer in [doc(3), behind] {
        let before = peer.version().clone();
        for delta in [unaware(&intact).delta_since(&before), unaware(&intact).delta_without_history(&before)]
        {
            let error = peer.apply(&delta).unwrap_err();
            assert!(error.to_string().contains("the sender's copy of the document is damaged"), "{error}");
        }
        assert!(matches!(peer.merge(&unaware(&intact)), Err(ApplyError::Damaged(_))));
        assert_eq!(peer.version(), &before);
    }
}

#[test]
fn every_way_of_saving_keeps_the_malformed_block_and_the_later_edits() {
    let mut damaged = unaware(&intact());
    damaged.transact(1, |tx| {
        tx.put("title", "edited");
        tx.text("other").insert(0, "in the same block");
        tx.text("note").insert(0, "blind ");
    });
    let files = [
        damaged.save(),
        damaged.save_without_blocks(),
        damaged.save_without_history(),
        damaged.save_shallow(),
    ];
    let pieces = Doc::load_incremental(&damaged.save_incremental(&VersionVector::new()), id(3)).unwrap().doc;
    for copy in files.iter().map(|file| Doc::load(file, id(3)).unwrap()).chain([pieces]) {
        assert!(copy.damage().is_some() && find(&copy.save(), BROKEN).is_some());
        assert!(Doc::load_untrusted(&copy.save(), id(4)).is_err());
        let mut repaired = intact();
        pull(&mut repaired, &copy);
        assert_eq!(repaired.get("/title"), Some("edited".into()));
        assert!(repaired.text("note").unwrap().to_string().contains(NOTE));
    }
}

#[test]
fn a_malformed_history_of_a_text_is_reported_in_a_file_without_blocks() {
    let mut original = doc(1);
    original.transact(0, |tx| tx.text("note").insert(0, "a first draft"));
    original.transact(0, |tx| tx.text("note").replace(2..7, "second"));
    let (file, mut reported) = (original.save_without_blocks(), 0);
    for at in 0..file.len() - FORMAT - 5 {
        let Ok(mut loaded) = Doc::load(&forge(&file, |content| content[at] ^= 2), id(2)) else { continue };
        let Some(shown) = loaded.text("note").map(ToString::to_string) else { continue };
        loaded.transact(1, |tx| tx.text("note").insert(0, "!"));
        if loaded.damage().is_some() {
            reported += 1;
            assert!(
                doc(3).apply(&whole(&loaded)).is_err() && find(&loaded.save(), shown.as_bytes()).is_some()
            );
        } else {
            assert_eq!(loaded.text("note").unwrap().to_string(), format!("!{shown}"));
        }
    }
    assert!(reported > 5, "{reported}");
}

#[test]
fn a_malformed_kept_history_is_reported_and_kept() {
    let mut original = intact();
    original.keep_history();
    original.transact(1, |tx| tx.put("title", "second"));
    let then = original.version().clone();
    original.transact(2, |tx| tx.put("title", "last"));
    // The last step claims a longer body than it has.
    let body = original.delta_without_history(&then).body;
    let file = forge(&original.save(), |content| content[content.len() - body.len() - 1] = 0x7f);
    assert!(Doc::load_untrusted(&file, id(2)).is_err());

    let mut loaded = Doc::load(&file, id(2)).unwrap();
    assert_eq!(loaded.diff(&then, loaded.version()), Err(HistoryError::Damaged));
    assert_eq!(loaded.at(&then).unwrap().get("/title"), Some("second".into()));
    assert!(loaded.save() == file && loaded.save_without_blocks() == file);
    loaded.trim_history(original.version());
    assert_eq!(Doc::load_untrusted(&loaded.save(), id(3)).unwrap().value(), original.value());
}
