//! Clients that send random strong operations over HTTP, and record their histories.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::model::{Answer, Grant, History, Op};
use crate::support::{JSON, Reply, try_send};

/// The search for a linearization takes exponential time, so the clients move on to a new key after this many calls.
const CALLS_PER_KEY: usize = 16;
/// They also move on once this many calls are in progress or have an unknown outcome.
const OPEN_PER_KEY: usize = 6;

/// A document and a lease with the same name, and what the clients have last seen of them.
#[derive(Default)]
pub(super) struct Key {
    pub(super) history: History,
    value: Option<u64>,
    fence: Option<u64>,
    /// The `ETag` of each value that a client has seen.
    tags: BTreeMap<u64, String>,
}

impl Key {
    fn is_full(&self) -> bool {
        let calls = self.history.calls();
        calls.len() >= CALLS_PER_KEY
            || calls.iter().filter(|(_, answer)| answer.is_none()).count() >= OPEN_PER_KEY
    }

    fn choose(&self, random: &mut fastrand::Rng) -> Op {
        let (old, new) = (self.value, random.u64(..1 << 53));
        match (random.u8(..10), self.fence) {
            (0..2, _) => Op::Read,
            (2..4, _) | (4, None) => Op::Write { old, new, fence: None },
            (4, fence) => Op::Write { old, new, fence },
            (5, Some(fence)) => Op::Renew { fence },
            (6 | 7, Some(fence)) => Op::Release { fence },
            (8, _) => Op::ReadLease,
            _ => Op::Acquire { holder: random.u64(..3) },
        }
    }
}

#[derive(Default)]
pub(super) struct Log {
    pub(super) members: Vec<SocketAddr>,
    pub(super) keys: Vec<Key>,
    /// How many calls have ended, with any outcome.
    pub(super) ended: usize,
    /// How many writes, renewals and releases have succeeded.
    pub(super) done: usize,
    pub(super) is_over: bool,
}

pub(super) async fn run(log: Arc<Mutex<Log>>, mut random: fastrand::Rng) {
    loop {
        let (member, key, op) = {
            let mut log = log.lock().unwrap();
            if log.is_over {
                return;
            }
            if log.keys.last().is_none_or(Key::is_full) {
                log.keys.push(Key::default());
            }
            let key = log.keys.len() - 1;
            (*random.choice(&log.members).unwrap(), key, log.keys[key].choose(&mut random))
        };
        let pause = if call(&log, member, key, op).await { 10 } else { 200 };
        tokio::time::sleep(Duration::from_millis(random.u64(..pause))).await;
    }
}

/// Makes a call and records it. Returns whether its outcome is known.
pub(super) async fn call(log: &Mutex<Log>, member: SocketAddr, key: usize, op: Op) -> bool {
    let (number, tag) = {
        let key = &mut log.lock().unwrap().keys[key];
        let tag = match op {
            Op::Write { old: Some(old), .. } => Some(key.tags[&old].clone()),
            _ => None,
        };
        (key.history.call(op), tag)
    };
    let condition = tag.map_or("if-none-match: *".to_owned(), |tag| format!("if-match: {tag}"));
    let (line, body) = request(&format!("keys/{key}"), op);
    let headers = ["accept: application/json", JSON, &condition];
    let reply = try_send(member, &line, &headers[..if body.is_empty() { 1 } else { 3 }], body).await;

    let mut log = log.lock().unwrap();
    log.ended += 1;
    let Some(reply) = reply.ok().filter(|reply| reply.status < 500) else { return false };
    let answer = interpret(op, &reply);
    log.done += usize::from(answer == Answer::Done);
    let key = &mut log.keys[key];
    key.history.answer(number, answer);
    match (op, answer) {
        (_, Answer::Value(Some(value))) | (Op::Write { new: value, .. }, Answer::Done) => {
            let tag = key.tags.entry(value).or_insert_with(|| reply.header("etag").to_owned());
            assert_eq!(tag, reply.header("etag"), "one version has two tags");
            key.value = Some(value);
        }
        (_, Answer::Lease(Some(grant))) => key.fence = Some(grant.fence),
        _ => {}
    }
    true
}

fn request(name: &str, op: Op) -> (String, String) {
    let lease = format!("/v1/lease/{name}");
    let line = match op {
        Op::Write { new, fence, .. } => {
            let fence = fence.map(|fence| format!("&lease={name}&fence={fence}")).unwrap_or_default();
            return (format!("PUT {name}?wait=1{fence}"), format!(r#"{{"value":{new}}}"#));
        }
        Op::Read => format!("GET {name}?wait=1&consistency=linearizable"),
        Op::Acquire { holder } => format!("POST {lease}?holder={holder}&ttl=86400"),
        Op::Renew { fence } => format!("PUT {lease}?fence={fence}&ttl=86400"),
        Op::Release { fence } => format!("DELETE {lease}?fence={fence}"),
        Op::ReadLease => format!("GET {lease}"),
    };
    (line, String::new())
}

fn interpret(op: Op, reply: &Reply) -> Answer {
    let body = reply.json();
    match (op, reply.status) {
        (Op::Read, 200) => Answer::Value(Some(body["value"].as_u64().unwrap())),
        (Op::Read, 404) => Answer::Value(None),
        (Op::Acquire { .. }, 200 | 409) | (Op::ReadLease, 200) => {
            let holder = body["holder"].as_str().unwrap().parse().unwrap();
            Answer::Lease(Some(Grant { holder, fence: body["fence"].as_u64().unwrap() }))
        }
        (Op::ReadLease, 404) => Answer::Lease(None),
        (Op::Write { .. }, 200 | 201) | (Op::Renew { .. } | Op::Release { .. }, 200) => Answer::Done,
        (Op::Write { .. }, 412) | (Op::Renew { .. } | Op::Release { .. }, 409) => Answer::Refused,
        _ => panic!("{op:?} got {} {body}", reply.status),
    }
}
