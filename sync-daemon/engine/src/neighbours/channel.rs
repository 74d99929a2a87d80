//! [`Channel`]: carries the questions and answers of one link, between the messages of its lanes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use crdt::internal::sorted::SortedMap;
use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join};
use futures_util::stream::FuturesUnordered;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

use super::message::Message;
use crate::net::budget::{Budget, Permit};
use crate::wire::{LAST_PART, MORE_PARTS, Wire};

/// The longest message. The longest list of revocations fits.
const MAX_BYTES: usize = 17 << 20;
/// How many questions of one neighbour are worked on at a time, and how many more may wait.
const MAX_ANSWERING: usize = 64;
const MAX_WAITING: usize = 1024;
/// The memory for the incoming messages of all links.
static INCOMING: Budget = Budget::new(16 * MAX_BYTES);

/// Why a question has got no answer.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AskError {
    /// The link is [bare](super::Neighbour::is_bare).
    #[error("its link carries only documents; let proxies pass on the headers that start with sync-")]
    Bare,
    /// The link has ended.
    #[error("the link to it has ended")]
    Ended,
    /// The neighbour has refused, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The question or its answer exceeds the limit.
    #[error("the message is longer than {MAX_BYTES} bytes")]
    TooLong,
    /// The answer is not what the topic calls for.
    #[error("its answer is not valid: {0}")]
    Invalid(#[from] serde_json::Error),
}

/// Yields an answer as JSON, or the reason why there is none.
pub(super) type Answering = BoxFuture<'static, Result<Vec<u8>, String>>;

struct Outgoing {
    bytes: Vec<u8>,
    is_secret: bool,
}

struct Question {
    number: u64,
    topic: String,
    body: Bytes,
    memory: Permit,
}

/// The part of a channel that writes messages and answers questions.
pub(crate) struct Channel {
    asker: Arc<Asker>,
    outgoing: mpsc::Receiver<Outgoing>,
    questions: mpsc::Receiver<Question>,
}

impl Channel {
    pub(crate) fn new() -> (Channel, Inbox) {
        let (outgoing_sender, outgoing) = mpsc::channel(1);
        let (question_sender, questions) = mpsc::channel(MAX_WAITING);
        let asker =
            Arc::new(Asker { outgoing: outgoing_sender, next: AtomicU64::new(0), open: Mutex::default() });
        let inbox = Inbox {
            asker: Arc::clone(&asker),
            questions: question_sender,
            parts: Vec::new(),
            memory: INCOMING.permit(),
        };
        (Channel { asker, outgoing, questions }, inbox)
    }

    pub(super) fn asker(&self) -> Arc<Asker> {
        Arc::clone(&self.asker)
    }

    /// Serves the channel until this is dropped. `answer` takes a topic and a question.
    pub(super) async fn run(self, wire: &Wire, answer: impl Fn(String, Bytes) -> Answering) {
        let Channel { asker, mut outgoing, mut questions } = self;
        let writing = async {
            while let Some(message) = outgoing.recv().await {
                wire.send_in_parts(&message.bytes, message.is_secret).await;
            }
        };
        let answering = async {
            let mut replies = FuturesUnordered::new();
            loop {
                tokio::select! {
                    biased;
                    Some(()) = replies.next() => {}
                    Some(question) = questions.recv(), if replies.len() < MAX_ANSWERING => {
                        let Question { number, topic, body, memory } = question;
                        replies.push(asker.reply(number, answer(topic, body), memory));
                    }
                    else => return,
                }
            }
        };
        join(writing, answering).await;
    }
}

type OpenQuestions = SortedMap<u64, oneshot::Sender<Result<Bytes, String>>>;

/// The part of a channel that matches answers with their questions.
pub(super) struct Asker {
    outgoing: mpsc::Sender<Outgoing>,
    next: AtomicU64,
    open: Mutex<OpenQuestions>,
}

impl Asker {
    pub(super) fn ask(
        &self,
        topic: &'static str,
        body: Vec<u8>,
        is_secret: bool,
    ) -> BoxFuture<'_, Result<Bytes, AskError>> {
        Box::pin(async move {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let (sender, answer) = oneshot::channel();
            // A caller that has given up leaves its entry behind.
            self.open().retain(|_, sender| !sender.is_closed());
            self.open().insert(number, sender);
            self.send(Message::Question { number, topic: topic.to_owned(), body: body.into() }, is_secret)
                .await?;
            tokio::select! {
                biased;
                Ok(answer) = answer => answer.map_err(AskError::Refused),
                () = self.outgoing.closed() => Err(AskError::Ended),
            }
        })
    }

    async fn reply(&self, number: u64, answering: Answering, _memory: Permit) {
        let result = answering.await;
        let sent = self.send(Message::Answer { number, result: result.map(Bytes::from) }, false).await;
        if let Err(error @ AskError::TooLong) = sent {
            let _ = self.send(Message::Answer { number, result: Err(error.to_string()) }, false).await;
        }
    }

    async fn send(&self, message: Message, is_secret: bool) -> Result<(), AskError> {
        let bytes = message.encode();
        if bytes.len() > MAX_BYTES {
            return Err(AskError::TooLong);
        }
        self.outgoing.send(Outgoing { bytes, is_secret }).await.map_err(|_| AskError::Ended)
    }

    fn open(&self) -> MutexGuard<'_, OpenQuestions> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The part of a channel that puts incoming messages together. It never waits, because that would stop the whole link.
pub(crate) struct Inbox {
    asker: Arc<Asker>,
    questions: mpsc::Sender<Question>,
    parts: Vec<u8>,
    memory: Permit,
}

impl Inbox {
    /// Takes a WebSocket message if it belongs to the channel, and returns whether it does. An error ends the link.
    pub(crate) fn receive(&mut self, message: &[u8]) -> Result<bool, String> {
        let Some((last @ (&LAST_PART | &MORE_PARTS), part)) = message.split_last() else { return Ok(false) };
        let length = self.parts.len() + part.len();
        if length > MAX_BYTES {
            return Err(AskError::TooLong.to_string());
        }
        if !self.memory.resize(length) {
            return Err("the questions of all linked daemons take too much memory".to_owned());
        }
        self.parts.extend_from_slice(part);
        if *last == LAST_PART {
            self.deliver()?;
        }
        Ok(true)
    }

    fn deliver(&mut self) -> Result<(), &'static str> {
        let bytes = std::mem::take(&mut self.parts);
        let memory = std::mem::replace(&mut self.memory, INCOMING.permit());
        match Message::decode(bytes.into()).ok_or("a question or an answer is malformed")? {
            Message::Question { number, topic, body } => {
                let queued = self.questions.try_send(Question { number, topic, body, memory });
                // The queue is closed while a link that is ending reads its last edits.
                if matches!(queued, Err(mpsc::error::TrySendError::Full(_))) {
                    return Err("too many questions are waiting for their answers");
                }
            }
            Message::Answer { number, result } => {
                if let Some(sender) = self.asker.open().remove(&number) {
                    let _ = sender.send(result);
                }
            }
        }
        Ok(())
    }
}
