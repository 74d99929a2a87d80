//! Tests of how a node bounds its memory and its work.

use std::io;
use std::sync::Arc;

use crdt_core::{Delta, Hlc, ReplicaId, VersionVector};
use crdt_doc::Doc;

use super::{link_up, met};
use crate::docs::DocSlot;
use crate::docs::cache::PINNED_FOR;
use crate::frame::{Digest, Frame};
use crate::index::catalogue::{Catalogue, Page};
use crate::index::{Item, Total, VersionHash};
use crate::node::Node;
use crate::{Config, DocId, Entry, Input, Interest, Kind, LinkId, Millis, Role};

/// Writes, and lets the disk report all of it as durable.
fn edit(node: &mut Node<Doc>, now: Millis, doc: &DocId, text: &str) {
    let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", text));
    node.edit(now, doc, Kind::DOC, write).unwrap();
    let version = node.version(doc).unwrap().clone();
    node.handle(now, Input::Durable { doc: doc.clone(), version });
}

#[test]
fn a_document_larger_than_the_cache_stays_while_it_is_edited_and_so_do_small_ones() {
    let mut config = Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon);
    config.cache_bytes = 1 << 20;
    let mut node = Node::new(config, 1);
    let (large, small): (DocId, DocId) = ("large".parse().unwrap(), "small".parse().unwrap());
    edit(&mut node, 0, &large, &"x".repeat(1 << 19));
    for n in 1..100 {
        edit(&mut node, n * 200, &small, "a");
        edit(&mut node, n * 200, &large, "b");
    }

    while let Some(at) = node.next_deadline().filter(|at| *at < 20_000 + 2 * PINNED_FOR) {
        node.handle(at, Input::Wake);
    }
    assert!(node.doc(&large).is_none());
}

/// Regression test: an app that wanted a million documents cost its daemon half a kilobyte for each until
/// it had all of them.
#[test]
fn idle_documents_are_compacted() {
    const DOCS: usize = 2_000;
    let (link, id) = (LinkId(1), ReplicaId::from_u128);
    let node = |n, role| Node::<Doc>::new(Config::new(id(n), "", role), n as u64);
    let (mut daemon, mut app) = (node(1, Role::Daemon), node(2, Role::Client));
    daemon.progress.set_max_docs(100);
    let name = |n: usize| -> DocId { format!("shelf/{n}").parse().unwrap() };
    let write = |daemon: &mut Node<Doc>, n| {
        let put = |doc: &mut Doc| doc.transact(0, |tx| tx.put("n", 1));
        daemon.edit(0, &name(n), Kind::DOC, put).unwrap();
    };
    (0..DOCS).for_each(|n| write(&mut daemon, n));
    daemon.handle(0, Input::LinkUp { link, dialed: false });
    app.handle(0, Input::LinkUp { link, dialed: true });
    let carry = |from: &mut Node<Doc>, to: &mut Node<Doc>| {
        let message = from.poll_transmit(0, link);
        message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    };
    while carry(&mut daemon, &mut app) | carry(&mut app, &mut daemon) {}
    assert_eq!(app.doc_count(), DOCS);
    let kept = |daemon: &Node<Doc>| daemon.links.get(&link).map(|link| link.docs.len());
    assert!(kept(&daemon) <= Some(101), "{:?}", kept(&daemon));

    // A compacted document changes: the app has the change after one message.
    write(&mut daemon, 0);
    assert!(carry(&mut daemon, &mut app));
    assert_eq!(app.version(&name(0)), daemon.version(&name(0)));
    assert!(kept(&daemon) <= Some(101), "{:?}", kept(&daemon));
}

/// Regression test: for a value that takes long to send, each reader had the difference made again, and
/// kept its own copy.
#[test]
fn an_indivisible_delta_is_encoded_once_for_all_readers() {
    let (mut node, doc): (Node<Doc>, DocId) = (met(0), "a".parse().unwrap());
    let mut state = 1_u64;
    let noise = std::iter::repeat_with(|| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33).to_be_bytes()
    });
    let noise: Vec<u8> = noise.flatten().take(40 << 20).collect();
    node.edit(0, &doc, Kind::DOC, |doc| doc.transact(0, |tx| tx.put("x", noise))).unwrap();
    let sent: Vec<Arc<Delta>> = [LinkId(1), LinkId(2)]
        .into_iter()
        .map(|link| {
            link_up(&mut node, link);
            let define = Frame::DefineDoc { kind: Kind::DOC, name: doc.clone() };
            for frame in [define, Frame::Have { doc: 0, version: vec![], ages: vec![] }] {
                node.handle(0, Input::Frame { link, bytes: frame.to_bytes() });
            }
            while node.links.get(&link).unwrap().transfers.outgoing().is_none() {
                node.poll_transmit(0, link).unwrap();
            }
            node.links.get(&link).unwrap().transfers.outgoing().unwrap().delta().clone()
        })
        .collect();
    assert!(sent[0].body.len() > 16 << 20 && Arc::ptr_eq(&sent[0], &sent[1]));
}

/// The second peer that opens a large document gets what was encoded for the first, and what is new.
#[test]
fn a_large_document_is_written_once() {
    let node =
        |id: u128| Node::<Doc>::new(Config::new(ReplicaId::from_u128(id), "a node", Role::Daemon), id as u64);
    let (mut a, doc): (_, DocId) = (node(1), "large".parse().unwrap());
    let write = |a: &mut Node<Doc>, text: &str| {
        a.edit(0, &doc, Kind::DOC, |doc| {
            doc.transact(0, |tx| tx.text("t").insert(0, text));
        })
        .unwrap();
    };
    (0..20).for_each(|_| write(&mut a, &"many words ".repeat(100)));
    let mut written: Vec<Arc<Delta>> = Vec::new();
    for n in 0..2 {
        let (link, mut reader) = (LinkId(n), node(2 + u128::from(n)));
        a.handle(0, Input::LinkUp { link, dialed: true });
        reader.handle(0, Input::LinkUp { link, dialed: false });
        while reader.version(&doc) != a.version(&doc) {
            let (to, from) = (a.poll_transmit(0, link), reader.poll_transmit(0, link));
            assert!(to.is_some() || from.is_some());
            to.into_iter().for_each(|bytes| reader.handle(0, Input::Frame { link, bytes }));
            from.into_iter().for_each(|bytes| a.handle(0, Input::Frame { link, bytes }));
        }
        assert_eq!(reader.doc(&doc).unwrap().value(), a.doc(&doc).unwrap().value());
        let resident = a.docs.get_mut(&doc).and_then(DocSlot::resident).unwrap();
        written.extend(resident.cached_large(&VersionVector::new(), crate::docs::readers::Form::Whole));
        write(&mut a, "new");
    }
    assert!(Arc::ptr_eq(&written[0], &written[1]));
    assert_eq!(a.memory().1, a.docs.here().map(|(_, slot)| slot.memory()).sum::<usize>());
}

/// A disk with many documents that returns one at a time.
#[derive(Debug)]
struct Slow;

impl Catalogue for Slow {
    fn find(&self, _: &DocId) -> io::Result<Option<Entry>> {
        Ok(None)
    }
    fn between(&self, _: &str, _: std::ops::RangeInclusive<u64>) -> io::Result<Vec<Entry>> {
        Ok(vec![])
    }
    fn beginning(&self, prefix: &str, after: &str) -> io::Result<Page> {
        let next = format!("{prefix}{:03}", after.len() % 100);
        let version = [(ReplicaId::from_u128(7), 1)].into_iter().collect();
        Ok((vec![(next.parse().map_err(io::Error::other)?, Kind::DOC, version)], Some(next + after)))
    }
}

/// Regression test: one link could start a thousand indexes, each with all names in memory, and they were
/// completed after it was gone.
#[test]
fn incomplete_indexes_are_dropped_with_their_link() {
    let mut node: Node<Doc> = met(0);
    node.set_catalogue(Arc::new(Slow));
    let (name, mut total): (DocId, _) = ("n".parse().unwrap(), Total::default());
    (0..100_000).for_each(|_| total.add(&Item::new(&name, Kind::DOC, VersionHash::default())));
    node.add_all_evicted([(name.bucket(), total)], None);
    let mut say = |frame: Frame| {
        node.handle(0, Input::Frame { link: LinkId(1), bytes: frame.to_bytes() });
        node.docs.scoped_indexes()
    };
    for n in 0..50 {
        say(Frame::Interest(Interest { prefixes: vec!["n".into(), format!("x{n}")], names: vec![] }));
        assert_eq!(say(Frame::Digest(Digest { hash: [0; 16], cursor: 0, estimate: None })), 1);
    }
    assert!(node.docs.has_incomplete_index());
    node.handle(0, Input::LinkDown { link: LinkId(1) });
    assert!(!node.docs.has_incomplete_index());
}

/// Regression test: all were requested at once, each with a scan of all others, which took half a minute.
#[test]
fn held_back_events_are_requested_in_batches() {
    let (mut node, stamp) = (met(0), Hlc::new(120_000, 0));
    node.config.max_drift = 60_000;
    node.set_clock(0, 0);
    for n in 0..1_000 {
        node.clock_skew.note(&n.to_string().parse().unwrap(), ReplicaId::from_u128(7), stamp);
    }
    let now = node.clock_skew.next_deadline(node.config.max_drift).unwrap();
    node.handle(now, Input::Wake);
    assert!((1..1_000).contains(&node.held_back().count()));
    assert!(node.next_deadline() <= Some(now));
    (0..10).for_each(|_| node.handle(now, Input::Wake));
    assert_eq!(node.held_back().count(), 0);
    assert_eq!(node.clock_skew.next_deadline(0), None);
}
