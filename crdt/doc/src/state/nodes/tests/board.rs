//! Random edits of a board as plain data, which a session then writes as a whole.

use serde_json::{Value as Json, json};

use super::api::Shape;
use super::dice::Dice;

const COLUMNS: [&str; 2] = ["todo", "done"];
/// Each has one line, because 0.5.0, with which these sessions are compared, divides the edits of several lines differently.
const NOTES: [&str; 4] = ["", "buy milk", "buy oat milk; call Ada.", "call Ada; bring a tent."];

/// How a session writes its board. Moves change the format of a document, so some sessions do without them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Style {
    Plain,
    Movable,
    /// A declared shape, with a trash.
    Declared,
}

pub(super) fn shape(style: Style) -> Shape {
    let shape = Shape::new().text("/*/*/notes").set("/*/*/tags");
    match style {
        Style::Plain => shape.counter("/*/*/votes"),
        Style::Movable => shape.counter("/*/*/votes").movable("/*/*"),
        Style::Declared => shape.declared().resettable("/*/*/votes"),
    }
}

/// The initial content of a document, in one of two releases of an app, and its shape.
pub(super) fn initial(dice: &mut Dice) -> (Json, Shape) {
    let mut cards = vec![json!({ "id": 100, "notes": NOTES[1] })];
    if dice.one_in(2) {
        cards[0]["owner"] = json!("Ada");
        cards.push(json!({ "id": 101, "notes": NOTES[2] }));
    }
    (json!({ "board": { "todo": cards, "done": [] } }), Shape::new().declared().text("/board/*/*/notes"))
}

/// The board after a few edits.
pub(super) fn edited(board: Json, dice: &mut Dice) -> Json {
    // Moves and restores can leave anything here, so only what looks like a card is kept.
    let mut columns = COLUMNS.map(|name| board[name].as_array().cloned().unwrap_or_default());
    for column in &mut columns {
        column.retain(Json::is_object);
    }
    for _ in 0..dice.pick(&[1, 1, 2, 5]) {
        edit_columns(&mut columns, dice);
    }
    COLUMNS.into_iter().zip(columns).collect()
}

fn edit_columns(columns: &mut [Vec<Json>], dice: &mut Dice) {
    let column = &mut columns[dice.below(COLUMNS.len())];
    let index = dice.below(column.len());
    if column.is_empty() || dice.one_in(4) {
        column.insert(index, new_card(dice));
        return;
    }
    match dice.below(9) {
        0 => _ = column.remove(index),
        1 => column[index] = new_card(dice),
        2 | 3 => {
            let card = column.remove(index);
            let target = &mut columns[dice.below(COLUMNS.len())];
            target.insert(dice.below(target.len() + 1), card);
        }
        _ => edit_card(&mut column[index], dice),
    }
}

fn new_card(dice: &mut Dice) -> Json {
    let mut card = json!({ "notes": dice.pick(&NOTES), "votes": 0, "tags": [] });
    // Cards without an id are matched by their likeness.
    let field = dice.pick(&["id", "id", "id", "uuid", "title"]);
    card[field] = json!(dice.below(40));
    card
}

fn edit_card(card: &mut Json, dice: &mut Dice) {
    match dice.below(6) {
        0 | 1 => card["notes"] = json!(dice.pick(&NOTES)),
        2 => card["votes"] = json!(dice.below(4)),
        3 => card["tags"] = json!(["red", "urgent"][..dice.below(3)]),
        4 => card["minutes"] = json!([30, 15, 30][dice.below(4)..]),
        _ if dice.one_in(2) => card["due"] = Json::Null,
        _ => card["due"] = json!({ "day": dice.below(3) }),
    }
}
