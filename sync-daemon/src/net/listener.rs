//! Accepts connections on the peer's one port, within the connection limits, and serves HTTP on them.
//!
//! The [`api`](crate::api) module answers the requests, including those that upgrade to WebSocket.

mod limits;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::api::policy::{Policy, parse_host};
use crate::api::response::Response;
use crate::api::{Api, router};
use crate::auth::{Authenticator, MAX_TOKEN};
use crate::config::PeerConfig;
use crate::error::StartError;
use crate::net::address::{Target, join_port};
use crate::net::tls::Identity;
use crate::options::PeerOptions;
use crate::peer::WeakPeer;
use crate::platform::{self, TcpListener, TcpStream};
use crate::throttle::warn_throttled;
use limits::ConnectionLimits;
pub(crate) use limits::ConnectionSlot;

/// How long a client may take for the TLS handshake, and to send the headers of a request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The `Keep-Alive` header, which states [`HEADER_TIMEOUT`]: it also ends an idle connection.
const KEEP_ALIVE: &str = "timeout=5";
/// The maximum size of a request's headers, in bytes: the longest access token plus what browsers add.
const MAX_HEADER_BYTES: usize = MAX_TOKEN + (8 << 10);
/// How long an HTTP connection accepts requests, and how long its last response may stall after that.
const HTTP_TIMEOUT: Duration = Duration::from_secs(150);
/// How long the client of an [`Endless`] response has to read its end when the daemon stops.
const ENDLESS_GRACE: Duration = Duration::from_millis(250);
/// The pause after `accept` has failed.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Marks a response that streams until the daemon stops, so a client that does not read it is not waited for.
#[derive(Clone, Copy)]
pub(crate) struct Endless;

/// A bound port, and everything that is needed to serve it.
pub(crate) struct Listener {
    socket: TcpListener,
    limits: Arc<ConnectionLimits>,
    server: Server,
    public_url: Option<Target>,
}

/// Controls a running [`Listener`]. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    api: Arc<Api>,
    tls: Option<Arc<Identity>>,
    /// The accept loop and each HTTP connection hold a receiver.
    draining: watch::Sender<bool>,
}

impl Server {
    /// Accepts these origins and host names from now on. Open WebSocket connections continue.
    pub(crate) fn set_origins_and_hosts(&self, origins: &[String], hosts: &[String]) {
        self.api.set_policy(self.api.policy().with(origins, hosts));
    }

    /// Reads the certificate again if its files have changed. After an error the old one stays in use.
    pub(crate) fn reload_certificate(&self) -> Result<(), StartError> {
        self.tls.as_ref().map_or(Ok(()), |tls| tls.reload())
    }

    /// When the certificate in use expires, in seconds since 1970.
    pub(crate) fn certificate_expiry(&self) -> Option<u64> {
        self.tls.as_ref()?.expiry()
    }

    /// Becomes true when [`drain`](Self::drain) is called, which then waits until this is dropped.
    pub(crate) fn draining(&self) -> watch::Receiver<bool> {
        self.draining.subscribe()
    }

    /// Closes the port, and waits until all HTTP requests in progress are answered. WebSocket connections
    /// continue.
    pub(crate) async fn drain(&self) {
        self.draining.send_replace(true);
        self.draining.closed().await;
    }
}

impl Listener {
    /// Binds the configured address. Returns `None` if the peer does not listen.
    pub(crate) async fn bind(
        config: &PeerConfig,
        options: &PeerOptions,
        authenticator: &Authenticator,
    ) -> Result<Option<Self>, StartError> {
        let public_url = options.public_url.as_deref().map(Target::parse).transpose()?;
        let tls = config.tls.clone().map(Identity::load).transpose()?.map(Arc::new);
        let Some(address) = config.listen else { return Ok(None) };
        let is_protected = authenticator.is_required() && tls.is_some();
        if !(address.ip().is_loopback() || is_protected || config.insecure) {
            return Err(StartError::Exposed { address });
        }
        let socket =
            platform::listen(address).await.map_err(|source| StartError::Listen { address, source })?;
        let limits = ConnectionLimits::new(config, options);
        let api = Arc::new(Api::new(config, Policy::new(config, public_url.clone())));
        let server = Server { api, tls, draining: watch::Sender::new(false) };
        Ok(Some(Listener { socket, limits, server, public_url }))
    }

    pub(crate) fn local_addr(&self) -> Option<SocketAddr> {
        self.socket.local_addr().ok()
    }

    /// The URL that this daemon announces to others.
    pub(crate) fn url(&self, config: &PeerConfig) -> Option<String> {
        let public_url = self.public_url.as_ref().map(Target::announced);
        public_url.or_else(|| Some(advertised_url(config, self.local_addr()?)))
    }

    pub(crate) fn server(&self) -> Server {
        self.server.clone()
    }

    /// Accepts connections until the peer stops.
    pub(crate) async fn run(self, peer: WeakPeer) {
        let mut draining = self.server.draining.subscribe();
        tokio::select! {
            biased;
            () = until_set(&mut draining) => {}
            () = self.accept(&peer) => return,
            () = self.server.api.expire_keys(&peer) => return,
        }
        drop((self, draining));
        std::future::pending().await // the supervisor takes an early return for a failure
    }

    async fn accept(&self, peer: &WeakPeer) {
        loop {
            match self.socket.accept().await {
                Ok((stream, address)) => {
                    let running = peer.upgrade().filter(|peer| !peer.is_stopped());
                    let Some(metrics) = running.map(|peer| peer.metrics().clone()) else { return };
                    let Some(slot) = self.limits.acquire(address.ip(), &metrics).await else { continue };
                    let (server, draining) = (self.server(), self.server.draining.subscribe());
                    tokio::spawn(serve_connection(stream, address, server, draining, slot, peer.clone()));
                }
                Err(error) => {
                    // Something else has most likely used up the file descriptors. Open connections continue.
                    warn_throttled!(%error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }
}

async fn until_set(flag: &mut watch::Receiver<bool>) {
    let _ = flag.wait_for(|is_set| *is_set).await;
}

/// The URL at which other peers reach a daemon that listens on `address`.
fn advertised_url(config: &PeerConfig, address: SocketAddr) -> String {
    let scheme = if config.tls.is_some() { "wss" } else { "ws" };
    // A certificate names a host, and nobody can connect to an unspecified address such as 0.0.0.0.
    let needs_name = config.tls.is_some() || address.ip().is_unspecified();
    match config.hosts.iter().find_map(|host| parse_host(host).ok()).filter(|_| needs_name) {
        Some(host) => format!("{scheme}://{}", join_port(&host, address.port())),
        None => format!("{scheme}://{address}"),
    }
}

async fn serve_connection(
    stream: TcpStream,
    address: SocketAddr,
    Server { api, tls, .. }: Server,
    draining: watch::Receiver<bool>,
    slot: ConnectionSlot,
    peer: WeakPeer,
) {
    let _ = stream.set_nodelay(true);
    let (is_spare, slot, has_asked) = (slot.is_spare(), Arc::new(slot), AtomicBool::new(false));
    let handle = |request| {
        has_asked.store(true, Ordering::Relaxed);
        let response = router::handle(Arc::clone(&api), request, address, Arc::clone(&slot), peer.clone());
        response.map(move |mut response| {
            if is_spare {
                response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            response
        })
    };
    let serve = async {
        let served = match tls {
            None => serve_http(stream, draining, handle).await,
            Some(tls) => match tokio::time::timeout(HEADER_TIMEOUT, tls.acceptor().accept(stream)).await {
                Ok(Ok(stream)) => serve_http(stream, draining, handle).await,
                Ok(Err(error)) => return tracing::debug!(%address, %error, "TLS handshake failed"),
                Err(_) => return,
            },
        };
        if let Err(error) = served {
            tracing::debug!(%address, %error, "an HTTP connection failed");
        }
    };
    tokio::select! {
        biased;
        () = serve => {}
        () = slot.expired(|| has_asked.load(Ordering::Relaxed)), if is_spare => {}
    }
}

/// Answers requests until the client disconnects or upgrades to WebSocket, which continues in another task.
/// The timeouts drop clients that do not read their response.
async fn serve_http<F: Future<Output = Response>>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    mut draining: watch::Receiver<bool>,
    handle: impl Fn(hyper::Request<Incoming>) -> F,
) -> hyper::Result<()> {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT).max_buf_size(MAX_HEADER_BYTES);
    http.auto_date_header(false); // an upgrade needs none, and the router adds it to all other responses
    let (progress, opened) = (Arc::new(Progress::default()), Instant::now());
    let service = service_fn(|request| {
        let response = handle(request).map(move |response| announce_keep_alive(response, opened.elapsed()));
        Arc::clone(&progress).track(response)
    });
    let mut served = pin!(http.serve_connection(TokioIo::new(stream), service).with_upgrades());
    tokio::select! {
        biased;
        end = served.as_mut() => return end,
        _ = tokio::time::timeout(HTTP_TIMEOUT, until_set(&mut draining)) => {}
    }
    served.as_mut().graceful_shutdown();
    let stalled = async {
        tokio::time::sleep(HTTP_TIMEOUT).await;
        while progress.has_advanced() {
            tokio::time::sleep(HTTP_TIMEOUT).await;
        }
    };
    let abandoned = async {
        until_set(&mut draining).await;
        tokio::time::sleep(ENDLESS_GRACE).await;
        while !progress.is_endless.load(Ordering::Relaxed) {
            tokio::time::sleep(ENDLESS_GRACE).await;
        }
    };
    tokio::select! {
        biased;
        end = served => end,
        () = stalled => Ok(()),
        () = abandoned => Ok(()),
    }
}

/// Tells the client how long it may use a connection of this age again. Otherwise its pool could send a request just
/// as the connection is closed, and could not know whether that request has run.
fn announce_keep_alive(mut response: Response, age: Duration) -> Response {
    if response.headers().contains_key(header::CONNECTION) {
        return response;
    }
    let (name, value) = if age + 2 * HEADER_TIMEOUT < HTTP_TIMEOUT {
        ("keep-alive", KEEP_ALIVE)
    } else {
        ("connection", "close")
    };
    response.headers_mut().insert(name, HeaderValue::from_static(value));
    response
}

/// Whether the response on a connection is getting anywhere.
#[derive(Default)]
struct Progress {
    is_handling: AtomicBool,
    advanced: AtomicBool,
    is_endless: AtomicBool,
}

impl Progress {
    /// Counts the time in a handler as progress, and each chunk of a streamed body that the client makes room for.
    async fn track(self: Arc<Self>, handler: impl Future<Output = Response>) -> Result<Response, Infallible> {
        self.is_handling.store(true, Ordering::Relaxed);
        let response = handler.await;
        self.is_handling.store(false, Ordering::Relaxed);
        self.advanced.store(true, Ordering::Relaxed);
        self.is_endless.store(response.extensions().get::<Endless>().is_some(), Ordering::Relaxed);
        if response.body().size_hint().exact().is_some() {
            return Ok(response);
        }
        Ok(response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                self.advanced.store(true, Ordering::Relaxed);
                frame
            }))
        }))
    }

    /// Whether there was progress since the last call.
    fn has_advanced(&self) -> bool {
        self.advanced.swap(false, Ordering::Relaxed) || self.is_handling.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use hyper::{Request, StatusCode};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::api::response;

    /// Peers were given the listen address, even if it was 0.0.0.0.
    #[test]
    fn a_wildcard_address_is_advertised_by_host_name() {
        let url = |hosts: &[&str], address: &str| {
            let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
            let config = PeerConfig { hosts, ..PeerConfig::new("n1") };
            advertised_url(&config, address.parse().unwrap())
        };
        assert_eq!(url(&["n1.lan"], "0.0.0.0:7420"), "ws://n1.lan:7420");
        assert_eq!(url(&[" N1.lan:80"], "[::]:7420"), "ws://n1.lan:7420");
        assert_eq!(url(&["n1.lan"], "10.0.0.1:7420"), "ws://10.0.0.1:7420");
        assert_eq!(url(&[], "0.0.0.0:7420"), "ws://0.0.0.0:7420");
    }

    /// A client that requested a large document and did not read it could make the daemon keep the JSON forever.
    #[tokio::test(start_paused = true)]
    async fn an_unread_response_is_dropped_and_an_upgrade_continues() {
        let draining = watch::Sender::new(false);
        for (status, upgrades) in [(StatusCode::OK, false), (StatusCode::SWITCHING_PROTOCOLS, true)] {
            let (near, mut far) = tokio::io::duplex(1 << 10);
            let (tell, mut upgraded) = tokio::sync::mpsc::channel(1);
            let handle = move |request: Request<Incoming>| {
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
                std::future::ready(reply)
            };
            let ask = b"GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n";
            far.write_all(ask).await.unwrap();
            let began = Instant::now();
            serve_http(near, draining.subscribe(), handle).await.unwrap();
            assert_eq!(began.elapsed() < HEADER_TIMEOUT, upgrades);
            assert_eq!(upgraded.recv().await.is_some(), upgrades);
        }
    }

    /// A busy connection was closed without notice at the end of its lifetime, which failed the request in flight.
    #[tokio::test(start_paused = true)]
    async fn the_last_response_on_a_connection_says_so() {
        let (draining, (near, mut far)) = (watch::Sender::new(false), tokio::io::duplex(1 << 10));
        let handle = |_| std::future::ready(response::text(StatusCode::OK, ""));
        let ask_until_told = async {
            let opened = Instant::now();
            loop {
                let mut head = Vec::with_capacity(1 << 10);
                far.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
                far.read_buf(&mut head).await.unwrap();
                let head = String::from_utf8(head).unwrap();
                if head.contains("connection: close") {
                    return opened.elapsed();
                }
                assert!(
                    head.contains(&format!("keep-alive: timeout={}", HEADER_TIMEOUT.as_secs())),
                    "{head}"
                );
                tokio::time::sleep(HEADER_TIMEOUT - Duration::from_millis(100)).await;
            }
        };
        let (_, age) = tokio::join!(serve_http(near, draining.subscribe(), handle), ask_until_told);
        assert!(age > HTTP_TIMEOUT / 2 && age < HTTP_TIMEOUT, "{age:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_streamed_response_continues_for_as_long_as_it_is_read() {
        let draining = watch::Sender::new(false);
        for (pause, completes) in [(HTTP_TIMEOUT / 10, true), (HTTP_TIMEOUT * 10, false)] {
            let (near, mut far) = tokio::io::duplex(64 << 10);
            let handle = |_| async {
                tokio::time::sleep(3 * HTTP_TIMEOUT).await;
                let chunks = (0..100).map(|_| Ok::<_, Infallible>(vec![b'x'; 64 << 10]));
                Response::new(Body::from_stream(futures_util::stream::iter(chunks)))
            };
            far.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
            let read = async {
                let mut received = Vec::new();
                while far.read_buf(&mut received).await.unwrap() > 0 {
                    tokio::time::sleep(pause).await;
                    received.reserve(64 << 10);
                }
                received.ends_with(b"\r\n0\r\n\r\n")
            };
            let (_, is_complete) = tokio::join!(serve_http(near, draining.subscribe(), handle), read);
            assert_eq!(is_complete, completes);
        }
    }
}
