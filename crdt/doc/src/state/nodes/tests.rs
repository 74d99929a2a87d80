//! Tests the table of nodes through whole documents. `.ci/compatibility` has a release load the files of the same sessions.

mod board;
#[cfg(feature = "serde")]
mod deleted_keys;
mod dice;
mod edits;
mod session;

/// What a session uses.
mod api {
    pub(super) use crdt_core::tree::Position;
    pub(super) use crdt_core::{Delta, ReplicaId, Replicated, VersionVector};

    pub(super) use crate::{
        Change, Doc, Excerpt, Expand, ListMut, MapMut, Scalar, Shape, Subscription, TextMut, TreeMut, Tx,
        UndoManager, UndoOptions, Value,
    };
}

use proptest::prelude::*;

use super::join::ALWAYS_JOIN;
use api::{Doc, ReplicaId, Replicated};

fn transcript(seed: u64, always_joins: bool) -> Vec<String> {
    let mut lines = Vec::new();
    ALWAYS_JOIN.set(always_joins);
    session::run(seed, &mut |line| lines.push(line));
    ALWAYS_JOIN.set(false);
    lines
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]

    /// A session has both honest and damaged deltas.
    #[test]
    fn writing_a_delta_directly_equals_joining_it(seed: u64) {
        let direct = transcript(seed, false);
        let joined = transcript(seed, true);
        prop_assert_eq!(direct.len(), joined.len());
        for (direct, joined) in direct.iter().zip(&joined) {
            prop_assert_eq!(direct, joined);
        }
    }
}

fn new_doc(author: u128) -> Doc {
    Doc::new(ReplicaId::from_u128(author))
}

/// The number of nodes that are in use, without the root.
fn nodes_of(doc: &Doc) -> usize {
    let nodes = doc.state().nodes().table.iter();
    nodes.filter(|(_, node)| !matches!(node.content, super::node::Content::Free)).count() - 1
}

#[test]
fn a_handle_that_writes_nothing_leaves_no_node() {
    let mut doc = new_doc(1);
    doc.transact(0, |tx| {
        tx.map("a").map("b").list("c");
        tx.text("d");
    });
    assert_eq!(nodes_of(&doc), 0);
}

#[test]
fn a_removal_frees_its_nodes_on_every_replica() {
    let mut here = new_doc(1);
    let mut there = new_doc(2);
    here.transact(0, |tx| tx.map("a").map("b").put("c", 1));
    there.merge(&here).unwrap();
    assert_eq!(nodes_of(&there), 3);

    here.transact(1, |tx| tx.remove("a"));
    there.merge(&here).unwrap();
    assert_eq!(nodes_of(&here), 0);
    assert_eq!(nodes_of(&there), 0);
}

#[test]
fn an_edit_of_a_loaded_document_opens_only_its_own_block() {
    let mut doc = new_doc(1);
    for record in 0..400 {
        doc.transact(0, |tx| tx.map("records").map(&format!("{record}")).put("title", record));
    }
    let mut loaded = Doc::load(&doc.save(), ReplicaId::from_u128(2)).unwrap();
    let closed = nodes_of(&loaded);
    loaded.transact(1, |tx| tx.map("records").map("200").put("title", "new"));
    assert!(nodes_of(&loaded) - closed < nodes_of(&doc) / 4);

    doc.apply(&loaded.delta_since(doc.version())).unwrap();
    assert_eq!(loaded.save(), doc.save());
}

#[test]
fn a_merged_tree_that_meets_a_value_of_another_type_is_reported_as_a_conflict() {
    let mut here = new_doc(1);
    let mut there = new_doc(2);
    here.transact(0, |tx| tx.put("outline", "none yet"));
    there.transact(0, |tx| tx.tree("outline").create(None, api::Position::Last));

    let (sender, reported) = std::sync::mpsc::channel();
    let _subscription = here.subscribe(move |change| sender.send(change.conflicts.clone()).unwrap());
    here.merge(&there).unwrap();
    assert_eq!(here.conflicts().len(), 1);
    assert_eq!(reported.try_recv().unwrap(), here.conflicts());
}

/// With two visits at each level, this would not end.
#[test]
fn deeply_nested_maps_without_content_are_searched_once() {
    let mut doc = crate::Doc::new(crdt_core::ReplicaId::from_u128(1));
    doc.transact(1, |tx| {
        let mut map = tx.map("top");
        for _ in 0..60 {
            map = map.into_map("inner");
        }
        map.text("text").insert(0, "x");
        map.text("text").delete(0..1);
    });
    assert!(!doc.state().nodes().view(super::NodeIdx::ROOT).is_visible());
}
