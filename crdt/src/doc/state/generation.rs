//! [`Generation`]: how the deletion of a key wins over concurrent edits inside its value.
//!
//! A container is identified by its path, so an edit inside a removed map would create that map again. To
//! prevent this, [`delete`](crate::doc::MapMut::delete) starts a new generation of the key. Each generation is
//! a different [`Name`], and only the current one is shown. An edit that is concurrent with the deletion goes
//! to an earlier generation, where it stays hidden like an edit inside a removed list element.
//!
//! A max register next to the key holds its current generation. A key that was never deleted has no such
//! register, and its name is a plain string.

use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::doc::path::{ContainerType, Key, Name};
use crate::dots::{Cx, DotStore};

use super::container::{Children, Container};

/// One lifetime of a key of a map, from one deletion to the next.
///
/// Replicas that delete a key concurrently choose the same next generation, so the values that they then
/// create there merge, as they do under a new key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(in crate::doc) struct Generation {
    number: u64,
    /// The number of the generation that this one continues. It differs from `number` after the undo of a
    /// deletion, so that earlier undo steps find the restored value.
    origin: u64,
}

impl Generation {
    /// The generation of a key that was never deleted.
    pub(in crate::doc) const FIRST: Generation = Generation { number: 0, origin: 0 };

    /// The generation that a deletion starts.
    pub(in crate::doc) fn next(self) -> Generation {
        let number = self.number.saturating_add(1);
        Generation { number, origin: number }
    }

    /// The generation that follows this one and takes the restored value of `restored`.
    pub(in crate::doc) fn next_restoring(self, restored: Generation) -> Generation {
        Generation { origin: restored.origin, ..self.max(restored).next() }
    }

    /// Whether both hold the same value, perhaps restored by an undo.
    pub(in crate::doc) fn continues(self, other: Generation) -> bool {
        self.origin == other.origin
    }

    /// The generation that the register of a key holds.
    pub(in crate::doc) fn stored_in(register: Option<&Container>) -> Generation {
        match register {
            Some(Container::Generation(register)) => register.get().copied().unwrap_or_default(),
            _ => Generation::FIRST,
        }
    }

    /// The current generation of a key of the map with these children.
    pub(in crate::doc) fn current(children: Option<&Children>, key: &str) -> Generation {
        let children = children.filter(|children| has_deleted_keys(children));
        Generation::stored_in(children.and_then(|children| children.get(&Key::generation_of(key))))
    }
}

impl Encode for Generation {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.number);
        w.u64(self.origin);
    }
}

impl Decode for Generation {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (number, origin) = (r.u64()?, r.u64()?);
        if number == 0 || origin > number {
            return Err(r.invalid("the generation of a key is 0 or less than its origin"));
        }
        Ok(Generation { number, origin })
    }
}

/// Whether any key of a map was deleted. This needs no search, because the names of such keys sort last.
#[inline]
pub(in crate::doc) fn has_deleted_keys(children: &Children) -> bool {
    children.iter().next_back().is_some_and(|(key, _)| matches!(key.name, Name::Renewed(_)))
}

/// Whether `key` belongs to a generation that is not current in the map with these children.
pub(in crate::doc) fn is_deleted(children: Option<&Children>, key: &Key) -> bool {
    key.ty != ContainerType::Generation
        && key.name.as_str().is_some_and(|name| Generation::current(children, name) != key.name.generation())
}

impl Container {
    /// Removes the content with one event, but keeps the generations of the keys of a map. Without them,
    /// concurrent edits under those keys would be hidden, and deleted values would return.
    pub(in crate::doc) fn clear_content(&mut self, cx: &mut Cx) {
        if self.end_content(cx) {
            cx.event();
        }
    }

    fn end_content(&mut self, cx: &mut Cx) -> bool {
        match self {
            Container::Generation(_) => false,
            Container::Map(children) if has_generations_below(children) => {
                let keys: Vec<Key> = children.iter().map(|(key, _)| key.clone()).collect();
                keys.into_iter()
                    .fold(false, |any, key| children.update(key, cx, Container::end_content) | any)
            }
            _ => self.end(cx),
        }
    }
}

/// Whether a key was deleted in a map or in the maps nested in it.
fn has_generations_below(children: &Children) -> bool {
    has_deleted_keys(children)
        || children
            .iter()
            .any(|(_, child)| matches!(child, Container::Map(map) if has_generations_below(map)))
}
