//! [`Generation`]: how the deletion or replacement of a key's value wins over concurrent edits inside it.
//!
//! A container is identified by its path, so an edit inside a removed map would create that map again, and two
//! maps that replace it would merge. To prevent this, a deletion or replacement starts a new generation of the
//! key. Each generation is a different [`Name`], and only the current one is shown. A concurrent edit goes to
//! another generation, where it stays hidden like an edit inside a removed list element.
//!
//! A max register next to the key holds its greatest generation. A key that was never deleted or replaced has no
//! such register, and its name is a plain string.
//!
//! The greatest generation is the current one, with one exception. Writing a plain value starts no generation,
//! but it has to win over an earlier, concurrent replacement. Its generation then *overrides* the greatest one,
//! until the next edit of the key copies the value to a new generation.

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::{Hlc, ReplicaId};
use smallvec::SmallVec;

use super::container::Container;
use super::nodes::{Bounds, NodeRef};
use super::path::{ContainerType, Key, Name};

/// One lifetime of a key of a map, from one deletion or replacement to the next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Generation {
    id: Id,
    /// The generation that this one continues. It differs from `id` after an undo, so that earlier undo steps
    /// find the restored value.
    origin: Id,
}

/// Each replacement has an id of its own, so the latest one wins as a whole. Replicas that delete a value
/// concurrently choose the same id, so the values that they then create merge, as they do under a new key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Id {
    /// The timestamp and author of the last replacement.
    replacement: Option<(Hlc, ReplicaId)>,
    /// The number of deletions since then. An undo may [skip](Generation::for_content) many.
    deletions: u64,
}

impl Generation {
    /// The generation of a key that was never deleted or replaced.
    pub(crate) const FIRST: Generation = Generation::new(Id { replacement: None, deletions: 0 });

    /// A generation that no key reaches, so that nothing in it is shown.
    pub(crate) const UNREACHED: Generation = Generation::new(Id { replacement: None, deletions: u64::MAX });

    const fn new(id: Id) -> Generation {
        Generation { id, origin: id }
    }

    /// The generation that a deletion starts.
    pub(crate) fn deleted(self) -> Generation {
        Generation::new(Id { deletions: self.id.deletions.saturating_add(1), ..self.id })
    }

    /// The generation in which replicas restore content with this size and hash. Larger content gets a later one.
    pub(crate) fn for_content(self, size: u64, hash: u64) -> Generation {
        let skipped = ((size.min(u16::MAX.into()) + 1) << 32) | (hash >> 32);
        let deletions = self.id.deletions.checked_add(skipped);
        deletions.map_or(self, |deletions| Generation::new(Id { deletions, ..self.id }))
    }

    /// The generation that a replacement starts. It follows this one even if the author's clock is behind.
    pub(crate) fn replaced(self, now: Hlc, author: ReplicaId) -> Generation {
        let stamp = self.id.replacement.map_or(now, |(seen, _)| now.after(seen));
        // The greatest timestamp has no successor.
        Generation::new(Id { replacement: Some((stamp, author)), deletions: 0 }).max(self.deleted())
    }

    /// The time at which an edit at `now` competes with the other writes and replacements of the key. If the last
    /// replacement is stamped far ahead, all further ones have to follow it. Plain values then do so too, or they
    /// would lose to every concurrent replacement.
    pub(crate) fn time_of_edit(self, now: Hlc) -> Hlc {
        self.id
            .replacement
            .filter(|(seen, _)| now.is_far_behind(*seen))
            .map_or(now, |(seen, _)| now.after(seen))
    }

    /// This generation, as the one that takes the restored value of `restored`.
    pub(crate) fn restoring(self, restored: Generation) -> Generation {
        Generation { origin: restored.origin, ..self }
    }

    /// Whether both hold the same value, perhaps restored by an undo.
    pub(crate) fn continues(self, other: Generation) -> bool {
        self.origin == other.origin
    }

    /// The timestamp and author of the last replacement up to this generation.
    pub(crate) fn replacement(self) -> Option<(Hlc, ReplicaId)> {
        self.id.replacement
    }

    /// Whether a replacement started this generation, and not a deletion.
    pub(crate) fn is_replacement(self) -> bool {
        self.id.replacement.is_some() && self.id.deletions == 0
    }

    /// The generation that this container holds, if it is the generation register of a key.
    pub(super) fn held_by(container: &Container) -> Option<Generation> {
        if let Container::Generation(register) = container { register.get().copied() } else { None }
    }

    /// The greatest generation of a key of the map with these children.
    pub(crate) fn greatest(children: Option<NodeRef<'_>>, key: &str) -> Generation {
        let Some(children) = children.filter(|children| children.has_generations()) else {
            return Generation::FIRST;
        };
        // The register sorts before the generations of its key.
        let first = children.children_in(Bounds::Renewed(key)).next();
        first.and_then(NodeRef::container).and_then(Generation::held_by).unwrap_or(Generation::FIRST)
    }

    /// The generation that a key of the map with these children shows.
    pub(crate) fn current(children: Option<NodeRef<'_>>, key: &str) -> Generation {
        Generation::current_and_greatest(children, key).0
    }

    /// The two differ if the key [is overridden](Self::is_overridden).
    pub(crate) fn current_and_greatest(children: Option<NodeRef<'_>>, key: &str) -> (Generation, Generation) {
        let Some(children) = children.filter(|children| children.has_generations()) else {
            return (Generation::FIRST, Generation::FIRST);
        };
        Generation::among(children, key, children.children_in(Bounds::Renewed(key)))
    }

    /// Like [`current_and_greatest`](Self::current_and_greatest), given the children that are
    /// [`Bounds::Renewed`] for the key.
    pub(crate) fn among<'a>(
        children: NodeRef<'a>,
        key: &str,
        mut renewed: impl Iterator<Item = NodeRef<'a>>,
    ) -> (Generation, Generation) {
        // The register sorts before the generations of its key.
        let register = renewed.next().and_then(NodeRef::container);
        let greatest = register.and_then(Generation::held_by).unwrap_or(Generation::FIRST);
        let Some(replacement) = greatest.replacement() else { return (greatest, greatest) };

        // Each past generation with a text keeps its node, so there may be many, which most maps need not pass.
        let mut plain = SmallVec::<_, 2>::new();
        if children.has_renewed_registers() {
            for child in renewed {
                if let Some(Container::Register(register)) = child.container() {
                    plain.push((child.name(), register));
                }
            }
        }
        let first = Key::new(key, ContainerType::Register);
        let first = match children.get(&first) {
            Some(Container::Register(register)) => Some((&first.name, register)),
            _ => None,
        };
        // A map or list would hide the plain value next to it, and may have lost a part of its content.
        let can_override = |name: &Name| {
            let has = |ty| children.contains(&Key { name: name.clone(), ty });
            name.generation().replacement() < Some(replacement)
                && !has(ContainerType::Map)
                && !has(ContainerType::List)
        };
        let mut latest = (replacement, greatest);
        for (name, register) in first.into_iter().chain(plain.iter().copied()) {
            if let Some((dot, stamp, _)) = register.latest()
                && (name.generation() == greatest || can_override(name))
                && (stamp, dot.replica) > latest.0
            {
                latest = ((stamp, dot.replica), name.generation());
            }
        }
        (latest.1, greatest)
    }

    /// Whether a key shows a plain value that has won over a concurrent replacement.
    pub(crate) fn is_overridden(children: Option<NodeRef<'_>>, key: &str) -> bool {
        let (current, greatest) = Generation::current_and_greatest(children, key);
        current != greatest
    }
}

impl Encode for Id {
    fn encode(&self, w: &mut Writer) {
        self.replacement.is_some().encode(w);
        if let Some((stamp, author)) = self.replacement {
            stamp.encode(w);
            w.replica(author);
        }
        w.u64(self.deletions);
    }
}

impl Decode for Id {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let replacement = if bool::decode(r)? { Some((Hlc::decode(r)?, r.replica()?)) } else { None };
        Ok(Id { replacement, deletions: r.u64()? })
    }
}

impl Encode for Generation {
    fn encode(&self, w: &mut Writer) {
        self.id.encode(w);
        (self.origin != self.id).then_some(self.origin).encode(w);
    }
}

impl Decode for Generation {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (id, origin) = (Id::decode(r)?, Option::<Id>::decode(r)?);
        if id == Generation::FIRST.id || origin == Some(id) {
            return Err(r.invalid("a generation is the first one, or names itself as its origin"));
        }
        Ok(Generation { id, origin: origin.unwrap_or(id) })
    }
}

/// Whether `key` belongs to a generation that is not current in the map with these children.
#[inline]
pub(crate) fn is_deleted(children: Option<NodeRef<'_>>, key: &Key) -> bool {
    if !children.is_some_and(NodeRef::has_generations) {
        return key.ty != ContainerType::Generation && matches!(key.name, Name::Renewed(_));
    }
    key.ty != ContainerType::Generation
        && key.name.as_str().is_some_and(|name| Generation::current(children, name) != key.name.generation())
}

/// Like [`is_deleted`], for a pass over the children. It finds the current generation once for adjacent generations of a
/// key, of which many concurrent replacements leave as many.
pub(crate) fn deleted_among(children: Option<NodeRef<'_>>) -> impl FnMut(&Key) -> bool {
    let children = children.filter(|children| children.has_generations());
    let mut known: Option<(Name, Generation)> = None;
    move |key| {
        let (Name::Renewed(_), Some(name)) = (&key.name, key.name.as_str()) else {
            return is_deleted(children, key);
        };
        known.take_if(|(last, _)| last.as_str() != Some(name));
        key.ty != ContainerType::Generation
            && known.get_or_insert_with(|| (key.name.clone(), Generation::current(children, name))).1
                != key.name.generation()
    }
}
