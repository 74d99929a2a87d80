//! Reads a value again in another way, where serde does not tell what a type expects until it has failed.
//!
//! - A document can have a field under its name and under an alias, if an old and a new app have both written it.
//!   Serde refuses that, and names only the field. Trials find the alias, which is then passed over.
//! - Serde buffers tagged, untagged and flattened values. A `Vec<u8>` can be read from that buffer only if it
//!   holds a list, and some other types only if it holds bytes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::mem::discriminant;

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::{MAX_DEPTH, ValueError, ValueErrorKind};
use crate::value::Value;
use crate::value::pointer::keys_of;

/// The most times that one value is read in search of aliases. Each alias takes up to two trials for each field of
/// its struct, however many records have it.
const MAX_TRIALS: usize = 1_000;

/// One way to read a value.
#[derive(Default)]
pub(super) struct Reading {
    aliases: Vec<Alias>,
    buffers_bytes: bool,
    has_listed_bytes: Cell<bool>,
    /// The innermost type that could not be read.
    failed_type: Cell<Option<&'static str>>,
    passed_over: RefCell<PassedOver>,
}

/// The name and the alias of each field that a map has under both, by the address of the map.
pub(crate) type PassedOver = SortedMap<*const BTreeMap<String, Value>, SortedSet<(String, String)>>;

/// A key that the type `ty` passes over in maps that also have the key `field`.
#[derive(Clone)]
struct Alias {
    ty: &'static str,
    field: String,
    key: String,
}

impl Reading {
    pub(super) fn hides(&self, ty: &str, map: &BTreeMap<String, Value>, key: &str) -> bool {
        let hides = |alias: &&Alias| alias.key == key && alias.ty == ty && map.contains_key(&alias.field);
        let Some(alias) = self.aliases.iter().find(hides) else { return false };
        let mut passed_over = self.passed_over.borrow_mut();
        passed_over
            .entry(std::ptr::from_ref(map))
            .or_default()
            .insert((alias.field.clone(), alias.key.clone()));
        true
    }

    /// Whether the bytes that are about to be buffered become a list.
    pub(super) fn lists_bytes(&self) -> bool {
        self.has_listed_bytes.set(true);
        !self.buffers_bytes
    }

    pub(super) fn fails_in(&self, ty: &'static str) {
        self.failed_type.set(self.failed_type.get().or(Some(ty)));
    }
}

type Read<'a> = &'a mut dyn FnMut(&Reading) -> Result<(), ValueError>;

/// Calls `read` until it accepts `value`, or no other way is left.
pub(super) fn until_read(value: &Value, read: Read<'_>) -> Result<PassedOver, ValueError> {
    let mut search = Search { value, read, reading: Reading::default(), trials: 0 };
    if let Err(error) = search.read_with_aliases() {
        if !search.reading.has_listed_bytes.get() {
            return Err(error);
        }
        search.reading.buffers_bytes = true;
        search.read_with_aliases().map_err(|_| error)?;
    }
    Ok(search.reading.passed_over.into_inner())
}

struct Search<'a> {
    value: &'a Value,
    read: Read<'a>,
    reading: Reading,
    trials: usize,
}

impl Search<'_> {
    fn trial(&mut self) -> Result<(), ValueError> {
        self.trials += 1;
        self.reading.failed_type.set(None);
        self.reading.passed_over.get_mut().clear();
        (self.read)(&self.reading)
    }

    fn read_with_aliases(&mut self) -> Result<(), ValueError> {
        loop {
            let Err(error) = self.trial() else { return Ok(()) };
            let Some(alias) = self.alias(&error) else { return Err(error) };
            self.reading.aliases.push(alias);
        }
    }

    /// The alias that has caused an error.
    fn alias(&mut self, error: &ValueError) -> Option<Alias> {
        let (field, ty) = (duplicate_field(error)?, self.reading.failed_type.get()?);
        let failed = self.value.pointer(error.path())?;
        if let Some(alias) = self.alias_beside(field, ty, failed, error) {
            return Some(alias);
        }
        // A field that was renamed twice can be there under two aliases. A key that only happens to be next to
        // the one that is found would not work the other way round.
        failed.as_map()?.keys().find_map(|key| {
            let other = self.alias_beside(key, ty, failed, error)?;
            self.alias_beside(&other.key, ty, failed, error)
        })
    }

    /// Hides more and more of the keys next to `field` in the value that has `failed`, until the error is gone.
    fn alias_beside(
        &mut self,
        field: &str,
        ty: &'static str,
        failed: &Value,
        error: &ValueError,
    ) -> Option<Alias> {
        let (known, mut found) = (self.reading.aliases.len(), None);
        let mut keys = Candidates { field, path: keys_of(error.path()), ..Candidates::default() };
        keys.collect(failed, 0);
        for key in keys.in_order() {
            if self.trials >= MAX_TRIALS {
                break;
            }
            let alias = Alias { ty, field: field.to_owned(), key: key.to_owned() };
            self.reading.aliases.push(alias.clone());
            if self.trial().as_ref() == Err(error) {
                continue;
            }
            // The error has changed because this key is an alias, or because the type needs it.
            let mut hidden = self.reading.aliases.split_off(known);
            self.reading.aliases.extend(hidden.pop());
            if self.trial().err().is_none_or(|error| duplicate_field(&error).is_some()) {
                found = Some(alias);
                break;
            }
            self.reading.aliases.truncate(known);
            self.reading.aliases.append(&mut hidden);
        }
        self.reading.aliases.truncate(known);
        found
    }
}

fn duplicate_field(error: &ValueError) -> Option<&str> {
    let ValueErrorKind::Invalid(reason) = error.kind() else { return None };
    reason.strip_prefix("duplicate field `")?.strip_suffix('`')
}

/// The keys that may be aliases of `field`.
///
/// Hiding a key above the faulty map also ends the error, as in a tree of structs. So a key that may be above it
/// comes last, and only if its value is of the same kind as that of the field.
#[derive(Default)]
struct Candidates<'a> {
    field: &'a str,
    /// The path of the error. Inside a buffer, the faulty map can be further down.
    path: Vec<String>,
    all: SortedSet<&'a str>,
    above: SortedSet<&'a str>,
    of_same_kind: SortedSet<&'a str>,
}

impl<'a> Candidates<'a> {
    /// Adds the keys of the maps in `value` that have the field. Returns whether there is such a map.
    fn collect(&mut self, value: &'a Value, depth: usize) -> bool {
        let mut is_found = false;
        match value {
            Value::List(items) if depth < MAX_DEPTH => {
                items.iter().for_each(|item| is_found |= self.collect(item, depth + 1));
            }
            Value::Map(map) if depth < MAX_DEPTH => {
                for (key, entry) in map {
                    let is_above = self.collect(entry, depth + 1);
                    is_found |= is_above || key == self.field;
                    let Some(own) = map.get(self.field).filter(|_| key != self.field) else { continue };
                    self.all.insert(key);
                    self.above.extend((is_above || self.path.contains(key)).then_some(key.as_str()));
                    self.of_same_kind
                        .extend((discriminant(own) == discriminant(entry)).then_some(key.as_str()));
                }
            }
            _ => {}
        }
        is_found
    }

    fn in_order(&self) -> impl Iterator<Item = &'a str> {
        self.all.difference(&self.above).chain(self.above.intersection(&self.of_same_kind)).copied()
    }
}
