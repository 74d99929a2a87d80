//! The history of a document crosses a link only if the peer supports it.

use crdt::doc::{AnyDoc, HistoryError};
use crdt::sync::{Config, DocId, Input, Kind, LinkId, Node, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};

/// Links two nodes until they are in sync. With `is_old`, their Hello frames lack the feature bit for history.
fn sync(nodes: [&mut Node<AnyDoc>; 2], link: LinkId, is_old: bool) {
    sync_without(nodes, link, if is_old { 512 } else { 0 });
}

/// Links two nodes whose Hello frames lack some of the feature bits from 128 on. Returns how many bytes they sent.
pub(crate) fn sync_without(mut nodes: [&mut Node<AnyDoc>; 2], link: LinkId, features: u16) -> usize {
    let mut sent = 0;
    for (node, dialed) in nodes.iter_mut().zip([true, false]) {
        node.handle(0, Input::LinkUp { link, dialed });
    }
    for now in (0..2_000).step_by(10) {
        for from in 0..2 {
            nodes[from].handle(now, Input::Wake);
            while nodes[from].poll_output().is_some() {}
            while let Some(message) = nodes[from].poll_transmit(now, link) {
                let mut frames = crdt::testkit::frames(&message);
                for hello in frames.iter_mut().filter(|frame| frame[0] == 0) {
                    // The feature bits end the Hello, and their second byte has those from 128 on.
                    *hello.last_mut().unwrap() &= !(features >> 7) as u8;
                }
                let bytes = frames.concat();
                sent += bytes.len();
                nodes[1 - from].handle(now, Input::Frame { link, bytes });
            }
        }
    }
    for node in nodes {
        node.handle(2_000, Input::LinkDown { link });
    }
    sent
}

#[test]
fn an_older_peer_gets_the_document_without_history_and_leaves_a_reported_gap() {
    let name: DocId = "note".parse().unwrap();
    let [mut author, mut current, mut old] =
        [1, 2, 3].map(|n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "node", Role::Daemon), 0));
    let put = |node: &mut Node<AnyDoc>, n: i64| -> VersionVector {
        let edit = |doc: &mut AnyDoc| {
            let doc = doc.as_doc_mut().unwrap();
            doc.keep_history();
            doc.transact(0, |tx| tx.put("n", n));
            doc.version().clone()
        };
        node.edit(0, &name, Kind::DOC, edit).unwrap()
    };
    let doc = |node: &Node<AnyDoc>| -> Doc { node.doc(&name).unwrap().as_doc().unwrap().clone() };

    let [first, _] = [1, 2].map(|n| put(&mut author, n));
    sync([&mut author, &mut current], LinkId(1), false);
    let [third, fourth] = [3, 4].map(|n| put(&mut author, n));
    sync([&mut author, &mut old], LinkId(2), true);
    assert_eq!((doc(&old).get("/n"), doc(&old).keeps_history()), (Some(4.into()), false));

    sync([&mut old, &mut current], LinkId(3), true);
    let value_at = |version| doc(&current).at(version).map(|past| past.get("/n").unwrap());
    assert_eq!(
        [&first, &third, &fourth].map(value_at),
        [Ok(1.into()), Err(HistoryError::TooCoarse), Ok(4.into())]
    );
}

/// A store compacts a document by replacing its deltas with one from the empty version, which it verifies.
#[test]
fn the_delta_that_compacts_a_document_has_its_history() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.keep_history();
    let versions = ["long ".repeat(100), "short".into(), "last".into()].map(|text| {
        doc.transact(0, |tx| {
            tx.text("note").insert(0, &text);
            tx.put("inserted", text.as_str());
        });
        (doc.version().clone(), doc.value())
    });
    let whole = AnyDoc::Doc(doc).delta_since(&VersionVector::new());
    let mut copy = AnyDoc::Doc(Doc::new(ReplicaId::MIN));
    copy.verify(&whole).unwrap();
    copy.apply_stored(&whole).unwrap();
    for (version, value) in versions {
        assert_eq!(copy.as_doc().unwrap().at(&version).unwrap().value(), value);
    }
}
