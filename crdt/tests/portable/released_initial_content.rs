//! The documents with initial content that release 0.6.0 saved open whole; see `../released/initial-content`.

use crdt::doc::{Rule, Shape};
use crdt::{Delta, Doc, ReplicaId, Replicated};
use serde_json::{Value, json};

macro_rules! sample {
    ($($name:expr),+) => {
        include_bytes!(concat!("../released/initial-content/", $($name),+))
    };
}

/// The files of one board, and what the release has answered about them.
struct Board {
    name: &'static str,
    shape: Shape,
    unedited: &'static [u8],
    edited: &'static [u8],
    late: &'static [u8],
    answers: Value,
}

fn answer(key: &str) -> Value {
    serde_json::from_slice::<Value>(sample!("answers.json")).unwrap()[key].take()
}

fn rules() -> Shape {
    Shape::new().text("/intro").set("/tags").text("/*/*/notes").counter("/*/*/votes")
}

fn boards() -> [Board; 3] {
    macro_rules! board {
        ($name:literal, $shape:expr) => {
            Board {
                name: $name,
                shape: $shape,
                unedited: sample!($name, "-unedited.bin"),
                edited: sample!($name, ".bin"),
                late: sample!($name, "-late.bin"),
                answers: answer($name),
            }
        };
    }
    [
        board!("plain", rules()),
        board!("movable", rules().movable("/todo/*").movable("/done/*")),
        board!("declared", rules().declared()),
    ]
}

fn load(file: &[u8]) -> Doc {
    Doc::load_untrusted(file, ReplicaId::from_u128(9)).unwrap()
}

#[test]
fn boards_have_their_values_and_merge_late_edits_as_their_release_did() {
    for Board { name, unedited, edited, late, answers, .. } in boards() {
        assert_eq!(json!(load(unedited).value()), answer("initial"), "{name}");
        let mut doc = load(edited);
        assert_eq!(json!(doc.value()), answers["edited"], "{name}");
        doc.apply(&Delta::from_bytes(late).unwrap()).unwrap();
        for doc in [load(&doc.save()), doc] {
            assert_eq!(json!(doc.value()), answers["merged"], "{name}");
            let trash = Vec::from_iter(doc.trash().into_iter().map(|entry| entry.value));
            assert_eq!(json!(trash), answers["trash"], "{name}");
        }
    }
}

/// An app calls `initialize_with` at every start, so a later version must derive the ids of the same content alike.
#[test]
fn an_app_that_keeps_its_shape_adds_no_initial_content() {
    for Board { name, shape, unedited, edited, answers, .. } in boards() {
        for (file, expected) in [(unedited, answer("initial")), (edited, answers["edited"].clone())] {
            let mut new_device = Doc::new(ReplicaId::from_u128(8));
            new_device.initialize_with(&answer("initial"), &shape).unwrap();
            let mut doc = load(file);
            doc.initialize_with(&answer("initial"), &shape).unwrap();
            doc.merge(&new_device).unwrap();
            assert_eq!(json!(doc.value()), expected, "{name}");
        }
    }
}

#[test]
fn a_new_device_with_a_declared_shape_shows_each_card_once_after_its_next_start() {
    let shape = rules().declared();
    for Board { name, unedited, edited, answers, .. } in boards() {
        for (file, expected) in [(unedited, answer("initial")), (edited, answers["edited"].clone())] {
            let mut new_device = Doc::new(ReplicaId::from_u128(8));
            new_device.initialize_with(&answer("initial"), &shape).unwrap();
            new_device.merge(&load(file)).unwrap();
            new_device.initialize_with(&answer("initial"), &shape).unwrap();
            assert_eq!(json!(new_device.value()), expected, "{name}");
        }
    }
}

#[test]
fn the_initial_blocks_of_a_page_appear_once() {
    let body = answer("page")["body"].take();
    let mut new_device = Doc::new(ReplicaId::from_u128(8));
    assert!(new_device.initialize_blocks("/body", &body).unwrap());
    new_device.merge(&load(sample!("page.bin"))).unwrap();
    assert_eq!(new_device.blocks("/body"), Some(body));
    assert_eq!(new_device.conflicts(), []);
}

#[test]
fn a_stored_change_of_variant_reports_the_edit_that_it_hides() {
    let mut page = load(sample!("page.bin"));
    assert_eq!(json!(page.get("/parts")), answer("page")["parts"]);
    page.apply(&Delta::from_bytes(sample!("page-late.bin")).unwrap()).unwrap();
    let [conflict] = <[_; 1]>::try_from(page.conflicts()).unwrap();
    assert_eq!((conflict.rule, &*conflict.path), (Rule::OtherVariant, "/parts/0/words"));
}
