//! Documents: named roots of every type, edited in transactions, replicated by difference.
//!
//! A [`Doc`] is an [`EventGraph`] and what its events built: a tree of causal types (maps, sets, counters, flags,
//! registers, logs) and texts. Every edit adds events of the document's author, so a version vector says exactly what
//! a replica has, and a delta is the events that another lacks. A transaction, [`Tx`], is the map of the roots: all
//! methods of [`MapMut`] work on it, too.
//!
//! | root | made by | concurrent edits |
//! |---|---|---|
//! | text | [`Tx::text`] | both insertions stay, never interleaved |
//! | marks on a text | [`TextMut::mark`] | both stay; where two of one key overlap, the later stamp wins |
//! | list | [`MapMut::list`] | both insertions stay; an element moved twice appears once |
//! | tree | [`MapMut::tree`] | a node moved twice appears once; never a cycle |
//! | map | [`MapMut::map`] | both keys stay; a nested edit survives a concurrent removal |
//! | set | [`MapMut::set`] | adding beats concurrent removing |
//! | counter | [`MapMut::counter`] | all additions count |
//! | flag | [`MapMut::flag`] | enabling beats concurrent disabling |
//! | register | [`MapMut::put`] | the later stamp wins |
//! | several values | [`MapMut::offer`] | all are kept until the next write |
//! | greatest, least number | [`MapMut::max`], [`MapMut::min`] | the greatest, the least |
//! | flag where disabling wins | [`MapMut::dw_flag`] | disabling beats concurrent enabling |
//! | set where removing wins | [`MapMut::rw_set`] | removing beats concurrent adding |
//! | log | [`MapMut::log`] | both entries stay, ordered by time |
//!
//! There is no bounded counter: the rights of a [`BoundedCounter`](crate::counter::BoundedCounter) belong to a
//! replica id, and programs that edit documents usually take a new id at each start, so the rights of the previous
//! one would be lost to everybody. Nor could it be removed, as everything else in a document can. Keep one in a
//! [`Replica`](crate::replica::Replica) whose id lasts.
//!
//! Places have names; [`schema`] declares them as a struct, checked by the compiler.

#[cfg(feature = "sync")]
mod any;
#[cfg(feature = "sync")]
mod checked;
mod conflicts;
mod edit;
mod encoding;
mod events;
mod history;
mod merge;
mod path;
mod read;
pub mod schema;
mod state;
mod undo;
mod value;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use smallvec::SmallVec;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::hlc::Hlc;
use crate::clock::id::{Dot, ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::codec::Reader;
use crate::delta::{Applied, ApplyError, Delta, Replicated};
use crate::dots::{Changes, DotStore, RemovalLog};
use crate::graph::{Ancestry, EventGraph, GraphError};
use crate::text::{Ops, Text};

#[cfg(feature = "sync")]
pub use any::AnyDoc;
#[cfg(feature = "sync")]
pub use checked::{EditError, Rollback};
pub use edit::{
    CounterMut, ExtremeMut, FlagMut, ListMut, LogMut, MapMut, RichTextError, SetMut, TextMut, Tx,
};
pub use encoding::incremental::Loaded;
pub use events::{Candidate, Change, Conflict, MarkedRange, Origin, Patch, Rule, Subscription};
pub use history::rebase::{Rescue, Rescued, RescuedEdit};
pub use history::{HistoryError, Past};
pub use read::cursor::Cursor;
pub use read::refs::{Ref, Segment};
pub use read::spans::{Attributes, Spans, TextSpan};
pub use state::marks::Expand;
pub use state::tree::{TreeMut, TreePatch, TreeView};
pub use undo::{UndoManager, UndoOptions};
pub use value::{Scalar, Value};

#[cfg(feature = "sync")]
pub(crate) use checked::lineage::Lineage;
use encoding::delta::{Tree, deletes, in_order};
use events::Subscribers;
use events::backlog::Backlog;
use events::recorder::Record;
use history::History;
use merge::validate::{NEVER_WAS, Source};
use path::{Key, Path, Shape};
use state::container::{Node, Places};
use state::list::List;
use state::marks::{Indexes, Marks, News};
use state::texts::Texts;
use state::tree::Outline;
use undo::{Inverses, UndoLog};

/// A document.
///
/// ```
/// use crdt::{Doc, ReplicaId, Replicated};
///
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(1_000, |tx| {
///     tx.text("note").insert(0, "buy milk");
///     tx.map("form").put("name", "Alice");
/// });
/// bob.apply(&alice.delta_since(bob.version()))?;
/// bob.transact(1_001, |tx| tx.text("note").insert(8, "!"));
/// alice.apply(&bob.delta_since(alice.version()))?;
///
/// assert_eq!(alice.value().to_string(), r#"{"form":{"name":"Alice"},"note":"buy milk!"}"#);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Doc {
    author: ReplicaId,
    graph: EventGraph,
    /// What the authors of recent deltas are known to have seen.
    ancestry: Ancestry,
    tree: Places,
    removals: RemovalLog,
    /// The next transaction ends what removals up to this version left in the tree.
    expiring: VersionVector,
    /// The texts, and the orders of the lists.
    texts: Texts,
    /// For each text that has marks, its marks in the order of the text. Derived from the tree and the texts.
    marks: Indexes,
    patches: Option<Backlog<Patch>>,
    subscribers: Subscribers,
    /// All dots that concurrent events may have ended, while somebody listens for conflicts.
    met: Option<DotRanges>,
    /// What the open transaction or merge has done so far, if anybody wants to know.
    record: Option<Box<Record>>,
    /// An empty record for the next transaction, so that a keystroke allocates none.
    spare: Option<Box<Record>>,
    /// What the undo manager has not taken in yet, if there is one.
    undo_log: Option<Box<UndoLog>>,
    history: Option<Box<History>>,
    #[cfg(feature = "sync")]
    lineage: Lineage,
}

impl Doc {
    /// An empty document that writes as `author`. No other replica may ever write as `author`.
    pub fn new(author: ReplicaId) -> Self {
        Doc {
            author,
            graph: EventGraph::new(),
            ancestry: Ancestry::default(),
            tree: Places::default(),
            removals: RemovalLog::default(),
            expiring: VersionVector::new(),
            texts: Texts::default(),
            marks: Indexes::new(),
            patches: None,
            subscribers: Subscribers::default(),
            met: None,
            record: None,
            spare: None,
            undo_log: None,
            history: None,
            #[cfg(feature = "sync")]
            lineage: Lineage::default(),
        }
    }

    /// The replica as which this document writes.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put("x", 1));
    /// # use crdt::Replicated;
    /// assert_eq!(doc.version().get(doc.author()), 1);
    /// ```
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// Whether it holds more than its events tell: listeners, patches, undo steps, history.
    #[cfg(feature = "sync")]
    fn is_watched(&self) -> bool {
        let kept = self.patches.is_some() || self.undo_log.is_some() || self.history.is_some();
        kept || !self.subscribers.is_empty()
    }

    /// The document's events, and what each of them had seen.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "hi"));
    /// assert_eq!(doc.graph().heads()[0].seq, 2); // two characters are two events
    /// ```
    pub fn graph(&self) -> &EventGraph {
        &self.graph
    }

    /// Edits the document. `now_ms` is the wall clock, in milliseconds since 1970. It only decides between concurrent
    /// edits: which write or move wins, and where an entry of a log goes.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(1_000, |tx| {
    ///     tx.counter("votes").add(2);
    ///     tx.map("places").map("office").put("city", "Lund");
    /// });
    /// assert_eq!(doc.get("/places/office/city"), Some("Lund".into()));
    /// ```
    pub fn transact<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut Tx<'_>) -> R) -> R {
        self.transact_with_origin("", now_ms, edit)
    }

    /// Edits the document and names the source of the edit: subscribers see it as [`Origin::Local`], and an
    /// [`UndoManager`] can use it to choose what to track.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Origin};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (sender, changes) = std::sync::mpsc::channel();
    /// let subscription = doc.subscribe(move |change| sender.send(change.clone()).unwrap());
    /// doc.transact_with_origin("import", 1_000, |tx| tx.put("title", "hello"));
    /// drop(subscription);
    /// doc.transact(2_000, |tx| tx.put("title", "nobody hears of this"));
    /// let all: Vec<_> = changes.iter().collect();
    /// assert_eq!((all.len(), &all[0].origin), (1, &Origin::Local("import".into())));
    /// assert_eq!(all[0].patches[0].path(), "/title");
    /// ```
    pub fn transact_with_origin<R>(
        &mut self,
        origin: &str,
        now_ms: u64,
        edit: impl FnOnce(&mut Tx<'_>) -> R,
    ) -> R {
        let watched = !self.subscribers.is_empty();
        let inverses = self.undo_log.as_mut().and_then(|log| log.open(origin, now_ms));
        self.record = None;
        if watched || inverses.is_some() {
            let mut record = self.spare.take().unwrap_or_default();
            *record = Record::new(watched, inverses);
            self.record = Some(record);
        }
        let result = self.run(now_ms, edit);
        if let Some(mut record) = self.record.take() {
            if let Some((log, inverses)) = self.undo_log.as_mut().zip(record.take_inverses()) {
                log.close(now_ms, inverses);
            }
            self.notify(Origin::Local(origin.into()), &record);
            *record = Record::default();
            self.spare = Some(record);
        }
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Runs an undo or a redo; returns what reverts it in turn.
    fn transact_undo(&mut self, now_ms: u64, origin: Origin, edit: impl FnOnce(&mut Tx<'_>)) -> Inverses {
        let record = Record::new(!self.subscribers.is_empty(), Some(Inverses::default()));
        self.record = Some(Box::new(record));
        let result = self.run(now_ms, edit);
        let mut record = self.record.take().unwrap_or_default();
        self.notify(origin, &record);
        result.unwrap_or_else(|panic| resume_unwind(panic));
        record.take_inverses().unwrap_or_default()
    }

    /// Edits made before a panic stay, so subscribers have to hear of them.
    fn run<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut Tx<'_>) -> R) -> std::thread::Result<R> {
        let before = self.history.is_some().then(|| self.version().clone());
        let last = (!self.expiring.is_empty()).then(|| self.next_event(0));
        let followed = self.record.is_some() || before.is_some();
        let mut tx = Tx::new(self, Hlc::new(now_ms, 0));
        let result =
            if followed { catch_unwind(AssertUnwindSafe(|| edit(&mut tx))) } else { Ok(edit(&mut tx)) };
        if last.is_some_and(|last| last != self.next_event(0)) {
            self.end_leftovers();
        }
        self.add_to_history(before);
        result
    }

    /// Adds the events since a version to the history, if that is kept.
    fn add_to_history(&mut self, since: Option<VersionVector>) {
        if let Some(since) = since.filter(|since| since != self.version()) {
            let delta = self.delta_since(&since);
            if let Some(history) = &mut self.history {
                history.add(&delta);
            }
        }
    }

    /// Calls `listener` after every transaction and every merge that changed something visible, as long as the
    /// [`Subscription`] is kept. A copy of the document has no subscribers.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (sender, changes) = std::sync::mpsc::channel();
    /// let subscription = doc.subscribe(move |change| sender.send(change.patches.len()).unwrap());
    /// doc.transact(0, |tx| tx.put("x", 1));
    /// doc.transact(1, |tx| tx.put("x", 1)); // the same value: nothing visible changes
    /// assert_eq!(changes.try_iter().collect::<Vec<_>>(), [1]);
    /// drop(subscription); // ends it
    /// ```
    pub fn subscribe(&mut self, listener: impl FnMut(&Change) + Send + 'static) -> Subscription {
        self.subscribers.add(Box::new(listener))
    }

    fn notify(&mut self, origin: Origin, record: &Record) {
        if self.subscribers.is_empty() && (self.patches.is_none() || origin != Origin::Remote) {
            return;
        }
        let patches = record.patches(self);
        let touched = record.touched().filter_map(|path| Some((path, self.node(path.keys())?)));
        let conflicts = touched.flat_map(|(path, node)| self.leaf_conflicts(path, node, Some(&record.news)));
        let moved =
            record.moved.iter().filter_map(|(path, moved)| Some((path, self.node(path.keys())?, moved)));
        let of_moves = moved.flat_map(|(path, node, moved)| self.move_conflicts(path, node, Some(moved)));
        let of_marks = record.new_marks().flat_map(|(path, news)| self.new_mark_conflicts(path, news));
        let twice = self.met_by(record);
        let (of_removals, unsettled) = self.removal_conflicts(&twice);
        let of_nodes = self.new_lost_conflicts(record);
        let conflicts = conflicts.chain(of_moves).chain(of_marks).chain(of_removals).chain(of_nodes);
        let mut conflicts: Vec<Conflict> = conflicts.collect();
        conflicts::by_path(&mut conflicts);
        let mut authors: Vec<ReplicaId> = match origin {
            Origin::Remote => record.news.iter_ranges().map(|span| span.replica).collect(),
            _ => vec![self.author],
        };
        authors.dedup();
        let change = Change { origin, authors, patches, conflicts };
        if let Some(met) = self.met.as_mut().filter(|_| !twice.is_empty()) {
            *met = met.without(&twice).united(unsettled);
        }
        if !change.patches.is_empty() || !change.conflicts.is_empty() {
            self.subscribers.notify(&change);
        }
        if let Some(patches) = self.patches.as_mut().filter(|_| change.origin == Origin::Remote) {
            patches.recent().extend(change.patches);
        }
    }

    /// The `n`-th event that the next edits here will take.
    fn next_event(&self, n: u64) -> Dot {
        Dot::new(self.author, self.version().get(self.author) + n)
    }

    /// Starts recording the [`Patch`]es of what [`apply`](Replicated::apply) changes, for
    /// [`take_patches`](Self::take_patches).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// # let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// bob.record_patches();
    /// alice.transact(0, |tx| tx.put("x", 1));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// bob.transact(1, |tx| tx.put("y", 2)); // local edits are not recorded
    /// assert_eq!(bob.take_patches().len(), 1);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn record_patches(&mut self) {
        self.patches.get_or_insert_default();
    }

    /// The patches since the last call, in order. Empty unless [`record_patches`](Self::record_patches)
    /// was called.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated, doc::Patch};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// bob.record_patches();
    /// alice.transact(1_000, |tx| tx.map("form").put("name", "Alice"));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// let path = "/form/name".to_string();
    /// assert_eq!(bob.take_patches(), [Patch::Value { path, value: Some("Alice".into()) }]);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn take_patches(&mut self) -> Vec<Patch> {
        self.patches.as_mut().map(Backlog::take).unwrap_or_default()
    }

    /// Writes as another replica from now on; see [`Doc::new`].
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// let [mine, yours] = [1, 2].map(ReplicaId::from_u128);
    /// let mut template = Doc::new(mine);
    /// template.transact(0, |tx| tx.put("title", "Untitled"));
    /// let mut copy = template.clone();
    /// copy.set_author(yours); // before the copy writes
    /// copy.transact(1, |tx| tx.put("title", "Plan"));
    /// template.apply(&copy.delta_since(template.version()))?;
    /// assert_eq!(template.get("/title"), Some("Plan".into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// How deeply places may nest.
    pub const MAX_DEPTH: usize = Reader::MAX_DEPTH;

    /// The events between two versions and what they did. `until` must not go beyond what is here.
    fn plain_delta(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let spans: Vec<Span> = until.since(since).collect();
        let tree = self.tree_between(&spans, until, since);
        let texts: Vec<_> = self.texts.iter().filter(|(_, text)| text.touches(&spans)).collect();
        let parents = self.graph.parents_in(&spans);
        encoding::delta::encode(spans, &parents, &tree, &texts)
    }

    /// Notes what is in lists before a delta changes their order.
    fn note_lists(&mut self, ordered: &[Span], texts: &[(Path, Ops<'_>)]) {
        let Some(record) = &mut self.record else { return };
        for (path, ops) in texts.iter().filter(|(path, _)| path.is_list()) {
            let come = in_order(ordered, ops).filter_map(|(at, op)| op.inserted(at)).flat_map(Span::dots);
            let gone = deletes(ops, self.graph.version());
            let order = self.texts.get(path).into_iter();
            let go =
                order.flat_map(|order| gone.iter_ranges().flat_map(move |span| order.visible_within(span)));
            record.list(path, &self.tree, &self.texts, come.chain(go));
        }
    }

    /// What events did to the tree, for a replica that has seen `since`.
    fn tree_between(&self, spans: &[Span], until: &VersionVector, since: &VersionVector) -> Tree {
        if self.tree.is_bottom() && self.removals.is_empty() {
            return Tree::default();
        }
        let wanted: DotRanges = spans.iter().copied().collect();
        Tree {
            needed: self.needed(&wanted, until, since),
            removals: self.removals.part(&wanted),
            fragment: self.tree.part(&wanted),
        }
    }

    /// The events after both versions that ended some of the wanted ones, which must not be shown without them.
    fn needed(&self, wanted: &DotRanges, until: &VersionVector, since: &VersionVector) -> Vec<Dot> {
        if until == self.version() {
            return Vec::new(); // as for nearly every difference
        }
        let later: DotRanges = self.version().since(&until.clone().merged(since)).collect();
        // Characters that have expired are sent all the same.
        let typed = OnceCell::new();
        let is_typed = |ended: &DotRanges| {
            ended.meet(wanted).without(typed.get_or_init(|| self.texts.inserted_by(wanted))).is_empty()
        };
        let ends_wanted = |(by, ended): (Dot, &DotRanges)| {
            (ended.intersects(wanted) && !(ended.contains(by) && is_typed(ended))).then_some(by)
        };
        self.removals.part(&later).iter().filter_map(ends_wanted).collect()
    }

    /// Joins what a delta did to the tree. Returns the marks that this added and ended, for each text.
    fn join_tree(&mut self, spans: &[Span], tree: &Tree, has_marks: bool) -> BTreeMap<Path, News> {
        let mut theirs: CausalContext = spans.iter().copied().collect();
        tree.removals.removed().iter_ranges().for_each(|span| theirs.insert_span(span));
        let ended: DotRanges = theirs.iter_ranges().collect();
        let ours = CausalContext::from(self.graph.version().clone());
        let (mut news, mut record) = (BTreeMap::new(), self.record.take());
        if record.is_some() || !self.marks.is_empty() || has_marks {
            self.each_change(&tree.fragment, &ended, |path, key, here, there| {
                if key.shape == Shape::Marks {
                    let [here, there] = [here, there].map(|node| node.and_then(Node::marks));
                    let found = Marks::news(here, &ours, there, &ended);
                    news.insert(path.beside(Shape::Text), found);
                }
                if let Some(record) = &mut record {
                    self.note_change(path, key, [here, there], &ended, record);
                    if key.shape.nests() {
                        record.moves(path, here, there);
                    }
                }
            });
            if let Some(record) = &mut record {
                let known = self.met.take().unwrap_or_else(|| self.ended_by_several());
                record.twice = self.removals.ended_twice(&known, &tree.removals);
                self.met = Some(known);
            }
        }
        if record.is_none() {
            self.met = None;
        }
        self.record = record;
        self.tree.join(&ours, &tree.fragment, &theirs, &mut Changes::default());
        self.removals.merge_after(&tree.removals, self.graph.forgotten());
        news
    }

    /// Updates the marks in the order of their texts after a join of marks and texts.
    fn settle_marks(&mut self, news: BTreeMap<Path, News>) {
        let nothing = Text::default(); // marks may arrive before any text
        for (path, news) in news.into_iter().filter(|(_, news)| !news.is_empty()) {
            let text = self.texts.get(&path).unwrap_or(&nothing);
            if read::marks_at(&self.tree, &path).is_none() {
                self.marks.remove(&path);
            } else if let Some(index) = self.marks.entry(path.clone()).or_default().get_mut() {
                news.added.iter().for_each(|made| index.insert(made.clone(), text));
                news.removed.iter().for_each(|made| index.remove(made, text));
            }
            if let Some(record) = &mut self.record {
                record.marks(&path, news);
            }
        }
    }

    /// Calls `f` with each place that a join will touch, because something there is new or was ended, and with what
    /// both sides have there.
    fn each_change(
        &self,
        fragment: &Places,
        ended: &DotRanges,
        mut f: impl FnMut(&Path, &Key, Option<&Node>, Option<&Node>),
    ) {
        let nothing = Places::default();
        let mut open = vec![(Path::default(), Some(&self.tree), Some(fragment))];
        while let Some((path, here, there)) = open.pop() {
            let (here, there) = (here.unwrap_or(&nothing), there.unwrap_or(&nothing));
            let mut keys = here.keys_within(ended);
            keys.extend(there.iter().map(|(key, _)| key.clone()));
            for key in keys {
                let below = path.child(key.clone());
                let nodes = [here, there].map(|places| places.get(&key));
                f(&below, &key, nodes[0], nodes[1]);
                if key.shape.nests() {
                    let [here, there] = nodes.map(|node| node.and_then(Node::places));
                    open.push((below, here, there));
                }
            }
        }
    }

    /// Notes that a join will touch a place.
    fn note_change(
        &self,
        path: &Path,
        key: &Key,
        nodes: [Option<&Node>; 2],
        ended: &DotRanges,
        record: &mut Record,
    ) {
        if key.shape == Shape::List {
            let nothing = List::default();
            let [here, there] = nodes.map(|node| node.and_then(Node::list).unwrap_or(&nothing));
            record.list(path, &self.tree, &self.texts, here.slots_changed_by(there, ended));
        }
        if key.shape == Shape::Tree {
            let nothing = Outline::default();
            let [here, there] = nodes.map(|node| node.and_then(Node::tree).unwrap_or(&nothing));
            record.tree(path, &self.tree, here.nodes().put_by(there.nodes(), ended).into_iter());
        }
        if key.shape == Shape::Log {
            let [here, there] = nodes.map(|node| node.and_then(Node::log));
            let written = [here, there].into_iter().flatten().flat_map(|log| log.written_by(ended));
            record.log(path, &self.tree, written);
        }
        if !key.shape.nests() {
            record.touch(path, record.before(path, &self.tree));
        }
    }

    /// Applies text operations, in an order in which each comes after those it builds on. Only a delta of one
    /// operation in one piece can fail here, and then nothing has changed.
    fn join_texts(&mut self, ordered: &[Span], texts: &[(Path, Ops<'_>)]) -> Result<(), ApplyError> {
        for (path, ops) in texts {
            let (_, text) = self.texts.edit(path);
            let mut record = self.record.as_mut().filter(|_| !path.is_list());
            let (mut patches, mut inserted) = (Vec::new(), Vec::new());
            let is_marked = record.is_some() && self.marks.contains_key(path);
            in_order(ordered, ops).try_for_each(|(at, part)| {
                let wanted = record.is_some().then_some(&mut patches);
                if is_marked {
                    inserted.extend(part.inserted(at));
                }
                text.apply(at, part, wanted).ok_or(NEVER_WAS)
            })?;
            if let Some(record) = &mut record {
                patches.into_iter().for_each(|patch| record.text(path, patch));
                record.inserted(path, inserted);
            }
            if path.is_list()
                && let Some(list) = read::list_mut(&mut self.tree, path)
            {
                let gone: DotRanges = ops.iter().filter_map(|(_, op)| op.targets()).collect();
                gone.iter_ranges().for_each(|span| list.deleted(span));
            }
        }
        Ok(())
    }
}

impl Replicated for Doc {
    fn version(&self) -> &VersionVector {
        self.graph.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        let until = if std::ptr::eq(until, self.version()) {
            Cow::Borrowed(until)
        } else {
            Cow::Owned(until.meet(self.version()))
        };
        if self.goes_whole(since, &until) { self.whole() } else { self.plain_delta(since, &until) }
    }

    fn is_behind(&self, since: &VersionVector) -> bool {
        !since.covers(self.forgotten())
    }

    fn step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.cut(since, events, false)
    }

    fn whole_step(&self, since: &VersionVector, events: u64) -> VersionVector {
        self.cut(since, events, true)
    }

    fn verify(&self, delta: &Delta) -> Result<(), ApplyError> {
        self.verify_snapshot(delta)
    }

    fn apply_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_from(delta, u64::MAX, Source::Storage)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.apply_until(delta, u64::MAX)
    }

    fn part_until(&self, delta: &Delta, latest_ms: u64) -> Option<Delta> {
        self.part_in_time(delta, latest_ms)
    }

    fn apply_until(&mut self, delta: &Delta, latest_ms: u64) -> Result<Applied, ApplyError> {
        self.apply_from(delta, latest_ms, Source::Peer)
    }
}

impl Doc {
    fn apply_from(&mut self, delta: &Delta, latest_ms: u64, source: Source) -> Result<Applied, ApplyError> {
        if encoding::snapshot::is_whole(delta) {
            self.admit_spans(&delta.spans)?;
            return self.apply_whole(delta, latest_ms, source);
        }
        if delta.is_known_to(self.version()) {
            return Ok(Applied::default());
        }
        self.admit_spans(&delta.spans)?;
        let table: SmallVec<[ReplicaId; 4]> = delta.replicas().collect();
        let body = encoding::delta::decode(delta, &table)?;
        let ordered = self.graph.order(&delta.spans, &body.parents).map_err(|error| match error {
            GraphError::Missing => ApplyError::Missing,
            GraphError::Circle => ApplyError::Refused("events that form a cycle"),
            GraphError::Late => ApplyError::Late,
        })?;
        let seen = self.graph.admit(&ordered, &body.parents).map_err(|_| ApplyError::Late)?;
        let marks = if body.is_text_only() { Vec::new() } else { body.tree.marks() };
        self.admit(delta, &ordered, &body, &marks)?;
        self.admit_stamps(delta, &body.tree.fragment, latest_ms)?;
        if source == Source::Peer {
            merge::causality::check(&self.graph, &mut self.ancestry, &ordered, &body.parents, &body.texts)
                .inspect_err(|_| self.ancestry = Ancestry::default())?;
        }
        let watched = self.patches.is_some() || !self.subscribers.is_empty();
        self.record = watched.then(|| Box::new(Record::new(true, None)));
        // What is in a list is noted before either of its halves changes.
        self.note_lists(&ordered, &body.texts);
        let mark_news = if body.is_text_only() {
            BTreeMap::new()
        } else {
            self.join_tree(&delta.spans, &body.tree, !marks.is_empty())
        };
        if let Err(refused) = self.join_texts(&ordered, &body.texts) {
            (self.record, self.ancestry) = (None, Ancestry::default());
            return Err(refused);
        }
        if !mark_news.is_empty() {
            self.settle_marks(mark_news);
        }
        let version = self.graph.version();
        let unseen_part = |span: &Span| {
            let after = version.get(span.replica).max(span.after);
            (after < span.to).then_some(Span { after, ..*span })
        };
        if let Some(record) = &mut self.record {
            record.news = delta.spans.iter().filter_map(unseen_part).collect();
        }
        let new_events = match (delta.spans.as_slice(), ordered.as_slice()) {
            ([_], [_]) => None,
            (spans, _) => Some(spans.iter().filter_map(unseen_part).collect()),
        };
        self.graph.extend(&ordered, &body.parents, seen);
        if let Some(history) = &mut self.history {
            history.add(delta);
        }
        if let Some(record) = self.record.take() {
            self.notify(Origin::Remote, &record);
        }
        Ok(Applied { novel: new_events.unwrap_or(ordered) })
    }
}
