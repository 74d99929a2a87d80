//! Writes a new value in which [movable](Shape::movable) records have changed their places.
//!
//! The records are lifted out first, and the rest is reconciled without them. Each is then put into its new place, and
//! reconciled there in the same way.

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;

use super::destination;
use super::records::Records;
use crate::api::edit::MapMut;
use crate::matching::relocated::Found;
use crate::reconcile::shape::Shape;
use crate::reconcile::write::{Mode, write_node};
use crate::state::nodes::NodeIdx;
use crate::value::Value;
use crate::value::convert::ValueError;
use crate::value::convert::node::{ListKind, Node};

/// Like [`write_node`], with moves. `old` is the value at `keys`. Returns the new keys of the moved records.
pub(crate) fn reconcile(
    map: &mut MapMut<'_>,
    keys: &[String],
    (old, mut new): (Option<&Value>, Node),
    shape: &Shape,
) -> Result<SortedSet<Vec<String>>, ValueError> {
    let Some(old) = old.filter(|_| shape.has_movables()) else {
        write_node(map, keys, new, shape, Mode::Reconcile)?;
        return Ok(SortedSet::new());
    };
    let selected = Records::new(shape, &mut new, &[&map.keys_to(""), keys].concat());
    let found = selected.search(map.0.state(), old, &new);
    let mut records = Vec::new();
    for source in found.sources() {
        // Plain data does not tell a text from a string, or a list from a set.
        let path = map.container_at(&[keys, source].concat()).filter(|path| path.is_movable());
        records.push(path.map(|path| map.0.at(&path).number()));
    }
    if records.iter().all(Option::is_none) {
        write_node(map, keys, new, shape, Mode::Reconcile)?;
        return Ok(SortedSet::new());
    }
    new.check_depth(map.0.depth() + keys.len()).map_err(|error| error.under_all(keys))?;

    if shape.is_declared() {
        map.declare();
    }

    // Inner records leave first, so that an undo puts the outer ones back first.
    let mut lifted: Vec<NodeIdx> = records.iter().flatten().copied().collect();
    lifted.lean_sort_by_key(|record| map.0.state().nodes().shown_depth(*record));
    for record in lifted.iter().rev() {
        map.0.at_node(*record).keep_parent();
        map.0.at_node(*record).lift();
    }
    for record in found.deletions().iter().filter_map(|number| records[*number]) {
        map.0.at_node(record).put_in_trash();
    }
    let mut writer = Writer { found: &found, records, arrived: SortedSet::new() };
    let result = writer.write(map, &mut keys.to_vec(), &new, shape);

    // Plain data shows a set or a tree as a list, which cannot take a record. It gets a copy.
    let needs_copies = map.0.release_all();
    result?;
    if needs_copies {
        let mut copier = Writer { found: &Found::default(), records: Vec::new(), arrived: SortedSet::new() };
        copier.write(map, &mut keys.to_vec(), &new, shape)?;
    }
    Ok(writer.arrived)
}

struct Writer<'a> {
    found: &'a Found<'a>,
    /// The record of each move that was found, unless it cannot move.
    records: Vec<Option<NodeIdx>>,
    /// The keys of the records that have been put into their places.
    arrived: SortedSet<Vec<String>>,
}

/// A record that is to be put at some keys, with its new value.
type Arrival<'n> = (Vec<String>, NodeIdx, &'n Node);

impl Writer<'_> {
    fn write(
        &mut self,
        map: &mut MapMut<'_>,
        keys: &mut Vec<String>,
        new: &Node,
        shape: &Shape,
    ) -> Result<(), ValueError> {
        let mut arrivals = Vec::new();
        let rest = self.without_arrivals(new, keys, &mut arrivals);
        write_node(map, keys, rest, shape, Mode::Reconcile)?;
        // They come in the order of the document, so the indices before each are final.
        for (mut keys, record, new) in arrivals {
            let Some((mut parent, destination)) = destination(map, &keys) else { continue };
            parent.put_record(record, destination);
            self.write(map, &mut keys, new, &Shape::new())?;
            self.arrived.insert(keys);
        }
        Ok(())
    }

    /// A copy of a value without the records that move into it.
    fn without_arrivals<'n>(
        &self,
        new: &'n Node,
        keys: &mut Vec<String>,
        arrivals: &mut Vec<Arrival<'n>>,
    ) -> Node {
        let mut keep = |key: String, child: &'n Node| {
            keys.push(key);
            let record = self.found.move_to(child).and_then(|nth| self.records[nth]);
            let kept = match record {
                Some(record) => {
                    arrivals.push((keys.clone(), record, child));
                    None
                }
                None => Some(self.without_arrivals(child, keys, arrivals)),
            };
            keys.pop();
            kept
        };
        match new {
            Node::Scalar(..) => new.clone(),
            Node::Map(entries, absent, kind) => {
                let kept =
                    entries.iter().filter_map(|(key, entry)| Some((key.clone(), keep(key.clone(), entry)?)));
                Node::Map(kept.collect(), absent.clone(), kind.clone())
            }
            Node::List(items, kind) => {
                let mut kept = Vec::new();
                let mut kept_indices = Vec::new();
                for (index, item) in items.iter().enumerate() {
                    if let Some(item) = keep(index.to_string(), item) {
                        kept.push(item);
                        kept_indices.push(index);
                    }
                }
                Node::List(kept, self.kind_after_lifting(new, kind, &kept_indices))
            }
        }
    }

    /// How the elements of a list with these indices match the old ones that have not been lifted.
    fn kind_after_lifting(&self, list: &Node, kind: &ListKind, kept: &[usize]) -> ListKind {
        let Some((old, sources)) = self.found.matching_of(list) else {
            return if matches!(kind, ListKind::Matched(_)) { ListKind::Sequence } else { kind.clone() };
        };
        let mut remaining = 0;
        let mut new_indices = Vec::new();
        for element in old {
            let stays = self.found.move_from(element).is_none_or(|nth| self.records[nth].is_none());
            new_indices.push(stays.then_some(remaining));
            remaining += usize::from(stays);
        }
        ListKind::Matched(kept.iter().map(|index| new_indices[sources[*index]?]).collect())
    }
}
