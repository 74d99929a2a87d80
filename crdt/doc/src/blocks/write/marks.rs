//! Gives the characters of a row the marks and inline nodes of its content, and leaves what the schema does not know.

use std::ops::Range;

use crdt_core::util::sorted::SortedMap;

use super::anchors::block_end;
use crate::api::edit::{Priority, TextMut};
use crate::blocks::format::{LITERAL, MARKER, NODE, Node};
use crate::blocks::inline::{Content, Run, split_key};
use crate::blocks::pieces::{View, string_of};
use crate::blocks::schema::Schema;
use crate::read::spans::Attributes;
use crate::state::marks::Expand;
use crate::text::Side;
use crate::value::Scalar;

/// A range and the value that it gets.
type Write = (Range<usize>, Scalar);

/// Content whose characters are in the text.
pub(super) struct Row<'a> {
    pub(super) content: &'a Content,
    /// Where they are.
    pub(super) ranges: Vec<Range<usize>>,
    /// Whether they reach the end of their block.
    pub(super) is_whole: bool,
    /// Whether this edit has inserted that block.
    pub(super) is_new: bool,
}

pub(super) fn write(text: &mut TextMut<'_>, schema: &Schema, rows: &[Row<'_>]) {
    // By row and key.
    let mut writes: SortedMap<(usize, String), Vec<Write>> = SortedMap::new();
    let ranges = rows
        .iter()
        .enumerate()
        .flat_map(|(index, row)| row.ranges.iter().map(move |range| (index, range.clone())));
    // The current row and run, and the place in the content.
    let (mut current, mut run, mut at) = (0, 0, 0);
    View::editing(text).visit(&ranges.collect::<Vec<_>>(), |index, mut rest, attributes| {
        if index != current {
            (current, run, at) = (index, 0, 0);
        }
        let content = rows[index].content;
        while let Some(own) = content.runs.get(run).filter(|_| !rest.is_empty()) {
            let len = rest.len().min(own.range.end - at);
            let range = rest.start..rest.start + len;
            for (key, value) in differences(attributes, own, &content.chars[at..at + len], schema) {
                let writes = writes.entry((index, key)).or_default();
                match writes.last_mut() {
                    Some((last, same)) if last.end == range.start && *same == value => last.end = range.end,
                    _ => writes.push((range.clone(), value)),
                }
            }
            (rest.start, at) = (range.end, at + len);
            run += usize::from(at == own.range.end);
        }
    });
    for ((index, key), writes) in writes {
        let row = &rows[index];
        for (range, value) in writes {
            let expand = if key == NODE { Expand::None } else { schema.expand(split_key(&key).0) };
            let expand = if value == Scalar::Null { expand.of_removal() } else { expand };
            let start = text.cursor(range.start, if expand.at_start() { Side::After } else { Side::Before });
            // A mark that grows stays in its block.
            let end = match expand.at_end() {
                true if row.is_whole && row.ranges.iter().any(|own| own.end == range.end) => {
                    block_end(text, range.end)
                }
                true => text.cursor(range.end, Side::Before),
                false => text.cursor(range.end, Side::After),
            };
            if row.is_new {
                text.mark_new(&key, value, (start, end));
            } else {
                text.put_mark(key.as_str().into(), value, (start, end), Priority::Now);
            }
        }
    }
}

/// The attributes to write on characters of a run.
fn differences(stored: &Attributes<'_>, run: &Run, chars: &[char], schema: &Schema) -> Vec<(String, Scalar)> {
    let mut writes = Vec::new();
    for (key, value) in
        stored.iter().filter(|(key, _)| !key.starts_with('$') && schema.knows_mark(split_key(key).0))
    {
        if !run.marks.iter().any(|mark| mark.key == key || mark.is_stored_as(key, value)) {
            writes.push((key.to_owned(), Scalar::Null));
        }
    }
    for mark in
        run.marks.iter().filter(|mark| !stored.iter().any(|(key, value)| mark.is_stored_as(key, value)))
    {
        writes.push((mark.key.clone(), mark.value.clone()));
    }
    let node = match (run.node.as_deref(), string_of(stored, NODE)) {
        (None, _) => None,
        (Some(wanted), Some(stored)) if wanted == stored => None,
        // The character of an unknown node is shown as text, and stays that node.
        (Some(LITERAL), Some(_)) if !chars.contains(&MARKER) => None,
        (Some(wanted), Some(stored)) => updated(stored, wanted, schema),
        (Some(wanted), None) => Some(wanted.to_owned()),
    };
    writes.extend(node.map(|node| (NODE.to_owned(), node.into())));
    writes
}

/// An inline node with the attributes that only the stored one has; `None` if that is the stored one.
fn updated(stored: &str, wanted: &str, schema: &Schema) -> Option<String> {
    let [stored, given] =
        [stored, wanted].map(|json| serde_json::from_str(json).ok().and_then(Node::from_json));
    let Some((stored, given)) = stored.zip(given).filter(|(a, b)| a.kind() == b.kind()) else {
        return Some(wanted.to_owned());
    };
    let mut node = schema.update(&stored, &given);
    node.set("content", given.get("content").cloned());
    (node != stored).then(|| node.into_json().to_string())
}
