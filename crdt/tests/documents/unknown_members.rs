//! An old app edits a set that has members of a newer one.

use std::collections::BTreeSet;

use crdt::doc::Shape;
use crdt::{Doc, ReplicaId};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
enum Label {
    Red,
    Blue,
    #[serde(other)]
    Unknown,
}

fn check(stored: &[&str], change: fn(&mut BTreeSet<Label>) -> bool, expected: &[&str]) {
    for shape in [Shape::new(), Shape::new().set(""), Shape::new().declared()] {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| tx.put_value_with("/labels", stored, &shape)).unwrap();
        doc.transact(1, |tx| tx.update_with("/labels", &shape, change)).unwrap();
        let mut labels: Vec<String> = doc.hydrate("/labels").unwrap();
        labels.sort();
        assert_eq!(labels, expected, "{shape:?}");
    }
}

#[test]
fn unknown_members_stay_unless_their_stand_in_is_removed() {
    check(&["Teal", "Red"], |labels| labels.insert(Label::Blue), &["Blue", "Red", "Teal"]);
    let stored = ["Mint", "Red", "Teal"];
    check(&stored, |labels| labels.insert(Label::Blue), &["Blue", "Mint", "Red", "Teal"]);
    check(&stored, |labels| labels.remove(&Label::Red), &["Mint", "Teal"]);
    check(&stored, |labels| labels.remove(&Label::Unknown), &["Red"]);
}
