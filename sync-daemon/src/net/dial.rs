//! Outgoing connections: the address of a daemon, and one attempt to connect to it.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsConnector, rustls};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

use crate::auth::AccessToken;
use crate::error::StartError;
use crate::net::conn::{self, Pipe, Reader, Wire, Writer};
use crate::net::tls;
use crate::platform::TcpStream;
use crate::status::PeerStatus;

/// The longest delay that a peer may ask for before the next attempt, in seconds.
const AGAIN_AT_MOST: u64 = 3600;
/// The default port for TLS.
const HTTPS: u16 = 443;

/// What to show to the daemons that a peer connects to, and which certificates to trust.
///
/// ```
/// use sync_daemon::Credentials;
/// let credentials = Credentials { access_token: Some("a.b.c".into()), ..Credentials::default() };
/// # drop(credentials);
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Credentials {
    /// The access token to show.
    pub access_token: Option<AccessToken>,
    /// A file in PEM format with a private certificate authority. Those that the system trusts are always trusted.
    pub authority: Option<PathBuf>,
}

/// A daemon's address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Target {
    /// As a person would write it.
    pub(super) url: String,
    /// `host:port`.
    pub(crate) host: String,
    /// The name that the certificate must match, with TLS.
    tls: Option<ServerName<'static>>,
}

impl Target {
    /// Parses `ws://host:port`, `wss://host`, `host:port`, or one of these with a path.
    pub(crate) fn parse(address: &str) -> Result<Target, StartError> {
        let bad = || StartError::Address { address: address.to_owned() };
        let (tls, rest) = match address.split_once("://") {
            Some(("ws" | "http", rest)) => (false, rest),
            Some(("wss" | "https", rest)) => (true, rest),
            Some(_) => return Err(bad()),
            None => (false, address),
        };
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let port = host.rsplit_once(':').and_then(|(name, port)| Some((name, port.parse::<u16>().ok()?)));
        let (name, port) =
            port.or(tls.then_some((host, HTTPS))).filter(|(name, _)| !name.is_empty()).ok_or_else(bad)?;
        let of = name.trim_start_matches('[').trim_end_matches(']').to_owned();
        let path = if path.is_empty() { "sync" } else { path };
        Ok(Target {
            url: format!("{}://{name}:{port}/{path}", if tls { "wss" } else { "ws" }),
            host: format!("{name}:{port}"),
            tls: tls.then(|| ServerName::try_from(of)).transpose().map_err(|_| bad())?,
        })
    }

    /// The status of this target before the first attempt to connect. It omits the query, which may hold an access token.
    pub(crate) fn status(&self) -> PeerStatus {
        let url = self.url.split_once('?').map_or(self.url.as_str(), |(url, _)| url);
        PeerStatus::new(url.to_owned())
    }
}

/// Opens connections.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    token: Arc<Mutex<Option<AccessToken>>>,
    tls: Option<Connector>,
}

#[derive(Clone)]
struct Connector(TlsConnector);

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connector")
    }
}

impl Dialer {
    /// A dialer for these targets.
    pub(crate) fn new(credentials: &Credentials, targets: &[Target]) -> Result<Self, StartError> {
        let tls = targets.iter().any(|target| target.tls.is_some());
        let tls = tls.then(|| tls::connector(credentials.authority.as_deref()).map(Connector)).transpose()?;
        Ok(Dialer { token: Arc::new(Mutex::new(credentials.access_token.clone())), tls })
    }

    /// Uses another token from now on.
    pub(crate) fn set_token(&self, token: Option<AccessToken>) {
        *self.token.lock().unwrap_or_else(PoisonError::into_inner) = token;
    }

    /// The `Authorization` header.
    pub(crate) fn authorization(&self) -> Option<HeaderValue> {
        let token = self.token.lock().unwrap_or_else(PoisonError::into_inner);
        let mut value = HeaderValue::try_from(format!("Bearer {}", token.as_ref()?)).ok()?;
        value.set_sensitive(true);
        Some(value)
    }

    /// Opens a connection; returns its incoming and outgoing halves.
    pub(crate) async fn open(&self, target: &Target) -> io::Result<(Reader, Writer)> {
        let stream = TcpStream::connect(&target.host).await?;
        stream.set_nodelay(true)?;
        let Some(name) = &target.tls else {
            let (read, write) = stream.into_split();
            return Ok((Box::new(read), Box::new(write)));
        };
        let Some(Connector(tls)) = &self.tls else { return Err(io::ErrorKind::Unsupported.into()) };
        let (read, write) = tokio::io::split(tls.connect(name.clone(), stream).await.map_err(explain_tls)?);
        Ok((Box::new(read), Box::new(write)))
    }

    pub(super) async fn connect(&self, target: &Target) -> Result<WebSocketStream<Pipe<Reader>>, Error> {
        let (read, write) = self.open(target).await?;
        let mut request = target.url.as_str().into_client_request()?;
        request.headers_mut().extend(self.authorization().map(|value| (header::AUTHORIZATION, value)));
        let pipe = Pipe::new(read, Wire::dialed(write));
        Ok(tokio_tungstenite::client_async_with_config(request, pipe, Some(conn::settings())).await?.0)
    }
}

/// Adds the likely cause to the error of a TLS handshake.
fn explain_tls(error: io::Error) -> io::Error {
    let cause = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => {
            "the server does not speak TLS; try ws:// in place of wss://"
        }
        Some(rustls::Error::InvalidCertificate(_)) => "the server's certificate is not trusted",
        _ => "the TLS handshake failed",
    };
    io::Error::new(error.kind(), format!("{cause} ({error})"))
}

/// The cause of a failed attempt, without the WebSocket library's prefix.
pub(super) fn describe(error: &Error) -> String {
    match error {
        Error::Io(error) => error.to_string(),
        error => error.to_string(),
    }
}

/// The delay that a busy peer asked for.
pub(super) fn retry_after(error: &Error) -> Option<Duration> {
    let Error::Http(reply) = error else { return None };
    let seconds = reply.headers().get("retry-after")?.to_str().ok()?.parse::<u64>().ok()?;
    Some(Duration::from_secs(seconds.clamp(1, AGAIN_AT_MOST)).mul_f64(1.0 + fastrand::f64() / 4.0))
}

/// Why the peer refuses this one, or cannot prove its identity: waiting does not help. A proxy whose daemon is restarting answers
/// 502, which is not a refusal.
pub(super) fn refusal_reason(error: &Error) -> Option<String> {
    match error {
        Error::Http(reply) if reply.status() == StatusCode::NOT_FOUND => {
            Some("no daemon answers at this path (404 Not Found); check the URL".to_owned())
        }
        Error::Http(reply) if reply.status().is_client_error() => {
            let said = reply.body().as_deref().and_then(|body| std::str::from_utf8(body).ok()).map(str::trim);
            let said = said.filter(|said| !said.is_empty() && !said.contains(char::is_control));
            Some(said.map_or_else(|| reply.status().to_string(), ToOwned::to_owned))
        }
        Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => Some(error.to_string()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio_tungstenite::tungstenite::http::Response;

    #[test]
    fn only_who_is_refused_is_turned_away() {
        let said = |status, said: &str| {
            let reply = Response::builder().status(status).body(Some(said.into())).unwrap();
            refusal_reason(&Error::Http(Box::new(reply)))
        };
        assert_eq!(said(401, "the token has expired\n").as_deref(), Some("the token has expired"));
        assert_eq!(said(403, "").as_deref(), Some("403 Forbidden"));
        assert_eq!([500, 502, 503, 504].map(|status| said(status, "starting")), [const { None }; 4]);
    }

    /// One value ended dialing for good, another one the pause.
    #[test]
    fn a_peer_has_one_come_again_neither_at_once_nor_never() {
        for (told, least, most) in [(0, 1, 2), (7, 7, 9), (u64::MAX, 3600, 4500)] {
            let reply = Response::builder().status(503).header(header::RETRY_AFTER, told);
            let again = retry_after(&Error::Http(Box::new(reply.body(None).unwrap()))).unwrap();
            assert!((least..=most).contains(&again.as_secs()), "{told}: {again:?}");
        }
    }

    #[test]
    fn addresses_are_read_as_people_write_them() {
        let host =
            |address: &str| Target::parse(address).map(|target| (target.host, target.tls.is_some())).ok();
        let is = |host: &str, tls| Some((host.to_owned(), tls));
        assert_eq!(host("127.0.0.1:7420"), is("127.0.0.1:7420", false));
        assert_eq!(host("ws://sync.example:7420/sync"), is("sync.example:7420", false));
        assert_eq!(host("wss://sync.example"), is("sync.example:443", true));
        assert_eq!(host("https://[::1]:7420/"), is("[::1]:7420", true));
        assert_eq!(Target::parse("wss://[::1]").unwrap().url, "wss://[::1]:443/sync");
        for bad in ["", "sync.example", "ws://sync.example", "ftp://sync.example:1", ":7420", "wss://"] {
            assert_eq!(host(bad), None, "{bad}");
        }
    }
}
