//! The fourth law: a typed write changes only what the app has changed.
//!
//! Two releases of an app edit one document. Each action is made twice: on the value that a release has read, which it
//! then saves, and directly on the stored JSON, which is the oracle. `js/tests/releases.test.mjs` does the same.

mod types;

use crdt::doc::{Overlap, Shape, UndoManager, UndoOptions};
use crdt::{Doc, ReplicaId};
use serde_json::{Value as Json, json};

use self::types::{Board, CHOICES, RELEASE, Type, draw_releases};
use crate::support::Dice;

/// A field of the record with an id. The board has the empty id.
#[derive(Clone, PartialEq, Debug)]
struct Place(String, &'static str);

#[derive(Clone, Debug)]
enum Action {
    /// Types into a text, adds to a counter or a set, and replaces anything else.
    Edit(Place, Type, Json),
    Add(Place, Json),
    Remove(String),
    Drag(String, Place),
}

fn find<'a>(value: &'a mut Json, id: &str) -> Option<&'a mut Json> {
    if id.is_empty() || value["id"] == id {
        return Some(value);
    }
    match value {
        Json::Array(items) => items.iter_mut().find_map(|item| find(item, id)),
        Json::Object(entries) => entries.values_mut().find_map(|entry| find(entry, id)),
        _ => None,
    }
}

fn take(value: &mut Json, id: &str) -> Option<Json> {
    match value {
        Json::Array(items) => match items.iter().position(|item| item["id"] == id) {
            Some(index) => Some(items.remove(index)),
            None => items.iter_mut().find_map(|item| take(item, id)),
        },
        Json::Object(entries) => {
            entries.remove(id).or_else(|| entries.values_mut().find_map(|it| take(it, id)))
        }
        _ => None,
    }
}

impl Action {
    /// The records that the action needs.
    fn ids(&self) -> Vec<&str> {
        match self {
            Action::Edit(Place(id, _), ..) | Action::Add(Place(id, _), _) | Action::Remove(id) => vec![id],
            Action::Drag(id, Place(owner, _)) => vec![id, owner],
        }
    }

    fn apply(&self, board: &mut Json) {
        match self {
            Action::Edit(Place(id, name), ty, new) => {
                let field = &mut find(board, id).unwrap()[name];
                match (ty, field) {
                    (Type::Text, Json::String(text)) => text.push_str(new.as_str().unwrap()),
                    (Type::Counter, Json::Number(n)) => {
                        *n = (n.as_i64().unwrap() + new.as_i64().unwrap()).into()
                    }
                    (Type::Tags, Json::Array(tags)) => {
                        tags.retain(Json::is_string);
                        tags.push(new[0].clone())
                    }
                    (_, field) => *field = new.clone(),
                }
            }
            Action::Add(Place(_, "archive"), card) => {
                board["archive"][card["id"].as_str().unwrap()] = card.clone()
            }
            Action::Add(Place(id, name), record) => match &mut find(board, id).unwrap()[name] {
                Json::Array(records) => records.push(record.clone()),
                other => *other = json!([record]),
            },
            Action::Remove(id) => _ = take(board, id).unwrap(),
            Action::Drag(id, place) => Action::Add(place.clone(), take(board, id).unwrap()).apply(board),
        }
    }
}

/// Leaves out what a document need not store, and the order of lists, which is checked as each release reads it.
fn normal(value: &Json) -> Json {
    match value {
        Json::Array(items) => {
            let mut items = Vec::from_iter(items.iter().map(normal));
            items.sort_by_key(Json::to_string);
            items.into()
        }
        Json::Object(entries) => {
            let entries = entries.iter().map(|(key, entry)| (key.clone(), normal(entry)));
            entries.filter(|(_, entry)| ![json!([]), json!({})].contains(entry)).collect()
        }
        _ => value.clone(),
    }
}

struct Run {
    random: Dice,
    releases: [Type; 2],
    doc: Doc,
    oracle: Json,
    /// Counts the written values, so that each is new.
    count: u64,
    log: Vec<String>,
}

impl Run {
    fn shape(&self, release: usize) -> Shape {
        RELEASE.set(self.releases[release].clone());
        self.releases[release].add_rules(Shape::new().declared().hide_unfit(), "")
    }

    fn read(&self, release: usize) -> Json {
        self.shape(release);
        self.doc.get("/board").unwrap().hydrate_fitting::<Board>().unwrap().0.0
    }

    fn update(&mut self, release: usize, action: &Action) {
        let shape = self.shape(release);
        let change = |board: &mut Board| action.apply(&mut board.0);
        self.doc.transact(self.count, |tx| tx.update_with("/board", &shape, change)).unwrap();
    }

    fn value(&mut self, ty: &Type) -> Json {
        self.count += 1;
        let word = format!("w{:04}.", self.count);
        match ty {
            Type::Plain | Type::Text => json!(word),
            Type::Number | Type::Counter => json!(self.count),
            Type::Tags => json!([word]),
            Type::Choice { known, .. } => match self.random.below(*known) {
                2 => json!({CHOICES[2]: {"votes": self.count}}),
                choice => json!(CHOICES[choice]),
            },
            Type::List(part) => (0..self.random.below(3)).map(|_| self.value(part)).collect(),
            _ => {
                let id = json!(format!("0b1f7c52-6f0e-4c1d-9a53-{:04}", self.count));
                let mut record: Json = ty.fields().iter().map(|it| (it.name, self.value(&it.ty))).collect();
                record["id"] = id;
                record
            }
        }
    }

    /// An action that changes what a release sees.
    fn draw(&mut self, release: usize, view: &Json) -> Action {
        let mut fields = Vec::new();
        collect_fields(&self.releases[release], view, &mut fields);
        loop {
            let (place, ty, old) = fields[self.random.below(fields.len())].clone();
            let (Type::List(part) | Type::Keyed(part)) = &ty else {
                let new = self.value(&ty);
                if new == old {
                    continue;
                }
                return Action::Edit(place, ty, new);
            };
            let records = old
                .as_array()
                .cloned()
                .unwrap_or_else(|| old.as_object().unwrap().values().cloned().collect());
            if records.is_empty() || self.random.below(3) == 0 {
                return Action::Add(place, self.value(part));
            }
            let id = records[self.random.below(records.len())]["id"].as_str().unwrap().to_owned();
            let is_destination =
                |other: &Place| *other != place && (other.1 == "items") == (place.1 == "items");
            let others = fields.iter().filter(|(other, ty, _)| {
                matches!(ty, Type::List(_) | Type::Keyed(_)) && is_destination(other)
            });
            return match others.cycle().nth(self.random.below(9)) {
                Some((other, ..)) if self.random.below(4) > 0 => Action::Drag(id, other.clone()),
                _ => Action::Remove(id),
            };
        }
    }

    /// One user edits, and drags in one update or two.
    fn edit(&mut self, release: usize) -> Action {
        let mut view = self.read(release);
        let action = self.draw(release, &view);
        let way = self.random.below(3);
        self.log.push(format!("release {release}, way {way}: {action:?}"));
        match &action {
            Action::Drag(id, place) if way > 0 => {
                let paste = Action::Add(place.clone(), find(&mut view, id).unwrap().clone());
                if way == 1 {
                    self.update(release, &Action::Remove(id.clone()));
                    self.update(release, &paste);
                } else {
                    let (shape, mut dragged) = (self.shape(release), view.clone());
                    action.apply(&mut dragged);
                    self.update(release, &paste);
                    self.doc
                        .transact(self.count, |tx| {
                            tx.update_with("/board", &shape, |it: &mut Board| it.0 = dragged)
                        })
                        .unwrap();
                }
            }
            _ => self.update(release, &action),
        }
        action.apply(&mut view);
        action.apply(&mut self.oracle);
        self.expect(self.read(release) == view, "the release does not read what it has written");
        action
    }

    /// One user opens a form, another edits, and the first one saves.
    fn save_form(&mut self, release: usize, colleague: usize) {
        let base = self.read(release);
        let mine = self.draw(release, &base);
        let mut earlier = self.oracle.clone();
        let theirs = self.edit(colleague);
        let mut now = self.read(release);
        let mut survivor = None;
        let has_same_field = match (&mine, &theirs) {
            // The oracle has no rule for two edits of one field as two types, or for one inside a variant.
            (Action::Edit(a, ty, new), Action::Edit(b, other, _))
                if a == b && (ty != other || new.is_object()) =>
            {
                return;
            }
            (Action::Edit(a, _, new), Action::Edit(b, _, other)) => a == b && new != other,
            // A form cannot tell that the colleague's drag came first, and so leaves such a record where it was.
            (Action::Remove(id), Action::Drag(_, Place(owner, _))) if id == owner => return,
            // A record that is dragged out of a deleted one survives.
            (Action::Drag(id, _), Action::Remove(owner)) if id != owner && find(&mut now, id).is_none() => {
                survivor = find(&mut earlier, id).cloned();
                false
            }
            (Action::Drag(id, _), Action::Edit(..)) if find(&mut now, id).is_none() => return,
            _ => false,
        };
        self.log.push(format!("release {release} saves a form: {mine:?}"));
        let mut edited = base.clone();
        mine.apply(&mut edited);

        let mut options = UndoOptions::default();
        options.capture_timeout_ms = 0;
        let (mut undo, before) = (UndoManager::new(&mut self.doc, options), self.stored());
        let (shape, base, edited) = (self.shape(release), Board(base), Board(edited));
        let overlaps: Vec<Overlap> =
            self.doc.transact(self.count, |tx| tx.update_from("/board", &shape, &base, &edited)).unwrap();
        let is_possible = mine.ids().iter().all(|id| find(&mut now, id).is_some());
        if is_possible {
            mine.apply(&mut self.oracle);
        } else if let (Action::Drag(_, place), Some(record)) = (&mine, &survivor) {
            Action::Add(place.clone(), record.clone()).apply(&mut self.oracle);
        }
        let is_lost = !is_possible && survivor.is_none() && !matches!(mine, Action::Remove(_));
        self.expect(!overlaps.is_empty() || !is_lost && !has_same_field, "an overlap is not reported");
        let are_apart =
            matches!((&mine, &theirs), (Action::Edit(a, ..), Action::Edit(b, ..)) if a != b && is_possible);
        self.expect(overlaps.is_empty() || !are_apart, "edits of different fields are reported");

        if undo.undo(&mut self.doc, self.count) {
            self.expect(self.stored() == before, "the form is not one undo step");
            undo.redo(&mut self.doc, self.count);
        }
    }

    fn stored(&self) -> Json {
        normal(&json!(self.doc.get("/board")))
    }

    fn expect(&self, holds: bool, law: &str) {
        let (stored, oracle, log) = (self.stored(), normal(&self.oracle), self.log.join("\n"));
        let [old, new] = self.releases.each_ref().map(|board| &board.fields()[0].ty);
        assert!(holds, "{law}\n{old:?}\n{new:?}\n{log}\nstored {stored}\noracle {oracle}");
    }
}

/// Each field but the ids, with its type and its value.
fn collect_fields(ty: &Type, record: &Json, fields: &mut Vec<(Place, Type, Json)>) {
    for field in ty.fields().iter().filter(|field| field.name != "id") {
        let value = &record[field.name];
        let id = record["id"].as_str().unwrap_or_default();
        fields.push((Place(id.to_owned(), field.name), field.ty.clone(), value.clone()));
        if let Type::List(part) | Type::Keyed(part) = &field.ty {
            let entries = value.as_object().into_iter().flat_map(|entries| entries.values());
            for inner in value.as_array().into_iter().flatten().chain(entries) {
                collect_fields(part, inner, fields);
            }
        }
    }
}

/// `SEEDS` and `FIRST_SEED` choose other ones.
#[test]
fn the_fourth_law_holds_for_generated_releases() {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("FIRST_SEED", 0);
    for seed in first..first + number("SEEDS", 60) {
        let mut random = Dice(seed);
        let releases = draw_releases(&mut random);
        let oracle = json!({"todo": [], "done": [], "archive": {}});
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| tx.put_value("/board", &oracle)).unwrap();
        let mut run = Run { random, releases, doc, oracle, count: 1, log: vec![format!("seed {seed}")] };
        for _ in 0..30 {
            let [release, colleague] = [0, 1].map(|_| run.random.below(2));
            if run.random.below(2) == 0 {
                run.edit(release);
            } else {
                run.save_form(release, colleague);
            }
            run.expect(run.stored() == normal(&run.oracle), "the write has changed something else");
        }
    }
}
