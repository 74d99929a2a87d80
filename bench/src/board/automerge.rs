//! automerge 0.12: a list of maps.

use automerge::transaction::Transactable;
use automerge::{ActorId, AutoCommit, AutomergeError, Change, ObjId, ObjType, ROOT, ReadDoc};

use super::Board;
use super::history::{Card, Edit, Transaction};
use crate::random::id;

pub(super) struct Cards {
    doc: AutoCommit,
    list: ObjId,
    seen: usize,
}

fn actor(agent: usize) -> ActorId {
    ActorId::from([id(agent).to_be_bytes(), id(agent + (1 << 32)).to_be_bytes()].concat())
}

impl Cards {
    fn map(&self, card: usize) -> Option<ObjId> {
        Some(self.doc.get(&self.list, card).ok()??.1)
    }

    fn edit(&mut self, edit: &Edit) -> Result<(), AutomergeError> {
        match edit {
            Edit::Add(card) => {
                let map = self.doc.insert_object(&self.list, self.doc.length(&self.list), ObjType::Map)?;
                self.doc.put(&map, "title", card.title.as_str())?;
                let text = self.doc.put_object(&map, "text", ObjType::Text)?;
                self.doc.splice_text(&text, 0, 0, &card.text)?;
                self.doc.put(&map, "done", card.done)?;
                let tags = self.doc.put_object(&map, "tags", ObjType::List)?;
                card.tags.iter().zip(0..).try_for_each(|(tag, i)| self.doc.insert(&tags, i, tag.as_str()))
            }
            Edit::Insert { card, pos, text } => self.doc.splice_text(self.open(*card), *pos, 0, text),
            Edit::SetDone { card, done } => self.doc.put(self.map(*card).expect("a card"), "done", *done),
            Edit::SetOpened(time) => self.doc.put(ROOT, "opened", *time),
        }
    }
}

impl Board for Cards {
    type Text = ObjId;

    fn write<'a>(transactions: impl Iterator<Item = &'a Transaction>) -> Vec<Vec<u8>> {
        let mut doc = AutoCommit::new().with_actor(actor(0));
        let list = doc.put_object(ROOT, "cards", ObjType::List).expect("a list");
        let mut cards = Cards { doc, list, seen: 0 };
        for Transaction { agent, edits, .. } in transactions {
            cards.doc.set_actor(actor(*agent));
            edits.iter().try_for_each(|edit| cards.edit(edit)).expect("a valid edit");
            cards.doc.commit();
        }
        vec![cards.doc.save()]
    }

    fn load(_format: &str, bytes: &[u8], agent: usize) -> Self {
        let doc = AutoCommit::load(bytes).expect("a document").with_actor(actor(agent));
        let (_, list) = doc.get(ROOT, "cards").expect("a document").expect("a list");
        Cards { doc, list, seen: 0 }
    }

    fn card(&self, index: usize) -> Option<Card> {
        let map = self.map(index)?;
        let field = |key: &str| self.doc.get(&map, key).ok()?;
        let tags = self.doc.list_range(field("tags")?.1, ..);
        Some(Card {
            title: field("title")?.0.into_string().ok()?,
            text: self.doc.text(field("text")?.1).ok()?,
            done: field("done")?.0.as_bool()?,
            tags: tags.filter_map(|tag| tag.value.into_value().into_string().ok()).collect(),
        })
    }

    fn read_all(&self) -> impl Sized {
        self.doc.hydrate(ROOT, None)
    }

    fn open(&self, card: usize) -> ObjId {
        let map = self.map(card).expect("a card");
        self.doc.get(map, "text").expect("a map").expect("a text").1
    }

    fn keystroke(&mut self, text: &ObjId, pos: usize, letter: &str) -> Vec<u8> {
        self.doc.splice_text(text, pos, 0, letter).expect("a position");
        self.doc.commit();
        self.doc.get_last_local_change().expect("a change").raw_bytes().to_vec()
    }

    fn watch(&mut self) {
        self.doc.update_diff_cursor();
    }

    fn apply(&mut self, message: &[u8]) {
        let change = Change::from_bytes(message.to_vec()).expect("a change");
        self.doc.apply_changes([change]).expect("a change that fits");
        self.seen += self.doc.diff_incremental().len();
    }

    fn seen(&self) -> usize {
        self.seen
    }
}
