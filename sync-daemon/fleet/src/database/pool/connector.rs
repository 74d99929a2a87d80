//! [`Connector`]: opens connections to one of the servers that a URL names.

use std::sync::Arc;
use std::time::Duration;

use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::QueryError;
use super::connection::Connection;
use super::timeline::Timelines;
use crate::database::url::{Endpoint, Settings};

pub(super) struct Connector {
    endpoint: Endpoint,
    tls: MakeRustlsConnect,
    is_tls_optional: bool,
    connect_within: Duration,
    /// Each connection holds a clone, from the first attempt to open it until it is closed.
    census: Arc<()>,
    /// All hosts of a URL share them.
    timelines: Arc<Timelines>,
}

impl Connector {
    pub(super) fn new(
        endpoint: Endpoint,
        settings: &Settings,
        tls: MakeRustlsConnect,
        timelines: Arc<Timelines>,
    ) -> Self {
        let (is_tls_optional, connect_within) = (settings.is_tls_optional(), settings.connect_within);
        Connector { endpoint, tls, is_tls_optional, connect_within, census: Arc::default(), timelines }
    }

    /// The name of the host for messages.
    pub(super) fn name(&self) -> &str {
        self.endpoint.name()
    }

    /// Whether any connection is open, or is being opened.
    pub(super) fn has_connections(&self) -> bool {
        Arc::strong_count(&self.census) > 1
    }

    pub(super) async fn connect(&self) -> Result<Connection, QueryError> {
        let seconds = self.connect_within.as_secs();
        let connection = match tokio::time::timeout(
            self.connect_within,
            Box::pin(self.open(self.endpoint.config())),
        )
        .await
        {
            Ok(opened) => opened.map_err(QueryError::from),
            Err(_) => Err(QueryError::new(format!("no answer to a new connection within {seconds} s"))),
        }
        .map_err(|error| error.at(self.name()))?;
        self.admit(&connection)?;
        Ok(connection)
    }

    /// Fails if the server of a connection is a former primary.
    pub(super) fn admit(&self, connection: &Connection) -> Result<(), QueryError> {
        connection.timeline().map_or(Ok(()), |timeline| self.timelines.admit(self.name(), timeline))
    }

    async fn open(&self, mut config: Config) -> Result<Connection, Error> {
        match Connection::open(&config, &self.tls, Arc::clone(&self.census)).await {
            Err(error) if self.is_tls_optional && may_be_due_to_tls(&error) => {
                let plain =
                    Connection::open(config.ssl_mode(SslMode::Disable), &self.tls, Arc::clone(&self.census));
                let is_full = |error: &Error| error.code() == Some(&SqlState::TOO_MANY_CONNECTIONS);
                plain.await.map_err(|second| if is_full(&second) { second } else { error })
            }
            opened => opened,
        }
    }
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Connector").field(&self.name()).finish()
    }
}

/// Whether the handshake has failed, or `pg_hba.conf` has no line for the connection.
fn may_be_due_to_tls(error: &Error) -> bool {
    error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
        || error.to_string().contains("TLS handshake")
}
