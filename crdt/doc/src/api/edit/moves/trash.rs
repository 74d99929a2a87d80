//! Moves records to the [trash](crate::state::nodes::moves::trash) and back, lists it, and empties it.

use std::cmp::Reverse;

use crdt_core::context::CausalContext;
use crdt_core::dots::{Changes, DotStore};
use crdt_core::internal::sort::LeanSort;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::calls::MoveError;
use crate::api::doc::Doc;
use crate::api::doc::derived::declaration;
#[cfg(feature = "serde")]
use crate::api::doc::new_records::NewRecords;
use crate::api::edit::{Destination, MapMut, Place};
use crate::api::read::container_id::ContainerId;
use crate::changes::moves::inverse::RecordEdit;
use crate::changes::undo::inverse::Inverses;
use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::nodes::moves::{Address, Placement};
use crate::state::path::{Key, Name, Path};
use crate::value::{Scalar, Value};

/// A deleted record that can be [restored](MapMut::restore_from_trash).
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Trashed {
    /// The record, for the calls that restore or delete it.
    pub id: ContainerId,
    /// Its content, with the edits that have arrived since its deletion.
    pub value: Value,
    /// The JSON pointer of the list or key that it was deleted from; `None` if that is gone too.
    pub from: Option<String>,
    /// When it was deleted, by the clock of the device that did so.
    pub deleted_at_ms: u64,
    /// The replica that has deleted it.
    pub deleted_by: ReplicaId,
}

impl Doc {
    /// Whether any replica has written to this document with a declared shape.
    pub fn is_declared(&self) -> bool {
        self.state().is_declared()
    }

    /// The records in the trash, the latest deletion first.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Shape};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.list("cards").push_map().put("id", 7));
    /// doc.transact(1, |tx| tx.delete_value_with("/cards/0", &Shape::new().declared()))?;
    /// let card = doc.trash().remove(0);
    /// assert_eq!(card.from.as_deref(), Some("/cards"));
    /// doc.transact(2, |tx| tx.restore_from_trash(&card.id))?;
    /// assert_eq!(doc.to_string(), r#"{"cards":[{"id":7}]}"#);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn trash(&self) -> Vec<Trashed> {
        let state = self.state().with_trash();
        let nodes = state.nodes();
        let mut records = nodes.trashed_records();
        records.lean_sort_by_key(|record| Reverse(nodes.deletion_of(*record).map(|(event, at)| (at, event))));
        records.into_iter().filter_map(|record| Trashed::of(&state, record)).collect()
    }

    /// Loads the records in the trash, which a saved document leaves for later. That changes no result.
    ///
    /// Until then, [`trash`](Self::trash) and [`conflicts`](Self::conflicts) load them into a copy, and leave it to the next
    /// change to load them here. So this only helps a program that calls those often between two changes.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let file = Doc::new(ReplicaId::from_u128(1)).save();
    /// let mut doc = Doc::load(&file, ReplicaId::from_u128(2))?;
    /// doc.load_trash();
    /// assert!(doc.trash().is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn load_trash(&mut self) {
        let nodes = self.editing().0.nodes_mut();
        if nodes.has_dormant_trash() || nodes.is_trash_wanted() {
            nodes.rouse_trash();
            nodes.settle_links(&mut |_, _, _| {});
        }
    }

    /// The records that events of a version have moved to the trash.
    #[doc(hidden)]
    pub fn trashed_before(&self, version: &VersionVector) -> Vec<ContainerId> {
        let nodes = self.state().nodes();
        let mut homes = Vec::new();
        for record in nodes.trashed_records() {
            if nodes.deletion_of(record).is_some_and(|(event, _)| version.contains(event)) {
                homes.push(nodes.path(record));
            }
        }
        let dormant = nodes.dormant_deletions().filter(|(_, event, _)| version.contains(*event));
        homes.extend(dormant.map(|(home, ..)| home));
        homes.into_iter().filter_map(ContainerId::of).collect()
    }
}

impl Trashed {
    fn of(state: &State, record: NodeIdx) -> Option<Trashed> {
        let nodes = state.nodes();
        let (event, stamp) = nodes.deletion_of(record)?;
        let (origin, _) = nodes.origin_of(record);
        Some(Trashed {
            id: ContainerId::of(nodes.path(record))?,
            value: nodes.view(record).value()?,
            from: state.pointer_of_slot(&nodes.path(origin.parent), &origin.name),
            deleted_at_ms: stamp.millis(),
            deleted_by: event.replica,
        })
    }
}

impl MapMut<'_> {
    /// Enables moves, and marks the document as declared.
    #[doc(hidden)]
    pub fn declare(&mut self) {
        self.0.declare();
    }

    /// Moves a map, list or text to the [trash](Doc::trash). It competes with concurrent moves like any other move.
    ///
    /// # Errors
    /// The document does not show the container.
    pub fn move_to_trash(&mut self, container: &ContainerId) -> Result<(), MoveError> {
        let home = container.path(self.0.state()).ok_or(MoveError::NotFound)?;
        self.0.at(&home).trash();
        Ok(())
    }

    /// Moves a record from the trash to where it was. [`move_here`](Self::move_here) restores it anywhere else.
    ///
    /// # Errors
    /// The record is not in the trash, or its list is gone, or its key has another value.
    pub fn restore_from_trash(&mut self, container: &ContainerId) -> Result<(), MoveError> {
        let record = self.trashed(container)?;
        let (origin, _) = self.0.nodes().origin_of(record);
        let mut parent = self.0.at_node(origin.parent);
        parent.check_move(record).map_err(|_| MoveError::NoOrigin)?;
        let key = origin.name.as_str();
        let occupant = key.and_then(|key| parent.view().entry_value(key));
        if !matches!(occupant, None | Some(Value::Scalar(Scalar::Null))) || parent.would_hide_value() {
            return Err(MoveError::NoOrigin);
        }
        parent.at_node(record).lift();
        if parent.nodes().is_usable(record, &origin) {
            parent.at_node(record).take_back_deletions();
        } else {
            parent.put_record(record, key.map_or(Destination::Index(usize::MAX), Destination::Key));
        }
        Ok(())
    }

    /// Deletes a record in the trash for good. That cannot be undone, and wins over a concurrent restore.
    ///
    /// # Errors
    /// The record is not in the trash.
    pub fn delete_from_trash(&mut self, container: &ContainerId) -> Result<(), MoveError> {
        let record = self.trashed(container)?;
        self.0.at_node(record).delete_for_good();
        Ok(())
    }

    /// [Deletes](Self::delete_from_trash) the records that were moved to the trash before a time, and returns their number.
    pub fn empty_trash(&mut self, before_ms: u64) -> usize {
        let old = self.0.nodes().dormant_deletions().filter(|(.., at)| at.millis() < before_ms);
        for (home, ..) in Vec::from_iter(old) {
            self.0.rouse_on(&home);
        }
        let nodes = self.0.nodes();
        let mut records = nodes.trashed_records();
        records.retain(|record| nodes.deletion_of(*record).is_some_and(|(_, at)| at.millis() < before_ms));
        for record in &records {
            self.0.at_node(*record).delete_for_good();
        }
        records.len()
    }

    /// Moves the containers that are still [lifted](Self::lift) to the trash.
    #[doc(hidden)]
    pub fn trash_lifted(&mut self) {
        for record in self.0.nodes().lifted_records() {
            self.0.at_node(record).put_in_trash();
        }
    }

    fn trashed(&mut self, container: &ContainerId) -> Result<NodeIdx, MoveError> {
        self.0.rouse_on(container.home());
        let nodes = self.0.nodes();
        nodes
            .number_at(container.home())
            .filter(|record| nodes.is_trashed(*record))
            .ok_or(MoveError::NotFound)
    }
}

impl Place<'_> {
    pub(crate) fn declare(&mut self) {
        if !self.state().is_declared() && self.doc.add_derived(&declaration()).is_ok() {
            // This event ties the mark to the transaction, so that the two are sent together.
            self.write_empty_event();
        }
        self.enable_moves();
    }

    /// Moves the value under a key of this map to the trash, if the document is declared and the value is or holds a map.
    /// A handle has no shape that would say more about its records.
    /// Returns whether it did.
    pub(crate) fn trash_replaced(&mut self, key: &str) -> bool {
        if !self.state().is_declared() {
            return false;
        }
        let Some(shown) = self.view().shown(&Name::from(key)).filter(|shown| shown.ty.nests()) else {
            return false;
        };
        let home = self.state().stored_path(&self.path(), shown);
        let holds_map = || self.state().value_of(&home).is_some_and(|value| has_map(&value));
        let belongs_in_trash = home.is_movable() && holds_map();
        if belongs_in_trash {
            self.at(&home).trash();
        }
        belongs_in_trash
    }

    /// Whether this list or map, or one around it, is gone and has left its key to a value of another type.
    fn would_hide_value(&self) -> bool {
        let nodes = self.nodes();
        nodes.upwards_in_record(self.node).any(|(node, parent)| {
            let Key { name, ty } = nodes.key(node);
            let shown = nodes.view(parent).shown(name).filter(|shown| shown.ty != *ty);
            let value = shown.and(name.as_str()).and_then(|key| nodes.view(parent).entry_value(key));
            value.is_some_and(|value| value != Scalar::Null.into())
        })
    }

    /// Moves this container to the trash.
    pub(crate) fn trash(&mut self) {
        self.keep_parent();
        self.lift();
        self.put_in_trash();
    }

    /// Puts this lifted record into a new bin.
    pub(crate) fn put_in_trash(&mut self) {
        let slot = Path::bin(self.state().next_event(1)).child(Key::new("", self.key().ty));
        let placement = Placement { to: Address(slot), before: None };
        let now = self.stamp;
        self.write_entry(&mut |(register, _), cx| {
            // The earlier moves stay, so this one has to follow them even if the clock is behind.
            let stamp = register.stamp().map_or(now, |seen| now.after(seen));
            let deletion = LwwRegister::single(cx.add(), stamp, placement.clone());
            let nothing = CausalContext::default();
            register.join(&nothing, &deletion, &nothing, &mut Changes::default());
        });
        self.end_move();
    }

    /// Lets this record, which has been lifted out of the trash, go where its other moves say.
    pub(crate) fn take_back_deletions(&mut self) {
        self.write_entry(&mut |(register, _), cx| {
            let deletions = register.candidates().filter(|(.., placement)| placement.is_deletion());
            let events: Vec<Dot> = deletions.map(|(event, ..)| event).collect();
            let ended: CausalContext = events.iter().copied().map(Span::from).collect();
            register.join(
                &CausalContext::default(),
                &LwwRegister::default(),
                &ended,
                &mut Changes::default(),
            );
            for event in events {
                cx.remove(event);
            }
            cx.event();
        });
        self.end_move();
        // A list may have lost its last record while it was in the trash, and needs a placeholder at its home.
        if !self.view().has_visible_content() {
            self.keep_under_key();
        }
    }

    fn end_move(&mut self) {
        self.release();
        self.undoable(|record| RecordEdit::lift(record.state(), record.node));
    }

    /// Makes an undo move this new record to the trash. Removing it would strand what others type into it before a redo.
    #[cfg(feature = "serde")]
    pub(crate) fn trash_on_undo(&mut self) {
        self.undoable(|record| RecordEdit::discard(record.state(), record.node));
    }

    fn delete_for_good(&mut self) {
        let earlier = self.swap_inverses(Inverses::default());
        self.delete_record();
        if let Some(earlier) = earlier {
            self.swap_inverses(earlier);
        }
    }
}

fn has_map(value: &Value) -> bool {
    value.as_map().is_some() || value.as_list().is_some_and(|elements| elements.iter().any(has_map))
}

#[cfg(feature = "serde")]
impl Place<'_> {
    pub(crate) fn new_records(&self) -> &NewRecords {
        self.doc.new_records()
    }

    pub(crate) fn new_records_mut(&mut self) -> &mut NewRecords {
        self.doc.new_records_mut()
    }
}
