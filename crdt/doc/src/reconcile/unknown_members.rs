//! Keeps the members of a set that an old app cannot read.
//!
//! With `#[serde(other)]`, the stored set `{Red, Teal, Mint}` reads as `{Red, Unknown}`. If the app adds `Blue`, the set has
//! to become `{Red, Teal, Mint, Blue}`. Only removing `Unknown` removes the members that it stands for.

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::matching::identity::is_read_from;
use crate::value::Value;
use crate::value::convert::node::Node;

/// The new members of a set; `None` if each stored one was read as a member of its own, or is a copy of such a one.
pub(super) fn changed_members(stored: &[Value], before: &[Node], after: &[Node]) -> Option<Vec<Node>> {
    if stored.len() <= before.len() {
        return None;
    }
    let json = |member: &Node| member.to_value().to_string();
    let read: SortedMap<String, usize> = before.iter().map(json).zip(0..).collect();
    let reader = |member: &Value| {
        read.get(&member.to_string())
            .copied()
            .or_else(|| before.iter().position(|read| is_read_from(read, member)))
    };
    let readers: Vec<Option<usize>> = stored.iter().map(reader).collect();
    if !readers.contains(&None) {
        return None;
    }

    let wanted: SortedSet<String> = after.iter().map(json).collect();
    let stays = |index: usize| wanted.contains(&json(&before[index]));
    let known: SortedSet<usize> = readers.iter().flatten().copied().collect();
    let mut stand_ins = (0..before.len()).filter(|index| !known.contains(index)).peekable();
    // A type that skips what it does not know has no stand-in, and so cannot remove that.
    let keeps_unknown = stand_ins.peek().is_none() || stand_ins.any(stays);

    let mut members = Vec::new();
    for (member, reader) in stored.iter().zip(readers) {
        if reader.map_or(keeps_unknown, stays) {
            members.push(Node::of_value(member));
        }
    }
    members.extend(after.iter().filter(|member| !read.contains_key(&json(member))).cloned());
    Some(members)
}
