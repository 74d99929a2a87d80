//! [`Member`]: one daemon's part in a fleet, from joining it to leaving it.

mod compactor;
mod feed;
mod services;
mod standby;
mod storage;
mod writer;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use futures_util::future::BoxFuture;
use sync_daemon_engine::metrics::Metrics;
use sync_daemon_store::error::{PeerError, StartError};
use sync_daemon_store::lanes::{LANES, lane};
use sync_daemon_store::platform;
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::storage::shared::{Predecessor, Report};
use sync_daemon_store::storage::{Guard, Record};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use super::database::{Database, Epoch};
use super::health::Health;
use super::relay::Relay;
use super::{BusUrl, StoreUrl};
use compactor::Compactor;
use feed::FeedEnd;
use standby::Leadership;
use writer::Task;

/// How many bytes of deltas may wait for the database in each lane. Beyond that, the lane stops taking edits.
const QUEUE_BYTES: usize = 16 << 20;
/// What a waiting delta counts besides its body.
const RECORD_OVERHEAD: usize = 256;
/// How long a stopping daemon waits for a database that does not take its commits.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// What a daemon needs to join a fleet.
#[derive(Debug)]
pub struct Settings<'a> {
    /// The daemon's name.
    pub name: &'a str,
    /// The PostgreSQL database that the fleet shares.
    pub url: &'a StoreUrl,
    /// Without a bus, the daemons of one database take turns.
    pub bus: Option<&'a BusUrl>,
    /// A file with certificates to trust.
    pub authority: Option<&'a Path>,
    /// For how long each document keeps its deleted content.
    pub retention: Policy,
    /// Where the member reports counts and timings.
    pub metrics: Metrics,
}

/// What the tasks of a member share.
#[derive(Debug)]
struct Parts {
    /// The id of this daemon as a writer and on the bus. It is new at each start.
    own: u64,
    database: Database,
    relay: Relay,
    health: Health,
    feed: FeedEnd,
    compactor: Compactor,
    /// `None` with a bus.
    leadership: Option<Leadership>,
    metrics: Metrics,
    /// Whether the daemon has stopped with deltas that it could not commit.
    has_dropped_edits: AtomicBool,
}

/// One daemon's part in a fleet, from joining it to leaving it.
#[derive(Debug)]
pub struct Member {
    parts: Arc<Parts>,
    queue: mpsc::UnboundedSender<Task>,
    /// For each lane, how many more bytes may wait.
    room: [Arc<Semaphore>; LANES],
    is_closing: watch::Sender<bool>,
    /// Changes when clients should connect again.
    reconnect: watch::Sender<()>,
    /// The documents that the lanes keep failing to read, with the reasons.
    read_failures: Mutex<SortedMap<DocId, String>>,
    /// The writer, and the tasks that end when the member closes or is dropped.
    tasks: Mutex<Option<(JoinHandle<()>, JoinSet<()>)>>,
}

impl Member {
    /// Opens the database, and connects to the bus.
    pub fn join(settings: Settings<'_>) -> BoxFuture<'_, Result<Arc<Self>, StartError>> {
        Box::pin(async move {
            let Settings { name, url, bus, authority, retention, metrics } = settings;
            let refuse = |reason: String| StartError::Fleet { reason };
            let unusable =
                |error: &dyn std::fmt::Display| refuse(format!("cannot use the database: {error}"));
            let own = platform::new_number();
            let database = Database::open(url, authority, own).await.map_err(|error| unusable(&error))?;
            let relay = Relay::start(bus, authority, database.epochs(), own).await;
            let member = Member::start(Parts {
                own,
                relay: relay.map_err(|error| refuse(format!("cannot use the bus: {error}")))?,
                health: Health::default(),
                feed: FeedEnd::new(&database.epoch()),
                compactor: Compactor::new(retention),
                leadership: bus.is_none().then(|| Leadership::new(name, own)),
                metrics,
                has_dropped_edits: AtomicBool::new(false),
                database,
            });
            if let Some(leadership) = &member.parts.leadership {
                leadership.contend(&*member).await.map_err(|error| unusable(&error))?;
            }
            standby::warn_of_mixed_settings(&member).await;
            Ok(member)
        })
    }

    fn start(parts: Parts) -> Arc<Self> {
        let parts = Arc::new(parts);
        let (queue, queued) = mpsc::unbounded_channel();
        let is_closing = watch::Sender::new(false);
        let room = std::array::from_fn(|_| Arc::new(Semaphore::new(QUEUE_BYTES)));
        let writer = tokio::spawn(write_until_closed(
            Arc::clone(&parts),
            queued,
            room.clone(),
            is_closing.subscribe(),
        ));
        let member = Arc::new(Member {
            parts: Arc::clone(&parts),
            queue,
            room,
            is_closing,
            reconnect: watch::Sender::new(()),
            read_failures: Mutex::default(),
            tasks: Mutex::default(),
        });

        // The member must be complete before these start: a task that cannot upgrade its reference takes the member
        // for dropped, and ends.
        let mut others = JoinSet::new();
        others.spawn(feed::poll(Arc::clone(&parts)));
        others.spawn(feed::keep_awaiting_standbys(Arc::clone(&parts)));
        others.spawn(follow_epochs(Arc::clone(&parts), parts.database.epochs()));
        others.spawn(watch_damage(Arc::clone(&parts)));
        others.spawn(compactor::run(parts));
        others.spawn(standby::keep_contending(Arc::downgrade(&member)));
        others.spawn(standby::keep_announcing_bus(Arc::downgrade(&member)));
        *member.tasks.lock().unwrap_or_else(PoisonError::into_inner) = Some((writer, others));
        member
    }

    /// The permanent number of the database, which is the same for all members.
    pub fn store_id(&self) -> u64 {
        self.parts.database.id()
    }

    fn parts(&self) -> &Parts {
        &self.parts
    }

    fn reconnect(&self) -> &watch::Sender<()> {
        &self.reconnect
    }

    fn read_failures(&self) -> MutexGuard<'_, SortedMap<DocId, String>> {
        self.read_failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a delta. Waits while the queue of its lane is full.
    async fn queue_delta(&self, record: Record, guard: Option<Box<Guard>>, after: Predecessor) {
        let bytes = (record.delta.body.len() + RECORD_OVERHEAD).min(QUEUE_BYTES) as u32;
        if let Ok(permit) = self.room_for(&record.doc).acquire_many_owned(bytes).await {
            // The writer ends only when the peer stops, and then nothing more is acknowledged.
            let _ = self.queue(Task::Append(record, guard, after, permit));
        }
    }

    fn room_for(&self, doc: &DocId) -> Arc<Semaphore> {
        Arc::clone(&self.room[usize::from(lane(doc))])
    }

    fn queue(&self, task: Task) -> Result<(), PeerError> {
        self.queue.send(task).map_err(|_| PeerError::Stopped)
    }

    fn mark_closing(&self) {
        self.is_closing.send_replace(true);
    }

    /// Commits what is queued, hands over to a standby, and closes the connections.
    async fn leave(&self) {
        let Some((writer, mut others)) = self.tasks.lock().unwrap_or_else(PoisonError::into_inner).take()
        else {
            return;
        };
        self.mark_closing();
        let _ = self.queue(Task::Stop);
        let _ = writer.await;
        others.shutdown().await;
        if let Some(leadership) = &self.parts.leadership {
            leadership.resign(self).await;
        }
        self.parts.feed.close();
        self.parts.database.close();
        if let Some(bus) = self.parts.relay.bus() {
            bus.close();
        }
    }
}

/// Takes the feed and the bus to each new epoch.
async fn follow_epochs(parts: Arc<Parts>, mut epochs: watch::Receiver<Arc<Epoch>>) {
    while epochs.changed().await.is_ok() {
        let epoch = Arc::clone(&epochs.borrow_and_update());
        parts.feed.advance(&epoch, epoch.first_end());
        parts.relay.move_to(&epoch).await;
    }
}

/// Runs the writer. A stopping daemon gives up on edits that it cannot commit, none of which it has acknowledged.
async fn write_until_closed(
    parts: Arc<Parts>,
    tasks: mpsc::UnboundedReceiver<Task>,
    room: [Arc<Semaphore>; LANES],
    mut is_closing: watch::Receiver<bool>,
) {
    let give_up = async {
        let _ = is_closing.wait_for(|is_closing| *is_closing).await;
        loop {
            tokio::time::sleep(CLOSE_WITHIN).await;
            let is_standby =
                parts.leadership.as_ref().is_some_and(|leadership| *leadership.standby().borrow());
            if is_standby || parts.health.outage().is_some() {
                return room.iter().any(|room| room.available_permits() < QUEUE_BYTES);
            }
        }
    };
    tokio::select! {
        () = writer::run(Arc::clone(&parts), tasks) => {}
        has_edits = give_up => {
            tracing::warn!(has_edits, "stopping without the database");
            parts.has_dropped_edits.fetch_or(has_edits, Ordering::Relaxed);
        }
    }
}

/// Tells the lanes of the damage that any member finds.
async fn watch_damage(parts: Arc<Parts>) {
    let tell = |generation, doc: DocId| {
        parts.relay.mailboxes().of(usize::from(lane(&doc))).post(generation, Report::Damaged(doc));
    };
    parts.database.watch_damage(tell).await;
}
