//! [`Hunt`]: a run that goes on after a failure, because the user has asked for that or another build has the failure too.

use std::path::Path;
use std::time::Instant;

use super::options::Options;
use super::output::{clear, print_summary, quoted, say};
use super::{Cli, Stop, check_reader, report_failure, run_random, schedule_limit, write_files};
use crate::files;
use crate::identity::Identity;
use crate::report::Report;
use crate::steering::Steering;
use crate::story::Counterexample;
use crate::subject::Subject;
use crate::time::now;

/// Reads the failures that the user has set aside.
pub(super) fn read_known(path: &Path) -> Result<Vec<Identity>, String> {
    let text = crdt_input::read_file(path).map_err(|error| error.to_string());
    text.and_then(|text| Identity::parse_list(&text)).map_err(|error| format!("{}: {error}", path.display()))
}

pub(super) struct Hunt<'a> {
    cli: Cli<'a>,
    subject: &'a Subject,
    options: &'a Options,
    known: &'a [Identity],
    started: Instant,
    steering: Steering,
    /// The sum of all runs so far. Its failure is the first new one.
    total: Report,
    reported: Vec<Identity>,
}

impl<'a> Hunt<'a> {
    pub(super) fn new(
        cli: Cli<'a>,
        subject: &'a Subject,
        options: &'a Options,
        known: &'a [Identity],
    ) -> Self {
        let total = subject.kit().empty_report();
        let steering = Steering::default();
        Hunt { cli, subject, options, known, started: now(), steering, total, reported: Vec::new() }
    }

    /// Returns whether the type has passed, apart from the known failures.
    pub(super) fn run(mut self) -> Result<bool, Stop> {
        let Hunt { subject, options, .. } = self;
        let steered = |steering: &Steering| {
            subject.steered(steering).ok_or("--keep-going and --known do not work for a live system")
        };
        steered(&self.steering)?;
        if !options.fresh {
            for failure in files::retry_all(subject.kit(), subject.name(), &options.out) {
                self.record(failure?)?;
            }
        }

        // Each failure ends a run, and the next run steers around it. So the result does not depend on the threads.
        let limit = schedule_limit(subject, options);
        for round in 0_u64.. {
            check_reader()?;
            let has_time = options.time.is_none_or(|most| self.started.elapsed() < most);
            let left = limit.saturating_sub(self.total.schedules);
            let is_done = self.total.failure.is_some() && !options.keeps_going;
            if left == 0 || !has_time || is_done {
                break;
            }
            let seed = options.seed.wrapping_add(round << 32);
            let mut report = run_random(&steered(&self.steering)?, seed, left, self.started, options);
            clear(options);
            let failure = std::mem::replace(&mut report.failure, self.total.failure.take());
            self.total.add(report);
            let Some(failure) = failure else { break };
            self.record(failure)?;
        }

        print_summary(subject, &self.total, self.started.elapsed(), options);
        self.print_failures();
        let is_blocked =
            self.total.schedules > 0 && self.total.passed_edits == 0 && !self.reported.is_empty();
        if is_blocked && self.total.failure.is_none() {
            return Err("no schedule with an edit has got past the failures that are set aside, so nothing was tested".into());
        }
        Ok(self.total.passed() || self.total.failure.is_none() && options.allow_unreached)
    }

    fn record(&mut self, failure: Box<Counterexample>) -> Result<(), Stop> {
        let is_first = self.steering.set_aside(&failure);
        let Some(identity) = failure.identity().filter(|_| is_first) else { return Ok(()) };
        if identity.is_shared() || self.known.contains(&identity) {
            // With its file, the next run knows at once which commands to leave out.
            write_files(self.cli, self.subject, &failure, self.options);
        } else {
            report_failure(self.cli, self.subject, &failure, self.options)?;
            self.total.failure.get_or_insert(failure);
        }
        self.reported.push(identity);
        Ok(())
    }

    fn print_failures(&self) {
        for identity in &self.reported {
            let status = if identity.is_shared() {
                "in both builds"
            } else if self.known.contains(identity) {
                "known"
            } else {
                "new"
            };
            if self.options.json {
                let (name, identity) = (quoted(self.subject.name()), quoted(&identity.to_string()));
                say!("{{\"name\":{name},\"failure\":{identity},\"status\":\"{status}\"}}");
            } else {
                say!("  {status}: {identity}");
            }
        }
        if !self.options.json {
            let Report { set_aside, passed_edits, .. } = self.total;
            if !self.reported.is_empty() {
                say!(
                    "  {set_aside} more schedules have ended at these failures; those that passed made {passed_edits} edits"
                );
            }
            for identity in self.known.iter().filter(|identity| !self.reported.contains(identity)) {
                say!("  known, but not found in this run: {identity}");
            }
        }
    }
}
