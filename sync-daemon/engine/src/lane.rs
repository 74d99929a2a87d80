//! Lanes: the shards of a peer. Documents are partitioned over lanes by the hash of their names, so that
//! cores work in parallel and a busy document delays only its own lane.
//!
//! A lane is a complete [`Node`](crdt::sync::Node) in its own task, the [`driver`], with its own documents,
//! links, gossip trees and timers. Lanes share the sockets, the store and the replica id, and hold shared
//! locks only briefly. Every peer computes the same lane for a name, so a lane talks only to the same lane of
//! other peers. A WebSocket message contains frames of one lane, and its last byte is the lane's number.
//!
//! The dialing side opens a lane on a connection only when it has something to send there. A client that
//! wants one document opens that document's lane, and lane 0, which carries the handshake.

pub mod driver;
pub(crate) mod names;
pub(crate) mod suspects;
pub mod waiters;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use crdt::sync::{Interest, Lane, LinkId, Millis};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::lanes::LANES;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::lane::driver::{Command, Driver, Work};
use crate::neighbours::Neighbours;

/// How many bytes of messages a lane may hold, from all connections together, from reading them until their content is with the
/// store. All lanes together hold at most 64 MiB, however many connections there are and however slow the disk is.
pub(crate) const MAX_INFLIGHT_BYTES: usize = 8 << 20;

/// How many bytes of messages from one connection may wait for a lane; a larger single message may wait too. Requests from others
/// then wait only for these, and not for everything that one connection sends.
const MAX_QUEUED_BYTES: usize = 32 << 10;

/// Deltas of at least this many bytes are applied outside their lane, as that may take milliseconds, or even seconds.
pub const OFFLOAD_BYTES: usize = 128 << 10;

/// Work on this many events is done outside their lane, however few bytes they take.
pub const OFFLOAD_EVENTS: u64 = 1 << 13;

/// The part of an interest that concerns one lane.
pub(crate) fn part(interest: &Interest, number: usize) -> Interest {
    Lane { number: number as u8, of: Lane::COUNT }.part(interest)
}

/// Handles to all lanes of a peer.
#[derive(Clone, Debug)]
pub struct Lanes(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    senders: Vec<mpsc::Sender<Command>>,
    /// For each lane, how many more bytes it can hold.
    room: Vec<Arc<Semaphore>>,
    next_link: AtomicU64,
    neighbours: Neighbours,
}

/// Limits how much of one connection waits for a lane.
#[derive(Debug)]
pub(crate) struct Queue(Arc<Semaphore>);

impl Default for Queue {
    fn default() -> Self {
        Queue(Arc::new(Semaphore::new(MAX_QUEUED_BYTES)))
    }
}

/// Handles to lanes that may have stopped.
#[derive(Clone, Debug)]
pub(crate) struct WeakLanes(Weak<Inner>);

impl Lanes {
    pub(crate) fn new(senders: Vec<mpsc::Sender<Command>>) -> Self {
        let room = senders.iter().map(|_| Arc::new(Semaphore::new(MAX_INFLIGHT_BYTES))).collect();
        Lanes(Arc::new(Inner {
            senders,
            room,
            next_link: AtomicU64::new(1),
            neighbours: Neighbours::default(),
        }))
    }

    /// Passes a message to a lane; `false` if the lane is gone. Waits while the lane holds too much, with connections taking
    /// turns, or while too much of this connection waits. The wait always ends, as a lane itself waits only for the disk, never
    /// for a connection or another lane.
    pub(crate) async fn deliver(&self, number: usize, link: LinkId, bytes: Bytes, queue: &Queue) -> bool {
        let (Some(lane), Some(room)) = (self.get(number), self.0.room.get(number)) else { return false };
        let [ahead, size] = [MAX_QUEUED_BYTES, MAX_INFLIGHT_BYTES].map(|most| bytes.len().min(most) as u32);
        let Ok(queued) = Arc::clone(&queue.0).acquire_many_owned(ahead).await else { return false };
        let Ok(inflight) = Arc::clone(room).acquire_many_owned(size).await else { return false };
        lane.send(Command::Message { link, bytes, inflight, queued }).await.is_ok()
    }

    /// How many more bytes a lane can hold.
    #[cfg(test)]
    pub(crate) fn room(&self, number: usize) -> usize {
        self.0.room.get(number).map_or(0, |room| room.available_permits())
    }

    /// The command queue of a lane; `None` if no lane has this number.
    pub fn get(&self, number: usize) -> Option<&mpsc::Sender<Command>> {
        self.0.senders.get(number)
    }

    /// The command queues, in the order of the lanes' numbers.
    pub fn all(&self) -> impl Iterator<Item = &mpsc::Sender<Command>> {
        self.0.senders.iter()
    }

    /// Sends a command to the lane with this number.
    pub(crate) fn send(&self, number: usize, command: Command) -> BoxFuture<'_, Result<(), PeerError>> {
        Box::pin(async move {
            self.get(number).ok_or(PeerError::Stopped)?.send(command).await.map_err(|_| PeerError::Stopped)
        })
    }

    /// Runs `work` in the driver of the lane with this number, between two of its inputs.
    pub(crate) fn run<R: Send + 'static>(
        &self,
        number: usize,
        work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
    ) -> impl Future<Output = Result<R, PeerError>> {
        // Boxing the work outside the future leaves one type of future for each `R`, and not for each caller.
        let (work, answer) = answered(work);
        self.request(number, work, answer)
    }

    async fn request<R>(
        &self,
        number: usize,
        work: Work,
        answer: oneshot::Receiver<R>,
    ) -> Result<R, PeerError> {
        self.send(number, Command::Run(work)).await?;
        answer.await.map_err(|_| PeerError::Stopped)
    }

    /// Runs `work` in the driver of each lane in turn.
    pub async fn with_each<R: Send + 'static>(
        &self,
        work: impl Fn(&mut Driver) -> R + Clone + Send + 'static,
    ) -> Result<Vec<R>, PeerError> {
        let mut results = Vec::new();
        for number in 0..LANES {
            let work = work.clone();
            results.push(self.run(number, move |driver, _| work(driver)).await?);
        }
        Ok(results)
    }

    /// The daemons among the links that all lanes share.
    pub fn neighbours(&self) -> &Neighbours {
        &self.0.neighbours
    }

    /// An id for a new connection, the same in all lanes.
    pub(crate) fn new_link(&self) -> LinkId {
        LinkId(self.0.next_link.fetch_add(1, Ordering::Relaxed))
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.all().all(mpsc::Sender::is_closed)
    }

    pub(crate) fn downgrade(&self) -> WeakLanes {
        WeakLanes(Arc::downgrade(&self.0))
    }
}

impl WeakLanes {
    pub(crate) fn upgrade(&self) -> Option<Lanes> {
        self.0.upgrade().map(Lanes)
    }
}

/// Work for a driver, and the receiver of its result.
pub(crate) fn answered<R: Send + 'static>(
    work: impl FnOnce(&mut Driver, Millis) -> R + Send + 'static,
) -> (Work, oneshot::Receiver<R>) {
    let (reply, answer) = oneshot::channel();
    (Box::new(move |driver: &mut Driver, now| drop(reply.send(work(driver, now)))), answer)
}

#[cfg(test)]
mod tests {
    use crdt::sync::DocId;
    use sync_daemon_store::lanes::lane;

    use super::*;

    /// Other implementations of the protocol must get the same numbers.
    #[test]
    fn the_lane_of_a_name_stays_and_all_lanes_are_used() {
        let of = |name: &str| lane(&name.parse().unwrap());
        assert_eq!(["a", "doc", "notes/shopping", "ü"].map(of), [0, 5, 2, 5]);
        let mut used = [0; LANES];
        (0..800).for_each(|n| used[usize::from(of(&format!("notes/{n}")))] += 1);
        assert!(used.iter().all(|n| (70..130).contains(n)), "{used:?}");
    }

    #[test]
    fn names_go_to_their_lane_and_prefixes_to_all() {
        let names: Vec<DocId> = ["a", "b", "c"].map(|name| name.parse().unwrap()).to_vec();
        let interest = Interest { prefixes: vec!["notes/".into()], names: names.clone() };
        let parts: Vec<Interest> = (0..LANES).map(|number| part(&interest, number)).collect();
        assert!(parts.iter().all(|part| part.prefixes == ["notes/"]));
        let mut all: Vec<DocId> = parts.into_iter().flat_map(|part| part.names).collect();
        all.sort_by(|a, b| a.as_str().cmp(b.as_str()));
        assert_eq!(all, names);
    }
}
