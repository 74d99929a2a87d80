//! Writes the samples into the current directory; see README.md.

use std::error::Error;
use std::fs::File;
use std::io::Write;

use crdt::doc::{Expand, Shape};
use crdt::{Doc, ReplicaId, Replicated};
use serde_json::json;

/// Refuses to replace a file, which protects the samples.
fn freeze(name: &str, bytes: &[u8]) -> std::io::Result<()> {
    File::create_new(name)?.write_all(bytes)
}

fn main() -> Result<(), Box<dyn Error>> {
    let id = ReplicaId::from_u128;
    let shape = Shape::new().declared().text("/*/*/notes");
    let cards = json!([{"id": 1, "notes": "milk"}, {"id": 2, "notes": "bread"}, {"id": 3, "notes": "tea"}]);
    let mut alice = Doc::new(id(1));
    alice.keep_history();
    alice.initialize_with(&json!({"todo": cards, "done": []}), &shape)?;

    // Alice deletes the second card, while Bob and Carol edit it. Carol's edit stays unsent.
    let (mut bob, mut carol) = (alice.fork(id(2)), alice.fork(id(3)));
    alice.transact(1_000, |tx| tx.move_value("/todo/0", "/done/-"))?;
    alice.transact(2_000, |tx| tx.delete_value_with("/todo/0", &shape))?;
    bob.transact(2_000, |tx| tx.list("todo").map(1).map(|mut card| card.text("notes").insert(0, "rye ")));
    carol.transact(2_000, |tx| tx.list("todo").map(1).map(|mut card| card.put("urgent", true)));
    alice.merge(&bob)?;
    freeze("declared.bin", &alice.save())?;
    freeze("late.bin", &carol.delta_since(alice.version()).to_bytes())?;

    alice.transact(3_000, |tx| {
        tx.put("title", "first");
        tx.text("body")
            .insert(0, &String::from_iter((0..1_000).map(|n| format!("{n:03} grüße 👋 a line\n"))));
        for n in 0..300 {
            let mut row = tx.list("rows").into_push_map();
            row.put("n", n);
            row.text("label").insert(0, "row");
        }
    });
    freeze("first-version.bin", &crdt::codec::to_bytes(alice.version()))?;

    bob.merge(&alice)?;
    alice.transact(4_000, |tx| {
        tx.text("body").delete(0..190);
        tx.text("body").mark(0..3, "bold", true, Expand::After);
        tx.list("rows").delete(5);
        tx.counter("votes").add(2);
    });
    bob.transact(4_000, |tx| {
        tx.put("title", "second");
        tx.text("body").insert(19_000, "Bob");
        tx.list("rows").map(7).map(|mut row| row.text("label").replace(0..1, "sh"));
        tx.list("rows").move_to(0, 299);
        tx.counter("votes").add(3);
    });
    alice.merge(&bob)?;
    let saved = alice.save();
    freeze("saved.bin", &saved)?;

    // Each quick save appends the new operations of the long text as a segment.
    let mut dave = Doc::load(&saved, id(4))?;
    dave.transact(5_000, |tx| tx.text("body").insert(18_813, " and Dave!"));
    let mut erin = Doc::load(&dave.save_quickly(), id(5))?;
    erin.transact(6_000, |tx| {
        tx.put("title", "third");
        tx.text("body").replace(18_822..18_823, ".");
    });
    freeze("quick.bin", &erin.save_quickly())?;
    freeze("compatible.bin", &erin.save_compatible())?;
    freeze("shallow.bin", &erin.save_shallow())?;
    Ok(())
}
