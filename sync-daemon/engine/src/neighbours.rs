//! [`Neighbours`]: the daemons that are linked to this one, and the questions that they ask each other on those links.
//!
//! It makes no difference who has dialed, or whether a neighbour is a paired device. A service [answers](Neighbours::answer)
//! the questions of its [`Topic`], and [asks](Neighbour::ask) its own.

mod channel;
mod message;
mod neighbour;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use crdt::internal::sorted::SortedMap;
use crdt::sync::LinkId;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::status::Status;
use crate::wire::Wire;
use channel::Answering;
pub use channel::AskError;
pub(crate) use channel::{Channel, Inbox};
pub use message::Topic;
pub use neighbour::Neighbour;

/// Turns a question into its answer, both as JSON.
type Handler = Arc<dyn Fn(Neighbour, Bytes) -> Answering + Send + Sync>;

/// The linked daemons. Two that dial each other have two links, and so appear twice. Clones share their state.
#[derive(Clone, Default)]
pub struct Neighbours {
    linked: watch::Sender<Linked>,
    handlers: watch::Sender<Handlers>,
}

#[derive(Default)]
struct Linked {
    all: SortedMap<LinkId, Neighbour>,
    /// The bytes of the links that have ended.
    bytes_in: u64,
    bytes_out: u64,
}

#[derive(Default)]
struct Handlers {
    by_topic: SortedMap<&'static str, Handler>,
    is_complete: bool,
}

/// Tells when a neighbour has come or gone.
pub struct Changes(watch::Receiver<Linked>);

impl Changes {
    /// Waits for a change since the last call. Cancel safe.
    pub async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

impl fmt::Debug for Neighbours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all()).finish()
    }
}

impl Neighbours {
    /// The daemons that are linked now, with the oldest link first.
    pub fn all(&self) -> Vec<Neighbour> {
        self.linked.borrow().all.values().cloned().collect()
    }

    /// Watches for changes from now on.
    pub fn changes(&self) -> Changes {
        Changes(self.linked.subscribe())
    }

    /// Runs a task for each present and future neighbour, until its link ends. It never returns.
    pub fn for_each<F>(&self, task: impl Fn(Neighbour) -> F + Send + 'static) -> BoxFuture<'static, ()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.clone().run_for_each(Box::new(move |neighbour| task(neighbour).boxed())).boxed()
    }

    async fn run_for_each(self, task: Box<dyn Fn(Neighbour) -> BoxFuture<'static, ()> + Send>) {
        let mut changes = self.changes();
        let mut started = SortedMap::new();
        let mut running = FuturesUnordered::new();
        loop {
            let linked = self.linked.borrow().all.clone();
            for (link, neighbour) in &linked {
                if !started.contains_key(link) {
                    running.push(neighbour.clone().while_linked(task(neighbour.clone())));
                }
            }
            started = linked;
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                () = changes.next() => {}
                Some(()) = running.next() => {}
            }
        }
    }

    /// Answers the questions of a topic. The handler must check what the neighbour is allowed, and its error goes to the
    /// neighbour. It is dropped if the link ends meanwhile.
    pub fn answer<Q, A, F>(
        &self,
        topic: Topic<Q, A>,
        handler: impl Fn(Neighbour, Q) -> F + Send + Sync + 'static,
    ) where
        Q: DeserializeOwned,
        A: Serialize,
        F: Future<Output = Result<A, String>> + Send + 'static,
    {
        let erased: Handler = Arc::new(move |neighbour, question| {
            let answering = serde_json::from_slice(&question).map(|question| handler(neighbour, question));
            Box::pin(async move {
                let answering = answering.map_err(|error| format!("the question is not valid: {error}"))?;
                serde_json::to_vec(&answering.await?).map_err(|error| error.to_string())
            })
        });
        self.handlers.send_modify(|handlers| drop(handlers.by_topic.insert(topic.name(), erased)));
    }

    /// Says that all services have their handlers. Links come up earlier than that, and their questions have waited.
    pub fn begin_answering(&self) {
        self.handlers.send_modify(|handlers| handlers.is_complete = true);
    }

    /// Drops the handlers, which hold handles of the peer and would keep it in memory.
    pub(crate) fn stop_answering(&self) {
        self.handlers.send_replace(Handlers::default());
    }

    async fn dispatch(self, from: Neighbour, topic: String, question: Bytes) -> Result<Vec<u8>, String> {
        // This holds the sender, so the channel cannot close.
        let _ = self.handlers.subscribe().wait_for(|handlers| handlers.is_complete).await;
        let handler = self.handlers.borrow().by_topic.get(topic.as_str()).cloned();
        let handler = handler.ok_or_else(|| format!("this daemon answers no questions about {topic:?}"))?;
        handler(from, question).await
    }

    /// Lists a link as soon as a daemon has introduced itself on it, and serves its channel, until this is dropped.
    pub(crate) async fn attend(
        &self,
        link: LinkId,
        wire: &Arc<Wire>,
        channel: Option<Channel>,
    ) -> Infallible {
        let peer = wire.until_daemon().await;
        // Most connections are clients, which should not pay for the memory of the rest.
        let serving = Box::pin(async move {
            let (alive, ended) = watch::channel(());
            let neighbour =
                Neighbour::new(link, peer, Arc::clone(wire), channel.as_ref().map(Channel::asker), ended);
            self.linked.send_modify(|linked| drop(linked.all.insert(link, neighbour.clone())));
            let _listing = Listing { neighbours: self, link, wire, _alive: alive };
            if let Some(channel) = channel {
                let neighbours = self.clone();
                let answer = move |topic, question| {
                    neighbours.clone().dispatch(neighbour.clone(), topic, question).boxed()
                };
                channel.run(wire, answer).await;
            }
            std::future::pending::<Infallible>().await
        });
        serving.await
    }

    /// Marks the links that carry no questions in the status of a daemon.
    pub(crate) fn mark_bare_links(&self, status: &mut Status) {
        let linked = self.linked.borrow();
        for link in &mut status.links {
            link.bare = linked.all.get(&LinkId(link.link)).is_some_and(Neighbour::is_bare);
        }
    }

    /// Adds the bytes of the sockets to a status. The lanes count only their own messages, before compression.
    pub(crate) fn count_bytes(&self, status: &mut Status) {
        let linked = self.linked.borrow();
        status.link_bytes_in = linked.bytes_in;
        status.link_bytes_out = linked.bytes_out;
        for neighbour in linked.all.values() {
            status.link_bytes_in += neighbour.wire().bytes_in();
            status.link_bytes_out += neighbour.wire().bytes_out();
        }
        for link in &mut status.links {
            if let Some(neighbour) = linked.all.get(&LinkId(link.link)) {
                link.traffic.bytes_in = neighbour.wire().bytes_in();
                link.traffic.bytes_out = neighbour.wire().bytes_out();
            }
        }
    }
}

/// Keeps a neighbour listed until it is dropped.
struct Listing<'a> {
    neighbours: &'a Neighbours,
    link: LinkId,
    wire: &'a Wire,
    _alive: watch::Sender<()>,
}

impl Drop for Listing<'_> {
    fn drop(&mut self) {
        self.neighbours.linked.send_modify(|linked| {
            linked.all.remove(&self.link);
            linked.bytes_in += self.wire.bytes_in();
            linked.bytes_out += self.wire.bytes_out();
        });
    }
}
