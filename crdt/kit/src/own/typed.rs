//! [`Typed`] checks a document's text against the slow reference implementation of FugueMax.

use std::ops::Range;

use crdt::testkit::{Codec, Deltas, Event, FugueMax, FugueOp, History, Model, Pick, Spec, reach_if};
use crdt::{Delta, Doc, Dot, ReplicaId, VersionVector};

const SAME_PLACE: &str = "two replicas typed at the same index concurrently";
const INTO_DELETED: &str = "a replica typed into a range that another deleted concurrently";

/// A document with one text in it.
#[derive(Clone)]
pub(crate) struct Typed(Doc);

/// Returns the range that a command deletes in a text of `chars` characters, and the text that replaces it.
fn meant([what, pos, len]: [u8; 3], chars: usize) -> (Range<usize>, &'static str) {
    let pos = usize::from(pos) % (chars + 1);
    match what % 8 {
        1 | 7 => (pos..(pos + 1 + usize::from(len % 4)).min(chars), ""),
        2 => (pos..(pos + 1).min(chars), "x"),
        what => (pos..pos, ["a", "é", "👋\n", "word"][usize::from(what + len % 4) % 4]),
    }
}

impl Model for Typed {
    type Command = [u8; 3];
    type View = String;
    const SITUATIONS: &[&str] = &[SAME_PLACE, INTO_DELETED];

    fn new(me: u8) -> Self {
        Typed(<Doc as Model>::new(me))
    }

    fn command(&self, pick: &mut Pick<'_>) -> [u8; 3] {
        [(); 3].map(|()| pick.byte())
    }

    fn edit(&mut self, now: u64, command: &[u8; 3]) {
        self.0.transact(now, |tx| {
            let mut text = tx.text("t");
            let (range, typed) = meant(*command, text.len());
            text.replace(range, typed);
        });
    }

    fn merge(&mut self, other: &Self) {
        Model::merge(&mut self.0, &other.0);
    }

    fn sender(&self) -> impl Fn(&mut Self) {
        let send = Model::sender(&self.0);
        move |other| send(&mut other.0)
    }

    fn view(&self) -> String {
        self.0.text("t").map(ToString::to_string).unwrap_or_default()
    }

    fn reborn(&mut self, me: u8) {
        Model::reborn(&mut self.0, me);
    }
}

impl Deltas for Typed {
    type Version = VersionVector;
    type Delta = Delta;

    fn version(&self) -> VersionVector {
        Deltas::version(&self.0)
    }

    fn delta_since(&self, since: &VersionVector) -> Delta {
        Deltas::delta_since(&self.0, since)
    }

    fn apply_delta(&mut self, delta: &Delta) {
        Deltas::apply_delta(&mut self.0, delta);
    }
}

impl Codec for Typed {
    fn to_bytes(&self) -> Vec<u8> {
        self.0.save()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        <Doc as Codec>::from_bytes(me, bytes).map(Typed)
    }
}

/// The range that an edit deletes, and whether it types there.
type Splice = (Range<usize>, bool);

fn note_situations((at, types): &Splice, (other, other_types): &Splice) {
    reach_if(*types && *other_types && at.start == other.start && at.start > 0, SAME_PLACE);
    reach_if(*types && other.start < at.start && at.start < other.end, INTO_DELETED);
}

impl Spec for Typed {
    /// Replays every edit with FugueMax on the text that its author saw.
    fn spec(history: &History<'_, [u8; 3]>) -> String {
        let mut all: Vec<(&Event<[u8; 3]>, Dot, FugueOp)> = Vec::new();
        let mut edits: Vec<(&Event<[u8; 3]>, String, Splice)> = Vec::new();
        for event in history.events() {
            let mut text = FugueMax::new();
            for (_, dot, op) in all.iter().filter(|(other, ..)| event.saw(other)) {
                text.apply(*dot, op);
            }
            let chars = text.text().chars().count();
            let (range, typed) = meant(event.command, chars);
            // Indexes can only be compared between edits of the same text.
            let edit = (range.clone(), !typed.is_empty());
            for (_, _, other) in
                edits.iter().filter(|(other, saw, _)| !event.saw(other) && *saw == text.text())
            {
                note_situations(&edit, other);
                note_situations(other, &edit);
            }
            edits.push((event, text.text(), edit));
            // The reference only requires that later events have greater sequence numbers.
            let author = ReplicaId::from_u128(u128::from(event.me) + 1);
            let mut done = |op: Option<FugueOp>, text: &mut FugueMax| {
                let dot = Dot::new(author, all.len() as u64 + 1);
                if let Some(op) = op
                    && text.apply(dot, &op)
                {
                    all.push((event, dot, op));
                }
            };
            // New text goes behind the first replaced character. If that is the only one and the new text
            // starts with it, it stays.
            let first = text.text().chars().nth(range.start).filter(|_| !range.is_empty());
            let stays = range.len() == 1 && first == typed.chars().next();
            let mut at = range.start + usize::from(first.is_some());
            for value in typed.chars().skip(usize::from(stays)) {
                done(Some(text.insert(at, value)), &mut text);
                at += 1;
            }
            for _ in 1..range.len() {
                done(text.delete(at), &mut text);
            }
            if first.is_some() && !stays {
                done(text.delete(range.start), &mut text);
            }
        }
        let mut text = FugueMax::new();
        for (_, dot, op) in &all {
            text.apply(*dot, op);
        }
        text.text()
    }
}
