//! Turns a crash or a hang of a Rust type into a counterexample, by running its test in child processes.
//!
//! A child keeps a journal, which is the replay file of its current schedule. The parent reads that when the child has died
//! or stands still, and shrinks the schedule with further children.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use crate::engine::Engine;
use crate::faces::Observer;
use crate::schedule::{Choices, Schedule};
use crate::shrink::shrink;
use crate::story::{self, Counterexample};
use crate::time::now;

/// The variable that makes a test a child, and names its journal.
pub(super) const JOURNAL: &str = "CRDT_FUZZ_JOURNAL";
/// The exit status of a test program in which a test has failed in the ordinary way.
const TEST_FAILED: i32 = 101;
const POLL: Duration = Duration::from_millis(5);
const SHRINK_TRIES: usize = 1_000;

/// Makes a child keep its journal. The first line has the number of events that a traced run has begun.
pub(super) fn journal_writer(path: PathBuf) -> Observer {
    Arc::new(move |schedule, events| {
        let replay = story::replay_line(schedule, Choices::WithPalette);
        // Without the file, the parent reports that the child has not started.
        let _ = std::fs::write(&path, format!("#{events}\n{replay}\n"));
    })
}

/// Runs the test in a child. Returns `None` if that neither crashes nor stands still for `patience`.
pub(super) fn find_crash(
    kit: &Engine,
    test: &str,
    dir: &Path,
    patience: Duration,
) -> io::Result<Option<Box<Counterexample>>> {
    std::fs::create_dir_all(dir)?;
    let journal = dir.join(format!("{}-{}.journal", test.replace(':', "_"), std::process::id()));
    let children = Children { test, journal, patience };
    let Some(first) = children.run(None)? else { return Ok(None) };

    let from = first.schedule.steps.len();
    let crashes = |schedule: &Schedule| matches!(children.run(Some(schedule)), Ok(Some(_)));
    let small = shrink(first.schedule, SHRINK_TRIES, &crashes);
    let Some(Crash { what, events, .. }) = children.run(Some(&small))? else {
        return Err(io::Error::other(format!("{}, but not again with its last schedule", first.what)));
    };

    // To draw the run, this process repeats it, and stops just before the call that would be its end.
    let mut kit = kit.clone();
    kit.faces.observer = Some(Arc::new(move |_, begun| {
        if begun == events {
            std::panic::resume_unwind(Box::new(what.clone()));
        }
    }));
    let mut story = kit.trace(small);
    story.from = from;
    Ok(Some(Box::new(story)))
}

struct Crash {
    what: String,
    schedule: Schedule,
    events: usize,
}

struct Children<'a> {
    test: &'a str,
    journal: PathBuf,
    patience: Duration,
}

impl Children<'_> {
    /// Runs the whole test, or one schedule.
    fn run(&self, schedule: Option<&Schedule>) -> io::Result<Option<Crash>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["--include-ignored", "--exact", self.test]).env(JOURNAL, &self.journal);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        if let Some(schedule) = schedule {
            journal_writer(self.journal.clone())(schedule, 0);
            command.env("CRDT_FUZZ_REPLAY", &self.journal);
        }
        let Some(what) = self.watch(&mut command)? else { return Ok(None) };

        let journal = self.read_journal();
        let events = journal.lines().next().and_then(|line| line.strip_prefix('#')?.parse().ok());
        match story::parse(&journal).ok().zip(events) {
            Some(((schedule, _), events)) => Ok(Some(Crash { what, schedule, events })),
            None => Err(io::Error::other(format!("{what} before its first schedule"))),
        }
    }

    /// Waits for a child, and describes its end unless that was an ordinary one.
    #[allow(clippy::disallowed_methods)] // A child runs in real time.
    fn watch(&self, command: &mut Command) -> io::Result<Option<String>> {
        let mut child = command.spawn()?;
        let mut last_journal = String::new();
        let mut last_change = now();
        while last_change.elapsed() < self.patience {
            if let Some(status) = child.try_wait()? {
                let is_ordinary = matches!(status.code(), Some(0 | TEST_FAILED));
                return Ok((!is_ordinary).then(|| format!("the process crashed ({status})")));
            }
            std::thread::sleep(POLL);
            let journal = self.read_journal();
            if journal != last_journal {
                last_journal = journal;
                last_change = now();
            }
        }
        child.kill()?;
        child.wait()?;
        Ok(Some(format!("the process hung for {:?}", self.patience)))
    }

    fn read_journal(&self) -> String {
        std::fs::read_to_string(&self.journal).unwrap_or_default()
    }
}

impl Drop for Children<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.journal);
    }
}
