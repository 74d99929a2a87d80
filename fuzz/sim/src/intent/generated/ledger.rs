//! [`Ledger`]: the oracle for what may vanish and what may be shown. It sees only JSON.
//!
//! Every written value is a [`Token`] that is written once. Its place is a [`Route`], which names list elements by their
//! ids. The documented rules that the oracle knows are the methods that start with `allow`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::action::{Path, parts, pointer};
use super::schema::{FIELDS, FIRST_CHARACTER, VARIANTS};
use crate::intent::{Checked, Law, require};

/// A character of a string, or a bit of a counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Token {
    Character(char),
    Bit(u32),
}

/// Such as `/rooms/#attic/answers/#alarm/result`.
pub(super) type Route = String;

/// No schema is deeper than this.
const MAX_DEPTH: usize = 12;

/// What an app can get from a document.
#[derive(Default)]
pub(super) struct Sight {
    pub(super) value: Value,
    /// The same with the fields of earlier variants, which a struct leaves in the document.
    pub(super) stored: Value,
    /// An app with JSON sees those fields too.
    pub(super) has_structs: bool,
    pub(super) trash: Value,
    pub(super) conflicts: Value,
}

/// What one user has received.
#[derive(Clone, Default)]
pub(super) struct Knowledge {
    written: BTreeSet<Token>,
    /// Each value that an edit has removed after seeing it, with the number of that edit.
    removed: BTreeSet<(Token, usize)>,
}

impl Knowledge {
    pub(super) fn receive(&mut self, other: &Knowledge) {
        self.written.extend(&other.written);
        self.removed.extend(&other.removed);
    }
}

#[derive(Default)]
pub(super) struct Ledger {
    /// The places at which users have put each value.
    places: BTreeMap<Token, BTreeSet<Route>>,
    /// The places at which each id has been.
    holders: BTreeMap<String, BTreeSet<Route>>,
    /// The places between which a record has moved, in both directions.
    moves: BTreeSet<(Route, Route)>,
    /// How often each value has been written again.
    copies: BTreeMap<Token, usize>,
    has_differences: bool,
    edits: usize,
}

impl Ledger {
    /// Notes that a user wants `after` in place of `before`.
    pub(super) fn note_wish(&mut self, user: &mut Knowledge, before: &Value, after: &Value) {
        let old = tokens(before);
        user.written.extend(tokens(after).difference(&old));
        for (token, route) in placed_tokens(after) {
            self.places.entry(token).or_default().insert(route);
        }
        for (path, id) in ids(after) {
            self.holders.entry(id.to_owned()).or_default().insert(route(after, &path));
        }
    }

    /// Notes what an edit, an undo or a redo has removed from the sight of its user.
    pub(super) fn note_removals(&mut self, user: &mut Knowledge, before: &Sight, after: &Sight) {
        self.edits += 1;
        // A copy has the values of its original, so it counts if there are fewer of one.
        let (old, new) = (counts(&before.value), counts(&after.value));
        let is_rarer = |token: &Token| new.get(token) < old.get(token);
        let hidden: BTreeSet<Token> = old.keys().copied().filter(is_rarer).collect();
        let dropped = &before.tokens() - &after.tokens();
        user.removed.extend(hidden.union(&dropped).map(|token| (*token, self.edits)));
    }

    /// A record that moves takes concurrent edits with it.
    pub(super) fn allow_move(&mut self, from: Route, to: Route) {
        self.moves.insert((to.clone(), from.clone()));
        self.moves.insert((from, to));
    }

    /// If only one record of a type has an id, writing that id names this record. The trash counts if none is shown.
    pub(super) fn allow_returns(&mut self, before: &Sight, after: &Value, written: &Path) {
        for (path, id) in ids(after) {
            let record = after.pointer(&pointer(&path)).unwrap_or(&Value::Null);
            let (shown, trashed) = (namesakes(&before.value, record), namesakes(&before.trash, record));
            if path.starts_with(written) && (shown == 1 || shown + trashed <= 1) {
                for earlier in self.holders.get(id).cloned().unwrap_or_default() {
                    self.allow_move(earlier, route(after, &path));
                }
            }
        }
    }

    /// A value that is written again, other than as a record that moves, is a copy.
    pub(super) fn allow_copy(&mut self, value: &Value) {
        for (token, _) in placed_tokens(value) {
            *self.copies.entry(token).or_default() += 1;
        }
    }

    /// An undo writes deleted characters again, so two users who have deleted the same ones may both do that.
    pub(super) fn allow_restoring(&mut self, before: &Sight, after: &Value) {
        let kept = &tokens(&before.value) | &tokens(&before.trash);
        for token in tokens(after).difference(&kept) {
            *self.copies.entry(*token).or_default() += 1;
        }
    }

    /// A record that comes back from the trash keeps the fields that others have edited since its deletion.
    pub(super) fn allow_late_edits(&mut self, user: &mut Knowledge, wanted: &Value, shown: &Value) {
        self.edits += 1;
        user.removed.extend((&tokens(wanted) - &tokens(shown)).into_iter().map(|token| (token, self.edits)));
    }

    /// A number that is written over a counter counts as its difference, so two users may subtract the same.
    pub(super) fn allow_differences(&mut self) {
        self.has_differences = true;
    }

    pub(super) fn check(&self, user: &Knowledge, sight: &Sight) -> Checked {
        let is_checked = |token: &Token| !(self.has_differences && matches!(token, Token::Bit(_)));
        let removed: BTreeSet<Token> = user.removed.iter().map(|(token, _)| *token).collect();
        let missing = &(&user.written - &removed) - &sight.tokens();
        if let Some(token) = missing.into_iter().find(is_checked) {
            return Err((Law::NothingVanishes, format!("{token:?} is gone from {sight}")));
        }

        let mut counts = BTreeMap::<Token, usize>::new();
        for (token, route) in placed_tokens(&sight.value).into_iter().filter(|(token, _)| is_checked(token)) {
            let count = counts.entry(token).or_default();
            *count += 1;
            let allowed =
                usize::from(self.places.contains_key(&token)) + self.copies.get(&token).unwrap_or(&0);
            require(*count <= allowed, Law::NothingIsInvented, || {
                format!("{token:?} is too often in {sight}")
            })?;
            let detail = || {
                format!("{token:?} was written at {:?}, and is at {route} in {sight}", self.places[&token])
            };
            require(self.may_be_at(token, &route), Law::EditStaysOnItsRecord, detail)?;
        }
        Ok(())
    }

    /// Whether moves lead from a place of a value to a route.
    fn may_be_at(&self, token: Token, route: &Route) -> bool {
        let Some(places) = self.places.get(&token) else { return false };
        let mut reached = BTreeSet::from([route.clone()]);
        let mut pending = vec![route.clone()];
        while let Some(route) = pending.pop() {
            if places.contains(&route) {
                return true;
            }
            for (from, to) in &self.moves {
                let Some(rest) = route.strip_prefix(from) else { continue };
                let next = format!("{to}{rest}");
                if (rest.is_empty() || rest.starts_with('/'))
                    && next.matches('/').count() <= MAX_DEPTH
                    && reached.insert(next.clone())
                {
                    pending.push(next);
                }
            }
        }
        false
    }
}

impl Sight {
    fn tokens(&self) -> BTreeSet<Token> {
        let readable = if self.has_structs { &self.value } else { &self.stored };
        [readable, &self.trash, &self.conflicts].into_iter().flat_map(tokens).collect()
    }

    /// How many objects have an id, in the value and in the trash.
    pub(super) fn holders_of(&self, id: &str) -> usize {
        [&self.value, &self.trash].into_iter().flat_map(ids).filter(|(_, other)| *other == id).count()
    }

    /// Checks that each record which an edit has removed is in the trash, or has been written again.
    pub(super) fn check_trash(&self, before: &Value, wanted: &Value) -> Checked {
        let rewritten: Vec<&str> = ids(wanted).into_iter().map(|(_, id)| id).collect();
        let kept = &(&tokens(&self.trash) | &tokens(&self.stored)) | &tokens(wanted);
        for (path, id) in ids(before).into_iter().filter(|(_, id)| !rewritten.contains(id)) {
            let Some(record) = before.pointer(&pointer(&path)).filter(|_| is_record(&path, id)) else {
                continue;
            };
            let is_kept = tokens(&record["title"]).is_subset(&kept);
            require(is_kept, Law::NothingVanishes, || format!("{record} has skipped the trash in {self}"))?;
        }
        Ok(())
    }
}

impl std::fmt::Display for Sight {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, with the trash {} and the conflicts {}", self.value, self.trash, self.conflicts)
    }
}

/// How many records in a value have the id and the fields of one.
fn namesakes(value: &Value, record: &Value) -> usize {
    let has_field = |record: &Value, name: &str| VARIANTS.contains(&name) || record.get(name).is_some();
    let is_alike =
        |other: &Value| FIELDS.iter().all(|name| has_field(other, name) == has_field(record, name));
    let id = record["id"].as_str().unwrap_or_default();
    let holders = parts(value).into_iter().filter(|(path, other)| other["id"] == id && is_record(path, id));
    holders.filter(|(_, other)| is_alike(other)).count()
}

/// An object with an id is a record if it is in a list, or under that id.
pub(super) fn is_record(path: &[String], id: &str) -> bool {
    path.last().is_some_and(|key| key == id || key.parse::<usize>().is_ok())
}

pub(super) fn ids(value: &Value) -> Vec<(Path, &str)> {
    parts(value).into_iter().filter_map(|(path, part)| Some((path, part.get("id")?.as_str()?))).collect()
}

pub(super) fn route(root: &Value, path: &[String]) -> Route {
    let mut route = Route::new();
    let mut part = root;
    for key in path {
        route.push('/');
        if part.is_array() {
            part = &part[key.parse().unwrap_or(usize::MAX)];
        } else {
            part = &part[key];
            route.push_str(key);
        }
        if let Some(id) = part["id"].as_str() {
            route.push('#');
            route.push_str(id);
        }
    }
    route
}

pub(super) fn tokens(value: &Value) -> BTreeSet<Token> {
    parts(value).into_iter().flat_map(|(_, part)| tokens_of_scalar(part)).collect()
}

fn counts(value: &Value) -> BTreeMap<Token, usize> {
    let mut counts = BTreeMap::new();
    for token in parts(value).into_iter().flat_map(|(_, part)| tokens_of_scalar(part)) {
        *counts.entry(token).or_default() += 1;
    }
    counts
}

pub(super) fn placed_tokens(value: &Value) -> Vec<(Token, Route)> {
    let mut placed = Vec::new();
    for (path, part) in parts(value) {
        placed.extend(tokens_of_scalar(part).into_iter().map(|token| (token, route(value, &path))));
    }
    placed
}

fn tokens_of_scalar(value: &Value) -> Vec<Token> {
    if let Some(count) = value.as_i64() {
        return (0..i64::BITS).filter(|bit| count >> bit & 1 == 1).map(Token::Bit).collect();
    }
    let characters = value.as_str().unwrap_or_default().chars();
    characters.filter(|character| u32::from(*character) >= FIRST_CHARACTER).map(Token::Character).collect()
}
