//! Routes a request with axum, and checks its origin, token, host name and permissions on the way.

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use axum::Router;
use axum::body::Body;
use axum::routing::{MethodFilter, MethodRouter};
use crdt::internal::sorted::SortedMap;
use hyper::StatusCode;
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::dial::{SUBJECT, SUBJECT_HEADER};
use sync_daemon_services::http_client::daemon::INTENDED_PATH;
use sync_daemon_store::platform::wall_clock_ms;
use tower::{Layer, ServiceExt};
use tower_http::cors::{AllowCredentials, AllowHeaders, AllowMethods, AllowOrigin, Cors, CorsLayer};

use super::policy::{self, Page};
use super::problem::into_details;
use super::response::{self, LimitHit, Response, text};
use super::{
    Api, Auth, Method, Path, Request, Route, docs, dropped, gateways, health, no_route, question, routes,
    sync, write,
};
use crate::caller::Caller;
use crate::limits::ConnectionSlot;
use crate::services::READ_ONLY;
use crate::upgrade;

/// How long a browser may cache the answer to a preflight request.
const PREFLIGHT_MAX_AGE: Duration = Duration::from_mins(10);
/// The response headers that the scripts of allowed origins may read, besides those that CORS always exposes.
const EXPOSED_HEADERS: [&str; 10] = [
    "retry-after",
    "www-authenticate",
    "etag",
    "location",
    "allow",
    "accept-patch",
    "idempotent-replayed",
    "content-range",
    "accept-ranges",
    SUBJECT_HEADER,
];
/// The paths that a daemon serves even when it has no room for more clients.
const MONITORING: [&str; 3] = ["/healthz", "/readyz", "/metrics"];
/// When the other requests are told to come back.
const FULL_RETRY_SECONDS: u64 = 5;

static ROUTER: LazyLock<Router> = LazyLock::new(router);
static CORS_ROUTER: LazyLock<Cors<Router>> = LazyLock::new(|| cors().layer(ROUTER.clone()));

/// What is known about a request before it is routed. It travels as an extension of the request.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) api: Arc<Api>,
    pub(super) caller: Caller,
    pub(super) slot: Arc<ConnectionSlot>,
    page: Page,
}

/// How far a request matches the routes.
#[derive(Clone, Copy)]
enum Match {
    Route(&'static Route),
    /// The path is that of this route, but no route has the method.
    PathOnly(&'static Route),
    Nothing,
}

/// Answers a request.
pub(crate) async fn handle(
    api: Arc<Api>,
    http: hyper::Request<Incoming>,
    address: SocketAddr,
    slot: Arc<ConnectionSlot>,
) -> Response {
    let is_api = http.uri().path().starts_with("/v1/");
    let response = route(api, http, address, slot).await;
    finish(if is_api { into_details(response) } else { response })
}

/// Checks the origin of a request, and routes it.
async fn route(
    api: Arc<Api>,
    mut http: hyper::Request<Incoming>,
    address: SocketAddr,
    slot: Arc<ConnectionSlot>,
) -> Response {
    if api.is_closed() {
        return response::stopping();
    }
    let metrics = api.services.documents.metrics().clone();
    let caller = Caller::new(address, http.headers(), Arc::clone(&api.refusals), metrics.clone());
    let Some(page) = api.policy().page(http.headers()) else {
        caller.refused_origin(http.headers().get(header::ORIGIN));
        let reason = "this origin is not allowed to connect: run the daemon with --origin ORIGIN\n";
        return response::problem(StatusCode::FORBIDDEN, "origin_not_allowed", reason);
    };
    if page == Page::Foreign {
        remove_ambient_credentials(http.headers_mut());
    }
    http.extensions_mut().insert(Context { api, caller, slot, page });
    let http = http.map(Body::new);
    let Ok(response) = if uses_cors(&http) {
        CORS_ROUTER.clone().oneshot(http).await
    } else {
        ROUTER.clone().oneshot(http).await
    };
    if let Some(LimitHit(limit)) = response.extensions().get() {
        metrics.limit_hit(limit);
    }
    response
}

/// Removes what a browser sends by itself, so that a foreign page cannot act as the user who visits it.
fn remove_ambient_credentials(headers: &mut HeaderMap) {
    headers.remove(header::COOKIE);
    let scheme = headers.get(header::AUTHORIZATION).and_then(|value| value.as_bytes().get(..7));
    if !scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case(b"bearer ")) {
        headers.remove(header::AUTHORIZATION);
    }
}

/// CORS does not apply to WebSocket, and an `OPTIONS` request is not always a preflight.
fn uses_cors(http: &axum::extract::Request) -> bool {
    let headers = http.headers();
    headers.contains_key(header::ORIGIN)
        && !upgrade::is_requested(headers)
        && (http.method() != hyper::Method::OPTIONS
            || headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD))
}

/// The CORS headers, for requests whose origin was accepted.
fn cors() -> CorsLayer {
    let is_trusted = |_: &HeaderValue, request: &Parts| {
        request.extensions.get::<Context>().is_some_and(|context| context.page != Page::Foreign)
    };
    CorsLayer::new()
        .allow_origin(AllowOrigin::mirror_request())
        .allow_credentials(AllowCredentials::predicate(is_trusted))
        .allow_methods(AllowMethods::mirror_request())
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers(EXPOSED_HEADERS.map(HeaderName::from_static))
        .max_age(PREFLIGHT_MAX_AGE)
}

/// Adds the headers that all responses have, except the one that accepts an upgrade.
fn finish(mut response: Response) -> Response {
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        return response;
    }
    let headers = response.headers_mut();
    let now = UNIX_EPOCH + Duration::from_millis(wall_clock_ms());
    headers.extend(httpdate::fmt_http_date(now).try_into().ok().map(|date| (header::DATE, date)));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    headers.entry(header::VARY).or_insert(HeaderValue::from_static("origin"));
    response
}

fn router() -> Router {
    let mut by_pattern: SortedMap<String, SortedMap<Method, &Route>> = SortedMap::new();
    for route in routes() {
        for pattern in patterns(route.path) {
            by_pattern.entry(pattern).or_default().entry(route.method).or_insert(route);
        }
    }
    let handler = |matched| move |http: axum::extract::Request| dispatch(matched, http);
    let mut router = Router::new().fallback(handler(Match::Nothing));
    for (pattern, routes) in by_pattern {
        let Some(&first) = routes.values().next() else { continue };
        // axum adds the `Allow` header to the response of this fallback.
        let mut methods = MethodRouter::new().fallback(handler(Match::PathOnly(first)));
        for (method, route) in routes {
            methods = methods.on(filter(method), handler(Match::Route(route)));
        }
        router = router.route(&pattern, methods);
    }
    router
}

/// A path in axum's syntax.
fn patterns(path: Path) -> Vec<String> {
    match path {
        Path::Exact(path) => vec![path.to_owned()],
        Path::Endpoint(path) => vec![path.to_owned(), format!("{path}/")],
        Path::Prefix(prefix) => vec![prefix.to_owned(), format!("{prefix}{{*tail}}")],
    }
}

fn filter(method: Method) -> MethodFilter {
    match method {
        Method::Get => MethodFilter::GET,
        Method::Post => MethodFilter::POST,
        Method::Put => MethodFilter::PUT,
        Method::Patch => MethodFilter::PATCH,
        Method::Delete => MethodFilter::DELETE,
    }
}

/// Checks a request and passes it to the handler of its route.
async fn dispatch(matched: Match, mut http: axum::extract::Request) -> Response {
    let Some(context) = http.extensions_mut().remove::<Context>() else { return response::stopping() };
    let (path, page) = (http.uri().path(), context.page);
    if context.slot.is_spare() && !MONITORING.contains(&path) {
        return response::retry_after(
            FULL_RETRY_SECONDS,
            "the daemon has too many connections; try again later\n",
        );
    }
    let is_socket = upgrade::is_requested(http.headers());
    if is_socket
        && matches!(matched, Match::Route(Route { path: Path::Endpoint(sync::ROUTE), .. }))
        && let Some(refusal) = sync::screen(&context.api.services, &context.caller, &http)
    {
        return refusal;
    }
    // Native clients report a 404 themselves, and those in Rust need one to find `/sync` below a proxy's prefix. Unlike
    // browsers and Node, they send neither of these headers. The console is no endpoint for sockets.
    let is_foreign = [header::ORIGIN, header::SEC_WEBSOCKET_EXTENSIONS]
        .iter()
        .any(|name| http.headers().contains_key(name));
    let is_stray = is_socket && is_foreign && !path.starts_with("/v1/") && !path.ends_with("/sync");
    let matched = if is_stray && path == "/" { Match::Nothing } else { matched };
    let matched = match matched {
        Match::Route(route) => Match::Route(dropped::reroute(route, http.uri().query().unwrap_or_default())),
        other => other,
    };
    let (auth, tail) = match matched {
        Match::Route(Route { auth, path: Path::Prefix(prefix), .. }) => (*auth, path.strip_prefix(prefix)),
        Match::Route(route) | Match::PathOnly(route) => (route.auth, None),
        Match::Nothing if is_stray => (Auth::Public, None),
        // An unknown path requires a token too, so that anonymous clients learn nothing from a 404.
        Match::Nothing => (Auth::Token, None),
    };
    let needs_allowed_host =
        path.starts_with("/v1/") || matches!(auth, Auth::ReadAll | Auth::Metrics | Auth::Admin);
    let is_misrouted = tail.is_some() && was_rewritten(path, http.headers());
    let tail = tail.unwrap_or_default().to_owned();

    let route = if let Match::Route(route) = matched { Some(route) } else { None };
    let request = Request::new(context, http, auth, route, &tail).await;
    if let Err(denied) = request.granted()
        && !matches!(auth, Auth::Public | Auth::Optional)
    {
        // Browsers ask every server for paths such as `/favicon.ico`, which is not worth a warning.
        if needs_allowed_host || !matches!(matched, Match::Nothing) {
            request.caller().refused_token(&denied);
        }
        if auth != Auth::Gateway {
            return response::unauthorized(denied);
        }
    }
    if needs_allowed_host && !request.is_allowed_host() {
        request.caller().refused_host(request.headers().get(header::HOST));
        let reason = "unknown host name: run the daemon with --host NAME, or use its IP address\n";
        return response::problem(StatusCode::FORBIDDEN, "host_not_allowed", reason);
    }
    if let Some(refusal) = refuse_other_user(&request) {
        return refusal;
    }
    let is_refused_by_standby =
        serves_clients(auth, is_socket) && request.store().is_confirmed_standby().await;
    match matched {
        _ if is_misrouted => text(
            StatusCode::BAD_REQUEST,
            "a proxy has changed the document's name; make it pass paths on unchanged\n",
        ),
        Match::Route(_) if is_refused_by_standby => response::with_retry_after(
            1,
            response::problem(StatusCode::SERVICE_UNAVAILABLE, "standby", health::STANDBY),
        ),
        Match::Route(route) if request.documents().is_read_only() && route.is_client_write() => {
            request.documents().metrics().refused("read_only");
            response::problem(StatusCode::FORBIDDEN, "read_only", READ_ONLY)
        }
        Match::Route(route) => match missing_permission(auth, &request, page) {
            Some(reason) => request.forbid(StatusCode::FORBIDDEN, reason),
            None => match request.check_parameters(route) {
                Err(problem) => problem.into(),
                Ok(()) => question::handle(route, request).await,
            },
        },
        Match::PathOnly(route) if request.method() == hyper::Method::OPTIONS => match route.path {
            Path::Prefix(docs::ROUTE) => write::with_accept_patch(text(StatusCode::OK, "")),
            _ => text(StatusCode::OK, ""),
        },
        Match::PathOnly(_) => text(StatusCode::METHOD_NOT_ALLOWED, "method not allowed\n"),
        Match::Nothing if is_stray => gateways::refuse_unknown_path(request),
        Match::Nothing => no_route(&request),
    }
}

impl Route {
    /// Whether clients change documents, versions or leases with this route. Operators and daemons use others.
    fn is_client_write(&self) -> bool {
        let (Path::Exact(path) | Path::Endpoint(path) | Path::Prefix(path)) = self.path;
        self.method != Method::Get && self.auth == Auth::Token && path.starts_with("/v1/")
    }
}

/// Refuses a client whose cookie or token is that of another user than it expects. It cannot read either, and would
/// otherwise send one user's local edits under the name of the next.
fn refuse_other_user(request: &Request) -> Option<Response> {
    let subject = request.granted().ok()?.subject()?;
    if request.query(SUBJECT)? == **subject {
        return None;
    }
    let mut response = text(StatusCode::UNAUTHORIZED, "another user is signed in than the client expects\n");
    let headers = response.headers_mut();
    headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    let encoded = HeaderValue::try_from(utf8_percent_encode(subject, NON_ALPHANUMERIC).to_string());
    headers.extend(encoded.ok().map(|value| (HeaderName::from_static(SUBJECT_HEADER), value)));
    Some(response)
}

/// Whether a request is for documents, and not about the daemon itself.
fn serves_clients(auth: Auth, is_socket: bool) -> bool {
    is_socket || matches!(auth, Auth::Token | Auth::Gateway)
}

/// Whether the client says that it asked for another path.
fn was_rewritten(path: &str, headers: &HeaderMap) -> bool {
    headers
        .get(INTENDED_PATH)
        .is_some_and(|intended| !percent_decode(intended.as_bytes()).eq(percent_decode(path.as_bytes())))
}

/// Why a client may not use a route that requires `auth`, although it has authenticated.
fn missing_permission(auth: Auth, request: &Request, page: Page) -> Option<&'static str> {
    let has = |right: fn(&Granted) -> bool| request.granted().is_ok_and(right);
    let is_local = || page == Page::Own && policy::is_local(request.address(), request.headers());
    match auth {
        Auth::ReadAll if !request.may_read_all() => {
            Some("this route requires an access token that may read everything")
        }
        Auth::Metrics if !has(Granted::may_read_metrics) => {
            Some("this route requires an access token that may read metrics")
        }
        Auth::Admin if !has(Granted::is_admin) => {
            Some("this route requires an access token that was made with --admin")
        }
        Auth::Admin if !request.services().authenticator.is_required() && !is_local() => Some(
            "a daemon without authentication serves this route only on a loopback address, \
             and not to proxies or other web pages; run it with --keys",
        ),
        _ => None,
    }
}
