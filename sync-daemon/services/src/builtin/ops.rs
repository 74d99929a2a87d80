//! [`AnyOp`]: stands in for an operation of any built-in operation-based CRDT.

use std::cmp::Ordering;

use crdt::codec::{Decode, DecodeError, Encode, Reader, TypeName, Writer};
use crdt::oplog::{
    Add, Append, AwSetOp, DwFlagOp, EwFlagOp, Insert, LwwMapOp, LwwSetOp, LwwWrite, MapOp, MaxWrite,
    MinWrite, MvWrite, PureOp, RwSetOp, TwoPhaseOp,
};
use serde::Serialize;

use super::element::{Element, Key, is_element};
use super::shape::Shape;

/// Lists the operations with a check for each of their parameters, and forwards every method to them.
macro_rules! any_op {
    ($($name:ident: $type:ty [$($check:expr),*],)*) => {
        /// An operation of the type that the last parameter of the current shape describes.
        #[derive(Clone, PartialEq, Debug)]
        pub(super) enum AnyOp {
            $($name(Box<$type>),)*
        }

        /// What such operations evaluate to.
        #[derive(Serialize)]
        #[serde(untagged)]
        pub(super) enum AnyValue {
            Unknown,
            $($name(Box<<$type as PureOp>::Value>),)*
        }

        /// Whether a shape is that of a built-in operation.
        pub(super) fn is_op(shape: &Shape) -> bool {
            match shape.name() {
                $(stringify!($name) => shape.matches(&[$($check),*]),)*
                _ => false,
            }
        }

        /// This is not generic over the iterator, because maps make it recursive.
        fn eval(shape: &Shape, ops: &[&AnyOp]) -> AnyValue {
            match shape.name() {
                $(stringify!($name) => {
                    let ops = ops.iter().filter_map(|op| if let AnyOp::$name(op) = op { Some(&**op) } else { None });
                    AnyValue::$name(Box::new(<$type>::eval(ops)))
                })*
                _ => AnyValue::Unknown,
            }
        }

        impl PureOp for AnyOp {
            type Value = AnyValue;

            fn is_overridden_by(&self, newer: &Self) -> bool {
                match (self, newer) {
                    $((AnyOp::$name(op), AnyOp::$name(newer)) => op.is_overridden_by(newer),)*
                    _ => false, // both were decoded from the same shape
                }
            }

            fn compare_keys(&self, other: &Self) -> Ordering {
                match (self, other) {
                    $((AnyOp::$name(op), AnyOp::$name(other)) => op.compare_keys(other),)*
                    _ => Ordering::Equal,
                }
            }

            fn keeps_total(&self) -> bool {
                match self {
                    $(AnyOp::$name(op) => op.keeps_total(),)*
                }
            }

            /// A document is never compacted, so this serves only its totals.
            fn compact(stable: Vec<Self>, others: &[&Self]) -> Vec<Self> {
                match stable.first() {
                    $(Some(AnyOp::$name(_)) if others.is_empty() => {
                        let ops = stable.into_iter().filter_map(|op| if let AnyOp::$name(op) = op { Some(*op) } else { None });
                        let left = <$type>::compact(ops.collect(), &[]);
                        left.into_iter().map(|op| AnyOp::$name(Box::new(op))).collect()
                    })*
                    _ => stable,
                }
            }

            fn overrides_nothing(&self) -> bool {
                match self {
                    $(AnyOp::$name(op) => op.overrides_nothing(),)*
                }
            }

            fn is_done_at_once(&self) -> bool {
                match self {
                    $(AnyOp::$name(op) => op.is_done_at_once(),)*
                }
            }

            fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> AnyValue {
                let ops: Vec<&AnyOp> = ops.collect();
                Shape::last_parameter().map_or(AnyValue::Unknown, |shape| shape.enter(|| eval(&shape, &ops)))
            }
        }

        impl Encode for AnyOp {
            fn encode(&self, w: &mut Writer) {
                match self {
                    $(AnyOp::$name(op) => op.encode(w),)*
                }
            }

            fn write_type_name(name: &mut TypeName) {
                Shape::write_last_parameter(name);
            }
        }

        impl Decode for AnyOp {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                let shape = Shape::last_parameter().ok_or_else(|| r.invalid("unknown type of operation"))?;
                shape.enter(|| match shape.name() {
                    $(stringify!($name) => Ok(AnyOp::$name(Box::new(Decode::decode(r)?))),)*
                    _ => Err(r.invalid("unknown type of operation")),
                })
            }
        }
    };
}

any_op! {
    Add: Add [],
    EwFlagOp: EwFlagOp [],
    DwFlagOp: DwFlagOp [],
    LwwWrite: LwwWrite<Element> [is_element],
    MvWrite: MvWrite<Element> [is_element],
    MaxWrite: MaxWrite<Element> [is_element],
    MinWrite: MinWrite<Element> [is_element],
    AwSetOp: AwSetOp<Element> [is_element],
    RwSetOp: RwSetOp<Element> [is_element],
    Insert: Insert<Element> [is_element],
    TwoPhaseOp: TwoPhaseOp<Element> [is_element],
    LwwSetOp: LwwSetOp<Element> [is_element],
    Append: Append<Element> [is_element],
    LwwMapOp: LwwMapOp<Key, Element<1>> [is_element, is_element],
    MapOp: MapOp<Key, AnyOp> [is_element, is_op],
}
