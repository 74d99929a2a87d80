//! The situations that the types of `crdt` must reach. Their models in `crdt::testkit` report them.
//!
//! The models do not require these themselves, because a user's test of such a type may be short on purpose.

use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::dots::DotStore;
use crdt::flag::{DwFlag, EwFlag};
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::tree::Tree;

/// Only collections reach this situation. In a counter or a register, an operation implies its author's earlier ones.
const GAP: &str = "an edit was made while an earlier operation was missing";
/// Every type with a specification must reach this situation.
pub(super) const CLEARED: &str = "an edit was concurrent with a removal of the whole value";
pub(super) const CYCLE: &str = "two moves made a cycle";
const ELEMENT: &str = "an element was inserted and removed concurrently";
const FLAG: &str = "the flag was enabled and disabled concurrently";
const TIE: &str = "concurrent writes had the same timestamp";
const AHEAD: &str = "a replica wrote after seeing a timestamp ahead of its clock";

pub(super) const DOC: [&str; 3] =
    ["one key was written concurrently", TIE, "a removal overrode a concurrent edit"];
/// These are rare in a document that starts empty.
pub(super) const SHARED_DOC: [&str; 4] = [
    "a write survived a concurrent removal",
    "concurrent marks overlapped",
    "one node or element was moved concurrently",
    CYCLE,
];

/// A type, and the situations that are particular to it.
pub(super) trait Situated {
    fn situations() -> Vec<&'static str>;
}

macro_rules! situations {
    ($($($type:ty),+ => $names:expr;)*) => {
        $($(impl Situated for $type {
            fn situations() -> Vec<&'static str> {
                $names.to_vec()
            }
        })+)*
    };
}

situations! {
    GCounter, PnCounter, MaxRegister<u8>, MinRegister<u8> => [];
    GSet<u8>, Log<u8>, GMap<u8, PnCounter> => [GAP];
    BoundedCounter<-3> => ["a replica had too few rights", "a replica spent rights after a transfer to it"];
    EwFlag, DwFlag => [FLAG];
    LwwRegister<u8> => [TIE, AHEAD];
    MvRegister<u8> => ["three writes were concurrent"];
    AwSet<u8>, RwSet<u8>, TwoPhaseSet<u8> => [GAP, ELEMENT];
    LwwSet<u8>, LwwMap<u8, u8> => [GAP, ELEMENT, TIE, AHEAD];
    Tree<LwwRegister<u8>> => [
        GAP,
        "one node was moved concurrently",
        CYCLE,
        "a node was moved after a cycle above it",
        "a node was removed after a cycle above it",
    ];
}

impl<V: Situated + DotStore> Situated for OrMap<u8, V> {
    fn situations() -> Vec<&'static str> {
        V::situations()
    }
}

impl<A: Situated, B: Situated> Situated for (A, B) {
    fn situations() -> Vec<&'static str> {
        [A::situations(), B::situations()].concat()
    }
}
