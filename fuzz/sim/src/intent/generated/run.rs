//! [`Run`]: plays the steps of a script on documents, and checks the laws after each.

use std::rc::Rc;

use crdt_core::{ReplicaId, Replicated};
use crdt_doc::{Doc, MoveError, UndoManager, UndoOptions};
use serde_json::{Value, json};

use super::action::{Action, Clipboard, Edit, Path, Way, parts, pointer, remove};
use super::calls::{App, Form};
use super::ledger::{Knowledge, Ledger, Route, Sight, Token, ids, is_record, placed_tokens, route, tokens};
use super::schema::{Type, VARIANTS, read};
use super::{Script, Step};
use crate::intent::{Checked, Law, require, unreadable};

struct User {
    script: Rc<Script>,
    doc: Doc,
    undo: UndoManager,
    clipboard: Clipboard,
    /// The place at which the value on the clipboard was cut.
    cut_at: Route,
    knowledge: Knowledge,
    /// The values before the steps that can be undone, and after those that can be redone.
    past: Vec<Value>,
    future: Vec<Value>,
    /// The first law holds until a user receives the edits of another.
    is_alone: bool,
    /// What the document gave after its last change.
    sight: Rc<Sight>,
}

pub(super) struct Run {
    script: Rc<Script>,
    app: App,
    users: Vec<User>,
    ledger: Ledger,
    /// Emptying the trash cannot be undone, so the undo of another user may then leave a field without its value.
    was_emptied: bool,
    now: u64,
}

impl Run {
    pub(super) fn start(script: &Script) -> Result<Run, (Law, String)> {
        let script = Rc::new(Script { steps: Vec::new(), ..script.clone() });
        let app = App { shape: script.schema.shape(script.mode), has_structs: script.has_structs };
        let mut ledger = Ledger::default();
        let mut knowledge = Knowledge::default();
        ledger.note_wish(&mut knowledge, &Value::Null, &script.start);

        let mut first = Doc::new(ReplicaId::from_u128(100));
        if !script.is_initial {
            first.transact(1, |tx| app.reconcile(tx, "", &script.start)).map_err(unreadable)?;
        }
        let mut users = Vec::new();
        for number in 1..=script.users {
            let mut doc = first.fork(ReplicaId::from_u128(number as u128));
            if script.is_initial {
                app.initialize(&mut doc, &script.start).map_err(unreadable)?;
            }
            let mut user = User {
                sight: Rc::default(),
                script: Rc::clone(&script),
                undo: UndoManager::new(&mut doc, UndoOptions::default()),
                doc,
                clipboard: None,
                cut_at: Route::new(),
                knowledge: knowledge.clone(),
                past: Vec::new(),
                future: Vec::new(),
                is_alone: true,
            };
            user.look();
            user.expect(&script.start, "the start")?;
            users.push(user);
        }
        Ok(Run { script, app, users, ledger, was_emptied: false, now: 1_000 })
    }

    /// What a user chooses the next action from.
    pub(super) fn desk(&self, user: usize) -> (Value, Clipboard) {
        (self.users[user].sight.value.clone(), self.users[user].clipboard.clone())
    }

    pub(super) fn step(&mut self, index: usize, step: &Step) -> Checked {
        self.now += 1_000;
        let before = self.users[index].sight();
        let user = &mut self.users[index];
        let steps = user.undo.undo_steps(&mut user.doc);
        match step {
            Step::Merge(from) => return self.merge(index, *from),
            Step::Reload { form, is_new_session } => return self.reload(index, *form, *is_new_session),
            Step::Undo => return self.travel(index, true),
            Step::Redo => return self.travel(index, false),
            Step::Edit(actions) => self.edit(index, actions)?,
            Step::Restore(nth) => user.restore(*nth, self.now)?,
            Step::EmptyTrash => {
                user.doc.transact(self.now, |tx| tx.empty_trash(u64::MAX));
                user.look();
                user.expect(&before.value, "emptying the trash")?;
                // Emptying cannot be undone, so the steps that need the trash are void.
                user.forget_steps();
                self.was_emptied = true;
            }
        }

        let user = &mut self.users[index];
        if user.undo.undo_steps(&mut user.doc) > steps {
            user.past.push(before.value.clone());
            user.future.clear();
        } else {
            user.expect(&before.value, "a step that cannot be undone")?;
        }
        self.account(index, &before)
    }

    /// Lets all users receive everything.
    pub(super) fn finish(&mut self) -> Checked {
        for other in 1..self.users.len() {
            self.merge(0, other)?;
        }
        for other in 1..self.users.len() {
            self.merge(other, 0)?;
            let (ours, theirs) = (self.users[0].sight().to_string(), self.users[other].sight().to_string());
            require(ours == theirs, Law::StaysReadable, || {
                format!("one replica has {ours}, and another {theirs}")
            })?;
        }
        Ok(())
    }

    fn edit(&mut self, index: usize, actions: &[Action]) -> Checked {
        let open = self.users[index].doc.begin_transaction("", self.now);
        for action in actions {
            let user = &mut self.users[index];
            let before = user.sight();
            let Some((after, written)) = user.apply(action, &before.value) else { continue };
            self.note(index, action, &before, (&after, &written));

            let user = &mut self.users[index];
            self.app.make(&mut user.doc, &open, action, (&after, &written)).map_err(unreadable)?;
            user.look();
            user.expect(&after, "the edit")?;
            let sight = user.sight();
            self.ledger.note_removals(&mut user.knowledge, &before, &sight);
            let new = after.pointer(&pointer(&written)).unwrap_or(&Value::Null);
            if ids(new).iter().any(|(_, id)| before.holders_of(id) > 0) {
                self.ledger.allow_late_edits(&mut user.knowledge, new, &sight.value);
            }
            if self.script.mode.is_declared() && !action.edits_in_place() {
                sight.check_trash(&before.value, &after)?;
            }
        }
        open.commit(&mut self.users[index].doc);
        Ok(())
    }

    /// Tells the ledger what an action is meant to do.
    fn note(&mut self, index: usize, action: &Action, before: &Sight, (after, written): (&Value, &Path)) {
        let (ledger, user) = (&mut self.ledger, &mut self.users[index]);
        ledger.note_wish(&mut user.knowledge, &before.value, after);
        let new = after.pointer(&pointer(written)).unwrap_or(&Value::Null);
        let source = match &action.edit {
            Edit::Cut => {
                user.cut_at = route(&before.value, &action.path);
                return;
            }
            Edit::Add(_) | Edit::Take => return,
            Edit::Copy(..) => return ledger.allow_copy(new),
            Edit::Move(from) | Edit::Repeat(from) => Some((route(&before.value, from), from.clone())),
            Edit::Paste => user.clipboard.as_ref().map(|(from, _)| (user.cut_at.clone(), from.clone())),
            // Without an id, another variant is another value.
            Edit::Convert(..) if new.get("id").is_none() => {
                ledger.allow_copy(new);
                None
            }
            Edit::Set(_) | Edit::Insert(_) | Edit::Convert(..) => None,
        };
        if let Some((route_before, from)) = source {
            ledger.allow_move(route_before, route(after, written));
            let is_named =
                |id: &str| before.holders_of(id) == 1 && is_record(&from, id) && is_record(written, id);
            let is_move = match action.edit {
                Edit::Move(_) if action.way == Way::Direct => return,
                Edit::Move(_) => new["id"].as_str().is_some_and(is_named),
                _ => false,
            };
            if !is_move {
                ledger.allow_copy(new);
            }
        }
        ledger.allow_returns(before, after, written);
        let has_bits = |value: &Value| tokens(value).iter().any(|token| matches!(token, Token::Bit(_)));
        let old = before.value.pointer(&pointer(&action.path)).unwrap_or(&Value::Null);
        if has_bits(old) || has_bits(new) || has_bits(&before.trash) {
            ledger.allow_differences();
        }
    }

    fn travel(&mut self, index: usize, is_undo: bool) -> Checked {
        let user = &mut self.users[index];
        let before = user.sight();
        let (has_step, from, to) = if is_undo {
            (user.undo.undo(&mut user.doc, self.now), &mut user.past, &mut user.future)
        } else {
            (user.undo.redo(&mut user.doc, self.now), &mut user.future, &mut user.past)
        };
        let wanted = from.pop();
        require(has_step == wanted.is_some(), Law::PlainData, || "the number of undo steps is wrong".into())?;
        if let Some(wanted) = wanted {
            to.push(before.value.clone());
            user.look();
            self.ledger.allow_restoring(&before, &user.sight.value);
            user.expect(&wanted, if is_undo { "the undo" } else { "the redo" })?;
        }
        self.account(index, &before)
    }

    fn reload(&mut self, index: usize, form: Form, is_new_session: bool) -> Checked {
        let user = &mut self.users[index];
        let before = user.sight();
        let author = if is_new_session { ReplicaId::from_u128(self.now.into()) } else { user.doc.author() };
        user.undo.pause(&mut user.doc);
        user.doc = form.reload(&user.doc, author).map_err(unreadable)?;
        user.look();
        let (old, new) = (before.to_string(), user.sight().to_string());
        require(old == new, Law::PlainData, || format!("loading gives {new} instead of {old}"))?;

        if is_new_session {
            // An app passes its initial content at every start.
            if self.script.is_initial {
                self.app.initialize(&mut user.doc, &self.script.start).map_err(unreadable)?;
                user.look();
            }
            user.undo = UndoManager::new(&mut user.doc, UndoOptions::default());
            user.forget_steps();
        } else {
            user.undo.resume(&mut user.doc);
        }
        user.expect(&before.value, "starting again")?;
        self.check(index)
    }

    fn merge(&mut self, to: usize, from: usize) -> Checked {
        let delta = self.users[from].doc.delta_since(self.users[to].doc.version());
        let knowledge = self.users[from].knowledge.clone();
        let user = &mut self.users[to];
        let version = user.doc.version().clone();
        user.doc.apply(&delta).map_err(unreadable)?;
        if *user.doc.version() != version {
            user.is_alone = false;
            user.look();
        }
        user.knowledge.receive(&knowledge);
        self.check(to)
    }

    /// Notes what a user's step has removed, and checks what is left.
    fn account(&mut self, index: usize, before: &Sight) -> Checked {
        let user = &mut self.users[index];
        let after = user.sight();
        self.ledger.note_removals(&mut user.knowledge, before, &after);
        self.check(index)
    }

    fn check(&self, index: usize) -> Checked {
        // With one user, the first law says more.
        if self.users[index].is_alone {
            return Ok(());
        }
        let sight = self.users[index].sight();
        for (path, part) in parts(&sight.value) {
            let Some(ty) = self.script.schema.at(&path) else { continue };
            require(
                fits(ty, part, self.script.has_structs) || self.was_emptied && part.is_object(),
                Law::NothingIsInvented,
                || format!("nobody wrote {part} at {path:?} in {sight}"),
            )?;
        }
        self.ledger.check(&self.users[index].knowledge, &sight)
    }
}

impl User {
    fn sight(&self) -> Rc<Sight> {
        Rc::clone(&self.sight)
    }

    /// Reads the document after a change.
    fn look(&mut self) {
        let trash = self.doc.trash().into_iter().map(|entry| json!(entry.value));
        let mut conflicts = Vec::new();
        let listed = if self.is_alone { Vec::new() } else { self.doc.conflicts() };
        for loser in listed.into_iter().flat_map(|conflict| conflict.losers) {
            // A map or list is reported as a string of JSON.
            let value = json!(loser.value);
            let container = value.as_str().and_then(|text| serde_json::from_str(text).ok());
            conflicts.push(container.unwrap_or(value));
        }
        let stored = json!(self.doc.value());
        let value = read(stored.clone());
        let has_structs = self.script.has_structs;
        self.sight = Rc::new(Sight {
            value,
            stored,
            has_structs,
            trash: trash.collect(),
            conflicts: conflicts.into(),
        });
    }

    fn expect(&self, wanted: &Value, step: &str) -> Checked {
        let shown = &self.sight.value;
        let is_right = self.script.schema.known(shown) == self.script.schema.known(wanted);
        require(!self.is_alone || is_right, Law::PlainData, || {
            format!("{step} gives {shown} instead of {wanted}")
        })
    }

    fn forget_steps(&mut self) {
        self.undo.clear(&mut self.doc);
        self.past.clear();
        self.future.clear();
    }

    /// What an action does to plain data, unless it does not fit the value or the schema.
    fn apply(&mut self, action: &Action, before: &Value) -> Option<(Value, Path)> {
        let schema = &self.script.schema;
        if let (Edit::Paste, Some((from, _))) = (&action.edit, &self.clipboard) {
            (schema.at(from) == schema.at(&action.path)).then_some(())?;
        }
        if let Edit::Move(from) = &action.edit {
            // A text of the initial content is a plain string until its first edit.
            let may_be_text = *schema.at(from)? == Type::Text && !self.script.is_initial;
            let is_plain = before.pointer(&pointer(from))?.is_string() && !may_be_text;
            (!is_plain).then_some(())?;
        }
        action.apply(before, &mut self.clipboard)
    }

    fn restore(&mut self, nth: usize, now: u64) -> Checked {
        let Some(entry) = self.doc.trash().into_iter().nth(nth) else { return Ok(()) };
        let before = self.sight.value.clone();
        match self.doc.transact(now, |tx| tx.restore_from_trash(&entry.id)) {
            Err(MoveError::NoOrigin) => return self.expect(&before, "a refused restore"),
            result => result.map_err(unreadable)?,
        }
        self.look();
        if !self.is_alone {
            return Ok(());
        }
        // The entry is back as it was listed, and nothing else has changed.
        let mut rest = json!(self.doc.value());
        let place = self.doc.locate(&entry.id).unwrap_or_default();
        let path: Path = place.split('/').skip(1).map(str::to_owned).collect();
        let restored = remove(&mut rest, &path);
        // It may have taken the place of a null, and brings back its list if an undo has removed that.
        let is_right =
            restored == Some(json!(entry.value)) && placed_tokens(&read(rest)) == placed_tokens(&before);
        require(is_right, Law::PlainData, || {
            format!("restoring {} in {before} gives {}", entry.value, self.sight.value)
        })
    }
}

/// Whether an app can have written a value at a place of this type. Its parts are checked by themselves.
fn fits(ty: &Type, value: &Value, has_structs: bool) -> bool {
    match ty {
        Type::Plain | Type::Text => value.is_string(),
        Type::Counter => value.is_i64(),
        Type::Set => value.is_array(),
        // Another release may have a string here.
        Type::List(_) => value.is_array() || value.is_string(),
        Type::Keyed(_) => value.is_object() || value.is_string(),
        Type::Optional(object) => value.is_null() || fits(object, value, has_structs),
        // A document cannot tell such an object from a collection, whose entries come and go by themselves.
        Type::Object { id: None, .. } if !has_structs => value.is_object(),
        Type::Object { id, fields } => {
            // The undo of another user may remove the field of a variant, which the app then reports as unreadable.
            let is_needed = |name: &&str| !VARIANTS.contains(name);
            let mut names = fields.iter().map(|(name, _)| *name).filter(is_needed).chain(id.map(|_| "id"));
            names.all(|name| value.get(name).is_some())
        }
    }
}
