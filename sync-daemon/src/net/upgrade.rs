//! The upgrade of an HTTP request to a WebSocket connection, which is then served in its client's protocol.

use std::sync::Arc;

use crdt::sync::DocId;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderName};
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio_rustls::server::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::listener::{Pass, Reply, text};
use crate::auth::{Granted, Keys};
use crate::gateway::{self, automerge_repo, hocuspocus, yjs};
use crate::net::admission::{Arrival, Arrivals};
use crate::net::conn::{self, Pipe, Refusal, Wire};
use crate::peer::Peer;
use crate::platform::TcpStream;

/// The client of a WebSocket connection.
pub(super) enum Client {
    /// A peer, and its place among the arriving connections.
    Peer(Arrival),
    /// An app with automerge-repo, the rooms where it meets others, and the refusal of its token, if any.
    AutomergeRepo(Arc<automerge_repo::Rooms>, Option<Refusal>),
    /// An app with Yjs, the rooms where it meets others, and its document.
    Yjs(Arc<yjs::Rooms>, DocId),
    /// The same with the Hocuspocus provider, and the keys to check its tokens with.
    Hocuspocus(Arc<yjs::Rooms>, Option<Keys>),
    /// An app with y-websocket that may not open its room.
    Refused(Refusal),
}

/// The two halves of the connection, and the bytes received so far.
fn take_apart(upgraded: Upgraded) -> Option<(conn::Reader, conn::Writer, Vec<u8>)> {
    match upgraded.downcast::<TokioIo<TcpStream>>() {
        Ok(parts) => {
            let (read, write) = parts.io.into_inner().into_split();
            Some((Box::new(read), Box::new(write), parts.read_buf.to_vec()))
        }
        Err(upgraded) => {
            let parts = upgraded.downcast::<TokioIo<TlsStream<TcpStream>>>().ok()?;
            let (read, write) = tokio::io::split(parts.io.into_inner());
            Some((Box::new(read), Box::new(write), parts.read_buf.to_vec()))
        }
    }
}

/// The comma-separated values of all headers with this name.
fn values(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|value| !value.is_empty())
}

/// Whether a request asks for a WebSocket connection.
pub(super) fn is_requested(headers: &HeaderMap) -> bool {
    let has = |name, wanted: &str| values(headers, name).any(|value| value.eq_ignore_ascii_case(wanted));
    has(header::SEC_WEBSOCKET_VERSION, "13")
        && has(header::CONNECTION, "upgrade")
        && has(header::UPGRADE, "websocket")
}

/// The answer to any other request for a WebSocket path.
pub(super) fn required() -> Reply {
    text(StatusCode::UPGRADE_REQUIRED, "this path is for WebSocket connections\n")
}

/// Upgrades the connection to WebSocket and serves it.
pub(super) fn upgrade(
    request: &mut Request<Incoming>,
    pass: Arc<Pass>,
    client: Client,
    granted: Granted,
    arrivals: Arrivals,
    peer: &Peer,
) -> Reply {
    let headers = request.headers();
    let Some(key) = headers.get(header::SEC_WEBSOCKET_KEY).filter(|_| is_requested(headers)) else {
        return required();
    };
    let mut reply = Response::builder()
        .status(StatusCode::SWITCHING_PROTOCOLS)
        .header(header::CONNECTION, "upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_ACCEPT, derive_accept_key(key.as_bytes()));
    // A client that offers subprotocols fails unless the server selects one. The path alone determines what is spoken.
    if let Some(first) = values(headers, header::SEC_WEBSOCKET_PROTOCOL).next() {
        reply = reply.header(header::SEC_WEBSOCKET_PROTOCOL, first);
    }
    let Some(lanes) = peer.lanes() else { return text(StatusCode::SERVICE_UNAVAILABLE, "stopping\n") };
    let peer = peer.downgrade();
    let upgraded = hyper::upgrade::on(request);
    tokio::spawn(async move {
        if let Some((read, write, begun)) = upgraded.await.ok().and_then(take_apart) {
            let wire = Wire::taken(write, granted);
            let pipe = Pipe::new(read, Arc::clone(&wire));
            // Clients without a valid token take no place from others. A Hocuspocus client takes one once it has shown a token.
            if matches!(client, Client::AutomergeRepo(..) | Client::Yjs(..)) && !wire.is_stranger() {
                wire.arrive(&arrivals).await;
            }
            let settings = match client {
                Client::Peer(_) => conn::settings(),
                _ => conn::settings_for(gateway::MAX_MESSAGE),
            };
            let ws = WebSocketStream::from_partially_read(pipe, begun, Role::Server, Some(settings)).await;
            match client {
                Client::Peer(arrival) => conn::serve(ws, false, Some(arrival), lanes).await,
                Client::AutomergeRepo(rooms, refusal) => {
                    drop(lanes);
                    automerge_repo::serve(ws, wire, peer, rooms, refusal).await;
                }
                Client::Yjs(rooms, doc) => {
                    drop(lanes);
                    yjs::serve(ws, wire, peer, rooms, doc).await;
                }
                Client::Hocuspocus(rooms, keys) => {
                    drop(lanes);
                    hocuspocus::serve(ws, wire, peer, rooms, keys, arrivals).await;
                }
                Client::Refused(refusal) => {
                    drop(lanes);
                    gateway::refuse(conn::Incoming::new(ws), refusal).await;
                }
            }
        }
        drop(pass);
    });
    reply.body(Full::default()).unwrap_or_else(|_| text(StatusCode::INTERNAL_SERVER_ERROR, ""))
}
