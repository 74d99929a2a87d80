//! [`Progress`]: how far each document has synced on each link, and which acknowledgements are outstanding.

mod acks;

use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Delta, Span, VersionVector};

use crate::docs::Docs;
use crate::io::Outputs;
use crate::link::charges::max_charged_entries;
use crate::link::doc_index::DocLinks;
use crate::link::wire::DEFAULT_DOC_INDICES;
use crate::link::{Link, Links};
use crate::{Config, DocId, Document, Interest, LinkId, Millis, Output, Role};

/// A daemon may have any number of documents in common with each of its peers. So a link between daemons resets its
/// dictionary sooner than others, and sooner compacts the states that are cheap to restore.
const NAMES_FOR_DAEMON: usize = 2048;
const STATES_FOR_DAEMON: usize = 128;
/// The next Ack for a compacted document lists all its writers, which is cheap up to this number.
const FEW_WRITERS: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct Progress {
    /// The links on which `Output::Synced` is still to be reported for a document.
    unsynced: DocLinks,
    /// The links that are owed an Ack for a document once more of it is durable.
    owed: DocLinks,
    /// For a client: the documents with own events that were sent but that no daemon has acknowledged.
    unconfirmed: SortedSet<DocId>,
    /// The Acks to report as `Output::Acked`. Several are reported as one, because versions may be large.
    unreported: SortedSet<(LinkId, DocId)>,
    /// The number of documents at which a link's dictionary is reset and its state is compacted.
    max_docs: usize,
}

impl Progress {
    pub(crate) fn new() -> Self {
        Progress {
            unsynced: DocLinks::default(),
            owed: DocLinks::default(),
            unconfirmed: SortedSet::new(),
            unreported: SortedSet::new(),
            max_docs: DEFAULT_DOC_INDICES,
        }
    }

    /// The number of documents at which a link's dictionary is reset.
    pub(crate) fn max_names(&self, link: &Link, config: &Config) -> usize {
        if link.is_between_daemons(config) { self.max_docs.min(NAMES_FOR_DAEMON) } else { self.max_docs }
    }

    #[cfg(any(test, feature = "testkit"))]
    pub(crate) fn set_max_docs(&mut self, docs: usize) {
        self.max_docs = docs.clamp(1, crate::link::wire::MAX_DOC_INDICES);
    }

    /// Marks a document as dirty on a link, after `new_spans` have brought it to `version`.
    pub(crate) fn record_change(
        &mut self,
        now: Millis,
        link: &mut Link,
        doc: &DocId,
        version: &VersionVector,
        new_spans: &[Span],
        ours: &Interest,
    ) {
        if link.infer_version(ours, doc, version, new_spans) {
            self.unsynced.insert(doc, link.id());
        }
        link.queue.push_live(doc);
        link.pauses.record_change(now);
    }

    /// Records that a delta has arrived for a document at `version`. Returns `false` if the document is refused.
    pub(crate) fn record_delta(
        &mut self,
        now: Millis,
        link: &mut Link,
        doc: &DocId,
        version: &VersionVector,
        delta: &Delta,
        config: &Config,
    ) -> bool {
        if link.infer_version(&config.interest, doc, version, &[]) {
            self.unsynced.insert(doc, link.id());
        }
        let state = link.docs.entry(doc);
        if state.is_refused() {
            link.docs.charge(doc, |state| state.record_refused(delta));
            return false;
        }
        if state.is_unintroduced() {
            link.announcements.push(doc);
        }
        link.docs.charge(doc, |state| state.record_received(&delta.spans));
        self.owed.insert(doc, link.id());
        // If the Ack takes long, a Have at least tells a client that its edit has arrived.
        if !link.handshake.is_daemon() {
            link.announcements.push_delayed(now.saturating_add(config.have_interval), doc);
        }
        true
    }

    /// After a delta: schedules a request, after `delay`, for what is still missing, and acknowledges what is durable.
    pub(crate) fn request_and_ack<D: Document>(
        &mut self,
        now: Millis,
        link: &mut Link,
        doc: &DocId,
        docs: &Docs<D>,
        delay: Millis,
    ) {
        link.pauses.record_change(now);
        link.requests.record_delta(now, doc);
        link.share_versions(doc, docs);
        let Some(slot) = docs.get(doc) else { return };
        let Some(state) = link.docs.get(doc) else { return };
        if slot.version().covers(state.reported()) || state.is_refused() {
            link.requests.cancel(doc);
        } else {
            link.requests.schedule(doc, now, delay, state.reported(), slot.version());
        }
        if slot.durable().covers(slot.version()) {
            // Another Ack is owed if the delta is still buffered.
            if slot.durable().covers(state.reported()) {
                self.owed.remove(doc, link.id());
            }
            link.acks.push(doc);
        }
    }

    /// Records that the peer's version of a document is known, so that deltas and acknowledgements can flow.
    pub(crate) fn mark_version_known<D: Document>(
        &mut self,
        link: &mut Link,
        doc: &DocId,
        docs: &Docs<D>,
        outputs: &mut Outputs,
    ) {
        if link.summaries.awaits(doc) {
            return;
        }
        let state = link.docs.entry(doc);
        let is_new = state.mark_version_known();
        if is_new {
            link.differences.record_answer();
            link.announcements.record_answer(doc);
        }
        // A client is told when each of its edits is durable, even one that arrived over another link.
        if link.handshake.is_client() && (is_new || state.has_unacked()) {
            link.acks.push(doc);
            if docs.get(doc).is_some_and(|slot| !slot.durable().covers(state.reported())) {
                self.owed.insert(doc, link.id());
            }
        }
        self.check_synced(link, doc, docs, outputs);
    }

    /// Reports the links on which a document that has just changed is now synced.
    pub(crate) fn report_synced<D: Document>(
        &mut self,
        doc: &DocId,
        links: &mut Links,
        docs: &Docs<D>,
        outputs: &mut Outputs,
    ) {
        for id in self.unsynced.of(doc) {
            if let Some(link) = links.get_mut(&id) {
                self.check_synced(link, doc, docs, outputs);
            }
        }
    }

    /// Compacts a link's state for an idle document, if the link tracks many. Only daemons do this: a client
    /// must remember what is durable of each document.
    pub(crate) fn compact<D: Document>(&self, link: &mut Link, doc: &DocId, docs: &Docs<D>, config: &Config) {
        let is_daemon = link.handshake.is_daemon();
        let is_full =
            link.docs.len() > self.max_docs || link.docs.charged_entries() > max_charged_entries(config) / 2;
        let has_many = is_daemon && link.docs.len() > STATES_FOR_DAEMON;
        if !D::IS_CLIENT_ONLY
            && config.role == Role::Daemon
            && (is_full || has_many)
            && let Some(slot) = docs.get(doc)
            && (is_full || is_cheap_to_restore(link, doc, slot.version()))
            && link.docs.is_settled(doc, slot.kind(), slot.version())
            && config.interest.includes(doc)
            && link.scope.wants(doc)
            && !link.is_busy_with(doc)
            && !self.owed.contains(doc, link.id())
            && !self.unsynced.contains(doc, link.id())
        {
            link.docs.compact(doc, slot.version(), is_daemon);
        }
    }

    /// Follows up on a daemon's equal digest. Nothing else may tell that it has got the events which were only announced to it.
    pub(crate) fn compact_equal<D: Document>(
        &mut self,
        link: &mut Link,
        docs: &Docs<D>,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        if link.docs.len() <= STATES_FOR_DAEMON {
            return;
        }
        let compared = link.docs.keys().filter(|doc| link.was_in_sync(&config.interest, doc));
        for doc in Vec::from_iter(compared.cloned()) {
            let Some(slot) = docs.get(&doc) else { continue };
            link.docs.entry(&doc).record_equal(slot.version());
            link.announcements.release(&doc);
            self.mark_version_known(link, &doc, docs, outputs);
            self.compact(link, &doc, docs, config);
        }
    }

    fn check_synced<D: Document>(
        &mut self,
        link: &mut Link,
        doc: &DocId,
        docs: &Docs<D>,
        outputs: &mut Outputs,
    ) {
        link.share_versions(doc, docs);
        let state = link.docs.get_mut(doc).filter(|_| !link.summaries.awaits(doc));
        match state.and_then(|state| state.check_synced(docs.version(doc))) {
            Some(true) => {
                self.unsynced.remove(doc, link.id());
                outputs.push_back(Output::Synced { link: link.id(), doc: doc.clone() });
            }
            Some(false) => self.unsynced.insert(doc, link.id()),
            None => {}
        }
    }

    /// Forgets what is outstanding for these documents on a link.
    pub(crate) fn forget<'a>(&mut self, link: LinkId, docs: impl IntoIterator<Item = &'a DocId>) {
        for doc in docs {
            self.owed.remove(doc, link);
            self.unsynced.remove(doc, link);
        }
    }
}

/// A compacted state says only whether all of a version is durable at the peer. The peer acknowledges each event once, so
/// a writer would wait in vain for an Ack that was forgotten.
fn is_cheap_to_restore(link: &Link, doc: &DocId, version: &VersionVector) -> bool {
    let Some(state) = link.docs.get(doc) else { return false };
    let is_all_or_none = state.durable().is_empty() || state.durable().covers(version);
    is_all_or_none && version.len() <= FEW_WRITERS
}
