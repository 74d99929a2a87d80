//! Patterns that can select nothing in the app's type.

use std::collections::BTreeMap;

use crdt::doc::Shape;
use crdt::{Doc, ReplicaId};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Default)]
#[serde(default)]
struct Board {
    cards: Vec<Card>,
    by_id: BTreeMap<u32, Card>,
    pinned: Option<(String, Card)>,
    cover: Option<Cover>,
}

#[derive(Serialize, Deserialize, Default)]
struct Card {
    notes: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    children: Vec<Card>,
}

#[derive(Serialize, Deserialize)]
enum Cover {
    Blank,
    Color { of: u32 },
    Card { of: Card },
}

fn text(pattern: &str) -> Shape {
    Shape::new().declared().text(pattern)
}

fn board() -> Board {
    Board { cards: vec![Card::default()], ..Board::default() }
}

#[test]
fn a_pattern_is_followed_through_the_type() {
    for card in ["/cards/*", "/cards/3/children/*", "/by_id/7", "/pinned/1", "/cover/*/of", "/*/*"] {
        assert_eq!(text(&format!("{card}/notes")).check_type::<Board>(), Ok(()));
        assert!(text(&format!("{card}/ntoes")).check_type::<Board>().is_err(), "{card}");
    }
    // In a board, any word could be a key of `by_id`.
    assert_eq!(text("/**/notes").check_type::<Card>(), Ok(()));
    assert!(text("/**/ntoes").check_type::<Card>().is_err());
    for pattern in ["/crads", "/cards/notes", "/cards/*/notes/*", "/pinned/2", "/cover/Blank/of"] {
        assert!(text(pattern).check_type::<Board>().is_err(), "{pattern}");
    }
}

#[test]
fn what_serde_hides_passes() {
    #[derive(Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        card: Card,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Card(Card),
    }
    #[derive(Serialize, Deserialize)]
    struct Endless(Option<Box<Endless>>);

    let shape = text("/any/thing");
    assert_eq!(shape.check_type::<Flat>(), Ok(()));
    assert_eq!(shape.check_type::<Tagged>(), Ok(()));
    assert_eq!(shape.check_type::<Endless>(), Ok(()));
    assert_eq!(shape.check_type::<serde_json::Value>(), Ok(()));
}

#[test]
fn declared_writes_of_the_root_report_a_typo() {
    let shape = text("/cards/*/ntoes");
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    let errors = [
        doc.initialize_with(&board(), &shape).unwrap_err(),
        doc.transact(0, |tx| tx.reconcile_with("", &board(), &shape)).unwrap_err(),
        doc.transact(0, |tx| tx.update_with("", &shape, |it| *it = board())).unwrap_err(),
    ];
    let expected = "the pattern `/cards/*/ntoes` can select nothing: in place of `ntoes`, the type has `children`, `notes`";
    assert_eq!(errors.map(|error| error.to_string()), [expected; 3]);
    assert_eq!(doc.to_string(), "{}");
}

#[test]
fn a_value_does_not_rule_out_what_it_merely_lacks() {
    let shape = text("/cards/*/children/*/notes").text("/by_id/*/notes").text("/cover/Card/of/notes");
    let board = Board { cover: Some(Cover::Color { of: 1 }), ..board() };
    Doc::new(ReplicaId::from_u128(1)).initialize_with(&board, &shape).unwrap();
}

#[test]
fn one_shape_serves_several_parts() {
    let shape = text("/cards/*/notes").text("/draft/notes");
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| tx.reconcile_with("/draft", &Card::default(), &shape)).unwrap();
    doc.transact(1, |tx| tx.map("draft").update_with("", &shape, |it: &mut Card| it.notes.push('a')))
        .unwrap();
    doc.transact(2, |tx| tx.update_with("", &shape, |it| *it = board())).unwrap();
    doc.transact(3, |tx| tx.reconcile_with("", &board(), &shape)).unwrap();
    assert_eq!(doc.get("/draft/notes"), Some("a".into()));
}
