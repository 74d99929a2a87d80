//! Runs the inverses of moves to other lists and keys.

use super::run;
use crate::api::edit::{Destination, Place, Spot, Tx};
use crate::changes::moves::inverse::{RecordEdit, Site};
use crate::changes::undo::ids::IdMap;
use crate::changes::undo::inverse::{Inverse, Inverses};
use crate::state::nodes::moves::Liveness;
use crate::state::nodes::{Location, NodeIdx, Slot};
use crate::state::path::{Name, Path};
use crate::value::{Scalar, Value};

pub(super) fn edit_record(tx: &mut Tx<'_>, home: &Path, edit: RecordEdit, ids: &mut IdMap) {
    let mut place = tx.place(&ids.path(home));
    let record = place.number();
    let is_shown = place.state().shows(&place.path());
    let is_lifted = place.state().nodes().is_lifted(record);
    let is_kept = is_shown || place.state().is_in_trash(&place.path());
    match edit {
        RecordEdit::Lift(site) if is_kept && site.holds(place.state(), record, ids) => {
            place.lift();
        }
        RecordEdit::Discard(site) if is_kept && site.holds(place.state(), record, ids) => {
            let mut is_shared = false;
            place.state().for_each_event(&place.path(), &mut |event| is_shared |= ids.is_of_others(event));
            if !is_shared {
                place.trash();
            }
        }
        RecordEdit::Put(site) if is_lifted && site.parent.is_bin() => place.put_in_trash(),
        RecordEdit::Put(site) if is_lifted && returns_by_itself(&place, &site, ids) => {
            place.take_back_deletions()
        }
        RecordEdit::Put(site) if is_lifted => {
            let mut parent = tx.place(&ids.path(&site.parent));
            if has_room(&parent, record, &site, ids) {
                put(&mut parent, record, &site, ids);
                parent.undoable(|parent| RecordEdit::lift(parent.state(), record));
            } else {
                parent.at_node(record).release();
            }
        }
        RecordEdit::Restore(site, content) if !is_kept => restore(tx, (home, record), &site, content, ids),
        RecordEdit::Delete if is_shown || is_kept && is_just_discarded(&place, ids) => {
            delete_again(&mut place)
        }
        _ => {}
    }
}

/// Deletes a record that an undo has restored. Its key is then as the undo has found it.
fn delete_again(record: &mut Place<'_>) {
    let slot = record.state().nodes().shown_in(record.number());
    record.delete_record();
    if let Some(Slot { parent, name }) = slot
        && let Some(key) = name.as_str()
    {
        record.at_node(parent).resume_empty_key(key, name.generation());
    }
}

/// Whether the running step has moved a new record around this place to the trash. It goes on to undo what was done in there.
fn is_just_discarded(place: &Place<'_>, ids: &IdMap) -> bool {
    let nodes = place.state().nodes();
    let deletion = nodes.trashed_around(place.number()).and_then(|record| nodes.deletion_of(record));
    deletion.is_some_and(|(event, _)| ids.is_of_running_step(event))
}

/// Whether a record in the trash is in the right place once its deletion is taken back: at the site, or where others have
/// moved it meanwhile. That is not so after the undo of a paste, which has left this replica's move behind.
fn returns_by_itself(record: &Place<'_>, site: &Site, ids: &IdMap) -> bool {
    let nodes = record.state().nodes();
    if !nodes.is_trashed(record.number()) || ids.is_rebase() {
        return false;
    }
    let (origin, event) = nodes.origin_of(record.number());
    let is_home = origin == nodes.home_of(record.number());
    // The home in a list is named after the element, and a site after its placeholder.
    let has_name = origin.name == site.name || is_home && site.is_home;
    let is_site = nodes.path(origin.parent) == site.parent && has_name;
    (is_site
        || event.is_some_and(|event| ids.is_of_others(event) && ids.is_since_step(record.state(), event)))
        && nodes.is_usable(record.number(), &origin)
}

fn restore(
    tx: &mut Tx<'_>,
    (home, mut record): (&Path, NodeIdx),
    site: &Site,
    mut content: Vec<Inverse>,
    ids: &mut IdMap,
) {
    let mut parent = tx.place(&ids.path(&site.parent));
    if !has_room(&parent, record, site, ids) {
        return;
    }
    if ids.is_rebase() {
        // The home of the record has the ids of events that this document will never get.
        record = parent.create_in_annex(parent.state().nodes().key(record).ty);
        ids.note_home(home.clone(), parent.state().nodes().path(record));
    } else {
        let has_rival = is_deleted_by_others(&parent, record, ids);
        if has_rival {
            ids.restoration().note_rival();
        }
        // The characters that two replicas restore in one text would add up, so only its sole author does that.
        let is_shared =
            content.iter().filter_map(Inverse::restored_event).any(|event| ids.is_of_others(event));
        if home.is_text() && (has_rival || is_shared) {
            (record, content) = parent.at_node(record).copy_moved_text(content, ids);
            ids.note_home(home.clone(), parent.state().nodes().path(record));
            if parent.state().nodes().is_live_record(record) {
                return;
            }
        }
        parent.at_node(record).lift_from_nowhere();
    }
    put(&mut parent, record, site, ids);

    // A redo deletes the record as a whole, with all that it has by then.
    let earlier = parent.swap_inverses(Inverses::default());
    for inverse in content {
        run(tx, inverse, ids);
    }
    let mut restored = tx.place(&ids.path(home));
    if let Some(earlier) = earlier {
        restored.swap_inverses(earlier);
    }
    restored.undoable(|record| Some(RecordEdit::Delete.of(record.path())));
    restored.detach();
    restored.release();
}

fn is_deleted_by_others(place: &Place<'_>, record: NodeIdx, ids: &IdMap) -> bool {
    let Some((_, liveness)) = place.state().nodes().entry_of(record) else { return false };
    liveness.candidates().any(|(event, _, state)| *state == Liveness::Deleted && ids.is_of_others(event))
}

/// Whether a record can go back to a list or key without hiding or replacing anything.
fn has_room(parent: &Place<'_>, record: NodeIdx, site: &Site, ids: &IdMap) -> bool {
    let value = site.name.as_str().and_then(|key| parent.view().entry_value(key));
    // The user has approved of a rebased move, which may replace a value like any other.
    let is_free = ids.is_rebase()
        || matches!(value, None | Some(Value::Scalar(Scalar::Null)))
        || squatter(parent, site).is_some();
    let may_be_in_trash = site.is_in_trash || is_just_discarded(parent, ids);
    let is_in_trash = may_be_in_trash && parent.state().is_in_trash(&parent.path());
    is_free && if is_in_trash { !parent.is_inside(record) } else { parent.check_move(record).is_ok() }
}

/// The record that the key of a site shows only because it has been vacant.
fn squatter(parent: &Place<'_>, site: &Site) -> Option<NodeIdx> {
    let nodes = parent.state().nodes();
    let guest = nodes.guest(parent.number(), &parent.view().current_name(site.name.as_str()?))?;
    nodes.has_taken_vacant_key(guest).then_some(guest)
}

/// Puts a lifted record at a site. It takes its old slot if it still has that, because earlier steps refer to it.
fn put(parent: &mut Place<'_>, record: NodeIdx, site: &Site, ids: &mut IdMap) {
    // Replacing that record would delete it. Once the step ends, it is where it was before the key became vacant.
    if let Some(squatter) = squatter(parent, site) {
        parent.at_node(squatter).step_aside();
    }
    let nodes = parent.state().nodes();
    let name = match &site.name {
        Name::Item(placeholder) => Name::Item(ids.character(*placeholder)),
        key => key.clone(),
    };
    let old = Slot { parent: parent.number(), name };
    let own = if nodes.slot_of(record, &Location::Home).as_ref() == Some(&old) {
        Some(nodes.home_of(record))
    } else {
        nodes.reserved_slots(record).into_iter().find(|slot| *slot == old)
    };
    let destination = match (own.filter(|slot| nodes.is_usable(record, slot)), &old.name) {
        (Some(slot), _) => Destination::Ready(slot.name),
        (None, Name::Item(slot)) => {
            Destination::Spot(Spot::Again { slot: *slot, left: site.left.map(|left| ids.character(left)) })
        }
        (None, key) => Destination::Key(key.as_str().unwrap_or_default()),
    };
    parent.put_record_unrecorded(record, destination);

    // Older inverses may name the old placeholder as their left neighbour.
    if let Location::Slot(Slot { name: Name::Item(new), .. }) = parent.state().nodes().location(record)
        && let Name::Item(old) = old.name
        && old != *new
    {
        ids.note_characters(old, 1, *new);
    }
}
