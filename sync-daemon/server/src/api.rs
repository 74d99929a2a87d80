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
//! 3. Add the route to `api/openapi/operations.json` and to `tests/daemon/permissions.rs`.
//!
//! A client sends its access token as `Authorization: Bearer TOKEN` or, if it cannot set that header, as
//! `?access_token=TOKEN`. A daemon without authentication allows every document to every client that it accepts.

mod attachments;
mod authors;
mod backup;
mod body;
mod changes;
mod clients;
mod cluster;
mod command;
mod console;
mod devices;
pub(crate) mod docs;
mod dropped;
mod etag;
mod event_stream;
mod forward;
#[cfg_attr(not(feature = "gateways"), path = "api/no_gateways.rs")]
mod gateways;
mod health;
mod lease;
mod listing;
mod maintenance;
mod metrics;
mod network;
mod openapi;
mod peers;
pub(crate) mod policy;
mod prefixes;
mod problem;
mod query;
mod question;
mod request;
pub(crate) mod response;
mod revocations;
pub(crate) mod router;
mod status;
mod sync;
mod versions;
mod write;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sync_daemon_engine::net::admission::Admission;
use sync_daemon_engine::net::tls::Identity;
use tokio::sync::watch;

use crate::caller::RefusalLog;
use crate::services::Services;
use Auth::{Gateway, Metrics, Optional, Public, ReadAll, Token};
use Method::{Get, Post};
use Path::{Endpoint, Exact, Prefix};
use command::RecentCommands;
use gateways::Gateways;
use policy::Policy;
pub(crate) use request::Request;
use response::Response;
use sync_daemon_services::bases::Bases;
use sync_daemon_services::decision::idempotency::{IdempotencyKeys, expire_keys};

/// Every route. Of two with the same method and path, the first one counts.
fn routes() -> impl Iterator<Item = &'static Route> {
    [
        backup::ROUTES,
        maintenance::ROUTES,
        peers::ROUTES,
        devices::ROUTES,
        revocations::ROUTES,
        authors::ROUTES,
        console::ROUTES,
        listing::ROUTES,
        network::ROUTES,
        clients::ROUTES,
        changes::ROUTES,
        versions::ROUTES,
        write::ROUTES,
        prefixes::ROUTES,
        attachments::ROUTES,
        lease::ROUTES,
        openapi::ROUTES,
        ROUTES,
    ]
    .into_iter()
    .flatten()
}

/// The method and path of every route, such as `GET /v1/doc/*`.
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

/// The path for the stateless messages of a room, which the name of its document follows.
const MESSAGES: &str = "/v1/messages/";

const ROUTES: &[Route] = &[
    route(Get, Exact("/healthz"), Public, |r| health::live(r).boxed()),
    route(Get, Exact("/readyz"), Optional, |r| health::ready(r).boxed()),
    route(Get, Exact("/metrics"), Metrics, |r| metrics::get(r).boxed()).taking(&["within"]),
    route(Get, Exact("/v1/status"), ReadAll, |r| status::get(r).boxed()).taking(&["within", "list", "via"]),
    route(Get, Exact("/v1/cluster"), Token, |r| cluster::get(r).boxed()),
    route(Get, Prefix(docs::ROUTE), Token, |r| docs::get(r).map(write::either).boxed()).taking(&[
        "covers",
        "consistency",
        "durable",
        "format",
        "keep",
        "path",
        "view",
        "wait",
        "trash",
    ]),
    route(Post, Prefix(sync_daemon_services::command::ROUTE), Token, |r| command::post(r).boxed())
        .taking(&["lease", "fence"]),
    route(Get, Exact("/v1/messages"), Token, |r| gateways::listen_to_rooms(r).map(write::either).boxed())
        .taking(&["prefix", "wait", "missed"]),
    route(Get, Prefix(MESSAGES), Token, |r| gateways::listen_to_room(r).map(write::either).boxed())
        .taking(&["wait", "missed"]),
    route(Post, Prefix(MESSAGES), Token, |r| gateways::send_message(r).map(write::either).boxed()),
    route(Get, Prefix("/v1/presence/"), Token, |r| gateways::get_presence(r).map(write::either).boxed())
        .taking(&["wait"]),
    // WebSocket endpoints. Hocuspocus clients send their tokens after the upgrade.
    route(Get, Endpoint(sync::ROUTE), Token, |r| sync::connect(r).boxed()).taking_any(),
    route(Get, Endpoint("/automerge-repo"), Gateway, |r| gateways::connect_automerge_repo(r).boxed())
        .taking_any(),
    route(Get, Endpoint("/hocuspocus"), Public, |r| gateways::connect_hocuspocus(r).boxed()).taking_any(),
    route(Get, Prefix("/yjs/"), Gateway, |r| gateways::connect_y_websocket(r).boxed()).taking_any(),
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
    services: Services,
    tls: Option<Arc<Identity>>,
    draining: watch::Sender<bool>,
    /// Whether the server has stopped. Connections that are still open get no more answers from the routes.
    is_closed: AtomicBool,
    policy: RwLock<Arc<Policy>>,
    refusals: Arc<RefusalLog>,
    admission: Admission,
    gateways: Gateways,
    recent_commands: RecentCommands,
    idempotency_keys: Arc<IdempotencyKeys>,
    bases: Bases,
}

impl Api {
    pub(crate) fn new(
        services: Services,
        policy: Policy,
        admission: Admission,
        tls: Option<Arc<Identity>>,
    ) -> Self {
        Api {
            gateways: Gateways::new(&services),
            bases: Bases::new(services.documents.store().clone()),
            services,
            policy: RwLock::new(Arc::new(policy)),
            tls,
            draining: watch::Sender::new(false),
            is_closed: AtomicBool::new(false),
            refusals: Arc::default(),
            admission,
            recent_commands: RecentCommands::default(),
            idempotency_keys: Arc::default(),
        }
    }

    pub(crate) fn services(&self) -> &Services {
        &self.services
    }

    pub(crate) fn tls(&self) -> Option<&Arc<Identity>> {
        self.tls.as_ref()
    }

    /// Becomes true when the server drains, which waits until all of these receivers are dropped.
    pub(crate) fn draining(&self) -> watch::Receiver<bool> {
        self.draining.subscribe()
    }

    pub(crate) async fn drain(&self) {
        self.draining.send_replace(true);
        self.draining.closed().await;
    }

    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    pub(crate) fn policy(&self) -> Arc<Policy> {
        Arc::clone(&self.policy.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Removes expired idempotency keys and bases from time to time. It never returns.
    pub(crate) async fn expire_records(&self) {
        let keys = expire_keys(self.services.documents.store(), &self.idempotency_keys);
        futures_util::future::join(keys, self.bases.expire()).await;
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
