//! The exact forms that serde writes and reads.

use std::collections::{BTreeMap, BTreeSet};

use crdt::counter::PnCounter;
use crdt::dots::Cx;
use crdt::dvv::DottedVersionVector;
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::oplog::{AwSetOp, MapOp, PoLog};
use crdt::register::{LwwRegister, MvRegister};
use crdt::replica::Replica;
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::tree::{Position, Tree};
use crdt::{Dot, Hlc, ReplicaId, Serde, Snapshot, Span, VersionVector};
use serde::Serialize;

const A: ReplicaId = ReplicaId::from_u128(1);

/// The JSON of a value, with `A` for that replica's id.
fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap().replace(&A.to_string(), "A")
}

fn postcard(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).unwrap()
}

fn cbor(value: &impl Serialize) -> ciborium::Value {
    ciborium::Value::serialized(value).unwrap()
}

fn assert_shown_as(value: &impl Serialize, plain: &impl Serialize) {
    assert_eq!(json(value), json(plain));
    assert_eq!(postcard(value), postcard(plain));
    assert_eq!(cbor(value), cbor(plain));
}

fn edited<T: Default>(edit: impl FnOnce(&mut T, &mut Cx)) -> T {
    let mut value = T::default();
    edit(&mut value, &mut Cx::new(A, 0, Hlc::ZERO));
    value
}

#[test]
fn collections_are_their_visible_content_in_every_format() {
    macro_rules! sets {
        ($($set:ident),*) => { $(
            let set = edited(|set: &mut $set<u8>, cx| {
                for member in [3, 2, 1] {
                    set.insert(member, cx);
                }
                set.remove(&2, cx);
            });
            assert_shown_as(&set, &BTreeSet::from([1_u8, 3]));
        )* };
    }
    sets!(AwSet, RwSet, LwwSet, TwoPhaseSet);

    let one = vec![1_u8];
    assert_shown_as(&edited(|set: &mut GSet<u8>, cx| _ = set.insert(1, cx)), &one);
    assert_shown_as(&edited(|log: &mut Log<u8>, cx| log.append(1, cx)), &one);
    assert_shown_as(&edited(|register: &mut MvRegister<u8>, cx| register.set(1, cx)), &one);
    let mut siblings = DottedVersionVector::new();
    siblings.write(A, &VersionVector::new(), 1_u8);
    assert_shown_as(&siblings, &one);

    let entries = BTreeMap::from([(1_u8, 5_i64)]);
    let add = |n: &mut PnCounter, cx: &mut Cx| n.add(5, cx);
    assert_shown_as(&edited(|map: &mut OrMap<u8, _>, cx| map.update(1, cx, add)), &entries);
    assert_shown_as(&edited(|map: &mut GMap<u8, _>, cx| map.update(1, cx, add)), &entries);
    let map = edited(|map: &mut LwwMap<u8, i64>, cx| {
        map.put(1, 5, cx);
        map.put(2, 6, cx);
        map.remove(&2, cx);
    });
    assert_shown_as(&map, &entries);
}

#[test]
fn tree_is_written_in_a_binary_format() {
    let tree = edited(|tree: &mut Tree<LwwRegister<u8>>, cx| {
        let top = tree.create(None, Position::Last, cx);
        let below = tree.create(Some(top), Position::Last, cx);
        tree.update(below, cx, |value, cx| value.set(7, cx));
    });
    assert_eq!(json(&tree), r#"[{"value":null,"children":[{"value":7}]}]"#);
    assert_eq!(postcard(&tree), b"\x01\x02\x05value\x01\x00\x08children\x01\x01\x05value\x01\x01\x07");
}

#[test]
fn replica_is_still_its_visible_value() {
    let mut hosts: Replica<AwSet<Serde<u32>>> = Replica::new(A);
    hosts.update(0, |hosts, cx| hosts.insert(Serde::new(7).unwrap(), cx));
    assert_shown_as(&hosts, &vec![7_u32]);
}

#[test]
fn dot_keeps_its_released_forms() {
    let dot = Dot::new(A, 3);
    assert_eq!(json(&dot), r#"{"replica":"A","seq":3}"#);
    let entries = vec![("replica".into(), A.to_string().into()), ("seq".into(), 3.into())];
    assert_eq!(cbor(&dot), ciborium::Value::Map(entries));
    // Release 0.5.0 wrote a CBOR map of indefinite length.
    let released = [b"\xbf\x67replica\x78\x24", A.to_string().as_bytes(), b"\x63seq\x03\xff"].concat();
    assert_eq!(ciborium::from_reader::<Dot, _>(&released[..]).unwrap(), dot);
}

#[test]
fn operations_and_spans_have_the_documented_forms() {
    let mut log = PoLog::new(A, 10);
    log.apply(0, MapOp::Update(1_u8, AwSetOp::Clear));
    let mut tagged = log.apply(0, MapOp::Update(1, AwSetOp::Remove(9_u8)));
    tagged.stamp = Hlc::from_bits(5);
    assert_eq!(
        json(&tagged),
        r#"{"dot":{"replica":"A","seq":2},"past":{"A":1},"stamp":"5","op":{"Update":[1,{"Remove":9}]}}"#
    );
    assert_eq!(postcard(&tagged.op), [0, 1, 1, 9]);
    assert_eq!(json(&Span { replica: A, after: 0, to: 3 }), r#"{"replica":"A","after":0,"to":3}"#);
}

#[test]
fn change_is_its_own_encoding() {
    let change = Replica::<PnCounter>::new(A).edit(0, |n, cx| n.add(1, cx));
    assert_eq!(postcard(&change), postcard(&change.to_bytes()));
    assert_eq!(cbor(&change), ciborium::Value::Bytes(change.to_bytes()));
}

/// A snapshot holds any bytes until it is loaded.
type AnyBytes = Snapshot<Replica<PnCounter>>;

#[test]
fn bytes_are_standard_base64_in_json() {
    let cases: [(&[u8], &str); 6] = [
        (b"", ""),
        (b"f", "Zg=="),
        (b"fo", "Zm8="),
        (b"foo", "Zm9v"),
        (b"foobar", "Zm9vYmFy"),
        (b"\xfb\xff\xbf\x00", "+/+/AA=="),
    ];
    for (bytes, text) in cases {
        let snapshot: AnyBytes = postcard::from_bytes(&postcard(&bytes)).unwrap();
        assert_eq!(serde_json::to_value(&snapshot).unwrap(), text);
        assert_eq!(serde_json::from_value::<AnyBytes>(text.into()).unwrap(), snapshot);
        assert!(snapshot.load(A).is_err());
    }
    for text in ["Z", "Zg", "Zg=", "Zh==", "Zm9=", "Z===", "====", "Zg==Zg==", "Zm 9", "Zm-_", "Zmé"] {
        assert!(serde_json::from_value::<AnyBytes>(text.into()).is_err(), "{text}");
    }
}
