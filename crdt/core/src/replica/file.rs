//! Saving and loading a [`Replica`].

use alloc::vec::Vec;

use super::{Replica, check_effects};
use crate::clock::context::CausalContext;
use crate::clock::version::VersionVector;
use crate::codec::{
    Decode, DecodeError, Decoded, DuplicateCheck, Encode, Layout, Reader, Writer, read_compact, read_in,
    seal_compact, to_framed_bytes, unseal,
};
use crate::dots::{DotStore, RemovalLog};
use crate::hlc::Hlc;
use crate::id::ReplicaId;

const MAGIC: &[u8; 4] = b"CRDR";
/// The first format, which is read but no longer written.
const PLAIN: u8 = 1;
/// The same fields in the compact encoding.
const COMPACT: u8 = 2;

impl<T: DotStore> Replica<T> {
    /// Encodes a snapshot of the replica: a header, the state and a checksum. The author id is not included.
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
    pub fn save(&self) -> Vec<u8>
    where
        T: Encode,
    {
        seal_compact(*MAGIC, COMPACT, &State(self))
    }

    /// Loads a snapshot that [`save`](Self::save) wrote.
    ///
    /// The loaded replica writes as `author`. Use a new id, unless the snapshot is the only copy of the
    /// replica and holds everything that was written under the old one.
    ///
    /// # Errors
    /// Fails if the bytes are corrupt, are not a snapshot of this type, or use a newer format.
    pub fn load(bytes: &[u8], author: ReplicaId) -> Result<Self, DecodeError>
    where
        T: Encode + Decode,
    {
        Ok(Replica { author, ..Self::load_in(bytes, &Layout::Positional)?.value })
    }

    /// Like [`save`](Self::save). The framed form has no header or checksum.
    pub(crate) fn save_in(&self, layout: &Layout) -> Vec<u8>
    where
        T: Encode,
    {
        if *layout == Layout::Framed { to_framed_bytes(&State(self)) } else { self.save() }
    }

    /// Reads what [`save_in`](Self::save_in) wrote. The replica has no author.
    pub(crate) fn load_in(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self>, DecodeError>
    where
        T: Decode,
    {
        let (format, content) =
            if *layout == Layout::Framed { (PLAIN, bytes) } else { unseal(MAGIC, PLAIN..=COMPACT, bytes)? };
        if format == PLAIN {
            read_in(content, layout, Self::decode_state)
        } else {
            read_compact(content, layout, Self::decode_state).map(Decoded::whole)
        }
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
        self.0.value.encode(w);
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
        };
        // The replica may have been saved before an edit removed the collected tombstones.
        replica.expiring = replica.forgotten.clone();
        let mut seen = replica.seen.in_order();
        let own = |dot| seen.contains(dot);
        check_effects(&replica.value, &replica.removals, own).map_err(|what| r.invalid(what))?;
        Ok(replica)
    }
}
