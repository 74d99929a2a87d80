//! Refuses a client that is on the wrong path, or has a protocol version that the daemon does not speak.
//!
//! Such a client ignores what it cannot parse, and a browser hides the status of a failed upgrade. So its library is
//! recognized by its first message, and it is refused in its own protocol.

use std::sync::Arc;
use std::time::Duration;

use crdt::automerge::repo;
use crdt::codec::{Reader, Writer};
use crdt::yjs::Hocuspocus;
use sync_daemon_engine::conn::Incoming;
use sync_daemon_engine::wire::{Code, Refusal, Wire};

use super::{REFUSAL_DELAY, hocuspocus};

/// How long a client on an unknown path has for its first message.
const FIRST_MESSAGE_WITHIN: Duration = Duration::from_secs(5);
const NO_ENDPOINT: &str = "no endpoint has this path; use /yjs, /hocuspocus, /automerge-repo or /sync";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Library {
    /// Without a token, Hocuspocus 1 sends the same.
    YWebsocket,
    Hocuspocus1,
    Hocuspocus,
    AutomergeRepo,
    Native,
}

impl Library {
    /// The library that starts a connection with this message, if that is evident.
    fn of(message: &[u8]) -> Option<Self> {
        let is_one_field = |rest| {
            let mut r = Reader::new(rest, &[]);
            r.bytes().is_ok_and(|field| !field.is_empty()) && r.remaining() == 0
        };
        let names_document = || {
            Hocuspocus::read(message).is_ok_and(|(name, said)| {
                str::from_utf8(name).is_ok()
                    && matches!(said, Hocuspocus::Token(_) | Hocuspocus::Messages([0, 0, ..]))
            })
        };
        match message {
            // A request for the document, or an awareness state.
            [0, 0, rest @ ..] | [1, rest @ ..] if is_one_field(rest) => Some(Library::YWebsocket),
            [2, 0, rest @ ..] if is_one_field(rest) || rest == [0] => Some(Library::Hocuspocus1),
            // The Hello frame, and its length.
            [0, 3..=u8::MAX, ..] => Some(Library::Native),
            [0, ..] => None,
            // A map in CBOR.
            [0xa0..=0xb9, ..] if message.windows(9).take(64).any(|key| key == b"\x68senderId") => {
                Some(Library::AutomergeRepo)
            }
            _ => names_document().then_some(Library::Hocuspocus),
        }
    }

    /// It fits into a close frame.
    fn advice(self) -> &'static str {
        match self {
            Library::YWebsocket => {
                "y-websocket must connect to /yjs; Hocuspocus 1 is not supported, so use version 2 or later with /hocuspocus"
            }
            Library::Hocuspocus1 => {
                "Hocuspocus 1 is not supported; use version 2 or later with the path /hocuspocus"
            }
            Library::Hocuspocus => "wrong path: the Hocuspocus provider must connect to /hocuspocus",
            Library::AutomergeRepo => "wrong path: automerge-repo must connect to /automerge-repo",
            Library::Native => {
                "wrong path: daemons and their own clients must connect to /sync; check the URL"
            }
        }
    }

    /// The messages that pass the advice to an app whose first message was this one.
    fn denials(self, first: &[u8]) -> Vec<Vec<u8>> {
        let denied = hocuspocus::write_permission(Some(self.advice()));
        let mut w = Writer::new();
        match self {
            Library::YWebsocket => {
                // The two libraries number the denial differently, and each ignores that of the other.
                w.raw(&[2, 0]);
                w.str(self.advice());
                vec![w.into_body(), denied]
            }
            Library::Hocuspocus1 => vec![denied],
            Library::Hocuspocus => {
                w.bytes(Hocuspocus::read(first).map_or(&[], |(name, _)| name));
                w.raw(&denied);
                vec![w.into_body()]
            }
            Library::AutomergeRepo => vec![repo::error(self.advice())],
            Library::Native => Vec::new(),
        }
    }
}

/// Checks the first message of a connection.
pub(super) struct Greeting {
    expected: Option<Library>,
    is_checked: bool,
    denials: Vec<Vec<u8>>,
}

impl Greeting {
    pub(super) fn of(expected: Library) -> Self {
        Greeting { expected: Some(expected), is_checked: false, denials: Vec::new() }
    }

    /// Takes every message, and fails if the first is from another library.
    pub(super) fn check(&mut self, message: &[u8]) -> Result<(), Refusal> {
        let is_first = !std::mem::replace(&mut self.is_checked, true);
        let found = is_first.then(|| Library::of(message)).flatten();
        let Some(stray) = found.filter(|_| found != self.expected) else { return Ok(()) };
        self.denials = stray.denials(message);
        Err(Code::Unsupported.because(stray.advice()))
    }

    /// Tells a client that has failed the check why. Call this before closing its connection.
    pub(super) async fn explain(&self, wire: &Wire) {
        for denial in &self.denials {
            wire.send_whole(denial).await;
        }
        if !self.denials.is_empty() {
            tokio::time::sleep(REFUSAL_DELAY).await;
        }
    }
}

/// Refuses a connection to a path that has no endpoint.
pub(crate) async fn refuse(mut incoming: Incoming, wire: Arc<Wire>) {
    let mut greeting = Greeting { expected: None, is_checked: false, denials: Vec::new() };
    let check = async {
        loop {
            if let Some(message) = incoming.next_message().await.ok()? {
                return greeting.check(&message).err();
            }
        }
    };
    let refusal = tokio::time::timeout(FIRST_MESSAGE_WITHIN, check).await.ok().flatten();
    greeting.explain(&wire).await;
    super::close(incoming, "unknown", Err(refusal.unwrap_or_else(|| Code::Unsupported.because(NO_ENDPOINT))))
        .await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_not_taken_for_a_message_of_another_library() {
        for length in [1, 2, 3, 104, 160, 185, 300] {
            for said in [&b"\x02\x00\x00"[..], b"\x02\x00\x05token\x054.0.0", b"\x00\x00\x01\x00"] {
                let mut w = Writer::new();
                w.bytes(&b"n".repeat(length));
                w.raw(said);
                assert_eq!(Library::of(&w.into_body()), Some(Library::Hocuspocus), "{length} {said:?}");
            }
        }
    }
}
