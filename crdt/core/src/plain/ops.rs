//! Serde for operations, in the forms that serde derives.
//!
//! Each type here mirrors the public one of its name. Binary formats write a variant as its position, so a new
//! variant must go last.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::clock::version::VersionVector;
use crate::hlc::Hlc;
use crate::id::Dot;
use crate::ops::{causal, oplog};

#[derive(Serialize, Deserialize)]
#[serde(remote = "causal::Tagged", deny_unknown_fields)]
struct Tagged<O> {
    dot: Dot,
    past: VersionVector,
    #[serde(with = "stamp")]
    stamp: Hlc,
    op: O,
}

/// JavaScript rounds a number of this size, after which replicas would order the operations differently. A
/// human-readable format therefore gets its digits as a string.
mod stamp {
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    use crate::hlc::Hlc;

    pub(super) fn serialize<Out: Serializer>(stamp: &Hlc, out: Out) -> Result<Out::Ok, Out::Error> {
        if out.is_human_readable() { out.collect_str(&stamp.to_bits()) } else { stamp.serialize(out) }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Hlc, D::Error> {
        if from.is_human_readable() { from.deserialize_any(Digits) } else { Hlc::deserialize(from) }
    }

    struct Digits;

    impl de::Visitor<'_> for Digits {
        type Value = Hlc;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a timestamp as a string of digits")
        }

        fn visit_str<E: de::Error>(self, digits: &str) -> Result<Hlc, E> {
            digits.parse().map(Hlc::from_bits).map_err(E::custom)
        }

        /// Inside a tagged enum, serde presents a binary format as human-readable.
        fn visit_u64<E: de::Error>(self, bits: u64) -> Result<Hlc, E> {
            Ok(Hlc::from_bits(bits))
        }
    }
}

impl<O: Serialize> Serialize for causal::Tagged<O> {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        Tagged::serialize(self, out)
    }
}

impl<'de, O: Deserialize<'de>> Deserialize<'de> for causal::Tagged<O> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let tagged = Tagged::deserialize(from)?;
        if tagged.past.get(tagged.dot.replica) + 1 != tagged.dot.seq {
            return Err(de::Error::custom("an operation does not follow its author's previous event"));
        }
        Ok(tagged)
    }
}

/// Implements the traits for each operation type through its mirror.
macro_rules! through_mirror {
    ($($name:ident $(<$($parameter:ident),+>)?),* $(,)?) => { $(
        impl<$($($parameter: Serialize),+)?> Serialize for oplog::$name<$($($parameter),+)?> {
            fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
                $name::serialize(self, out)
            }
        }

        impl<'de, $($($parameter: Deserialize<'de>),+)?> Deserialize<'de> for oplog::$name<$($($parameter),+)?> {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                $name::deserialize(from)
            }
        }
    )* };
}

through_mirror! {
    Add, Append<T>, Insert<E>, LwwWrite<T>, MvWrite<T>, MaxWrite<T>, MinWrite<T>,
    AwSetOp<E>, RwSetOp<E>, LwwSetOp<E>, TwoPhaseOp<E>, EwFlagOp, DwFlagOp, LwwMapOp<K, T>, MapOp<K, O>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::Add")]
struct Add(i64);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::Insert")]
struct Insert<E>(E);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::Append")]
struct Append<T>(T);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::LwwWrite")]
struct LwwWrite<T>(T);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::MvWrite")]
struct MvWrite<T>(T);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::MaxWrite")]
struct MaxWrite<T>(T);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::MinWrite")]
struct MinWrite<T>(T);

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::AwSetOp")]
enum AwSetOp<E> {
    Insert(E),
    Remove(E),
    Clear,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::RwSetOp")]
enum RwSetOp<E> {
    Insert(E),
    Remove(E),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::LwwSetOp")]
enum LwwSetOp<E> {
    Insert(E),
    Remove(E),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::TwoPhaseOp")]
enum TwoPhaseOp<E> {
    Insert(E),
    Remove(E),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::EwFlagOp")]
enum EwFlagOp {
    Enable,
    Disable,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::DwFlagOp")]
enum DwFlagOp {
    Enable,
    Disable,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::LwwMapOp")]
enum LwwMapOp<K, T> {
    Put(K, T),
    Remove(K),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "oplog::MapOp")]
enum MapOp<K, O> {
    Update(K, O),
    Remove(K),
}
