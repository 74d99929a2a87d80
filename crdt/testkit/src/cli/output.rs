//! What the command line prints.

use std::cell::Cell;
use std::fmt::{self, Write as _};
use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::time::Duration;

use super::options::Options;
use crate::{Kind, Report, Story, Subject};

thread_local! {
    static IS_CLOSED: Cell<bool> = const { Cell::new(false) };
}

/// Prints a line. `println!` would panic when a reader such as `head` closes the pipe.
macro_rules! say {
    ($($what:tt)*) => {
        $crate::cli::output::print_line(format_args!($($what)*))
    };
}
pub(super) use say;

pub(super) fn print_line(line: fmt::Arguments<'_>) {
    if writeln!(std::io::stdout(), "{line}").is_err_and(|error| error.kind() == ErrorKind::BrokenPipe) {
        IS_CLOSED.set(true);
    }
}

/// Whether the reader of standard output has gone.
pub(super) fn is_closed() -> bool {
    IS_CLOSED.get()
}

/// Returns a JSON string.
pub(super) fn quoted(text: &str) -> String {
    let escape = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if c.is_control() => format!("\\u{:04x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("\"{}\"", String::from_iter(text.chars().map(escape)))
}

pub(super) fn progress(subject: &Subject, report: &Report, took: Duration, options: &Options) {
    if options.quiet || !std::io::stderr().is_terminal() {
        return;
    }
    let faults = report.steps().filter(|(kind, n)| *n > 0 && *kind > Kind::Sync).count();
    let laws: u64 = report.laws().map(|(_, n)| n).sum();
    let _ = write!(
        std::io::stderr(),
        "\r\x1b[K{}: {} schedules, {:.0}/s, {laws} checks of laws, {faults} kinds of fault",
        subject.name(),
        report.schedules,
        report.schedules as f64 / took.as_secs_f64().max(1e-9)
    );
}

pub(super) fn clear(options: &Options) {
    if !options.quiet && std::io::stderr().is_terminal() {
        let _ = write!(std::io::stderr(), "\r\x1b[K");
    }
}

/// Prints the summary of one type.
pub(super) fn print_summary(subject: &Subject, report: &Report, took: Duration, options: &Options) {
    let name = subject.name();
    let (n, seconds) = (report.schedules, took.as_secs_f64().max(1e-9));
    let failure = report.failure.as_deref();
    let outcome = failure.map_or(if report.passed() { "ok" } else { "unreached" }, Story::outcome);
    if !options.json {
        let shrunk = failure.map_or_else(String::new, |failure| {
            format!(", {} steps shrunk to {}", failure.found_with(), failure.schedule().steps.len())
        });
        say!(
            "{name:24} {outcome:14} {n:>9} schedules {seconds:>8.2} s {:>9.0}/s{shrunk}",
            n as f64 / seconds
        );
        if failure.is_none() {
            report.situations().to_string().lines().for_each(|line| say!("{line}"));
        }
        return;
    }
    let name = quoted(name);
    let mut line =
        format!("{{\"name\":{name},\"outcome\":\"{outcome}\",\"schedules\":{n},\"seconds\":{seconds:.3}");
    let counted = |all: Vec<(&str, u64)>| {
        all.iter().map(|(name, n)| format!("{}:{n}", quoted(name))).collect::<Vec<_>>().join(",")
    };
    let steps = counted(report.steps().map(|(kind, n)| (kind.name(), n)).collect());
    let laws = counted(report.laws().map(|(law, n)| (law.name(), n)).collect());
    let situations = counted(report.situations().counts().collect());
    let _ = write!(line, ",\"steps\":{{{steps}}},\"laws\":{{{laws}}},\"situations\":{{{situations}}}");
    say!("{line}{}}}", found(failure));
}

/// Returns the JSON fields that describe a failure, if there is one.
pub(super) fn found(failure: Option<&Story>) -> String {
    failure.map_or_else(String::new, |failure| {
        let (from, to) = (failure.found_with(), failure.schedule().steps.len());
        format!(",\"found_with\":{from},\"shrunk_to\":{to},\"replay\":\"{}\"", failure.replay())
    })
}
