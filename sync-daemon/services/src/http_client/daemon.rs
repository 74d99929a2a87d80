//! [`DaemonClient`]: requests to the routes of daemons.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Request, Response, header};
use hyper_util::client::legacy::connect::capture_connection;
use sync_daemon_engine::dial::{Dialer, NOT_HTTP};
use sync_daemon_engine::net::address::Target;

use super::HttpClient;

/// The header that repeats a route's path if a proxy might normalize it into the name of another document.
pub const INTENDED_PATH: &str = "sync-intended-path";
/// How long an idle connection is kept. A daemon closes it after five seconds.
const KEEP_IDLE: Duration = Duration::from_secs(3);

/// A client that shows the token that its dialer has at the time of each request. Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct DaemonClient {
    http: HttpClient,
    sends_token: bool,
}

impl DaemonClient {
    pub(crate) fn new(dialer: Dialer) -> Self {
        DaemonClient { http: HttpClient::new(dialer, KEEP_IDLE), sends_token: true }
    }

    /// The same client, for requests that bring their own credentials.
    pub(crate) fn without_token(self) -> Self {
        DaemonClient { sends_token: false, ..self }
    }

    /// Sends a request, at most once. Its URI is that of a route, such as `/v1/status`, to which the target's path
    /// prefix is added. The caller sets the time limit.
    pub(crate) async fn send(
        &self,
        target: &Target,
        mut request: Request<Full<Bytes>>,
    ) -> io::Result<Response<Incoming>> {
        if request.uri().path().contains("%2F") {
            let path = request.uri().path().parse().map_err(io::Error::other)?;
            request.headers_mut().insert(INTENDED_PATH, path);
        }
        *request.uri_mut() = target.http_uri(&request.uri().to_string()).map_err(io::Error::other)?;
        request.headers_mut().insert(header::HOST, target.host_header().parse().map_err(io::Error::other)?);
        let token = self.http.dialer.authorization().filter(|_| self.sends_token);
        request.headers_mut().extend(token.map(|value| (header::AUTHORIZATION, value)));

        let connection = capture_connection(&mut request);
        let response = self.http.send(request).await.map_err(|error| {
            if error.is_parse() && !target.is_tls() {
                return io::Error::other(format!("{NOT_HTTP} ({error})"));
            }
            io::Error::other(error)
        })?;
        // After an error, a new connection may reach a restarted daemon, or another one behind a load balancer.
        if response.status().is_server_error()
            && let Some(connection) = &*connection.connection_metadata()
        {
            connection.poison();
        }
        Ok(response)
    }
}
