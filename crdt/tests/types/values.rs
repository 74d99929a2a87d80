//! Ordinary values have one encoding each, and travel in states, deltas and operations.
#![allow(clippy::disallowed_types)] // hash tables are among those values

use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, LinkedList, VecDeque};
use std::fmt::Debug;
use std::num::{NonZero, Saturating, Wrapping};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crdt::causal::Tagged;
use crdt::codec::{Decode, DecodeError, Encode, Ordered, Reader, TypeName, Writer, from_bytes, to_bytes};
use crdt::oplog::{LwwWrite, PoLog};
use crdt::register::LwwRegister;
use crdt::replica::{Change, Replica};
use crdt::set::AwSet;
use crdt::traits::OpCrdt;
use crdt::{Serde, VersionVector};
use proptest::prelude::*;
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::support::id;

type Register<T> = Replica<LwwRegister<T>>;

fn body<T: Encode>(value: &T) -> Vec<u8> {
    let mut w = Writer::new();
    value.encode(&mut w);
    w.into_body()
}

fn read<T: Decode>(body: &[u8]) -> Result<T, DecodeError> {
    T::decode(&mut Reader::new(body, &[]))
}

fn assert_travels<T: Encode + Decode + Clone + PartialEq + Debug>(value: &T) {
    let mut writer = Register::<T>::new(id(1));
    let operation = writer.edit(1, |register, cx| register.set(value.clone(), cx));
    let loaded = Register::<T>::load(&writer.save(), id(2)).unwrap();
    assert_eq!(loaded.value().get(), Some(value));
    for change in [operation, writer.delta_since(&VersionVector::default())] {
        let mut reader = Register::<T>::new(id(2));
        reader.apply(&Change::from_bytes(&change.to_bytes()).unwrap());
        assert_eq!(reader.value().get(), Some(value));
    }

    let mut sender = PoLog::<LwwWrite<T>>::new(id(1), 1_000);
    let sent = sender.apply(1, LwwWrite(value.clone()));
    let received: Tagged<LwwWrite<T>> = from_bytes(&to_bytes(&sent)).unwrap();
    let mut receiver = PoLog::<LwwWrite<T>>::new(id(2), 1_000);
    receiver.effect(&received).unwrap();
    assert_eq!(receiver.value(), sender.value());
}

/// Damages one byte. Whatever is still accepted must be what the encoder would write.
fn assert_canonical<T: Encode + Decode>(value: &T, (at, byte): (usize, u8)) {
    let mut bytes = body(value);
    assert_eq!(body(&read::<T>(&bytes).unwrap()), bytes);
    let at = at % bytes.len();
    bytes[at] = byte;
    let mut r = Reader::new(&bytes, &[]);
    if let Ok(other) = T::decode(&mut r) {
        assert_eq!(body(&other), &bytes[..r.position()]);
    }
}

macro_rules! encodings {
    ($($name:ident: $values:expr,)+) => {$(
        proptest! {
            #[test]
            fn $name(value in $values, damage in any::<(usize, u8)>()) {
                assert_travels(&value);
                assert_canonical(&value, damage);
            }
        }
    )+};
}

encodings! {
    integers: any::<(i8, i16, i32, i128, isize, u16, u128, usize, char)>(),
    wrapped_integers: (1..i32::MAX).prop_map(|n| (NonZero::new(n).unwrap(), Wrapping(n), Saturating(n))),
    floats: (prop::num::f32::ANY, prop::num::f64::ANY).prop_map(|(a, b)| (Ordered::new(a), Ordered::new(b))),
    durations: (any::<u64>(), 0..1_000_000_000_u32).prop_map(|(seconds, nanos)| Duration::new(seconds, nanos)),
    uuids: any::<u128>().prop_map(Uuid::from_u128),
    arrays: any::<([u8; 16], [String; 2], [i8; 0])>(),
    lists: any::<(Vec<Option<i32>>, Vec<()>, VecDeque<u8>, LinkedList<i16>)>(),
    sorted_collections: any::<(BTreeSet<i8>, BTreeMap<u8, bool>)>(),
    hashed_collections: any::<(HashSet<i8>, HashMap<u8, bool>)>(),
    pointers: any::<(Box<i32>, Rc<String>, Arc<u16>)>(),
    slices: any::<(String, Vec<i8>)>().prop_map(|(text, list)| (text.into_boxed_str(), list.into_boxed_slice())),
    serde_maps: any::<HashMap<(u8, bool), i32>>().prop_map(|map| Serde::new(map).unwrap()),
    serde_json_values: any::<(String, i64, f64)>().prop_map(|it| Serde::new(json!({"b": it, "aa": null})).unwrap()),
}

proptest! {
    #[test]
    fn heaps(heap in any::<BinaryHeap<i8>>(), damage in any::<(usize, u8)>()) {
        assert_canonical(&heap, damage);
        assert_eq!(body(&heap), body(&heap.into_sorted_vec()));
    }

    #[test]
    fn hash_order_does_not_reach_the_bytes(hashed in any::<HashMap<i16, u8>>()) {
        let sorted = BTreeMap::from_iter(hashed.clone());
        assert_eq!(body(&hashed), body(&sorted));
        assert_eq!(body(&Serde::new(hashed).unwrap()), body(&Serde::new(sorted).unwrap()));
    }
}

#[test]
fn bytes_are_fixed() {
    assert_eq!(body(&vec![1_u8, 200]), [2, 1, 200]);
    assert_eq!(body(&(-2_i32, 300_usize, 'a', -1_i128)), [3, 0xac, 2, 97, 1, 0]);
    assert_eq!(body(&-f32::NAN), [0, 0, 0xc0, 0x7f]);
    assert_eq!(body(&(Duration::new(1, 2), [3_u8, 4], vec![(); 2])), [1, 2, 3, 4, 2, 0, 0]);
    assert_eq!(body(&Serde::new(-f64::NAN).unwrap()), [3, 0xf9, 0x7e, 0]);
}

#[test]
fn names_are_fixed() {
    assert_eq!(TypeName::of::<(Vec<u8>, Uuid, Duration)>(), "(Vec<u8>, Uuid, Duration)");
    assert_eq!(TypeName::of::<HashMap<Box<str>, Ordered<f64>>>(), "BTreeMap<String, f64>");
    assert_eq!(TypeName::of::<[(i32, Serde<Json>); 2]>(), "Array<(i32, Serde), 2>");
}

#[test]
fn bytes_that_are_never_written_are_refused() {
    assert!(read::<i8>(&body(&128_i64)).is_err());
    assert!(read::<char>(&body(&0xd800_u32)).is_err());
    assert!(read::<NonZero<u8>>(&[0]).is_err());
    assert!(read::<f64>(&[0xff; 8]).is_err());
    assert!(read::<Duration>(&body(&(u64::MAX, 1_000_000_000_u32))).is_err());
    assert!(read::<BTreeSet<u8>>(&[2, 1, 1]).is_err());
    assert!(read::<HashMap<u8, u8>>(&[2, 1, 0, 1, 1]).is_err());
    assert!(read::<Serde<u8>>(&[2, 0x18, 1]).is_err());
    assert!(read::<Serde<u8>>(&[2, 1, 1]).is_err());
}

#[test]
fn counts_are_bounded_by_the_input() {
    assert!(read::<Vec<()>>(&body(&u64::MAX)).is_err());
    for header in [0x5b_u8, 0x7b, 0x9b, 0xbb] {
        assert!(read::<Serde<Json>>(&body(&(9_u8, header, [0x7f_u8; 8]))).is_err());
    }
}

#[test]
fn recursion_is_bounded() {
    #[derive(crdt::Encode, crdt::Decode, Clone, PartialEq, Debug)]
    enum Term {
        Zero,
        Sum(Vec<Term>),
        Not(Box<Term>),
    }
    assert_travels(&Term::Sum(vec![Term::Not(Box::new(Term::Zero))]));
    for variant in [1, 2] {
        assert!(matches!(read::<Term>(&vec![variant; 100_000]), Err(DecodeError::Limit { .. })));
    }
    for array_or_tag in [0x81_u8, 0xc6] {
        assert!(read::<Serde<Json>>(&body(&vec![array_or_tag; 100_000])).is_err());
    }
}

#[test]
fn registers_of_bare_floats_converge() {
    for (earlier, later) in [(1.0, -f64::NAN), (f64::NAN, 1.0), (0.0, -0.0), (-0.0, 0.0)] {
        let mut a = Register::<f64>::new(id(1));
        let mut b = Register::<f64>::new(id(2));
        let from_a = a.edit(1, |register, cx| register.set(earlier, cx));
        let from_b = b.edit(2, |register, cx| register.set(later, cx));
        a.apply(&Change::from_bytes(&from_b.to_bytes()).unwrap());
        b.apply(&Change::from_bytes(&from_a.to_bytes()).unwrap());
        assert_eq!(to_bytes(a.value()), to_bytes(b.value()));
        assert_eq!(body(a.value().get().unwrap()), body(&later));
    }
}

#[test]
fn a_set_orders_floats_totally() {
    type Floats = Replica<AwSet<Ordered<f64>>>;
    let mut floats = Floats::new(id(1));
    for float in [f64::NAN, 0.0, -f64::NAN, f64::INFINITY, -0.0, -1.0] {
        floats.update(1, |set, cx| set.insert(Ordered::new(float), cx));
    }
    let loaded = Floats::load(&floats.save(), id(2)).unwrap();
    let shown: Vec<String> = loaded.value().iter().map(ToString::to_string).collect();
    assert_eq!(shown, ["-1", "-0", "0", "inf", "NaN"]);
}

#[test]
fn an_old_app_keeps_serde_members_whose_variants_it_does_not_know() {
    #[derive(serde::Serialize, serde::Deserialize)]
    enum Old {
        Violet,
        #[serde(other)]
        Unknown,
    }
    let new = BTreeSet::from(["Mint", "Teal", "Violet"].map(|name| Serde::new(name.to_owned()).unwrap()));
    let old = read::<BTreeSet<Serde<Old>>>(&body(&new)).unwrap();
    assert_eq!(body(&old), body(&new));
}
