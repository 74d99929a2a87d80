//! Keeps what an app cannot read in a record that it drags by writing its value elsewhere.
//!
//! Say that a later release has stored the severity "critical", which this one reads as "low". The app pastes "low", but
//! has not changed it. So the pasted value is compared with what the app would read from the original.

use super::revival::is_copy_of;
use crate::reconcile::changes;
use crate::reconcile::shape::Shape;
use crate::value::Value;
use crate::value::convert::node::{MapKind, Node};

/// Returns what the app reads from a stored value at the place of a write, in the form in which it writes that back.
pub type Reader<'a> = &'a dyn Fn(&Value) -> Option<Value>;

/// Gives the fields of a `written` record what they have in the `stored` one, as far as the app has not changed what it
/// has `read` from that. `shape` is that of the record.
pub(super) fn keep_unread(written: &mut Node, read: &Value, stored: &Value, shape: &Shape) {
    let (Node::Map(fields, _, kind), Value::Map(read), Value::Map(stored)) = (written, read, stored) else {
        return;
    };
    // Another variant may need a field that this one can do without.
    if let MapKind::Tagged(tag) | MapKind::Convertible { tag, .. } = kind
        && fields.get(tag).map(Node::to_value).as_ref() != read.get(tag)
    {
        return;
    }
    for (key, read) in read {
        let Some(field) = fields.get_mut(key) else { continue };
        match stored.get(key) {
            Some(stored) if stored == read => {}
            Some(stored) => {
                let before = Node::of_value(read);
                let kept = if is_unchanged(field, read) {
                    stored
                } else {
                    restore_stand_ins(field, read, stored);
                    &changes::apply_as_read(stored, &before, field)
                };
                *field = Node::of_value(kept);
                // The rules pass over a value of another type, and so cannot fail.
                _ = shape.below(std::slice::from_ref(key)).lenient().apply_at(field, &Vec::new);
            }
            None if field.to_value() == *read => _ = fields.remove(key),
            None => {}
        }
    }
}

/// JavaScript reads a list element of another type as a record with default values, and writes that without its empty logs
/// and flags. If the app has left such a record alone, this makes it equal to what was read, so that the stored element stays.
fn restore_stand_ins(written: &mut Node, read: &Value, stored: &Value) {
    match (&mut *written, read, stored) {
        (Node::Map(entries, ..), Value::Map(read), Value::Map(stored)) => {
            for (key, entry) in entries {
                if let Some((read, stored)) = read.get(key).zip(stored.get(key)) {
                    restore_stand_ins(entry, read, stored);
                }
            }
        }
        (Node::List(elements, _), Value::List(read), Value::List(stored)) => {
            let versions = read.iter().zip(stored);
            for (element, (read, stored)) in elements.iter_mut().zip(versions) {
                restore_stand_ins(element, read, stored);
            }
        }
        (Node::Map(..), Value::Map(_), _) => {
            let stand_in = Node::of_value(read);
            if is_copy_of(&stand_in, &written.to_value()) {
                *written = stand_in;
            }
        }
        _ => {}
    }
}

/// Whether an app has written what it has read. JavaScript leaves out logs, which it writes in a later step.
fn is_unchanged(written: &Node, read: &Value) -> bool {
    match (written, read) {
        (Node::Map(entries, ..), Value::Map(read)) => {
            let is_same = |(key, read): (&String, &Value)| match entries.get(key) {
                Some(entry) => is_unchanged(entry, read),
                None => read.as_list().is_some_and(<[Value]>::is_empty),
            };
            entries.keys().all(|key| read.contains_key(key)) && read.iter().all(is_same)
        }
        (Node::List(elements, _), Value::List(read)) => {
            elements.len() == read.len() && elements.iter().zip(read).all(|(it, read)| is_unchanged(it, read))
        }
        _ => written.equals_value(read),
    }
}
