//! Simulations with real documents, whose writers overwrite and remove each other's values.
//!
//! A delta of such a document is computed from the relay's state, so it can differ from what the writers sent. The oracle
//! is therefore a replica that applies the writers' own deltas, in the order in which they were written.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::sync::Arc;

use crdt_core::{Delta, ReplicaId, Replicated, VersionVector};
use crdt_sync::{Config, DocId, Document, Kind, Millis};
use crdt_testkit::internal::{Rng, mix};

use super::content::{Content, Read};
use super::{Line, Plan, Report, Run, Violation};

/// The documents of a [`run_documents`], and the edits that are made to them.
pub trait Workload {
    /// The type that the nodes host.
    type Doc: Document + Debug;

    /// The kind of a document. They are named `doc-0`, `doc-1` and so on.
    fn kind(&self, name: &DocId) -> Kind;

    /// Makes the edit that `random` selects.
    fn edit(&self, name: &DocId, doc: &mut Self::Doc, author: ReplicaId, now: Millis, random: u64);

    /// The memory of a node that has too little for all documents, in bytes.
    fn small_cache(&self) -> usize;

    /// Makes a document write as `author` from now on.
    fn set_author(&self, doc: &mut Self::Doc, author: ReplicaId);

    /// All that a reader can see of a document.
    fn view(&self, doc: &Self::Doc) -> String;
}

/// Like [`run_over`](super::run_over), with the documents of a workload. Some nodes evict documents or offload their
/// deltas, and no node starts a periodic comparison, which could make up for a fault of gossip.
///
/// # Errors
/// Returns the first violation of a guarantee.
pub fn run_documents<W: Workload>(plan: &Plan, line: Line, workload: W) -> Result<Report, Violation> {
    let documents = Documents {
        workload,
        rng: Rng::new(mix(!plan.seed)),
        written: BTreeMap::new(),
        disks: BTreeMap::new(),
        expected: BTreeMap::new(),
    };
    Run::with_content(plan, documents).all_stages(line, &mut |_| ())
}

/// An id that no node has.
const READER: ReplicaId = ReplicaId::from_u128(1);
/// Longer than any run, in milliseconds.
const NEVER: Millis = 1 << 40;
/// A delta of a few edits is offloaded from this size on.
const SMALL_DELTA: usize = 128;

struct Documents<W> {
    workload: W,
    rng: Rng,
    /// The delta of each edit, as its writer encoded it. The order is a causal one.
    written: BTreeMap<DocId, Vec<Delta>>,
    /// What each node has stored.
    disks: BTreeMap<(usize, DocId), Vec<Arc<Delta>>>,
    /// The oracle's latest answer for each document. Most nodes have the same version when they are checked.
    expected: BTreeMap<DocId, (VersionVector, String)>,
}

impl<W: Workload> Documents<W> {
    /// The view of a replica that has received these events straight from their writers. Returns `None` if they are not
    /// whole edits with all their dependencies.
    fn replay(&self, name: &DocId, version: &VersionVector) -> Option<String> {
        let mut oracle = W::Doc::create(self.kind(name), READER)?;
        for delta in self.written.get(name).into_iter().flatten() {
            if delta.is_known_to(version) {
                oracle.apply(delta).ok()?;
            }
        }
        (oracle.version() == version).then(|| self.workload.view(&oracle))
    }
}

impl<W: Workload> Content for Documents<W> {
    type Doc = W::Doc;

    fn kind(&self, name: &DocId) -> Kind {
        self.workload.kind(name)
    }

    fn configure(&mut self, mut config: Config) -> Config {
        config.anti_entropy_interval = NEVER;
        if self.rng.one_in(16) {
            config.cache_bytes = self.workload.small_cache();
        }
        if self.rng.one_in(4) {
            config.aside_bytes = SMALL_DELTA;
        }
        config
    }

    fn write(&mut self, name: &DocId, doc: &mut W::Doc, author: ReplicaId, now: Millis) {
        let before = doc.version().clone();
        self.workload.edit(name, doc, author, now, self.rng.next());
        if doc.version() != &before {
            self.written.entry(name.clone()).or_default().push(doc.delta_since(&before));
        }
    }

    fn store(&mut self, peer: usize, name: &DocId, delta: Arc<Delta>) {
        self.disks.entry((peer, name.clone())).or_default().push(delta);
    }

    fn truncate(&mut self, peer: usize, durable: &dyn Fn(&DocId) -> VersionVector) {
        for ((_, name), deltas) in self.disks.iter_mut().filter(|((owner, _), _)| *owner == peer) {
            let version = durable(name);
            deltas.retain(|delta| delta.is_known_to(&version));
        }
    }

    fn read(&self, Read { peer, name, author, .. }: Read<'_, W::Doc>) -> Option<W::Doc> {
        // The disk may have events of `author`, which a document only accepts from elsewhere under another id.
        let mut doc = W::Doc::create(self.kind(name), READER)?;
        for delta in self.disks.get(&(peer, name.clone()))? {
            doc.apply_stored(delta).ok()?;
        }
        self.workload.set_author(&mut doc, author);
        Some(doc)
    }

    fn is_faithful(&mut self, name: &DocId, doc: &W::Doc) -> bool {
        let version = doc.version();
        if self.expected.get(name).is_none_or(|(at, _)| at != version) {
            let Some(view) = self.replay(name, version) else { return false };
            self.expected.insert(name.clone(), (version.clone(), view));
        }
        self.expected.get(name).is_some_and(|(_, view)| *view == self.workload.view(doc))
    }
}

impl<W> Debug for Documents<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Documents").finish_non_exhaustive()
    }
}
