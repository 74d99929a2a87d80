//! The messages of Yjs providers: [`Message`] for y-websocket, and [`Hocuspocus`], which multiplexes many
//! documents on one connection.

use std::borrow::Cow;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::{ReplicaId, VersionVector};
use crdt_sync::MAX_CLIENTS;

use super::block;

/// How many messages and awareness states a frame may have together. Each takes dozens of bytes in memory, and
/// may take one in the frame.
const MAX_PARTS: usize = 1 << 17;

/// The awareness (presence) state of one client, such as its cursor position. It is sent to all other clients
/// and never stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Awareness {
    /// The Yjs client id.
    pub client: u64,
    /// A counter that increases with each state that the client publishes.
    pub clock: u64,
    /// The state as JSON, or `None` if the client has left.
    pub state: Option<String>,
}

impl Awareness {
    /// Returns the client's replica id, which is also the id under which its edits are recorded.
    pub fn replica(&self) -> ReplicaId {
        block::replica(self.client)
    }
}

/// A message of the y-websocket provider, which uses the `y-sync` and `y-awareness` protocols.
///
/// ```
/// use crdt::yjs::Message;
/// assert_eq!(Message::AskAwareness.to_bytes(), [3]);
/// assert_eq!(Message::read(&[3])?, [Message::AskAwareness]);
/// # Ok::<(), crdt::codec::DecodeError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Message<'a> {
    /// Sync step 1: the sender's state vector, which requests everything that it lacks.
    Ask(VersionVector),
    /// Sync step 2: an update with everything that the receiver lacks. A client considers itself synced once
    /// it has received the first one.
    Answer(Cow<'a, [u8]>),
    /// A document update.
    Update(Cow<'a, [u8]>),
    /// The awareness states of some clients.
    Awareness(Vec<Awareness>),
    /// A request for the awareness states of all clients.
    AskAwareness,
}

impl<'a> Message<'a> {
    /// Decodes the messages in a frame, usually just one. A message of an unknown type is ignored, along with
    /// the rest of the frame.
    ///
    /// # Errors
    /// Returns an error if a message is malformed, or if the frame has too many messages and clients.
    pub fn read(frame: &'a [u8]) -> Result<Vec<Self>, DecodeError> {
        let (mut r, mut messages) = (Reader::new(frame, &[]), Vec::new());
        let mut room = Budget { left: MAX_PARTS, what: "messages and clients in a frame" };
        let mut writers = Budget { left: MAX_CLIENTS, what: "clients in the state vectors of a frame" };
        while r.remaining() > 0 {
            room.take(1, &r)?;
            messages.push(match r.u64()? {
                0 => match r.u64()? {
                    0 => Message::Ask(version(r.bytes()?, &mut writers)?),
                    1 => Message::Answer(r.bytes()?.into()),
                    2 => Message::Update(r.bytes()?.into()),
                    _ => break,
                },
                1 => Message::Awareness(awareness(r.bytes()?, &mut room)?),
                3 => Message::AskAwareness,
                _ => break,
            });
        }
        Ok(messages)
    }

    /// Encodes the message as a frame of its own.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::new();
        match self {
            Message::Ask(version) => {
                let clients: Vec<(u64, u64)> =
                    version.iter().filter_map(|(id, clock)| Some((block::client(id)?, clock))).collect();
                let mut all = Writer::new();
                all.u64(clients.len() as u64);
                for (client, clock) in clients {
                    all.u64(client);
                    all.u64(clock);
                }
                w.raw(&[0, 0]);
                w.bytes(&all.into_body());
            }
            Message::Answer(update) => {
                w.raw(&[0, 1]);
                w.bytes(update);
            }
            Message::Update(update) => {
                w.raw(&[0, 2]);
                w.bytes(update);
            }
            Message::Awareness(all) => {
                let mut body = Writer::new();
                body.u64(all.len() as u64);
                for Awareness { client, clock, state } in all {
                    body.u64(*client);
                    body.u64(*clock);
                    body.str(state.as_deref().unwrap_or("null"));
                }
                w.u8(1);
                w.bytes(&body.into_body());
            }
            Message::AskAwareness => w.u8(3),
        }
        w.into_body()
    }
}

/// A frame of the Hocuspocus provider. One connection can carry many documents, so each frame names its
/// document.
///
/// ```
/// use crdt::yjs::{Hocuspocus, Message};
/// let (name, said) = Hocuspocus::read(b"\x05notes\x03")?;
/// assert_eq!((name, said), (&b"notes"[..], Hocuspocus::Messages(&[3])));
/// assert_eq!(Message::read(&[3])?, [Message::AskAwareness]);
/// # Ok::<(), crdt::codec::DecodeError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Hocuspocus<'a> {
    /// The client asks to open the document, and presents this access token.
    Token(&'a [u8]),
    /// The client has closed the document.
    Close,
    /// A stateless message, which is meant for server extensions.
    Stateless,
    /// Sync or awareness messages. Decode them with [`Message::read`].
    Messages(&'a [u8]),
}

impl<'a> Hocuspocus<'a> {
    /// Decodes a frame into the name of its document, exactly as the client wrote it, and its content.
    ///
    /// # Errors
    /// Returns an error if the document name or the token is truncated.
    pub fn read(frame: &'a [u8]) -> Result<(&'a [u8], Self), DecodeError> {
        let mut r = Reader::new(frame, &[]);
        let name = r.bytes()?;
        let said = r.raw(r.remaining())?;
        let said = match said {
            // Its kind, and that it is a token.
            [2, rest @ ..] => {
                let mut r = Reader::new(rest, &[]);
                r.u64()?;
                Hocuspocus::Token(r.bytes()?)
            }
            [5, ..] => Hocuspocus::Stateless,
            [7, ..] => Hocuspocus::Close,
            messages => Hocuspocus::Messages(messages),
        };
        Ok((name, said))
    }
}

/// How many parts of one kind a frame may still have.
struct Budget {
    left: usize,
    what: &'static str,
}

impl Budget {
    fn take(&mut self, parts: usize, r: &Reader<'_>) -> Result<usize, DecodeError> {
        self.left = self.left.checked_sub(parts).ok_or_else(|| r.limit(self.what))?;
        Ok(parts)
    }
}

/// What a state vector of Yjs says.
fn version(bytes: &[u8], room: &mut Budget) -> Result<VersionVector, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let entry = |r: &mut Reader<'_>| Ok((block::read_client(r)?, block::read_clock(r)?));
    let clients = room.take(r.count(2)?, &r)?;
    let mut all = (0..clients).map(|_| entry(&mut r)).collect::<Result<Vec<_>, DecodeError>>()?;
    r.end()?;
    all.sort_unstable();
    let mut version = VersionVector::new();
    for (client, clock) in all {
        version.advance(client, clock);
    }
    Ok(version)
}

fn awareness(bytes: &[u8], room: &mut Budget) -> Result<Vec<Awareness>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let one = |r: &mut Reader<'_>| {
        let (client, clock, state) = (r.u64()?, r.u64()?, r.str()?);
        Ok(Awareness { client, clock, state: (state != "null").then(|| state.to_owned()) })
    };
    let clients = room.take(r.count(3)?, &r)?;
    let all = (0..clients).map(|_| one(&mut r)).collect();
    r.end()?;
    all
}
