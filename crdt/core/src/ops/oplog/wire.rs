//! The canonical encoding of operations, and the snapshot format of a [`PoLog`].

use alloc::vec::Vec;

use super::entries::Entries;
use super::history::Open;
use super::{
    Add, Append, AwSetOp, DwFlagOp, EwFlagOp, Insert, LwwMapOp, LwwSetOp, LwwWrite, MapOp, MaxWrite,
    MinWrite, MvWrite, PoLog, PureOp, RwSetOp, TwoPhaseOp,
};
use crate::clock::version::VersionVector;
use crate::codec::{
    Decode, DecodeError, Decoded, Description, Encode, Layout, Reader, TypeName, WithinDepth, Writer,
    read_compact, read_described, read_in, seal, seal_compact, to_described_bytes, to_framed_bytes, unseal,
};
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId};
use crate::ops::causal::CausalBuffer;

/// For operations of one kind: what is written.
macro_rules! of_one_kind {
    ($($type:ident $(<$generic:ident>)?;)*) => { $(
        impl<$($generic: Encode)?> Encode for $type<$($generic)?> {
            fn encode(&self, w: &mut Writer) {
                self.0.encode(w);
            }

            fn write_type_name(name: &mut TypeName) {
                name.generic(stringify!($type), &[$($generic::write_type_name)?]);
            }
        }

        impl<$($generic: Decode)?> Decode for $type<$($generic)?> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(Self(Decode::decode(r)?))
            }
        }
    )* };
}

of_one_kind! {
    Add;
    LwwWrite<T>;
    MvWrite<T>;
    MaxWrite<T>;
    MinWrite<T>;
    Append<T>;
    Insert<E>;
}

/// For operations of several kinds: the number of the kind, and what it is done with.
macro_rules! of_kinds {
    ($($type:ident $(<$($generic:ident),+>)? { $($number:literal $kind:ident($($field:tt $name:ident)*),)* })*) => { $(
        impl<$($($generic: Encode),+)?> Encode for $type<$($($generic),+)?> {
            fn encode(&self, w: &mut Writer) {
                match self {
                    $(Self::$kind { $($field: $name),* } => {
                        w.u8($number);
                        $($name.encode(w);)*
                    })*
                }
            }

            fn write_type_name(name: &mut TypeName) {
                name.generic(stringify!($type), &[$($($generic::write_type_name),+)?]);
            }
        }

        impl<$($($generic: Decode),+)?> Decode for $type<$($($generic),+)?> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(match r.u8()? {
                    $($number => Self::$kind { $($field: Decode::decode(r)?),* },)*
                    _ => return Err(r.invalid("unknown kind of operation")),
                })
            }
        }
    )* };
}

of_kinds! {
    AwSetOp<E> { 0 Insert(0 member), 1 Remove(0 member), 2 Clear(), }
    RwSetOp<E> { 0 Insert(0 member), 1 Remove(0 member), }
    TwoPhaseOp<E> { 0 Insert(0 member), 1 Remove(0 member), }
    LwwSetOp<E> { 0 Insert(0 member), 1 Remove(0 member), }
    EwFlagOp { 0 Enable(), 1 Disable(), }
    DwFlagOp { 0 Enable(), 1 Disable(), }
    LwwMapOp<K, T> { 0 Put(0 key 1 value), 1 Remove(0 key), }
    MapOp<K, O> { 0 Update(0 key 1 op), 1 Remove(0 key), }
}

const MAGIC: &[u8; 4] = b"CRDO";
const FORMAT: u8 = 1;
/// A description of the type, and then the same content.
const DESCRIBED: u8 = 2;

impl<O: PureOp> PoLog<O> {
    /// Serializes the log as a snapshot, which consists of a header, the state and a checksum.
    ///
    /// Operations that are waiting for dependencies are not saved. Replicas that are still allowed to send
    /// them will send them again.
    ///
    /// Only exactly the same type may load the snapshot. For a file that a later release of your app will read, use
    /// [`save_with_type`](Self::save_with_type).
    ///
    /// ```
    /// use crdt::oplog::{AwSetOp, PoLog};
    /// use crdt::ReplicaId;
    /// let mut tags: PoLog<AwSetOp<String>> = PoLog::new(ReplicaId::from_u128(1), 10);
    /// tags.apply(0, AwSetOp::Insert("tea".into()));
    /// let copy: PoLog<AwSetOp<String>> = PoLog::load(&tags.save(), ReplicaId::from_u128(2), 10)?;
    /// assert_eq!((copy.value(), copy.version()), (tags.value(), tags.version()));
    /// # Ok::<(), crdt::codec::DecodeError>(())
    /// ```
    ///
    /// # Panics
    /// If an operation nests deeper than [`Reader::MAX_DEPTH`], so that the snapshot could not be loaded.
    pub fn save(&self) -> Vec<u8>
    where
        O: Encode,
    {
        seal_compact(*MAGIC, FORMAT, &WithinDepth(State(self)))
    }

    /// Like [`save`](Self::save), but also records the type of the operations. The rules for loading it as another type
    /// are those of [`Replica::save_with_type`](crate::replica::Replica::save_with_type).
    ///
    /// Load it with [`load_with_type`](Self::load_with_type).
    ///
    /// # Panics
    /// As [`save`](Self::save).
    pub fn save_with_type(&self) -> Vec<u8>
    where
        O: Encode,
    {
        seal(MAGIC, DESCRIBED, &to_described_bytes(&Self::description(), &WithinDepth(State(self))))
    }

    /// Like [`load`](Self::load), but also for what [`save_with_type`](Self::save_with_type) wrote. It is a call of its
    /// own because it needs `Encode`, which names the type.
    ///
    /// # Errors
    /// As [`load`](Self::load), and if the recorded type conflicts with `O`, or the log uses a variant that `O` lacks.
    pub fn load_with_type(bytes: &[u8], author: ReplicaId, limit: usize) -> Result<Self, DecodeError>
    where
        O: Encode + Decode,
    {
        let (format, content) = unseal(MAGIC, FORMAT..=DESCRIBED, bytes)?;
        if format == FORMAT {
            return Self::load(bytes, author, limit);
        }
        let log = read_described(&Self::description(), content, Self::decode_state)?;
        Ok(log.writing_as(author, limit))
    }

    pub(crate) fn description() -> Description
    where
        O: Encode,
    {
        TypeName::describe(|name| name.generic("PoLog", &[O::write_type_name]))
    }

    fn writing_as(self, author: ReplicaId, limit: usize) -> Self {
        PoLog { author, buffer: CausalBuffer::after(self.version().clone(), limit), ..self }
    }

    /// Loads a snapshot written by [`save`](Self::save).
    ///
    /// The replica writes as `author`, which must be a new id unless this is the only copy of the log. At
    /// most `limit` operations can wait for dependencies.
    ///
    /// # Errors
    /// Returns an error if the bytes are corrupt, are not a saved log, or use a newer format.
    pub fn load(bytes: &[u8], author: ReplicaId, limit: usize) -> Result<Self, DecodeError>
    where
        O: Decode,
    {
        if unseal(MAGIC, DESCRIBED..=DESCRIBED, bytes).is_ok() {
            return Err(DecodeError::Invalid {
                at: 0,
                what: "this log records its type; call `load_with_type`",
            });
        }
        let log = Self::load_in(bytes, &Layout::Positional)?.value;
        Ok(log.writing_as(author, limit))
    }

    /// Like [`save`](Self::save). The framed form has no header or checksum.
    pub(crate) fn save_in(&self, layout: &Layout) -> Vec<u8>
    where
        O: Encode,
    {
        if *layout == Layout::Framed {
            to_framed_bytes(&State(self))
        } else {
            seal_compact(*MAGIC, FORMAT, &State(self))
        }
    }

    /// Reads what [`save_in`](Self::save_in) wrote. The log has no author, and no room for waiting operations.
    pub(crate) fn load_in(bytes: &[u8], layout: &Layout) -> Result<Decoded<Self>, DecodeError>
    where
        O: Decode,
    {
        if *layout == Layout::Framed {
            return read_in(bytes, layout, Self::decode_state);
        }
        let (_, content) = unseal(MAGIC, FORMAT..=FORMAT, bytes)?;
        read_compact(content, layout, Self::decode_state).map(Decoded::whole)
    }

    fn decode_state(r: &mut Reader<'_>) -> Result<Self, DecodeError>
    where
        O: Decode,
    {
        let (version, clock) = <(VersionVector, Hlc)>::decode(r)?;
        let mut entries = Entries::new();
        while bool::decode(r)? {
            entries.push_stable(O::decode(r)?);
        }
        let mut last = None;
        let mut unread = VersionVector::new();
        for _ in 0..r.count(2)? {
            let (dot, stamp) = <(Dot, Hlc)>::decode(r)?;
            let op = r.skippable(O::decode)?;
            if last.is_some_and(|last| last >= dot) {
                return Err(r.invalid("operations must be sorted by event"));
            }
            if !version.contains(dot) || stamp > clock {
                return Err(r.invalid("an operation is not covered by the log's version"));
            }
            match op {
                Some(op) => {
                    last = Some(dot);
                    entries.insert(Open { dot, stamp, op });
                }
                None => _ = unread.advance(dot.replica, dot.seq),
            }
        }
        Ok(PoLog { author: ReplicaId::MIN, clock, buffer: CausalBuffer::after(version, 0), entries, unread })
    }
}

/// A log without its author and without what waits, as it is written.
struct State<'a, O: PureOp>(&'a PoLog<O>);

impl<O: PureOp + Encode> Encode for State<'_, O> {
    fn encode(&self, w: &mut Writer) {
        let PoLog { author: _, clock, buffer, entries, unread: _ } = self.0;
        buffer.seen().encode(w);
        clock.encode(w);
        for op in entries.stable() {
            true.encode(w); // one more: an operation may have no bytes, so that their number could not be checked
            op.encode(w);
        }
        false.encode(w);
        let open = entries.open();
        w.u64(open.len() as u64);
        for Open { dot, stamp, op } in open {
            w.dot(dot);
            stamp.encode(w);
            w.value_frame(|w| op.encode(w));
        }
    }
}
