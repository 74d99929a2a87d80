//! Reads a value into a user's type, and decides what a field has that is stored under its name and under an alias.
//!
//! An old app writes the alias. A new one writes the name if it has not seen the alias, or does not know that it is
//! one, as in `initialize`. One of the two keys counts, and it is an error if that would hide edits of a collection,
//! text or counter.

use crdt_core::{Dot, Hlc, VersionVector};
use serde::de::DeserializeOwned;

use crate::graph::derived::is_derived_id;
use crate::state::State;
use crate::state::container::Container;
use crate::state::path::{Name, Path};
use crate::value::Value;
use crate::value::convert::hydrate::hydrate_nothing;
use crate::value::convert::retry::PassedOver;
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::{keys_of, point};

/// Reads the value that was `found` at a JSON pointer. Where an alias counts, the field's name is removed from `found`.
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
            if passed_over.is_empty() || !choose(state, &mut pointer.to_owned(), value, &passed_over)? {
                return Ok((read, false));
            }
            Ok((value.hydrate()?, true))
        },
    );
    result.map_err(|error| error.under_all(&keys_of(path)))
}

/// Returns whether it has changed the value.
fn choose(
    state: &State,
    pointer: &mut String,
    value: &mut Value,
    passed_over: &PassedOver,
) -> Result<bool, ValueError> {
    let (len, mut is_changed) = (pointer.len(), false);
    let mut below = |key: &str, child: &mut Value| {
        point(pointer, key);
        is_changed |= choose(state, pointer, child, passed_over).map_err(|error| error.under(key))?;
        pointer.truncate(len);
        Ok::<(), ValueError>(())
    };
    match value {
        Value::Scalar(_) => {}
        Value::List(items) => {
            items.iter_mut().zip(0..).try_for_each(|(item, index)| below(&format!("{index}"), item))?
        }
        Value::Map(entries) => {
            entries.iter_mut().try_for_each(|(key, entry)| below(key, entry))?;
            for (name, alias) in passed_over.get(&std::ptr::from_ref(entries)).into_iter().flatten() {
                let map = state.map_path(pointer);
                let side = |key: &String| Side::of(state, map.as_ref()?, key);
                let Some((new, old)) = side(name).zip(side(alias)) else { continue };
                if new.gives_way_to(&old).ok_or_else(|| both_edited(name, alias))? {
                    is_changed |= entries.remove(name).is_some();
                }
            }
        }
    }
    Ok(is_changed)
}

fn both_edited(name: &str, alias: &str) -> ValueError {
    let reason = format!(
        "the field `{name}` has been edited separately under its alias `{alias}`, so reading either would hide edits; \
         move the content to one of the keys, and delete the other"
    );
    ValueErrorKind::Invalid(reason).into()
}

/// What is under one of the two keys.
struct Side<'a> {
    state: &'a State,
    /// The timestamp, if it is a plain value.
    stamp: Option<Hlc>,
    /// The last event of each user that has edited it.
    edits: VersionVector,
}

impl<'a> Side<'a> {
    fn of(state: &'a State, map: &Path, key: &str) -> Option<Self> {
        let (path, mut edits) = (state.shown_path(map, &Name::from(key))?, VersionVector::new());
        let mut note =
            |event: Dot| _ = !is_derived_id(event.replica) && edits.advance(event.replica, event.seq);
        state.for_each_event(&path, &mut note);
        // The operations of texts and lists include deletions.
        let texts = state.texts().below(&path).map(|(_, text)| text);
        texts.flat_map(|text| text.events()).for_each(|events| note(Dot::new(events.replica, events.to)));
        let stamp = match state.container(path.keys()) {
            Some(Container::Register(register)) => register.stamp(),
            _ => None,
        };
        Some(Side { state, stamp, edits })
    }

    /// Whether the alias counts instead of the name, which is this side; `None` if each has edits that the other lacks.
    fn gives_way_to(&self, old: &Side<'_>) -> Option<bool> {
        match self.stamp.zip(old.stamp) {
            Some((ours, theirs)) => Some((theirs, !old.edits.is_empty()) > (ours, !self.edits.is_empty())),
            None if old.edits.is_empty() => Some(false),
            None if self.edits.is_empty() || self.stamp == Some(Hlc::ZERO) => Some(true),
            None => old.edits.iter().all(|(user, seq)| self.saw(Dot::new(user, seq))).then_some(false),
        }
    }

    fn saw(&self, event: Dot) -> bool {
        self.edits.iter().any(|(user, seq)| self.state.graph().saw(Dot::new(user, seq), event))
    }
}
