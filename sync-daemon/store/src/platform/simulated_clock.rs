//! The wall clock of a simulated machine.

use std::cell::Cell;
use std::time::Duration;

thread_local! {
    static CLOCKS_DIFFER: Cell<u64> = const { Cell::new(0) };
}

/// Makes clocks run ahead by a random time up to `most`, different at each reading.
pub fn let_clocks_differ(most: Duration) {
    CLOCKS_DIFFER.set(most.as_millis() as u64);
}

pub(crate) fn clock() -> u64 {
    let now = turmoil::since_epoch().unwrap_or_default().as_millis() as u64;
    now + fastrand::u64(0..=CLOCKS_DIFFER.get())
}
