//! [`Neighbour`]: a handle to the daemon at the other end of one link.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{Interest, LinkId, PeerInfo};
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::channel::{AskError, Asker};
use super::message::Topic;
use crate::access::Granted;
use crate::wire::Wire;

/// A linked daemon. A handle keeps the socket open, so drop it once the link has [ended](Self::ended).
#[derive(Clone)]
pub struct Neighbour {
    link: LinkId,
    peer: Arc<PeerInfo>,
    wire: Arc<Wire>,
    asker: Option<Arc<Asker>>,
    /// Closed when the link ends.
    alive: watch::Receiver<()>,
}

impl fmt::Debug for Neighbour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.peer.fmt(f)
    }
}

impl Neighbour {
    pub(super) fn new(
        link: LinkId,
        peer: Arc<PeerInfo>,
        wire: Arc<Wire>,
        asker: Option<Arc<Asker>>,
        alive: watch::Receiver<()>,
    ) -> Self {
        Neighbour { link, peer, wire, asker, alive }
    }

    pub(crate) fn wire(&self) -> &Wire {
        &self.wire
    }

    /// The id of the link, which no later one has.
    pub fn link(&self) -> LinkId {
        self.link
    }

    /// The id, name and address with which the daemon has introduced itself.
    pub fn peer(&self) -> &PeerInfo {
        &self.peer
    }

    /// What the daemon may do here. One that this daemon has dialed by its URL may do everything.
    pub fn granted(&self) -> &Granted {
        self.wire.granted()
    }

    /// Whether the daemon may change every document here.
    pub fn is_fully_trusted(&self) -> bool {
        self.granted().is_admin() || self.granted().access().write.includes_all(&Interest::everything())
    }

    /// Whether this side has opened the connection.
    pub fn is_dialed(&self) -> bool {
        self.wire.is_dialed()
    }

    /// The URL of the dialed peer that has led to this link, without its query.
    pub fn url(&self) -> Option<&str> {
        self.wire.meter().url()
    }

    /// Its device id, if it is a paired device.
    pub fn device(&self) -> Option<&str> {
        self.wire.meter().device()
    }

    /// Whether the link runs over the app's own transport.
    pub fn is_app_stream(&self) -> bool {
        self.wire.meter().is_stream() && self.device().is_none()
    }

    /// The round trip of the line; zero until it has been measured.
    pub fn round_trip(&self) -> Duration {
        self.wire.round_trip()
    }

    /// Whether the link carries no questions, because one side has not greeted the other as a daemon. The other end may be a
    /// bare `Node`, or a proxy may have stripped the headers.
    pub fn is_bare(&self) -> bool {
        self.asker.is_none()
    }

    /// Sends a question, and waits for its answer as long as the link lasts. Cancel safe.
    pub async fn ask<Q, A>(&self, topic: Topic<Q, A>, question: &Q) -> Result<A, AskError>
    where
        Q: Serialize,
        A: DeserializeOwned,
    {
        let asker = self.asker.as_ref().ok_or(AskError::Bare)?;
        let question = serde_json::to_vec(question)?;
        let answer = asker.ask(topic.name(), question, topic.is_secret()).await?;
        Ok(serde_json::from_slice(&answer)?)
    }

    /// Ends the link, once the daemon has read what was sent. Whoever has dialed it may dial again.
    pub fn disconnect(&self, reason: &str) {
        self.wire.leave(CloseCode::Normal, reason);
    }

    /// Whether either side has ended the link on purpose, and not by stopping, crashing or losing its line.
    pub fn has_parted(&self) -> bool {
        self.wire.has_parted()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.alive.has_changed().is_err()
    }

    /// Waits until the link has ended.
    pub async fn ended(&self) {
        let mut alive = self.alive.clone();
        while alive.changed().await.is_ok() {}
    }

    pub(super) async fn while_linked(self, task: BoxFuture<'static, ()>) {
        tokio::select! {
            biased;
            () = self.ended() => {}
            () = task => {}
        }
    }
}
