//! Calls a program that keeps its replicas alive (protocol 2). Each thread has a process for each build.
//!
//! The kit numbers the values that the program keeps, so a request can use the result of an earlier one before that is
//! answered. Requests are queued until the kit needs an answer, which in many schedules is only at the end.

use std::cell::{OnceCell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;

use crdt::testkit::reach;

use super::connection::{Connection, Reply};
use super::crash;
use super::json::Json;
use super::program::Program;

/// The functions whose results stay in the process.
const KEPT: [&str; 12] = [
    "create",
    "command",
    "export_state",
    "version",
    "delta_since",
    "prepare",
    "combine_deltas",
    "combine_ops",
    "save",
    "load",
    "decode",
    "unpack",
];
/// The functions whose errors are answers.
const MAY_FAIL: [&str; 3] = ["invariant", "decode", "internals"];
const DROPPED_AT_ONCE: usize = 64;

thread_local! {
    static CALLER: RefCell<Caller> = RefCell::default();
    /// For each build, the values that it no longer needs to keep.
    static UNUSED: RefCell<[Vec<u64>; 2]> = RefCell::default();
}

/// The result of a request that may not have been sent yet.
pub(super) struct Promise {
    build: usize,
    /// The number under which the process keeps the result.
    kept_as: Option<u64>,
    may_fail: bool,
    answer: OnceCell<Result<Json, String>>,
}

impl Promise {
    pub(super) fn build(&self) -> usize {
        self.build
    }

    /// Waits for the answer. There is none if an earlier request has failed.
    pub(super) fn answer(&self) -> Option<&Result<Json, String>> {
        if self.answer.get().is_none() {
            flush();
        }
        self.answer.get()
    }

    /// The JSON by which a request to `build` names the kept result.
    pub(super) fn reference(&self, build: usize) -> String {
        if build != self.build {
            let packed = call(self.build, "pack", &self.reference(self.build));
            let packed = packed.answer().and_then(|answer| answer.as_ref().ok());
            return call(build, "unpack", packed.map_or("null", Json::text)).reference(build);
        }
        let number = self.kept_as.unwrap_or_default();
        match self.answer.get() {
            // The label of a command tells the user which request has crashed.
            Some(Ok(label)) if label.text() != "null" => {
                format!(r#"{{"$ref":{number},"$label":{}}}"#, label.text())
            }
            _ => format!(r#"{{"$ref":{number}}}"#),
        }
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        if let Some(number) = self.kept_as {
            // This fails while the thread ends, which ends its processes too.
            let _ = UNUSED.try_with(|unused| unused.borrow_mut()[self.build].push(number));
        }
    }
}

/// Queues a request. `args` are JSON values with commas between them.
pub(super) fn call(build: usize, function: &str, args: &str) -> Rc<Promise> {
    let promise = CALLER.with_borrow_mut(|caller| caller.queue(build, function, args));
    if CALLER.with_borrow(|caller| caller.has_crashed) {
        flush();
    }
    promise
}

/// Sends the queued requests and waits for their answers. A failure ends the schedule.
pub(super) fn flush() {
    if let Err(message) = CALLER.with_borrow_mut(Caller::flush) {
        crash::fail(message);
    }
}

/// Lets the processes forget the values that the kit has dropped. No [reference](Promise::reference) may be waiting to be
/// used in a request.
pub(super) fn drop_unused() {
    if UNUSED.with_borrow(|unused| unused.iter().any(|numbers| numbers.len() >= DROPPED_AT_ONCE)) {
        drop_all_unused();
    }
}

/// Like [`flush`], and leaves nothing to be dropped later.
pub(super) fn finish() {
    // An open request keeps its result alive, so it must be answered first.
    let answered = CALLER.with_borrow_mut(Caller::flush);
    drop_all_unused();
    let dropped = CALLER.with_borrow_mut(Caller::flush);
    if let Err(message) = answered.and(dropped) {
        crash::fail(message);
    }
}

fn drop_all_unused() {
    for (build, numbers) in UNUSED.take().into_iter().enumerate() {
        let is_alive =
            |caller: &Caller| caller.builds[build].connection.as_ref().is_none_or(Connection::is_alive);
        if !numbers.is_empty() && CALLER.with_borrow(is_alive) {
            call(build, "drop", &Vec::from_iter(numbers.iter().map(u64::to_string)).join(","));
        }
    }
}

#[derive(Default)]
struct Caller {
    builds: [Queue; 2],
    last_number: u64,
    /// After a crash, requests are sent one at a time, so that the next crash can be blamed on one of them.
    has_crashed: bool,
}

#[derive(Default)]
struct Queue {
    connection: Option<Connection>,
    requests: Vec<String>,
    promises: Vec<Rc<Promise>>,
}

impl Caller {
    fn queue(&mut self, build: usize, function: &str, args: &str) -> Rc<Promise> {
        self.last_number += 1;
        let kept_as = KEPT.contains(&function).then_some(self.last_number);
        let request = match kept_as {
            Some(number) => format!(r#"{{"call":"{function}","keep":{number},"args":[{args}]}}"#),
            None => format!(r#"{{"call":"{function}","args":[{args}]}}"#),
        };
        let may_fail = MAY_FAIL.contains(&function);
        let promise = Rc::new(Promise { build, kept_as, may_fail, answer: OnceCell::new() });
        self.builds[build].requests.push(request);
        self.builds[build].promises.push(Rc::clone(&promise));
        promise
    }

    fn flush(&mut self) -> Result<(), String> {
        // Both queues are emptied even if the first fails, so that nothing is left for the next schedule.
        let first = self.flush_build(0);
        let second = self.flush_build(1);
        first.and(second)
    }

    fn flush_build(&mut self, build: usize) -> Result<(), String> {
        let queue = &mut self.builds[build];
        if queue.requests.is_empty() {
            return Ok(());
        }
        let requests = std::mem::take(&mut queue.requests);
        let mut promises = std::mem::take(&mut queue.promises).into_iter();
        let connection = queue.connection.get_or_insert_with(|| Program::get().connect(build));
        let mut error = None;
        let mut is_poisoned = false;
        let exchanged = connection.exchange(&requests, &mut |reply| {
            is_poisoned = reply.is_poisoned();
            // The requests after a failed one mean nothing.
            if error.is_none() {
                error = promises.next().and_then(|promise| fulfil(&promise, reply).err());
            }
            if is_poisoned { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        if is_poisoned || exchanged.is_err() {
            connection.restart();
        }
        match (error, exchanged) {
            (Some(error), _) => Err(error),
            (None, Ok(())) => Ok(()),
            (None, Err(crash)) => {
                self.has_crashed = true;
                if crash.is_hang {
                    connection.expect_hangs();
                }
                Err(crash.record())
            }
        }
    }
}

fn fulfil(promise: &Promise, reply: Reply<'_>) -> Result<(), String> {
    let may_fail = promise.may_fail && !reply.is_poisoned();
    let (answer, situations) = reply.into_parts();
    for situation in &situations {
        reach(situation);
    }
    match promise.answer.get_or_init(|| answer.map(Json::new)) {
        Err(error) if !may_fail => Err(error.clone()),
        _ => Ok(()),
    }
}
