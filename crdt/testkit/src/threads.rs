//! Runs schedules on several threads, with the same result as on one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, mpsc};
use std::thread;
use std::time::Duration;

use super::guide::{BATCH, Batch, Guides};
use super::report::Report;
use super::subject::Subject;

/// A batch of a slow type can take much longer than the time limit of the run, so that is checked this often.
const POLL: Duration = Duration::from_millis(200);

impl Subject {
    /// Runs up to `schedules` random schedules on `threads` threads, while `more` returns `true`. It reports
    /// the same failure as [`run_while`](Self::run_while), regardless of thread timing.
    pub fn run_on(
        &self,
        threads: usize,
        seed: u64,
        schedules: u64,
        more: &mut dyn FnMut(&Report) -> bool,
    ) -> Report {
        if self.kit().is_live() {
            return self.run_while(seed, &mut |report| report.schedules < schedules && more(report));
        }
        let (threads, batches) = (threads.max(1), schedules.div_ceil(BATCH));
        // The first batch that is no longer needed.
        let end = AtomicU64::new(batches);
        let wanted = |batch| batch < end.load(Ordering::Relaxed);
        let ((start, started), (done, results)) = (mpsc::channel::<Batch>(), mpsc::channel());
        let started = Mutex::new(started);
        let next_batch = || started.lock().ok()?.recv().ok();
        let work = |done: mpsc::Sender<_>| {
            while let Some(batch) = next_batch() {
                let mut report = self.kit().empty_report();
                let outcomes = self.kit().run_batch(&batch, &mut report, &mut |_| wanted(batch.number));
                if report.failure.is_some() {
                    end.fetch_min(batch.number + 1, Ordering::Relaxed);
                }
                let _ = done.send((batch.number, (report, outcomes.unwrap_or_default())));
            }
        };
        thread::scope(|scope| {
            for _ in 0..threads {
                let done = done.clone();
                scope.spawn(|| work(done));
            }
            drop(done);
            let start = start; // the workers end when it is dropped
            let mut all = self.kit().empty_report();
            let mut guides = Guides::new(!all.situations().is_empty());
            let (mut number, mut running, mut expected, mut early) = (0, 0, 0, BTreeMap::new());
            loop {
                while running < 2 * threads
                    && wanted(number)
                    && let Some(guide) = guides.for_batch(number)
                {
                    let _ =
                        start.send(Batch { seed, number, len: BATCH.min(schedules - number * BATCH), guide });
                    (number, running) = (number + 1, running + 1);
                }
                if running == 0 {
                    return all;
                }
                match results.recv_timeout(POLL) {
                    Ok((ended, result)) => {
                        running -= 1;
                        early.insert(ended, result);
                    }
                    Err(mpsc::RecvTimeoutError::Timeout) => {}
                    Err(mpsc::RecvTimeoutError::Disconnected) => return all,
                }
                // Combine the reports in order, so that the earliest failing schedule is the one reported.
                while let Some((report, outcomes)) = early.remove(&expected).filter(|_| all.failure.is_none())
                {
                    all.add(report);
                    guides.push(outcomes);
                    expected += 1;
                }
                if !more(&all) {
                    end.store(0, Ordering::Relaxed);
                }
            }
        })
    }
}
