//! Writes the formatted texts of the rich view, for the daemon's JSON API.

use std::collections::BTreeMap;

use crdt_core::internal::sorted::SortedSet;

use crate::api::edit::{MapMut, TextMut};
use crate::reconcile::part::{self, Formats, Part};
use crate::reconcile::plan::{Pair, element_type};
use crate::reconcile::pointer::{Route, Slot, Target, follow};
use crate::reconcile::writer::{map, text};
use crate::state::marks::Expand;
use crate::state::path::ContainerType;
use crate::value::Scalar;
use crate::value::pointer::keys_of;

impl MapMut<'_> {
    /// Edits the text at a JSON pointer, which leads through existing maps, lists and trees. Another value there
    /// becomes a text first. Returns `None` if the pointer leads nowhere.
    #[doc(hidden)]
    pub fn edit_text<R>(&mut self, pointer: &str, edit: impl FnOnce(&mut TextMut<'_>) -> R) -> Option<R> {
        let edited = follow(self, &keys_of(pointer), Route::Unchecked, |target| match target {
            Target::Slot(slot) => Ok(text_in(slot).as_mut().map(edit)),
            _ => Ok(None),
        });
        edited.ok()?
    }
}

fn text_in<'a>(slot: Slot<'a, '_>) -> Option<TextMut<'a>> {
    match slot {
        Slot::Entry(map, key) if map::shown_type(map, key)? == ContainerType::Text => Some(map.text(key)),
        Slot::Entry(map, key) => Some(map.create_text(key)),
        Slot::Element(list, index) if element_type(list, list.element(index)?)? == ContainerType::Text => {
            list.text(index)
        }
        Slot::Element(list, index) => {
            // An element cannot change its type.
            list.delete(index);
            Some(list.insert_text(index))
        }
    }
}

impl TextMut<'_> {
    /// Changes the text to these runs of characters and their marks, and writes only the differences.
    #[doc(hidden)]
    pub fn set_runs(&mut self, runs: &[(String, BTreeMap<String, Scalar>)]) {
        let stored = part::formats(self, self.marks());
        let mut string = String::new();
        let mut formats = Formats::new();
        let mut start = 0;
        let mut open = SortedSet::new();
        for (characters, marks) in runs.iter().filter(|(characters, _)| !characters.is_empty()) {
            for key in open {
                formats.entry(String::clone(key)).or_default().insert(start, None);
            }
            for (key, value) in marks {
                let format = (value.clone(), expand_of(&stored, key, value));
                formats.entry(key.clone()).or_default().insert(start, Some(format));
            }
            open = marks.keys().collect();
            string.push_str(characters);
            start += characters.chars().count();
        }
        text::edit(self, Pair::Known(None, &Part::Text(string, formats)));
    }
}

/// JSON does not say how a mark grows, so it does as the others with its key. By convention, a switch such as bold
/// grows at its end, and a mark with a value, such as a link, does not grow.
fn expand_of(stored: &Formats, key: &str, value: &Scalar) -> Expand {
    let existing = stored.get(key).and_then(|changes| changes.values().flatten().next());
    match (existing, value) {
        (Some((_, expand)), _) => *expand,
        (None, Scalar::Bool(_)) => Expand::After,
        (None, _) => Expand::None,
    }
}
