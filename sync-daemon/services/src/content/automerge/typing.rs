//! Finds typing that a merge would put into the wrong block.
//!
//! If one side starts a block at the very place where the other types, only their ids decide which comes first.

use automerge::{ChangeHash, ObjId, ObjType, PatchAction, ReadDoc};
use crdt::automerge::AutomergeDoc;
use crdt::internal::sorted::SortedMap;

use super::Error;

/// The insertions of one state in one text. Their places are those of the base.
#[derive(Default)]
struct Edits {
    inserted: Vec<Insertion>,
    /// How many characters the edits so far have inserted.
    added: usize,
    /// How many they have deleted.
    removed: usize,
}

struct Insertion {
    at: usize,
    /// Where it starts in its own state.
    index: usize,
    text: String,
    has_marker: bool,
}

impl Edits {
    /// The patches of a text come in its order, and each counts with the earlier ones applied.
    fn insert(&mut self, index: usize, text: &str, has_marker: bool) {
        let at = (index + self.removed).saturating_sub(self.added);
        self.added += text.chars().count();
        match self.inserted.last_mut().filter(|last| last.at == at) {
            Some(last) => {
                last.text.push_str(text);
                last.has_marker |= has_marker;
            }
            None => self.inserted.push(Insertion { at, index, text: text.to_owned(), has_marker }),
        }
    }
}

fn edits_since(doc: &mut AutomergeDoc, base: &[ChangeHash]) -> SortedMap<ObjId, Edits> {
    let patches = doc.edit(|doc| {
        let heads = doc.get_heads();
        doc.diff(base, &heads)
    });
    let doc = doc.automerge();
    let mut texts: SortedMap<ObjId, Edits> = SortedMap::new();
    for patch in patches.into_iter().filter(|patch| doc.object_type(&patch.obj) == Ok(ObjType::Text)) {
        let edits = texts.entry(patch.obj).or_default();
        match patch.action {
            PatchAction::SpliceText { index, value, .. } => edits.insert(index, &value.make_string(), false),
            PatchAction::Insert { index, values } => edits.insert(index, &"\n".repeat(values.len()), true),
            PatchAction::DeleteSeq { length, .. } => edits.removed += length,
            _ => {}
        }
    }
    texts
}

/// The texts that `theirs` has typed since the base, and that would end up in a block which `ours` has started.
pub(in crate::content) fn displaced(
    ours: &mut AutomergeDoc,
    theirs: &mut AutomergeDoc,
    base: &[ChangeHash],
) -> Result<Vec<String>, Error> {
    let our_edits = edits_since(ours, base);
    let their_edits = edits_since(theirs, base);
    let mut rivals = Vec::new();
    for (text, edits) in &our_edits {
        let Some(others) = their_edits.get(text) else { continue };
        for block in edits.inserted.iter().filter(|insertion| insertion.has_marker) {
            let typed = others.inserted.iter().find(|typed| typed.at == block.at);
            if let Some(typed) = typed.filter(|typed| !typed.text.starts_with('\n')) {
                rivals.push((text, block, typed));
            }
        }
    }
    let mut displaced = Vec::new();
    if rivals.is_empty() {
        return Ok(displaced);
    }

    let (ours, theirs) = (ours.automerge(), theirs.automerge());
    let mut merged = theirs.clone();
    merged.merge(&mut ours.clone())?;
    for (text, block, typed) in rivals {
        let block_at = merged.get_cursor_position(text, &ours.get_cursor(text, block.index, None)?, None)?;
        let typed_at =
            merged.get_cursor_position(text, &theirs.get_cursor(text, typed.index, None)?, None)?;
        // An insertion that starts with a marker follows the block of the typing. Any other precedes it.
        let follows_typing = block.text.starts_with('\n');
        if follows_typing != (typed_at < block_at) {
            displaced.push(typed.text.clone());
        }
    }
    Ok(displaced)
}
