//! Who else has the board open, and where their carets are.

use std::collections::BTreeMap;

use eframe::egui::text::CCursor;
use eframe::egui::text_edit::TextEditOutput;
use eframe::egui::{Align2, Color32, FontId, Stroke, Ui, vec2};
use serde::{Deserialize, Serialize};
use sync_daemon_client::{Handle, HandleError, TextField};

use crate::board::Board;

/// A user's presence, in the form that the editors of the npm package use. Other apps may leave parts out.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Presence {
    user: User,
    selection: Option<Cursors>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct User {
    name: String,
}

/// The ends of a selection. A number would mean another place on a device that has other edits, and a cursor does not.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Cursors {
    anchor: String,
    head: String,
}

pub struct People {
    user: User,
    /// What the others were last told about this user.
    published: Option<Presence>,
    others: BTreeMap<String, Presence>,
}

impl People {
    pub fn new(name: String) -> Self {
        People { user: User { name }, published: None, others: BTreeMap::new() }
    }

    /// Shows this user's name and selection to the others.
    pub fn publish(&mut self, handle: &Handle<Board>, field: &TextField) -> Result<(), HandleError> {
        let selection = field.selection();
        let anchor = field.cursor(selection.anchor)?;
        let head = field.cursor(selection.head)?;
        let presence = Presence { user: self.user.clone(), selection: Some(Cursors { anchor, head }) };

        // This runs in every frame, and most frames have no news.
        if self.published.as_ref() != Some(&presence) {
            handle.set_presence(&presence)?;
            self.published = Some(presence);
        }
        Ok(())
    }

    /// Reads the presence of the others.
    pub fn refresh(&mut self, handle: &Handle<Board>, field: &TextField) {
        let mut others = handle.peers::<Presence>();
        for (id, other) in &mut others {
            // A cursor often arrives before the letter that it refers to. The previous one stands in, or the caret would flicker.
            let is_early = other.selection.as_ref().is_some_and(|it| field.position(&it.head).is_none());
            if is_early {
                other.selection = self.others.remove(id).and_then(|previous| previous.selection);
            }
        }
        self.others = others;
    }

    pub fn show_names(&self, ui: &mut Ui) {
        for other in self.others.values() {
            ui.colored_label(other.user.color(), &other.user.name);
        }
        ui.label(if self.others.is_empty() { "Nobody else is here" } else { "Also here:" });
    }

    /// Paints the carets of the others over a text box that has just been drawn.
    pub fn show_carets(&self, ui: &Ui, field: &TextField, text_box: &TextEditOutput) {
        let painter = ui.painter();
        for Presence { user, selection } in self.others.values() {
            let Some(selection) = selection else { continue };
            let Some(position) = field.position(&selection.head) else { continue };

            // The galley is the text as egui has laid it out. It counts from its own corner.
            let in_galley = text_box.galley.pos_from_cursor(CCursor::new(position));
            let caret = in_galley.translate(text_box.galley_pos.to_vec2());
            painter.vline(caret.left(), caret.y_range(), Stroke::new(2.0_f32, user.color()));

            let name = painter.layout_no_wrap(user.name.clone(), FontId::proportional(10.0), Color32::WHITE);
            let flag = Align2::LEFT_CENTER.anchor_size(caret.left_top() + vec2(2.0, 0.0), name.size());
            painter.rect_filled(flag.expand2(vec2(3.0, 0.0)), 2, user.color());
            painter.galley(flag.min, name, Color32::WHITE);
        }
    }
}

impl User {
    /// The colour follows from the name, so it is the same in every window.
    fn color(&self) -> Color32 {
        const COLORS: [Color32; 4] = [
            Color32::from_rgb(0x9c, 0x36, 0xb5),
            Color32::from_rgb(0x2b, 0x8a, 0x3e),
            Color32::from_rgb(0x19, 0x71, 0xc2),
            Color32::from_rgb(0xd9, 0x48, 0x0f),
        ];
        let sum: usize = self.name.bytes().map(usize::from).sum();
        COLORS[sum % COLORS.len()]
    }
}
