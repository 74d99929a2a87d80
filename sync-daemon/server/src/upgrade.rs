//! The server side of the WebSocket handshake, which turns an HTTP connection into a [`Socket`].

use std::sync::Arc;

use hyper::header::{self, HeaderMap, HeaderName};
use hyper::upgrade::Upgraded;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::conn::{Pipe, Reader};
use sync_daemon_engine::net::pulse::Watched;
use sync_daemon_engine::wire::{Wire, Writer};
use sync_daemon_store::platform::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

/// A connection whose WebSocket handshake is complete.
pub(crate) struct Socket {
    reader: Reader,
    /// Bytes that the HTTP server read beyond the end of the request.
    read_ahead: Vec<u8>,
    wire: Arc<Wire>,
}

impl Socket {
    /// Takes the stream back from the HTTP server. Returns `None` if it is neither TCP nor TLS over TCP.
    pub(crate) fn new(upgraded: Upgraded, granted: Granted) -> Option<Self> {
        let (reader, writer, read_ahead): (Reader, Writer, _) =
            match upgraded.downcast::<TokioIo<Watched<TcpStream>>>() {
                Ok(parts) => {
                    let (reader, writer) = parts.io.into_inner().into_inner().into_split();
                    (Box::new(reader), Box::new(writer), parts.read_buf.to_vec())
                }
                Err(upgraded) => {
                    let parts = upgraded.downcast::<TokioIo<TlsStream<Watched<TcpStream>>>>().ok()?;
                    let (reader, writer) = tokio::io::split(parts.io.into_inner());
                    (Box::new(reader), Box::new(writer), parts.read_buf.to_vec())
                }
            };
        Some(Socket { reader, read_ahead, wire: Wire::accepted(writer, granted) })
    }

    /// The outgoing half of the connection.
    pub(crate) fn wire(&self) -> &Arc<Wire> {
        &self.wire
    }

    pub(crate) async fn into_websocket(self, settings: WebSocketConfig) -> WebSocketStream<Pipe> {
        let pipe = Pipe::new(self.reader, self.wire);
        WebSocketStream::from_partially_read(pipe, self.read_ahead, Role::Server, Some(settings)).await
    }
}

/// Whether a request asks for a WebSocket connection.
pub(crate) fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name, wanted: &str| values(headers, name).any(|value| value.eq_ignore_ascii_case(wanted));
    has(header::SEC_WEBSOCKET_VERSION, "13")
        && has(header::CONNECTION, "upgrade")
        && has(header::UPGRADE, "websocket")
}

/// The response that accepts an upgrade, or `None` if the request does not ask for one.
pub(crate) fn handshake<B: Default>(headers: &HeaderMap) -> Option<Response<B>> {
    let key = headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| is_requested(headers))?;
    let mut response = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()));
    // A client that offers subprotocols fails unless the server selects one. The choice has no effect here,
    // because the path alone determines the protocol.
    if let Some(first) = values(headers, header::SEC_WEBSOCKET_PROTOCOL).next() {
        response = response.header(header::SEC_WEBSOCKET_PROTOCOL, first);
    }
    response.body(B::default()).ok()
}

/// The comma-separated values of all headers with this name.
fn values(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|value| !value.is_empty())
}
