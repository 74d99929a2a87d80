//! [`Link`]: the two connections to one server, of which one publishes and the other subscribes.
//!
//! Callers append commands to a buffer, and a task writes all that has gathered at once. A server answers in order, so
//! the reply to a `PING` confirms the subscriptions before it. Any surprise ends the link, and a new one takes its place.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redis::{Cmd, Value};
use tokio::sync::{Notify, watch};

use super::Listener;
use super::connection::{Commands, Connection, Fault, Replies, refuse_replica};
use super::layout::Verbs;
use super::traffic::{Amount, Traffic};

/// How many bytes of messages may wait for one server. Further messages are dropped.
const MAX_QUEUED_BYTES: usize = 16 << 20;
const PING_EVERY: Duration = Duration::from_secs(1);
/// After how many pings without any reply a connection is given up.
const MAX_UNANSWERED_PINGS: u8 = 3;

/// Ends when a server has confirmed a batch of subscriptions, or its link is gone.
#[derive(Clone, Debug)]
pub(super) struct Confirmation(watch::Receiver<()>);

impl Confirmation {
    pub(super) async fn wait(mut self) {
        // Nothing is ever sent: the sender is dropped.
        let _ = self.0.changed().await;
    }
}

#[derive(Debug)]
pub(super) struct Link {
    verbs: &'static Verbs,
    traffic: Arc<Traffic>,
    publisher: Side<Messages>,
    subscriber: Side<Requests>,
}

/// The state of one connection.
#[derive(Debug, Default)]
struct Side<T> {
    queue: Mutex<T>,
    has_work: Notify,
    unanswered_pings: AtomicU8,
}

impl<T> Side<T> {
    fn queue(&self) -> MutexGuard<'_, T> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(&mut self.queue());
        self.has_work.notify_one();
        result
    }

    async fn next_reply(&self, replies: &mut Replies) -> Result<Value, Fault> {
        let reply = replies.next().await?;
        self.unanswered_pings.store(0, Ordering::Relaxed);
        if let Value::ServerError(error) = reply { Err(error.into()) } else { Ok(reply) }
    }
}

#[derive(Debug, Default)]
struct Messages {
    packed: Vec<u8>,
    amount: Amount,
}

#[derive(Debug, Default)]
struct Requests {
    packed: Vec<u8>,
    /// Stands for the commands in `packed`.
    unsent: Option<watch::Sender<()>>,
    /// One for each `PING` that has no reply yet.
    unconfirmed: VecDeque<watch::Sender<()>>,
    /// How many requests to unsubscribe have no reply yet.
    leaving: usize,
}

impl Requests {
    fn confirmation(&mut self) -> Confirmation {
        Confirmation(self.unsent.get_or_insert_with(|| watch::Sender::new(())).subscribe())
    }

    /// Takes the commands that are due, followed by a `PING` if anybody waits for them.
    fn take(&mut self) -> Vec<u8> {
        if let Some(batch) = self.unsent.take() {
            redis::cmd("PING").write_packed_command(&mut self.packed);
            self.unconfirmed.push_back(batch);
        }
        std::mem::take(&mut self.packed)
    }
}

impl Link {
    pub(super) fn new(verbs: &'static Verbs, traffic: Arc<Traffic>) -> Self {
        Link { verbs, traffic, publisher: Side::default(), subscriber: Side::default() }
    }

    pub(super) fn publish(&self, channel: &str, message: &[u8]) {
        let mut command =
            redis::Cmd::with_capacity(3, self.verbs.publish.len() + channel.len() + message.len());
        command.arg(self.verbs.publish).arg(channel).arg(message);
        self.publisher.change(|queue| {
            if queue.packed.len() + message.len() > MAX_QUEUED_BYTES {
                self.traffic.dropped.add(Amount::of(message));
            } else {
                command.write_packed_command(&mut queue.packed);
                queue.amount += Amount::of(message);
            }
        });
    }

    /// Each channel has a command of its own, because a cluster refuses one that spans slots.
    pub(super) fn subscribe(&self, channel: &str) -> Confirmation {
        self.subscriber.change(|queue| {
            redis::cmd(self.verbs.subscribe).arg(channel).write_packed_command(&mut queue.packed);
            queue.confirmation()
        })
    }

    pub(super) fn unsubscribe(&self, channel: &str) {
        self.subscriber.change(|queue| {
            redis::cmd(self.verbs.unsubscribe).arg(channel).write_packed_command(&mut queue.packed);
            queue.leaving += 1;
        });
    }

    /// Confirms all subscriptions so far.
    pub(super) fn confirmation(&self) -> Confirmation {
        self.subscriber.change(Requests::confirmation)
    }

    /// Carries messages until something goes wrong.
    pub(super) async fn run(&self, connections: [Connection; 2], listener: &dyn Listener) -> Fault {
        let [mut publisher, mut subscriber] = connections;
        let heartbeat = publisher.heartbeat();
        let Err(fault) = tokio::select! {
            ended = self.send_messages(&mut publisher.commands) => ended,
            ended = self.read_receipts(&mut publisher.replies) => ended,
            ended = self.send_requests(&mut subscriber.commands) => ended,
            ended = self.read_messages(&mut subscriber.replies, listener) => ended,
            ended = self.keep_pinging(&heartbeat) => ended,
        };
        fault
    }

    async fn send_messages(&self, commands: &mut Commands) -> Result<Infallible, Fault> {
        loop {
            self.publisher.has_work.notified().await;
            let Messages { packed, amount } = std::mem::take(&mut *self.publisher.queue());
            self.traffic.published.add(amount);
            commands.send(&packed).await?;
        }
    }

    async fn read_receipts(&self, replies: &mut Replies) -> Result<Infallible, Fault> {
        loop {
            refuse_replica(&self.publisher.next_reply(replies).await?)?;
        }
    }

    async fn send_requests(&self, commands: &mut Commands) -> Result<Infallible, Fault> {
        loop {
            self.subscriber.has_work.notified().await;
            let packed = self.subscriber.queue().take();
            commands.send(&packed).await?;
        }
    }

    async fn read_messages(
        &self,
        replies: &mut Replies,
        listener: &dyn Listener,
    ) -> Result<Infallible, Fault> {
        loop {
            let reply = self.subscriber.next_reply(replies).await?;
            let (kind, rest) = match (&reply, reply.as_sequence()) {
                (_, Some([Value::BulkString(kind), rest @ ..])) => (kind.as_slice(), rest),
                // This is the reply to a `PING` on a connection without subscriptions.
                (Value::SimpleString(_), _) => (b"pong".as_slice(), [].as_slice()),
                _ => continue,
            };
            match (kind, rest) {
                (b"message" | b"smessage", [_channel, Value::BulkString(message)]) => {
                    self.traffic.received.add(Amount::of(message));
                    listener.message(message);
                }
                (b"pong", _) => drop(self.subscriber.queue().unconfirmed.pop_front()),
                (b"unsubscribe" | b"sunsubscribe", _) => {
                    let mut queue = self.subscriber.queue();
                    let unasked = || Fault::temporary("channels have moved to another shard");
                    queue.leaving = queue.leaving.checked_sub(1).ok_or_else(unasked)?;
                }
                _ => {}
            }
        }
    }

    /// Counts pings and not seconds, so that a pause of this process does not look like a silent server.
    async fn keep_pinging(&self, heartbeat: &Cmd) -> Result<Infallible, Fault> {
        loop {
            tokio::time::sleep(PING_EVERY).await;
            for unanswered in [&self.publisher.unanswered_pings, &self.subscriber.unanswered_pings] {
                if unanswered.fetch_add(1, Ordering::Relaxed) >= MAX_UNANSWERED_PINGS {
                    return Err(Fault::temporary("the server does not answer pings"));
                }
            }
            self.publisher.change(|queue| heartbeat.write_packed_command(&mut queue.packed));
            self.confirmation();
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.traffic.dropped.add(self.publisher.queue().amount);
    }
}
