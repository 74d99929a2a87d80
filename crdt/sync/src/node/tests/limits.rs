//! Tests that a misbehaving peer cannot make a node use unbounded memory or time.

use crdt_core::codec::{Reader, Writer};
use crdt_core::{Delta, ReplicaId, Replicated};
use crdt_doc::Doc;

use super::{id, link_up, met, say};
use crate::frame::{Digest, Entry, Frame, Hello, QueryFrame};
use crate::index::{Item, MAX_ENTRIES, Message, NAMED_AT_ONCE, Prefix};
use crate::link::charges::{MAX_CHARGED, MIN_CHARGED_PER_LANE};
use crate::link::peer_doc::DOC_OVERHEAD;
use crate::link::presence::MAX_PRESENCES;
use crate::link::queries::MAX_ANSWERS;
use crate::node::Node;
use crate::plumtree::MAX_TIMEOUT_FACTOR;
use crate::presence::MAX_PRESENCES_OF_ONE;
use crate::{Config, DocId, Document, Input, Interest, Kind, Lane, LinkId, MAX_TRANSFER, Output, Role};

/// Versions that a peer reports as durable are stored like those that it reports to have, so they count the
/// same. They used to be limited for each document only, which allowed a hundred gigabytes for one
/// connection; and there can be many connections.
#[test]
fn acked_versions_count_towards_the_memory_limits() {
    const WRITERS: u64 = 1 << 15;
    let id = ReplicaId::from_u128;
    let mut node: Node<Doc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    let version: Vec<Entry> = (0..WRITERS).map(|ix| (ix, 1)).collect();
    let mut claim = |link: LinkId, docs: u64| {
        node.handle(0, Input::LinkUp { link, dialed: false });
        let mut say = |frame: &Frame| {
            node.handle(0, Input::Frame { link, bytes: frame.to_bytes() });
            node.links.contains_key(&link)
        };
        assert!(say(&Frame::Hello(Hello::of(id(u128::from(link.0) + 1), Role::Daemon))));
        assert!((0..WRITERS).all(|n| say(&Frame::DefineReplica(id(u128::from(n) + 100)))));
        let taken = (0..docs).take_while(|doc| {
            let name = format!("d{doc}").parse().unwrap();
            say(&Frame::DefineDoc { kind: Kind::DOC, name })
                && say(&Frame::Ack { doc: *doc, version: version.clone() })
        });
        (taken.count() as u64, node.links.iter().count())
    };
    let most = MAX_CHARGED as u64 / (WRITERS + DOC_OVERHEAD as u64);
    assert_eq!(claim(LinkId(1), 100), (most, 0));
    assert_eq!(claim(LinkId(2), most), (most, 1));
    assert_eq!(claim(LinkId(3), most), (most, 2));
    assert_eq!(claim(LinkId(4), 2), (2, 2), "the peer that claims most is disconnected");
}

fn digest_on(node: &mut Node<Doc>, link: LinkId) -> [u8; 16] {
    node.links.get(&link).unwrap().digest(&mut node.docs, &node.config)
}

/// Regression test: each was stored with everything that the peer has durable, so three bytes took as much
/// memory as 65,536 writers.
#[test]
fn acks_that_say_nothing_new_cost_nothing() {
    let mut node = met(1_000);
    say(&mut node, 0, &Frame::Ack { doc: 0, version: (0..1_000).map(|ix| (ix, 1)).collect() });
    (0..1_000).for_each(|_| say(&mut node, 0, &Frame::Ack { doc: 0, version: vec![] }));
    assert!(node.outputs.len() < 10);
    let told = std::iter::from_fn(|| node.poll_output());
    let told: Vec<Output> = told.filter(|output| matches!(output, Output::Acked { .. })).collect();
    assert!(matches!(&told[..], [Output::Acked { version, .. }] if version.len() == 1_000));
}

/// Regression test: on the link of a peer that reads nothing, marks outlived the questions and presences they
/// belonged to.
#[test]
fn queues_for_a_stalled_peer_are_bounded() {
    let mut node = met(MAX_PRESENCES as u64);
    link_up(&mut node, LinkId(2));
    say(&mut node, 0, &Frame::Have { doc: 0, version: vec![], ages: vec![] });
    let waits = |node: &Node<Doc>| {
        let link = node.links.get(&LinkId(2)).unwrap();
        (link.queries.queued_questions(), link.presence.queued())
    };
    for round in 0..3 {
        let now = round * 60_000; // by then the previous ones have ended
        node.handle(now, Input::Wake);
        let name = format!("a{round}").parse().unwrap();
        say(&mut node, now, &Frame::DefineDoc { kind: Kind::DOC, name });
        for n in 0..30_000 {
            let asked = QueryFrame {
                doc: 0,
                asker: 0,
                number: now + n,
                round: 0,
                reach: 3,
                peer: None,
                wanted: vec![],
            };
            say(&mut node, now, &Frame::Question(asked));
        }
        for replica in 0..MAX_PRESENCES as u64 {
            let value = Some(vec![7]);
            say(&mut node, now, &Frame::Presence { doc: round + 1, replica, clock: 1, age: 0, value });
        }
    }
    let (questions, (presence, later)) = waits(&node);
    assert_eq!(questions, MAX_ANSWERS);
    assert!((1..=MAX_PRESENCES).contains(&presence) && later <= MAX_PRESENCES);
}

/// One lane of eight, in which a peer mentions one document after another; returns after how many it is
/// disconnected, and what is stored about it.
fn speak_of(many: usize, say: impl Fn(u64) -> Frame, kind: Kind) -> (usize, usize) {
    const NAMED: u64 = 60_000; // then names start again
    let mut node = met(0);
    let lane = Lane { number: 0, of: 8 };
    node.config.lane = Some(lane);
    say_all(&mut node, &[Frame::ResetDictionary, Frame::DefineReplica(id(7))]);
    let names = (0_u64..).map(|n| format!("{n:x}").parse().unwrap()).filter(|doc| lane.includes(doc));
    let (mut said, mut kept) = (0, 0);
    for (n, name) in (0..many as u64).zip(names) {
        let anew = if n > 0 && n % NAMED == 0 {
            vec![Frame::ResetDictionary, Frame::DefineReplica(id(7))]
        } else {
            vec![]
        };
        say_all(&mut node, &[anew, vec![Frame::DefineDoc { kind, name }, say(n % NAMED)]].concat());
        let Some(link) = node.links.get(&LinkId(1)) else { break };
        (said, kept) = (said + 1, link.docs.len());
    }
    (said, kept)
}

fn say_all(node: &mut Node<Doc>, frames: &[Frame]) {
    let bytes = frames.iter().flat_map(Frame::to_bytes).collect();
    node.handle(0, Input::Frame { link: LinkId(1), bytes });
}

/// Regression test: documents of an unknown kind were stored without any limit.
#[test]
fn state_for_documents_that_a_peer_mentions_is_bounded() {
    const MOST: usize = MIN_CHARGED_PER_LANE / DOC_OVERHEAD;
    let have = |doc| Frame::Have { doc, version: vec![], ages: vec![] };
    let (said, kept) = speak_of(2 * MOST, have, Kind::DOC);
    assert!(said == 2 * MOST && (MOST / 2..MOST).contains(&kept), "{kept} of {said}");
    let delta = |doc| Frame::Delta { doc, spans: vec![(0, 0, 1)], others: vec![], body: vec![] };
    let (said, kept) = speak_of(2 * MOST, delta, Kind(99));
    assert!((MOST / 2..=MOST).contains(&said) && kept == said, "{kept} of {said}");
}

fn write(node: &mut Node<Doc>, name: &str) {
    let put = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
    node.edit(0, &name.parse().unwrap(), Kind::DOC, put).unwrap();
}

/// Regression test: each of these cost a scan of all documents, and a message could contain two hundred
/// thousand.
#[test]
fn small_frames_cannot_force_repeated_full_scans() {
    let mut node = met(0);
    (0..1_000).for_each(|n| write(&mut node, &format!("n/{n}")));
    let named = |node: &Node<Doc>| {
        let link = node.links.get(&LinkId(1)).unwrap();
        (link.announcements.len(), link.docs.len())
    };
    let before = named(&node);
    let hashes = node.docs.index().items(Prefix::ROOT).iter().take(MAX_ENTRIES).map(Item::hash).collect();
    say(&mut node, 0, &Frame::Reconcile(Message::Lacks { prefix: Prefix::ROOT, hashes }));
    let digest = digest_on(&mut node, LinkId(1));
    say(&mut node, 0, &Frame::AckAll(digest));
    assert_eq!(named(&node), before);
    let of = |prefix: &str| Frame::Interest(Interest { prefixes: vec![prefix.into()], names: vec![] });
    say(&mut node, 0, &of("a"));
    say(&mut node, 0, &of("n"));
    assert!(named(&node).0 <= before.0 + NAMED_AT_ONCE);

    // Messages that no honest node would put into one are ignored.
    let lacks = Frame::Reconcile(Message::Lacks { prefix: Prefix::ROOT, hashes: vec![7] });
    for frames in [vec![lacks; 2_000], vec![of("a"), of("n"), of("a")]] {
        let mut node = met(0);
        say_all(&mut node, &frames);
        assert!(!node.links.contains_key(&LinkId(1)));
    }
}

fn fragment(node: &mut Node<Doc>, now: u64, link: LinkId, offset: usize, len: usize) {
    let frame =
        Frame::Fragment { doc: 0, total: MAX_TRANSFER as u64, offset: offset as u64, bytes: vec![7; len] };
    node.handle(now, Input::Frame { link, bytes: frame.to_bytes() });
}

/// Regression test: a document of 13 MB took 13 GB, as each of its packed parts may stand for a thousand
/// times its bytes.
#[test]
fn a_node_refuses_a_decompression_bomb() {
    let mut w = Writer::new();
    w.u8(4); // a whole document
    for _ in 0..2 {
        w.u64(MAX_TRANSFER as u64);
        w.bytes(&[0; 66_000]);
    }
    let mut node = met(1);
    say(&mut node, 0, &Frame::Delta { doc: 0, spans: vec![(0, 0, 1)], others: vec![], body: w.into_body() });
    let refused =
        |output| matches!(output, Output::Refused { reason, .. } if reason.contains("decompressed bytes"));
    assert!(std::iter::from_fn(|| node.poll_output()).any(refused));
}

/// Regression test: the largest transfer had to go, so many stalled small ones stayed, and peers that sent
/// more were dropped again and again.
#[test]
fn stalled_transfers_are_dropped_before_active_ones() {
    let mut node = met(0);
    node.config.lane = Some(Lane { number: 0, of: 8 });
    let doc = Frame::DefineDoc { kind: Kind::DOC, name: "a".parse().unwrap() }.to_bytes();
    for link in (2..=140).map(LinkId) {
        link_up(&mut node, link);
        node.handle(0, Input::Frame { link, bytes: doc.clone() });
        fragment(&mut node, link.0, link, 0, 1_000_000);
    }
    let stalled = node.links.iter().count();
    (0..100).for_each(|n| fragment(&mut node, 100 + n as u64, LinkId(1), n * 65_536, 65_536));
    assert!(node.links.contains_key(&LinkId(1)) && node.links.iter().count() < stalled);
    let kept = node.links.values().filter_map(|link| link.transfers.incoming()).map(|part| part.len());
    // The largest transfer comes on top of the lane's limit.
    assert!(kept.sum::<usize>() <= 2 * MAX_TRANSFER);
}

/// Regression test: all were requested at once, each with a scan of all links.
#[test]
fn overdue_announced_events_are_requested_in_batches() {
    let mut node = met(1);
    for doc in 1..=2_000 {
        let name = format!("{doc}").parse().unwrap();
        say(&mut node, 0, &Frame::DefineDoc { kind: Kind::DOC, name });
        say(&mut node, 0, &Frame::Have { doc, version: vec![(0, 1)], ages: vec![] });
    }
    let asked = |node: &Node<Doc>| node.links.get(&LinkId(1)).unwrap().requests.queued();
    let now = node.config.want_delay * MAX_TIMEOUT_FACTOR;
    node.handle(now, Input::Wake);
    assert!((1..=256).contains(&asked(&node)));
    assert!(node.next_deadline() <= Some(now));
    (0..10).for_each(|_| node.handle(now, Input::Wake));
    assert_eq!(asked(&node), 2_000);
}

/// Regression test: they filled the space for all such deltas until the next start.
#[test]
fn pending_deltas_are_dropped_with_their_link() {
    let mut node = met(1);
    let mut written = Doc::new(id(100));
    written.transact(0, |tx| tx.put("x", 1));
    let before = written.version().clone();
    written.transact(0, |tx| tx.put("x", 2));
    let Delta { spans, others, body } = written.delta_since(&before);
    assert_eq!((spans.len(), others.len()), (1, 0));
    for doc in 1..=10_000 {
        let name = format!("{doc}").parse().unwrap();
        say(&mut node, 0, &Frame::DefineDoc { kind: Kind::DOC, name });
        say(&mut node, 0, &Frame::Delta { doc, spans: vec![(0, 1, 1)], others: vec![], body: body.clone() });
    }
    assert!(node.pending.bytes() >= 10_000 * 1024 && node.docs.len() == 10_000);
    node.handle(0, Input::LinkDown { link: LinkId(1) });
    assert_eq!((node.pending.bytes(), node.docs.len(), node.memory().0), (0, 0, 0));

    // The same while the document is still being loaded from disk.
    let (doc, mut node): (DocId, _) = ("a".parse().unwrap(), met(1));
    let stored = Doc::create(Kind::DOC, id(1)).unwrap();
    node.add_evicted(doc.clone(), Kind::DOC, [(id(200), 1)].into_iter().collect());
    say(&mut node, 0, &Frame::Delta { doc: 0, spans: vec![(0, 1, 1)], others: vec![], body });
    node.handle(0, Input::LinkDown { link: LinkId(1) });
    assert!(node.pending.bytes() > 0);
    node.loaded(0, &doc, Some((stored, 100)));
    assert_eq!(node.pending.bytes(), 0);
}

/// Regression test: whoever came first took all places, so nobody else could show a cursor; and presence went
/// before each edit.
#[test]
fn a_presence_flood_starves_neither_peers_nor_edits() {
    let mut node = met(2);
    for doc in 1..=2 * MAX_PRESENCES_OF_ONE as u64 {
        let name = format!("{doc}").parse().unwrap();
        say(&mut node, 0, &Frame::DefineDoc { kind: Kind::DOC, name });
        let value = Some(vec![7; 4_000]);
        say(&mut node, 0, &Frame::Presence { doc, replica: 0, clock: 1, age: 0, value });
    }
    assert_eq!(node.presences.len(), MAX_PRESENCES_OF_ONE);
    say(&mut node, 0, &Frame::Presence { doc: 1, replica: 1, clock: 1, age: 0, value: Some(vec![7]) });
    assert_eq!(node.presences.len(), MAX_PRESENCES_OF_ONE + 1);

    link_up(&mut node, LinkId(2));
    let digest = digest_on(&mut node, LinkId(2));
    node.handle(
        0,
        Input::Frame {
            link: LinkId(2),
            bytes: Frame::Digest(Digest { hash: digest, cursor: 0, estimate: None }).to_bytes(),
        },
    );
    write(&mut node, "new");
    let sent = std::iter::from_fn(|| node.poll_transmit(0, LinkId(2))).take(10).collect::<Vec<_>>().concat();
    let mut r = Reader::new(&sent, &[]);
    let mut frames =
        std::iter::from_fn(|| (r.remaining() > 0).then(|| Frame::read(&mut r).unwrap().unwrap()));
    assert!(frames.any(|frame| frame.is_content()));
    // It ends when its time has come, and then there is room again.
    node.handle(60_000, Input::Wake);
    assert_eq!(node.presences.len(), 0);
    say(&mut node, 60_000, &Frame::Presence { doc: 9, replica: 0, clock: 9, age: 0, value: Some(vec![7]) });
    assert_eq!(node.presences.len(), 1);
}

/// Regression test: two daemons may dial each other. What came over one link was taken for lost when the
/// other was up, and sent again there.
#[test]
fn a_link_that_the_other_side_dialed_leaves_the_first_alone() {
    let mut node = met(0);
    fragment(&mut node, 0, LinkId(1), 0, 1_000);
    node.handle(0, Input::LinkUp { link: LinkId(2), dialed: true });
    let hello = Frame::Hello(Hello::of(id(2), Role::Daemon));
    node.handle(0, Input::Frame { link: LinkId(2), bytes: hello.to_bytes() });
    assert!(!node.links.get(&LinkId(2)).unwrap().transfers.has_resume());
}

/// Regression test: an app that had reconnected, while its last link was half open, was hidden from others
/// when that link ended; and its upload started again.
#[test]
fn a_reconnected_app_keeps_its_presence_and_upload() {
    let mut node: Node<Doc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    let hello = Frame::Hello(Hello::of(id(2), Role::Client)).to_bytes();
    let doc = Frame::DefineDoc { kind: Kind::DOC, name: "a".parse().unwrap() }.to_bytes();
    for link in [LinkId(1), LinkId(2)] {
        node.handle(0, Input::LinkUp { link, dialed: false });
        node.handle(0, Input::Frame { link, bytes: hello.clone() });
        node.handle(0, Input::Frame { link, bytes: doc.clone() });
        if link == LinkId(1) {
            let shown = Frame::Presence { doc: 0, replica: 0, clock: 1, age: 0, value: Some(vec![7]) };
            say_all(&mut node, &[Frame::DefineReplica(id(2)), shown]);
            fragment(&mut node, 0, link, 0, 1_000);
        }
    }
    assert!(node.links.get(&LinkId(2)).unwrap().transfers.has_resume());
    let shown = |node: &Node<Doc>| node.presence(&"a".parse().unwrap()).len();
    node.handle(0, Input::LinkDown { link: LinkId(1) });
    assert_eq!(shown(&node), 1);
    node.handle(0, Input::LinkDown { link: LinkId(2) });
    assert_eq!(shown(&node), 0);
}

/// Regression test: while one document was not on disk yet, each digest of an app cost a scan of all, and
/// memory for each.
#[test]
fn one_unsaved_document_does_not_make_digests_scan_all() {
    for ill in [false, true] {
        let mut node: Node<Doc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
        (0..1_000).for_each(|n| write(&mut node, &format!("n/{n}")));
        let mut docs: Vec<DocId> = node.versions().map(|(doc, ..)| doc.clone()).collect();
        let last = docs.pop().unwrap();
        let store = |node: &mut Node<Doc>, doc: &DocId| {
            let version = node.version(doc).unwrap().clone();
            node.handle(0, Input::Durable { doc: doc.clone(), version });
        };
        docs.iter().for_each(|doc| store(&mut node, doc));
        node.handle(0, Input::LinkUp { link: LinkId(1), dialed: false });
        say(&mut node, 0, &Frame::Hello(Hello::of(id(2), Role::Client)));
        let hash = digest_on(&mut node, LinkId(1));
        let digest = Frame::Digest(Digest { hash, cursor: 0, estimate: None });
        say(&mut node, 0, &digest);
        let told = |node: &Node<Doc>| {
            let link = node.links.get(&LinkId(1)).unwrap();
            let (acks, ack_all) = link.acks.queued();
            (link.docs.len(), acks, ack_all)
        };
        assert_eq!(told(&node), (0, 0, None));
        if ill {
            // The disk may never accept that document, but the app must learn about the others.
            say(&mut node, 30_000, &digest);
            assert_eq!(told(&node), (999, 999, None));
        } else {
            store(&mut node, &last);
            node.handle(1_000, Input::Wake);
            assert_eq!(told(&node), (0, 0, Some(hash)));
        }
    }
}
