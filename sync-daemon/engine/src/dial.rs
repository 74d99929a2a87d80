//! [`Dialer`]: opens TCP and TLS streams, and WebSocket connections to daemons.

pub mod happy_eyeballs;
mod proxy;

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, StatusCode};
use percent_encoding::percent_decode;
use sync_daemon_store::backoff::jitter;
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError, ClientConfig};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::error::ProtocolError;

use crate::access::{AccessToken, Granted};
use crate::conn::{self, Pipe, Reader};
use crate::net::address::Target;
use crate::net::pulse::Pulse;
use crate::net::tls::Authorities;
use crate::wire::{Wire, Writer};
pub use proxy::Proxy;

/// The parameter in which a client says whom it expects to be taken for. It is empty for nobody.
pub const SUBJECT: &str = "_sync_subject";
/// The header that names the user of a client who has expected to be taken for another.
pub const SUBJECT_HEADER: &str = "sync-subject";
/// The longest delay that a peer may ask for before the next attempt, in seconds.
const AGAIN_AT_MOST: u64 = 3600;
/// How many socket addresses that did not complete a handshake are remembered.
const MAX_SUSPECTS: usize = 256;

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
    /// A file in PEM format with a private certificate authority, or with a daemon's self-signed certificate. The
    /// authorities that the system trusts are always trusted.
    pub authority: Option<PathBuf>,
}

/// The user whose data an app holds. Only a daemon can tell whether an opaque token is theirs.
pub trait Holder: std::fmt::Debug + Send + Sync {
    /// Whom a daemon must recognize behind a token, which is empty if that is not known yet. `None` if it needs no check.
    fn expected_behind(&self, token: &str) -> Option<String>;

    /// Whether somebody whom a daemon has recognized instead is this user.
    fn is_called(&self, subject: &str) -> bool;
}

/// An open connection.
pub struct Stream {
    /// The remote end of the socket.
    pub address: SocketAddr,
    /// The incoming half.
    pub reader: Reader,
    /// The outgoing half.
    pub writer: Writer,
}

/// Opens connections. Clones share their credentials.
#[derive(Clone, Debug)]
pub struct Dialer {
    state: Arc<Mutex<State>>,
    route: Route,
    pulse: Option<Pulse>,
}

/// How a dialer gets to a host.
#[derive(Clone, Copy, Debug)]
enum Route {
    /// Through the proxy that the environment names for it, if any.
    Usual,
    Direct,
    /// To this one of its addresses.
    Pinned(IpAddr),
}

/// A WebSocket connection, and the headers of the response that has accepted it.
pub(crate) type Upgraded = (WebSocketStream<Pipe>, HeaderMap);

#[derive(Clone, Debug)]
struct State {
    credentials: Credentials,
    authorities: Authorities,
    holder: Option<Arc<dyn Holder>>,
    /// Loaded for the first target that needs it, because reading the system's authorities is slow.
    tls: Option<Arc<ClientConfig>>,
    /// The addresses that accepted a connection but have not answered on it, oldest first. They are tried last.
    suspects: VecDeque<SocketAddr>,
}

impl Dialer {
    /// A dialer for any target. It fails now if it could not be used for these.
    pub fn new(credentials: &Credentials, targets: &[Target]) -> Result<Self, StartError> {
        let state = State {
            credentials: credentials.clone(),
            authorities: Authorities::default(),
            holder: None,
            tls: None,
            suspects: VecDeque::new(),
        };
        let dialer = Dialer { state: Arc::new(Mutex::new(state)), route: Route::Usual, pulse: None };
        targets.iter().try_for_each(|target| dialer.prepare(target))?;
        Ok(dialer)
    }

    /// The same dialer, which also trusts these authorities. It must not have been used yet.
    pub(crate) fn trusting(self, authorities: Authorities) -> Self {
        self.state().authorities = authorities;
        self
    }

    /// Lets no connection open for anybody but this user from now on.
    pub fn set_holder(&self, holder: Arc<dyn Holder>) {
        self.state().holder = Some(holder);
    }

    /// The same dialer, which uses no proxy.
    pub fn direct(self) -> Self {
        Dialer { route: Route::Direct, ..self }
    }

    /// The same dialer, for one target. If that is one of several daemons behind a name, it connects to no other.
    fn only_for(&self, target: &Target) -> Self {
        Dialer { route: target.pinned().map_or(self.route, Route::Pinned), ..self.clone() }
    }

    /// The same dialer, whose connections report to `pulse`.
    pub fn watched_by(self, pulse: &Pulse) -> Self {
        Dialer { pulse: Some(pulse.clone()), ..self }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Loads the authorities to trust, if this target needs them.
    pub fn prepare(&self, target: &Target) -> Result<(), StartError> {
        if target.is_tls() { self.load_authorities() } else { Ok(()) }
    }

    /// Loads the authorities to trust now, so that an unusable file is reported before the first connection.
    pub fn load_authorities(&self) -> Result<(), StartError> {
        self.connector().map(drop)
    }

    fn connector(&self) -> Result<TlsConnector, StartError> {
        let mut state = self.state();
        let config = match state.tls.take() {
            Some(config) => config,
            None => Arc::new(state.authorities.client_config(state.credentials.authority.as_deref())?),
        };
        Ok(Arc::clone(state.tls.insert(config)).into())
    }

    /// Uses the token and the authorities of another dialer from now on.
    pub(crate) fn replace(&self, other: &Dialer) {
        let state = other.state().clone();
        *self.state() = state;
    }

    /// Uses another token from now on.
    pub fn set_token(&self, token: Option<AccessToken>) {
        self.state().credentials.access_token = token;
    }

    /// The token that is shown to peers.
    pub fn token(&self) -> Option<AccessToken> {
        self.state().credentials.access_token.clone()
    }

    /// The `Authorization` header.
    pub fn authorization(&self) -> Option<HeaderValue> {
        self.token()?.bearer()
    }

    /// Connects to the address of the host that accepts first. That address is tried last from now on, until
    /// [`note_answer`](Self::note_answer) is called for it.
    pub fn open<'a>(&'a self, host: &'a str, port: u16, is_tls: bool) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let tls = if is_tls {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                Some((self.connector().map_err(io::Error::other)?, name))
            } else {
                None
            };
            let pulse = &self.pulse.clone().unwrap_or_default();
            let mut addresses = match (self.route, Proxy::of(host, port, is_tls)) {
                (Route::Usual, Some(proxy)) => {
                    return finish(proxy.tunnel(host, port).await?, tls, pulse).await;
                }
                (Route::Pinned(address), _) => vec![SocketAddr::new(address, port)],
                _ => happy_eyeballs::resolve(host, port).await?,
            };
            pulse.note_step();
            let suspects = self.state().suspects.clone();
            addresses.sort_by_key(|address| suspects.iter().position(|suspect| suspect == address));
            let open = |address| {
                let tls = tls.clone();
                async move { finish(TcpStream::connect(address).await?, tls, pulse).await }
            };
            let stream = happy_eyeballs::race(addresses, open).await?;

            let suspects = &mut self.state().suspects;
            suspects.retain(|suspect| *suspect != stream.address);
            suspects.push_back(stream.address);
            if suspects.len() > MAX_SUSPECTS {
                suspects.pop_front();
            }
            Ok(stream)
        })
    }

    /// Records that the server at this address has answered.
    pub fn note_answer(&self, address: SocketAddr) {
        self.state().suspects.retain(|suspect| *suspect != address);
    }

    /// Opens a WebSocket connection with these further headers. The other side may do nothing until it is [granted](Pipe::grant) more.
    pub(crate) async fn connect(&self, target: &Target, headers: &HeaderMap) -> Result<Upgraded, Error> {
        let bearer =
            headers.get(http::header::AUTHORIZATION).and_then(|it| it.to_str().ok()?.strip_prefix("Bearer "));
        let token = bearer.map(str::to_owned).or_else(|| target.clone().take_parameter("access_token"));
        let holder = self.state().holder.clone();
        let expected = holder.as_ref().zip(token).and_then(|(holder, token)| holder.expected_behind(&token));
        let Some((holder, expected)) = holder.zip(expected) else {
            return self.connect_at(target, headers).await;
        };

        let result = self.connect_at(&target.with_parameter(SUBJECT, &expected), headers).await;
        // The daemon refuses anybody else, and names them. That is also how an app learns what the daemon calls its user.
        let named = match &result {
            Err(Error::Http(reply)) => reply.headers().get(SUBJECT_HEADER).map(HeaderValue::as_bytes),
            _ => None,
        };
        match named.map(|it| percent_decode(it).decode_utf8_lossy().into_owned()) {
            Some(subject) if holder.is_called(&subject) => {
                self.connect_at(&target.with_parameter(SUBJECT, &subject), headers).await
            }
            _ => result,
        }
    }

    /// A path such as `/crdt` may be the endpoint itself or a prefix, so it is tried as both.
    async fn connect_at(&self, target: &Target, headers: &HeaderMap) -> Result<Upgraded, Error> {
        match (self.connect_to(target, target.url(), headers).await, target.url_under_prefix()) {
            (Err(Error::Http(reply)), Some(url)) if is_not_an_endpoint(reply.status()) => {
                self.connect_to(target, url, headers).await
            }
            (result, _) => result,
        }
    }

    async fn connect_to(&self, target: &Target, url: String, headers: &HeaderMap) -> Result<Upgraded, Error> {
        let Stream { address, reader, writer } =
            self.only_for(target).open(target.name(), target.port(), target.is_tls()).await?;
        let upgraded = upgrade(reader, writer, Granted::default(), &url, headers).await?;
        self.note_answer(address);
        Ok(upgraded)
    }
}

/// Makes the dialing side's WebSocket handshake. The other side gets the permissions in `granted`.
pub(crate) async fn upgrade(
    reader: Reader,
    writer: Writer,
    granted: Granted,
    url: &str,
    headers: &HeaderMap,
) -> Result<Upgraded, Error> {
    let mut request = url.into_client_request()?;
    request.headers_mut().extend(headers.clone());
    let pipe = Pipe::new(reader, Wire::dialed(writer, granted));
    let handshake = tokio_tungstenite::client_async_with_config(request, pipe, Some(conn::settings()));
    let (socket, response) = handshake.await?;
    Ok((socket, response.into_parts().0.headers))
}

/// The reason given when a server's answer is not HTTP, which suggests that it expects TLS.
pub const NOT_HTTP: &str = "the server does not speak plain HTTP; try wss:// in place of ws://";

/// Whether this answer to an upgrade comes from something other than a daemon's WebSocket endpoint.
fn is_not_an_endpoint(status: StatusCode) -> bool {
    !status.is_server_error() && ![401, 403, 409, 429].contains(&status.as_u16())
}

/// Makes the TLS handshake on a new connection, if it needs one.
async fn finish(
    stream: TcpStream,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    pulse: &Pulse,
) -> io::Result<Stream> {
    pulse.note_step();
    let address = stream.peer_addr()?;
    stream.set_nodelay(true)?;
    let Some((tls, name)) = tls else {
        let (reader, writer) = stream.into_split();
        return Ok(Stream {
            address,
            reader: Box::new(pulse.watch(reader)),
            writer: Box::new(pulse.watch(writer)),
        });
    };
    let stream = tls.connect(name, pulse.watch(stream)).await.map_err(explain_tls)?;
    let (reader, writer) = tokio::io::split(stream);
    Ok(Stream { address, reader: Box::new(reader), writer: Box::new(writer) })
}

/// A failed TLS handshake, with advice for the address of a daemon.
#[derive(Debug, thiserror::Error)]
#[error("{cause} ({source})")]
struct TlsError {
    cause: &'static str,
    source: io::Error,
}

/// Adds the likely cause to the error of a TLS handshake.
fn explain_tls(error: io::Error) -> io::Error {
    let cause = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(rustls::Error::InvalidMessage(_)) => {
            "the server does not speak TLS; try ws:// in place of wss://"
        }
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "the server's certificate is not trusted; pass it or its authority with --ca"
        }
        Some(rustls::Error::InvalidCertificate(_)) => "the server's certificate is not trusted",
        _ => "the TLS handshake failed",
    };
    io::Error::new(error.kind(), TlsError { cause, source: error })
}

/// The cause of a failed attempt, without the WebSocket library's prefix.
pub(super) fn describe(error: &Error) -> String {
    match error {
        Error::Io(error) => error.to_string(),
        Error::Protocol(ProtocolError::HttparseError(_)) => NOT_HTTP.to_owned(),
        error => error.to_string(),
    }
}

/// The delay that a busy peer asked for.
pub(super) fn retry_after(error: &Error) -> Option<Duration> {
    let Error::Http(reply) = error else { return None };
    let seconds = reply.headers().get("retry-after")?.to_str().ok()?.parse::<u64>().ok()?;
    Some(jitter(Duration::from_secs(seconds.clamp(1, AGAIN_AT_MOST)), 1.0..1.25))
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
    use http::Response;

    use super::*;

    #[test]
    fn auth_errors_count_as_refusals_and_server_errors_do_not() {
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
    fn retry_after_is_clamped() {
        for (told, least, most) in [(0, 1, 2), (7, 7, 9), (u64::MAX, 3600, 4500)] {
            let reply = Response::builder().status(503).header(http::header::RETRY_AFTER, told);
            let again = retry_after(&Error::Http(Box::new(reply.body(None).unwrap()))).unwrap();
            assert!((least..=most).contains(&again.as_secs()), "{told}: {again:?}");
        }
    }
}
