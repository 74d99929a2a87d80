//! Saving and loading a [`Replica`].

use alloc::vec::Vec;

use super::audit::Audit;
use super::edit::assert_no_assignment;
use super::{Replica, check_effects};
use crate::clock::context::CausalContext;
use crate::clock::version::VersionVector;
use crate::codec::{
    Decode, DecodeError, Decoded, DuplicateCheck, Encode, Layout, Reader, TypeName, WithinDepth, Writer,
    read_compact, read_described, read_in, seal, seal_compact, to_described_bytes, to_framed_bytes, unseal,
};
use crate::dots::{DotStore, RemovalLog};
use crate::hlc::Hlc;
use crate::id::ReplicaId;

const MAGIC: &[u8; 4] = b"CRDR";
/// The fields of a [`State`] in the compact encoding.
const COMPACT: u8 = 2;
/// A description of the type, and then the same fields.
const DESCRIBED: u8 = 3;

impl<T: DotStore> Replica<T> {
    /// Encodes a snapshot of the replica: a header, the state and a checksum. The author id is not included.
    ///
    /// The snapshot does not describe the type, so only exactly the same type may load it. For a file that a later
    /// release of your app will read, use [`save_with_type`](Self::save_with_type).
    ///
    /// ```
    /// use crdt::counter::PnCounter;
    /// use crdt::replica::Replica;
    /// use crdt::ReplicaId;
    /// let mut n: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(1));
    /// n.edit(0, |n, cx| n.add(5, cx));
    /// let copy: Replica<PnCounter> = Replica::load(&n.save(), ReplicaId::from_u128(2))?;
    /// assert_eq!(copy.value().get(), 5);
    /// # Ok::<(), crdt::codec::DecodeError>(())
    /// ```
    ///
    /// # Panics
    /// If the snapshot could not be loaded, because an assignment in an [edit](Self::edit) or a reused id has damaged
    /// the replica, or because the value nests deeper than [`Reader::MAX_DEPTH`]. In debug builds, also for any other
    /// assignment that no edit has reported yet.
    pub fn save(&self) -> Vec<u8>
    where
        T: Encode,
    {
        seal_compact(*MAGIC, COMPACT, &self.checked_state())
    }

    /// Like [`save`](Self::save), but also records the type, so that the snapshot outlives changes to it.
    ///
    /// [`load`](Self::load) then follows the rules of a typed document:
    ///
    /// - Fields may be added at the end of a struct that derives `Crdt`, and variants at the end of an enum. A field
    ///   that the snapshot lacks is empty.
    /// - Any other difference is an error. To rename a type, a field or a variant, keep its recorded name with
    ///   `#[crdt(name = "Old")]`.
    /// - An older type loads the snapshot only if the fields and variants that it lacks are unused, so nothing is lost.
    ///
    /// ```
    /// use crdt::{Crdt, ReplicaId, counter::PnCounter, replica::Replica, set::AwSet};
    ///
    /// #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    /// struct Recipe {
    ///     stars: PnCounter,
    /// }
    ///
    /// #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    /// #[crdt(name = "Recipe")]
    /// struct NextRelease {
    ///     stars: PnCounter,
    ///     tags: AwSet<String>,
    /// }
    ///
    /// let mut old: Replica<Recipe> = Replica::new(ReplicaId::from_u128(1));
    /// old.update(0, |recipe, cx| recipe.stars.add(5, cx));
    /// let mut new: Replica<NextRelease> = Replica::load(&old.save_with_type(), ReplicaId::from_u128(2))?;
    /// assert_eq!(new.value().stars.get(), 5);
    ///
    /// new.update(0, |recipe, cx| recipe.tags.insert("soup".into(), cx));
    /// assert!(Replica::<Recipe>::load(&new.save_with_type(), ReplicaId::from_u128(3)).is_err());
    /// # Ok::<(), crdt::codec::DecodeError>(())
    /// ```
    ///
    /// # Panics
    /// As [`save`](Self::save).
    pub fn save_with_type(&self) -> Vec<u8>
    where
        T: Encode,
    {
        let description = TypeName::describe(T::write_type_name);
        seal(MAGIC, DESCRIBED, &to_described_bytes(&description, &self.checked_state()))
    }

    /// Loads a snapshot that [`save`](Self::save) or [`save_with_type`](Self::save_with_type) wrote.
    ///
    /// The loaded replica writes as `author`. Use a new id, unless the snapshot is the only copy of the
    /// replica and holds everything that was written under the old one.
    ///
    /// # Errors
    /// Fails if the bytes are corrupt or use a newer format. A snapshot that records its type is also refused if that
    /// type conflicts with `T`, or if it uses a field or a variant that `T` lacks. One that does not is refused only
    /// if its bytes make no sense as a `T`.
    pub fn load(bytes: &[u8], author: ReplicaId) -> Result<Self, DecodeError>
    where
        T: Encode + Decode,
    {
        let (format, content) = unseal(MAGIC, COMPACT..=DESCRIBED, bytes)?;
        let replica = if format == DESCRIBED {
            read_described(&TypeName::describe(T::write_type_name), content, Self::decode_state)?
        } else {
            read_compact(content, &Layout::Positional, Self::decode_state)?
        };
        Ok(Replica { author, ..replica })
    }

    /// Like [`load`](Self::load), only for what [`save`](Self::save) wrote. A program that calls nothing else needs
    /// no code for comparing types.
    #[doc(hidden)]
    pub fn load_without_type(bytes: &[u8], author: ReplicaId) -> Result<Self, DecodeError>
    where
        T: Decode,
    {
        Ok(Replica { author, ..Self::load_in(bytes, &Layout::Positional)?.value })
    }

    /// Returns what a snapshot holds, after the checks that loading it will make. A panic is better than a file that
    /// replaces a good one and never opens.
    fn checked_state(&self) -> WithinDepth<State<'_, T>> {
        assert_no_assignment(!self.audit.finds_assignment(&self.value));
        assert!(
            self.check_events().is_ok() && self.removals.is_loadable(),
            "this replica would not load again: an edit assigned a CRDT, or its id was reused. Change a CRDT only \
             through its methods that take `cx`, such as `clear(cx)`; a debug build finds the edit"
        );
        WithinDepth(State(self))
    }

    /// Checks that every value and removal belongs to an event that was seen, and that no two values share one.
    fn check_events(&self) -> Result<(), &'static str> {
        let mut seen = self.seen.in_order();
        check_effects(self.value(), &self.removals, |dot| seen.contains(dot))
    }

    /// Like [`save`](Self::save), but the framed form has no header or checksum. A typed document decodes a snapshot
    /// before it keeps it, and can do without one, so a snapshot that would not load is no reason to panic here.
    pub(crate) fn save_in(&self, layout: &Layout) -> Vec<u8>
    where
        T: Encode,
    {
        assert_no_assignment(!self.audit.finds_assignment(&self.value));
        let state = State(self);
        if *layout == Layout::Framed {
            to_framed_bytes(&state)
        } else {
            seal_compact(*MAGIC, COMPACT, &state)
        }
    }

    /// Reads what [`save_in`](Self::save_in) wrote. The replica has no author.
    pub(crate) fn load_in(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self>, DecodeError>
    where
        T: Decode,
    {
        if *layout == Layout::Framed {
            return read_in(bytes, layout, Self::decode_state);
        }
        let (_, content) = unseal(MAGIC, COMPACT..=COMPACT, bytes)?;
        read_compact(content, layout, Self::decode_state).map(Decoded::whole)
    }
}

/// Encodes a replica without its author.
struct State<'a, T>(&'a Replica<T>);

impl<T: Encode> Encode for State<'_, T> {
    fn encode(&self, w: &mut Writer) {
        self.0.seen.encode(w);
        self.0.clock.encode(w);
        self.0.removals.encode(w);
        self.0.forgotten.encode(w);
        self.0.audit.shown(&self.0.value).encode(w);
    }
}

impl<T: Decode + DotStore> Replica<T> {
    /// Reads a [`State`]. The author is not set yet.
    fn decode_state(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut replica = Replica {
            author: ReplicaId::MIN,
            seen: CausalContext::decode(r)?,
            clock: Hlc::decode(r)?,
            removals: RemovalLog::decode(r)?,
            forgotten: VersionVector::decode(r)?,
            value: r.with_duplicate_check(DuplicateCheck::Whole, T::decode)?,
            expired: VersionVector::new(),
            expiring: VersionVector::new(),
            audit: Audit::NONE,
        };
        // The replica may have been saved before an edit removed the collected tombstones.
        replica.expiring = replica.forgotten.clone();
        replica.check_events().map_err(|what| r.invalid(what))?;
        Ok(replica)
    }
}
