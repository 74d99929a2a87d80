//! [`RawDoc`]: a document, its transactions and its bytes. Other files add the methods for each kind of container.

use std::cell::{Ref, RefCell, RefMut};
use std::rc::Rc;

use crdt::doc::{DeltaBuffer, OpenTransaction, Tx, Value};
use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};
use js_sys::Date;
use wasm_bindgen::prelude::*;

use crate::address::{Edit, Place, Resolved, Target, pointer_of};
use crate::changes::ChangeQueue;
use crate::convert::parse_replica;
use crate::error::{Result, error, range_error, refused_delta};
use crate::handle::Handle;
use crate::memory::keep_room;
use crate::pack::{Packer, to_js};
use crate::undo::UndoManagers;
use crate::unpack::Unpacker;

/// The first bytes of what `Doc::save` writes.
const SNAPSHOT_MAGIC: &[u8] = b"CRDT";

#[wasm_bindgen]
pub struct RawDoc {
    /// A sync session shares it.
    doc: Rc<RefCell<Doc>>,
    transaction: Option<OpenTransaction>,
    /// The version before the transaction whose delta the app has asked for.
    delta_base: VersionVector,
    /// The deltas whose dependencies have not arrived.
    early: DeltaBuffer,
    changes: ChangeQueue,
    undo: UndoManagers,
    /// Whether the `row` function of a workspace has the document.
    is_read_only: bool,
}

type Transaction<'t> = &'t mut dyn FnMut(&mut Tx<'_>) -> Result<()>;

pub(crate) fn now() -> u64 {
    Date::now() as u64
}

fn load(bytes: &[u8], author: ReplicaId) -> Result<Doc> {
    keep_room();
    Doc::load(bytes, author).map_err(|cause| error(format_args!("cannot load the document: {cause}")))
}

/// Fails if the document has met a malformed part of the file that it was loaded from.
fn check_intact(doc: &Doc) -> Result<()> {
    doc.damage().map_or(Ok(()), |cause| Err(error(crdt::ApplyError::Damaged(cause))))
}

impl RawDoc {
    pub(crate) fn of(doc: Doc) -> Self {
        RawDoc::sharing(Rc::new(RefCell::new(doc)))
    }

    pub(crate) fn sharing(doc: Rc<RefCell<Doc>>) -> Self {
        let (delta_base, early, changes, undo) = Default::default();
        RawDoc { doc, transaction: None, delta_base, early, changes, undo, is_read_only: false }
    }

    pub(crate) fn shared(&self) -> Rc<RefCell<Doc>> {
        Rc::clone(&self.doc)
    }

    pub(crate) fn read(&self) -> Ref<'_, Doc> {
        keep_room();
        self.doc.borrow()
    }

    /// The document, for reading its trash or its conflicts.
    pub(crate) fn read_with_trash(&self) -> Ref<'_, Doc> {
        // Otherwise the reader works on a copy.
        if let (None, Ok(mut doc)) = (&self.transaction, self.doc.try_borrow_mut()) {
            keep_room();
            doc.load_trash();
        }
        self.read()
    }

    /// The document, for work that cannot be a part of a transaction.
    pub(crate) fn settled(&self) -> Result<RefMut<'_, Doc>> {
        keep_room();
        match self.transaction {
            Some(_) => Err(error("this cannot be done inside a transaction")),
            None => Ok(self.doc.borrow_mut()),
        }
    }

    pub(crate) fn with_undo<R>(&mut self, work: impl FnOnce(&mut UndoManagers, &mut Doc) -> R) -> Result<R> {
        drop(self.settled()?);
        Ok(work(&mut self.undo, &mut self.doc.borrow_mut()))
    }

    /// Edits in the open transaction, or else in one of its own.
    pub(crate) fn transact(&mut self, edit: Transaction<'_>) -> Result<()> {
        if self.is_read_only {
            return Err(error("the row function of an index must not edit the document"));
        } else if self.transaction.is_none() {
            self.undo.select_for("", &mut self.doc.borrow_mut());
        }
        self.run(edit)
    }

    fn run(&self, work: Transaction<'_>) -> Result<()> {
        keep_room();
        let mut doc = self.doc.borrow_mut();
        check_intact(&doc)?;
        let result = match &self.transaction {
            Some(open) => work(&mut open.edit(&mut doc)),
            None => doc.transact(now(), work),
        };
        check_intact(&doc).and(result)
    }

    /// Edits a container through its parent.
    pub(crate) fn edit(&mut self, at: &Resolved, target: Target, edit: Edit<'_>) -> Result<()> {
        let place = Place::for_edit(&self.read(), at, target)?;
        self.transact(&mut |tx| place.edit(tx, edit))
    }

    /// Reads through the handles of a transaction, which select a container by its type and do not copy it.
    pub(crate) fn peek(&self, at: &Resolved, read: Edit<'_>) -> Result<()> {
        let Some(place) = Place::for_read(&self.read(), at)? else { return check_intact(&self.read()) };
        self.run(&mut |tx| place.edit(tx, read))
    }

    /// Reads a container by its JSON pointer. The result is `None` if it has been removed.
    pub(crate) fn inspect<R>(
        &self,
        at: &Resolved,
        read: impl FnOnce(&Doc, &str) -> Option<R>,
    ) -> Result<Option<R>> {
        let doc = self.read();
        let found = pointer_of(&doc, at)?.and_then(|pointer| read(&doc, &pointer));
        check_intact(&doc).map(|()| found)
    }
}

#[wasm_bindgen]
impl RawDoc {
    #[wasm_bindgen(constructor)]
    pub fn new(author: &str) -> Result<RawDoc> {
        Ok(RawDoc::of(Doc::new(parse_replica(author)?)))
    }

    pub fn load(bytes: &[u8], author: &str) -> Result<RawDoc> {
        let doc = load(bytes, parse_replica(author)?)?;
        check_intact(&doc).map(|()| RawDoc::of(doc))
    }

    pub fn fork(&self, author: &str) -> Result<RawDoc> {
        let (doc, author) = (self.settled()?, parse_replica(author)?);
        if author == doc.author() {
            return Err(range_error("a fork needs an id of its own"));
        }
        Ok(RawDoc::of(doc.fork(author)))
    }

    pub fn author(&self) -> String {
        self.read().author().to_string()
    }

    /// Changes the id before the first edit.
    #[wasm_bindgen(js_name = setAuthor)]
    pub fn set_author(&mut self, author: &str) -> Result<()> {
        self.settled()?.set_author(parse_replica(author)?);
        Ok(())
    }

    #[wasm_bindgen(js_name = setReadOnly)]
    pub fn set_read_only(&mut self, is_read_only: bool) {
        self.is_read_only = is_read_only;
    }

    /// Starts again as an empty document with a new id, and without undo steps. Returns the keys that it had. Changes are not
    /// collected afterwards, until `observe` is called.
    pub fn reset(&mut self, author: &str) -> Result<JsValue> {
        let empty = Doc::new(parse_replica(author)?);
        self.observe(false);
        self.early = DeltaBuffer::default();
        self.with_undo(|undo, doc| {
            let old = std::mem::replace(doc, empty);
            undo.restart(doc);
            Packer::build(|out| match old.value() {
                Value::Map(entries) => out.array(entries.keys().map(|key| &**key)),
                _ => out.array([""; 0]),
            })
        })
    }

    pub fn begin(&mut self, origin: &str, is_fallible: bool) -> Result<()> {
        let open = self.with_undo(|undo, doc| {
            undo.select_for(origin, doc);
            if is_fallible {
                doc.begin_fallible_transaction(origin, now())
            } else {
                doc.begin_transaction(origin, now())
            }
        });
        self.transaction = Some(open?);
        Ok(())
    }

    pub fn end(&mut self, has_failed: bool) {
        let mut doc = self.doc.borrow_mut();
        match self.transaction.take() {
            Some(open) if has_failed => _ = open.roll_back(&mut doc),
            Some(open) => open.commit(&mut doc),
            None => {}
        }
    }

    /// Starts or stops collecting changes. Edits are faster while nobody observes them.
    pub fn observe(&mut self, is_wanted: bool) {
        self.changes.observe(&mut self.doc.borrow_mut(), is_wanted);
    }

    #[wasm_bindgen(js_name = takeChanges)]
    pub fn take_changes(&mut self) -> JsValue {
        self.changes.take(&self.doc.borrow())
    }

    pub fn pointer(&self, handle: &Handle) -> Result<Option<String>> {
        let at = &self.resolve(handle);
        self.inspect(at, |_, pointer| Some(pointer.to_owned()))
    }

    pub fn version(&self) -> JsValue {
        to_js(self.read().version())
    }

    pub fn save(&self) -> Result<Vec<u8>> {
        Ok(self.settled()?.save())
    }

    #[wasm_bindgen(js_name = saveQuickly)]
    pub fn save_quickly(&self) -> Result<Vec<u8>> {
        Ok(self.settled()?.save_quickly())
    }

    /// Frees the content, and returns it as bytes for `reload`. Undo steps are not saved, so a document that has an undo
    /// manager stays.
    pub fn unload(&mut self) -> Option<Vec<u8>> {
        let mut doc = self.settled().ok().filter(|_| self.undo.is_empty())?;
        let bytes = doc.save_quickly();
        *doc = Doc::new(doc.author());
        Some(bytes)
    }

    /// Changes are not collected afterwards, until `observe` is called.
    pub fn reload(&mut self, bytes: &[u8]) -> Result<()> {
        let loaded = load(bytes, self.read().author())?;
        self.observe(false);
        *self.doc.borrow_mut() = loaded;
        Ok(())
    }

    #[wasm_bindgen(js_name = deltaSince)]
    pub fn delta_since(&self, version: &[u8]) -> Result<Vec<u8>> {
        let since = Unpacker::new(version).version()?;
        Ok(self.settled()?.delta_since(&since).to_bytes())
    }

    #[wasm_bindgen(js_name = beginDelta)]
    pub fn begin_delta(&mut self) -> Result<()> {
        drop(self.settled()?);
        self.delta_base.clone_from(self.doc.borrow().version());
        Ok(())
    }

    /// The edits since `begin_delta`.
    #[wasm_bindgen(js_name = endDelta)]
    pub fn end_delta(&self) -> Vec<u8> {
        self.read().delta_since(&self.delta_base).to_bytes()
    }

    /// Applies a delta or a saved document. Returns `false` if it has to wait for earlier deltas.
    pub fn apply(&mut self, bytes: &[u8]) -> Result<bool> {
        drop(self.settled()?);
        let (mut doc, invalid) = (self.doc.borrow_mut(), |cause: &dyn std::fmt::Display| {
            error(format_args!("cannot apply the delta: {cause}"))
        });
        let delta = if bytes.starts_with(SNAPSHOT_MAGIC) {
            Doc::load_whole(bytes, ReplicaId::MIN)
                .map_err(|cause| invalid(&cause))?
                .delta_since(doc.version())
        } else {
            Delta::from_bytes(bytes).map_err(|cause| invalid(&cause))?
        };
        Ok(!self.early.apply(&mut *doc, &delta).map_err(refused_delta)?.buffered)
    }

    pub fn merge(&mut self, other: &RawDoc) -> Result<()> {
        let mut doc = self.settled()?;
        doc.merge(&*other.settled()?)
            .map_err(|cause| error(format_args!("cannot merge the documents: {cause}")))?;
        drop(doc);
        self.retry();
        Ok(())
    }

    /// Applies the waiting deltas whose dependencies have arrived in another way. Returns how many still wait.
    pub fn retry(&mut self) -> usize {
        if !self.early.is_empty() && self.transaction.is_none() {
            self.early.retry(&mut *self.doc.borrow_mut());
        }
        self.early.len()
    }
}
