//! The decoded state of a typed document: a [`Replica`] or a [`PoLog`], and how it maps to payloads.
//!
//! The rest of typed documents is in `crdt-interop`. Only this crate may rely on `PoLog` not being a dot store, as
//! the two implementations of [`DocType`] do.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::any::Any;

use crate::clock::version::VersionVector;
use crate::codec::{
    Decode, DecodeError, Decoded, Description, Encode, Layout, Reader, TypeName, Writer, read_in, to_bytes,
    to_framed_bytes,
};
use crate::dots::DotStore;
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId};
use crate::ops::causal::Tagged;
use crate::ops::oplog::{PoLog, PureOp};
use crate::replica::{Change, Replica};

/// The magic bytes and the format at the start of a saved state.
const SEAL_BYTES: usize = 5;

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
#[diagnostic::on_unimplemented(
    note = "a typed document is a CRDT whose values implement `Encode` and `Decode`",
    note = "add `#[derive(crdt::Encode, crdt::Decode)]` to your own values, and wrap serde types in `crdt::Serde`"
)]
pub trait DocType: Sized + 'static {
    #[doc(hidden)]
    type State: State;

    /// The name of this type; see [`TypeName`]. A document records it, usually with `..` in place of the fields of
    /// a derived struct, because later versions of the struct may have more.
    fn document_type() -> String;

    #[doc(hidden)]
    fn of_state(state: &Self::State) -> &Self;
}

/// The `crdt` crate does not re-export this trait, which seals [`DocType`].
#[doc(hidden)]
pub trait State: Any + Send + Sized {
    /// An edit as it is made.
    type Edit;
    /// An edit as it is decoded.
    type Received;

    fn description() -> Description;

    fn empty() -> Self;

    fn encode_edit(edit: &Self::Edit, layout: &Layout) -> Vec<u8>;

    fn decode_edit(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self::Received>, DecodeError>;

    /// Applies an edit whose dependencies have been applied or skipped.
    fn apply_edit(&mut self, edit: Self::Received);

    fn encode_snapshot(&self, layout: &Layout) -> Vec<u8>;

    fn decode_snapshot(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self>, DecodeError>;

    fn join_snapshot(&mut self, snapshot: Self);

    /// Makes later edits follow one without frames that was skipped for an unknown variant, as far as its bytes tell.
    fn follow_edit(&mut self, bytes: &[u8], stamp: Hlc);

    /// Reads the start of an edit without frames, which tells how many replica ids follow.
    fn count_replicas(r: &mut Reader<'_>) -> Result<u64, DecodeError>;

    /// The replica ids in an encoded edit or snapshot, which any version of the type can read.
    fn replicas_in(bytes: &[u8], is_snapshot: bool, is_framed: bool) -> Result<&[[u8; 16]], DecodeError> {
        let mut r = Reader::new(bytes, &[]);
        let count = match (is_framed, is_snapshot) {
            (true, _) => r.bytes().and_then(|_| r.u64()),
            (false, true) => r.raw(SEAL_BYTES).and_then(|_| r.u64()),
            (false, false) => Self::count_replicas(&mut r),
        }?;
        let length = usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(16);
        Ok(r.raw(length)?.as_chunks().0)
    }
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
    type Edit = Change<T>;
    type Received = Change<T>;

    fn description() -> Description {
        TypeName::describe(T::write_type_name)
    }

    fn empty() -> Self {
        Replica::new(ReplicaId::MIN)
    }

    fn encode_edit(change: &Change<T>, layout: &Layout) -> Vec<u8> {
        if *layout == Layout::Framed { to_framed_bytes(change) } else { change.to_bytes() }
    }

    fn decode_edit(bytes: &[u8], layout: &Layout) -> Result<Decoded<Change<T>>, DecodeError> {
        match layout {
            Layout::Framed => read_in(bytes, layout, Change::decode),
            _ => Change::from_bytes_in(bytes, layout).map(Decoded::whole),
        }
    }

    fn apply_edit(&mut self, change: Change<T>) {
        self.apply_in_order(&change);
    }

    fn encode_snapshot(&self, layout: &Layout) -> Vec<u8> {
        self.save_in(layout)
    }

    fn decode_snapshot(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self>, DecodeError> {
        Replica::load_in(bytes, layout)
    }

    fn join_snapshot(&mut self, snapshot: Self) {
        self.join_state(&snapshot);
    }

    fn follow_edit(&mut self, _: &[u8], stamp: Hlc) {
        self.observe(stamp);
    }

    fn count_replicas(r: &mut Reader<'_>) -> Result<u64, DecodeError> {
        Change::<T>::count_replicas(r)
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
    type Edit = Batch<O>;
    type Received = Vec<Tagged<Option<O>>>;

    fn description() -> Description {
        PoLog::<O>::description()
    }

    fn empty() -> Self {
        PoLog::new(ReplicaId::MIN, 0) // no operation ever has to wait
    }

    fn encode_edit(batch: &Batch<O>, layout: &Layout) -> Vec<u8> {
        if *layout == Layout::Framed { to_framed_bytes(batch) } else { to_bytes(batch) }
    }

    fn decode_edit(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self::Received>, DecodeError> {
        read_in(bytes, layout, |r| (0..r.count(3)?).map(|_| Tagged::decode_skippable(r)).collect())
    }

    fn apply_edit(&mut self, ops: Self::Received) {
        ops.into_iter().for_each(|op| self.deliver_in_order(op));
    }

    fn encode_snapshot(&self, layout: &Layout) -> Vec<u8> {
        self.save_in(layout)
    }

    fn decode_snapshot(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self>, DecodeError> {
        let snapshot = Self::load_in(bytes, layout)?;
        if snapshot.value.is_compacted() {
            return Err(DecodeError::Invalid { at: 0, what: "a compacted log cannot be merged" });
        }
        Ok(snapshot)
    }

    fn join_snapshot(&mut self, snapshot: Self) {
        self.join(snapshot);
    }

    fn follow_edit(&mut self, bytes: &[u8], stamp: Hlc) {
        // The operations of an edit have consecutive dots, and the first one comes before any variant.
        let mut last = None;
        let _ = read_in(bytes, &Layout::Positional, |r| {
            let (count, first) = (r.count(3)? as u64, r.dot()?);
            last = Some(Dot::new(first.replica, first.seq + count.saturating_sub(1)));
            Ok(())
        });
        if let Some(dot) = last {
            self.deliver_in_order(Tagged { dot, past: VersionVector::new(), stamp, op: None });
        }
    }

    fn count_replicas(r: &mut Reader<'_>) -> Result<u64, DecodeError> {
        r.u64()
    }
}

/// The operations of one edit.
#[derive(Debug)]
#[doc(hidden)]
pub struct Batch<O>(pub Vec<Tagged<O>>);

impl<O: Encode> Encode for Batch<O> {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.0.len() as u64);
        for op in &self.0 {
            op.encode(w);
        }
    }
}
