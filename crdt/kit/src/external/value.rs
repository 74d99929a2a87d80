//! [`Value`] and [`call`] hide which version of the protocol the program speaks.

use std::fmt;
use std::rc::Rc;

use super::crash;
use super::json::Json;
use super::program::is_running;
use super::pure::{self, Term};
use super::running::{self, Promise};

/// A state, command, view or other value of the type under test.
#[derive(Clone)]
pub(super) enum Value {
    /// The result of a pure function, or a value that the kit has made.
    Term(Term),
    /// A result of a program that keeps its replicas alive.
    Promise(Rc<Promise>),
}

impl Value {
    /// `json` must be valid JSON on one line.
    pub(super) fn of(json: impl fmt::Display) -> Self {
        let text = json.to_string();
        Value::Term(Term::Known(if is_running() { Json::new(&text) } else { pure::intern(&text) }))
    }

    /// `None` during a rehearsal, and after a failure.
    fn json(&self) -> Option<&Json> {
        match self {
            Value::Term(Term::Known(json)) => Some(json),
            Value::Term(Term::Placeholder(_)) => None,
            Value::Promise(promise) => promise.answer()?.as_ref().ok(),
        }
    }

    pub(super) fn text(&self) -> Option<&str> {
        self.json().map(Json::text)
    }

    /// The JSON that stands for this value in a request to a build.
    pub(super) fn argument(&self, build: usize) -> Option<String> {
        match self {
            Value::Term(_) => self.text().map(str::to_owned),
            Value::Promise(promise) => Some(promise.reference(build)),
        }
    }

    fn build(&self) -> usize {
        match self {
            Value::Term(_) => 0,
            Value::Promise(promise) => promise.build(),
        }
    }

    fn term(&self) -> Option<&Term> {
        match self {
            Value::Term(term) => Some(term),
            Value::Promise(_) => None,
        }
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.json().zip(other.json()).is_none_or(|(a, b)| a.means_same(b))
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.json() {
            Some(json) => json.fmt(f),
            None => f.write_str("?"),
        }
    }
}

/// Calls a function in the build that has its first argument. An error ends the schedule, but perhaps not at once.
pub(super) fn call(function: &'static str, args: &[&Value]) -> Value {
    call_in(args[0].build(), function, args)
}

pub(super) fn call_in(build: usize, function: &'static str, args: &[&Value]) -> Value {
    start(build, function, args).unwrap_or_else(|error| crash::fail(error))
}

/// Like [`call`], for a function whose error is an answer.
pub(super) fn try_call(function: &'static str, args: &[&Value]) -> Result<Value, String> {
    try_call_in(args[0].build(), function, args)
}

pub(super) fn try_call_in(build: usize, function: &'static str, args: &[&Value]) -> Result<Value, String> {
    let value = start(build, function, args)?;
    if let Value::Promise(promise) = &value
        && let Some(Err(error)) = promise.answer()
    {
        return Err(error.clone());
    }
    Ok(value)
}

fn start(build: usize, function: &'static str, args: &[&Value]) -> Result<Value, String> {
    if !is_running() {
        let terms = Vec::from_iter(args.iter().filter_map(|arg| arg.term()));
        return pure::call(function, &terms).map(Value::Term);
    }
    let args = Vec::from_iter(args.iter().filter_map(|arg| arg.argument(build)));
    let promise = running::call(build, function, &args.join(","));
    running::drop_unused();
    Ok(Value::Promise(promise))
}
