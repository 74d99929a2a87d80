//! Clocks that run ahead: what they stamp is held back until its time has come, and costs nobody anything else.

use crdt::doc::{AnyDoc, Expand};
use crdt::sync::{Config, DocId, Input, Kind, Millis, Node, Output, Role};
use crdt::{ApplyError, Doc, ReplicaId, Replicated, VersionVector};
use proptest::prelude::*;

use crate::network::{Host, Network, daemon};
use crate::support::{id, whole};

const START: u64 = 1_700_000_000_000;
const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const TEN_YEARS: u64 = 3_652 * DAY;
/// The last millisecond that a stamp has.
const LAST: u64 = (1 << 48) - 1;

fn name(doc: &str) -> DocId {
    doc.parse().unwrap()
}

/// Daemons whose links deliver at once, and whose disks are as fast.
type Net = Network<Clocks>;

#[derive(Default)]
struct Clocks {
    /// By how much each clock is wrong; `None` without a clock.
    errors: Vec<Option<i64>>,
    /// Which node has held back edits of which document and author, and how early they were.
    told: Vec<(usize, DocId, ReplicaId, Millis)>,
    refused: usize,
}

impl Host for Clocks {
    fn take(&mut self, n: usize, node: &mut Node<AnyDoc>, now: Millis, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Refused { .. } => self.refused += 1,
                Output::Early { doc, author, ahead, .. } => self.told.push((n, doc, author, ahead)),
                Output::Store { doc, delta, .. } => {
                    let version = delta.spans.iter().map(|span| (span.replica, span.to)).collect();
                    node.handle(now, Input::Durable { doc, version });
                }
                _ => {}
            }
        }
    }
}

impl Net {
    fn with_clocks(errors: &[Option<i64>], edges: &[(usize, usize)]) -> Net {
        let configs = (1..=errors.len()).map(|n| Config { max_drift: 60_000, ..daemon(n) });
        let mut net = Net::new(configs, Clocks { errors: errors.to_vec(), ..Clocks::default() });
        net.now = 5_000;
        net.tell_time();
        edges.iter().for_each(|(a, b)| net.connect([*a, *b], 0));
        net.run(2_000);
        net
    }

    /// What a node's clock shows; a node without one writes with the right time.
    fn wall(&self, n: usize) -> u64 {
        (START + self.now).saturating_add_signed(self.host.errors[n].unwrap_or(0))
    }

    fn tell_time(&mut self) {
        for n in 0..self.nodes.len() {
            if self.host.errors[n].is_some() {
                let wall = self.wall(n);
                self.nodes[n].set_clock(self.now, wall);
            }
        }
    }

    fn put(&mut self, n: usize, doc: &str, key: &str, value: i64) {
        self.put_at(self.wall(n), n, doc, key, value);
    }

    fn put_at(&mut self, wall: u64, n: usize, doc: &str, key: &str, value: i64) {
        self.edit(n, &name(doc), Kind::DOC, |doc| {
            doc.as_doc_mut().unwrap().transact(wall, |tx| tx.put(key, value))
        });
    }

    fn get(&self, n: usize, doc: &str, pointer: &str) -> Option<i64> {
        self.nodes[n].doc(&name(doc))?.as_doc()?.get(pointer)?.as_i64()
    }

    fn agree(&self, doc: &str) -> bool {
        (1..self.nodes.len()).all(|n| self.version(n, &name(doc)) == self.version(0, &name(doc)))
    }
}

/// One clock runs a day ahead, and was followed by all: the last honest edit lost against one made long before it.
#[test]
fn only_events_with_future_timestamps_are_held_back() {
    let mut net = Net::with_clocks(&[Some(DAY as i64), Some(0), Some(-3_000)], &[(0, 1), (1, 2)]);
    net.put(0, "a", "title", 1);
    net.put(0, "b", "title", 1);
    net.run(2_000);
    assert_eq!((net.get(1, "a", "/title"), net.get(2, "a", "/title")), (None, None));
    let told: Vec<_> = net.host.told.iter().map(|(n, doc, author, _)| (*n, doc.as_str(), *author)).collect();
    assert_eq!(told, [(1, "a", id(1)), (1, "b", id(1))]);
    assert!(net.host.told.iter().all(|(_, _, _, ahead)| (DAY - 1_000..=DAY).contains(ahead)));

    // Others write in the same document and in others, a clock that is three seconds late too; all agree on that.
    net.put(1, "a", "title", 2);
    net.put(2, "a", "text", 3);
    net.put(2, "c", "title", 4);
    net.run(2_000);
    for n in [1, 2] {
        assert_eq!(net.get(n, "a", "/title"), Some(2));
        assert_eq!((net.get(n, "a", "/text"), net.get(n, "c", "/title")), (Some(3), Some(4)));
    }
    // The one with the wrong clock has them all, and sees its own value as long as it wins by its stamp.
    assert_eq!((net.get(0, "a", "/text"), net.get(0, "a", "/title")), (Some(3), Some(1)));

    // Waiting costs next to nothing: no more than the comparison every half minute.
    let before = net.sent;
    net.run(HOUR);
    let (messages, bytes) = (net.sent.messages - before.messages, net.sent.bytes - before.bytes);
    assert!(messages < 3_000 && bytes < 150_000, "{messages} messages, {bytes} bytes");
    assert!(!net.agree("a") && net.host.told.len() == 2);

    net.run(DAY);
    assert!(net.agree("a") && net.agree("b") && net.agree("c"));
    assert_eq!(net.nodes[1].held_back().count(), 0);
    assert_eq!(net.host.refused, 0);
}

/// Regression test: a daemon that had held back all of a document never asked for that author's part of the tombstone.
#[test]
fn a_held_back_document_is_stuck_at_both_ends_until_it_is_deleted() {
    let mut net = Net::with_clocks(&[Some(DAY as i64), Some(0), Some(0)], &[(0, 1)]);
    let stuck = |net: &Net, n: usize| {
        let node = &net.nodes[n];
        Vec::from_iter(
            node.links().flat_map(|(link, ..)| node.stuck(link)).map(|stuck| stuck.cause.to_owned()),
        )
    };
    net.put(0, "a", "title", 1);
    net.run(2_000);
    for n in [0, 1] {
        assert!(
            matches!(&stuck(&net, n)[..], [cause] if cause.contains("timestamps")),
            "{:?}",
            stuck(&net, n)
        );
    }

    // Another writer deletes it, so the tombstone has two authors.
    net.host.errors[2] = Some(DAY as i64);
    net.tell_time();
    net.connect([0, 2], 0);
    net.run(2_000);
    assert!(net.nodes[2].delete(net.now, &name("a")));
    net.settle(2);
    net.run(5_000);
    assert!(net.agree("a"));
    assert_eq!([stuck(&net, 0).len(), stuck(&net, 1).len(), net.nodes[1].held_back().count()], [0; 3]);
}

/// A newcomer gets the document of one who has no clock, with the event that is early in it: all but that event and what
/// builds on it.
#[test]
fn a_new_peer_gets_all_but_future_events_and_their_dependents() {
    let mut net = Net::with_clocks(&[None, None, Some(0)], &[(0, 1)]);
    net.put(1, "a", "mine", 1);
    net.run(1_000);
    let far = START + DAY;
    net.put_at(far, 0, "a", "title", 1);
    net.put(0, "other", "x", 5);
    net.put_at(START, 1, "a", "mine", 2);
    net.run(1_000);
    // Written by one who has seen the early event.
    net.put(1, "a", "later", 6);
    net.run(1_000);
    assert_eq!(net.version(0, &name("a")), net.version(1, &name("a")));

    net.connect([1, 2], 0);
    net.run(MINUTE);
    assert_eq!(net.get(2, "other", "/x"), Some(5));
    assert_eq!(net.get(2, "a", "/mine"), Some(2));
    assert_eq!((net.get(2, "a", "/title"), net.get(2, "a", "/later")), (None, None));
    let held: Vec<_> =
        net.nodes[2].held_back().map(|(doc, author, _)| (doc.as_str().to_owned(), author)).collect();
    assert_eq!(held, [("a".to_owned(), id(1)), ("a".to_owned(), id(2))]);
    // The one whose clock was wrong is told of once; who built on it has done nothing.
    assert_eq!(net.host.told.iter().map(|(n, _, author, _)| (*n, *author)).collect::<Vec<_>>(), [(2, id(1))]);

    net.run(DAY);
    assert!(net.agree("a"));
}

/// Who already has what is stamped in ten years, from before there was a bound, goes on with others who have it: what they
/// write over it is stamped after it.
#[test]
fn peers_that_already_share_future_timestamps_keep_syncing() {
    let mut stored = Doc::new(id(9));
    stored.transact(START + TEN_YEARS, |tx| tx.put("title", 1));
    let mut net = Net::with_clocks(&[Some(0), Some(0)], &[(0, 1)]);
    for node in &mut net.nodes {
        let delta = stored.delta_since(&VersionVector::new());
        node.apply(net.now, &name("a"), Kind::DOC, &delta).unwrap(); // its app's own word
    }
    for value in 2..40 {
        net.put(value as usize % 2, "a", "title", value);
        net.run(100);
    }
    assert!(net.agree("a") && net.host.told.is_empty());
    assert_eq!(net.get(0, "a", "/title"), Some(39));
    // A stamp that does not follow from those is held back all the same.
    net.put_at(START + 2 * TEN_YEARS, 0, "a", "title", 50);
    net.run(1_000);
    assert_eq!((net.get(1, "a", "/title"), net.host.told.len()), (Some(39), 1));
}

/// A machine without a battery begins in 1970. It holds back what all others write, until its clock is set.
#[test]
fn a_clock_that_is_set_right_takes_what_was_held_back() {
    let mut net = Net::with_clocks(&[Some(0), Some(-(START as i64))], &[(0, 1)]);
    net.put(0, "a", "title", 1);
    net.put(1, "a", "body", 2);
    net.run(1_000);
    assert_eq!((net.get(0, "a", "/body"), net.get(1, "a", "/title")), (Some(2), None));
    net.host.errors[1] = Some(0);
    net.tell_time();
    net.run(MINUTE);
    assert!(net.agree("a"));
}

/// The first edit of a document was never requested again, because the node had forgotten the document's kind.
#[test]
fn the_first_edit_of_a_document_arrives_once_its_time_has_come() {
    let mut net = Net::with_clocks(&[Some(2 * MINUTE as i64), Some(0)], &[(0, 1)]);
    net.put(0, "a", "title", 1);
    net.run(1_000);
    assert_eq!(net.get(1, "a", "/title"), None);
    net.run(MINUTE + 2_000);
    assert_eq!(net.get(1, "a", "/title"), Some(1));
}

/// The bound is by the clock of who takes it: some seconds are nothing, and a bound without end is none.
#[test]
fn clocks_that_differ_by_less_than_the_bound_are_of_no_account() {
    let mut net = Net::with_clocks(&[Some(25_000), Some(-25_000), Some(0)], &[(0, 1), (1, 2), (2, 0)]);
    for n in 0..30 {
        net.put(n % 3, "a", "title", n as i64);
        net.run(50);
        assert!(net.agree("a"), "edit {n}");
    }
    assert!(net.host.told.is_empty());
    let config = Config { max_drift: Millis::MAX, ..Config::new(id(7), "any", Role::Daemon) };
    let mut node: Node<AnyDoc> = Node::new(config, 1);
    node.set_clock(0, START);
    assert_eq!(node.next_deadline(), None);
}

/// An edit of every type that has stamps.
fn edit(doc: &mut Doc, what: u8, now: u64) {
    doc.transact(now, |tx| match what % 8 {
        0 => tx.put("register", i64::from(what)),
        1 => tx.text("text").insert(0, "ab"),
        2 => tx.text("text").mark(0..1, "bold", true, Expand::After),
        3 => tx.log("log").append(i64::from(what)),
        4 => tx.list("list").insert(0, i64::from(what)),
        5 => {
            tx.list("list").move_to(0, 1);
        }
        6 => {
            tx.map("map").put("x", i64::from(what));
            tx.counter("votes").add(1);
        }
        _ => {
            tx.remove("register");
        }
    });
}

/// Stamps at the end of time, beyond which there is none.
#[test]
fn maximum_timestamps_are_handled() {
    let [mut alice, mut bob] = [1, 2].map(|n| Doc::new(id(n)));
    alice.transact(u64::MAX, |tx| {
        (0..70_000).for_each(|n| tx.put("register", n)); // past the last
        tx.log("log").append(1);
    });
    for what in 0..8 {
        edit(&mut alice, what, LAST);
    }
    bob.apply(&alice.delta_since(bob.version())).unwrap();
    bob.transact(START, |tx| tx.put("register", "seen"));
    alice.apply(&bob.delta_since(alice.version())).unwrap();
    assert_eq!(alice.get("/register"), Some("seen".into()), "who has seen a write beats it, at any time");
    for (what, now) in (0..64).zip([0, START, LAST, u64::MAX].into_iter().cycle()) {
        let (from, to) = if what % 3 == 0 { (&mut alice, &mut bob) } else { (&mut bob, &mut alice) };
        edit(from, what, now);
        to.apply_until(&from.delta_since(to.version()), u64::MAX).unwrap();
        assert_eq!(from.value(), to.value());
    }
    let mut carol = Doc::new(id(3));
    assert!(matches!(carol.apply_until(&whole(&alice), LAST - 1), Err(ApplyError::Early(_))));
    assert!(carol.version().is_empty());
    carol.apply_until(&whole(&alice), LAST).unwrap();
    assert_eq!(Doc::load(&carol.save(), id(4)).unwrap().value(), alice.value());
}

/// Of a document that has forgotten there is no part: it comes whole, when the time of its last stamp has come.
#[test]
fn a_collected_snapshot_with_future_events_is_held_back_entirely() {
    let [mut alice, mut bob] = [1, 2].map(|n| Doc::new(id(n)));
    bob.transact(START, |tx| tx.text("text").insert(0, &"a line\n".repeat(100)));
    alice.apply(&whole(&bob)).unwrap();
    alice.transact(START + DAY, |tx| tx.put("title", 1));
    let all = alice.version().clone();
    alice.collect_garbage(&all);
    let mut carol = Doc::new(id(3));
    let delta = whole(&alice);
    let Err(ApplyError::Early(stamps)) = carol.apply_until(&delta, START) else { panic!("it was taken") };
    assert_eq!(stamps.keys().copied().collect::<Vec<_>>(), [id(1), id(2)]);
    assert!(carol.version().is_empty() && carol.part_until(&delta, START).is_none());
    carol.apply_until(&delta, START + DAY).unwrap();
    assert_eq!(carol.value(), alice.value());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Of any history some of whose clocks were wrong, a part can be taken that holds nothing early, in any number of
    /// differences; and all of it later. What was taken in between is lost to nobody.
    #[test]
    fn partly_held_back_histories_converge_later(
        steps in prop::collection::vec((0..2usize, any::<u8>(), 0..6u8, any::<bool>()), 1..40),
        looks in prop::collection::vec(0..40usize, 0..4),
    ) {
        let mut docs = [1, 2].map(|n| Doc::new(id(n)));
        let mut late = Doc::new(id(3));
        for (at, (who, what, clock, meet)) in steps.into_iter().enumerate() {
            let now = match clock {
                0 => START + TEN_YEARS,
                1 => u64::MAX,
                _ => START + u64::from(clock),
            };
            edit(&mut docs[who], what, now);
            if meet {
                let delta = docs[1 - who].delta_since(docs[who].version());
                docs[who].apply(&delta).unwrap();
            }
            if looks.contains(&at) {
                take(&mut late, &docs[who])?;
            }
        }
        let delta = docs[1].delta_since(docs[0].version());
        docs[0].apply(&delta).unwrap();
        take(&mut late, &docs[0])?;
        let rest = docs[0].delta_since(late.version());
        late.apply_until(&rest, u64::MAX - 1).unwrap();
        prop_assert_eq!(late.value(), docs[0].value());
        prop_assert_eq!(late.save(), docs[0].save());
    }
}

/// Takes what is not early of a document, and looks that nothing else came.
fn take(late: &mut Doc, from: &Doc) -> Result<(), TestCaseError> {
    let delta = from.delta_since(late.version());
    let before = late.save();
    match late.apply_until(&delta, START + MINUTE) {
        Ok(_) => return Ok(()),
        Err(ApplyError::Early(stamps)) => prop_assert!(!stamps.is_empty()),
        Err(ApplyError::Missing) => {}
        Err(error) => prop_assert!(false, "{error}"),
    }
    prop_assert_eq!(late.save(), before, "a refused delta changes nothing");
    if let Some(part) = late.part_until(&delta, START + MINUTE) {
        let applied = late.apply_until(&part, START + MINUTE);
        prop_assert!(applied.as_ref().is_ok_and(|applied| !applied.novel.is_empty()), "{applied:?}");
        let again = from.delta_since(late.version());
        prop_assert!(late.part_until(&again, START + MINUTE).is_none(), "it was not all that there was");
    }
    Ok(())
}
