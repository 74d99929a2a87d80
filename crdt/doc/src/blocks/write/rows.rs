//! Deletes, joins, moves, splits and inserts the rows of a text, and edits their characters.

use std::ops::Range;

use crdt_core::Dot;
use smol_str::SmolStr;

use super::ancestors::{stored_parents, wanted_parents};
use super::fields::{Fields, lasting_fields};
use super::scope::Scope;
use super::sequence::{Leaf, Part};
use super::wanted::{Plan, Wanted};
use super::{marks, remains};
use crate::api::edit::{Priority, TextMut};
use crate::blocks::anchors::{add_end, before, block_end, blocks, boundary, coalesce, exactly, put};
use crate::blocks::description::Description;
use crate::blocks::format::{AT, ATOM, BLOCK, MARKER, SLOT, SLOT_CHAR, WAS, split_field_key};
use crate::blocks::pieces::Kind;
use crate::blocks::tree::Tree;
use crate::blocks::view::string_of;
use crate::text::{Cursor, Side};
use crate::value::Scalar;

/// `has_changed` tells for each node whether one of its fields has.
pub(super) fn write(
    text: &mut TextMut<'_>,
    scope: &Scope<'_>,
    wanted: &Wanted,
    leaves: &[Leaf],
    has_changed: &[bool],
) {
    let tree = &wanted.tree;
    // Marks come first, while all positions are still those of the outline.
    let deleted = remains::mark(text, scope, wanted, leaves);
    mark_moves(text, leaves);
    keep_slots(text, scope, tree, leaves);

    let needs_marker = |index: usize| {
        let (leaf, plan) = (&leaves[index], &tree[leaves[index].node].data);
        let first = leaf.parts.first();
        let is_plain_start = first.is_some_and(|part| scope.pieces()[part.piece].head.kind == Kind::Stray)
            && plan.row.is_some();
        !leaf.has_marker()
            && (has_changed[leaf.node]
                || first.is_some_and(|part| part.moves)
                || if is_plain_start { index > 0 } else { plan.is_given })
    };
    let is_active = |index: usize| {
        let is_edited =
            |leaf: &Leaf| tree[leaf.node].data.content.is_some() || leaf.parts.iter().any(|part| part.moves);
        leaves.get(index).is_some_and(|leaf| is_edited(leaf) || needs_marker(index))
    };
    // From here on, characters are known by their ids. An inserted row also needs those of the row before it.
    let mut steps = Vec::new();
    let mut is_next_active = false;
    for (index, leaf) in leaves.iter().enumerate().rev() {
        let is_needed = is_active(index) || is_next_active;
        if is_needed {
            let ends = |part: &Part| text.dot_at(part.range.start).zip(text.dot_at(part.range.end - 1));
            steps.push((
                leaf,
                needs_marker(index),
                leaf.parts.iter().filter_map(|part| Some((part, ends(part)?))).collect::<Vec<_>>(),
            ));
        }
        is_next_active = is_active(index) || (is_needed && leaf.parts.is_empty());
    }
    let previous = scope.previous_piece();
    let last = previous.and_then(|piece| text.dot_at(piece.range.end - 1));
    for range in deleted.into_iter().rev() {
        text.delete(range);
    }

    let mut writer = Writer {
        text,
        scope,
        tree,
        lasting: lasting_fields(scope, tree, has_changed),
        last,
        slot: previous.and_then(|piece| piece.head.get(AT)),
        end: None,
        is_covered: false,
        on_undo: Vec::new(),
    };
    let placed: Vec<_> = steps
        .iter()
        .rev()
        .map(|(leaf, needs_marker, parts)| (leaf.node, writer.leaf(leaf.node, *needs_marker, parts)))
        .collect();
    let on_undo = writer.on_undo;
    let rows = placed.into_iter().filter_map(|(node, stretches)| {
        let (plan, range) = (&tree[node].data, |(first, len): (Dot, usize)| {
            text.position_of(first).map(|start| start..start + len)
        });
        let ranges = coalesce(stretches.into_iter().filter_map(range));
        Some(marks::Row {
            content: plan.content.as_ref()?,
            ranges,
            is_whole: true,
            is_new: plan.source().is_none(),
        })
    });
    let rows: Vec<_> = rows.collect();
    marks::write(text, scope.schema(), &rows);
    text.mark_on_undo(on_undo);
}

fn mark_moves(text: &mut TextMut<'_>, leaves: &[Leaf]) {
    let moved = leaves
        .iter()
        .flat_map(|leaf| leaf.parts.iter().filter(|part| part.moves).map(|part| (part, leaf.node)));
    let moved: Vec<(&Part, usize)> = moved.collect();
    let is_one_range = |(a, leaf): &(&Part, usize), (b, other): &(&Part, usize)| {
        a.slot == b.slot && (a.range.end == b.range.start || (a.piece == b.piece && leaf == other))
    };
    for run in moved.chunk_by(is_one_range) {
        let (first, last) = (run[0].0, run[run.len() - 1].0);
        let (slot, anchors) = (first.slot.as_deref(), blocks(text, &(first.range.start..last.range.end)));
        if first.is_in_place {
            // The user has not asked for this move, so it gives way to any other.
            text.without_undo(|text| put(text, AT, slot, anchors, Priority::Lowest));
        } else {
            put(text, AT, slot, anchors, Priority::Now);
        }
    }
}

/// A piece is shown at the slot that its first character names, and a merge can leave its other characters with another.
/// The edit may make one of those the first of a piece, so the text that stays must name the slot at which it is shown.
fn keep_slots(text: &mut TextMut<'_>, scope: &Scope<'_>, tree: &Tree<Plan>, leaves: &[Leaf]) {
    let edited = leaves.iter().filter(|leaf| tree[leaf.node].data.is_given);
    for part in edited.flat_map(|leaf| &leaf.parts) {
        if part.moves || part.range.start == scope.pieces()[part.piece].range.start {
            continue;
        }
        let slot = part.slot.as_deref();
        if string_of(&text.attributes(part.range.start), AT) != slot {
            let anchors = exactly(text, &part.range);
            text.without_undo(|text| put(text, AT, slot, anchors, Priority::Lowest));
        }
    }
}

/// Goes through the leaves in the order of their lines, and inserts what they lack.
struct Writer<'a, 'text> {
    text: &'a mut TextMut<'text>,
    scope: &'a Scope<'a>,
    tree: &'a Tree<Plan>,
    lasting: Fields<'a>,
    /// The last character so far, and the slot at which it is shown.
    last: Option<Dot>,
    slot: Option<&'a str>,
    /// The character behind which the next block goes, if the last one is new.
    end: Option<Dot>,
    /// Whether marks around that block gave it the wrong structure.
    is_covered: bool,
    /// An undo deletes the new markers, and what others have typed after one must not fall into the block before it.
    on_undo: Vec<(SmolStr, Scalar, Cursor, Cursor)>,
}

impl<'a> Writer<'a, '_> {
    /// `parts` have the ids of their first and last characters. Returns the content as first characters and lengths.
    fn leaf(
        &mut self,
        node: usize,
        needs_marker: bool,
        parts: &[(&'a Part, (Dot, Dot))],
    ) -> Vec<(Dot, usize)> {
        let content = self.tree[node].data.content.as_ref();
        let text_of = |range: Range<usize>| content.map(|content| content.text(range)).unwrap_or_default();
        let len = content.map_or(0, |content| content.chars.len());
        if parts.is_empty() {
            return if needs_marker { self.insert_block(node, &text_of(0..len), len) } else { Vec::new() };
        }
        let (mut stretches, mut done) = (Vec::new(), 0);
        for (index, (part, (first, last))) in parts.iter().enumerate() {
            if index == 0 && part.opens_slot {
                self.insert_slot(part);
            }
            if index == 0 && needs_marker {
                self.split(node, part, *first, parts[parts.len() - 1].1.1);
            }
            if let Some(at) = part.at {
                stretches.extend(self.insert_text(&text_of(done..at.min(len)), at - done));
                stretches.push((*first, part.range.len()));
                done = at + part.range.len();
            }
            if index > 0 && part.opens_slot {
                self.insert_slot(part);
            }
            (self.last, self.slot, self.end) = (Some(*last), part.slot.as_deref(), None);
        }
        stretches.extend(self.insert_text(&text_of(done.min(len)..len), len.saturating_sub(done)));
        stretches
    }

    fn insert_text(&mut self, s: &str, len: usize) -> Option<(Dot, usize)> {
        let first = (!s.is_empty()).then(|| self.text.insert_exactly(self.last, s))?;
        self.last = Some(Dot::new(first.replica, first.seq + len as u64 - 1));
        Some((first, len))
    }

    /// The character behind which something goes that is shown after the last one.
    fn next_place(&mut self) -> Option<Dot> {
        if self.end.is_some() {
            return self.end;
        }
        let pos = self.last.and_then(|last| self.text.position_of(last)).map_or(0, |pos| pos + 1);
        boundary(self.text, pos)
    }

    fn insert_slot(&mut self, part: &Part) {
        let left = self.next_place();
        // The slot outlasts an undo, because others may have put their blocks there by then.
        let slot = self.text.without_undo(|text| text.insert_exactly(left, &SLOT_CHAR.to_string()));
        self.text.mark_new(SLOT, part.slot.as_deref().unwrap_or_default().into(), around(slot));
        self.set(AT, self.slot, around(slot));
        self.remove_outdated_fields(around(slot));
    }

    fn insert_block(&mut self, node: usize, content: &str, len: usize) -> Vec<(Dot, usize)> {
        let left = self.next_place();
        let marker = self.text.insert_exactly(left, &format!("{MARKER}{content}"));
        let last = Dot::new(marker.replica, marker.seq + len as u64);
        let (end, behind) = add_end(self.text, last);
        let anchors = (before(Some(marker)), before(Some(end)));
        // A block behind another new one is covered by the same marks.
        if self.end.is_none() || self.is_covered {
            self.is_covered = self.set(AT, self.slot, anchors)
                | self.set(WAS, None, anchors)
                | self.remove_outdated_fields(anchors);
        }
        self.describe(node, marker, anchors.1, false);
        (self.last, self.end) = (Some(last), Some(behind));
        vec![(Dot::new(marker.replica, marker.seq + 1), len)]
    }

    /// Inserts a marker before the first character that a leaf keeps.
    fn split(&mut self, node: usize, part: &Part, first: Dot, last: Dot) {
        let [from, to] = [first, last].map(|dot| self.text.position_of(dot).unwrap_or(0));
        let left = boundary(self.text, from);
        let marker = self.text.insert_exactly(left, &MARKER.to_string());
        // Joined text that is stored elsewhere names its block itself.
        let plan = &self.tree[node].data;
        let is_whole =
            to >= from && plan.content.as_ref().is_none_or(|content| to - from < content.chars.len());
        let end = block_end(self.text, if is_whole { to + 2 } else { from + 1 + part.range.len() });
        self.set(AT, part.slot.as_deref(), (before(Some(marker)), before(Some(first))));
        self.remove_outdated_fields(around(marker));
        self.describe(node, marker, end, true);
        self.last = Some(marker);
    }

    fn describe(&mut self, node: usize, marker: Dot, end: Cursor, is_split: bool) {
        let (leaf, parents) = (&self.tree[node].node, wanted_parents(self.tree, node));
        let description = Description::format(leaf, &parents);
        self.text.mark_new(BLOCK, description.as_str().into(), around(marker));
        for (key, value) in &self.tree[node].data.held {
            self.text.mark_new(key, value.as_str().into(), around(marker));
        }
        if !leaf.is(ATOM) {
            let remains = match self.tree[node].data.origin {
                // The remains of a block become what they were.
                Some(origin) => Description::format_remains(
                    &self.scope.tree()[origin].node,
                    &stored_parents(self.scope, origin),
                    None,
                ),
                None if !is_split && leaf.long_attrs().is_empty() => description,
                None => Description::format_remains(leaf, &parents, is_split.then(|| leaf.family())),
            };
            self.on_undo.push((WAS.into(), remains.into(), before(Some(marker)), end));
        }
    }

    /// Removes the outdated fields of containers from a new marker or slot, and returns whether it had any. It gets them
    /// from the marks of deleted blocks, among which it may be inserted.
    fn remove_outdated_fields(&mut self, anchors: (Cursor, Cursor)) -> bool {
        let Some(pos) = anchors.0.anchor().and_then(|first| self.text.position_of(first)) else {
            return false;
        };
        let attributes = self.text.attributes(pos);
        let is_outdated = |key: &&str| {
            split_field_key(key)
                .zip(string_of(&attributes, key))
                .is_some_and(|((id, field), json)| !self.lasting.contains(&(id, field, json)))
        };
        let keys: Vec<SmolStr> =
            attributes.iter().map(|(key, _)| key).filter(is_outdated).map(Into::into).collect();
        for key in &keys {
            self.text.without_undo(|text| put(text, key, None, anchors, Priority::Lowest));
        }
        !keys.is_empty()
    }

    /// Gives a range that starts with a new character an attribute, and returns whether it had another.
    fn set(&mut self, key: &str, value: Option<&str>, anchors: (Cursor, Cursor)) -> bool {
        let pos = anchors.0.anchor().and_then(|first| self.text.position_of(first));
        let differs = pos.is_some_and(|pos| string_of(&self.text.attributes(pos), key) != value);
        if differs {
            self.text.without_undo(|text| put(text, key, value, anchors, Priority::Lowest));
        }
        differs
    }
}

/// The anchors of a mark on one character.
fn around(character: Dot) -> (Cursor, Cursor) {
    (before(Some(character)), Cursor::new(Some(character), Side::After))
}
