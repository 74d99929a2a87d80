//! Prints the transcripts of random sessions. `.ci/compatibility` builds this against a release and against the current
//! code, and compares what they print.
//!
//! Usage: `transcript FIRST_SEED SEEDS`

#![allow(clippy::unwrap_used, reason = "this is a test")]

#[path = "../doc/src/state/nodes/tests/dice.rs"]
mod dice;
#[path = "../doc/src/state/nodes/tests/edits.rs"]
mod edits;
#[path = "../doc/src/state/nodes/tests/session.rs"]
mod session;

/// What a session uses.
mod api {
    pub(super) use crdt::doc::{
        Change, Expand, ListMut, MapMut, Rule, Scalar, Subscription, TextMut, TreeMut, UndoManager,
        UndoOptions,
    };
    pub(super) use crdt::tree::Position;
    pub(super) use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};
}

fn main() {
    let numbers: Vec<u64> = std::env::args().skip(1).map(|number| number.parse().unwrap()).collect();
    for seed in numbers[0]..numbers[0] + numbers[1] {
        session::run(seed, &mut |line| println!("{line}"));
    }
}
