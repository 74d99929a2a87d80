//! `Arbitrary` for [`Delta`]: concurrent edits of the counters and of one text of a `Doc`.
//!
//! Only this crate may implement the trait, and it cannot call `Doc`. It therefore writes the body of the delta
//! itself, as `docs/internals/formats.md` specifies it. A property test in `crdt-testkit` checks that documents accept
//! it.

use ::arbitrary::{Arbitrary, Result, Unstructured};

use crate::codec::{Encode, Writer};
use crate::delta::Delta;
use crate::id::{Dot, ReplicaId, Span};
use crate::replica::Replica;
use crate::traits::StateCrdt;
use crate::types::counter::PnCounter;
use crate::types::map::OrMap;

/// The root of a document. Each key is the type of a container and its name.
type Root = OrMap<(u8, String), PnCounter>;

const HAS_STATE: u8 = 1;
const HAS_TEXTS: u8 = 2;
const COUNTER: u8 = 4;
const INSERT_INTO_EMPTY_TEXT: u8 = 12;
const DELETE_ONE: u8 = 5;

/// One replica's edits of the text: it inserts a string, and may delete its first character.
struct Typing {
    first: Dot,
    inserted: String,
    deleted: u64,
}

impl Typing {
    fn new(first: Dot, bytes: &mut Unstructured<'_>) -> Result<Self> {
        let chars = bytes.int_in_range(1..=8)?;
        let inserted = (0..chars).map(|_| bytes.arbitrary::<char>()).collect::<Result<_>>()?;
        Ok(Typing { first, inserted, deleted: bytes.int_in_range(0..=1)? })
    }

    /// All events of the replica, including those before the first character.
    fn span(&self) -> Span {
        let events = self.inserted.chars().count() as u64 + self.deleted;
        Span { replica: self.first.replica, after: 0, to: self.first.seq - 1 + events }
    }

    /// Each operation follows the number of events since the previous one.
    fn encode(&self, w: &mut Writer) {
        w.u64(1 + self.deleted);
        w.u64(self.first.seq - 1);
        w.u8(INSERT_INTO_EMPTY_TEXT);
        w.str(&self.inserted);
        if self.deleted > 0 {
            w.u64(0);
            w.u8(DELETE_ONE);
            w.dot(self.first);
        }
    }
}

impl<'a> Arbitrary<'a> for Delta {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        let mut merged = Replica::<Root>::new(ReplicaId::MIN);
        let mut typings = Vec::new();
        for author in (1..=bytes.int_in_range(1..=4)?).map(ReplicaId::from_u128) {
            let mut replica = Replica::<Root>::new(author);
            for now in 0..bytes.int_in_range(1..=4)? {
                let key = (COUNTER, bytes.choose(&["a", "b", "c"])?.to_string());
                let amount = bytes.int_in_range(1..=1_000)?;
                replica.edit_with(now, |root, cx| root.update(key, cx, |count, cx| count.add(amount, cx)));
            }
            merged.merge(&replica);
            typings.push(Typing::new(Dot::new(author, replica.seen().version().get(author) + 1), bytes)?);
        }

        let spans: Vec<Span> = typings.iter().map(Typing::span).collect();
        let mut w = Delta::writer(&spans);
        w.u8(HAS_STATE | HAS_TEXTS);
        spans.iter().for_each(|_| w.u64(0)); // no event has parents of another author
        w.u64(0); // no event outside the delta is needed
        merged.removals().encode(&mut w);
        merged.value().encode(&mut w);
        w.u64(1); // one text,
        w.u64(0); // in the root
        w.str("text");
        typings.iter().for_each(|typing| typing.encode(&mut w));
        Ok(Delta::from_writer(spans, w))
    }
}
