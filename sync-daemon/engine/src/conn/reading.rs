//! Passes the messages of a link to their lanes, after granting the documents that they ask for.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use crdt::internal::sorted::SortedSet;
use crdt::sync::{Interest, Lane, LinkId};
use futures_util::FutureExt;
use sync_daemon_store::lanes::LANES;
use sync_daemon_store::throttle::warn_throttled;
use tokio_tungstenite::WebSocketStream;

use super::{End, Incoming, Pipe};
use crate::access::link::{LinkAccess, docs_in};
use crate::lane::Lanes;
use crate::lane::driver::{Command, Node};
use crate::neighbours::Inbox;
use crate::wire::{Refusal, Wire};

/// How many bytes of messages are read ahead to find further documents to ask about.
const MAX_AHEAD_BYTES: usize = 256 << 10;

type Next = Result<Option<Bytes>, End>;

/// Reads until the connection ends.
pub(super) async fn read(
    ws: WebSocketStream<Pipe>,
    link: LinkId,
    dialed: bool,
    wire: &Arc<Wire>,
    lanes: &Lanes,
    mut inbox: Option<Inbox>,
) -> End {
    // A lane learns of an accepted connection when the first message for it arrives.
    let mut open = [dialed; LANES];
    let mut queues = [const { None }; LANES];
    let at_start = LinkAccess::at_start(wire.granted());
    let mut growing = if at_start.can_grow() { vec![at_start; LANES] } else { Vec::new() };
    let mut incoming = Incoming::new(ws);
    let mut ahead = VecDeque::new();
    loop {
        let next = match ahead.pop_front() {
            Some(next) => next,
            None => incoming.next_message().await,
        };
        let mut bytes = match next {
            Ok(Some(bytes)) => bytes,
            Ok(None) => continue,
            Err(end) => return end,
        };
        if let Some(inbox) = &mut inbox
            && inbox.receive(&bytes)?
        {
            continue;
        }
        let number = Lane::split(&bytes).map_or(LANES, |(number, _)| number.into());
        let (Some(lane), Some(open), Some(queue)) =
            (lanes.get(number), open.get_mut(number), queues.get_mut(number))
        else {
            let reason = "a message has no valid lane number; Yjs and automerge-repo clients have other paths than /sync";
            warn_throttled!(reason, "refused a peer that does not speak the native protocol");
            return Err(reason.to_owned().into());
        };
        bytes.truncate(bytes.len() - 1);
        if !std::mem::replace(open, true) {
            let up = Command::LinkUp { link, dialed, wire: Arc::clone(wire) };
            if lane.send(up).await.is_err() {
                return Ok("stopped".to_owned());
            }
        }
        if let Some(access) = growing.get_mut(number) {
            let asked = Node::requests(&bytes);
            if !asked.names.is_empty() && wire.granted().has_arbiter() && ahead.is_empty() {
                // An app that opens many documents sends many messages, and each would wait for a call of its own.
                ahead = arrived(&mut incoming, bytes.len());
                let later = ahead.iter().flatten().flatten().filter_map(|message| Lane::split(message));
                let mut docs = SortedSet::from_iter(docs_in(&asked));
                later.for_each(|(_, frames)| docs.extend(docs_in(&Node::requests(frames))));
                wire.granted().decide(&docs).await?;
            }
            let lane = Lane { number: number as u8, of: Lane::COUNT };
            if asked != Interest::default() && access.grow(wire.granted(), lane, &asked).await? {
                let wider = access.clone();
                lanes.run(number, move |driver, _| driver.widen(link, wider)).await?;
            }
        }
        // The permissions may have ended while the backend was asked.
        if !growing.is_empty() && wire.has_expired() {
            return Err(Refusal::expired(wire.granted()));
        } else if !lanes.deliver(number, link, bytes, queue.get_or_insert_default()).await {
            return Ok("stopped".to_owned());
        }
    }
}

/// The messages that are here already, after one of `size` bytes. Only the last may be long, because the connection
/// accounts for the memory of one message at a time.
fn arrived(incoming: &mut Incoming, mut size: usize) -> VecDeque<Next> {
    let mut messages = VecDeque::new();
    while size < MAX_AHEAD_BYTES
        && let Some(next) = incoming.next_message().now_or_never()
    {
        size = match &next {
            Ok(Some(message)) => size + message.len().max(size_of::<Next>()),
            Ok(None) | Err(_) => MAX_AHEAD_BYTES,
        };
        messages.push_back(next);
    }
    messages
}
