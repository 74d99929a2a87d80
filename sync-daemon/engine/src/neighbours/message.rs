//! The questions and answers on a link. Each is a line such as `ask 7 status`, followed by JSON.

use std::marker::PhantomData;

use bytes::Bytes;

const MAX_HEAD: usize = 100;
/// How many characters of a neighbour's refusal are kept.
const MAX_REASON: usize = 500;

/// A kind of question `Q`, whose answer is an `A`.
pub struct Topic<Q, A> {
    name: &'static str,
    is_secret: bool,
    types: PhantomData<fn(Q) -> A>,
}

impl<Q, A> Topic<Q, A> {
    /// The name is part of the protocol, and has no spaces.
    pub const fn new(name: &'static str) -> Self {
        Topic { name, is_secret: false, types: PhantomData }
    }

    /// A topic whose questions hold a credential, and so are never compressed together with documents.
    pub const fn secret(name: &'static str) -> Self {
        Topic { name, is_secret: true, types: PhantomData }
    }

    pub(super) fn name(&self) -> &'static str {
        self.name
    }

    pub(super) fn is_secret(&self) -> bool {
        self.is_secret
    }
}

/// An answer has the number of its question.
#[derive(Debug, PartialEq)]
pub(super) enum Message {
    Question { number: u64, topic: String, body: Bytes },
    Answer { number: u64, result: Result<Bytes, String> },
}

impl Message {
    pub(super) fn encode(&self) -> Vec<u8> {
        let (head, body) = match self {
            Message::Question { number, topic, body } => (format!("ask {number} {topic}\n"), &body[..]),
            Message::Answer { number, result: Ok(body) } => (format!("ok {number}\n"), &body[..]),
            Message::Answer { number, result: Err(reason) } => (format!("no {number}\n"), reason.as_bytes()),
        };
        [head.as_bytes(), body].concat()
    }

    pub(super) fn decode(mut bytes: Bytes) -> Option<Message> {
        let line_end = bytes.iter().take(MAX_HEAD).position(|byte| *byte == b'\n')?;
        let body = bytes.split_off(line_end + 1);
        let mut words = std::str::from_utf8(&bytes).ok()?.split_ascii_whitespace();
        let kind = words.next()?;
        let number = words.next()?.parse().ok()?;
        match kind {
            "ask" => Some(Message::Question { number, topic: words.next()?.to_owned(), body }),
            "ok" => Some(Message::Answer { number, result: Ok(body) }),
            "no" => Some(Message::Answer { number, result: Err(printable(&body)) }),
            _ => None,
        }
    }
}

fn printable(reason: &[u8]) -> String {
    String::from_utf8_lossy(reason).chars().filter(|it| !it.is_control()).take(MAX_REASON).collect()
}
