//! The types of `crdt` as subjects of the kit.

mod clocks;
mod conflicts;
mod crowd;
mod damaged;
mod forgetful_doc;
mod forgetting;
mod logs;
mod moves;
mod redone;
mod twins;
mod typed;
mod watched;

use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::dots::DotStore;
use crdt::flag::{DwFlag, EwFlag};
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::matrix::MatrixClock;
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::replica::Replica;
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::testkit::{Edited, Kit, Spec, Subject};
use crdt::tree::Tree;
use crdt::{Doc, ReplicaId, VersionVector};

/// Each type, in small values that begin empty.
///
/// ```
/// assert!(crdt_kit::types().iter().any(|subject| subject.name() == "aw-set"));
/// ```
pub fn types() -> Vec<Subject> {
    fn own<T: Edited>(name: &'static str, about: &'static str) -> Subject {
        Subject::new(name, about, Kit::<Replica<T>>::new().deltas().ops().codec().rollback())
    }
    /// With a specification, too.
    fn meant<T: Edited>(name: &'static str, about: &'static str) -> Subject
    where
        Replica<T>: Spec,
    {
        Subject::new(name, about, Kit::<Replica<T>>::new().deltas().ops().codec().rollback().spec())
    }
    type Deep = OrMap<u8, OrMap<u8, OrMap<u8, AwSet<u8>>>>;
    vec![
        meant::<GCounter>("g-counter", "a count that grows"),
        meant::<PnCounter>("pn-counter", "a count that grows and shrinks"),
        meant::<BoundedCounter<-3>>("bounded-counter", "a count that never falls below -3"),
        meant::<EwFlag>("ew-flag", "a flag, enable wins"),
        meant::<DwFlag>("dw-flag", "a flag, disable wins"),
        meant::<MaxRegister<u8>>("max-register", "the greatest value"),
        meant::<MinRegister<u8>>("min-register", "the least value"),
        meant::<LwwRegister<u8>>("lww-register", "the last write"),
        meant::<MvRegister<u8>>("mv-register", "all concurrent writes"),
        meant::<GSet<u8>>("g-set", "a set that grows"),
        meant::<AwSet<u8>>("aw-set", "a set, add wins"),
        meant::<RwSet<u8>>("rw-set", "a set, remove wins"),
        meant::<LwwSet<u8>>("lww-set", "a set, the last edit of a member wins"),
        meant::<TwoPhaseSet<u8>>("two-phase-set", "a set where removed is removed"),
        meant::<Log<u8>>("log", "entries in one order"),
        meant::<GMap<u8, PnCounter>>("g-map", "a map of counters that grows"),
        meant::<LwwMap<u8, u8>>("lww-map", "a map of last writes"),
        meant::<OrMap<u8, PnCounter>>("or-map", "a map of counters"),
        meant::<OrMap<u8, LwwRegister<u8>>>(
            "map-of-registers",
            "a map of last writes, remove sees what it removes",
        ),
        meant::<OrMap<u8, (AwSet<u8>, PnCounter)>>("map-of-pairs", "a map of structs"),
        meant::<OrMap<u8, OrMap<u8, DwFlag>>>("map-of-flags", "maps, two deep"),
        meant::<OrMap<u8, OrMap<u8, Log<u8>>>>("map-of-logs", "maps, two deep"),
        meant::<OrMap<u8, BoundedCounter<-3>>>("map-of-bounded", "a map of bounded counters"),
        meant::<Deep>("deep", "maps of maps of maps of sets"),
        own::<Tree<LwwRegister<u8>>>("tree", "a tree with moves"),
        own::<OrMap<u8, Tree<LwwRegister<u8>>>>("map-of-trees", "trees in a map"),
        Subject::new(
            "text",
            "a text against FugueMax done slowly",
            Kit::<typed::Typed>::new().deltas().codec().rollback().spec(),
        ),
        Subject::new(
            "doc",
            "documents: texts with marks, lists, trees, maps, sets, counters, flags, registers",
            Kit::<Doc>::new().deltas().ops().codec().rollback(),
        ),
        #[cfg(feature = "automerge")]
        Subject::new(
            "automerge",
            "automerge documents",
            Kit::<crdt::automerge::AutomergeDoc>::new()
                .deltas()
                .ops()
                .codec()
                .rollback()
                .replicas(2..=3)
                .steps(16),
        ),
        Subject::new(
            "op-logs",
            "the op-based types with causal delivery and compaction, against their state-based twins",
            Kit::<logs::Logs>::new().ops().replicas(MEMBERS..=MEMBERS),
        ),
        Subject::new(
            "events",
            "version vectors, causal contexts and dot ranges",
            Kit::<clocks::Events>::new().deltas().ops().codec().rollback().spec(),
        ),
        Subject::new(
            "siblings",
            "a dotted version vector",
            Kit::<clocks::Siblings>::new().codec().rollback().spec(),
        ),
        Subject::new("matrix", "a matrix clock", Kit::<clocks::Matrix>::new().codec().rollback().spec()),
        Subject::new("stamps", "a hybrid logical clock", Kit::<clocks::Stamps>::new().rollback().spec()),
    ]
}

/// Some of those types once more, where small values that begin empty do not get.
///
/// ```
/// assert!(crdt_kit::scenarios().iter().any(|subject| subject.name() == "forgetting"));
/// ```
pub fn scenarios() -> Vec<Subject> {
    vec![
        Subject::new(
            "forgetting",
            "sets, maps and flags that forget what all have seen",
            Kit::<forgetting::Forgetting>::new().deltas().ops().codec().spec().replicas(MEMBERS..=MEMBERS),
        ),
        Subject::new(
            "forgetful-doc",
            "documents that forget what all have seen",
            Kit::<forgetful_doc::ForgetfulDoc>::new().deltas().replicas(MEMBERS..=MEMBERS),
        ),
        Subject::new(
            "crowd",
            "a counter of many authors, a map of many sets, a tree of many nodes",
            Kit::<crowd::Crowd>::new().deltas().ops().codec().rollback(),
        ),
        Subject::new(
            "conflicts",
            "what a document reports of insertions that met removals",
            Kit::<conflicts::Contested>::new().rollback().spec(),
        ),
        Subject::new(
            "watched",
            "a screen that follows a document by its patches",
            Kit::<watched::Watched>::new().deltas().steps(60),
        ),
        Subject::new(
            "moves",
            "a tree whose few nodes all move at once: cycles, patches, undo",
            Kit::<moves::Moves>::new().deltas().codec().rollback().steps(60),
        ),
        Subject::new(
            "redone",
            "edits made again by an undo or a rescue",
            Kit::<redone::Redone>::new().rollback(),
        ),
        Subject::new("damaged", "changes and files that are nearly right", Kit::<damaged::Damaged>::new()),
    ]
}

pub(crate) fn id(me: u8) -> ReplicaId {
    ReplicaId::from_u128(u128::from(me) + 1)
}

/// In an invariant: returns what is wrong, unless an expression has the value that it should.
macro_rules! same {
    ($is:expr, $should:expr) => {
        match (&$is, &$should) {
            (is, should) if is != should => {
                return Err(format!("`{}` is {is:?}, not {should:?}", stringify!($is)))
            }
            _ => {}
        }
    };
}
use same;

fn dots(store: &impl DotStore) -> usize {
    let mut dots = 0;
    store.for_each_dot(&mut |_| dots += 1);
    dots
}

/// What is stable can only be told where all replicas are known: so many there are, and none takes another number.
const MEMBERS: u8 = 3;

fn members() -> MatrixClock {
    MatrixClock::new((0..MEMBERS).map(id))
}

/// Notes what a member has seen, and returns what is stable for it.
fn stable(told: &mut MatrixClock, me: u8, seen: &VersionVector) -> VersionVector {
    told.saw(id(me), seen);
    told.stable(seen)
}
