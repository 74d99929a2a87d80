//! The files that a failure leaves behind. Later runs try its replay file first.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::play::Play;
use super::saved_commands;
use super::story::{self, Counterexample, ReplayError};

/// Returns the start of the names of a test's files.
fn prefix(name: &str) -> String {
    String::from_iter(name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' })) + "-"
}

/// Writes the replay file under the first name that no other failure has, and returns its path.
fn write_replay(failure: &Counterexample, name: &str, dir: &Path) -> io::Result<PathBuf> {
    let law = failure.outcome();
    let text =
        format!("# {name}: {law}\n{}{}\n", saved_commands::write(&failure.commands()), failure.replay());
    std::fs::create_dir_all(dir)?;
    let mut path = dir.join(format!("{}{law}.replay", prefix(name)));
    for next in 2.. {
        // Another run may be saving a failure at the same time.
        match File::create_new(&path) {
            Ok(mut file) => {
                let written = file.write_all(text.as_bytes());
                if written.is_err() {
                    // Later runs would stop at a file that they cannot read.
                    let _ = std::fs::remove_file(&path);
                }
                return written.map(|()| path);
            }
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            Err(_) => {}
        }
        let saved = crdt_input::read_file(&path).unwrap_or_default();
        // The same choices can mean other edits once the type has changed.
        let is_same = saved.lines().eq(text.lines());
        if is_same {
            return Ok(path);
        }
        if law == story::HOLDS {
            break;
        }
        path = dir.join(format!("{}{law}-{next}.replay", prefix(name)));
    }
    std::fs::write(&path, text)?;
    Ok(path)
}

fn write_all(failure: &Counterexample, name: &str, source: Option<&str>, dir: &Path) -> io::Result<PathBuf> {
    let replay = write_replay(failure, name, dir)?;
    std::fs::write(replay.with_extension("svg"), failure.svg())?;
    std::fs::write(replay.with_extension("html"), failure.html(name))?;
    if let Some(source) = source {
        let short = name.rsplit("::").next().unwrap_or(name);
        std::fs::write(replay.with_extension("rs"), failure.regression_test(short, source))?;
    }
    Ok(replay)
}

/// Writes the diagram, the HTML page, the replay and a regression test into `dir`, and returns a message with
/// their paths. `source` is the expression that builds the kit, without which there is no test, and
/// `again` formats the replay command.
pub(super) fn write(
    failure: &Counterexample,
    name: &str,
    source: Option<&str>,
    dir: &Path,
    again: impl Fn(&Path) -> String,
) -> String {
    let replay = match write_all(failure, name, source, dir) {
        Ok(replay) => replay,
        Err(error) => return format!("(no files: cannot write to {}: {error})\n", dir.display()),
    };
    let path = |extension: &str| replay.with_extension(extension);
    let mut message = format!("picture: {} (and .html)\n", path("svg").display());
    let _ = writeln!(message, "again:   {}", again(&path("replay")));
    if source.is_some() {
        let _ = writeln!(message, "keep it: {} is a regression test", path("rs").display());
    }
    message
}

/// Runs the replay files that earlier failures of a test have left in `dir`, and returns the first that still fails.
///
/// # Errors
/// Fails if one of them cannot be read.
pub(super) fn retry(kit: &dyn Play, name: &str, dir: &Path) -> Result<Option<Box<Counterexample>>, String> {
    retry_all(kit, name, dir).next().transpose()
}

/// Like [`retry`], for all that still fail.
pub(super) fn retry_all(
    kit: &dyn Play,
    name: &str,
    dir: &Path,
) -> impl Iterator<Item = Result<Box<Counterexample>, String>> {
    let is_saved_failure = |path: &PathBuf| {
        let law = path
            .file_name()
            .and_then(|file| file.to_str()?.strip_prefix(&prefix(name))?.strip_suffix(".replay"));
        law.is_some_and(|law| law != story::HOLDS)
    };
    let all = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut paths = Vec::from_iter(all.filter(is_saved_failure));
    paths.sort();
    paths.into_iter().filter_map(move |path| retry_file(kit, &path).transpose())
}

fn retry_file(kit: &dyn Play, path: &Path) -> Result<Option<Box<Counterexample>>, String> {
    let unreadable = |error: &dyn std::fmt::Display| {
        format!("the saved failure {} cannot be read, so mend or delete it: {error}", path.display())
    };
    let text = crdt_input::read_file(path).map_err(|error| unreadable(&error))?;
    let (schedule, _) = story::parse(&text).map_err(|error| unreadable(&error))?;
    // The test may no longer ask for the faults or the size with which it has failed.
    if !kit.allows(&schedule) {
        return Ok(None);
    }
    if let Err(ReplayError::Failed(mut failure)) = kit.replay(&text) {
        failure.remark = Some(format!("an earlier run has saved this failure in {}", path.display()));
        return Ok(Some(failure));
    }
    warn_if_outdated(kit, &text, path);
    Ok(None)
}

/// Says so if a replay that has passed cannot make its saved commands any more.
pub(super) fn warn_if_outdated(kit: &dyn Play, text: &str, path: &Path) {
    let Ok((schedule, choices)) = story::parse(text) else { return };
    if let Err(command) = kit.with_commands(schedule, choices, &saved_commands::read(text)) {
        eprintln!(
            "warning: the saved failure {} now makes other edits, so it may no longer test its bug: no choices give {command}",
            path.display()
        );
    }
}
