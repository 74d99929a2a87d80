//! Positions in UTF-16 code units, checked against a text as a JavaScript editor holds it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::mpsc;

use crdt::doc::{
    Expand, Patch, RichTextError, Scalar, Subscription, UndoManager, UndoOptions, Value,
    patches_to_delta_utf16,
};
use crdt::text::{Side, TextPatch};
use crdt::{Doc, ReplicaId, Replicated};
use proptest::prelude::*;

fn doc_with(text: &str) -> Doc {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| tx.text("t").insert(0, text));
    doc
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

type Format = BTreeMap<String, Value>;

/// The content of an editor: code units, each with its attributes.
#[derive(Clone, Default, PartialEq, Debug)]
struct Screen {
    units: Vec<u16>,
    formats: Vec<Format>,
}

impl Screen {
    fn of(doc: &Doc) -> Screen {
        let mut screen = Screen::default();
        screen.apply_delta(&doc.to_delta("t").unwrap_or(Value::List(Vec::new())));
        screen
    }

    fn splice(&mut self, range: Range<usize>, text: &str) {
        self.units.splice(range.clone(), text.encode_utf16());
        self.formats.splice(range, text.encode_utf16().map(|_| Format::new()));
    }

    fn format(&mut self, range: Range<usize>, key: &str, value: &Value) {
        for format in &mut self.formats[range] {
            match value {
                Value::Scalar(Scalar::Null) => format.remove(key),
                value => format.insert(key.to_owned(), value.clone()),
            };
        }
    }

    fn apply_patch(&mut self, patch: &Patch) {
        match patch {
            Patch::Text { patch: TextPatch::Insert { pos, text }, .. } => {
                self.splice(pos.utf16()..pos.utf16(), text)
            }
            Patch::Text { patch: TextPatch::Delete { pos, len }, .. } => {
                self.splice(pos.utf16()..pos.utf16() + len.utf16(), "");
            }
            Patch::Mark { range, key, value, .. } => {
                self.format(
                    range.start.utf16()..range.end.utf16(),
                    key,
                    &value.clone().unwrap_or_default().into(),
                );
            }
            other => panic!("{other:?}"),
        }
    }

    fn apply_delta(&mut self, delta: &Value) {
        let mut pos = 0;
        for op in delta.as_list().unwrap() {
            let length = |key| op.pointer(key).and_then(Value::as_i64).unwrap_or_default() as usize;
            let text = op.pointer("/insert").and_then(Value::as_str).unwrap_or_default();
            self.splice(pos..pos + length("/delete"), text);
            let end = pos + length("/retain") + text.encode_utf16().count();
            for (key, value) in op.pointer("/attributes").and_then(Value::as_map).into_iter().flatten() {
                self.format(pos..end, key, value);
            }
            pos = end;
        }
    }

    fn is_inside_pair(&self, pos: usize) -> bool {
        self.units.get(pos).is_some_and(|unit| (0xdc00..0xe000).contains(unit))
    }

    /// The documented meaning of a range: the whole characters that it touches.
    fn widen(&self, range: &Range<usize>) -> Range<usize> {
        let [start, end] = [range.start, range.end].map(|pos| pos.min(self.units.len()));
        let start = start - usize::from(self.is_inside_pair(start));
        if range.is_empty() { start..start } else { start..end + usize::from(self.is_inside_pair(end)) }
    }
}

/// A replica with an editor that follows its patches.
struct Client {
    doc: Doc,
    undo: UndoManager,
    screen: Screen,
    patches: mpsc::Receiver<Vec<Patch>>,
    _subscription: Subscription,
}

impl Client {
    fn new(n: u128) -> Client {
        let mut doc = doc_with("a👋é😀😀\n𝄞z").fork(ReplicaId::from_u128(n + 2));
        let (sender, patches) = mpsc::channel();
        let _subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
        let undo = UndoManager::new(&mut doc, UndoOptions::default());
        Client { screen: Screen::of(&doc), doc, undo, patches, _subscription }
    }

    /// Checks that the patches so far, and their Quill delta, both lead to the document.
    fn check(&mut self) {
        let patches: Vec<Patch> = self.patches.try_iter().flatten().collect();
        let mut quill = self.screen.clone();
        quill.apply_delta(&patches_to_delta_utf16(&patches, "t").unwrap());
        for patch in &patches {
            self.screen.apply_patch(patch);
        }
        assert_eq!(self.screen, Screen::of(&self.doc), "{patches:?}");
        assert_eq!(quill, self.screen, "{patches:?}");
    }

    /// Makes a local edit, and checks it against the same edit of a screen.
    fn edit(&mut self, now: u64, edit: &Edit) {
        let mut expected = Screen::of(&self.doc);
        let start = edit.start % (expected.units.len() + 2);
        let range = start..start + edit.len;
        let (whole, point) = (expected.widen(&range), expected.widen(&(start..start)));
        let (s, colour) = (edit.text.as_str(), edit.len as i64);
        self.doc.transact(now, |tx| {
            let mut text = tx.text("t");
            assert_eq!(
                text.slice_utf16(range.clone()),
                String::from_utf16(&expected.units[whole.clone()]).unwrap()
            );
            match edit.kind {
                0 => {
                    let Value::Map(format) = text.attributes_for_insert_utf16(start).to_value() else {
                        panic!()
                    };
                    text.insert_utf16(start, s);
                    expected.splice(point.clone(), s);
                    expected.formats[point.start..][..s.encode_utf16().count()].fill(format);
                }
                1 => {
                    text.delete_utf16(range);
                    expected.splice(whole, "");
                }
                2 => {
                    text.replace_utf16(range, s);
                    expected.splice(whole.clone(), s);
                    // Which attributes the new text inherits is tested with the marks.
                    let inserted = expected.formats.iter_mut().enumerate().skip(whole.start);
                    for (pos, format) in inserted.take(s.encode_utf16().count()) {
                        *format = text.attributes_utf16(pos).to_value().as_map().unwrap().clone();
                    }
                }
                3 => {
                    text.mark_utf16(range, "colour", colour, Expand::After);
                    expected.format(whole, "colour", &colour.into());
                }
                4 => {
                    text.unmark_utf16(range, "colour", Expand::After);
                    expected.format(whole, "colour", &Scalar::Null.into());
                }
                5 => {
                    text.insert_with_utf16(start, s, [("bold", true)], |_| Expand::After);
                    expected.splice(point.clone(), s);
                    expected.format(
                        point.start..point.start + s.encode_utf16().count(),
                        "bold",
                        &true.into(),
                    );
                }
                _ => {
                    let ops = [
                        serde_json::json!({ "retain": whole.start, "attributes": { "bold": null } }),
                        serde_json::json!({ "insert": s, "attributes": { "colour": colour } }),
                        serde_json::json!({ "delete": whole.len() }),
                    ];
                    let ops = ops.iter().filter(|op| op["retain"] != 0 && op["delete"] != 0);
                    let delta = Value::List(ops.map(|op| json(&op.to_string())).collect());
                    text.apply_delta_utf16(&delta, |_| Expand::After).unwrap();
                    expected.apply_delta(&delta);
                }
            }
        });
        assert_eq!(Screen::of(&self.doc), expected);
    }
}

#[derive(Clone, Debug)]
struct Edit {
    kind: u8,
    start: usize,
    len: usize,
    text: String,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn editors_that_count_code_units_agree_with_the_document(
        steps in prop::collection::vec((0..2_usize, 0..12_u8, 0..999_usize, 0..6_usize, "[aé\n👋😀]{0,4}"), 1..40),
    ) {
        let mut clients = [0, 1].map(Client::new);
        for (time, (at, kind, start, len, text)) in steps.into_iter().enumerate() {
            let now = time as u64 * 1_000;
            let delta = clients[1 - at].doc.delta_since(clients[at].doc.version());
            let client = &mut clients[at];
            let before = Screen::of(&client.doc);
            let side = if len % 2 == 0 { Side::Before } else { Side::After };
            let pos = start % (before.units.len() + 1);
            let cursor = client.doc.cursor_utf16("/t", pos, side).unwrap();
            prop_assert_eq!(client.doc.position_utf16(&cursor).unwrap().1, before.widen(&(pos..pos)).start);

            match kind {
                0..=6 => client.edit(now, &Edit { kind, start: start / 7, len, text }),
                7 => _ = client.undo.undo(&mut client.doc, now),
                8 => _ = client.undo.redo(&mut client.doc, now),
                _ => _ = client.doc.apply(&delta).unwrap(),
            }

            let shown = client.doc.text("t").unwrap().to_string();
            let before_cursor = shown.chars().take(client.doc.position(&cursor).unwrap().1);
            let units = before_cursor.map(char::len_utf16).sum();
            prop_assert_eq!(client.doc.position_utf16(&cursor), Some(("/t".into(), units)));
            // Sometimes the patches of several changes accumulate.
            if len > 2 {
                client.check();
            }
        }
        for client in &mut clients {
            client.check();
        }
    }
}

#[test]
fn a_position_inside_a_surrogate_pair_never_splits_the_character() {
    let after = |edit: fn(&mut crdt::doc::TextMut<'_>)| {
        let mut doc = doc_with("a👋b");
        doc.transact(1, |tx| edit(&mut tx.text("t")));
        doc.text("t").unwrap().to_string()
    };
    assert_eq!(after(|text| text.insert_utf16(2, "-")), "a-👋b");
    assert_eq!(after(|text| text.delete_utf16(1..2)), "ab");
    assert_eq!(after(|text| text.delete_utf16(2..3)), "ab");
    assert_eq!(after(|text| text.delete_utf16(2..2)), "a👋b");
    assert_eq!(after(|text| text.replace_utf16(2..usize::MAX, "-")), "a-");
    assert_eq!(after(|text| text.replace_utf16(usize::MAX..usize::MAX, "-")), "a👋b-");
    assert_eq!(after(|text| text.delete_utf16(Range { start: 4, end: 0 })), "a👋b");
}

#[test]
fn a_quill_delta_that_does_not_fit_changes_nothing() {
    let mut doc = doc_with("a👋b");
    let version = doc.version().clone();
    for (delta, error) in [
        (r#"[{"insert":"x"},{"retain":2},{"insert":"y"}]"#, RichTextError::SplitsCharacter),
        (r#"{"ops":[{"retain":1},{"delete":1}]}"#, RichTextError::SplitsCharacter),
        (r#"[{"delete":4},{"retain":1}]"#, RichTextError::PastEnd),
        (r#"[{"delete":1},{"retain":9223372036854775807}]"#, RichTextError::PastEnd),
        (r#"[{"delete":1},{"retain":-1}]"#, RichTextError::Type),
        (r#"[{"delete":1},{"insert":{"image":"x"}}]"#, RichTextError::Embed),
        (r#"[{"delete":1},7]"#, RichTextError::Shape),
        (r#"{"insert":"x"}"#, RichTextError::Shape),
    ] {
        let result = doc.transact(1, |tx| tx.text("t").apply_delta_utf16(&json(delta), |_| Expand::After));
        assert_eq!((result, doc.version()), (Err(error), &version), "{delta}");
    }
}

#[test]
fn cursors_count_code_units_in_texts_and_elements_in_lists() {
    let mut doc = doc_with("👋👋");
    doc.transact(1, |tx| (0..3).for_each(|n| tx.list("l").push(n)));
    let in_list = doc.cursor_utf16("/l", 2, Side::Before).unwrap();
    assert!(
        doc.cursor_utf16("/t", 4, Side::Before).is_some()
            && doc.cursor_utf16("/t", 5, Side::Before).is_none()
    );
    doc.transact(2, |tx| tx.text("l").insert(0, "👋👋👋"));
    assert_eq!(doc.position_utf16(&in_list), Some(("/l".into(), 2)));

    let loaded = Doc::load(&doc.save(), ReplicaId::from_u128(2)).unwrap();
    let in_text = doc.cursor("/t", 1, Side::After).unwrap();
    assert_eq!(loaded.position_utf16(&in_text), Some(("/t".into(), 2)));
}

#[test]
fn there_is_no_quill_delta_if_the_pointer_leads_to_another_text() {
    let mut doc = doc_with("x");
    doc.transact(0, |tx| ["one", "two"].map(|s| tx.list("blocks").push_text().insert(0, s)));
    let (sender, changes) = mpsc::channel();
    let _subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
    doc.transact(1, |tx| {
        tx.list("blocks").text(0).unwrap().insert(3, "👋");
        tx.list("blocks").insert_text(1).insert(0, "new");
        tx.put("t", 1);
    });
    let patches = changes.try_recv().unwrap();
    let delta = |pointer| patches_to_delta_utf16(&patches, pointer);
    assert_eq!(delta("/blocks/0"), Some(json(r#"[{"retain":3},{"insert":"👋"}]"#)));
    assert_eq!([delta("/blocks/1"), delta("/blocks/2"), delta("/t")], [None, None, None]);
    assert_eq!(delta("/title"), Some(json("[]")));

    // A text that takes the place of another value starts empty, like the editor.
    doc.transact(2, |tx| tx.text("t").insert(0, "again"));
    let patches = changes.try_recv().unwrap();
    assert_eq!(patches_to_delta_utf16(&patches, "/t"), Some(json(r#"[{"insert":"again"}]"#)));
}
