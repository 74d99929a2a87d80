//! [`Crash`]: a process has ended or hangs. The kit shrinks that like a panic, and the program then ends with the details.

use std::sync::{Mutex, PoisonError};

use crdt::testkit::internal::Raised;

static LAST: Mutex<Option<String>> = Mutex::new(None);

pub(super) struct Crash {
    /// What has happened, as in "ended before it replied".
    pub(super) what: String,
    /// The same with the command and the last exchange.
    pub(super) details: String,
    pub(super) is_hang: bool,
    /// Whether only one request was open, so that the details name the right one.
    pub(super) is_exact: bool,
}

impl Crash {
    /// Keeps the details for the end of the run, and returns the message for the picture.
    pub(super) fn record(self) -> String {
        let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_exact || last.is_none() {
            *last = Some(self.details);
        }
        let message = format!("the process {}", self.what);
        // The message of a crash has the exit status. That of a hang has the timeout, which says nothing about the fault.
        let origin = if self.is_hang { "a hang" } else { &message };
        Raised { message: &message, origin: Some(origin), stack: Vec::new() }.to_string()
    }
}

/// Returns the details of the last recorded crash, and forgets them.
pub(super) fn take_last() -> Option<String> {
    LAST.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// Ends the schedule. The kit reports that as it does a panic.
pub(super) fn fail(message: String) -> ! {
    std::panic::resume_unwind(Box::new(message))
}
