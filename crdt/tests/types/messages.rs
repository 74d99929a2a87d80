//! Changes, operations, deltas, clocks and snapshots inside an app's own serde messages.

use std::fmt::Debug;
use std::path::PathBuf;

use crdt::causal::Tagged;
use crdt::codec::{Decode, Encode, Ordered};
use crdt::context::{CausalContext, DotRanges};
use crdt::counter::PnCounter;
use crdt::lease::Leases;
use crdt::map::OrMap;
use crdt::matrix::MatrixClock;
use crdt::oplog::{
    Add, Append, AwSetOp, DwFlagOp, EwFlagOp, Insert, LwwMapOp, LwwSetOp, LwwWrite, MapOp, MaxWrite,
    MinWrite, MvWrite, PoLog, PureOp, RwSetOp, TwoPhaseOp,
};
use crdt::replica::{Change, Replica};
use crdt::set::AwSet;
use crdt::traits::OpCrdt;
use crdt::{Crdt, Delta, Dot, Hlc, ReplicaId, Serde, Snapshot, Span, VersionVector};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

fn id(n: u128) -> ReplicaId {
    ReplicaId::from_u128(n)
}

/// The last field shows whether the body was read to its end and no further.
#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Envelope<T> {
    room: String,
    body: T,
    number: u32,
}

/// Serde buffers the content of such an enum.
#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(tag = "kind")]
enum Buffered<T> {
    Message { body: T },
}

fn through_json<T: Serialize + DeserializeOwned>(value: &T) -> T {
    serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
}

fn through_postcard<T: Serialize + DeserializeOwned>(value: &T) -> T {
    postcard::from_bytes(&postcard::to_vec(value).unwrap()).unwrap()
}

fn through_cbor<T: Serialize + DeserializeOwned>(value: &T) -> T {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).unwrap();
    ciborium::from_reader(&bytes[..]).unwrap()
}

/// Sends a value in each format, and returns what arrived.
fn sent<T: Serialize + DeserializeOwned + PartialEq + Debug>(body: T) -> T {
    let message = Envelope { room: "kitchen".into(), body, number: 7 };
    assert_eq!(through_json(&message), message);
    assert_eq!(through_postcard(&message), message);
    assert_eq!(through_cbor(&message), message);
    let buffered = Buffered::Message { body: message.body };
    assert_eq!(through_json(&buffered), buffered);
    let arrived = through_cbor(&buffered);
    assert_eq!(arrived, buffered);
    let Buffered::Message { body } = arrived;
    body
}

/// It has no serde of its own.
#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Recipe {
    tags: AwSet<String>,
    votes: OrMap<u32, PnCounter>,
}

fn recipe(tags: u32) -> Replica<Recipe> {
    let mut recipe: Replica<Recipe> = Replica::new(id(1));
    for n in 0..tags {
        recipe.update(1_000, |it, cx| it.tags.insert(format!("tag {n}"), cx));
    }
    recipe.update(2_000, |it, cx| it.votes.update(1, cx, |n, cx| n.add(-2, cx)));
    recipe.update(3_000, |it, cx| it.tags.remove_borrowed("tag 0", cx));
    recipe
}

#[test]
fn ids_and_clocks_arrive() {
    let span = Span { replica: id(1), after: 2, to: Dot::MAX_SEQ };
    let version: VersionVector = (1..300).map(|n| (id(n), 3)).collect();
    let mut matrix = MatrixClock::new([id(1), id(2)]);
    matrix.saw(id(2), &version);
    let mut leases = Leases::new(id(1), [id(1), id(2)], 1_000);
    leases.report(&version);
    sent((id(1), Dot::new(id(1), 3), Hlc::from_bits(u64::MAX), span));
    sent((DotRanges::from_iter([span]), CausalContext::from_iter([span])));
    sent((version, VersionVector::new(), matrix, leases));
}

#[test]
fn changes_arrive() {
    // The larger one does not fit into the buffer of the CBOR reader.
    for tags in [1, 2_000] {
        let (mut a, mut b) = (recipe(tags), Replica::new(id(2)));
        b.apply(&sent(a.delta_since(b.seen().version())));
        b.apply(&sent(a.edit(4_000, |it, cx| it.votes.clear(cx))));
        b.apply(&sent(a.edit(5_000, |_, _| ())));
        assert_eq!(a.value(), b.value());
    }
    sent(Change::<Recipe>::default());
}

#[test]
fn deltas_arrive() {
    sent(Delta::default());
    for len in [0, 1, 2, 3, 254, 255, 256] {
        let spans = vec![Span { replica: id(1), after: 0, to: 2 }];
        sent(Delta { spans, others: vec![id(2)], body: (0..=255).rev().take(len).collect() });
    }
}

/// Sends each operation, and then the whole log.
fn assert_replicates<O>(ops: impl IntoIterator<Item = O>)
where
    O: PureOp<Value: PartialEq + Debug> + Serialize + DeserializeOwned + Encode + Decode,
{
    let [mut a, mut b] = [1, 2].map(|n| PoLog::new(id(n), 10));
    for op in ops {
        b.effect(&sent(a.apply(1_000, op))).unwrap();
        assert_eq!(a.value(), b.value());
    }
    let copy = sent(Snapshot::from(&a)).load(id(3), 10).unwrap();
    assert_eq!((copy.value(), copy.version()), (a.value(), a.version()));
}

#[test]
fn every_operation_and_its_log_arrive() {
    assert_replicates([Add(i64::MIN), Add(5)]);
    assert_replicates([Append(1), Append(2)]);
    assert_replicates([Insert('a')]);
    assert_replicates([LwwWrite(Some(1)), LwwWrite(None)]);
    assert_replicates([MvWrite((1, true))]);
    assert_replicates([MaxWrite(Ordered::new(0.5))]);
    assert_replicates([MinWrite(1)]);
    assert_replicates([AwSetOp::Insert(1), AwSetOp::Remove(1), AwSetOp::Clear]);
    assert_replicates([RwSetOp::Insert(1), RwSetOp::Remove(1)]);
    assert_replicates([LwwSetOp::Insert(1), LwwSetOp::Remove(1)]);
    assert_replicates([TwoPhaseOp::Insert(1), TwoPhaseOp::Remove(1)]);
    assert_replicates([EwFlagOp::Enable, EwFlagOp::Disable]);
    assert_replicates([DwFlagOp::Enable, DwFlagOp::Disable]);
    assert_replicates([LwwMapOp::Put(1, 2), LwwMapOp::Remove(1)]);
    assert_replicates([MapOp::Update(1, MapOp::Update(2, Add(3))), MapOp::Remove(1)]);
    assert_replicates([AwSetOp::Insert(Serde::new(PathBuf::from("soup.txt")).unwrap())]);
}

#[test]
fn snapshot_writes_under_the_id_that_it_is_loaded_with() {
    let mut a = recipe(3);
    let snapshot = sent(Snapshot::from(&a));
    assert_eq!(snapshot.load(id(1)).unwrap(), a);
    let mut b = snapshot.load(id(2)).unwrap();
    let change = b.edit(4_000, |it, cx| it.tags.insert("from b".into(), cx));
    assert!(change.events().contains(Dot::new(id(2), 1)));

    sent(Snapshot::from(&b)).merge_into(&mut a).unwrap();
    assert_eq!(a.value(), b.value());
    let change = a.edit(5_000, |it, cx| it.tags.clear(cx));
    assert!(change.events().iter_ranges().all(|span| span.replica == id(1)));

    let mut log = PoLog::new(id(1), 10);
    log.apply(0, Add(1));
    let mut copy = sent(Snapshot::from(&log)).load(id(2), 10).unwrap();
    assert_eq!(copy.apply(0, Add(1)).dot, Dot::new(id(2), 1));
}

fn is_refused<T: DeserializeOwned>(json: serde_json::Value) -> bool {
    serde_json::from_value::<T>(json).is_err()
}

#[test]
fn values_that_break_an_invariant_are_refused() {
    let a = id(1).to_string();
    for (after, to) in [(0, 0), (2, 1), (0, Dot::MAX_SEQ + 1), (u64::MAX, u64::MAX)] {
        assert!(is_refused::<Span>(json!({"replica": a, "after": after, "to": to})));
    }
    for seq in [0, Dot::MAX_SEQ + 1] {
        let bytes = postcard::to_vec(&Dot::new(id(1), seq)).unwrap();
        assert!(postcard::from_bytes::<Dot>(&bytes).is_err());
    }
    let tagged = |seq: u64| json!({"dot": {"replica": a, "seq": seq}, "past": {&a: 1}, "stamp": 0, "op": 1});
    assert_eq!([0, 1, 2, 3].map(|seq| is_refused::<Tagged<Add>>(tagged(seq))), [true, true, false, true]);
    assert!(is_refused::<RwSetOp<u8>>(json!("Clear")));
    assert!(is_refused::<MatrixClock>(json!({&a: null})));
    for text in ["", "AAAA", "////"] {
        assert!(is_refused::<Change<Recipe>>(json!(text)) && is_refused::<Leases>(json!(text)), "{text}");
    }
    assert!(is_refused::<Delta>(json!("AAAAAA==")));
}

#[test]
fn damaged_messages_never_panic() {
    let a = recipe(3);
    let mut log = PoLog::new(id(1), 10);
    let op = log.apply(0, AwSetOp::Insert(1_u8));
    let bytes = postcard::to_vec(&(a.delta_since(&VersionVector::new()), op, Snapshot::from(&a))).unwrap();
    type Message = (Change<Recipe>, Tagged<AwSetOp<u8>>, Snapshot<Replica<Recipe>>);
    for at in 0..bytes.len() {
        assert!(postcard::from_bytes::<Message>(&bytes[..at]).is_err());
        for bit in 0..8 {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1 << bit;
            let Ok((change, op, snapshot)) = postcard::from_bytes::<Message>(&damaged) else { continue };
            Replica::new(id(2)).apply(&change);
            PoLog::new(id(2), 10).effect(&op).unwrap();
            let mut b = Replica::new(id(2));
            match snapshot.merge_into(&mut b) {
                Ok(()) => assert_eq!(b.value(), a.value()),
                Err(_) => assert_eq!(b, Replica::new(id(2))),
            }
        }
    }
}
