//! [`AnyStore`]: stands in for any built-in state-based CRDT.

use crdt::Dot;
use crdt::codec::{Decode, DecodeError, Encode, Reader, TypeName, Writer};
use crdt::context::{CausalContext, DotRanges};
use crdt::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crdt::dots::{Changes, Cx, DotStore};
use crdt::flag::{DwFlag, EwFlag};
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::tree::Tree;
use serde::{Serialize, Serializer};

use super::element::{Element, Key, is_element};
use super::shape::Shape;

/// Lists the types with a check for each of their parameters, and forwards every method to them.
macro_rules! any_store {
    ($($name:ident: $type:ty [$($check:expr),*],)*) => {
        /// A value of the type that the last parameter of the current shape describes.
        #[derive(Clone, Default, PartialEq, Debug)]
        pub(super) enum AnyStore {
            /// The empty value of every type.
            #[default]
            Empty,
            /// A bounded counter that counts from zero, and its real lower bound.
            BoundedCounter(Box<BoundedCounter>, i64),
            $($name(Box<$type>),)*
        }

        impl AnyStore {
            /// Returns the empty value of a type, or `None` if the type is not built in.
            pub(super) fn new(shape: &Shape) -> Option<AnyStore> {
                match (shape.name(), shape.parameters()) {
                    ("BoundedCounter", [min]) => Some(AnyStore::BoundedCounter(Box::default(), min.name().parse().ok()?)),
                    $((stringify!($name), _) => shape.matches(&[$($check),*]).then(|| AnyStore::$name(Box::default())),)*
                    _ => None,
                }
            }

            fn decode_as(shape: &Shape, r: &mut Reader<'_>) -> Result<AnyStore, DecodeError> {
                Ok(match (shape.name(), shape.parameters()) {
                    ("BoundedCounter", [min]) => {
                        AnyStore::BoundedCounter(Box::new(Decode::decode(r)?), min.name().parse().unwrap_or(0))
                    }
                    $((stringify!($name), _) => AnyStore::$name(Box::new(Decode::decode(r)?)),)*
                    _ => return Err(r.invalid("unknown type of CRDT")),
                })
            }
        }

        impl DotStore for AnyStore {
            fn is_bottom(&self) -> bool {
                match self {
                    AnyStore::Empty => true,
                    AnyStore::BoundedCounter(value, _) => value.is_bottom(),
                    $(AnyStore::$name(value) => value.is_bottom(),)*
                }
            }

            fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
                match self {
                    AnyStore::Empty => {}
                    AnyStore::BoundedCounter(value, _) => value.for_each_dot(f),
                    $(AnyStore::$name(value) => value.for_each_dot(f),)*
                }
            }

            fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
                // The part without dots is the empty value of the same type.
                let empty_like = |value: &AnyStore| value.part(&DotRanges::default());
                match (&mut *self, other) {
                    (AnyStore::Empty, AnyStore::Empty) => {}
                    (AnyStore::Empty, _) => {
                        *self = empty_like(other);
                        self.join(ours, other, theirs, changes);
                    }
                    (_, AnyStore::Empty) => self.join(ours, &empty_like(self), theirs, changes),
                    (AnyStore::BoundedCounter(value, _), AnyStore::BoundedCounter(other, _)) => {
                        value.join(ours, other, theirs, changes);
                    }
                    $((AnyStore::$name(value), AnyStore::$name(other)) => value.join(ours, other, theirs, changes),)*
                    _ => {} // both were decoded from the same shape
                }
            }

            fn part(&self, wanted: &DotRanges) -> Self {
                match self {
                    AnyStore::Empty => AnyStore::Empty,
                    AnyStore::BoundedCounter(value, min) => AnyStore::BoundedCounter(Box::new(value.part(wanted)), *min),
                    $(AnyStore::$name(value) => AnyStore::$name(Box::new(value.part(wanted))),)*
                }
            }

            fn end(&mut self, cx: &mut Cx) -> bool {
                match self {
                    AnyStore::Empty | AnyStore::BoundedCounter(..) => false,
                    $(AnyStore::$name(value) => value.end(cx),)*
                }
            }
        }

        impl Encode for AnyStore {
            fn encode(&self, w: &mut Writer) {
                match self {
                    // Only counters and sets are edited, and they have their type by then.
                    AnyStore::Empty => {}
                    AnyStore::BoundedCounter(value, _) => value.encode(w),
                    $(AnyStore::$name(value) => value.encode(w),)*
                }
            }

            fn write_type_name(name: &mut TypeName) {
                Shape::write_last_parameter(name);
            }
        }

        impl Serialize for AnyStore {
            fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
                match self {
                    AnyStore::Empty => out.serialize_unit(),
                    AnyStore::BoundedCounter(value, min) => value.get().saturating_add(*min).serialize(out),
                    $(AnyStore::$name(value) => value.serialize(out),)*
                }
            }
        }
    };
}

any_store! {
    GCounter: GCounter [],
    OrCounter: OrCounter [],
    PnCounter: PnCounter [],
    EwFlag: EwFlag [],
    DwFlag: DwFlag [],
    LwwRegister: LwwRegister<Element> [is_element],
    MvRegister: MvRegister<Element> [is_element],
    MaxRegister: MaxRegister<Element> [is_element],
    MinRegister: MinRegister<Element> [is_element],
    AwSet: AwSet<Element> [is_element],
    RwSet: RwSet<Element> [is_element],
    GSet: GSet<Element> [is_element],
    TwoPhaseSet: TwoPhaseSet<Element> [is_element],
    LwwSet: LwwSet<Element> [is_element],
    Log: Log<Element> [is_element],
    LwwMap: LwwMap<Key, Element<1>> [is_element, is_element],
    OrMap: OrMap<Key, AnyStore> [is_element, is_store],
    GMap: GMap<Key, AnyStore> [is_element, is_store],
    Tree: Tree<AnyStore> [is_store],
}

/// Whether a shape is that of a built-in state-based CRDT.
pub(super) fn is_store(shape: &Shape) -> bool {
    AnyStore::new(shape).is_some()
}

impl Decode for AnyStore {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let shape = Shape::last_parameter().ok_or_else(|| r.invalid("unknown type of CRDT"))?;
        shape.enter(|| AnyStore::decode_as(&shape, r))
    }
}
