//! Writes the formatted texts of the rich view, for the daemon's JSON API.

use std::collections::BTreeMap;

use crdt_core::internal::sorted::SortedSet;

use super::excerpt::{self, Formats, RichText};
use super::restore::restore_text;
use super::{list, map};
use crate::api::edit::{ListMut, MapMut, TextMut};
use crate::state::marks::Expand;
use crate::state::path::ContainerType;
use crate::value::Scalar;
use crate::value::pointer::keys_of;

impl MapMut<'_> {
    /// Edits the text at a JSON pointer, which leads through existing maps, lists and trees. Another value there
    /// becomes a text first. Returns `None` if the pointer leads nowhere.
    #[doc(hidden)]
    pub fn edit_text<R>(&mut self, pointer: &str, edit: impl FnOnce(&mut TextMut<'_>) -> R) -> Option<R> {
        in_map(self, &keys_of(pointer), edit)
    }
}

fn in_map<R>(map: &mut MapMut<'_>, keys: &[String], edit: impl FnOnce(&mut TextMut<'_>) -> R) -> Option<R> {
    let (key, rest) = keys.split_first()?;
    match (map::shown_type(map, key)?, rest) {
        (ContainerType::Text, []) => Some(edit(&mut map.text(key))),
        (_, []) => Some(edit(&mut map.create_text(key))),
        (ContainerType::Map, _) => in_map(&mut map.map(key), rest, edit),
        (ContainerType::List, _) => in_list(&mut map.list(key), rest, edit),
        (ContainerType::Tree, [row, data, rest @ ..]) if data == "data" => {
            let mut tree = map.tree(key);
            let node = tree.0.state().row(&tree.0.path(), row)?;
            in_map(&mut tree.data(node)?, rest, edit)
        }
        _ => None,
    }
}

fn in_list<R>(
    list: &mut ListMut<'_>,
    keys: &[String],
    edit: impl FnOnce(&mut TextMut<'_>) -> R,
) -> Option<R> {
    let (key, rest) = keys.split_first()?;
    let index = key.parse().ok()?;
    match (list::element_type(list, list.element(index)?)?, rest) {
        (ContainerType::Text, []) => Some(edit(&mut list.text(index)?)),
        (_, []) => {
            // An element cannot change its type.
            list.delete(index);
            Some(edit(&mut list.insert_text(index)))
        }
        (ContainerType::Map, _) => in_map(&mut list.map(index)?, rest, edit),
        (ContainerType::List, _) => in_list(&mut list.list(index)?, rest, edit),
        _ => None,
    }
}

impl TextMut<'_> {
    /// Changes the text to these runs of characters and their marks, and writes only the differences.
    #[doc(hidden)]
    pub fn set_runs(&mut self, runs: &[(String, BTreeMap<String, Scalar>)]) {
        let stored = excerpt::formats(self, self.marks());
        let mut wanted = RichText { string: String::new(), formats: Formats::new() };
        let (mut start, mut open) = (0, SortedSet::new());
        for (characters, marks) in runs.iter().filter(|(characters, _)| !characters.is_empty()) {
            for key in open {
                wanted.formats.entry(String::clone(key)).or_default().insert(start, None);
            }
            for (key, value) in marks {
                let format = (value.clone(), expand_of(&stored, key, value));
                wanted.formats.entry(key.clone()).or_default().insert(start, Some(format));
            }
            open = marks.keys().collect();
            wanted.string.push_str(characters);
            start += characters.chars().count();
        }
        restore_text(self, &wanted);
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
