//! Shows a [`TextField`] in egui's `TextEdit`. This file needs nothing else of the example, so you can copy it as it is.
//!
//! Both count positions in characters, so there is nothing to convert.

use eframe::egui::text::{CCursor, CCursorRange};
use eframe::egui::text_edit::{TextEditOutput, TextEditState};
use eframe::egui::{Event, Id, ImeEvent, TextEdit, Ui};
use sync_daemon_client::{HandleError, Selection, TextField};

/// A text box in which several users can type at once. Keep it from frame to frame.
pub struct TextBox {
    id: Id,
    field: TextField,
    /// Whether an input method is in the middle of a word, as for Japanese.
    is_composing: bool,
}

impl TextBox {
    /// `id` must differ from that of every other widget.
    pub fn new(id: Id, field: TextField) -> Self {
        TextBox { id, field, is_composing: false }
    }

    /// The field, for its selection and its cursors.
    pub fn field(&self) -> &TextField {
        &self.field
    }

    /// Draws the box over the space that is left. It is drawn even if the result is an error.
    ///
    /// Consume the keys for undo and redo before this call, and pass them to the handle. egui's own undo would bring back an
    /// earlier string, and so erase what others have typed since.
    pub fn show(&mut self, ui: &mut Ui) -> (TextEditOutput, Result<(), HandleError>) {
        let taken = self.take_changes(ui);

        // egui edits a copy. If the edit is refused, the next frame shows the field's text again.
        let mut text = self.field.text().to_owned();
        let edit = TextEdit::multiline(&mut text).id(self.id).margin(8);
        let output = edit.desired_width(f32::INFINITY).min_size(ui.available_size()).show(ui);

        self.follow_input_method(ui, &output);
        let written = self.write(&text, &output);
        (output, written.and(taken))
    }

    /// Brings in the edits of others and those of undo, and keeps the selection with its characters.
    fn take_changes(&mut self, ui: &Ui) -> Result<(), HandleError> {
        // egui keeps the unfinished word selected and replaces it at each key, along with what others have typed into it.
        // The changes can wait.
        if self.is_composing {
            return Ok(());
        }
        // egui is given the whole string in each frame, so it matters only whether there are changes.
        let changes = self.field.take_changes()?;
        if changes.is_empty() {
            return Ok(());
        }

        // egui's selection is two numbers, which now mean other characters. The field has moved its own along.
        let Selection { anchor, head } = self.field.selection();
        let range = CCursorRange::two(CCursor::new(anchor), CCursor::new(head));
        let mut state = TextEditState::load(ui.ctx(), self.id).unwrap_or_default();
        state.cursor.set_char_range(Some(range));
        // No key may lead back to a string from before these changes.
        state.clear_undoer();
        state.store(ui.ctx(), self.id);
        Ok(())
    }

    /// Tells the field what the user has typed and selected in this frame.
    fn write(&mut self, text: &str, output: &TextEditOutput) -> Result<(), HandleError> {
        if !output.response.has_focus() && !output.response.changed() {
            return Ok(());
        }
        // `output.cursor_range` is from before the pointer has acted, so it misses a paste with the middle button.
        let Some(range) = output.state.cursor.char_range() else { return Ok(()) };
        let selection = Selection { anchor: range.secondary.index.0, head: range.primary.index.0 };
        if output.response.changed() {
            // The caret tells which of several equal letters was typed or deleted.
            self.field.set_text(text, selection.head)?;
        }
        self.field.select(selection)
    }

    /// egui does not tell whether a composition is going on, so this follows the events.
    fn follow_input_method(&mut self, ui: &Ui, output: &TextEditOutput) {
        // No event tells that a composition was broken off. It is over after a click, or once its word is no longer selected.
        let has_selection = output.state.cursor.char_range().is_some_and(|range| !range.is_empty());
        if !output.response.has_focus() || output.response.is_pointer_button_down_on() || !has_selection {
            self.is_composing = false;
            return;
        }
        ui.input(|input| {
            for event in &input.events {
                match event {
                    Event::Ime(ImeEvent::Preedit { text, .. }) => self.is_composing = !text.is_empty(),
                    Event::Ime(ImeEvent::Commit(_)) => self.is_composing = false,
                    _ => {}
                }
            }
        });
    }
}
