//! The laws and the shrinking of live systems, with a small system that runs in virtual time.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crdt::testkit::internal::{Action, Shown};
use crdt::testkit::live::{self, Command, Extras, Node, Reading, Settings, System};
use crdt::testkit::semantics::Semantics;
use crdt::testkit::{Kind, Law, Pick, Report, Subject};

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    StoresLate,
    DropsOfflineEdits,
    CountsTwice,
    /// The clients hide this, because each keeps a local copy and uploads it again.
    StoresNothing,
    StopsSendingWhenClosed,
    StallsAfterOfflineEdit,
}

#[derive(Default)]
struct Client {
    edits: BTreeSet<u32>,
    acknowledged: BTreeSet<u32>,
    is_connected: bool,
    is_view_closed: bool,
    is_stalled: bool,
}

/// Clients that count through a server. Messages move only while the kit sleeps.
struct Counters {
    bug: Bug,
    has_spec: bool,
    clients: [Client; 4],
    memory: Option<BTreeSet<u32>>,
    disk: BTreeSet<u32>,
    edits: u32,
    time: Duration,
}

impl System for Counters {
    fn start(&mut self, node: Node) -> Result<(), String> {
        match node {
            Node::Server => self.memory = Some(self.disk.clone()),
            Node::Replica(at) => self.clients[usize::from(at)].is_connected = true,
        }
        Ok(())
    }

    fn kill(&mut self, node: Node) -> Result<(), String> {
        match node {
            Node::Server => self.memory = None,
            Node::Replica(at) => {
                let client = &mut self.clients[usize::from(at)];
                let old = std::mem::take(client);
                if self.bug == Bug::StoresNothing {
                    client.edits = old.edits;
                }
            }
        }
        Ok(())
    }

    fn set_connected(&mut self, replica: u8, is_connected: bool) -> Result<(), String> {
        self.clients[usize::from(replica)].is_connected = is_connected;
        Ok(())
    }

    fn set_view_open(&mut self, replica: u8, is_open: bool) -> Result<(), String> {
        self.clients[usize::from(replica)].is_view_closed = !is_open;
        Ok(())
    }

    fn read(&mut self, replica: u8) -> Result<Reading, String> {
        assert!(!self.clients[usize::from(replica)].is_view_closed);
        let count = self.clients[usize::from(replica)].edits.len() as i128;
        let count = if self.bug == Bug::CountsTwice { 2 * count } else { count };
        Ok(Reading { text: count.to_string(), shown: self.has_spec.then_some(Shown::Number(count)) })
    }

    fn command(&mut self, _replica: u8, _view: &Reading, _pick: &mut Pick<'_>) -> Result<Command, String> {
        Ok(Command {
            text: String::new(),
            label: "+1".to_owned(),
            action: self.has_spec.then_some(Action::Count(1)),
        })
    }

    fn edit(&mut self, replica: u8, _view: &Reading, _command: &Command) -> Result<bool, String> {
        self.edits += 1;
        let client = &mut self.clients[usize::from(replica)];
        client.edits.insert(self.edits);
        if self.bug == Bug::DropsOfflineEdits && !client.is_connected {
            client.acknowledged.insert(self.edits);
        }
        client.is_stalled |= self.bug == Bug::StallsAfterOfflineEdit && !client.is_connected;
        Ok(true)
    }

    fn is_saved(&mut self, replica: u8) -> Result<bool, String> {
        let client = &self.clients[usize::from(replica)];
        assert!(!client.is_view_closed);
        Ok(!client.is_stalled && client.edits.is_subset(&client.acknowledged))
    }

    fn sleep(&mut self, time: Duration) {
        self.time += time;
        let Some(memory) = &mut self.memory else { return };
        for client in self.clients.iter_mut().filter(|client| client.is_connected) {
            if self.bug == Bug::StopsSendingWhenClosed && client.is_view_closed {
                continue;
            }
            let skips =
                |edit: &&u32| self.bug == Bug::DropsOfflineEdits && client.acknowledged.contains(edit);
            memory.extend(client.edits.iter().filter(|edit| !skips(edit)));
            client.edits.extend(&*memory);
            client.acknowledged.extend(&*memory);
        }
        if ![Bug::StoresLate, Bug::StoresNothing].contains(&self.bug) {
            self.disk.clone_from(memory);
        }
    }

    fn elapsed(&self) -> Duration {
        self.time
    }
}

fn test(semantics: Option<Semantics>, bug: fn(u64) -> Bug) -> Report {
    search(&subject(semantics, Extras::default(), bug))
}

fn test_with_extras(semantics: Option<Semantics>, bug: fn(u64) -> Bug) -> Report {
    search(&subject(semantics, all_extras(), bug))
}

fn search(subject: &Subject) -> Report {
    subject.run_while(1, &mut |report| report.schedules < 300)
}

fn all_extras() -> Extras {
    let mut extras = Extras::default();
    extras.has_new_device = true;
    extras.must_report_saved = true;
    extras.can_close_view = true;
    extras
}

/// `bug` receives the number of the run.
fn subject(semantics: Option<Semantics>, extras: Extras, bug: fn(u64) -> Bug) -> Subject {
    let settings = Settings {
        semantics,
        has_server: true,
        can_kill: true,
        can_disconnect: true,
        reports_saved: true,
        replicas: (2, 3),
        steps: 16,
        patience: Duration::from_millis(100),
        shrink_time: Duration::MAX,
    };
    let runs = AtomicU64::new(0);
    live::subject_with("counters", settings, extras, move || {
        Box::new(Counters {
            bug: bug(runs.fetch_add(1, Ordering::Relaxed)),
            has_spec: semantics.is_some(),
            clients: Default::default(),
            memory: None,
            disk: BTreeSet::new(),
            edits: 0,
            time: Duration::ZERO,
        })
    })
}

#[test]
fn edits_that_were_not_saved_may_be_lost() {
    for semantics in [Some(Semantics::Counter), None] {
        let report = test(semantics, |_| Bug::None);
        assert!(
            report.passed() && report.laws().any(|(law, count)| law == Law::Durability && count > 0),
            "{report}"
        );
    }
}

#[test]
fn each_bug_breaks_its_law_and_is_shrunk() {
    let counter = Some(Semantics::Counter);
    for (report, law, steps) in [
        (test(counter, |_| Bug::StoresLate), Law::Durability, 3),
        (test(None, |_| Bug::StoresLate), Law::Durability, 3),
        (test(None, |_| Bug::DropsOfflineEdits), Law::Convergence, 2),
        (test(counter, |_| Bug::CountsTwice), Law::Spec, 1),
    ] {
        let failure = report.failure.unwrap();
        assert_eq!((failure.law(), failure.schedule().steps.len()), (Some(law), steps), "{failure}");
        assert!(failure.to_string().contains("it failed again in 3 of 3 runs"), "{failure}");
    }
}

#[test]
fn a_correct_system_passes_the_extra_checks() {
    for semantics in [Some(Semantics::Counter), None] {
        let report = test_with_extras(semantics, |_| Bug::None);
        assert!(report.passed(), "{report}");
        assert!(report.laws().any(|(law, _)| law == Law::Progress));
        for kind in [Kind::Copy, Kind::Send] {
            assert!(report.steps().any(|(other, count)| other == kind && count > 0), "no step {kind:?}");
        }
    }
}

#[test]
fn some_bugs_show_only_with_the_extra_checks() {
    let check = |semantics, bug: fn(u64) -> Bug, law, steps, words| {
        let report = test(semantics, bug);
        assert!(report.passed(), "{report}");

        let failure = test_with_extras(semantics, bug).failure.unwrap();
        assert_eq!(failure.law(), Some(law), "{failure}");
        assert_eq!(failure.schedule().steps.len(), steps, "{failure}");
        assert!(failure.to_string().contains(words), "{failure}");
        assert!(failure.svg().contains(words), "{failure}");
        assert!(subject(semantics, all_extras(), bug).replay(&failure.replay()).is_err());
    };
    let counter = Some(Semantics::Counter);
    check(counter, |_| Bug::StoresNothing, Law::Durability, 3, "joins");
    check(None, |_| Bug::StoresNothing, Law::Durability, 3, "joins");
    check(counter, |_| Bug::StopsSendingWhenClosed, Law::Spec, 2, "closes its view");
    check(counter, |_| Bug::StallsAfterOfflineEdit, Law::Progress, 2, "disconnects");
}

/// The steps are an edit, a wait until it is saved, and a kill of all processes, as the releases encode them.
#[test]
fn an_earlier_replay_keeps_its_meaning() {
    let replay = "crdt-fuzz/1 0000000000000000 0000000000000000 e800000000000000 cc00000000000000";
    let counter = Some(Semantics::Counter);
    assert!(subject(counter, all_extras(), |_| Bug::None).replay(replay).is_ok());
    let failure = subject(counter, all_extras(), |_| Bug::StoresLate).replay(replay).unwrap_err();
    assert!(failure.to_string().contains("law broken: durability"), "{failure}");
}

#[test]
fn a_failure_that_happens_in_one_of_three_runs_is_shrunk() {
    let failure =
        test(Some(Semantics::Counter), |run| if run % 3 == 0 { Bug::StoresLate } else { Bug::None })
            .failure
            .unwrap();
    assert_eq!(failure.schedule().steps.len(), 3, "{failure}");
    assert!(failure.to_string().contains("it failed again in 1 of 3 runs"), "{failure}");
}

#[test]
fn a_failure_that_never_repeats_is_still_reported() {
    let failure = test(Some(Semantics::Counter), |run| if run == 0 { Bug::CountsTwice } else { Bug::None })
        .failure
        .unwrap();
    assert!(
        failure.law().is_some() && failure.to_string().contains("did not happen again in 5 runs"),
        "{failure}"
    );
}
