//! [`Connection`]: one session with the database.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::join3;
use tokio::sync::oneshot;
use tokio_postgres::{AsyncMessage, Client, Config, Error, Row};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::timeline::Timeline;
use super::{Parameters, cancel};

/// How long a dropped connection has to say goodbye to its server.
const CLOSE_WITHIN: Duration = Duration::from_secs(1);
/// How long a server has to take a request to cancel. PgBouncer itself gives one up after ten seconds.
const CANCEL_WITHIN: Duration = Duration::from_secs(15);
const DESCRIBE_SESSION: &str = "
    SELECT pg_postmaster_start_time(), current_setting('default_transaction_isolation') = 'read committed'";
/// The functions of the store take a lock and then read what its last holder has written, which needs this isolation
/// level. The timeout releases the locks of a daemon that is cut off between a statement and its `COMMIT`.
const BEGIN: &str =
    "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '5s'";
/// How much of a query the server shows in `pg_stat_activity`, by default.
const SHOWN_CHARS: usize = 1024;

/// Tells servers apart that have had the same address: the time at which one has started.
pub(super) type ServerId = SystemTime;

pub(super) struct Connection {
    client: Client,
    config: Config,
    tls: MakeRustlsConnect,
    server: ServerId,
    timeline: Option<Timeline>,
    is_read_committed: bool,
    /// Dropping it ends the task that does the I/O, even if the server never answers.
    _open: oneshot::Sender<Infallible>,
}

impl Connection {
    /// Connects and logs in. The connection keeps `census` until it is closed.
    pub(super) async fn open(
        config: &Config,
        tls: &MakeRustlsConnect,
        census: Arc<()>,
    ) -> Result<Self, Error> {
        let (client, mut socket) = config.connect(tls.clone()).await?;
        // An error reaches the caller of the next statement. The library itself would log it, and each notice too.
        let io = async move {
            while let Some(Ok(message)) = std::future::poll_fn(|cx| socket.poll_message(cx)).await {
                if let AsyncMessage::Notice(notice) = message
                    && notice.severity() == "WARNING"
                {
                    tracing::debug!(warning = notice.message(), "the database has sent a warning");
                    // The server reports success although its synchronous standby may lack the transaction. Closing the
                    // connection before that report is passed on makes the outcome unknown, which it is.
                    if notice.routine() == Some("SyncRepWaitForLSN") {
                        tracing::warn!(
                            "the wait for the synchronous standby was cancelled; the write is not confirmed"
                        );
                        break;
                    }
                }
            }
        };
        let (open, dropped) = oneshot::channel();
        let overdue = async {
            let _ = dropped.await;
            tokio::time::sleep(CLOSE_WITHIN).await;
        };
        tokio::spawn(async move {
            tokio::select! {
                () = io => {}
                () = overdue => {}
            }
            drop(census);
        });
        let session = client.query_typed_one(DESCRIBE_SESSION, &[]).await?;
        let (server, is_read_committed) = (session.try_get(0)?, session.try_get(1)?);
        let timeline = Timeline::read(&client).await?;
        Ok(Connection {
            client,
            config: config.clone(),
            tls: tls.clone(),
            server,
            timeline,
            is_read_committed,
            _open: open,
        })
    }

    pub(super) fn server(&self) -> ServerId {
        self.server
    }

    pub(super) fn timeline(&self) -> Option<Timeline> {
        self.timeline
    }

    /// Whether the session had the default isolation level when it began.
    pub(super) fn is_read_committed(&self) -> bool {
        self.is_read_committed
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs one statement or, without parameters, a script.
    pub(super) async fn run(&self, sql: &str, parameters: Option<Parameters<'_>>) -> Result<Vec<Row>, Error> {
        match parameters {
            Some(parameters) => self.client.query_typed(sql, parameters).await,
            None => self.client.batch_execute(sql).await.map(|()| Vec::new()),
        }
    }

    /// Like [`run`](Self::run), whatever the session's isolation level is. A setting of the session would not hold behind
    /// a transaction pooler, so this sends `BEGIN` and `COMMIT` with the statement, in one round trip.
    pub(super) async fn run_read_committed(
        &self,
        sql: &str,
        parameters: Option<Parameters<'_>>,
    ) -> Result<Vec<Row>, Error> {
        // A restore recognizes running daemons by the last query of their sessions.
        let shown = sql.chars().take(SHOWN_CHARS).map(|it| if it.is_control() { ' ' } else { it });
        let commit = format!("COMMIT -- {}", String::from_iter(shown));
        // Each of these is sent when it is first polled. After an error, `COMMIT` rolls back.
        let (begun, rows, committed) = join3(
            self.client.batch_execute(BEGIN),
            self.run(sql, parameters),
            self.client.batch_execute(&commit),
        )
        .await;
        if committed.is_err() {
            // A cancellation can hit the `COMMIT` before it has ended the transaction.
            let _ = self.client.batch_execute("ROLLBACK").await;
        }
        begun.and(rows).and_then(|rows| committed.map(|()| rows))
    }

    /// Waits until the server has finished all that it was sent. Returns whether the connection is still open.
    pub(super) async fn settle(&self) -> bool {
        self.client.batch_execute("").await.is_ok()
    }

    /// Asks the server to cancel the running statement. The request may be lost, or hit a later statement.
    pub(super) async fn cancel(&self) {
        let (token, config, tls) = (self.client.cancel_token(), self.config.clone(), self.tls.clone());
        // The request has a task of its own, so that it is not broken off when the statement ends.
        let request = tokio::spawn(async move {
            if let Ok(Err(error)) =
                tokio::time::timeout(CANCEL_WITHIN, cancel::send(&token, &config, &tls)).await
            {
                tracing::debug!(%error, "cannot cancel a statement");
            }
        });
        let _ = request.await;
    }
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").field("server", &self.server).finish_non_exhaustive()
    }
}
