//! A link computes each delta from what it has sent, which the receiver may not have applied yet.
//!
//! The law: whichever two versions a delta lies between, a replica either waits for more events, or applies the delta and
//! then shows what it would show if it had the same events from their writers.

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind, Millis, Node, Output};
use crdt::{ApplyError, Delta, Doc, Replicated, VersionVector};
use proptest::prelude::*;

use crate::network::{Host, Network, daemon};
use crate::support::{Dice, doc, id, pull};
use crate::workload::{Sort, view};

const WRITERS: usize = 4;

/// Regression test: a relay sent a replacement while the writer of the old value was pruned, and that writer's event later.
/// The second delta had neither the value nor a dependency on its replacement, so it was refused.
#[test]
fn a_value_and_its_replacement_may_travel_apart() {
    let mut relay = doc(0);
    relay.transact(1_000, |tx| tx.put("title", "first"));
    let mut relay = relay.fork(id(1));
    relay.transact(2_000, |tx| tx.put("title", "second"));

    let mut reader = doc(2);
    let sent = VersionVector::from_iter([(id(1), 1)]);
    assert_eq!(reader.apply(&relay.delta_between(&VersionVector::new(), &sent)), Err(ApplyError::Missing));
    assert_eq!(reader.apply(&relay.delta_since(&sent)), Err(ApplyError::Missing));
    assert_eq!(reader.dependencies(&relay.delta_since(&sent)), sent);
}

/// Regression test: in the same situation, a reader showed U+001A for each erased character.
#[test]
fn erased_text_waits_for_a_deletion_that_was_only_sent() {
    let mut relay = doc(0);
    relay.transact(1_000, |tx| tx.text("note").insert(0, "a secret"));
    let mut relay = relay.fork(id(1));
    relay.transact(2_000, |tx| tx.text("note").delete(1..8));
    relay.erase_deleted(&relay.version().clone());

    let sent = VersionVector::from_iter([(id(1), 7)]);
    assert_eq!(doc(2).apply(&relay.delta_since(&sent)), Err(ApplyError::Missing));
}

struct NoRefusals;

impl Host for NoRefusals {
    fn take(&mut self, n: usize, _: &mut Node<AnyDoc>, _: Millis, outputs: Vec<Output>) {
        let refusal = outputs.iter().find(|output| matches!(output, Output::Refused { .. }));
        assert!(refusal.is_none(), "node {n}: {refusal:?}");
    }
}

/// Regression test: the events of other documents kept arriving, so the missing ones counted as merely late for seconds.
#[test]
fn deltas_that_wait_for_each_other_are_requested_together() {
    let (form, chat): (DocId, DocId) = ("form".parse().unwrap(), "chat".parse().unwrap());
    let append = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.text("t").insert(0, "x"));
    let mut net = Network::new((0..3).map(daemon), NoRefusals);
    for (ends, latency) in [([0, 1], 5), ([0, 2], 20), ([1, 2], 20)] {
        net.connect(ends, latency);
    }
    // Node 2 learns to get the events of each writer only from that writer.
    for writer in [0, 1, 0, 1] {
        net.edit(writer, &form, Kind::DOC, append);
        net.edit(writer, &chat, Kind::DOC, append);
        net.run(2_000);
    }

    // The writers take turns before either link has sent anything.
    for (writer, other) in [(0, 1), (1, 0), (0, 1), (1, 0)] {
        net.nodes[writer].edit(net.now, &form, Kind::DOC, append).unwrap();
        let delta = net.nodes[writer].doc(&form).unwrap().delta_since(&net.version(other, &form));
        net.nodes[other].apply(net.now, &form, Kind::DOC, &delta).unwrap();
    }
    net.settle(0);
    net.settle(1);
    net.run(50);
    assert_eq!(net.version(2, &form).total(), 4, "each delta waits for the other");

    for _ in 0..5 {
        net.edit(0, &chat, Kind::DOC, append);
        net.edit(1, &chat, Kind::DOC, append);
        net.run(50);
    }
    assert_eq!(net.version(2, &form).total(), 8);
}

/// Regression test: a reset has a derived author, which no link had pruned, so it travelled without its transaction.
#[test]
fn a_derived_event_travels_with_its_transaction() {
    let form: DocId = "form".parse().unwrap();
    let vote = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.counter("votes").add(1));
    let mut net = Network::new((0..3).map(daemon), NoRefusals);
    for (ends, latency) in [([0, 1], 5), ([0, 2], 20), ([1, 2], 20)] {
        net.connect(ends, latency);
    }
    // Node 2 learns to get the events of node 0 only from there.
    for _ in 0..2 {
        net.edit(0, &form, Kind::DOC, vote);
        net.run(2_000);
    }

    // The next transaction of node 0 reaches only node 1, because the direct link fails.
    let next_round = |doc: &mut AnyDoc| {
        doc.as_doc_mut().unwrap().transact(0, |tx| {
            tx.counter("votes").reset();
            tx.put("round", 2);
        });
    };
    net.nodes[0].edit(net.now, &form, Kind::DOC, next_round).unwrap();
    let delta = net.nodes[0].doc(&form).unwrap().delta_since(&net.version(1, &form));
    assert_eq!(delta.spans.len(), 2);
    net.nodes[1].apply(net.now, &form, Kind::DOC, &delta).unwrap();
    net.settle(1);
    net.cut(1);
    net.run(25);
    assert_eq!(net.version(2, &form), net.version(0, &form));
}

/// Random edits of several writers who sometimes sync.
struct Session {
    sort: Sort,
    writers: Vec<AnyDoc>,
    /// The delta of each edit, in a causal order.
    edits: Vec<Delta>,
    /// The versions that writers have had.
    versions: Vec<VersionVector>,
}

impl Session {
    fn random(sort: Sort, steps: usize, dice: &mut Dice) -> Session {
        let writers = (0..WRITERS).map(|n| AnyDoc::create(sort.kind(), id(n)).unwrap()).collect();
        let mut session = Session { sort, writers, edits: vec![], versions: vec![VersionVector::new()] };
        for now in 0..steps as u64 {
            let (writer, other) = (dice.below(WRITERS), dice.below(WRITERS));
            if let Ok([to, from]) = session.writers.get_disjoint_mut([writer, other]) {
                pull(to, from);
            }
            let doc = &mut session.writers[writer];
            let before = doc.version().clone();
            let random = (dice.below(1 << 30) as u64) << 24 | dice.below(1 << 24) as u64;
            sort.edit(doc, id(writer), now, random);
            session.edits.push(doc.delta_since(&before));
            session.versions.push(doc.version().clone());
        }
        session
    }

    /// A replica that has the events of a version straight from their writers.
    fn replica_at(&self, version: &VersionVector) -> AnyDoc {
        let mut replica = AnyDoc::create(self.sort.kind(), id(WRITERS)).unwrap();
        for edit in self.edits.iter().filter(|edit| edit.is_known_to(version)) {
            replica.apply(edit).unwrap();
        }
        replica
    }

    /// One of the writers, as a daemon may hold it: trimmed, or loaded from a file.
    fn relay(&self, dice: &mut Dice) -> AnyDoc {
        let mut relay = self.replica_at(&self.versions[self.versions.len() - 1 - dice.below(2)]);
        if dice.below(2) == 0 {
            relay.trim(&relay.version().clone());
        }
        let file = match (relay.as_doc(), dice.below(3)) {
            (Some(doc), 0) => doc.save(),
            (Some(doc), 1) => doc.save_quickly(),
            _ => return relay,
        };
        let mut relay = AnyDoc::Doc(Doc::load(&file, id(WRITERS + 1)).unwrap());
        // Some events are later than the file.
        pull(&mut relay, &self.writers[dice.below(WRITERS)]);
        relay
    }

    fn any_version(&self, dice: &mut Dice) -> &VersionVector {
        &self.versions[dice.below(self.versions.len())]
    }
}

/// Takes the entries of some authors from another version. The result need not be a version that anyone can have.
fn mixed(version: &VersionVector, other: &VersionVector, dice: &mut Dice) -> VersionVector {
    let all = version.clone().merged(other);
    let entries = all.iter().map(|(author, _)| {
        let source = if dice.below(3) == 0 { other } else { version };
        (author, source.get(author))
    });
    entries.filter(|(_, seq)| *seq > 0).collect()
}

fn check_law(sort: Sort, steps: usize, seed: u64) -> Result<(), TestCaseError> {
    let dice = &mut Dice(seed);
    let session = Session::random(sort, steps, dice);
    for _ in 0..12 {
        let relay = session.relay(dice);
        let mut reader = session.replica_at(session.any_version(dice));
        // The link has sent some authors' events ahead of the others, and may leave out pruned authors now.
        let sent = mixed(reader.version(), relay.version(), dice);
        let until =
            if dice.below(2) == 0 { relay.version().clone() } else { mixed(relay.version(), &sent, dice) };
        match reader.apply(&relay.delta_between(&sent, &until)) {
            Err(error) => prop_assert_eq!(error, ApplyError::Missing),
            // Yjs records no dependencies, so nodes never send a part of what a peer lacks.
            Ok(_) if sort == Sort::Yjs => {}
            Ok(_) => prop_assert_eq!(view(&reader), view(&session.replica_at(reader.version()))),
        }

        // Whatever has happened, a delta from the reader's own version depends on nothing else.
        pull(&mut reader, &relay);
        prop_assert!(reader.version().covers(relay.version()));
        if sort != Sort::Yjs {
            prop_assert_eq!(view(&reader), view(&session.replica_at(reader.version())));
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn an_honest_delta_applies_faithfully_or_waits(
        sort in prop::sample::select(&Sort::ALL[..]),
        steps in 2..40_usize,
        seed: u64,
    ) {
        check_law(sort, steps, seed)?;
    }
}
