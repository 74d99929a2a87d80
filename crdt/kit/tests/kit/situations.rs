//! Situations are counted, and schedules that reach rare ones are varied.

use std::collections::BTreeSet;

use crdt::testkit::{Kit, Model, Pick, Report, Subject, reach_if};

const STAGES: [&str; 4] = ["one digit", "two digits", "three digits", "four digits"];

/// A combination lock, of which each edit guesses the next digit. It panics when it opens.
#[derive(Clone, Default)]
struct Lock<const DIGITS: usize>(BTreeSet<usize>);

impl<const DIGITS: usize> Model for Lock<DIGITS> {
    type Command = usize;
    type View = usize;

    fn new(_me: u8) -> Self {
        Lock::default()
    }

    fn command(&self, pick: &mut Pick<'_>) -> usize {
        pick.below(128)
    }

    fn edit(&mut self, _now: u64, guess: &usize) {
        if *guess == 17 + self.0.len() {
            self.0.insert(*guess);
        }
        (1..).zip(STAGES).for_each(|(digits, stage)| reach_if(self.0.len() == digits, stage));
        assert!(self.0.len() < DIGITS, "the lock is open");
    }

    fn merge(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    fn view(&self) -> usize {
        self.0.len()
    }
}

#[test]
fn named_situations_lead_to_a_bug_that_chance_misses() {
    assert!(Kit::<Lock<5>>::new().run(1, 10_000).passed());
    let guided = Kit::<Lock<5>>::new().situations(STAGES).run(1, 10_000);
    assert!(guided.to_string().contains("the lock is open"), "{guided}");
}

#[test]
fn a_guided_run_does_not_depend_on_the_threads() {
    let lock = Subject::new("lock", "never opens", Kit::<Lock<99>>::new().situations(STAGES));
    let summary = |report: Report| (report.situations().clone(), Vec::from_iter(report.steps()));
    let one = summary(lock.run_while(3, &mut |report| report.schedules < 1_500));
    assert!(one.0.counts().take(3).all(|(_, count)| count > 0), "{}", one.0);
    for threads in [1, 5] {
        assert_eq!(summary(lock.run_on(threads, 3, 1_500, &mut |_| true)), one);
    }
}

#[test]
#[should_panic(expected = "NEVER REACHED  the impossible")]
fn a_test_fails_if_it_never_reaches_a_situation() {
    #[derive(Clone)]
    struct Seen(bool);

    impl Model for Seen {
        type Command = ();
        type View = bool;
        const SITUATIONS: &[&str] = &["the impossible"];

        fn new(_me: u8) -> Self {
            Seen(false)
        }

        fn command(&self, _pick: &mut Pick<'_>) {}

        fn edit(&mut self, _now: u64, _command: &()) {
            self.0 = true;
        }

        fn merge(&mut self, other: &Self) {
            self.0 |= other.0;
        }

        fn view(&self) -> bool {
            self.0
        }
    }

    crdt::testkit::test(&Kit::<Seen>::new(), "seen", env!("CARGO_TARGET_TMPDIR"));
}
