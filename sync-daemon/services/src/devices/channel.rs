//! The [`Request`]s that devices make of each other, and the [`Channel`] that carries them if the link cannot.
//!
//! A channel is a second connection to an [older](super::older) device. Its messages are framed like a [`Hello`].

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use futures_util::{TryStreamExt, stream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sync_daemon_engine::neighbours::Topic;
use sync_daemon_engine::streams::ByteStream;
use tokio::sync::{mpsc, oneshot};

use super::hello::{self, Hello};
use super::key::DeviceId;
use crate::auth::revocations::{Entry, MAX_BYTES};

/// A request on a link. One to join holds the secret of a ticket.
pub(super) const REQUEST: Topic<Request, Value> = Topic::secret("device");
/// How many messages may wait to be sent, and how many are handled at once.
const MAX_IN_FLIGHT: usize = 16;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Request {
    Ping,
    /// The sender's whole list, which also has its rechecks. It is sent only on a channel.
    Revocations(Vec<Entry>),
    /// Asks for the state of these documents, there and on further devices that are not `visited`.
    Compare {
        docs: Vec<String>,
        visited: Vec<DeviceId>,
        within: Duration,
    },
    /// Asks which documents the receiver syncs with this third device.
    Relayed(DeviceId),
    /// Says that the answers to `Relayed` may have changed.
    Changed,
    /// Redeems a ticket whose maker cannot be dialed.
    Join(Box<Hello>),
}

/// An answer has the number of its request.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Message {
    Request(u64, Value),
    Answer(u64, Value),
}

pub(super) struct Channel {
    outgoing: mpsc::Sender<Message>,
    next_number: AtomicU64,
    waiting: Mutex<SortedMap<u64, oneshot::Sender<Value>>>,
}

impl Channel {
    /// Returns a channel, and the queue that must be passed to [`run`](Self::run).
    pub(super) fn new() -> (Channel, mpsc::Receiver<Message>) {
        let (outgoing, queue) = mpsc::channel(MAX_IN_FLIGHT);
        (Channel { outgoing, next_number: AtomicU64::new(0), waiting: Mutex::default() }, queue)
    }

    fn waiting(&self) -> MutexGuard<'_, SortedMap<u64, oneshot::Sender<Value>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_open(&self) -> bool {
        !self.outgoing.is_closed()
    }

    pub(super) async fn ask<T: DeserializeOwned>(&self, request: Request, within: Duration) -> io::Result<T> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        // A caller that has given up leaves its entry behind.
        self.waiting().retain(|_, sender| !sender.is_closed());
        self.waiting().insert(number, sender);
        let exchange = async {
            self.send(Message::Request(number, serde_json::to_value(request)?)).await?;
            tokio::select! {
                biased;
                Ok(answer) = answer => Ok(serde_json::from_value(answer)?),
                () = self.outgoing.closed() => Err(closed()),
            }
        };
        tokio::time::timeout(within, exchange).await?
    }

    async fn send(&self, message: Message) -> io::Result<()> {
        self.outgoing.send(message).await.map_err(|_| closed())
    }

    /// Carries messages until the connection fails, or `answer` does.
    pub(super) async fn run<F: Future<Output = io::Result<Value>>>(
        &self,
        stream: impl ByteStream,
        mut queue: mpsc::Receiver<Message>,
        answer: impl Fn(Request) -> F,
    ) -> io::Result<()> {
        let (reader, mut writer) = tokio::io::split(stream);
        let writing = async {
            while let Some(message) = queue.recv().await {
                hello::send(&mut writer, &message).await?;
            }
            Ok(())
        };
        let incoming = stream::try_unfold(reader, |mut reader| async move {
            let message: Message = hello::receive(&mut reader, MAX_BYTES).await?;
            io::Result::Ok(Some((message, reader)))
        });
        let reading =
            incoming.try_for_each_concurrent(MAX_IN_FLIGHT, |message| self.receive(message, &answer));
        tokio::select! {
            biased;
            result = writing => result,
            result = reading => result,
        }
    }

    async fn receive<F: Future<Output = io::Result<Value>>>(
        &self,
        message: Message,
        answer: &impl Fn(Request) -> F,
    ) -> io::Result<()> {
        match message {
            Message::Request(number, request) => {
                let value = match serde_json::from_value(request) {
                    Ok(request) => answer(request).await?,
                    // A later release may have more kinds of requests.
                    Err(_) => Value::Null,
                };
                self.send(Message::Answer(number, value)).await
            }
            Message::Answer(number, value) => {
                if let Some(sender) = self.waiting().remove(&number) {
                    let _ = sender.send(value);
                }
                Ok(())
            }
        }
    }
}

fn closed() -> io::Error {
    io::Error::other("the connection has ended")
}
