//! A Yjs document as plain data that includes the formatting of its texts, and has XML split into blocks.

use crdt_doc::{Scalar, Value};

use super::super::YjsDoc;
use super::View;
use super::tree::{Class, Node, Part};

impl YjsDoc {
    pub(crate) fn rich_value(&self) -> Value {
        View::of(self).map_or_else(|| Scalar::Null.into(), |view| view.value_with(expose))
    }
}

/// Turns formatted texts and XML fragments into arrays, whose children are shown one by one with their marks.
fn expose(node: &mut Node<'_>) {
    // Runs end at formatting items that change nothing, and equal texts must not differ by those.
    node.children.dedup_by(|(next, next_marks), (previous, marks)| match (previous, next) {
        (Part::Text(previous), Part::Text(next)) if marks == next_marks => {
            previous.push_str(next);
            true
        }
        _ => false,
    });
    let attrs = node.attrs.iter_mut().map(|(_, part)| part);
    for part in attrs.chain(node.children.iter_mut().map(|(part, _)| part)) {
        if let Part::Node(child) = part {
            expose(child);
        }
    }
    let is_plain =
        node.children.iter().all(|(part, marks)| matches!(part, Part::Text(_)) && marks.is_empty());
    if node.class == Class::XmlFragment && node.is_xml || node.class == Class::Text && !is_plain {
        (node.class, node.is_xml) = (Class::Array, false);
    }
}
