//! Retention on a shared store. The periods, the time marks and the trimming itself are those of the
//! [embedded store](sync_daemon_store::embedded::retention); only the bookkeeping differs, and is kept in side [`records`].
//!
//! | step | who | module |
//! |---|---|---|
//! | the change feed shows new events, which get a time mark | the daemon that has the job | [`sweeper`] |
//! | a document whose oldest mark is due is trimmed, and a notice is left | the same daemon | [`sweeper`] |
//! | the copies in memory are trimmed | every daemon, when it reads the notice | [`notices`] |
//!
//! Marks and notices name versions and not commits, so they stay true when the database goes back to an earlier state.

mod notices;
mod records;
mod sweeper;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::tasks::Tasks;

use crate::jobs::Jobs;

/// The minimum and maximum pause of both tasks. A daemon that is killed takes at most one pause off the shared clock.
const PAUSE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));

/// Starts the tasks, if the peer has a shared store and retention periods.
pub fn spawn(documents: &Documents, jobs: &Jobs, tasks: &Tasks) {
    let Some(store) = documents.store().shared() else { return };
    let Some(interval) = store.policy().sweep_interval() else { return };
    let pause = interval.clamp(PAUSE.0, PAUSE.1);
    let follow = notices::follow(documents.clone(), Arc::clone(store), pause);
    tasks.spawn_essential("the task that trims documents in memory", follow);
    let store = Arc::clone(store);
    let documents = documents.clone();
    let start = move || sweeper::run(documents.clone(), Arc::clone(&store), interval, pause).boxed();
    jobs.spawn("the task for retention".to_owned(), "retention".to_owned(), Box::new(start));
}
