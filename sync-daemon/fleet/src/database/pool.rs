//! [`Pool`]: the connections to the database, which follow its primary from one host to another.

mod cancel;
mod connection;
mod connector;
mod host;
mod survey;
mod timeline;

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use sync_daemon_store::error::PeerError;
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::StoreUrl;
use connector::Connector;
use host::{Checkout, Host};
use survey::Survey;
use timeline::Timelines;

/// The parameters of a statement, with their types, so that it needs no round trip to be prepared.
pub(super) type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

/// Why a statement has failed. It may have been committed all the same.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct QueryError {
    message: String,
    code: Option<SqlState>,
}

impl QueryError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        QueryError { message: message.into(), code: None }
    }

    /// The SQLSTATE, if the server has sent one.
    pub(crate) fn code(&self) -> Option<&str> {
        self.code.as_ref().map(SqlState::code)
    }

    fn at(self, host: &str) -> Self {
        QueryError { message: format!("{host}: {}", self.message), ..self }
    }

    /// Whether the server or a pooler has refused a connection because it has too many. Poolers have no code for that.
    fn is_connection_limit(&self) -> bool {
        let message = self.message.to_ascii_lowercase();
        self.code == Some(SqlState::TOO_MANY_CONNECTIONS)
            || ["no more connections allowed", "max client connections"]
                .iter()
                .any(|words| message.contains(words))
    }

    /// Whether the server has not answered, or no longer accepts writes.
    fn is_fault_of_host(&self) -> bool {
        self.code.as_ref().is_none_or(|code| *code == SqlState::READ_ONLY_SQL_TRANSACTION)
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
        let message = message.replace(
            "password missing",
            "the server wants a password; put it into the URL, PGPASSWORD or ~/.pgpass",
        );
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
    hosts: Vec<Arc<Host>>,
    /// The index of the host to try first.
    preferred: AtomicUsize,
    survey: Survey,
}

impl Pool {
    pub(super) fn new(url: &StoreUrl, authority: Option<&Path>) -> Result<Self, QueryError> {
        let settings = url.settings().map_err(QueryError::new)?;
        let tls = MakeRustlsConnect::new(settings.tls_config(authority).map_err(QueryError::new)?);
        let timelines = Arc::new(Timelines::default());
        let connectors = settings
            .hosts
            .iter()
            .map(|host| Connector::new(host.clone(), &settings, tls.clone(), Arc::clone(&timelines)));
        let hosts = connectors.map(|connector| Host::new(connector, settings.pool_size)).collect();
        Ok(Pool { hosts, preferred: AtomicUsize::new(0), survey: Survey::default() })
    }

    /// Runs a statement in a transaction of its own. Dropping the future cancels the statement.
    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, QueryError> {
        self.run(statement, Some(parameters)).await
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
        self.run(statements, None).await.map(drop)
    }

    async fn run(&self, sql: &str, parameters: Option<Parameters<'_>>) -> Result<Vec<Row>, QueryError> {
        let (index, connection) = self.connection().await?;
        let answer = connection.run(sql, parameters).await;
        if answer.as_ref().is_err_and(QueryError::is_fault_of_host) {
            let next = (index + 1) % self.hosts.len();
            let _ = self.preferred.compare_exchange(index, next, Ordering::Relaxed, Ordering::Relaxed);
        }
        answer
    }

    /// Returns a connection to a host that accepts writes, and the index of that host.
    async fn connection(&self) -> Result<(usize, Checkout), QueryError> {
        let (first, mut reasons) = (self.preferred.load(Ordering::Relaxed), Vec::new());
        for index in (first..self.hosts.len()).chain(0..first) {
            match self.check_out(index).await {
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

    /// Returns a connection to one host, unless another is on a later timeline.
    async fn check_out(&self, index: usize) -> Result<Checkout, QueryError> {
        let checkout = self.hosts[index].check_out().await?;
        if self.hosts.len() > 1 {
            let others = self.hosts[..index].iter().chain(&self.hosts[index + 1..]);
            self.survey.before_using(checkout.connection()?.server(), others).await;
            self.hosts[index].admit(checkout.connection()?)?;
        }
        Ok(checkout)
    }

    pub(super) fn close(&self) {
        self.hosts.iter().for_each(|host| host.close());
    }
}
