//! [`Program`]: the program under test. There is one for all threads, because `Model::new` takes no context.

use std::cell::Cell;
use std::sync::{Mutex, OnceLock};

use super::connection::{Connection, Target};
use super::description::Description;
use super::process;

/// The argument of `describe`. A program that speaks a later version of the protocol says so in its reply.
const FIRST_PROTOCOL: u8 = 1;

static PROGRAM: OnceLock<Program> = OnceLock::new();

thread_local! {
    /// The build that runs the schedules of this thread, unless the builds are mixed.
    static CURRENT_BUILD: Cell<usize> = const { Cell::new(0) };
}

/// What a second build is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SecondBuild {
    /// It runs the odd replicas.
    Mixed,
    /// It repeats each schedule that has failed.
    Control,
}

pub(super) struct Program {
    /// One build of the program, or two.
    builds: &'static [Target],
    second: Option<SecondBuild>,
    description: Description,
    /// The process that has described the first build. Loading a library again can take a second.
    spare: Mutex<Option<Connection>>,
}

impl Program {
    /// Asks the builds about their type, and makes them the program under test.
    pub(super) fn select(
        builds: Vec<Target>,
        second: Option<SecondBuild>,
        is_live: bool,
    ) -> &'static Program {
        if PROGRAM.get().is_some() {
            process::abort("a program can test only one external command");
        }
        let builds = &*builds.leak();
        let (mut description, connection) = describe(&builds[0], is_live);
        let is_mixed = second == Some(SecondBuild::Mixed);
        if let Some(other) = builds.get(1)
            && let Err(error) = description.share_with(&describe(other, is_live).0, is_mixed)
        {
            process::abort(&format!("the two builds cannot be tested together: {error}"));
        }
        let spare = Mutex::new((description.is_running() && !is_live).then_some(connection));
        PROGRAM.get_or_init(|| Program { builds, second, description, spare })
    }

    pub(super) fn get() -> &'static Program {
        PROGRAM.get().unwrap_or_else(|| process::abort("there is no command to test"))
    }

    pub(super) fn connect(&self, build: usize) -> Connection {
        let spare = self.spare.lock().ok().and_then(|mut spare| spare.take_if(|_| build == 0));
        spare.unwrap_or_else(|| Connection::open(&self.builds[build]))
    }

    pub(super) fn builds(&self) -> &'static [Target] {
        self.builds
    }

    pub(super) fn second(&self) -> Option<SecondBuild> {
        self.second
    }

    pub(super) fn description(&self) -> &Description {
        &self.description
    }
}

pub(super) fn current_build() -> usize {
    CURRENT_BUILD.get()
}

/// Runs a schedule in the second build alone.
pub(super) fn in_second_build(play: &mut dyn FnMut()) {
    CURRENT_BUILD.set(1);
    play();
    CURRENT_BUILD.set(0);
}

/// Whether the program has a function.
pub(super) fn has(function: &str) -> bool {
    Program::get().description.has(function)
}

/// Whether the program keeps its replicas alive, instead of having pure functions of their states.
pub(super) fn is_running() -> bool {
    Program::get().description.is_running()
}

fn describe(target: &'static Target, is_live: bool) -> (Description, Connection) {
    let function = if is_live { "describe_live" } else { "describe" };
    let mut connection = Connection::open(target);
    let reply = connection.request(format!(r#"{{"call":"{function}","args":[{FIRST_PROTOCOL}]}}"#));
    let json = match reply {
        Ok(Ok(json)) => json,
        Ok(Err(error)) => process::abort(&format!("the program cannot describe its type: {error}")),
        Err(crash) => process::abort(&crash.details),
    };
    let description = Description::parse(&json, is_live).unwrap_or_else(|error| {
        let command = shell_words::join(&target.command);
        process::abort(&format!("`{command}` cannot be tested: {error}"))
    });
    (description, connection)
}
