//! The history of a document crosses a link with its events, unless the two together are too large.

use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Input, Kind, LinkId, Node, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};

use crate::support::Dice;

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
fn history_crosses_a_link_unless_it_exceeds_the_transfer_limit() {
    const DRAFT_BYTES: usize = 100_000;
    let name: DocId = "note".parse().unwrap();
    let [mut author, mut full, mut bare] =
        [1, 2, 3].map(|n| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "node", Role::Daemon), 0));
    let mut put = |draft: Vec<u8>| -> VersionVector {
        let edit = |doc: &mut AnyDoc| {
            let doc = doc.as_doc_mut().unwrap();
            doc.keep_history();
            doc.transact(0, |tx| tx.put("draft", draft));
            doc.version().clone()
        };
        author.edit(0, &name, Kind::DOC, edit).unwrap()
    };
    // Once it is replaced, only the history has the draft, which does not compress.
    let mut dice = Dice(1);
    let draft = Vec::from_iter((0..DRAFT_BYTES).map(|_| dice.below(256) as u8));
    let drafted = put(draft.clone());
    put(vec![1]);
    let doc = |node: &Node<AnyDoc>| -> Doc { node.doc(&name).unwrap().as_doc().unwrap().clone() };

    sync_without([&mut author, &mut full], LinkId(1), 0);
    assert_eq!(doc(&full).at(&drafted).unwrap().get("/draft"), Some(draft.into()));

    author.limit_transfers(DRAFT_BYTES / 2);
    let sent = sync_without([&mut author, &mut bare], LinkId(2), 0);
    assert!(sent < DRAFT_BYTES / 2, "{sent} bytes");
    assert_eq!(doc(&bare).value(), doc(&author).value());
    assert!(doc(&bare).at(&drafted).is_err());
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
