//! The document, and the commands that change it. Nothing here knows about egui.

use crdt::doc::Shape;
use serde::{Deserialize, Serialize};
use sync_daemon_client::{Abort, Handle, HandleError, OpenOptions};

/// The headings of [`Board::columns`].
pub const HEADINGS: [&str; 3] = ["To do", "Doing", "Done"];

#[derive(Default, Serialize, Deserialize)]
pub struct Board {
    todo: Vec<Card>,
    doing: Vec<Card>,
    done: Vec<Card>,
    notes: String,
}

#[derive(Serialize, Deserialize)]
pub struct Card {
    /// By this field, the library sees that a card has moved. If two users move it at once, there is still one card.
    pub id: String,
    pub title: String,
}

impl Board {
    /// Every device starts from the same empty board. The notes are a text, which merges letter by letter.
    pub fn options() -> OpenOptions<Board> {
        let shape = Shape::new().text("/notes");
        OpenOptions::new(Board::default()).shape(shape)
    }

    pub fn columns(&self) -> [&Vec<Card>; 3] {
        [&self.todo, &self.doing, &self.done]
    }

    fn columns_mut(&mut self) -> [&mut Vec<Card>; 3] {
        [&mut self.todo, &mut self.doing, &mut self.done]
    }

    fn add(&mut self, title: String) -> Result<(), Abort> {
        // The id is random, because devices that are offline cannot agree on the next number.
        let id = format!("{:032x}", fastrand::u128(..));
        self.todo.push(Card { id, title });
        Ok(())
    }

    fn move_to(&mut self, id: &str, column: usize) -> Result<(), Abort> {
        let card = self.remove(id)?;
        self.columns_mut()[column].push(card);
        Ok(())
    }

    fn remove(&mut self, id: &str) -> Result<Card, Abort> {
        for cards in self.columns_mut() {
            if let Some(index) = cards.iter().position(|card| card.id == id) {
                return Ok(cards.remove(index));
            }
        }
        Err("somebody else has deleted this card".into())
    }
}

/// What the user asks for. A card is named by its id, because others may have moved it since it was drawn.
pub enum Command {
    Add { title: String },
    Move { id: String, column: usize },
    Delete { id: String },
    Undo,
    Redo,
}

impl Command {
    /// Has changed the document when it returns. Saving and sending go on in the background.
    pub fn run(self, handle: &Handle<Board>) -> Result<(), HandleError> {
        // Edits that follow each other closely form one undo step. A command must not join the edits before or after it.
        handle.stop_capturing()?;
        let now = handle.now();
        match self {
            Command::Add { title } => now.update(|board| board.add(title))?,
            Command::Move { id, column } => now.update(|board| board.move_to(&id, column))?,
            Command::Delete { id } => _ = now.update(|board| board.remove(&id))?,
            Command::Undo => _ = now.undo()?,
            Command::Redo => _ = now.redo()?,
        }
        handle.stop_capturing()
    }
}
