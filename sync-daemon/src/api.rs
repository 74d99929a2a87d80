//! The HTTP API: the table of routes, and the checks that a request passes before it reaches its handler.
//!
//! # Adding a route
//!
//! 1. Write a handler, `async fn(Request) -> Response`, in a file under `api/`. [`Request`] gives it the
//!    peer, the query parameters and the client's permissions, and [`response`] has the usual responses.
//!    `api/health.rs` is a short example with tests.
//! 2. Add a line to [`ROUTES`] with the method, the path and the [`Auth`] that it requires. Put routes that
//!    return data under `/v1/`, where the `Host` header is checked.
//! 3. Describe the route in the manual, under `docs/`.
//!
//! A client sends its access token as `Authorization: Bearer TOKEN` or, if it cannot set that header, as
//! `?access_token=TOKEN`. A daemon without keys allows every client everything.

mod authors;
mod backup;
#[cfg(any(feature = "cli", test))]
#[doc(hidden)] // for the program, tests and benchmarks
pub mod client;
mod clients;
mod command;
mod console;
pub(crate) mod docs;
mod health;
mod maintenance;
mod metrics;
mod page;
mod peers;
mod policy;
mod request;
pub(crate) mod response;
mod revocations;
mod status;
mod sync;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use hyper::body::Incoming;

use crate::auth::{Authenticator, Granted};
use crate::config::PeerConfig;
use crate::gateway::{self, Gateways};
use crate::net::admission::Admission;
use crate::net::listener::ConnectionSlot;
use crate::peer::WeakPeer;
use Auth::{Admin, Metrics, Optional, ReadAll, Token};
use Method::{Any, Delete, Get, Post};
use Path::{Endpoint, Exact, Prefix};
use command::RecentCommands;
use policy::Policy;
pub(crate) use request::Request;
use response::{Response, text};

/// Every route. The first one that matches the method and the path handles the request.
fn routes() -> impl Iterator<Item = &'static Route> + Clone {
    [
        backup::ROUTES,
        maintenance::ROUTES,
        peers::ROUTES,
        revocations::ROUTES,
        authors::ROUTES,
        console::ROUTES,
        clients::ROUTES,
        ROUTES,
    ]
    .into_iter()
    .flatten()
}

const ROUTES: &[Route] = &[
    route(Get, Exact("/"), Optional, |r| page::get(r).boxed()),
    route(Get, Exact("/healthz"), Optional, |r| health::live(r).boxed()),
    route(Get, Exact("/readyz"), Optional, |r| health::ready(r).boxed()),
    route(Get, Exact("/metrics"), Metrics, |r| metrics::get(r).boxed()),
    route(Get, Exact("/v1/status"), ReadAll, |r| status::get(r).boxed()),
    route(Get, Prefix("/v1/doc/"), Token, |r| docs::get(r).boxed()),
    route(Delete, Prefix("/v1/doc/"), Token, |r| docs::delete(r).boxed()),
    route(Post, Prefix(crate::command::ROUTE), Token, |r| command::post(r).boxed()),
    // WebSocket endpoints. The gateways check tokens themselves, to refuse a client in its own protocol.
    route(Any, Endpoint("/sync"), Token, |r| sync::connect(r).boxed()),
    route(Any, Endpoint("/automerge-repo"), Optional, |r| gateway::connect_automerge_repo(r).boxed()),
    route(Any, Endpoint("/hocuspocus"), Optional, |r| gateway::connect_hocuspocus(r).boxed()),
    route(Any, Prefix("/yjs/"), Optional, |r| gateway::connect_y_websocket(r).boxed()),
];

struct Route {
    method: Method,
    path: Path,
    auth: Auth,
    handler: Handler,
}

type Handler = fn(Request) -> BoxFuture<'static, Response>;

const fn route(method: Method, path: Path, auth: Auth, handler: Handler) -> Route {
    Route { method, path, auth, handler }
}

#[derive(Clone, Copy)]
enum Method {
    /// `GET` or `HEAD`.
    Get,
    Post,
    Delete,
    Any,
}

impl Method {
    fn matches(self, method: &hyper::Method) -> bool {
        match self {
            Get => method == hyper::Method::GET || method == hyper::Method::HEAD,
            Post => method == hyper::Method::POST,
            Delete => method == hyper::Method::DELETE,
            Any => true,
        }
    }
}

#[derive(Clone, Copy)]
enum Path {
    Exact(&'static str),
    /// This path, with or without a trailing slash.
    Endpoint(&'static str),
    /// Every path that starts with this. The handler gets the rest from [`Request::tail`].
    Prefix(&'static str),
}

impl Path {
    /// If `path` matches, returns the part of it that follows the pattern.
    fn tail(self, path: &str) -> Option<&str> {
        match self {
            Exact(exact) => (path == exact).then_some(""),
            Endpoint(endpoint) => matches!(path.strip_prefix(endpoint)?, "" | "/").then_some(""),
            Prefix(prefix) => path.strip_prefix(prefix),
        }
    }
}

/// The access token that a route requires.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Auth {
    /// The handler runs even without a valid token.
    Optional,
    /// Any valid token. The handler checks whether the token covers the document.
    Token,
    /// A token that may read every document.
    ReadAll,
    /// A token that may read the metrics, or every document.
    Metrics,
    /// An operator's token.
    Admin,
}

/// The state that all requests to one peer share.
#[derive(Debug)]
pub(crate) struct Api {
    policy: Policy,
    authenticator: Authenticator,
    admission: Admission,
    gateways: Gateways,
    recent_commands: RecentCommands,
}

impl Api {
    pub(crate) fn new(config: &PeerConfig, authenticator: Authenticator) -> Self {
        Api {
            policy: Policy::new(config),
            authenticator,
            admission: Admission::new(config.max_arriving, config.max_waiting),
            gateways: Gateways::default(),
            recent_commands: RecentCommands::default(),
        }
    }

    /// Checks a request and passes it to the handler of its route.
    pub(crate) async fn handle(
        self: Arc<Self>,
        http: hyper::Request<Incoming>,
        address: SocketAddr,
        slot: Arc<ConnectionSlot>,
        peer: WeakPeer,
    ) -> Response {
        let Some(peer) = peer.upgrade() else { return response::stopping() };
        if !self.policy.is_allowed_origin(http.headers()) {
            return text(StatusCode::FORBIDDEN, "this origin is not allowed to connect\n");
        }
        let path = http.uri().path();
        let mut on_path = routes().filter_map(|route| Some((route, route.path.tail(path)?)));
        let found = on_path.clone().find(|(route, _)| route.method.matches(http.method()));
        // An unknown path requires a token too, so that anonymous clients learn nothing from a 404.
        let auth = found.or_else(|| on_path.next()).map_or(Token, |(route, _)| route.auth);
        let needs_allowed_host = path.starts_with("/v1/") || matches!(auth, ReadAll | Metrics | Admin);
        let (handler, tail) = found.map(|(route, tail)| (route.handler, tail.to_owned())).unzip();

        let request = Request::new(self, http, address, slot, peer, &tail.unwrap_or_default()).await;
        if let Err(denied) = request.granted()
            && auth != Optional
        {
            return response::unauthorized(denied);
        }
        if needs_allowed_host && !request.is_allowed_host() {
            return text(
                StatusCode::FORBIDDEN,
                "unknown host name: run the daemon with --host NAME, or use its IP address\n",
            );
        }
        let Some(handler) = handler else { return no_route(&request) };
        let lacks = match auth {
            ReadAll if !request.may_read_all() => Some("may read everything"),
            Metrics if !request.granted().is_ok_and(Granted::may_read_metrics) => Some("may read metrics"),
            Admin if !request.granted().is_ok_and(Granted::is_admin) => Some("was made with --admin"),
            _ => None,
        };
        if let Some(right) = lacks {
            return text(
                StatusCode::FORBIDDEN,
                &format!("this route requires an access token that {right}\n"),
            );
        }
        handler(request).await
    }
}

/// The response to a request that no route matches.
pub(crate) fn no_route(request: &Request) -> Response {
    if Get.matches(request.method()) {
        text(StatusCode::NOT_FOUND, "not found\n")
    } else {
        text(
            StatusCode::METHOD_NOT_ALLOWED,
            "method not allowed: use GET or HEAD, DELETE for a document, or POST for a command\n",
        )
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use crate::{Grant, Keys, Peer, PeerConfig};

    /// Sends one request, and returns the whole response.
    async fn send(peer: &Peer, request: &str, host: &str) -> String {
        let mut stream = tokio::net::TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
        let request = format!("{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    async fn start(keys: Option<Keys>) -> Peer {
        let listen = Some("127.0.0.1:0".parse().unwrap());
        Peer::start(PeerConfig { listen, keys, ..PeerConfig::new("daemon") }).await.unwrap()
    }

    /// Load balancers check with HEAD, and were told that this is not allowed.
    #[tokio::test]
    async fn health_checks_answer_head_requests() {
        let peer = start(None).await;
        for request in ["HEAD /healthz", "HEAD /readyz"] {
            let response = send(&peer, request, "a").await;
            assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("\r\n\r\n"), "{response}");
        }
    }

    #[tokio::test]
    async fn the_token_is_checked_first_then_the_host_the_method_and_the_permissions() {
        let keys: Keys = Keys::generate().unwrap().parse().unwrap();
        let token = keys.sign(&Grant { read: vec!["notes/*".into()], ..Grant::default() }).unwrap();
        let peer = start(Some(keys)).await;
        // The status without a token, with a token but an unknown host name, and with both in order.
        for (request, expected) in [
            ("GET /", [200, 200, 200]),
            ("POST /healthz", [405, 405, 405]),
            ("GET /metrics", [401, 403, 403]),
            ("POST /metrics", [401, 403, 405]),
            ("GET /v1/status", [401, 403, 403]),
            ("GET /v1/doc/", [401, 403, 400]),
            ("GET /v1/doc/notes/a", [401, 403, 404]),
            ("GET /v1/doc/other", [401, 403, 421]),
            ("DELETE /v1/doc/notes/a", [401, 403, 403]),
            ("POST /v1/command/notes/a", [401, 403, 403]),
            ("POST /v1/command/other", [401, 403, 421]),
            ("GET /v1/unknown", [401, 403, 404]),
            ("GET /unknown", [401, 404, 404]),
            ("GET /sync/", [401, 426, 426]),
            ("GET /sync/more", [401, 404, 404]),
        ] {
            let with_token = format!("{request}?access_token={token}");
            let attempts = [(request, "localhost"), (&with_token, "unknown"), (&with_token, "localhost")];
            for ((request, host), status) in attempts.into_iter().zip(expected) {
                let response = send(&peer, request, host).await;
                assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{request}, {host}: {response}");
            }
        }
    }

    #[tokio::test]
    async fn gateway_paths_ask_for_an_upgrade_or_name_the_missing_feature() {
        let peer = start(None).await;
        let (status, body) = if cfg!(feature = "gateways") {
            ("HTTP/1.1 426", "WebSocket")
        } else {
            ("HTTP/1.1 501", "`gateways`")
        };
        for request in ["GET /automerge-repo", "GET /hocuspocus/", "GET /yjs/room"] {
            let response = send(&peer, request, "localhost").await;
            assert!(response.starts_with(status) && response.contains(body), "{response}");
        }
    }
}
