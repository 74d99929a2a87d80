//! The methods of [`MapMut`] that fill a new map quickly, for the bindings of other languages.
//!
//! An ordinary edit first looks for what is under its key: generations, values of other types and values to continue
//! from. A key that was never used has none of those, so these methods write the same events without looking.

use super::{MapMut, Place, TextMut};
use crate::state::path::{ContainerType, Key};
use crate::value::Scalar;

impl MapMut<'_> {
    /// Like `begin_replacement` followed by [`create_map`](Self::create_map). All keys of the result are unused.
    #[doc(hidden)]
    pub fn replace_with_map(&mut self, key: &str) -> MapMut<'_> {
        // With moves, a record from elsewhere may have a claim on the new generation.
        if !self.0.nodes().has_moves() && self.0.is_unused(key) {
            return MapMut(self.0.create_map_under_unused_key(key));
        }
        self.begin_replacement(key);
        self.create_map(key)
    }

    /// Like [`put`](Self::put), for an unused key.
    #[doc(hidden)]
    pub fn put_unused(&mut self, key: &str, value: Scalar) {
        self.unused(key, ContainerType::Register).put(value);
    }

    /// Like [`text`](Self::text), for an unused key.
    #[doc(hidden)]
    pub fn unused_text(&mut self, key: &str) -> TextMut<'_> {
        self.unused(key, ContainerType::Text).into_text()
    }

    /// Adds these numbers to a counter under an unused key.
    #[doc(hidden)]
    pub fn count_unused(&mut self, key: &str, numbers: impl Iterator<Item = i64>) {
        let mut counter = self.unused(key, ContainerType::Counter);
        for n in numbers.filter(|n| *n != 0) {
            counter.add(n);
        }
    }

    /// Adds these members to a set under an unused key.
    #[doc(hidden)]
    pub fn insert_unused(&mut self, key: &str, members: &[Scalar]) {
        let mut set = self.unused(key, ContainerType::Set);
        for member in members {
            set.member(member.clone(), true);
        }
    }

    fn unused(&mut self, key: &str, ty: ContainerType) -> Place<'_> {
        self.0.assert_room_for_children();
        self.0.at_key(Key::new(key, ty))
    }
}
