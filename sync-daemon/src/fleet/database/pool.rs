//! [`Pool`]: the connections to the database.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use deadpool_postgres::{Manager, Object};
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{NoTls, Row};

use super::StoreUrl;
use crate::error::PeerError;

const CONNECTIONS: usize = 8;
/// How long it may take to get a connection.
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// How long a statement may take before its connection is given up.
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
}

impl From<tokio_postgres::Error> for QueryError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(error) = error.as_db_error() {
            return QueryError { message: error.message().to_owned(), code: Some(error.code().clone()) };
        }
        let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
        QueryError::new(Vec::from_iter(causes.map(ToString::to_string)).join(": "))
    }
}

impl From<QueryError> for PeerError {
    fn from(error: QueryError) -> Self {
        PeerError::Unavailable(error.message)
    }
}

#[derive(Debug)]
pub(super) struct Pool(deadpool_postgres::Pool);

impl Pool {
    pub(super) fn new(url: &StoreUrl, _authority: Option<&Path>) -> Result<Self, QueryError> {
        let mut config = url.0.clone();
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        let pool =
            deadpool_postgres::Pool::builder(Manager::new(config, NoTls)).max_size(CONNECTIONS).build();
        pool.map(Pool).map_err(|error| QueryError::new(error.to_string()))
    }

    pub(super) async fn query(
        &self,
        statement: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, QueryError> {
        let connection = self.connection().await?;
        let rows = tokio::time::timeout(ANSWER_WITHIN, connection.query_typed(statement, parameters)).await;
        Ok(rows.map_err(|_| discard(connection))??)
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
        let connection = self.connection().await?;
        let done = tokio::time::timeout(ANSWER_WITHIN, connection.batch_execute(statements)).await;
        Ok(done.map_err(|_| discard(connection))??)
    }

    async fn connection(&self) -> Result<Object, QueryError> {
        match tokio::time::timeout(CONNECT_WITHIN, self.0.get()).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(deadpool_postgres::PoolError::Backend(error))) => Err(error.into()),
            Ok(Err(error)) => Err(QueryError::new(error.to_string())),
            Err(_) => Err(QueryError::new(format!("no connection within {} s", CONNECT_WITHIN.as_secs()))),
        }
    }

    pub(super) fn close(&self) {
        self.0.close();
    }
}

fn discard(connection: Object) -> QueryError {
    drop(Object::take(connection));
    QueryError::new(format!("no answer within {} s", ANSWER_WITHIN.as_secs()))
}
