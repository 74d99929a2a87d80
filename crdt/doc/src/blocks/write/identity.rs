//! Decides which stored block or container each wanted one continues, and gives the others new ids.

use crdt_core::Dot;

use super::scope::Scope;
use super::wanted::Wanted;
use crate::blocks::format::{FAMILY, digest, id_of, tag_of};
use crate::blocks::tree::ROOT;

/// The id of the first block of a text. It is the same for everyone, so users who only open an empty text together do
/// not get an empty paragraph each from an editor that writes one.
const FIRST_ID: &str = "0";

/// That is 42 bits. If the blocks of a page come from 10,000 edits, two of those share a prefix with a chance of 1 in
/// 88,000. Their text is shown all the same.
const PREFIX_LEN: usize = 7;

/// The ids for one edit, which are derived from its first event.
pub(super) struct Ids {
    event: Dot,
    prefix: String,
    count: usize,
}

impl Ids {
    pub(super) fn new(event: Dot, is_initial: bool) -> Ids {
        if is_initial {
            return Ids { event, prefix: id_of(event) + ".", count: 1 };
        }
        // Each description repeats several ids, so they are a good part of what an edit sends.
        let mut prefix = digest(id_of(event).as_bytes());
        prefix.truncate(PREFIX_LEN);
        Ids { event, prefix, count: 0 }
    }

    pub(super) fn next(&mut self) -> String {
        let id =
            if self.count == 0 { self.prefix.clone() } else { format!("{}{:x}", self.prefix, self.count) };
        self.count += 1;
        id
    }

    /// A number that stands for the author.
    pub(super) fn tag(&self) -> i64 {
        tag_of(self.event)
    }
}

pub(super) fn identify(wanted: &mut Wanted, scope: &Scope<'_>, ids: &mut Ids) {
    identify_leaves(wanted, scope, ids);
    identify_containers(wanted, scope);
    for node in wanted.tree.numbers() {
        let plan = &mut wanted.tree[node].data;
        if plan.origin.is_none() && plan.id.is_empty() {
            plan.id = ids.next();
        }
    }
}

/// A block goes with the start of its text. After Enter at the start of a paragraph, the empty one is the new one.
fn identify_leaves(wanted: &mut Wanted, scope: &Scope<'_>, ids: &mut Ids) {
    let first = wanted.window.start;
    // For each stored row: its first kept character, and the leaf that has it.
    let mut starts: Vec<Option<(usize, usize)>> = vec![None; wanted.window.len()];
    for leaf in &wanted.given {
        for kept in &wanted.tree[*leaf].data.kept {
            let start = &mut starts[kept.row - first];
            *start = Some(start.unwrap_or((usize::MAX, 0)).min((kept.range.start, *leaf)));
        }
    }
    for leaf in &wanted.given {
        let plan = &mut wanted.tree[*leaf].data;
        plan.row = match plan.kept.first() {
            Some(kept) if starts[kept.row - first] == Some((kept.range.start, *leaf)) => Some(kept.row),
            _ => plan.row.filter(|row| starts[row - first].is_none()),
        };
        plan.origin = plan.row.map(|row| scope.rows()[row]);
        if plan.origin.is_none() {
            plan.id = if scope.is_text_empty() && *leaf == wanted.given[0] {
                FIRST_ID.to_owned()
            } else {
                ids.next()
            };
        }
    }
    for leaf in &wanted.given {
        let plan = &wanted.tree[*leaf].data;
        let head =
            plan.kept.first().filter(|_| plan.origin.is_none()).and_then(|kept| starts[kept.row - first]);
        if let Some((_, head)) = head {
            let row = wanted.tree[head].data.row.or(wanted.tree[head].data.source());
            let family = row.map(|row| scope.node_of(row).family().into());
            wanted.tree[*leaf].data.fields.push((FAMILY.to_owned(), family));
        }
    }
}

/// A container continues the innermost one of its type that its first leaf was in, unless another does.
fn identify_containers(wanted: &mut Wanted, scope: &Scope<'_>) {
    let (tree, stored) = (&mut wanted.tree, scope.tree());
    let mut is_claimed = vec![false; stored.numbers().end];
    tree.numbers().filter_map(|node| tree[node].data.origin).for_each(|origin| is_claimed[origin] = true);
    // Tables, rows and cells are known by their places.
    let mut is_settled: Vec<bool> =
        (0..tree.numbers().end).map(|node| tree.is_table(node) || !tree[node].data.id.is_empty()).collect();
    let is_in_grid = |node: usize| {
        stored[node].node.is_cell()
            || [node, stored[node].parent].iter().any(|table| !scope.columns(*table).is_empty())
    };
    let leaves = tree.leaves(ROOT);
    for is_in_place in [true, false] {
        for leaf in &leaves {
            let Some(mut below) =
                tree[*leaf].data.origin.filter(|_| tree[*leaf].data.is_in_place == is_in_place)
            else {
                continue;
            };
            let mut container = tree[*leaf].parent;
            while container != ROOT {
                if tree[container].data.origin.is_none() && !is_settled[container] {
                    let fits = |above: &usize| {
                        !is_claimed[*above] && stored[*above].node.kind() == tree[container].node.kind()
                    };
                    if let Some(origin) =
                        stored.ancestors(below).take_while(|above| !is_in_grid(*above)).find(fits)
                    {
                        (tree[container].data.origin, is_claimed[origin], is_settled[container]) =
                            (Some(origin), true, true);
                    }
                }
                below = tree[container].data.origin.unwrap_or(below);
                container = tree[container].parent;
            }
        }
    }
    // One that has only changed its type stays. If its parent or children had changed too, a concurrent edit might not fit.
    for container in tree.numbers().filter(|container| !is_settled[*container]) {
        let children = || {
            tree[container]
                .children
                .iter()
                .filter_map(|child| Some((&tree[*child].node, &stored[tree[*child].data.origin?])))
        };
        let Some(origin) = children().next().map(|(_, child)| child.parent).filter(|origin| *origin != ROOT)
        else {
            continue;
        };
        let parent = tree[container].parent;
        if tree[container].data.origin.is_none()
            && !is_claimed[origin]
            && !is_in_grid(origin)
            && tree[parent].data.origin.or((parent == ROOT).then_some(ROOT)) == Some(stored[origin].parent)
            && children().all(|(node, child)| child.parent == origin && child.node.kind() == node.kind())
        {
            (tree[container].data.origin, is_claimed[origin]) = (Some(origin), true);
        }
    }
}
