//! Commands of the `sync-daemon` program.

use std::ffi::OsStr;
use std::fmt::Display;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use super::{until, within};

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_sync-daemon");

/// A command that has not run yet.
#[must_use]
pub(crate) struct Program(Command);

/// The program with these arguments. It has no input, and a developer's own `SYNC_` variables do not reach it.
pub(crate) fn program(args: &[&str]) -> Program {
    let mut command = Command::new(PROGRAM);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SYNC_")) {
        command.env_remove(name);
    }
    command.args(args).stdin(Stdio::null());
    Program(command)
}

impl Program {
    pub(crate) fn args(mut self, args: &[&str]) -> Self {
        self.0.args(args);
        self
    }

    /// Adds `--to` with the address or URL of a daemon.
    pub(crate) fn to(self, daemon: impl Display) -> Self {
        self.args(&["--to", &daemon.to_string()])
    }

    pub(crate) fn in_dir(mut self, dir: impl AsRef<Path>) -> Self {
        self.0.current_dir(dir);
        self
    }

    pub(crate) fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Self {
        self.0.env(name, value);
        self
    }

    pub(crate) fn envs(self, variables: &[(&str, &str)]) -> Self {
        variables.iter().fold(self, |program, (name, value)| program.env(name, value))
    }

    /// For a test that connects the input or output itself.
    pub(crate) fn command(self) -> Command {
        self.0
    }

    /// Like [`Self::command`]. Its process is killed when the handle is dropped.
    pub(crate) fn async_command(self) -> tokio::process::Command {
        let mut command = tokio::process::Command::from(self.0);
        command.kill_on_drop(true);
        command
    }

    pub(crate) async fn run(self) -> Finished {
        within("the command", self.async_command().output()).await.unwrap().into()
    }

    /// Like [`Self::run`], but peers that run on the calling thread stand still meanwhile.
    pub(crate) fn run_blocking(mut self) -> Finished {
        self.0.output().unwrap().into()
    }
}

/// How a command has ended, and what it has printed.
#[derive(Debug)]
pub(crate) struct Finished {
    /// `None` if a signal has ended it.
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl From<Output> for Finished {
    fn from(output: Output) -> Self {
        let [out, err] =
            [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
        Finished { code: output.status.code(), out, err }
    }
}

impl Finished {
    /// Standard output followed by standard error.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.out, self.err)
    }

    pub(crate) fn code_and_text(&self) -> (i32, String) {
        (self.code.unwrap(), self.text())
    }

    /// Checks the exit code, and that either output contains `part`.
    #[track_caller]
    pub(crate) fn says(&self, code: i32, part: &str) {
        assert!(
            self.code == Some(code) && self.text().contains(part),
            "expected {code} and {part:?}: {self:?}"
        );
    }

    /// Checks the exit code, and that standard error contains `part`.
    #[track_caller]
    pub(crate) fn fails(&self, code: i32, part: &str) {
        assert!(self.code == Some(code) && self.err.contains(part), "expected {code} and {part:?}: {self:?}");
    }

    /// The standard output of a command that must succeed.
    #[track_caller]
    pub(crate) fn success(self) -> String {
        assert_eq!(self.code, Some(0), "{self:?}");
        self.out
    }

    /// The trimmed standard output after a success, and standard error otherwise.
    pub(crate) fn result(self) -> Result<String, String> {
        if self.code == Some(0) { Ok(self.out.trim().to_owned()) } else { Err(self.err) }
    }
}

/// Repeats a command against a daemon until it ends with this code and prints `part`. Returns all that it printed.
pub(crate) async fn until_says(to: impl Display, args: &[&str], code: i32, part: &str) -> String {
    let mut text = String::new();
    let says = async || {
        let finished = program(args).to(&to).run().await;
        text = finished.text();
        finished.code == Some(code) && text.contains(part)
    };
    until(&format!("{args:?} says {part:?}"), says).await;
    text
}
