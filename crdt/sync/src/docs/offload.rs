//! Offloading: a document is handed to another thread for slow work, so that other documents need not wait.
//!
//! While a document is offloaded, it is treated like one that is being loaded from disk. Deltas for it are
//! buffered, and links on which it is dirty wait.

pub(crate) mod checked;
mod journal;

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use crdt_core::{ApplyError, Delta, ReplicaId, Span, VersionVector};

use crate::docs::slot::{ApplyResult, LocalDelta, Resident};
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, MAX_REMOTE_WRITERS, MAX_TRANSFER, Millis, Output};

pub(crate) use journal::Journal;

/// How many deltas are applied in other threads at a time.
const MAX_IN_FLIGHT: usize = 2;

/// The queue of slow deltas, each with its document.
#[derive(Clone, Debug)]
pub(crate) struct Offload<D> {
    /// Tasks that wait for one of those in flight to finish.
    queued: VecDeque<Offloaded<D>>,
    /// Tasks that were reported by `Output::Aside` and that the shell has not taken yet.
    ready: VecDeque<Offloaded<D>>,
    /// The number of tasks that are ready or with the shell.
    in_flight: usize,
    /// Each offloaded document has a ticket, which shows whether it was replaced while it was away.
    last_ticket: u64,
}

impl<D> Default for Offload<D> {
    fn default() -> Self {
        Offload { queued: VecDeque::new(), ready: VecDeque::new(), in_flight: 0, last_ticket: 0 }
    }
}

impl<D> Offload<D> {
    fn next_ticket(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    fn has_room(&self) -> bool {
        let tasks = self.queued.iter().filter_map(|offloaded| offloaded.task.as_ref());
        tasks.map(|task| task.delta.size()).sum::<usize>() <= MAX_TRANSFER
    }

    fn push(&mut self, task: Offloaded<D>, outputs: &mut VecDeque<Output>) {
        self.queued.push_back(task);
        self.start_next(outputs);
    }

    fn finish_task(&mut self, outputs: &mut VecDeque<Output>) {
        self.in_flight -= 1;
        self.start_next(outputs);
    }

    fn start_next(&mut self, outputs: &mut VecDeque<Output>) {
        while self.in_flight < MAX_IN_FLIGHT
            && let Some(next) = self.queued.pop_front()
        {
            self.in_flight += 1;
            outputs.push_back(Output::Aside { doc: next.doc.clone() });
            self.ready.push_back(next);
        }
    }
}

/// A document that was [offloaded](Node::offload) to another thread, with the changes made to it there.
///
/// ```
/// # use crdt::doc::AnyDoc;
/// # use crdt::sync::{Config, DocId, Kind, Offloaded, Node, Role};
/// # use crdt::ReplicaId;
/// # let note: DocId = "notes/a".parse()?;
/// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
/// node.open(&note, Kind::DOC)?;
/// let offloaded: Offloaded<AnyDoc> = node.lend(&note).unwrap();
/// assert_eq!(offloaded.id(), &note);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Offloaded<D> {
    doc: DocId,
    ticket: u64,
    resident: Box<Resident<D>>,
    task: Option<Task>,
    edits: Vec<LocalDelta>,
    /// New events that the store has already.
    stored: Vec<LocalDelta>,
    /// The id of the node.
    author: ReplicaId,
    /// While the document contains a refused edit: the version to go back to.
    refused: Option<VersionVector>,
}

/// A delta that takes long to apply.
#[derive(Clone, Debug)]
struct Task {
    from: LinkId,
    delta: Delta,
    latest: u64,
    /// Whether the delta is to be [verified](crdt_core::Replicated::verify) first.
    verify: bool,
    done: Option<Result<ApplyResult, ApplyError>>,
}

impl<D: Document> Offloaded<D> {
    /// The name of the document.
    pub fn id(&self) -> &DocId {
        &self.doc
    }

    /// Applies the delta for which the node [offloaded](Output::Aside) the document, if any; see
    /// [`Node::next_offloaded`].
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # node.open(&note, Kind::DOC)?;
    /// let mut offloaded = node.lend(&note).unwrap();
    /// offloaded.work(); // there was nothing to do
    /// node.give_back(0, offloaded);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn work(&mut self) {
        if let Some(task) = &mut self.task {
            let verified = if task.verify { self.resident.doc.verify(&task.delta) } else { Ok(()) };
            task.done = Some(verified.and_then(|()| self.resident.apply(&task.delta, task.latest)));
        }
    }

    /// Changes the document, as [`Node::edit`] does.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # node.open(&note, Kind::DOC)?;
    /// let mut offloaded = node.lend(&note).unwrap();
    /// offloaded.edit(|doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)));
    /// node.give_back(0, offloaded);
    /// assert_eq!(node.version(&note).map(|version| version.total()), Some(1));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn edit<R>(&mut self, f: impl FnOnce(&mut D) -> R) -> R {
        let (result, change) = self.resident.edit(f);
        self.edits.extend(change);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Changes what the document keeps of its events without adding any, as trimming its history does. The
    /// node's cached encodings of the document are dropped, so that new peers get it as it is now.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{ReplicaId, Replicated};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # node.open(&note, Kind::DOC)?;
    /// let mut offloaded = node.lend(&note).unwrap();
    /// assert_eq!(offloaded.rewrite(|doc| doc.trim(&doc.version().clone())), 0);
    /// node.give_back(0, offloaded);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn rewrite<R>(&mut self, f: impl FnOnce(&mut D) -> R) -> R {
        let result = self.edit(f);
        self.resident.delta_cache = Default::default();
        self.resident.journal.rewrite(&self.resident.doc);
        result
    }

    /// The deltas of the edits that were made since the document was offloaded. The node stores and sends them
    /// when it gets the document back, so a shell that needs them on disk first can store them now.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(crdt::ReplicaId::from_u128(1), "n", Role::Daemon), 1);
    /// # let note: DocId = "notes/a".parse()?;
    /// # node.open(&note, Kind::DOC)?;
    /// let mut offloaded = node.lend(&note).unwrap();
    /// offloaded.edit(|doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)));
    /// assert_eq!(offloaded.edits().count(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn edits(&self) -> impl Iterator<Item = &Arc<Delta>> {
        self.edits.iter().map(|(delta, _)| delta)
    }

    /// Applies a delta that another node has put into a [shared store](Node::learn_stored). The node sends the new
    /// events to its peers, but does not store them again. Report them with [`Input::Durable`](crate::Input::Durable),
    /// and make no edit before the document is given back.
    ///
    /// # Errors
    /// See [`ApplyError`]; the document is then unchanged.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let new_node = |id| Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(id), "n", Role::Daemon), 1);
    /// # let mut node = new_node(1);
    /// let mut elsewhere = Doc::new(ReplicaId::from_u128(2));
    /// elsewhere.transact(0, |tx| tx.put("x", 1));
    /// node.open(&note, Kind::DOC)?;
    /// let mut offloaded = node.lend(&note).unwrap();
    /// offloaded.apply_stored(&elsewhere.delta_since(&VersionVector::new()))?;
    /// node.give_back(0, offloaded);
    /// assert_eq!(node.version(&note), Some(elsewhere.version()));
    /// assert!(std::iter::from_fn(|| node.poll_output()).all(|it| !matches!(it, crdt::sync::Output::Store { .. })));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn apply_stored(&mut self, delta: &Delta) -> Result<(), ApplyError> {
        self.stored.extend(self.resident.apply_stored(delta)?);
        Ok(())
    }

    /// How many edits were made since the document was offloaded.
    #[doc(hidden)]
    pub fn edit_count(&self) -> usize {
        self.edits.len()
    }

    /// Takes back all edits but the first `keep`. The document must then be [rebuilt](Self::rebuild).
    #[doc(hidden)]
    pub fn revoke_edits(&mut self, keep: usize) {
        let mut before = self.resident.doc.version().clone();
        for span in self.edits.iter().skip(keep).flat_map(|(_, novel)| novel) {
            before.lower(span.replica, span.after);
        }
        self.edits.truncate(keep);
        self.refused = Some(before);
    }

    #[doc(hidden)]
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// The document, for changes that write no events.
    #[doc(hidden)]
    pub fn doc_mut(&mut self) -> &mut D {
        &mut self.resident.doc
    }

    /// Makes sure that the document can be [rebuilt](Self::rebuild). That only takes work if it was handed to
    /// a node without a store, or replaces a stored document of another kind.
    #[doc(hidden)]
    pub fn prepare_rollback(&mut self, has_store: bool) {
        if self.needs_stored() && (!has_store || self.resident.doc.kind() == Kind::DELETED) {
            self.resident.journal =
                Journal::of(Arc::new(self.resident.doc.delta_since(&VersionVector::new())));
        }
    }

    /// Changes the document as [`edit`](Self::edit) does, if the result passes both checks. Otherwise the
    /// document must be [rebuilt](Self::rebuild). `check_delta` also gets the version before the edit.
    #[doc(hidden)]
    pub fn edit_if<R, E: From<ApplyError>>(
        &mut self,
        f: impl FnOnce(&mut D) -> R,
        check_doc: impl FnOnce(&mut D) -> Result<(), E>,
        check_delta: impl FnOnce(&D, &VersionVector, &Delta) -> Result<(), E>,
    ) -> Result<std::thread::Result<R>, E> {
        let doc = &mut self.resident.doc;
        let before = self.refused.get_or_insert_with(|| doc.version().clone());
        let result = catch_unwind(AssertUnwindSafe(|| f(doc)));
        check_doc(doc)?;
        if doc.version().len() > MAX_REMOTE_WRITERS.max(before.len()) {
            return Err(ApplyError::Refused("the document would have too many writers").into());
        }
        let novel: Vec<Span> = doc.version().since(before).collect();
        if !novel.is_empty() {
            let delta = doc.delta_since(before);
            check_delta(doc, before, &delta)?;
            self.edits.push((Arc::new(delta), novel));
        }
        self.refused = None;
        Ok(result)
    }

    /// Whether rebuilding starts from the stored document, rather than from an empty one.
    #[doc(hidden)]
    pub fn needs_stored(&self) -> bool {
        !self.resident.journal.is_complete()
    }

    /// Brings `doc` up to the version before the refused edit, and puts it in the place of the edited
    /// document. `None` if it does not reach that version. From a shared store, it may have further events.
    #[doc(hidden)]
    pub fn rebuild(&mut self, mut doc: D) -> Option<&mut D> {
        let taken = self.task.iter().filter_map(|task| task.done.as_ref()?.as_ref().ok()?.1.as_ref());
        for delta in
            self.resident.journal.deltas().chain(taken).chain(self.edits.iter().map(|(delta, _)| delta))
        {
            doc.apply_stored(delta).ok()?;
        }
        let before = self.refused.take_if(|before| doc.version().covers(before))?;
        let novel = Vec::from_iter(doc.version().since(&before));
        if !novel.is_empty() {
            self.stored.push((Arc::new(doc.delta_since(&before)), novel));
        }
        self.resident.doc = doc;
        Some(&mut self.resident.doc)
    }
}

impl<D: Document> Node<D> {
    /// Offloads a document, so that another thread can work on it while this node continues with others.
    /// Returns `None` if it is not in memory. It must be [given back](Self::give_back).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// let mut offloaded = node.lend(&note).unwrap();
    /// let work = std::thread::spawn(move || {
    ///     offloaded.edit(|doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.text("body").insert(0, "a long story")));
    ///     offloaded
    /// });
    /// assert!(!node.ensure(&note)); // not available until it is given back
    /// node.give_back(0, work.join().unwrap());
    /// assert_eq!(node.version(&note).map(VersionVector::total), Some(12));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lend(&mut self, id: &DocId) -> Option<Offloaded<D>> {
        let (ticket, author) = (self.offload.next_ticket(), self.author);
        let resident = self.docs.get_mut(id)?.offload(ticket)?;
        Some(Offloaded {
            doc: id.clone(),
            ticket,
            resident,
            task: None,
            edits: Vec::new(),
            stored: Vec::new(),
            author,
            refused: None,
        })
    }

    /// The next document with a slow delta, after [`Output::Aside`]. Call [`Offloaded::work`] on it, and give
    /// it back.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Config, DocId, Input, Kind, LinkId, Node, Output, Role};
    /// # let id = ReplicaId::from_u128;
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut a: Node<AnyDoc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    /// let mut b: Node<AnyDoc> = Node::new(Config { aside_bytes: 1_000, ..Config::new(id(2), "n2", Role::Daemon) }, 2);
    /// let story = "a long story ".repeat(1_000);
    /// a.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.text("t").insert(0, &story)))?;
    /// # let link = LinkId(1);
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    /// #     let message = from.poll_transmit(0, link);
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// # };
    /// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    /// while let Some(output) = b.poll_output() {
    ///     if let Output::Aside { doc } = output {
    ///         let mut offloaded = b.next_aside().unwrap();
    ///         assert_eq!(offloaded.id(), &doc);
    ///         offloaded.work(); // in another thread
    ///         b.give_back(0, offloaded);
    ///     }
    /// }
    /// assert_eq!(b.version(&note), a.version(&note));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn next_aside(&mut self) -> Option<Offloaded<D>> {
        self.offload.ready.pop_front()
    }

    /// Takes an offloaded document back, stores and sends its new events, and continues with everything that
    /// waited for it.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, Node, Role};
    /// # use crdt::ReplicaId;
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # node.open(&note, Kind::DOC)?;
    /// let offloaded = node.lend(&note).unwrap();
    /// assert!(node.doc(&note).is_none());
    /// node.give_back(0, offloaded);
    /// assert!(node.doc(&note).is_some());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn give_back(&mut self, now: Millis, offloaded: Offloaded<D>) {
        let Offloaded { doc, ticket, resident, task, edits, stored, refused, .. } = offloaded;
        if task.is_some() {
            self.offload.finish_task(&mut self.outputs);
        }
        let Some(waiting) = self.docs.get_mut(&doc).and_then(|slot| slot.take_back(ticket, resident)) else {
            return;
        };
        if refused.is_some() {
            // The rollback failed. The document is treated like one that the store cannot read.
            self.cache.mark_lost(&doc);
            self.remove_doc(&doc);
            return self.resume_waiting(now, &doc, waiting);
        }
        for (delta, novel) in edits {
            self.record_local_source(now, &novel);
            self.publish_change(now, &doc, delta, novel, None);
        }
        for (delta, novel) in stored {
            self.record_local_source(now, &novel);
            self.spread_change(now, &doc, delta, novel, None);
        }
        if let Some(Task { from, delta, done, .. }) = task {
            let done = done.unwrap_or(Err(ApplyError::Refused(
                "the document was given back before the delta was applied",
            )));
            let taken = done.map(|result| self.after_apply(now, &doc, &delta, result, Some(from)));
            let end = self.handle_apply_result(now, from, &doc, delta, taken.map(drop));
            self.finish_deferred(now, from, &doc, end);
        }
        self.resume_waiting(now, &doc, waiting);
        self.drop_if_unused(&doc);
    }

    /// Offloads a delta that takes long to apply. Gives it back if it should be applied at once.
    pub(super) fn try_offload(
        &mut self,
        now: Millis,
        from: LinkId,
        id: &DocId,
        delta: Delta,
    ) -> Option<Delta> {
        let is_slow = delta.body.len() >= self.config.aside_bytes && self.offload.has_room();
        if !is_slow || self.version(id).is_some_and(|version| delta.is_known_to(version)) {
            return Some(delta);
        }
        let Some(offloaded) = self.lend(id) else { return Some(delta) };
        let latest = self.clock_skew.latest(now, self.config.max_drift);
        let task = Task { from, delta, latest, verify: self.verifies(Some(from)), done: None };
        self.offload.push(Offloaded { task: Some(task), ..offloaded }, &mut self.outputs);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Input, Kind, Role};
    use crdt_core::{ReplicaId, Replicated, VersionVector};
    use crdt_doc::Doc;

    const LINK: LinkId = LinkId(1);

    fn node(n: u128, aside_bytes: usize) -> Node<Doc> {
        let config = Config { aside_bytes, ..Config::new(ReplicaId::from_u128(n), "a node", Role::Daemon) };
        Node::new(config, n as u64)
    }

    /// Another document has replaced it meanwhile: the offloaded copy is dropped, and others can be offloaded
    /// as before.
    #[test]
    fn what_was_replaced_does_not_come_back() {
        let [mut a, mut b] = [node(1, usize::MAX), node(2, 0)];
        let doc: DocId = "a".parse().unwrap();
        let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
        a.edit(0, &doc, Kind::DOC, write).unwrap();
        let delta = a.doc(&doc).unwrap().delta_since(&VersionVector::new());
        b.open(&doc, Kind::DOC).unwrap();
        assert!(b.try_offload(0, LINK, &doc, delta).is_none());
        let mut offloaded = b.next_aside().unwrap();
        offloaded.work();
        b.replace(0, &doc, Doc::create(Kind::DOC, ReplicaId::from_u128(3)).unwrap());
        b.give_back(0, offloaded);
        assert_eq!((b.offload.in_flight, b.version(&doc).map(VersionVector::total)), (0, Some(0)));
    }

    /// Regression test: a document that was loaded while it was being deleted came back, if what was left of
    /// it was loaded then, too.
    #[test]
    fn what_was_deleted_meanwhile_does_not_come_back_from_an_earlier_loan() {
        let (mut a, doc) = (node(1, usize::MAX), "a".parse().unwrap());
        let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
        a.edit(0, &doc, Kind::DOC, write).unwrap();
        let first = a.lend(&doc).unwrap();
        assert!(a.delete(0, &doc));
        let second = a.lend(&doc).unwrap();
        a.give_back(0, first);
        assert!(a.doc(&doc).is_none());
        a.give_back(0, second);
        assert_eq!(a.doc(&doc).map(Document::kind), Some(Kind::DELETED));
    }

    /// Regression test: while two were offloaded, the node applied a delta for a third itself.
    #[test]
    fn what_takes_long_waits_for_its_turn_and_never_holds_up_others() {
        let [mut a, mut b] = [node(1, usize::MAX), node(2, 0)];
        let docs: Vec<DocId> = ["a", "b", "c"].iter().map(|name| name.parse().unwrap()).collect();
        for doc in &docs {
            let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
            a.edit(0, doc, Kind::DOC, write).unwrap();
            let delta = a.doc(doc).unwrap().delta_since(&VersionVector::new());
            b.open(doc, Kind::DOC).unwrap();
            assert!(b.try_offload(0, LINK, doc, delta).is_none());
        }
        let mut asides = || {
            let all = std::iter::from_fn(|| b.poll_output());
            let docs: Vec<DocId> = all
                .filter_map(|output| if let Output::Aside { doc } = output { Some(doc) } else { None })
                .collect();
            let mut out: Vec<Offloaded<Doc>> = docs.iter().filter_map(|_| b.next_aside()).collect();
            assert!(out.iter().map(Offloaded::id).eq(&docs));
            out.iter_mut().for_each(Offloaded::work);
            let many = out.len();
            out.into_iter().for_each(|offloaded| b.give_back(0, offloaded));
            many
        };
        assert_eq!([asides(), asides(), asides()], [2, 1, 0]);
        assert!(docs.iter().all(|doc| b.version(doc) == a.version(doc)));
    }

    /// All deltas are applied elsewhere and return at random times; meanwhile both sides write, and the disk
    /// continues.
    #[test]
    fn whatever_is_out_however_long_all_have_the_same_in_the_end() {
        for seed in 0..60_u64 {
            let mut state = seed;
            let mut up_to = |bound: u64| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                (state >> 33) % bound
            };
            let docs: Vec<DocId> = ["a", "b", "c"].iter().map(|name| name.parse().unwrap()).collect();
            let mut nodes = [node(1, usize::MAX), node(2, 0)];
            nodes.iter_mut().for_each(|node| node.handle(0, Input::LinkUp { link: LINK, dialed: true }));
            let (mut out, mut now) = (Vec::new(), 0);
            let mut steps = 200;
            loop {
                steps -= 1;
                now += 100;
                let [a, b] = &mut nodes;
                match up_to(if steps > 0 { 8 } else { 5 }) {
                    0 | 1 => a.poll_transmit(now, LINK).into_iter().for_each(|bytes| {
                        b.handle(now, Input::Frame { link: LINK, bytes });
                    }),
                    2 | 3 => b.poll_transmit(now, LINK).into_iter().for_each(|bytes| {
                        a.handle(now, Input::Frame { link: LINK, bytes });
                    }),
                    4 if !out.is_empty() => {
                        let mut offloaded: Offloaded<Doc> = out.swap_remove(up_to(out.len() as u64) as usize);
                        offloaded.work();
                        if up_to(3) == 0 && steps > 0 {
                            offloaded.edit(|doc| doc.transact(now, |tx| tx.put("aside", 1)));
                        }
                        b.give_back(now, offloaded);
                    }
                    5 => out.extend(b.lend(&docs[up_to(3) as usize])),
                    which => {
                        let node = if which == 6 { a } else { b };
                        let write = |doc: &mut Doc| doc.transact(now, |tx| tx.text("t").insert(0, "text"));
                        let _ = node.edit(now, &docs[up_to(3) as usize], Kind::DOC, write);
                    }
                }
                for node in &mut nodes {
                    node.handle(now, Input::Wake);
                    while let Some(output) = node.poll_output() {
                        match output {
                            Output::Store { doc, .. } => {
                                let version = node.version(&doc).unwrap().clone();
                                node.handle(now, Input::Durable { doc, version });
                            }
                            Output::Aside { doc } => {
                                let offloaded = node.next_aside().unwrap();
                                assert_eq!(*offloaded.id(), doc);
                                out.push(offloaded);
                            }
                            Output::Close { reason, .. } | Output::Refused { reason, .. } => {
                                panic!("{reason}")
                            }
                            _ => {}
                        }
                    }
                }
                let quiet = out.is_empty() && nodes.iter().all(|node| !node.owes(LINK));
                if steps < 0 && quiet && nodes[0].versions().eq(nodes[1].versions()) {
                    break;
                }
                assert!(steps > -5_000, "seed {seed} does not terminate");
            }
            let [a, b] = &nodes;
            assert_eq!((b.offload.in_flight, b.pending.bytes()), (0, 0));
            for doc in &docs {
                let shows = |node: &Node<Doc>| node.doc(doc).map(|doc| doc.value().to_string());
                assert_eq!(shows(a), shows(b), "seed {seed}");
                assert_eq!(b.durable(doc), b.version(doc), "seed {seed}");
            }
        }
    }
}
