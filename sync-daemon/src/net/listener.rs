//! Accepts connections on the peer's one port, within the connection limits, and serves HTTP on them.
//!
//! The [`api`](crate::api) module answers the requests, including those that upgrade to WebSocket.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{HttpService, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use crate::api::Api;
use crate::auth::{Authenticator, MAX_TOKEN};
use crate::config::PeerConfig;
use crate::error::StartError;
use crate::net::tls::Identity;
use crate::peer::WeakPeer;
use crate::platform::{self, TcpListener, TcpStream};

/// How long a client may take for the TLS handshake, and to send the headers of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a request's headers, in bytes: the longest access token plus what browsers add.
const MAX_HEADER_BYTES: usize = MAX_TOKEN + (8 << 10);
/// How long an HTTP connection accepts requests, and how long its last response may take after that.
const HTTP_TIMEOUT: Duration = Duration::from_secs(150);
/// The pause after `accept` has failed.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The minimum time between two warnings about refused connections.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A bound port, and everything that is needed to serve it.
pub(crate) struct Listener {
    socket: TcpListener,
    tls: Option<Arc<Identity>>,
    limits: Arc<ConnectionLimits>,
    api: Arc<Api>,
}

impl Listener {
    /// Binds the configured address. Returns `None` if the peer does not listen.
    pub(crate) async fn bind(
        config: &PeerConfig,
        authenticator: &Authenticator,
    ) -> Result<Option<Self>, StartError> {
        let tls = config.tls.clone().map(Identity::load).transpose()?.map(Arc::new);
        let Some(address) = config.listen else { return Ok(None) };
        let is_protected = authenticator.is_required() && tls.is_some();
        if !(address.ip().is_loopback() || is_protected || config.insecure) {
            return Err(StartError::Exposed { address });
        }
        let socket =
            platform::listen(address).await.map_err(|source| StartError::Listen { address, source })?;
        let limits = Arc::new(ConnectionLimits {
            max_total: config.max_connections,
            max_per_address: config.max_connections_per_address,
            open: Mutex::default(),
        });
        Ok(Some(Listener { socket, tls, limits, api: Arc::new(Api::new(config, authenticator.clone())) }))
    }

    pub(crate) fn local_addr(&self) -> Option<SocketAddr> {
        self.socket.local_addr().ok()
    }

    /// Accepts connections until the peer stops.
    pub(crate) async fn run(self, peer: WeakPeer) {
        loop {
            match self.socket.accept().await {
                Ok((stream, address)) => {
                    if peer.upgrade().is_none_or(|peer| peer.is_stopped()) {
                        return;
                    }
                    let Some(slot) = self.limits.acquire(address.ip()) else { continue };
                    let (tls, api) = (self.tls.clone(), Arc::clone(&self.api));
                    tokio::spawn(serve_connection(stream, address, tls, api, slot, peer.clone()));
                }
                Err(error) => {
                    // The process has most likely run out of file descriptors. Open connections continue.
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}

/// The URL at which other peers reach a daemon that listens on `address`.
pub(crate) fn advertised_url(config: &PeerConfig, address: SocketAddr) -> String {
    let scheme = if config.tls.is_some() { "wss" } else { "ws" };
    // A certificate names a host, and nobody can connect to an unspecified address such as 0.0.0.0.
    let needs_name = config.tls.is_some() || address.ip().is_unspecified();
    match config.hosts.first().filter(|_| needs_name) {
        Some(host) => format!("{scheme}://{host}:{}", address.port()),
        None => format!("{scheme}://{address}"),
    }
}

async fn serve_connection(
    stream: TcpStream,
    address: SocketAddr,
    tls: Option<Arc<Identity>>,
    api: Arc<Api>,
    slot: ConnectionSlot,
    peer: WeakPeer,
) {
    let _ = stream.set_nodelay(true);
    let slot = Arc::new(slot);
    let service = service_fn(move |request| {
        let (api, slot, peer) = (Arc::clone(&api), Arc::clone(&slot), peer.clone());
        async move { Ok::<_, Infallible>(api.handle(request, address, slot, peer).await) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT).max_buf_size(MAX_HEADER_BYTES);
    http.auto_date_header(false); // an upgrade needs none, and `response::ok` adds it to all other responses
    let served = match tls {
        None => serve_http(&http, stream, service).await,
        Some(tls) => match tokio::time::timeout(HEADER_TIMEOUT, tls.acceptor().accept(stream)).await {
            Ok(Ok(stream)) => serve_http(&http, stream, service).await,
            Ok(Err(error)) => return tracing::debug!(%address, %error, "TLS handshake failed"),
            Err(_) => return,
        },
    };
    if let Err(error) = served {
        tracing::debug!(%address, %error, "an HTTP connection failed");
    }
}

/// Answers requests until the client disconnects or upgrades to WebSocket, which continues in another task.
/// The timeouts drop clients that never read their response.
async fn serve_http<S>(
    http: &http1::Builder,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    service: S,
) -> hyper::Result<()>
where
    S: HttpService<Incoming, ResBody = Body, Error = Infallible>,
{
    let mut served = pin!(http.serve_connection(TokioIo::new(stream), service).with_upgrades());
    if let Ok(end) = tokio::time::timeout(HTTP_TIMEOUT, served.as_mut()).await {
        return end;
    }
    served.as_mut().graceful_shutdown();
    tokio::time::timeout(HTTP_TIMEOUT, served).await.unwrap_or(Ok(()))
}

/// Limits the number of open connections, in total and for each client address.
struct ConnectionLimits {
    max_total: usize,
    max_per_address: usize,
    open: Mutex<OpenConnections>,
}

#[derive(Default)]
struct OpenConnections {
    total: usize,
    by_address: BTreeMap<IpAddr, usize>,
    last_warning: Option<Instant>,
}

/// Counts one connection towards the limits until it is dropped.
pub(crate) struct ConnectionSlot {
    limits: Arc<ConnectionLimits>,
    address: IpAddr,
}

impl ConnectionLimits {
    fn open(&self) -> MutexGuard<'_, OpenConnections> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if a connection from this address would exceed a limit.
    fn acquire(self: &Arc<Self>, address: IpAddr) -> Option<ConnectionSlot> {
        let (is_local, address) = (address.to_canonical().is_loopback(), counted_as(address));
        let mut open = self.open();
        let from_address = open.by_address.get(&address).copied().unwrap_or(0);
        // Local addresses are exempt, because all connections through a local proxy have the same one.
        if open.total >= self.max_total || from_address >= self.max_per_address && !is_local {
            let now = Instant::now();
            if open.last_warning.is_none_or(|at| now >= at + WARNING_INTERVAL) {
                open.last_warning = Some(now);
                tracing::warn!(%address, here = from_address, all = open.total, "too many connections: refusing new ones");
            }
            return None;
        }
        open.total += 1;
        open.by_address.insert(address, from_address + 1);
        Some(ConnectionSlot { limits: Arc::clone(self), address })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut open = self.limits.open();
        open.total -= 1;
        if let Some(count) = open.by_address.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                open.by_address.remove(&self.address);
            }
        }
    }
}

/// The address under which a connection is counted. An IPv6 client usually controls a whole /64, so that
/// counts as one address. An IPv4-mapped address counts as IPv4.
fn counted_as(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::{self, HeaderValue};
    use hyper::{Request, StatusCode};
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::api::response;

    #[test]
    fn ipv6_addresses_are_counted_by_prefix() {
        let counted = |address: &str| counted_as(address.parse().unwrap()).to_string();
        assert_eq!(counted("2001:db8:1:2:3:4:5:6"), counted("2001:db8:1:2:ffff::1"));
        assert_ne!(counted("2001:db8:1:2::1"), counted("2001:db8:1:3::1"));
        assert_eq!(counted("::ffff:192.0.2.7"), "192.0.2.7");
        assert_ne!(counted("192.0.2.7"), counted("192.0.2.8"));
    }

    /// Peers were given the listen address, even if it was 0.0.0.0.
    #[test]
    fn a_wildcard_address_is_advertised_by_host_name() {
        let url = |hosts: &[&str], address: &str| {
            let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
            let config = PeerConfig { hosts, ..PeerConfig::new("n1") };
            advertised_url(&config, address.parse().unwrap())
        };
        assert_eq!(url(&["n1.lan"], "0.0.0.0:7420"), "ws://n1.lan:7420");
        assert_eq!(url(&["n1.lan"], "[::]:7420"), "ws://n1.lan:7420");
        assert_eq!(url(&["n1.lan"], "10.0.0.1:7420"), "ws://10.0.0.1:7420");
        assert_eq!(url(&[], "0.0.0.0:7420"), "ws://0.0.0.0:7420");
    }

    /// A client that requested a large document and did not read it could make the daemon keep the JSON forever.
    #[tokio::test(start_paused = true)]
    async fn an_unread_response_is_dropped_and_an_upgrade_continues() {
        let http = http1::Builder::new();
        for (status, upgrades) in [(StatusCode::OK, false), (StatusCode::SWITCHING_PROTOCOLS, true)] {
            let (near, mut far) = tokio::io::duplex(1 << 10);
            let (tell, mut upgraded) = tokio::sync::mpsc::channel(1);
            let service = service_fn(move |request: Request<Incoming>| {
                let tell = tell.clone();
                tokio::spawn(async move {
                    if let Ok(stream) = hyper::upgrade::on(request).await {
                        tell.send(stream).await.unwrap();
                    }
                });
                let mut reply =
                    response::ok("text/plain", if upgrades { String::new() } else { "x".repeat(1 << 20) });
                *reply.status_mut() = status;
                reply.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
                reply.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("websocket"));
                std::future::ready(Ok(reply))
            });
            let ask = b"GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n";
            far.write_all(ask).await.unwrap();
            let began = Instant::now();
            serve_http(&http, near, service).await.unwrap();
            assert_eq!(began.elapsed() < HEADER_TIMEOUT, upgrades);
            assert_eq!(upgraded.recv().await.is_some(), upgrades);
        }
    }
}
