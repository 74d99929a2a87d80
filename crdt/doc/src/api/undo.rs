//! Undo and redo: [`UndoManager`] keeps stacks of inverse edits, and [`run`] makes them as new edits.

mod characters;
mod marks;
mod moves;

use std::sync::Arc;

use crdt_core::{Dot, Replicated, Span};

use super::doc::Doc;
use super::edit::{ListMut, Place, Restored, Spot, TreeMut, Tx};
use crate::changes::change::Origin;
use crate::changes::undo::field::merges_with_itself;
use crate::changes::undo::ids::IdMap;
use crate::changes::undo::inverse::{ElementContent, Existence, Inverse};
use crate::changes::undo::removed_fields::drop_removed_fields;
use crate::changes::undo::shared::{Direction, SharedRecords};
use crate::changes::undo::subject::UndoSubject;
use crate::changes::undo::{Step, UndoLog, UndoOptions};
use crate::graph::derived::Purpose;
use crate::state::container::Container;
use crate::state::gc::is_expired;
use crate::state::generation::Generation;
use crate::state::leaf::LeafWrite;
use crate::state::path::{ContainerType, Key, Path};
use crate::text::Text;
use characters::{delete, insert};
use marks::reformat;

/// Undoes and redoes what was edited here, never what others did.
///
/// Undoing writes new events, which others see as ordinary edits.
///
/// | the step | its undo |
/// |---|---|
/// | deleted characters or elements | puts them back around what others have inserted among them, unless others have restored them |
/// | wrote a register | restores the earlier value, unless others have written the register since or concurrently |
/// | added to a counter | subtracts as much, unless a reset has taken the addition |
/// | added a member, or enabled a flag | takes that back, unless others have done the same |
/// | created or replaced a record | removes or restores it, unless others have written into it |
/// | moved a record to another list or key | moves it back, unless others have moved it on or its old place is gone |
/// | appended to a log, or set a max or min register | does nothing |
///
/// In a flag or set where removing wins, what others have removed as well stays removed.
///
/// Restored text has the attributes that it had, and those that others have given it since. Undoing a mark
/// changes nothing where others have set or removed the same attribute later, even if their edit has not arrived
/// yet.
///
/// A document records edits for one manager at a time, from [`new`](Self::new) on. Several can
/// [take turns](Self::resume). A manager has no steps for another document. To go on with a document that was saved and
/// loaded, call `resume` with it.
///
/// ```
/// use crdt::doc::{UndoManager, UndoOptions};
/// use crdt::{Doc, ReplicaId, Replicated};
///
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// let mut undo = UndoManager::new(&mut alice, UndoOptions::default());
///
/// alice.transact(1_000, |tx| tx.text("note").insert(0, "hello"));
/// alice.transact(9_000, |tx| tx.text("note").delete(0..5));
/// bob.apply(&alice.delta_since(bob.version()))?;
/// bob.transact(9_500, |tx| tx.text("note").insert(0, "[bob was here] "));
/// alice.apply(&bob.delta_since(alice.version()))?;
///
/// assert!(undo.undo(&mut alice, 10_000)); // the deletion
/// assert!(alice.text("note").unwrap().to_string().contains("hello"));
/// assert!(undo.undo(&mut alice, 10_000)); // the insertion
/// assert_eq!(alice.text("note").unwrap().to_string(), "[bob was here] ");
/// assert!(undo.redo(&mut alice, 10_000));
/// assert!(alice.text("note").unwrap().to_string().contains("hello"));
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, Debug)]
pub struct UndoManager {
    options: UndoOptions,
    done: Vec<Step>,
    undone: Vec<Step>,
    /// The next transaction starts a new step, however soon it follows.
    stopped: bool,
    ids: Arc<IdMap>,
    subject: UndoSubject,
}

impl UndoManager {
    /// A manager for a document; edits from now on can be undone.
    pub fn new(doc: &mut Doc, options: UndoOptions) -> Self {
        doc.observers_mut().set_undo_log(UndoLog::new(options.clone(), Arc::default()));
        let mut ids = IdMap::after(doc.version());
        ids.note_author(doc.author());
        let last_event = doc.state().next_event(0);
        let subject = UndoSubject::new(doc.undo_identity(), last_event);
        UndoManager {
            options,
            subject,
            done: Vec::new(),
            undone: Vec::new(),
            stopped: false,
            ids: Arc::new(ids),
        }
    }

    /// Undoes the last step. Returns whether there was one. `now_ms` is the wall clock, as for [`Doc::transact`].
    pub fn undo(&mut self, doc: &mut Doc, now_ms: u64) -> bool {
        if !self.collect(doc) {
            return false;
        }
        let Some(mut step) = self.done.pop() else { return false };
        step.hand_over_conversions(&mut self.done, &self.ids);
        let redo = self.run(doc, now_ms, step, Direction::Undo);
        self.undone.push(redo);
        self.stopped = true;
        true
    }

    /// Redoes the last undone step. Returns whether there was one. A new edit drops the steps to redo.
    pub fn redo(&mut self, doc: &mut Doc, now_ms: u64) -> bool {
        if !self.collect(doc) {
            return false;
        }
        let Some(step) = self.undone.pop() else { return false };
        let undo = self.run(doc, now_ms, step, Direction::Redo);
        self.done.push(undo);
        self.stopped = true;
        true
    }

    /// How many steps can be undone.
    pub fn undo_steps(&mut self, doc: &mut Doc) -> usize {
        if self.collect(doc) { self.done.len() } else { 0 }
    }

    /// How many steps can be redone.
    pub fn redo_steps(&mut self, doc: &mut Doc) -> usize {
        if self.collect(doc) { self.undone.len() } else { 0 }
    }

    /// Makes the next transaction a step of its own, however soon it follows.
    pub fn stop_capturing(&mut self, doc: &mut Doc) {
        self.collect(doc);
        self.stopped = true;
    }

    /// Drops all steps.
    pub fn clear(&mut self, doc: &mut Doc) {
        self.collect(doc);
        self.done.clear();
        self.undone.clear();
    }

    /// Stops recording, and keeps the steps so far.
    ///
    /// ```
    /// use crdt::doc::{UndoManager, UndoOptions};
    /// # let mut doc = crdt::Doc::new(crdt::ReplicaId::from_u128(1));
    /// let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    /// undo.pause(&mut doc);
    /// doc.transact(0, |tx| tx.put("x", 1));
    /// assert_eq!(undo.undo_steps(&mut doc), 0);
    /// ```
    pub fn pause(&mut self, doc: &mut Doc) {
        if self.collect(doc) {
            doc.observers_mut().remove_undo_log();
        }
    }

    /// Records again. Pause the manager that is recording before you resume or create another, and call the other
    /// methods of a manager only while no other one is recording.
    ///
    /// ```
    /// use crdt::doc::{UndoManager, UndoOptions};
    /// # let mut doc = crdt::Doc::new(crdt::ReplicaId::from_u128(1));
    /// let mut title = UndoManager::new(&mut doc, UndoOptions::default());
    /// doc.transact(0, |tx| tx.text("title").insert(0, "Trip"));
    /// title.pause(&mut doc);
    /// let mut body = UndoManager::new(&mut doc, UndoOptions::default());
    /// doc.transact(0, |tx| tx.text("body").insert(0, "Bring a tent."));
    /// body.pause(&mut doc);
    /// title.resume(&mut doc);
    /// title.undo(&mut doc, 1_000);
    /// assert_eq!(doc.value().to_string(), r#"{"body":"Bring a tent."}"#);
    /// ```
    pub fn resume(&mut self, doc: &mut Doc) {
        self.follow(doc);
        self.collect(doc);
        doc.observers_mut().set_undo_log(UndoLog::new(self.options.clone(), Arc::clone(&self.ids)));
    }

    fn follow(&mut self, doc: &mut Doc) {
        let last_event = doc.state().next_event(0);
        self.subject.follow(doc.undo_identity(), last_event);
    }

    /// Collects what was edited since the last call. Returns `false` if this is not the manager's document.
    fn collect(&mut self, doc: &mut Doc) -> bool {
        let identity = doc.undo_identity().clone();
        if !self.subject.is(identity.as_ref(), doc.version()) {
            return false;
        }
        self.follow(doc);
        let log = doc.observers_mut().undo_log_mut();
        for step in log.map(UndoLog::take_steps).unwrap_or_default() {
            self.undone.clear();
            if let Some(author) = step.draft_author() {
                Arc::make_mut(&mut self.ids).note_author(author);
            }
            let options = &self.options;
            let joins = |last: &&mut Step| !self.stopped && options.continues(last, &step);
            match self.done.last_mut().filter(joins) {
                Some(last) => last.extend(step),
                None => self.done.push(step),
            }
            self.stopped = false;
        }
        let surplus = self.done.len().saturating_sub(self.options.max_steps);
        self.done.drain(..surplus);
        true
    }

    /// Runs the inverses of a step, the last first; returns what reverts them.
    fn run(&mut self, doc: &mut Doc, now_ms: u64, step: Step, direction: Direction) -> Step {
        // The document lets go of the mapping, so that changing it needs no copy.
        share_ids(doc, Arc::default());
        let ids = Arc::make_mut(&mut self.ids);
        ids.note_author(doc.author());
        ids.begin_step(step.first_event(), doc.state().next_event(0));
        let shared = SharedRecords::of(step.inverses(), direction, doc.state(), ids);
        let spared = step.into_inverses().filter_map(|inverse| shared.spare(inverse, doc.state(), ids));
        let mut spared: Vec<Inverse> = spared.collect();
        drop_removed_fields(&mut spared, doc.state(), ids.authors());
        let mut events = None;
        let inverses = doc.transact_with_inverses(now_ms, Origin::Undo, |tx| {
            events = events_of(tx, |tx| spared.into_iter().for_each(|inverse| run(tx, inverse, ids)));
        });
        ids.note_undone(events, &inverses);
        share_ids(doc, Arc::clone(&self.ids));
        self.follow(doc);
        Step::reverting(inverses, now_ms, doc.state().next_event(0))
    }
}

fn share_ids(doc: &mut Doc, ids: Arc<IdMap>) {
    if let Some(log) = doc.observers_mut().undo_log_mut() {
        log.set_ids(ids);
    }
}

/// Makes the edit that an inverse describes.
pub(crate) fn run(tx: &mut Tx<'_>, inverse: Inverse, ids: &mut IdMap) {
    let is_in_yielded_key = match &inverse {
        // These decide for themselves.
        Inverse::RestoreKey { .. } | Inverse::Record { .. } => false,
        _ => inverse.target().is_some_and(|(path, _)| ids.restoration().has_yielded(path)),
    };
    if is_in_yielded_key || inverse.target().is_some_and(|(path, _)| ids.is_abandoned(path)) {
        return;
    }
    let is_of_others = inverse.restored_event().is_some_and(|event| ids.is_of_others(event));
    if let Some(events) = events_of(tx, |tx| dispatch(tx, inverse, ids)).filter(|_| is_of_others) {
        ids.note_on_behalf(events);
    }
}

/// Makes an edit, and returns its events.
fn events_of(tx: &mut Tx<'_>, edit: impl FnOnce(&mut Tx<'_>)) -> Option<Span> {
    let Dot { replica, seq: after } = tx.doc().state().next_event(0);
    edit(tx);
    let to = tx.doc().state().next_event(0).seq;
    (to > after).then_some(Span { replica, after, to })
}

fn dispatch(tx: &mut Tx<'_>, inverse: Inverse, ids: &mut IdMap) {
    match inverse {
        Inverse::All(all) | Inverse::Conversion { reverts: all, .. } => {
            all.into_iter().for_each(|inverse| run(tx, inverse, ids));
        }
        Inverse::Delete { path, first, len } => delete(tx, &ids.path(&path), first, len, ids),
        Inverse::Insert { path, first, left, text, style } => write_marks(tx, ids, |tx, ids| {
            insert(tx, &ids.path(&path), (first, left), (&text, &style), ids);
        }),
        Inverse::Reformat { path, before } => write_marks(tx, ids, |tx, ids| {
            ids.note_own_marks(before.event.into());
            with_place(tx, &path, ids, |place| reformat(&mut place.into_text(), &before, ids));
        }),
        Inverse::Marks { path, mut marks } => with_place(tx, &path, ids, |place| {
            for (_, _, start, end) in &mut marks {
                *start = ids.anchor(*start);
                *end = ids.anchor(*end);
            }
            place.into_text().put_marks(marks);
        }),
        Inverse::Clear { path } => with_place(tx, &path, ids, |mut place| place.clear_for_undo(ids)),
        // A rebase repeats a write as it was made, while an undo spares what others have written.
        Inverse::Leaf(path, write) => with_place(tx, &path, ids, |mut place| match write {
            LeafWrite::Put(value) => place.put(value),
            LeafWrite::Offer(Some(value)) if ids.is_rebase() => place.offer(value),
            LeafWrite::Offer(value) => place.revert_offer(value, ids.authors()),
            LeafWrite::Number(n) => place.put_extreme(n.into()),
            LeafWrite::Add(n) => place.add(n),
            LeafWrite::Member { member, put_in } if ids.is_rebase() => place.member(member, put_in),
            LeafWrite::Member { member, put_in } => place.revert_member(member, put_in, ids.authors()),
            LeafWrite::Flag(enable) if ids.is_rebase() => place.flag(enable),
            LeafWrite::Flag(enable) => place.revert_flag(enable, ids.authors()),
            LeafWrite::Append(entry, Some(stamp)) => place.append_at(stamp, entry),
            LeafWrite::Append(entry, None) => place.append(entry),
        }),
        // Inside a deleted record, the rest of the step does not run. Removing a field would leave a part of a value.
        Inverse::Overwrite { path, old: None, new } => {
            with_place(tx, &path, ids, |mut place| place.revert_overwrite(None, new.as_ref(), ids.authors()));
        }
        // Any other write is taken back even inside a deleted record, because others may restore that.
        Inverse::Overwrite { path, old, new: Some(new) } => {
            tx.place(&ids.path(&path)).revert_overwrite(old, Some(&new), ids.authors());
        }
        Inverse::Overwrite { path, old, new: None } => with_place(tx, &path, ids, |mut place| match old {
            Some(old) if ids.is_rebase() => place.put(old.value),
            old => place.revert_overwrite(old, None, ids.authors()),
        }),
        Inverse::Subtract { path, n, event } => {
            let mut counter = tx.place(&ids.path(&path));
            if counter.state().is_kept(&counter.path()) {
                counter.revert_addition(n, event, ids);
            }
        }
        Inverse::RemoveZero { path } => with_place(tx, &path, ids, |mut place| {
            let Some(Container::Counter(counter)) = place.container() else { return };
            // A reset has no author, and only takes away what is there.
            let is_reset = |author| Purpose::of(author) == Some(Purpose::Reset);
            let is_own =
                counter.by_replica().all(|(author, _)| ids.authors().contains(&author) || is_reset(author));
            if counter.get() == 0 && is_own {
                place.clear();
            }
        }),
        Inverse::Retract { path, event } => {
            with_place(tx, &path, ids, |mut place| place.retract(event));
        }
        Inverse::RestoreKey { path, generation, is_own, content } => {
            let is_deleted = matches!(tx.doc().state().container(path.keys()),
                Some(Container::Generation(register)) if register.get() == Some(&generation.deleted()));
            let may_meet_others = is_deleted && (note_rival(tx, &path, ids) || !is_own);
            let restored = match (content.is_empty(), is_own) {
                _ if ids.is_rebase() => Restored::Shared,
                (true, _) => Restored::Nothing,
                _ if may_meet_others && merges_with_itself(&content) => Restored::Mergeable,
                (false, true) => Restored::Own,
                (false, false) => Restored::Shared,
            };
            let mut is_open = false;
            with_place(tx, &path, ids, |mut key| {
                is_open = key.reopen_key(generation, restored, ids.authors())
            });
            if is_open {
                ids.note_key(tx.doc().state(), &ids.path(&path));
                ids.restoration().note_reopened_key(&path);
                content.into_iter().for_each(|inverse| run(tx, inverse, ids));
            } else {
                ids.restoration().note_yielded_key(path);
            }
        }
        Inverse::RestoreField(field) => tx.place(&ids.path(&field.path)).restore_field(*field, ids),
        Inverse::Existence { path, edit: Existence::Resume(generation) }
            if is_taken(tx, &path, generation, ids) =>
        {
            ids.restoration().note_yielded_key(path);
        }
        Inverse::Existence { path, edit: edit @ (Existence::Created | Existence::DeleteKey(_)) } => {
            let mut abandoned = None;
            with_place(tx, &path, ids, |mut place| {
                abandoned = place.yield_to_rival();
                if abandoned.is_none() {
                    edit.run(place);
                }
            });
            if let Some((map, name)) = abandoned {
                ids.note_abandoned(map, name);
            }
        }
        Inverse::Existence { path, edit } => with_place(tx, &path, ids, |place| edit.run(place)),
        Inverse::RemoveElement { list, element } => {
            let element = ids.element(element);
            with_list(tx, &list, ids, |mut list| {
                if list.has(element) {
                    list.remove_element(element);
                }
            });
        }
        Inverse::Record { home, edit } => moves::edit_record(tx, &home, *edit, ids),
        Inverse::Stand { tree, node, at } => {
            let (node, at) = (ids.element(node), at.map(|at| ids.spot(at)));
            with_place(tx, &tree, ids, |place| TreeMut(place).stand(node, at));
        }
        Inverse::RestoreNode { tree, node, at } => {
            let (at, mut new) = (ids.spot(at), None);
            with_place(tx, &tree, ids, |place| new = Some(TreeMut(place).create_at(at)));
            if let Some(new) = new {
                ids.note_element(node, new);
            }
        }
        Inverse::RestoreElement { list, element, slot, left, holds } => {
            restore_element(tx, &list, (element, holds), (slot, left), ids);
        }
        Inverse::MoveBack { list, element, slot, left } => {
            let (element, slot) = (ids.element(element), ids.character(slot));
            let left = left.map(|left| ids.character(left));
            let mut new = None;
            with_list(tx, &list, ids, |mut list| {
                if list.has(element) {
                    new = Some(list.move_element(element, Spot::Again { slot, left }));
                }
            });
            // Older inverses may name the old placeholder as their left neighbour.
            if let Some(new) = new {
                ids.note_characters(slot, 1, new);
            }
        }
    }
}

/// Records and returns whether another replica has written the tombstone or generation register at a path.
fn note_rival(tx: &Tx<'_>, tombstone: &Path, ids: &mut IdMap) -> bool {
    let has_rival = tx.doc().state().is_shared(&ids.path(tombstone), ids.authors());
    if has_rival {
        ids.restoration().note_rival();
    }
    has_rival
}

/// Whether another replica has started another generation of the key whose register is at a path.
fn is_taken(tx: &mut Tx<'_>, register: &Path, generation: Generation, ids: &IdMap) -> bool {
    let place = tx.place(&ids.path(register));
    let Some(Container::Generation(held)) = place.container() else { return false };
    held.get() != Some(&generation) && place.state().is_shared(&place.path(), ids.authors())
}

/// Puts a removed element back at its place. It keeps its id, unless its list is a copy or its place has expired.
fn restore_element(
    tx: &mut Tx<'_>,
    list: &Path,
    (element, holds): (Dot, ElementContent),
    (slot, left): (Dot, Option<Dot>),
    ids: &mut IdMap,
) {
    let (current, slot) = (ids.element(element), ids.character(slot));
    let spot = Spot::Again { slot, left: left.map(|left| ids.character(left)) };
    note_rival(tx, &list.child(Key::item(element, ContainerType::Deleted)), ids);
    let is_text = holds == ElementContent::Container(ContainerType::Text);
    let (mut placeholder, mut copy) = (None, None);
    with_list(tx, list, ids, |mut list| {
        let order = list.0.state().texts().get(&list.0.path());
        // Another replica's undo may have restored a text as a new element.
        let copies = order.filter(|_| is_text).map(|order| order.with_copies(slot)).unwrap_or_default();
        let is_copied = copies.iter().any(|copy| ids.is_of_others(*copy) && list.has(*copy));
        let state = list.0.state();
        // Once the place has expired, others may drop the texts of the element. They never do in a document with moves.
        let is_kept = |order: &Text| {
            order.place_of(slot).is_some()
                && (state.nodes().has_moves() || !is_expired(state.lazy_removals(), order, slot))
        };
        if ids.is_rebase() || !order.is_some_and(is_kept) {
            placeholder = Some(list.insert_at(spot, holds));
            copy = placeholder.zip(Some(list.0.path().clone()));
        } else if !list.has(current) && !is_copied {
            placeholder = Some(list.revive(current, spot, holds));
        }
    });
    if copy.is_some() {
        tx.place(&Path::default()).rouse_records();
        ids.keep_homes_in(tx.doc().state(), list, element);
    }
    if let Some((copy, list)) = copy {
        ids.note_container(copy, &list);
        ids.note_element(current, copy);
    } else if placeholder.is_some() {
        ids.note_revived(current);
    }
    if let Some(placeholder) = placeholder {
        ids.note_characters(slot, 1, placeholder);
    }
}

/// Makes an edit that may write marks, and remembers that they are not the work of others.
fn write_marks(tx: &mut Tx<'_>, ids: &mut IdMap, edit: impl FnOnce(&mut Tx<'_>, &mut IdMap)) {
    if let Some(events) = events_of(tx, |tx| edit(tx, ids)) {
        ids.note_own_marks(events);
    }
}

/// Edits the place at a path, unless an element or a key on the way is gone.
fn with_place(tx: &mut Tx<'_>, path: &Path, ids: &IdMap, edit: impl FnOnce(Place<'_>)) {
    let place = tx.place(&ids.path(path));
    if place.state().is_kept(&place.path()) {
        edit(place);
    }
}

fn with_list(tx: &mut Tx<'_>, path: &Path, ids: &IdMap, edit: impl FnOnce(ListMut<'_>)) {
    with_place(tx, path, ids, |place| edit(ListMut(place)));
}
