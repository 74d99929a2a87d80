//! Clients of Yjs servers, as cheap as possible: edits encoded by hand beforehand, and readers that only count.
//!
//! A y-websocket frame is a message of y-protocols, and a connection belongs to one room. Hocuspocus prefixes each message with
//! the document's name, so a connection can have many documents. It expects a token first, which may have any value.

use std::net::SocketAddr;

use anyhow::Context;
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use tokio_tungstenite::tungstenite::Message;

use crate::link::{self, Ws};
use crate::server::Kind;

/// The client id of the writer; every document is its own.
const CLIENT: u64 = 7;
const SYNC: u8 = 0;
const STEP_1: u8 = 0;
const STEP_2: u8 = 1;
const UPDATE: u8 = 2;
/// The Hocuspocus message with a token; its first number identifies it as such.
const AUTH: u8 = 2;
/// The Hocuspocus message that acknowledges an update.
const STATUS: u8 = 8;

fn number(out: &mut Vec<u8>, mut n: u64) {
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
}

fn string(out: &mut Vec<u8>, text: &[u8]) {
    number(out, text.len() as u64);
    out.extend_from_slice(text);
}

/// The update for characters typed after `k` others: version 1 of the Yjs encoding, one struct, no deletions.
fn update(client: u64, k: u64, characters: u64) -> Vec<u8> {
    let mut out = vec![1, 1];
    number(&mut out, client);
    number(&mut out, k);
    if k == 0 {
        out.extend([4, 1]); // a string, in a named root
        string(&mut out, b"t");
    } else {
        out.push(0x84); // a string, after a character
        number(&mut out, client);
        number(&mut out, k - 1);
    }
    string(&mut out, &vec![b'x'; characters as usize]);
    out.push(0);
    out
}

fn sync(name: Option<&str>, kind: u8, body: &[u8]) -> Bytes {
    let mut out = Vec::new();
    name.into_iter().for_each(|name| string(&mut out, name.as_bytes()));
    out.extend([SYNC, kind]);
    string(&mut out, body);
    out.into()
}

/// The message with edit `k` of a document, which is named if a connection has many.
pub fn edit(name: Option<&str>, k: u64) -> Bytes {
    typed(name, k, 1)
}

/// The message with this many characters typed one after another, following `k` others.
pub fn typed(name: Option<&str>, k: u64, characters: u64) -> Bytes {
    sync(name, UPDATE, &update(CLIENT, k, characters))
}

/// The message with everything that a client has typed without seeing others' edits.
pub fn written(name: Option<&str>, client: u64, characters: u64) -> Bytes {
    sync(name, UPDATE, &update(client, 0, characters))
}

/// Whether a Hocuspocus message acknowledges an update.
pub fn acknowledges(message: &[u8]) -> bool {
    let mut r = Parser(message);
    r.bytes().is_some() && r.byte() == Some(STATUS) && r.byte() == Some(1)
}

/// Waits until a Hocuspocus server acknowledges an update.
pub async fn until_acknowledged(ws: &mut Ws) -> anyhow::Result<()> {
    while !acknowledges(&ws.next().await.context("the server disconnected")??.into_data()) {}
    Ok(())
}

/// Requests a document. `held` says how much the sender has from each client.
pub async fn ask(ws: &mut Ws, name: Option<&str>, held: &[(u64, u64)]) -> anyhow::Result<()> {
    if let Some(name) = name {
        let mut auth = Vec::new();
        string(&mut auth, name.as_bytes());
        auth.extend([AUTH, 0]);
        string(&mut auth, b"token");
        string(&mut auth, b"4.0.0");
        ws.send(Message::Binary(auth.into())).await?;
    }
    let mut version = Vec::new();
    number(&mut version, held.len() as u64);
    for (client, clock) in held {
        number(&mut version, *client);
        number(&mut version, *clock);
    }
    Ok(ws.send(Message::Binary(sync(name, STEP_1, &version))).await?)
}

/// Opens a connection with a document; returns it with the document's number of edits. The document is that of the room, or named
/// if a connection has many.
pub async fn connect(
    kind: Kind,
    address: SocketAddr,
    name: Option<&str>,
    room: usize,
) -> anyhow::Result<(Ws, u64)> {
    let mut ws = link::dial(address, &kind.path(&room.to_string()), room).await?;
    let edits = open(&mut ws, name).await?;
    Ok((ws, edits))
}

/// The same, for the document with this number.
pub async fn connect_to(kind: Kind, address: SocketAddr, doc: usize) -> anyhow::Result<(Ws, u64)> {
    let name = kind.has_names().then(|| doc.to_string());
    connect(kind, address, name.as_deref(), doc).await
}

/// Creates documents that were typed from start to end.
pub async fn fill(kind: Kind, address: SocketAddr, docs: usize, events: u64) -> anyhow::Result<()> {
    for doc in 0..docs {
        let (mut writer, _) = connect_to(kind, address, doc).await?;
        let name = kind.has_names().then(|| doc.to_string());
        writer.send(Message::Binary(typed(name.as_deref(), 0, events))).await?;
        // Messages on a connection are processed in order, so the answer to this one means that everything was accepted.
        open(&mut writer, name.as_deref()).await?;
    }
    Ok(())
}

/// Opens a document, and waits until the server has sent its content; returns the number of edits.
pub async fn open(ws: &mut Ws, name: Option<&str>) -> anyhow::Result<u64> {
    ask(ws, name, &[]).await?;
    loop {
        let message = ws.next().await.context("the server disconnected")??;
        let Message::Binary(bytes) = message else { continue };
        let received = Received::read(&bytes, name.is_some());
        if let Some(received) = received.filter(|r| r.kind == STEP_2 && r.is_of(name)) {
            return received.edits();
        }
    }
}

/// The relevant part of a server's message.
struct Received<'a> {
    name: Option<&'a [u8]>,
    kind: u8,
    update: &'a [u8],
}

impl<'a> Received<'a> {
    /// `None` for messages without content.
    fn read(bytes: &'a [u8], named: bool) -> Option<Self> {
        let mut r = Parser(bytes);
        let name = if named { Some(r.bytes()?) } else { None };
        let (outer, kind) = (r.byte()?, r.byte()?);
        (outer == SYNC).then_some(Received { name, kind, update: r.bytes()? })
    }

    fn edits(&self) -> anyhow::Result<u64> {
        Ok(self.ends()?.last().map_or(0, |(_, end)| *end))
    }

    /// The clock that it reaches for each client.
    fn ends(&self) -> anyhow::Result<Vec<(u64, u64)>> {
        Parser(self.update).ends().context("an update that was not written by this program")
    }

    fn is_of(&self, name: Option<&str>) -> bool {
        self.name == name.map(str::as_bytes)
    }
}

/// The document's name, empty if it has none, and its number of edits after a message.
pub fn reaches(message: &[u8], named: bool) -> anyhow::Result<Option<(&str, u64)>> {
    let content = Received::read(message, named).filter(|r| r.kind == UPDATE || r.kind == STEP_2);
    let Some(received) = content else { return Ok(None) };
    let name = std::str::from_utf8(received.name.unwrap_or_default())?;
    Ok(Some((name, received.edits()?)))
}

/// The number of a client's edits in the document after a message.
pub fn reaches_of(message: &[u8], named: bool, client: u64) -> anyhow::Result<u64> {
    let content = Received::read(message, named).filter(|r| r.kind == UPDATE || r.kind == STEP_2);
    let ends = content.map_or(Ok(Vec::new()), |received| received.ends())?;
    Ok(ends.into_iter().find(|(of, _)| *of == client).map_or(0, |(_, end)| end))
}

struct Parser<'a>(&'a [u8]);

impl<'a> Parser<'a> {
    fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*first)
    }

    fn number(&mut self) -> Option<u64> {
        let mut n = 0;
        for shift in (0..63).step_by(7) {
            let byte = self.byte()?;
            n |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(n);
            }
        }
        None
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = usize::try_from(self.number()?).ok()?;
        let (bytes, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(bytes)
    }

    /// The clocks after the last characters of an update that consists of strings.
    fn ends(&mut self) -> Option<Vec<(u64, u64)>> {
        let mut ends = Vec::new();
        for _ in 0..self.number()? {
            let structs = self.number()?;
            let client = self.number()?;
            let mut end = self.number()?;
            for _ in 0..structs {
                let info = self.byte()?;
                for _ in 0..(info >> 7) + (info >> 6 & 1) {
                    self.number()?;
                    self.number()?;
                }
                if info & 0xc0 == 0 && self.number()? == 1 {
                    self.bytes()?;
                }
                end += if info & 0x1f == 4 { self.bytes()?.len() as u64 } else { return None };
            }
            ends.push((client, end));
        }
        Some(ends)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn updates_are_those_of_yjs() {
        assert_eq!(update(7, 0, 1), [1, 1, 7, 0, 4, 1, 1, b't', 1, b'x', 0]);
        assert_eq!(update(7, 1, 1), [1, 1, 7, 1, 0x84, 7, 0, 1, b'x', 0]);
        assert_eq!(reaches_of(&written(None, 8, 5), false, 8).unwrap(), 5);
        assert_eq!(reaches_of(&written(None, 8, 5), false, 7).unwrap(), 0);
        assert_eq!(reaches(&edit(Some("a"), 300), true).unwrap(), Some(("a", 301)));
        assert_eq!(reaches(&edit(None, 0), false).unwrap(), Some(("", 1)));
        assert_eq!(reaches(&[1, 0], false).unwrap(), None);
    }
}
