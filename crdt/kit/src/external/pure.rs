//! Calls a program that keeps no state (protocol 1). Each thread has a process and a cache of its own.
//!
//! The functions are pure, so a call is made only once for the same arguments. Round trips would still dominate, so
//! the kit [rehearses](rehearse) each batch of schedules: calls then return placeholders, and are afterwards sent in
//! as few rounds as their dependencies allow. The real run finds all results in the cache.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::rc::Rc;

use crdt::testkit::internal::Palette;
use crdt::testkit::{Pick, reach};
use rustc_hash::{FxHashMap, FxHashSet};

use super::connection::Connection;
use super::crash::{self, Crash};
use super::json::{Interner, Json};
use super::program::Program;
use super::standard;

/// A function that the kit answers itself: it chooses a command of the specification. Its arguments are the choices,
/// the edit's unique number and the view. As a call, it can wait for that view during a rehearsal.
pub(super) const STANDARD_COMMAND: &str = "$command";
/// The cache is emptied at about this size. A small one is faster, as most calls are repeated within a batch.
const CACHE_BYTES: usize = 16 << 20;
const BYTES_PER_CALL: usize = 200;

thread_local! {
    static CALLER: RefCell<Caller> = RefCell::default();
}

/// An argument or a result.
#[derive(Clone)]
pub(super) enum Term {
    Known(Json),
    /// During a rehearsal: the result of the call with this index.
    Placeholder(usize),
}

pub(super) fn intern(text: &str) -> Json {
    CALLER.with_borrow_mut(|caller| caller.interner.intern(text))
}

pub(super) fn call(function: &'static str, args: &[&Term]) -> Result<Term, String> {
    CALLER.with_borrow_mut(|caller| caller.call(function, args))
}

/// Runs `play` with placeholders, and then fetches the results of its calls. See [`Kit::rehearse`](crdt::testkit::Kit::rehearse).
pub(super) fn rehearse(play: &dyn Fn()) {
    if CALLER.with_borrow(|caller| caller.has_crashed) {
        return;
    }
    CALLER.with_borrow_mut(|caller| {
        caller.limit_cache(CACHE_BYTES);
        caller.rehearsal = Some(Vec::new());
    });
    play();
    CALLER.with_borrow_mut(Caller::end_rehearsal);
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Call {
    function: &'static str,
    args: [Option<Json>; 3],
}

impl Call {
    /// `None` if an argument is not known.
    fn new<'a>(
        function: &'static str,
        args: impl IntoIterator<Item = &'a Term>,
        results: &[Option<Json>],
    ) -> Option<Self> {
        let mut call = Call { function, args: [None, None, None] };
        for (slot, arg) in call.args.iter_mut().zip(args) {
            *slot = Some(match arg {
                Term::Known(json) => json.clone(),
                Term::Placeholder(index) => results.get(*index)?.clone()?,
            });
        }
        Some(call)
    }

    fn standard_command(&self) -> Option<String> {
        let [choices, values, view] = self.args.each_ref().map(|arg| arg.as_ref().map(Json::text));
        let choices = serde_json::from_str(choices?).ok()?;
        let (unique, palette) = serde_json::from_str(values?).ok()?;
        let mut pick = Pick::unlimited(&choices).for_edit(unique).with_palette(Palette::of(palette));
        Some(standard::command(&mut pick, view))
    }

    fn request(&self) -> String {
        let args = Vec::from_iter(self.args.iter().flatten().map(Json::text)).join(",");
        [r#"{"call":""#, self.function, r#"","args":["#, &args, "]}"].concat()
    }
}

struct Answer {
    result: Result<Json, Rc<str>>,
    reached: Vec<String>,
}

/// A call during a rehearsal.
struct Planned {
    function: &'static str,
    args: Vec<Term>,
    /// How many rounds must pass before its arguments are known.
    round: usize,
}

#[derive(Default)]
struct Caller {
    connection: Option<Connection>,
    interner: Interner,
    answers: FxHashMap<Call, Answer>,
    rehearsal: Option<Vec<Planned>>,
    /// After a crash, calls are made one at a time, so that the next crash can be blamed on one of them.
    has_crashed: bool,
}

impl Caller {
    fn call(&mut self, function: &'static str, args: &[&Term]) -> Result<Term, String> {
        let call = Call::new(function, args.iter().copied(), &[]);
        if let Some(Answer { result, reached }) = call.as_ref().and_then(|call| self.answers.get(call)) {
            reached.iter().for_each(|situation| reach(situation));
            return result.clone().map(Term::Known).map_err(|error| error.to_string());
        }
        if let Some(plan) = &mut self.rehearsal {
            let round = |arg: &&Term| match arg {
                Term::Known(_) => 0,
                Term::Placeholder(index) => plan[*index].round + 1,
            };
            let round = args.iter().map(round).max().unwrap_or(0);
            plan.push(Planned { function, args: args.iter().copied().cloned().collect(), round });
            return Ok(Term::Placeholder(plan.len() - 1));
        }
        // Exhaustive searches and shrinking have no batches between which the cache could be emptied.
        self.limit_cache(4 * CACHE_BYTES);
        let call = call.ok_or("a placeholder has outlived its rehearsal")?;
        if let Err(crash) = self.fetch(&[call]) {
            crash::fail(crash.record());
        }
        self.call(function, args)
    }

    fn end_rehearsal(&mut self) {
        let plan = self.rehearsal.take().unwrap_or_default();
        let mut order = Vec::from_iter(0..plan.len());
        order.sort_by_key(|index| plan[*index].round);
        let mut results = vec![None; plan.len()];
        for round in order.chunk_by(|a, b| plan[*a].round == plan[*b].round) {
            // A call is left out if one that it depends on has failed.
            let with_args = |index: &usize| {
                let Planned { function, args, .. } = &plan[*index];
                Some((*index, Call::new(function, args, &results)?))
            };
            let calls = Vec::from_iter(round.iter().filter_map(with_args));
            let mut unique = FxHashSet::default();
            let is_new = |call: &&Call| !self.answers.contains_key(call) && unique.insert(Call::clone(call));
            let new = Vec::from_iter(calls.iter().map(|(_, call)| call).filter(is_new).cloned());
            if let Err(crash) = self.fetch(&new) {
                // The process may only have been slow to answer so many. If it hangs, the real run finds that.
                if !crash.is_hang {
                    crash.record();
                }
                return;
            }
            for (index, call) in calls {
                results[index] = self.answers.get(&call).and_then(|answer| answer.result.clone().ok());
            }
        }
    }

    /// Makes calls, and puts their answers into the cache.
    fn fetch(&mut self, calls: &[Call]) -> Result<(), Crash> {
        let (own, calls): (Vec<_>, Vec<_>) = calls.iter().partition(|call| call.function == STANDARD_COMMAND);
        for call in own {
            let result = call.standard_command().map(|command| self.interner.intern(&command));
            self.answers.insert(
                call.clone(),
                Answer { result: result.ok_or("invalid choices".into()), reached: Vec::new() },
            );
        }
        let connection = self.connection.get_or_insert_with(|| Connection::open(&Program::get().builds()[0]));
        let (requests, mut calls) =
            (Vec::from_iter(calls.iter().map(|call| call.request())), calls.into_iter());
        let exchanged = connection.exchange(&requests, &mut |reply| {
            let (result, reached) = reply.into_parts();
            let result = result.map(|text| self.interner.intern(text)).map_err(Rc::from);
            self.answers.extend(calls.next().map(|call| (call.clone(), Answer { result, reached })));
            ControlFlow::Continue(())
        });
        if let Err(crash) = &exchanged {
            if crash.is_hang && crash.is_exact {
                connection.expect_hangs();
            }
            self.has_crashed = true;
            connection.restart();
        }
        exchanged
    }

    fn limit_cache(&mut self, max_bytes: usize) {
        if self.interner.bytes() + self.answers.len() * BYTES_PER_CALL > max_bytes {
            self.interner = Interner::default();
            self.answers.clear();
        }
    }
}
