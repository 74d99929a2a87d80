//! Reads texts, counters, flags and sets together with the plain value that may be shown under their key instead.
//!
//! A program that does not know the type of a field writes a plain string, number, boolean or list there. Handles show
//! that value, and `api/edit/conversion.rs` makes their first edit continue from it.

use crdt_core::internal::sort::LeanSort;
use crdt_core::register::LwwRegister;

use super::State;
use super::container::Container;
use super::path::{ContainerType, Key, Path};
use crate::state::leaf::Set;
use crate::value::Scalar;

impl State {
    /// The register that is shown under the name of the container at a path.
    pub(crate) fn shown_register(&self, path: &Path) -> Option<&LwwRegister<Scalar>> {
        let Container::Register(register) = self.container(path.beside(ContainerType::Register).keys())?
        else {
            return None;
        };
        let (above, key) = path.parent()?;
        (self.first_visible(&Path::from(above), &key.name)?.ty == ContainerType::Register).then_some(register)
    }

    /// The plain string that is shown in place of the text at a path, unless it is empty.
    pub(crate) fn plain_string(&self, text: &Path) -> Option<&str> {
        match self.shown_register(text)?.get()? {
            Scalar::Str(string) if !string.is_empty() => Some(string),
            _ => None,
        }
    }

    /// The plain whole number that is shown in place of the counter at a path.
    pub(crate) fn plain_integer(&self, counter: &Path) -> Option<i64> {
        let plain = self.shown_register(counter)?.get()?;
        match plain.as_whole().as_ref().unwrap_or(plain) {
            Scalar::Int(n) => Some(*n),
            _ => None,
        }
    }

    /// The plain boolean that is shown in place of the flag at a path.
    pub(crate) fn plain_boolean(&self, flag: &Path) -> Option<bool> {
        match self.shown_register(flag)?.get()? {
            Scalar::Bool(value) => Some(*value),
            _ => None,
        }
    }

    /// The elements of the list under the name of the set at a path, if all of them are plain values.
    pub(crate) fn plain_members(&self, set: &Path) -> Vec<&Scalar> {
        let list = set.beside(ContainerType::List);
        let value =
            |element| self.shown_register(&list.child(Key::item(element, ContainerType::Register)))?.get();
        self.elements(&list).into_iter().map(value).collect::<Option<_>>().unwrap_or_default()
    }

    /// The value of the counter at a path.
    pub(crate) fn count(&self, path: &Path) -> i64 {
        match self.container(path.keys()) {
            Some(Container::Counter(counter)) => counter.get(),
            _ => self.plain_integer(path).unwrap_or(0),
        }
    }

    /// Whether the flag at a path is enabled.
    pub(crate) fn is_enabled(&self, path: &Path) -> bool {
        self.plain_boolean(path).unwrap_or_else(|| self.container(path.keys()).is_some_and(Container::shows))
    }

    /// The members of the set at a path, in order.
    pub(crate) fn members(&self, path: &Path) -> impl Iterator<Item = &Scalar> + use<'_> {
        let mut stored = self.container(path.keys()).and_then(Set::of).into_iter().flat_map(Set::members);
        let mut merged = self.plain_members(path);
        if !merged.is_empty() {
            merged.extend(&mut stored);
            merged.lean_sort_unstable();
            merged.dedup();
        }
        merged.into_iter().chain(stored)
    }

    /// The number of members of the set at a path.
    pub(crate) fn member_count(&self, path: &Path) -> usize {
        let set =
            self.container(path.keys()).and_then(Set::of).filter(|_| self.plain_members(path).is_empty());
        set.map_or_else(|| self.members(path).count(), Set::len)
    }

    /// Whether the set at a path has a member.
    pub(crate) fn has_member(&self, path: &Path, member: &Scalar) -> bool {
        self.container(path.keys()).is_some_and(|set| set.has_member(member))
            || self.plain_members(path).contains(&member)
    }
}
