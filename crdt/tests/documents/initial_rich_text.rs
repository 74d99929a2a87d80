//! Initial rich text gives way unless somebody has edited it.

use crdt::Doc;
use serde_json::{Value as Json, json};

use crate::support::{Watcher, doc, sync};

fn page(text: &str) -> Json {
    json!({"type": "doc", "content": [
        {"type": "heading", "attrs": {"level": 1}, "content": [{"type": "text", "text": text}]},
    ]})
}

fn write(doc: &mut Doc, content: &Json) {
    doc.transact(1_000, |tx| tx.text("body").set_blocks(content)).unwrap();
}

#[test]
fn a_template_gives_way_to_an_imported_page() {
    let item = json!({"type": "listItem", "content": [
        {"type": "paragraph", "content": [{"type": "text", "text": "Untitled", "marks": [{"type": "bold"}]}]},
    ]});
    let template = json!({"type": "doc", "content": [{"type": "bulletList", "content": [item]}]});
    // The ids decide which content comes first.
    for importer in [1, 1 << 120] {
        let (mut importer, mut phone) = (Doc::new(crdt::ReplicaId::from_u128(importer)), doc(2));
        write(&mut importer, &page("Roadmap"));
        phone.initialize_blocks("body", &template).unwrap();
        let mut watcher = Watcher::new(&mut phone);
        sync(&mut importer, &mut phone);
        assert_eq!(phone.conflicts().len(), 1);
        assert_eq!(watcher.check(&phone), phone.conflicts());
        assert!(phone.initialize_blocks("body", &template).unwrap());
        sync(&mut importer, &mut phone);
        assert_eq!(importer.blocks("body"), Some(page("Roadmap")));
        assert_eq!(importer.conflicts(), []);
    }
}

#[test]
fn an_edited_template_stays() {
    let mut smaller = page("Untitled");
    smaller["content"][0]["attrs"]["level"] = 2.into();
    for edited in [page("Untitled!"), page("Untitle"), smaller] {
        let (mut importer, mut phone) = (doc(1), doc(2));
        write(&mut importer, &page("Roadmap"));
        phone.initialize_blocks("body", &page("Untitled")).unwrap();
        write(&mut phone, &edited);
        sync(&mut importer, &mut phone);
        assert!(!phone.initialize_blocks("body", &page("Untitled")).unwrap());
    }
}

#[test]
fn one_of_two_templates_stays() {
    let (mut english, mut german) = (doc(1), doc(2));
    for _ in 0..3 {
        english.initialize_blocks("body", &page("Untitled")).unwrap();
        german.initialize_blocks("body", &page("Unbenannt")).unwrap();
        sync(&mut english, &mut german);
    }
    assert!([page("Untitled"), page("Unbenannt")].contains(&english.blocks("body").unwrap()));
}
