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
//! | `Copy` | The server restarts without its clients, and a new device must get all saved edits from it. |
//! | `Send` | The sender closes its view. Its next edit opens it again. |
//! | `Skew` | From now on, messages from and to the server take this long. |
//! | `Deliver` | Waits for `pick` times 10 ms. |

mod checks;

use std::cmp::Ordering;
use std::time::Duration;

use crdt_core::testkit::Pick;

use super::ledger::Ledger;
use super::{Extras, Node, PAUSE_UNIT, Settings, System};
use crate::law::{Broken, Checked, Law};
use crate::report::Counts;
use crate::schedule::{Schedule, Step};
use crate::trace::{End, Mark, Snapshot, Trace};
use crate::world::unique_number;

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

struct Run<'a> {
    settings: &'a Settings,
    extras: &'a Extras,
    system: &'a mut dyn System,
    /// The number of replicas that edit. The server follows them, and then the new device.
    clients: u8,
    status: Vec<Status>,
    is_view_closed: Vec<bool>,
    latency: Duration,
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

pub(super) fn run(
    settings: &Settings,
    extras: &Extras,
    system: &mut dyn System,
    schedule: &Schedule,
) -> Finished {
    let count = usize::from(schedule.replicas) + 1; // with the new device
    let clients = schedule.replicas - u8::from(settings.has_server);
    let mut run = Run {
        settings,
        extras,
        system,
        clients,
        status: vec![Status::Down; count],
        is_view_closed: vec![false; count],
        latency: Duration::ZERO,
        edits: vec![0; count],
        drawn: vec![None; count],
        ledger: Ledger::default(),
        saved_view: None,
        has_had_fault: false,
        longest_wait: Duration::ZERO,
        trace: Trace { server: settings.has_server.then_some(clients), ..Trace::new(schedule.replicas) },
        counts: Counts::default(),
    };
    run.trace.broken = run.play(&schedule.steps).err().map(|broken| *broken);
    let end = |(at, view): (u8, &Option<String>)| Some(End { at, view: view.clone()?, known: None });
    run.trace.ends = (0..clients).zip(&run.drawn).filter_map(end).collect();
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
        for (index, step) in steps.iter().enumerate() {
            if self.step(*step, steps.get(index + 1))? {
                self.counts.kinds[step.kind() as usize] += 1;
            }
        }
        self.trace.marks.push((Mark::Settle, None));
        self.start_all(true)?;
        self.cut(0)?;
        // Opening a view may send what should have been sent without it, so the others are checked first.
        if self.is_view_closed.contains(&true) {
            self.check()?;
            for at in self.replicas() {
                self.set_view_open(at, true)?;
            }
        }
        self.check()
    }

    /// Returns whether the step did anything.
    fn step(&mut self, step: Step, next: Option<&Step>) -> Checked<bool> {
        match step {
            Step::Edit { at, bytes } if self.replicas().contains(&at) && self.is_up(at) => {
                self.set_view_open(at, true)?;
                // Reading the result would give the replica time to send the edit, which a quick user does not.
                let closes_next = matches!(next, Some(Step::Send { from, .. }) if *from == at);
                self.edit(at, &bytes, !closes_next)?;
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
                for at in (0..self.processes()).rev() {
                    if self.can_kill(at) {
                        self.kill(at)?;
                    }
                }
                self.start_all(true)?;
            }
            Step::Copy { .. } if self.can_ask_new_device() => self.ask_new_device()?,
            Step::Send { from, .. } if self.can_close_view(from) => self.set_view_open(from, false)?,
            Step::Skew { ms, .. } if !self.extras.latency.is_zero() => self.set_latency(ms)?,
            Step::Deliver { pick, .. } if pick > 0 => self.pause(PAUSE_UNIT * u32::from(pick)),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn replicas(&self) -> std::ops::Range<u8> {
        0..self.clients
    }

    /// The number of replicas and servers, without the new device.
    fn processes(&self) -> u8 {
        self.clients + u8::from(self.settings.has_server)
    }

    fn node(&self, at: u8) -> Node {
        match at.cmp(&self.clients) {
            Ordering::Less => Node::Replica(at),
            Ordering::Equal => Node::Server,
            Ordering::Greater => Node::Replica(self.clients),
        }
    }

    fn is_connected(&self, at: u8) -> bool {
        self.status[usize::from(at)] == Status::Connected
    }

    /// Whether a replica is running and has its view open.
    fn can_read(&self, at: u8) -> bool {
        self.is_up(at) && !self.is_view_closed[usize::from(at)]
    }

    fn can_close_view(&self, at: u8) -> bool {
        self.extras.can_close_view && self.replicas().contains(&at) && self.can_read(at)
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
        for at in (self.clients..self.processes()).chain(self.replicas()) {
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
        self.is_view_closed[usize::from(at)] = false;
        self.ledger.mark_killed(at);
        self.system.kill(self.node(at)).map_err(|error| failed(at, "kill", error))
    }

    /// Returns whether a connection has changed.
    fn cut(&mut self, sides: u8) -> Checked<bool> {
        let mut has_changed = false;
        for at in self.replicas() {
            let should_connect = sides >> at & 1 == 0;
            if self.is_up(at) && self.is_connected(at) != should_connect {
                self.set_connected(at, should_connect)?;
                has_changed = true;
            }
        }
        Ok(has_changed)
    }

    fn set_connected(&mut self, at: u8, is_connected: bool) -> Checked {
        let Node::Replica(replica) = self.node(at) else { return Ok(()) };
        let (status, sign, label) = match is_connected {
            true => (Status::Connected, '⇄', "reconnects"),
            false => (Status::Disconnected, '⊘', "disconnects"),
        };
        self.note(at, sign, label);
        self.status[usize::from(at)] = status;
        self.has_had_fault = true;
        let result = self.system.set_connected(replica, is_connected);
        result.map_err(|error| failed(at, label.trim_end_matches('s'), error))
    }

    fn set_view_open(&mut self, at: u8, is_open: bool) -> Checked {
        if self.is_view_closed[usize::from(at)] != is_open {
            return Ok(());
        }
        let (sign, label, what) = match is_open {
            true => ('▷', "opens its view", "opening the view"),
            false => ('□', "closes its view", "closing the view"),
        };
        self.note(at, sign, label);
        self.is_view_closed[usize::from(at)] = !is_open;
        self.system.set_view_open(at, is_open).map_err(|error| failed(at, what, error))
    }

    fn set_latency(&mut self, ms: i64) -> Checked {
        // The shrinker also tries negative values.
        self.latency = Duration::from_millis(ms.max(0).unsigned_abs()).min(self.extras.latency);
        let server = self.clients;
        self.note(server, '◷', &format!("is {:?} away", self.latency));
        self.system.set_latency(self.latency).map_err(|error| failed(server, "adding latency", error))
    }

    fn pause(&mut self, time: Duration) {
        self.trace.marks.push((Mark::Rule("a pause"), None));
        self.system.sleep(time);
    }

    /// A run has one new device, and it is started only if it is known what it must show.
    fn can_ask_new_device(&self) -> bool {
        let is_first = self.trace.replicas == self.processes();
        let is_view_known = self.settings.semantics.is_some() || self.saved_view.is_some();
        self.extras.asks_new_device(self.settings) && is_first && is_view_known && self.ledger.has_saved()
    }

    /// Checks the server's storage alone. A client with a local copy would upload again whatever the server has lost.
    fn ask_new_device(&mut self) -> Checked {
        let (server, device) = (self.clients, self.processes());
        self.note_saved()?;
        if self.is_up(server) {
            self.kill(server)?;
        }
        let connected = Vec::from_iter(self.replicas().filter(|at| self.is_connected(*at)));
        for &at in &connected {
            self.isolate(at)?;
        }
        self.start(server, true)?;

        self.trace.replicas += 1;
        self.trace.marks.push((Mark::Join { at: device }, None));
        self.start(device, false)?;
        self.check_new_device(device)?;
        self.isolate(device)?;

        for at in connected {
            if self.is_up(at) {
                self.set_connected(at, true)?;
            } else {
                self.start(at, true)?;
            }
        }
        Ok(())
    }

    /// Keeps a replica from the server. Disconnecting is preferred, because its unsaved edits must then still survive.
    fn isolate(&mut self, at: u8) -> Checked {
        if self.settings.can_disconnect { self.set_connected(at, false) } else { self.kill(at) }
    }

    fn edit(&mut self, at: u8, bytes: &[u8; 5], reads_result: bool) -> Checked {
        let unique = unique_number(at, self.edits[usize::from(at)], self.processes());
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
            let after = if reads_result { self.system.read(at).ok() } else { None };
            self.draw(at, &after.map_or(view.text, |after| after.text), Some(mark));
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
}
