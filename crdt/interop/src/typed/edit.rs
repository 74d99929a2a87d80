//! Edits of a [`TypedDoc`], and the snapshots that they write from time to time.

use std::any::Any;
use std::fmt;

use crdt_core::causal::Tagged;
use crdt_core::codec::{Decode, Encode};
use crdt_core::dots::{Cx, DotStore};
use crdt_core::internal::Decoded;
use crdt_core::oplog::{PoLog, PureOp};
use crdt_core::typed::{Batch, State};
use crdt_core::{ReplicaId, Replicated};
use crdt_sync::MAX_TRANSFER;

use super::decoder::{Decoder, Skipped};
use super::log::{Form, OpaqueLog};
use super::{TypeError, TypedDoc, View, name};

/// No snapshot is written for fewer bytes of edits than this.
const MIN_EDIT_BYTES: usize = 16 << 10;
/// The room that a transfer keeps free for the version that a snapshot lists: this much for each writer, and
/// at least [`MIN_VERSION_BYTES`]. A state that does not fit in the rest gets no snapshot.
const VERSION_BYTES_PER_WRITER: usize = 40;
const MIN_VERSION_BYTES: usize = 4 << 20;

/// The handle through which an edit reads and changes an operation-based document.
///
/// ```
/// use crdt::oplog::AwSetOp;
/// use crdt::typed::{Ops, TypedDoc};
/// let mut doc = TypedDoc::new(crdt::ReplicaId::from_u128(1));
/// let members = doc.update_ops(0, |ops: &mut Ops<AwSetOp<String>>| {
///     ops.apply(AwSetOp::Insert("tea".into()));
///     assert!(ops.log().contains("tea"));
///     ops.value().len()
/// })?;
/// assert_eq!(members, 1);
/// # Ok::<(), crdt::typed::TypeError>(())
/// ```
#[derive(Debug)]
pub struct Ops<O: PureOp> {
    log: PoLog<O>,
    now_ms: u64,
    applied: Vec<Tagged<O>>,
}

impl<O: PureOp> Ops<O> {
    /// Applies an operation.
    pub fn apply(&mut self, op: O) {
        self.applied.push(self.log.apply_in_order(self.now_ms, op));
    }

    /// The current value, including the operations of this edit.
    pub fn value(&self) -> O::Value {
        self.log.value()
    }

    /// The log, including the operations of this edit. It can look up one member or key without computing the value.
    pub fn log(&self) -> &PoLog<O> {
        &self.log
    }
}

/// An edit that has run but is not in the document yet. Dropping it leaves the document unchanged.
///
/// ```
/// use crdt::counter::BoundedCounter;
/// use crdt::typed::TypedDoc;
/// let mut doc = TypedDoc::new(crdt::ReplicaId::from_u128(1));
/// doc.update(0, |stock: &mut BoundedCounter, cx| stock.add(5, cx))?;
/// let sale = doc.prepare(0, |stock: &mut BoundedCounter, cx| stock.take(1, cx))?;
/// assert!(sale.spends_rights());
/// assert!(sale.commit().is_ok());
/// # Ok::<(), crdt::typed::TypeError>(())
/// ```
#[must_use = "the edit is discarded unless it is committed"]
pub struct Prepared<'a, R> {
    doc: &'a mut TypedDoc,
    now_ms: u64,
    type_name: String,
    decoder: Decoder,
    /// [`Decoder::pass_own_entry`] for the type of the state.
    pass_entry: fn(&mut Decoder, &OpaqueLog),
    state: Box<dyn Any + Send>,
    /// Empty if the edit has changed nothing.
    entries: Vec<(Form, Vec<u8>)>,
    spends_rights: bool,
    result: R,
}

impl<R> fmt::Debug for Prepared<'_, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Prepared").field("type_name", &self.type_name).finish_non_exhaustive()
    }
}

impl<R> Prepared<'_, R> {
    /// Whether the edit takes or transfers rights of a [`BoundedCounter`](crdt_core::counter::BoundedCounter). If
    /// the document has a [site](TypedDoc::set_site), such an edit must be on disk before it is sent.
    /// Otherwise the site could spend the same rights again after a crash.
    pub fn spends_rights(&self) -> bool {
        self.spends_rights
    }

    /// The result of the edit's closure, which may tell whether to commit it.
    pub fn result(&self) -> &R {
        &self.result
    }

    /// Adds the edit to the document, and returns the result of its closure.
    pub fn commit(self) -> R {
        let Prepared { doc, now_ms, type_name, mut decoder, pass_entry, state, entries, result, .. } = self;
        for (form, payload) in entries {
            doc.log.append(doc.author, now_ms, &type_name, form, payload);
            pass_entry(&mut decoder, &doc.log);
        }
        doc.keep_view(View { decoder, state });
        result
    }
}

impl<R, E> Prepared<'_, Result<R, E>> {
    /// Commits the edit unless its closure has returned an error. Committing an empty one only keeps the cache.
    #[doc(hidden)]
    pub fn commit_if_ok(self) -> Result<R, E> {
        if self.result.is_ok() || self.entries.is_empty() { self.commit() } else { self.result }
    }
}

impl TypedDoc {
    /// Edits the value, and returns the result of the closure. The first edit sets the document's type.
    ///
    /// `now_ms` is the wall-clock time in milliseconds. If `edit` panics, the document is unchanged.
    ///
    /// # Errors
    /// See [`TypeError`].
    pub fn update<T, R>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut T, &mut Cx) -> R,
    ) -> Result<R, TypeError>
    where
        T: DotStore + Encode + Decode + Send + 'static,
    {
        self.prepare(now_ms, edit).map(Prepared::commit)
    }

    /// Like [`update`](Self::update), but `edit` can fail. If it returns an error, the document is unchanged.
    ///
    /// After a failed edit that had changed the value, the next call decodes the document again.
    ///
    /// ```
    /// # use crdt::{ReplicaId, counter::PnCounter, dots::Cx, typed::TypedDoc};
    /// fn book(seats: &mut PnCounter, cx: &mut Cx) -> Result<(), &'static str> {
    ///     seats.add(2, cx);
    ///     if seats.get() > 3 { Err("the room is full") } else { Ok(()) }
    /// }
    /// let mut doc = TypedDoc::new(ReplicaId::from_u128(1));
    /// assert_eq!(doc.try_update(0, book)?, Ok(()));
    /// assert_eq!(doc.try_update(0, book)?, Err("the room is full"));
    /// assert_eq!(doc.view(PnCounter::get)?, 2);
    /// # Ok::<(), crdt::typed::TypeError>(())
    /// ```
    ///
    /// # Errors
    /// See [`TypeError`]. The inner result is that of `edit`.
    pub fn try_update<T, R, E>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut T, &mut Cx) -> Result<R, E>,
    ) -> Result<Result<R, E>, TypeError>
    where
        T: DotStore + Encode + Decode + Send + 'static,
    {
        self.prepare(now_ms, edit).map(Prepared::commit_if_ok)
    }

    /// Runs an edit like [`update`](Self::update), and lets the caller decide whether to keep it.
    ///
    /// # Errors
    /// See [`TypeError`].
    pub fn prepare<T, R>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut T, &mut Cx) -> R,
    ) -> Result<Prepared<'_, R>, TypeError>
    where
        T: DotStore + Encode + Decode + Send + 'static,
    {
        let (decoder, mut replica) = self.take_view::<T>()?;
        let author = self.site.map_or(self.author, |site| self.author.at_site(site));
        let (mut change, (result, spends_rights, has_removed, has_ended_struct)) =
            replica.edit_in_order(author, now_ms, |value, cx| {
                cx.share_rights(self.site.is_some());
                (edit(value, cx), cx.has_spent_rights(), cx.has_removed(), cx.has_ended_struct())
            });
        if spends_rights {
            // Any entry may be one in which this site has spent its rights already.
            decoder.require(|skipped| !skipped.is_partial)?;
        }
        // A removal covers unread content only if a store has its dots. A struct cannot keep those of unknown fields.
        if has_removed {
            decoder.require(Skipped::is_for_lack_of_variant)?;
        }
        if has_ended_struct {
            decoder.require(|skipped| skipped.is_partial)?;
        }
        let change = (!change.events().is_empty() || decoder.is_first_to_mark()).then(|| {
            decoder.marks().for_each(|mark| replica.pass(mark, &mut change));
            change
        });
        Ok(Prepared { spends_rights, ..self.finish(now_ms, decoder, replica, change, result)? })
    }

    /// Edits an operation-based document, whose type is [`PoLog<O>`]. All operations of one call are delivered
    /// together.
    ///
    /// # Errors
    /// See [`TypeError`].
    pub fn update_ops<O, R>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut Ops<O>) -> R,
    ) -> Result<R, TypeError>
    where
        O: PureOp + Encode + Decode + Send + 'static,
    {
        self.prepare_ops(now_ms, edit).map(Prepared::commit)
    }

    /// Like [`try_update`](Self::try_update), for an operation-based document.
    ///
    /// ```
    /// # use crdt::{ReplicaId, oplog::{Add, PoLog}, typed::TypedDoc};
    /// let mut doc = TypedDoc::new(ReplicaId::from_u128(1));
    /// let withdrawn = doc.try_update_ops(0, |balance| {
    ///     balance.apply(Add(-5));
    ///     if balance.value() < 0 { Err("overdrawn") } else { Ok(()) }
    /// })?;
    /// assert_eq!((withdrawn, doc.view(PoLog::<Add>::value)?), (Err("overdrawn"), 0));
    /// # Ok::<(), crdt::typed::TypeError>(())
    /// ```
    ///
    /// # Errors
    /// See [`TypeError`]. The inner result is that of `edit`.
    pub fn try_update_ops<O, R, E>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut Ops<O>) -> Result<R, E>,
    ) -> Result<Result<R, E>, TypeError>
    where
        O: PureOp + Encode + Decode + Send + 'static,
    {
        self.prepare_ops(now_ms, edit).map(Prepared::commit_if_ok)
    }

    /// Runs an edit like [`update_ops`](Self::update_ops), and lets the caller decide whether to keep it.
    ///
    /// # Errors
    /// See [`TypeError`].
    pub fn prepare_ops<O, R>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut Ops<O>) -> R,
    ) -> Result<Prepared<'_, R>, TypeError>
    where
        O: PureOp + Encode + Decode + Send + 'static,
    {
        let (decoder, mut log) = self.take_view::<PoLog<O>>()?;
        let marking = self.marking_snapshot(&decoder, &mut log);
        let mut ops = Ops { log: *log, now_ms, applied: Vec::new() };
        ops.log.set_author(self.author);
        let result = edit(&mut ops);
        let batch = (!ops.applied.is_empty()).then_some(Batch(ops.applied));
        let marking = marking.filter(|_| batch.is_some() || decoder.is_first_to_mark());
        let mut prepared = self.finish(now_ms, decoder, Box::new(ops.log), batch, result)?;
        prepared.entries.splice(..0, marking);
        Ok(prepared)
    }

    /// The entry that adds the marks of an operation-based type, whose edits have no room for them. It comes before
    /// the edit, because a snapshot with a new variant would lock out the apps that lack it.
    fn marking_snapshot<O>(&mut self, decoder: &Decoder, log: &mut PoLog<O>) -> Option<(Form, Vec<u8>)>
    where
        O: PureOp + Encode + Decode + Send + 'static,
    {
        if !decoder.schemas().lacks_marks() {
            return None;
        }
        decoder.marks().for_each(|mark| log.pass(mark));
        let snapshot = self.snapshot_after(0, decoder, log)?;
        Some((Form::Snapshot, [decoder.schemas().header(Form::Snapshot), snapshot].concat()))
    }

    fn finish<S: State, R>(
        &mut self,
        now_ms: u64,
        decoder: Decoder,
        state: Box<S>,
        edit: Option<S::Edit>,
        result: R,
    ) -> Result<Prepared<'_, R>, TypeError> {
        let type_name = decoder.schemas().type_name();
        if !name::is_valid(&type_name) {
            return Err(TypeError::InvalidName);
        }
        let entries = Vec::from_iter(edit.map(|edit| self.entry_for(&decoder, &*state, &edit)).transpose()?);
        let pass_entry = Decoder::pass_own_entry::<S>;
        Ok(Prepared {
            doc: self,
            now_ms,
            type_name,
            decoder,
            pass_entry,
            state,
            entries,
            spends_rights: false,
            result,
        })
    }

    /// Chooses the entry for an edit that has led to `state`: the edit itself, or a snapshot that includes it.
    fn entry_for<S: State>(
        &mut self,
        decoder: &Decoder,
        state: &S,
        edit: &S::Edit,
    ) -> Result<(Form, Vec<u8>), TypeError> {
        // The edit would use the same dots as an earlier one of its author that was skipped.
        decoder.require(|skipped| !skipped.is_partial && skipped.author == self.author)?;
        let layout = decoder.schemas().layout_to_write();
        let edit = S::encode_edit(edit, &layout);
        S::decode_edit(&edit, &layout).and_then(Decoded::into_whole).map_err(TypeError::Unencodable)?;
        let (form, body) = match self.snapshot_after(self.snapshot_threshold(), decoder, state) {
            Some(snapshot) => (Form::Snapshot, snapshot),
            None => (Form::Edit, edit),
        };
        Ok((form, [decoder.schemas().header(form), body].concat()))
    }

    /// A snapshot is due when the edits are as large as the snapshots before them. The log then stays within a
    /// small multiple of the state, and snapshots at most about double the traffic.
    fn snapshot_threshold(&self) -> usize {
        let threshold = self.log.snapshot_bytes().max(MIN_EDIT_BYTES);
        threshold + threshold / 512 * stagger(self.author)
    }

    /// A snapshot of `state`, if the edits have at least `threshold` bytes and one can be written.
    fn snapshot_after<S: State>(
        &mut self,
        threshold: usize,
        decoder: &Decoder,
        state: &S,
    ) -> Option<Vec<u8>> {
        if !decoder.skipped().is_empty() {
            return None; // it would destroy what was skipped
        }
        if self.log.edit_bytes() < threshold.max(self.retry_snapshot_at) {
            return None;
        }
        // A snapshot destroys the edits that it replaces, so it is decoded once before it is trusted.
        let version_bytes = (self.log.version().len() * VERSION_BYTES_PER_WRITER).max(MIN_VERSION_BYTES);
        let layout = decoder.schemas().layout_to_write();
        let snapshot = Some(state.encode_snapshot(&layout)).filter(|bytes| {
            decoder.schemas().header(Form::Snapshot).len() + bytes.len() + version_bytes <= MAX_TRANSFER
                && S::decode_snapshot(bytes, &layout).and_then(Decoded::into_whole).is_ok()
        });
        self.retry_snapshot_at = if snapshot.is_some() { 0 } else { self.log.edit_bytes().saturating_mul(2) };
        snapshot
    }
}

/// A number below 256 that differs between authors, so that they do not all write a snapshot at once.
fn stagger(author: ReplicaId) -> usize {
    author.as_bytes().iter().fold(0, |all, byte| all ^ byte).into()
}
