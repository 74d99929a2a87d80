//! Patches as `watch` prints them, and the patches between two values.

use crdt::doc::{Patch, TreePatch, Value};
use crdt::text::TextPatch;
use json_patch::jsonptr::Token;
use serde_json::json;

/// The patches that turn one value into another, for documents that do not record their own.
pub(super) fn between(old: &Value, new: &Value) -> Vec<Patch> {
    let mut patches = Vec::new();
    compare("", old, new, &mut patches);
    patches
}

fn compare(path: &str, old: &Value, new: &Value, patches: &mut Vec<Patch>) {
    let child = |key: &str| format!("{path}/{}", Token::new(key).encoded());
    match (old, new) {
        _ if old == new => {}
        (Value::Map(old), Value::Map(new)) => {
            let removed = old.keys().filter(|key| !new.contains_key(*key));
            patches.extend(removed.map(|key| Patch::Value { path: child(key), value: None }));
            for (key, new) in new {
                match old.get(key) {
                    Some(old) => compare(&child(key), old, new, patches),
                    None => patches.push(Patch::Value { path: child(key), value: Some(new.clone()) }),
                }
            }
        }
        (Value::List(old), Value::List(new)) if old.len() == new.len() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                compare(&child(&index.to_string()), old, new, patches);
            }
        }
        (Value::List(old), Value::List(new)) => {
            let index = old.iter().zip(new).take_while(|(old, new)| old == new).count();
            let (old, new) = (&old[index..], &new[index..]);
            let kept = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
            let (removed, inserted) = (old.len() - kept, new[..new.len() - kept].to_vec());
            patches.push(Patch::List { path: path.to_owned(), index, removed, inserted });
        }
        _ => patches.push(Patch::Value { path: path.to_owned(), value: Some(new.clone()) }),
    }
}

pub(super) fn to_line(patch: &Patch) -> String {
    match patch {
        Patch::Text { path, patch: TextPatch::Insert { pos, text } } => {
            format!("{path}: inserted {text:?} at {}", pos.chars())
        }
        Patch::Text { path, patch: TextPatch::Delete { pos, len } } => {
            format!("{path}: deleted {} characters at {}", len.chars(), pos.chars())
        }
        Patch::Mark { path, range, key, value } => {
            let (from, to) = (range.start.chars(), range.end.chars());
            let change = value.as_ref().map_or("removed".to_owned(), |value| format!("= {value}"));
            format!("{path}: mark {key} {change} at {from}..{to}")
        }
        Patch::List { path, index, removed, inserted } => {
            let inserted = Value::List(inserted.clone());
            format!("{path}: removed {removed} items and inserted {inserted} at {index}")
        }
        Patch::Tree { path, patch } => match patch {
            TreePatch::Create { node, parent, index, data } => {
                format!("{path}: added node {node} {}: {data}", tree_position(*parent, *index))
            }
            TreePatch::Move { node, parent, index } => {
                format!("{path}: moved node {node} {}", tree_position(*parent, *index))
            }
            TreePatch::Remove { node } => format!("{path}: removed node {node}"),
            _ => format!("{path}: changed"),
        },
        Patch::Value { path, value: Some(value) } => format!("{path} = {value}"),
        Patch::Value { path, value: None } => format!("{path} removed"),
        _ => "changed".to_owned(),
    }
}

fn tree_position(parent: Option<crdt::Dot>, index: usize) -> String {
    parent.map_or(format!("at top-level index {index}"), |parent| format!("under {parent} at index {index}"))
}

pub(super) fn to_json(patch: &Patch) -> serde_json::Value {
    let plain = |value: &Value| serde_json::from_str::<serde_json::Value>(&value.to_string()).ok();
    match patch {
        Patch::Text { path, patch: TextPatch::Insert { pos, text } } => {
            json!({"text": path, "pos": pos.chars(), "insert": text})
        }
        Patch::Text { path, patch: TextPatch::Delete { pos, len } } => {
            json!({"text": path, "pos": pos.chars(), "delete": len.chars()})
        }
        Patch::Mark { path, range, key, value } => {
            let value = value.clone().map_or_else(|| json!(null), |value| json!(plain(&value.into())));
            let (pos, end) = (range.start.chars(), range.end.chars());
            json!({"text": path, "pos": pos, "len": end - pos, "mark": key, "value": value})
        }
        Patch::List { path, index, removed, inserted } => {
            let inserted: Vec<_> = inserted.iter().filter_map(plain).collect();
            json!({"list": path, "index": index, "removed": removed, "inserted": inserted})
        }
        Patch::Tree { path, patch } => {
            let id = |dot: &crdt::Dot| dot.to_string();
            match patch {
                TreePatch::Create { node, parent, index, data } => {
                    let parent = parent.as_ref().map(id);
                    json!({"tree": path, "create": id(node), "parent": parent, "index": index, "data": plain(data)})
                }
                TreePatch::Move { node, parent, index } => {
                    json!({"tree": path, "move": id(node), "parent": parent.as_ref().map(id), "index": index})
                }
                TreePatch::Remove { node } => json!({"tree": path, "remove": id(node)}),
                _ => json!({"tree": path}),
            }
        }
        Patch::Value { path, value: Some(value) } => json!({"path": path, "value": plain(value)}),
        Patch::Value { path, value: None } => json!({"path": path, "removed": true}),
        _ => json!({}),
    }
}

#[cfg(test)]
mod tests {
    use json_patch::jsonptr::Pointer;

    use super::*;

    /// Unlike `Value::apply_patch`, this keeps empty containers, as Yjs and automerge do.
    fn apply(root: &mut Value, patch: &Patch) {
        let keys = Pointer::parse(patch.path()).unwrap().tokens().map(|key| key.decoded().into_owned());
        let mut keys = Vec::from_iter(keys);
        let removed_key = matches!(patch, Patch::Value { value: None, .. }).then(|| keys.pop().unwrap());
        let target = keys.into_iter().fold(root, |value, key| match value {
            Value::Map(map) => map.entry(key).or_insert(0.into()),
            Value::List(list) => &mut list[key.parse::<usize>().unwrap()],
            other => panic!("{other} has no key {key}"),
        });
        match (patch, target) {
            (Patch::Value { value: Some(value), .. }, target) => *target = value.clone(),
            (Patch::Value { .. }, Value::Map(map)) => drop(map.remove(&removed_key.unwrap()).unwrap()),
            (Patch::List { index, removed, inserted, .. }, Value::List(list)) => {
                drop(list.splice(*index..index + removed, inserted.iter().cloned()));
            }
            other => panic!("cannot apply {other:?}"),
        }
    }

    #[test]
    fn the_patches_between_two_values_lead_from_one_to_the_other() {
        let list = |items: &[i64]| Value::List(items.iter().map(|item| Value::from(*item)).collect());
        let map = |key: &str, value: &Value| Value::Map([(key.to_owned(), value.clone())].into());
        let mut parts =
            vec![list(&[]), list(&[1]), list(&[1, 1]), list(&[1, 2, 1]), list(&[2, 2, 3]), "a".into()];
        parts.extend(
            parts.clone().iter().flat_map(|part| [map("a/~b", part), Value::List(vec![part.clone()])]),
        );
        let values: Vec<Value> = parts.iter().flat_map(|part| [map("x", part), map("y", part)]).collect();
        for (old, new) in values.iter().flat_map(|old| values.iter().map(move |new| (old, new))) {
            let (mut value, patches) = (old.clone(), between(old, new));
            assert_eq!(patches.is_empty(), old == new);
            patches.iter().for_each(|patch| apply(&mut value, patch));
            assert_eq!(value, *new);
        }
    }
}
