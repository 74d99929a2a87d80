//! Writes the samples in this folder with release 0.6.0; see README.md.

use crdt::counter::GCounter;
use crdt::oplog::AwSetOp;
use crdt::typed::TypedDoc;
use crdt::{Crdt, Decode, Encode, ReplicaId, Replicated, VersionVector};

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(legacy_format)]
struct Votes {
    up: GCounter,
    down: GCounter,
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(name = "Votes", legacy_format)]
struct Swapped {
    down: GCounter,
    up: GCounter,
}

#[derive(Encode, Decode, Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[crdt(name = "Level", legacy_format)]
enum Old {
    Low,
    High,
}

#[derive(Encode, Decode, Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[crdt(name = "Level", legacy_format)]
enum New {
    Low,
    High,
    Urgent,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [mut votes, mut swapped, mut levels] =
        [101, 102, 103].map(|n| TypedDoc::new(ReplicaId::from_u128(n)));
    for _ in 0..2 {
        votes.update(0, |votes: &mut Votes, cx| votes.up.add(1, cx))?;
        swapped.update(0, |votes: &mut Swapped, cx| votes.up.add(10, cx))?;
    }
    levels.update_ops(0, |ops| ops.apply(AwSetOp::Insert(Old::High)))?;
    levels.update_ops(0, |ops| [New::Urgent, New::Low].map(|level| ops.apply(AwSetOp::Insert(level))))?;
    for (name, doc) in [("votes.bin", votes), ("swapped.bin", swapped), ("levels.bin", levels)] {
        std::fs::write(name, doc.delta_since(&VersionVector::new()).to_bytes())?;
    }
    Ok(())
}
