//! A peer that has nothing of a document gets it as a compact delta, if it supports that.

use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Document, Input, Kind, LinkId, Node, Output, Role};
use crdt::{Delta, ReplicaId, Replicated};

use crate::history::sync_without;

const COMPACT: u16 = 8192;

fn name() -> DocId {
    "status".parse().unwrap()
}

fn config(n: u128, role: Role) -> Config {
    Config::new(ReplicaId::from_u128(n), "node", role)
}

fn node(n: u128, role: Role) -> Node<AnyDoc> {
    let mut node = Node::new(config(n, role), 0);
    node.store_compact_deltas();
    node
}

fn write_status(node: &mut Node<AnyDoc>, n: u32) {
    let write = |doc: &mut AnyDoc| {
        doc.as_doc_mut().unwrap().transact(n.into(), |tx| {
            tx.put("time", i64::from(n));
            tx.put("speed", f64::from(n) / 3.0);
            tx.put("state", format!("s{n}"));
        })
    };
    node.edit(0, &name(), Kind::DOC, write).unwrap();
}

fn ship() -> Node<AnyDoc> {
    let mut ship = node(1, Role::Daemon);
    for n in 0..3_000 {
        write_status(&mut ship, n);
    }
    ship
}

fn assert_same(a: &Node<AnyDoc>, b: &Node<AnyDoc>) {
    assert_eq!(a.version(&name()), b.version(&name()));
    assert_eq!(a.doc(&name()).unwrap().value(), b.doc(&name()).unwrap().value());
}

fn carry(from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>, now: u64, link: LinkId) {
    from.handle(now, Input::Wake);
    while let Some(bytes) = from.poll_transmit(now, link) {
        to.handle(now, Input::Frame { link, bytes });
    }
}

/// Downloads the status, and returns the delta that the reader stores.
fn download(reader: &mut Node<AnyDoc>) -> Delta {
    download_from(ship(), reader)
}

fn download_from(mut ship: Node<AnyDoc>, reader: &mut Node<AnyDoc>) -> Delta {
    let link = LinkId(1);
    ship.handle(0, Input::LinkUp { link, dialed: false });
    reader.handle(0, Input::LinkUp { link, dialed: true });
    for now in (0..2_000).step_by(10) {
        carry(&mut ship, reader, now, link);
        carry(reader, &mut ship, now, link);
    }
    assert_same(&ship, reader);
    while let Some(output) = reader.poll_output() {
        if let Output::Store { delta, .. } = output {
            return Delta::clone(&delta);
        }
    }
    panic!("nothing was stored");
}

/// A new site used to download a few bytes for every value that had ever been overwritten.
#[test]
fn an_overwritten_status_costs_a_new_site_little() {
    let mut ship = ship();
    let mut hub = node(2, Role::Daemon);
    let bytes = sync_without([&mut ship, &mut hub], LinkId(1), 0);
    assert_same(&ship, &hub);
    assert!(bytes < 5_000, "{bytes} bytes");
}

#[test]
fn a_peer_without_compact_deltas_gets_the_longer_form_although_the_compact_one_is_cached() {
    let mut ship = ship();
    let compact = sync_without([&mut ship, &mut node(2, Role::Daemon)], LinkId(1), 0);
    let mut plain = node(3, Role::Daemon);
    let ordinary = sync_without([&mut ship, &mut plain], LinkId(2), COMPACT);
    assert_same(&ship, &plain);
    assert!(ordinary > 2 * compact, "{ordinary} and {compact} bytes");
}

#[test]
fn newer_edits_of_both_sides_follow_a_cached_delta() {
    let mut ship = ship();
    sync_without([&mut ship, &mut node(2, Role::Daemon)], LinkId(1), 0);
    write_status(&mut ship, 3_000);
    let mut app = node(3, Role::Client);
    write_status(&mut app, 7);
    sync_without([&mut ship, &mut app], LinkId(2), 0);
    assert_same(&ship, &app);
}

#[test]
fn an_app_stores_the_compact_delta_and_uploads_an_ordinary_one() {
    let mut app = node(2, Role::Client);
    let stored = download(&mut app);
    assert!(AnyDoc::is_compact(Kind::DOC, &stored));

    let mut other = node(3, Role::Daemon);
    assert!(other.apply(0, &name(), Kind::DOC, &stored).is_err());
    sync_without([&mut app, &mut other], LinkId(2), 0);
    assert_same(&app, &other);
}

fn initialize(node: &mut Node<AnyDoc>, content: &serde_json::Value) {
    node.edit(0, &name(), Kind::DOC, |doc| doc.as_doc_mut().unwrap().initialize(content).unwrap()).unwrap();
}

#[test]
fn an_app_with_only_its_initial_content_stores_the_compact_delta() {
    let [mut ship, mut app] = [node(1, Role::Daemon), node(2, Role::Client)];
    for node in [&mut ship, &mut app] {
        initialize(node, &serde_json::json!({"cargo": ["tea"]}));
    }
    for n in 0..3_000 {
        write_status(&mut ship, n);
    }
    while app.poll_output().is_some() {}
    assert!(AnyDoc::is_compact(Kind::DOC, &download_from(ship, &mut app)));

    let mut other = node(3, Role::Daemon);
    sync_without([&mut app, &mut other], LinkId(2), 0);
    assert_same(&app, &other);
}

#[test]
fn an_app_that_has_most_of_the_document_as_initial_content_gets_only_the_edits() {
    let [mut ship, mut app] = [node(1, Role::Daemon), node(2, Role::Client)];
    for node in [&mut ship, &mut app] {
        initialize(node, &serde_json::json!({"cargo": Vec::from_iter(0..3_000)}));
    }
    write_status(&mut ship, 1);
    while app.poll_output().is_some() {}
    assert!(download_from(ship, &mut app).body.len() < 200);
}

#[test]
fn other_receivers_store_an_ordinary_snapshot() {
    let daemon = node(2, Role::Daemon);
    let unprepared = Node::new(config(4, Role::Client), 0);
    let mut strict: Node<AnyDoc> = Node::new(Config { max_drift: 60_000, ..config(3, Role::Client) }, 0);
    strict.store_compact_deltas();
    for mut reader in [daemon, strict, unprepared] {
        let stored = download(&mut reader);
        let mut copy = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(9)).unwrap();
        copy.apply(&stored).unwrap();
    }
}
