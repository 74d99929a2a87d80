//! Records the change that a snapshot makes when it replaces a document.

use crdt_core::VersionVector;
use crdt_core::context::DotRanges;
use crdt_core::util::sorted::SortedSet;

use super::Recorder;
use crate::state::State;
use crate::state::container::for_each_touched;
use crate::state::path::Path;
use crate::text::{Extent, Text, TextPatch};

impl Recorder {
    /// Records what will change when `snapshot` replaces `old`.
    pub(crate) fn of_replacement(old: &State, snapshot: &State) -> Recorder {
        let mut recorder = Recorder::new(true, None);
        recorder.new_events = snapshot.version().since(old.version()).collect();
        let ended: DotRanges = snapshot.version().since(&VersionVector::new()).collect();
        for_each_touched(old.root(), snapshot.root(), &ended, |path, key, here, there| {
            recorder.before_join(path, key, [here, there], &ended, old);
            recorder.moves(path, here, there);
        });
        let paths: SortedSet<Path> = old.texts().paths().chain(snapshot.texts().paths()).cloned().collect();
        for path in &paths {
            if path.is_list() {
                recorder.whole_list(path, old);
                let come = snapshot.texts().get(path).into_iter().flat_map(Text::dots);
                recorder.list(path, old, come);
            } else if old.has_marks(path) || snapshot.has_marks(path) {
                recorder.rich_replacement(path, old.texts().get(path), snapshot.texts().get(path));
            } else {
                let text = |state: &State| state.texts().get(path).map(Text::to_string).unwrap_or_default();
                let patches = replacement(&text(old), &text(snapshot));
                patches.into_iter().for_each(|patch| recorder.text(path, patch));
            }
        }
        recorder
    }

    /// Records that a text with marks will be replaced: all of the new text counts as inserted, with all its
    /// attributes.
    fn rich_replacement(&mut self, path: &Path, old: Option<&Text>, snapshot: Option<&Text>) {
        if let Some(text) = old.filter(|text| !text.is_empty()) {
            self.text(path, text.deletion(0..text.len()));
        }
        if let Some(text) = snapshot.filter(|text| !text.is_empty()) {
            self.text(path, TextPatch::Insert { pos: Extent::default(), text: text.to_string() });
            self.inserted(path, text.stretches(0..text.len()));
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
