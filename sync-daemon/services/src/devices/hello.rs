//! [`Hello`]: the message that each device sends once both have proved their keys.
//!
//! A message is JSON after its length in four bytes, big-endian. The accepting side answers with a [`Reply`].

use std::io;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::sharing::Sharing;
use super::ticket::Secret;

/// How many characters of another device's text are kept.
const MAX_TEXT: usize = 200;
/// The longest greeting, in bytes.
pub(super) const MAX_HELLO: usize = 64 << 10;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Hello {
    pub(super) name: String,
    pub(super) cluster: Option<String>,
    /// The port on which the device listens.
    pub(super) port: u16,
    pub(super) addresses: Vec<String>,
    /// Differs between the starts of a daemon, and so between copies of its data directory.
    #[serde(default)]
    pub(super) run: u64,
    /// The secret of a ticket, from a device that joins.
    pub(super) secret: Option<Secret>,
    /// Always set. Release 0.6.0 opens a second connection to a device that does not say that it answers on the link.
    #[serde(default)]
    pub(super) answers: bool,
    /// What the sender lets the receiver do. Only a device that is too old to link leaves it out.
    pub(super) sharing: Option<Sharing>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Reply {
    Welcome(Hello),
    Refused(String),
}

pub(super) async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> io::Result<()> {
    let json = serde_json::to_vec(message)?;
    let length = u32::try_from(json.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], &json].concat()).await?;
    stream.flush().await
}

/// Receives a message of at most `limit` bytes.
pub(super) async fn receive<T: DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
    limit: usize,
) -> io::Result<T> {
    let (length, invalid) =
        (stream.read_u32().await? as usize, || io::Error::other("the device's message is not valid"));
    let mut json = vec![0; Some(length).filter(|length| *length <= limit).ok_or_else(invalid)?];
    stream.read_exact(&mut json).await?;
    serde_json::from_slice(&json).map_err(|_| invalid())
}

/// Shortens another device's text, and removes its control characters.
pub(super) fn printable(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(MAX_TEXT).collect()
}
