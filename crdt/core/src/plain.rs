//! Serde support for the clocks and the data types. The module `crdt::plain` describes it.

mod base64;
mod bytes;
mod ops;
mod snapshot;

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::de::{self, Deserialize, Deserializer};
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::dvv::DottedVersionVector;
use crate::clock::matrix::MatrixClock;
use crate::clock::version::VersionVector;
use crate::codec::Ordered;
use crate::dots::DotStore;
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId, Span};
use crate::replica::Replica;
use crate::types::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crate::types::flag::{DwFlag, EwFlag};
use crate::types::log::Log;
use crate::types::map::{GMap, LwwMap, OrMap};
use crate::types::one_of::{OneOf, Variants};
use crate::types::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crate::types::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crate::types::tree::{NodeId, Tree};

pub use snapshot::Snapshot;

/// The length to announce for a map. Binary formats such as postcard need it. Others get none, because a
/// document treats a map of unknown length differently.
#[doc(hidden)]
pub fn map_len(out: &impl Serializer, len: usize) -> Option<usize> {
    (!out.is_human_readable()).then_some(len)
}

/// One line for each type: its bounds, and what it is as plain data.
#[doc(hidden)]
#[macro_export]
macro_rules! shown {
    ($([$($bounds:tt)*] $type:ty: |$value:ident, $out:ident| $show:expr;)*) => {
        $(impl<$($bounds)*> Serialize for $type {
            fn serialize<Out: Serializer>(&self, $out: Out) -> Result<Out::Ok, Out::Error> {
                let $value = self;
                $show
            }
        })*
    };
}

/// A map of these fields, by name.
#[doc(hidden)]
#[macro_export]
macro_rules! fields {
    ($out:expr, $($name:ident: $value:expr),* $(,)?) => {{
        let len = $crate::map_len(&$out, [$(stringify!($name)),*].len());
        let mut map = $out.serialize_map(len)?;
        $(map.serialize_entry(stringify!($name), $value)?;)*
        map.end()
    }};
}

shown! {
    [] GCounter: |n, out| out.serialize_u64(n.get());
    [] OrCounter: |n, out| out.serialize_i64(n.get());
    [] PnCounter: |n, out| out.serialize_i64(n.get());
    [const MIN: i64] BoundedCounter<MIN>: |n, out| out.serialize_i64(n.get());
    [] EwFlag: |flag, out| out.serialize_bool(flag.is_enabled());
    [] DwFlag: |flag, out| out.serialize_bool(flag.is_enabled());
    [T: Clone + PartialEq + Debug + Serialize] LwwRegister<T>: |register, out| register.get().serialize(out);
    [T: Clone + PartialEq + Debug + Serialize] MvRegister<T>: |register, out| out.collect_seq(register.iter());
    [T: Ord + Clone + Debug + Serialize] MaxRegister<T>: |register, out| register.get().serialize(out);
    [T: Ord + Clone + Debug + Serialize] MinRegister<T>: |register, out| register.get().serialize(out);
    [E: Ord + Clone + Debug + Serialize] AwSet<E>: |set, out| out.collect_seq(set.iter());
    [E: Ord + Clone + Debug + Serialize] RwSet<E>: |set, out| out.collect_seq(set.iter());
    [E: Ord + Clone + Debug + Serialize] GSet<E>: |set, out| out.collect_seq(set.iter());
    [E: Ord + Clone + Debug + Serialize] TwoPhaseSet<E>: |set, out| counted(set.iter(), out);
    [E: Ord + Clone + Debug + Serialize] LwwSet<E>: |set, out| counted(set.iter(), out);
    [K: Ord + Clone + Debug + Serialize, V: DotStore + Serialize] OrMap<K, V>: |map, out| out.collect_map(map.iter());
    [K: Ord + Clone + Debug + Serialize, V: DotStore + Serialize] GMap<K, V>: |map, out| out.collect_map(map.iter());
    [K: Ord + Clone + Debug + Serialize, T: Clone + PartialEq + Debug + Serialize] LwwMap<K, T>: |map, out| {
        let len = map_len(&out, map.len());
        let mut entries = out.serialize_map(len)?;
        for (key, value) in map.iter() {
            entries.serialize_entry(key, value)?;
        }
        entries.end()
    };
    [T: Serialize] Log<T>: |log, out| out.collect_seq(log.iter());
    [V: DotStore + Serialize] Tree<V>: |tree, out| {
        counted(tree.children(None).map(|node| Branch { tree, node }), out)
    };
    [E: Variants + Serialize] OneOf<E>: |choice, out| choice.get().serialize(out);
    [] DotRanges: |ranges, out| out.collect_map(by_replica(ranges.iter_ranges()));
    [] CausalContext: |seen, out| out.collect_map(by_replica(seen.iter_ranges()));
    [T: DotStore + Serialize] Replica<T>: |replica, out| replica.value().serialize(out);
    [] MatrixClock: |clock, out| out.collect_map(clock.members().map(|member| (member, clock.row(member))));
    [T: Clone + Serialize] DottedVersionVector<T>: |value, out| out.collect_seq(value.values());
    [] ReplicaId: |id, out| out.collect_str(id);
    [] VersionVector: |version, out| out.collect_map(version.iter());
    [] Hlc: |stamp, out| out.serialize_u64(stamp.to_bits());
    [] Dot: |dot, out| {
        // A format such as postcard reads a struct back only if it was written as one.
        let Dot { replica, seq } = *dot;
        if out.is_human_readable() {
            fields!(out, replica: &replica, seq: &seq)
        } else {
            DotFields { replica, seq }.serialize(out)
        }
    };
    [] Span: |span, out| SpanFields::serialize(span, out);
    [F: Copy + Serialize] Ordered<F>: |float, out| float.get().serialize(out);
}

/// Writes a sequence whose iterator does not know its length. Binary formats such as postcard need it.
fn counted<Out: Serializer>(items: impl Iterator<Item: Serialize>, out: Out) -> Result<Out::Ok, Out::Error> {
    let items: Vec<_> = items.collect();
    out.collect_seq(items)
}

#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename = "Fields", deny_unknown_fields)]
struct DotFields {
    replica: ReplicaId,
    seq: u64,
}

#[derive(serde::Serialize, serde::Deserialize)]
#[serde(remote = "Span", rename = "Span", deny_unknown_fields)]
struct SpanFields {
    replica: ReplicaId,
    after: u64,
    to: u64,
}

/// For each replica its runs, each as its first and its last event.
fn by_replica(spans: impl Iterator<Item = Span>) -> BTreeMap<ReplicaId, Vec<(u64, u64)>> {
    let mut runs: BTreeMap<ReplicaId, Vec<(u64, u64)>> = BTreeMap::new();
    for span in spans {
        runs.entry(span.replica).or_default().push((span.after + 1, span.to));
    }
    // What was seen without a gap and what is beyond may come one after the other.
    runs.values_mut().for_each(|runs| runs.sort_unstable());
    runs
}

/// Reads what [`by_replica`] gave.
fn spans<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Span>, D::Error> {
    let by_replica = BTreeMap::<ReplicaId, Vec<(u64, u64)>>::deserialize(from)?;
    let runs =
        by_replica.into_iter().flat_map(|(replica, runs)| runs.into_iter().map(move |run| (replica, run)));
    runs.map(|(replica, (first, to))| {
        if 1 <= first && first <= to && to <= Dot::MAX_SEQ {
            Ok(Span { replica, after: first - 1, to })
        } else {
            Err(de::Error::custom(
                "invalid range of events: expected 1 <= first <= last <= the maximum sequence number",
            ))
        }
    })
    .collect()
}

impl<'de> Deserialize<'de> for DotRanges {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        spans(from).map(|spans| spans.into_iter().collect())
    }
}

impl<'de> Deserialize<'de> for CausalContext {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut seen = CausalContext::new();
        spans(from)?.into_iter().for_each(|span| seen.insert_span(span));
        Ok(seen)
    }
}

/// A node with what stands below it. Trees are not deep; one that is deeper than a serializer may recurse is cut.
struct Branch<'a, V> {
    tree: &'a Tree<V>,
    node: NodeId,
}

/// How deep a tree is shown.
const MAX_DEPTH: usize = 100;

impl<V: DotStore + Serialize> Serialize for Branch<'_, V> {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        let Branch { tree, node } = *self;
        let shows_children = tree.child_count(Some(node)) > 0 && tree.ancestors(node).count() < MAX_DEPTH;
        let len = map_len(&out, 1 + usize::from(shows_children));
        let mut map = out.serialize_map(len)?;
        map.serialize_entry("value", &tree.get(node))?;
        if shows_children {
            let below: Vec<_> = tree.children(Some(node)).map(|node| Branch { tree, node }).collect();
            map.serialize_entry("children", &below)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for ReplicaId {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        std::borrow::Cow::<str>::deserialize(from)?.parse().map_err(de::Error::custom)
    }
}

impl<'de> Deserialize<'de> for Dot {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let DotFields { replica, seq } = DotFields::deserialize(from)?;
        if (1..=Dot::MAX_SEQ).contains(&seq) {
            Ok(Dot::new(replica, seq))
        } else {
            Err(de::Error::custom("sequence number out of range"))
        }
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let span = SpanFields::deserialize(from)?;
        if span.after < span.to && span.to <= Dot::MAX_SEQ {
            Ok(span)
        } else {
            Err(de::Error::custom("span is empty or exceeds the maximum sequence number"))
        }
    }
}

impl<'de> Deserialize<'de> for MatrixClock {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        // Each row is written as an option, which shows in a binary format.
        let rows = BTreeMap::<ReplicaId, Option<VersionVector>>::deserialize(from)?;
        let mut clock = MatrixClock::new(rows.keys().copied());
        for (member, row) in rows {
            let row = row.ok_or_else(|| de::Error::custom("a member has no version"))?;
            clock.saw(member, &row);
        }
        Ok(clock)
    }
}

impl<'de, F: Copy + Deserialize<'de>> Deserialize<'de> for Ordered<F> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        F::deserialize(from).map(Ordered::new)
    }
}

impl<'de> Deserialize<'de> for Hlc {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        u64::deserialize(from).map(Hlc::from_bits)
    }
}

impl<'de> Deserialize<'de> for VersionVector {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let entries = BTreeMap::<ReplicaId, u64>::deserialize(from)?;
        if entries.values().all(|seq| (1..=Dot::MAX_SEQ).contains(seq)) {
            Ok(entries.into_iter().collect())
        } else {
            Err(de::Error::custom("sequence number out of range"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_sets_round_trip_through_serde() {
        let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
        let run = |replica, after, to| Span { replica, after, to };
        let ranges: DotRanges = [run(a, 2, 5), run(a, 8, 9), run(b, 0, Dot::MAX_SEQ)].into_iter().collect();
        let mut seen = CausalContext::new();
        [run(a, 0, 3), run(a, 5, 7), run(b, 4, 5)].into_iter().for_each(|span| seen.insert_span(span));
        let text = serde_json::to_string(&(&ranges, &seen)).unwrap();
        assert_eq!(serde_json::from_str::<(DotRanges, CausalContext)>(&text).unwrap(), (ranges, seen));
        for wrong in ["[[0,1]]", "[[2,1]]", "[[1,4611686018427387905]]", "[[1,2,3]]", "1"] {
            let text = format!(r#"{{"00000000-0000-0000-0000-000000000001":{wrong}}}"#);
            assert!(serde_json::from_str::<DotRanges>(&text).is_err(), "{wrong}");
            assert!(serde_json::from_str::<CausalContext>(&text).is_err(), "{wrong}");
        }
        // Runs that overlap are one set, too.
        let text = r#"{"00000000-0000-0000-0000-000000000001":[[3,4],[1,3]]}"#;
        assert_eq!(serde_json::from_str::<CausalContext>(text).unwrap().version().get(a), 4);
    }

    #[test]
    fn a_tree_is_shown_as_it_nests() {
        use crate::types::tree::Position;
        let mut tree: Replica<Tree<LwwRegister<String>>> = Replica::new(ReplicaId::from_u128(1));
        tree.edit(0, |tree, cx| {
            let top = tree.create(None, Position::Last, cx);
            let below = tree.create(Some(top), Position::Last, cx);
            tree.update(below, cx, |name, cx| name.set("x".into(), cx));
        });
        let json = serde_json::to_string(tree.value()).unwrap();
        assert_eq!(json, r#"[{"value":null,"children":[{"value":"x"}]}]"#);
    }
}
