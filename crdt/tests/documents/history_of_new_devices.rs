//! A new device sees the past of a document, even if its release of the app has other initial content.

use crdt::{Doc, Replicated};
use serde_json::json;

use crate::support::{doc, id, sync};

#[test]
fn a_device_with_more_initial_content_sees_the_history() {
    fn initialize(doc: &mut Doc) {
        doc.initialize(&json!({"name": "Untitled", "tags": ["new"], "zoom": 1})).unwrap();
    }
    let starts: [&[fn(&mut Doc)]; 4] = [
        &[initialize, Doc::keep_history],
        &[Doc::keep_history, initialize],
        &[initialize],
        &[initialize, |doc| doc.transact(500, |tx| tx.put("zoom", 2))],
    ];
    for start in starts {
        let mut laptop = doc(1);
        laptop.initialize(&json!({"name": "Untitled", "tags": ["new"], "old": true})).unwrap();
        laptop.keep_history();
        let [draft, last] = ["draft", "final"].map(|name| {
            laptop.transact(1_000, |tx| tx.put("name", name));
            laptop.version().clone()
        });
        let mut phone = doc(2);
        for call in start {
            call(&mut phone);
        }
        sync(&mut laptop, &mut phone);
        let loaded = Doc::load(&phone.save(), id(3)).unwrap();
        for device in [&laptop, &phone, &loaded] {
            let mut value = device.at(&draft).unwrap().value();
            assert_eq!(value.to_string(), r#"{"name":"draft","old":true,"tags":["new"]}"#);
            assert_eq!(device.diff(&draft, &last).unwrap().len(), 1);
            for patch in device.diff(&draft, device.version()).unwrap() {
                value.apply_patch(&patch).unwrap();
            }
            assert_eq!(value, device.value());
        }
    }
}
