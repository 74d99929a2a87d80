//! A long PUT is written in pieces. The same PUT, parsed as a whole, is the model.

use automerge::{ROOT, ReadDoc};
use serde_json::json;

use super::*;

fn words(n: usize) -> String {
    format!("{n} ") + &"é\"]}, \\".repeat(40)
}

/// An array of more than two pieces.
fn rows() -> Value {
    (0..400).map(|n| json!({"id": n, "note": words(n), "n": 1})).collect()
}

/// Writes `text` into two copies of `doc`, in pieces and as a whole, and returns the first if both succeed.
#[track_caller]
fn put_both(doc: &AnyDoc, text: &str, options: &JsonOptions) -> Result<AnyDoc, String> {
    let [lazy, whole] = [JsonEdit::parse_put_lazily, JsonEdit::parse_put].map(|parse| {
        let mut copy = fork(doc, 2);
        let result = parse(text.as_bytes()).and_then(|edit| write(&mut copy, 2, &edit, options));
        assert!(result.is_ok() || copy.version() == doc.version(), "a refused edit has written something");
        result.map(|()| copy).map_err(|error| error.to_string())
    });
    assert!(lazy.as_ref().map(read) == whole.as_ref().map(read), "{:?}", [lazy.err(), whole.err()]);
    lazy
}

#[test]
#[ignore = "slow"]
fn pieces_give_the_content_of_the_whole() {
    let odd_keys = ["", "-", "0", "a/b~", "é"].map(String::from).into_iter();
    let by_key: Value =
        (0..400).map(|n| format!("#{n}")).chain(odd_keys).map(|key| (key, words(1))).collect();
    let long = "€".repeat(70_000);
    let contents = [
        json!({"a": 1, "rows": rows(), "z": {}}),
        json!({"board": [{"cards": rows()}, 2, [rows(), 3, rows()], []]}),
        json!({"a": {"": by_key}, "body": long, "list": [1, long]}),
        json!({"bytes": {"$bytes": "00".repeat(40_000)}, "map": {"$bytes": "00", "rows": rows()}}),
        by_key,
    ];
    let mut texts = Vec::from(contents.map(|content| format!("{content:#}")));
    texts.push(format!(r#"{{"a": {}, "b": 1, "\u0061": [1]}}"#, rows()));
    texts.push(format!("\u{feff} {{{}}} ", " ".repeat(70_000)));
    texts.push(format!(r#"{{"a": [{0}], "b": {{{0}}}}}"#, " ".repeat(70_000)));
    for kind in KINDS {
        let existing = create(kind, json!({"a": {"old": 1}, "board": [1], "#7": 7, "gone": true}));
        for (text, doc) in texts.iter().flat_map(|text| [(text, empty(kind, 1)), (text, fork(&existing, 3))])
        {
            let mut doc = put_both(&doc, text, &JsonOptions::default().plain_strings()).unwrap();
            let version = doc.version().clone();
            apply(&mut doc, JsonEdit::parse_put_lazily(text.as_bytes())).unwrap();
            assert!(!version.is_empty() && *doc.version() == version);
        }
    }
}

#[test]
fn rules_apply_to_every_piece() {
    let text = json!({"rows": rows(), "tags": Value::from_iter((0..400).map(words))}).to_string();
    let options =
        JsonOptions::default().text("/rows/*/note").counter("/**/n").set("/tags").key("/rows", "id");
    let mut doc = put_both(&empty(Kind::DOC, 1), &text, &options).unwrap();
    let mut other = fork(&doc, 3);
    for (doc, note) in [(&mut doc, format!("a {}", words(399))), (&mut other, format!("{} z", words(399)))] {
        let replace = |path, value: Value| json!({"op": "replace", "path": path, "value": value});
        patch(doc, json!([replace("/rows/399/n", 2.into()), replace("/rows/399/note", note.into())]))
            .unwrap();
    }
    let merged = sync(&mut doc, &mut other);
    assert_eq!(merged["rows"][399], json!({"id": 399, "n": 3, "note": format!("a {} z", words(399))}));
}

#[test]
fn a_fault_in_the_last_piece_refuses_all() {
    let (start, none) = (format!("{:#}", rows()).replace("\n]", ","), JsonOptions::default);
    let deep = "[".repeat(70) + &"]".repeat(70);
    let faults = [
        ("1 1", none()),
        ("1e999", none()),
        (r#""\ud800""#, none()),
        ("18446744073709551615", none()),
        (&deep, none()),
        (r#"{"n": "one"}"#, none().counter("/rows/*/n")),
        (r#"{"n": "one"}"#, none().counter("/rows/400/n")),
        (r#"{"n": 1}"#, none().key("/rows", "id")),
    ];
    for kind in KINDS {
        for (last, options) in &faults {
            let text = format!(r#"{{"rows": {start} {last}]}}"#);
            assert!(put_both(&create(kind, json!({"a": 1})), &text, options).is_err(), "{last}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_long_automerge_text_is_written_and_applied_in_several_parts() {
    let content = json!({"body": "é".repeat(350_000), "rows": rows()});
    let mut doc = empty(Kind::AUTOMERGE, 1);
    apply(&mut doc, JsonEdit::parse_put_lazily(content.to_string().as_bytes())).unwrap();
    assert!(doc.version().total() > 2);
    assert_eq!(&doc.whole_step(&crdt::VersionVector::new(), 1), doc.version());
    assert!(read(&fork(&doc, 2)) == content);
}

#[test]
fn automerge_strings_are_plain_on_request_unless_a_rule_names_them() {
    let (mut doc, options) =
        (empty(Kind::AUTOMERGE, 1), JsonOptions::default().plain_strings().text("/body"));
    write(&mut doc, 1, &JsonEdit::Put(json!({"body": "a", "title": "b"})), &options).unwrap();
    let doc = doc.as_automerge_mut().unwrap().automerge();
    assert_eq!(
        ["body", "title"].map(|key| doc.get(ROOT, key).unwrap().unwrap().0.is_object()),
        [true, false]
    );
}
