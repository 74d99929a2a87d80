//! A reader gets only what the document shows.
//!
//! Every piece of content is a unique word. The law is that each word in a delta for a reader is one that the daemon's
//! document shows at that moment, or one that the reader has had before.

use std::cell::RefCell;
use std::collections::BTreeSet;

use crdt::doc::{AnyDoc, Expand, UndoManager, UndoOptions};
use crdt::sync::{Access, Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Role};
use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};
use proptest::prelude::*;

/// The number of characters in a word.
const WORD: usize = 7;

fn name() -> DocId {
    "note".parse().unwrap()
}

fn words_in(bytes: &[u8]) -> BTreeSet<String> {
    let is_word = |part: &&[u8]| part[..5].iter().all(u8::is_ascii_digit) && part[5] == b'Z';
    bytes.windows(6).filter(is_word).map(|part| String::from_utf8_lossy(part).into()).collect()
}

/// The words in a delta, also in its compressed parts.
fn words_of(delta: &Delta) -> BTreeSet<String> {
    let mut found = words_in(&delta.body);
    let mut doc = Doc::new(ReplicaId::MIN);
    if doc.apply_stored(delta).is_ok() {
        // A delta that stops short of the document's version is never a snapshot, so nothing in it is compressed.
        let until = doc.version().clone();
        doc.set_author(ReplicaId::from_u128(999));
        doc.transact(0, |tx| tx.put("later", true));
        found.extend(words_in(&doc.delta_or_snapshot(doc.gc_horizon(), &until).body));
    }
    found
}

/// A real document that notes the words in the deltas that it is given.
#[derive(Debug)]
struct Spy(AnyDoc, RefCell<BTreeSet<String>>);

impl Replicated for Spy {
    fn version(&self) -> &VersionVector {
        self.0.version()
    }
    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.0.delta_between(since, until)
    }
    fn dependencies(&self, delta: &Delta) -> VersionVector {
        self.0.dependencies(delta)
    }
    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.1.get_mut().extend(words_of(delta));
        self.0.apply(delta)
    }
    fn apply_stored(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        self.1.get_mut().extend(words_of(delta));
        self.0.apply_stored(delta)
    }
}

impl Document for Spy {
    const READS_COMPACT: bool = true;

    fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
        Some(Spy(AnyDoc::create(kind, author)?, RefCell::default()))
    }
    fn kind(&self) -> Kind {
        self.0.kind()
    }
    fn is_compact(kind: Kind, delta: &Delta) -> bool {
        AnyDoc::is_compact(kind, delta)
    }
    fn expand_compact(delta: &Delta) -> Result<Delta, ApplyError> {
        AnyDoc::expand_compact(delta)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Sort {
    App,
    AppWithoutCompactDeltas,
    DaemonThatMayOnlyRead,
    DaemonWithAllRights,
}

struct Peer {
    node: Node<Spy>,
    sort: Sort,
    link: Option<LinkId>,
    undo: Option<UndoManager>,
    had: BTreeSet<String>,
}

struct World {
    hub: Node<AnyDoc>,
    peers: Vec<Peer>,
    now: u64,
    /// Numbers the words, links and replicas.
    count: u64,
    is_ascii: bool,
    /// The words that a peer got although the hub did not show them.
    leaked: BTreeSet<String>,
}

impl World {
    fn new(is_ascii: bool) -> World {
        let hub = Node::new(Config::new(ReplicaId::from_u128(1), "hub", Role::Daemon), 0);
        World { hub, peers: Vec::new(), now: 0, count: 1, is_ascii, leaked: BTreeSet::new() }
    }

    fn next(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    fn word(&mut self) -> String {
        let number = self.next();
        format!("{}{number:05}Z", if self.is_ascii || number.is_multiple_of(3) { ' ' } else { '€' })
    }

    fn add(&mut self, sort: Sort) -> usize {
        let role = if matches!(sort, Sort::App | Sort::AppWithoutCompactDeltas) {
            Role::Client
        } else {
            Role::Daemon
        };
        let config = Config::new(ReplicaId::from_u128((1_000 + self.next()).into()), "peer", role);
        let mut node = Node::new(Config { interest: Interest::everything(), ..config }, 0);
        if sort != Sort::AppWithoutCompactDeltas {
            node.store_compact_deltas();
        }
        self.peers.push(Peer { node, sort, link: None, undo: None, had: BTreeSet::new() });
        self.peers.len() - 1
    }

    fn disconnect(&mut self, peer: usize) {
        if let Some(link) = self.peers[peer].link.take() {
            self.hub.handle(self.now, Input::LinkDown { link });
            self.peers[peer].node.handle(self.now, Input::LinkDown { link });
        }
    }

    /// Connects a peer unless it is connected, and lets it and the hub talk until they are silent.
    fn sync(&mut self, peer: usize) {
        let new_link = LinkId(self.next());
        let World { hub, peers, now, leaked, .. } = self;
        let Peer { node, sort, link, had, .. } = &mut peers[peer];
        let link = *link.get_or_insert_with(|| {
            hub.handle(*now, Input::LinkUp { link: new_link, dialed: false });
            if *sort == Sort::DaemonThatMayOnlyRead {
                hub.limit(new_link, Access { write: Interest::default(), ..Access::everything() });
            }
            node.handle(*now, Input::LinkUp { link: new_link, dialed: true });
            new_link
        });
        for _ in 0..12 {
            *now += 100;
            node.handle(*now, Input::Wake);
            while let Some(bytes) = node.poll_transmit(*now, link) {
                hub.handle(*now, Input::Frame { link, bytes });
            }
            hub.handle(*now, Input::Wake);
            while let Some(bytes) = hub.poll_transmit(*now, link) {
                node.handle(*now, Input::Frame { link, bytes });
                let got = node.doc(&name()).map(|doc| doc.1.take()).unwrap_or_default();
                if !got.is_empty() {
                    let shown = words_in(rich_value(hub.doc(&name()).unwrap()).as_bytes());
                    leaked.extend(
                        got.iter().filter(|word| !shown.contains(*word) && !had.contains(*word)).cloned(),
                    );
                    had.extend(got);
                }
            }
        }
        while hub.poll_output().or_else(|| node.poll_output()).is_some() {}
    }

    fn edit(&mut self, peer: usize, edit: impl FnOnce(&mut Doc, &mut UndoManager, u64)) {
        // Each edit is an undo step of its own.
        self.now += 1_000;
        let Peer { node, undo, .. } = &mut self.peers[peer];
        let edit = |spy: &mut Spy| {
            let doc = spy.0.as_doc_mut().unwrap();
            let undo = undo.get_or_insert_with(|| UndoManager::new(doc, UndoOptions::default()));
            edit(doc, undo, self.now);
        };
        node.edit(self.now, &name(), Kind::DOC, edit).unwrap();
    }

    /// Starts the hub again from a file, whose parts it decodes only when it needs them.
    fn restart(&mut self) {
        (0..self.peers.len()).for_each(|peer| self.disconnect(peer));
        let Some(file) = self.hub.doc(&name()).map(|doc| doc.as_doc().unwrap().save_quickly()) else {
            return;
        };
        let id = ReplicaId::from_u128(self.next().into());
        self.hub = Node::new(Config::new(id, "hub", Role::Daemon), 0);
        let doc = Doc::load(&file, id).unwrap();
        self.hub.add_evicted(name(), Kind::DOC, doc.version().clone());
        self.hub.ensure(&name());
        self.hub.loaded(self.now, &name(), Some((AnyDoc::Doc(doc), file.len())));
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Sync(peer) => self.sync(peer % self.peers.len()),
            Step::Disconnect(peer) => self.disconnect(peer % self.peers.len()),
            Step::Join(sort) => {
                let peer = self.add(sort);
                self.sync(peer);
            }
            Step::Restart => self.restart(),
            Step::Edit { writer, text, at, words, edit } => {
                let new: Vec<String> = (0..words).map(|_| self.word()).collect();
                self.peers[writer].had.extend(words_in(new.concat().as_bytes()));
                self.edit(writer, |doc, undo, now| {
                    if edit == Edit::Undo {
                        undo.undo(doc, now);
                    } else {
                        doc.transact(now, |tx| edit.make(tx, writer, &format!("text{text}"), at, &new));
                    }
                });
            }
        }
    }

    fn assert_converges(&mut self) {
        for peer in (0..3).flat_map(|_| 0..self.peers.len()).collect::<Vec<_>>() {
            self.sync(peer);
        }
        let Some(doc) = self.hub.doc(&name()) else { return };
        assert!(!doc.value().to_string().contains("\\u001a"));
        for peer in &self.peers {
            let own = &peer.node.doc(&name()).unwrap().0;
            assert_eq!((own.version(), rich_value(own)), (doc.version(), rich_value(doc)), "{:?}", peer.sort);
        }
    }
}

fn rich_value(doc: &AnyDoc) -> String {
    doc.as_doc().unwrap().rich_value().to_string()
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Edit {
    Type,
    Delete,
    Link,
    Put,
    Remove,
    Undo,
}

impl Edit {
    fn make(self, tx: &mut crdt::doc::Tx<'_>, writer: usize, text: &str, at: usize, new: &[String]) {
        // Concurrent writes to one key would be a conflict, whose losing value a reader may see.
        let key = format!("key of {writer}");
        let len = tx.text(text).len();
        let start = at % (len / WORD + 1) * WORD;
        let range = start..len.min(start + new.len() * WORD);
        match self {
            Edit::Type => tx.text(text).insert(start, &new.concat()),
            Edit::Delete => tx.text(text).delete(range),
            Edit::Link => tx.text(text).mark(range, "link", new[0].as_str(), Expand::None),
            Edit::Put => tx.put(&key, new[0].as_str()),
            Edit::Remove | Edit::Undo => tx.delete(&key),
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Edit { writer: usize, text: u8, at: usize, words: usize, edit: Edit },
    Sync(usize),
    Disconnect(usize),
    Join(Sort),
    Restart,
}

const WRITERS: usize = 3;
const READERS: [Sort; 3] = [Sort::App, Sort::AppWithoutCompactDeltas, Sort::DaemonThatMayOnlyRead];

fn step() -> impl Strategy<Value = Step> {
    use Edit::*;
    let edit = prop::sample::select(&[Type, Type, Type, Delete, Delete, Link, Put, Put, Remove, Undo][..]);
    // Many words at once make a delta long enough for a snapshot to take its place.
    let words = prop_oneof![6 => 1..4_usize, 1 => 20..60_usize];
    let edit = (0..WRITERS, 0..3_u8, 0..1_000_usize, words, edit)
        .prop_map(|(writer, text, at, words, edit)| Step::Edit { writer, text, at, words, edit });
    prop_oneof![
        20 => edit,
        6 => (0..WRITERS).prop_map(Step::Sync),
        4 => (0..100_usize).prop_map(Step::Sync),
        1 => (0..100_usize).prop_map(Step::Disconnect),
        2 => prop::sample::select(&READERS[..]).prop_map(Step::Join),
        1 => Just(Step::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn a_reader_gets_only_what_the_document_shows(steps in prop::collection::vec(step(), 1..150), is_ascii: bool) {
        let mut world = World::new(is_ascii);
        for _ in 0..WRITERS {
            world.add(Sort::App);
        }
        for step in steps.into_iter().chain(READERS.map(Step::Join)) {
            world.run(step);
        }
        world.assert_converges();
        prop_assert_eq!(&world.leaked, &BTreeSet::new());
        if let Some(doc) = world.hub.doc_mut(&name()).and_then(AnyDoc::as_doc_mut) {
            doc.remove_dead_marks();
            let file = Doc::load_untrusted(&doc.save_concealed(), ReplicaId::MIN).unwrap();
            prop_assert_eq!(file.rich_value(), doc.rich_value());
            let shown = words_in(doc.rich_value().to_string().as_bytes());
            prop_assert_eq!(words_of(&file.snapshot()), shown);
        }
    }
}

/// A world whose first writer has typed three words, given the second a link, and deleted that word.
fn with_deleted_link(keeps_history: bool) -> World {
    let mut world = World::new(true);
    let ada = world.add(Sort::App);
    world.edit(ada, |doc, _, now| {
        if keeps_history {
            doc.keep_history();
        }
        doc.transact(now, |tx| {
            tx.text("note").insert(0, " 11111Z 22222Z 33333Z");
            tx.text("note").mark(7..14, "link", "44444Z", Expand::None);
        });
    });
    world.sync(ada);
    world.edit(ada, |doc, _, now| doc.transact(now, |tx| tx.text("note").delete(7..14)));
    world.sync(ada);
    world
}

#[test]
fn a_daemon_with_all_rights_and_the_reader_of_a_kept_history_get_everything() {
    for (sort, keeps_history) in [(Sort::DaemonWithAllRights, false), (Sort::App, true)] {
        let mut world = with_deleted_link(keeps_history);
        world.run(Step::Join(sort));
        assert_eq!(Vec::from_iter(&world.leaked), ["22222Z", "44444Z"]);
    }
}

#[test]
fn an_offline_undo_restores_a_link_that_the_daemon_has_removed() {
    let mut world = with_deleted_link(false);
    world.edit(0, |doc, undo, now| _ = undo.undo(doc, now));
    world.run(Step::Join(Sort::App));
    assert_eq!(Vec::from_iter(&world.peers[1].had), ["11111Z", "33333Z"]);
    world.assert_converges();
    assert_eq!(words_in(rich_value(world.hub.doc(&name()).unwrap()).as_bytes()).len(), 4);
}

#[test]
fn a_dead_mark_stays_while_every_reader_has_it() {
    let mut world = with_deleted_link(false);
    world.assert_converges();
    assert_eq!(world.hub.version(&name()).unwrap().len(), 1, "the hub has made no edit");
}

#[test]
fn a_daemon_that_may_only_read_is_left_with_no_dead_mark_for_its_own_readers() {
    let mut world = World::new(true);
    let [ada, mirror] = [Sort::App, Sort::DaemonThatMayOnlyRead].map(|sort| world.add(sort));
    for edit in [Edit::Type, Edit::Link, Edit::Delete] {
        world.run(Step::Edit { writer: ada, text: 0, at: 0, words: 1, edit });
        world.assert_converges();
    }
    let doc = world.peers[mirror].node.doc(&name()).unwrap().0.as_doc().unwrap();
    assert!(!doc.has_dead_marks(doc.version()));
}
