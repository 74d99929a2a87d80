//! Writes the samples into the current directory; see README.md.

use std::error::Error;
use std::fs::File;
use std::io::Write;

use crdt::doc::Shape;
use crdt::{Doc, ReplicaId, Replicated};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Refuses to replace a file, which protects the samples.
fn freeze(name: &str, bytes: &[u8]) -> std::io::Result<()> {
    File::create_new(name)?.write_all(bytes)
}

fn content() -> Value {
    let card = |id: u32, notes: &str| json!({"id": id, "notes": notes, "votes": 1});
    let todo = [card(1, "milk"), card(2, "bread"), card(3, "tea"), card(4, "rice")];
    json!({"title": "Shopping", "intro": "Buy", "tags": ["food"], "todo": todo, "done": [], "days": {}})
}

fn rules() -> Shape {
    Shape::new().text("/intro").set("/tags").text("/*/*/notes").counter("/*/*/votes")
}

/// Writes the files of one board, and returns its answers.
fn write_board(name: &str, shape: &Shape) -> Result<Value, Box<dyn Error>> {
    let id = ReplicaId::from_u128;
    let (mut ada, mut bob) = (Doc::new(id(1)), Doc::new(id(2)));
    for device in [&mut ada, &mut bob] {
        device.initialize_with(&content(), shape)?;
    }
    freeze(&format!("{name}-unedited.bin"), &ada.save())?;
    let edit = |doc: &mut Doc, now, change: fn(&mut Value)| {
        doc.transact(now, |tx| tx.update_with("", shape, change))
    };

    edit(&mut ada, 1_000, |board| {
        board["title"] = json!("Market");
        board["intro"] = json!("Buy today");
        board["tags"] = json!(["food", "weekly"]);
        board["todo"][0]["notes"] = json!("oat milk");
        board["todo"][2]["votes"] = json!(3);
        board["days"]["monday"] = json!(["milk"]);
    })?;
    edit(&mut ada, 2_000, |board| board["done"] = json!([take(board, 0)]))?;
    edit(&mut ada, 3_000, |board| drop(take(board, 0)))?;
    // Without a declared shape, this is a guessed reset.
    edit(&mut ada, 4_000, |board| board["todo"][1]["votes"] = json!(0))?;
    freeze(&format!("{name}.bin"), &ada.save())?;

    // Bob has seen none of that. He edits the card that has moved, the deleted one and a third, and makes the same two guesses.
    edit(&mut bob, 5_000, |board| {
        board["todo"][0]["votes"] = json!(2);
        board["todo"][1]["notes"] = json!("rye bread");
        board["todo"][2]["notes"] = json!("green tea");
        board["todo"][3]["votes"] = json!(0);
        board["days"]["monday"] = json!(["milk"]);
    })?;
    freeze(&format!("{name}-late.bin"), &bob.delta_since(ada.version()).to_bytes())?;

    let edited = ada.value();
    ada.merge(&bob)?;
    let trash = Vec::from_iter(ada.trash().into_iter().map(|entry| entry.value));
    Ok(json!({"edited": edited, "merged": ada.value(), "trash": trash}))
}

fn take(board: &mut Value, index: usize) -> Value {
    board["todo"].as_array_mut().map(|cards| cards.remove(index)).unwrap_or_default()
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Part {
    Note { id: u8, words: String },
    Check { id: u8, grade: u8 },
}

/// A rich text with initial blocks, and an initial record whose variant has changed while somebody typed in it.
fn write_page() -> Result<Value, Box<dyn Error>> {
    let id = ReplicaId::from_u128;
    let shape = Shape::new().declared().tag("/parts/*", "kind").text("/parts/*/words");
    let paragraph = json!({"type": "paragraph", "content": [{"type": "text", "text": "Welcome"}]});
    let mut ada = Doc::new(id(1));
    ada.initialize_with(&json!({"parts": [{"id": 1, "kind": "note", "words": "Boiler"}]}), &shape)?;
    ada.initialize_blocks("/body", &json!({"type": "doc", "content": [paragraph]}))?;
    let mut bob = ada.fork(id(2));
    let check = |parts: &mut Vec<Part>| parts[0] = Part::Check { id: 1, grade: 3 };
    ada.transact(1_000, |tx| tx.update_with("/parts", &shape, check))?;
    bob.transact(1_000, |tx| tx.list("parts").map(0).map(|mut part| part.text("words").insert(0, "Gas ")));
    freeze("page.bin", &ada.save())?;
    freeze("page-late.bin", &bob.delta_since(ada.version()).to_bytes())?;
    Ok(json!({"parts": ada.get("/parts"), "body": ada.blocks("/body")}))
}

fn main() -> Result<(), Box<dyn Error>> {
    let answers = json!({
        "initial": content(),
        "plain": write_board("plain", &rules())?,
        "movable": write_board("movable", &rules().movable("/todo/*").movable("/done/*"))?,
        "declared": write_board("declared", &rules().declared())?,
        "page": write_page()?,
    });
    Ok(freeze("answers.json", format!("{answers:#}\n").as_bytes())?)
}
