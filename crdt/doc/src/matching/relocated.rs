//! [`Search`]: finds the movable records that a new value has in another place than the old one.
//!
//! It goes through both values as reconciling would, and collects what that would delete and what it would create. A
//! record that is among both has moved, like the card from `{todo: [{id: 1}], done: []}` to `{todo: [], done: [{id: 1}]}`.

use std::ptr;

use crdt_core::internal::sorted::SortedMap;

use super::Share;
use super::elements::{self, Sources};
use super::identity::{Identity, hash};
use super::ids::other_id;
use super::likeness::MAX_CANDIDATES;
use crate::value::Value;
use crate::value::convert::node::{ListKind, MapKind, Node};

/// A column and a card may have the same id, so this much of the fields of the one with fewer has to be in the other.
const SHARED_FIELDS: Share = Share(3, 4);

/// Optional fields come and go, as from `{id, name, due}` to `{id, name, closed}`. So this many equal ones also suffice.
const MIN_EQUAL_FIELDS: usize = 2;

/// Parts of the two values are known by their addresses.
fn address<T>(part: &T) -> usize {
    ptr::from_ref(part).addr()
}

/// The moves between two values, which are numbered.
#[derive(Default)]
pub(crate) struct Found<'a> {
    /// The keys of each moved record in the old value.
    sources: Vec<Vec<String>>,
    /// The number of each move, by the record in the old value and by that in the new one.
    moves: SortedMap<usize, usize>,
    /// For each new list that continues an old one, an index into `matchings`.
    lists: SortedMap<usize, usize>,
    matchings: Vec<(&'a [Value], Sources)>,
    /// The outermost parts that reconciling would delete.
    gone: Vec<Gone<'a>>,
    /// The outermost parts that it would create, each with its keys and whether its parent is readable without it.
    added: Vec<(Vec<String>, &'a Node, bool)>,
    /// The numbers of the moves that lead to the trash.
    deletions: Vec<usize>,
    /// The keys of the new maps that have another id than the old ones in their places, each with its id field.
    strangers: Vec<(Vec<String>, &'static str)>,
}

/// A part of the old value that the new one does not continue.
pub(crate) struct Gone<'a> {
    pub(crate) keys: Vec<String>,
    pub(crate) value: &'a Value,
    /// Whether its parent is readable without it.
    pub(crate) is_loose: bool,
    /// Whether it leaves its list or map. If not, it is replaced or emptied.
    pub(crate) is_removed: bool,
}

/// Says whether the part at some keys may move. It gets the part, if that has an id.
type IsMovable<'s> = &'s dyn Fn(&[String], Option<&Value>) -> bool;

/// Says whether an old record and a new one share their id with further records, so that it does not tell what has moved.
type IsAmbiguous<'s> = &'s dyn Fn(&Value, &Node) -> bool;

impl<'a> Found<'a> {
    pub(crate) fn sources(&self) -> &[Vec<String>] {
        &self.sources
    }

    pub(crate) fn take_gone(&mut self) -> Vec<Gone<'a>> {
        std::mem::take(&mut self.gone)
    }

    pub(crate) fn added(&self) -> &[(Vec<String>, &'a Node, bool)] {
        &self.added
    }

    pub(crate) fn strangers(&self) -> &[(Vec<String>, &'static str)] {
        &self.strangers
    }

    pub(crate) fn deletions(&self) -> &[usize] {
        &self.deletions
    }

    pub(crate) fn add_deletion(&mut self, gone: Gone<'a>) {
        self.deletions.push(self.sources.len());
        self.moves.insert(address(gone.value), self.sources.len());
        self.sources.push(gone.keys);
    }

    pub(crate) fn move_from(&self, old: &Value) -> Option<usize> {
        self.moves.get(&address(old)).copied()
    }

    pub(crate) fn move_to(&self, new: &Node) -> Option<usize> {
        self.moves.get(&address(new)).copied()
    }

    /// The old elements of a list, and which of them each new one continues.
    pub(crate) fn matching_of(&self, list: &Node) -> Option<(&'a [Value], &Sources)> {
        let (old, sources) = &self.matchings[*self.lists.get(&address(list))?];
        Some((old, sources))
    }
}

/// A part of the old or the new value.
#[derive(Clone)]
struct Part<'a, T> {
    value: &'a T,
    keys: Vec<String>,
    /// Whether its parent is a list or map that stays readable without it, unlike a tuple or a variant.
    is_loose: bool,
    is_entry: bool,
}

impl<'a, T> Part<'a, T> {
    fn root(value: &'a T) -> Self {
        Part { value, keys: Vec::new(), is_loose: false, is_entry: false }
    }

    fn element(&self, index: usize, value: &'a T, is_loose: bool) -> Self {
        Part { is_entry: false, ..self.entry(&index.to_string(), value, is_loose) }
    }

    fn entry(&self, key: &str, value: &'a T, is_loose: bool) -> Self {
        let mut keys = self.keys.clone();
        keys.push(key.to_owned());
        Part { value, keys, is_loose, is_entry: true }
    }

    /// Its key, if it is in a map.
    fn key(&self) -> Option<&String> {
        self.keys.last().filter(|_| self.is_entry)
    }
}

impl Part<'_, Node> {
    /// The parts in whose place a record could arrive.
    fn children(&self) -> Vec<Self> {
        let is_loose = holds_loosely(self.value);
        match self.value {
            _ if is_opaque(self.value) => Vec::new(),
            Node::Scalar(..) => Vec::new(),
            Node::List(items, _) => {
                items.iter().enumerate().map(|(index, item)| self.element(index, item, is_loose)).collect()
            }
            Node::Map(entries, ..) => {
                entries.iter().map(|(key, entry)| self.entry(key, entry, is_loose)).collect()
            }
        }
    }

    /// `None` if the two are of different types.
    fn likeness_to(&self, old: &Part<'_, Value>) -> Option<Likeness> {
        let has_same_key = old.key() == self.key();
        let is_unchanged = self.value.matches(old.value);
        let mut likeness = Likeness { is_unchanged, equal_fields: 0, overlap: 0, has_same_key };
        let (Value::Map(before), Node::Map(after, ..)) = (old.value, self.value) else {
            return is_unchanged.then_some(likeness);
        };
        let mut shared = 0;
        for (key, field) in after {
            if let Some(old_field) = before.get(key) {
                shared += 1;
                likeness.equal_fields += usize::from(field.matches(old_field));
            }
        }
        likeness.overlap = 100 * shared / (before.len() + after.len() - shared).max(1);

        let shares_most = SHARED_FIELDS.is_reached(shared, before.len().min(after.len()));
        let is_alike = shares_most || likeness.equal_fields >= MIN_EQUAL_FIELDS;
        (is_unchanged || is_alike && !self.value.replaces(old.value)).then_some(likeness)
    }
}

/// How much a new record is like an old one with the same fingerprint. The first field weighs most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Likeness {
    is_unchanged: bool,
    equal_fields: usize,
    /// The percentage of all their fields that both have.
    overlap: usize,
    has_same_key: bool,
}

pub(crate) struct Search<'a, 's> {
    /// Whether the part at some keys may move, given whether it has an id.
    is_movable: IsMovable<'s>,
    is_ambiguous: IsAmbiguous<'s>,
    identity: Identity<'a>,
    id_fields: Vec<&'s str>,
    found: Found<'a>,
    /// All parts that reconciling would delete, and their indices by fingerprint.
    gone: Vec<Part<'a, Value>>,
    by_fingerprint: SortedMap<u64, Vec<usize>>,
    /// The parts that reconciling would create, and for which no source has been found yet.
    added: Vec<Part<'a, Node>>,
    /// The added parts and all inside them, by fingerprint.
    claims: SortedMap<u64, Vec<Part<'a, Node>>>,
}

impl<'a, 's> Search<'a, 's> {
    pub(crate) fn run(
        old: &'a Value,
        new: &'a Node,
        id_fields: Vec<&'s str>,
        is_movable: IsMovable<'s>,
        is_ambiguous: IsAmbiguous<'s>,
    ) -> Found<'a> {
        let mut search = Search {
            is_movable,
            is_ambiguous,
            identity: Identity::new(std::slice::from_ref(new)),
            id_fields,
            found: Found::default(),
            gone: Vec::new(),
            by_fingerprint: SortedMap::new(),
            added: Vec::new(),
            claims: SortedMap::new(),
        };
        search.compare(Part::root(old), Part::root(new));
        search.match_records();
        search.found
    }

    /// Compares two parts that are in the same place.
    fn compare(&mut self, old: Part<'a, Value>, new: Part<'a, Node>) {
        if new.value.matches(old.value) {
            return;
        }
        let is_same = !new.value.replaces(old.value) && !self.is_other_record(&old, &new);
        if is_same
            && new.is_entry
            && let Some(field) = other_id(old.value, new.value)
        {
            self.found.strangers.push((new.keys.clone(), field));
        }
        let is_loose = holds_loosely(new.value);
        match (old.value, new.value) {
            (Value::Map(before), Node::Map(after, absent, _)) if is_same => {
                for (key, value) in before {
                    match after.get(key) {
                        Some(node) => {
                            self.compare(old.entry(key, value, is_loose), new.entry(key, node, is_loose))
                        }
                        None if absent.deletes(key) => {
                            self.note_gone(old.entry(key, value, is_loose), !absent.empties(key, value))
                        }
                        None => {}
                    }
                }
                for (key, node) in after.iter().filter(|(key, _)| !before.contains_key(*key)) {
                    self.note_added(new.entry(key, node, is_loose));
                }
            }
            (Value::List(before), Node::List(after, kind)) if is_same && !is_opaque(new.value) => {
                let sources = elements::sources(before, after, kind);
                for (index, node) in after.iter().enumerate() {
                    let Some(from) = sources[index] else {
                        self.note_added(new.element(index, node, is_loose));
                        continue;
                    };
                    if !node.matches(&before[from]) {
                        self.compare(
                            old.element(from, &before[from], is_loose),
                            new.element(index, node, is_loose),
                        );
                    }
                }
                for from in elements::dropped(&sources, before.len()) {
                    self.note_gone(old.element(from, &before[from], is_loose), true);
                }
                if is_loose {
                    self.found.lists.insert(address(new.value), self.found.matchings.len());
                    self.found.matchings.push((before, sources));
                }
            }
            (Value::List(_), Node::List(..)) if is_same => {}
            _ => {
                // An atomic value is plain data, whatever it looks like.
                if is_opaque(new.value) {
                    self.add_gone(old);
                } else {
                    self.note_gone(old, false);
                }
                self.note_added(new);
            }
        }
    }

    fn note_gone(&mut self, part: Part<'a, Value>, is_removed: bool) {
        self.found.gone.push(Gone {
            keys: part.keys.clone(),
            value: part.value,
            is_loose: part.is_loose,
            is_removed,
        });
        self.add_gone(part);
    }

    fn note_added(&mut self, part: Part<'a, Node>) {
        self.found.added.push((part.keys.clone(), part.value, part.is_loose));
        self.added.push(part);
    }

    fn is_other_record(&self, old: &Part<'_, Value>, new: &Part<'_, Node>) -> bool {
        let old_id = self
            .id_of(old, old.value)
            .filter(|_| old.is_loose && (self.is_movable)(&old.keys, Some(old.value)));
        old_id.is_some() && old_id != self.id_of(new, &new.value.to_value())
    }

    fn id_of<T>(&self, part: &Part<'_, T>, record: &Value) -> Option<u64> {
        // A map with one record looks like an enum variant around that, so only a precise pattern selects variants.
        let may_be_variant = !part.is_entry || (self.is_movable)(&part.keys, None);
        let entries = record.as_map()?;
        let mut fields =
            self.id_fields.iter().filter(|field| may_be_variant || entries.contains_key(**field));
        fields.find_map(|field| self.identity.id(record, field))
    }

    /// What a record is recognized by, best first: its id, or else its content and its key, or one of these.
    fn fingerprints<T>(&self, part: &Part<'_, T>, value: &Value) -> Vec<u64> {
        let id = self.id_of(part, value);
        let may_be_container = value.as_scalar().is_none() || value.as_str().is_some();
        if !part.is_loose || !may_be_container || !(self.is_movable)(&part.keys, id.map(|_| value)) {
            return Vec::new();
        }
        if let Some(id) = id {
            return vec![hash(("id", id))];
        }
        let content = self.identity.hash(value);
        let mut fingerprints = vec![hash((content, part.key())), content];
        fingerprints.extend(part.key().filter(|_| value.as_map().is_some()).map(hash));
        fingerprints
    }

    /// Offers a deleted part, and all inside it, as sources. Outer ones come first.
    fn add_gone(&mut self, part: Part<'a, Value>) {
        let children: Vec<_> = match part.value {
            Value::Scalar(_) => Vec::new(),
            Value::List(items) => {
                items.iter().enumerate().map(|(index, item)| part.element(index, item, true)).collect()
            }
            Value::Map(entries) => entries.iter().map(|(key, entry)| part.entry(key, entry, true)).collect(),
        };
        for fingerprint in self.fingerprints(&part, part.value) {
            self.by_fingerprint.entry(fingerprint).or_default().push(self.gone.len());
        }
        self.gone.push(part);
        for child in children {
            self.add_gone(child);
        }
    }

    /// Finds the sources of the added parts, from the outside in.
    fn match_records(&mut self) {
        if self.by_fingerprint.is_empty() {
            return;
        }
        for index in 0..self.added.len() {
            self.add_claims(&self.added[index].clone());
        }
        let mut next = 0;
        while let Some(new) = self.added.get(next).cloned() {
            next += 1;
            match self.source_of(&new) {
                Some(source) => self.add_move(source, new),
                None => self.added.extend(new.children()),
            }
        }
    }

    fn add_claims(&mut self, part: &Part<'a, Node>) {
        for fingerprint in self.fingerprints(part, &part.value.to_value()) {
            self.claims.entry(fingerprint).or_default().push(part.clone());
        }
        for child in part.children() {
            self.add_claims(&child);
        }
    }

    /// The deleted part that is most like an added one, and that no other added part is more like.
    fn source_of(&self, new: &Part<'a, Node>) -> Option<usize> {
        let is_free = |index: &&usize| {
            let old = &self.gone[**index];
            old.is_loose && self.found.move_from(old.value).is_none()
        };
        for fingerprint in self.fingerprints(new, &new.value.to_value()) {
            let candidates = self.by_fingerprint.get(&fingerprint).into_iter().flatten();
            let mut source = None;
            let mut best = None;
            for index in candidates.filter(is_free).take(MAX_CANDIDATES) {
                let old = &self.gone[*index];
                let likeness = new.likeness_to(old);
                if likeness > best && likeness >= self.best_claim(fingerprint, old) {
                    source = Some(*index);
                    best = likeness;
                }
            }
            if source.is_some() {
                return source.filter(|index| !(self.is_ambiguous)(self.gone[*index].value, new.value));
            }
        }
        None
    }

    /// The greatest likeness of a deleted part to an added one that has no source yet.
    fn best_claim(&self, fingerprint: u64, old: &Part<'a, Value>) -> Option<Likeness> {
        let claims = self.claims.get(&fingerprint)?.iter().take(MAX_CANDIDATES);
        let open = claims.filter(|new| self.found.move_to(new.value).is_none());
        open.filter_map(|new| new.likeness_to(old)).max()
    }

    fn add_move(&mut self, source: usize, new: Part<'a, Node>) {
        let old = self.gone[source].clone();
        let number = self.found.sources.len();
        self.found.sources.push(old.keys.clone());
        self.found.moves.insert(address(old.value), number);
        self.found.moves.insert(address(new.value), number);

        // The content of the record goes with it. The comparison offers again what the record has lost.
        for inner in self.gone[source..].iter_mut().take_while(|inner| inner.keys.starts_with(&old.keys)) {
            inner.is_loose = false;
        }
        self.compare(old, new);
    }
}

/// Whether a value is stored as a whole or in another order, so that nothing can move into it.
pub(crate) fn is_opaque(node: &Node) -> bool {
    matches!(
        node,
        Node::List(_, ListKind::Unordered(_) | ListKind::Set | ListKind::Atomic)
            | Node::Map(_, _, MapKind::Atomic)
    )
}

pub(crate) fn holds_loosely(node: &Node) -> bool {
    !matches!(node, Node::List(_, ListKind::Tuple) | Node::Map(_, _, MapKind::Variant))
}

/// Whether two records with one id are of one type.
pub(crate) fn is_alike(old: &Value, new: &Node) -> bool {
    Part::root(new).likeness_to(&Part::root(old)).is_some()
}
