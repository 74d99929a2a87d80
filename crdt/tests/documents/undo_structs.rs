//! Whatever three users edit, undo and redo, each of them can read the struct.

use std::collections::BTreeMap;

use crdt::Doc;
use crdt::doc::{Shape, UndoManager, UndoOptions};
use serde::{Deserialize, Serialize};

use crate::support::{Dice, Watcher, id, pair, pull, sync};

#[derive(Serialize, Deserialize, Clone, PartialEq, Debug, Default)]
enum State {
    #[default]
    Open,
    Blocked {
        reason: String,
        days: usize,
    },
    Moved(usize, usize),
}

#[derive(Serialize, Deserialize, Clone, Debug)]
struct Owner {
    name: String,
    desk: usize,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default)]
struct Issue {
    id: usize,
    notes: String,
    votes: i64,
    state: State,
    owner: Option<Owner>,
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<usize>,
    place: (usize, bool),
    past: Vec<State>,
}

#[derive(Serialize, Deserialize, Debug)]
struct Tracker {
    map: BTreeMap<usize, Issue>,
    list: Vec<Issue>,
}

fn shape() -> Shape {
    Shape::new().text("/*/*/notes").counter("/*/*/votes")
}

fn trackers() -> (Doc, Doc) {
    let issue = |id| Issue { id, notes: "new".into(), ..Issue::default() };
    let tracker = Tracker { map: [(0, issue(100))].into(), list: vec![issue(101)] };
    pair(|tx| tx.reconcile_with("", &tracker, &shape()).unwrap())
}

fn edit_issue(issue: &mut Issue, dice: &mut Dice) {
    let n = dice.below(4);
    match dice.below(12) {
        0 => issue.notes.push('x'),
        1 => issue.notes.clear(),
        2 => issue.votes += 1,
        3 => issue.state = State::Open,
        4 => issue.state = State::Blocked { reason: "keys".into(), days: n },
        5 => issue.state = State::Moved(n, 1),
        6 => issue.owner = None,
        7 => issue.owner = Some(Owner { name: "Ada".into(), desk: n }),
        8 => issue.due = n.checked_sub(2),
        9 => issue.place.0 = n,
        10 => issue.past.push(issue.state.clone()),
        _ => _ = issue.past.pop(),
    }
}

fn edit(tracker: &mut Tracker, dice: &mut Dice, id: usize) {
    let new = Issue { id, ..Issue::default() };
    match dice.below(11) {
        0 => _ = tracker.map.insert(dice.below(2), new),
        1 => tracker.list.push(new),
        2 | 3 => _ = tracker.map.pop_first(),
        4 => _ = tracker.list.pop(),
        5 => tracker.list.reverse(),
        _ => {
            for issue in tracker.map.values_mut().chain(&mut tracker.list) {
                edit_issue(issue, dice);
            }
        }
    }
}

/// Runs the steps of a session that are not `skipped`. Returns its transcript if it fails.
fn session(seed: u64, skipped: u64) -> Result<(), String> {
    let (a, b) = trackers();
    let mut docs = [a.fork(id(3)), a, b];
    let mut managers = docs.each_mut().map(|doc| UndoManager::new(doc, UndoOptions::default()));
    let mut watchers = docs.each_mut().map(Watcher::new);
    let mut seeds = Dice(seed);
    let mut transcript = format!("seed {seed}\n");
    for step in 0..STEPS {
        let mut dice = Dice(seeds.below(usize::MAX) as u64);
        if skipped & (1 << step) != 0 {
            continue;
        }
        let here = dice.below(3);
        let there = (here + 1 + dice.below(2)) % 3;
        let [doc, other] = docs.get_disjoint_mut([here, there]).unwrap();
        let now = 1_000 * (step as u64 + 1);
        let action = match dice.below(11) {
            0..=3 => {
                doc.transact(now, |tx| tx.update_with("", &shape(), |it| edit(it, &mut dice, step))).unwrap();
                "edits".into()
            }
            4..=6 => format!("undoes {}", managers[here].undo(doc, now)),
            7 => format!("redoes {}", managers[here].redo(doc, now)),
            _ => {
                pull(doc, other);
                format!("pulls from {there}")
            }
        };
        watchers[here].check(doc);
        transcript += &format!("{here} {action}: {doc}\n");
        doc.hydrate::<Tracker>("").map_err(|error| format!("{transcript}{error}"))?;
    }
    Ok(())
}

const STEPS: usize = 50;

/// The transcript of a failing session, without the steps that the failure does not need.
fn shortened(seed: u64) -> String {
    let mut skipped = 0;
    for step in (0..STEPS).rev().chain(0..STEPS) {
        if session(seed, skipped | (1 << step)).is_err() {
            skipped |= 1 << step;
        }
    }
    session(seed, skipped).unwrap_err()
}

/// Set `SEEDS` for more sessions.
#[test]
fn the_struct_is_readable_after_each_step_of_random_sessions() {
    let seeds = std::env::var("SEEDS").map_or(200, |seeds| seeds.parse().unwrap());
    let failed: Vec<u64> = (0..seeds).filter(|seed| session(*seed, 0).is_err()).collect();
    for seed in failed.iter().take(8) {
        println!("{}", shortened(*seed));
    }
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn a_restored_record_has_the_variant_that_another_has_chosen() {
    let (mut a, mut b) = trackers();
    let mut undo = UndoManager::new(&mut b, UndoOptions::default());
    let blocked = State::Blocked { reason: "keys".into(), days: 1 };
    b.transact(1_000, |tx| tx.delete_value("/map/0")).unwrap();
    a.transact(2_000, |tx| tx.update("/map/0", |issue: &mut Issue| issue.state = blocked.clone())).unwrap();
    sync(&mut a, &mut b);
    undo.undo(&mut b, 3_000);
    assert_eq!(b.hydrate::<Issue>("/map/0").unwrap().state, blocked);
}
