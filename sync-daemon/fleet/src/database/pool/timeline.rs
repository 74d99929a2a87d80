//! [`Timelines`]: keeps a daemon off a former primary that accepts writes again.
//!
//! PostgreSQL starts a new timeline, with a higher number, whenever it promotes a standby.

use std::sync::{Mutex, Once, PoisonError};

use crdt::internal::sorted::SortedMap;
use sync_daemon_store::throttle::warn_throttled;
use tokio_postgres::{Client, Error};

use super::QueryError;

/// The name of a WAL file starts with its timeline. The control file has that only after the next checkpoint.
const READ: &str = "
    SELECT system_identifier, ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint
    FROM pg_control_system()";
/// The classes of SQLSTATEs that say nothing about what a server allows: failed connections, shortages and shutdowns.
const PASSING: [&str; 3] = ["08", "53", "57"];

#[derive(Clone, Copy, Debug)]
pub(super) struct Timeline {
    /// What a server shares with its standbys. A dump that is loaded into a new cluster has another.
    cluster: i64,
    number: i64,
}

impl Timeline {
    /// Returns `None` if the server refuses to tell, as some managed ones do.
    pub(super) async fn read(client: &Client) -> Result<Option<Self>, Error> {
        let is_refusal = |code: &str| !PASSING.iter().any(|class| code.starts_with(class));
        match client.query_typed_one(READ, &[]).await {
            Ok(row) => Ok(Some(Timeline { cluster: row.try_get(0)?, number: row.try_get(1)? })),
            Err(error) if error.code().is_some_and(|code| is_refusal(code.code())) => {
                static WARNING: Once = Once::new();
                WARNING.call_once(|| {
                    tracing::warn!(
                        cause = error.as_db_error().map(|error| error.message()),
                        "cannot check the database's timeline, so a former primary would go unnoticed; let the role \
                         execute pg_control_system, pg_current_wal_lsn and pg_walfile_name"
                    );
                });
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// For each cluster, the latest timeline on which a server has accepted writes.
#[derive(Debug, Default)]
pub(super) struct Timelines(Mutex<SortedMap<i64, i64>>);

impl Timelines {
    /// Notes the timeline of a host that accepts writes. Fails if a later one is known.
    pub(super) fn admit(&self, host: &str, Timeline { cluster, number }: Timeline) -> Result<(), QueryError> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let latest =
            *known.entry(cluster).and_modify(|latest| *latest = number.max(*latest)).or_insert(number);
        drop(known);
        if number == latest {
            return Ok(());
        }
        let error = QueryError::new(format!(
            "it is on timeline {number}, but a failover has led to timeline {latest}; stop this former primary, or make it \
             a standby; to go back to it on purpose, stop the newer primary and restart this daemon"
        ))
        .at(host);
        warn_throttled!(%error, "refusing a database server that accepts writes");
        Err(error)
    }
}
