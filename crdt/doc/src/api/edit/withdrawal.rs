//! Makes the edits that [withdraw superseded initial content](crate::state::initial).

use super::{ListMut, Spot, Tx};
use crate::state::initial::{Edit, Withdrawal};

impl Tx<'_> {
    pub(crate) fn withdraw(&mut self, Withdrawal { path, edit, event }: &Withdrawal) {
        let mut place = self.place(path);
        match edit {
            Edit::Retract => place.retract(*event),
            Edit::DeleteCharacter => {
                let mut text = place.into_text();
                if let Some(pos) = text.position_of(*event) {
                    text.delete_unrecorded(pos..pos + 1);
                }
            }
            Edit::HideElement => ListMut(place).delete_placeholder(*event),
            Edit::Acknowledge => place.write_empty_event(),
            Edit::ShowElement => {
                ListMut(place).move_element(*event, Spot::Again { slot: *event, left: None });
            }
        }
    }
}
