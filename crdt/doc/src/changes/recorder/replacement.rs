//! Records the change that a snapshot makes when it replaces a document.

use crdt_core::VersionVector;
use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedSet;

use super::merges::Meeting;
use super::{Recorder, Subject};
use crate::state::State;
use crate::state::nodes::{NodeIdx, NodeRef, View};
use crate::state::path::{ContainerType, Key, Path};
use crate::text::{Extent, Text, TextPatch};

/// A document, and the snapshot that replaces it. The records refer to the nodes of the snapshot.
struct Replacement<'a> {
    recorder: Recorder,
    old: &'a State,
    snapshot: &'a mut State,
    /// All events of the snapshot.
    ended: DotRanges,
}

impl<'a> Replacement<'a> {
    fn subject(&self, node: NodeIdx, old: View<'a>) -> Subject<'a> {
        Subject { node, old, nodes: self.old.nodes() }
    }

    /// Records all containers below one that either side has.
    fn record_children(&mut self, parent: Subject<'a>) {
        for key in self.changed_keys(parent) {
            let node = self.snapshot.nodes_mut().child(parent.node, key.clone());
            let here = self.subject(node, parent.old.child(&key));
            let incoming = self.snapshot.nodes().get(node).container();
            self.recorder.before_meeting(Meeting { parent, key: &key, here, incoming }, &|| &self.ended);
            if key.ty.nests() {
                self.record_children(here);
            }
        }
    }

    /// The keys of the children on both sides, without the list elements that have only their first value.
    fn changed_keys(&mut self, parent: Subject<'a>) -> SortedSet<Key> {
        let mut keys = SortedSet::new();
        for child in parent.old.node().into_iter().flat_map(NodeRef::children) {
            keys.insert(child.key().into_owned());
        }
        for child in self.snapshot.nodes().get(parent.node).children() {
            let key = child.key().into_owned();
            let old_event = || parent.old.node()?.child(&key)?.first_event();
            match child.first_event() {
                Some(event) if !self.old.version().contains(event) => self.recorder.touch(parent.node, None),
                Some(event) if old_event() == Some(event) => drop(keys.remove(&key)),
                _ => drop(keys.insert(key)),
            }
        }
        keys
    }

    fn record_text(&mut self, path: &Path) {
        let node = self.snapshot.nodes_mut().node_at(path);
        let before = self.subject(node, self.old.view_at(path));
        let old = before.old.text();
        let new = self.snapshot.nodes().text(node);
        if before.old.ty() == ContainerType::List {
            self.recorder.list(before, old.into_iter().flat_map(Text::dots));
            self.recorder.list(before, new.dots());
        } else if self.old.has_marks(path) || self.snapshot.has_marks(path) {
            self.recorder.rich_replacement(node, old, new);
        } else {
            for patch in replacement(&old.map(Text::to_string).unwrap_or_default(), &new.to_string()) {
                self.recorder.text(node, patch);
            }
        }
    }
}

impl Recorder {
    /// Records what will change when `snapshot` replaces `old`.
    pub(crate) fn of_replacement(old: &State, snapshot: &mut State) -> Recorder {
        let mut recorder = Recorder::default();
        recorder.start(true, None);
        recorder.set_new_events(snapshot.version().since(old.version()).collect());
        let ended = snapshot.version().since(&VersionVector::new()).collect();
        let texts: SortedSet<Path> = old.texts().paths().chain(snapshot.texts().paths()).collect();

        let mut replacement = Replacement { recorder, old, snapshot, ended };
        replacement.record_children(Subject::of(old, NodeIdx::ROOT));
        for path in &texts {
            replacement.record_text(path);
        }
        if replacement.snapshot.nodes().has_moves() {
            replacement.recorder.relink_roots(old, replacement.snapshot);
        }
        replacement.recorder
    }

    /// Records that a text with marks will be replaced: all of the new text counts as inserted, with all its
    /// attributes.
    fn rich_replacement(&mut self, node: NodeIdx, old: Option<&Text>, new: &Text) {
        if let Some(text) = old.filter(|text| !text.is_empty()) {
            self.text(node, text.deletion(0..text.len()));
        }
        if !new.is_empty() {
            self.text(node, TextPatch::Insert { pos: Extent::default(), text: new.to_string() });
            self.inserted(node, new.stretches(0..new.len()));
        }
    }
}

/// The patches that turn `old` into `new` by replacing the text between their common prefix and suffix.
fn replacement(old: &str, new: &str) -> Vec<TextPatch> {
    let same = |(a, b): &(char, char)| a == b;
    let len = |common: (char, char)| common.0.len_utf8();
    let (before, old) = old.split_at(old.chars().zip(new.chars()).take_while(same).map(len).sum());
    let new = &new[before.len()..];
    let behind: usize = old.chars().rev().zip(new.chars().rev()).take_while(same).map(len).sum();
    let (gone, come) = (&old[..old.len() - behind], &new[..new.len() - behind]);
    let pos = Extent::of(before);
    let delete = (!gone.is_empty()).then(|| TextPatch::Delete { pos, len: Extent::of(gone) });
    let insert = (!come.is_empty()).then(|| TextPatch::Insert { pos, text: come.to_owned() });
    delete.into_iter().chain(insert).collect()
}
