//! Reads a value into a user's type, and decides what a field has that is stored under its name and under an alias.
//!
//! An old app writes the alias. A new one writes the name if it has not seen the alias, or does not know that it is
//! one, as in `initialize`. The two keys are read as if they were one.

use std::collections::BTreeMap;

use crdt_core::{Dot, Hlc, ReplicaId};
use serde::de::DeserializeOwned;

use crate::convert::ValueError;
use crate::convert::hydrate::hydrate_nothing;
use crate::convert::retry::PassedOver;
use crate::derived::is_derived_id;
use crate::pointer::{keys_of, point};
use crate::state::State;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Name, Path};
use crate::value::{Scalar, Value};

/// Reads the value that was `found` at a JSON pointer. Where an alias counts, `found` gets the field under that alone.
/// The result says whether that has happened. An error starts with `path`.
pub(crate) fn hydrate_found<T: DeserializeOwned>(
    (state, pointer): (&State, &str),
    found: Option<&mut Value>,
    path: &str,
) -> Result<(T, bool), ValueError> {
    state.check()?;
    let result: Result<_, ValueError> = found.map_or_else(
        || Ok((hydrate_nothing()?, false)),
        |value| {
            let (read, passed_over) = value.hydrate_with_aliases()?;
            if passed_over.is_empty() || !unite(state, &mut pointer.to_owned(), value, &passed_over) {
                return Ok((read, false));
            }
            Ok((value.hydrate()?, true))
        },
    );
    result.map_err(|error| error.under_all(&keys_of(path)))
}

/// Returns whether it has changed the value.
fn unite(state: &State, pointer: &mut String, value: &mut Value, passed_over: &PassedOver) -> bool {
    let (len, mut is_changed) = (pointer.len(), false);
    let mut below = |key: &str, child: &mut Value| {
        point(pointer, key);
        is_changed |= unite(state, pointer, child, passed_over);
        pointer.truncate(len);
    };
    match value {
        Value::Scalar(_) => {}
        Value::List(items) => {
            items.iter_mut().enumerate().for_each(|(index, item)| below(&index.to_string(), item))
        }
        Value::Map(entries) => {
            entries.iter_mut().for_each(|(key, entry)| below(key, entry));
            for (name, alias) in passed_over.get(&std::ptr::from_ref(entries)).into_iter().flatten() {
                let map = if pointer.is_empty() { Some(Path::default()) } else { state.map_path(pointer) };
                let side = |key: &String| Side::of(state, map.as_ref()?, key, entries.get(key)?);
                if let Some(united) = side(name).zip(side(alias)).and_then(|(new, old)| new.united(&old)) {
                    entries.remove(name);
                    entries.insert(alias.clone(), united);
                    is_changed = true;
                }
            }
        }
    }
    is_changed
}

/// What is under one of the two keys.
struct Side<'a> {
    state: &'a State,
    path: Path,
    value: &'a Value,
    /// The first and the last of the events of each user that have written it.
    edits: BTreeMap<ReplicaId, (Dot, Dot)>,
}

impl<'a> Side<'a> {
    fn of(state: &'a State, map: &Path, key: &str, value: &'a Value) -> Option<Self> {
        let (path, mut edits) = (map.child(state.shown(map, &Name::from(key))?), BTreeMap::new());
        state.for_each_event(&path, &mut |event| {
            if !is_derived_id(event.replica) {
                let (first, last) = edits.entry(event.replica).or_insert((event, event));
                (*first, *last) = (event.min(*first), event.max(*last));
            }
        });
        Some(Side { state, path, value, edits })
    }

    /// The value of the field, unless it is that under its name, which is this side.
    fn united(&self, old: &Side<'_>) -> Option<Value> {
        if let Some((ours, theirs)) = self.stamp().zip(old.stamp()) {
            return ((theirs, !old.edits.is_empty()) > (ours, !self.edits.is_empty()))
                .then(|| old.value.clone());
        }
        let is_default = self.stamp() == Some(Hlc::ZERO) || self.edits.is_empty() && self.is_initial();
        let is_unaware = || !old.edits.values().any(|(first, _)| self.saw(*first));
        Some(match (old.value, self.value) {
            _ if old.edits.is_empty() => return None,
            _ if is_default => old.value.clone(),
            (Value::List(theirs), Value::List(ours)) if old.path.is_list() && !self.edits.is_empty() => {
                let elements = self.state.elements(&old.path).into_iter().zip(theirs);
                let is_new = |element: &Dot| !is_derived_id(element.replica) && !self.saw(*element);
                let unseen: Vec<&Value> =
                    elements.filter(|(element, _)| is_new(element)).map(|(_, value)| value).collect();
                Value::List(
                    Some(unseen)
                        .filter(|unseen| !unseen.is_empty())?
                        .into_iter()
                        .chain(ours)
                        .cloned()
                        .collect(),
                )
            }
            _ if self.edits.is_empty() || !is_unaware() => return None,
            (Value::List(theirs), Value::List(ours)) => Value::List(
                theirs.iter().chain(ours.iter().filter(|ours| !theirs.contains(ours))).cloned().collect(),
            ),
            (Value::Map(theirs), Value::Map(ours)) => Value::Map(
                ours.iter().chain(theirs).map(|(key, value)| (key.clone(), value.clone())).collect(),
            ),
            (Value::Scalar(Scalar::Str(theirs)), Value::Scalar(Scalar::Str(ours))) if self.path.is_text() => {
                format!("{theirs}{ours}").into()
            }
            (Value::Scalar(Scalar::Int(theirs)), Value::Scalar(Scalar::Int(ours)))
                if self.is(ContainerType::Counter) =>
            {
                theirs.saturating_add(*ours).into()
            }
            _ => return None,
        })
    }

    fn is(&self, ty: ContainerType) -> bool {
        self.path.parent().is_some_and(|(_, key)| key.ty == ty)
    }

    /// Whether no user has made the container or emptied it.
    fn is_initial(&self) -> bool {
        let mut by_user = self.state.texts().get(&self.path).into_iter().flat_map(|text| text.events());
        !by_user.any(|events| !is_derived_id(events.replica))
    }

    fn stamp(&self) -> Option<Hlc> {
        let Container::Register(register) = self.state.container(self.path.keys())? else { return None };
        register.stamp()
    }

    fn saw(&self, event: Dot) -> bool {
        self.edits.values().any(|(_, last)| self.state.graph().saw(*last, event))
    }
}
