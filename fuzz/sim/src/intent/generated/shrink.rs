//! Makes a failing script short, and describes it.

use serde_json::Value;

use super::action::{Action, Edit, Path, Way, parts, pointer, remove};
use super::schema::{FIELDS, Type, VARIANTS};
use super::{Script, Step};
use crate::intent::{Law, Violation};

type Simplification = Box<dyn Fn(&mut Script)>;

/// Takes one simplification after the other, as long as the script breaks the same law.
pub(super) fn shortest(mut script: Script, (law, mut detail): (Law, String)) -> Violation {
    let mut has_shrunk = true;
    while has_shrunk {
        has_shrunk = false;
        let mut all = simplifications(&script);
        let mut next = 0;
        while let Some(simplify) = all.get(next) {
            let mut candidate = script.clone();
            simplify(&mut candidate);
            match candidate.play() {
                Err((broken, found)) if broken == law => {
                    (script, detail) = (candidate, found);
                    all = simplifications(&script);
                    has_shrunk = true;
                }
                _ => next += 1,
            }
        }
    }
    Violation { law, detail, steps: describe(&script) }
}

/// Those that gain most come first.
fn simplifications(script: &Script) -> Vec<Simplification> {
    let mut all: Vec<Simplification> = Vec::new();
    for name in FIELDS.into_iter().filter(|name| !VARIANTS.contains(name)) {
        if without_field(&script.schema, name) != script.schema {
            all.push(Box::new(move |script| drop_field(script, name)));
        }
    }
    for index in (0..script.steps.len()).rev() {
        all.push(Box::new(move |script| _ = script.steps.remove(index)));
    }
    if script.is_initial {
        all.push(Box::new(|script| script.is_initial = false));
    }
    if script.has_structs {
        all.push(Box::new(|script| script.has_structs = false));
    }
    for path in members(&script.start) {
        all.push(Box::new(move |script| _ = remove(&mut script.start, &path)));
    }
    for (index, (_, step)) in script.steps.iter().enumerate() {
        let Step::Edit(actions) = step else { continue };
        for simpler in simpler_actions(actions) {
            all.push(Box::new(move |script| script.steps[index].1 = Step::Edit(simpler.clone())));
        }
    }
    all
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
        for path in action.edit.clone().value_mut().map(|value| members(value)).unwrap_or_default() {
            let mut simpler = action.clone();
            if let Some(value) = simpler.edit.value_mut() {
                remove(value, &path);
            }
            all.push(with(&[simpler]));
        }
    }
    all
}

/// The paths of the elements and keyed entries in a value.
fn members(value: &Value) -> Vec<Path> {
    let paths = parts(value).into_iter().map(|(path, _)| path);
    paths.filter(|path| path.last().is_some_and(|key| !FIELDS.contains(&key.as_str()))).collect()
}

fn without_field(ty: &Type, name: &str) -> Type {
    match ty {
        Type::List(part) => Type::List(without_field(part, name).into()),
        Type::Keyed(part) => Type::Keyed(without_field(part, name).into()),
        Type::Optional(part) => Type::Optional(without_field(part, name).into()),
        Type::Object { id, fields } => {
            let kept = fields.iter().filter(|(other, _)| *other != name);
            let fields = kept.map(|(other, field)| (*other, without_field(field, name).into())).collect();
            Type::Object { id: *id, fields }
        }
        leaf => leaf.clone(),
    }
}

fn drop_field(script: &mut Script, name: &str) {
    let strip = |value: &mut Value| {
        let found = parts(value).into_iter().map(|(path, _)| path);
        for path in Vec::from_iter(found.filter(|path| path.last().is_some_and(|key| key == name))) {
            remove(value, &path);
        }
    };
    script.schema = without_field(&script.schema, name);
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
