//! Changes the characters of an automerge text by a diff.
//!
//! The blocks of a text are matched first. A diff of the whole string would keep the beginning of a deleted paragraph
//! for the next one, or words of one for another, and typing would end up in the wrong block.

use std::ops::Range;

use automerge::transaction::Transactable;
use automerge::{AutoCommit, ObjId, ReadDoc};
use crdt::doc::{ElementMatch, Scalar, Value};
use crdt::internal::sorted::SortedMap;
use crdt::internal::{Passage, block_id, diff_lines, match_passages};

use super::Error;
use super::node::{BLOCK, Node, RichText};

/// Like [`set_text`], for a string that says nothing about its block markers.
pub(in crate::content) fn set_string(
    doc: &mut AutoCommit,
    text: &ObjId,
    old: &RichText,
    new: &str,
) -> Result<(), Error> {
    let new = RichText { string: new.to_owned(), marks: Vec::new(), blocks: SortedMap::new() };
    edit(doc, text, &pairs(old, &new, false), &new.string)
}

/// Changes the characters of a text from `old` to `new`. The caller has to write the markers and the marks afterwards.
pub(super) fn set_text(
    doc: &mut AutoCommit,
    text: &ObjId,
    old: &RichText,
    new: &RichText,
) -> Result<(), Error> {
    let mut pairs = pairs(old, new, true);
    // Of concurrent insertions at one place, the one with the lowest operation id comes last. The marker of an appended
    // block is written first, so that it stays behind what someone is typing at the end of the text.
    if let Some([before, appended]) = pairs.last_mut()
        && before.is_empty()
        && appended.starts_with(BLOCK)
    {
        doc.split_block(text, doc.length(text))?;
        before.push(BLOCK);
    }
    edit(doc, text, &pairs, &new.string)
}

/// Turns the first string of each pair into the second.
fn edit(doc: &mut AutoCommit, text: &ObjId, pairs: &[[String; 2]], result: &str) -> Result<(), Error> {
    let (mut offset, mut is_edited) = (0, false);
    for [old, new] in pairs {
        for (range, inserted) in diff_lines(old, new) {
            // An earlier edit may have removed more than it meant to; see below.
            let start = (offset + range.start).min(doc.length(text));
            doc.splice_text(text, start, range.len().cast_signed(), &inserted)?;
            is_edited = true;
        }
        offset += new.chars().count();
    }
    // Old clients store several characters in one element, which an edit cannot divide.
    if is_edited && doc.text(text)? != result {
        doc.splice_text(text, 0, doc.length(text).cast_signed(), result)?;
    }
    Ok(())
}

/// A marker with the characters up to the next one.
struct Block<'t> {
    text: &'t str,
    marker: Option<&'t Node>,
}

impl Block<'_> {
    fn words(&self) -> &str {
        self.text.trim_start_matches(BLOCK)
    }

    fn passage(&self) -> Passage {
        let marker = self.marker.map_or(Scalar::Null.into(), Node::value);
        Passage {
            id: block_id(&marker).map(Value::to_string).unwrap_or_default(),
            // A marker can change its type in place.
            kind: "block".to_owned(),
            form: self.text.to_owned(),
            content: (!self.words().is_empty()).then(|| self.words().into()),
        }
    }
}

/// The blocks of a text. The first has the characters before any marker, and may be empty.
fn blocks(text: &RichText) -> Vec<Block<'_>> {
    let (mut blocks, mut start, mut marker) = (Vec::new(), 0, None);
    for (position, (byte, character)) in text.string.char_indices().enumerate() {
        if character == BLOCK {
            blocks.push(Block { text: &text.string[start..byte], marker });
            (start, marker) = (byte, text.blocks.get(&position));
        }
    }
    blocks.push(Block { text: &text.string[start..], marker });
    blocks
}

/// Divides both strings into the parts that are compared with each other. `may_reuse_markers` says that the caller will
/// give every marker its value.
fn pairs(old: &RichText, new: &RichText, may_reuse_markers: bool) -> Vec<[String; 2]> {
    if old.blocks.is_empty() {
        return vec![[old.string.clone(), new.string.clone()]];
    }
    let (old, new) = (blocks(old), blocks(new));
    let [before, after] = [&old, &new].map(|blocks| Vec::from_iter(blocks.iter().map(Block::passage)));
    let mut kept = Vec::new();
    for (to, matched) in match_passages(&before[1..], &after[1..], &[]).into_iter().enumerate() {
        if let ElementMatch::Kept(from) = matched {
            kept.push((from + 1, to + 1));
        }
    }

    let mut pairs = Pairs { old: &old, new: &new, may_reuse_markers, all: Vec::new() };
    pairs.all.push([old[0].text.to_owned(), new[0].text.to_owned()]);
    // Each stretch of changed blocks ends at one that is unchanged.
    let (mut start, mut changed) = ((1, 1), Vec::new());
    for (from, to) in kept {
        changed.push((from, to));
        if old[from].text == new[to].text {
            pairs.add_stretch(start.0..from + 1, start.1..to + 1, &std::mem::take(&mut changed));
            start = (from + 1, to + 1);
        }
    }
    pairs.add_stretch(start.0..old.len(), start.1..new.len(), &changed);
    pairs.all
}

struct Pairs<'p> {
    old: &'p [Block<'p>],
    new: &'p [Block<'p>],
    may_reuse_markers: bool,
    all: Vec<[String; 2]>,
}

impl Pairs<'_> {
    /// Adds ranges of old and new blocks, in which the pairs `kept` continue each other.
    fn add_stretch(&mut self, old: Range<usize>, new: Range<usize>, kept: &[(usize, usize)]) {
        let (before, after) = (&self.old[old.clone()], &self.new[new.clone()]);
        // If blocks were only split or joined, a diff of them all keeps every character.
        if letters(before).eq(letters(after)) && before.iter().chain(after).all(|it| !it.words().is_empty()) {
            return self.all.push([joined(before), joined(after)]);
        }
        let (mut next_old, mut next_new) = (old.start, new.start);
        for &(from, to) in kept {
            self.all.push([joined(&self.old[next_old..from]), String::new()]);
            self.add_before(joined(&self.new[next_new..to]), from, to);
            (next_old, next_new) = (from + 1, to + 1);
        }
        self.all.push([joined(&self.old[next_old..old.end]), String::new()]);
        self.all.push([String::new(), joined(&self.new[next_new..new.end])]);
    }

    /// Adds new blocks, and then a block that stays.
    fn add_before(&mut self, inserted: String, from: usize, to: usize) {
        let (old, new) = (&self.old[from], &self.new[to]);
        match inserted.strip_prefix(BLOCK).filter(|_| self.may_reuse_markers) {
            // Before the marker, the new blocks would compete with whoever types at the end of the previous block, and
            // could get that typing. So they take the marker, and the block that stays gets a new one.
            Some(words) => {
                self.all.push([BLOCK.to_string(), BLOCK.to_string()]);
                self.all.push([String::new(), format!("{words}{BLOCK}")]);
                self.all.push([old.words().to_owned(), new.words().to_owned()]);
            }
            None => {
                self.all.push([String::new(), inserted]);
                self.all.push([old.text.to_owned(), new.text.to_owned()]);
            }
        }
    }
}

fn joined(blocks: &[Block<'_>]) -> String {
    blocks.iter().map(|block| block.text).collect()
}

fn letters<'b>(blocks: &'b [Block<'_>]) -> impl Iterator<Item = char> + 'b {
    blocks.iter().flat_map(|block| block.words().chars()).filter(|character| !character.is_whitespace())
}
