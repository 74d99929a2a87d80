//! Finds the documents that differ between two large repositories, without naming the others.
//!
//! Each side keeps an [`Index`]: a trie over a hash of each document's name, in which every node knows the
//! sum over the documents below it. Two ranges are equal if their sums are. If they differ, one side sends
//! the sums of the sixteen parts of the range ([`Message::Parts`]); for each part that differs, the other
//! answers with the sums of its parts or, if few documents are left, with their hashes ([`Message::Items`]).
//! Documents that are missing or differ are then named, and the rest of the protocol exchanges their
//! versions. (Range-based set reconciliation, Meyer 2023, with prefixes as ranges.)
//!
//! Every answer is computed from the message and the current documents: no state is kept between messages, so
//! nothing can get out of step. A message has at most [`MAX_ENTRIES`] entries.
//!
//! The hashes are fast, not cryptographic: somebody who can write documents can make two different
//! repositories look equal. Such a difference is found as soon as either document changes.

use crate::frame::{Digest, Frame};
use crate::sketch::{Estimate, Sketch, cells_for, decode, more_cells};

pub use crate::index::{Index, Item, MAX_ENTRIES, Message, Prefix, Total, VersionHash};

/// The answers to a message; documents that must be named are added to `named`.
pub fn answer(index: &Index, message: &Message, named: &mut Vec<Item>) -> Vec<Message> {
    match message {
        Message::Parts { prefix, parts } => {
            index.differing(*prefix, parts).into_iter().map(|part| index.describe(part)).collect()
        }
        Message::Items { prefix, hashes } if !hashes.is_empty() && index.is_large(*prefix) => {
            vec![index.describe(*prefix)]
        }
        Message::Items { prefix, hashes } => {
            let (ours, theirs) = index.compare(*prefix, hashes);
            named.extend(ours);
            if theirs.is_empty() { vec![] } else { vec![Message::Lacks { prefix: *prefix, hashes: theirs }] }
        }
        Message::Lacks { prefix, hashes } => {
            named.extend(index.items(*prefix).into_iter().filter(|item| hashes.contains(&item.hash())));
            vec![]
        }
    }
}

/// The cost for two repositories to find their differences.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Cost {
    /// The size of all frames, in both directions.
    pub bytes: usize,
    /// How many times a side had to wait for the other's answer; two of these are a round trip.
    pub turns: usize,
    /// The number of documents that either side then names.
    pub named: usize,
}

/// Reconciles two indexes as two nodes would; returns the documents that each side would name, and the cost.
///
/// ```
/// # use crdt::sync::Kind;
/// # use crdt::sync::reconcile::{Index, Item, Message, Prefix, VersionHash, answer, simulate};
/// # let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
/// let (mut a, mut b) = (Index::default(), Index::default());
/// (0..1_000).for_each(|n| a.set(item(n)));
/// (1..1_000).for_each(|n| b.set(item(n)));
///
/// let (of_a, of_b, _) = simulate(&a, &b);
/// assert_eq!((of_a, of_b), (vec![item(0)], vec![]));
/// ```
pub fn simulate(a: &Index, b: &Index) -> (Vec<Item>, Vec<Item>, Cost) {
    let sides = [a, b];
    let mut named: [Vec<Item>; 2] = Default::default();
    let mut cost = Cost { bytes: 2 * digest(None), turns: 1, named: 0 };
    let mut who = 1;
    let mut messages = if a.fingerprint() == b.fingerprint() {
        vec![]
    } else {
        b.opening().into_iter().map(|prefix| b.describe(prefix)).collect()
    };
    while !messages.is_empty() {
        cost.bytes += messages.iter().map(|message| size(&Frame::Reconcile(message.clone()))).sum::<usize>();
        cost.turns += 1;
        who = 1 - who;
        let (index, mine) = (sides[who], &mut named[who]);
        messages = messages.iter().flat_map(|message| answer(index, message, mine)).collect();
    }
    named.iter_mut().for_each(|items| {
        items.sort_unstable();
        items.dedup();
    });
    let [a, b] = named;
    cost.named = a.len() + b.len();
    (a, b, cost)
}

/// Finds the differences as two nodes of one fleet would; `None` if they would use ranges.
///
/// ```
/// use crdt::sync::reconcile::{Item, VersionHash, simulate_sketch};
/// use crdt::sync::sketch::Sketch;
/// use crdt::sync::{Fleet, Kind};
/// let item = |n: u32| Item::new(&format!("doc-{n}").parse().unwrap(), Kind::DOC, VersionHash::default());
/// let (mut a, mut b) = (Sketch::new(Fleet::of("x")), Sketch::new(Fleet::of("x")));
/// (0..1_000).for_each(|n| a.add(item(n)));
/// (10..1_000).for_each(|n| b.add(item(n)));
/// let cost = simulate_sketch(&a, &b).unwrap();
/// assert_eq!(cost.named, 10);
/// ```
pub fn simulate_sketch(a: &Sketch, b: &Sketch) -> Option<Cost> {
    let mut cost = Cost { bytes: digest(None) + digest(Some(b.estimate())), turns: 1, named: 0 };
    if a.cells() == b.cells() {
        return Some(cost); // the fingerprints are equal too
    }
    let mut cells = cells_for(a.estimate().differing(&b.estimate()));
    let mut sent = 0;
    loop {
        let (ours, theirs) = (a.cells().get(..cells)?, b.cells().get(..cells)?);
        let more = ours.get(sent..).unwrap_or_default().to_vec();
        cost.bytes += size(&Frame::Cells { from: sent as u64, cells: more });
        cost.turns += 1;
        if let Some(ranges) = decode(a.fleet(), ours, theirs) {
            cost.named = ranges.len();
            return Some(cost);
        }
        sent = cells;
        cells += more_cells(cells);
        cost.bytes += size(&Frame::RequestCells { from: sent as u64, count: (cells - sent) as u64 });
        cost.turns += 1;
    }
}

fn size(frame: &Frame) -> usize {
    frame.to_bytes().len()
}

fn digest(estimate: Option<Estimate>) -> usize {
    size(&Frame::Digest(Digest { hash: [0; 16], cursor: 0, estimate }))
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;
    use std::sync::Arc;

    use crdt_core::ReplicaId;
    use crdt_core::codec::{Reader, Writer};
    use proptest::prelude::*;

    use super::*;
    use crate::index::catalogue::{self, Catalogue};
    use crate::{DocId, Fleet, Kind, Lane};

    fn item(doc: usize, version: u64) -> Item {
        Item::new(
            &format!("doc-{doc}").parse().unwrap(),
            Kind::DOC,
            VersionHash::of(&[(ReplicaId::from_u128(1), version + 1)].into_iter().collect()),
        )
    }

    #[derive(Debug)]
    struct Rows(Vec<catalogue::Entry>);

    impl Catalogue for Rows {
        fn find(&self, doc: &DocId) -> std::io::Result<Option<catalogue::Entry>> {
            Ok(self.0.iter().find(|row| row.0 == *doc).cloned())
        }
        fn between(&self, _: &str, places: RangeInclusive<u64>) -> std::io::Result<Vec<catalogue::Entry>> {
            Ok(self.0.iter().filter(|row| places.contains(&row.0.name_hash())).cloned().collect())
        }
        fn beginning(&self, prefix: &str, _: &str) -> std::io::Result<catalogue::Page> {
            Ok((self.0.iter().filter(|row| row.0.as_str().starts_with(prefix)).cloned().collect(), None))
        }
    }

    fn index(docs: &[(usize, u64)]) -> Index {
        let mut index = Index::default();
        docs.iter().for_each(|(doc, version)| index.set(item(*doc, *version)));
        index
    }

    proptest! {
        #[test]
        fn exactly_what_differs_is_named(
            docs in prop::collection::btree_map(0usize..4_000, 0u64..2, 0..400),
            other in prop::collection::btree_map(0usize..4_000, 0u64..3, 0..60),
        ) {
            let a: Vec<(usize, u64)> = docs.clone().into_iter().collect();
            let mut theirs = docs.clone();
            theirs.extend(other);
            let b: Vec<(usize, u64)> = theirs.into_iter().collect();
            let only = |x: &[(usize, u64)], y: &[(usize, u64)]| {
                let mut items: Vec<Item> =
                    x.iter().filter(|d| !y.contains(d)).map(|(d, v)| item(*d, *v)).collect();
                items.sort_unstable();
                items
            };
            let (of_a, of_b, _) = simulate(&index(&a), &index(&b));
            prop_assert_eq!(of_a, only(&a, &b));
            prop_assert_eq!(of_b, only(&b, &a));
        }

        #[test]
        fn the_order_of_changes_does_not_matter(
            mut docs in prop::collection::vec((0usize..200, 0u64..9), 0..200),
        ) {
            let mut last = docs.clone();
            last.reverse();
            last.sort_by_key(|d| d.0);
            last.dedup_by_key(|d| d.0);
            let fingerprint = index(&docs).fingerprint();
            docs.sort_by_key(|d| d.0);
            prop_assert_eq!(index(&docs).fingerprint(), fingerprint);
            prop_assert_eq!(index(&last).fingerprint(), fingerprint);
        }

        /// The other side cannot tell whether a document is in memory or only on disk.
        #[test]
        fn documents_on_disk_reconcile_like_those_in_memory(
            docs in prop::collection::btree_map(0usize..4_000, 0u64..4, 0..400),
            other in prop::collection::btree_map(0usize..4_000, 1u64..4, 0..60),
            woken in 0usize..400,
        ) {
            let entry = |(doc, version): (&usize, &u64)| -> catalogue::Entry {
                let version = [(ReplicaId::from_u128(1), *version + 1)].into_iter().collect();
                (format!("doc-{doc}").parse().unwrap(), Kind::DOC, version)
            };
            let disk = Rows(docs.iter().map(entry).collect());
            let items: Vec<Item> = disk.0.iter().filter_map(catalogue::item).collect();
            let (mut here, mut there) = (Index::default(), Index::default());
            items.iter().for_each(|item| here.set(*item));
            there.allow_on_disk("", &(Arc::new(disk) as Arc<dyn Catalogue>));
            items.iter().for_each(|item| there.move_to_disk(*item));
            items.iter().take(woken).for_each(|item| there.move_to_memory(*item));
            prop_assert_eq!((here.len(), here.fingerprint()), (there.len(), there.fingerprint()));
            prop_assert_eq!(there.on_disk(), items.len().saturating_sub(woken));
            let mut theirs = docs.clone();
            theirs.extend(other);
            let mut peer = Index::default();
            theirs.iter().map(entry).filter_map(|entry| catalogue::item(&entry)).for_each(|item| peer.set(item));
            prop_assert_eq!(simulate(&here, &peer), simulate(&there, &peer));
            prop_assert_eq!(simulate(&peer, &here), simulate(&peer, &there));
        }

        #[test]
        fn any_bytes_are_a_message_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let slot: Vec<(usize, u64)> = (0..300).map(|d| (d, 0)).collect();
            let mut r = Reader::new(&bytes, &[]);
            if let Ok(message) = Message::read(&mut r) {
                let mut w = Writer::new();
                message.write(&mut w);
                let read = bytes.len() - r.remaining();
                prop_assert_eq!(&w.into_body()[..], &bytes[..read]);
                let answers = answer(&index(&slot), &message, &mut Vec::new());
                prop_assert!(answers.len() <= 16);
            }
        }
    }

    #[test]
    fn a_hundred_of_many_cost_little() {
        let mut docs: Vec<(usize, u64)> = (0..20_000).map(|d| (d, 0)).collect();
        let a = index(&docs);
        docs.iter_mut().step_by(200).for_each(|d| d.1 = 1);
        let (_, _, cost) = simulate(&a, &index(&docs));
        assert_eq!(cost.named, 200);
        assert!(cost.bytes < 60_000 && cost.turns <= 8, "{cost:?}");
    }

    /// A hundred documents of a million in eight lanes, compared by two daemons of a fleet. With cells in
    /// their earlier form, nearly each time some lane had too few of them. Equal documents cancel out, so
    /// they are left out here.
    #[test]
    fn eight_lanes_take_one_round_trip_and_ten_kilobytes() {
        for time in 0..100 {
            let mut lanes = vec![[0; 2].map(|_| Sketch::new(Fleet::of("secret"))); 8];
            for n in 0..100 {
                let doc: DocId = format!("doc-{time}-{n}").parse().unwrap();
                let sides = lanes[usize::from(Lane::of(&doc, 8))].iter_mut();
                for (seq, side) in (1..).zip(sides) {
                    let version = [(crdt_core::ReplicaId::from_u128(1), seq)].into_iter().collect();
                    side.add(Item::new(&doc, Kind::DOC, VersionHash::of(&version)));
                }
            }
            let costs: Vec<Cost> = lanes.iter().map(|[a, b]| simulate_sketch(a, b).unwrap()).collect();
            assert_eq!(costs.iter().map(|cost| cost.named).sum::<usize>(), 100);
            assert!(costs.iter().all(|cost| cost.turns == 2), "{time}: {costs:?}");
            assert!(costs.iter().map(|cost| cost.bytes).sum::<usize>() <= 10_000, "{time}: {costs:?}");
        }
    }
}
