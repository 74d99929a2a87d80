//! [`Moves`]: finds the values that a side has taken from one list or key and put into another.
//!
//! The merge notes each removal and each addition as it passes them. A value that has both has moved, and the next pass
//! merges its versions across the two places.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crdt::internal::IdScope;
use json_patch::jsonptr::PointerBuf;

use super::shown::{Content, Part};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    Ours,
    Theirs,
}

/// How a value is recognized in another place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    Id(u64),
    Content(u64),
}

impl Name {
    pub(super) fn of(part: &Part) -> Option<Name> {
        match part.content() {
            Content::Map(fields) => {
                let mut ids = IdScope::Document.fields().filter_map(|field| fields.get(field));
                let id = ids.find(|id| !matches!(id.readable().as_str(), "" | "null"));
                Some(id.map_or(Name::Content(part.digest()), |id| Name::Id(id.digest())))
            }
            Content::List(..) | Content::Text(_) => Some(Name::Content(part.digest())),
            _ => None,
        }
    }

    /// Adds the names of a value and of all that is in it.
    pub(super) fn collect(part: &Part, names: &mut BTreeSet<Name>) {
        names.extend(Name::of(part));
        if let Content::Map(entries) = part.content() {
            for entry in entries.values() {
                Name::collect(entry, names);
            }
        }
        for element in part.elements() {
            Name::collect(element, names);
        }
    }
}

/// Where a side has removed or added a value.
#[derive(Clone)]
pub(super) struct Site {
    pub(super) path: PointerBuf,
    /// The value in the base for a removal, and on that side for an addition.
    pub(super) value: Part,
    /// What the other side has in the place of a removal.
    pub(super) other: Option<Part>,
}

/// A site is `None` if several values have its name.
#[derive(Default)]
struct Sites(BTreeMap<(Side, Name), Option<Site>>);

impl Sites {
    fn note(&mut self, key: (Side, Name), site: Site) {
        let known = self.0.entry(key).or_insert_with(|| Some(site.clone()));
        known.take_if(|known| !Rc::ptr_eq(&known.value, &site.value));
    }

    fn get(&self, key: (Side, Name)) -> Option<&Site> {
        self.0.get(&key)?.as_ref()
    }
}

#[derive(Default)]
pub(super) struct Moves {
    removals: Sites,
    additions: Sites,
    /// The old and the new place of each move that the previous pass has found.
    found: BTreeMap<(Side, Name), [Site; 2]>,
}

impl Moves {
    pub(super) fn note_removal(&mut self, side: Side, name: Name, site: Site) {
        // Equal content may also come and go by chance, so it counts as moved only if the other side's edit depends on that.
        let is_edited = site.other.as_ref().is_some_and(|other| *other != site.value);
        if matches!(name, Name::Id(_)) || is_edited {
            self.removals.note((side, name), site);
        }
    }

    pub(super) fn note_addition(&mut self, side: Side, name: Name, site: Site) {
        self.additions.note((side, name), site);
    }

    /// Ends a pass, and returns whether it has found further moves.
    pub(super) fn settle(&mut self) -> bool {
        let known = self.found.len();
        for (key, removal) in &self.removals.0 {
            if let Some((removal, addition)) = removal.as_ref().zip(self.additions.get(*key)) {
                self.found.entry(*key).or_insert_with(|| [removal.clone(), addition.clone()]);
            }
        }
        self.found.len() > known
    }

    /// The old and the new place of a value, if this side has moved it and `value` is what it has at one of them.
    pub(super) fn of(&self, side: Side, value: &Part) -> Option<&[Site; 2]> {
        let sites = self.found.get(&(side, Name::of(value)?))?;
        sites.iter().any(|site| Rc::ptr_eq(&site.value, value)).then_some(sites)
    }
}
