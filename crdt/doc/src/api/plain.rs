//! With feature `serde`: what is visible, as plain data for other formats, and ids and versions both ways.
//!
//! Documents, replicas and texts too, and what a document tells of its changes: patches, conflicts, origins.
//! Ids, events, versions, sets of events, stamps, values and cursors are read back.
//!
//! Sets of events, [`DotRanges`](crdt_core::context::DotRanges) and
//! [`CausalContext`](crdt_core::context::CausalContext), are for each replica its runs, as first and last event. A
//! [`OneOf`](crdt_core::one_of::OneOf) is the variant it shows, as your enum says: derive serde's `Serialize` on it
//! beside `Crdt`.
//!
//! ```
//! use crdt::context::CausalContext;
//! use crdt::{Dot, ReplicaId};
//! let mut seen = CausalContext::new();
//! [1, 2, 5].into_iter().for_each(|seq| seen.insert(Dot::new(ReplicaId::from_u128(1), seq)));
//! let json = serde_json::to_string(&seen).unwrap();
//! assert_eq!(json, r#"{"00000000-0000-0000-0000-000000000001":[[1,2],[5,5]]}"#);
//! assert_eq!(serde_json::from_str::<CausalContext>(&json).unwrap(), seen);
//! ```
//!
//! This is for showing and for logs. To keep or send a replica, use what merging needs: a
//! [`Snapshot`](crdt_core::Snapshot), a [`Change`](crdt_core::replica::Change), a [`Delta`](crdt_core::Delta) or
//! an [operation](crdt_core::causal::Tagged), which serde also reads back, or [`Doc::save`].
//!
//! ```
//! use crdt::counter::PnCounter;
//! use crdt::map::OrMap;
//! use crdt::replica::Replica;
//! use crdt::ReplicaId;
//! let mut votes: Replica<OrMap<String, PnCounter>> = Replica::new(ReplicaId::from_u128(1));
//! votes.edit(0, |votes, cx| votes.update("tea".into(), cx, |n, cx| n.add(2, cx)));
//! assert_eq!(serde_json::to_string(votes.value()).unwrap(), r#"{"tea":2}"#);
//! ```

use std::collections::BTreeMap;
use std::fmt;

use crdt_core::{fields, map_len, shown};
use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::api::doc::Doc;
use crate::api::read::cursor::Cursor;
use crate::changes::change::{
    Candidate, Change, Conflict, MarkedRange, Move, Origin, Patch, Rule, TreePatch,
};
use crate::text::{Extent, Text, TextPatch};
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::hex::{hex, unhex};
use crate::value::{Scalar, Value};

shown! {
    [] Doc: |doc, out| doc.value().serialize(out);
    [] Text: |text, out| out.collect_str(text);
    [] Cursor: |cursor, out| out.serialize_str(&hex(&cursor.to_bytes()));
    [] Origin: |origin, out| match origin {
        Origin::Local(name) => fields!(out, kind: "local", name: name.as_str()),
        Origin::Remote => fields!(out, kind: "remote"),
        Origin::Undo => fields!(out, kind: "undo"),
    };
    [] Change: |change, out| {
        let len = map_len(&out, 4 + usize::from(!change.moves.is_empty()));
        let mut map = out.serialize_map(len)?;
        map.serialize_entry("origin", &change.origin)?;
        map.serialize_entry("authors", &change.authors)?;
        map.serialize_entry("patches", &change.patches)?;
        map.serialize_entry("conflicts", &change.conflicts)?;
        if !change.moves.is_empty() {
            map.serialize_entry("moves", &change.moves)?;
        }
        map.end()
    };
    [] Move: |moved, out| fields!(out, from: &moved.from, to: &moved.to);
    [] Rule: |rule, out| out.serialize_str(match rule {
        Rule::Later => "later",
        Rule::Circle => "circle",
        Rule::EditStays => "edit-stays",
        Rule::RemovalWins => "removal-wins",
        Rule::OtherType => "other-type",
        Rule::ResetTwice => "reset-twice",
        Rule::InitialContent => "initial-content",
        Rule::SameId => "same-id",
        Rule::OtherVariant => "other-variant",
        Rule::StartedTwice => "started-twice",
        Rule::OtherInitialContent => "other-initial-content",
    });
    [] Conflict: |conflict, out| {
        let len = map_len(&out, 7 + usize::from(conflict.trashed.is_some()));
        let mut map = out.serialize_map(len)?;
        map.serialize_entry("path", &conflict.path)?;
        map.serialize_entry("mark", &conflict.mark)?;
        map.serialize_entry("item", &conflict.item)?;
        map.serialize_entry("rule", &conflict.rule)?;
        map.serialize_entry("winner", &conflict.winner)?;
        map.serialize_entry("losers", &conflict.losers)?;
        map.serialize_entry("tie", &conflict.is_tie())?;
        if let Some(entry) = &conflict.trashed {
            map.serialize_entry("trashed", &hex(&entry.to_bytes()))?;
        }
        map.end()
    };
    [] MarkedRange: |mark, out| fields!(out, key: &mark.key, range: &mark.range);
    [] Candidate: |candidate, out| {
        let millis = candidate.stamp.map(|stamp| stamp.millis());
        fields!(out, value: &candidate.value, author: &candidate.author, millis: &millis)
    };
    [] Patch: |patch, out| match patch {
        Patch::Text { path, patch } => fields!(out, kind: "text", path: path, patch: patch),
        Patch::Mark { path, range, key, value } => {
            fields!(out, kind: "mark", path: path, range: range, key: key, value: value)
        }
        Patch::List { path, index, removed, inserted } => {
            fields!(out, kind: "list", path: path, index: index, removed: removed, inserted: inserted)
        }
        Patch::Tree { path, patch } => fields!(out, kind: "tree", path: path, patch: patch),
        Patch::Value { path, value } => fields!(out, kind: "value", path: path, value: value),
    };
    [] TextPatch: |patch, out| match patch {
        TextPatch::Insert { pos, text } => fields!(out, kind: "insert", pos: pos, text: text),
        TextPatch::Delete { pos, len } => fields!(out, kind: "delete", pos: pos, len: len),
    };
    [] Extent: |extent, out| fields!(
        out,
        chars: &extent.chars(),
        utf8: &extent.utf8(),
        utf16: &extent.utf16(),
        lines: &extent.lines()
    );
    [] TreePatch: |patch, out| match patch {
        TreePatch::Create { node, parent, index, data } => {
            fields!(out, kind: "create", node: node, parent: parent, index: index, data: data)
        }
        TreePatch::Move { node, parent, index } => {
            fields!(out, kind: "move", node: node, parent: parent, index: index)
        }
        TreePatch::Remove { node } => fields!(out, kind: "remove", node: node),
    };
    [] Scalar: |scalar, out| match scalar {
        Scalar::Null => out.serialize_unit(),
        Scalar::Bool(b) => out.serialize_bool(*b),
        Scalar::Int(n) => out.serialize_i64(*n),
        Scalar::Float(x) => out.serialize_f64(*x),
        Scalar::Str(s) => out.serialize_str(s),
        Scalar::Bytes(bytes) => out.serialize_bytes(bytes),
    };
    [] Value: |value, out| match value {
        Value::Scalar(scalar) => scalar.serialize(out),
        Value::List(list) => out.collect_seq(list),
        Value::Map(map) => out.collect_map(map),
    };
}

impl<'de> Deserialize<'de> for Cursor {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let bytes = unhex(&std::borrow::Cow::<str>::deserialize(from)?);
        let bytes = bytes.ok_or_else(|| de::Error::custom("invalid hexadecimal string"))?;
        Cursor::from_bytes(&bytes).map_err(de::Error::custom)
    }
}

/// Refuses an integer that does not fit into an `i64`, and more than 512 levels of nesting.
///
/// `serde_json` rounds an integer of more than 64 bits to a float before any `Deserialize` type sees it.
/// `Value::parse_json` reads JSON text without that loss.
impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(AnyValue { depth: 0 })
    }
}

/// The deepest nesting of a deserialized [`Value`]. Not every format has a limit of its own.
const MAX_VALUE_DEPTH: usize = 512;

#[derive(Clone, Copy)]
struct AnyValue {
    depth: usize,
}

impl AnyValue {
    /// The visitor for the content of a list, a map or an option.
    fn nested<E: de::Error>(self) -> Result<Self, E> {
        if self.depth == MAX_VALUE_DEPTH {
            return Err(E::custom(format_args!("nested more than {MAX_VALUE_DEPTH} levels deep")));
        }
        Ok(AnyValue { depth: self.depth + 1 })
    }
}

impl<'de> DeserializeSeed<'de> for AnyValue {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_any(self)
    }
}

fn integer<E: de::Error>(n: impl TryInto<i64> + fmt::Display + Copy) -> Result<Value, E> {
    let out_of_range = |_| E::custom(ValueErrorKind::IntegerOutOfRange(n.to_string()));
    n.try_into().map(Value::from).map_err(out_of_range)
}

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("plain data with string keys")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Scalar::Null.into())
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Scalar::Null.into())
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_any(self.nested()?)
    }

    fn visit_bool<E>(self, b: bool) -> Result<Value, E> {
        Ok(b.into())
    }

    fn visit_i64<E>(self, n: i64) -> Result<Value, E> {
        Ok(n.into())
    }

    /// `hydrate` presents a `u8` only where it lists bytes for a `Vec<u8>`. The error makes it present bytes instead.
    fn visit_u8<E: de::Error>(self, n: u8) -> Result<Value, E> {
        if std::any::type_name::<E>() == std::any::type_name::<ValueError>() {
            return Err(E::custom("bytes would be read as a list"));
        }
        integer(n)
    }

    fn visit_u64<E: de::Error>(self, n: u64) -> Result<Value, E> {
        integer(n)
    }

    fn visit_i128<E: de::Error>(self, n: i128) -> Result<Value, E> {
        integer(n)
    }

    fn visit_u128<E: de::Error>(self, n: u128) -> Result<Value, E> {
        integer(n)
    }

    fn visit_f64<E>(self, x: f64) -> Result<Value, E> {
        Ok(x.into())
    }

    fn visit_str<E>(self, s: &str) -> Result<Value, E> {
        Ok(s.into())
    }

    fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Value, E> {
        Ok(bytes.to_vec().into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Value, A::Error> {
        let (mut list, element) = (Vec::new(), self.nested()?);
        while let Some(value) = seq.next_element_seed(element)? {
            list.push(value);
        }
        Ok(Value::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let (mut map, entry) = (BTreeMap::new(), self.nested()?);
        while let Some(key) = entries.next_key()? {
            map.insert(key, entries.next_value_seed(entry)?);
        }
        Ok(Value::Map(map))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crdt_core::{Dot, ReplicaId, VersionVector};

    #[test]
    fn ids_versions_and_values_round_trip_through_serde() {
        let a = ReplicaId::from_u128(7);
        let version: VersionVector = [(a, 3)].into_iter().collect();
        let json = serde_json::to_string(&version).unwrap();
        assert_eq!(serde_json::from_str::<VersionVector>(&json).unwrap(), version);
        assert!(serde_json::from_str::<VersionVector>(&json.replace('3', "0")).is_err());
        let text = r#"{"a":[1,2.5,null,true,"x"],"b":{"c":-1}}"#;
        let value: Value = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
        assert_eq!(value.to_string(), text);
    }

    #[test]
    fn document_outputs_serialize_to_json() {
        use crate::text::Side;
        use crdt_core::Replicated;
        let mut a = Doc::new(ReplicaId::from_u128(1));
        let mut b = Doc::new(ReplicaId::from_u128(2));
        a.transact(1, |tx| {
            tx.text("t").insert(0, "hi");
            tx.put("x", 1);
            tx.put("y", 3);
        });
        b.transact(2, |tx| tx.put("x", 2));
        b.record_patches();
        b.apply(&a.delta_since(b.version())).unwrap();
        assert_eq!(
            serde_json::to_string(&b.take_patches()).unwrap(),
            concat!(
                r#"[{"kind":"text","path":"/t","patch":{"kind":"insert","#,
                r#""pos":{"chars":0,"utf8":0,"utf16":0,"lines":0},"text":"hi"}},"#,
                r#"{"kind":"value","path":"/y","value":3}]"#
            )
        );
        assert_eq!(serde_json::to_string(&b).unwrap(), r#"{"t":"hi","x":2,"y":3}"#);
        let conflicts = serde_json::to_string(&b.conflicts()).unwrap();
        assert!(
            conflicts
                .starts_with(r#"[{"path":"/x","mark":null,"item":null,"rule":"later","winner":{"value":2,"#),
            "{conflicts}"
        );
        assert!(conflicts.ends_with(r#""millis":1}],"tie":false}]"#), "{conflicts}");
        let cursor = b.cursor("/t", 1, Side::Before).unwrap();
        let text = serde_json::to_string(&cursor).unwrap();
        assert_eq!(serde_json::from_str::<Cursor>(&text).unwrap(), cursor);
        assert!(serde_json::from_str::<Cursor>("\"0\"").is_err());
        let dot = Dot::new(ReplicaId::from_u128(1), 3);
        let text = serde_json::to_string(&dot).unwrap();
        assert_eq!(serde_json::from_str::<Dot>(&text).unwrap(), dot);
        assert!(serde_json::from_str::<Dot>(&text.replace(":3", ":0")).is_err());
    }
}
