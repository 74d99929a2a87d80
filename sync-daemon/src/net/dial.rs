//! [`Dialer`]: opens a WebSocket connection to a daemon, or sends it an HTTP request.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{self, HeaderValue};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError, ClientConfig};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::error::ProtocolError;

use crate::auth::AccessToken;
use crate::backoff::jitter;
use crate::error::StartError;
pub(crate) use crate::net::address::Target;
use crate::net::conn::{self, Pipe, Reader, Wire, Writer};
use crate::net::{happy_eyeballs, tls};
use crate::platform::TcpStream;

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

/// Opens connections. Clones share their credentials.
#[derive(Clone, Debug)]
pub(crate) struct Dialer(Arc<Mutex<State>>);

#[derive(Clone, Debug)]
struct State {
    credentials: Credentials,
    /// Loaded for the first target that needs it, because reading the system's authorities is slow.
    tls: Option<Arc<ClientConfig>>,
    /// The addresses that accepted a connection but have not answered on it, oldest first. They are tried last.
    suspects: VecDeque<SocketAddr>,
}

impl Dialer {
    /// A dialer for any target. It fails now if it could not be used for these.
    pub(crate) fn new(credentials: &Credentials, targets: &[Target]) -> Result<Self, StartError> {
        let state = State { credentials: credentials.clone(), tls: None, suspects: VecDeque::new() };
        let dialer = Dialer(Arc::new(Mutex::new(state)));
        targets.iter().try_for_each(|target| dialer.prepare(target))?;
        Ok(dialer)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Loads the authorities to trust, if this target needs them.
    pub(crate) fn prepare(&self, target: &Target) -> Result<(), StartError> {
        if target.is_tls() { self.connector().map(drop) } else { Ok(()) }
    }

    fn connector(&self) -> Result<TlsConnector, StartError> {
        let mut state = self.state();
        let config = match state.tls.take() {
            Some(config) => config,
            None => Arc::new(tls::client_config(state.credentials.authority.as_deref())?),
        };
        Ok(Arc::clone(state.tls.insert(config)).into())
    }

    /// Uses the token and the authorities of another dialer from now on.
    pub(crate) fn replace(&self, other: &Dialer) {
        let state = other.state().clone();
        *self.state() = state;
    }

    /// Uses another token from now on.
    pub(crate) fn set_token(&self, token: Option<AccessToken>) {
        self.state().credentials.access_token = token;
    }

    /// A separate dialer that trusts the same authorities, and sends no token.
    pub(crate) fn without_token(&self) -> Dialer {
        let mut state = self.state().clone();
        state.credentials.access_token = None;
        Dialer(Arc::new(Mutex::new(state)))
    }

    /// The `Authorization` header.
    pub(crate) fn authorization(&self) -> Option<HeaderValue> {
        let bearer = format!("Bearer {}", self.state().credentials.access_token.as_ref()?);
        let mut value = HeaderValue::try_from(bearer).ok()?;
        value.set_sensitive(true);
        Some(value)
    }

    /// Connects to the address of the target that answers first. Returns that address, and the incoming and
    /// outgoing halves of the connection.
    async fn open(&self, target: &Target) -> io::Result<(SocketAddr, Reader, Writer)> {
        let tls = target.server_name().map(|name| self.connector().map(|tls| (tls, name)));
        let tls = tls.transpose().map_err(io::Error::other)?;
        let mut addresses = happy_eyeballs::resolve(target.name(), target.port()).await?;
        let suspects = self.state().suspects.clone();
        addresses.sort_by_key(|address| suspects.iter().position(|suspect| suspect == address));
        happy_eyeballs::race(addresses, |address| open_address(address, tls.clone())).await
    }

    /// Waits for a server's answer. Its address is tried last from now on, unless it answers.
    async fn watch<T, E>(
        &self,
        address: SocketAddr,
        answer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        {
            let suspects = &mut self.state().suspects;
            suspects.retain(|suspect| *suspect != address);
            suspects.push_back(address);
            if suspects.len() > MAX_SUSPECTS {
                suspects.pop_front();
            }
        }
        let answer = answer.await?;
        self.state().suspects.retain(|suspect| *suspect != address);
        Ok(answer)
    }

    /// Sends one HTTP request with this dialer's token. Its URI is that of a route, such as `/v1/status`, to
    /// which the target's path prefix is added. The caller sets the time limit.
    pub(crate) async fn request(
        &self,
        target: &Target,
        request: Request<Full<Bytes>>,
    ) -> io::Result<Response<Incoming>> {
        self.request_on(&mut None, target, request).await
    }

    /// Like [`request`](Self::request), on the connection in `kept` if that is still open. The connection that
    /// was used is left there.
    pub(crate) async fn request_on(
        &self,
        kept: &mut Option<SendRequest<Full<Bytes>>>,
        target: &Target,
        mut request: Request<Full<Bytes>>,
    ) -> io::Result<Response<Incoming>> {
        if request.uri().path().contains("%2F") {
            let path = request.uri().path().parse().map_err(io::Error::other)?;
            request.headers_mut().insert(INTENDED_PATH, path);
        }
        *request.uri_mut() = target.route(&request.uri().to_string()).parse().map_err(io::Error::other)?;
        request.headers_mut().insert(header::HOST, target.host_header().parse().map_err(io::Error::other)?);
        request.headers_mut().extend(self.authorization().map(|value| (header::AUTHORIZATION, value)));
        if let Some(mut sender) = kept.take()
            && sender.ready().await.is_ok()
        {
            match kept.insert(sender).try_send_request(request).await {
                Ok(response) => return Ok(response),
                // The request comes back only if none of it was sent.
                Err(mut error) => {
                    request = error.take_message().ok_or_else(|| io::Error::other(error.into_error()))?;
                }
            }
        }
        let (address, read, write) = self.open(target).await?;
        let exchange = async {
            let stream = TokioIo::new(tokio::io::join(read, write));
            let (sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
            tokio::spawn(connection); // ends once the sender and the response are dropped
            kept.insert(sender).send_request(request).await
        };
        self.watch(address, exchange).await.map_err(|error| {
            if error.is_parse() && !target.is_tls() {
                return io::Error::other(format!("{NOT_HTTP} ({error})"));
            }
            io::Error::other(error)
        })
    }

    /// Opens a WebSocket connection. A path such as `/crdt` may be the endpoint itself or a prefix, so it is
    /// tried as both.
    pub(super) async fn connect(&self, target: &Target) -> Result<WebSocketStream<Pipe<Reader>>, Error> {
        match (self.connect_to(target, target.url()).await, target.url_under_prefix()) {
            (Err(Error::Http(reply)), Some(url)) if is_not_an_endpoint(reply.status()) => {
                self.connect_to(target, url).await
            }
            (result, _) => result,
        }
    }

    async fn connect_to(&self, target: &Target, url: String) -> Result<WebSocketStream<Pipe<Reader>>, Error> {
        let (address, read, write) = self.open(target).await?;
        let mut request = url.into_client_request()?;
        request.headers_mut().extend(self.authorization().map(|value| (header::AUTHORIZATION, value)));
        let pipe = Pipe::new(read, Wire::dialed(write));
        let handshake = tokio_tungstenite::client_async_with_config(request, pipe, Some(conn::settings()));
        Ok(self.watch(address, handshake).await?.0)
    }
}

/// The header that repeats a route's path if a proxy might normalize it into the name of another document.
pub(crate) const INTENDED_PATH: &str = "sync-intended-path";

const NOT_HTTP: &str = "the server does not speak plain HTTP; try wss:// in place of ws://";

/// Whether this answer to an upgrade comes from something other than a daemon's WebSocket endpoint.
fn is_not_an_endpoint(status: StatusCode) -> bool {
    !status.is_server_error() && ![401, 403, 429].contains(&status.as_u16())
}

async fn open_address(
    address: SocketAddr,
    tls: Option<(TlsConnector, ServerName<'static>)>,
) -> io::Result<(SocketAddr, Reader, Writer)> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let Some((tls, name)) = tls else {
        let (read, write) = stream.into_split();
        return Ok((address, Box::new(read), Box::new(write)));
    };
    let (read, write) = tokio::io::split(tls.connect(name, stream).await.map_err(explain_tls)?);
    Ok((address, Box::new(read), Box::new(write)))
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
    io::Error::new(error.kind(), format!("{cause} ({error})"))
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
    use super::*;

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
}
