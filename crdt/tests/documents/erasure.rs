//! `Doc::erase_deleted`: deleted text is gone, and merging gives the same content as without erasing.

use crdt::doc::{Expand, UndoManager, UndoOptions};
use crdt::text::Side;
use crdt::{ApplyError, Doc, Replicated, VersionVector};
use proptest::prelude::*;

use crate::support::{id, text_at};

const ERASED: char = '\u{1a}';

fn erase_all(doc: &mut Doc) -> u64 {
    doc.erase_deleted(&doc.version().clone())
}

#[test]
fn only_deletions_in_the_version_are_erased() {
    let mut doc = Doc::new(id(1));
    doc.transact(0, |tx| tx.text("t").insert(0, "öld 👋 new kept"));
    let typed = doc.version().clone();
    doc.transact(0, |tx| tx.text("t").delete(0..5));
    let before = doc.version().clone();
    doc.transact(0, |tx| tx.text("t").delete(1..4));
    for mut doc in [Doc::load(&doc.save(), id(2)).unwrap(), doc] {
        assert_eq!(
            [doc.erase_deleted(&typed), doc.erase_deleted(&before), doc.erase_deleted(&before)],
            [0, 5, 0]
        );
        let mut newcomer = Doc::new(id(3));
        newcomer.merge(&doc).unwrap();
        for copy in [Doc::load(&doc.save(), id(4)).unwrap(), newcomer, doc] {
            assert_eq!(copy.text("t").unwrap().at(&typed).unwrap().replace(ERASED, "#"), "##### new kept");
            assert_eq!(text_at(&copy, "t"), "  kept");
        }
    }
}

#[test]
fn an_erased_insertion_is_not_applied_without_its_deletion() {
    let mut alice = Doc::new(id(1));
    alice.transact(0, |tx| tx.text("t").insert(0, "secret"));
    let typed = alice.version().clone();
    let mut bob = alice.fork(id(2));
    bob.transact(0, |tx| tx.text("t").delete(0..6));
    let deleted = bob.version().clone();
    bob.transact(0, |tx| tx.text("t").insert(0, "later"));
    erase_all(&mut bob);
    // A replica that never erased anything itself follows the same rule.
    let mut relay = Doc::new(id(3));
    relay.merge(&bob).unwrap();
    for sender in [bob, relay] {
        let nothing = VersionVector::new();
        assert_eq!(Doc::new(id(4)).apply(&sender.delta_between(&nothing, &typed)), Err(ApplyError::Missing));
        assert!(sender.step(&nothing, 1).covers(&deleted));
    }
}

#[test]
fn a_long_erased_text_takes_little_space() {
    let long: String = (0..40_000_u64).map(|n| (n * n * 7919 % 100_003).to_string()).collect();
    let mut doc = Doc::new(id(1));
    doc.transact(0, |tx| tx.text("t").insert(0, &long));
    doc.transact(0, |tx| tx.text("t").delete(3..long.len()));
    erase_all(&mut doc);
    let whole = doc.delta_since(&VersionVector::new());
    assert!(whole.body.len() < long.len() / 50, "{} of {}", whole.body.len(), long.len());
    let mut copy = Doc::new(id(2));
    copy.verify(&whole).unwrap();
    copy.apply(&whole).unwrap();
    assert_eq!(text_at(&copy, "t"), long[..3]);
}

#[test]
fn undo_restores_erased_text_and_cursors_follow_it() {
    let mut doc = Doc::new(id(1));
    doc.transact(0, |tx| tx.text("t").insert(0, "0123456789"));
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    let cursor = doc.cursor("t", 4, Side::Before).unwrap();
    doc.transact(1_000, |tx| tx.text("t").delete(2..8));
    assert_eq!(erase_all(&mut doc), 6);
    assert!(undo.undo(&mut doc, 2_000));
    assert_eq!((text_at(&doc, "t").as_str(), doc.position(&cursor).unwrap().1), ("0123456789", 4));
}

proptest! {
    /// Three replicas that erase at any time are compared with three that never do.
    #[test]
    fn erasing_never_changes_what_is_shown(
        steps in prop::collection::vec((0..8_u8, 0..3_usize, 0..3_usize, 0..99_usize), 0..60),
    ) {
        let mut erasing = [1, 2, 3].map(|n| Doc::new(id(n)));
        let mut plain = erasing.clone();
        for (now, (action, at, from, n)) in (0..).zip(steps) {
            let len = plain[at].text("t").map_or(0, |text| text.len());
            let start = n % (len + 1);
            let range = start..len.min(start + 1 + from);
            match action {
                0..=3 => {
                    for doc in [&mut erasing[at], &mut plain[at]] {
                        doc.transact(now, |tx| match action {
                            0 => tx.text("t").insert(start, &format!("ä{n}👋")),
                            1 => tx.text("t").delete(range.clone()),
                            2 => tx.text("t").mark(range.clone(), "bold", true, Expand::After),
                            _ => tx.text("t").insert(len, "x"),
                        });
                    }
                }
                4 => drop(erase_all(&mut erasing[at])),
                5 => erasing[at] = Doc::load(&erasing[at].save(), erasing[at].author()).unwrap(),
                _ => {
                    let since = erasing[at].version().clone();
                    let until = erasing[from].step(&since, if action == 6 { 3 } else { u64::MAX / 2 });
                    for docs in [&mut erasing, &mut plain] {
                        let delta = docs[from].delta_between(&since, &until);
                        docs[at].apply(&delta).unwrap();
                    }
                }
            }
            prop_assert_eq!(text_at(&erasing[at], "t"), text_at(&plain[at], "t"));
            prop_assert_eq!(erasing[at].to_delta("t"), plain[at].to_delta("t"));
        }
    }
}

fn reveals(doc: &Doc, secret: &str) -> bool {
    let download = doc.delta_since(&VersionVector::new()).body;
    download.windows(secret.len()).any(|window| window == secret.as_bytes())
}

fn link_at(doc: &Doc, position: usize) -> Option<crdt::doc::Scalar> {
    let span = doc.spans("t").unwrap().find(|span| span.range().contains(&position)).unwrap();
    span.attributes().get("link").cloned()
}

fn with_three_links() -> Doc {
    let mut doc = Doc::new(id(1));
    doc.transact(0, |tx| {
        let mut text = tx.text("t");
        text.insert(0, "aabbcc");
        for (start, link) in [(0, "first"), (2, "second"), (4, "third")] {
            text.mark(start..start + 2, "link", link, Expand::None);
        }
    });
    doc
}

#[test]
fn a_mark_is_erased_once_all_its_text_was_deleted_within_the_version() {
    let mut doc = with_three_links();
    doc.transact(0, |tx| tx.text("t").delete(0..3));
    let before = doc.version().clone();
    doc.transact(0, |tx| tx.text("t").delete(0..2));
    for mut doc in [Doc::load(&doc.save(), id(2)).unwrap(), doc] {
        assert_eq!(doc.erase_deleted_marks(&before, 0), 1);
        assert_eq!(["first", "second", "third"].map(|link| reveals(&doc, link)), [false, true, true]);
        assert_eq!(doc.erase_deleted_marks(&doc.version().clone(), 0), 1);
        assert_eq!(link_at(&doc, 0), Some("third".into()));

        let done = doc.version().clone();
        assert_eq!(doc.erase_deleted_marks(&done, 0), 0);
        assert_eq!(*doc.version(), done);
    }
}

#[test]
fn late_text_under_an_erased_mark_looks_the_same_everywhere() {
    let mut doc = with_three_links();
    let mut late = doc.fork(id(2));
    late.transact(0, |tx| tx.text("t").insert(1, "!"));
    doc.transact(0, |tx| tx.text("t").delete(0..6));
    let mut other = doc.fork(id(3));
    for daemon in [&mut doc, &mut other] {
        assert_eq!(daemon.erase_deleted_marks(&daemon.version().clone(), 0), 3);
        late.merge(daemon).unwrap();
    }
    doc.merge(&late).unwrap();
    for doc in [Doc::load(&doc.save(), id(4)).unwrap(), doc, late] {
        assert_eq!(doc.get("/t"), Some("!".into()));
        assert_eq!(link_at(&doc, 0), None);
    }
}

#[test]
fn an_undo_restores_a_mark_that_another_replica_has_erased() {
    let mut doc = with_three_links();
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    doc.transact(0, |tx| tx.text("t").delete(0..6));
    let mut daemon = doc.fork(id(2));
    daemon.erase_deleted_marks(doc.version(), 0);
    doc.merge(&daemon).unwrap();
    assert!(undo.undo(&mut doc, 0));
    daemon.merge(&doc).unwrap();
    assert_eq!(link_at(&daemon, 2), Some("second".into()));
}

#[test]
fn a_link_is_erased_if_its_remaining_text_has_another() {
    let mut doc = with_three_links();
    doc.transact(0, |tx| tx.text("t").delete(0..1));
    let shortened = doc.version().clone();
    doc.transact(0, |tx| tx.text("t").mark(0..1, "link", "new", Expand::None));
    assert_eq!(doc.erase_deleted_marks(&shortened, 0), 0);
    assert_eq!(doc.erase_deleted_marks(&doc.version().clone(), 0), 1);
    assert!(!reveals(&doc, "first"));
    assert_eq!(link_at(&doc, 0), Some("new".into()));
}
