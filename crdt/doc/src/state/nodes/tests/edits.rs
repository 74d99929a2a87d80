//! Random edits of every kind of container, through the public API alone.

use serde_json::json;

use super::api::{Expand, ListMut, MapMut, Position, Scalar, TextMut, TreeMut};
use super::dice::Dice;

const MAX_DEPTH: usize = 4;

/// Each key usually holds the type that it is named after, so that replicas meet in the same containers.
const KEYS: [&str; 16] = [
    "map", "map", "map", "list", "list", "list", "text", "tree", "plain", "plain", "values", "counter",
    "set", "flag", "number", "log",
];

pub(super) struct Editor {
    pub(super) dice: Dice,
    /// One edit in this many gives a key another type.
    pub(super) type_changes: usize,
    /// Whether there are trees, or maps in their place.
    pub(super) has_trees: bool,
    /// How many keys of one kind a map can have.
    pub(super) keys: usize,
}

impl Editor {
    fn scalar(&mut self) -> Scalar {
        match self.dice.below(8) {
            0 => Scalar::Null,
            1 => self.dice.one_in(2).into(),
            2 | 3 => self.dice.pick(&["", "a", "héllo"]).into(),
            4 => vec![1_u8, 2].into(),
            _ => (self.dice.below(5) as i64).into(),
        }
    }

    fn json(&mut self) -> serde_json::Value {
        let n = self.dice.below(3);
        match self.dice.below(6) {
            0 => json!({}),
            1 => json!([]),
            2 => json!([n, 1, "a"]),
            3 => json!([{ "plain0": n }, [n]]),
            _ => json!({ "plain0": n, "text0": "abc", "list0": [n, 2], "map0": { "plain0": true } }),
        }
    }

    pub(super) fn map(&mut self, map: &mut MapMut<'_>, depth: usize) {
        let usual = self.dice.pick(&KEYS);
        let key = &format!("{usual}{}", self.dice.below(self.keys));
        let kind = match if self.dice.one_in(self.type_changes) { self.dice.pick(&KEYS) } else { usual } {
            "tree" if !self.has_trees => "map",
            kind => kind,
        };
        match self.dice.below(30) {
            0 => map.remove(key),
            1 => map.delete(key),
            2 if matches!(kind, "map" | "list") => drop(map.put_value(key, &self.json())),
            3 if matches!(kind, "map" | "list") => drop(map.reconcile(key, &self.json())),
            4 | 5 if kind == "map" => drop(map.create_map(key)),
            4 | 5 if kind == "list" => drop(map.create_list(key)),
            4..=9 if kind == "text" => drop(map.create_text(key)),
            _ if depth < MAX_DEPTH && kind == "map" => self.map(&mut map.map(key), depth + 1),
            _ if depth < MAX_DEPTH && kind == "list" => self.list(&mut map.list(key), depth + 1),
            _ if depth < MAX_DEPTH && kind == "tree" => self.tree(&mut map.tree(key), depth + 1),
            _ => self.leaf(map, key, kind),
        }
    }

    fn leaf(&mut self, map: &mut MapMut<'_>, key: &str, kind: &str) {
        let value = self.scalar();
        let number = self.dice.below(9) as i64 - 3;
        let is_removal = self.dice.one_in(3);
        let removal_wins = self.dice.one_in(4);
        match kind {
            "text" => self.text(&mut map.text(key)),
            "values" => map.offer(key, value),
            "counter" if self.dice.one_in(6) => map.counter(key).reset(),
            "counter" => map.counter(key).add(number),
            "set" => {
                let mut set = if removal_wins { map.rw_set(key) } else { map.set(key) };
                if is_removal { set.remove(value) } else { set.insert(value) }
            }
            "flag" => {
                let mut flag = if removal_wins { map.dw_flag(key) } else { map.flag(key) };
                if is_removal { flag.disable() } else { flag.enable() }
            }
            "number" if removal_wins => map.min(key).set(number),
            "number" => map.max(key).set(number),
            "log" => map.log(key).append(value),
            _ => map.put(key, value),
        }
    }

    fn text(&mut self, text: &mut TextMut<'_>) {
        let start = self.dice.below(text.len() + 1);
        let range = start..start + 1 + self.dice.below(4);
        match self.dice.below(10) {
            0 | 1 => text.delete(range),
            2 => text.replace(range, "yz"),
            3 => text.mark(range, "bold", self.scalar(), Expand::After),
            4 if self.dice.one_in(3) => text.clear(),
            _ => text.insert(start, self.dice.pick(&["x", "é", "a longer piece of text"])),
        }
    }

    fn list(&mut self, list: &mut ListMut<'_>, depth: usize) {
        let index = self.dice.below(list.len());
        let gap = if self.dice.one_in(2) { list.len() } else { self.dice.below(list.len() + 1) };
        let depth = depth + 1;
        match self.dice.below(20) {
            0..=2 => list.insert(gap, self.scalar()),
            3 => {
                let values: Vec<Scalar> = (0..self.dice.below(14)).map(|_| self.scalar()).collect();
                list.insert_all(gap, values);
            }
            4 | 5 => self.map(&mut list.insert_map(gap), depth),
            6 => self.text(&mut list.insert_text(gap)),
            7 if depth < MAX_DEPTH => self.list(&mut list.insert_list(gap), depth),
            8 => _ = list.insert_map(gap),
            9 | 10 => _ = list.remove(index),
            11 => _ = list.delete(index),
            12..=14 => _ = list.move_to(index, gap),
            _ => self.element(list, index, depth),
        }
    }

    /// Edits inside an element, usually as the type that it has.
    fn element(&mut self, list: &mut ListMut<'_>, index: usize, depth: usize) {
        let shown = list.get(index).map(|value| value.to_string()).unwrap_or_default();
        let usual = shown.chars().next().unwrap_or_default();
        let kind =
            if self.dice.one_in(self.type_changes) { self.dice.pick(&['{', '[', '"', '0']) } else { usual };
        match kind {
            // A record that has moved here cannot be opened as another type.
            '{' if !list.is_empty() => {
                let Some(mut map) = list.map(index) else { return };
                self.map(&mut map, depth);
            }
            '[' if !list.is_empty() && depth < MAX_DEPTH => {
                let Some(mut inner) = list.list(index) else { return };
                self.list(&mut inner, depth);
            }
            '"' if !list.is_empty() => {
                let Some(mut text) = list.text(index) else { return };
                self.text(&mut text);
            }
            _ => _ = list.put(index, self.scalar()),
        }
    }

    fn tree(&mut self, tree: &mut TreeMut<'_>, depth: usize) {
        let shown: Vec<_> = tree.view().iter().flat_map(|view| view.walk()).map(|(_, node)| node).collect();
        let position = self.dice.pick(&[Position::First, Position::Last]);
        if shown.is_empty() {
            tree.create(None, position);
            return;
        }
        let node = self.dice.pick(&shown);
        let picked = self.dice.pick(&shown);
        let parent = (!self.dice.one_in(3)).then_some(picked);
        match self.dice.below(12) {
            0..=2 => _ = tree.create(parent, position),
            3..=5 => _ = tree.move_to(node, parent, position),
            6 => _ = tree.remove(node),
            7 => tree.purge(),
            _ => self.map(&mut tree.data(node).unwrap(), depth + 1),
        }
    }
}
