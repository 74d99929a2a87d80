//! [`Host`]: the connections to one of the servers that a URL names.
//!
//! A statement first takes one of the pool's places, in order of arrival, and then an idle or a new connection. It keeps
//! the place until it has ended at the server, even if its caller has stopped waiting.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;

use super::connection::{Connection, ServerId};
use super::connector::Connector;
use super::{Parameters, QueryError};

/// How long a statement may wait for a connection while all are in use.
const FREE_WITHIN: Duration = Duration::from_secs(10);
/// How long a place stays empty after the server had no room for its connection.
const VACANT_FOR: Duration = Duration::from_secs(2);
/// How long a statement may take on a working server before it is given up.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// While a statement runs, its server is probed at this interval.
const PROBE_EVERY: Duration = Duration::from_secs(2);
/// How long the result of a probe counts for other slow statements.
const PROBE_COUNTS_FOR: Duration = Duration::from_secs(1);
/// How long an abandoned statement has to end by itself, which spares its connection.
const CANCEL_AFTER: Duration = Duration::from_millis(250);
/// How often it is then cancelled.
const CANCEL_EVERY: Duration = Duration::from_secs(2);

/// Which server has answered a probe. It is unknown if the server has refused the login.
type Probed = Result<Option<ServerId>, QueryError>;

#[derive(Debug)]
pub(super) struct Host {
    connector: Connector,
    places: Arc<Semaphore>,
    idle: Mutex<Vec<Connection>>,
    /// Whether a session has been seen to default to a stricter isolation level than `READ COMMITTED`.
    has_strict_sessions: AtomicBool,
    last_probe: tokio::sync::Mutex<Option<(Instant, Probed)>>,
}

impl Host {
    pub(super) fn new(connector: Connector, pool_size: usize) -> Arc<Self> {
        Arc::new(Host {
            connector,
            places: Arc::new(Semaphore::new(pool_size)),
            idle: Mutex::default(),
            has_strict_sessions: AtomicBool::new(false),
            last_probe: tokio::sync::Mutex::default(),
        })
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a connection for one statement. If the server allows no more of them, waits for one that is in use.
    pub(super) async fn check_out(self: &Arc<Self>) -> Result<Checkout, QueryError> {
        let (deadline, mut refusal) = (Instant::now() + FREE_WITHIN, None);
        let failure = |reason: &str| QueryError::new(reason).at(self.connector.name());
        loop {
            let place = match timeout_at(deadline, Arc::clone(&self.places).acquire_owned()).await {
                Ok(place) => place.map_err(|_| failure("the connections have been closed"))?,
                Err(_) => return Err(refusal.unwrap_or_else(|| failure("all connections are in use"))),
            };
            match self.connection().await {
                Ok(connection) => {
                    return Ok(Checkout { host: Arc::clone(self), held: Some((connection, place)) });
                }
                Err(error) if error.is_connection_limit() && self.connector.has_connections() => {
                    warn_throttled!(%error, "the database allows fewer connections than pool_size; sharing the open ones");
                    refusal = Some(error);
                    tokio::spawn(async move {
                        sleep(VACANT_FOR).await;
                        drop(place);
                    });
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn connection(&self) -> Result<Connection, QueryError> {
        let is_usable = |connection: &Connection| !connection.is_closed() && self.admit(connection).is_ok();
        let idle = std::iter::from_fn(|| self.idle().pop()).find(is_usable);
        match idle {
            Some(connection) => Ok(connection),
            None => self.connector.connect().await,
        }
    }

    /// Fails if the server of a connection is a former primary.
    pub(super) fn admit(&self, connection: &Connection) -> Result<(), QueryError> {
        self.connector.admit(connection)
    }

    /// Connects once, which notes the timeline of the server if it accepts writes.
    pub(super) async fn note_timeline(&self) {
        let _ = self.connector.connect().await;
    }

    fn check_in(&self, connection: Connection) {
        let mut idle = self.idle();
        if !self.places.is_closed() {
            idle.push(connection);
        }
    }

    /// Runs a statement with the isolation level `READ COMMITTED`.
    async fn run(
        &self,
        connection: &Connection,
        sql: &str,
        parameters: Option<Parameters<'_>>,
    ) -> Result<Vec<Row>, tokio_postgres::Error> {
        if connection.is_read_committed() && !self.has_strict_sessions.load(Ordering::Relaxed) {
            match connection.run(sql, parameters).await {
                // Behind a pooler, the default can change while a connection is open. The statement was rolled back.
                Err(error) if error.code() == Some(&SqlState::T_R_SERIALIZATION_FAILURE) => {
                    self.has_strict_sessions.store(true, Ordering::Relaxed);
                }
                answer => return answer,
            }
        }
        connection.run_read_committed(sql, parameters).await
    }

    /// Returns once the server of a connection is no longer the working primary at this address.
    async fn lost(&self, connection: &Connection) -> QueryError {
        loop {
            sleep(PROBE_EVERY).await;
            match self.probe().await {
                Ok(Some(server)) if server != connection.server() => {
                    return QueryError::new("another server has taken over").at(self.connector.name());
                }
                Ok(_) => {}
                Err(error) => return error,
            }
        }
    }

    /// Tests the server with a new connection, because a frozen server passes TCP keepalives.
    async fn probe(&self) -> Probed {
        let mut last = self.last_probe.lock().await;
        if let Some((_, outcome)) = last.as_ref().filter(|(at, _)| at.elapsed() < PROBE_COUNTS_FOR) {
            return outcome.clone();
        }
        let outcome = match self.connector.connect().await {
            Ok(connection) => Ok(Some(connection.server())),
            // A server that says that it has too many connections is alive.
            Err(error) if error.code.is_some() => Ok(None),
            Err(error) => Err(error),
        };
        *last = Some((Instant::now(), outcome.clone()));
        outcome
    }

    /// Sees a statement to its end after its caller has stopped waiting. Closing the connection would not do: a server
    /// notices that only when it next writes, and meanwhile keeps the session and its locks.
    async fn end_statement(&self, connection: Connection) {
        match timeout(CANCEL_AFTER, connection.settle()).await {
            Ok(true) => return self.check_in(connection),
            Ok(false) => return,
            Err(_) => {}
        }
        let keep_cancelling = async {
            loop {
                connection.cancel().await;
                sleep(CANCEL_EVERY).await;
            }
        };
        // The connection is not used again. A late cancellation could end the wait of a later commit for its
        // synchronous standby, and the server would report that commit as a success.
        tokio::select! {
            _ = connection.settle() => {}
            _ = self.lost(&connection) => {}
            () = keep_cancelling => {}
        }
    }

    pub(super) fn close(&self) {
        self.places.close();
        self.idle().clear();
    }
}

/// A connection and its place in the pool. If this is dropped while its statement runs, the statement is cancelled.
pub(super) struct Checkout {
    host: Arc<Host>,
    /// `None` once the statement has ended.
    held: Option<(Connection, OwnedSemaphorePermit)>,
}

impl Checkout {
    pub(super) fn connection(&self) -> Result<&Connection, QueryError> {
        let held = self.held.as_ref().ok_or_else(|| QueryError::new("the connection is gone"))?;
        Ok(&held.0)
    }

    /// Runs a statement, and waits for it for as long as its server is a working primary. A statement that is given up
    /// has failed, whatever the server says of it later.
    pub(super) async fn run(
        mut self,
        sql: &str,
        parameters: Option<Parameters<'_>>,
    ) -> Result<Vec<Row>, QueryError> {
        let connection = self.connection()?;
        // A script is a migration or the like, whose time grows with the store.
        let limit = if parameters.is_some() { ANSWER_WITHIN } else { Duration::MAX };
        let late = |_| QueryError::new(format!("no answer within {} s", ANSWER_WITHIN.as_secs()));
        let (answer, has_ended) = tokio::select! {
            biased;
            answer = self.host.run(connection, sql, parameters) => (answer.map_err(QueryError::from), true),
            lost = timeout(limit, self.host.lost(connection)) => (Err(lost.unwrap_or_else(late)), false),
        };
        let ended = self.held.take_if(|_| has_ended);
        if answer.as_ref().is_err_and(QueryError::is_fault_of_host) {
            self.host.idle().clear();
        } else if let Some((connection, _place)) = ended {
            self.host.check_in(connection);
        }
        answer
    }
}

impl Drop for Checkout {
    fn drop(&mut self) {
        if let Some((connection, place)) = self.held.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let host = Arc::clone(&self.host);
            runtime.spawn(async move {
                host.end_statement(connection).await;
                drop(place);
            });
        }
    }
}
