//! Daemons that carry some documents only: each document reaches all that carry it and are connected through such, and nobody else.

use crdt::sync::{Access, Interest, Kind, OpenError, Role};
use proptest::prelude::*;

use super::{Step, step};
use crate::net::Net;

const DOCS: [&str; 4] = ["a", "a/b", "a/b/c", "d"];
/// What nodes may carry; the first is everything.
const SPACES: [&[&str]; 6] = [&[""], &["a"], &["a/b"], &["d", "a/b/"], &["d"], &["none"]];

fn only(prefixes: &[&str]) -> Interest {
    Interest { prefixes: prefixes.iter().map(|&prefix| prefix.to_owned()).collect(), names: vec![] }
}

fn net_of(spaces: &[&[&str]], edges: &[(usize, usize)], cache: usize) -> Net {
    let names_at_once = if cache == usize::MAX { cache } else { 1 };
    let mut net = Net { cache, names_at_once, ..Net::new() };
    for prefixes in spaces {
        net.add(Role::Daemon, only(prefixes));
    }
    for (i, (a, b)) in edges.iter().enumerate() {
        net.connect(*a, *b, 5 + 7 * (i as u64 % 6));
    }
    net
}

/// The carriers of a document, each with the lowest that it is connected to through carriers.
fn carriers(net: &Net, edges: &[(usize, usize)], doc: &str) -> Vec<Option<usize>> {
    let id = doc.parse().unwrap();
    let carries = |p: usize| net.peers[p].node.config().carries(&id);
    let mut of: Vec<Option<usize>> = (0..net.peers.len()).map(|p| carries(p).then_some(p)).collect();
    for _ in 0..net.peers.len() {
        for (a, b) in edges {
            if let (Some(x), Some(y)) = (of[*a], of[*b]) {
                (of[*a], of[*b]) = (Some(x.min(y)), Some(x.min(y)));
            }
        }
    }
    of
}

fn assert_each_where_it_belongs(net: &Net, edges: &[(usize, usize)]) {
    for doc in DOCS {
        for (p, first) in carriers(net, edges, doc).into_iter().enumerate() {
            match first {
                Some(first) => {
                    assert_eq!(net.version(p, doc), net.version(first, doc), "{doc}: {p}, {first}")
                }
                None => assert_eq!(net.peers[p].node.version(&doc.parse().unwrap()), None, "{doc}: {p}"),
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn each_document_is_equal_where_it_is_carried_and_nowhere_else(
        spaces in prop::collection::vec(0..SPACES.len(), 2..9),
        park in any::<bool>(),
        parents in prop::collection::vec(any::<usize>(), 9),
        extra in prop::collection::vec((any::<usize>(), any::<usize>()), 0..8),
        steps in prop::collection::vec(step(), 1..60),
    ) {
        let n = spaces.len();
        let spaces: Vec<&[&str]> = spaces.into_iter().map(|space| SPACES[space]).collect();
        let mut edges: Vec<(usize, usize)> = (1..n).map(|i| (parents[i] % i, i)).collect();
        edges.extend(extra.iter().map(|(a, b)| (a % n, b % n)).filter(|(a, b)| a != b));
        let mut net = net_of(&spaces, &edges, if park { 1 } else { usize::MAX });
        for step in steps {
            match step {
                Step::Edit(p, doc) => {
                    let (p, doc) = (p % n, DOCS[(usize::from(doc) + p / n) % DOCS.len()]);
                    if net.peers[p].node.config().carries(&doc.parse().unwrap()) {
                        net.try_edit(p, doc, b"x");
                    }
                }
                Step::Delete(p, doc) => drop(net.delete(p % n, DOCS[(usize::from(doc) + p / n) % DOCS.len()])),
                Step::Cut(w) => net.cut(w % edges.len()),
                Step::Heal(w) => net.heal(w % edges.len()),
                Step::Crash(p, lost) => net.crash(p % n, lost),
                Step::Run(ms) => net.run(ms),
            }
        }
        (0..net.wires()).for_each(|w| net.heal(w));
        net.run(20_000);
        net.end_conflicts();
        assert_each_where_it_belongs(&net, &edges);
        let before = net.deltas();
        net.run(60_000);
        prop_assert_eq!(net.deltas(), before);
    }

    /// An app may write what it does not ask for, long before there is a link, and ask for more at any time.
    #[test]
    fn permitted_edits_arrive_regardless_of_subscriptions(
        // What each wants, may read, and may write.
        apps in prop::collection::vec([0..SPACES.len(), 0..2 * SPACES.len(), 0..2 * SPACES.len()], 1..4),
        park in any::<bool>(),
        steps in prop::collection::vec((step(), prop::option::weighted(0.1, (any::<usize>(), 0..SPACES.len()))), 1..40),
    ) {
        // Two daemons, the apps at either.
        let mut net = net_of(&[&[""], &[""]], &[(0, 1)], if park { 1 } else { usize::MAX });
        let mut may = vec![Access::everything(); 2];
        for (i, [wants, read, write]) in apps.into_iter().enumerate() {
            let app = net.add(Role::Client, only(SPACES[wants]));
            let wire = net.connect(app, i % 2, 5 + 7 * i as u64);
            net.cut(wire);
            let [read, write] = [read, write].map(|space| only(SPACES.get(space).unwrap_or(&SPACES[0])));
            may.push(Access { read, write, daemon: false });
            net.limit(wire, may[app].clone());
        }
        let n = net.peers.len();
        for (step, asks) in steps {
            if let Some((app, space)) = asks {
                let app = 2 + app % (n - 2);
                net.peers[app].node.subscribe(only(SPACES[space]));
                net.drain(app);
            }
            match step {
                Step::Edit(p, doc) => drop(net.try_edit(p % n, DOCS[(usize::from(doc) + p / n) % DOCS.len()], b"x")),
                Step::Delete(p, doc) => {
                    let (p, doc) = (p % n, DOCS[(usize::from(doc) + p / n) % DOCS.len()]);
                    // Who may not stays without it, and nobody hears of that.
                    if may[p].writes(&doc.parse().unwrap()) {
                        net.delete(p, doc);
                    }
                }
                Step::Cut(w) => net.cut(w % net.wires()),
                Step::Heal(w) => net.heal(w % net.wires()),
                // What a daemon has forgotten who may not write cannot tell it again.
                Step::Crash(p, lost) => net.crash(p % n, if p % n < 2 { 0 } else { lost }),
                Step::Run(ms) => net.run(ms),
            }
        }
        (0..net.wires()).for_each(|w| net.heal(w));
        // An app that has to load a document before it deletes it drops the tombstone's delta. It shows the deletion at
        // once, but gets the tombstone's version only with the next regular digest, after up to 30 seconds.
        net.run(40_000);
        net.end_conflicts();
        for (p, doc) in (1..n).flat_map(|p| DOCS.map(|doc| (p, doc))) {
            let (theirs, ours, id) = (net.version(p, doc), net.version(0, doc), doc.parse().unwrap());
            let wants = net.peers[p].node.config().interest.includes(&id);
            prop_assert!(!may[p].writes(&id) || ours.covers(&theirs), "{doc} of {p}: {theirs:?}, {ours:?}");
            prop_assert!(!may[p].reads(&id) || !wants || theirs.covers(&ours), "{doc} to {p}: {theirs:?}, {ours:?}");
        }
    }
}

#[test]
fn a_refused_deletion_of_an_unsubscribed_app_arrives_once_the_conflict_has_ended() {
    let mut net = net_of(&[&[""], &[""]], &[(0, 1)], usize::MAX);
    let app = net.add(Role::Client, only(&["d"]));
    net.edit(0, "a", b"x");
    net.edit(app, "a", b"y");
    assert!(net.delete(app, "a"));
    // With this latency, the daemon gets the document between the announcement of the tombstone and its delta.
    net.connect(app, 1, 12);
    net.run(1_000);

    assert_eq!(net.end_conflicts(), ["a"]);
    assert!(net.version(0, "a").covers(&net.version(app, "a")));
}

/// What a daemon does not carry cannot be written there.
#[test]
fn editing_a_document_that_is_not_carried_is_refused() {
    let mut net = net_of(&[&["a/"]], &[], usize::MAX);
    let node = &mut net.peers[0].node;
    let refused = node.edit(0, &"d".parse().unwrap(), Kind(7), |toy| toy.write(b"x"));
    assert_eq!(refused, Err(OpenError::NotCarried));
    assert_eq!(node.versions().count(), 0);
}

/// The fastest way of one document is closed to another of the same author: that one was withheld until it was asked for, each time.
#[test]
fn documents_of_one_author_can_take_different_routes() {
    let mut net = net_of(&[&[""], &["a"], &[""]], &[], usize::MAX);
    for (a, b, latency) in [(0, 1, 5), (1, 2, 5), (0, 2, 30)] {
        net.connect(a, b, latency);
    }
    net.run(1_000);
    let mut round = || {
        let before = net.deltas();
        for doc in ["a", "d"] {
            net.edit(0, doc, b"x");
            net.run(31);
            assert_eq!(net.version(2, doc), net.version(0, doc), "{doc}");
            net.run(500);
        }
        net.deltas() - before
    };
    let warm: u64 = (0..3).map(|_| round()).sum();
    assert!(warm >= 9);
    assert_eq!((0..10).map(|_| round()).sum::<u64>(), 10 * (2 + 1));
}

/// Who asked only when nothing of an author came any more never got this document: the other came without a pause, a way that was
/// closed to this one two links before.
#[test]
fn a_busy_document_does_not_starve_another_of_its_author() {
    let mut net = net_of(&[&[""], &["d"], &[""], &[""], &[""]], &[], usize::MAX);
    for (a, b, latency) in [(0, 1, 5), (1, 2, 5), (2, 4, 5), (0, 3, 20), (3, 4, 20)] {
        net.connect(a, b, latency);
    }
    net.run(1_000);
    for n in 0..120 {
        net.edit(0, if n == 20 { "a" } else { "d" }, b"x");
        net.run(50);
    }
    assert_eq!(net.version(4, "a"), net.version(0, "a"));
}
