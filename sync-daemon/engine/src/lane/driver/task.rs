//! [`LaneTask`]: the task that gives a lane's driver its turns, and does all of the lane's waiting.
//!
//! The driver is behind a lock, which the task never holds while it waits for a command or for room in the store. So the thread
//! of an app can [take a turn of its own](super::direct) however slow the disk is. The guard of the lock is not `Send`,
//! which lets the compiler check this.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Millis;
use sync_daemon_store::embedded::Store;
use tokio::sync::mpsc;
use tokio::task::{unconstrained, yield_now};
use tokio::time::{Instant, sleep, timeout};

use super::direct::SharedDriver;
use super::store::StoreQueue;
use super::{BURST_TIME, Command, Driver};
use crate::wire::Haste;

/// How long a stopping lane waits for a shared store, and how often it looks at its timers meanwhile.
const STOP_WITHIN: Duration = Duration::from_secs(5);
const STOP_TICK: Duration = Duration::from_millis(50);
/// The longest time for which a lane sets its timer.
const LONGEST_SLEEP: Millis = 3_600_000;

pub(crate) struct LaneTask {
    driver: Arc<SharedDriver>,
    store: StoreQueue,
}

impl LaneTask {
    pub(crate) fn new(driver: Driver) -> Self {
        LaneTask { store: driver.store.queue(driver.lane), driver: Arc::new(SharedDriver::new(driver)) }
    }

    pub(crate) fn driver(&self) -> &Arc<SharedDriver> {
        &self.driver
    }

    /// Runs until it is told to stop or the last handle to the peer is dropped.
    pub(crate) async fn run(self, mut commands: mpsc::Receiver<Command>) {
        loop {
            let (pause, has_more) = {
                let driver = self.driver.lock();
                let pause = driver.deadline().map(|at| at.saturating_sub(driver.now()).min(LONGEST_SLEEP));
                (pause, driver.connections.has_ready())
            };
            let mut haste = Haste::Prompt;
            let command = tokio::select! {
                biased;
                command = commands.recv() => match command {
                    Some(command) => Some(command),
                    None => return,
                },
                () = yield_now(), if has_more => None,
                () = self.store.reported() => None,
                () = sleep(Duration::from_millis(pause.unwrap_or_default())), if pause.is_some() => {
                    haste = Haste::Routine;
                    None
                }
            };
            let began = Instant::now();
            let turn = self.driver.lock().take_turn(command, &mut commands, began);
            if turn.is_break() {
                self.stop().await;
                // A command that is sent while the receiver is being dropped would stay queued, and its caller wait for ever.
                commands.close();
                while commands.recv().await.is_some() {}
                return;
            }
            self.flush(haste).await;
            if began.elapsed() >= BURST_TIME {
                yield_now().await;
            }
        }
    }

    /// Carries out the node's outputs, transmits on writable links, passes new deltas to the store, and wakes
    /// waiters.
    async fn flush(&self, haste: Haste) {
        // Our tombstone covers the dropped edits. If a peer sent it back after a crash, nothing would look unseen.
        let unsaved_copies = self.driver.lock().begin_flush();
        if let Some(copies) = unsaved_copies {
            copies.flush().await;
        }
        // Try each write now. If each counted as a step of this task, the runtime would put off most of them.
        unconstrained(async { self.driver.lock().send(haste) }).await;
        self.append_forgotten().await;
        self.append_batch().await;
        self.append_guarded().await;
        let is_outbox_due = self.driver.lock().finish_appending();
        if let Some(store) = self.store.embedded() {
            self.repair(store).await;
        }
        if is_outbox_due {
            self.append_outbox().await;
        }
        // Waiters may write to sockets too.
        unconstrained(async { self.driver.lock().finish_flush() }).await;
    }

    /// Tells the store about the forgotten documents. This must precede their new deltas.
    async fn append_forgotten(&self) {
        let forgotten = self.driver.lock().local.take_forgotten();
        let Some(store) = self.store.embedded() else { return };
        for doc in forgotten {
            store.forget(doc).await;
        }
    }

    /// Passes the deltas of this burst to the store.
    async fn append_batch(&self) {
        let typed = self.driver.lock().batch.take_typed();
        loop {
            let Some(appends) = self.driver.lock().next_appends(&typed) else { return };
            for append in appends {
                // Only a guard can make this fail.
                let _ = self.store.append(append).await;
            }
        }
    }

    /// Passes the changes with guards to the store.
    async fn append_guarded(&self) {
        let unsent = self.driver.lock().write_ahead.take_unsent();
        for doc in unsent {
            let Some(append) = self.driver.lock().guarded_append(&doc) else { continue };
            if let Err(violation) = self.store.append(append).await {
                let mut driver = self.driver.lock();
                let now = driver.now();
                driver.refuse_write_ahead(now, &doc, violation);
            }
        }
    }

    /// Stores documents again that are damaged on disk but intact in memory, and tells the store when the lane has caught up.
    async fn repair(&self, store: &Store) {
        let Some(repairs) = self.driver.lock().take_repairs() else { return };
        for (record, why) in repairs.rewrites {
            store.rewrite(record, &why).await;
        }
        if let Some(lane) = repairs.caught_up {
            store.mark_caught_up(lane).await;
        }
    }

    async fn append_outbox(&self) {
        let unsaved = self.driver.lock().outbox.take_unsaved();
        let Some(store) = self.store.embedded() else { return };
        for (doc, state) in unsaved {
            store.append_outbox(doc, &state).await;
        }
    }

    async fn stop(self) {
        self.driver.lock().end_due_gatherings(Millis::MAX);
        self.flush(Haste::Prompt).await;
        self.finish_storing().await;
        self.append_outbox().await;
        self.driver.lock().finish_stopping();
    }

    /// Waits briefly until a shared store has all edits, because only the lane can queue them again in a new generation.
    async fn finish_storing(&self) {
        let deadline = Instant::now() + STOP_WITHIN;
        while Instant::now() < deadline && self.driver.lock().read_back_unsettled() {
            let _ = timeout(STOP_TICK, self.store.reported()).await;
            {
                let mut driver = self.driver.lock();
                let now = driver.now();
                driver.handle_reports(now);
            }
            self.flush(Haste::Prompt).await;
        }
    }
}
