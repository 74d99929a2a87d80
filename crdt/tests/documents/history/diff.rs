//! `diff` leads from any version to any other, also backwards and between concurrent ones.

use std::collections::BTreeMap;

use crdt::doc::{Expand, Patch, Scalar, TreePatch, Tx, Value};
use crdt::text::{Extent, TextPatch};
use crdt::tree::Position;
use crdt::{Doc, Replicated};
use proptest::prelude::*;

use crate::patches::Editor;
use crate::support::{doc, id, pull};

/// The patches that lead back over `edit`, from the document that `setup` and `edit` make.
fn backwards<R>(setup: impl FnOnce(&mut Tx<'_>) -> R, edit: impl FnOnce(&mut Tx<'_>, &R)) -> (Vec<Patch>, R) {
    let mut doc = doc(0);
    doc.keep_history();
    let made = doc.transact(0, setup);
    let before = doc.version().clone();
    doc.transact(1, |tx| edit(tx, &made));
    (doc.diff(doc.version(), &before).unwrap(), made)
}

#[test]
fn a_text_gets_patches_only_where_it_differs() {
    let start = "é".repeat(500) + " ";
    let (patches, ()) = backwards(
        |tx| {
            tx.text("note").insert(0, &format!("{start}bold and plain"));
            tx.text("note").mark(501..505, "bold", true, Expand::None);
        },
        |tx, ()| {
            tx.text("note").mark(510..515, "italic", true, Expand::None);
            tx.text("note").delete(501..506);
        },
    );
    let at = |rest: &str| Extent::of(&format!("{start}{rest}"));
    let mark = |range, key: &str, value| Patch::Mark { path: "/note".into(), range, key: key.into(), value };
    let expected = [
        Patch::Text { path: "/note".into(), patch: TextPatch::Insert { pos: at(""), text: "bold ".into() } },
        mark(at("")..at("bold"), "bold", Some(true.into())),
        mark(at("bold and ")..at("bold and plain"), "italic", None),
    ];
    assert_eq!(patches, expected);
}

#[test]
fn only_the_elements_and_nodes_that_moved_get_patches() {
    let (patches, nodes) = backwards(
        |tx| {
            (0..5).for_each(|n| tx.list("list").push(n));
            [(); 5].map(|()| tx.tree("tree").create(None, Position::Last))
        },
        |tx, nodes| {
            tx.list("list").move_to(4, 0);
            tx.tree("tree").move_to(nodes[4], None, Position::First);
        },
    );
    let expected = [
        Patch::List { path: "/list".into(), index: 0, removed: 1, inserted: vec![] },
        Patch::List { path: "/list".into(), index: 4, removed: 0, inserted: vec![4.into()] },
        Patch::Tree {
            path: "/tree".into(),
            patch: TreePatch::Move { node: nodes[4], parent: None, index: 4 },
        },
    ];
    assert_eq!(patches, expected);
}

#[test]
fn a_restored_container_gets_the_marks_of_its_texts() {
    let (patches, ()) = backwards(
        |tx| {
            let mut list = tx.list("list");
            list.push("first");
            let mut text = list.insert_text(1);
            text.insert(0, "hi");
            text.mark(0..2, "bold", true, Expand::None);
        },
        |tx, ()| tx.delete("list"),
    );
    let range = Extent::default()..Extent::of("hi");
    let expected = [
        Patch::Value { path: "/list".into(), value: Some(Value::List(vec!["first".into(), "hi".into()])) },
        Patch::Mark { path: "/list/1".into(), range, key: "bold".into(), value: Some(true.into()) },
    ];
    assert_eq!(patches, expected);
}

/// The attributes of each character of the text `note`.
fn formatting(doc: &Doc) -> Vec<BTreeMap<String, Scalar>> {
    let spans = doc.spans("note").into_iter().flatten();
    let characters = spans.flat_map(|span| {
        let attributes =
            span.attributes().iter().map(|(key, value)| (key.to_owned(), value.clone())).collect();
        vec![attributes; span.range().len()]
    });
    characters.collect()
}

fn format(characters: &mut Vec<BTreeMap<String, Scalar>>, patch: &Patch) {
    let plain = |text: &str| vec![BTreeMap::new(); text.chars().count()];
    match patch {
        Patch::Value { value, .. } => {
            *characters = plain(value.as_ref().and_then(Value::as_str).unwrap_or(""))
        }
        Patch::Text { patch: TextPatch::Insert { pos, text }, .. } => {
            characters.splice(pos.chars()..pos.chars(), plain(text));
        }
        Patch::Text { patch: TextPatch::Delete { pos, len }, .. } => {
            characters.drain(pos.chars()..(*pos + *len).chars());
        }
        Patch::Mark { range, key, value, .. } => {
            for attributes in &mut characters[range.start.chars()..range.end.chars()] {
                match value {
                    Some(value) => attributes.insert(key.clone(), value.clone()),
                    None => attributes.remove(key),
                };
            }
        }
        other => panic!("{other:?}"),
    }
}

fn edit_note(tx: &mut Tx<'_>, [kind, pos, len, ..]: [u8; 12]) {
    let mut note = tx.text("note");
    let pos = usize::from(pos) % (note.len() + 1);
    let (range, key) = (pos..pos + usize::from(len % 8), ["bold", "size"][usize::from(len / 8 % 2)]);
    match kind % 5 {
        0 | 1 => note.insert(pos, ["é👋 ", "word ", "a"][usize::from(len % 3)]),
        2 => note.delete(range),
        _ => note.mark(range, key, i64::from(kind % 2), Expand::After),
    }
}

/// Creates, moves and removes nodes more often than [`Editor`] does.
fn edit_outline(tx: &mut Tx<'_>, [.., kind, node, parent, index]: [u8; 12]) {
    let mut tree = tx.tree("outline");
    let (mut nodes, mut visited) = (tree.children(None), 0);
    while let Some(node) = nodes.get(visited) {
        nodes.extend(tree.children(Some(*node)));
        visited += 1;
    }
    let pick = |n: u8, among: usize| nodes.get(usize::from(n) % among.max(1)).copied();
    let (parent, position) = (pick(parent, 2 * nodes.len()), Position::At(usize::from(index % 4)));
    match (kind % 8, pick(node, nodes.len())) {
        (0..=3, Some(node)) => _ = tree.move_to(node, parent, position),
        (4, Some(node)) => _ = tree.remove(node),
        _ => _ = tree.create(parent, position),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn patches_lead_from_any_version_to_any_other(
        steps in prop::collection::vec((0..2_usize, any::<bool>(), prop::collection::vec(any::<[u8; 12]>(), 1..8)), 2..9),
    ) {
        let mut docs = [0, 1].map(doc);
        docs.iter_mut().for_each(Doc::keep_history);
        let mut past = vec![doc(2)];
        for (now, (at, pulls, edits)) in (0..).zip(steps) {
            if pulls {
                let other = docs[1 - at].clone();
                pull(&mut docs[at], &other);
            }
            docs[at].transact(now, |tx| {
                for bytes in edits {
                    Editor(bytes.iter()).map(tx);
                    edit_note(tx, bytes);
                    edit_outline(tx, bytes);
                }
            });
            past.push(docs[at].fork(id(2)));
        }
        let [mut all, other] = docs;
        pull(&mut all, &other);
        let pairs = past.iter().flat_map(|from| past.iter().map(move |to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| !to.version().covers(from.version())) {
            let (mut value, mut characters) = (from.value(), formatting(from));
            let patches = all.diff(from.version(), to.version()).unwrap();
            for patch in &patches {
                prop_assert_eq!(value.apply_patch(patch), Ok(()), "{:?}", patches);
                if patch.path() == "/note" {
                    format(&mut characters, patch);
                }
            }
            prop_assert_eq!((value, characters), (to.value(), formatting(to)), "{:?}", patches);
        }
    }
}
