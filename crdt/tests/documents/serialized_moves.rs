//! The moves in the serialized form of a change.

use crdt::{Doc, ReplicaId};
use serde_json::json;

#[test]
fn a_change_names_its_moves_if_it_has_any() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    let (sender, changes) = std::sync::mpsc::channel();
    let _subscription = doc.subscribe(move |change| sender.send(json!(change)).unwrap());
    doc.transact(0, |tx| tx.put_value("", &json!({"todo": [{"id": 1}], "done": []}))).unwrap();
    assert_eq!(changes.try_recv().unwrap().get("moves"), None);
    doc.transact(1, |tx| tx.move_value("/todo/0", "/done/0")).unwrap();
    assert_eq!(changes.try_recv().unwrap()["moves"], json!([{"from": "/todo", "to": "/done/0"}]));
}
