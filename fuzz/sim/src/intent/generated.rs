//! Three laws that hold for every schema, checked on generated schemas and actions.
//!
//! 1. With one user, a document is plain data ([`Law::PlainData`]).
//! 2. Nothing vanishes silently ([`Law::NothingVanishes`], [`Law::EditStaysOnItsRecord`]).
//! 3. Nothing is invented ([`Law::NothingIsInvented`]).
//!
//! | file | does |
//! |---|---|
//! | `schema.rs` | draws a schema, and values that fit it |
//! | `action.rs` | says what each action does to plain JSON, which is the oracle of the first law |
//! | `choice.rs` | draws an action that fits a value |
//! | `calls.rs` | makes the same action on a document |
//! | `ledger.rs` | is the oracle of the other two laws |
//! | `run.rs` | plays the steps of a script, and asks both oracles |
//! | `shrink.rs` | makes a failing script short |

mod action;
mod calls;
mod choice;
mod ledger;
mod run;
mod schema;
mod shrink;

use crdt_testkit::internal::Rng;
use serde_json::Value;

#[cfg(doc)]
use super::Law;
use super::Violation;
use action::Action;
use calls::Form;
use choice::Chooser;
use run::Run;
use schema::{Fresh, Mode, Type};

const STEPS: usize = 40;

/// All that a run depends on.
#[derive(Clone, Debug)]
struct Script {
    schema: Type,
    mode: Mode,
    /// Whether the app's objects are structs, or JSON.
    has_structs: bool,
    start: Value,
    /// Whether each device starts with `initialize`. If not, it gets a document that somebody has written.
    is_initial: bool,
    users: usize,
    /// Each step with its user.
    steps: Vec<(usize, Step)>,
}

#[derive(Clone, Debug)]
enum Step {
    /// One transaction, and one undo step.
    Edit(Vec<Action>),
    Undo,
    Redo,
    /// Restores the entry of the trash with this index.
    Restore(usize),
    EmptyTrash,
    /// Saves and loads the document. A new session also has another replica id, and no undo steps.
    Reload {
        form: Form,
        is_new_session: bool,
    },
    /// Receives what another user has.
    Merge(usize),
}

/// Checks the three laws on the schema and the actions that a seed determines.
///
/// The schemas have lists, keyed records, optional objects, unions, sets, texts and counters. Ids repeat under different
/// parents and return after a deletion. One user edits any kind of document, or up to three edit a declared one.
///
/// # Errors
/// The first law that is broken, with the shortest steps that were found to break it.
pub fn check_schemas(seed: u64) -> Result<(), Violation> {
    let mut random = Rng::new(seed);
    let mut fresh = Fresh::default();
    let mut script = Script::draw(&mut random, &mut fresh);
    let result = draw_and_play(&mut script, &mut random, &mut fresh);
    result.map_err(|broken| shrink::shortest(script, broken))
}

/// Each step is drawn from what its user sees at that point, so drawing and playing go together.
fn draw_and_play(script: &mut Script, random: &mut Rng, fresh: &mut Fresh) -> super::Checked {
    let mut run = Run::start(script)?;
    for _ in 0..STEPS {
        let user = random.below(script.users);
        let (view, clipboard) = run.desk(user);
        let mut chooser = Chooser { random, fresh, script, view, clipboard };
        for step in chooser.steps() {
            script.steps.push((user, step.clone()));
            run.step(user, &step)?;
        }
    }
    run.finish()
}

impl Script {
    fn draw(random: &mut Rng, fresh: &mut Fresh) -> Script {
        let schema = Type::draw(random);
        let mode = random.one_of(&Mode::WEIGHTED);
        let users = if mode.is_declared() { random.one_of(&[1, 2, 2, 3]) } else { 1 };
        if users > 1 {
            fresh.keep_types_apart();
        }
        let start = fresh.value(&schema, random);
        let has_structs = random.one_in(2);
        let is_initial = random.one_in(3);
        Script { schema, mode, has_structs, start, is_initial, users, steps: Vec::new() }
    }

    fn play(&self) -> super::Checked {
        let mut run = Run::start(self)?;
        for (user, step) in &self.steps {
            run.step(*user, step)?;
        }
        run.finish()
    }
}
