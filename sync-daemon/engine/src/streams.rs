//! [`Streams`]: links over byte streams that others have opened and authenticated.
//!
//! They speak WebSocket like any other link, so they have the same framing, pings and limits.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::{HeaderMap, StatusCode};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use crate::access::Granted;
use crate::conn::{self, Pipe};
use crate::dial;
use crate::lane::WeakLanes;
use crate::net::greeting::{Conflict, Greeting};
use crate::wire::Wire;
use crate::wire::sockets::Sockets;

const HANDSHAKE_WITHIN: Duration = Duration::from_secs(45);

/// Any stream of bytes in both directions.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for S {}

/// Makes links from streams. It does not keep the peer running.
#[derive(Clone, Debug)]
pub struct Streams {
    greeting: Greeting,
    lanes: WeakLanes,
    sockets: Sockets,
}

/// A link whose handshake is complete. Nothing is exchanged on it until it [runs](Self::run).
pub struct Link {
    ws: WebSocketStream<Pipe>,
    streams: Streams,
}

impl Streams {
    pub(crate) fn new(greeting: Greeting, lanes: WeakLanes, sockets: Sockets) -> Self {
        Streams { greeting, lanes, sockets }
    }

    /// What this peer says about itself on every link.
    pub fn greeting(&self) -> &Greeting {
        &self.greeting
    }

    /// Begins the handshake. The other side gets the permissions in `granted`, and no access token.
    pub async fn connect(&self, stream: impl ByteStream, granted: Granted) -> io::Result<Link> {
        let (reader, writer) = tokio::io::split(stream);
        let mut headers = HeaderMap::new();
        let (own, is_daemon) = (self.greeting.with_limit(None), granted.access().daemon);
        own.write(&mut headers);
        let upgrade =
            dial::upgrade(Box::new(reader), Box::new(writer), granted, "ws://localhost/sync", &headers);
        let (ws, answer) =
            timeout(HANDSHAKE_WITHIN, upgrade).await.map_err(|_| late())?.map_err(|error| {
                let theirs =
                    if let Error::Http(reply) = &error { reply.headers() } else { &HeaderMap::new() };
                self.greeting.check(&Greeting::read(theirs)).map_or_else(refused, |()| failed(&error))
            })?;
        let theirs = Greeting::read(&answer);
        self.greeting.check_link(&theirs).map_err(refused)?;
        self.greeting.join(&theirs, is_daemon).await.map_err(refused)?;
        ws.get_ref().wire().agree(own.terms_with(&theirs));
        Ok(Link { ws, streams: self.clone() })
    }

    /// Answers the handshake. The other side gets the permissions in `granted`.
    pub async fn accept(&self, mut stream: impl ByteStream, granted: Granted) -> io::Result<Link> {
        let (mut own, mut theirs) = (Greeting::default(), Greeting::default());
        #[allow(clippy::result_large_err, reason = "the library defines this callback")]
        let answer = |request: &Request, mut response: Response| {
            theirs = Greeting::read(request.headers());
            own = self.greeting.answer_to(&theirs);
            own.write(response.headers_mut());
            let Err(conflict) = self.greeting.check_link(&theirs) else { return Ok(response) };
            // A daemon that is too old sees no conflict in the headers, and reports this text.
            let mut refusal = ErrorResponse::new(Some(conflict.to_string()));
            self.greeting.write(refusal.headers_mut());
            *refusal.status_mut() = StatusCode::CONFLICT;
            Err(refusal)
        };
        // The other side waits for the answer, so the handshake leaves no bytes in its buffer.
        let handshake = timeout(HANDSHAKE_WITHIN, tokio_tungstenite::accept_hdr_async(&mut stream, answer));
        let result = handshake.await.map_err(|_| late())?.map(drop);
        self.greeting.check_link(&theirs).map_err(refused)?;
        result.map_err(|error| failed(&error))?;
        self.greeting.join(&theirs, granted.access().daemon).await.map_err(refused)?;

        let (reader, writer) = tokio::io::split(stream);
        let wire = Wire::accepted(Box::new(writer), granted);
        wire.agree(own.terms_with(&theirs));
        let pipe = Pipe::new(Box::new(reader), wire);
        let ws = WebSocketStream::from_raw_socket(pipe, Role::Server, Some(conn::settings())).await;
        Ok(Link { ws, streams: self.clone() })
    }
}

fn refused(conflict: Conflict) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, conflict)
}

fn late() -> io::Error {
    let reason =
        format!("no handshake within {HANDSHAKE_WITHIN:?}; one end must connect, and the other accept");
    io::Error::new(io::ErrorKind::TimedOut, reason)
}

fn failed(error: &Error) -> io::Error {
    let reason = dial::refusal_reason(error).unwrap_or_else(|| error.to_string());
    io::Error::other(format!("the handshake has failed: {reason}"))
}

impl Link {
    /// Says that the link leads to the paired device with this id.
    pub fn with_device(self, id: String) -> Self {
        self.ws.get_ref().wire().meter().set_device(id);
        self
    }

    /// Syncs until the link ends, and returns the reason. Dropping the future closes the link.
    pub fn run(self) -> BoxFuture<'static, String> {
        Box::pin(async move {
            let Link { ws, streams } = self;
            let stopped = || "the peer has been shut down".to_owned();
            let Some(lanes) = streams.lanes.upgrade().filter(|lanes| !lanes.is_stopped()) else {
                return stopped();
            };
            let wire = Arc::clone(ws.get_ref().wire());
            wire.meter().mark_stream();
            let _close = CloseOnDrop(Arc::clone(&wire));
            // The lanes must hear of the link's end even if the caller stops waiting.
            let task = tokio::spawn(async move {
                let _open = streams.sockets.register(&wire);
                conn::serve(ws, wire.is_dialed(), None, lanes).await
            });
            task.await.unwrap_or_else(|_| stopped())
        })
    }
}

struct CloseOnDrop(Arc<Wire>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close(CloseCode::Normal, "the other side has ended the link");
    }
}
