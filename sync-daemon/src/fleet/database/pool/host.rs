//! [`Host`]: the connections to one of the servers that a URL names.

use std::time::Duration;

use deadpool_postgres::{Connect, Manager, ManagerConfig, Object, PoolError, Runtime, TimeoutType};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tokio_postgres::Config;

use super::QueryError;
use super::connector::Connector;
use crate::fleet::database::url::Settings;

/// How long a statement may wait for a connection while all are in use.
const FREE_WITHIN: Duration = Duration::from_secs(10);
/// How long the result of a probe counts for other slow statements.
const PROBE_COUNTS_FOR: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Host {
    name: String,
    config: Config,
    connector: Connector,
    connect_within: Duration,
    connections: deadpool_postgres::Pool,
    last_probe: Mutex<Option<(Instant, Result<(), QueryError>)>>,
}

impl Host {
    pub(super) fn new(
        (name, config): (String, Config),
        settings: &Settings,
        connector: Connector,
    ) -> Result<Self, QueryError> {
        let manager = Manager::from_connect(config.clone(), connector.clone(), ManagerConfig::default());
        let connections = deadpool_postgres::Pool::builder(manager)
            .max_size(settings.pool_size)
            .runtime(Runtime::Tokio1)
            .create_timeout(Some(settings.connect_within))
            .wait_timeout(Some(FREE_WITHIN))
            .build()
            .map_err(|error| QueryError::new(error.to_string()))?;
        let connect_within = settings.connect_within;
        Ok(Host { name, config, connector, connect_within, connections, last_probe: Mutex::default() })
    }

    pub(super) async fn connection(&self) -> Result<Object, QueryError> {
        // The pool would drop these too, but with a warning for each.
        self.connections.retain(|connection, _| !connection.is_closed());
        self.connections.get().await.map_err(|error| {
            match error {
                PoolError::Backend(error) => error.into(),
                PoolError::Timeout(TimeoutType::Wait) => QueryError::new("all connections are in use"),
                PoolError::Timeout(_) => self.silence(),
                error => QueryError::new(error.to_string()),
            }
            .at(&self.name)
        })
    }

    /// Checks with a new connection that the server is still a working primary. A frozen server passes TCP keepalives.
    pub(super) async fn probe(&self) -> Result<(), QueryError> {
        let mut last = self.last_probe.lock().await;
        if let Some((_, outcome)) = last.as_ref().filter(|(at, _)| at.elapsed() < PROBE_COUNTS_FOR) {
            return outcome.clone();
        }
        let outcome = match timeout(self.connect_within, self.connector.connect(&self.config)).await {
            Err(_) => Err(self.silence().at(&self.name)),
            // A server that says that it has too many connections is alive.
            Ok(Err(error)) if error.as_db_error().is_none() => Err(QueryError::from(error).at(&self.name)),
            Ok(_) => Ok(()),
        };
        *last = Some((Instant::now(), outcome.clone()));
        outcome
    }

    fn silence(&self) -> QueryError {
        QueryError::new(format!("no answer to a new connection within {} s", self.connect_within.as_secs()))
    }

    pub(super) fn drop_idle_connections(&self) {
        self.connections.retain(|_, _| false);
    }

    pub(super) fn close(&self) {
        self.connections.close();
    }
}
