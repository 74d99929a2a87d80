//! One port for everything: links over WebSocket, and a small HTTP interface.
//!
//! | path | content |
//! |---|---|
//! | `/` | a web page with the links, the documents, and how far each one is |
//! | `/sync` | a link, over WebSocket; 503 with `Retry-After` while too many clients connect |
//! | `/automerge-repo` | the same for clients of automerge-repo, in their protocol |
//! | `/hocuspocus` | the same for Yjs clients with the Hocuspocus provider; the documents are those of `/yjs` |
//! | `/yjs/NAME` | the same for Yjs clients with y-websocket; the document is `yjs/NAME`; refusals are close codes |
//! | `/healthz` | 200, or 503 with the cause once a task or thread has died |
//! | `/readyz` | 200 while writes become durable, else 503; lists quarantined documents |
//! | `/metrics` | the status as counters and gauges, for Prometheus |
//! | `/v1/status` | [`Status`](crate::Status) as JSON; `?list=N` adds a list of N documents, `?within=PREFIX` selects documents by prefix |
//! | `/v1/doc/NAME` | the document as JSON; 404 if it is not here, 410 if it was deleted, 503 with `Retry-After` while clients read too much |
//! | `DELETE /v1/doc/NAME` | deletes it everywhere; answers 200 once that is `durable`, or `in memory only` without a disk |
//! | `/v1/doc/NAME?covers=TOKEN` | the document once it has everything that the [`Token`] stands for; 503 with `Retry-After` after 5 seconds, or `&wait=SECONDS`, at most 60 |
//!
//! A daemon with keys requires an access token for everything but `/`, `/healthz` and `/readyz`: as `Authorization: Bearer TOKEN`
//! or, from clients that cannot set this header, as `?access_token=TOKEN`. The status and the metrics require one that may read
//! everything.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use crdt::doc::AnyDoc;
use crdt::sync::{Access, DocId, Document, Interest, Kind};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::{HttpService, service_fn};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::api::metrics;
use crate::auth::{Denied, Granted, Keys, MAX_TOKEN};
use crate::config::PeerConfig;
use crate::error::{PeerError, StartError};
use crate::gateway::{admit, automerge_repo, yjs};
use crate::lane::driver::Driver;
use crate::net::admission::{Arrivals, ComeAgain};
use crate::net::budget::{Pool, Share};
use crate::net::tls::Identity;
use crate::peer::Peer;
use crate::peer::write_concern::{Token, WriteConcern};
use crate::platform::{TcpListener, TcpStream, wall_clock_ms};
use crate::status;

use super::upgrade::{Client, upgrade};

/// How long a client may take to send the head of a request.
const HEAD_WITHIN: Duration = Duration::from_secs(5);
/// The longest head of a request, in bytes: the longest access token plus what browsers add.
const MAX_HEAD: usize = MAX_TOKEN + (8 << 10);
/// How long a connection accepts requests, and how long the last response may then take.
const ANSWERED_WITHIN: Duration = Duration::from_secs(150);
/// The pause after an error while accepting connections.
const PAUSE_WHEN_FULL: Duration = Duration::from_millis(100);
/// How long a request with `covers` waits by default, and at most.
const COVERS_WITHIN: Duration = Duration::from_secs(5);
const COVERS_AT_MOST: Duration = Duration::from_secs(60);
/// How many bytes of JSON may wait for clients to read them, for all together; a larger answer counts as half of that.
const MOST_ANSWERED: usize = 256 << 20;
static DOCUMENTS: Pool = Pool::new(MOST_ANSWERED);
/// Whoever reads documents does not keep others from the status.
static STATUSES: Pool = Pool::new(MOST_ANSWERED);
/// Up to this length an answer does not count: only the number of connections limits how many there are.
const SMALL_ANSWER: usize = 64 << 10;
/// The content type of `/metrics`.
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) type Reply = Response<Full<Bytes>>;

/// Which connections are let in.
#[derive(Clone, Debug)]
pub(crate) struct Gate {
    pub(crate) origins: Vec<String>,
    /// The host names that HTTP requests may use, besides IP addresses and `localhost`.
    pub(crate) hosts: Vec<String>,
    pub(crate) most: usize,
    pub(crate) most_per_address: usize,
    keys: Option<Keys>,
    tls: Option<Arc<Identity>>,
    arrivals: Arrivals,
    open: Arc<Mutex<Open>>,
    /// Where clients of other libraries meet.
    automerge_repo: Arc<automerge_repo::Rooms>,
    yjs: Arc<yjs::Rooms>,
}

#[derive(Debug, Default)]
struct Open {
    all: usize,
    by_address: BTreeMap<IpAddr, usize>,
    /// When refused connections were last logged.
    refused: Option<Instant>,
}

/// An accepted connection; counted until dropped.
pub(super) struct Pass {
    open: Arc<Mutex<Open>>,
    address: IpAddr,
}

impl Gate {
    pub(crate) fn new(config: &PeerConfig) -> Result<Self, StartError> {
        Ok(Gate {
            origins: config.origins.clone(),
            hosts: config.hosts.clone(),
            most: config.max_connections,
            most_per_address: config.max_connections_per_address,
            keys: config.keys.clone(),
            tls: config.tls.clone().map(Identity::load).transpose()?.map(Arc::new),
            arrivals: Arrivals::new(config.max_arriving, config.max_waiting),
            open: Arc::default(),
            automerge_repo: Arc::default(),
            yjs: Arc::default(),
        })
    }

    /// Whether it is safe to listen on a public address.
    pub(crate) fn is_closed(&self) -> bool {
        self.keys.is_some() && self.tls.is_some()
    }

    /// The URL at which others reach this daemon.
    pub(crate) fn url(&self, address: SocketAddr) -> String {
        let scheme = if self.tls.is_some() { "wss" } else { "ws" };
        // A certificate names a host, and nobody can connect to an unspecified address.
        let is_named = self.tls.is_some() || address.ip().is_unspecified();
        match self.hosts.first().filter(|_| is_named) {
            Some(host) => format!("{scheme}://{host}:{}", address.port()),
            None => format!("{scheme}://{address}"),
        }
    }

    /// What the client may do.
    fn grants(&self, request: &Request<Incoming>) -> Result<Granted, Denied> {
        let Some(keys) = &self.keys else { return Ok(Granted::everything()) };
        let head = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let bearer = head.and_then(|value| value.split_once(' '));
        let bearer = bearer.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        let token = bearer.map(|(_, token)| token.trim().to_owned());
        let token = token.or_else(|| option(request.uri().query()?, "access_token"));
        keys.check(&token.ok_or(Denied::NoToken)?)
    }

    /// Whether the `Host` of a request belongs to this daemon. This stops DNS rebinding: a web page whose domain points here
    /// sends no origin, but its own host name.
    fn is_meant(&self, host: Option<&HeaderValue>) -> bool {
        let Some(host) = host.and_then(|host| host.to_str().ok()) else { return false };
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|b| b.is_ascii_digit()) => name,
            _ => host,
        };
        let literal = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
        literal
            || name.eq_ignore_ascii_case("localhost")
            || self.hosts.iter().any(|known| known.eq_ignore_ascii_case(name))
    }

    fn enter(&self, address: IpAddr) -> Option<Pass> {
        let (is_here, address) = (address.to_canonical().is_loopback(), counted_as(address));
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let here = open.by_address.get(&address).copied().unwrap_or(0);
        // All connections through a proxy on this machine have the same address.
        if open.all >= self.most || here >= self.most_per_address && !is_here {
            let (now, again) = (Instant::now(), Duration::from_secs(60));
            if open.refused.is_none_or(|at| now >= at + again) {
                open.refused = Some(now);
                tracing::warn!(%address, here, all = open.all, "too many connections: refusing this one");
            }
            return None;
        }
        open.all += 1;
        open.by_address.insert(address, here + 1);
        Some(Pass { open: Arc::clone(&self.open), address })
    }

    /// Whether a web page may connect. Programs other than browsers send no origin.
    fn lets_in(&self, origin: Option<&HeaderValue>) -> bool {
        origin.is_none_or(|origin| self.origins.iter().any(|known| known.as_bytes() == origin.as_bytes()))
    }
}

/// The address to count a connection under. IPv6 clients usually have a whole /64, so that counts as one; an IPv4-mapped address
/// counts as IPv4.
fn counted_as(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
        v4 => v4,
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.all -= 1;
        if let Some(here) = open.by_address.get_mut(&self.address) {
            *here -= 1;
            if *here == 0 {
                open.by_address.remove(&self.address);
            }
        }
    }
}

/// Accepts connections until the peer is dropped.
pub(crate) async fn accept(listener: TcpListener, gate: Gate, peer: crate::peer::WeakPeer) {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                let Some(peer) = peer.upgrade() else { return };
                if peer.is_stopped() {
                    return;
                }
                let Some(pass) = gate.enter(address.ip()) else { continue };
                tokio::spawn(connection(stream, address, gate.clone(), pass, peer.downgrade()));
            }
            Err(error) => {
                // Most likely out of file descriptors; existing connections continue.
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(PAUSE_WHEN_FULL).await;
            }
        }
    }
}

async fn connection(
    stream: TcpStream,
    address: SocketAddr,
    gate: Gate,
    pass: Pass,
    peer: crate::peer::WeakPeer,
) {
    let _ = stream.set_nodelay(true);
    let (pass, tls) = (Arc::new(pass), gate.tls.clone());
    let service = service_fn(move |request| {
        let (gate, pass, peer) = (gate.clone(), Arc::clone(&pass), peer.clone());
        async move { Ok::<_, Infallible>(serve(request, gate, pass, peer).await) }
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_WITHIN).max_buf_size(MAX_HEAD);
    http.auto_date_header(false); // an upgrade needs none, and `typed` adds it to all other replies
    let served = match tls {
        None => answer(&http, stream, service).await,
        Some(tls) => match tokio::time::timeout(HEAD_WITHIN, tls.acceptor().accept(stream)).await {
            Ok(Ok(stream)) => answer(&http, stream, service).await,
            Ok(Err(error)) => return tracing::debug!(%address, %error, "TLS handshake failed"),
            Err(_) => return,
        },
    };
    if let Err(error) = served {
        tracing::debug!(%address, %error, "connection over");
    }
}

/// Answers requests until the client disconnects or asks for an upgrade, which continues separately. Both the time for requests
/// and the time for the last response are limited, for clients that do not read it.
async fn answer<S>(
    http: &http1::Builder,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    service: S,
) -> hyper::Result<()>
where
    S: HttpService<Incoming, ResBody = Full<Bytes>, Error = Infallible>,
{
    let mut served = pin!(http.serve_connection(TokioIo::new(stream), service).with_upgrades());
    if let Ok(end) = tokio::time::timeout(ANSWERED_WITHIN, served.as_mut()).await {
        return end;
    }
    served.as_mut().graceful_shutdown();
    tokio::time::timeout(ANSWERED_WITHIN, served).await.unwrap_or(Ok(()))
}

async fn serve(
    mut request: Request<Incoming>,
    gate: Gate,
    pass: Arc<Pass>,
    peer: crate::peer::WeakPeer,
) -> Reply {
    let Some(peer) = peer.upgrade() else { return text(StatusCode::SERVICE_UNAVAILABLE, "stopping\n") };
    let path = request.uri().path().to_owned();
    if !gate.lets_in(request.headers().get(header::ORIGIN)) {
        return text(StatusCode::FORBIDDEN, "this origin may not connect\n");
    }
    let granted = gate.grants(&request);
    if path == "/automerge-repo" || path == "/automerge-repo/" {
        // These clients are never refused or told to retry: in Node, any other answer than a successful upgrade ends the program.
        let client =
            Client::AutomergeRepo(gate.automerge_repo, granted.as_ref().err().map(|denied| (*denied).into()));
        return upgrade(&mut request, pass, client, granted.unwrap_or_default(), gate.arrivals, &peer);
    }
    if path == "/hocuspocus" || path == "/hocuspocus/" {
        // The client shows a token for each document.
        let granted = if gate.keys.is_some() { Granted::default() } else { Granted::everything() };
        let client = Client::Hocuspocus(gate.yjs, gate.keys);
        return upgrade(&mut request, pass, client, granted, gate.arrivals, &peer);
    }
    let room = path.strip_prefix("/yjs/").filter(|room| !room.is_empty()).map(decode_percent);
    if let Some(room) = &room
        && super::upgrade::is_requested(request.headers())
    {
        // A browser does not show the status of a failed upgrade to the app, so a refusal is sent as a close frame.
        let admitted = match granted {
            Ok(granted) => admit::room(&peer, &granted.access, room).await.map(|doc| (doc, granted)),
            Err(denied) => Err(denied.into()),
        };
        let (client, granted) = match admitted {
            Ok((doc, granted)) => (Client::Yjs(gate.yjs, doc), granted),
            Err(refusal) => (Client::Refused(refusal), Granted::default()),
        };
        return upgrade(&mut request, pass, client, granted, gate.arrivals, &peer);
    }
    let granted = match granted {
        Err(_) if matches!(&*path, "/" | "/healthz" | "/readyz") => Granted::default(),
        Err(denied) => return unauthorized(denied),
        Ok(granted) => granted,
    };
    if path == "/sync" || path == "/sync/" {
        return match gate.arrivals.enter().await {
            Ok(arrival) => upgrade(&mut request, pass, Client::Peer(arrival), granted, gate.arrivals, &peer),
            Err(when) => busy(when),
        };
    }
    if room.is_some() {
        return match decode_percent(&path[1..]).parse::<DocId>() {
            Ok(doc) if !carries(&peer, &granted.access, &doc) => not_carried(&peer, &granted.access, &doc),
            Ok(doc) if peer.is_deleted(&doc).await => gone(),
            Ok(_) => super::upgrade::required(),
            Err(_) => text(StatusCode::BAD_REQUEST, "not a document name\n"),
        };
    }
    if (path.starts_with("/v1/") || path == "/metrics") && !gate.is_meant(request.headers().get(header::HOST))
    {
        return text(
            StatusCode::FORBIDDEN,
            "unknown host name: run the daemon with --host NAME, or use its IP address\n",
        );
    }
    let name = path.strip_prefix("/v1/doc/").map(decode_percent);
    match (request.method(), &name) {
        (&Method::GET | &Method::HEAD, _) => {}
        (&Method::DELETE, Some(name)) => return delete(&peer, &granted.access, name).await,
        _ => return text(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD, and DELETE of documents\n"),
    }
    let query = request.uri().query().unwrap_or_default();
    let all = granted.access.readable().includes_all(&Interest::everything());
    match path.as_str() {
        "/" => page(),
        "/healthz" => crate::api::health::live(&peer),
        "/readyz" => {
            crate::api::health::ready(&peer, all && gate.is_meant(request.headers().get(header::HOST))).await
        }
        "/metrics" | "/v1/status" if !all => {
            text(StatusCode::FORBIDDEN, "this requires an access token that may read everything\n")
        }
        "/metrics" | "/v1/status" => {
            let (prefix, metrics) = (option(query, "within").unwrap_or_default(), path == "/metrics");
            let list = option(query, "list").and_then(|list| list.parse().ok()).unwrap_or(status::LISTED);
            match peer.status_within(&prefix, if metrics { 0 } else { list.min(status::MOST_LISTED) }).await {
                Ok(status) if metrics => typed(METRICS, metrics::of(&status)),
                Ok(status) => json(serde_json::to_string(&status).unwrap_or_default(), &STATUSES),
                Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
            }
        }
        _ => match name {
            Some(name) => document(&peer, &granted.access, &name, query).await,
            None => text(StatusCode::NOT_FOUND, "not found\n"),
        },
    }
}

/// The value of a query parameter.
fn option(query: &str, name: &str) -> Option<String> {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| decode_percent(value))
}

async fn document(peer: &Peer, access: &Access, name: &str, query: &str) -> Reply {
    let Ok(id) = name.parse::<DocId>() else {
        return text(StatusCode::BAD_REQUEST, "not a document name\n");
    };
    if !carries(peer, access, &id) {
        return not_carried(peer, access, &id);
    }
    if let Some(token) = option(query, "covers") {
        let token = match token.parse::<Token>() {
            Ok(token) => token,
            Err(error) => return text(StatusCode::BAD_REQUEST, &format!("{error}\n")),
        };
        let wait =
            option(query, "wait").and_then(|wait| Duration::try_from_secs_f64(wait.parse().ok()?).ok());
        let wait = wait.unwrap_or(COVERS_WITHIN).min(COVERS_AT_MOST);
        match peer.wait_for(&id, token.version(), WriteConcern::Memory, wait).await {
            Ok(outcome) if outcome.is_acked() => {}
            Ok(_) => return again("these writes have not arrived yet; try again later\n", 1),
            Err(error) => return text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
        }
    }
    let (doc, (answer, value)) = (id.clone(), oneshot::channel());
    let read = |doc: &mut AnyDoc| (doc.kind() != Kind::DELETED).then(|| doc.value().to_string());
    let reads = move |driver: &mut Driver, now| {
        if driver.is_lost(&doc) {
            return false;
        }
        // Converting a Yjs document takes long, since its order must be computed.
        let long = driver.node.kind(&doc) == Some(Kind::YJS);
        driver.work_in(now, &doc, long, move |lent| lent.edit(read), answer);
        true
    };
    match peer.with_doc(&id, reads).await {
        Ok(true) => {}
        Ok(false) => {
            return again("the stored copy is damaged, and in quarantine until a peer has restored it\n", 5);
        }
        Err(error) => return text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
    }
    match value.await {
        Ok(Some(value)) => json(value, &DOCUMENTS),
        Ok(None) => gone(),
        Err(_) => text(StatusCode::NOT_FOUND, "no such document\n"),
    }
}

/// Deletes a document; answers once that is on disk, if there is a disk.
async fn delete(peer: &Peer, access: &Access, name: &str) -> Reply {
    let Ok(id) = name.parse::<DocId>() else {
        return text(StatusCode::BAD_REQUEST, "not a document name\n");
    };
    if !carries(peer, access, &id) {
        return not_carried(peer, access, &id);
    } else if !access.writes(&id) {
        return text(StatusCode::FORBIDDEN, "you may read it but not delete it\n");
    }
    let deleted = match peer.delete(&id).await {
        Ok(Some(version)) => peer.wait_durable(&id, &version).await,
        Ok(None) if peer.is_deleted(&id).await => return gone(),
        Ok(None) => return text(StatusCode::NOT_FOUND, "no such document\n"),
        Err(error) => Err(error),
    };
    match deleted {
        Ok(()) => text(StatusCode::OK, "durable\n"),
        Err(PeerError::NoStore) => text(StatusCode::OK, "in memory only\n"),
        Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
    }
}

fn gone() -> Reply {
    text(StatusCode::GONE, "it was deleted\n")
}

/// Whether the daemon carries a document, as far as a client with this access may know.
fn carries(peer: &Peer, access: &Access, doc: &DocId) -> bool {
    peer.config().carries(doc) && access.reads(doc)
}

fn not_carried(peer: &Peer, access: &Access, doc: &DocId) -> Reply {
    let why = if access.reads(doc) {
        let carried = status::in_words(&peer.config().interest.meet(&access.readable()));
        format!("this daemon does not carry it, but only {carried}; ask another daemon\n")
    } else {
        format!("the access token does not allow it, but only {}\n", status::in_words(&access.readable()))
    };
    text(StatusCode::MISDIRECTED_REQUEST, &why)
}

fn unauthorized(denied: Denied) -> Reply {
    let mut reply = text(StatusCode::UNAUTHORIZED, &format!("{denied}\n"));
    reply.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    reply
}

/// The answer to a client for which there is no place now.
fn busy(when: ComeAgain) -> Reply {
    again("too many clients connect at once; try again later\n", when.seconds)
}

/// Tells a client in how many seconds to retry.
fn again(why: &str, seconds: u64) -> Reply {
    let mut reply = text(StatusCode::SERVICE_UNAVAILABLE, why);
    reply.headers_mut().insert(header::RETRY_AFTER, seconds.into());
    reply
}

pub(crate) fn text(status: StatusCode, body: &str) -> Reply {
    let mut reply = typed("text/plain; charset=utf-8", body.to_owned());
    *reply.status_mut() = status;
    reply
}

fn json(body: String, space: &'static Pool) -> Reply {
    match Answer::held(body, space) {
        Some(body) => typed("application/json", body),
        None => again("too many large answers are being read; try again later\n", 1),
    }
}

/// The body of a long answer, which takes a share of the space for all of them until it is sent: a client may take minutes to read
/// it, and there may be thousands of clients.
struct Answer {
    body: String,
    _share: Share,
}

impl Answer {
    /// `None` if there is no space.
    fn held(body: String, space: &'static Pool) -> Option<Bytes> {
        if body.len() <= SMALL_ANSWER {
            return Some(body.into());
        }
        let mut share = space.share();
        let fits = share.hold(body.len().min(MOST_ANSWERED / 2));
        fits.then(|| Bytes::from_owner(Answer { body, _share: share }))
    }
}

impl AsRef<[u8]> for Answer {
    fn as_ref(&self) -> &[u8] {
        self.body.as_bytes()
    }
}

fn typed(kind: &'static str, body: impl Into<Bytes>) -> Reply {
    let mut reply = Response::new(Full::new(body.into()));
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    if let Ok(date) = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(wall_clock_ms())).try_into()
    {
        reply.headers_mut().insert(header::DATE, date);
    }
    reply
}

/// The web page. It runs only its own code, and contacts only this daemon.
fn page() -> Reply {
    let mut reply = typed("text/html; charset=utf-8", include_str!("../api/page.html"));
    let policy =
        "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self'";
    reply.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    reply
}

/// Decodes percent-encoding. Anything else stays as it is: browsers do not encode a lone `%`.
fn decode_percent(s: &str) -> String {
    let mut bytes = Vec::with_capacity(s.len());
    let mut rest = s.as_bytes();
    let digit = |b: u8| char::from(b).to_digit(16).map(|digit| digit as u8);
    while let Some((first, after)) = rest.split_first() {
        let escaped = match rest {
            [b'%', high, low, after @ ..] => {
                digit(*high).zip(digit(*low)).map(|of| (of.0 << 4 | of.1, after))
            }
            _ => None,
        };
        let (byte, after) = escaped.unwrap_or((*first, after));
        bytes.push(byte);
        rest = after;
    }
    String::from_utf8(bytes).unwrap_or_else(|_| s.to_owned())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// A y-websocket room named `100%` could not be opened.
    #[test]
    fn a_percent_sign_may_stand_alone() {
        for (path, name) in
            [("100%", "100%"), ("%", "%"), ("%zz%2", "%zz%2"), ("a%20b%C3%a9", "a bé"), ("50%ab", "50%ab")]
        {
            assert_eq!(decode_percent(path), name);
        }
    }

    /// Load balancers check with HEAD, and were told that this is not allowed.
    #[tokio::test]
    async fn a_check_needs_no_body() {
        let listen = Some("127.0.0.1:0".parse().unwrap());
        let peer = Peer::start(PeerConfig { listen, ..PeerConfig::new("daemon") }).await.unwrap();
        for path in ["/healthz", "/readyz"] {
            let mut stream = tokio::net::TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
            let ask = format!("HEAD {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
            stream.write_all(ask.as_bytes()).await.unwrap();
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.unwrap();
            assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("\r\n\r\n"), "{answer}");
        }
    }

    #[test]
    fn addresses_count_by_who_has_them() {
        let counted = |address: &str| counted_as(address.parse().unwrap()).to_string();
        assert_eq!(counted("2001:db8:1:2:3:4:5:6"), counted("2001:db8:1:2:ffff::1"));
        assert_ne!(counted("2001:db8:1:2::1"), counted("2001:db8:1:3::1"));
        assert_eq!(counted("::ffff:192.0.2.7"), "192.0.2.7");
        assert_ne!(counted("192.0.2.7"), counted("192.0.2.8"));
    }

    /// Others were told the address to listen on, which may be none to connect to.
    #[test]
    fn who_listens_everywhere_is_reached_by_its_name() {
        let url = |hosts: &[&str], address: &str| {
            let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
            let config = PeerConfig { hosts, ..PeerConfig::new("n1") };
            Gate::new(&config).unwrap().url(address.parse().unwrap())
        };
        assert_eq!(url(&["n1.lan"], "0.0.0.0:7420"), "ws://n1.lan:7420");
        assert_eq!(url(&["n1.lan"], "[::]:7420"), "ws://n1.lan:7420");
        assert_eq!(url(&["n1.lan"], "10.0.0.1:7420"), "ws://10.0.0.1:7420");
        assert_eq!(url(&[], "0.0.0.0:7420"), "ws://0.0.0.0:7420");
    }

    /// Clients that requested a large document and did not read it could use up the memory, as each had its own JSON. Then they
    /// could keep others from small ones.
    #[test]
    fn all_answers_that_nobody_reads_have_limited_space() {
        const LONG: usize = SMALL_ANSWER + 1;
        static SPACE: Pool = Pool::new(2 * LONG);
        let answer = || Answer::held("x".repeat(LONG), &SPACE);
        let (first, second) = (answer().unwrap(), answer().unwrap());
        assert_eq!((first.len(), answer()), (LONG, None));
        assert!(Answer::held("x".repeat(SMALL_ANSWER), &SPACE).is_some());
        drop(second);
        assert!(answer().is_some());
    }

    /// A client that requested a large document and did not read it could make the daemon keep the JSON forever.
    #[tokio::test(start_paused = true)]
    async fn an_answer_that_nobody_reads_is_dropped_and_an_upgrade_goes_on() {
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
                    typed("text/plain", if upgrades { String::new() } else { "x".repeat(1 << 20) });
                *reply.status_mut() = status;
                reply.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
                reply.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("websocket"));
                std::future::ready(Ok(reply))
            });
            let ask = b"GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n";
            far.write_all(ask).await.unwrap();
            let began = Instant::now();
            answer(&http, near, service).await.unwrap();
            assert_eq!(began.elapsed() < HEAD_WITHIN, upgrades);
            assert_eq!(upgraded.recv().await.is_some(), upgrades);
        }
    }
}
