//! Writing and reading whole values: `put_value`, `hydrate`, JSON, and the conversions of `put`.

use std::collections::{BTreeMap, BTreeSet};

use crdt::doc::schema::{Map, Register, Set};
use crdt::doc::{Scalar, Shape, Value, ValueError, ValueErrorKind};
use crdt::{Doc, Replicated};
use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{doc, id};

/// Values with few distinct keys and scalars, so that two of them have much in common.
pub(crate) fn values() -> impl Strategy<Value = Value> {
    let keys = prop::sample::select(vec!["id", "a", "t", "", "/~", "-", "$bytes", "$$bytes", "$float"]);
    let floats = prop::sample::select(vec![0.0, -0.0, 1.0, 1e300, f64::NAN, f64::NEG_INFINITY]);
    let scalars = prop_oneof![
        Just(Value::from(Scalar::Null)),
        any::<bool>().prop_map(Value::from),
        prop::sample::select(vec![0, 1, 2, 3, i64::MIN, i64::MAX]).prop_map(Value::from),
        floats.prop_map(Value::from),
        "[ab👋 ]{0,6}|NaN".prop_map(Value::from),
        prop::collection::vec(any::<u8>(), 0..3).prop_map(Value::from),
    ];
    scalars.prop_recursive(4, 40, 6, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(Value::List),
            prop::collection::btree_map(keys.clone().prop_map(String::from), inner, 0..4)
                .prop_map(Value::Map),
        ]
    })
}

fn nested(levels: usize) -> Json {
    (0..levels).fold(json!(1), |inner, _| Json::Array(vec![inner]))
}

/// The error of a write, which must have left the document as it was.
fn refused<T: Serialize>(doc: &mut Doc, path: &str, value: &T) -> ValueError {
    let before = doc.save();
    let error = doc.transact(1, |tx| tx.put_value(path, value)).unwrap_err();
    assert_eq!(doc.transact(1, |tx| tx.reconcile(path, value)), Err(error.clone()));
    assert_eq!(doc.save(), before);
    error
}

proptest! {
    #[test]
    fn a_value_replaces_any_other_and_reaches_peers_and_files(old in values(), new in values()) {
        let (mut a, mut b) = (doc(1), doc(2));
        a.transact(0, |tx| tx.put_value("/x/y", &old)).unwrap();
        a.transact(1, |tx| tx.put_value("/x/y", &new)).unwrap();
        b.merge(&a).unwrap();
        for doc in [&a, &b, &Doc::load(&a.save(), id(3)).unwrap()] {
            prop_assert_eq!(&doc.hydrate::<Value>("/x/y").unwrap(), &new);
        }
    }

    #[test]
    fn every_value_survives_json(value in values()) {
        let json = value.to_json().unwrap();
        prop_assert_eq!(&Value::from_json(&json).unwrap(), &value);
        prop_assert_eq!(&Value::parse_json(&json.to_string()).unwrap(), &value);
    }
}

#[test]
fn json_keeps_empty_values_and_unusual_keys() {
    let json = json!({
        "map": {}, "list": [], "null": null, "string": "", "inside": [[], {}, null, {"a": {"b": []}}],
        "a/b": 1, "~0": 2, "": {"": 3}, "limits": [i64::MIN, i64::MAX, 1.0],
    });
    let mut a = doc(1);
    a.transact(0, |tx| tx.put_value("", &json)).unwrap();
    assert_eq!(a.hydrate::<Json>("").unwrap(), json);
    assert_eq!(a.to_string(), json.to_string());
    assert_eq!(["/a~1b", "/~00", "//"].map(|path| a.hydrate::<u8>(path).unwrap()), [1, 2, 3]);
    a.transact(1, |tx| tx.put_value("", &json!({"only": true}))).unwrap();
    assert_eq!(a.to_string(), r#"{"only":true}"#);
}

#[test]
fn json_that_resembles_a_tag_is_kept() {
    for json in
        [json!({"$bytes": "FF"}), json!({"$bytes": 1}), json!({"$$bytes": "ff"}), json!({"$float": "1"})]
    {
        let value = Value::from_json(&json).unwrap();
        assert!(value.as_map().is_some(), "{json}");
        assert_eq!(value.to_json().unwrap(), json);
    }
}

#[test]
fn integers_beyond_i64_are_refused() {
    for digits in ["9223372036854775808", "18446744073709551616", "-9223372036854775809", &"9".repeat(40)] {
        let text = format!(r#"{{"s": "\"99999999999999999999", "a\/b": [1.5e30, {{}}, {digits}]}}"#);
        let error = Value::parse_json(&text).unwrap_err();
        assert_eq!(
            (error.path(), error.kind()),
            ("/a~1b/2", &ValueErrorKind::IntegerOutOfRange(digits.into()))
        );
    }
    assert!(serde_json::from_str::<Value>("18446744073709551615").is_err());
    assert_eq!(Value::from_json(&json!([u64::MAX])).unwrap_err().path(), "/0");
    assert_eq!(refused(&mut doc(1), "/x", &json!({"a": 1, "b": u64::MAX})).path(), "/x/b");
    assert_eq!(refused(&mut doc(1), "x", &(1, i128::MIN)).path(), "/x/1");
}

#[test]
fn hydrating_refuses_what_it_would_lose() {
    let mut a = doc(1);
    a.transact(0, |tx| {
        tx.put("nan", f64::NAN);
        tx.put("bytes", b"hi");
        tx.put("odd", (1_i64 << 53) + 1);
        tx.put("huge", 1e300);
    });
    assert!(a.hydrate::<f64>("nan").unwrap().is_nan());
    assert_eq!(a.hydrate::<Vec<u8>>("bytes").unwrap(), b"hi");
    for path in ["nan", "bytes"] {
        assert!(a.hydrate::<Json>(path).unwrap_err().to_string().contains("to_json"));
    }
    assert!(a.hydrate::<f64>("odd").is_err() && a.hydrate::<u32>("odd").is_err());
    assert!(a.hydrate::<f32>("huge").is_err());
}

#[test]
fn the_deepest_value_syncs_and_a_deeper_one_is_refused() {
    let in_maps = |leaf| (1..Doc::MAX_DEPTH).fold(leaf, |inner, _| json!({"k": inner}));
    for deepest in
        [nested(Doc::MAX_DEPTH - 1), in_maps(json!({})), in_maps(json!([])), in_maps(json!("text"))]
    {
        let (mut a, mut b) = (doc(1), doc(2));
        a.transact(0, |tx| tx.put_value_with("x", &deepest, &Shape::new().text("/**"))).unwrap();
        b.merge(&a).unwrap();
        assert_eq!(Doc::load(&b.save(), b.author()).unwrap().hydrate::<Json>("x").unwrap(), deepest);
        let error = refused(&mut a, "/y/z", &deepest);
        assert_eq!(error.kind(), &ValueErrorKind::TooDeep { limit: Doc::MAX_DEPTH });
    }
    let too_deep = ValueErrorKind::TooDeep { limit: Doc::MAX_DEPTH };
    assert_eq!(refused(&mut doc(1), "x", &nested(1_000)).kind(), &too_deep);
    assert_eq!(refused(&mut doc(1), &"/k".repeat(100_000), &1).kind(), &too_deep);
}

#[test]
fn unbounded_nesting_is_an_error() {
    struct Endless;
    impl Serialize for Endless {
        fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
            out.serialize_some(self)
        }
    }
    assert!(matches!(refused(&mut doc(1), "x", &Endless).kind(), ValueErrorKind::TooDeep { .. }));
    assert!(Value::parse_json(&"[".repeat(100_000)).is_err());
    assert!(Value::from_json(&nested(1_000)).is_err());
    assert!(Value::deserialize(&nested(1_000)).is_err());
    let deep = Value::deserialize(&nested(500)).unwrap();
    assert!(deep.to_json().is_err() && deep.hydrate::<Json>().is_err());
}

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone)]
enum Figure {
    Dot,
    Circle(f32),
    Line(i8, i8),
    Square { side: u64 },
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Everything {
    figures: Vec<Figure>,
    by_number: BTreeMap<u64, char>,
    optional: (Option<String>, Option<bool>, ()),
    #[serde(flatten)]
    rest: BTreeMap<String, usize>,
}

#[test]
fn serde_types_take_the_same_form_as_in_json() {
    let value = Everything {
        figures: vec![Figure::Dot, Figure::Circle(0.1), Figure::Line(-1, 1), Figure::Square { side: 2 }],
        by_number: [(7, 'é'), (u64::MAX, 'x')].into(),
        optional: (None, Some(false), ()),
        rest: [("other".into(), 5)].into(),
    };
    let mut a = doc(1);
    a.transact(0, |tx| tx.put_value("/all", &value)).unwrap();
    assert_eq!(a.hydrate::<Everything>("/all").unwrap(), value);
    assert_eq!(a.hydrate::<Json>("/all").unwrap(), serde_json::to_value(&value).unwrap());
    assert_eq!(a.transact(1, |tx| tx.map("all").hydrate("/figures/1")), Ok(Figure::Circle(0.1)));
}

#[test]
fn read_errors_name_the_path_and_the_cause() {
    let mut a = doc(1);
    a.transact(0, |tx| {
        tx.put_value("", &json!({"a": ["Dot", {"Square": {"side": "wide"}}], "b": {"Square": {}}}))
    })
    .unwrap();
    let message = |path| a.hydrate::<Vec<Figure>>(path).unwrap_err().to_string();
    assert_eq!(message("a"), r#"at /a/1/Square/side: invalid type: string "wide", expected u64"#);
    assert_eq!(message("/c/d"), "at /c/d: there is no value");
    assert_eq!(a.hydrate::<Figure>("b").unwrap_err().to_string(), "at /b/Square: missing field `side`");
    assert_eq!(
        a.hydrate::<(Figure,)>("a").unwrap_err().to_string(),
        "at /a: invalid length 2, expected 1 elements"
    );
    assert_eq!(a.hydrate::<Option<Figure>>("c"), Ok(None));
}

#[test]
fn paths_lead_through_maps_lists_and_trees() {
    let mut a = doc(1);
    a.transact(0, |tx| {
        tx.put_value("/rows/-", &json!({"cells": [1]}))?;
        tx.put_value("/rows/0/cells/1", &2)?;
        tx.put_value("/rows/0/cells/0", &[0])?;
        tx.tree("tree").create(None, crdt::tree::Position::Last);
        tx.put_value("/tree/0/data/title", "Intro")?;
        tx.map("form").put_value("a/b", &true)
    })
    .unwrap();
    assert_eq!(a.hydrate::<Json>("/rows").unwrap(), json!([{"cells": [[0], 2]}]));
    assert_eq!(a.get("/tree/0/data/title"), Some("Intro".into()));
    assert_eq!(a.get("/form/a~1b"), Some(true.into()));
    for (path, at, kind) in [
        ("/rows/2", "/rows/2", ValueErrorKind::NoSuchElement { len: 1 }),
        ("/rows/first/x", "/rows/first", ValueErrorKind::NoSuchElement { len: 1 }),
        ("/tree/1/data/x", "/tree/1", ValueErrorKind::NoSuchElement { len: 1 }),
        ("/rows/0/cells/1/x", "/rows/0/cells/1", ValueErrorKind::NotAContainer),
        ("/form/a~1b/x", "/form/a~1b", ValueErrorKind::NotAContainer),
        ("", "", ValueErrorKind::NotAMap),
    ] {
        let error = refused(&mut a, path, &1);
        assert_eq!((error.path(), error.kind()), (at, &kind));
    }
}

#[test]
fn put_takes_more_types_and_literals_keep_theirs() {
    let mut a = doc(1);
    a.transact(0, |tx| {
        tx.put("a", 1);
        tx.put("b", 0.1);
        tx.put("c", 2_u64);
        tx.put("d", "abc".len());
        tx.put("e", 0.5_f32);
        tx.put("f", &[1_u8, 2][..]);
        tx.put("g", Some("x"));
        tx.put("h", None::<i64>);
        tx.put("i", u64::MAX);
    });
    let json = r#"{"a":1,"b":0.1,"c":2,"d":3,"e":0.5,"f":{"$bytes":"0102"},"g":"x","h":null,"i":"18446744073709551615"}"#;
    assert_eq!(a.to_string(), json);
    assert_eq!((a.root("i").read(), a.hydrate("i")), (Some(u64::MAX), Ok(u64::MAX)));
    assert_eq!(u64::try_from(Value::from("7")), Err("7".into()));
}

#[test]
fn schemas_take_more_types() {
    let mut a = doc(1);
    let numbers = [0, i64::MAX as u64, i64::MAX as u64 + 1, u64::MAX];
    a.transact(0, |tx| {
        for n in numbers {
            tx.edit_as::<Map<Set<u64>>>().entry("ids").insert(n);
        }
        tx.edit_as::<Map<Register<usize>>>().entry("len").set(3_usize);
        tx.edit_as::<Map<Register<f32>>>().entry("ratio").set(0.1_f32);
        tx.edit_as::<Map<Register<Vec<u8>>>>().entry("bytes").set(&[1_u8][..]);
        tx.edit_as::<Map<Register<Option<i64>>>>().entry("due").set(None);
    });
    let ids: BTreeSet<u64> = a.read_as::<Map<Set<u64>>>().get("ids").unwrap().iter().collect();
    assert_eq!(ids, numbers.into());
    assert_eq!(a.read_as::<Map<Register<usize>>>().get("len").unwrap().get(), Some(3));
    assert_eq!(a.read_as::<Map<Register<f32>>>().get("ratio").unwrap().get(), Some(0.1));
    assert_eq!(a.get("bytes"), Some(vec![1].into()));
    let optional = |key| a.read_as::<Map<Register<Option<i64>>>>().get(key).unwrap().get();
    assert_eq!(["due", "len", "ratio"].map(optional), [Some(None), Some(Some(3)), None]);
    assert_eq!(a.version().total(), 8);
}
