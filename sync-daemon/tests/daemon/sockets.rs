//! Plain WebSocket clients, for tests that look at single messages and close frames.
#![allow(unreachable_pub)]

use crdt::codec::Writer;
use futures_util::{SinkExt, StreamExt};
use sync_daemon::Peer;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use crate::support::{url, within};

/// A Yjs message that asks for the whole document.
pub const ASK: &[u8] = &[0, 0, 1, 0];
/// A Yjs update that writes `x` into the text `t`.
pub const WRITE: &[u8] = &[0, 2, 11, 1, 1, 7, 0, 4, 1, 1, b't', 1, b'x', 0];

/// A message of automerge-repo about the document `id`.
pub fn repo_message(kind: &str, sender: &str, id: &str, data: &[u8]) -> Vec<u8> {
    let mut message = minicbor::Encoder::new(Vec::new());
    message.map(4).unwrap().str("data").unwrap().bytes(data).unwrap();
    for text in ["type", kind, "senderId", sender, "documentId", id] {
        message.str(text).unwrap();
    }
    message.into_writer()
}

pub struct Socket(pub WebSocketStream<TcpStream>);

impl Socket {
    pub async fn connect(peer: &Peer, path: &str) -> Socket {
        let stream = TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
        Socket(tokio_tungstenite::client_async(url(peer) + path, stream).await.unwrap().0)
    }

    pub async fn send(&mut self, message: &[u8]) {
        self.0.send(Message::binary(message.to_vec())).await.unwrap();
    }

    /// The next binary message. The connection must stay open.
    pub async fn receive(&mut self) -> Vec<u8> {
        loop {
            match within("a message", self.0.next()).await {
                Some(Ok(Message::Binary(message))) => return message.into(),
                Some(Ok(Message::Ping(_))) => {}
                other => panic!("the connection ended: {other:?}"),
            }
        }
    }

    /// Skips messages until the close frame, and returns its code and reason.
    pub async fn closed(&mut self) -> (u16, String) {
        loop {
            match within("a close frame", self.0.next()).await {
                Some(Ok(Message::Close(Some(frame)))) => {
                    return (frame.code.into(), frame.reason.to_string());
                }
                Some(Ok(_)) => {}
                other => panic!("the connection ended without a close frame: {other:?}"),
            }
        }
    }

    /// Opens a room as the Hocuspocus provider does. Returns the granted scope, or the reason for the refusal.
    pub async fn open_room(&mut self, room: &str, token: &str) -> Result<String, String> {
        let (mut prefix, mut auth) = (Writer::new(), Writer::new());
        prefix.str(room);
        auth.raw(&[2, 0]);
        auth.str(token);
        let prefix = prefix.into_body();
        self.send(&[prefix.clone(), auth.into_body()].concat()).await;
        loop {
            if let Some([2, verdict, text @ ..]) = self.receive().await.strip_prefix(&*prefix) {
                let text = crdt::codec::Reader::new(text, &[]).str().unwrap().to_owned();
                return if *verdict == 2 { Ok(text) } else { Err(text) };
            }
        }
    }
}
