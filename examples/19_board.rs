//! One user moves a card while another types in it: `cargo run -p crdt --example 19_board`

use crdt::doc::Shape;
use crdt::{Doc, ReplicaId};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
struct Board {
    todo: Vec<Card>,
    done: Vec<Card>,
}

#[derive(Serialize, Deserialize)]
struct Card {
    id: u32,
    notes: String,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let shape = Shape::new().declared().text("/*/*/notes");
    let board = Board { todo: vec![Card { id: 1, notes: "Bring a tent.".into() }], done: Vec::new() };
    let mut alice = Doc::new(ReplicaId::from_u128(1));
    alice.initialize_with(&board, &shape)?;
    let mut bob = alice.fork(ReplicaId::from_u128(2));

    let finish = |board: &mut Board| board.done.push(board.todo.remove(0));
    alice.transact(2_000, |tx| tx.update_with("", &shape, finish))?;
    let add_note = |board: &mut Board| board.todo[0].notes.push_str(" And a map.");
    bob.transact(2_000, |tx| tx.update_with("", &shape, add_note))?;
    println!("Alice:  {alice}\nBob:    {bob}");

    alice.merge(&bob)?;
    println!("merged: {alice}");
    assert_eq!(alice.get("/done/0/notes"), Some("Bring a tent. And a map.".into()));
    Ok(())
}
