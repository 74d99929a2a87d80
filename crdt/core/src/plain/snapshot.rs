//! [`Snapshot`]: a whole replica or log as a field of a serde message.

use std::fmt;
use std::marker::PhantomData;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::bytes;
use crate::codec::{Decode, DecodeError, Encode};
use crate::dots::DotStore;
use crate::id::ReplicaId;
use crate::ops::oplog::{PoLog, PureOp};
use crate::replica::Replica;
use crate::traits::StateCrdt;

/// The whole state of a [`Replica`] or a [`PoLog`], for a serde message or file.
///
/// A replica itself serializes as its visible value, which cannot be merged. A snapshot holds the bytes of
/// `save_with_type`, and writes them as base64 in a human-readable format.
///
/// It has no author and cannot be edited, so deserializing never makes a second writer under one id. You name
/// the author when you `load` it. That call also checks the bytes, so a relay can pass a snapshot on without
/// decoding it.
///
/// ```
/// use crdt::{ReplicaId, Snapshot, counter::PnCounter, replica::Replica};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Welcome {
///     likes: Snapshot<Replica<PnCounter>>,
/// }
///
/// let mut likes: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(1));
/// likes.update(0, |likes, cx| likes.add(5, cx));
/// let json = serde_json::to_string(&Welcome { likes: Snapshot::from(&likes) })?;
///
/// let welcome: Welcome = serde_json::from_str(&json)?;
/// let copy = welcome.likes.load(ReplicaId::from_u128(2))?;
/// assert_eq!(copy.value().get(), 5);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Snapshot<R> {
    bytes: Vec<u8>,
    of: PhantomData<fn() -> R>,
}

impl<R> Snapshot<R> {
    fn new(bytes: Vec<u8>) -> Self {
        Snapshot { bytes, of: PhantomData }
    }
}

impl<T: DotStore + Encode> From<&Replica<T>> for Snapshot<Replica<T>> {
    fn from(replica: &Replica<T>) -> Self {
        Snapshot::new(replica.save_with_type())
    }
}

impl<T: DotStore + Encode + Decode> Snapshot<Replica<T>> {
    /// Returns a replica that writes as `author`. Use a new id, unless the snapshot is the only copy of the
    /// replica and holds everything that was written under the old one.
    ///
    /// # Errors
    /// See [`Replica::load`].
    pub fn load(&self, author: ReplicaId) -> Result<Replica<T>, DecodeError> {
        Replica::load(&self.bytes, author)
    }

    /// Merges the state into `replica`, which keeps its author.
    ///
    /// # Errors
    /// See [`Replica::load`]. The replica is then unchanged.
    pub fn merge_into(&self, replica: &mut Replica<T>) -> Result<(), DecodeError> {
        // The copy never writes, so its author does not matter.
        let copy = self.load(ReplicaId::MIN)?;
        replica.merge(&copy);
        Ok(())
    }
}

/// Leaves out the operations that are waiting for dependencies, as [`PoLog::save`] does.
impl<O: PureOp + Encode> From<&PoLog<O>> for Snapshot<PoLog<O>> {
    fn from(log: &PoLog<O>) -> Self {
        Snapshot::new(log.save_with_type())
    }
}

impl<O: PureOp + Encode + Decode> Snapshot<PoLog<O>> {
    /// Returns a log that writes as `author`, which must be a new id unless this is the only copy of the log.
    /// At most `limit` operations can wait for dependencies.
    ///
    /// # Errors
    /// See [`PoLog::load_with_type`].
    pub fn load(&self, author: ReplicaId, limit: usize) -> Result<PoLog<O>, DecodeError> {
        PoLog::load_with_type(&self.bytes, author, limit)
    }
}

impl<R> Serialize for Snapshot<R> {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        bytes::write(&self.bytes, out)
    }
}

impl<'de, R> Deserialize<'de> for Snapshot<R> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        bytes::read(from).map(Snapshot::new)
    }
}

// Deriving these would require them of `R`.
impl<R> Clone for Snapshot<R> {
    fn clone(&self) -> Self {
        Snapshot::new(self.bytes.clone())
    }
}

impl<R> PartialEq for Snapshot<R> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl<R> Eq for Snapshot<R> {}

impl<R> fmt::Debug for Snapshot<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Snapshot({} bytes)", self.bytes.len())
    }
}
