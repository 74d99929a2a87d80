//! Lets libFuzzer choose the kit's schedules. Replace `Stock` with your own type.
#![no_main]

use std::time::Duration;

use crdt::testkit::{Kit, Model, Pick, Schedule};

/// Keep this below libFuzzer's `-timeout`, which would take a long shrinking for a hang.
const SHRINK_TIME: Duration = Duration::from_secs(5);

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    // Add what your type supports, such as `.deltas()`, `.ops()` or `.codec()`.
    let kit = Kit::<Stock>::new().replicas(2..=4).shrink_for(SHRINK_TIME);
    // The kit catches the type's panics before libFuzzer's hook can abort, so they are shrunk too.
    if let Err(failure) = kit.check(bytes) {
        panic!("\n{failure}");
    }
});

/// Counts the items on a shelf, which starts with one. Its bug is that two replicas can both take the last one.
#[derive(Clone, Default)]
struct Stock {
    me: usize,
    added: [u32; Schedule::MAX_REPLICAS as usize],
    taken: [u32; Schedule::MAX_REPLICAS as usize],
}

#[derive(Clone, Debug)]
enum Command {
    Add,
    Take,
}

impl Model for Stock {
    type Command = Command;
    type View = u32;

    fn new(me: u8) -> Self {
        Stock { me: me.into(), ..Stock::default() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Command {
        if pick.flip() || self.view() == 0 { Command::Add } else { Command::Take }
    }

    fn edit(&mut self, _now: u64, command: &Command) {
        match command {
            Command::Add => self.added[self.me] += 1,
            Command::Take => self.taken[self.me] += 1,
        }
    }

    fn merge(&mut self, other: &Self) {
        for replica in 0..self.added.len() {
            self.added[replica] = self.added[replica].max(other.added[replica]);
            self.taken[replica] = self.taken[replica].max(other.taken[replica]);
        }
    }

    fn view(&self) -> u32 {
        let added: u32 = self.added.iter().sum();
        let taken: u32 = self.taken.iter().sum();
        (1 + added).checked_sub(taken).expect("the stock is never negative")
    }
}
