//! [`Pool`]: the connections to the database, which follow its primary from one host to another.

mod connector;
mod host;

use std::error::Error;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use deadpool_postgres::Object;
use tokio::time::{sleep, timeout};
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::StoreUrl;
use crate::error::PeerError;
use connector::Connector;
use host::Host;

/// While a statement runs, its server is probed at this interval.
const PROBE_EVERY: Duration = Duration::from_secs(2);
/// How long a statement may take on a working server before its connection is given up.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// The parameters of a statement, with their types, so that it needs no round trip to be prepared.
pub(super) type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

/// Why a statement has failed. It may have been committed all the same.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(in crate::fleet) struct QueryError {
    message: String,
    code: Option<SqlState>,
}

impl QueryError {
    pub(in crate::fleet) fn new(message: impl Into<String>) -> Self {
        QueryError { message: message.into(), code: None }
    }

    /// The SQLSTATE, if the server has sent one.
    pub(in crate::fleet) fn code(&self) -> Option<&str> {
        self.code.as_ref().map(SqlState::code)
    }

    fn at(self, host: &str) -> Self {
        QueryError { message: format!("{host}: {}", self.message), ..self }
    }
}

impl From<tokio_postgres::Error> for QueryError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(error) = error.as_db_error() {
            return QueryError { message: error.message().to_owned(), code: Some(error.code().clone()) };
        }
        let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
        let message = Vec::from_iter(causes.map(ToString::to_string)).join(": ");
        let advice = "it has X.509 version 1; issue it again with a subject alternative name";
        let message = message
            .replace("password missing", "the server wants a password; put it into the URL or PGPASSWORD");
        QueryError::new(message.replace("Other(OtherError(UnsupportedCertVersion))", advice))
    }
}

impl From<QueryError> for PeerError {
    fn from(error: QueryError) -> Self {
        PeerError::Unavailable(error.message)
    }
}

#[derive(Debug)]
pub(super) struct Pool {
    hosts: Vec<Host>,
    /// The index of the host to try first.
    preferred: AtomicUsize,
}

impl Pool {
    pub(super) fn new(url: &StoreUrl, authority: Option<&Path>) -> Result<Self, QueryError> {
        let settings = url.settings().map_err(QueryError::new)?;
        let tls = settings.tls_config(authority).map_err(QueryError::new)?;
        let connector = Connector::new(tls, settings.is_tls_optional());
        let hosts = settings.hosts.iter().map(|host| Host::new(host.clone(), &settings, connector.clone()));
        Ok(Pool { hosts: hosts.collect::<Result<_, _>>()?, preferred: AtomicUsize::new(0) })
    }

    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, QueryError> {
        let (index, connection) = self.connection().await?;
        let rows = self.watch(index, connection.query_typed(statement, parameters)).await;
        self.release(index, connection, rows)
    }

    /// Runs a statement that returns exactly one row.
    pub(super) async fn query_one(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Row, QueryError> {
        self.query(statement, parameters)
            .await?
            .pop()
            .ok_or_else(|| QueryError::new("a table of the store is empty"))
    }

    /// Runs several statements in one transaction.
    pub(super) async fn script(&self, statements: &str) -> Result<(), QueryError> {
        let (index, connection) = self.connection().await?;
        let done = self.watch(index, connection.batch_execute(statements)).await;
        self.release(index, connection, done)
    }

    /// Returns a connection to a host that accepts writes, and the index of that host.
    async fn connection(&self) -> Result<(usize, Object), QueryError> {
        let (first, mut reasons) = (self.preferred.load(Ordering::Relaxed), Vec::new());
        for index in (first..self.hosts.len()).chain(0..first) {
            match self.hosts[index].connection().await {
                Ok(connection) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Ok((index, connection));
                }
                Err(error) => reasons.push(error.message),
            }
        }
        reasons.sort();
        Err(QueryError::new(reasons.join("; ")))
    }

    /// Waits for a statement for as long as its server is a working primary.
    async fn watch<T>(
        &self,
        index: usize,
        statement: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, QueryError> {
        tokio::select! {
            biased;
            answer = statement => Ok(answer?),
            error = self.give_up(index) => Err(error),
        }
    }

    /// Returns once a statement on this host should be given up.
    async fn give_up(&self, index: usize) -> QueryError {
        let probes = async {
            loop {
                sleep(PROBE_EVERY).await;
                if let Err(error) = Box::pin(self.hosts[index].probe()).await {
                    return error;
                }
            }
        };
        let late = |_| QueryError::new(format!("no answer within {} s", ANSWER_WITHIN.as_secs()));
        timeout(ANSWER_WITHIN, probes).await.unwrap_or_else(late)
    }

    /// Returns a connection to the pool, unless the outcome of its statement shows that its server is of no more use.
    fn release<T>(
        &self,
        index: usize,
        connection: Object,
        outcome: Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        if let Err(error) = &outcome
            && error.code.as_ref().is_none_or(|code| *code == SqlState::READ_ONLY_SQL_TRANSACTION)
        {
            drop(Object::take(connection));
            self.hosts[index].drop_idle_connections();
            let next = (index + 1) % self.hosts.len();
            let _ = self.preferred.compare_exchange(index, next, Ordering::Relaxed, Ordering::Relaxed);
        }
        outcome
    }

    pub(super) fn close(&self) {
        self.hosts.iter().for_each(Host::close);
    }
}
