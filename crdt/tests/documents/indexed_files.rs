//! Large documents are saved in blocks and decoded lazily. The unindexed format, which is decoded at once, is the model.

use crdt::codec::{Writer, seal};
use crdt::doc::{Expand, Rule, Tx};
use crdt::{ApplyError, Doc, Replicated, VersionVector};

use crate::support::{Dice, doc, id, pull, whole};

const FORMAT: usize = 4;

/// One of the edits that a board of cards gets.
fn edit(tx: &mut Tx<'_>, dice: &mut Dice) {
    let (kind, n) = (dice.below(16), dice.below(1_000));
    let (cards, numbers) = (tx.list("cards").len().max(1), tx.list("numbers").len().max(1));
    match kind {
        0 | 1 => {
            let mut card = tx.list("cards").into_push_map();
            card.put("title", format!("card {n}"));
            card.text("text").insert(0, &"wörd ".repeat(1 + n % 9));
            card.set("tags").insert(n as i64 % 3);
        }
        2..=6 => {
            let mut list = tx.list("cards");
            let Some(mut card) = list.map(n % cards) else { return };
            match kind {
                2 => card.put("title", n as i64),
                3 => card.text("text").insert(n % 7, "é"),
                4 => card.text("text").delete(n % 5..n % 5 + 2),
                5 => card.list("scores").push_all((0..n as i64 % 20).map(|score| score as f64 / 4.0)),
                _ => card.text("text").mark(0..3, "bold", true, Expand::After),
            }
        }
        7 => _ = tx.list("cards").move_to(n % cards, n / 7 % cards),
        8 => _ = tx.list("cards").delete(n % (3 * cards)),
        9 => {
            tx.list("numbers").insert_all(n % numbers, (0..n as i64 % 30).map(|step| step * (i64::MAX / 30)))
        }
        10 => tx.list("numbers").push(n as i64),
        11 => _ = tx.list("numbers").put(n % numbers, "changed"),
        12 => _ = tx.list("numbers").remove(n % numbers),
        13 => tx.map("index").delete(&format!("key {}", n % 50)),
        _ => tx.map("index").map(&format!("key {}", n % 50)).counter("hits").add(1),
    }
}

fn board(edits: u64) -> Doc {
    let (mut board, mut dice) = (doc(1), Dice(1));
    (0..edits).for_each(|now| board.transact(now, |tx| edit(tx, &mut dice)));
    board
}

#[test]
fn a_lazily_loaded_document_behaves_like_one_that_was_decoded_at_once() {
    for seed in 0..4 {
        let mut dice = Dice(seed);
        let (mut lazy, mut model) = (board(300), board(300));
        let mut peer = model.fork(id(2));
        for round in 0..12 {
            let (saved, unindexed) = (lazy.save(), model.save_without_blocks());
            let encoded_anew = Doc::load(&unindexed, id(9)).unwrap().save();
            assert!(saved[FORMAT] == 10 && saved == encoded_anew, "seed {seed}, round {round}");
            // Every other round goes on with the blocks that saving has left behind.
            if round % 2 == 0 {
                [lazy, model] = [saved, unindexed].map(|file| Doc::load(&file, id(10 + round)).unwrap());
            }
            for now in 0..1 + dice.below(8) as u64 {
                let same = dice.below(1 << 30) as u64;
                for doc in [&mut lazy, &mut model] {
                    doc.transact(now, |tx| edit(tx, &mut Dice(same)));
                }
                peer.transact(now, |tx| edit(tx, &mut dice));
            }
            for doc in [&mut lazy, &mut model] {
                pull(doc, &peer);
            }
            assert_eq!(lazy.delta_since(peer.version()), model.delta_since(peer.version()));
            pull(&mut peer, &lazy);
            if round == 7 {
                for doc in [&mut lazy, &mut model] {
                    doc.collect_garbage(peer.version());
                }
            }
            assert_eq!(lazy.get("/cards/3"), model.get("/cards/3"));
        }
        assert_eq!((lazy.rich_value(), lazy.conflicts()), (model.rich_value(), model.conflicts()));
        assert_eq!((lazy.save_without_blocks(), whole(&lazy)), (model.save_without_blocks(), whole(&model)));
    }
}

#[test]
fn a_history_in_batches_shows_the_same_past_as_one_that_is_saved_whole() {
    let (mut dice, mut lazy, mut versions) = (Dice(3), board(300), Vec::new());
    lazy.keep_history();
    let (mut model, mut peer) = (lazy.clone(), lazy.fork(id(2)));
    for round in 0..8 {
        for now in 0..1 + dice.below(20) as u64 {
            let same = dice.below(1 << 30) as u64;
            for doc in [&mut lazy, &mut model] {
                doc.transact(now, |tx| edit(tx, &mut Dice(same)));
            }
            versions.push(lazy.version().clone());
        }
        peer.transact(round, |tx| edit(tx, &mut dice));
        for doc in [&mut lazy, &mut model] {
            pull(doc, &peer);
        }
        assert_eq!(lazy.delta_since(peer.version()), model.delta_since(peer.version()));
        pull(&mut peer, &lazy);
        let files = [lazy.save(), model.save_without_blocks()];
        assert_eq!([files[0][FORMAT], files[1][FORMAT]], [10, 9]);
        if round % 3 < 2 {
            [lazy, model] = files.map(|file| Doc::load(&file, id(10 + round as usize)).unwrap());
        }
    }
    for version in versions.iter().step_by(7) {
        assert_eq!(lazy.at(version).unwrap().value(), model.at(version).unwrap().value());
        assert_eq!(lazy.diff(version, lazy.version()), model.diff(version, model.version()));
    }
    assert!(
        Doc::load_untrusted(&lazy.save(), id(9)).unwrap().save_without_blocks()
            == model.save_without_blocks()
    );
}

#[test]
fn a_stored_delta_is_accepted_only_from_storage() {
    let mut original = board(300);
    let earlier = original.fork(id(2));
    original.keep_history();
    original.transact(1, |tx| tx.put("title", "later"));
    original.collect_garbage(earlier.version());
    let stored = original.stored_delta();
    assert!(doc(2).verify(&stored).is_err() && doc(2).apply(&stored).is_err());
    for mut copy in [doc(2), earlier.clone(), original.fork(id(2))] {
        copy.apply_stored(&stored).unwrap();
        assert_eq!((copy.value(), copy.version()), (original.value(), original.version()));
        assert_eq!(copy.at(earlier.version()).unwrap().value(), earlier.value());
    }
}

#[test]
fn elements_that_are_inserted_together_merge_like_any_others() {
    let mut alice = doc(1);
    alice.transact(0, |tx| tx.list("numbers").push_all(0..2_500));
    let mut bob = alice.fork(id(2));
    alice.transact(1, |tx| tx.list("numbers").move_to(1_024, 0));
    bob.transact(1, |tx| tx.list("numbers").put(1_024, "moved"));
    bob.transact(2, |tx| tx.list("numbers").insert_all(2, ["a", "b"]));
    pull(&mut alice, &bob);

    // A transfer in steps shows no element without its value.
    let mut reader = doc(3);
    while reader.version() != alice.version() {
        reader.apply(&alice.delta_between(reader.version(), &alice.step(reader.version(), 700))).unwrap();
        assert!(!reader.to_string().contains("null"));
    }
    assert!(reader.to_string().starts_with(r#"{"numbers":["moved",0,1,"a","b",2,3,"#));
    assert_eq!(reader.get("/numbers/2501"), Some(2_499.into()));
}

#[test]
fn an_edit_of_a_removed_element_of_a_run_is_reported() {
    for (index, as_text) in [(0, false), (1, false), (3, false), (0, true), (2, true)] {
        let mut alice = doc(1);
        alice.transact(0, |tx| tx.list("words").push_all(["a", "b", "c", "d", "e"]));
        let (mut bob, mut carol) = (alice.fork(id(2)), alice.fork(id(3)));
        alice.transact(1, |tx| tx.list("words").remove(index));
        bob.transact(1, |tx| match as_text {
            true => tx.list("words").text(index).unwrap().insert(1, "!"),
            false => (0..30).for_each(|n| {
                tx.list("words").put(index, n);
                tx.put("between", n);
            }),
        });
        carol.transact(1, |tx| tx.list("words").remove(4));
        pull(&mut alice, &bob);
        pull(&mut alice, &carol);
        let reported =
            alice.conflicts().into_iter().find(|conflict| conflict.rule == Rule::RemovalWins).unwrap();
        assert_eq!(reported.losers[0].author, id(2), "element {index}");
        assert!(as_text || reported.winner.author == id(1), "element {index}");
    }
}

#[test]
fn large_values_can_be_sent_one_at_a_time() {
    let mut doc = doc(1);
    doc.transact(0, |tx| tx.list("pages").push_all((0..9).map(|_| "x".repeat(70_000))));
    let nothing = VersionVector::new();
    assert!(doc.delta_between(&nothing, &doc.step(&nothing, 1)).body.len() < 71_000);
}

#[test]
fn an_empty_document_with_a_history_passes_all_checks() {
    let mut doc = doc(1);
    doc.keep_history();
    assert!(Doc::load_untrusted(&doc.save(), id(2)).unwrap().keeps_history());
}

#[test]
fn blocks_that_unpack_to_too_much_together_are_refused() {
    // Each section may have its ratio. The version has no replica, and the graph and the removals are empty.
    let mut w = Writer::new();
    w.raw(&[0; 6]);
    let mut own = Writer::new();
    own.u64(0);
    for _ in 0..70 {
        own.u64(1 << 20);
        own.bytes(&[0; 1_024]);
    }
    w.bytes(&own.into_body());
    w.u64(0);
    let error = Doc::load_untrusted(&seal(b"CRDT", 10, &w.into_body()), id(2)).unwrap_err();
    assert!(error.to_string().contains("compression ratio of the blocks"), "{error}");
}

#[test]
fn a_file_for_an_import_has_blocks_unless_they_would_be_refused() {
    assert_eq!(board(300).save_for_import()[FORMAT], 10);
    let (mut huge, page) = (doc(1), "x".repeat(64 << 10));
    huge.transact(0, |tx| (0..1_100).for_each(|n| tx.put(&n.to_string(), page.as_str())));
    let file = huge.save_for_import();
    assert_eq!(file[FORMAT], 6);
    assert_eq!(Doc::load_untrusted(&file, id(2)).unwrap().version(), huge.version());
}

#[test]
fn any_damage_fails_the_checksum_at_once() {
    let saved = board(300).save();
    for at in (FORMAT + 1..saved.len()).step_by(97) {
        let mut damaged = saved.clone();
        damaged[at] ^= 1;
        assert!(Doc::load(&damaged, id(2)).unwrap_err().to_string().contains("checksum"));
    }
}

#[test]
fn a_forged_block_is_refused_or_harmless() {
    let saved = board(130).save();
    let content = &saved[FORMAT + 1..saved.len() - 4];
    assert_eq!(Doc::load_untrusted(&saved, id(2)).unwrap().save(), saved);
    let (mut dice, mut found_late) = (Dice(2), 0);
    for _ in 0..300 {
        let mut forged = content.to_vec();
        forged[dice.below(content.len())] ^= 1 << dice.below(8);
        let forged = seal(b"CRDT", saved[FORMAT], &forged);
        let Ok(mut loaded) = Doc::load(&forged, id(2)) else { continue };
        let checked = Doc::load_untrusted(&forged, id(2));
        found_late += usize::from(matches!(checked, Err(ApplyError::Invalid(_))));
        (0..5).for_each(|now| loaded.transact(now, |tx| edit(tx, &mut dice)));
        _ = loaded.try_transact(5, |tx| {
            edit(tx, &mut dice);
            Err::<(), _>("rolled back")
        });
        let (_, sent, saved) = (loaded.value(), doc(3).apply(&whole(&loaded)), loaded.save());
        if loaded.damage().is_some() {
            assert!(sent.is_err() && Doc::load(&saved, id(4)).unwrap().damage().is_some());
        }
    }
    assert!(found_late > 20, "{found_late}");
}
