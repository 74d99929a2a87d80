//! Runs one schedule on a live system. If the system has a server, that is the schedule's last replica.
//!
//! | step | meaning |
//! |---|---|
//! | `Edit` | A replica makes an edit. |
//! | `Sync` | Waits until the replicas are quiet. If all are running and connected, checks the laws. |
//! | `Cut`, `Heal` | The replicas whose bits are set are disconnected, and the others connected. |
//! | `Rollback`, `Join`, `Restart` | A process is killed, is started, or both. |
//! | `Save` | Waits until the connected replicas report their edits as saved. |
//! | `Lose` | All processes are killed, and then started. |

use std::time::Duration;

use crdt_core::testkit::Pick;

use super::ledger::Ledger;
use super::{Node, Reading, Settings, System};
use crate::law::{Broken, Law, letter};
use crate::report::Counts;
use crate::schedule::{Schedule, Step};
use crate::semantics::Violation;
use crate::trace::{End, Mark, Snapshot, Trace};
use crate::world::{Checked, unique_number};

const POLL: Duration = Duration::from_millis(10);
/// How long views must stay the same to count as quiet.
const QUIET: Duration = Duration::from_millis(50);
/// Views that keep changing get this many times the patience.
const EXTENSIONS: u32 = 4;
/// How often an edit is tried again because its replica has changed since it was read.
const RETRIES: usize = 20;

pub(super) struct Finished {
    pub(super) trace: Trace,
    pub(super) counts: Counts,
    pub(super) took: Duration,
    /// The longest time after which a check has passed.
    pub(super) longest_wait: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Down,
    Disconnected,
    Connected,
}

/// The view of each running replica, or why it could not be read.
type Views = Vec<(u8, Result<Reading, String>)>;

struct Run<'a> {
    settings: &'a Settings,
    system: &'a mut dyn System,
    status: Vec<Status>,
    /// The number of edits of each replica, and the view that the picture shows for it.
    edits: Vec<usize>,
    drawn: Vec<Option<String>>,
    ledger: Ledger,
    /// The view that all replicas had when every edit was saved, unless there have been edits since.
    saved_view: Option<String>,
    has_had_fault: bool,
    longest_wait: Duration,
    trace: Trace,
    counts: Counts,
}

pub(super) fn run(settings: &Settings, system: &mut dyn System, schedule: &Schedule) -> Finished {
    let count = usize::from(schedule.replicas);
    let mut run = Run {
        settings,
        system,
        status: vec![Status::Down; count],
        edits: vec![0; count],
        drawn: vec![None; count],
        ledger: Ledger::default(),
        saved_view: None,
        has_had_fault: false,
        longest_wait: Duration::ZERO,
        trace: Trace { has_server: settings.has_server, ..Trace::new(schedule.replicas) },
        counts: Counts::default(),
    };
    run.trace.broken = run.play(&schedule.steps).err().map(|broken| *broken);
    let end = |(at, view): (u8, &Option<String>)| Some(End { at, view: view.clone()?, known: None });
    run.trace.ends = (0..).zip(&run.drawn).filter_map(end).collect();
    Finished {
        took: run.system.elapsed(),
        longest_wait: run.longest_wait,
        trace: run.trace,
        counts: run.counts,
    }
}

fn failed(at: u8, what: &str, error: String) -> Box<Broken> {
    Broken::new(Law::NoPanic, &[at], &[(format!("{what} has failed"), error)])
}

impl Run<'_> {
    fn play(&mut self, steps: &[Step]) -> Checked {
        self.start_all(false)?;
        for step in steps {
            if self.step(*step)? {
                self.counts.kinds[step.kind() as usize] += 1;
            }
        }
        self.trace.marks.push((Mark::Settle, None));
        self.start_all(true)?;
        self.cut(0)?;
        self.check()
    }

    /// Returns whether the step did anything.
    fn step(&mut self, step: Step) -> Checked<bool> {
        match step {
            Step::Edit { at, bytes } if self.replicas().contains(&at) && self.is_up(at) => {
                self.edit(at, &bytes)?
            }
            Step::Sync { .. } => {
                self.trace.marks.push((Mark::Rule("wait until quiet"), None));
                self.wait_until_quiet()?;
            }
            Step::Cut { sides } if self.settings.can_disconnect => return self.cut(sides),
            Step::Heal => return self.cut(0),
            Step::Rollback { at } | Step::Restart { at, .. } if self.can_kill(at) => {
                self.note_saved()?;
                self.kill(at)?;
                if matches!(step, Step::Restart { .. }) {
                    self.start(at, true)?;
                }
            }
            Step::Join { at } if !self.is_up(at) => self.start(at, true)?,
            Step::Save { .. } if self.settings.reports_saved => self.wait_until_saved()?,
            Step::Lose { .. } => {
                self.note_saved()?;
                // The server goes first, so that it cannot react when its clients leave.
                for at in (0..self.trace.replicas).rev() {
                    if self.can_kill(at) {
                        self.kill(at)?;
                    }
                }
                self.start_all(true)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn replicas(&self) -> std::ops::Range<u8> {
        0..self.trace.replicas - u8::from(self.settings.has_server)
    }

    fn node(&self, at: u8) -> Node {
        if self.replicas().contains(&at) { Node::Replica(at) } else { Node::Server }
    }

    fn is_up(&self, at: u8) -> bool {
        self.status[usize::from(at)] != Status::Down
    }

    fn can_kill(&self, at: u8) -> bool {
        self.is_up(at) && (self.settings.can_kill || self.node(at) == Node::Server)
    }

    fn note(&mut self, at: u8, sign: char, label: &str) {
        self.trace.marks.push((Mark::Note { at, sign, label: label.to_owned() }, None));
    }

    /// Draws a view if it has changed. It belongs to `mark`, or to a mark of its own.
    fn draw(&mut self, at: u8, view: &str, mark: Option<Mark>) {
        let has_changed = self.drawn[usize::from(at)].replace(view.to_owned()).is_none_or(|old| old != view);
        if has_changed || mark.is_some() {
            let snapshot = Snapshot { at, view: view.to_owned(), internals: None };
            self.trace.marks.push((mark.unwrap_or(Mark::Read { at }), Some(snapshot)));
        }
    }

    fn start(&mut self, at: u8, is_drawn: bool) -> Checked {
        if is_drawn {
            self.note(at, '↻', "starts");
        }
        self.status[usize::from(at)] = Status::Connected;
        self.system.start(self.node(at)).map_err(|error| failed(at, "start", error))
    }

    fn start_all(&mut self, is_drawn: bool) -> Checked {
        for at in (self.replicas().end..self.trace.replicas).chain(self.replicas()) {
            if !self.is_up(at) {
                self.start(at, is_drawn)?;
            }
        }
        Ok(())
    }

    fn kill(&mut self, at: u8) -> Checked {
        self.note(at, '✕', "is killed");
        self.has_had_fault = true;
        self.status[usize::from(at)] = Status::Down;
        self.ledger.mark_killed(at);
        self.system.kill(self.node(at)).map_err(|error| failed(at, "kill", error))
    }

    /// Returns whether a connection has changed.
    fn cut(&mut self, sides: u8) -> Checked<bool> {
        let mut has_changed = false;
        for at in self.replicas() {
            let (status, sign, label) = match (sides >> at & 1 == 1, self.status[usize::from(at)]) {
                (true, Status::Connected) => (Status::Disconnected, '⊘', "disconnects"),
                (false, Status::Disconnected) => (Status::Connected, '⇄', "reconnects"),
                _ => continue,
            };
            self.note(at, sign, label);
            self.status[usize::from(at)] = status;
            self.has_had_fault = true;
            has_changed = true;
            let result = self.system.set_connected(at, status == Status::Connected);
            result.map_err(|error| failed(at, label.trim_end_matches('s'), error))?;
        }
        Ok(has_changed)
    }

    fn edit(&mut self, at: u8, bytes: &[u8; 5]) -> Checked {
        let unique = unique_number(at, self.edits[usize::from(at)], self.trace.replicas);
        self.edits[usize::from(at)] += 1;
        for _ in 0..RETRIES {
            let view = match self.system.read(at) {
                Ok(view) => view,
                Err(error) => return self.tolerate(at, "read", error),
            };
            let command = self.system.command(at, &view, &mut Pick::unlimited(bytes).for_edit(unique));
            let command = command.map_err(|error| failed(at, "command", error))?;
            let result = self.system.edit(at, &view, &command);
            if result == Ok(false) {
                continue;
            }
            if self.drawn[usize::from(at)].is_some() || self.ledger.len() > 0 {
                self.draw(at, &view.text, None);
            }
            let mark = Mark::Edit { at, label: format!("{}: {}", self.ledger.len() + 1, command.label) };
            let after = self.system.read(at).map_or(view.text, |after| after.text);
            self.draw(at, &after, Some(mark));
            self.ledger.add(at, command.action.zip(view.shown), result.is_ok());
            self.saved_view = None;
            return result.map(drop).or_else(|error| self.tolerate(at, "edit", error));
        }
        self.tolerate(at, "edit", format!("the view has changed before each of {RETRIES} attempts"))
    }

    /// A system may refuse a request after a fault, but not before the first.
    fn tolerate(&mut self, at: u8, what: &str, error: String) -> Checked {
        if !self.has_had_fault {
            return Err(failed(at, what, error));
        }
        self.note(at, '!', &format!("{what} fails: {error}"));
        Ok(())
    }

    /// Asks the replicas with unsaved edits whether they are saved now.
    fn note_saved(&mut self) -> Checked {
        for at in self.replicas().filter(|_| self.settings.reports_saved) {
            if self.ledger.has_unsaved(at)
                && self.system.is_saved(at).map_err(|error| failed(at, "saved", error))?
            {
                self.ledger.mark_saved(at);
                self.note(at, '✓', "reports: saved");
            }
        }
        Ok(())
    }

    fn wait_until_saved(&mut self) -> Checked {
        let deadline = self.system.elapsed() + self.settings.patience;
        let has_server = !self.settings.has_server || self.is_up(self.replicas().end);
        loop {
            self.note_saved()?;
            let is_waiting =
                |at| self.status[usize::from(at)] == Status::Connected && self.ledger.has_unsaved(at);
            if !has_server || !self.replicas().any(is_waiting) || self.system.elapsed() >= deadline {
                return Ok(());
            }
            self.system.sleep(POLL / 10);
        }
    }

    fn wait_until_quiet(&mut self) -> Checked {
        if self.status.iter().all(|status| *status == Status::Connected) {
            return self.check();
        }
        self.watch(|_, _| true);
        Ok(())
    }

    /// Reads the replicas until they are quiet and `is_done` accepts their views, or until the patience is used up.
    fn watch(&mut self, is_done: impl Fn(&Self, &Views) -> bool) -> Views {
        let start = self.system.elapsed();
        let (mut views, mut changed) = (Views::new(), start);
        loop {
            let running = Vec::from_iter(self.replicas().filter(|at| self.is_up(*at)));
            let new = Vec::from_iter(running.into_iter().map(|at| (at, self.system.read(at))));
            let now = self.system.elapsed();
            if new != views {
                (views, changed) = (new, now);
            }
            let is_late =
                now - changed >= self.settings.patience || now - start >= self.settings.patience * EXTENSIONS;
            if is_late || now - changed >= QUIET && is_done(self, &views) {
                break;
            }
            self.system.sleep(POLL);
        }
        for (at, view) in &views {
            view.iter().for_each(|view| self.draw(*at, &view.text, None));
        }
        views
    }

    /// Waits until all laws hold. Every process must be running and connected.
    fn check(&mut self) -> Checked {
        let start = self.system.elapsed();
        let views = self.watch(|run, views| run.judge(views).is_ok());
        self.counts.laws[Law::Convergence as usize] += 1;
        self.counts.laws[Law::Spec as usize] += u64::from(self.settings.semantics.is_some());
        let can_see_loss = self.settings.semantics.is_some() || self.saved_view.is_some();
        self.counts.laws[Law::Durability as usize] +=
            u64::from(can_see_loss && self.ledger.has_killed_after_save());
        let view = self.judge(&views).map_err(|mut broken| {
            broken.sides.push(("waited".to_owned(), format!("{:?} for a change", self.settings.patience)));
            broken
        })?;
        self.longest_wait = self.longest_wait.max(self.system.elapsed() - start);
        self.note_saved()?;
        self.saved_view = view.filter(|_| self.ledger.is_all_saved());
        Ok(())
    }

    /// Checks the laws, and returns the view that the replicas share.
    fn judge(&self, views: &Views) -> Checked<Option<String>> {
        let read = |(at, view): &(u8, Result<Reading, String>)| {
            view.clone().map(|view| (*at, view)).map_err(|error| failed(*at, "read", error))
        };
        let views = views.iter().map(read).collect::<Checked<Vec<_>>>()?;
        let Some((first, view)) = views.first() else { return Ok(None) };
        let shows = |at: u8, view: &Reading| (format!("{} shows", letter(at)), view.text.clone());
        if let Some((at, other)) = views.iter().find(|(_, other)| other.text != view.text) {
            return Err(Broken::new(
                Law::Convergence,
                &[*first, *at],
                &[shows(*first, view), shows(*at, other)],
            ));
        }
        let all = Vec::from_iter(self.replicas());
        let wrong = |law, label: String, text| {
            Broken::new(law, &all, &[("all show".to_owned(), view.text.clone()), (label, text)])
        };
        if let Some((semantics, shown)) = self.settings.semantics.zip(view.shown.as_ref()) {
            if let Err(Violation(reason)) = self.ledger.check(semantics, shown, true) {
                let is_loss = self.ledger.check(semantics, shown, false).is_ok();
                return Err(wrong(
                    if is_loss { Law::Durability } else { Law::Spec },
                    format!("as {semantics}"),
                    reason,
                ));
            }
        } else if let Some(saved) = self.saved_view.as_ref().filter(|saved| **saved != view.text)
            && self.ledger.has_killed_after_save()
        {
            return Err(wrong(Law::Durability, "saved".to_owned(), saved.clone()));
        }
        Ok(Some(view.text.clone()))
    }
}
