//! Lets a text, counter, flag or set continue from the plain value that is shown under its key.
//!
//! The value is copied into the container by [derived events](crate::graph::derived), so the copy counts once however many
//! replicas make it. A text or counter also starts a generation of its key that the plain value determines. Replicas
//! that have seen different values then write to different generations, and the later value wins as a whole.

use crdt_core::{Dot, Hlc};

use super::derived::{derive_at, version_of};
use super::{Place, TextMut};
use crate::changes::recorder::Subject;
use crate::changes::undo::inverse::{Inverse, Inverses};
use crate::graph::derived::{Family, Purpose};
use crate::state::generation::Generation;
use crate::state::leaf::LeafWrite;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::text::TextPatch;
use crate::value::Scalar;

impl<'a> Place<'a> {
    /// Opens the text at this place for an app's edits.
    pub(crate) fn into_edited_text(mut self) -> TextMut<'a> {
        self.convert_string();
        self.into_text()
    }
}

impl Place<'_> {
    /// Adds to the counter at this place.
    pub(crate) fn count(&mut self, n: i64) {
        if n != 0 {
            self.convert_integer();
            self.add(n);
        }
    }

    /// Adds a member to the set at this place, or removes it.
    pub(crate) fn set_member(&mut self, member: Scalar, put_in: bool) {
        self.convert_list();
        self.member(member, put_in);
    }

    /// Enables or disables the flag at this place.
    pub(crate) fn set_flag(&mut self, enable: bool) {
        if self.plain_boolean().is_some() && !self.is(ContainerType::Flag) {
            self.beside(ContainerType::Register).clear(); // it would hide the flag
        }
        self.flag(enable);
        // A disabled flag hides nothing.
        if !enable && self.plain_boolean() == Some(true) {
            self.beside(ContainerType::Register).put(false.into());
        }
    }

    fn plain_boolean(&self) -> Option<bool> {
        self.may_share_name_with(ContainerType::Register).then(|| self.state().plain_boolean(&self.path()))?
    }

    pub(super) fn convert_string(&mut self) {
        if !self.may_share_name_with(ContainerType::Register) {
            return;
        }
        let Some(string) = self.state().plain_string(&self.path()).map(str::to_owned) else { return };
        let fill = |text: Place<'_>| text.into_text().insert(0, &string);
        if self.key().item_name().is_some() {
            self.convert_element(&fill);
        } else {
            self.convert_entry(&fill);
        }
    }

    /// Also keeps the text while it is empty. The key was there before this edit, so an undo must not take it away after others
    /// have deleted all characters.
    pub(super) fn convert_string_and_keep(&mut self) {
        let has_string = self.may_share_name_with(ContainerType::Register)
            && self.state().plain_string(&self.path()).is_some_and(|string| !string.is_empty());
        self.convert_string();
        if has_string && self.state().plain_string(&self.path()).is_none() {
            self.undoable_if_own(&[], Place::keep);
        }
    }

    pub(super) fn convert_integer(&mut self) {
        if self.may_share_name_with(ContainerType::Register)
            && let Some(n) = self.state().plain_integer(&self.path()).filter(|n| *n != 0)
        {
            self.convert_entry(&|mut counter| counter.add(n));
        }
    }

    /// Moves the plain value under a key to a container in a new generation, and this place with it.
    fn convert_entry(&mut self, fill: &dyn Fn(Place<'_>)) {
        let path = self.path();
        let Some(((above, key), (source, stamp))) = path.parent().zip(self.plain_write()) else {
            return;
        };
        let (map, ty, Some(key)) = (Path::from(above), key.ty, key.name.as_str().map(str::to_owned)) else {
            return;
        };
        if stamp == Hlc::ZERO {
            // A default must not start a generation, which would hide a container that others have written there.
            if self.copy_plain(&path, source, fill) {
                self.undoable_if_own(&[], |place| place.beside(ContainerType::Register).clear());
            }
            return;
        }
        let generation =
            Generation::greatest(self.state().children(&map), &key).replaced(stamp, source.replica);
        let target = map.child(Key::new(Name::in_generation(&key, generation), ty));
        if self.copy_plain(&target, source, fill) {
            self.undoable_if_own(&[source], |place| place.at(&map).renew(&key, generation));
            self.node = self.at(&target).node;
        }
    }

    /// Turns the string of a list element into its text. An element has no generations.
    fn convert_element(&mut self, fill: &dyn Fn(Place<'_>)) {
        let Some((source, _)) = self.plain_write() else { return };
        if self.copy_plain(&self.path(), source, fill) {
            self.undoable_if_own(&[], |place| {
                place.beside(ContainerType::Present).hold(ContainerType::Text);
                place.beside(ContainerType::Register).clear();
            });
        }
    }

    /// Turns a list of plain values into the set at this place. Sets merge whatever each replica has seen of the list,
    /// so they need no generation.
    fn convert_list(&mut self) {
        if !self.may_share_name_with(ContainerType::List) {
            return;
        }
        let path = self.path();
        let members: Vec<Scalar> = self.state().plain_members(&path).into_iter().cloned().collect();
        if members.is_empty() {
            return;
        }
        let mut sources = Vec::new();
        self.state().for_each_event(&path.beside(ContainerType::List), &mut |event| sources.push(event));
        if let Some((recorder, state)) = self.doc.recording() {
            recorder.set(Subject::of(state, self.node), &members.iter().collect::<Vec<_>>());
        }
        let fill = |mut set: Place<'_>| members.iter().for_each(|member| set.member(member.clone(), true));
        let family = Family::new(Purpose::Conversion, &path.to_bytes());
        self.write_derived(family, &path, &version_of(sources.iter().copied()), &fill);
        self.undoable_if_own(&sources, |set| {
            for member in members {
                let removal =
                    Inverse::Leaf(path.clone(), LeafWrite::Member { member: member.clone(), put_in: false });
                set.undoable(|_| Some(removal));
                // A remove-wins set may have a tombstone for it.
                if !set.container().is_some_and(|set| set.has_member(&member)) {
                    set.member(member, true);
                }
            }
            set.beside(ContainerType::List).clear();
            set.beside(ContainerType::Map).clear(); // the list has hidden it, and it would hide the set
            set.beside(ContainerType::EmptyList).set_marker();
        });
    }

    /// The event and timestamp of the plain value that is shown under the name of this place.
    fn plain_write(&self) -> Option<(Dot, Hlc)> {
        self.state().shown_register(&self.path())?.latest().map(|(event, stamp, _)| (event, stamp))
    }

    /// Copies the plain value that `source` has written to the container at a path.
    ///
    /// An undo restores a value as another event, so the copy depends on its source only where it must: to show which
    /// initial content it stems from, or to differ from an earlier copy that has been removed.
    fn copy_plain(&mut self, path: &Path, source: Dot, fill: &dyn Fn(Place<'_>)) -> bool {
        let family = Family::new(Purpose::Conversion, &path.to_bytes());
        let mut copy = derive_at(family, path, &version_of(path.items()), fill);
        if Purpose::of(source.replica) == Some(Purpose::Initial) || copy.is_known_to(self.state().version()) {
            copy = derive_at(family, path, &version_of(path.items().chain([source])), fill);
        }
        let is_copied = self.add_derived(path, &copy).is_some();
        // Text patches continue from the old plain string, unless listeners have not heard of that string yet.
        let register = self.beside(ContainerType::Register).node;
        let copy = self.at(path).node;
        if let Some((recorder, state)) = self.doc.recording()
            && is_copied
            && recorder.has_touched(register)
            && let Some(text) = state.texts().get(path).filter(|text| !text.is_empty())
        {
            recorder.text(copy, TextPatch::Insert { pos: text.extent_to(0), text: text.to_string() });
        }
        is_copied
    }

    /// Makes the edits of a conversion. An undo may revert them only if this replica has written one of the `sources`,
    /// because an earlier step may then need the plain value.
    fn undoable_if_own(&mut self, sources: &[Dot], edit: impl FnOnce(&mut Self)) {
        let is_own = sources.iter().any(|source| source.replica == self.state().author());
        let Some(earlier) = self.swap_inverses(Inverses::default()) else { return edit(self) };
        edit(self);
        let reverts = self.swap_inverses(earlier).unwrap_or_default().into_reverts();
        self.undoable(|place| is_own.then(|| Inverse::Conversion { path: place.path(), reverts }));
    }

    /// Replaces the inverses that have been recorded, if any are being recorded.
    pub(crate) fn swap_inverses(&mut self, new: Inverses) -> Option<Inverses> {
        let (recorder, _) = self.doc.recording()?;
        let old = recorder.take_inverses()?;
        recorder.resume_inverses(new);
        Some(old)
    }
}
