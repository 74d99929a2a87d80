//! [`Request`]: an HTTP request as a handler receives it.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use crdt::sync::Access;
use http_body_util::BodyExt;
use hyper::body::Body as _;
use hyper::{Method, StatusCode, header};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;

use super::command::RecentCommands;
use super::response::{self, Response, text};
use super::router::Context;
use super::{Api, Auth, Caller};
use crate::auth::{Denied, Granted};
use crate::gateway::Gateways;
use crate::metrics::clients::Protocol;
use crate::net::admission::Admission;
use crate::net::budget::Permit;
use crate::net::listener::ConnectionSlot;
use crate::net::upgrade::{self, Socket};
use crate::peer::Peer;

/// How long a client may take to send the body of a request.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// An HTTP request, the peer that it is for, and the result of checking its access token.
pub(crate) struct Request {
    api: Arc<Api>,
    /// The mutex is never locked. It lets handlers hold a reference to the request across an `await`.
    http: hyper::Request<Mutex<Body>>,
    caller: Caller,
    slot: Arc<ConnectionSlot>,
    peer: Peer,
    tail: String,
    granted: Result<Granted, Denied>,
}

impl Request {
    pub(super) async fn new(context: Context, http: axum::extract::Request, auth: Auth, tail: &str) -> Self {
        let Context { api, caller, slot, peer, .. } = context;
        let (authenticator, http) = (peer.authenticator(), http.map(Mutex::new));
        let granted = if auth == Auth::Public && authenticator.is_required() {
            Err(Denied::NoToken)
        } else {
            authenticator.check(access_token(&http).as_deref(), http.headers()).await
        };
        Request { api, http, caller, slot, peer, tail: decode_percent(tail), granted }
    }

    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(super) fn method(&self) -> &Method {
        self.http.method()
    }

    /// The part of the path that follows the route's prefix, percent-decoded.
    pub(crate) fn tail(&self) -> &str {
        &self.tail
    }

    /// The value of a query parameter, percent-decoded.
    pub(crate) fn query(&self, name: &str) -> Option<String> {
        query_parameter(self.http.uri().query()?, name)
    }

    /// Reads a JSON body of at most `limit` bytes, which are charged to `permit`. Every error has a 4xx status.
    pub(super) async fn json<T: DeserializeOwned>(
        &mut self,
        limit: usize,
        permit: &mut Permit,
    ) -> Result<T, Box<Response>> {
        // A web page cannot send this type to another origin without a preflight request.
        let content_type =
            self.http.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        let media_type = content_type.and_then(|value| value.split(';').next()).unwrap_or_default();
        if !media_type.trim().eq_ignore_ascii_case("application/json") {
            return Err(refuse(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "the content type must be application/json",
            ));
        }
        let body = tokio::time::timeout(BODY_TIMEOUT, self.read_body(limit, permit)).await;
        let body =
            body.map_err(|_| refuse(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time"))??;
        serde_json::from_slice(&body)
            .map_err(|error| refuse(StatusCode::BAD_REQUEST, &format!("invalid request: {error}")))
    }

    async fn read_body(&mut self, limit: usize, permit: &mut Permit) -> Result<Vec<u8>, Box<Response>> {
        let (body, mut bytes) =
            (self.http.body_mut().get_mut().unwrap_or_else(PoisonError::into_inner), Vec::new());
        let metrics = self.peer.metrics();
        let too_large = || {
            metrics.limit_hit("request_size");
            let (size, unit) = if limit >= 1 << 20 { (limit >> 20, "MiB") } else { (limit, "bytes") };
            refuse(StatusCode::PAYLOAD_TOO_LARGE, &format!("the body is larger than {size} {unit}"))
        };
        if body.size_hint().lower() > limit as u64 {
            return Err(too_large());
        }
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|_| refuse(StatusCode::BAD_REQUEST, "the body is incomplete"))?;
            let Some(data) = frame.data_ref() else { continue };
            if bytes.len() + data.len() > limit {
                return Err(too_large());
            }
            if !permit.resize(bytes.len() + data.len()) {
                metrics.limit_hit("request_memory");
                return Err(refuse(StatusCode::TOO_MANY_REQUESTS, "too many large requests are in progress"));
            }
            bytes.extend_from_slice(data);
        }
        Ok(bytes)
    }

    /// What the client's access token grants, or why the token was rejected.
    pub(crate) fn granted(&self) -> Result<&Granted, Denied> {
        self.granted.as_ref().map_err(|denied| *denied)
    }

    /// The documents that the client may read and write. Without a valid token there are none.
    pub(crate) fn access(&self) -> Cow<'_, Access> {
        self.granted().map_or_else(|_| Cow::default(), |granted| Cow::Borrowed(&granted.access))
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
        text(status, &format!("{reason}\n"))
    }

    pub(crate) fn headers(&self) -> &header::HeaderMap {
        self.http.headers()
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
        if self.peer.is_stopped() {
            return response::stopping();
        }
        let (metrics, address) = (self.peer.metrics().clone(), self.address());
        let protocol = Protocol::of_path(self.http.uri().path());
        let sockets = self.peer.sockets().clone();
        let (upgraded, slot) = (hyper::upgrade::on(self.http), self.slot);
        tokio::spawn(async move {
            if let Some(socket) = upgraded.await.ok().and_then(|upgraded| Socket::new(upgraded, granted)) {
                let _open = sockets.register(socket.wire());
                let _registered = metrics.clients().register(protocol, address, socket.wire());
                socket.wire().metrics.get_or_init(|| metrics);
                serve(socket).await;
            }
            drop(slot); // the connection counts towards the limits until here
        });
        handshake
    }
}

fn refuse(status: StatusCode, reason: &str) -> Box<Response> {
    Box::new(text(status, &format!("{reason}\n")))
}

/// The access token in the `Authorization` header or, without one, in the query.
fn access_token<B>(request: &hyper::Request<B>) -> Option<String> {
    let header = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer = header.and_then(|value| value.split_once(' '));
    let bearer = bearer.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let token = bearer.map(|(_, token)| token.trim().to_owned());
    token.or_else(|| query_parameter(request.uri().query()?, "access_token"))
}

fn query_parameter(query: &str, name: &str) -> Option<String> {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| decode_percent(value))
}

/// Decodes percent-encoding. Invalid escapes stay as they are, because browsers do not encode a lone `%`.
fn decode_percent(s: &str) -> String {
    percent_decode_str(s).decode_utf8().map_or_else(|_| s.to_owned(), Cow::into_owned)
}

#[cfg(test)]
mod tests {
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
}
