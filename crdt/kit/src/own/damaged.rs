//! [`Damaged`] tests slightly corrupt changes and files. Each must be rejected, or behave like a valid one.

use std::collections::BTreeSet;
use std::fmt::Debug;

use crdt::codec::{from_bytes, seal, to_bytes};
use crdt::counter::{BoundedCounter, PnCounter};
use crdt::dots::{DotStore, RemovalLog};
use crdt::log::Log;
use crdt::map::OrMap;
use crdt::replica::{Change, Replica};
use crdt::set::AwSet;
use crdt::testkit::{Codec, Edited, Model, Ops, Pick, damaged};
use crdt::tree::Tree;
use crdt::{Dot, VersionVector};

use super::{id, same};

type Map = OrMap<u8, (AwSet<u8>, PnCounter)>;
type Value = (Map, (BoundedCounter<-3>, (Log<u8>, Tree<()>)));

#[derive(Clone)]
pub(crate) struct Damaged(Replica<Value>);

/// Strips a file's header and checksum. The checksum would otherwise stop all corruption before it reaches the decoders.
pub(super) fn content(file: &[u8]) -> &[u8] {
    &file[5..file.len() - 4]
}

/// Decodes the [`content`] of a file, and asserts that accepted bytes are canonical.
pub(super) fn read<T: Edited>(me: u8, bytes: &[u8]) -> Result<Replica<T>, String> {
    let read: Replica<T> = Codec::from_bytes(me, &seal(b"CRDR", 2, bytes))?;
    assert_eq!(content(&read.save()), bytes, "a non-canonical encoding was accepted");
    assert!(has_no_dot_twice(read.value()), "a value with a duplicate dot was accepted");
    Ok(read)
}

/// Returns copies of `bytes` with `fault` applied at every fourth position, one position per copy.
fn slips(bytes: &[u8], fault: u8) -> impl Iterator<Item = Vec<u8>> {
    (0..=255)
        .take(bytes.len())
        .skip(usize::from(fault / 64))
        .step_by(4)
        .map(move |at| damaged(bytes, [at, fault]))
}

fn has_no_dot_twice(store: &impl DotStore) -> bool {
    let (mut dots, mut is_new) = (BTreeSet::new(), true);
    store.for_each_dot(&mut |dot| is_new &= dots.insert(dot));
    is_new
}

/// If the bytes decode as a change, checks that a replica can still be saved and loaded after applying it.
fn take(bytes: &[u8]) {
    let Ok(change) = Change::<Value>::from_bytes(bytes) else { return };
    let mut replica = Replica::new(id(0));
    replica.apply(&change);
    assert_eq!(
        read::<Value>(0, content(&replica.save())).err(),
        None,
        "after {bytes:?}, which is {change:?}"
    );
}

/// Whether the two values are equal or print differently. A failure report must be able to show a difference.
fn tells<T: PartialEq + Debug>(a: &T, b: &T) -> bool {
    a == b || format!("{a:?}") != format!("{b:?}")
}

impl Model for Damaged {
    /// An edit, and the corruption to apply to the encodings.
    type Command = ([u8; 5], u8);
    type View = <Value as Edited>::Shown;

    fn new(me: u8) -> Self {
        Damaged(Model::new(me))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Self::Command {
        let [a, b, c, d, fault] = self.0.command(pick);
        ([a, b, c, d, 0], fault)
    }

    fn edit(&mut self, now: u64, (edit, fault): &Self::Command) {
        let change = self.0.prepare(now, edit);
        slips(&change.to_bytes(), *fault).for_each(|bytes| take(&bytes));
        slips(&self.0.delta_since(&VersionVector::new()).to_bytes(), *fault).for_each(|bytes| take(&bytes));
        slips(content(&self.0.save()), *fault).for_each(|bytes| drop(read::<Value>(0, &bytes)));
        let version = to_bytes(self.0.seen().version());
        let mut versions = slips(&version, *fault).flat_map(|bytes| from_bytes::<VersionVector>(&bytes));
        assert!(versions.all(|version| version.iter().all(|(_, seq)| (1..=Dot::MAX_SEQ).contains(&seq))));
        // A map that is decoded outside a replica gets no later validation, so its own decoder must reject duplicate dots.
        let alone = to_bytes(&self.0.value().0);
        let mut maps = slips(&alone, *fault).flat_map(|bytes| from_bytes::<Map>(&bytes));
        assert!(maps.all(|map| has_no_dot_twice(&map)));
    }

    fn merge(&mut self, other: &Self) {
        let (a, b) = (&self.0, &other.0);
        assert!(tells(a.value(), b.value()) && tells(a.seen().version(), b.seen().version()));
        assert!(tells(a.removals().removed(), b.removals().removed()));
        self.0.merge(&other.0);
    }

    fn view(&self) -> Self::View {
        self.0.view()
    }

    fn invariant(&self) -> Result<(), String> {
        let mut again = RemovalLog::default();
        self.0.removals().iter().for_each(|(by, ended)| again.record(by, ended.clone()));
        same!(again.removed(), self.0.removals().removed());
        self.0.invariant()
    }
}
