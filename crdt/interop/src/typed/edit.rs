//! Edits of a [`TypedDoc`], and the snapshots that they write from time to time.

use std::any::Any;
use std::fmt;

use crdt_core::causal::Tagged;
use crdt_core::codec::{Decode, Encode, from_bytes, to_bytes};
use crdt_core::dots::{Cx, DotStore};
use crdt_core::oplog::{PoLog, PureOp};
use crdt_core::replica::Change;
use crdt_core::typed::{Batch, State};
use crdt_core::{ReplicaId, Replicated};
use crdt_sync::MAX_TRANSFER;

use super::log::Form;
use super::{DocType, TypeError, TypedDoc, View, is_valid_type_name};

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
    state: Box<dyn Any + Send>,
    /// `None` if the edit has changed nothing.
    entry: Option<(Form, Vec<u8>)>,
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
        let Prepared { doc, now_ms, type_name, state, entry, result, .. } = self;
        if let Some((form, payload)) = entry {
            doc.log.append(doc.author, now_ms, &type_name, form, payload);
        }
        // Until the first entry the type is open, and one Rust type may stand for several type names.
        if doc.type_name().is_some() {
            doc.keep_view(View { version: doc.log.version().clone(), state });
        }
        result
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
        let mut replica = self.take_state::<T>()?;
        let author = self.site.map_or(self.author, |site| self.author.at_site(site));
        let (change, (result, spends_rights)) = replica.edit_in_order(author, now_ms, |value, cx| {
            cx.share_rights(self.site.is_some());
            (edit(value, cx), cx.has_spent_rights())
        });
        let payload = (!change.events().is_empty()).then(|| change.to_bytes());
        if let Some(payload) = &payload {
            Change::<T>::from_bytes(payload).map_err(TypeError::Unencodable)?;
        }
        Ok(Prepared { spends_rights, ..self.finish::<T, R>(now_ms, replica, payload, result)? })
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
        let mut ops = Ops { log: *self.take_state::<PoLog<O>>()?, now_ms, applied: Vec::new() };
        ops.log.set_author(self.author);
        let result = edit(&mut ops);
        let payload = (!ops.applied.is_empty()).then(|| to_bytes(&Batch(ops.applied)));
        if let Some(payload) = &payload {
            from_bytes::<Batch<O>>(payload).map_err(TypeError::Unencodable)?;
        }
        self.finish::<PoLog<O>, R>(now_ms, Box::new(ops.log), payload, result)
    }

    /// Chooses the entry for an edit that has led to `state`: its payload, or a snapshot that includes it.
    fn finish<T: DocType, R>(
        &mut self,
        now_ms: u64,
        state: Box<T::State>,
        payload: Option<Vec<u8>>,
        result: R,
    ) -> Result<Prepared<'_, R>, TypeError> {
        let type_name = T::document_type();
        if !is_valid_type_name(&type_name) {
            return Err(TypeError::InvalidName);
        }
        let entry = payload.map(|payload| match self.snapshot_if_due(&*state) {
            Some(snapshot) => (Form::Snapshot, snapshot),
            None => (Form::Edit, payload),
        });
        Ok(Prepared { doc: self, now_ms, type_name, state, entry, spends_rights: false, result })
    }

    /// A snapshot is due when the edits are as large as the snapshots before them. The log then stays within a
    /// small multiple of the state, and snapshots at most about double the traffic.
    fn snapshot_if_due<S: State>(&mut self, state: &S) -> Option<Vec<u8>> {
        let threshold = self.log.snapshot_bytes().max(MIN_EDIT_BYTES);
        let threshold = threshold + threshold / 512 * stagger(self.author);
        if self.log.edit_bytes() < threshold.max(self.retry_snapshot_at) {
            return None;
        }
        // A snapshot destroys the edits that it replaces, so it is decoded once before it is trusted.
        let version_bytes = (self.log.version().len() * VERSION_BYTES_PER_WRITER).max(MIN_VERSION_BYTES);
        let snapshot = Some(state.snapshot()).filter(|bytes| {
            bytes.len() + version_bytes <= MAX_TRANSFER && S::empty().join_snapshot(bytes).is_ok()
        });
        self.retry_snapshot_at = if snapshot.is_some() { 0 } else { self.log.edit_bytes().saturating_mul(2) };
        snapshot
    }
}

/// A number below 256 that differs between authors, so that they do not all write a snapshot at once.
fn stagger(author: ReplicaId) -> usize {
    author.as_bytes().iter().fold(0, |all, byte| all ^ byte).into()
}
