//! Restores a text or counter of a deleted record so that it appears once, however many replicas do so.
//!
//! The content first goes back to its old place, where it meets the concurrent edits. Its only author leaves it there.
//! Anyone else then moves it to a new generation of its key, which hides the old place. That generation and its
//! [derived events](crate::graph::derived) depend only on the content. Replicas that restore the same content thus go on
//! editing one container, and otherwise the longer text or the greater count wins.

use crdt_core::{Dot, Span, VersionVector};

use super::derived::{derive_at, version_of};
use super::{ListMut, Place, Spot, Tx};
use crate::api::undo::run;
use crate::changes::undo::field::Field;
use crate::changes::undo::ids::IdMap;
use crate::changes::undo::inverse::{ElementContent, Inverse, Inverses};
use crate::graph::derived::{Family, Purpose, hash};
use crate::state::generation::Generation;
use crate::state::leaf::LeafWrite;
use crate::state::nodes::NodeIdx;
use crate::state::path::{ContainerType, Key, Name, Path};

impl Place<'_> {
    /// Restores a field, which belongs at this place.
    pub(crate) fn restore_field(&mut self, field: Field, ids: &mut IdMap) {
        let path = self.path();
        if !self.state().is_kept(&path) {
            return;
        }
        if ids.is_rebase() {
            return self.run_all(field.content, ids);
        }
        // This is a copy of the record or field. If it has content, another replica has restored that.
        if path != field.path {
            if !self.view().is_visible() {
                self.run_all(field.content, ids);
            }
            return;
        }
        let element = self.key().item_name();
        // A rival moves the field to a new generation, where its only author has to meet it.
        let must_move = field.is_shared || element.is_none() && ids.restoration().has_rival();
        if !must_move {
            return self.run_all(field.content, ids);
        }
        // A redo removes the whole record, so it needs no inverses for this.
        let earlier = self.swap_inverses(Inverses::default());
        if self.is(ContainerType::Counter) && self.container().is_some() {
            self.add(field.missing_count(self.state()));
        } else {
            self.run_all(field.missing_content(self.state()), ids);
        }
        // A text that another user has moved away lives there again, and a copy here would double it.
        let has_left = self.nodes().is_away(self.node);
        if !has_left && let Some(Inverse::All(content)) = Inverse::restore(self.state(), &path) {
            match element {
                Some(element) => self.move_to_new_element(element, content, ids),
                None => self.move_to_new_generation(content, ids),
            }
        }
        self.swap_inverses(earlier.unwrap_or_default());
    }

    /// Writes a restored text that is itself a moved record to the annex. Replicas that restore the same characters
    /// choose the same home and events. Returns the node of the copy, and what is still to be written there.
    pub(crate) fn copy_moved_text(
        &mut self,
        content: Vec<Inverse>,
        ids: &mut IdMap,
    ) -> (NodeIdx, Vec<Inverse>) {
        let mut text = String::new();
        for inverse in &content {
            if let Inverse::Insert { text: part, .. } = inverse {
                text.push_str(part);
            }
        }
        let name = format!("{:016x}", hash(&self.path().to_bytes()) ^ hash(text.as_bytes()));
        let home =
            Path::from(Key::annex(ContainerType::Map)).child(Key::new(name.as_str(), ContainerType::Text));
        let family = Family::new(Purpose::Reversal, &home.to_bytes());
        let copy =
            derive_at(family, &home, &VersionVector::new(), &|place| place.into_text().insert(0, &text));
        let is_new = !copy.is_known_to(self.state().version());
        let rest = match self.add_derived(&home, &copy).filter(|_| is_new) {
            Some(author) => note_copy(content, Dot::new(author, 1), &home, ids),
            None => content,
        };
        (self.at(&home).node, rest)
    }

    fn run_all(&mut self, inverses: Vec<Inverse>, ids: &mut IdMap) {
        for inverse in inverses {
            run(&mut Tx::new(self.doc, self.stamp), inverse, ids);
        }
    }

    /// A list element has no generations. Its tombstone hides what its only author may restore in it.
    fn move_to_new_element(&mut self, element: Dot, content: Vec<Inverse>, ids: &mut IdMap) {
        let Some(mut list) = self.parent().map(ListMut) else { return };
        let slot = list.0.node().moves().map_or(element, |moves| moves.slot(element));
        list.delete_element(element);
        let holds = ElementContent::Container(ContainerType::Text);
        let copy = list.insert_at(Spot::Again { slot, left: None }, holds);
        ids.note_container(copy, &list.0.path());
        ids.note_element(element, copy);
        ids.note_characters(slot, 1, copy);
        self.run_all(content, ids);
    }

    fn move_to_new_generation(&mut self, content: Vec<Inverse>, ids: &mut IdMap) {
        let path = self.path();
        let Key { name, ty } = self.key().clone();
        let Some(key) = name.as_str() else { return };
        let text = self.state().texts().get(&path).map(ToString::to_string).unwrap_or_default();
        let count = if path.is_text() { 0 } else { self.state().count(&path) };
        let Some(mut map) = self.parent() else { return };

        let size = text.len() as u64 + count.max(0).unsigned_abs();
        let digest = hash(text.as_bytes()) ^ hash(&count.to_le_bytes());
        let greatest = Generation::greatest(Some(map.node()), key);
        let shared = greatest.for_content(size, digest).restoring(name.generation());
        let target = map.path().child(Key::new(Name::in_generation(key, shared), ty));
        // Copies of an empty text or of zero cannot add up, so they need no derived events.
        let is_empty = text.is_empty() && count == 0;
        if is_empty {
            map.renew(key, shared);
            return self.run_all(content, ids);
        }

        let fill = |mut place: Place<'_>| match ty {
            ContainerType::Text => place.into_text().insert(0, &text),
            _ => place.add(count),
        };
        let family = Family::new(Purpose::Reversal, &target.to_bytes());
        let may_derive = shared > greatest && ids.restoration().take_derived_copy();
        let copy = may_derive.then(|| derive_at(family, &target, &version_of(target.items()), &fill));
        // A copy that the document knows has been deleted again.
        let copy = copy.filter(|copy| !copy.is_known_to(map.state().version()));
        let mut rest = content;
        if let Some(copy) = copy
            && let Some(events) = copy.spans.first()
            && map.doc.add_derived_visibly(&copy).is_ok()
        {
            map.renew(key, shared);
            rest = note_copy(rest, Dot::new(events.replica, 1), &target, ids);
        } else {
            map.renew(key, map.replacing(key).restoring(name.generation()));
        }
        ids.note_key(self.state(), &path);
        self.run_all(rest, ids);
    }
}

/// Records that the derived events from `next` on have restored `content`. Returns what they leave out, such as marks.
fn note_copy(mut content: Vec<Inverse>, mut next: Dot, target: &Path, ids: &mut IdMap) -> Vec<Inverse> {
    ids.note_author(next.replica);
    ids.note_container(next, target);
    for inverse in &content {
        let Inverse::Insert { first, text, .. } = inverse else { continue };
        let len = text.chars().count() as u64;
        ids.note_characters(*first, len, next);
        for offset in 0..len {
            if ids.is_of_others(Dot::new(first.replica, first.seq + offset)) {
                ids.note_on_behalf(Span::from(next));
            }
            next.seq += 1;
        }
    }
    content
        .retain(|inverse| !matches!(inverse, Inverse::Insert { .. } | Inverse::Leaf(_, LeafWrite::Add(_))));
    content
}
