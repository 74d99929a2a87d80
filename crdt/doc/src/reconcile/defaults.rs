//! The serde default from which an update of a field continues.
//!
//! Concurrent writes of a collection, text or counter add up, so its default is written by
//! [derived events](crate::graph::derived). It then counts once, and a part that one replica removes is removed for all.

use crate::value::convert::node::{Absent, MapKind, Node, ScalarKind};

/// Whether two copies of a default would add up.
pub(super) fn adds_up(default: &Node) -> bool {
    match default {
        _ if default.is_indivisible() => false,
        Node::Scalar(scalar, kind) => {
            matches!(kind, ScalarKind::Text | ScalarKind::Counter) && !scalar.is_blank()
        }
        Node::List(items, _) => !items.is_empty(),
        Node::Map(entries, Absent::Delete, _) => !entries.is_empty(),
        Node::Map(fields, ..) => fields.values().any(adds_up),
    }
}

/// Whether a value is a struct, whose fields have defaults of their own.
pub(super) fn is_struct(node: &Node) -> bool {
    matches!(node, Node::Map(_, absent, _) if !matches!(absent, Absent::Delete))
}

/// A default with plain values in place of its texts, counters and flags. Those would merge with the ones that
/// other replicas write, instead of losing against them.
pub(super) fn as_plain(default: &Node) -> Node {
    match default {
        Node::Scalar(scalar, _) if !scalar.is_blank() => Node::Scalar(scalar.clone(), ScalarKind::Register),
        Node::Map(entries, absent, MapKind::Record) => {
            let entries = entries.iter().map(|(key, entry)| (key.clone(), as_plain(entry)));
            Node::Map(entries.collect(), absent.clone(), MapKind::Record)
        }
        _ => default.clone(),
    }
}
