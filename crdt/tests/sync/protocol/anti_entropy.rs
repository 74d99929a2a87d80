//! What two pay that meet, or meet again: for what differs, found by a cursor, in cells, or by ranges.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use crdt::doc::AnyDoc;
use crdt::sync::{
    Config, DocId, Document, Fleet, Input, Interest, Kind, LinkId, Node, Output, Role, Traffic,
};
use crdt::{Delta, Doc, Replicated, VersionVector};

use crate::net::{Net, id};
use crate::toy::Toy;

/// What two large repositories pay for when they meet again is what differs, not what there is.
#[test]
fn reconnect_traffic_depends_only_on_changed_documents() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    for doc in 0..300 {
        net.edit(0, &format!("doc-{doc}"), b"x");
    }
    net.run(2_000);
    net.cut(0);
    net.edit(0, "doc-7", b"y");
    net.edit(1, "doc-8", b"z");
    net.edit(1, "new", b"z");
    let (deltas, controls) = (net.deltas(), net.controls());
    net.heal(0);
    net.run(2_000);
    net.assert_converged(&["doc-7", "doc-8", "new"]);
    assert_eq!(net.deltas() - deltas, 3);
    assert!(net.controls() - controls < 40, "{}", net.controls() - controls);
}

/// Two that had the same know what the other has of a document that is new to both: nothing. So its first edit takes one way, and
/// not a round of questions before it.
#[test]
fn the_first_edit_of_a_new_document_goes_at_once() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    net.run(1_000);
    net.edit(0, "new", b"x");
    net.run(6); // a link takes 5
    assert_eq!(net.version(1, "new"), net.version(0, "new"));
}

/// Two that met before tell each other what changed since, and nothing of the rest.
#[test]
fn a_cursor_names_only_what_changed() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    for doc in 0..2_000 {
        net.edit(0, &format!("doc-{doc}"), b"x");
    }
    net.run(60_000);
    net.edit(0, "doc-1", b"y");
    net.run(10_000);
    net.cut(0);
    for doc in 0..5 {
        net.edit(0, &format!("doc-{doc}"), b"y");
        net.edit(1, &format!("doc-{}", doc + 100), b"z");
    }
    let (bytes, deltas) = (net.bytes(), net.deltas());
    net.heal(0);
    net.run(40); // two round trips: to meet, and to send what was named
    net.assert_converged(&["doc-0", "doc-4", "doc-100", "doc-104"]);
    assert_eq!(net.deltas() - deltas, 10);
    assert!(net.bytes() - bytes < 1_000, "{}", net.bytes() - bytes);
}

/// Daemons of a fleet find what differs from cells, as many as the difference needs.
#[test]
fn a_fleet_reconciles_by_sketch() {
    for (changed, most) in [(1usize, 3_500), (40, 12_000)] {
        let mut net = Net::new();
        net.fleet = Some(Fleet::of("secret"));
        for _ in 0..2 {
            net.add(Role::Daemon, Interest::everything());
        }
        let wire = net.connect(0, 1, 5);
        let name = |doc: usize| format!("doc-{doc}");
        for doc in 0..3_000 {
            net.edit(0, &name(doc), b"x");
        }
        net.run(60_000);
        net.cut(wire);
        for doc in 0..changed {
            net.edit(doc % 2, &name(doc * 50), b"y");
        }
        net.edit(1, "new", b"z");
        net.crash(0, 0); // what it knew of the other's changes is gone
        let bytes = net.bytes();
        net.heal(wire);
        net.run(60);
        net.assert_converged(&["new", "doc-0", "doc-50"]);
        net.run(100);
        assert_eq!(net.peers[0].node.fingerprint(), net.peers[1].node.fingerprint());
        assert!(net.bytes() - bytes < most, "{changed}: {}", net.bytes() - bytes);
    }
}

/// In cells these two are one document. The side that reads the cells holds one of them and tells of it; that there is
/// another, it cannot see. So what is left is looked for by ranges the next time.
#[test]
fn a_sketch_collision_is_resolved_in_the_next_round() {
    let (one, other) = ("doc-17542", "doc-1441449");
    for holder in 0..2 {
        let mut net = Net::new();
        net.fleet = Some(Fleet::of("secret"));
        (0..2).for_each(|_| {
            net.add(Role::Daemon, Interest::everything());
        });
        let wire = net.connect(0, 1, 5);
        net.edit(0, one, b"x");
        net.run(1_000);
        net.cut(wire);
        net.edit(holder, one, b"y");
        net.edit(holder, other, b"z");
        net.crash(0, 0); // what it knew of the other's changes is gone
        net.heal(wire);
        net.run(2_000);
        net.assert_converged(&[one]);
        net.run(120_000); // as often as they compare
        net.assert_converged(&[one, other]);
    }
}

/// Where only one side is of the fleet, or they are of two, ranges find what differs.
#[test]
fn daemons_without_a_shared_fleet_reconcile_by_ranges() {
    for other in [None, Some(Fleet::of("another"))] {
        let mut net = Net::new();
        net.fleet = Some(Fleet::of("secret"));
        net.add(Role::Daemon, Interest::everything());
        net.fleet = other;
        net.add(Role::Daemon, Interest::everything());
        for doc in 0..500 {
            net.edit(doc % 2, &format!("doc-{doc}"), b"x");
        }
        net.connect(0, 1, 5);
        net.run(5_000);
        assert_eq!(net.peers[0].node.fingerprint(), net.peers[1].node.fingerprint());
    }
}

/// A daemon, and a client of a prefix: both have these documents, and the daemon others.
fn app_of(docs: usize) -> Net {
    let mut net = Net::daemons(1, &[]);
    net.add(Role::Client, Interest { prefixes: vec!["app/".into()], names: vec![] });
    let mut toy = Toy::load(id(7, 0), &[]);
    toy.write(b"x");
    let delta = toy.delta_since(&Default::default());
    for doc in 0..docs {
        for (p, peer) in net.peers[..2].iter_mut().enumerate() {
            peer.node.load(
                format!("app/{doc}").parse().unwrap(),
                Toy::load(id(p, 0), std::slice::from_ref(&delta)),
            );
        }
        net.peers[0]
            .node
            .load(format!("other/{doc}").parse().unwrap(), Toy::load(id(0, 0), std::slice::from_ref(&delta)));
    }
    net
}

/// What a daemon and its client say to each other.
fn between(net: &Net) -> u64 {
    let Traffic { bytes_in, bytes_out, .. } = net.peers[0].node.traffic(Role::Client);
    bytes_in + bytes_out
}

/// When anything differed a client and its daemon named every document that both want.
#[test]
fn a_client_of_a_prefix_pays_for_what_differs() {
    let docs: usize = std::env::var("DOCS").ok().and_then(|docs| docs.parse().ok()).unwrap_or(10_000);
    let mut net = app_of(docs);
    for doc in 0..10 {
        net.edit(doc % 2, &format!("app/{}", doc * docs / 10), b"y");
    }
    net.edit(0, "other/0", b"y");
    net.connect(0, 1, 5);
    net.run(60);
    let met = between(&net);
    println!("{docs} documents, 10 of which differ: {met} bytes");
    for doc in 0..10 {
        let doc = format!("app/{}", doc * docs / 10);
        assert_eq!((net.version(0, &doc).total(), net.version(1, &doc).total()), (2, 2), "{doc}");
    }
    assert_eq!(net.version(1, "other/0").total(), 0);
    assert!(met < 15_000, "{met} bytes");
    // An app is soon told that it has all there is.
    net.run(2_000);
    let synced = net.peers[1].outputs.iter().filter(|output| matches!(output, Output::Synced { .. }));
    assert_eq!(synced.count(), docs);
    assert!(between(&net) - met < 1_000, "{} more", between(&net) - met);
    // And that it is durable, also of what did not change.
    let link = net.link(0, 1);
    for (doc, _, version) in net.peers[1].node.versions() {
        assert_eq!(net.peers[1].node.peer_durable(link, doc), Some(version), "{doc}");
    }
    let mut client = (net.peers[1].node.versions()).filter(|(_, kind, _)| *kind == Kind(7));
    assert!(client.all(|(doc, _, _)| doc.as_str().starts_with("app/")));
}

/// An app of all documents that comes back to what it has was never told that it has it.
#[test]
fn an_app_learns_that_it_has_all() {
    for interest in [Interest::everything(), Interest { prefixes: vec!["app/".into()], names: vec![] }] {
        let mut net = app_of(0);
        let app = net.add(Role::Client, interest);
        (0..40).for_each(|doc| net.edit(0, &format!("app/{doc}"), b"x"));
        let wire = net.connect(0, app, 5);
        net.run(2_000);
        net.cut(wire);
        net.peers[app].outputs.clear();
        net.heal(wire);
        net.run(2_000);
        let synced = net.peers[app].outputs.iter().filter(|output| matches!(output, Output::Synced { .. }));
        assert_eq!(synced.count(), 40);
        let link = net.link(wire, 1);
        for (doc, _, version) in net.peers[app].node.versions() {
            assert_eq!(net.peers[app].node.peer_durable(link, doc), Some(version), "{doc}");
        }
    }
}

/// Of how many documents the first node knows what others have, summed over its links.
fn known(net: &Net) -> usize {
    format!("{:?}", net.peers[0].node).matches("Peered").count()
}

/// A daemon kept half a kilobyte for each document that an app has, for as long as that was there.
#[test]
fn a_synced_app_needs_no_state_per_document() {
    let mut net = app_of(1_000);
    net.connect(0, 1, 5);
    let other = net.add(Role::Client, Interest::everything());
    net.connect(0, other, 5);
    net.run(60_000);
    // What changes at either is known again: each sends it once, and not what was there before.
    let sent = |net: &Net| {
        let of = |p: usize, role| net.peers[p].node.traffic(role);
        let again = of(0, Role::Client).events_again + of(1, Role::Daemon).events_again;
        (of(0, Role::Client).deltas_out, again + of(other, Role::Daemon).events_again)
    };
    let (deltas, again) = sent(&net);
    net.edit(1, "app/1", b"y");
    net.edit(0, "app/2", b"y");
    net.edit(other, "app/3", b"y");
    net.edit(other, "app/1", b"z");
    net.run(5_000);
    for doc in ["app/1", "app/2", "app/3"] {
        assert_eq!(net.version(1, doc), net.version(0, doc), "{doc}");
        assert_eq!(net.version(other, doc), net.version(0, doc), "{doc}");
    }
    assert_eq!(sent(&net), (deltas + 5, again));
    net.run(60_000);
    assert_eq!(known(&net), 0);
}

/// A daemon that has few names in memory looks up what an app wants in steps, and what the app says meanwhile is not lost.
#[test]
fn the_interest_of_an_app_is_looked_up_incrementally() {
    // The disk has totals for a folder, and none for the other prefix.
    for (evicted, prefix) in [(false, "app/"), (true, "app/"), (true, "app")] {
        let mut net = Net::new();
        net.cache = if evicted { 1 } else { usize::MAX };
        net.add(Role::Daemon, Interest::everything());
        (0..200).for_each(|doc| net.edit(0, &format!("app/{doc}"), b"x"));
        (0..200).for_each(|doc| net.edit(0, &format!("other/{doc}"), b"x"));
        net.crash(0, 0);
        let part = Interest { prefixes: vec![prefix.into()], names: vec![] };
        let app = net.add(Role::Client, part.clone());
        // So many that it waits for the daemon to begin.
        (0..40).for_each(|doc| net.edit(app, &format!("app/new/{doc}"), b"x"));
        net.connect(0, app, 5);
        net.run(20); // a part was looked up
        for doc in ["app/0", "app/99", "app/a", "app/z", "app/new/1"] {
            net.edit(0, doc, b"y");
        }
        net.run(270); // before they compare again
        assert_eq!(net.peers[0].node.doc_count(), 442);
        net.run(5_000);
        let [here, there] = [0, app].map(|p| net.peers[p].node.index_of(&part).fingerprint());
        assert_eq!((net.peers[app].node.doc_count(), here), (242, there));
        net.run(60_000);
        assert_eq!(known(&net), 0);
        // It wants the others too.
        net.peers[app].node.subscribe(Interest { prefixes: vec!["other/".into()], names: vec![] });
        net.drain(app);
        net.run(5_000);
        assert_eq!(net.peers[app].node.fingerprint(), net.peers[0].node.fingerprint());
    }
}

/// A daemon went through all names of a namespace when a link that shares only this came up.
#[test]
#[ignore = "slow"]
fn a_link_that_shares_a_namespace_comes_up_without_a_look_at_each_document() {
    let names = |prefixes: &[&str]| prefixes.iter().map(|prefix| prefix.to_string()).collect();
    let parts = [
        Interest { prefixes: names(&["app/"]), names: vec![] },
        Interest { prefixes: names(&["app/1", "app/", "some/"]), names: vec!["app/7".parse().unwrap()] },
    ];
    for (role, part) in [Role::Daemon, Role::Client].into_iter().zip(parts) {
        let mut net = Net::evicting_daemons(1, &[]);
        for (folder, docs) in [("app", 1_000), ("some", 50), ("other", 200)] {
            (0..docs).for_each(|doc| net.edit(0, &format!("{folder}/{doc}"), b"x"));
        }
        let peer = net.add(role, part.clone());
        let wire = net.connect(peer, 0, 5);
        net.run(5_000);
        for changed in [0, 2] {
            net.cut(wire);
            net.crash(0, 0);
            (0..changed).for_each(|side| net.edit(side, &format!("app/{side}"), b"y"));
            net.peers[0].disk.given.store(0, Ordering::Relaxed);
            net.heal(wire);
            net.run(60_000);
            let given = net.peers[0].disk.given.load(Ordering::Relaxed);
            assert!(given < 5 + 25 * changed, "{role:?}: {given} looked up for {changed} that differ");
            let here = net.peers[0].node.index_of(&part);
            assert_eq!(here.fingerprint(), net.peers[peer].node.fingerprint());
            assert!(here.len() >= 1_000);
        }
    }
}

/// Where documents differed all over, they were named at once, requested again and again while they waited for the disk, and named
/// again at each comparison. With a million, that left hardly any time for sending them.
#[test]
#[ignore = "slow"]
fn many_differing_documents_are_announced_once_at_delivery_pace() {
    const DOCS: u64 = 8_000;
    for (writer, role) in [(1, Role::Daemon), (0, Role::Client)] {
        let mut net = Net { cache: 1 << 30, ..Net::new() }.with_daemons(1, &[]);
        net.add(role, Interest::everything());
        let wire = net.connect(1, 0, 5);
        (0..DOCS).for_each(|doc| net.edit(0, &format!("doc-{doc}"), b"x"));
        net.run(60_000);
        net.cut(wire);
        (0..DOCS).step_by(2).for_each(|doc| net.edit(writer, &format!("doc-{doc}"), b"y"));
        (0..2).for_each(|_| net.crash(writer, 0)); // at the second start it lists its documents
        net.loads_in = 1_000;
        let sent = |net: &Net| [net.peers[0].node.traffic(role), net.peers[1].node.traffic(Role::Daemon)];
        let before = sent(&net);
        net.heal(wire);
        net.run(45_000); // 16 documents in each second, and time to compare again
        let after = sent(&net);
        let controls: u64 =
            after.iter().zip(before).map(|(after, before)| after.control_out - before.control_out).sum();
        assert!(controls < 5 * DOCS, "{role:?}: {controls} frames"); // it was 13 and 21 times
        net.loads_in = 3;
        net.run(5_000);
        assert_eq!(net.peers[0].node.fingerprint(), net.peers[1].node.fingerprint());
    }
}

/// Whoever has few documents tells of them at once, so that an app that begins need not wait.
#[test]
fn few_documents_are_announced_without_delay() {
    for docs in [5, 500] {
        let mut net = app_of(0);
        (0..docs).for_each(|doc| net.edit(0, &format!("app/{doc}"), b"x"));
        net.edit(0, "other", b"x");
        net.connect(0, 1, 5);
        net.run(31);
        assert_eq!(net.peers[1].node.doc_count(), docs);
    }
}

/// Where one has few documents and the other very many, it is asked in which parts those are.
#[test]
fn new_client_documents_do_not_wait_for_a_large_download() {
    let mut net = app_of(0);
    (0..6_000).for_each(|doc| net.edit(0, &format!("app/{doc}"), b"x"));
    (0..9).for_each(|doc| net.edit(1, &format!("app/new-{doc}"), b"y"));
    net.connect(0, 1, 5);
    net.run(60);
    assert_eq!(net.peers[0].node.doc_count(), 6_009, "what the client wrote does not wait for all the rest");
    net.run(2_000);
    assert_eq!(net.peers[1].node.doc_count(), 6_009);
}

/// A digest that was on its way told of what the app had wanted before, and both had nothing of that: a document that was there seemed new.
#[test]
fn a_stale_digest_does_not_mark_a_new_interest_as_synced() {
    let one = |name: &str| Interest::one(name.parse().unwrap());
    for wait in 0..300 {
        let mut net = Net::new();
        net.add(Role::Daemon, Interest::everything());
        net.edit(0, "b", b"x");
        let app = net.add(Role::Client, one("a"));
        let wire = net.connect(app, 0, 50);
        net.run(wait);
        net.peers[app].node.subscribe(one("b"));
        net.drain(app);
        let link = net.link(wire, 0);
        let mut waited = 0;
        while !net.peers[app].node.is_synced(link, &"b".parse().unwrap()) {
            net.run(1);
            waited += 1;
            assert!(waited < 3_000, "{wait}: nothing says that it is there");
        }
        assert_eq!(net.version(app, "b").total(), 1, "{wait}");
    }
}

/// Of more interests than are kept those who came first were forgotten while their documents were looked up, and waited for the next
/// comparison.
#[test]
#[ignore = "slow"]
fn many_apps_that_come_at_once_all_get_what_they_want() {
    let mut net = Net::evicting_daemons(0, &[]);
    net.add(Role::Daemon, Interest::everything());
    (0..30).for_each(|doc| net.edit(0, &format!("all/{doc}"), b"x"));
    net.crash(0, 0);
    let apps: Vec<usize> = (0..60)
        .map(|app| {
            let prefixes = vec!["all".into(), format!("{app}/")];
            net.add(Role::Client, Interest { prefixes, names: vec![] })
        })
        .collect();
    for app in &apps {
        net.connect(*app, 0, 5);
    }
    net.run(6_000);
    for app in apps {
        let has = (0..30).filter(|doc| !net.version(app, &format!("all/{doc}")).is_empty()).count();
        assert_eq!(has, 30, "{app}");
    }
}

/// Who asks for thousands of documents that are on a disk is told of more as these come from there: their names were looked up all at
/// once, which held up everybody else for seconds, and waited in memory.
#[test]
fn announcements_keep_pace_with_loading_from_disk() {
    const DOCS: usize = 5_000;
    let link = LinkId(1);
    let mut daemon: Node<AnyDoc> = Node::new(Config::new(id(1, 0), "daemon", Role::Daemon), 1);
    let mut disk: BTreeMap<DocId, Delta> = BTreeMap::new();
    for n in 0..DOCS {
        let mut doc = Doc::new(id(7, 0));
        doc.transact(0, |tx| tx.put("n", n as i64));
        let name: DocId = format!("shelf/{n}").parse().unwrap();
        daemon.add_evicted(name.clone(), Kind::DOC, doc.version().clone());
        disk.insert(name, doc.delta_since(&VersionVector::new()));
    }
    let mut app: Node<AnyDoc> = Node::new(Config::new(id(2, 0), "app", Role::Client), 2);
    daemon.handle(0, Input::LinkUp { link, dialed: false });
    app.handle(0, Input::LinkUp { link, dialed: true });
    // Its messages come late to an app that has much to do.
    let mut late = Vec::new();
    for _ in 0..6 {
        late.extend(std::iter::from_fn(|| daemon.poll_transmit(0, link)));
        while let Some(bytes) = app.poll_transmit(0, link) {
            daemon.handle(0, Input::Frame { link, bytes });
        }
        let last = if daemon.traffic(Role::Client).control_out > 900 { 0 } else { late.len() };
        late.drain(..last).for_each(|bytes| app.handle(0, Input::Frame { link, bytes }));
    }
    let told = daemon.traffic(Role::Client).control_out;
    assert!((900..2_000).contains(&told), "{told} frames that nobody has answered");
    late.into_iter().for_each(|bytes| app.handle(0, Input::Frame { link, bytes }));
    let mut asked: Vec<DocId> = Vec::new();
    let mut talk = |asked: &mut Vec<DocId>, daemon: &mut Node<AnyDoc>| {
        let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
            let message = from.poll_transmit(0, link);
            message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
        };
        while carry(daemon, &mut app) | carry(&mut app, daemon) {}
        let outputs = std::iter::from_fn(|| daemon.poll_output());
        asked.extend(outputs.filter_map(|output| match output {
            Output::Load { doc } => Some(doc),
            _ => None,
        }));
        app.doc_count()
    };
    assert_eq!(talk(&mut asked, &mut daemon), 0);
    let told = daemon.traffic(Role::Client).control_out;
    assert!(told < DOCS as u64 / 2, "{told} frames about documents that have not come yet");
    while let Some(name) = asked.pop() {
        let mut doc = AnyDoc::create(Kind::DOC, id(1, 0)).unwrap();
        doc.apply(&disk[&name]).unwrap();
        daemon.loaded(0, &name, Some((doc, 100)));
        talk(&mut asked, &mut daemon);
    }
    assert_eq!(talk(&mut asked, &mut daemon), DOCS);
}

fn write(node: &mut Node<AnyDoc>, doc: &DocId) {
    let put = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
    node.edit(0, doc, Kind::DOC, put).unwrap();
}

fn talk(app: &mut Node<AnyDoc>, daemon: &mut Node<AnyDoc>, now: u64, link: LinkId) {
    let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
        let message = from.poll_transmit(now, link);
        message.map(|bytes| to.handle(now, Input::Frame { link, bytes })).is_some()
    };
    while carry(app, daemon) | carry(daemon, app) {}
}

/// A daemon and an app that wants this.
fn daemon_and_app(interest: Interest) -> [Node<AnyDoc>; 2] {
    let config = |n, role| Config::new(id(n, 0), "", role);
    let app = Config { interest, ..config(2, Role::Client) };
    [Node::new(config(1, Role::Daemon), 1), Node::new(app, 2)]
}

/// Links an app to a daemon, and lets them talk.
fn link_up(app: &mut Node<AnyDoc>, daemon: &mut Node<AnyDoc>, link: LinkId) {
    daemon.handle(0, Input::LinkUp { link, dialed: false });
    app.handle(0, Input::LinkUp { link, dialed: true });
    talk(app, daemon, 0, link);
}

fn link_down(app: &mut Node<AnyDoc>, daemon: &mut Node<AnyDoc>, link: LinkId) {
    daemon.handle(0, Input::LinkDown { link });
    app.handle(0, Input::LinkDown { link });
}

/// An app whose link broke before the disk had its edit was never told that it was durable, or only after half a minute if
/// another document was not on disk.
#[test]
fn an_app_that_reconnects_before_fsync_gets_its_ack() {
    for (others, by_prefix) in [(0, false), (1, false), (0, true), (1, true)] {
        let names = ["a", "b"].map(|name| name.parse::<DocId>().unwrap());
        let by_name = Interest { prefixes: vec![], names: names.to_vec() };
        let [mut daemon, mut app] = daemon_and_app(if by_prefix { Interest::everything() } else { by_name });
        write(&mut app, &names[0]);
        for link in [LinkId(1), LinkId(2)] {
            link_up(&mut app, &mut daemon, link);
            if link == LinkId(1) {
                link_down(&mut app, &mut daemon, link);
                names.iter().skip(1).take(others).for_each(|doc| write(&mut daemon, doc));
            }
        }
        let version = app.version(&names[0]).unwrap().clone();
        daemon.handle(100, Input::Durable { doc: names[0].clone(), version: version.clone() });
        for now in [100, 1_000] {
            app.handle(now, Input::Wake);
            daemon.handle(now, Input::Wake);
            talk(&mut app, &mut daemon, now, LinkId(2));
        }
        assert_eq!(app.peer_durable(LinkId(2), &names[0]), Some(&version), "{others}, {by_prefix}");
    }
}

/// While others kept writing in a document, so that its last event was never on disk, an app of a prefix that had
/// connected again did not hear that its own edit was. Neither did one that had started again.
#[test]
fn an_app_hears_of_its_edit_though_others_go_on_writing() {
    for again in [false, true] {
        let doc: DocId = "a".parse().unwrap();
        let [mut daemon, mut app] = daemon_and_app(Interest::everything());
        write(&mut app, &doc);
        let version = app.version(&doc).unwrap().clone();
        for link in [LinkId(1), LinkId(2)] {
            link_up(&mut app, &mut daemon, link);
            if link == LinkId(1) {
                link_down(&mut app, &mut daemon, link);
                if again {
                    let stored = app.doc(&doc).unwrap().delta_since(&VersionVector::new());
                    app = Node::new(Config::new(id(3, 0), "", Role::Client), 3);
                    app.apply(0, &doc, Kind::DOC, &stored).unwrap();
                }
            }
        }
        for now in (1_000..200_000).step_by(1_000) {
            let before = daemon.version(&doc).unwrap().clone();
            write(&mut daemon, &doc);
            talk(&mut app, &mut daemon, now, LinkId(2));
            app.handle(now, Input::Wake);
            daemon.handle(now, Input::Wake);
            talk(&mut app, &mut daemon, now, LinkId(2));
            daemon.handle(now, Input::Durable { doc: doc.clone(), version: before });
            talk(&mut app, &mut daemon, now, LinkId(2));
        }
        let safe = app.peer_durable(LinkId(2), &doc);
        assert!(safe.is_some_and(|safe| safe.covers(&version)), "{again}: {safe:?}");
    }
}

/// Whatever an app had ever written was named at each new connection, as long as a daemon had anything that was not on its
/// disk: each link was to confirm it anew. With a daemon without a disk that had no limit.
#[test]
fn confirmed_documents_are_not_announced_again() {
    for (safe, most) in [(true, 100), (false, 600)] {
        let [mut daemon, mut app] = daemon_and_app(Interest::everything());
        let names: Vec<DocId> = (0..1_000).map(|n| format!("d/{n}").parse().unwrap()).collect();
        names.iter().for_each(|doc| write(&mut app, doc));
        for link in (1..5).map(LinkId) {
            let before = app.traffic(Role::Daemon).control_out;
            link_up(&mut app, &mut daemon, link);
            if link == LinkId(1) {
                for doc in names.iter().filter(|_| safe) {
                    let version = daemon.version(doc).unwrap().clone();
                    daemon.handle(0, Input::Durable { doc: doc.clone(), version });
                }
                write(&mut daemon, &"busy".parse().unwrap());
                talk(&mut app, &mut daemon, 0, link);
            } else {
                let named = app.traffic(Role::Daemon).control_out - before;
                assert!(named < most, "{named} frames on {link:?}, {safe}");
            }
            link_down(&mut app, &mut daemon, link);
        }
    }
}

/// Of 300 documents that an app had edited before its link broke, it never heard that the last 44 were durable while others
/// went on writing: it named only 256.
#[test]
fn an_app_hears_of_all_its_edits_though_others_go_on_writing() {
    let [mut daemon, mut app] = daemon_and_app(Interest::everything());
    let names: Vec<DocId> = (0..300).map(|n| format!("d/{n}").parse().unwrap()).collect();
    names.iter().for_each(|doc| write(&mut app, doc));
    for link in [LinkId(1), LinkId(2)] {
        link_up(&mut app, &mut daemon, link);
        if link == LinkId(1) {
            link_down(&mut app, &mut daemon, link);
        }
    }
    write(&mut daemon, &"busy".parse().unwrap());
    for doc in &names {
        let version = daemon.version(doc).unwrap().clone();
        daemon.handle(0, Input::Durable { doc: doc.clone(), version });
    }
    for now in (1_000..200_000).step_by(1_000) {
        app.handle(now, Input::Wake);
        let said = app.poll_transmit(now, LinkId(2));
        write(&mut daemon, &"busy".parse().unwrap()); // while that is on its way
        said.into_iter().for_each(|bytes| daemon.handle(now, Input::Frame { link: LinkId(2), bytes }));
        daemon.handle(now, Input::Wake);
        while let Some(bytes) = daemon.poll_transmit(now, LinkId(2)) {
            app.handle(now, Input::Frame { link: LinkId(2), bytes });
        }
    }
    assert!(names.iter().all(|doc| app.peer_durable(LinkId(2), doc).is_some_and(|v| !v.is_empty())));
}
