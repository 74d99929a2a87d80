//! The HTTP API: the tables of routes, and the state that requests share. [`router`] builds an axum router from
//! the tables, and checks each request before it reaches its handler.
//!
//! # Adding a route
//!
//! 1. Write a handler, `async fn(Request) -> Response`, in a file under `api/`. [`Request`] gives it the
//!    peer, the query parameters and the client's permissions, and [`response`] has the usual responses.
//!    `api/health.rs` is a short example with tests.
//! 2. Add a line to a `ROUTES` table with the method, the path, the [`Auth`] that it requires and the query
//!    parameters that it takes. Put routes that return data under `/v1/`, where the `Host` header is checked.
//! 3. Add the route to `docs/http.md`, to `api/openapi/operations.json` and to `tests/daemon/permissions.rs`.
//!
//! A client sends its access token as `Authorization: Bearer TOKEN` or, if it cannot set that header, as
//! `?access_token=TOKEN`. A daemon without authentication allows every client every document.

mod authors;
mod backup;
mod body;
mod caller;
mod changes;
mod clients;
mod cluster;
mod command;
mod console;
pub(crate) mod docs;
mod etag;
mod forward;
mod health;
mod lease;
mod listing;
mod maintenance;
mod metrics;
mod network;
mod openapi;
mod peers;
pub(crate) mod policy;
mod problem;
mod query;
mod request;
pub(crate) mod response;
mod revocations;
pub(crate) mod router;
mod status;
mod sync;
mod versions;
mod write;

use std::sync::{Arc, PoisonError, RwLock};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::config::PeerConfig;
use crate::gateway::{self, Gateways};
use crate::net::admission::Admission;
use crate::peer::WeakPeer;
use Auth::{Gateway, Metrics, Optional, Public, ReadAll, Token};
use Method::{Get, Post};
use Path::{Endpoint, Exact, Prefix};
pub(crate) use caller::Caller;
use caller::RefusalLog;
use command::RecentCommands;
use policy::Policy;
pub(crate) use request::Request;
use response::Response;
use write::idempotency::IdempotencyKeys;

/// Every route. Of two with the same method and path, the first one counts.
fn routes() -> impl Iterator<Item = &'static Route> {
    [
        backup::ROUTES,
        maintenance::ROUTES,
        peers::ROUTES,
        revocations::ROUTES,
        authors::ROUTES,
        console::ROUTES,
        listing::ROUTES,
        network::ROUTES,
        clients::ROUTES,
        changes::ROUTES,
        versions::ROUTES,
        write::ROUTES,
        lease::ROUTES,
        openapi::ROUTES,
        ROUTES,
    ]
    .into_iter()
    .flatten()
}

/// The method and path of every route, such as `GET /v1/doc/*`.
#[cfg(any(feature = "cli", test))]
pub fn describe_routes() -> Vec<String> {
    let describe = |route: &Route| {
        let method = format!("{:?}", route.method).to_uppercase();
        match route.path {
            Path::Exact(path) | Path::Endpoint(path) => format!("{method} {path}"),
            Path::Prefix(prefix) => format!("{method} {prefix}*"),
        }
    };
    routes().map(describe).collect()
}

const ROUTES: &[Route] = &[
    route(Get, Exact("/healthz"), Public, |r| health::live(r).boxed()),
    route(Get, Exact("/readyz"), Optional, |r| health::ready(r).boxed()),
    route(Get, Exact("/metrics"), Metrics, |r| metrics::get(r).boxed()).taking(&["within"]),
    route(Get, Exact("/v1/status"), ReadAll, |r| status::get(r).boxed()).taking(&["within", "list"]),
    route(Get, Exact("/v1/cluster"), Token, |r| cluster::get(r).boxed()),
    route(Get, Prefix(docs::ROUTE), Token, |r| docs::get(r).map(write::either).boxed()).taking(&[
        "covers",
        "consistency",
        "durable",
        "format",
        "wait",
    ]),
    route(Post, Prefix(crate::command::ROUTE), Token, |r| command::post(r).boxed())
        .taking(&["lease", "fence"]),
    // WebSocket endpoints. Hocuspocus clients send their tokens after the upgrade.
    route(Get, Endpoint("/sync"), Token, |r| sync::connect(r).boxed()).taking_any(),
    route(Get, Endpoint("/automerge-repo"), Gateway, |r| gateway::connect_automerge_repo(r).boxed())
        .taking_any(),
    route(Get, Endpoint("/hocuspocus"), Public, |r| gateway::connect_hocuspocus(r).boxed()).taking_any(),
    route(Get, Prefix("/yjs/"), Gateway, |r| gateway::connect_y_websocket(r).boxed()).taking_any(),
];

struct Route {
    method: Method,
    path: Path,
    auth: Auth,
    handler: Handler,
    /// The query parameters that the route knows. It refuses all others, unless this is `None`.
    parameters: Option<&'static [&'static str]>,
    /// What a client that sends an unknown parameter may have meant.
    advice: Option<&'static str>,
}

type Handler = fn(Request) -> BoxFuture<'static, Response>;

const fn route(method: Method, path: Path, auth: Auth, handler: Handler) -> Route {
    Route { method, path, auth, handler, parameters: Some(&[]), advice: None }
}

impl Route {
    /// Accepts these query parameters.
    const fn taking(self, parameters: &'static [&'static str]) -> Route {
        Route { parameters: Some(parameters), ..self }
    }

    /// Accepts any query. This is for the URLs of sync clients and peers, to which apps add values of their own, such as
    /// the `params` of y-websocket or a key for a proxy. Many of these clients could not show a refusal.
    const fn taking_any(self) -> Route {
        Route { parameters: None, ..self }
    }

    const fn advising(self, advice: &'static str) -> Route {
        Route { advice: Some(advice), ..self }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Method {
    /// `GET` or `HEAD`.
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

#[derive(Clone, Copy)]
enum Path {
    Exact(&'static str),
    /// This path, with or without a trailing slash.
    Endpoint(&'static str),
    /// Every path that starts with this. The handler gets the rest from [`Request::tail`].
    Prefix(&'static str),
}

/// The access token that a route requires.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Auth {
    /// None. Credentials are not checked, which may take a request to another server.
    Public,
    /// The handler runs even without a valid token.
    Optional,
    /// Any valid token. The handler runs even without one, to refuse the client in its own protocol.
    Gateway,
    /// Any valid token. The handler checks whether the token covers the document.
    Token,
    /// A token that may read every document, or an operator's token.
    ReadAll,
    /// A token that may read the metrics, or every document.
    Metrics,
    /// An operator's token or, on a daemon without authentication, a client on the same machine.
    Admin,
}

/// The state that all requests to one peer share.
#[derive(Debug)]
pub(crate) struct Api {
    policy: RwLock<Arc<Policy>>,
    refusals: Arc<RefusalLog>,
    admission: Admission,
    gateways: Gateways,
    recent_commands: RecentCommands,
    idempotency_keys: Arc<IdempotencyKeys>,
}

impl Api {
    pub(crate) fn new(config: &PeerConfig, policy: Policy) -> Self {
        Api {
            policy: RwLock::new(Arc::new(policy)),
            refusals: Arc::default(),
            admission: Admission::new(config.max_arriving, config.max_waiting),
            gateways: Gateways::default(),
            recent_commands: RecentCommands::default(),
            idempotency_keys: Arc::default(),
        }
    }

    pub(crate) fn policy(&self) -> Arc<Policy> {
        Arc::clone(&self.policy.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Removes expired idempotency keys from the peer's store from time to time. It never returns.
    pub(crate) async fn expire_keys(&self, peer: &WeakPeer) {
        write::idempotency::expire_keys(peer, &self.idempotency_keys).await;
    }

    /// Applies another policy to future requests.
    pub(crate) fn set_policy(&self, policy: Policy) {
        *self.policy.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(policy);
    }
}

/// The response to a request for a path that does not exist.
pub(crate) fn no_route(_: &Request) -> Response {
    response::problem(hyper::StatusCode::NOT_FOUND, "no_route", "not found")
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
