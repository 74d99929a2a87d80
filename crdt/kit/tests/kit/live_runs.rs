//! The laws and the shrinking of live systems, with a small system that runs in virtual time.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crdt::testkit::live::{self, Command, Node, Reading, Settings, System};
use crdt::testkit::semantics::{Action, Semantics, Shown};
use crdt::testkit::{Law, Pick, Report};

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    StoresLate,
    DropsOfflineEdits,
    CountsTwice,
}

#[derive(Default)]
struct Client {
    edits: BTreeSet<u32>,
    acknowledged: BTreeSet<u32>,
    is_connected: bool,
}

/// Clients that count through a server. Messages move only while the kit sleeps.
struct Counters {
    bug: Bug,
    has_spec: bool,
    clients: [Client; 3],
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
            Node::Replica(at) => self.clients[usize::from(at)] = Client::default(),
        }
        Ok(())
    }

    fn set_connected(&mut self, replica: u8, is_connected: bool) -> Result<(), String> {
        self.clients[usize::from(replica)].is_connected = is_connected;
        Ok(())
    }

    fn read(&mut self, replica: u8) -> Result<Reading, String> {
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
        Ok(true)
    }

    fn is_saved(&mut self, replica: u8) -> Result<bool, String> {
        let client = &self.clients[usize::from(replica)];
        Ok(client.edits.is_subset(&client.acknowledged))
    }

    fn sleep(&mut self, time: Duration) {
        self.time += time;
        let Some(memory) = &mut self.memory else { return };
        for client in self.clients.iter_mut().filter(|client| client.is_connected) {
            let skips =
                |edit: &&u32| self.bug == Bug::DropsOfflineEdits && client.acknowledged.contains(edit);
            memory.extend(client.edits.iter().filter(|edit| !skips(edit)));
            client.edits.extend(&*memory);
            client.acknowledged.extend(&*memory);
        }
        if self.bug != Bug::StoresLate {
            self.disk.clone_from(memory);
        }
    }

    fn elapsed(&self) -> Duration {
        self.time
    }
}

/// `bug` receives the number of the run.
fn test(semantics: Option<Semantics>, bug: fn(u64) -> Bug) -> Report {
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
    let subject = live::subject("counters", settings, move || {
        Box::new(Counters {
            bug: bug(runs.fetch_add(1, Ordering::Relaxed)),
            has_spec: semantics.is_some(),
            clients: Default::default(),
            memory: None,
            disk: BTreeSet::new(),
            edits: 0,
            time: Duration::ZERO,
        })
    });
    subject.run_while(1, &mut |report| report.schedules < 300)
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
