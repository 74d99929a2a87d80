//! The decoded state of a typed document: a [`Replica`] or a [`PoLog`], and how it maps to payloads.
//!
//! The rest of typed documents is in `crdt-interop`. Only this crate may rely on `PoLog` not being a dot store, as
//! the two implementations of [`DocType`] do.

use std::any::Any;

use crate::codec::{Decode, DecodeError, Encode, Reader, TypeName, Writer, from_bytes};
use crate::dots::DotStore;
use crate::id::ReplicaId;
use crate::ops::causal::Tagged;
use crate::ops::oplog::{PoLog, PureOp};
use crate::replica::{Change, Replica};
use crate::traits::OpCrdt;

/// A type that a `TypedDoc` can hold: any built-in or derived CRDT, or a [`PoLog`] of
/// operations. The values inside it must implement `Encode` and `Decode`.
///
/// ```
/// use crdt::oplog::{Add, PoLog};
/// use crdt::set::AwSet;
/// use crdt::typed::DocType;
/// assert_eq!(AwSet::<String>::document_type(), "AwSet<String>");
/// assert_eq!(PoLog::<Add>::document_type(), "PoLog<Add>");
/// ```
pub trait DocType: Sized + 'static {
    #[doc(hidden)]
    type State: State;

    /// The name that a document of this type records; see [`TypeName`].
    fn document_type() -> String;

    #[doc(hidden)]
    fn of_state(state: &Self::State) -> &Self;
}

/// The `crdt` crate does not re-export this trait, which seals [`DocType`].
#[doc(hidden)]
pub trait State: Any + Send {
    fn empty() -> Self;

    /// Applies an edit whose dependencies have been applied. After an error the state must be discarded.
    fn apply_edit(&mut self, payload: &[u8]) -> Result<(), DecodeError>;

    fn join_snapshot(&mut self, payload: &[u8]) -> Result<(), DecodeError>;

    fn snapshot(&self) -> Vec<u8>;
}

impl<T: DotStore + Encode + Decode + Send + 'static> DocType for T {
    type State = Replica<T>;

    fn document_type() -> String {
        TypeName::of::<T>()
    }

    fn of_state(state: &Replica<T>) -> &T {
        state.value()
    }
}

impl<T: DotStore + Encode + Decode + Send + 'static> State for Replica<T> {
    fn empty() -> Self {
        Replica::new(ReplicaId::MIN)
    }

    fn apply_edit(&mut self, payload: &[u8]) -> Result<(), DecodeError> {
        Change::from_bytes(payload).map(|change| self.apply_in_order(&change))
    }

    fn join_snapshot(&mut self, payload: &[u8]) -> Result<(), DecodeError> {
        Replica::load(payload, ReplicaId::MIN).map(|other| self.join_state(&other))
    }

    fn snapshot(&self) -> Vec<u8> {
        self.save()
    }
}

impl<O: PureOp + Encode + Decode + Send + 'static> DocType for PoLog<O> {
    type State = Self;

    fn document_type() -> String {
        format!("PoLog<{}>", TypeName::of::<O>())
    }

    fn of_state(state: &Self) -> &Self {
        state
    }
}

impl<O: PureOp + Encode + Decode + Send + 'static> State for PoLog<O> {
    fn empty() -> Self {
        PoLog::new(ReplicaId::MIN, 0) // no operation ever has to wait
    }

    fn apply_edit(&mut self, payload: &[u8]) -> Result<(), DecodeError> {
        let unordered =
            DecodeError::Invalid { at: 0, what: "an operation depends on one that is not in the log" };
        let Batch(ops) = from_bytes(payload)?;
        ops.iter().try_for_each(|op| self.effect(op)).map_err(|_| unordered)
    }

    fn join_snapshot(&mut self, payload: &[u8]) -> Result<(), DecodeError> {
        let other = PoLog::load(payload, ReplicaId::MIN, 0)?;
        if other.is_compacted() {
            return Err(DecodeError::Invalid { at: 0, what: "a compacted log cannot be merged" });
        }
        self.join(other);
        Ok(())
    }

    fn snapshot(&self) -> Vec<u8> {
        self.save()
    }
}

/// The operations of one edit.
#[derive(Debug)]
pub struct Batch<O>(pub Vec<Tagged<O>>);

impl<O: Encode> Encode for Batch<O> {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.0.len() as u64);
        for op in &self.0 {
            op.encode(w);
        }
    }
}

impl<O: Decode> Decode for Batch<O> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        (0..r.count(3)?).map(|_| Tagged::decode(r)).collect::<Result<_, _>>().map(Batch)
    }
}
