//! What the window draws in each frame.

use std::time::Duration;

use eframe::egui::{
    Align, Button, CentralPanel, Context, Frame, Id, Key, Label, Layout, Modifiers, Panel, ScrollArea,
    TextEdit, Ui, ViewportCommand,
};
use sync_daemon_client::{Client, Handle, HandleError, Listener};

use crate::board::{Board, Card, Command, HEADINGS};
use crate::people::People;
use crate::text_box::TextBox;

pub struct App {
    client: Client,
    handle: Handle<Board>,
    notes: TextBox,
    people: People,
    /// The title of the next card, which is not shared until the card is added.
    title: String,
    /// What the user has asked for in this frame.
    commands: Vec<Command>,
    /// The last call that has failed, until the user dismisses it.
    error: Option<HandleError>,
    /// Dropping this would end the repaints.
    _listener: Listener,
}

impl eframe::App for App {
    fn ui(&mut self, ui: &mut Ui, _: &mut eframe::Frame) {
        self.take_shortcuts(ui.ctx());
        Panel::top("tools").show(ui, |ui| self.show_tools(ui));
        Panel::bottom("status").show(ui, |ui| self.show_status(ui));
        Panel::bottom("notes").exact_size(170.0).show(ui, |ui| self.show_notes(ui));
        CentralPanel::default().show(ui, |ui| self.show_columns(ui));

        // The commands run last, so that an undo includes what was typed in the same frame.
        for command in std::mem::take(&mut self.commands) {
            let result = command.run(&self.handle);
            self.report(result);
            ui.ctx().request_repaint();
        }
    }
}

impl App {
    pub fn new(
        ctx: &Context,
        user: String,
        client: Client,
        handle: Handle<Board>,
    ) -> Result<Self, HandleError> {
        // egui sleeps until there is input. The client wakes it when the content, the status or the others have changed.
        let ctx = ctx.clone();
        let listener = handle.on_change(move || ctx.request_repaint());

        let field = handle.field("/notes")?;
        Ok(App {
            client,
            handle,
            notes: TextBox::new(Id::unique("shared notes"), field),
            people: People::new(user),
            title: String::new(),
            commands: Vec::new(),
            error: None,
            _listener: listener,
        })
    }

    /// Takes the keys out of the input before any text box sees them. The handle's undo takes back only this user's edits.
    fn take_shortcuts(&mut self, ctx: &Context) {
        let presses = |modifiers, key| ctx.input_mut(|input| input.count_and_consume_key(modifiers, key));
        // Redo comes first, because egui also matches Ctrl+Z while Shift is held.
        let redos =
            presses(Modifiers::COMMAND | Modifiers::SHIFT, Key::Z) + presses(Modifiers::COMMAND, Key::Y);
        let undos = presses(Modifiers::COMMAND, Key::Z);
        self.commands.extend((0..undos).map(|_| Command::Undo));
        self.commands.extend((0..redos).map(|_| Command::Redo));
        if presses(Modifiers::COMMAND, Key::Q) > 0 {
            ctx.send_viewport_cmd(ViewportCommand::Close);
        }
    }

    fn show_tools(&mut self, ui: &mut Ui) {
        ui.add_space(6.0);
        ui.horizontal(|ui| {
            let input = ui.add(TextEdit::singleline(&mut self.title).hint_text("New card"));
            let is_entered = input.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter));
            let is_clicked = ui.button("Add").clicked();
            if (is_entered || is_clicked) && !self.title.is_empty() {
                let title = std::mem::take(&mut self.title);
                self.commands.push(Command::Add { title });
                input.request_focus();
            }

            ui.separator();
            if ui.add_enabled(self.handle.can_undo(), Button::new("Undo")).clicked() {
                self.commands.push(Command::Undo);
            }
            if ui.add_enabled(self.handle.can_redo(), Button::new("Redo")).clicked() {
                self.commands.push(Command::Redo);
            }

            self.people.refresh(&self.handle, self.notes.field());
            ui.with_layout(Layout::right_to_left(Align::Center), |ui| self.people.show_names(ui));
        });
        ui.add_space(4.0);
    }

    fn show_columns(&mut self, ui: &mut Ui) {
        // This is cheap enough for every frame, because the board is built again only after a change.
        let board = match self.handle.get() {
            Ok(board) => board,
            Err(error) => return self.report(Err(error)),
        };
        ui.columns(HEADINGS.len(), |uis| {
            for (column, ui) in uis.iter_mut().enumerate() {
                ui.heading(HEADINGS[column]);
                ScrollArea::vertical().id_salt(column).show(ui, |ui| {
                    for card in board.columns()[column] {
                        // With the card's id, a click cannot go to another card that takes its place while the button is down.
                        ui.push_id(&card.id, |ui| self.show_card(ui, card, column));
                    }
                });
            }
        });
    }

    fn show_card(&mut self, ui: &mut Ui, card: &Card, column: usize) {
        let row = |ui: &mut Ui| {
            if ui.small_button("🗙").clicked() {
                self.commands.push(Command::Delete { id: card.id.clone() });
            }
            if column + 1 < HEADINGS.len() && ui.small_button("⏵").clicked() {
                self.commands.push(Command::Move { id: card.id.clone(), column: column + 1 });
            }
            if column > 0 && ui.small_button("⏴").clicked() {
                self.commands.push(Command::Move { id: card.id.clone(), column: column - 1 });
            }
            let title = Label::new(&card.title).truncate();
            ui.with_layout(Layout::left_to_right(Align::Center), |ui| ui.add(title));
        };
        // The buttons are laid out from the right, and the title gets the rest.
        let frame = Frame::group(ui.style()).fill(ui.visuals().extreme_bg_color);
        frame.show(ui, |ui| ui.horizontal(|ui| ui.with_layout(Layout::right_to_left(Align::Center), row)));
    }

    fn show_notes(&mut self, ui: &mut Ui) {
        ui.add_space(4.0);
        ui.heading("Notes");
        ScrollArea::vertical().show(ui, |ui| {
            let (text_box, edited) = self.notes.show(ui);
            self.people.show_carets(ui, self.notes.field(), &text_box);
            let published = self.people.publish(&self.handle, self.notes.field());
            self.report(edited.and(published));
        });
    }

    fn show_status(&mut self, ui: &mut Ui) {
        // `on_change` does not report a connection that comes or goes without changing the document's status.
        if !self.handle.status().is_synced() {
            ui.ctx().request_repaint_after(Duration::from_secs(1));
        }
        ui.horizontal(|ui| {
            ui.label(self.status_line());
            if let Some(error) = &self.error {
                ui.colored_label(ui.visuals().error_fg_color, error.to_string());
                if ui.small_button("Dismiss").clicked() {
                    self.error = None;
                }
            }
        });
    }

    /// Where the user's edits are. The worst news comes first.
    fn status_line(&self) -> String {
        let status = self.handle.status();
        if let Some(reason) = status.store_failure() {
            return format!("Cannot save on this device: {reason}");
        }
        if status.is_deleted() {
            return "This board has been deleted".to_owned();
        }
        if let Some(reason) = status.refusal() {
            return format!("Refused: {reason}");
        }
        if status.is_synced() {
            return "Synced".to_owned();
        }
        let is_connected = self.client.peers().iter().any(|daemon| daemon.connected);
        let link = if is_connected { "Syncing" } else { "Offline" };
        if status.is_stored() {
            format!("{link}, saved on this device")
        } else if status.is_unsent() {
            format!("{link}, not saved yet")
        } else {
            link.to_owned()
        }
    }

    fn report(&mut self, result: Result<(), HandleError>) {
        if let Err(error) = result {
            self.error = Some(error);
        }
    }
}
