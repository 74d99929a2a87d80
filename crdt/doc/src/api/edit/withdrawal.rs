//! Makes the edits that [withdraw superseded initial content](crate::state::initial).

use crdt_core::Hlc;

use super::{Destination, ListMut, Place, Spot, Tx};
use crate::state::initial::{Edit, Withdrawal};
use crate::state::path::{Key, Path};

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
            Edit::MoveToTwin(twin) => move_to_twin(place, path, twin),
            Edit::ShowRecord(home) => {
                place.place_initial_record(home, Spot::Again { slot: *event, left: None }, Hlc::ZERO);
            }
            Edit::Acknowledge => place.write_empty_event(),
            Edit::ShowElement => {
                ListMut(place).move_element(*event, Spot::Again { slot: *event, left: None });
            }
        }
    }
}

fn move_to_twin(mut place: Place<'_>, shown_at: &Path, twin: &Path) {
    let Some((above, key)) = shown_at.parent() else { return };
    let home = place.state().stored_path(&above.into(), key.clone());
    let record = place.at(&home).node;
    let mut parent = place.at(&Path::default());
    for step in twin.keys() {
        parent = parent.into_child(Key::new(step.name.without_generation(), step.ty));
    }
    if parent.check_move(record).is_ok() {
        parent.at_node(record).lift();
        parent.put_record(record, key.name.as_str().map_or(Destination::Index(usize::MAX), Destination::Key));
    }
}
