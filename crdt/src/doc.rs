//! Documents: JSON-like trees of CRDTs that are edited in transactions and replicated by deltas.
//!
//! A [`Doc`] holds nested containers (maps, lists, trees, sets, counters, flags, registers and logs) and
//! texts, together with an [`EventGraph`](crate::graph::EventGraph) that records the causal order of their edits. Every edit adds
//! events under the id of the document's author. A version vector therefore says exactly which edits a
//! replica has, and a delta carries the events that another replica lacks.
//!
//! A transaction, [`Tx`], acts as the document's root map, so it has all methods of [`MapMut`]:
//!
//! | container | created by | result of concurrent edits |
//! |---|---|---|
//! | text | [`Tx::text`] | both insertions are kept, and do not interleave |
//! | marks on a text | [`TextMut::mark`] | both are kept; where marks of one key overlap, the later wins |
//! | list | [`MapMut::list`] | both insertions are kept; an element moved twice appears once |
//! | tree | [`MapMut::tree`] | a node moved twice appears once; cycles cannot form |
//! | map | [`MapMut::map`] | both keys are kept; a nested edit survives a concurrent removal |
//! | add-wins set | [`MapMut::set`] | adding wins over removing |
//! | remove-wins set | [`MapMut::rw_set`] | removing wins over adding |
//! | counter | [`MapMut::counter`] | all additions count |
//! | enable-wins flag | [`MapMut::flag`] | enabling wins over disabling |
//! | disable-wins flag | [`MapMut::dw_flag`] | disabling wins over enabling |
//! | last-writer-wins register | [`MapMut::put`] | the later timestamp wins |
//! | multi-value register | [`MapMut::offer`] | all values are kept until the next write |
//! | max or min register | [`MapMut::max`], [`MapMut::min`] | the greatest or least number wins |
//! | log | [`MapMut::log`] | both entries are kept, ordered by timestamp |
//!
//! Containers are addressed by string keys. With [`schema`] you can declare them as a struct instead, and
//! have the compiler check their names and types.
//!
//! Documents have no bounded counter. The rights of a [`BoundedCounter`](crate::counter::BoundedCounter)
//! belong to a replica id, and programs that edit documents usually take a new id at each start, which would
//! strand the rights of the previous one. A bounded counter also cannot be removed, as every container can.
//! Keep it in a typed document, or in a [`Replica`](crate::replica::Replica) with a permanent id.

#[cfg(feature = "json")]
#[doc(inline)]
pub use crdt_doc::blocks::BlocksError;
#[doc(inline)]
pub use crdt_doc::{
    Attributes, BufferError, Candidate, Change, Conflict, ContainerId, CounterMut, Cursor, Delivery,
    DeltaBuffer, Doc, Expand, ExtremeMut, FlagMut, HistoryError, ListMut, Loaded, LogMut, MapMut,
    MarkedRange, Move, MoveError, OpenTransaction, Origin, Past, Patch, PatchError, Rebase, RebasedChange,
    RebasedEdit, Ref, RichTextError, Rule, Scalar, Segment, SetMut, Spans, Subscription, TextMut, TextSpan,
    Trashed, TreeMut, TreePatch, TreeView, Tx, UndoManager, UndoOptions, Value, diff_text, is_derived_id,
    patches_to_delta_utf16, schema,
};
#[cfg(feature = "serde")]
#[doc(inline)]
pub use crdt_doc::{
    ElementMatch, Excerpt, Overlap, Shape, Unfit, ValueError, ValueErrorKind, match_elements,
    match_elements_by,
};
#[cfg(feature = "sync")]
#[doc(inline)]
pub use crdt_interop::{AnyDoc, EditError, Rollback, TentativeEdit};
