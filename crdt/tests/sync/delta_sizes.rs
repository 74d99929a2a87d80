//! Catching up costs about as much as the document, also through a relay.

use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};

use crate::history::sync_without;

#[test]
fn peers_with_the_first_version_of_an_old_board_get_its_snapshot() {
    let name: DocId = "board".parse().unwrap();
    let mut first = Doc::new(ReplicaId::from_u128(4));
    first.transact(0, |tx| tx.put("title", "Board"));
    let mut board = first.fork(ReplicaId::from_u128(5));
    for n in 10..410 {
        let mut writer = first.fork(ReplicaId::from_u128(n));
        writer.transact(0, |tx| tx.text(n.to_string().as_str()).insert(0, "Notes"));
        board.merge(&writer).unwrap();
    }
    let [mut hub, mut relay, mut site] = [(1, &board), (2, &first), (3, &first)].map(|(n, doc)| {
        let mut node = Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(n), "node", Role::Daemon), 0);
        node.apply(0, &name, Kind::DOC, &doc.delta_since(&VersionVector::new())).unwrap();
        node
    });

    // The versions that the peers exchange are about as long as this document.
    let most = 4 * board.snapshot().encoded_len();
    assert!(sync_without([&mut hub, &mut relay], LinkId(1), 0) <= most);
    assert!(sync_without([&mut relay, &mut site], LinkId(2), 0) <= most);
    assert_eq!(site.doc(&name).unwrap().value(), hub.doc(&name).unwrap().value());
}
