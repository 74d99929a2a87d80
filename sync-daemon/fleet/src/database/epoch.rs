//! [`Epoch`]: a stretch of the store's history in one place and in one run of the server. `epochs.sql` has the rules.
//!
//! Commit numbers and feed positions mean something only within one epoch. So every statement names the epoch that this
//! daemon knows, and fails if that has ended. The daemon then joins the present one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use ring::hmac;
use sync_daemon_store::feed::Cursor;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::documents::number;
use super::pool::{Parameters, Pool};
use super::{Database, QueryError, schema};

/// The SQLSTATEs of an ended epoch, and of a missing function, table or column, as in a restored dump of an earlier release.
const ENDED: [&str; 4] = ["SY002", "42883", "42P01", "42703"];
/// The SQLSTATE of a commit whose predecessors are missing.
const LOST_COMMITS: &str = "SY003";
/// The database forgets a writer after 30 days.
const BATCH_COUNTS_FOR: Duration = Duration::from_hours(29 * 24);

#[derive(Debug)]
pub(crate) struct Epoch {
    id: i64,
    /// Counts the epochs that this daemon has joined, from 1.
    generation: u64,
    /// What cursors of the change feed call it.
    timeline: u64,
    /// The earlier timelines, with the highest position that a cursor of each may have reached.
    earlier: SortedMap<u64, u64>,
    /// The end of the feed when this daemon joined it.
    first_end: u64,
    bus_key: hmac::Key,
    /// The synchronous standbys have all transactions before this position.
    replicated: AtomicU64,
}

impl Epoch {
    pub(crate) fn id(&self) -> i64 {
        self.id
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) fn first_end(&self) -> u64 {
        self.first_end
    }

    pub(crate) fn bus_key(&self) -> &hmac::Key {
        &self.bus_key
    }

    pub(crate) fn cursor_at(&self, position: u64) -> Cursor {
        Cursor::at_end(self.timeline, position)
    }

    /// Whether a cursor was made in this epoch.
    pub(crate) fn has_made(&self, cursor: &Cursor) -> bool {
        cursor.timeline() == self.timeline
    }

    /// Whether the database had all that a cursor has seen when this daemon joined the epoch.
    pub(crate) fn continues(&self, cursor: &Cursor) -> bool {
        self.has_made(cursor)
            || self.earlier.get(&cursor.timeline()).is_some_and(|last| cursor.horizon() <= *last)
    }

    pub(super) fn is_replicated(&self, position: u64) -> bool {
        position < self.replicated.load(Ordering::Relaxed)
    }

    /// Takes the horizon at the start of a write that has waited for the standbys.
    pub(super) fn mark_replicated(&self, horizon: u64) {
        self.replicated.fetch_max(horizon, Ordering::Relaxed);
    }
}

/// The last writes that the database has confirmed to this daemon. If one of them is gone, it has gone back in time.
#[derive(Clone, Debug, Default)]
struct Confirmed {
    batch: Option<(u64, Instant)>,
    /// The stored key of a lease, and its fencing number as stored.
    lease: Option<(Vec<u8>, Vec<u8>)>,
}

impl Confirmed {
    fn batch(&self) -> i64 {
        self.batch
            .filter(|(_, at)| at.elapsed() < BATCH_COUNTS_FOR)
            .map_or(0, |(batch, _)| batch.cast_signed())
    }
}

/// The store that a daemon has opened, and the epoch that it is in.
#[derive(Debug)]
pub(super) struct History {
    schema: String,
    store: u64,
    writer: u64,
    epoch: watch::Sender<Arc<Epoch>>,
    confirmed: Mutex<Confirmed>,
    joining: tokio::sync::Mutex<()>,
}

/// What `sync_join` has found.
struct Joined {
    store: u64,
    epoch: Epoch,
    has_gone_back: bool,
}

/// What a daemon tells `sync_join`.
#[derive(Default)]
struct Known<'a> {
    store: Option<u64>,
    epoch: Option<&'a Epoch>,
    misses_commit: bool,
    confirmed: Confirmed,
}

async fn join(pool: &Pool, schema: &str, writer: u64, known: Known<'_>) -> Result<Joined, QueryError> {
    let (key, fence) = known.confirmed.lease.clone().unzip();
    let row = pool
        .query_one(
            "SELECT *, sync_horizon() FROM sync_join($1, $2, $3, $4, $5, $6, $7, $8)",
            &[
                (&schema, Type::TEXT),
                (&known.store.map(u64::cast_signed), Type::INT8),
                (&known.epoch.map(Epoch::id), Type::INT8),
                (&known.misses_commit, Type::BOOL),
                (&writer.cast_signed(), Type::INT8),
                (&known.confirmed.batch(), Type::INT8),
                (&key, Type::BYTEA),
                (&fence, Type::BYTEA),
            ],
        )
        .await?;
    let unsigned = |column| Ok::<_, QueryError>(row.try_get::<_, i64>(column)?.cast_unsigned());
    let earlier = row.try_get::<_, Vec<i64>>(4)?.into_iter().zip(row.try_get::<_, Vec<i64>>(5)?);
    let epoch = Epoch {
        id: row.try_get(1)?,
        generation: known.epoch.map_or(1, |epoch| epoch.generation + 1),
        timeline: unsigned(2)?,
        earlier: earlier.map(|(timeline, last)| (timeline.cast_unsigned(), last.cast_unsigned())).collect(),
        first_end: number(&row, 7)?,
        bus_key: hmac::Key::new(hmac::HMAC_SHA256, row.try_get(3)?),
        replicated: AtomicU64::new(number(&row, 8)?),
    };
    Ok(Joined { store: unsigned(0)?, epoch, has_gone_back: row.try_get(6)? })
}

impl History {
    pub(super) async fn open(pool: &Pool, writer: u64) -> Result<Self, QueryError> {
        let schema = schema::migrate(pool).await?;
        let Joined { store, epoch, .. } =
            join(pool, &schema, writer, Known::default()).await.map_err(schema::with_advice)?;
        let epoch = watch::Sender::new(Arc::new(epoch));
        Ok(History { schema, store, writer, epoch, confirmed: Mutex::default(), joining: Default::default() })
    }

    pub(super) fn store(&self) -> u64 {
        self.store
    }

    /// The last batch of a writer that the database has confirmed, or 0.
    pub(super) fn confirmed_batch(&self, writer: u64) -> i64 {
        if writer == self.writer { self.confirmed().batch() } else { 0 }
    }

    pub(super) fn confirm_batch(&self, writer: u64, batch: u64) {
        if writer == self.writer {
            self.confirmed().batch = Some((batch, Instant::now()));
        }
    }

    /// Takes the stored key and the record of a lease.
    pub(super) fn confirm_lease(&self, key: Vec<u8>, record: &[u8]) {
        self.confirmed().lease = record.get(..8).map(|fence| (key, fence.to_vec()));
    }

    fn confirmed(&self) -> MutexGuard<'_, Confirmed> {
        self.confirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Database {
    pub(crate) fn epoch(&self) -> Arc<Epoch> {
        Arc::clone(&self.history.epoch.borrow())
    }

    pub(crate) fn epochs(&self) -> watch::Receiver<Arc<Epoch>> {
        self.history.epoch.subscribe()
    }

    /// Joins the present epoch, unless this daemon has left `ended` already. With `misses_commit`, a new one begins if
    /// the database takes `ended` for the present one.
    pub(crate) async fn rejoin(&self, ended: &Epoch, misses_commit: bool) -> Result<(), QueryError> {
        let history = &self.history;
        let _turn = history.joining.lock().await;
        if self.epoch().generation != ended.generation {
            return Ok(());
        }
        schema::migrate_existing(&self.pool, &history.schema).await?;
        let confirmed = history.confirmed().clone();
        let known = Known { store: Some(history.store), epoch: Some(ended), misses_commit, confirmed };
        let Joined { epoch, has_gone_back, .. } =
            join(&self.pool, &history.schema, history.writer, known).await?;
        if has_gone_back {
            tracing::error!(
                "the database has gone back in time and lost commits; this daemon stores again what it and its clients \
                 hold, and earlier leases and feed cursors have ended"
            );
            *history.confirmed() = Confirmed::default();
        } else if epoch.id != ended.id {
            tracing::info!(
                "the database was restarted, restored or replaced; comparing the documents in use with it"
            );
        }
        if epoch.id != ended.id {
            history.epoch.send_replace(Arc::new(epoch));
        }
        Ok(())
    }

    /// Runs a statement that checks its epoch itself. If that has ended, joins the present one before it fails.
    pub(super) async fn run_in(
        &self,
        epoch: &Epoch,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, QueryError> {
        let result = self.pool.query(statement, parameters).await;
        if let Some(code) = result.as_ref().err().and_then(QueryError::code)
            && (code == LOST_COMMITS || ENDED.contains(&code))
        {
            Box::pin(self.rejoin(epoch, code == LOST_COMMITS)).await?;
        }
        result
    }

    /// Runs a `SELECT` only if this is the present epoch.
    pub(super) async fn query_in(
        &self,
        epoch: &Epoch,
        select: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, QueryError> {
        // The condition has no variables, so the server evaluates it once, before anything else.
        let statement = format!("SELECT * FROM ({select}) q WHERE sync_expect('{}')", epoch.id);
        self.run_in(epoch, &statement, parameters).await
    }

    /// Runs a `SELECT` in the present epoch, and returns that too.
    pub(super) async fn query(
        &self,
        select: &str,
        parameters: Parameters<'_>,
    ) -> Result<(Arc<Epoch>, Vec<Row>), QueryError> {
        loop {
            let epoch = self.epoch();
            match self.query_in(&epoch, select, parameters).await {
                // After any other error, the statement may have been committed.
                Err(error)
                    if error.code().is_some_and(|code| ENDED.contains(&code))
                        && self.epoch().generation != epoch.generation => {}
                result => return Ok((epoch, result?)),
            }
        }
    }

    /// Like [`query`](Self::query), for exactly one row.
    pub(super) async fn query_one(
        &self,
        select: &str,
        parameters: Parameters<'_>,
    ) -> Result<(Arc<Epoch>, Row), QueryError> {
        let (epoch, rows) = self.query(select, parameters).await?;
        Ok((epoch, only(rows)?))
    }
}

pub(super) fn only(mut rows: Vec<Row>) -> Result<Row, QueryError> {
    rows.pop().ok_or_else(|| QueryError::new("a table of the store is empty"))
}
