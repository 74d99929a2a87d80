//! What the strong operations on one document and one lease must appear to do, and the check of a history against that.

use std::collections::BTreeSet;

use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};

/// Every write has a value of its own, so a value also stands for its `ETag`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Op {
    Read,
    /// A creation if `old` is `None`, and otherwise a compare-and-set.
    Write {
        old: Option<u64>,
        new: u64,
        fence: Option<u64>,
    },
    Acquire {
        holder: u64,
    },
    Renew {
        fence: u64,
    },
    Release {
        fence: u64,
    },
    ReadLease,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Answer {
    Value(Option<u64>),
    Lease(Option<Grant>),
    Done,
    Refused,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Grant {
    pub(super) holder: u64,
    pub(super) fence: u64,
}

#[derive(Clone, Default)]
struct Model {
    value: Option<u64>,
    lease: Option<Grant>,
    /// The fencing numbers that clients have seen and that are not granted yet. They grow, but jump after a failover.
    fences: BTreeSet<u64>,
}

impl SequentialSpec for Model {
    type Op = Op;
    type Ret = Answer;

    fn invoke(&mut self, op: &Op) -> Answer {
        let held = self.lease.map(|lease| lease.fence);
        match *op {
            Op::Read => Answer::Value(self.value),
            Op::Write { old, new, fence } if old == self.value && (fence.is_none() || fence == held) => {
                self.value = Some(new);
                Answer::Done
            }
            Op::Acquire { holder } if held.is_none() => {
                // A grant that nobody has seen is never released, so it is the last.
                self.lease = Some(Grant { holder, fence: self.fences.pop_first().unwrap_or(u64::MAX) });
                Answer::Lease(self.lease)
            }
            Op::Acquire { .. } | Op::ReadLease => Answer::Lease(self.lease),
            Op::Renew { fence } if held == Some(fence) => Answer::Done,
            Op::Release { fence } if held == Some(fence) => {
                self.lease = None;
                Answer::Done
            }
            Op::Write { .. } | Op::Renew { .. } | Op::Release { .. } => Answer::Refused,
        }
    }
}

/// Calls and answers, in the order in which the clients saw them. A call without an answer may take effect at any later time.
#[derive(Debug, Default)]
pub(super) struct History {
    calls: Vec<(Op, Option<Answer>)>,
    /// The number of each call: once when it is made, and again when it is answered.
    events: Vec<usize>,
}

impl History {
    pub(super) fn call(&mut self, op: Op) -> usize {
        self.events.push(self.calls.len());
        self.calls.push((op, None));
        self.calls.len() - 1
    }

    pub(super) fn answer(&mut self, call: usize, answer: Answer) {
        self.calls[call].1 = Some(answer);
        self.events.push(call);
    }

    pub(super) fn calls(&self) -> &[(Op, Option<Answer>)] {
        &self.calls
    }

    pub(super) fn is_linearizable(&self) -> bool {
        let fences = self.calls.iter().filter_map(|(_, answer)| match answer {
            Some(Answer::Lease(Some(grant))) => Some(grant.fence),
            _ => None,
        });
        let model = Model { fences: fences.collect(), ..Model::default() };
        let (mut tester, mut is_called) = (LinearizabilityTester::new(model), vec![false; self.calls.len()]);
        for &call in &self.events {
            let (op, answer) = self.calls[call];
            // Each call is a thread of its own. The search tries those with answers first.
            let thread = (answer.is_none(), call);
            match (std::mem::replace(&mut is_called[call], true), op, answer) {
                (_, Op::Read | Op::ReadLease | Op::Renew { .. }, None) => {} // without effect on the model
                (true, _, Some(answer)) => _ = tester.on_return(thread, answer).unwrap(),
                _ => _ = tester.on_invoke(thread, op).unwrap(),
            }
        }
        tester.is_consistent()
    }
}

#[test]
fn the_checker_rejects_planted_violations() {
    let check = |steps: &[(Op, Option<Answer>)]| {
        let mut history = History::default();
        for &(op, answer) in steps {
            let call = history.call(op);
            answer.into_iter().for_each(|answer| history.answer(call, answer));
        }
        history.is_linearizable()
    };
    let write = |old, new, fence| (Op::Write { old, new, fence }, Some(Answer::Done));
    let read = |value| (Op::Read, Some(Answer::Value(value)));
    let acquire =
        |holder, fence| (Op::Acquire { holder }, Some(Answer::Lease(Some(Grant { holder, fence }))));
    let (create, release) = (write(None, 1, None), (Op::Release { fence: 1 }, Some(Answer::Done)));
    let unanswered = (create.0, None);

    assert!(check(&[
        create,
        acquire(7, 1),
        write(Some(1), 2, Some(1)),
        release,
        acquire(8, 2),
        read(Some(2))
    ]));
    assert!(check(&[unanswered, read(None), read(Some(1))]));
    assert!(!check(&[unanswered, read(Some(1)), read(None)]), "a write that was seen is lost");
    assert!(!check(&[create, read(None)]), "a stale read");
    assert!(!check(&[create, write(None, 2, None)]), "two creations");
    assert!(!check(&[create, write(Some(1), 2, None), write(Some(1), 3, None)]), "a lost update");
    assert!(!check(&[acquire(7, 1), acquire(8, 2)]), "two holders");
    assert!(!check(&[acquire(7, 1), release, acquire(8, 1)]), "a repeated fencing number");
    assert!(!check(&[acquire(7, 1), release, acquire(8, 0)]), "a lower fencing number");
    assert!(!check(&[acquire(7, 1), release, write(None, 1, Some(1))]), "a write of a former holder");
}
