//! When a client learns that it has caught up, in the cases that the simulator does not have: browsers, which may ignore
//! documents, and digests that do not arrive.

use std::collections::VecDeque;

use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Millis, Node, Output, Role};
use crdt::{Applied, ApplyError, Delta, ReplicaId, Replicated, VersionVector};

use crate::net::id;
use crate::toy::Toy;

const LINK: LinkId = LinkId(1);
const TOY: Kind = Kind(7);
const DIGEST: u8 = 4;
const LATENCY: Millis = 150;
const KEYSTROKE: Millis = 120;
/// Long enough for the rounds that follow up on a difference to be far apart.
const TYPING: Millis = 18_000;
const SOON: Millis = 2_000;

/// A document as a browser holds it.
struct InBrowser(Toy);

impl Replicated for InBrowser {
    fn version(&self) -> &VersionVector {
        self.0.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.0.delta_between(since, until)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.0.apply(delta)
    }
}

impl Document for InBrowser {
    const IS_CLIENT_ONLY: bool = true;

    fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
        Toy::create(kind, author).map(InBrowser)
    }

    fn kind(&self) -> Kind {
        self.0.kind()
    }
}

/// A node, and the messages on their way to it.
struct Side<D> {
    node: Node<D>,
    arriving: VecDeque<(Millis, Vec<u8>)>,
    digests_received: usize,
    /// Later digests are dropped.
    max_digests: usize,
}

impl<D: Document> Side<D> {
    fn new(config: Config) -> Self {
        let config = Config { anti_entropy_interval: 1 << 30, ..config };
        let node = Node::new(config, 1);
        Side { node, arriving: VecDeque::new(), digests_received: 0, max_digests: usize::MAX }
    }

    /// Does all that is due, and returns the messages to send.
    fn step(&mut self, now: Millis) -> Vec<(Millis, Vec<u8>)> {
        while self.arriving.front().is_some_and(|(at, _)| *at <= now) {
            let (_, message) = self.arriving.pop_front().unwrap();
            self.receive(now, &message);
        }
        if self.node.next_deadline().is_some_and(|at| at <= now) {
            self.node.handle(now, Input::Wake);
        }
        while let Some(output) = self.node.poll_output() {
            if let Output::Store { doc, .. } = output {
                let version = self.node.version(&doc).unwrap().clone();
                self.node.handle(now, Input::Durable { doc, version });
            }
        }
        let messages = std::iter::from_fn(|| self.node.poll_transmit(now, LINK));
        messages.map(|message| (now + LATENCY, message)).collect()
    }

    fn receive(&mut self, now: Millis, message: &[u8]) {
        let mut bytes = Vec::new();
        for frame in crdt::testkit::frames(message) {
            if frame[0] == DIGEST {
                self.digests_received += 1;
                if self.digests_received > self.max_digests {
                    continue;
                }
            }
            bytes.extend(frame);
        }
        self.node.handle(now, Input::Frame { link: LINK, bytes });
    }
}

struct Pair {
    now: Millis,
    browser: Side<InBrowser>,
    daemon: Side<Toy>,
}

fn name(number: usize) -> DocId {
    format!("app/{number}").parse().unwrap()
}

impl Pair {
    /// A daemon with this many documents, and a browser with an edit of the first. Their link has just come up.
    fn new(docs: usize) -> Self {
        let interest = Interest { prefixes: vec!["app/".into()], names: vec![] };
        let browser = Side::new(Config { interest, ..Config::new(id(2, 0), "", Role::Client) });
        let daemon = Side::new(Config::new(id(1, 0), "", Role::Daemon));
        let mut pair = Pair { now: 0, browser, daemon };
        for number in 0..docs {
            pair.edit_at_daemon(number);
        }
        pair.edit_in_browser();
        pair.browser.node.handle(0, Input::LinkUp { link: LINK, dialed: true });
        pair.daemon.node.handle(0, Input::LinkUp { link: LINK, dialed: false });
        pair
    }

    fn edit_at_daemon(&mut self, number: usize) {
        self.daemon.node.edit(self.now, &name(number), TOY, |toy| toy.write(b"x")).unwrap();
    }

    fn edit_in_browser(&mut self) {
        self.browser.node.edit(self.now, &name(0), TOY, |doc| doc.0.write(b"y")).unwrap();
    }

    fn pass(&mut self, duration: Millis) {
        for _ in 0..duration / 10 {
            self.now += 10;
            self.daemon.arriving.extend(self.browser.step(self.now));
            self.browser.arriving.extend(self.daemon.step(self.now));
        }
    }

    fn keep_typing(&mut self, edit: impl Fn(&mut Self)) {
        for _ in 0..TYPING / KEYSTROKE {
            edit(self);
            self.pass(KEYSTROKE);
        }
    }

    fn digests(&self) -> usize {
        self.browser.digests_received + self.daemon.digests_received
    }
}

/// An AckAll shows as much as an equal digest does.
#[test]
fn a_client_catches_up_with_a_daemon_whose_digests_were_all_outdated() {
    let mut pair = Pair::new(3);
    pair.keep_typing(Pair::edit_in_browser);
    pair.browser.max_digests = pair.browser.digests_received;
    assert!(!pair.browser.node.is_in_step(LINK));
    pair.pass(SOON);
    assert!(pair.browser.node.is_in_step(LINK));
}

#[test]
fn a_browser_that_ignores_a_document_catches_up_after_its_own_edits() {
    for docs in [3, 40] {
        let mut pair = Pair::new(docs);
        pair.browser.node.ignore(name(1));
        pair.keep_typing(Pair::edit_in_browser);
        pair.pass(SOON);
        assert!(pair.browser.node.has_caught_up(LINK), "{docs} documents");
    }
}

#[test]
fn a_browser_catches_up_after_edits_of_a_document_that_it_ignores() {
    for docs in [3, 40] {
        let mut pair = Pair::new(docs);
        pair.browser.node.ignore(name(1));
        pair.keep_typing(|pair| pair.edit_at_daemon(1));
        pair.pass(SOON);
        assert!(pair.browser.node.has_caught_up(LINK), "{docs} documents");
    }
}

#[test]
fn typing_on_a_link_that_has_settled_causes_no_digests() {
    let mut pair = Pair::new(3);
    pair.pass(TYPING);
    let before = pair.digests();
    for _ in 0..3 {
        pair.keep_typing(Pair::edit_in_browser);
        pair.pass(SOON);
        pair.keep_typing(|pair| pair.edit_at_daemon(1));
        pair.pass(SOON);
    }
    assert_eq!(pair.digests(), before);
}

#[test]
fn a_link_that_differs_for_good_stops_comparing_in_pauses() {
    let mut pair = Pair::new(3);
    pair.browser.node.ignore(name(1));
    let mut digests = Vec::new();
    for _ in 0..2 {
        let before = pair.digests();
        for _ in 0..100 {
            pair.edit_in_browser();
            pair.pass(3_000);
        }
        digests.push(pair.digests() - before);
    }
    // The rounds that follow up on a difference go on, with ever longer waits.
    assert!(digests[1] <= 2, "{digests:?}");
}
