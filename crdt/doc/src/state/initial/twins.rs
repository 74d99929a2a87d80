//! Finds the initial records that two versions of an app have each written, and that users have edited in both.
//!
//! One of them stays. The other one is hidden, and `reconcile/initial/twins.rs` copies its edits to the first.

use crdt_core::{Dot, ReplicaId};

#[cfg(feature = "serde")]
use super::{Edit, Withdrawal};
use super::{InitialContent, family_of_key};
use crate::graph::derived::{Family, Purpose};
use crate::matching::ids::is_same;
use crate::state::path::{ContainerType, Key, Name, Path};

/// Two elements of a list that stand for one record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Twins {
    pub(crate) yielding: Dot,
    #[cfg_attr(not(feature = "serde"), expect(dead_code, reason = "only `initialize` makes the edits"))]
    pub(crate) staying: Dot,
}

impl InitialContent<'_> {
    /// The twins in the list under a key, including those of which one is hidden already.
    pub(crate) fn twins(&self, map: &Path, key: &str) -> Vec<Twins> {
        let authors = self.authors(map, key);
        let mut found = Vec::new();
        if authors.len() < 2 || self.is_forgotten(authors) {
            return found;
        }
        let list = &map.child(Key::new(key, ContainerType::List));
        let is_edited_record = |element: &Dot| {
            authors.contains(&element.replica)
                && self.state.container_kind(list, *element) == Some(ContainerType::Map)
                && self.is_edited(list, *element)
        };
        let mut shown = self.state.elements(list);
        shown.retain(is_edited_record);
        let hidden = self.hidden_elements(list, family_of_key(Purpose::Withdrawal, map, key));
        for yielding in hidden.filter(is_edited_record).chain(shown.iter().copied()) {
            // A moved element cannot be hidden so that it returns with later edits.
            if self.state.list(list).is_some_and(|list| list.moves(yielding).is_some()) {
                continue;
            }
            let value = self.state.element_value(list, yielding);
            // The greatest id stays, so that no two replicas copy in opposite directions.
            let greater = shown.iter().copied().filter(|other| other.replica > yielding.replica);
            let same = greater.filter(|other| is_same(&value, &self.state.element_value(list, *other)));
            if let Some(staying) = same.max() {
                found.push(Twins { yielding, staying });
            }
        }
        found
    }

    /// Adds the edits that withdraw what the copy by `latest` supersedes at a path: the other `copies`, and an initial
    /// text that nobody has edited, because a text is copied as a whole.
    #[cfg(feature = "serde")]
    pub(crate) fn supersede(
        &self,
        path: &Path,
        copies: Family,
        latest: ReplicaId,
        found: &mut Vec<Withdrawal>,
    ) {
        let is_copy = |id| Family::of(id, Purpose::Conversion) == Some(copies);
        let is_initial = |id| Purpose::of(id) == Some(Purpose::Initial);
        let Some(text) = self.state.texts().get(path).filter(|_| path.is_text()) else {
            for earlier in self.members(copies, Purpose::Conversion).filter(|id| *id != latest) {
                self.withdraw_all(path, earlier, found);
            }
            return;
        };
        let is_untouched = text.dots().all(|event| is_initial(event.replica));
        for event in text.dots() {
            if is_untouched || is_copy(event.replica) && event.replica != latest {
                found.push(Withdrawal { path: path.clone(), edit: Edit::DeleteCharacter, event });
            }
        }
    }

    /// Whether a hidden element has an edit that none of the `withdrawals` has dealt with.
    pub(super) fn has_new_edits(&self, list: &Path, element: Dot, withdrawals: Family) -> bool {
        self.state
            .any_event_under(list, &Name::Item(element), &|event| !self.is_dealt_with(event, withdrawals))
    }

    pub(super) fn is_dealt_with(&self, event: Dot, withdrawals: Family) -> bool {
        let mut ids = self.members(withdrawals, Purpose::Withdrawal);
        ids.any(|id| self.state.graph().saw(Dot::new(id, 1), event))
    }

    /// Whether garbage collection has dropped the order of the events, on which all decisions rest.
    pub(super) fn is_forgotten(&self, authors: &[ReplicaId]) -> bool {
        authors.iter().any(|author| self.state.forgotten().get(*author) > 0)
    }
}
