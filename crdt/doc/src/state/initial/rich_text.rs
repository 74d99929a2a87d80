//! Decides whether the initial content of a rich text gives way.
//!
//! A new phone starts a page with "Untitled", and syncs with a device that has imported "Roadmap". "Untitled" is
//! withdrawn unless somebody has edited it. Of two unedited initial contents, that with the greater id stays.

use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId};

use super::{Edit, InitialContent, Withdrawal};
use crate::graph::derived::{Family, Purpose};
use crate::state::marks::Rank;
use crate::state::path::{ContainerType, Path};
use crate::text::Text;

impl InitialContent<'_> {
    /// The authors of the initial blocks of the text at a path.
    pub(crate) fn block_authors(&self, text: &Path) -> &[ReplicaId] {
        let keys: Vec<&str> = text.keys().iter().filter_map(|key| key.name.as_str()).collect();
        let family = Family::new(Purpose::InitialBlocks, keys.join("/").as_bytes());
        self.authors.get(&family).map_or(&[], Vec::as_slice)
    }

    /// The edits that withdraw the superseded blocks of the text at a path.
    pub(crate) fn block_withdrawals(&self, path: &Path) -> Vec<Withdrawal> {
        let mut found = Vec::new();
        let Some(text) = self.state.texts().get(path) else { return found };
        let mut unedited = self.block_authors(path).to_vec();
        unedited.retain(|author| !self.is_forgotten(&[*author]) && self.is_unedited(path, text, *author));
        for &author in &unedited {
            let mut rivals = self.written_apart(std::slice::from_ref(path), &[author]);
            rivals.retain(|rival| rival.replica > author || !unedited.contains(&rival.replica));
            if !rivals.iter().any(|rival| text.dots().any(|shown| shown.replica == rival.replica)) {
                continue;
            }
            // A mark that grows at its end would cover the content that stays.
            let marks = path.beside(ContainerType::Marks);
            for event in self.values(&marks, author) {
                found.push(Withdrawal { path: marks.clone(), edit: Edit::Retract, event });
            }
            for event in text.dots().filter(|event| event.replica == author) {
                found.push(Withdrawal { path: path.clone(), edit: Edit::DeleteCharacter, event });
            }
        }
        found
    }

    /// Whether nobody has deleted or marked a character of an author, or typed after one.
    fn is_unedited(&self, path: &Path, text: &Text, author: ReplicaId) -> bool {
        let is_edit = |event: Dot| event.replica != author && !self.is_unaware(event, &[author]);
        let (mut start, mut end) = (text.len(), 0);
        // The author itself deletes the characters that only serve as the ends of blocks.
        let ends = DotRanges::from_iter(text.deleted_by(&[self.events_of(author)]));
        for character in
            self.inserted_elements(path, author).into_iter().filter(|character| !ends.contains(*character))
        {
            let Some(pos) = text.position_of(character) else { return false };
            if text.dot_at(pos + 1).is_some_and(is_edit) {
                return false;
            }
            start = start.min(pos);
            end = end.max(pos + 1);
        }
        let Some(index) = self.state.marks_of(path).filter(|_| start < end) else { return false };
        let mut marks = index.between(Rank::before(start), Rank::behind(end), text);
        !marks.any(|mark| mark.start.pos < end && mark.end.pos > start && is_edit(mark.dot))
    }
}
