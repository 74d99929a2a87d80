//! Opens the texts of a document for changes.

use std::collections::VecDeque;
use std::sync::LazyLock;

use crdt_core::Dot;

use super::Nodes;
use super::node::{Content, NodeIdx, NodeText};
use super::saved::{Directory, SaveCache};
use super::stored_texts::Position;
use crate::state::path::{ContainerType, Name, Path};
use crate::text::{Text, small};

/// This many texts, those changed last, stay ready for editing. The others are [packed](Text::pack).
const UNPACKED: usize = small(16, 1);

static EMPTY: LazyLock<Text> = LazyLock::new(Text::default);

/// Which texts have been changed lately, and which have not changed since the last save.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenTexts {
    /// The texts that may not be packed, oldest first. Some of the nodes may have been freed.
    unpacked: VecDeque<NodeIdx>,
    saved: SaveCache<SavedTexts>,
}

#[derive(Clone, Debug, Default)]
struct SavedTexts {
    directory: Directory<Path>,
    /// The text that was changed last, unless it has been saved since. The next keystroke there has nothing to update.
    changed_last: Option<NodeIdx>,
}

impl OpenTexts {
    pub(super) fn saved_as(directory: Directory<Path>) -> Self {
        let saved = SaveCache::new(SavedTexts { directory, changed_last: None });
        OpenTexts { unpacked: VecDeque::new(), saved }
    }

    pub(super) fn saved_directory(&self) -> Directory<Path> {
        self.saved.lock().directory.clone()
    }

    pub(super) fn note_saved(&self, directory: Directory<Path>) {
        *self.saved.lock() = SavedTexts { directory, changed_last: None };
    }

    /// Must be called when a text or list is freed, because its number will be used again.
    pub(super) fn note_freed(&mut self, node: NodeIdx) {
        self.saved.get_mut().changed_last.take_if(|last| *last == node);
    }
}

impl Nodes {
    /// The text of a node, or the order of a list. It is empty if nothing has been written.
    #[inline]
    pub(crate) fn text(&self, node: NodeIdx) -> &Text {
        self.table.node(node).text().map_or_else(|| &*EMPTY, |own| &own.text)
    }

    /// The text that was changed last, if it is at this root and has characters.
    #[inline]
    pub(crate) fn typed_root(&mut self, root: &str) -> Option<NodeIdx> {
        let number = self.open_texts.saved.get_mut().changed_last?;
        let node = self.table.node(number);
        let (Content::Text(own), Name::Str(name)) = (&node.content, &node.key.name) else { return None };
        let is_root = node.parent == NodeIdx::ROOT && name == root;
        (is_root && !own.text.is_empty()).then_some(number)
    }

    /// The text of a node or the order of a list, for a local operation that starts with the event `first`.
    #[inline]
    pub(crate) fn edit_text(&mut self, node: NodeIdx, first: Dot) -> &mut Text {
        self.recent.note(first, node);
        self.text_mut(node)
    }

    /// The text of a node or the order of a list, for operations whose events the caller [notes](Self::note_written).
    #[inline]
    pub(crate) fn text_mut(&mut self, node: NodeIdx) -> &mut Text {
        if self.open_texts.saved.get_mut().changed_last != Some(node) {
            self.turn_to_text(node);
        }
        &mut self.table.text_mut(node).text
    }

    fn turn_to_text(&mut self, node: NodeIdx) {
        self.table.mark_texts(node);
        self.table.note_open_text(node);
        self.outdate_text(node);
        self.open_texts.saved.get_mut().changed_last = Some(node);

        let unpacked = &mut self.open_texts.unpacked;
        if unpacked.contains(&node) {
            return;
        }
        let oldest = if unpacked.len() == UNPACKED { unpacked.pop_front() } else { None };
        unpacked.push_back(node);
        if let Some(oldest) = oldest
            && self.table.node_if_any(oldest).is_some_and(|oldest| oldest.text().is_some())
        {
            self.table.text_mut(oldest).text.pack();
        }
    }

    /// Makes the next save encode the text of a node again.
    pub(super) fn outdate_text(&mut self, node: NodeIdx) {
        self.table.text_mut(node).block.take();
        let directory = &mut self.open_texts.saved.get_mut().directory;
        if !directory.is_empty() {
            directory.outdate(&self.table.path(node));
        }
    }

    /// The nodes of all texts and lists in which anything was ever written. This moves all stored texts to their nodes.
    pub(crate) fn claim_all_texts(&mut self) -> Vec<NodeIdx> {
        let mut position = Position::default();
        while let Some(stored) = self.stored_texts.as_deref()
            && let Some((at, path)) = stored.seek(position, |_| false)
        {
            position = at.next();
            let path = path.clone();
            self.node_at(&path);
        }
        let is_written = |own: &NodeText| own.text.is_written();
        let written = self.table.iter().filter(|(_, node)| node.text().is_some_and(is_written));
        written.map(|(number, _)| number).collect()
    }

    /// Changes a text without any event, as a garbage collection does.
    pub(crate) fn rewrite_text<R>(&mut self, node: NodeIdx, change: impl FnOnce(&mut Text) -> R) -> R {
        self.outdate_text(node);
        let text = &mut self.table.text_mut(node).text;
        let result = change(text);
        if !self.open_texts.unpacked.contains(&node) {
            text.pack();
        }
        result
    }

    /// The list elements without any values at or above a node, each after its list.
    pub(crate) fn empty_elements_above(&self, node: NodeIdx) -> impl Iterator<Item = (NodeIdx, NodeIdx)> {
        let above = std::iter::successors(Some(node), |node| self.table.parent(*node));
        let empty = above.take_while(|node| !self.table.node(*node).has_dots());
        let with_parents = empty.filter_map(|node| Some((self.table.parent(node)?, node)));
        with_parents.filter(|(parent, _)| *parent != NodeIdx::ROOT && self.is_list(*parent))
    }

    /// Makes some of `all` texts as if they had never been written.
    pub(crate) fn drop_texts(&mut self, all: &[NodeIdx], dropped: &[NodeIdx]) {
        if dropped.is_empty() {
            return;
        }
        for node in dropped {
            self.rewrite_text(*node, |text| *text = Text::default());
            self.open_texts.note_freed(*node);
            self.maybe_vacant.push(*node);
        }
        // Other texts may be below the same branches.
        for node in all {
            self.table.unmark_texts(*node);
        }
        for node in all.iter().filter(|node| dropped.binary_search(node).is_err()) {
            self.table.mark_texts(*node);
        }
    }

    /// Puts a text in the place of one that was [dropped](Self::drop_texts).
    pub(crate) fn restore_text(&mut self, node: NodeIdx, restored: Text) {
        self.table.mark_texts(node);
        self.rewrite_text(node, |text| *text = restored);
    }

    /// Whether a node is a list, whose text consists of placeholders.
    #[inline]
    pub(crate) fn is_list(&self, node: NodeIdx) -> bool {
        self.key(node).ty == ContainerType::List
    }
}
