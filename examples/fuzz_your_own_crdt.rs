//! Test your own CRDT with the convergence kit, and get a diagram of the bug.
//!
//! `cargo run -p crdt --features testkit --example fuzz_your_own_crdt` shows what a failure looks like.
//! Append `-- fuzz fixed` to test the corrected type. In your own project, one line defines the test:
//! `crdt::fuzz_crdt!(flag: Flag);`

use crdt::testkit::{Kit, Model, Pick, Subject, cli};

/// A flag where the last write wins. It numbers writes instead of reading a clock.
#[derive(Clone)]
struct Flag<const FIXED: bool> {
    me: u8,
    on: bool,
    /// The number of the last write, and the replica that made it.
    stamp: (u64, u8),
}

impl<const FIXED: bool> Model for Flag<FIXED> {
    type Command = bool;
    type View = bool;

    fn new(me: u8) -> Self {
        Flag { me, on: false, stamp: (0, 0) }
    }

    fn command(&self, pick: &mut Pick<'_>) -> bool {
        pick.flip()
    }

    fn edit(&mut self, _now: u64, on: &bool) {
        self.on = *on;
        self.stamp = (self.stamp.0 + 1, self.me);
    }

    fn merge(&mut self, other: &Self) {
        // The bug: if two writes have the same number, the result depends on the order of merging.
        let later = if FIXED { other.stamp > self.stamp } else { other.stamp.0 >= self.stamp.0 };
        if later {
            (self.on, self.stamp) = (other.on, other.stamp);
        }
    }

    fn view(&self) -> bool {
        self.on
    }

    /// After a restore from an old backup, the replica needs a new id, or two writes could get the same
    /// stamp.
    fn reborn(&mut self, me: u8) {
        self.me = me;
    }
}

fn main() -> std::process::ExitCode {
    if std::env::args().len() > 1 {
        return cli(&[
            Subject::wrong("flag", "ties are not broken", Kit::<Flag<false>>::new().rollback()),
            Subject::new("fixed", "the replica id breaks ties", Kit::<Flag<true>>::new().rollback()),
        ]);
    }
    let report = Kit::<Flag<false>>::new().run(1, 10_000);
    let fixed = Kit::<Flag<true>>::new().rollback().run(1, 10_000);
    println!("With the bug:\n\n{report}\nWith the fix: {fixed}");
    match (report.failure, fixed.failure) {
        (Some(_), None) => std::process::ExitCode::SUCCESS,
        _ => std::process::ExitCode::FAILURE,
    }
}
