//! Carries the changes that a user has made to a value over to what the document has stored.
//!
//! Reading adds defaults, drops unknown keys and resolves aliases, so there are three values: `stored` is in the
//! document, `before` is what was read from it, and `after` is what the user has made of that. The result is `stored`
//! with the differences between the other two, and reconciling it writes only those.
//!
//! Serde does not tell which fields have a default or an alias. Where that matters, the result is a guess, which
//! counts only if it reads back as `after`.

use std::collections::BTreeMap;

use super::defaults::{adds_up, as_plain, is_struct};
use super::unknown_members::{changed_members, keep_unread_elements};
use crate::matching::elements::{self, Sources};
use crate::matching::identity::is_read_from;
use crate::matching::ids::changed_id;
use crate::matching::removed::{Removed, Taken};
use crate::value::convert::node::{Absent, Entries, Fields, Intent, ListKind, MapKind, Node};
use crate::value::{Scalar, Value};

/// The most unknown keys of one map that are considered as aliases.
const MAX_UNKNOWN_KEYS: usize = 64;

/// The most keys with the same value that are tried as the alias of one field.
const MAX_ALIASES: usize = 8;

/// Which untouched fields are written in a changed map that lacks them.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Defaults {
    #[default]
    None,
    /// Those of a new map, except lists with elements, each of which would add a writer to the document.
    Harmless,
    /// Those of a new map. The default of a struct can differ from the defaults of its fields.
    OfNewMaps,
    /// All, as another variant of an enum may need.
    All,
}

/// What is written for a field that the change has made serde skip. If it is absent, it may read as a default that
/// is not empty.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Skipped {
    #[default]
    Absent,
    Empty,
    Null,
}

/// Returns the new value, and the stored records that have moved. `has_more` tells whether the document holds more
/// of a record than its plain data.
pub(super) fn apply<'s>(
    stored: Option<&'s Value>,
    (before, after): (&'s Node, &Node),
    reads_back: &dyn Fn(&Value) -> bool,
    has_more: &dyn Fn(&Value) -> bool,
) -> (Node, Vec<&'s Value>) {
    let attempt = |defaults, alias, skipped| {
        Attempt { defaults, alias, skipped, ..Attempt::default() }.run(stored, (before, after), has_more)
    };
    for skipped in [Skipped::Absent, Skipped::Empty, Skipped::Null] {
        let mut skips = false;
        for defaults in [Defaults::None, Defaults::Harmless, Defaults::OfNewMaps, Defaults::All] {
            for alias in 0..=MAX_ALIASES {
                let (node, attempt) = attempt(defaults, alias, skipped);
                skips |= attempt.skips;
                if !attempt.omits_defaults && !attempt.uses_aliases && !attempt.skips
                    || reads_back(&node.to_value())
                {
                    return (node, attempt.moved);
                }
                if !attempt.uses_aliases {
                    break;
                }
            }
        }
        if !skips {
            break;
        }
    }
    let (node, attempt) = attempt(Defaults::All, MAX_ALIASES, Skipped::Absent);
    (node, attempt.moved)
}

/// Like [`apply`], for an app that has no aliases and can read a value without any of its fields, so that nothing is
/// left to guess.
pub(super) fn apply_as_read(stored: &Value, before: &Node, after: &Node) -> Value {
    if before.equals(after) {
        return stored.clone();
    }
    let attempt = Attempt { alias: MAX_ALIASES, ..Attempt::default() };
    attempt.run(Some(stored), (before, after), &|_| false).0.to_value()
}

/// Like [`apply`], for an app whose structs cannot be asked what they read. They have no aliases, and one that is new may need all its
/// fields.
pub(super) fn apply_to_structs<'s>(
    stored: Option<&'s Value>,
    versions: (&'s Node, &Node),
    has_more: &dyn Fn(&Value) -> bool,
) -> (Node, Vec<&'s Value>) {
    let attempt = Attempt { defaults: Defaults::OfNewMaps, alias: MAX_ALIASES, ..Attempt::default() };
    let (node, attempt) = attempt.run(stored, versions, has_more);
    (node, attempt.moved)
}

/// Says that the records which can change their variant are structs, so that they keep the keys which the app does not know.
pub(super) fn mark_variants_as_structs(node: &mut Node) {
    match node {
        Node::Scalar(..) => {}
        Node::List(items, _) => {
            for item in items {
                mark_variants_as_structs(item);
            }
        }
        Node::Map(entries, absent, kind) => {
            if matches!(kind, MapKind::Convertible { .. }) {
                *absent = Absent::Keep { skipped: Vec::new() };
            }
            for entry in entries.values_mut() {
                mark_variants_as_structs(entry);
            }
        }
    }
}

impl Skipped {
    fn in_place_of(self, old: &Node) -> Option<Node> {
        Some(match (self, old) {
            (Skipped::Absent, _) => return None,
            (Skipped::Empty, Node::List(_, kind)) if is_collection(old) => {
                Node::List(Vec::new(), kind.clone())
            }
            (Skipped::Empty, Node::Map(_, absent, kind)) if is_collection(old) => {
                Node::Map(Entries::new(), absent.clone(), kind.clone())
            }
            (Skipped::Empty, Node::Scalar(Scalar::Str(_), kind)) => Node::Scalar("".into(), *kind),
            _ => Node::plain(Scalar::Null),
        })
    }
}

#[derive(Default)]
struct Attempt<'s> {
    defaults: Defaults,
    /// Which of its possible aliases a field is stored under. [`MAX_ALIASES`] stands for none.
    alias: usize,
    skipped: Skipped,
    skips: bool,
    omits_defaults: bool,
    uses_aliases: bool,
    has_added: bool,
    /// The values that this pass has found to be removed.
    removed: Vec<Taken<'s>>,
    /// Those that the previous pass has found, which added records may continue.
    movable: Removed<'s>,
    /// Those that added records do continue.
    moved: Vec<&'s Value>,
}

impl<'s> Attempt<'s> {
    fn run(
        mut self,
        stored: Option<&'s Value>,
        (before, after): (&'s Node, &Node),
        has_more: &dyn Fn(&Value) -> bool,
    ) -> (Node, Self) {
        let node = self.changed(stored, before, after);
        let movable = Removed::new(if self.has_added { &self.removed } else { &[] }, has_more);
        if movable.is_empty() {
            return (node, self);
        }
        // A record may be added before its removal is found, so moves need a second pass.
        let Attempt { defaults, alias, skipped, .. } = self;
        let mut second = Attempt { defaults, alias, skipped, movable, ..Attempt::default() };
        (second.changed(stored, before, after), second)
    }

    /// A value that the user has added, under a key or to a list. The records in it may have been moved there.
    fn added(&mut self, after: &Node, key: Option<&str>) -> Node {
        self.has_added |= after.as_scalar().is_none();
        if self.movable.is_empty() {
            return after.clone();
        }
        match (self.movable.take_source(after, key), after) {
            (Some(source), _) => {
                let mut record = self.changed(Some(source.stored), source.read, after);
                if let Node::Map(_, Absent::Known(intent), _) = &mut record {
                    intent.moved = Some(self.moved.len());
                    self.moved.push(source.stored);
                }
                record
            }
            (None, Node::List(items, kind)) => {
                Node::List(items.iter().map(|item| self.added(item, None)).collect(), kind.clone())
            }
            (None, Node::Map(entries, absent, kind)) => {
                let entries = entries.iter().map(|(key, entry)| (key.clone(), self.added(entry, Some(key))));
                Node::Map(entries.collect(), absent.clone(), kind.clone())
            }
            (None, Node::Scalar(..)) => after.clone(),
        }
    }

    /// The new value of a key that has had one.
    fn entry(&mut self, old: Taken<'s>, after: &Node) -> Node {
        let Some(id) = changed_id(old.read, after) else { return self.merged(old.stored, old.read, after) };
        self.removed.push(old);
        match self.added(after, old.key) {
            // Like another variant, another record replaces the old one, and gets none of its concurrent edits.
            Node::Map(entries, absent, MapKind::Record) => {
                Node::Map(entries, absent, MapKind::Tagged(id.into()))
            }
            other => other,
        }
    }

    fn merged(&mut self, stored: &'s Value, before: &'s Node, after: &Node) -> Node {
        if !before.equals(after) {
            return self.changed(Some(stored), before, after);
        }
        // `after` knows the types of its containers, which matters if a tuple around it is replaced.
        if after.equals_value(stored) { after.clone() } else { Node::of_value(stored) }
    }

    fn changed(&mut self, stored: Option<&'s Value>, before: &'s Node, after: &Node) -> Node {
        if let Some(aliased) = stored.and_then(|stored| self.aliased_variant(stored, before, after)) {
            return aliased;
        }
        if stored.map_or(after.is_indivisible(), |stored| after.replaces(stored)) {
            return after.clone();
        }
        let merged = match (stored, before, after) {
            (None, Node::Map(before, ..), Node::Map(after, absent, kind)) => {
                Some(self.map(None, before, after, absent, kind))
            }
            (Some(Value::Map(stored)), Node::Map(before, was_absent, _), Node::Map(after, absent, kind)) => {
                let mut map = self.map(Some(stored), before, after, absent, kind);
                // The result has the fields of both variants, so the writer could not tell them apart.
                if let Node::Map(_, Absent::Known(intent), MapKind::Convertible { .. }) = &mut map {
                    intent.variants =
                        Fields::of(before, was_absent).zip(Fields::of(after, absent)).map(Into::into);
                }
                Some(map)
            }
            (Some(Value::List(stored)), Node::List(before, _), Node::List(after, kind)) => {
                self.list(stored, before, after, kind)
            }
            _ => None,
        };
        merged.unwrap_or_else(|| {
            if let Some(stored) = stored {
                self.removed.push(Taken { stored, read: before, key: None });
            }
            self.added(after, None)
        })
    }

    /// The changed value, if its variant is unchanged and is stored under another name.
    fn aliased_variant(&mut self, stored: &'s Value, before: &'s Node, after: &Node) -> Option<Node> {
        let (Value::Map(entries), Node::Map(read, ..), Node::Map(new, absent, kind)) =
            (stored, before, after)
        else {
            return None;
        };
        match kind {
            _ if !after.replaces(stored) => None,
            MapKind::Variant if entries.len() == 1 && read.keys().eq(new.keys()) => {
                let ((alias, stored), (read, new)) =
                    entries.iter().zip(read.values().zip(new.values())).next()?;
                let content = self.merged(stored, read, new);
                Some(Node::Map([(alias.clone(), content)].into(), absent.clone(), MapKind::Variant))
            }
            MapKind::Tagged(tag) if entries.contains_key(tag) && read.get(tag)?.equals(new.get(tag)?) => {
                Some(self.map(Some(entries), read, new, absent, kind))
            }
            _ => None,
        }
    }

    fn map(
        &mut self,
        stored: Option<&'s BTreeMap<String, Value>>,
        before: &'s Entries,
        after: &Entries,
        absent: &Absent,
        kind: &MapKind,
    ) -> Node {
        let (is_new, stored) = (stored.is_none(), stored.unwrap_or(const { &BTreeMap::new() }));
        let unknown: Vec<_> = stored.iter().filter(|(key, _)| !before.contains_key(*key)).collect();
        let mut entries = Entries::new();
        let mut intent = Intent { is_collection: matches!(absent, Absent::Delete), ..Intent::default() };
        // Another device may turn the record into a variant that still has a field which this one drops.
        let has_changed =
            |tag: &String| before.get(tag).zip(after.get(tag)).is_some_and(|(old, new)| !old.equals(new));
        let is_converted = matches!(kind, MapKind::Convertible { tag, .. } if has_changed(tag));
        let keeps_fields = is_converted && matches!(absent, Absent::Keep { .. });
        // A plain value does not say which fields its new variant has, so one of an earlier variant could pass for its own.
        let drops_unknown = matches!(absent, Absent::Exact { .. }) || is_converted && intent.is_collection;
        if !drops_unknown {
            entries.extend(unknown.iter().map(|(key, value)| ((*key).clone(), Node::of_value(value))));
        }
        for (key, before) in before {
            let found = stored.get_key_value(key).or_else(|| self.under_alias(&unknown, before));
            let is_skipped = !after.contains_key(key) && absent.skips(key);
            self.skips |= is_skipped;
            // A collection that is empty for the app has to stay if it has members that the app cannot read.
            let has_unread = found.is_some_and(|(_, stored)| has_more_members(stored, before));
            let skipped = if has_unread { Skipped::Empty } else { self.skipped };
            let blank = is_skipped.then(|| skipped.in_place_of(before)).flatten();
            match (found, after.get(key).or(blank.as_ref())) {
                (Some((name, stored)), None) if keeps_fields && !is_skipped => {
                    entries.insert(name.clone(), Node::of_value(stored));
                }
                (Some((name, stored)), None) => {
                    self.removed.push(Taken { stored, read: before, key: Some(key) });
                    entries.remove(name);
                    if absent.skips(key) && is_collection(before) {
                        intent.emptied.insert(name.clone());
                    }
                }
                (Some((name, _)), Some(after)) if before.equals(after) && entries.contains_key(name) => {}
                (Some((name, stored)), Some(after)) => {
                    entries.insert(
                        name.clone(),
                        self.entry(Taken { stored, read: before, key: Some(key) }, after),
                    );
                }
                (None, Some(after)) if !before.equals(after) && adds_up(before) && !is_struct(before) => {
                    intent.starts.insert(key.clone(), before.clone());
                    entries.insert(key.clone(), self.added(after, None));
                }
                (None, Some(after)) if !before.equals(after) => {
                    entries.insert(key.clone(), self.changed(None, before, after));
                }
                (None, Some(default)) if self.writes_default(default, is_new) => {
                    entries.insert(key.clone(), as_plain(default));
                    intent.defaults.insert(key.clone());
                    intent.starts.extend(adds_up(default).then(|| (key.clone(), default.clone())));
                }
                (None, Some(_)) => self.omits_defaults = true,
                (None, None) => {}
            }
        }
        for (key, after) in after.iter().filter(|(key, _)| !before.contains_key(*key)) {
            // Serde may have skipped a collection as empty, because the app can read none of its members.
            let empty = empty_like(after).filter(|_| !intent.is_collection && !is_converted);
            let entry =
                match stored.get(key).zip(empty).filter(|(stored, empty)| has_more_members(stored, empty)) {
                    Some((stored, empty)) => self.changed(Some(stored), empty, after),
                    None => self.added(after, Some(key)),
                };
            entries.insert(key.clone(), entry);
        }
        Node::Map(entries, Absent::Known(Box::new(intent)), kind.clone())
    }

    /// The entry from which a field may have been read, although the document has nothing under its name.
    fn under_alias<'a>(
        &mut self,
        unknown: &[(&'a String, &'a Value)],
        before: &Node,
    ) -> Option<(&'a String, &'a Value)> {
        let possible =
            unknown.iter().take(MAX_UNKNOWN_KEYS).filter(|(_, stored)| is_read_from(before, stored));
        let found = possible.take(MAX_ALIASES).nth(self.alias).copied();
        self.uses_aliases |= found.is_some();
        found
    }

    fn writes_default(&self, default: &Node, is_in_new_map: bool) -> bool {
        match self.defaults {
            Defaults::None => false,
            Defaults::Harmless => is_in_new_map && !has_elements(default),
            Defaults::OfNewMaps => is_in_new_map,
            Defaults::All => true,
        }
    }

    /// `None` if it is unclear from which stored elements the list was read.
    fn list(
        &mut self,
        stored: &'s [Value],
        before: &'s [Node],
        after: &[Node],
        kind: &ListKind,
    ) -> Option<Node> {
        if matches!(kind, ListKind::Set | ListKind::Unordered(_))
            && let Some(members) = changed_members(stored, before, after, kind)
        {
            return Some(Node::List(members, kind.clone()));
        }
        let origins = elements::origins(stored, before, kind)?;
        let values: Vec<Value> = before.iter().map(Node::to_value).collect();
        let mut sources: Sources = elements::sources(&values, after, kind);
        for from in elements::dropped(&sources, before.len()) {
            self.removed.push(Taken { stored: &stored[origins[from]], read: &before[from], key: None });
        }
        let mut items = Vec::with_capacity(after.len());
        for (source, after) in sources.iter_mut().zip(after) {
            items.push(match *source {
                Some(from) => self.merged(&stored[origins[from]], &before[from], after),
                None => self.added(after, None),
            });
            *source = source.map(|from| origins[from]);
        }
        let is_ordered = matches!(kind, ListKind::Sequence | ListKind::Keyed(_));
        if !is_ordered {
            return Some(Node::List(items, kind.clone()));
        }
        let (items, sources) = keep_unread_elements(stored, &origins, items, sources);
        Some(Node::List(items, ListKind::Matched(sources)))
    }
}

/// Whether any part of the value is a value of the same type, unlike a part of a struct or a tuple.
fn is_collection(node: &Node) -> bool {
    !node.is_indivisible()
        && matches!(node, Node::Scalar(..) | Node::List(..) | Node::Map(_, Absent::Delete, _))
}

/// An empty list or map, if the value is such a collection.
fn empty_like(node: &Node) -> Option<&'static Node> {
    match node {
        _ if !is_collection(node) => None,
        Node::List(..) => Some(const { &Node::List(Vec::new(), ListKind::Sequence) }),
        Node::Map(..) => Some(const { &Node::Map(Entries::new(), Absent::Delete, MapKind::Record) }),
        Node::Scalar(..) => None,
    }
}

/// Whether a stored collection has more members than were read from it.
fn has_more_members(stored: &Value, read: &Node) -> bool {
    match (stored, read) {
        (Value::List(stored), Node::List(read, _)) => stored.len() > read.len(),
        (Value::Map(stored), Node::Map(read, Absent::Delete, _)) => stored.len() > read.len(),
        _ => false,
    }
}

fn has_elements(node: &Node) -> bool {
    match node {
        Node::List(items, _) if !node.is_indivisible() => !items.is_empty(),
        Node::Map(entries, _, MapKind::Record) => entries.values().any(has_elements),
        _ => false,
    }
}
