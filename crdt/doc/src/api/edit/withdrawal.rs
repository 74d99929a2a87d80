//! Makes the edits that [withdraw superseded initial content](crate::state::initial).

use super::{ListMut, Spot, Tx};
use crate::state::initial::{Edit, Withdrawal};

impl Tx<'_> {
    pub(crate) fn withdraw(&mut self, Withdrawal { path, edit, event }: &Withdrawal) {
        let mut place = self.place(path);
        match edit {
            Edit::Retract => place.retract(*event),
            Edit::HideElement => ListMut(place).delete_placeholder(*event),
            Edit::ShowElement => {
                ListMut(place).move_element(*event, Spot::Again { slot: *event, left: None });
            }
        }
    }
}
