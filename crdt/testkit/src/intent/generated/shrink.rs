//! Makes a failing script short, and describes it.

use serde_json::Value;

use super::action::{Action, Edit, Way, parts, pointer, remove};
use super::schema::{FIELDS, Type};
use super::{Script, Step};
use crate::intent::{Law, Violation};

/// Takes one simplification after the other, as long as the script breaks the same law.
pub(super) fn shortest(mut script: Script, (law, mut detail): (Law, String)) -> Violation {
    let mut has_shrunk = true;
    while has_shrunk {
        has_shrunk = false;
        let mut next = 0;
        while let Some(candidate) = simplification(&script, next) {
            match candidate.play() {
                Err((broken, found)) if broken == law => {
                    (script, detail) = (candidate, found);
                    has_shrunk = true;
                }
                _ => next += 1,
            }
        }
    }
    Violation { law, detail, steps: describe(&script) }
}

/// The script with its `nth` simplification.
fn simplification(script: &Script, nth: usize) -> Option<Script> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Script)| {
        // Only the wanted one is built.
        all.push((all.len() == nth).then(|| {
            let mut simpler = script.clone();
            change(&mut simpler);
            simpler
        }));
    };
    for index in (0..script.steps.len()).rev() {
        add(&|script| _ = script.steps.remove(index));
    }
    if script.is_initial {
        add(&|script| script.is_initial = false);
    }
    if script.has_structs {
        add(&|script| script.has_structs = false);
    }
    for smaller in smaller_values(&script.start) {
        add(&|script| script.start = smaller.clone());
    }
    for name in &FIELDS[5..] {
        let without = without_field(&script.schema, name);
        if without != script.schema {
            add(&|script| drop_field(script, name, &without));
        }
    }
    for (index, (_, step)) in script.steps.iter().enumerate() {
        let Step::Edit(actions) = step else { continue };
        for simpler in simpler_actions(actions) {
            add(&|script| script.steps[index].1 = Step::Edit(simpler.clone()));
        }
    }
    all.into_iter().nth(nth)?
}

fn simpler_actions(actions: &[Action]) -> Vec<Vec<Action>> {
    let mut all = Vec::new();
    for (index, action) in actions.iter().enumerate() {
        let with = |simpler: &[Action]| [&actions[..index], simpler, &actions[index + 1..]].concat();
        if actions.len() > 1 {
            all.push(with(&[]));
        }
        if action.way != Way::Direct {
            all.push(with(&[Action { way: Way::Direct, ..action.clone() }]));
        }
        for smaller in action.edit.clone().value_mut().map(|value| smaller_values(value)).unwrap_or_default() {
            let mut simpler = action.clone();
            if let Some(value) = simpler.edit.value_mut() {
                *value = smaller;
            }
            all.push(with(&[simpler]));
        }
    }
    all
}

/// The value without each of its elements and keyed entries.
fn smaller_values(value: &Value) -> Vec<Value> {
    let mut all = Vec::new();
    for (path, _) in parts(value) {
        if path.last().is_some_and(|key| !FIELDS.contains(&key.as_str())) {
            let mut smaller = value.clone();
            remove(&mut smaller, &path);
            all.push(smaller);
        }
    }
    all
}

fn without_field(ty: &Type, name: &str) -> Type {
    match ty {
        Type::List(part) => Type::List(without_field(part, name).into()),
        Type::Keyed(part) => Type::Keyed(without_field(part, name).into()),
        Type::Optional(part) => Type::Optional(without_field(part, name).into()),
        Type::Object { has_id, fields } => {
            let kept = fields.iter().filter(|(other, _)| *other != name);
            let fields = kept.map(|(other, field)| (*other, without_field(field, name).into())).collect();
            Type::Object { has_id: *has_id, fields }
        }
        leaf => leaf.clone(),
    }
}

fn drop_field(script: &mut Script, name: &str, schema: &Type) {
    let strip = |value: &mut Value| {
        let found = parts(value).into_iter().map(|(path, _)| path);
        for path in Vec::from_iter(found.filter(|path| path.last().is_some_and(|key| key == name))) {
            remove(value, &path);
        }
    };
    script.schema = schema.clone();
    strip(&mut script.start);
    for (_, step) in &mut script.steps {
        let Step::Edit(actions) = step else { continue };
        for value in actions.iter_mut().filter_map(|action| action.edit.value_mut()) {
            strip(value);
        }
    }
}

impl Edit {
    fn value_mut(&mut self) -> Option<&mut Value> {
        match self {
            Edit::Set(value) | Edit::Insert(value) | Edit::Convert(_, value) => Some(value),
            _ => None,
        }
    }
}

fn describe(script: &Script) -> Vec<String> {
    let Script { mode, has_structs, is_initial, start, .. } = script;
    let app = if *has_structs { "structs" } else { "JSON" };
    let call = if *is_initial { "initializes" } else { "writes" };
    let mut lines = vec![format!("an app with {app} and a shape that is {mode:?} {call} {start}")];
    for (user, step) in &script.steps {
        let what = match step {
            Step::Edit(actions) => actions.iter().map(describe_action).collect::<Vec<_>>().join("; "),
            other => format!("{other:?}"),
        };
        lines.push(format!("user {user}: {what}"));
    }
    lines
}

fn describe_action(Action { path, edit, way }: &Action) -> String {
    let what = match edit {
        Edit::Set(value) => format!("Set {value}"),
        Edit::Insert(value) => format!("Insert {value}"),
        Edit::Add(value) => format!("Add {value}"),
        Edit::Convert(variant, value) => format!("Convert to {variant} with {value}"),
        Edit::Move(from) => format!("Move {}", pointer(from)),
        Edit::Repeat(from) => format!("Repeat {}", pointer(from)),
        Edit::Copy(from, _) => format!("Copy {}", pointer(from)),
        other => format!("{other:?}"),
    };
    format!("{what} at {} ({way:?})", pointer(path))
}
