//! Gives the characters of a row the marks and inline nodes of its content, and leaves what the schema does not know.

use std::collections::BTreeMap;
use std::ops::Range;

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

/// `ranges` are where the content is in the text. `ends_row` says that the row has nothing after them.
pub(super) fn write(
    text: &mut TextMut<'_>,
    schema: &Schema,
    content: &Content,
    ranges: &[Range<usize>],
    ends_row: bool,
) {
    let mut writes: BTreeMap<String, Vec<(Range<usize>, Scalar)>> = BTreeMap::new();
    let (mut runs, mut at) = (content.runs.iter().peekable(), 0);
    for span in ranges
        .iter()
        .filter(|range| !range.is_empty())
        .flat_map(|range| View::editing(text).spans(range.clone()))
    {
        let mut rest = span.range();
        while let Some(run) = runs.peek().filter(|_| !rest.is_empty()) {
            let len = rest.len().min(run.range.end - at);
            let range = rest.start..rest.start + len;
            for (key, value) in differences(span.attributes(), run, &content.chars[at..at + len], schema) {
                let writes = writes.entry(key).or_default();
                match writes.last_mut() {
                    Some((last, same)) if last.end == range.start && *same == value => last.end = range.end,
                    _ => writes.push((range.clone(), value)),
                }
            }
            (rest.start, at) = (range.end, at + len);
            runs.next_if(|run| run.range.end == at);
        }
    }
    for (key, writes) in writes {
        for (range, value) in writes {
            let expand = if key == NODE { Expand::None } else { schema.expand(split_key(&key).0) };
            let expand = if value == Scalar::Null { expand.of_removal() } else { expand };
            let start = text.cursor(range.start, if expand.at_start() { Side::After } else { Side::Before });
            // A mark that grows stays in its block.
            let end = match expand.at_end() {
                true if ends_row && ranges.iter().any(|own| own.end == range.end) => {
                    block_end(text, range.end)
                }
                true => text.cursor(range.end, Side::Before),
                false => text.cursor(range.end, Side::After),
            };
            text.put_mark(key.as_str().into(), value, (start, end), Priority::Now);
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
