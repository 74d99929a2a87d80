//! Strategies for plain values, for property tests. The module `crdt::strategy` re-exports them.

use proptest::collection::{btree_map, vec};
use proptest::prelude::{Just, Strategy, any, prop_oneof};

use crate::{Scalar, Value};

/// Plain values of every kind, odd numbers and odd characters among them.
///
/// ```
/// use crdt::codec::{from_bytes, to_bytes};
/// use proptest::prelude::*;
/// proptest!(|(a in crdt::strategy::scalars())| {
///     prop_assert_eq!(from_bytes::<crdt::doc::Scalar>(&to_bytes(&a)).unwrap(), a);
/// });
/// ```
pub fn scalars() -> impl Strategy<Value = Scalar> + Clone {
    prop_oneof![
        Just(Scalar::Null),
        any::<bool>().prop_map(Scalar::from),
        any::<i64>().prop_map(Scalar::from),
        proptest::num::f64::ANY.prop_map(Scalar::from),
        any::<String>().prop_map(Scalar::from),
        vec(any::<u8>(), 0..8).prop_map(Scalar::from),
    ]
}

/// Plain data, up to four levels deep.
///
/// ```
/// use proptest::prelude::*;
/// proptest!(|(a in crdt::strategy::values())| prop_assert_eq!(a.pointer(""), Some(&a)));
/// ```
pub fn values() -> impl Strategy<Value = Value> + Clone {
    scalars().prop_map(Value::Scalar).prop_recursive(4, 32, 4, |below| {
        prop_oneof![
            vec(below.clone(), 0..4).prop_map(Value::List),
            btree_map(any::<String>(), below, 0..4).prop_map(Value::Map),
        ]
    })
}

crdt_core::default_strategies! {
    Scalar: scalars();
    Value: values();
}
