//! [`Request`]: an HTTP request as a handler receives it.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;

use crdt::sync::{Access, DocId, Interest};
use hyper::{Method, StatusCode, header};
use serde::de::DeserializeOwned;
use sync_daemon_engine::access::{Granted, Level};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::net::admission::Admission;
use sync_daemon_engine::net::budget::Permit;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_engine::wire::clients::Protocol;
use sync_daemon_services::auth::{Denied, Forwarded, Question};
use sync_daemon_services::bases::Bases;
use sync_daemon_services::decision::idempotency::IdempotencyKeys;
use sync_daemon_store::error::PeerError;

use super::body::RequestBody;
use super::command::RecentCommands;
use super::gateways::Gateways;
use super::problem::Problem;
use super::query::{self, decode_percent};
use super::response::{self, Response, text};
use super::router::Context;
use super::{Api, Auth, Route, question};
use crate::caller::Caller;
use crate::limits::ConnectionSlot;
use crate::services::Services;
use crate::upgrade::{self, Socket};

/// An HTTP request, the peer that it is for, and the result of checking its access token.
pub(crate) struct Request {
    api: Arc<Api>,
    http: hyper::Request<RequestBody>,
    caller: Caller,
    slot: Arc<ConnectionSlot>,
    tail: String,
    /// The document that has the name in the path, once that has been looked up.
    holder: Option<DocId>,
    granted: Result<Granted, Denied>,
}

impl Request {
    pub(super) async fn new(
        context: Context,
        http: axum::extract::Request,
        auth: Auth,
        route: Option<&Route>,
        tail: &str,
    ) -> Self {
        let Context { api, caller, slot, .. } = context;
        let (authenticator, (head, body)) = (&api.services.authenticator, http.into_parts());
        let body = RequestBody::new(body, &head.headers);
        let http = hyper::Request::from_parts(head, body);
        let tail = decode_percent(tail);
        let granted = if auth == Auth::Public && authenticator.is_required() {
            Err(Denied::NoToken)
        } else {
            let question = route.map_or(Question::Identify, |route| question::of(route, &tail));
            let known = route.and_then(|route| route.parameters).unwrap_or_default();
            let forwarded = forwarded(&api, &http, known);
            authenticator.check(access_token(&http).as_deref(), &forwarded, &question).await
        };
        Request { api, http, caller, slot, tail, holder: None, granted }
    }

    pub(super) fn api(&self) -> &Api {
        &self.api
    }

    pub(super) fn services(&self) -> &Services {
        &self.api.services
    }

    pub(super) fn documents(&self) -> &Documents {
        &self.services().documents
    }

    pub(super) fn store(&self) -> &StoreHandle {
        self.documents().store()
    }

    pub(super) fn method(&self) -> &Method {
        self.http.method()
    }

    /// The path and the query as the client sent them.
    pub(super) fn path_and_query(&self) -> &str {
        self.http.uri().path_and_query().map_or("/", |it| it.as_str())
    }

    /// The part of the path that follows the route's prefix, percent-decoded.
    pub(crate) fn tail(&self) -> &str {
        &self.tail
    }

    /// Looks up the document that has a name. The request stays with that one, even if the name is reused meanwhile.
    pub(super) async fn resolve(&mut self, name: &DocId) -> Result<(), PeerError> {
        let documents = self.documents();
        let is_read = matches!(*self.method(), Method::GET | Method::HEAD);
        let holder = if is_read { documents.resolve_to_read(name) } else { documents.resolve(name) }.await?;
        self.holder = Some(holder);
        Ok(())
    }

    /// The id of the document that a name stands for in this request.
    pub(super) fn holder_of(&self, name: DocId) -> DocId {
        self.holder.clone().filter(|holder| holder.name() == name).unwrap_or(name)
    }

    /// The value of a query parameter, percent-decoded.
    pub(crate) fn query(&self, name: &str) -> Option<String> {
        self.query_all(name).next()
    }

    /// The values of a query parameter that may be repeated.
    pub(super) fn query_all(&self, name: &str) -> impl Iterator<Item = String> {
        query::values(self.http.uri().query().unwrap_or_default(), name)
    }

    /// Refuses a request with a query parameter that its route does not know.
    pub(super) fn check_parameters(&self, route: &Route) -> Result<(), Problem> {
        let query = self.http.uri().query().unwrap_or_default();
        route.parameters.map_or(Ok(()), |known| query::check_names(query, known, route.advice))
    }

    /// The `Content-Type` in lower case, without its parameters. It is empty if there is none.
    pub(super) fn media_type(&self) -> String {
        let content_type = self.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        content_type.and_then(|value| value.split(';').next()).unwrap_or_default().trim().to_ascii_lowercase()
    }

    /// Whether the `Accept` header names this media type, and does not prefer JSON. Wildcards do not count.
    pub(super) fn accepts(&self, media_type: &str) -> bool {
        let weight = |wanted| accepted_types(self.headers()).find(|(name, _)| name == wanted).map(|it| it.1);
        weight(media_type).is_some_and(|it| it >= weight(response::JSON).unwrap_or(0.0))
    }

    /// Reads a body of at most `limit` bytes, which are charged to `permit`. Every error has a 4xx status.
    pub(super) async fn body(&mut self, limit: usize, permit: &mut Permit) -> Result<Vec<u8>, Box<Response>> {
        self.check_encoding()?;
        let body = self.http.body_mut().read(limit, permit, self.api.services.documents.metrics()).await?;
        self.check_not_withdrawn().map(|()| body)
    }

    /// Reads the next `length` bytes of a body, or fewer at its end. They are charged to `permit`.
    pub(super) async fn body_part(
        &mut self,
        length: usize,
        permit: &mut Permit,
    ) -> Result<Vec<u8>, Box<Response>> {
        self.check_encoding()?;
        let part =
            self.http.body_mut().read_part(length, permit, self.api.services.documents.metrics()).await?;
        self.check_not_withdrawn().map(|()| part)
    }

    /// The length of a body that has not been read, if the client has stated it.
    pub(super) fn body_length(&mut self) -> Option<u64> {
        self.http.body_mut().length()
    }

    fn check_encoding(&self) -> Result<(), Box<Response>> {
        let encoding = self.headers().get(header::CONTENT_ENCODING);
        if encoding.is_some_and(|name| !name.is_empty() && !name.as_bytes().eq_ignore_ascii_case(b"identity"))
        {
            let detail = "compressed bodies are not supported; send the body without a Content-Encoding";
            let mut response =
                response::problem(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_encoding", detail);
            response
                .headers_mut()
                .insert(header::ACCEPT_ENCODING, header::HeaderValue::from_static("identity"));
            return Err(Box::new(response));
        }
        Ok(())
    }

    /// Reads and parses a JSON [`body`](Self::body).
    pub(super) async fn json<T: DeserializeOwned>(
        &mut self,
        limit: usize,
        permit: &mut Permit,
    ) -> Result<T, Box<Response>> {
        // A web page cannot send this type to another origin without a preflight request.
        if self.media_type() != response::JSON {
            return Err(self.unsupported_media_type(response::JSON).into());
        }
        let body = self.body(limit, permit).await?;
        crdt_input::decode(&body).and_then(|text| Ok(serde_json::from_str(&text)?)).map_err(|error| {
            Problem::new(StatusCode::BAD_REQUEST, "invalid_body", format!("invalid request: {error}")).into()
        })
    }

    /// The error for a body whose type is not the `expected` one.
    pub(super) fn unsupported_media_type(&self, expected: &str) -> Problem {
        let found = match self.media_type().as_str() {
            "" => "but the request has no Content-Type header".to_owned(),
            "application/x-www-form-urlencoded" => {
                "not that of a form; with curl, set it with -H 'Content-Type: TYPE'".to_owned()
            }
            other => format!("not {other}"),
        };
        let detail = format!("the content type must be {expected}, {found}");
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail)
    }

    /// What the client's access token grants, or why the token was rejected.
    pub(crate) fn granted(&self) -> Result<&Granted, Denied> {
        self.granted.as_ref().map_err(Denied::clone)
    }

    /// The documents that the client may read and write. Without a valid token there are none.
    pub(crate) fn access(&self) -> Cow<'_, Access> {
        self.granted().map_or_else(|_| Cow::default(), |granted| Cow::Borrowed(granted.access()))
    }

    /// The documents that listings may show to the client.
    pub(super) fn listable(&self) -> Interest {
        self.granted().map(Granted::listable).unwrap_or_default()
    }

    pub(super) fn may_delete(&self, doc: &DocId) -> bool {
        self.granted().is_ok_and(|granted| granted.level(doc) == Level::Delete)
    }

    /// Refuses a request whose permissions were taken away while it waited.
    pub(super) fn check_not_withdrawn(&self) -> Result<(), Box<Response>> {
        if self.granted().is_ok_and(Granted::is_withdrawn) {
            return Err(Box::new(response::unauthorized(Denied::Revoked)));
        }
        Ok(())
    }

    /// Whether the client may see the names of all documents.
    pub(crate) fn may_read_all(&self) -> bool {
        self.granted().is_ok_and(Granted::may_read_status)
    }

    /// Whether the `Host` header names this daemon.
    pub(crate) fn is_allowed_host(&self) -> bool {
        self.api.policy().is_allowed_host(self.http.headers())
    }

    /// The address of the client, or of the proxy in front of it.
    pub(crate) fn address(&self) -> SocketAddr {
        self.caller.address()
    }

    /// The client, for recording that it was refused.
    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Records that the client lacks a permission, and returns the response that says so.
    pub(super) fn forbid(&self, status: StatusCode, reason: &str) -> Response {
        self.caller.refused_permission(&reason);
        response::problem(status, "forbidden", reason)
    }

    pub(crate) fn headers(&self) -> &header::HeaderMap {
        self.http.headers()
    }

    /// What the app's backend gets to see of the request for a socket, whose tokens come later.
    pub(super) fn forwarded(&self) -> Forwarded {
        forwarded(&self.api, &self.http, &[])
    }

    pub(crate) fn admission(&self) -> &Admission {
        &self.api.admission
    }

    pub(crate) fn gateways(&self) -> &Gateways {
        &self.api.gateways
    }

    pub(super) fn recent_commands(&self) -> &RecentCommands {
        &self.api.recent_commands
    }

    pub(super) fn bases(&self) -> &Bases {
        &self.api.bases
    }

    pub(super) fn idempotency_keys(&self) -> &Arc<IdempotencyKeys> {
        &self.api.idempotency_keys
    }

    /// Whether the client asks for a WebSocket connection.
    pub(crate) fn is_upgrade(&self) -> bool {
        self.method() == Method::GET && upgrade::is_requested(self.http.headers())
    }

    /// Accepts a WebSocket upgrade, and runs `serve` on the connection in a new task. The connection has the
    /// permissions in `granted`.
    pub(crate) fn upgrade<F: Future<Output = ()> + Send>(
        self,
        granted: Granted,
        serve: impl FnOnce(Socket) -> F + Send + 'static,
    ) -> Response {
        let Some(handshake) = upgrade::handshake(self.http.headers()).filter(|_| self.is_upgrade()) else {
            if self.is_upgrade() {
                return text(StatusCode::BAD_REQUEST, "the Sec-WebSocket-Key header is missing\n");
            }
            return response::upgrade_required();
        };
        if self.documents().is_stopped() {
            return response::stopping();
        }
        let (metrics, address) = (self.documents().metrics().clone(), self.address());
        let protocol = Protocol::of_path(self.http.uri().path());
        let sockets = self.services().sockets.clone();
        let (upgraded, slot) = (hyper::upgrade::on(self.http), self.slot);
        tokio::spawn(async move {
            if let Some(socket) = upgraded.await.ok().and_then(|upgraded| Socket::new(upgraded, granted)) {
                let _open = sockets.register(socket.wire());
                let _registered = sockets.clients().register(protocol, address, socket.wire());
                socket.wire().metrics.get_or_init(|| metrics);
                serve(socket).await;
            }
            drop(slot); // the connection counts towards the limits until here
        });
        handshake
    }
}

/// What the app's backend gets to see of a request for a route with these `known` parameters.
fn forwarded<B>(api: &Api, request: &hyper::Request<B>, known: &[&str]) -> Forwarded {
    let query = query::for_backend(request.uri().query().unwrap_or_default(), known);
    api.services.authenticator.forwarded(request.headers(), &query)
}

/// The access token in the `Authorization` header or, without one, in the query.
pub(super) fn access_token<B>(request: &hyper::Request<B>) -> Option<String> {
    let header = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer = header.and_then(|value| value.split_once(' '));
    let bearer = bearer.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let token = bearer.map(|(_, token)| token.trim().to_owned());
    token.or_else(|| query::values(request.uri().query()?, "access_token").next())
}

/// The media types in the `Accept` headers, in lower case, with their weights. Those of weight 0 are left out.
fn accepted_types(headers: &header::HeaderMap) -> impl Iterator<Item = (String, f32)> {
    let lists = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).filter_map(|entry| {
        let entry = entry.to_ascii_lowercase();
        let mut parts = entry.split(';').map(str::trim);
        let name = parts.next()?.to_owned();
        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0);
        (weight > 0.0).then_some((name, weight))
    })
}
