//! Random edits that can be undone. Most of them go to rich texts at the root and in maps, lists and trees.

use crdt::doc::{Expand, ListMut, MapMut, Scalar, TextMut, TreeMut};
use crdt::tree::Position;

/// A stream of choices from a seed.
pub(super) struct Choices {
    state: u64,
    /// The container that gets most edits, so that they interact.
    focus: usize,
}

impl Choices {
    pub(super) fn new(seed: u32) -> Self {
        let mut choices = Choices { state: seed.into(), focus: 0 };
        choices.focus = choices.below(4);
        choices
    }

    /// A number below `n`, from the high bits of Knuth's linear congruential generator.
    pub(super) fn below(&mut self, n: usize) -> usize {
        self.state =
            self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) as usize % n.max(1)
    }

    pub(super) fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}

const MARKS: [(&str, Expand); 4] =
    [("bold", Expand::After), ("link", Expand::None), ("quote", Expand::Before), ("colour", Expand::Both)];

pub(super) fn edit(root: &mut MapMut<'_>, choices: &mut Choices) {
    let container = if choices.below(4) == 0 { choices.below(5) } else { choices.focus };
    match (container, choices.below(10)) {
        (0..4, 0) => remove(root, ["text", "map", "list", "tree"][container], choices),
        (0, _) => edit_text(root.text("text"), choices),
        (1, _) => edit_map(root.map("map"), choices),
        (2, _) => edit_list(root.list("list"), choices),
        (3, _) => edit_tree(root.tree("tree"), choices),
        _ => edit_value(root, choices),
    }
}

fn edit_text(mut text: TextMut<'_>, choices: &mut Choices) {
    if text.is_empty() {
        text.insert(0, "some words");
    }
    let start = choices.below(text.len() + 1);
    let range = start..start + 1 + choices.below(7);
    let (key, expand) = choices.one_of(&MARKS);
    let typed = choices.one_of(&["a", "é👋", "word"]);
    match choices.below(16) {
        0 | 1 => text.insert(start, typed),
        2..=4 => text.delete(range),
        5 => range.rev().for_each(|pos| text.delete(pos..pos + 1)),
        6 => text.replace(range, typed),
        7 => text.insert_with(start, typed, [(key, 1)], |_| expand),
        8 | 9 => text.unmark(range, key, expand),
        11 => text.replace(start..start + 1, typed),
        10 if start == 0 => text.clear(),
        _ => text.mark(range, key, Scalar::Int(choices.one_of(&[1, 2])), expand),
    }
}

fn edit_map(mut map: MapMut<'_>, choices: &mut Choices) {
    match choices.below(12) {
        0 => remove(&mut map, choices.one_of(&["text", "list", "map"]), choices),
        1 => edit_value(&mut map, choices),
        2 | 3 => edit_list(map.list("list"), choices),
        4 => match choices.below(3) {
            0 => _ = map.create_text("text"),
            1 => _ = map.create_list("list"),
            _ => _ = map.create_map("map"),
        },
        5 => edit_value(&mut map.map("map"), choices),
        _ => edit_text(map.text("text"), choices),
    }
}

/// Removes a key with one of the two kinds of removal.
fn remove(map: &mut MapMut<'_>, key: &str, choices: &mut Choices) {
    if choices.below(2) == 0 { map.remove(key) } else { map.delete(key) }
}

fn edit_value(map: &mut MapMut<'_>, choices: &mut Choices) {
    let n = choices.one_of(&[-1, 1, 2]);
    match choices.below(7) {
        0 => map.put("value", n),
        1 => map.counter("count").add(n),
        2 => map.set("set").insert(n),
        3 => map.set("set").remove(n),
        4 => map.flag("flag").enable(),
        5 => map.flag("flag").disable(),
        _ => remove(map, choices.one_of(&["value", "count", "set", "flag"]), choices),
    }
}

/// An edit inside an element may have another type than the element, which then holds both.
fn edit_list(mut list: ListMut<'_>, choices: &mut Choices) {
    let (at, gap) = (choices.below(list.len()), choices.below(list.len() + 1));
    match if list.is_empty() { choices.below(3) } else { choices.below(16) } {
        0 | 1 => edit_text(list.insert_text(gap), choices),
        2 => edit_map(list.insert_map(gap), choices),
        3 => list.insert(gap, gap as i64),
        4 => _ = list.remove(at),
        5 => _ = list.delete(at),
        6 | 7 => _ = list.move_to(at, gap.min(list.len() - 1)),
        8 | 9 => _ = list.map(at).map(|map| edit_map(map, choices)),
        _ => _ = list.text(at).map(|text| edit_text(text, choices)),
    }
}

fn edit_tree(mut tree: TreeMut<'_>, choices: &mut Choices) {
    let mut nodes = tree.children(None);
    nodes.extend(nodes.clone().into_iter().flat_map(|node| tree.children(Some(node))));
    let node = nodes.get(choices.below(nodes.len())).copied();
    let parent = nodes.get(choices.below(nodes.len() + 1)).copied();
    let position = Position::At(choices.below(3));
    match (choices.below(10), node) {
        (0 | 1, _) | (_, None) => _ = tree.create(parent, position),
        (2, Some(node)) => _ = tree.move_to(node, parent, position),
        (3, Some(node)) => _ = tree.remove(node),
        (_, Some(node)) => _ = tree.data(node).map(|data| edit_map(data, choices)),
    }
}
