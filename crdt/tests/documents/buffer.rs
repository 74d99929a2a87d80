//! `DeltaBuffer`: deltas in any order.

use crdt::doc::{BufferError, DeltaBuffer, Tx};
use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, Span, VersionVector};
use proptest::prelude::*;

use crate::patches::Editor;
use crate::support::id;

fn reader() -> Doc {
    Doc::new(id(1 << 20))
}

/// Makes a transaction, and returns its delta.
fn edit(doc: &mut Doc, now: u64, edit: impl FnOnce(&mut Tx<'_>)) -> Delta {
    let before = doc.version().clone();
    doc.transact(now, edit);
    doc.delta_since(&before)
}

/// A document with `n` keystrokes, each of which depends on the one before, and their deltas.
fn keystrokes(n: usize, author: impl Fn(usize) -> ReplicaId) -> (Doc, Vec<Delta>) {
    let mut doc = Doc::new(author(0));
    let keystroke = |i| {
        doc.set_author(author(i));
        edit(&mut doc, 0, |tx| tx.text("note").insert(i, "x"))
    };
    let deltas = (0..n).map(keystroke).collect();
    (doc, deltas)
}

/// A document that counts the attempts to apply a delta.
struct Counting {
    doc: Doc,
    attempts: usize,
    /// Whether it reports any dependencies of a delta.
    reports_dependencies: bool,
}

impl Replicated for Counting {
    fn version(&self) -> &VersionVector {
        self.doc.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.doc.delta_between(since, until)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.attempts += 1;
        self.doc.apply(delta)
    }

    fn dependencies(&self, delta: &Delta) -> VersionVector {
        if self.reports_dependencies { self.doc.dependencies(delta) } else { VersionVector::new() }
    }
}

#[test]
fn reversed_deltas_are_tried_twice_each() {
    // With a new author for each delta, no span shows a dependency.
    for authors in [1, 3, 500] {
        let (source, deltas) = keystrokes(500, |i| id(i % authors));
        let mut target = Counting { doc: reader(), attempts: 0, reports_dependencies: true };
        let mut buffer = DeltaBuffer::new();
        for delta in deltas[1..].iter().rev() {
            assert!(buffer.apply(&mut target, delta).unwrap().buffered);
        }
        assert_eq!(buffer.missing(&target), deltas[0].spans);
        let delivery = buffer.apply(&mut target, &deltas[0]).unwrap();
        assert_eq!(delivery.novel.iter().map(Span::len).sum::<u64>(), 500);
        assert_eq!((target.doc.value(), target.attempts), (source.value(), 999));
        assert_eq!((buffer.len(), buffer.bytes()), (0, 0));
    }
}

#[test]
fn a_type_that_does_not_report_dependencies_still_gets_every_delta() {
    let (source, deltas) = keystrokes(20, |i| id(20 - i));
    let mut target = Counting { doc: reader(), attempts: 0, reports_dependencies: false };
    let mut buffer = DeltaBuffer::new();
    for delta in deltas.iter().rev() {
        buffer.apply(&mut target, delta).unwrap();
    }
    assert_eq!((target.doc.value(), buffer.len()), (source.value(), 0));
}

#[test]
fn a_full_buffer_refuses_only_new_deltas_that_have_to_wait() {
    let (source, deltas) = keystrokes(4, |_| id(0));
    let bytes = deltas[1].encoded_len() + deltas[2].encoded_len();
    for (mut buffer, error) in [
        (DeltaBuffer::with_limits(2, usize::MAX), BufferError::TooManyDeltas { limit: 2 }),
        (DeltaBuffer::with_limits(usize::MAX, bytes), BufferError::TooManyBytes { limit: bytes }),
    ] {
        let mut doc = reader();
        for i in [1, 2, 2, 1] {
            assert!(buffer.apply(&mut doc, &deltas[i]).unwrap().buffered);
        }
        assert_eq!(buffer.apply(&mut doc, &deltas[3]), Err(error));
        assert_eq!((buffer.len(), buffer.bytes()), (2, bytes));
        for i in [0, 3] {
            assert!(!buffer.apply(&mut doc, &deltas[i]).unwrap().buffered);
        }
        assert_eq!(doc.value(), source.value());
    }
}

#[test]
fn an_invalid_delta_neither_blocks_nor_displaces_the_others() {
    let (source, deltas) = keystrokes(3, |_| id(0));
    // This delta has the spans of the second, but comes from a history in which the first event is no character.
    let mut other = Doc::new(id(0));
    other.transact(0, |tx| tx.text("else").insert(0, "y"));
    let invalid = edit(&mut other, 0, |tx| tx.text("else").insert(1, "y"));
    assert_eq!(invalid.spans, deltas[1].spans);

    let (mut doc, mut buffer) = (reader(), DeltaBuffer::new());
    for delta in [&invalid, &deltas[2], &deltas[1]] {
        buffer.apply(&mut doc, delta).unwrap();
    }
    let garbage = Delta { body: vec![0xff], ..deltas[2].clone() };
    assert!(matches!(buffer.apply(&mut doc, &garbage), Err(BufferError::Rejected(ApplyError::Invalid(_)))));
    assert_eq!(buffer.len(), 3);

    let delivery = buffer.apply(&mut doc, &deltas[0]).unwrap();
    assert!(matches!(&delivery.rejected[..], [(delta, ApplyError::Refused(_))] if *delta == invalid));
    assert_eq!((doc.value(), buffer.len()), (source.value(), 0));
}

#[test]
fn a_waiting_delta_from_the_future_is_handed_back() {
    let mut source = Doc::new(id(0));
    let first = edit(&mut source, 1_000, |tx| tx.put("a", 1));
    let early = edit(&mut source, 9_000_000, |tx| tx.put("b", 2));
    let (mut doc, mut buffer) = (reader(), DeltaBuffer::new());
    buffer.apply_until(&mut doc, &early, 60_000).unwrap();
    let delivery = buffer.apply_until(&mut doc, &first, 60_000).unwrap();
    assert!(matches!(&delivery.rejected[..], [(delta, ApplyError::Early(_))] if *delta == early));
    assert_eq!(doc.value().to_string(), r#"{"a":1}"#);
}

#[test]
fn missing_lists_the_gaps() {
    let (_, deltas) = keystrokes(7, |_| id(0));
    let (mut doc, mut buffer) = (reader(), DeltaBuffer::new());
    for i in [0, 3, 4, 6] {
        buffer.apply(&mut doc, &deltas[i]).unwrap();
    }
    let span = |after, to| Span { replica: id(0), after, to };
    assert_eq!(buffer.missing(&doc), [span(1, 3), span(5, 6)]);
    buffer.clear();
    assert_eq!((buffer.missing(&doc), buffer.len()), (vec![], 0));
}

#[test]
fn deltas_that_wait_for_each_other_are_reported_as_missing() {
    let (source, _) = keystrokes(4, |i| id(i % 2));
    let (mut doc, mut buffer) = (reader(), DeltaBuffer::new());
    for author in [id(0), id(1)] {
        let own = [(author, 2)].into_iter().collect();
        assert!(buffer.apply(&mut doc, &source.delta_between(&VersionVector::new(), &own)).unwrap().buffered);
    }
    assert_eq!(buffer.missing(&doc).len(), 2);
    buffer.apply(&mut doc, &source.delta_since(&VersionVector::new())).unwrap();
    assert_eq!((doc.value(), buffer.len()), (source.value(), 0));
}

#[test]
fn events_that_bypass_the_buffer_are_noticed_at_its_next_call() {
    let (source, deltas) = keystrokes(3, id);
    let (mut doc, mut buffer) = (reader(), DeltaBuffer::new());
    buffer.apply(&mut doc, &deltas[1]).unwrap();
    doc.apply(&deltas[0]).unwrap();
    assert!(!buffer.apply(&mut doc, &deltas[2]).unwrap().buffered);
    assert_eq!((doc.value(), buffer.len()), (source.value(), 0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_order_with_duplicates_gives_the_same_document(
        steps in prop::collection::vec((0..3_usize, 0..6_usize, any::<[u8; 12]>(), any::<[u16; 3]>()), 1..40),
    ) {
        let mut docs = [0, 1, 2].map(|n| Doc::new(id(n)));
        let mut deltas = Vec::new();
        for (now, (at, from, bytes, [first, again, merged])) in steps.into_iter().enumerate() {
            if let Some(from) = docs.get(from) {
                let delta = from.delta_since(docs[at].version());
                docs[at].apply(&delta).unwrap();
                deltas.push((merged, delta));
            }
            let delta = edit(&mut docs[at], now as u64, |tx| Editor(bytes.iter()).map(tx));
            deltas.extend([(first, delta.clone()), (again, delta)]);
        }
        let mut expected = reader();
        for doc in &docs {
            expected.apply(&doc.delta_since(expected.version())).unwrap();
        }

        deltas.sort_by_key(|(order, _)| *order);
        let (mut doc, mut buffer, mut novel) = (reader(), DeltaBuffer::new(), 0);
        for (_, delta) in &deltas {
            // The buffer relies on `dependencies` being exact for a `Doc`.
            let waits = !delta.is_known_to(doc.version()) && !doc.version().covers(&doc.dependencies(delta));
            let delivery = buffer.apply(&mut doc, delta).unwrap();
            prop_assert_eq!((delivery.buffered, delivery.rejected), (waits, vec![]));
            prop_assert_eq!(buffer.missing(&doc).is_empty(), buffer.is_empty());
            novel += delivery.novel.iter().map(Span::len).sum::<u64>();
        }
        prop_assert_eq!((buffer.len(), buffer.bytes(), novel), (0, 0, expected.version().total()));
        prop_assert_eq!(doc.value(), expected.value());
    }
}
