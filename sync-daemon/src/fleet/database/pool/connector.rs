//! [`Connector`]: opens one connection to the database.

use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::{AsyncMessage, Client, Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_rustls::rustls::ClientConfig;

#[derive(Clone)]
pub(super) struct Connector {
    tls: MakeRustlsConnect,
    is_tls_optional: bool,
}

impl Connector {
    pub(super) fn new(tls: ClientConfig, is_tls_optional: bool) -> Self {
        Connector { tls: MakeRustlsConnect::new(tls), is_tls_optional }
    }

    /// Returns a client, and the task that does its I/O.
    async fn open(&self, config: &Config) -> Result<(Client, JoinHandle<()>), Error> {
        let (client, mut connection) = config.connect(self.tls.clone()).await?;
        // An error reaches the caller of the next statement. The library itself would log it, and each notice too.
        let task = tokio::spawn(async move {
            while let Some(Ok(message)) = std::future::poll_fn(|cx| connection.poll_message(cx)).await {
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
        });
        Ok((client, task))
    }
}

impl deadpool_postgres::Connect for Connector {
    fn connect(&self, config: &Config) -> BoxFuture<'_, Result<(Client, JoinHandle<()>), Error>> {
        let mut config = config.clone();
        Box::pin(async move {
            match self.open(&config).await {
                Err(error) if self.is_tls_optional && may_be_due_to_tls(&error) => {
                    self.open(config.ssl_mode(SslMode::Disable)).await.or(Err(error))
                }
                opened => opened,
            }
        })
    }
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connector").finish_non_exhaustive()
    }
}

/// Whether the handshake has failed, or `pg_hba.conf` has no line for the connection.
fn may_be_due_to_tls(error: &Error) -> bool {
    error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
        || error.to_string().contains("TLS handshake")
}
