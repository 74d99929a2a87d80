//! Runs schedules on several threads, with the same result as on one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

use super::kit::Report;
use super::subject::Subject;

/// The number of schedules that a thread claims at a time.
const BATCH: u64 = 64;

impl Subject {
    /// Runs up to `schedules` random schedules on `threads` threads, while `more` returns `true`. It reports
    /// the same failure as [`run_while`](Self::run_while), regardless of thread timing.
    ///
    /// ```
    /// use crdt::replica::Replica;
    /// use crdt::set::AwSet;
    /// use crdt::testkit::{Kit, Subject};
    ///
    /// let set = Subject::new("aw-set", "add wins", Kit::<Replica<AwSet<u8>>>::new().deltas());
    /// assert_eq!(set.run_on(2, 1, 100, &mut |_| true).schedules, 100);
    /// ```
    pub fn run_on(
        &self,
        threads: usize,
        seed: u64,
        schedules: u64,
        more: &mut dyn FnMut(&Report) -> bool,
    ) -> Report {
        let next = AtomicU64::new(0);
        // The first batch that is no longer needed.
        let end = AtomicU64::new(schedules.div_ceil(BATCH));
        let wanted = |batch| batch < end.load(Ordering::Relaxed);
        let (done, reports) = mpsc::channel();
        let work = |done: mpsc::Sender<(u64, Report)>| loop {
            let batch = next.fetch_add(1, Ordering::Relaxed);
            if !wanted(batch) {
                return;
            }
            let first = batch * BATCH;
            let most = BATCH.min(schedules - first);
            let report = self.run_from(seed, first, &mut |r| r.schedules < most && wanted(batch));
            if report.failure.is_some() {
                end.fetch_min(batch + 1, Ordering::Relaxed);
            }
            if done.send((batch, report)).is_err() {
                return;
            }
        };
        thread::scope(|scope| {
            for _ in 0..threads.max(1) {
                let done = done.clone();
                scope.spawn(|| work(done));
            }
            drop(done);
            // Combine the reports in order, so that the earliest failing schedule is the one reported.
            let (mut early, mut all, mut expected) = (BTreeMap::new(), Report::default(), 0);
            for (batch, report) in reports {
                early.insert(batch, report);
                while let Some(report) = early.remove(&expected).filter(|_| all.failure.is_none()) {
                    all.add(report);
                    expected += 1;
                }
                if !more(&all) {
                    end.store(0, Ordering::Relaxed);
                }
            }
            all
        })
    }
}
