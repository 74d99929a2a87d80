//! [`Turns`]: lets the threads of an app update a document one after another, so that each sees what the last has written.

use std::collections::VecDeque;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::error::RawErrorKind::Busy;
use crate::error::Result;

/// The app's code runs during a turn, and may wait for a thread that is waiting here. This limit makes that an error.
const LONGEST_TURN: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// The first thread has the turn, and the others wait in the order of their arrival.
    queue: Mutex<VecDeque<ThreadId>>,
    advanced: Condvar,
}

/// It passes to the next thread when it is dropped.
#[derive(Debug)]
pub(crate) struct Turn(Arc<Turns>);

impl Turns {
    pub(crate) fn wait(self: &Arc<Self>) -> Result<Turn> {
        let me = thread::current().id();
        let mut queue = self.queue.lock();
        if queue.front() == Some(&me) {
            return Err(
                Busy.because("this thread is inside another update of the document; nothing was written")
            );
        }
        queue.push_back(me);
        while queue.front() != Some(&me) {
            // The limit starts again with each turn, so a long queue is no error.
            let is_stuck = self.advanced.wait_for(&mut queue, LONGEST_TURN).timed_out();
            if is_stuck && queue.front() != Some(&me) {
                queue.retain(|waiting| *waiting != me);
                return Err(Busy.because(format_args!(
                    "another update of the document has not ended within {} seconds; nothing was written",
                    LONGEST_TURN.as_secs()
                )));
            }
        }
        Ok(Turn(Arc::clone(self)))
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.0.queue.lock().pop_front();
        self.0.advanced.notify_all();
    }
}
