//! [`Dialer`]: opens connections to the servers of the bus, and logs in.

mod role;
mod sentinel;

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use redis::{Cmd, RedisError, ServerError, Value};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::url::{Address, BusUrl, Login};
pub(super) use role::refuse_replica;

/// How long a server has to accept a connection, or to answer a command while the connection is set up.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Why a server cannot be used.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{reason}")]
pub(super) struct Fault {
    reason: String,
    is_permanent: bool,
}

impl Fault {
    /// Trying again may help.
    pub(super) fn temporary(reason: impl ToString) -> Self {
        Fault { reason: reason.to_string(), is_permanent: false }
    }

    /// The settings of the daemon or the server are wrong.
    pub(super) fn permanent(reason: impl ToString) -> Self {
        Fault { reason: reason.to_string(), is_permanent: true }
    }

    pub(super) fn is_permanent(&self) -> bool {
        self.is_permanent
    }

    pub(super) fn at(self, address: &Address) -> Self {
        Fault { reason: format!("{address}: {}", self.reason), ..self }
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::InvalidData => Fault::permanent(format!("TLS has failed: {error}")),
            _ => Fault::temporary(error),
        }
    }
}

impl From<RedisError> for Fault {
    fn from(error: RedisError) -> Self {
        // With TLS 1.3, this alert comes after the handshake.
        if error.to_string().contains("CertificateRequired") {
            Fault::permanent(
                "the server requires a client certificate; add ssl_certfile and ssl_keyfile to the URL",
            )
        } else if let Some((_, alert)) = error.to_string().split_once("received fatal alert: ") {
            Fault::permanent(format!("the server has refused the client certificate: {alert}"))
        } else if error.is_connection_dropped() {
            Fault::temporary("the server has closed the connection")
        } else if error.is_io_error() {
            Fault::temporary(error)
        } else {
            Fault::permanent("the server does not speak the Redis protocol; if it uses TLS, write rediss://")
        }
    }
}

impl From<ServerError> for Fault {
    fn from(error: ServerError) -> Self {
        let reason = format!("{} {}", error.code(), error.details().unwrap_or_default());
        match error.code() {
            "NOAUTH" => Fault::permanent("the server requires a password"),
            "NOPERM" | "DENIED" => Fault::permanent(reason),
            _ if reason.contains("accepted by Sentinel") => {
                Fault::permanent("the server is a sentinel; write redis+sentinel://HOST:PORT/NAME")
            }
            _ => Fault::temporary(reason),
        }
    }
}

pub(super) struct Dialer {
    url: BusUrl,
    tls: Option<TlsConnector>,
}

impl Dialer {
    pub(super) fn new(url: &BusUrl, authority: Option<&Path>) -> Result<Self, String> {
        let tls = url.tls_config(authority)?.map(|config| Arc::new(config).into());
        Ok(Dialer { url: url.clone(), tls })
    }

    pub(super) fn seeds(&self) -> Vec<Address> {
        self.url.seeds()
    }

    /// Connects to a server that carries messages, and logs in.
    pub(super) async fn connect(&self, address: &Address) -> Result<Connection, Fault> {
        let mut connection = self.reach(address).await?;
        if let Some(login) = self.url.login() {
            connection.log_in(login).await?;
        }
        Ok(connection)
    }

    async fn reach(&self, address: &Address) -> Result<Connection, Fault> {
        let mut opened = in_time(self.open(address, &address.host)).await;
        // The nodes of a hosted cluster may announce IP addresses, but have a certificate for the cluster's name.
        if let Some(seed) = self.seeds().first().filter(|seed| seed.host != address.host)
            && opened.as_ref().is_err_and(Fault::is_permanent)
        {
            opened = in_time(self.open(address, &seed.host)).await.or(opened);
        }
        opened
    }

    /// `name` is the name that the server's certificate must have.
    async fn open(&self, address: &Address, name: &str) -> Result<Connection, Fault> {
        let stream = TcpStream::connect((address.host.as_str(), address.port)).await?;
        stream.set_nodelay(true)?;
        let Some(tls) = &self.tls else {
            let (reader, writer) = stream.into_split();
            return Ok(Connection::new(Box::new(reader), Box::new(writer)));
        };
        let name = ServerName::try_from(name.to_owned()).map_err(Fault::permanent)?;
        let (reader, writer) = tokio::io::split(tls.connect(name, stream).await?);
        Ok(Connection::new(Box::new(reader), Box::new(writer)))
    }
}

/// The server's own words are left out, because they may repeat the password.
fn refused_login(error: &ServerError) -> Fault {
    let details = error.details().unwrap_or_default();
    if details.starts_with("max number of clients") {
        Fault::temporary("the server has too many clients")
    } else if details.contains("without any password") {
        Fault::permanent("the URL has a password, but the server has none")
    } else {
        Fault::permanent("the server has refused the user name or the password")
    }
}

async fn in_time<T>(step: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    let late = |_| Fault::temporary(format!("no answer within {} s", ANSWER_WITHIN.as_secs()));
    tokio::time::timeout(ANSWER_WITHIN, step).await.map_err(late)?
}

/// The two directions of a connection, which can be used at the same time.
pub(super) struct Connection {
    pub(super) replies: Replies,
    pub(super) commands: Commands,
    /// The command that tests the server while the connection is in use.
    heartbeat: Cmd,
}

impl Connection {
    fn new(reader: Box<dyn AsyncRead + Send + Unpin>, writer: Box<dyn AsyncWrite + Send + Unpin>) -> Self {
        let values = futures_util::stream::unfold(
            (Default::default(), reader),
            |(mut decoder, mut reader)| async move {
                let value = redis::parse_redis_value_async(&mut decoder, &mut reader).await;
                Some((value, (decoder, reader)))
            },
        );
        Connection {
            replies: Replies(values.boxed()),
            commands: Commands(writer),
            heartbeat: redis::cmd("PING"),
        }
    }

    async fn log_in(&mut self, (user, password): Login<'_>) -> Result<(), Fault> {
        match self.ask(redis::cmd("AUTH").arg(user).arg(password)).await? {
            Value::ServerError(error) => Err(refused_login(&error)),
            _ => Ok(()),
        }
    }

    pub(super) fn heartbeat(&self) -> Cmd {
        self.heartbeat.clone()
    }

    /// Sends a command and returns its reply, which may be an error of the server.
    pub(super) async fn ask(&mut self, command: &Cmd) -> Result<Value, Fault> {
        in_time(async {
            self.commands.send(&command.get_packed_command()).await?;
            self.replies.next().await
        })
        .await
    }
}

/// The value of a field in a reply that lists names and values in turn.
fn field(reply: &Value, name: &str) -> Option<String> {
    let (pairs, _) = reply.as_sequence()?.as_chunks();
    pairs.iter().find_map(|[key, value]| text(key).filter(|key| key == name).and(text(value)))
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::BulkString(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => None,
    }
}

pub(super) struct Replies(BoxStream<'static, Result<Value, RedisError>>);

impl Replies {
    /// Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Result<Value, Fault> {
        Ok(self.0.next().await.ok_or_else(|| Fault::temporary("the connection has ended"))??)
    }
}

pub(super) struct Commands(Box<dyn AsyncWrite + Send + Unpin>);

impl Commands {
    pub(super) async fn send(&mut self, packed: &[u8]) -> Result<(), Fault> {
        self.0.write_all(packed).await?;
        Ok(self.0.flush().await?)
    }
}
