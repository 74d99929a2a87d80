//! The path of new events through a node.
//!
//! A delta from a link goes through `handle_delta`, `apply_or_buffer` and `apply_delta`. New events from any
//! source, including local edits, end in `publish_change`, which stores, relays and reports them.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;

use crdt_core::codec::DecodeError;
use crdt_core::internal::FREE_WEIGHT;
use crdt_core::{Applied, ApplyError, Delta, Hlc, ReplicaId, Span};

use crate::docs::DocSlot;
use crate::docs::offload::{Offloaded, Returned, SlowDelta};
use crate::docs::pending::Buffered;
use crate::docs::slot::ApplyResult;
use crate::docs::tombstone::is_common;
use crate::link::withholding::Verdict;
use crate::link::{Fault, Link};
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, MAX_LOCAL_WRITERS, Millis, OpenError, Output, Role};

impl<D: Document> Node<D> {
    /// Changes a document, creating it if it does not exist. The new events are stored and sent, even if `f`
    /// panics after writing them.
    ///
    /// # Errors
    /// See [`OpenError`]; `f` is then not called.
    pub fn edit<R>(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        f: impl FnOnce(&mut D) -> R,
    ) -> Result<R, OpenError> {
        if self.docs.is_lost(id) {
            return Err(OpenError::Lost);
        }
        let author = self.author_of(id);
        let resident = self.open_slot(id, kind)?.touch().ok_or(OpenError::Parked)?;
        if resident.doc.version().get(author) == 0 && resident.doc.version().len() >= MAX_LOCAL_WRITERS {
            return Err(OpenError::TooManyWriters);
        }
        let (result, change) = resident.edit(f);
        if let Some((delta, new_spans)) = change {
            self.publish_change(now, id, delta, new_spans, None);
        }
        self.settle(now);
        Ok(result.unwrap_or_else(|panic| resume_unwind(panic)))
    }

    /// Applies a delta from outside any link: an import, or one that an app made itself.
    ///
    /// # Errors
    /// See [`ApplyError`]; the document is then unchanged. If it cannot be opened, the error is `Refused`.
    pub fn apply(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        delta: &Delta,
    ) -> Result<Applied, ApplyError> {
        let slot = self.open_slot(id, kind).map_err(|error| match error {
            OpenError::NotCarried => {
                ApplyError::Refused("this daemon does not carry documents with that name")
            }
            _ => ApplyError::Refused("the document cannot be opened"),
        })?;
        if slot.doc().is_none() {
            return Err(ApplyError::Refused("the document is not in memory"));
        }
        let applied = self.apply_delta(now, id, delta, None);
        self.mark_links_dirty();
        applied
    }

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
    /// let mut offloaded = node.offload(&note).unwrap();
    /// let work = std::thread::spawn(move || {
    ///     offloaded.edit(|doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.text("body").insert(0, "a long story")));
    ///     offloaded
    /// });
    /// assert!(!node.ensure(&note)); // not available until it is given back
    /// node.give_back(0, work.join().unwrap());
    /// assert_eq!(node.version(&note).map(VersionVector::total), Some(12));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn offload(&mut self, id: &DocId) -> Option<Offloaded<D>> {
        self.offload.lend(id, &mut self.docs)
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
    ///         let mut offloaded = b.next_offloaded().unwrap();
    ///         assert_eq!(offloaded.id(), &doc);
    ///         offloaded.work(); // in another thread
    ///         b.give_back(0, offloaded);
    ///     }
    /// }
    /// assert_eq!(b.version(&note), a.version(&note));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn next_offloaded(&mut self) -> Option<Offloaded<D>> {
        self.offload.next_ready()
    }

    /// Takes an offloaded document back, stores and sends its new events, and continues with everything that
    /// waited for it.
    pub fn give_back(&mut self, now: Millis, offloaded: Offloaded<D>) {
        let returned = self.offload.take_back(offloaded, &mut self.docs, &mut self.outputs);
        let Some(Returned { doc, waiting, edits, stored, task, is_lost }) = returned else { return };
        if is_lost {
            // The document is treated like one that the store cannot read.
            self.docs.remove_lost(&doc);
            return self.resume_waiting(now, &doc, waiting);
        }
        for (delta, novel) in edits {
            self.plumtree.record_local_source(now, &novel, &mut self.links, self.config.role);
            self.publish_change(now, &doc, delta, novel, None);
        }
        for (delta, novel) in stored {
            self.plumtree.record_local_source(now, &novel, &mut self.links, self.config.role);
            self.spread_change(now, &doc, delta, novel, None);
        }
        if let Some((slow, done)) = task {
            let from = slow.from;
            let taken = done.map(|result| self.after_apply(now, &doc, &slow.delta, result, Some(from)));
            let end = self.handle_apply_result(now, &doc, slow, taken.map(drop));
            self.finish_deferred(now, from, &doc, end);
        }
        self.resume_waiting(now, &doc, waiting);
        self.docs.drop_if_unused(&doc);
    }

    /// Promises that the shell reads the deltas of [`Output::Store`] only with `apply_stored`. The node then
    /// asks daemons for compact deltas, which a client loads and stores without decoding them.
    #[doc(hidden)]
    pub fn store_compact_deltas(&mut self) {
        self.stores_compact = true;
    }

    /// Handles a Delta frame, or a delta reassembled from fragments.
    pub(super) fn handle_delta(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        mut delta: Delta,
    ) -> Result<(), Fault> {
        if delta.is_empty() {
            return Err("a delta contains no events".into());
        }
        let ends = || delta.spans.iter().map(|span| (span.replica, span.to)).collect();
        if self.intercept(now, id, (doc, kind), ends, true) {
            return Ok(());
        }
        if self.brings_deletion(id, doc, kind) {
            self.judge_deletion_delta(id, doc, &delta);
        }
        if !self.admit_doc(id, doc, kind) {
            return Ok(());
        }
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        D::without_runs(kind, &mut delta)
            .map_err(|error| format!("a delta with runs is malformed: {error}"))?;
        if !link.handshake.is_daemon() && D::is_compact(kind, &delta) {
            return Err("only a daemon may send a compact delta".into());
        }
        if !D::IS_CLIENT_ONLY {
            match link.ask_gate(doc, kind, &delta, &self.docs, self.config.role, &mut self.outputs) {
                Verdict::Pass => {}
                Verdict::Drop => return Ok(()),
                Verdict::Load => {
                    self.progress.record_delta(now, link, doc, self.docs.version(doc), &delta, &self.config);
                    self.ensure(doc);
                    self.request_and_ack(now, id, doc);
                    return Ok(());
                }
            }
        }
        let version = match self.docs.get_or_create(doc, kind, &self.config) {
            Ok(slot) => slot.version(),
            // Without a refusal, the delta would be requested again and again.
            Err(error @ (OpenError::UnknownKind(_) | OpenError::TooMany)) => {
                link.refuse_for_good(doc, &error, self.config.role, &mut self.outputs);
                return Ok(());
            }
            Err(_) => return Ok(()),
        };
        // Nobody here has asked for the documents of a first sync, so they need not fill the cache.
        let is_import = !D::IS_CLIENT_ONLY
            && version.is_empty()
            && self.config.cache_bytes < usize::MAX
            && link.is_between_daemons(&self.config)
            && !link.docs.is_in_sync(&self.config.interest, link.scope.interest());
        let mut result = Ok(());
        if self.progress.record_delta(now, link, doc, version, &delta, &self.config) {
            result = self.apply_or_buffer(now, id, doc, delta).map(|()| self.request_and_ack(now, id, doc));
        }
        if is_import && !self.docs.version(doc).is_empty() {
            self.docs.evict_when_durable(doc);
        }
        // If the delta was not applied, the document is dropped, and a later request for it has to name its kind.
        if let Some(state) = self.links.get_mut(&id).and_then(|link| link.docs.get_mut(doc)) {
            state.assume_kind(kind);
        }
        self.docs.drop_if_unused(doc);
        result
    }

    /// Applies a delta from a link now, offloads it, or buffers it until its dependencies have arrived.
    fn apply_or_buffer(&mut self, now: Millis, id: LinkId, doc: &DocId, delta: Delta) -> Result<(), Fault> {
        // This stops decompression bombs. It applies only to peers: stored deltas must always be readable.
        let weight = self.doc(doc).map_or(0, |doc| doc.weight(&delta));
        if weight > delta.body.len().max(FREE_WEIGHT) {
            let error = DecodeError::Limit { at: 0, what: "decompressed bytes for a delta of this size" };
            return self.handle_apply_result(now, doc, Buffered::new(id, delta), Err(error.into()));
        }
        if self.is_compact(doc, &delta) && !self.loads_lazily(doc) {
            return self.expand_and_apply(now, id, doc, delta);
        }
        if !self.admit_atomic(id, doc, &delta) {
            return Ok(());
        }
        let Some(delta) = self.check_authors(now, id, doc, delta)? else { return Ok(()) };
        self.make_room_for_copy(id, doc, &delta);
        let Some(delta) = self.try_offload(now, id, doc, delta) else { return Ok(()) };
        let result = self.apply_delta(now, doc, &delta, Some(id));
        if matches!(result, Err(ApplyError::Behind)) && self.is_compact(doc, &delta) {
            // The app has edits that the node does not know of yet, and needs a snapshot to rebase them.
            return self.expand_and_apply(now, id, doc, delta);
        }
        self.handle_apply_result(now, doc, Buffered::new(id, delta), result.map(drop))
    }

    fn is_compact(&self, doc: &DocId, delta: &Delta) -> bool {
        self.docs.kind(doc).is_some_and(|kind| D::is_compact(kind, delta))
    }

    /// Whether a compact delta is applied as it is, which checks neither its content nor its timestamps.
    fn loads_lazily(&self, doc: &DocId) -> bool {
        let trusts_daemons = self.config.role == Role::Client && self.config.max_drift == Millis::MAX;
        // An app writes its initial content before the daemon answers.
        let is_unedited = self.docs.version(doc).iter().all(|(author, _)| is_common(author));
        self.stores_compact && trusts_daemons && is_unedited
    }

    /// Continues with the snapshot that a compact delta stands for.
    fn expand_and_apply(&mut self, now: Millis, id: LinkId, doc: &DocId, delta: Delta) -> Result<(), Fault> {
        match D::expand_compact(&delta) {
            Ok(snapshot) => self.apply_or_buffer(now, id, doc, snapshot),
            Err(error) => self.handle_apply_result(now, doc, Buffered::new(id, delta), Err(error)),
        }
    }

    /// Whether atomic delivery allows a delta from a link to be applied now.
    fn admit_atomic(&mut self, id: LinkId, doc: &DocId, delta: &Delta) -> bool {
        let slot = self.docs.get(doc).filter(|slot| D::needs_atomic_delivery(slot.kind()));
        // A delta that has to wait for its document is checked when it is retried.
        let Some(here) = slot.and_then(DocSlot::doc) else { return true };
        // If the link is gone, so is the record of what was dropped before this delta.
        let Some(link) = self.links.get_mut(&id) else { return false };
        link.docs.get_mut(doc).is_none_or(|state| state.admit_atomic(here.version(), delta))
    }

    /// Offloads a delta that takes long to apply. Gives it back if it should be applied at once.
    pub(super) fn try_offload(
        &mut self,
        now: Millis,
        from: LinkId,
        id: &DocId,
        delta: Delta,
    ) -> Option<Delta> {
        if self.is_compact(id, &delta) {
            return Some(delta);
        }
        // A few bytes can stand for a long run of events.
        let cost = delta.body.len().max(delta.events().min(1 << 24) as usize * 8);
        let is_slow = !D::IS_CLIENT_ONLY && cost >= self.config.aside_bytes && self.offload.has_room();
        if !is_slow || self.version(id).is_some_and(|version| delta.is_known_to(version)) {
            return Some(delta);
        }
        let Some(offloaded) = self.offload(id) else { return Some(delta) };
        let latest = self.clock_skew.latest(now, self.config.max_drift);
        let events = self.docs.version(id).total();
        let task = SlowDelta::new(from, delta, events, latest, self.verifies(Some(from)));
        self.offload.push(offloaded, task, &mut self.outputs);
        None
    }

    /// Applies a delta from a link, or from the app if `from` is `None`. If the document is not in memory,
    /// this asks the shell for it and fails as if dependencies were missing.
    pub(super) fn apply_delta(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: &Delta,
        from: Option<LinkId>,
    ) -> Result<Applied, ApplyError> {
        let known = self.version(id).is_none_or(|version| delta.is_known_to(version));
        if !known && !self.ensure(id) {
            return Err(ApplyError::Missing);
        }
        // The app is responsible for the timestamps of what it imports.
        let latest =
            if from.is_some() { self.clock_skew.latest(now, self.config.max_drift) } else { u64::MAX };
        if let Some(doc) = self.doc(id).filter(|_| self.verifies(from)) {
            doc.verify(delta)?;
        }
        let resident = self.docs.get_mut(id).and_then(DocSlot::touch);
        let result =
            resident.map_or_else(|| Ok(Default::default()), |resident| resident.apply(delta, latest))?;
        Ok(self.after_apply(now, id, delta, result, from))
    }

    /// Whether a delta from this source is [verified](crdt_core::Replicated::verify). A client trusts its
    /// daemons, so that it can show a large document at once.
    fn verifies(&self, from: Option<LinkId>) -> bool {
        from.is_none() || self.config.role == Role::Daemon
    }

    /// Records where an applied delta came from, and publishes what was new in it.
    fn after_apply(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: &Delta,
        (applied, new): ApplyResult,
        from: Option<LinkId>,
    ) -> Applied {
        match from {
            Some(link) => {
                if self.docs.kind(id).is_some_and(D::needs_atomic_delivery)
                    && let Some(link) = self.links.get_mut(&link)
                {
                    link.graft_coauthors(&applied.novel);
                }
                self.plumtree.record_source(
                    now,
                    link,
                    &delta.spans,
                    &applied,
                    &mut self.links,
                    &self.config.interest,
                );
            }
            None => self.plumtree.record_local_source(now, &applied.novel, &mut self.links, self.config.role),
        }
        if let Some(new) = new {
            self.publish_change(now, id, new, applied.novel.clone(), from);
        }
        applied
    }

    /// Stores new events, and [spreads](Self::spread_change) them.
    fn publish_change(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: Arc<Delta>,
        new_spans: Vec<Span>,
        from: Option<LinkId>,
    ) {
        let Some(kind) = self.docs.kind(id) else { return };
        self.outputs.push_back(Output::Store { doc: id.clone(), kind, delta: Arc::clone(&delta) });
        self.spread_change(now, id, delta, new_spans, from);
    }

    /// Indexes, relays and reports new events, and retries the deltas that waited for them.
    fn spread_change(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: Arc<Delta>,
        new_spans: Vec<Span>,
        from: Option<LinkId>,
    ) {
        self.docs.record_events(id, &new_spans);
        if self.clock_skew.holds_any_of(id, &new_spans) {
            // The held-back events have arrived by another path.
            self.clock_skew.release(now, id, &mut self.links, &self.docs);
        }
        let waiting = self.docs.update(id, |slot| {
            slot.touch()?.record_change(now, from, &new_spans, &delta);
            slot.pending().map(|pending| self.pending.drain(pending))
        });
        let Some(waiting) = waiting.flatten() else { return };
        self.cursors.schedule_check(now, &self.config);
        self.mark_dirty(now, id, &new_spans, from);
        self.outputs.push_back(Output::Changed { doc: id.clone(), novel: new_spans, from });
        self.retry_deltas(now, id, waiting);
        self.report_progress(id);
    }

    /// Marks a document as dirty on all links that want it, except the one that it came from. In a burst of
    /// edits, only the first does any work.
    pub(super) fn mark_dirty(&mut self, now: Millis, id: &DocId, new_spans: &[Span], from: Option<LinkId>) {
        if self.already_dirty.as_ref().is_some_and(|(doc, source)| doc == id && *source == from) {
            return;
        }
        let Some(slot) = self.docs.get(id) else { return };
        let is_backlog =
            !D::IS_CLIENT_ONLY && from.and_then(|from| self.links.get(&from)).is_some_and(Link::awaits_many);
        self.links.for_each_wanting(id, from, |link| {
            if is_backlog && link.leaves_to_digest(id, &self.config.interest) {
                link.pauses.record_change(now);
            } else {
                self.progress.record_change(now, link, id, slot.version(), new_spans, &self.config.interest);
            }
        });
        self.already_dirty = Some((id.clone(), from));
    }

    /// Reports the links on which a changed document is now synced, and answers the queries that waited for it.
    pub(super) fn report_progress(&mut self, doc: &DocId) {
        self.end_refusals(doc);
        self.progress.report_synced(doc, &mut self.links, &self.docs, &mut self.outputs);
        self.queries.answer_about(doc, &mut self.links, &self.docs, &self.config);
    }

    /// Deals with a delta from a link that may have failed to apply. Only a malformed delta closes the link.
    fn handle_apply_result(
        &mut self,
        now: Millis,
        doc: &DocId,
        tried: Buffered,
        result: Result<(), ApplyError>,
    ) -> Result<(), Fault> {
        let Err(error) = result else { return Ok(()) };
        let (id, delta) = (tried.from, &tried.delta);
        match &error {
            ApplyError::Missing => {
                // Events that depend on held-back ones are requested together with them.
                if !delta.spans.iter().all(|span| self.clock_skew.holds_of(doc, span.replica)) {
                    self.buffer_delta(doc, tried);
                }
                return Ok(());
            }
            ApplyError::Early(stamps) if !D::IS_CLIENT_ONLY => {
                self.hold_back(now, id, doc, delta, stamps);
                return Ok(());
            }
            // The peer may be of a version with a later format or other limits. Nothing is wrong with the
            // link.
            ApplyError::Invalid(DecodeError::Version { .. } | DecodeError::Limit { .. }) => {}
            ApplyError::Invalid(error) => return Err(format!("invalid delta for {doc}: {error}")),
            _ => {}
        }
        self.refuse_delta(now, id, doc, delta, &error);
        // We are behind the peer's garbage collection horizon. The app needs the snapshot to rebase its edits.
        if let (ApplyError::Behind, Some(slot)) = (error, self.docs.get_mut(doc)) {
            self.pending.keep_snapshot(slot, tried.delta);
        }
        Ok(())
    }

    /// Buffers a delta that cannot be applied yet. One that is dropped instead is requested again later.
    fn buffer_delta(&mut self, doc: &DocId, buffered: Buffered) {
        let id = buffered.from;
        let Some(slot) = self.docs.get_mut(doc) else { return };
        let (in_transit, atomic) = (slot.is_in_transit(), D::needs_atomic_delivery(slot.kind()));
        if !in_transit && !self.links.contains_key(&id) {
            return; // see `PendingBudget::handle_link_down`
        }
        let Some(pending) = slot.pending() else { return };
        let atomic_link = self.links.get_mut(&id).filter(|_| atomic);
        // With atomic delivery no dependency is on its way, and later deltas must not overtake this one.
        let dropped = if in_transit || atomic_link.is_none() {
            self.pending.push(pending, buffered, in_transit)
        } else {
            Some(buffered.delta)
        };
        if let Some(delta) = dropped
            && let Some(link) = atomic_link
        {
            link.docs.record_dropped(doc, &delta);
        }
    }

    /// Applies the acceptable part of a delta, and leaves the rest with the peer until its time has come.
    fn hold_back(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: &Delta,
        stamps: &BTreeMap<ReplicaId, Hlc>,
    ) {
        let latest = self.clock_skew.latest(now, self.config.max_drift);
        let here = self.docs.get(doc).and_then(|slot| slot.doc());
        let part = here.and_then(|here| here.part_until(delta, here.peer_limit(delta, latest)));
        if let Some(part) = part {
            // The part was checked when it was made; if it did not fit, it would come with the rest.
            let _ = self.apply_delta(now, doc, &part, Some(id));
        }
        let version = self.docs.version(doc);
        let unapplied = delta.spans.iter().filter(|span| version.get(span.replica) < span.to);
        let unapplied = unapplied.map(|span| span.replica);
        let why = self.clock_skew.hold_back(now, id, doc, stamps, unapplied, &mut self.outputs);
        if let Some(link) = self.links.get_mut(&id) {
            link.withholding.tell(doc, why, self.config.role);
        }
        self.request_and_ack(now, id, doc);
    }

    /// Tries again to apply the deltas that wait in a document in memory.
    pub(super) fn retry_buffered(&mut self, now: Millis, doc: &DocId) {
        let slot = self.docs.get_mut(doc).filter(|slot| !slot.is_in_transit());
        let deltas = slot.and_then(DocSlot::pending).map(|pending| self.pending.drain(pending));
        self.retry_deltas(now, doc, deltas.unwrap_or_default());
    }

    /// Retries buffered deltas. Their links may have closed, but their events are still valid.
    ///
    /// A slow delta is offloaded only once for each version of its document. Otherwise two that lack their
    /// dependencies would take turns with the document for ever, and nothing else would get it.
    pub(super) fn retry_deltas(&mut self, now: Millis, doc: &DocId, deltas: Vec<Buffered>) {
        for buffered in deltas {
            let id = buffered.from;
            let result = if buffered.failed_at.is_some_and(|events| events == self.docs.version(doc).total())
            {
                self.handle_apply_result(now, doc, buffered, Err(ApplyError::Missing))
            } else {
                self.apply_or_buffer(now, id, doc, buffered.delta)
            };
            self.finish_deferred(now, id, doc, result);
        }
    }

    /// Finishes with a delta that was buffered or offloaded, and whose link may have closed since.
    fn finish_deferred(&mut self, now: Millis, id: LinkId, doc: &DocId, result: Result<(), Fault>) {
        match result {
            Ok(()) => self.request_and_ack(now, id, doc),
            Err(reason) if self.links.contains_key(&id) => self.close(now, id, reason),
            Err(_) => {}
        }
    }

    pub(super) fn request_and_ack(&mut self, now: Millis, id: LinkId, doc: &DocId) {
        if let Some(link) = self.links.get_mut(&id) {
            self.progress.request_and_ack(now, link, doc, &self.docs, self.plumtree.graft_timeout());
            self.plumtree.watch_waiting(now, link, doc, &self.docs, &self.clock_skew);
        }
    }
}
