//! A peer that predates moves refuses a document that has them. Both sides report that, and all else still syncs.

use crdt::codec::DecodeError;
use crdt::doc::{AnyDoc, Tx};
use crdt::sync::{DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
use crdt::{Applied, ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};

use crate::net::{config, id};

const LINK: LinkId = LinkId(1);
/// Feature bit 4096, in the last byte of a Hello.
const MOVES: u8 = 32;

/// A document that refuses moves with the error of the releases that predate them.
struct Older(AnyDoc);

impl Replicated for Older {
    fn version(&self) -> &VersionVector {
        self.0.version()
    }

    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta {
        self.0.delta_between(since, until)
    }

    fn apply(&mut self, delta: &Delta) -> Result<Applied, ApplyError> {
        if let Some(doc) = self.0.as_doc() {
            let mut copy = doc.fork(id(9, 0));
            copy.apply(delta)?;
            if copy.has_moves() {
                return Err(DecodeError::Version { found: 20, known: 19 }.into());
            }
        }
        self.0.apply(delta)
    }
}

impl Document for Older {
    fn create(kind: Kind, author: ReplicaId) -> Option<Self> {
        AnyDoc::create(kind, author).map(Older)
    }

    fn kind(&self) -> Kind {
        self.0.kind()
    }
}

struct Pair {
    new: Node<AnyDoc>,
    old: Node<Older>,
    now: u64,
}

impl Pair {
    fn link(new: Role, old: Role) -> Self {
        let mut new = Node::new(config(id(0, 0), new, Interest::everything()), 1);
        let mut old = Node::new(config(id(1, 0), old, Interest::everything()), 2);
        new.handle(0, Input::LinkUp { link: LINK, dialed: true });
        old.handle(0, Input::LinkUp { link: LINK, dialed: false });
        let mut hello = old.poll_transmit(0, LINK).unwrap();
        *hello.last_mut().unwrap() -= MOVES;
        new.handle(0, Input::Frame { link: LINK, bytes: hello });
        Pair { new, old, now: 0 }
    }

    fn edit(&mut self, doc: &DocId, edit: impl FnOnce(&mut Tx<'_>)) {
        self.new.edit(self.now, doc, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, edit)).unwrap();
        self.run_a_minute();
    }

    fn run_a_minute(&mut self) {
        for _ in 0..600 {
            while let Some(bytes) = self.new.poll_transmit(self.now, LINK) {
                self.old.handle(self.now, Input::Frame { link: LINK, bytes });
            }
            while let Some(bytes) = self.old.poll_transmit(self.now, LINK) {
                self.new.handle(self.now, Input::Frame { link: LINK, bytes });
            }
            self.now += 100;
            self.new.handle(self.now, Input::Wake);
            self.old.handle(self.now, Input::Wake);
        }
    }
}

fn refusals<D: Document>(node: &mut Node<D>) -> usize {
    std::iter::from_fn(|| node.poll_output())
        .filter(|output| matches!(output, Output::Refused { .. }))
        .count()
}

#[test]
fn an_older_peer_is_offered_a_document_with_moves_once() {
    let [board, other]: [DocId; 2] = ["board", "other"].map(|name| name.parse().unwrap());
    for (new, old) in
        [(Role::Daemon, Role::Daemon), (Role::Daemon, Role::Client), (Role::Client, Role::Daemon)]
    {
        let mut pair = Pair::link(new, old);
        pair.edit(&board, |tx| tx.list("todo").push_map().put("id", 1));
        assert_eq!(refusals(&mut pair.new), 0);

        let sent = pair.new.traffic(old).deltas_out;
        pair.edit(&board, |tx| tx.move_value("/todo/0", "/done/-").unwrap());
        pair.edit(&board, |tx| tx.put("title", "Week"));
        assert_eq!(pair.new.traffic(old).deltas_out, sent + 1);
        assert_eq!(refusals(&mut pair.new), 1);
        assert_eq!(refusals(&mut pair.old), 1);
        assert_eq!(Vec::from_iter(pair.new.unreadable_by(LINK)), [&board]);
        assert!(pair.new.withholding(LINK, &board).unwrap().reason.contains("moves"));
        assert!(pair.old.lacks(LINK));

        let tick = |tx: &mut Tx<'_>| tx.list("todo").map(0).unwrap().put("urgent", true);
        pair.old
            .edit(pair.now, &board, Kind::DOC, |doc| doc.0.as_doc_mut().unwrap().transact(0, tick))
            .unwrap();
        pair.edit(&other, |tx| tx.put("n", 1));
        assert_eq!(pair.new.doc(&board).unwrap().as_doc().unwrap().get("/done/0/urgent"), Some(true.into()));
        assert_eq!(pair.old.version(&other), pair.new.version(&other));

        assert!(pair.new.delete(pair.now, &board));
        pair.run_a_minute();
        assert_eq!(pair.old.kind(&board), Some(Kind::DELETED));
        assert_eq!(pair.new.unreadable_by(LINK).count(), 0);
    }
}

/// An older peer closes the link if it cannot restore a delta with runs.
#[test]
fn a_delta_with_moves_has_no_runs() {
    let mut doc = Doc::new(id(0, 0));
    doc.transact(0, |tx| tx.put("title", "Week"));
    let since = doc.version().clone();
    doc.transact(0, |tx| tx.list("numbers").push_all(0..200));
    assert!(AnyDoc::with_runs(Kind::DOC, &doc.delta_since(&since)).is_some());
    doc.transact(0, |tx| tx.enable_moves());
    assert!(AnyDoc::with_runs(Kind::DOC, &doc.delta_since(&since)).is_none());
}
