//! Gives the characters of a row the marks and inline nodes of its content, and leaves what the schema does not know.

use std::ops::Range;

use crdt_core::internal::sorted::SortedMap;

use crate::api::edit::{Priority, TextMut};
use crate::api::read::spans::Attributes;
use crate::blocks::anchors::{block_end, exactly, put};
use crate::blocks::format::{LITERAL, MARKER, NODE, tag_of};
use crate::blocks::inline::{Content, Run, split_key};
use crate::blocks::inline_node::{InlineNode, Role};
use crate::blocks::schema::Schema;
use crate::blocks::view::{View, string_of};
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
    // The marks for the inline nodes that were there before, each with its character.
    let mut changes = Vec::new();
    let tag = tag_of(text.next_event());
    // The current row and run, and the place in the content.
    let (mut current, mut run, mut at) = (0, 0, 0);
    View::editing(text).visit(&ranges.collect::<Vec<_>>(), |index, mut rest, _, attributes| {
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
            if let Some(wanted) = own.node.as_deref().filter(|wanted| *wanted != LITERAL)
                && attributes.get(NODE).is_some()
            {
                changes.push((
                    range.clone(),
                    InlineNode::writes(attributes, wanted, own.edit_start, schema, tag),
                ));
            }
            (rest.start, at) = (range.end, at + len);
            run += usize::from(at == own.range.end);
        }
    });
    for (range, writes) in changes {
        for (key, value, role) in writes {
            let (value, anchors) = (value.as_deref(), exactly(text, &range));
            match role {
                Role::Change => put(text, &key, value, anchors, Priority::Now),
                Role::Copy => put(text, &key, value, anchors, Priority::Lowest),
                Role::Record => text.without_undo(|text| put(text, &key, value, anchors, Priority::Lowest)),
            }
        }
    }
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
        if !run.marks.iter().any(|mark| mark.key == key || mark.is_stored_as(key, value, schema)) {
            writes.push((key.to_owned(), Scalar::Null));
        }
    }
    for mark in run
        .marks
        .iter()
        .filter(|mark| !stored.iter().any(|(key, value)| mark.is_stored_as(key, value, schema)))
    {
        writes.push((mark.key.clone(), mark.value_over(stored.get(&mark.key), schema)));
    }
    let Some(wanted) = run.node.as_deref() else { return writes };
    // An editor without placeholders shows an unknown node as its character, and that stays the node.
    let becomes_text =
        wanted == LITERAL && chars.contains(&MARKER) && string_of(stored, NODE) != Some(LITERAL);
    if becomes_text || stored.get(NODE).is_none() {
        writes.push((NODE.to_owned(), wanted.into()));
    }
    writes
}
