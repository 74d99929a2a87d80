//! [`Moves`] tests concurrent moves in a small tree of a document, with patches and undo.

use std::collections::BTreeMap;

use crdt::doc::{Conflict, Patch, Rule, TreeMut, TreePatch, UndoManager, UndoOptions, Value};
use crdt::testkit::{Codec, Deltas, Model, Pick, reach_if};
use crdt::tree::{NodeId, Position};
use crdt::{Delta, Doc, VersionVector};

use super::situations::CYCLE;
use super::watched::changes;
use super::{id, same};

const TREE: &str = "outline";
const UNDO_AFTER_CYCLE: &str = "an undo followed a cycle";

/// The children of each node, and the top-level nodes under `None`. No list is empty.
type Lists = BTreeMap<Option<NodeId>, Vec<NodeId>>;

/// A document with a tree, and a screen that follows the tree by its patches alone.
#[derive(Clone)]
pub(crate) struct Moves {
    doc: Doc,
    undo: UndoManager,
    screen: Lists,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Edit {
    Move { node: NodeId, parent: Option<NodeId>, at: usize },
    Create { parent: Option<NodeId>, at: usize },
    Remove(NodeId),
    Fill(NodeId),
    Purge,
    RemoveAll,
    Undo,
}

impl Moves {
    fn of(mut doc: Doc) -> Self {
        Moves { undo: UndoManager::new(&mut doc, UndoOptions::default()), screen: lists(&doc), doc }
    }

    /// Returns the visible nodes and the removed ones.
    fn nodes(&self) -> Vec<NodeId> {
        let tree = self.doc.tree(TREE);
        tree.iter().flat_map(|tree| tree.walk().map(|(_, node)| node).chain(tree.trash())).collect()
    }

    fn has_cycle(&self) -> bool {
        self.doc.conflicts().iter().any(|conflict| conflict.rule == Rule::Circle)
    }

    fn watch(&mut self, act: impl FnOnce(&mut Doc, &mut UndoManager)) {
        for change in changes(&mut self.doc, |doc| act(doc, &mut self.undo)) {
            for patch in &change.patches {
                if let Patch::Tree { patch, .. } = patch {
                    apply(&mut self.screen, patch);
                }
            }
        }
    }
}

impl Model for Moves {
    /// One transaction.
    type Command = Vec<Edit>;
    type View = (Value, Vec<Conflict>);
    const SITUATIONS: &[&str] = &[CYCLE, UNDO_AFTER_CYCLE];

    fn new(me: u8) -> Self {
        thread_local! {
            static PLANTED: Delta = {
                let mut doc = Doc::new(id(u8::MAX));
                doc.transact(0, |tx| (0..4).for_each(|_| _ = tx.tree(TREE).create(None, Position::Last)));
                doc.delta_since(&VersionVector::new())
            };
        }
        let mut doc = Doc::new(id(me));
        PLANTED.with(|planted| doc.apply_delta(planted));
        Moves::of(doc)
    }

    fn command(&self, pick: &mut Pick<'_>) -> Vec<Edit> {
        let ([what, a, b, c, d], nodes) = ([(); 5].map(|()| pick.byte()), self.nodes());
        if c >= 128 && self.has_cycle() {
            return vec![Edit::Undo];
        }
        let edit = |what: u8, a: u8, b: u8| {
            let node = nodes.get(usize::from(a) % nodes.len().max(1)).copied();
            let (parent, at) = (nodes.get(usize::from(b) % (nodes.len() + 1)).copied(), usize::from(b / 64));
            match (what % 16, node) {
                (15, _) if a < 32 => Edit::RemoveAll,
                (15, _) if a < 128 => Edit::Purge,
                (15, Some(node)) => Edit::Fill(node),
                (14, _) => Edit::Undo,
                (13, Some(node)) => Edit::Remove(node),
                (11 | 12, _) | (_, None) => Edit::Create { parent, at },
                (_, Some(node)) => Edit::Move { node, parent, at },
            }
        };
        [edit(what, a, b)]
            .into_iter()
            .chain((d >= 128).then(|| edit(what / 16, c, d.rotate_left(1))))
            .collect()
    }

    fn edit(&mut self, now: u64, edits: &Vec<Edit>) {
        reach_if(edits.iter().any(|edit| matches!(edit, Edit::Undo)) && self.has_cycle(), UNDO_AFTER_CYCLE);
        let nodes = self.nodes();
        self.watch(|doc, undo| {
            doc.transact(now, |tx| {
                for edit in edits {
                    match edit {
                        Edit::RemoveAll => tx.remove(TREE),
                        Edit::Purge => tx.tree(TREE).purge(),
                        edit => make(&mut tx.tree(TREE), *edit, &nodes),
                    }
                }
            });
            edits.iter().filter(|edit| matches!(edit, Edit::Undo)).for_each(|_| _ = undo.undo(doc, now));
        });
    }

    fn merge(&mut self, other: &Self) {
        self.watch(|doc, _| Model::merge(doc, &other.doc));
    }

    fn view(&self) -> Self::View {
        (self.doc.value(), self.doc.conflicts())
    }

    fn invariant(&self) -> Result<(), String> {
        reach_if(self.has_cycle(), CYCLE);
        same!(self.screen, lists(&self.doc));
        Ok(())
    }

    fn reborn(&mut self, me: u8) {
        self.doc.reborn(me);
        *self = Moves::of(self.doc.clone());
    }
}

impl Deltas for Moves {
    type Version = VersionVector;
    type Delta = Delta;

    fn version(&self) -> VersionVector {
        self.doc.version()
    }

    fn delta_since(&self, since: &VersionVector) -> Delta {
        self.doc.delta_since(since)
    }

    fn apply_delta(&mut self, delta: &Delta) {
        self.watch(|doc, _| doc.apply_delta(delta));
    }
}

impl Codec for Moves {
    fn to_bytes(&self) -> Vec<u8> {
        self.doc.save()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        Doc::from_bytes(me, bytes).map(Moves::of)
    }
}

/// Edits one node, and asserts that it ends up in the requested position and that no other node moves.
fn make(tree: &mut TreeMut<'_>, edit: Edit, nodes: &[NodeId]) {
    let all = |tree: &TreeMut<'_>| -> Lists {
        nodes.iter().copied().map(Some).chain([None]).map(|parent| (parent, tree.children(parent))).collect()
    };
    let mut meant = all(tree);
    let put = match edit {
        Edit::Move { node, parent, at } => {
            tree.move_to(node, parent, Position::At(at)).then_some((node, Some((parent, at))))
        }
        Edit::Create { parent, at } => Some((tree.create(parent, Position::At(at)), Some((parent, at)))),
        Edit::Remove(node) => tree.remove(node).then_some((node, None)),
        Edit::Fill(node) => {
            tree.data(node).iter_mut().for_each(|data| data.text("note").insert(0, "x"));
            None
        }
        Edit::Purge | Edit::RemoveAll | Edit::Undo => None,
    };
    if let Some((node, to)) = put {
        meant.values_mut().for_each(|list| list.retain(|other| *other != node));
        if let Some((parent, at)) = to {
            let list = meant.entry(parent).or_default();
            list.insert(at.min(list.len()), node);
        }
    }
    assert_eq!(all(tree), meant, "the nodes are in the wrong positions after {edit:?}");
}

fn lists(doc: &Doc) -> Lists {
    let mut lists = Lists::new();
    if let Some(tree) = doc.tree(TREE) {
        tree.walk().for_each(|(_, node)| lists.entry(tree.parent(node)).or_default().push(node));
    }
    lists
}

fn apply(screen: &mut Lists, patch: &TreePatch) {
    let (node, to) = match *patch {
        TreePatch::Create { node, parent, index, .. } | TreePatch::Move { node, parent, index } => {
            (node, Some((parent, index)))
        }
        TreePatch::Remove { node } => (node, None),
        _ => unreachable!("no edit here leads to {patch:?}"),
    };
    let is_shown = |node: NodeId| screen.values().any(|list| list.contains(&node));
    assert_eq!(
        is_shown(node),
        !matches!(patch, TreePatch::Create { .. }),
        "the node of {patch:?} must exist unless the patch creates it"
    );
    assert!(to.and_then(|(parent, _)| parent).is_none_or(is_shown), "the parent of {patch:?} does not exist");
    screen.retain(|_, list| {
        list.retain(|other| *other != node);
        !list.is_empty()
    });
    match to {
        Some((parent, index)) => screen.entry(parent).or_default().insert(index, node),
        None => {
            let mut gone = vec![node];
            while let Some(node) = gone.pop() {
                gone.extend(screen.remove(&Some(node)).unwrap_or_default());
            }
        }
    }
}
