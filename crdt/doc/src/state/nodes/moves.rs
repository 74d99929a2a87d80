//! [`Moves`]: the replicated state of the maps, lists and texts that were moved to another list or key.
//!
//! Such a container is called a *record* here. It is always stored at its *home*, the path at which it was created, so
//! edits and cursors reach it wherever it is shown. A move only writes a register that names a *slot*: a new placeholder
//! of a list, or a new generation of a key. `moves/links.rs` derives from these registers where each record is shown.
//! `moves/guests.rs` reads the children of a node accordingly, and `moves/routes.rs` translates paths.

mod encoding;
pub(super) mod guests;
pub(super) mod links;
mod routes;
pub(crate) mod trash;

use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, Cx, DotStore};
use crdt_core::flag::EwFlag;
use crdt_core::map::OrMap;
use crdt_core::register::LwwRegister;
use crdt_core::{Dot, Hlc};

use crate::state::path::{Key, Path};

/// The path of a map, list or text that is under a key or in a list.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Address(pub(crate) Path);

/// One move of a record.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Placement {
    pub(crate) to: Address,
    /// The slot that the record has left, unless that was its home. It returns there if the move cannot take effect.
    pub(crate) before: Option<Address>,
}

/// Says how to tell whether a record still exists.
///
/// A replica that has not heard of the move deletes the record, or something around it, at its home. It writes nothing
/// here, and yet its deletion has to win.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Liveness {
    /// The record exists while it has its witness, and nothing on the way to its home is deleted.
    Attached(Witness),
    /// The record exists while it has its witness. A replica that knew of the move has deleted or reused its home.
    Detached(Witness),
    /// A replica that knew of the move has deleted the record.
    Deleted,
}

/// A part of a record that every deletion removes, and that a concurrent edit does not bring back.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Witness {
    None,
    /// The marker of a list element, or the placeholder that keeps a container while it is empty.
    Marker,
    /// The register that holds the id of a map.
    Field(Key),
    /// Any value in a container that has no texts.
    Content,
}

/// All that is replicated about one record.
pub(crate) type Entry = (LwwRegister<Placement>, LwwRegister<Liveness>);

/// The one container of this type is a child of the root, under [`Key::moves`].
#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Moves {
    /// It is never disabled, so the container stays once an app has asked for moves.
    enabled: EwFlag,
    /// The entries by the homes of their records.
    entries: OrMap<Address, Entry>,
}

impl Moves {
    pub(crate) fn enable(&mut self, cx: &mut Cx) {
        self.enabled.enable(cx);
    }

    pub(crate) fn entry(&self, home: &Address) -> Option<&Entry> {
        self.entries.get(home)
    }

    pub(crate) fn update(&mut self, home: Address, cx: &mut Cx, edit: &mut dyn FnMut(&mut Entry, &mut Cx)) {
        self.entries.update(home, cx, edit);
    }

    pub(crate) fn homes(&self) -> impl Iterator<Item = &Address> {
        self.entries.iter().map(|(home, _)| home)
    }

    /// The homes of the entries that hold a value which one of these events wrote.
    pub(crate) fn written_by(&self, events: &DotRanges) -> Vec<&Address> {
        self.entries.0.find(events.iter_ranges(), |event| events.contains(event))
    }

    /// Calls `f` with each list element, placeholder and tree node that an entry names.
    pub(crate) fn for_each_placeholder(&self, f: &mut dyn FnMut(Dot)) {
        for (home, (placements, _)) in self.entries.iter() {
            let mut addresses = vec![home];
            for (_, _, placement) in placements.candidates() {
                addresses.push(&placement.to);
                addresses.extend(&placement.before);
            }
            for Address(path) in addresses {
                for item in path.items() {
                    f(item);
                }
            }
        }
    }

    /// Calls `f` with the event and the stamp of each move.
    pub(crate) fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        for (_, (placements, _)) in self.entries.iter() {
            placements.each_stamp(f);
        }
    }
}

impl DotStore for Moves {
    fn is_bottom(&self) -> bool {
        self.enabled.is_bottom() && self.entries.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.enabled.for_each_dot(f);
        self.entries.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.enabled.join(ours, &other.enabled, theirs, changes);
        self.entries.join(ours, &other.entries, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        Moves { enabled: self.enabled.part(wanted), entries: self.entries.part(wanted) }
    }

    /// No edit removes the container as a whole.
    fn end(&mut self, _: &mut Cx) -> bool {
        false
    }
}
