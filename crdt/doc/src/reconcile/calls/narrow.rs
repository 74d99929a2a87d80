//! Finds the innermost map that has all changes of an update, so that the rest of the value need not be compared again.

use crate::matching::ids::id_of;
use crate::value::Value;
use crate::value::convert::node::{Absent, ListKind, MapKind, Node};

/// What is stored in one place, what the app has read from it, and what the app has made of that.
#[derive(Clone, Copy)]
pub(super) struct Versions<'a> {
    pub(super) stored: &'a Value,
    pub(super) before: &'a Node,
    pub(super) after: &'a Node,
}

/// Returns the keys of that map and its versions; `None` if it is the whole value.
pub(super) fn narrow(whole: Versions<'_>) -> Option<(Vec<String>, Versions<'_>)> {
    let mut keys = Vec::new();
    let mut innermost = None;
    let mut part = whole;
    while let Some((key, child)) = part.only_changed_child() {
        keys.push(key);
        part = child;
        // The map around a list has to keep that list if it loses its last element.
        if matches!(part.after, Node::Map(..)) {
            innermost = Some((keys.len(), part));
        }
    }
    let (depth, map) = innermost?;
    keys.truncate(depth);
    Some((keys, map))
}

impl<'a> Versions<'a> {
    /// The one entry or element that has changed, if that is still the same container in the same place.
    fn only_changed_child(self) -> Option<(String, Versions<'a>)> {
        let (key, child) = match (self.stored, self.before, self.after) {
            (Value::Map(stored), Node::Map(old, ..), Node::Map(new, absent, MapKind::Record))
                // A write to an exact map also deletes its unknown keys.
                if old.keys().eq(new.keys()) && !matches!(absent, Absent::Exact { .. }) =>
            {
                let pairs = old.iter().zip(new.values());
                let ((key, before), after) = only(pairs.filter(|((_, old), new)| !old.equals(new)))?;
                (key.clone(), Versions { stored: stored.get(key)?, before, after })
            }
            (Value::List(stored), Node::List(old, _), Node::List(new, kind))
                if old.len() == new.len() && old.len() == stored.len() =>
            {
                let index = only((0..old.len()).filter(|index| !old[*index].equals(&new[*index])))?;
                let child = Versions { stored: &stored[index], before: &old[index], after: &new[index] };
                // Without an id, only a comparison of the whole list tells an edit from a replacement. A type may
                // also have sorted what it has read.
                let keeps_id = match kind {
                    ListKind::Sequence => id_of(child.after).is_some(),
                    ListKind::Keyed(field) => child.keeps(field),
                    _ => false,
                };
                if !keeps_id || !child.before.matches(child.stored) {
                    return None;
                }
                (index.to_string(), child)
            }
            _ => return None,
        };
        child.is_same_container().then_some((key, child))
    }

    /// Whether all three versions have one value in a field.
    fn keeps(self, field: &str) -> bool {
        let Some(stored) = self.stored.as_map().and_then(|entries| entries.get(field)) else { return false };
        let has_it = |version: &Node| matches!(version, Node::Map(entries, ..) if entries.get(field).is_some_and(|it| it.matches(stored)));
        has_it(self.before) && has_it(self.after)
    }

    fn is_same_container(self) -> bool {
        match (self.stored, self.before, self.after) {
            (Value::Map(_), Node::Map(_, _, old), Node::Map(_, _, new)) => {
                let is_same_variant = match (old, new) {
                    (MapKind::Record, MapKind::Record) => true,
                    (_, MapKind::Tagged(tag) | MapKind::Convertible { tag, .. }) => self.keeps(tag),
                    _ => false,
                };
                is_same_variant && id_of(self.before) == id_of(self.after)
            }
            (Value::List(_), Node::List(..), Node::List(..)) => true,
            _ => false,
        }
    }
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let first = items.next()?;
    items.next().is_none().then_some(first)
}
