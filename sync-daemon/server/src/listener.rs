//! Accepts connections on the peer's one port, within the connection limits, and serves HTTP on them.
//!
//! The [`api`](crate::api) module answers the requests, including those that upgrade to WebSocket.

mod head_timer;
mod idle;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::body::{Body as _, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use sync_daemon_engine::net::address::{Target, is_loopback, join_port};
use sync_daemon_engine::net::admission::Admission;
use sync_daemon_engine::net::pulse::{NEXT_SIGN_WITHIN, Pulse, unless};
use sync_daemon_engine::net::tls::{Certificate, Identity};
use sync_daemon_services::auth::MAX_TOKEN;
use sync_daemon_store::error::StartError;
use sync_daemon_store::platform::{self, TcpListener, TcpStream};
use sync_daemon_store::throttle::warn_throttled;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::api::policy::{Policy, parse_host};
use crate::api::response::{Endless, Response};
use crate::api::{Api, router};
use crate::limits::{ConnectionLimits, ConnectionSlot};
use crate::services::Services;
use head_timer::HeadTimer;
use idle::Idle;

/// How long a client may take to begin the TLS handshake, or its first request.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum size of a request's headers, in bytes: the longest access token plus what browsers add.
const MAX_HEADER_BYTES: usize = MAX_TOKEN + (8 << 10);
/// The age from which a response is the last on its connection, so that clients spread over daemons that have joined.
const LIFETIME: Duration = Duration::from_secs(140);
/// How long a response may stall, unless the idle timeout is longer.
const HTTP_TIMEOUT: Duration = Duration::from_secs(150);
/// How long the client of an [`Endless`] response has to read its end when the daemon stops.
const ENDLESS_GRACE: Duration = Duration::from_millis(250);
/// The pause after `accept` has failed.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Where and how a peer listens. `PeerConfig` and `PeerOptions` of `sync-daemon` describe the settings.
#[derive(Debug, Default)]
pub struct Settings {
    /// `None` accepts no connections. Port 0 picks a free port.
    pub address: Option<SocketAddr>,
    /// The URL at which others reach this daemon. Its host name and origin are accepted.
    pub public_url: Option<String>,
    /// The certificate to serve. With `None`, traffic is not encrypted.
    pub tls: Option<Certificate>,
    /// Allows listening on a non-loopback address without TLS.
    pub insecure: bool,
    /// Allows a non-loopback address or public URL without authentication.
    pub no_auth: bool,
    /// Whether clients must authenticate.
    pub requires_tokens: bool,
    /// The origins of the web pages that may connect, such as `https://notes.example`.
    pub origins: Vec<String>,
    /// Host names that requests may use, besides IP addresses and `localhost`.
    pub hosts: Vec<String>,
    /// How many connections may be open at once, from all addresses together.
    pub max_connections: usize,
    /// The limit for one address. Connections from this machine are exempt.
    pub max_connections_per_address: usize,
    /// How many new connections may do their initial sync at once. Further ones wait.
    pub max_arriving: usize,
    /// How many connections may wait for their initial sync. Further ones are told to retry.
    pub max_waiting: usize,
    /// How long an HTTP connection stays open between requests; `None` for the default.
    pub idle_timeout: Option<Duration>,
    /// How many file descriptors the connections to a database may take.
    pub database_sockets: usize,
}

/// A bound port that does not accept connections yet.
pub struct Listener {
    socket: TcpListener,
    settings: Settings,
    tls: Option<Arc<Identity>>,
    public_url: Option<Target>,
    idle_timeout: Duration,
}

impl Listener {
    /// Checks the settings as [`bind`](Self::bind) does, without taking the address.
    pub fn check(settings: &Settings) -> Result<(), StartError> {
        idle::timeout(settings.idle_timeout)?;
        Listener::prepare(settings).map(drop)
    }

    fn prepare(settings: &Settings) -> Result<(Option<Target>, Option<Arc<Identity>>), StartError> {
        let public_url = settings.public_url.as_deref().map(Target::parse).transpose()?;
        let tls = settings.tls.clone().map(Identity::load).transpose()?.map(Arc::new);
        if let Some(address) = settings.address {
            let is_public = !address.ip().is_loopback();
            // A daemon behind a proxy listens on loopback, but is as exposed as one on a public address.
            let is_proxied = public_url.as_ref().is_some_and(|url| !is_loopback(url.name()));
            if (is_public || is_proxied) && !settings.requires_tokens && !settings.no_auth {
                return Err(StartError::Exposed { address });
            } else if is_public && tls.is_none() && !settings.insecure {
                return Err(StartError::Unencrypted { address });
            }
        }
        Ok((public_url, tls))
    }

    /// Binds the configured address. Returns `None` if the peer does not listen.
    pub async fn bind(settings: Settings) -> Result<Option<Self>, StartError> {
        let idle_timeout = idle::timeout(settings.idle_timeout)?;
        let (public_url, tls) = Listener::prepare(&settings)?;
        let Some(address) = settings.address else { return Ok(None) };
        let socket =
            platform::listen(address).await.map_err(|source| StartError::Listen { address, source })?;
        Ok(Some(Listener { socket, settings, tls, public_url, idle_timeout }))
    }

    /// The URL that this daemon announces to others.
    pub fn url(&self) -> Option<String> {
        let public_url = self.public_url.as_ref().map(Target::announced);
        public_url.or_else(|| Some(advertised_url(&self.settings, self.socket.local_addr().ok()?)))
    }

    /// Starts to accept connections.
    pub fn serve(self, services: Services) -> Server {
        let Listener { socket, settings, tls, public_url, idle_timeout } = self;
        let limits = ConnectionLimits::new(
            settings.max_connections,
            settings.max_connections_per_address,
            settings.database_sockets,
        );
        let policy = Policy::new(&settings.origins, &settings.hosts, public_url, tls.is_some());
        let admission = Admission::new(settings.max_arriving, settings.max_waiting);
        let address = socket.local_addr().ok();
        let api = Arc::new(Api::new(services, policy, admission, tls));
        let accepting = run(socket, limits, Arc::clone(&api), idle_timeout);
        let task =
            tokio::spawn(api.services().tasks.supervisor().watch("the accept loop".to_owned(), accepting));
        Server { api, address, accepting: Mutex::new(Some(task)) }
    }
}

/// The running HTTP server. It stops accepting connections when it is dropped.
#[derive(Debug)]
pub struct Server {
    api: Arc<Api>,
    address: Option<SocketAddr>,
    accepting: Mutex<Option<JoinHandle<()>>>,
}

impl Server {
    /// The address that was bound; `None` if the peer does not listen.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Reads the files of the certificate again, and then replaces the allowed origins and host names.
    pub fn reload(&self, origins: &[String], hosts: &[String]) -> Result<(), StartError> {
        self.api.tls().map_or(Ok(()), |tls| tls.reload())?;
        self.api.set_policy(self.api.policy().with(origins, hosts));
        Ok(())
    }

    /// Closes the port, and waits until all HTTP requests in progress are answered. WebSocket connections
    /// continue.
    pub async fn drain(&self) {
        self.api.drain().await;
    }

    /// Stops accepting connections. When this returns, the port is free.
    pub async fn stop(&self) {
        if let Some(task) = self.abort() {
            let _ = task.await;
        }
    }

    fn abort(&self) -> Option<JoinHandle<()>> {
        self.api.close();
        self.accepting.lock().unwrap_or_else(PoisonError::into_inner).take().inspect(JoinHandle::abort)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.abort();
    }
}

/// Accepts connections until the peer stops.
async fn run(socket: TcpListener, limits: Arc<ConnectionLimits>, api: Arc<Api>, idle_timeout: Duration) {
    let mut draining = api.draining();
    tokio::select! {
        biased;
        () = until_set(&mut draining) => {}
        () = accept(&socket, &limits, &api, idle_timeout) => return,
        () = api.expire_records() => return,
    }
    drop((socket, draining));
    std::future::pending().await // the supervisor takes an early return for a failure
}

async fn accept(
    socket: &TcpListener,
    limits: &Arc<ConnectionLimits>,
    api: &Arc<Api>,
    idle_timeout: Duration,
) {
    let documents = &api.services().documents;
    loop {
        match socket.accept().await {
            Ok(_) if documents.is_stopped() => return,
            Ok((stream, address)) => {
                let Some(slot) = limits.acquire(address.ip(), documents.metrics()).await else { continue };
                tokio::spawn(serve_connection(
                    stream,
                    address,
                    Arc::clone(api),
                    api.draining(),
                    slot,
                    idle_timeout,
                ));
            }
            Err(error) => {
                // Something else has most likely used up the file descriptors. Open connections continue.
                warn_throttled!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn until_set(flag: &mut watch::Receiver<bool>) {
    let _ = flag.wait_for(|is_set| *is_set).await;
}

/// The URL at which other peers reach a daemon that listens on `address`.
fn advertised_url(settings: &Settings, address: SocketAddr) -> String {
    let scheme = if settings.tls.is_some() { "wss" } else { "ws" };
    // A certificate names a host, and nobody can connect to an unspecified address such as 0.0.0.0.
    let needs_name = settings.tls.is_some() || address.ip().is_unspecified();
    match settings.hosts.iter().find_map(|host| parse_host(host).ok()).filter(|_| needs_name) {
        Some(host) => format!("{scheme}://{}", join_port(&host, address.port())),
        None => format!("{scheme}://{address}"),
    }
}

async fn serve_connection(
    stream: TcpStream,
    address: SocketAddr,
    api: Arc<Api>,
    draining: watch::Receiver<bool>,
    slot: ConnectionSlot,
    idle_timeout: Duration,
) {
    let _ = stream.set_nodelay(true);
    let (is_spare, slot, has_asked) = (slot.is_spare(), Arc::new(slot), AtomicBool::new(false));
    let counted = Arc::clone(&slot);
    let server = Arc::clone(&api);
    // The idle connections of a stopped peer end early too, because they keep its parts alive.
    let idle = Idle::new(idle_timeout, move || counted.is_scarce() || server.is_closed());
    let handle = |request| {
        has_asked.store(true, Ordering::Relaxed);
        let response = router::handle(Arc::clone(&api), request, address, Arc::clone(&slot));
        response.map(move |mut response| {
            if is_spare {
                response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            response
        })
    };
    let serve = async {
        let pulse = Pulse::default();
        let stream = pulse.watch(stream);
        let opened = Instant::now();
        let served = match api.tls() {
            None => serve_http(stream, pulse, HEADER_TIMEOUT, idle, draining, handle).await,
            Some(tls) => {
                let stalled = pulse.stalled_handshake(HEADER_TIMEOUT);
                let stream = match unless(stalled, tls.acceptor().accept(stream)).await {
                    Some(Ok(stream)) => stream,
                    Some(Err(error)) => return tracing::debug!(%address, %error, "TLS handshake failed"),
                    None => return,
                };
                // The handshake has shown how long the first request may be on its way.
                let first = NEXT_SIGN_WITHIN.min(HEADER_TIMEOUT + 2 * opened.elapsed());
                serve_http(stream, pulse, first, idle, draining, handle).await
            }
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
/// The first request must begin within `first`. The timeouts also drop clients that do not read their response.
async fn serve_http<F: Future<Output = Response>>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    pulse: Pulse,
    first: Duration,
    idle: Idle,
    mut draining: watch::Receiver<bool>,
    handle: impl Fn(hyper::Request<Incoming>) -> F,
) -> hyper::Result<()> {
    let mut http = http1::Builder::new();
    http.timer(HeadTimer::new(pulse.clone(), first, idle.clone()));
    http.header_read_timeout(first).max_buf_size(MAX_HEADER_BYTES);
    http.auto_date_header(false); // an upgrade needs none, and the router adds it to all other responses
    let (progress, opened) = (Arc::new(Progress::default()), Instant::now());
    let service = service_fn(|request| {
        let idle = idle.clone();
        let response =
            handle(request).map(move |response| announce_keep_alive(response, opened.elapsed(), &idle));
        Arc::clone(&progress).track(response)
    });
    let mut served = pin!(http.serve_connection(TokioIo::new(stream), service).with_upgrades());
    // An idle connection is as silent as a stalled one, and must not be taken for it.
    let patience = HTTP_TIMEOUT.max(idle.longest());
    let mut stalled = pin!(async {
        pulse.silence(patience).await;
        while progress.has_advanced() {
            pulse.silence(patience).await;
        }
    });
    tokio::select! {
        biased;
        end = served.as_mut() => return end,
        () = stalled.as_mut() => return Ok(()),
        () = until_set(&mut draining) => {}
    }
    served.as_mut().graceful_shutdown();
    let abandoned = async {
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
fn announce_keep_alive(mut response: Response, age: Duration, idle: &Idle) -> Response {
    if response.headers().contains_key(header::CONNECTION) {
        return response;
    }
    if age >= LIFETIME {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    } else if let Ok(timeout) = HeaderValue::try_from(format!("timeout={}", idle.current().as_secs())) {
        response.headers_mut().insert("keep-alive", timeout);
    }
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

    async fn serve<F: Future<Output = Response>>(
        stream: tokio::io::DuplexStream,
        draining: &watch::Sender<bool>,
        handle: impl Fn(Request<Incoming>) -> F,
    ) -> hyper::Result<()> {
        let pulse = Pulse::default();
        let idle = Idle::new(idle::timeout(None).unwrap(), || false);
        serve_http(pulse.watch(stream), pulse, HEADER_TIMEOUT, idle, draining.subscribe(), handle).await
    }

    /// Sends a request after each of these pauses, in seconds. Returns the last response, and for how many seconds the
    /// connection stays open after it.
    async fn stay_idle(idle: Idle, pauses: &[u64]) -> (String, u64) {
        let (draining, (near, mut far)) = (watch::Sender::new(false), tokio::io::duplex(1 << 10));
        let handle = |_| std::future::ready(response::text(StatusCode::OK, ""));
        let pulse = Pulse::default();
        let served = serve_http(pulse.watch(near), pulse, HEADER_TIMEOUT, idle, draining.subscribe(), handle);
        let ask = async {
            let mut response = Vec::with_capacity(1 << 10);
            for pause in pauses {
                tokio::time::sleep(Duration::from_secs(*pause)).await;
                far.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
                response.clear();
                far.read_buf(&mut response).await.unwrap();
            }
            let answered = Instant::now();
            far.read_to_end(&mut Vec::new()).await.unwrap();
            (String::from_utf8(response).unwrap(), answered.elapsed().as_secs())
        };
        tokio::join!(served, ask).1
    }

    /// Idle connections were closed after five seconds, while a load balancer still sent requests over them.
    #[tokio::test(start_paused = true)]
    async fn a_connection_of_any_age_stays_open_for_the_announced_time() {
        for (setting, seconds) in [(None, 75), (Some(2), 2), (Some(620), 620)] {
            let timeout = idle::timeout(setting.map(Duration::from_secs)).unwrap();
            let pause = (seconds - 1).min(69);
            for pauses in [&[0][..], &[0, pause, pause]] {
                let (response, open) = stay_idle(Idle::new(timeout, || false), pauses).await;
                assert!(response.contains(&format!("keep-alive: timeout={seconds}\r\n")), "{response}");
                assert_eq!(open, seconds);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_without_a_request_is_closed_early() {
        let (_, open) = stay_idle(Idle::new(Duration::from_secs(75), || false), &[]).await;
        assert_eq!(open, HEADER_TIMEOUT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_makes_room_when_connections_become_scarce() {
        for (scarce_after, announced, seconds) in [(0, 5, 5), (18, 75, 20)] {
            let scarce_from = Instant::now() + Duration::from_secs(scarce_after);
            let idle = Idle::new(Duration::from_secs(75), move || Instant::now() >= scarce_from);
            let (response, open) = stay_idle(idle, &[0]).await;
            assert!(response.contains(&format!("keep-alive: timeout={announced}\r\n")), "{response}");
            assert_eq!(open, seconds);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_request_gets_all_of_a_response_that_it_reads_slowly() {
        let draining = watch::Sender::new(false);
        let (near, mut far) = tokio::io::duplex(1 << 10);
        let handle = |_| std::future::ready(response::ok("text/plain", "x".repeat(100 << 10) + "end"));
        let ask = async {
            for line in ["GET / HTTP/1.1\r\n", "host: a\r\n", "\r\n"] {
                far.write_all(line.as_bytes()).await.unwrap();
                tokio::time::sleep(4 * HEADER_TIMEOUT).await;
            }
            let mut received = Vec::new();
            while far.read_buf(&mut received).await.unwrap() > 0 {
                tokio::time::sleep(4 * HEADER_TIMEOUT).await;
            }
            received
        };
        let (_, received) = tokio::join!(serve(near, &draining, handle), ask);
        assert!(received.ends_with(b"end"));
    }

    /// Peers were given the listen address, even if it was 0.0.0.0.
    #[test]
    fn a_wildcard_address_is_advertised_by_host_name() {
        let url = |hosts: &[&str], address: &str| {
            let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
            let settings = Settings { hosts, ..Settings::default() };
            advertised_url(&settings, address.parse().unwrap())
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
            serve(near, &draining, handle).await.unwrap();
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
                assert!(head.contains("keep-alive: timeout=75"), "{head}");
                tokio::time::sleep(HEADER_TIMEOUT - Duration::from_millis(100)).await;
            }
        };
        let (_, age) = tokio::join!(serve(near, &draining, handle), ask_until_told);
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
            let (_, is_complete) = tokio::join!(serve(near, &draining, handle), read);
            assert_eq!(is_complete, completes);
        }
    }
}
