//! Keeps the members of a set, and the elements of a list, that an old app cannot read.
//!
//! With `#[serde(other)]`, the stored set `{Red, Teal, Mint}` reads as `{Red, Unknown}`. If the app adds `Blue`, the set has
//! to become `{Red, Teal, Mint, Blue}`. Only removing `Unknown` removes the members that it stands for.

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::matching::elements::{Sources, dropped, staying};
use crate::matching::identity::is_read_from;
use crate::value::Value;
use crate::value::convert::node::{ListKind, Node};

/// The new members of a set; `None` if each stored one was read as a member of its own, or is a copy of such a one.
pub(super) fn changed_members(
    stored: &[Value],
    before: &[Node],
    after: &[Node],
    kind: &ListKind,
) -> Option<Vec<Node>> {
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
        // A list of records that another release has stored cannot become a part of a set of plain values.
        let fits = member.as_scalar().is_some() || !matches!(kind, ListKind::Set);
        if fits && reader.map_or(keeps_unknown, stays) {
            members.push(Node::of_value(member));
        }
    }
    members.extend(after.iter().filter(|member| !read.contains_key(&json(member))).cloned());
    Some(members)
}

/// Puts the stored elements that were not read back among the new ones, each after its nearest neighbour that stays in
/// place. `origins` are the indices of those that were read.
pub(super) fn keep_unread_elements(
    stored: &[Value],
    origins: &[usize],
    items: Vec<Node>,
    sources: Sources,
) -> (Vec<Node>, Sources) {
    if origins.len() == stored.len() {
        return (items, sources);
    }
    // A type that drops duplicates has read them too, and must be able to remove them.
    let read: SortedSet<String> = origins.iter().map(|origin| stored[*origin].to_string()).collect();
    let origins = Vec::from_iter(origins.iter().copied().map(Some));
    let mut unread = dropped(&origins, stored.len())
        .filter(|index| !read.contains(&stored[*index].to_string()))
        .peekable();

    let stays = staying(&sources);
    let mut neighbours = sources.iter().zip(&stays).filter_map(|(source, stays)| source.filter(|_| *stays));
    let mut merged = Vec::new();
    let mut fill_gap = |merged: &mut Vec<_>| {
        let end = neighbours.next().unwrap_or(stored.len());
        while let Some(index) = unread.next_if(|index| *index < end) {
            merged.push((Node::of_value(&stored[index]), Some(index)));
        }
    };
    fill_gap(&mut merged);
    for (index, item) in items.into_iter().enumerate() {
        merged.push((item, sources[index]));
        if stays[index] {
            fill_gap(&mut merged);
        }
    }
    merged.into_iter().unzip()
}
