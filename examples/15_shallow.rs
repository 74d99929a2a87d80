//! Garbage-collect a document's history and tombstones, then rebase the edits of a replica that was offline:
//! `cargo run -p crdt --example 15_shallow`

use crdt::matrix::MatrixClock;
use crdt::{ApplyError, Doc, ReplicaId, Replicated, VersionVector};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let ids = [1, 2, 3].map(ReplicaId::from_u128);
    let [mut ada, mut bob, mut away] = ids.map(Doc::new);
    ada.transact(0, |tx| tx.text("note").insert(0, "It was a dark night."));
    bob.apply(&ada.delta_since(bob.version()))?;
    away.apply(&ada.delta_since(away.version()))?;
    away.transact(1, |tx| tx.text("note").insert(13, " and stormy")); // offline, for months

    for n in 0..2_000 {
        ada.transact(n, |tx| tx.text("note").insert(19, &format!(" draft {n}")));
        ada.transact(n, |tx| tx.text("note").delete(19..20 + format!("draft {n}").len()));
    }
    bob.apply(&ada.delta_since(bob.version()))?;

    // The members report their versions. The offline replica is not a member, so nobody waits for it.
    let mut seen = MatrixClock::new([ids[0], ids[1]]);
    seen.saw(ids[0], ada.version());
    seen.saw(ids[1], bob.version());
    let before = ada.save().len();
    ada.collect_garbage(&seen.stable(ada.version()));
    println!("snapshot with history: {before} bytes; without: {} bytes", ada.save().len());

    // Bob still has the history, and the two continue to sync.
    bob.transact(3_000, |tx| tx.text("note").insert(20, " The end."));
    ada.apply(&bob.delta_since(ada.version()))?;
    assert_eq!(ada.value(), bob.value());

    // Tombstones of deleted characters need a second round: expire them, and collect once that is stable.
    ada.expire_tombstones();
    bob.apply(&ada.delta_since(bob.version()))?;
    seen.saw(ids[0], ada.version());
    seen.saw(ids[1], bob.version());
    ada.collect_garbage(&seen.stable(ada.version()));
    println!("without tombstones: {} bytes", ada.save().len());

    // The offline replica can no longer merge. It starts from a snapshot, and rebases its edits onto that.
    let theirs = ada.delta_since(away.version());
    assert_eq!(away.apply(&theirs), Err(ApplyError::Behind));
    let mut fresh = Doc::new(ReplicaId::from_u128(4));
    fresh.apply(&theirs)?;
    let rebase = away.rebase(fresh);
    for edit in rebase.edits() {
        println!("edit to rebase: {edit}");
    }
    let (away, left) = rebase.apply(4_000, |_| true);
    assert!(left.is_empty());
    ada.apply(&away.delta_since(ada.version()))?;
    println!("{}", ada.value());

    // Save incrementally, by appending only the new edits to a file.
    let mut file = ada.save_incremental(&VersionVector::new());
    let saved = ada.version().clone();
    ada.transact(5_000, |tx| tx.text("note").insert(0, "> "));
    file.extend(ada.save_incremental(&saved));
    let loaded = Doc::load_incremental(&file, ReplicaId::from_u128(5))?;
    println!("incremental file: {} chunks, {} bytes", loaded.pieces, loaded.len);
    assert_eq!(loaded.doc.value(), ada.value());
    Ok(())
}
