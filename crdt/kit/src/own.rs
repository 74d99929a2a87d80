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
mod rich_text;
mod shared_doc;
mod situations;
mod twins;
mod typed;
mod undo;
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
use situations::Situated;

/// Returns a subject for each type. Their values start empty and stay small.
///
/// ```
/// assert!(crdt_kit::types().iter().any(|subject| subject.name() == "aw-set"));
/// ```
pub fn types() -> Vec<Subject> {
    fn kit<T: Edited + Situated>() -> Kit<Replica<T>> {
        Kit::new().deltas().ops().codec().rollback().situations(T::situations())
    }
    fn own<T: Edited + Situated>(name: &'static str, about: &'static str) -> Subject {
        Subject::new(name, about, kit::<T>())
    }
    /// Like `own`, but also checks the type against its specification.
    fn meant<T: Edited + Situated>(name: &'static str, about: &'static str) -> Subject
    where
        Replica<T>: Spec,
    {
        Subject::new(name, about, kit::<T>().spec().situations([situations::CLEARED]))
    }
    type Deep = OrMap<u8, OrMap<u8, OrMap<u8, AwSet<u8>>>>;
    vec![
        meant::<GCounter>("g-counter", "a grow-only counter"),
        meant::<PnCounter>("pn-counter", "a counter with increments and decrements"),
        meant::<BoundedCounter<-3>>("bounded-counter", "a counter that never falls below -3"),
        meant::<EwFlag>("ew-flag", "an enable-wins flag"),
        meant::<DwFlag>("dw-flag", "a disable-wins flag"),
        meant::<MaxRegister<u8>>("max-register", "a register that keeps the maximum"),
        meant::<MinRegister<u8>>("min-register", "a register that keeps the minimum"),
        meant::<LwwRegister<u8>>("lww-register", "a last-writer-wins register"),
        meant::<MvRegister<u8>>("mv-register", "a multi-value register"),
        meant::<GSet<u8>>("g-set", "a grow-only set"),
        meant::<AwSet<u8>>("aw-set", "an add-wins set"),
        meant::<RwSet<u8>>("rw-set", "a remove-wins set"),
        meant::<LwwSet<u8>>("lww-set", "a last-writer-wins set"),
        meant::<TwoPhaseSet<u8>>("two-phase-set", "a set in which removal is permanent"),
        meant::<Log<u8>>("log", "an append-only log"),
        meant::<GMap<u8, PnCounter>>("g-map", "a grow-only map of counters"),
        meant::<LwwMap<u8, u8>>("lww-map", "a last-writer-wins map"),
        meant::<OrMap<u8, PnCounter>>("or-map", "a map of counters"),
        meant::<OrMap<u8, LwwRegister<u8>>>(
            "map-of-registers",
            "an observed-remove map of last-writer-wins registers",
        ),
        meant::<OrMap<u8, (AwSet<u8>, PnCounter)>>("map-of-pairs", "a map of structs"),
        meant::<OrMap<u8, OrMap<u8, DwFlag>>>("map-of-flags", "nested maps of flags"),
        meant::<OrMap<u8, OrMap<u8, Log<u8>>>>("map-of-logs", "nested maps of logs"),
        meant::<OrMap<u8, BoundedCounter<-3>>>("map-of-bounded", "a map of bounded counters"),
        meant::<Deep>("deep", "maps of maps of maps of sets"),
        own::<Tree<LwwRegister<u8>>>("tree", "a tree with moves"),
        own::<OrMap<u8, Tree<LwwRegister<u8>>>>("map-of-trees", "trees in a map"),
        Subject::new(
            "text",
            "a text, compared with the FugueMax reference implementation",
            Kit::<typed::Typed>::new().deltas().codec().rollback().spec(),
        ),
        Subject::new(
            "doc",
            "documents: texts with marks, lists, trees, maps, sets, counters, flags, registers",
            Kit::<Doc>::new().deltas().ops().codec().rollback().situations(situations::DOC),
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
            "the op-based types with causal delivery and compaction, compared with the state-based ones",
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

/// Returns subjects for situations that small values do not reach, such as garbage collection and many
/// authors.
///
/// ```
/// assert!(crdt_kit::scenarios().iter().any(|subject| subject.name() == "forgetting"));
/// ```
pub fn scenarios() -> Vec<Subject> {
    vec![
        Subject::new(
            "forgetting",
            "sets, maps and flags with garbage collection",
            Kit::<forgetting::Forgetting>::new().deltas().ops().codec().spec().replicas(MEMBERS..=MEMBERS),
        ),
        Subject::new(
            "forgetful-doc",
            "documents with garbage collection",
            Kit::<forgetful_doc::ForgetfulDoc>::new().deltas().replicas(MEMBERS..=MEMBERS),
        ),
        Subject::new(
            "crowd",
            "a counter of many authors, a map of many sets, a tree of many nodes",
            Kit::<crowd::Crowd>::new().deltas().ops().codec().rollback(),
        ),
        Subject::new(
            "conflicts",
            "conflict reports for insertions that are concurrent with removals",
            Kit::<conflicts::Contested>::new().rollback().spec(),
        ),
        Subject::new(
            "watched",
            "a view that follows a document through its patches",
            Kit::<watched::Watched>::new().deltas().steps(60),
        ),
        Subject::new(
            "moves",
            "concurrent moves in a small tree, with cycles, patches and undo",
            Kit::<moves::Moves>::new().deltas().codec().rollback().steps(60),
        ),
        Subject::new(
            "redone",
            "edits that are reapplied by an undo or a rebase",
            Kit::<redone::Redone>::new().rollback(),
        ),
        Subject::new(
            "undo",
            "undoing and redoing every step of one user, in documents with rich text",
            Kit::<undo::Undo>::new().rollback().steps(12),
        ),
        Subject::new("damaged", "slightly corrupt deltas and snapshots", Kit::<damaged::Damaged>::new()),
        Subject::new(
            "rich-text",
            "typing, marks, undo and redo by several users in one text",
            Kit::<rich_text::RichText>::new().deltas().steps(60),
        ),
        Subject::new(
            "shared-doc",
            "concurrent edits of content that all replicas start with",
            Kit::<shared_doc::SharedDoc>::new().deltas(),
        ),
    ]
}

pub(crate) fn id(me: u8) -> ReplicaId {
    ReplicaId::from_u128(u128::from(me) + 1)
}

/// Returns an error from the enclosing invariant unless the two expressions are equal.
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

/// Causal stability needs a fixed membership, so these scenarios have this many replicas and no restores.
const MEMBERS: u8 = 3;

fn members() -> MatrixClock {
    MatrixClock::new((0..MEMBERS).map(id))
}

/// Records the version that member `me` has seen, and returns the version that is causally stable for it.
fn stable(told: &mut MatrixClock, me: u8, seen: &VersionVector) -> VersionVector {
    told.saw(id(me), seen);
    told.stable(seen)
}
