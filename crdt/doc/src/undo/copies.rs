//! [`Copies`]: what cursors need to know about the characters and list elements that undos have restored.
//!
//! A cursor whose character is deleted stays at its tombstone. An undo that restores a whole text as a new one
//! does not restore the tombstones, though, and a redo may leave them in another order. The cursor therefore
//! takes its place from the text in which an ordinary edit deleted the character.

use std::collections::{BTreeMap, BTreeSet};

use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span};

use crate::Doc;
use crate::path::{Name, Path};
use crate::text::Text;

use super::{IdMap, Inverse};

/// Where restored characters and elements were put, and which were deleted again by an undo or a redo.
#[derive(Clone, Debug, Default)]
pub(super) struct Copies {
    /// The text or list that holds the copies from an event on, up to the next entry.
    containers: BTreeMap<Dot, Path>,
    deleted_by_undo: DotRanges,
    /// The deleted keys that were restored: the path of the map and the new name of each.
    keys: BTreeSet<(Path, Name)>,
}

impl Copies {
    /// Records that the copies from `first` on are in a text or list.
    pub(super) fn note_container(&mut self, first: Dot, path: &Path) {
        if self.container_of(first) != Some(path) {
            self.containers.insert(first, path.clone());
        }
    }

    /// Records that the key at the end of a path has just been restored.
    pub(super) fn note_key(&mut self, doc: &Doc, path: &Path) {
        if let Some((map, key)) = path.parent()
            && let Some(key) = key.name.as_str()
        {
            let map = doc.current_path(&Path::from(map));
            let name = doc.current_name(&map, key);
            self.keys.insert((map, name));
        }
    }

    fn container_of(&self, copy: Dot) -> Option<&Path> {
        let (first, path) = self.containers.range(..=copy).next_back()?;
        (first.replica == copy.replica).then_some(path)
    }

    /// Records what an undo or a redo has deleted, given the inverses of its edits.
    pub(super) fn note_deletions(&mut self, inverses: &[Inverse]) {
        for inverse in inverses {
            match inverse {
                Inverse::All(all) => self.note_deletions(all),
                Inverse::Insert { first, text, .. } => {
                    let (after, len) = (first.seq - 1, text.chars().count() as u64);
                    self.deleted_by_undo.insert_span(Span { replica: first.replica, after, to: after + len });
                }
                Inverse::RestoreElement { element, .. } => self.deleted_by_undo.insert(*element),
                _ => {}
            }
        }
    }
}

impl IdMap {
    /// Whether this manager, and not another replica, has restored the content of `old` at `new`.
    pub(crate) fn has_restored(&self, old: &Path, new: &Path) -> bool {
        let mut keys = new.keys().iter().enumerate();
        self.path(old) != *old
            || keys.any(|(depth, key)| {
                self.copies.keys.contains(&(Path::from(&new.keys()[..depth]), key.name.clone()))
            })
    }

    /// The latest copy of a character or element that no undo or redo has deleted, with its text or list.
    pub(crate) fn lasting_copy(&self, dot: Dot, is_element: bool) -> Option<(&Path, Dot)> {
        let ids = if is_element { &self.elements } else { &self.characters };
        let copy = ids.later(dot).filter(|copy| !self.copies.deleted_by_undo.contains(*copy)).last()?;
        Some((self.copies.container_of(copy)?, copy))
    }

    /// The position of a character of `old` in `new`, the text that an undo has restored it as, and whether the
    /// character is visible there. If it is not, this costs the deleted characters that precede it.
    pub(crate) fn place_in_copy(&self, dot: Dot, old: &Text, new: &Text) -> Option<(usize, bool)> {
        let position = |dot: Dot| new.position_of(self.character(dot));
        if let Some(pos) = position(dot) {
            return Some((pos, true));
        }
        // The tombstones that an undo has left behind are not in order with their copies.
        let is_latest =
            |dot: &Dot| self.characters.next(*dot).is_none_or(|copy| old.place_of(copy).is_none());
        let previous = old.preceding(dot)?.filter(is_latest).find_map(position);
        Some((previous.map_or(0, |pos| pos + 1), false))
    }
}
