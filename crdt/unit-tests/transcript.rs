//! Prints the transcripts of random sessions. `.ci/compatibility` gives them to the release's build of this program,
//! and that one's to this, so that each loads the other's files.
//!
//! - `transcript print FIRST_SEED SEEDS` prints sessions.
//! - `transcript load` reads a transcript of the other build, and loads its documents.

#![allow(clippy::unwrap_used, reason = "this is a test")]

#[path = "../doc/src/state/nodes/tests/board.rs"]
mod board;
#[path = "../doc/src/state/nodes/tests/dice.rs"]
mod dice;
#[path = "../doc/src/state/nodes/tests/edits.rs"]
mod edits;
#[path = "../doc/src/state/nodes/tests/session.rs"]
mod session;

/// What a session uses.
mod api {
    pub(super) use crdt::doc::{
        Change, Excerpt, Expand, ListMut, MapMut, Scalar, Shape, Subscription, TextMut, TreeMut, Tx,
        UndoManager, UndoOptions, Value,
    };
    pub(super) use crdt::tree::Position;
    pub(super) use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let mode = arguments[0].as_str();
    if mode == "load" {
        return load_saved_documents();
    }

    let first_seed: u64 = arguments[1].parse().unwrap();
    let seeds: u64 = arguments[2].parse().unwrap();
    for seed in first_seed..first_seed + seeds {
        session::run(seed, &mut |line| println!("{line}"));
    }
}

/// Checks that each saved document in the transcript on standard input shows what it showed to its writer.
fn load_saved_documents() {
    let mut step = String::new();
    let mut shown = String::new();
    let mut loaded = 0;
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (subject, action) = line.split_once(' ').unwrap();
        if subject == "seed" {
            step.clone_from(&line);
        } else if let Some(value) = action.strip_prefix("shows ") {
            shown = value.to_owned();
        } else if action.starts_with("saves ") {
            let start = action.find('[').unwrap();
            let bytes: Vec<u8> = serde_json::from_str(&action[start..]).unwrap();
            let doc = api::Doc::load(&bytes, api::ReplicaId::from_u128(99)).expect(&step);
            assert_eq!(doc.value().to_string(), shown, "{step}");
            loaded += 1;
        }
    }
    assert!(loaded > 0, "the transcript has no saved document");
    println!("{loaded} saved documents show the same values");
}
