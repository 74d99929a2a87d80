//! Turns each form of text into a flat list of lines, and back.

use crdt::doc::Value;
use crdt::internal::CELL_TYPES;

use super::letters::{characters, field, plain_text};
use super::shown::{Block, Container, Content, ListKind, Part, Shown};

/// How a text says where its lines end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Each ends with a line feed, whose attributes are those of the line. The last one gets one too, so that it is like the others.
    Terminated,
    /// Each starts with a block marker of automerge.
    Marked,
    /// It is a ProseMirror document.
    Nodes,
}

pub(super) fn split(text: &Value) -> (Form, Vec<Part>) {
    if text.as_map().is_some() {
        return (Form::Nodes, flatten(text, ""));
    }
    let runs = text.as_list().unwrap_or(std::slice::from_ref(text));
    let form = if runs.iter().any(|run| marker(run).is_some()) { Form::Marked } else { Form::Terminated };
    let mut lines = vec![(Value::map_of([]), Vec::new())];
    for run in runs {
        let run = if run.as_str().is_some() {
            Value::map_of([("insert".into(), run.clone())])
        } else {
            run.clone()
        };
        if let Some(marker) = marker(&run) {
            lines.push((marker.clone(), Vec::new()));
            continue;
        }
        let Some((_, text)) = characters(&run).filter(|_| form == Form::Terminated) else {
            if let Some((_, runs)) = lines.last_mut() {
                runs.push(run);
            }
            continue;
        };
        for piece in text.split_inclusive('\n') {
            let Some((head, runs)) = lines.last_mut() else { break };
            let words = piece.trim_end_matches('\n');
            if !words.is_empty() {
                runs.push(with_field(without_field(&run, "insert"), "insert", words.into()));
            }
            if words.len() < piece.len() {
                *head = without_field(&run, "insert");
                lines.push((Value::map_of([]), Vec::new()));
            }
        }
    }
    // Usually nothing comes before the first marker.
    let skipped = usize::from(form == Form::Marked && lines[0].1.is_empty());
    let has_numbers = lines.len() > 1;
    let to_block = |(index, (head, runs)): (usize, (Value, Vec<Value>))| {
        let (head, content) = (Shown::data(&head), Shown::new(Content::Words(runs)));
        let line = has_numbers.then_some(index + 1);
        Shown::new(Content::Block(Block {
            within: Vec::new(),
            joint: None,
            head,
            content,
            path: String::new(),
            line,
        }))
    };
    (form, lines.into_iter().skip(skipped).enumerate().map(to_block).collect())
}

/// A text in the same form as `like`, with other lines.
pub(super) fn join(like: &Value, form: Form, lines: &[Part]) -> Value {
    if form == Form::Nodes {
        return with_field(without_field(like, "content"), "content", Value::List(nest(lines, 0)));
    }
    let mut runs = Vec::new();
    for (index, line) in lines.iter().filter_map(|line| line.as_block()).enumerate() {
        let head = line.head.to_value();
        if marker(&head).is_some() {
            runs.push(head.clone());
        }
        runs.extend_from_slice(line.content.as_words().unwrap_or_default());
        if form == Form::Terminated && index + 1 < lines.len() {
            runs.push(with_field(head, "insert", "\n".into()));
        }
    }
    // A line that was taken back may have marks, which a string could not keep.
    let is_bare = |run: &Value| characters(run).is_some() && field(run, "attributes").is_none();
    if like.as_str().is_some() && runs.iter().all(is_bare) {
        plain_text(&runs).into()
    } else {
        Value::List(runs)
    }
}

fn marker(run: &Value) -> Option<&Value> {
    let object = field(run, "insert").unwrap_or(run);
    (field(object, "type").is_some() && field(object, "parents").is_some()).then_some(object)
}

fn without_field(node: &Value, key: &str) -> Value {
    let others = node.as_map().into_iter().flatten().filter(|(name, _)| *name != key);
    Value::map_of(others.map(|(name, value)| (name.clone(), value.clone())))
}

fn with_field(mut node: Value, key: &str, value: Value) -> Value {
    if let Value::Map(fields) = &mut node {
        fields.insert(key.to_owned(), value);
    }
    node
}

/// A ProseMirror node leaves out its content while that is empty.
pub(super) fn with_content(head: Value, content: Value) -> Value {
    if content.as_list().is_some_and(<[Value]>::is_empty) {
        head
    } else {
        with_field(head, "content", content)
    }
}

fn children(node: &Value) -> &[Value] {
    field(node, "content").and_then(Value::as_list).unwrap_or_default()
}

fn type_of(node: &Value) -> &str {
    field(node, "type").and_then(Value::as_str).unwrap_or_default()
}

/// Whether a node is a list, an item or the like. A paragraph with only a picture or a line break in it is none.
fn has_blocks(node: &Value) -> bool {
    let is_block = |child: &Value| field(child, "content").is_some() || type_of(child) == "paragraph";
    children(node).iter().any(is_block) && children(node).iter().all(|child| characters(child).is_none())
}

fn is_row(node: &Value) -> bool {
    children(node).iter().any(|child| CELL_TYPES.contains(&type_of(child)))
}

/// The lines of a page or a cell, which is at `path`.
fn flatten(page: &Value, path: &str) -> Vec<Part> {
    let mut lines = Vec::new();
    add_lines(page, path, &mut Vec::new(), &mut lines);
    lines
}

fn add_lines(parent: &Value, path: &str, within: &mut Vec<Container>, lines: &mut Vec<Part>) {
    let mut previous = None;
    for (index, node) in children(parent).iter().enumerate() {
        let (head, path) = (without_field(node, "content"), format!("{path}/content/{index}"));
        if has_blocks(node) && !children(node).iter().any(is_row) {
            // Every item says that it is new. A list does so only where it must, so that its first item is like the others.
            let is_item = !within.is_empty() && !has_blocks(&children(node)[0]);
            within
                .push(Container { head: head.clone(), is_new: is_item || previous.as_ref() == Some(&head) });
            add_lines(node, &path, within, lines);
            within.pop();
        } else {
            lines.push(to_block(node, path, within.clone()));
            for container in within.iter_mut() {
                container.is_new = false;
            }
        }
        previous = Some(head);
    }
}

fn to_block(node: &Value, path: String, within: Vec<Container>) -> Part {
    let parts = |kind| {
        let part = |(index, child)| to_block(child, format!("{path}/content/{index}"), Vec::new());
        Content::List(children(node).iter().enumerate().map(part).collect(), kind)
    };
    let content = if children(node).iter().any(is_row) {
        parts(ListKind::Rows)
    } else if is_row(node) {
        parts(ListKind::Cells)
    } else if has_blocks(node) {
        Content::List(flatten(node, &path), ListKind::Lines)
    } else {
        Content::Words(children(node).to_vec())
    };
    let (head, content) = (Shown::data(&without_field(node, "content")), Shown::new(content));
    Shown::new(Content::Block(Block { within, joint: None, head, content, path, line: None }))
}

/// The nodes for lines that share their outermost `depth` containers.
pub(super) fn nest(lines: &[Part], depth: usize) -> Vec<Value> {
    let container = |line: &Part| line.as_block()?.within.get(depth).cloned();
    let are_together = |previous: &Part, next: &Part| {
        container(previous)
            .zip(container(next))
            .is_some_and(|(open, next)| !next.is_new && open.head == next.head)
    };
    let to_node = |group: &[Part]| match container(&group[0]) {
        Some(container) => with_content(container.head, Value::List(nest(group, depth + 1))),
        None => group[0].to_value(),
    };
    lines.chunk_by(are_together).map(to_node).collect()
}
