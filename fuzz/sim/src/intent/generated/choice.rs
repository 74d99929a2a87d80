//! [`Chooser`]: draws the next steps of a user from what that user sees.

use crdt_testkit::internal::Rng;
use serde_json::Value;

use super::action::{Action, Clipboard, Edit, Path, Way, parts, pointer};
use super::calls::Form;
use super::schema::{Fresh, Type, VARIANTS};
use super::{Script, Step};

pub(super) struct Chooser<'a> {
    pub(super) random: &'a mut Rng,
    pub(super) fresh: &'a mut Fresh,
    pub(super) script: &'a Script,
    pub(super) view: Value,
    pub(super) clipboard: Clipboard,
}

impl<'a> Chooser<'a> {
    pub(super) fn steps(&mut self) -> Vec<Step> {
        let Script { users, .. } = *self.script;
        match self.random.below(24) {
            0..=4 if users > 1 => vec![Step::Merge(self.random.below(users))],
            5 | 6 => vec![Step::Undo; 1 + self.random.below(3)],
            7 => vec![Step::Redo],
            8 | 9 => {
                let count = 1 + self.random.below(3);
                [vec![Step::Undo; count], vec![Step::Redo; count]].concat()
            }
            10 if self.random.one_in(3) => vec![Step::EmptyTrash],
            10 => vec![Step::Restore(self.random.below(2))],
            11 => {
                let form = self.random.one_of(&Form::ALL);
                vec![Step::Reload { form, is_new_session: self.random.one_in(2) }]
            }
            12 | 13 => self.drag().unwrap_or_default(),
            14..=16 => vec![self.transaction(2)],
            _ => vec![self.transaction(1)],
        }
    }

    fn transaction(&mut self, count: usize) -> Step {
        let mut actions = Vec::new();
        // Many draws find nothing to act on, such as a union in a schema without one.
        for _ in 0..8 * count {
            let Some(action) = self.action() else { continue };
            let Some((after, _)) = action.apply(&self.view, &mut self.clipboard) else { continue };
            self.view = after;
            actions.push(action);
            if actions.len() == count {
                break;
            }
        }
        Step::Edit(actions)
    }

    /// Moves a value with two writes, in either order.
    fn drag(&mut self) -> Option<Vec<Step>> {
        let (from, to) = self.journey()?;
        let cut = self.by_any_way(from.clone(), Edit::Cut);
        let actions = if self.random.one_in(2) {
            [cut, self.by_any_way(to, Edit::Paste)]
        } else {
            [self.by_any_way(to, Edit::Repeat(from)), cut]
        };
        Some(actions.map(|action| Step::Edit(vec![action])).into())
    }

    fn action(&mut self) -> Option<Action> {
        let (path, edit) = match self.random.below(20) {
            0..=3 => self.addition()?,
            4..=6 => (self.member()?, Edit::Cut),
            7 | 8 => {
                let (path, _) = self.part(|ty, _| *ty == Type::Plain)?;
                (path, Edit::Set(self.fresh.character()))
            }
            9 | 10 => {
                let (path, ty) = self.part(|ty, _| *ty != Type::Plain)?;
                (path, Edit::Set(self.fresh.value(ty, self.random)))
            }
            11..=13 => {
                let (path, ty) = self.part(|ty, _| matches!(ty, Type::Text | Type::Set | Type::Counter))?;
                let more = if *ty == Type::Counter { self.fresh.bit() } else { self.fresh.character() };
                (path, if self.random.one_in(6) { Edit::Take } else { Edit::Add(more) })
            }
            14 => {
                let (path, ty) = self.part(|ty, value| ty.is_union() && value.is_object())?;
                let variant = self.random.one_of(&VARIANTS);
                (path, Edit::Convert(variant, self.fresh.value(ty.part(variant)?, self.random)))
            }
            15..=17 => {
                let (from, to) = self.journey()?;
                (to, Edit::Move(from))
            }
            18 => {
                let (from, to) = self.journey()?;
                let suffix = format!("-{}", self.script.steps.len());
                return Some(Action { path: to, edit: Edit::Copy(from, suffix), way: Way::Direct });
            }
            _ if self.random.one_in(2) => {
                let (from, value) = self.clipboard.clone()?;
                (self.place_for(&from, &value)?, Edit::Paste)
            }
            // Another release of the app has a string in this field.
            _ => {
                let (path, _) = self.part(|ty, _| matches!(ty, Type::List(_) | Type::Keyed(_)))?;
                let edit = Edit::Set(self.fresh.character());
                if self.random.one_in(2) {
                    return Some(Action { path, edit, way: Way::Handle });
                }
                (path, edit)
            }
        };
        let mut action = self.by_any_way(path, edit);
        // Routes name records by their ids, so the ledger cannot follow one whose id is edited.
        if action.edits_in_place()
            && self.script.users > 1
            && let Some(id) = self.view.pointer(&pointer(&action.path)).and_then(|old| old.get("id"))
            && let Edit::Set(new) = &mut action.edit
        {
            new["id"] = id.clone();
        }
        Some(action)
    }

    fn by_any_way(&mut self, path: Path, edit: Edit) -> Action {
        // The value that is written has to hold all that the edit changes.
        let deepest = match &edit {
            Edit::Set(_) | Edit::Add(_) | Edit::Take | Edit::Convert(..) => path.len(),
            Edit::Move(from) => {
                let shared = path.iter().zip(from).take_while(|(a, b)| a == b).count();
                shared.min(path.len() - 1).min(from.len() - 1)
            }
            _ => path.len() - 1,
        };
        let depth = self.random.below(deepest + 1);
        let way = self.random.one_of(&[Way::Direct, Way::Direct, Way::Reconcile(depth), Way::Update(depth)]);
        Action { path, edit, way }
    }

    /// Any part below the root with a type and a value that are wanted.
    fn part(&mut self, is_wanted: impl Fn(&Type, &Value) -> bool) -> Option<(Path, &'a Type)> {
        let schema = &self.script.schema;
        let mut found = Vec::new();
        for (path, value) in parts(&self.view).into_iter().skip(1) {
            found.extend(schema.at(&path).filter(|ty| is_wanted(ty, value)).map(|ty| (path, ty)));
        }
        (!found.is_empty()).then(|| found.swap_remove(self.random.below(found.len())))
    }

    /// Any element of a list, or entry of a keyed collection.
    fn member(&mut self) -> Option<Path> {
        let (mut path, _) = self.part(|ty, value| is_collection(ty, value) && parts(value).len() > 1)?;
        let key = match self.view.pointer(&pointer(&path))? {
            Value::Object(entries) => entries.keys().nth(self.random.below(entries.len()))?.clone(),
            list => self.random.below(list.as_array()?.len()).to_string(),
        };
        path.push(key);
        Some(path)
    }

    fn addition(&mut self) -> Option<(Path, Edit)> {
        let (mut path, ty) = self.part(is_collection)?;
        let (key, value) = self.fresh.entry(ty.part("")?, self.random);
        path.push(self.index_for(&path, &value)?.unwrap_or(key));
        Some((path, Edit::Insert(value)))
    }

    /// A container in a collection, and another place of its type.
    fn journey(&mut self) -> Option<(Path, Path)> {
        let from = self.member()?;
        let value = self.view.pointer(&pointer(&from))?.clone();
        let is_container = !value.is_string() || *self.script.schema.at(&from)? == Type::Text;
        let to = self.place_for(&from, &value).filter(|_| is_container)?;
        Some((from, to))
    }

    fn place_for(&mut self, from: &Path, value: &Value) -> Option<Path> {
        let member = self.script.schema.at(from)?;
        let (mut path, _) = self.part(|ty, value| is_collection(ty, value) && ty.part("") == Some(member))?;
        let key = match value["id"].as_str() {
            Some(id) => id.to_owned(),
            None => self.fresh.name(self.random),
        };
        let is_reordering = from.starts_with(&path) && from.len() == path.len() + 1;
        let newcomer = if is_reordering { &Value::Null } else { value };
        path.push(self.index_for(&path, newcomer)?.unwrap_or(key));
        Some(path)
    }

    /// An index if the collection is a list, and `None` within if it is not. A list takes no second record with one id.
    fn index_for(&mut self, collection: &Path, newcomer: &Value) -> Option<Option<String>> {
        let Some(list) = self.view.pointer(&pointer(collection))?.as_array() else { return Some(None) };
        let is_taken = newcomer.get("id").is_some_and(|id| list.iter().any(|other| other["id"] == *id));
        (!is_taken).then(|| Some(self.random.below(list.len() + 1).to_string()))
    }
}

fn is_collection(ty: &Type, value: &Value) -> bool {
    matches!((ty, value), (Type::List(_), Value::Array(_)) | (Type::Keyed(_), Value::Object(_)))
}
