//! Random edits of every kind of document. There are few keys, so writers keep overwriting and removing each other's values.

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ObjType, ROOT, ReadDoc};
use crdt::counter::PnCounter;
use crdt::doc::{AnyDoc, Tx};
use crdt::map::OrMap;
use crdt::register::MvRegister;
use crdt::set::AwSet;
use crdt::sync::{DocId, Kind};
use crdt::testkit::edit_doc;
use crdt::yjs::YjsDoc;
use crdt::{Crdt, Doc, ReplicaId, Replicated, VersionVector};
use crdt_sim::network::Workload;
use yrs::updates::decoder::Decode;
use yrs::{GetString, Map, Text, Transact};

/// What a document holds.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Sort {
    /// A few registers, like the form of the demo.
    Form,
    /// A text with marks, which is often trimmed.
    Notes,
    /// Every type of container, with a kept history.
    Everything,
    /// Cards that move between lists and to the trash.
    Board,
    Typed,
    Yjs,
    Automerge,
}

impl Sort {
    pub(crate) const ALL: [Sort; 7] =
        [Sort::Form, Sort::Notes, Sort::Everything, Sort::Board, Sort::Typed, Sort::Yjs, Sort::Automerge];

    pub(crate) fn kind(self) -> Kind {
        match self {
            Sort::Form | Sort::Notes | Sort::Everything | Sort::Board => Kind::DOC,
            Sort::Typed => Kind::TYPED,
            Sort::Yjs => Kind::YJS,
            Sort::Automerge => Kind::AUTOMERGE,
        }
    }

    pub(crate) fn edit(self, doc: &mut AnyDoc, author: ReplicaId, now: u64, random: u64) {
        let [what, a, b, c, chore, ..] = random.to_le_bytes();
        if chore % 8 == 0 && self != Sort::Form {
            // A daemon with a retention period erases deleted content, and writes no event for that.
            doc.trim(&doc.version().clone());
        }
        match (self, doc) {
            (Sort::Form, AnyDoc::Doc(doc)) => doc.transact(now, |tx| edit_form(tx, what, a, b)),
            (Sort::Notes, AnyDoc::Doc(doc)) => {
                let what = [0, 0, 4, 4, 22][usize::from(what % 5)];
                doc.transact(now, |tx| edit_doc(tx, what, 0, b, c));
            }
            (Sort::Everything, AnyDoc::Doc(doc)) => {
                doc.keep_history();
                doc.transact(now, |tx| edit_doc(tx, what, a, b, c));
            }
            (Sort::Board, AnyDoc::Doc(doc)) => edit_board(doc, now, what, a, b),
            (Sort::Typed, AnyDoc::Typed(doc)) => {
                doc.update(now, |poll: &mut Poll, cx| poll.edit(cx, what, a)).unwrap();
            }
            (Sort::Yjs, AnyDoc::Yjs(doc)) => edit_yjs(doc, author, what, a, b),
            (Sort::Automerge, AnyDoc::Automerge(doc)) => doc.edit(|doc| edit_automerge(doc, what, a, b)),
            (_, other) => panic!("{other:?} is not a document for {self:?}"),
        }
    }
}

/// All that a reader can see of a document.
pub(crate) fn view(doc: &AnyDoc) -> String {
    match doc {
        AnyDoc::Doc(doc) => format!("{} {:?} {:?}", doc.value(), doc.to_delta("k"), doc.trash()),
        AnyDoc::Typed(doc) => doc.view(Poll::view).unwrap(),
        // Yjs does not record the class of a root, so a text that has been emptied can read as an empty array.
        AnyDoc::Yjs(_) => doc.value().to_string().replace(r#""text":[]"#, r#""text":"""#),
        other => other.value().to_string(),
    }
}

/// Gives the documents of a simulation these sorts, in turn.
pub(crate) struct Sorts<'a>(pub(crate) &'a [Sort]);

impl Sorts<'_> {
    fn of(&self, name: &DocId) -> Sort {
        let number: usize = name.as_str().trim_start_matches("doc-").parse().unwrap();
        self.0[number % self.0.len()]
    }
}

impl Workload for Sorts<'_> {
    type Doc = AnyDoc;

    fn kind(&self, name: &DocId) -> Kind {
        self.of(name).kind()
    }

    fn edit(&self, name: &DocId, doc: &mut AnyDoc, author: ReplicaId, now: u64, random: u64) {
        self.of(name).edit(doc, author, now, random);
    }

    fn small_cache(&self) -> usize {
        // Loading an automerge document again for each delta would take most of the time of all runs.
        if self.0.contains(&Sort::Automerge) { 512 << 10 } else { 64 << 10 }
    }

    fn set_author(&self, doc: &mut AnyDoc, author: ReplicaId) {
        doc.set_author(author);
    }

    fn view(&self, doc: &AnyDoc) -> String {
        view(doc)
    }
}

fn key(choice: u8) -> &'static str {
    ["title", "owner", "state"][usize::from(choice % 3)]
}

fn edit_form(tx: &mut Tx<'_>, what: u8, a: u8, b: u8) {
    match what % 8 {
        0 => tx.remove(key(a)),
        1 => tx.counter("votes").add(1),
        _ => tx.put(key(a), i64::from(b)),
    }
}

fn edit_board(doc: &mut Doc, now: u64, what: u8, a: u8, b: u8) {
    if !doc.is_declared() {
        return doc.transact(now, |tx| tx.declare());
    }
    let [from, to] = if a.is_multiple_of(2) { ["todo", "done"] } else { ["done", "todo"] };
    let index = usize::from(b % 3);
    let card = doc.container_id(&format!("/{from}/{index}"));
    let trashed = doc.trashed_before(doc.version()).pop();
    // A move can fail, for example if a card's old list is gone. That is no edit.
    doc.transact(now, |tx| match (what % 8, card, trashed) {
        (0 | 1, Some(card), _) => _ = tx.list(to).move_here(0, &card),
        (2, Some(card), _) => _ = tx.move_to_trash(&card),
        (3, _, Some(card)) => _ = tx.restore_from_trash(&card),
        (4, _, Some(card)) => _ = tx.delete_from_trash(&card),
        (5 | 6, Some(_), _) => tx.list(from).map(index).unwrap().put("title", i64::from(b)),
        _ => tx.list(from).push_map().text("notes").insert(0, "new"),
    });
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Poll {
    /// Large values, so that snapshots keep replacing the log.
    banner: MvRegister<String>,
    votes: OrMap<u8, PnCounter>,
    tags: AwSet<u8>,
}

impl Poll {
    fn edit(&mut self, cx: &mut crdt::dots::Cx, what: u8, a: u8) {
        let key = a % 3;
        match what % 6 {
            0 => self.votes.update(key, cx, |votes, cx| votes.add(1, cx)),
            1 => _ = self.votes.remove(&key, cx),
            2 => self.tags.insert(key, cx),
            3 => _ = self.tags.remove(&key, cx),
            _ => self.banner.set(format!("{a:>3000}"), cx),
        }
    }

    fn view(&self) -> String {
        let banners = Vec::from_iter(self.banner.iter().map(|banner| banner.trim()));
        let votes = Vec::from_iter(self.votes.iter().map(|(key, votes)| (key, votes.get())));
        format!("{banners:?} {votes:?} {:?}", Vec::from_iter(self.tags.iter()))
    }
}

/// Edits as a client of this replica would.
fn edit_yjs(doc: &mut YjsDoc, author: ReplicaId, what: u8, a: u8, b: u8) {
    let client = yrs::Doc::with_client_id(u64::from(crc32fast::hash(author.as_bytes())));
    let (form, text) = (client.get_or_insert_map("form"), client.get_or_insert_text("text"));
    let all = yrs::Update::decode_v1(&doc.update_since(&VersionVector::new())).unwrap();
    client.transact_mut().apply_update(all).unwrap();

    let mut tx = client.transact_mut();
    let letters = text.get_string(&tx).len() as u32;
    match what % 5 {
        0 => _ = form.remove(&mut tx, key(a)),
        1 if letters > 0 => text.remove_range(&mut tx, u32::from(a) % letters, 1),
        2 => text.insert(&mut tx, u32::from(a) % (letters + 1), "ab"),
        _ => _ = form.insert(&mut tx, key(a), f64::from(b)),
    }
    assert_eq!(doc.take_whole(&tx.encode_update_v1()), Ok(true));
}

fn edit_automerge(doc: &mut AutoCommit, what: u8, a: u8, b: u8) {
    let list = doc.get(ROOT, "list").unwrap().map(|(_, list)| list);
    match (what % 5, list) {
        (0, _) => doc.delete(ROOT, key(a)).unwrap(),
        (1, Some(list)) if doc.length(&list) > 0 => doc.delete(&list, 0).unwrap(),
        (2, Some(list)) => doc.insert(&list, 0, i64::from(b)).unwrap(),
        (2, None) => _ = doc.put_object(ROOT, "list", ObjType::List).unwrap(),
        _ => doc.put(ROOT, key(a), i64::from(b)).unwrap(),
    }
}
