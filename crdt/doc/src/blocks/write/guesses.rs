//! Matches leaves with stored rows by their content, where nothing says which is which.
//!
//! That is the case for the JSON of a backend, and for the commands of an editor that make nodes again from JSON or HTML.
//! A wrong guess never changes what the writer sees, but concurrent typing follows it. The surest guesses come first.

use crdt_core::internal::sorted::SortedMap;
use serde_json::Value as Json;

use super::characters::{Characters, wanted_key};
use super::scope::Scope;
use super::wanted::{Kept, Plan, Wanted};
use crate::blocks::node::Node;
use crate::blocks::tree::{ROOT, Tree};
use crate::matching::elements::{ElementMatch, Passage, match_passages};
use crate::matching::ids::BLOCK_ID_ATTRIBUTES;

/// Matches the blocks that can be recognized anywhere, also in another cell.
pub(super) fn match_distinctive<'a>(
    characters: &mut Characters<'a>,
    wanted: &mut Wanted,
    scope: &'a Scope<'a>,
) {
    let Some(mut guesser) = Guesser::new(characters, wanted, scope) else { return };
    guesser.match_ids();
    guesser.match_equal(true);
    guesser.match_joined();
}

/// Matches the remaining blocks. The cells must have their origins.
pub(super) fn match_the_rest<'a>(characters: &mut Characters<'a>, wanted: &mut Wanted, scope: &'a Scope<'a>) {
    let Some(mut guesser) = Guesser::new(characters, wanted, scope) else { return };
    for gap in guesser.gaps() {
        guesser.match_neighbours(&mut gap.leaves.iter().zip(&gap.following));
        guesser.match_neighbours(&mut gap.leaves.iter().rev().zip(gap.preceding.iter().rev()));
    }
    guesser.match_equal(false);
    for Gap { leaves, following, preceding } in guesser.gaps() {
        let mut rows = if following.is_empty() { preceding } else { following };
        rows.retain(|row| guesser.characters.is_unmatched(*row));
        guesser.match_divided(&leaves, &rows);
    }
    for flow in guesser.flows() {
        guesser.match_changed(&flow);
    }
}

/// Stored rows and wanted leaves that may correspond.
#[derive(Default)]
struct Group {
    rows: Vec<usize>,
    leaves: Vec<usize>,
}

/// The leaves between two matched ones, and the unmatched rows that follow the first of those and precede the second.
struct Gap {
    leaves: Vec<usize>,
    following: Vec<usize>,
    preceding: Vec<usize>,
}

struct Guesser<'a, 'scope> {
    characters: &'a mut Characters<'scope>,
    wanted: &'a mut Wanted,
    scope: &'scope Scope<'scope>,
}

impl<'a, 'scope> Guesser<'a, 'scope> {
    /// `None` if every row is accounted for, as after most edits of an editor.
    fn new(
        characters: &'a mut Characters<'scope>,
        wanted: &'a mut Wanted,
        scope: &'scope Scope<'scope>,
    ) -> Option<Self> {
        let guesser = Guesser { characters, wanted, scope };
        let is_needed = guesser.unmatched_rows().next().is_some();
        is_needed.then_some(guesser)
    }

    fn unmatched_rows(&self) -> impl Iterator<Item = usize> {
        self.wanted.window.clone().filter(|row| self.characters.is_unmatched(*row))
    }

    fn plan(&self, leaf: usize) -> &Plan {
        &self.wanted.tree[leaf].data
    }

    fn is_new(&self, leaf: usize) -> bool {
        self.plan(leaf).source().is_none()
    }

    fn pair(&mut self, leaf: usize, row: usize) {
        self.characters.pair(&mut self.wanted.tree[leaf].data, row);
    }

    fn id_of_row(&self, row: usize) -> String {
        app_id(self.scope.tree(), self.scope.rows()[row])
    }

    /// The unmatched rows and leaves that share a key. An empty key does not count.
    fn groups(
        &self,
        key_of_row: &dyn Fn(usize) -> String,
        key_of_leaf: &dyn Fn(usize) -> String,
    ) -> Vec<Group> {
        let mut groups: SortedMap<String, Group> = SortedMap::new();
        for row in self.unmatched_rows() {
            groups.entry(key_of_row(row)).or_default().rows.push(row);
        }
        groups.remove("");
        if groups.is_empty() {
            return Vec::new();
        }
        for leaf in self.wanted.given.iter().filter(|leaf| self.is_new(**leaf)) {
            if let Some(group) = groups.get_mut(&key_of_leaf(*leaf)) {
                group.leaves.push(*leaf);
            }
        }
        groups.into_values().collect()
    }

    /// An app that gives its blocks ids says by them which is which, wherever they are and whatever their text is.
    fn match_ids(&mut self) {
        for group in self.groups(&|row| self.id_of_row(row), &|leaf| app_id(&self.wanted.tree, leaf)) {
            let ([row], [leaf]) = (&group.rows[..], &group.leaves[..]) else { continue };
            // One half of a split block has the id. `match_divided` also keeps the text of the other half.
            if !self.is_split(*row, *leaf) {
                self.pair(*leaf, *row);
            }
        }
    }

    /// Whether a leaf and the next one have the text of a row between them.
    fn is_split(&self, row: usize, leaf: usize) -> bool {
        let later = self.wanted.given.partition_point(|other| *other <= leaf);
        let Some(next) = self.wanted.given.get(later) else { return false };
        let [first, second] = [leaf, *next].map(|leaf| self.plan(leaf).chars());
        !first.is_empty()
            && !second.is_empty()
            && have_same_letters(self.characters.of(row), &[first, second].concat())
    }

    /// A writer that reorders blocks leaves their text alone, so equal text is the same block. Text that occurs several
    /// times is paired in order, but only after its neighbours have had their say.
    fn match_equal(&mut self, only_unique: bool) {
        for Group { rows, leaves } in
            self.groups(&|row| self.characters.stored_key(row), &|leaf| wanted_key(self.wanted, leaf))
        {
            if only_unique && (rows.len() != 1 || leaves.len() != 1) {
                continue;
            }
            for (row, leaf) in rows.into_iter().zip(leaves) {
                self.pair(leaf, row);
            }
        }
    }

    /// Some commands join two blocks by deleting one and inserting its text into the other. Inserted text that is all
    /// of an unmatched row is therefore that row.
    fn match_joined(&mut self) {
        let mut rows: SortedMap<String, usize> =
            self.unmatched_rows().map(|row| (String::from_iter(self.characters.of(row)), row)).collect();
        rows.remove("");
        for leaf in &self.wanted.given {
            let plan = &mut self.wanted.tree[*leaf].data;
            if rows.is_empty() || plan.source().is_none() {
                continue;
            }
            // The inserted text is before each kept range, and after the last.
            let mut at = 0;
            for kept in std::mem::take(&mut plan.kept).into_iter().map(Some).chain([None]) {
                let end = kept.as_ref().map_or(plan.chars().len(), |kept| kept.at);
                if let Some(row) = rows.remove(&String::from_iter(&plan.chars()[at..end])) {
                    self.characters.keep(plan, Kept { row, range: 0..end - at, at });
                }
                if let Some(kept) = kept {
                    at = kept.at + kept.range.len();
                    plan.kept.push(kept);
                }
            }
        }
    }

    /// Empty and repeated blocks are known only by their places. These pairs of a leaf and a row lead away from a
    /// matched block, and count for as long as they are equal.
    fn match_neighbours(&mut self, pairs: &mut dyn Iterator<Item = (&usize, &usize)>) {
        for (&leaf, &row) in pairs {
            let is_free = self.characters.is_unmatched(row) && self.is_new(leaf);
            if !is_free || self.characters.stored_key(row) != wanted_key(self.wanted, leaf) {
                return;
            }
            self.pair(leaf, row);
        }
    }

    /// If the leaves have the text of the rows and only divide it in another way, a writer has split or joined them,
    /// and all of it stays. Such a writer drops the space at a split, and adds one at a join.
    fn match_divided(&mut self, leaves: &[usize], rows: &[usize]) {
        let old: Vec<char> = rows.iter().flat_map(|row| self.characters.of(*row)).copied().collect();
        if old.is_empty() {
            return;
        }
        let new: Vec<char> = leaves.iter().flat_map(|leaf| self.plan(*leaf).chars()).copied().collect();
        if !have_same_letters(&old, &new) {
            return;
        }
        let (mut index, mut from) = (0, 0);
        for leaf in leaves {
            let (plan, mut at) = (&mut self.wanted.tree[*leaf].data, 0);
            while at < plan.chars().len() && index < rows.len() {
                let (old, new) = (&self.characters.of(rows[index])[from..], &plan.chars()[at..]);
                let len = old.iter().zip(new).take_while(|(old, new)| old == new).count();
                match old.first() {
                    None => (index, from) = (index + 1, 0),
                    Some(_) if len > 0 => {
                        self.characters.keep(plan, Kept { row: rows[index], range: from..from + len, at });
                        from += len;
                        at += len;
                    }
                    // The two differ, so one of them has a space here.
                    Some(' ') => from += 1,
                    Some(_) => at += 1,
                }
            }
        }
    }

    /// A translator or a corrector changes the words of a block, and it is still the block in which others type. So the
    /// last leaves are paired with the rows that they resemble, or whose places they take.
    fn match_changed(&mut self, Group { rows, leaves }: &Group) {
        let is_unmatched = |row: &usize| self.characters.is_unmatched(*row);
        if !leaves.iter().any(|leaf| self.is_new(*leaf)) || !rows.iter().any(is_unmatched) {
            return;
        }
        // The blocks that are matched already only mark places.
        let mut old = vec![Passage::default(); rows.len()];
        for (index, &row) in rows.iter().enumerate().filter(|(_, row)| is_unmatched(row)) {
            let kind = self.scope.node_of(row).kind();
            old[index] =
                passage(kind, self.id_of_row(row), self.characters.stored_key(row), self.characters.of(row));
        }
        let mut new = vec![Passage::default(); leaves.len()];
        let mut known = vec![None; leaves.len()];
        for (index, &leaf) in leaves.iter().enumerate() {
            if let Some(row) = self.plan(leaf).source() {
                known[index] = rows.binary_search(&row).ok();
                continue;
            }
            let (kind, id) = (self.wanted.tree[leaf].node.kind(), app_id(&self.wanted.tree, leaf));
            new[index] = passage(kind, id, wanted_key(self.wanted, leaf), self.plan(leaf).chars());
        }
        for (&leaf, matched) in leaves.iter().zip(match_passages(&old, &new, &known)) {
            if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = matched
                && self.is_new(leaf)
            {
                self.pair(leaf, rows[from]);
            }
        }
    }

    /// The rows and the leaves of each cell, and those outside cells. A weak guess must not take text to another cell.
    fn flows(&self) -> Vec<Group> {
        let mut flows: SortedMap<usize, Group> = SortedMap::new();
        for row in self.wanted.window.clone() {
            flows.entry(cell_of(self.scope.tree(), self.scope.rows()[row])).or_default().rows.push(row);
        }
        for leaf in &self.wanted.given {
            let cell = cell_of(&self.wanted.tree, *leaf);
            let origin = if cell == ROOT { Some(ROOT) } else { self.plan(cell).origin };
            if let Some(flow) = origin.and_then(|origin| flows.get_mut(&origin)) {
                flow.leaves.push(*leaf);
            }
        }
        flows.into_values().collect()
    }

    fn gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let is_unmatched = |row: &&usize| self.characters.is_unmatched(**row);
        for Group { rows, leaves } in self.flows() {
            // A neighbour that has come from another cell has no place here, and so no rows beside it.
            let place = |row: Option<usize>| rows.binary_search(&row?).ok();
            let mut end = 0;
            for run in leaves.chunk_by(|a, b| self.is_new(*a) == self.is_new(*b)) {
                let previous = leaves[..end].last().map(|leaf| self.plan(*leaf));
                end += run.len();
                if !self.is_new(run[0]) {
                    continue;
                }
                let last_row = |plan: &Plan| plan.kept.last().map(|kept| kept.row).or(plan.row);
                let from = previous.map_or(0, |plan| place(last_row(plan)).map_or(rows.len(), |at| at + 1));
                let to =
                    leaves.get(end).map_or(rows.len(), |next| place(self.plan(*next).source()).unwrap_or(0));
                let following = rows[from..].iter().take_while(is_unmatched).copied().collect();
                let count = rows[..to].iter().rev().take_while(is_unmatched).count();
                gaps.push(Gap { leaves: run.to_vec(), following, preceding: rows[to - count..to].to_vec() });
            }
        }
        gaps
    }
}

/// The id that the app has given a block, or else the innermost container around it. It is empty if there is none.
fn app_id<T>(tree: &Tree<T>, leaf: usize) -> String {
    let mut nodes = std::iter::once(leaf).chain(tree.ancestors(leaf));
    nodes.find_map(|node| own_id(&tree[node].node)).map(Json::to_string).unwrap_or_default()
}

fn own_id(node: &Node) -> Option<&Json> {
    let ids = node.attrs().filter(|(name, _)| BLOCK_ID_ATTRIBUTES.contains(&name.as_str()));
    ids.map(|(_, id)| id).find(|id| !id.is_null() && **id != "")
}

fn passage(kind: &str, id: String, form: String, chars: &[char]) -> Passage {
    let content = (!chars.is_empty()).then(|| form.as_str().into());
    Passage { id, kind: kind.to_owned(), form, content }
}

/// The innermost cell around a node, or else the root.
fn cell_of<T>(tree: &Tree<T>, node: usize) -> usize {
    tree.ancestors(node).find(|above| tree[*above].node.is_cell()).unwrap_or(ROOT)
}

/// Whether two texts differ in nothing but spaces.
fn have_same_letters(a: &[char], b: &[char]) -> bool {
    let is_letter = |character: &&char| **character != ' ';
    a.iter().filter(is_letter).eq(b.iter().filter(is_letter))
}
