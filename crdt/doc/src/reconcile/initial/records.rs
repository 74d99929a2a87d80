//! [`Records`]: finds the initial records that get [homes of their own](crate::state::initial::homes), and places them.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Delta, Hlc, VersionVector};

use super::{count_parts, divisible};
use crate::api::doc::derived::derive;
use crate::api::edit::{MapMut, Spot};
use crate::graph::derived::{Family, Purpose};
use crate::matching::ids::first_id_field;
use crate::reconcile::writer::leaf::show_as_list_when_empty;
use crate::state::initial::homes::home;
use crate::state::initial::records::family_of_placements;
use crate::state::path::{ContainerType, Key, Path};
use crate::value::convert::node::{Entries, ListKind, MapKind, Node};
use crate::value::pointer::point;

/// The home and the fields of a record.
pub(super) type Record<'n> = (Path, &'n Entries);

/// The records of some initial content. The default has none.
#[derive(Default)]
pub(super) struct Records {
    /// How many records would have each home.
    claims: SortedMap<Path, usize>,
    parts: usize,
}

impl Records {
    pub(super) fn of(content: &Entries) -> Self {
        let mut records = Records::default();
        records.add("", content);
        records
    }

    /// How many parts the records and their fields are.
    pub(super) fn parts(&self) -> usize {
        self.parts
    }

    /// The elements of a list, if each is a record whose id no other one has.
    pub(super) fn in_list<'n>(&self, keys: &str, list: &'n Node) -> Option<Vec<Record<'n>>> {
        let is_unique = |(home, _): &Record<'_>| self.claims.get(home) == Some(&1);
        elements(keys, list).filter(|records| !records.is_empty() && records.iter().all(is_unique))
    }

    fn add(&mut self, above: &str, entries: &Entries) {
        for (key, node) in entries {
            let keys = keys_below(above, key);
            if let Some(entries) = divisible(node) {
                self.add(&keys, entries);
            }
            for (home, fields) in elements(&keys, node).unwrap_or_default() {
                *self.claims.entry(home).or_default() += 1;
                self.parts += 1 + count_parts(fields);
                self.add(&keys, fields);
            }
        }
    }
}

pub(super) fn keys_below(above: &str, key: &str) -> String {
    let mut keys = above.to_owned();
    point(&mut keys, key);
    keys
}

/// The part that makes a record exist. All releases share it, so none brings back a record that was deleted.
pub(super) fn existence(home: &Path) -> Delta {
    derive(Family::new(Purpose::Initial, &home.to_bytes()), &VersionVector::new(), &|tx| {
        tx.place(&Path::default()).enable_moves();
        tx.place(&Path::default()).at(home).detach();
    })
}

/// The part that puts records into the list under a key.
pub(super) fn placements(map: &Path, key: &str, records: &[Record<'_>]) -> Delta {
    let list = map.child(Key::new(key, ContainerType::List));
    let stamp = Hlc::new(0, u16::try_from(records.len()).unwrap_or(u16::MAX));
    derive(family_of_placements(&list), &VersionVector::new(), &|tx| {
        show_as_list_when_empty(&mut MapMut(tx.place(&Path::default()).at(map)), key);
        for (index, (home, _)) in records.iter().enumerate() {
            tx.place(&Path::default()).at(&list).place_initial_record(home, Spot::At(index), stamp);
        }
    })
}

fn elements<'n>(keys: &str, list: &'n Node) -> Option<Vec<Record<'n>>> {
    let Node::List(items, kind) = list else { return None };
    let named = match kind {
        ListKind::Keyed(field) | ListKind::Unordered(Some(field)) => Some(field.as_str()),
        ListKind::Sequence | ListKind::Unordered(None) => None,
        _ => return None,
    };
    let record = |item: &'n Node| {
        let Node::Map(fields, _, MapKind::Record | MapKind::Tagged(_)) = item else { return None };
        let (field, id) = match named {
            Some(field) => (field, fields.get(field)?.as_scalar()?),
            None => first_id_field(item)?,
        };
        Some((home(keys, field, id), fields))
    };
    items.iter().map(record).collect()
}
