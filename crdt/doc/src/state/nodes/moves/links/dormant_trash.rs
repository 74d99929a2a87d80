//! Keeps the records in the trash of a loaded document [dormant](super::dormant) too.
//!
//! Readers of the value only need to know that the placeholders of such a record are empty. Its content stays in the blocks
//! of the file. It is roused when an edit or a delta names it, and all are roused when something happens around their homes.
//!
//! A reader of the trash cannot change the document. It reads a roused copy, and the next change rouses the original.

use std::borrow::Cow;
use std::sync::OnceLock;

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Hlc};

use super::dormant::Dormant;
use super::name_index::NameIndex;
use super::{Location, Slot};
use crate::state::State;
use crate::state::nodes::moves::{Address, Entry, Liveness, Witness};
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Key, Name, Path};

/// What the dormant records in the trash depend on.
#[derive(Clone, Debug, Default)]
pub(super) struct DormantTrash {
    count: usize,
    /// The tree of the bins, and the lists with their placeholders.
    held: SortedSet<NodeIdx>,
    /// The names on the way to their homes and to the bins. A deletion of one of those takes a record out of the trash.
    watched: NameIndex,
    /// It is set if they are to be roused by the next change.
    is_wanted: OnceLock<()>,
}

impl DormantTrash {
    pub(super) fn holds(&self, node: NodeIdx) -> bool {
        self.held.contains(&node)
    }

    pub(super) fn wake(&self, parent: NodeIdx, name: &Name) {
        if self.count > 0 && self.watched.at(parent, name).next().is_some() {
            self.want();
        }
    }

    fn want(&self) {
        self.is_wanted.get_or_init(|| ());
    }
}

/// The placeholders that trashed records have in one list.
#[derive(Default)]
struct Placeholders {
    /// The elements whose home it is.
    homes: Vec<Dot>,
    /// The elements that have been its guests, each with its placeholder.
    slots: Vec<(Dot, Dot)>,
}

/// The entries of a file whose records may stay dormant in the trash, by the paths of their lists.
#[derive(Default)]
pub(super) struct TrashedEntries<'a>(SortedMap<&'a [Key], Placeholders>);

/// The same, once they no longer borrow the entries.
pub(super) struct TrashedLists(Vec<(Path, Placeholders)>);

/// The list and the placeholder of an address, if it is that of a map in a list.
fn in_list(Address(path): &Address) -> Option<(&[Key], Dot)> {
    let (list, key) = path.parent()?;
    let fits = key.ty == ContainerType::Map && list.last()?.ty == ContainerType::List;
    fits.then_some((list, key.item_name()?))
}

impl<'a> TrashedEntries<'a> {
    /// Takes an entry whose latest move is a deletion, if its record has only ever been in lists. Returns whether it did.
    pub(super) fn add(&mut self, home: &'a Address, (placements, liveness): &'a Entry) -> bool {
        let is_trashed = placements.get().is_some_and(|latest| latest.to.0.is_slot_of_bin());
        let has_marker = |liveness: &Liveness| {
            matches!(liveness, Liveness::Attached(Witness::Marker) | Liveness::Detached(Witness::Marker))
        };
        if !is_trashed || liveness.get().is_none() || !liveness.candidates().all(|(.., it)| has_marker(it)) {
            return false;
        }
        let Some((list, element)) = in_list(home) else { return false };
        let named = placements
            .candidates()
            .flat_map(|(.., placement)| [Some(&placement.to), placement.before.as_ref()]);
        let others = named.flatten().filter(|address| !address.0.is_slot_of_bin() && *address != home);
        let Some(slots) = others.map(in_list).collect::<Option<Vec<_>>>() else { return false };

        self.0.entry(list).or_default().homes.push(element);
        for (list, placeholder) in slots {
            self.0.entry(list).or_default().slots.push((element, placeholder));
        }
        true
    }

    pub(super) fn finish(self) -> TrashedLists {
        TrashedLists(self.0.into_iter().map(|(list, placeholders)| (list.into(), placeholders)).collect())
    }
}

/// Loading.
impl Nodes {
    /// Hides the placeholders of the records that can stay dormant, and has the entries of the others read.
    pub(super) fn load_trash(&mut self, TrashedLists(lists): TrashedLists) {
        // A record that another entry leads into gets its node here, which is how it is recognized below.
        let numbers = Vec::from_iter(lists.iter().map(|(path, _)| self.node_at(path)));
        self.read_changed_entries();
        for (list, (path, Placeholders { homes, slots })) in numbers.into_iter().zip(lists) {
            self.links_mut().dormant_trash.held.insert(list);
            self.table.note_maybe_visible(list);
            for (element, placeholder) in slots {
                if let Some(list) = self.list_mut(list) {
                    list.settle_guest(element, placeholder, true);
                }
            }
            for element in homes {
                if self.can_stay_dormant(list, element) {
                    self.hide_dormant(list, element);
                } else {
                    let home = path.child(Key::item(element, ContainerType::Map));
                    self.links_mut().changed_entries.push(Address(home));
                }
            }
        }
    }

    /// Whether nothing has named an element yet, and it still has the marker that proves that it exists.
    fn can_stay_dormant(&self, list: NodeIdx, element: Dot) -> bool {
        let name = Name::Item(element);
        let mut named = self.named(list, self.start_of_name(list, &name), &name);
        if named.any(|node| !self.namesakes(node).is_empty()) {
            return false;
        }
        // Whoever removes the marker deletes the first placeholder too, which is known without decoding a block.
        let list = self.get(list);
        let position = View::of(list).text().and_then(|order| order.position_of(element));
        position.is_some() || list.types_of(&name).contains(ContainerType::Present)
    }

    fn hide_dormant(&mut self, list: NodeIdx, element: Dot) {
        let links = self.links_mut();
        links.dormant.insert((list, element), Dormant::Trashed);
        links.dormant_trash.count += 1;
        if let Some(order) = self.list_mut(list) {
            order.set_away(element, true);
        }
        self.table.settle_move(list, element, &[]);
    }

    /// Starts to watch what the dormant records depend on. The other records must have their places by now.
    pub(super) fn watch_dormant_trash(&mut self) {
        if !self.has_dormant_trash() {
            return;
        }
        let bins = self.node_at(&Path::trash());
        self.links_mut().dormant_trash.held.insert(bins);
        // Only a forged delta writes to the bins themselves.
        if self.table.node(bins).has_dots() || !self.is_undeleted(bins) {
            self.links_mut().dormant_trash.want();
        }
        for node in Vec::from_iter(self.links_mut().dormant_trash.held.iter().copied()) {
            if node != bins && !self.links_mut().has_dormant_in(node) {
                continue;
            }
            if !self.is_undeleted(node) {
                self.rouse_in(node);
            }
            for above in Vec::from_iter(self.table.upwards(node).map(|(above, _)| above)) {
                let Slot { parent, name } = self.table.slot_of(above);
                self.links_mut().dormant_trash.watched.set(parent, &name.without_generation(), node, true);
            }
        }
        self.settle_links(&mut |_, _, _| {});
    }
}

/// Rousing.
impl Nodes {
    pub(crate) fn has_dormant_trash(&self) -> bool {
        self.links.as_ref().is_some_and(|links| links.dormant_trash.count > 0)
    }

    /// Whether the next change is to rouse the trash.
    #[inline]
    pub(crate) fn is_trash_wanted(&self) -> bool {
        self.links.as_ref().is_some_and(|links| links.dormant_trash.is_wanted.get().is_some())
    }

    /// Links a record that has just got its node in its bin, where readers have assumed it to be. Its entry must be the one
    /// from the file. Like any record whose entry has been read, it is resolved when the links are next settled.
    pub(super) fn link_in_bin(&mut self, node: NodeIdx) {
        self.links_mut().dormant_trash.count -= 1;
        self.read_entry(&Address(self.path(node)));
        let record = self.links_mut().record_mut(node);
        let Some(bin) = record.choices.first() else { return };
        record.resolved = Location::Slot(bin.slot.clone());
        record.shown = record.resolved.clone();
        self.link(node, true);
    }

    pub(crate) fn rouse_trash(&mut self) {
        if !self.has_moves() {
            return;
        }
        for (list, element) in Vec::from_iter(self.dormant(Dormant::Trashed)) {
            self.rouse(list, element);
        }
        self.links_mut().dormant_trash.is_wanted.take();
    }

    /// The home of each dormant record in the trash, with the event and the time of its deletion.
    pub(crate) fn dormant_deletions(&self) -> impl Iterator<Item = (Path, Dot, Hlc)> {
        self.dormant_homes(Dormant::Trashed).filter_map(|home| {
            let home = Address(home);
            let (event, stamp, _) = self.moves()?.entry(&home)?.0.latest()?;
            Some((home.0, event, stamp))
        })
    }
}

impl State {
    /// This state with nodes for all records in the trash.
    pub(crate) fn with_trash(&self) -> Cow<'_, State> {
        let mut state = Cow::Borrowed(self);
        if let Some(links) = self.nodes.links.as_ref().filter(|_| self.nodes.has_dormant_trash()) {
            links.dormant_trash.want();
            state.to_mut().nodes.settle_links(&mut |_, _, _| {});
        }
        state
    }
}
