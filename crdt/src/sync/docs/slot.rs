//! One document as its node has it: in memory, parked (known only by name and version), or being loaded.

use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::{Applied, ApplyError, Delta};
use crate::sync::anti_entropy::reconcile::{Item, VersionHash};
use crate::sync::docs::delta_cache::{LARGE_EVENTS, Made, events};
use crate::sync::docs::offload::Journal;
use crate::sync::{DocId, Document, Kind, LinkId, MAX_VERSION_ENTRIES, MOST_WRITERS, Millis};

/// The memory that a document takes besides its events, in bytes.
const EACH: usize = 4 << 10;
/// Roughly how many bytes of memory a byte of encoded events takes.
const PER_BYTE: usize = 8;
/// A document is measured again after growing by this many bytes, and by its own size.
const MEASURE_AFTER: usize = 64 << 10;

/// How many changes are remembered, so that the cost of an edit for up-to-date peers does not depend on the number of
/// writers.
const RECENT: usize = 32;

/// A document and its state in the node.
#[derive(Clone, Debug)]
pub(crate) struct Held<D> {
    kind: Kind,
    /// The hash of its current version.
    pub(crate) hash: VersionHash,
    body: Body<D>,
}

#[derive(Clone, Debug)]
enum Body<D> {
    Live(Box<Live<D>>),
    /// All of it is on disk, at this version.
    Parked(VersionVector),
    /// It is being loaded from disk, or worked on elsewhere.
    Coming(Box<Coming>),
}

/// A document in memory.
#[derive(Clone, Debug)]
pub(crate) struct Live<D> {
    pub(crate) doc: D,
    pub(crate) durable: VersionVector,
    pub(crate) made: Made,
    pub(crate) journal: Journal,
    /// How many events it has.
    total: u64,
    /// The latest changes.
    recent: VecDeque<Recent>,
    pub(crate) pending: Pending,
    /// What a peer sent that is too far ahead to be merged with this.
    ahead: Option<Delta>,
    /// The encoded size of its events, and of those added since.
    encoded: usize,
    added: usize,
    /// Whether it was used since it was last considered for parking.
    used: bool,
    /// Whether somebody here has opened it, so that it stays even while empty.
    pub(crate) wanted: bool,
}

/// What was new in a document at one time.
#[derive(Clone, Debug)]
struct Recent {
    /// The number of events before.
    before: u64,
    at: Millis,
    /// The link that brought it; `None` for a local edit.
    from: Option<LinkId>,
    /// Sorted by replica.
    novel: Vec<Span>,
}

/// A document that is not here now but will arrive.
#[derive(Clone, Debug)]
struct Coming {
    version: VersionVector,
    durable: VersionVector,
    /// The number of its loan and its approximate size in memory, if it is worked on elsewhere; `None` if it comes
    /// from disk.
    out: Option<(u64, usize)>,
    pending: Pending,
    /// The links that are owed something of it.
    links: Vec<LinkId>,
    /// Whether a peer has meanwhile reported it as deleted.
    deleted: bool,
}

/// Deltas that wait for their document, or for their predecessors, with the links that brought them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pending {
    pub(crate) deltas: Vec<(LinkId, Delta)>,
    pub(crate) bytes: usize,
}

/// The result of applying a delta, and what was new in it, in the form for others.
pub(crate) type Taken = (Applied, Option<Arc<Delta>>);

/// What an edit wrote: the difference, and its events.
pub(crate) type News = (Arc<Delta>, Vec<Span>);

/// What waited for a document that has arrived.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    pub(crate) pending: Pending,
    pub(crate) links: Vec<LinkId>,
    pub(crate) deleted: bool,
}

impl From<Coming> for Waiting {
    fn from(Coming { pending, links, deleted, .. }: Coming) -> Self {
        Waiting { pending, links, deleted }
    }
}

impl<D: Document> Held<D> {
    /// A document in memory, all of whose events are durable and take this many bytes encoded.
    pub(crate) fn new(doc: D, encoded: usize) -> Self {
        let live = Live {
            durable: doc.version().clone(),
            made: Made::default(),
            journal: Journal::new(doc.version()),
            total: doc.version().total(),
            recent: VecDeque::new(),
            pending: Pending::default(),
            ahead: None,
            encoded,
            added: 0,
            used: true,
            wanted: false,
            doc,
        };
        let hash = VersionHash::of(live.doc.version());
        Held { kind: live.doc.kind(), hash, body: Body::Live(Box::new(live)) }
    }

    /// A document that is only on disk.
    pub(crate) fn parked(kind: Kind, version: VersionVector) -> Self {
        Held { kind, hash: VersionHash::of(&version), body: Body::Parked(version) }
    }

    pub(crate) fn kind(&self) -> Kind {
        self.kind
    }

    /// Its item in the index of documents, if it has any content.
    pub(crate) fn item(&self, id: &DocId) -> Option<Item> {
        (!self.version().is_empty()).then(|| Item::new(id, self.kind, self.hash))
    }

    pub(crate) fn version(&self) -> &VersionVector {
        match &self.body {
            Body::Live(live) => live.doc.version(),
            Body::Parked(version) => version,
            Body::Coming(coming) => &coming.version,
        }
    }

    /// What a peer at `known` lacks, which had all of it when it had `at` events.
    pub(crate) fn lacking(&self, known: &VersionVector, at: u64) -> Vec<Span> {
        let Some(novel) = self.since(at) else { return self.version().since(known).collect() };
        let authors: BTreeSet<ReplicaId> = novel.map(|span| span.replica).collect();
        let span = |replica| Span { replica, after: known.get(replica), to: self.version().get(replica) };
        authors.into_iter().map(span).filter(|span| span.after < span.to).collect()
    }

    /// What was new since it had this many events; `None` if that is not remembered.
    fn since(&self, at: u64) -> Option<impl Iterator<Item = &Span>> {
        let Body::Live(live) = &self.body else { return None };
        let first = live.recent.iter().position(|news| news.before == at);
        let first = first.or_else(|| (at == live.total).then_some(live.recent.len()))?;
        Some(live.recent.iter().skip(first).flat_map(|news| &news.novel))
    }

    /// How long ago an event arrived, if that was recently, and over which link.
    pub(crate) fn age(&self, now: Millis, replica: ReplicaId, seq: u64) -> Option<(Millis, Option<LinkId>)> {
        let Body::Live(live) = &self.body else { return None };
        let brought = |news: &&Recent| {
            let span = news.novel.binary_search_by_key(&replica, |span| span.replica);
            span.is_ok_and(|at| news.novel.get(at).is_some_and(|span| span.after < seq && seq <= span.to))
        };
        live.recent.iter().rfind(brought).map(|news| (now.saturating_sub(news.at), news.from))
    }

    /// How many events it has; 0 when it is not in memory.
    pub(crate) fn total(&self) -> u64 {
        match &self.body {
            Body::Live(live) => live.total,
            Body::Parked(_) | Body::Coming(_) => 0,
        }
    }

    /// The version that is on disk.
    pub(crate) fn durable(&self) -> &VersionVector {
        match &self.body {
            Body::Live(live) => &live.durable,
            Body::Parked(version) => version,
            Body::Coming(coming) => &coming.durable,
        }
    }

    /// The disk now has it up to this version.
    pub(crate) fn is_durable(&mut self, version: &VersionVector) {
        match &mut self.body {
            Body::Live(live) => {
                live.durable.merge(version);
                live.journal.trim(&live.durable);
            }
            Body::Coming(coming) if coming.out.is_some() => coming.durable.merge(version),
            Body::Parked(_) | Body::Coming(_) => {}
        }
    }

    pub(crate) fn doc(&self) -> Option<&D> {
        match &self.body {
            Body::Live(live) => Some(&live.doc),
            Body::Parked(_) | Body::Coming(_) => None,
        }
    }

    /// The document for use, if it is in memory.
    pub(crate) fn work(&mut self) -> Option<&mut Live<D>> {
        let live = self.live()?;
        live.used = true;
        Some(live)
    }

    /// The document, if it is in memory; this does not count as use.
    pub(crate) fn live(&mut self) -> Option<&mut Live<D>> {
        match &mut self.body {
            Body::Live(live) => Some(live),
            Body::Parked(_) | Body::Coming(_) => None,
        }
    }

    /// Whether it is on disk, and has not been requested.
    pub(crate) fn is_parked(&self) -> bool {
        matches!(self.body, Body::Parked(_))
    }

    /// Whether the disk certainly has it just as it is here.
    pub(crate) fn is_settled(&self) -> bool {
        match &self.body {
            // What was durable of a deleted document may have been of the one that it replaced.
            Body::Live(live) => self.kind != Kind::DELETED && live.durable.covers(live.doc.version()),
            Body::Parked(_) => true,
            Body::Coming(_) => false,
        }
    }

    /// Whether it is not here now but will arrive.
    pub(crate) fn is_coming(&self) -> bool {
        matches!(self.body, Body::Coming(_))
    }

    /// Whether it is being worked on elsewhere.
    fn is_out(&self) -> bool {
        matches!(&self.body, Body::Coming(coming) if coming.out.is_some())
    }

    /// Whether it is being loaded from disk.
    pub(crate) fn is_loading(&self) -> bool {
        self.is_coming() && !self.is_out()
    }

    /// Lends it to be worked on elsewhere, as the loan with this number; `None` if it is not in memory.
    pub(crate) fn lend(&mut self, loan: u64) -> Option<Box<Live<D>>> {
        let live = self.live()?;
        let coming = Coming {
            version: live.doc.version().clone(),
            durable: live.durable.clone(),
            out: Some((loan, live.memory())),
            pending: std::mem::take(&mut live.pending),
            links: vec![],
            deleted: false,
        };
        match std::mem::replace(&mut self.body, Body::Coming(Box::new(coming))) {
            Body::Live(live) => Some(live),
            Body::Parked(_) | Body::Coming(_) => None,
        }
    }

    /// Takes a loan back; `None` if another document has replaced it, which may itself be lent by now.
    pub(crate) fn take_back(&mut self, loan: u64, live: Box<Live<D>>) -> Option<Waiting> {
        let is_this = |coming: &Coming| coming.out.is_some_and(|(out, _)| out == loan);
        if !matches!(&self.body, Body::Coming(coming) if is_this(coming)) {
            return None;
        }
        let Body::Coming(coming) = std::mem::replace(&mut self.body, Body::Live(live)) else { return None };
        self.is_durable(&coming.durable);
        Some((*coming).into())
    }

    /// Records that a parked document was requested. Returns `false` if it is not parked.
    pub(crate) fn ask(&mut self) -> bool {
        let Body::Parked(version) = &mut self.body else { return false };
        let version = std::mem::take(version);
        let durable = version.clone();
        let (pending, links) = Default::default();
        let coming = Coming { version, durable, out: None, pending, links, deleted: false };
        self.body = Body::Coming(Box::new(coming));
        true
    }

    /// Marks a link that is to be served when the document arrives. Returns `false` if it will not arrive.
    pub(crate) fn wait(&mut self, link: LinkId) -> bool {
        let Body::Coming(coming) = &mut self.body else { return false };
        if !coming.links.contains(&link) {
            coming.links.push(link);
        }
        true
    }

    /// Marks the document for deletion when it arrives. Returns `false` if it will not arrive.
    pub(crate) fn doom(&mut self) -> bool {
        let Body::Coming(coming) = &mut self.body else { return false };
        coming.deleted = true;
        true
    }

    /// The waiting deltas.
    pub(crate) fn pending(&mut self) -> Option<&mut Pending> {
        match &mut self.body {
            Body::Live(live) => Some(&mut live.pending),
            Body::Coming(coming) => Some(&mut coming.pending),
            Body::Parked(_) => None,
        }
    }

    /// Whether a waiting delta contains the last of these events.
    pub(crate) fn has_pending(&self, events: &Span) -> bool {
        let Body::Live(live) = &self.body else { return false };
        let brings = |span: &Span| span.replica == events.replica && span.to >= events.to;
        live.pending.deltas.iter().any(|(_, delta)| delta.spans.iter().any(brings))
    }

    /// What a peer sent that is too far ahead to be merged with it.
    pub(crate) fn ahead(&self) -> Option<&Delta> {
        match &self.body {
            Body::Live(live) => live.ahead.as_ref(),
            Body::Parked(_) | Body::Coming(_) => None,
        }
    }

    pub(crate) fn set_ahead(&mut self, ahead: Option<Delta>) {
        if let Some(live) = self.live() {
            live.ahead = ahead;
        }
    }

    /// The size of that in bytes.
    pub(crate) fn ahead_bytes(&self) -> usize {
        self.ahead().map_or(0, Delta::size)
    }

    /// The document, if it is in memory, and what waited for it, if it was on its way.
    pub(crate) fn into_parts(self) -> (Option<D>, Waiting) {
        match self.body {
            Body::Coming(coming) => (None, (*coming).into()),
            Body::Live(live) => (Some(live.doc), Waiting::default()),
            Body::Parked(_) => (None, Waiting::default()),
        }
    }

    /// Its approximate size in memory; 0 if it is parked.
    pub(crate) fn memory(&self) -> usize {
        match &self.body {
            Body::Live(live) => live.memory(),
            Body::Coming(coming) => coming.out.map_or(0, |(_, memory)| memory),
            Body::Parked(_) => 0,
        }
    }

    /// Whether it is empty, nothing waits for it, and nobody here wants it.
    pub(crate) fn is_nothing(&self) -> bool {
        let Body::Live(live) = &self.body else { return false };
        live.doc.version().is_empty() && live.is_quiet() && !live.wanted
    }

    /// Checks whether it can be parked, or forgotten if it is empty: `None` if it is in use, has events that are not
    /// durable, or is not in memory. It still counts as in use if it was used since the last check.
    pub(crate) fn idle(&mut self) -> Option<VersionVector> {
        let Body::Live(live) = &mut self.body else { return None };
        let used = std::mem::take(&mut live.used);
        let version = live.doc.version();
        let needless = !version.is_empty() || !live.wanted;
        (!used && needless && live.durable.covers(version) && live.is_quiet()).then(|| version.clone())
    }
}

impl<D: Document> Live<D> {
    /// Whether nothing waits for it or listens to it.
    fn is_quiet(&self) -> bool {
        self.pending.deltas.is_empty() && self.ahead.is_none() && !self.doc.is_watched()
    }

    fn memory(&self) -> usize {
        EACH.saturating_add((self.encoded + self.added).saturating_mul(PER_BYTE))
    }

    /// Records what is new, and the difference that brings it.
    pub(crate) fn note(&mut self, at: Millis, from: Option<LinkId>, novel: &[Span], delta: &Arc<Delta>) {
        let begun = self.total > 0; // a whole document has a shorter form
        self.made.put(delta.clone(), || begun.then(|| self.doc.version().clone()));
        if self.recent.len() >= RECENT {
            self.recent.pop_front();
        }
        self.recent.push_back(Recent { before: self.total, at, from, novel: novel.to_vec() });
        self.total += events(novel);
        self.journal.push(delta.clone(), &self.doc);
    }

    /// Changes the times of what was new.
    #[cfg(feature = "testkit")]
    pub(crate) fn retime(&mut self, change: impl Fn(&mut Millis)) {
        self.recent.iter_mut().for_each(|news| change(&mut news.at));
    }

    /// Whether it is large, and has grown by an eighth since it was last encoded as a whole.
    pub(crate) fn is_unwritten(&self) -> bool {
        let recent = |whole: Arc<Delta>| events(&whole.spans) >= self.total - self.total / 8;
        self.total >= LARGE_EVENTS && !self.large(&VersionVector::new()).is_some_and(recent)
    }

    /// Encodes all of it, and takes its size from that.
    pub(crate) fn write(&mut self) {
        let whole = Arc::new(self.doc.delta_since(&VersionVector::new()));
        self.journal.compact(&whole);
        (self.encoded, self.added) = (self.doc.weight(&whole), 0);
        if self.total >= LARGE_EVENTS {
            self.made.put(whole, || Some(self.doc.version().clone()));
        }
    }

    /// A large difference that was made for a peer with the same version. There may be newer events, which must be
    /// sent after it.
    pub(crate) fn large(&self, known: &VersionVector) -> Option<Arc<Delta>> {
        let (until, delta) = self.made.large(known)?;
        (!self.doc.is_behind(until)).then(|| delta.clone())
    }

    /// Events with this encoded size were added. From time to time, the total is measured again.
    pub(crate) fn grow(&mut self, bytes: usize) {
        self.added += bytes;
        if self.added > self.encoded.max(MEASURE_AFTER) {
            self.write();
        }
    }

    /// Whether this many more replicas may write in it. If the protocol could not name them all, edits by others
    /// would be lost.
    fn has_room_for(&self, writers: usize) -> bool {
        let most = if self.doc.kind() == Kind::DELETED { MAX_VERSION_ENTRIES } else { MOST_WRITERS };
        writers == 0 || self.doc.version().len() + writers <= most
    }

    /// Changes it, and reports what is new. If `edit` panics, what it wrote before stays and is reported too;
    /// otherwise later events would build on events that nobody has.
    pub(crate) fn edit<R>(
        &mut self,
        edit: impl FnOnce(&mut D) -> R,
    ) -> (std::thread::Result<R>, Option<News>) {
        let before = self.doc.version().clone();
        let result = catch_unwind(AssertUnwindSafe(|| edit(&mut self.doc)));
        let novel: Vec<Span> = self.doc.version().since(&before).collect();
        let news = (!novel.is_empty()).then(|| (Arc::new(self.doc.delta_since(&before)), novel));
        (result, news)
    }

    /// Applies a delta.
    pub(crate) fn take(&mut self, delta: &Delta, latest: u64) -> Result<Taken, ApplyError> {
        let version = self.doc.version();
        if !self.has_room_for(delta.spans.len()) {
            let new = delta.spans.iter().filter(|span| version.get(span.replica) == 0);
            if !self.has_room_for(new.count()) {
                return Err(ApplyError::Refused("the document would have too many writers"));
            }
        }
        let applied = self.doc.apply_until(delta, latest)?;
        let whole = applied.novel == delta.spans;
        let news = || if whole { delta.clone() } else { self.delta_of(&applied.novel) };
        let news = (!applied.novel.is_empty()).then(|| Arc::new(news()));
        Ok((applied, news))
    }

    /// The difference with exactly these spans, which must be the last events of their replicas.
    pub(crate) fn delta_of(&self, novel: &[Span]) -> Delta {
        let version = self.doc.version();
        let before = version.iter().map(|(replica, seq)| {
            let span = novel.iter().find(|span| span.replica == replica);
            (replica, span.map_or(seq, |span| span.after))
        });
        self.doc.delta_since(&before.collect())
    }
}
