//! Clients that send what no honest app would, to a node that knows their subjects.

use crdt::doc::AnyDoc;
use crdt::sync::{
    Access, Attribution, Basis, Config, DocId, Document, Input, Kind, LinkId, Node, Output, Role,
};
use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, Span, VersionVector};

use crate::support::whole;

const ADA: ReplicaId = ReplicaId::from_u128(2);
const EVE: ReplicaId = ReplicaId::from_u128(3);

fn note() -> DocId {
    "notes/a".parse().unwrap()
}

/// A document that sends the same delta whatever it is asked for.
struct Fixed(Delta, VersionVector);

impl Replicated for Fixed {
    fn version(&self) -> &VersionVector {
        &self.1
    }

    fn delta_between(&self, _: &VersionVector, _: &VersionVector) -> Delta {
        self.0.clone()
    }

    fn apply(&mut self, _: &Delta) -> Result<Applied, ApplyError> {
        Ok(Applied::default())
    }
}

impl Document for Fixed {
    fn create(_: Kind, _: ReplicaId) -> Option<Self> {
        Some(Fixed(Delta::default(), VersionVector::new()))
    }

    fn kind(&self) -> Kind {
        Kind::DOC
    }
}

struct Daemon {
    node: Node<AnyDoc>,
    links: u64,
}

impl Daemon {
    fn new() -> Self {
        Daemon { node: Node::new(Config::new(ReplicaId::from_u128(1), "daemon", Role::Daemon), 1), links: 0 }
    }

    /// A daemon to which Ada has sent this document.
    fn with(doc: &Doc) -> Self {
        let mut daemon = Daemon::new();
        daemon.receive(ADA, "ada", false, whole(doc));
        assert_eq!(daemon.doc().version(), doc.version());
        daemon
    }

    /// Lets a client greet as `id`, send a delta and disconnect.
    fn receive(&mut self, id: ReplicaId, subject: &str, may_relay: bool, delta: Delta) {
        let mut client = Node::new(Config::new(id, subject, Role::Client), 2);
        let version = delta.spans.iter().map(|span| (span.replica, span.to)).collect();
        client.load(note(), Fixed(delta, version));
        let link = self.connect(&mut client, subject, may_relay);
        self.node.handle(0, Input::LinkDown { link });
    }

    fn connect<D: Document>(&mut self, client: &mut Node<D>, subject: &str, may_relay: bool) -> LinkId {
        self.links += 1;
        let link = LinkId(self.links);
        self.node.handle(0, Input::LinkUp { link, dialed: false });
        self.node.limit(link, Access { daemon: may_relay, ..Access::everything() });
        self.node.identify(link, subject.into());
        client.handle(0, Input::LinkUp { link, dialed: true });
        for now in (0..2_000).step_by(50) {
            self.node.handle(now, Input::Wake);
            client.handle(now, Input::Wake);
            while let Some(bytes) = client.poll_transmit(now, link) {
                self.node.handle(now, Input::Frame { link, bytes });
            }
            while let Some(bytes) = self.node.poll_transmit(now, link) {
                assert!(!bytes.windows(3).any(|bytes| bytes == b"ada"), "a client learns a subject");
                client.handle(now, Input::Frame { link, bytes });
            }
        }
        assert!(!std::iter::from_fn(|| self.node.poll_output()).any(|it| matches!(it, Output::Close { .. })));
        link
    }

    fn doc(&self) -> &Doc {
        self.node.doc(&note()).unwrap().as_doc().unwrap()
    }

    fn refused(&mut self) -> Option<ReplicaId> {
        std::iter::from_fn(|| self.node.poll_forgery()).last().map(|forgery| forgery.replica)
    }
}

fn put(doc: &mut Doc, author: ReplicaId, key: &str, value: &str) {
    doc.set_author(author);
    doc.transact(0, |tx| tx.put(key, value));
}

fn by_ada(key: &str, value: &str) -> Doc {
    let mut doc = Doc::new(ADA);
    put(&mut doc, ADA, key, value);
    doc
}

/// What a daemon with Ada's document shows after Eve has sent a delta: if she is trusted, and if she is not.
fn shown_after(real: &Doc, delta: &Delta) -> [String; 2] {
    [true, false].map(|may_relay| {
        let mut daemon = Daemon::with(real);
        daemon.receive(EVE, "eve", may_relay, delta.clone());
        daemon.doc().value().to_string()
    })
}

/// Regression test: a small delta could claim that the next events of another replica had been overwritten.
#[test]
fn the_future_events_of_another_subject_cannot_be_claimed() {
    let mut real = by_ada("x", "real");
    let (mut daemon, mut forged) = (Daemon::with(&real), real.clone());
    (0..100).for_each(|_| put(&mut forged, ADA, "y", "forged"));
    for greeting in [EVE, ADA] {
        daemon.receive(greeting, "eve", false, forged.delta_since(real.version()));
        assert_eq!((daemon.refused(), daemon.doc().version()), (Some(ADA), real.version()));
    }
    let before = real.version().clone();
    put(&mut real, ADA, "y", "real");
    daemon.receive(ADA, "ada", false, real.delta_since(&before));
    assert_eq!((daemon.refused(), daemon.doc().value()), (None, real.value()));
}

#[test]
fn a_greeting_with_a_wildcard_reserves_its_ids_and_no_others() {
    let id = |first: u64, rest: u128| ReplicaId::from_u128(u128::from(first) << 80 | rest);
    // The first starts with the CRC-32 of "notes/a", and the second with that of another name.
    let (inside, outside) = (id(0xc1f3_abdd_0001, 7), id(0x1234_5678_0001, 7));
    let wildcard = id(0xffff_ffff_ffff, 7);
    let written_as = |author| {
        let mut doc = Doc::new(author);
        put(&mut doc, author, "x", "y");
        whole(&doc)
    };
    let mut daemon = Daemon::new();
    daemon.connect(&mut Node::<AnyDoc>::new(Config::new(wildcard, "idle", Role::Client), 2), "ada", false);
    for greeting in [EVE, inside, wildcard] {
        daemon.receive(greeting, "eve", false, written_as(inside));
        assert_eq!(daemon.refused(), Some(inside));
    }
    assert_eq!(daemon.node.linked_users(&note(), inside).count(), 1);
    let over_http = daemon.node.reserve_linked_ids(daemon.node.sender(&note(), Some("eve".into()), false));
    assert_eq!([inside, outside].map(|id| over_http.may_use(&Default::default(), id)), [false, true]);

    for author in [inside, outside] {
        daemon.receive(wildcard, "ada", false, written_as(author));
    }
    let authors = daemon.node.doc(&note()).unwrap().authors().unwrap();
    assert_eq!([inside, outside].map(|id| authors.owners(id).count()), [1, 0]);
    assert_eq!(daemon.doc().version().get(outside), 1);
}

#[test]
fn two_clients_with_the_edits_of_each_other_fill_an_empty_daemon() {
    let (mut daemon, mut doc) = (Daemon::new(), by_ada("x", "real"));
    put(&mut doc, EVE, "y", "eve");
    for (id, subject) in [(ADA, "ada"), (EVE, "eve")] {
        daemon.connect(&mut Node::<AnyDoc>::new(Config::new(id, "idle", Role::Client), 2), subject, false);
    }
    daemon.receive(EVE, "eve", false, whole(&doc));
    assert_eq!(daemon.refused(), Some(ADA));
    daemon.receive(ADA, "ada", false, whole(&doc));
    assert_eq!((daemon.refused(), daemon.doc().value()), (None, doc.value()));
}

#[test]
fn known_events_cannot_be_sent_again_with_other_effects() {
    let mut forged = by_ada("other", "value");
    put(&mut forged, EVE, "y", "eve");
    assert_eq!(shown_after(&by_ada("x", "real"), &whole(&forged)), [r#"{"y":"eve"}"#, r#"{"x":"real"}"#]);
}

#[test]
fn a_snapshot_cannot_replace_the_events_of_another_subject() {
    let mut forged = by_ada("x", "forged");
    put(&mut forged, EVE, "y", "eve");
    forged.collect_garbage(&forged.version().clone());
    let shown = shown_after(&by_ada("x", "real"), &whole(&forged));
    assert_eq!(shown, [r#"{"x":"forged","y":"eve"}"#, r#"{"x":"real"}"#]);
}

#[test]
fn a_history_cannot_retell_the_events_of_another_subject() {
    let mut real = by_ada("x", "real");
    real.keep_history();
    let (mut both, mut forged) = (by_ada("other", "value"), Doc::new(ReplicaId::from_u128(9)));
    put(&mut both, EVE, "y", "eve");
    forged.keep_history();
    forged.apply(&whole(&both)).unwrap(); // one step with the events of both
    forged.set_author(EVE);
    // With this much text, it is sent as a snapshot, which may repeat known events.
    forged.transact(0, |tx| (0..300).for_each(|at| tx.text("t").insert(at, "e")));
    let past_has_x = [true, false].map(|may_relay| {
        let mut daemon = Daemon::with(&real);
        daemon.receive(EVE, "eve", may_relay, whole(&forged));
        assert_eq!(daemon.doc().version(), forged.version());
        let past: VersionVector = [(ADA, 1), (EVE, 1)].into_iter().collect();
        daemon.doc().at(&past).ok().map(|past| past.get("/x").is_some())
    });
    assert_eq!(past_has_x[0], Some(false), "the forgery works if it is not checked");
    assert_ne!(past_has_x[1], Some(false));
}

#[test]
fn a_client_cannot_attribute_its_own_events() {
    let mut doc = AnyDoc::create(Kind::DOC, EVE).unwrap();
    put(doc.as_doc_mut().unwrap(), EVE, "y", "eve");
    let events = Span { replica: EVE, after: 0, to: 1 };
    doc.authors_mut().unwrap().attribute(events, &Attribution::new("bob".into(), Basis::Owner));
    let mut daemon = Daemon::with(&by_ada("x", "real"));
    daemon.receive(EVE, "eve", false, doc.delta_since(&VersionVector::new()));
    let found: Vec<_> = daemon.node.doc(&note()).unwrap().authors().unwrap().within(events).collect();
    assert_eq!(found, [(events, &Attribution::new("eve".into(), Basis::Owner))]);
}

#[test]
fn nobody_is_present_under_the_id_of_another_subject() {
    let mut daemon = Daemon::with(&by_ada("x", "real"));
    let mut show = |subject: &str| {
        let mut client = Node::<AnyDoc>::new(Config::new(ADA, "app", Role::Client), 2);
        client.set_presence(0, &note(), Some(subject[..1].into()));
        let link = daemon.connect(&mut client, subject, false);
        (link, daemon.refused(), daemon.node.presence(&note()))
    };
    let (_, refused, shown) = show("eve");
    assert_eq!((refused, shown), (Some(ADA), vec![]));
    let (_, refused, shown) = show("ada");
    assert_eq!((refused, shown), (None, vec![(ADA, b"a".to_vec())]));
}

#[test]
fn the_bytes_of_attributions_are_frozen_and_damage_is_refused() {
    let mut doc = AnyDoc::Doc(by_ada("x", "real"));
    let plain = doc.delta_since(&VersionVector::new());
    doc.authors_mut().unwrap().attribute(plain.spans[0], &Attribution::new("ada".into(), Basis::Caller));
    let delta = doc.delta_since(&VersionVector::new());
    let section = [129, 9, 1, 3, b'a', b'd', b'a', 1, 0, 1, 2];
    assert_eq!(delta.body, [&section[..], &plain.body].concat());
    assert!(Doc::new(EVE).apply(&delta).is_ok(), "a plain document skips them");
    for at in [1, 2, 3, 7, 8, 9, 10] {
        let (mut damaged, mut copy) = (delta.clone(), AnyDoc::Doc(Doc::new(EVE)));
        damaged.body[at] += 1;
        assert!(
            matches!(copy.apply(&damaged), Err(ApplyError::Invalid(_))) && copy.version().is_empty(),
            "{at}"
        );
    }
}
